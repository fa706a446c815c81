//! What a subscriber gets of one table: the union of its publications.

use super::options::Options;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::EvalContext;
use orrery_sql::bind::RowFilter;
use orrery_sql::system::oids;
use orrery_types::catalog::publications::{Operations, Route};
use orrery_types::catalog::{Catalog, Table};
use orrery_types::changes::Relation;
use orrery_types::datum::Datum;
use std::sync::Arc;

pub(super) struct TableOutput {
    /// Of the table that the subscriber sees.
    pub(super) oid: u32,
    pub(super) table: Arc<Table>,
    /// For the name, the columns and the identity, on which all publications agree.
    pub(super) route: Route,
    publications: Vec<(Operations, Option<RowFilter>)>,
}

/// Picks one of the [`Operations`].
pub(super) type Operation = fn(Operations) -> bool;

impl Options {
    /// The id finds a publication that was renamed since the change, the name one that was dropped and created again.
    pub(super) fn includes(&self, route: &Route) -> bool {
        self.publications.iter().any(|(name, id)| *id == route.publication_id || *name == route.publication)
    }
}

impl TableOutput {
    /// Errors: 0A000 for different column lists.
    pub(super) fn new(catalog: &Catalog, relation: &Relation, options: &Options) -> Result<TableOutput> {
        let routes = || relation.routes.iter().filter(|it| options.includes(it));
        let top = routes()
            .max_by_key(|it| it.level)
            .ok_or_else(|| Error::internal("a change that is not published"))?;
        let mut publications = Vec::new();
        for route in routes().filter(|it| it.level == top.level) {
            if route.columns != top.columns {
                let message = format!(
                    "cannot use different column lists for table \"{}.{}\" in different publications",
                    top.schema, top.name
                );
                return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            publications.push((
                route.operations,
                route.filter.as_ref().map(|it| RowFilter::bind(catalog, &relation.table, it)).transpose()?,
            ));
        }
        // As in PostgreSQL, a publication of a partition adds the operations that those of its root lack.
        for Route { operations: own, filter, .. } in routes().filter(|it| it.level < top.level) {
            let adds = |pick: Operation| {
                pick(*own) && !routes().any(|it| it.level == top.level && pick(it.operations))
            };
            let added = Operations {
                insert: adds(|it| it.insert),
                update: adds(|it| it.update),
                delete: adds(|it| it.delete),
                truncate: false,
            };
            publications.push((
                added,
                filter.as_ref().map(|it| RowFilter::bind(catalog, &relation.table, it)).transpose()?,
            ));
        }
        Ok(TableOutput {
            oid: oids::of(relation.lineage[top.level]) as u32,
            table: relation.table.clone(),
            route: top.clone(),
            publications,
        })
    }

    pub(super) fn publishes(&self, operation: Operation) -> bool {
        self.publications.iter().any(|it| operation(it.0))
    }

    /// The row, if some publication sends it.
    pub(super) fn filter<'r>(
        &self,
        operation: Operation,
        row: Option<&'r [Datum]>,
        context: &EvalContext<'_>,
    ) -> Result<Option<&'r [Datum]>> {
        let Some(row) = row else { return Ok(None) };
        for (_, filter) in self.publications.iter().filter(|it| operation(it.0)) {
            if filter.as_ref().map_or(Ok(true), |it| it.passes(row, context))? {
                return Ok(Some(row));
            }
        }
        Ok(None)
    }

    /// The same table, identified by what is left of an erased row. `None`: its own identity is left.
    pub(super) fn for_erased_row(&self) -> Option<TableOutput> {
        let key = self.table.identity_key();
        (self.route.key.is_empty() || !self.route.key.iter().all(|it| key.contains(it))).then(|| {
            TableOutput {
                oid: self.oid,
                table: self.table.clone(),
                route: Route { identity: b'd', key, ..self.route.clone() },
                publications: Vec::new(),
            }
        })
    }
}
