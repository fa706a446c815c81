//! Prints FROM clauses, and chooses a name for each of their items that no other in sight has.

use super::{Printer, Style};
use crate::bind::definitions::ddl::first_free;
use crate::bind::stored::implied::marked_operator;
use orrery_parse::ast::{
    Alias, Expr, ExprKind, JoinCondition, JoinKind, MergedColumn, Name, SelectItem, SetExpr, TableExpr,
    TypeName,
};
use orrery_parse::walk::{Node, walk};
use orrery_types::catalog::Ref;
use orrery_types::names::{self, quoted};

/// An item of FROM.
pub(super) enum Range<'t> {
    /// Its name in the text.
    Named(String),
    /// A join with USING: its merged columns have no name to be qualified by.
    Join(&'t [MergedColumn], JoinKind),
}

fn relation_id(name: &Name) -> Option<u32> {
    if let Some(Ref::Object(id)) = Ref::of(&name.text) { Some(id) } else { None }
}

impl<'t> Printer<'t> {
    pub(super) fn declare(&mut self, number: u32, wanted: &str) {
        let mut name = wanted.to_owned();
        // Range 0 is a policy's table, which can have no other name.
        let is_hidden = |name: &str| number > 0 && self.names_of_rows.is_hidden(number, name);
        if self.taken.contains(&name) || is_hidden(&name) {
            let stem = format!("{}_", names::cut(wanted, 56));
            name = first_free(&stem, |it| {
                it == stem || is_hidden(it) || self.taken.iter().any(|taken| taken == it)
            });
        }
        self.taken.push(name.clone());
        self.ranges.insert(number, Range::Named(name));
    }

    /// `own`: the relation or function that gives the item its name where it has no alias.
    pub(super) fn declare_as(&mut self, alias: Option<&Name>, own: Option<&'t Name>) {
        let Some(Ref::Range { number, alias }) = alias.and_then(|it| Ref::of(&it.text)) else { return };
        let wanted = if alias.is_empty() { own.map_or("unnamed", |it| self.own_name(it)) } else { alias };
        self.declare(number, wanted);
    }

