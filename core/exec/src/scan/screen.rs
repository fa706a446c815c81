//! Applies a scan's filters to rows whose long values have not been fetched, so that only those of matching rows are.

use orrery_base::kv::RowRef;
use orrery_base::long_values::ColumnSet;

use super::{Batches, EvalContext, Expr, RowDecoder, is_pure};

impl Batches {
    /// See [`orrery_base::kv::RowSink::screen`]. The rows that pass are filtered again once they are whole.
    pub(super) fn screen(
        &self,
        rows: &[RowRef<'_>],
        missing: ColumnSet,
        context: &EvalContext<'_>,
    ) -> Option<Vec<usize>> {
        let ordinals = &self.decoder.columns;
        let is_present = |column: usize| !missing.contains(ordinals[column]);
        let conjuncts = match self.filter() {
            Some(filter) if !is_pure(filter) => return None,
            Some(Expr::And(conjuncts)) => &conjuncts[..],
            Some(filter) => std::slice::from_ref(filter),
            None => &[],
        };
        let filter = Expr::conjunction(
            conjuncts.iter().filter(|conjunct| conjunct.columns_all(is_present)).cloned().collect(),
        );
        let sets = Vec::from_iter(
            self.late_sets
                .iter()
                .chain(&self.decoder.sets)
                .filter(|(column, _)| is_present(*column))
                .cloned(),
        );
        if filter.is_none() && sets.is_empty() {
            return None;
        }
        let mut decoder = RowDecoder::new(&self.table, ordinals.clone(), filter);
        decoder.filter_by(sets);
        // A conjunct that was left out may be what guards against an error. If it is not, the whole filter raises that again.
        decoder.push(rows, &|row, key| rows[row].key_into(key), context).ok()?
    }
}
