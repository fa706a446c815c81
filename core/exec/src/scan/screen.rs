//! Spares a scan the long values that it can do without: those of rows that fail its filters, and those that are only tested for NULL.

use orrery_base::kv::RowRef;
use orrery_base::long_values::ColumnSet;

use super::{Batches, EvalContext, Expr, RowDecoder, is_pure};
use crate::reads::{Read, add_reads};

impl Batches {
    /// See [`orrery_base::kv::RowSink::null_tested_columns`].
    pub(super) fn null_tested_columns(&self) -> ColumnSet {
        let ordinals = &self.decoder.columns;
        let mut reads = self.reads.clone();
        reads.resize(ordinals.len(), Read::AsValue);
        if let Some(filter) = self.filter() {
            add_reads(&mut reads, filter, Read::AsValue);
        }
        for (column, _) in self.late_sets.iter().chain(&self.decoder.sets) {
            reads[*column] = Read::AsValue;
        }
        // A `ColumnSet` conflates ordinals that are 128 apart, so the columns whose values are needed are subtracted.
        let needed = ordinals.iter().zip(reads).filter(|(_, read)| *read > Read::ForNulls);
        self.decoder.wanted_columns().without(needed.map(|(ordinal, _)| *ordinal).collect())
    }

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
