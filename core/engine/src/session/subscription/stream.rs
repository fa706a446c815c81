//! Follows one table through the change log. Its place moves only when a batch of events is complete, so a cancelled read loses nothing.

use super::StreamOptions;
use super::filter::{Draft, Filter};
use super::position::Position;
use super::start::Reading;
use super::{Event, Events, Operation};
use crate::state::changes::reader::{ChangeBatch, ChangeReader};
use crate::state::changes::{Hold, Wakeup, wait_for_commit};
use crate::state::database::DatabaseState;
use crate::state::session::SessionHandle;
use crate::statement::result::Rows;
use orrery_base::kv::Transaction;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, SqlState, Timestamp};
use orrery_store::{CHANGE_TREES, Store, TreeWatch};
use orrery_types::catalog::trees;
use orrery_types::changes::ChangeKind;
use std::sync::{Arc, Mutex};

pub(super) const NOT_CAPTURED: &str = "the table has not kept its changes for all the time since";
pub(super) const TRIMMED: &str = "the changes after it are no longer kept";

pub(super) struct ChangeStream {
    table: u32,
    sends_snapshots: bool,
    store: Arc<Store>,
    watch: Mutex<Arc<TreeWatch>>,
    hold: Hold,
    place: Mutex<Place>,
    /// What is left of the snapshot that is being sent. If reading it fails, another snapshot is sent.
    snapshot: Mutex<Option<Rows>>,
    filter: Mutex<Option<Arc<Filter>>>,
}

#[derive(Clone)]
struct Place {
    reader: ChangeReader,
    /// Where the reader is. A stream that resumes within a commit reads it from its start.
    read: Position,
    delivered: Position,
    /// The last record was the table's own TRUNCATE, which covers those of its partitions.
    is_truncated: bool,
    phase: Phase,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Snapshot,
    Behind,
    CaughtUp(Timestamp),
    /// Changes are missing after what was delivered.
    Gap,
}

impl Place {
    fn new(delivered: Position, phase: Phase) -> Place {
        let read = Position { step: 0, ..delivered };
        Place { reader: ChangeReader::after(read.commit), read, delivered, is_truncated: false, phase }
    }
}

impl ChangeStream {
    pub(super) fn new(
        db: &DatabaseState,
        hold: Hold,
        start: Position,
        options: &StreamOptions,
    ) -> ChangeStream {
        hold.move_to(start.commit);
        let phase = if options.snapshot && options.from.is_none() { Phase::Snapshot } else { Phase::Behind };
        ChangeStream {
            table: start.table,
            sends_snapshots: options.snapshot,
            store: db.store.clone(),
            watch: Mutex::new(new_watch(&db.store)),
            hold,
            place: Mutex::new(Place::new(start, phase)),
            snapshot: Mutex::default(),
            filter: Mutex::default(),
        }
    }

    pub(super) fn is_due(&self) -> bool {
        !matches!(lock(&self.place).phase, Phase::CaughtUp(at) if lock(&self.watch).written_at() <= at)
    }

    pub(super) async fn wait(&self, cx: &Cx, until: Option<Micros>) -> Result<bool> {
        let Phase::CaughtUp(at) = lock(&self.place).phase else { return Ok(true) };
        let watch = lock(&self.watch).clone();
        Ok(match wait_for_commit(cx, &watch, at, until).await? {
            Wakeup::Commit => true,
            Wakeup::Expired if orrery_base::injected_bug!(cx.hooks(), StreamKeepsExpiredWatch) => true,
            Wakeup::Expired => {
                // The next read checks the privileges again, whether or not there are changes.
                lock(&self.place).phase = Phase::Behind;
                *lock(&self.watch) = new_watch(&self.store);
                true
            }
            Wakeup::Timeout => false,
        })
    }

    pub(super) async fn next(
        &self,
        session: &SessionHandle,
        cx: &Cx,
        until: Option<Micros>,
    ) -> Result<Option<Events>> {
        if !self.wait(cx, until).await? {
            return Ok(None);
        }
        let mut reading = Reading::begin(session, cx).await?;
        let filter = self.filter(&reading)?;
        let mut place = lock(&self.place).clone();
        let events = match place.phase {
            Phase::Gap => return Err(place.delivered.too_old(NOT_CAPTURED)),
            Phase::Snapshot => Box::pin(self.read_snapshot(&mut reading, &filter, &mut place)).await?,
            Phase::Behind | Phase::CaughtUp(_) => {
                self.read_changes(&mut reading, &filter, &mut place).await?
            }
        };
        self.hold.move_to(place.read.commit);
        *lock(&self.place) = place;
        Ok(Some(events))
    }

