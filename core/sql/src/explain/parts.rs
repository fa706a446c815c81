//! Changes in WITH: each stands under the first node of the statement after it, as PostgreSQL's `CTE`.

use super::lines::{Line, What};
use super::statement_lines;
use orrery_parse::ast::ExplainOptions;
use orrery_plan::{Change, Statement, With};

pub(super) fn lines(with: &With, options: ExplainOptions) -> Vec<Line> {
    let mut parts: Vec<&Change> = with.before.iter().chain(&with.after).collect();
    parts.sort_by_key(|part| part.working);
    let mut lines = statement_lines(&with.main, options, None, &parts);
    let below = lines.iter().skip(1).position(|line| !matches!(line.what, What::Detail(..)));
    let below = lines.split_off(below.map_or(lines.len(), |place| place + 1));
    for part in &parts {
        lines.push(Line { depth: 0, what: What::Subplan(format!("CTE {}", part.name)) });
        let own = statement_lines(&part.statement, options, None, &parts);
        lines.extend(own.into_iter().map(|line| Line { depth: line.depth + 1, ..line }));
    }
    lines.extend(below);
    lines
}

/// What some columns of a part's rows are called.
pub(super) fn columns(part: &Change, columns: &[usize]) -> Vec<String> {
    let fields = match &part.statement {
        Statement::Query(plan) => plan.root.fields.as_slice(),
        change => change.returning().map_or(&[][..], |returning| &returning.fields),
    };
    columns.iter().map(|&place| fields.get(place).map_or_else(String::new, |it| it.name.clone())).collect()
}
