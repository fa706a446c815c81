//! Tests of the audit log that change its trees or the clock.

use crate::session::database::Database;
use crate::state::audit::chain::{Head, Reader};
use crate::state::audit::{AUTHORS, BLOCKS, POLICY};
use orrery_base::codec::Stored;
use orrery_base::kv::{self, Isolation, KeyRange, ReadMode, Transaction};
use orrery_base::task::Task;
use orrery_base::{Cx, TreeId};
use orrery_base::{Result, SqlState};
use orrery_drivers::{Driver, MemoryDriver};
use orrery_store::TxnOptions;
use std::task::{Poll, Waker};

/// A database on a clock that the test sets.
struct Fixture {
    db: Database,
    disk: MemoryDriver,
    day: u64,
}

fn run<T>(disk: &MemoryDriver, day: u64, mut task: Task<T>) -> T {
    loop {
        let polled = task.poll(Waker::noop(), (20_000 + day) * 86_400_000_000);
        for (op, completion) in task.take_requests().into_iter().map(|it| it.split()) {
            completion.complete(disk.perform(op));
        }
        if let Poll::Ready(answer) = polled {
            return answer;
        }
    }
}

impl Fixture {
    fn open(disk: MemoryDriver) -> Fixture {
        Fixture { db: run(&disk, 0, Database::open(disk.hooks(), Default::default())).unwrap(), disk, day: 0 }
    }

    /// It has three entries, in two blocks.
    fn new() -> Fixture {
        let fixture = Fixture::open(MemoryDriver::new());
        fixture.sql("audit all; create table t ()");
        assert_eq!(fixture.verified(), Ok(3));
        fixture
    }

    fn run<F: Future + Send + 'static>(&self, body: impl FnOnce(Database, Cx) -> F) -> F::Output {
        run(&self.disk, self.day, Task::new(self.disk.hooks(), |cx| body(self.db.clone(), cx)))
    }

    fn sql(&self, script: &str) {
        let session = self.db.session();
        for statement in session.parse(script).unwrap() {
            run(&self.disk, self.day, session.execute(&statement, Vec::new())).unwrap();
        }
    }

    fn verified(&self) -> Result<u64, SqlState> {
        self.run(|db, cx| async move { Reader::open(&db.0, &cx, 0).await?.verify(&cx).await })
            .map(|it| it.0)
            .map_err(|it| it.code())
    }

    fn rows(&self, tree: TreeId) -> Vec<(Vec<u8>, Vec<u8>)> {
        self.run(|db, cx| async move {
            let txn = Reader::open(&db.0, &cx, 0).await.unwrap().txn;
            kv::rows_of(&cx, &*txn, tree, KeyRange::all(), ReadMode::Snapshot).await.unwrap()
        })
    }

    fn write(&self, tree: TreeId, key: &[u8], value: Option<&[u8]>) {
        let txn = self
            .db
            .store()
            .begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: false })
            .unwrap();
        value.map_or_else(|| txn.delete(tree, key), |it| txn.put(tree, key, it)).unwrap();
        self.run(|_, cx| async move { txn.commit(&cx).await.unwrap() });
    }
}

#[test]
fn any_change_of_a_block_the_policy_or_an_author_is_found() {
    let fixture = Fixture::new();
    let (head_key, head) = fixture.rows(BLOCKS).pop().unwrap();
    for tree in [BLOCKS, POLICY, AUTHORS] {
        for (key, value) in fixture.rows(tree) {
            let changed = (0..value.len())
                .filter(|_| key != head_key)
                .map(|at| Some([&value[..at], &[value[at] ^ 1], &value[at + 1..]].concat()));
            for bad in changed.chain([None]) {
                fixture.write(tree, &key, bad.as_deref());
                assert_eq!(fixture.verified(), Err(SqlState::DATA_CORRUPTED));
            }
            fixture.write(tree, &key, Some(&value));
            assert_eq!(fixture.verified(), Ok(3));
        }
    }
    let mut head = Head::from_bytes(&head).unwrap();
    head.first_block += 1;
    fixture.write(BLOCKS, &head_key, Some(&head.to_bytes()));
    assert_eq!(fixture.verified(), Err(SqlState::DATA_CORRUPTED));
}

#[test]
fn entries_last_ninety_days_even_if_the_retention_is_shortened() {
    let mut fixture = Fixture::new();
    fixture.sql("audit retention 1 day");
    for (day, entry_count, author_count) in [(89, 5, 1), (91, 1, 0)] {
        fixture.day = day;
        fixture.sql("select");
        assert_eq!((fixture.verified(), fixture.rows(AUTHORS).len()), (Ok(entry_count), author_count));
    }
}

#[test]
fn a_batch_that_is_sent_again_is_stored_once() {
    let fixture = Fixture::new();
    fixture.sql("select");
    let batch = fixture.db.audit_batch(u64::MAX).unwrap();
    for entry_count in [4, 5, 6] {
        run(&fixture.disk, 0, fixture.db.store_audit_batch(batch.bytes.clone())).unwrap();
        assert_eq!(fixture.verified(), Ok(entry_count));
        fixture.sql("select");
    }
}

#[test]
fn a_crash_keeps_the_policy_and_shows_in_the_log() {
    let fixture = Fixture::open(Fixture::new().disk);
    assert_eq!(fixture.verified(), Ok(4), "open");
    fixture.sql("select");
    run(&fixture.disk, 0, fixture.db.close()).unwrap();
    assert_eq!(Fixture::open(fixture.disk).verified(), Ok(7), "read, close, open");
}
