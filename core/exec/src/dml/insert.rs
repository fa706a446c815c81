//! INSERT.

use super::ahead::TakenKeys;
use super::check::Checks;
use super::conflict::{Outcome, Upsert};
use super::tables::{TableChange, Tables};
use super::triggers::Occasion;
use super::writer::RowWriter;
use orrery_plan::WriteEffects;

use super::target::Target;
use super::unique::{Conflict, mode};
use super::{changed_concurrently, rows_of};
use crate::filter::select;
use crate::project::computed;
use crate::{Batch, ExecContext, Query};
use arrow_array::types::Int64Type;
use arrow_array::{Array, ArrayRef};
use orrery_base::kv::{Isolation, Lookup, RowLock};
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_base::{Cx, Error, Result};
use orrery_expr::Expr;
use orrery_expr::functions::{SequenceRange, Value};
use orrery_expr::key_columns::KeyColumns;
use orrery_plan::{Arbiters, Insert, Op, Plan, Written};
use orrery_types::SqlType;
use orrery_types::catalog::triggers::Operation;
use orrery_types::columns::{self, datum_at};
use orrery_types::datum::Datum;
use orrery_types::encode;

/// Runs `INSERT … VALUES` of one row for each row of `params` (of the source's parameter types), as one statement; `None`
/// when the statement is of another shape. RETURNING gives nothing here.
pub(super) async fn run_many(
    cx: &Cx,
    context: &ExecContext,
    statement: &Insert,
    params: &Batch,
) -> Result<Option<u64>> {
    // As one statement, DO UPDATE would refuse to change a row twice.
    let Some((row, filter)) = one_row(&statement.source).filter(|_| statement.conflict_update.is_none())
    else {
        return Ok(None);
    };
    let exprs: Vec<Expr> = row.iter().map(|expr| expr.clone().params_as_columns()).collect();

    let runtime = Query::open(statement.source.clone(), context.clone()).start(cx).await?;
    let mut row_count = 0;
    let mut writer = RowWriter::new(&runtime, statement.relations.as_ref());
    let mut tables = Tables::new(context, TableChange::of_insert(statement), statement.members.as_deref());
    let by_row = TableChange::of_insert(statement).has_ordered_effects(statement.relations.as_ref())
        || exprs.iter().any(Expr::needs_single_rows);
    let occasion = Occasion::of_statement(Operation::Insert, &[]);
    writer.begin_operation(cx, statement.table.id.0, occasion).await?;
    let step = if by_row { 1 } else { BATCH_ROW_COUNT };
    for start in (0..params.row_count).step_by(step) {
        let part_count = step.min(params.row_count - start);
        let part: Vec<_> = params.columns.iter().map(|column| column.slice(start, part_count)).collect();
        let part = Batch { columns: part, row_count: part_count };
        let columns = computed(cx, &runtime, &exprs, &part).await?;
        let mut batch = Batch { columns, row_count: part_count };
        if let Some(predicate) = filter {
            let mask = runtime.mask(cx, predicate, &batch.columns, part_count).await?;
            batch = select(&batch, &mask)?;
        }
        row_count += tables.insert(cx, &mut writer, &batch, &[]).await?.row_count;
    }
    writer.end_operation(cx, occasion).await?;
    writer.settle(cx).await?;
    Ok(Some(row_count))
}

/// The one row of VALUES that a plan is, if it is, and what it must be for that (COPY).
fn one_row(source: &Plan) -> Option<(&[Expr], Option<&Expr>)> {
    if !source.subqueries.is_empty() {
        return None;
    }
    let (root, filter) = match &source.root.op {
        Op::Filter { input, predicate } if !predicate.any(&mut |it| matches!(it, Expr::Param { .. })) => {
            (&input.op, Some(predicate))
        }
        op => (op, None),
    };
    match root {
        Op::Values { rows } if rows.len() == 1 => Some((&rows[0], filter)),
        Op::Project { input, exprs } => match &input.op {
            Op::Values { rows } if rows.len() == 1 && rows[0].is_empty() => Some((exprs, filter)),
            _ => None,
        },
        _ => None,
    }
}

/// What a batch came to.
#[derive(Default)]
pub(super) struct Inserted {
    pub(super) row_count: u64,
    /// The rows that went in, where RETURNING asks for them.
    pub(super) rows: Vec<Vec<Datum>>,
    /// Of ON CONFLICT DO UPDATE: whether each of these was not there before.
    are_new: Vec<bool>,
    /// What each was before, if RETURNING reads that. For a new row it is all NULL.
    old_rows: Vec<Vec<Datum>>,
}

impl Inserted {
    /// What RETURNING reads after the rows of an upsert: `xmax`, which is 0 for a new row, and the old row.
    pub(super) fn beside(&self, target: &Target<'_>) -> Result<Vec<ArrayRef>> {
        if self.are_new.is_empty() {
            return Ok(Vec::new());
        }
        let txn = target.context.txn.id().0.max(1) as i64;
        let changed_by = self.are_new.iter().map(|is_new| if *is_new { 0 } else { txn });
        let mut beside = vec![columns::primitive::<Int64Type>(changed_by.collect(), None)];
        if !self.old_rows.is_empty() {
            beside.extend(super::columns_of(&self.old_rows, &target.types)?);
        }
        Ok(beside)
    }
}

