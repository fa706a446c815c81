//! Serializable snapshot isolation (SSI): detects read-write antidependencies between concurrent transactions
//! (Cahill, Röhm and Fekete, "Serializable isolation for snapshot databases", 2008; Ports and Grittner,
//! "Serializable snapshot isolation in PostgreSQL", 2012).
//!
//! *R comes before W* (an rw-antidependency) if R read a row or range that W changed, and R's snapshot does
//! not contain the change. A *pivot* comes before one transaction and after another.
//!
//! - SSI1: every non-serializable execution under snapshot isolation contains a dangerous structure `R before
//!   P before W` in which W committed first (R and W may be the same). One of the three aborts with 40001:
//!   the pivot if it has not committed, otherwise the transaction that is running. Nothing else aborts.
//! - SSI2: a transaction is tracked, as a *member*, from its snapshot until no open member began before its
//!   end.
//! - SSI3: reads and writes are recorded when they happen and compared under one lock, so no conflict is
//!   missed.
//! - SSI4: a member that is marked to abort stays so, because what it has read may fit no serial order.
//! - SSI5: after a tree is dropped (TRUNCATE, DROP INDEX), later writes to its table go to another tree. So a
//!   member that read the tree, or drops it, counts as a reader of everything that is written later.
//! - SSI6: a prepared member cannot abort, so it never becomes a pivot. The transaction that would make it one aborts.
//!
//! Only SERIALIZABLE transactions take part, so the guarantee holds only among them. A read of the newest
//! version holds a lock that keeps writers out, so it is recorded here only when ROLLBACK TO SAVEPOINT
//! releases that lock. When the memory budget is exceeded, the oldest committed members are forgotten, and
//! the open members that are concurrent with them abort.

use super::access::{Access, AccessSet};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SimHooks, SqlState, Timestamp, TreeId, TxnId, injected_bug, probe};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::task::Waker;

/// A SERIALIZABLE transaction.
struct Member {
    snapshot: Timestamp,
    /// The member's start in the sequence of all starts and commits.
    began: u64,
    read_only: bool,
    end: Option<End>,
    is_doomed: bool,
    is_prepared: bool,
    /// It is prepared, and may come before members that are forgotten.
    has_unknown_after: bool,
    reads: AccessSet,
    writes: AccessSet,
    /// The members that come before this one (its incoming conflicts).
    before: BTreeSet<TxnId>,
    /// The members that come after this one (its outgoing conflicts).
    after: BTreeSet<TxnId>,
}

/// How a member committed.
#[derive(Clone, Copy)]
struct End {
    /// The commit's place in the sequence of all starts and commits.
    order: u64,
    /// The commit timestamp; `None` if the member wrote nothing.
    timestamp: Option<Timestamp>,
    /// The earliest commit timestamp among the members that come after this one and committed before it.
    first_after: Option<Timestamp>,
}

impl Member {
    fn sees(&self, other: &Member) -> bool {
        other.end.and_then(|end| end.timestamp).is_some_and(|at| at <= self.snapshot)
    }

    /// Whether `other` is concurrent: it had not committed, or was not yet visible, when this member began.
    fn is_concurrent(&self, other: &Member) -> bool {
        other.end.is_none_or(|end| {
            end.order > self.began || end.timestamp.is_some_and(|timestamp| timestamp > self.snapshot)
        })
    }

    fn ended_by(&self, order: u64) -> bool {
        self.end.is_some_and(|end| end.order <= order)
    }
}

/// Whether a read-only member's snapshot is safe, that is, cannot be part of an anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Safety {
    /// The snapshot is safe, and the member no longer needs to be tracked.
    Safe,
    /// The snapshot may be part of an anomaly. A newer one may be safe.
    Unsafe,
    /// Not decided yet, because transactions that were open at its start are still running.
    Open,
}

