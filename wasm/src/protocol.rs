//! The session behind `js/pglite.js`.

use crate::host::thrown;
use wasm_bindgen::prelude::*;

/// A session that speaks PostgreSQL's protocol.
#[wasm_bindgen]
pub struct ProtocolSession {
    pub(crate) inner: orrerydb::ProtocolSession,
}

#[wasm_bindgen]
impl ProtocolSession {
    /// Answers a client's messages.
    pub fn exchange(&mut self, messages: &[u8]) -> Result<Vec<u8>, JsValue> {
        self.inner.exchange(messages).map_err(thrown)
    }
}
