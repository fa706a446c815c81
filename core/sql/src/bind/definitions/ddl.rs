//! CREATE and DROP: checked against the catalog, names chosen as PostgreSQL does.

use crate::bind::definitions::DdlBinder;
use crate::bind::definitions::key_order::in_order;
use crate::bind::definitions::schemas::is_schema;
use crate::bind::definitions::temporary::refuse_temporary;
use crate::ddl::{Ddl, NewColumnSequence, NewTable};
use orrery_base::{Error, Result, SqlState, limits};
use orrery_parse::ast::{self, ConstraintKind, Name, Reindexed};
use orrery_types::catalog::options::OptionChanges;
use orrery_types::catalog::{Catalog, Check, Column, Definition, Index, Table};
use orrery_types::names;
use std::sync::Arc;

impl DdlBinder<'_, '_> {
    pub(crate) fn create_table(&mut self, create: &ast::CreateTable) -> Result<Ddl> {
        let ast::CreateTable {
            name,
            temporary: _,
            if_not_exists,
            columns,
            constraints,
            likes: _,
            inheritance,
            on_commit,
            declared,
        } = create;
        if let Some(notice) = self.check_new_name(name, *if_not_exists)? {
            return Ok(notice);
        }
        if columns.len() > limits::COLUMN_COUNT_MAX {
            let message = format!("tables can have at most {} columns", limits::COLUMN_COUNT_MAX);
            return Err(Error::new(SqlState::TOO_MANY_COLUMNS, message).at(name.at));
        }
        let mut table = NewTable { declared: declared.clone(), ..NewTable::named(&name.text, *on_commit) };
        self.inherit(&mut table, create)?;
        let inherited_count = table.columns.len();
        let mut places = Vec::with_capacity(columns.len());
        for definition in columns {
            if !self.merged_column(&mut table, definition, inherited_count)? {
                self.new_column(&mut table, definition)?;
            }
            let place = table.columns.iter().position(|column| column.name == definition.name.text);
            places.extend(place);
        }
        for (&ordinal, definition) in places.iter().zip(columns) {
            if let Some((_, tree)) = &definition.generated {
                table.columns[ordinal].generated = Some(self.generated(&table, ordinal, tree)?);
            }
        }
        if !table.inheritance.parents.is_empty() {
            table.inheritance.local_columns.clone_from(&places);
        }
        for index in 0..table.sequences.len() {
            if table.sequences[index].sequence.name.is_some() {
                continue;
            }
            let column = &table.columns[table.sequences[index].column].name;
            let taken = |name: &str| {
                is_taken(self.catalog, name)
                    || table.name == name
                    || table.sequences.iter().any(|it| it.sequence.name.as_deref() == Some(name))
            };
            let name = free_name(&table.name, &[column.as_str()], "seq", taken);
            table.sequences[index].sequence.name = Some(name);
        }
        for constraint in &in_order(constraints) {
            if !self.is_merged_check(&mut table, constraint)? {
                self.constraint(&mut table, constraint)?;
            }
        }
        if inheritance.partition_of.is_some() {
            let parent = self.catalog.table_by_id(table.inheritance.parents[0]).cloned();
            let parent = parent.ok_or_else(|| Error::internal("a partition of no table"))?;
            self.inherit_keys(&mut table, &parent)?;
        }
        if let Some(by) = &inheritance.partition_by {
            table.inheritance.partitioning = Some(self.partitioning(&table, by)?);
        }

        Ok(Ddl::CreateTable(Box::new(table)))
    }

    /// Errors: 42P01.
    pub(crate) fn inert_statement(
        &self,
        ast::InertStatement { tag, relation, reason }: &ast::InertStatement,
    ) -> Result<Ddl> {
        match relation {
            Some(name) if !is_taken(self.catalog, &self.names.stored(&name.text)) => {
                Err(crate::bind::queries::scope::no_table(name))
            }
            _ => Ok(Ddl::Nothing(format!("{tag} does nothing here: {reason}"))),
        }
    }

    /// Errors 42P07 unless IF NOT EXISTS was said; then the notice.
    pub(crate) fn check_new_name(&self, name: &Name, if_not_exists: bool) -> Result<Option<Ddl>> {
        if !is_taken(self.catalog, &name.text) {
            return Ok(None);
        }
        let error = Error::duplicate_relation(&name.text);
        if if_not_exists {
            return Ok(Some(Ddl::Nothing(format!("{}, skipping", error.message()))));
        }
        Err(error.at(name.at))
    }

