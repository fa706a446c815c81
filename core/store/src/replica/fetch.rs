//! Repair requests: a node fetches the rows of some key ranges from a peer.
//!
//! The node requests one chunk after another. The peer reads all chunks from one MVCC snapshot, and serves
//! one node at a time.

use super::Replicator;
use super::message::{PeerMessage, RepairRequest, RepairResponse};
use super::rows::AllRows;
use super::{Replica, State, Topic};
use crate::log::format::{Operation, operations};
use crate::pages::LostPage;
use orrery_base::codec::Bytes;
use orrery_base::kv::KeyRange;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, TreeId, buggify, probe, stored};
use orrery_raft::NodeId;
use std::ops::Bound;

/// The maximum number of ranges in a request. That many fit into a message even with the longest keys.
pub(super) const RANGE_COUNT_MAX: usize = 512;
/// The limit on fetched rows, which are held in memory.
const BYTES_MAX: usize = 128 << 20;
/// Ticks without a response after which a request is sent again.
const RESEND_TICKS: u64 = 4;
/// A slow link carries a response of this size before the request is sent again.
const RESPONSE_BYTES_MAX: usize = 32 << 10;
/// Ticks without a message after which either side gives up.
const TIMEOUT_TICKS: u64 = 30;

#[derive(Default)]
pub(super) struct Fetches {
    /// The last request that this node sent.
    pub asked: RequestId,
    /// The response to it, until the repair task takes it.
    answer: Option<RepairResponse>,
    /// A peer's request that this node serves next.
    request: Option<(NodeId, RepairRequest)>,
}

/// Identifies a request: the fetch that it belongs to, and the chunk that it asks for.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct RequestId {
    pub fetch: u64,
    pub number: u64,
}

/// The keys from `lower` (inclusive) to `upper` (exclusive).
#[derive(Clone, Debug)]
pub(super) struct Range {
    pub tree: u32,
    pub lower: Bytes,
    pub upper: Option<Bytes>,
}
stored!(Range { tree, lower, upper });

impl Range {
    pub fn of(page: &LostPage) -> Range {
        let bytes = |key: &Vec<u8>| Bytes(key[..].into());
        Range { tree: page.tree.0, lower: bytes(&page.lower), upper: page.upper.as_ref().map(bytes) }
    }

    fn keys(&self) -> (TreeId, KeyRange) {
        let end = self.upper.as_ref().map_or(Bound::Unbounded, |it| Bound::Excluded(it.0.to_vec()));
        (TreeId(self.tree), KeyRange { start: Bound::Included(self.lower.0.to_vec()), end })
    }
}

/// Fetched rows, encoded as log operations in key order, and the timestamp at which the peer read them.
pub(super) struct FetchedRows {
    pub operations: Vec<u8>,
    pub timestamp: Timestamp,
}

/// The serving side of a fetch.
struct ServedFetch {
    /// The requesting node, and its id for the fetch.
    to: (NodeId, u64),
    rows: AllRows,
    chunk_count: u64,
    last: RepairResponse,
}

impl State {
    pub(super) fn record_request(&mut self, from: NodeId, request: RepairRequest) {
        self.fetches.request = Some((from, request));
        self.wake(Topic::ServeRepair);
    }

    pub(super) fn record_response(&mut self, fetch: u64, number: u64, response: RepairResponse) {
        if self.fetches.asked == (RequestId { fetch, number }) {
            self.fetches.answer = Some(response);
            self.wake(Topic::Repair);
        }
    }
}

impl Replica {
    /// Fetches the rows as of `since`, or as of a later timestamp if no peer's history reaches back that far.
    /// Errors: 57P03 if no peer serves them now; XX001 if there is no peer or the rows are too large.
    pub(super) async fn fetch_rows(&self, ranges: Vec<Range>, since: Timestamp) -> Result<FetchedRows> {
        assert!(ranges.len() <= RANGE_COUNT_MAX, "a repair request fits into a message");
        if ranges.is_empty() {
            return Ok(FetchedRows { operations: Vec::new(), timestamp: since });
        }
        let mut peers = Vec::new();
        self.with(|it| peers.extend(it.node.membership().all().into_iter().filter(|id| *id != it.node.id())));
        if peers.is_empty() {
            return Err(Error::corrupt("no other node has the rows"));
        }
        for is_exact in [true, false] {
            for &peer in &peers {
                let fetch = lock(&self.state).fetches.asked.fetch.wrapping_add(1);
                let request =
                    RepairRequest { fetch, number: 0, ranges: ranges.clone(), since: since.0, is_exact };
                if let Some(fetched) = self.fetch_from(peer, request).await? {
                    return Ok(fetched);
                }
            }
        }
        Err(Error::new(SqlState::CANNOT_CONNECT_NOW, "no other node serves the rows"))
    }

