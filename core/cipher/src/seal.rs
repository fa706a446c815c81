//! AES-256-GCM in place. Sealed bytes end with a trailer: salt (16), counter (u32), epoch (u32) and tag (16).

use crate::{Entropy, Key, Keyring, random};
use aes_gcm::{AeadInOut, Aes256Gcm, KeyInit};
use hkdf::Hkdf;
use orrery_base::task::lock;
use sha2::Sha256;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

/// Bytes that encryption adds.
pub const TRAILER_BYTES: usize = 40;
const NONCE_BYTES: usize = 24;

/// A key encrypts at most 64 GiB, well inside the limits of GCM. So the counter never overflows.
const KEY_USE_BYTES_MAX: u64 = 1 << 36;

/// Neighbouring pages mostly come from the same few checkpoints.
const CACHED_KEY_COUNT: usize = 16;

type Salt = [u8; 16];

/// Encrypts one burst of writing: a checkpoint, a log batch or a temporary file.
pub struct Sealer {
    entropy: Arc<dyn Entropy>,
    data_key: Key,
    epoch: u32,
    salt: Salt,
    cipher: Box<Aes256Gcm>,
    counter: u32,
    sealed_bytes: u64,
}

impl Sealer {
    pub(crate) fn new(entropy: Arc<dyn Entropy>, data_key: Key, epoch: u32) -> Sealer {
        let salt = random(&*entropy);
        let cipher = Box::new(cipher_of(&data_key, &salt));
        Sealer { entropy, data_key, epoch, salt, cipher, counter: 0, sealed_bytes: 0 }
    }

    /// A sealer with a key of its own that is stored nowhere, for a temporary file.
    pub fn ephemeral(entropy: Arc<dyn Entropy>) -> Sealer {
        let key = Key::new(random(&*entropy));
        Sealer::new(entropy, key, 0)
    }

    pub fn epoch(&self) -> u32 {
        self.epoch
    }

    /// Encrypts `bytes`, whose end is space for the trailer. `context` is authenticated, and not stored.
    pub fn seal(&mut self, context: &[u8], bytes: &mut [u8]) {
        if self.sealed_bytes >= KEY_USE_BYTES_MAX {
            *self = Sealer::new(self.entropy.clone(), self.data_key.clone(), self.epoch);
        }
        self.sealed_bytes += bytes.len() as u64;
        let (body, trailer) =
            bytes.split_last_chunk_mut::<TRAILER_BYTES>().expect("there is space for the trailer");
        trailer[..16].copy_from_slice(&self.salt);
        trailer[16..20].copy_from_slice(&self.counter.to_le_bytes());
        trailer[20..NONCE_BYTES].copy_from_slice(&self.epoch.to_le_bytes());
        self.counter += 1;
        self.entropy.observe_nonce(&trailer[..NONCE_BYTES]);
        let tag = self.cipher.encrypt_inout_detached(&nonce_of(trailer).into(), context, body.into());
        trailer[NONCE_BYTES..].copy_from_slice(&tag.expect("a message is shorter than GCM's limit"));
    }

    /// Decrypts what this sealer encrypted. `None` if it was changed.
    pub fn open<'a>(&self, context: &[u8], bytes: &'a mut [u8]) -> Option<&'a [u8]> {
        match salt_of(bytes)? == self.salt {
            true => decrypt(&self.cipher, context, bytes),
            false => open_with(&self.data_key, context, bytes),
        }
    }

    /// Breaks CIPHER1, for an injected bug. It does nothing in a release build.
    pub fn inject_nonce(&mut self, salt: u64, counter: u32) {
        if cfg!(debug_assertions) {
            (self.salt, self.counter) = (u128::from(salt).to_le_bytes(), counter);
            *self.cipher = cipher_of(&self.data_key, &self.salt);
        }
    }
}

/// Decrypts under every data key that it was given. It forgets none, because a snapshot may outlive a rotation.
#[derive(Default)]
pub struct Opener(Mutex<OpenerKeys>);

#[derive(Default)]
struct OpenerKeys {
    by_epoch: BTreeMap<u32, Key>,
    recent: VecDeque<((u32, Salt), Arc<Aes256Gcm>)>,
}

impl Opener {
    pub fn add(&self, keyring: &Keyring) {
        lock(&self.0).by_epoch.extend(keyring.data_keys.clone());
    }

    /// Decrypts `bytes` and zeroes their trailer. `None` if they or their context were changed.
    pub fn open<'a>(&self, context: &[u8], bytes: &'a mut [u8]) -> Option<&'a [u8]> {
        decrypt(&*self.cipher(epoch_of(bytes)?, salt_of(bytes)?)?, context, bytes)
    }

    fn cipher(&self, epoch: u32, salt: Salt) -> Option<Arc<Aes256Gcm>> {
        let data_key = {
            let keys = lock(&self.0);
            if let Some((_, cipher)) = keys.recent.iter().find(|it| it.0 == (epoch, salt)) {
                return Some(cipher.clone());
            }
            keys.by_epoch.get(&epoch)?.clone()
        };
        let cipher = Arc::new(cipher_of(&data_key, &salt));
        let recent = &mut lock(&self.0).recent;
        recent.truncate(CACHED_KEY_COUNT - 1);
        recent.push_front(((epoch, salt), cipher.clone()));
        Some(cipher)
    }
}

/// The epoch that sealed bytes claim.
pub fn epoch_of(sealed: &[u8]) -> Option<u32> {
    sealed.last_chunk::<TRAILER_BYTES>()?[20..].first_chunk().copied().map(u32::from_le_bytes)
}

/// HMAC-SHA-256.
pub fn keyed_hash(key: &[u8], message: &[u8]) -> [u8; 32] {
    Hkdf::<Sha256>::extract(Some(key), message).0.into()
}

/// HKDF-SHA-256.
pub(crate) fn derive(secret: &[u8], salt: &[u8], purpose: &str) -> Key {
    let mut key = Key::default();
    Hkdf::<Sha256>::new(Some(salt), secret)
        .expand(purpose.as_bytes(), &mut *key)
        .expect("one block is not too long");
    key
}

pub(crate) fn open_with<'a>(key: &Key, context: &[u8], bytes: &'a mut [u8]) -> Option<&'a [u8]> {
    decrypt(&cipher_of(key, &salt_of(bytes)?), context, bytes)
}

fn salt_of(sealed: &[u8]) -> Option<Salt> {
    sealed.last_chunk::<TRAILER_BYTES>()?.first_chunk().copied()
}

fn cipher_of(data_key: &Key, salt: &Salt) -> Aes256Gcm {
    Aes256Gcm::new((&*derive(&**data_key, salt, "orrery seal")).into())
}

fn nonce_of(trailer: &[u8; TRAILER_BYTES]) -> [u8; 12] {
    let mut nonce = [0; 12];
    nonce[..8].copy_from_slice(&trailer[16..NONCE_BYTES]);
    nonce
}

fn decrypt<'a>(cipher: &Aes256Gcm, context: &[u8], bytes: &'a mut [u8]) -> Option<&'a [u8]> {
    let (body, trailer) = bytes.split_last_chunk_mut::<TRAILER_BYTES>()?;
    let tag = trailer.last_chunk::<16>()?;
    cipher
        .decrypt_inout_detached(&nonce_of(trailer).into(), context, (&mut *body).into(), tag.into())
        .ok()?;
    trailer.fill(0);
    Some(body)
}
