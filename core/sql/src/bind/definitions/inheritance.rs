//! CREATE TABLE … INHERITS and PARTITION OF: what a table has of the tables that it inherits from. Columns and constraints are copied, as
//! PostgreSQL does; ALTER TABLE keeps them alike.

use super::not_null;
use crate::bind::definitions::DdlBinder;
use crate::bind::definitions::ddl::{first_free, free_name};
use crate::bind::expressions::names as shown_names;
use crate::ddl::{Ddl, NewIndex, NewTable};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{self, ConstraintKind, Name};
use orrery_types::catalog::declared::DeclaredNotNull;
use orrery_types::catalog::{Bound, Catalog, Check, Column, ForeignKey, IndexColumn, Table, is_temporary};
use orrery_types::names;
use std::sync::Arc;

fn refuse<T>(state: SqlState, message: String) -> Result<T> {
    Err(Error::new(state, message))
}

impl DdlBinder<'_, '_> {
    /// The columns and checks that a table that is being made has of its parents. Errors: 42P01, 42809, 42804, 42710, 42P07.
    pub(crate) fn inherit(&mut self, table: &mut NewTable, create: &ast::CreateTable) -> Result<()> {
        let ast::InheritanceClauses { parents, partition_of, partition_by } = &create.inheritance;
        if !parents.is_empty() && partition_by.is_some() {
            let message = "cannot create partitioned table as inheritance child";
            return refuse(SqlState::INVALID_OBJECT_DEFINITION, message.to_owned());
        }
        if let Some((name, bound)) = partition_of {
            let parent = self.parent(table, name, true)?;
            let children = self.catalog.children(&parent);
            let default =
                children.into_iter().find(|it| it.inheritance.bound == Some(Bound::Default)).cloned();
            if let Some(default) = default {
                table.touched.extend(self.catalog.descendants(&default));
                table.touched.push(default);
            }
            table.inheritance.bound = Some(self.partition_bound(&parent, bound, &table.name)?);
            return take_over(self.catalog, table, &parent, &create.columns);
        }
        for name in parents {
            let parent = self.parent(table, name, false)?;
            if table.inheritance.parents.contains(&parent.id.0) {
                let message =
                    format!("relation \"{}\" would be inherited from more than once", name.own().text);
                return refuse(SqlState::DUPLICATE_TABLE, message);
            }
            take_over(self.catalog, table, &parent, &create.columns)?;
        }
        Ok(())
    }

    /// A table that another one may inherit from.
    fn parent(&self, table: &NewTable, name: &Name, as_partition: bool) -> Result<Arc<Table>> {
        let parent = self.names.table(name)?;
        let shown = name.own().text;
        if as_partition && !parent.is_partitioned() {
            return refuse(
                SqlState::INVALID_OBJECT_DEFINITION,
                format!("table \"{shown}\" is not partitioned"),
            );
        }
        if !as_partition {
            if parent.is_partitioned() {
                let message = format!("cannot inherit from partitioned table \"{shown}\"");
                return refuse(SqlState::WRONG_OBJECT_TYPE, message);
            }
            if parent.inheritance.bound.is_some() {
                return refuse(
                    SqlState::WRONG_OBJECT_TYPE,
                    format!("cannot inherit from partition \"{shown}\""),
                );
            }
            if self.catalog.materialized.contains_key(&parent.id.0) {
                let message = format!("inherited relation \"{shown}\" is not a table or foreign table");
                return refuse(SqlState::WRONG_OBJECT_TYPE, message);
            }
        }
        check_persistence(&table.name, &parent, as_partition)?;
        Ok(parent)
    }

