//! The keyring: the data keys, wrapped once for each slot.
//!
//! A slot is an X25519 key pair whose private half is derived from a user's secret. The newest data key is wrapped to
//! each public half. So a rotation needs only one of the secrets, and a secret that was removed before it learns nothing of
//! the new key. The public halves are stored encrypted, so that only a holder of a key can make a keyring that opens.

use crate::seal::{derive, open_with};
use crate::{Credentials, Key, Sealer, Secret, TRAILER_BYTES, Zeroizing, keyed_hash, random};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::{Error, Result, SqlState, stored};
use std::collections::BTreeMap;
use std::sync::Arc;
use subtle::ConstantTimeEq;
use x25519_dalek::{PublicKey, StaticSecret};

/// Bytes of a stored keyring, at most.
pub const KEYRING_BYTES_MAX: usize = 2560;
const SLOT_COUNT_MAX: usize = 8;
const NAME_BYTES_MAX: usize = 32;
const EPOCH_COUNT_MAX: usize = 16;
const FIRST_SLOT: &str = "default";

/// An unlocked keyring. It is immutable.
#[derive(Clone)]
pub struct Keyring {
    pub credentials: Credentials,
    pub(crate) data_keys: BTreeMap<u32, Key>,
    slots: Vec<(SlotInfo, PublicKey)>,
    bytes: Arc<[u8]>,
}

/// What anybody can read of a slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotInfo {
    pub name: String,
    pub is_passphrase: bool,
    salt: [u8; 16],
}

stored!(SlotInfo { name, is_passphrase, salt });

#[derive(Clone, Debug)]
pub enum KeyChange {
    /// Adds a slot. It changes nothing if the slot is there with this secret.
    Add {
        name: String,
        secret: Secret,
        salt: [u8; 16],
    },
    Remove {
        name: String,
    },
    /// Begins an epoch with a new data key.
    Rotate,
}

struct Locked {
    epoch: u32,
    slots: Vec<LockedSlot>,
    /// The slots' public keys and the data keys, sealed under the newest data key.
    sealed: Bytes,
}

stored!(Locked { epoch, slots, sealed });

struct LockedSlot {
    info: SlotInfo,
    ephemeral: [u8; 32],
    wrapped: [u8; 32 + TRAILER_BYTES],
}

stored!(LockedSlot { info, ephemeral, wrapped });

/// The slots of a stored keyring. Errors: XX001.
pub fn slots_of(bytes: &[u8]) -> Result<Vec<SlotInfo>> {
    Ok(Locked::decode(bytes)?.slots.into_iter().map(|it| it.info).collect())
}

impl Keyring {
    /// A keyring with one slot, for the first of the secrets.
    pub fn create(credentials: &Credentials) -> Keyring {
        let slots = vec![new_slot(FIRST_SLOT, &credentials.secrets()[0], random(&*credentials.entropy))];
        Keyring { credentials: credentials.clone(), data_keys: BTreeMap::new(), slots, bytes: Arc::default() }
            .for_copy()
    }

    /// A keyring with the same slots and a data key of its own.
    pub fn for_copy(&self) -> Keyring {
        Keyring { data_keys: [(1, self.random_key())].into(), ..self.clone() }.encoded()
    }

    /// Errors: 28K02, XX001.
    pub fn unlock(bytes: &[u8], credentials: &Credentials) -> Result<Keyring> {
        let locked = Locked::decode(bytes)?;
        let key = credentials
            .secrets()
            .iter()
            .find_map(|secret| locked.slots.iter().find_map(|it| it.data_key(secret)));
        let key = key.ok_or_else(|| {
            Error::new(SqlState::ENCRYPTION_KEY_WRONG, "wrong encryption key or passphrase")
        })?;
        let mut sealed = Zeroizing::new(locked.sealed.0.to_vec());
        let mut rest = open_with(&key, &locked.slots.to_bytes(), &mut sealed).ok_or_else(damaged)?;
        let slots = locked.slots.into_iter().map(|it| Some((it.info, <[u8; 32]>::take(&mut rest)?.into())));
        let slots = slots.collect::<Option<_>>().ok_or_else(damaged)?;
        let mut data_keys = BTreeMap::new();
        while let Some((epoch, key)) = Stored::take(&mut rest) {
            data_keys.insert(epoch, Key::new(key));
        }
        if data_keys.keys().next_back() != Some(&locked.epoch) {
            return Err(damaged());
        }
        Ok(Keyring { credentials: credentials.clone(), data_keys, slots, bytes: bytes.into() })
    }

