//! How an actor ends, and what is left of a run that is over.

use super::plan::{Choices, Plan};
use crate::script::Origin;
use crate::world::{Event, Template};
use serde::Deserialize;
use std::ops::Range;

/// How an actor's function ended.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    Returned,
    /// With an error that the test expects.
    Tolerated,
    Failed(Problem),
    /// With a driver's error that says only that a connection is gone.
    #[serde(skip)]
    Disconnected(Problem),
    /// A program has exited with a status other than 0, perhaps because of an error of the database.
    #[serde(skip)]
    Exited(Problem),
}

#[derive(Clone, Default, Deserialize)]
pub struct Problem {
    /// Tells this failure from others while shrinking: the error's type and its place in the source.
    pub site: String,
    pub message: String,
    pub sqlstate: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    Setup,
    Client,
    Invariant,
    Uncommitted,
    Blocked,
    Endless,
    /// A limit of the simulation, or a bug of the database.
    Simulation,
}

#[derive(Clone)]
pub(crate) struct Finding {
    pub cause: Cause,
    pub actor: usize,
    pub problem: Problem,
}

/// A run that is over.
pub(crate) struct Record {
    pub number: u64,
    pub plan: Plan,
    pub choices: Choices,
    pub events: Vec<Event>,
    pub actors: Vec<Tally>,
    pub finding: Option<Finding>,
    /// It was cut short without a finding, because an actor fell silent.
    pub is_abandoned: bool,
    /// Some requests may be put down to the wrong actor.
    pub has_guesses: bool,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Tally {
    pub statement_count: usize,
    pub commit_count: usize,
    pub has_returned: bool,
    pub is_stopped: bool,
    /// It had statements under way on several connections at once.
    pub is_concurrent: bool,
}

/// What is needed to go back to any step of a run.
#[derive(Clone)]
pub(crate) struct History<'a> {
    pub origin: Origin,
    pub template: Option<&'a Template>,
    pub events: &'a [Event],
    pub clients: Range<usize>,
}

impl Record {
    pub fn clients(&self) -> Range<usize> {
        1..self.actors.len() - 1
    }

    pub fn client_count(&self) -> usize {
        self.actors[self.clients()].iter().filter(|it| it.statement_count > 0).count()
    }

    pub fn statement_count(&self) -> usize {
        self.actors[self.clients()].iter().map(|it| it.statement_count).sum()
    }

    /// Equal for two runs that pass, or that fail in the same way.
    pub fn signature(&self) -> Option<(Cause, &str, Option<&str>)> {
        self.finding.as_ref().map(|it| (it.cause, it.problem.site.as_str(), it.problem.sqlstate.as_deref()))
    }

    pub fn concurrent_actors(&self) -> Vec<usize> {
        (0..self.actors.len()).filter(|actor| self.actors[*actor].is_concurrent).collect()
    }

    pub fn has_drivers(&self) -> bool {
        self.events.iter().filter_map(Event::request).any(|request| request.messages.is_some())
    }

    pub fn history(&self) -> History<'_> {
        let template = self.plan.template.as_deref();
        History { origin: self.plan.origin, template, events: &self.events, clients: self.clients() }
    }
}
