//! Change streams and live queries. An event's rows are statement handles, so the `orrery_column_*` functions read them.

#![allow(unsafe_code, reason = "functions of C's interface: unmangled names, pointers that raw.rs follows")]

use crate::api_connection::{Connection, as_pointer, connection, lock, orrery_connection};
use crate::api_statement::{self, RowHandle, orrery_statement};
use crate::error::{Stop, c_text, guard, orrery_status};
use crate::handle::Table;
use crate::raw;
use orrerydb::{Change, Interrupt, Operation};
use std::collections::VecDeque;
use std::ffi::{CString, c_char};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

/// A change stream or a live query. It has a session of its own, with the role and settings of the connection that made it.
#[allow(non_camel_case_types, reason = "the name in C")]
pub struct orrery_subscription;

/// What an event says.
#[repr(C)]
#[allow(non_camel_case_types, reason = "the name in C")]
pub enum orrery_operation {
    /// It has a new row.
    ORRERY_EVENT_INSERT = 1,
    /// It has an old and a new row.
    ORRERY_EVENT_UPDATE = 2,
    /// It has an old row.
    ORRERY_EVENT_DELETE = 3,
    /// All rows were deleted.
    ORRERY_EVENT_TRUNCATE = 4,
    /// Forget all rows. In a live query, or with `snapshot`, the current ones follow.
    ORRERY_EVENT_RESET = 5,
    /// Its new row is a row of a snapshot.
    ORRERY_EVENT_READ = 6,
    /// The snapshot is complete.
    ORRERY_EVENT_READY = 7,
}

/// Its pointers belong to the subscription, and are valid until its next `orrery_next_event`.
#[repr(C)]
#[allow(non_camel_case_types, reason = "the name in C")]
pub struct orrery_event {
    /// What happened.
    pub operation: orrery_operation,
    /// NULL, or a row for the `orrery_column_*` functions.
    pub old_row: *mut orrery_statement,
    /// The same.
    pub new_row: *mut orrery_statement,
    /// Microseconds since 1970; 0 in a snapshot and in a live query.
    pub commit_time: i64,
    /// In a live query: the index of a deleted row in the previous result, or of an inserted one in the new result.
    pub index: usize,
    /// In a live query: whether it completes an update.
    pub is_last: bool,
}

static SUBSCRIPTIONS: Table<Arc<Subscription>> = Table::new(4);
const NO_SUBSCRIPTION: &str = "no such subscription: NULL or closed";

struct Subscription {
    interrupt: Interrupt,
    state: Mutex<State>,
}

struct State {
    source: orrerydb::Subscription,
    pending: VecDeque<Change>,
    position: Option<CString>,
    old: RowHandle,
    new: RowHandle,
}

impl State {
    fn next(&mut self, timeout: Duration) -> Result<Option<orrery_event>, Stop> {
        if self.pending.is_empty() {
            self.pending.extend(self.source.poll(timeout)?.into_iter().flat_map(|it| it.changes));
        }
        let (change, is_last) = (self.pending.pop_front(), self.pending.is_empty());
        let position = if is_last {
            self.source.position()
        } else {
            change.as_ref().and_then(|it| it.position.as_deref())
        };
        self.position = position.map(c_text).or(self.position.take());
        let Some(change) = change else { return Ok(None) };
        let time = change.commit_time.and_then(|it| it.duration_since(SystemTime::UNIX_EPOCH).ok());
        Ok(Some(orrery_event {
            operation: match change.operation {
                Operation::Insert => orrery_operation::ORRERY_EVENT_INSERT,
                Operation::Update => orrery_operation::ORRERY_EVENT_UPDATE,
                Operation::Delete => orrery_operation::ORRERY_EVENT_DELETE,
                Operation::Truncate => orrery_operation::ORRERY_EVENT_TRUNCATE,
                Operation::Read => orrery_operation::ORRERY_EVENT_READ,
                Operation::Ready => orrery_operation::ORRERY_EVENT_READY,
                _ => orrery_operation::ORRERY_EVENT_RESET,
            },
            old_row: self.old.show(change.old)?,
            new_row: self.new.show(change.new)?,
            commit_time: time.map_or(0, |it| it.as_micros() as i64),
            index: change.index,
            is_last,
        }))
    }
}

