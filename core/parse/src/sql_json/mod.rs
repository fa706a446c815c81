//! The grammar of SQL/JSON: IS JSON and the constructors here, the functions of paths in [`queries`].
//!
//! None of its names is a keyword, since users have functions called `json_value` and the like. A call is read as an ordinary one
//! as far as that goes, and this grammar goes on from the arguments that were read.

mod queries;

use crate::ast::{
    Callee, ConstructorKind, Expr, ExprKind, FunctionCall, JsonConstructor, JsonFormat, JsonOperand,
    JsonOutput, Name, SqlJson,
};
use crate::lexer::Kind;
use crate::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use orrery_types::jsonpath::clauses::{JsonKind, QueryKind};

/// Whether SQL/JSON has a function of this name.
pub fn is_sql_json_name(name: &str) -> bool {
    JsonFunction::named(name).is_some()
}

#[derive(Clone, Copy)]
pub(crate) enum JsonFunction {
    Constructor(ConstructorKind),
    Query(QueryKind),
    Table,
}

impl JsonFunction {
    pub(crate) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "json" => Self::Constructor(ConstructorKind::Parse),
            "json_scalar" => Self::Constructor(ConstructorKind::Scalar),
            "json_serialize" => Self::Constructor(ConstructorKind::Serialize),
            "json_object" => Self::Constructor(ConstructorKind::Object),
            "json_array" => Self::Constructor(ConstructorKind::Array),
            "json_objectagg" => Self::Constructor(ConstructorKind::ObjectAgg),
            "json_arrayagg" => Self::Constructor(ConstructorKind::ArrayAgg),
            "json_exists" => Self::Query(QueryKind::Exists),
            "json_value" => Self::Query(QueryKind::Value),
            "json_query" => Self::Query(QueryKind::Query),
            "json_table" => Self::Table,
            _ => return None,
        })
    }

    /// Whether its grammar can go on after so many ordinary arguments, or end there if `is_closed`.
    fn takes(self, count: usize, is_closed: bool) -> bool {
        match self {
            Self::Constructor(ConstructorKind::Array) => true,
            Self::Constructor(ConstructorKind::Object) => count == 0 || count == 1 && !is_closed,
            Self::Constructor(ConstructorKind::ObjectAgg) => count == 1 && !is_closed,
            Self::Constructor(_) => count == 1,
            Self::Query(_) if is_closed => count == 2,
            Self::Query(_) | Self::Table => !is_closed && matches!(count, 1 | 2),
        }
    }
}

