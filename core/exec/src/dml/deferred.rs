//! Checks of foreign keys and of UNIQUE constraints that wait for the end of the transaction, or for SET CONSTRAINTS … IMMEDIATE.
//!
//! A check is remembered by values, not by a row, and asks what the tables hold when its time comes: made twice, or after its
//! statement was undone, it does no harm. So checks stay remembered as long as a savepoint may bring an older state back.

use super::foreign::{Constraint, Event};
use crate::ExecContext;
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, Error, Result, SqlState};
use orrery_plan::Relations;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// What waits in a transaction.
#[derive(Default)]
pub struct Deferred {
    waiting: Mutex<Vec<(Arc<Relations>, Event)>>,
    modes: Mutex<ConstraintModes>,
}

/// What SET CONSTRAINTS said: of all, and of single ones (by table and name) since.
#[derive(Clone, Debug, Default)]
pub struct ConstraintModes {
    all: Option<bool>,
    single: BTreeMap<(u32, String), bool>,
}

impl Deferred {
    /// The modes as they are, for a savepoint.
    pub fn modes(&self) -> ConstraintModes {
        lock(&self.modes).clone()
    }

    /// Goes back to modes of before.
    pub fn set_modes(&self, modes: ConstraintModes) {
        *lock(&self.modes) = modes;
    }

    /// SET CONSTRAINTS; `None`: ALL.
    pub fn set(&self, constraints: Option<&[(u32, String)]>, deferred: bool) {
        let mut modes = lock(&self.modes);
        match constraints {
            None => *modes = ConstraintModes { all: Some(deferred), single: BTreeMap::new() },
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

    /// Whether there is nothing to check.
    pub fn is_empty(&self) -> bool {
        lock(&self.waiting).is_empty()
    }

    /// Errors: 55006 when a check of a table's rows waits, and a command would change the table under it.
    pub fn refuse_change(&self, table: u32, name: &str, command: &str) -> Result<()> {
        let is_of = |(relations, event): &(Arc<Relations>, Event)| event.is_of(relations, table);
        if !lock(&self.waiting).iter().any(is_of) {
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
