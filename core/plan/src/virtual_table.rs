//! Relations whose rows are stored in no tree: those of the running database and of the catalog, tables through time, and files.

use crate::catalog_rows::CatalogRows;
use crate::external::FileScan;
use orrery_expr::Expr;
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use std::fmt;
use std::sync::Arc;

/// The columns that a table through time has after its own: from when on the version was current, and until when (infinity: it still
/// is). WITH AUTHORS adds who committed at those times.
const VERSION_COLUMNS: [(&str, SqlType); 6] = [
    ("row_start", SqlType::Timestamptz),
    ("row_end", SqlType::Timestamptz),
    ("row_start_role", SqlType::Text),
    ("row_start_transaction", SqlType::Int8),
    ("row_end_role", SqlType::Text),
    ("row_end_transaction", SqlType::Int8),
];

/// A table through time.
#[derive(Clone, Debug)]
pub struct TableVersions {
    pub table: Arc<Table>,
    /// For ERASE: the only added column identifies the version.
    pub has_ids: bool,
    /// Versions that were current at some time between these; `None`: all that are known. Without columns.
    pub ends: Option<(Expr, Expr)>,
    /// Not those that begin at the second.
    pub is_open: bool,
    pub has_authors: bool,
}

/// Where the rows come from.
#[derive(Clone, Debug)]
pub enum VirtualTable {
    /// The running database.
    View(&'static SystemView),
    /// The catalog that the statement was bound under.
    Catalog(Arc<CatalogRows>),
    /// The history that time travel reads.
    Versions(Arc<TableVersions>),
    /// Files outside the database.
    File(Arc<FileScan>),
}

impl VirtualTable {
    /// How many rows the planner takes it for.
    pub fn row_estimate(&self) -> f64 {
        match self {
            VirtualTable::View(view) => view.row_estimate,
            VirtualTable::Catalog(rows) => rows.row_count as f64,
            VirtualTable::Versions(versions) => 2.0 * versions.table.assumed_rows() as f64,
            VirtualTable::File(scan) => scan.table.row_estimate(),
        }
    }

    /// A column's name.
    pub fn column_name(&self, ordinal: usize) -> &str {
        match self {
            VirtualTable::View(view) => view.columns[ordinal].0,
            VirtualTable::Catalog(rows) => rows.columns[ordinal].0,
            VirtualTable::File(scan) => &scan.table.fields()[ordinal].name,
            VirtualTable::Versions(versions) => match versions.table.columns.get(ordinal) {
                Some(column) => &column.name,
                None => VERSION_COLUMNS[ordinal - versions.table.columns.len()].0,
            },
        }
    }
}

impl TableVersions {
    /// The types of its columns, the period's included.
    pub fn types(&self) -> impl Iterator<Item = SqlType> {
        let own = self.table.columns.iter().map(|column| column.ty);
        own.chain(self.added_columns().iter().map(|it| it.1))
    }

    /// The columns after the table's own.
    pub fn added_columns(&self) -> &'static [(&'static str, SqlType)] {
        if self.has_ids {
            return &[("version", SqlType::Bytea)];
        }
        if self.has_authors { &VERSION_COLUMNS } else { &VERSION_COLUMNS[..2] }
    }
}

impl fmt::Display for VirtualTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            VirtualTable::View(view) => write!(f, "Live Scan on {}.{}", view.schema, view.name),
            VirtualTable::Catalog(rows) => write!(f, "Catalog Scan on {}", rows.name),
            VirtualTable::File(scan) => scan.fmt(f),
            VirtualTable::Versions(versions) => {
                write!(f, "Version Scan on {}", orrery_types::names::last(&versions.table.name))
            }
        }
    }
}

/// What the engine is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SystemViewKind {
    /// What sessions do, as PostgreSQL lists them.
    Activity,
    /// The audit log's entries, the result of verifying them, and what it records.
    Audit,
    AuditChain,
    AuditPolicy,
    /// Which session waits for which.
    Blockers,
    /// When the database was opened, and how far its log is.
    Process,
    /// The rows behind `pg_replication_slots` and `pg_stat_replication`.
    Slots,
    Senders,
    /// The messages that `pg_slot_decode` has just read.
    Decoded,
    /// The rows behind `pg_database_size`.
    DatabaseSizes,
    /// The channels that the session listens to.
    Channels,
    /// The checkpoints of late.
    Checkpoints,
    /// The members of the cluster.
    Cluster,
    /// Settings as SHOW gives them.
    CurrentSettings,
    /// The session's cursors.
    Cursors,
    /// Which connections have TLS.
    Encryption,
    /// The database's figures, as PostgreSQL lists them.
    DatabaseActivity,
    /// Locks, as PostgreSQL lists them.
    HeldLocks,
    /// Indexes' figures, as PostgreSQL lists them.
    IndexActivity,
    IndexBuilds,
    ApiKeys,
    Jobs,
    Quotas,
    Usage,
    /// Locks held and waited for.
    Locks,
    /// Budgets of memory.
    Memory,
    /// The session's named statements.
    PreparedStatements,
    /// Those that wait for COMMIT PREPARED.
    PreparedTransactions,
    /// How large relations are, by their numbers.
    RelationSizes,
    /// Where sequences stand, by their ids.
    SequencePositions,
    /// Sequences as PostgreSQL lists them.
    Sequences,
    /// The session's settings.
    Settings,
    /// Statements that ran, by their text without literals.
    Statements,
    /// Tables' figures, as PostgreSQL lists them.
    TableActivity,
    /// Time zones, as PostgreSQL lists them.
    TimeZones,
    /// What the trees of tables and indexes are made of.
    TreeStatistics,
    /// `orrery.result_cache`
    ResultCache,
    /// `orrery.layouts`
    Layouts,
    /// `orrery.maintained_views`
    MaintainedViews,
    /// `orrery.tiers`
    Tiers,
    /// `orrery.shards`
    Shards,
    /// `orrery.shard_decisions`
    ShardDecisions,
    /// `orrery.cluster_activity`
    ClusterActivity,
    /// `orrery.shard_routes`
    ShardRoutes,
    /// What self-tuning tells.
    Tuning(TuningView),
    VectorIndexes,
    Erasures,
    EncryptionKeys,
}

/// The relations of self-tuning: each is `orrery.` and its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TuningView {
    Advice,
    Alerts,
    Decisions,
    Forecasts,
    Gains,
    HotStatements,
    Indexes,
    MetricsHistory,
    PlanSamples,
    Plans,
    SchemaAdvice,
    ShardAdvice,
    SlowStatements,
    TunedSettings,
    Tuning,
    UnusualStatements,
    WastefulStatements,
}

/// A relation of the running database.
#[derive(Debug)]
pub struct SystemView {
    /// What its rows are.
    pub what: SystemViewKind,
    /// Its schema.
    pub schema: &'static str,
    pub name: &'static str,
    pub columns: &'static [(&'static str, SqlType)],
    /// How many rows the planner takes it for.
    pub row_estimate: f64,
}
