//! Compiled regular expressions between their uses. One gets faster as it is used, because its DFA grows.

use super::EvalContext;
use orrery_base::{Governor, Result};
use orrery_types::regex::{Options, Regex};
use std::sync::{Mutex, PoisonError};

/// A session keeps so many, of patterns up to so many bytes.
const KEPT_COUNT_MAX: usize = 8;
const KEPT_PATTERN_BYTES_MAX: usize = 1024;

/// The expressions that a session has used last, the latest at the end.
#[derive(Default)]
pub struct RecentRegexes(Mutex<Vec<Compiled>>);

struct Compiled {
    pattern: String,
    options: Options,
    regex: Regex,
}

impl Compiled {
    fn is_of(&self, pattern: &str, options: Options) -> bool {
        self.options == options && self.pattern == pattern
    }
}

/// The expression that a call is using. It is borrowed from the session, so that each thread has one of its own.
pub(super) struct RegexCache<'a> {
    current: Option<Compiled>,
    recent: Option<&'a RecentRegexes>,
    pub(super) governor: &'a Governor,
    is_unicode: bool,
}

impl<'a> RegexCache<'a> {
    /// For a call that has no session at hand.
    pub(super) fn new(governor: &'a Governor, is_unicode: bool) -> Self {
        RegexCache { current: None, recent: None, governor, is_unicode }
    }

    pub(super) fn of(context: &EvalContext<'a>, is_unicode: bool) -> Self {
        let recent = context.running.map(|running| &*running.regexes);
        RegexCache { current: None, recent, governor: context.governor, is_unicode }
    }

    /// Errors: 2201B, 0A000.
    pub(super) fn get(&mut self, pattern: &str, options: Options) -> Result<&Regex> {
        let options = Options { is_unicode: self.is_unicode, ..options };
        if self.current.as_ref().is_some_and(|current| !current.is_of(pattern, options)) {
            self.give_back();
        }
        match &mut self.current {
            Some(current) => Ok(&current.regex),
            vacant => {
                let compiled = match self.recent.and_then(|recent| recent.take(pattern, options)) {
                    Some(compiled) => compiled,
                    None => {
                        self.governor.spend(100 * pattern.len())?;
                        Compiled {
                            pattern: pattern.to_owned(),
                            options,
                            regex: Regex::new(pattern, options)?,
                        }
                    }
                };
                Ok(&vacant.insert(compiled).regex)
            }
        }
    }

    fn give_back(&mut self) {
        if let Some((current, recent)) = self.current.take().zip(self.recent) {
            recent.keep(current);
        }
    }
}

impl Drop for RegexCache<'_> {
    fn drop(&mut self) {
        self.give_back();
    }
}

impl RecentRegexes {
    fn take(&self, pattern: &str, options: Options) -> Option<Compiled> {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let place = kept.iter().rposition(|compiled| compiled.is_of(pattern, options))?;
        Some(kept.remove(place))
    }

    fn keep(&self, compiled: Compiled) {
        if compiled.pattern.len() > KEPT_PATTERN_BYTES_MAX || compiled.regex.is_large() {
            return;
        }
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if kept.len() == KEPT_COUNT_MAX {
            kept.remove(0);
        }
        kept.push(compiled);
    }
}