fn register(
    connection: &Arc<Connection>,
    source: orrerydb::Subscription,
) -> Result<*mut orrery_subscription, Stop> {
    let (interrupt, position) = (source.interrupt_handle(), source.position().map(c_text));
    let state = State {
        source,
        pending: VecDeque::new(),
        position,
        old: RowHandle::new(connection)?,
        new: RowHandle::new(connection)?,
    };
    as_pointer(SUBSCRIPTIONS.insert(Arc::new(Subscription { interrupt, state: state.into() })))
}

fn find(handle: *const orrery_subscription) -> Result<Arc<Subscription>, Stop> {
    SUBSCRIPTIONS.with(handle.addr(), |it| it.clone()).ok_or(Stop::Misuse(NO_SUBSCRIPTION))
}

/// Follows a table's changes after the position `from`, or from now if that is NULL. With `snapshot`, the table's rows follow each
/// reset, and without `from` it starts with one.
///
/// # Safety
/// `table` and `from` are NULL or texts that end with a NUL byte; `out` is NULL or a place for a pointer.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn orrery_subscribe(
    connection: *mut orrery_connection,
    table: *const c_char,
    from: *const c_char,
    snapshot: bool,
    out: *mut *mut orrery_subscription,
) -> orrery_status {
    guard(|| {
        raw::check_place(out)?;
        let connection = self::connection(connection)?;
        // SAFETY: this function's contract, here and below.
        let table = unsafe { raw::text(table)? };
        // SAFETY: as above.
        let from = (!from.is_null()).then(|| unsafe { raw::text(from) }).transpose()?;
        let source = connection.with(|it| orrerydb::Subscription::of_table(it, table, from, snapshot))?;
        // SAFETY: as above.
        unsafe { raw::give(out, register(&connection, source)?)? };
        Ok(orrery_status::ORRERY_OK)
    })
}

/// Follows the result of a query, with the values that are bound now. The statement may be finalized afterwards. The first update is a
/// reset and an insert for each row; a later one has deletes, then inserts, each by ascending index.
///
/// # Safety
/// `out` is NULL or a place for a pointer.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn orrery_live_query(
    statement: *mut orrery_statement,
    out: *mut *mut orrery_subscription,
) -> orrery_status {
    guard(|| {
        raw::check_place(out)?;
        let (connection, query, params) = api_statement::bound(statement)?;
        let source = connection.with(|it| orrerydb::Subscription::of_query(it, &query, &params))?;
        // SAFETY: this function's contract.
        unsafe { raw::give(out, register(&connection, source)?)? };
        Ok(orrery_status::ORRERY_OK)
    })
}

/// Gives the next event: `ORRERY_ROW`, or `ORRERY_DONE` if none comes within the timeout. A negative timeout never passes.
///
/// # Safety
/// `out` is NULL or a place for an event.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn orrery_next_event(
    subscription: *mut orrery_subscription,
    timeout_millis: i64,
    out: *mut orrery_event,
) -> orrery_status {
    guard(|| {
        raw::check_place(out)?;
        let (subscription, timeout) =
            (find(subscription)?, u64::try_from(timeout_millis).map_or(Duration::MAX, Duration::from_millis));
        let Some(event) = lock(&subscription.state).next(timeout)? else {
            return Ok(orrery_status::ORRERY_DONE);
        };
        // SAFETY: this function's contract.
        unsafe { raw::give(out, event)? };
        Ok(orrery_status::ORRERY_ROW)
    })
}

/// Where a change stream resumes after the events taken so far; NULL until its first snapshot is complete. Valid until the next
/// `orrery_next_event`.
#[unsafe(no_mangle)]
pub extern "C" fn orrery_subscription_position(subscription: *const orrery_subscription) -> *const c_char {
    find(subscription)
        .ok()
        .and_then(|it| lock(&it.state).position.as_ref().map(|it| it.as_ptr()))
        .unwrap_or(std::ptr::null())
}

/// Closes it. An `orrery_next_event` that waits in another thread fails with 57014.
#[unsafe(no_mangle)]
pub extern "C" fn orrery_unsubscribe(subscription: *mut orrery_subscription) -> orrery_status {
    guard(|| {
        SUBSCRIPTIONS.remove(subscription.addr()).ok_or(Stop::Misuse(NO_SUBSCRIPTION))?.interrupt.interrupt();
        Ok(orrery_status::ORRERY_OK)
    })
}
