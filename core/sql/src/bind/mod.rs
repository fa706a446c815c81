//! Binding: names, types and coercions by PostgreSQL's rules; every error has its position.
//!
//! The binder makes a logical plan ([`logical`]) in which every column has an id and every implicit cast is written out.
//! Optimization is a separate step after it. What is not built is 0A000 with its position; nothing is skipped (L6): every field
//! of the syntax tree is destructured by name here.
//!
//! | struct | binds | state |
//! |---|---|---|
//! | `DdlBinder` (`definitions`) | CREATE, ALTER, DROP | a binder for the expressions in them |
//! | `DmlBinder` (`writes`) | INSERT, UPDATE, DELETE, MERGE, COPY | a binder for their queries |
//! | `Binder` (`binder`, `queries`) | queries, coercions, calls | the statement's columns and parameters, the enclosing scopes |
//! | `FromBinder`, `ExprBinder` | a FROM clause, an expression | the LATERAL items, the scope of column names |
//! | `TableBinder`, `PolicyBinder` | a table's stored rules and policies | the table |
//! | `stored` | nothing: it resolves and prints the definitions that the catalog keeps | what a binder recorded |
//! | `NameResolver` (`names`) | names of catalog objects | catalog and search path |
//! | `AccessChecker`, `Authorizer` (`access`) | nothing: they check privileges | catalog and role |

mod access;
mod binder;
pub mod change_stream;
mod definitions;
mod effects;
mod expressions;
mod frames;
mod graphs;
mod limits;
mod logical;
pub mod maintain;
mod names;
mod narrowing;

mod queries;
mod replica_identity;
mod routines;
mod row_filter;
mod set_config;
mod signature;
mod state;
mod statement;
mod stored;
mod system;
mod system_columns;
mod table;
mod writes;
mod written;

#[cfg(test)]
mod tests;

use crate::ddl::Ddl;
pub(crate) use access::Edit;
pub use access::refuse_old_rights;
pub(crate) use definitions::alter::{Alter, null};
pub use definitions::ddl::{derived_name, first_free, free_name};
pub(crate) use definitions::foreign_key::ITSELF;
pub(crate) use definitions::foreign_key::{is_of_one_family, key_comparison};
pub(crate) use definitions::index::as_made;
pub(crate) use definitions::inheritance::{check_persistence, index_name, index_words, same_type};
pub(crate) use definitions::keys::{key_type, refuse_virtual};
pub(crate) use definitions::not_null;
pub(crate) use definitions::partitions::{check_bound, check_keys};
pub(crate) use definitions::views::view_columns;
pub use definitions::views::view_error;
pub use effects::{calls_effect, may_write};
pub use expressions::object_names::{ObjectNames, output_text};
pub use expressions::params::ParamUse;
use orrery_base::kv::TableLock;
use orrery_expr::Expr;
use orrery_parse::Parsed;
use orrery_parse::ast::{self, SetValue, TransactionModes};
use orrery_plan as plan;
use orrery_plan::Rule;
use orrery_plan::optimize::Methods;
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::encodings::Charset;
use orrery_types::text::FormatSettings;
pub use queries::row_marks::KEY_OF;
pub use routines::{RoutineResolver, host_function};
pub use row_filter::RowFilter;
pub use set_config::{SetConfig, SetConfigItem};
pub use signature::{ColumnSource, Signature, TextOf, is_passed_as_text};
pub use statement::{bind, bind_with_uses, defines, execute_arguments};
use std::collections::BTreeMap;
use std::sync::Arc;
pub use stored::print;
pub(crate) use stored::reshape::Reshape;
pub(crate) use stored::{as_format_3, resolve_old_texts};
pub(crate) use system_columns::refuse_name as refuse_system_name;
pub(crate) use table::guard_partial_keys;
pub use table::lasting_checks;
pub use writes::copy_input::{CopyRowOptions, CopyVerbosity};
pub(crate) use writes::dml::without_positions;
pub use writes::triggers::truncate_triggers;
pub(crate) use writes::updatable::is_updatable;

