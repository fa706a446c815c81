//! Comments as catalog rows.
//!
//! Invariant CMT1: every comment is on something that is there. Each change of the catalog ends with [`Change::keep_comments`]: comments
//! go with what they are on, and those on indexes and constraints that got another name go with them.

use super::change::Change;
use super::{COMMENTS, codec};
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::{Catalog, CatalogFormat, Commented, CommentedPart, Table};
use orrery_types::names;

impl Change {
    /// Errors: 42704 when what it is on has gone.
    pub(super) fn change_comment(&mut self, on: &Commented, text: Option<String>) -> Result<()> {
        if !is_there(&self.catalog, on) {
            let message = "what the comment is on does not exist any more";
            return Err(Error::new(SqlState::UNDEFINED_OBJECT, message));
        }
        if matches!(on.part, CommentedPart::Policy(_)) {
            self.catalog.format.require(CatalogFormat::V12, "a comment on a policy")?;
        }
        self.put_comment(on, text)
    }

    fn put_comment(&mut self, on: &Commented, text: Option<String>) -> Result<()> {
        let key = codec::encode_commented(on);
        let comments = &mut self.catalog.comments;
        match text {
            Some(text) => {
                self.txn.put(COMMENTS, &key, &codec::encode_comment(&text))?;
                comments.insert(on.clone(), text);
            }
            None if comments.remove(on).is_some() => {
                self.txn.delete(COMMENTS, &key)?;
            }
            None => {}
        }
        Ok(())
    }

    /// Invariant CMT1.
    pub(super) fn keep_comments(&mut self) -> Result<()> {
        if self.catalog.comments.is_empty() {
            return Ok(());
        }
        let mut moved: Vec<(Commented, Option<Commented>)> = Vec::new();
        let on_object = |object| {
            self.catalog
                .comments
                .iter_from(&Commented { object, part: CommentedPart::Whole })
                .take_while(move |it| it.0.object == object)
        };
        // Policies are not in the row of their table.
        let mut changed = self.txn.redefined();
        changed
            .extend(self.before.access.objects.difference(&self.catalog.access.objects).map(|(id, _)| *id));
        for (on, _) in changed.into_iter().flat_map(on_object) {
            let before = self.before.table_by_id(on.object);
            let after = self.catalog.table_by_id(on.object);
            let renamed = before.zip(after).and_then(|(before, after)| new_name(&on.part, before, after));
            if let Some(part) = renamed {
                moved.push((on.clone(), Some(Commented { object: on.object, part })));
            } else if !is_there(&self.catalog, on) {
                moved.push((on.clone(), None));
            }
        }
        // All are taken away before any is put back: two may have changed names.
        let mut put = Vec::new();
        for (from, to) in moved {
            let text = self.catalog.comments.get(&from).cloned();
            self.put_comment(&from, None)?;
            put.extend(to.map(|to| (to, text)));
        }
        put.into_iter().try_for_each(|(to, text)| self.put_comment(&to, text))
    }
}

/// What an index or a constraint is called now, if it is called otherwise.
pub(super) fn new_name(part: &CommentedPart, before: &Table, after: &Table) -> Option<CommentedPart> {
    let (name, is_index) = match part {
        CommentedPart::Index(name) => (name, true),
        CommentedPart::Constraint(name) => (name, false),
        CommentedPart::Whole
        | CommentedPart::Column(_)
        | CommentedPart::Function(_)
        | CommentedPart::Policy(_) => return None,
    };
    // A NOT NULL is found by its own name, whatever schema the stored name has.
    if !is_index
        && names::prefix_of(&before.name) != names::prefix_of(&after.name)
        && let Some(ordinal) = crate::bind::not_null::named(before, name)
    {
        return crate::bind::not_null::name_of(after, ordinal).map(CommentedPart::Constraint);
    }
    let has = if is_index { has_index(after, name) } else { has_constraint(after, name) };
    if has {
        return None;
    }
    let new = if before.primary_key_name.as_ref() == Some(name) {
        after.primary_key_name.clone()
    } else if let Some(index) = before.indexes.iter().find(|it| it.name == *name) {
        after.indexes.iter().find(|it| it.tree == index.tree).map(|it| it.name.clone())
    } else if let Some(placeholder) = before.placeholder_indexes.iter().find(|it| it.name == *name) {
        after.placeholder_indexes.iter().find(|it| it.id == placeholder.id).map(|it| it.name.clone())
    } else if let Some(place) = before.checks.iter().position(|it| it.name == *name) {
        let same = before.checks.len() == after.checks.len();
        same.then(|| after.checks[place].name.clone())
    } else if let Some(ordinal) = crate::bind::not_null::named(before, name) {
        crate::bind::not_null::name_of(after, ordinal)
    } else {
        let place = before.foreign_keys.iter().position(|it| it.name == *name)?;
        let same = before.foreign_keys.len() == after.foreign_keys.len();
        same.then(|| after.foreign_keys[place].name.clone())
    }?;
    Some(if is_index { CommentedPart::Index(new) } else { CommentedPart::Constraint(new) })
}

fn has_index(table: &Table, name: &str) -> bool {
    table.primary_key_name.as_deref() == Some(name) || table.index_names().any(|it| it == name)
}

/// Whether a table has a constraint of this name.
pub(crate) fn has_constraint(table: &Table, name: &str) -> bool {
    table.primary_key_name.as_deref() == Some(name)
        || table.indexes.iter().any(|it| it.is_constraint && it.name == name)
        || table.checks.iter().any(|it| it.name == name)
        || crate::bind::not_null::named(table, name).is_some()
        || table.foreign_keys.iter().any(|it| it.name == name)
}

fn is_there(catalog: &Catalog, on: &Commented) -> bool {
    let Commented { object, part } = on;
    let table = catalog.table_by_id(*object);
    match part {
        CommentedPart::Whole => {
            *object == 0
                || catalog.relation_name(*object).is_some()
                || catalog.types.contains_key(object)
                || catalog.schemas.contains_key(object)
                || catalog.publications.contains_key(object)
                || catalog.text_objects.contains_key(object)
                || catalog.functions.contains_key(object)
        }
        CommentedPart::Function(_) => true,
        CommentedPart::Policy(id) => {
            table.is_some() && catalog.access.of(*object).policies.iter().any(|policy| policy.id == *id)
        }
        CommentedPart::Column(ordinal) => {
            let of_view = || catalog.relation_name(*object).is_some() || catalog.types.contains_key(object);
            table.map_or_else(of_view, |it| it.columns.get(*ordinal).is_some_and(|it| !it.hidden))
        }
        CommentedPart::Index(name) => table.is_some_and(|it| has_index(it, name)),
        CommentedPart::Constraint(name) => match table {
            Some(table) => has_constraint(table, name),
            None => {
                catalog.domains(*object).pop().is_some_and(|it| it.checks.iter().any(|it| it.name == *name))
            }
        },
    }
}