    fn filter(&self, reading: &Reading<'_>) -> Result<Arc<Filter>> {
        let mut known = lock(&self.filter);
        match known.as_ref().filter(|it| it.is_current(reading)) {
            Some(filter) => Ok(filter.clone()),
            None => Ok(known.insert(Filter::new(reading, self.table)?.into()).clone()),
        }
    }

    async fn read_snapshot(
        &self,
        reading: &mut Reading<'_>,
        filter: &Filter,
        place: &mut Place,
    ) -> Result<Events> {
        let Some(mut rows) = lock(&self.snapshot).take() else {
            let end = reading.scope.txn.change_position(reading.cx).await?;
            let rows = match reading.snapshot(&filter.table).await {
                // The table was rewritten before it was locked. The next call tries again.
                Err(error) if error.code() == SqlState::SERIALIZATION_FAILURE => {
                    return Ok(Events::without_rows(Vec::new(), None));
                }
                rows => rows?,
            };
            *lock(&self.snapshot) = Some(rows);
            *place = Place::new(place.read.after(end), Phase::Snapshot);
            return Ok(Events::without_rows(vec![Event::new(Operation::Reset)], None));
        };
        let Some(batch) = rows.pull(reading.cx).await? else {
            place.phase = Phase::Behind;
            let position = Some(place.delivered.to_string());
            return Ok(Events::without_rows(
                vec![Event { position: position.clone(), ..Event::new(Operation::Ready) }],
                position,
            ));
        };
        let events =
            (0..batch.row_count).map(|row| Event { new: Some(row), ..Event::new(Operation::Read) }).collect();
        let fields = lock(&self.snapshot).insert(rows).fields().to_vec();
        Ok(Events { fields, rows: batch, ..Events::without_rows(events, None) })
    }

    async fn read_changes(
        &self,
        reading: &mut Reading<'_>,
        filter: &Filter,
        place: &mut Place,
    ) -> Result<Events> {
        let (cx, txn) = (reading.cx, reading.scope.txn.clone());
        let batches = match place.reader.read(cx, &txn, &|it| it.lineage.contains(&self.table)).await {
            Err(error) if error.code() == SqlState::SNAPSHOT_TOO_OLD => {
                return Err(place.delivered.too_old(TRIMMED));
            }
            batches => batches?,
        };
        let is_captured = filter.table.declared.is_captured;
        if batches.is_empty() && !is_captured {
            return Err(reading.keeps_no_changes(&filter.table));
        }
        let is_at_end = is_captured && place.reader.position() >= txn.change_position(cx).await?;
        place.phase = if is_at_end { Phase::CaughtUp(txn.snapshot_timestamp()) } else { Phase::Behind };
        let mut draft = Draft::new(filter);
        self.add_events(batches, place, &mut draft);
        let events = draft.finish(reading).await?;
        Ok(Events {
            position: Some(place.delivered.to_string()),
            is_behind: !matches!(place.phase, Phase::CaughtUp(_)),
            ..events
        })
    }

    /// Stops before a record that changes the phase.
    fn add_events(&self, batches: Vec<ChangeBatch>, place: &mut Place, draft: &mut Draft<'_>) {
        for ChangeBatch { commit, changes, is_last, .. } in batches {
            let (end, count) = (place.read.after(commit.end), changes.len());
            for (index, change) in changes.into_iter().enumerate() {
                let is_own = change.relation.table.id.0 == self.table;
                if is_own && change.kind == ChangeKind::Start {
                    place.phase = Phase::Gap;
                    return;
                }
                place.is_truncated = change.kind == ChangeKind::Truncate && (is_own || place.is_truncated);
                let steps =
                    if place.is_truncated && !is_own { [None, None] } else { draft.events_of(change) };
                for (step, event) in steps.into_iter().enumerate() {
                    place.read.step += 1;
                    let Some(event) = event.filter(|_| place.read > place.delivered) else { continue };
                    if self.sends_snapshots && event.operation == Operation::Reset {
                        place.phase = Phase::Snapshot;
                        return;
                    }
                    // The end of a commit stays a valid position when that commit is trimmed.
                    place.delivered =
                        if is_last && index + 1 == count && step == 1 { end } else { place.read };
                    draft.push(Event {
                        commit_time: Some(commit.time),
                        position: Some(place.delivered.to_string()),
                        ..event
                    });
                }
            }
            if is_last {
                (place.read, place.delivered, place.is_truncated) = (end, end, false);
            }
        }
    }
}

fn new_watch(store: &Store) -> Arc<TreeWatch> {
    store.watch_trees(CHANGE_TREES.into_iter().chain([trees::TABLES, trees::ROLES, trees::SECURITY]))
}
