//! CREATE AGGREGATE.

use crate::ast::{CreateAggregate, Name, Parameter, Statement};
use crate::lexer::Kind;
use crate::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::ParameterMode;

/// They only let PostgreSQL compute the same result faster.
const HINTS: [&str; 15] = [
    "combinefunc",
    "deserialfunc",
    "finalfunc_modify",
    "mfinalfunc",
    "mfinalfunc_extra",
    "mfinalfunc_modify",
    "minitcond",
    "minvfunc",
    "msfunc",
    "msspace",
    "mstype",
    "parallel",
    "serialfunc",
    "sortop",
    "sspace",
];

impl Parser<'_> {
    /// What follows CREATE [OR REPLACE] AGGREGATE.
    pub(super) fn create_aggregate(&mut self, or_replace: bool) -> Result<Statement> {
        let (name, third) = (self.called_name()?, self.peek_at(2)?);
        // The old form has BASETYPE in place of a list of arguments.
        let mut parameters = (self.slice(third) != "=").then(|| self.aggregate_parameters()).transpose()?;
        let (mut transition, mut state, mut initial, mut finish, mut finish_takes_arguments) =
            (None, None, None, None, false);
        self.definition_options(|parser, option| {
            match option.text.as_str() {
                "sfunc" | "sfunc1" => transition = Some(parser.support_function()?),
                "stype" | "stype1" => {
                    parser.refuse_word("internal", "an aggregate with a state of type internal")?;
                    state = Some(parser.value_type()?);
                }
                "initcond" | "initcond1" => initial = Some(parser.option_text()?),
                "finalfunc" => finish = Some(parser.support_function()?),
                "finalfunc_extra" => {
                    finish_takes_arguments =
                        !["false", "off", "0"].contains(&&*parser.option_text()?.to_ascii_lowercase());
                }
                "basetype" if parameters.is_none() => parameters = Some(parser.base_type()?),
                hint if HINTS.contains(&hint) => drop(parser.option_text()?),
                other => {
                    return Err(Error::unsupported(format!("aggregate attribute \"{other}\"")).at(option.at));
                }
            }
            Ok(())
        })?;
        let missing = |what| {
            Error::new(SqlState::INVALID_FUNCTION_DEFINITION, format!("aggregate {what} must be specified"))
        };
        Ok(Statement::CreateAggregate(Box::new(CreateAggregate {
            name,
            or_replace,
            state: state.ok_or_else(|| missing("stype"))?,
            transition: transition.ok_or_else(|| missing("sfunc"))?,
            parameters: parameters.ok_or_else(|| missing("input type"))?,
            initial,
            finish,
            finish_takes_arguments,
        })))
    }

    pub(super) fn aggregate_parameters(&mut self) -> Result<Vec<Parameter>> {
        self.expect_punct(b'(')?;
        let is_empty = self.accept_operator("*")? || self.is_word("order")?;
        let parameters = if is_empty { Vec::new() } else { self.list(Self::parameter)? };
        self.refuse_word("order", "a user's ordered-set aggregate")?;
        self.expect_punct(b')')?;
        Ok(parameters)
    }

    /// A function's name, which an option may also give as a string.
    pub(super) fn support_function(&mut self) -> Result<Name> {
        match self.peek()?.kind {
            Kind::String => Ok(Name { at: self.at()?, text: self.string()? }),
            _ => {
                let name = self.called_name()?;
                // PostgreSQL reads a list after the name as a type's modifiers, and ignores it.
                if self.accept_punct(b'(')? {
                    self.list(Self::value_type)?;
                    self.expect_punct(b')')?;
                }
                Ok(name)
            }
        }
    }

    fn base_type(&mut self) -> Result<Vec<Parameter>> {
        let next = self.peek()?;
        if self.slice(next).trim_matches(['\'', '"']).eq_ignore_ascii_case("any") {
            return self.take().map(|_| Vec::new());
        }
        Ok(vec![self.unnamed_parameter()?])
    }

    pub(super) fn unnamed_parameter(&mut self) -> Result<Parameter> {
        Ok(Parameter { mode: ParameterMode::In, name: None, ty: self.value_type()?, default: None })
    }

    /// `(name [= value], …)`. `value` reads what follows the equals sign.
    pub(super) fn definition_options(
        &mut self,
        mut value: impl FnMut(&mut Self, Name) -> Result<()>,
    ) -> Result<()> {
        self.expect_punct(b'(')?;
        loop {
            let name = self.label()?;
            self.accept_operator("=")?;
            value(self, name)?;
            if !self.accept_punct(b',')? {
                return self.expect_punct(b')').map(drop);
            }
        }
    }

    /// A string, or else the tokens up to the end of the option.
    pub(super) fn option_text(&mut self) -> Result<String> {
        if matches!(self.peek()?.kind, Kind::String | Kind::EscapeString | Kind::DollarString) {
            return self.string();
        }
        let (mut text, mut depth) = (String::new(), 0usize);
        loop {
            let token = self.peek()?;
            match token.kind {
                Kind::Punct(b',' | b')') if depth == 0 => return Ok(text),
                Kind::Punct(b'(') => depth += 1,
                Kind::Punct(b')') => depth -= 1,
                Kind::Punct(b';') | Kind::End => return Err(self.unexpected(token)),
                _ => {}
            }
            match token.kind {
                Kind::Quoted => text.push_str(&self.label()?.text),
                _ => {
                    text.push_str(&self.slice(token).to_ascii_lowercase());
                    self.take()?;
                }
            }
        }
    }
}