    pub(crate) fn new_column(&mut self, table: &mut NewTable, definition: &ast::ColumnDef) -> Result<()> {
        let ast::ColumnDef { name, ty, not_null, serial, null: _, default, identity, generated, declared } =
            definition;
        if table.columns.iter().any(|column| column.name == name.text) {
            let message = format!("column \"{}\" specified more than once", name.text);
            return Err(Error::new(SqlState::DUPLICATE_COLUMN, message).at(name.at));
        }
        crate::bind::system_columns::refuse_name(name)?;
        if let Some(given) = &declared.not_null.name
            && super::not_null::are_named(self.catalog)
        {
            super::not_null::check_name(table, name, given)?;
        }
        let crate::bind::definitions::user_types::Meant { ty, domain } = self.names.meant(ty)?;
        self.refuse_row_type(ty, name.at)?;
        let ty = &ty;
        if *serial {
            let sequence = self.column_sequence(*ty, &ast::SequenceOptions::default(), name.at)?;
            table.sequences.push(NewColumnSequence { column: table.columns.len(), identity: None, sequence });
        }
        if let Some(ast::IdentityDef { always, options }) = identity {
            let sequence = self.column_sequence(*ty, options, name.at)?;
            let identity = Some(*always);
            table.sequences.push(NewColumnSequence { column: table.columns.len(), identity, sequence });
        }
        let declared = crate::system::collations::declared_in(
            self.catalog,
            declared,
            *ty,
            domain.as_ref().map(|domain| domain.id),
        )?;
        let mut column = Column { not_null: *not_null, declared, ..Column::new(&name.text, *ty) };

        column.default = default.as_ref().map(|(_, tree)| self.default(&column, tree)).transpose()?;
        column.domain = domain.map(|it| it.id);
        // It is resolved once all columns are known.
        column.generated = generated.as_ref().map(|(text, _)| Definition::text(text));
        table.columns.push(column);
        Ok(())
    }

