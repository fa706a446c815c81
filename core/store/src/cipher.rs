//! The keys of an open, encrypted store.
//!
//! - KEYS1: pages and log batches are written under a data key only when both superblock generations have it, so that
//!   recovery can begin at either.

use orrery_base::task::lock;
use orrery_cipher::{Credentials, Keyring, Opener, Sealer};
use std::sync::{Arc, Mutex};

/// How a store is unlocked, or encrypted when it is created.
#[derive(Clone, Debug)]
pub struct Encryption {
    pub credentials: Credentials,
    /// A new store gets the slots of this keyring, in place of one slot for the credentials.
    pub slots_of: Option<Arc<Keyring>>,
}

impl From<Credentials> for Encryption {
    fn from(credentials: Credentials) -> Encryption {
        Encryption { credentials, slots_of: None }
    }
}

impl From<Arc<Keyring>> for Encryption {
    fn from(keyring: Arc<Keyring>) -> Encryption {
        Encryption { credentials: keyring.credentials.clone(), slots_of: Some(keyring) }
    }
}

impl Encryption {
    pub(crate) fn new_keyring(&self) -> Keyring {
        self.slots_of.as_ref().map_or_else(|| Keyring::create(&self.credentials), |it| it.for_copy())
    }
}

pub(crate) struct Cipher {
    pub opener: Opener,
    /// The keyring of the newest superblock, and the epoch of the older one (KEYS1).
    writing: Mutex<(Arc<Keyring>, u32)>,
}

impl Cipher {
    pub fn new(keyring: Keyring, write_epoch: u32) -> Cipher {
        let opener = Opener::default();
        opener.add(&keyring);
        Cipher { opener, writing: Mutex::new((Arc::new(keyring), write_epoch)) }
    }

    pub fn keyring(&self) -> Arc<Keyring> {
        lock(&self.writing).0.clone()
    }

    pub fn write_epoch(&self) -> u32 {
        lock(&self.writing).1
    }

    pub fn sealer(&self) -> Sealer {
        let (keyring, epoch) = lock(&self.writing).clone();
        keyring.sealer(epoch)
    }

    /// A superblock has become durable, with a changed keyring or with the same one.
    pub fn superblock_written(&self, changed: Option<Arc<Keyring>>) {
        changed.iter().for_each(|it| self.opener.add(it));
        let (keyring, write_epoch) = &mut *lock(&self.writing);
        *write_epoch = keyring.epoch();
        if let Some(changed) = changed {
            *keyring = changed;
        }
    }
}
