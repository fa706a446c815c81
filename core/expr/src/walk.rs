//! Walks over bound expressions: children, rewriting, comparison of shapes. One place knows the variants.

use crate::functions::effort::{Effort, LONG_ROW_COUNT};
use crate::functions::{Volatility, asks_advisory, asks_sequence};
use crate::{AggregateCall, Expr, Frame, FrameBound, Stage, SubqueryUse, WindowCall, WindowFunction};
use orrery_types::SqlType;

/// A walk over the direct children, to be read or to be changed.
macro_rules! children {
    ($(#[$doc:meta])* $name:ident, $iter:ident $(, $mut:tt)?) => {
        $(#[$doc])*
        pub fn $name<'e>(&'e $($mut)? self, mut f: impl FnMut(&'e $($mut)? Expr)) {
            match self {
                Expr::Literal { .. } | Expr::Param { .. } | Expr::Column { .. } | Expr::Callee(_) => {}
                Expr::Call { args, .. } | Expr::Coalesce { args, .. } | Expr::And(args) | Expr::Or(args) => {
                    args.$iter().for_each(f);
                }
                Expr::Cast { input, .. }
                | Expr::Not(input)
                | Expr::IsNull(input)
                | Expr::InList { input, .. } => f(input),
                Expr::IsNotDistinct(left, right) => {
                    f(left);
                    f(right);
                }
                Expr::Case { branches, otherwise, .. } => {
                    for (condition, value) in branches {
                        f(condition);
                        f(value);
                    }
                    f(otherwise);
                }
                Expr::Subquery { kind, args, .. } => {
                    match kind {
                        SubqueryUse::Scalar | SubqueryUse::Exists => {}
                        SubqueryUse::In(input) => f(input),
                        SubqueryUse::Any { inputs, .. } => inputs.$iter().for_each(&mut f),
                    }
                    args.$iter().for_each(|arg| f(&$($mut)? arg.1));
                }
            }
        }
    };
}

impl Expr {
    children! {
        /// Calls `f` for each direct child.
        children, iter
    }
    children! {
        /// Calls `f` for each direct child, which it may change.
        children_mut, iter_mut, mut
    }

    /// Whether `test` holds for it or anything in it.
    pub fn any(&self, test: &mut dyn FnMut(&Expr) -> bool) -> bool {
        if test(self) {
            return true;
        }
        let mut found = false;
        self.children(|child| found = found || child.any(test));
        found
    }

    /// Calls `f` for each column in it.
    pub fn each_column(&self, f: &mut dyn FnMut(usize)) {
        if let Expr::Column { id, .. } = self {
            f(*id);
        }
        self.children(|child| child.each_column(f));
    }

    /// Whether a correlated subquery, an effect or a routine is in it: then its value may have to be waited for.
    pub fn has_correlated(&self) -> bool {
        self.any(&mut |expr| match expr {
            Expr::Subquery { args, .. } => !args.is_empty(),
            Expr::Call { function, .. } => asks_sequence(function),
            Expr::Callee(callee) => callee.suspends,
            _ => false,
        })
    }

    /// How many calls in it have effects that the engine carries out: sequences, advisory locks, signals and volatile routines.
    pub fn effect_count(&self) -> usize {
        let mut count = usize::from(
            matches!(self, Expr::Call { function, .. } if asks_sequence(function))
                || self.is_volatile_callee(),
        );
        self.children(|child| count += child.effect_count());
        count
    }

    fn is_volatile_callee(&self) -> bool {
        matches!(self, Expr::Callee(it) if it.routine.function.volatility == Volatility::Volatile)
    }

    /// Whether it must not be computed for a row that a LIMIT above would not come to.
    pub fn needs_single_rows(&self) -> bool {
        self.any(&mut |expr| {
            matches!(expr, Expr::Call { function, .. } if asks_advisory(function))
                || expr.is_volatile_callee()
        })
    }

    /// Whether it has a column in it.
    pub fn has_columns(&self) -> bool {
        self.any(&mut |expr| matches!(expr, Expr::Column { .. }))
    }

    /// Whether all its columns pass.
    pub fn columns_all(&self, mut test: impl FnMut(usize) -> bool) -> bool {
        !self.any(&mut |expr| matches!(expr, Expr::Column { id, .. } if !test(*id)))
    }

    /// How many rows may be computed at once where one may take long; `None`: any number.
    pub fn rows_at_once(&self) -> Option<usize> {
        let (mut least, mut long_count) = (None, 0);
        self.any(&mut |expr| {
            let Expr::Call { function, .. } = expr else { return false };
            let count = match function.effort() {
                Effort::Little | Effort::Widens => return false,
                Effort::Rows(count) => count,
                Effort::Long => {
                    long_count += 1;
                    (LONG_ROW_COUNT / long_count).max(16)
                }
            };
            least = Some(least.map_or(count, |before: usize| before.min(count)));
            false
        });
        least
    }

    /// Whether it is a call that changes something beside its result: a sequence, a lock, what is drawn next, the session.
    pub fn has_effect(&self) -> bool {
        matches!(self, Expr::Call { function, .. } if function.has_effect())
            || matches!(self, Expr::Callee(it) if it.suspends)
    }

    /// Whether it is a call that uses a sequence, an advisory lock or a notification channel.
    pub fn uses_shared_state(&self) -> bool {
        let Expr::Call { function, .. } = self else { return false };
        match function.name {
            "nextval" | "setval" | "currval" | "lastval" | "pg_notify" | "gin_clean_pending_list" => true,
            "brin_summarize_new_values" | "brin_summarize_range" | "brin_desummarize_range" => true,
            "pg_slot_create" | "pg_slot_advance" | "pg_slot_decode" | "pg_drop_replication_slot" => true,
            // Pools call it at each reset. A session that holds no lock can do so anywhere.
            "pg_advisory_unlock_all" => false,
            name => name.contains("_advisory_"),
        }
    }

    /// Whether it is a call of a routine that may write.
    pub fn is_volatile_routine(&self) -> bool {
        matches!(self, Expr::Callee(it) if it.suspends && it.routine.function.volatility == Volatility::Volatile)
    }

    /// Whether it may give another value each time.
    pub fn is_volatile(&self) -> bool {
        self.any(&mut |expr| {
            matches!(expr, Expr::Call { function, .. } if function.volatility == Volatility::Volatile)
        })
    }

    /// Rewrites columns: `f` gives what takes a column's place, if anything.
    #[must_use]
    pub fn replace_columns(mut self, f: &dyn Fn(usize) -> Option<Expr>) -> Expr {
        self.replace_columns_in_place(f);
        self
    }

    /// Reads parameter n from column n: for a run over rows of parameters.
    #[must_use]
    pub fn params_as_columns(mut self) -> Expr {
        self.params_to_columns_in_place();
        self
    }

    fn params_to_columns_in_place(&mut self) {
        if let Expr::Param { index, ty } = self {
            *self = Expr::Column { id: *index, ty: *ty };
            return;
        }
        self.children_mut(Expr::params_to_columns_in_place);
    }

    fn replace_columns_in_place(&mut self, f: &dyn Fn(usize) -> Option<Expr>) {
        if let Expr::Column { id, .. } = self {
            if let Some(other) = f(*id) {
                *self = other;
            }
            return;
        }
        self.children_mut(|child| child.replace_columns_in_place(f));
    }

    /// Whether the other expression has the same shape: then it has the same value for the same row, unless it is
    /// volatile. Positions do not count.
    pub fn same(&self, other: &Expr) -> bool {
        let all = |a: &[Expr], b: &[Expr]| a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.same(b));
        match (self, other) {
            (Expr::Literal { value: a, ty: s }, Expr::Literal { value: b, ty: t }) => {
                s == t && a.identical(b)
            }
            (Expr::Param { index: a, ty: s }, Expr::Param { index: b, ty: t }) => a == b && s == t,
            (Expr::Column { id: a, .. }, Expr::Column { id: b, .. }) => a == b,
            (Expr::Call { function: f, args: a, .. }, Expr::Call { function: g, args: b, .. }) => {
                std::ptr::eq(*f, *g) && all(a, b)
            }
            (
                Expr::Cast { input: a, ty: s, explicit: e, .. },
                Expr::Cast { input: b, ty: t, explicit: f, .. },
            ) => s == t && (e == f || *s == s.base_of_value()) && a.same(b),
            (Expr::Callee(a), Expr::Callee(b)) => a.routine == b.routine,
            (Expr::And(a), Expr::And(b)) | (Expr::Or(a), Expr::Or(b)) => all(a, b),
            (Expr::Not(a), Expr::Not(b)) | (Expr::IsNull(a), Expr::IsNull(b)) => a.same(b),
            (Expr::IsNotDistinct(a, b), Expr::IsNotDistinct(c, d)) => a.same(c) && b.same(d),
            (
                Expr::Case { branches: a, otherwise: e, ty: s },
                Expr::Case { branches: b, otherwise: f, ty: t },
            ) => {
                s == t
                    && e.same(f)
                    && a.len() == b.len()
                    && a.iter().zip(b).all(|(a, b)| a.0.same(&b.0) && a.1.same(&b.1))
            }
            (Expr::Coalesce { args: a, ty: s }, Expr::Coalesce { args: b, ty: t }) => s == t && all(a, b),
            (Expr::InList { input: a, list: l }, Expr::InList { input: b, list: m }) => l == m && a.same(b),
            (
                Expr::Subquery { index: a, kind: k, args: s, .. },
                Expr::Subquery { index: b, kind: l, args: t, .. },
            ) => {
                a == b
                    && s.len() == t.len()
                    && s.iter().zip(t).all(|(a, b)| a.0 == b.0 && a.1.same(&b.1))
                    && match (k, l) {
                        (SubqueryUse::Scalar, SubqueryUse::Scalar)
                        | (SubqueryUse::Exists, SubqueryUse::Exists) => true,
                        (SubqueryUse::In(a), SubqueryUse::In(b)) => a.same(b),
                        (
                            SubqueryUse::Any { inputs: a, test: e },
                            SubqueryUse::Any { inputs: b, test: f },
                        ) => all(a, b) && e.same(f),
                        _ => false,
                    }
            }
            _ => false,
        }
    }

    /// TRUE or FALSE.
    pub fn bool(value: bool) -> Expr {
        Expr::Literal { value: orrery_types::datum::Datum::Bool(value), ty: orrery_types::SqlType::Bool }
    }

    /// Its conjuncts.
    pub fn into_conjuncts(self, into: &mut Vec<Expr>) {
        match self {
            Expr::And(parts) => parts.into_iter().for_each(|part| part.into_conjuncts(into)),
            other => into.push(other),
        }
    }

    /// The conjunction of several; none: no expression.
    pub fn conjunction(mut parts: Vec<Expr>) -> Option<Expr> {
        match parts.len() {
            0 => None,
            1 => parts.pop(),
            _ => Some(Expr::And(parts)),
        }
    }
}

impl AggregateCall {
    /// Whether the other gives the same value.
    pub fn same(&self, other: &AggregateCall) -> bool {
        std::ptr::eq(self.function, other.function)
            && self.distinct == other.distinct
            && self.stage == other.stage
            && self.order_by == other.order_by
            && self.args.len() == other.args.len()
            && self.args.iter().zip(&other.args).all(|(a, b)| a.same(b))
            && match (&self.filter, &other.filter) {
                (None, None) => true,
                (Some(a), Some(b)) => a.same(b),
                _ => false,
            }
            && !self.args.iter().chain(&self.filter).any(Expr::is_volatile)
    }

    /// The same in two steps ([`Stage`]): first over parts of a group, then over the states, which are in column `state`.
    pub fn in_two(&self, state: usize) -> (AggregateCall, AggregateCall) {
        let types = self.args.iter().take(self.function.args.len()).map(Expr::ty).collect();
        let first = AggregateCall { ty: SqlType::Bytea, stage: Stage::Partial, ..self.clone() };
        let args = vec![Expr::Column { id: state, ty: SqlType::Bytea }];
        let last = AggregateCall { args, filter: None, stage: Stage::Final(types), ..self.clone() };
        (first, last)
    }

    /// Calls `f` for each expression in it.
    pub fn exprs_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        self.args.iter_mut().chain(&mut self.filter)
    }

    /// Its expressions.
    pub fn exprs(&self) -> impl Iterator<Item = &Expr> {
        self.args.iter().chain(&self.filter)
    }
}

