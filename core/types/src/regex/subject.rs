//! The text that an expression is matched against, and the limits of that match.

use orrery_base::{Error, Governor, Result};
use std::cell::{Cell, RefCell};

/// How deep the division of a match may recurse. Each part of a sequence is a level.
const DEPTH_MAX: usize = 10_000;

/// Once a limit is hit, nothing matches any more. So every search unwinds quickly, and [`Subject::finish`] reports the error.
pub struct Subject<'a> {
    /// Places in it are offsets of bytes.
    pub text: &'a str,
    /// Whether the expression has any. If not, whatever its automata match can be divided.
    pub has_back_references: bool,
    governor: &'a Governor,
    depth: Cell<usize>,
    error: RefCell<Option<Error>>,
}

impl<'a> Subject<'a> {
    pub fn new(text: &'a str, has_back_references: bool, governor: &'a Governor) -> Self {
        Subject { text, has_back_references, governor, depth: Cell::new(0), error: RefCell::new(None) }
    }

    /// Counts work. Returns whether the search may go on.
    #[inline]
    pub fn spend(&self, units: usize) -> bool {
        self.error.borrow().is_none() && self.allows(self.governor.spend(units))
    }

    /// Whether the search may keep so many bytes.
    pub fn may_keep(&self, byte_count: usize) -> bool {
        self.allows(self.governor.check_growing(byte_count))
    }

    /// Runs a search one level deeper.
    pub fn nested(&self, search: impl FnOnce() -> bool) -> bool {
        let depth = self.depth.get();
        if depth >= DEPTH_MAX {
            return self.allows(Err(super::invalid("regular expression is too complex")));
        }
        self.depth.set(depth + 1);
        let found = search();
        self.depth.set(depth);
        found
    }

    /// Errors: the limit that stopped the search, if one did.
    pub fn finish(&self) -> Result<()> {
        self.error.borrow().clone().map_or(Ok(()), Err)
    }

    fn allows(&self, outcome: Result<()>) -> bool {
        outcome.map_err(|error| *self.error.borrow_mut() = Some(error)).is_ok()
    }
}
