//! The system relations whose rows about some tables can be made without those about all the others.

use super::{constraints, relations};
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use std::sync::Arc;

/// Makes the rows about these tables and their indexes.
type TableRows = fn(&Catalog, &[&Arc<Table>]) -> Vec<Vec<Datum>>;

pub struct Keyed {
    name: &'static str,
    /// The column that has the table's number.
    pub key: &'static str,
    rows: TableRows,
}

static KEYED: [Keyed; 5] = [
    Keyed { name: "pg_class", key: "oid", rows: relations::table_classes },
    Keyed { name: "pg_attribute", key: "attrelid", rows: relations::table_attributes },
    Keyed { name: "pg_index", key: "indrelid", rows: relations::table_indexes },
    Keyed { name: "pg_constraint", key: "conrelid", rows: constraints::table_constraints },
    Keyed { name: "pg_attrdef", key: "adrelid", rows: constraints::table_defaults },
];

/// The relation of `pg_catalog` that has this name, if it is one of them.
pub fn keyed(name: &str) -> Option<&'static Keyed> {
    KEYED.iter().find(|keyed| keyed.name == name)
}

impl Keyed {
    /// At least the rows whose key is the number of one of the tables with these ids.
    pub fn rows_of(&self, catalog: &Catalog, ids: &[u32]) -> Vec<Vec<Datum>> {
        let mut tables = Vec::from_iter(ids.iter().filter_map(|id| catalog.table_by_id(*id)));
        tables.retain(|table| relations::is_seen(catalog, &table.name));
        tables.sort_by_key(|table| &table.name);
        (self.rows)(catalog, &tables)
    }
}
