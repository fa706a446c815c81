//! Routes the rows of a table that is stored in several: its partitions, or itself and those that inherit from it.

use super::check::Checks;
use crate::Batch;
use crate::partition::take;
use arrow_array::cast::AsArray;
use arrow_array::types::{Int32Type, Int64Type};
use arrow_array::{Array, ArrayRef, UInt32Array};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::eval;
use orrery_expr::functions::EvalContext;
use orrery_plan::{Member, Next, PartitionedChange, Router, RouterNode};
use orrery_types::columns::{array_of, datum_at};
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};
use std::collections::BTreeMap;

/// The place of a row whose chunk is not among the members.
pub(super) const LATER_CHUNK: usize = usize::MAX;

/// Rows that follow each other and are in one table (PRT1).
pub(super) fn runs(members: &PartitionedChange, batch: &Batch) -> Result<Vec<(usize, Batch)>> {
    let numbers = batch.columns[members.types.len()].as_primitive::<Int64Type>().values();
    let place = |number: i64| {
        let found = members.tables.iter().position(|member| member.number == number);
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

/// The members that rows with the columns of the named table belong to. Errors: 23514.
pub(super) fn places(
    members: &PartitionedChange,
    columns: &[ArrayRef],
    row_count: usize,
    context: &EvalContext<'_>,
) -> Result<Vec<usize>> {
    let Some(router) = &members.router else { return Ok(vec![0; row_count]) };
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
                None if members.later_chunks.is_some() => places[row as usize] = LATER_CHUNK,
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

/// Where changed rows belong.
pub(super) fn new_places(
    members: &PartitionedChange,
    place: usize,
    assignments: Option<&[(usize, Expr)]>,
    rows: &[Vec<Datum>],
    context: &EvalContext<'_>,
) -> Result<Vec<usize>> {
    let stay = || Ok(vec![place; rows.len()]);
    let Some(router) = &members.router else { return stay() };
    let member = &members.tables[place];
    let decides = |ordinal: usize| member.places[ordinal].is_some_and(|it| router.columns.contains(&it));
    if rows.is_empty() || assignments.is_some_and(|all| !all.iter().any(|(ordinal, _)| decides(*ordinal))) {
        return stay();
    }
    places(members, &named_columns(members, place, rows)?, rows.len(), context)
}

/// Rows of a member with the columns of the named table.
pub(super) fn named_columns(
    members: &PartitionedChange,
    place: usize,
    rows: &[Vec<Datum>],
) -> Result<Vec<ArrayRef>> {
    let member = &members.tables[place];
    let column = |(ordinal, &ty): (usize, &orrery_types::SqlType)| match member
        .places
        .iter()
        .position(|it| *it == Some(ordinal))
    {
        Some(own) => array_of(rows.iter().map(|row| &row[own]), ty),
        None => array_of(rows.iter().map(|_| &Datum::Null), ty),
    };
    members.types.iter().enumerate().map(column).collect()
}

/// The columns of a member made of those of the named table.
pub(super) fn own_columns(member: &Member, columns: &[ArrayRef], row_count: usize) -> Result<Vec<ArrayRef>> {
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

/// Errors: 0A000 if a BEFORE INSERT trigger has made a row one of another partition.
pub(super) fn refuse_moved(
    members: &PartitionedChange,
    place: usize,
    rows: &[Vec<Datum>],
    context: &EvalContext<'_>,
) -> Result<()> {
    match new_places(members, place, None, rows, context) {
        Ok(places) if places.iter().all(|it| *it == place) => Ok(()),
        Err(error) if error.code() != SqlState::CHECK_VIOLATION => Err(error),
        _ => Err(Error::unsupported("moving row to another partition during a BEFORE FOR EACH ROW trigger")),
    }
}