    /// Returns `None` if the peer refuses or stops responding.
    async fn fetch_from(&self, peer: NodeId, mut request: RepairRequest) -> Result<Option<FetchedRows>> {
        let mut bytes = Vec::new();
        loop {
            match self.ask(peer, &request).await? {
                RepairResponse::Rows { bytes: more } if bytes.len() < BYTES_MAX => {
                    bytes.extend_from_slice(&more.0)
                }
                RepairResponse::Rows { .. } => {
                    return Err(Error::corrupt("the lost rows are too many to be fetched"));
                }
                RepairResponse::End { timestamp } => {
                    let are_rows = operations(&bytes).all(|it| matches!(it, Ok(Operation::Put { .. })));
                    return Ok(are_rows
                        .then_some(FetchedRows { operations: bytes, timestamp: Timestamp(timestamp) }));
                }
                RepairResponse::Refused => return Ok(None),
            }
            (request.number, request.ranges) = (request.number + 1, Vec::new());
        }
    }

    async fn ask(&self, peer: NodeId, request: &RepairRequest) -> Result<RepairResponse> {
        assert!(request.number == 0 || request.ranges.is_empty(), "only the first request names the ranges");
        let begun = self.with(|state| {
            (state.fetches.asked, state.fetches.answer) =
                (RequestId { fetch: request.fetch, number: request.number }, None);
            state.ticks
        });
        let mut due = begun;
        let look = |state: &mut State| {
            if state.fetches.answer.is_none() && state.ticks >= due {
                due = state.ticks + RESEND_TICKS;
                state.send(peer, 0, PeerMessage::RepairRequest { request: request.clone() });
            }
            state
                .fetches
                .answer
                .take()
                .or((state.ticks >= begun + TIMEOUT_TICKS).then_some(RepairResponse::Refused))
        };
        self.until(Topic::Repair, look).await
    }
}

impl Replicator<'_> {
    /// The background task that serves peers' repair requests. Runs until the node halts.
    pub(super) async fn serve_repairs(self, cx: &Cx, replica: &Replica) -> Result<()> {
        let mut current = None;
        loop {
            let end = lock(&replica.state).ticks + TIMEOUT_TICKS;
            let look = |state: &mut State| match state.fetches.request.take() {
                None => (state.ticks >= end).then_some(None),
                request => Some(request),
            };
            let Some((from, request)) = replica.until(Topic::ServeRepair, look).await? else {
                // Drop an idle fetch, because it pins a snapshot.
                current = None;
                continue;
            };
            let response = self.serve_repair(cx, &mut current, from, &request).await.unwrap_or_else(|_| {
                current = None;
                RepairResponse::Refused
            });
            replica.with(|state| {
                state.send(
                    from,
                    0,
                    PeerMessage::RepairResponse { fetch: request.fetch, number: request.number, response },
                )
            });
        }
    }

    /// Errors: 72000, 0A000 if the store keeps no history, XX001, disk errors.
    async fn serve_repair(
        self,
        cx: &Cx,
        current: &mut Option<ServedFetch>,
        from: NodeId,
        request: &RepairRequest,
    ) -> Result<RepairResponse> {
        let (to, since) = ((from, request.fetch), Timestamp(request.since));
        if current.as_ref().is_none_or(|it| it.to != to)
            && request.number == 0
            && self.store.views.published() >= since
        {
            let txn = if request.is_exact {
                self.store.shared().begin_at(cx, since).await?
            } else {
                self.store.begin_reading()?
            };
            let rows = AllRows::within(txn, request.ranges.iter().map(Range::keys).collect())?;
            *current = Some(ServedFetch { to, rows, chunk_count: 0, last: RepairResponse::Refused });
            if !request.is_exact {
                probe!(self.store.hooks, "replica: a repair gets the newest rows");
            }
        }
        let Some(fetch) = current.as_mut().filter(|it| it.to == to) else {
            return Ok(RepairResponse::Refused);
        };
        if request.number == fetch.chunk_count {
            let chunk_bytes =
                if buggify!(self.store.hooks, "replica: small pieces") { 700 } else { RESPONSE_BYTES_MAX };
            let end = RepairResponse::End { timestamp: fetch.rows.timestamp().0 };
            fetch.last = fetch
                .rows
                .next_bytes(cx, chunk_bytes)
                .await?
                .map_or(end, |bytes| RepairResponse::Rows { bytes });
            fetch.chunk_count += 1;
        }
        // A request for an earlier chunk is a delayed duplicate, and nobody waits for its response.
        Ok(if request.number + 1 == fetch.chunk_count { fetch.last.clone() } else { RepairResponse::Refused })
    }
}
