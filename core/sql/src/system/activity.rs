//! `pg_stat_activity`, `pg_locks` and the like: relations of the running database under the names and with the columns that
//! PostgreSQL's have. What is not counted here is NULL.

use super::{BOOL, INT2, INT4, NAME, OID, TEXT, TEXTS};
use orrery_plan::{SystemView, SystemViewKind};
use orrery_types::SqlType;

const INET: SqlType = SqlType::TextBacked(orrery_types::text_backed::TextBacked::Inet);

const INT8: SqlType = SqlType::Int8;
const FLOAT8: SqlType = SqlType::Float8;
const TIMESTAMP: SqlType = SqlType::Timestamptz;

const TABLES: &[(&str, SqlType)] = &[
    ("relid", OID),
    ("schemaname", NAME),
    ("relname", NAME),
    ("seq_scan", INT8),
    ("seq_tup_read", INT8),
    ("idx_scan", INT8),
    ("idx_tup_fetch", INT8),
    ("n_tup_ins", INT8),
    ("n_tup_upd", INT8),
    ("n_tup_del", INT8),
    ("n_tup_hot_upd", INT8),
    ("n_live_tup", INT8),
    ("n_dead_tup", INT8),
    ("n_mod_since_analyze", INT8),
    ("n_ins_since_vacuum", INT8),
    ("last_vacuum", TIMESTAMP),
    ("last_autovacuum", TIMESTAMP),
    ("last_analyze", TIMESTAMP),
    ("last_autoanalyze", TIMESTAMP),
    ("vacuum_count", INT8),
    ("autovacuum_count", INT8),
    ("analyze_count", INT8),
    ("autoanalyze_count", INT8),
];

const INDEXES: &[(&str, SqlType)] = &[
    ("relid", OID),
    ("indexrelid", OID),
    ("schemaname", NAME),
    ("relname", NAME),
    ("indexrelname", NAME),
    ("idx_scan", INT8),
    ("idx_tup_read", INT8),
    ("idx_tup_fetch", INT8),
];

const SESSIONS: &[(&str, SqlType)] = &[
    ("datid", OID),
    ("datname", NAME),
    ("pid", INT4),
    ("leader_pid", INT4),
    ("usesysid", OID),
    ("usename", NAME),
    ("application_name", TEXT),
    ("client_addr", INET),
    ("client_hostname", TEXT),
    ("client_port", INT4),
    ("backend_start", TIMESTAMP),
    ("xact_start", TIMESTAMP),
    ("query_start", TIMESTAMP),
    ("state_change", TIMESTAMP),
    ("wait_event_type", TEXT),
    ("wait_event", TEXT),
    ("state", TEXT),
    ("backend_xid", INT8),
    ("backend_xmin", INT8),
    ("query_id", INT8),
    ("query", TEXT),
    ("backend_type", TEXT),
];

const ENCRYPTION: &[(&str, SqlType)] = &[
    ("pid", INT4),
    ("ssl", BOOL),
    ("version", TEXT),
    ("cipher", TEXT),
    ("bits", INT4),
    ("client_dn", TEXT),
    ("client_serial", SqlType::Numeric),
    ("issuer_dn", TEXT),
];

const DATABASES: &[(&str, SqlType)] = &[
    ("datid", OID),
    ("datname", NAME),
    ("numbackends", INT4),
    ("xact_commit", INT8),
    ("xact_rollback", INT8),
    ("blks_read", INT8),
    ("blks_hit", INT8),
    ("tup_returned", INT8),
    ("tup_fetched", INT8),
    ("tup_inserted", INT8),
    ("tup_updated", INT8),
    ("tup_deleted", INT8),
    ("conflicts", INT8),
    ("temp_files", INT8),
    ("temp_bytes", INT8),
    ("deadlocks", INT8),
    ("checksum_failures", INT8),
    ("checksum_last_failure", TIMESTAMP),
    ("blk_read_time", FLOAT8),
    ("blk_write_time", FLOAT8),
    ("session_time", FLOAT8),
    ("active_time", FLOAT8),
    ("idle_in_transaction_time", FLOAT8),
    ("sessions", INT8),
    ("sessions_abandoned", INT8),
    ("sessions_fatal", INT8),
    ("sessions_killed", INT8),
    ("stats_reset", TIMESTAMP),
];

