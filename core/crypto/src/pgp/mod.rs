//! OpenPGP messages under a password (RFC 4880): a packet that says how the key is made, and one of encrypted data, in which is a
//! packet of literal data, compressed or not. There are no public keys and no signatures here.

mod key;
mod options;
mod packet;

use crate::cipher::{Cipher, Direction};
use crate::{Digest, failure};
use key::Key;
use miniz_oxide::{deflate, inflate};
pub use options::Options;
use orrery_base::{Error, Result, SqlState};
use packet::Packets;

/// What a message may come to when it is decompressed: the end of all values.
const PLAIN_BYTES_MAX: usize = 1 << 30;
/// The head of the packet that ends protected data, before their SHA-1.
const SEAL_HEAD: [u8; 2] = [0xd3, 20];

/// What a message says that it holds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Content {
    Bytes,
    Text,
}

/// What one message needs from its caller.
pub struct Occasion {
    pub random: [u8; 64],
    /// Since 1970.
    pub seconds: u32,
}

/// A message of these data.
pub fn encrypt(
    data: &[u8],
    content: Content,
    password: &[u8],
    options: &Options,
    occasion: &Occasion,
) -> Vec<u8> {
    let (for_prefix, for_key) = occasion.random.split_at(16);
    let (key, key_packet) = Key::new(password, options, for_key);
    let cipher = key.cipher();
    // The last two bytes of a random block are said twice, by which a wrong key is told early.
    let prefix = &for_prefix[..cipher.block_bytes];
    let inner = compressed(literal(data, content, options, occasion.seconds), options);
    let mut body = [prefix, &prefix[prefix.len() - 2..], &inner].concat();
    let data_packet = if options.is_protected {
        body.extend(SEAL_HEAD);
        body.extend(Digest::Sha1.of([&body[..]]));
        cipher.cfb(&mut body, &[], Direction::Encrypt);
        packet::of(packet::PROTECTED, &[&[1], &body])
    } else {
        let (prefix, rest) = body.split_at_mut(cipher.block_bytes + 2);
        cipher.cfb(prefix, &[], Direction::Encrypt);
        cipher.cfb(rest, &prefix[2..], Direction::Encrypt);
        packet::of(packet::ENCRYPTED, &[&body])
    };
    [key_packet, data_packet].concat()
}

/// The data of a message. Errors: 39000, also for bytes where text is `wanted`; 54000.
pub fn decrypt(message: &[u8], wanted: Content, password: &[u8], options: &Options) -> Result<Vec<u8>> {
    let (mut packets, mut key, mut plain) = (Packets(message), None, None);
    while let Some((tag, body)) = packets.next()? {
        match (tag, &key) {
            (packet::MARKER, _) => {}
            (packet::PUBLIC_KEY, _) => return Err(failure("Wrong key")),
            (packet::PASSWORD, None) => key = Some(Key::read(&body, password)?),
            (packet::PROTECTED | packet::ENCRYPTED, Some(key)) if plain.is_none() => {
                let open = if tag == packet::PROTECTED { open_protected } else { open_unprotected };
                plain = Some(open(&key.cipher(), body).ok_or_else(corrupt)?);
            }
            _ => return Err(corrupt()),
        }
    }
    let (kind, data) = unpacked(&plain.ok_or_else(corrupt)?)?;
    match wanted {
        Content::Text if !matches!(kind, b't' | b'u') => Err(failure("Not text data")),
        Content::Text if options.converts_line_ends => {
            let is_kept = |at: &usize| !data[*at..].starts_with(b"\r\n");
            Ok((0..data.len()).filter(is_kept).map(|at| data[at]).collect())
        }
        _ => Ok(data),
    }
}

/// One error for all, so that it tells nothing of what was decrypted.
fn corrupt() -> Error {
    failure("Wrong key or corrupt data")
}

fn literal(data: &[u8], content: Content, options: &Options, seconds: u32) -> Vec<u8> {
    let kind = match content {
        Content::Bytes => b'b',
        Content::Text if options.is_unicode => b'u',
        Content::Text => b't',
    };
    // No file's name.
    let head = [&[kind, 0][..], &seconds.to_be_bytes()].concat();
    if content == Content::Text && options.converts_line_ends {
        let lines: Vec<&[u8]> = data.split(|&byte| byte == b'\n').collect();
        return packet::of(packet::LITERAL, &[&head, &lines.join(&b"\r\n"[..])]);
    }
    packet::of(packet::LITERAL, &[&head, data])
}

