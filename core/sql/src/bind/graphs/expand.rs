//! From a GRAPH_TABLE to its query.

use super::aggregates::Extractor;
use super::branch::{Branch, Pattern};
use super::model::Graph;
use super::search::Search;
use super::syntax;
use super::variables::{Group, Variables, names_in};
use crate::bind::expressions::names::output_name;
use orrery_base::governor::Governor;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{
    ElementPattern, Expr, ExprKind, GraphTable, PathPattern, PathStep, Query, Repetition, SelectItem,
};
use orrery_types::catalog::Catalog;

const BRANCH_COUNT_MAX: usize = 256;
/// A quantified step is unrolled into joins, which the planner can reorder, if it has at most so many edges
const UNROLLED_EDGE_COUNT_MAX: usize = 4;
/// and the pattern gets at most so many branches by that.
const UNROLLED_BRANCH_COUNT_MAX: usize = 16;

pub(super) fn expand(
    catalog: &Catalog,
    governor: &Governor,
    graph: &Graph,
    query: GraphTable,
) -> Result<Query> {
    let GraphTable { graph: name, mut paths, mut filter, columns } = query;
    let variables = Variables::of(graph, &paths)?;
    paths.iter_mut().enumerate().try_for_each(|(index, it)| variables.check_chain(&mut it.chain, index))?;
    let mut columns = named_columns(&variables, columns)?;
    let mut extractor = Extractor { catalog, variables: &variables, paths: &paths, found: Vec::new() };
    columns.iter_mut().map(|it| &mut it.1).chain(&mut filter).try_for_each(|it| extractor.extract(it))?;
    let aggregates = extractor.found;
    let pattern = Pattern {
        graph,
        governor,
        variables,
        aggregates,
        branch_count_max: UNROLLED_BRANCH_COUNT_MAX.into(),
        used: Default::default(),
    };
    let mut branches = match branches(&pattern, &paths, filter.as_ref(), true) {
        Err(error) if error.code() == SqlState::STATEMENT_TOO_COMPLEX => {
            pattern.branch_count_max.set(BRANCH_COUNT_MAX);
            branches(&pattern, &paths, filter.as_ref(), false).map_err(|it| it.at(name.at))?
        }
        found => found?,
    };
    if branches.is_empty() {
        // No rows, but the columns have their types, and the conditions are checked.
        let mut empty = Branch::new(&pattern)?;
        let conditions = paths.iter_mut().flat_map(|it| it.chain.filters_mut()).map(|it| it.clone());
        syntax::never().into_iter().chain(conditions).for_each(|it| empty.require(it));
        branches.push(empty);
    }
    let arms = branches.into_iter().map(|mut branch| {
        filter.iter().for_each(|it| branch.require(it.clone()));
        branch.into_select(&columns)
    });
    Ok(syntax::query(Vec::new(), syntax::union_all(arms.collect::<Result<_>>()?).expect("there is a branch")))
}

fn named_columns(variables: &Variables, items: Vec<SelectItem>) -> Result<Vec<(String, Expr)>> {
    let mut columns = Vec::new();
    for item in items {
        match item {
            SelectItem::Star { table: Some(name), excluded, .. }
                if excluded.is_empty()
                    && let Some(variable) = variables.0.get(&name.text) =>
            {
                columns.extend(
                    variable.properties.iter().map(|it| (it.0.clone(), syntax::column(&name.text, &it.0))),
                );
            }
            SelectItem::Star { at, .. } => {
                return Err(
                    Error::unsupported("* in COLUMNS, other than after a variable of the pattern").at(at)
                );
            }
            SelectItem::Expr { expr, alias } => {
                columns.push((alias.map_or_else(|| output_name(&expr), |it| it.text), expr))
            }
        }
    }
    Ok(columns)
}

