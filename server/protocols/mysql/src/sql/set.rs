//! SET. A variable that has no counterpart accepts only the value that it has, so that no request is silently ignored.

use super::lexer::{Kind, Token};
use super::variables::{self, Context, SQL_MODE};
use super::{Parser, literal, translate};
use orrery_base::{Error, Result, SqlState};

pub(crate) enum Assignment {
    Autocommit(bool),
    /// A mode of the next transaction, as SET TRANSACTION writes it.
    NextIsolation(&'static str),
    NextAccess(&'static str),
    /// A setting of the engine; `None` is its default.
    Setting(String, Option<String>),
    /// A variable, and the query that computes its value.
    Computed(String, String),
    Nothing,
}

/// Whether it is a form of SET that only PostgreSQL has.
pub(super) fn is_for_engine(mut parser: Parser<'_>) -> bool {
    parser.take_any(&["SESSION", "LOCAL"]);
    parser.take_any(&["ROLE", "AUTHORIZATION", "CHARACTERISTICS", "CONSTRAINTS", "TIME ZONE"]).is_some()
        || parser.table().is_ok() && parser.take("TO")
}

pub(super) fn parse(parser: &mut Parser<'_>, cx: &Context<'_>) -> Result<Vec<Assignment>> {
    let of_transaction = parser.take_any(&["TRANSACTION", "SESSION TRANSACTION"]);
    let mut all = Vec::new();
    while all.is_empty() || parser.take(",") {
        all.push(match of_transaction {
            Some(words) => transaction_mode(parser, words != "TRANSACTION")?,
            None => assignment(parser, cx)?,
        });
    }
    Ok(all)
}

fn transaction_mode(parser: &mut Parser<'_>, is_of_session: bool) -> Result<Assignment> {
    let setting = |name: &str, value: String| Assignment::Setting(name.into(), Some(value));
    if parser.take("ISOLATION LEVEL") {
        let level =
            parser.expect(&["READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])?;
        return Ok(if is_of_session {
            setting("default_transaction_isolation", level.to_ascii_lowercase())
        } else {
            Assignment::NextIsolation(level)
        });
    }
    let access = parser.expect(&["READ ONLY", "READ WRITE"])?;
    Ok(if is_of_session {
        setting("default_transaction_read_only", (access == "READ ONLY").to_string())
    } else {
        Assignment::NextAccess(access)
    })
}

fn assignment(parser: &mut Parser<'_>, cx: &Context<'_>) -> Result<Assignment> {
    if parser.take_any(&["NAMES", "CHARACTER SET", "CHARSET"]).is_some() {
        Assignment::new("character_set_client", constant(parser.next()?)?, cx)?;
        let collation = if parser.take("COLLATE") { constant(parser.next()?)? } else { None };
        return Assignment::new("collation_connection", collation, cx);
    }
    parser.take_any(&["SESSION", "LOCAL"]);
    let (mut name, is_global) = variables::unscoped(&parser.next()?.value()?);
    if is_global {
        return Err(Error::unsupported("SET GLOBAL"));
    }
    while parser.take(".") {
        name.extend([".", &parser.name()?]);
    }
    parser.expect(&["=", ": ="])?;
    let mut depth = 0;
    let end = parser.0.iter().position(|it| {
        depth += i32::from(it.is("(")) - i32::from(it.is(")"));
        depth == 0 && it.is(",")
    });
    let value;
    (value, parser.0) = parser.0.split_at(end.unwrap_or(parser.0.len()));
    match value {
        [token @ Token { kind: Kind::Word | Kind::Number | Kind::String | Kind::Name, .. }] => {
            Assignment::new(&name, constant(token)?, cx)
        }
        _ => {
            Ok(Assignment::Computed(name, format!("SELECT ({})::text", translate::statement(value, cx)?.sql)))
        }
    }
}

fn constant(token: &Token<'_>) -> Result<Option<String>> {
    (!token.is_any(&["DEFAULT", "NULL"])).then(|| token.value()).transpose()
}

impl Assignment {
    /// What it takes to give a variable a value, or its default. Errors: 0A000, 22023; an unknown variable.
    pub(crate) fn new(name: &str, value: Option<String>, cx: &Context<'_>) -> Result<Assignment> {
        let setting = |name: &str, value| Ok(Assignment::Setting(name.to_owned(), value));
        let only_if = |holds: &dyn Fn(&str) -> bool| match &value {
            Some(value) if !holds(&value.to_ascii_uppercase()) => {
                Err(Error::unsupported(format!("SET {name} = {}", literal(value))))
            }
            _ => Ok(Assignment::Nothing),
        };
        // Longer waits than the engine's longest are waits without end.
        let seconds = |it: String| {
            if it.parse().is_ok_and(|it: u64| it > i32::MAX as u64 / 1000) {
                "0".to_owned()
            } else {
                it + "s"
            }
        };
        match name {
            "autocommit" => {
                let is_on = value.as_deref().map_or(Some(true), orrery_types::text::parse_bool);
                is_on
                    .map(Assignment::Autocommit)
                    .ok_or_else(|| Error::new(SqlState::INVALID_PARAMETER_VALUE, "autocommit is 0 or 1"))
            }
            "innodb_lock_wait_timeout" => setting("lock_timeout", value.map(seconds)),
            "interactive_timeout" | "wait_timeout" => setting("idle_session_timeout", value.map(seconds)),
            "max_execution_time" => setting("statement_timeout", value),
            "time_zone" => {
                setting("timezone", value.filter(|it| !it.eq_ignore_ascii_case("SYSTEM")).map(posix_zone))
            }
            "transaction_isolation" | "tx_isolation" => setting(
                "default_transaction_isolation",
                value.map(|it| it.to_ascii_lowercase().replace('-', " ")),
            ),
            "transaction_read_only" | "tx_read_only" => setting("default_transaction_read_only", value),
            "character_set_client"
            | "character_set_connection"
            | "character_set_results"
            | "collation_connection" => {
                only_if(&|it| matches!(it.split('_').next(), Some("UTF8" | "UTF8MB3" | "UTF8MB4")))
            }
            "sql_mode" => only_if(&|all| {
                all.split(',').all(|mode| mode.is_empty() || SQL_MODE.split(',').any(|it| it == mode))
            }),
            _ if name.contains('.') => setting(name, value),
            _ => match variables::value(name, cx)? {
                own if variables::NAMES.split(' ').any(|it| it == name) => {
                    only_if(&|it| it.eq_ignore_ascii_case(&own))
                }
                _ => setting(name, value),
            },
        }
    }
}

/// MySQL counts an offset to the east, and POSIX to the west.
fn posix_zone(zone: String) -> String {
    match zone.split_at_checked(1) {
        Some(("+", offset)) => format!("<{zone}>-{offset}"),
        Some(("-", offset)) => format!("<{zone}>+{offset}"),
        _ => zone,
    }
}
