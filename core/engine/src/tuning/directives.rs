//! What users have told self-tuning: ALTER SYSTEM, pins and reverted decisions. Unlike what it learns, these are committed rows of the
//! catalog, so they reach followers and archives, and outlive damage to the learned state.
//!
//! A row of [`TUNING_DIRECTIVES`] is the latest [`Directive`] about one subject. Rows are replaced and never deleted, since they must
//! override whatever an earlier checkpoint has saved.

use super::Tuner;
use crate::state::catalog_cache;
use crate::state::database::DatabaseState;
use crate::state::jobs::Job;
use crate::state::settings::tuning::{Feature, TuningSetting};
use orrery_base::codec::Stored;
use orrery_base::hash::hash64;
use orrery_base::kv::{self, Isolation, KeyRange, ReadMode, Transaction};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, stored};
use orrery_plan::Outline;
use orrery_store::{AsyncMutex, Durability, TxnOptions};
use orrery_types::catalog::CatalogFormat;
use orrery_types::catalog::trees::TUNING_DIRECTIVES;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Poll, Waker};

/// Statements are named by their texts in the statement log.
#[derive(Clone, PartialEq)]
pub(super) enum Directive {
    /// ALTER SYSTEM; `None` is the default.
    Setting { name: String, value: Option<String> },
    /// Holds a statement to a plan, or lets it go.
    Pin { statement: String, outline: Option<Outline> },
    /// Exempts a plan from the plan guard.
    Accept { statement: String, outline: Outline },
    /// The index of this name is neither built nor dropped.
    LeaveIndex { name: String },
    /// Puts a feature in use or in shadow mode; with `None` its errors decide.
    Trust { feature: Feature, is_trusted: Option<bool> },
}
stored!(enum Directive {
    0 = Setting { name, value },
    1 = Pin { statement, outline },
    2 = Accept { statement, outline },
    3 = LeaveIndex { name },
    4 = Trust { feature, is_trusted },
});

/// Keeps the tuner in step with the rows.
#[derive(Default)]
pub(super) struct Directives {
    /// Held from a row's commit or reading until it is in effect.
    mutex: AsyncMutex,
    /// The rows that are in effect, by their keys.
    applied: Mutex<BTreeMap<Vec<u8>, Directive>>,
    is_stale: AtomicBool,
    waker: Mutex<Option<Waker>>,
}

impl Directive {
    /// Rows take effect in the order of their keys: a pin resets what the guard accepts, and a new model its trust.
    fn key(&self) -> Vec<u8> {
        let (kind, subject) = match self {
            Directive::Setting { name, .. } => (0, name.as_str()),
            Directive::Pin { statement, .. } => (1, statement.as_str()),
            Directive::Accept { statement, .. } => (2, statement.as_str()),
            Directive::LeaveIndex { name } => (3, name.as_str()),
            Directive::Trust { feature, .. } => (4, feature.name()),
        };
        [&[kind][..], &hash64(0, subject.as_bytes()).to_be_bytes()].concat()
    }
}

impl Directives {
    /// Another node's commit has changed the rows.
    pub(super) fn invalidate(&self) {
        self.is_stale.store(true, Ordering::SeqCst);
        let waker = lock(&self.waker).take();
        waker.into_iter().for_each(Waker::wake);
    }
}

impl Tuner {
    /// Makes directives durable and puts them into effect. Where the catalog cannot be written, they hold for this node alone.
    /// Errors: those of a commit.
    pub(super) async fn direct(&self, db: &DatabaseState, cx: &Cx, directives: Vec<Directive>) -> Result<()> {
        let _guard = self.directives.mutex.enter().await;
        if db.store.refuse_if_read_only().is_err()
            || db.store.is_following()
            || db.newest_format().max(catalog_cache::newest(db, cx).await?.format) < CatalogFormat::V4
        {
            directives.iter().for_each(|it| self.apply(it));
            return self.save(db, cx).await;
        }
        let txn = db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: false })?;
        txn.set_durability(Durability::Full);
        for directive in &directives {
            let mut value = Vec::new();
            directive.put(&mut value);
            txn.put(TUNING_DIRECTIVES, &directive.key(), &value)?;
        }
        txn.commit(cx).await?;
        for directive in directives {
            self.apply(&directive);
            lock(&self.directives.applied).insert(directive.key(), directive);
        }
        Ok(())
    }

    /// Puts the rows into effect that are not yet. One of a later release is ignored. Errors: those of reading.
    pub(crate) async fn load_directives(&self, db: &DatabaseState, cx: &Cx) -> Result<()> {
        let _guard = self.directives.mutex.enter().await;
        let txn = db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: true })?;
        txn.begin_statement()?;
        for (key, value) in
            kv::rows_of(cx, &*txn, TUNING_DIRECTIVES, KeyRange::all(), ReadMode::Snapshot).await?
        {
            let Some(directive) = Directive::take(&mut &value[..]) else { continue };
            let before = lock(&self.directives.applied).insert(key, directive.clone());
            if before.as_ref() != Some(&directive) {
                self.apply(&directive);
            }
        }
        Ok(())
    }

    fn apply(&self, directive: &Directive) {
        match directive {
            Directive::Setting { name, value } => {
                if let Some(setting) = TuningSetting::named(name) {
                    // Only a later release stores a value that is refused here.
                    drop(self.set(setting, value.as_deref()));
                }
            }
            Directive::Pin { statement, outline } => {
                let logged = self.statements.entry(statement);
                let guard = &mut logged.record().history.guard;
                if guard.pinned != *outline {
                    guard.pin(outline.clone());
                    logged.replan();
                }
            }
            Directive::Accept { statement, outline } => {
                let logged = self.statements.entry(statement);
                logged.record().history.guard.accept(outline);
                logged.replan();
            }
            Directive::LeaveIndex { name } => {
                self.state().blocked_indexes.insert(name.clone(), Micros::MAX);
            }
            Directive::Trust { feature, is_trusted } => {
                let mut state = self.state();
                let trust = state.trust(*feature);
                (trust.is_trusted, trust.is_by_hand) =
                    (is_trusted.unwrap_or(trust.is_trusted), is_trusted.is_some());
                self.replan();
            }
        }
    }
}

/// Follows the directives that the cluster's leader commits. After a failure, all rows are read again with the next change.
pub(super) struct FollowDirectives<'a> {
    pub(super) tuner: &'a Tuner,
}

impl Job for FollowDirectives<'_> {
    const NAME: &'static str = "tuning directives";

    async fn due(&mut self, _: &Arc<DatabaseState>, _: &Cx) {
        std::future::poll_fn(|context| {
            *lock(&self.tuner.directives.waker) = Some(context.waker().clone());
            if self.tuner.directives.is_stale.swap(false, Ordering::SeqCst) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
    }

    async fn run(&mut self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
        self.tuner.load_directives(db, cx).await
    }
}
