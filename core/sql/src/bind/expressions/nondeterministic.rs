//! Nondeterministic collations, under which different bytes can be equal. Wherever a plan tests texts for equality, it tests their keys.

use super::collated_rows::KeyUse;
use super::collations::key;
use crate::bind::binder::Binder;
use orrery_base::{Error, Result};
use orrery_expr::functions::Scalar;
use orrery_expr::{AggregateCall, Expr, Stage};
use orrery_plan::logical::{ColumnId, Logical, Query};

/// Whether a function only tests its arguments, or their elements, for equality. Errors: 0A000 for one that searches within them.
pub(super) fn compares_values(function: &Scalar, at: u32) -> Result<bool> {
    let is_pattern =
        function.name.trim_start_matches('!').starts_with('~') || function.name.starts_with("regexp_");
    match function.name {
        "=" | "<>" | "@>" | "<@" | "&&" | "array_position" | "array_positions" => Ok(true),
        "^@" | "starts_with" | "array_remove" | "array_replace" => Err(no_search(function, at)),
        _ if is_pattern => Err(no_search(function, at)),
        _ => Ok(false),
    }
}

pub(super) fn no_search(function: &Scalar, at: u32) -> Error {
    Error::unsupported(format!("a search by {} under a nondeterministic collation", function.name))
        .with_hint("Add COLLATE \"default\" to search for the exact text.")
        .at(at)
}

impl Binder<'_> {
    pub(crate) fn has_nondeterministic<'e>(&self, values: impl IntoIterator<Item = &'e Expr>) -> bool {
        values.into_iter().any(|value| {
            self.shared.has_collation && self.rules_of([value]).is_ok_and(|rules| rules.is_nondeterministic)
                || matches!(self.field_languages([value], KeyUse::Equality), Ok(Some(_)))
        })
    }

    /// What is tested for equality in place of these values. Errors: 42P21, 42P22.
    pub(crate) fn equality_keys<const N: usize>(&self, values: [Expr; N]) -> Result<[Expr; N]> {
        if !self.has_nondeterministic(&values) {
            return Ok(values);
        }
        if let Some(languages) = self.field_languages(&values, KeyUse::Equality)? {
            return Ok(values.map(|row| languages.key(row)));
        }
        let rules = self.rules_of(&values)?;
        Ok(if rules.is_nondeterministic { values.map(|value| key(value, &rules)) } else { values })
    }

    /// Returns what `input IN (query)` looks up, and makes the query give the same.
    pub(super) fn membership_keys(&mut self, input: Expr, query: &mut Query) -> Result<Expr> {
        let [input, member] = self.equality_keys([input, self.column_expr(query.output[0])])?;
        query.fields[0].ty = member.ty();
        query.output[0] = self.computed(&mut query.root, member);
        Ok(input)
    }

    /// Makes the nodes that gather equal rows go by keys. Errors: 0A000.
    pub(super) fn gather_by_keys(&mut self, node: &mut Logical) -> Result<()> {
        node.inputs_mut().into_iter().try_for_each(|input| self.gather_by_keys(input))?;
        let needs_keys = |columns: &[ColumnId]| {
            columns.iter().any(|id| self.has_nondeterministic([&self.column_expr(*id)]))
        };
        match node {
            Logical::Recursive { columns, distinct: Some(count), .. } if needs_keys(&columns[..*count]) => {
                return Err(Error::unsupported("a recursive UNION under a nondeterministic collation")
                    .with_hint("Use UNION ALL."));
            }
            Logical::Distinct { input, columns } if needs_keys(columns) => {
                let keys = self.key_columns(input, columns)?;
                *node = self.first_of_each(std::mem::replace(&mut **input, Logical::one_row()), keys, &[])?;
            }
            Logical::Window { input, partition, .. } => *partition = self.key_columns(input, partition)?,
            Logical::Aggregate { groups, aggregates, .. } => {
                aggregates.iter_mut().try_for_each(|(_, call)| self.count_keys(call))?;
                for (id, value) in groups {
                    if !self.has_nondeterministic([&*value]) {
                        continue;
                    }
                    // The group shows the spelling of one of its rows.
                    let (function, args, ty) = self.aggregate("any_value", vec![(value.clone(), 0)], 0)?;
                    aggregates.push((
                        *id,
                        AggregateCall {
                            function,
                            args,
                            order_by: Vec::new(),
                            distinct: false,
                            filter: None,
                            ty,
                            position: 0,
                            stage: Stage::Whole,
                        },
                    ));
                    [*value] = self.equality_keys([value.clone()])?;
                    *id = self.column_of(value);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn count_keys(&self, call: &mut AggregateCall) -> Result<()> {
        if !call.distinct || !self.has_nondeterministic(&call.args) {
            return Ok(());
        }
        let ("count", [counted]) = (call.function.name, &mut call.args[..]) else {
            return Err(Error::unsupported(format!(
                "{}(DISTINCT …) under a nondeterministic collation",
                call.function.name
            ))
            .at(call.position));
        };
        [*counted] = self.equality_keys([counted.clone()])?;
        Ok(())
    }

    fn key_columns(&mut self, input: &mut Logical, columns: &[ColumnId]) -> Result<Vec<ColumnId>> {
        columns
            .iter()
            .map(|id| self.equality_keys([self.column_expr(*id)]).map(|[key]| self.computed(input, key)))
            .collect()
    }

    /// The column that has a value in the rows of a plan, which is extended if it has none.
    pub(crate) fn computed(&mut self, plan: &mut Logical, value: Expr) -> ColumnId {
        if let Expr::Column { id, .. } = value {
            return id;
        }
        let id = self.column_of(&value);
        *plan = Logical::Extend {
            input: Box::new(std::mem::replace(plan, Logical::one_row())),
            exprs: vec![(id, value)],
        };
        id
    }
}
