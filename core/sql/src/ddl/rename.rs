//! ALTER TABLE … RENAME and SET SCHEMA: names change, and in the texts that have them.

use super::apply::Change;
use crate::bind::{Alter, still_reads, with_renamed_column, with_renamed_relation};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::Name;
use orrery_types::catalog::{Sequence, Table, View};
use orrery_types::names;
use std::sync::Arc;

impl Change {
    pub(super) fn rename_column(&mut self, table: &Arc<Table>, from: &Name, to: &Name) -> Result<()> {
        let Some(ordinal) = table.column(&from.text) else {
            let message = format!("column \"{}\" does not exist", from.text);
            return Err(Error::new(SqlState::UNDEFINED_COLUMN, message));
        };
        crate::bind::refuse_system_name(to)?;
        if table.column(&to.text).is_some() {
            let message = format!("column \"{}\" of relation \"{}\" already exists", to.text, table.name);
            return Err(Error::new(SqlState::DUPLICATE_COLUMN, message));
        }
        if self.views_of(table, None)?.iter().any(|view| view.text.to_ascii_lowercase().contains("natural")) {
            return Err(Error::unsupported("RENAME COLUMN of a table that a view joins naturally"));
        }
        let renamed = |view: &Arc<View>| with_renamed_column(&self.catalog, view, &from.text, &to.text);
        let views = self.views_of(table, Some(ordinal))?.iter().map(renamed).collect::<Result<Vec<_>>>()?;
        let alter = Alter::new(&self.catalog, table);
        let mut new = (**table).clone();
        for check in &mut new.checks {
            check.expression = alter.renamed(&check.expression, &from.text, &to.text)?;
        }
        for column in &mut new.columns {
            if let Some(text) = &mut column.generated {
                *text = alter.renamed(text, &from.text, &to.text)?;
            }
        }
        for index in &mut new.indexes {
            if let Some(text) = &mut index.predicate {
                *text = alter.renamed(text, &from.text, &to.text)?;
            }
        }
        for placeholder in &mut new.placeholder_indexes {
            placeholder.text = orrery_parse::renamed(&placeholder.text, &from.text, &to.text)?;
        }
        for key in new.inheritance.partitioning.iter_mut().flat_map(|it| &mut it.keys) {
            key.text = alter.renamed(&key.text, &from.text, &to.text)?;
        }
        new.columns[ordinal].name.clone_from(&to.text);
        self.put_altered(new)?;
        views.into_iter().try_for_each(|view| self.put_view(view))
    }

    pub(super) fn rename_table(&mut self, table: &Arc<Table>, to: &Name) -> Result<()> {
        self.check_free(&to.text)?;
        let renamed = |view: &Arc<View>| {
            with_renamed_relation(&self.catalog, view, (table.id.0, &table.name), &to.text)
        };
        let views = self.views_of(table, None)?.iter().map(renamed).collect::<Result<Vec<_>>>()?;
        let mut new = (**table).clone();
        new.name.clone_from(&to.text);
        self.put_altered(new)?;
        self.put_renamed(views)
    }

    /// Views whose texts have another name now. Errors: 0A000 for one that names the relation also in another way.
    pub(super) fn put_renamed(&mut self, views: Vec<View>) -> Result<()> {
        for view in views {
            // A column named with the relation's schema is not found any more.
            if still_reads(&self.catalog, &view).is_err() {
                let what =
                    format!("another name for what the view \"{}\" names this way", names::last(&view.name));
                return Err(Error::unsupported(what));
            }
            self.put_view(view)?;
        }
        Ok(())
    }

    /// Gives a table, its indexes and the sequences of its columns the names that they have in another schema.
    pub(super) fn move_table(&mut self, table: &Arc<Table>, to: &Name) -> Result<()> {
        if to.text == table.name {
            return Ok(());
        }
        let renamed = |view: &Arc<View>| {
            with_renamed_relation(&self.catalog, view, (table.id.0, &table.name), &to.text)
        };
        let views = self.views_of(table, None)?.iter().map(renamed).collect::<Result<Vec<_>>>()?;
        let prefix = names::prefix_of(&to.text);
        let moved = |name: &str| format!("{prefix}{}", names::last(name));
        let mut new = (**table).clone();
        let own = std::iter::once(&mut new.name).chain(&mut new.primary_key_name);
        let placeholder_indexes = new.placeholder_indexes.iter_mut().map(|placeholder| &mut placeholder.name);
        for name in own.chain(new.indexes.iter_mut().map(|index| &mut index.name)).chain(placeholder_indexes)
        {
            *name = moved(name);
            self.check_free(name)?;
        }
        self.put_altered(new)?;
        let of_columns = |it: &&Sequence| it.owner.is_some_and(|owner| owner.0 == table.id.0);
        let sequences: Vec<Sequence> = self.catalog.sequences.values().filter(of_columns).cloned().collect();
        for mut sequence in sequences {
            let Some(name) = sequence.name.as_deref().map(moved) else { continue };
            self.check_free(&name)?;
            sequence.name = Some(name);
            self.put_sequence(sequence)?;
        }
        self.put_renamed(views)
    }
}
