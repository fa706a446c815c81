//! The order of the queries of WITH RECURSIVE, which may name those that come later in its list.

use super::ast::CommonTable;
use orrery_types::names::is_alphanumeric;
use std::collections::{BTreeMap, BTreeSet};

/// Sorts topologically (Kahn's algorithm): each query comes after those that its text names. A cycle is cut at the first query left.
pub(super) fn by_use(tables: Vec<(CommonTable, &str)>) -> Vec<CommonTable> {
    let mut awaited = named_by_each(&tables);
    let mut users = vec![Vec::new(); tables.len()];
    for (user, named) in awaited.iter().enumerate() {
        named.iter().for_each(|&it| users[it].push(user));
    }
    let mut ready: BTreeSet<usize> = (0..tables.len()).filter(|&it| awaited[it].is_empty()).collect();
    let mut left: BTreeMap<usize, CommonTable> = tables.into_iter().map(|it| it.0).enumerate().collect();
    let mut sorted = Vec::with_capacity(left.len());
    while let Some(next) = ready.pop_first().or_else(|| left.keys().next().copied()) {
        let Some(table) = left.remove(&next) else { continue };
        let later = awaited[next].iter().map(|it| left[it].name.text.clone()).collect();
        sorted.push(CommonTable { later, ..table });
        for &user in &users[next] {
            if awaited[user].remove(&next) && awaited[user].is_empty() {
                ready.insert(user);
            }
        }
    }
    sorted
}

/// For each query, the places of the others whose names are words of its text.
fn named_by_each(tables: &[(CommonTable, &str)]) -> Vec<BTreeSet<usize>> {
    let places: BTreeMap<&str, usize> = tables.iter().map(|it| it.0.name.text.as_str()).zip(0..).collect();
    let named = |(own, text): (usize, &str)| {
        let words = text.split(|it: char| !is_alphanumeric(it) && it != '_');
        // A word may be quoted or not.
        let found = words.flat_map(|word| [places.get(word), places.get(&*word.to_ascii_lowercase())]);
        found.flatten().copied().filter(|&it| it != own).collect()
    };
    tables.iter().map(|it| it.1).enumerate().map(named).collect()
}