const LOCKS: &[(&str, SqlType)] = &[
    ("locktype", TEXT),
    ("database", OID),
    ("relation", OID),
    ("page", INT4),
    ("tuple", INT2),
    ("virtualxid", TEXT),
    ("transactionid", INT8),
    ("classid", OID),
    ("objid", OID),
    ("objsubid", INT2),
    ("virtualtransaction", TEXT),
    ("pid", INT4),
    ("mode", TEXT),
    ("granted", BOOL),
    ("fastpath", BOOL),
    ("waitstart", TIMESTAMP),
];

const ZONES: &[(&str, SqlType)] =
    &[("name", TEXT), ("abbrev", TEXT), ("utc_offset", SqlType::Interval), ("is_dst", BOOL)];

const PREPARED: &[(&str, SqlType)] = &[
    ("name", TEXT),
    ("statement", TEXT),
    ("prepare_time", TIMESTAMP),
    ("parameter_types", TEXTS),
    ("from_sql", BOOL),
];

const PREPARED_TRANSACTIONS: &[(&str, SqlType)] = &[
    ("transaction", SqlType::Int8),
    ("gid", TEXT),
    ("prepared", TIMESTAMP),
    ("owner", SqlType::Name),
    ("database", SqlType::Name),
];

const CURSORS: &[(&str, SqlType)] = &[
    ("name", TEXT),
    ("statement", TEXT),
    ("is_holdable", BOOL),
    ("is_binary", BOOL),
    ("is_scrollable", BOOL),
    ("creation_time", TIMESTAMP),
];

const INDEX_BUILDS: &[(&str, SqlType)] = &[
    ("pid", INT4),
    ("datid", OID),
    ("datname", NAME),
    ("relid", OID),
    ("index_relid", OID),
    ("command", TEXT),
    ("phase", TEXT),
    ("lockers_total", INT8),
    ("lockers_done", INT8),
    ("current_locker_pid", INT8),
    ("blocks_total", INT8),
    ("blocks_done", INT8),
    ("tuples_total", INT8),
    ("tuples_done", INT8),
    ("partitions_total", INT8),
    ("partitions_done", INT8),
];

const VECTOR_INDEXES: &[(&str, SqlType)] = &[
    ("table_name", TEXT),
    ("index_name", TEXT),
    ("method", TEXT),
    ("segments", INT8),
    ("vectors", INT8),
    ("pending_added", INT8),
    ("pending_removed", INT8),
    ("effort", INT8),
    ("recall", FLOAT8),
    ("cached_bytes", INT8),
];

const ERASURES: &[(&str, SqlType)] = &[
    ("id", INT8),
    ("erased_at", SqlType::Timestamptz),
    ("table_name", TEXT),
    ("role_name", TEXT),
    ("row_count", INT8),
    ("state", TEXT),
    ("waiting_for", TEXT),
];

const ENCRYPTION_KEYS: &[(&str, SqlType)] =
    &[("name", TEXT), ("kind", TEXT), ("epoch", INT8), ("is_rotating", SqlType::Bool)];

const fn view(
    what: SystemViewKind,
    name: &'static str,
    columns: &'static [(&'static str, SqlType)],
) -> SystemView {
    SystemView { what, schema: "pg_catalog", name, columns, row_estimate: 50.0 }
}

/// The node, and then what `pg_stat_activity` has.
const CLUSTER_SESSIONS: [(&str, SqlType); SESSIONS.len() + 1] = {
    let mut columns = [("node", INT4); SESSIONS.len() + 1];
    let mut place = 0;
    while place < SESSIONS.len() {
        columns[place + 1] = SESSIONS[place];
        place += 1;
    }
    columns
};

