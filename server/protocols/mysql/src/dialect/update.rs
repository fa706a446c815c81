//! UPDATE and DELETE, and the assignments of an upsert.

use super::from::{Relation, Scope, join_kind, table_columns};
use super::functions::time::now;
use super::marks::Mark;
use super::relation::{self, last_name};
use super::value::{Class, Origin, Value, quoted};
use super::{Action, Script, Step, Translator, counter, refusal, refuse_if, single};
use crate::sql::literal;
use orrery_base::{Error, Result};
use orrery_types::catalog::{self, Table};
use sqlparser::ast::{self, AssignmentTarget, Expr, TableFactor};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The table that a statement changes.
pub(super) struct Target {
    pub(super) table: Arc<Table>,
    /// Quoted.
    pub(super) name: String,
    pub(super) relation: Relation,
}

impl Target {
    /// The step of [`counter::advance`]. `None` without an AUTO_INCREMENT column.
    pub(super) fn advance_counter(&self, largest: Option<i64>) -> Option<Step> {
        let column = &self.table.columns[relation::counter(&self.table)?];
        Some(Step::Run(counter::advance(&self.name, &column.name, largest)))
    }
}

/// A translated SET clause.
pub(super) struct Assignments {
    pub(super) sql: String,
    /// The ordinals of the columns.
    pub(super) columns: Vec<usize>,
}

impl Assignments {
    /// A condition for RETURNING: whether the row differs from what it was. MySQL counts only such rows.
    pub(super) fn has_changed(&self, table: &Table) -> String {
        let [old, new] = ["old", "new"].map(|row| {
            let field = |&ordinal: &usize| {
                format!("{row}.{}::text COLLATE \"C\"", quoted(&table.columns[ordinal].name))
            };
            Vec::from_iter(self.columns.iter().map(field)).join(", ")
        });
        format!("({old}) IS DISTINCT FROM ({new})")
    }
}

