//! ON CONFLICT.

use crate::bind::access::{Secured, in_order};
use crate::bind::queries::scope::no_column;
use crate::bind::writes::DmlBinder;
use crate::bind::writes::dml::TableScope;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::collations::EQUALITY_KEY;
use orrery_expr::functions::{Scalar, typed_entry};
use orrery_parse::ast::{self, ConflictTarget, IndexKey};
use orrery_plan::logical::Logical;
use orrery_plan::{Arbiters, ConflictUpdate};
use orrery_types::catalog::access::Privileges;
use orrery_types::catalog::{Index, Table};
use orrery_types::datum::Datum;
use orrery_types::{Reg, SqlType};
use std::rc::Rc;
use std::sync::Arc;

impl DmlBinder<'_, '_> {
    /// The keys it is about, and what DO UPDATE does. `scope`: the table's columns as the statement names them. `source`: the rows to insert, which get a check if the keys depend on the values of parameters.
    pub(crate) fn on_conflict(
        &mut self,
        table: &Arc<Table>,
        scope: &TableScope,
        on_conflict: &ast::OnConflict,
        source: &mut Logical,
    ) -> Result<(Option<Arbiters>, Option<ConflictUpdate>)> {
        let ast::OnConflict { target, update, at } = on_conflict;
        if matches!((target, update), (ConflictTarget::All, Some(_))) {
            let message = "ON CONFLICT DO UPDATE requires inference specification or constraint name";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message)
                .with_hint("For example, ON CONFLICT (column_name).")
                .at(*at));
        }
        let mut guards = Vec::new();
        let arbiters = self.arbiters(table, target, &mut guards)?;
        for (given, wanted) in guards {
            let args = vec![Expr::IsNotDistinct(Box::new(given), Box::new(wanted))];
            let predicates =
                vec![Expr::Call { function: &MATCHES_INDEX, args, ty: SqlType::Bool, position: *at }];
            let input = Box::new(std::mem::replace(source, Logical::one_row()));
            *source = Logical::Filter { input, predicates };
        }
        key_columns(table, &arbiters)
            .into_iter()
            .try_for_each(|ordinal| self.binder.read_column(scope.ids[ordinal]))?;
        let Some(ast::ConflictUpdate { assignments, filter }) = update else {
            return Ok((Some(arbiters), None));
        };
        if table.indexes.iter().any(|it| it.kind.is_exclusion() && arbiters.has_index(it.tree)) {
            return Err(Error::new(
                SqlState::WRONG_OBJECT_TYPE,
                "ON CONFLICT DO UPDATE not supported with exclusion constraints",
            ));
        }
        let excluded = scope.again(self.binder, table, "excluded");
        self.binder.guard_like(&scope.ids, &excluded.ids);
        let joined = (*scope.scope).clone().join((*excluded.scope).clone(), *at)?;
        let seen = Rc::new(joined);
        self.binder.level.forbidden = Some("ON CONFLICT");
        let assignments = self.assignments(table, &seen, &scope.ids, assignments)?;
        let filter = filter.as_ref().map(|it| self.binder.condition(&seen, it, "WHERE")).transpose()?;
        let (own, new, width) = (scope.ids.clone(), excluded.ids, scope.ids.len());
        let placed = |expr: Expr| {
            scope.expanded(expr).replace_columns(&|id| {
                let place = own.iter().position(|it| *it == id);
                let place = place.or_else(|| new.iter().position(|it| *it == id).map(|at| width + at))?;
                let ty = table.columns.get(place % width).map_or(SqlType::Reg(Reg::Oid), |column| column.ty);
                Some(Expr::Column { id: place, ty })
            })
        };
        let assignments = assignments.into_iter().map(|(ordinal, value)| (ordinal, placed(value))).collect();
        Ok((Some(arbiters), Some(ConflictUpdate { assignments, filter: filter.map(placed) })))
    }

    /// Under row security a row that is met and may not be updated is an error, before the statement's own condition sees it.
    pub(crate) fn secure_conflict(
        &mut self,
        secured: &Secured,
        (table, scope): (&Table, &TableScope),
        update: &mut ConflictUpdate,
    ) -> Result<()> {
        let allowed = scope
            .by_ordinal(self.binder.for_policies(secured).enforced(Privileges::UPDATE, false, "new")?, table);
        update.filter = Some(in_order(allowed, update.filter.take().unwrap_or(Expr::bool(true))));
        Ok(())
    }

    /// The unique keys that ON CONFLICT is about. Errors: 42703, 42P10, 42704.
    fn arbiters(
        &mut self,
        table: &Arc<Table>,
        target: &ConflictTarget,
        guards: &mut Vec<(Expr, Expr)>,
    ) -> Result<Arbiters> {
        match target {
            ConflictTarget::All if table.indexes.iter().any(|index| index.timing.0) => {
                Err(deferrable_arbiter())
            }
            ConflictTarget::All => Ok(Arbiters::All),
            ConflictTarget::Constraint(name) => {
                let stored = format!("{}{}", orrery_types::names::prefix_of(&table.name), name.text);
                let primary = table.primary_key_name.as_deref() == Some(stored.as_str());
                let is_named = |index: &&Index| index.is_constraint && index.name == stored;
                if table.indexes.iter().filter(is_named).any(|index| index.timing.0) {
                    return Err(deferrable_arbiter());
                }
                let indexes: Vec<_> = table.indexes.iter().filter(is_named).map(|index| index.tree).collect();
                let named = table.indexes.iter().find(is_named).filter(|_| !primary);
                if (primary || named.is_some()) && !self.catalog.is_complete(table, named) {
                    return Err(Error::unsupported("a constraint that not all partitions have").at(name.at));
                }
                // A dump creates functions before keys. The statement is bound again when it runs.
                if !primary && indexes.is_empty() && !self.binder.reading.is_validation {
                    let message =
                        format!("constraint \"{}\" for table \"{}\" does not exist", name.text, table.name);
                    return Err(Error::new(SqlState::UNDEFINED_OBJECT, message).at(name.at));
                }
                Ok(Arbiters::Some { primary, indexes })
            }
            ConflictTarget::Keys { keys, filter, at } => {
                self.inferred(table, keys, filter.as_ref(), *at, guards)
            }
        }
    }

    /// The unique keys of exactly these columns and expressions: those without a predicate, and those whose predicate is said.
    fn inferred(
        &mut self,
        table: &Arc<Table>,
        keys: &[IndexKey],
        filter: Option<&ast::Expr>,
        at: u32,
        guards: &mut Vec<(Expr, Expr)>,
    ) -> Result<Arbiters> {
        let none = || no_arbiter().at(at);
        let mut hidden = self.binder.for_table(table).hidden_exprs()?;
        // The keys of a sparse index stand inside a test of its predicate.
        for key in table
            .indexes
            .iter()
            .filter(|index| index.is_sparse)
            .flat_map(|index| &index.columns[..index.key_column_count()])
        {
            if let Some((_, guarded)) = hidden.iter_mut().find(|(ordinal, _)| *ordinal == key.ordinal)
                && let Expr::Case { branches, .. } = guarded
                && let Some((_, value)) = branches.pop()
            {
                *guarded = value;
            }
        }
        // ON CONFLICT names a text, and not its collation key.
        for (ordinal, stored) in &mut hidden {
            if let Some(id) = table.columns[*ordinal].keyed_column(&table.columns) {
                *stored = Expr::Column { id, ty: table.columns[id].ty };
            } else if let Expr::Call { function, args, .. } = stored
                && std::ptr::eq(*function, &EQUALITY_KEY)
            {
                *stored = args.swap_remove(0);
            }
        }
        // Several indexes may have one expression, each in a column of its own.
        let first_column = |expr: &Expr| match expr {
            Expr::Column { id, .. } => Some(*id),
            _ => hidden.iter().find(|(_, own)| own.same(expr)).map(|(ordinal, _)| *ordinal),
        };
        let mut wanted = Vec::with_capacity(keys.len());
        for key in keys {
            wanted.push(match key {
                IndexKey::Column(name) => table.column(&name.text).ok_or_else(|| no_column(None, name))?,
                IndexKey::Expr(_, tree) => {
                    let bound = self.binder.for_table(table).index_expr(tree, None)?;
                    first_column(&bound).ok_or_else(none)?
                }
            });
        }
        let mut said = Vec::new();
        if let Some(filter) = filter {
            self.binder.for_table(table).conflict_filter(filter)?.into_conjuncts(&mut said);
        }
        wanted.sort();
        wanted.dedup();
        let same = |mut ordinals: Vec<usize>| {
            for ordinal in &mut ordinals {
                *ordinal = hidden
                    .iter()
                    .find(|(own, _)| own == ordinal)
                    .and_then(|(_, expr)| first_column(expr))
                    .unwrap_or(*ordinal);
            }
            ordinals.sort();
            ordinals.dedup();
            ordinals == wanted
        };
        let (mut indexes, mut waits) = (Vec::new(), false);
        let is_usable = |index: &&Index| index.unique && self.catalog.is_complete(table, Some(index));
        for index in table.indexes.iter().filter(is_usable).collect::<Vec<_>>() {
            let mut ordinals: Vec<usize> = index.columns.iter().map(|column| column.ordinal).collect();
            let mut values = Vec::new();
            if let Some(text) = &index.predicate {
                ordinals.pop();
                let tree = orrery_parse::stored::expression(text)?;
                let mut needed = Vec::new();
                self.binder
                    .for_stored_text()
                    .for_table(table)
                    .index_expr(&tree, Some("WHERE"))?
                    .into_conjuncts(&mut needed);
                let Some(needs) = parameters_needed(&needed, &said) else { continue };
                values = needs;
            }
            if same(ordinals) {
                guards.extend(values);
                waits |= index.timing.0;
                indexes.push(index.tree);
            }
        }
        if waits {
            return Err(deferrable_arbiter());
        }
        let primary = same(table.primary_key.clone()) && self.catalog.is_complete(table, None);
        // A dump creates functions before keys. The statement is bound again when it runs.
        if !primary && indexes.is_empty() && !self.binder.reading.is_validation {
            return Err(none());
        }
        Ok(Arbiters::Some { primary, indexes })
    }
}

