//! The clients of a simulated cluster, and their record.
//!
//! A few *registers* each hold how often they were written, and by whom last. A writer locks some, counts them up, and leaves a *receipt*
//! under its own number that says to what: so the last state tells the order of all writes, and what became of a commit without an answer.
//! It also changes rows of no meaning, of any size, and drops their trees. A reader reads all registers: up to date, as they are
//! on its node, or as they were a while ago.

use super::Cluster;
use orrery_base::codec::Stored;
use orrery_base::kv::{self, Isolation, ReadMode, RowLock, Transaction, Wait};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Cx, Duty, Error, Result, SqlState, Timestamp, TreeId};
use orrery_store::{Store, Txn, TxnOptions};
use std::sync::{Arc, Mutex};

/// Far above the ids of SQL's tables.
pub(super) const REGISTERS: TreeId = TreeId(1_000_000);
pub(super) const RECEIPTS: TreeId = TreeId(1_000_001);
const FIRST_SCRATCH: u32 = 1_000_010;
pub(super) const REGISTER_COUNT: u8 = 4;
/// More are not started on one node.
const CLIENT_COUNT_MAX: usize = 12;

/// How often a register was written, and the number of who did it last.
pub(super) type Register = (u64, u64);
/// The registers that a writer wrote, and their counts then.
pub(super) type Receipt = Vec<(u8, u64)>;

/// What the clients did. A client's number is its place here.
#[derive(Default)]
pub(super) struct Ledger {
    pub calls: Vec<Call>,
    /// Counts beginnings and ends: their order in real time.
    clock: u64,
    /// An error that no client may get.
    pub failure: Option<String>,
    /// A disk was damaged: XX001 is legal.
    pub may_rot: bool,
    pub sql: super::sql::Acknowledged,
}

pub(super) struct Call {
    pub begun: u64,
    /// 0 without an answer.
    pub ended: u64,
    pub answer: Answer,
}

#[derive(Debug)]
pub(super) enum Answer {
    /// None came, or 08007.
    Unknown,
    /// An error, or the client gave up: nothing of it may be there.
    Refused,
    Committed(Timestamp),
    /// All registers, in a snapshot at this time; and whether it had to be up to date.
    Read(Vec<Register>, Timestamp, bool),
}

impl Ledger {
    pub fn commit_counts(&self) -> (usize, usize) {
        let count = |is_it: fn(&Call) -> bool| self.calls.iter().filter(|it| is_it(it)).count();
        (
            count(|it| matches!(it.answer, Answer::Committed(_))),
            count(|it| it.ended > 0 && matches!(it.answer, Answer::Unknown)),
        )
    }

    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }
}

#[derive(Clone, Copy)]
pub(super) enum Errand {
    Write { is_large: bool },
    ReadNewest,
    ReadLocally,
    TimeTravel,
}

impl Cluster {
    pub(super) fn start_client(&mut self) {
        let anybody = self.rng.below(self.machines.len() as u64) as usize;
        let believers = (0..self.machines.len())
            .filter(|it| self.machines[*it].member().is_some_and(|it| it.is_leading()));
        let leader = believers.cycle().nth(anybody).unwrap_or(anybody);
        let (place, errand) = match self.rng.below(20) {
            0..12 => (leader, Errand::Write { is_large: self.rng.chance(self.setup.large_per_mille, 1000) }),
            12 => (anybody, Errand::Write { is_large: false }),
            13..15 => (leader, Errand::ReadNewest),
            15..17 => (anybody, Errand::ReadNewest),
            19 if self.setup.store.history_micros > 0 => (anybody, Errand::TimeTravel),
            _ => (anybody, Errand::ReadLocally),
        };
        let machine = &self.machines[place];
        if machine.sim.task_count() >= CLIENT_COUNT_MAX + 9 {
            return;
        }
        match machine.opened().and_then(|it| it.engine.clone()).filter(|_| self.rng.chance(2, 3)) {
            Some(engine) => {
                let (ledger, rng) = (self.ledger.clone(), Rng::new(self.rng.next_u64()));
                self.spawn(place, "client", |cx| async move { engine.serve(&cx, rng, &ledger).await });
            }
            None => self.send_client(place, errand),
        }
    }

    pub(super) fn send_client(&mut self, place: usize, errand: Errand) {
        let machine = &self.machines[place];
        let Some(store) = machine.store().cloned() else { return };
        let (ledger, rng) = (self.ledger.clone(), Rng::new(self.rng.next_u64()));
        self.hooks.probe("sim: operations");
        self.spawn(place, "client", move |cx| Client { cx, store, rng }.run(errand, ledger));
    }
}

struct Client {
    cx: Cx,
    store: Arc<Store>,
    rng: Rng,
}

