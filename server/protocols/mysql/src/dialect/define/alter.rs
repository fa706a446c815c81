//! ALTER TABLE.

use super::columns::Definition;
use super::{Draft, is_plain_engine, keys};
use crate::dialect::marks::Mark;
use crate::dialect::relation::{self, Written};
use crate::dialect::value::{Class, Value, quoted};
use crate::dialect::{ForeignKey, Script, Step, Translator, counter, refusal, refuse_if};
use crate::sql::{Parser, literal};
use orrery_base::Result;
use orrery_types::catalog::{Column, Table};
use sqlparser::ast::{self, AlterColumnOperation, AlterTableOperation as Operation, ColumnOption, DataType};

impl Translator<'_> {
    pub(super) fn alter_table(
        &mut self,
        alter: &ast::AlterTable,
        waiting: &mut Vec<ForeignKey>,
    ) -> Result<Vec<String>> {
        if let [
            Operation::RenameTable {
                table_name: ast::RenameTableNameKind::As(new) | ast::RenameTableNameKind::To(new),
            },
        ] = alter.operations.as_slice()
        {
            return self.rename_table(&alter.name, new, &[]);
        }
        let written = self.written(&alter.name)?;
        let table = self.table_to_change(written)?;
        let mut draft = Draft::of(self.catalog, written, table);
        for operation in &alter.operations {
            let is_own = |key: &ForeignKey| key.is_of(&self.name_of(table));
            match operation {
                Operation::DropForeignKey { name, .. }
                    if waiting.iter().any(|key| is_own(key) && key.name == name.value) =>
                {
                    waiting.retain(|key| !is_own(key) || key.name != name.value);
                }
                // A waiting key has the names of its columns in its text.
                Operation::RenameColumn { .. }
                | Operation::ChangeColumn { .. }
                | Operation::DropColumn { .. }
                    if waiting.iter().any(is_own) =>
                {
                    return Err(refusal(
                        "renaming or dropping a column while a foreign key waits for foreign_key_checks",
                    ));
                }
                _ => self.operation(operation, table, &mut draft)?,
            }
        }
        Ok(self.finish(draft, waiting))
    }

    /// What follows ALTER TABLE, if it only sets an option of the table. `sqlparser` does not know these.
    pub(in crate::dialect) fn table_option(&self, mut parser: Parser<'_>) -> Result<Option<Script>> {
        let (schema, name) = self.table_name(&mut parser)?;
        let Some(option) = parser.take_any(&["COMMENT", "ENGINE"]) else { return Ok(None) };
        parser.take("=");
        let value = parser.next()?.value()?;
        parser.end()?;
        let table = self.name_of(self.table_to_change(Written { schema: schema.as_deref(), name: &name })?);
        let comment = match option {
            "COMMENT" => Some(Step::Run(format!("COMMENT ON TABLE {table} IS {}", literal(&value)))),
            _ => refuse_if(!is_plain_engine(&value), &format!("ENGINE = {value}")).map(|()| None)?,
        };
        Ok(Some(Script { steps: Vec::from_iter(comment), commits: true, ..Script::default() }))
    }

    fn operation(&mut self, operation: &Operation, table: &Table, draft: &mut Draft<'_>) -> Result<()> {
        let column =
            |name: &ast::Ident| relation::ordinal(table, &name.value).map(|ordinal| &table.columns[ordinal]);
        match operation {
            Operation::AddColumn { if_not_exists: false, column_def: new, column_position, .. } => {
                check_position(
                    column_position.as_ref(),
                    draft.columns.last().map(|last| last.name.as_str()),
                )?;
                let options = Vec::from_iter(new.options.iter().map(|option| &option.option));
                self.add_column(&new.name.value, &new.data_type, &options, draft)?;
            }
            Operation::ChangeColumn { old_name, new_name, data_type, options, column_position } => {
                check_position(column_position.as_ref(), None)?;
                self.change_column(table, column(old_name)?, &new_name.value, (data_type, options), draft)?;
            }
            Operation::ModifyColumn { col_name, data_type, options, column_position } => {
                check_position(column_position.as_ref(), None)?;
                self.change_column(table, column(col_name)?, &col_name.value, (data_type, options), draft)?;
            }
            Operation::RenameColumn { old_column_name, new_column_name } => {
                rename_column(table, column(old_column_name)?, &new_column_name.value, draft)
            }
            Operation::DropColumn { column_names, if_exists: false, .. } => {
                for name in column_names {
                    drop_column(&column(name)?.name, draft)?;
                }
            }
            Operation::AlterColumn { column_name, op: AlterColumnOperation::DropDefault } => {
                draft.alter(&format!("ALTER {} DROP DEFAULT", quoted(&column(column_name)?.name)));
            }
            Operation::AlterColumn { column_name, op: AlterColumnOperation::SetDefault { value } } => {
                let column = column(column_name)?;
                let default =
                    self.default(value, relation::class_of(table, column), Mark::Char.is_on(table, column))?;
                draft.alter(&format!(
                    "ALTER {} SET DEFAULT {}",
                    quoted(&column.name),
                    default.as_deref().unwrap_or("NULL")
                ));
            }
            Operation::AddConstraint { constraint, .. } => self.constraint(constraint, draft)?,
            Operation::DropConstraint { name, if_exists: false, .. }
            | Operation::DropForeignKey { name, .. } => {
                draft.alter(&format!("DROP CONSTRAINT {}", quoted(&relation::short_name(&name.value))));
            }
            Operation::DropIndex { name } => self.drop_key(table, &name.value, draft)?,
            Operation::DropPrimaryKey { .. } => self.drop_key(table, keys::PRIMARY, draft)?,
            Operation::AutoIncrement { value, .. } => {
                let next =
                    self.constant(&value.value)?.constant_integer().ok_or_else(|| refusal(operation))?;
                let restart = |column: &String| counter::restart(&draft.table.sql(), column, next);
                draft.after.extend(draft.counter.as_ref().map(restart));
            }
            // These choose how the change is made.
            Operation::Algorithm { .. } | Operation::Lock { .. } => {}
            _ => return Err(refusal(operation)),
        }
        Ok(())
    }

    fn drop_key(&self, table: &Table, name: &str, draft: &mut Draft<'_>) -> Result<()> {
        draft.after.push(self.drop_index(table, name)?);
        draft.indexes.retain(|key| !relation::is_same_name(&key.name, name));
        Ok(())
    }

    fn add_column(
        &mut self,
        name: &str,
        ty: &DataType,
        options: &[&ColumnOption],
        draft: &mut Draft<'_>,
    ) -> Result<()> {
        // The column must be there before the keys that its options add.
        let place = draft.after.len();
        let mut definition = self.column_definition(name, ty, options, draft)?;
        let filler = filler(&definition);
        let needs_filler = definition.is_required
            && definition.default.is_none()
            && !definition.is_counter
            && definition.generated.is_none();
        if needs_filler {
            definition.default = filler;
            draft.alter(&format!("ALTER {} DROP DEFAULT", definition.name));
        }
        draft.after.insert(place, format!("ALTER TABLE {} ADD {}", draft.table.sql(), definition.sql()));
        Ok(())
    }

    /// MODIFY and CHANGE replace the whole definition.
    fn change_column(
        &mut self,
        table: &Table,
        old: &Column,
        name: &str,
        (ty, options): (&DataType, &[ColumnOption]),
        draft: &mut Draft<'_>,
    ) -> Result<()> {
        for mark in Mark::of(table, old) {
            draft.alter(&format!("DROP CONSTRAINT {}", quoted(&mark.constraint(&old.name))));
        }
        if name != old.name {
            draft.alter(&format!("RENAME {} TO {}", quoted(&old.name), quoted(name)));
        }
        draft.columns.retain(|column| column.name != old.name);
        let new = self.column_definition(name, ty, &Vec::from_iter(options), draft)?;
        refuse_if(new.generated.is_some() || old.generated.is_some(), "a change of a generated column")?;
        let current = Value::new(new.name.clone(), relation::class_of(table, old));
        let converted = match new.class {
            Class::Other | Class::Json => self.text(&current)?.map(&format!("#0::{}", new.ty), new.class)?,
            class => self.of_class(&current, class, new.is_trimmed)?,
        };
        let alter = |action: &str| format!("ALTER {} {action}", new.name);
        let mut actions = vec![alter(if old.identity.is_some() && !new.is_counter {
            "DROP IDENTITY"
        } else {
            "DROP DEFAULT"
        })];
        actions.retain(|_| old.identity.is_none() || !new.is_counter);
        actions.push(alter(&format!("TYPE {} USING {}", new.ty, converted.sql)));
        let is_in_key =
            table.identifying_columns().iter().any(|&ordinal| table.columns[ordinal].name == old.name);
        actions.push(alter(if new.is_required || new.is_counter || is_in_key {
            "SET NOT NULL"
        } else {
            "DROP NOT NULL"
        }));
        actions.extend(new.default.as_ref().map(|default| alter(&format!("SET DEFAULT {default}"))));
        actions.extend(new.marks.iter().map(|mark| format!("ADD {mark}")));
        actions.extend(
            (new.is_counter && old.identity.is_none()).then(|| alter("ADD GENERATED BY DEFAULT AS IDENTITY")),
        );
        for action in actions {
            draft.alter(&action);
        }
        draft.after.extend(new.is_counter.then(|| counter::advance(&draft.table.sql(), name, None)));
        if new.is_counter && old.identity.is_none() && !self.session.keeps_zero_ids() {
            draft.after.push(format!(
                "UPDATE {} SET {1} = DEFAULT WHERE {1} = 0",
                draft.table.sql(),
                new.name
            ));
        }
        Ok(())
    }
}

