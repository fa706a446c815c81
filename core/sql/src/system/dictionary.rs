//! A sorted map in one `bytea`, in which the binder hands a function what the catalog says of all objects. It is searched where it is:
//! an array would be decoded whole for each batch.
//!
//! Layout: the number of pairs; where each key and each value begins, and where the last ends; the keys and values. Numbers take four
//! bytes. It is never stored.

use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use std::cmp::Ordering;

const WORD_BYTES: usize = size_of::<u32>();

/// These pairs as an argument. Errors: XX000 beyond 4 GiB.
pub fn literal<K: AsRef<[u8]>, V: AsRef<[u8]>>(pairs: impl IntoIterator<Item = (K, V)>) -> Result<Expr> {
    let mut pairs: Vec<(K, V)> = pairs.into_iter().collect();
    pairs.sort_by(|a, b| a.0.as_ref().cmp(b.0.as_ref()));
    let parts = || pairs.iter().flat_map(|(key, value)| [key.as_ref(), value.as_ref()]);
    let word = |number: usize| {
        u32::try_from(number).map(u32::to_le_bytes).map_err(|_| Error::internal("a dictionary beyond 4 GiB"))
    };
    let mut offset = WORD_BYTES * (2 * pairs.len() + 2);
    let mut bytes = [word(pairs.len())?, word(offset)?].concat();
    for part in parts() {
        offset += part.len();
        bytes.extend(word(offset)?);
    }
    parts().for_each(|part| bytes.extend_from_slice(part));
    Ok(Expr::Literal { value: Datum::Bytea(bytes.into()), ty: SqlType::Bytea })
}

/// The value of a key in what [`literal`] made.
pub fn get<'d>(dictionary: &'d Datum, key: &[u8]) -> Option<&'d [u8]> {
    let Datum::Bytea(bytes) = dictionary else { return None };
    let word =
        |index: usize| Some(u32::from_le_bytes(*bytes.get(WORD_BYTES * index..)?.first_chunk()?) as usize);
    let part = |index: usize| bytes.get(word(index + 1)?..word(index + 2)?);
    let (mut low, mut high) = (0, word(0)?);
    while low < high {
        let middle = low.midpoint(high);
        match part(2 * middle)?.cmp(key) {
            Ordering::Less => low = middle + 1,
            Ordering::Greater => high = middle,
            Ordering::Equal => return part(2 * middle + 1),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn has_its_keys_and_no_others() {
        for count in 0..12_usize {
            let pairs = (0..count).map(|it| ((2 * it).to_string(), "x".repeat(it)));
            let Expr::Literal { value, .. } = literal(pairs).unwrap() else { panic!("no literal") };
            for key in 0..30 {
                let expected = (key % 2 == 0 && key / 2 < count).then_some(key / 2);
                assert_eq!(get(&value, key.to_string().as_bytes()).map(<[u8]>::len), expected);
            }
        }
    }
}
