//! Measures an index's recall at growing effort, against an exact search. Searches take the least effort that reaches their target.
//!
//! The queries are stored vectors, each without its own row, and recent queries of users, which may be harder. The worse group counts.

use super::builder::Builder;
use super::runtime::SAMPLE_COUNT;
use super::search::{MEASURED_DEPTH, Search};
use super::storage::{Measurement, Member};
use crate::methods::RowKey;
use orrery_base::Result;
use orrery_vector::{ExactSearch, Query, Rank};
use std::collections::BTreeMap;

/// In standard errors of the mean.
const MARGIN: f64 = 1.5;
/// The sample is too small to tell more.
const RECALL_MAX: u32 = 9950;
const EF_MAX: usize = 2000;

struct Trial {
    query: Query,
    own_row: Option<RowKey>,
    /// Of the true neighbours: their number, and the distance of the last.
    wanted_count: usize,
    radius: Rank,
    found_count: usize,
    /// The candidates that were read, and whether they are within the radius. That is fair to ties.
    checked: BTreeMap<Member, bool>,
}

impl Builder<'_> {
    /// No added entry may be pending.
    pub(super) async fn measure_recall(&mut self) -> Result<()> {
        let (mut trials, mut measurements) = (self.trials().await?, Vec::<Measurement>::new());
        let (mut effort, effort_max) = match self.index.definition.is_graph {
            true => (MEASURED_DEPTH + 1, EF_MAX.min(self.index.directory.member_count())),
            false => (1, self.index.directory.segments.len()),
        };
        let stored_count = trials.partition_point(|it| it.own_row.is_some());
        while measurements.last().is_none_or(|it| it.recall_min < RECALL_MAX && it.effort < effort_max) {
            self.run_trials(&mut trials, effort).await?;
            let (recall_min, recall) =
                recall_of(&trials[..stored_count]).min(recall_of(&trials[stored_count..]));
            measurements.push(Measurement { effort, recall, recall_min });
            effort = (effort + 1 + effort / if recall < 8000 { 2 } else { 6 }).min(effort_max);
        }
        let directory = self.directory();
        (directory.measurements, directory.unmeasured_count) = (measurements, 0);
        directory.was_measured_with_queries = stored_count < trials.len();
        Ok(())
    }

    async fn trials(&self) -> Result<Vec<Trial>> {
        let (space, runtime) = (self.index.definition.space, self.index.runtime);
        let stored = self
            .sample((self.index.directory.member_count() / 8).clamp(16, SAMPLE_COUNT))
            .await?
            .0
            .into_iter()
            .map(|it| (Some(it.0.row), it.1));
        let asked = runtime
            .take_queries(self.index.at.tree())
            .into_iter()
            .filter(|it| self.index.definition.accepts(it));
        let (own_rows, queries): (Vec<_>, Vec<_>) =
            stored.chain(asked.map(|it| (None, it))).map(|it| (it.0, Query::new(space, &it.1))).unzip();
        let (mut exact, mut scan) = (
            ExactSearch::new(space, &queries, MEASURED_DEPTH + 1, runtime.accelerator.get().cloned()),
            self.scan()?,
        );
        while let Some(vectors) = self.next_vectors(&mut scan, 64).await? {
            vectors.iter().for_each(|(member, vector)| {
                exact.offer(Some(vector), Default::default(), || member.row.clone())
            });
            self.index.at.cx.charge(vectors[0].1.len() * vectors.len() * queries.len() / 32).await?;
        }
        let trial = |own_row: Option<RowKey>, query, mut nearest: Vec<(Rank, RowKey)>| {
            nearest.retain(|it| Some(&it.1) != own_row.as_ref());
            nearest.truncate(MEASURED_DEPTH);
            Some(Trial {
                query,
                own_row,
                wanted_count: nearest.len(),
                radius: nearest.last()?.0,
                found_count: 0,
                checked: BTreeMap::new(),
            })
        };
        Ok(own_rows
            .into_iter()
            .zip(queries)
            .zip(exact.finish())
            .filter_map(|((row, query), nearest)| trial(row, query, nearest))
            .collect())
    }

    /// Those that found all their neighbours with less effort are not run again.
    async fn run_trials(&self, trials: &mut [Trial], effort: usize) -> Result<()> {
        let mut open: Vec<&mut Trial> =
            trials.iter_mut().filter(|it| it.found_count < it.wanted_count).collect();
        for trials in open.chunks_mut(32) {
            let mut searches: Vec<_> =
                trials.iter().map(|it| Search::new(&it.query, MEASURED_DEPTH, effort)).collect();
            self.index.search_segments(&mut searches).await?;
            let found: Vec<_> = searches.into_iter().map(|it| it.found.into_sorted()).collect();
            for (trial, candidates) in trials.iter_mut().zip(found) {
                let limit = Rank::of(self.index.definition.space.score(trial.radius.distance()));
                trial.found_count = 0;
                for (_, member) in &candidates[..candidates.partition_point(|it| it.0 <= limit)] {
                    if trial.found_count < trial.wanted_count && self.is_neighbour(trial, member).await? {
                        trial.found_count += 1;
                    }
                }
            }
        }
        Ok(())
    }

    async fn is_neighbour(&self, trial: &mut Trial, member: &Member) -> Result<bool> {
        if let Some(known) = trial.checked.get(member) {
            return Ok(*known);
        }
        let distance = self.vector_of(member).await?.and_then(|it| trial.query.distance(&it));
        let is_near = trial.own_row.as_ref() != Some(&member.row)
            && distance.is_some_and(|it| Rank::of(it) <= trial.radius);
        trial.checked.insert(member.clone(), is_near);
        Ok(is_near)
    }
}

/// The lower end of its confidence interval, and the mean, in ten-thousandths.
fn recall_of(trials: &[Trial]) -> (u32, u32) {
    let (missed, count) = (
        trials.iter().map(|it| 1.0 - it.found_count as f64 / it.wanted_count as f64),
        trials.len().max(1) as f64,
    );
    let mean = missed.clone().sum::<f64>() / count;
    let error = missed.map(|it| (it - mean) * (it - mean)).sum::<f64>().sqrt() / count;
    (((1.0 - mean - MARGIN * error) * 1e4) as u32, ((1.0 - mean) * 1e4) as u32)
}
