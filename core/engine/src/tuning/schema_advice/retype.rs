//! Writes the statement that changes a column's type (ADVICE2), or names what depends on the old type.

use super::Advice;
use super::text_forms::Form;
use orrery_sql::bind::print::{self, Style};
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Column, Index, Node, Table, full_name};
use orrery_types::names::quoted;
use std::collections::BTreeMap;

#[derive(Clone, Copy)]
pub(super) enum Change {
    /// From text.
    Parse(Form),
    /// From floating point to `numeric`.
    Exact,
    Narrow(&'static str),
    Widen(SqlType),
}

pub(super) struct Retyper<'a> {
    pub(super) catalog: &'a Catalog,
    dependents: BTreeMap<Node, Vec<Node>>,
}

impl<'a> Retyper<'a> {
    pub(super) fn new(catalog: &'a Catalog) -> Self {
        let mut dependents = BTreeMap::<_, Vec<_>>::new();
        catalog
            .dependencies()
            .into_iter()
            .for_each(|it| dependents.entry(it.on).or_default().push(it.dependent));
        Retyper { catalog, dependents }
    }

    pub(super) fn advice(
        &self,
        table: &Table,
        ordinal: usize,
        change: Change,
        mut evidence: String,
    ) -> Advice {
        let (column, partitions) = (&table.columns[ordinal], self.catalog.descendants(table));
        let mut family = [table].into_iter().chain(partitions.iter().map(|it| &**it));
        let obstacle = family.find_map(|it| self.obstacle(it, column, change));
        evidence.extend(
            obstacle.iter().map(|it| format!("; {it} depends on its type and must be changed first")),
        );
        let kind = match change {
            Change::Parse(_) | Change::Exact => "wrong type",
            Change::Narrow(_) => "wide type",
            Change::Widen(_) => "narrow reference",
        };
        let statement = obstacle.is_none().then(|| self.statement(table, column, change));
        Advice { kind, column: Some(column.name.clone()), evidence, statement }
    }

    fn statement(&self, table: &Table, column: &Column, change: Change) -> String {
        let name = quoted(&column.name);
        // A value that would not come back the same makes the cast fail.
        let checked = |ty: &str, condition: String| {
            format!(
                "{ty} USING (CASE WHEN {condition} THEN {name}::text ELSE 'would change: ' || {name} END)::{ty}"
            )
        };
        let ty = match change {
            Change::Parse(form) => checked(form.names().0, form.condition(&name)),
            Change::Exact => checked("numeric", format!("{name}::text::{} = {name}", column.ty)),
            Change::Narrow(ty) => ty.to_owned(),
            Change::Widen(ty) => ty.to_string(),
        };
        let (table, alter) = (full_name(self.catalog, &table.name), format!("ALTER COLUMN {name}"));
        match (change, self.default_literal(column)) {
            (Change::Parse(_), Some(default)) => {
                format!(
                    "ALTER TABLE {table} {alter} DROP DEFAULT, {alter} TYPE {ty}, {alter} SET DEFAULT '{default}'"
                )
            }
            _ => format!("ALTER TABLE {table} {alter} TYPE {ty}"),
        }
    }

    /// What in one table or partition would refuse the change, or mean something else after it. `column` is the root's.
    fn obstacle(&self, table: &Table, column: &Column, change: Change) -> Option<String> {
        let (id, ordinal) = (table.id.0, table.column(&column.name)?);
        let (own, widens) = (&table.columns[ordinal], matches!(change, Change::Widen(_)));
        let follows = |node: &&Node| match (node, change) {
            (Node::Default(..), Change::Parse(form)) => {
                let default = self.default_literal(own).and_then(|it| Form::of(&it)?.union(form));
                own.default == column.default && default.is_some_and(|it| it.names() == form.names())
            }
            (Node::Default(..), Change::Narrow(_)) => {
                self.default_literal(own).is_some_and(|it| it.parse::<i16>().is_ok())
            }
            (Node::Default(..), _) | (Node::Check(..), Change::Exact) => true,
            (Node::Check(..) | Node::ForeignKey(..), _) => widens,
            (Node::Index(_, name), _) => {
                table.indexes.iter().any(|it| it.name == *name && (widens || is_plain(table, it)))
            }
            _ => false,
        };
        let stores_rows = |node: &&Node| {
            matches!(node, Node::Column(..)) || self.catalog.types.contains_key(&node.object())
        };
        let of = |node: Node| self.dependents.get(&node).into_iter().flatten();
        let node = of(Node::Column(id, ordinal))
            .find(|it| !follows(it))
            .or_else(|| of(Node::Object(id)).find(stores_rows))?;
        Some(if *node == Node::Object(id) {
            "the partition key".to_owned()
        } else {
            self.catalog.describe_node(node)
        })
    }

    /// The default as it is written, without quotes and a cast to text.
    fn default_literal(&self, column: &Column) -> Option<String> {
        let written = print::expression(self.catalog, column.default.as_ref()?, Style::Script);
        Some(
            written
                .trim_end_matches("::text")
                .trim_end_matches("::character varying")
                .trim_matches('\'')
                .to_owned(),
        )
    }
}

/// An index that means the same for any type. An automatic one is dropped with the change.
fn is_plain(table: &Table, index: &Index) -> bool {
    index.is_automatic()
        || index.kind.is_ordered()
            && index.declared.keys.is_empty()
            && index.columns.iter().all(|it| !table.columns[it.ordinal].hidden)
}
