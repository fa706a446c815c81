//! The storage options of the extension `timescaledb`.

use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::hypertable::EXTENSION;
use orrery_types::catalog::options::{OptionName, Parameter, ParameterType};

/// The option as it is stored; `None` if it is not kept. Errors: 22023.
pub(super) fn option(name: &str, mut value: Option<String>) -> Result<Option<(OptionName, Option<String>)>> {
    let invalid = |message: String| Error::new(SqlState::INVALID_PARAMETER_VALUE, message);
    let parameter = match name {
        // A continuous aggregate is always up to date, and has the indexes that are created on it.
        "materialized_only" | "create_group_indexes" | "finalized" => return Ok(None),
        // It only says how an index is built.
        "transaction_per_chunk" => return Ok(None),
        "columnstore" | "enable_columnstore" => Parameter::Compress,
        "partitioning_column" | "time_column" => Parameter::PartitionColumn,
        "chunk_time_interval" => Parameter::ChunkInterval,
        "segmentby" | "segment_by" => Parameter::SegmentBy,
        "orderby" | "order_by" => Parameter::OrderBy,
        "compress_chunk_interval" => Parameter::CompressChunkInterval,
        // Only the engine says when a chunk was made.
        _ => Parameter::named(&format!("{EXTENSION}.{name}"))
            .filter(|&parameter| parameter != Parameter::Created)
            .ok_or_else(|| invalid(format!("unrecognized parameter \"{EXTENSION}.{name}\"")))?,
    };
    if let (ParameterType::Switch, Some(text)) = (parameter.ty(), &mut value) {
        let wrong = || invalid(format!("invalid value for boolean option \"{EXTENSION}.{name}\": {text}"));
        *text = orrery_types::text::parse_bool(text).ok_or_else(wrong)?.to_string();
    }
    Ok(Some((OptionName::Known(parameter), value)))
}
