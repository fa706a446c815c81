//! Strings as bitmaps. Bit 0 is the highest bit of the first byte.

use super::prelude::*;
use super::strings::{patch, string_range};
use crate::limits::VALUE_BYTES_MAX;

pub(super) const COMMANDS: &[Command] = &commands! {
    "bitcount", 1.., Read, count;
    "getbit", 2, Read, get_or_set;
    "setbit", 3, Write, get_or_set;
};

async fn get_or_set(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (key, bit) =
        (args.word()?, args::integer(args.word()?).filter(|it| (0..8 * VALUE_BYTES_MAX as i64).contains(it)));
    let bit = bit.ok_or(refused("ERR bit offset is not an integer or out of range"))? as usize;
    let object = txn.open(key, Kind::String).await?;
    let (old, mask) = (object.value.get(bit / 8).copied(), 0x80 >> (bit % 8));
    let byte = old.unwrap_or(0);
    if !args.rest.is_empty() {
        let is_set = args.either("0", "1").or(Err(refused("ERR bit is not an integer or out of range")))?;
        let new = if is_set { byte | mask } else { byte & !mask };
        if old != Some(new) {
            patch(txn, object, bit / 8, &[new], args.name)?;
        }
    }
    Ok((byte & mask != 0).into())
}

async fn count(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let key = args.word()?;
    let (first, last) = if args.rest.is_empty() { (0, -1) } else { (args.integer()?, args.integer()?) };
    let unit = if !args.rest.is_empty() && args.either("byte", "bit")? { 1 } else { 8 };
    args.end()?;
    let value = txn.open(key, Kind::String).await?.value;
    let ones_before = |bit: usize| {
        let part = value.get(bit / 8).map(|it| it & !(0xff >> (bit % 8)));
        value[..bit / 8].iter().chain(&part).map(|it| it.count_ones() as usize).sum::<usize>()
    };
    let range = string_range(first, last, 8 * value.len() / unit);
    Ok((ones_before(range.end * unit) - ones_before(range.start * unit)).into())
}