/// What of a session's settings a plan depends on.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct BindSettings {
    /// What the plan may be made of.
    pub methods: Methods,
    pub executor: orrery_exec::row::ExecutorChoice,
    /// How literals are read; without a time.
    pub format: FormatSettings,
    /// The texts of functions are not looked at when they are made (`check_function_bodies = off`): they may read what comes later.
    pub trusts_bodies: bool,
    /// New tables take the first version of the partition hash, by which the dumps of earlier releases have placed their rows.
    pub legacy_partition_hash: bool,

    /// The statement is bound only to find the errors in a function's body, and will not run.
    pub is_validation: bool,
    /// Results keep enums, rows and `oid`, which the protocol has numbers for; programs in the process get texts and `bigint`.
    pub keeps_types: bool,
    pub files: plan::external::FileAccess,
}

/// A bound statement.
#[derive(Clone, Debug)]
pub enum Bound {
    /// Reads or changes rows: planned.
    Dml(plan::Statement),
    /// Changes the schema.
    Ddl(Ddl),
    /// Concerns the session or the engine.
    Control(Control),
}

/// A statement that is the engine's own affair.
#[derive(Clone, Debug)]
pub enum Control {
    /// BEGIN, START TRANSACTION
    Begin(TransactionModes),
    /// COMMIT, END
    Commit {
        /// AND CHAIN
        chain: bool,
    },
    /// ROLLBACK, ABORT
    Rollback {
        /// AND CHAIN
        chain: bool,
    },
    /// DECLARE
    Declare(ast::Declare),
    /// FETCH, MOVE
    Fetch(ast::Fetch),
    /// CLOSE name, or ALL
    Close(Option<String>),
    /// CREATE API KEY, DROP API KEY
    ApiKey(ast::ApiKeyCommand),
    /// REINDEX: there is nothing to do.
    Reindex,
    /// SAVEPOINT
    Savepoint(String),
    /// RELEASE SAVEPOINT
    Release(String),
    /// ROLLBACK TO SAVEPOINT
    RollbackTo(String),
    /// SET TRANSACTION; `session`: SET SESSION CHARACTERISTICS
    SetTransaction {
        modes: TransactionModes,
        /// For all transactions to come.
        session: bool,
    },
    /// SET name
    Set {
        /// Which, folded to lower case.
        name: String,
        value: SetValue,
        /// LOCAL: until the transaction ends.
        local: bool,
    },
    /// SELECT set_config(…)
    SetConfig(SetConfig),
    /// SET CONSTRAINTS
    SetConstraints {
        /// Foreign keys: the ids of their tables, and their names; `None`: ALL.
        constraints: Option<Vec<(u32, String)>>,
        /// DEFERRED
        deferred: bool,
    },
    /// ALTER SYSTEM SET, RESET
    AlterSystem {
        /// Which, folded to lower case.
        name: String,
        value: SetValue,
    },
    AlterShards(orrery_base::sharding::ShardAction),
    /// RESET name, or ALL
    Reset(Option<String>),
    /// SHOW name, or ALL
    Show(Option<String>),
    /// PREPARE
    Prepare {
        name: String,
        /// Types of its parameters, as far as given.
        types: Vec<SqlType>,
        /// What is prepared.
        statement: Arc<Parsed>,
    },
    /// EXECUTE: see [`execute_arguments`].
    Execute {
        name: String,
        args: Vec<ast::Expr>,
        into: Option<Box<ast::CreateTableAs>>,
    },
    /// DEALLOCATE name, or ALL
    Deallocate(Option<String>),
    /// EXPLAIN: bind `statement` with [`bind`], then [`crate::explain::text`].
    Explain {
        options: ast::ExplainOptions,
        statement: Arc<Parsed>,
    },
    /// ANALYZE: all tables when none is named.
    Analyze(Vec<Arc<Table>>),
    /// VACUUM
    Vacuum {
        /// The data file is made as short as it can be.
        full: bool,
        /// ANALYZE too.
        analyze: bool,
        tables: Vec<Arc<Table>>,
    },
    /// AUDIT, NOAUDIT or REVERT TRANSACTION, with the tables that it names.
    Audit(ast::AuditCommand, Vec<Arc<Table>>),
    /// CREATE TABLE AS, SELECT INTO
    TableAs(TableAs),
    /// CHECKPOINT
    Checkpoint,
    /// PREPARE TRANSACTION
    PrepareTransaction(String),
    /// COMMIT PREPARED or ROLLBACK PREPARED
    FinishPrepared {
        name: String,
        commits: bool,
    },
    /// TUNE, PIN PLAN and the like
    Tuning(ast::TuningCommand),
    /// DISCARD
    Discard(ast::Discard),
    /// LISTEN, UNLISTEN, NOTIFY
    Channel(ast::ChannelCommand),
    /// LOCK TABLE
    LockTable {
        tables: Vec<Arc<Table>>,
        mode: TableLock,
        /// NOWAIT
        nowait: bool,
    },

