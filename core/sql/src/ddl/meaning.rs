//! What a schema change means to those around it: its tag, the tables it changes, the locks it takes.

use super::{Ddl, ExtensionChange, FunctionChange, SchemaChange, locks_of_new};
use orrery_base::TreeId;
use orrery_base::kv::TableLock;
use orrery_types::catalog::{Table, UserTypeKind};
use std::sync::Arc;

impl Ddl {
    /// PostgreSQL's command tag.
    pub fn tag(&self) -> &'static str {
        match self {
            Ddl::CreateTable(new) if new.materialized.is_some() => "CREATE MATERIALIZED VIEW",
            Ddl::CreateTable(_) => "CREATE TABLE",
            Ddl::DropTable { .. } => "DROP TABLE",
            Ddl::Schema(SchemaChange::Create(..)) => "CREATE SCHEMA",
            Ddl::Schema(SchemaChange::Rename(..)) => "ALTER SCHEMA",
            Ddl::Schema(SchemaChange::Drop { .. }) => "DROP SCHEMA",
            Ddl::Comment(..) => "COMMENT",
            Ddl::Extension(ExtensionChange::Create { .. }) => "CREATE EXTENSION",
            Ddl::Extension(ExtensionChange::Move { .. }) => "ALTER EXTENSION",
            Ddl::Extension(ExtensionChange::Drop { .. }) => "DROP EXTENSION",
            Ddl::Text(change) => change.tag(),
            Ddl::SetLocale(_) => "SET",
            Ddl::Access { statement, .. } => statement.tag(),
            Ddl::CreateType(new) if matches!(new.kind, UserTypeKind::Domain(_)) => "CREATE DOMAIN",
            Ddl::CreateRange { .. } | Ddl::CreateType(_) => "CREATE TYPE",
            Ddl::AlterType(_) | Ddl::RewriteType(_) => "ALTER TYPE",
            Ddl::AlterDomain { .. } => "ALTER DOMAIN",
            Ddl::DropTypes { domain: true, .. } => "DROP DOMAIN",
            Ddl::DropTypes { .. } => "DROP TYPE",
            Ddl::Function(FunctionChange::Create { function, .. }) if function.is_procedure => {
                "CREATE PROCEDURE"
            }
            Ddl::Function(FunctionChange::Create { function, .. }) if function.is_operator() => {
                "CREATE OPERATOR"
            }
            Ddl::Function(FunctionChange::Create { function, .. }) if function.aggregate().is_some() => {
                "CREATE AGGREGATE"
            }
            Ddl::Function(FunctionChange::Create { .. }) => "CREATE FUNCTION",
            Ddl::Function(FunctionChange::Drop { functions, .. })
                if functions.iter().all(|it| it.is_procedure) =>
            {
                "DROP PROCEDURE"
            }
            Ddl::Function(FunctionChange::Drop { .. }) => "DROP FUNCTION",
            Ddl::Function(_) => "ALTER FUNCTION",
            Ddl::CreateView(_) => "CREATE VIEW",
            Ddl::AlterView(..) => "ALTER VIEW",
            Ddl::DropView { .. } => "DROP VIEW",
            Ddl::AlterTable { .. } => "ALTER TABLE",
            Ddl::CreateSequence(_) => "CREATE SEQUENCE",
            Ddl::AlterSequence(..) => "ALTER SEQUENCE",
            Ddl::DropSequence { .. } => "DROP SEQUENCE",
            Ddl::CreateIndex { .. } => "CREATE INDEX",
            Ddl::Reindex { .. } => "REINDEX",
            Ddl::DropIndex(_) | Ddl::DropIndexCascade(_) => "DROP INDEX",
            Ddl::Truncate { refreshes: Some(_), .. } => "REFRESH MATERIALIZED VIEW",
            Ddl::Truncate { .. } => "TRUNCATE TABLE",
            Ddl::Nothing(_) => "",
        }
    }

    /// What the user should know once it is done, a line each.
    pub fn notice(&self) -> Option<String> {
        match self {
            Ddl::Access { notices, .. } | Ddl::AlterTable { notices, .. } if !notices.is_empty() => {
                Some(orrery_types::names::shown(&notices.join("\n")).into_owned())
            }
            _ => None,
        }
    }

    /// The tables and sequences that it locks, in order.
    pub fn locks(&self) -> Vec<(TreeId, TableLock)> {
        let mut locks = Vec::new();
        match self {
            Ddl::Access { statement, tables, .. } if statement.tag() == "CREATE TRIGGER" => {
                locks.extend(tables.iter().map(|table| (table.id, TableLock::ShareRowExclusive)))
            }
            Ddl::DropTable { tables, .. }
            | Ddl::Access { tables, .. }
            | Ddl::Truncate { tables, .. }
            | Ddl::Schema(SchemaChange::Drop { tables, .. }) => {
                locks.extend(tables.iter().map(|table| (table.id, TableLock::AccessExclusive)));
            }
            Ddl::CreateIndex(indexes) => {
                // Hidden columns may be written into all rows.
                let is_plain =
                    indexes.iter().all(|(_, index)| index.hidden.is_empty() || index.built.is_some());
                let mode = if is_plain { TableLock::Share } else { TableLock::AccessExclusive };
                locks.extend(indexes.iter().map(|(table, _)| (table.id, mode)));
            }
            // A write may have to drop an automatic index, and must not hold up queries for it. They read it in their snapshots.
            Ddl::DropIndex(indexes)
                if indexes.iter().all(|(table, name)| {
                    table.indexes.iter().any(|it| it.name == *name && it.is_automatic())
                }) =>
            {
                locks.extend(indexes.iter().map(|(table, _)| (table.id, TableLock::Exclusive)));
                let trees =
                    indexes.iter().flat_map(|(table, name)| table.indexes.iter().find(|it| it.name == *name));
                locks.extend(trees.map(|it| (it.tree, TableLock::AccessExclusive)));
            }
            Ddl::DropIndex(indexes) | Ddl::DropIndexCascade(indexes) | Ddl::Reindex { indexes, .. } => {
                locks.extend(indexes.iter().map(|(table, _)| (table.id, TableLock::AccessExclusive)));
            }
            Ddl::AlterSequence(change, table) => {
                locks.push((TreeId(change.id), TableLock::AccessExclusive));
                locks.extend(table.iter().map(|table| (table.id, TableLock::ShareRowExclusive)));
            }
            Ddl::DropSequence { ids, .. } => {
                locks.extend(ids.iter().map(|&id| (TreeId(id), TableLock::AccessExclusive)));
            }
            Ddl::AlterTable { table, .. } if self.as_shard_by().is_some() => {
                locks.push((table.id, TableLock::ShareUpdateExclusive))
            }
            Ddl::AlterTable { table, .. } if self.as_split().is_some() => {
                locks.push((table.id, TableLock::AccessShare))
            }
            Ddl::AlterTable { table, others, parts, .. } => {
                let changed = std::iter::once(table).chain(parts);
                locks.extend(changed.map(|table| (table.id, TableLock::AccessExclusive)));
                locks.extend(others.iter().map(|other| (other.id, TableLock::ShareRowExclusive)));
            }
            Ddl::RewriteType(change) => {
                locks.extend(change.tables.iter().map(|table| (table.id, TableLock::AccessExclusive)));
            }
            Ddl::AlterDomain { columns, .. } => {
                locks.extend(columns.iter().map(|(table, _)| (table.id, TableLock::ShareRowExclusive)));
            }
            Ddl::CreateTable(new) => {
                locks.extend(locks_of_new(new));
            }
            Ddl::CreateView(_)
            | Ddl::AlterView(..)
            | Ddl::DropView { .. }
            | Ddl::CreateSequence(_)
            | Ddl::Schema(_)
            | Ddl::Function(_)
            | Ddl::Comment(..)
            | Ddl::Extension(_)
            | Ddl::Text(_)
            | Ddl::SetLocale(_)
            | Ddl::CreateRange { .. }
            | Ddl::CreateType(_)
            | Ddl::AlterType(_)
            | Ddl::DropTypes { .. }
            | Ddl::Nothing(_) => {}
        }
        locks
    }

    /// The object whose new definition it has made from the old one while it was bound (DDL4).
    pub(super) fn replaced_object(&self) -> Option<u32> {
        match self {
            Ddl::AlterType(ty) | Ddl::AlterDomain { domain: ty, .. } => Some(ty.id),
            Ddl::RewriteType(change) => Some(change.ty.id),
            Ddl::AlterView(view, _) => Some(view.id),
            Ddl::Text(super::TextChange::Alter(object)) => Some(object.id),
            Ddl::Function(FunctionChange::Alter(function, _)) => Some(function.id),
            _ => None,
        }
    }

    /// The tables that it changes.
    pub fn tables(&self) -> Vec<&Arc<Table>> {
        match self {
            Ddl::DropTable { tables, .. }
            | Ddl::Access { tables, .. }
            | Ddl::Truncate { tables, .. }
            | Ddl::Schema(SchemaChange::Drop { tables, .. }) => tables.iter().collect(),
            Ddl::CreateIndex(indexes) => indexes.iter().map(|it| &it.0).collect(),
            Ddl::DropIndex(indexes) | Ddl::DropIndexCascade(indexes) | Ddl::Reindex { indexes, .. } => {
                indexes.iter().map(|(table, _)| table).collect()
            }
            Ddl::AlterTable { table, others, parts, .. } => {
                std::iter::once(table).chain(others).chain(parts).collect()
            }
            Ddl::AlterSequence(_, table) => table.iter().collect(),
            Ddl::RewriteType(change) => change.tables.iter().collect(),
            Ddl::AlterDomain { columns, .. } => columns.iter().map(|it| &it.0).collect(),
            Ddl::CreateTable(new) => new.touched.iter().collect(),
            Ddl::CreateView(_)
            | Ddl::AlterView(..)
            | Ddl::DropView { .. }
            | Ddl::CreateSequence(_)
            | Ddl::Schema(_)
            | Ddl::Function(_)
            | Ddl::Comment(..)
            | Ddl::Extension(_)
            | Ddl::Text(_)
            | Ddl::SetLocale(_)
            | Ddl::CreateRange { .. }
            | Ddl::CreateType(_)
            | Ddl::AlterType(_)
            | Ddl::DropTypes { .. }
            | Ddl::DropSequence { .. }
            | Ddl::Nothing(_) => Vec::new(),
        }
    }
}
