//! Changes the encryption keys of a node's replicas. A new replica gets the keys that the home has.

use super::Node;
use crate::wait::Monitor;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_store::sharded::KeyChange;
use std::sync::Arc;

impl Node {
    /// The home comes last, so that after a failure the same change is still to be made.
    pub(super) async fn change_all_keys(&self, cx: &Cx, change: &KeyChange) -> Result<()> {
        let Some(home) = &self.router.home else { return Ok(()) };
        home.keyring().map(|it| it.changed(change)).transpose()?;
        let (_changing, stores) = (self.changing_replicas.enter().await, self.stores());
        if self.router.host.volumes().iter().any(|volume| stores.iter().all(|it| it.0 != *volume)) {
            return Err(Error::new(
                SqlState::OBJECT_IN_USE,
                "a shard of this node is being opened or removed",
            )
            .with_hint("Try again."));
        }
        for (volume, store) in stores {
            let (outcome, change) = (Arc::new(Monitor::new(None)), change.clone());
            let awaited = outcome.clone();
            self.router.spawn(volume, |cx| async move {
                let changed = store.scrubber().change_keys(&cx, &change).await;
                if matches!(change, KeyChange::Rotate) {
                    // The store's background task does what is left.
                    drop(store.scrubber().scrub(&cx).await);
                }
                outcome.notify(|it| *it = Some(changed));
            });
            awaited
                .until(Option::take)
                .await
                .or_else(|it| if it.code() == SqlState::UNDEFINED_OBJECT { Ok(()) } else { Err(it) })?;
        }
        home.scrubber().change_keys(cx, change).await
    }
}
