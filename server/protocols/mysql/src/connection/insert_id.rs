//! Finds the column whose value is an INSERT's last insert id. The INSERT then returns that column. `lastval()` would not do: it gives the
//! last row's id where MySQL gives the first, or one that a trigger drew for another table.

use crate::sql::literal;
use orrery_base::Result;
use orrery_engine::Host;
use orrery_gateway::served::ServedSession;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

/// Beyond so many tables, all are forgotten.
const TABLE_COUNT_MAX: usize = 256;

/// A table's first identity or serial column. A view counts as having one that cannot be read, so that no earlier id is taken for the new one.
#[derive(Clone)]
pub(super) struct IdColumn {
    pub(super) name: Arc<str>,
    /// RETURNING cannot make the INSERT fail, by a missing privilege or a policy.
    pub(super) is_readable: bool,
}

/// The ids that an INSERT returns.
#[derive(Default)]
pub(super) struct InsertIds {
    first: Option<i64>,
    next: i64,
    has_gap: bool,
}

impl InsertIds {
    pub(super) fn push(&mut self, value: &Datum) {
        let id = match *value {
            Datum::Int2(id) => id.into(),
            Datum::Int4(id) => id.into(),
            Datum::Int8(id) => id,
            _ => 0,
        };
        self.has_gap |= self.first.is_some() && id != self.next;
        (self.first, self.next) = (self.first.or(Some(id)), id.wrapping_add(1));
    }

    /// The first id. `None` after a gap, because drivers count up from it, and would name other clients' rows.
    pub(super) fn reported(&self) -> Option<i64> {
        (!self.has_gap).then(|| self.first.unwrap_or(0))
    }
}

#[derive(Default)]
pub(super) struct IdColumns {
    /// The session's view of the catalog, which changes with the schema, the role and the search path.
    catalog: Weak<Catalog>,
    by_table: BTreeMap<String, Option<IdColumn>>,
}

impl IdColumns {
    /// Errors: 42P01.
    pub(super) async fn find(
        &mut self,
        served: &mut ServedSession<impl Host>,
        table: &str,
    ) -> Result<Option<IdColumn>> {
        let catalog = Arc::downgrade(&served.host.run(served.session.catalog()).await?);
        if !catalog.ptr_eq(&self.catalog) || self.by_table.len() > TABLE_COUNT_MAX {
            *self = IdColumns { catalog, by_table: BTreeMap::new() };
        }
        if let Some(known) = self.by_table.get(table) {
            return Ok(known.clone());
        }
        let sql = format!(
            "SELECT attname, relkind <> 'v' AND has_column_privilege(attrelid, attnum, 'SELECT') AND NOT row_security_active(attrelid) \
             FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_class c ON c.oid = attrelid \
               LEFT JOIN pg_catalog.pg_attrdef ON adrelid = attrelid AND adnum = attnum \
             WHERE attrelid = {}::regclass AND NOT attisdropped \
               AND (relkind = 'v' OR attidentity <> '' OR pg_get_expr(adbin, adrelid) LIKE 'nextval(%') \
             ORDER BY attnum LIMIT 1",
            literal(table)
        );
        let column = match served.query(&sql, Vec::new()).await?.rows.first().map(Vec::as_slice) {
            Some([Datum::Text(name), Datum::Bool(is_readable)]) => {
                Some(IdColumn { name: name.clone(), is_readable: *is_readable })
            }
            _ => None,
        };
        self.by_table.insert(table.to_owned(), column.clone());
        Ok(column)
    }
}
