//! What the catalog says about a table, in MySQL's terms.

use super::collation::{Collation, Rules};
use super::marks::Mark;
use super::value::{Class, quoted};
use super::{Translator, refusal};
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::{Catalog, Column, Table, UserTypeKind, quoted_end};
use orrery_types::{SqlType, names};
use sqlparser::ast::ObjectName;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The longest name that the engine keeps.
pub(super) const NAME_BYTES_MAX: usize = 63;

/// A name that the engine keeps whole. A long one ends in a hash, so that different names stay different.
pub(super) fn short_name(name: &str) -> String {
    if name.len() <= NAME_BYTES_MAX {
        return name.to_owned();
    }
    format!("{}~{:016x}", names::cut(name, NAME_BYTES_MAX - 17), fnv(name))
}

/// FNV-1a. It is part of stored names, so it must never change.
pub(super) fn fnv(text: &str) -> u64 {
    text.bytes()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
}

/// MySQL's indexes are named within their table, and the engine's within the schema.
pub(super) fn index_name(table: &str, index: &str) -> String {
    short_name(&format!("{index}@{table}"))
}

/// The inverse of [`index_name`].
pub(super) fn shown_index_name(stored: &str) -> &str {
    names::last(stored).split('@').next().unwrap_or_default()
}

pub(super) fn class_of(table: &Table, column: &Column) -> Class {
    let precision = column.modifier.and_then(orrery_types::Typmod::digits).map_or(6, |digits| digits as u8);
    let rules = column.declared.collation.as_deref().and_then(Rules::named).unwrap_or(Rules::Exact);
    match class_of_type(column.assigned(), rules) {
        Class::Integer if Mark::of(table, column).any(Mark::is_unsigned_integer) => Class::Unsigned,
        Class::Enum { id, .. } => {
            let of_labels = |mark| if let Mark::Labels(rules) = mark { Some(rules) } else { None };
            Class::Enum {
                id,
                rules: Mark::of(table, column).find_map(of_labels).unwrap_or(Rules::Insensitive),
            }
        }
        Class::DateTime { .. } => Class::DateTime { precision },
        Class::Time { .. } => Class::Time { precision },
        class => class,
    }
}

pub(super) fn class_of_type(ty: SqlType, rules: Rules) -> Class {
    match ty {
        SqlType::Bool => Class::Truth,
        SqlType::Int2 | SqlType::Int4 | SqlType::Int8 => Class::Integer,
        SqlType::Float4 => Class::Float,
        SqlType::Float8 => Class::Double,
        SqlType::Decimal { scale, .. } => Class::decimal(scale),
        SqlType::Typmod(modifier) => match (class_of_type(ty.base(), rules), modifier.parts()) {
            (Class::Numeric, (_, _, scale @ 0..=30)) => Class::decimal(scale as u8),
            (class, _) => class,
        },
        SqlType::Numeric => Class::Numeric,
        SqlType::Text | SqlType::Varchar(_) | SqlType::Char(_) | SqlType::Name => {
            Class::Text(Collation::of_column(rules))
        }
        SqlType::Enum(id) => Class::Enum { id, rules },
        SqlType::Bytea => Class::Bytes,
        SqlType::Date => Class::Date,
        SqlType::Timestamp | SqlType::Timestamptz => Class::DateTime { precision: 6 },
        SqlType::Time => Class::Time { precision: 6 },
        SqlType::Json | SqlType::Jsonb => Class::Json,
        _ => Class::Other,
    }
}

/// The quoted name and the labels of an enumerated type.
pub(super) fn enumeration(catalog: &Catalog, id: u32) -> Result<(String, &[String])> {
    match catalog.types.get(&id).map(|ty| (&ty.name, &ty.kind)) {
        Some((name, UserTypeKind::Enum(labels))) => Ok((sql_name(catalog, name), labels)),
        _ => Err(Error::new(SqlState::UNDEFINED_OBJECT, format!("there is no enumerated type {id}"))),
    }
}

/// The text of a column's default, if that is a constant.
pub(super) fn constant_default(column: &Column) -> Option<String> {
    let code = column.default.as_ref()?.code();
    if !code.starts_with('\'') {
        return code.parse::<f64>().is_ok().then(|| code.to_owned());
    }
    let (constant, cast) = code.split_at(quoted_end(code.as_bytes(), 0));
    let is_cast = |character: char| character.is_alphanumeric() || ":\\ (),".contains(character);
    cast.chars().all(is_cast).then(|| constant[1..constant.len() - 1].replace("''", "'"))
}

/// How the engine's SQL names what is stored under `stored`.
pub(super) fn sql_name(catalog: &Catalog, stored: &str) -> String {
    orrery_types::catalog::visible_name(catalog, stored)
}

pub(super) fn last_name(name: &ObjectName) -> Result<&str> {
    Ok(&name.0.last().and_then(|part| part.as_ident()).ok_or_else(|| refusal(name))?.value)
}

/// The names of columns are compared without their case.
pub(super) fn is_same_name(left: &str, right: &str) -> bool {
    left.eq_ignore_ascii_case(right) || !left.is_ascii() && left.to_lowercase() == right.to_lowercase()
}

/// The ordinal of a column. Errors: 42703.
pub(super) fn ordinal(table: &Table, name: &str) -> Result<usize> {
    let found = table
        .column(name)
        .or_else(|| Some(table.visible().find(|(_, column)| is_same_name(&column.name, name))?.0));
    found.ok_or_else(|| unknown_column(name))
}

