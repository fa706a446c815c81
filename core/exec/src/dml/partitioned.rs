//! Changes of a table whose rows are stored in several: its partitions, or itself and those that inherit from it (see [`orrery_plan::PartitionedChange`]).
//! Each row is changed by the code for the table that it is in; one whose new values belong to another partition goes from the one and
//! comes into the other.
//!
//! Invariant PRT1: rows are taken in the order of the source, table by table as they come, so that RETURNING gives them in that order.

use super::change::{RowsToChange, assign, assigned_exprs, lock_keys, replace_rows, update_lock};
use super::check::Checks;
use super::conflict::Upsert;
use super::foreign::Referential;
use super::insert::insert_batch;
use super::merge::{kind_of, part_of};
use super::target::Target;
use super::{asks_sequences, refuse_late_sequences, returned};
use crate::partition::take;
use crate::query::reserve_sequences;
use crate::{Batch, DmlOutcome, ExecContext, Query, Shared};
use arrow_array::cast::AsArray;
use arrow_array::types::{Int32Type, Int64Type};
use arrow_array::{Array, ArrayRef, BinaryArray, UInt32Array};
use orrery_base::kv::RowLock;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::eval;
use orrery_expr::functions::EvalContext;
use orrery_plan::{
    Insert, Member, Merge, MergeAction, Next, PartitionedChange, Plan, Relations, Returning, Router,
    RouterNode,
};
use orrery_types::catalog::Table;
use orrery_types::columns::{array_of, datum_at};
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

/// The tables under way.
pub(super) struct PartitionedWrite<'a> {
    context: &'a ExecContext,
    members: &'a PartitionedChange,
    targets: Vec<OnceLock<Target<'a>>>,
    upserts: BTreeMap<usize, Upsert<'a>>,
}

/// Rows that were changed, and RETURNING of them.
type Changed = (u64, Vec<Batch>);

pub(super) async fn insert(
    cx: &Cx,
    context: &ExecContext,
    statement: &Insert,
    members: &Arc<PartitionedChange>,
) -> Result<DmlOutcome> {
    let mut spread = PartitionedWrite::new(context, members);
    let mut source = Query::open(statement.source.clone(), context.clone());
    let runtime = source.start(cx).await?;
    let (mut row_count, mut returning) = (0, Vec::new());
    let asks_sequences = asks_sequences(statement.returning.as_ref());
    let mut referential = statement.relations.as_ref().map(Referential::new);
    while let Some(batch) = source.next(cx).await? {
        let (count, batches) = spread.insert(cx, &batch, &runtime, &mut referential).await?;
        row_count += count;
        refuse_late_sequences(asks_sequences, row_count)?;
        returning.extend(batches);
    }
    if let Some(referential) = &mut referential {
        referential.settle(cx, context, &runtime).await?;
    }
    Ok(DmlOutcome::Done { row_count, returning })
}

/// UPDATE, or DELETE if `is_delete`, of the rows that `source` gives.
pub(super) async fn change(
    cx: &Cx,
    context: &ExecContext,
    (source, is_delete): (&Arc<Plan>, bool),
    members: &Arc<PartitionedChange>,
    relations: Option<&Arc<Relations>>,
    returning: Option<&Returning>,
) -> Result<DmlOutcome> {
    let mut spread = PartitionedWrite::new(context, members);
    let mut source = Query::open(source.clone(), context.clone());
    let runtime = source.start(cx).await?;
    let asks_sequences = asks_sequences(returning);
    let (mut row_count, mut returning) = (0, Vec::new());
    let mut referential = relations.map(Referential::new);
    while let Some(batch) = source.next(cx).await? {
        for (place, part) in spread.runs(&batch)? {
            let change = TableRows { place, batch: &part, first_extra: spread.width() + 1 };
            let changed = if is_delete {
                spread.delete(cx, &change, &runtime, &mut referential).await?
            } else {
                let assignments = &members.tables[place].assignments;
                spread.update(cx, &change, assignments, &runtime, &mut referential).await?
            };
            let Some((count, batches)) = changed else { return Ok(DmlOutcome::Restart) };
            row_count += count;
            refuse_late_sequences(asks_sequences, row_count)?;
            returning.extend(batches);
        }
    }
    if let Some(referential) = &mut referential {
        referential.settle(cx, context, &runtime).await?;
    }
    Ok(DmlOutcome::Done { row_count, returning })
}

