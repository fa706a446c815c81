//! Network addresses.

use super::{plain, text};
use crate::functions::Scalar;
use crate::functions::arrays::{int4_of, text_of};
use crate::functions::{TypedCall, Value, typed_entry};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType::{self, Bool, Int4, Int8, Text};
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;
use orrery_types::text_backed::network::{Address, mac_text};

const INET: SqlType = SqlType::TextBacked(TextBacked::Inet);
const CIDR: SqlType = SqlType::TextBacked(TextBacked::Cidr);
const MACADDR: SqlType = SqlType::TextBacked(TextBacked::Macaddr);

fn address(value: &Datum) -> Result<Address> {
    Address::parse(text_of(value)?, false)
}

fn inet(address: Address) -> Result<Datum> {
    Ok(text(address.text(false)))
}

fn both(call: &TypedCall<'_>, test: fn(&Address, &Address) -> bool) -> Result<Value> {
    call.test_pairs(|arg, row| Address::parse(call.text_at(arg, row), false), test)
}

fn bitwise(values: &[Datum], op: &str, f: fn(u128, u128) -> u128) -> Result<Datum> {
    let (a, b) = (address(&values[0])?, address(&values[1])?);
    if a.is_six != b.is_six {
        let message = format!("cannot {op} inet values of different sizes");
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    inet(a.with(f(a.bits, b.bits)).with_prefix(a.prefix.max(b.prefix)))
}

fn moved(address: Address, by: i64) -> Result<Datum> {
    let out = || Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "result is out of range");
    let bits = address.bits.checked_add_signed(by.into()).ok_or_else(out)?;
    if !address.is_six && bits > u128::from(u32::MAX) {
        return Err(out());
    }
    inet(address.with(bits))
}

fn number(value: &Datum) -> Result<i64> {
    match value {
        Datum::Int8(value) => Ok(*value),
        _ => Err(Error::internal("an address moves by a bigint")),
    }
}

fn with_length(values: &[Datum], is_network: bool) -> Result<Datum> {
    let (address, length) = (address(&values[0])?, int4_of(&values[1])?);
    let length = if length == -1 { i32::from(address.width()) } else { length };
    let length = u8::try_from(length).ok().filter(|it| *it <= address.width()).ok_or_else(|| {
        Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid mask length: {length}"))
    })?;
    let new = address.with_prefix(length);
    Ok(text(if is_network { new.with(new.bits & new.netmask()).text(true) } else { new.text(false) }))
}

