//! Replication slots. A lasting one is a row among the change log's readers; a temporary one is a hold that its session owns.

use super::begin_write;
use super::sender::Progress;
use crate::state::activity::SessionActivity;
use crate::state::changes::Hold;
use crate::state::changes::make_durable;
use crate::state::changes::timelines;
use crate::state::database::DatabaseState;
use orrery_base::kv::{self, KeyRange, ReadMode, RowLock, Transaction, Wait};
use orrery_base::limits::IDENTIFIER_BYTES_MAX;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_store::{Lsn, Txn};
use orrery_types::catalog::trees::CHANGE_READERS;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};

/// `max_replication_slots`, for each database.
const SLOT_COUNT_MAX: usize = 64;
const KEY_PREFIX: &[u8] = b"s";

/// A slot to create.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewSlot {
    pub name: String,
    pub plugin: String,
    pub is_temporary: bool,
    pub is_two_phase: bool,
}

/// A session's sole right to a slot's name, until it is dropped.
#[derive(Default)]
pub(crate) struct Claim {
    pub(super) name: String,
    pub(crate) session: u64,
    /// It may be ahead of the stored position.
    confirmed: AtomicU64,
    /// Of a temporary slot.
    hold: OnceLock<Hold>,
    /// While changes are being sent.
    pub(crate) progress: Mutex<Option<Progress>>,
}

pub(crate) struct Slot {
    pub(crate) name: String,
    /// From where the log is kept for it.
    pub(crate) restart: Lsn,
    pub(crate) confirmed: Lsn,
    pub(crate) is_temporary: bool,
    /// The session that uses it.
    pub(crate) session: Option<u64>,
}

/// Returns the slot's position, and a snapshot with exactly the changes before it. Errors: 42602, 42622, 42710, 53400, 0A000.
pub(crate) async fn create(
    db: &DatabaseState,
    cx: &Cx,
    session: &SessionActivity,
    new: &NewSlot,
) -> Result<(Lsn, Arc<Txn>)> {
    new.check()?;
    db.newest_format().require_v4("a replication slot")?;
    let txn = begin_write(db)?;
    // It keeps out both trimming and the creation of other slots.
    txn.lock_change_floor(cx, RowLock::Update, Wait::Block).await?;
    let others = list(db, cx, &txn).await?;
    if others.iter().any(|it| it.name == new.name) {
        return Err(Error::new(
            SqlState::DUPLICATE_OBJECT,
            format!("replication slot \"{}\" already exists", new.name),
        ));
    } else if others.len() >= SLOT_COUNT_MAX {
        return Err(Error::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, "all replication slots are in use")
            .with_hint(format!("Drop one. A database can have {SLOT_COUNT_MAX}.")));
    }
    let (claim, snapshot) = (claim(db, session, &new.name)?, db.snapshot()?);
    let position = snapshot.change_position(cx).await?;
    make_durable(db, cx).await?;
    claim.confirm(position);
    if new.is_temporary {
        claim.hold.get_or_init(|| db.changes.hold()).move_to(position);
        lock(&session.slots).temporary.push(claim);
        txn.rollback();
    } else {
        txn.put(CHANGE_READERS, &key(&new.name), &position.to_key())?;
        txn.commit(cx).await?;
        make_durable(db, cx).await?;
    }
    Ok((position, snapshot))
}

/// Errors: 42704, 55006.
pub(crate) async fn remove(db: &DatabaseState, cx: &Cx, session: &SessionActivity, name: &str) -> Result<()> {
    let claim = acquire(db, cx, session, name).await?;
    if claim.hold.get().is_some() {
        lock(&session.slots).temporary.retain(|it| it.name != name);
    } else {
        let txn = begin_write(db)?;
        txn.delete(CHANGE_READERS, &key(name))?;
        timelines::forget_inheritance(&txn, name)?;
        txn.commit(cx).await?;
    }
    lock(&db.replication.lags).remove(name);
    Ok(())
}

/// Brings a slot that a restore has copied onto this timeline. Errors: 55000 if its subscriber, which is at `from`, has changes that the
/// restore has lost.
pub(super) async fn join_timeline(db: &DatabaseState, cx: &Cx, name: &str, from: Lsn) -> Result<()> {
    let Some(fork) = timelines::inherited_at(cx, &*db.snapshot()?, name).await? else { return Ok(()) };
    if from > fork {
        let message = format!(
            "requested starting point {from} is ahead of the position {fork} to which this database was restored"
        );
        return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_hint("Drop the slot, and copy the tables to the subscriber anew."));
    }
    let txn = begin_write(db)?;
    timelines::forget_inheritance(&txn, name)?;
    txn.commit(cx).await?;
    make_durable(db, cx).await
}

