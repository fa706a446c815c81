//! LISTEN, UNLISTEN, NOTIFY; CREATE and DROP DATABASE.

use super::ast::{ChannelCommand, DatabaseCommand, Statement};
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};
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
            "create" if self.accept("database")? => Statement::Database(self.create_database()?),
            "drop" if self.accept("database")? => Statement::Database(self.drop_database()?),
            _ => return Ok(None),
        }))
    }

    fn create_database(&mut self) -> Result<DatabaseCommand> {
        let (name, mut owner, mut template) = (self.name()?.text, None, None);
        self.accept("with")?;
        while !matches!(self.peek()?.kind, Kind::End | Kind::Punct(b';')) {
            let option = self.label()?;
            if option.text == "connection" {
                self.expect("limit")?;
            }
            self.accept_operator("=")?;
            let Some(value) = self.database_option_value()? else { continue };
            let holds = match option.text.as_str() {
                "owner" => owner.replace(value.clone()).is_none(),
                "template" => template.replace(value.clone()).is_none(),
                "encoding" => Charset::named(&value) == Some(Charset::Utf8),
                "locale" | "lc_collate" | "lc_ctype" => {
                    matches!(value.split('.').next(), Some("C" | "POSIX"))
                }
                "locale_provider" => value == "libc",
                "tablespace" => value == "pg_default",
                "connection" => value == "-1",
                "allow_connections" => value == "true",
                "strategy" | "is_template" => true,
                other => {
                    let message = format!("option \"{other}\" not recognized");
                    return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(option.at));
                }
            };
            if !holds {
                let what = format!("a database with {} {value}", option.text.to_ascii_uppercase());
                return Err(Error::unsupported(what).at(option.at));
            }
        }
        Ok(DatabaseCommand::Create { name, owner, template })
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
