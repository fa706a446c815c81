//! The schema `orrery`, and what of `pg_catalog` is like it: relations of the running database. Their rows are no part of any
//! snapshot: they are made while the statement runs ([`orrery_exec::Environment::live_rows`]), so a plan that is kept shows what is
//! there then. They are read only, and a time-travel statement has none of them.

use super::{BOOL, TEXT};
use orrery_plan::{SystemView, SystemViewKind};
use orrery_types::SqlType;

/// The schema that they are in.
pub const SYSTEM_VIEW_SCHEMA: &str = "orrery";

const INT8: SqlType = SqlType::Int8;
const FLOAT8: SqlType = SqlType::Float8;
const TIMESTAMP: SqlType = SqlType::Timestamptz;
const TEXTS: SqlType = super::array_of(SqlType::Text);

const SETTINGS: &[(&str, SqlType)] = &[
    ("name", TEXT),
    ("setting", TEXT),
    ("unit", TEXT),
    ("category", TEXT),
    ("short_desc", TEXT),
    ("extra_desc", TEXT),
    ("context", TEXT),
    ("vartype", TEXT),
    ("source", TEXT),
    ("min_val", TEXT),
    ("max_val", TEXT),
    ("enumvals", TEXTS),
    ("boot_val", TEXT),
    ("reset_val", TEXT),
    ("sourcefile", TEXT),
    ("sourceline", SqlType::Int4),
    ("pending_restart", BOOL),
];