    /// A column that the statement defines and a parent has, too. False: no parent has it. Errors: 42701, 42804, 42703 for a
    /// partition's that its parent does not have; 0A000.
    pub(crate) fn merged_column(
        &mut self,
        table: &mut NewTable,
        definition: &ast::ColumnDef,
        inherited_count: usize,
    ) -> Result<bool> {
        let ast::ColumnDef { name, ty, not_null, serial, null, default, identity, generated, declared } =
            definition;
        let is_partition = table.inheritance.bound.is_some();
        let inherited = &table.columns[..inherited_count];
        let Some(place) = inherited.iter().position(|column| column.name == name.text) else {
            if is_partition {
                let message = format!("column \"{}\" does not exist", name.text);
                return refuse(SqlState::UNDEFINED_COLUMN, message);
            }
            return Ok(false);
        };
        if table.inheritance.local_columns.contains(&place) {
            let message = format!("column \"{}\" specified more than once", name.text);
            return Err(Error::new(SqlState::DUPLICATE_COLUMN, message).at(name.at));
        }
        table.inheritance.local_columns.push(place);
        let inherited = table.columns[place].clone();
        let fits = match inherited.generated {
            Some(_) => {
                default.is_none()
                    && identity.is_none()
                    && (generated.is_none() || declared.is_virtual == inherited.declared.is_virtual)
            }
            None => generated.is_none(),
        };
        if !fits {
            return refuse(
                SqlState::INVALID_COLUMN_DEFINITION,
                format!("column \"{}\" is not generated in the way that the inherited column is", name.text),
            );
        }
        if *serial || identity.is_some() {
            return Err(Error::unsupported("serial or identity column that is inherited, too").at(name.at));
        }
        if inherited.not_null && declared.not_null.no_inherit {
            return refuse(
                SqlState::DATATYPE_MISMATCH,
                format!("cannot define not-null constraint with NO INHERIT on column \"{}\"", name.text),
            );
        }
        if !is_partition {
            let meant = self.names.meant(ty)?;
            let own = Column { domain: meant.domain.map(|it| it.id), ..Column::new(&name.text, meant.ty) };
            same_type(&table.columns[place], &own, "column")?;
            table.columns[place].declared = declared.of_type(meant.ty);
        }
        table.columns[place].declared.is_virtual = inherited.declared.is_virtual;
        table.columns[place].declared.not_null = if *not_null {
            DeclaredNotNull { is_redeclared: inherited.not_null, ..declared.not_null.clone() }
        } else {
            inherited.declared.not_null
        };
        if *null && table.columns[place].not_null && is_partition {
            let message = format!("conflicting NULL/NOT NULL declarations for column \"{}\"", name.text);
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(name.at));
        }
        table.columns[place].not_null |= not_null;
        if let Some((_, tree)) = default {
            table.columns[place].default = Some(self.default(&table.columns[place], tree)?);
        }
        Ok(true)
    }

    /// The keys, indexes and foreign keys of the table that a partition belongs to. Errors: 42P16 for a second primary key; 0A000.
    pub(crate) fn inherit_keys(&mut self, table: &mut NewTable, parent: &Arc<Table>) -> Result<()> {
        let mut places = Vec::with_capacity(parent.columns.len());
        for column in &parent.columns {
            let place = table.columns.iter().position(|it| !it.hidden && it.name == column.name);
            places.push(place.filter(|_| !column.hidden));
        }
        // The columns of indexed expressions come after all others.
        for (ordinal, column) in parent.columns.iter().enumerate() {
            if column.hidden && column.generated.is_some() {
                places[ordinal] = Some(table.columns.len());
                table.columns.push(column.clone());
            }
        }
        let lost = || Error::internal("a partition without a column of its parent");
        let placed = |ordinals: &[usize]| -> Result<Vec<usize>> {
            ordinals.iter().map(|&at| places[at].ok_or_else(lost)).collect()
        };
        if !parent.primary_key.is_empty() {
            let key = placed(&parent.primary_key)?;
            if table.primary_key_name.is_some() && table.primary_key != key {
                let message = format!("multiple primary keys for table \"{}\" are not allowed", table.name);
                return refuse(SqlState::INVALID_TABLE_DEFINITION, message);
            }
            if table.primary_key_name.is_none() {
                table.primary_key_name = Some(self.relation_name(table, None, &[], "pkey", 0)?);
                for &ordinal in &key {
                    table.columns[ordinal].not_null = true;
                }
                table.primary_key = key;
                table.declared.key_include = placed(&parent.declared.key_include)?;
            }
        }
        for index in &parent.indexes {
            let columns: Vec<IndexColumn> = index
                .columns
                .iter()
                .map(|it| Ok(IndexColumn { ordinal: places[it.ordinal].ok_or_else(lost)?, ..*it }))
                .collect::<Result<_>>()?;
            let include = placed(&index.include)?;
            if table.indexes.iter().any(|own| {
                own.unique == index.unique
                    && own.kind == index.kind
                    && (own.kind.is_ordered() || own.declared.keys == index.declared.keys)
                    && own.columns == columns
            }) {
                continue;
            }
            let shown = index_words(parent, index)?;
            let shown: Vec<&str> = shown.iter().map(String::as_str).collect();
            let (shown, suffix) = name_parts(index, &shown);
            let name = self.relation_name(table, None, shown, suffix, 0)?;
            table.indexes.push(NewIndex {
                nulls_equal: index.nulls_equal,
                timing: index.timing,
                predicate: index.predicate.clone(),
                kind: index.kind.clone(),
                declared: index.declared.clone(),
                include,
                ..NewIndex::plain(name, columns, index.unique, index.is_constraint)
            });
        }
        for key in &parent.foreign_keys {
            let base = names::last(&key.name);
            let base = format!("{}{base}", names::prefix_of(&table.name));
            let name = first_free(&base, |name| table.has_constraint(name));
            let (columns, delete_columns) = (placed(&key.columns)?, placed(&key.delete_columns)?);
            table.foreign_keys.push(ForeignKey { name, columns, delete_columns, ..key.clone() });
        }
        Ok(())
    }

    /// What goes with tables that are dropped: partitions always. Errors: 2BP01 for others without CASCADE.
    pub(crate) fn add_descendants(&self, tables: &mut Vec<Arc<Table>>, cascade: bool) -> Result<()> {
        let named = tables.clone();
        let mut lines = Vec::new();
        for table in &named {
            for child in self.catalog.descendants(table) {
                if tables.iter().any(|known| known.id == child.id) {
                    continue;
                }
                if child.inheritance.bound.is_none() {
                    let parent =
                        child.inheritance.parents.iter().find_map(|id| self.catalog.table_by_id(*id));
                    let parent = parent.map_or("", |it| names::last(&it.name));
                    lines.push(format!("table {} depends on table {parent}", names::last(&child.name)));
                }
                tables.push(child);
            }
        }
        if lines.is_empty() || cascade {
            return Ok(());
        }
        let shown = named.first().map_or("", |it| names::last(&it.name));
        let message = format!("cannot drop table {shown} because other objects depend on it");
        Err(Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
            .with_detail(lines.join("\n"))
            .with_hint("Use DROP ... CASCADE to drop the dependent objects too."))
    }

    /// An index with those that partitions have for its sake. Errors: 2BP01 for one of these.
    pub(crate) fn index_family(
        &self,
        table: &Arc<Table>,
        stored: &str,
        name: &Name,
    ) -> Result<Vec<(Arc<Table>, String)>> {
        let index = table.indexes.iter().find(|it| it.name == stored);
        let Some(index) = index else { return Ok(vec![(table.clone(), stored.to_owned())]) };
        if let Some(parent) = self.catalog.partition_parent(table) {
            let is_of_it = |of: &&orrery_types::catalog::Index| {
                table.index_like(parent, of).is_some_and(|place| table.indexes[place].name == stored)
            };
            if let Some(above) = parent.indexes.iter().find(is_of_it) {
                let above = names::last(&above.name);
                let message = format!("cannot drop index {} because index {above} requires it", name.text);
                return Err(Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
                    .with_hint(format!("You can drop index {above} instead.")));
            }
        }
        let mut all = vec![(table.clone(), stored.to_owned())];
        if table.is_partitioned() {
            for part in self.catalog.descendants(table) {
                if let Some(place) = part.index_like(table, index) {
                    let name = part.indexes[place].name.clone();
                    all.push((part, name));
                }
            }
        }
        Ok(all)
    }

    /// Errors: 42P16 where a partition's column may be NULL that the table's primary key is to have.
    fn check_only_key(&self, table: &Arc<Table>, constraint: &ast::Constraint) -> Result<()> {
        let ConstraintKind::PrimaryKey(key, _) = &constraint.kind else { return Ok(()) };
        let may_be_null = |part: &Arc<Table>| {
            let columns = key.iter().filter_map(|name| part.column(&name.text));
            columns.into_iter().any(|ordinal| !part.columns[ordinal].not_null)
        };
        match self.catalog.descendants(table).iter().any(may_be_null) {
            true => refuse(
                SqlState::INVALID_TABLE_DEFINITION,
                "constraint must be added to child tables too".to_owned(),
            ),
            false => Ok(()),
        }
    }

    /// ALTER INDEX … ATTACH PARTITION: a partition's index serves its table's if it is like it, so there is only to look. Errors: 42P01,
    /// 42809, 42P17; 55000 for an index of another table.
    pub(crate) fn attach_index(&mut self, name: &Name, part: &Name) -> Result<Ddl> {
        let (table, place) = self.index_named(name)?;
        let (partition, of_partition) = self.index_named(part)?;
        if !table.is_partitioned() {
            let message = format!("\"{}\" is not a partitioned index", name.text);
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(name.at));
        }
        let message =
            format!("cannot attach index \"{}\" as a partition of index \"{}\"", part.text, name.text);
        if self.catalog.partition_parent(&partition).is_none_or(|it| it.id != table.id) {
            return refuse(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
        }
        let is_placeholder = |table: &Table, name: &Name| {
            table.placeholder_indexes.iter().any(|it| it.name == self.names.stored(&name.text))
        };
        let is_like = match place.map(|at| &table.indexes[at]) {
            _ if is_placeholder(&table, name) || is_placeholder(&partition, part) => {
                // One of the two may have been built, and the other not yet.
                let is_built = |table: &Table, place: Option<usize>| {
                    place.is_some_and(|place| table.indexes[place].kind.is_gist_or_brin())
                };
                (is_placeholder(&table, name) || is_built(&table, place))
                    && (is_placeholder(&partition, part) || is_built(&partition, of_partition))
            }
            None => of_partition.is_none() && partition.has_primary_key_of(&table),
            Some(index) => of_partition.is_some() && partition.index_like(&table, index) == of_partition,
        };
        if !is_like {
            return refuse(SqlState::INVALID_OBJECT_DEFINITION, message);
        }
        let name = Name { text: table.name.clone(), at: 0 };
        let alter = Arc::new(ast::AlterTable {
            name,
            only: true,
            if_exists: false,
            is_materialized_view: false,
            actions: Vec::new(),
        });
        Ok(Ddl::AlterTable { table, alter, others: Vec::new(), parts: Vec::new(), notices: Vec::new() })
    }

    /// The table of an index, and which it is; `None`: the primary key. Errors: 42P01.
    fn index_named(&self, name: &Name) -> Result<(Arc<Table>, Option<usize>)> {
        let stored = self.names.stored(&name.text);
        let is_primary = |table: &&Arc<Table>| table.primary_key_name.as_deref() == Some(&*stored);
        let owner = self.catalog.index_owner.get(&*stored).and_then(|owner| self.catalog.table(owner));
        let table = owner.or_else(|| self.catalog.tables.values().find(is_primary));
        let table = table.ok_or_else(|| crate::bind::queries::scope::no_table(name))?;
        Ok((table.clone(), table.indexes.iter().position(|index| index.name == *stored)))
    }

    /// The tables beside its own that ALTER TABLE changes or looks at, and names of others as they are stored. Errors: 42P16 where ONLY would
    /// leave tables unlike their parent.
    pub(crate) fn altered_parts(
        &self,
        table: &Arc<Table>,
        alter: &mut ast::AlterTable,
    ) -> Result<Vec<Arc<Table>>> {
        let mut parts: Vec<Arc<Table>> = Vec::new();
        for action in &mut alter.actions {
            let (name, is_partition) = match action {
                ast::AlterAction::Shard(Some(ast::ShardKey { colocated_with: Some(name), .. })) => {
                    name.text = self.names.table(name)?.name.clone();
                    continue;
                }
                ast::AlterAction::Inherit(name, _) => (name, false),
                ast::AlterAction::Attach(name, _) | ast::AlterAction::Detach(name) => (name, true),
                _ => continue,
            };
            let other = self.names.table(name)?;
            name.text.clone_from(&other.name);
            if is_partition {
                parts.extend(self.catalog.descendants(&other));
                let children = self.catalog.children(table).into_iter();
                for default in children.filter(|it| it.inheritance.bound == Some(Bound::Default)) {
                    parts.push(default.clone());
                    parts.extend(self.catalog.descendants(default));
                }
            }
            parts.push(other);
        }
        if !self.catalog.has_children(table) {
            return Ok(parts);
        }
        // The key of a partition is a part of its table's key, so ONLY does not spare it.
        let drops_key = |action: &ast::AlterAction| match action {
            ast::AlterAction::DropConstraint { name, .. } => {
                table.checks.iter().all(|check| check.name != name.text)
                    && super::not_null::named(table, &name.text).is_none()
            }
            _ => false,
        };
        if table.is_partitioned() && alter.actions.iter().all(drops_key) {
            alter.only = false;
        }
        if !alter.only {
            parts.extend(self.catalog.descendants(table));
            return Ok(parts);
        }
        self.check_only(table, alter).map(|()| parts)
    }

    /// Refuses what ALTER TABLE ONLY cannot do to a table that has children. Errors: 42P16, 0A000.
    fn check_only(&self, table: &Arc<Table>, alter: &ast::AlterTable) -> Result<()> {
        for action in &alter.actions {
            let message = match action {
                ast::AlterAction::AddColumn { .. } => "column must be added to child tables too".to_owned(),
                ast::AlterAction::AddConstraint(constraint)
                    if !constraint.no_inherit
                        && matches!(
                            constraint.kind,
                            ConstraintKind::Check(..) | ConstraintKind::NotNull(_)
                        ) =>
                {
                    "constraint must be added to child tables too".to_owned()
                }
                ast::AlterAction::RenameColumn { from, .. } => {
                    format!("inherited column \"{}\" must be renamed in child tables too", from.text)
                }
                ast::AlterAction::RenameConstraint { from, .. } => format!(
                    "inherited constraint \"{}\" must be renamed in child tables too",
                    names::last(&from.text)
                ),
                ast::AlterAction::SetType { name, .. } => {
                    format!("type of inherited column \"{}\" must be changed in child tables too", name.text)
                }
                ast::AlterAction::DropColumn { .. } if table.is_partitioned() => {
                    "cannot drop column from only the partitioned table when partitions exist".to_owned()
                }
                // Each partition gets its own, as scripts of pg_dump have it.
                ast::AlterAction::AddConstraint(constraint)
                    if constraint.is_key() && table.is_partitioned() =>
                {
                    self.check_only_key(table, constraint)?;
                    continue;
                }
                ast::AlterAction::DropExpression { name, .. } => {
                    return Err(Error::unsupported("DROP EXPRESSION without the child tables").at(name.at));
                }
                // The partitions keep their own constraints.
                ast::AlterAction::SetNotNull { on: false, .. } if not_null::are_named(self.catalog) => {
                    continue;
                }
                ast::AlterAction::DropConstraint { name, .. }
                    if not_null::named(table, &name.text).is_some() =>
                {
                    continue;
                }
                ast::AlterAction::AddConstraint(_)
                | ast::AlterAction::DropConstraint { .. }
                | ast::AlterAction::SetNotNull { .. }
                    if table.is_partitioned() =>
                {
                    return Err(
                        Error::unsupported("this ALTER TABLE ONLY of a partitioned table").at(alter.name.at)
                    );
                }
                _ => continue,
            };
            return refuse(SqlState::INVALID_TABLE_DEFINITION, message);
        }
        Ok(())
    }
}

