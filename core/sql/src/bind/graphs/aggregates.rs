//! Aggregates along a path, such as `sum(e.km)`. Each has a state that is updated at every repetition of its step.

use super::syntax::{self, binary, call, column, node, number};
use super::variables::{Group, Variables};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions;
use orrery_parse::ast::{Callee, Expr, ExprKind, FunctionCall, OrderItem, PathPattern, PathStep, TableExpr};
use orrery_parse::walk::{Node, operands, walk};
use orrery_types::catalog::Catalog;
use orrery_types::names;
use std::collections::BTreeMap;

/// The qualifier of the columns that stand for states, each named by its index. No identifier has a NUL.
pub(super) const STATES: &str = "\0states";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fold {
    /// The number of repetitions.
    Repetitions,
    Count,
    Sum,
    Min,
    Max,
    Array,
}

const FOLDS: [(&str, Fold); 5] = [
    ("count", Fold::Count),
    ("sum", Fold::Sum),
    ("min", Fold::Min),
    ("max", Fold::Max),
    ("array_agg", Fold::Array),
];

pub(super) struct PathAggregate {
    pub group: Group,
    pub argument: Expr,
    fold: Fold,
}

impl PathAggregate {
    /// Its value over no rows. `argument` gives the type.
    pub fn initial(&self, argument: Expr) -> Expr {
        let Some((function, _)) = FOLDS.into_iter().find(|it| it.1 == self.fold && it.1 != Fold::Count)
        else {
            return node(ExprKind::Cast { input: Box::new(number(0)), ty: orrery_types::SqlType::Int8 });
        };
        let nothing = syntax::select(vec![("value".to_owned(), argument)], Vec::new(), syntax::never());
        let typed = syntax::scalar_subquery(
            call(function, vec![column("nothing", "value")]),
            syntax::derived(nothing, "nothing", &[]),
            Vec::new(),
        );
        // The planner folds this to NULL, and the first step then to its value.
        node(ExprKind::Case {
            operand: None,
            branches: vec![(node(ExprKind::Bool(false)), typed)],
            otherwise: None,
        })
    }

    /// `is_backward`: the path is followed from its end.
    pub fn next(&self, state: Expr, value: Expr, is_backward: bool) -> Expr {
        match self.fold {
            Fold::Repetitions => binary(state, "+", number(1)),
            Fold::Count => binary(state, "+", call("num_nonnulls", vec![value])),
            Fold::Sum => {
                node(ExprKind::Coalesce(vec![binary(state.clone(), "+", value.clone()), state, value]))
            }
            Fold::Min | Fold::Max => {
                node(ExprKind::Extreme { greatest: self.fold == Fold::Max, args: vec![state, value] })
            }
            Fold::Array if is_backward => call("array_prepend", vec![value, state]),
            Fold::Array => call("array_append", vec![state, value]),
        }
    }
}

/// Replaces the aggregates of expressions by columns of [`STATES`].
pub(super) struct Extractor<'e> {
    pub catalog: &'e Catalog,
    pub variables: &'e Variables,
    pub paths: &'e [PathPattern],
    pub found: Vec<PathAggregate>,
}

