//! The table of all settings, one row each. `docs/reference/settings.md` is generated from it.

use super::OnChangedRow;
use super::Settings;
use super::setting::Context::{Session, Unlisted};
use super::setting::Kind::{Bool, Enum, Integer, Kilobytes, Milliseconds, Real, Text};
use super::setting::set_override;
use super::setting::{
    Assignment, CLIENT, PRESET, Setting, Value, set_fixed, set_ignored, set_word, stored_text, switch, text,
};
use super::tuning::{Feature, MODES, MonitorPart, TuningSetting};
use super::values::{self, boolean, bytes, invalid, milliseconds};
use crate::state::custom_plans::PlanCacheMode;
use crate::state::result_cache::CacheMode;
use orrery_base::Result;
use orrery_exec::row::ExecutorChoice;
use orrery_sql::system::text_search;
use orrery_store::Store;
use orrery_types::catalog::access::PostgresVersion;
use orrery_types::civil::Zone;
use orrery_types::encodings::Charset;
use orrery_types::text::Similarity;

const REPLICATION: &str = "Replication / Sending Servers";
const EXECUTORS: &[&str] = &["auto", "row", "batch"];
const PLAN_CACHE_MODES: &[&str] = &["auto", "force_generic_plan", "force_custom_plan"];

/// Returns the setting with exactly this name.
pub(crate) fn find(name: &str) -> Option<&'static Setting> {
    all().find(|setting| setting.name == name)
}

pub(crate) fn all() -> impl Iterator<Item = &'static Setting> {
    TABLE.iter().chain(super::accepted::TABLE)
}

/// The settings of `pg_settings` and SHOW ALL, sorted by name.
pub(crate) fn listed() -> Vec<&'static Setting> {
    let mut listed: Vec<_> = all().filter(|it| it.context != Unlisted).collect();
    listed.sort_by_key(|it| it.name);
    listed
}

const CONNECTIONS: &str = "Connections and Authentication / Connection Settings";
const LOCALE: &str = "Client Connection Defaults / Locale and Formatting";
const LOCKS: &str = "Lock Management";
const LOGGING: &str = "Reporting and Logging / What to Log";
const MEMORY: &str = "Resource Usage / Memory";
const PLANNER: &str = "Query Tuning / Planner Method Configuration";
const SEARCH: &str = "Query Tuning / Text and Vector Search";
const TUNING: &str = "Query Tuning / Self-Tuning";
const VERSIONS: &str = "Version and Platform Compatibility / Previous PostgreSQL Versions";

const LEVELS: &[&str] = &["serializable", "repeatable read", "read committed", "read uncommitted"];
const INTERVAL_STYLES: &[&str] = &["postgres", "postgres_verbose", "sql_standard", "iso_8601"];
const MESSAGE_LEVELS: &[&str] =
    &["notice", "debug5", "debug4", "debug3", "debug2", "debug1", "debug", "log", "info", "warning", "error"];

const INT_MAX: f64 = i32::MAX as f64;

/// The default of `search_path`.
pub(super) const SEARCH_PATH: &str = "\"$user\", public";

