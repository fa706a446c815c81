//! Before format 10, rows said by a name alone that an object is temporary or an index automatic. They still do where the name is right,
//! so that equal catalogs have equal rows in every format.

use super::{Reader, Writer};
use crate::catalog::temporary::number_in;
use crate::catalog::{Index, IndexOrigin, temporary_schema};
use crate::names;
use orrery_base::Result;
use std::borrow::Cow;

/// Comes before a name in `public` that only looks like a temporary one.
const LITERAL: &str = "\0\0";

/// Whether a row needs format 10 to hold this name.
pub fn looks_temporary(name: &str) -> bool {
    name.split_once('.').is_some_and(|(schema, _)| number_in(schema).is_some())
}

/// The origin of an index whose row states none.
pub fn implied_origin(index: &Index) -> IndexOrigin {
    let has_suffix = index
        .name
        .rsplit_once("_orrery_")
        .is_some_and(|(_, digits)| digits.len() == 4 && digits.bytes().all(|byte| byte.is_ascii_hexdigit()));
    if has_suffix && !index.unique && index.kind.is_ordered() {
        IndexOrigin::Tuning
    } else {
        IndexOrigin::User
    }
}

pub(super) fn encoded(stored: &str) -> Cow<'_, str> {
    match temporary_schema(stored) {
        Some(schema) => format!("{schema}.{}", names::last(stored)).into(),
        None if looks_temporary(stored) => format!("{LITERAL}{stored}").into(),
        None => stored.into(),
    }
}

pub(super) fn decoded(text: String) -> String {
    match text.strip_prefix(LITERAL) {
        Some(name) if looks_temporary(name) => name.to_owned(),
        _ if looks_temporary(&text) => format!("\0{}", text.replacen('.', "\0", 1)),
        _ => text,
    }
}

impl Writer {
    pub(super) fn name(&mut self, stored: &str) {
        self.str(&encoded(stored));
    }
}

impl Reader<'_> {
    pub(super) fn name(&mut self) -> Result<String> {
        self.str().map(decoded)
    }
}
