//! LISTEN, UNLISTEN, NOTIFY; CREATE, ALTER and DROP DATABASE; ALTER CLUSTER.

use super::ast::{AccessStatement, ChannelCommand, DatabaseCommand, DatabaseOption, Name, Statement};
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::access::DatabaseFlags;
use orrery_types::catalog::locale::{Locale, LocaleOptions, Provider};
use orrery_types::encodings::Charset;

impl Parser<'_> {
    /// A statement of this kind, whose first word is taken. `None`: it is another.
    pub(super) fn server_statement(&mut self, word: &str) -> Result<Option<Statement>> {
        Ok(Some(match word {
            "listen" => Statement::Channel(ChannelCommand::Listen(self.name()?.text)),
            "unlisten" if self.accept_operator("*")? => Statement::Channel(ChannelCommand::Unlisten(None)),
            "unlisten" => Statement::Channel(ChannelCommand::Unlisten(Some(self.name()?.text))),
            "notify" => {
                let channel = self.name()?.text;
                let payload = if self.accept_punct(b',')? { self.string()? } else { String::new() };
                Statement::Channel(ChannelCommand::Notify { channel, payload })
            }
            "create" if self.accept_all(&["api", "key"])? => Statement::ApiKey(self.create_api_key()?),
            "drop" if self.accept_all(&["api", "key"])? => Statement::ApiKey(self.drop_api_key()?),
            "create" if self.accept("database")? => Statement::Database(self.create_database()?),
            "drop" if self.accept("database")? => Statement::Database(self.drop_database()?),
            "alter" if self.accept("database")? => self.alter_database()?,
            "alter" if self.accept("cluster")? => Statement::Database(self.alter_cluster()?),
            "set" => return self.database_locale(),
            _ => return Ok(None),
        }))
    }

    /// After SET. `None`: it is another setting.
    fn database_locale(&mut self) -> Result<Option<Statement>> {
        if !self.is_word("orrery")? || !self.is_word_at(2, "database_locale")? {
            return Ok(None);
        }
        self.take()?;
        self.expect_punct(b'.')?;
        self.take()?;
        if !self.accept_operator("=")? {
            self.expect("to")?;
        }
        let at = self.at()?;
        let name = self.database_option_value()?;
        Ok(Some(Statement::SetLocale(
            Locale::parse(name.as_deref().unwrap_or("C")).map_err(|error| error.at(at))?,
        )))
    }

    fn alter_cluster(&mut self) -> Result<DatabaseCommand> {
        if self.accept("remove")? {
            return Ok(DatabaseCommand::RemoveNode { node: self.node_number()? });
        }
        self.expect("transfer")?;
        self.expect("leadership")?;
        let to = if self.accept("to")? { Some(self.node_number()?) } else { None };
        Ok(DatabaseCommand::TransferLeadership { to })
    }

    fn node_number(&mut self) -> Result<u16> {
        self.expect("node")?;
        u16::try_from(self.integer()?)
            .map_err(|_| Error::new(SqlState::INVALID_PARAMETER_VALUE, "a node's number is from 1 to 65535"))
    }

    /// OWNER TO, SET and RESET are parsed with the other statements about access.
    fn alter_database(&mut self) -> Result<Statement> {
        let name = self.name()?;
        if self.accept_all(&["rename", "to"])? {
            return Ok(Statement::Database(DatabaseCommand::Rename {
                name: name.text,
                to: self.name()?.text,
            }));
        }
        if self.accept_all(&["refresh", "collation", "version"])? {
            return Ok(super::inert::statement(
                "ALTER DATABASE",
                None,
                "each index records the version of its collation",
            ));
        }
        self.accept("with")?;
        let mut options = Vec::new();
        while let Some((option, value)) = self.database_option()? {
            options.push(flag(&option, value.as_deref())?);
        }
        Ok(Statement::Access(AccessStatement::AlterDatabase(name, options).into()))
    }

    /// The next option and its value; `None` at the statement's end.
    fn database_option(&mut self) -> Result<Option<(Name, Option<String>)>> {
        if matches!(self.peek()?.kind, Kind::End | Kind::Punct(b';')) {
            return Ok(None);
        }
        let option = self.label()?;
        if option.text == "connection" {
            self.expect("limit")?;
        }
        self.accept_operator("=")?;
        Ok(Some((option, self.database_option_value()?)))
    }

    fn create_database(&mut self) -> Result<DatabaseCommand> {
        let (name, mut owner, mut template) = (self.name()?.text, None, None);
        self.accept("with")?;
        let mut flags = DatabaseFlags::default();
        let mut locale = Box::<LocaleOptions>::default();
        while let Some((option, value)) = self.database_option()? {
            let Some(value) = value else { continue };
            let holds = match option.text.as_str() {
                "owner" => owner.replace(value.clone()).is_none(),
                "template" => template.replace(value.clone()).is_none(),
                "encoding" => Charset::named(&value) == Some(Charset::Utf8),
                "locale" => locale.locale.replace(value.clone()).is_none(),
                "lc_collate" => locale.lc_collate.replace(value.clone()).is_none(),
                "lc_ctype" => locale.lc_ctype.replace(value.clone()).is_none(),
                "locale_provider" => locale.provider.replace(Provider::named(&value)?).is_none(),
                "icu_locale" => locale.of_provider.replace((Provider::Icu, value.clone())).is_none(),
                "builtin_locale" => locale.of_provider.replace((Provider::Builtin, value.clone())).is_none(),
                "icu_rules" => false,
                "tablespace" | "strategy" | "collation_version" => true,
                _ => {
                    flag(&option, Some(&value))?.apply(&mut flags);
                    true
                }
            };
            if !holds {
                let what = format!("a database with {} {value}", option.text.to_ascii_uppercase());
                return Err(Error::unsupported(what).at(option.at));
            }
        }
        Ok(DatabaseCommand::Create { name, owner, template, flags, locale })
    }

    /// `None` for DEFAULT.
    fn database_option_value(&mut self) -> Result<Option<String>> {
        if self.accept("default")? {
            return Ok(None);
        }
        Ok(Some(match self.peek()?.kind {
            Kind::String | Kind::EscapeString | Kind::DollarString => self.string()?,
            Kind::Number | Kind::Operator => self.integer()?.to_string(),
            _ => self.label()?.text,
        }))
    }

    fn drop_database(&mut self) -> Result<DatabaseCommand> {
        let if_exists = self.accept_all(&["if", "exists"])?;
        let name = self.name()?.text;
        let force = self.accept("with")? || self.is_punct(b'(')?;
        if force {
            self.expect_punct(b'(')?;
            self.expect("force")?;
            self.expect_punct(b')')?;
        }
        Ok(DatabaseCommand::Drop { name, if_exists, force })
    }
}

/// `None` is DEFAULT. Errors: 42601, 22023.
fn flag(option: &Name, value: Option<&str>) -> Result<DatabaseOption> {
    let refused = |code, message: String| Error::new(code, message).at(option.at);
    let boolean = |default| match value.map(str::to_ascii_lowercase).as_deref() {
        None => Ok(default),
        Some("true" | "on" | "1") => Ok(true),
        Some("false" | "off" | "0") => Ok(false),
        Some(_) => Err(refused(SqlState::SYNTAX_ERROR, format!("{} requires a Boolean value", option.text))),
    };
    match (option.text.as_str(), value.unwrap_or("-1")) {
        ("allow_connections", _) => boolean(true).map(DatabaseOption::AllowConnections),
        ("is_template", _) => boolean(false).map(DatabaseOption::IsTemplate),
        ("connection", limit) => match limit.parse::<i32>() {
            Ok(limit @ -1..) => Ok(DatabaseOption::ConnectionLimit(limit.try_into().ok())),
            _ => {
                Err(refused(SqlState::INVALID_PARAMETER_VALUE, format!("invalid connection limit: {limit}")))
            }
        },
        (other, _) => Err(refused(SqlState::SYNTAX_ERROR, format!("option \"{other}\" not recognized"))),
    }
}