static TABLE: &[Setting] = &[
    // Transactions and limits.
    Setting::new("default_transaction_isolation", "read committed", Enum(LEVELS))
        .about(CLIENT, "The isolation level of new transactions.")
        .set(|s, to| to.parse(values::isolation).map(|level| s.isolation = level))
        .show(|it| text(it.session.isolation.name())),
    // Inside a statement, SET and SHOW use the modes of the current transaction instead.
    Setting::new("transaction_isolation", "read committed", Enum(LEVELS))
        .context(Unlisted)
        .show(|it| text(it.session.isolation.name())),
    Setting::new("default_transaction_read_only", "off", Bool)
        .about(CLIENT, "Whether new transactions are read-only.")
        .set(|s, to| to.parse(boolean).map(|on| s.set_read_only(on)))
        .show(|it| switch(it.session.read_only)),
    Setting::new("orrery.read_only", "off", Bool)
        .about(
            CLIENT,
            "Makes all later transactions of the session read-only, and refuses ALTER SYSTEM, CHECKPOINT \
             and the tuning commands. It cannot be turned off.",
        )
        .set(|s, to| to.parse(boolean).and_then(|on| s.set_stays_read_only(on)))
        .show(|it| switch(it.session.stays_read_only)),
    Setting::new(Settings::SANDBOX, "off", Enum(super::sandbox::Sandbox::NAMES))
        .about(CLIENT, "Refuses the use of files, or everything but queries. It cannot be lowered.")
        .set(|s, to| s.set_sandbox(to.value()))
        .show(|it| text(it.session.sandbox.name())),
    Setting::new("default_transaction_deferrable", "off", Bool)
        .about(CLIENT, "Whether new transaction blocks are deferrable.")
        .set(|s, to| to.parse(boolean).map(|on| s.deferrable = on))
        .show(|it| switch(it.session.deferrable)),
    Setting::word(Settings::REPLICATION_ROLE, &["origin", "replica", "local"])
        .about(
            CLIENT,
            "With replica, foreign keys are neither checked nor acted on, and only triggers with ENABLE \
             REPLICA or ENABLE ALWAYS fire.",
        )
        .set(|s, to| {
            set_word(s, to).map(|()| {
                s.is_replica = to.value().eq_ignore_ascii_case("replica");
                s.assumed.is_replica = s.is_replica;
            })
        }),
    Setting::new("statement_timeout", "0", Milliseconds)
        .about(CLIENT, "How long a statement may run. 0 means no limit.")
        .set(|s, to| to.parse(milliseconds).map(|ms| s.statement_timeout_ms = ms))
        .show(|it| Some(Value::Milliseconds(it.session.statement_timeout_ms))),
    Setting::new("lock_timeout", "0", Milliseconds)
        .about(LOCKS, "How long a statement waits for a lock. 0 means no limit.")
        .set(|s, to| to.parse(milliseconds).map(|ms| s.lock_timeout_ms = ms))
        .show(|it| Some(Value::Milliseconds(it.session.lock_timeout_ms))),
    Setting::new("deadlock_timeout", "1s", Milliseconds)
        .about(LOCKS, "In a deadlock, the transaction with the lowest value is the victim.")
        .set(|s, to| to.parse(milliseconds).map(|ms| s.deadlock_timeout_ms = ms))
        .show(|it| Some(Value::Milliseconds(it.session.deadlock_timeout_ms))),
    Setting::preset("orrery.claims", "{}")
        .about(CLIENT, "The claims of the token that the session logged in with, as JSON.")
        .set(|_, to| Err(super::setting::unchangeable(to)))
        .show(|it| text(it.session.token.as_ref().map_or(it.setting.default, |token| &token.claims))),
    Setting::new(Settings::MAX_STALENESS, "0", Milliseconds)
        .about(CLIENT, "How far a transaction's snapshot may lag the cluster's leader.")
        .set(|s, to| to.parse(milliseconds).map(|ms| s.max_staleness_ms = ms))
        .show(|it| Some(Value::Milliseconds(it.session.max_staleness_ms))),
    Setting::new(Settings::AUDIT_AFTER, "0", Integer)
        .about(CLIENT, "orrery.audit shows only the entries after the one with this id.")
        .set(|s, to| to.parse(values::entry_id).map(|id| s.audit_after = id))
        .show(|it| text(it.session.audit_after.to_string())),
    Setting::new("durability", "full", Text)
        .context(Unlisted)
        .show(|it| text(it.session.durability.unwrap_or(it.db?.store.durability()).to_string())),
    // Memory.
    Setting::new("work_mem", "64MB", Kilobytes)
        .about(
            MEMORY,
            "The memory of a statement's sorts and hash tables before they spill to disk. In a database \
             with less than 512 MB, the default acts as an eighth of its memory, but at least 16 MB.",
        )
        .set(|s, to| to.parse(bytes).map(|bytes| s.work_memory_bytes = bytes))
        .show(|it| Some(Value::Bytes(it.session.work_memory_bytes as u64))),
    Setting::new("temp_file_limit", "-1", Kilobytes)
        .about(MEMORY, "The size of all temporary files of a session. -1 means no limit.")
        .set(set_temp_file_limit)
        .show(|it| it.session.temp_file_limit_bytes.map(Value::Bytes).or_else(|| text("-1"))),
    Setting::budget("memory.pool", Store::set_pool_budget)
        .about(MEMORY, "The size of the buffer pool. A change lasts until the database closes."),
    Setting::budget("memory.memtables", Store::set_memtable_budget).about(
        MEMORY,
        "The size of the memtables at which a checkpoint starts. A change lasts until the database \
             closes.",
    ),
    // Logical replication.
    Setting::slot_limit("max_slot_wal_keep_size", "1GB")
        .about(REPLICATION, "How far a slot may fall behind before it is lost. -1 means no limit."),
    Setting::number("wal_sender_timeout", "1min", Milliseconds, (0.0, i32::MAX as f64))
        .about(REPLICATION, "How long a subscriber may stay silent. 0 means no limit."),
    Setting::preset("wal_level", "logical").about(REPLICATION, "Logical replication is always available."),
    Setting::preset("max_replication_slots", "64")
        .kind(Integer)
        .about(REPLICATION, "How many slots a database may have."),
    Setting::preset("max_wal_senders", "64")
        .kind(Integer)
        .about(REPLICATION, "There is one sender for each slot."),
    Setting::preset("data_directory_mode", "0700").about(PRESET, "pg_recvlogical asks for it."),
    // Names and roles.
    Setting::new("search_path", SEARCH_PATH, Text)
        .about(CLIENT, "The schemas that are searched for unqualified names.")
        .set(set_search_path)
        .show(|it| text(&it.session.search_path)),
    Setting::new("role", "none", Text)
        .context(Unlisted)
        .set(|s, to| {
            s.assumed.set_role(to.given);
            Ok(())
        })
        .show(|it| text(it.session.assumed.role.as_deref().unwrap_or("none"))),
    Setting::new("session_authorization", "", Text)
        .context(Unlisted)
        .set(|s, to| {
            s.assumed.set_authorization(to.given);
            Ok(())
        })
        .show(|it| text(it.session.assumed.authorization.as_deref().unwrap_or_default())),
    Setting::new("row_security", "on", Bool)
        .about(CLIENT, "Whether row-level security filters rows (on) or raises an error (off).")
        .set(|s, to| to.parse(boolean).map(|on| s.assumed.refuses_policies = !on))
        .show(|it| switch(!it.session.assumed.refuses_policies)),
    Setting::new("check_function_bodies", "on", Bool)
        .about(CLIENT, "Whether CREATE FUNCTION checks the function's body.")
        .set(|s, to| to.parse(boolean).map(|on| s.trusts_bodies = !on))
        .show(|it| switch(!it.session.trusts_bodies)),
    Setting::new("orrery.legacy_partition_hash", "off", Bool)
        .about(
            VERSIONS,
            "Whether new tables choose hash partitions as formats before 12 did, which their dumps need.",
        )
        .set(|settings, to| to.parse(boolean).map(|on| settings.legacy_partition_hash = on))
        .show(|shown| switch(shown.session.legacy_partition_hash)),
    Setting::new("orrery.postgres_version", "15", Enum(PostgresVersion::NAMES))
        .about(VERSIONS, "The version that the session reports, and whose system catalog it shows.")
        .set(|settings, to| {
            to.one_of(PostgresVersion::NAMES)
                .map(|at| settings.assumed.postgres_version = PostgresVersion::ALL[at])
        })
        .show(|reading| text(reading.session.assumed.postgres_version.name())),
    Setting::preset(Settings::SYSTEM_USER, "")
        .about(PRESET, "How the client has proved who it is, and as whom.")
        .set(|_, to| Err(super::setting::unchangeable(to)))
        .show(|reading| text(&reading.session.system_user)),
    // Text search.
    Setting::new("default_text_search_config", "pg_catalog.english", Text)
        .about(SEARCH, "The configuration of text search functions that are given none.")
        .set(|s, to| {
            s.assumed.text_search = to.given.map(|it| text_search::setting_value(it).into());
            Ok(())
        })
        .show(|it| text(it.session.assumed.text_search.as_deref().unwrap_or("pg_catalog.english"))),
    Setting::number("orrery.vector_recall", "0.95", Real, (0.0, 1.0))
        .about(
            SEARCH,
            "The share of the nearest rows that a vector index is to find. 1 makes all searches exact.",
        )
        .set(|s, to| {
            set_override(s, to).and_then(|_| to.parse(values::fraction)).map(|it| s.vectors.recall = it)
        }),
    Setting::number("hnsw.ef_search", "40", Integer, (1.0, 1000.0))
        .about(SEARCH, "If set, the effort of an HNSW search, in place of the measured one.")
        .set(|s, to| set_override(s, to).map(|it| s.vectors.ef_search = it)),
    Setting::number("ivfflat.probes", "1", Integer, (1.0, 32_768.0))
        .about(SEARCH, "If set, the lists that a search reads, in place of the measured number.")
        .set(|s, to| set_override(s, to).map(|it| s.vectors.probes = it)),
    Setting::number("maintenance_work_mem", "64MB", Kilobytes, (1024.0, INT_MAX))
        .about(
            MEMORY,
            "If set, a limit on the memory for building a vector index. Otherwise that is an eighth of \
             the database's memory, up to 1 GB.",
        )
        .set(|s, to| {
            set_override(s, to).map(|it| s.vectors.build_bytes = it.map(|it| it.saturating_mul(1024)))
        }),
    Setting::word("hnsw.iterative_scan", &["off", "relaxed_order", "strict_order"]),
    Setting::word("ivfflat.iterative_scan", &["off", "relaxed_order"]),
    Setting::number("hnsw.max_scan_tuples", "20000", Integer, (1.0, INT_MAX)),
    Setting::number("hnsw.scan_mem_multiplier", "1", Real, (1.0, 1000.0)),
    Setting::number("ivfflat.max_probes", "32768", Integer, (1.0, 32_768.0)),
    Setting::new("pg_trgm.similarity_threshold", "0.3", Real)
        .about(SEARCH, "The least similarity for the operator %.")
        .set(|s, to| to.parse(values::fraction).map(|it| s.format.thresholds.set(Similarity::Whole, it)))
        .show(|it| text(it.session.format.thresholds.get(Similarity::Whole).to_string())),
    Setting::new("pg_trgm.word_similarity_threshold", "0.6", Real)
        .about(SEARCH, "The least similarity for the operator <%.")
        .set(|s, to| to.parse(values::fraction).map(|it| s.format.thresholds.set(Similarity::Word, it)))
        .show(|it| text(it.session.format.thresholds.get(Similarity::Word).to_string())),
    Setting::new("pg_trgm.strict_word_similarity_threshold", "0.5", Real)
        .about(SEARCH, "The least similarity for the operator <<%.")
        .set(|s, to| to.parse(values::fraction).map(|it| s.format.thresholds.set(Similarity::StrictWord, it)))
        .show(|it| text(it.session.format.thresholds.get(Similarity::StrictWord).to_string())),
    // Formats of values.
    Setting::new("timezone", "UTC", Text)
        .about(LOCALE, "The session's time zone, as an IANA name or an offset.")
        .set(|s, to| {
            s.format.zone = to.given.map_or(Ok(Zone::default()), |it| values::time_zone(to.name, it))?;
            Ok(())
        })
        .show(|it| text(it.session.format.zone.name())),
    Setting::new("datestyle", "ISO, MDY", Text)
        .about(
            LOCALE,
            "How dates are written and read: a style (ISO, SQL, Postgres or German) and an order of \
             fields (MDY, DMY or YMD).",
        )
        .set(|s, to| values::date_style(&mut s.format, to.value()))
        .show(|it| text(values::date_style_name(it.session.format))),
    Setting::new("intervalstyle", "postgres", Enum(INTERVAL_STYLES))
        .about(LOCALE, "How intervals are written.")
        .set(|s, to| to.parse(values::interval_style).map(|style| s.format.interval_style = style))
        .show(|it| text(values::interval_style_name(it.session.format.interval_style))),
    Setting::new("extra_float_digits", "1", Integer)
        .about(
            LOCALE,
            "From -15 to 3. Above 0, a float is written as the shortest text that reads back exactly.",
        )
        .set(|s, to| to.parse(values::float_digits).map(|digits| s.format.extra_float_digits = digits))
        .show(|it| text(it.session.format.extra_float_digits.to_string())),
    Setting::new("bytea_output", "hex", Enum(&["escape", "hex"]))
        .about(LOCALE, "How bytea values are written.")
        .set(|s, to| to.parse(values::bytea_escapes).map(|escapes| s.format.escapes_bytea = escapes))
        .show(|it| text(if it.session.format.escapes_bytea { "escape" } else { "hex" })),
    // The connection. Only a server acts on these.
    Setting::new("application_name", "", Text)
        .about(CONNECTIONS, "The client's name in pg_stat_activity.")
        .set(|s, to| {
            to.value().clone_into(&mut s.application_name);
            Ok(())
        })
        .show(|it| text(&it.session.application_name)),
    Setting::new("client_encoding", "UTF8", Text)
        .about(CONNECTIONS, "The encoding of the client's texts.")
        .set(set_client_encoding),
    Setting::word("client_min_messages", MESSAGE_LEVELS)
        .about(CONNECTIONS, "The lowest severity of the notices that a server sends."),
    Setting::fixed("idle_in_transaction_session_timeout", "0")
        .context(Session)
        .about(CONNECTIONS, "How long a server's client may idle in a transaction. 0 means no limit.")
        .set(|s, to| set_idle_timeout(s, to, |s| &mut s.idle_in_transaction_timeout_ms)),
    Setting::fixed("idle_session_timeout", "0")
        .context(Session)
        .about(CONNECTIONS, "How long a server's client may idle outside a transaction. 0 means no limit.")
        .set(|s, to| set_idle_timeout(s, to, |s| &mut s.idle_session_timeout_ms)),
    Setting::fixed("client_connection_check_interval", "0")
        .context(Session)
        .about(
            CONNECTIONS,
            "How often a server checks during a statement that its client is there. 0 means never.",
        )
        .set(|s, to| set_idle_timeout(s, to, |s| &mut s.connection_check_ms)),
    Setting::ignored("log_min_duration_statement", "-1")
        .about(
            LOGGING,
            "A server logs the statements that take at least this long, without their literals. -1 logs \
             none.",
        )
        .set(set_slow_statement_threshold),
    // The planner.
    Setting::new("enable_hashagg", "on", Bool)
        .about(PLANNER, "Whether plans may use hash aggregation.")
        .set(|s, to| to.parse(boolean).map(|on| s.methods.hash_aggregate = on))
        .show(|it| switch(it.session.methods.hash_aggregate)),
    Setting::new("enable_hashjoin", "on", Bool)
        .about(PLANNER, "Whether plans may use hash joins.")
        .set(|s, to| to.parse(boolean).map(|on| s.methods.hash_join = on))
        .show(|it| switch(it.session.methods.hash_join)),
    Setting::new("enable_indexscan", "on", Bool)
        .about(PLANNER, "Whether plans may use index scans.")
        .set(|s, to| to.parse(boolean).map(|on| s.methods.index_scan = on))
        .show(|it| switch(it.session.methods.index_scan)),
    Setting::new("enable_mergejoin", "on", Bool)
        .about(PLANNER, "Whether plans may use merge joins.")
        .set(|s, to| to.parse(boolean).map(|on| s.methods.merge_join = on))
        .show(|it| switch(it.session.methods.merge_join)),
    Setting::new("enable_nestloop", "on", Bool)
        .about(PLANNER, "Whether plans may use nested-loop joins.")
        .set(|s, to| to.parse(boolean).map(|on| s.methods.nested_loop = on))
        .show(|it| switch(it.session.methods.nested_loop)),
    Setting::new("enable_seqscan", "on", Bool)
        .about(PLANNER, "Whether plans may use sequential scans.")
        .set(|s, to| to.parse(boolean).map(|on| s.methods.seq_scan = on))
        .show(|it| switch(it.session.methods.seq_scan)),
    Setting::new("enable_sort", "on", Bool)
        .about(PLANNER, "Whether plans may sort.")
        .set(|s, to| to.parse(boolean).map(|on| s.methods.sort = on))
        .show(|it| switch(it.session.methods.sort)),
    Setting::new("orrery.decorrelate", "on", Bool)
        .about(PLANNER, "Whether subqueries may become joins.")
        .set(|s, to| to.parse(boolean).map(|on| s.methods.decorrelate = on))
        .show(|it| switch(it.session.methods.decorrelate)),
    Setting::new("orrery.inline_functions", "on", Bool)
        .about(PLANNER, "Whether the bodies of SQL functions may take the place of their calls.")
        .set(|settings, to| to.parse(boolean).map(|on| settings.methods.inline_functions = on))
        .show(|shown| switch(shown.session.methods.inline_functions)),
    Setting::number("max_parallel_workers_per_gather", "2", Integer, (0.0, 1024.0))
        .about(PLANNER, "With 0, a query runs on one thread. Otherwise it may use all cores.")
        .set(super::setting::set_parallel_workers),
    Setting::new("orrery.plan_for_many", "off", Bool)
        .about(PLANNER, "For tests: whether optimizations for large inputs also apply to small ones.")
        .set(|s, to| to.parse(boolean).map(|on| s.methods.for_many = on))
        .show(|it| switch(it.session.methods.for_many)),
    Setting::new("orrery.on_changed_row", "auto", Enum(OnChangedRow::NAMES))
        .about(LOCKS, "What a READ COMMITTED statement does about a row that changed after it began.")
        .set(|settings, to| {
            to.one_of(OnChangedRow::NAMES).map(|at| settings.on_changed_row = OnChangedRow::ALL[at])
        })
        .show(|shown| text(OnChangedRow::NAMES[shown.session.on_changed_row as usize])),
    Setting::new("orrery.executor", "auto", Enum(EXECUTORS))
        .about(
            PLANNER,
            "For tests: auto runs plans that expect few rows a row at a time, row does so wherever it \
             can, and batch never does.",
        )
        .set(|s, to| {
            to.one_of(EXECUTORS)
                .map(|at| s.executor = [ExecutorChoice::Auto, ExecutorChoice::Row, ExecutorChoice::Batch][at])
        })
        .show(|it| text(EXECUTORS[it.session.executor as usize])),
    Setting::new("orrery.rank_by_network", "off", Bool)
        .about(PLANNER, "Whether the learned cost model decides which rival plans are tried.")
        .set(|settings, to| to.parse(boolean).map(|on| settings.ranks_by_network = on))
        .show(|shown| switch(shown.session.ranks_by_network)),
    Setting::new("orrery.result_cache", "auto", Enum(CacheMode::NAMES))
        .about(PLANNER, "Which results of queries are cached.")
        .set(|s, to| {
            to.one_of(CacheMode::NAMES)
                .map(|at| s.result_cache = [CacheMode::Off, CacheMode::Auto, CacheMode::Always][at])
        })
        .show(|it| text(*CacheMode::NAMES.get(it.session.result_cache as usize)?)),
    Setting::new("orrery.result_cache_ttl", "5min", Milliseconds)
        .about(PLANNER, "How long the cache keeps a statement's result.")
        .set(|s, to| to.parse(milliseconds).map(|ms| s.result_cache_ttl_ms = ms))
        .show(|it| Some(Value::Milliseconds(it.session.result_cache_ttl_ms))),
    Setting::new("plan_cache_mode", "auto", Enum(PLAN_CACHE_MODES))
        .about(
            PLANNER,
            "Whether the planner sees the values of parameters. With auto it keeps up to 16 plans for a \
             statement whose best plan depends on them.",
        )
        .set(|s, to| {
            to.one_of(PLAN_CACHE_MODES).map(|at| {
                s.plan_cache_mode = [PlanCacheMode::Auto, PlanCacheMode::Generic, PlanCacheMode::Custom][at]
            })
        })
        .show(|it| text(PLAN_CACHE_MODES[it.session.plan_cache_mode as usize])),
    // Self-tuning.
    Setting::tuning(TuningSetting::Mode, "advise", Enum(MODES)).about(
        TUNING,
        "With advise, the database learns and recommends indexes. With auto it also builds and drops \
             them. A server sets auto in the databases that it creates.",
    ),
    Setting::tuning(TuningSetting::Feature(Feature::Log), "on", Bool).about(
        TUNING,
        "Whether plans are logged, and the log is kept in the file. The guard, the advisor and the \
             cost model need it.",
    ),
    Setting::tuning(TuningSetting::Feature(Feature::Guard), "on", Bool)
        .about(TUNING, "Whether a plan that measures slower than the previous one is reverted."),
    Setting::tuning(TuningSetting::Feature(Feature::Indexes), "on", Bool)
        .about(TUNING, "Whether the index advisor considers the statements."),
    Setting::tuning(TuningSetting::Feature(Feature::Estimates), "on", Bool)
        .about(TUNING, "Whether actual row counts correct the cardinality estimates."),
    Setting::tuning(TuningSetting::Feature(Feature::Network), "on", Bool)
        .about(TUNING, "Whether the learned cost model is scored, and may choose plans."),
    Setting::tuning(TuningSetting::Monitor(MonitorPart::History), "on", Bool)
        .about(TUNING, "Whether metrics are recorded and forecast."),
    Setting::tuning(TuningSetting::Monitor(MonitorPart::Alerts), "on", Bool)
        .about(TUNING, "Whether alerts are raised."),
    Setting::tuning(TuningSetting::Monitor(MonitorPart::WarmUp), "on", Bool)
        .about(TUNING, "Whether auto loads pages and plans before a peak and after a restart."),
    Setting::tuning(TuningSetting::Monitor(MonitorPart::QuietHours), "on", Bool)
        .about(TUNING, "Whether auto moves index builds and base backups to quiet hours."),
    Setting::tuning(TuningSetting::Monitor(MonitorPart::Memory), "on", Bool)
        .about(TUNING, "Whether auto tunes the memory budgets and the checkpoint size."),
    Setting::tuning(TuningSetting::HideIndexes, "on", Bool)
        .about(TUNING, "Whether pg_catalog leaves automatic indexes out."),
    Setting::tuning(TuningSetting::Space, "0", Text).about(
        TUNING,
        "The space for automatic indexes. 0 means as much as the tables use, and at least 64 MB.",
    ),
    Setting::tuning(TuningSetting::BuildTimeout, "0", Text)
        .about(TUNING, "How long building an automatic index may take. 0 means no limit."),
    Setting::tuning(TuningSetting::Model, "shipped", Text).about(
        TUNING,
        "The learned cost model. Set it to a trained model's file in hexadecimal, and it shows as \
             own.",
    ),
    // Settings with one possible value.
    Setting::fixed("in_hot_standby", "off")
        .about(PRESET, "Whether this is a cluster node other than the leader.")
        .show(|it| if it.db.is_some_and(|db| db.is_standby()) { switch(true) } else { stored_text(it) }),
    Setting::preset("integer_datetimes", "on").kind(Bool).about(PRESET, "Timestamps are stored as integers."),
    Setting::preset("max_connections", "-1")
        .kind(Integer)
        .about(PRESET, "How many clients the server admits. It is -1 without a server.")
        .show(|it| match it.db.and_then(|db| db.server.hooks.get()) {
            Some(server) => Some(Value::Text(server.max_connections().to_string())),
            None => stored_text(it),
        }),
    Setting::preset("server_encoding", "UTF8").about(PRESET, "The database's encoding."),
    Setting::preset("server_version", concat!("15.0 (Orrery ", env!("CARGO_PKG_VERSION"), ")"))
        .about(PRESET, "The version of PostgreSQL that Orrery reports, and its own.")
        .show(|reading| text(reading.session.assumed.postgres_version.server_version())),
    Setting::preset("server_version_num", "150000")
        .kind(Integer)
        .about(PRESET, "The version as a number.")
        .show(|reading| text(format!("{}0000", reading.session.assumed.postgres_version.name()))),
    Setting::fixed("standard_conforming_strings", "on")
        .kind(Bool)
        .context(Session)
        .about(VERSIONS, "Backslashes in string literals are ordinary characters."),
    Setting::fixed("is_superuser", "on"),
    Setting::preset("lc_collate", "C"),
    Setting::preset("lc_ctype", "C"),
    Setting::preset(orrery_parse::ast::DATABASE_LOCALE, "C").about(PRESET, "The database's locale."),
    Setting::preset("block_size", "8192")
        .kind(Integer)
        .about(PRESET, "The unit of the statistics that count blocks."),
    Setting::any_text("lc_messages", "C"),
    Setting::fixed("lc_monetary", "C"),
    Setting::fixed("lc_numeric", "C"),
    Setting::fixed("lc_time", "C"),
    Setting::fixed("lo_compat_privileges", "off"),
    Setting::preset("max_function_args", "100"),
    Setting::preset("max_identifier_length", "63"),
    Setting::preset("max_index_keys", "32"),
    Setting::preset("autovacuum", "on"),
    Setting::preset("autovacuum_analyze_scale_factor", "0.1"),
    Setting::preset("autovacuum_analyze_threshold", "50"),
    Setting::preset("autovacuum_naptime", "1min"),
    Setting::preset("autovacuum_vacuum_scale_factor", "0.2"),
    Setting::preset("autovacuum_vacuum_threshold", "50"),
    Setting::preset("max_prepared_transactions", "1000"),
    Setting::fixed("password_encryption", "scram-sha-256"),
    Setting::fixed("transform_null_equals", "off"),
    // Dumps of PostgreSQL 17 set it.
    Setting::fixed("transaction_timeout", "0"),
    // Settings without an effect, which clients and dumps send.
    Setting::word("constraint_exclusion", &["partition", "on", "off"]),
    Setting::word("default_table_access_method", &["heap"]),
    Setting::any_text("default_tablespace", ""),
    Setting::word("default_toast_compression", &["pglz", "lz4"]),
    Setting::word("log_statement", &["none", "ddl", "mod", "all"]),
    // The database's option `durability` decides when a commit returns.
    Setting::word("synchronous_commit", &["on", "off", "local", "remote_write", "remote_apply"]),
    Setting::word("xmloption", &["content", "document"]),
    Setting::number("cpu_index_tuple_cost", "0.005", Real, (0.0, f64::MAX)),
    Setting::number("cpu_operator_cost", "0.0025", Real, (0.0, f64::MAX)),
    Setting::number("cpu_tuple_cost", "0.01", Real, (0.0, f64::MAX)),
    Setting::number("cursor_tuple_fraction", "0.1", Real, (0.0, 1.0)),
    Setting::number("default_statistics_target", "100", Integer, (1.0, 10000.0)),
    Setting::number("effective_cache_size", "4GB", Kilobytes, (8.0, f64::MAX)),
    Setting::number("effective_io_concurrency", "1", Integer, (0.0, 1000.0)),
    Setting::ignored("enable_bitmapscan", "on"),
    Setting::ignored("enable_gathermerge", "on"),
    Setting::ignored("enable_incremental_sort", "on"),
    Setting::ignored("enable_indexonlyscan", "on"),
    Setting::ignored("enable_material", "on"),
    Setting::ignored("enable_memoize", "on"),
    Setting::ignored("enable_parallel_append", "on"),
    Setting::ignored("enable_parallel_hash", "on"),
    Setting::ignored("enable_partition_pruning", "on"),
    Setting::ignored("enable_partitionwise_aggregate", "off"),
    Setting::ignored("enable_partitionwise_join", "off"),
    Setting::ignored("enable_tidscan", "on"),
    Setting::ignored("escape_string_warning", "on"),
    Setting::ignored("force_parallel_mode", "off"),
    Setting::number("from_collapse_limit", "8", Integer, (1.0, INT_MAX)),
    Setting::ignored("geqo", "on"),
    Setting::number("geqo_threshold", "12", Integer, (2.0, INT_MAX)),
    Setting::number("gin_fuzzy_search_limit", "0", Integer, (0.0, INT_MAX)),
    Setting::number("gin_pending_list_limit", "4MB", Kilobytes, (64.0, INT_MAX)),
    Setting::number("hash_mem_multiplier", "2", Real, (1.0, 1000.0)),
    Setting::ignored("jit", "on"),
    Setting::number("jit_above_cost", "100000", Real, (-1.0, f64::MAX)),
    Setting::number("join_collapse_limit", "8", Integer, (1.0, INT_MAX)),
    Setting::ignored("log_duration", "off"),
    Setting::ignored("log_lock_waits", "off"),
    Setting::number("max_parallel_workers", "8", Integer, (0.0, 1024.0)),
    Setting::number("max_stack_depth", "2MB", Kilobytes, (100.0, INT_MAX)),
    Setting::number("min_parallel_index_scan_size", "512kB", Kilobytes, (0.0, f64::MAX)),
    Setting::number("min_parallel_table_scan_size", "8MB", Kilobytes, (0.0, f64::MAX)),
    Setting::ignored("parallel_leader_participation", "on"),
    Setting::number("parallel_setup_cost", "1000", Real, (0.0, f64::MAX)),
    Setting::number("parallel_tuple_cost", "0.1", Real, (0.0, f64::MAX)),
    Setting::number("random_page_cost", "4", Real, (0.0, f64::MAX)),
    Setting::number("seq_page_cost", "1", Real, (0.0, f64::MAX)),
    Setting::ignored("synchronize_seqscans", "on"),
    Setting::number("temp_buffers", "8MB", Kilobytes, (100.0, f64::MAX)),
    Setting::number("vacuum_cost_delay", "0", Milliseconds, (0.0, 100.0)),
];

