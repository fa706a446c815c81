//! What the extensions `pgcrypto` and `uuid-ossp` bring, built in: digests by name, keyed digests, random bytes, UUIDs of all versions.

use super::kernel::{datums, rows};
use super::randoms::{generator, uuids};
use super::{EvalContext, Scalar, Value, scalar, volatile};
use md5::Digest;
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::columns::ColumnBuilder;
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;

/// SHA-1 (FIPS 180-4), which only names and old hashes still ask for.
fn sha1(bytes: &[u8]) -> Vec<u8> {
    let mut state: [u32; 5] = [0x6745_2301, 0xefcd_ab89, 0x98ba_dcfe, 0x1032_5476, 0xc3d2_e1f0];
    let mut message = bytes.to_vec();
    message.push(0x80);
    message.resize((message.len() + 8).next_multiple_of(64) - 8, 0);
    message.extend_from_slice(&(bytes.len() as u64 * 8).to_be_bytes());
    for block in message.chunks_exact(64) {
        let mut words = [0_u32; 80];
        for (word, bytes) in words.iter_mut().zip(block.chunks_exact(4)) {
            *word = bytes.iter().fold(0, |word, &byte| word << 8 | u32::from(byte));
        }
        for at in 16..80 {
            words[at] = (words[at - 3] ^ words[at - 8] ^ words[at - 14] ^ words[at - 16]).rotate_left(1);
        }
        let [mut a, mut b, mut c, mut d, mut e] = state;
        for (at, word) in words.iter().enumerate() {
            let (mixed, constant) = match at / 20 {
                0 => (b & c | !b & d, 0x5a82_7999),
                1 => (b ^ c ^ d, 0x6ed9_eba1),
                2 => (b & c | b & d | c & d, 0x8f1b_bcdc_u32),
                _ => (b ^ c ^ d, 0xca62_c1d6),
            };
            let next = a
                .rotate_left(5)
                .wrapping_add(mixed)
                .wrapping_add(e)
                .wrapping_add(constant)
                .wrapping_add(*word);
            (a, b, c, d, e) = (next, a, b.rotate_left(30), c, d);
        }
        for (own, new) in state.iter_mut().zip([a, b, c, d, e]) {
            *own = own.wrapping_add(new);
        }
    }
    state.iter().flat_map(|word| word.to_be_bytes()).collect()
}

/// A digest by its name, and the length of the blocks it works on. Errors: 22023.
fn digest(name: &str, bytes: &[u8]) -> Result<(Vec<u8>, usize)> {
    Ok(match name.to_ascii_lowercase().as_str() {
        "md5" => (md5::Md5::digest(bytes).to_vec(), 64),
        "sha1" => (sha1(bytes), 64),
        "sha224" => (sha2::Sha224::digest(bytes).to_vec(), 64),
        "sha256" => (sha2::Sha256::digest(bytes).to_vec(), 64),
        "sha384" => (sha2::Sha384::digest(bytes).to_vec(), 128),
        "sha512" => (sha2::Sha512::digest(bytes).to_vec(), 128),
        _ => {
            let message = format!("Cannot use \"{name}\": No such hash algorithm");
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
    })
}

/// RFC 2104. Errors: 22023.
pub fn hmac(data: &[u8], key: &[u8], name: &str) -> Result<Vec<u8>> {
    let (hashed, block_bytes) = digest(name, key)?;
    let mut key = if key.len() > block_bytes { hashed } else { key.to_vec() };
    key.resize(block_bytes, 0);
    let mut inner: Vec<u8> = key.iter().map(|byte| byte ^ 0x36).collect();
    inner.extend_from_slice(data);
    let mut outer: Vec<u8> = key.iter().map(|byte| byte ^ 0x5c).collect();
    outer.extend_from_slice(&digest(name, &inner)?.0);
    Ok(digest(name, &outer)?.0)
}

/// A UUID of these bytes.
fn uuid(bytes: &[u8], version: u8) -> Datum {
    let mut own = [0; 16];
    own.copy_from_slice(&bytes[..16]);
    own[6] = own[6] & 0x0f | version << 4;
    own[8] = own[8] & 0x3f | 0x80;
    Datum::Uuid(own)
}

/// A UUID of a name in a namespace (RFC 4122, 4.3).
fn named(args: &[Value], count: usize, hash: &str, version: u8) -> Result<Value> {
    datums(args, count, SqlType::Uuid, |row| {
        let bytes = [row.fixed16(0)?, row.text(1)?.as_bytes()].concat();
        Ok(uuid(&digest(hash, &bytes)?.0, version))
    })
}

/// A UUID of the time, with a random node.
fn by_time(context: &EvalContext<'_>, _: &[Value], row_count: usize) -> Result<Value> {
    let generator = generator(context)?;
    let mut builder = ColumnBuilder::new(SqlType::Uuid, row_count);
    for row in 0..row_count {
        // Tenths of microseconds since October 15, 1582; rows of one statement count on.
        let time = context.statement_start * 10 + 0x01b2_1dd2_1381_4000 + row as u64;
        let (low, middle, high) = (time as u32, (time >> 32) as u16, (time >> 48) as u16);
        let mut bytes = [&low.to_be_bytes()[..], &middle.to_be_bytes(), &high.to_be_bytes()].concat();
        bytes.extend_from_slice(&generator.draw().to_be_bytes());
        // A node that is no network card's.
        bytes[10] |= 1;
        builder.push(&uuid(&bytes, 1))?;
    }
    Ok(Value::Array(builder.finish()?))
}

fn random_bytes(context: &EvalContext<'_>, args: &[Value], row_count: usize) -> Result<Value> {
    let generator = generator(context)?;
    let mut builder = ColumnBuilder::new(SqlType::Bytea, row_count);
    for row in 0..row_count {
        let place = if matches!(args[0], Value::Constant(_)) { 0 } else { row };
        let Datum::Int4(count) = datum_at(args[0].array(), SqlType::Int4, place)? else {
            builder.push(&Datum::Null)?;
            continue;
        };
        if !(1..=1024).contains(&count) {
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "Length not in range"));
        }
        let bytes = (0..(count as u32).div_ceil(8)).flat_map(|_| generator.draw().to_be_bytes());
        builder.push_bytes(&bytes.take(count as usize).collect::<Vec<_>>())?;
    }
    Ok(Value::Array(builder.finish()?))
}

