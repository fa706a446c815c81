//! The expressions that the catalog stores with a table: defaults, generated columns, checks, index expressions and partition keys.
//! They are stored resolved, and bound by each statement that needs them.

use crate::bind::binder::Binder;
use crate::bind::definitions::partitions::is_partition;
use crate::bind::definitions::sequence::next_value;
use crate::bind::expressions::collations;
use crate::bind::expressions::expr::location;
use crate::bind::queries::scope::Scope;
use crate::bind::routines::inlining::has_immutable_parts;
use crate::bind::state::Level;
use crate::bind::writes::dml::{TableScope, without_positions};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::{CastContext, partitions};
use orrery_parse::ast;
use orrery_plan::Rule;
use orrery_plan::logical::ColumnId;
use orrery_types::catalog::access::{ObjectKind, Privileges};
use orrery_types::catalog::locale::TextRules;
use orrery_types::catalog::{Bound, Catalog, Column, Definition, PartitionKey, Partitioning, Table};
use orrery_types::datum::Datum;
use orrery_types::names;
use std::rc::Rc;
use std::sync::Arc;

/// Binds the stored expressions of one table.
pub(crate) struct TableBinder<'b, 'a> {
    binder: &'b mut Binder<'a>,
    table: &'b Arc<Table>,
}

impl<'a> Binder<'a> {
    pub(crate) fn for_table<'b>(&'b mut self, table: &'b Arc<Table>) -> TableBinder<'b, 'a> {
        TableBinder { binder: self, table }
    }
}

