//! The rows of `orrery.vector_indexes` and `pg_stat_progress_create_index`.

use super::activity::{known_tables, process};
use super::{ViewRows, int, text};
use crate::statement::environment::StatementEnvironment;
use orrery_base::kv::ReadMode;
use orrery_base::{Cx, Result};
use orrery_exec::methods::IndexAccess;
use orrery_exec::methods::vector::VectorIndex;
use orrery_sql::system::oids;
use orrery_types::datum::Datum;
use orrery_types::names;

pub(super) async fn indexes(environment: &StatementEnvironment, cx: &Cx) -> Result<ViewRows> {
    let (runtime, mut rows) = (&environment.db.vectors, Vec::new());
    for table in Vec::from_iter(known_tables(environment).filter(|it| !it.is_partitioned())) {
        for place in Vec::from_iter(table.vector_indexes()) {
            let index = &table.indexes[place];
            let open = VectorIndex::open(
                IndexAccess { cx, txn: &*environment.txn, table, index },
                runtime,
                ReadMode::Snapshot,
            )
            .await?;
            let ([added, removed], directory) = (open.pending_counts().await?, &open.directory);
            let measured = open.effort_for(environment.settings.vectors.recall);
            let mut row = vec![
                text(environment.catalog.shown_name(&table.name)),
                text(names::last(&index.name)),
                text(index.kind.name()),
            ];
            row.extend(
                [directory.segment_count(), directory.member_count(), added, removed]
                    .map(|it| int(it as u64)),
            );
            row.extend(
                measured.map_or([Datum::Null, Datum::Null], |it| [int(it.0 as u64), Datum::Float8(it.1)]),
            );
            row.push(int(runtime.cached_bytes(index.tree) as u64));
            rows.push(row);
        }
    }
    Ok(rows)
}

/// Rows stand for blocks, since tools compute the progress from either.
pub(super) fn builds(environment: &StatementEnvironment) -> ViewRows {
    let mut rows = Vec::new();
    for (tree, build) in environment.db.vectors.builds() {
        let Some(table) = known_tables(environment).find(|it| it.id == build.table) else { continue };
        let index = table.indexes.iter().find(|index| index.tree == tree);
        let command = if index.is_some() { "REINDEX CONCURRENTLY" } else { "CREATE INDEX" };
        let (total, done) = (build.total_count.max(build.done_count), build.done_count);
        let mut row = vec![
            process(build.session),
            Datum::Null,
            environment.db.name.as_deref().map_or(Datum::Null, text),
        ];
        row.extend([
            Datum::Int8(oids::of(table.id.0)),
            Datum::Int8(oids::of(index.map_or(tree.0, |index| index.id()))),
            text(command),
            text(build.phase),
        ]);
        row.extend([0, 0, 0, total, done, total, done, 0, 0].map(int));
        rows.push(row);
    }
    rows
}