fn set_search_path(settings: &mut Settings, to: Assignment<'_>) -> Result<()> {
    let path = to.value();
    let names = values::identifiers(path).ok_or_else(|| invalid(to.name, path))?;
    path.clone_into(&mut settings.search_path);
    settings.path = (path != SEARCH_PATH).then(|| names.into());
    Ok(())
}

fn set_temp_file_limit(settings: &mut Settings, to: Assignment<'_>) -> Result<()> {
    settings.temp_file_limit_bytes = match to.value().trim() {
        "-1" => None,
        "0" => Some(0),
        _ => Some(to.parse(bytes)? as u64),
    };
    Ok(())
}

fn set_client_encoding(settings: &mut Settings, to: Assignment<'_>) -> Result<()> {
    if !settings.is_served {
        return set_fixed(settings, to);
    }
    let value = to.value();
    let (charset, shown) = match value.replace('_', "").eq_ignore_ascii_case("sqlascii") {
        true => (Charset::Utf8, "SQL_ASCII".to_owned()),
        false => {
            let found = Charset::named(value).zip(Charset::official_name(value));
            found.ok_or_else(|| invalid(to.setting.name, value))?
        }
    };
    settings.charset = charset;
    settings.store_text(to.setting, shown);
    Ok(())
}

fn set_idle_timeout(
    settings: &mut Settings,
    to: Assignment<'_>,
    field: fn(&mut Settings) -> &mut u64,
) -> Result<()> {
    if !settings.is_served {
        return set_fixed(settings, to);
    }
    let timeout_ms = milliseconds(to.setting.name, to.value())?;
    *field(settings) = timeout_ms;
    settings.store_text(to.setting, Value::Milliseconds(timeout_ms).shown());
    Ok(())
}

fn set_slow_statement_threshold(settings: &mut Settings, to: Assignment<'_>) -> Result<()> {
    if !settings.is_served || to.value() == to.setting.default {
        settings.slow_statement_ms = None;
        return set_ignored(settings, to);
    }
    let threshold_ms = milliseconds(to.setting.name, to.value())?;
    settings.slow_statement_ms = Some(threshold_ms);
    settings.store_text(to.setting, Value::Milliseconds(threshold_ms).shown());
    Ok(())
}
