//! Catalogs of formats 0 to 3, whose definitions are SQL texts.
//!
//! Each text is resolved when such a catalog is loaded, by the rules under which it was read: a view's or a policy's names mean the
//! objects that it lists, other names are in `public`. Built-in functions come first. A text that no longer binds stays as it is, and
//! fails when it is used. The first schema change in format 4 stores the result.

use super::Place;
use super::print::{self, Style};
use crate::bind::binder::{BindContext, Binder};
use crate::bind::expressions::overloads::is_built_in;
use crate::bind::queries::scope::SourceColumn;
use orrery_base::{Error, Result};
use orrery_parse::ast::{self, ExprKind, Name, SelectItem, SetExpr, Statement};
use orrery_types::catalog::{Catalog, Definition, Entries, Function, Table, UserTypeKind, View};
use orrery_types::{SqlType, names};
use std::sync::Arc;

/// See the module.
pub(crate) fn resolve_old_texts(catalog: &mut Catalog) {
    let old = catalog.clone();
    for table in old.tables.values().filter(|it| it.has_definitions()) {
        catalog.insert_table(resolved_table(&old, table));
    }
    for view in old.views.values().chain(old.materialized.values()) {
        let Ok(query) = in_context(&old, Some(view.id), |binder| resolved_query(binder, view)) else {
            continue;
        };
        let view = Arc::new(View { depends: query.objects(), query, ..(**view).clone() });
        match view.materialized {
            Some(_) => catalog.materialized.insert(view.id, view),
            None => catalog.views.insert(view.name.clone(), view),
        };
    }
    for ty in old.types.values() {
        let mut ty = (**ty).clone();
        let UserTypeKind::Domain(domain) = &mut ty.kind else { continue };
        let base = domain.base;
        domain.default.iter_mut().for_each(|it| resolve(&old, None, it, Place::Default(base)));
        domain.checks.iter_mut().for_each(|it| resolve(&old, None, &mut it.expression, Place::Domain(base)));
        catalog.types.insert(ty.id, Arc::new(ty));
    }
    for function in old.functions.values() {
        catalog.functions.insert(function.id, Arc::new(resolved_function(&old, function)));
    }
    for table in old.tables.values().filter(|it| !old.access.of(it.id.0).policies.is_empty()) {
        catalog.access.update(table.id.0, |security| {
            for policy in &mut security.policies {
                for condition in policy.using.iter_mut().chain(&mut policy.check) {
                    resolve(&old, Some(policy.id), condition, Place::Policy(table));
                }
            }
        });
    }
}