    pub(crate) fn constraint(&mut self, table: &mut NewTable, constraint: &ast::Constraint) -> Result<()> {
        let ast::Constraint { name, kind, no_inherit, not_enforced, at, .. } = constraint;
        let given = name.as_ref().map(|name| name.text.clone());
        match kind {
            ConstraintKind::PrimaryKey(columns, include) => {
                let key =
                    ast::UniqueKey { columns: columns.clone(), nulls_equal: false, include: include.clone() };
                self.key_constraint(table, constraint, &key)?;
            }
            ConstraintKind::Unique(key) => self.key_constraint(table, constraint, key)?,
            ConstraintKind::NotNull(column) => super::not_null::add(table, constraint, column)?,
            ConstraintKind::Check(_, tree) => {
                let (expression, about) = self.check(table, tree)?;
                let columns: Vec<&str> = about.iter().map(|&it| table.columns[it].name.as_str()).collect();
                let taken = |name: &str| table.has_constraint(name);
                let name = match given {
                    Some(name) if taken(&name) => {
                        let message =
                            format!("constraint \"{name}\" for relation \"{}\" already exists", table.name);
                        return Err(Error::new(SqlState::DUPLICATE_OBJECT, message).at(*at));
                    }
                    Some(name) => name,
                    None => free_name(&table.name, &columns, "check", taken),
                };
                table.checks.push(Check {
                    no_inherit: *no_inherit,
                    not_enforced: *not_enforced,
                    unchecked: *not_enforced,
                    ..Check::new(name, expression)
                });
            }
            ConstraintKind::Exclude(index) => self.exclusion(table, index, constraint)?,
            ConstraintKind::UsingIndex(index, _) => {
                let message = "USING INDEX is for tables that are there already";
                return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(index.at));
            }
            ConstraintKind::ForeignKey(references) => {
                self.foreign_key(table, references, constraint)?;
            }
        }
        Ok(())
    }

    /// A name for an index of a table that is being made: the one given, or `table_columns_suffix`.
    pub(crate) fn relation_name(
        &self,
        table: &NewTable,
        given: Option<String>,
        columns: &[&str],
        suffix: &str,
        at: u32,
    ) -> Result<String> {
        let taken = |name: &str| {
            is_taken(self.catalog, name)
                || table.name == name
                || table.primary_key_name.as_deref() == Some(name)
                || table.sequences.iter().any(|it| it.sequence.name.as_deref() == Some(name))
                || table.indexes.iter().any(|index| index.name == name)
        };
        match given {
            Some(name) if taken(&name) => Err(Error::duplicate_relation(&name).at(at)),
            Some(name) => Ok(name),
            None => Ok(free_name(&table.name, columns, suffix, taken)),
        }
    }

    pub(crate) fn alter_table(&mut self, alter: &ast::AlterTable) -> Result<Ddl> {
        let ast::AlterTable { name, only: _, if_exists, is_materialized_view, actions } = alter;
        let stored = self.names.stored(&name.text).into_owned();
        let renames = |it: &ast::AlterAction| {
            use ast::AlterAction::{Access, RenameColumn, RenameTo, SetSchema, Storage};
            matches!(it, RenameTo(_) | RenameColumn { .. } | SetSchema(_) | Storage(..))
                || matches!(it, Access(ast::TableAccess::Owner(_)))
        };
        let is_materialized = self
            .catalog
            .table(&stored)
            .is_some_and(|table| self.catalog.materialized.contains_key(&table.id.0));
        if *is_materialized_view && !is_materialized && is_taken(self.catalog, &stored) {
            let message = format!("\"{}\" is not a materialized view", names::last(&stored));
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(name.at));
        }
        if is_materialized && !actions.iter().all(renames) {
            return Err(Error::unsupported("ALTER TABLE of a materialized view").at(name.at));
        }
        let Some(table) = self.catalog.table(&stored).cloned() else {
            if let ([ast::AlterAction::RenameTo(to)], Some(_)) =
                (actions.as_slice(), self.catalog.sequence(&stored))
            {
                return self.alter_sequence(&ast::AlterSequence {
                    name: name.clone(),
                    if_exists: false,
                    options: ast::SequenceOptions::default(),
                    rename: Some(to.clone()),
                    schema: None,
                });
            }
            let change = match actions.as_slice() {
                _ if self.catalog.view(&stored).is_none() => None,
                [ast::AlterAction::RenameTo(to)] => Some(ast::ViewChange::RenameTo(to.clone())),
                [ast::AlterAction::SetSchema(to)] => Some(ast::ViewChange::SetSchema(to.clone())),
                [ast::AlterAction::RenameColumn { from, to }] => {
                    Some(ast::ViewChange::RenameColumn { from: from.clone(), to: to.clone() })
                }
                _ => None,
            };
            if let Some(change) = change {
                return self.alter_view(&ast::AlterView { name: name.clone(), if_exists: false, change });
            }
            if is_taken(self.catalog, &stored) {
                // Dumps say so of sequences and views.
                if let [ast::AlterAction::Access(ast::TableAccess::Owner(to))] = actions.as_slice() {
                    return self.relation_owner(name, to);
                }
                if actions.iter().all(|it| matches!(it, ast::AlterAction::Storage(None, _))) {
                    return Ok(Ddl::Nothing(format!("\"{}\" stays as it is stored", names::last(&stored))));
                }
                return Err(Error::unsupported("ALTER TABLE of anything but a table").at(name.at));
            }
            if *if_exists {
                return Ok(Ddl::Nothing(format!("relation \"{}\" does not exist, skipping", name.text)));
            }
            return Err(crate::bind::queries::scope::no_table(name));
        };
        if actions.iter().any(|action| {
            use ast::AlterAction::{RenameConstraint, SetSchema};
            matches!(action, SetSchema(_) | RenameConstraint { .. })
        }) {
            refuse_temporary(&table.name, "this renaming in a temporary table", name.at)?;
        }
        // Those that a new foreign key refers to.
        let mut others: Vec<Arc<Table>> = Vec::new();
        let mut constraints = Vec::new();
        for action in actions {
            match action {
                ast::AlterAction::AddConstraint(constraint) => constraints.push(constraint),
                ast::AlterAction::AddColumn { constraints: more, .. } => constraints.extend(more),
                _ => {}
            }
        }
        for constraint in constraints {
            if let ConstraintKind::ForeignKey(references) = &constraint.kind
                && let Some(target) = self.catalog.table(&self.names.stored(&references.table.text))
                && target.id != table.id
            {
                others.push(target.clone());
                others.extend(self.catalog.leaves(target));
            }
        }
        let mut alter = alter.clone();
        alter.only &= !table.is_hypertable();
        if let [ast::AlterAction::SetSchema(schema)] = alter.actions.as_mut_slice() {
            schema.text = self.names.name_in(schema, &stored)?;
        }
        let prefix = names::prefix_of(&stored);
        alter.actions.iter_mut().flat_map(names_given).for_each(|name| name.text.insert_str(0, prefix));
        // In older files, the checks and foreign keys of a table that has moved have the schema that it was made in.
        for name in alter.actions.iter_mut().filter_map(constraint_meant) {
            if let Some(stored) = table.constraint_named(names::last(&name.text)) {
                name.text = stored.to_owned();
            }
        }
        let parts = self.altered_parts(&table, &mut alter)?;
        let notices = self.access_notices(table.id.0, actions)?;
        Ok(Ddl::AlterTable { table, alter: Arc::new(alter), others, parts, notices })
    }

    /// REINDEX: what it names must be there. Errors: 42P01, 42809, 3F000, 0A000 for another database.
    pub(crate) fn check_reindex(&self, kind: Reindexed, name: &Name) -> Result<()> {
        let stored = self.names.stored(&name.text);
        let error = match kind {
            Reindexed::Table => return self.names.table(name).map(drop),
            Reindexed::Schema if is_schema(self.catalog, &name.text) => return Ok(()),
            Reindexed::Schema => {
                return Err(crate::bind::definitions::schemas::no_schema(&name.text, name.at));
            }
            Reindexed::Database if name.text == self.catalog.database_name() => return Ok(()),
            Reindexed::Database => {
                let message = "can only reindex the currently open database";
                Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
            }
            Reindexed::Index if self.catalog.has_index_named(&stored) => return Ok(()),
            Reindexed::Index if !is_taken(self.catalog, &stored) => {
                return Err(crate::bind::queries::scope::no_table(name));
            }
            Reindexed::Index => {
                let message = format!("\"{}\" is not an index", name.text);
                Error::new(SqlState::WRONG_OBJECT_TYPE, message)
            }
        };
        Err(error.at(name.at))
    }

    /// The indexes that REINDEX builds again, with their tables.
    pub(crate) fn reindexed(
        &self,
        kind: Reindexed,
        name: &Name,
        spares_sound: bool,
    ) -> Vec<(Arc<Table>, String)> {
        let stored = self.names.stored(&name.text);
        let is_named = |table: &Arc<Table>, index: &Index| {
            // The name of a partitioned table, or of its index, stands for those of all its partitions.
            let line = || self.catalog.partition_line(table).into_iter();
            let is_part_of = |parent: &Table, whole: &Index| {
                parent.id != table.id
                    && table
                        .index_like(parent, whole)
                        .is_some_and(|place| table.indexes[place].tree == index.tree)
            };
            match kind {
                Reindexed::Index => {
                    index.name == *stored
                        || line().any(|parent| {
                            parent
                                .indexes
                                .iter()
                                .any(|whole| whole.name == *stored && is_part_of(&parent, whole))
                        })
                }
                Reindexed::Table => line().any(|parent| parent.name == *stored),
                Reindexed::Schema => line().any(|parent| self.catalog.schema_name(&parent.name) == name.text),
                Reindexed::Database => !orrery_types::catalog::is_temporary(&table.name),
            }
        };
        self.catalog.indexes_where(&|table, index| {
            (!spares_sound || table.may_be_stale(index)) && is_named(table, index)
        })
    }

    pub(crate) fn rename_index(&mut self, name: &Name, if_exists: bool, to: &Name) -> Result<Ddl> {
        let stored = self.names.stored(&name.text);
        refuse_temporary(&stored, "renaming an index of a temporary table", name.at)?;
        let from = Name { text: stored.to_string(), at: name.at };
        let to = Name { text: format!("{}{}", names::prefix_of(&stored), to.text), at: to.at };
        self.alter_index(name, if_exists, ast::AlterAction::RenameConstraint { from, to })
    }

    pub(crate) fn index_options(
        &mut self,
        name: &Name,
        if_exists: bool,
        changes: &OptionChanges,
    ) -> Result<Ddl> {
        let stored = self.names.stored(&name.text).into_owned();
        let owner = self.catalog.index_owner.get(&stored).and_then(|owner| self.catalog.table(owner));
        if owner.is_some_and(|table| table.placeholder_indexes.iter().any(|it| it.name == stored)) {
            return Err(Error::unsupported("ALTER INDEX of a placeholder index's options").at(name.at));
        }
        let change = ast::StorageChange::IndexOptions(stored, changes.clone());
        self.alter_index(name, if_exists, ast::AlterAction::Storage(None, change))
    }

    /// An action on the table that has the index.
    fn alter_index(&self, name: &Name, if_exists: bool, action: ast::AlterAction) -> Result<Ddl> {
        let tables = self.catalog.tables.values();
        let stored = self.names.stored(&name.text);
        let is_primary = |table: &&Arc<Table>| table.primary_key_name.as_deref() == Some(&*stored);
        let owner = self.catalog.index_owner.get(&*stored).and_then(|owner| self.catalog.table(owner));
        let Some(table) = owner.or_else(|| tables.clone().find(is_primary)).cloned() else {
            if is_taken(self.catalog, &stored) {
                let message = format!("\"{}\" is not an index", name.text);
                return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(name.at));
            }
            if if_exists {
                return Ok(Ddl::Nothing(format!("relation \"{}\" does not exist, skipping", name.text)));
            }
            return Err(crate::bind::queries::scope::no_table(name));
        };
        let actions = vec![action];
        let name = Name { text: table.name.clone(), at: 0 };
        let alter = Arc::new(ast::AlterTable {
            name,
            only: true,
            if_exists: false,
            is_materialized_view: false,
            actions,
        });
        Ok(Ddl::AlterTable { table, alter, others: Vec::new(), parts: Vec::new(), notices: Vec::new() })
    }

    pub(crate) fn drop_table(
        &mut self,
        names: &[Name],
        if_exists: bool,
        cascade: bool,
        materialized: bool,
    ) -> Result<Ddl> {
        let kind = if materialized { "materialized view" } else { "table" };
        let is_of_kind = |table: &Table| self.catalog.materialized.contains_key(&table.id.0) == materialized;
        let mut tables: Vec<Arc<Table>> = Vec::with_capacity(names.len());
        let mut notice = None;
        for name in names {
            match self.catalog.table(&self.names.stored(&name.text)) {
                Some(table) if tables.iter().any(|known| known.id == table.id) => {}
                Some(table) if is_of_kind(table) => tables.push(table.clone()),
                _ if is_taken(self.catalog, &self.names.stored(&name.text)) => {
                    let message = format!("\"{}\" is not a {kind}", name.text);
                    return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(name.at));
                }
                _ if if_exists => notice = Some(format!("{kind} \"{}\" does not exist, skipping", name.text)),
                _ => {
                    let message = format!("{kind} \"{}\" does not exist", name.text);
                    return Err(Error::new(SqlState::UNDEFINED_TABLE, message).at(name.at));
                }
            }
        }
        Ok(match notice {
            Some(notice) if tables.is_empty() => Ddl::Nothing(notice),
            _ => {
                self.add_descendants(&mut tables, cascade)?;
                Ddl::DropTable { tables, cascade }
            }
        })
    }

    pub(crate) fn drop_index(&mut self, names: &[Name], if_exists: bool, cascade: bool) -> Result<Ddl> {
        let mut indexes: Vec<(Arc<Table>, String)> = Vec::with_capacity(names.len());
        let mut notice = None;
        for name in names {
            let stored = self.names.stored(&name.text).into_owned();
            let owner = self.catalog.index_owner.get(&stored).and_then(|owner| self.catalog.table(owner));
            match owner {
                Some(table) => {
                    refuse_constraint(table, &stored, name)?;
                    for (table, stored) in self.index_family(table, &stored, name)? {
                        if !indexes.iter().any(|known| known.1 == stored) {
                            indexes.push((table, stored));
                        }
                    }
                }
                None if self.catalog.has_index_named(&stored) => return Err(required(name)),
                None if self.catalog.table(&stored).is_some() => {
                    let message = format!("\"{}\" is not an index", name.text);
                    return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(name.at));
                }
                None if if_exists => {
                    notice = Some(format!("index \"{}\" does not exist, skipping", name.text))
                }
                None => {
                    let message = format!("index \"{}\" does not exist", name.text);
                    return Err(Error::new(SqlState::UNDEFINED_OBJECT, message).at(name.at));
                }
            }
        }
        Ok(match notice {
            Some(notice) if indexes.is_empty() => Ddl::Nothing(notice),
            _ if cascade => Ddl::DropIndexCascade(indexes),
            _ => Ddl::DropIndex(indexes),
        })
    }
}