/// Inserts a batch.
pub(super) async fn insert_batch(
    cx: &Cx,
    target: &Target<'_>,
    statement: TableChange<'_>,
    batch: &Batch,
    writer: &mut RowWriter<'_>,
    mut upsert: Option<&mut Upsert<'_>>,
) -> Result<Inserted> {
    target.context.spill_writes(cx).await?;
    if let Some(spill) = target.context.txn.spill_appended_rows(cx) {
        spill.await?;
    }
    if batch.row_count == 0 {
        return Ok(Inserted::default());
    }
    let mut ids = RowIds::reserve(cx, target, batch.row_count).await?;
    if !writer.has_hooks(statement.rules) && is_plain(target, writer.effects_on(target), statement, batch) {
        return insert_plain(cx, target, batch, &mut ids).await;
    }
    let mut columns = batch.columns.clone();
    let checks = writer.before(cx, statement.rules, Written::Inserted, &mut columns, batch.row_count).await?;
    let rows = rows_of(&columns, &target.types, batch.row_count)?;
    let lock = upsert
        .as_ref()
        .map_or(statement.skip.is_none().then_some(RowLock::Update), |it| it.lock_of_each_key());
    if let Some(lock) = lock.filter(|_| ids.is_none()) {
        target
            .lock_ahead(cx, rows.len(), lock, |row, key| encode::primary_key(target.table, &rows[row], key))
            .await?;
    }
    if upsert.is_none() && statement.skip.is_none() && target.has_sharded_unique_index() {
        Box::pin(target.lock_entries_ahead(cx, rows.iter().map(|row| [None, Some(&row[..])]).collect()))
            .await?;
    }
    let mut taken = TakenKeys::default();
    if let Some(arbiters) = statement.skip.filter(|_| target.is_sharded()) {
        let update_lock = upsert.as_ref().map(|upsert| upsert.lock);
        taken = Box::pin(target.settle_conflicts_ahead(cx, &rows, arbiters, update_lock)).await?;
    }
    let mut inserted = Inserted::default();
    let width = target.types.len();
    let reads_old = statement
        .returning
        .iter()
        .flat_map(|returning| &returning.exprs)
        .any(|expr| !expr.columns_all(|position| position <= width));
    let (mut key, mut scratch) = (Vec::new(), Vec::new());
    for (at, row) in rows.into_iter().enumerate() {
        cx.charge(256).await?;
        checks.row(target, at, &row)?;
        key.clear();
        match &mut ids {
            Some(ids) => encode::row_id_key(ids.next()?, &mut key),
            None => encode::primary_key(target.table, &row, &mut key)?,
        }
        let row_id = ids.is_some();
        if let Some(upsert) = &mut upsert {
            // The rows that it updates may be far longer than those of the batch.
            target.context.spill_writes(cx).await?;
            let proposed = (key.as_slice(), row, row_id);
            let (old, new) = match upsert.put(cx, target, proposed, writer, &mut scratch).await? {
                Outcome::New(new) => (None, new),
                Outcome::Changed { old, new } => (Some(old), new),
                Outcome::Left => continue,
            };
            inserted.row_count += 1;
            if statement.returning.is_some() {
                inserted.rows.push(new);
                inserted.are_new.push(old.is_none());
            }
            if reads_old {
                inserted.old_rows.push(old.unwrap_or_else(|| vec![Datum::Null; width]));
            }
            continue;
        }
        if taken.skips(&*target.context.txn, at)? {
            continue;
        }
        // A row that is skipped leaves no lock on the key that it found.
        let before = statement.skip.as_ref().map(|_| target.context.txn.savepoint());
        let conflict = writer.insert(cx, target, (&key, &row), statement.skip, &mut scratch).await?;
        if let Some(conflict) = conflict {
            if let Some(before) = before {
                target.context.txn.rollback_to(before);
            }
            if conflict.is_invisible && target.context.txn.isolation() != Isolation::ReadCommitted {
                return Err(changed_concurrently("update"));
            }
            continue;
        }

        inserted.row_count += 1;
        if statement.returning.is_some() {
            inserted.rows.push(row);
        }
    }
    taken.release(&*target.context.txn);
    Ok(inserted)
}

/// Whether a batch's rows can go from its columns into the tree without being values in between: nothing is to be evaluated over
/// them, kept of them or written beside them.
fn is_plain(
    target: &Target<'_>,
    effects: WriteEffects<'_>,
    statement: TableChange<'_>,
    batch: &Batch,
) -> bool {
    // Nothing refers to a new row yet, and `insert_plain` captures it.
    let WriteEffects {
        indexes: [],
        has_row_rules: false,
        references: [],
        triggers: [],
        referrers: _,
        is_captured: _,
    } = effects
    else {
        return false;
    };
    let is_laid_out =
        batch.columns.iter().zip(&target.types).all(|(column, ty)| column.data_type() == &ty.arrow());
    statement.skip.is_none()
        && statement.returning.is_none()
        && target.layout.column_count() == target.types.len()
        && !target.context.parts.as_ref().is_some_and(|parts| parts.remembers_rows())
        && is_laid_out
}

