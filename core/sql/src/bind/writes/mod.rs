//! Statements that change rows: INSERT, UPDATE, DELETE, MERGE, COPY.

pub(crate) mod assignments;
pub(crate) mod changes;
pub(crate) mod conflict;
pub(crate) mod copy;
pub(crate) mod dml;
pub(crate) mod merge;
pub(crate) mod partitioned;
pub(crate) mod parts;
pub(crate) mod table_scope;
pub(crate) mod updatable;
pub(crate) mod update_from;