    /// Its stored form.
    pub fn bytes(&self) -> &Arc<[u8]> {
        &self.bytes
    }

    /// The epoch of the newest data key.
    pub fn epoch(&self) -> u32 {
        *self.data_keys.keys().next_back().expect("a keyring has a data key")
    }

    /// Whether a rotation has not finished.
    pub fn has_older_keys(&self) -> bool {
        self.data_keys.len() > 1
    }

    pub fn without_older_keys(&self) -> Keyring {
        Keyring { data_keys: self.data_keys.clone().split_off(&self.epoch()), ..self.clone() }.encoded()
    }

    pub fn slots(&self) -> impl Iterator<Item = &SlotInfo> {
        self.slots.iter().map(|it| &it.0)
    }

    /// Errors: 22023 for a bad name, 42710, 42704, 54000; 55006 if none of the held secrets would open the result.
    pub fn changed(&self, change: &KeyChange) -> Result<Keyring> {
        let mut new = self.clone();
        match change {
            KeyChange::Add { name, secret, salt } => {
                new.add_slot(name, self.credentials.reuse(secret), *salt)?
            }
            KeyChange::Remove { name } => new.remove_slot(name)?,
            KeyChange::Rotate if self.data_keys.len() >= EPOCH_COUNT_MAX => {
                return Err(Error::new(
                    SqlState::PROGRAM_LIMIT_EXCEEDED,
                    "too many key rotations have not finished",
                ));
            }
            KeyChange::Rotate => _ = new.data_keys.insert(self.epoch() + 1, self.random_key()),
        }
        Ok(new.encoded())
    }

    /// Begins a burst of writing under the data key of `epoch`, which it must have.
    pub fn sealer(&self, epoch: u32) -> Sealer {
        Sealer::new(self.credentials.entropy.clone(), self.data_keys[&epoch].clone(), epoch)
    }

    /// A MAC for bytes that stay in clear. `None` without a data key of `epoch`.
    pub fn sign(&self, epoch: u32, message: &[u8]) -> Option<[u8; 32]> {
        Some(keyed_hash(&*derive(&**self.data_keys.get(&epoch)?, &[], "orrery sign"), message))
    }

    pub fn has_signed(&self, epoch: u32, message: &[u8], mac: &[u8; 32]) -> bool {
        self.sign(epoch, message).is_some_and(|it| it[..].ct_eq(mac).into())
    }

    fn add_slot(&mut self, name: &str, secret: Secret, salt: [u8; 16]) -> Result<()> {
        let is_allowed = |it: u8| it.is_ascii_alphanumeric() || b"-_.".contains(&it);
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) {
            let message = format!(
                "the name of a key has 1 to {NAME_BYTES_MAX} letters, digits, dots, hyphens or underscores"
            );
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        match self.slots.iter().find(|it| it.0.name == name) {
            Some(slot) if opens(&secret, slot) => {}
            Some(_) => {
                return Err(Error::new(SqlState::DUPLICATE_OBJECT, format!("key \"{name}\" already exists")));
            }
            None if self.slots.len() >= SLOT_COUNT_MAX => {
                return Err(Error::new(
                    SqlState::PROGRAM_LIMIT_EXCEEDED,
                    format!("a database has at most {SLOT_COUNT_MAX} keys"),
                ));
            }
            None => self.slots.push(new_slot(name, &secret, salt)),
        }
        self.credentials.hold(secret);
        Ok(())
    }

