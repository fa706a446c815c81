//! What a definition says of the way PostgreSQL stores things: fill factors, tablespaces, TOAST, statistics targets. It is checked and
//! kept for the catalog; nothing here depends on it. Beside them the names of collations, and what
//! becomes of temporary tables at a commit.

use super::ast::{AlterAction, Name, OnCommit, StorageChange};
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::declared::{DeclaredColumn, ReplicaIdentity};
use orrery_types::catalog::options::{
    OptionChanges, OptionName, Parameter, ParameterType, StorageOptions, duration_micros,
};

/// Numbers, with the least and the greatest that they may be.
const NUMBERS: &[(&str, i64, i64)] = &[
    ("autovacuum_analyze_threshold", 0, i32::MAX as i64),
    ("autovacuum_freeze_max_age", 100_000, 2_000_000_000),
    ("autovacuum_freeze_min_age", 0, 1_000_000_000),
    ("autovacuum_freeze_table_age", 0, 2_000_000_000),
    ("autovacuum_multixact_freeze_max_age", 10_000, 2_000_000_000),
    ("autovacuum_multixact_freeze_min_age", 0, 1_000_000_000),
    ("autovacuum_multixact_freeze_table_age", 0, 2_000_000_000),
    ("autovacuum_vacuum_cost_limit", 1, 10_000),
    ("autovacuum_vacuum_insert_threshold", -1, i32::MAX as i64),
    ("autovacuum_vacuum_threshold", 0, i32::MAX as i64),
    ("ef_construction", 4, 1000),
    ("fillfactor", 10, 100),
    ("pages_per_range", 1, 131_072),
    ("lists", 1, 32_768),
    ("m", 2, 100),
    ("gin_pending_list_limit", 64, i32::MAX as i64),
    ("log_autovacuum_min_duration", -1, i32::MAX as i64),
    ("parallel_workers", 0, 1024),
    ("toast_tuple_target", 128, 8160),
    ("autovacuum_analyze_scale_factor", 0, 100),
    ("autovacuum_vacuum_cost_delay", 0, 100),
    ("autovacuum_vacuum_insert_scale_factor", 0, 100),
    ("autovacuum_vacuum_scale_factor", 0, 100),
    ("n_distinct", -1, i64::MAX),
    ("n_distinct_inherited", -1, i64::MAX),
    ("autovacuum_vacuum_max_threshold", -1, i32::MAX as i64),
    ("vacuum_max_eager_freeze_failure_rate", 0, 1),
];

/// Those that are one of some words, with the words as an error lists them.
const ENUMS: [(&str, &[&str], &str); 4] = [
    ("layout", &["auto", "row", "column"], "\"auto\", \"row\", and \"column\""),
    (
        "tier",
        &["memory", "cached", "uncached", "object"],
        "\"memory\", \"cached\", \"uncached\", and \"object\"",
    ),
    ("buffering", &["on", "off", "auto"], "\"on\", \"off\", and \"auto\""),
    ("quantizer", &["rabitq", "pq"], "\"rabitq\" and \"pq\""),
];

/// Those that are on or off (or `auto`).
const SWITCHES: [&str; 9] = [
    "incremental",
    "autovacuum_enabled",
    "deduplicate_items",
    "fastupdate",
    "autosummarize",
    "oids",
    "user_catalog_table",
    "vacuum_index_cleanup",
    "vacuum_truncate",
];