fn compressed(literal: Vec<u8>, options: &Options) -> Vec<u8> {
    let data = match (options.compression, options.level) {
        (0, _) | (_, 0) => return literal,
        (1, level) => deflate::compress_to_vec(&literal, level),
        (_, level) => deflate::compress_to_vec_zlib(&literal, level),
    };
    packet::of(packet::COMPRESSED, &[&[options.compression], &data])
}

fn open_protected(cipher: &Cipher, mut body: Vec<u8>) -> Option<Vec<u8>> {
    let [1, data @ ..] = &mut body[..] else { return None };
    cipher.cfb(data, &[], Direction::Decrypt);
    let (sealed, seal) = data.split_last_chunk::<20>()?;
    let difference = Digest::Sha1.of([sealed]).iter().zip(seal).fold(0, |all, (a, b)| all | a ^ b);
    let inner = sealed.strip_suffix(&SEAL_HEAD)?.get(cipher.block_bytes + 2..)?;
    (difference == 0).then(|| inner.to_vec())
}

/// The feedback starts anew after the prefix.
fn open_unprotected(cipher: &Cipher, mut body: Vec<u8>) -> Option<Vec<u8>> {
    let (prefix, rest) = body.split_at_mut_checked(cipher.block_bytes + 2)?;
    cipher.cfb(rest, &prefix[2..], Direction::Decrypt);
    cipher.cfb(prefix, &[], Direction::Decrypt);
    let (block, again) = prefix.split_at(cipher.block_bytes);
    block.ends_with(again).then(|| rest.to_vec())
}

/// The kind of the literal data in what was decrypted, and these data.
fn unpacked(plain: &[u8]) -> Result<(u8, Vec<u8>)> {
    let mut found = Packets(plain).only()?;
    if found.0 == packet::COMPRESSED {
        found = Packets(&decompressed(&found.1)?).only()?;
    }
    let (packet::LITERAL, [kind, name_len, rest @ ..]) = (found.0, &found.1[..]) else {
        return Err(corrupt());
    };
    // After a file's name and time.
    Ok((*kind, rest.get(usize::from(*name_len) + 4..).ok_or_else(corrupt)?.to_vec()))
}

fn decompressed(body: &[u8]) -> Result<Vec<u8>> {
    let outcome = match body {
        [0, data @ ..] => return Ok(data.to_vec()),
        [1, data @ ..] => inflate::decompress_to_vec_with_limit(data, PLAIN_BYTES_MAX),
        [2, data @ ..] => inflate::decompress_to_vec_zlib_with_limit(data, PLAIN_BYTES_MAX),
        [3, ..] => return Err(failure("Unsupported compression algorithm")),
        _ => return Err(corrupt()),
    };
    outcome.map_err(|error| match error.status {
        inflate::TINFLStatus::HasMoreOutput => {
            Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "the decrypted message is longer than 1 GiB")
        }
        _ => corrupt(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_was_cut_or_changed_gives_an_error_or_its_data() {
        let occasion = Occasion { random: std::array::from_fn(|at| at as u8), seconds: 7 };
        for words in ["s2k-mode=1", "s2k-mode=0, sess-key=1, compress-algo=2", "s2k-mode=1, disable-mdc=1"] {
            let options = Options::parse(words).unwrap();
            let message = encrypt(b"attack at dawn", Content::Text, b"key", &options, &occasion);
            let read = |message: &[u8]| decrypt(message, Content::Text, b"key", &options).ok();
            assert_eq!(read(&message).unwrap(), b"attack at dawn");
            for at in 0..message.len() {
                assert_eq!(read(&message[..at]), None, "{words}: cut at {at}");
                for bit in 0..8 {
                    let mut changed = message.clone();
                    changed[at] ^= 1 << bit;
                    let is_harmless = read(&changed).is_none_or(|data| data == b"attack at dawn");
                    assert!(is_harmless || !options.is_protected, "{words}: bit {bit} of {at}");
                }
            }
        }
    }
}
