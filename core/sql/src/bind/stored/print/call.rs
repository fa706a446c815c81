//! Prints function calls and windows.

use super::expr::CAST;
use super::{Printer, Style};
use crate::bind::expressions::collations::collate_parts;
use crate::bind::expressions::overloads::is_built_in;
use crate::bind::stored::implied::{as_mark, marked_operator};
use crate::system::collations::INDEX_KEY;
use orrery_expr::functions;
use orrery_parse::ast::{Callee, Expr, ExprKind, FrameClause, FrameEdge, FunctionCall, Over, WindowSpec};
use orrery_types::catalog::{Function, Ref, full_name};
use orrery_types::names::{self, quoted};
use orrery_types::text_backed::TextBacked;
use orrery_types::{FrameExclude, FrameMode, SqlType};

/// Whether the call is written as an operator.
pub(super) fn is_infix(call: &FunctionCall) -> bool {
    call.is_json_predicate()
        || call.callee == Callee::Syntax
            && matches!(call.name.text.as_str(), "timezone" | "overlaps" | "is_normalized")
}

fn word_of(expr: &Expr) -> Option<&str> {
    match &expr.kind {
        ExprKind::String(word) if word.bytes().all(|it| it.is_ascii_lowercase()) && !word.is_empty() => {
            Some(word)
        }
        _ => None,
    }
}

impl<'t> Printer<'t> {
    pub(super) fn call(&mut self, call: &'t FunctionCall) {
        if let (INDEX_KEY, [input, _], false) = (&*call.name.text, &*call.args, self.style == Style::Stored) {
            return self.expr(input, 0);
        }
        // The written cast stands around the call of a user's cast, or else it is implicit.
        if let (Some(Ref::Object(id)), [input]) = (Ref::of(&call.name.text), &*call.args)
            && self.style != Style::Stored
            && self.catalog.functions.get(&id).is_some_and(|entry| entry.cast().is_some())
        {
            return self.expr(input, CAST);
        }
        if let Some((input, name)) = collate_parts(call) {
            let name = match Ref::of(name) {
                Some(Ref::Object(id)) if self.style != Style::Stored => self.object_name(id),
                Some(object) => object.to_string(),
                None => quoted(name),
            };
            self.in_turn(&[("(", input)], CAST, &format!(" COLLATE {name})"));
            return;
        }
        if let Some((operator, construct)) =
            as_mark(self.catalog, call).filter(|_| self.style != Style::Stored)
        {
            return self.marked_construct(operator, construct);
        }
        if let Some(Ref::Object(id)) = Ref::of(&call.name.text)
            && let Some(operator) =
                self.catalog.functions.get(&id).filter(|it| it.is_operator() && self.style != Style::Stored)
        {
            return self.users_operator(operator, &call.args);
        }
        if let Some(json) = &call.json {
            self.sql_json(call, json);
            return self.filter_and_window(call);
        }
        if call.callee == Callee::Syntax && self.special_call(&call.name.text, &call.args) {
            return;
        }
        let FunctionCall { name, args, names, variadic, star, distinct, order_by, within, .. } = call;
        self.function_name(call);
        self.push(if *distinct { "(DISTINCT " } else { "(" });
        self.push_if(*star, "*");
        for (place, arg) in args.iter().enumerate() {
            self.push_if(place > 0, ", ");
            self.push_if(*variadic && place + 1 == args.len(), "VARIADIC ");
            if let Some(Some(name)) = names.get(place) {
                self.push(&format!("{} => ", quoted(&name.text)));
            }
            match &arg.kind {
                // Without its casts, the call could mean an overload that was made later.
                ExprKind::Coerced { input, ty } if Ref::of(&name.text).is_some() => {
                    self.cast(input, ty.into(), true)
                }
                _ => self.expr(arg, 0),
            }
        }
        self.push_if(!order_by.is_empty(), " ORDER BY ");
        self.order(order_by, None);
        self.push(")");
        if !within.is_empty() {
            self.push(" WITHIN GROUP (ORDER BY ");
            self.order(within, None);
            self.push(")");
        }
        self.filter_and_window(call);
    }

    fn filter_and_window(&mut self, FunctionCall { filter, over, .. }: &'t FunctionCall) {
        if let Some(filter) = filter {
            self.push(" FILTER (WHERE ");
            self.expr(filter, 0);
            self.push(")");
        }
        self.push_if(over.is_some(), " OVER ");
        match over {
            Some(Over::Name(name)) => self.name(name),
            Some(Over::Spec(window)) => self.window(window),
            None => {}
        }
    }

    /// Prints a construct without its mark. Where it shows an operator's symbol, that is the user's.
    fn marked_construct(&mut self, operator: &'t Function, construct: &'t Expr) {
        let mut inner = construct;
        while let Some((_, within)) = marked_operator(self.catalog, inner) {
            inner = within;
        }
        let outer_count = self.implied.len();
        if let ExprKind::InList { input, .. }
        | ExprKind::Between { input, .. }
        | ExprKind::InSubquery { input, .. }
        | ExprKind::Quantified { input, .. }
        | ExprKind::QuantifiedArray { input, .. } = &inner.kind
        {
            self.implied.push((operator, input));
        }
        self.expr(construct, CAST);
        self.implied.truncate(outer_count);
    }

