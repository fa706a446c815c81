//! The stored audit log: numbered blocks, each of which has the SHA-256 hash of the one before, and a head that has the last one's.
//! The lock on the head's row orders the writers.

use super::event::{Batch, Commit, Event};
use super::policy::{POLICY_KEY, Policy};
use super::{AUTHORS, BLOCKS, POLICY};
use crate::state::database::DatabaseState;
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::{self, Isolation, ReadMode, RowLock, Transaction, Wait};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, TreeId, stored};
use orrery_store::{Durability, Txn, TxnOptions};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::sync::Arc;

/// It comes after all blocks, so that it shares a page with the newest.
const HEAD_KEY: &[u8] = &[0xff];
const DAY_MICROS: Micros = 86_400_000_000;
/// How many expired blocks are removed with each new one.
const EXPIRED_COUNT_MAX: u64 = 64;

#[derive(Default)]
pub(crate) struct Head {
    pub(crate) first_block: u64,
    pub(crate) next_block: u64,
    /// Expired entries count too.
    pub(crate) entry_count: u64,
    pub(crate) hash: Bytes,
    /// No block expires before this time.
    next_expiry: Micros,
    /// For each node, its latest run and how many events of that are stored (AUDIT2).
    stored: BTreeMap<u64, (u64, u64)>,
}
stored!(Head { first_block, next_block, entry_count, hash, next_expiry, stored });

/// What comes before a block's [`Batch`].
pub(crate) struct Header {
    previous_hash: Bytes,
    /// The oldest block and the policy at that time. Neither can change without a new block.
    first_block: u64,
    policy_hash: Bytes,
    pub(crate) entries_before: u64,
    written: Micros,
    /// A shorter retention applies only to later blocks, so it cannot be used to remove entries.
    retention_days: u32,
}
stored!(Header { previous_hash, first_block, policy_hash, entries_before, written, retention_days });

pub(crate) struct Block {
    pub(crate) header: Header,
    pub(crate) batch: Batch,
    pub(crate) bytes: Vec<u8>,
}

/// A row of [`AUTHORS`].
#[derive(PartialEq)]
pub(crate) struct Author {
    pub(crate) txn: u64,
    pub(crate) role: String,
    pub(crate) commit: Commit,
}
stored!(Author { txn, role, commit });

impl Author {
    fn of(event: &Event) -> Option<Author> {
        Some(Author { commit: event.commit.clone()?, txn: event.txn, role: event.subject.actor.role.clone() })
    }

    pub(crate) async fn at(cx: &Cx, txn: &Txn, timestamp: u64) -> Result<Option<Author>> {
        read(cx, txn, AUTHORS, &timestamp.to_be_bytes(), ReadMode::Snapshot).await
    }
}

pub(crate) fn hash_of(bytes: &[u8]) -> Bytes {
    Bytes(Sha256::digest(bytes)[..].into())
}

pub(super) fn snapshot(db: &DatabaseState) -> Result<Arc<Txn>> {
    let txn = db.store.begin(TxnOptions { isolation: Isolation::RepeatableRead, read_only: true })?;
    txn.begin_statement().map(|()| txn)
}

fn broken(what: impl std::fmt::Display) -> Error {
    Error::corrupt(format!("the audit log was changed or damaged: {what}"))
}

pub(super) async fn read<T: Stored>(
    cx: &Cx,
    txn: &Txn,
    tree: TreeId,
    key: &[u8],
    mode: ReadMode,
) -> Result<Option<T>> {
    let bytes = kv::value_of(cx, txn, tree, key, mode).await?;
    bytes
        .map(|it| T::from_bytes(&it).ok_or_else(|| broken(format_args!("a row of {tree} cannot be read"))))
        .transpose()
}

async fn read_block(cx: &Cx, txn: &Txn, number: u64, mode: ReadMode) -> Result<Block> {
    let bytes = kv::value_of(cx, txn, BLOCKS, &number.to_be_bytes(), mode).await?;
    let bytes = bytes.ok_or_else(|| broken(format_args!("block {number} is missing")))?;
    cx.charge(16 * bytes.len()).await?;
    let (header, batch) =
        Stored::from_bytes(&bytes).ok_or_else(|| broken(format_args!("block {number} cannot be read")))?;
    Ok(Block { header, batch, bytes })
}

