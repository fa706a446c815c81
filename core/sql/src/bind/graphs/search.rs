//! A quantified step as a breadth-first search: a recursive query that runs for each row of the pattern so far.
//!
//! Its rows have the links of every vertex table that it can reach, all NULL but those of one. For ANY SHORTEST they are the recursion's
//! key, so each vertex is expanded once, from the first path that reaches it.

use super::branch::{Branch, Item, Row};
use super::model::value_name;
use super::syntax::{self, binary, call, column, node, number};
use super::variables::Group;
use orrery_base::{Error, Result};
use orrery_parse::ast::{
    CommonTable, ElementPattern, Expr, ExprKind, PathMode, Repetition, SetExpr, TableExpr,
};
use orrery_types::SqlType;
use std::rc::Rc;

const RECURSION: &str = "graph search";
/// The rows of the last round.
const FRONTIER: &str = "graph frontier";
const DEPTH: &str = "search depth";
const VISITED: &str = "search visited";

pub(super) struct Search<'s> {
    pub part: &'s Repetition,
    pub group: Group,
    pub is_shortest: bool,
}

impl Search<'_> {
    /// Returns a branch for each table in which `next` can be. Errors: 54001, 0A000.
    pub fn run<'p>(&self, mut branch: Branch<'p>, next: &ElementPattern) -> Result<Vec<Branch<'p>>> {
        let alias = branch.new_alias("graph path");
        let (mut tables, mut steps, mut done_count) = (vec![branch.vertex.element], Vec::new(), 0);
        while let Some(&element) = tables.get(done_count) {
            for step in self.steps_from(branch.clone(), element)? {
                tables.extend(Some(step.vertex.element).filter(|it| !tables.contains(it)));
                steps.push(step);
            }
            steps = branch.pattern.extend(steps, |it| Ok(vec![it]))?;
            done_count += 1;
        }
        let (first, key_count) = self.columns(&branch, &tables, number(0));
        let all = |table| Vec::from_iter(first.iter().map(|it| (it.0.clone(), column(table, &it.0))));
        let whole = || syntax::select(all(RECURSION), vec![syntax::table(RECURSION, RECURSION)], Vec::new());
        let arms = steps.into_iter().map(|it| self.arm(it, &tables)).collect::<Result<_>>()?;
        let mut body = syntax::select(first.clone(), Vec::new(), Vec::new());
        if let Some(arms) = syntax::union_all(arms) {
            // A recursive query may name itself only once.
            let step = syntax::query(vec![syntax::common_table(FRONTIER, whole())], arms);
            body = syntax::union(!self.is_shortest, body, SetExpr::Query(Box::new(step)));
        }
        let key_count =
            (self.is_shortest && matches!(body, SetExpr::SetOperation { .. })).then_some(key_count);
        let columns = first.iter().map(|it| syntax::name(&it.0)).collect();
        let recursion =
            CommonTable { recursive: true, key_count, columns, ..syntax::common_table(RECURSION, body) };
        let query = Box::new(syntax::query(vec![recursion], whole()));
        self.continue_from(
            &mut branch,
            TableExpr::Subquery { query, lateral: true, alias: syntax::alias(&alias, &[]), at: 0 },
            &alias,
        );
        branch.require(binary(column(&alias, DEPTH), ">=", number(self.part.min as usize)));
        Ok(tables
            .into_iter()
            .filter_map(|element| branch.clone().at_linked(Row { element, alias: alias.clone() }, next))
            .collect())
    }

    /// One repetition from the frontier's vertices of one table.
    fn steps_from<'p>(&self, mut branch: Branch<'p>, element: usize) -> Result<Vec<Branch<'p>>> {
        (branch.items, branch.conditions) = (Vec::new(), Vec::new());
        self.continue_from(&mut branch, syntax::table(FRONTIER, FRONTIER), FRONTIER);
        self.part
            .max
            .inspect(|max| branch.require(binary(column(FRONTIER, DEPTH), "<", number(*max as usize))));
        let (first, linked) = (&self.part.body.first, Row { element, alias: FRONTIER.to_owned() });
        branch.vertex = linked.clone();
        let started =
            if first.variable.is_some() { branch.at_linked(linked, first) } else { branch.at(first) };
        started.map_or(Ok(Vec::new()), |it| it.repeat(self.part, self.group))
    }

    /// Takes the path's state from rows of the search.
    fn continue_from(&self, branch: &mut Branch<'_>, rows: TableExpr, alias: &str) {
        branch.items.push(Item::Other(Rc::new(rows)));
        branch.visited = (Some(column(alias, VISITED)), Vec::new());
        for (index, name) in self.state_columns(branch) {
            branch.states[index] = Rc::new(column(alias, &name));
        }
    }

    fn state_columns(&self, branch: &Branch<'_>) -> Vec<(usize, String)> {
        let own = branch.pattern.aggregates.iter().enumerate().filter(|it| it.1.group == self.group);
        own.map(|(index, _)| (index, format!("search state {index}"))).collect()
    }

    fn arm(&self, step: Branch<'_>, tables: &[usize]) -> Result<SetExpr> {
        let (columns, _) = self.columns(&step, tables, binary(column(FRONTIER, DEPTH), "+", number(1)));
        for expr in columns.iter().map(|it| &it.1).chain(step.conditions.iter().map(|it| &**it)) {
            if let Some(name) = step.pattern.variables.used_by(&mut expr.clone())?.first() {
                return Err(Error::unsupported(format!(
                    "a search that reads the later variable \"{}\"",
                    name.text
                ))
                .at(name.at));
            }
        }
        step.into_select(&columns)
    }

    /// A row of the search for where a branch stands, and how many of its columns are the key.
    fn columns(&self, branch: &Branch<'_>, tables: &[usize], depth: Expr) -> (Vec<(String, Expr)>, usize) {
        let (pattern, mut columns) = (branch.pattern, Vec::new());
        for (element, place) in
            tables.iter().flat_map(|it| pattern.graph.links(*it).into_iter().map(|place| (*it, place)))
        {
            let value = if element == branch.vertex.element {
                pattern.value(&branch.vertex, place)
            } else {
                pattern.graph.null(element, place)
            };
            columns.push((value_name(element, place), value));
        }
        if self.is_shortest && self.part.min > 0 {
            // A path that is too short to count must not hide a longer one.
            let args = vec![depth.clone(), number(self.part.min as usize)];
            columns.push(("search stage".to_owned(), node(ExprKind::Extreme { greatest: false, args })));
        }
        let key_count = columns.len();
        columns.push((DEPTH.to_owned(), depth));
        if branch.mode != PathMode::Walk {
            let nothing = node(ExprKind::Cast {
                input: Box::new(node(ExprKind::String(String::new()))),
                ty: SqlType::Text,
            });
            let before = branch.visited.0.clone().unwrap_or(node(ExprKind::Array(vec![nothing])));
            let visited = branch
                .visited
                .1
                .iter()
                .fold(before, |all, it| call("array_append", vec![all, pattern.identity(it)]));
            columns.push((VISITED.to_owned(), visited));
        }
        columns.extend(
            self.state_columns(branch)
                .into_iter()
                .map(|(index, name)| (name, (*branch.states[index]).clone())),
        );
        (columns, key_count)
    }
}