    /// The symbol of a user's operator, with its schema if it could mean another.
    pub(super) fn users_symbol(&self, operator: &Function) -> String {
        let own = names::last(&operator.name);
        match self.is_found(operator) && !is_built_in(own) {
            true => own.to_owned(),
            false => format!("OPERATOR({})", crate::system::operator_name(self.catalog, operator)),
        }
    }

    fn users_operator(&mut self, operator: &Function, operands: &'t [Expr]) {
        let symbol = format!("{} ", self.users_symbol(operator));
        self.push("(");
        for (place, operand) in operands.iter().enumerate() {
            self.push_if(place > 0, " ");
            self.push_if(place + 1 == operands.len(), &symbol);
            match &operand.kind {
                ExprKind::Coerced { input, ty } => self.cast(input, ty.into(), true),
                _ => self.expr(operand, CAST),
            }
        }
        self.push(")");
    }

    fn function_name(&mut self, call: &'t FunctionCall) {
        let text = &call.name.text;
        let function = match Ref::of(text) {
            _ if text == "grouping" => return self.push("GROUPING"),
            _ if self.style == Style::Stored => return self.name(&call.name),
            Some(Ref::Object(id)) => self.catalog.functions.get(&id),
            _ => None,
        };
        let Some(function) = function else {
            let is_contested = !functions::is_of_extension(text)
                && self.catalog.functions.values().any(|it| names::last(&it.name) == text);
            self.push_if(is_contested, "pg_catalog.");
            self.extension_schema(text);
            return self.name(&call.name);
        };
        let own = names::last(&function.name);
        self.push(&if self.is_found(function) && !is_built_in(own) {
            quoted(own)
        } else {
            full_name(self.catalog, &function.name)
        });
    }

    /// Whether its name without a schema finds it among those of users.
    fn is_found(&self, function: &Function) -> bool {
        let (own, schema) = (names::last(&function.name), names::schema_of(&function.name));
        let path = self.catalog.searched(self.catalog.viewer.current, self.catalog.path.as_ref());
        let has_twin = || {
            self.catalog.functions.values().any(|it| it.name != function.name && names::last(&it.name) == own)
        };
        match (self.style, path) {
            (Style::Catalog | Style::Pretty, Some(path)) => path.contains(&schema) && !has_twin(),
            (Style::Format3, _) => false,
            _ => schema.is_none(),
        }
    }

