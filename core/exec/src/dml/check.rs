//! NOT NULL, CHECK, and the messages of violated constraints.

use super::target::Target;
use crate::{Shared, ValueOutput};
use arrow_array::{Array, ArrayRef, BooleanArray};
use orrery_base::{Cx, Error, Result, SqlState, Subject};
use orrery_expr::Expr;
use orrery_expr::eval;
use orrery_expr::functions::EvalContext;
use orrery_plan::{Rule, Written};
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;

/// The CHECK constraints evaluated over a batch.
pub(super) struct Checks<'a> {
    outcomes: Vec<(&'a Rule, ArrayRef)>,
}

impl<'a> Checks<'a> {
    pub(super) fn evaluate(
        checks: impl IntoIterator<Item = &'a (Rule, Expr)>,
        columns: &[ArrayRef],
        row_count: usize,
        context: &EvalContext<'_>,
    ) -> Result<Self> {
        let outcome = |(rule, predicate): &'a (Rule, Expr)| {
            Ok((rule, eval::evaluate_array(predicate, columns, row_count, context)?))
        };
        Ok(Checks { outcomes: checks.into_iter().map(outcome).collect::<Result<_>>()? })
    }

    /// Those that are for rows written in this way. Suspends for the subqueries of policies.
    pub(super) async fn of_written(
        cx: &Cx,
        runtime: &Shared,
        (checks, written): (&'a [(Rule, Expr)], Written),
        columns: &[ArrayRef],
        row_count: usize,
    ) -> Result<Self> {
        let mut outcomes = Vec::new();
        for (rule, predicate) in checks {
            if rule.is_for(written) {
                outcomes.push((rule, runtime.array(cx, predicate, columns, row_count).await?));
            }
        }
        Ok(Checks { outcomes })
    }

    /// No CHECK constraints: what is left are the columns that may not be NULL.
    pub(super) fn none() -> Self {
        Checks { outcomes: Vec::new() }
    }

    /// The first row that a constraint refuses.
    pub(super) fn first_failing(&self, row_count: usize) -> Option<usize> {
        let fails = |outcome: &ArrayRef, at: usize| {
            let outcome = outcome.as_any().downcast_ref::<BooleanArray>();
            outcome.is_some_and(|outcome| outcome.is_valid(at) && !outcome.value(at))
        };
        (0..row_count).find(|&at| self.outcomes.iter().any(|it| fails(&it.1, at)))
    }

    /// Errors: 23502, then 23514, for row `at` of the batch. A predicate that is NULL passes.
    pub(super) fn row(&self, target: &Target<'_>, at: usize, row: &[Datum]) -> Result<()> {
        for (ordinal, (column, value)) in target.table.columns.iter().zip(row).enumerate() {
            if column.not_null && value.is_null() && target.carried.read.contains(ordinal) {
                return Err(null_value(target.context, target.table, &column.name, row));
            }
        }
        for (rule, outcome) in &self.outcomes {
            let outcome = outcome.as_any().downcast_ref::<BooleanArray>();
            if outcome.is_some_and(|outcome| outcome.is_valid(at) && !outcome.value(at)) {
                return Err(broken(target.context, rule, target.table, row));
            }
        }
        Ok(())
    }
}

fn null_value(output: &dyn ValueOutput, table: &Table, column: &str, row: &[Datum]) -> Error {
    let message = format!(
        "null value in column \"{column}\" of relation \"{}\" violates not-null constraint",
        table.name
    );
    Error::new(SqlState::NOT_NULL_VIOLATION, message)
        .with_detail(failing(output, row, table))
        .about(Subject::Table, &table.name)
        .about(Subject::Column, column)
}

