//! Lookups in a `jsonb` in loops. One that meets the same document again finds its parts by their offsets.

use orrery_base::Result;
use orrery_base::task::lock;
use orrery_expr::functions::jsonb_lookup::Lookup;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::json::in_place::Offsets;
use std::sync::{Arc, Mutex};

pub(crate) struct JsonbLookup {
    lookup: Lookup,
    result: SqlType,
    last: Mutex<Option<LastCall>>,
}

struct LastCall {
    document: Arc<str>,
    offsets: Offsets,
    args: Vec<Datum>,
    /// It is given again, so that the second step of `j -> 'items' -> i` meets the same document too.
    answer: Datum,
}

impl JsonbLookup {
    pub(crate) fn new(lookup: Lookup, result: SqlType) -> Self {
        JsonbLookup { lookup, result, last: Mutex::default() }
    }

    pub(crate) fn apply(&self, document: Datum, args: Vec<Datum>) -> Result<Datum> {
        let (Datum::Jsonb(document), false) = (document, args.iter().any(Datum::is_null)) else {
            return Ok(Datum::Null);
        };
        let mut last = lock(&self.last);
        if let Some(last) = last.as_mut().filter(|last| Arc::ptr_eq(&last.document, &document)) {
            if last.args != args {
                last.offsets.keep();
                last.answer = self.lookup.apply(&document, &mut last.offsets, &args, self.result)?;
                last.args = args;
            }
            return Ok(last.answer.clone());
        }
        let mut offsets = Offsets::default();
        let answer = self.lookup.apply(&document, &mut offsets, &args, self.result)?;
        *last = (document.len() >= Offsets::BYTES_MIN).then(|| LastCall {
            document,
            offsets,
            args,
            answer: answer.clone(),
        });
        Ok(answer)
    }
}