/// The columns of one parent, and its checks. `own`: the columns that the statement defines.
fn take_over(
    catalog: &Catalog,
    table: &mut NewTable,
    parent: &Arc<Table>,
    own: &[ast::ColumnDef],
) -> Result<()> {
    table.inheritance.parents.push(parent.id.0);
    for (_, column) in not_null::with_names(catalog, parent).visible() {
        let Some(known) = table.columns.iter_mut().find(|known| known.name == column.name) else {
            let missing = orrery_types::datum::Datum::Null;
            let mut own =
                Column { identity: None, missing, not_null: column.passes_on_not_null(), ..column.clone() };
            own.declared.not_null = DeclaredNotNull {
                name: column.declared.not_null.name.clone().filter(|_| own.not_null),
                ..DeclaredNotNull::default()
            };
            table.columns.push(own);
            continue;
        };
        same_type(known, column, "inherited column")?;
        known.not_null |= column.passes_on_not_null();
        let is_overridden = known.generated.is_some() == column.generated.is_some()
            && own.iter().any(|own| own.name.text == column.name && own.generated.is_some());
        if known.generated != column.generated && !is_overridden {
            let message = format!("inherited column \"{}\" has a generation conflict", column.name);
            return refuse(SqlState::INVALID_COLUMN_DEFINITION, message);
        }
        match (&known.default, &column.default) {
            (None, Some(_)) => known.default.clone_from(&column.default),
            (Some(one), Some(other)) if one != other && !has_default(own, &column.name) => {
                let message = format!("column \"{}\" inherits conflicting default values", column.name);
                return Err(Error::new(SqlState::INVALID_COLUMN_DEFINITION, message)
                    .with_hint("To resolve the conflict, specify a default explicitly."));
            }
            _ => {}
        }
    }
    table.touched.push(parent.clone());
    for check in parent.checks.iter().filter(|check| !check.no_inherit) {
        let name = format!("{}{}", names::prefix_of(&table.name), names::last(&check.name));
        match table.checks.iter().find(|known| known.name == name) {
            None => {
                let (unchecked, inherited) = (check.not_enforced, true);
                table.checks.push(Check { name, unchecked, inherited, ..check.clone() });
            }
            Some(known) if known.expression == check.expression => {}
            Some(_) => {
                let message = format!(
                    "check constraint name \"{}\" appears multiple times but with different expressions",
                    names::last(&name)
                );
                return refuse(SqlState::DUPLICATE_OBJECT, message);
            }
        }
    }
    Ok(())
}