/// 44000, 23502 or 23514 for a row that breaks a rule.
fn broken(output: &dyn ValueOutput, rule: &Rule, table: &Table, row: &[Datum]) -> Error {
    let relation = &table.name;
    let (state, message) = match rule {
        Rule::View(view) => (
            SqlState::WITH_CHECK_OPTION_VIOLATION,
            format!("new row violates check option for view \"{view}\""),
        ),
        Rule::NotNull(column) => return null_value(output, table, column, row),
        Rule::Period(column) => (
            SqlState::CHECK_VIOLATION,
            format!("empty WITHOUT OVERLAPS value found in column \"{column}\" in relation \"{relation}\""),
        ),
        Rule::Partition => {
            let relation = orrery_types::names::last(relation);
            let message = format!("new row for relation \"{relation}\" violates partition constraint");
            (SqlState::CHECK_VIOLATION, message)
        }
        Rule::Check(name) => (
            SqlState::CHECK_VIOLATION,
            format!("new row for relation \"{relation}\" violates check constraint \"{name}\""),
        ),
        Rule::Policy(_) => return Error::denied("new row violates row-level security policy"),
        Rule::PartitionOnConflict => {
            return Error::unsupported("ON CONFLICT DO UPDATE that moves a row to another partition");
        }
        Rule::Domain { domain, constraint } => return violated_domain(domain, constraint.as_deref()),
    };
    let error = Error::new(state, message).with_detail(failing(output, row, table));
    match rule {
        Rule::Check(name) => of_constraint(error, table, name),
        _ => error,
    }
}

/// The error with the names that programs look at.
pub(super) fn of_constraint(error: Error, table: &Table, constraint: &str) -> Error {
    error.about(Subject::Table, &table.name).about(Subject::Constraint, constraint)
}

/// 23502 or 23514 for a value that a domain does not take.
pub fn violated_domain(domain: &str, constraint: Option<&str>) -> Error {
    let Some(own) = constraint else {
        let message = format!("domain {domain} does not allow null values");
        return Error::new(SqlState::NOT_NULL_VIOLATION, message).about(Subject::DataType, domain);
    };
    let message = format!("value for domain {domain} violates check constraint \"{own}\"");
    Error::new(SqlState::CHECK_VIOLATION, message)
        .about(Subject::DataType, domain)
        .about(Subject::Constraint, own)
}

/// Longest text of a value in a message, as PostgreSQL cuts them.
const SHOWN_CHARS_MAX: usize = 64;

fn shown(output: &dyn ValueOutput, value: &Datum, ty: SqlType) -> String {
    let text = output.text(value, ty);
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

fn failing(output: &dyn ValueOutput, row: &[Datum], table: &Table) -> String {
    let values: Vec<_> = table.visible().map(|(at, column)| shown(output, &row[at], column.ty)).collect();
    format!("Failing row contains ({}).", values.join(", "))
}

/// The columns of a key and their values: `(a, b)=(1, null)`.
pub(crate) fn shown_key<'r>(
    output: &dyn ValueOutput,
    table: &Table,
    ordinals: &[usize],
    values: impl IntoIterator<Item = &'r Datum>,
) -> String {
    let names: Vec<&str> = ordinals.iter().map(|&at| table.columns[at].name.as_str()).collect();
    let shown = ordinals.iter().zip(values).map(|(&at, value)| output.text(value, table.columns[at].ty));
    format!("({})=({})", names.join(", "), shown.collect::<Vec<_>>().join(", "))
}

/// 23505 with the columns and values of the key.
pub(super) fn duplicate(
    output: &dyn ValueOutput,
    table: &Table,
    constraint: &str,
    ordinals: &[usize],
    row: &[Datum],
) -> Error {
    let message = format!("duplicate key value violates unique constraint \"{constraint}\"");
    let ordinals = &Vec::from_iter(ordinals.iter().map(|&ordinal| table.declared_column(ordinal)));
    let detail = format!(
        "Key {} already exists.",
        shown_key(output, table, ordinals, ordinals.iter().map(|&at| &row[at]))
    );
    of_constraint(Error::new(SqlState::UNIQUE_VIOLATION, message).with_detail(detail), table, constraint)
}
