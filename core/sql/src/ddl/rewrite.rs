//! Rows of a table that changes: written anew under another definition, or held against it.

use super::TypeRewrite;
use crate::bind;
use arrow_array::{Array, ArrayRef, BooleanArray};
use orrery_base::kv::{Isolation, KeyRange, Lookup, ReadMode, Scan};
use orrery_base::long_values::ColumnSet;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_exec::VirtualColumns;
use orrery_exec::query::reserve_sequences;
use orrery_exec::{
    CopiedColumns, ExecContext, LoadedRow, Query, ShardLoader, Shared, refuse_newer_rows, violated_domain,
};
use orrery_expr::Expr;
use orrery_plan::{Plan, Rule};
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::columns::{array_of, datum_at};
use orrery_types::datum::Datum;
use orrery_types::encode::{self, OldRows};
use orrery_types::text::{self, FormatSettings};
use std::sync::Arc;

/// Where a column's new value comes from.
pub(super) enum Fill {
    /// The row's own column of this ordinal.
    Keep(usize),
    /// The same, after a change of a type in it.
    Convert(usize, Arc<TypeRewrite>),
    /// An expression over the old columns by ordinal.
    Expr(Expr),
    /// A sequence nobody else knows yet: the next value, the step, the last one allowed.
    Count { next: Option<i64>, step: i64, limit: i64, name: String },
}

/// The newest rows of a table, run by run. The caller holds a lock that keeps writers out.
pub(super) struct Rows {
    scan: Box<dyn Scan>,
    layout: orrery_types::codec::RowLayout,
    old: OldRows,
    /// The long values of other columns are NULL.
    wanted: ColumnSet,
    more: bool,
}

type Keyed = (Vec<Vec<u8>>, Vec<Vec<Datum>>);

impl Rows {
    pub(super) async fn open(cx: &Cx, context: &ExecContext, table: &Table) -> Result<Rows> {
        if context.txn.isolation() != Isolation::ReadCommitted {
            refuse_newer_rows(cx, context, table).await?;
        }
        let scan = context.txn.scan(table.tree, KeyRange::all(), ReadMode::Current, false)?;
        Ok(Rows {
            scan,
            layout: encode::layout(table),
            old: OldRows::of(table),
            wanted: ColumnSet::ALL,
            more: true,
        })
    }

    pub(super) async fn next(&mut self, cx: &Cx) -> Result<Option<Keyed>> {
        while self.more {
            let mut run = CopiedColumns::new(self.wanted);
            self.more = self.scan.next_batch(cx, &mut run).await?;
            if run.copied.0.is_empty() {
                continue;
            }
            let (mut keys, mut rows) =
                (Vec::with_capacity(run.copied.0.len()), Vec::with_capacity(run.copied.0.len()));
            for (key, value) in run.copied.0 {
                cx.charge(value.len() + 128).await?;
                rows.push(self.old.decode(&self.layout, &value)?);
                keys.push(key);
            }
            return Ok(Some((keys, rows)));
        }
        Ok(None)
    }
}

fn columns_of(rows: &[Vec<Datum>], types: &[SqlType]) -> Result<Vec<ArrayRef>> {
    types.iter().enumerate().map(|(at, &ty)| array_of(rows.iter().map(|row| &row[at]), ty)).collect()
}

/// What expressions outside any plan are evaluated with.
async fn runtime(cx: &Cx, context: &ExecContext) -> Result<Arc<Shared>> {
    Query::open(Arc::new(Plan::empty()), context.clone()).start(cx).await
}

