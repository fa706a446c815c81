//! CREATE and DROP VIEW.

use crate::bind::binder::BindContext;
use crate::bind::definitions::DdlBinder;
use crate::bind::definitions::ddl::is_taken;
use crate::ddl::{Ddl, NewView};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{self, Name};
use orrery_plan::Field;
use orrery_plan::logical::Logical;
use orrery_types::Collation;
use orrery_types::SqlType;
use orrery_types::catalog::Column;
use orrery_types::catalog::declared::DeclaredColumn;
use orrery_types::catalog::{Catalog, Definition, View, ViewColumn, is_temporary};
use std::collections::BTreeSet;
use std::sync::Arc;

impl DdlBinder<'_, '_> {
    /// Errors: 42701, 42601, 42P07, 42P16, and those of the query.
    pub(crate) fn create_view(&mut self, create: &ast::CreateView) -> Result<Ddl> {
        let ast::CreateView { name, temporary, or_replace, columns, query, text: _, check_option, security } =
            create;
        if let (Some(_), Err(why)) = (check_option, crate::bind::writes::updatable::plain(query)) {
            let message = "WITH CHECK OPTION is supported only on automatically updatable views";
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .with_hint(format!("{why} not automatically updatable.")));
        }
        let bound = self.binder.acting_as(&self.names.access.onlooker()).query(query)?;
        self.binder.shared.parameters.check_params()?;
        let query = self.binder.resolve_query(query)?;
        // What reads a temporary relation is one.
        let temporary = *temporary || self.uses_temporary(&query);
        let name = &self.names.temporary_name_if(temporary, name)?;
        let is_view = self.catalog.view(&name.text).is_some();
        if is_taken(self.catalog, &name.text) && !(*or_replace && is_view) {
            if *or_replace && self.catalog.table(&name.text).is_some() {
                let message = format!("\"{}\" is not a view", name.text);
                return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message));
            }
            return Err(Error::duplicate_relation(&name.text));
        }
        if columns.len() > bound.fields.len() {
            let message = "CREATE VIEW specifies more column names than columns";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message));
        }
        let mut given: Vec<ViewColumn> = Vec::with_capacity(bound.fields.len());
        for (place, field) in bound.fields.iter().enumerate() {
            let column = columns.get(place).map_or(&field.name, |name| &name.text);
            if given.iter().any(|known| known.name == *column) {
                let message = format!("column \"{column}\" specified more than once");
                return Err(Error::new(SqlState::DUPLICATE_COLUMN, message));
            }
            given.push(ViewColumn { name: column.clone(), inner_name: field.name.clone(), ty: field.ty });
        }
        Ok(Ddl::CreateView(NewView {
            name: name.text.clone(),
            columns: given,
            query,
            replace: *or_replace,
            check_option: *check_option,
            security: *security,
        }))
    }

    pub(crate) fn uses_temporary(&self, query: &Definition) -> bool {
        query.objects().into_iter().any(|id| self.catalog.relation_name(id).is_some_and(is_temporary))
    }

    pub(crate) fn drop_view(&mut self, names: &[Name], if_exists: bool, cascade: bool) -> Result<Ddl> {
        let mut views: Vec<Arc<View>> = Vec::with_capacity(names.len());
        let mut notice = None;
        for name in names {
            match self.catalog.view(&self.names.stored(&name.text)) {
                Some(view) if views.iter().any(|known| known.id == view.id) => {}
                Some(view) => views.push(view.clone()),
                None if is_taken(self.catalog, &self.names.stored(&name.text)) => {
                    let message = format!("\"{}\" is not a view", name.text);
                    return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(name.at));
                }
                None if if_exists => {
                    notice = Some(format!("view \"{}\" does not exist, skipping", name.text));
                }
                None => {
                    let message = format!("view \"{}\" does not exist", name.text);
                    return Err(Error::new(SqlState::UNDEFINED_TABLE, message).at(name.at));
                }
            }
        }
        Ok(match notice {
            Some(notice) if views.is_empty() => Ddl::Nothing(notice),
            _ => Ddl::DropView { views, cascade },
        })
    }
}

