//! Finds the vectors of stored rows that pass a filter. A column is read in place.

use super::Spec;
use crate::methods::vector::vector_of;
use crate::scan::RowDecoder;
use orrery_base::Result;
use orrery_base::kv::RowRef;
use orrery_base::long_values::ColumnSet;
use orrery_base::prefetch::Ahead;
use orrery_expr::functions::EvalContext;
use orrery_expr::{Expr, eval};
use orrery_types::catalog::Table;
use orrery_types::codec::{RowLayout, RowView};
use orrery_types::columns::datum_at;
use orrery_types::encode;

pub(super) struct RowVectors {
    filter: Option<RowDecoder>,
    /// The key's ordinal, if it is a column of vectors.
    column: Option<(RowLayout, usize)>,
    /// The key, and what decodes its columns.
    key: (Expr, RowDecoder),
}

impl RowVectors {
    pub(super) fn new(Spec { table, columns, filter, nearest, .. }: &Spec) -> Self {
        let filter = filter.as_ref().map(|it| over_own_columns(table, it, |place| columns[place]));
        let (key, ordinals) = over_own_columns(table, &nearest.key, |ordinal| ordinal);
        let is_column = matches!(key, Expr::Column { ty, .. } if ty.vector().is_some());
        RowVectors {
            filter: filter.map(|(filter, ordinals)| RowDecoder::new(table, ordinals, Some(filter))),
            column: is_column.then(|| (encode::layout(table), ordinals[0])),
            key: (key, RowDecoder::new(table, ordinals, None)),
        }
    }

    pub(super) fn wanted_columns(&self) -> ColumnSet {
        let (_, of_key) = &self.key;
        self.filter.iter().map(RowDecoder::wanted_columns).fold(of_key.wanted_columns(), ColumnSet::union)
    }

    /// Visits each row that passes, by its number. The filter goes first: it may be a policy, or protect the key from an error.
    pub(super) fn each(
        &mut self,
        rows: &[RowRef<'_>],
        context: &EvalContext<'_>,
        mut visit: impl FnMut(usize, Option<&[u8]>, Ahead),
    ) -> Result<()> {
        let mut passed = None;
        if let Some(filter) = &mut self.filter {
            passed = filter.push(rows, &|row, key| rows[row].key_into(key), context)?;
            filter.finish()?;
        }
        let passed = passed.unwrap_or_else(|| (0..rows.len()).collect());
        let mut others = Vec::new();
        for (place, &row) in passed.iter().enumerate() {
            let Some((layout, ordinal)) = self.column.as_ref().filter(|it| it.0.fits(rows[row].value)) else {
                others.push(row);
                continue;
            };
            let ahead = passed.get(place + 2).map(|it| Ahead::of(rows[*it].value)).unwrap_or_default();
            let view = RowView::new(layout, rows[row].value)?;
            visit(row, if view.is_null(*ordinal) { None } else { Some(view.bytes(*ordinal)?) }, ahead);
        }
        if others.is_empty() {
            return Ok(());
        }
        let (key, decoder) = &mut self.key;
        decoder.push(
            &Vec::from_iter(others.iter().map(|it| rows[*it].value)),
            &|row, key| rows[others[row]].key_into(key),
            context,
        )?;
        let values = eval::evaluate_array(key, &decoder.finish()?.columns, others.len(), context)?;
        for (place, &row) in others.iter().enumerate() {
            visit(row, vector_of(&datum_at(&*values, key.ty(), place)?).as_deref(), Ahead::default());
        }
        Ok(())
    }
}

/// The expression over only the columns that it reads, and their ordinals.
fn over_own_columns(table: &Table, expr: &Expr, ordinal_of: impl Fn(usize) -> usize) -> (Expr, Vec<usize>) {
    let mut ids = Vec::new();
    expr.each_column(&mut |id| ids.extend((!ids.contains(&id)).then_some(id)));
    let placed = |id| {
        Some(Expr::Column {
            id: ids.iter().position(|it| *it == id)?,
            ty: crate::scan::column_type(table, ordinal_of(id)),
        })
    };
    (expr.clone().replace_columns(&placed), ids.iter().map(|it| ordinal_of(*it)).collect())
}