    /// COPY FROM
    Copy(CopyFrom),
    /// COPY TO
    CopyTo(CopyTo),
}

/// A table made of a query.
#[derive(Clone, Debug)]
pub struct TableAs {
    /// CREATE TABLE; or the notice that it is there.
    pub table: Ddl,
    /// The INSERT that fills it, to be bound when the table is there. (REFRESH MATERIALIZED VIEW empties a table and fills it anew.)
    pub insert: Option<Arc<Parsed>>,
}

/// COPY table FROM: the values of `columns` come from the text, those of the others from `defaults`.
#[derive(Clone, Debug)]
pub struct CopyFrom {
    pub table: Arc<Table>,
    /// The ordinals the text gives, in its order.
    pub columns: Vec<usize>,
    /// Of columns of users' types, by their places in the text: the value, made of the text as a parameter of that number.
    pub read: BTreeMap<usize, Expr>,
    /// For every column of the table, what it gets when the text does not give it (cast already; no columns in it).
    pub defaults: Vec<Expr>,
    /// Generated columns over the table's columns.
    pub generated: Vec<(usize, Expr)>,
    /// CHECK constraints over the table's columns.
    pub checks: Vec<(Rule, Expr)>,
    /// Foreign keys, if there are any.
    pub relations: Option<Arc<plan::Relations>>,
    /// The partitions that the rows go into.
    pub members: Option<Arc<plan::PartitionedChange>>,
    /// Over the table's columns: the rows that are taken.
    pub filter: Option<Expr>,
    /// By places in the text: how NULL's text is read there.
    pub forced: BTreeMap<usize, ForcedNull>,
    /// A file's name; `None` is STDIN.
    pub file: Option<String>,
    /// How the text is laid out.
    pub format: CopyFormat,
}

/// What COPY's options say of a column's values that are NULL's text.
#[derive(Clone, Copy, Debug, Default)]
pub struct ForcedNull {
    /// `FORCE_NULL`: between quotes it is NULL, too.
    pub null: bool,
    /// `FORCE_NOT_NULL`: without quotes it is that text.
    pub not_null: bool,
}

/// COPY … TO: rows to text.
#[derive(Clone, Debug)]
pub struct CopyTo {
    /// What gives the rows.
    pub source: Arc<Parsed>,
    /// A file's name; `None` is STDOUT.
    pub file: Option<String>,
    /// How the text is laid out.
    pub format: CopyFormat,
}

/// Which values CSV quotes anyway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ForceQuote {
    /// None.
    #[default]
    Never,
    /// Those of all columns, but NULL.
    All,
    /// Those of these columns.
    Of(Vec<ast::Name>),
}

/// The layout of COPY's text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyFormat {
    /// CSV; otherwise PostgreSQL's text format.
    pub csv: bool,
    /// PostgreSQL's binary format: no other field but the encoding counts.
    pub binary: bool,
    /// The first line is names, to be skipped.
    pub header: bool,
    /// They must be those of the columns.
    pub header_match: bool,
    /// Between values.
    pub delimiter: u8,
    /// What stands for NULL, unquoted.
    pub null: String,
    /// CSV's quote.
    pub quote: u8,
    /// CSV's escape inside quotes.
    pub escape: u8,
    /// FORCE_QUOTE
    pub force_quote: ForceQuote,
    /// What the text is written in, if not in the client's encoding.
    pub encoding: Option<Charset>,
    /// If the file is Parquet, no other field counts.
    pub parquet: Option<CopyParquet>,
    pub rows: CopyRowOptions,
}

/// Why COPY takes a file for Parquet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyParquet {
    /// The statement asks for it, with these options.
    Requested(Vec<plan::external::FileOption>),
    /// Only its name says so. PostgreSQL writes text under such a name, so COPY FROM looks at the content.
    ByName,
}

impl CopyParquet {
    pub fn options(&self) -> &[plan::external::FileOption] {
        match self {
            CopyParquet::Requested(options) => options,
            CopyParquet::ByName => &[],
        }
    }
}
