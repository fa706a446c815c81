//! What the tasks of a seed share, and how they run statements.

use super::features::{Feature, Features};
use super::model::{Account, Numbers};
use super::subscribers::Copies;
use crate::workload::kv;
use crate::workload::tuning::{number, query_with};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_engine::{Database, Session};
use orrery_types::datum::Datum;
use std::sync::{Arc, Mutex, MutexGuard};

/// What concurrent transactions, schema changes and erasures may do to a statement.
const CONFLICTS: [SqlState; 4] = [
    SqlState::SERIALIZATION_FAILURE,
    SqlState::DEADLOCK_DETECTED,
    SqlState::LOCK_NOT_AVAILABLE,
    SqlState::SNAPSHOT_TOO_OLD,
];

/// It outlives crashes.
#[derive(Default)]
pub(super) struct Shared {
    /// One for each client.
    pub accounts: Vec<Account>,
    pub next_id: u64,
    pub copies: Copies,
    pub used: Features,
    pub statement_count: u64,
    /// The clients and the administrator that have not ended.
    pub working_count: u64,
    /// Lines for the trace, which the script takes.
    pub events: Vec<String>,
    pub failure: Option<String>,
}

/// A task on the machine that takes writes.
pub(super) struct Actor {
    pub name: String,
    pub cx: Cx,
    pub db: Database,
    pub features: Features,
    pub rng: Rng,
    pub shared: Arc<Mutex<Shared>>,
}

impl Actor {
    pub fn shared(&self) -> MutexGuard<'_, Shared> {
        lock(&self.shared)
    }

    pub fn has(&self, feature: Feature) -> bool {
        self.features.has(feature)
    }

    pub fn note_use(&self, feature: Feature) {
        if self.has(feature) {
            self.shared().used.add(feature);
        }
    }

    pub async fn pause(&mut self, micros_max: Micros) {
        kv::pause(&self.cx, self.rng.range(1..micros_max)).await;
    }

    pub async fn run(&self, session: &Session, text: &str) -> Result<Vec<Vec<Datum>>> {
        self.run_with(session, text, &[]).await
    }

    /// The parameters are integers.
    pub async fn run_with(&self, session: &Session, text: &str, params: &[u64]) -> Result<Vec<Vec<Datum>>> {
        self.shared().statement_count += 1;
        self.shared().events.push(format!("{}: {text} {params:?}", self.name));
        let params = params.iter().map(|param| Datum::Int4(*param as i32)).collect();
        query_with(&self.cx, session, text, params).await.map_err(|error| {
            self.shared().events.push(format!("{}: {} {}", self.name, error.code(), error.message()));
            error.with_hint(text)
        })
    }

    pub async fn numbers(&self, session: &Session, text: &str) -> Result<Numbers> {
        Ok(self.run(session, text).await?.iter().map(|row| row.iter().map(number).collect()).collect())
    }

    /// Ends the transaction that has failed. Errors: `error`, unless concurrency explains it.
    pub async fn recover(&self, session: &Session, error: Error) -> Result<()> {
        if !is_conflict(&error) {
            return Err(error);
        }
        self.run(session, "ROLLBACK").await.map(drop)
    }
}

pub(super) fn is_conflict(error: &Error) -> bool {
    CONFLICTS.contains(&error.code())
}
