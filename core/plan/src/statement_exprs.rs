//! Visits the expressions of a planned statement.

use crate::nodes::own_exprs;
use crate::{MergeAction, Statement};
use orrery_expr::Expr;

impl Statement {
    /// Whether `test` holds for something that it evaluates. That leaves out triggers, and generated columns and partition keys, which are immutable.
    pub fn any_expr(&self, test: fn(&Expr) -> bool) -> bool {
        let holds = |expr: &Expr| expr.any(&mut { test });
        let in_node = |node: &crate::PlanNode| {
            let mut is_found = false;
            own_exprs(node, &mut |it| is_found |= holds(it));
            is_found.then_some(())
        };
        self.parts()
            .into_iter()
            .any(|it| !it.source().gather(&in_node).is_empty() || it.exprs_of_change().into_iter().any(holds))
    }

    fn exprs_of_change(&self) -> Vec<&Expr> {
        fn seconds<T>(pairs: &[(T, Expr)]) -> impl Iterator<Item = &Expr> {
            pairs.iter().map(|it| &it.1)
        }
        let mut all = Vec::from_iter(self.returning().into_iter().flat_map(|it| &it.exprs));
        match self {
            Statement::Insert(insert) => {
                all.extend(seconds(&insert.checks));
                all.extend(
                    insert.conflict_update.iter().flat_map(|it| seconds(&it.assignments).chain(&it.filter)),
                );
            }
            Statement::Update(update) => {
                all.extend(seconds(&update.assignments).chain(seconds(&update.checks)))
            }
            Statement::Merge(merge) => {
                all.extend(seconds(&merge.checks));
                for action in &merge.actions {
                    match action {
                        MergeAction::Update(assignments) => all.extend(seconds(assignments)),
                        MergeAction::Insert(values) => all.extend(values),
                        MergeAction::Nothing | MergeAction::Delete => {}
                    }
                }
            }
            Statement::Query(_) | Statement::Delete(_) | Statement::With(_) => {}
        }
        for member in self.members().into_iter().flat_map(|it| &it.tables) {
            all.extend(seconds(&member.insert.checks).chain(seconds(&member.assignments)));
        }
        for related in self.relations().into_iter().flat_map(|it| it.tables.values()) {
            all.extend(seconds(&related.checks).chain(&related.defaults));
        }
        all
    }
}
