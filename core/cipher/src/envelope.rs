//! An envelope: a whole file or archive object that carries its own keyring. It is the magic, the keyring after its
//! length, and the sealed content. Its name is authenticated, so that one cannot stand in for another.

use crate::seal::open_with;
use crate::{Credentials, Keyring, TRAILER_BYTES, key_missing, not_encrypted};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::{Error, Result};

const MAGIC: &[u8] = b"ORRERYEN";

pub fn is_envelope(bytes: &[u8]) -> bool {
    bytes.starts_with(MAGIC)
}

/// The stored keyring of an envelope.
pub fn keyring_of_envelope(bytes: &[u8]) -> Option<Bytes> {
    Bytes::take(&mut bytes.strip_prefix(MAGIC)?)
}

impl Keyring {
    pub fn envelope(&self, name: &str, content: &[u8]) -> Vec<u8> {
        let keyring = Bytes(self.bytes().clone()).to_bytes();
        let mut bytes = [MAGIC, &keyring, content, &[0; TRAILER_BYTES]].concat();
        self.sealer(self.epoch()).seal(name.as_bytes(), &mut bytes[MAGIC.len() + keyring.len()..]);
        bytes
    }
}

/// The content of an envelope, or without credentials of plain bytes. Errors: 28K01, 28K02, 55000, XX001.
pub fn open_envelope(credentials: Option<&Credentials>, name: &str, mut bytes: Vec<u8>) -> Result<Vec<u8>> {
    let credentials = match (credentials, is_envelope(&bytes)) {
        (None, false) => return Ok(bytes),
        (None, true) => return Err(key_missing(&format!("\"{name}\""))),
        (Some(_), false) => return Err(not_encrypted(&format!("\"{name}\""))),
        (Some(credentials), true) => credentials,
    };
    let damaged = || Error::corrupt(format!("\"{name}\" is damaged: it fails authentication"));
    let mut rest = &bytes[MAGIC.len()..];
    let keyring = Keyring::unlock(&Bytes::take(&mut rest).ok_or_else(damaged)?.0, credentials)?;
    let start = bytes.len() - rest.len();
    let content = open_with(&keyring.data_keys[&keyring.epoch()], name.as_bytes(), &mut bytes[start..]);
    content.map(<[u8]>::to_vec).ok_or_else(damaged)
}
