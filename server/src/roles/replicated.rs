//! The list of roles on a cluster's node. The leader saves it in the first database, and the others read it there.

use super::codec::Saved;
use super::{Progress, Roles};
use crate::database::Database;
use crate::databases::registry::Record;
use orrery_base::Result;
use orrery_base::task::lock;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Roles {
    /// Puts the saved list in force, unless this node is the one that saves it. Errors: XX001, 57P03.
    pub(crate) async fn reload(&self) -> Result<()> {
        let Some(records) = self.records.as_ref().filter(|it| !it.is_writer()) else { return Ok(()) };
        let mut progress = self.progress.lock().await;
        let saved = records.read(Record::Roles).await?.map(|it| Saved::decode(&it)).transpose()?;
        let (version, next_key, list) =
            saved.map(|it| (it.version, it.next_key, it.list)).unwrap_or_default();
        self.next_key.fetch_max(next_key, Ordering::Relaxed);
        *lock(&self.list) = Arc::new(list);
        *progress = Progress { version, is_saved: true };
        self.open_databases().iter().for_each(|(_, database)| database.engine.follow_roles());
        Ok(())
    }

    pub(super) fn key_of_group(&self, group: u64) -> Option<u32> {
        self.list().databases.iter().find(|it| it.1.token == group).map(|it| *it.0)
    }

    /// Has a database follow the list. Returns `false` if the list does not have it.
    pub(crate) fn connect_listed(self: &Arc<Self>, database: &Arc<Database>) -> bool {
        if lock(&self.open).values().any(|it| it.as_ptr() == Arc::as_ptr(database)) {
            return true;
        }
        let key = database
            .group()
            .and_then(|it| self.key_of_group(it))
            .filter(|_| !database.is_closing.load(Ordering::SeqCst));
        key.inspect(|key| self.connect(database, *key, false)).is_some()
    }
}