impl TableBinder<'_, '_> {
    /// The WHERE of a conflict target, over the table's columns by ordinal. Unlike an index's it may have parameters.
    pub(crate) fn conflict_filter(&mut self, tree: &ast::Expr) -> Result<Expr> {
        let scope = TableScope::new(self.binder, self.table, &self.table.name);
        let mut level = Level::forbidding("index predicates");
        let bound =
            self.binder.at_level(&mut level).outside_plans().condition(&scope.scope, tree, "WHERE")?;
        if bound.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
            return Err(Error::unsupported("subquery in an index predicate").at(tree.at));
        }
        Ok(scope.by_ordinal(without_positions(bound), self.table))
    }

    /// An expression of an index over the table's columns by ordinal; `clause`: a condition. Errors: 42P17 unless it is immutable,
    /// 0A000 for subqueries.
    pub(crate) fn index_expr(&mut self, tree: &ast::Expr, clause: Option<&str>) -> Result<Expr> {
        let table = self.table;
        let scope = TableScope::new(self.binder, table, &table.name);
        let mut level = Level::forbidding("index expressions");
        let child = &mut self.binder.at_level(&mut level);
        let bind = |child: &mut Binder<'_>| match clause {
            Some(clause) => child.condition(&scope.own, tree, clause),
            None => child.expr(&scope.own, tree).and_then(|expr| child.known(expr, location(tree))),
        };
        let bound = without_positions(bind(&mut child.outside_plans())?);
        if bound.any(&mut |it| matches!(it, Expr::Subquery { .. } | Expr::Param { .. })) {
            return Err(Error::unsupported("subquery or parameter in an index").at(tree.at));
        }
        if !child.is_immutable(&bound, bind)? {
            let what = if clause.is_some() { "predicate" } else { "expression" };
            let message = format!("functions in index {what} must be marked IMMUTABLE");
            return Err(Error::new(SqlState::INVALID_OBJECT_DEFINITION, message).at(location(tree)));
        }
        Ok(scope.by_ordinal(bound, table))
    }

    /// Tells the planner what the hidden columns of a table that is scanned are of. `ids`: of all its columns.
    pub(crate) fn record_hidden(&mut self, ids: &[ColumnId]) -> Result<()> {
        // The values of an index that waits to be rebuilt may come from another function.
        let stale =
            self.table.indexes.iter().filter(|it| it.entries == orrery_types::catalog::Entries::Unchecked);
        let stale: Vec<usize> = stale.flat_map(|it| &it.columns).map(|it| it.ordinal).collect();
        let hidden = match self.hidden_exprs() {
            // The body of an index's function may name what this search path lacks, as that of pg_dump does. The rows can still be read.
            Err(error) if error.code().as_str().starts_with("42") => Vec::new(),
            // The function was dropped with its index after the snapshot.
            Err(error) if error.code() == SqlState::SERIALIZATION_FAILURE => Vec::new(),
            bound => bound?,
        };
        for (ordinal, expr) in hidden.into_iter().filter(|it| !stale.contains(&it.0)) {
            let over_ids = |at: usize| Some(Expr::Column { id: ids[at], ty: self.table.columns[at].ty });
            self.binder.shared.statement.hidden.push((ids[ordinal], expr.replace_columns(&over_ids)));
        }
        Ok(())
    }

    /// The hidden columns of a table: ordinals, and what they are of, over the table's columns by ordinal.
    pub(crate) fn hidden_exprs(&mut self) -> Result<Vec<(usize, Expr)>> {
        let table = self.table;
        if !table.columns.iter().any(|column| column.hidden && column.generated.is_some()) {
            return Ok(Vec::new());
        }
        let scope = TableScope::new(self.binder, table, &table.name);
        let child = &mut Binder {
            actor: &self.binder.access().onlooker(),
            level: &mut Level::default(),
            ..self.binder.child()
        };
        Ok(child
            .for_table(table)
            .generated_as_declared(&scope)?
            .into_iter()
            .filter(|it| table.columns[it.0].hidden)
            .collect())
    }

    /// What a partition asks of its rows, for each table above it, over the table's columns by ordinal.
    pub(crate) fn partition_checks(&mut self, scope: &TableScope) -> Result<Vec<(Rule, Expr)>> {
        let table = self.table;
        let mut checks = Vec::new();
        let mut partition = table.clone();
        while let Some(parent) = self.binder.catalog.partition_parent(&partition).cloned() {
            let call = self.binder.partition_call(&parent, scope)?;
            let check = is_partition(call, partition.id.0);
            checks.push((Rule::Partition, scope.by_ordinal(check, table)));
            partition = parent;
        }
        Ok(checks)
    }

    /// What a column's domain asks of it, over the table's columns by ordinal.
    pub(crate) fn domain_checks(&mut self, scope: &TableScope, ordinal: usize) -> Result<Vec<(Rule, Expr)>> {
        let table = self.table;
        let column = &table.columns[ordinal];
        let Some(domain) = column.domain else { return Ok(Vec::new()) };
        let shown = self.binder.catalog.types.get(&domain).map_or("", |it| names::last(&it.name)).to_owned();
        let value = self.binder.column_expr(scope.ids[ordinal]);
        let tests = self.binder.domain_tests(&value, domain, 0)?.into_iter();
        Ok(tests
            .map(|(test, constraint)| {
                (Rule::Domain { domain: shown.clone(), constraint }, scope.by_ordinal(test, table))
            })
            .collect())
    }

    /// The generated columns: ordinals and expressions by ordinal.
    pub(crate) fn generated(&mut self, scope: &TableScope) -> Result<Vec<(usize, Expr)>> {
        let mut generated = self.generated_as_declared(scope)?;
        for (ordinal, expr) in generated.iter_mut().filter(|(ordinal, _)| self.table.columns[*ordinal].hidden)
        {
            let mut readers = self
                .table
                .indexes
                .iter()
                .filter(|index| index.columns.iter().any(|key| key.ordinal == *ordinal));
            if readers.all(|index| index.is_automatic()) {
                crate::candidates::lift_limits(expr);
            }
        }
        Ok(generated)
    }

    /// The same as queries spell it.
    fn generated_as_declared(&mut self, scope: &TableScope) -> Result<Vec<(usize, Expr)>> {
        let table = self.table;
        let mut generated = Vec::new();
        for (ordinal, column) in table.columns.iter().enumerate() {
            let Some(text) = &column.generated else { continue };
            let tree = orrery_parse::stored::expression(text)?;
            let child = &mut self.binder.for_stored_text();
            let value = without_positions(child.outside_plans().expr(&scope.own, &tree)?);
            let value = child.coerce_assignment(value, &column.name, column.assigned(), 0)?;
            generated.push((ordinal, scope.by_ordinal(value, table)));
        }
        table.indexes.iter().for_each(|index| guard_partial_keys(table, index, &mut generated));
        Ok(generated)
    }

    /// What the table asks of its rows, and the tables that it is a partition of.
    pub(crate) fn checks(&mut self, scope: &TableScope) -> Result<Vec<(Rule, Expr)>> {
        let mut checks = self.own_checks(scope)?;
        if self.table.inheritance.bound.is_some() {
            checks.extend(self.partition_checks(scope)?);
        }
        Ok(checks)
    }

    /// [`TableBinder::checks`] without the domains of the columns that keep their values.
    pub(crate) fn checks_of_update(
        &mut self,
        scope: &TableScope,
        assignments: &[(usize, Expr)],
    ) -> Result<Vec<(Rule, Expr)>> {
        let mut checks = self.checks(scope)?;
        let table = self.table;
        // A trigger may change any column, and a partition also has the triggers of its parents.
        if self.binder.catalog.access.of(table.id.0).triggers.is_empty() && table.inheritance.bound.is_none()
        {
            let is_kept = |ordinal: usize| {
                table.columns[ordinal].generated.is_none()
                    && assignments.iter().all(|(assigned, _)| *assigned != ordinal)
            };
            checks.retain(|(rule, test)| {
                !(matches!(rule, Rule::Domain { .. }) && test.has_columns() && test.columns_all(is_kept))
            });
        }
        Ok(checks)
    }

    pub(crate) fn own_checks(&mut self, scope: &TableScope) -> Result<Vec<(Rule, Expr)>> {
        let table = self.table;
        let mut checks = Vec::with_capacity(table.checks.len());
        for (ordinal, _) in table.visible() {
            checks.extend(self.binder.for_table(table).domain_checks(scope, ordinal)?);
        }
        for (id, column) in table.visible().filter(|(_, column)| column.declared.not_null.unchecked) {
            checks.push((
                Rule::NotNull(column.name.clone()),
                Expr::Not(Box::new(Expr::IsNull(Box::new(Expr::Column { id, ty: column.ty })))),
            ));
        }
        for period in table
            .indexes
            .iter()
            .filter(|index| index.declared.has_period)
            .filter_map(|index| index.columns.last())
        {
            let value = self.binder.column_expr(scope.ids[period.ordinal]);
            let is_empty = self.binder.plain_call(
                &ast::Name { text: "isempty".to_owned(), at: 0 },
                vec![(value, 0)],
                0,
            )?;
            checks.push((
                Rule::Period(table.columns[period.ordinal].name.clone()),
                scope.by_ordinal(Expr::Not(Box::new(is_empty)), table),
            ));
        }
        for check in table.checks.iter().filter(|check| !check.not_enforced) {
            let tree = orrery_parse::stored::expression(&check.expression)?;
            let predicate =
                self.binder.for_stored_text().outside_plans().condition(&scope.own, &tree, "CHECK")?;
            let predicate = without_positions(predicate);
            checks.push((Rule::Check(check.name.clone()), scope.by_ordinal(predicate, table)));
        }
        Ok(checks)
    }
}

