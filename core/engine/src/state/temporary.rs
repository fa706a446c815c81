//! Namespaces for temporary tables, views and sequences. Each session that creates one gets a number, which
//! prefixes the stored names.
//!
//! - No two sessions of an open database share a number, and no session gets a number that the catalog still
//!   uses: a new number is higher than all earlier ones and all in the catalog.
//! - A server drops a session's objects when it ends. Otherwise the next session that takes a number outside a
//!   transaction block does.

use crate::state::database::DatabaseState;
use orrery_base::task::lock;
use orrery_types::catalog::temporary_prefix;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

/// The namespace numbers in use.
#[derive(Default)]
pub(crate) struct TemporaryNumbers(Mutex<Numbers>);

#[derive(Default)]
struct Numbers {
    last: u64,
    live: BTreeSet<u64>,
    has_ended: bool,
}

/// A session's namespace for temporary objects. It is released when dropped.
pub(crate) struct TemporarySpace {
    db: Arc<DatabaseState>,
    number: u64,
    prefix: Arc<str>,
}

impl Drop for TemporarySpace {
    fn drop(&mut self) {
        let mut numbers = lock(&self.db.temporary.0);
        numbers.live.remove(&self.number);
        numbers.has_ended = true;
    }
}

impl TemporaryNumbers {
    /// Whether a session with a number has ended since the last call.
    pub(crate) fn take_has_ended(&self) -> bool {
        std::mem::take(&mut lock(&self.0).has_ended)
    }

    /// Whether an open session has this number.
    pub(crate) fn is_in_use(&self, number: u64) -> bool {
        lock(&self.0).live.contains(&number)
    }
}

impl TemporarySpace {
    /// Takes a new number, above all those in `stored`.
    pub(crate) fn new(db: &Arc<DatabaseState>, stored: &BTreeSet<u64>) -> Self {
        let mut numbers = lock(&db.temporary.0);
        let number = stored.last().copied().unwrap_or(0).max(numbers.last) + 1;
        numbers.last = number;
        numbers.live.insert(number);
        TemporarySpace { db: db.clone(), number, prefix: Arc::from(temporary_prefix(number)) }
    }

    /// The prefix of the stored names.
    pub(crate) fn prefix(&self) -> &Arc<str> {
        &self.prefix
    }
}
