//! FOREIGN KEY.

use crate::bind::definitions::DdlBinder;
use crate::bind::definitions::ddl::free_name;
use crate::bind::definitions::materialized::is_materialized;
use crate::bind::queries::scope::no_table;
use crate::ddl::NewTable;
use orrery_base::{Error, Result, SqlState, TreeId};
use orrery_expr::functions::extras;
use orrery_parse::ast::{Constraint, Name, References};
use orrery_types::catalog::{
    Action, Catalog, CatalogFormat, Column, ForeignKey, Index, KeyComparison, Table, is_temporary,
};
use orrery_types::{SqlType, names};
use std::sync::Arc;

/// The id of a table that is being made: what a foreign key to itself refers to until it has one.
pub(crate) const ITSELF: u32 = 0;

impl DdlBinder<'_, '_> {
    /// Errors: 42809 for a materialized view; 42P16 where a temporary table and one that is none are to be tied.
    fn check_referable(&self, table: &str, target: &Table, name: &Name) -> Result<()> {
        if is_materialized(self.catalog, &target.name) {
            let message = format!("referenced relation \"{}\" is not a table", name.own().text);
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message));
        }
        if is_temporary(&target.name) != is_temporary(table) {
            let kind = if is_temporary(table) { "temporary" } else { "permanent" };
            let message = format!("constraints on {kind} tables may reference only {kind} tables");
            return Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message));
        }
        Ok(())
    }

    /// Errors: 42830 where not all partitions of a referenced table have the key; 0A000 for a table that refers to what it is a part of.
    fn check_parts(&self, table: &NewTable, target: &Table, key: &[usize], name: &Name) -> Result<()> {
        let same =
            |columns: &[usize]| columns.len() == key.len() && columns.iter().all(|it| key.contains(it));
        let is_it = |index: &&Index| index.is_referable() && same(&target.declared_keys(index));
        let is_complete = same(&target.primary_key) && self.catalog.is_complete(target, None)
            || target.indexes.iter().filter(is_it).any(|index| self.catalog.is_complete(target, Some(index)));
        if !is_complete {
            let shown = names::last(&target.name);
            let message =
                format!("there is no unique constraint matching given keys for referenced table \"{shown}\"");
            return Err(Error::new(SqlState::INVALID_FOREIGN_KEY, message).at(name.at));
        }
        let own = self.catalog.table_by_id(table.id);
        let above = own.map_or_else(Vec::new, |own| self.catalog.partition_line(own));
        let mut parents = table.inheritance.parents.iter().filter_map(|id| self.catalog.table_by_id(*id));
        let is_above = above.iter().any(|it| it.id == target.id)
            || parents.any(|it| self.catalog.partition_line(it).iter().any(|it| it.id == target.id));
        if target.is_partitioned() && is_above {
            return Err(Error::unsupported("a partition that refers to its table").at(name.at));
        }
        Ok(())
    }

    /// Adds a foreign key to a table. Errors: 42P01, 42703, 42704, 42830, 42804; 0A000 for types that are compared by a cast.
    pub(crate) fn foreign_key(
        &mut self,
        table: &mut NewTable,
        references: &References,
        constraint: &Constraint,
    ) -> Result<()> {
        let &Constraint { deferrable: (deferrable, deferred), has_period, not_enforced, .. } = constraint;
        let References {
            columns,
            table: target_name,
            target_columns,
            match_full,
            on_delete,
            delete_columns,
            on_update,
        } = references;
        let own = referenced(&table.columns, columns)?;
        check_actions(
            &Vec::from_iter(own.iter().map(|&ordinal| &table.columns[ordinal])),
            references,
            has_period,
        )?;
        let names: Vec<&str> = columns.iter().map(|column| column.text.as_str()).collect();
        let name = match constraint.name.as_ref().map(|name| name.text.clone()) {
            Some(name) if table.has_constraint(&name) => {
                let message = format!("constraint \"{name}\" for relation \"{}\" already exists", table.name);
                return Err(Error::new(SqlState::DUPLICATE_OBJECT, message));
            }
            Some(name) => name,
            None => free_name(&table.name, &names, "fkey", |name| table.has_constraint(name)),
        };
        let is_itself = *self.names.stored(&target_name.text) == *table.name
            || self
                .names
                .temporary_name_if(is_temporary(&table.name), target_name)
                .is_ok_and(|name| name.text == table.name);
        if is_itself && table.inheritance.partitioning.is_some() {
            return Err(Error::unsupported("partitioned table that refers to itself").at(target_name.at));
        }
        let (target, target_columns) = if is_itself {
            let indexes = table
                .indexes
                .iter()
                .map(|index| index.clone().into_index(TreeId(table.id), CatalogFormat::NEWEST))
                .collect();
            let itself = Table {
                name: table.name.clone(),
                columns: table.columns.clone(),
                primary_key: table.primary_key.clone(),
                indexes,
                ..Table::default()
            };
            (table.id, key_of(&itself, target_columns, has_period)?)
        } else {
            let stored = self.names.stored(&target_name.text);
            let target = self.catalog.table(&stored).ok_or_else(|| no_table(target_name))?;
            self.check_referable(&table.name, target, target_name)?;
            let found = key_of(target, target_columns, has_period)?;
            self.names.access.require_references(target, &found)?;
            self.check_parts(table, target, &found, target_name)?;
            table.referred.extend(self.catalog.leaves(target));
            (target.id.0, found)
        };
        if own.len() != target_columns.len() {
            let message = "number of referencing and referenced columns for foreign key disagree";
            return Err(Error::new(SqlState::INVALID_FOREIGN_KEY, message));
        }
        let other = self.catalog.table_by_id(target).filter(|_| target != table.id);
        let columns_of_target = other.map_or(&table.columns, |other| &other.columns);
        let pairs = own
            .iter()
            .zip(&target_columns)
            .map(|(&from, &to)| (&table.columns[from], &columns_of_target[to]));
        let comparison = key_comparison(self.catalog, &name, pairs, has_period)?;
        let delete_columns = set_on_delete(table, delete_columns, &own)?;
        table.foreign_keys.push(ForeignKey {
            name,
            columns: own,
            target,
            target_columns,
            match_full: *match_full,
            on_delete: *on_delete,
            on_update: *on_update,
            delete_columns,
            deferrable,
            deferred,
            unchecked: not_enforced,
            skips_check: not_enforced,
            skips_actions: not_enforced,
            not_enforced,
            comparison,
        });
        Ok(())
    }

    /// The tables that have a constraint of this name, in the schema that is written or the first one of the path that has any.
    fn tables_with_constraint(&self, name: &Name, own: &str) -> Vec<&Arc<Table>> {
        let in_schema = |id: Option<u32>| id.map_or_else(String::new, |id| names::stored_in(id, ""));
        let mut prefixes: Vec<String> = match names::split_written(&name.text) {
            Some(_) => vec![names::prefix_of(&self.names.stored(&name.text)).to_owned()],
            None => self.names.path().unwrap_or_else(|| vec![None]).into_iter().map(in_schema).collect(),
        };
        if names::split_written(&name.text).is_none() {
            prefixes.splice(0..0, self.catalog.temporary.iter().map(|it| it.to_string()));
        }
        let of_schema = |prefix: &String| {
            let tables = self.catalog.tables.values().filter(|it| names::prefix_of(&it.name) == *prefix);
            let found: Vec<_> = tables.filter(|it| it.constraint_named(own).is_some()).collect();
            Some(found).filter(|it| !it.is_empty())
        };
        prefixes.iter().find_map(of_schema).unwrap_or_default()
    }

    /// The foreign keys that SET CONSTRAINTS names. Errors: 42704; 42809 for those that are not deferrable.
    pub(crate) fn named_constraints(&self, names: &[Name]) -> Result<Vec<(u32, String)>> {
        let mut found = Vec::new();
        for name in names {
            let own = name.own().text;
            let tables = self.tables_with_constraint(name, &own);
            let (before, mut exists) = (found.len(), false);
            for (table, trigger) in self.catalog.triggers().filter(|it| it.1.name == own) {
                exists |= trigger.kind.constraint.is_some();
                found.extend(trigger.kind.constraint.filter(|it| it.0).map(|_| (table, own.clone())));
            }
            for table in tables {
                exists = true;
                let is_key = |key: &&ForeignKey| names::last(&key.name) == own && key.deferrable;
                let keys = table.foreign_keys.iter().filter(is_key);
                found.extend(keys.map(|key| (table.id.0, key.name.clone())));
                let is_it = |index: &&Index| names::last(&index.name) == own && index.timing.0;
                let unique = table.indexes.iter().filter(is_it);
                found.extend(unique.clone().map(|index| (table.id.0, index.name.clone())));
                if table.is_partitioned() {
                    let parts = self.catalog.descendants(table);
                    let of_part = |part: &Arc<Table>, index: &Index| {
                        Some((part.id.0, part.indexes[part.index_like(table, index)?].name.clone()))
                    };
                    let all =
                        unique.flat_map(|index| parts.iter().filter_map(move |part| of_part(part, index)));
                    found.extend(all);
                }
            }
            if found.len() > before {
                continue;
            }
            let (state, what) = if exists {
                (SqlState::WRONG_OBJECT_TYPE, "is not deferrable")
            } else {
                (SqlState::UNDEFINED_OBJECT, "does not exist")
            };
            return Err(Error::new(state, format!("constraint \"{own}\" {what}")));
        }
        Ok(found)
    }
}

