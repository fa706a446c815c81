//! Changes the keys of an open store.

use super::Scrubber;
use crate::Store;
use crate::pages::Amendment;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_cipher::{KeyChange, Keyring, Sealer};
use std::sync::Arc;

impl Store {
    /// `None` if the store is not encrypted.
    pub fn keyring(&self) -> Option<Arc<Keyring>> {
        self.cipher().map(|it| it.keyring())
    }

    /// What encrypts one temporary file, if the store is encrypted.
    pub fn temp_sealer(&self) -> Option<Sealer> {
        self.options.encryption.as_ref().map(|it| Sealer::ephemeral(it.credentials.entropy.clone()))
    }
}

impl Scrubber<'_> {
    /// Makes a change durable. After a rotation, [`crate::Scrubber::scrub`] encrypts the old pages again. Errors: 55000, and those of
    /// [`Keyring::changed`] and of the disk, after which the change may have happened.
    pub async fn change_keys(self, cx: &Cx, change: &KeyChange) -> Result<()> {
        self.store.refuse_if_read_only()?;
        let _guard = self.store.checkpointing.enter().await;
        self.store.refuse_if_closed()?;
        lock(&self.store.sequencer).check_poison()?;
        let Some(keyring) = self.store.keyring() else {
            return Err(Error::new(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "the database is not encrypted",
            ));
        };
        let keyring = Some(Arc::new(keyring.changed(change)?));
        self.store.pages.write_superblocks_again(cx).await?;
        if matches!(change, KeyChange::Rotate) {
            self.request_scrub();
        }
        self.store.amend(cx, Amendment { keyring, ..Amendment::default() }).await
    }
}
