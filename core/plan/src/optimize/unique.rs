//! What follows from unique keys: functional dependencies, and the removal of left joins that nobody reads.

use orrery_expr::Expr;
use orrery_types::catalog::{Entries, Table};

use super::conditions::is_column;
use super::{ColumnSet, rules};
use crate::JoinKind;
use crate::logical::{ColumnId, Logical};

/// Whether the chosen columns of a scan include a unique key.
pub(super) fn has_key(
    table: &Table,
    columns: &[(usize, ColumnId)],
    is_chosen: &dyn Fn(ColumnId) -> bool,
) -> bool {
    let has = |ordinal: usize| columns.iter().any(|it| it.0 == ordinal && is_chosen(it.1));
    let mut unique = table.indexes.iter().filter(|it| it.is_always_unique() && it.entries == Entries::Sound);
    !table.primary_key.is_empty() && table.primary_key.iter().all(|it| has(*it))
        || unique.any(|index| index.columns.iter().all(|it| has(it.ordinal)))
}

/// Whether rows of the node that agree in the `known` columns agree in this one, because those include its table's primary key.
pub(super) fn is_determined(node: &Logical, id: ColumnId, known: &[ColumnId]) -> bool {
    let Logical::Scan { table, columns } = node else {
        return node.inputs().into_iter().any(|input| is_determined(input, id, known));
    };
    let is_known = |ordinal: &usize| columns.iter().any(|it| it.0 == *ordinal && known.contains(&it.1));
    !table.primary_key.is_empty()
        && columns.iter().any(|it| it.1 == id)
        && table.primary_key.iter().all(is_known)
}

/// Removes each left join that finds at most one row, of which no column is used. `used` has the columns that are read above the node.
pub(super) fn remove_joins(node: &mut Logical, used: &mut ColumnSet) {
    while let Logical::Join { left, right, kind: JoinKind::Left, on } = node
        && is_unread(right, on, used)
    {
        *node = std::mem::replace(&mut **left, Logical::one_row());
    }
    // Locking reads columns that no expression names.
    if !matches!(node, Logical::LockRows { .. }) {
        rules::own_used_columns(node, used);
        node.inputs_mut().into_iter().for_each(|input| remove_joins(input, used));
    }
}

fn is_unread(right: &Logical, on: &[Expr], used: &ColumnSet) -> bool {
    let scan = if let Logical::Filter { input, .. } = right { input } else { right };
    let Logical::Scan { table, columns } = scan else { return false };
    let is_outer = |it: &Expr| it.columns_all(|id| columns.iter().all(|own| own.1 != id));
    let is_joined = |id| {
        on.iter().any(|it| match it {
            Expr::Call { function, args, .. } if function.is_equality() => {
                is_column(&args[0], id) && is_outer(&args[1]) || is_column(&args[1], id) && is_outer(&args[0])
            }
            _ => false,
        })
    };
    !columns.iter().any(|it| used.contains(it.1))
        && !on.iter().any(Expr::is_volatile)
        && has_key(table, columns, &is_joined)
}
