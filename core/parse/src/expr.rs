//! Expressions, by precedence climbing over PostgreSQL's table (documentation, 4.1.6).

use super::array::positional;
use super::ast::{Callee, Expr, ExprKind, FunctionCall, Name, Over, Query};
use super::lexer::{Kind, Token};
use super::parser::{Dialect, Parser};
use super::sql_json::JsonFunction;
use crate::ast::OperatorLookup;
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::numeric::spelling::plain_decimal;
use orrery_types::text_backed::TextBacked;
use std::sync::Arc;

/// How tightly operators bind, loosest first.
pub(super) mod power {
    pub(super) const OR: u8 = 1;
    pub(super) const AND: u8 = 2;
    pub(super) const NOT: u8 = 3;
    pub(crate) const IS: u8 = 4;
    pub(super) const COMPARE: u8 = 5;
    pub(crate) const BETWEEN: u8 = 6;
    pub(super) const OTHER: u8 = 7;
    pub(super) const ADD: u8 = 8;
    pub(super) const MULTIPLY: u8 = 9;
    pub(super) const POWER: u8 = 10;
    pub(super) const AT: u8 = 11;
    pub(super) const COLLATE: u8 = 12;
    pub(super) const SIGN: u8 = 13;
    pub(crate) const CAST: u8 = 14;
}

/// What comes after an operand.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Infix {
    Or,
    And,
    Is,
    IsNull,
    NotNull,
    Between,
    In,
    Like { fold_case: bool },
    Similar,
    Operator,
    AtTimeZone,
    Collate,
    Cast,
    Subscript,
    Overlaps,
}

