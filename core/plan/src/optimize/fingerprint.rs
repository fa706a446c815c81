//! Hashes of predicates that are the same in every statement that has them, and on every platform (L2): columns count by their table
//! and their ordinal. They are keys of what is learned, and are in files.

use super::Planner;
use crate::logical::ColumnId;
use orrery_base::hash::hash64;
use orrery_expr::Expr;
use orrery_types::datum::Datum;

pub(super) fn mix(hash: u64, more: u64) -> u64 {
    hash64(hash, &more.to_le_bytes())
}

pub(super) fn of_text(text: &str) -> u64 {
    hash64(0, text.as_bytes())
}

/// Of several things in no order.
pub(super) fn of_set(hashes: impl IntoIterator<Item = u64>) -> u64 {
    hashes.into_iter().fold(0, u64::wrapping_add)
}

/// What of an expression counts.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Detail {
    /// All constants are alike.
    Shape,
    Literals,
}

impl Planner {
    pub(super) fn fingerprint(&self, expr: &Expr, detail: Detail) -> u64 {
        let value = |value: &Datum| if detail == Detail::Literals { of_value(value) } else { 0 };
        let own = match expr {
            Expr::Column { id, .. } => return self.column_print(*id),
            Expr::Literal { value: literal, .. } => return value(literal),
            Expr::Param { .. } => return 0,
            Expr::Call { function, args, .. } if function.is_equality() => {
                return mix(1, of_set(args.iter().map(|arg| self.fingerprint(arg, detail))));
            }
            Expr::Cast { input, .. } => return self.fingerprint(input, detail),
            Expr::Call { function, .. } => of_text(function.name),
            Expr::InList { list, .. } => mix(2, of_set(list.iter().map(value))),
            Expr::And(_) => 3,
            Expr::Or(_) => 4,
            Expr::Not(_) => 5,
            Expr::IsNull(_) => 6,
            Expr::IsNotDistinct(..) => 7,
            Expr::Case { .. } => 8,
            Expr::Coalesce { .. } => 9,
            Expr::Subquery { .. } => 10,
            Expr::Callee(_) => 11,
        };
        let mut hash = own;
        expr.children(|child| hash = mix(hash, self.fingerprint(child, detail)));
        hash
    }

    /// All that are computed are alike.
    pub(super) fn column_print(&self, id: ColumnId) -> u64 {
        let Some((occurrence, ordinal)) = self.columns[id].origin else { return 1 };
        let table = self.scanned.iter().find(|it| it.1 == occurrence).map_or(0, |it| it.0.0);
        mix(table.into(), ordinal as u64)
    }
}

fn of_value(value: &Datum) -> u64 {
    match value {
        Datum::Int2(value) => mix(1, *value as u64),
        Datum::Int4(value) | Datum::Date(value) => mix(1, *value as u64),
        Datum::Int8(value) | Datum::Timestamp(value) | Datum::Timestamptz(value) => mix(1, *value as u64),
        Datum::Text(text) | Datum::Jsonb(text) => of_text(text),
        other => of_text(&format!("{other:?}")),
    }
}
