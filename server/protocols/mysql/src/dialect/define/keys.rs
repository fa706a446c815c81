//! Indexes, foreign keys and checks.

use super::Draft;
use crate::dialect::relation::{self, Written, is_same_name, last_name};
use crate::dialect::value::quoted;
use crate::dialect::{ForeignKey, Translator, refusal, refuse_if};
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::{self, Catalog, Commented, CommentedPart, Table};
use sqlparser::ast::{self, Expr, Ident, TableConstraint};

pub(in crate::dialect) const PRIMARY: &str = "PRIMARY";

/// The comment on an index that was only made for a foreign key. It gives way to any other that can serve the key.
const IMPLICIT: &str = "for a foreign key";

/// An index as MySQL's clients know it.
pub(in crate::dialect) struct Key {
    pub(in crate::dialect) name: String,
    pub(in crate::dialect) columns: Vec<String>,
    pub(in crate::dialect) is_unique: bool,
}

impl Key {
    pub(super) fn of_column(name: &str, column: &str) -> Key {
        Key { name: name.to_owned(), columns: vec![column.to_owned()], is_unique: true }
    }

    /// The primary key is the first.
    pub(in crate::dialect) fn all_of(table: &Table) -> Vec<Key> {
        let key = |name: &str, ordinals: Vec<usize>, is_unique| Key {
            name: name.to_owned(),
            columns: ordinals.into_iter().map(|ordinal| table.columns[ordinal].name.clone()).collect(),
            is_unique,
        };
        let primary = Some(table.identifying_columns()).filter(|ordinals| !ordinals.is_empty());
        let others = table.indexes.iter().filter(|index| !index.declared.is_primary && !index.is_automatic());
        let others = others.map(|index| {
            key(relation::shown_index_name(&index.name), table.declared_keys(index), index.unique)
        });
        primary.map(|ordinals| key(PRIMARY, ordinals, true)).into_iter().chain(others).collect()
    }

    pub(super) fn list(&self) -> String {
        Vec::from_iter(self.columns.iter().map(|column| quoted(column))).join(", ")
    }
}

/// A new foreign key.
pub(super) struct Reference {
    /// The index that it gets unless another begins with its columns.
    index: Key,
    key: ForeignKey,
}

impl Draft<'_> {
    /// The primary key of a new table is left to its CREATE TABLE.
    pub(super) fn add_key(&mut self, key: Key) {
        if key.name != PRIMARY {
            let (name, unique) = (
                relation::index_name(self.table.name, &key.name),
                if key.is_unique { "UNIQUE " } else { "" },
            );
            self.after.push(format!(
                "CREATE {unique}INDEX {} ON {} ({})",
                quoted(&name),
                self.table.sql(),
                key.list()
            ));
        } else if self.exists {
            self.alter(&format!("ADD PRIMARY KEY ({})", key.list()));
        }
        let is_needless =
            |old: &mut Key| self.implicit.contains(&old.name) && key.columns.starts_with(&old.columns);
        for old in self.indexes.extract_if(.., is_needless) {
            self.after.push(format!("DROP INDEX {}", index_sql(self.table, &old.name)));
        }
        self.indexes.push(key);
    }

    /// The constraint for CREATE TABLE. A primary key that comes with its table is the key of the rows.
    pub(super) fn primary_key(&self) -> Option<String> {
        self.indexes.iter().find(|key| key.name == PRIMARY).map(|key| format!("PRIMARY KEY ({})", key.list()))
    }

    /// MySQL names an index after its first column.
    pub(super) fn free_index_name(&self, column: &str) -> String {
        let mut names =
            [column.to_owned()].into_iter().chain((2..).map(|number| format!("{column}_{number}")));
        names.find(|name| self.indexes.iter().all(|key| !is_same_name(&key.name, name))).unwrap_or_default()
    }

    fn key(&self, name: Option<&str>, parts: &[ast::IndexColumn], is_unique: bool) -> Result<Key> {
        let column = |part: &ast::IndexColumn| match &part.column.expr {
            Expr::Identifier(name) => self.column(&name.value),
            // An index on the whole value finds what one on its first characters does.
            Expr::Function(prefix) if !is_unique => self.column(last_name(&prefix.name)?),
            other => Err(refusal(&format!("a key on {other}"))),
        };
        let columns = parts.iter().map(|part| column(part).map(str::to_owned)).collect::<Result<Vec<_>>>()?;
        let name = name
            .map_or_else(|| self.free_index_name(columns.first().map_or("", String::as_str)), str::to_owned);
        if self.indexes.iter().any(|key| is_same_name(&key.name, &name)) {
            return Err(Error::new(SqlState::DUPLICATE_OBJECT, format!("Duplicate key name '{name}'")));
        }
        Ok(Key { name, columns, is_unique })
    }
}