fn merged(values: &[Datum]) -> Result<Datum> {
    let (a, b) = (address(&values[0])?, address(&values[1])?);
    if a.is_six != b.is_six {
        let message = "cannot merge addresses from different families";
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    let same = (a.bits ^ b.bits).leading_zeros() as u8 - if a.is_six { 0 } else { 96 };
    let whole = a.with_prefix(same.min(a.prefix).min(b.prefix));
    Ok(text(whole.with(whole.bits & whole.netmask()).text(true)))
}

fn mac(value: &Datum) -> Result<u64> {
    let digits: String = text_of(value)?.chars().filter(|c| *c != ':').collect();
    u64::from_str_radix(&digits, 16).map_err(|_| Error::internal("a MAC address that is none"))
}

const MAC_BITS: u64 = (1 << 48) - 1;

pub(in crate::functions) static ENTRIES: &[Scalar] = &[
    plain!("host", [INET] => Text, |values| Ok(text(address(&values[0])?.host()))),
    plain!("text", [INET] => Text, |values| {
        let address = address(&values[0])?;
        Ok(text(address.text(true)))
    }),
    plain!("abbrev", [INET] => Text, |values| Ok(values[0].clone())),
    plain!("abbrev", [CIDR] => Text, |values| {
        let address = address(&values[0])?;
        if address.is_six {
            return Ok(values[0].clone());
        }
        // The parts that the network's bits reach.
        let parts = usize::from(address.prefix.div_ceil(8)).max(1);
        let host = address.host();
        let shown: Vec<&str> = host.split('.').take(parts).collect();
        Ok(text(format!("{}/{}", shown.join("."), address.prefix)))
    }),
    plain!("family", [INET] => Int4, |values| Ok(Datum::Int4(if address(&values[0])?.is_six { 6 } else { 4 }))),
    plain!("masklen", [INET] => Int4, |values| Ok(Datum::Int4(address(&values[0])?.prefix.into()))),
    plain!("broadcast", [INET] => INET, |values| {
        let address = address(&values[0])?;
        inet(address.with(address.bits | address.hostmask()))
    }),
    plain!("network", [INET] => CIDR, |values| {
        let address = address(&values[0])?;
        Ok(text(address.with(address.bits & address.netmask()).text(true)))
    }),
    plain!("netmask", [INET] => INET, |values| {
        let address = address(&values[0])?;
        inet(address.with(address.netmask()).with_prefix(address.width()))
    }),
    plain!("hostmask", [INET] => INET, |values| {
        let address = address(&values[0])?;
        inet(address.with(address.hostmask()).with_prefix(address.width()))
    }),
    plain!("set_masklen", [INET, Int4] => INET, |values| with_length(values, false)),
    plain!("set_masklen", [CIDR, Int4] => CIDR, |values| with_length(values, true)),
    typed_entry("inet_same_family", &[INET, INET], Bool, true, |call| {
        both(call, |a, b| a.is_six == b.is_six)
    }),
    plain!("inet_merge", [INET, INET] => CIDR, merged),
    typed_entry("<<", &[INET, INET], Bool, true, |call| {
        both(call, |a, b| a.prefix > b.prefix && b.covers(a))
    }),
    typed_entry("<<=", &[INET, INET], Bool, true, |call| both(call, |a, b| b.covers(a))),
    typed_entry(">>", &[INET, INET], Bool, true, |call| {
        both(call, |a, b| b.prefix > a.prefix && a.covers(b))
    }),
    typed_entry(">>=", &[INET, INET], Bool, true, |call| both(call, Address::covers)),
    typed_entry("&&", &[INET, INET], Bool, true, |call| both(call, |a, b| a.covers(b) || b.covers(a))),
    plain!("~", [INET] => INET, |values| {
        let address = address(&values[0])?;
        inet(address.with(!address.bits & (address.with_prefix(0).hostmask())))
    }),
    plain!("&", [INET, INET] => INET, |values| bitwise(values, "AND", |a, b| a & b)),
    plain!("|", [INET, INET] => INET, |values| bitwise(values, "OR", |a, b| a | b)),
    plain!("+", [INET, Int8] => INET, |values| moved(address(&values[0])?, number(&values[1])?)),
    plain!("+", [Int8, INET] => INET, |values| moved(address(&values[1])?, number(&values[0])?)),
    plain!("-", [INET, Int8] => INET, |values| moved(address(&values[0])?, number(&values[1])?.wrapping_neg())),
    plain!("-", [INET, INET] => Int8, |values| {
        let (a, b) = (address(&values[0])?, address(&values[1])?);
        if a.is_six != b.is_six {
            let message = "cannot subtract inet values of different sizes";
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        let out = |_| Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "result is out of range");
        i64::try_from(a.bits.wrapping_sub(b.bits) as i128).map(Datum::Int8).map_err(out)
    }),
    plain!("trunc", [MACADDR] => MACADDR, |values| Ok(text(mac_text(mac(&values[0])? >> 24 << 24)))),
    plain!("~", [MACADDR] => MACADDR, |values| Ok(text(mac_text(!mac(&values[0])? & MAC_BITS)))),
    plain!("&", [MACADDR, MACADDR] => MACADDR, |values| Ok(text(mac_text(mac(&values[0])? & mac(&values[1])?)))),
    plain!("|", [MACADDR, MACADDR] => MACADDR, |values| Ok(text(mac_text(mac(&values[0])? | mac(&values[1])?)))),
];
