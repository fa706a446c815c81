//! The variables of a pattern: what each may stand for, and where expressions name them.

use super::model::Graph;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{
    Chain, ElementPattern, Expr, ExprKind, LabelExpr, Name, PathPattern, PathStep, TableExpr,
};
use orrery_parse::walk::{Node, walk};
use orrery_types::names;
use std::collections::BTreeMap;

/// A quantified step: its path, and its place there as written.
pub(super) type Group = (usize, usize);

pub(super) struct Variable {
    is_edge: bool,
    /// Outside of this step it stands for a list.
    pub group: Option<Group>,
    /// Those of its labels, each with an element table and a place that has it.
    pub properties: Vec<(String, (usize, usize))>,
    has_label: bool,
}

#[derive(Default)]
pub(super) struct Variables(pub BTreeMap<String, Variable>);

impl Variables {
    /// Errors: 42704 for an unknown label; 42712 for a name with two meanings.
    pub fn of(graph: &Graph, paths: &[PathPattern]) -> Result<Variables> {
        let mut variables = Variables::default();
        for (index, path) in paths.iter().enumerate() {
            variables.declare_chain(graph, &path.chain, index, None)?;
        }
        let named = Vec::from_iter(paths.iter().filter_map(|it| it.variable.as_ref()));
        let is_taken = |name: &Name| {
            variables.0.contains_key(&name.text) || named.iter().filter(|it| it.text == name.text).count() > 1
        };
        match named.iter().find(|it| is_taken(it)) {
            Some(name) => Err(declared_twice(name)),
            None => Ok(variables),
        }
    }

    fn declare_chain(
        &mut self,
        graph: &Graph,
        chain: &Chain,
        path: usize,
        group: Option<Group>,
    ) -> Result<()> {
        self.declare(graph, &chain.first, false, group)?;
        for (place, (step, vertex)) in chain.steps.iter().enumerate() {
            match step {
                PathStep::Edge(_, edge) => self.declare(graph, edge, true, group)?,
                PathStep::Repeated(part) => {
                    self.declare_chain(graph, &part.body, path, Some((path, place)))?
                }
            }
            self.declare(graph, vertex, false, group)?;
        }
        Ok(())
    }

    fn declare(
        &mut self,
        graph: &Graph,
        pattern: &ElementPattern,
        is_edge: bool,
        group: Option<Group>,
    ) -> Result<()> {
        let elements = graph.matching(is_edge, None);
        let labels = Vec::from_iter(
            elements
                .into_iter()
                .flat_map(|it| graph.elements[it].labels.iter().map(move |label| (it, label))),
        );
        let mut named = Vec::new();
        let shows_all = pattern.label.as_ref().is_none_or(|it| collect_labels(it, &mut named));
        if let Some(name) = named.iter().find(|name| labels.iter().all(|it| it.1.name != name.text)) {
            let message = format!(
                "no {} table has the label \"{}\"",
                if is_edge { "edge" } else { "vertex" },
                name.text
            );
            return Err(Error::new(SqlState::UNDEFINED_OBJECT, message).at(name.at));
        }
        let Some(name) = &pattern.variable else { return Ok(()) };
        let variable = self.0.entry(name.text.clone()).or_insert(Variable {
            is_edge,
            group,
            properties: Vec::new(),
            has_label: false,
        });
        if (variable.is_edge, variable.group) != (is_edge, group) {
            return Err(declared_twice(name));
        }
        // A mention without a label adds nothing to one that has it.
        match (variable.has_label, &pattern.label) {
            (true, None) => return Ok(()),
            (false, Some(_)) => (variable.has_label, variable.properties) = (true, Vec::new()),
            _ => {}
        }
        for (element, label) in
            labels.into_iter().filter(|it| shows_all || named.iter().any(|name| name.text == it.1.name))
        {
            for (property, place) in &label.properties {
                if variable.properties.iter().all(|it| it.0 != *property) {
                    variable.properties.push((property.clone(), (element, *place)));
                }
            }
        }
        Ok(())
    }

