//! Which names a clause sees.

use crate::bind::queries::qualifier;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::Name;
use orrery_plan::logical::ColumnId;
use orrery_types::catalog::Ref;
use orrery_types::{SqlType, names};
use std::rc::Rc;

/// A column in scope.
#[derive(Clone, Debug)]
pub(crate) struct ScopeColumn {
    /// Its table's name or alias; `None` for a column merged by USING.
    pub(crate) table: Option<Rc<str>>,
    pub(crate) name: Rc<str>,
    pub(crate) id: ColumnId,
    pub(crate) ty: SqlType,
    /// A column merged by USING stands for it: only its qualified name finds it.
    pub(crate) merged: bool,
    pub(crate) source: Source,
}

/// Where a column in scope comes from. A stored definition names it so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Source {
    /// The position of its FROM item.
    pub(crate) range: u32,
    pub(crate) column: SourceColumn,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SourceColumn {
    /// A column of a relation, or a field of a composite type, in the catalog.
    Attribute { of: u32, place: u32 },
    /// A column of a subquery or a function, by its place.
    Derived(u32),
    /// A parameter of the function whose body is bound.
    Parameter(u32),
    /// One that only its name finds: a later release may add columns to a relation of the system.
    Named,
}

impl Source {
    /// The range of the row that a check or a policy is about.
    pub(crate) const OWN: u32 = 0;
    /// The range of ON CONFLICT's `excluded`.
    pub(crate) const EXCLUDED: u32 = 1;
    /// The ranges of a rule's `old` and `new`.
    pub(crate) const OLD: u32 = 2;
    pub(crate) const NEW: u32 = 3;
    /// A column of that row, by its name.
    pub(crate) const NAMED: Source = Source { range: Source::OWN, column: SourceColumn::Named };
}

/// The columns of a FROM clause, in the order of `*`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scope {
    pub(crate) columns: Vec<ScopeColumn>,
    /// Names of its tables.
    pub(crate) tables: Vec<Rc<str>>,
    /// The ids of the tables and views that go by their own names, which a schema may qualify. See [`super::qualifier`].
    pub(crate) relations: Vec<(Rc<str>, u32)>,
    /// Those that are in the database.
    pub(crate) stored: Vec<StoredTable>,
    /// Those that are one value a row (functions in FROM): the name as a value is that value, not a row of it.
    pub(crate) values: Vec<Rc<str>>,
    /// What the fields of a table's row are called, where the statement gave its columns other names.
    pub(crate) row_names: Vec<(Rc<str>, Vec<String>)>,
    /// The positions of its FROM items, while a definition is resolved.
    pub(crate) ranges: Vec<(Rc<str>, u32)>,
    /// The columns that hold `old` and `new` as whole rows, by the names of those.
    pub(crate) row_values: Vec<(Rc<str>, ColumnId)>,
    /// What `merge_action()` is, in RETURNING of MERGE.
    pub(crate) merge_action: Option<ColumnId>,
}

/// A table of the database in scope: what its system columns are made of.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredTable {
    pub(crate) name: Rc<str>,
    pub(crate) id: u32,
    /// Which table each row is stored in, where that is not always the same.
    pub(crate) row_table: Option<ColumnId>,
    /// One of its columns, where an outer join may make its rows up.
    pub(crate) nullable: Option<Vec<ColumnId>>,
    /// The column with its rows' keys, where the statement asks for `ctid`.
    pub(crate) key: Option<ColumnId>,
    /// What `xmax` is in RETURNING of INSERT.
    pub(crate) changed_by: Option<Expr>,
    /// After JOIN, system columns are found by the table's name only.
    pub(crate) is_joined: bool,
}

impl Scope {
    /// The column of this name, if there is one. Errors: 42702.
    pub(crate) fn find(&self, table: Option<&Name>, name: &Name) -> Result<Option<&ScopeColumn>> {
        let mut found: Option<&ScopeColumn> = None;
        let place = match Ref::of(&name.text) {
            Some(Ref::Attribute { of, place }) => Some(SourceColumn::Attribute { of, place }),
            Some(Ref::Column { place, .. }) => Some(SourceColumn::Derived(place)),
            _ => None,
        };
        for column in self.columns_of_star(table) {
            if place.map_or(*column.name != *name.text, |it| it != column.source.column) {
                continue;
            }
            if found.is_some() {
                let message = format!("column reference \"{}\" is ambiguous", name.text);
                let at = table.map_or(name.at, |table| table.at);
                return Err(Error::new(SqlState::AMBIGUOUS_COLUMN, message).at(at));
            }
            found = Some(column);
        }
        Ok(found)
    }

    pub(crate) fn has_table(&self, table: &str) -> bool {
        let table = self.local_name(table);
        self.tables.iter().any(|name| **name == *table)
    }

    /// What this scope calls the table that a resolved qualifier names.
    pub(crate) fn local_name<'s>(&'s self, table: &'s str) -> &'s str {
        let relation = qualifier::relation_id(table).and_then(|id| {
            self.relations.iter().find(|it| it.1 == id && qualifier::plain(&it.0) == qualifier::plain(table))
        });
        relation.map_or(table, |it| &it.0)
    }

    /// Its one table is the relation with this id and stored name.
    #[must_use]
    pub(crate) fn of_relation(mut self, id: u32, stored: &str) -> Scope {
        let own = self.tables.first().filter(|shown| ***shown == *names::last(stored));
        self.relations.extend(own.map(|shown| (shown.clone(), id)));
        self
    }

