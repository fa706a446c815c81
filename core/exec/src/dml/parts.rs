//! What the changes in WITH and the statement after them know of each other while they run as one statement.
//!
//! Invariants:
//! - CTE1: a row is changed by the first part that comes to it; the others pass it over, as PostgreSQL's do (ON CONFLICT DO UPDATE
//!   and MERGE, which may not pass over rows, fail with 21000).
//! - CTE2: foreign keys and deferrable UNIQUE constraints are held against the result of all parts: a part may refer to rows
//!   that another brings.

use super::foreign::Event;
use super::writer::RowWriter;
use crate::{ExecContext, Query};
use orrery_base::hash::hash64;
use orrery_base::task::lock;
use orrery_base::{Cx, Result, TreeId};
use orrery_plan::{Plan, Relations};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};

/// Keys, by tree.
pub(super) type Keys = Mutex<BTreeSet<(TreeId, Vec<u8>)>>;

/// Rows by tree and key, each with a hash of what was written.
type Touched = Mutex<BTreeMap<(TreeId, Vec<u8>), u64>>;

/// See the module.
#[derive(Default)]
pub struct Parts {
    /// Keys by tree of the rows that were changed (CTE1); `None` where no two parts change one table.
    touched: Option<Touched>,
    /// Keys, by tree, that rows moved away from: see [`super::Target::vacate`].
    pub(super) vacated: Keys,
    pub(super) statements: super::triggers::StatementTriggers,
    /// What is left for the end (CTE2).
    waiting: Mutex<Vec<(Arc<Relations>, VecDeque<Event>)>>,
}

impl Parts {
    /// Of a statement of which two parts change one table, or not.
    pub fn new(shares_tables: bool) -> Self {
        Parts { touched: shares_tables.then(Mutex::default), ..Parts::default() }
    }

    /// Whether changed rows are remembered.
    pub(super) fn remembers_rows(&self) -> bool {
        self.touched.is_some()
    }

    /// `row` is empty if it was deleted.
    pub(super) fn touch(&self, tree: TreeId, key: &[u8], row: &[u8]) {
        if let Some(touched) = &self.touched {
            lock(touched).insert((tree, key.to_vec()), hash64(0, row));
        }
    }

    pub(super) fn is_touched(&self, tree: TreeId, key: &[u8]) -> bool {
        self.touched.as_ref().is_some_and(|touched| lock(touched).contains_key(&(tree, key.to_vec())))
    }

    /// Whether a part has written something else than `row` there.
    pub(super) fn has_written_other(&self, tree: TreeId, key: &[u8], row: &[u8]) -> bool {
        let written =
            self.touched.as_ref().and_then(|touched| lock(touched).get(&(tree, key.to_vec())).copied());
        written.is_some_and(|hash| hash != hash64(0, row))
    }

    pub(super) fn leave(&self, relations: &Arc<Relations>, events: VecDeque<Event>) {
        lock(&self.waiting).push((relations.clone(), events));
    }

    /// Does what was left for the end. Errors: 23503, 23505; of actions, those of UPDATE and DELETE.
    pub async fn end(&self, cx: &Cx, context: &ExecContext) -> Result<()> {
        let waiting = std::mem::take(&mut *lock(&self.waiting));
        if waiting.is_empty() {
            return Ok(());
        }
        let runtime = Query::open(Arc::new(Plan::empty()), context.clone()).start(cx).await?;
        let mut has_changed_referrers = false;
        for (relations, events) in waiting {
            let mut writer = RowWriter::new(&runtime, Some(&relations));
            writer.has_changed_referrers = has_changed_referrers;
            writer.enqueue(events);
            writer.work_off(cx).await?;
            has_changed_referrers = writer.has_changed_referrers;
        }
        Ok(())
    }
}
