//! CREATE OPERATOR, and the names of operators.

use crate::ast::{CreateOperator, Name, OperatorLookup, Parameter, Statement};
use crate::lexer::Kind;
use crate::parser::{Dialect, Parser};
use orrery_base::{Error, Result, SqlState};

impl Parser<'_> {
    /// Takes OPERATOR, unless it begins OPERATOR CLASS or OPERATOR FAMILY.
    pub(super) fn operator_word(&mut self) -> Result<bool> {
        Ok(self.is_word("operator")?
            && !self.is_word_at(1, "class")?
            && !self.is_word_at(1, "family")?
            && self.accept("operator")?)
    }

    /// What follows CREATE OPERATOR.
    pub(super) fn create_operator(&mut self) -> Result<Statement> {
        let name = self.operator_name()?;
        let (mut function, mut left, mut right) = (None, None, None);
        self.definition_options(|parser, option| {
            match option.text.as_str() {
                "function" | "procedure" => function = Some(parser.support_function()?),
                "leftarg" => left = Some(parser.unnamed_parameter()?),
                "rightarg" => right = Some(parser.unnamed_parameter()?),
                // These are hints for PostgreSQL's planner.
                "commutator" | "negator" | "restrict" | "join" | "hashes" | "merges" => {
                    drop(parser.option_text()?)
                }
                other => {
                    return Err(Error::unsupported(format!("operator attribute \"{other}\"")).at(option.at));
                }
            }
            Ok(())
        })?;
        let missing = |what| {
            Error::new(SqlState::INVALID_FUNCTION_DEFINITION, format!("operator {what} must be specified"))
        };
        let function = function.ok_or_else(|| missing("function"))?;
        let right = right.ok_or_else(|| missing("right argument type"))?;
        Ok(Statement::CreateOperator(Box::new(CreateOperator {
            name,
            function,
            operands: left.into_iter().chain([right]).collect(),
        })))
    }

    /// `[schema.]symbol`
    pub(super) fn operator_name(&mut self) -> Result<Name> {
        let at = self.at()?;
        let (schema, symbol) = self.schema_and_symbol()?;
        Ok(Name { text: schema.map(|it| orrery_types::names::written(&it, &symbol)).unwrap_or(symbol), at })
    }

    /// The parentheses after OPERATOR in an expression.
    pub(super) fn qualified_operator(&mut self) -> Result<(String, OperatorLookup)> {
        self.expect_punct(b'(')?;
        let (schema, symbol) = self.schema_and_symbol()?;
        self.expect_punct(b')')?;
        let lookup = match schema {
            Some(schema) if schema == "pg_catalog" => OperatorLookup::BuiltIn,
            Some(schema) => OperatorLookup::Schema(schema.into()),
            None => self.operator_lookup(),
        };
        Ok((symbol, lookup))
    }

    /// A stored definition names users' operators by id, so a later one cannot capture its symbols.
    pub(super) fn operator_lookup(&self) -> OperatorLookup {
        match self.dialect {
            Dialect::User if self.has_builtin_hint => OperatorLookup::OfOperands,
            Dialect::User => OperatorLookup::Path,
            Dialect::Stored | Dialect::Annotated => OperatorLookup::BuiltIn,
        }
    }

    fn schema_and_symbol(&mut self) -> Result<(Option<String>, String)> {
        let mut schema = None;
        if matches!(self.peek()?.kind, Kind::Word | Kind::Quoted) {
            schema = Some(self.label()?.text);
            self.expect_punct(b'.')?;
        }
        let token = self.take()?;
        match self.slice(token) {
            "!=" => Ok((schema, "<>".to_owned())),
            symbol if token.kind == Kind::Operator && symbol != "=>" || symbol == "?" => {
                Ok((schema, self.whole_symbol(token)?))
            }
            _ => Err(self.unexpected(token)),
        }
    }

    /// `(left, right)`, where NONE is the left side of a prefix operator.
    pub(super) fn operand_types(&mut self) -> Result<Vec<Parameter>> {
        self.expect_punct(b'(')?;
        let left = if self.accept("none")? { None } else { Some(self.unnamed_parameter()?) };
        self.expect_punct(b',')?;
        let right = self.unnamed_parameter()?;
        self.expect_punct(b')')?;
        Ok(left.into_iter().chain([right]).collect())
    }
}