impl WindowCall {
    /// Whether it is an aggregate of a small result whose frame is the whole partition, and whose rows may come in any order.
    pub fn folds_whole_partitions(&self, has_order: bool) -> bool {
        use crate::{FrameBound, FrameExclude, FrameMode, WindowFunction};
        // Without an order, all rows are peers.
        let is_open = |bound: &FrameBound| match bound {
            FrameBound::Unbounded => true,
            FrameBound::Current => self.frame.mode != FrameMode::Rows,
            FrameBound::Count { .. } | FrameBound::Distance { .. } => false,
        };
        matches!(self.function, WindowFunction::Aggregate(function) if function.has_small_state())
            && !has_order
            && is_open(&self.frame.start)
            && is_open(&self.frame.end)
            && self.frame.exclude == FrameExclude::Nothing
    }

    /// Whether both always give the same over one window.
    pub fn same(&self, other: &WindowCall) -> bool {
        let (own, others) = (self.exprs(), other.exprs());
        let edge = |bound: &FrameBound| match bound {
            FrameBound::Count { back, .. } => (std::mem::discriminant(bound), *back),
            bound => (std::mem::discriminant(bound), false),
        };
        let edges = |frame: &Frame| (edge(&frame.start), edge(&frame.end));
        let is_same_function = match (self.function, other.function) {
            (WindowFunction::Aggregate(a), WindowFunction::Aggregate(b)) => std::ptr::eq(a, b),
            (a, b) => std::mem::discriminant(&a) == std::mem::discriminant(&b),
        };
        is_same_function
            && (self.ty, self.frame.mode, self.frame.exclude)
                == (other.ty, other.frame.mode, other.frame.exclude)
            && edges(&self.frame) == edges(&other.frame)
            && (self.args.len(), self.filter.is_some()) == (other.args.len(), other.filter.is_some())
            && own.len() == others.len()
            && own.iter().zip(others).all(|(a, b)| a.same(b) && !a.is_volatile())
    }

    /// Its expressions.
    pub fn exprs(&self) -> Vec<&Expr> {
        let mut all: Vec<&Expr> = self.args.iter().chain(&self.filter).collect();
        for bound in [&self.frame.start, &self.frame.end] {
            match bound {
                FrameBound::Unbounded | FrameBound::Current => {}
                FrameBound::Count { count, .. } => all.push(count),
                FrameBound::Distance { distance, value, limit } => all.extend([&**distance, value, limit]),
            }
        }
        all
    }

    /// Its expressions, to be changed.
    pub fn exprs_mut(&mut self) -> Vec<&mut Expr> {
        let mut all: Vec<&mut Expr> = self.args.iter_mut().chain(&mut self.filter).collect();
        for bound in [&mut self.frame.start, &mut self.frame.end] {
            match bound {
                FrameBound::Unbounded | FrameBound::Current => {}
                FrameBound::Count { count, .. } => all.push(count),
                FrameBound::Distance { distance, value, limit } => {
                    all.extend([&mut **distance, &mut **value, &mut **limit]);
                }
            }
        }
        all
    }
}
