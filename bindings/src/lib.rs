//! Orrery: a SQL database built like clockwork.
//!
//! ```
//! use orrerydb::Database;
//!
//! # fn main() -> orrerydb::Result<()> {
//! let db = Database::in_memory()?;
//! let mut connection = db.connect();
//! connection.run("create table stock (id integer primary key, name text not null, price numeric(8,2))")?;
//! connection.execute("insert into stock values ($1, $2, $3)", &[1.into(), "lamp".into(), "19.90".into()])?;
//! for row in connection.query("select name, price * 2 from stock where id = ?", &[1.into()])? {
//!     let row = row?;
//!     assert_eq!((row.text(0)?.as_deref(), row.text(1)?.as_deref()), (Some("lamp"), Some("39.80")));
//! }
//! db.close()
//! # }
//! ```
//!
//! [`Database`], [`Interrupt`], [`Statement`] and [`KeyValue`] are `Send + Sync`; a [`Connection`] and what streams from it
//! ([`RowStream`], [`ArrowReader`]) are `Send` and used by one thread at a time. Errors
//! carry SQLSTATE and, where one is known, the position in the statement's text ([`Error`]).

// What programs use is documented item by item; within the core, a field whose name says it needs no comment.
#![warn(missing_docs)]

mod arrow;
mod arrow_table;
#[cfg(unix)]
mod attached;
#[cfg(not(target_family = "wasm"))]
mod backup;
mod clock;
mod connection;
mod database;
#[cfg(not(target_family = "wasm"))]
mod directory;
pub mod disk;
mod driver;
mod encryption;
#[cfg(not(target_family = "wasm"))]
mod files;
mod frame;
mod gpu;
mod key_value;
pub mod kv;
#[cfg(not(target_family = "wasm"))]
mod lease;
mod lists;
mod machine;
mod many;
#[cfg(not(target_family = "wasm"))]
mod object_directory;
mod protocol_session;
#[cfg(not(target_family = "wasm"))]
mod registered_frames;
#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub mod remote;
mod routines;
mod row_ref;
mod rows;
mod runner;
#[cfg(not(target_family = "wasm"))]
mod salvage;
#[cfg(not(target_family = "wasm"))]
mod self_wait;
mod session;
#[cfg(unix)]
mod sharing;
#[doc(hidden)]
pub mod simulated;
#[cfg(not(target_family = "wasm"))]
mod slot;
mod small_result;
mod stream;
mod subscription;
mod timestamps;
mod types;

pub use arrow::ArrowReader;
#[cfg(not(target_family = "wasm"))]
pub use backup::BackupSummary;
pub use connection::{
    Answer, Connection, CopyIn, CopyOut, Interrupt, Outcome, Progress, Statement, Transaction,
};
pub use database::{Database, Durability, Options};
#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub use encryption::DirectoryKeys;
pub use encryption::{Key, KeyChange, KeySource};
pub use frame::MonthIntervals;
pub use key_value::{KeyValue, Reader, ValueReader, ValueVersion, ValueWriter};
#[cfg(not(target_family = "wasm"))]
pub use lease::Lease;
pub use lists::{json_value, list_value};
#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub use object_directory::object_directory_beside;
pub use routines::Notice;
pub use row_ref::RowRef;
pub use rows::{FromValue, Row, Rows, format_value, value_at};
#[cfg(not(target_family = "wasm"))]
pub use salvage::{SalvageReport, SalvagedTable};
#[cfg(unix)]
pub use sharing::PostgresAddress;
pub use small_result::SmallResult;
pub use stream::RowStream;
pub use subscription::{Change, ChangeStream, LiveQuery, LiveUpdate, Operation};

#[cfg(not(target_family = "wasm"))]
pub use driver::FileDriver;
pub use driver::{Driver, MemoryDriver, TestDriver};
/// The former name of [`system_views`].
pub use types::system_views as live_relations;
pub use types::{
    ArrayValue, ColumnDescription, Element, Field, RecordField, RecordValue, SqlType, StatementDescription,
    TableDescription, Typmod, Value, ValueRef, system_views,
};

// Shared with the engine. `tests/frozen_432e227.rs` fails when one of them changes its shape: it then gets a copy in `types`.
pub use orrery_base::kv::Isolation;
pub use orrery_base::{Duty, Error, Result, SqlState};
pub use orrery_engine::{
    CheckDescription, IdentityDescription, IndexDescription, SchemaScript, TableRows, Tag,
};
pub use orrery_store::{CheckFinding, CheckSummary};
pub use orrery_types::columns::Batch;
pub use orrery_types::datum::Interval;
pub use orrery_types::numeric::Numeric;

#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub use files::shared_files;
#[doc(hidden)]
pub use gpu::shared_gpu;

// For the bindings of other languages. No part of the interface.
#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub use orrery_drivers::Birth;
#[doc(hidden)]
pub use orrery_engine::{Parser, number_named_placeholders, number_percent_placeholders};
#[doc(hidden)]
pub use protocol_session::ProtocolSession;
#[doc(hidden)]
pub use subscription::{Events, KnownSettings, Subscription};

/// The ten-minute page, followed literally.
#[cfg(doctest)]
#[doc = include_str!("../../docs/clients/rust.md")]
struct Page;

/// What the head of this page says of threads, held by the compiler.
const _: () = {
    const fn send<T: Send>() {}
    const fn send_and_sync<T: Send + Sync>() {}
    send_and_sync::<Database>();
    send_and_sync::<Interrupt>();
    send_and_sync::<Statement>();
    send_and_sync::<KeyValue>();
    send::<Connection>();
    send::<RowStream>();
    send::<ChangeStream>();
    send::<LiveQuery>();
    send::<ArrowReader>();
};