/// `owner`: the view or policy whose text it is.
fn in_context<T>(catalog: &Catalog, owner: Option<u32>, work: impl FnOnce(&mut Binder<'_>) -> T) -> T {
    let mut context = BindContext::unchecked(catalog);
    context.views.extend(owner);
    (context.reading.is_stored, context.reading.defines) = (owner.is_none(), true);
    work(&mut context.binder())
}

fn resolve(catalog: &Catalog, owner: Option<u32>, definition: &mut Definition, place: Place<'_>) {
    let tree = orrery_parse::stored::expression(definition);
    if let Ok(resolved) =
        tree.and_then(|it| in_context(catalog, owner, |binder| binder.resolve_expression(&it, place)))
    {
        *definition = resolved;
    }
}

fn resolved_table(catalog: &Catalog, old: &Table) -> Table {
    let mut table = old.clone();
    for index in &mut table.indexes {
        let mut texts = index.columns.iter().map(|it| &old.columns[it.ordinal]).filter(|it| it.hidden);
        if texts.any(|it| it.generated.as_ref().is_some_and(|text| calls_overloaded(catalog, text))) {
            index.entries = Entries::Unchecked;
        }
    }
    let defaults: Vec<Option<Definition>> = table.columns.iter_mut().map(|it| it.default.take()).collect();
    let row = Place::Row(&old.name, &old.columns);
    table.definitions_mut().for_each(|it| resolve(catalog, None, it, row));
    for index in &table.indexes {
        if let (Some(predicate), Some(last)) = (&index.predicate, index.columns.last()) {
            table.columns[last.ordinal].generated = Some(predicate.true_or_null());
        }
    }
    for (column, default) in table.columns.iter_mut().zip(defaults) {
        column.default = default;
        let ty = column.assigned();
        column.default.iter_mut().for_each(|it| resolve(catalog, None, it, Place::Default(ty)));
    }
    table
}

/// Whether the text may have meant different functions over time. An index's entries were then made by some of each.
fn calls_overloaded(catalog: &Catalog, text: &Definition) -> bool {
    catalog.functions.values().any(|function| {
        let own = names::last(&function.name);
        orrery_parse::calls_function(text.code(), own)
            && (is_built_in(own) || catalog.functions_named(&function.name).nth(1).is_some())
    })
}

fn resolved_function(catalog: &Catalog, old: &Function) -> Function {
    let mut function = old.clone();
    for parameter in &mut function.parameters {
        let place = Place::Default(parameter.ty.plain().unwrap_or(SqlType::Unknown));
        parameter.default.iter_mut().for_each(|it| resolve(catalog, None, it, place));
    }
    if function.is_standard {
        let mut context = BindContext::unchecked(catalog);
        context.actor = context.binder().access().actor_in_function(old);
        let own = || [catalog.schema_name(&old.name), "public"].map(str::to_owned).into();
        context.actor.path.get_or_insert_with(own);
        function.body = context.binder().resolve_body(old).unwrap_or(function.body);
    }
    function
}

/// The view's query with the columns that it had when it was made.
fn resolved_query(binder: &mut Binder<'_>, view: &View) -> Result<Definition> {
    let parsed = orrery_parse::stored::statements(&view.query)?.pop();
    let Some(Statement::Query(query)) = parsed.as_ref().map(|it| &*it.statement) else {
        return Err(Error::corrupt("a view that is no query"));
    };
    let mut query = query.clone();
    binder.shared.keys.are_wanted = true;
    let mut body = &mut query.body;
    while let SetExpr::Query(inner) = body {
        body = &mut inner.body;
    }
    match body {
        SetExpr::Select(select) if select.items.iter().any(|it| matches!(it, SelectItem::Star { .. })) => {
            let with = query.with.clone();
            let scope = binder.with(&with, |binder| Ok(binder.bind_from_list(&select.from)?.1))?;
            if let Some(items) = items_of_then(&select.items, &scope, view) {
                select.items = items;
            }
        }
        _ => {}
    }
    let fields = binder.query(&query)?.fields;
    if fields.len() != view.columns.len() {
        return Err(Error::unsupported("a view over columns that have changed"));
    }
    binder.resolve_query(&query)
}

/// One output column that a SELECT list has now.
struct Candidate {
    item: SelectItem,
    name: String,
    /// It comes from a star, and so may be younger than the view.
    is_optional: bool,
}

/// The SELECT list without the columns that its stars have gained. `None`: they gained none, or the old ones are not found.
fn items_of_then(
    items: &[SelectItem],
    scope: &crate::bind::queries::scope::Scope,
    view: &View,
) -> Option<Vec<SelectItem>> {
    let mut all = Vec::new();
    for item in items {
        let (table, at) = match item {
            SelectItem::Star { table, at, .. } => (table.as_ref().map(Name::own), *at),
            SelectItem::Expr { expr, alias } => {
                let own = || crate::bind::expressions::names::output_name(expr);
                let name = alias.as_ref().map_or_else(own, |it| it.text.clone());
                all.push(Candidate { item: item.clone(), name, is_optional: false });
                continue;
            }
        };
        for column in scope.columns_of_star(table.as_ref()) {
            let named = |text: &str| Name { text: text.to_owned(), at };
            let own = match column.source.column {
                SourceColumn::Derived(place) if column.table.is_some() => {
                    orrery_types::catalog::Ref::Column { place, name: &column.name }.name()
                }
                _ => column.name.to_string(),
            };
            let kind = ExprKind::Column { table: column.table.as_deref().map(named), name: named(&own) };
            let item = SelectItem::Expr { expr: ast::Expr { kind, at }, alias: Some(named(&column.name)) };
            all.push(Candidate { item, name: column.name.to_string(), is_optional: true });
        }
    }
    let wanted: Vec<&str> = view.columns.iter().map(|it| it.inner_name.as_str()).collect();
    let kept = matching(&all, &wanted).filter(|_| all.len() != wanted.len())?;
    Some(kept.into_iter().map(|place| all[place].item.clone()).collect())
}

/// The places of candidates that have the wanted names, in order, among them all that are not optional.
fn matching(all: &[Candidate], wanted: &[&str]) -> Option<Vec<usize>> {
    // `fits[c][w]`: the candidates from `c` on can give the names from `w` on.
    let mut fits = vec![vec![false; wanted.len() + 1]; all.len() + 1];
    fits[all.len()][wanted.len()] = true;
    let takes =
        |fits: &[Vec<bool>], c: usize, w: usize| wanted.get(w) == Some(&&*all[c].name) && fits[c + 1][w + 1];
    for c in (0..all.len()).rev() {
        for w in 0..=wanted.len() {
            fits[c][w] = takes(&fits, c, w) || all[c].is_optional && fits[c + 1][w];
        }
    }
    let mut kept = Vec::new();
    for c in 0..all.len() {
        if takes(&fits, c, kept.len()) {
            kept.push(c);
        }
    }
    fits[0][0].then_some(kept)
}

/// The catalog with texts that a release of format 3 reads in place of its definitions.
pub(crate) fn as_format_3(catalog: &Catalog) -> Catalog {
    let mut old = catalog.clone();
    let as_text =
        |it: &mut Definition| *it = Definition::text(&print::expression(catalog, it, Style::Format3));
    for table in catalog.tables.values().filter(|it| it.has_definitions()) {
        let mut table = (**table).clone();
        table.definitions_mut().for_each(as_text);
        // They are found again at each load.
        let stale = table.indexes.iter_mut().filter(|it| it.entries == Entries::Unchecked && !it.nulls_equal);
        stale.for_each(|it| it.entries = Entries::Sound);
        for key in
            table.inheritance.partitioning.iter_mut().flat_map(|it| &mut it.keys).filter(|it| it.is_column)
        {
            // That release expects a column's name in quotes.
            if !key.expression.code().starts_with('"') {
                key.expression = Definition::text(&format!("\"{}\"", key.expression.code()));
            }
        }
        old.tables.insert(table.name.clone(), Arc::new(table));
    }
    for view in catalog.views.values().chain(catalog.materialized.values()) {
        let mut new =
            View { query: Definition::text(&print::view(catalog, view, Style::Format3)), ..(**view).clone() };
        if view.query.is_resolved() {
            new.columns.iter_mut().for_each(|it| it.inner_name = it.name.clone());
        }
        new.depends.retain(|id| !catalog.types.contains_key(id) && !catalog.schemas.contains_key(id));
        match view.materialized {
            Some(_) => old.materialized.insert(view.id, Arc::new(new)),
            None => old.views.insert(view.name.clone(), Arc::new(new)),
        };
    }
    for ty in catalog.types.values() {
        let mut ty = (**ty).clone();
        ty.definitions_mut().into_iter().for_each(as_text);
        if let UserTypeKind::Domain(domain) = &mut ty.kind {
            domain.checks.iter_mut().for_each(|it| it.unchecked = false);
        }
        old.types.insert(ty.id, Arc::new(ty));
    }
    for function in catalog.functions.values() {
        let body = Definition::text(&print::body(catalog, function, Style::Format3).join(";\n"));
        let mut function = Function { body, ..(**function).clone() };
        function.defaults_mut().for_each(as_text);
        old.functions.insert(function.id, Arc::new(function));
    }
    for table in catalog.tables.values().filter(|it| !catalog.access.of(it.id.0).policies.is_empty()) {
        old.access.update(table.id.0, |security| {
            let conditions =
                security.policies.iter_mut().flat_map(|it| it.using.iter_mut().chain(&mut it.check));
            conditions
                .for_each(|it| *it = Definition::text(&print::policy(catalog, table, it, Style::Format3)));
        });
    }
    old
}
