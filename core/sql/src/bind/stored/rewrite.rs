//! Replaces the names of a numbered syntax tree by what the binder recorded of them.

use super::implied::{self, Marker};
use super::number::Ranges;
use super::record::{ColumnUse, Expansion, FieldUse, Meaning, Recorder};
use super::{annotate, targets};
use crate::bind::definitions::ddl::first_free;
use crate::bind::expressions::names::output_name;
use crate::bind::names::NameResolver;
use crate::bind::queries::from::range_of;
use crate::bind::queries::scope::{Source, SourceColumn};
use orrery_base::{Error, Result};
use orrery_parse::ast::{
    Alias, Callee, Expr, ExprKind, FunctionCall, GroupItem, JoinCondition, MergedColumn, Name, NamedType,
    Query, Returning, RowAlias, Select, SelectItem, SetExpr, TableExpr,
};
use orrery_parse::walk::{Node, walk};
use orrery_types::catalog::{CatalogFormat, Ref};
use orrery_types::{Reg, SqlType, names};
use std::collections::{BTreeMap, BTreeSet};

const USERS_OPERATORS_MAX: usize = 200;

/// How columns are named that belong to no FROM item.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OwnRow {
    /// Those of a check or an index expression.
    ByName,
    /// Those of a policy's table, which its subqueries see too.
    Range,
    /// Those of ON CONFLICT's keys.
    ByPlace,
}

pub(super) struct Rewriter<'r> {
    pub(super) recorder: &'r Recorder,
    pub(super) names: NameResolver<'r>,
    ranges: Ranges,
    /// The column names of FROM items that have one name twice, made distinct.
    distinct: BTreeMap<u32, Vec<String>>,
    own: OwnRow,
    /// The constants that were replaced by their fixed texts.
    fixed: BTreeSet<u32>,
    pub(super) error: Option<Error>,
}

/// Errors: 0A000 for what has no resolved form.
pub(super) fn rewrite(
    root: Node<'_>,
    recorder: &Recorder,
    ranges: Ranges,
    names: NameResolver<'_>,
    own: OwnRow,
) -> Result<()> {
    // They are stored as nested calls, which are printed by recursion.
    if recorder.meanings.values().filter(|it| matches!(it, Meaning::Operator(_))).count()
        > USERS_OPERATORS_MAX
    {
        return Err(Error::unsupported(format!(
            "more than {USERS_OPERATORS_MAX} uses of users' operators in a definition"
        )));
    }
    let catalog = names.catalog;
    if !recorder.implied.is_empty() || !recorder.merging_operators.is_empty() {
        catalog.format.require(CatalogFormat::V12, "a user's operator that a definition implies")?;
    }
    let mut marker = Marker::new(recorder);
    let (distinct, fixed) = (distinct_names(recorder), BTreeSet::new());
    let mut users_casts = recorder.users_casts.clone();
    let mut rewriter = Rewriter { recorder, names, ranges, distinct, own, fixed, error: None };
    walk(root, &mut |node| match node {
        Node::Expr(Expr { kind: ExprKind::Function(call), .. })
            if implied::as_mark(catalog, call).is_some() => {}
        Node::Expr(expr) => match users_casts.remove(&expr.at) {
            Some(cast) => call_cast(cast, expr),
            None if marker.mark(expr) => {}
            None => rewriter.expr(expr),
        },
        Node::Query(query) => rewriter.locks(query),
        Node::Body(SetExpr::Select(select)) => {
            rewriter.items(&mut select.items);
            rewriter.group_by_all(&mut select.group_by);
        }
        Node::Body(SetExpr::Values { rows, .. }) => {
            rows.iter_mut().for_each(|row| rewriter.expand_stars(row));
            rows.iter_mut().flatten().for_each(|it| annotate::literal(recorder, it));
        }
        Node::Body(_) => {}
        Node::From(item) => rewriter.item_of_from(item),
        Node::Statement(statement) => targets::rewrite(&mut rewriter, statement),
    });
    marker.finish(catalog)?;
    let mut left =
        recorder.constants.iter().filter(|it| it.1.needs_settings && !rewriter.fixed.contains(it.0));
    if let Some((_, constant)) = left.next() {
        let what =
            format!("\"{}\" inside another constant of a definition under these settings", constant.written);
        return Err(Error::unsupported(what)
            .with_hint("Write dates as year-month-day, and timestamps with their zone's offset."));
    }
    rewriter.error.map_or(Ok(()), Err)
}

