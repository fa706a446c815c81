//! Decides which expressions of indexes are virtual columns, and binds them.
//!
//! Invariant VRT1: a virtual column's expression always gives the same value for the same row, because that is how its index entry is found
//! again. A user's function can be replaced, and may be declared IMMUTABLE falsely, so its values are stored in the rows.

use orrery_expr::functions::extensions::Members;
use std::sync::Arc;

use orrery_base::{Error, Result, SqlState, limits};
use orrery_exec::VirtualColumns;
use orrery_expr::Expr;
use orrery_expr::functions::Volatility;
use orrery_expr::functions::collations::{EQUALITY_KEY, SORT_KEY};
use orrery_expr::functions::enums::{CHECKED, RANK};
use orrery_expr::functions::text_search::{CONFIGURATION, DICTIONARY};
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, CatalogFormat, Column, Index, Table};
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked::{Bit, Varbit};

use crate::bind::Alter;

/// Binds the expressions of a table's virtual columns.
pub fn virtual_columns(catalog: &Catalog, table: &Table) -> Result<VirtualColumns> {
    if !table.columns.iter().any(|it| it.is_virtual) {
        return Ok(VirtualColumns::default());
    }
    Ok(VirtualColumns::new(table, &Alter::new(catalog, &Arc::new(table.clone())).generated()?))
}

/// As [`virtual_columns`], for an index that the table may not have yet.
pub(super) fn virtual_columns_with(
    catalog: &Catalog,
    table: &Table,
    index: &Index,
) -> Result<VirtualColumns> {
    let mut table = table.clone();
    table.indexes.push(index.clone());
    virtual_columns(catalog, &table)
}

/// The table with the hidden columns of a new index, which are all virtual or all stored. Errors: 54011.
pub(super) fn with_index_columns(catalog: &Catalog, table: &Table, hidden: &[Column]) -> Result<Table> {
    let mut new = table.clone();
    new.columns.extend(hidden.iter().cloned());
    if new.columns.len() > limits::COLUMN_COUNT_MAX {
        return Err(Error::new(
            SqlState::TOO_MANY_COLUMNS,
            format!("tables can have at most {} columns", limits::COLUMN_COUNT_MAX),
        ));
    }
    let generated = Alter::new(catalog, &Arc::new(new.clone())).generated()?;
    let mut objects = hidden.iter().flat_map(|it| &it.generated).flat_map(|it| it.objects());
    let is_enum = |id| new.columns.iter().any(|it| it.ty == SqlType::Enum(id));
    let is_of_vectors = |id| {
        catalog.extensions.get("vector").is_some_and(|it| it.id == id || catalog.members_of(it).contains(&id))
    };
    let is_virtual = catalog.format >= CatalogFormat::V4
        && objects.all(|id| id == table.id.0 || is_enum(id) || is_of_vectors(id))
        && generated.iter().all(|it| it.0 < table.columns.len() || !it.1.any(&mut may_change));
    new.columns[table.columns.len()..].iter_mut().for_each(|it| it.is_virtual = is_virtual);
    Ok(new)
}

/// Whether a setting or a later definition could change the value of this node.
fn may_change(expr: &Expr) -> bool {
    use SqlType::{
        Bool, Char, Date, Enum, Float4, Float8, Int2, Int4, Int8, Json, Jsonb, Numeric, Text, Time,
        Timestamp, Uuid,
    };
    let has_one_text = |ty: SqlType| {
        matches!(
            ty.base(),
            Bool | Int2 | Int4 | Int8 | Numeric | Text | Char(_) | Uuid | Json | Jsonb | Enum(_)
        )
    };
    match expr {
        Expr::Call { function, args, ty, .. } => {
            // A function of any type may print its argument.
            let prints = function.args.contains(&SqlType::Unknown)
                && has_one_text(*ty)
                && *ty != Bool
                && !args.iter().all(|it| has_one_text(it.ty().element().unwrap_or(it.ty())));
            // A user's configuration can be altered.
            let is_configurable = |it: &Expr| {
                matches!(it.ty(), CONFIGURATION | DICTIONARY)
                    && !matches!(it, Expr::Literal { value: Datum::Text(name), .. } if !name.contains(['=', '/']))
            };
            args.iter().any(is_configurable)
                || prints
                || function.volatility != Volatility::Immutable
                || [&CHECKED, &RANK, &SORT_KEY, &EQUALITY_KEY].iter().any(|it| std::ptr::eq(*it, *function))
        }
        Expr::Cast { input, ty, .. } => match (input.ty().base(), ty.base()) {
            (Date | Timestamp, Date | Timestamp | Time) | (_, Float4 | Float8) => false,
            (SqlType::Vector(..) | SqlType::Array(_), SqlType::Vector(..))
            | (SqlType::TextBacked(Bit(_) | Varbit(_)), SqlType::TextBacked(Bit(_))) => false,
            (from, to) => from != to && !(has_one_text(from) && has_one_text(to)),
        },
        Expr::Subquery { .. } => true,
        _ => false,
    }
}
