//! Temporary objects are in a schema of their session. Like any schema it is a part of the stored name that no identifier can
//! spell: see [`crate::names`].

use super::{Catalog, codec};
use std::collections::BTreeSet;

pub(super) const SCHEMA_STEM: &str = "pg_temp_";

/// What the stored names in the temporary schema of this number begin with.
pub fn temporary_prefix(number: u64) -> String {
    format!("\0{SCHEMA_STEM}{number}\0")
}

/// The name of the temporary schema that a stored name is in.
pub fn temporary_schema(stored: &str) -> Option<&str> {
    let rest = stored.strip_prefix('\0').filter(|rest| rest.starts_with(SCHEMA_STEM))?;
    rest.split_once('\0').map(|(schema, _)| schema).filter(|schema| number_in(schema).is_some())
}

/// The number of that schema.
pub fn temporary_number(stored: &str) -> Option<u64> {
    number_in(temporary_schema(stored)?)
}

pub(super) fn number_in(schema: &str) -> Option<u64> {
    schema.strip_prefix(SCHEMA_STEM).filter(|digits| !digits.starts_with('+'))?.parse().ok()
}

pub fn is_temporary(stored: &str) -> bool {
    temporary_schema(stored).is_some()
}

impl Catalog {
    /// This catalog, with the temporary objects of a session as they are in that session's `own` one.
    #[must_use]
    pub fn with_temporary_objects_of(&self, own: &Catalog) -> Catalog {
        let mut merged = self.clone();
        let Some(prefix) = &own.temporary else { return merged };
        let old = self.ids_under(prefix);
        for &id in &old {
            if let Some(name) = self.relation_name(id) {
                merged.remove_table(name);
                merged.views.remove(name);
            }
            merged.remove_sequence(id);
            merged.functions.remove(&id);
            merged.access.objects.remove(&id);
        }
        merged.comments.retain(|on, _| !old.contains(&on.object));
        let new = own.ids_under(prefix);
        for &id in &new {
            if let Some(table) = own.table_by_id(id) {
                merged.insert_table((**table).clone());
            } else if let Some(sequence) = own.sequences.get(&id) {
                merged.insert_sequence(sequence.clone());
            } else if let Some(function) = own.functions.get(&id) {
                merged.functions.insert(id, function.clone());
            } else if let Some(view) = own.view_by_id(id) {
                merged.views.insert(view.name.clone(), view.clone());
            }
            if let Some(security) = own.access.objects.get(&id) {
                merged.access.objects.insert(id, security.clone());
            }
        }
        for (on, text) in own.comments.iter().filter(|(on, _)| new.contains(&on.object)) {
            merged.comments.insert(on.clone(), text.clone());
        }
        merged
    }

    /// Whether the session's own temporary objects are the same in both, with their statistics and privileges.
    pub(super) fn has_temporary_objects_of(&self, other: &Catalog) -> bool {
        let Some(prefix) = &self.temporary else { return true };
        let rows_in = |catalog: &Catalog| {
            catalog.memoized("rows of temporary objects", || {
                Ok(std::sync::Arc::new(Vec::from_iter(
                    catalog.ids_under(prefix).into_iter().map(|id| catalog.rows_of(id)),
                )))
            })
        };
        matches!((rows_in(self), rows_in(other)), (Ok(own), Ok(others)) if own == others)
    }

    fn rows_of(&self, id: u32) -> Vec<Option<Vec<u8>>> {
        let table = self.table_by_id(id);
        vec![
            table.map(|table| codec::encode_table(table)),
            table.and_then(|table| table.statistics.as_deref()).map(codec::encode_statistics),
            self.view_by_id(id).map(|view| codec::encode_view(view)),
            self.sequences.get(&id).map(codec::encode_sequence),
            self.functions.get(&id).map(|function| codec::encode_function(function)),
            self.types.get(&id).map(|ty| codec::encode_type(ty)),
            self.access.objects.get(&id).map(|security| codec::encode_security(security)),
        ]
    }

    /// The objects whose names have a prefix, and the sequences of those tables' row ids.
    fn ids_under(&self, prefix: &str) -> BTreeSet<u32> {
        let types = self.types.values().map(|ty| (ty.id, &ty.name));
        let text_objects = self.text_objects.values().map(|object| (object.id, &object.name));
        let functions = self.functions.values().filter(|function| function.cast().is_none());
        let others = types.chain(text_objects).chain(functions.map(|function| (function.id, &function.name)));
        let named = others
            .filter(|(_, name)| name.starts_with(prefix))
            .map(|(id, _)| id)
            .chain(self.relations_under(prefix));
        named
            .flat_map(|id| [Some(id), self.table_by_id(id).and_then(|table| table.row_id_sequence)])
            .flatten()
            .collect()
    }
}
