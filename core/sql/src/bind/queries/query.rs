//! Queries: SELECT, VALUES, set operations, ORDER BY, LIMIT.

use crate::bind::binder::{BindContext, Binder};
use crate::bind::expressions::coerce::common_type_of;
use crate::bind::expressions::expr::{Located, location};
use crate::bind::expressions::logical_types::common_domain;
use crate::bind::queries::scope::Scope;
use crate::bind::queries::select::{Output, output_by_name, ranking};
use crate::bind::queries::sort_keys::SortItem;
use crate::bind::state::{Cte, Level};
use crate::bind::stored::record::Meaning;
use orrery_base::limits::NESTING_DEPTH_MAX;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::{CastContext, aggregates};
use orrery_expr::{AggregateCall, Expr, Stage, WindowFunction};
use orrery_parse::ast::{self, ExprKind, OrderItem, SetExpr, SetKind};
use orrery_plan::SeriesCall;
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_plan::{Field, JoinKind};
use orrery_types::datum::Datum;
use orrery_types::{LogicalType, SqlType};
use std::rc::Rc;

impl Binder<'_> {
    /// A query with its WITH.
    pub(crate) fn query(&mut self, query: &ast::Query) -> Result<Query> {
        self.enter_level(0)?;
        let bound = self.with(&query.with, |binder| {
            binder.body_with_shared_rows(query, binder.ctes.len() - query.with.len())
        });
        self.leave_level();
        let bound = bound?;
        bound.root.check_height().map_err(|error| error.at(query.at))?;
        Ok(bound)
    }

    /// Binds something in which the names of WITH are known.
    pub(crate) fn with<T>(
        &mut self,
        with: &[ast::CommonTable],
        body: impl FnOnce(&mut Binder<'_>) -> Result<T>,
    ) -> Result<T> {
        let before = self.ctes.len();
        let is_top = std::mem::take(&mut self.shared.with.allows_changes);
        for (index, definition) in with.iter().enumerate() {
            self.shared.limits.governor.spend(index)?;
            if with[..index].iter().any(|other| other.name.text == definition.name.text) {
                let message =
                    format!("WITH query name \"{}\" specified more than once", definition.name.text);
                return Err(Error::new(SqlState::DUPLICATE_ALIAS, message).at(definition.name.at));
            }
            if let Some(change) = &definition.change {
                self.bind_change(definition, change, is_top)?;
            }
            let visible = self.ctes.len();
            let outer_count = self.outer.len();
            self.ctes.push(Rc::new(Cte { definition: definition.clone(), visible, outer_count, rows: None }));
            self.parameters_of(definition);
            if is_top && self.calls.is_empty() {
                self.shared.with.own.push(definition.query.clone());
                self.bind_repeated(definition)?;
            } else {
                self.compute_once_if_needed(definition)?;
            }
        }
        let result = body(self);
        let result = result.and_then(|bound| self.check_unused(with, before).map(|()| bound));
        self.ctes.truncate(before);
        result
    }

    /// A parameter gets its type where it comes first in the text, which may be in WITH; but that is bound where it is used.
    fn parameters_of(&mut self, definition: &ast::CommonTable) {
        // Each trial doubles the work, and one of a WITH inside a recursive query would come back to itself.
        const PROBE_DEPTH_MAX: usize = 2;
        let is_open = self.shared.parameters.types.contains(&SqlType::Unknown)
            && self.shared.with.probe_depth < PROBE_DEPTH_MAX;
        if !is_open || !self.outer.is_empty() || !self.calls.is_empty() || definition.change.is_some() {
            return;
        }
        let parameters = &mut self.shared.parameters;
        let mut probe = BindContext::new(self.catalog, &[], 0);
        probe.shared.parameters.types.clone_from(&parameters.types);
        probe.reading.format = self.reading.format;
        probe.shared.limits = self.shared.limits.clone();
        probe.ctes.clone_from(self.ctes);
        probe.shared.called.clone_from(&self.shared.called);
        probe.shared.relation_count = self.shared.relation_count;
        probe.shared.total_relation_count = self.shared.total_relation_count;
        probe.shared.with.probe_depth = self.shared.with.probe_depth + 1;
        probe.shared.with.change_names.clone_from(&self.shared.with.change_names);
        probe.shared.signature.clone_from(&self.shared.signature);
        probe.shared.parameters.read.clone_from(&parameters.read);
        probe.shared.parameters.uses = Rc::new(parameters.uses.anew());
        // Its errors are reported where it is used.
        let _ = probe.binder().cte_query(self.ctes.len() - 1, definition.name.at);
        let found = probe.shared.parameters;
        parameters.uses.add_windows_of(&found.uses);
        (parameters.types, parameters.read) = (found.types, found.read);
    }

    /// A WITH query that nobody used must be right all the same; its subqueries are dropped.
    fn check_unused(&mut self, with: &[ast::CommonTable], before: usize) -> Result<()> {
        for (index, definition) in with.iter().enumerate() {
            if definition.change.is_some() || self.shared.with.uses.has(&definition.query) {
                continue;
            }
            let position = before + index;
            let subquery_count = self.shared.statement.subqueries.len();
            // A recursive query sees its own name, the others only those before.
            let ctes = &mut self.ctes[..position + usize::from(definition.recursive)].to_vec();
            let mut child = Binder { ctes, level: &mut Level::default(), ..self.child() };
            let bound = match definition.recursive {
                true => child.recursive_query(position, definition),
                false => child.query(&definition.query),
            };
            self.shared.statement.subqueries.truncate(subquery_count);
            bound?;
        }
        Ok(())
    }

    pub(super) fn query_body(&mut self, query: &ast::Query) -> Result<Query> {
        let ast::Query { with: _, body, order_by, limit, offset, with_ties, locks, at } = query;
        self.shared.keys.check_lockable(query)?;
        let is_cursor = std::mem::take(&mut self.shared.keys.marks.is_cursor);
        let (mut bound, scope) = match body {
            body if !locks.is_empty() => self.locked(body, order_by, locks, is_cursor)?,
            SetExpr::Select(select) => {
                if is_cursor {
                    self.shared.keys.mark_for_cursor(select);
                }
                self.select(select, order_by)?
            }
            other => {
                let mut bound = self.set_expr(other)?;
                self.order_by_output(&mut bound, order_by)?;
                (bound, Rc::new(Scope::default()))
            }
        };
        let late = if *with_ties { Vec::new() } else { take_late(&mut bound.root, limit.is_some()) };
        if limit.is_some() || offset.is_some() {
            let limit = self.row_count(&scope, limit.as_ref(), "LIMIT")?;
            let offset = self.row_count(&scope, offset.as_ref(), "OFFSET")?;
            if *with_ties {
                bound.root = self.with_ties(bound.root, limit, offset, *at)?;
            } else {
                bound.root = self.limited(bound.root, late, limit, offset)?;
            }
        } else if !late.is_empty() {
            bound.root = Logical::Extend { input: Box::new(bound.root), exprs: late };
        }
        Ok(bound)
    }

    /// So many rows, for which `late` is computed, and for those that OFFSET skips.
    fn limited(
        &mut self,
        root: Logical,
        late: Vec<(ColumnId, Expr)>,
        limit: Option<Expr>,
        offset: Option<Expr>,
    ) -> Result<Logical> {
        let limited = |root: Logical, limit, offset| Logical::Limit { input: Box::new(root), limit, offset };
        let extended = |root: Logical| Logical::Extend { input: Box::new(root), exprs: late.clone() };
        Ok(match (limit, offset) {
            // LIMIT NULL, or ALL.
            (None, None) if late.is_empty() => root,
            (None, None) => extended(root),
            (limit, offset) if late.is_empty() => limited(root, limit, offset),
            (limit, None) => extended(limited(root, limit, None)),
            (None, offset) => limited(extended(root), None, offset),
            (Some(limit), Some(offset)) => {
                let both = self.operator("+", vec![(limit.clone(), 0), (offset.clone(), 0)], 0)?;
                limited(extended(limited(root, Some(both), None)), Some(limit), Some(offset))
            }
        })
    }

    /// FETCH FIRST … WITH TIES: so many rows, and those after that are equal to the last of them in the order.
    fn with_ties(
        &mut self,
        root: Logical,
        limit: Option<Expr>,
        offset: Option<Expr>,
        at: u32,
    ) -> Result<Logical> {
        let Logical::Sort { input, keys } = root else {
            let message = "WITH TIES cannot be specified without ORDER BY clause";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
        };
        let Some(limit) = limit else {
            let message = "row count cannot be null in FETCH FIRST ... WITH TIES clause";
            return Err(Error::new(SqlState::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE, message).at(at));
        };
        let skipped = Expr::Literal { value: Datum::Int8(0), ty: SqlType::Int8 };
        let skipped = offset.unwrap_or(skipped);
        let (number, rank) = (self.column(SqlType::Int8), self.column(SqlType::Int8));
        let calls = vec![(number, ranking(WindowFunction::RowNumber)), (rank, ranking(WindowFunction::Rank))];
        let root =
            Logical::Window { input, partition: Vec::new(), order: keys.clone(), calls, row_limit: None };
        let last = self.operator("+", vec![(limit, at), (skipped.clone(), at)], at)?;
        let after = self.operator(">", vec![(self.column_expr(number), at), (skipped, at)], at)?;
        let within = self.operator("<=", vec![(self.column_expr(rank), at), (last, at)], at)?;
        let input = Box::new(Logical::Filter { input: Box::new(root), predicates: vec![after, within] });
        Ok(Logical::Sort { input, keys })
    }

    /// The expression of LIMIT or OFFSET; none when it is NULL.
    fn row_count(
        &mut self,
        scope: &Rc<Scope>,
        expr: Option<&ast::Expr>,
        clause: &'static str,
    ) -> Result<Option<Expr>> {
        let Some(expr) = expr else { return Ok(None) };
        let mut level = Level::forbidding(clause);
        let bound = self.at_level(&mut level).expr(scope, expr)?;
        if let Some((_, name)) = level.references.first() {
            let message = format!("argument of {clause} must not contain variables");
            return Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).at(name.at));
        }
        let ty = bound.ty();
        let bound =
            self.coerce(bound, SqlType::Int8, CastContext::Assignment, location(expr)).map_err(|error| {
                if error.code() != SqlState::CANNOT_COERCE {
                    return error;
                }
                let message =
                    format!("argument of {clause} must be type bigint, not type {}", ty.base_name());
                Error::new(SqlState::DATATYPE_MISMATCH, message).at(location(expr))
            })?;
        Ok(match bound {
            Expr::Literal { value: Datum::Null, .. } => None,
            bound => Some(bound),
        })
    }

    fn set_expr(&mut self, body: &SetExpr) -> Result<Query> {
        match body {
            SetExpr::Select(select) => self.select(select, &[]).map(|it| it.0),
            SetExpr::Query(query) => self.query(query),
            SetExpr::Values { rows, at } => self.values(rows, *at),
            SetExpr::SetOperation { at, .. } => self.set_chain(body, *at),
        }
    }

    /// `a UNION b UNION c`, bound in a loop. Errors: 54001 where the arms do not become one list, as when each changes a column's type.
    fn set_chain(&mut self, mut first: &SetExpr, at: u32) -> Result<Query> {
        let mut links = Vec::new();
        while let SetExpr::SetOperation { kind, all, left, right, at } = first {
            links.push((*kind, *all, right, *at));
            first = left;
        }
        let before = self.shared.relation_count;
        let mut query = self.set_operand(first)?;
        for (kind, all, right, at) in links.into_iter().rev() {
            let largest = std::mem::replace(&mut self.shared.relation_count, before);
            let right = self.next_arm(&mut query, right)?;
            self.shared.relation_count = self.shared.relation_count.max(largest);
            query = self.set_operation(kind, all, query, right, at)?;
        }
        if append_depth(&query.root) > NESTING_DEPTH_MAX {
            return Err(
                Error::new(SqlState::STATEMENT_TOO_COMPLEX, "set operations are nested too deeply").at(at)
            );
        }
        Ok(query)
    }

    /// Binds the arm after `left`. A parameter that `left` only shows has no type yet, as in PostgreSQL: this arm may give it one.
    fn next_arm(&mut self, left: &mut Query, arm: &SetExpr) -> Result<Query> {
        let mut open = Vec::new();
        for (place, &id) in left.output.iter().enumerate() {
            if let Some((bare @ Expr::Param { index, .. }, at)) = self.bare_literal(id)
                && self.shared.parameters.uses.is_named_once(index)
                && computed(&mut left.root, id).is_some()
            {
                self.shared.parameters.types[index] = SqlType::Unknown;
                open.push((place, id, bare, at));
            }
        }
        let right = self.set_operand(arm)?;
        for (place, id, bare, at) in open {
            let value = self.settled(bare, at)?;
            if value.ty() != SqlType::Unknown {
                self.shared.literals.bare.retain(|it| it.0 != id);
            }
            let value = self.known(value, at)?;
            (self.shared.statement.columns[id].ty, left.fields[place].ty) = (value.ty(), value.ty());
            *computed(&mut left.root, id).expect("it was found above") = value;
        }
        Ok(right)
    }

    pub(crate) fn set_operand(&mut self, body: &SetExpr) -> Result<Query> {
        self.at_level(&mut Level::default()).set_expr(body)
    }

    fn values(&mut self, rows: &[Vec<ast::Expr>], at: u32) -> Result<Query> {
        let width = rows[0].len();
        let scope = Rc::new(Scope::default());

        let mut bound = Vec::with_capacity(rows.len());
        for row in rows {
            if row.len() != width {
                let message = "VALUES lists must all be the same length";
                return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(row.first().map_or(at, location)));
            }
            bound.push(self.in_clause("VALUES", |binder| binder.in_scope(&scope).arguments(row))?);
        }

        let mut columns = Vec::with_capacity(width);
        let mut fields = Vec::with_capacity(width);
        for index in 0..width {
            let cells: Vec<Located> = bound.iter().map(|row| row.values[index].clone()).collect();
            let ty = common_type_of(self.catalog, "VALUES", &cells)?;
            let domain = common_domain(bound.iter().map(|row| row.domains[index]));
            columns.push(self.typed_column(LogicalType { domain, ..ty.into() }));
            self.inherit_type(columns[index], cells.iter().map(|it| &it.0));
            fields.push(Field { name: format!("column{}", index + 1), ty });
        }
        let mut cast = Vec::with_capacity(bound.len());
        for row in bound {
            let mut cells = Vec::with_capacity(width);
            for ((cell, at), field) in row.values.into_iter().zip(&fields) {
                cells.push(self.coerce(cell, field.ty, CastContext::Implicit, at)?);
            }
            cast.push(cells);
        }
        Ok(Query { root: Logical::Values { columns: columns.clone(), rows: cast }, output: columns, fields })
    }

    fn set_operation(
        &mut self,
        kind: SetKind,
        all: bool,
        left: Query,
        right: Query,
        at: u32,
    ) -> Result<Query> {
        let word = match kind {
            SetKind::Union => "UNION",
            SetKind::Intersect => "INTERSECT",
            SetKind::Except => "EXCEPT",
        };
        if left.fields.len() != right.fields.len() {
            let message = format!("each {word} query must have the same number of columns");
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
        }
        let mut types = Vec::with_capacity(left.fields.len());
        let own = |side: &Query, place: usize| {
            let value = match self.bare_literal(side.output[place]) {
                Some((bare, _)) => bare,
                None => Expr::Column { id: side.output[place], ty: side.fields[place].ty },
            };
            (value, at)
        };
        for place in 0..left.fields.len() {
            types.push(common_type_of(self.catalog, word, &[own(&left, place), own(&right, place)])?);
        }
        let fields: Vec<Field> = left
            .fields
            .iter()
            .zip(&types)
            .map(|(field, ty)| Field { name: field.name.clone(), ty: *ty })
            .collect();
        let mut sides = [left, right];
        for side in &mut sides {
            self.cast_output(side, &types, CastContext::Implicit, at)?;
        }
        match kind {
            SetKind::Union => Ok(self.union(all, sides, fields)),
            _ => self.by_marker(kind, all, sides, fields, at),
        }
    }

    /// New columns for the rows of two queries whose columns have the same types.
    pub(super) fn common_columns(&mut self, left: &Query, right: &Query) -> Vec<ColumnId> {
        left.output
            .iter()
            .zip(&right.output)
            .map(|(&left, &right)| self.common_column(&[left, right]))
            .collect()
    }

    fn union(&mut self, all: bool, sides: [Query; 2], fields: Vec<Field>) -> Query {
        let columns: Vec<ColumnId> = self.common_columns(&sides[0], &sides[1]);
        let mut inputs = Vec::new();
        for side in sides {
            let root = match side.root {
                // Duplicates are removed once, at the end.
                Logical::Distinct { input, columns }
                    if !all && columns == side.output && matches!(*input, Logical::Append { .. }) =>
                {
                    *input
                }
                root => root,
            };
            match root {
                // `a UNION b UNION c` is one list.
                Logical::Append { inputs: inner, columns: inner_columns, partitions: None }
                    if inner_columns == side.output =>
                {
                    inputs.extend(inner);
                }
                root => inputs.push((root, side.output)),
            }
        }
        let mut root = Logical::Append { inputs, columns: columns.clone(), partitions: None };
        if !all {
            root = Logical::Distinct { input: Box::new(root), columns: columns.clone() };
        }
        Query { root, output: columns, fields }
    }

    /// The literal or parameter without a type that an output column is, and where it stands.
    fn bare_literal(&self, id: ColumnId) -> Option<(Expr, u32)> {
        let found = self.shared.literals.bare.iter().find(|it| it.0 == id);
        let is_still = |it: &&(ColumnId, Expr, u32)| match it.1 {
            // Another use may have given it a type.
            Expr::Param { index, .. } => {
                self.shared.parameters.uses.is_named_once(index)
                    || self.shared.parameters.types[index] == SqlType::Text
            }
            _ => true,
        };
        found.filter(is_still).map(|(_, bare, at)| (bare.clone(), *at))
    }

    /// A parameter that was taken for a text, as what the other arms have. Whether it stands where it can be.
    fn take_as(
        &mut self,
        query: &mut Query,
        output: usize,
        (bare, at): (&Expr, u32),
        ty: SqlType,
    ) -> Result<bool> {
        let (Expr::Param { index, .. }, id) = (bare, query.output[output]) else { return Ok(false) };
        let Some(definition) = computed(&mut query.root, id) else { return Ok(false) };
        *definition = if self.shared.parameters.uses.is_named_once(*index) {
            self.shared.parameters.types[*index] = SqlType::Unknown;
            self.coerce(bare.clone(), ty, CastContext::Implicit, at)?
        } else {
            // Elsewhere it stays the text.
            let text = Expr::Param { index: *index, ty: SqlType::Text };
            self.coerce(text, ty, CastContext::Explicit, at)?
        };
        (self.shared.statement.columns[id].ty, query.fields[output].ty) = (ty, ty);
        Ok(true)
    }

    /// INTERSECT and EXCEPT: the rows of both sides grouped, with how many came from each.
    fn by_marker(
        &mut self,
        kind: SetKind,
        all: bool,
        sides: [Query; 2],
        fields: Vec<Field>,
        at: u32,
    ) -> Result<Query> {
        let marker = self.column(SqlType::Bool);
        let mut columns: Vec<ColumnId> = self.common_columns(&sides[0], &sides[1]);
        let mut inputs = Vec::with_capacity(2);
        for (index, side) in sides.into_iter().enumerate() {
            let own = self.column(SqlType::Bool);
            let exprs = vec![(own, Expr::bool(index == 0))];
            let mut output = side.output;
            output.push(own);
            inputs.push((Logical::Extend { input: Box::new(side.root), exprs }, output));
        }
        columns.push(marker);
        let append = Logical::Append { inputs, columns: columns.clone(), partitions: None };
        columns.pop();
        let mut groups: Vec<(ColumnId, Expr)> = Vec::with_capacity(columns.len());
        for id in &columns {
            groups.push((self.common_column(&[*id]), self.column_expr(*id)));
        }
        let output: Vec<ColumnId> = groups.iter().map(|it| it.0).collect();
        let from_left = self.column_expr(marker);
        let from_right = Expr::Not(Box::new(from_left.clone()));
        let mut aggregates = Vec::with_capacity(2);
        let mut predicates = Vec::with_capacity(2);
        for (filter, wanted) in [(from_left, true), (from_right, kind == SetKind::Intersect)] {
            let (mut function, args, ty) = self.aggregate("count", Vec::new(), at)?;
            if kind == SetKind::Except && !aggregates.is_empty() {
                function = &aggregates::COUNT_TAKEN;
            }
            let id = self.column(ty);
            let call = AggregateCall {
                function,
                args,
                order_by: Vec::new(),
                distinct: false,
                filter: Some(filter),
                ty,
                position: at,
                stage: Stage::Whole,
            };
            aggregates.push((id, call));
            let zero = Expr::Literal { value: Datum::Int8(0), ty: SqlType::Int8 };
            let op = if wanted { ">" } else { "=" };
            predicates.push(self.operator(op, vec![(self.column_expr(id), at), (zero, at)], at)?);
        }
        let counts: Vec<ColumnId> = aggregates.iter().map(|it| it.0).collect();
        let root = Logical::Aggregate { input: Box::new(append), groups, aggregates };
        let root = if all {
            self.repeated(root, kind, counts[0], counts[1], at)?
        } else {
            Logical::Filter { input: Box::new(root), predicates }
        };
        Ok(Query { root, output, fields })
    }

    /// INTERSECT ALL and EXCEPT ALL: each row as often as the counts of both sides say.
    fn repeated(
        &mut self,
        root: Logical,
        kind: SetKind,
        left: ColumnId,
        right: ColumnId,
        at: u32,
    ) -> Result<Logical> {
        let (a, b) = (self.column_expr(left), self.column_expr(right));
        let count = if kind == SetKind::Intersect {
            let fewer = self.operator("<", vec![(a.clone(), at), (b.clone(), at)], at)?;
            Expr::Case { branches: vec![(fewer, a)], otherwise: Box::new(b), ty: SqlType::Int8 }
        } else {
            self.operator("-", vec![(a, at), (b, at)], at)?
        };
        let id = self.column(SqlType::Int8);
        let left = Box::new(Logical::Extend { input: Box::new(root), exprs: vec![(id, count)] });
        let parameter = self.shared.parameters.parameter_for(id);
        let one = Expr::Literal { value: Datum::Int8(1), ty: SqlType::Int8 };
        let series = Expr::Param { index: parameter, ty: SqlType::Int8 };
        let column = self.column(SqlType::Int8);
        let right = Box::new(Logical::series(
            SeriesCall { function: None, args: vec![one, series], position: at },
            column,
        ));
        let args = vec![(parameter, self.column_expr(id))];
        Ok(Logical::Apply { left, right, kind: JoinKind::Inner, on: Vec::new(), args })
    }

    /// Casts the output columns of a query.
    pub(crate) fn cast_output(
        &mut self,
        query: &mut Query,
        types: &[SqlType],
        context: CastContext,
        at: u32,
    ) -> Result<()> {
        let mut exprs = Vec::new();
        for (index, ty) in types.iter().enumerate() {
            let id = query.output[index];
            if self.shared.statement.columns[id].ty == *ty {
                continue;
            }
            let cast = match self.bare_literal(id).filter(|_| context == CastContext::Implicit) {
                Some((bare, at)) if self.take_as(query, index, (&bare, at), *ty)? => continue,
                Some((bare @ Expr::Literal { .. }, at)) => self.coerce(bare, *ty, context, at)?,
                _ => self.coerce(self.column_expr(id), *ty, context, at)?,
            };
            let new = self.column(*ty);
            self.inherit_type(new, [&cast]);
            exprs.push((new, cast));
            query.output[index] = new;
            query.fields[index].ty = *ty;
        }
        if !exprs.is_empty() {
            let input = Box::new(std::mem::replace(&mut query.root, Logical::one_row()));
            query.root = Logical::Extend { input, exprs };
        }
        Ok(())
    }

    fn order_by_output(&mut self, query: &mut Query, order_by: &[OrderItem]) -> Result<()> {
        let outputs: Vec<Output> = query
            .fields
            .iter()
            .zip(&query.output)
            .map(|(field, id)| Output {
                expr: self.column_expr(*id),
                domain: None,
                name: field.name.clone(),
                at: 0,
                cast: None,
                keeps_precision: true,
            })
            .collect();
        let mut items = Vec::with_capacity(order_by.len());
        for written in order_by {
            let expr = &written.expr;
            let Some(index) = output_by_name(&outputs, expr, "ORDER BY")? else {
                if let ExprKind::Column { table: None, name } = &expr.kind {
                    return Err(crate::bind::queries::scope::no_column(None, name));
                }
                let message = "invalid UNION/INTERSECT/EXCEPT ORDER BY clause";
                return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                    .with_detail("Only result column names can be used, not expressions or functions.")
                    .at(location(expr)));
            };
            self.record_meaning(expr.at, || Meaning::Output(index));
            let item = SortItem { column: query.output[index], written };
            if !item.repeats(&items) {
                items.push(item);
            }
        }
        if !items.is_empty() {
            let keys = self.keys_of_items(&mut query.root, &items);
            let input = Box::new(std::mem::replace(&mut query.root, Logical::one_row()));
            query.root = Logical::Sort { input, keys };
        }
        Ok(())
    }
}

