//! What is said to self-tuning.

/// Plans and decisions go by their numbers in `orrery.plans` and `orrery.decisions`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TuningCommand {
    /// TUNE
    Tune,
    /// PIN PLAN n
    Pin(u64),
    /// UNPIN PLAN n
    Unpin(u64),
    /// REPLAY DECISION n
    Replay(u64),
    /// REVERT DECISION n
    Revert(u64),
}

impl TuningCommand {
    pub fn tag(self) -> &'static str {
        match self {
            TuningCommand::Tune => "TUNE",
            TuningCommand::Pin(_) => "PIN PLAN",
            TuningCommand::Unpin(_) => "UNPIN PLAN",
            TuningCommand::Replay(_) => "REPLAY DECISION",
            TuningCommand::Revert(_) => "REVERT DECISION",
        }
    }
}
