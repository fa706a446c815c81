//! Search through a vector index: candidates are read from the table in the order of their estimates, until no further one can be among the
//! nearest. The more of them are rejected, the deeper the index is searched.

use super::row_vectors::RowVectors;
use super::{Neighbour, Spec};
use crate::index::{Arena, prefetch_keys};
use crate::memory::Reservation;
use crate::methods::vector::{Candidate, Member, Search, VectorIndex, fingerprint};
use crate::methods::{IndexAccess, RowKey};
use orrery_base::kv::{self, ReadMode, RowRef};
use orrery_base::{Cx, Result, probe};
use orrery_vector::{Query, Rank};
use std::collections::BTreeSet;

/// An exact search is cheaper than a search for this share of the vectors, or than reading that share of the rows by their keys.
const DEPTH_SHARE: usize = 32;
const READ_SHARE: usize = 8;
/// Candidates that are read together.
const GROUP_COUNT: usize = 8;

pub(super) struct IndexRounds {
    /// Its place in the table.
    index: usize,
    vectors: RowVectors,
    rows: Arena,
    read: BTreeSet<Member>,
    /// Those that passed and were not given yet.
    waiting: Vec<Neighbour>,
    /// That of the index, once it was searched.
    vector_count: Option<usize>,
    reservation: Reservation,
}

impl IndexRounds {
    pub(super) fn new(spec: &Spec, index: usize) -> Self {
        let (vectors, reservation) = (RowVectors::new(spec), spec.place.reserve());
        IndexRounds {
            index,
            vectors,
            rows: Arena::default(),
            read: BTreeSet::new(),
            waiting: Vec::new(),
            vector_count: None,
            reservation,
        }
    }

    /// The next `count` rows after `given_count`; `None` if an exact search is to go on.
    pub(super) async fn round(
        &mut self,
        cx: &Cx,
        spec: &Spec,
        query: &Query,
        (given_count, count): (usize, usize),
    ) -> Result<Option<Vec<RowKey>>> {
        let context = &spec.place.shared.context;
        let at = IndexAccess {
            cx,
            txn: &*context.txn,
            table: &spec.table,
            index: &spec.table.indexes[self.index],
        };
        let index = VectorIndex::open(at, context.environment.vectors(), ReadMode::Snapshot).await?;
        let mut depth = self.needed_depth(given_count, count);
        while !self.is_too_deep(depth)
            && let Some(effort) =
                index.effort(query, context.environment.vector_settings(), spec.nearest.row_count, depth)
        {
            let (candidates, vector_count) = index.candidates(Search::new(query, depth, effort)).await?;
            self.vector_count = Some(vector_count);
            self.read_nearest(cx, spec, query, &candidates, count).await?;
            let needed = self.needed_depth(given_count, count);
            let reach = self.read.len() - self.waiting.len() + count;
            if self.waiting.len() >= count
                && needed <= depth + depth / 4
                && index.reaches(reach, depth, effort)
            {
                return Ok(Some(self.waiting.drain(..count).map(|it| it.1).collect()));
            }
            depth = (needed + needed / 4).max(2 * depth).min(32 * depth);
        }
        probe!(cx.hooks(), "vectors: an index scan goes on as an exact search");
        Ok(None)
    }

    /// How many of all vectors are as near as the last that is wanted, by the share of the candidates that passed so far.
    fn needed_depth(&self, given_count: usize, count: usize) -> usize {
        (given_count + count).saturating_mul(self.read.len().max(1))
            / (given_count + self.waiting.len()).max(1)
    }

    fn is_too_deep(&mut self, depth: usize) -> bool {
        let Some(vector_count) = self.vector_count else { return false };
        let is_out_of_memory =
            self.reservation.set(2 * (self.read.len() + 8 * depth) * size_of::<Candidate>());
        is_out_of_memory
            || depth > vector_count / DEPTH_SHARE + 64
            || self.read.len() > vector_count / READ_SHARE + 256
    }

    /// Leaves `waiting` sorted.
    async fn read_nearest(
        &mut self,
        cx: &Cx,
        spec: &Spec,
        query: &Query,
        candidates: &[Candidate],
        count: usize,
    ) -> Result<()> {
        let space = spec.space();
        for run in candidates.chunks(GROUP_COUNT * (count / 32 + 1)) {
            let limit =
                self.waiting.get(count - 1).map_or(Rank::NULL, |it| Rank::of(space.score(it.0.distance())));
            if run[0].0 >= limit {
                break;
            }
            let unread: Vec<&Member> = run
                .iter()
                .filter(|it| it.0 < limit && self.read.insert(it.1.clone()))
                .map(|it| &it.1)
                .collect();
            for members in unread.chunks(GROUP_COUNT) {
                self.read_rows(cx, spec, query, members).await?;
            }
            self.waiting.sort();
        }
        Ok(())
    }

    async fn read_rows(&mut self, cx: &Cx, spec: &Spec, query: &Query, members: &[&Member]) -> Result<()> {
        let (txn, tree) = (&*spec.place.shared.context.txn, spec.table.tree);
        let keys: Vec<Vec<u8>> = members.iter().map(|it| it.row.to_vec()).collect();
        prefetch_keys(txn, tree, keys.iter().map(Vec::as_slice));
        let mut found = Vec::with_capacity(keys.len());
        self.rows.clear();
        for (number, key) in keys.iter().enumerate() {
            kv::lookup_columns(
                cx,
                txn,
                tree,
                key,
                ReadMode::Snapshot,
                self.vectors.wanted_columns(),
                &mut |row| {
                    self.rows.push(row);
                    found.push(number);
                },
            )
            .await?;
        }
        spec.place.scanned(keys.len());
        cx.charge(1024 * keys.len()).await?;
        let row = |(row, number): (usize, &usize)| RowRef {
            key_prefix: &[],
            key_suffix: &keys[*number],
            value: self.rows.get(row),
        };
        self.vectors.each(
            &Vec::from_iter(found.iter().enumerate().map(row)),
            &spec.place.eval(),
            |row, vector, ahead| {
                let member = members[found[row]];
                let distance = vector
                    .filter(|it| fingerprint(it) == member.fingerprint)
                    .and_then(|it| query.distance_prefetching(it, ahead));
                self.waiting.extend(distance.map(|it| (Rank::of(it), member.row.clone())));
            },
        )
    }
}