/// Appends a batch, unless it is there already (AUDIT2). Errors: those of a commit.
pub(crate) async fn store(db: &DatabaseState, cx: &Cx, batch: &Batch, durability: Durability) -> Result<()> {
    let mut writer = Writer::begin(db, cx).await?;
    // The task that changed it may have been dropped during its commit.
    if db.audit.policy.last_known().is_some_and(|it| *it != writer.policy) {
        db.audit.invalidate();
    }
    match writer.head.stored.insert(batch.node, (batch.run, batch.end())) {
        Some((run, end)) if run == batch.run && end > batch.start => Ok(()),
        _ => writer.commit(cx, batch, durability).await,
    }
}

/// AUDIT3. Errors: those of a commit.
pub(crate) async fn change_policy(
    db: &DatabaseState,
    cx: &Cx,
    event: Event,
    change: impl FnOnce(&mut Policy),
) -> Result<()> {
    let mut writer = Writer::begin(db, cx).await?;
    change(&mut writer.policy);
    writer.txn.put(POLICY, POLICY_KEY, &writer.policy.to_bytes())?;
    let batch = Batch { node: lock(&db.audit.queue).node, events: vec![event], ..Batch::default() };
    let outcome = writer.commit(cx, &batch, Durability::Full).await;
    db.audit.invalidate();
    outcome
}

/// A transaction that appends one block (AUDIT1).
struct Writer {
    txn: Arc<Txn>,
    head: Head,
    policy: Policy,
    /// As it was before this transaction.
    retention_days: u32,
}

impl Writer {
    async fn begin(db: &DatabaseState, cx: &Cx) -> Result<Writer> {
        let txn = db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: false })?;
        txn.set_background();
        txn.lock(cx, BLOCKS, HEAD_KEY, RowLock::Update, Wait::Block).await?;
        txn.begin_statement()?;
        let head = read(cx, &txn, BLOCKS, HEAD_KEY, ReadMode::Current).await?.unwrap_or_default();
        let policy: Policy = read(cx, &txn, POLICY, POLICY_KEY, ReadMode::Current).await?.unwrap_or_default();
        Ok(Writer { txn, head, retention_days: policy.retention_days, policy })
    }

    async fn commit(mut self, cx: &Cx, batch: &Batch, durability: Durability) -> Result<()> {
        self.remove_expired(cx).await?;
        let Writer { txn, mut head, policy, retention_days } = self;
        let header = Header {
            previous_hash: head.hash,
            first_block: head.first_block,
            policy_hash: hash_of(&policy.to_bytes()),
            entries_before: head.entry_count,
            written: cx.now(),
            // The first block may set a retention below the default.
            retention_days: policy.retention_days.max(if head.next_block == 0 { 0 } else { retention_days }),
        };
        let mut bytes = header.to_bytes();
        batch.put(&mut bytes);
        txn.put(BLOCKS, &head.next_block.to_be_bytes(), &bytes)?;
        for author in batch.events.iter().filter_map(Author::of) {
            txn.put(AUTHORS, &author.commit.timestamp.to_be_bytes(), &author.to_bytes())?;
        }
        head.hash = hash_of(&bytes);
        head.next_block = head.next_block.saturating_add(1);
        head.entry_count = head.entry_count.saturating_add(batch.events.len() as u64);
        txn.put(BLOCKS, HEAD_KEY, &head.to_bytes())?;
        txn.set_durability(durability);
        txn.commit(cx).await.map(drop)
    }

    async fn remove_expired(&mut self, cx: &Cx) -> Result<()> {
        let (head, now) = (&mut self.head, cx.now());
        if now < head.next_expiry {
            return Ok(());
        }
        for number in
            head.first_block..head.next_block.min(head.first_block.saturating_add(EXPIRED_COUNT_MAX))
        {
            // A damaged block stays as evidence, and must not stop new entries.
            let Ok(Block { header, batch, .. }) = read_block(cx, &self.txn, number, ReadMode::Current).await
            else {
                break;
            };
            let days = header.retention_days.max(self.policy.retention_days);
            let expiry = header.written.saturating_add(DAY_MICROS.saturating_mul(days.into()));
            if now < expiry {
                // The retention may change meanwhile.
                head.next_expiry = expiry.min(now.saturating_add(DAY_MICROS));
                break;
            }
            for commit in batch.events.iter().filter_map(|it| it.commit.as_ref()) {
                self.txn.delete(AUTHORS, &commit.timestamp.to_be_bytes())?;
            }
            self.txn.delete(BLOCKS, &number.to_be_bytes())?;
            head.first_block = number + 1;
            if self.txn.needs_spill() {
                break;
            }
        }
        Ok(())
    }
}