impl Binder<'_> {
    /// The partition key of a table, over the columns of one that has them by the same names.
    pub(crate) fn partition_key(
        &mut self,
        partitioning: &Partitioning,
        scope: &TableScope,
    ) -> Result<Vec<Expr>> {
        let mut level = Level::default();
        let child = &mut self.at_level(&mut level);
        let mut key = Vec::with_capacity(partitioning.keys.len());
        for PartitionKey { expression: text, .. } in &partitioning.keys {
            let tree = orrery_parse::stored::expression(text)?;
            key.push(without_positions(child.for_stored_text().expr(&scope.own, &tree)?));
        }
        Ok(key)
    }

    /// The call that tells the partitions of a table apart, by their tables' ids, over the columns of `scope`.
    pub(crate) fn partition_call(&mut self, parent: &Table, scope: &TableScope) -> Result<Expr> {
        self.partition_call_among(parent, &self.catalog.children(parent), scope)
    }

    /// The same, for keys that are known to belong to one of these partitions.
    pub(crate) fn partition_call_among(
        &mut self,
        parent: &Table,
        children: &[&Arc<Table>],
        scope: &TableScope,
    ) -> Result<Expr> {
        let Some(partitioning) = &parent.inheritance.partitioning else {
            return Err(Error::internal("partitions of a table without any"));
        };
        let bound = |child: &&Arc<Table>| Some((child.id.0, child.inheritance.bound.clone()?));
        let bounds: Vec<(u32, Bound)> = children.iter().filter_map(bound).collect();
        let bounds: Vec<(u32, &Bound)> = bounds.iter().map(|it| (it.0, &it.1)).collect();
        let ordered = |(value, key): (Expr, &PartitionKey)| {
            collations::key(
                value,
                &TextRules {
                    language: key.language.clone(),
                    is_nondeterministic: key.is_nondeterministic,
                    ..TextRules::default()
                },
            )
        };
        let key = self
            .partition_key(partitioning, scope)?
            .into_iter()
            .zip(&partitioning.keys)
            .map(ordered)
            .collect();
        partitions::call(partitioning, &bounds, key)
    }

    /// What a column gets when nothing is given: its identity's next value, its default, or NULL.
    pub(crate) fn default_value(&mut self, column: &Column) -> Result<Expr> {
        if let Some(identity) = column.identity {
            let next = next_value(self.catalog, identity.sequence)?;
            return self.coerce(next, column.ty, CastContext::Assignment, 0);
        }
        match self.catalog.default_of(column) {
            None => Ok(Expr::Literal { value: Datum::Null, ty: column.ty }),
            Some(text) => {
                // A serial column takes its values a batch at a time. Other defaults may share a sequence, row by row.
                let is_owned = |id: &u32| self.catalog.sequences.get(id).is_some_and(|it| it.owner.is_some());
                if let Some(sequence) = text.serial_sequence().filter(is_owned) {
                    self.access().require(
                        sequence,
                        ObjectKind::Sequence,
                        Privileges::USAGE | Privileges::UPDATE,
                    )?;
                    let next = next_value(self.catalog, sequence)?;
                    return self.coerce(next, column.ty, CastContext::Assignment, 0);
                }
                let tree = orrery_parse::stored::expression(text)?;
                let mut level = Level::forbidding("DEFAULT expressions");
                let child = &mut Binder { level: &mut level, ..self.for_stored_text() };
                let value = child.expr(&Rc::new(Scope::default()), &tree)?;
                // Positions inside a stored text are not the statement's.
                child.coerce_assignment(without_positions(value), &column.name, column.assigned(), 0)
            }
        }
    }

    /// A default that is worked out where no subquery runs. Errors: 0A000 for one that looks into the catalog.
    pub(crate) fn default_alone(&mut self, column: &Column) -> Result<Expr> {
        let value = self.outside_plans().default_value(column)?;
        if value.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
            return Err(Error::unsupported("default that runs a query in COPY or ADD COLUMN"));
        }
        Ok(value)
    }
}

