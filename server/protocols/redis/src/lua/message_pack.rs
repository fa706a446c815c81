//! The library `cmsgpack`: MessagePack without binary and extension types, as in Redis. Lists of values cross to and from the
//! sandbox as a table and a count.

use super::values::{number_of, whole};
use super::{Link, failure};
use mlua::{Lua, LuaString, Table, Value};
use std::rc::Rc;

/// A deeper table is packed as nil, as in Redis.
const PACK_DEPTH_MAX: usize = 16;
const UNPACK_DEPTH_MAX: usize = 1000;

/// The forms of a value that has a length.
struct Lengths {
    /// The tag of the length 0, and the first length that does not fit into such a tag.
    short: (u8, usize),
    /// Tags, each with the size of the length that follows it.
    long: &'static [(u8, usize)],
}

const STRING: Lengths = Lengths { short: (0xa0, 32), long: &[(0xd9, 1), (0xda, 2), (0xdb, 4)] };
const ARRAY: Lengths = Lengths { short: (0x90, 16), long: &[(0xdc, 2), (0xdd, 4)] };
const MAP: Lengths = Lengths { short: (0x80, 16), long: &[(0xde, 2), (0xdf, 4)] };
const NIL: u8 = 0xc0;
const FALSE: u8 = 0xc2;
const TRUE: u8 = 0xc3;
const FLOAT: u8 = 0xca;
const DOUBLE: u8 = 0xcb;
/// The first of four tags each, for 1, 2, 4 and 8 bytes.
const UNSIGNED: u8 = 0xcc;
const SIGNED: u8 = 0xd0;

pub(super) fn library(lua: &Lua, link: &Rc<Link>) -> mlua::Result<Table> {
    let own = link.clone();
    let pack = lua.create_function(move |lua, (values, count): (Table, usize)| {
        if count == 0 {
            return Err(failure("ERR MessagePack pack needs input."));
        }
        let mut packer = Packer { link: &own, out: Vec::new() };
        (1..=count).try_for_each(|place| packer.value(&values.raw_get(place)?, 0))?;
        lua.create_string(packer.out)
    })?;
    let own = link.clone();
    // It returns the offset of the rest or -1, the values, and their count.
    let unpack =
        lua.create_function(move |lua, (bytes, count_max, offset): (LuaString, f64, Option<f64>)| {
            let bytes = bytes.as_bytes();
            let offset = offset.unwrap_or(0.0);
            let rest = bytes.get(offset as usize..).filter(|_| count_max >= 0.0 && offset >= 0.0);
            let mut unpacker = Unpacker {
                lua,
                link: &own,
                rest: rest.ok_or_else(|| failure("ERR Invalid offset or limit to unpack."))?,
            };
            let values = lua.create_table()?;
            let mut count = 0;
            while !unpacker.rest.is_empty() && count < count_max as usize {
                count += 1;
                values.raw_seti(count, unpacker.value(0)?)?;
            }
            Ok((
                if unpacker.rest.is_empty() { -1.0 } else { (bytes.len() - unpacker.rest.len()) as f64 },
                values,
                count,
            ))
        })?;
    lua.create_table_from([("pack", pack), ("unpack", unpack)])
}

struct Packer<'a> {
    link: &'a Link,
    out: Vec<u8>,
}