pub(super) async fn merge(
    cx: &Cx,
    context: &ExecContext,
    statement: &Merge,
    members: &Arc<PartitionedChange>,
) -> Result<DmlOutcome> {
    let mut spread = PartitionedWrite::new(context, members);
    let mut source = Query::open(statement.source.clone(), context.clone());
    let runtime = source.start(cx).await?;
    let mut row_count = 0;
    let mut referential = statement.relations.as_ref().map(Referential::new);
    let mut touched: BTreeSet<(usize, Vec<u8>)> = BTreeSet::new();
    while let Some(batch) = source.next(cx).await? {
        // As for one table: deleted rows free their keys for inserted ones.
        for kind in 0..3 {
            for (at, action) in statement.actions.iter().enumerate() {
                if kind_of(action) != Some(kind) {
                    continue;
                }
                let chosen = part_of(&batch, spread.width() + 1, at + 1)?;
                if let MergeAction::Insert(row) = action {
                    let rows = inserted_rows(cx, row, &chosen, spread.width(), &runtime).await?;
                    row_count += spread.insert(cx, &rows, &runtime, &mut referential).await?.0;
                    continue;
                }
                for (place, part) in spread.runs(&chosen)? {
                    let keys: &BinaryArray = part.columns[spread.width()].as_binary();
                    let target = spread.target(place);
                    let mut keys = keys.iter().flatten();
                    if keys.any(|key| target.is_touched(key) || !touched.insert((place, key.to_vec()))) {
                        return Err(super::merge::changed_twice());
                    }
                    let change = TableRows { place, batch: &part, first_extra: spread.width() + 2 };
                    let changed = match &members.tables[place].actions[at] {
                        MergeAction::Update(assignments) => {
                            spread.update(cx, &change, assignments, &runtime, &mut referential).await?
                        }
                        _ => spread.delete(cx, &change, &runtime, &mut referential).await?,
                    };
                    let Some((count, _)) = changed else { return Ok(DmlOutcome::Restart) };
                    row_count += count;
                }
            }
        }
    }
    if let Some(referential) = &mut referential {
        referential.settle(cx, context, &runtime).await?;
    }
    Ok(DmlOutcome::Done { row_count, returning: Vec::new() })
}

/// The rows that MERGE inserts, with the columns of the named table.
async fn inserted_rows(
    cx: &Cx,
    row: &[Expr],
    chosen: &Batch,
    width: usize,
    runtime: &Arc<Shared>,
) -> Result<Batch> {
    let row_count = chosen.row_count;
    let mut columns = chosen.columns[..width].to_vec();
    columns.extend_from_slice(&chosen.columns[width + 2..]);
    if row.iter().map(Expr::sequence_call_count).sum::<usize>() > 1 {
        return Err(Error::unsupported("several sequence functions in one INSERT of MERGE"));
    }
    reserve_sequences(cx, runtime, row, row_count).await?;
    let compute = |context: &EvalContext<'_>| {
        row.iter().map(|expr| eval::evaluate_array(expr, &columns, row_count, context)).collect::<Result<_>>()
    };
    Ok(Batch { columns: runtime.evaluate(cx, compute).await?, row_count })
}

/// Rows of the source that are in one table.
struct TableRows<'p> {
    place: usize,
    batch: &'p Batch,
    /// Where what follows the row and its key begins.
    first_extra: usize,
}