impl DdlBinder<'_, '_> {
    /// Whether a constraint of the statement's is one that the table has of a parent.
    pub(crate) fn is_merged_check(
        &mut self,
        table: &mut NewTable,
        constraint: &ast::Constraint,
    ) -> Result<bool> {
        let (Some(name), ConstraintKind::Check(_, tree)) = (&constraint.name, &constraint.kind) else {
            return Ok(false);
        };
        let place = table.checks.iter().position(|check| check.name == name.text);
        let Some(place) = place.filter(|_| !table.inheritance.parents.is_empty() && !constraint.no_inherit)
        else {
            return Ok(false);
        };
        let is_same = self.check(table, tree)?.0 == table.checks[place].expression;
        if is_same && !constraint.not_enforced {
            table.checks[place].not_enforced = false;
            table.checks[place].unchecked = false;
        }
        // A partition's constraints are its table's.
        table.checks[place].inherited &= !(is_same && table.inheritance.bound.is_none());
        Ok(is_same)
    }
}

fn has_default(columns: &[ast::ColumnDef], name: &str) -> bool {
    columns.iter().any(|column| column.name.text == name && column.default.is_some())
}

/// What an index's derived name says of its columns.
pub(crate) fn index_words(table: &Table, index: &orrery_types::catalog::Index) -> Result<Vec<String>> {
    let mut words: Vec<String> = Vec::new();
    let key_count = index.columns.len() - usize::from(index.predicate.is_some());
    for it in &index.columns[..key_count] {
        let column = &table.columns[it.ordinal];
        // A hidden column is called as its expression.
        let word = match column.hidden {
            true => shown_names::index_column(&orrery_parse::expression(&column.name)?),
            false => column.name.clone(),
        };
        words.push(first_free(&word, |word| words.iter().any(|known| known == word)));
    }
    words.extend(index.include.iter().map(|&at| table.columns[at].name.clone()));
    Ok(words)
}

