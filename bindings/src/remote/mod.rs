//! What the crate `orrerydb-client` needs to put ordinary connections in front of sessions on other machines. No part of the interface.
#![allow(missing_docs)]

mod session;

pub(crate) use session::{Session, refused};

use crate::database::{Engine, elsewhere};
use crate::{Batch, Connection, Database, Result, Tag};
use orrery_engine::{Cancel, Field, Notice, Parser, Prepared, StatementDescription};
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use std::sync::Arc;

/// Called every few milliseconds while a server's answer is awaited. It may cancel the statement.
pub type Tick<'a> = &'a dyn Fn(&Cancel);

pub trait RemoteSession: Send + Sync {
    fn execute(&self, prepared: &Prepared, params: &[Datum], tick: Tick<'_>) -> Result<Executed>;
    /// It is called inside a transaction block.
    fn execute_many(&self, prepared: &Prepared, rows: &[Vec<Datum>], tick: Tick<'_>) -> Result<Tag>;
    fn describe(&self, prepared: &Prepared, tick: Tick<'_>) -> Result<StatementDescription>;
    fn copy(&self, prepared: &Prepared, is_in: bool, tick: Tick<'_>) -> Result<Box<dyn Transfer>>;
    /// For a text that could not be parsed.
    fn fail_transaction(&self);
    fn transaction_status(&self) -> Option<bool>;
    fn take_notices(&self) -> Vec<Notice>;
    fn cancel_handle(&self) -> Cancel;
}

pub enum Executed {
    Done(Tag),
    /// All rows are in `batches` if the statement has ended, and otherwise in `rest`.
    Rows {
        fields: Vec<Field>,
        format: FormatSettings,
        tag: Tag,
        batches: Vec<Batch>,
        rest: Option<Box<dyn Transfer>>,
    },
}

/// A result or a COPY under way. Dropping it ends that.
pub trait Transfer: Send {
    fn next_batch(&mut self, tick: Tick<'_>) -> Result<Option<Batch>>;
    fn read(&mut self, tick: Tick<'_>) -> Result<Option<Vec<u8>>>;
    fn write(&mut self, bytes: &[u8]) -> Result<()>;
    /// Ends a COPY FROM.
    fn finish(&mut self, tick: Tick<'_>) -> Result<()>;
    fn tag(&self) -> Tag;
    /// Whether it would have to wait for another statement of its session.
    fn is_held_up(&self) -> bool;
}

type Open = dyn Fn() -> Result<Arc<dyn RemoteSession>> + Send + Sync;

pub(crate) struct Servers {
    open: Box<Open>,
    /// Shared, since a pool makes a connection for each transaction.
    parser: Arc<Parser>,
}

/// A database whose connections get their sessions from `open`.
pub fn database(open: Box<Open>) -> Database {
    elsewhere(Engine::Remote(Servers { open, parser: Arc::default() }))
}

/// A connection of such a database over a session that is open already.
pub fn connection(database: &Database, session: Arc<dyn RemoteSession>) -> Connection {
    let Engine::Remote(servers) = &database.0.engine else { panic!("the database is not remote") };
    Connection::over(
        database.0.clone(),
        crate::session::Session::Remote(Session::over(servers, Ok(session)).into()),
    )
}
