//! Which names mean what is stored, and how to write them so that they are found.

use super::{Catalog, is_temporary};
use crate::names::{self, quoted};

/// Whether a name without a schema means what is stored under this name.
pub fn is_visible(catalog: &Catalog, stored: &str) -> bool {
    let Some(path) = catalog.searched(catalog.viewer.current, catalog.path.as_ref()) else {
        return names::schema_of(stored).is_none() && !is_others(catalog, stored);
    };
    let own = names::last(stored);
    for schema in path {
        let candidate = schema.map_or_else(|| own.to_owned(), |id| names::stored_in(id, own));
        if candidate == stored {
            return true;
        }
        if catalog.is_taken(&candidate) {
            return false;
        }
    }
    is_temporary(stored) && !is_others(catalog, stored)
}

fn is_others(catalog: &Catalog, stored: &str) -> bool {
    is_temporary(stored) && !catalog.temporary.as_ref().is_some_and(|prefix| stored.starts_with(&**prefix))
}

/// A name as it must be written to be found.
pub fn visible_name(catalog: &Catalog, stored: &str) -> String {
    let own = quoted(names::last(stored));
    match is_visible(catalog, stored) {
        true => own,
        false => format!("{}.{own}", quoted(catalog.schema_name(stored))),
    }
}

/// A name with its schema.
pub fn full_name(catalog: &Catalog, stored: &str) -> String {
    format!("{}.{}", quoted(catalog.schema_name(stored)), quoted(names::last(stored)))
}
