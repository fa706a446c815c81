//! Cursor declarations, OPEN, FETCH, MOVE and CLOSE.

use super::{BoundCursor, Compiler, Direction, Op, Reference, Source, Variable, VariableId};
use crate::ast::FetchStep;
use orrery_base::{Result, SqlState};

impl Compiler<'_> {
    fn scroll(&mut self) -> Result<Option<bool>> {
        if self.accept("no") {
            self.expect("scroll").map(|()| Some(false))
        } else {
            Ok(self.accept("scroll").then_some(true))
        }
    }

    pub(super) fn cursor_declaration(&mut self, name: &str) -> Result<()> {
        let (scroll, mut arguments) = (self.scroll()?, Vec::new());
        self.expect("cursor")?;
        self.open_scope(Some(name.to_owned()));
        if self.accept("(") {
            arguments = self.list(|it| {
                let (name, ty) = (it.name()?, it.variable_type(&[")", ","])?);
                Ok(it.declare(Variable::new(&name, ty)))
            })?;
            self.expect(")")?;
        }
        self.expect_one(&[("for", ()), ("is", ())])?;
        let cursor = Some(BoundCursor { arguments, query: self.query(";")?, scroll });
        self.close_scope();
        let variable =
            self.declare(Variable { cursor, ..Variable::new(name, super::blocks::type_name("refcursor")?) });
        self.emit(Op::Initialize(variable, None));
        Ok(())
    }

    fn cursor(&mut self) -> Result<VariableId> {
        match self.variable()? {
            Reference { variable, field: None } => Ok(variable),
            _ => Err(self.error(SqlState::DATATYPE_MISMATCH, "cursor variable must be a simple variable")),
        }
    }

    pub(super) fn open(&mut self) -> Result<()> {
        let cursor = self.cursor()?;
        let (source, scroll) = match self.program.variables[cursor].cursor.clone() {
            Some(bound) => self
                .cursor_arguments(cursor, &bound.arguments)
                .map(|()| (Source::Static(bound.query), bound.scroll))?,
            None => {
                let scroll = self.scroll()?;
                self.expect("for")?;
                (self.source(";")?, scroll)
            }
        };
        self.emit(Op::Open { cursor, source, scroll });
        Ok(())
    }

    fn cursor_arguments(&mut self, cursor: VariableId, arguments: &[VariableId]) -> Result<()> {
        let cursor = format!("cursor \"{}\"", self.program.variables[cursor].name);
        if self.accept("(") == arguments.is_empty() {
            return Err(self.syntax_error(format!(
                "{cursor} has {}arguments",
                if arguments.is_empty() { "no " } else { "" }
            )));
        }
        let mut given = Vec::new();
        for &(mut argument) in arguments {
            if self.is_at(self.position + 1, ":=") {
                let name = self.name()?;
                let named = arguments.iter().find(|it| self.program.variables[**it].name == name);
                argument = *named
                    .ok_or_else(|| self.syntax_error(format!("{cursor} has no argument named \"{name}\"")))?;
                self.position += 1;
            }
            if given.contains(&argument) {
                let name = &self.program.variables[argument].name;
                return Err(self.syntax_error(format!(
                    "value for parameter \"{name}\" of {cursor} specified more than once"
                )));
            }
            given.push(argument);
            let value = self.expression(&[")", ","])?;
            self.emit(Op::Assign(Reference::whole(argument), value));
            let (next, mistake) =
                if given.len() == arguments.len() { (")", "too many") } else { (",", "not enough") };
            if !self.accept(next) {
                return Err(self.syntax_error(format!("{mistake} arguments for {cursor}")));
            }
        }
        Ok(())
    }

    pub(super) fn fetch(&mut self, has_targets: bool) -> Result<()> {
        let (direction, is_one_row) = self.direction()?;
        let _optional = self.accept("from") || self.accept("in");
        let (cursor, mut targets) = (self.cursor()?, Vec::new());
        if has_targets {
            if !is_one_row {
                return Err(self
                    .error(SqlState::FEATURE_NOT_SUPPORTED, "FETCH statement cannot return multiple rows"));
            }
            self.expect("into")?;
            targets = self.list(Self::target)?;
        }
        self.emit(Op::Fetch { cursor, direction, targets });
        Ok(())
    }

    /// Also returns whether it gives at most one row.
    fn direction(&mut self) -> Result<(Direction, bool)> {
        use FetchStep::{Absolute, Backward, Forward, Relative};
        type Step = fn(i64) -> FetchStep;
        let ends = ["from", "in"];
        if let Some(step) = self.accept_one(&[
            ("next", Forward(1)),
            ("prior", Backward(1)),
            ("first", Absolute(1)),
            ("last", Absolute(-1)),
        ]) {
            return Ok((Direction::Fixed(step), true));
        }
        if let Some(step) = self.accept_one(&[("absolute", Absolute as Step), ("relative", Relative)]) {
            return Ok((Direction::Counted(step, self.expression(&ends)?), true));
        }
        let written = self.accept_one(&[("forward", Forward as Step), ("backward", Backward)]);
        let step = written.unwrap_or(Forward);
        Ok(if self.accept("all") {
            (Direction::Fixed(step(i64::MAX)), false)
        } else if self.is_any(&ends) || written.is_none() && self.name_at(self.position).is_some() {
            (Direction::Fixed(step(1)), true)
        } else {
            (Direction::Counted(step, self.expression(&ends)?), false)
        })
    }

    pub(super) fn close(&mut self) -> Result<()> {
        let cursor = self.cursor()?;
        self.emit(Op::Close(cursor));
        Ok(())
    }
}
