//! Turns a changed row into a statement that changes exactly one row of the target.

use super::client::malformed;
use super::pgoutput::Cell;
use super::sql::Call;
use super::tables::{Column, Table};
use orrerydb::Result;

const FIRST_USER_OID: u32 = 16_384;
/// Types whose equal values are identical.
const EXACT_TYPES: [&str; 5] = ["smallint", "integer", "bigint", "uuid", "date"];

pub fn insert(table: &Table, new: &[Cell<'_>]) -> Result<Call> {
    let mut call = Call::default();
    let values =
        paired(table, new)?.map(|it| Ok(bind(&mut call, it.0, value(it.1)?))).collect::<Result<Vec<_>>>()?;
    let values = if values.is_empty() {
        "DEFAULT VALUES".to_owned()
    } else {
        format!("VALUES ({})", values.join(", "))
    };
    Ok(Call { sql: format!("INSERT INTO {} {values}", table.with_columns()), ..call })
}

/// `None` if there is nothing to set.
pub fn update(table: &Table, old: &[Cell<'_>], new: &[Cell<'_>]) -> Result<Option<Call>> {
    let (mut call, mut assignments) = (Call::default(), Vec::new());
    for ((column, cell), before) in paired(table, new)?.zip(old) {
        if let Cell::Value(value) = cell
            && !(column.is_key && cell == *before)
        {
            assignments.push(format!("{} = {}", column.name, bind(&mut call, column, value)));
        }
    }
    let sql = format!(
        "UPDATE ONLY {} SET {} WHERE {}",
        table.name,
        assignments.join(", "),
        condition(table, old, &mut call)?
    );
    Ok((!assignments.is_empty()).then_some(Call { sql, ..call }))
}

pub fn delete(table: &Table, old: &[Cell<'_>]) -> Result<Call> {
    let mut call = Call::default();
    call.sql = format!("DELETE FROM ONLY {} WHERE {}", table.name, condition(table, old, &mut call)?);
    Ok(call)
}

fn condition(table: &Table, old: &[Cell<'_>], call: &mut Call) -> Result<String> {
    let (has_key, mut terms) = (table.columns.iter().any(|it| it.is_key), Vec::new());
    for (column @ Column { name, type_name, .. }, cell) in
        paired(table, old)?.filter(|it| it.0.is_key || !has_key)
    {
        terms.push(match value(cell)? {
            // A row value whose fields are all NULL would pass IS NULL.
            None => format!("{name}::text IS NULL"),
            value if has_key || EXACT_TYPES.contains(&type_name.as_str()) => {
                format!("{name} = {}", bind(call, column, value))
            }
            // Not every type has equality, and 1.0 must not be taken for 1.00.
            value => format!("{name}::text COLLATE \"C\" = {}::{type_name}::text", bind(call, column, value)),
        });
    }
    let terms = if terms.is_empty() { "true".to_owned() } else { terms.join(" AND ") };
    Ok(if has_key {
        terms
    } else {
        format!("ctid = (SELECT ctid FROM ONLY {} WHERE {terms} LIMIT 1)", table.name)
    })
}

fn bind(call: &mut Call, column: &Column, value: Option<&str>) -> String {
    let placeholder = call.bind(value);
    // In an embedded database only a cast makes a composite value of a text.
    if column.type_oid < FIRST_USER_OID {
        placeholder
    } else {
        format!("{placeholder}::text::{}", column.type_name)
    }
}

fn paired<'a>(
    table: &'a Table,
    cells: &'a [Cell<'a>],
) -> Result<impl Iterator<Item = (&'a Column, Cell<'a>)>> {
    (table.columns.len() == cells.len())
        .then(|| table.columns.iter().zip(cells.iter().copied()))
        .ok_or_else(malformed)
}

fn value(cell: Cell<'_>) -> Result<Option<&str>> {
    if let Cell::Value(value) = cell { Ok(value) } else { Err(malformed()) }
}
