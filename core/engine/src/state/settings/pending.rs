//! Custom settings that `set_config` changed inside an expression. A running statement cannot reach its session, and its rows may be
//! computed after it has returned, so the session's next statement applies them first.

use orrery_base::TxnId;
use orrery_base::task::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

/// By name and by whether it is local, so a change for the session comes before one for the transaction.
pub(crate) type Changes = BTreeMap<(String, bool), (Option<String>, TxnId)>;

#[derive(Default)]
pub(crate) struct PendingSettings {
    /// Spares most statements the lock.
    has_any: AtomicBool,
    changes: Mutex<Changes>,
}

impl PendingSettings {
    pub(crate) fn push(&self, name: String, value: Option<String>, is_local: bool, txn: TxnId) {
        let mut changes = lock(&self.changes);
        changes.remove(&(name.clone(), true));
        changes.insert((name, is_local), (value, txn));
        self.has_any.store(true, Ordering::Release);
    }

    pub(crate) fn take(&self) -> Changes {
        if !self.has_any.load(Ordering::Acquire) {
            return Changes::new();
        }
        self.has_any.store(false, Ordering::Relaxed);
        std::mem::take(&mut lock(&self.changes))
    }
}
