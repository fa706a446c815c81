//! Block ciphers after one type, and the modes that chain their blocks.

use aes::cipher::{BlockCipherDecrypt, BlockCipherEncrypt, KeyInit};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Algorithm {
    Aes,
    Blowfish,
    Cast5,
    Des,
    TripleDes,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Encrypt,
    Decrypt,
}

/// An algorithm with its key.
pub(crate) struct Cipher {
    keyed: Box<dyn Keyed>,
    pub(crate) block_bytes: usize,
}

trait Keyed {
    fn turn(&self, block: &mut [u8], direction: Direction);
}

impl<C: BlockCipherEncrypt + BlockCipherDecrypt> Keyed for C {
    fn turn(&self, block: &mut [u8], direction: Direction) {
        let block = block.try_into().expect("a block has the algorithm's length");
        match direction {
            Direction::Encrypt => self.encrypt_block(block),
            Direction::Decrypt => self.decrypt_block(block),
        }
    }
}

impl Cipher {
    /// A key of another length than the algorithm takes is cut, or filled with zeros.
    pub(crate) fn new(algorithm: Algorithm, key: &[u8]) -> Cipher {
        match (algorithm, key.len()) {
            (Algorithm::Aes, ..=16) => Cipher::of::<aes::Aes128>(key, 16),
            (Algorithm::Aes, ..=24) => Cipher::of::<aes::Aes192>(key, 24),
            (Algorithm::Aes, _) => Cipher::of::<aes::Aes256>(key, 32),
            // Blowfish goes round its key, so a short one is the same as its repetition.
            (Algorithm::Blowfish, len @ ..4) => {
                Cipher::of::<blowfish::Blowfish>(&key.repeat(4), 4 * len.max(1))
            }
            (Algorithm::Blowfish, len) => Cipher::of::<blowfish::Blowfish>(key, len.min(56)),
            (Algorithm::Cast5, len) => Cipher::of::<cast5::Cast5>(key, len.clamp(5, 16)),
            (Algorithm::Des, _) => Cipher::of::<des::Des>(key, 8),
            (Algorithm::TripleDes, _) => Cipher::of::<des::TdesEde3>(key, 24),
        }
    }

    fn of<C: KeyInit + BlockCipherEncrypt + BlockCipherDecrypt + 'static>(
        key: &[u8],
        key_bytes: usize,
    ) -> Cipher {
        let keyed = C::new_from_slice(&resized(key, key_bytes)).expect("the algorithm takes this length");
        Cipher { keyed: Box::new(keyed), block_bytes: C::block_size() }
    }

    /// Electronic codebook, over whole blocks.
    pub(crate) fn ecb(&self, data: &mut [u8], direction: Direction) {
        data.chunks_exact_mut(self.block_bytes).for_each(|block| self.keyed.turn(block, direction));
    }

    /// Cipher block chaining, over whole blocks.
    pub(crate) fn cbc(&self, data: &mut [u8], iv: &[u8], direction: Direction) {
        let mut before = resized(iv, self.block_bytes);
        let mut encrypted = before.clone();
        for block in data.chunks_exact_mut(self.block_bytes) {
            if direction == Direction::Encrypt {
                xor(block, &before);
                self.keyed.turn(block, direction);
                before.copy_from_slice(block);
            } else {
                encrypted.copy_from_slice(block);
                self.keyed.turn(block, direction);
                xor(block, &before);
                before.copy_from_slice(&encrypted);
            }
        }
    }

    /// Cipher feedback, over any number of bytes.
    pub(crate) fn cfb(&self, data: &mut [u8], iv: &[u8], direction: Direction) {
        let mut register = resized(iv, self.block_bytes);
        for block in data.chunks_mut(self.block_bytes) {
            self.keyed.turn(&mut register, Direction::Encrypt);
            for (byte, mask) in block.iter_mut().zip(&mut register) {
                let given = *byte;
                *byte ^= *mask;
                *mask = if direction == Direction::Encrypt { *byte } else { given };
            }
        }
    }
}

fn resized(bytes: &[u8], len: usize) -> Vec<u8> {
    bytes.iter().copied().chain(std::iter::repeat(0)).take(len).collect()
}

fn xor(block: &mut [u8], with: &[u8]) {
    block.iter_mut().zip(with).for_each(|(byte, other)| *byte ^= other);
}