static SYSTEM_VIEWS: &[SystemView] = &[
    SystemView {
        what: SystemViewKind::Checkpoints,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "checkpoints",
        columns: &[
            ("number", INT8),
            ("reason", TEXT),
            ("begun", TIMESTAMP),
            ("ended", TIMESTAMP),
            ("duration_ms", FLOAT8),
            ("log_batch", INT8),
            ("rows", INT8),
            ("leaves", INT8),
            ("bytes_written", INT8),
            ("error", TEXT),
        ],
        row_estimate: 100.0,
    },
    SystemView {
        what: SystemViewKind::Cluster,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "cluster",
        columns: &[
            ("node", SqlType::Int4),
            ("address", TEXT),
            ("role", TEXT),
            ("is_this", BOOL),
            ("term", INT8),
            ("log_index", INT8),
            ("lag_entries", INT8),
            ("flow", TEXT),
            ("is_heard", BOOL),
            ("zone", TEXT),
            ("applied_time", SqlType::Timestamptz),
            ("client_address", TEXT),
        ],
        row_estimate: 3.0,
    },
    SystemView {
        what: SystemViewKind::CurrentSettings,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "current_settings",
        columns: &[("name", TEXT), ("setting", TEXT)],
        row_estimate: 50.0,
    },
    SystemView {
        what: SystemViewKind::Locks,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "locks",
        columns: &[
            ("kind", TEXT),
            ("relation", TEXT),
            ("row", TEXT),
            ("mode", TEXT),
            ("granted", BOOL),
            ("holder", INT8),
            ("session", INT8),
            ("waiters", INT8),
            ("since", TIMESTAMP),
        ],
        row_estimate: 1000.0,
    },
    SystemView {
        what: SystemViewKind::Memory,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "memory",
        columns: &[
            ("name", TEXT),
            ("limit_bytes", INT8),
            ("used_bytes", INT8),
            ("peak_bytes", INT8),
            ("scope", TEXT),
        ],
        row_estimate: 10.0,
    },
    SystemView {
        what: SystemViewKind::RelationSizes,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "relation_sizes",
        columns: &[("oid", INT8), ("own_bytes", INT8), ("index_bytes", INT8), ("total_bytes", INT8)],
        row_estimate: 100.0,
    },
    SystemView {
        what: SystemViewKind::ResultCache,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "result_cache",
        columns: &[
            ("statement", TEXT),
            ("id", INT8),
            ("admitted", BOOL),
            ("hits", INT8),
            ("misses", INT8),
            ("invalidations", INT8),
            ("results", INT8),
            ("bytes", INT8),
            ("expires", TIMESTAMP),
        ],
        row_estimate: 100.0,
    },
    SystemView {
        what: SystemViewKind::Settings,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "settings",
        columns: SETTINGS,
        row_estimate: 50.0,
    },
    SystemView {
        what: SystemViewKind::Statements,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "statements",
        columns: &[
            ("statement", TEXT),
            ("calls", INT8),
            ("errors", INT8),
            ("rows", INT8),
            ("timed_calls", INT8),
            ("total_ms", FLOAT8),
            ("min_ms", FLOAT8),
            ("max_ms", FLOAT8),
            ("spilled_bytes", INT8),
            ("id", INT8),
            ("mean_ms", FLOAT8),
            ("p95_ms", FLOAT8),
            ("rows_scanned", INT8),
            ("memory_bytes", INT8),
            ("plans", super::array_of(INT8)),
            ("indexes", TEXTS),
            ("first_seen", TIMESTAMP),
            ("last_seen", TIMESTAMP),
        ],
        row_estimate: 1000.0,
    },
    SystemView {
        what: SystemViewKind::TreeStatistics,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "tree_statistics",
        columns: &[
            ("relation", TEXT),
            ("index", TEXT),
            ("rows", INT8),
            ("levels", INT8),
            ("inner_pages", INT8),
            ("leaves", INT8),
            ("long_values", INT8),
            ("bytes", INT8),
            ("leaf_bytes", INT8),
            ("fill", FLOAT8),
        ],
        row_estimate: 100.0,
    },
    SystemView {
        what: SystemViewKind::MaintainedViews,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "maintained_views",
        columns: &[("relation", TEXT), ("pending_bytes", INT8), ("rebuilds", INT8), ("problem", TEXT)],
        row_estimate: 10.0,
    },
    SystemView {
        what: SystemViewKind::Layouts,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "layouts",
        columns: &[
            ("relation", TEXT),
            ("layout", TEXT),
            ("rows", INT8),
            ("bytes", INT8),
            ("column_bytes", INT8),
        ],
        row_estimate: 100.0,
    },
    SystemView {
        what: SystemViewKind::Shards,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "shards",
        columns: &[
            ("shard", INT8),
            ("relation", TEXT),
            ("method", TEXT),
            ("start_key", TEXT),
            ("end_key", TEXT),
            ("replicas", super::array_of(SqlType::Int4)),
            ("leader", SqlType::Int4),
            ("bytes", INT8),
            ("operations_per_second", INT8),
            ("is_changing", BOOL),
        ],
        row_estimate: 100.0,
    },
    SystemView {
        what: SystemViewKind::ShardRoutes,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "shard_routes",
        columns: &[
            ("relid", INT8),
            ("is_hashed", BOOL),
            ("key_types", super::array_of(INT8)),
            ("key_modifiers", super::array_of(INT8)),
            ("start_position", SqlType::Bytea),
            ("leader", SqlType::Int4),
        ],
        row_estimate: 100.0,
    },
    SystemView {
        what: SystemViewKind::ShardDecisions,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "shard_decisions",
        columns: &[
            ("id", INT8),
            ("time", TIMESTAMP),
            ("action", TEXT),
            ("reason", TEXT),
            ("can_revert", BOOL),
        ],
        row_estimate: 100.0,
    },
    SystemView {
        what: SystemViewKind::Tiers,
        schema: SYSTEM_VIEW_SCHEMA,
        name: "tiers",
        columns: &[
            ("relation", TEXT),
            ("tier", TEXT),
            ("file_bytes", INT8),
            ("object_bytes", INT8),
            ("cached_bytes", INT8),
            ("pinned_bytes", INT8),
            ("problem", TEXT),
        ],
        row_estimate: 100.0,
    },
    SystemView {
        what: SystemViewKind::Sequences,
        schema: "pg_catalog",
        name: "pg_sequences",
        columns: &[
            ("schemaname", SqlType::Name),
            ("sequencename", SqlType::Name),
            ("sequenceowner", SqlType::Name),
            ("data_type", TEXT),
            ("start_value", INT8),
            ("min_value", INT8),
            ("max_value", INT8),
            ("increment_by", INT8),
            ("cycle", BOOL),
            ("cache_size", INT8),
            ("last_value", INT8),
        ],
        row_estimate: 50.0,
    },
    SystemView {
        what: SystemViewKind::Settings,
        schema: "pg_catalog",
        name: "pg_settings",
        columns: SETTINGS,
        row_estimate: 50.0,
    },
];

/// What a sequence's name means in FROM, before the one sequence is chosen. It has no name of its own.
pub static SEQUENCE_POSITIONS: SystemView = SystemView {
    what: SystemViewKind::SequencePositions,
    schema: SYSTEM_VIEW_SCHEMA,
    name: "",
    columns: &[("id", INT8), ("last_value", INT8), ("log_cnt", INT8), ("is_called", BOOL)],
    row_estimate: 10.0,
};

/// Those that have a number. Their order gives them their numbers, so new ones go to the end.
pub fn system_views() -> impl Iterator<Item = &'static SystemView> {
    SYSTEM_VIEWS.iter().chain(super::tuning::VIEWS)
}

/// All of them, in `orrery` and in `pg_catalog`.
pub fn all_system_views() -> impl Iterator<Item = &'static SystemView> {
    system_views().chain(super::activity::VIEWS).chain(super::audit::VIEWS)
}

/// The relation of this name.
pub fn system_view(schema: &str, name: &str) -> Option<&'static SystemView> {
    all_system_views().find(|view| view.schema == schema && view.name == name)
}
