//! When the body of a SQL function takes the place of its call. Every function can be called; inlining only makes that cheaper.
//!
//! - INL1: a volatile function that reads tables takes a snapshot at each call. It is inlined only into a statement that neither
//!   writes nor waits, where all calls may as well see the same one.
//! - INL2: a function that is declared immutable counts as such, whatever its body is made of.

use super::is_run;
use crate::bind::binder::{Binder, is_stable_cast};
use crate::bind::expressions::bodies::Call;
use crate::bind::state::Reading;
use orrery_base::Result;
use orrery_expr::Expr;
use orrery_types::catalog::{Function, Language, Volatility};
use std::cell::RefCell;
use std::collections::BTreeSet;

/// Which bodies may be inlined at a place.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Inlining {
    #[default]
    All,
    /// Those that need no subquery, because the expression belongs to no plan.
    Expressions,
    /// The same, without the functions that are declared immutable (INL2).
    MutableExpressions,
    Nothing,
}

impl Inlining {
    pub(crate) fn allows_subqueries(self) -> bool {
        matches!(self, Inlining::All | Inlining::Nothing)
    }
}

/// What binding a statement finds out about its functions, by their ids.
#[derive(Clone, Default)]
pub(crate) struct FunctionUses {
    /// They are called everywhere in the statement.
    called: RefCell<BTreeSet<u32>>,
    /// They are volatile, read tables, and were inlined (INL1).
    inlined_readers: RefCell<BTreeSet<u32>>,
}

impl FunctionUses {
    /// Returns whether that is news.
    pub(crate) fn call_from_now_on(&self, function: u32) -> bool {
        self.called.borrow_mut().insert(function)
    }

    pub(crate) fn calls_any(&self) -> bool {
        !self.called.borrow().is_empty()
    }

    pub(crate) fn record_inlined_reader(&self, function: &Function) {
        if function.volatility == Volatility::Volatile && !crate::system::is_written(function.id) {
            self.inlined_readers.borrow_mut().insert(function.id);
        }
    }

    /// Upholds INL1. Returns whether the statement must be bound again.
    pub(crate) fn call_readers_if(&self, writes_or_waits: impl FnOnce() -> bool) -> bool {
        let readers = self.inlined_readers.take();
        let is_due = !readers.is_subset(&self.called.borrow()) && writes_or_waits();
        if is_due {
            self.called.borrow_mut().extend(readers);
        }
        is_due
    }
}

impl Binder<'_> {
    /// A child for an expression that belongs to no plan, such as a CHECK.
    pub(crate) fn outside_plans(&mut self) -> Binder<'_> {
        match self.reading.inlining.allows_subqueries() {
            true => self.with_inlining(Inlining::Expressions),
            false => self.child(),
        }
    }

    fn with_inlining(&mut self, inlining: Inlining) -> Binder<'_> {
        Binder { reading: Reading { inlining, ..self.reading }, ..self.child() }
    }

    /// Whether a call stays a call, as far as that is known before its body is bound.
    pub(crate) fn must_run(&self, call: &Call) -> bool {
        let function = &call.function;
        let is_ruled_out = match self.reading.inlining {
            Inlining::All | Inlining::Expressions => false,
            Inlining::MutableExpressions => function.volatility == Volatility::Immutable,
            Inlining::Nothing => true,
        };
        // A stored expression must bind in the same way in every statement.
        let is_called_elsewhere = self.reading.inlining.allows_subqueries()
            && self.shared.with.uses.functions.called.borrow().contains(&function.id);
        (is_ruled_out || is_called_elsewhere) && !crate::system::is_written(function.id)
            || self.cannot_inline(call)
    }

    /// Whether inlining would not end, or would compute a volatile argument more or less than once.
    pub(crate) fn cannot_inline(&self, call: &Call) -> bool {
        let function = &call.function;
        let repeats =
            |arg: &Expr| arg.effect_count() > 0 || arg.is_volatile() && (function.strict || function.is_set);
        let is_recursive = self.calls.iter().any(|frame| frame.function == function.id);
        (!crate::system::is_written(function.id) || function.language == Language::Plpgsql)
            && (is_recursive
                || self.shared.inlines_nothing
                || call.args.iter().any(repeats)
                || is_run(function))
    }

    /// Whether an expression gives the same value for ever, by the bodies of its functions or by their declarations (INL2).
    pub(crate) fn is_immutable(
        &mut self,
        bound: &Expr,
        bind_again: impl FnOnce(&mut Binder<'_>) -> Result<Expr>,
    ) -> Result<bool> {
        Ok(has_immutable_parts(bound)
            || has_immutable_parts(&bind_again(&mut self.with_inlining(Inlining::MutableExpressions))?))
    }
}

pub(crate) fn has_immutable_parts(expr: &Expr) -> bool {
    !expr.any(&mut |node| match node {
        Expr::Call { function, .. } => function.volatility != Volatility::Immutable,
        Expr::Cast { input, ty, .. } => !is_stable_cast(input.ty(), *ty),
        _ => false,
    })
}