/// All of them. Tables of the system are not counted, so the relations of all tables are those of users'.
pub(super) static VIEWS: &[SystemView] = &[
    view(SystemViewKind::Activity, "pg_stat_activity", SESSIONS),
    view(SystemViewKind::HeldLocks, "pg_locks", LOCKS),
    view(SystemViewKind::TableActivity, "pg_stat_all_tables", TABLES),
    view(SystemViewKind::TableActivity, "pg_stat_user_tables", TABLES),
    view(SystemViewKind::IndexActivity, "pg_stat_all_indexes", INDEXES),
    view(SystemViewKind::IndexActivity, "pg_stat_user_indexes", INDEXES),
    view(SystemViewKind::DatabaseActivity, "pg_stat_database", DATABASES),
    view(SystemViewKind::PreparedStatements, "pg_prepared_statements", PREPARED),
    view(SystemViewKind::IndexBuilds, "pg_stat_progress_create_index", INDEX_BUILDS),
    SystemView {
        schema: super::system_views::SYSTEM_VIEW_SCHEMA,
        ..view(SystemViewKind::VectorIndexes, "vector_indexes", VECTOR_INDEXES)
    },
    super::tenants::API_KEYS,
    super::jobs::JOBS,
    super::tenants::QUOTAS,
    super::tenants::USAGE,
    SystemView {
        schema: super::system_views::SYSTEM_VIEW_SCHEMA,
        ..view(SystemViewKind::Erasures, "erasures", ERASURES)
    },
    SystemView {
        schema: super::system_views::SYSTEM_VIEW_SCHEMA,
        ..view(SystemViewKind::EncryptionKeys, "encryption_keys", ENCRYPTION_KEYS)
    },
    view(SystemViewKind::Cursors, "pg_cursors", CURSORS),
    view(SystemViewKind::PreparedTransactions, "pg_prepared_xacts", PREPARED_TRANSACTIONS),
    view(SystemViewKind::Channels, "pg_listening_channels", &[("name", TEXT)]),
    view(SystemViewKind::Encryption, "pg_stat_ssl", ENCRYPTION),
    view(
        SystemViewKind::Slots,
        "pg_slots",
        &[
            ("slot_name", SqlType::Name),
            ("is_temporary", SqlType::Bool),
            ("pid", INT4),
            ("restart", INT8),
            ("confirmed", INT8),
            ("wal_status", TEXT),
            ("safe_wal_size", INT8),
        ],
    ),
    view(
        SystemViewKind::Senders,
        "pg_senders",
        &[
            ("pid", INT4),
            ("state", TEXT),
            ("sent", INT8),
            ("written", INT8),
            ("flushed", INT8),
            ("replayed", INT8),
            ("write_lag", SqlType::Interval),
            ("flush_lag", SqlType::Interval),
            ("replay_lag", SqlType::Interval),
            ("reply_time", TIMESTAMP),
        ],
    ),
    view(SystemViewKind::Decoded, "pg_decoded", &[("lsn", INT8), ("xid", INT8), ("data", SqlType::Bytea)]),
    view(SystemViewKind::Blockers, "pg_blockers", &[("pid", INT4), ("blocker", INT4)]),
    view(
        SystemViewKind::Process,
        "pg_process",
        &[
            ("opened", TIMESTAMP),
            ("log_position", INT8),
            ("address", INET),
            ("port", INT4),
            ("checkpoints", INT8),
            ("checkpoint_micros", INT8),
            ("checkpoint_bytes", INT8),
            ("change_position", INT8),
        ],
    ),
    view(
        SystemViewKind::DatabaseSizes,
        "pg_database_sizes",
        &[("datid", INT8), ("datname", TEXT), ("bytes", INT8)],
    ),
    view(SystemViewKind::TimeZones, "pg_timezone_names", ZONES),
    SystemView {
        schema: super::system_views::SYSTEM_VIEW_SCHEMA,
        ..view(SystemViewKind::ClusterActivity, "cluster_activity", &CLUSTER_SESSIONS)
    },
];
