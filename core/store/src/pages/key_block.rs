//! The second half of an encrypted file's superblock: a MAC of the superblock (32 bytes), the keyring's length (u32), and
//! the keyring. So a change of keys is as atomic as a checkpoint.

use super::codec::PageCodec;
use super::page::u32_at;
use super::superblock::{self, COPY_BYTES, Chosen, Superblock};
use crate::cipher::{Cipher, Encryption};
use orrery_base::{Cx, Error, Result};
use orrery_cipher::{KEYRING_BYTES_MAX, Keyring, key_missing, not_encrypted};
use std::sync::Arc;

const KEYRING_AT: usize = 36;
const _: () = assert!(KEYRING_AT + KEYRING_BYTES_MAX <= COPY_BYTES);

#[derive(Clone, Debug, PartialEq)]
pub struct KeyBlock {
    /// Of the keyring's newest data key, from which the MAC's key is derived.
    pub epoch: u32,
    mac: [u8; 32],
    keyring: Arc<[u8]>,
}

/// The stored keyring of a data file, which may be in use. `None` for a plain file. Errors: 58P01, 58000, XX001.
pub async fn read_keyring(cx: &Cx) -> Result<Option<Arc<[u8]>>> {
    Ok(superblock::choose(&superblock::read_copies(cx).await?)?.newest.keys.map(|it| it.keyring))
}

impl KeyBlock {
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = [&self.mac[..], &(self.keyring.len() as u32).to_le_bytes(), &self.keyring].concat();
        bytes.resize(COPY_BYTES, 0);
        bytes
    }

    pub fn decode(epoch: u32, bytes: &[u8]) -> Option<KeyBlock> {
        let keyring = bytes.get(KEYRING_AT..)?.get(..u32_at(bytes, 32) as usize)?.into();
        Some(KeyBlock { epoch, mac: *bytes.first_chunk()?, keyring })
    }
}

impl Superblock {
    /// The same fields under `keyring`.
    pub fn signed(mut self, keyring: Option<&Keyring>) -> Superblock {
        let Some(keyring) = keyring else { return self };
        let keys = KeyBlock { epoch: keyring.epoch(), mac: [0; 32], keyring: keyring.bytes().clone() };
        self.keys = Some(keys.clone());
        let mac = keyring.sign(keys.epoch, &self.encode()).expect("a keyring has its newest key");
        Superblock { keys: Some(KeyBlock { mac, ..keys }), ..self }
    }

    fn is_signed_by(&self, keyring: &Keyring) -> bool {
        let Some(keys) = &self.keys else { return false };
        let unsigned = Superblock { keys: Some(KeyBlock { mac: [0; 32], ..keys.clone() }), ..self.clone() };
        keyring.has_signed(keys.epoch, &unsigned.encode(), &keys.mac)
    }
}

impl Chosen {
    /// Unlocks the file and authenticates both generations. Errors: 28K01, 28K02, 55000, XX001.
    pub(super) fn unlock(&self, encryption: Option<&Encryption>) -> Result<PageCodec> {
        let cipher = match (&self.newest.keys, encryption) {
            (None, None) => None,
            (Some(_), None) => return Err(key_missing("the database")),
            (None, Some(_)) => return Err(not_encrypted("the database")),
            (Some(keys), Some(encryption)) => {
                let keyring = Keyring::unlock(&keys.keyring, &encryption.credentials)?;
                if !self.older.iter().chain([&self.newest]).all(|it| it.is_signed_by(&keyring)) {
                    return Err(Error::corrupt("the superblock is damaged: it fails authentication"));
                }
                let oldest = self.older.as_ref().and_then(|it| it.keys.as_ref()).unwrap_or(keys);
                Some(Arc::new(Cipher::new(keyring, oldest.epoch)))
            }
        };
        Ok(PageCodec {
            unit_bytes: self.newest.unit_bytes,
            database_id: self.newest.database_id,
            cipher,
            object_store: None,
        })
    }
}