/// The log as it was at one moment.
pub(crate) struct Reader {
    pub(crate) txn: Arc<Txn>,
    pub(crate) head: Head,
    /// No earlier block has an entry that was asked for.
    pub(crate) start_block: u64,
}

impl Reader {
    /// Stores what is queued, and finds the entries whose ids are above `after`.
    pub(crate) async fn open(db: &DatabaseState, cx: &Cx, after: u64) -> Result<Reader> {
        // What is stored must stay readable on a full disk.
        db.best_effort(cx, "audit log", super::flush(db, cx).await);
        cx.check_cancel()?;
        let txn = snapshot(db)?;
        let head: Head = read(cx, &txn, BLOCKS, HEAD_KEY, ReadMode::Snapshot).await?.unwrap_or_default();
        let (mut low, mut high) = (head.first_block, head.next_block);
        while after > 0 && high.saturating_sub(low) > 1 {
            let middle = low.midpoint(high);
            match read_block(cx, &txn, middle, ReadMode::Snapshot).await?.header.entries_before <= after {
                true => low = middle,
                false => high = middle,
            }
        }
        Ok(Reader { txn, head, start_block: low })
    }

    pub(crate) async fn block(&self, cx: &Cx, number: u64) -> Result<Block> {
        read_block(cx, &self.txn, number, ReadMode::Snapshot).await
    }

    /// Follows the chain back from its head, and returns its entries and bytes. Errors: XX001.
    pub(crate) async fn verify(&self, cx: &Cx) -> Result<(u64, u64)> {
        let head = &self.head;
        let policy = kv::value_of(cx, &*self.txn, POLICY, POLICY_KEY, ReadMode::Snapshot).await?;
        if policy.is_some() && head.first_block >= head.next_block {
            return Err(broken("it has a policy and no entries"));
        }
        let (mut hash, mut last_id, mut byte_count) = (head.hash.clone(), head.entry_count, 0);
        for number in (head.first_block..head.next_block).rev() {
            let Block { header, batch, bytes } = self.block(cx, number).await?;
            if hash_of(&bytes) != hash
                || header.entries_before.checked_add(batch.events.len() as u64) != Some(last_id)
            {
                return Err(broken(format_args!(
                    "block {number}, which ends with entry {last_id}, does not match its hash"
                )));
            }
            let is_last = number + 1 == head.next_block;
            if is_last && header.first_block != head.first_block {
                return Err(broken("its oldest blocks were removed"));
            }
            if is_last && policy.as_deref().map(hash_of) != Some(header.policy_hash) {
                return Err(broken("no entry has set its policy"));
            }
            for author in batch.events.iter().filter_map(Author::of) {
                if Author::at(cx, &self.txn, author.commit.timestamp).await?.as_ref() != Some(&author) {
                    return Err(broken(format_args!(
                        "transaction {} has another author than in its entry",
                        author.txn
                    )));
                }
            }
            (hash, last_id) = (header.previous_hash, header.entries_before);
            byte_count += bytes.len() as u64;
        }
        Ok((head.entry_count - last_id, byte_count))
    }
}
