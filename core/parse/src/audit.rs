//! AUDIT, NOAUDIT and REVERT TRANSACTION.

use super::ast::{AuditClass, AuditCommand};
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};

const OF_TABLES: [AuditClass; 2] = [AuditClass::Read, AuditClass::Write];

impl Parser<'_> {
    /// A statement of this kind, whose first word is taken. `None`: it is another.
    pub(super) fn audit_command(&mut self, word: &str) -> Result<Option<AuditCommand>> {
        Ok(Some(match word {
            "revert" if self.accept("transaction")? => AuditCommand::Revert(self.integer()?),
            "audit" if self.accept("retention")? => {
                let days = self.integer()?;
                if !self.accept("day")? {
                    self.expect("days")?;
                }
                AuditCommand::Retention(days)
            }
            "audit" | "noaudit" => self.audit_choice(word == "audit")?,
            _ => return Ok(None),
        }))
    }

    fn audit_choice(&mut self, enables: bool) -> Result<AuditCommand> {
        let at = self.at()?;
        let named = if self.accept("all")? { None } else { Some(self.list(Self::audit_class)?) };
        if !self.accept("on")? {
            let classes = named.unwrap_or_else(|| AuditClass::ALL.into());
            return Ok(AuditCommand::Choose { enables, classes, tables: Vec::new() });
        }
        let classes = named.unwrap_or_else(|| OF_TABLES.into());
        if !classes.iter().all(|it| OF_TABLES.contains(it)) {
            return Err(Error::new(SqlState::SYNTAX_ERROR, "only READ and WRITE are audited by table").at(at));
        }
        self.accept("table")?;
        Ok(AuditCommand::Choose { enables, classes, tables: self.list(Self::table_name)? })
    }

    fn audit_class(&mut self) -> Result<AuditClass> {
        for class in AuditClass::ALL {
            if self.accept(class.name())? {
                return Ok(class);
            }
        }
        let next = self.peek()?;
        Err(self.unexpected(next))
    }
}