    /// Prints words and operands in turn. Returns true, as [`Printer::special_call`] does then.
    fn in_turn(&mut self, parts: &[(&str, &'t Expr)], floor: u8, end: &str) -> bool {
        for (words, operand) in parts {
            self.push(words);
            self.expr(operand, floor);
        }
        self.push(end);
        true
    }

    /// A call in a grammar of its own. False: it is written as any other call.
    fn special_call(&mut self, name: &str, args: &'t [Expr]) -> bool {
        match (name, args) {
            ("extract", [field, input]) => match word_of(field) {
                Some(word) => self.in_turn(&[(&format!("EXTRACT({word} FROM "), input)], 0, ")"),
                None => self.in_turn(&[("EXTRACT(", field), (" FROM ", input)], 0, ")"),
            },
            ("is_document", [input]) => self.in_turn(&[("(", input)], CAST, " IS DOCUMENT)"),
            ("xmlparse" | "xmlserialize", [input, Expr { kind: ExprKind::Bool(is_document), .. }]) => {
                let start = format!(
                    "{}({} ",
                    name.to_ascii_uppercase(),
                    if *is_document { "DOCUMENT" } else { "CONTENT" }
                );
                self.in_turn(
                    &[(&start, input)],
                    0,
                    if name == "xmlparse" { " STRIP WHITESPACE)" } else { " AS text)" },
                )
            }
            (
                "xmlserialize",
                [
                    input,
                    Expr { kind: ExprKind::Bool(is_document), .. },
                    Expr { kind: ExprKind::Cast { ty, .. }, .. },
                ],
            ) => {
                let start = if *is_document { "XMLSERIALIZE(DOCUMENT " } else { "XMLSERIALIZE(CONTENT " };
                self.in_turn(&[(start, input)], 0, &format!(" AS {})", ty.name()))
            }
            ("timezone", [zone, input]) => self.in_turn(&[("(", input), (" AT TIME ZONE ", zone)], CAST, ")"),
            ("timezone", [input]) => self.in_turn(&[("(", input)], CAST, " AT LOCAL)"),
            ("position", [hay, needle]) => self.in_turn(&[("POSITION((", needle), (") IN (", hay)], 0, "))"),
            ("substring", [text, from]) => self.in_turn(&[("SUBSTRING(", text), (" FROM ", from)], 0, ")"),
            ("substring", [text, from, count]) => {
                self.in_turn(&[("SUBSTRING(", text), (" FROM ", from), (" FOR ", count)], 0, ")")
            }
            ("overlay", [text, other, from, count @ ..]) => {
                self.in_turn(&[("OVERLAY(", text), (" PLACING ", other), (" FROM ", from)], 0, "");
                let count: Vec<_> = count.iter().map(|it| (" FOR ", it)).collect();
                self.in_turn(&count, 0, ")")
            }
            ("btrim" | "ltrim" | "rtrim", [text, set @ ..]) if set.len() < 2 => {
                self.push(match name {
                    "btrim" => "TRIM(BOTH",
                    "ltrim" => "TRIM(LEADING",
                    _ => "TRIM(TRAILING",
                });
                let parts: Vec<_> = set.iter().map(|it| (" ", it)).chain([(" FROM ", text)]).collect();
                self.in_turn(&parts, 0, ")")
            }
            ("overlaps", [a, b, c, d]) => {
                self.in_turn(&[("((", a), (", ", b), (") OVERLAPS (", c), (", ", d)], 0, "))")
            }
            ("normalize" | "is_normalized", [text, form @ ..]) => {
                let form = form.first().and_then(word_of).map(str::to_ascii_uppercase);
                match (name, form) {
                    ("normalize", None) => self.in_turn(&[("NORMALIZE(", text)], 0, ")"),
                    ("normalize", Some(form)) => {
                        self.in_turn(&[("NORMALIZE(", text)], 0, &format!(", {form})"))
                    }
                    (_, None) => self.in_turn(&[("(", text)], CAST, " IS NORMALIZED)"),
                    (_, Some(form)) => self.in_turn(&[("(", text)], CAST, &format!(" IS {form} NORMALIZED)")),
                }
            }
            // CURRENT_DATE, CURRENT_USER and the like.
            (word, []) => self.in_turn(&[], 0, &word.to_ascii_uppercase()),
            _ => false,
        }
    }

    /// `CURRENT_TIMESTAMP(3)` and `CURRENT_TIME`, of which the parser makes casts.
    pub(super) fn clock_with_precision(&self, input: &Expr, ty: Option<SqlType>) -> Option<String> {
        let (ExprKind::Function(call), Some(ty), true) = (&input.kind, ty, self.is_like_postgres()) else {
            return None;
        };
        let word = match (call.name.text.as_str(), ty.layout()) {
            ("current_timestamp", SqlType::TextBacked(TextBacked::Timetz(_))) => "CURRENT_TIME",
            ("current_timestamp", SqlType::Timestamptz) => "CURRENT_TIMESTAMP",
            ("localtimestamp", SqlType::Timestamp) => "LOCALTIMESTAMP",
            ("localtime", SqlType::Time) => "LOCALTIME",
            _ => return None,
        };
        let name = ty.name();
        let precision = name.find('(').zip(name.find(')')).map_or("", |(open, close)| &name[open..=close]);
        Some(format!("{word}{precision}"))
    }

    pub(super) fn window(&mut self, window: &'t WindowSpec) {
        let WindowSpec { base, partition_by, order_by, frame, at: _ } = window;
        self.push("(");
        base.iter().for_each(|it| self.name(it));
        let start = |printer: &mut Self, words: &str| {
            printer.push_if(!printer.out.ends_with('('), " ");
            printer.push(words);
        };
        if !partition_by.is_empty() {
            start(self, "PARTITION BY ");
            self.list(partition_by);
        }
        if !order_by.is_empty() {
            start(self, "ORDER BY ");
            self.order(order_by, None);
        }
        if let Some(FrameClause { mode, start: first, end, exclude, at: _ }) = frame {
            start(
                self,
                match mode {
                    FrameMode::Rows => "ROWS BETWEEN ",
                    FrameMode::Range => "RANGE BETWEEN ",
                    FrameMode::Groups => "GROUPS BETWEEN ",
                },
            );
            self.frame_edge(first);
            self.push(" AND ");
            self.frame_edge(end);
            self.push(match exclude {
                FrameExclude::Nothing => "",
                FrameExclude::CurrentRow => " EXCLUDE CURRENT ROW",
                FrameExclude::Group => " EXCLUDE GROUP",
                FrameExclude::Ties => " EXCLUDE TIES",
            });
        }
        self.push(")");
    }

    fn frame_edge(&mut self, edge: &'t FrameEdge) {
        match edge {
            FrameEdge::UnboundedPreceding => self.push("UNBOUNDED PRECEDING"),
            FrameEdge::CurrentRow => self.push("CURRENT ROW"),
            FrameEdge::UnboundedFollowing => self.push("UNBOUNDED FOLLOWING"),
            FrameEdge::Preceding(offset) | FrameEdge::Following(offset) => {
                self.expr(offset, CAST);
                self.push(if matches!(edge, FrameEdge::Preceding(_)) { " PRECEDING" } else { " FOLLOWING" });
            }
        }
    }
}
