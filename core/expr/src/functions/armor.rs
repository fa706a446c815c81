//! pgcrypto's `armor` and `dearmor`: bytes as the text that OpenPGP sends by mail (RFC 4880, 6).

use super::arrays::TEXT_ARRAY;
use super::kernel::rows;
use super::{ResultType, Scalar, scalar};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use orrery_base::{Error, Result, SqlState};
use orrery_crypto::failure;
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;

/// They make a line of 76 characters.
const LINE_BYTES: usize = 57;

pub(super) static ENTRIES: &[Scalar] = &[
    scalar!("armor", [Bytea] => Text, |_, args, count| rows(args, count, SqlType::Text, |row, builder| {
        builder.push_bytes(armor(row.bytes(0)?, "").as_bytes())
    })),
    Scalar::new(
        "armor",
        &[SqlType::Bytea, TEXT_ARRAY, TEXT_ARRAY],
        ResultType::Fixed(SqlType::Text),
        |_, args, count| {
            rows(args, count, SqlType::Text, |row, builder| {
                builder.push_bytes(armor(row.bytes(0)?, &headers(&row.array(1)?, &row.array(2)?)?).as_bytes())
            })
        },
    ),
    scalar!("dearmor", [Text] => Bytea, |_, args, count| rows(args, count, SqlType::Bytea, |row, builder| {
        builder.push_bytes(&dearmor(row.text(0)?).ok_or_else(|| failure("Corrupt ascii-armor"))?)
    })),
];

fn armor(data: &[u8], headers: &str) -> String {
    let lines: String = data.chunks(LINE_BYTES).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN PGP MESSAGE-----\n{headers}\n{lines}={}\n-----END PGP MESSAGE-----\n", checksum(data))
}

/// Text around the block is passed over.
fn dearmor(text: &str) -> Option<Vec<u8>> {
    let mut lines = text.lines().map(str::trim_end);
    lines.find(|line| line.starts_with("-----BEGIN") && line.ends_with("-----"))?;
    lines.find(|line| line.is_empty())?;
    let mut body = String::new();
    loop {
        match lines.next()? {
            line if line.starts_with("-----END") => break,
            line => body.extend(line.split_ascii_whitespace()),
        }
    }
    let (encoded, sum) = body.rsplit_once('=')?;
    STANDARD.decode(encoded).ok().filter(|data| checksum(data) == sum)
}

/// Their lines. Errors: 2202E, 22004, 22023.
fn headers(keys: &ArrayValue, values: &ArrayValue) -> Result<String> {
    if keys.dimensions.len() > 1 || values.dimensions.len() > 1 || keys.items.len() != values.items.len() {
        return Err(Error::new(SqlState::ARRAY_SUBSCRIPT_ERROR, "mismatched array dimensions"));
    }
    let line = |pair: (&Datum, &Datum)| match pair {
        (Datum::Text(key), Datum::Text(value)) => {
            let line = format!("{key}: {value}");
            if !line.is_ascii() || line.contains('\n') || key.contains(": ") {
                let message = "a header must be one line of ASCII characters, without \": \" in its key";
                return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
            }
            Ok(line + "\n")
        }
        _ => Err(Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, "null value not allowed in a header")),
    };
    keys.items.iter().zip(&values.items).map(line).collect()
}

/// CRC-24, as it is written.
fn checksum(data: &[u8]) -> String {
    let shifted = |sum: u32, _| if sum & 0x80_0000 == 0 { sum << 1 } else { (sum << 1) ^ 0x186_4cfb };
    let sum = data.iter().fold(0xb7_04ce, |sum, &byte| (0..8).fold(sum ^ (u32::from(byte) << 16), shifted));
    STANDARD.encode(&sum.to_be_bytes()[1..])
}
