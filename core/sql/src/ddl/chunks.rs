//! Makes the chunks of hypertables.
//!
//! Invariant HYP2: whoever makes a chunk holds a table lock on the hypertable that keeps changes of its definition out, and the hypertable's
//! chunk lock, which keeps other makers out. It writes only new rows of the catalog, and takes no lock on an object. So a chunk can be made
//! in a short transaction of its own, beside open transactions that read or write the hypertable.

use super::apply::ROW_ID_CACHE;
use super::change::{Change, DdlHost};
use super::state::{Reach, count_change};
use super::{STATE, STATE_KEY, codec};
use crate::bind::{free_name, index_name, index_words};
use orrery_base::kv::{RowLock, Transaction, Wait};
use orrery_base::{Cx, Error, Result, SqlState, TreeId};
use orrery_exec::ExecContext;
use orrery_types::catalog::declared::ReplicaIdentity;
use orrery_types::catalog::hypertable::{self, CHUNK_SCHEMA};
use orrery_types::catalog::options::{Parameter, ParameterScope};
use orrery_types::catalog::trees::SECURITY;
use orrery_types::catalog::{Catalog, Inheritance, Sequence, Table};
use orrery_types::names;
use std::sync::Arc;

/// A query is planned for every chunk.
const CHUNK_COUNT_MAX: usize = 10_000;

/// A key of the state tree that no row has.
fn chunk_lock(hypertable: TreeId) -> Vec<u8> {
    [b"c", &hypertable.0.to_be_bytes()[..]].concat()
}

/// Makes the chunk for a time in the context's transaction, and returns the catalog with it. `None`: the newest catalog has one.
/// Errors: 54000; those of locks.
pub async fn add_chunk(
    cx: &Cx,
    ctx: &ExecContext,
    catalog: &Catalog,
    (hypertable, time): (TreeId, i64),
    host: &DdlHost,
) -> Result<Option<Catalog>> {
    ctx.txn.lock(cx, STATE, &chunk_lock(hypertable), RowLock::Update, Wait::Block).await?;
    let mut change = Change::begin(cx, ctx, catalog, host).await?;
    if change.catalog.chunks(hypertable.0).at(time).is_some() {
        return Ok(None);
    }
    let id = change.new_chunk(cx, ctx, &*change.newest(hypertable.0)?, time, 1).await?.id.0;
    if let Some(security) = change.catalog.access.objects.get(&id) {
        change.txn.put(SECURITY, &id.to_be_bytes(), &codec::encode_security(security))?;
    }
    change.store_relation(&change.newest(id)?)?;
    count_change(cx, &*change.txn, &mut change.catalog, Reach::Chunk).await?;
    Ok(Some(change.catalog))
}

/// Waits until the locks that [`add_chunk`] and its commit need were free for a moment. Errors: those of locks.
pub async fn wait_to_add_chunk(cx: &Cx, txn: &dyn Transaction, hypertable: TreeId) -> Result<()> {
    for key in [&chunk_lock(hypertable)[..], STATE_KEY] {
        let before = txn.savepoint();
        txn.lock(cx, STATE, key, RowLock::Share, Wait::Block).await?;
        txn.rollback_to(before);
    }
    Ok(())
}

impl Change {
    /// An empty copy of the hypertable (HYP1), for a time that no chunk has.
    pub(super) async fn new_chunk(
        &mut self,
        cx: &Cx,
        ctx: &ExecContext,
        parent: &Table,
        time: i64,
        first_row_id: i64,
    ) -> Result<Arc<Table>> {
        let others = self.catalog.chunks(parent.id.0);
        if others.0.len() >= CHUNK_COUNT_MAX {
            let message =
                format!("hypertable \"{}\" has {CHUNK_COUNT_MAX} chunks, and cannot have more", parent.name);
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message)
                .with_hint("Choose a longer interval with set_chunk_time_interval, or drop old chunks."));
        }
        let bound =
            hypertable::bound_of(&others.free_range(parent, time)?, parent.columns[parent.time_column()?].ty);
        let schema = self
            .catalog
            .schema(CHUNK_SCHEMA)
            .ok_or_else(|| Error::corrupt("the schema of chunks is missing"))?;
        let id = TreeId(self.next_id()?);
        let mut chunk = Table {
            id,
            tree: id,
            name: names::stored_in(schema, &format!("_hyper_{}_{}_chunk", parent.id.0, id.0)),
            schema_version: 1,
            inheritance: Inheritance {
                parents: vec![parent.id.0],
                bound: Some(bound),
                ..Inheritance::default()
            },
            indexes: Vec::new(),
            placeholder_indexes: Vec::new(),
            statistics: None,
            live_rows: Default::default(),
            ..parent.clone()
        };
        chunk.columns.iter_mut().for_each(|it| it.identity = None);
        chunk.checks.iter_mut().for_each(|it| it.inherited = true);
        let constraints = chunk
            .checks
            .iter_mut()
            .map(|it| &mut it.name)
            .chain(chunk.foreign_keys.iter_mut().map(|it| &mut it.name));
        constraints.for_each(|name| *name = names::stored_in(schema, names::last(name)));
        chunk.primary_key_name =
            parent.primary_key_name.as_ref().map(|_| free_name(&chunk.name, &[], "pkey", |_| false));
        chunk.declared.options.retain(|name| !name.is_for(ParameterScope::TimeSeries));
        chunk.declared.options.set(Parameter::Changes, None);
        chunk.declared.options.set(Parameter::Created, Some(&ctx.statement_start.to_string()));
        if parent.row_id_sequence.is_some() {
            chunk.row_id_sequence =
                Some(self.create_sequence(cx, ctx, Sequence::new(0, first_row_id, 1, ROW_ID_CACHE)).await?);
        }
        for index in &parent.indexes {
            // Each gets a name that those before it have left free.
            self.catalog.insert_table(chunk.clone());
            let name = index_name(&self.catalog, &chunk, &index_words(parent, index)?, index);
            if parent.identity_index() == Some(&index.name) {
                chunk.declared.replica_identity = ReplicaIdentity::Index(name.clone());
            }
            chunk.indexes.push(orrery_types::catalog::Index {
                name,
                tree: TreeId(self.next_id()?),
                first_tree: None,
                origin: orrery_types::catalog::IndexOrigin::User,
                ..index.clone()
            });
        }
        let owner = self.catalog.access.of(parent.id.0).owner;
        self.catalog.access.update(id.0, |it| it.owner = owner);
        self.put_table(chunk)?;
        self.newest(id.0)
    }
}