#[derive(Default)]
struct State {
    /// The members that wait for a safe snapshot.
    waiting: BTreeMap<TxnId, Waker>,
    /// A long transaction keeps many members alive. They are forgotten oldest first.
    members: BTreeMap<TxnId, Member>,
    /// The committed members, in commit order.
    ended: VecDeque<TxnId>,
    /// The size of their read and write sets.
    ended_bytes: usize,
    /// The number of starts and commits so far.
    order: u64,
}

/// The SSI conflict tracker of a store.
pub struct Conflicts {
    state: Mutex<State>,
    byte_count_max: usize,
    hooks: Arc<SimHooks>,
}

impl Conflicts {
    /// Creates a tracker that keeps about `byte_count_max` bytes for committed transactions.
    pub fn new(byte_count_max: usize, hooks: Arc<SimHooks>) -> Self {
        Conflicts { state: Mutex::default(), byte_count_max, hooks }
    }

    /// Starts to track a transaction. `snapshot` runs under the lock, so no commit falls between the snapshot
    /// and the registration.
    pub fn begin<S>(&self, txn: TxnId, read_only: bool, snapshot: impl FnOnce() -> (Timestamp, S)) -> S {
        let mut state = lock(&self.state);
        let (timestamp, snapshot) = snapshot();
        // A writer ends before its commit is published, so it could not be forgotten then.
        self.prune(&mut state, timestamp);
        state.order += 1;
        let member = Member {
            snapshot: timestamp,
            began: state.order,
            read_only,
            end: None,
            is_doomed: false,
            is_prepared: false,
            has_unknown_after: false,
            reads: AccessSet::default(),
            writes: AccessSet::default(),
            before: BTreeSet::new(),
            after: BTreeSet::new(),
        };
        // A sole member only appends to its sets, since nobody searches them.
        if let (1, Some(sole)) = (state.members.len(), state.members.values_mut().next()) {
            sole.reads.sort();
            sole.writes.sort();
        }
        let replaced = state.members.insert(txn, member);
        assert!(replaced.is_none(), "a transaction is tracked under one snapshot at a time");
        snapshot
    }

    /// Records a snapshot read. Errors: 40001.
    pub fn read(&self, txn: TxnId, what: Access<'_>) -> Result<()> {
        let mut state = lock(&self.state);
        let is_sole = state.members.len() == 1;
        let Some(me) = state.members.get_mut(&txn) else { return Ok(()) };
        check(me)?;
        if is_sole {
            me.reads.append(what);
            return Ok(());
        }
        me.reads.add(what);
        let me = &state.members[&txn];
        let is_met = |it: &Member| !me.sees(it) && it.writes.meets(what);
        let writers = state.concurrent(txn, is_met);
        writers.into_iter().try_for_each(|writer| self.order(&mut state, txn, txn, writer))
    }

    /// Records reads whose locks the transaction is about to release. If they make it unserializable, its
    /// next operation fails.
    pub fn read_under_locks(&self, txn: TxnId, recorded: &AccessSet) {
        let mut state = lock(&self.state);
        let Some(me) = state.members.get_mut(&txn).filter(|it| !it.is_doomed) else { return };
        me.reads.add_set(recorded);
        let me = &state.members[&txn];
        let writers = state.concurrent(txn, |it| !me.sees(it) && it.writes.meets_any(recorded));
        // On an error the member is already marked to abort.
        let _ = writers.into_iter().try_for_each(|writer| self.order(&mut state, txn, txn, writer));
    }

