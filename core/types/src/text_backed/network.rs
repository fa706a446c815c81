//! Network addresses: `inet` and `cidr` with their prefixes, `macaddr`.

use crate::blanks::TrimBlanks;
use core::net::{Ipv4Addr, Ipv6Addr};
use orrery_base::{Error, Result, SqlState};
use std::fmt::Write as _;

/// An address with the length of its network's part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Address {
    /// IPv6, not IPv4.
    pub is_six: bool,
    /// Its bits; those of IPv4 are the last.
    pub bits: u128,
    /// How many of them say the network.
    pub prefix: u8,
}

impl Address {
    /// How many bits there are.
    pub fn width(&self) -> u8 {
        if self.is_six { 128 } else { 32 }
    }

    /// The bits of the network's part.
    pub fn netmask(&self) -> u128 {
        let all = if self.is_six { u128::MAX } else { u128::from(u32::MAX) };
        let host = self.width() - self.prefix;
        if host == 128 { 0 } else { all >> host << host }
    }

    /// The bits that are not.
    pub fn hostmask(&self) -> u128 {
        let all = if self.is_six { u128::MAX } else { u128::from(u32::MAX) };
        all & !self.netmask()
    }

    /// The same with other bits.
    #[must_use]
    pub fn with(self, bits: u128) -> Address {
        Address { bits, ..self }
    }

    /// The same with another prefix.
    #[must_use]
    pub fn with_prefix(self, prefix: u8) -> Address {
        Address { prefix, ..self }
    }

    /// Reads a text; `cidr`: a network, whose last parts may be left out. Errors: 22P02.
    pub fn parse(text: &str, is_network: bool) -> Result<Address> {
        // Most stored values are one host, and the standard library reads that without allocating.
        if let Ok(host) = text.strip_suffix("/32").unwrap_or(text).parse::<Ipv4Addr>() {
            return Ok(Address { is_six: false, bits: host.to_bits().into(), prefix: 32 });
        }
        let name = if is_network { "cidr" } else { "inet" };
        let invalid = || {
            let message = format!("invalid input syntax for type {name}: \"{text}\"");
            Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
        };
        let (shown, prefix) = match text.split_once('/') {
            Some((shown, prefix)) => {
                let is_plain =
                    (1..=3).contains(&prefix.len()) && prefix.bytes().all(|it| it.is_ascii_digit());
                (shown, Some(prefix.parse::<u8>().ok().filter(|_| is_plain).ok_or_else(invalid)?))
            }
            None => (text, None),
        };
        let address = if shown.contains(':') {
            let bits = u128::from(shown.parse::<Ipv6Addr>().map_err(|_| invalid())?);
            Address { is_six: true, bits, prefix: prefix.unwrap_or(128) }
        } else if let Ok(host) = shown.parse::<Ipv4Addr>() {
            Address { is_six: false, bits: host.to_bits().into(), prefix: prefix.unwrap_or(32) }
        } else {
            let parts: Vec<&str> = shown.split('.').collect();
            let is_short = parts.len() < 4;
            if parts.len() > 4 || is_short && !is_network && prefix.is_none() {
                return Err(invalid());
            }
            let mut bits = 0;
            for place in 0..4 {
                let part = match parts.get(place) {
                    Some(part) if part.bytes().all(|it| it.is_ascii_digit()) => {
                        part.parse::<u8>().map_err(|_| invalid())?
                    }
                    Some(_) => return Err(invalid()),
                    None => 0,
                };
                bits = bits << 8 | u128::from(part);
            }
            // Without a prefix the class says how long it is, or the parts that are given.
            let class = match bits >> 24 {
                240.. => 32,
                224.. => 8,
                192.. => 24,
                128.. => 16,
                _ => 8,
            };
            let implied = match parts.len() {
                1 if is_network && bits >> 24 == 224 => 4,
                count if is_network && is_short => class.max(8 * count as u8),
                _ => 32,
            };
            Address { is_six: false, bits, prefix: prefix.unwrap_or(implied) }
        };
        if address.prefix > address.width() {
            return Err(invalid());
        }
        if is_network && address.bits & address.hostmask() != 0 {
            return Err(Error::new(
                SqlState::INVALID_TEXT_REPRESENTATION,
                format!("invalid cidr value: \"{text}\""),
            )
            .with_detail("Value has bits set to right of mask."));
        }
        Ok(address)
    }

