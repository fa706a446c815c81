//! What the extensions `pgcrypto` and `uuid-ossp` bring, built in: digests by name, keyed digests, random bytes, UUIDs of all versions.

use super::kernel::{datums, rows};
use super::randoms::{generator, uuids};
use super::{EvalContext, Scalar, Value, scalar, volatile};
use orrery_base::{Error, Result, SqlState};
use orrery_crypto::{Digest, hmac};
use orrery_types::SqlType;
use orrery_types::columns::ColumnBuilder;
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;

/// A UUID of these bytes.
fn uuid(bytes: &[u8], version: u8) -> Datum {
    let mut own = [0; 16];
    own.copy_from_slice(&bytes[..16]);
    own[6] = own[6] & 0x0f | version << 4;
    own[8] = own[8] & 0x3f | 0x80;
    Datum::Uuid(own)
}

/// A UUID of a name in a namespace (RFC 4122, 4.3).
fn named(args: &[Value], count: usize, digest: Digest, version: u8) -> Result<Value> {
    datums(args, count, SqlType::Uuid, |row| {
        Ok(uuid(&digest.of([row.fixed16(0)?, row.text(1)?.as_bytes()]), version))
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

/// RFC 2104 over SHA-256.
pub fn hmac_sha256(data: &[u8], key: &[u8]) -> Vec<u8> {
    hmac(Digest::Sha256, data, key)
}

pub(super) static ENTRIES: &[Scalar] = &[
    scalar!("digest", [Text, Text] => Bytea, |_, args, count| rows(args, count, SqlType::Bytea, |row, builder| {
        builder.push_bytes(&Digest::named(row.text(1)?)?.of([row.text(0)?.as_bytes()]))
    })),
    scalar!("digest", [Bytea, Text] => Bytea, |_, args, count| rows(args, count, SqlType::Bytea, |row, builder| {
        builder.push_bytes(&Digest::named(row.text(1)?)?.of([row.bytes(0)?]))
    })),
    scalar!("hmac", [Text, Text, Text] => Bytea, |_, args, count| {
        rows(args, count, SqlType::Bytea, |row, builder| {
            builder.push_bytes(&hmac(Digest::named(row.text(2)?)?, row.text(0)?.as_bytes(), row.text(1)?.as_bytes()))
        })
    }),
    scalar!("hmac", [Bytea, Bytea, Text] => Bytea, |_, args, count| {
        rows(args, count, SqlType::Bytea, |row, builder| {
            builder.push_bytes(&hmac(Digest::named(row.text(2)?)?, row.bytes(0)?, row.bytes(1)?))
        })
    }),
    volatile("gen_random_bytes", &[SqlType::Int4], SqlType::Bytea, random_bytes),
];

/// Those of `uuid-ossp`.
pub(super) static UUID_ENTRIES: &[Scalar] = &[
    volatile("uuid_generate_v1", &[], SqlType::Uuid, by_time),
    volatile("uuid_generate_v1mc", &[], SqlType::Uuid, by_time),
    volatile("uuid_generate_v4", &[], SqlType::Uuid, uuids),
    scalar!("uuid_generate_v3", [Uuid, Text] => Uuid, |_, args, count| named(args, count, Digest::Md5, 3)),
    scalar!("uuid_generate_v5", [Uuid, Text] => Uuid, |_, args, count| named(args, count, Digest::Sha1, 5)),
    scalar!("uuid_nil", [] => Uuid, |_, args, count| datums(args, count, SqlType::Uuid, |_| Ok(Datum::Uuid([0; 16])))),
    constant!("uuid_ns_dns", 0x6ba7_b810),
    constant!("uuid_ns_url", 0x6ba7_b811),
    constant!("uuid_ns_oid", 0x6ba7_b812),
    constant!("uuid_ns_x500", 0x6ba7_b814),
];