impl<'a> PartitionedWrite<'a> {
    pub(super) fn new(context: &'a ExecContext, members: &'a Arc<PartitionedChange>) -> PartitionedWrite<'a> {
        let targets = members.tables.iter().map(|_| OnceLock::new()).collect();
        PartitionedWrite { context, members, targets, upserts: BTreeMap::new() }
    }

    /// How many columns a row of the source has: those of the named table, and the number of the table that it is in.
    fn width(&self) -> usize {
        self.members.types.len() + 1
    }

    fn target(&self, place: usize) -> &Target<'a> {
        let (context, members) = (self.context, self.members);
        self.targets[place].get_or_init(|| Target::new(context, members.tables[place].table()))
    }

    /// Rows that follow each other and are in one table (PRT1).
    fn runs(&self, batch: &Batch) -> Result<Vec<(usize, Batch)>> {
        let numbers = batch.columns[self.width() - 1].as_primitive::<Int64Type>().values();
        let place = |number: i64| {
            let found = self.members.tables.iter().position(|member| member.number == number);
            found.ok_or_else(|| Error::internal("a row of a table that has no part in the statement"))
        };
        let mut runs = Vec::new();
        let mut start = 0;
        for end in 1..=batch.row_count {
            if end < batch.row_count && numbers[end] == numbers[start] {
                continue;
            }
            let columns = batch.columns.iter().map(|column| column.slice(start, end - start)).collect();
            runs.push((place(numbers[start])?, Batch { columns, row_count: end - start }));
            start = end;
        }
        Ok(runs)
    }

    /// Inserts rows with the columns of the named table where they belong.
    pub(super) async fn insert(
        &mut self,
        cx: &Cx,
        batch: &Batch,
        runtime: &Arc<Shared>,
        referential: &mut Option<Referential<'_>>,
    ) -> Result<Changed> {
        if batch.row_count == 0 {
            return Ok((0, Vec::new()));
        }
        let columns = &batch.columns[..self.members.types.len()];
        let places = self.places(columns, batch.row_count, &runtime.eval())?;
        // In order where somebody sees it; otherwise each table's rows together.
        let in_order = self.members.tables.iter().any(|member| member.insert.returning.is_some());
        let mut groups: Vec<(usize, Vec<u32>)> = Vec::new();
        for (row, &place) in places.iter().enumerate() {
            let known = match in_order {
                true => groups.last_mut().filter(|it| it.0 == place),
                false => groups.iter_mut().find(|it| it.0 == place),
            };
            match known {
                Some(group) => group.1.push(row as u32),
                None => groups.push((place, vec![row as u32])),
            }
        }
        let (mut row_count, mut returning) = (0, Vec::new());
        for (place, rows) in groups {
            let member = &self.members.tables[place];
            let own = own_columns(member, columns, batch.row_count)?;
            let part = take(&Batch { columns: own, row_count: batch.row_count }, &UInt32Array::from(rows))?;
            let members = self.members;
            if member.insert.conflict_update.is_some()
                && !self.upserts.contains_key(&place)
                && let Some(upsert) = Upsert::of(&members.tables[place].insert)
            {
                self.upserts.insert(place, upsert);
            }
            self.target(place);
            let PartitionedWrite { targets, upserts, .. } = self;
            let target = targets[place].get().ok_or_else(|| Error::internal("a table without its layout"))?;
            let upsert = upserts.get_mut(&place);
            let inserted =
                insert_batch(cx, target, &member.insert, &part, runtime, upsert, referential.as_mut())
                    .await?;
            row_count += inserted.row_count;
            let given = |context: &EvalContext<'_>| {
                returned(member.insert.returning.as_ref(), &inserted.rows, &target.types, &[], context)
            };
            returning.extend(runtime.evaluate(cx, given).await?);
        }
        Ok((row_count, returning))
    }

    /// `None`: the statement must start again.
    async fn update(
        &mut self,
        cx: &Cx,
        part: &TableRows<'_>,
        assignments: &[(usize, Expr)],
        runtime: &Arc<Shared>,
        referential: &mut Option<Referential<'_>>,
    ) -> Result<Option<Changed>> {
        let member = &self.members.tables[part.place];
        let lock = update_lock(member.table(), assignments);
        let Some(found) = self.lock(cx, part, lock, runtime).await? else { return Ok(None) };
        reserve_sequences(cx, runtime, &assigned_exprs(assignments)?, found.rows.len()).await?;
        let beside = &part.batch.columns[part.first_extra..];
        let target = self.target(part.place);
        let assigned = |context: &EvalContext<'_>| assign(target, assignments, &found.rows, beside, context);
        let new_rows = runtime.evaluate(cx, assigned).await?;
        let places = self.new_places(part.place, assignments, &new_rows, &runtime.eval())?;
        if places.iter().all(|place| *place == part.place) {
            return self.replace(cx, part, &found, new_rows, beside, runtime, referential).await.map(Some);
        }
        if self.members.tables.iter().all(|member| member.insert.returning.is_none()) {
            return self
                .change_at_once(cx, part, found, (new_rows, places), runtime, referential)
                .await
                .map(Some);
        }
        // Some rows move, and RETURNING shows in which order: one after the other.
        let (mut row_count, mut returning) = (0, Vec::new());
        for (at, (new_row, place)) in new_rows.into_iter().zip(places).enumerate() {
            let one = RowsToChange { keys: vec![found.keys[at].clone()], rows: vec![found.rows[at].clone()] };
            let beside: Vec<ArrayRef> = match found.rows.len() == part.batch.row_count {
                true => beside.iter().map(|column| column.slice(at, 1)).collect(),
                false => Vec::new(),
            };
            let (count, batches) = if place == part.place {
                self.replace(cx, part, &one, vec![new_row], &beside, runtime, referential).await?
            } else {
                self.relocate(cx, (part.place, place), &one, new_row, &beside, runtime, referential).await?
            };
            row_count += count;
            returning.extend(batches);
        }
        Ok(Some((row_count, returning)))
    }

    /// Changes rows of which some move, where nobody sees the order: deleted rows free their keys for inserted ones.
    async fn change_at_once(
        &self,
        cx: &Cx,
        part: &TableRows<'_>,
        found: RowsToChange,
        (new_rows, places): (Vec<Vec<Datum>>, Vec<usize>),
        runtime: &Arc<Shared>,
        referential: &mut Option<Referential<'_>>,
    ) -> Result<Changed> {
        let (source, row_count) = (self.target(part.place), new_rows.len() as u64);
        let mut kept = RowsToChange { keys: Vec::new(), rows: Vec::new() };
        let (mut kept_rows, mut moved) = (Vec::new(), Vec::new());
        let changes = new_rows.into_iter().zip(places);
        for ((key, row), (new_row, place)) in found.keys.into_iter().zip(found.rows).zip(changes) {
            if place == part.place {
                kept.keys.push(key);
                kept.rows.push(row);
                kept_rows.push(new_row);
                continue;
            }
            cx.charge(256).await?;
            source.delete_row(cx, &key, &row).await?;
            if let Some(referential) = referential {
                referential.moved(source.table, &row, &new_row)?;
            }
            moved.push((place, new_row));
        }
        if !kept_rows.is_empty() {
            self.replace(cx, part, &kept, kept_rows, &[], runtime, referential).await?;
        }
        for (place, new_row) in moved {
            self.put_moved(cx, (part.place, place), new_row, &[], runtime, referential).await?;
        }
        Ok((row_count, Vec::new()))
    }

    /// Changes a row of one of the tables, which may go into another by that. Answers whether it did; otherwise nothing was done.
    pub(super) async fn move_row(
        &self,
        cx: &Cx,
        table: &Table,
        found: &RowsToChange,
        new_row: &[Datum],
        runtime: &Shared,
        referential: &mut Option<Referential<'_>>,
    ) -> Result<bool> {
        let from = self.members.tables.iter().position(|member| member.table().id == table.id);
        let from = from.ok_or_else(|| Error::internal("a partition that is none"))?;
        let columns = self.named_columns(from, &[new_row.to_vec()])?;
        let to = self.places(&columns, 1, &runtime.eval())?[0];
        if to == from {
            return Ok(false);
        }
        let new_row = new_row.to_vec();
        self.relocate(cx, (from, to), found, new_row, &[], runtime, referential).await?;
        Ok(true)
    }

    /// Where changed rows belong.
    fn new_places(
        &self,
        place: usize,
        assignments: &[(usize, Expr)],
        rows: &[Vec<Datum>],
        context: &EvalContext<'_>,
    ) -> Result<Vec<usize>> {
        let stay = || Ok(vec![place; rows.len()]);
        let Some(router) = &self.members.router else { return stay() };
        let member = &self.members.tables[place];
        let decides = |ordinal: usize| member.places[ordinal].is_some_and(|it| router.columns.contains(&it));
        if rows.is_empty() || !assignments.iter().any(|(ordinal, _)| decides(*ordinal)) {
            return stay();
        }
        self.places(&self.named_columns(place, rows)?, rows.len(), context)
    }

    /// Rows of a member with the columns of the named table.
    fn named_columns(&self, place: usize, rows: &[Vec<Datum>]) -> Result<Vec<ArrayRef>> {
        let member = &self.members.tables[place];
        let column = |(ordinal, &ty): (usize, &orrery_types::SqlType)| match member
            .places
            .iter()
            .position(|it| *it == Some(ordinal))
        {
            Some(own) => array_of(rows.iter().map(|row| &row[own]), ty),
            None => array_of(rows.iter().map(|_| &Datum::Null), ty),
        };
        self.members.types.iter().enumerate().map(column).collect()
    }

    #[allow(clippy::too_many_arguments, reason = "what there is of some rows")]
    async fn replace(
        &self,
        cx: &Cx,
        part: &TableRows<'_>,
        found: &RowsToChange,
        mut new_rows: Vec<Vec<Datum>>,
        beside: &[ArrayRef],
        runtime: &Arc<Shared>,
        referential: &mut Option<Referential<'_>>,
    ) -> Result<Changed> {
        let (member, target) = (&self.members.tables[part.place], self.target(part.place));
        let rules = (member.insert.generated.as_slice(), member.insert.checks.as_slice());
        replace_rows(cx, target, rules, (&found.keys, &found.rows), &mut new_rows, runtime).await?;
        if let Some(referential) = referential {
            for (row, new_row) in found.rows.iter().zip(&new_rows) {
                referential.updated(target.table, row, new_row)?;
            }
        }
        let given = |context: &EvalContext<'_>| {
            returned(member.insert.returning.as_ref(), &new_rows, &target.types, beside, context)
        };
        let returning = runtime.evaluate(cx, given).await?;
        Ok((new_rows.len() as u64, returning.into_iter().collect()))
    }

    /// Takes a row out of one partition and puts it into another.
    #[allow(clippy::too_many_arguments, reason = "what there is of a row")]
    async fn relocate(
        &self,
        cx: &Cx,
        (from, to): (usize, usize),
        found: &RowsToChange,
        new_row: Vec<Datum>,
        beside: &[ArrayRef],
        runtime: &Shared,
        referential: &mut Option<Referential<'_>>,
    ) -> Result<Changed> {
        let source = self.target(from);
        source.delete_row(cx, &found.keys[0], &found.rows[0]).await?;
        if let Some(referential) = referential {
            referential.moved(source.table, &found.rows[0], &new_row)?;
        }
        self.put_moved(cx, (from, to), new_row, beside, runtime, referential).await
    }

    /// Puts a row that was taken out of one partition into another.
    async fn put_moved(
        &self,
        cx: &Cx,
        (from, to): (usize, usize),
        new_row: Vec<Datum>,
        beside: &[ArrayRef],
        runtime: &Shared,
        referential: &mut Option<Referential<'_>>,
    ) -> Result<Changed> {
        let columns = self.named_columns(from, &[new_row])?;
        let (member, target) = (&self.members.tables[to], self.target(to));
        let batch = Batch { columns: own_columns(member, &columns, 1)?, row_count: 1 };
        let inserted =
            insert_batch(cx, target, &member.insert, &batch, runtime, None, referential.as_mut()).await?;
        let given = |context: &EvalContext<'_>| {
            returned(member.insert.returning.as_ref(), &inserted.rows, &target.types, beside, context)
        };
        Ok((1, runtime.evaluate(cx, given).await?.into_iter().collect()))
    }

    /// `None`: the statement must start again.
    async fn delete(
        &self,
        cx: &Cx,
        part: &TableRows<'_>,
        runtime: &Arc<Shared>,
        referential: &mut Option<Referential<'_>>,
    ) -> Result<Option<Changed>> {
        let (member, target) = (&self.members.tables[part.place], self.target(part.place));
        let Some(found) = self.lock(cx, part, RowLock::Update, runtime).await? else { return Ok(None) };
        for (key, row) in found.keys.iter().zip(&found.rows) {
            cx.charge(256).await?;
            target.delete_row(cx, key, row).await?;
            if let Some(referential) = referential {
                referential.deleted(target.table, row)?;
            }
        }
        let beside = &part.batch.columns[part.first_extra..];
        let given = |context: &EvalContext<'_>| {
            returned(member.insert.returning.as_ref(), &found.rows, &target.types, beside, context)
        };
        let returning = runtime.evaluate(cx, given).await?;
        Ok(Some((found.rows.len() as u64, returning.into_iter().collect())))
    }

    async fn lock(
        &self,
        cx: &Cx,
        part: &TableRows<'_>,
        lock: RowLock,
        runtime: &Arc<Shared>,
    ) -> Result<Option<RowsToChange>> {
        let target = self.target(part.place);
        self.context.spill_writes(cx, target.table).await?;
        let keys: &BinaryArray = part.batch.columns[self.width()].as_binary();
        let recheck = self.members.tables[part.place].recheck.as_ref();
        // A member may have columns that the source does not give.
        let rows = (0..keys.len()).map(|_| None);
        lock_keys(cx, target, recheck, keys, rows, lock, &runtime.eval()).await
    }

    /// The members that rows with the columns of the named table belong to. Errors: 23514.
    fn places(
        &self,
        columns: &[ArrayRef],
        row_count: usize,
        context: &EvalContext<'_>,
    ) -> Result<Vec<usize>> {
        let Some(router) = &self.members.router else { return Ok(vec![0; row_count]) };
        check_entry(router, columns, row_count, context)?;
        let mut places = vec![0; row_count];
        let mut open = vec![(0, (0..row_count as u32).collect::<Vec<u32>>())];
        let mut lost: Option<(u32, usize)> = None;
        while let Some((node, rows)) = open.pop() {
            let all = Batch { columns: columns.to_vec(), row_count };
            let part = take(&all, &UInt32Array::from(rows.clone()))?;
            let found =
                eval::evaluate_array(&router.nodes[node].partition, &part.columns, part.row_count, context)?;
            let found = found.as_primitive::<Int32Type>();
            let mut below: BTreeMap<usize, Vec<u32>> = BTreeMap::new();
            for (at, &row) in rows.iter().enumerate() {
                let next = found.is_valid(at).then(|| found.value(at));
                match next.and_then(|id| router.nodes[node].partitions.get(&id)) {
                    Some(Next::Member(place)) => places[row as usize] = *place,
                    Some(Next::Node(next)) => below.entry(*next).or_default().push(row),
                    None if lost.is_none_or(|known| row < known.0) => lost = Some((row, node)),
                    None => {}
                }
            }
            open.extend(below);
        }
        match lost {
            Some((row, node)) => Err(no_partition(&router.nodes[node], columns, row as usize, context)),
            None => Ok(places),
        }
    }
}

