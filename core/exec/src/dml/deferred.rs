//! Checks of foreign keys and of UNIQUE constraints that wait for the end of the transaction, or for SET CONSTRAINTS … IMMEDIATE.
//!
//! A check is remembered by values, not by a row, and asks what the tables hold when its time comes. Deferred triggers wait here too.
//! ROLLBACK TO takes back both the queuing of either and its being done.

use super::foreign::{Constraint, Event};
use super::moved_checks::MovedCheck;
use super::triggers::QueuedTrigger;
use crate::ExecContext;
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, Error, Result, SqlState};
use orrery_expr::routine::Arguments;
use orrery_plan::Relations;
use orrery_types::catalog::Catalog;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// What waits in a transaction.
#[derive(Default)]
pub struct Deferred {
    waiting: Mutex<Queue<Check>>,
    modes: Mutex<ConstraintModes>,
    triggers: Mutex<Queue<QueuedTrigger>>,
}

#[derive(Clone)]
enum Check {
    Own { relations: Arc<Relations>, event: Event },
    Moved(MovedCheck),
}

impl Check {
    fn constraint(&self) -> Result<Constraint<'_>> {
        match self {
            Check::Own { relations, event } => event.constraint(relations),
            Check::Moved(check) => Ok(Constraint::of_moved(check)),
        }
    }

    fn is_of(&self, table: u32) -> bool {
        match self {
            Check::Own { relations, event } => event.is_of(relations, table),
            Check::Moved(check) => check.table == table || check.target == table,
        }
    }

    fn is_of_index(&self) -> bool {
        match self {
            Check::Own { event, .. } => matches!(event, Event::Repeats { .. }),
            Check::Moved(check) => check.is_of_index(),
        }
    }

    async fn run(&self, cx: &Cx, context: &ExecContext, catalog: &Catalog) -> Result<()> {
        match self {
            Check::Own { relations, event } => event.check_late(cx, context, relations, Some(catalog)).await,
            Check::Moved(check) => match check.resolve(catalog)? {
                Some((relations, event)) => event.check_late(cx, context, &relations, Some(catalog)).await,
                None => Ok(()),
            },
        }
    }
}

struct Queue<T> {
    /// Each with whether it is done.
    items: Vec<(T, bool)>,
    /// Positions in `items`, in the order in which they were done.
    done: Vec<usize>,
}

/// How many items were queued, and how many were done.
type QueueMark = (usize, usize);

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Queue { items: Vec::new(), done: Vec::new() }
    }
}

impl<T: Clone> Queue<T> {
    fn mark(&self) -> QueueMark {
        (self.items.len(), self.done.len())
    }

    fn roll_back_to(&mut self, (item_count, done_count): QueueMark) {
        self.done
            .drain(done_count.min(self.done.len())..)
            .for_each(|position| self.items[position].1 = false);
        self.items.truncate(item_count);
    }

    fn pending(&self) -> impl Iterator<Item = &T> {
        self.items.iter().filter(|it| !it.1).map(|it| &it.0)
    }

    /// The next item from `position` on whose time has come. It counts as done.
    fn take(&mut self, position: &mut usize, is_due: impl Fn(&T) -> bool) -> Option<T> {
        *position += self.items.get(*position..)?.iter().position(|it| !it.1 && is_due(&it.0))?;
        self.items[*position].1 = true;
        self.done.push(*position);
        Some(self.items[*position].0.clone())
    }
}

/// What SET CONSTRAINTS said: of all, and of single ones (by table and name) since.
#[derive(Clone, Debug, Default)]
pub struct ConstraintModes {
    all: Option<bool>,
    single: BTreeMap<(u32, String), bool>,
    /// At a savepoint: those of the checks and of the triggers.
    marks: [QueueMark; 2],
}

impl ConstraintModes {
    /// How many checks were queued at the savepoint.
    pub fn check_count(&self) -> usize {
        let [(item_count, _), _] = self.marks;
        item_count
    }

    /// Those of a savepoint in a transaction that has moved here.
    pub fn after_checks(check_count: usize) -> ConstraintModes {
        ConstraintModes { marks: [(check_count, 0), (0, 0)], ..ConstraintModes::default() }
    }
}

impl Deferred {
    /// The checks of a transaction that moves to another node. It has set no modes, and deferred no trigger.
    pub fn to_moved(&self) -> Result<Vec<MovedCheck>> {
        if self.has_modes() || self.trigger_count() > 0 {
            return Err(Error::internal("deferred triggers and modes cannot be moved"));
        }
        let moved = |(check, _): &(Check, bool)| match check {
            Check::Own { relations, event } => MovedCheck::of(event, relations),
            Check::Moved(check) => Ok(check.clone()),
        };
        lock(&self.waiting).items.iter().map(moved).collect()
    }