impl Parser<'_> {
    /// `WITH (…)`, `TABLESPACE …`, `USING heap`, `WITHOUT OIDS`, in any number.
    pub(super) fn storage(&mut self, options: &mut StorageOptions) -> Result<()> {
        loop {
            if self.is_word("with")? && self.peek_at(1)?.kind == Kind::Punct(b'(') {
                self.take()?;
                options.change(&self.storage_parameters(true)?);
            } else if self.accept_all(&["without", "oids"])? {
            } else if self.accept("tablespace")? {
                self.name()?;
            } else if self.accept("using")? {
                let method = self.name()?;
                if method.text != "heap" {
                    let message = format!("access method \"{}\" does not exist", method.text);
                    return Err(Error::new(SqlState::UNDEFINED_OBJECT, message));
                }
            } else {
                return Ok(());
            }
        }
    }

    /// What may follow a key's columns: `WITH (…)`, `USING INDEX TABLESPACE …`.
    pub(super) fn index_storage(&mut self, options: &mut StorageOptions) -> Result<()> {
        if self.accept("with")? {
            options.change(&self.storage_parameters(true)?);
        }
        if self.accept_all(&["using", "index", "tablespace"])? {
            self.name()?;
        }
        Ok(())
    }

    /// `(name = value, …)`; without `has_values` names alone, too. Errors: 22023.
    pub(super) fn storage_parameters(&mut self, has_values: bool) -> Result<OptionChanges> {
        self.expect_punct(b'(')?;
        let all = self.list(|parser| {
            let mut name = parser.label()?;
            // pg_dump quotes a name together with its namespace.
            let mut namespace = None;
            if parser.accept_punct(b'.')? {
                namespace = Some(std::mem::replace(&mut name, parser.label()?).text);
            } else if let Some((first, own)) = name.text.split_once('.') {
                (namespace, name.text) = (Some(first.to_owned()), own.to_owned());
            }
            let value = if parser.accept_operator("=")? { Some(parser.storage_value()?) } else { None };
            let is_of_toast = match namespace.as_deref() {
                None => false,
                Some("toast") => true,
                Some("timescaledb" | "tsdb") => {
                    let value = has_values.then(|| value.unwrap_or_else(|| "true".to_owned()));
                    return super::time_series::option(&name.text, value);
                }
                Some(other) => {
                    let message = format!("unrecognized parameter namespace \"{other}\"");
                    return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
                }
            };
            if value.is_some() || has_values {
                check(&name, value.as_deref())?;
            }
            let value = has_values.then(|| value.unwrap_or_else(|| "true".to_owned()));
            // PostgreSQL shows neither among the table's options.
            Ok((!is_of_toast && name.text != "oids").then_some((OptionName::parse(&name.text), value)))
        })?;
        self.expect_punct(b')')?;
        Ok(all.into_iter().flatten().collect())
    }

    pub(super) fn storage_value(&mut self) -> Result<String> {
        let sign = if self.accept_operator("-")? { "-" } else { "" };
        let token = self.peek()?;
        match token.kind {
            Kind::String => self.string(),
            Kind::Number | Kind::Word | Kind::Quoted => {
                self.take()?;
                Ok(format!("{sign}{}", self.slice(token).to_ascii_lowercase()))
            }
            _ => Err(self.unexpected(token)),
        }
    }

    /// The actions of ALTER TABLE that are about storage alone. `None`: it is another.
    pub(super) fn storage_action(&mut self) -> Result<Option<AlterAction>> {
        let of_table = |change| Ok(Some(AlterAction::Storage(None, change)));
        if let Some(action) = self.trigger_firing()? {
            return Ok(Some(action));
        }
        if let Some(action) = self.shard_clause()? {
            return Ok(Some(action));
        }
        // Rows are stored in the order of the primary key.
        if self.accept_all(&["cluster", "on"])? {
            self.name()?;
            return of_table(StorageChange::Nothing);
        }
        if self.accept_all(&["replica", "identity", "using", "index"])? {
            return of_table(StorageChange::IdentityIndex(self.name()?.text));
        }
        for (word, identity) in [
            ("default", ReplicaIdentity::PrimaryKey),
            ("full", ReplicaIdentity::Full),
            ("nothing", ReplicaIdentity::Nothing),
        ] {
            if self.accept_all(&["replica", "identity", word])? {
                return of_table(StorageChange::ReplicaIdentity(identity));
            }
        }
        if self.is_word("set")? || self.is_word("reset")? {
            let is_set = self.is_word("set")?;
            if self.peek_at(1)?.kind == Kind::Punct(b'(') {
                self.take()?;
                return of_table(StorageChange::Options(self.storage_parameters(is_set)?));
            }
            for words in [["set", "logged"], ["set", "unlogged"]] {
                if self.accept_all(&words)? {
                    return of_table(StorageChange::Unlogged(words[1] == "unlogged"));
                }
            }
            if self.accept_all(&["set", "without", "oids"])?
                || self.accept_all(&["set", "without", "cluster"])?
                || self.accept_all(&["set", "access", "method", "heap"])?
                || self.accept_all(&["set", "access", "method", "default"])?
            {
                return of_table(StorageChange::Nothing);
            }
            if self.accept_all(&["set", "tablespace"])? {
                self.name()?;
                return of_table(StorageChange::Nothing);
            }
        }
        Ok(None)
    }

    /// What ALTER COLUMN says of storage and statistics. `None`: it is something else.
    pub(super) fn column_storage(&mut self, column: &Name) -> Result<Option<AlterAction>> {
        let is_set = self.is_word("set")?;
        if !is_set && !self.is_word("reset")? {
            return Ok(None);
        }
        let (next, mut change) = (self.peek_at(1)?, StorageChange::Nothing);
        if next.kind == Kind::Punct(b'(') {
            self.take()?;
            self.storage_parameters(is_set)?;
        } else if self.accept_all(&["set", "statistics", "default"])? {
            change = StorageChange::Statistics(None);
        } else if self.accept_all(&["set", "statistics"])? {
            change = StorageChange::Statistics(u32::try_from(self.integer()?.min(10_000)).ok());
        } else if self.accept_all(&["set", "storage"])? {
            change = StorageChange::Storage(self.storage_mode()?);
        } else if self.accept_all(&["set", "compression"])? {
            self.compression()?;
        } else {
            return Ok(None);
        }
        Ok(Some(AlterAction::Storage(Some(column.clone()), change)))
    }

    /// After STORAGE. `None`: DEFAULT.
    pub(super) fn storage_mode(&mut self) -> Result<Option<String>> {
        let word = self.label()?.text;
        match word.as_str() {
            "default" => Ok(None),
            "plain" | "external" | "extended" | "main" => Ok(Some(word)),
            _ => {
                Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid storage type \"{word}\"")))
            }
        }
    }

    /// What follows COMPRESSION.
    pub(super) fn compression(&mut self) -> Result<()> {
        let method = self.label()?;
        if matches!(method.text.as_str(), "pglz" | "lz4" | "default") {
            return Ok(());
        }
        let message = format!("invalid compression method \"{}\"", method.text);
        Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message))
    }

    /// COLLATE, if it comes next. `None`: the default.
    pub(super) fn accept_collation(&mut self, name: &mut Option<String>) -> Result<bool> {
        let is_there = self.accept("collate")?;
        if is_there {
            *name = Some(self.collation()?.text).filter(|it| it != "default");
        }
        Ok(is_there)
    }

    /// What follows COLLATE, without its schema.
    pub(super) fn collation(&mut self) -> Result<crate::ast::Name> {
        let first = self.label()?;
        if self.accept_punct(b'.')? { self.label() } else { Ok(first) }
    }

    /// What the text of a type says beyond the type. The type began at `start` and has just been taken.
    pub(super) fn declared_since(&self, start: usize) -> DeclaredColumn {
        DeclaredColumn { has_full_precision: self.since(start).contains('('), ..DeclaredColumn::default() }
    }

    /// ON COMMIT. Errors: 42P16 for a table that is not temporary.
    pub(super) fn on_commit(&mut self, temporary: bool) -> Result<OnCommit> {
        if !self.accept_all(&["on", "commit"])? {
            return Ok(OnCommit::PreserveRows);
        }
        let given = if self.accept("drop")? {
            OnCommit::Drop
        } else if self.accept_all(&["delete", "rows"])? {
            OnCommit::DeleteRows
        } else {
            self.expect("preserve")?;
            self.expect("rows")?;
            OnCommit::PreserveRows
        };
        if temporary {
            return Ok(given);
        }
        let message = "ON COMMIT can only be used on temporary tables";
        Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message))
    }
}

