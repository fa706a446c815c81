//! Blocks: labels, declarations and exception handlers.

use super::{Compiler, Handlers, Op, Variable, VariableType};
use crate::ast::{Name, NamedType, TypeName};
use crate::lexer::Kind;
use crate::parser::Parser;
use orrery_base::{Result, SqlState};
use orrery_types::{SqlType, names};

impl Compiler<'_> {
    pub(super) fn label(&mut self) -> Result<Option<String>> {
        if !self.accept("<<") {
            return Ok(None);
        }
        let label = self.name()?;
        self.expect(">>").map(|()| Some(label))
    }

    /// The optional label after END. It closes the scope.
    pub(super) fn end_label(&mut self) -> Result<()> {
        if let Some(end) = self.name_at(self.position) {
            match self.scope().label.clone() {
                None => {
                    return Err(
                        self.syntax_error(format!("end label \"{end}\" specified for unlabeled block"))
                    );
                }
                Some(own) if own != end => {
                    return Err(self
                        .syntax_error(format!("end label \"{end}\" differs from block's label \"{own}\"")));
                }
                Some(_) => self.position += 1,
            }
        }
        self.close_scope();
        Ok(())
    }

    pub(super) fn block(&mut self, label: Option<String>) -> Result<()> {
        self.open_scope(label);
        while self.accept("declare") {
            while !self.is_any(&["begin", "declare"]) {
                self.declaration()?;
            }
        }
        self.begin_statement("during statement block entry");
        self.expect("begin")?;
        // Whether it has handlers is known only at its end. Without any, the entry costs no subtransaction.
        let entry = self.emit(Op::BeginProtected(Handlers::default()));
        self.depth += 1;
        self.statements()?;
        self.emit_exit();
        if self.accept("exception") {
            self.program.code[entry].op = Op::BeginProtected(self.handlers()?);
        }
        self.expect("end")?;
        self.end_label()
    }

    fn emit_exit(&mut self) {
        let jump = self.emit_jump(None);
        self.scope().exits.push(jump);
    }

    fn handlers(&mut self) -> Result<Handlers> {
        let mut handlers = Handlers { all: Vec::new(), sqlstate: self.program.variables.len() };
        for name in ["sqlstate", "sqlerrm"] {
            self.declare(Variable {
                is_constant: true,
                ..Variable::new(name, VariableType::Named(SqlType::Text.into()))
            });
        }
        while handlers.all.is_empty() || self.is("when") {
            self.expect("when")?;
            let mut conditions = Vec::new();
            while conditions.is_empty() || self.accept("or") {
                match self.accept("others") {
                    true => conditions.push(None),
                    false => {
                        conditions.extend(super::condition_codes(&self.condition()?)?.into_iter().map(Some))
                    }
                }
            }
            self.expect("then")?;
            handlers.all.push((conditions, self.here().address));
            self.statements()?;
            self.emit_exit();
        }
        Ok(handlers)
    }

    fn declaration(&mut self) -> Result<()> {
        self.begin_statement("during statement block local variable initialization");
        if self.name_at(self.position).is_some_and(|name| self.scope().names.contains_key(&name)) {
            return Err(self.error_near("duplicate declaration"));
        }
        let name = self.name()?;
        if self.is("alias") && self.is_at(self.position + 1, "for") {
            self.position += 2;
            let variable = self.variable()?.variable;
            self.scope().names.insert(name, variable);
        } else if self.is_any(&["no", "scroll", "cursor"]) {
            self.cursor_declaration(&name)?;
        } else {
            self.variable_declaration(&name)?;
        }
        self.expect(";")
    }

    fn variable_declaration(&mut self, name: &str) -> Result<()> {
        let is_constant = self.accept("constant");
        let ty = self.variable_type(&[";", ":=", "=", "default", "not", "collate"])?;
        let collation = self.accept("collate").then(|| self.name()).transpose()?;
        let not_null = self.accept("not");
        if not_null {
            self.expect("null")?;
        }
        let has_default = self.accept(":=") || self.accept("=") || self.accept("default");
        if not_null && !has_default {
            let message =
                format!("variable \"{name}\" must have a default value, since it's declared NOT NULL");
            return Err(self.error(SqlState::NULL_VALUE_NOT_ALLOWED, message));
        }
        let default = has_default.then(|| self.expression(&[";"])).transpose()?;
        let variable = self.declare(Variable { collation, is_constant, not_null, ..Variable::new(name, ty) });
        self.emit(Op::Initialize(variable, default));
        Ok(())
    }

    pub(super) fn variable_type(&mut self, ends: &[&str]) -> Result<VariableType> {
        let (path, at) = (self.path_at(self.position), self.peek().at);
        let tokens = self.until(ends)?;
        let has_suffix = |word| {
            tokens.len() == 2 * path.len() + 1
                && self.is_at(tokens.end - 2, "%")
                && self.is_at(tokens.end - 1, word)
        };
        if has_suffix("type")
            && let Some((reference, _)) = self.resolve(&path)
        {
            return Ok(VariableType::Like(reference));
        }
        if has_suffix("rowtype") {
            let text = if let [.., schema, table] = &path[..] {
                names::written(schema, table)
            } else {
                path.concat()
            };
            let named = NamedType::new(Name { text, at: 0 }, false);
            return Ok(VariableType::Named(TypeName { ty: SqlType::Unknown, named: Some(Box::new(named)) }));
        }
        type_name(self.text_of(&tokens)).map_err(|error| error.shifted(at - 1))
    }
}

pub(super) fn type_name(text: &str) -> Result<VariableType> {
    let mut parser = Parser::new(text);
    let (ty, next) = (parser.value_type()?, parser.peek()?);
    if next.kind == Kind::End { Ok(VariableType::Named(ty)) } else { Err(parser.unexpected(next)) }
}
