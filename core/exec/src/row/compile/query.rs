//! Compiles the operators that read.

use std::sync::Arc;

use orrery_expr::{AggregateCall, Expr, Stage};
use orrery_plan::{JoinKind, KeyBounds, KeyMatch, Op, PlanNode, ROW_KEY};
use orrery_types::catalog::{Entries, Table};
use orrery_types::datum::Datum;
use orrery_types::encode;

use super::{Compiled, Compiler, ROW_COUNT_MAX, Unit, types_of};
use crate::row::aggregate::{Aggregate, Call};
use crate::row::cell::{have_same_form, is_integer};
use crate::row::expr::RowExpr;
use crate::row::frame::Slot;
use crate::row::operator::{Join, RowOp, Sort};
use crate::row::scan::{READ_AHEAD_MAX, Scan, Source};
use crate::row::table::RowCodec;
use crate::scan::column_type;

/// How many rows a limit is expected to take if it is no literal.
const USUAL_LIMIT: usize = 16;

/// How many rows the consumer is expected to take, if not all.
type Wanted = Option<usize>;

impl Compiler<'_> {
    pub(super) fn node(&mut self, node: &PlanNode, wanted: Wanted) -> Option<Compiled> {
        self.operator_count += 1;
        // A scan that stops early reads its share of the entries.
        let share = wanted.map_or(1.0, |it| (it as f64 / node.row_estimate.max(1.0)).min(1.0));
        if self.checks_estimates && share * node.row_estimate.max(node.estimates.visited) > ROW_COUNT_MAX {
            return None;
        }
        self.nested(|it| it.operator(node, wanted))
    }

    fn operator(&mut self, node: &PlanNode, wanted: Wanted) -> Option<Compiled> {
        Some(match &node.op {
            Op::Values { rows } => {
                let slots = self.slots(types_of(&node.fields));
                let row = |row: &Vec<Expr>| {
                    slots
                        .iter()
                        .zip(row)
                        .map(|(slot, it)| Some((*slot, self.expr(it, &[])?.into_type(slot.ty))))
                        .collect()
                };
                (RowOp::Values(rows.iter().map(row).collect::<Option<_>>()?), slots)
            }
            Op::TableScan { table, columns, bounds, filter, reverse }
            | Op::IndexScan { table, columns, bounds, filter, reverse, .. } => {
                let index = if let Op::IndexScan { index, .. } = node.op { Some(index) } else { None };
                let bounds = bounds.try_map(&mut |it| self.expr(it, &[]))?;
                let (mut scan, slots) = self.scan(table, index, bounds, columns, wanted)?;
                (scan.filter, scan.reverse) = (self.optional(filter, &slots)?, *reverse);
                if !scan.is_unique {
                    let params = filter.iter().flat_map(crate::key_ranges::strict_params);
                    scan.strict_params = params.map(|param| self.expr(param, &[])).collect::<Option<_>>()?;
                }
                self.has_scans = true;
                (RowOp::Scan(scan), slots)
            }
            Op::Filter { input, predicate } => {
                let (input, row) = self.node(input, wanted)?;
                let (is_one_time, predicate) =
                    (!predicate.has_columns() && !predicate.is_volatile(), self.expr(predicate, &row)?);
                match is_one_time {
                    true => (
                        after(RowOp::Filter(Box::new(RowOp::Values(vec![Vec::new()])), predicate), input),
                        row,
                    ),
                    false => (RowOp::Filter(Box::new(input), predicate), row),
                }
            }
            Op::Project { input, exprs } => {
                self.node(input, wanted).and_then(|rows| self.project(rows, exprs))?
            }
            Op::NestedLoopJoin { .. } | Op::EquiJoin { .. } | Op::IndexJoin { .. } | Op::Apply { .. } => {
                self.join(&node.op, wanted)?
            }
            Op::Aggregate { input, groups, aggregates, sorted, .. } => {
                let rows = self.node(input, wanted.filter(|_| *sorted))?;
                self.aggregate(rows, groups, aggregates, *sorted)?
            }
            // Only the batch executor sorts group by group.
            Op::Sort { limit: None, presorted: 1.., .. } => return None,
            Op::Sort { input, keys, limit, presorted } => {
                let limit = limit.filter(|_| *presorted > 0);
                let (input, slots) = self.node(input, limit.map(|it| it as usize))?;
                let (input, values) = self.project((input, slots.clone()), keys.iter().map(|it| &it.expr))?;
                let keys = values
                    .iter()
                    .zip(keys)
                    .map(|(slot, key)| (*slot, key.descending, key.nulls_first))
                    .collect();
                let presorted = limit.map(|limit| (values[..*presorted].to_vec(), limit));
                (RowOp::Sort(Box::new(Sort { input, slots: slots.clone(), keys, presorted })), slots)
            }
            Op::Limit { input, limit, offset } => {
                let own = limit
                    .is_some()
                    .then(|| limit.iter().chain(offset).map(expected_count).fold(0, usize::saturating_add));
                let (input, row) = self.node(input, own.or(wanted))?;
                (
                    RowOp::Limit(
                        Box::new(input),
                        Box::new([self.optional(limit, &[])?, self.optional(offset, &[])?]),
                    ),
                    row,
                )
            }
            Op::Distinct { input } => self
                .node(input, wanted)
                .map(|(input, row)| (RowOp::Distinct(Box::new(input), row.clone()), row))?,
            // The filter of a partition that would be pruned lets no row pass.
            Op::Append { inputs, pruning } if pruning.is_none() || inputs.len() == 1 => {
                self.append(node, inputs, wanted)?
            }
            Op::Working { working, columns } if self.unit == (Unit::Subplan { working: Some(*working) }) => {
                let slots = self.slots(types_of(&node.fields));
                (RowOp::Working(columns.iter().copied().zip(slots.iter().copied()).collect()), slots)
            }
            Op::LockRows { input, .. } if self.unit == Unit::Statement => {
                self.node(input, wanted).and_then(|rows| self.lock_rows(rows, &node.op))?
            }
            Op::Append { .. }
            | Op::LockRows { .. }
            | Op::SystemViewScan { .. }
            | Op::GenerateSeries { .. }
            | Op::Fetch { .. }
            | Op::Window { .. }
            | Op::Recursive { .. }
            | Op::With { .. }
            | Op::Working { .. } => return None,
        })
    }

    fn append(&mut self, node: &PlanNode, inputs: &[PlanNode], wanted: Option<usize>) -> Option<Compiled> {
        let slots = self.slots(types_of(&node.fields));
        let copied = |(input, row): Compiled| {
            let values = slots.iter().zip(row).map(|(to, from)| (*to, RowExpr::of(from).into_type(to.ty)));
            RowOp::Project(Box::new(input), values.collect())
        };
        let inputs = inputs.iter().map(|it| self.node(it, wanted).map(copied)).collect::<Option<_>>()?;
        Some((RowOp::Append(inputs), slots))
    }

    /// A plan whose parameters are computed from an outer row.
    pub(super) fn correlated(
        &mut self,
        node: &PlanNode,
        args: &[(usize, Expr)],
        row: &[Slot],
        wanted: Wanted,
    ) -> Option<Compiled> {
        let values: Vec<_> = args
            .iter()
            .map(|it| Some((self.slot(it.1.ty()), self.expr(&it.1, row)?)))
            .collect::<Option<_>>()?;
        self.outer.extend(args.iter().zip(&values).map(|(arg, value)| (arg.0, value.0)));
        let (rows, slots) = self.node(node, wanted)?;
        self.outer.truncate(self.outer.len() - args.len());
        Some((if args.is_empty() { rows } else { after(RowOp::Values(vec![values]), rows) }, slots))
    }

    fn scan(
        &mut self,
        table: &Arc<Table>,
        index: Option<usize>,
        bounds: KeyBounds<RowExpr>,
        ordinals: &[usize],
        wanted: Wanted,
    ) -> Option<(Box<Scan>, Vec<Slot>)> {
        if bounds
            .equal
            .iter()
            .any(|it| matches!(it, KeyMatch::Constants(list) if list.len() > super::EXPRESSION_COUNT_MAX))
        {
            return None;
        }
        let slots = self.slots(ordinals.iter().map(|it| column_type(table, *it)));
        let slot_of = |ordinal: usize| ordinals.iter().position(|it| *it == ordinal).map(|it| slots[it]);
        let columns: Vec<_> =
            ordinals.iter().copied().zip(slots.iter().copied()).filter(|it| it.0 != ROW_KEY).collect();
        let index = index.map(|it| &table.indexes[it]);
        let key_columns =
            index.map_or_else(|| encode::primary_key_columns(table), |it| encode::index_columns(table, it));
        let source = index.map_or(Source::Table, |index| {
            let readable =
                || index.columns.iter().take_while(|it| encode::is_invertible(table.columns[it.ordinal].ty));
            let count = columns.iter().try_fold(0, |count: usize, column| {
                Some(count.max(readable().position(|it| it.ordinal == column.0)? + 1))
            });
            count.map_or(Source::Index, |count| {
                Source::Entries(readable().take(count).map(|it| slot_of(it.ordinal)).collect())
            })
        });
        let is_plain = |(part, &(ty, _)): (&KeyMatch<RowExpr>, _)| matches!(part, KeyMatch::Value(it) if have_same_form(it.ty, ty) || is_integer(it.ty) && is_integer(ty));
        let scan = Scan {
            codec: RowCodec::new(table, ordinals.iter().copied().collect()),
            tree: index.map_or(table.tree, |it| it.tree),
            source,
            is_one_prefix: !bounds.equal.is_empty()
                && !bounds.has_range()
                && bounds.equal.iter().zip(&key_columns).all(is_plain),
            is_unique: bounds.equal_width() == key_columns.len()
                && !bounds.equal.iter().any(|it| matches!(it, KeyMatch::Null))
                && index.is_none_or(|it| it.is_always_unique() && it.entries == Entries::Sound),
            key_columns,
            bounds,
            reverse: false,
            read_ahead: wanted.unwrap_or(usize::MAX).clamp(1, READ_AHEAD_MAX),
            columns,
            row_key: slot_of(ROW_KEY),
            filter: None,
            strict_params: Vec::new(),
        };
        Some((Box::new(scan), slots))
    }

    fn join(&mut self, op: &Op, wanted: Wanted) -> Option<Compiled> {
        let (Op::NestedLoopJoin { left, kind, on, .. }
        | Op::Apply { left, kind, on, .. }
        | Op::EquiJoin { left, kind, residual: on, .. }
        | Op::IndexJoin { outer: left, kind, residual: on, .. }) = op
        else {
            return None;
        };
        let (mut left, left_slots) = self.node(left, wanted).filter(|_| *kind != JoinKind::Full)?;
        let first_only = (!kind.has_right()).then_some(1);
        let ((right, right_slots), keys) = match op {
            Op::NestedLoopJoin { right, .. } => (self.node(right, None)?, Some(Default::default())),
            Op::Apply { right, args, .. } => (self.correlated(right, args, &left_slots, first_only)?, None),
            Op::EquiJoin { right, left_keys, right_keys, .. } => {
                let (right, slots) = self.node(right, None)?;
                let (right, build) = self.project((right, slots.clone()), right_keys)?;
                let probe;
                (left, probe) = self.project((left, left_slots.clone()), left_keys)?;
                probe.iter().zip(&build).all(|(a, b)| have_same_form(a.ty, b.ty)).then_some(())?;
                ((right, slots), Some([probe, build]))
            }
            Op::IndexJoin { table, index, keys, columns, .. } => {
                let equal = keys
                    .iter()
                    .map(|it| self.expr(it, &left_slots).map(KeyMatch::Value))
                    .collect::<Option<_>>()?;
                let (scan, slots) = self.scan(
                    table,
                    *index,
                    KeyBounds { equal, ..KeyBounds::default() },
                    columns,
                    first_only,
                )?;
                self.has_scans = true;
                ((RowOp::Scan(scan), slots), None)
            }
            _ => return None,
        };
        let both = [&left_slots[..], &right_slots].concat();
        let join = Join { left, right, right_slots, keys, kind: *kind, on: self.optional(on, &both)? };
        Some((RowOp::Join(Box::new(join)), if kind.has_right() { both } else { left_slots }))
    }

    fn aggregate(
        &mut self,
        (input, row): Compiled,
        groups: &[Expr],
        calls: &[AggregateCall],
        sorted: bool,
    ) -> Option<Compiled> {
        let (input, keys) = self.project((input, row.clone()), groups)?;
        let groups = self.slots(keys.iter().map(|it| it.ty));
        let call = |call: &AggregateCall| {
            let is_plain = !call.distinct && call.order_by.is_empty() && call.stage == Stage::Whole;
            let args = call.args.iter().map(|it| self.expr(it, &row)).collect::<Option<_>>()?;
            let compiled = Call {
                function: call.function,
                args,
                filter: self.optional(&call.filter, &row)?,
                result: self.slot(call.ty),
            };
            (is_plain && call.args.len() == call.function.args.len()).then_some(compiled)
        };
        let calls: Vec<Call> = calls.iter().map(call).collect::<Option<_>>()?;
        let slots = groups.iter().copied().chain(calls.iter().map(|it| it.result)).collect();
        Some((RowOp::Aggregate(Box::new(Aggregate { input, keys, groups, calls, sorted })), slots))
    }
}

/// The rows of `right`, once for each row of `left`.
fn after(left: RowOp, right: RowOp) -> RowOp {
    RowOp::Join(Box::new(Join {
        left,
        right,
        right_slots: Vec::new(),
        keys: None,
        kind: JoinKind::Inner,
        on: None,
    }))
}

fn expected_count(expr: &Expr) -> usize {
    match expr {
        Expr::Literal { value: Datum::Int8(count), .. } => usize::try_from(*count).unwrap_or(usize::MAX),
        _ => USUAL_LIMIT,
    }
}
