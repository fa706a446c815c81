//! Where a tree's pages are kept (`docs/operating/tiers.md`), and loading those that are pinned in memory.

use super::objects::{is_remote, pointer_offsets};
use super::{PageStore, page};
use orrery_base::{Cx, Result, TreeId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a table's owner asks for. It changes no answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tier {
    /// In the data file, and pinned in the pool.
    Memory,
    #[default]
    Cached,
    /// In the data file. Its leaves stay in the pool only briefly.
    Uncached,
    Object,
}

/// The trees that are not [`Tier::Cached`].
pub type TreeTiers = Arc<BTreeMap<TreeId, Tier>>;

impl Tier {
    const NAMES: [(Tier, &str); 4] = [
        (Tier::Memory, "memory"),
        (Tier::Cached, "cached"),
        (Tier::Uncached, "uncached"),
        (Tier::Object, "object"),
    ];

    pub fn named(name: &str) -> Option<Tier> {
        Tier::NAMES.iter().find(|it| it.1 == name).map(|it| it.0)
    }

    pub fn name(self) -> &'static str {
        Tier::NAMES[self as usize].1
    }
}

/// What the pool has of a tree, pages of older versions included.
#[derive(Clone, Copy, Debug, Default)]
pub struct Residency {
    pub cached_bytes: u64,
    /// Of these.
    pub pinned_bytes: u64,
}

impl PageStore {
    pub(crate) fn set_tiers(&self, tiers: TreeTiers) {
        self.pool.set_tiers(tiers);
    }

    /// It looks at every page of the pool.
    pub fn residency(&self) -> BTreeMap<TreeId, Residency> {
        self.pool.residency()
    }

    /// Loads and pins a tree of [`Tier::Memory`]. Returns whether all of it fits. Errors: XX001, disk errors, 57014, those of `may_go_on`.
    pub(crate) async fn pin_tree(
        &self,
        cx: &Cx,
        tree: TreeId,
        may_go_on: &(dyn Fn() -> Result<()> + Sync),
    ) -> Result<bool> {
        let version = self.current();
        let Some(root) = version.root(tree).filter(|it| !is_remote(&it.ptr)) else { return Ok(true) };
        let mut stack = vec![(root.ptr, root.height + u32::from(root.overflow_unit_count > 0))];
        while let Some((ptr, height)) = stack.pop() {
            may_go_on()?;
            cx.charge(page::HEADER_BYTES).await?;
            if height <= 1 && self.pool.keep(&ptr) {
                continue;
            }
            let page = self.read_page(cx, &ptr).await?;
            self.pool.insert(&ptr, &page, false);
            if !self.pool.keep(&ptr) {
                return Ok(false);
            }
            if height > 1 {
                let children = pointer_offsets(&page).into_iter().map(|at| page::decode_ptr(&page[at..]));
                stack.extend(children.rev().map(|it| (it, height - 1)));
            }
            cx.charge(page.len()).await?;
        }
        Ok(true)
    }
}
