//! The tables, views and functions of the request's schema. They are read from the live catalog, so there is no
//! schema cache to reload.

use crate::error::Code;
use orrery_base::Result;
use orrery_types::catalog::{Catalog, Function, FunctionKind, Table, ValueType, full_name};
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

    pub(crate) fn of_row_type(self, id: u32) -> Option<Relation<'a>> {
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
