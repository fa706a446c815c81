//! Small records as bytes: what was learned, and what the nodes of a cluster say and keep. Numbers are LEB128, signed ones zigzagged first; a
//! text or a list follows its length; what may be absent follows a 0 or a 1; a struct is its fields in the order of its
//! [`stored!`](crate::stored), and a variant its tag and then its fields.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

/// What has such bytes.
pub trait Stored: Sized {
    /// Appends them.
    fn put(&self, out: &mut Vec<u8>);
    /// Takes them off the front; `None` if they are none of this type.
    fn take(input: &mut &[u8]) -> Option<Self>;

    /// Its bytes alone.
    fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.put(&mut bytes);
        bytes
    }

    /// `None` also where bytes are left over.
    fn from_bytes(mut bytes: &[u8]) -> Option<Self> {
        Self::take(&mut bytes).filter(|_| bytes.is_empty())
    }
}

/// Bytes that are shared, and stored as they are.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bytes(pub Arc<[u8]>);

impl std::ops::Deref for Bytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl From<&[u8]> for Bytes {
    fn from(bytes: &[u8]) -> Bytes {
        Bytes(bytes.into())
    }
}

impl From<Vec<u8>> for Bytes {
    fn from(bytes: Vec<u8>) -> Bytes {
        Bytes(bytes.into())
    }
}

impl Stored for Bytes {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.len().put(out);
        out.extend_from_slice(&self.0);
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        let len = usize::take(input)?;
        Some(Bytes(input.split_off(..len)?.into()))
    }
}

/// Implements [`Stored`] for a struct by its fields, for an enum without fields by the places of its variants, or for one with named
/// fields by the tags given. Fields after a semicolon are not stored, and begin as their defaults.
#[macro_export]
macro_rules! stored {
    (enum $name:ident $(<$of:ident>)? { $($tag:literal = $variant:ident { $($field:ident),* }),+ $(,)? }) => {
        impl$(<$of: $crate::codec::Stored>)? $crate::codec::Stored for $name$(<$of>)? {
            fn put(&self, out: &mut Vec<u8>) {
                match self {
                    $($name::$variant { $($field),* } => {
                        out.push($tag);
                        $($crate::codec::Stored::put($field, out);)*
                    })+
                }
            }
            fn take(input: &mut &[u8]) -> Option<Self> {
                match *input.split_off_first()? {
                    $($tag => Some($name::$variant { $($field: $crate::codec::Stored::take(input)?),* }),)+
                    _ => None,
                }
            }
        }
    };
    (enum $name:ident { $($variant:ident),+ $(,)? }) => {
        impl $crate::codec::Stored for $name {
            fn put(&self, out: &mut Vec<u8>) {
                let place = [$($name::$variant),+].iter().position(|it| it == self);
                $crate::codec::Stored::put(&place.expect("all variants are listed"), out);
            }
            fn take(input: &mut &[u8]) -> Option<Self> {
                [$($name::$variant),+].get(<usize as $crate::codec::Stored>::take(input)?).copied()
            }
        }
    };
    ($name:ident $(<$of:ident>)? { $($field:ident),+ $(; $($passing:ident),+)? }) => {
        impl$(<$of: $crate::codec::Stored>)? $crate::codec::Stored for $name$(<$of>)? {
            fn put(&self, out: &mut Vec<u8>) {
                $($crate::codec::Stored::put(&self.$field, out);)+
            }
            fn take(input: &mut &[u8]) -> Option<Self> {
                Some($name {
                    $($field: $crate::codec::Stored::take(input)?,)+
                    $($($passing: Default::default(),)+)?
                })
            }
        }
    };
}

impl Stored for u64 {
    fn put(&self, out: &mut Vec<u8>) {
        let mut rest = *self;
        while rest >= 0x80 {
            out.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        out.push(rest as u8);
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let byte = *input.split_off_first()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }
}

impl Stored for i64 {
    fn put(&self, out: &mut Vec<u8>) {
        ((self << 1 ^ self >> 63) as u64).put(out);
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        u64::take(input).map(|it| (it >> 1) as i64 ^ -((it & 1) as i64))
    }
}

macro_rules! narrow {
    ($($narrow:ty as $wide:ty),+) => {$(
        impl Stored for $narrow {
            fn put(&self, out: &mut Vec<u8>) {
                (*self as $wide).put(out);
            }
            fn take(input: &mut &[u8]) -> Option<Self> {
                <$wide>::take(input)?.try_into().ok()
            }
        }
    )+};
}
narrow!(u8 as u64, u16 as u64, u32 as u64, usize as u64, i8 as i64, i32 as i64);

impl<const N: usize> Stored for [u8; N] {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self);
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        input.split_off(..N)?.try_into().ok()
    }
}

