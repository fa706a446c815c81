//! LOOP, WHILE, FOR, FOREACH, EXIT and CONTINUE.

use super::{Compiler, LoopSource, Op, Reference, Source};
use orrery_base::Result;
use orrery_types::SqlType;

impl Compiler<'_> {
    pub(super) fn loop_statement(&mut self, label: Option<String>) -> Result<()> {
        self.open_scope(label);
        self.statement.1 = "at LOOP";
        let mut next = self.here();
        if self.accept("while") {
            self.statement.1 = "at WHILE";
            let condition = self.expression(&["loop"])?;
            let exit = self.emit_jump(Some((condition, false)));
            self.scope().exits.push(exit);
        } else if let Some(is_for) = self.accept_one(&[("for", true), ("foreach", false)]) {
            let (source, targets) = if is_for { self.for_head()? } else { self.foreach_head()? };
            self.emit(Op::BeginLoop(source));
            self.depth += 1;
            next = self.here();
            let exit = self.emit(Op::Next { targets, end: next });
            self.scope().exits.push(exit);
        }
        self.scope().next = Some(next);
        self.expect("loop")?;
        self.statements()?;
        self.emit(Op::Jump { condition: None, to: next });
        self.expect("end")?;
        self.expect("loop")?;
        self.end_label()
    }

    /// Only what follows IN tells whether the loop declares its variable.
    fn for_head(&mut self) -> Result<(LoopSource, Vec<Reference>)> {
        let names = self.until(&["in"])?;
        self.position += 1;
        let source = self.for_source()?;
        let end = std::mem::replace(&mut self.position, names.start);
        let targets = if let LoopSource::Query(_) = source {
            self.list(Self::target)?
        } else {
            let name = self.name()?;
            let ty = if let LoopSource::Cursor(_) = source { SqlType::Record(0) } else { SqlType::Int4 };
            vec![Reference::whole(self.declare_plain(&name, ty))]
        };
        self.expect("in")?;
        self.position = end;
        Ok((source, targets))
    }

    fn for_source(&mut self) -> Result<LoopSource> {
        if self.is("execute") {
            self.statement.1 = "at FOR over EXECUTE statement";
            return self.source("loop").map(LoopSource::Query);
        }
        if let Some((Reference { variable, .. }, _)) = self.resolve(&self.path_at(self.position))
            && self.program.variables[variable].cursor.is_some()
        {
            self.statement.1 = "at FOR over cursor";
            return self.open().map(|()| LoopSource::Cursor(variable));
        }
        let is_reverse = self.accept("reverse");
        let first = self.until(&["loop", ".."])?;
        if !is_reverse && self.is("loop") {
            self.statement.1 = "at FOR over SELECT rows";
            return Ok(LoopSource::Query(Source::Static(self.fragment("", self.text_of(&first), first)?)));
        }
        self.statement.1 = "at FOR with integer loop variable";
        self.expect("..")?;
        let (from, to) = (self.expression_of(first)?, self.expression(&["loop", "by"])?);
        let step = self.accept("by").then(|| self.expression(&["loop"])).transpose()?;
        Ok(LoopSource::Range { from, to, step, is_reverse })
    }

    fn foreach_head(&mut self) -> Result<(LoopSource, Vec<Reference>)> {
        self.statement.1 = "at FOREACH over array";
        let (targets, mut slice) = (self.list(Self::target)?, 0);
        if self.accept("slice") {
            slice = self.text_at(self.position).parse().map_err(|_| self.unexpected())?;
            self.position += 1;
        }
        self.expect("in")?;
        self.expect("array")?;
        Ok((LoopSource::Array(self.expression(&["loop"])?, slice), targets))
    }

    pub(super) fn exit(&mut self, is_exit: bool) -> Result<()> {
        let label = if self.is_any(&[";", "when"]) { None } else { Some(self.name()?) };
        let found = self
            .scopes
            .iter()
            .rposition(|it| if label.is_some() { it.label == label } else { it.next.is_some() });
        let Some(scope) = found.filter(|it| is_exit || self.scopes[*it].next.is_some()) else {
            return Err(self.syntax_error(match (label, found) {
                (Some(label), Some(_)) => format!("block label \"{label}\" cannot be used in CONTINUE"),
                (Some(label), None) => format!(
                    "there is no label \"{label}\" attached to any block or loop enclosing this statement"
                ),
                (None, _) if is_exit => {
                    "EXIT cannot be used outside a loop, unless it has a label".to_owned()
                }
                (None, _) => "CONTINUE cannot be used outside a loop".to_owned(),
            }));
        };
        let condition = if self.accept("when") { Some((self.expression(&[";"])?, true)) } else { None };
        let jump = self.emit(Op::Jump { condition, to: self.scopes[scope].next.unwrap_or(self.here()) });
        if is_exit {
            // Leaving the function's own scope is leaving its outermost block.
            self.scopes[scope.max(1)].exits.push(jump);
        }
        Ok(())
    }
}