fn branches<'p>(
    pattern: &'p Pattern<'p>,
    paths: &[PathPattern],
    filter: Option<&Expr>,
    unrolls: bool,
) -> Result<Vec<Branch<'p>>> {
    let (mut all, mut restricted) =
        (vec![Branch::new(pattern)?], restricted_variables(&pattern.variables, filter)?);
    for (index, PathPattern { is_shortest, mode, chain, variable: _ }) in paths.iter().enumerate() {
        let mut chain = chain.clone();
        let is_restricted = |it: &ElementPattern| {
            it.filter.is_some() || it.variable.as_ref().is_some_and(|it| restricted.contains(&it.text))
        };
        // A search should begin at the end that has fewer rows.
        let is_backward = !is_restricted(&chain.first)
            && chain.steps.last().is_some_and(|it| is_restricted(&it.1))
            && are_steps_independent(pattern, &mut chain.steps, index)?;
        if is_backward {
            chain.reverse();
        }
        all = pattern.extend(all, |it| Ok(it.start(&chain.first, *mode, is_backward)))?;
        for (place, (step, next)) in chain.steps.iter().enumerate() {
            let group = (index, if is_backward { chain.steps.len() - 1 - place } else { place });
            all = pattern.extend(all, |branch| match step {
                PathStep::Edge(direction, edge) => Ok(branch.follow(*direction, edge, next)),
                PathStep::Repeated(part) => match part.max.filter(|_| unrolls && !is_shortest) {
                    Some(max) if max as usize <= UNROLLED_EDGE_COUNT_MAX / part.body.steps.len() => {
                        unroll(branch, part, max, group, next)
                    }
                    _ => Search { part, group, is_shortest: *is_shortest }.run(branch, next),
                },
            })?;
        }
        restricted.extend(names_in(&chain).into_iter().map(|it| it.text.clone()));
    }
    Ok(all)
}

fn unroll<'p>(
    branch: Branch<'p>,
    part: &Repetition,
    max: u32,
    group: Group,
    next: &ElementPattern,
) -> Result<Vec<Branch<'p>>> {
    let (pattern, mut ends, mut open) = (branch.pattern, Vec::new(), vec![branch]);
    for count in 0..=max {
        if count > 0 {
            open = pattern.extend(open, |it| {
                it.at(&part.body.first).map_or(Ok(Vec::new()), |it| it.repeat(part, group))
            })?;
        }
        ends.extend(open.iter().filter(|_| count >= part.min).filter_map(|it| it.clone().at(next)));
    }
    Ok(ends)
}

/// The variables for which the last WHERE has a condition of their own.
fn restricted_variables(variables: &Variables, filter: Option<&Expr>) -> Result<Vec<String>> {
    let conjuncts = match filter {
        Some(Expr { kind: ExprKind::And(all), .. }) => all.clone(),
        other => Vec::from_iter(other.cloned()),
    };
    let mut restricted = Vec::new();
    for mut conjunct in conjuncts {
        let used = variables.used_by(&mut conjunct)?;
        restricted.extend(
            used.first()
                .filter(|first| used.iter().all(|it| it.text == first.text))
                .map(|it| it.text.clone()),
        );
    }
    Ok(restricted)
}

/// Whether a path's quantified steps read only their own variables, so that it can be followed in either direction.
fn are_steps_independent(
    pattern: &Pattern<'_>,
    steps: &mut [(PathStep, ElementPattern)],
    path: usize,
) -> Result<bool> {
    let mut arguments = Vec::from_iter(
        pattern.aggregates.iter().filter(|it| it.group.0 == path).map(|it| it.argument.clone()),
    );
    let mut exprs = Vec::from_iter(&mut arguments);
    for (step, _) in steps {
        if let PathStep::Repeated(part) = step {
            exprs.extend(part.body.filters_mut().into_iter().chain(&mut part.filter));
        }
    }
    let used = exprs.into_iter().map(|it| pattern.variables.used_by(it)).collect::<Result<Vec<_>>>()?;
    Ok(used.iter().flatten().all(|it| pattern.variables.0[&it.text].group.is_some()))
}