impl Client {
    async fn run(mut self, errand: Errand, ledger: Arc<Mutex<Ledger>>) {
        let number = {
            let mut ledger = lock(&ledger);
            let begun = ledger.tick();
            ledger.calls.push(Call { begun, ended: 0, answer: Answer::Unknown });
            ledger.calls.len() - 1
        };
        let answer = match errand {
            Errand::Write { is_large } => self.write(number as u64, is_large).await,
            read => self.read(read).await,
        };
        let mut ledger = lock(&ledger);
        let answer = answer.unwrap_or_else(|error| {
            if !is_legal(&error, ledger.may_rot) {
                ledger.failure.get_or_insert(format!("client {number} is told {error:?}"));
            }
            if error.code() == SqlState::TRANSACTION_RESOLUTION_UNKNOWN {
                Answer::Unknown
            } else {
                Answer::Refused
            }
        });
        (ledger.calls[number].ended, ledger.calls[number].answer) = (ledger.tick(), answer);
    }

    async fn write(&mut self, number: u64, is_large: bool) -> Result<Answer> {
        let txn = self.store.begin(TxnOptions::default())?;
        txn.begin_statement()?;
        let mut receipt = Receipt::new();
        let chosen = self.rng.range(1..1 << REGISTER_COUNT);
        for key in (0..REGISTER_COUNT).filter(|it| chosen >> it & 1 == 1).take(2) {
            txn.lock(&self.cx, REGISTERS, &[key], RowLock::Update, Wait::Block).await?;
            let (count, _) = self.register(&txn, key, ReadMode::Current).await?;
            txn.put(REGISTERS, &[key], &(count + 1, number).to_bytes())?;
            receipt.push((key, count + 1));
        }
        txn.put(RECEIPTS, &number.to_be_bytes(), &receipt.to_bytes())?;
        // Who has the first register's lock is alone with the rows of no meaning.
        if receipt[0].0 == 0 {
            self.scribble(&txn, receipt[0].1, is_large).await?;
        }
        txn.commit(&self.cx).await.map(Answer::Committed)
    }

    /// The tree is another, and the one before it dropped, each time that `count` has grown by some.
    async fn scribble(&mut self, txn: &Txn, count: u64, is_large: bool) -> Result<()> {
        const TREE_LIFE: u64 = 25;
        let tree = TreeId(FIRST_SCRATCH + (count / TREE_LIFE) as u32);
        if count.is_multiple_of(TREE_LIFE) {
            txn.drop_tree(TreeId(tree.0 - 1))?;
        }
        if count.is_multiple_of(6) {
            // The server says so once it has heard from all members.
            self.store.set_members_read_ranges(true);
            let [start, end] = [count % 40, count % 40 + count % 100]
                .map(|it| std::ops::Bound::Included(it.to_be_bytes().to_vec()));
            txn.try_delete_ranges(tree, &[(tree, orrery_base::kv::KeyRange { start, end })])?;
        }
        for _ in 0..if is_large { self.rng.range(100..500) } else { self.rng.below(6) } {
            let key = self.rng.below(if is_large { 500 } else { 40 }).to_be_bytes();
            let len_max = if is_large { 6000 } else { *self.rng.pick(&[0, 50, 50, 2000, 9000]) };
            match len_max {
                0 => txn.delete(tree, &key)?,
                _ => txn.put(tree, &key, &vec![count as u8; self.rng.below(len_max) as usize])?,
            }
            if txn.needs_spill() {
                txn.spill_writes(&self.cx).await?;
            }
        }
        Ok(())
    }

    async fn read(&mut self, errand: Errand) -> Result<Answer> {
        let is_newest = matches!(errand, Errand::ReadNewest);
        if let Some(member) = self.store.member().filter(|_| is_newest) {
            member.catch_up(&self.cx).await?;
        }
        let txn = match errand {
            Errand::TimeTravel => {
                let ago = *self.rng.pick(&[0, 100_000, 3_000_000]);
                self.store.begin_at(&self.cx, Timestamp::from_micros(self.cx.now() - ago)).await?
            }
            _ => self.store.begin(TxnOptions { isolation: Isolation::RepeatableRead, read_only: true })?,
        };
        txn.begin_statement()?;
        let mut registers = Vec::new();
        for key in 0..REGISTER_COUNT {
            registers.push(self.register(&txn, key, ReadMode::Snapshot).await?);
            self.cx.yield_now().await;
        }
        Ok(Answer::Read(registers, txn.snapshot_timestamp(), is_newest))
    }

    async fn register(&self, txn: &Txn, key: u8, mode: ReadMode) -> Result<Register> {
        let value = kv::value_of(&self.cx, txn, REGISTERS, &[key], mode).await?;
        value
            .map_or(Some((0, 0)), |it| Register::from_bytes(&it))
            .ok_or_else(|| Error::internal("a register is malformed"))
    }
}

/// What a node that does not lead, is cut off, or has a bad disk may say.
pub(super) fn is_legal(error: &Error, may_rot: bool) -> bool {
    let codes = [
        SqlState::READ_ONLY_SQL_TRANSACTION,
        SqlState::TRANSACTION_RESOLUTION_UNKNOWN,
        SqlState::IO_ERROR,
        SqlState::DISK_FULL,
    ];
    codes.contains(&error.code()) || error.duty() == Duty::Retry || may_rot && error.duty() == Duty::Corrupt
}