    /// Records a write that is about to happen. Errors: 40001.
    pub fn write(&self, txn: TxnId, what: Access<'_>) -> Result<()> {
        let mut state = lock(&self.state);
        let is_sole = state.members.len() == 1;
        let Some(me) = state.members.get_mut(&txn) else { return Ok(()) };
        check(me)?;
        if is_sole {
            me.writes.append(what);
            return Ok(());
        }
        me.writes.add(what);
        // A reader of a version that was replaced before this snapshot comes before the one who replaced it, and through that before this.
        let me = &state.members[&txn];
        let has_replaced = |writer: &TxnId| {
            state.members.get(writer).is_some_and(|writer| me.sees(writer) && writer.writes.meets(what))
        };
        let readers = state
            .concurrent(txn, |reader| reader.reads.meets(what) && !reader.after.iter().any(has_replaced));
        readers.into_iter().try_for_each(|reader| self.order(&mut state, txn, reader, txn))
    }

    /// Records that a transaction of any isolation level drops a tree (SSI5). It holds a lock that keeps
    /// others out.
    pub fn drop_tree(&self, txn: TxnId, tree: TreeId) {
        let mut state = lock(&self.state);
        let readers =
            state.members.iter_mut().filter(|(id, it)| **id == txn || it.reads.meets(Access::Tree(tree)));
        readers.for_each(|(_, reader)| {
            probe!(self.hooks, "serializable: a tree read is dropped");
            reader.reads.add_all();
        });
    }

    /// Records that `reader` comes before `writer`. `txn` is the one of them that is running. Errors: 40001
    /// if `txn` must abort.
    fn order(&self, state: &mut State, txn: TxnId, reader: TxnId, writer: TxnId) -> Result<()> {
        assert_ne!(reader, writer, "a transaction does not conflict with itself");
        assert!(txn == reader || txn == writer, "only a party to a conflict reports it");
        let (r, w) = (&state.members[&reader], &state.members[&writer]);
        debug_assert_eq!(
            r.after.contains(&writer),
            w.before.contains(&reader),
            "both ends record a conflict"
        );
        if r.after.contains(&writer) || r.is_doomed || w.is_doomed {
            return Ok(());
        }
        // The read-only optimization: a reader can be ordered before every commit that it does not see,
        // unless it sees a transaction that one of those commits comes before.
        let has_seen_later = |end: End| end.first_after.is_some_and(|at| at <= r.snapshot);
        if r.read_only && w.end.is_some_and(|end| !has_seen_later(end)) {
            return Ok(());
        }
        let is_dangerous = is_pivot_written(state, r, w) || is_pivot_reading(state, r, w);
        let makes_prepared_pivot = r.is_prepared && !r.before.is_empty()
            || w.is_prepared && (w.has_unknown_after || !w.after.is_empty());
        if makes_prepared_pivot || is_dangerous && (txn == writer || w.end.is_some()) {
            probe!(self.hooks, "serializable: refused at work");
            state.member(txn).is_doomed = true;
            return Err(serialization_failure("another transaction changed what it read"));
        }
        if is_dangerous {
            probe!(self.hooks, "serializable: another one refused at work");
            state.member(writer).is_doomed = true;
        }
        state.member(reader).after.insert(writer);
        state.member(writer).before.insert(reader);
        Ok(())
    }

    /// Keeps a member until [`Conflicts::end_prepared`] (SSI6). Errors: 40001.
    pub fn prepare(&self, txn: TxnId) -> Result<()> {
        let mut state = lock(&self.state);
        let Some(me) = state.members.get_mut(&txn) else { return Ok(()) };
        me.is_doomed |= !me.before.is_empty() && !me.after.is_empty();
        me.is_prepared = !me.is_doomed;
        check(me)
    }

    /// Tracks a transaction that was prepared before the file was opened. Its reads are unknown.
    pub fn recover_prepared(&self, txn: TxnId, snapshot: Timestamp, writes: AccessSet) {
        self.begin(txn, false, || (snapshot, ()));
        let mut state = lock(&self.state);
        let me = state.member(txn);
        (me.is_prepared, me.has_unknown_after, me.writes) = (true, true, writes);
        me.reads.add_all();
    }

    /// [`Conflicts::end`] for a prepared transaction.
    pub fn end_prepared(&self, txn: TxnId, published: Timestamp) {
        if let Some(me) = lock(&self.state).members.get_mut(&txn) {
            me.is_prepared = false;
        }
        self.end(txn, published);
    }

