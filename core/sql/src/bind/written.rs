//! The relations and functions of the system schemas that are written in SQL ([`system::written_relation`]), and what else of a system's
//! functions is more than a look-up in the catalog.

use crate::bind::binder::Binder;
use crate::bind::expressions::expr::Located;
use crate::bind::expressions::object_names::number_arguments;
use crate::bind::names::NameResolver;
use crate::bind::queries::scope::{Scope, StoredTable};
use crate::bind::system::text;
use crate::system::{self, Written, dictionary, large_objects, lookups as functions};
use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_expr::functions::{CastContext, Volatility};
use orrery_parse::ast::{self, Name};
use orrery_plan::Field;
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_types::catalog::access::RoleId;
use orrery_types::catalog::{
    Catalog, Definition, Function, FunctionParameter, Language, PlannerHints, Pseudo, ValueType,
};
use orrery_types::datum::Datum;
use orrery_types::{Reg, SqlType, names};
use std::sync::Arc;

impl Binder<'_> {
    /// A relation of the system that is written in SQL. `None`: none of this name is, or it is its own text that is being read.
    pub(super) fn bind_written(
        &mut self,
        name: &Name,
        shown: &Name,
        renamed: &[Name],
    ) -> Result<Option<(Logical, Scope)>> {
        let (schema, own) = match names::split_written(&name.text) {
            Some(parts) => parts,
            None if name.text.starts_with("pg_") => ("pg_catalog", name.text.as_str()),
            None => return Ok(None),
        };
        let is_of_extension = || {
            self.catalog.extensions.contains_key(own)
                && !self.catalog.is_taken(&self.names().stored(&name.text))
        };
        let schema = match schema {
            _ if is_of_extension() => own,
            "pg_catalog" if system::written_relation(large_objects::SCHEMA, own).is_some() => {
                self.record_catalog_read();
                if self.catalog.schema(large_objects::SCHEMA).is_some() {
                    large_objects::SCHEMA
                } else {
                    schema
                }
            }
            _ if orrery_expr::functions::extensions::named(schema).is_some() => return Ok(None),
            "timescaledb_information" if !self.catalog.has_time_series() => return Ok(None),
            schema => schema,
        };
        let Some(found) = system::written_relation(schema, own) else { return Ok(None) };
        if self.views.contains(&found.id) {
            return Ok(None);
        }
        let Some(query) = found.query() else {
            let query = self.without_rows(found)?;
            return self.in_version(query, shown, renamed);
        };
        let parse = || {
            orrery_parse::stored::system_statements(query)?
                .pop()
                .ok_or_else(|| Error::internal("a relation without a query"))
        };
        // Uses of a WITH query are counted by where its tree is, so each use of such a text has a tree of its own.
        let parsed = if query.contains("WITH") { parse()? } else { self.catalog.memoized(found, parse)? };
        let mut actor = self.actor.clone();
        if own == large_objects::METADATA {
            actor.reader = RoleId::BUILT_IN;
        }
        let query = self.acting_as(&actor).query_of_text(found.id, parsed, name.at)?;
        self.in_version(query, shown, renamed)
    }

    /// Keeps the columns that the session's version has (see `catalog.sql`). `None`: it has none, and so lacks the relation.
    fn in_version(
        &mut self,
        query: Query,
        shown: &Name,
        renamed: &[Name],
    ) -> Result<Option<(Logical, Scope)>> {
        let version = self.catalog.viewer.postgres_version.name();
        let mut kept: Vec<(Field, ColumnId)> = Vec::new();
        let mut others: Vec<(Field, ColumnId)> = Vec::new();
        for (Field { name, ty }, id) in query.fields.into_iter().zip(query.output) {
            let (only_in, own) = name.split_once(':').unwrap_or((version, name.as_str()));
            let list = if only_in == version { &mut kept } else { &mut others };
            list.push((Field { name: own.to_owned(), ty }, id));
        }
        // A user's view keeps the columns that it names, under whichever version it was made.
        if let Some(view) = self.views.last().and_then(|id| self.catalog.view_by_id(*id)) {
            others.retain(|(other, _)| {
                view.query.code().contains(other.name.as_str())
                    && kept.iter().all(|(field, _)| field.name != other.name)
            });
            kept.append(&mut others);
        }
        if kept.is_empty() {
            return Ok(None);
        }
        let (fields, output) = kept.into_iter().unzip();
        self.derived(Query { root: query.root, output, fields }, shown, renamed).map(Some)
    }

    fn without_rows(&mut self, found: Written) -> Result<Query> {
        let parsed = orrery_parse::statements(found.statement)?;
        let Some(ast::Statement::CreateTable(table)) = parsed.last().map(|it| &*it.statement) else {
            return Err(Error::internal("a relation without columns"));
        };
        let ids: Vec<ColumnId> = table.columns.iter().map(|it| self.column(it.ty.ty)).collect();
        let fields = table
            .columns
            .iter()
            .map(|column| Field { name: column.name.text.clone(), ty: column.ty.ty })
            .collect();
        Ok(Query { root: Logical::Values { columns: ids.clone(), rows: Vec::new() }, output: ids, fields })
    }

    /// A relation of the system with its `tableoid`.
    pub(super) fn with_number(&mut self, name: &Name, of: (Logical, Scope)) -> (Logical, Scope) {
        let (root, mut scope) = self.with_catalog_types(of);
        let own = names::last(&name.text);
        let Some((number, _)) = system::SYSTEM_RELATIONS.iter().find(|it| it.1 == own) else {
            return (root, scope);
        };
        let id = self.column(SqlType::Reg(Reg::Oid));
        let value = Expr::Literal { value: Datum::Int8(*number), ty: SqlType::Reg(Reg::Oid) };
        let name = scope.tables.first().cloned().unwrap_or_default();
        scope.stored.push(StoredTable { name, row_table: Some(id), ..StoredTable::default() });
        (Logical::Extend { input: Box::new(root), exprs: vec![(id, value)] }, scope)
    }

    /// A call of one of them, whatever it is called as.
    pub(crate) fn written_call(&mut self, name: &str, args: Vec<Located>, at: u32) -> Result<Expr> {
        let all = self.names().written_functions(name);
        let call = ast::FunctionCall::plain(Name { text: name.to_owned(), at }, Vec::new());
        let call = self.chosen(&call, &all, args.into(), at)?;
        self.scalar_body(&call.ok_or_else(|| Error::internal("no such function of the system"))?)
    }

    /// A text that is known when the statement runs as the number of an object; `is_lax`: NULL for what there is not.
    pub(super) fn number_of_text(&mut self, expr: Expr, kind: Reg, is_lax: bool, at: u32) -> Result<Expr> {
        let expr = self.coerce(expr, SqlType::Text, CastContext::Implicit, at)?;
        let args = [vec![expr], number_arguments(self.whole_catalog(), kind, is_lax)?].concat();
        Ok(Expr::Call { function: &functions::NUMBER, args, ty: SqlType::Reg(kind), position: at })
    }

    /// `pg_get_serial_sequence` of names that are known when the statement runs. NULL where there is no such column.
    pub(super) fn sequence_of_column(&mut self, table: Expr, column: Expr, at: u32) -> Result<Expr> {
        let table = self.coerce(table, SqlType::Text, CastContext::Implicit, at)?;
        let column = self.coerce(column, SqlType::Text, CastContext::Implicit, at)?;
        let sequences = self.catalog.memoized("sequences by column", || sequences_by_column(self.catalog))?;
        let args = vec![table, column, sequences, text(self.catalog.database_name())];
        Ok(Expr::Call { function: &functions::SERIAL, args, ty: SqlType::Text, position: at })
    }
}

