//! The class of `inet` and `cidr`. The term is the family, the network's first address and the length of its prefix, so a network is
//! followed by its subnets.

use super::TermQuery;
use super::scan::closed_range;
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::text_backed::TextBacked;
use orrery_types::text_backed::network::Address;

pub(super) fn supports(operator: &str, value: SqlType) -> bool {
    matches!(value, SqlType::TextBacked(TextBacked::Inet | TextBacked::Cidr))
        && matches!(operator, "=" | "&&" | "<<" | "<<=" | ">>" | ">>=")
}

pub(super) fn term(text: &str) -> Result<Vec<u8>> {
    Address::parse(text, false).map(term_of)
}

pub(super) fn query(operator: &str, text: &str) -> Result<TermQuery> {
    let address = Address::parse(text, false)?;
    let mut ranges = Vec::new();
    if matches!(operator, "&&" | ">>" | ">>=") {
        let supernets = (0..address.prefix).map(|prefix| term_of(address.with_prefix(prefix)));
        ranges.extend(supernets.map(|term| closed_range(term.clone(), term)));
    }
    let last = match operator {
        "&&" | "<<" | "<<=" => address.with(address.bits | address.hostmask()).with_prefix(address.width()),
        _ => address,
    };
    ranges.push(closed_range(term_of(address), term_of(last)));
    Ok(TermQuery::within(ranges))
}

fn term_of(address: Address) -> Vec<u8> {
    let bytes = (address.bits & address.netmask()).to_be_bytes();
    let network = &bytes[bytes.len() - usize::from(address.width() / 8)..];
    [&[address.width()], network, &[address.prefix]].concat()
}
