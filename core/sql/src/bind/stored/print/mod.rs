//! The one printer of stored definitions: for `pg_get_viewdef` and its relatives, for exports, and for the stored form itself.
//!
//! Objects and columns get the names that they have now, qualified so that the text means the same when it is read again.

mod call;
mod change;
mod expr;
pub(crate) mod extensions;
mod from;
mod query;
mod rule;
mod sql_json;
mod whole_rows;

pub use rule::{rule, rule_actions, rule_condition};

use from::Range;
use orrery_parse::ast::{Expr, ExprKind, Name, SelectItem, SetExpr, Statement};
use orrery_parse::stored;
use orrery_parse::walk::Node;
use orrery_types::catalog::{
    Catalog, Definition, Function, Ref, Table, View, full_name, is_temporary, visible_name,
};
use orrery_types::names::{self, quoted};
use std::collections::BTreeMap;
use whole_rows::RowNames;

/// How a definition is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// As PostgreSQL's `pg_get_…` functions: implicit casts, all parentheses, and names as `search_path` needs them.
    Catalog,
    /// The same with `pretty` true: fewer parentheses.
    Pretty,
    /// As users write it. What is outside of `public` has its schema.
    Script,
    /// For a release of format 3.
    Format3,
    /// See [`Definition`].
    Stored,
}

struct Printer<'t> {
    catalog: &'t Catalog,
    style: Style,
    out: String,
    /// Whether clauses begin new lines, and how far those are indented.
    has_lines: bool,
    indent: i32,
    /// The FROM items by their numbers.
    ranges: BTreeMap<u32, Range<'t>>,
    /// The names of the FROM items of this query and of those around it.
    taken: Vec<String>,
    /// The names that each join was printed with in USING, by the join's own.
    printed_using: BTreeMap<&'t str, Vec<String>>,
    /// The names of the WITH queries that are visible.
    ctes: Vec<&'t str>,
    /// How many queries are around this place.
    depth: usize,
    /// The function whose body it is.
    function: Option<&'t Function>,
    is_of_domain: bool,
    names_of_rows: RowNames,
    /// Columns are OLD and NEW, whose fields need no parentheses.
    has_row_variables: bool,
    /// The users' operators that the constructs around this place imply, each with its left operand.
    implied: Vec<(&'t Function, &'t orrery_parse::ast::Expr)>,
}

/// A default, a check, a generated column, an index's predicate.
pub fn expression(catalog: &Catalog, definition: &Definition, style: Style) -> String {
    with_expression(catalog, definition, style, |printer, tree| printer.expr(tree, 0))
}

/// [`Style::Pretty`] of an expression that was printed in [`Style::Catalog`]. Other text, and one with a subquery, stays as it is.
pub fn pretty(text: &str) -> String {
    let Some(tree) = stored::expression(&Definition::text(text)).ok().filter(|_| !text.contains("SELECT"))
    else {
        return text.to_owned();
    };
    let catalog = Catalog::default();
    let mut printer = Printer::new(&catalog, Style::Pretty);
    printer.expr(&tree, 0);
    printer.out
}

/// A check of a domain.
pub fn domain_check(catalog: &Catalog, definition: &Definition, style: Style) -> String {
    with_expression(catalog, definition, style, |printer, tree| {
        printer.is_of_domain = true;
        printer.expr(tree, 0);
    })
}

/// A key of an index or of a partitioning: in parentheses unless it is a column or looks like a call.
pub fn key(catalog: &Catalog, definition: &Definition, style: Style) -> String {
    let text = expression(catalog, definition, style);
    let is_bare = stored::expression(definition).is_ok_and(|tree| match &tree.kind {
        ExprKind::Function(call) => !call::is_infix(call),
        kind => matches!(
            kind,
            ExprKind::Column { .. } | ExprKind::Coalesce(_) | ExprKind::NullIf(..) | ExprKind::Extreme { .. }
        ),
    });
    if is_bare { text } else { format!("({text})") }
}

/// A DEFAULT that other clauses follow: in parentheses if it is a condition.
pub fn default(catalog: &Catalog, definition: &Definition, style: Style) -> String {
    with_expression(catalog, definition, style, |printer, tree| printer.expr(tree, expr::OTHER))
}

/// A condition of a policy on `table`.
pub fn policy(catalog: &Catalog, table: &Table, definition: &Definition, style: Style) -> String {
    with_expression(catalog, definition, style, |printer, tree| {
        printer.declare(0, names::last(&table.name));
        printer.expr(tree, 0);
    })
}

