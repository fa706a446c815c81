//! What each commit changed: which rows, and the results of which queries.
//!
//! Both are measured from outside. The run is replayed up to each commit, and there the tables are read and the clients' queries are
//! asked again. So a dependency is as exact as the query's own predicate, and the engine needs no instrumentation.

use crate::run::History;
use crate::script::Request;
use crate::timeline::setup_count;
use crate::world::{OBSERVER, World, digest};
use orrery_base::Result;
use std::collections::{BTreeMap, BTreeSet};

/// Each costs a replay. Later ones are not looked at.
const COMMIT_COUNT_MAX: usize = 32;
const TABLES: &str = "SELECT tablename, quote_ident(schemaname) || '.' || quote_ident(tablename) FROM pg_catalog.pg_tables
    WHERE schemaname NOT IN ('pg_catalog', 'information_schema', 'orrery') AND schemaname NOT LIKE 'pg_temp%'";

/// A table's name, a row's values, and a number that tells equal rows apart.
pub(crate) type Row = (String, Vec<Option<String>>, usize);

/// An attempt to commit. An update removes a row and adds one.
pub(crate) struct Commit {
    /// The index of its event, and of the one during which it ended.
    pub event: usize,
    pub at: usize,
    pub removed: BTreeSet<Row>,
    pub added: BTreeSet<Row>,
    /// The queries whose results it changed, by event, with their digests before.
    pub changed_reads: BTreeMap<usize, u64>,
}

impl Commit {
    pub fn has_effect(&self) -> bool {
        !self.removed.is_empty() || !self.added.is_empty()
    }
}

#[derive(Default)]
struct State {
    rows: BTreeSet<Row>,
    reads: BTreeMap<usize, u64>,
}

/// The clients' commits, in the order in which they ended.
pub(crate) fn commits(history: &History<'_>) -> Result<Vec<Commit>> {
    let attempts = history.events.iter().enumerate();
    let attempts = attempts.filter(|it| it.1.role.commits && history.clients.contains(&it.1.step.actor));
    let mut ends = Vec::from_iter(attempts.filter_map(|(index, it)| Some((it.outcome.as_ref()?.at, index))));
    ends.sort_by_key(|it| (it.0, std::cmp::Reverse(it.1)));
    let (mut before, mut commits) = (state(history, setup_count(history.events))?, Vec::new());
    for (at, event) in ends.into_iter().take(COMMIT_COUNT_MAX) {
        let after = state(history, at + 1)?;
        before.reads.retain(|read, digest| after.reads.get(read).is_some_and(|it| it != digest));
        let (removed, added) = (&before.rows - &after.rows, &after.rows - &before.rows);
        commits.push(Commit { event, at, removed, added, changed_reads: before.reads });
        before = after;
    }
    Ok(commits)
}

/// What is committed after so many events.
fn state(history: &History<'_>, event_count: usize) -> Result<State> {
    let mut state = State::default();
    let mut world = World::after(
        history.origin,
        history.template,
        history.events[..event_count].iter().map(|it| &it.step),
    )?;
    if event_count > 0 {
        // The clients' locks would block queries with FOR UPDATE.
        world.restart(true)?;
    }
    for table in world.inspect(Request::plain(OBSERVER, TABLES))?.rows {
        let [Some(name), Some(path)] = &table[..] else { continue };
        let mut rows = world.inspect(Request::plain(OBSERVER, &format!("SELECT * FROM {path}")))?.rows;
        rows.sort();
        let numbered = rows.chunk_by(|a, b| a == b).flat_map(|equal| equal.iter().enumerate());
        state.rows.extend(numbered.map(|(number, row)| (name.clone(), row.clone(), number)));
    }
    for (index, event) in history.events.iter().enumerate() {
        let is_read =
            event.role.is_query && event.success().is_some() && history.clients.contains(&event.step.actor);
        let Some(request) = event.request().filter(|_| is_read) else { continue };
        // A connection for each, because one that sleeps never answers.
        let connection = OBSERVER - 1 - index as u32;
        let mut ask = || {
            world.inspect(Request::plain(connection, "BEGIN")).ok()?;
            let found = world
                .inspect(Request { call: request.call.clone(), ..Request::plain(connection, &request.sql) });
            world.inspect(Request::plain(connection, "ROLLBACK")).and(found).ok().map(|it| digest(&it))
        };
        // A result that changes by itself, as that of `now()` does, says nothing about commits.
        let (first, second) = (ask(), ask());
        state.reads.extend(first.filter(|_| first == second).map(|it| (index, it)));
    }
    Ok(state)
}
