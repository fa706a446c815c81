//! The plan cache: prepared statements by their text, so that a repeated text is parsed and planned once.

use crate::state::params::refuse_nul;
use crate::state::prepared::{CACHED_TEXT_BYTES_MAX, Prepared};
use orrery_base::task::lock;
use orrery_base::{Error, Governor, Result};
use orrery_parse as parse;
use orrery_parse::Parsed;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// Prepared statements by text, with LRU eviction.
#[derive(Default)]
pub(crate) struct PlanCache(Mutex<CacheState>);

#[derive(Default)]
struct CacheState {
    by_text: BTreeMap<Arc<str>, Entry>,
    by_use: BTreeMap<u64, Arc<str>>,
    uses: u64,
    bytes: usize,
}

struct Entry {
    prepared: Arc<Prepared>,
    used: u64,
}

/// Bytes of texts kept; a plan is a few times its text.
const CACHE_BYTES_MAX: usize = 1 << 20;

impl PlanCache {
    /// The statement of a text that was parsed before.
    pub(crate) fn known(&self, text: &str) -> Option<Arc<Prepared>> {
        let mut state = lock(&self.0);
        state.uses += 1;
        let now = state.uses;
        let entry = state.by_text.get_mut(text)?;
        let before = std::mem::replace(&mut entry.used, now);
        let prepared = entry.prepared.clone();
        if let Some(key) = state.by_use.remove(&before) {
            state.by_use.insert(now, key);
        }
        Some(prepared)
    }

    /// The statement of a text that holds exactly one.
    pub(crate) fn get(&self, text: &str, governor: Option<&Governor>) -> Result<Arc<Prepared>> {
        if let Some(known) = self.known(text) {
            return Ok(known);
        }
        let prepared = Arc::new(Prepared::new(Arc::new(only_one(parse_all(text, governor)?)?), Vec::new()));
        if text.len() <= CACHED_TEXT_BYTES_MAX {
            self.insert(Arc::from(text), prepared.clone());
        }
        Ok(prepared)
    }

    /// Caches one statement of a script as if it had been sent alone.
    pub(crate) fn adopt(&self, parsed: &Parsed) -> Arc<Prepared> {
        let text = parsed.commented_text();
        self.known(&text).unwrap_or_else(|| {
            let offset_bytes = text.len() - parsed.text.len();
            let offset_chars = text[..offset_bytes].chars().count() as u32;
            let alone = Parsed { offset_chars, offset_bytes, ..parsed.clone() };
            let prepared = Arc::new(Prepared::new(Arc::new(alone), Vec::new()));
            if text.len() <= CACHED_TEXT_BYTES_MAX {
                self.insert(text.clone(), prepared.clone());
            }
            prepared
        })
    }

    pub(crate) fn forget(&self, text: &str) {
        let mut state = lock(&self.0);
        if let Some(entry) = state.by_text.remove(text) {
            state.by_use.remove(&entry.used);
            state.bytes -= text.len();
        }
    }

    fn insert(&self, text: Arc<str>, prepared: Arc<Prepared>) {
        let mut state = lock(&self.0);
        state.uses += 1;
        let used = state.uses;
        if let Some(old) = state.by_text.insert(text.clone(), Entry { prepared, used }) {
            state.by_use.remove(&old.used);
        } else {
            state.bytes += text.len();
        }
        state.by_use.insert(used, text);
        while state.bytes > CACHE_BYTES_MAX {
            let Some((_, oldest)) = state.by_use.pop_first() else { break };
            state.by_text.remove(&oldest);
            state.bytes -= oldest.len();
        }
    }
}

/// Parses a text that must hold one statement. Errors: 42601 when it holds none or several.
pub(crate) fn parse_one(text: &str) -> Result<Parsed> {
    only_one(parse::statements(text)?)
}

/// Parses a client's text.
pub(crate) fn parse_all(text: &str, governor: Option<&Governor>) -> Result<Vec<Parsed>> {
    refuse_nul(text)?;
    governor.map_or_else(|| parse::statements(text), |governor| parse::statements_under(text, governor))
}

fn only_one(mut all: Vec<Parsed>) -> Result<Parsed> {
    match (all.pop(), all.is_empty()) {
        (Some(parsed), true) => Ok(parsed),
        (None, _) => Err(syntax("no statement in the text")),
        (Some(second), false) => {
            Err(syntax("cannot insert multiple commands into a prepared statement")
                .at(second.offset_chars + 1))
        }
    }
}

fn syntax(message: &str) -> Error {
    Error::new(orrery_base::SqlState::SYNTAX_ERROR, message)
}