/// The columns of a member made of those of the named table.
fn own_columns(member: &Member, columns: &[ArrayRef], row_count: usize) -> Result<Vec<ArrayRef>> {
    let column = |(place, column): (&Option<usize>, &orrery_types::catalog::Column)| match place {
        Some(ordinal) => Ok(columns[*ordinal].clone()),
        None => array_of((0..row_count).map(|_| &Datum::Null), column.ty),
    };
    member.places.iter().zip(&member.table().columns).map(column).collect()
}

/// Errors: 23514 for rows that are not of the named table, itself a partition.
fn check_entry(
    router: &Router,
    columns: &[ArrayRef],
    row_count: usize,
    context: &EvalContext<'_>,
) -> Result<()> {
    if router.checks.is_empty() {
        return Ok(());
    }
    let checks = Checks::evaluate(&router.checks, columns, row_count, context)?;
    match checks.first_failing(row_count) {
        None => Ok(()),
        Some(_) => {
            let relation = orrery_types::names::last(&router.nodes[0].table.name);
            let message = format!("new row for relation \"{relation}\" violates partition constraint");
            Err(Error::new(SqlState::CHECK_VIOLATION, message))
        }
    }
}

/// 23514
fn no_partition(node: &RouterNode, columns: &[ArrayRef], row: usize, context: &EvalContext<'_>) -> Error {
    let relation = orrery_types::names::last(&node.table.name);
    let error = Error::new(
        SqlState::CHECK_VIOLATION,
        format!("no partition of relation \"{relation}\" found for row"),
    );
    let columns: Vec<ArrayRef> = columns.iter().map(|column| column.slice(row, 1)).collect();
    let mut values = Vec::with_capacity(node.key.len());
    for key in &node.key {
        let value = eval::evaluate_array(key, &columns, 1, context);
        let Ok(value) = value.and_then(|it| datum_at(&*it, key.ty(), 0)) else { return error };
        values.push(match value {
            Datum::Null => "null".to_owned(),
            value => text::format(&value, key.ty(), FormatSettings::default()),
        });
    }
    error.with_detail(format!(
        "Partition key of the failing row contains ({}) = ({}).",
        node.shown_key,
        values.join(", ")
    ))
}
