//! What the readers of one set of files have assumed, on its way to the session.

use crate::text::error::in_sql;
use orrery_base::task::lock;
use orrery_plan::external::Reporter;
use std::collections::BTreeSet;
use std::sync::Mutex;

/// A set of thousands of files may have something to say of each.
const NOTICE_COUNT_MAX: usize = 100;

#[derive(Default)]
pub(crate) struct Notices {
    state: Mutex<State>,
}

impl std::fmt::Debug for Notices {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Notices")
    }
}

#[derive(Default)]
struct State {
    known: BTreeSet<String>,
    unsent: Vec<String>,
    reporter: Option<Reporter>,
}

impl Notices {
    /// Takes notes in the words of `orrery import`. One that holds for several files is sent for the first.
    pub(crate) fn add(&self, path: &str, notes: impl IntoIterator<Item = String>) {
        let mut state = lock(&self.state);
        for note in notes {
            let notice = match state.known.len() {
                ..NOTICE_COUNT_MAX => format!("{path}: {}", in_sql(&note)),
                NOTICE_COUNT_MAX => "there are more notices about these files".to_owned(),
                _ => break,
            };
            if state.known.insert(note) {
                state.unsent.push(notice);
            }
        }
        state.send();
    }

    pub(crate) fn report_to(&self, reporter: Reporter) {
        let mut state = lock(&self.state);
        state.reporter.get_or_insert(reporter);
        state.send();
    }
}

impl State {
    fn send(&mut self) {
        if let Some(reporter) = &self.reporter {
            self.unsent.drain(..).for_each(reporter);
        }
    }
}
