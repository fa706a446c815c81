//! `pg_get_partition_constraintdef`: what a partition's place asks of its rows, as text. Of a default partition's conditions PostgreSQL writes
//! what they share only once.

use super::oids;
use super::partitions::{typed_value, written_edge};
use crate::bind::print::{self, Style};
use orrery_types::catalog::{Bound, Catalog, Edge, PartitionKey, Partitioning, Table};

/// The condition; `None` for what is no partition, and for one that may have any row.
pub fn constraint_text(catalog: &Catalog, table: &Table) -> Option<String> {
    let (mut levels, mut partition) = (Vec::new(), table);
    while let Some(parent) = catalog.partition_parent(partition) {
        levels.push(conditions(catalog, parent, partition)?);
        partition = parent;
    }
    let all: Vec<String> = levels.into_iter().rev().flatten().collect();
    if all.is_empty() { None } else { Some(joined(all, " AND ")) }
}

fn shown(catalog: &Catalog, key: &PartitionKey) -> String {
    print::expression(catalog, &key.expression, Style::Catalog)
}

fn joined(mut parts: Vec<String>, word: &str) -> String {
    match parts.len() {
        1 => parts.remove(0),
        _ => format!("({})", parts.join(word)),
    }
}

/// What one partitioned table asks of the rows of one partition.
fn conditions(catalog: &Catalog, parent: &Table, partition: &Table) -> Option<Vec<String>> {
    let partitioning = parent.inheritance.partitioning.as_ref()?;
    let bound = partition.inheritance.bound.as_ref()?;
    if *bound != Bound::Default {
        return Some(of_bound(catalog, parent, partitioning, bound));
    }
    let others = catalog.children(parent).into_iter().filter_map(|it| it.inheritance.bound.as_ref());
    let others = others.filter(|it| **it != Bound::Default);
    let taken: Vec<String> =
        others.map(|it| joined(of_bound(catalog, parent, partitioning, it), " AND ")).collect();
    Some(if taken.is_empty() { taken } else { vec![format!("(NOT {})", joined(taken, " OR "))] })
}

fn of_bound(catalog: &Catalog, parent: &Table, partitioning: &Partitioning, bound: &Bound) -> Vec<String> {
    let keys = &partitioning.keys;
    let is_known = |key: &PartitionKey| format!("({} IS NOT NULL)", shown(catalog, key));
    match bound {
        Bound::Default => Vec::new(),
        Bound::List(values) => {
            let (key, ty) = (shown(catalog, &keys[0]), keys[0].ty);
            let known = values.iter().filter(|it| !it.is_null());
            let known: Vec<String> =
                known.map(|stored| typed_value(catalog, &written_edge(&keys[0], stored), ty)).collect();
            let has_null = known.len() < values.len();
            let among = match known.as_slice() {
                [] => return vec![format!("({key} IS NULL)")],
                [one] => format!("({key} = {one})"),
                _ => format!("({key} = ANY (ARRAY[{}]))", known.join(", ")),
            };
            match has_null {
                true => vec![format!("(({key} IS NULL) OR {among})")],
                false => vec![is_known(&keys[0]), among],
            }
        }
        Bound::Range(from, to) => {
            let ends = [end(catalog, keys, from, true), end(catalog, keys, to, false)];
            keys.iter().map(is_known).chain(ends.into_iter().flatten()).collect()
        }
        Bound::Hash(modulus, remainder) => {
            let keys: Vec<String> = keys.iter().map(|key| shown(catalog, key)).collect();
            let parent = oids::of(parent.id.0);
            let keys = keys.join(", ");
            vec![format!("satisfies_hash_partition('{parent}'::oid, {modulus}, {remainder}, {keys})")]
        }
    }
}

/// One end of a range: `a > 1 OR a = 1 AND b >= 2`.
fn end(catalog: &Catalog, keys: &[PartitionKey], edges: &[Edge], is_lower: bool) -> Option<String> {
    let (mut arms, mut equal) = (Vec::new(), Vec::new());
    for (place, (key, edge)) in keys.iter().zip(edges).enumerate() {
        let Edge::Value(value) = edge else { break };
        let (key, value) = (shown(catalog, key), typed_value(catalog, &written_edge(key, value), key.ty));
        let operator = match (is_lower, edges.get(place + 1)) {
            (true, None | Some(Edge::Min)) => ">=",
            (true, _) => ">",
            (false, Some(Edge::Max)) => "<=",
            (false, _) => "<",
        };
        let mut arm = equal.clone();
        arm.push(format!("({key} {operator} {value})"));
        arms.push(joined(arm, " AND "));
        equal.push(format!("({key} = {value})"));
    }
    if arms.is_empty() { None } else { Some(joined(arms, " OR ")) }
}
