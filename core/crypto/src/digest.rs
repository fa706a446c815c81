//! Digests by name, and keyed ones.

use orrery_base::{Error, Result, SqlState};
use sha2::digest::DynDigest;

/// A hash function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Digest {
    Md5,
    Sha1,
    Sha224,
    Sha256,
    Sha384,
    Sha512,
}

impl Digest {
    /// Errors: 22023.
    pub fn named(name: &str) -> Result<Digest> {
        Ok(match name.to_ascii_lowercase().as_str() {
            "md5" => Digest::Md5,
            "sha1" => Digest::Sha1,
            "sha224" => Digest::Sha224,
            "sha256" => Digest::Sha256,
            "sha384" => Digest::Sha384,
            "sha512" => Digest::Sha512,
            _ => {
                let message = format!("Cannot use \"{name}\": No such hash algorithm");
                return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
            }
        })
    }

    /// The digest of these parts, one after the other.
    pub fn of<'a>(self, parts: impl IntoIterator<Item = &'a [u8]>) -> Vec<u8> {
        let mut state: Box<dyn DynDigest> = match self {
            Digest::Md5 => Box::<md5::Md5>::default(),
            Digest::Sha1 => Box::<sha1::Sha1>::default(),
            Digest::Sha224 => Box::<sha2::Sha224>::default(),
            Digest::Sha256 => Box::<sha2::Sha256>::default(),
            Digest::Sha384 => Box::<sha2::Sha384>::default(),
            Digest::Sha512 => Box::<sha2::Sha512>::default(),
        };
        parts.into_iter().for_each(|part| state.update(part));
        let mut sum = vec![0; state.output_size()];
        state.finalize_into_reset(&mut sum).expect("it has the digest's length");
        sum
    }

    fn block_bytes(self) -> usize {
        if matches!(self, Digest::Sha384 | Digest::Sha512) { 128 } else { 64 }
    }
}

/// RFC 2104.
pub fn hmac(digest: Digest, data: &[u8], key: &[u8]) -> Vec<u8> {
    let mut key = if key.len() > digest.block_bytes() { digest.of([key]) } else { key.to_vec() };
    key.resize(digest.block_bytes(), 0);
    let masked = |mask: u8| key.iter().map(|byte| byte ^ mask).collect::<Vec<_>>();
    digest.of([&masked(0x5c)[..], &digest.of([&masked(0x36)[..], data])])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn known_answers() {
        assert_eq!(hex(&Digest::Sha1.of([&b"ab"[..], b"c"])), "a9993e364706816aba3e25717850c26c9cd0d89d");
        let fox = b"The quick brown fox jumps over the lazy dog";
        assert_eq!(hex(&hmac(Digest::Sha1, fox, b"key")), "de7c9b85b8b78aa6bc8a7a36f70a90701c9db4d9");
        assert_eq!(hex(&hmac(Digest::Md5, fox, b"key")), "80070713463e7749b90c2dc24911e275");
    }
}
