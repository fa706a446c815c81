//! What a connection remembers in MySQL's dialect, and the statements that change it: SET and LOCK TABLES.

use super::collation::Rules;
use super::parse::user_variable_name;
use super::relation::{Written, tables_below};
use super::value::{Class, Value};
use super::{Action, Script, Step, TableLock, Translator, refusal, refuse_if};
use crate::sql::lexer::{Kind, Token};
use crate::sql::{Parser, variables};
use orrery_base::{Error, Result, SqlState};
use orrery_types::datum::Datum;
use orrery_types::text::parse_bool;
use std::collections::BTreeMap;

/// MySQL's default.
const SQL_MODE: &str = "ONLY_FULL_GROUP_BY,STRICT_TRANS_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE,ERROR_FOR_DIVISION_BY_ZERO,NO_ENGINE_SUBSTITUTION";
/// Beside those of the default, the modes that can be asked for. Leaving a mode out only turns errors into answers, so the errors may stay.
const OTHER_MODES: &str = "STRICT_ALL_TABLES,TRADITIONAL,NO_AUTO_VALUE_ON_ZERO,NO_AUTO_CREATE_USER";
const USER_VARIABLE_BYTES_MAX: usize = 64 << 20;

#[derive(Default)]
pub(crate) struct Session {
    /// The client wants the count of the rows that an UPDATE finds, and not of those that it changes.
    pub(crate) counts_found_rows: bool,
    /// The foreign keys that wait until `foreign_key_checks` is on again. A dump creates a table before those that it refers to.
    pub(crate) waiting_keys: Vec<ForeignKey>,
    pub(crate) locks: Vec<TableLock>,
    /// The system variables that the dialect has, as far as they were set.
    variables: BTreeMap<String, String>,
    user_variables: BTreeMap<String, Value>,
}

#[derive(Clone)]
pub(crate) struct ForeignKey {
    /// The quoted name of the referencing table.
    pub(super) table: String,
    pub(super) name: String,
    /// What follows ADD in an ALTER TABLE.
    pub(super) definition: String,
}

impl ForeignKey {
    /// Whether it belongs to the table that the engine's SQL calls so.
    pub(super) fn is_of(&self, table: &str) -> bool {
        self.table == table || self.table == super::value::quoted(table)
    }

    /// As in MySQL, the rows that are there are not checked.
    pub(crate) fn statement(&self) -> String {
        format!("ALTER TABLE IF EXISTS {} ADD {} NOT VALID", self.table, self.definition)
    }
}

/// One assignment of a SET.
pub(crate) enum Setting {
    /// The query gives the value, as a text or as bytes.
    User {
        name: String,
        query: String,
        like: Value,
    },
    System {
        name: String,
        value: Given,
    },
}

pub(crate) enum Given {
    /// `None` is the default.
    Constant(Option<String>),
    /// It gives a text.
    Query(String),
}

impl Session {
    pub(crate) fn new(counts_found_rows: bool) -> Session {
        Session { counts_found_rows, ..Session::default() }
    }

    /// `None` for a variable that both dialects have alike.
    pub(crate) fn variable(&self, name: &str) -> Option<&str> {
        let default = match name {
            "sql_mode" => SQL_MODE,
            "foreign_key_checks" | "unique_checks" | "sql_notes" => "1",
            "collation_connection" | "collation_database" | "collation_server" => Rules::Insensitive.name(),
            _ => return None,
        };
        Some(self.variables.get(name).map_or(default, String::as_str))
    }

    /// Sets one for which [`Session::variable`] has a value. Errors: 0A000, 22023.
    pub(crate) fn set_variable(&mut self, name: &str, value: Option<&str>) -> Result<()> {
        let Some(value) = value else {
            self.variables.remove(name);
            return Ok(());
        };
        let refused = || refusal(&format!("{name} = '{value}'"));
        let value = match name {
            "sql_mode" => {
                let modes = value.to_ascii_uppercase();
                let is_known = |mode: &str| {
                    mode.is_empty()
                        || SQL_MODE.split(',').chain(OTHER_MODES.split(',')).any(|known| known == mode)
                };
                modes.split(',').all(is_known).then_some(modes).ok_or_else(refused)?
            }
            "collation_connection" | "collation_database" | "collation_server" => {
                let collation = value.to_ascii_lowercase();
                let rules = Rules::standing_for(&collation)?;
                (collation.starts_with("utf8") && !rules.is_exact())
                    .then(|| rules.name().to_owned())
                    .ok_or_else(refused)?
            }
            _ => u8::from(parse_bool(value).ok_or_else(refused)?).to_string(),
        };
        self.variables.insert(name.to_owned(), value);
        Ok(())
    }