/// Errors: 22023 for a parameter that PostgreSQL has not, or a value that it may not have.
fn check(name: &Name, value: Option<&str>) -> Result<()> {
    let invalid = |message: String| Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
    let name = name.text.as_str();
    if let Some((_, least, greatest)) = NUMBERS.iter().find(|it| it.0 == name) {
        let Some(number) = value.and_then(|it| it.parse::<f64>().ok()) else {
            return invalid(format!("invalid value for option \"{name}\": {}", value.unwrap_or("true")));
        };
        if (*least as f64..=*greatest as f64).contains(&number) {
            return Ok(());
        }
        let shown = value.unwrap_or_default();
        let detail = format!("Valid values are between \"{least}\" and \"{greatest}\".");
        let message = format!("value {shown} out of bounds for option \"{name}\"");
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message).with_detail(detail));
    }
    if Parameter::named(name).is_some_and(|parameter| parameter.ty() == ParameterType::Duration) {
        return match value.and_then(duration_micros) {
            Some(_) => Ok(()),
            None => invalid(format!("invalid value for option \"{name}\": {}", value.unwrap_or("true")))
                .map_err(|it| it.with_hint("Give seconds, or a duration such as '15min', '12h' or '30d'.")),
        };
    }
    if let Some((_, words, detail)) = ENUMS.iter().find(|it| it.0 == name) {
        return match value.unwrap_or("true") {
            word if words.contains(&word) => Ok(()),
            other => invalid(format!("invalid value for enum option \"{name}\": {other}"))
                .map_err(|it| it.with_detail(format!("Valid values are {detail}."))),
        };
    }
    if !SWITCHES.contains(&name) {
        return invalid(format!("unrecognized parameter \"{name}\""));
    }
    let value = value.unwrap_or("true").to_ascii_lowercase();
    let is_on = matches!(value.as_str(), "true" | "on" | "yes" | "1");
    if name == "oids" && is_on {
        return Err(Error::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "tables declared WITH OIDS are not supported",
        ));
    }
    let is_off = matches!(value.as_str(), "false" | "off" | "no" | "0");
    if is_on || is_off || name == "vacuum_index_cleanup" && value == "auto" {
        return Ok(());
    }
    invalid(format!("invalid value for boolean option \"{name}\": {value}"))
}