pub(super) fn is_default(expr: &Expr) -> bool {
    matches!(expr, Expr::Identifier(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("DEFAULT"))
}

/// A [`Step::Count`] of a change. `returning` gives each row's weight in the count, its generated id, and its id if that was given or an upsert has changed the row.
pub(super) fn counted(change: &str, returning: &str) -> String {
    format!(
        "WITH changed(weight, id, known_id) AS ({change} RETURNING {returning}) SELECT sum(weight)::bigint, min(id::bigint), \
         (array_agg(known_id::bigint) FILTER (WHERE known_id IS NOT NULL))[count(known_id)::int] FROM changed"
    )
}

impl Translator<'_> {
    pub(super) fn target(
        &mut self,
        name: &ast::ObjectName,
        alias: Option<&ast::TableAlias>,
    ) -> Result<Target> {
        let written = self.written(name)?;
        let table = self.table_to_change(written)?;
        let own_alias = self.new_alias();
        self.used_tables.insert(table.id.0);
        let relation = Relation {
            name: alias.map_or(written.name, |alias| &alias.name.value).to_owned(),
            columns: table_columns(table, &own_alias),
            alias: own_alias,
        };
        Ok(Target { table: table.clone(), name: self.name_of(table), relation })
    }

    fn target_of(&mut self, factor: &TableFactor) -> Result<Target> {
        match factor {
            TableFactor::Table { name, alias, args: None, partitions, .. } if partitions.is_empty() => {
                self.target(name, alias.as_ref())
            }
            _ => Err(refusal(factor)),
        }
    }

    pub(super) fn update(&mut self, update: &ast::Update) -> Result<Action> {
        refuse_if(
            update.from.is_some()
                || update.returning.is_some()
                || update.or.is_some()
                || update.output.is_some(),
            "this clause of UPDATE",
        )?;
        self.is_strict = true;
        let target = self.target_of(&update.table.relation)?;
        let (mut scope, mut joined, mut conditions) =
            (Scope::of(target.relation.clone()), Vec::new(), Vec::new());
        for join in &update.table.joins {
            let Some(("JOIN", constraint)) = join_kind(&join.join_operator) else {
                return Err(refusal("UPDATE with an outer join"));
            };
            let (sql, right) = self.factor(&join.relation)?;
            joined.push(sql);
            conditions.push(self.join(&mut scope, right, constraint, false)?);
        }
        refuse_if(!joined.is_empty() && update.limit.is_some(), "UPDATE with a join and LIMIT")?;
        self.scopes.push(scope);
        conditions.push(self.chosen(
            &target,
            update.selection.as_ref(),
            &update.order_by,
            update.limit.as_ref(),
        )?);
        let order = self.order(&update.order_by)?;
        let used_before = std::mem::take(&mut self.used_tables);
        let assignments = self.assignments(&target, &update.assignments, joined.is_empty())?;
        let reads_own_table =
            relation::tables_below(self.catalog, &self.used_tables).contains(&target.table.id.0);
        self.used_tables.extend(used_before);
        let is_assigned = |ordinal: &usize| assignments.columns.contains(ordinal);
        self.check_cascades(&target.table, |key| {
            key.target_columns.iter().any(is_assigned).then_some(key.on_update)
        })?;
        let from = if joined.is_empty() { String::new() } else { format!(" FROM {}", joined.join(", ")) };
        let head = format!(
            "UPDATE {} AS {} SET {}{from} WHERE ",
            target.name, target.relation.alias, assignments.sql
        );
        let condition = conditions.join(" AND ");
        let moves_counter = relation::counter(&target.table).is_some_and(|counter| is_assigned(&counter));
        // The order only matters where one row frees a key for the next, as in `SET place = place + 1 ORDER BY place DESC`.
        let is_ordered = !order.is_empty()
            && joined.is_empty()
            && relation::unique_keys(&target.table)?.iter().flatten().any(is_assigned);
        // Each row would see the changes of those before it.
        refuse_if(
            is_ordered && reads_own_table,
            "an ordered UPDATE of a key whose values read their own table",
        )?;
        if self.session.counts_found_rows && !moves_counter && !is_ordered {
            return Ok(single(head + &condition));
        }
        let weight = if self.session.counts_found_rows {
            "true".to_owned()
        } else {
            assignments.has_changed(&target.table)
        };
        let step = move |condition: &str| {
            Step::Count(counted(&format!("{head}{condition}"), &format!("({weight})::int, NULL, NULL")))
        };
        let mut steps = vec![if is_ordered {
            each_in_order(&target, &condition, &order, step)
        } else {
            step(&condition)
        }];
        steps.extend(target.advance_counter(None).filter(|_| moves_counter));
        Ok(Action::Script(Script { steps, ..Script::default() }))
    }

    /// The condition for the rows of a WHERE, ORDER BY and LIMIT. The innermost scope has the target.
    fn chosen(
        &mut self,
        target: &Target,
        filter: Option<&Expr>,
        order: &[ast::OrderByExpr],
        limit: Option<&Expr>,
    ) -> Result<String> {
        let condition =
            filter.map_or(Ok("true".to_owned()), |filter| Ok::<_, Error>(self.condition(filter)?.sql))?;
        if limit.is_none() {
            return Ok(condition);
        }
        // The subquery uses the target's alias again, so the translated expressions mean its own rows.
        let (key, order, limit) = (
            row_key(&target.table, &target.relation.alias),
            self.order(order)?,
            self.row_count("LIMIT", limit)?,
        );
        Ok(format!(
            "({key}) IN (SELECT {key} FROM {} AS {} WHERE {condition}{order}{limit} FOR UPDATE)",
            target.name, target.relation.alias
        ))
    }

    /// Without a join MySQL assigns `in_order`, so a value sees the assignments before it. The innermost scope has the target.
    pub(super) fn assignments(
        &mut self,
        target: &Target,
        assignments: &[ast::Assignment],
        in_order: bool,
    ) -> Result<Assignments> {
        let table = &target.table;
        let mut values = BTreeMap::new();
        for assignment in assignments {
            let AssignmentTarget::ColumnName(name) = &assignment.target else {
                return Err(refusal(assignment));
            };
            let owner = name.0.iter().rev().nth(1).and_then(|part| part.as_ident());
            refuse_if(
                owner.is_some_and(|owner| owner.value != target.relation.name),
                "a change of a table that is not the first",
            )?;
            let ordinal = relation::ordinal(table, last_name(name)?)?;
            let column = &table.columns[ordinal];
            let value = match is_default(&assignment.value) {
                true => default_of(target, column)?,
                false => {
                    self.expression(&assignment.value).and_then(|value| self.stored(&value, table, column))?
                }
            };
            let scope = self.scope();
            let visible = scope
                .relations
                .iter_mut()
                .flat_map(|relation| &mut relation.columns)
                .chain(&mut scope.columns);
            let current = values
                .get(&ordinal)
                .or_else(|| Some(&target.relation.columns.iter().find(|own| own.name == column.name)?.value));
            for named in visible.filter(|named| {
                in_order
                    && named.name == column.name
                    && current.is_some_and(|current: &Value| current.sql == named.value.sql)
            }) {
                // Its collation is now the column's, whatever the engine derives.
                named.value = Value {
                    origin: if value.origin == Origin::Volatile {
                        Origin::Volatile
                    } else {
                        Origin::Computed
                    },
                    ..value.clone()
                };
            }
            values.insert(ordinal, value);
        }
        let columns = Vec::from_iter(values.keys().copied());
        let mut parts =
            Vec::from_iter(values.iter().map(|(&ordinal, value)| {
                format!("{} = {}", quoted(&table.columns[ordinal].name), value.sql)
            }));
        for (ordinal, column) in table.visible().filter(|(_, column)| Mark::OnUpdate.is_on(table, column)) {
            if !values.contains_key(&ordinal) {
                let (name, now) = (
                    quoted(&column.name),
                    now("statement_timestamp()", relation::class_of(table, column).precision()),
                );
                let changes = self.changes(target, &values)?;
                parts.push(format!(
                    "{name} = CASE WHEN {changes} THEN {now} ELSE {}.{name} END",
                    target.relation.alias
                ));
            }
        }
        Ok(Assignments { sql: parts.join(", "), columns })
    }

    /// Whether any of the assigned values differs from the column's present one.
    fn changes(&self, target: &Target, values: &BTreeMap<usize, Value>) -> Result<String> {
        let mut differences = Vec::new();
        for (&ordinal, value) in values {
            let old = Value::new(
                format!("{}.{}", target.relation.alias, quoted(&target.table.columns[ordinal].name)),
                value.class,
            );
            differences.push(match value.class {
                _ if value.origin == Origin::Volatile => Value::new("true", Class::Truth),
                Class::Text(_) | Class::Json => Value::of(
                    "#0::text COLLATE \"C\" IS DISTINCT FROM #1::text",
                    Class::Truth,
                    &[&old, value],
                )?,
                _ => Value::of("#0 IS DISTINCT FROM #1", Class::Truth, &[&old, value])?,
            });
        }
        Ok(Value::list(&differences, " OR ").sql)
    }

    pub(super) fn delete(&mut self, delete: &ast::Delete) -> Result<Action> {
        refuse_if(
            delete.returning.is_some() || delete.using.is_some() || delete.output.is_some(),
            "this clause of DELETE",
        )?;
        let (ast::FromTable::WithFromKeyword(from) | ast::FromTable::WithoutKeyword(from)) = &delete.from;
        let (target, condition) = match (delete.tables.as_slice(), from.as_slice()) {
            ([], [only]) if only.joins.is_empty() => {
                self.is_strict = true;
                let target = self.target_of(&only.relation)?;
                self.scopes.push(Scope::of(target.relation.clone()));
                let condition =
                    self.chosen(&target, delete.selection.as_ref(), &delete.order_by, delete.limit.as_ref())?;
                (target, condition)
            }
            ([name], _) if delete.limit.is_none() => {
                self.joined_delete(last_name(name)?, from, delete.selection.as_ref())?
            }
            _ => return Err(refusal("DELETE from several tables")),
        };
        self.check_cascades(&target.table, |key| Some(key.on_delete))?;
        Ok(single(format!("DELETE FROM {} AS {} WHERE {condition}", target.name, target.relation.alias)))
    }

    /// `DELETE name FROM a JOIN b …` deletes the rows of `name` that the join finds.
    fn joined_delete(
        &mut self,
        name: &str,
        from: &[ast::TableWithJoins],
        filter: Option<&Expr>,
    ) -> Result<(Target, String)> {
        self.is_strict = true;
        let mut factors = from.iter().flat_map(|table| {
            [&table.relation].into_iter().chain(table.joins.iter().map(|join| &join.relation))
        });
        let is_named = |factor: &&TableFactor| match factor {
            TableFactor::Table { alias: Some(alias), .. } => alias.name.value == name,
            TableFactor::Table { name: own, .. } => last_name(own).is_ok_and(|own| own == name),
            _ => false,
        };
        let target =
            self.target_of(factors.find(is_named).ok_or_else(|| refusal(&format!("DELETE from {name}")))?)?;
        let (tables, scope) = self.tables(from)?;
        let found =
            scope.relations.iter().find(|relation| relation.name == name).ok_or_else(|| refusal(name))?;
        let (outer, inner) =
            (row_key(&target.table, &target.relation.alias), row_key(&target.table, &found.alias));
        self.scopes.push(scope);
        let condition = self.chosen(&target, filter, &[], None)?;
        Ok((target, format!("({outer}) IN (SELECT {inner} FROM {tables} WHERE {condition})")))
    }

    /// Without `foreign_key_checks`, MySQL leaves the referencing rows alone, which the engine cannot do.
    pub(super) fn check_cascades(
        &self,
        table: &Table,
        action: impl Fn(&catalog::ForeignKey) -> Option<catalog::Action>,
    ) -> Result<()> {
        if self.session.checks_foreign_keys() {
            return Ok(());
        }
        let mut keys = self
            .catalog
            .tables
            .values()
            .flat_map(|other| &other.foreign_keys)
            .filter(|key| key.target == table.id.0);
        let acts = keys.any(|key| {
            !matches!(action(key), None | Some(catalog::Action::NoAction | catalog::Action::Restrict))
        });
        refuse_if(acts, "a change that would cascade, while foreign_key_checks is off,")
    }
}