/// Volatile columns that ORDER BY does not read are computed after it and after LIMIT, as PostgreSQL does it: takes them out.
/// With a limit, so are expensive ones.
pub(crate) fn take_late(root: &mut Logical, has_limit: bool) -> Vec<(ColumnId, Expr)> {
    let Logical::Sort { input, keys } = root else { return Vec::new() };
    let Logical::Extend { exprs, .. } = &mut **input else { return Vec::new() };
    let ids: Vec<ColumnId> = exprs.iter().map(|it| it.0).collect();
    let is_read = |id: ColumnId| {
        let reads = |expr: &Expr| !expr.columns_all(|other| other != id);
        keys.iter().any(|key| key.column == id) || exprs.iter().any(|(_, expr)| reads(expr))
    };
    let is_expensive = |expr: &Expr| {
        has_limit && expr.any(&mut |it| matches!(it, Expr::Call { function, .. } if function.is_expensive()))
    };
    let is_late: Vec<bool> =
        exprs.iter().map(|(id, expr)| (expr.is_volatile() || is_expensive(expr)) && !is_read(*id)).collect();
    let mut late = Vec::new();
    for (id, is_late) in ids.into_iter().zip(is_late) {
        if let Some(at) = exprs.iter().position(|it| is_late && it.0 == id) {
            late.push(exprs.remove(at));
        }
    }
    late
}

/// The expression that a column of a query's rows is.
fn computed(root: &mut Logical, id: ColumnId) -> Option<&mut Expr> {
    match root {
        Logical::Extend { input, exprs } => match exprs.iter().position(|it| it.0 == id) {
            Some(place) => Some(&mut exprs[place].1),
            None => computed(input, id),
        },
        Logical::Sort { input, .. } | Logical::Limit { input, .. } => computed(input, id),
        _ => None,
    }
}

/// How many set operations are inside each other.
fn append_depth(node: &Logical) -> usize {
    let below = node.inputs().into_iter().map(append_depth).max().unwrap_or(0);
    below + usize::from(matches!(node, Logical::Append { .. }))
}
