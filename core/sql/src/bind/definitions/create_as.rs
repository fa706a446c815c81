//! CREATE TABLE AS and SELECT INTO: the table is made of the query's columns, and its rows are inserted by a statement of
//! their own.

use crate::bind::definitions::DdlBinder;
use crate::bind::{Control, TableAs};
use crate::ddl::{Ddl, NewTable};
use orrery_base::{Error, Result, SqlState, limits};
use orrery_parse::Parsed;
use orrery_parse::ast::{self, CreateTableAs, InsertSource, Name};
use orrery_plan::logical::Logical;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::{Column, Table};
use orrery_types::{SqlType, names};
use std::sync::Arc;

impl DdlBinder<'_, '_> {
    /// Errors: those of the query; 42P07, 42701, 42601 for more names than columns.
    pub(crate) fn table_as(&mut self, create: &CreateTableAs, parsed: &Parsed) -> Result<Control> {
        let CreateTableAs {
            name,
            temporary,
            if_not_exists,
            columns,
            query,
            with_data,
            materialized,
            on_commit,
            declared,
            executes,
        } = create;
        if let Some((name, args)) = executes {
            return Ok(Control::Execute {
                name: name.text.clone(),
                args: args.clone(),
                into: Some(Box::new(create.clone())),
            });
        }
        let name = &self.names.temporary_name_if(*temporary, name)?;
        if self.binder.shared.parameters.types.contains(&SqlType::Unknown)
            || parsed.param_count > 0 && materialized.is_some()
        {
            return Err(Error::unsupported("parameters in CREATE TABLE AS").at(name.at));
        }
        if let Some(notice) = self.check_new_name(name, *if_not_exists)? {
            return Ok(Control::TableAs(TableAs { table: notice, insert: None }));
        }
        let bound = self.binder.query(query)?;
        let fields = &bound.fields;
        if columns.len() > fields.len() {
            let message = "too many column names were specified";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(columns[fields.len()].at));
        }
        if fields.len() > limits::COLUMN_COUNT_MAX {
            let message = format!("tables can have at most {} columns", limits::COLUMN_COUNT_MAX);
            return Err(Error::new(SqlState::TOO_MANY_COLUMNS, message).at(name.at));
        }
        let mut table = NewTable { declared: declared.clone(), ..NewTable::named(&name.text, *on_commit) };
        for (ordinal, field) in fields.iter().enumerate() {
            let given = columns.get(ordinal);
            let column = given.map_or(field.name.as_str(), |name| name.text.as_str());
            if table.columns.iter().any(|other| other.name == column) {
                let message = format!("column \"{column}\" specified more than once");
                let at = given.map_or(name.at, |name| name.at);
                return Err(Error::new(SqlState::DUPLICATE_COLUMN, message).at(at));
            }
            let ty = match self.binder.declared_type(&bound, ordinal) {
                // A bare literal has no type yet: it is text in a table.
                SqlType::Unknown | SqlType::VOID => SqlType::Text,
                ty if ty.is_vector() => ty.base(),
                ty => ty,
            };
            self.refuse_row_type(ty, name.at)?;
            let mut column = Column::new(column, ty);
            self.binder.keep_precision(&bound, ordinal, &mut column);
            // Nobody writes to a materialized view, and a domain must not fail its refresh.
            let domain = self.binder.shared.statement.columns[bound.output[ordinal]].domain;
            let domain = domain.filter(|&id| keeps_domain(self.catalog, &bound.root, ty, id));
            if let Some(domain) = domain.filter(|_| materialized.is_none()) {
                let is_array = self.catalog.is_array_of_domain(ty, domain);
                let base = self.catalog.domains(domain).pop().filter(|_| !is_array).map(|own| own.base);
                column.set_type(base.unwrap_or(ty), Some(domain));
            }
            column.declared.collation =
                self.binder.collation_name(&self.binder.column_expr(bound.output[ordinal]))?;
            table.columns.push(column);
        }
        // Such a view can always be read, and gets its rows after the commit.
        let is_maintained = Table { declared: declared.clone(), ..Table::default() }.is_maintained();
        if materialized.is_some() {
            let view = self.materialized(&table, fields, query)?;
            table.materialized = Some((view, *with_data || is_maintained));
        }
        let target = match names::prefix_of(&name.text) {
            "" => Name { text: names::written("public", &name.text), at: name.at },
            _ => name.clone(),
        };
        let insert = ast::Insert {
            with: Vec::new(),
            table: target,
            alias: None,
            columns: Vec::new(),
            parts: Vec::new(),
            source: match materialized {
                Some(_) => InsertSource::Materialized,
                None => InsertSource::Query(self.meant_before(query, name)?),
            },
            overriding: ast::Overriding::Nothing,
            on_conflict: None,
            returning: None,
            fills_new_table: true,
        };
        let insert = (*with_data && !is_maintained).then(|| {
            Arc::new(Parsed { statement: Arc::new(ast::Statement::Insert(insert)), ..parsed.clone() })
        });
        Ok(Control::TableAs(TableAs { table: Ddl::CreateTable(Box::new(table)), insert }))
    }

    /// The query as it is to be read once the table is there. It is resolved now if the table's name hides another relation.
    fn meant_before(&mut self, query: &ast::Query, new: &Name) -> Result<Box<ast::Query>> {
        if !self.catalog.is_taken(&self.names.stored(names::last(&new.text))) {
            return Ok(Box::new(query.clone()));
        }
        let resolved = orrery_parse::stored::statements(&self.binder.resolve_query(query)?)?.pop();
        match resolved.as_ref().map(|it| &*it.statement) {
            Some(ast::Statement::Query(query)) => Ok(Box::new(query.clone())),
            _ => Err(Error::internal("a resolved query is none")),
        }
    }
}

/// `lag` and `lead` always give some NULLs, and under a domain that refuses them the table's export would not load.
fn keeps_domain(catalog: &Catalog, query: &Logical, ty: SqlType, id: u32) -> bool {
    let refuses_null =
        !catalog.is_array_of_domain(ty, id) && catalog.domains(id).iter().any(|domain| domain.not_null);
    !(refuses_null && has_window(query))
}

fn has_window(node: &Logical) -> bool {
    matches!(node, Logical::Window { .. }) || node.inputs().into_iter().any(has_window)
}
