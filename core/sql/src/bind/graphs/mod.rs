//! Property graphs (SQL/PGQ). A graph is stored as a view ([`view`]), and GRAPH_TABLE is rewritten into an ordinary query before it is bound.
//! So privileges, row security, statistics and indexes apply as they do to joins that are written by hand.
//!
//! A pattern becomes a UNION ALL with one join for each way in which the graph's tables fit it ([`branch`]). A quantifier with a small bound
//! is unrolled; any other is a recursive query ([`search`]).

mod aggregates;
mod branch;
mod define;
mod expand;
mod model;
mod search;
mod syntax;
mod variables;
mod view;

use crate::bind::binder::Binder;
use crate::bind::queries::scope::no_table;
use model::Graph;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{Alias, GraphTable, Name, TableExpr};
use orrery_parse::walk::{Node, walk};
use orrery_types::catalog::View;
use std::sync::Arc;

impl Binder<'_> {
    /// The subquery that takes the place of GRAPH_TABLE. Errors: 42501, 42703, 42704, 54001, 0A000.
    pub(crate) fn expand_graph_table(&self, query: &GraphTable, alias: &Alias) -> Result<TableExpr> {
        let (view, graph) = self.graph(&query.graph)?;
        self.access().require_usage(&view.name)?;
        self.access().require_read(view.id)?;
        let at = query.graph.at;
        let query =
            Box::new(expand::expand(self.catalog, &self.shared.limits.governor, &graph, query.clone())?);
        Ok(TableExpr::Subquery { query, lateral: true, alias: Some(alias.clone()), at })
    }

    /// A stored definition keeps the expansion, as it keeps the columns of `*`.
    pub(crate) fn expand_graph_tables(&self, root: Node<'_>) -> Result<()> {
        let mut outcome = Ok(());
        walk(root, &mut |node| {
            if let (Node::From(item), Ok(())) = (node, &outcome)
                && let TableExpr::Graph { query, alias } = item
            {
                outcome = self.expand_graph_table(query, alias).map(|subquery| **item = subquery);
            }
        });
        outcome
    }

    /// Errors: 42P01, 42809.
    fn graph(&self, name: &Name) -> Result<(Arc<View>, Graph)> {
        let stored = self.names().stored(&name.text);
        if !self.catalog.is_taken(&stored) {
            return Err(no_table(name));
        }
        let found = self.catalog.view(&stored).and_then(|it| Some((it.clone(), view::decode(it, name.at)?)));
        found.ok_or_else(|| {
            Error::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a property graph", name.text))
                .at(name.at)
        })
    }
}
