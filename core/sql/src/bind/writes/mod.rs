//! Statements that change rows: INSERT, UPDATE, DELETE, MERGE, COPY.

pub(crate) mod assignments;
mod carried;
pub(crate) mod changes;
pub(crate) mod conflict;
pub(crate) mod copy;
pub(crate) mod copy_input;
pub(crate) mod dml;
pub(crate) mod foreign_keys;
pub(crate) mod merge;
pub(crate) mod partitioned;
pub(crate) mod parts;
mod returning;
mod row_aliases;
pub(crate) mod rules;
pub(crate) mod table_scope;
pub(crate) mod triggers;
pub(crate) mod updatable;
pub(crate) mod update_from;

use crate::bind::binder::Binder;
use orrery_types::catalog::Catalog;

/// Binds statements that change rows. The binder of queries calls it only for a data-modifying WITH, in a new context.
pub(crate) struct DmlBinder<'b, 'a> {
    pub(super) catalog: &'a Catalog,
    /// Binds the statement's queries and expressions.
    pub(super) binder: &'b mut Binder<'a>,
    purpose: rules::Purpose,
}

impl<'b, 'a> DmlBinder<'b, 'a> {
    pub(crate) fn new(binder: &'b mut Binder<'a>) -> Self {
        DmlBinder { catalog: binder.catalog, binder, purpose: rules::Purpose::Change }
    }
}
