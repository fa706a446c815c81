//! Which trees are sharded in which way, and where users have split them.
//!
//! A restored database and a backup have ordinary trees. They keep the *former layout*, so that a cluster can shard
//! them again. The engine turns that into statements, and keeps here those that are left to run.

use super::archive::decode_sharded_tree;
use super::{MAP_EXTENSION_KEY, MAP_KEY, SHARD_MAP, SHARDED_TREES};
use crate::{Store, Txn};
use orrery_base::codec::Stored;
use orrery_base::kv::{self, KeyRange, ReadMode, Transaction};
use orrery_base::sharding::{Position, Scheme};
use orrery_base::system_trees::SystemTree;
use orrery_base::{Cx, Error, Result, TreeId};
use std::collections::BTreeMap;

pub const FORMER_LAYOUT: TreeId = SystemTree::FormerShardLayout.id();

/// The first byte of a key in [`FORMER_LAYOUT`]. A tree's id follows the second, and a number the third.
pub(super) const MAP: u8 = 0;
pub(super) const TREE: u8 = 1;
const STEP: u8 = 2;
const BOUNDARIES: u8 = 3;
/// See [`super::restore`].
pub(super) const SOURCE: u8 = 4;
pub(super) const PROGRESS: u8 = 5;
pub(super) const MAP_EXTENSION: u8 = 6;

#[derive(Default)]
pub struct ShardLayout {
    pub schemes: BTreeMap<TreeId, Scheme>,
    /// The boundaries that users have set, in order.
    pub boundaries: Vec<Position>,
    /// The number of replicas that a user has set. Only a cluster's node can read it.
    pub replica_count: Option<usize>,
}

/// A statement that is left to run.
pub struct LayoutStep {
    key: Vec<u8>,
    pub text: String,
}

impl Store {
    /// Whether a former layout, or a step of one, may be left. It reads no page.
    pub fn may_have_former_layout(&self) -> bool {
        let (view, _) = self.views.current();
        view.tree.has_rows(FORMER_LAYOUT)
            || view.layers.iter().any(|layer| layer.entry_count(FORMER_LAYOUT) > 0)
    }
}

impl Txn {
    /// The rows of [`FORMER_LAYOUT`] for a copy of this snapshot, in order. There are none without sharded trees.
    pub async fn layout_rows(&self, cx: &Cx) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let trees = kv::rows_of(cx, self, SHARDED_TREES, KeyRange::all(), ReadMode::Snapshot).await?;
        if trees.is_empty() {
            return Ok(Vec::new());
        }
        let map = kv::value_of(cx, self, SHARD_MAP, MAP_KEY, ReadMode::Snapshot).await?;
        let mut rows =
            Vec::from_iter(trees.into_iter().map(|(id, tree)| ([&[TREE], &id[..]].concat(), tree)));
        // Only a cluster's node can read a map, so a restore keeps it as it is.
        match (map, self.store.shards()) {
            (Some(map), Ok(shards)) => {
                rows.push((vec![BOUNDARIES], shards.decode_map(&map)?.pinned_boundaries().to_bytes()))
            }
            (Some(map), Err(_)) => rows.insert(0, (vec![MAP], map)),
            (None, _) => {}
        }
        let extension = kv::value_of(cx, self, SHARD_MAP, MAP_EXTENSION_KEY, ReadMode::Snapshot).await?;
        rows.extend(extension.map(|extension| (vec![MAP_EXTENSION], extension)));
        Ok(rows)
    }

    /// The present layout, or else the former one. Errors: XX001.
    pub async fn shard_layout(&self, cx: &Cx) -> Result<ShardLayout> {
        let rows = self.layout_rows(cx).await?;
        self.decode_layout(if rows.is_empty() { self.former_rows(cx).await? } else { rows })
    }

    /// Returns `None` if there is none, or if it was turned into steps.
    pub async fn former_layout(&self, cx: &Cx) -> Result<Option<ShardLayout>> {
        let rows = self.former_rows(cx).await?;
        (!rows.is_empty()).then(|| self.decode_layout(rows)).transpose()
    }

    pub async fn replace_former_layout(&self, cx: &Cx, statements: &[String]) -> Result<()> {
        for (key, _) in self.former_rows(cx).await? {
            self.delete(FORMER_LAYOUT, &key)?;
        }
        for (number, text) in (0_u32..).zip(statements) {
            self.put(FORMER_LAYOUT, &[&[STEP], &number.to_be_bytes()[..]].concat(), text.as_bytes())?;
        }
        Ok(())
    }

    pub async fn layout_steps(&self, cx: &Cx) -> Result<Vec<LayoutStep>> {
        let rows =
            kv::rows_of(cx, self, FORMER_LAYOUT, KeyRange::prefix(&[STEP]), ReadMode::Snapshot).await?;
        let decode = |(key, text): (Vec<u8>, Vec<u8>)| match String::from_utf8(text) {
            Ok(text) => Ok(LayoutStep { key, text }),
            Err(_) => Err(damaged()),
        };
        rows.into_iter().map(decode).collect()
    }

    pub fn remove_layout_step(&self, step: &LayoutStep) -> Result<()> {
        self.delete(FORMER_LAYOUT, &step.key)
    }

    async fn former_rows(&self, cx: &Cx) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let mut rows = kv::rows_of(cx, self, FORMER_LAYOUT, KeyRange::all(), ReadMode::Snapshot).await?;
        rows.retain(|(key, _)| key.first() != Some(&STEP));
        Ok(rows)
    }

    fn decode_layout(&self, rows: Vec<(Vec<u8>, Vec<u8>)>) -> Result<ShardLayout> {
        let mut layout = ShardLayout::default();
        for (key, value) in rows {
            match key.split_first() {
                Some((&TREE, id)) => {
                    let (id, tree) = decode_sharded_tree(id.to_vec(), &value)?;
                    layout.schemes.insert(id, tree.scheme);
                }
                Some((&BOUNDARIES, [])) => {
                    layout.boundaries = Stored::from_bytes(&value).ok_or_else(damaged)?
                }
                Some((&MAP, [])) => {
                    if let Ok(shards) = self.store.shards() {
                        layout.boundaries = shards.decode_map(&value)?.pinned_boundaries();
                    }
                }
                Some((&MAP_EXTENSION, [])) => {
                    if let Ok(shards) = self.store.shards() {
                        layout.replica_count = shards.decode_replica_count(&value)?;
                    }
                }
                Some((&(SOURCE | PROGRESS), [])) => {}
                _ => return Err(damaged()),
            }
        }
        Ok(layout)
    }
}

pub(super) fn damaged() -> Error {
    Error::corrupt("the former layout of shards is damaged")
}
