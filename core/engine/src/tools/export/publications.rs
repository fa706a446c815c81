//! Publications. They come after the rows, so that loading a script logs no changes.

use super::syntax::{list, name, path, stored};
use orrery_types::catalog::Catalog;
use orrery_types::catalog::publications::{ListedTable, Publication};

pub(super) fn statement(catalog: &Catalog, publication: &Publication) -> String {
    let schemas = publication
        .schemas
        .iter()
        .filter_map(|id| catalog.object(*id))
        .map(|it| format!("TABLES IN SCHEMA {}", name(it.name)));
    let members =
        match list(publication.tables.iter().filter_map(|(id, it)| table(catalog, *id, it)).chain(schemas)) {
            _ if publication.has_all_tables => " FOR ALL TABLES".to_owned(),
            none if none.is_empty() => none,
            some => format!(" FOR {some}"),
        };
    let operations =
        list(publication.operations.by_name().iter().filter(|it| it.1).map(|it| it.0.to_owned()));
    let (name, via_root) = (name(&publication.name), publication.via_root);
    format!(
        "CREATE PUBLICATION {name}{members} WITH (publish = '{operations}', publish_via_partition_root = {via_root})"
    )
}

fn table(catalog: &Catalog, id: u32, listed: &ListedTable) -> Option<String> {
    let table = catalog.table_by_id(id)?;
    let mut text = format!("TABLE ONLY {}", path(catalog, &table.name));
    if let Some(columns) = &listed.columns {
        text += &format!(
            " ({})",
            list(table.visible().filter(|it| columns.contains(&it.0)).map(|it| name(&it.1.name)))
        );
    }
    if let Some(filter) = &listed.filter {
        text += &format!(" WHERE ({})", stored(catalog, filter));
    }
    Some(text)
}
