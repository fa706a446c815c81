//! The input of an incremental sort. It is sorted by the first keys, so no row after the group that reaches the limit can be among the first.

use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::eval;
use orrery_plan::SortKey;
use orrery_types::columns::{Batch, datum_at};
use orrery_types::encode::push_key;

use super::query::{BoxOperator, Operator, Place};

/// Ends `input`, which is sorted by `keys`, once it has given `limit` rows and all their peers.
pub fn first_groups(input: BoxOperator, keys: &[SortKey], limit: Option<u64>, place: &Place) -> BoxOperator {
    match limit.filter(|_| !keys.is_empty()).and_then(|it| usize::try_from(it.max(1)).ok()) {
        Some(missing_count) => Box::new(FirstGroups {
            input: Some(input),
            keys: keys.to_vec(),
            missing_count,
            last_group: None,
            place: place.clone(),
        }),
        None => input,
    }
}

struct FirstGroups {
    input: Option<BoxOperator>,
    keys: Vec<SortKey>,
    missing_count: usize,
    /// The key of the row that reached the limit.
    last_group: Option<Vec<u8>>,
    place: Place,
}

impl FirstGroups {
    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        let Some(input) = &mut self.input else { return Ok(None) };
        let Some(batch) = input.next(cx).await? else { return Ok(None) };
        if (1..=batch.row_count).contains(&self.missing_count) {
            self.last_group = Some(self.key(&batch, self.missing_count - 1)?);
        }
        self.missing_count = self.missing_count.saturating_sub(batch.row_count);
        if let Some(last_group) = &self.last_group
            && batch.row_count > 0
            && self.key(&batch, batch.row_count - 1)? != *last_group
        {
            self.input = None;
        }
        Ok(Some(batch))
    }

    fn key(&self, batch: &Batch, row: usize) -> Result<Vec<u8>> {
        let (row, mut key) = (batch.slice(row, 1), Vec::new());
        for SortKey { expr, .. } in &self.keys {
            let value = eval::evaluate_array(expr, &row.columns, 1, &self.place.eval())?;
            push_key(&mut key, &datum_at(&*value, expr.ty(), 0)?, expr.ty(), false)?;
        }
        Ok(key)
    }
}

impl Operator for FirstGroups {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
