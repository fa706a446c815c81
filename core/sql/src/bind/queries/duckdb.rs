//! DuckDB's additions to SELECT: QUALIFY, GROUP BY ALL and `* EXCLUDE`.

use super::group::Grouping;
use super::scope::{Scope, ScopeColumn};
use super::select::Output;
use crate::bind::binder::Binder;
use crate::bind::expressions::expr::ExprBinder;
use crate::bind::expressions::logical_types::Typed;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{ExcludedColumn, Name, Select, SelectItem};
use std::collections::BTreeSet;
use std::rc::Rc;

impl Binder<'_> {
    /// The conjuncts of QUALIFY, which filters rows after the window functions. Errors: 42P20 in a query without any.
    pub(super) fn qualify(&mut self, scope: &Rc<Scope>, select: &Select) -> Result<Vec<Expr>> {
        let Some(written) = &select.qualify else { return Ok(Vec::new()) };
        for item in &select.items {
            if let SelectItem::Expr { expr, alias: Some(alias) } = item {
                self.level.aliased_outputs.insert(alias.text.clone(), expr.clone());
            }
        }
        let mut conjuncts = Vec::new();
        self.condition(scope, written, "QUALIFY")?.into_conjuncts(&mut conjuncts);
        self.level.aliased_outputs.clear();
        if self.level.windows.is_empty() {
            let message = "QUALIFY needs a window function in its condition or in the select list";
            return Err(Error::new(SqlState::WINDOWING_ERROR, message).at(written.at));
        }
        Ok(conjuncts)
    }

    /// Groups by each output that is neither constant nor computed over several rows.
    pub(super) fn group_by_all(
        &mut self,
        outputs: &[Output],
        aggregates: bool,
        at: u32,
    ) -> Result<Option<Grouping>> {
        let mut over_rows = BTreeSet::from_iter(self.level.aggregates.iter().map(|(id, _)| *id));
        over_rows.extend(self.level.groupings.iter().map(|(id, ..)| *id));
        over_rows.extend(self.level.windows.iter().flat_map(|window| &window.calls).map(|(id, _)| *id));
        let mut groups: Vec<Expr> = Vec::new();
        let mut places = Vec::new();
        for (place, Output { expr, .. }) in outputs.iter().enumerate() {
            self.shared.limits.governor.spend(groups.len())?;
            let varies = expr.has_columns() || expr.is_volatile();
            if varies
                && expr.columns_all(|id| !over_rows.contains(&id))
                && !groups.iter().any(|known| known.same(expr))
            {
                groups.push(expr.clone());
                places.push(place);
            }
        }
        self.record(at, |recorder| drop(recorder.grouped_outputs.insert(at, places)));
        Ok((aggregates || !groups.is_empty()).then(|| Grouping::new(self, groups)))
    }
}

impl ExprBinder<'_, '_> {
    /// Whether a name in QUALIFY means an output column. A column of FROM comes first.
    pub(crate) fn names_output(&self, name: &Name) -> bool {
        self.binder.level.aliased_outputs.contains_key(&name.text)
            && matches!(self.scope.find(None, name), Ok(None))
    }

    /// Binds the expression of that output once more. Errors: 0A000 if it could have another value then.
    pub(crate) fn named_output(&mut self, name: &Name, at: u32) -> Result<Typed> {
        // The expression itself sees no aliases.
        let outputs = std::mem::take(&mut self.binder.level.aliased_outputs);
        let written = &outputs[&name.text];
        let call_count = |binder: &Binder<'_>| {
            binder.level.aggregates.len()
                + binder.level.windows.iter().map(|window| window.calls.len()).sum::<usize>()
        };
        let count_before = call_count(self.binder);
        let bound = self.typed(written)?;
        if bound.expr.is_volatile() || call_count(self.binder) > count_before {
            return Err(Error::unsupported(format!("output column \"{}\" in QUALIFY", name.text))
                .with_hint("Compute it in a subquery.")
                .at(at));
        }
        self.binder.record(at, |recorder| drop(recorder.repeated.insert(at, written.kind.clone())));
        self.binder.level.aliased_outputs = outputs;
        Ok(bound)
    }
}

/// The columns of a star that EXCLUDE leaves. Errors: 42703.
pub(super) fn without_excluded<'s>(
    columns: impl Iterator<Item = &'s ScopeColumn>,
    excluded: &[ExcludedColumn],
) -> Result<Vec<&'s ScopeColumn>> {
    let mut kept = Vec::from_iter(columns);
    for ExcludedColumn { table, name } in excluded {
        let count_before = kept.len();
        kept.retain(|column| {
            *column.name != name.text
                || table.as_ref().is_some_and(|table| column.table.as_deref() != Some(&*table.text))
        });
        if kept.len() == count_before {
            let message = format!("column \"{}\" of EXCLUDE is not among those of *", name.text);
            return Err(Error::new(SqlState::UNDEFINED_COLUMN, message).at(name.at));
        }
    }
    Ok(kept)
}