    /// Puts another clause's names beside. Errors: 42712.
    pub(crate) fn join(mut self, mut other: Scope, at: u32) -> Result<Scope> {
        self.tell_apart(&mut other);
        if let Some(table) = other.tables.iter().find(|table| self.has_table(table)) {
            let message = format!("table name \"{table}\" specified more than once");
            return Err(Error::new(SqlState::DUPLICATE_ALIAS, message).at(at));
        }
        self.append(other);
        Ok(self)
    }

    /// Adds another clause's names without checking them.
    pub(crate) fn append(&mut self, other: Scope) {
        self.tables.extend(other.tables);
        self.relations.extend(other.relations);
        self.columns.extend(other.columns);
        self.stored.extend(other.stored);
        self.values.extend(other.values);
        self.row_names.extend(other.row_names);
        self.ranges.extend(other.ranges);
        self.row_values.extend(other.row_values);
    }

    /// Where both have a relation of the same name, as `a.t` and `b.t`, each is known only by its id from now on.
    pub(crate) fn tell_apart(&mut self, other: &mut Scope) {
        for theirs in 0..other.relations.len() {
            let name = qualifier::plain(&other.relations[theirs].0);
            if let Some(ours) = self.relations.iter().position(|it| qualifier::plain(&it.0) == name) {
                self.name_by_id(ours);
                other.name_by_id(theirs);
            }
        }
    }

    fn name_by_id(&mut self, place: usize) {
        let (old, id) = self.relations[place].clone();
        let new: Rc<str> = qualifier::of_relation(id, qualifier::plain(&old)).into();
        let mentions = (self.tables.iter_mut())
            .chain(self.columns.iter_mut().filter_map(|it| it.table.as_mut()))
            .chain(self.stored.iter_mut().map(|it| &mut it.name))
            .chain(self.row_names.iter_mut().map(|it| &mut it.0))
            .chain(self.relations.iter_mut().chain(&mut self.ranges).map(|it| &mut it.0));
        mentions.filter(|name| **name == old).for_each(|name| *name = new.clone());
    }

    /// The columns of its one table got other names: those of its rows' fields stay.
    pub(crate) fn keep_names(&mut self, names: Vec<String>, renamed: &[Name]) {
        if let (Some(table), false) = (self.tables.first(), renamed.is_empty()) {
            self.row_names.push((table.clone(), names));
        }
    }

    /// Its one table is a function that gives one value a row, no row of fields.
    pub(crate) fn of_values(mut self, is_it: bool) -> Scope {
        let is_row = self.columns.iter().any(|column| matches!(column.ty, SqlType::Record(_)));
        if is_it && self.columns.len() == 1 && !is_row {
            self.values.clone_from(&self.tables);
        }
        self
    }

    /// What `*` stands for.
    pub(crate) fn star(&self) -> impl Iterator<Item = &ScopeColumn> {
        self.columns.iter().filter(|column| !column.merged)
    }

    /// What `*` or `table.*` stands for.
    pub(crate) fn columns_of_star<'s: 't, 't>(
        &'s self,
        table: Option<&'t Name>,
    ) -> impl Iterator<Item = &'s ScopeColumn> + Clone + use<'s, 't> {
        let table: Option<&'t str> = table.map(|it| self.local_name(&it.text));
        self.columns.iter().filter(move |column| match table {
            Some(table) => column.table.as_deref() == Some(table),
            None => !column.merged,
        })
    }

    /// The position of the FROM item of this name.
    pub(crate) fn range(&self, table: &str) -> u32 {
        let other = if table == "excluded" { Source::EXCLUDED } else { Source::OWN };
        self.ranges.iter().find(|it| *it.0 == *table).map_or(other, |it| it.1)
    }

    /// Its first columns are these of an object of the catalog. Others go by name.
    #[must_use]
    pub(crate) fn of_object(mut self, of: u32, mut places: impl Iterator<Item = usize>) -> Scope {
        for column in &mut self.columns {
            let attribute = |place| SourceColumn::Attribute { of, place: place as u32 };
            column.source.column = places.next().map_or(SourceColumn::Named, attribute);
        }
        self
    }

    /// Its one table is the item at this position of a numbered tree.
    pub(crate) fn set_range(&mut self, at: u32) {
        self.columns.iter_mut().for_each(|column| column.source.range = at);
        self.ranges = self.tables.iter().map(|name| (name.clone(), at)).collect();
    }
}

/// 42703
pub(crate) fn no_column(table: Option<&Name>, name: &Name) -> Error {
    let (message, at) = match table {
        Some(table) => (format!("column {}.{} does not exist", table.text, name.text), table.at),
        None => (format!("column \"{}\" does not exist", name.text), name.at),
    };
    Error::new(SqlState::UNDEFINED_COLUMN, message).at(at)
}

/// 42P01 for a name before a dot.
pub(crate) fn no_from_entry(table: &Name) -> Error {
    let message = format!("missing FROM-clause entry for table \"{}\"", table.text);
    Error::new(SqlState::UNDEFINED_TABLE, message).at(table.at)
}

/// 42P01
pub(crate) fn no_table(name: &Name) -> Error {
    let message = format!("relation \"{}\" does not exist", name.text);
    Error::new(SqlState::UNDEFINED_TABLE, message).at(name.at)
}
