//! CREATE, ALTER and DROP FUNCTION.

use super::ast::{
    AlterFunction, CreateFunction, FunctionBody, FunctionChange, FunctionName, FunctionOptions, Name,
    Parameter, Statement, TypeName,
};
use super::char_count;
use super::lexer::Kind;
use super::parser::Parser;
use crate::ast::{FunctionSetting, NamedType, RoutineKind, SetValue, TYPE_OF_COLUMN};
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::Volatility;
use orrery_types::catalog::{Parallel, ParameterMode};

impl Parser<'_> {
    /// What follows CREATE [OR REPLACE] FUNCTION, or PROCEDURE.
    pub(super) fn create_function(&mut self, or_replace: bool, is_procedure: bool) -> Result<Statement> {
        // `$1` in a body is none of the statement's own.
        let (param_count, has_question_marks) = (self.param_count, self.has_question_marks);
        let name = self.called_name()?;
        let mut parameters = self.parameters()?;
        let (mut returns, mut is_set) = (None, false);
        if !is_procedure && self.is_word("returns")? && !self.is_word_at(1, "null")? {
            self.take()?;
            is_set = self.is_word("table")? || self.is_word("setof")?;
            if self.accept("table")? {
                self.expect_punct(b'(')?;
                parameters.extend(self.list(|parser| {
                    let name = Some(parser.function_name()?);
                    let ty = parser.value_type()?;
                    Ok(Parameter { mode: ParameterMode::Table, name, ty, default: None })
                })?);
                self.expect_punct(b')')?;
            } else {
                self.accept("setof")?;
                returns = Some(self.value_type()?);
            }
        }
        let mut create = CreateFunction {
            name,
            or_replace,
            is_procedure,
            parameters,
            returns,
            is_set,
            language: None,
            options: FunctionOptions::default(),
            body: None,
        };
        loop {
            let at = self.at()?;
            if self.accept("language")? {
                create.language = Some(self.language()?);
            } else if let Some(body) = self.function_body()? {
                if create.body.replace(body).is_some() {
                    let message = "conflicting or redundant options";
                    return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
                }
            } else if !self.function_option(&mut create.options)? {
                break;
            }
        }
        (self.param_count, self.has_question_marks) = (param_count, has_question_marks);
        Ok(Statement::CreateFunction(Box::new(create)))
    }

    /// A function's name, which may have its schema before it.
    pub(super) fn called_name(&mut self) -> Result<Name> {
        let first = self.function_name()?;
        if !self.accept_punct(b'.')? {
            return Ok(first);
        }
        let text = orrery_types::names::written(&first.text, &self.label()?.text);
        Ok(Name { at: first.at, text })
    }

    fn parameters(&mut self) -> Result<Vec<Parameter>> {
        self.expect_punct(b'(')?;
        let parameters =
            if self.is_punct(b')')? { Vec::new() } else { self.list(|parser| parser.parameter())? };
        self.expect_punct(b')')?;
        Ok(parameters)
    }

    /// `[mode] [name] type [DEFAULT value]`; the mode may follow the name.
    pub(super) fn parameter(&mut self) -> Result<Parameter> {
        let before = self.parameter_mode()?;
        let name = if self.names_parameter()? { Some(self.function_name()?) } else { None };
        let after = if before.is_none() && name.is_some() { self.parameter_mode()? } else { None };
        let ty = self.value_type()?;
        let has_default = self.accept("default")? || self.accept_operator("=")?;
        let default = if has_default { Some(self.expr_with_text()?) } else { None };
        Ok(Parameter { mode: before.or(after).unwrap_or(ParameterMode::In), name, ty, default })
    }

    fn parameter_mode(&mut self) -> Result<Option<ParameterMode>> {
        if self.accept("in")? {
            let is_both = self.accept("out")?;
            return Ok(Some(if is_both { ParameterMode::InOut } else { ParameterMode::In }));
        }
        for (word, mode) in [
            ("out", ParameterMode::Out),
            ("inout", ParameterMode::InOut),
            ("variadic", ParameterMode::Variadic),
        ] {
            if self.accept(word)? {
                return Ok(Some(mode));
            }
        }
        Ok(None)
    }

    /// Whether a name comes before the type: two words that are not one type.
    fn names_parameter(&mut self) -> Result<bool> {
        let (first, second) = (self.peek()?, self.peek_at(1)?);
        if !matches!(first.kind, Kind::Word | Kind::Quoted) {
            return Ok(false);
        }
        let goes_on = match second.kind {
            Kind::Quoted => return Ok(true),
            Kind::Word => self.slice(second).to_ascii_lowercase(),
            _ => return Ok(false),
        };
        let begins = self.slice(first).to_ascii_lowercase();
        Ok(!match goes_on.as_str() {
            "default" | "array" | "order" => true,
            "precision" => begins == "double",
            "varying" | "character" | "char" => {
                matches!(begins.as_str(), "character" | "char" | "national" | "nchar" | "bit")
            }
            "with" | "without" => matches!(begins.as_str(), "time" | "timestamp"),
            _ => false,
        })
    }

    /// A type, or `table.column%TYPE`.
    pub(super) fn value_type(&mut self) -> Result<TypeName> {
        let (first, dot, fourth) = (self.peek()?, self.peek_at(1)?, self.peek_at(3)?);
        let last = if fourth.kind == Kind::Punct(b'.') { self.peek_at(4)?.end } else { fourth.start };
        if dot.kind != Kind::Punct(b'.') || !self.text[last..].trim_start().starts_with('%') {
            return self.any_type_name();
        }
        let mut table = self.label()?.text;
        self.take()?;
        let mut column = self.label()?.text;
        if self.accept_punct(b'.')? {
            (table, column) = (orrery_types::names::written(&table, &column), self.label()?.text);
        }
        self.take()?;
        self.expect("type")?;
        let name = Name { text: [table, column].join(TYPE_OF_COLUMN), at: first.at };
        Ok(TypeName {
            ty: orrery_types::SqlType::Unknown,
            named: Some(Box::new(NamedType::new(name, false))),
        })
    }

    fn language(&mut self) -> Result<Name> {
        match self.peek()?.kind {
            Kind::String => Ok(Name { at: self.at()?, text: self.string()?.to_ascii_lowercase() }),
            _ => self.label(),
        }
    }

    pub(super) fn do_block(&mut self) -> Result<Statement> {
        let before = self.accept("language")?.then(|| self.language()).transpose()?;
        let body = self.string_body()?;
        let language =
            if before.is_none() && self.accept("language")? { Some(self.language()?) } else { before };
        Ok(Statement::Do { language, body })
    }

    fn string_body(&mut self) -> Result<FunctionBody> {
        let token = self.peek()?;
        let (written, text) = (self.slice(token), self.string()?);
        if self.is_punct(b',')? {
            // Hosted PostgreSQL servers answer so, and scripts catch this code to fall back on a function in SQL.
            return Err(Error::new(SqlState::INSUFFICIENT_PRIVILEGE, "permission denied for language c")
                .with_detail("No role can load a function from a library.")
                .at(token.at));
        }
        // Only what stands there as it is can be pointed into.
        let offset = written.find(text.as_str()).map(|start| token.at - 1 + char_count(&written[..start]));
        Ok(FunctionBody { text, offset, is_standard: false })
    }

    /// SET, RESET and SECURITY.
    fn function_setting(&mut self, options: &mut FunctionOptions) -> Result<bool> {
        if self.is_word("set")? && self.is_word_at(2, "from")? {
            self.take()?;
            options.settings.push(FunctionSetting::FromCurrent(self.label()?));
            self.take()?;
            return self.expect("current").map(|()| true);
        }
        if self.is_word("reset")? && self.is_word_at(1, "all")? {
            options.settings.push(FunctionSetting::Reset(None));
        }
        if self.function_security(&mut options.security)? {
            return Ok(true);
        }
        if !self.is_word("set")? && !self.is_word("reset")? {
            return Ok(false);
        }
        options.settings.push(match self.nested(Self::statement)? {
            Statement::Set { name, value: SetValue::Values(values), .. } => {
                FunctionSetting::Set(name.text.to_ascii_lowercase(), values.join(", "))
            }
            Statement::Set { name, .. } | Statement::Reset(Some(name)) => {
                FunctionSetting::Reset(Some(name.text.to_ascii_lowercase()))
            }
            _ => return self.refuse("this SET in a function"),
        });
        Ok(true)
    }

    /// `AS 'text'`, `RETURN value`, or `BEGIN ATOMIC … END`.
    fn function_body(&mut self) -> Result<Option<FunctionBody>> {
        if self.accept("as")? {
            return self.string_body().map(Some);
        }
        if self.accept("return")? {
            let at = self.at()?;
            let (text, _) = self.expr_with_text()?;
            let text = format!("SELECT {text}");
            return Ok(Some(FunctionBody { text, offset: (at - 1).checked_sub(7), is_standard: true }));
        }
        if !self.accept_all(&["begin", "atomic"])? {
            return Ok(None);
        }
        let (start, at) = (self.peek()?.start, self.at()?);
        let (mut end, mut is_standard) = (start, true);
        while !self.is_word("end")? {
            // Only these have a resolved form. A body with any other statement is kept as a text.
            is_standard &= matches!(
                self.nested(|parser| parser.statement())?,
                Statement::Query(_)
                    | Statement::Insert(_)
                    | Statement::Update(_)
                    | Statement::Delete(_)
                    | Statement::Merge(_)
                    | Statement::Erase(_)
            );
            self.expect_punct(b';')?;
            end = self.last_end;
        }
        self.take()?;
        let text = self.text[start..end].to_owned();
        Ok(Some(FunctionBody { text, offset: Some(at - 1), is_standard }))
    }

    /// Takes an option of a function; whether there was one. LEAKPROOF says nothing here.
    fn function_option(&mut self, options: &mut FunctionOptions) -> Result<bool> {
        for (word, volatility) in [
            ("immutable", Volatility::Immutable),
            ("stable", Volatility::Stable),
            ("volatile", Volatility::Volatile),
        ] {
            if self.accept(word)? {
                options.volatility = Some(volatility);
                return Ok(true);
            }
        }
        if self.accept("strict")? {
            options.strict = Some(true);
            return Ok(true);
        }
        for (word, strict) in [("returns", true), ("called", false)] {
            if self.accept(word)? {
                if strict {
                    self.expect("null")?;
                }
                for word in ["on", "null", "input"] {
                    self.expect(word)?;
                }
                options.strict = Some(strict);
                return Ok(true);
            }
        }
        for (word, estimate) in [("cost", &mut options.cost), ("rows", &mut options.rows)] {
            if self.accept(word)? {
                *estimate = Some(self.positive_estimate(word)?);
                return Ok(true);
            }
        }
        if self.accept("parallel")? {
            let name = self.label()?;
            let found = Parallel::ALL.into_iter().find(|parallel| parallel.word() == name.text);
            let message = "parameter \"parallel\" must be SAFE, RESTRICTED, or UNSAFE";
            options.parallel =
                Some(found.ok_or_else(|| Error::new(SqlState::SYNTAX_ERROR, message).at(name.at))?);
            return Ok(true);
        }
        if self.accept("leakproof")? || self.accept_all(&["not", "leakproof"])? {
            return Ok(true);
        }
        if self.function_setting(options)? {
            return Ok(true);
        }
        for (word, what) in [("window", "window function"), ("support", "SUPPORT")] {
            self.refuse_word(word, what)?;
        }
        Ok(false)
    }

    /// The number after COST or ROWS. Errors: 22023.
    fn positive_estimate(&mut self, word: &str) -> Result<f32> {
        let is_negative = self.accept_operator("-")?;
        let token = self.take()?;
        match self.slice(token).parse::<f32>() {
            Ok(number) if token.kind == Kind::Number && number > 0.0 && !is_negative => {
                Ok(number.min(f32::MAX))
            }
            Ok(_) if token.kind == Kind::Number => {
                let message = format!("{} must be positive", word.to_ascii_uppercase());
                Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message).at(token.at))
            }
            _ => Err(self.unexpected(token)),
        }
    }

    pub(super) fn named_function(&mut self, kind: RoutineKind) -> Result<FunctionName> {
        let (name, args) = match kind {
            RoutineKind::Operator => (self.operator_name()?, Some(self.operand_types()?)),
            RoutineKind::Aggregate => (self.called_name()?, Some(self.aggregate_parameters()?)),
            _ => (self.called_name()?, self.is_punct(b'(')?.then(|| self.parameters()).transpose()?),
        };
        Ok(FunctionName { name, args, kind })
    }

    pub(super) fn routine_word(&mut self) -> Result<Option<RoutineKind>> {
        for kind in
            [RoutineKind::Function, RoutineKind::Procedure, RoutineKind::Routine, RoutineKind::Aggregate]
        {
            if self.accept(kind.word())? {
                return Ok(Some(kind));
            }
        }
        Ok(self.operator_word()?.then_some(RoutineKind::Operator))
    }

    /// What follows ALTER FUNCTION.
    pub(super) fn alter_function(&mut self, kind: RoutineKind) -> Result<Statement> {
        let function = self.named_function(kind)?;
        let change = if kind != RoutineKind::Operator && self.accept_all(&["rename", "to"])? {
            FunctionChange::Rename(self.function_name()?)
        } else if self.accept_all(&["set", "schema"])? {
            FunctionChange::SetSchema(self.name()?)
        } else if kind == RoutineKind::Operator {
            return self.refuse("this ALTER OPERATOR");
        } else {
            self.refuse_word("depends", "DEPENDS ON EXTENSION")?;
            let mut options = FunctionOptions::default();
            if !self.function_option(&mut options)? {
                let next = self.peek()?;
                return Err(self.unexpected(next));
            }
            while self.function_option(&mut options)? {}
            self.accept("restrict")?;
            FunctionChange::Options(options)
        };
        Ok(Statement::AlterFunction(AlterFunction { function, change }))
    }

    /// What follows DROP FUNCTION.
    pub(super) fn drop_function(&mut self, kind: RoutineKind) -> Result<Statement> {
        let if_exists = self.accept_all(&["if", "exists"])?;
        let functions = self.list(|parser| parser.named_function(kind))?;
        let cascade = self.accept("cascade")?;
        if !cascade {
            self.accept("restrict")?;
        }
        Ok(Statement::DropFunction { functions, if_exists, cascade })
    }
}