impl Parser<'_> {
    pub(super) fn expr(&mut self) -> Result<Expr> {
        self.expr_above(0)
    }

    /// An expression without AND, OR, NOT, IS and the like at its top (PostgreSQL's b_expr, a little narrower).
    pub(super) fn bounded_expr(&mut self) -> Result<Expr> {
        self.expr_above(power::BETWEEN)
    }

    /// An expression of operators that bind tighter than `floor`.
    pub(super) fn expr_above(&mut self, floor: u8) -> Result<Expr> {
        self.nested(|parser| {
            let mut left = parser.operand()?;
            let mut compared = false;
            while let Some((infix, power, negated)) = parser.infix()? {
                if power <= floor {
                    break;
                }
                if power == power::COMPARE && std::mem::replace(&mut compared, true) {
                    // Comparisons do not associate: `a < b < c` is an error.
                    let next = parser.peek()?;
                    return Err(parser.unexpected(next));
                }
                compared = power == power::COMPARE;
                if infix == Infix::Cast && parser.peek_at(1)?.kind == Kind::Punct(b'\\') {
                    left = parser.implicit_cast(left)?;
                    continue;
                }
                let at = parser.at()?;
                left = parser.infix_expr(left, infix, power, negated)?;
                match infix {
                    // They become one node however many there are.
                    Infix::And | Infix::Or => {}
                    Infix::Operator if matches!(left.kind, ExprKind::Binary { .. }) => parser.chain(at)?,
                    _ => parser.grow(at)?,
                }
            }
            Ok(left)
        })
    }

    /// `::\ type` in a stored definition.
    fn implicit_cast(&mut self, input: Expr) -> Result<Expr> {
        let at = self.take()?.at;
        self.take()?;
        let ty = self.any_type_name()?;
        Ok(match self.dialect {
            Dialect::Annotated => Expr { kind: ExprKind::Coerced { input: Box::new(input), ty }, at },
            Dialect::Stored | Dialect::User => input,
        })
    }

    /// What comes next after an operand, how tightly it binds, and whether NOT stands before it.
    fn infix(&mut self) -> Result<Option<(Infix, u8, bool)>> {
        let token = self.peek()?;
        let found = match token.kind {
            Kind::Operator => {
                let power = match self.slice(token) {
                    "<" | ">" | "=" | "<=" | ">=" | "<>" | "!=" => power::COMPARE,
                    "+" | "-" => power::ADD,
                    "*" | "/" | "%" => power::MULTIPLY,
                    "^" => power::POWER,
                    _ => power::OTHER,
                };
                (Infix::Operator, power)
            }
            // Between two operands it is no parameter.
            Kind::Param if self.slice(token) == "?" => (Infix::Operator, power::OTHER),
            Kind::DoubleColon => (Infix::Cast, power::CAST),
            Kind::Punct(b'[') => (Infix::Subscript, power::CAST),
            Kind::Word => {
                if self.is_word("not")? {
                    let next = self.peek_at(1)?;
                    return Ok(self
                        .word_infix(next)
                        .filter(|it| it.1 == power::BETWEEN)
                        .map(|it| (it.0, it.1, true)));
                }
                match self.word_infix(token) {
                    // SUBSTRING(text SIMILAR pattern ESCAPE …) is no operator.
                    Some((Infix::Similar, _)) if !self.is_word_at(1, "to")? => return Ok(None),
                    Some(found) => found,
                    None => return Ok(None),
                }
            }
            _ => return Ok(None),
        };
        Ok(Some((found.0, found.1, false)))
    }

    fn word_infix(&self, token: Token) -> Option<(Infix, u8)> {
        if token.kind != Kind::Word || token.end - token.start > 8 {
            return None;
        }
        let mut buffer = [0u8; 8];
        let folded = &mut buffer[..token.end - token.start];
        folded.copy_from_slice(self.slice(token).as_bytes());
        folded.make_ascii_lowercase();
        Some(match &*folded {
            b"or" => (Infix::Or, power::OR),
            b"and" => (Infix::And, power::AND),
            b"is" => (Infix::Is, power::IS),
            b"isnull" => (Infix::IsNull, power::IS),
            b"notnull" => (Infix::NotNull, power::IS),
            b"between" => (Infix::Between, power::BETWEEN),
            b"in" => (Infix::In, power::BETWEEN),
            b"like" => (Infix::Like { fold_case: false }, power::BETWEEN),
            b"ilike" => (Infix::Like { fold_case: true }, power::BETWEEN),
            b"similar" => (Infix::Similar, power::BETWEEN),
            b"at" => (Infix::AtTimeZone, power::AT),
            b"collate" => (Infix::Collate, power::COLLATE),
            b"operator" => (Infix::Operator, power::OTHER),
            b"overlaps" => (Infix::Overlaps, power::OTHER),
            _ => return None,
        })
    }

    fn infix_expr(&mut self, left: Expr, infix: Infix, power: u8, negated: bool) -> Result<Expr> {
        if negated {
            self.take()?;
        }
        let token = self.take()?;
        let at = token.at;
        let kind = match infix {
            Infix::Or => flatten_or(left, self.expr_above(power)?),
            Infix::And => flatten_and(left, self.expr_above(power)?),
            Infix::Is => self.is_expr(left)?,
            Infix::IsNull => ExprKind::IsNull { input: Box::new(left), negated: false },
            Infix::NotNull => ExprKind::IsNull { input: Box::new(left), negated: true },
            Infix::Between => self.between_expr(left, negated)?,
            Infix::In => self.in_expr(left, negated)?,
            Infix::Like { fold_case } if self.is_quantifier()? => {
                let op = match (negated, fold_case) {
                    (false, false) => "~~",
                    (true, false) => "!~~",
                    (false, true) => "~~*",
                    (true, true) => "!~~*",
                };
                self.quantified(left, op.to_owned(), OperatorLookup::BuiltIn)?
            }
            Infix::Like { fold_case } => {
                let pattern = Box::new(self.expr_above(power)?);
                let escape =
                    if self.accept("escape")? { Some(Box::new(self.expr_above(power)?)) } else { None };
                ExprKind::Like { input: Box::new(left), pattern, escape, negated, fold_case }
            }
            Infix::Similar => {
                self.expect("to")?;
                let mut args = vec![self.expr_above(power)?];
                if self.accept("escape")? {
                    args.push(self.expr_above(power)?);
                }
                let pattern = call(Name { text: "similar_to_escape".to_owned(), at }, args, None);
                let right = Box::new(Expr { kind: pattern, at });
                let op = if negated { "!~" } else { "~" }.to_owned();
                ExprKind::Binary { op, lookup: OperatorLookup::BuiltIn, left: Box::new(left), right }
            }
            Infix::Overlaps => {
                let right = self.expr_above(power)?;
                let mut args = Vec::with_capacity(4);
                for (side, word) in [(left, "left"), (right, "right")] {
                    match side.kind {
                        ExprKind::Row(parts) if parts.len() == 2 => args.extend(parts),
                        _ => {
                            let message =
                                format!("wrong number of parameters on {word} side of OVERLAPS expression");
                            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(side.at));
                        }
                    }
                }
                call(Name { text: "overlaps".to_owned(), at }, args, None)
            }
            Infix::Collate => {
                let name = self.collation()?;
                let args = vec![left, Expr { kind: ExprKind::String(name.text), at: name.at }];
                call(Name { text: "collate".to_owned(), at }, args, None)
            }
            Infix::Subscript => {
                let at = left.at;
                let element = Expr { kind: self.subscript_expr(left)?, at };
                return self.fields(element);
            }
            Infix::Operator => self.operator_expr(left, token, power)?,
            Infix::AtTimeZone if self.accept("local")? => {
                call(Name { text: "timezone".to_owned(), at }, vec![left], None)
            }
            Infix::AtTimeZone => {
                self.expect("time")?;
                self.expect("zone")?;
                let zone = self.expr_above(power)?;
                call(Name { text: "timezone".to_owned(), at }, vec![zone, left], None)
            }
            Infix::Cast
                if matches!(left.kind, ExprKind::String(_))
                    && self.is_word("regclass")?
                    && self.reg_array()?.is_none() =>
            {
                self.take()?;
                let ExprKind::String(name) = left.kind else { return Err(self.unexpected(token)) };
                return Ok(Expr { kind: ExprKind::Regclass(name), at: left.at });
            }
            Infix::Cast => self.cast_to_type(Box::new(left))?,
        };
        Ok(Expr { kind, at })
    }

    fn operator_expr(&mut self, left: Expr, token: Token, power: u8) -> Result<ExprKind> {
        let (op, lookup) = match self.slice(token) {
            _ if token.kind == Kind::Word => self.qualified_operator()?,
            "!=" => ("<>".to_owned(), self.operator_lookup()),
            _ => (self.whole_symbol(token)?, self.operator_lookup()),
        };
        if self.is_quantifier()? {
            return self.quantified(left, op, lookup);
        }
        let mut right = Box::new(self.expr_above(power)?);
        // `(a, b) = (SELECT …)`: a row of the subquery's columns.
        if let (ExprKind::Row(parts), ExprKind::Subquery(query)) = (&left.kind, &right.kind) {
            let (query, width, at) = (Arc::new((**query).clone()), parts.len(), right.at);
            let part = |part| Expr { kind: ExprKind::SubqueryPart { query: query.clone(), part, width }, at };
            right = Box::new(Expr { kind: ExprKind::Row((0..width).map(part).collect()), at });
        }
        Ok(ExprKind::Binary { op, lookup, left: Box::new(left), right })
    }

    /// The symbol of an operator whose first token was taken. The lexer ends a token after `?`, since that may be a parameter.
    pub(super) fn whole_symbol(&mut self, first: Token) -> Result<String> {
        let mut symbol = self.slice(first).to_owned();
        let next = self.peek()?;
        if symbol == "?" && next.kind == Kind::Operator && next.start == first.end {
            self.take()?;
            symbol.push_str(self.slice(next));
        }
        Ok(symbol)
    }

    fn between_expr(&mut self, left: Expr, negated: bool) -> Result<ExprKind> {
        let symmetric = self.accept("symmetric")?;
        if !symmetric {
            self.accept("asymmetric")?;
        }
        // The bounds are b_expr: nothing looser than the other operators.
        let low = Box::new(self.expr_above(power::BETWEEN)?);
        self.expect("and")?;
        let high = Box::new(self.expr_above(power::BETWEEN)?);
        Ok(ExprKind::Between { input: Box::new(left), low, high, negated, symmetric })
    }

    fn in_expr(&mut self, left: Expr, negated: bool) -> Result<ExprKind> {
        self.expect_punct(b'(')?;
        let input = Box::new(left);
        let kind = if self.at_query()? {
            ExprKind::InSubquery { input, query: Box::new(self.query()?), negated }
        } else {
            let mut list = vec![self.expr_or_query()?];
            while self.accept_punct(b',')? {
                list.push(self.expr()?);
            }
            match list.pop() {
                // `((SELECT …))` is still a query.
                Some(Expr { kind: ExprKind::Subquery(query), .. }) if list.is_empty() => {
                    ExprKind::InSubquery { input, query, negated }
                }
                last => {
                    list.extend(last);
                    ExprKind::InList { input, list, negated }
                }
            }
        };
        self.expect_punct(b')')?;
        Ok(kind)
    }

    /// An expression, or a query whose first operand stands in parentheses: what looked like an expression began it.
    pub(super) fn expr_or_query(&mut self) -> Result<Expr> {
        let expr = self.expr()?;
        let ExprKind::Subquery(query) = expr.kind else { return Ok(expr) };
        let query = Box::new(self.query_after(*query)?);
        Ok(Expr { kind: ExprKind::Subquery(query), at: expr.at })
    }

    /// Whether a query begins here.
    pub(super) fn at_query(&mut self) -> Result<bool> {
        Ok(self.is_word("select")?
            || self.is_word("with")?
            || self.is_word("values")?
            || self.is_word("table")?)
    }

    fn operand(&mut self) -> Result<Expr> {
        let token = self.peek()?;
        let at = token.at;
        let kind = match token.kind {
            Kind::Number => {
                self.take()?;
                ExprKind::Number(plain_decimal(self.slice(token)).map_err(|error| error.at(at))?.into_owned())
            }
            Kind::String | Kind::EscapeString | Kind::DollarString => ExprKind::String(self.string()?),
            Kind::BitString => {
                self.take()?;
                let raw = self.slice(token);
                ExprKind::BitString(format!("{}{}", &raw[..1], &raw[2..raw.len() - 1]))
            }
            Kind::Param => {
                self.take()?;
                let param = Expr { kind: ExprKind::Param(self.param(token)?), at: token.at };
                return self.fields(param);
            }
            Kind::Punct(b'(') => return self.parenthesised(),
            Kind::Operator => return self.prefix_operator(token),
            Kind::Word if self.is_word("operator")? && self.peek_at(1)?.kind == Kind::Punct(b'(') => {
                return self.qualified_prefix_operator();
            }
            Kind::Word => return self.word_operand(token),
            Kind::Quoted => return self.named(token),
            _ => return Err(self.unexpected(token)),
        };
        Ok(Expr { kind, at })
    }

    fn qualified_prefix_operator(&mut self) -> Result<Expr> {
        let at = self.take()?.at;
        let (op, lookup) = self.qualified_operator()?;
        Ok(Expr { kind: ExprKind::Unary { op, lookup, input: Box::new(self.expr_above(power::OTHER)?) }, at })
    }

    /// `$n`, or `?` for the next number; not both in one statement.
    fn param(&mut self, token: Token) -> Result<u32> {
        let is_question_mark = self.slice(token) == "?";
        if self.param_count > 0 && is_question_mark != self.has_question_marks {
            let message = "parameters are written ? or $1, not both ways in one statement";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(token.at));
        }
        if is_question_mark && self.param_count < 65_535 {
            self.has_question_marks = true;
            self.param_count += 1;
            return Ok(self.param_count);
        }
        let number =
            self.text[token.start + 1..token.end].parse::<u32>().ok().filter(|n| (1..=65_535).contains(n));
        let Some(number) = number else {
            let message = format!("there is no parameter {}", self.slice(token));
            return Err(Error::new(SqlState::UNDEFINED_PARAMETER, message).at(token.at));
        };
        self.param_count = self.param_count.max(number);
        Ok(number)
    }

    fn parenthesised(&mut self) -> Result<Expr> {
        let at = self.take()?.at;
        let expr = if self.at_query()? {
            Expr { kind: ExprKind::Subquery(Box::new(self.query()?)), at }
        } else {
            let expr = self.expr_or_query()?;
            if matches!(expr.kind, ExprKind::Subquery(_)) { Expr { at, ..expr } } else { expr }
        };
        if self.accept_punct(b',')? {
            let mut parts = vec![expr];
            parts.extend(self.list(|parser| parser.expr())?);
            self.expect_punct(b')')?;
            return Ok(Expr { kind: ExprKind::Row(parts), at });
        }
        self.expect_punct(b')')?;
        self.fields(expr)
    }

    /// `.field` after what stands in parentheses or brackets, one or several, or `.*`.
    fn fields(&mut self, mut expr: Expr) -> Result<Expr> {
        while self.is_punct(b'.')? {
            let at = self.take()?.at;
            if self.accept_operator("*")? {
                return Ok(Expr { kind: ExprKind::AllFields(Box::new(expr)), at });
            }
            let name = self.label()?;
            expr = Expr { kind: ExprKind::Field { input: Box::new(expr), name }, at };
            self.grow(at)?;
        }
        Ok(expr)
    }

    fn prefix_operator(&mut self, token: Token) -> Result<Expr> {
        self.take()?;
        let at = token.at;
        let op = self.slice(token);
        let kind = match op {
            "+" | "-" => {
                let input = self.expr_above(power::SIGN)?;
                match input.kind {
                    ExprKind::Number(digits) if op == "-" => ExprKind::Number(
                        digits.strip_prefix('-').map_or_else(|| format!("-{digits}"), str::to_owned),
                    ),
                    kind => ExprKind::Unary {
                        op: op.to_owned(),
                        lookup: self.operator_lookup(),
                        input: Box::new(Expr { kind, at: input.at }),
                    },
                }
            }
            "*" | "/" | "%" | "^" | "<" | ">" | "=" | "<=" | ">=" | "<>" | "!=" => {
                return Err(self.unexpected(token));
            }
            _ => ExprKind::Unary {
                op: op.to_owned(),
                lookup: self.operator_lookup(),
                input: Box::new(self.expr_above(power::OTHER)?),
            },
        };
        Ok(Expr { kind, at })
    }

    pub(super) fn word_operand(&mut self, token: Token) -> Result<Expr> {
        let at = token.at;
        let folded = self.slice(token).to_ascii_lowercase();
        let next = self.peek_at(1)?;
        let simple = |kind| Ok(Expr { kind, at });
        match folded.as_str() {
            "null" => {
                self.take()?;
                return simple(ExprKind::Null);
            }
            "true" | "false" => {
                self.take()?;
                return simple(ExprKind::Bool(folded == "true"));
            }
            "default" => {
                self.take()?;
                return simple(ExprKind::Default);
            }
            "not" => {
                self.take()?;
                let input = Box::new(self.expr_above(power::NOT - 1)?);
                return simple(ExprKind::Not(input));
            }
            "case" => return self.case_expr(),
            "array" if next.kind == Kind::Punct(b'[') => {
                self.take()?;
                return self.array_constructor();
            }
            "array" if next.kind == Kind::Punct(b'(') => {
                self.take()?;
                self.take()?;
                let query = Box::new(self.query()?);
                self.expect_punct(b')')?;
                return simple(ExprKind::ArrayQuery(query));
            }
            "current_date" | "current_timestamp" | "localtimestamp" | "localtime" => {
                self.take()?;
                let name = Name { text: folded.clone(), at };
                let now = call(name, Vec::new(), None);
                if folded == "current_date" || !self.is_punct(b'(')? {
                    return simple(now);
                }
                let ty = match folded.as_str() {
                    "localtime" => SqlType::Time,
                    "localtimestamp" => SqlType::Timestamp,
                    _ => SqlType::Timestamptz,
                };
                let ty = super::types::rounded(ty, self.digits_of_seconds(&folded.to_ascii_uppercase())?);
                return simple(ExprKind::Cast { input: Box::new(Expr { kind: now, at }), ty });
            }
            "current_time" if TextBacked::named("timetz").is_some() => {
                self.take()?;
                let digits = self.digits_of_seconds("CURRENT_TIME")?;
                let ty = SqlType::TextBacked(TextBacked::Timetz((digits < 6).then_some(digits.into())));
                let now = call(Name { text: "current_timestamp".to_owned(), at }, Vec::new(), None);
                return simple(ExprKind::Cast { input: Box::new(Expr { kind: now, at }), ty });
            }
            "current_time" => return self.refuse("CURRENT_TIME"),
            "current_user" | "session_user" | "user" | "current_role" | "current_catalog"
            | "current_schema"
                if next.kind != Kind::Punct(b'(') =>
            {
                self.take()?;
                return simple(call(Name { text: folded, at }, Vec::new(), None));
            }
            _ => {}
        }
        if next.kind == Kind::Punct(b'(')
            && let Some(expr) = self.special_call(&folded)?
        {
            return Ok(expr);
        }
        if let Some(expr) = self.typed_literal(&folded, next)? {
            return Ok(expr);
        }
        self.named(token)
    }

    /// A column or a function call.
    pub(super) fn named(&mut self, token: Token) -> Result<Expr> {
        let at = token.at;
        if self.peek_at(1)?.kind == Kind::Punct(b'(') {
            let name = self.function_name()?;
            let is_built_in =
                (self.dialect != Dialect::User || self.has_builtin_hint) && !name.text.starts_with('\0');
            return self.function(name, if is_built_in { Callee::BuiltIn } else { Callee::Any });
        }
        let name = self.name()?;
        if !self.accept_punct(b'.')? {
            return Ok(Expr { kind: ExprKind::Column { table: None, name }, at });
        }
        if self.accept_operator("*")? {
            let table = Expr { kind: ExprKind::Column { table: None, name }, at };
            return Ok(Expr { kind: ExprKind::AllFields(Box::new(table)), at });
        }
        let column = self.label()?;
        if self.is_punct(b'(')? {
            let (text, callee) = match name.text.as_str() {
                "pg_catalog" => (column.text, Callee::BuiltIn),
                schema => (orrery_types::names::written(schema, &column.text), Callee::Any),
            };
            return self.function(Name { at, text }, callee);
        }
        if self.accept_punct(b'.')? {
            return self.column_with_schema(name, column);
        }
        Ok(Expr { kind: ExprKind::Column { table: Some(name), name: column }, at })
    }

    /// The rest of `[database.]schema.table.column` or `….*`, after two names and their dots.
    fn column_with_schema(&mut self, mut schema: Name, mut table: Name) -> Result<Expr> {
        let at = schema.at;
        if self.peek_at(1)?.kind == Kind::Punct(b'.') {
            self.databases.push(schema);
            (schema, table) = (table, self.label()?);
            self.take()?;
        }
        let table = Name { at, text: orrery_types::names::written(&schema.text, &table.text) };
        if self.accept_operator("*")? {
            let row = Expr { kind: ExprKind::Column { table: None, name: table }, at };
            return Ok(Expr { kind: ExprKind::AllFields(Box::new(row)), at });
        }
        Ok(Expr { kind: ExprKind::Column { table: Some(table), name: self.label()? }, at })
    }

    fn function(&mut self, name: Name, callee: Callee) -> Result<Expr> {
        let at = name.at;
        self.expect_punct(b'(')?;
        if let Some(called) = &mut self.called {
            called.push(name.text.clone());
        }
        let json = JsonFunction::named(&name.text);
        let mut function = FunctionCall { callee, ..FunctionCall::plain(name, Vec::new()) };
        if self.accept_operator("*")? {
            function.star = true;
        } else if !self.is_punct(b')')? && !self.begins_with_json_clause(json)? {
            function.distinct = self.accept("distinct")?;
            if !function.distinct {
                self.accept("all")?;
            }
            let mut variadic = false;
            let reads_files = crate::FILE_FUNCTIONS.contains(&function.name.text.as_str());
            let args = self.list(|parser| {
                if variadic {
                    let token = parser.peek()?;
                    return Err(parser.unexpected(token));
                }
                variadic = parser.accept("variadic")?;
                if reads_files { parser.file_argument() } else { parser.argument() }
            })?;
            function.variadic = variadic;
            (function.args, function.names) = positional(&function.name, args)?;
            if self.is_word("order")? {
                function.order_by = self.order_by()?;
            }
        }
        if let Some(json) = json {
            self.json_clauses(json, &mut function)?;
        }
        self.expect_punct(b')')?;
        if self.is_word("within")? && self.is_word_at(1, "group")? {
            self.take()?;
            self.take()?;
            self.expect_punct(b'(')?;
            function.within = self.order_by()?;
            self.expect_punct(b')')?;
        }
        if self.is_word("filter")? && self.peek_at(1)?.kind == Kind::Punct(b'(') {
            self.take()?;
            self.expect_punct(b'(')?;
            self.expect("where")?;
            function.filter = Some(self.expr()?);
            self.expect_punct(b')')?;
        }
        if self.accept("over")? {
            function.over = Some(if self.is_punct(b'(')? {
                Over::Spec(Box::new(self.window_spec()?))
            } else {
                Over::Name(self.name()?)
            });
        }
        Ok(Expr { kind: ExprKind::Function(Box::new(function)), at })
    }

    /// An argument, and its name if it has one.
    fn argument(&mut self) -> Result<(Option<Name>, Expr)> {
        let next = self.peek_at(1)?;
        if next.kind == Kind::Operator && matches!(self.slice(next), "=>" | ":=") {
            let name = self.label()?;
            self.take()?;
            return Ok((Some(name), self.expr()?));
        }
        let expr = self.expr()?;
        if self.is_operator("=>")? || self.is_operator(":=")? {
            return self.refuse("named argument");
        }
        Ok((None, expr))
    }

    /// A query that began as `(query)` inside parentheses, with what follows it.
    pub(super) fn query_after(&mut self, first: Query) -> Result<Query> {
        let plain = !(self.is_word("union")?
            || self.is_word("intersect")?
            || self.is_word("except")?
            || self.is_word("order")?
            || self.is_word("limit")?
            || self.is_word("offset")?
            || self.is_word("fetch")?);
        if plain { Ok(first) } else { self.query_from(first) }
    }
}

/// A call of a built-in function.
pub fn plain_call(name: Name, args: Vec<Expr>) -> ExprKind {
    ExprKind::Function(Box::new(FunctionCall { callee: Callee::BuiltIn, ..FunctionCall::plain(name, args) }))
}

pub(super) fn call(name: Name, args: Vec<Expr>, label: Option<&'static str>) -> ExprKind {
    ExprKind::Function(Box::new(FunctionCall {
        label,
        callee: Callee::Syntax,
        ..FunctionCall::plain(name, args)
    }))
}

fn flatten_and(left: Expr, right: Expr) -> ExprKind {
    let mut all = match left.kind {
        ExprKind::And(all) => all,
        kind => vec![Expr { kind, at: left.at }],
    };
    all.push(right);
    ExprKind::And(all)
}

fn flatten_or(left: Expr, right: Expr) -> ExprKind {
    let mut all = match left.kind {
        ExprKind::Or(all) => all,
        kind => vec![Expr { kind, at: left.at }],
    };
    all.push(right);
    ExprKind::Or(all)
}
