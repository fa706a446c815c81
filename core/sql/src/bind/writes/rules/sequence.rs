//! Plans a statement and the actions of its rules as steps in order, and finds the one that the command tag counts.

use crate::bind::logical::LogicalPlan;
use orrery_base::{Governor, Result};
use orrery_plan::optimize::{Guide, Methods};
use orrery_plan::{Change, Delete, Insert, Rewritten, Statement, Update, With};
use orrery_types::catalog::triggers::Operation;
use std::sync::Arc;

/// The actions that a statement fires. Each may have its own.
pub(crate) struct RuleActions {
    operation: Operation,
    replaces_statement: bool,
    actions: Vec<(Role, LogicalPlan)>,
}

/// What a step is to the user's statement.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Original,
    Instead,
    Also,
    /// A rule has taken its place, and it has no rows.
    Replaced,
}

impl RuleActions {
    pub(super) fn new(operation: Operation, replaces_statement: bool) -> Self {
        RuleActions { operation, replaces_statement, actions: Vec::new() }
    }

    pub(super) fn push(&mut self, action: LogicalPlan, is_instead: bool) {
        self.actions.push((if is_instead { Role::Instead } else { Role::Also }, action));
    }

    pub(super) fn attach_to(self, plan: &mut LogicalPlan) {
        if self.replaces_statement {
            plan.drop_rows();
        }
        plan.rules = (self.replaces_statement || !self.actions.is_empty()).then_some(self);
    }

    /// Plans a statement that has rules.
    pub(in crate::bind) fn optimize(
        plan: LogicalPlan,
        methods: Methods,
        governor: &Arc<Governor>,
    ) -> Result<Statement> {
        let operation = plan.rules.as_ref().expect("the statement has rules").operation;
        let mut steps = Vec::new();
        add_steps(Role::Original, plan, &mut steps);
        let original = if operation == Operation::Insert { 0 } else { steps.len() - 1 };
        let mut counted = None;
        let mut parts = Vec::with_capacity(steps.len());
        for (place, (role, step)) in steps.into_iter().enumerate() {
            let mut statement = step.optimize(methods, Guide::default(), governor)?;
            if let Statement::Insert(Insert { returning, .. })
            | Statement::Update(Update { returning, .. })
            | Statement::Delete(Delete { returning, .. }) = &mut statement
                && role == Role::Replaced
            {
                *returning = None;
            }
            // The statement itself counts if it runs, and otherwise the last INSTEAD action of its kind.
            let is_alike = matches!(
                (&statement, operation),
                (Statement::Insert(_), Operation::Insert)
                    | (Statement::Update(_), Operation::Update)
                    | (Statement::Delete(_), Operation::Delete)
            );
            if role == Role::Original || role == Role::Instead && is_alike && counted != Some(original) {
                counted = Some(place);
            }
            // Nothing reads these working tables. EXPLAIN orders the parts by their numbers.
            parts.push(Change { name: "rule".to_owned(), working: usize::MAX / 2 + place, statement });
        }
        let main = parts.iter().position(|part| part.statement.returning().is_some()).unwrap_or(original);
        let after = parts.split_off(main + 1);
        let main = parts.remove(main).statement;
        let rewritten = Some(Rewritten { operation, counted });
        Ok(Statement::With(Box::new(With { before: parts, main, after, shares_tables: false, rewritten })))
    }
}

fn add_steps(role: Role, mut plan: LogicalPlan, steps: &mut Vec<(Role, LogicalPlan)>) {
    let Some(RuleActions { operation, replaces_statement, actions }) = plan.rules.take() else {
        return steps.push((role, plan));
    };
    let first = steps.len();
    for (role, action) in actions {
        add_steps(role, action, steps);
    }
    let place = if operation == Operation::Insert { first } else { steps.len() };
    steps.insert(place, (if replaces_statement { Role::Replaced } else { role }, plan));
}