impl Parser<'_> {
    /// What follows `IS [NOT] JSON`.
    pub(crate) fn json_predicate(&mut self, input: Expr, negated: bool, at: u32) -> Result<ExprKind> {
        let mut kind = JsonKind::Value;
        for candidate in JsonKind::ALL {
            if self.accept(candidate.keyword())? {
                kind = candidate;
                break;
            }
        }
        let json = Some(Box::new(SqlJson::Predicate { kind, unique_keys: self.unique_keys()? }));
        let name = Name { text: "is json".to_owned(), at };
        let test = ExprKind::Function(Box::new(FunctionCall {
            callee: Callee::Syntax,
            json,
            ..FunctionCall::plain(name, vec![input])
        }));
        Ok(if negated { ExprKind::Not(Box::new(Expr { kind: test, at })) } else { test })
    }

    /// Whether what follows the opening parenthesis is no ordinary argument.
    pub(crate) fn begins_with_json_clause(&mut self, function: Option<JsonFunction>) -> Result<bool> {
        Ok(match function {
            Some(JsonFunction::Constructor(ConstructorKind::Object)) => self.is_word("returning")?,
            Some(JsonFunction::Constructor(ConstructorKind::Array)) => {
                self.is_word("returning")? || self.at_query()?
            }
            _ => false,
        })
    }

    /// Reads on up to the closing parenthesis. A call that does not fit the grammar stays an ordinary one.
    pub(crate) fn json_clauses(&mut self, function: JsonFunction, call: &mut FunctionCall) -> Result<()> {
        let is_closed = self.is_punct(b')')?;
        let has_foreign_order = !call.order_by.is_empty()
            && !matches!(function, JsonFunction::Constructor(ConstructorKind::ArrayAgg));
        if call.star
            || call.distinct
            || call.variadic
            || has_foreign_order
            || !call.names.is_empty()
            || !function.takes(call.args.len(), is_closed)
        {
            return Ok(());
        }
        if !is_closed {
            call.callee = Callee::Syntax;
        }
        let json = match function {
            JsonFunction::Constructor(kind) => SqlJson::Constructor(self.json_constructor(kind, call)?),
            JsonFunction::Query(kind) => self.json_query_function(kind, &mut call.args)?,
            JsonFunction::Table => self.json_table(&mut call.args)?,
        };
        call.json = Some(Box::new(json));
        Ok(())
    }

    fn json_constructor(
        &mut self,
        mut kind: ConstructorKind,
        call: &mut FunctionCall,
    ) -> Result<JsonConstructor> {
        use ConstructorKind::{Array, ArrayAgg, ArrayOfQuery, Object, ObjectAgg, Parse, Scalar};
        if call.args.is_empty() && self.at_query()? {
            kind = ArrayOfQuery;
            call.args.push(Expr { at: self.at()?, kind: ExprKind::Subquery(Box::new(self.query()?)) });
        }
        let bare = |index| JsonOperand { index, format: JsonFormat::Unspecified };
        let mut operands = Vec::from_iter((0..call.args.len()).map(bare));
        // Each turn finishes the member or the element whose first expression was read last.
        while kind != Scalar
            && let Some(last) = operands.last_mut()
        {
            if kind.makes_object() {
                self.key_separator()?;
                operands.push(self.json_operand(&mut call.args)?);
            } else {
                last.format = self.json_format()?;
            }
            if !matches!(kind, Object | Array) || !self.accept_punct(b',')? {
                break;
            }
            operands.push(bare(self.json_argument(&mut call.args)?));
        }
        if kind == ArrayAgg && call.order_by.is_empty() && self.is_word("order")? {
            call.order_by = self.order_by()?;
        }
        let mut constructor = JsonConstructor::new(kind, operands);
        if matches!(kind, Object | Array | ObjectAgg | ArrayAgg) {
            if self.accept_all(&["null", "on", "null"])? {
                constructor.absent_on_null = false;
            } else if self.accept_all(&["absent", "on", "null"])? {
                constructor.absent_on_null = true;
            }
        }
        if matches!(kind, Parse | Object | ObjectAgg) {
            constructor.unique_keys = self.unique_keys()?;
        }
        if !matches!(kind, Parse | Scalar) {
            constructor.returning = self.json_returning()?;
        }
        Ok(constructor)
    }

    fn key_separator(&mut self) -> Result<()> {
        let token = self.peek()?;
        // In `'a' :1` the lexer has seen a parameter.
        if token.kind == Kind::Param && self.slice(token).starts_with(':') {
            self.skip_to(token.start + 1, token.at + 1);
        } else if !self.accept("value")? {
            self.expect_punct(b':')?;
        }
        Ok(())
    }

    /// `[{WITH | WITHOUT} UNIQUE [KEYS]]`
    fn unique_keys(&mut self) -> Result<bool> {
        let are_unique = self.accept_all(&["with", "unique"])?;
        if are_unique || self.accept_all(&["without", "unique"])? {
            self.accept("keys")?;
        }
        Ok(are_unique)
    }

    /// Appends an expression to the call's arguments, and returns its index.
    fn json_argument(&mut self, args: &mut Vec<Expr>) -> Result<usize> {
        args.push(self.expr()?);
        Ok(args.len() - 1)
    }

    fn json_operand(&mut self, args: &mut Vec<Expr>) -> Result<JsonOperand> {
        Ok(JsonOperand { index: self.json_argument(args)?, format: self.json_format()? })
    }

    /// Whether FORMAT JSON is next. At the end of a query, it is no alias.
    pub(crate) fn at_json_format(&mut self) -> Result<bool> {
        Ok(self.is_word("format")? && self.is_word_at(1, "json")?)
    }

    fn json_format(&mut self) -> Result<JsonFormat> {
        if !self.accept_all(&["format", "json"])? {
            return Ok(JsonFormat::Unspecified);
        }
        if !self.accept("encoding")? {
            return Ok(JsonFormat::Json);
        }
        let Name { text, at } = self.name()?;
        match text.to_ascii_lowercase().as_str() {
            "utf8" => Ok(JsonFormat::Utf8),
            "utf16" | "utf32" => Err(Error::unsupported(format!("JSON encoding {text}")).at(at)),
            _ => Err(Error::new(
                SqlState::INVALID_PARAMETER_VALUE,
                format!("unrecognized JSON encoding: {text}"),
            )
            .at(at)),
        }
    }

    fn json_returning(&mut self) -> Result<Option<JsonOutput>> {
        self.accept("returning")?.then(|| self.json_output()).transpose()
    }

    fn json_output(&mut self) -> Result<JsonOutput> {
        Ok(JsonOutput { ty: self.any_type_name()?, format: self.json_format()? })
    }
}
