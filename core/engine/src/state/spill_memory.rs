//! The memory that self-tuning has set aside for statements that spill. One statement at a time has it, in addition to `work_mem`.

use crate::state::database::DatabaseState;
use crate::state::session::SessionState;
use crate::state::settings::WORK_MEMORY_BYTES;
use crate::state::statement_log::StatementRun;
use orrery_base::task::lock;
use orrery_store::Parameter;
use std::sync::{Arc, Mutex, Weak};

/// With little `memory`, the default `work_mem` is lowered, but not below this.
const DEFAULT_BYTES_MIN: usize = 16 << 20;

/// The statement that has it.
#[derive(Default)]
pub(crate) struct SpillMemory(Mutex<Weak<StatementRun>>);

impl SessionState {
    /// The budget of the running statement's sorts and hash tables. A session that has chosen its `work_mem` gets just that.
    pub(crate) fn operator_memory_bytes(&self, db: &DatabaseState) -> usize {
        let extra = db.store.value_of(Parameter::SpillMemory) as usize;
        let is_offered = extra > 0 && self.settings.work_memory_bytes == WORK_MEMORY_BYTES;
        let default_bytes = (db.store.memory_bytes() / 8).clamp(DEFAULT_BYTES_MIN, WORK_MEMORY_BYTES);
        if let Some(run) =
            self.run.as_ref().filter(|it| is_offered && it.logged.record().counters.spilled_bytes > 0)
        {
            let mut holder = lock(&db.spill_memory.0);
            // A statement with parameters asks twice.
            if holder.strong_count() == 0 || holder.as_ptr() == Arc::as_ptr(run) {
                *holder = Arc::downgrade(run);
                let wanted = default_bytes + extra;
                return self.quota.as_ref().map_or(wanted, |quota| quota.budget_bytes(wanted));
            }
        }
        match self.settings.work_memory_bytes {
            WORK_MEMORY_BYTES => self.work_memory_bytes().min(default_bytes),
            _ => self.work_memory_bytes(),
        }
    }
}