impl Packer<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> mlua::Result<()> {
        match (value, number_of(value)) {
            (_, Some(number)) => self.number(number),
            (Value::String(text), _) => {
                let bytes = text.as_bytes();
                self.length(&STRING, bytes.len());
                self.out.extend_from_slice(&bytes);
                self.link.spend(bytes.len() / 64)?;
            }
            (Value::Boolean(truth), _) => self.out.push(if *truth { TRUE } else { FALSE }),
            (Value::Table(table), _) if depth < PACK_DEPTH_MAX => self.table(table, depth + 1)?,
            _ => self.out.push(NIL),
        }
        self.link.spend_on(&self.out)
    }

    fn table(&mut self, table: &Table, depth: usize) -> mlua::Result<()> {
        let mut count = 0;
        let mut last_place = Some(0);
        for pair in table.pairs::<Value, Value>() {
            let (key, _) = pair?;
            let place = number_of(&key).and_then(whole).filter(|place| *place > 0);
            last_place = last_place.zip(place).map(|(last, place)| last.max(place));
            count += 1;
        }
        if last_place == Some(count as i64) {
            self.length(&ARRAY, count);
            return (1..=count).try_for_each(|place| self.value(&table.raw_get(place)?, depth));
        }
        self.length(&MAP, count);
        for pair in table.pairs::<Value, Value>() {
            let (key, item) = pair?;
            self.value(&key, depth)?;
            self.value(&item, depth)?;
        }
        Ok(())
    }

    fn number(&mut self, number: f64) {
        match whole(number) {
            Some(small @ -32..128) => self.out.push(small as u8),
            Some(integer) => {
                let (first_tag, magnitude) =
                    if integer < 0 { (SIGNED, !integer << 1) } else { (UNSIGNED, integer) };
                let form = (0..3).find(|form| magnitude.cast_unsigned() >> (8 << form) == 0).unwrap_or(3);
                self.tagged(first_tag + form, integer.cast_unsigned(), 1 << form);
            }
            None if f64::from(number as f32) == number => {
                self.tagged(FLOAT, (number as f32).to_bits().into(), 4)
            }
            None => self.tagged(DOUBLE, number.to_bits(), 8),
        }
    }

    fn length(&mut self, forms: &Lengths, length: usize) {
        let (short_tag, short_end) = forms.short;
        match forms.long.iter().find(|(_, size)| (length as u64) >> (8 * size) == 0) {
            Some(&(tag, size)) if length >= short_end => self.tagged(tag, length as u64, size),
            _ => self.out.push(short_tag + length as u8),
        }
    }

    fn tagged(&mut self, tag: u8, bits: u64, size: usize) {
        self.out.push(tag);
        self.out.extend_from_slice(&bits.to_be_bytes()[8 - size..]);
    }
}

struct Unpacker<'a> {
    lua: &'a Lua,
    link: &'a Link,
    rest: &'a [u8],
}

impl<'a> Unpacker<'a> {
    fn value(&mut self, depth: usize) -> mlua::Result<Value> {
        self.link.spend(1)?;
        let tag = self.integer(1)? as u8;
        let number = match tag {
            NIL => return Ok(Value::Nil),
            FALSE | TRUE => return Ok(Value::Boolean(tag == TRUE)),
            ..0x80 | 0xe0.. => tag.cast_signed().into(),
            FLOAT => f32::from_bits(self.integer(4)? as u32).into(),
            DOUBLE => f64::from_bits(self.integer(8)?),
            // Redis reads 64 bits as a signed number.
            UNSIGNED..SIGNED => self.integer(1 << (tag - UNSIGNED))?.cast_signed() as f64,
            SIGNED..=0xd3 => {
                let size = 1 << (tag - SIGNED);
                let unused_bits = 64 - 8 * size;
                ((self.integer(size)? << unused_bits).cast_signed() >> unused_bits) as f64
            }
            _ if depth < UNPACK_DEPTH_MAX => return self.collection(tag, depth + 1),
            _ => return Err(malformed()),
        };
        Ok(Value::Number(number))
    }

    fn collection(&mut self, tag: u8, depth: usize) -> mlua::Result<Value> {
        if let Some(length) = self.length(&STRING, tag)? {
            return self.lua.create_string(self.take(length)?).map(Value::String);
        }
        let table = self.lua.create_table()?;
        if let Some(length) = self.length(&ARRAY, tag)? {
            (1..=length).try_for_each(|place| table.raw_seti(place, self.value(depth)?))?;
        } else {
            let length = self.length(&MAP, tag)?.ok_or_else(malformed)?;
            (0..length).try_for_each(|_| table.raw_set(self.value(depth)?, self.value(depth)?))?;
        }
        Ok(Value::Table(table))
    }

    /// `None` if the tag is of another kind.
    fn length(&mut self, forms: &Lengths, tag: u8) -> mlua::Result<Option<usize>> {
        let (short_tag, short_end) = forms.short;
        match forms.long.iter().find(|(own, _)| *own == tag) {
            Some(&(_, size)) => Ok(Some(self.integer(size)? as usize)),
            None => Ok(tag.checked_sub(short_tag).map(usize::from).filter(|length| *length < short_end)),
        }
    }

    fn integer(&mut self, size: usize) -> mlua::Result<u64> {
        Ok(self.take(size)?.iter().fold(0, |bits, byte| bits << 8 | u64::from(*byte)))
    }

    fn take(&mut self, count: usize) -> mlua::Result<&'a [u8]> {
        self.rest.split_off(..count).ok_or_else(|| failure("ERR Missing bytes in input."))
    }
}

fn malformed() -> mlua::Error {
    failure("ERR Bad data format in input.")
}