macro_rules! constant {
    ($name:literal, $first:literal) => {
        scalar!($name, [] => Uuid, |_, args, count| datums(args, count, SqlType::Uuid, |_| {
            // The namespaces of RFC 4122 differ in their first four bytes.
            let rest = [0x9d, 0xad, 0x11, 0xd1, 0x80, 0xb4, 0x00, 0xc0, 0x4f, 0xd4, 0x30, 0xc8];
            let bytes: Vec<u8> = u32::to_be_bytes($first).into_iter().chain(rest).collect();
            Ok(Datum::Uuid(bytes.try_into().unwrap_or_default()))
        }))
    };
}

pub(super) static ENTRIES: &[Scalar] = &[
    scalar!("digest", [Text, Text] => Bytea, |_, args, count| rows(args, count, SqlType::Bytea, |row, builder| {
        builder.push_bytes(&digest(row.text(1)?, row.text(0)?.as_bytes())?.0)
    })),
    scalar!("digest", [Bytea, Text] => Bytea, |_, args, count| rows(args, count, SqlType::Bytea, |row, builder| {
        builder.push_bytes(&digest(row.text(1)?, row.bytes(0)?)?.0)
    })),
    scalar!("hmac", [Text, Text, Text] => Bytea, |_, args, count| {
        rows(args, count, SqlType::Bytea, |row, builder| {
            builder.push_bytes(&hmac(row.text(0)?.as_bytes(), row.text(1)?.as_bytes(), row.text(2)?)?)
        })
    }),
    scalar!("hmac", [Bytea, Bytea, Text] => Bytea, |_, args, count| {
        rows(args, count, SqlType::Bytea, |row, builder| {
            builder.push_bytes(&hmac(row.bytes(0)?, row.bytes(1)?, row.text(2)?)?)
        })
    }),
    volatile("gen_random_bytes", &[SqlType::Int4], SqlType::Bytea, random_bytes),
    volatile("uuid_generate_v1", &[], SqlType::Uuid, by_time),
    volatile("uuid_generate_v1mc", &[], SqlType::Uuid, by_time),
    volatile("uuid_generate_v4", &[], SqlType::Uuid, uuids),
    scalar!("uuid_generate_v3", [Uuid, Text] => Uuid, |_, args, count| named(args, count, "md5", 3)),
    scalar!("uuid_generate_v5", [Uuid, Text] => Uuid, |_, args, count| named(args, count, "sha1", 5)),
    scalar!("uuid_nil", [] => Uuid, |_, args, count| datums(args, count, SqlType::Uuid, |_| Ok(Datum::Uuid([0; 16])))),
    constant!("uuid_ns_dns", 0x6ba7_b810),
    constant!("uuid_ns_url", 0x6ba7_b811),
    constant!("uuid_ns_oid", 0x6ba7_b812),
    constant!("uuid_ns_x500", 0x6ba7_b814),
];

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn known_answers() {
        assert_eq!(hex(&sha1(b"abc")), "a9993e364706816aba3e25717850c26c9cd0d89d");
        assert_eq!(hex(&sha1(b"")), "da39a3ee5e6b4b0d3255bfef95601890afd80709");
        let fox = b"The quick brown fox jumps over the lazy dog";
        assert_eq!(hex(&hmac(fox, b"key", "sha1").unwrap()), "de7c9b85b8b78aa6bc8a7a36f70a90701c9db4d9");
        assert_eq!(hex(&hmac(fox, b"key", "md5").unwrap()), "80070713463e7749b90c2dc24911e275");
    }
}
