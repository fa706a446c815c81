//! Binds PRIMARY KEY and UNIQUE constraints.

use super::DdlBinder;
use super::ddl::key_columns;
use crate::bind::binder::BindContext;
use crate::ddl::{NewIndex, NewTable};
use crate::system::collations::equality_language;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{Constraint, ConstraintKind, UniqueKey};
use orrery_text::collation::VERSION;
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Column, Definition, IndexColumn, IndexKind, Table};
use orrery_types::text_backed::TextBacked;

impl DdlBinder<'_, '_> {
    pub(super) fn key_constraint(
        &self,
        table: &mut NewTable,
        constraint: &Constraint,
        key: &UniqueKey,
    ) -> Result<()> {
        let &Constraint { deferrable: timing @ (is_deferrable, _), has_period, at, .. } = constraint;
        let is_primary = matches!(constraint.kind, ConstraintKind::PrimaryKey(..));
        if is_primary && table.has_primary_key() {
            let message = format!("multiple primary keys for table \"{}\" are not allowed", table.name);
            return Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message).at(at));
        }
        if key.nulls_equal && has_period {
            return Err(Error::unsupported("NULLS NOT DISTINCT of a key WITHOUT OVERLAPS").at(at));
        }
        let (what, suffix) = if is_primary { ("primary key", "pkey") } else { ("unique", "key") };
        let ordinals = key_columns(table, &key.columns, what)?;
        let include = key_columns(table, &key.include, what)?;
        refuse_virtual(ordinals.iter().chain(&include).map(|&ordinal| &table.columns[ordinal]), "keys")?;
        let words = Vec::from_iter(
            key.columns.iter().chain(&key.include).filter(|_| !is_primary).map(|column| column.text.as_str()),
        );
        let name = self.relation_name(
            table,
            constraint.name.as_ref().map(|name| name.text.clone()),
            &words,
            suffix,
            at,
        )?;

        let columns = ordinals.iter().copied().map(IndexColumn::new).collect();
        let mut index = NewIndex {
            nulls_equal: key.nulls_equal,
            include,
            timing,
            ..NewIndex::plain(name, columns, !has_period, true)
        };
        index.declared.options = constraint.options.clone();
        index.declared.is_primary = is_primary;
        index.declared.has_period = has_period;
        if has_period {
            index.kind = without_overlaps(&table.columns, &ordinals).map_err(|error| error.at(at))?;
        }
        use_collation_keys(
            self.catalog,
            &Table { columns: table.columns.clone(), ..Table::default() },
            &mut index,
        )?;
        if is_primary {
            ordinals.iter().try_for_each(|&ordinal| super::not_null::imply(&mut table.columns[ordinal]))?;
        }
        // The key of the rows compares by bytes, and is unique at all times.
        if is_primary && !is_deferrable && !has_period && index.hidden.is_empty() {
            table.primary_key = ordinals;
            table.primary_key_name = Some(index.name);
            table.declared.key_include = index.include;
            table.declared.key_options = index.declared.options;
        } else {
            table.columns.extend(index.hidden.iter().cloned());
            table.indexes.push(index);
        }
        Ok(())
    }
}

/// Makes an index hold the collation key of each column that has a nondeterministic collation.
pub(super) fn use_collation_keys(catalog: &Catalog, table: &Table, index: &mut NewIndex) -> Result<()> {
    if !index.kind.is_ordered() && !index.kind.is_exclusion() {
        return Ok(());
    }
    for place in 0..index.columns.len() {
        let names_another = index.declared.keys.get(place).is_some_and(|key| key.collation.is_some());
        let Some(column) = table.columns.get(index.columns[place].ordinal).filter(|_| !names_another) else {
            continue;
        };
        let is_row = matches!(column.ty.element().unwrap_or(column.ty), SqlType::Record(_));
        if is_row
            && index.unique
            && BindContext::unchecked(catalog).binder().has_nondeterministic([&crate::bind::null(column.ty)])
        {
            return Err(Error::unsupported("a key of rows whose fields have a nondeterministic collation"));
        }
        if equality_language(catalog, column)?.is_some() {
            let key = Definition::column(&column.name).collation_key(VERSION);
            index.columns[place].ordinal =
                super::index::hidden(catalog, table, index, key, key_type(column.ty));
        }
    }
    Ok(())
}

/// The type of the collation keys of a text or an array of texts.
pub(crate) fn key_type(ty: SqlType) -> SqlType {
    ty.element().and(SqlType::Text.array()).unwrap_or(SqlType::Text)
}

/// PostgreSQL could not load such a definition. Errors: 0A000.
pub(crate) fn refuse_virtual<'c>(mut columns: impl Iterator<Item = &'c Column>, what: &str) -> Result<()> {
    if !columns.any(|column| column.declared.is_virtual) {
        return Ok(());
    }
    Err(Error::new(
        SqlState::FEATURE_NOT_SUPPORTED,
        format!("{what} on virtual generated columns are not supported"),
    )
    .with_hint("Declare the column STORED."))
}

fn without_overlaps(columns: &[Column], ordinals: &[usize]) -> Result<IndexKind> {
    let &[_, .., last] = ordinals else {
        return Err(Error::new(
            SqlState::SYNTAX_ERROR,
            "constraint using WITHOUT OVERLAPS needs at least two columns",
        ));
    };
    if !matches!(columns[last].ty, SqlType::TextBacked(TextBacked::Range(_) | TextBacked::Multirange(_))) {
        let message = format!(
            "column \"{}\" in WITHOUT OVERLAPS is not a range or multirange type",
            columns[last].name
        );
        return Err(Error::new(SqlState::DATATYPE_MISMATCH, message));
    }
    let operators =
        ordinals.iter().map(|&ordinal| if ordinal == last { "&&" } else { "=" }.to_owned()).collect();
    Ok(IndexKind::Exclusion { method: "gist".to_owned(), operators })
}