fn index_sql(table: Written<'_>, index: &str) -> String {
    Written { name: &relation::index_name(table.name, index), ..table }.sql()
}

/// The names of the indexes that were only made for a foreign key.
pub(super) fn implicit_indexes(catalog: &Catalog, table: &Table) -> Vec<String> {
    let is_implicit = |name: &&String| {
        let commented = Commented { object: table.id.0, part: CommentedPart::Index((*name).clone()) };
        catalog.comments.get(&commented).is_some_and(|comment| comment == IMPLICIT)
    };
    let names = table.indexes.iter().map(|index| &index.name).filter(is_implicit);
    names.map(|name| relation::shown_index_name(name).to_owned()).collect()
}

fn value_of(name: Option<&Ident>) -> Option<&str> {
    name.map(|name| name.value.as_str())
}

impl Translator<'_> {
    pub(super) fn constraint(&mut self, constraint: &TableConstraint, draft: &mut Draft<'_>) -> Result<()> {
        let key = match constraint {
            TableConstraint::PrimaryKey(key) => draft.key(Some(PRIMARY), &key.columns, true)?,
            TableConstraint::Unique(key) => {
                draft.key(value_of(key.index_name.as_ref().or(key.name.as_ref())), &key.columns, true)?
            }
            TableConstraint::Index(key) => draft.key(value_of(key.name.as_ref()), &key.columns, false)?,
            TableConstraint::ForeignKey(key) => return self.foreign_key(key, draft),
            TableConstraint::Check(check) => return self.check(check, draft),
            _ => return Err(refusal(constraint)),
        };
        draft.add_key(key);
        Ok(())
    }

    pub(super) fn check(&mut self, check: &ast::CheckConstraint, draft: &mut Draft<'_>) -> Result<()> {
        refuse_if(check.enforced == Some(false), "NOT ENFORCED")?;
        let condition = self.in_scope(draft.scope(), |translator| translator.condition(&check.expr))?;
        let name = check
            .name
            .as_ref()
            .map_or_else(String::new, |name| format!("CONSTRAINT {} ", quoted(&name.value)));
        draft.alter(&format!("ADD {name}CHECK ({})", condition.sql));
        Ok(())
    }

    fn foreign_key(&self, key: &ast::ForeignKeyConstraint, draft: &mut Draft<'_>) -> Result<()> {
        let columns = key
            .columns
            .iter()
            .map(|column| draft.column(&column.value).map(str::to_owned))
            .collect::<Result<Vec<_>>>()?;
        let target = self.written(&key.foreign_table)?;
        // The target may be this table, or one that is yet to come.
        let known = self.find(target).and_then(|stored| self.catalog.table(&stored));
        let is_own = target.sql() == draft.table.sql();
        let referred = key.referred_columns.iter().map(|column| {
            let own = known
                .and_then(|table| Some(&table.columns[relation::ordinal(table, &column.value).ok()?].name));
            let own = if is_own { draft.column(&column.value).ok() } else { own.map(String::as_str) };
            quoted(own.unwrap_or(&column.value))
        });
        let referred = Vec::from_iter(referred).join(", ");
        draft.last_key_number += u64::from(key.name.is_none());
        let name = value_of(key.name.as_ref())
            .map_or_else(|| format!("{}_ibfk_{}", draft.table.name, draft.last_key_number), str::to_owned);
        let index_name = value_of(key.name.as_ref().or(key.index_name.as_ref()))
            .unwrap_or(columns.first().map_or("", String::as_str));
        let index = Key { name: index_name.to_owned(), columns, is_unique: false };
        let [on_delete, on_update] =
            [key.on_delete, key.on_update].map(|action| action.unwrap_or(ast::ReferentialAction::NoAction));
        let definition = format!(
            "CONSTRAINT {} FOREIGN KEY ({}) REFERENCES {} ({}) ON DELETE {on_delete} ON UPDATE {on_update}",
            quoted(&relation::short_name(&name)),
            index.list(),
            target.sql(),
            referred
        );
        draft
            .foreign_keys
            .push(Reference { index, key: ForeignKey { table: draft.table.sql(), name, definition } });
        Ok(())
    }

    /// All statements of a draft. Without `foreign_key_checks`, its foreign keys join the `waiting` ones.
    pub(super) fn finish(&self, mut draft: Draft<'_>, waiting: &mut Vec<ForeignKey>) -> Vec<String> {
        for Reference { mut index, key } in std::mem::take(&mut draft.foreign_keys) {
            if !draft.indexes.iter().any(|other| other.columns.starts_with(&index.columns)) {
                index.name = draft.free_index_name(&index.name);
                let comment =
                    format!("COMMENT ON INDEX {} IS '{IMPLICIT}'", index_sql(draft.table, &index.name));
                draft.add_key(index);
                draft.after.push(comment);
            }
            match self.session.checks_foreign_keys() {
                true => draft.alter(&format!("ADD {}", key.definition)),
                false => waiting.push(key),
            }
        }
        [draft.before, draft.after].concat()
    }

    /// Without `foreign_key_checks`, drops the foreign keys that refer to a table from others, and returns them.
    pub(super) fn detach_references(&self, table: &Table, statements: &mut Vec<String>) -> Vec<ForeignKey> {
        let mut detached = Vec::new();
        let others = self
            .catalog
            .tables
            .values()
            .filter(|other| !self.session.checks_foreign_keys() && other.id != table.id);
        for other in others {
            for key in other.foreign_keys.iter().filter(|key| key.target == table.id.0) {
                let (owner, name) = (self.name_of(other), quoted(&key.name));
                statements.push(format!("ALTER TABLE {owner} DROP CONSTRAINT {name}"));
                let definition = format!(
                    "CONSTRAINT {name} FOREIGN KEY ({}) REFERENCES {} ({}){}",
                    relation::column_list(other, &key.columns),
                    self.name_of(table),
                    relation::column_list(table, &key.target_columns),
                    actions(key)
                );
                detached.push(ForeignKey { table: owner, name: key.name.clone(), definition });
            }
        }
        detached
    }

    pub(super) fn create_index(&self, create: &ast::CreateIndex) -> Result<Vec<String>> {
        refuse_if(
            create.predicate.is_some() || !create.include.is_empty() || create.if_not_exists,
            "this form of CREATE INDEX",
        )?;
        let written = self.written(&create.table_name)?;
        let mut draft = Draft::of(self.catalog, written, self.table_to_change(written)?);
        let key =
            draft.key(create.name.as_ref().map(last_name).transpose()?, &create.columns, create.unique)?;
        draft.add_key(key);
        Ok(draft.after)
    }

    pub(super) fn drop_index(&self, table: &Table, name: &str) -> Result<String> {
        let drop_constraint = |name: &str| {
            format!(
                "ALTER TABLE {} DROP CONSTRAINT {}",
                self.name_of(table),
                quoted(orrery_types::names::last(name))
            )
        };
        let primary = table.primary_index().map(|index| &index.name).or(table.primary_key_name.as_ref());
        let index =
            table.indexes.iter().find(|index| is_same_name(relation::shown_index_name(&index.name), name));
        match (index, primary) {
            (_, Some(primary)) if name == PRIMARY => Ok(drop_constraint(primary)),
            (Some(index), _) if index.is_constraint => Ok(drop_constraint(&index.name)),
            (Some(index), _) => Ok(format!("DROP INDEX {}", relation::sql_name(self.catalog, &index.name))),
            (None, _) => Err(Error::new(
                SqlState::UNDEFINED_OBJECT,
                format!("Can't DROP '{name}'; check that it exists"),
            )),
        }
    }
}

/// The ON DELETE and ON UPDATE of a foreign key, as far as they say anything.
pub(in crate::dialect) fn actions(key: &catalog::ForeignKey) -> String {
    let clause = |event: &str, action: &catalog::Action| match action {
        catalog::Action::NoAction => String::new(),
        action => format!(" ON {event} {}", rule(action)),
    };
    clause("DELETE", &key.on_delete) + &clause("UPDATE", &key.on_update)
}

pub(in crate::dialect) fn rule(action: &catalog::Action) -> &'static str {
    match action {
        catalog::Action::NoAction => "NO ACTION",
        catalog::Action::Restrict => "RESTRICT",
        catalog::Action::Cascade => "CASCADE",
        catalog::Action::SetNull => "SET NULL",
        catalog::Action::SetDefault => "SET DEFAULT",
    }
}