/// Writes the rows of `old` as rows of `new`, into its (empty) trees, and fills its indexes. `fills` has one entry for each of the
/// new columns; hidden row ids are counted from 1. Gives the number of rows.
///
/// Errors: 23505, 23502 for a key; what the expressions raise.
pub(super) async fn rewrite(
    cx: &Cx,
    context: &ExecContext,
    (old, computed): (&Table, &VirtualColumns),
    new: &Table,
    fills: &mut [Fill],
) -> Result<u64> {
    let runtime = runtime(cx, context).await?;
    let (old_types, types, layout) = (encode::types(old), encode::types(new), encode::layout(new));
    let mut source = Rows::open(cx, context, old).await?;
    let (mut row_count, mut key, mut bytes) = (0_u64, Vec::new(), Vec::new());
    let mut loader = ShardLoader::open(cx, &*context.txn, new.tree);
    let refuse_repeated = |repeated: Option<LoadedRow>| match repeated {
        Some(row) => Err(repeated_key(new, &OldRows::of(new).decode(&layout, &row.value)?, context.format)),
        None => Ok(()),
    };
    // Keys that were distinct stay so.
    let keeps_key = new.primary_key == old.primary_key
        && new
            .primary_key
            .iter()
            .all(|ordinal| matches!(fills[*ordinal], Fill::Keep(kept) if kept == *ordinal));
    while let Some((keys, mut rows)) = source.next(cx).await? {
        computed.fill(&mut rows, &context.governor)?;
        let input = columns_of(&rows, &old_types)?;
        let mut made: Vec<Vec<Datum>> = vec![Vec::with_capacity(types.len()); rows.len()];
        for (fill, &ty) in fills.iter_mut().zip(&types) {
            fill_column(cx, &runtime, fill, ty, (&rows, &input), &mut made).await?;
        }
        context.spill_writes(cx).await?;
        for (old_key, row) in keys.iter().zip(&made) {
            row_count += 1;
            cx.charge(256).await?;
            key.clear();
            if !new.primary_key.is_empty() {
                new_key(new, row, &mut key)?;
            } else if old.primary_key.is_empty() {
                key.extend_from_slice(old_key);
            } else {
                encode::row_id_key(row_count as i64, &mut key);
            }
            encode::row(&layout, &types, row, &mut bytes)?;
            let has_key = !new.primary_key.is_empty();
            if let Some(loader) = &mut loader {
                let row =
                    LoadedRow { key: key.clone(), value: bytes.clone(), may_repeat: has_key && !keeps_key };
                refuse_repeated(loader.add(row).await?)?;
            } else if has_key && is_taken(cx, context, new, &key).await? {
                return Err(repeated_key(new, row, context.format));
            } else {
                orrery_base::kv::insert_row(&*context.txn, new.tree, &key, &bytes, layout.variable_fields())?;
            }
        }
    }
    if let Some(loader) = &mut loader {
        refuse_repeated(Box::pin(loader.flush()).await?)?;
    }
    for index in &new.indexes {
        orrery_exec::build_index(cx, context, new, index, &VirtualColumns::default()).await?;
    }
    Ok(row_count)
}

/// The key of a row of a table with a primary key. Errors: 23502.
fn new_key(table: &Table, row: &[Datum], key: &mut Vec<u8>) -> Result<()> {
    if let Some(&null) = table.primary_key.iter().find(|&&ordinal| row[ordinal].is_null()) {
        return Err(has_nulls(table, null));
    }
    encode::primary_key(table, row, key)
}

async fn is_taken(cx: &Cx, context: &ExecContext, table: &Table, key: &[u8]) -> Result<bool> {
    let found = orrery_exec::find_key(cx, context, table.tree, key, ReadMode::Current).await?;
    Ok(matches!(found, Lookup::Found { .. }))
}

/// 23505
fn repeated_key(table: &Table, row: &[Datum], settings: FormatSettings) -> Error {
    let name = table.primary_key_name.as_deref().unwrap_or(&table.name);
    duplicated(table, name, &table.primary_key, row, settings)
}

async fn fill_column(
    cx: &Cx,
    runtime: &Shared,
    fill: &mut Fill,
    ty: SqlType,
    (rows, input): (&[Vec<Datum>], &[ArrayRef]),
    made: &mut [Vec<Datum>],
) -> Result<()> {
    match fill {
        Fill::Keep(ordinal) => {
            for (made, row) in made.iter_mut().zip(rows) {
                made.push(row[*ordinal].clone());
            }
        }
        Fill::Convert(ordinal, change) => {
            for (made, row) in made.iter_mut().zip(rows) {
                made.push(change.value(&row[*ordinal], ty));
            }
        }
        Fill::Expr(expr) => {
            reserve_sequences(cx, runtime, std::slice::from_ref(expr), rows.len()).await?;
            let values = runtime.array(cx, expr, input, rows.len()).await?;
            for (at, made) in made.iter_mut().enumerate() {
                made.push(datum_at(&*values, ty, at)?);
            }
        }
        Fill::Count { next, step, limit, name } => {
            for made in made {
                let value = next.filter(|value| if *step < 0 { *value >= *limit } else { *value <= *limit });
                let value = value.ok_or_else(|| {
                    let end = if *step < 0 { "minimum" } else { "maximum" };
                    let message = format!("nextval: reached {end} value of sequence \"{name}\" ({limit})");
                    Error::new(SqlState::SEQUENCE_GENERATOR_LIMIT_EXCEEDED, message)
                })?;
                made.push(match ty {
                    SqlType::Int2 => Datum::Int2(value as i16),
                    SqlType::Int4 => Datum::Int4(value as i32),
                    _ => Datum::Int8(value),
                });
                *next = value.checked_add(*step);
            }
        }
    }
    Ok(())
}

