//! What ALTER TABLE means to the views over a table. A view is kept as a text with names, so a change of names is one of the text; what
//! else a view reads is asked of its query, bound anew.

use crate::bind::binder::BindContext;
use crate::bind::state::Shared;
use crate::bind::writes::updatable::plain;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::Parsed;
use orrery_parse::ast::{self, ExprKind, Name, SelectItem};
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_types::catalog::{Catalog, Function, Table, View, ViewColumn};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

/// A relation that a query names: where, which, and whether it gets another name there.
pub(crate) struct NamedRelation {
    pub(crate) at: u32,
    pub(crate) id: u32,
    pub(crate) has_alias: bool,
    pub(crate) is_qualified: bool,
    /// It stands in the text of a view that is read.
    pub(crate) is_of_view: bool,
}

/// A view's query, and what was recorded of it.
struct Read {
    shared: Shared,
    parsed: Parsed,
    query: Query,
}

fn read(catalog: &Catalog, view: &View) -> Result<Read> {
    let mut context = BindContext::unchecked(catalog);
    let resolved = &mut context.shared.resolved;
    (resolved.columns, resolved.in_from, resolved.stars) =
        (Some(Vec::new()), Some(Vec::new()), Some(Vec::new()));
    context.reading.defines = true;
    context.views.push(view.id);
    let mut all = orrery_parse::statements(&view.text)?;
    let parsed = all.pop().ok_or_else(|| Error::corrupt("a view without a query"))?;
    let ast::Statement::Query(query) = &*parsed.statement else {
        return Err(Error::corrupt("a view that is no query"));
    };
    let query = context.binder().query(query)?;
    Ok(Read { shared: context.shared, parsed, query })
}

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// The view's text with their schemas at the names of all that is not in `public`: it means the same whatever `search_path` says.
/// Errors: what binding the text gives.
pub fn qualified_text(catalog: &Catalog, view: &View) -> Result<String> {
    text_with_schemas(catalog, view, &|stored| orrery_types::names::schema_of(stored).is_some())
}

/// The same, for the stored names that `is_elsewhere` picks.
pub(crate) fn text_with_schemas(
    catalog: &Catalog,
    view: &View,
    is_elsewhere: &dyn Fn(&str) -> bool,
) -> Result<String> {
    let stored = |id: &u32| {
        let function = catalog.functions.get(id).map(|it| it.name.as_str());
        function.or_else(|| catalog.relation_name(*id))
    };
    let mut read = read(catalog, view)?;
    let names = read.shared.resolved.in_from.take().unwrap_or_default();
    let stars = read.stars_of_then(view);
    orrery_parse::replace_tokens(&view.text, |at| {
        if let Some(star) = stars.iter().find(|it| it.0 == at) {
            return Some((star.1, star.2.clone()));
        }
        let found = names.iter().find(|it| it.at == at && !it.is_qualified)?;
        let stored = stored(&found.id).filter(|it| is_elsewhere(it))?;
        Some((1, crate::system::full_name(catalog, stored)))
    })
}

/// Where a `*` stands, and its columns: tables and names.
pub(crate) type Star = (u32, Vec<(Option<Rc<str>>, Rc<str>)>);

impl Read {
    /// Where tables have more columns by now than when the view was made, its `*` mean those of then: their places, how many tokens
    /// they are, and the columns' names.
    fn stars_of_then(&mut self, view: &View) -> Vec<(u32, usize, String)> {
        let stars = self.shared.resolved.stars.take().unwrap_or_default();
        let ast::Statement::Query(query) = &*self.parsed.statement else { return Vec::new() };
        let ast::SetExpr::Select(select) = &query.body else { return Vec::new() };
        if self.query.fields.len() == view.columns.len() {
            return Vec::new();
        }
        let (mut wanted, mut found) =
            (view.columns.iter().map(|it| it.inner_name.as_str()).peekable(), Vec::new());
        for item in &select.items {
            let ast::SelectItem::Star { table, at } = item else {
                wanted.next();
                continue;
            };
            let Some((_, columns)) = stars.iter().find(|it| it.0 == *at) else { return Vec::new() };
            let mut kept = Vec::new();
            for (of, name) in columns {
                if wanted.next_if(|wanted| **wanted == **name).is_some() {
                    let of = of.as_ref().map(|of| format!("{}.", orrery_types::names::quoted(of)));
                    kept.push(format!("{}{}", of.unwrap_or_default(), orrery_types::names::quoted(name)));
                }
            }
            found.push((*at, if table.is_some() { 3 } else { 1 }, kept.join(", ")));
        }
        if wanted.next().is_some() { Vec::new() } else { found }
    }
}

/// Whether a function reads relations of the catalog. Errors: what binding its text gives.
pub fn reads_relations(catalog: &Catalog, function: &Function) -> Result<bool> {
    let mut context = BindContext::unchecked(catalog);
    let body = ast::FunctionBody { text: function.body.clone(), offset: None, is_standard: true };
    context.actor = context.binder().access().actor_in_function(function);
    context.binder().validate_body(function, &body)?;
    Ok(crate::bind::procedures::is_run(function) || !context.shared.statement.tables.is_empty())
}

/// Errors: what binding the view's text gives.
pub(crate) fn still_reads(catalog: &Catalog, view: &View) -> Result<()> {
    read(catalog, view).map(drop)
}

