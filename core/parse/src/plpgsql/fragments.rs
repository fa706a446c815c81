//! The SQL inside a body: where a fragment ends, which variables it names, and where its result goes.

use super::{
    Compiler, Into, Reference, Source, Sql, SqlId, VariableId, VariableType, limit_rows, takes_variables,
};
use crate::lexer::Kind;
use crate::parser::{self, Dialect};
use orrery_base::{Result, SqlState};
use orrery_types::SqlType;
use std::collections::BTreeSet;
use std::ops::Range;

impl<'a> Compiler<'a> {
    /// Passes the tokens before the first of `ends` that is outside of parentheses.
    pub(super) fn until(&mut self, ends: &[&str]) -> Result<Range<usize>> {
        let (start, mut depth) = (self.position, 0usize);
        while depth > 0 || !self.is_any(ends) {
            match self.peek().kind {
                Kind::Punct(b'(' | b'[') => depth += 1,
                Kind::Punct(b')' | b']') if depth > 0 => depth -= 1,
                Kind::Punct(b';') | Kind::End if depth == 0 => {
                    return Err(self.syntax_error(format!(
                        "missing \"{}\" at end of SQL expression",
                        ends[0].to_ascii_uppercase()
                    )));
                }
                Kind::Punct(b')' | b']' | b';') | Kind::End => {
                    return Err(self.error_near("mismatched parentheses"));
                }
                _ => {}
            }
            self.position += 1;
        }
        if start == self.position {
            Err(self.error_near("missing expression"))
        } else {
            Ok(start..self.position)
        }
    }

    pub(super) fn text_of(&self, tokens: &Range<usize>) -> &'a str {
        self.text.get(self.token(tokens.start).start..self.token(tokens.end - 1).end).unwrap_or_default()
    }

    pub(super) fn expression(&mut self, ends: &[&str]) -> Result<SqlId> {
        let tokens = self.until(ends)?;
        self.expression_of(tokens)
    }

    pub(super) fn expression_of(&mut self, tokens: Range<usize>) -> Result<SqlId> {
        let id = self.fragment("SELECT ", self.text_of(&tokens), tokens)?;
        // A second row is an error.
        self.limit(id, 2);
        Ok(id)
    }

    pub(super) fn limit(&mut self, id: SqlId, row_count: u32) {
        if let Ok(parsed) = &mut self.program.sql[id].parsed {
            limit_rows(parsed, row_count);
        }
    }

    pub(super) fn query(&mut self, end: &str) -> Result<SqlId> {
        let tokens = self.until(&[end])?;
        self.fragment("", self.text_of(&tokens), tokens)
    }

    /// A query, or `EXECUTE text [USING values]`.
    pub(super) fn source(&mut self, end: &str) -> Result<Source> {
        if !self.accept("execute") {
            return self.query(end).map(Source::Static);
        }
        let text = self.expression(&[end, "using"])?;
        let values =
            if self.accept("using") { self.list(|it| it.expression(&[end, ","]))? } else { Vec::new() };
        Ok(Source::Dynamic(text, values))
    }

    /// Parses `text`, which stands for `tokens`, after `prefix`.
    pub(super) fn fragment(&mut self, prefix: &str, text: &str, tokens: Range<usize>) -> Result<SqlId> {
        let (text, at) = (format!("{prefix}{text}"), self.token(tokens.start).at);
        // The routine that folds an aggregate names its functions by id.
        let dialect = if self.function.body.is_resolved() || self.function.is_built_in() {
            Dialect::Stored
        } else {
            Dialect::User
        };
        let parsed = match parser::statement(&text, dialect, Some(self.governor)) {
            Ok(first) => Ok(crate::Parsed { param_count: 0, ..first.parsed(&text, 0, 0) }),
            Err(error)
                if matches!(
                    error.code(),
                    SqlState::FEATURE_NOT_SUPPORTED | SqlState::INSUFFICIENT_PRIVILEGE
                ) =>
            {
                Err(error)
            }
            Err(error) => {
                return Err(crate::moved(error, |position| {
                    at + position.saturating_sub(prefix.len() as u32 + 1)
                }));
            }
        };
        let has_variables = parsed.as_ref().is_ok_and(|it| takes_variables(&it.statement));
        let references = if has_variables { self.references(tokens) } else { Vec::new() };
        self.program.sql.push(Sql { parsed, references, part: Vec::new() });
        Ok(self.program.sql.len() - 1)
    }

    pub(super) fn references(&mut self, tokens: Range<usize>) -> Vec<(Vec<String>, Reference)> {
        let (mut all, mut seen) = (Vec::new(), BTreeSet::new());
        for index in tokens {
            let mut path = self.path_at(index);
            let Some((mut reference, length)) =
                self.resolve(&path).filter(|_| self.text_at(index - 1) != ".")
            else {
                continue;
            };
            path.truncate(length);
            // SQL's grammar takes `$1.a` apart itself.
            if self.token(index).kind == Kind::Param {
                reference.field = None;
                path.truncate(1);
            }
            self.program.variables[reference.variable].is_used = true;
            if seen.insert(path.clone()) {
                all.push((path, reference));
            }
        }
        all
    }

    /// What a dotted name begins with, and how many of its parts that takes.
    pub(super) fn resolve(&self, path: &[String]) -> Option<(Reference, usize)> {
        let first = path.first()?;
        let with_field = |variable, length: usize| {
            let field = path.get(length).cloned();
            let length = length + usize::from(field.is_some());
            (Reference { variable, field }, length)
        };
        self.scopes.iter().rev().find_map(|scope| {
            let own = scope.names.get(first).filter(|it| path.len() == 1 || self.may_be_row(**it));
            let qualified = || scope.names.get(path.get(1).filter(|_| scope.label.as_ref() == Some(first))?);
            own.map(|it| with_field(*it, 1)).or_else(|| qualified().map(|it| with_field(*it, 2)))
        })
    }

    fn may_be_row(&self, variable: VariableId) -> bool {
        match &self.program.variables[variable].ty {
            VariableType::Named(name) => name.named.is_some() || matches!(name.ty, SqlType::Record(_)),
            VariableType::Parameter(place) => {
                matches!(self.function.parameters[*place].ty.plain(), None | Some(SqlType::Record(_)))
            }
            _ => true,
        }
    }

    pub(super) fn variable(&mut self) -> Result<Reference> {
        let path = self.path_at(self.position);
        let Some((reference, length)) = self.resolve(&path) else {
            return Err(if path.is_empty() {
                self.unexpected()
            } else {
                self.syntax_error(format!("\"{}\" is not a known variable", path.join(".")))
            });
        };
        self.program.variables[reference.variable].is_used = true;
        self.position += 2 * length - 1;
        Ok(reference)
    }

    /// A variable that is assigned to.
    pub(super) fn target(&mut self) -> Result<Reference> {
        let (at, reference) = (self.peek().at, self.variable()?);
        let variable = &self.program.variables[reference.variable];
        if variable.is_constant {
            return Err(self
                .error(
                    SqlState::ERROR_IN_ASSIGNMENT,
                    format!("variable \"{}\" is declared CONSTANT", variable.name),
                )
                .moved_to(Some(at)));
        }
        Ok(reference)
    }

    /// What follows INTO.
    pub(super) fn targets_of_into(&mut self) -> Result<Into> {
        let is_strict = self.accept("strict");
        Ok(Into { targets: self.list(Self::target)?, is_strict })
    }
}
