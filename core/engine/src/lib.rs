//! The database engine: it wires the store and the SQL crates into databases, sessions and statements.
//!
//! Every operation is a [`Task`]: a driver polls it and performs its disk requests. A session runs one
//! statement at a time, and dropping a statement's task cancels the statement.
//!
//! The crate has four layers. Each may use only itself and those listed before it, which `cargo xtask tidy`
//! checks:
//!
//! | layer | contents |
//! |---|---|
//! | `state` | what a database and a session hold between statements: settings, transaction block, caches, statistics |
//! | `statement` | runs one statement on that state: binding, table locks, the executor, results, system views |
//! | `session` | the public [`Database`] and [`Session`], and the statement runner that every protocol uses |
//! | `tuning`, `tools`, `open` | self-tuning; check, backup, export and salvage; opening a database |
//!
//! The lower layers call the top one only through the trait `state::tuning_hooks::TuningHooks`.

mod open;
mod session;
mod state;
mod statement;
mod tools;
mod tuning;

pub use open::DatabaseOptions;
pub use orrery_exec::methods::vector::Accelerator;
pub use orrery_parse::{number_named_placeholders, number_percent_placeholders};
pub use orrery_store::sharded::MovedTxn;
pub use orrery_types::notice::Notice;
pub use session::Session;
pub use session::attached::Parser;
pub use session::audit::{AuditBatch, AuditedLogin};
pub use session::database::Database;
pub use session::describe::{
    CheckDescription, ColumnDescription, IdentityDescription, IndexDescription, TableDescription,
    describe_system_views,
};
pub use session::handover::{Attachment, Portable, SentState, WeakSession};
pub use session::live::{LiveQuery, LiveUpdate};
pub use session::login::Credentials;
pub use session::mirror::{BlockImage, Mirrored, SessionChanges, StatementImage};
pub use session::portals::PortalRows;
pub use session::received_rows::ReceivedRows;
pub use session::replication::{CreatedSlot, SlotSnapshot};
pub use session::routing::{Need, RunKind};
pub use session::runner::{Answer, DirectOutput, Host, Request, TaskRunner, TraceEvent};
pub use session::subscription;
pub use state::activity::{Connection, Encryption};
pub use state::api_keys::ApiKey;
pub use state::auto_parameters::{ForText, Places};
pub use state::described::{Described, StatementDescription};
pub use state::jobs::owner_session::UserLimits;
pub use state::mailbox::{Mailbox, Notification};
pub use state::monitoring::{Alert, AlertKind, MonitorHost};
pub use state::prepared::{CursorUse, Prepared};
pub use state::quotas::{HourOfUsage, Quotas, Usage};
pub use state::replication::sender::{Sender, StreamRequest};
pub use state::replication::slots::NewSlot;
pub use state::replication::{ChangeMessage, protocol_time};
pub use state::server::{RoleCommit, RoleKeeper, SHORT_TEXT_BYTES, ServerHooks};
pub use state::session::CommitPause;
pub use state::settings::Settings;
pub use state::settings::token::VerifiedToken;
pub use state::temp_files::TempFileQuota;
pub use statement::copy::{CopyIn, CopyLayout, CopyOut};
pub use statement::fast_path::{Admits, FastStep};
pub use statement::result::{Execution, Rows, Tag};
pub use statement::shard_parts::ShardParts;
pub use tools::backup::{BackupChunk, BackupSource};
pub use tools::export::{SchemaScript, TableRows};
pub use tools::salvage::{RepairedTable, Salvage};

pub use orrery_base::task::{Cancel, IoRequest, SubTask, Task};
pub use orrery_exec::MemoryQuota;
pub use orrery_exec::row::{OwnedRows, ResultRow, RowSet};
pub use orrery_parse::ast::DatabaseCommand;
pub use orrery_plan::Field;
pub use orrery_plan::external;
pub use orrery_sql::ddl::online::unfinished_index_trees;
pub use orrery_store::{Lsn, TreeWatch};
pub use state::limits::Kept;
