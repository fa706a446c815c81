//! One way in which the graph's tables fit a pattern, and the join that it becomes. Each step of the pattern turns a branch into any number of others.

use super::aggregates::{PathAggregate, STATES};
use super::model::{End, Graph, value_name};
use super::syntax::{self, and, binary, column, is_not_true, node, number};
use super::variables::{Group, Variables, names_in};
use orrery_base::governor::Governor;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{
    EdgeDirection, ElementPattern, Expr, ExprKind, Name, PathMode, PathStep, Repetition, SetExpr, TableExpr,
};
use orrery_parse::walk::{Node, walk};
use orrery_plan::RELATION_COUNT_MAX;
use orrery_types::{SqlType, names};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// What all branches of a GRAPH_TABLE share.
pub(super) struct Pattern<'p> {
    pub graph: &'p Graph,
    pub governor: &'p Governor,
    pub variables: Variables,
    pub aggregates: Vec<PathAggregate>,
    pub branch_count_max: Cell<usize>,
    /// The places that are read, by element table. Others are left out, since a role may lack the privilege for them.
    pub used: RefCell<BTreeMap<usize, BTreeSet<usize>>>,
}

/// A row of an element table, in an item of FROM.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Row {
    pub element: usize,
    pub alias: String,
}

#[derive(Clone)]
pub(super) enum Item {
    Element(Row),
    Other(Rc<TableExpr>),
}

#[derive(Clone)]
pub(super) struct Branch<'p> {
    pub pattern: &'p Pattern<'p>,
    pub items: Vec<Item>,
    /// Properties in them are replaced at the end, since they may be of variables further on.
    pub conditions: Vec<Rc<Expr>>,
    /// Of [`Pattern::aggregates`].
    pub states: Vec<Rc<Expr>>,
    pub bindings: BTreeMap<String, Row>,
    /// The vertex that the path has reached.
    pub vertex: Row,
    pub mode: PathMode,
    /// The path is followed from its end.
    pub is_backward: bool,
    /// What the path must not repeat: an array of what its last search has passed, and the rows since. SIMPLE keeps departures (`true`) and arrivals apart.
    pub visited: (Option<Expr>, Vec<(Row, bool)>),
    alias_count: usize,
}

impl<'p> Pattern<'p> {
    pub fn value(&self, row: &Row, place: usize) -> Expr {
        self.used.borrow_mut().entry(row.element).or_default().insert(place);
        column(&row.alias, &value_name(row.element, place))
    }

    /// Errors: 54001.
    pub fn extend(
        &self,
        branches: Vec<Branch<'p>>,
        mut step: impl FnMut(Branch<'p>) -> Result<Vec<Branch<'p>>>,
    ) -> Result<Vec<Branch<'p>>> {
        let mut all = Vec::new();
        for branch in branches {
            let is_long = branch.items.len() > RELATION_COUNT_MAX;
            self.governor.spend(branch.conditions.len() + self.graph.elements.len())?;
            all.extend(step(branch)?);
            if is_long || all.len() > self.branch_count_max.get() {
                return Err(Error::new(
                    SqlState::STATEMENT_TOO_COMPLEX,
                    "the graph pattern is too long, or fits too many combinations of tables",
                )
                .with_hint("Give its elements labels, and its edges directions."));
            }
        }
        Ok(all)
    }

    /// A text that no other row of the graph has.
    pub fn identity(&self, (row, is_departure): &(Row, bool)) -> Expr {
        let key = self.graph.elements[row.element].key.iter().map(|it| self.value(row, *it));
        let parts = [number(2 * row.element + usize::from(*is_departure))].into_iter().chain(key);
        node(ExprKind::Cast { input: Box::new(node(ExprKind::Row(parts.collect()))), ty: SqlType::Text })
    }

    fn have_one_key(&self, one: &Row, other: &Row) -> Expr {
        and(self.graph.elements[one.element]
            .key
            .iter()
            .map(|it| binary(self.value(one, *it), "=", self.value(other, *it)))
            .collect())
    }

    fn ends_at(&self, edge: &Row, end: &End, vertex: &Row) -> Expr {
        and(end
            .pairs
            .iter()
            .map(|it| binary(self.value(edge, it.0), "=", self.value(vertex, it.1)))
            .collect())
    }
}

