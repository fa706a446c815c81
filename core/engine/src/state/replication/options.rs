//! The options that a subscriber gives to `pgoutput`.

use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::{Catalog, quoted_end};
use orrery_types::text::parse_bool;
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Options {
    /// Names, with the ids that they had when the stream began.
    pub(super) publications: BTreeMap<String, u32>,
    pub(super) is_binary: bool,
}

impl Options {
    /// Errors: 22023, 42602, 42704, 0A000.
    pub(super) fn parse(catalog: &Catalog, given: &[(String, String)]) -> Result<Options> {
        let mut options = Options::default();
        let error = |message: String| Error::new(SqlState::INVALID_PARAMETER_VALUE, message);
        for (name, value) in given {
            let invalid = || error(format!("invalid value for pgoutput option {name}: \"{value}\""));
            match (name.as_str(), value.as_str()) {
                // The later versions add only messages for open and prepared transactions, which a publisher need not send.
                ("proto_version", "1" | "2" | "3" | "4")
                | ("streaming", "parallel")
                | ("origin", "any" | "none") => {}
                ("proto_version", _) => return Err(Error::unsupported(format!("proto_version {value}"))),
                ("two_phase", _) if parse_bool(value) == Some(true) => {
                    return Err(Error::unsupported("two-phase decoding"));
                }
                ("streaming" | "messages" | "two_phase", _) if parse_bool(value).is_some() => {}
                ("streaming" | "messages" | "two_phase" | "origin", _) => return Err(invalid()),
                ("binary", _) => options.is_binary = parse_bool(value).ok_or_else(invalid)?,
                ("publication_names", _) => {
                    for name in identifiers(value).ok_or_else(|| {
                        Error::new(SqlState::INVALID_NAME, "invalid publication_names syntax")
                    })? {
                        options.publications.insert(name.clone(), catalog.publication(&name)?.id);
                    }
                }
                _ => return Err(error(format!("unrecognized pgoutput option: {name}"))),
            }
        }
        match ["proto_version", "publication_names"].iter().find(|name| given.iter().all(|it| it.0 != **name))
        {
            Some(name) => Err(error(format!("{name} parameter missing"))),
            None => Ok(options),
        }
    }
}

/// A list of names, quoted or not.
fn identifiers(mut text: &str) -> Option<Vec<String>> {
    let mut names = Vec::new();
    loop {
        text = text.trim_ascii_start();
        let end = if text.starts_with('"') {
            quoted_end(text.as_bytes(), 0)
        } else {
            text.find(',').unwrap_or(text.len())
        };
        let name = match text[..end].strip_prefix('"') {
            Some(quoted) => quoted.strip_suffix('"')?.replace("\"\"", "\""),
            None => text[..end].trim_ascii_end().to_ascii_lowercase(),
        };
        names.push(Some(name).filter(|it| !it.is_empty())?);
        match text[end..].trim_ascii_start() {
            "" => return Some(names),
            rest => text = rest.strip_prefix(',')?,
        }
    }
}