    /// The inverse of [`Deferred::to_moved`].
    pub fn add_moved(&self, checks: &[MovedCheck]) {
        lock(&self.waiting).items.extend(checks.iter().map(|check| (Check::Moved(check.clone()), false)));
    }

    /// Whether SET CONSTRAINTS has run.
    pub fn has_modes(&self) -> bool {
        let modes = lock(&self.modes);
        modes.all.is_some() || !modes.single.is_empty()
    }

    /// The modes as they are, for a savepoint.
    pub fn modes(&self) -> ConstraintModes {
        let marks = [lock(&self.waiting).mark(), lock(&self.triggers).mark()];
        ConstraintModes { marks, ..lock(&self.modes).clone() }
    }

    /// How many triggers the transaction has deferred, whether or not they have fired since.
    pub fn trigger_count(&self) -> usize {
        lock(&self.triggers).items.len()
    }

    /// Goes back to modes of before.
    pub fn set_modes(&self, modes: ConstraintModes) {
        lock(&self.waiting).roll_back_to(modes.marks[0]);
        lock(&self.triggers).roll_back_to(modes.marks[1]);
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
        lock(&self.waiting).items.push((Check::Own { relations, event }, false));
    }

    pub(super) fn push_trigger(&self, trigger: QueuedTrigger) {
        lock(&self.triggers).items.push((trigger, false));
    }

    /// The next trigger from `position` on whose time has come. It counts as fired.
    fn next_trigger(&self, position: &mut usize, is_end: bool) -> Option<QueuedTrigger> {
        lock(&self.triggers).take(position, |it| is_end || !self.is_deferred(&it.constraint()))
    }

    fn next_check(&self, position: &mut usize, is_end: bool) -> Option<Check> {
        lock(&self.waiting).take(position, |check| {
            is_end || !check.constraint().is_ok_and(|constraint| self.is_deferred(&constraint))
        })
    }

    /// Whether there is nothing to check.
    pub fn is_empty(&self) -> bool {
        lock(&self.waiting).items.is_empty() && lock(&self.triggers).items.is_empty()
    }

    /// Errors: 55006 when a check of a table's rows waits, and a command would change the table under it.
    pub fn refuse_change(&self, table: u32, name: &str, command: &str) -> Result<()> {
        if matches!(command, "CREATE TRIGGER" | "ALTER TRIGGER" | "COMMENT") {
            return Ok(());
        }
        let is_affected = |check: &Check| match command {
            // A dropped trigger must not fire later, but no check depends on it.
            "DROP TRIGGER" => false,
            "REINDEX" => check.is_of_index(),
            _ => true,
        };
        let is_of = |check: &Check| is_affected(check) && check.is_of(table);
        if !lock(&self.waiting).pending().any(is_of)
            && (command == "REINDEX" || lock(&self.triggers).pending().all(|it| it.trigger.table != table))
        {
            return Ok(());
        }
        let message = format!("cannot {command} \"{name}\" because it has pending trigger events");
        Err(Error::new(SqlState::OBJECT_IN_USE, message))
    }

    /// Fires the triggers whose time has come: all at the transaction's end (`is_end`), else those that wait no more. They precede
    /// [`Deferred::check`], since they may change the rows and the definitions that it looks at.
    pub fn fire_triggers<'a>(
        &'a self,
        cx: &'a Cx,
        context: &'a ExecContext,
        is_end: bool,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let mut position = 0;
            while let Some(queued) = self.next_trigger(&mut position, is_end) {
                cx.charge(512).await?;
                context.call(&queued.trigger.callee, Arguments::Trigger(queued.event)).await?;
            }
            Ok(())
        })
    }

    /// Makes the checks whose time has come, on the tables as `catalog` defines them. They are forgotten then, unless a savepoint
    /// `may_return`. Errors: 23503.
    pub fn check<'a>(
        &'a self,
        cx: &'a Cx,
        context: &'a ExecContext,
        catalog: &'a Catalog,
        is_end: bool,
        may_return: bool,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let mut position = 0;
            while let Some(check) = self.next_check(&mut position, is_end) {
                cx.charge(256).await?;
                check.run(cx, context, catalog).await?;
            }
            if !may_return {
                let mut waiting = lock(&self.waiting);
                waiting.items.retain(|it| !it.1);
                waiting.done.clear();
            }
            Ok(())
        })
    }
}
