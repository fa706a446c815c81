//! System variables, and the functions that tell about the session.

use super::literal;
use crate::errors::UNKNOWN_VARIABLE;
use orrery_base::{Error, Result};
use orrery_engine::Settings;
use std::sync::Arc;

/// What a statement can ask of its connection.
pub(crate) struct Context<'a> {
    pub(crate) settings: Arc<Settings>,
    pub(crate) database: &'a str,
    pub(crate) connection_id: u32,
    pub(crate) autocommit: bool,
    pub(crate) last_insert_id: i64,
    /// Set in MySQL's dialect.
    pub(crate) dialect: Option<&'a crate::dialect::Session>,
    /// Of the last statement, each with its level.
    pub(crate) warnings: &'a [(&'static str, Error)],
}

/// What `DATABASE()` stands for.
pub(super) const DATABASE: &str = "current_database()";
/// The modes that say how the engine behaves.
pub(super) const SQL_MODE: &str = "PIPES_AS_CONCAT,ONLY_FULL_GROUP_BY,NO_AUTO_VALUE_ON_ZERO,STRICT_TRANS_TABLES,STRICT_ALL_TABLES,\
    NO_ZERO_IN_DATE,NO_ZERO_DATE,ERROR_FOR_DIVISION_BY_ZERO,TRADITIONAL,NO_ENGINE_SUBSTITUTION";
/// MySQL has no word for a wait without end: this is its longest.
const YEAR_SECONDS: u64 = 31_536_000;

pub(super) const NAMES: &str = "auto_increment_increment auto_increment_offset autocommit character_set_client character_set_connection \
    character_set_database character_set_results character_set_server collation_connection collation_database collation_server \
    default_storage_engine foreign_key_checks init_connect innodb_lock_wait_timeout interactive_timeout last_insert_id license \
    lower_case_table_names max_allowed_packet max_execution_time net_buffer_length net_write_timeout performance_schema sql_auto_is_null \
    sql_mode system_time_zone time_zone transaction_isolation transaction_read_only tx_isolation tx_read_only unique_checks version \
    version_comment wait_timeout warning_count";

/// The value of one of [`NAMES`], or of a setting of the engine.
pub(crate) fn value(name: &str, cx: &Context<'_>) -> Result<String> {
    if let Some(value) = cx.dialect.and_then(|session| session.variable(name)) {
        return Ok(value.to_owned());
    }
    let seconds = |ms: u64| if ms == 0 { YEAR_SECONDS } else { ms.div_ceil(1000) }.to_string();
    Ok(match name {
        "auto_increment_increment" | "auto_increment_offset" | "foreign_key_checks" | "unique_checks" => {
            "1".into()
        }
        "lower_case_table_names" | "performance_schema" | "sql_auto_is_null" => "0".into(),
        "autocommit" => u8::from(cx.autocommit).to_string(),
        "character_set_client"
        | "character_set_connection"
        | "character_set_database"
        | "character_set_results"
        | "character_set_server" => "utf8mb4".into(),
        "collation_connection" | "collation_database" | "collation_server" => "utf8mb4_bin".into(),
        "default_storage_engine" | "version_comment" => "Orrery".into(),
        "init_connect" => String::new(),
        "innodb_lock_wait_timeout" => seconds(cx.settings.lock_timeout_ms),
        "interactive_timeout" | "wait_timeout" => seconds(cx.settings.idle_session_timeout_ms),
        "last_insert_id" => cx.last_insert_id.to_string(),
        "license" => env!("CARGO_PKG_LICENSE").into(),
        "max_allowed_packet" => crate::PACKET_BYTES_MAX.to_string(),
        "max_execution_time" => cx.settings.statement_timeout_ms.to_string(),
        "net_buffer_length" => "16384".into(),
        "net_write_timeout" => seconds(0),
        "sql_mode" => SQL_MODE.into(),
        "system_time_zone" => "UTC".into(),
        "time_zone" => {
            // An offset is shown as `<+02>-02` or `<+05:30>-05:30`.
            let zone = cx.settings.show("timezone")?;
            match zone.strip_prefix('<').and_then(|it| it.split('>').next()) {
                Some(hours) if hours.len() == "+02".len() => format!("{hours}:00"),
                offset => offset.unwrap_or(&zone).into(),
            }
        }
        "transaction_isolation" | "tx_isolation" => {
            cx.settings.show("default_transaction_isolation")?.to_ascii_uppercase().replace(' ', "-")
        }
        "transaction_read_only" | "tx_read_only" => u8::from(cx.settings.read_only).to_string(),
        "version" => crate::VERSION.into(),
        "warning_count" => cx.warnings.len().to_string(),
        _ => cx
            .settings
            .show(name)
            .map_err(|_| Error::new(UNKNOWN_VARIABLE, format!("unknown system variable '{name}'")))?,
    })
}

/// The name in `@@scope.name`, and whether its scope is the server.
pub(crate) fn unscoped(written: &str) -> (String, bool) {
    let name = written.trim_start_matches('@').to_ascii_lowercase();
    match name.split_once('.') {
        Some(("session" | "local", name)) => (name.to_owned(), false),
        Some(("global" | "persist", name)) => (name.to_owned(), true),
        _ => (name, false),
    }
}

/// `@@name` as an expression.
pub(super) fn read(written: &str, cx: &Context<'_>) -> Result<String> {
    let value = value(&unscoped(written).0, cx)?;
    Ok(value
        .parse::<i64>()
        .map_or_else(|_| format!("{}::text", literal(&value)), |it| format!("({it})::bigint")))
}

/// `name()` as an expression, if it is one of MySQL's own functions.
pub(super) fn call(name: &str, cx: &Context<'_>) -> Option<String> {
    Some(match name.to_ascii_lowercase().as_str() {
        "connection_id" => format!("{}::bigint", cx.connection_id),
        "current_user" => "current_user".into(),
        "database" | "schema" => DATABASE.into(),
        "last_insert_id" => format!("({})::bigint", cx.last_insert_id),
        "session_user" | "system_user" | "user" => "session_user".into(),
        "version" => format!("{}::text", literal(crate::VERSION)),
        _ => return None,
    })
}
