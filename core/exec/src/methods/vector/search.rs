//! Finds the candidates of a query, in segments and among pending entries.

use super::runtime::{PENDING_COUNT_MAX, VectorSettings};
use super::storage::{ADDED, Member, VectorIndex, pending_row};
use orrery_base::Result;
use orrery_vector::{Best, Estimate, Query, Rank};

/// Recall is measured for so many neighbours.
pub(super) const MEASURED_DEPTH: usize = 10;

/// A member after the score that it very probably does not fall below.
pub(crate) type Candidate = (Rank, Member);

/// The search for one query's `depth` nearest members.
pub(crate) struct Search<'q> {
    pub(super) query: &'q Query,
    pub(super) depth: usize,
    /// Probes, or `ef_search`.
    pub(super) effort: usize,
    pub(super) found: Best<Member>,
}

impl<'q> Search<'q> {
    pub(crate) fn new(query: &'q Query, depth: usize, effort: usize) -> Self {
        // Where many lists must be probed, the codes tell neighbours apart less well, too.
        let count = 8 * depth + effort.saturating_mul(effort / 64 + 1).min(1 << 14) + 32;
        Search { query, depth, effort, found: Best::new(count) }
    }

    /// `confidence` is in standard deviations.
    pub(super) fn offer(&mut self, member: &Member, estimate: Estimate, confidence: f32) {
        self.found.offer(Rank::of(estimate.score - confidence * estimate.deviation), || member.clone());
    }
}

impl VectorIndex<'_> {
    /// The least effort that was measured to reach a recall, and the recall that it had. Questions are often much further from their
    /// neighbours than stored vectors are, so it is multiplied until real queries were measured.
    pub fn effort_for(&self, recall: f64) -> Option<(usize, f64)> {
        let found = self
            .directory
            .measurements
            .iter()
            .find(|it| recall < 1.0 && f64::from(it.recall_min) / 1e4 >= recall)?;
        let factor = match self.definition.is_graph {
            _ if self.directory.was_measured_with_queries => 1,
            true => 5,
            false => 2,
        };
        Some((found.effort.saturating_mul(factor), f64::from(found.recall) / 1e4))
    }

    /// Whether a search proposes at least the `count` nearest members. Those beyond may be missing, while farther pending entries are not.
    pub(crate) fn reaches(&self, count: usize, depth: usize, effort: usize) -> bool {
        !self.definition.is_graph || self.directory.segments.is_empty() || count <= depth.max(effort)
    }

    /// The effort for the `depth` nearest members, of a query that wants `row_count` rows. `None` if it takes an exact search.
    pub(crate) fn effort(
        &self,
        query: &Query,
        settings: VectorSettings,
        row_count: usize,
        depth: usize,
    ) -> Option<usize> {
        let is_graph = self.definition.is_graph;
        let (effort, for_depth) = match if is_graph { settings.ef_search } else { settings.probes } {
            _ if !self.definition.accepts(query.bytes()) || settings.recall >= 1.0 => return None,
            _ if self.directory.segments.is_empty() => (1, depth),
            Some(given) => (given, row_count),
            None => (self.effort_for(settings.recall)?.0, MEASURED_DEPTH),
        };
        let growth = (depth as f64 / for_depth as f64).max(1.0).sqrt();
        Some((effort as f64 * if is_graph { growth * growth.sqrt() } else { growth }) as usize)
    }

    /// The candidates in order, and how many vectors there are.
    pub(crate) async fn candidates(&self, mut search: Search<'_>) -> Result<(Vec<Candidate>, usize)> {
        self.search_segments(std::slice::from_mut(&mut search)).await?;
        search.found.trim();
        let (space, mut pending_count) = (self.definition.space, 0);
        self.each_entry(&[ADDED], self.mode, &mut |entry| {
            let member = || {
                Member::new(
                    pending_row(&[entry.key_prefix, entry.key_suffix].concat()).unwrap_or_default(),
                    entry.value,
                )
            };
            search.found.offer(
                search.query.distance(entry.value).map_or(Rank::NAN, |it| Rank::of(space.score(it))),
                member,
            );
            pending_count += 1;
        })
        .await?;
        let is_slowed = pending_count >= PENDING_COUNT_MAX;
        self.runtime.record_search(
            self.at.tree(),
            search.query.bytes(),
            is_slowed,
            self.directory.was_measured_with_queries,
        );
        Ok((search.found.into_sorted(), self.directory.member_count().saturating_add(pending_count)))
    }

    pub(super) async fn search_segments(&self, searches: &mut [Search<'_>]) -> Result<()> {
        match self.definition.is_graph {
            _ if self.directory.segments.is_empty() => Ok(()),
            true => self.search_graphs(searches).await,
            false => self.search_lists(searches).await,
        }
    }
}