impl<'p> Branch<'p> {
    pub fn new(pattern: &'p Pattern<'p>) -> Result<Self> {
        let mut branch = Branch {
            pattern,
            items: Vec::new(),
            conditions: Vec::new(),
            states: Vec::new(),
            bindings: BTreeMap::new(),
            vertex: Row::default(),
            mode: PathMode::Walk,
            is_backward: false,
            visited: Default::default(),
            alias_count: 0,
        };
        let initial = |it: &PathAggregate| Ok(Rc::new(it.initial(branch.resolve(&it.argument, true)?)));
        branch.states = pattern.aggregates.iter().map(initial).collect::<Result<_>>()?;
        Ok(branch)
    }

    pub fn new_alias(&mut self, stem: &str) -> String {
        self.alias_count += 1;
        format!("{} {}", names::cut(stem, 50), self.alias_count)
    }

    pub fn require(&mut self, condition: Expr) {
        self.conditions.push(Rc::new(condition));
    }

    /// Begins a path.
    pub fn start(mut self, first: &ElementPattern, mode: PathMode, is_backward: bool) -> Vec<Self> {
        (self.mode, self.is_backward, self.visited) = (mode, is_backward, Default::default());
        let start_in = |element| {
            let mut branch = self.clone();
            branch.vertex = branch.row_for(element, first)?;
            branch.visited.1.extend((mode == PathMode::Acyclic).then(|| (branch.vertex.clone(), false)));
            branch.at(first)
        };
        self.pattern.graph.matching(false, first.label.as_ref()).into_iter().filter_map(start_in).collect()
    }

    /// The vertex that the path has reached must fit a pattern.
    pub fn at(mut self, vertex: &ElementPattern) -> Option<Self> {
        self.bind(self.vertex.clone(), vertex).map(|()| self)
    }

    /// The same where only the links of that vertex are at hand.
    pub fn at_linked(mut self, linked: Row, vertex: &ElementPattern) -> Option<Self> {
        self.vertex = self.row_for(linked.element, vertex)?;
        self.require(self.pattern.have_one_key(&self.vertex, &linked));
        self.at(vertex)
    }

    /// The variable's row, or a new item of FROM. `None` if that row is of another table.
    fn row_for(&mut self, element: usize, wanted: &ElementPattern) -> Option<Row> {
        let variable = wanted.variable.as_ref().map(|it| it.text.as_str());
        if let Some(row) = variable.and_then(|it| self.bindings.get(it)) {
            return (row.element == element).then(|| row.clone());
        }
        // The prefix keeps a nested GRAPH_TABLE, whose variables have other names, from hiding it.
        let stem =
            variable.or(self.pattern.variables.0.keys().next().map(String::as_str)).unwrap_or("any element");
        let row = Row { element, alias: self.new_alias(stem) };
        self.items.push(Item::Element(row.clone()));
        Some(row)
    }

    fn bind(&mut self, row: Row, ElementPattern { variable, label, filter }: &ElementPattern) -> Option<()> {
        let known = variable
            .as_ref()
            .map_or(&row, |it| self.bindings.entry(it.text.clone()).or_insert_with(|| row.clone()))
            .clone();
        if known.element != row.element
            || label.as_ref().is_some_and(|it| !self.pattern.graph.elements[row.element].matches(it))
        {
            return None;
        } else if known != row {
            self.require(self.pattern.have_one_key(&known, &row));
        }
        self.conditions.extend(filter.clone().map(Rc::new));
        Some(())
    }

    /// Follows one edge to the next vertex.
    pub fn follow(
        &self,
        direction: EdgeDirection,
        edge: &ElementPattern,
        next: &ElementPattern,
    ) -> Vec<Self> {
        let graph = self.pattern.graph;
        let near_ends: &[usize] = match direction {
            EdgeDirection::Right => &[0],
            EdgeDirection::Left => &[1],
            EdgeDirection::Any => &[0, 1],
        };
        let along = |(element, near): (usize, usize)| {
            let ends = graph.elements[element]
                .ends
                .as_ref()
                .filter(|it| it[near].vertex == graph.elements[self.vertex.element].name)?;
            let mut branch = self.clone();
            let row = branch.row_for(element, edge)?;
            branch.vertex = branch.row_for(graph.find(&ends[1 - near].vertex, false)?, next)?;
            branch.require(self.pattern.ends_at(&row, &ends[near], &self.vertex));
            branch.require(self.pattern.ends_at(&row, &ends[1 - near], &branch.vertex));
            if near != near_ends[0] && ends[0].vertex == ends[1].vertex {
                // A loop matches once, and the other direction has it.
                branch.require(is_not_true(self.pattern.ends_at(&row, &ends[0], &self.vertex)));
            }
            let passed = match self.mode {
                PathMode::Walk => vec![],
                PathMode::Trail => vec![(row.clone(), false)],
                PathMode::Acyclic => vec![(branch.vertex.clone(), false)],
                PathMode::Simple => vec![(branch.vertex.clone(), false), (self.vertex.clone(), true)],
            };
            passed.into_iter().for_each(|it| branch.visit(it));
            branch.bind(row, edge)?;
            branch.at(next)
        };
        graph
            .matching(true, edge.label.as_ref())
            .into_iter()
            .flat_map(|it| near_ends.iter().map(move |near| (it, *near)))
            .filter_map(along)
            .collect()
    }