    /// Marks a transaction as committed, after which it cannot be aborted. `timestamp` is `None` if it wrote
    /// nothing. Errors: 40001.
    pub fn commit(&self, txn: TxnId, timestamp: Option<Timestamp>) -> Result<()> {
        self.commit_if(txn, timestamp, || true).map(drop)
    }

    /// Like [`Conflicts::commit`], but commits only if `is_ready` also returns `true`. Otherwise nothing
    /// changes.
    pub fn commit_if(
        &self,
        txn: TxnId,
        timestamp: Option<Timestamp>,
        is_ready: impl FnOnce() -> bool,
    ) -> Result<bool> {
        let mut state = lock(&self.state);
        let Some(me) = state.members.get(&txn).filter(|it| it.end.is_none()) else { return Ok(is_ready()) };
        check(me)?;
        if !is_ready() {
            return Ok(false);
        }
        debug_assert!(
            timestamp.is_none_or(|it| it > me.snapshot),
            "a transaction commits after its snapshot"
        );
        let is_open = |it: &Member| it.end.is_none() && !it.is_doomed;
        let pivots = me.before.iter().filter(|pivot| {
            let Some(pivot) = state.members.get(pivot).filter(|it| is_open(it)) else { return false };
            let may_be_first = |first: &TxnId| {
                *first == txn || state.members.get(first).is_some_and(|it| is_open(it) && !it.read_only)
            };
            pivot.before.iter().any(may_be_first)
        });
        let pivots: Vec<TxnId> = pivots.copied().collect();
        for pivot in pivots {
            probe!(self.hooks, "serializable: a pivot refused by a commit");
            state.member(pivot).is_doomed = true;
        }
        let me = &state.members[&txn];
        let commits = me.after.iter().filter_map(|it| state.members.get(it)?.end?.timestamp);
        let first_after = commits
            .chain(me.has_unknown_after.then_some(Timestamp::ZERO))
            .min()
            .filter(|_| timestamp.is_some());
        state.order += 1;
        let order = state.order;
        let forgets_reads = injected_bug!(self.hooks, ForgetCommittedReads);
        let me = state.member(txn);
        me.end = Some(End { order, timestamp, first_after });
        me.read_only |= timestamp.is_none();
        if forgets_reads {
            me.reads = AccessSet::default();
        }
        let bytes = me.reads.byte_count() + me.writes.byte_count();
        state.ended.push_back(txn);
        state.ended_bytes += bytes;
        Ok(true)
    }

    /// Decides whether a read-only member's snapshot is safe. While that is open, `waker` is woken whenever a
    /// member ends.
    pub fn safety(&self, txn: TxnId, waker: &Waker) -> Safety {
        let mut state = lock(&self.state);
        state.waiting.remove(&txn);
        let Some(me) = state.members.get(&txn) else { return Safety::Safe };
        assert!(me.read_only, "only a read-only transaction has a safe snapshot");
        let concurrent = || state.members.values().filter(|it| !it.read_only && me.is_concurrent(it));
        let was_before = |it: &Member| it.began < me.began;
        let is_pivot =
            |it: &Member| it.end.and_then(|end| end.first_after).is_some_and(|at| at <= me.snapshot);
        if concurrent().any(is_pivot) {
            return Safety::Unsafe;
        }
        if concurrent().any(|it| it.end.is_none() && was_before(it)) {
            state.waiting.insert(txn, waker.clone());
            return Safety::Open;
        }
        state.forget(txn);
        Safety::Safe
    }

    /// Returns the number of members that wait for a safe snapshot.
    pub fn waiting_count(&self) -> usize {
        lock(&self.state).waiting.len()
    }

