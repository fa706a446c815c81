//! What a statement tells of itself while it runs: the clock, its transaction's number, its session's. None of it is known when the
//! statement is bound. The clock is that of the last poll (law L1), so it stands while rows are computed and goes on when the statement
//! gives way or has waited.

use super::{EvalContext, ResultType, Scalar, Value, Volatility, datetime_pattern};
use orrery_base::{Error, Result};
use orrery_types::SqlType;
use orrery_types::columns::array_of;
use orrery_types::datum::Datum;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

/// See the file's head.
#[derive(Clone)]
pub struct Running {
    /// How many triggers it runs inside of.
    pub trigger_depth: u32,
    /// What the clock showed last.
    pub clock: Arc<AtomicU64>,
    /// The session's number.
    pub session: u64,
    /// The transaction's number.
    pub txn: u64,
    /// The session's newest transaction whose number somebody may know: it wrote, or was asked.
    pub numbered_txn: Arc<AtomicU64>,
    /// The `tid`s that the session's cursors have handed out.
    pub row_numbers: Arc<super::row_identity::RowNumbers>,
    pub regexes: Arc<super::RecentRegexes>,
    /// What TABLESAMPLE without REPEATABLE chooses by: drawn when it is first asked for, one for the whole statement.
    pub sample_seed: Arc<OnceLock<u64>>,
    /// On a cluster's node that does not lead: the time of the last commit that it has applied.
    pub followed_until: Option<u64>,
    pub numbering: Numbering,
}

/// Whether [`Running::txn`] may be shown. Each node numbers its transactions by itself, so only the leader's
/// numbers may be stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Numbering {
    /// The transaction keeps its number.
    Final,
    /// It has only read on a follower, and would get another number with its first write.
    Provisional,
    /// It has written on a follower, so it counts as having a number, which only the leader can give.
    OwedByLeader,
}

type Eval = fn(&EvalContext<'_>, &[Value], usize) -> Result<Value>;

pub(super) const fn function(
    name: &'static str,
    result: SqlType,
    volatility: Volatility,
    eval: Eval,
) -> Scalar {
    Scalar::new(name, &[], ResultType::Fixed(result), eval).changing(volatility)
}

pub(super) fn running<'a>(context: &EvalContext<'a>) -> Result<&'a Running> {
    context.running.ok_or_else(|| Error::internal("a running statement was asked where none runs"))
}

fn one(value: &Datum, ty: SqlType) -> Result<Value> {
    Ok(Value::Constant(array_of([value], ty)?))
}

fn clock(context: &EvalContext<'_>) -> Result<i64> {
    i64::try_from(running(context)?.clock.load(Ordering::Relaxed))
        .map_err(|_| orrery_types::civil::timestamp_out_of_range())
}

fn number_needs_leader() -> Error {
    Error::needs_leader("it asks for the transaction's number")
}

fn txn_number(context: &EvalContext<'_>, _: &[Value], _: usize) -> Result<Value> {
    let running = running(context)?;
    if running.numbering != Numbering::Final {
        return Err(number_needs_leader());
    }
    running.numbered_txn.store(running.txn, Ordering::Relaxed);
    one(&Datum::Int8(running.txn as i64), SqlType::Int8)
}

fn known_txn_number(context: &EvalContext<'_>, _: &[Value], _: usize) -> Result<Value> {
    let running = running(context)?;
    if running.numbering == Numbering::OwedByLeader {
        return Err(number_needs_leader());
    }
    let is_known = running.numbered_txn.load(Ordering::Relaxed) == running.txn;
    one(&if is_known { Datum::Int8(running.txn as i64) } else { Datum::Null }, SqlType::Int8)
}

use Volatility::{Stable, Volatile};

pub(super) static ENTRIES: &[Scalar] = &[
    function("clock_timestamp", SqlType::Timestamptz, Volatile, |context, _, _| {
        one(&Datum::Timestamptz(clock(context)?), SqlType::Timestamptz)
    }),
    function("timeofday", SqlType::Text, Volatile, |context, _, _| {
        let text = datetime_pattern::timestamp_text(
            clock(context)?,
            context.zone(),
            "Dy Mon DD HH24:MI:SS.US YYYY TZ",
        )?;
        one(&Datum::Text(text.into()), SqlType::Text)
    }),
    function("pg_is_in_recovery", SqlType::Bool, Stable, |context, _, _| {
        one(&Datum::Bool(running(context)?.followed_until.is_some()), SqlType::Bool)
    }),
    function("follower_read", SqlType::Timestamptz, Volatile, |context, _, _| {
        let at = running(context)?.followed_until.map_or_else(|| clock(context), |it| Ok(it as i64))?;
        one(&Datum::Timestamptz(at), SqlType::Timestamptz)
    }),
    function("pg_client_encoding", SqlType::Name, Stable, |_, _, _| {
        one(&Datum::Text("UTF8".into()), SqlType::Name)
    }),
    function("pg_trigger_depth", SqlType::Int4, Stable, |context, _, _| {
        one(&Datum::Int4(running(context)?.trigger_depth as i32), SqlType::Int4)
    }),
    function("pg_backend_pid", SqlType::Int4, Stable, |context, _, _| {
        one(&Datum::Int4(running(context)?.session as i32), SqlType::Int4)
    }),
    function("txid_current", SqlType::Int8, Stable, txn_number),
    function("pg_current_xact_id", SqlType::Int8, Stable, txn_number),
    function("txid_current_if_assigned", SqlType::Int8, Stable, known_txn_number),
    function("pg_current_xact_id_if_assigned", SqlType::Int8, Stable, known_txn_number),
];

/// Whether it is one of them.
pub fn asks_running(function: &Scalar) -> bool {
    ENTRIES.as_ptr_range().contains(&std::ptr::from_ref(function))
        || std::ptr::eq(function, &super::sampling::STATEMENT_SEED)
        || super::row_identity::asks_session(function)
}