    /// The variables whose properties an expression reads. Errors: 42703; 0A000 if a subquery gives one's name to something else.
    pub fn used_by(&self, expr: &mut Expr) -> Result<Vec<Name>> {
        let (mut used, mut error) = (Vec::new(), None);
        walk(Node::Expr(expr), &mut |node| match node {
            Node::Expr(Expr { kind: ExprKind::Column { table: Some(table), name }, .. }) => {
                let Some(variable) = self.0.get(&table.text) else { return };
                used.push(table.clone());
                if variable.properties.iter().all(|it| it.0 != name.text) {
                    let message = format!("variable \"{}\" has no property \"{}\"", table.text, name.text);
                    error.get_or_insert(Error::new(SqlState::UNDEFINED_COLUMN, message).at(table.at));
                }
            }
            Node::From(item) => {
                if let Some(name) =
                    declared_by(item).into_iter().find(|it| self.0.contains_key(names::last(&it.text)))
                {
                    error = Some(
                        Error::unsupported(format!(
                            "a subquery that declares the pattern's variable \"{}\" again",
                            name.text
                        ))
                        .at(name.at),
                    );
                }
            }
            _ => {}
        });
        error.map_or(Ok(used), Err)
    }

    /// Refuses the variables of quantified steps other than `group`. Errors: 42803; those of [`Variables::used_by`].
    pub fn check(&self, expr: &mut Expr, group: Option<Group>) -> Result<()> {
        let is_list = |name: &Name| self.0[&name.text].group.is_some_and(|it| Some(it) != group);
        self.used_by(expr)?.into_iter().find(is_list).map_or(Ok(()), |name| {
            let message = format!(
                "quantified variable \"{}\" must be aggregated, in COLUMNS or in the last WHERE",
                name.text
            );
            Err(Error::new(SqlState::GROUPING_ERROR, message).at(name.at))
        })
    }

    /// [`Variables::check`] for the conditions in a path.
    pub fn check_chain(&self, chain: &mut Chain, path: usize) -> Result<()> {
        let mut outside = Vec::from_iter(&mut chain.first.filter);
        for (place, (step, vertex)) in chain.steps.iter_mut().enumerate() {
            outside.extend(&mut vertex.filter);
            match step {
                PathStep::Edge(_, edge) => outside.extend(&mut edge.filter),
                PathStep::Repeated(part) => {
                    part.body
                        .filters_mut()
                        .into_iter()
                        .chain(&mut part.filter)
                        .try_for_each(|it| self.check(it, Some((path, place))))?;
                }
            }
        }
        outside.into_iter().try_for_each(|it| self.check(it, None))
    }
}

/// Returns whether the expression also admits labels that it does not name.
fn collect_labels<'l>(label: &'l LabelExpr, named: &mut Vec<&'l Name>) -> bool {
    match label {
        LabelExpr::Name(name) => named.push(name),
        LabelExpr::Any => {}
        LabelExpr::Not(inner) => _ = collect_labels(inner, named),
        LabelExpr::And(all) | LabelExpr::Or(all) => {
            return all.iter().filter(|it| collect_labels(it, named)).count() > 0;
        }
    }
    !matches!(label, LabelExpr::Name(_))
}

fn declared_by(item: &TableExpr) -> Vec<&Name> {
    let (alias, own) = match item {
        TableExpr::Table { name, alias, .. } | TableExpr::Versions { name, alias, .. } => {
            (alias.as_ref(), Some(name))
        }
        TableExpr::Function { call, alias, .. } => (alias.as_ref(), Some(&call.name)),
        TableExpr::Subquery { alias, .. }
        | TableExpr::Rows { alias, .. }
        | TableExpr::Value { alias, .. } => (alias.as_ref(), None),
        TableExpr::Aliased { alias, .. } => (Some(alias), None),
        TableExpr::Graph { query, alias } => {
            return query.paths.iter().flat_map(|it| names_in(&it.chain)).chain([&alias.name]).collect();
        }
        TableExpr::Join { condition: orrery_parse::ast::JoinCondition::Using(_, alias), .. } => {
            (None, alias.as_ref())
        }
        TableExpr::Sampled { .. } | TableExpr::Join { .. } | TableExpr::Inspected { .. } => (None, None),
    };
    Vec::from_iter(alias.map(|it| &it.name).or(own))
}

pub(super) fn names_in(chain: &Chain) -> Vec<&Name> {
    let mut all = Vec::from_iter(&chain.first.variable);
    for (step, vertex) in &chain.steps {
        match step {
            PathStep::Edge(_, edge) => all.extend(&edge.variable),
            PathStep::Repeated(part) => all.extend(names_in(&part.body)),
        }
        all.extend(&vertex.variable);
    }
    all
}

fn declared_twice(name: &Name) -> Error {
    Error::new(SqlState::DUPLICATE_ALIAS, format!("variable \"{}\" is declared in two ways", name.text))
        .at(name.at)
}