/// The ordinals of the columns a foreign key names.
fn referenced(columns: &[Column], names: &[Name]) -> Result<Vec<usize>> {
    let ordinal = |name: &Name| {
        columns.iter().position(|column| !column.hidden && column.name == name.text).ok_or_else(|| {
            let message =
                format!("column \"{}\" referenced in foreign key constraint does not exist", name.text);
            Error::new(SqlState::UNDEFINED_COLUMN, message)
        })
    };
    names.iter().map(ordinal).collect()
}

/// The ordinals of the referenced columns, or without names those of the primary key.
fn key_of(target: &Table, names: &[Name], has_period: bool) -> Result<Vec<usize>> {
    let refuse = |state, what: &str| {
        Err(Error::new(state, format!("{what} for referenced table \"{}\"", names::last(&target.name))))
    };
    let wanted = match target.primary_index() {
        _ if !names.is_empty() => referenced(&target.columns, names)?,
        Some(index) => target.declared_keys(index),
        None => target.primary_key.clone(),
    };
    if wanted.is_empty() {
        return refuse(SqlState::UNDEFINED_OBJECT, "there is no primary key");
    }
    let same = |key: &[usize]| {
        key.len() == wanted.len()
            && key.iter().all(|column| wanted.contains(column))
            && (!has_period || key.last() == wanted.last())
    };
    let mut fitting = target.indexes.iter().filter(|index| {
        index.is_key()
            && index.predicate.is_none()
            && index.declared.has_period == has_period
            && same(&target.declared_keys(index))
    });
    if !has_period && same(&target.primary_key) || fitting.clone().any(Index::is_referable) {
        return Ok(wanted);
    }
    match fitting.next() {
        Some(_) => {
            refuse(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "cannot use a deferrable unique constraint")
        }
        None => refuse(SqlState::INVALID_FOREIGN_KEY, "there is no unique constraint matching given keys"),
    }
}

