//! Statements that reach beyond one session: notifications, API keys, and the databases of a server.

use orrery_types::catalog::access::DatabaseFlags;
use orrery_types::catalog::locale::LocaleOptions;

/// SET TRANSACTION SNAPSHOT is a SET of this name.
pub const TRANSACTION_SNAPSHOT: &str = "transaction snapshot";

/// LISTEN, UNLISTEN, NOTIFY.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChannelCommand {
    Listen(String),
    /// `None`: all channels.
    Unlisten(Option<String>),
    Notify {
        channel: String,
        payload: String,
    },
}

impl ChannelCommand {
    /// Its command tag.
    pub fn tag(&self) -> &'static str {
        match self {
            ChannelCommand::Listen(_) => "LISTEN",
            ChannelCommand::Unlisten(_) => "UNLISTEN",
            ChannelCommand::Notify { .. } => "NOTIFY",
        }
    }
}

/// CREATE API KEY, DROP API KEY.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApiKeyCommand {
    Create {
        name: String,
        role: Option<String>,
        valid_until: Option<String>,
        rate_limit: Option<u64>,
        scopes: orrery_types::scopes::Scopes,
    },
    Drop {
        name: String,
        if_exists: bool,
    },
}

impl ApiKeyCommand {
    /// Its command tag.
    pub fn tag(&self) -> &'static str {
        match self {
            ApiKeyCommand::Create { .. } => "CREATE API KEY",
            ApiKeyCommand::Drop { .. } => "DROP API KEY",
        }
    }
}

/// What the server runs itself: CREATE DATABASE, DROP DATABASE, ALTER DATABASE … RENAME and ALTER CLUSTER.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DatabaseCommand {
    Create {
        name: String,
        owner: Option<String>,
        template: Option<String>,
        flags: DatabaseFlags,
        locale: Box<LocaleOptions>,
    },
    Drop {
        name: String,
        if_exists: bool,
        force: bool,
    },
    Rename {
        name: String,
        to: String,
    },
    TransferLeadership {
        to: Option<u16>,
    },
    RemoveNode {
        node: u16,
    },
}

impl DatabaseCommand {
    /// Its command tag.
    pub fn tag(&self) -> &'static str {
        match self {
            DatabaseCommand::Create { .. } => "CREATE DATABASE",
            DatabaseCommand::Drop { .. } => "DROP DATABASE",
            DatabaseCommand::Rename { .. } => "ALTER DATABASE",
            DatabaseCommand::TransferLeadership { .. } | DatabaseCommand::RemoveNode { .. } => {
                "ALTER CLUSTER"
            }
        }
    }
}

/// The setting that shows a database's locale, and sets it while the database is empty.
pub const DATABASE_LOCALE: &str = "orrery.database_locale";