    fn visit(&mut self, new: (Row, bool)) {
        let rivals = self.visited.1.iter().filter(|it| (it.0.element, it.1) == (new.0.element, new.1));
        self.conditions
            .extend(rivals.map(|it| Rc::new(is_not_true(self.pattern.have_one_key(&it.0, &new.0)))));
        if let Some(array) = self.visited.0.clone().map(Box::new) {
            let input = Box::new(self.pattern.identity(&new));
            self.require(node(ExprKind::QuantifiedArray {
                input,
                lookup: orrery_parse::ast::OperatorLookup::BuiltIn,
                op: "<>".to_owned(),
                all: true,
                array,
            }));
        }
        self.visited.1.push(new);
    }

    /// One repetition of a quantified step, whose first vertex is bound. Its variables are free again afterwards.
    pub fn repeat(self, part: &Repetition, group: Group) -> Result<Vec<Self>> {
        let pattern = self.pattern;
        let mut branches = vec![self];
        for (step, next) in &part.body.steps {
            let PathStep::Edge(direction, edge) = step else {
                return Err(Error::internal("a quantifier inside another"));
            };
            branches = pattern.extend(branches, |it| Ok(it.follow(*direction, edge, next)))?;
        }
        for branch in &mut branches {
            let conditions = branch.conditions.iter().map(|it| &**it).chain(&part.filter);
            branch.conditions =
                conditions.map(|it| branch.resolve(it, false).map(Rc::new)).collect::<Result<_>>()?;
            for (index, aggregate) in pattern.aggregates.iter().enumerate().filter(|it| it.1.group == group) {
                let (state, value) =
                    ((*branch.states[index]).clone(), branch.resolve(&aggregate.argument, false)?);
                branch.states[index] = Rc::new(aggregate.next(state, value, branch.is_backward));
            }
            names_in(&part.body).into_iter().for_each(|it| drop(branch.bindings.remove(&it.text)));
        }
        Ok(branches)
    }

    /// Replaces properties and states. A variable that is not bound stays, or if `is_final` has NULL for each property. Errors: 53200, 57014.
    pub fn resolve(&self, expr: &Expr, is_final: bool) -> Result<Expr> {
        let (mut expr, mut node_count) = (expr.clone(), 0);
        walk(Node::Expr(&mut expr), &mut |node| {
            node_count += 1;
            if let Node::Expr(expr) = node
                && let ExprKind::Column { table: Some(table), name } = &expr.kind
                && let Some(value) = self.property(table, name, is_final)
            {
                expr.kind = value.kind;
            }
        });
        self.pattern.governor.hold(node_count * size_of::<Expr>()).map(|()| expr)
    }

    fn property(&self, variable: &Name, name: &Name, is_final: bool) -> Option<Expr> {
        if variable.text == STATES {
            return Some((**self.states.get(name.text.parse::<usize>().ok()?)?).clone());
        }
        let Pattern { graph, variables, .. } = self.pattern;
        let (_, (element, place)) =
            variables.0.get(&variable.text)?.properties.iter().find(|it| it.0 == name.text)?;
        let row = self.bindings.get(&variable.text);
        let own = row
            .and_then(|row| Some(self.pattern.value(row, graph.elements[row.element].property(&name.text)?)));
        own.or_else(|| (is_final || row.is_some()).then(|| graph.null(*element, *place)))
    }

    pub fn into_select(self, columns: &[(String, Expr)]) -> Result<SetExpr> {
        let columns =
            columns.iter().map(|it| Ok((it.0.clone(), self.resolve(&it.1, true)?))).collect::<Result<_>>()?;
        let conditions = self.conditions.iter().map(|it| self.resolve(it, true)).collect::<Result<_>>()?;
        let used = self.pattern.used.borrow();
        let from = self.items.iter().map(|item| match item {
            Item::Element(Row { element, alias }) => syntax::derived(
                self.pattern.graph.rows(*element, used.get(element).into_iter().flatten().copied()),
                alias,
                &[],
            ),
            Item::Other(item) => (**item).clone(),
        });
        Ok(syntax::select(columns, from.collect(), conditions))
    }
}
