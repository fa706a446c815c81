//! The storage options of the extension `timescaledb`.

use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::hypertable::EXTENSION;

/// Each under the name that is stored, then under its other names.
const SWITCHES: [&str; 5] = [
    "continuous",
    "hypertable",
    "create_default_indexes",
    "migrate_data",
    "compress columnstore enable_columnstore",
];
const OTHERS: [&str; 15] = [
    "partition_column partitioning_column time_column",
    "chunk_interval chunk_time_interval",
    "integer_now_func",
    "drop_after",
    "drop_created_before",
    "retention_schedule",
    "retention_start",
    "compress_segmentby segmentby segment_by",
    "compress_orderby orderby order_by",
    "compress_chunk_time_interval compress_chunk_interval",
    "compress_after",
    "compress_created_before",
    "compression_schedule",
    "move_after",
    "tiering_schedule",
];

/// The option as it is stored; `None` if it is not kept. Errors: 22023.
pub(super) fn option(name: &str, mut value: Option<String>) -> Result<Option<(String, Option<String>)>> {
    let invalid = |message: String| Error::new(SqlState::INVALID_PARAMETER_VALUE, message);
    let find =
        |all: &[&'static str]| all.iter().find(|it| it.split(' ').any(|it| it == name))?.split(' ').next();
    let stored = match (name, find(&SWITCHES)) {
        // A continuous aggregate is always up to date, and has the indexes that are created on it.
        ("materialized_only" | "create_group_indexes" | "finalized", _) => return Ok(None),
        // It only says how an index is built.
        ("transaction_per_chunk", _) => return Ok(None),
        (_, Some(stored)) => {
            if let Some(text) = &mut value {
                let is_on = orrery_types::text::parse_bool(text);
                let wrong =
                    || invalid(format!("invalid value for boolean option \"{EXTENSION}.{name}\": {text}"));
                *text = is_on.ok_or_else(wrong)?.to_string();
            }
            stored
        }
        _ => {
            find(&OTHERS).ok_or_else(|| invalid(format!("unrecognized parameter \"{EXTENSION}.{name}\"")))?
        }
    };
    Ok(Some((format!("{EXTENSION}.{stored}"), value)))
}
