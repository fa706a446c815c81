//! The read lease of a shard's leader (SHARD8): the times at which it may answer reads without asking its group.
//!
//! A round of heartbeats gives a short lease, whose length every leader knows. A leader that writes anyway logs
//! a longer one with a commit, which costs no message. The next leader waits for the later of the two ends.

use super::rows::{self, DESCRIPTOR, READ_LEASE_KEY};
use super::{Leader, State};
use crate::host::READ_LEASE_MICROS;
use crate::message::{CloseTime, ReadTime, ShardResult, Stop};
use crate::router::Router;
use crate::wait::unless;
use orrery_base::time::Micros;
use orrery_base::{Cx, Timestamp, injected_bug};
use orrery_store::Txn;

/// A logged lease lasts as long as so many short ones. That is still less than an election takes.
const LOGGED_FACTOR: u64 = 10;

#[derive(Default)]
pub(super) struct ReadLease {
    /// No other leader commits at or before this time.
    pub end: Timestamp,
    /// The end of the last lease that this leader has put into a commit.
    logged_end: Timestamp,
    /// That commit is under way. A second one could overtake it.
    pub is_being_logged: bool,
}

impl State {
    /// Returns the end of a lease for the next commit to log, if half of the last one is over.
    pub(super) fn begin_logged_lease(&mut self, router: &Router) -> Option<Timestamp> {
        let length = LOGGED_FACTOR * router.config.policy.read_lease_micros;
        let lease = &mut self.read_lease;
        let is_due = later_by(self.clock, length / 2) > lease.logged_end;
        // A leader of release 0.1.0 would not wait for it.
        if !is_due || lease.is_being_logged || self.is_frozen || !router.members_are_upgraded() {
            return None;
        }
        lease.is_being_logged = true;
        lease.logged_end = later_by(self.clock, length);
        Some(lease.logged_end)
    }

    /// Gives up what a logged lease has added, so that its row can be deleted.
    pub(super) fn shorten_read_lease(&mut self, router: &Router) {
        self.read_lease.end = self.read_lease.end.min(end_of_short_lease(router, self.clock));
    }
}

impl Leader {
    /// Keeps later commits after the snapshot (SHARD2), and makes sure that no other leader has a commit that the
    /// read must see.
    pub(super) async fn confirm(&self, cx: &Cx, at: ReadTime) -> ShardResult<()> {
        let (clock, is_leased) = self.state.with(|state| {
            if !injected_bug!(cx.hooks(), ShardCommitsBelowRead) {
                state.advance_clock(at.snapshot);
            }
            (state.clock, at.snapshot <= state.read_lease.end)
        });
        if !is_leased && !injected_bug!(cx.hooks(), ShardReadsUnconfirmed) {
            self.hear_from_majority(cx).await?;
            let end = end_of_short_lease(&self.router, clock);
            self.state.with(|state| state.read_lease.end = state.read_lease.end.max(end));
        }
        Ok(())
    }

    pub(super) async fn hear_from_majority(&self, cx: &Cx) -> ShardResult<()> {
        unless(self.ended(), self.member.read_index(cx)).await.ok_or(Stop::Retry)??;
        if self.member.leading_term() == Some(self.term) { Ok(()) } else { Err(Stop::Retry) }
    }
}

/// Closes a time after the leases of all earlier leaders. `now` is a time that was closed after the election.
pub(super) async fn outlast_earlier(
    cx: &Cx,
    router: &Router,
    txn: &Txn,
    now: Timestamp,
) -> ShardResult<Timestamp> {
    let logged_end: Option<Timestamp> = rows::read(cx, txn, DESCRIPTOR, READ_LEASE_KEY).await?;
    let logged_end =
        logged_end.filter(|_| !injected_bug!(cx.hooks(), ShardIgnoresLoggedLease)).unwrap_or_default();
    // Without the wait, each election would move commit times further ahead of the clocks.
    let micros_left = logged_end.micros().saturating_sub(now.micros());
    router.sleep(cx, micros_left.clamp(READ_LEASE_MICROS, LOGGED_FACTOR * READ_LEASE_MICROS)).await?;
    let request =
        CloseTime { process: router.process, after: end_of_short_lease(router, now).max(logged_end) };
    Ok(router.ask_metadata(cx, request).await?.closed.time)
}

fn end_of_short_lease(router: &Router, start: Timestamp) -> Timestamp {
    later_by(start, router.config.policy.read_lease_micros)
}

fn later_by(time: Timestamp, micros: Micros) -> Timestamp {
    Timestamp::from_micros(time.micros() + micros)
}
