//! A node borrows the rows of some ranges of keys from any other. It asks for one piece after the other; the lender reads them from one
//! snapshot, and serves one node at a time.

use super::note::{Lent, Note, Request};
use super::rows::AllRows;
use super::{Replica, State, Topic};
use crate::log::format::{Operation, operations};
use crate::pages::LostPage;
use crate::store::Store;
use orrery_base::codec::Bytes;
use orrery_base::kv::KeyRange;
use orrery_base::limits::CHUNK_BYTES_MAX;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, TreeId, buggify, probe, stored};
use orrery_raft::NodeId;
use std::ops::Bound;
use std::sync::Arc;

/// So many fit into a message, whatever their keys.
pub(super) const RANGE_COUNT_MAX: usize = 512;
/// Borrowed rows are held in memory.
const BYTES_MAX: usize = 128 << 20;
/// Ticks without an answer after which a request is sent again, and after which either side gives the loan up.
const RESEND_TICKS: u64 = 4;
const PATIENCE_TICKS: u64 = 30;

#[derive(Default)]
pub(super) struct Loans {
    /// The borrower's last request, by its loan and number, and the answer.
    pub asked: (u64, u64),
    answer: Option<Lent>,
    /// The lender's next.
    request: Option<(NodeId, Request)>,
}

/// The keys from `lower` up to `upper`, which is not among them.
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

/// Rows as operations of the log, in order, and the time at which they were so.
pub(super) struct Borrowed {
    pub operations: Vec<u8>,
    pub timestamp: Timestamp,
}

/// The lender's side of one.
struct Loan {
    to: (NodeId, u64),
    rows: AllRows,
    piece_count: u64,
    last: Lent,
}

impl State {
    pub(super) fn record_request(&mut self, from: NodeId, request: Request) {
        self.loans.request = Some((from, request));
        self.wake(Topic::Lend);
    }

    pub(super) fn record_lent(&mut self, loan: u64, number: u64, lent: Lent) {
        if self.loans.asked == (loan, number) {
            self.loans.answer = Some(lent);
            self.wake(Topic::Repair);
        }
    }
}

impl Replica {
    /// The rows at `since`; where nobody's history has those, at a later time. Errors: 57P03 when nobody lends them now; XX001 when
    /// there is nobody, or they are too many.
    pub(super) async fn borrow(&self, ranges: Vec<Range>, since: Timestamp) -> Result<Borrowed> {
        if ranges.is_empty() {
            return Ok(Borrowed { operations: Vec::new(), timestamp: since });
        }
        let mut lenders = Vec::new();
        self.with(|it| {
            lenders.extend(it.node.membership().all().into_iter().filter(|id| *id != it.node.id()))
        });
        if lenders.is_empty() {
            return Err(Error::corrupt("no other node has the rows"));
        }
        for is_exact in [true, false] {
            for &lender in &lenders {
                let loan = lock(&self.state).loans.asked.0.wrapping_add(1);
                let request = Request { loan, number: 0, ranges: ranges.clone(), since: since.0, is_exact };
                if let Some(borrowed) = self.borrow_from(lender, request).await? {
                    return Ok(borrowed);
                }
            }
        }
        Err(Error::new(SqlState::CANNOT_CONNECT_NOW, "no other node lends the rows"))
    }

    /// `None` if it refuses, or falls silent.
    async fn borrow_from(&self, lender: NodeId, mut request: Request) -> Result<Option<Borrowed>> {
        let mut bytes = Vec::new();
        loop {
            match self.ask(lender, &request).await? {
                Lent::Rows { bytes: more } if bytes.len() < BYTES_MAX => bytes.extend_from_slice(&more.0),
                Lent::Rows { .. } => return Err(Error::corrupt("the lost rows are too many to be fetched")),
                Lent::End { timestamp } => {
                    let are_rows = operations(&bytes).all(|it| matches!(it, Ok(Operation::Put { .. })));
                    return Ok(
                        are_rows.then_some(Borrowed { operations: bytes, timestamp: Timestamp(timestamp) })
                    );
                }
                Lent::Refused => return Ok(None),
            }
            (request.number, request.ranges) = (request.number + 1, Vec::new());
        }
    }

    async fn ask(&self, lender: NodeId, request: &Request) -> Result<Lent> {
        let begun = self.with(|state| {
            (state.loans.asked, state.loans.answer) = ((request.loan, request.number), None);
            state.ticks
        });
        let mut due = begun;
        let look = |state: &mut State| {
            if state.loans.answer.is_none() && state.ticks >= due {
                due = state.ticks + RESEND_TICKS;
                state.send(lender, 0, Note::Borrow { request: request.clone() });
            }
            state.loans.answer.take().or((state.ticks >= begun + PATIENCE_TICKS).then_some(Lent::Refused))
        };
        self.until(Topic::Repair, look).await
    }
}

impl Store {
    /// Runs until the node halts.
    pub(super) async fn lend_rows(self: &Arc<Self>, cx: &Cx, replica: &Replica) -> Result<()> {
        let mut current = None;
        loop {
            let end = lock(&replica.state).ticks + PATIENCE_TICKS;
            let look = |state: &mut State| match state.loans.request.take() {
                None => (state.ticks >= end).then_some(None),
                request => Some(request),
            };
            let Some((from, request)) = replica.until(Topic::Lend, look).await? else {
                // It holds a snapshot.
                current = None;
                continue;
            };
            let lent = self.lend(cx, &mut current, from, &request).await.unwrap_or_else(|_| {
                current = None;
                Lent::Refused
            });
            replica.with(|state| {
                state.send(from, 0, Note::Lend { loan: request.loan, number: request.number, lent })
            });
        }
    }

    /// Errors: 72000, 0A000 without a history, XX001, the disk's.
    async fn lend(
        self: &Arc<Self>,
        cx: &Cx,
        current: &mut Option<Loan>,
        from: NodeId,
        request: &Request,
    ) -> Result<Lent> {
        let (to, since) = ((from, request.loan), Timestamp(request.since));
        if current.as_ref().is_none_or(|it| it.to != to)
            && request.number == 0
            && self.views.published() >= since
        {
            let txn = if request.is_exact { self.begin_at(cx, since).await? } else { self.begin_reading()? };
            let rows = AllRows::within(txn, request.ranges.iter().map(Range::keys).collect())?;
            *current = Some(Loan { to, rows, piece_count: 0, last: Lent::Refused });
            if !request.is_exact {
                probe!(self.hooks, "replica: the newest rows are lent");
            }
        }
        let Some(loan) = current.as_mut().filter(|it| it.to == to) else { return Ok(Lent::Refused) };
        if request.number == loan.piece_count {
            let piece_bytes =
                if buggify!(self.hooks, "replica: small pieces") { 700 } else { CHUNK_BYTES_MAX };
            let end = Lent::End { timestamp: loan.rows.timestamp().0 };
            loan.last =
                loan.rows.next_bytes(cx, piece_bytes).await?.map_or(end, |bytes| Lent::Rows { bytes });
            loan.piece_count += 1;
        }
        // An earlier one is a late copy, whose answer nobody waits for.
        Ok(if request.number + 1 == loan.piece_count { loan.last.clone() } else { Lent::Refused })
    }
}