/// A view's query, whose output columns have the view's names.
pub fn view(catalog: &Catalog, view: &View, style: Style) -> String {
    let parsed = stored::annotated_statements(&view.query).ok().filter(|_| view.query.is_resolved());
    let Some(Statement::Query(query)) = parsed.as_ref().and_then(|it| it.first()).map(|it| &*it.statement)
    else {
        return view.query.code().trim().to_owned();
    };
    let mut printer = Printer::new(catalog, style);
    printer.has_lines = style != Style::Format3;
    printer.names_of_rows = RowNames::of(catalog, &view.query, Node::Query(&mut query.clone()));
    let columns: Vec<&str> = view.columns.iter().map(|it| it.name.as_str()).collect();
    let is_renamed = (1..).zip(&columns).any(|(number, name)| **name != format!("column{number}"));
    if is_renamed && matches!(query::first_arm(&query.body), SetExpr::Values { .. }) {
        // VALUES has no place for names.
        let list = columns.iter().map(|it| quoted(it)).collect::<Vec<_>>().join(", ");
        printer.out = format!(" SELECT {list} FROM (");
        printer.query(query, &[]);
        printer.out += &format!(") \"*VALUES*\"({list})");
    } else {
        printer.query(query, &columns);
    }
    if printer.is_like_postgres() { printer.out } else { printer.out.trim_start().to_owned() }
}

/// The statements of a function's body.
pub fn body(catalog: &Catalog, function: &Function, style: Style) -> Vec<String> {
    let Some(parsed) =
        stored::annotated_statements(&function.body).ok().filter(|_| function.body.is_resolved())
    else {
        return vec![function.body.code().to_owned()];
    };
    let print = |statement: &Statement| {
        let mut printer = Printer::of_function(catalog, function, style);
        if let Some(mut copy) = statement.copy_of_rows() {
            printer.names_of_rows = RowNames::of(catalog, &function.body, Node::Statement(&mut copy));
        }
        printer.statement(statement);
        printer.out.trim_start().to_owned()
    };
    parsed.iter().map(|it| print(&it.statement)).collect()
}

/// What follows the options of a function that is written as `RETURN …` or `BEGIN ATOMIC … END`.
pub fn standard_body(catalog: &Catalog, function: &Function, style: Style) -> String {
    let parsed = stored::annotated_statements(&function.body).ok().filter(|_| function.body.is_resolved());
    if let Some([one]) = parsed.as_deref()
        && let Some(value) =
            returned_value(&one.statement).filter(|_| !function.is_set && !function.is_procedure)
    {
        let mut printer = Printer::of_function(catalog, function, style);
        printer.names_of_rows = RowNames::of(catalog, &function.body, Node::Expr(&mut value.clone()));
        printer.expr(value, 0);
        return format!("RETURN {}", printer.out);
    }
    let statements = body(catalog, function, style);
    let statements = statements.iter().map(|it| it.trim_end_matches(';')).filter(|it| !it.is_empty());
    format!("BEGIN ATOMIC\n{}END", statements.map(|it| format!(" {it};\n")).collect::<String>())
}

/// The one value of a SELECT without any clause.
fn returned_value(statement: &Statement) -> Option<&Expr> {
    let Statement::Query(query) = statement else { return None };
    let SetExpr::Select(select) = &query.body else { return None };
    let is_bare =
        query.with.is_empty() && query.order_by.is_empty() && query.limit.is_none() && query.offset.is_none();
    let has_clauses = !select.from.is_empty()
        || select.filter.is_some()
        || select.having.is_some()
        || select.qualify.is_some();
    match select.items.as_slice() {
        [SelectItem::Expr { expr, .. }] if is_bare && !has_clauses && select.windows.is_empty() => Some(expr),
        _ => None,
    }
}

pub(super) fn stored_expression(catalog: &Catalog, tree: &Expr) -> Definition {
    let mut printer = Printer::new(catalog, Style::Stored);
    printer.expr(tree, 0);
    Definition::resolved(&printer.out)
}

pub(super) fn stored_statements(catalog: &Catalog, statements: &[Statement]) -> Definition {
    let mut printer = Printer::new(catalog, Style::Stored);
    printer.separated(statements, "; ", Printer::statement);
    Definition::resolved(&printer.out)
}

/// The WHEN condition of a trigger.
pub fn trigger_condition(catalog: &Catalog, definition: &Definition, style: Style) -> String {
    with_expression(catalog, definition, style, |printer, tree| {
        printer.has_row_variables = true;
        printer.expr(tree, 0);
    })
}

fn with_expression(
    catalog: &Catalog,
    definition: &Definition,
    style: Style,
    print: impl for<'t> FnOnce(&mut Printer<'t>, &'t Expr),
) -> String {
    let Some(tree) = stored::annotated_expression(definition).ok().filter(|_| definition.is_resolved())
    else {
        return definition.code().to_owned();
    };
    let mut printer = Printer::new(catalog, style);
    printer.names_of_rows = RowNames::of(catalog, definition, Node::Expr(&mut tree.clone()));
    print(&mut printer, &tree);
    printer.out
}

