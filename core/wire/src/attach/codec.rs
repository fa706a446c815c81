//! How calls and answers become bytes: fields in order, a count before a list, a number before a variant.

use crate::violation;
use orrery_base::{Error, Result};
use orrery_sql::binary::Reader;

/// What travels between a server and a process that has joined it.
pub trait Codec: Sized {
    fn encode(&self, into: &mut Vec<u8>);

    /// Errors: 08P01.
    fn decode(reader: &mut Reader<'_>) -> Result<Self>;
}

pub(super) fn malformed() -> Error {
    violation("invalid message format")
}

/// Implements [`Codec`] for a struct, all of whose fields are named.
macro_rules! record {
    ($name:ident { $($field:ident),* }) => {
        impl Codec for $name {
            fn encode(&self, into: &mut Vec<u8>) {
                $(Codec::encode(&self.$field, into);)*
            }

            fn decode(reader: &mut orrery_sql::binary::Reader<'_>) -> Result<Self> {
                Ok($name { $($field: Codec::decode(reader)?),* })
            }
        }
    };
}

/// Implements [`Codec`] for an enum; in the first form, defines it too.
macro_rules! variants {
    ($(#[$doc:meta])* pub enum $name:ident {
        $($(#[$about:meta])* $number:literal => $variant:ident $({ $($field:ident: $ty:ty),* })?,)*
    }) => {
        $(#[$doc])*
        pub enum $name {
            $($(#[$about])* $variant $({ $($field: $ty),* })?,)*
        }

        variants!($name { $($number => $variant $({ $($field),* })?),* });
    };
    ($name:ident { $($number:literal => $variant:ident $({ $($field:ident),* })?),* }) => {
        impl Codec for $name {
            fn encode(&self, into: &mut Vec<u8>) {
                match self {
                    $($name::$variant $({ $($field),* })? => {
                        into.push($number);
                        $($(Codec::encode($field, into);)*)?
                    })*
                }
            }

            fn decode(reader: &mut orrery_sql::binary::Reader<'_>) -> Result<Self> {
                match reader.u8()? {
                    $($number => Ok($name::$variant $({ $($field: Codec::decode(reader)?),* })?),)*
                    _ => Err($crate::attach::codec::malformed()),
                }
            }
        }
    };
}

pub(super) use {record, variants};

macro_rules! integers {
    ($($ty:ty),*) => {$(
        impl Codec for $ty {
            fn encode(&self, into: &mut Vec<u8>) {
                into.extend(self.to_be_bytes());
            }

            fn decode(reader: &mut Reader<'_>) -> Result<Self> {
                reader.array().map(Self::from_be_bytes)
            }
        }
    )*};
}

integers!(i8, i32, i64, u32, u64);

impl Codec for usize {
    fn encode(&self, into: &mut Vec<u8>) {
        (*self as u64).encode(into);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        u64::decode(reader)?.try_into().map_err(|_| malformed())
    }
}

impl Codec for bool {
    fn encode(&self, into: &mut Vec<u8>) {
        into.push((*self).into());
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        Ok(reader.u8()? != 0)
    }
}

impl Codec for () {
    fn encode(&self, _: &mut Vec<u8>) {}

    fn decode(_: &mut Reader<'_>) -> Result<Self> {
        Ok(())
    }
}

impl<A: Codec, B: Codec> Codec for (A, B) {
    fn encode(&self, into: &mut Vec<u8>) {
        self.0.encode(into);
        self.1.encode(into);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        Ok((A::decode(reader)?, B::decode(reader)?))
    }
}

impl<T: Codec> Codec for Option<T> {
    fn encode(&self, into: &mut Vec<u8>) {
        self.is_some().encode(into);
        if let Some(value) = self {
            value.encode(into);
        }
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        bool::decode(reader)?.then(|| T::decode(reader)).transpose()
    }
}

impl<T: Codec> Codec for Vec<T> {
    fn encode(&self, into: &mut Vec<u8>) {
        self.len().encode(into);
        self.iter().for_each(|item| item.encode(into));
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        (0..usize::decode(reader)?).map(|_| T::decode(reader)).collect()
    }
}

impl Codec for Vec<u8> {
    fn encode(&self, into: &mut Vec<u8>) {
        self.len().encode(into);
        into.extend_from_slice(self);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        let count = usize::decode(reader)?;
        Ok(reader.bytes(count)?.to_vec())
    }
}

impl Codec for String {
    fn encode(&self, into: &mut Vec<u8>) {
        self.len().encode(into);
        into.extend_from_slice(self.as_bytes());
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        String::from_utf8(Codec::decode(reader)?).map_err(|_| malformed())
    }
}
