//! Users' operators that a definition implies, as IN implies `=`.
//!
//! Such a construct is stored inside a mark: a call of the binary operator's id with the construct as its only argument. The mark
//! makes the definition depend on the operator, and keeps later operators from capturing the construct.

use super::record::{FIRST_NODE, Recorder};
use super::rewrite::name;
use crate::bind::binder::Binder;
use crate::bind::expressions::expr::ExprBinder;
use crate::bind::expressions::logical_types::Typed;
use orrery_base::{Error, Result};
use orrery_parse::ast::{Expr, ExprKind, FunctionCall};
use orrery_types::catalog::{Catalog, Function, Ref};
use orrery_types::names;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The innermost mark around what is being bound.
#[derive(Clone, Copy)]
pub(crate) struct OpenMark {
    /// Ids only grow, so every operator up to this one existed when the definition was made.
    pub(crate) operator: u32,
    /// The position of the marked construct.
    pub(crate) at: u32,
    /// With the next field, it tells the definition from the views and functions that it uses.
    view_depth: usize,
    call_depth: usize,
}

/// The operator and the construct, if a call is a mark.
pub(crate) fn as_mark<'m>(
    catalog: &'m Catalog,
    call: &'m FunctionCall,
) -> Option<(&'m Arc<Function>, &'m Expr)> {
    let ([construct], Some(Ref::Object(id))) = (call.args.as_slice(), Ref::of(&call.name.text)) else {
        return None;
    };
    let operator = catalog.functions.get(&id)?;
    (operator.is_operator() && operator.parameters.len() == 2).then_some((operator, construct))
}

/// [`as_mark`] of any node.
pub(crate) fn marked_operator<'m>(
    catalog: &'m Catalog,
    expr: &'m Expr,
) -> Option<(&'m Arc<Function>, &'m Expr)> {
    let ExprKind::Function(call) = &expr.kind else { return None };
    as_mark(catalog, call)
}

pub(super) fn marked(operator: u32, construct: Expr) -> Expr {
    let call = FunctionCall::plain(name(Ref::Object(operator).name()), vec![construct]);
    Expr { kind: ExprKind::Function(Box::new(call)), at: 0 }
}

impl ExprBinder<'_, '_> {
    pub(crate) fn marked_construct(&mut self, operator: u32, construct: &Expr) -> Result<Typed> {
        let mark = OpenMark {
            operator,
            at: construct.at,
            view_depth: self.binder.views.len(),
            call_depth: self.binder.calls.len(),
        };
        let outer = self.binder.reading.mark.replace(mark);
        let bound = self.typed(construct);
        self.binder.reading.mark = outer;
        bound
    }
}

impl Binder<'_> {
    /// The open mark, if it is of the definition at hand.
    pub(crate) fn open_mark(&self) -> Option<OpenMark> {
        self.reading
            .mark
            .filter(|mark| mark.view_depth == self.views.len() && mark.call_depth == self.calls.len())
    }

    /// Notes that the construct at this position implies the operator. Errors: 0A000 if a definition has no node there.
    pub(crate) fn record_implied(&self, operator: &Function, at: u32) -> Result<()> {
        let is_of_new_definition =
            self.shared.recorder.is_some() && self.calls.is_empty() && self.open_mark().is_none();
        if is_of_new_definition && at < FIRST_NODE {
            return Err(refusal(&operator.name));
        }
        self.record(at, |recorder| {
            recorder.implied.entry(at).or_default().insert(operator.id);
        });
        Ok(())
    }
}

/// Puts the marks into a numbered tree that is walked with parents first.
pub(super) struct Marker<'r> {
    recorder: &'r Recorder,
    /// The positions whose operators are in a mark that the walk has just entered.
    entered: BTreeSet<u32>,
    marked: BTreeSet<u32>,
}

impl<'r> Marker<'r> {
    pub(super) fn new(recorder: &'r Recorder) -> Self {
        Marker { recorder, entered: BTreeSet::new(), marked: BTreeSet::new() }
    }

    /// Returns whether the node has become a mark, or the negation of one.
    pub(super) fn mark(&mut self, expr: &mut Expr) -> bool {
        if self.recorder.implied.is_empty() || self.entered.remove(&expr.at) {
            return false;
        }
        let mut positions = vec![expr.at];
        // `CASE x` compares at the position of each WHEN. An ANY there needs a mark of its own.
        if let ExprKind::Case { operand: Some(_), branches, .. } = &expr.kind {
            let conditions = branches.iter().map(|(condition, _)| condition);
            let compared =
                conditions.filter(|condition| !matches!(condition.kind, ExprKind::QuantifiedArray { .. }));
            positions.extend(compared.map(|condition| condition.at));
        }
        positions.retain(|at| self.recorder.implied.contains_key(at));
        if positions.is_empty() {
            return false;
        }
        let operators = BTreeSet::from_iter(positions.iter().flat_map(|at| &self.recorder.implied[at]));
        self.entered.extend(positions.iter().chain([&expr.at]));
        self.marked.extend(positions);
        // Only the positive forms can be printed with the very operators that they imply.
        let is_negated = match &mut expr.kind {
            ExprKind::InList { negated, .. }
            | ExprKind::InSubquery { negated, .. }
            | ExprKind::Between { negated, .. } => std::mem::take(negated),
            _ => false,
        };
        let construct = std::mem::replace(expr, Expr { kind: ExprKind::Null, at: 0 });
        // The newest operator is the innermost, where it is the limit for all.
        *expr = operators.into_iter().rev().fold(construct, |inner, operator| marked(*operator, inner));
        if is_negated {
            let mark = std::mem::replace(expr, Expr { kind: ExprKind::Null, at: 0 });
            expr.kind = ExprKind::Not(Box::new(mark));
        }
        true
    }

    /// Errors: 0A000 for an operator that got no mark, since the definition would then mean the built-in one.
    pub(super) fn finish(self, catalog: &Catalog) -> Result<()> {
        let left = self.recorder.implied.iter().filter(|(at, _)| !self.marked.contains(at));
        let mut operators = left.flat_map(|(_, ids)| ids).filter_map(|id| catalog.functions.get(id));
        operators.next().map_or(Ok(()), |operator| Err(refusal(&operator.name)))
    }
}

fn refusal(operator: &str) -> Error {
    Error::unsupported(format!(
        "a user's operator {} in this construct of a definition",
        names::last(operator)
    ))
}