    /// Gives a user variable what the query of a [`Setting::User`] has returned. Errors: 54000.
    pub(crate) fn set_user_variable(&mut self, name: String, value: &Datum, like: &Value) -> Result<()> {
        let value = match value {
            Datum::Text(digits) if like.class.is_exact() => Value::number(digits)?,
            Datum::Text(digits) if like.class.is_number() && !digits.contains('e') => {
                Value::number(&format!("{digits}e0"))?
            }
            Datum::Text(digits) if like.class.is_number() => Value::number(digits)?,
            Datum::Text(text) => Value::text(text),
            Datum::Bytea(bytes) => Value::bytes(bytes),
            _ => Value::null(),
        };
        let others = self
            .user_variables
            .iter()
            .filter(|(other, _)| **other != name)
            .map(|(other, value)| other.len() + value.sql.len());
        if others.sum::<usize>() + value.sql.len() > USER_VARIABLE_BYTES_MAX {
            return Err(Error::new(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                "a connection's user variables may take 64 MiB",
            ));
        }
        self.user_variables.insert(name, value);
        Ok(())
    }

    pub(super) fn user_variable(&self, name: &str) -> Value {
        self.user_variables.get(name).cloned().unwrap_or_else(Value::null)
    }

    pub(crate) fn checks_foreign_keys(&self) -> bool {
        self.variable("foreign_key_checks") == Some("1")
    }

    /// That of constants.
    pub(super) fn collation(&self) -> Rules {
        self.variable("collation_connection")
            .and_then(Rules::named)
            .expect("only the names of rules are stored")
    }

    pub(super) fn keeps_zero_ids(&self) -> bool {
        self.variable("sql_mode").is_some_and(|modes| modes.contains("NO_AUTO_VALUE_ON_ZERO"))
    }
}

