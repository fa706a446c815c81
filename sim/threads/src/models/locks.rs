//! Row locks: a row has one owner, whether its lock is in the shared table or in a transaction's private list; and who waits is woken.

use super::{Model, block_on};
use crate::parts::lock::held::HeldLocks;
use crate::parts::lock::{Attempt, LockId, LockTable, Requester, WaitOutcome, row_mode};
use crate::sync::Arc;
use crate::sync::atomic::{AtomicU64, Ordering};
use orrery_base::kv::RowLock;
use orrery_base::{SimHooks, TxnId};
use shuttle::thread;
use std::task::Poll;

const UNTOLD: &str = "a private list is not made public when another transaction asks";
const NO_RELEASE: &str = "who has given up keeps what it was granted at the last step";

pub const EXCLUSION: Model = Model { name: "locks", run: exclude, wrong_forms: &[UNTOLD] };
pub const WAITING: Model = Model { name: "waits", run: wait, wrong_forms: &[NO_RELEASE] };

/// With these hooks transactions keep their row locks to themselves from the first one on.
fn table() -> Arc<LockTable> {
    Arc::new(LockTable::new(1 << 10, SimHooks::simulated(1, 1000, None)))
}

/// As a transaction takes a lock.
fn take(table: &LockTable, held: &mut HeldLocks, txn: TxnId, row: u64, sequence: u32) -> bool {
    let mode = row_mode(RowLock::Update);
    if held.take_private(row, mode, sequence, table).is_some() {
        return true;
    }
    match table.attempt(LockId::Row(row), txn, mode).expect("there is space") {
        Attempt::Held => true,
        Attempt::Granted(before) => {
            held.record(LockId::Row(row), mode, before, sequence);
            held.consider_privacy(table, txn);
            true
        }
        Attempt::Conflict => false,
    }
}

fn exclude(wrong: Option<&'static str>) {
    let shared = table();
    let owners: Arc<[AtomicU64; 2]> = Arc::default();
    let threads: Vec<_> = (1..=2)
        .map(|thread| {
            let (shared, owners) = (shared.clone(), owners.clone());
            thread::spawn(move || {
                // A table of one's own is a list that nobody hears of.
                let table = if wrong.is_some() { table() } else { shared };
                for round in 0..2 {
                    let (txn, mut held) = (TxnId(10 * round + thread), HeldLocks::default());
                    for row in 0..2 {
                        if take(&table, &mut held, txn, row, row as u32) {
                            let before = owners[row as usize].swap(txn.0, Ordering::SeqCst);
                            assert!(before == 0, "row {row} has two owners");
                        }
                    }
                    for owner in owners.iter() {
                        let _ = owner.compare_exchange(txn.0, 0, Ordering::SeqCst, Ordering::SeqCst);
                    }
                    held.release_all(&table, txn);
                }
            })
        })
        .collect();
    threads.into_iter().for_each(|thread| thread.join().expect("a transaction ends"));
    assert_eq!(shared.row_count(), 0, "a lock was left behind");
}

/// One holds a row, one waits for it, one waits and gives up.
fn wait(wrong: Option<&'static str>) {
    let (table, row, mode) = (table(), LockId::Row(1), row_mode(RowLock::Update));
    assert_eq!(table.attempt(row, TxnId(1), mode).expect("there is space"), Attempt::Granted(0));
    let threads: Vec<_> = [2, 3]
        .map(|txn| {
            let table = table.clone();
            thread::spawn(move || {
                let txn = TxnId(txn);
                let requester =
                    Requester { owner: txn, txn, session: None, row: None, since: 0, deadlock_timeout: 1 };
                let is_granted = match table.enqueue(row, requester, mode).expect("there is no cycle") {
                    Ok(_) => true,
                    Err(slot) if txn.0 == 3 => {
                        thread::yield_now();
                        table.leave(row, txn, &slot).is_some()
                    }
                    Err(slot) => block_on(|waker| match slot.poll(waker) {
                        WaitOutcome::Waiting => Poll::Pending,
                        outcome => Poll::Ready(matches!(outcome, WaitOutcome::Granted(_))),
                    }),
                };
                if is_granted && !(txn.0 == 3 && wrong.is_some()) {
                    table.reduce(row, txn, 0);
                }
            })
        })
        .into_iter()
        .collect();
    table.reduce(row, TxnId(1), 0);
    threads.into_iter().for_each(|thread| thread.join().expect("who waits is woken"));
    assert_eq!((table.row_count(), table.waiting_count()), (0, 0), "a lock was left behind");
}
