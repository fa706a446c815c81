//! Statements that reach beyond one session: notifications, and the databases of a server.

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

/// CREATE and DROP DATABASE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DatabaseCommand {
    Create { name: String, owner: Option<String>, template: Option<String> },
    Drop { name: String, if_exists: bool, force: bool },
}

impl DatabaseCommand {
    /// Its command tag.
    pub fn tag(&self) -> &'static str {
        match self {
            DatabaseCommand::Create { .. } => "CREATE DATABASE",
            DatabaseCommand::Drop { .. } => "DROP DATABASE",
        }
    }
}
