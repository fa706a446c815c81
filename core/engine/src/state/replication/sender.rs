//! Reads a slot's changes for its subscriber, and tracks what the subscriber has done with them.

use super::authorize;
use super::options::Options;
use super::pgoutput::{ChangeMessage, Encoder};
use super::slots::{self, Claim};
use crate::state::activity::SessionActivity;
use crate::state::catalog_cache;
use crate::state::changes::make_durable;
use crate::state::changes::reader::ChangeReader;
use crate::state::database::DatabaseState;
use crate::state::settings::Settings;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Governor, Result, SqlState, Timestamp};
use orrery_expr::functions::EvalContext;
use orrery_store::{CHANGE_TREES, Lsn, TreeWatch};
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::RoleId;
use orrery_types::changes::Relation;
use std::collections::VecDeque;
use std::sync::Arc;
use std::task::Waker;

const LAG_SAMPLE_COUNT_MAX: usize = 4096;

/// A stream of changes from a slot, which nobody else can use meanwhile. After an error it may only store its position.
pub struct Sender {
    db: Arc<DatabaseState>,
    claim: Arc<Claim>,
    role: RoleId,
    reader: ChangeReader,
    encoder: Encoder,
    watch: Arc<TreeWatch>,
    /// The newest commit before the last read, if that read reached the end of the log.
    caught_up_at: Option<Timestamp>,
    /// The ends and times of commits that were sent.
    lag_samples: VecDeque<(Lsn, Micros)>,
}

/// A row of `pg_stat_replication`.
#[derive(Clone, Copy, Default)]
pub(crate) struct Progress {
    pub(crate) has_caught_up: bool,
    pub(crate) sent: Lsn,
    /// Written, flushed and applied.
    pub(crate) reported: [Lsn; 3],
    pub(crate) lags: [Option<Micros>; 3],
    pub(crate) replied_at: Option<Micros>,
}

/// What a subscriber asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamRequest {
    pub slot: String,
    /// The slot's position counts if it is later.
    pub from: Lsn,
    /// Those of `pgoutput`.
    pub options: Vec<(String, String)>,
}

impl Sender {
    /// `catalog` is the session's view. Errors: 42704, 55006, 55000, and those of the options.
    pub(crate) async fn start(
        db: &Arc<DatabaseState>,
        cx: &Cx,
        session: &SessionActivity,
        catalog: Arc<Catalog>,
        settings: Arc<Settings>,
        request: &StreamRequest,
    ) -> Result<Sender> {
        let (claim, txn) = (slots::acquire(db, cx, session, &request.slot).await?, db.snapshot()?);
        let (from, end) = (request.from.max(claim.confirmed()), txn.change_position(cx).await?);
        slots::join_timeline(db, cx, &claim.name, request.from).await?;
        if from < txn.change_floor(cx).await? {
            return Err(slots::lost(&claim.name));
        } else if from > end {
            return Err(Error::new(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                format!("requested starting point {from} is ahead of this database's position {end}"),
            )
            .with_hint(
                "If the database was restored from a backup, copy its tables to the subscriber anew.",
            ));
        }
        Ok(Sender {
            db: db.clone(),
            claim,
            role: catalog.viewer.current,
            reader: ChangeReader::after(from),
            encoder: Encoder::new(Options::parse(&catalog, &request.options)?, catalog, settings),
            watch: db.store.watch_trees(CHANGE_TREES),
            caught_up_at: None,
            lag_samples: VecDeque::new(),
        })
    }

    /// The end of the last transaction that was read whole.
    pub fn position(&self) -> Lsn {
        self.reader.position()
    }

    /// How far the subscriber has confirmed.
    pub fn confirmed(&self) -> Lsn {
        self.claim.confirmed()
    }

    pub fn is_caught_up(&self) -> bool {
        self.caught_up_at.is_some()
    }

    /// Whether there is more to read. If not, the next change wakes `waker`.
    pub fn poll_changes(&self, waker: &Waker) -> bool {
        self.caught_up_at.is_none_or(|it| self.watch.poll_after(it, waker))
    }

    /// Takes the positions that the subscriber has written, flushed and applied.
    pub fn report(&mut self, positions: [Lsn; 3], now: Micros) {
        self.confirm(positions[1]);
        let mut progress = lock(&self.claim.progress);
        let progress = progress.get_or_insert_default();
        for (stage, position) in positions.into_iter().enumerate().filter(|it| it.1 > progress.reported[it.0])
        {
            if let Some(last) = self.lag_samples.partition_point(|it| it.0 <= position).checked_sub(1) {
                progress.lags[stage] = Some(now.saturating_sub(self.lag_samples[last].1));
            }
        }
        (progress.reported, progress.replied_at) = (positions, Some(now));
        let passed_count = self.lag_samples.partition_point(|it| it.0 <= positions[1]);
        self.lag_samples.drain(..passed_count);
    }

    /// Nobody can confirm what was not sent.
    pub(crate) fn confirm(&self, position: Lsn) {
        self.claim.confirm(position.min(self.position()));
    }

    pub(crate) async fn store_position(&self, cx: &Cx) -> Result<()> {
        self.claim.store(&self.db, cx).await
    }

    /// The messages for a few hundred KB of the log. Errors: 55000 once the slot is lost; 42501, 42704 or 25006 once the role's
    /// attribute, a publication or the leadership is; those of encoding.
    pub(crate) async fn read(&mut self, cx: &Cx, governor: &Governor) -> Result<Vec<ChangeMessage>> {
        let seen = self.db.store.published();
        let (txn, catalog) = (self.db.snapshot()?, catalog_cache::newest(&self.db, cx).await?);
        authorize(&self.db, &catalog, self.role)?;
        let options = &self.encoder.options;
        options.publications.keys().try_for_each(|it| catalog.publication(it).map(drop))?;
        let is_wanted = |relation: &Relation| relation.routes.iter().any(|it| options.includes(it));
        let batches = self.reader.read(cx, &txn, &is_wanted).await.map_err(|error| match error.code() {
            SqlState::SNAPSHOT_TOO_OLD => slots::lost(&self.claim.name),
            _ => error,
        })?;
        self.caught_up_at =
            (batches.is_empty() || self.position() >= txn.change_position(cx).await?).then_some(seen);
        if let Some(last) = batches.last() {
            make_durable(&self.db, cx).await?;
            if self.lag_samples.len() == LAG_SAMPLE_COUNT_MAX {
                self.lag_samples.pop_back();
            }
            self.lag_samples.push_back((last.commit.end, last.commit.time));
        }
        self.encoder.set_catalog(catalog);
        let context = EvalContext::constant(cx.now(), cx.now(), self.encoder.settings.format, governor);
        batches.iter().try_for_each(|it| self.encoder.encode(it, &context))?;
        let mut progress = lock(&self.claim.progress);
        let progress = progress.get_or_insert_default();
        progress.sent = self.position();
        progress.has_caught_up |= self.is_caught_up();
        Ok(std::mem::take(&mut self.encoder.messages))
    }
}

impl Drop for Sender {
    fn drop(&mut self) {
        *lock(&self.claim.progress) = None;
    }
}

impl Settings {
    /// `wal_sender_timeout`
    pub fn sender_timeout_ms(&self) -> u64 {
        const NAME: &str = "wal_sender_timeout";
        self.show(NAME).and_then(|it| crate::state::settings::values::milliseconds(NAME, &it)).unwrap_or(0)
    }
}
