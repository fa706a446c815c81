//! Sort keys come from `collation.wasm`, by way of `js/collation.js`.

use orrerydb::{Error, SqlState};
use wasm_bindgen::prelude::*;

#[wasm_bindgen(raw_module = "./collation.js")]
extern "C" {
    /// A collator's number, 0 for an unknown locale, or a text that says why the module did not load.
    #[wasm_bindgen(js_name = collatorFor)]
    fn collator_for(tag: &str) -> JsValue;
    #[wasm_bindgen(js_name = sortKey)]
    fn sort_key(collator: f64, text: &[u8]) -> Vec<u8>;
}

pub(crate) const LOADER: orrery_text::collation::Loader = |tag| {
    let answer = collator_for(tag);
    match answer.as_f64() {
        Some(0.0) => Ok(None),
        Some(collator) => Ok(Some(Box::new(move |text| sort_key(collator, text.as_bytes())))),
        None => {
            let reason = answer.as_string().unwrap_or_default();
            Err(Error::new(
                SqlState::UNDEFINED_FILE,
                format!("could not load collation.wasm for the locale \"{tag}\": {reason}"),
            ))
        }
    }
};
