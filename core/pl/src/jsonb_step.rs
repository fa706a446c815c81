//! `->` and `->>` in loops. One that meets the same document again finds its parts by their offsets.

use orrery_base::Result;
use orrery_base::task::lock;
use orrery_expr::functions::jsonb_parts::Step;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::json::in_place::Offsets;
use std::sync::{Arc, Mutex};

/// A shorter document is searched from its beginning each time.
const REMEMBERED_BYTES_MIN: usize = 256;

pub(crate) struct JsonbStep {
    result: SqlType,
    last: Mutex<Option<LastCall>>,
}

struct LastCall {
    document: Arc<str>,
    offsets: Option<Offsets>,
    step: Datum,
    /// It is given again, so that the second step of `j -> 'items' -> i` meets the same document too.
    answer: Datum,
}

impl JsonbStep {
    pub(crate) fn new(result: SqlType) -> Self {
        JsonbStep { result, last: Mutex::default() }
    }

    pub(crate) fn apply(&self, document: Datum, step: Datum) -> Result<Datum> {
        let (Datum::Jsonb(document), false) = (document, step.is_null()) else { return Ok(Datum::Null) };
        let mut last = lock(&self.last);
        if let Some(last) = last.as_mut().filter(|last| Arc::ptr_eq(&last.document, &document)) {
            if last.step != step {
                let offsets = last.offsets.get_or_insert_with(|| Offsets::of(&document));
                last.answer = self.take(&document, &step, Some(offsets))?;
                last.step = step;
            }
            return Ok(last.answer.clone());
        }
        let answer = self.take(&document, &step, None)?;
        *last = (document.len() >= REMEMBERED_BYTES_MIN).then(|| LastCall {
            document,
            offsets: None,
            step,
            answer: answer.clone(),
        });
        Ok(answer)
    }

    fn take(&self, document: &str, step: &Datum, offsets: Option<&Offsets>) -> Result<Datum> {
        let datum = if self.result == SqlType::Jsonb { Datum::Jsonb } else { Datum::Text };
        Ok(Step::of(step)?
            .take(document, offsets, self.result)?
            .map_or(Datum::Null, |text| datum(text.into())))
    }
}
