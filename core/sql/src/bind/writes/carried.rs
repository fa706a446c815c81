//! Finds the [`CarriedColumns`] of an UPDATE or DELETE, and takes them out of its source.

use std::collections::BTreeSet;

use orrery_expr::Expr;
use orrery_plan::logical::{ColumnInfo, Logical, Statement};
use orrery_plan::recheck::{RowRecheck, Step};
use orrery_plan::{CarriedColumns, Relations, WriteEffects};
use orrery_types::SqlType;
use orrery_types::catalog::{Column, Index};
use orrery_types::datum::Datum;

use super::dml::BoundChange;

/// A `varchar` up to this length is rarely stored out of line.
const SHORT_LENGTH_MAX: u32 = 255;

impl BoundChange {
    /// For a statement without changes in WITH. Call it after the recheck has been made.
    pub(crate) fn carry_columns(
        &mut self,
        statement: &mut Statement,
        relations: Option<&Relations>,
        recheck: Option<&RowRecheck>,
    ) -> Option<CarriedColumns> {
        let table = self.table.clone();
        // `checks` and `generated` have the row's rules, and whatever refers to a row does so by a unique key.
        let WriteEffects { indexes, references, is_captured, has_row_rules: _, referrers: _, triggers: _ } =
            WriteEffects::of(&table, relations);
        let has_triggers = relations.is_some_and(|relations| relations.all_triggers().next().is_some());
        if !table.columns.iter().any(may_be_long)
            || is_captured
            || has_triggers
            || self.members.is_some()
            || self.calls_routine(statement)
        {
            return None;
        }
        let changed = self.changed_columns();
        // A generated key is computed again, and comes out differently if its function was replaced.
        let is_generated = |ordinal: &usize| self.generated.iter().any(|(generated, _)| generated == ordinal);
        if table.primary_key.iter().any(|ordinal| changed.contains(ordinal) || is_generated(ordinal)) {
            return None;
        }
        // Any other index gets equal entries for the old and the new row, whatever stands for its columns.
        let is_delete = self.assignments.is_empty();
        let is_needed = |index: &&Index| {
            is_delete || index.unique || index.columns.iter().any(|column| changed.contains(&column.ordinal))
        };
        let mut read = changed.clone();
        read.extend(
            indexes.iter().filter(is_needed).flat_map(|index| &index.columns).map(|column| column.ordinal),
        );
        read.extend(table.primary_key.iter().chain(references.iter().flat_map(|key| &key.columns)));
        self.skip_unchanged_generated(&changed, &read);
        self.own_exprs().for_each(|expr| expr.each_column(&mut |ordinal| _ = read.insert(ordinal)));
        add_rechecked(
            recheck.map_or(&[], |recheck| &recheck.steps),
            &mut self.source.output[table.columns.len()..].iter().copied().collect(),
            &mut read,
        );

        let (ordinals, others): (Vec<_>, Vec<_>) = (0..table.columns.len())
            .partition(|ordinal| may_be_long(&table.columns[*ordinal]) && !read.contains(ordinal));
        if ordinals.is_empty() {
            return None;
        }
        self.give_nulls_for(&ordinals, statement);
        Some(CarriedColumns { ordinals, read: others.into_iter().collect() })
    }

    /// Those over the table's columns.
    fn own_exprs(&self) -> impl Iterator<Item = &Expr> {
        let values = self.assignments.iter().chain(&self.generated).map(|(_, value)| value);
        let conditions = self.checks.iter().map(|(_, check)| check).chain(self.recheck.iter().flatten());
        values.chain(conditions).chain(self.returning.iter().flat_map(|returning| &returning.exprs))
    }

    /// Even a STABLE one may call another that changes the row, which is found by comparing all columns.
    fn calls_routine(&self, statement: &Statement) -> bool {
        let mut is_call = |expr: &Expr| matches!(expr, Expr::Callee(callee) if callee.suspends);
        self.own_exprs().any(|expr| expr.any(&mut is_call))
            || statement
                .subqueries
                .iter()
                .chain([&self.source])
                .any(|query| query.root.any_expr(&mut is_call))
    }

    fn changed_columns(&self) -> BTreeSet<usize> {
        let mut changed = BTreeSet::from_iter(self.assignments.iter().map(|(ordinal, _)| *ordinal));
        for (ordinal, expr) in &self.generated {
            if !expr.columns_all(|input| !changed.contains(&input)) {
                changed.insert(*ordinal);
            }
        }
        changed
    }

    /// Spares reading a long value only to compute from it what is there already.
    fn skip_unchanged_generated(&mut self, changed: &BTreeSet<usize>, read: &BTreeSet<usize>) {
        let columns = &self.table.columns;
        self.generated.retain_mut(|(ordinal, expr)| {
            if changed.contains(ordinal) || expr.columns_all(|input| !may_be_long(&columns[input])) {
                return true;
            }
            // A stored column keeps its value. A virtual one has none, and needs one only for an index entry.
            if !read.contains(ordinal) {
                *expr = Expr::Literal { value: Datum::Null, ty: columns[*ordinal].ty };
            }
            columns[*ordinal].is_virtual
        });
    }

    fn give_nulls_for(&mut self, ordinals: &[usize], statement: &mut Statement) {
        let mut exprs = Vec::with_capacity(ordinals.len());
        for &ordinal in ordinals {
            let id = statement.columns.len();
            let column =
                ColumnInfo { origin: None, ..statement.columns[self.source.output[ordinal]].clone() };
            exprs.push((id, Expr::Literal { value: Datum::Null, ty: column.ty }));
            statement.columns.push(column);
            self.source.output[ordinal] = id;
        }
        self.source.root = Logical::Extend { input: Box::new(self.source.root.clone()), exprs };
    }
}

fn may_be_long(column: &Column) -> bool {
    !column.hidden
        && match column.ty {
            SqlType::Varchar(length) => length.is_none_or(|length| length > SHORT_LENGTH_MAX),
            ty => matches!(
                ty,
                SqlType::Text
                    | SqlType::Json
                    | SqlType::Jsonb
                    | SqlType::Bytea
                    | SqlType::Array(_)
                    | SqlType::Record(_)
                    | SqlType::TextBacked(_)
                    | SqlType::Vector(..)
            ),
        }
}

/// Adds the ordinals of the locked row that a recheck computes with. `used` has the ids that later steps read.
fn add_rechecked(steps: &[Step], used: &mut BTreeSet<usize>, read: &mut BTreeSet<usize>) {
    for step in steps.iter().rev() {
        match step {
            Step::Load { columns, .. } => {
                read.extend(columns.iter().filter(|(_, id)| used.contains(id)).map(|(ordinal, _)| ordinal))
            }
            Step::Test(formula) | Step::Compute(_, formula) => {
                formula.expr.each_column(&mut |id| _ = used.insert(id))
            }
            Step::Outer { steps, .. } => add_rechecked(steps, used, read),
        }
    }
}
