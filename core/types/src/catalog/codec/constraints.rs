//! A table's foreign keys, and what its columns and indexes have from version 2 of its row on. The layout is in the head of [`super`].

use super::{Reader, Writer, damaged};
use crate::catalog::{Action, Column, ForeignKey, Index, Table};
use orrery_base::Result;

/// Appends what version 2 has after version 1.
pub fn encode(out: &mut Writer, columns: &[Column], indexes: &[Index], foreign_keys: &[ForeignKey]) {
    out.list(columns, |out, column| {
        out.bits(&[column.hidden, column.domain.is_some(), column.is_virtual]);
        column.domain.iter().for_each(|domain| out.u32(*domain));
        out.opt(column.generated.as_ref(), Writer::definition);
        out.datum(&column.missing);
    });
    out.list(indexes, |out, index| {
        out.opt(index.predicate.as_ref(), Writer::definition);
        out.ordinals(&index.include);
    });
    out.list(foreign_keys, |out, key| {
        let ForeignKey {
            name,
            columns,
            target,
            target_columns,
            match_full,
            on_delete,
            on_update,
            delete_columns,
            deferrable,
            deferred,
            unchecked,
            skips_check: _,
            skips_actions: _,
            not_enforced: _,
            comparison: _,
        } = key;
        out.name(name);
        out.ordinals(columns);
        out.u32(*target);
        out.ordinals(target_columns);
        out.bool(*match_full);
        out.0.push(action_tag(*on_delete));
        out.0.push(action_tag(*on_update));
        out.ordinals(delete_columns);
        out.bool(*deferrable);
        out.0.push(u8::from(*deferred) | u8::from(*unchecked) << 1);
    });
}

/// The other way round, into a table that has its version 1.
pub fn decode(input: &mut Reader<'_>, table: &mut Table) -> Result<()> {
    let columns = input.list(|input| {
        let [hidden, has_domain, is_virtual] = input.bits()?;
        let domain = if has_domain { Some(input.u32()?) } else { None };
        if is_virtual && !hidden {
            return Err(damaged());
        }
        Ok(((hidden, is_virtual), domain, input.opt(Reader::definition)?, input.datum()?))
    })?;
    if columns.len() != table.columns.len() {
        return Err(damaged());
    }
    for (column, (flags, domain, generated, missing)) in table.columns.iter_mut().zip(columns) {
        ((column.hidden, column.is_virtual), column.domain) = (flags, domain);
        column.is_of_dropped_index = column.hidden && column.name.starts_with(super::OF_DROPPED_INDEX);
        column.generated = generated;
        column.missing = missing;
    }
    let indexes = input.list(|input| Ok((input.opt(Reader::definition)?, input.ordinals()?)))?;
    if indexes.len() != table.indexes.len() {
        return Err(damaged());
    }
    for (index, (predicate, include)) in table.indexes.iter_mut().zip(indexes) {
        index.predicate = predicate;
        index.include = include;
    }
    table.foreign_keys = input.list(|input| {
        let mut key = ForeignKey {
            name: input.name()?,
            columns: input.ordinals()?,
            target: input.u32()?,
            target_columns: input.ordinals()?,
            match_full: input.bool()?,
            on_delete: action(input.u8()?)?,
            on_update: action(input.u8()?)?,
            delete_columns: input.ordinals()?,
            deferrable: input.bool()?,
            deferred: false,
            unchecked: false,
            skips_check: false,
            skips_actions: false,
            not_enforced: false,
            comparison: Default::default(),
        };
        let when = input.u8()?;
        if when > 3 {
            return Err(damaged());
        }
        (key.deferred, key.unchecked) = (when & 1 != 0, when & 2 != 0);
        Ok(key)
    })?;
    Ok(())
}

fn action_tag(action: Action) -> u8 {
    match action {
        Action::NoAction => 0,
        Action::Restrict => 1,
        Action::Cascade => 2,
        Action::SetNull => 3,
        Action::SetDefault => 4,
    }
}

fn action(tag: u8) -> Result<Action> {
    Ok(match tag {
        0 => Action::NoAction,
        1 => Action::Restrict,
        2 => Action::Cascade,
        3 => Action::SetNull,
        4 => Action::SetDefault,
        _ => return Err(damaged()),
    })
}