/// Refuses an action that would write to a generated column or cut a period.
fn check_actions(columns: &[&Column], references: &References, has_period: bool) -> Result<()> {
    super::keys::refuse_virtual(columns.iter().copied(), "foreign key constraints")?;
    let is_generated = columns.iter().any(|column| column.generated.is_some());
    for (event, action) in [("UPDATE", references.on_update), ("DELETE", references.on_delete)] {
        if has_period && action != Action::NoAction {
            return Err(Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                format!("unsupported ON {event} action for foreign key constraint using PERIOD"),
            ));
        }
        if is_generated
            && matches!(
                (event, action),
                (_, Action::SetNull | Action::SetDefault) | ("UPDATE", Action::Cascade)
            )
        {
            return Err(Error::new(
                SqlState::SYNTAX_ERROR,
                format!("invalid ON {event} action for foreign key constraint containing generated column"),
            ));
        }
    }
    Ok(())
}

/// How a foreign key compares each referencing column with its referenced one. Errors: 42804, 0A000.
pub(crate) fn key_comparison<'c>(
    catalog: &Catalog,
    constraint: &str,
    pairs: impl Iterator<Item = (&'c Column, &'c Column)>,
    has_period: bool,
) -> Result<KeyComparison> {
    let mut languages = Vec::new();
    for (from, to) in pairs {
        comparable(constraint, from, to)?;
        let language = crate::system::collations::equality_language(catalog, to)?;
        if language.is_some() && (has_period || matches!(to.ty.element().unwrap_or(to.ty), SqlType::Char(_)))
        {
            return Err(Error::unsupported(
                "a nondeterministic collation in a foreign key with PERIOD or char(n)",
            ));
        }
        languages.push(language);
    }
    Ok(if has_period {
        KeyComparison::Period
    } else if languages.iter().any(Option::is_some) {
        KeyComparison::Collated(languages)
    } else {
        KeyComparison::Exact
    })
}