    /// Ends a transaction. One that has not committed is forgotten at once.
    pub fn end(&self, txn: TxnId, published: Timestamp) {
        let waiting = self.end_quietly(txn, published);
        waiting.into_iter().for_each(|it| it.1.wake());
    }

    fn end_quietly(&self, txn: TxnId, published: Timestamp) -> BTreeMap<TxnId, Waker> {
        let mut state = lock(&self.state);
        state.waiting.remove(&txn);
        if let Some(me) = state.members.get(&txn)
            && me.end.is_none()
            && !me.is_prepared
        {
            state.forget(txn);
        }
        self.prune(&mut state, published);
        std::mem::take(&mut state.waiting)
    }

    /// Forgets the committed members that no open member is concurrent with (SSI2), and the oldest ones
    /// beyond the budget.
    fn prune(&self, state: &mut State, published: Timestamp) {
        while let Some(&oldest) = state.ended.front() {
            let member = &state.members[&oldest];
            assert!(member.end.is_some(), "only committed members are queued to be forgotten");
            let is_open = |it: &&Member| it.end.is_none();
            let is_over = state.ended_bytes > self.byte_count_max;
            // All future snapshots see a published commit.
            let is_published =
                member.end.and_then(|end| end.timestamp).is_none_or(|timestamp| timestamp <= published);
            let is_needed =
                !is_published || state.members.values().filter(is_open).any(|it| it.is_concurrent(member));
            if is_needed && !(is_over && is_published) {
                return;
            }
            let concurrent: Vec<TxnId> = match is_needed {
                true => state.concurrent_with(member),
                false => Vec::new(),
            };
            for txn in concurrent {
                probe!(self.hooks, "serializable: too old to be judged");
                let member = state.member(txn);
                (member.is_doomed, member.has_unknown_after) = (!member.is_prepared, member.is_prepared);
            }
            state.ended.pop_front();
            state.forget(oldest);
        }
    }
}

impl State {
    fn member(&mut self, txn: TxnId) -> &mut Member {
        self.members.get_mut(&txn).expect("only members have conflicts")
    }

    /// Returns the other members that are concurrent with `txn` and satisfy `holds`.
    fn concurrent(&self, txn: TxnId, holds: impl Fn(&Member) -> bool) -> Vec<TxnId> {
        let me = &self.members[&txn];
        let all = self.members.iter().filter(|(id, it)| **id != txn && me.is_concurrent(it) && holds(it));
        all.map(|it| *it.0).collect()
    }

    /// Returns the open members that are concurrent with a committed one.
    fn concurrent_with(&self, ended: &Member) -> Vec<TxnId> {
        let open = self.members.iter().filter(|(_, it)| it.end.is_none() && it.is_concurrent(ended));
        open.map(|it| *it.0).collect()
    }

    fn forget(&mut self, txn: TxnId) {
        let Some(member) = self.members.remove(&txn) else { return };
        if member.end.is_some() {
            self.ended_bytes -= member.reads.byte_count() + member.writes.byte_count();
        }
        for other in &member.before {
            self.members.get_mut(other).into_iter().for_each(|it| _ = it.after.remove(&txn));
        }
        for other in &member.after {
            self.members.get_mut(other).into_iter().for_each(|it| _ = it.before.remove(&txn));
        }
    }
}

/// Whether the writer is a pivot: `reader before writer before W`, where W committed first.
fn is_pivot_written(state: &State, reader: &Member, writer: &Member) -> bool {
    let is_first = |w: &Member| {
        w.end.is_some_and(|first| {
            let is_before = |it: &Member| it.end.is_none_or(|end| first.order <= end.order);
            is_before(reader) && is_before(writer) && (!reader.read_only || reader.sees(w))
        })
    };
    writer.end.is_some_and(|end| end.first_after.is_some())
        || writer.after.iter().filter_map(|it| state.members.get(it)).any(is_first)
}