/// The columns of the keys that are named: a conflict tells of their values.
fn key_columns(table: &Table, arbiters: &Arbiters) -> Vec<usize> {
    let Arbiters::Some { primary, indexes } = arbiters else { return Vec::new() };
    let indexed = table.indexes.iter().filter(|it| indexes.contains(&it.tree)).flat_map(|it| &it.columns);
    indexed.map(|it| it.ordinal).chain(table.primary_key.iter().copied().filter(|_| *primary)).collect()
}

fn deferrable_arbiter() -> Error {
    let message =
        "ON CONFLICT does not support deferrable unique constraints/exclusion constraints as arbiters";
    Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

/// True if the parameters have the values with which the target's WHERE is that of the index. Errors: 42P10.
static MATCHES_INDEX: Scalar =
    typed_entry("conflict target matches", &[SqlType::Bool], SqlType::Bool, true, |call| {
        call.rows(true, |values| {
            if values[0] == Datum::Bool(true) { Ok(Datum::Bool(true)) } else { Err(no_arbiter()) }
        })
    });

fn no_arbiter() -> Error {
    let message = "there is no unique or exclusion constraint matching the ON CONFLICT specification";
    Error::new(SqlState::INVALID_COLUMN_REFERENCE, message)
}

/// The values that parameters must have for each `needed` condition to be among those `said`; `None`: no values will do.
fn parameters_needed(needed: &[Expr], said: &[Expr]) -> Option<Vec<(Expr, Expr)>> {
    let mut all = Vec::new();
    for part in needed.iter().filter(|part| !said.iter().any(|it| it.same(part))) {
        all.extend(said.iter().find_map(|it| {
            let (mut with_values, mut pairs) = (it.clone(), Vec::new());
            put_values(&mut with_values, &mut part.clone(), &mut pairs);
            with_values.same(part).then_some(pairs)
        })?);
    }
    Some(all)
}

/// Replaces each part of `said` that only parameters decide by the literal that `needed` has in its place, and notes the two.
fn put_values(said: &mut Expr, needed: &mut Expr, pairs: &mut Vec<(Expr, Expr)>) {
    let is_given = !said.has_columns() && said.any(&mut |it| matches!(it, Expr::Param { .. }));
    if is_given && matches!(needed, Expr::Literal { .. }) && said.ty().base() == needed.ty().base() {
        pairs.push((std::mem::replace(said, needed.clone()), needed.clone()));
        return;
    }
    let mut others = Vec::new();
    needed.children_mut(|child| others.push(child.clone()));
    let mut others = others.iter_mut();
    said.children_mut(|child| others.next().into_iter().for_each(|other| put_values(child, other, pairs)));
}