impl<'t> Printer<'t> {
    fn new(catalog: &'t Catalog, style: Style) -> Self {
        Printer {
            catalog,
            style,
            out: String::new(),
            has_lines: matches!(style, Style::Catalog | Style::Pretty),
            indent: 0,
            ranges: BTreeMap::new(),
            taken: Vec::new(),
            printed_using: BTreeMap::new(),
            ctes: Vec::new(),
            depth: 0,
            function: None,
            is_of_domain: false,
            names_of_rows: RowNames::default(),
            has_row_variables: false,
            implied: Vec::new(),
        }
    }

    fn of_function(catalog: &'t Catalog, function: &'t Function, style: Style) -> Self {
        // Parameters are qualified by the function's name.
        let taken = vec![names::last(&function.name).to_owned()];
        Printer { function: Some(function), taken, ..Printer::new(catalog, style) }
    }

    fn is_like_postgres(&self) -> bool {
        matches!(self.style, Style::Catalog | Style::Pretty)
    }

    fn push(&mut self, text: &str) {
        self.out.push_str(text);
    }

    fn push_if(&mut self, condition: bool, text: &str) {
        if condition {
            self.push(text);
        }
    }

    /// Begins a line with `word`, `offset` columns from the indentation.
    fn line(&mut self, word: &str, offset: i32) {
        self.out.truncate(self.out.trim_end_matches(' ').len());
        if self.has_lines {
            // Deep nesting would make the text grow with the square of its depth.
            let width = (self.indent + offset).clamp(0, 80) as usize;
            self.out.push('\n');
            self.out.extend(std::iter::repeat_n(' ', width));
        } else if !self.out.is_empty() && !self.out.ends_with('(') && word != ")" {
            self.out.push(' ');
        }
        self.push(word);
    }

    fn separated<T>(&mut self, items: &'t [T], between: &str, mut print: impl FnMut(&mut Self, &'t T)) {
        for (place, item) in items.iter().enumerate() {
            self.push_if(place > 0, between);
            print(self, item);
        }
    }

    fn list(&mut self, exprs: &'t [Expr]) {
        self.separated(exprs, ", ", |printer, it| printer.expr(it, 0));
    }

    /// A name of the tree: a reference as its token, or as what the column is called now.
    fn name(&mut self, name: &Name) {
        let text = match Ref::of(&name.text) {
            Some(reference) if self.style == Style::Stored => reference.to_string(),
            Some(Ref::Object(id)) => self.object_name(id),
            Some(Ref::Range { number, .. }) => quoted(self.range_name(number)),
            _ => match names::split_written(&name.text) {
                Some((schema, own)) => format!("{}.{}", quoted(schema), quoted(own)),
                None => quoted(self.column_name(name)),
            },
        };
        self.push(&text);
    }

    fn names(&mut self, names: &'t [Name]) {
        self.push("(");
        self.separated(names, ", ", |printer, it| printer.name(it));
        self.push(")");
    }

    fn column_name<'n>(&'n self, name: &'n Name) -> &'n str {
        match Ref::of(&name.text) {
            Some(Ref::Attribute { of, place }) => {
                self.catalog.attribute_name(of, place).unwrap_or("?dropped?")
            }
            Some(Ref::Column { name, .. }) => name,
            _ => &name.text,
        }
    }

    /// A relation, a type or a schema, with its schema where it needs one.
    fn object_name(&self, id: u32) -> String {
        let Some(stored) = self.catalog.name_by_id(id) else {
            return quoted(self.catalog.schemas.get(&id).map_or("?dropped?", String::as_str));
        };
        let own = names::last(stored);
        // A type of the system, a relation of the system and a WITH query come before what users made.
        let is_hidden = || match self.catalog.types.contains_key(&id) {
            true => orrery_parse::is_built_in_type(own),
            false if let Some(object) = self.catalog.text_objects.get(&id) => {
                crate::system::text_search::Named::of(self.catalog, object).name != quoted(own)
            }
            false => own.starts_with("pg_") || self.ctes.contains(&own),
        };
        match self.style {
            _ if is_temporary(stored) && !self.ctes.contains(&own) => quoted(own),
            _ if is_temporary(stored) => format!("pg_temp.{}", quoted(own)),
            Style::Catalog | Style::Pretty if !is_hidden() => visible_name(self.catalog, stored),
            Style::Script if !is_hidden() && names::schema_of(stored).is_none() => quoted(own),
            _ => full_name(self.catalog, stored),
        }
    }
}