/// The value of `SET column = DEFAULT`.
fn default_of(target: &Target, column: &catalog::Column) -> Result<Value> {
    let class = relation::class_of(&target.table, column);
    let is_filled = column.identity.is_some() || column.generated.is_some() || column.domain.is_some();
    match relation::constant_default(column) {
        // The other branch gives the constant the column's type.
        Some(constant) => Value::of(
            "CASE WHEN true THEN #0 ELSE #1 END",
            class,
            &[
                &Value::text(&constant),
                &Value::new(format!("{}.{}", target.relation.alias, quoted(&column.name)), class),
            ],
        ),
        None if column.default.is_none() && !is_filled => Ok(Value::null()),
        // A later assignment cannot read it.
        None => Ok(Value { origin: Origin::Volatile, ..Value::new("DEFAULT", Class::Other) }),
    }
}

/// A step that changes the rows which meet `condition` one after the other. `change` takes the condition for one row.
fn each_in_order(
    target: &Target,
    condition: &str,
    order: &str,
    change: impl Fn(&str) -> Step + Send + Sync + 'static,
) -> Step {
    let key = key_columns(&target.table, &target.relation.alias);
    let texts =
        Vec::from_iter(key.iter().enumerate().map(|(index, column)| format!("{column}::text AS c{index}")));
    let query = format!(
        "SELECT {} FROM {} AS {} WHERE {condition}{order} FOR UPDATE",
        texts.join(", "),
        target.name,
        target.relation.alias
    );
    Step::then(query, move |rows| {
        let step = |row: &Vec<Option<String>>| {
            let equalities = key
                .iter()
                .zip(row.iter().flatten())
                .map(|(column, text)| format!("{column} = {}", literal(text)));
            change(&Vec::from_iter(equalities).join(" AND "))
        };
        Ok(rows.iter().map(step).collect())
    })
}

/// The columns that tell the rows of `alias` apart.
fn key_columns(table: &Table, alias: &str) -> Vec<String> {
    let ordinals = table.identifying_columns();
    if ordinals.is_empty() {
        return vec![format!("{alias}.ctid")];
    }
    ordinals.into_iter().map(|ordinal| format!("{alias}.{}", quoted(&table.columns[ordinal].name))).collect()
}

fn row_key(table: &Table, alias: &str) -> String {
    key_columns(table, alias).join(", ")
}
