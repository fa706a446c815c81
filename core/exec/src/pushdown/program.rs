//! What a shard does with one page of rows.

use super::exprs::Portable;
use super::join::Join;
use crate::Batch;
use crate::aggregate::{Groups, accumulated_types, pure_arguments};
use crate::keys::{SortForm, encode_sort};
use crate::scan::RowDecoder;
use arrow_array::ArrayRef;
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::RowRef;
use orrery_base::sharding::PushdownOutput;
use orrery_base::{Result, TreeId, stored};
use orrery_expr::functions::EvalContext;
use orrery_expr::{AggregateCall, Expr, eval};
use orrery_plan::SortKey;
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;

/// No row of a table begins so. A [`Group`] or a [`JoinedRow`] follows.
pub(super) const COMPUTED_PREFIX: &[u8] = &[0xff; 4];

/// The steps are in the order of the fields.
pub(super) struct Program {
    pub scanned: Source,
    pub join: Option<Join>,
    /// The inner table's tree. Only the statement's node knows it.
    pub joined_tree: Option<TreeId>,
    pub projection: Option<Vec<Expr>>,
    pub output: Output,
}

/// Some columns of a table's rows.
pub(super) struct Source {
    /// Only its columns.
    pub table: Table,
    pub columns: Vec<usize>,
    pub filter: Option<Expr>,
}

pub(super) enum Output {
    /// The rows that are left, each with its partner if there is a join.
    Rows,
    Groups {
        groups: Vec<Expr>,
        calls: Vec<AggregateCall>,
    },
    /// The rows that come first in this order.
    First {
        keys: Vec<SortKey>,
        limit: usize,
    },
}

/// The rows that a step has left.
pub(super) struct Passed {
    pub batch: Batch,
    /// The place of each among the stored rows.
    pub places: Vec<usize>,
}

pub(super) struct Group {
    pub row_count: usize,
    /// The group's values, then its states.
    pub values: Vec<Datum>,
}

stored!(Group { row_count, values });

/// A scanned row and its partner, both as they are stored.
pub(super) struct JoinedRow {
    pub scanned: Bytes,
    pub partner: Option<Bytes>,
}

stored!(JoinedRow { scanned, partner });

impl Source {
    pub fn new(table: &Table, columns: &[usize], filter: Option<Expr>) -> Source {
        let table = Table { columns: table.columns.clone(), row_id_sequence: Some(0), ..Table::default() };
        Source { table, columns: columns.to_vec(), filter }
    }

    pub fn read(&self, rows: &[RowRef<'_>], context: &EvalContext<'_>) -> Result<Passed> {
        let mut decoder = RowDecoder::new(&self.table, self.columns.clone(), self.filter.clone());
        let passed = match rows.is_empty() {
            true => None,
            false => decoder.push(rows, &|row, key| rows[row].key_into(key), context)?,
        };
        Ok(Passed {
            batch: decoder.finish()?,
            places: passed.unwrap_or_else(|| Vec::from_iter(0..rows.len())),
        })
    }
}

impl Program {
    pub fn new(scanned: Source) -> Program {
        Program { scanned, join: None, joined_tree: None, projection: None, output: Output::Rows }
    }

    /// Has the conditions that another node can evaluate.
    pub fn of_filter(
        table: &Table,
        columns: &[usize],
        filter: &Expr,
        context: &EvalContext<'_>,
    ) -> Option<Program> {
        let mut conditions = Vec::new();
        crate::scan::is_pure(filter).then(|| filter.clone())?.into_conjuncts(&mut conditions);
        conditions.retain(|condition| Portable::of(condition, context).is_some());
        Expr::conjunction(conditions).map(|filter| Program::new(Source::new(table, columns, Some(filter))))
    }

