//! The constraints of CREATE TABLE as PostgreSQL makes them: equal keys once, and foreign keys after the keys that they may refer to.

use orrery_parse::ast::{Constraint, ConstraintKind, Name};

/// A key that says what an earlier one says, or the primary key, is left out. It passes its name on if the other has none.
pub(super) fn in_order(constraints: &[Constraint]) -> Vec<Constraint> {
    let mut all = constraints.to_vec();
    all.sort_by_key(|it| match it.kind {
        ConstraintKind::PrimaryKey(..) => 0,
        ConstraintKind::ForeignKey(_) => 2,
        _ => 1,
    });
    let mut kept: Vec<Constraint> = Vec::with_capacity(all.len());
    for constraint in all {
        let is_unique = matches!(constraint.kind, ConstraintKind::Unique(_));
        match kept.iter_mut().find(|known| is_unique && key_of(known) == key_of(&constraint)) {
            Some(known) if known.name.is_none() => known.name = constraint.name,
            // Two that have names stay two, since later statements may name either.
            Some(_) if constraint.name.is_none() => {}
            _ => kept.push(constraint),
        }
    }
    kept
}

/// Its columns, those that it includes, whether NULLs are equal, when it is checked, and whether it has a period.
type Key<'a> = (Vec<&'a str>, Vec<&'a str>, bool, (bool, bool), bool);

fn key_of(constraint: &Constraint) -> Option<Key<'_>> {
    fn texts(names: &[Name]) -> Vec<&str> {
        names.iter().map(|name| name.text.as_str()).collect()
    }
    match &constraint.kind {
        ConstraintKind::PrimaryKey(columns, include) => {
            Some((texts(columns), texts(include), false, constraint.deferrable, constraint.has_period))
        }
        ConstraintKind::Unique(key) => Some((
            texts(&key.columns),
            texts(&key.include),
            key.nulls_equal,
            constraint.deferrable,
            constraint.has_period,
        )),
        _ => None,
    }
}