/// Whether both are integers, both texts, or of one type.
pub(crate) fn is_of_one_family(a: SqlType, b: SqlType) -> bool {
    let is_integer = |ty| matches!(ty, SqlType::Int2 | SqlType::Int4 | SqlType::Int8);
    let is_text = |ty: SqlType| matches!(ty.base(), SqlType::Text | SqlType::Char(_));
    a == b || is_integer(a) && is_integer(b) || is_text(a) && is_text(b)
}

/// Errors: 42804 unless values of the two columns can be compared; 0A000 if one value may equal several of the other column, or if
/// the time zone has a say.
fn comparable(constraint: &str, from: &Column, to: &Column) -> Result<()> {
    use SqlType::{Date, Float4, Float8, Int2, Int4, Int8, Numeric, Timestamp, Timestamptz};
    let is_exact = match (from.ty.base(), to.ty.base()) {
        _ if is_of_one_family(from.ty, to.ty) => Some(true),
        (Int2 | Int4 | Int8 | Numeric, Numeric)
        | (Int2 | Float4 | Float8, Float4 | Float8)
        | (Int4, Float8)
        | (Date, Timestamp)
        | (Timestamp, Date) => Some(true),
        (SqlType::TextBacked(a), SqlType::TextBacked(b)) => extras::common(a, b).map(|_| true),
        (Int4 | Int8 | Numeric, Float4 | Float8)
        | (Date | Timestamp, Timestamptz)
        | (Timestamptz, Date | Timestamp) => Some(false),
        (a, b) if a == b => Some(false),
        _ => None,
    };
    match is_exact {
        Some(true) => return Ok(()),
        Some(false) => {
            return Err(Error::unsupported(format!("a foreign key from {} to {}", from.ty, to.ty)));
        }
        None => {}
    }
    let detail = format!(
        "Key columns \"{}\" and \"{}\" are of incompatible types: {} and {}.",
        from.name,
        to.name,
        from.ty.base_name(),
        to.ty.base_name()
    );
    let message = format!("foreign key constraint \"{constraint}\" cannot be implemented");
    Err(Error::new(SqlState::DATATYPE_MISMATCH, message).with_detail(detail))
}

/// The tables that TRUNCATE empties: with CASCADE those that refer to them, too. Errors: 0A000 (as PostgreSQL's) when one
/// refers to them and is not truncated with them.
pub(crate) fn truncated(catalog: &Catalog, named: Vec<Arc<Table>>, cascade: bool) -> Result<Vec<Arc<Table>>> {
    let mut all = named;
    let mut at = 0;
    while at < all.len() {
        let line = catalog.partition_line(&all[at]);
        for other in catalog.tables_around(line.iter().map(|it| it.id)) {
            let refers = other.foreign_keys.iter().any(|key| line.iter().any(|it| it.id.0 == key.target));
            if !refers || all.iter().any(|known| known.id == other.id) {
                continue;
            }
            if !cascade {
                let message = "cannot truncate a table referenced in a foreign key constraint";
                let detail = format!("Table \"{}\" references \"{}\".", other.name, all[at].name);
                let hint = format!(
                    "Truncate table \"{}\" at the same time, or use TRUNCATE ... CASCADE.",
                    other.name
                );
                return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                    .with_detail(detail)
                    .with_hint(hint));
            }
            all.push(other.clone());
        }
        at += 1;
    }
    Ok(all)
}

/// The columns that ON DELETE SET NULL or SET DEFAULT names. Errors: 42703, 42P10.
fn set_on_delete(table: &NewTable, delete_columns: &[Name], own: &[usize]) -> Result<Vec<usize>> {
    let delete_columns = referenced(&table.columns, delete_columns)?;
    if let Some(stray) = delete_columns.iter().find(|column| !own.contains(column)) {
        let message = format!(
            "column \"{}\" referenced in ON DELETE SET action must be part of foreign key",
            table.columns[*stray].name
        );
        return Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message));
    }
    Ok(delete_columns)
}