    /// For each row, the key of its partner. A row that the filter refuses has none.
    pub fn join_keys(&self, rows: &[RowRef<'_>], context: &EvalContext<'_>) -> Result<Vec<Option<Vec<u8>>>> {
        let mut keys = vec![None; rows.len()];
        if let Some(join) = &self.join {
            let Passed { batch, places } = self.scanned.read(rows, context)?;
            places.into_iter().zip(join.keys_of(&batch, context)?).for_each(|(place, key)| keys[place] = key);
        }
        Ok(keys)
    }

    /// The filter and the join. `joined` has what is under the keys of [`Program::join_keys`].
    pub fn rows(
        &self,
        rows: &[RowRef<'_>],
        joined: &[Option<Bytes>],
        context: &EvalContext<'_>,
    ) -> Result<Passed> {
        let passed = self.scanned.read(rows, context)?;
        match &self.join {
            Some(join) => join.apply(&self.scanned, passed, joined, context),
            None => Ok(passed),
        }
    }

    /// All steps. The output is in the order of the scan.
    pub fn run(
        &self,
        rows: &[RowRef<'_>],
        joined: &[Option<Bytes>],
        context: &EvalContext<'_>,
    ) -> Result<PushdownOutput> {
        let Passed { mut batch, places } = self.rows(rows, joined, context)?;
        if places.is_empty() {
            return Ok(Vec::new());
        }
        if let Some(exprs) = &self.projection {
            batch.columns = evaluate_all(exprs, &batch, context)?;
        }
        Ok(match &self.output {
            Output::Rows if self.join.is_none() => places.into_iter().map(|place| (place, None)).collect(),
            Output::Rows => {
                let row = |place: usize| JoinedRow {
                    scanned: rows[place].value.into(),
                    partner: joined[place].clone(),
                };
                places.into_iter().map(|place| (place, computed(&row(place)))).collect()
            }
            Output::Groups { groups, calls } => {
                let groups = aggregate(&batch, groups, calls, context)?;
                groups.into_iter().map(|(first_row, group)| (places[first_row], computed(&group))).collect()
            }
            Output::First { keys, limit } => first_rows(&batch, keys, *limit, context)?
                .into_iter()
                .map(|row| (places[row], None))
                .collect(),
        })
    }
}

fn computed(value: &impl Stored) -> Option<Vec<u8>> {
    let mut bytes = COMPUTED_PREFIX.to_vec();
    value.put(&mut bytes);
    Some(bytes)
}

fn evaluate_all<'e>(
    exprs: impl IntoIterator<Item = &'e Expr>,
    batch: &Batch,
    context: &EvalContext<'_>,
) -> Result<Vec<ArrayRef>> {
    exprs
        .into_iter()
        .map(|expr| eval::evaluate_array(expr, &batch.columns, batch.row_count, context))
        .collect()
}

/// The groups, each with its first row, in the order of those.
fn aggregate(
    batch: &Batch,
    exprs: &[Expr],
    calls: &[AggregateCall],
    context: &EvalContext<'_>,
) -> Result<Vec<(usize, Group)>> {
    let keys = evaluate_all(exprs, batch, context)?;
    let numbers =
        if keys.is_empty() { vec![0; batch.row_count] } else { Groups::new(exprs).numbers(&keys, None)? };
    let mut groups = Vec::<(usize, Group)>::new();
    for (row, &number) in numbers.iter().enumerate() {
        if let Some((_, group)) = groups.get_mut(number as usize) {
            group.row_count += 1;
            continue;
        }
        let values = keys.iter().zip(exprs).map(|(key, expr)| datum_at(&**key, expr.ty(), row));
        groups.push((row, Group { row_count: 1, values: values.collect::<Result<_>>()? }));
    }
    for call in calls {
        let (args, selected) = pure_arguments(&call.args, call.filter.as_ref(), batch, context)?;
        let mut accumulator = (call.function.accumulator)(&accumulated_types(call));
        accumulator.update(&args, &numbers, selected.as_ref(), groups.len())?;
        let states = accumulator.states(groups.len())?;
        for (number, (_, group)) in groups.iter_mut().enumerate() {
            group.values.push(datum_at(&*states, SqlType::Bytea, number)?);
        }
    }
    Ok(groups)
}

/// The rows that a stable sort would put first, in the order that they have.
fn first_rows(
    batch: &Batch,
    keys: &[SortKey],
    limit: usize,
    context: &EvalContext<'_>,
) -> Result<Vec<usize>> {
    let form = |key: &SortKey| SortForm {
        ty: key.expr.ty(),
        descending: key.descending,
        nulls_first: key.nulls_first,
    };
    let columns = evaluate_all(keys.iter().map(|key| &key.expr), batch, context)?;
    let sort_keys = encode_sort(&columns, &Vec::from_iter(keys.iter().map(form)), batch.row_count)?;
    let mut rows = Vec::from_iter(0..batch.row_count);
    if limit < rows.len() {
        rows.select_nth_unstable_by_key(limit, |row| (sort_keys.row(*row), *row));
        rows.truncate(limit);
        rows.sort_unstable();
    }
    Ok(rows)
}
