//! Opens many short scans of a sharded tree before their turn, so that one round trip brings the first rows of all.

use orrery_base::kv::{Scan, Transaction};
use orrery_base::task::join_all;
use orrery_base::{Cx, Result, TreeId};
use std::collections::VecDeque;

/// The first window is small, since a LIMIT may end the statement early.
const FIRST_WINDOW: usize = 4;
/// Each scan holds a page of rows.
pub(crate) const WINDOW_MAX: usize = 128;

pub(crate) fn is_sharded(txn: &dyn Transaction, tree: TreeId) -> bool {
    txn.sharding().is_some_and(|sharding| sharding.sharded_tree(tree).is_some())
}

/// Fetches the first rows of all scans at once.
pub(crate) async fn read_ahead(cx: &Cx, scans: impl Iterator<Item = &mut Box<dyn Scan>>) -> Result<()> {
    let fetches = Vec::from_iter(scans.map(|scan| scan.read_ahead(cx)));
    join_all(fetches).await.into_iter().collect()
}

/// The next scans of an operator, in its order.
#[derive(Default)]
pub(crate) struct ScansAhead {
    opened: VecDeque<Box<dyn Scan>>,
    opened_count: usize,
}

impl ScansAhead {
    pub fn is_empty(&self) -> bool {
        self.opened.is_empty()
    }

    /// How many scans to give to [`ScansAhead::refill`].
    pub fn window(&self) -> usize {
        (3 * self.opened_count).clamp(FIRST_WINDOW, WINDOW_MAX)
    }

    pub async fn refill(&mut self, cx: &Cx, scans: Vec<Box<dyn Scan>>) -> Result<()> {
        assert!(self.is_empty(), "the earlier scans have had their turn");
        self.opened_count += scans.len();
        self.opened = scans.into();
        read_ahead(cx, self.opened.iter_mut()).await
    }

    pub fn take(&mut self) -> Option<Box<dyn Scan>> {
        self.opened.pop_front()
    }
}