    fn own_name(&self, name: &'t Name) -> &'t str {
        names::last(relation_id(name).and_then(|id| self.catalog.name_by_id(id)).unwrap_or(&name.text))
    }

    pub(super) fn declare_item(&mut self, item: &'t TableExpr) {
        let name_of = |alias: &'t Option<Alias>| alias.as_ref().map(|it| &it.name);
        match item {
            _ if self.style == Style::Stored => {}
            TableExpr::Graph { .. } | TableExpr::Inspected { .. } => {}
            TableExpr::Table { name, alias, .. } | TableExpr::Versions { name, alias, .. } => {
                self.declare_as(name_of(alias), Some(name));
            }
            TableExpr::Function { call, alias, .. } => self.declare_as(name_of(alias), Some(&call.name)),
            TableExpr::Subquery { alias, .. }
            | TableExpr::Rows { alias, .. }
            | TableExpr::Value { alias, .. } => {
                self.declare_as(name_of(alias), None);
            }
            TableExpr::Sampled { table: inner, .. } | TableExpr::Aliased { inner, .. } => {
                self.declare_item(inner)
            }
            TableExpr::Join { left, right, kind, condition, at: _ } => {
                self.declare_item(left);
                self.declare_item(right);
                if let JoinCondition::Merged(columns, alias) = condition
                    && let Some(Ref::Range { number, .. }) = Ref::of(&alias.text)
                {
                    self.ranges.insert(number, Range::Join(columns, *kind));
                }
            }
        }
    }

    pub(super) fn range_name(&self, number: u32) -> &str {
        match self.ranges.get(&number) {
            Some(Range::Named(name)) => name,
            _ => "?range?",
        }
    }

    pub(super) fn is_join(&self, range: &Name) -> bool {
        let Some(Ref::Range { number, .. }) = Ref::of(&range.text) else { return false };
        matches!(self.ranges.get(&number), Some(Range::Join(..)))
    }

    /// Prints a column that a join merged of two. False: the range is no join.
    pub(super) fn merged_column(&mut self, number: u32, name: &Name) -> bool {
        let (Some(&Range::Join(columns, kind)), Some(Ref::Column { place, .. })) =
            (self.ranges.get(&number), Ref::of(&name.text))
        else {
            return false;
        };
        columns.get(place as usize).into_iter().for_each(|column| self.either_side(column, kind));
        true
    }

    fn either_side(&mut self, MergedColumn { left, right, .. }: &'t MergedColumn, kind: JoinKind) {
        let (first, second) = if kind == JoinKind::Right { (right, left) } else { (left, right) };
        self.push("COALESCE(");
        self.expr(first, 0);
        self.push(", ");
        self.expr(second, 0);
        self.push(")");
    }

    /// A FROM item as a value.
    pub(super) fn whole_row(&mut self, number: u32) {
        match self.ranges.get(&number) {
            Some(&Range::Join(columns, kind)) => {
                self.push("ROW(");
                self.separated(columns, ", ", |printer, it| printer.either_side(it, kind));
                self.push(")");
            }
            // As an argument `t.*` is the row, and no column can be mistaken for it.
            _ => {
                let is_argument = self
                    .out
                    .strip_suffix('(')
                    .is_some_and(|it| it.ends_with(|c: char| c.is_ascii_lowercase()));
                let is_hidden = self.names_of_rows.is_hidden(number, self.range_name(number));
                let star = if is_argument && self.is_like_postgres() || is_hidden { ".*" } else { "" };
                self.push(&format!("{}{star}", quoted(self.range_name(number))));
            }
        }
    }

    pub(super) fn items_of_from(&mut self, word: &str, items: &'t [TableExpr]) {
        for (place, item) in items.iter().enumerate() {
            self.push_if(place > 0, ",");
            if place == 0 {
                self.line(word, -5)
            } else {
                self.line("", -4)
            }
            self.item_of_from(item, false);
        }
    }

    /// `is_right`: it is the right side of a join.
    pub(super) fn item_of_from(&mut self, item: &'t TableExpr, is_right: bool) {
        match item {
            TableExpr::Table { name, alias, only } => {
                self.relation(name, *only);
                self.alias(alias.as_ref(), Some(name), &[]);
            }
            TableExpr::Versions { name, time, alias } => {
                self.relation(name, false);
                match time.ends.as_deref() {
                    None => self.push(" FOR SYSTEM_TIME ALL"),
                    Some((from, to)) => {
                        self.push(if time.is_open {
                            " FOR SYSTEM_TIME FROM ("
                        } else {
                            " FOR SYSTEM_TIME BETWEEN ("
                        });
                        self.expr(from, 0);
                        self.push(if time.is_open { ") TO (" } else { ") AND (" });
                        self.expr(to, 0);
                        self.push(")");
                    }
                }
                self.push_if(time.has_authors, " WITH AUTHORS");
                self.alias(alias.as_ref(), Some(name), &[]);
            }
            TableExpr::Subquery { query, lateral, alias, at: _ } => {
                self.push_if(*lateral, "LATERAL ");
                self.subquery(query);
                self.alias(alias.as_ref(), None, &[]);
            }
            TableExpr::Function { call, ordinality, alias, definitions } => {
                self.push_if(self.is_like_postgres() && call.args.iter().any(has_column), "LATERAL ");
                self.call(call);
                self.push_if(*ordinality, " WITH ORDINALITY");
                self.alias(alias.as_ref(), None, definitions);
            }
            TableExpr::Rows { calls, ordinality, alias } => {
                self.push("ROWS FROM(");
                self.separated(calls, ", ", |printer, item| {
                    let TableExpr::Function { call, definitions, .. } = item else { return };
                    printer.call(call);
                    printer.push_if(!definitions.is_empty(), " AS ");
                    printer.column_definitions(definitions);
                });
                self.push(if *ordinality { ") WITH ORDINALITY" } else { ")" });
                self.alias(alias.as_ref(), None, &[]);
            }
            TableExpr::Value { value, ordinality, alias } => {
                // FROM takes only what looks like a call, and a cast is written as none.
                let is_cast = matches!(
                    value.kind,
                    ExprKind::Cast { .. } | ExprKind::NamedCast { .. } | ExprKind::Regclass(_)
                );
                self.push_if(is_cast, "COALESCE(");
                self.expr(value, 0);
                self.push_if(is_cast, ")");
                self.push_if(*ordinality, " WITH ORDINALITY");
                self.alias(alias.as_ref(), None, &[]);
            }
            // Definitions have its expansion instead.
            TableExpr::Graph { .. } => self.push("?graph_table?"),
            TableExpr::Inspected { .. } => self.push("?inspection?"),
            TableExpr::Sampled { table, sample } => {
                self.item_of_from(table, false);
                self.push(" TABLESAMPLE ");
                if self.style != super::Style::Stored {
                    self.extension_schema(&sample.method.text);
                }
                self.push(&format!("{} (", quoted(&sample.method.text)));
                self.list(&sample.args);
                if let Some(seed) = &sample.seed {
                    self.push(") REPEATABLE (");
                    self.expr(seed, 0);
                }
                self.push(")");
            }
            TableExpr::Aliased { inner, alias } => {
                self.item_of_from(inner, true);
                self.alias(Some(alias), None, &[]);
            }
            TableExpr::Join { left, right, kind, condition, at: _ } => {
                let is_wrapped = is_right || self.style == Style::Catalog;
                self.push_if(is_wrapped, "(");
                self.join([left, right], *kind, condition);
                self.push_if(is_wrapped, ")");
            }
        }
    }

    pub(super) fn relation(&mut self, name: &'t Name, only: bool) {
        self.push_if(only, "ONLY ");
        match names::split_written(&name.text) {
            Some(("pg_catalog", own)) if self.is_like_postgres() && !self.ctes.contains(&own) => {
                self.push(&quoted(own))
            }
            _ => self.name(name),
        }
    }

    /// Whether an item's name is that of its relation, and so is not written.
    pub(super) fn is_implied(&self, alias: &Name, relation: &'t Name) -> bool {
        matches!(Ref::of(&alias.text), Some(Ref::Range { number, .. })
            if self.style != Style::Stored && self.range_name(number) == self.own_name(relation))
    }

    fn alias(
        &mut self,
        alias: Option<&'t Alias>,
        relation: Option<&'t Name>,
        definitions: &'t [(Name, TypeName)],
    ) {
        let Some(Alias { name, columns }) = alias else { return };
        if columns.is_empty() && relation.is_some_and(|it| self.is_implied(name, it)) {
            return;
        }
        self.push(" ");
        self.name(name);
        if !definitions.is_empty() {
            self.column_definitions(definitions);
        } else if !columns.is_empty() {
            self.names(columns);
        }
    }

    fn column_definitions(&mut self, definitions: &'t [(Name, TypeName)]) {
        self.push_if(!definitions.is_empty(), "(");
        self.separated(definitions, ", ", |printer, (name, ty)| {
            printer.name(name);
            printer.push(" ");
            printer.type_name(ty.into());
        });
        self.push_if(!definitions.is_empty(), ")");
    }

    fn join(&mut self, [left, right]: [&'t TableExpr; 2], kind: JoinKind, condition: &'t JoinCondition) {
        self.item_of_from(left, false);
        let word = match kind {
            JoinKind::Inner => "JOIN ",
            JoinKind::Left => "LEFT JOIN ",
            JoinKind::Right => "RIGHT JOIN ",
            JoinKind::Full => "FULL JOIN ",
            JoinKind::Cross => "CROSS JOIN ",
        };
        self.line(if matches!(condition, JoinCondition::Natural) { "NATURAL " } else { "" }, -3);
        self.push(word);
        self.item_of_from(right, true);
        match condition {
            JoinCondition::None | JoinCondition::Natural => {}
            JoinCondition::On(condition) => {
                self.push(if self.style == Style::Catalog { " ON (" } else { " ON " });
                self.expr(condition, 0);
                self.push_if(self.style == Style::Catalog, ")");
            }
            JoinCondition::Using(columns, _) => {
                self.push(" USING ");
                self.names(columns);
            }
            JoinCondition::Merged(columns, alias) if self.style == Style::Stored => {
                self.push(" USING \\ (");
                self.separated(columns, ", ", |printer, MergedColumn { name, left, right }| {
                    printer.name(name);
                    for side in [left, right] {
                        printer.push(", ");
                        printer.expr(side, 0);
                    }
                });
                self.push(") ");
                self.name(alias);
            }
            JoinCondition::Merged(columns, alias) => match self.using_names([left, right], columns) {
                Some(list) => {
                    self.push(&format!(" USING ({})", list.join(", ")));
                    self.printed_using.insert(&alias.text, list);
                }
                None => {
                    self.push(" ON ");
                    self.separated(columns, " AND ", |printer, it| {
                        printer.expr(&it.left, 0);
                        let mark = marked_operator(printer.catalog, &it.right);
                        let symbol = mark
                            .map_or_else(|| "=".to_owned(), |(operator, _)| printer.users_symbol(operator));
                        printer.push(&format!(" {symbol} "));
                        printer.expr(&it.right, 0);
                    });
                }
            },
        }
    }

    /// The names for USING, if each still finds its column on both sides, and no other.
    fn using_names(&self, sides: [&'t TableExpr; 2], columns: &'t [MergedColumn]) -> Option<Vec<String>> {
        let name_of = |side: &'t Expr| match &side.kind {
            ExprKind::Column { name, .. } => Some(self.column_name(name)),
            _ => None,
        };
        let one = |column: &'t MergedColumn| {
            let name = name_of(&column.left).filter(|it| Some(*it) == name_of(&column.right))?;
            sides.iter().all(|side| self.count_columns(side, name) == Some(1)).then(|| quoted(name))
        };
        columns.iter().map(one).collect()
    }

    /// How many columns of the item have this name. `None`: that is not known here.
    fn count_columns(&self, item: &'t TableExpr, name: &str) -> Option<usize> {
        let count = |names: &mut dyn Iterator<Item = &str>| Some(names.filter(|it| *it == name).count());
        match item {
            TableExpr::Table { name: relation, .. } => {
                count(&mut self.catalog.attributes(relation_id(relation)?).into_iter().map(|it| it.1))
            }
            TableExpr::Subquery { query, alias: Some(alias), .. } if alias.columns.is_empty() => {
                let SetExpr::Select(select) = super::query::first_arm(&query.body) else { return None };
                count(&mut select.items.iter().filter_map(|item| match item {
                    SelectItem::Expr { alias, .. } => Some(alias.as_ref()?.text.as_str()),
                    SelectItem::Star { .. } => None,
                }))
            }
            TableExpr::Join { left, right, condition, .. } => {
                // The joins inside were printed before.
                let is_merged = matches!(condition, JoinCondition::Merged(_, alias)
                    if self.printed_using.get(alias.text.as_str()).is_some_and(|it| it.contains(&quoted(name))));
                Some(
                    self.count_columns(left, name)? + self.count_columns(right, name)?
                        - usize::from(is_merged),
                )
            }
            _ => None,
        }
    }
}

fn has_column(expr: &Expr) -> bool {
    let mut is_found = false;
    walk(Node::Expr(&mut expr.clone()), &mut |node| {
        is_found |= matches!(node, Node::Expr(Expr { kind: ExprKind::Column { .. }, .. }));
    });
    is_found
}