/// Why a view cannot be read, if it cannot.
pub fn view_error(catalog: &Catalog, view: &Arc<View>) -> Option<Error> {
    let mut context = BindContext::unchecked(catalog);
    context.reading.defines = true;
    context.reading.describes_view = true;
    context.binder().view_query(view, &Name { text: view.name.clone(), at: 0 }).err()
}

/// The columns of a view with their domains and collations. Those follow from its query, and are not stored.
pub(crate) fn view_columns(catalog: &Catalog, view: &Arc<View>) -> Vec<Column> {
    let mut columns = Vec::from_iter(view.columns.iter().map(|column| Column::new(&column.name, column.ty)));
    if !may_have_declared_types(catalog, view) {
        return columns;
    }
    let mut context = BindContext::unchecked(catalog);
    context.reading.defines = true;
    context.reading.describes_view = true;
    let mut binder = context.binder();
    // A view that cannot be read is listed all the same, and says why when it is used.
    let Ok(query) = binder.view_query(view, &Name { text: view.name.clone(), at: 0 }) else { return columns };
    for (column, ty) in columns.iter_mut().zip(binder.column_types(&query.output)) {
        column.domain = ty.domain;
        if let Collation::Named(name) = ty.collation {
            let declared = DeclaredColumn { collation: Some(name.to_string()), ..DeclaredColumn::default() };
            column.declared = declared.of_type(column.ty);
        }
    }
    for (output, column) in columns.iter_mut().enumerate() {
        binder.keep_precision(&query, output, column);
    }
    columns
}

/// Tools read all columns of all views, and binding a view costs far more than this.
fn may_have_declared_types(catalog: &Catalog, view: &View) -> bool {
    let is_declared = |column: &Column| {
        column.domain.is_some()
            || column.modifier.is_some()
            || column.declared.has_full_precision
            || column.declared.collation.is_some()
    };
    let mut open = vec![view.id];
    let mut visited = BTreeSet::new();
    while let Some(id) = open.pop() {
        if !visited.insert(id) {
            continue;
        }
        match (catalog.table_by_id(id), catalog.view_by_id(id)) {
            (Some(table), _) if !table.columns.iter().any(is_declared) => {}
            (None, Some(view)) if !orrery_parse::stored::has_name(&view.query, "collate") => {
                open.extend(&view.depends)
            }
            _ => return true,
        }
    }
    false
}

/// Where the view's columns are among what its query gives: in a text that could not be resolved, `*` may give more by now.
/// Errors: 0A000 when one is not found again.
pub(crate) fn column_places(view: &View, fields: &[Field]) -> Result<Vec<usize>> {
    if view.query.is_resolved() && fields.len() == view.columns.len() {
        return Ok((0..fields.len()).collect());
    }
    let mut at = 0;
    let mut places = Vec::with_capacity(view.columns.len());
    // Names of relations and types are stored as numbers, vectors as arrays.
    let stored = |ty: SqlType| match ty {
        SqlType::Reg(_) => SqlType::Int8,
        _ if ty.is_vector() => ty.base(),
        _ => ty.as_numbers(),
    };
    for column in &view.columns {
        let is_it = |field: &Field| field.name == column.inner_name && stored(field.ty) == stored(column.ty);
        let Some(found) = fields[at..].iter().position(is_it) else {
            let message = format!("view \"{}\" over columns that have changed", view.name);
            return Err(Error::unsupported(message));
        };
        places.push(at + found);
        at += found + 1;
    }
    Ok(places)
}

pub(crate) fn without_positions(node: &mut Logical) {
    fn clear(expr: &mut Expr) {
        if let Expr::Call { position, .. } | Expr::Cast { position, .. } | Expr::Subquery { position, .. } =
            expr
        {
            *position = 0;
        }
        expr.children_mut(clear);
    }
    if let Logical::Series { series, .. } = node {
        series.calls.iter_mut().for_each(|call| call.position = 0);
    }
    if let Logical::Aggregate { aggregates, .. } = node {
        aggregates.iter_mut().for_each(|it| it.1.position = 0);
    }
    node.exprs_mut().into_iter().for_each(clear);
    node.inputs_mut().into_iter().for_each(without_positions);
}
