//! Encodes the calls and answers of an attached process with `bincode`, under a memory limit that follows the
//! message's size (WIRE2).

use crate::violation;
use bincode::config::{Configuration, Fixint, Limit, LittleEndian};
use bincode::de::read::{Reader as _, SliceReader};
use bincode::de::{Decoder as _, DecoderImpl};
use bincode::error::DecodeError;
use bincode::{Decode, Encode};
use orrery_base::{Error, Result};

/// A type that a call can return. The engine's types do not depend on `bincode`, so each is converted to a
/// form that does.
pub trait Codec: Sized {
    type Form: Encode + Decode<()>;

    fn pack(self) -> Self::Form;

    /// Errors: 08P01.
    fn unpack(form: Self::Form) -> Result<Self>;
}

/// How many bytes decoding may reserve per byte of the message. With fixed-width integers, no form is this
/// much larger in memory than its shortest encoding.
const EXPANSION_MAX: usize = 8;

/// `bincode` takes its limit as a constant. [`Decoder::new`] uses up all of it but the message's share.
const LIMIT: usize = usize::MAX / 2;

type Config = Configuration<LittleEndian, Fixint, Limit<LIMIT>>;
const CONFIG: Config = bincode::config::standard().with_fixed_int_encoding().with_limit();

/// Appends a value.
pub(crate) fn encode(into: &mut Vec<u8>, value: impl Encode) {
    bincode::encode_into_std_write(value, into, CONFIG).expect("writing to a vector cannot fail");
}

/// Reads the values of one message in order.
pub(crate) struct Decoder<'a>(DecoderImpl<SliceReader<'a>, Config, ()>);

impl<'a> Decoder<'a> {
    pub(crate) fn new(message: &'a [u8]) -> Self {
        let mut decoder = DecoderImpl::new(SliceReader::new(message), CONFIG, ());
        let unavailable = LIMIT.saturating_sub(message.len().saturating_mul(EXPANSION_MAX));
        decoder.claim_bytes_read(unavailable).expect("nothing was claimed before");
        Decoder(decoder)
    }

    /// Errors: 08P01.
    pub(crate) fn next<T: Decode<()>>(&mut self) -> Result<T> {
        self.try_next().map_err(|_| malformed())
    }

    /// Reads the last value. Errors: 08P01, also if bytes follow it.
    pub(crate) fn last<T: Decode<()>>(mut self) -> Result<T> {
        let value = self.next()?;
        if self.0.reader().peek_read(1).is_some() { Err(malformed()) } else { Ok(value) }
    }

    pub(super) fn try_next<T: Decode<()>>(&mut self) -> Result<T, DecodeError> {
        T::decode(&mut self.0)
    }
}

pub(super) fn malformed() -> Error {
    violation("invalid message format")
}

/// Implements [`Codec`] for types that `bincode` encodes as they are.
macro_rules! unchanged {
    ($($ty:ty),*) => {$(
        impl Codec for $ty {
            type Form = Self;

            fn pack(self) -> Self {
                self
            }

            fn unpack(form: Self) -> Result<Self> {
                Ok(form)
            }
        }
    )*};
}

/// Implements [`Codec`] for a struct of another crate, as the tuple of its fields.
macro_rules! as_tuple {
    ($($name:ident { $($field:ident: $ty:ty),* $(,)? })*) => {$(
        impl Codec for $name {
            type Form = ($(<$ty as Codec>::Form,)*);

            fn pack(self) -> Self::Form {
                ($(self.$field.pack(),)*)
            }

            fn unpack(($($field,)*): Self::Form) -> Result<Self> {
                Ok($name { $($field: Codec::unpack($field)?),* })
            }
        }
    )*};
}

pub(super) use {as_tuple, unchanged};

unchanged!((), bool, i8, i64, u32, u64, usize, String, Vec<u8>);

impl<A: Codec, B: Codec> Codec for (A, B) {
    type Form = (A::Form, B::Form);

    fn pack(self) -> Self::Form {
        (self.0.pack(), self.1.pack())
    }

    fn unpack(form: Self::Form) -> Result<Self> {
        Ok((A::unpack(form.0)?, B::unpack(form.1)?))
    }
}

impl<T: Codec> Codec for Option<T> {
    type Form = Option<T::Form>;

    fn pack(self) -> Self::Form {
        self.map(T::pack)
    }

    fn unpack(form: Self::Form) -> Result<Self> {
        form.map(T::unpack).transpose()
    }
}

impl<T: Codec> Codec for Vec<T> {
    type Form = Vec<T::Form>;

    fn pack(self) -> Self::Form {
        self.into_iter().map(T::pack).collect()
    }

    fn unpack(form: Self::Form) -> Result<Self> {
        form.into_iter().map(T::unpack).collect()
    }
}
