//! Checks of foreign keys and of UNIQUE constraints that wait for the end of the transaction, or for SET CONSTRAINTS … IMMEDIATE.
//!
//! A check is remembered by values, not by a row, and asks what the tables hold when its time comes: made twice, or after its
//! statement was undone, it does no harm. So checks stay remembered as long as a savepoint may bring an older state back.
//!
//! A deferred trigger must fire exactly once, so a savepoint takes back both its queuing and its firing.

use super::foreign::{Constraint, Event};
use super::triggers::QueuedTrigger;
use crate::ExecContext;
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, Error, Result, SqlState};
use orrery_expr::routine::Arguments;
use orrery_plan::Relations;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// What waits in a transaction.
#[derive(Default)]
pub struct Deferred {
    waiting: Mutex<Vec<(Arc<Relations>, Event)>>,
    modes: Mutex<ConstraintModes>,
    triggers: Mutex<DeferredTriggers>,
}

#[derive(Debug, Default)]
struct DeferredTriggers {
    /// Each with whether it has fired.
    queued: Vec<(QueuedTrigger, bool)>,
    /// Positions in `queued`, in the order of firing.
    fired: Vec<usize>,
}

/// What SET CONSTRAINTS said: of all, and of single ones (by table and name) since.
#[derive(Clone, Debug, Default)]
pub struct ConstraintModes {
    all: Option<bool>,
    single: BTreeMap<(u32, String), bool>,
    /// At a savepoint: how many triggers were queued, and how many had fired.
    trigger_counts: (usize, usize),
}

impl Deferred {
    /// The modes as they are, for a savepoint.
    pub fn modes(&self) -> ConstraintModes {
        let triggers = lock(&self.triggers);
        ConstraintModes {
            trigger_counts: (triggers.queued.len(), triggers.fired.len()),
            ..lock(&self.modes).clone()
        }
    }

    /// Goes back to modes of before.
    pub fn set_modes(&self, modes: ConstraintModes) {
        let DeferredTriggers { queued, fired } = &mut *lock(&self.triggers);
        fired
            .drain(modes.trigger_counts.1.min(fired.len())..)
            .for_each(|position| queued[position].1 = false);
        queued.truncate(modes.trigger_counts.0);
        *lock(&self.modes) = modes;
    }

    /// SET CONSTRAINTS; `None`: ALL.
    pub fn set(&self, constraints: Option<&[(u32, String)]>, deferred: bool) {
        let mut modes = lock(&self.modes);
        match constraints {
            None => *modes = ConstraintModes { all: Some(deferred), ..ConstraintModes::default() },
            Some(constraints) => {
                modes.single.extend(constraints.iter().map(|constraint| (constraint.clone(), deferred)));
            }
        }
    }

    /// Whether a constraint waits now.
    pub(crate) fn is_deferred(&self, constraint: &Constraint<'_>) -> bool {
        let Constraint { table, name, timing: (deferrable, deferred), .. } = *constraint;
        if !deferrable {
            return false;
        }
        let modes = lock(&self.modes);
        let single = modes.single.get(&(table, name.to_owned())).copied();
        single.or(modes.all).unwrap_or(deferred)
    }

    pub(crate) fn push(&self, relations: Arc<Relations>, event: Event) {
        lock(&self.waiting).push((relations, event));
    }

    pub(super) fn push_trigger(&self, trigger: QueuedTrigger) {
        lock(&self.triggers).queued.push((trigger, false));
    }

    /// The next trigger from `position` on whose time has come. It counts as fired.
    fn next_trigger(&self, position: &mut usize, is_end: bool) -> Option<QueuedTrigger> {
        let DeferredTriggers { queued, fired } = &mut *lock(&self.triggers);
        *position += queued
            .get(*position..)?
            .iter()
            .position(|(it, has_fired)| !has_fired && (is_end || !self.is_deferred(&it.constraint())))?;
        queued[*position].1 = true;
        fired.push(*position);
        Some(queued[*position].0.clone())
    }

    /// Whether there is nothing to check.
    pub fn is_empty(&self) -> bool {
        lock(&self.waiting).is_empty() && lock(&self.triggers).queued.is_empty()
    }

    /// Errors: 55006 when a check of a table's rows waits, and a command would change the table under it.
    pub fn refuse_change(&self, table: u32, name: &str, command: &str) -> Result<()> {
        let is_of = |(relations, event): &(Arc<Relations>, Event)| event.is_of(relations, table);
        if !lock(&self.waiting).iter().any(is_of)
            && lock(&self.triggers)
                .queued
                .iter()
                .all(|(it, has_fired)| *has_fired || it.trigger.table != table)
        {
            return Ok(());
        }
        let message = format!("cannot {command} \"{name}\" because it has pending trigger events");
        Err(Error::new(SqlState::OBJECT_IN_USE, message))
    }

    /// Makes the checks whose time has come: all at the transaction's end (`is_end`), else those that wait no more. They are
    /// forgotten then, unless a savepoint `may_return`. Errors: 23503.
    pub fn check<'a>(
        &'a self,
        cx: &'a Cx,
        context: &'a ExecContext,
        is_end: bool,
        may_return: bool,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            // Triggers come first, since they may change what the checks look at.
            let mut position = 0;
            while let Some(queued) = self.next_trigger(&mut position, is_end) {
                cx.charge(512).await?;
                context.call(&queued.trigger.callee, Arguments::Trigger(queued.event)).await?;
            }
            let (mut at, mut waiting) = (0, Vec::new());
            loop {
                let next = lock(&self.waiting).get(at).cloned();
                let Some((relations, event)) = next else { break };
                at += 1;
                if !is_end && self.is_deferred(&event.constraint(&relations)?) {
                    waiting.push((relations, event));
                    continue;
                }
                cx.charge(256).await?;
                event.check_late(cx, context, &relations).await?;
            }
            if !may_return {
                *lock(&self.waiting) = waiting;
            }
            Ok(())
        })
    }
}
