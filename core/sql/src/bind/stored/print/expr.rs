//! Prints expressions.

use super::{Printer, Style};
use orrery_parse::ast::{Expr, ExprKind, Name, NamedType, Query, Subscript};
use orrery_parse::walk::{Node, walk};
use orrery_types::SqlType;
use orrery_types::catalog::{Definition, Ref};
use orrery_types::names::{self, quoted};
use orrery_types::text_backed::TextBacked;

/// How tightly a form binds (PostgreSQL's documentation, 4.1.6). An operand below what its place asks for gets parentheses.
const OR: u8 = 1;
const AND: u8 = 2;
const NOT: u8 = 3;
const IS: u8 = 4;
const COMPARE: u8 = 5;
const LIKE: u8 = 6;
pub(super) const OTHER: u8 = 7;
const ADD: u8 = 8;
const MULTIPLY: u8 = 9;
const POWER: u8 = 10;
const SIGN: u8 = 13;
pub(super) const CAST: u8 = 14;
const ATOM: u8 = 15;

/// A longer chain of operators gets no parentheses that it does not need: nesting has a limit, far below that of chains.
const NESTED_CHAIN_MAX: usize = 32;

fn power_of(operator: &str) -> u8 {
    match operator {
        "<" | ">" | "=" | "<=" | ">=" | "<>" => COMPARE,
        "+" | "-" => ADD,
        "*" | "/" | "%" => MULTIPLY,
        "^" => POWER,
        _ => OTHER,
    }
}

/// What a cast is to.
#[derive(Clone, Copy)]
pub(super) enum Target<'t> {
    Plain(SqlType),
    Named(&'t NamedType),
}

impl<'t> From<&'t orrery_parse::ast::TypeName> for Target<'t> {
    fn from(name: &'t orrery_parse::ast::TypeName) -> Self {
        name.named.as_deref().map_or(Target::Plain(name.ty), Target::Named)
    }
}