/// The ordinals of a table's columns that a view reads.
pub(crate) fn columns_read(catalog: &Catalog, view: &View, table: &Table) -> Result<BTreeSet<usize>> {
    let Read { shared, query, .. } = read(catalog, view)?;
    let mut ids: BTreeSet<ColumnId> = BTreeSet::new();
    for query in shared.statement.subqueries.iter().chain([&query]) {
        ids.extend(&query.output);
        collect(&query.root, &mut ids);
    }
    let of_table = |id: ColumnId| {
        let (occurrence, ordinal) = shared.statement.columns[id].origin?;
        (shared.statement.tables[occurrence].id == table.id).then_some(ordinal)
    };
    Ok(BTreeSet::from_iter(ids.into_iter().filter_map(of_table)))
}

fn collect(node: &Logical, ids: &mut BTreeSet<ColumnId>) {
    node.exprs().into_iter().for_each(|expr| {
        expr.each_column(&mut |id| {
            ids.insert(id);
        });
    });
    match node {
        Logical::Sort { keys, .. } => ids.extend(keys.iter().map(|key| key.column)),
        Logical::Distinct { columns, .. } => ids.extend(columns),
        Logical::Append { inputs, .. } => ids.extend(inputs.iter().flat_map(|it| &it.1)),
        Logical::Window { partition, order, .. } => {
            ids.extend(partition);
            ids.extend(order.iter().map(|key| key.column));
        }
        Logical::Recursive { anchor, step, .. } => ids.extend(anchor.1.iter().chain(&step.1)),
        _ => {}
    }
    node.inputs().into_iter().for_each(|input| collect(input, ids));
}

/// The view once a table or view that it reads has another name, or is in another schema: it is called there as before.
pub(crate) fn with_renamed_relation(
    catalog: &Catalog,
    view: &View,
    (id, name): (u32, &str),
    to: &str,
) -> Result<View> {
    let names = read(catalog, view)?.shared.resolved.in_from.take().unwrap_or_default();
    let own: Vec<NamedRelation> = names.into_iter().filter(|it| it.id == id).collect();
    let schema = (orrery_types::names::prefix_of(to) != orrery_types::names::prefix_of(name)).then(|| {
        let known = orrery_types::names::schema_of(to).and_then(|id| catalog.schemas.get(&id));
        quoted(known.map_or("public", String::as_str))
    });
    let (before, now) = (quoted(orrery_types::names::last(name)), quoted(orrery_types::names::last(to)));
    // After the name of its schema comes the relation's own.
    let mut qualified: Option<&NamedRelation> = None;
    let renamed = |found: &NamedRelation| match found.has_alias {
        true => now.clone(),
        false => format!("{now} AS {before}"),
    };
    let text = orrery_parse::replace_names(&view.text, |at| {
        if let Some(found) = qualified.take() {
            return Some(renamed(found));
        }
        let found = own.iter().find(|it| it.at == at)?;
        match &schema {
            Some(schema) if found.is_qualified => Some(schema.clone()),
            Some(schema) => Some(format!("{schema}.{now}")),
            None if found.is_qualified => {
                qualified = Some(found);
                None
            }
            None => Some(renamed(found)),
        }
    })?;
    Ok(View { text, ..view.clone() })
}

/// The view once a column that it reads has another name: its own columns keep theirs. Errors: 0A000 for all but a plain SELECT from the
/// table.
pub(crate) fn with_renamed_column(catalog: &Catalog, view: &View, from: &str, to: &str) -> Result<View> {
    let Read { mut shared, parsed, .. } = read(catalog, view)?;
    let refuse = || Err(Error::unsupported("RENAME COLUMN of a column that a view of this kind uses"));
    let ast::Statement::Query(query) = &*parsed.statement else { return refuse() };
    let Ok((select, _)) = plain(query) else { return refuse() };
    if !shared.statement.subqueries.is_empty()
        || shared.resolved.in_from.as_ref().is_none_or(|it| it.len() != 1)
    {
        return refuse();
    }
    // Columns that are called by it are called so still.
    let bare = |item: &SelectItem| match item {
        SelectItem::Expr { expr: ast::Expr { kind: ExprKind::Column { name, .. }, .. }, alias: None } => {
            (name.text == from).then_some(name.at)
        }
        _ => None,
    };
    let bare: Vec<u32> = select.items.iter().filter_map(bare).collect();
    let is_star = |item: &SelectItem| matches!(item, SelectItem::Star { .. });
    let has_star = select.items.iter().any(is_star);
    if has_star && select.items.len() > 1 {
        return refuse();
    }
    let found: Vec<Name> = shared.resolved.columns.take().unwrap_or_default();
    let (before, now) = (quoted(from), quoted(to));
    let text = orrery_parse::replace_names(&view.text, |at| {
        let is_it = found.iter().any(|name| name.at == at && name.text == from);
        is_it.then(|| if bare.contains(&at) { format!("{now} AS {before}") } else { now.clone() })
    })?;
    let renamed = |column: &ViewColumn| match has_star && column.inner_name == from {
        true => ViewColumn { inner_name: to.to_owned(), ..column.clone() },
        false => column.clone(),
    };
    let columns = view.columns.iter().map(renamed).collect();
    Ok(View { text, columns, ..view.clone() })
}

/// Errors: 2BP01 for what views rely on.
pub(crate) fn still_used(what: &str, view: &Arc<View>) -> Error {
    let message = format!("cannot drop {what} because other objects depend on it");
    Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
        .with_detail(format!("view {} depends on {what}", orrery_types::names::last(&view.name)))
        .with_hint("Use DROP ... CASCADE to drop the dependent objects too.")
}
