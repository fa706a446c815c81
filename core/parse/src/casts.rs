//! CREATE CAST and DROP CAST.

use crate::ast::{CastStatement, CastTypes, RoutineKind, Statement};
use crate::parser::Parser;
use orrery_base::Result;
use orrery_types::CastContext;

impl Parser<'_> {
    /// What follows CREATE CAST.
    pub(super) fn create_cast(&mut self) -> Result<Statement> {
        let types = self.cast_types()?;
        self.refuse_word("without", "a cast WITHOUT FUNCTION")?;
        self.expect("with")?;
        let function = if self.accept("inout")? {
            None
        } else {
            self.expect("function")?;
            Some(self.named_function(RoutineKind::Function)?)
        };
        let context = match () {
            () if self.accept_all(&["as", "implicit"])? => CastContext::Implicit,
            () if self.accept_all(&["as", "assignment"])? => CastContext::Assignment,
            () => CastContext::Explicit,
        };
        Ok(Statement::Cast(Box::new(CastStatement::Create { types, function, context })))
    }

    /// What follows DROP CAST.
    pub(super) fn drop_cast(&mut self) -> Result<Statement> {
        let if_exists = self.accept_all(&["if", "exists"])?;
        let types = self.cast_types()?;
        Ok(Statement::Cast(Box::new(CastStatement::Drop {
            types,
            if_exists,
            cascade: self.drop_behavior()?,
        })))
    }

    pub(super) fn cast_types(&mut self) -> Result<CastTypes> {
        self.expect_punct(b'(')?;
        let source = self.any_type_name()?;
        self.expect("as")?;
        let target = self.any_type_name()?;
        self.expect_punct(b')')?;
        Ok(CastTypes { source, target })
    }
}
