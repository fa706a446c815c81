//! Compiles INSERT, UPDATE, DELETE and row locks. The registers that they return are what RETURNING reads.

use orrery_base::long_values::ColumnSet;
use orrery_plan::CarriedColumns;
use orrery_plan::WriteEffects;
use orrery_plan::logical::RowMark;
use std::sync::Arc;

use orrery_base::kv::RowLock;
use orrery_expr::Expr;
use orrery_plan::triggers::BoundTrigger;
use orrery_plan::{Delete, Insert, Op, Recheck, Relations, Rule, Update, Written};
use orrery_types::SqlType;
use orrery_types::catalog::triggers::Operation;
use orrery_types::catalog::{Entries, Table};
use orrery_types::encode;

use super::{Compiled, Compiler};
use crate::dml::upsert_lock;
use crate::row::expr::RowExpr;
use crate::row::foreign::ForeignKeys;
use crate::row::frame::Slot;
use crate::row::operator::RowOp;
use crate::row::table::RowCodec;
use crate::row::triggers::BeforeTriggers;
use crate::row::write::{Action, Change, ConflictUpdate, OnConflict, Target, Write};

/// What a table computes and requires of its rows.
#[derive(Clone, Copy)]
struct Rules<'a> {
    table: &'a Arc<Table>,
    generated: &'a [(usize, Expr)],
    checks: &'a [(Rule, Expr)],
    relations: &'a Option<Arc<Relations>>,
}

/// The triggers that an operation with these assignments fires.
fn firing(
    triggers: &[Arc<BoundTrigger>],
    operation: Operation,
    assignments: &[(usize, Expr)],
) -> Vec<Arc<BoundTrigger>> {
    let is_of_columns = |trigger: &BoundTrigger| {
        operation == Operation::Insert
            || trigger.columns.is_empty()
            || assignments.iter().any(|(ordinal, _)| trigger.columns.contains(ordinal))
    };
    triggers
        .iter()
        .filter(|trigger| trigger.kind.operations.contains(&operation) && is_of_columns(trigger))
        .cloned()
        .collect()
}

