//! CREATE and DROP VIEW, and a view's query in place of its name.

use crate::bind::binder::Binder;
use crate::ddl::{Ddl, NewView};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::Parsed;
use orrery_parse::ast::{self, Name};
use orrery_plan::Field;
use orrery_plan::logical::{Logical, Query};
use orrery_types::SqlType;
use orrery_types::catalog::{View, ViewColumn, is_temporary};
use orrery_types::names;
use std::sync::Arc;

impl Binder<'_> {
    /// Notes a relation that the statement itself names, not a view of its.
    pub(crate) fn name_relation(&mut self, id: u32, name: &str) {
        if self.inside.views.is_empty()
            && self.inside.calls.is_empty()
            && self.found.relations.iter().all(|known| known.0 != id)
        {
            self.found.relations.push((id, name.to_owned()));
        }
    }

    /// The query of a view, bound in the place of its name: it sees nothing of the statement around it. Errors: 42P17 for a
    /// view of itself.
    pub(crate) fn view_query(&mut self, view: &Arc<View>, name: &Name) -> Result<Query> {
        if self.inside.views.contains(&view.id) {
            let message = format!("infinite recursion detected in rules for relation \"{}\"", view.name);
            return Err(Error::new(SqlState::INVALID_OBJECT_DEFINITION, message).at(name.at));
        }
        self.name_relation(view.id, &view.name);
        let mut parsed = orrery_parse::statements(&view.text).map_err(|error| damaged(view, &error))?;
        let (Some(parsed), true) = (parsed.pop(), parsed.is_empty()) else {
            return Err(Error::corrupt(format!("view \"{}\" has no query", view.name)));
        };
        self.keys.are_wanted |= crate::bind::system_columns::may_ask_for_keys(&view.text);
        let mut bound =
            self.acting(self.actor_in_view(view), |it| it.query_of_text(view.id, parsed, name.at))?;
        if self.catalog.access.of(view.id).is_barrier {
            bound.root = bound.root.barrier();
        }
        choose_columns(view, &mut bound)?;
        Ok(bound)
    }

    /// The query of a text that sees nothing of the statement around it; `id` tells whose text it is. Its errors stand at `at`.
    pub(crate) fn query_of_text(&mut self, id: u32, parsed: Parsed, at: u32) -> Result<Query> {
        let ast::Statement::Query(query) = &*parsed.statement else {
            return Err(Error::corrupt("a view that is no query"));
        };
        let ctes = std::mem::take(&mut self.with.names);
        let outer = std::mem::take(&mut self.outer);
        let level = std::mem::take(&mut self.level);
        let targets = std::mem::take(&mut self.literals.targets);
        let first_subquery = self.statement.subqueries.len();
        self.inside.views.push(id);
        let bound = self.query(query);
        self.inside.views.pop();
        (self.with.names, self.outer, self.level, self.literals.targets) = (ctes, outer, level, targets);
        // Kept while the statement is bound: queries are told apart by where they lie.
        self.inside.view_texts.push(parsed);
        let mut bound = bound.map_err(|error| {
            let place = error.position().map(|_| at);
            let error = Error::new(error.code(), error.message());
            place.map_or(error.clone(), |at| error.at(at))
        })?;
        // Positions inside the stored text are not the statement's.
        without_positions(&mut bound.root);
        for subquery in &mut self.statement.subqueries[first_subquery..] {
            without_positions(&mut subquery.root);
        }
        Ok(bound)
    }

    /// Errors: 42701, 42601, 42P07, 42P16, and those of the query.
    pub(crate) fn create_view(&mut self, create: &ast::CreateView) -> Result<Ddl> {
        let ast::CreateView { name, temporary, or_replace, columns, query, text, check_option, security } =
            create;
        if let (Some(_), Err(why)) = (check_option, crate::bind::writes::updatable::plain(query)) {
            let message = "WITH CHECK OPTION is supported only on automatically updatable views";
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .with_hint(format!("{why} not automatically updatable.")));
        }
        let bound = self.acting(self.onlooker(), |it| it.query(query))?;
        // What reads a temporary relation is one.
        let temporary = *temporary || self.found.relations.iter().any(|(_, named)| is_temporary(named));
        let name = &self.temporary_name_if(temporary, name)?;
        let is_view = self.catalog.view(&name.text).is_some();
        if self.is_taken(&name.text) && !(*or_replace && is_view) {
            if *or_replace && self.catalog.table(&name.text).is_some() {
                let message = format!("\"{}\" is not a view", name.text);
                return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message));
            }
            let message = format!("relation \"{}\" already exists", name.text);
            return Err(Error::new(SqlState::DUPLICATE_TABLE, message));
        }
        for (_, named) in &self.found.relations {
            let is_twin = |other: &str| other != named && names::last(other) == names::last(named);
            if self.found.relations.iter().any(|(_, other)| is_twin(other)) {
                // The text alone would not tell which is meant.
                return Err(Error::unsupported("view of two relations of one name").at(name.at));
            }
        }
        self.check_params()?;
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
            text: text.clone(),
            depends: std::mem::take(&mut self.found.relations),
            replace: *or_replace,
            check_option: *check_option,
            security: *security,
        }))
    }

    pub(crate) fn drop_view(&mut self, names: &[Name], if_exists: bool, cascade: bool) -> Result<Ddl> {
        let mut views: Vec<Arc<View>> = Vec::with_capacity(names.len());
        let mut notice = None;
        for name in names {
            match self.catalog.view(&self.stored(&name.text)) {
                Some(view) if views.iter().any(|known| known.id == view.id) => {}
                Some(view) => views.push(view.clone()),
                None if self.is_taken(&self.stored(&name.text)) => {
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

fn damaged(view: &View, error: &Error) -> Error {
    Error::corrupt(format!("the text of view \"{}\" cannot be read: {}", view.name, error.message()))
}

/// The columns that the view had when it was made.
fn choose_columns(view: &View, query: &mut Query) -> Result<()> {
    let places = column_places(view, &query.fields)?;
    query.output = places.iter().map(|&place| query.output[place]).collect();
    let field = |(column, &place): (&ViewColumn, &usize)| Field {
        name: column.name.clone(),
        ty: query.fields[place].ty,
    };
    query.fields = view.columns.iter().zip(&places).map(field).collect();
    Ok(())
}

/// Where the view's columns are among what its query gives: `*` may give more by now. Errors: 0A000 when one is not found again.
pub(crate) fn column_places(view: &View, fields: &[Field]) -> Result<Vec<usize>> {
    let mut at = 0;
    let mut places = Vec::with_capacity(view.columns.len());
    // Names of relations and types are stored as numbers, vectors as arrays.
    let stored = |ty: SqlType| match ty {
        SqlType::Reg(_) => SqlType::Int8,
        _ if ty.is_vector() => ty.base(),
        _ => ty,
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
    if let Logical::Series { position, .. } = node {
        *position = 0;
    }
    if let Logical::Aggregate { aggregates, .. } = node {
        aggregates.iter_mut().for_each(|it| it.1.position = 0);
    }
    node.exprs_mut().into_iter().for_each(clear);
    node.inputs_mut().into_iter().for_each(without_positions);
}