/// The engine cannot move a column, and another order would put the values of `INSERT … VALUES` into the wrong columns.
fn check_position(position: Option<&ast::MySQLColumnPosition>, last: Option<&str>) -> Result<()> {
    let is_at_end =
        matches!(position, Some(ast::MySQLColumnPosition::After(name)) if Some(name.value.as_str()) == last);
    refuse_if(position.is_some() && !is_at_end, "moving a column with FIRST or AFTER")
}

/// What MySQL gives the existing rows in a new column that is NOT NULL and has no default. `None` where that is not a valid value.
fn filler(definition: &Definition) -> Option<String> {
    match definition.class {
        class if class.is_number() => Some("0".to_owned()),
        Class::Text(_) | Class::Bytes => Some("''".to_owned()),
        Class::Time { .. } => Some("'00:00'".to_owned()),
        Class::Other => Some(format!("enum_first(NULL::{})", definition.ty)),
        _ => None,
    }
}

fn rename_column(table: &Table, old: &Column, name: &str, draft: &mut Draft<'_>) {
    draft.alter(&format!("RENAME {} TO {}", quoted(&old.name), quoted(name)));
    for mark in Mark::of(table, old) {
        draft.alter(&format!(
            "RENAME CONSTRAINT {} TO {}",
            quoted(&mark.constraint(&old.name)),
            quoted(&mark.constraint(name))
        ));
    }
    for column in draft.columns.iter_mut().filter(|column| column.name == old.name) {
        (column.name, column.value.sql) = (name.to_owned(), quoted(name));
    }
}

/// MySQL takes the column out of an index that has others too, where the engine would drop the index.
fn drop_column(name: &str, draft: &mut Draft<'_>) -> Result<()> {
    let (having, others): (Vec<_>, Vec<_>) = std::mem::take(&mut draft.indexes)
        .into_iter()
        .partition(|key| key.columns.iter().any(|own| own == name));
    draft.indexes = others;
    draft.columns.retain(|column| column.name != name);
    draft.alter(&format!("DROP {}", quoted(name)));
    for mut key in having.into_iter().filter(|key| key.columns.len() > 1) {
        refuse_if(key.is_unique, "dropping one of the columns of a unique key")?;
        key.columns.retain(|own| own != name);
        draft.add_key(key);
    }
    Ok(())
}