    fn remove_slot(&mut self, name: &str) -> Result<()> {
        let Some(place) = self.slots().position(|it| it.name == name) else {
            return Err(Error::new(SqlState::UNDEFINED_OBJECT, format!("key \"{name}\" does not exist")));
        };
        self.slots.remove(place);
        if self.credentials.secrets().iter().any(|secret| self.slots.iter().any(|slot| opens(secret, slot))) {
            return Ok(());
        }
        Err(Error::new(
            SqlState::OBJECT_IN_USE,
            format!("cannot remove key \"{name}\", with which the database was opened"),
        )
        .with_hint("Add another key, and open the database with that one."))
    }

    fn random_key(&self) -> Key {
        Key::new(random(&*self.credentials.entropy))
    }

    fn encoded(self) -> Keyring {
        let epoch = self.epoch();
        let slots = Vec::from_iter(self.slots.iter().map(|(info, public)| self.wrap(info, public)));
        // It never grows, which would leave a copy of the keys in freed memory.
        let mut sealed = Vec::with_capacity(KEYRING_BYTES_MAX);
        self.slots.iter().for_each(|it| it.1.as_bytes().put(&mut sealed));
        for (epoch, key) in &self.data_keys {
            epoch.put(&mut sealed);
            key.put(&mut sealed);
        }
        sealed.extend([0; TRAILER_BYTES]);
        self.sealer(epoch).seal(&slots.to_bytes(), &mut sealed);
        let bytes = Locked { epoch, slots, sealed: Bytes(sealed.into()) }.to_bytes();
        assert!(bytes.len() <= KEYRING_BYTES_MAX, "the limits on slots and epochs bound a keyring");
        Keyring { bytes: bytes.into(), ..self }
    }

    fn wrap(&self, info: &SlotInfo, public: &PublicKey) -> LockedSlot {
        let private = StaticSecret::from(*self.random_key());
        let ephemeral = PublicKey::from(&private).to_bytes();
        let key = wrapping_key(private.diffie_hellman(public).as_bytes(), &ephemeral, public);
        let mut wrapped = [0; 32 + TRAILER_BYTES];
        wrapped[..32].copy_from_slice(&*self.data_keys[&self.epoch()]);
        Sealer::new(self.credentials.entropy.clone(), key, 0).seal(&[], &mut wrapped);
        LockedSlot { info: info.clone(), ephemeral, wrapped }
    }
}

impl std::fmt::Debug for Keyring {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Keyring(epoch {})", self.epoch())
    }
}

impl Locked {
    fn decode(bytes: &[u8]) -> Result<Locked> {
        Locked::from_bytes(bytes).filter(|it| it.slots.len() <= SLOT_COUNT_MAX).ok_or_else(damaged)
    }
}

impl LockedSlot {
    fn data_key(&self, secret: &Secret) -> Option<Key> {
        if secret.is_passphrase() != self.info.is_passphrase {
            return None;
        }
        let private = secret.private_key(&self.info.salt);
        let shared =
            Some(private.diffie_hellman(&self.ephemeral.into())).filter(|it| it.was_contributory())?;
        let key = wrapping_key(shared.as_bytes(), &self.ephemeral, &PublicKey::from(&private));
        let mut wrapped = Zeroizing::new(self.wrapped);
        open_with(&key, &[], &mut *wrapped)?.try_into().ok().map(Key::new)
    }
}

fn new_slot(name: &str, secret: &Secret, salt: [u8; 16]) -> (SlotInfo, PublicKey) {
    let info = SlotInfo { name: name.to_owned(), is_passphrase: secret.is_passphrase(), salt };
    (info, PublicKey::from(&secret.private_key(&salt)))
}

fn opens(secret: &Secret, (info, public): &(SlotInfo, PublicKey)) -> bool {
    secret.is_passphrase() == info.is_passphrase
        && PublicKey::from(&secret.private_key(&info.salt)) == *public
}

fn wrapping_key(shared: &[u8; 32], ephemeral: &[u8; 32], public: &PublicKey) -> Key {
    derive(shared, &[*ephemeral, public.to_bytes()].concat(), "orrery wrap")
}

fn damaged() -> Error {
    Error::corrupt("the keyring is damaged")
}