pub(crate) fn is_taken(catalog: &Catalog, name: &str) -> bool {
    catalog.is_taken(name)
}

fn refuse_constraint(table: &Table, stored: &str, name: &Name) -> Result<()> {
    let is_constraint = table.indexes.iter().any(|index| index.name == stored && index.is_constraint);
    if is_constraint { Err(required(name)) } else { Ok(()) }
}

/// The names of relations and constraints that an action gives or takes: as the table's own.
fn names_given(action: &mut ast::AlterAction) -> Vec<&mut Name> {
    match action {
        ast::AlterAction::AddConstraint(constraint) => constraint.name.iter_mut().collect(),
        ast::AlterAction::AddColumn { constraints, .. } => {
            constraints.iter_mut().filter_map(|it| it.name.as_mut()).collect()
        }
        ast::AlterAction::DropConstraint { name, .. }
        | ast::AlterAction::ValidateConstraint(name)
        | ast::AlterAction::AlterConstraint(name, _) => vec![name],
        ast::AlterAction::RenameConstraint { from, to } => vec![from, to],
        ast::AlterAction::RenameTo(to) => vec![to],
        _ => Vec::new(),
    }
}

/// The name of the existing constraint that an action changes.
fn constraint_meant(action: &mut ast::AlterAction) -> Option<&mut Name> {
    match action {
        ast::AlterAction::DropConstraint { name, .. }
        | ast::AlterAction::ValidateConstraint(name)
        | ast::AlterAction::AlterConstraint(name, _)
        | ast::AlterAction::RenameConstraint { from: name, .. } => Some(name),
        _ => None,
    }
}

