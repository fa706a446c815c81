//! Replies, and their encoding in RESP 2 and 3.

use crate::Bytes;
use crate::limits::ITEM_BYTES;
use std::borrow::Cow;
use std::fmt::Display;
use std::io::Write;

#[derive(Clone)]
pub(crate) enum Reply {
    Status(Cow<'static, str>),
    Error(Cow<'static, str>),
    Integer(i64),
    Double(f64),
    Bulk(Bytes),
    Null,
    NullArray,
    Array(Vec<Reply>),
    Set(Vec<Reply>),
    Push(Vec<Reply>),
    /// Flat in RESP 2.
    Map(Vec<[Reply; 2]>),
    /// An array of pairs in RESP 3, flat in RESP 2.
    Pairs(Vec<[Reply; 2]>),
    /// A map in RESP 3, an array of pairs in RESP 2.
    Streams(Vec<[Reply; 2]>),
    /// Several replies to one command.
    Several(Vec<Reply>),
}

pub(crate) const OK: Reply = Reply::Status(Cow::Borrowed("OK"));

impl Reply {
    pub(crate) fn array(items: impl IntoIterator<Item: Into<Reply>>) -> Reply {
        Reply::Array(items.into_iter().map(Into::into).collect())
    }

    pub(crate) fn pair(first: impl Into<Reply>, second: impl Into<Reply>) -> Reply {
        Reply::Array(vec![first.into(), second.into()])
    }

    pub(crate) fn record(fields: impl IntoIterator<Item = (&'static str, Reply)>) -> Reply {
        Reply::Map(fields.into_iter().map(|(name, value)| [name.into(), value]).collect())
    }

    /// About the size of its encoding.
    pub(crate) fn byte_count(&self) -> usize {
        let items = match self {
            Reply::Bulk(bytes) => return ITEM_BYTES + bytes.len(),
            Reply::Array(items) | Reply::Set(items) | Reply::Push(items) | Reply::Several(items) => {
                &items[..]
            }
            Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::Streams(pairs) => pairs.as_flattened(),
            _ => &[],
        };
        ITEM_BYTES + items.iter().map(Reply::byte_count).sum::<usize>()
    }

    pub(crate) fn encode(&self, is_resp3: bool, out: &mut Vec<u8>) {
        let all = |out: &mut Vec<u8>, tag, count: usize, items: &[Reply]| {
            line(out, tag, count);
            items.iter().for_each(|it| it.encode(is_resp3, out));
        };
        match (self, is_resp3) {
            (Reply::Status(text), _) => line(out, '+', text),
            // It may quote the client's words.
            (Reply::Error(text), _) => line(out, '-', text.replace(['\r', '\n'], " ")),
            (Reply::Integer(number), _) => line(out, ':', number),
            (Reply::Double(number), true) => line(out, ',', float_text(*number)),
            (Reply::Double(number), false) => Reply::from(float_text(*number)).encode(false, out),
            (Reply::Bulk(bytes), _) => {
                line(out, '$', bytes.len());
                out.extend_from_slice(bytes);
                out.extend_from_slice(b"\r\n");
            }
            (Reply::Null | Reply::NullArray, true) => line(out, '_', ""),
            (Reply::Null, false) => line(out, '$', -1),
            (Reply::NullArray, false) => line(out, '*', -1),
            (Reply::Set(items), true) => all(out, '~', items.len(), items),
            (Reply::Push(items), true) => all(out, '>', items.len(), items),
            (Reply::Array(items) | Reply::Set(items) | Reply::Push(items), _) => {
                all(out, '*', items.len(), items)
            }
            (Reply::Map(pairs) | Reply::Streams(pairs), true) => {
                all(out, '%', pairs.len(), pairs.as_flattened())
            }
            (Reply::Map(pairs) | Reply::Pairs(pairs), false) => {
                all(out, '*', 2 * pairs.len(), pairs.as_flattened())
            }
            (Reply::Pairs(pairs), true) | (Reply::Streams(pairs), false) => {
                line(out, '*', pairs.len());
                pairs.iter().for_each(|pair| all(out, '*', 2, pair));
            }
            (Reply::Several(items), _) => items.iter().for_each(|it| it.encode(is_resp3, out)),
        }
    }
}

fn line(out: &mut Vec<u8>, tag: char, text: impl Display) {
    write!(out, "{tag}{text}\r\n").expect("a vector takes all bytes");
}

/// The shortest text that reads back as the number.
pub(crate) fn float_text(number: f64) -> String {
    match number.abs() {
        0.0 | 1e-6..1e19 => number.to_string(),
        ..1.0 => format!("{number:e}"),
        _ => format!("{number:e}").replace('e', "e+"),
    }
}

macro_rules! replies_from {
    ($($ty:ty: $convert:expr;)*) => {$(
        impl From<$ty> for Reply {
            fn from(value: $ty) -> Reply {
                let convert: fn($ty) -> Reply = $convert;
                convert(value)
            }
        }
    )*};
}

replies_from! {
    i64: Reply::Integer;
    usize: |it| Reply::Integer(it as i64);
    bool: |it| Reply::Integer(it.into());
    f64: Reply::Double;
    Bytes: Reply::Bulk;
    &Bytes: |it| Reply::Bulk(it.clone());
    &str: |it| Reply::Bulk(it.as_bytes().into());
    String: |it| it.as_str().into();
}

impl<T: Into<Reply>> From<Option<T>> for Reply {
    fn from(value: Option<T>) -> Reply {
        value.map_or(Reply::Null, Into::into)
    }
}