impl Stored for crate::Timestamp {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.to_be_bytes().put(out);
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        Some(Self(u64::from_be_bytes(Stored::take(input)?)))
    }
}

impl<T: Stored> Stored for Bound<T> {
    fn put(&self, out: &mut Vec<u8>) {
        let (Bound::Included(value) | Bound::Excluded(value)) = self else { return out.push(0) };
        out.push(if matches!(self, Bound::Included(_)) { 1 } else { 2 });
        value.put(out);
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        match u8::take(input)? {
            0 => Some(Bound::Unbounded),
            1 => T::take(input).map(Bound::Included),
            2 => T::take(input).map(Bound::Excluded),
            _ => None,
        }
    }
}

impl Stored for bool {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        u8::take(input).filter(|it| *it < 2).map(|it| it == 1)
    }
}

impl Stored for String {
    fn put(&self, out: &mut Vec<u8>) {
        self.len().put(out);
        out.extend_from_slice(self.as_bytes());
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        let len = usize::take(input)?;
        String::from_utf8(input.split_off(..len)?.to_vec()).ok()
    }
}

impl<T: Stored> Stored for Box<T> {
    fn put(&self, out: &mut Vec<u8>) {
        T::put(self, out);
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        T::take(input).map(Box::new)
    }
}

impl<T: Stored> Stored for Option<T> {
    fn put(&self, out: &mut Vec<u8>) {
        self.is_some().put(out);
        self.iter().for_each(|it| it.put(out));
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        if bool::take(input)? { T::take(input).map(Some) } else { Some(None) }
    }
}

impl<A: Stored, B: Stored> Stored for (A, B) {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
        self.1.put(out);
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        Some((A::take(input)?, B::take(input)?))
    }
}

macro_rules! list {
    ($($list:ty),+) => {$(
        impl<T: Stored> Stored for $list {
            fn put(&self, out: &mut Vec<u8>) {
                self.len().put(out);
                self.iter().for_each(|it| it.put(out));
            }
            fn take(input: &mut &[u8]) -> Option<Self> {
                take_items(input).map(Into::into)
            }
        }
    )+};
}
list!(Vec<T>, VecDeque<T>, Arc<[T]>);

impl<K: Stored + Ord, V: Stored> Stored for BTreeMap<K, V> {
    fn put(&self, out: &mut Vec<u8>) {
        self.len().put(out);
        for (key, value) in self {
            key.put(out);
            value.put(out);
        }
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        take_items::<(K, V)>(input).map(BTreeMap::from_iter)
    }
}

impl<T: Stored + Ord> Stored for BTreeSet<T> {
    fn put(&self, out: &mut Vec<u8>) {
        self.len().put(out);
        self.iter().for_each(|it| it.put(out));
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        take_items(input).map(BTreeSet::from_iter)
    }
}

/// Memory is allocated item by item: a length is not believed.
fn take_items<T: Stored>(input: &mut &[u8]) -> Option<Vec<T>> {
    (0..usize::take(input)?).map(|_| T::take(input)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq)]
    struct Sample {
        count: u64,
        change: i32,
        names: Vec<Option<String>>,
        passing: u8,
    }
    stored!(Sample { count, change, names; passing });

    #[test]
    fn golden_bytes() {
        let sample = Sample { count: 300, change: -2, names: vec![None, Some("é".into())], passing: 0 };
        let mut bytes = Vec::new();
        sample.put(&mut bytes);
        assert_eq!(bytes, [0xac, 2, 3, 2, 0, 1, 2, 0xc3, 0xa9]);
        assert_eq!(Sample::take(&mut &bytes[..]), Some(sample));
        assert!((0..bytes.len()).all(|len| Sample::take(&mut &bytes[..len]).is_none()));
    }

    #[test]
    fn the_ends_of_numbers_come_back() {
        let ends = (vec![0, u64::MAX], vec![i64::MIN, -1, i64::MAX]);
        let mut bytes = Vec::new();
        ends.put(&mut bytes);
        assert_eq!(Stored::take(&mut &bytes[..]), Some(ends));
        assert_eq!(<Vec<u8>>::take(&mut &[0xff, 0xff, 0xff, 0xff, 0x0f][..]), None);
    }
}