/// Holds the rows of a table against columns that may not be NULL and against CHECK constraints. Errors: 23502, 23514.
pub(super) async fn validate(
    cx: &Cx,
    context: &ExecContext,
    table: &Table,
    not_null: &[usize],
    checks: &[(Rule, Expr)],
) -> Result<()> {
    if not_null.is_empty() && checks.is_empty() {
        return Ok(());
    }
    let (runtime, types) = (runtime(cx, context).await?, encode::types(table));
    let mut read = not_null.to_vec();
    checks.iter().for_each(|(_, predicate)| predicate.each_column(&mut |ordinal| read.push(ordinal)));
    let mut source = Rows { wanted: read.into_iter().collect(), ..Rows::open(cx, context, table).await? };
    while let Some((_, rows)) = source.next(cx).await? {
        for &ordinal in not_null {
            if rows.iter().any(|row| row[ordinal].is_null()) {
                return Err(has_nulls(table, ordinal));
            }
        }
        let columns = columns_of(&rows, &types)?;
        for (rule, predicate) in checks {
            let outcome = runtime.array(cx, predicate, &columns, rows.len()).await?;
            let outcome = outcome.as_any().downcast_ref::<BooleanArray>();
            let fails = |it: &BooleanArray| (0..it.len()).any(|row| it.is_valid(row) && !it.value(row));
            if outcome.is_some_and(fails) {
                let relation = &table.name;
                let message = match rule {
                    Rule::Domain { domain, constraint } => {
                        return Err(violated_domain(domain, constraint.as_deref()));
                    }
                    Rule::NotNull(_) => continue,
                    Rule::Period(column) => format!(
                        "empty WITHOUT OVERLAPS value found in column \"{column}\" in relation \"{relation}\""
                    ),
                    Rule::Policy(_) => return Err(Error::internal("a policy among a table's constraints")),
                    Rule::Check(name) | Rule::View(name) => {
                        format!(
                            "check constraint \"{name}\" of relation \"{relation}\" is violated by some row"
                        )
                    }
                    Rule::Partition | Rule::PartitionOnConflict => {
                        format!("partition constraint of relation \"{relation}\" is violated by some row")
                    }
                };
                return Err(Error::new(SqlState::CHECK_VIOLATION, message));
            }
        }
    }
    Ok(())
}

/// Whether in every row the columns of these ordinals hold, bit for bit, what their expressions give.
pub(super) async fn has_values(
    cx: &Cx,
    context: &ExecContext,
    table: &Table,
    computed: &[(usize, Expr)],
) -> Result<bool> {
    let (runtime, types) = (runtime(cx, context).await?, encode::types(table));
    let mut source = Rows::open(cx, context, table).await?;
    while let Some((_, rows)) = source.next(cx).await? {
        let columns = columns_of(&rows, &types)?;
        for (ordinal, expr) in computed {
            if *runtime.array(cx, expr, &columns, rows.len()).await? != *columns[*ordinal] {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// Whether the table has a row.
pub(super) async fn has_rows(cx: &Cx, context: &ExecContext, table: &Table) -> Result<bool> {
    let mut source = Rows::open(cx, context, table).await?;
    Ok(source.next(cx).await?.is_some())
}

fn has_nulls(table: &Table, ordinal: usize) -> Error {
    let message = format!(
        "column \"{}\" of relation \"{}\" contains null values",
        table.columns[ordinal].name, table.name
    );
    Error::new(SqlState::NOT_NULL_VIOLATION, message)
}

fn duplicated(
    table: &Table,
    name: &str,
    ordinals: &[usize],
    row: &[Datum],
    settings: FormatSettings,
) -> Error {
    let names: Vec<&str> = ordinals.iter().map(|&at| table.columns[at].name.as_str()).collect();
    let values: Vec<String> =
        ordinals.iter().map(|&at| text::format(&row[at], table.columns[at].ty, settings)).collect();
    Error::new(SqlState::UNIQUE_VIOLATION, format!("could not create unique index \"{name}\""))
        .with_detail(format!("Key ({})=({}) is duplicated.", names.join(", "), values.join(", ")))
}

/// The value of an expression without columns. Suspends for what it asks.
pub(super) async fn constant(cx: &Cx, context: &ExecContext, expr: &Expr) -> Result<Datum> {
    let runtime = runtime(cx, context).await?;
    runtime.value(cx, expr).await
}

/// Each of the old columns, as it is.
pub(super) fn keep_all(table: &Table) -> Vec<Fill> {
    let keep = |(ordinal, column): (usize, &orrery_types::catalog::Column)| {
        // What was dropped is not carried on.
        let is_gone = column.hidden && column.generated.is_none();
        if is_gone { Fill::Expr(bind::null(column.ty)) } else { Fill::Keep(ordinal) }
    };
    table.columns.iter().enumerate().map(keep).collect()
}