pub(super) fn unknown_column(name: &str) -> Error {
    Error::new(SqlState::UNDEFINED_COLUMN, format!("Unknown column '{name}'"))
}

/// The ordinal of the AUTO_INCREMENT column.
pub(super) fn counter(table: &Table) -> Option<usize> {
    let is_serial =
        |column: &Column| column.default.as_ref().is_some_and(|default| default.serial_sequence().is_some());
    table
        .visible()
        .find(|(_, column)| column.identity.is_some() || is_serial(column))
        .map(|(ordinal, _)| ordinal)
}

/// The columns of the primary key, and then those of each unique index. Errors: 0A000 for an index that MySQL could not have.
pub(super) fn unique_keys(table: &Table) -> Result<Vec<Vec<usize>>> {
    let mut keys = Vec::from_iter(Some(table.identifying_columns()).filter(|key| !key.is_empty()));
    for index in table.indexes.iter().filter(|index| index.unique) {
        let key = table.declared_keys(index);
        if index.predicate.is_some()
            || index.nulls_equal
            || key.iter().any(|&ordinal| table.columns[ordinal].hidden)
        {
            return Err(refusal("an upsert into a table with a partial or computed unique index"));
        }
        if !keys.contains(&key) {
            keys.push(key);
        }
    }
    // InnoDB tries the keys without NULLs first.
    keys.sort_by_key(|key| key.iter().any(|&ordinal| !table.columns[ordinal].not_null));
    Ok(keys)
}

/// The quoted names of columns, with commas.
pub(super) fn column_list(table: &Table, ordinals: &[usize]) -> String {
    Vec::from_iter(ordinals.iter().map(|&ordinal| quoted(&table.columns[ordinal].name))).join(", ")
}

/// A table's name as a client wrote it.
#[derive(Clone, Copy)]
pub(super) struct Written<'n> {
    /// `None` for the current database, which stands for the search path.
    pub(super) schema: Option<&'n str>,
    pub(super) name: &'n str,
}

impl Written<'_> {
    pub(super) fn sql(self) -> String {
        self.schema.map_or_else(String::new, |schema| quoted(schema) + ".") + &quoted(self.name)
    }
}

impl<'a> Translator<'a> {
    pub(super) fn written<'n>(&self, name: &'n ObjectName) -> Result<Written<'n>> {
        let schema = match name.0.as_slice() {
            [_] => None,
            [schema, _] => schema
                .as_ident()
                .map(|schema| schema.value.as_str())
                .filter(|schema| *schema != self.cx.database),
            _ => return Err(refusal(name)),
        };
        Ok(Written { schema, name: last_name(name)? })
    }

    /// The stored name of a table or a view.
    pub(super) fn find(&self, written: Written<'_>) -> Option<String> {
        let catalog = self.catalog;
        let name = names::cut(written.name, NAME_BYTES_MAX);
        let candidates = match written.schema {
            Some("public") => vec![name.to_owned()],
            Some(schema) => vec![names::stored_in(catalog.schema(schema)?, name)],
            None => {
                let temporary = catalog.temporary.as_ref().map(|prefix| format!("{prefix}{name}"));
                let path = catalog
                    .searched(catalog.viewer.current, catalog.path.as_ref())
                    .unwrap_or_else(|| vec![None]);
                let lasting = path
                    .into_iter()
                    .map(|schema| schema.map_or_else(|| name.to_owned(), |id| names::stored_in(id, name)));
                temporary.into_iter().chain(lasting).collect()
            }
        };
        candidates
            .into_iter()
            .find(|stored| catalog.table(stored).is_some() || catalog.view(stored).is_some())
    }

    /// Errors: 42P01; 0A000 for a view.
    pub(super) fn table(&self, written: Written<'_>) -> Result<&'a Arc<Table>> {
        let stored = self.find(written).ok_or_else(|| self.unknown_table(written))?;
        self.catalog.table(&stored).ok_or_else(|| refusal(&format!("this use of the view {}", written.name)))
    }

    /// [`Translator::table`] for a statement that changes its rows or its definition. Errors: 55000 under the session's own READ lock.
    pub(super) fn table_to_change(&self, written: Written<'_>) -> Result<&'a Arc<Table>> {
        let table = self.table(written)?;
        if self.session.locks.iter().any(|lock| lock.id == table.id.0 && !lock.is_exclusive) {
            let message =
                format!("Table '{}' was locked with a READ lock and can't be updated", written.name);
            return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        Ok(table)
    }

    pub(super) fn unknown_table(&self, written: Written<'_>) -> Error {
        let schema = written.schema.unwrap_or(self.cx.database);
        Error::new(SqlState::UNDEFINED_TABLE, format!("Table '{schema}.{}' doesn't exist", written.name))
    }

    pub(super) fn name_of(&self, table: &Table) -> String {
        sql_name(self.catalog, &table.name)
    }
}

/// The ids of the tables among `relations`, and of those that its views read.
pub(crate) fn tables_below(catalog: &Catalog, relations: &BTreeSet<u32>) -> BTreeSet<u32> {
    let mut found = BTreeSet::new();
    let mut pending = Vec::from_iter(relations.iter().copied());
    while let Some(id) = pending.pop() {
        if found.insert(id)
            && let Some(view) = catalog.name_by_id(id).and_then(|name| catalog.view(name))
        {
            pending.extend(&view.depends);
        }
    }
    found.retain(|id| catalog.table_by_id(*id).is_some());
    found
}
