//! TUNE, PIN PLAN, UNPIN PLAN, REPLAY DECISION, REVERT DECISION.

use super::ast::TuningCommand;
use super::parser::Parser;
use orrery_base::Result;

impl Parser<'_> {
    /// A statement of this kind, whose first word is taken. `None`: it is another.
    pub(super) fn tuning_command(&mut self, word: &str) -> Result<Option<TuningCommand>> {
        Ok(Some(match word {
            "tune" => TuningCommand::Tune,
            "pin" => TuningCommand::Pin(self.numbered("plan")?),
            "unpin" => TuningCommand::Unpin(self.numbered("plan")?),
            "replay" => TuningCommand::Replay(self.numbered("decision")?),
            "revert" => TuningCommand::Revert(self.numbered("decision")?),
            _ => return Ok(None),
        }))
    }

    fn numbered(&mut self, what: &str) -> Result<u64> {
        self.expect(what)?;
        let token = self.peek()?;
        u64::try_from(self.integer()?).map_err(|_| self.unexpected(token))
    }
}
