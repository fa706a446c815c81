//! What the executor needs from the engine beside the transaction, by what it is about.

use crate::methods::vector::{VectorRuntime, VectorSettings};
use crate::{MemoryQuota, SessionSequences};
use orrery_base::gauge::Gauge;
use orrery_base::task::BoxFuture;
use orrery_base::{Cx, Error, Result};
use orrery_expr::functions::{AdvisoryCall, SequenceRange, Signal};
use orrery_plan::SystemViewKind;
use orrery_types::SqlType;
use orrery_types::catalog::Sequence;
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use std::sync::Arc;

/// Sequences, whose values belong to no transaction.
pub trait SequenceSource: Send + Sync {
    /// Reserves `count` values of a sequence durably, whatever becomes of the transaction, and gives them as runs. Suspends.
    /// Errors: 2200H when it has no further ones, 25006.
    fn reserve<'a>(
        &'a self,
        cx: &'a Cx,
        sequence: u32,
        count: u32,
    ) -> BoxFuture<'a, Result<Vec<SequenceRange>>>;

    /// Where a sequence stands now: its last value, and whether that was handed out. Suspends.
    fn position<'a>(&'a self, cx: &'a Cx, sequence: &'a Sequence) -> BoxFuture<'a, Result<(i64, bool)>>;

    /// Sets a sequence to these positions one after the other, durably, whatever becomes of the transaction. Suspends. Errors:
    /// 22003 for a value out of its bounds, 25006.
    fn set_value<'a>(
        &'a self,
        cx: &'a Cx,
        sequence: u32,
        values: &'a [(i64, bool)],
    ) -> BoxFuture<'a, Result<()>>;

    /// A key for a sequence's value that was never used, not even by a transaction that was rolled back. Suspends.
    fn new_value_id<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<u32>>;

    /// What the session remembers of sequences.
    fn session_sequences(&self) -> Arc<SessionSequences>;

    /// The step between a sequence's values.
    fn sequence_step(&self, sequence: u32) -> i64;

    /// A sequence's name, for messages.
    fn sequence_name(&self, sequence: u32) -> String;
}

/// Locks that a session asks for by number.
pub trait AdvisoryLocks: Send + Sync {
    /// Does something with the session's advisory locks, for each key in order; 0 or 1 for each. Suspends for locks. Errors:
    /// 40P01, 55P03, 57014.
    fn advisory<'a>(&'a self, cx: &'a Cx, call: &'a AdvisoryCall) -> BoxFuture<'a, Result<Vec<i64>>>;
}

/// The way to other sessions.
pub trait Signals: Send + Sync {
    /// 1 if there was somebody to send it to, else 0; or the number of an exported snapshot. Errors: 22023, 42501.
    fn signal<'a>(&'a self, _cx: &'a Cx, _signal: &'a Signal) -> BoxFuture<'a, Result<i64>> {
        Box::pin(async { Err(Error::unsupported("a signal to other sessions")) })
    }
}

/// What the database tells of itself while it runs.
pub trait SystemViews: Send + Sync {
    /// The text of a value that is not NULL, with the names of the objects in it. `None` if they are not at hand.
    fn text_with_names(&self, _value: &Datum, _ty: SqlType, _format: FormatSettings) -> Option<String> {
        None
    }

    /// Whether `session_replication_role` is `replica`. Errors: 42501 if it is, for a user who may not skip foreign keys.
    fn is_replica(&self) -> Result<bool> {
        Ok(false)
    }

    /// The transaction in which the maintained views among `tables` are up to date. Suspends. Errors: those of the views' queries.
    fn with_current_views<'a>(
        &'a self,
        _cx: &'a Cx,
        _context: &'a crate::ExecContext,
        _tables: &'a [Arc<orrery_types::catalog::Table>],
    ) -> BoxFuture<'a, Result<Arc<dyn orrery_base::kv::Transaction>>> {
        Box::pin(async { Err(Error::unsupported("a maintained view in this place")) })
    }

    /// The role and the transaction of the commit at this timestamp; NULL unless the audit log has it. Suspends.
    fn author<'a>(&'a self, _cx: &'a Cx, _at: orrery_base::Timestamp) -> BoxFuture<'a, Result<[Datum; 2]>> {
        Box::pin(async { Ok([Datum::Null, Datum::Null]) })
    }

    /// Rows of a relation of the running database, part by part, from part 0 on; `None` after the last. Columns that are not
    /// `wanted` may be NULL. Suspends. Errors: those of whoever knows them.
    fn system_view_rows<'a>(
        &'a self,
        _cx: &'a Cx,
        _what: SystemViewKind,
        _wanted: &'a [usize],
        _part: u64,
    ) -> BoxFuture<'a, Result<Option<Vec<Vec<Datum>>>>> {
        Box::pin(async { Err(Error::unsupported("a relation of the running database")) })
    }
}

/// Memory and temporary files for what sorts, joins and groups hold.
pub trait WorkSpace: Send + Sync {
    /// The memory that the database may take: what a statement holds that cannot spill has an end there.
    fn memory_bytes(&self) -> usize {
        0
    }

    /// Where what sorts and hash tables hold is counted, over all statements.
    fn work_gauge(&self) -> Option<Arc<Gauge>> {
        None
    }

    /// What the statement shares with others of its user.
    fn quota(&self) -> Option<Arc<MemoryQuota>> {
        None
    }

    /// So many bytes are about to go to a temporary file. Errors: 53400 beyond a limit on such files.
    fn grow_temp(&self, _file: u64, _bytes: u64) -> Result<()> {
        Ok(())
    }

    /// So many bytes went to a temporary file.
    fn spilled(&self, _bytes: u64) {}

    /// So many rows or entries of trees were read.
    fn scanned(&self, _row_count: u64) {}

    /// A query has ended, whose operators held so much at most.
    fn held(&self, _bytes: u64) {}

    /// A number for `FileId::Temp` that no other statement uses while this one runs. No I/O.
    fn temp_file(&self) -> u64;

    /// What encrypts one temporary file, if the database is encrypted.
    fn temp_sealer(&self) -> Option<orrery_cipher::Sealer>;

    /// A temporary file is not used any more: whoever owns the environment removes it. Called while dropping, when no
    /// request can be made; possibly for a file that was never written.
    fn discard_temp(&self, file: u64);
}

/// Routines, which run statements of their own inside this one.
pub trait Routines: Send + Sync {
    fn calls(&self) -> Option<&crate::CallChannel> {
        None
    }

    /// Whether READ COMMITTED restarts a statement that meets a changed row, unless a plain condition can judge that.
    fn restarts_statements(&self) -> bool {
        false
    }

    /// Whether the transaction is known to have deleted this key itself.
    fn has_deleted(&self, _tree: orrery_base::TreeId, _key: &[u8]) -> bool {
        false
    }
}

/// What vector indexes need beside their trees.
pub trait Vectors: Send + Sync {
    fn vectors(&self) -> &VectorRuntime;

    fn vector_settings(&self) -> VectorSettings {
        VectorSettings::default()
    }

    /// For the progress of a build.
    fn session_id(&self) -> u64 {
        0
    }
}

/// All of it.
pub trait Environment:
    SequenceSource + AdvisoryLocks + Routines + Signals + SystemViews + Vectors + WorkSpace
{
}

impl<T: SequenceSource + AdvisoryLocks + Routines + Signals + SystemViews + Vectors + WorkSpace> Environment
    for T
{
}
