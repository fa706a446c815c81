//! `encrypt` and `decrypt`: a cipher over bytes, with no format around them and no check that they are whole.

use crate::cipher::{Algorithm, Cipher, Direction};
use crate::failure;
use orrery_base::{Error, Result, SqlState};

/// What `algorithm[-mode][/pad:padding]` asks for.
pub struct Scheme {
    algorithm: Algorithm,
    mode: Mode,
    is_padded: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Cbc,
    Cfb,
    Ecb,
}

impl Scheme {
    /// Errors: 22023.
    pub fn named(name: &str) -> Result<Scheme> {
        Scheme::parse(&name.to_ascii_lowercase()).map_err(|why| {
            Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("Cannot use \"{name}\": {why}"))
        })
    }

    fn parse(name: &str) -> Result<Scheme, &'static str> {
        const UNKNOWN: &str = "No such cipher algorithm";
        let (cipher, options) = name.split_once('/').unwrap_or((name, ""));
        let mut padding = "pkcs";
        for option in options.split('/').filter(|it| !it.is_empty()) {
            padding = match option.split_once(':') {
                Some(("pad", value)) => value,
                Some(_) => return Err("Unknown option"),
                None => return Err("Badly formatted type"),
            };
        }
        let (algorithm, mode) = cipher.split_once('-').unwrap_or((cipher, "cbc"));
        let algorithm = match algorithm {
            "aes" | "rijndael" => Algorithm::Aes,
            "bf" | "blowfish" => Algorithm::Blowfish,
            "cast5" => Algorithm::Cast5,
            "des" => Algorithm::Des,
            "3des" | "des3" => Algorithm::TripleDes,
            _ => return Err(UNKNOWN),
        };
        let mode = match mode {
            "cbc" => Mode::Cbc,
            "cfb" if algorithm == Algorithm::Blowfish => Mode::Cfb,
            "ecb" => Mode::Ecb,
            _ => return Err(UNKNOWN),
        };
        match padding {
            "pkcs" | "none" => {
                Ok(Scheme { algorithm, mode, is_padded: padding == "pkcs" && mode != Mode::Cfb })
            }
            _ => Err(UNKNOWN),
        }
    }

    /// Errors: 39000 for a part of a block without padding.
    pub fn encrypt(&self, data: &[u8], key: &[u8], iv: &[u8]) -> Result<Vec<u8>> {
        let (cipher, mut data) = (Cipher::new(self.algorithm, key), data.to_vec());
        if self.is_padded {
            let count = cipher.block_bytes - data.len() % cipher.block_bytes;
            data.resize(data.len() + count, count as u8);
        }
        self.turn(&cipher, data, iv, Direction::Encrypt)
            .ok_or_else(|| failure("encrypt error: Encryption failed"))
    }

    /// Errors: 39000 for a part of a block, and for what does not end as padding does.
    pub fn decrypt(&self, data: &[u8], key: &[u8], iv: &[u8]) -> Result<Vec<u8>> {
        let cipher = Cipher::new(self.algorithm, key);
        let plain = self.turn(&cipher, data.to_vec(), iv, Direction::Decrypt);
        let plain =
            if self.is_padded { plain.and_then(|it| unpadded(it, cipher.block_bytes)) } else { plain };
        plain.ok_or_else(|| failure("decrypt error: Decryption failed"))
    }

    fn turn(&self, cipher: &Cipher, mut data: Vec<u8>, iv: &[u8], direction: Direction) -> Option<Vec<u8>> {
        match self.mode {
            Mode::Cfb => cipher.cfb(&mut data, iv, direction),
            _ if !data.len().is_multiple_of(cipher.block_bytes) => return None,
            Mode::Cbc => cipher.cbc(&mut data, iv, direction),
            Mode::Ecb => cipher.ecb(&mut data, direction),
        }
        Some(data)
    }
}

/// Without its last n bytes, each of which is n.
fn unpadded(mut data: Vec<u8>, block_bytes: usize) -> Option<Vec<u8>> {
    let count = *data.last().filter(|it| (1..=block_bytes).contains(&usize::from(**it)))?;
    let is_padding = data.drain(data.len() - usize::from(count)..).all(|byte| byte == count);
    is_padding.then_some(data)
}