    /// The address alone.
    pub fn host(&self) -> String {
        if !self.is_six {
            let [a, b, c, d] = (self.bits as u32).to_be_bytes();
            return format!("{a}.{b}.{c}.{d}");
        }
        let address = Ipv6Addr::from(self.bits);
        // PostgreSQL writes IPv4 in IPv6 also where it is not mapped.
        let [.., high, low] = address.segments();
        if self.bits >> 32 == 0 && high != 0 {
            let [a, b, c, d] = ((u32::from(high) << 16) | u32::from(low)).to_be_bytes();
            return format!("::{a}.{b}.{c}.{d}");
        }
        address.to_string()
    }

    /// Its text; a network always shows its prefix.
    pub fn text(&self, is_network: bool) -> String {
        if self.prefix == self.width() && !is_network {
            return self.host();
        }
        format!("{}/{}", self.host(), self.prefix)
    }

    /// Bytes in PostgreSQL's order: by the common part of the networks, then the shorter prefix, then the address.
    pub fn key(&self) -> Vec<u8> {
        let mut key = Vec::with_capacity(usize::from(self.prefix) + 2 + size_of::<u128>());
        key.push(u8::from(self.is_six));
        // Each bit of the network takes a byte, so that the 0 after a shorter prefix sorts first.
        let octets = (self.bits << (128 - self.width())).to_be_bytes();
        for octet in &octets[..usize::from(self.prefix).div_ceil(8)] {
            key.extend_from_slice(&[7, 6, 5, 4, 3, 2, 1, 0].map(|shift| 1 + (octet >> shift & 1)));
        }
        key.truncate(1 + usize::from(self.prefix));
        key.push(0);
        key.extend_from_slice(&self.bits.to_be_bytes());
        key
    }

    /// Whether its network has the other in it, or is the same.
    pub fn covers(&self, other: &Address) -> bool {
        self.is_six == other.is_six
            && self.prefix <= other.prefix
            && (self.bits ^ other.bits) & self.netmask() == 0
    }
}

/// Reads the forms of a MAC address. Errors: 22P02, 22003.
pub fn parse_mac(text: &str) -> Result<String> {
    let invalid = || {
        let message = format!("invalid input syntax for type macaddr: \"{text}\"");
        Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
    };
    let trimmed = text.trim_blanks();
    let separator = trimmed.chars().find(|c| !c.is_ascii_hexdigit());
    let groups: Vec<&str> = match separator {
        Some(c) if ":-.".contains(c) => trimmed.split(c).collect(),
        Some(_) => return Err(invalid()),
        None => vec![trimmed],
    };
    let is_form = match groups.len() {
        6 => groups.iter().all(|it| !it.is_empty() && it.bytes().all(|it| it.is_ascii_hexdigit())),
        3 => separator != Some(':') && groups.iter().all(|it| it.len() == 4),
        2 => groups.iter().all(|it| it.len() == 6),
        1 => trimmed.len() == 12,
        _ => false,
    };
    if !is_form || separator == Some('.') && groups.len() != 3 {
        return Err(invalid());
    }
    let octet = |digits: &&str| u8::from_str_radix(digits, 16).map(|octet| format!("{octet:02x}"));
    let digits = match groups.len() {
        6 => groups.iter().map(octet).collect::<core::result::Result<String, _>>().map_err(|_| {
            let message = format!("invalid octet value in \"macaddr\" value: \"{text}\"");
            Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, message)
        })?,
        _ => groups.concat(),
    };
    let value = u64::from_str_radix(&digits, 16).map_err(|_| invalid())?;
    Ok(mac_text(value))
}

/// 48 bits as a MAC address.
pub fn mac_text(value: u64) -> String {
    let mut out = String::with_capacity(17);
    for (place, byte) in value.to_be_bytes()[2..].iter().enumerate() {
        let _ = write!(out, "{}{byte:02x}", if place > 0 { ":" } else { "" });
    }
    out
}
