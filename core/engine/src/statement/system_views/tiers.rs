//! `orrery.tiers`: where each table and its indexes are on this node.

use super::{ViewRows, int, layouts, text};
use crate::state::tiers::{tier_of, trees_of};
use crate::statement::environment::StatementEnvironment;
use orrery_types::datum::Datum;

pub(super) fn rows(environment: &StatementEnvironment) -> ViewRows {
    let (catalog, store) = (&environment.catalog, &environment.db.store);
    let (version, residency, problems) =
        (store.pages().current(), store.pages().residency(), store.tier_mover().tier_problems());
    let rows = layouts::visible_tables(catalog).map(|table| {
        let stored_bytes = |is_remote| -> u64 {
            let trees = trees_of(table).filter(|it| version.is_remote(*it) == is_remote);
            trees.map(|it| store.pages().tree_stats(&version, it).page_bytes).sum()
        };
        let in_pool = || trees_of(table).filter_map(|it| residency.get(&it));
        let of_objects = problems.get(&None).filter(|_| stored_bytes(true) > 0);
        let problem = trees_of(table).find_map(|it| problems.get(&Some(it))).or(of_objects);
        vec![
            text(catalog.shown_name(&table.name)),
            text(tier_of(catalog, table).name()),
            int(stored_bytes(false)),
            int(stored_bytes(true)),
            int(in_pool().map(|it| it.cached_bytes).sum::<u64>()),
            int(in_pool().map(|it| it.pinned_bytes).sum::<u64>()),
            problem.map_or(Datum::Null, text),
        ]
    });
    rows.collect()
}
