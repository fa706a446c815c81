//! The library `bit` (Lua BitOp): operations on 32 bits, with signed results. The sandbox folds the binary ones over more arguments.

use mlua::{Lua, Table};

/// Adding this rounds a double to the nearest integer, which is then in its low bits.
const ROUNDER: f64 = ((1_u64 << 52) + (1 << 51)) as f64;

type Operation = fn(i32, i32) -> i32;

pub(super) fn library(lua: &Lua) -> mlua::Result<Table> {
    let library = lua.create_table()?;
    let binary: [(&str, Operation); 8] = [
        ("band", |left, right| left & right),
        ("bor", |left, right| left | right),
        ("bxor", |left, right| left ^ right),
        ("lshift", |value, count| value.wrapping_shl(count.cast_unsigned())),
        ("rshift", |value, count| value.cast_unsigned().wrapping_shr(count.cast_unsigned()).cast_signed()),
        ("arshift", |value, count| value.wrapping_shr(count.cast_unsigned())),
        ("rol", |value, count| value.rotate_left(count.cast_unsigned())),
        ("ror", |value, count| value.rotate_right(count.cast_unsigned())),
    ];
    for (name, operation) in binary {
        library.set(
            name,
            lua.create_function(move |_, (left, right)| Ok(operation(bits(left), bits(right))))?,
        )?;
    }
    library.set("tobit", lua.create_function(|_, value| Ok(bits(value)))?)?;
    library.set("bnot", lua.create_function(|_, value| Ok(!bits(value)))?)?;
    library.set("bswap", lua.create_function(|_, value| Ok(bits(value).swap_bytes()))?)?;
    library.set(
        "tohex",
        lua.create_function(|_, (value, count): (f64, Option<f64>)| {
            Ok(hex(bits(value), count.map_or(8, bits)))
        })?,
    )?;
    Ok(library)
}

fn bits(number: f64) -> i32 {
    (number + ROUNDER).to_bits() as i32
}

/// The last so many digits, in capitals if the count is negative.
fn hex(value: i32, digit_count: i32) -> String {
    let mut digits = if digit_count < 0 { format!("{value:08X}") } else { format!("{value:08x}") };
    digits.split_off(8 - digit_count.unsigned_abs().min(8) as usize)
}
