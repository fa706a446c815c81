//! Encryption at rest. `docs/operating/security.md` has the threat model, and `docs/internals/format.md` the bytes.
//!
//! A user's [`Secret`] opens a *slot* of a [`Keyring`], which holds the *data keys*, one for each *epoch*. Nothing is
//! encrypted with a data key itself: each burst of writing gets a [`Sealer`], whose key is derived from the data key and
//! a fresh random salt, and whose nonces are a counter.
//!
//! - CIPHER1: salts and keys come from [`Entropy`], never from a database's seed or state. So copies of a file that
//!   diverge, and a file that goes back in a crash, repeat no pair of key and nonce.
//! - CIPHER2: there is one algorithm for each purpose. No stored field selects a weaker one.

mod envelope;
mod keyring;
mod seal;
mod secret;
#[cfg(test)]
mod tests;

pub use envelope::{is_envelope, keyring_of_envelope, open_envelope};
pub use keyring::{KEYRING_BYTES_MAX, KeyChange, Keyring, SlotInfo, slots_of};
pub use seal::{Opener, Sealer, TRAILER_BYTES, epoch_of, keyed_hash};
pub use secret::{Credentials, Secret};
pub use zeroize::Zeroizing;

use orrery_base::{Error, SqlState};

/// The driver's source of unpredictable bytes. Like the clock, it is an input of the core (L1).
pub trait Entropy: Send + Sync {
    fn fill(&self, bytes: &mut [u8]);

    /// Reports the salt, counter and epoch of each encryption, so that a simulation can check CIPHER1.
    fn observe_nonce(&self, _nonce: &[u8]) {}
}

/// The error for encrypted data and no key: 28K01.
pub fn key_missing(what: &str) -> Error {
    Error::new(SqlState::ENCRYPTION_KEY_MISSING, format!("{what} is encrypted, and no key was given"))
        .with_hint("Give a key file, a key command or a passphrase.")
}

/// The error for a key and plain data, which anybody could have put in the place of encrypted data: 55000.
pub fn not_encrypted(what: &str) -> Error {
    Error::new(
        SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
        format!("a key was given, but {what} is not encrypted"),
    )
    .with_hint("Leave out the key. \"orrery encrypt\" converts a database.")
}

type Key = Zeroizing<[u8; 32]>;

fn random<const N: usize>(entropy: &dyn Entropy) -> [u8; N] {
    let mut bytes = [0; N];
    entropy.fill(&mut bytes);
    bytes
}
