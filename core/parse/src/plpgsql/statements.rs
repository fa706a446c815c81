//! Statements: assignments, conditionals, RETURN and SQL commands.

use super::{Compiler, Op, Reference, Source, SqlId, Variable, VariableType};
use crate::ast::{ExprKind, Statement};
use crate::lexer::Kind;
use crate::parser::Parser;
use orrery_base::{Result, SqlState, limits};

type Rule = fn(&mut Compiler<'_>) -> Result<()>;

/// By their first word: how an error's context names them, and what compiles the rest.
const STATEMENTS: [(&str, (&str, Rule)); 17] = [
    ("if", ("at IF", |it| it.conditional())),
    ("case", ("at CASE", |it| it.case())),
    ("exit", ("at EXIT", |it| it.exit(true))),
    ("continue", ("at CONTINUE", |it| it.exit(false))),
    ("return", ("at RETURN", |it| it.return_statement())),
    ("raise", ("at RAISE", |it| it.raise())),
    ("assert", ("at ASSERT", |it| it.assert())),
    ("get", ("at GET DIAGNOSTICS", |it| it.get_diagnostics())),
    ("perform", ("at PERFORM", |it| it.perform())),
    ("execute", ("at EXECUTE", |it| it.execute())),
    ("open", ("at OPEN", |it| it.open())),
    ("fetch", ("at FETCH", |it| it.fetch(true))),
    ("move", ("at MOVE", |it| it.fetch(false))),
    ("close", ("at CLOSE", |it| it.close())),
    ("commit", ("at COMMIT", |it| it.end_transaction(true))),
    ("rollback", ("at ROLLBACK", |it| it.end_transaction(false))),
    ("null", ("", |_| Ok(()))),
];

impl Compiler<'_> {
    pub(super) fn begin_statement(&mut self, kind: &'static str) {
        self.statement = (self.tokens[self.position].1, kind);
    }

    pub(super) fn statements(&mut self) -> Result<()> {
        if self.nesting >= limits::NESTING_DEPTH_MAX {
            return Err(self.error(SqlState::STATEMENT_TOO_COMPLEX, "statement is nested too deeply"));
        }
        let enclosing = self.statement;
        self.nesting += 1;
        while !self.is_any(&["end", "else", "elsif", "elseif", "when", "exception"]) || self.is_assignment() {
            self.statement()?;
            self.expect(";")?;
        }
        self.nesting -= 1;
        self.statement = enclosing;
        Ok(())
    }

    fn is_assignment(&self) -> bool {
        matches!(self.text_at(self.position + 1), ":=" | "=" | "[" | ".")
    }

    fn statement(&mut self) -> Result<()> {
        let label = self.label()?;
        self.begin_statement("at assignment");
        if self.is_assignment() {
            return self.assignment();
        }
        if self.is_any(&["loop", "while", "for", "foreach"]) {
            return self.loop_statement(label);
        }
        if label.is_some() || self.is_any(&["declare", "begin"]) {
            return self.block(label);
        }
        let (kind, rule) =
            self.accept_one(&STATEMENTS).unwrap_or(("at SQL statement", |it| it.sql_statement()));
        self.statement.1 = kind;
        rule(self)
    }

    fn assignment(&mut self) -> Result<()> {
        let (start, target) = (self.position, self.target()?);
        let steps = if self.is_any(&["[", "."]) { Some(self.until(&[":=", "="])?) } else { None };
        self.expect_assignment()?;
        let value = self.expression(&[";"])?;
        if let Some(steps) = steps {
            let parsed = Parser::new(&format!("t{}", self.text_of(&steps))).assigned_column();
            self.program.sql[value].part =
                parsed.map_err(|error| error.shifted(self.token(steps.start).at - 2))?.1;
            self.program.sql[value].references = self.references(start..self.position);
        }
        self.emit(Op::Assign(target, value));
        Ok(())
    }

    /// `THEN statements`. Returns the jump to the end of the conditional.
    fn branch(&mut self, condition: SqlId) -> Result<usize> {
        self.expect("then")?;
        let skip = self.emit_jump(Some((condition, false)));
        self.statements()?;
        let end = self.emit_jump(None);
        self.patch(skip);
        Ok(end)
    }

    fn end_branches(&mut self, jumps: Vec<usize>, word: &str) -> Result<()> {
        if self.accept("else") {
            self.statements()?;
        }
        jumps.into_iter().for_each(|jump| self.patch(jump));
        self.expect("end")?;
        self.expect(word)
    }

    fn conditional(&mut self) -> Result<()> {
        let mut jumps = Vec::new();
        while jumps.is_empty() || self.accept("elsif") || self.accept("elseif") {
            let condition = self.expression(&["then"])?;
            jumps.push(self.branch(condition)?);
        }
        self.end_branches(jumps, "if")
    }

    fn case(&mut self) -> Result<()> {
        const OPERAND: &str = "CASE operand";
        let (mut operand, mut jumps) = (None, Vec::new());
        if !self.is("when") {
            let value = self.expression(&["when"])?;
            let variable = Reference::whole(self.declare(Variable::new(OPERAND, VariableType::OfValue)));
            self.emit(Op::Assign(variable.clone(), value));
            operand = Some((vec![OPERAND.to_owned()], variable));
        }
        while jumps.is_empty() || self.is("when") {
            self.expect("when")?;
            let tokens = self.until(&["then"])?;
            let condition = match operand {
                Some(_) => self.fragment(
                    &format!("SELECT \"{OPERAND}\" IN ("),
                    &format!("{})", self.text_of(&tokens)),
                    tokens,
                )?,
                None => self.expression_of(tokens)?,
            };
            self.program.sql[condition].references.extend(operand.clone());
            jumps.push(self.branch(condition)?);
        }
        if !self.is("else") {
            self.emit(Op::CaseNotFound);
        }
        self.end_branches(jumps, "case")
    }

    fn return_statement(&mut self) -> Result<()> {
        let function = self.function;
        let is_variable = self.resolve(&self.path_at(self.position)).is_some() && !function.is_set;
        let word = if is_variable {
            None
        } else {
            self.accept_one(&[("next", "at RETURN NEXT"), ("query", "at RETURN QUERY")])
        };
        self.statement.1 = word.unwrap_or("at RETURN");
        let shown = &self.statement.1["at ".len()..];
        if word.is_some() && !function.is_set {
            return Err(self
                .error(SqlState::DATATYPE_MISMATCH, format!("cannot use {shown} in a non-SETOF function")));
        }
        if shown == "RETURN QUERY" {
            let source = self.source(";")?;
            self.emit(Op::ReturnQuery(source));
            return Ok(());
        }
        let refusals = [
            (function.is_set && word.is_none(), "function returning set"),
            (function.is_procedure && function.id != 0, "a procedure"),
            (function.returns_void(), "function returning void"),
            (!function.outputs().is_empty(), "function with OUT parameters"),
        ];
        let value = match refusals.into_iter().find(|it| it.0) {
            None => Some(self.expression(&[";"])?),
            Some(_) if self.is(";") => None,
            Some((_, place)) => {
                return Err(self.error(
                    SqlState::DATATYPE_MISMATCH,
                    format!("{shown} cannot have a parameter in {place}"),
                ));
            }
        };
        self.emit(if word.is_some() { Op::ReturnNext(value) } else { Op::Return(value) });
        Ok(())
    }

    fn perform(&mut self) -> Result<()> {
        let tokens = if self.is(";") { self.position..self.position } else { self.until(&[";"])? };
        let query = self.fragment("SELECT ", self.text_of(&tokens), tokens)?;
        self.emit(Op::Perform(query));
        Ok(())
    }

    fn execute(&mut self) -> Result<()> {
        let (text, mut into, mut values) = (self.expression(&[";", "into", "using"])?, None, Vec::new());
        loop {
            if into.is_none() && self.accept("into") {
                into = Some(self.targets_of_into()?);
            } else if values.is_empty() && self.accept("using") {
                values = self.list(|it| it.expression(&[";", ",", "into"]))?;
            } else {
                self.emit(Op::Execute { source: Source::Dynamic(text, values), into, cursor: None });
                return Ok(());
            }
        }
    }

    fn end_transaction(&mut self, commits: bool) -> Result<()> {
        let has_option = self.accept("and");
        let chain = has_option && !self.accept("no");
        self.emit(Op::EndTransaction { commits, chain });
        if has_option { self.expect("chain") } else { Ok(()) }
    }

    /// Any other statement is SQL's. It may have an INTO clause anywhere.
    fn sql_statement(&mut self) -> Result<()> {
        let (start, mut into, mut clause, mut cursor, mut open_blocks) =
            (self.position, None, 0..0, None, 0usize);
        while !self.is(";") || open_blocks > 0 {
            let follows = |word| self.is_at(self.position - 1, word);
            if self.peek().kind == Kind::End {
                return Err(self.error_near("unexpected end of function definition"));
            } else if self.is("into") && !follows("insert") && !follows("merge") {
                if into.is_some() {
                    return Err(self.error_near("INTO specified more than once"));
                }
                clause.start = self.position;
                self.position += 1;
                into = Some(self.targets_of_into()?);
                clause.end = self.position;
                continue;
            } else if self.is("of") && follows("current") {
                cursor = self.resolve(&self.path_at(self.position + 1)).map(|it| it.0.variable);
            } else if self.is("atomic") && follows("begin") || self.is("case") && open_blocks > 0 {
                open_blocks += 1;
            } else if self.is("end") {
                open_blocks = open_blocks.saturating_sub(1);
            }
            self.position += 1;
        }
        let mut text = self.text_of(&(start..self.position)).to_owned();
        if into.is_some() {
            // Blanks keep the positions of errors.
            let (offset, removed) =
                (self.token(clause.start).start - self.token(start).start, self.text_of(&clause));
            text.replace_range(offset..offset + removed.len(), &" ".repeat(removed.chars().count()));
        }
        let id = self.fragment("", &text, start..self.position)?;
        if let Some(into) = &into {
            self.limit(id, 1 + u32::from(into.is_strict));
            // A target is no parameter: a `record` there changes its type from run to run.
            self.program.sql[id].references =
                [self.references(start..clause.start), self.references(clause.end..self.position)].concat();
        }
        let op = self.call(id).unwrap_or(Op::Execute { source: Source::Static(id), into, cursor });
        self.emit(op);
        Ok(())
    }

    fn call(&mut self, id: SqlId) -> Option<Op> {
        let Statement::Call(call) = &*self.program.sql[id].parsed.as_ref().ok()?.statement else {
            return None;
        };
        let variable = |arg: &crate::ast::Expr| {
            let path: Vec<String> = match &arg.kind {
                ExprKind::Column { table, name } => {
                    table.iter().chain([name]).map(|it| it.text.clone()).collect()
                }
                ExprKind::Param(number) => vec![format!("${number}")],
                _ => return None,
            };
            self.resolve(&path).map(|it| it.0).filter(|it| !self.program.variables[it.variable].is_constant)
        };
        let op = Op::Call(id, call.args.iter().map(variable).collect());
        self.statement.1 = "at CALL";
        Some(op)
    }
}