/// The valid CHECK constraints of a table whose outcome depends on the row alone: names, and conditions over the columns by ordinal.
pub fn lasting_checks(catalog: &Catalog, table: &Table) -> Result<Vec<(String, Expr)>> {
    let mut own = Table { inheritance: Default::default(), ..table.clone() };
    own.columns.iter_mut().for_each(|column| column.domain = None);
    let needs_session = |condition: &Definition| {
        condition.objects().iter().any(|id| catalog.functions.contains_key(id))
            || orrery_parse::stored::expression(condition)
                .is_ok_and(|tree| super::row_filter::reads_session_or_system(table, &tree))
    };
    own.checks.retain(|check| !check.unchecked && !needs_session(&check.expression));
    let bound = crate::bind::Alter::new(catalog, &Arc::new(own)).checks()?;
    let lasting = |(rule, condition)| match rule {
        Rule::Check(name) if has_immutable_parts(&condition) && !condition.calls_engine() => {
            Some((name, condition))
        }
        _ => None,
    };
    Ok(bound.into_iter().filter_map(lasting).collect())
}

/// Computes the keys of a partial index only for the rows that pass its predicate, which may protect them from an error.
pub(crate) fn guard_partial_keys(
    table: &Table,
    index: &orrery_types::catalog::Index,
    generated: &mut [(usize, Expr)],
) {
    let Some((predicate, keys)) = index.columns.split_last().filter(|_| index.is_sparse) else { return };
    let Some((_, passes)) = generated.iter().find(|(ordinal, _)| *ordinal == predicate.ordinal).cloned()
    else {
        return;
    };
    let is_key =
        |ordinal: usize| table.columns[ordinal].hidden && keys.iter().any(|key| key.ordinal == ordinal);
    for (_, key) in generated.iter_mut().filter(|(ordinal, _)| is_key(*ordinal)) {
        let otherwise = Box::new(crate::bind::null(key.ty()));
        *key = Expr::Case { ty: key.ty(), branches: vec![(passes.clone(), key.clone())], otherwise };
    }
}
