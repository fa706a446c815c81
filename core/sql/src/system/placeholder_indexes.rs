//! Placeholder indexes (`gin`, `gist`, …), as the catalogue shows them: like others, so that tools find and dump them.

use super::{int2, oid, oid_vector, oids, operator_classes, opt_text, types, vector};
use crate::bind::{BindSettings, Bound, bind};
use crate::ddl::{Ddl, NewIndex};
use orrery_base::{Error, Result};
use orrery_parse::ast::{PlaceholderDefinition, PlaceholderKey};
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, PlaceholderIndex, Table, full_name};
use orrery_types::datum::Datum;
use orrery_types::names::quoted;

/// A placeholder index, parsed.
pub(super) struct ParsedPlaceholder<'a> {
    pub(super) number: i64,
    /// Its stored name.
    pub(super) name: &'a str,
    stored: &'a PlaceholderIndex,
    pub(super) index: PlaceholderDefinition,
    /// Its keys, then what it includes: the ordinal where it is a column, and its text.
    pub(super) parts: Vec<(Option<usize>, String)>,
}

/// Those of a table.
pub(super) fn of(table: &Table) -> impl Iterator<Item = ParsedPlaceholder<'_>> {
    table.placeholder_indexes.iter().map(|placeholder| read(table, placeholder))
}

fn read<'a>(table: &Table, placeholder: &'a PlaceholderIndex) -> ParsedPlaceholder<'a> {
    // An older version took any text in parentheses: such an index is shown without its parts.
    let index = orrery_parse::placeholder_index(&placeholder.text).unwrap_or_default();
    let column = |name: &str| (table.visible().find(|it| it.1.name == name).map(|it| it.0), quoted(name));
    let keys = index.keys.iter().map(|key| match key {
        PlaceholderKey::Column(name) => column(&name.text),
        PlaceholderKey::Expr(text) => (None, text.clone()),
    });
    let parts = keys.chain(index.include.iter().map(|name| column(&name.text))).collect();
    ParsedPlaceholder {
        number: oids::of(placeholder.id),
        name: &placeholder.name,
        stored: placeholder,
        index,
        parts,
    }
}

impl ParsedPlaceholder<'_> {
    pub(super) fn method(&self) -> i64 {
        oids::INDEX_METHODS.iter().find(|it| it.1 == self.index.method).map_or(oids::BTREE, |it| it.0)
    }

    /// Its row of `pg_index`.
    pub(super) fn index_row(&self, catalog: &Catalog, table: &Table) -> Vec<Datum> {
        let keys = &self.parts[..self.index.keys.len()];
        let collation = |ordinal: usize| types::collation(table.columns[ordinal].ty);
        let exprs: Vec<&str> = keys.iter().filter(|it| it.0.is_none()).map(|it| it.1.as_str()).collect();
        let mut row =
            vec![oid(self.number), oid(oids::of(table.id.0)), int2(self.parts.len()), int2(keys.len())];
        let is_valid = unbuilt_gin(catalog, table, self.stored).is_none_or(|it| it.is_ok());
        // From `indisunique` to `indisreplident`: it is immediate, ready and live.
        row.extend(
            [false, false, false, false, true, false, is_valid, false, true, true, false].map(Datum::Bool),
        );
        row.extend([
            vector(self.parts.iter().map(|it| it.0.map_or(0, |ordinal| table.column_number(ordinal)))),
            oid_vector(keys.iter().map(|it| it.0.map_or(0, collation))),
            oid_vector(keys.iter().zip(&self.index.classes).map(|(key, class)| {
                let ty = key.0.map_or(SqlType::Unknown, |ordinal| table.columns[ordinal].ty);
                operator_classes::number(self.method(), class.as_deref(), ty)
            })),
            vector(keys.iter().map(|_| 0)),
            opt_text((!exprs.is_empty()).then(|| exprs.join(", "))),
            opt_text(self.index.predicate.as_deref()),
        ]);
        row
    }
}

/// Binds a placeholder's text, if it is a GIN index of an earlier release: the index of the table, then those of its partitions.
pub fn unbuilt_gin(
    catalog: &Catalog,
    table: &Table,
    index: &PlaceholderIndex,
) -> Option<Result<TableIndexes>> {
    let text = &index.text;
    text.starts_with("USING gin ").then(|| {
        if index.has_failed {
            return Err(Error::new(
                orrery_base::SqlState::DATA_EXCEPTION,
                "its expression or key failed for a row",
            ));
        }
        let parsed =
            orrery_parse::statements(&format!("CREATE INDEX ON {} {text}", full_name(catalog, &table.name)))?;
        let catalog = Catalog { viewer: Default::default(), path: None, ..catalog.clone() };
        match parsed.first().map(|it| bind(it, &catalog, &[], BindSettings::default())).transpose()? {
            Some(Bound::Ddl(Ddl::CreateIndex(indexes))) => Ok(indexes),
            _ => Err(Error::corrupt("an index's definition cannot be read")),
        }
    })
}

type TableIndexes = Vec<(std::sync::Arc<Table>, NewIndex)>;