/// A printed query could not tell such columns apart. Where the whole row is used, its fields keep their names.
fn distinct_names(recorder: &Recorder) -> BTreeMap<u32, Vec<String>> {
    let mut all = BTreeMap::new();
    for (range, columns) in &recorder.ranges {
        let is_whole = || recorder.meanings.values().any(|it| matches!(it, Meaning::Row(of) if of == range));
        let given = BTreeSet::from_iter(columns.iter().map(|it| &*it.name));
        if given.len() == columns.len() || is_whole() {
            continue;
        }
        let (mut taken, mut list) = (BTreeSet::new(), Vec::with_capacity(columns.len()));
        for column in columns {
            let name = match taken.contains(&*column.name) {
                false => column.name.to_string(),
                true => {
                    let stem = format!("{}_", names::cut(&column.name, 56));
                    first_free(&stem, |it| it == stem || given.contains(it) || taken.contains(it))
                }
            };
            taken.insert(name.clone());
            list.push(name);
        }
        all.insert(*range, list);
    }
    all
}

/// A name that the rewriter makes: nothing is recorded of it.
pub(super) fn name(text: String) -> Name {
    Name { text, at: 0 }
}

fn node(kind: ExprKind) -> Expr {
    Expr { kind, at: 0 }
}

fn field_of(input: Expr, field: &FieldUse) -> ExprKind {
    let text = match field.column {
        SourceColumn::Attribute { of, place } => Ref::Attribute { of, place }.name(),
        _ => field.name.clone(),
    };
    ExprKind::Field { input: Box::new(input), name: name(text) }
}