impl NameResolver<'_> {
    /// The functions of this name that are written in SQL.
    pub(super) fn written_functions(&self, name: &str) -> Vec<Arc<Function>> {
        let (schema, own) = names::split_written(name).unwrap_or(("pg_catalog", name));
        let of_extensions = self.catalog.extensions.keys().flat_map(|it| system::written_functions(it, own));
        let found = system::written_functions(schema, own)
            .iter()
            .filter(|_| orrery_expr::functions::extensions::named(schema).is_none())
            .chain(of_extensions)
            .copied();
        // That they can be read is tested.
        found.filter_map(|it| self.written_function(it, own).ok()).map(Arc::new).collect()
    }

    fn written_function(&self, written: Written, name: &str) -> Result<Function> {
        let parsed = orrery_parse::statements(written.statement)?;
        let Some(ast::Statement::CreateFunction(create)) = parsed.last().map(|it| &*it.statement) else {
            return Err(Error::internal("a function that is none"));
        };
        self.unstored_function(written.id, name, create)
    }

    pub(crate) fn unstored_function(
        &self,
        id: u32,
        name: &str,
        create: &ast::CreateFunction,
    ) -> Result<Function> {
        let parameter = |it: &ast::Parameter| {
            let name = it.name.as_ref().map(|name| name.text.clone());
            let default = it.default.as_ref().map(|it| Definition::text(&it.0));
            // A subscriber reads a column list in the text form of `int2vector`.
            let ty = if it.ty.ty.is_vector() { ValueType::Plain(it.ty.ty) } else { self.value_type(&it.ty)? };
            Ok(FunctionParameter { name, mode: it.mode, ty, default })
        };
        let returns = create.returns.as_ref().map(|ty| self.value_type(ty)).transpose()?;
        Ok(Function {
            id,
            name: name.to_owned(),
            parameters: create.parameters.iter().map(parameter).collect::<Result<_>>()?,
            result: returns.unwrap_or(ValueType::Pseudo(if create.is_procedure {
                Pseudo::Void
            } else {
                Pseudo::Record
            })),
            is_set: create.is_set,
            body: Definition::text(create.body.as_ref().map_or("", |it| &it.text)),
            is_standard: false,
            is_procedure: create.is_procedure,
            volatility: create.options.volatility.unwrap_or(Volatility::Volatile),
            strict: create.options.strict == Some(true),
            language: create.language.as_ref().map_or(Ok(Language::Sql), super::routines::language)?,
            settings: Vec::new(),
            kind: Default::default(),
            hints: PlannerHints::DEFAULT,
        })
    }
}

fn sequences_by_column(catalog: &Catalog) -> Result<Expr> {
    let mut all: Vec<(String, String)> = Vec::new();
    for sequence in catalog.sequences.values() {
        let (Some(name), Some((table, ordinal))) = (&sequence.name, sequence.owner) else { continue };
        let Some(table) = catalog.table_by_id(table) else { continue };
        let (column, shown) = (&table.columns[ordinal].name, system::full_name(catalog, name));
        let own = names::last(&table.name);
        let written = names::written(catalog.schema_name(&table.name), own);
        let is_visible = system::is_visible(catalog, &table.name);
        for table in [Some(written), is_visible.then(|| own.to_owned())].into_iter().flatten() {
            all.push((names::written(&table, column), shown.clone()));
        }
    }
    dictionary::literal(all)
}
