//! ALTER TABLE … RENAME and SET SCHEMA: only names change, since definitions name objects by id.

use super::change::Change;
use crate::bind::print;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::Name;
use orrery_types::catalog::{Sequence, Table};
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
        let mut new = crate::bind::not_null::with_names(&self.catalog, table);
        new.definitions_mut().for_each(|it| it.rename_column(&from.text, &to.text));
        for column in new.columns.iter_mut().filter(|it| it.hidden) {
            if let Some(expression) = &column.generated {
                column.name = print::expression(&self.catalog, expression, print::Style::Script);
            }
        }
        for placeholder in &mut new.placeholder_indexes {
            placeholder.text = orrery_parse::renamed(&placeholder.text, &from.text, &to.text)?;
        }
        new.columns[ordinal].name.clone_from(&to.text);
        self.put_altered(new)
    }

    pub(super) fn rename_table(&mut self, table: &Arc<Table>, to: &Name) -> Result<()> {
        self.check_free(&to.text)?;
        self.put_altered(Table {
            name: to.text.clone(),
            ..crate::bind::not_null::with_names(&self.catalog, table)
        })
    }

    /// Gives a table, its indexes, its constraints and the sequences of its columns the names that they have in another schema.
    pub(super) fn move_table(&mut self, table: &Arc<Table>, to: &Name) -> Result<()> {
        if to.text == table.name {
            return Ok(());
        }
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
        let checks = new.checks.iter_mut().map(|check| &mut check.name);
        for name in checks.chain(new.foreign_keys.iter_mut().map(|key| &mut key.name)) {
            *name = moved(name);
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
        Ok(())
    }
}