impl Rewriter<'_> {
    /// What a FROM item is called in the resolved tree. `None`: it is the row that the expression is about.
    pub(super) fn range(&self, at: u32) -> Option<Name> {
        match at {
            Source::OWN if self.own == OwnRow::Range => {
                Some(name(Ref::Range { number: 0, alias: "" }.name()))
            }
            Source::EXCLUDED => Some(name("excluded".to_owned())),
            Source::OLD => Some(name("old".to_owned())),
            Source::NEW => Some(name("new".to_owned())),
            _ => self.ranges.get(&at).cloned().map(name),
        }
    }

    fn column(&self, used: &ColumnUse) -> ExprKind {
        let table = self.range(used.source.range);
        let text = match used.source.column {
            SourceColumn::Parameter(index) => return ExprKind::Param(index + 1),
            SourceColumn::Attribute { .. } if table.is_none() && self.own == OwnRow::ByName => {
                used.name.to_string()
            }
            SourceColumn::Attribute { of, place } => Ref::Attribute { of, place }.name(),
            SourceColumn::Named => used.name.to_string(),
            SourceColumn::Derived(place) => {
                let distinct = self.distinct.get(&used.source.range).and_then(|it| it.get(place as usize));
                Ref::Column { place, name: distinct.map_or(&used.name, String::as_str) }.name()
            }
        };
        ExprKind::Column { table, name: name(text) }
    }

    fn expr(&mut self, expr: &mut Expr) {
        // Outside of a list, `t.*` is the row.
        while let ExprKind::AllFields(input) = &mut expr.kind {
            *expr = std::mem::replace(&mut **input, node(ExprKind::Null));
        }
        if let Some(Meaning::Output(index)) = self.recorder.meanings.get(&expr.at) {
            expr.kind = ExprKind::Number((index + 1).to_string());
        }
        if let Some(Meaning::Operator(id)) = self.recorder.meanings.get(&expr.at) {
            let operands = orrery_parse::walk::operands(expr)
                .into_iter()
                .map(|it| std::mem::replace(it, node(ExprKind::Null)))
                .collect();
            expr.kind =
                ExprKind::Function(Box::new(FunctionCall::plain(name(Ref::Object(*id).name()), operands)));
        }
        if let Some(kind) = self.named(&expr.kind) {
            expr.kind = kind;
        }
        match &mut expr.kind {
            ExprKind::String(_) | ExprKind::Regclass(_) => self.constant(expr),
            ExprKind::NamedCast { named, .. } => self.named_type(named),
            ExprKind::Function(call) => self.call(call),
            ExprKind::Row(parts) => self.expand_stars(parts),
            _ => {}
        }
        annotate::operands(self.recorder, expr);
    }

    /// What a column, a field, or a call that means one of them becomes.
    fn named(&mut self, kind: &ExprKind) -> Option<ExprKind> {
        let (own, input) = match kind {
            ExprKind::Column { name, .. } => (name, None),
            ExprKind::Field { input, name } => (name, Some(&**input)),
            ExprKind::Function(call) => (&call.name, call.args.first()),
            _ => return None,
        };
        Some(match (self.recorder.meanings.get(&own.at)?, kind) {
            (Meaning::Column(used), _) => self.column(used),
            (Meaning::Field(field), _) => field_of(input?.clone(), field),
            (Meaning::SystemColumn(range), _) => {
                ExprKind::Column { table: self.range(*range), name: own.clone() }
            }
            (Meaning::Row(range), _) => {
                let row = self.range(*range);
                if row.is_none() {
                    self.error = Some(Error::unsupported("a table's whole row in this definition"));
                }
                ExprKind::Column { table: None, name: row? }
            }
            (Meaning::Parameter(index, field), _) => {
                let parameter = ExprKind::Param(*index as u32 + 1);
                field.as_ref().map_or(parameter.clone(), |field| field_of(node(parameter), field))
            }
            // `t.f` is `f(t)`.
            (Meaning::Object(_), ExprKind::Column { table: Some(table), .. }) => {
                let row = node(ExprKind::Column { table: None, name: table.clone() });
                ExprKind::Function(Box::new(FunctionCall::plain(own.clone(), vec![row])))
            }
            _ => return None,
        })
    }

    fn call(&mut self, call: &mut FunctionCall) {
        if let Some(Meaning::Object(id)) = self.recorder.meanings.get(&call.name.at) {
            call.name.text = Ref::Object(*id).name();
            call.json = None;
            return;
        }
        let types = call.json.iter_mut().flat_map(|json| json.types_mut());
        types.filter_map(|ty| ty.named.as_deref_mut()).for_each(|named| self.named_type(named));
        if let Some(id) = self
            .names
            .range_named(&call.name.text)
            .and_then(|it| self.names.catalog.type_id(SqlType::TextBacked(it)))
        {
            call.name.text = Ref::Object(id).name();
            return;
        }
        if call.callee == Callee::Any {
            call.callee = Callee::BuiltIn;
        }
        // Dumps name the functions of extensions with a schema.
        if orrery_expr::functions::is_of_extension(names::last(&call.name.text)) {
            call.name = call.name.own();
        }
    }

    fn constant(&mut self, expr: &mut Expr) {
        let (ExprKind::String(text) | ExprKind::Regclass(text)) = &mut expr.kind else { return };
        if let Some(Meaning::Objects { kind, elements, lengths }) = self.recorder.meanings.get(&expr.at) {
            // One text cannot hold several references, so it becomes ARRAY[…].
            let element = |text: &Option<String>| {
                let input = Box::new(node(text.clone().map_or(ExprKind::Null, ExprKind::String)));
                node(ExprKind::Cast { input, ty: SqlType::Reg(*kind) })
            };
            let mut items = Vec::from_iter(elements.iter().map(element));
            for &length in lengths[1..].iter().rev() {
                items = items.chunks(length).map(|inner| node(ExprKind::Array(inner.to_vec()))).collect();
            }
            *expr = node(ExprKind::Array(items));
            return;
        }
        if let Some(Meaning::Object(id)) = self.recorder.meanings.get(&expr.at) {
            *text = Ref::Object(*id).name();
        }
        let Some(constant) = self.recorder.constants.get(&expr.at).filter(|it| it.written == *text) else {
            return;
        };
        self.fixed.insert(expr.at);
        match &constant.fixed {
            Some(fixed) => text.clone_from(fixed),
            // As a cast of a text it is read each time, as it was in the file that it comes from.
            None => {
                let ty = self.recorder.casts.get(&expr.at).copied().filter(|it| *it != SqlType::Unknown);
                let cast = |input: Expr, ty| node(ExprKind::Cast { input: Box::new(input), ty });
                let text = cast(node(ExprKind::String(text.clone())), SqlType::Text);
                *expr = ty.map_or(text.clone(), |ty| cast(text, ty));
            }
        }
    }

    fn named_type(&self, named: &mut NamedType) {
        if let Some(array) = self.names.underscored_array(named) {
            *named = array;
        }
        let element = NamedType::new(named.name.clone(), false);
        let id = self.names.named_type(&element).ok().and_then(|meant| match (meant.domain, meant.ty) {
            (Some(domain), _) => Some(domain.id),
            (None, ty) => self.names.catalog.type_id(ty),
        });
        if let Some(id) = id {
            named.name.text = Ref::Object(id).name();
        }
    }

    /// The names and values that a star stands for. `input`: what stands before `.*`.
    fn expansion(&self, at: u32, input: Option<&Expr>) -> Vec<(String, Expr)> {
        match (self.recorder.stars.get(&at), input) {
            (Some(Expansion::Columns(all)), _) => {
                all.iter().map(|it| (it.name.to_string(), node(self.column(it)))).collect()
            }
            (Some(Expansion::Fields(all)), Some(input)) => {
                all.iter().map(|it| (it.name.clone(), node(field_of(input.clone(), it)))).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Replaces ALL by the numbers of the output columns that it stands for.
    fn group_by_all(&self, items: &mut Vec<GroupItem>) {
        if let [GroupItem::All { at }] = &items[..]
            && let Some(places) = self.recorder.grouped_outputs.get(at)
        {
            let number = |place: &usize| GroupItem::Expr(node(ExprKind::Number((place + 1).to_string())));
            *items = places.iter().map(number).collect();
        }
    }

    /// Replaces each `row.*` of a list by its fields.
    fn expand_stars(&self, parts: &mut Vec<Expr>) {
        let expanded = |part: Expr| match &part.kind {
            ExprKind::AllFields(input) if self.recorder.stars.contains_key(&input.at) => {
                self.expansion(input.at, Some(input)).into_iter().map(|it| it.1).collect()
            }
            _ => vec![part],
        };
        *parts = std::mem::take(parts).into_iter().flat_map(expanded).collect();
    }

    /// The old and the new row get their references only if they are used, so that other definitions keep their stored form.
    pub(super) fn returning(&self, Returning { rows, items }: &mut Returning) {
        for row in rows {
            let is_used = row.is_written || self.recorder.ranges.contains_key(&row.name.at);
            if let Some(name) = self.range(row.name.at).filter(|_| is_used) {
                *row = RowAlias { name, is_written: true };
            }
        }
        self.items(items);
    }

    /// Expands stars, and gives every output column its name of now.
    pub(super) fn items(&self, items: &mut Vec<SelectItem>) {
        let is_known = |at: &u32| self.recorder.stars.contains_key(at);
        for item in std::mem::take(items) {
            let named = match item {
                SelectItem::Star { at, .. } if is_known(&at) => self.expansion(at, None),
                SelectItem::Expr { expr: Expr { kind: ExprKind::AllFields(input), .. }, .. }
                    if is_known(&input.at) =>
                {
                    self.expansion(input.at, Some(&input))
                }
                SelectItem::Expr { mut expr, alias } => {
                    let text = alias.map_or_else(|| output_name(&expr), |it| it.text);
                    annotate::literal(self.recorder, &mut expr);
                    vec![(text, expr)]
                }
                star => {
                    items.push(star);
                    continue;
                }
            };
            items.extend(
                named.into_iter().map(|(text, expr)| SelectItem::Expr { expr, alias: Some(name(text)) }),
            );
        }
    }

    /// The relation's reference; its name where the catalog does not have it.
    pub(super) fn relation(&self, relation: &mut Name) -> Option<u32> {
        if let Some(Meaning::NotInCatalog) = self.recorder.meanings.get(&relation.at) {
            return None;
        }
        let (catalog, stored) = (self.names.catalog, self.names.stored(&relation.text));
        let table = catalog.table(&stored).map(|it| it.id.0);
        let id = table
            .or_else(|| Some(catalog.view(&stored)?.id))
            .or_else(|| Some(catalog.sequence(&stored)?.id))?;
        relation.text = Ref::Object(id).name();
        Some(id)
    }

    fn item_of_from(&mut self, item: &mut TableExpr) {
        let at = range_of(item);
        if let TableExpr::Aliased { .. } = item {
            self.join_as_subquery(item, at);
        }
        let columns = self.recorder.ranges.get(&at);
        let by_place = |it: &ColumnUse| matches!(it.source.column, SourceColumn::Attribute { .. });
        let has_attributes = columns.is_some_and(|all| all.iter().any(by_place));
        let (alias, lists_columns) = match item {
            TableExpr::Table { name, alias, .. } | TableExpr::Versions { name, alias, .. } => {
                self.relation(name);
                (alias, false)
            }
            TableExpr::Subquery { alias, .. } => (alias, false),
            TableExpr::Function { call, alias, definitions, .. } => {
                self.call(call);
                annotate::arguments(self.recorder, call);
                if let Some(fields) = self.recorder.file_schemas.get(&call.name.at) {
                    crate::bind::queries::files::keep_schema(call, fields);
                }
                definitions
                    .iter_mut()
                    .filter_map(|it| it.1.named.as_mut())
                    .for_each(|it| self.named_type(it));
                (alias, definitions.is_empty())
            }
            TableExpr::Rows { alias, .. } | TableExpr::Value { alias, .. } => (alias, true),
            TableExpr::Join { condition, .. } => return self.join(condition, at),
            TableExpr::Sampled { .. }
            | TableExpr::Aliased { .. }
            | TableExpr::Graph { .. }
            | TableExpr::Inspected { .. } => return,
        };
        // A function inside ROWS FROM is no item of its own.
        let Some(range) = self.range(at).filter(|_| !lists_columns || columns.is_some()) else { return };
        let columns = match (self.distinct.get(&at), columns) {
            _ if has_attributes => Vec::new(),
            (Some(distinct), _) => distinct.iter().cloned().map(name).collect(),
            (None, Some(all)) if lists_columns => all.iter().map(|it| name(it.name.to_string())).collect(),
            _ => alias.take().map_or_else(Vec::new, |it| it.columns),
        };
        *alias = Some(Alias { name: range, columns });
    }

    /// The columns of a join under a name are those of now, whatever its tables gain.
    fn join_as_subquery(&self, item: &mut TableExpr, at: u32) {
        let TableExpr::Aliased { inner, alias } = item else { return };
        let mut lateral = false;
        walk(Node::From(inner), &mut |node| {
            if let Node::From(item) = node {
                lateral |= matches!(
                    item,
                    TableExpr::Subquery { lateral: true, .. }
                        | TableExpr::Function { .. }
                        | TableExpr::Rows { .. }
                        | TableExpr::Value { .. }
                );
            }
        });
        let items = vec![SelectItem::Star { table: None, excluded: Vec::new(), at }];
        let select = Select { items, from: vec![(**inner).clone()], ..Select::empty(0) };
        let query = Box::new(Query { body: SetExpr::Select(Box::new(select)), ..Query::empty(0) });
        *item = TableExpr::Subquery { query, lateral, alias: Some(alias.clone()), at: 0 };
    }

    fn join(&self, condition: &mut JoinCondition, at: u32) {
        let (Some(pairs), Some(alias)) = (self.recorder.merged.get(&at), self.range(at)) else { return };
        let merged = |(place, [left, right]): (usize, &[ColumnUse; 2])| {
            let right = node(self.column(right));
            let right = match self.recorder.merging_operators.get(&(at, place)) {
                Some(operator) => implied::marked(*operator, right),
                None => right,
            };
            MergedColumn { name: name(left.name.to_string()), left: node(self.column(left)), right }
        };
        *condition = match pairs.is_empty() {
            true => JoinCondition::On(node(ExprKind::Bool(true))),
            false => JoinCondition::Merged(pairs.iter().enumerate().map(merged).collect(), alias),
        };
    }

    /// `FOR UPDATE OF t`
    fn locks(&self, query: &mut Query) {
        let SetExpr::Select(select) = &query.body else { return };
        let mut open: Vec<&TableExpr> = select.from.iter().filter(|_| !query.locks.is_empty()).collect();
        while let Some(item) = open.pop() {
            let shown = match item {
                TableExpr::Join { left, right, .. } => {
                    open.extend([&**left, right]);
                    continue;
                }
                TableExpr::Sampled { table, .. } => {
                    open.push(table);
                    continue;
                }
                TableExpr::Table { alias: Some(alias), .. }
                | TableExpr::Subquery { alias: Some(alias), .. } => &alias.name.text,
                TableExpr::Table { name, .. } => names::last(&name.text),
                _ => continue,
            };
            for of in query.locks.iter_mut().flat_map(|it| &mut it.of).filter(|it| it.text == shown) {
                *of = self.range(range_of(item)).unwrap_or_else(|| of.clone());
            }
        }
    }
}

/// The object that a constant of a type such as `regclass` names, if it is one whose id lasts.
pub(crate) fn named_object(catalog: &orrery_types::catalog::Catalog, kind: Reg, number: i64) -> Option<u32> {
    let id = crate::system::oids::id_of(number)?;
    let is_there = match kind {
        Reg::Class => catalog.relation_name(id).is_some(),
        Reg::Type => catalog.types.contains_key(&id),
        Reg::Namespace => catalog.schemas.contains_key(&id),
        Reg::Proc | Reg::Procedure => catalog.functions.contains_key(&id),
        _ => false,
    };
    is_there.then_some(id)
}

/// Puts a call of a user's cast around a node, which the walk then visits as its argument.
fn call_cast(cast: u32, expr: &mut Expr) {
    let input = std::mem::replace(expr, node(ExprKind::Null));
    expr.kind =
        ExprKind::Function(Box::new(FunctionCall::plain(name(Ref::Object(cast).name()), vec![input])));
}
