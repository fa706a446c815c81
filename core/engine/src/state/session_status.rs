//! What a session is doing, as `pg_stat_activity` shows it. It can be sent to another node.

use crate::state::activity::SessionActivity;
use crate::state::database::DatabaseState;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{TxnId, stored};
use orrery_store::{LockInfo, LockMode};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

pub(crate) struct SessionStatus {
    pub id: u64,
    pub application: String,
    pub client: Option<ClientStatus>,
    /// The id of its open transaction.
    pub txn: Option<u64>,
    pub txn_start: Option<Micros>,
    pub statement_start: Option<Micros>,
    pub state: SessionState,
    pub wait: Option<WaitEvent>,
    /// The latest one, without a password.
    pub statement: Option<String>,
    pub is_background: bool,
}

stored!(SessionStatus {
    id,
    application,
    client,
    txn,
    txn_start,
    statement_start,
    state,
    wait,
    statement,
    is_background
});

pub(crate) struct ClientStatus {
    /// The host and the port, unless it came over a Unix socket.
    pub address: Option<(String, u16)>,
    pub started: Micros,
}

stored!(ClientStatus { address, started });

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SessionState {
    Active,
    Idle,
    IdleInTransaction,
    IdleInFailedTransaction,
}

stored!(
    enum SessionState {
        Active,
        Idle,
        IdleInTransaction,
        IdleInFailedTransaction,
    }
);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WaitEvent {
    Leader,
    Admission,
    TableLock,
    RowLock,
    AdvisoryLock,
}

stored!(
    enum WaitEvent {
        Leader,
        Admission,
        TableLock,
        RowLock,
        AdvisoryLock,
    }
);

impl SessionState {
    pub fn name(self) -> &'static str {
        match self {
            SessionState::Active => "active",
            SessionState::Idle => "idle",
            SessionState::IdleInTransaction => "idle in transaction",
            SessionState::IdleInFailedTransaction => "idle in transaction (aborted)",
        }
    }
}

impl WaitEvent {
    pub fn kind(self) -> &'static str {
        if matches!(self, WaitEvent::Leader | WaitEvent::Admission) { "IPC" } else { "Lock" }
    }

    pub fn name(self) -> &'static str {
        match self {
            WaitEvent::Leader => "Leader",
            WaitEvent::Admission => "Admission",
            WaitEvent::TableLock => "relation",
            WaitEvent::RowLock => "tuple",
            WaitEvent::AdvisoryLock => "advisory",
        }
    }
}

/// What the owners of locks wait for.
pub(crate) fn lock_waits(db: &DatabaseState) -> BTreeMap<u64, WaitEvent> {
    let waiting = (0..).map_while(|part| db.store.locks(part)).flatten().filter(|lock| !lock.is_granted);
    let event = |LockInfo { owner: TxnId(owner), mode, .. }| match mode {
        LockMode::Table(..) => (owner, WaitEvent::TableLock),
        LockMode::Row(..) => (owner, WaitEvent::RowLock),
        LockMode::Advisory(..) => (owner, WaitEvent::AdvisoryLock),
    };
    let in_shards = db.store.waiting_in_shards().into_iter().map(|TxnId(txn)| (txn, WaitEvent::RowLock));
    waiting.map(event).chain(in_shards).collect()
}

impl SessionStatus {
    /// `waits` are the [`lock_waits`] of the session's database.
    pub fn of(activity: &SessionActivity, waits: &BTreeMap<u64, WaitEvent>) -> SessionStatus {
        let latest = lock(&activity.latest);
        let is_active =
            latest.run.strong_count() > 0 || latest.queued.is_some() || activity.job.get().is_some();
        let state = match latest.block {
            _ if is_active => SessionState::Active,
            None => SessionState::Idle,
            Some(false) => SessionState::IdleInTransaction,
            Some(true) => SessionState::IdleInFailedTransaction,
        };
        let is_in_txn = latest.queued.is_none() && state != SessionState::Idle;
        let txn = Some(activity.txn.load(Ordering::Relaxed)).filter(|txn| *txn > 0 && is_in_txn);
        let wait = match latest.queued {
            Some(_) if latest.is_forwarded => Some(WaitEvent::Leader),
            Some(_) => Some(WaitEvent::Admission),
            None => txn.and_then(|txn| waits.get(&txn).copied()),
        };
        let latest_text = latest.statement.as_ref().map(|prepared| prepared.parsed.commented_text());
        let statement =
            activity.job.get().or(latest.queued.as_ref()).map(String::as_str).or(latest_text.as_deref());
        let client = |connection: &super::activity::Connection| ClientStatus {
            address: connection.address.clone(),
            started: connection.started,
        };
        SessionStatus {
            id: activity.id,
            application: latest.application.to_string(),
            client: activity.connection.get().map(client),
            txn,
            txn_start: Some(activity.since.load(Ordering::Relaxed))
                .filter(|since| txn.is_some() && *since > 0),
            statement_start: Some(latest.begun).filter(|begun| *begun > 0),
            state,
            wait,
            statement: statement.map(|text| orrery_parse::without_password(text).to_string()),
            is_background: activity.is_background(),
        }
    }
}
