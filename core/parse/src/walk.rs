//! Visits the nodes of a query or a change of rows, parents before their children. It does not recurse.

use super::ast::{
    Assignment, CommonTable, ConflictTarget, Expr, ExprKind, FrameEdge, FunctionCall, GroupItem, IndexKey,
    InsertSource, JoinCondition, MergeAction, OrderItem, Over, PartStep, Query, Returning, Select,
    SelectItem, SetExpr, Statement, Subscript, TableExpr, WindowSpec,
};
use std::sync::Arc;

/// A node of the syntax tree.
pub enum Node<'a> {
    Statement(&'a mut Statement),
    Query(&'a mut Query),
    Body(&'a mut SetExpr),
    From(&'a mut TableExpr),
    Expr(&'a mut Expr),
}

/// `visit` may change the node that it is given: the children that the node has afterwards are visited.
pub fn walk(root: Node<'_>, visit: &mut dyn FnMut(&mut Node<'_>)) {
    let mut stack = Children(vec![root]);
    while let Some(mut node) = stack.0.pop() {
        visit(&mut node);
        let first = stack.0.len();
        match node {
            Node::Statement(statement) => stack.of_statement(statement),
            Node::Query(query) => stack.of_query(query),
            Node::Body(body) => stack.of_body(body),
            Node::From(item) => stack.of_from(item),
            Node::Expr(expr) => stack.of_expr(&mut expr.kind),
        }
        stack.0[first..].reverse();
    }
}

/// The expressions directly below one; not those of its subqueries.
pub fn operands(expr: &mut Expr) -> Vec<&mut Expr> {
    let mut children = Children(Vec::new());
    children.of_expr(&mut expr.kind);
    children
        .0
        .into_iter()
        .filter_map(|it| if let Node::Expr(expr) = it { Some(expr) } else { None })
        .collect()
}

impl Statement {
    /// A copy of a query or a change of rows; `None` for other statements.
    pub fn copy_of_rows(&self) -> Option<Statement> {
        Some(match self {
            Statement::Query(it) => Statement::Query(it.clone()),
            Statement::Insert(it) => Statement::Insert(it.clone()),
            Statement::Update(it) => Statement::Update(it.clone()),
            Statement::Delete(it) => Statement::Delete(it.clone()),
            Statement::Erase(it) => Statement::Erase(it.clone()),
            Statement::Merge(it) => Statement::Merge(it.clone()),
            _ => return None,
        })
    }
}

struct Children<'a>(Vec<Node<'a>>);

impl<'a> Children<'a> {
    fn exprs(&mut self, exprs: impl IntoIterator<Item = &'a mut Expr>) {
        self.0.extend(exprs.into_iter().map(Node::Expr));
    }

    fn order(&mut self, items: &'a mut [OrderItem]) {
        self.exprs(items.iter_mut().map(|it| &mut it.expr));
    }

    fn items(&mut self, items: impl IntoIterator<Item = &'a mut SelectItem>) {
        for item in items {
            if let SelectItem::Expr { expr, .. } = item {
                self.0.push(Node::Expr(expr));
            }
        }
    }

    fn returning(&mut self, clause: &'a mut Option<Returning>) {
        self.items(clause.iter_mut().flat_map(|clause| &mut clause.items));
    }

    fn subscripts(&mut self, subscripts: &'a mut [Subscript]) {
        self.exprs(subscripts.iter_mut().flat_map(|it| it.lower.iter_mut().chain(&mut it.upper)));
    }

    fn steps(&mut self, steps: &'a mut [PartStep]) {
        for step in steps {
            if let PartStep::Elements(subscripts) = step {
                self.subscripts(subscripts);
            }
        }
    }

    fn assignments(&mut self, assignments: &'a mut [Assignment]) {
        for Assignment { part, value, column: _ } in assignments {
            self.steps(part);
            self.0.push(Node::Expr(value));
        }
    }

    fn with(&mut self, tables: &'a mut [CommonTable]) {
        for CommonTable { query, change, .. } in tables {
            let Some(change) = change else {
                self.0.push(Node::Query(Arc::make_mut(query)));
                continue;
            };
            if let Some(copy) = change.copy_of_rows() {
                *change = Arc::new(copy);
            }
            self.0.extend(Arc::get_mut(change).map(Node::Statement));
        }
    }

    fn of_statement(&mut self, statement: &'a mut Statement) {
        match statement {
            Statement::Query(query) => self.0.push(Node::Query(query)),
            Statement::Insert(insert) => {
                self.with(&mut insert.with);
                insert.parts.iter_mut().for_each(|steps| self.steps(steps));
                if let InsertSource::Query(query) = &mut insert.source {
                    self.0.push(Node::Query(query));
                }
                if let Some(conflict) = &mut insert.on_conflict {
                    if let ConflictTarget::Keys { keys, filter, .. } = &mut conflict.target {
                        let expr = |key: &'a mut IndexKey| match key {
                            IndexKey::Expr(_, expr) => Some(expr),
                            IndexKey::Column(_) => None,
                        };
                        self.exprs(keys.iter_mut().filter_map(expr).chain(filter));
                    }
                    if let Some(update) = &mut conflict.update {
                        self.assignments(&mut update.assignments);
                        self.exprs(&mut update.filter);
                    }
                }
                self.returning(&mut insert.returning);
            }
            Statement::Update(update) => {
                self.with(&mut update.with);
                self.assignments(&mut update.assignments);
                self.0.extend(update.from.iter_mut().map(Node::From));
                self.exprs(&mut update.filter);
                self.returning(&mut update.returning);
            }
            Statement::Delete(delete) | Statement::Erase(delete) => {
                self.with(&mut delete.with);
                self.0.extend(delete.using.iter_mut().map(Node::From));
                self.exprs(&mut delete.filter);
                self.returning(&mut delete.returning);
            }
            Statement::Merge(merge) => {
                self.with(&mut merge.with);
                self.0.extend([Node::From(&mut merge.source), Node::Expr(&mut merge.on)]);
                for clause in &mut merge.clauses {
                    self.exprs(&mut clause.condition);
                    match &mut clause.action {
                        MergeAction::Update(assignments) => self.assignments(assignments),
                        MergeAction::Insert { values, .. } => self.exprs(values),
                        MergeAction::Nothing | MergeAction::Delete => {}
                    }
                }
                self.returning(&mut merge.returning);
            }
            _ => {}
        }
    }

    fn of_query(&mut self, query: &'a mut Query) {
        let Query { with, body, order_by, limit, offset, with_ties: _, locks: _, at: _ } = query;
        self.with(with);
        self.0.push(Node::Body(body));
        self.order(order_by);
        self.exprs(limit.iter_mut().chain(offset));
    }

    fn of_body(&mut self, body: &'a mut SetExpr) {
        match body {
            SetExpr::Select(select) => {
                let Select { distinct_on, items, from, filter, group_by, having, windows, qualify, .. } =
                    &mut **select;
                self.exprs(distinct_on);
                self.items(items);
                self.0.extend(from.iter_mut().map(Node::From));
                self.exprs(filter);
                self.groups(group_by);
                self.exprs(having);
                windows.iter_mut().for_each(|it| self.window(&mut it.1));
                self.exprs(qualify);
            }
            SetExpr::Values { rows, .. } => self.exprs(rows.iter_mut().flatten()),
            SetExpr::Query(query) => self.0.push(Node::Query(query)),
            SetExpr::SetOperation { left, right, .. } => self.0.extend([Node::Body(left), Node::Body(right)]),
        }
    }

    fn groups(&mut self, items: &'a mut [GroupItem]) {
        for item in items {
            match item {
                GroupItem::Expr(expr) => self.0.push(Node::Expr(expr)),
                GroupItem::List(exprs) => self.exprs(exprs),
                GroupItem::Rollup(parts, _) | GroupItem::Cube(parts, _) => {
                    self.exprs(parts.iter_mut().flatten())
                }
                GroupItem::Sets(items) => self.groups(items),
                GroupItem::All { .. } => {}
            }
        }
    }

    fn window(&mut self, window: &'a mut WindowSpec) {
        self.exprs(&mut window.partition_by);
        self.order(&mut window.order_by);
        for edge in window.frame.iter_mut().flat_map(|it| [&mut it.start, &mut it.end]) {
            if let FrameEdge::Preceding(expr) | FrameEdge::Following(expr) = edge {
                self.0.push(Node::Expr(expr));
            }
        }
    }

    fn call(&mut self, call: &'a mut FunctionCall) {
        self.exprs(&mut call.args);
        self.order(&mut call.order_by);
        self.order(&mut call.within);
        self.exprs(&mut call.filter);
        if let Some(Over::Spec(window)) = &mut call.over {
            self.window(window);
        }
    }

    fn of_from(&mut self, item: &'a mut TableExpr) {
        match item {
            TableExpr::Table { .. } => {}
            TableExpr::Graph { query, .. } => {
                self.exprs(
                    query.paths.iter_mut().flat_map(|it| it.chain.filters_mut()).chain(&mut query.filter),
                );
                self.items(&mut query.columns);
            }
            TableExpr::Subquery { query, .. } | TableExpr::Inspected { query, .. } => {
                self.0.push(Node::Query(query))
            }
            TableExpr::Function { call, .. } => self.call(call),
            TableExpr::Rows { calls, .. } => self.0.extend(calls.iter_mut().map(Node::From)),
            TableExpr::Versions { time, .. } => {
                self.exprs(time.ends.iter_mut().flat_map(|it| [&mut it.0, &mut it.1]));
            }
            TableExpr::Value { value, .. } => self.0.push(Node::Expr(value)),
            TableExpr::Sampled { table, sample } => {
                self.0.push(Node::From(table));
                self.exprs(sample.args.iter_mut().chain(&mut sample.seed));
            }
            TableExpr::Aliased { inner, .. } => self.0.push(Node::From(inner)),
            TableExpr::Join { left, right, condition, .. } => {
                self.0.extend([Node::From(left), Node::From(right)]);
                if let JoinCondition::On(expr) = condition {
                    self.0.push(Node::Expr(expr));
                }
            }
        }
    }

    fn of_expr(&mut self, kind: &'a mut ExprKind) {
        use ExprKind as K;
        match kind {
            K::Null | K::Bool(_) | K::Number(_) | K::String(_) | K::BitString(_) | K::Regclass(_) => {}
            K::Param(_) | K::Default | K::Column { .. } | K::CurrentOf { .. } => {}
            K::Unary { input, .. } | K::IsNull { input, .. } | K::IsTruth { input, .. } => {
                self.exprs([&mut **input])
            }
            K::Field { input, .. } | K::NamedCast { input, .. } | K::Cast { input, .. } => {
                self.exprs([&mut **input])
            }
            K::Not(input) | K::AllFields(input) | K::Direct(input) | K::Coerced { input, .. } => {
                self.exprs([&mut **input]);
            }
            K::Binary { left, right, .. } | K::IsDistinct { left, right, .. } | K::NullIf(left, right) => {
                self.exprs([&mut **left, right]);
            }
            K::QuantifiedArray { input, array, .. } => self.exprs([&mut **input, array]),
            K::And(all) | K::Or(all) | K::Array(all) | K::Row(all) | K::Coalesce(all) => self.exprs(all),
            K::Extreme { args, .. } => self.exprs(args),
            K::Between { input, low, high, .. } => self.exprs([&mut **input, low, high]),
            K::InList { input, list, .. } => self.exprs(std::iter::once(&mut **input).chain(list)),
            K::InSubquery { input, query, .. } | K::Quantified { input, query, .. } => {
                self.0.extend([Node::Expr(input), Node::Query(query)]);
            }
            K::ArrayQuery(query) | K::Exists(query) | K::Subquery(query) => self.0.push(Node::Query(query)),
            K::SubqueryPart { query, .. } => self.0.push(Node::Query(Arc::make_mut(query))),
            K::Subscript { input, subscripts } => {
                self.0.push(Node::Expr(input));
                self.subscripts(subscripts);
            }
            K::Like { input, pattern, escape, .. } => {
                self.exprs([&mut **input, pattern].into_iter().chain(escape.as_deref_mut()));
            }
            K::Case { operand, branches, otherwise } => {
                self.exprs(operand.as_deref_mut());
                self.exprs(branches.iter_mut().flat_map(|it| [&mut it.0, &mut it.1]));
                self.exprs(otherwise.as_deref_mut());
            }
            K::Function(call) => self.call(call),
        }
    }
}
