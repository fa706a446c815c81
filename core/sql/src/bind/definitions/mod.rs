//! Statements that define things: tables, views, types, functions and what belongs to them.

pub(crate) mod alter;
pub(crate) mod alter_types;
mod casts;
pub(crate) mod comments;
pub(crate) mod create_as;
pub(crate) mod ddl;
mod extensions;
pub(crate) mod foreign_key;
pub(crate) mod functions;
pub(crate) mod index;
mod index_methods;
pub(crate) mod inheritance;
mod key_order;
pub(crate) mod keys;
pub(crate) mod like;
pub(crate) mod lock_table;
pub(crate) mod materialized;
pub(crate) mod not_null;
pub(crate) mod partitions;
pub(crate) mod schemas;
pub(crate) mod sequence;
mod support_functions;
pub(crate) mod temporary;
mod text_objects;
pub(crate) mod user_types;
pub(crate) mod validate;
pub(crate) mod views;

use crate::bind::binder::Binder;
use crate::bind::names::NameResolver;
use orrery_types::catalog::Catalog;

/// Binds DDL. The binder of queries never calls it.
pub(crate) struct DdlBinder<'b, 'a> {
    pub(super) catalog: &'a Catalog,
    pub(super) names: NameResolver<'a>,
    /// Binds the queries and expressions inside a definition.
    pub(super) binder: &'b mut Binder<'a>,
}

impl<'b, 'a> DdlBinder<'b, 'a> {
    pub(crate) fn new(binder: &'b mut Binder<'a>) -> Self {
        DdlBinder { catalog: binder.catalog, names: binder.names(), binder }
    }
}
