//! The only crate that wires the core together, and the only door into it: databases, sessions, statements.
//!
//! Everything here comes as a [`Task`]: the caller (a driver) polls it and performs its disk requests. A session runs one
//! statement at a time; its state survives a dropped task (a dropped statement is a cancelled one).
//!
//! Life of a statement: [`Session::execute`] → `bind::prepare_to_run` (catalog, plan, table locks) → `run` (executor) →
//! `transaction` (commit when implicit) → [`Execution`].

mod database;
mod observe;
mod session;
mod statement;
mod tools;
mod tuning;

pub use database::{Database, DatabaseOptions};
pub use observe::describe::{
    CheckDescription, ColumnDescription, IdentityDescription, IndexDescription, StatementDescription,
    TableDescription, describe_system_views,
};
pub use session::Session;
pub use session::attached::Parser;
pub use session::login::Credentials;
pub use session::mailbox::{Mailbox, Notification};
pub use session::served::Described;
pub use session::settings::Settings;
pub use statement::auto_parameters::{ForText, Places};
pub use statement::copy::{CopyIn, CopyLayout, CopyOut};
pub use statement::plans::Prepared;
pub use statement::point::PointStep;
pub use statement::result::{Execution, Rows, Tag};
pub use tools::backup::{BackupSource, Piece};
pub use tools::export::{SchemaScript, TableRows};
pub use tools::salvage::{RepairedTable, Salvage};

pub use orrery_base::task::{Cancel, IoRequest, SubTask, Task};
pub use orrery_exec::MemoryQuota;
pub use orrery_exec::point::PointRow;
pub use orrery_parse::ast::DatabaseCommand;
pub use orrery_plan::Field;
