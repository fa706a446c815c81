//! PostgreSQL's hash of a value, bit for bit: `hashtext` and its siblings, which programs use for the keys of advisory locks, and
//! what hash partitions go by.

use super::{Scalar, TypedCall, Value, typed_entry};
use orrery_base::{Error, Result};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text::unpadded;

macro_rules! hashes {
    ($($name:literal, $extended:literal, $ty:expr;)*) => { &[$(
        typed_entry($name, &[$ty], SqlType::Int4, true, hash),
        typed_entry($extended, &[$ty, SqlType::Int8], SqlType::Int8, true, hash),
    )*] };
}

pub(super) static ENTRIES: &[Scalar] = hashes! {
    "hashbpchar", "hashbpcharextended", SqlType::Char(None);
    "hashint2", "hashint2extended", SqlType::Int2;
    "hashint4", "hashint4extended", SqlType::Int4;
    "hashint8", "hashint8extended", SqlType::Int8;
    "hashname", "hashnameextended", SqlType::Text;
    "hashtext", "hashtextextended", SqlType::Text;
    "uuid_hash", "uuid_hash_extended", SqlType::Uuid;
};

/// With a seed all 64 bits, without one the low 32.
fn hash(call: &TypedCall<'_>) -> Result<Value> {
    let is_padded = matches!(call.types[0], SqlType::Char(_));
    call.rows(true, |values| {
        let seed = if let Some(Datum::Int8(seed)) = values.get(1) { *seed as u64 } else { 0 };
        let hash = match &values[0] {
            Datum::Int2(value) => of_i64((*value).into(), seed),
            Datum::Int4(value) => of_i64((*value).into(), seed),
            Datum::Int8(value) => of_i64(*value, seed),
            Datum::Text(text) if is_padded => of_bytes(unpadded(text).as_bytes(), seed),
            Datum::Text(text) => of_bytes(text.as_bytes(), seed),
            Datum::Uuid(bytes) => of_bytes(bytes, seed),
            _ => return Err(Error::internal("a hash of another type was planned")),
        };
        Ok(if values.len() == 2 { Datum::Int8(hash as i64) } else { Datum::Int4(hash as i32) })
    })
}

/// Equal integers of any width have the same hash.
pub(super) fn of_i64(value: i64, seed: u64) -> u64 {
    let (low, high) = (value as u32, (value >> 32) as u32);
    of_u32(low ^ if value >= 0 { high } else { !high }, seed)
}

/// Bob Jenkins' lookup3, as PostgreSQL has it.
struct Lookup3(u32, u32, u32);

impl Lookup3 {
    fn new(len: usize, seed: u64) -> Lookup3 {
        let start = 0x9e37_79b9_u32.wrapping_add(len as u32).wrapping_add(3_923_095);
        let mut state = Lookup3(start, start, start);
        if seed == 0 {
            return state;
        }
        state.0 = state.0.wrapping_add((seed >> 32) as u32);
        state.1 = state.1.wrapping_add(seed as u32);
        state.mix();
        state
    }

    fn mix(&mut self) {
        let Lookup3(a, b, c) = self;
        for (turn_a, turn_b, turn_c) in [(4, 6, 8), (16, 19, 4)] {
            *a = a.wrapping_sub(*c) ^ c.rotate_left(turn_a);
            *c = c.wrapping_add(*b);
            *b = b.wrapping_sub(*a) ^ a.rotate_left(turn_b);
            *a = a.wrapping_add(*c);
            *c = c.wrapping_sub(*b) ^ b.rotate_left(turn_c);
            *b = b.wrapping_add(*a);
        }
    }

    fn end(self) -> u64 {
        let Lookup3(mut a, mut b, mut c) = self;
        c = (c ^ b).wrapping_sub(b.rotate_left(14));
        a = (a ^ c).wrapping_sub(c.rotate_left(11));
        b = (b ^ a).wrapping_sub(a.rotate_left(25));
        c = (c ^ b).wrapping_sub(b.rotate_left(16));
        a = (a ^ c).wrapping_sub(c.rotate_left(4));
        b = (b ^ a).wrapping_sub(a.rotate_left(14));
        c = (c ^ b).wrapping_sub(b.rotate_left(24));
        u64::from(b) << 32 | u64::from(c)
    }
}

pub(super) fn of_u32(value: u32, seed: u64) -> u64 {
    let mut state = Lookup3::new(4, seed);
    state.0 = state.0.wrapping_add(value);
    state.end()
}

pub(super) fn of_bytes(bytes: &[u8], seed: u64) -> u64 {
    let mut state = Lookup3::new(bytes.len(), seed);
    let word = |bytes: &[u8]| bytes.iter().rev().fold(0, |word, byte| word << 8 | u32::from(*byte));
    let mut rest = bytes;
    while rest.len() >= 12 {
        state.0 = state.0.wrapping_add(word(&rest[..4]));
        state.1 = state.1.wrapping_add(word(&rest[4..8]));
        state.2 = state.2.wrapping_add(word(&rest[8..12]));
        state.mix();
        rest = &rest[12..];
    }
    let part = |from: usize, to: usize| word(&rest[from.min(rest.len())..to.min(rest.len())]);
    state.0 = state.0.wrapping_add(part(0, 4));
    state.1 = state.1.wrapping_add(part(4, 8));
    // The lowest byte of the last word is the length's.
    state.2 = state.2.wrapping_add(part(8, 11) << 8);
    state.end()
}
