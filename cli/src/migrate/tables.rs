//! The source's tables that hold rows, and how each can be followed. A partition counts as a table.

use super::source::Source;
use super::sql::{Sql, identifier, number, select};
use orrerydb::{Error, Result};
use std::collections::BTreeMap;

/// The relations that `pg_dump` dumps, as `c`.
pub const USER_RELATIONS: &str = "(SELECT c.* FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')) c";

/// By OID.
pub type Tables = BTreeMap<u32, Table>;

pub struct Table {
    /// Qualified and quoted.
    pub name: String,
    pub following: Following,
    /// Without the generated ones, which the target computes.
    pub columns: Vec<Column>,
    /// Quoted.
    pub generated_columns: Vec<String>,
}

pub struct Column {
    /// Quoted.
    pub name: String,
    pub type_name: String,
    pub type_oid: u32,
    pub type_modifier: i32,
    /// It is in the index that identifies rows. No column is if the replica identity is FULL and there is no primary key.
    pub is_key: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Following {
    All,
    /// Without a replica identity, publishing UPDATE or DELETE would make these fail at the source. So it would with
    /// REPLICA IDENTITY FULL and a virtual column, which cannot be published.
    Inserts,
    /// It is unlogged; or it has no replica identity, and a missed DELETE could violate one of its constraints.
    Nothing,
}

/// Those that are selected.
pub fn read(source: &mut Source<'_>) -> Result<Tables> {
    let mut tables = read_all(&mut source.client)?;
    let selected = source.scope()?.relations;
    tables.retain(|oid, _| selected.contains(oid));
    Ok(tables)
}

pub fn read_all(source: &mut dyn Sql) -> Result<Tables> {
    let query = format!(
        "SELECT c.oid, c.oid::regclass,
            CASE WHEN c.relpersistence = 'u' THEN 'nothing'
                WHEN c.relreplident <> 'f' AND k.indrelid IS NOT NULL THEN 'all'
                WHEN c.relreplident = 'f' AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated = 'v') THEN 'all'
                WHEN EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND (indisunique OR indisexclusion)) THEN 'nothing' END,
            a.attname, format_type(a.atttypid, a.atttypmod), a.atttypid, a.atttypmod, a.attnum = ANY (k.indkey[0:k.indnkeyatts - 1]), a.attgenerated
        FROM {USER_RELATIONS}
        LEFT JOIN pg_index k ON k.indrelid = c.oid AND k.indisvalid AND k.indimmediate
            AND CASE c.relreplident WHEN 'i' THEN k.indisreplident WHEN 'n' THEN false ELSE k.indisprimary END
            AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = k.indrelid AND attnum = ANY (k.indkey) AND attgenerated <> '')
        LEFT JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
        WHERE c.relkind = 'r' ORDER BY c.oid, a.attnum"
    );
    let mut tables = Tables::new();
    for [oid, name, following, column, type_name, type_oid, modifier, is_key, generated] in
        select(source, &query)?
    {
        let following = match following.as_str() {
            "all" => Following::All,
            "nothing" => Following::Nothing,
            _ => Following::Inserts,
        };
        let table = tables.entry(number(&oid)?).or_insert(Table {
            name,
            following,
            columns: Vec::new(),
            generated_columns: Vec::new(),
        });
        if !generated.is_empty() {
            table.generated_columns.push(identifier(&column));
        } else if !column.is_empty() {
            let (type_oid, type_modifier) = (number(&type_oid)?, number(&modifier)?);
            table.columns.push(Column {
                name: identifier(&column),
                type_name,
                type_oid,
                type_modifier,
                is_key: is_key == "t",
            });
        }
    }
    Ok(tables)
}

pub fn schema_changed(what: impl std::fmt::Display) -> Error {
    super::refused(format!("the source's schema has changed: {what}"))
        .with_hint("Only changes of partitions are followed. Undo the change, or end this migration with --abort and begin another into an empty target.")
}

impl Table {
    /// What must stay the same throughout the migration.
    pub fn definition(&self) -> String {
        let columns = self
            .columns
            .iter()
            .map(|it| format!("{} {}{}", it.name, it.type_name, if it.is_key { " key" } else { "" }));
        format!("{} {} ({})", self.name, self.following as u8, Vec::from_iter(columns).join(", "))
    }

    /// Its name and column list, for COPY and INSERT.
    pub fn with_columns(&self) -> String {
        match Vec::from_iter(self.columns.iter().map(|it| it.name.as_str())).join(", ") {
            list if list.is_empty() => self.name.clone(),
            list => format!("{} ({list})", self.name),
        }
    }
}
