//! Statements that move the counter of an AUTO_INCREMENT column. Each takes the quoted name of the table, and the name of the column.

use super::value::quoted;
use crate::sql::literal;

/// The sequence, as an expression.
fn sequence(table: &str, column: &str) -> String {
    format!("pg_get_serial_sequence({}, {})", literal(table), literal(column))
}

/// Makes the next generated id greater than `largest`, or than all in the table.
pub(super) fn advance(table: &str, column: &str, largest: Option<i64>) -> String {
    let largest =
        largest.map_or_else(|| format!("max({}) FROM {table}", quoted(column)), |id| format!("{id}::bigint"));
    let sequence = sequence(table, column);
    format!(
        "SELECT setval({sequence}, id) FROM (SELECT {largest}) AS given(id) WHERE id > coalesce(pg_sequence_last_value({sequence}), 0)"
    )
}

/// Makes `next` the next id, or else the first after those in the table.
pub(super) fn restart(table: &str, column: &str, next: i64) -> String {
    let last = format!("greatest(max({}), {}, 0) FROM {table}", quoted(column), next - 1);
    format!(
        "SELECT setval({}, greatest(id, 1), id > 0) FROM (SELECT {last}) AS given(id)",
        sequence(table, column)
    )
}