/// Inserts the rows of a plain batch. A row that does not surely
/// succeed at once is the general path's, which waits for it or raises its error.
async fn insert_plain(
    cx: &Cx,
    target: &Target<'_>,
    batch: &Batch,
    ids: &mut Option<RowIds>,
) -> Result<Inserted> {
    let values: Vec<Value> = batch.columns.iter().cloned().map(Value::Array).collect();
    let columns = KeyColumns::new(&values, &target.types)?;
    let may_lack =
        |it: &usize| target.table.columns[*it].not_null && batch.columns[*it].logical_null_count() > 0;
    let doubtful = Vec::from_iter((0..target.table.columns.len()).filter(may_lack));
    let key_of = |row, key: &mut Vec<u8>| {
        target.table.primary_key.iter().try_for_each(|it| columns.push(*it, row, false, key))
    };
    if ids.is_none() {
        target.lock_ahead(cx, batch.row_count, RowLock::Update, key_of).await?;
    }
    let (mut key, mut bytes) = (Vec::new(), Vec::new());
    for row in 0..batch.row_count {
        key.clear();
        match ids {
            Some(ids) => encode::row_id_key(ids.next()?, &mut key),
            None => key_of(row, &mut key)?,
        }
        let is_sound = !doubtful.iter().any(|ordinal| columns.is_null(*ordinal, row));
        if is_sound && (ids.is_some() || is_free(cx, target, &key)?) {
            cx.charge(64).await?;
            columns.row(&target.layout, row, &mut bytes);
            orrery_base::kv::insert_row(
                &*target.context.txn,
                target.table.tree,
                &key,
                &bytes,
                target.layout.variable_fields(),
            )?;
        } else {
            cx.charge(256).await?;
            let value = |(column, &ty): (&ArrayRef, &SqlType)| datum_at(&**column, ty, row);
            let datums = batch.columns.iter().zip(&target.types).map(value).collect::<Result<Vec<_>>>()?;
            Checks::none().row(target, row, &datums)?;
            put_new_row(cx, target, &key, &datums, ids.is_some(), None, &mut bytes).await?;
        }
        target.capture(&key, None, &bytes)?;
    }
    Ok(Inserted { row_count: batch.row_count as u64, ..Inserted::default() })
}

/// Locks a key if that takes no wait, and says whether surely no row has it (DML3, DML4).
fn is_free(cx: &Cx, target: &Target<'_>, key: &[u8]) -> Result<bool> {
    let (txn, tree) = (&target.context.txn, target.table.tree);
    Ok(txn.isolation() == Isolation::ReadCommitted
        && txn.try_lock(tree, key, RowLock::Update)?
        && matches!(txn.get(tree, key, mode(cx), &mut |_| {})?, Lookup::Absent { .. }))
}

/// Writes a row that was not there, with its index entries; or says which key of `skip` it would repeat, and writes
/// nothing. Errors: 23505 for the other keys.
pub(super) async fn put_new_row(
    cx: &Cx,
    target: &Target<'_>,
    key: &[u8],
    row: &[Datum],
    key_is_new: bool,
    skip: Option<&Arbiters>,
    scratch: &mut Vec<u8>,
) -> Result<Option<Conflict>> {
    let entries = target.entries(row, key)?;
    // The keys that may be skipped come first: a row that is skipped violates nothing.
    for skipping in [true, false] {
        if !key_is_new
            && skip.is_some_and(Arbiters::has_primary) == skipping
            && let Some(conflict) = target.primary_conflict(cx, key, row).await?
        {
            return if skipping { Ok(Some(conflict)) } else { Err(conflict.error) };
        }
        for entry in &entries {
            if skip.is_some_and(|skip| skip.has_index(entry.tree)) == skipping
                && let Some(conflict) = target.entry_conflict(cx, entry, row, None).await?
            {
                return if skipping { Ok(Some(conflict)) } else { Err(conflict.error) };
            }
        }
    }
    target.insert_row(key, row, scratch)?;
    target.put_entries(cx, &entries, key)?;
    Ok(None)
}

/// Hidden row ids for a table without a primary key.
struct RowIds(Vec<SequenceRange>);

impl RowIds {
    async fn reserve(cx: &Cx, target: &Target<'_>, count: usize) -> Result<Option<RowIds>> {
        let Some(sequence) = target.table.row_id_sequence.filter(|_| target.table.primary_key.is_empty())
        else {
            return Ok(None);
        };
        let count = u32::try_from(count).map_err(|_| Error::internal("a batch of more than 2^32 rows"))?;
        let mut runs = target.context.environment.reserve(cx, sequence, count).await?;
        runs.reverse();
        Ok(Some(RowIds(runs)))
    }

    fn next(&mut self) -> Result<i64> {
        let run = self.0.last_mut().ok_or_else(|| Error::internal("more rows than row ids"))?;
        let id = run.0;
        run.0 += 1;
        run.1 -= 1;
        if run.1 == 0 {
            self.0.pop();
        }
        Ok(id)
    }
}