impl<'t> Printer<'t> {
    /// The expression without an implicit cast that this style does not show.
    pub(super) fn shown(&self, expr: &'t Expr) -> &'t Expr {
        match &expr.kind {
            ExprKind::Coerced { input, .. } if matches!(self.style, Style::Script | Style::Format3) => input,
            ExprKind::Coerced { input, .. } if self.is_like_postgres() && self.is_operator_mark(expr) => {
                input
            }
            _ => expr,
        }
    }

    fn power(&self, expr: &'t Expr) -> u8 {
        let is_rewritten = self.is_like_postgres();
        match &expr.kind {
            ExprKind::Or(_) => OR,
            ExprKind::And(_) => AND,
            ExprKind::Not(_) => NOT,
            ExprKind::IsDistinct { negated: true, .. } | ExprKind::InSubquery { negated: true, .. }
                if is_rewritten =>
            {
                NOT
            }
            ExprKind::Between { negated, symmetric, .. } if is_rewritten => {
                if negated != symmetric {
                    OR
                } else {
                    AND
                }
            }
            ExprKind::InList { list, negated, .. } if is_rewritten && !is_one_comparison(list) => {
                if *negated { AND } else { OR }
            }
            ExprKind::IsNull { .. } | ExprKind::IsTruth { .. } | ExprKind::IsDistinct { .. } => IS,
            ExprKind::Quantified { .. } | ExprKind::QuantifiedArray { .. } => IS,
            ExprKind::Between { .. } | ExprKind::InList { .. } | ExprKind::InSubquery { .. } => IS,
            ExprKind::Function(call) if call.is_json_predicate() => IS,
            ExprKind::Like { .. } => IS,
            ExprKind::Binary { op, .. } => power_of(op),
            ExprKind::Unary { op, .. } => {
                if power_of(op) == ADD {
                    SIGN
                } else {
                    IS
                }
            }
            ExprKind::Number(digits) if digits.starts_with('-') && !is_rewritten => SIGN,
            ExprKind::Cast { .. } | ExprKind::NamedCast { .. } | ExprKind::Coerced { .. } => CAST,
            ExprKind::Regclass(_) => CAST,
            _ => ATOM,
        }
    }

    /// `floor`: the least power that may stand here without parentheses.
    pub(super) fn expr(&mut self, expr: &'t Expr, floor: u8) {
        let expr = self.shown(expr);
        let power = self.power(expr);
        let is_wrapped = power < floor || self.style == Style::Catalog && power < CAST;
        self.push_if(is_wrapped, "(");
        match &expr.kind {
            ExprKind::Binary { .. } => self.chain(expr),
            kind if power < CAST && !matches!(kind, ExprKind::Number(_)) => self.operation(kind),
            kind => self.value(kind),
        }
        self.push_if(is_wrapped, ")");
    }

    /// What an operand of an operator of this power must have. PostgreSQL leaves out parentheses only within arithmetic.
    fn floor_beside(&self, power: u8) -> u8 {
        if self.is_like_postgres() && power < ADD { SIGN } else { power }
    }

    /// `a + b + c`, in a loop: the tree may be higher than the stack allows calls.
    fn chain(&mut self, mut first: &'t Expr) {
        let mut links = Vec::new();
        while let ExprKind::Binary { op, left, right, .. } = &first.kind {
            links.push((self.operator(op, &[left, right]), &**right));
            first = self.shown(left);
        }
        let links: Vec<(&str, &Expr)> = links.iter().rev().map(|it| (&*it.0, it.1)).collect();
        let is_long = links.len() > NESTED_CHAIN_MAX;
        let left_floor = |op| match power_of(op) {
            COMPARE if is_long => LIKE,
            power if is_long => power,
            _ if self.style == Style::Catalog => CAST,
            COMPARE => self.floor_beside(LIKE),
            power => self.floor_beside(power),
        };
        let closes: Vec<bool> = links.windows(2).map(|it| power_of(it[0].0) < left_floor(it[1].0)).collect();
        let floor = left_floor(links[0].0);
        closes.iter().for_each(|it| self.push_if(*it, "("));
        self.expr(first, floor);
        for (place, (op, right)) in links.into_iter().enumerate() {
            self.push(&format!(" {op} "));
            self.expr(right, self.floor_beside(power_of(op)).max(power_of(op) + 1));
            self.push_if(closes.get(place) == Some(&true), ")");
        }
    }

    pub(super) fn operand(&mut self, expr: &'t Expr) {
        self.expr(expr, self.floor_beside(OTHER));
    }

    /// `left op right`, as a part of what BETWEEN or IN stands for.
    fn comparison(&mut self, left: &'t Expr, op: &str, right: &'t Expr, is_wrapped: bool) {
        let is_wrapped = is_wrapped && self.style == Style::Catalog;
        self.push_if(is_wrapped, "(");
        self.operand(left);
        self.push(&format!(" {} ", self.operator(op, &[left, right])));
        self.operand(right);
        self.push_if(is_wrapped, ")");
    }

    /// The forms with an operator or a keyword between or beside their operands.
    fn operation(&mut self, kind: &'t ExprKind) {
        let not = |negated: &bool| if *negated { "NOT " } else { "" };
        match kind {
            ExprKind::Or(parts) => self.separated(parts, " OR ", |printer, it| printer.expr(it, AND)),
            ExprKind::And(parts) => self.separated(parts, " AND ", |printer, it| printer.expr(it, NOT)),
            ExprKind::Not(input) => {
                self.push("NOT ");
                self.expr(input, NOT);
            }
            ExprKind::Unary { op, input, .. } => {
                let op = self.operator(op, &[input]);
                self.push(&format!("{op} "));
                self.expr(input, CAST);
            }
            ExprKind::Function(call) => self.call(call),
            ExprKind::IsNull { input, negated } => {
                self.operand(input);
                self.push(&format!(" IS {}NULL", not(negated)));
            }
            ExprKind::IsTruth { input, value, negated } => {
                self.operand(input);
                let word = value.map_or("UNKNOWN", |it| if it { "TRUE" } else { "FALSE" });
                self.push(&format!(" IS {}{word}", not(negated)));
            }
            ExprKind::IsDistinct { left, right, negated: true } if self.is_like_postgres() => {
                self.push("NOT ");
                self.comparison(left, "IS DISTINCT FROM", right, true);
            }
            ExprKind::IsDistinct { left, right, negated } => {
                self.comparison(left, &format!("IS {}DISTINCT FROM", not(negated)), right, false);
            }
            ExprKind::Between { input, low, high, negated, symmetric } => {
                self.between(input, (low, high), *negated, *symmetric);
            }
            ExprKind::InList { input, list, negated } => self.in_list(input, list, *negated),
            ExprKind::InSubquery { input, query, negated } => {
                let is_apart = *negated && self.is_like_postgres();
                self.push_if(is_apart, "NOT (");
                self.operand(input);
                match self.operator("=", &[input]).as_str() {
                    "=" => self.push(if *negated && !is_apart { " NOT IN " } else { " IN " }),
                    op => self.push(&format!(" {op} ANY ")),
                }
                self.subquery(query);
                self.push_if(is_apart, ")");
            }
            ExprKind::Quantified { input, op, all, query } => {
                let op = self.operator(op, &[input]);
                self.expr(input, SIGN);
                self.push(&format!(" {op} {} ", if *all { "ALL" } else { "ANY" }));
                self.subquery(query);
            }
            ExprKind::QuantifiedArray { input, op, all, array, .. } => {
                let op = self.operator(op, &[input]);
                self.expr(input, SIGN);
                self.push(&format!(" {op} {} (", if *all { "ALL" } else { "ANY" }));
                self.expr(array, 0);
                self.push(")");
            }
            ExprKind::Like { input, pattern, escape, negated, fold_case } => {
                self.like(input, (pattern, escape.as_deref()), *negated, *fold_case);
            }
            _ => {}
        }
    }

    fn between(
        &mut self,
        input: &'t Expr,
        (low, high): (&'t Expr, &'t Expr),
        negated: bool,
        symmetric: bool,
    ) {
        if !self.is_like_postgres() {
            let word = format!(
                "{}BETWEEN{}",
                if negated { "NOT " } else { "" },
                if symmetric { " SYMMETRIC" } else { "" }
            );
            self.comparison(input, &word, low, false);
            self.push(" AND ");
            return self.operand(high);
        }
        let (first, joint, second) = if negated { ("<", " OR ", ">") } else { (">=", " AND ", "<=") };
        for (place, (low, high)) in
            [(low, high), (high, low)].into_iter().take(1 + usize::from(symmetric)).enumerate()
        {
            self.push_if(place > 0, if negated { " AND " } else { " OR " });
            self.push_if(symmetric, "(");
            self.comparison(input, first, low, true);
            self.push(joint);
            self.comparison(input, second, high, true);
            self.push_if(symmetric, ")");
        }
    }

    fn in_list(&mut self, input: &'t Expr, list: &'t [Expr], negated: bool) {
        let op = if negated { "<>" } else { "=" };
        // There is no array of `tid`.
        let is_ctid = matches!(&input.kind, ExprKind::Column { name, .. } if name.text == "ctid");
        if !self.is_like_postgres() || is_ctid {
            self.operand(input);
            self.push(if negated { " NOT IN (" } else { " IN (" });
            self.list(list);
            return self.push(")");
        }
        if list.len() == 1 || !is_one_comparison(list) {
            let joint = if negated { " AND " } else { " OR " };
            return self
                .separated(list, joint, |printer, it| printer.comparison(input, op, it, list.len() > 1));
        }
        let is_varchar =
            matches!(&list[0].kind, ExprKind::Coerced { ty, .. } if ty.ty == SqlType::Varchar(None));
        let is_wrapped = is_varchar && self.style == Style::Catalog;
        self.operand(input);
        self.push(&format!(" {} {} (", self.operator(op, &[input]), if negated { "ALL" } else { "ANY" }));
        self.push_if(is_wrapped, "(");
        self.push("ARRAY[");
        self.list(list);
        self.push("]");
        self.push_if(is_wrapped, ")");
        self.push_if(is_varchar, "::text[]");
        self.push(")");
    }

    fn like(
        &mut self,
        input: &'t Expr,
        (pattern, escape): (&'t Expr, Option<&'t Expr>),
        negated: bool,
        folds: bool,
    ) {
        let op = match self.is_like_postgres() {
            true => format!("{}~~{}", if negated { "!" } else { "" }, if folds { "*" } else { "" }),
            false => format!("{}{}LIKE", if negated { "NOT " } else { "" }, if folds { "I" } else { "" }),
        };
        let Some(escape) = escape else { return self.comparison(input, &op, pattern, false) };
        let (open, between, close) =
            if self.is_like_postgres() { ("like_escape(", ", ", ")") } else { ("", " ESCAPE ", "") };
        self.operand(input);
        self.push(&format!(" {} {open}", self.operator(&op, &[input])));
        self.operand(pattern);
        self.push(between);
        self.operand(escape);
        self.push(close);
    }

    /// The forms that never need parentheses around them.
    fn value(&mut self, kind: &'t ExprKind) {
        match kind {
            ExprKind::Null => self.push("NULL"),
            ExprKind::Default => self.push("DEFAULT"),
            ExprKind::Bool(value) => self.push(if *value { "true" } else { "false" }),
            ExprKind::Number(digits) => self.number(digits),
            ExprKind::String(text) => self.string(text, None),
            ExprKind::Regclass(text) => {
                self.string(text, None);
                self.push("::regclass");
            }
            ExprKind::BitString(text) => self.push(&format!("{}'{}'", &text[..1], &text[1..])),
            ExprKind::Param(number) => self.parameter(*number),
            ExprKind::Column { table, name } => self.column(table.as_ref(), name),
            ExprKind::Cast { input, ty } => self.cast(input, Target::Plain(*ty), false),
            ExprKind::NamedCast { input, named } => self.cast(input, Target::Named(named), false),
            ExprKind::Coerced { input, ty } => self.cast(input, ty.into(), true),
            ExprKind::Function(call) => self.call(call),
            ExprKind::Case { operand, branches, otherwise } => {
                self.case(operand.as_deref(), branches, otherwise.as_deref());
            }
            ExprKind::Array(items) => self.enclosed("ARRAY[", items, "]"),
            ExprKind::Coalesce(args) => self.enclosed("COALESCE(", args, ")"),
            ExprKind::Extreme { greatest, args } => {
                self.enclosed(if *greatest { "GREATEST(" } else { "LEAST(" }, args, ")");
            }
            ExprKind::NullIf(first, second) => {
                self.push("NULLIF(");
                self.expr(first, 0);
                self.push(", ");
                self.expr(second, 0);
                self.push(")");
            }
            ExprKind::Row(parts) => match parts.first().map(|it| &it.kind) {
                Some(ExprKind::SubqueryPart { query, .. }) => self.subquery(query),
                _ => self.enclosed("ROW(", parts, ")"),
            },
            ExprKind::Subscript { input, subscripts } => {
                let is_bare =
                    matches!(self.shown(input).kind, ExprKind::Column { .. }) && self.function.is_none();
                self.indirection(input, is_bare);
                self.subscripts(subscripts);
            }
            ExprKind::Field { input, name } => {
                self.indirection(input, false);
                self.push(".");
                self.name(name);
            }
            ExprKind::AllFields(input) => {
                self.indirection(input, false);
                self.push(".*");
            }
            ExprKind::Exists(query) => {
                self.push(if self.is_like_postgres() { "(EXISTS " } else { "EXISTS " });
                self.subquery(query);
                self.push_if(self.is_like_postgres(), ")");
            }
            ExprKind::ArrayQuery(query) => {
                self.push("ARRAY");
                self.subquery(query);
            }
            ExprKind::Subquery(query) => self.subquery(query),
            ExprKind::SubqueryPart { query, .. } => self.subquery(query),
            ExprKind::Direct(input) => self.expr(input, ATOM),
            ExprKind::CurrentOf { cursor, .. } => self.push(&format!("CURRENT OF {}", quoted(&cursor.text))),
            _ => {}
        }
    }

    pub(super) fn subquery(&mut self, query: &'t Query) {
        self.push("(");
        self.query(query, &[]);
        self.push(")");
    }

    fn enclosed(&mut self, open: &str, exprs: &'t [Expr], close: &str) {
        self.push(open);
        self.list(exprs);
        self.push(close);
    }

    /// What stands before a subscript or a field.
    fn indirection(&mut self, input: &'t Expr, is_bare: bool) {
        if self.has_row_variables && matches!(input.kind, ExprKind::Column { .. }) {
            return self.expr(input, 0);
        }
        self.push_if(!is_bare, "(");
        self.expr(input, 0);
        self.push_if(!is_bare, ")");
    }

    pub(super) fn subscripts(&mut self, subscripts: &'t [Subscript]) {
        for Subscript { lower, upper, slice } in subscripts {
            self.push("[");
            lower.iter().for_each(|it| self.expr(it, 0));
            // `:1` alone would be a parameter.
            self.push_if(*slice, if self.is_like_postgres() { ":" } else { " : " });
            upper.iter().for_each(|it| self.expr(it, 0));
            self.push("]");
        }
    }

    /// PostgreSQL writes a number as a cast of a string where its digits alone would be read otherwise.
    fn number(&mut self, digits: &str) {
        let ty = match () {
            () if !self.is_like_postgres() => None,
            () if digits.parse::<i32>().is_ok() => digits.starts_with('-').then_some("integer"),
            () if digits.parse::<i64>().is_ok() => Some("bigint"),
            () => (digits.starts_with('-') || !digits.contains(['.', 'e', 'E'])).then_some("numeric"),
        };
        self.push(&ty.map_or(digits.to_owned(), |ty| format!("'{digits}'::{ty}")));
    }

    /// `ty`: the type that it is cast to.
    pub(super) fn string(&mut self, text: &str, ty: Option<SqlType>) {
        let shown = match Ref::of(text) {
            Some(Ref::Object(id)) if self.style == Style::Stored => return self.push(&format!("\\n{id}")),
            Some(Ref::Object(id)) if self.style == Style::Format3 && self.is_sequence_argument(id) => {
                return self.push(&names::stored_name(id));
            }
            Some(Ref::Object(id)) => match self.catalog.functions.get(&id) {
                Some(function) if ty == Some(SqlType::Reg(orrery_types::Reg::Procedure)) => {
                    let types =
                        function.inputs().into_iter().map(|it| crate::system::type_text(self.catalog, it.ty));
                    format!("{}({})", self.object_name(id), types.collect::<Vec<_>>().join(","))
                }
                _ => self.object_name(id),
            },
            _ => text.to_owned(),
        };
        self.push(&format!("'{}'", shown.replace('\'', "''")));
    }

    fn is_sequence_argument(&self, id: u32) -> bool {
        self.catalog.sequences.contains_key(&id)
            && ["nextval(", "currval(", "setval("].iter().any(|it| self.out.ends_with(it))
    }

    fn parameter(&mut self, number: u32) {
        let function = self.function.filter(|_| self.style != Style::Stored);
        let name = function.and_then(|it| it.inputs().get(number as usize - 1)?.name.as_deref());
        match (function, name) {
            // Inside a query a column of that name would come first.
            (Some(function), Some(name)) if self.depth > 0 => {
                self.push(&format!("{}.{}", quoted(names::last(&function.name)), quoted(name)));
            }
            (_, Some(name)) => self.push(&quoted(name)),
            _ => self.push(&format!("${number}")),
        }
    }

    fn column(&mut self, table: Option<&'t Name>, name: &'t Name) {
        match (table, Ref::of(&name.text)) {
            (Some(table), _) if self.style == Style::Stored => {
                self.name(table);
                self.push(".");
            }
            (Some(table), _) => match Ref::of(&table.text) {
                Some(Ref::Range { number, .. }) if self.merged_column(number, name) => return,
                Some(Ref::Range { number: 0, .. }) if self.depth == 0 => {}
                _ => {
                    self.name(table);
                    self.push(".");
                }
            },
            (None, None) if self.style == Style::Stored => {
                return self.push(Definition::column(&name.text).code());
            }
            (None, None) if self.is_of_domain => return self.push("VALUE"),
            (None, Some(Ref::Range { number, .. })) if self.style != Style::Stored => {
                return self.whole_row(number);
            }
            (None, _) => {}
        }
        self.name(name);
    }

    pub(super) fn cast(&mut self, input: &'t Expr, target: Target<'t>, is_implicit: bool) {
        let plain = if let Target::Plain(ty) = target { Some(ty) } else { None };
        if let Some(text) = self.clock_with_precision(input, plain) {
            return self.push(&text);
        }
        match (&input.kind, plain) {
            // As a type's name, `bit` is one bit.
            (ExprKind::String(text), Some(SqlType::TextBacked(TextBacked::Bit(None)))) => {
                self.push("bit ");
                return self.string(text, None);
            }
            (ExprKind::String(text), Some(ty)) if self.is_like_postgres() && is_bare_constant(text, ty) => {
                return self.push(match text.as_str() {
                    "t" => "true",
                    "f" => "false",
                    digits => digits,
                });
            }
            (ExprKind::String(text), _) => self.string(text, plain),
            (ExprKind::Null, _) => self.push("NULL"),
            (ExprKind::Array(items), _) if items.is_empty() => self.push("ARRAY[]"),
            _ if self.style == Style::Catalog => self.indirection(input, false),
            _ => self.expr(input, CAST),
        }
        self.push(if is_implicit && self.style == Style::Stored { "::\\ " } else { "::" });
        self.type_name(target);
    }

    pub(super) fn type_name(&mut self, target: Target<'t>) {
        match target {
            Target::Plain(ty) if let Some(id) = self.catalog.type_id(ty.element().unwrap_or(ty)) => {
                self.push(&if self.style == Style::Stored {
                    Ref::Object(id).to_string()
                } else {
                    self.object_name(id)
                });
                self.push(&ty.vector_modifier());
                self.push_if(ty.element().is_some(), "[]");
            }
            Target::Plain(ty) => self.push(&ty.name()),
            Target::Named(named) => {
                self.name(&named.name);
                if let [modifier] = named.modifiers[..] {
                    self.push(&format!("({modifier})"));
                }
                self.push_if(named.is_array, "[]");
            }
        }
    }

    fn case(&mut self, operand: Option<&'t Expr>, branches: &'t [(Expr, Expr)], otherwise: Option<&'t Expr>) {
        self.line("CASE", 0);
        if let Some(operand) = operand {
            self.push(" ");
            self.expr(operand, 0);
        }
        self.indent += 4;
        for (condition, value) in branches {
            self.line("WHEN ", 0);
            self.expr(condition, 0);
            self.push(" THEN ");
            self.expr(value, 0);
        }
        // ELSE NULL is what CASE does anyway.
        let is_said =
            |it: &&'t Expr| !matches!(self.shown(it).kind, ExprKind::Null) || self.is_like_postgres();
        if let Some(otherwise) = otherwise.filter(is_said) {
            self.line("ELSE ", 0);
            self.expr(otherwise, 0);
        }
        self.indent -= 4;
        self.line("END", 0);
    }
}

/// Whether PostgreSQL makes one comparison of an IN list: with an array, where the items are values that no row changes.
fn is_one_comparison(list: &[Expr]) -> bool {
    list.len() == 1 || list.iter().all(is_constant)
}

fn is_constant(expr: &Expr) -> bool {
    let mut is_constant = true;
    walk(Node::Expr(&mut expr.clone()), &mut |node| match node {
        Node::Expr(Expr {
            kind: ExprKind::Column { .. } | ExprKind::Row(_) | ExprKind::Array(_), ..
        }) => {
            is_constant = false;
        }
        Node::Expr(Expr { kind: ExprKind::Coerced { ty, .. }, .. }) => {
            is_constant &= ty.ty.element().is_none() && ty.named.as_ref().is_none_or(|named| !named.is_array);
        }
        Node::Expr(Expr { kind: ExprKind::Cast { ty, .. }, .. }) => is_constant &= ty.element().is_none(),
        Node::Expr(Expr { kind: ExprKind::NamedCast { named, .. }, .. }) => is_constant &= !named.is_array,
        _ => {}
    });
    is_constant
}

/// Whether a constant of this type is read as such without quotes and cast.
fn is_bare_constant(text: &str, ty: SqlType) -> bool {
    let is_digits = |it: &str| !it.is_empty() && it.bytes().all(|byte| byte.is_ascii_digit());
    match ty {
        SqlType::Int4 => is_digits(text),
        SqlType::Numeric => {
            text.split_once('.').is_some_and(|(whole, part)| is_digits(whole) && is_digits(part))
        }
        SqlType::Bool => matches!(text, "t" | "f"),
        _ => false,
    }
}
