//! FROM clauses, and the names that they bring into scope.

use super::collation::Rules;
use super::marks::Mark;
use super::query::Rows;
use super::relation::{self, is_same_name, last_name, unknown_column};
use super::value::{Class, Origin, Value, quoted};
use super::{Translator, refusal, refuse_if};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use sqlparser::ast::{self, BinaryOperator, Ident, JoinConstraint, JoinOperator, TableFactor};
use std::sync::Arc;

#[derive(Clone)]
pub(super) struct Named {
    pub(super) name: String,
    pub(super) value: Value,
}

#[derive(Clone)]
pub(super) struct Relation {
    /// What the client calls it.
    pub(super) name: String,
    /// What the translation calls it.
    pub(super) alias: String,
    pub(super) columns: Vec<Named>,
}

#[derive(Clone, Default)]
pub(super) struct Scope {
    pub(super) relations: Vec<Relation>,
    /// What `*` stands for: a join's USING columns are there once.
    pub(super) columns: Vec<Named>,
    /// The items of the select list, for the clauses that may name them.
    pub(super) items: Vec<Named>,
    /// HAVING looks at the items first.
    pub(super) prefers_items: bool,
    /// The SQL of the expressions of GROUP BY.
    pub(super) groups: Vec<String>,
    pub(super) has_aggregates: bool,
    pub(super) windows: Vec<ast::NamedWindowDefinition>,
    /// What `VALUES(name)` stands for in an upsert.
    pub(super) proposed: Vec<Named>,
}

/// The column of a table that a value is, for CREATE TABLE … SELECT.
#[derive(Clone)]
pub(super) struct SourceColumn {
    pub(super) table: Arc<Table>,
    pub(super) ordinal: usize,
    /// An outer join may make it NULL.
    pub(super) is_optional: bool,
}

/// A table of a WITH clause.
pub(super) struct CommonTable {
    pub(super) name: String,
    pub(super) alias: String,
    pub(super) columns: Vec<Named>,
}

impl Scope {
    pub(super) fn of(relation: Relation) -> Scope {
        Scope { columns: relation.columns.clone(), relations: vec![relation], ..Scope::default() }
    }

    fn add(&mut self, other: Scope) -> Result<()> {
        if let Some(twice) =
            other.relations.iter().find(|new| self.relations.iter().any(|old| old.name == new.name))
        {
            return Err(Error::new(
                SqlState::DUPLICATE_ALIAS,
                format!("Not unique table/alias: '{}'", twice.name),
            ));
        }
        self.relations.extend(other.relations);
        self.columns.extend(other.columns);
        Ok(())
    }
}

/// Errors: 42702.
pub(super) fn lookup<'c>(columns: &'c [Named], name: &str) -> Result<Option<&'c Value>> {
    let mut found =
        columns.iter().filter(|column| is_same_name(&column.name, name)).map(|column| &column.value);
    match found.next() {
        Some(first) if found.any(|other| other.sql != first.sql) => {
            Err(Error::new(SqlState::AMBIGUOUS_COLUMN, format!("Column '{name}' is ambiguous")))
        }
        first => Ok(first),
    }
}

/// A table's columns, as those of `alias`.
pub(super) fn table_columns(table: &Table, alias: &str) -> Vec<Named> {
    let columns = table.visible().map(|(_, column)| {
        // The padding of the engine's CHAR would take part in comparisons.
        let cast = if matches!(column.ty, SqlType::Char(_)) { "::text" } else { "" };
        let sql = format!("{alias}.{}{cast}", quoted(&column.name));
        Named {
            name: column.name.clone(),
            value: Value { sql, class: relation::class_of(table, column), origin: Origin::Column },
        }
    });
    columns.collect()
}

/// The columns of a query, as `alias.c0`, `alias.c1` and so on.
fn numbered(columns: &[Named], alias: &str) -> Vec<Named> {
    let numbered = columns.iter().enumerate().map(|(index, column)| {
        let origin = if column.value.origin == Origin::Column { Origin::Column } else { Origin::Computed };
        Named {
            name: column.name.clone(),
            value: Value { sql: format!("{alias}.c{index}"), class: column.value.class, origin },
        }
    });
    numbered.collect()
}

/// The list that gives columns the names of [`numbered`].
pub(super) fn numbers(count: usize) -> String {
    Vec::from_iter((0..count).map(|index| format!("c{index}"))).join(", ")
}

/// Gives columns the names that an alias lists.
pub(super) fn rename(columns: &mut [Named], alias: &ast::TableAlias) -> Result<()> {
    refuse_if(
        !alias.columns.is_empty() && alias.columns.len() != columns.len(),
        "a list of too few or too many column names",
    )?;
    for (column, listed) in columns.iter_mut().zip(&alias.columns) {
        column.name.clone_from(&listed.name.value);
    }
    Ok(())
}

