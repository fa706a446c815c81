//! What version 7 of a table's row adds. The layout is in the head of [`super`].

use super::{Reader, Writer, damaged};
use crate::catalog::declared::DeclaredNotNull;
use crate::catalog::{HashVersion, KeyComparison, Table};
use orrery_base::Result;

impl Table {
    /// Whether its row needs version 7, which catalogs have from format 12 on.
    pub fn needs_format_12(&self) -> bool {
        self.columns.iter().any(|column| {
            column.declared.is_virtual || column.declared.not_null != DeclaredNotNull::default()
        }) || self.indexes.iter().any(|index| {
            let (is_deferrable, _) = index.timing;
            index.declared.is_primary
                || index.declared.has_period
                || index.is_constraint && index.nulls_equal && is_deferrable
        }) || self.checks.iter().any(|check| check.not_enforced)
            || self.foreign_keys.iter().any(|key| key.not_enforced || key.comparison != KeyComparison::Exact)
            || self.inheritance.partitioning.as_ref().is_some_and(|by| {
                by.hash != HashVersion::First
                    || by.keys.iter().any(|key| {
                        key.language.is_some()
                            || key.collation.is_some()
                            || matches!(key.ty, crate::SqlType::Enum(_))
                    })
            })
    }
}

pub(super) fn encode(out: &mut Writer, table: &Table) {
    let word = |out: &mut Writer, word: &Option<String>| out.opt(word.as_ref(), |out, word| out.str(word));
    out.bool(table.declared.is_captured);
    for column in &table.columns {
        let DeclaredNotNull { name, no_inherit, unchecked, is_redeclared } = &column.declared.not_null;
        out.bits(&[column.declared.is_virtual, *no_inherit, *unchecked, *is_redeclared]);
        word(out, name);
    }
    table.indexes.iter().for_each(|index| out.bits(&[index.declared.is_primary, index.declared.has_period]));
    table.checks.iter().for_each(|check| out.bool(check.not_enforced));
    for key in &table.foreign_keys {
        out.bits(&[key.not_enforced, key.comparison == KeyComparison::Period]);
        out.list(
            if let KeyComparison::Collated(languages) = &key.comparison { languages } else { &[] },
            word,
        );
    }
    if let Some(partitioning) = &table.inheritance.partitioning {
        out.bits(&[partitioning.hash != HashVersion::First, partitioning.hash == HashVersion::Presumed]);
        for key in &partitioning.keys {
            word(out, &key.collation);
            word(out, &key.language);
            out.bool(key.is_nondeterministic);
        }
    }
}

pub(super) fn decode(input: &mut Reader<'_>, table: &mut Table) -> Result<()> {
    table.declared.is_captured = input.bool()?;
    for column in &mut table.columns {
        let [is_virtual, no_inherit, unchecked, is_redeclared] = input.bits()?;
        column.declared.is_virtual = is_virtual;
        column.declared.not_null =
            DeclaredNotNull { name: input.opt(Reader::str)?, no_inherit, unchecked, is_redeclared };
    }
    for index in &mut table.indexes {
        [index.declared.is_primary, index.declared.has_period] = input.bits()?;
    }
    for check in &mut table.checks {
        check.not_enforced = input.bool()?;
    }
    for key in &mut table.foreign_keys {
        let [not_enforced, has_period] = input.bits()?;
        let languages = input.list(|input| input.opt(Reader::str))?;
        key.not_enforced = not_enforced;
        key.comparison = match (has_period, languages.len()) {
            (false, 0) => KeyComparison::Exact,
            (true, 0) => KeyComparison::Period,
            (false, count) if count == key.columns.len() => KeyComparison::Collated(languages),
            _ => return Err(damaged()),
        };
    }
    if let Some(partitioning) = &mut table.inheritance.partitioning {
        partitioning.hash = match input.bits()? {
            [false, false] => HashVersion::First,
            [true, false] => HashVersion::Postgres,
            [true, true] => HashVersion::Presumed,
            [false, true] => return Err(damaged()),
        };
        for key in &mut partitioning.keys {
            key.collation = input.opt(Reader::str)?;
            key.language = input.opt(Reader::str)?;
            key.is_nondeterministic = input.bool()?;
        }
    }
    Ok(())
}