/// Whether the reader is a pivot: `R before reader before writer`, where R did not commit before the writer.
fn is_pivot_reading(state: &State, reader: &Member, writer: &Member) -> bool {
    let Some(end) = writer.end.filter(|_| !reader.read_only) else { return false };
    let mut before = reader.before.iter().filter_map(|it| state.members.get(it));
    before
        .any(|r| !r.is_doomed && !r.ended_by(end.order.saturating_sub(1)) && (!r.read_only || r.sees(writer)))
}

fn check(member: &Member) -> Result<()> {
    match member.is_doomed {
        true => Err(serialization_failure("it stands between others in a way that leaves them no order")),
        false => Ok(()),
    }
}

/// SQLSTATE 40001.
fn serialization_failure(why: &str) -> Error {
    let message = "could not serialize access due to read/write dependencies among transactions";
    Error::new(SqlState::SERIALIZATION_FAILURE, message)
        .with_detail(why)
        .with_hint("The transaction might succeed if retried.")
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::kv::KeyRange;

    const TREE: TreeId = TreeId(1000);

    /// Plays `r1x` (transaction 1 reads x), `w1x`, `c1`, `a1` (it is undone), `b1` (it begins), `o1` (as a reader only), `s1` (it scans), `t1` (it
    /// truncates: later steps meet another tree). Gives the steps that were refused.
    fn play(steps: &str) -> String {
        let conflicts = Conflicts::new(1 << 20, SimHooks::quiet());
        let mut published = Timestamp(10);
        let mut refused = Vec::new();
        let mut tree = TREE;
        for step in steps.split(' ') {
            let txn = TxnId(u64::from(step.as_bytes()[1] - b'0'));
            let key = &step.as_bytes()[2..];
            let range = KeyRange::all();
            let outcome = match step.as_bytes()[0] {
                first @ (b'b' | b'o') => {
                    conflicts.begin(txn, first == b'o', || (published, ()));
                    Ok(())
                }
                b'r' => conflicts.read(txn, Access::Key(tree, key)),
                b's' => conflicts.read(txn, Access::Range(tree, &range)),
                b'w' => conflicts.write(txn, Access::Key(tree, key)),
                b't' => {
                    conflicts.drop_tree(txn, tree);
                    tree.0 += 1;
                    Ok(())
                }
                b'c' => {
                    let timestamp = Timestamp(published.0 + 1);
                    let has_written = steps.contains(&format!("w{}", txn.0));
                    let outcome = conflicts.commit(txn, has_written.then_some(timestamp));
                    published = timestamp;
                    conflicts.end(txn, published);
                    outcome
                }
                _ => {
                    conflicts.end(txn, published);
                    Ok(())
                }
            };
            if outcome.is_err() {
                refused.push(step);
            }
        }
        refused.join(" ")
    }

    #[test]
    fn a_writer_is_forgotten_by_the_first_snapshot_that_sees_it() {
        for (snapshot, member_count) in [(Timestamp(10), 2), (Timestamp(11), 1)] {
            let conflicts = Conflicts::new(1 << 20, SimHooks::quiet());
            conflicts.begin(TxnId(1), false, || (Timestamp(10), ()));
            conflicts.write(TxnId(1), Access::Key(TREE, b"x")).unwrap();
            conflicts.commit(TxnId(1), Some(Timestamp(11))).unwrap();
            conflicts.end(TxnId(1), Timestamp(10));
            conflicts.begin(TxnId(2), false, || (snapshot, ()));
            assert_eq!(lock(&conflicts.state).members.len(), member_count);
        }
    }

    #[test]
    fn refuses_what_has_no_order_and_nothing_else() {
        let cases = [
            // One reads what the other changes: the reader comes first.
            ("b1 b2 r1x w2x c2 w1y c1", ""),
            // Each reads what the other changes.
            ("b1 b2 r1x r2y w1y w2x c1 c2", "c2"),
            ("b1 b2 r1x r2y w1y w2x c2 c1", "c1"),
            ("b1 b2 r1x r2y w1y c1 w2x c2", "w2x c2"),
            ("b1 b2 s1 s2 w1y w2x c1 c2", "c2"),
            // What one has read is truncated by somebody at another level; the other writes to the new tree.
            ("b1 r1x t9 b2 w2x r2y c2 w1y c1", "w1y c1"),
            ("b1 r1x t9 b2 w2x c2 w1y c1", ""),
            // The other is undone.
            ("b1 b2 r1x r2y w1y w2x a1 c2", ""),
            // One after the other.
            ("b1 r1x w1y c1 b2 r2y w2x c2", ""),
            // A read-only transaction sees the last of three, but not the pivot.
            ("b2 r2x r2y b1 r1y w1y c1 o3 r3x r3y c3 w2x c2", "w2x c2"),
            ("b2 r2x r2y b1 r1y w1y c1 w2x c2 o3 r3x r3y c3", ""),
            ("b2 r2x r2y o3 r3x r3y b1 r1y w1y c1 w2x c2 c3", ""),
            // A pivot between two others, the last of which committed first.
            ("b1 b2 b3 r1x w2x r2y w3y w1z c3 c2 c1", "c2"),
            ("b1 b2 b3 r1x w2x r2y w3y w1z c1 c2 c3", ""),
        ];
        for (steps, refused) in cases {
            assert_eq!(play(steps), refused, "{steps}");
        }
    }

    #[test]
    fn a_snapshot_is_safe_when_who_was_at_work_has_ended_well() {
        let conflicts = Conflicts::new(1 << 20, SimHooks::quiet());
        let begin = |txn, read_only, at| conflicts.begin(TxnId(txn), read_only, || (Timestamp(at), ()));
        let safety = |txn| conflicts.safety(TxnId(txn), Waker::noop());
        let commit = |txn, at| {
            conflicts.commit(TxnId(txn), Some(Timestamp(at))).unwrap();
            conflicts.end(TxnId(txn), Timestamp(at));
        };
        begin(9, false, 5);
        begin(1, false, 10);
        begin(2, false, 10);
        conflicts.read(TxnId(1), Access::Key(TREE, b"x")).unwrap();
        conflicts.write(TxnId(2), Access::Key(TREE, b"x")).unwrap();
        commit(2, 11);
        begin(3, true, 11);
        assert_eq!((safety(3), conflicts.waiting_count()), (Safety::Open, 1));
        conflicts.write(TxnId(1), Access::Key(TREE, b"y")).unwrap();
        commit(1, 12);
        assert_eq!((safety(3), conflicts.waiting_count()), (Safety::Unsafe, 0));
        conflicts.end(TxnId(3), Timestamp(12));
        begin(4, true, 12);
        assert_eq!(safety(4), Safety::Open);
        conflicts.end(TxnId(9), Timestamp(12));
        assert_eq!(safety(4), Safety::Safe);
    }

    #[test]
    fn over_the_budget_the_oldest_are_forgotten_and_who_is_beside_them_is_refused() {
        let conflicts = Conflicts::new(10, SimHooks::quiet());
        let begin = |txn, at| conflicts.begin(TxnId(txn), false, || (Timestamp(at), ()));
        begin(1, 10);
        begin(2, 10);
        conflicts.write(TxnId(2), Access::Key(TREE, b"a long key")).unwrap();
        conflicts.commit(TxnId(2), Some(Timestamp(11))).unwrap();
        conflicts.end(TxnId(2), Timestamp(10));
        assert!(conflicts.read(TxnId(1), Access::Key(TREE, b"b")).is_ok(), "a commit in flight is kept");
        begin(3, 11);
        conflicts.end(TxnId(3), Timestamp(11));
        assert!(conflicts.commit(TxnId(1), None).is_err());
        conflicts.end(TxnId(1), Timestamp(11));
        assert!(lock(&conflicts.state).members.is_empty());
    }
}
