//! Changes the encryption keys of a node's replicas. A new replica gets the keys that the metadata group has.

use super::Node;
use crate::host::JOURNAL;
use crate::wait::Monitor;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_store::sharded::KeyChange;
use std::sync::Arc;

impl Node {
    /// The metadata group comes last, so that after a failure the same change is still to be made.
    pub(super) async fn change_all_keys(&self, cx: &Cx, change: &KeyChange) -> Result<()> {
        let Some(metadata) = &self.router.metadata else { return Ok(()) };
        metadata.keyring().map(|keyring| keyring.changed(change)).transpose()?;
        let _changing = self.changing_replicas.enter().await;
        let stores = self.stores();
        let is_open = |volume: &u64| *volume == JOURNAL || stores.iter().any(|(open, _)| open == volume);
        if !self.router.host.volumes().iter().all(is_open) {
            let message = "a shard of this node is being opened or removed";
            return Err(Error::new(SqlState::OBJECT_IN_USE, message).with_hint("Try again."));
        }
        for (volume, store) in stores {
            let outcome = Arc::new(Monitor::new(None));
            let awaited = outcome.clone();
            let change = change.clone();
            self.router.spawn(volume, |cx| async move {
                let changed = store.scrubber().change_keys(&cx, &change).await;
                if matches!(change, KeyChange::Rotate) {
                    // The store's background task does what is left.
                    drop(store.scrubber().scrub(&cx).await);
                }
                outcome.notify(|outcome| *outcome = Some(changed));
            });
            match awaited.until(Option::take).await {
                // An earlier attempt has removed the key from this replica.
                Err(error) if error.code() == SqlState::UNDEFINED_OBJECT => {}
                changed => changed?,
            }
        }
        metadata.scrubber().change_keys(cx, change).await
    }
}