impl Compiler<'_> {
    pub(super) fn insert(&mut self, insert: &Insert) -> Option<Compiled> {
        let Insert { table, generated, checks, relations, .. } = insert;
        let rules = Rules { table, generated, checks, relations };
        let (input, row, _) = self.source(table, CarriedColumns::none())?;
        let change = self.change(rules, None, Some(row), &[], &[])?;
        let (mut returned, mut update) = (change.new.clone()?, None);
        if let Some(planned) = &insert.conflict_update {
            let old = self.slots(encode::types(table).into_iter());
            let both = [&old[..], &returned].concat();
            returned = self.slots(
                encode::types(table)
                    .into_iter()
                    .chain([SqlType::Int8])
                    .filter(|_| insert.returning.is_some()),
            );
            update = Some(ConflictUpdate {
                lock: upsert_lock(table, &planned.assignments),
                filter: self.optional(&planned.filter, &both)?,
                change: self.change(rules, Some(old.clone()), Some(old), &planned.assignments, &both)?,
                returned: returned.clone(),
            });
        }
        let conflict = insert.skip.clone().map(|arbiters| Box::new(OnConflict { arbiters, update }));
        Some((write(input, table, ColumnSet::ALL, Action::Insert(change, conflict)), returned))
    }

    pub(super) fn update(&mut self, update: &Update) -> Option<Compiled> {
        let Update { table, generated, checks, relations, assignments, recheck, carried, .. } = update;
        let (input, row, rest) = self.source(table, carried)?;
        let (key, beside) = rest.split_first()?;
        let rules = Rules { table, generated, checks, relations };
        let change = self.change(
            rules,
            Some(row.clone()),
            Some(row.clone()),
            assignments,
            &[&row[..], beside].concat(),
        )?;
        let returned = [change.new.as_deref()?, beside].concat();
        let target = Target {
            key: *key,
            carried: carried.ordinals.clone(),
            lock: RowLock::NoKeyUpdate,
            recheck: self.recheck(recheck.as_ref(), &row),
            row,
        };
        Some((write(input, table, carried.read, Action::Change(target, change)), returned))
    }

    pub(super) fn delete(
        &mut self,
        Delete { table, generated, relations, recheck, carried, .. }: &Delete,
    ) -> Option<Compiled> {
        let (input, row, rest) = self.source(table, carried)?;
        let (key, beside) = rest.split_first()?;
        let change = self.change(
            Rules { table, generated, checks: &[], relations },
            Some(row.clone()),
            None,
            &[],
            &[],
        )?;
        let returned = [&row[..], beside].concat();
        let target = Target {
            key: *key,
            carried: carried.ordinals.clone(),
            lock: RowLock::Update,
            recheck: self.recheck(recheck.as_ref(), &row),
            row,
        };
        Some((write(input, table, carried.read, Action::Change(target, change)), returned))
    }

    pub(super) fn lock_rows(&mut self, (input, below): Compiled, op: &Op) -> Option<Compiled> {
        let Op::LockRows { marks, columns, recheck, is_simple, .. } = op else { return None };
        let [RowMark { table, members: None, lock, wait, .. }] = marks.as_slice() else { return None };
        // The newest version of a row would show the statement's own change.
        if self.is_write {
            return None;
        }
        let row = self.slots(encode::types(table).into_iter());
        let output = if *is_simple {
            columns.iter().map(|&ordinal| row[ordinal]).collect()
        } else {
            below[..columns.len()].to_vec()
        };
        let recheck = (*is_simple && *lock != RowLock::KeyShare).then(|| Recheck(recheck.clone()));
        let target = Target {
            key: *below.last()?,
            carried: Vec::new(),
            row,
            lock: *lock,
            recheck: self.recheck(recheck.as_ref(), &output),
        };
        let keys = table
            .indexes
            .iter()
            .filter(|index| crate::lock_rows::is_key(table, index))
            .flat_map(|index| &index.columns);
        let read = keys.map(|column| column.ordinal).chain(columns.iter().copied()).collect();
        Some((write(input, table, read, Action::Lock(target, *wait)), output))
    }

    /// The statement's source, the registers of the table's columns in it, and those that follow.
    fn source(&mut self, table: &Table, carried: &CarriedColumns) -> Option<(RowOp, Vec<Slot>, Vec<Slot>)> {
        let (input, mut row) =
            self.node(&self.plan.root, None).filter(|it| it.1.len() >= table.columns.len())?;
        let rest = row.split_off(table.columns.len());
        let (input, mut row) = self.convert((input, row), encode::types(table).into_iter());
        // The NULLs that stand for these may share a register.
        for &ordinal in &carried.ordinals {
            row[ordinal] = self.slot(row[ordinal].ty);
        }
        Some((input, row, rest))
    }

    fn recheck(&mut self, recheck: Option<&Recheck>, row: &[Slot]) -> Option<RowExpr> {
        self.expr(recheck?.0.as_ref().unwrap_or(&Expr::bool(true)), row)
    }

    /// Moves `new` to other registers, since a trigger may change any column.
    fn before_triggers(
        &mut self,
        triggers: Vec<Arc<BoundTrigger>>,
        old: Option<&[Slot]>,
        new: &mut Vec<Slot>,
        assigned: &[(usize, Expr)],
        inputs: &[Slot],
    ) -> Option<BeforeTriggers> {
        self.calls_functions = true;
        let mut assignments = Vec::with_capacity(new.len());
        for (id, &Slot { ty, .. }) in new.iter().enumerate() {
            let value = match assigned.iter().find(|it| it.0 == id) {
                Some((_, value)) => self.expr(value, inputs),
                None => self.expr(&Expr::Column { id, ty }, new),
            };
            assignments.push((self.slot(ty), value?.into_type(ty)));
        }
        *new = assignments.iter().map(|it| it.0).collect();
        let both = [old.unwrap_or(new), new].concat();
        let all = triggers
            .into_iter()
            .map(|it| self.optional(&it.condition, &both).map(|when| (it, when)))
            .collect::<Option<_>>()?;
        Some(BeforeTriggers { assignments, new: new.clone(), all })
    }

    /// `new` is the new row before its assignments, which read `inputs`.
    fn change(
        &mut self,
        rules: Rules<'_>,
        old: Option<Vec<Slot>>,
        mut new: Option<Vec<Slot>>,
        assignments: &[(usize, Expr)],
        inputs: &[Slot],
    ) -> Option<Change> {
        let (table, mut computed, mut checks) = (rules.table, Vec::new(), Vec::new());
        // `rules` has the expressions of the row's rules.
        let WriteEffects {
            indexes: all_indexes,
            references,
            referrers,
            triggers: all_triggers,
            is_captured,
            has_row_rules: _,
        } = WriteEffects::of(table, rules.relations.as_deref());
        let mut triggers = None;
        if let Some(new) = &mut new {
            let firing = firing(
                all_triggers,
                if old.is_some() { Operation::Update } else { Operation::Insert },
                assignments,
            );
            let assignments = if firing.is_empty() {
                assignments
            } else {
                triggers =
                    Some(Box::new(self.before_triggers(firing, old.as_deref(), new, assignments, inputs)?));
                &[]
            };
            for (position, (ordinal, expr)) in assignments.iter().chain(rules.generated).enumerate() {
                let keeps_inputs = |old: &Vec<Slot>| expr.columns_all(|id| old[id] == new[id]);
                if table.columns[*ordinal].is_virtual && old.as_ref().is_some_and(keeps_inputs) {
                    continue;
                }
                let value = self.expr(expr, if position < assignments.len() { inputs } else { new })?;
                new[*ordinal] = self.slot(table.columns[*ordinal].ty);
                computed.push((new[*ordinal], value.into_type(new[*ordinal].ty)));
            }
            let written = if old.is_some() { Written::Updated } else { Written::Inserted };
            checks = rules
                .checks
                .iter()
                .filter(|it| it.0.is_for(written))
                .map(|it| self.expr(&it.1, new))
                .collect::<Option<_>>()?;
        }
        let may_change = |ordinal: &usize| {
            old.as_ref().zip(new.as_ref()).is_none_or(|(old, new)| old[*ordinal] != new[*ordinal])
        };
        let indexes: Vec<usize> = (0..all_indexes.len())
            .filter(|it| all_indexes[*it].columns.iter().any(|it| may_change(&it.ordinal)))
            .collect();
        if indexes
            .iter()
            .map(|it| &all_indexes[*it])
            .any(|it| it.timing.0 || !it.kind.is_ordered() || it.unique && it.entries != Entries::Sound)
        {
            return None;
        }
        // The old row lacks the virtual columns of the entries that may change.
        for (ordinal, expr) in rules.generated.iter().filter(|it| table.columns[it.0].is_virtual) {
            if let Some(old) = &old
                && indexes.iter().any(|it| all_indexes[*it].columns.iter().any(|it| it.ordinal == *ordinal))
            {
                computed.push((old[*ordinal], self.expr(expr, old)?.into_type(old[*ordinal].ty)));
            }
        }
        let foreign_keys = match rules
            .relations
            .as_ref()
            .filter(|it| it.triggers.is_empty() || it.tables.contains_key(&table.id.0))
        {
            Some(relations) => Some(ForeignKeys::new(relations, table, references, referrers, &may_change)?),
            None => None,
        };
        let assigns_key = table.primary_key.iter().any(may_change);
        Some(Change { old, new, triggers, computed, checks, assigns_key, indexes, foreign_keys, is_captured })
    }
}

fn write(input: RowOp, table: &Arc<Table>, read: ColumnSet, action: Action) -> RowOp {
    RowOp::Write(Box::new(input), Box::new(Write { codec: RowCodec::new(table, read), action }))
}