/// The words and the suffix in the name of a copy of an index.
fn name_parts<'w>(
    index: &orrery_types::catalog::Index,
    words: &'w [&'w str],
) -> (&'w [&'w str], &'static str) {
    match (index.is_constraint, index.is_key()) {
        _ if index.declared.is_primary => (&[], "pkey"),
        (true, true) => (words, "key"),
        (true, false) => (words, "excl"),
        (false, _) => (words, "idx"),
    }
}

/// The name that an index gets that belongs to one of a parent.
pub(crate) fn index_name(
    catalog: &Catalog,
    table: &Table,
    words: &[String],
    index: &orrery_types::catalog::Index,
) -> String {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let (words, suffix) = name_parts(index, &words);
    free_name(&table.name, words, suffix, |name| catalog.is_taken(name))
}

/// Errors: 42804 for columns of one name and two types.
pub(crate) fn same_type(known: &Column, other: &Column, what: &str) -> Result<()> {
    if known.assigned() == other.assigned() && known.domain == other.domain {
        return Ok(());
    }
    let message = format!("{what} \"{}\" has a type conflict", other.name);
    let detail = format!("{} versus {}", known.assigned().name(), other.assigned().name());
    Err(Error::new(SqlState::DATATYPE_MISMATCH, message).with_detail(detail))
}

/// Errors: 42809 where one of the two is temporary.
pub(crate) fn check_persistence(child: &str, parent: &Table, as_partition: bool) -> Result<()> {
    let (child, shown) = (is_temporary(child), names::last(&parent.name));
    if child == is_temporary(&parent.name) || child && !as_partition {
        return Ok(());
    }
    let message = match (as_partition, child) {
        (true, true) => {
            format!("cannot create a temporary relation as partition of permanent relation \"{shown}\"")
        }
        (true, false) => {
            format!("cannot create a permanent relation as partition of temporary relation \"{shown}\"")
        }
        _ => format!("cannot inherit from temporary relation \"{shown}\""),
    };
    refuse(SqlState::WRONG_OBJECT_TYPE, message)
}