impl Extractor<'_> {
    /// Errors: 42803, 0A000.
    pub fn extract(&mut self, root: &mut Expr) -> Result<()> {
        self.replace_all(root)?;
        self.variables.check(root, None)
    }

    fn replace_all(&mut self, root: &mut Expr) -> Result<()> {
        let mut open = vec![root];
        while let Some(expr) = open.pop() {
            if let ExprKind::Function(call) = &expr.kind
                && let Some(replacement) = self.replace(call)?
            {
                expr.kind = replacement.kind;
            } else {
                open.extend(operands(expr));
            }
        }
        Ok(())
    }

    fn replace(&mut self, call: &FunctionCall) -> Result<Option<Expr>> {
        let (function, at) = (names::last(&call.name.text), call.name.at);
        let bare = match &call.args[..] {
            [Expr { kind: ExprKind::Column { table: None, name }, .. }] => name.text.as_str(),
            _ => "",
        };
        if let ("path_length", Some(path)) = (
            function,
            self.paths.iter().position(|it| it.variable.as_ref().is_some_and(|it| it.text == bare)),
        ) {
            return Ok(Some(self.length(path)));
        }
        let is_users = || {
            self.catalog
                .functions
                .values()
                .any(|it| it.aggregate().is_some() && names::last(&it.name) == function)
        };
        if call.over.is_none()
            && call.within.is_empty()
            && functions::aggregates(function).is_empty()
            && !is_users()
        {
            return Ok(None);
        }
        if call.over.is_some() {
            return Err(Error::unsupported("a window function in GRAPH_TABLE").at(at));
        }
        let is_plain = !call.distinct
            && call.args.len() == 1
            && call.filter.is_none()
            && call.order_by.is_empty()
            && call.within.is_empty()
            && !is_users();
        if let ("count", true, Some(group)) =
            (function, is_plain, self.variables.0.get(bare).and_then(|it| it.group))
        {
            return Ok(Some(self.state(group, number(0), Fold::Repetitions)));
        }
        let mut whole = node(ExprKind::Function(Box::new(call.clone())));
        let Some(group) =
            self.variables.used_by(&mut whole)?.iter().find_map(|it| self.variables.0[&it.text].group)
        else {
            return Err(Error::new(
                SqlState::GROUPING_ERROR,
                "an aggregate in GRAPH_TABLE must read a property of a quantified variable",
            )
            .at(at));
        };
        self.variables.check(&mut whole, Some(group))?;
        let count = self.found.len();
        operands(&mut whole).into_iter().try_for_each(|it| self.replace_all(it))?;
        if self.found.len() > count {
            return Err(
                Error::new(SqlState::GROUPING_ERROR, "aggregate function calls cannot be nested").at(at)
            );
        }
        Ok(Some(match FOLDS.into_iter().find(|it| it.0 == function && is_plain) {
            Some((_, fold)) => self.state(group, call.args[0].clone(), fold),
            None => self.over_arrays(whole, group),
        }))
    }

    /// Any other aggregate becomes a subquery over an array for each property that it reads.
    fn over_arrays(&mut self, mut aggregate: Expr, group: Group) -> Expr {
        const ROWS: &str = "along the path";
        let (mut places, mut arrays) = (BTreeMap::new(), Vec::new());
        walk(Node::Expr(&mut aggregate), &mut |node| {
            if let Node::Expr(expr) = node
                && let ExprKind::Column { table: Some(table), name } = &expr.kind
                && self.variables.0.get(&table.text).is_some_and(|it| it.group.is_some())
            {
                let place = *places.entry((table.text.clone(), name.text.clone())).or_insert(arrays.len());
                arrays.extend((place == arrays.len()).then(|| self.state(group, expr.clone(), Fold::Array)));
                expr.kind = column(ROWS, &format!("path value {place}")).kind;
            }
        });
        let names = Vec::from_iter((0..=arrays.len()).map(|it| format!("path value {it}")));
        if let ExprKind::Function(call) = &mut aggregate.kind
            && !call.distinct
            && call.within.is_empty()
        {
            call.order_by.push(OrderItem {
                expr: column(ROWS, &names[arrays.len()]),
                descending: false,
                nulls_first: None,
                by_bytes: false,
            });
        }
        let call = Box::new(FunctionCall {
            callee: Callee::BuiltIn,
            ..FunctionCall::plain(syntax::name("unnest"), arrays)
        });
        let alias = syntax::alias(ROWS, &Vec::from_iter(names.iter().map(String::as_str)));
        syntax::scalar_subquery(
            aggregate,
            TableExpr::Function { call, ordinality: true, alias, definitions: Vec::new() },
            Vec::new(),
        )
    }

    fn state(&mut self, group: Group, argument: Expr, fold: Fold) -> Expr {
        self.found.push(PathAggregate { group, argument, fold });
        column(STATES, &(self.found.len() - 1).to_string())
    }

    /// The number of a path's edges.
    fn length(&mut self, path: usize) -> Expr {
        let zero = node(ExprKind::Cast { input: Box::new(number(0)), ty: orrery_types::SqlType::Int8 });
        self.paths[path].chain.steps.iter().enumerate().fold(zero, |sum, (place, (step, _))| match step {
            PathStep::Edge(..) => binary(sum, "+", number(1)),
            PathStep::Repeated(part) => {
                let count = self.state((path, place), number(0), Fold::Repetitions);
                binary(sum, "+", binary(count, "*", number(part.body.steps.len())))
            }
        })
    }
}
