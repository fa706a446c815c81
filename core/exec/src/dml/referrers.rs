//! Finds and locks the rows that refer to a key which is going away.

use super::ahead::EVENT_WINDOW;
use super::foreign::referring;
use super::inexact_keys::{referring_rows, refers_to};
use super::target::{Newest, Target};
use orrery_base::kv::{ReadMode, RowLock};
use orrery_base::{Cx, Result};
use orrery_types::catalog::{ForeignKey, KeyComparison};
use orrery_types::datum::Datum;
use std::collections::BTreeSet;

pub(super) struct Referrers<'a> {
    target: &'a Target<'a>,
    foreign_key: &'a ForeignKey,
    values: &'a [Datum],
    lock: RowLock,
    /// The keys that searches have found, of which the first `visited_count` are done.
    keys: Vec<Vec<u8>>,
    visited_count: usize,
    needs_search: bool,
}

pub(super) struct ReferringRow {
    pub(super) key: Vec<u8>,
    pub(super) row: Vec<Datum>,
    /// Another transaction committed it after the snapshot.
    pub(super) is_newer: bool,
}

impl<'a> Referrers<'a> {
    pub(super) fn new(
        target: &'a Target<'a>,
        foreign_key: &'a ForeignKey,
        values: &'a [Datum],
        lock: RowLock,
    ) -> Self {
        Referrers {
            target,
            foreign_key,
            values,
            lock,
            keys: Vec::new(),
            visited_count: 0,
            needs_search: true,
        }
    }

    /// Begins with the result of a search that was made ahead.
    pub(super) fn with_found(self, keys: Option<Vec<Vec<u8>>>) -> Self {
        Referrers { needs_search: keys.is_none(), keys: keys.unwrap_or_default(), ..self }
    }

    pub(super) async fn next(&mut self, cx: &Cx) -> Result<Option<ReferringRow>> {
        let Referrers { target, foreign_key, values, lock, .. } = *self;
        let table = target.table;
        loop {
            if self.visited_count == self.keys.len() && std::mem::take(&mut self.needs_search) {
                let mut found = match foreign_key.comparison {
                    KeyComparison::Exact => {
                        referring(cx, target.context, table, &foreign_key.columns, values).await?
                    }
                    _ => Box::pin(referring_rows(cx, target, foreign_key, values)).await?,
                };
                let visited = BTreeSet::from_iter(&self.keys);
                found.retain(|key| !visited.contains(key));
                self.keys.extend(found);
            }
            let Some(key) = self.keys.get(self.visited_count) else { return Ok(None) };
            // A check stops at the first row, and an action changes them all.
            if lock != RowLock::KeyShare
                && self.visited_count.is_multiple_of(EVENT_WINDOW)
                && target.is_sharded()
            {
                let next = self.keys[self.visited_count..].iter().take(EVENT_WINDOW);
                Box::pin(target.lock_rows_ahead(cx, next.cloned().collect(), lock)).await?;
            }
            self.visited_count += 1;
            cx.charge(256).await?;
            target.context.spill_writes(cx).await?;
            target.lock(cx, table.tree, key, lock).await?;
            // A row that got another key during the wait still refers to these values, and only a new search finds it.
            let Newest::Row(bytes, is_newer) = target.newest(cx, table.tree, key, ReadMode::Current).await?
            else {
                self.needs_search = true;
                continue;
            };
            self.needs_search |= is_newer;
            let row = target.decode(&bytes)?;
            if refers_to(table, foreign_key, &row, values)? {
                return Ok(Some(ReferringRow { key: key.clone(), row, is_newer }));
            }
        }
    }
}