impl Translator<'_> {
    /// What follows SET.
    pub(super) fn settings(&mut self, parser: Parser<'_>) -> Result<Vec<Setting>> {
        let mut depth = 0;
        let parts = parser.rest().split(|token| {
            depth += i32::from(token.is("(")) - i32::from(token.is(")"));
            depth == 0 && token.is(",")
        });
        let mut settings = Vec::new();
        for part in parts {
            let mut parser = Parser(part);
            if parser.take_any(&["NAMES", "CHARACTER SET", "CHARSET"]).is_some() {
                let system = |name: &str, value| Setting::System { name: name.to_owned(), value };
                settings.push(system("character_set_client", word(parser.next()?)?));
                let collation =
                    if parser.take("COLLATE") { word(parser.next()?)? } else { Given::Constant(None) };
                settings.push(system("collation_connection", collation));
                parser.end()?;
            } else {
                settings.push(self.setting(parser)?);
            }
        }
        Ok(settings)
    }

    fn setting(&mut self, mut parser: Parser<'_>) -> Result<Setting> {
        if let Some(refused) = parser.take_any(&["GLOBAL", "PERSIST", "PASSWORD"]) {
            return Err(refusal(&format!("SET {refused}")));
        }
        parser.take_any(&["SESSION", "LOCAL"]);
        let first = parser.next()?;
        let (mut name, is_global) = variables::unscoped(&first.value()?);
        refuse_if(is_global, "SET GLOBAL")?;
        while parser.take(".") {
            name.extend([".", &parser.name()?]);
        }
        parser.expect(&["=", ": ="])?;
        if let ([only @ Token { kind: Kind::Word | Kind::Name, .. }], false) =
            (parser.rest(), first.kind == Kind::UserVariable)
        {
            return Ok(Setting::System { name, value: word(only)? });
        }
        let expr = self.source.expression(parser.rest(), self.cx, self.session)?;
        let value = match self.expression(&expr)? {
            // A variable gets all the digits that MySQL holds.
            value @ Value { class: Class::Decimal { held, .. }, .. } => {
                value.with_class(Class::decimal(held))
            }
            value => self.shown(&value)?,
        };
        let read = match value.class {
            Class::Bytes => value.clone(),
            Class::Double | Class::Float | Class::Rounded => value.map("#0::float8::text", Class::TEXT)?,
            _ => self.text(&value)?.map("#0::text", Class::TEXT)?,
        };
        let query = format!("SELECT {}", read.sql);
        Ok(match (first.kind, value.constant()) {
            (Kind::UserVariable, _) => Setting::User { name: user_variable_name(first)?, query, like: value },
            (_, Some(constant)) => {
                Setting::System { name, value: Given::Constant(Some(constant.to_owned())) }
            }
            (_, None) => Setting::System { name, value: Given::Query(query) },
        })
    }

    /// What follows LOCK.
    pub(super) fn locks(&self, mut parser: Parser<'_>) -> Result<Vec<TableLock>> {
        parser.expect(&["TABLES", "TABLE"])?;
        // Two connections that take the same locks in the same order cannot deadlock.
        let mut exclusive_by_id = BTreeMap::new();
        loop {
            let (schema, name) = self.table_name(&mut parser)?;
            let written = Written { schema: schema.as_deref(), name: &name };
            let stored = self.find(written).ok_or_else(|| self.unknown_table(written))?;
            let id = match self.catalog.view(&stored) {
                Some(view) => view.id,
                None => self.table(written)?.id.0,
            };
            // An alias only says under which name the table will be used.
            if parser.take("AS")
                || parser.rest().first().is_some_and(|next| !next.is_any(&["READ", "WRITE", "LOW_PRIORITY"]))
            {
                parser.name()?;
            }
            let is_exclusive =
                parser.expect(&["READ LOCAL", "READ", "WRITE", "LOW_PRIORITY WRITE"])?.ends_with("WRITE");
            for table in tables_below(self.catalog, &[id].into()) {
                *exclusive_by_id.entry(table).or_insert(false) |= is_exclusive;
            }
            if !parser.take(",") {
                break;
            }
        }
        parser.end()?;
        Ok(exclusive_by_id.into_iter().map(|(id, is_exclusive)| TableLock { id, is_exclusive }).collect())
    }

    /// What follows DO.
    pub(super) fn evaluation(&mut self, parser: Parser<'_>) -> Result<Action> {
        let expr = self.source.expression(parser.rest(), self.cx, self.session)?;
        let query = format!("SELECT {}", self.expression(&expr)?.sql);
        Ok(Action::Script(Script { steps: vec![Step::Run(query)], ..Script::default() }))
    }

    /// The schema, unless it is the current database, and the name of a table.
    pub(super) fn table_name(&self, parser: &mut Parser<'_>) -> Result<(Option<String>, String)> {
        let first = parser.next()?.value()?;
        match parser.take(".") {
            true => Ok((Some(first).filter(|schema| schema != self.cx.database), parser.next()?.value()?)),
            false => Ok((None, first)),
        }
    }

    /// What follows CREATE DATABASE.
    pub(super) fn create_database(&mut self, mut parser: Parser<'_>) -> Result<Action> {
        let may_exist = parser.take("IF NOT EXISTS");
        let name = parser.next()?.value()?;
        while !parser.rest().is_empty() {
            parser.take("DEFAULT");
            let option = parser.expect(&["CHARACTER SET", "CHARSET", "COLLATE", "ENCRYPTION"])?;
            parser.take("=");
            let value = parser.next()?.value()?;
            match option {
                "COLLATE" => {
                    let rules = self.named_collation(&value)?;
                    refuse_if(rules.is_exact(), "a database with a binary collation")?;
                    if rules != Rules::Insensitive {
                        let message =
                            format!("a table that names no collation gets {}", Rules::Insensitive.name());
                        self.warnings.push(Error::new(SqlState::WARNING, message));
                    }
                }
                "ENCRYPTION" => refuse_if(!value.eq_ignore_ascii_case("N"), "ENCRYPTION")?,
                _ => _ = self.character_set(&value)?,
            }
        }
        Ok(Action::CreateDatabase { name, may_exist })
    }
}

fn word(token: &Token<'_>) -> Result<Given> {
    (!token.is_any(&["DEFAULT", "NULL"])).then(|| token.value()).transpose().map(Given::Constant)
}
