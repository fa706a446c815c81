//! What users hold, and the private key of a slot that is derived from it.

use crate::seal::derive;
use crate::{Entropy, Key, Zeroizing};
use argon2::{Algorithm, Argon2, Block, Params, Version};
use orrery_base::task::lock;
use std::sync::{Arc, Mutex};
use subtle::ConstantTimeEq;
use x25519_dalek::StaticSecret;

/// RFC 9106's recommendation for little memory, which a browser's tab can afford.
const ARGON2_KIB: u32 = 64 << 10;
const ARGON2_PASSES: u32 = 3;
const ARGON2_LANES: u32 = 4;

const DERIVED_KEY_COUNT_MAX: usize = 64;

/// Random key bytes, or a passphrase. Its memory is zeroed with its last clone.
#[derive(Clone)]
pub struct Secret(Arc<SecretState>);

struct SecretState {
    bytes: Zeroizing<Vec<u8>>,
    is_passphrase: bool,
    /// By salt. The databases of a server share their slots, so Argon2 runs once for all of them.
    derived: Mutex<Vec<([u8; 16], StaticSecret)>>,
}

impl Secret {
    pub fn new(bytes: Vec<u8>, is_passphrase: bool) -> Secret {
        Secret(Arc::new(SecretState { bytes: bytes.into(), is_passphrase, derived: Mutex::default() }))
    }

    pub fn is_passphrase(&self) -> bool {
        self.0.is_passphrase
    }

    /// Its bytes, to hand them to the server that has the database open.
    pub fn expose(&self) -> &[u8] {
        &self.0.bytes
    }

    pub(crate) fn private_key(&self, salt: &[u8; 16]) -> StaticSecret {
        let mut derived = lock(&self.0.derived);
        if let Some((_, key)) = derived.iter().find(|it| it.0 == *salt) {
            return key.clone();
        }
        let key = StaticSecret::from(*match self.is_passphrase() {
            true => stretch(self.expose(), salt),
            false => derive(self.expose(), salt, "orrery slot"),
        });
        derived.truncate(DERIVED_KEY_COUNT_MAX - 1);
        derived.push((*salt, key.clone()));
        key
    }
}

impl PartialEq for Secret {
    fn eq(&self, other: &Secret) -> bool {
        self.is_passphrase() == other.is_passphrase() && bool::from(self.expose().ct_eq(other.expose()))
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret")
    }
}

/// The secrets that a process holds, and its entropy. Clones share the secrets: a server that was told of a new key can
/// still open its databases when the old one is removed.
#[derive(Clone)]
pub struct Credentials {
    secrets: Arc<Mutex<Vec<Secret>>>,
    pub entropy: Arc<dyn Entropy>,
}

impl Credentials {
    pub fn new(secret: Secret, entropy: Arc<dyn Entropy>) -> Credentials {
        Credentials { secrets: Arc::new(Mutex::new(vec![secret])), entropy }
    }

    /// The held secret that equals `secret`, which knows the keys that it has derived; or else `secret` itself.
    pub fn reuse(&self, secret: &Secret) -> Secret {
        lock(&self.secrets).iter().find(|it| *it == secret).unwrap_or(secret).clone()
    }

    pub fn hold(&self, secret: Secret) {
        let mut secrets = lock(&self.secrets);
        if !secrets.contains(&secret) {
            secrets.push(secret);
        }
    }

    pub(crate) fn secrets(&self) -> Vec<Secret> {
        lock(&self.secrets).clone()
    }
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Credentials")
    }
}

fn stretch(passphrase: &[u8], salt: &[u8]) -> Key {
    let params = Params::new(ARGON2_KIB, ARGON2_PASSES, ARGON2_LANES, None).expect("the constants are valid");
    let (mut key, mut memory) =
        (Key::default(), Zeroizing::new(vec![Block::default(); params.block_count()]));
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
        .hash_password_into_with_memory(passphrase, salt, &mut *key, &mut *memory)
        .expect("the lengths are valid");
    key
}