/// Moves a slot forward, at most to the end of the log. Errors: 42704, 55006, 55000.
pub(crate) async fn advance(
    db: &DatabaseState,
    cx: &Cx,
    session: &SessionActivity,
    name: &str,
    to: Lsn,
) -> Result<Lsn> {
    let (claim, txn) = (acquire(db, cx, session, name).await?, db.snapshot()?);
    if claim.confirmed() < txn.change_floor(cx).await? {
        return Err(lost(name));
    } else if to < claim.confirmed() {
        let message = format!("cannot advance replication slot to {to}, minimum is {}", claim.confirmed());
        return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    claim.confirm(to.min(txn.change_position(cx).await?));
    claim.store(db, cx).await.map(|()| claim.confirmed())
}

pub(crate) async fn list(db: &DatabaseState, cx: &Cx, txn: &Txn) -> Result<Vec<Slot>> {
    let mut slots = Vec::new();
    for (key, value) in
        kv::rows_of(cx, txn, CHANGE_READERS, KeyRange::prefix(KEY_PREFIX), ReadMode::Snapshot).await?
    {
        let (name, restart) =
            (String::from_utf8_lossy(&key[KEY_PREFIX.len()..]).into_owned(), Lsn::from_key(&value)?);
        slots.push(Slot { name, restart, confirmed: restart, is_temporary: false, session: None });
    }
    for_each_claim(db, |claim| {
        let (confirmed, session) = (claim.confirmed(), Some(claim.session));
        if claim.hold.get().is_some() {
            slots.push(Slot {
                name: claim.name.clone(),
                restart: confirmed,
                confirmed,
                is_temporary: true,
                session,
            });
        } else if let Some(slot) = slots.iter_mut().find(|it| it.name == claim.name) {
            (slot.confirmed, slot.session) = (confirmed.max(slot.restart), session);
        }
    });
    Ok(slots)
}

/// Visits under the lock, so that looking at a claim does not prolong it.
pub(crate) fn for_each_claim(db: &DatabaseState, mut visit: impl FnMut(&Claim)) {
    lock(&db.replication.claims).values().filter_map(Weak::upgrade).for_each(|it| visit(&it));
}

/// Claims a slot that exists. Errors: 42704, 55006.
pub(super) async fn acquire(
    db: &DatabaseState,
    cx: &Cx,
    session: &SessionActivity,
    name: &str,
) -> Result<Arc<Claim>> {
    if let Some(own) = lock(&session.slots).temporary.iter().find(|it| it.name == name) {
        return Ok(own.clone());
    }
    let missing =
        || Error::new(SqlState::UNDEFINED_OBJECT, format!("replication slot \"{name}\" does not exist"));
    if name.len() > IDENTIFIER_BYTES_MAX {
        return Err(missing());
    }
    let (claim, txn) = (claim(db, session, name)?, db.snapshot()?);
    let value = kv::value_of(cx, &*txn, CHANGE_READERS, &key(name), ReadMode::Snapshot).await?;
    claim.confirm(Lsn::from_key(&value.ok_or_else(missing)?)?);
    Ok(claim)
}

/// 55000
pub(super) fn lost(name: &str) -> Error {
    Error::new(
        SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
        format!("can no longer get changes from replication slot \"{name}\""),
    )
    .with_detail(
        "It fell behind by more than max_slot_wal_keep_size, and the changes that it needs were removed.",
    )
    .with_hint("Drop the slot, create it again, and copy the tables anew.")
}

impl Claim {
    pub(super) fn confirmed(&self) -> Lsn {
        Lsn(self.confirmed.load(Ordering::SeqCst))
    }

    pub(super) fn confirm(&self, position: Lsn) {
        self.confirmed.fetch_max(position.0, Ordering::SeqCst);
    }

    /// Releases the log up to the confirmed position.
    pub(super) async fn store(&self, db: &DatabaseState, cx: &Cx) -> Result<()> {
        if let Some(hold) = self.hold.get() {
            hold.move_to(self.confirmed());
            return Ok(());
        }
        let (txn, key, position) = (begin_write(db)?, key(&self.name), self.confirmed().to_key());
        txn.set_background();
        // Another node may have led since the claim was taken, and dropped or moved the slot.
        if kv::value_of(cx, &*txn, CHANGE_READERS, &key, ReadMode::Current)
            .await?
            .is_some_and(|it| it[..] < position[..])
        {
            txn.put(CHANGE_READERS, &key, &position)?;
        }
        txn.commit(cx).await.map(drop)
    }
}

impl NewSlot {
    fn check(&self) -> Result<()> {
        let NewSlot { name, plugin, .. } = self;
        Err(if name.len() > IDENTIFIER_BYTES_MAX {
            Error::new(SqlState::NAME_TOO_LONG, format!("replication slot name \"{name}\" is too long"))
        } else if name.is_empty() || !name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'_')) {
            Error::new(SqlState::INVALID_NAME, format!("invalid replication slot name \"{name}\""))
                .with_hint("Use lower-case letters, digits and underscores.")
        } else if plugin != "pgoutput" {
            Error::unsupported(format!("the output plugin \"{plugin}\"")).with_hint("Use pgoutput.")
        } else if self.is_two_phase {
            Error::unsupported("two-phase decoding")
        } else {
            return Ok(());
        })
    }
}

fn claim(db: &DatabaseState, session: &SessionActivity, name: &str) -> Result<Arc<Claim>> {
    let mut claims = lock(&db.replication.claims);
    if let Some(other) = claims.get(name).and_then(Weak::upgrade) {
        return Err(Error::new(
            SqlState::OBJECT_IN_USE,
            format!("replication slot \"{name}\" is active for PID {}", other.session),
        ));
    }
    let claim = Arc::new(Claim { name: name.to_owned(), session: session.id, ..Claim::default() });
    claims.retain(|_, it| it.strong_count() > 0);
    claims.insert(name.to_owned(), Arc::downgrade(&claim));
    Ok(claim)
}

fn key(name: &str) -> Vec<u8> {
    [KEY_PREFIX, name.as_bytes()].concat()
}
