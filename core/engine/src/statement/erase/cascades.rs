//! The tables that an erasure reaches by ON DELETE CASCADE. Their past rows are found through those that they referred to. Where these
//! have left the history, by a rewrite, a dropped partition or a shorter retention, nothing tells whose the past rows were, so they all go.

use crate::statement::run::Running;
use orrery_base::kv::Transaction;
use orrery_base::{Result, Timestamp, TreeId};
use orrery_types::catalog::{Action, Catalog, ForeignKey, Table};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A foreign key by which an erasure goes on.
pub(super) struct Cascade {
    pub(super) child: Arc<Table>,
    key: ForeignKey,
    target: Arc<Table>,
}

/// Each partition of a referring table has its own.
pub(super) fn starting_at(catalog: &Catalog, named: &[Arc<Table>]) -> Vec<Cascade> {
    let mut cascades = Vec::new();
    let mut visited = BTreeSet::new();
    let mut open = named.to_vec();
    while let Some(table) = open.pop() {
        // A key that refers to a partitioned table refers to its partitions.
        for target in catalog.partition_line(&table).into_iter().filter(|target| visited.insert(target.id)) {
            for child in catalog.tables_around([target.id]) {
                let cascades_here =
                    |key: &&ForeignKey| key.target == target.id.0 && key.on_delete == Action::Cascade;
                for key in child.foreign_keys.iter().filter(cascades_here) {
                    cascades.push(Cascade { child: child.clone(), key: key.clone(), target: target.clone() });
                    open.push(child.clone());
                }
            }
        }
    }
    cascades
}

/// The referring trees whose history cannot be searched whole, each with the time from which on it can.
pub(super) async fn searchable_since(
    running: &mut Running<'_>,
    catalog: &Arc<Catalog>,
    cascades: &[Cascade],
) -> Result<BTreeMap<TreeId, Timestamp>> {
    let mut cut = BTreeMap::new();
    if !running.session.db.store.keeps_history() {
        return Ok(cut);
    }
    let context = running.context(catalog, &[], &[])?;
    let mut links = Vec::new();
    for of_target in cascades.chunk_by(|left, right| left.target.id == right.target.id) {
        let target = &of_target[0].target;
        let parts = if target.is_partitioned() { catalog.leaves(target) } else { vec![target.clone()] };
        let stored = of_target.iter().filter(|cascade| !cascade.child.is_partitioned());
        let children = Vec::from_iter(stored.map(|cascade| (&cascade.child, &cascade.key)));
        let ends = orrery_exec::last_orphan_ends(running.cx, &context, &children, (target, &parts)).await?;
        for (child, _) in children {
            let orphan_end = ends.get(&child.tree).copied().unwrap_or(Timestamp::ZERO);
            links.push((child.tree, orphan_end, parts.clone()));
        }
    }
    // What is cut from one table's history is missed by the tables that refer to it in turn.
    let mut has_changed = true;
    while std::mem::take(&mut has_changed) {
        for (child, orphan_end, parts) in &links {
            let since_of =
                |tree| cut.get(&tree).copied().map_or_else(|| running.scope.txn.versions_since(tree), Ok);
            let mut since = *orphan_end;
            for part in parts {
                since = since.max(since_of(part.tree)?);
            }
            if since > since_of(*child)? {
                cut.insert(*child, since);
                has_changed = true;
            }
        }
    }
    Ok(cut)
}