fn required(name: &Name) -> Error {
    let message = format!("cannot drop index {} because a constraint requires it", name.text);
    Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message).at(name.at)
}

pub(crate) fn key_columns(table: &NewTable, names: &[Name], what: &str) -> Result<Vec<usize>> {
    let mut ordinals = Vec::with_capacity(names.len());
    for name in names {
        let ordinal = table.columns.iter().position(|column| column.name == name.text).ok_or_else(|| {
            let message = format!("column \"{}\" named in key does not exist", name.text);
            Error::new(SqlState::UNDEFINED_COLUMN, message).at(name.at)
        })?;
        if ordinals.contains(&ordinal) {
            let message = format!("column \"{}\" appears twice in {what} constraint", name.text);
            return Err(Error::new(SqlState::DUPLICATE_COLUMN, message).at(name.at));
        }
        ordinals.push(ordinal);
    }
    Ok(ordinals)
}

/// `table_a_b_suffix`, cut so that it is an identifier: the longer of the table's name and the columns' first, as PostgreSQL does it.
pub fn derived_name(table: &str, columns: &[&str], suffix: &str) -> String {
    let (prefix, table, columns) = (names::prefix_of(table), names::last(table), columns.join("_"));
    let mut budget = limits::IDENTIFIER_BYTES_MAX - suffix.len() - 1 - usize::from(!columns.is_empty());
    let (mut own, mut others) = (table.len(), columns.len());
    let excess = (own + others).saturating_sub(budget);
    // The longer one comes down to the length of the other, then both in turn.
    let first = excess.min(own.abs_diff(others));
    if own > others {
        own -= first
    } else {
        others -= first
    }
    budget = excess - first;
    others -= budget.div_ceil(2);
    own -= budget / 2;
    let (table, columns) = (names::cut(table, own), names::cut(&columns, others));
    let between = if columns.is_empty() { "" } else { "_" };
    format!("{prefix}{table}{between}{columns}_{suffix}")
}

/// [`derived_name`] that is not taken: the suffix gets a number where it must.
pub fn free_name(table: &str, columns: &[&str], suffix: &str, taken: impl Fn(&str) -> bool) -> String {
    let mut name = derived_name(table, columns, suffix);
    let mut number = 0;
    while taken(&name) {
        number += 1;
        name = derived_name(table, columns, &format!("{suffix}{number}"));
    }
    name
}

/// The name, or the first of `base1`, `base2`, … that is not taken.
pub fn first_free(base: &str, taken: impl Fn(&str) -> bool) -> String {
    let mut name = base.to_owned();
    let mut number = 0;
    while taken(&name) {
        number += 1;
        name = format!("{base}{number}");
    }
    name
}
