//! InfluxDB's line protocol and Prometheus remote write, without I/O: a [`Payload`] becomes [`TableRows`], which give the statements that
//! define a hypertable and write to it. `docs/clients/protocols/ingest.md` describes the tables.
//!
//! A row's key is a hash of its tags, and its time. So a repeated request adds nothing, and a new tag does not change the primary key.

mod lines;
mod prometheus;
mod skipped;
mod table;

pub use lines::Precision;
pub use skipped::Skipped;
pub use table::{Batch, TableRows};

use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::Catalog;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::io::Read;

/// Of a body after decompression.
const BYTES_MAX: usize = 32 << 20;
/// Of the fields or samples of one request, each of which takes far more memory than its bytes.
const VALUE_COUNT_MAX: usize = 1_000_000;
/// About what a value takes once it is decoded, with its share of a point and a series.
const VALUE_MEMORY_BYTES: usize = 256;
/// No element of Snappy's format expands more: three bytes copy 64.
const SNAPPY_RATIO_MAX: usize = 22;

/// A request's body, as it was sent. A cluster's follower passes it to the leader.
#[derive(Deserialize, Serialize)]
pub struct Payload {
    pub format: Format,
    pub compression: Compression,
    #[serde(with = "as_base64")]
    pub bytes: Vec<u8>,
}

#[derive(Clone, Copy, Deserialize, Serialize)]
pub enum Format {
    Lines(Precision),
    Prometheus,
}

#[derive(Clone, Copy, Deserialize, Serialize)]
pub enum Compression {
    None,
    Gzip,
    Snappy,
}

impl Compression {
    /// By `Content-Encoding`. Errors: 0A000.
    pub fn parse(name: &str) -> Result<Compression> {
        match name {
            "identity" => Ok(Compression::None),
            "gzip" => Ok(Compression::Gzip),
            "snappy" => Ok(Compression::Snappy),
            _ => Err(Error::unsupported(format!("the content encoding `{name}`"))),
        }
    }
}

impl Payload {
    /// Tables and rows are sorted, so concurrent requests lock in one order. `now_micros` is the time of points that have none.
    /// A point that is malformed, or does not fit its table in `catalog`, is skipped. Errors: 08P01 for a damaged body; 54000.
    pub fn decode(
        &self,
        catalog: &Catalog,
        now_micros: i64,
        memory_limit_bytes: Option<usize>,
    ) -> Result<(Vec<TableRows>, Skipped)> {
        let bytes = self.decompressed()?;
        let value_count_max = memory_limit_bytes
            .map_or(VALUE_COUNT_MAX, |bytes| VALUE_COUNT_MAX.min(bytes / VALUE_MEMORY_BYTES));
        let (mut tables, skipped) = match self.format {
            Format::Lines(precision) => {
                lines::parse(&bytes, catalog, precision, now_micros, value_count_max)?
            }
            Format::Prometheus => prometheus::parse(&bytes, catalog, value_count_max)?,
        };
        tables.retain(|table| table.point_count() > 0);
        tables.iter_mut().for_each(TableRows::sort);
        Ok((tables, skipped))
    }

    fn decompressed(&self) -> Result<Cow<'_, [u8]>> {
        let check = |length| at_most(length, BYTES_MAX, "bytes after decompression");
        match self.compression {
            Compression::None => Ok(Cow::Borrowed(&self.bytes)),
            Compression::Gzip => {
                let (decoder, mut bytes) =
                    (flate2::bufread::MultiGzDecoder::new(&self.bytes[..]), Vec::new());
                check(decoder.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes).map_err(malformed)?)?;
                Ok(bytes.into())
            }
            Compression::Snappy => {
                let claimed = snap::raw::decompress_len(&self.bytes).map_err(malformed)?;
                if claimed > self.bytes.len() * SNAPPY_RATIO_MAX {
                    return Err(malformed("the Snappy block is shorter than its header says"));
                }
                check(claimed)?;
                snap::raw::Decoder::new().decompress_vec(&self.bytes).map(Cow::Owned).map_err(malformed)
            }
        }
    }
}

fn text(bytes: &[u8]) -> Result<&str> {
    str::from_utf8(bytes).ok().filter(|it| !it.contains('\0')).ok_or_else(not_text)
}

fn not_text() -> Error {
    malformed("text must be UTF-8 without NUL")
}

/// 08P01
fn malformed(why: impl ToString) -> Error {
    Error::new(SqlState::PROTOCOL_VIOLATION, why.to_string())
}

/// Errors: 54000.
fn at_most(count: usize, limit: usize, what: &str) -> Result<()> {
    if count > limit {
        return Err(Error::new(
            SqlState::PROGRAM_LIMIT_EXCEEDED,
            format!("a request may have {limit} {what}"),
        ));
    }
    Ok(())
}

mod as_base64 {
    use base64::prelude::{BASE64_STANDARD, Engine};
    use serde::{Deserialize, Deserializer, Serializer, de};

    pub(super) fn serialize<S: Serializer>(bytes: &[u8], into: S) -> Result<S::Ok, S::Error> {
        into.serialize_str(&BASE64_STANDARD.encode(bytes))
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<Vec<u8>, D::Error> {
        BASE64_STANDARD.decode(String::deserialize(from)?).map_err(de::Error::custom)
    }
}
