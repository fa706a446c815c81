//! The wide form: how a `numeric` without a modifier is in a row or an array.
//!
//! | bytes | what |
//! |---|---|
//! | 0 | 0 finite, 1 NaN, 2 Infinity, 3 -Infinity; the rest only when finite |
//! | 1–2 | display scale, little-endian |
//! | 3– | coefficient, two's complement, little-endian, shortest |

use super::{Coefficient, Numeric, SCALE_MAX};
use num_bigint::BigInt;

/// How many bytes hold a coefficient and its sign bit.
fn shortest_len(small: i128) -> usize {
    let magnitude = if small < 0 { !small } else { small };
    (i128::BITS - magnitude.leading_zeros()) as usize / 8 + 1
}

impl Numeric {
    /// Appends the wide form to `into`.
    pub fn write_wide(&self, into: &mut Vec<u8>) {
        let (coefficient, scale) = match self {
            Numeric::NaN => return into.push(1),
            Numeric::PositiveInfinity => return into.push(2),
            Numeric::NegativeInfinity => return into.push(3),
            Numeric::Finite { coefficient, scale } => (coefficient, scale),
        };
        into.push(0);
        into.extend_from_slice(&scale.to_le_bytes());
        match coefficient {
            Coefficient::Small(small) => into.extend_from_slice(&small.to_le_bytes()[..shortest_len(*small)]),
            Coefficient::Big(big) => into.extend_from_slice(&big.to_signed_bytes_le()),
        }
    }

    /// The wide form.
    pub fn to_wide(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(19);
        self.write_wide(&mut bytes);
        bytes
    }

    /// Calls `take` with the wide form, which is on the stack unless the coefficient is big.
    pub(crate) fn with_wide<T>(&self, take: impl FnOnce(&[u8]) -> T) -> T {
        let Numeric::Finite { coefficient: Coefficient::Small(small), scale } = self else {
            return take(&self.to_wide());
        };
        let mut bytes = [0; 19];
        bytes[1..3].copy_from_slice(&scale.to_le_bytes());
        bytes[3..].copy_from_slice(&small.to_le_bytes());
        take(&bytes[..3 + shortest_len(*small)])
    }

    /// Reads the wide form; `None` when the bytes are no such form.
    pub fn from_wide(bytes: &[u8]) -> Option<Self> {
        match bytes {
            [1] => Some(Numeric::NaN),
            [2] => Some(Numeric::PositiveInfinity),
            [3] => Some(Numeric::NegativeInfinity),
            [0, low, high, digits @ ..] if !digits.is_empty() => {
                let scale = u16::from_le_bytes([*low, *high]);
                if u32::from(scale) > SCALE_MAX {
                    return None;
                }
                if digits.len() > 16 {
                    return Some(Numeric::from_big_parts(
                        BigInt::from_signed_bytes_le(digits),
                        u32::from(scale),
                    ));
                }
                let negative = digits[digits.len() - 1] & 0x80 != 0;
                let mut all = [if negative { 0xff } else { 0 }; 16];
                all[..digits.len()].copy_from_slice(digits);
                Some(Numeric::from_parts(i128::from_le_bytes(all), scale))
            }
            _ => None,
        }
    }
}
