//! The tables, views and functions of the request's schema, and how they relate. They are read from the live catalog, so there is no
//! schema cache to reload.

use crate::error::Code;
use crate::syntax::Embed;
use orrery_base::Result;
use orrery_types::catalog::{Catalog, ForeignKey, Function, FunctionKind, Table, ValueType, full_name};
use orrery_types::{SqlType, names};

#[derive(Clone, Copy)]
pub(crate) struct Schema<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) name: &'a str,
}

/// A table, a view, or the result of a function.
#[derive(Default)]
pub(crate) struct Relation<'a> {
    pub(crate) name: &'a str,
    /// Its name, or that of its row type, as SQL writes it.
    pub(crate) sql: String,
    pub(crate) row_type: Option<u32>,
    pub(crate) table: Option<&'a Table>,
    pub(crate) columns: Vec<(&'a str, SqlType)>,
}

/// A foreign key, followed in either direction.
#[derive(Clone, Copy)]
pub(crate) struct Link<'a> {
    key: &'a ForeignKey,
    /// `from` has the key.
    is_forward: bool,
    from: &'a Table,
    pub(crate) to: &'a Table,
}

pub(crate) enum Join<'a> {
    Direct(Link<'a>),
    /// To a junction table, and on from it.
    Through(Link<'a>, Link<'a>),
    /// A function of the parent's row.
    Computed(&'a Function),
}

impl<'a> Schema<'a> {
    fn stored(self, name: &str) -> Option<String> {
        let stored =
            self.catalog.schema(self.name).map_or_else(|| name.to_owned(), |it| names::stored_in(it, name));
        (self.catalog.schema_name(&stored) == self.name).then_some(stored)
    }

    fn table(self, name: &str) -> Option<&'a Table> {
        self.catalog.table(&self.stored(name)?).map(|it| &**it)
    }

    pub(crate) fn relation(self, name: &str) -> Result<Relation<'a>> {
        let id =
            self.table(name).map(|it| it.id.0).or_else(|| Some(self.catalog.view(&self.stored(name)?)?.id));
        id.and_then(|it| self.of_row_type(it))
            .ok_or_else(|| Code::NoTable.error(format!("there is no table or view '{}.{name}'", self.name)))
    }

    pub(crate) fn type_name(self, id: u32) -> Option<&'a str> {
        self.catalog.types.get(&id).map(|it| it.name.as_str()).or_else(|| self.catalog.relation_name(id))
    }

    fn of_row_type(self, id: u32) -> Option<Relation<'a>> {
        let stored = self.type_name(id)?;
        Some(Relation {
            name: names::last(stored),
            sql: full_name(self.catalog, stored),
            row_type: Some(id),
            table: self.catalog.table_by_id(id).map(|it| &**it),
            columns: self.catalog.row_fields(id).into_iter().map(|it| (it.0, it.1)).collect(),
        })
    }

    /// `None` if it returns plain values.
    pub(crate) fn result_of(self, function: &'a Function) -> Option<Relation<'a>> {
        if let ValueType::Plain(SqlType::Record(id)) = function.value_type()
            && let Some(relation) = self.of_row_type(id)
        {
            return Some(relation);
        }
        let columns: Vec<_> = function
            .outputs()
            .into_iter()
            .map(|it| it.name.as_deref().zip(it.ty.plain()))
            .collect::<Option<_>>()?;
        (!columns.is_empty()).then(|| Relation {
            name: names::last(&function.name),
            columns,
            ..Relation::default()
        })
    }

    pub(crate) fn functions(self, name: &str) -> impl Iterator<Item = &'a Function> {
        let stored = self.stored(name);
        let named = self
            .catalog
            .functions
            .values()
            .map(|it| &**it)
            .filter(move |it| Some(&it.name) == stored.as_ref());
        named.filter(|it| matches!(it.kind, FunctionKind::Plain) && !it.is_procedure && !it.returns_trigger())
    }

    /// The function of this name that takes a row of the relation.
    pub(crate) fn computed(self, of: &Relation<'_>, name: &str) -> Option<&'a Function> {
        let row = [ValueType::Plain(SqlType::Record(of.row_type?))];
        self.functions(name).find(|it| it.takes_the_same(&row))
    }

    /// Errors: PGRST200, PGRST201.
    pub(crate) fn join(self, parent: &Relation<'a>, embed: &Embed) -> Result<(Join<'a>, Relation<'a>)> {
        let mut joins = match self.computed(parent, &embed.name) {
            Some(function) => vec![Join::Computed(function)],
            None => parent.table.map_or_else(Vec::new, |it| self.joins(it, embed)),
        };
        let between = || format!("between '{}' and '{}'", parent.name, embed.name);
        if joins.len() > 1 {
            let choices =
                Vec::from_iter(joins.iter().map(|it| format!("{}!{}", embed.name, names::last(it.name()))));
            let error =
                Code::AmbiguousRelationship.error(format!("there are several relationships {}", between()));
            return Err(error.with_hint(format!("Write one of: {}.", choices.join(", "))));
        }
        let relation = joins.first().and_then(|join| match join {
            Join::Direct(last) | Join::Through(_, last) => self.of_row_type(last.to.id.0),
            Join::Computed(function) => self.result_of(function),
        });
        joins.pop().zip(relation).ok_or_else(|| {
            let error = Code::NoRelationship.error(format!("there is no relationship {}", between()));
            error
                .with_hint("Tables are related by a foreign key, and views by a function that takes the row.")
        })
    }

    fn joins(self, parent: &'a Table, Embed { name, hint, .. }: &Embed) -> Vec<Join<'a>> {
        let (mut joins, hint) = (Vec::new(), hint.as_deref());
        let tables = self
            .catalog
            .tables
            .values()
            .filter(|it| it.foreign_keys.iter().any(|key| key.target == parent.id.0));
        // A partition repeats the keys of its table.
        let incoming = tables
            .filter(|it| it.inheritance.bound.is_none())
            .flat_map(|it| self.links(it))
            .filter(|it| it.to.id == parent.id);
        let links = self.links(parent).chain(incoming.map(|it| Link {
            is_forward: false,
            from: it.to,
            to: it.from,
            ..it
        }));
        let target = self.table(name).map(|it| it.id);
        for link in links.filter(|it| self.catalog.schema_name(&it.to.name) == self.name) {
            // For a table that refers to itself, its name means the children, and the key's name the parent.
            let is_recursive = link.to.id == parent.id;
            let by_table = Some(link.to.id) == target
                && !(is_recursive && link.is_forward)
                && hint.is_none_or(|it| link.is_called(it));
            let by_key = hint.is_none()
                && if link.is_forward {
                    link.is_called(name)
                } else {
                    !is_recursive && names::last(&link.key.name) == name
                };
            if by_table || by_key {
                joins.push(Join::Direct(link));
            }
            let is_in_key =
                |it: &Link<'_>| it.key.columns.iter().all(|column| link.to.primary_key.contains(column));
            if !link.is_forward && is_in_key(&link) && hint.is_none_or(|it| it == names::last(&link.to.name))
            {
                let onward = self
                    .links(link.to)
                    .filter(|it| Some(it.to.id) == target && it.key.name != link.key.name && is_in_key(it));
                joins.extend(onward.map(|it| Join::Through(link, it)));
            }
        }
        joins
    }

    fn links(self, from: &'a Table) -> impl Iterator<Item = Link<'a>> {
        from.foreign_keys.iter().filter_map(move |key| {
            Some(Link { key, is_forward: true, from, to: self.catalog.table_by_id(key.target)? })
        })
    }
}

impl<'a> Relation<'a> {
    pub(crate) fn column(&self, name: &str) -> Option<(&'a str, SqlType)> {
        self.columns.iter().find(|it| it.0 == name).copied()
    }

    pub(crate) fn primary_key(&self) -> Vec<String> {
        self.table
            .iter()
            .flat_map(|table| table.primary_key.iter().map(|it| table.columns[*it].name.clone()))
            .collect()
    }
}

impl<'a> Link<'a> {
    /// The columns that are equal: the near table's, and the far one's.
    pub(crate) fn pairs(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let pairs = self
            .key
            .columns
            .iter()
            .zip(&self.key.target_columns)
            .map(move |it| if self.is_forward { it } else { (it.1, it.0) });
        pairs.map(move |(near, far)| {
            (self.from.columns[*near].name.as_str(), self.to.columns[*far].name.as_str())
        })
    }

    /// By its constraint, or by its only referencing column.
    fn is_called(self, name: &str) -> bool {
        let owner = if self.is_forward { self.from } else { self.to };
        names::last(&self.key.name) == name
            || matches!(self.key.columns[..], [only] if owner.columns[only].name == name)
    }
}

impl Join<'_> {
    pub(crate) fn is_to_one(&self) -> bool {
        match self {
            Join::Direct(Link { is_forward, key, to, .. }) => {
                let unique = to.indexes.iter().filter(|it| it.unique && it.is_constraint);
                let mut keys = unique
                    .map(|it| it.columns.iter().map(|it| it.ordinal).collect())
                    .chain([to.primary_key.clone()]);
                *is_forward
                    || keys.any(|it| !it.is_empty() && it.iter().all(|column| key.columns.contains(column)))
            }
            Join::Through(..) => false,
            Join::Computed(function) => !function.is_set,
        }
    }

    fn name(&self) -> &str {
        match self {
            Join::Direct(link) => &link.key.name,
            Join::Through(link, _) => &link.to.name,
            Join::Computed(function) => &function.name,
        }
    }
}
