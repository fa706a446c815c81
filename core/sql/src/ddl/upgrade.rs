//! Writes the definitions of a catalog that was read in format 3.
//!
//! Its texts were resolved in memory when it was loaded. The change that moves it to format 4 stores all of them. While a cluster
//! holds it in format 3, each change prints all of them as texts again, since any of the names in them may have changed.

use super::change::Change;
use super::{FUNCTIONS, TABLES, TYPES, VIEWS, codec};
use crate::bind::as_format_3;
use orrery_base::Result;
use orrery_types::catalog::trees::SECURITY;
use orrery_types::catalog::{Catalog, CatalogFormat};

impl Change {
    pub(super) fn raise_format(&mut self, format: CatalogFormat) {
        if self.catalog.format >= format {
            return;
        }
        self.catalog.format = format;
        for table in
            self.before.tables.values().filter(|table| table.indexes.iter().any(|index| index.limits_keys))
        {
            let mut table = (**table).clone();
            table.indexes.iter_mut().for_each(|it| it.limits_keys = false);
            self.catalog.insert_table(table);
        }
    }

    /// See the module.
    pub(super) fn store_old_definitions(&self) -> Result<()> {
        match (self.before.format, self.catalog.format) {
            (CatalogFormat::V3, CatalogFormat::V3) => self.store_definitions(&as_format_3(&self.catalog)),
            (CatalogFormat::V3, _) => self.store_definitions(&self.catalog),
            _ => Ok(()),
        }
    }

    fn store_definitions(&self, catalog: &Catalog) -> Result<()> {
        for table in catalog.tables.values().filter(|it| it.has_definitions()) {
            self.txn.put(TABLES, &table.id.0.to_be_bytes(), &codec::encode_table(table))?;
        }
        for view in catalog.views.values().chain(catalog.materialized.values()) {
            self.txn.put(VIEWS, &view.id.to_be_bytes(), &codec::encode_view(view))?;
        }
        for ty in catalog.types.values() {
            self.txn.put(TYPES, &ty.id.to_be_bytes(), &codec::encode_type(ty))?;
        }
        for function in catalog.functions.values() {
            self.txn.put(FUNCTIONS, &function.id.to_be_bytes(), &codec::encode_function(function))?;
        }
        for (id, security) in catalog.access.objects.iter().filter(|it| !it.1.policies.is_empty()) {
            self.txn.put(SECURITY, &id.to_be_bytes(), &codec::encode_security(security))?;
        }
        Ok(())
    }
}
