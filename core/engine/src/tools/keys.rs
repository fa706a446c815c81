//! Changes of the encryption keys of an open database.

use crate::session::database::Database;
use orrery_base::Result;
use orrery_base::task::Task;
use orrery_cipher::KeyChange;
use orrery_store::ScrubState;

impl Database {
    /// Changes the keys. A rotation encrypts the old pages again; if it cannot finish yet, it returns what it waits for, and
    /// goes on in the background. Errors: those of [`orrery_store::Scrubber::change_keys`].
    pub fn change_keys(&self, change: KeyChange) -> Task<Result<Option<String>>> {
        let store = self.0.store.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            let shards = store.shards().ok();
            match &shards {
                Some(shards) => shards.change_keys(&cx, &change).await?,
                None => store.scrubber().change_keys(&cx, &change).await?,
            }
            if matches!(change, KeyChange::Rotate)
                && let ScrubState::Waiting(reason) = store.scrubber().scrub(&cx).await?
            {
                return Ok(Some(reason));
            }
            Ok(shards
                .filter(|it| matches!(change, KeyChange::Rotate) && it.is_rotating())
                .map(|_| "its shards".to_owned()))
        })
    }
}