impl Translator<'_> {
    /// Errors: 42703, 42702.
    pub(super) fn column(&self, table: Option<&Ident>, name: &Ident) -> Result<Value> {
        for scope in self.scopes.iter().rev() {
            let relation =
                table.map(|table| scope.relations.iter().find(|relation| relation.name == table.value));
            let places: [&[Named]; 2] = match relation {
                Some(Some(relation)) => [&relation.columns, &[]],
                Some(None) => continue,
                None if scope.prefers_items => [&scope.items, &scope.columns],
                None => [&scope.columns, &scope.items],
            };
            for columns in places {
                if let Some(value) = lookup(columns, &name.value)? {
                    value.check_repeatable()?;
                    return Ok(value.clone());
                }
            }
        }
        match table {
            None if name.quote_style.is_none() => {
                self.call_without_parentheses(&name.value).ok_or_else(|| unknown_column(&name.value))?
            }
            None => Err(unknown_column(&name.value)),
            Some(table) => Err(unknown_column(&format!("{}.{}", table.value, name.value))),
        }
    }

    pub(super) fn in_scope<T>(
        &mut self,
        scope: Scope,
        translate: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.scopes.push(scope);
        let translated = translate(self);
        self.scopes.pop();
        translated
    }

    pub(super) fn scope(&mut self) -> &mut Scope {
        if self.scopes.is_empty() {
            self.scopes.push(Scope::default());
        }
        let innermost = self.scopes.len() - 1;
        &mut self.scopes[innermost]
    }

    pub(super) fn new_alias(&mut self) -> String {
        self.relation_count += 1;
        format!("t{}", self.relation_count)
    }

    /// The list without the keyword, and its scope.
    pub(super) fn tables(&mut self, tables: &[ast::TableWithJoins]) -> Result<(String, Scope)> {
        let (mut parts, mut scope) = (Vec::new(), Scope::default());
        for table in tables {
            let is_dual = matches!(&table.relation, TableFactor::Table { name, .. } if name.to_string().eq_ignore_ascii_case("dual"));
            if is_dual && tables.len() == 1 && table.joins.is_empty() {
                break;
            }
            let (sql, own) = self.joined(table)?;
            parts.push(sql);
            scope.add(own)?;
        }
        Ok((parts.join(", "), scope))
    }

    fn joined(&mut self, table: &ast::TableWithJoins) -> Result<(String, Scope)> {
        let (mut sql, mut scope) = self.factor(&table.relation)?;
        for join in &table.joins {
            let (keyword, constraint) = join_kind(&join.join_operator).ok_or_else(|| refusal(join))?;
            let (right_sql, right) = self.factor(&join.relation)?;
            let optional = match keyword {
                "LEFT JOIN" => right.relations.as_slice(),
                "RIGHT JOIN" => &scope.relations,
                _ => &[],
            };
            for column in optional.iter().flat_map(|relation| &relation.columns) {
                if let Some(source) = self.source_columns.get_mut(&column.value.sql) {
                    source.is_optional = true;
                }
            }
            let condition = self.join(&mut scope, right, constraint, keyword == "RIGHT JOIN")?;
            sql += &format!(" {keyword} {right_sql} ON {condition}");
        }
        Ok((sql, scope))
    }

    /// Adds `right` to `scope`, and returns the condition of the join.
    pub(super) fn join(
        &mut self,
        scope: &mut Scope,
        mut right: Scope,
        constraint: &JoinConstraint,
        is_right: bool,
    ) -> Result<String> {
        let shared = match constraint {
            JoinConstraint::None => return scope.add(right).map(|()| "true".to_owned()),
            JoinConstraint::On(condition) => {
                scope.add(right)?;
                return Ok(self.in_scope(scope.clone(), |translator| translator.condition(condition))?.sql);
            }
            JoinConstraint::Using(names) => {
                names.iter().map(|name| Ok(last_name(name)?.to_owned())).collect::<Result<Vec<_>>>()?
            }
            JoinConstraint::Natural => {
                let names = scope.columns.iter().map(|column| column.name.clone());
                names
                    .filter(|name| right.columns.iter().any(|other| is_same_name(&other.name, name)))
                    .collect()
            }
            JoinConstraint::UsingAlias(..) => return Err(refusal("an alias of USING")),
        };
        // MySQL lists the shared columns first, and then treats a right join as the left join of the other order.
        if is_right {
            std::mem::swap(scope, &mut right);
        }
        let mut conditions = vec!["true".to_owned()];
        for name in &shared {
            let [left, right] = [&*scope, &right]
                .map(|side| lookup(&side.columns, name)?.ok_or_else(|| unknown_column(name)));
            conditions.push(self.comparison(&BinaryOperator::Eq, left?, right?)?.sql);
        }
        let is_shared = |column: &Named| shared.iter().any(|name| is_same_name(&column.name, name));
        scope.columns.sort_by_key(|column| !is_shared(column));
        right.columns.retain(|column| !is_shared(column));
        scope.add(right)?;
        Ok(conditions.join(" AND "))
    }

    pub(super) fn factor(&mut self, factor: &TableFactor) -> Result<(String, Scope)> {
        let (sql, relation) = match factor {
            // Hints about indexes change no result.
            TableFactor::Table {
                name, alias, args: None, version: None, sample: None, partitions, ..
            } if partitions.is_empty() => {
                let (sql, mut relation) = self.named(name)?;
                if let Some(alias) = alias {
                    relation.name.clone_from(&alias.name.value);
                }
                (sql, relation)
            }
            TableFactor::Derived { lateral: false, subquery, alias: Some(alias), sample: None } => {
                let mut rows = self.query(subquery)?;
                rename(&mut rows.columns, alias)?;
                self.derived(rows, &alias.name.value)
            }
            TableFactor::NestedJoin { table_with_joins, alias: None } => {
                let (sql, scope) = self.nested(|translator| translator.joined(table_with_joins))?;
                return Ok((format!("({sql})"), scope));
            }
            _ => return Err(refusal(factor)),
        };
        Ok((sql, Scope::of(relation)))
    }

    /// A query as an item of FROM.
    pub(super) fn derived(&mut self, rows: Rows, name: &str) -> (String, Relation) {
        let alias = self.new_alias();
        let sql = format!("({}) AS {alias}({})", rows.sql, numbers(rows.columns.len()));
        (sql, Relation { name: name.to_owned(), columns: self.renumbered(&rows.columns, &alias), alias })
    }

    /// [`numbered`] columns, which keep their sources.
    fn renumbered(&mut self, inner: &[Named], alias: &str) -> Vec<Named> {
        let outer = numbered(inner, alias);
        for (inner, outer) in inner.iter().zip(&outer) {
            if let Some(source) = self.source_columns.get(&inner.value.sql).cloned() {
                self.source_columns.insert(outer.value.sql.clone(), source);
            }
        }
        outer
    }

    fn named(&mut self, name: &ast::ObjectName) -> Result<(String, Relation)> {
        let written = self.written(name)?;
        if written.schema.is_some_and(|schema| schema.eq_ignore_ascii_case("information_schema")) {
            let rows = self.information_schema(written.name)?;
            return Ok(self.derived(rows, written.name));
        }
        let alias = self.new_alias();
        let common =
            self.common_tables.iter().rev().find(|common| name.0.len() == 1 && common.name == written.name);
        let (source, columns) = match common {
            Some(common) => (common.alias.clone(), self.renumbered(&common.columns.clone(), &alias)),
            None => {
                let stored = self.find(written).ok_or_else(|| self.unknown_table(written))?;
                (relation::sql_name(self.catalog, &stored), self.stored_columns(&stored, &alias))
            }
        };
        Ok((format!("{source} AS {alias}"), Relation { name: written.name.to_owned(), alias, columns }))
    }

    /// The columns of a table or a view, as those of `alias`.
    fn stored_columns(&mut self, stored: &str, alias: &str) -> Vec<Named> {
        let catalog = self.catalog;
        let Some(view) = catalog.view(stored) else {
            let Some(table) = catalog.table(stored) else { return Vec::new() };
            self.used_tables.insert(table.id.0);
            let columns = table_columns(table, alias);
            for ((ordinal, _), column) in table.visible().zip(&columns).filter(|_| self.is_definition) {
                let source = SourceColumn { table: table.clone(), ordinal, is_optional: false };
                self.source_columns.insert(column.value.sql.clone(), source);
            }
            return columns;
        };
        self.used_tables.insert(view.id);
        let columns = view.columns.iter().enumerate().map(|(ordinal, column)| {
            let mark = self.column_comment(view.id, ordinal).unwrap_or_default();
            let class = match (
                relation::class_of_type(column.ty, Rules::named(mark).unwrap_or(Rules::Exact)),
                mark.parse(),
            ) {
                (Class::Numeric, Ok(scale)) => Class::decimal(scale),
                (Class::DateTime { .. }, Ok(precision)) => Class::DateTime { precision },
                (Class::Time { .. }, Ok(precision)) => Class::Time { precision },
                (Class::Integer, _) if mark == Mark::NotNegative.words() => Class::Unsigned,
                (class, _) => class,
            };
            Named {
                name: column.name.clone(),
                value: Value::new(format!("{alias}.{}", quoted(&column.name)), class),
            }
        });
        columns.collect()
    }
}

pub(super) fn join_kind(operator: &JoinOperator) -> Option<(&'static str, &JoinConstraint)> {
    match operator {
        JoinOperator::Join(constraint)
        | JoinOperator::Inner(constraint)
        | JoinOperator::CrossJoin(constraint)
        | JoinOperator::StraightJoin(constraint) => Some(("JOIN", constraint)),
        JoinOperator::Left(constraint) | JoinOperator::LeftOuter(constraint) => {
            Some(("LEFT JOIN", constraint))
        }
        JoinOperator::Right(constraint) | JoinOperator::RightOuter(constraint) => {
            Some(("RIGHT JOIN", constraint))
        }
        _ => None,
    }
}
