//! SELECT: its clauses in the order in which they apply.

use crate::bind::binder::Binder;
use crate::bind::expressions::expr::location;
use crate::bind::expressions::logical_types::Typed;
use crate::bind::expressions::names::output_name;
use crate::bind::queries::duckdb::without_excluded;
use crate::bind::queries::group::{Grouping, grouping_sets};
use crate::bind::queries::scope::{Scope, no_from_entry};
use crate::bind::queries::sort_keys::SortItem;
use crate::bind::state::Level;
use crate::bind::stored::record::{ColumnUse, Expansion, Meaning};
use crate::bind::writes::DmlBinder;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::{Expr, Frame, FrameBound, FrameExclude, FrameMode, WindowCall, WindowFunction};
use orrery_parse::ast::{self, ExprKind, OrderItem, Select, SelectItem};
use orrery_plan::Field;
use orrery_plan::Returning;
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_types::LogicalType;
use orrery_types::datum::Datum;
use orrery_types::{Element, SqlType};
use std::rc::Rc;

/// An output column before it has an id.
pub(crate) struct Output {
    pub(crate) expr: Expr,
    pub(crate) domain: Option<u32>,
    pub(crate) name: String,
    /// The tree it came from, to be compared with ORDER BY's by shape; none for `*`.
    pub(crate) at: u32,
    /// The type that a cast on top of it names.
    pub(crate) cast: Option<SqlType>,
    /// Whether it has the precision of the column that it shows, if it shows one.
    pub(crate) keeps_precision: bool,
}

impl Binder<'_> {
    /// A SELECT, and what it sees by FROM.
    pub(crate) fn select(&mut self, select: &Select, order_by: &[OrderItem]) -> Result<(Query, Rc<Scope>)> {
        self.at_level(&mut Level::default()).select_level(select, order_by)
    }

    fn select_level(&mut self, select: &Select, order_by: &[OrderItem]) -> Result<(Query, Rc<Scope>)> {
        let Select { distinct, distinct_on, items, from, filter, group_by, having, windows, .. } = select;
        let targets = std::mem::take(self.targets);
        let outside = self.shared.keys.marks.enter();
        let bound = self.bind_from_list(from);
        let lock = self.shared.keys.marks.leave(outside);
        let (mut root, scope) = bound?;
        self.level.forbidden = None;
        self.level.references.clear();
        // Otherwise after the SELECT list, as PostgreSQL: a parameter has the type that its first use gives it.
        let is_filter_first = self.shared.parameters.uses.is_filter_first;
        if is_filter_first {
            root = self.filtered(root, &scope, filter.as_ref())?;
        }
        self.level.define_windows(windows)?;
        let matches_expressions =
            *distinct || !distinct_on.is_empty() || !group_by.is_empty() || select.qualify.is_some();
        self.level.written_subqueries = matches_expressions.then(Vec::new);
        self.level.allows_series = true;
        let mut outputs = self.select_items(&scope, items)?;
        self.level.allows_series = false;
        if !is_filter_first {
            let written = self.level.written_subqueries.take();
            root = self.filtered(root, &scope, filter.as_ref())?;
            self.level.written_subqueries = written;
        }
        if !distinct {
            for (output, (column, ty)) in outputs.iter_mut().zip(&targets) {
                if output.expr.ty() == SqlType::Unknown
                    || self.shared.parameters.is_read_as(&output.expr, *ty)
                {
                    let expr = std::mem::replace(&mut output.expr, Expr::bool(true));
                    output.expr = self.coerce_assignment(expr, column, *ty, output.at)?;
                }
            }
        }
        self.level.no_windows = Some("HAVING");
        let having = match having {
            Some(having) => Some(self.condition(&scope, having, "HAVING")?),
            None => None,
        };
        self.level.no_windows = None;
        let mut qualify = self.qualify(&scope, select)?;
        self.level.allows_series = true;
        let mut keys = self.order_items(&scope, &outputs, order_by)?;
        self.level.allows_series = false;
        let mut on = self.distinct_keys(&scope, &outputs, distinct_on)?;
        let aggregates =
            !self.level.aggregates.is_empty() || !self.level.groupings.is_empty() || having.is_some();
        let grouping = if let [ast::GroupItem::All { at }] = group_by[..] {
            self.group_by_all(&outputs, aggregates, at)?
        } else if aggregates || !group_by.is_empty() {
            Some(self.group_clause(&scope, group_by, select.group_distinct, &outputs)?)
        } else {
            None
        };
        root = self.place_whole_rows(root)?;
        if let Some((_, call)) = self.level.aggregates.first().filter(|_| self.level.reads_recursion) {
            let message = "aggregate functions are not allowed in a recursive query's recursive term";
            return Err(Error::new(SqlState::INVALID_RECURSION, message).at(call.position));
        }
        if let Some(lock) = lock
            && (grouping.is_some() || !self.level.windows.is_empty() || !self.level.series.is_empty())
        {
            return crate::bind::queries::locking::refuse(
                &lock,
                "aggregate, window or set-returning functions",
            );
        }
        if let Some(mut grouping) = grouping {
            for (place, output) in outputs.iter_mut().enumerate() {
                let expr = std::mem::replace(&mut output.expr, Expr::bool(true));
                output.expr = grouping.rewrite_output(self, place, expr)?;
            }
            let sorted = keys.iter_mut().map(|key| &mut key.0).chain(&mut on);
            let sorted = sorted.filter_map(|by| match by {
                SortBy::Expr(expr, _) => Some(expr),
                SortBy::Output(_) => None,
            });
            let mut shown = Vec::from_iter(sorted.chain(&mut qualify));
            for expr in &mut shown {
                **expr = grouping.rewrite(self, std::mem::replace(expr, Expr::bool(true)))?;
            }
            shown.extend(outputs.iter_mut().map(|it| &mut it.expr));
            root = self.grouped(root, grouping, having, shown)?;
        } else {
            root = self.place_windows(root, None)?.0;
        }
        if !qualify.is_empty() {
            root = Logical::Filter { input: Box::new(root), predicates: qualify };
        }
        Ok((self.finish_select(root, outputs, keys, *distinct, on)?, scope))
    }

    /// WHERE
    fn filtered(&mut self, root: Logical, scope: &Rc<Scope>, filter: Option<&ast::Expr>) -> Result<Logical> {
        let Some(filter) = filter else { return Ok(root) };
        let references = std::mem::take(&mut self.level.references);
        self.level.forbidden = Some("WHERE");
        let mut predicates = Vec::new();
        self.condition(scope, filter, "WHERE")?.into_conjuncts(&mut predicates);
        self.level.forbidden = None;
        self.level.references = references;
        Ok(Logical::Filter { input: Box::new(root), predicates })
    }

    /// The groups, HAVING, and the windows over them. `shown` is what the output and the sort keys make of them.
    fn grouped(
        &mut self,
        mut root: Logical,
        mut grouping: Grouping,
        having: Option<Expr>,
        shown: Vec<&mut Expr>,
    ) -> Result<Logical> {
        let mut gapfill = self.gapfill(&root, &grouping)?;
        root = self.expand_grouped_series(root, &grouping)?;
        let mut predicates = Vec::new();
        if let Some(having) = having {
            grouping.rewrite(self, having)?.into_conjuncts(&mut predicates);
        }
        let (input, mut windows) = self.place_windows(root, Some(&mut grouping))?;
        self.group_series(&mut grouping)?;
        let mut aggregates = std::mem::take(&mut self.level.aggregates);
        let mut directs = std::mem::take(&mut self.level.directs);
        for (_, arg) in &mut directs {
            *arg = grouping.rewrite(self, std::mem::replace(arg, Expr::bool(true)))?;
        }
        if let Some(gapfill) = &mut gapfill {
            gapfill.rename(self, &mut grouping, &mut aggregates, &mut predicates);
        }
        let mut root = grouping.aggregate(self, input, aggregates, directs)?;
        if !predicates.is_empty() {
            root = Logical::Filter { input: Box::new(root), predicates };
        }
        if let Some(mut gapfill) = gapfill {
            let calls = Vec::from_iter(windows.iter().flat_map(|it| &it.calls).map(|it| it.0));
            for expr in windows.iter_mut().flat_map(|it| it.exprs_mut()).chain(shown) {
                gapfill.replace_fillers(self, expr, &calls)?;
            }
            root = gapfill.plan(self, root)?;
        }
        Ok(self.stack_windows(root, windows))
    }

    /// GROUP BY, with its grouping sets.
    fn group_clause(
        &mut self,
        scope: &Rc<Scope>,
        items: &[ast::GroupItem],
        distinct: bool,
        outputs: &[Output],
    ) -> Result<Grouping> {
        let Some(sets) = grouping_sets(items, &self.shared.limits.governor)? else {
            let exprs = items.iter().filter_map(|item| match item {
                ast::GroupItem::Expr(expr) => Some(expr),
                _ => None,
            });
            let bound = self.group_items(scope, exprs, outputs)?;
            let mut groups: Vec<Expr> = Vec::with_capacity(bound.len());
            for (expr, _) in bound {
                self.shared.limits.governor.spend(groups.len())?;
                if !groups.iter().any(|known| known.same(&expr)) {
                    groups.push(expr);
                }
            }
            return Ok(Grouping::new(self, groups));
        };
        // A group, and the output column that it is.
        let mut groups: Vec<(Expr, Option<usize>)> = Vec::new();
        let mut numbered: Vec<Vec<usize>> = Vec::with_capacity(sets.len());
        for set in &sets {
            let mut own: Vec<usize> = Vec::with_capacity(set.len());
            for (expr, output) in self.group_items(scope, set.iter().copied(), outputs)? {
                let is_it = |known: &(Expr, Option<usize>)| known.1 == output && known.0.same(&expr);
                let place = match groups.iter().position(is_it) {
                    Some(place) => place,
                    None => {
                        groups.push((expr, output));
                        groups.len() - 1
                    }
                };
                own.push(place);
            }
            own.sort();
            own.dedup();
            if !distinct || !numbered.contains(&own) {
                numbered.push(own);
            }
        }
        let number = self.column(SqlType::Int4);
        let own = groups.iter().enumerate().filter_map(|(place, group)| Some((group.1?, place))).collect();
        let mut grouping = Grouping::new(self, groups.into_iter().map(|it| it.0).collect());
        grouping.outputs = own;
        grouping.sets = Some((number, numbered));
        Ok(grouping)
    }

    /// The keys of DISTINCT ON.
    fn distinct_keys(
        &mut self,
        scope: &Rc<Scope>,
        outputs: &[Output],
        exprs: &[ast::Expr],
    ) -> Result<Vec<SortBy>> {
        let mut keys = Vec::with_capacity(exprs.len());
        for expr in exprs {
            let by = self.sort_by(scope, outputs, expr, "DISTINCT ON")?;
            keys.push(by);
        }
        Ok(keys)
    }

    /// The column that has the values of an expression already.
    fn computed_column(&self, exprs: &[(ColumnId, Expr)], expr: &Expr) -> Result<Option<ColumnId>> {
        if let Expr::Column { id, .. } = expr {
            return Ok(Some(*id));
        }
        self.shared.limits.governor.spend(exprs.len())?;
        let found = exprs.iter().find(|(_, known)| known.same(expr)).map(|(id, _)| *id);
        let is_open = |id: ColumnId| {
            matches!(expr, Expr::Literal { .. })
                && self.shared.literals.bare.iter().rev().take(exprs.len()).any(|(bare, ..)| *bare == id)
        };
        Ok(found.filter(|&id| !expr.is_volatile() && !is_open(id)))
    }

    fn compute_column(
        &mut self,
        exprs: &mut Vec<(ColumnId, Expr)>,
        expr: Expr,
        domain: Option<u32>,
    ) -> ColumnId {
        let id = self.column_in_domain(&expr, domain);
        exprs.push((id, expr));
        id
    }

    fn sort_column(&mut self, exprs: &mut Vec<(ColumnId, Expr)>, expr: Expr) -> Result<ColumnId> {
        // A copy of the column in another domain may be among the outputs.
        let copy = exprs
            .iter()
            .find(|(_, known)| matches!(known, Expr::Column { .. }) && known.same(&expr))
            .map(|(id, _)| *id);
        let known = copy.or(self.computed_column(exprs, &expr)?);
        Ok(known.unwrap_or_else(|| self.compute_column(exprs, expr, None)))
    }

    /// Computes the output and sort columns, then DISTINCT and ORDER BY.
    fn finish_select(
        &mut self,
        root: Logical,
        outputs: Vec<Output>,
        keys: Vec<(SortBy, &OrderItem)>,
        distinct: bool,
        on: Vec<SortBy>,
    ) -> Result<Query> {
        let mut exprs: Vec<(ColumnId, Expr)> = Vec::new();
        let mut output = Vec::with_capacity(outputs.len());
        let mut fields = Vec::with_capacity(outputs.len());
        for Output { expr, domain, name, at, cast, keeps_precision } in outputs {
            let bare = match &expr {
                Expr::Literal { ty: SqlType::Unknown, .. } | Expr::Param { ty: SqlType::Unknown, .. } => {
                    Some(expr.clone())
                }
                _ => None,
            };
            let expr = self.settled(expr, at)?;
            let expr = self.known(expr, at)?;
            fields.push(Field { name, ty: expr.ty() });
            let cast = cast.filter(|_| !matches!(expr, Expr::Column { .. }));
            // Each literal without a type gets its own from a set operation.
            let is_open = matches!(bare, Some(Expr::Literal { .. })) && !distinct;
            // A column that loses its precision is copied, so that the original keeps it.
            let loses_precision =
                !keeps_precision && matches!(expr, Expr::Column { id, .. } if self.has_precision(&root, id));
            let known = self.computed_column(&exprs, &expr)?.filter(|&id| {
                !is_open && !loses_precision && self.shared.statement.columns[id].domain == domain
            });
            let id = known.unwrap_or_else(|| self.compute_column(&mut exprs, expr, domain));
            self.shared.literals.without_precision.extend(loses_precision.then_some(id));
            self.shared.literals.casts.extend(
                cast.filter(
                    |ty| !matches!(ty, SqlType::Array(it) if *it == Element::OID || it.reg().is_some()),
                )
                .map(|ty| (id, ty)),
            );
            // DISTINCT has compared it as a text.
            self.shared.literals.bare.extend(bare.filter(|_| !distinct).map(|value| (id, value, at)));
            output.push(id);
        }
        let mut once: Vec<ColumnId> = Vec::with_capacity(on.len());
        for by in on {
            let column = match by {
                SortBy::Output(index) => output[index],
                SortBy::Expr(expr, _) => self.sort_column(&mut exprs, expr)?,
            };
            if !once.contains(&column) {
                once.push(column);
            }
        }
        let mut sort: Vec<SortItem<'_>> = Vec::with_capacity(keys.len());
        for (by, written) in keys {
            let (column, at) = match by {
                SortBy::Output(index) => (output[index], 0),
                SortBy::Expr(Expr::Literal { .. }, _) => continue,
                SortBy::Expr(expr, at) => (self.sort_column(&mut exprs, expr)?, at),
            };
            check_order(column, at, &sort, &once)?;
            if distinct && !output.contains(&column) {
                let message = "for SELECT DISTINCT, ORDER BY expressions must appear in select list";
                return Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).at(at));
            }
            let item = SortItem { column, written };
            if !item.repeats(&sort) {
                sort.push(item);
            }
        }
        let mut root = self.output_rows(root, exprs, once, &sort)?;
        if distinct {
            let mut columns = output.clone();
            columns.sort();
            columns.dedup();
            root = Logical::Distinct { input: Box::new(root), columns };
        }
        if !sort.is_empty() {
            let keys = self.keys_of_items(&mut root, &sort);
            root = Logical::Sort { input: Box::new(root), keys };
        }
        Ok(Query { root, output, fields })
    }

    /// Set-returning functions, the output's expressions, and DISTINCT ON. As in PostgreSQL, functions that nothing sorts by give their
    /// rows after DISTINCT ON if there is an ORDER BY.
    fn output_rows(
        &mut self,
        mut root: Logical,
        mut exprs: Vec<(ColumnId, Expr)>,
        mut once: Vec<ColumnId>,
        sort: &[SortItem<'_>],
    ) -> Result<Logical> {
        let extended = |root, exprs: Vec<(ColumnId, Expr)>| match exprs.is_empty() {
            true => root,
            false => Logical::Extend { input: Box::new(root), exprs },
        };
        let is_series = |id| self.level.series.iter().any(|call| call.gives(id));
        let is_key = |id| once.contains(&id) || sort.iter().any(|key| key.column == id);
        let needs_series =
            |id| is_series(id) || exprs.iter().any(|it| it.0 == id && !it.1.columns_all(|id| !is_series(id)));
        let is_late = !self.level.series.is_empty()
            && !once.is_empty()
            && !sort.is_empty()
            && !once.iter().copied().chain(sort.iter().map(|key| key.column)).any(needs_series);
        if is_late {
            let keys;
            (keys, exprs) = exprs.into_iter().partition(|it| is_key(it.0));
            root = self.first_of_each(extended(root, keys), std::mem::take(&mut once), sort)?;
        }
        root = extended(self.expand_series(root)?, exprs);
        if once.is_empty() { Ok(root) } else { self.first_of_each(root, once, sort) }
    }

    /// DISTINCT ON: of the rows that are equal in `once` the first in the order wanted.
    pub(crate) fn first_of_each(
        &mut self,
        mut root: Logical,
        once: Vec<ColumnId>,
        sort: &[SortItem<'_>],
    ) -> Result<Logical> {
        let items = Vec::from_iter(sort.iter().filter(|key| !once.contains(&key.column)).copied());
        let order = self.keys_of_items(&mut root, &items);
        let number = self.column(SqlType::Int8);
        let call = ranking(WindowFunction::RowNumber);
        let calls = vec![(number, call)];
        let root = Logical::Window { input: Box::new(root), partition: once, order, calls, row_limit: None };
        let one = Expr::Literal { value: Datum::Int8(1), ty: SqlType::Int8 };
        let is_first = self.operator("=", vec![(self.column_expr(number), 0), (one, 0)], 0)?;
        Ok(Logical::Filter { input: Box::new(root), predicates: vec![is_first] })
    }

    fn select_items(&mut self, scope: &Rc<Scope>, items: &[SelectItem]) -> Result<Vec<Output>> {
        let mut outputs = Vec::with_capacity(items.len());
        for item in items {
            match item {
                SelectItem::Star { table, excluded, at } => {
                    self.star(scope, table.as_ref(), excluded, *at, &mut outputs)?
                }
                SelectItem::Expr {
                    expr: ast::Expr { kind: ExprKind::AllFields(input), .. },
                    // As in PostgreSQL, a name for all of them is nobody's.
                    alias: _,
                } => {
                    self.in_scope(scope).expand_fields(input, &mut outputs)?;
                }
                SelectItem::Expr { expr, alias } => {
                    let Typed { expr: value, domain } = self.in_scope(scope).typed(expr)?;
                    let name = match (alias, &expr.kind, &value) {
                        (Some(alias), ..) => alias.text.clone(),
                        // Only the bound query knows what its `*` stands for.
                        (None, ExprKind::Subquery(_), Expr::Subquery { index, .. }) => {
                            self.shared.statement.subqueries[*index].fields[0].name.clone()
                        }
                        _ => output_name(expr),
                    };
                    let cast = match &expr.kind {
                        ExprKind::Cast { ty, .. } => Some(*ty),
                        _ => None,
                    };
                    outputs.push(Output {
                        expr: value,
                        domain,
                        name,
                        at: location(expr),
                        cast,
                        keeps_precision: keeps_precision(expr),
                    });
                }
            }
        }
        Ok(outputs)
    }

    fn star(
        &mut self,
        scope: &Scope,
        table: Option<&ast::Name>,
        excluded: &[ast::ExcludedColumn],
        at: u32,
        outputs: &mut Vec<Output>,
    ) -> Result<()> {
        let table = table.map(|it| self.qualifier(scope, it)).transpose()?;
        let table = table.as_deref();
        if let Some(table) = table
            && !scope.has_table(&table.text)
        {
            if self.scope_with_table(&table.text).is_none()
                && excluded.is_empty()
                && self.shared.called.is_some()
                && self.calls.is_empty()
            {
                let variable =
                    ast::Expr { kind: ast::ExprKind::Column { table: None, name: table.clone() }, at };
                return self.in_scope(&Rc::default()).expand_fields(&variable, outputs);
            }
            return self.outer_star(table, excluded, at, outputs);
        }
        if table.is_none() && scope.tables.is_empty() {
            let message = "SELECT * with no tables specified is not valid";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
        }
        let columns = without_excluded(scope.columns_of_star(table), excluded)?;
        self.record_star(at, || Expansion::Columns(columns.iter().copied().map(ColumnUse::from).collect()));
        for column in columns {
            self.read_column(column.id)?;
            if !self.level.references.iter().any(|it| it.0 == column.id) {
                let text = match &column.table {
                    Some(table) => format!("{table}.{}", column.name),
                    None => column.name.to_string(),
                };
                self.level.references.push((column.id, ast::Name { text, at }));
            }
            let expr = Expr::Column { id: column.id, ty: column.ty };
            outputs.push(Output {
                expr,
                domain: self.shared.statement.columns[column.id].domain,
                name: column.name.to_string(),
                at,
                cast: None,
                keeps_precision: true,
            });
        }
        Ok(())
    }

    /// `t.*` of a table outside. Errors: 42P01.
    fn outer_star(
        &mut self,
        table: &ast::Name,
        excluded: &[ast::ExcludedColumn],
        at: u32,
        outputs: &mut Vec<Output>,
    ) -> Result<()> {
        let Some(depth) = self.scope_with_table(&table.text) else { return Err(no_from_entry(table)) };
        let outer = self.outer[depth].scope.clone();
        let own = without_excluded(outer.columns_of_star(Some(table)), excluded)?;
        self.record_star(at, || Expansion::Columns(own.iter().copied().map(ColumnUse::from).collect()));
        for column in own {
            self.read_column(column.id)?;
            let shown = ast::Name { text: format!("{}.{}", table.text, column.name), at: table.at };
            let expr = self.capture(depth, column.id, column.ty, &shown);
            outputs.push(Output {
                expr,
                domain: self.shared.statement.columns[column.id].domain,
                name: column.name.to_string(),
                at: table.at,
                cast: None,
                keeps_precision: true,
            });
        }
        Ok(())
    }

    /// The same before users see it: columns are what they are in their table.
    pub(crate) fn unshown_items(&mut self, scope: &Rc<Scope>, items: &[SelectItem]) -> Result<Returning> {
        self.level.forbidden = Some("RETURNING");
        let outputs = self.select_items(scope, items)?;
        self.level.forbidden = None;
        let mut exprs = Vec::with_capacity(outputs.len());
        let mut fields = Vec::with_capacity(outputs.len());
        let mut types = Vec::with_capacity(outputs.len());
        for Output { expr, domain, name, at, .. } in outputs {
            let expr = self.known(expr, at)?;
            types.push(LogicalType { domain, ..self.logical_type(&expr) });
            fields.push(Field { name, ty: expr.ty() });
            exprs.push(expr);
        }
        Ok(Returning { exprs, fields, types })
    }

    fn order_items<'o>(
        &mut self,
        scope: &Rc<Scope>,
        outputs: &[Output],
        order_by: &'o [OrderItem],
    ) -> Result<Vec<(SortBy, &'o OrderItem)>> {
        let mut keys = Vec::with_capacity(order_by.len());
        for item in order_by {
            keys.push((self.sort_by(scope, outputs, &item.expr, "ORDER BY")?, item));
        }
        Ok(keys)
    }

    /// An output column by name or number, or an expression.
    fn sort_by(
        &mut self,
        scope: &Rc<Scope>,
        outputs: &[Output],
        expr: &ast::Expr,
        clause: &str,
    ) -> Result<SortBy> {
        if let Some(index) = output_by_name(outputs, expr, clause)? {
            self.record_meaning(expr.at, || Meaning::Output(index));
            return Ok(SortBy::Output(index));
        }
        let at = location(expr);
        let bound = self.expr(scope, expr)?;
        let bound = self.known(bound, at)?;
        Ok(match outputs.iter().position(|output| output.expr.same(&bound)) {
            Some(index) => SortBy::Output(index),
            None => SortBy::Expr(bound, at),
        })
    }

    /// The expressions of GROUP BY, and which output columns they are.
    fn group_items<'e>(
        &mut self,
        scope: &Rc<Scope>,
        group_by: impl Iterator<Item = &'e ast::Expr>,
        outputs: &[Output],
    ) -> Result<Vec<(Expr, Option<usize>)>> {
        let references = std::mem::take(&mut self.level.references);
        (self.level.forbidden, self.level.allows_series) = (Some("GROUP BY"), true);
        let mut groups: Vec<(Expr, Option<usize>)> = Vec::new();
        for expr in group_by {
            // A name is an input column first, an output column second.
            let input_column = match &expr.kind {
                ExprKind::Column { table: None, name } => scope.find(None, name)?.is_some(),
                _ => false,
            };
            let index = if input_column { None } else { output_by_name(outputs, expr, "GROUP BY")? };
            let bound = match index {
                Some(index) => {
                    self.record_meaning(expr.at, || Meaning::Output(index));
                    let bound = outputs[index].expr.clone();
                    let windows = || self.level.windows.iter().flat_map(|window| &window.calls);
                    if bound.any(&mut |it| matches!(it, Expr::Column { id, .. } if windows().any(|call| call.0 == *id))) {
                        let message = "window functions are not allowed in GROUP BY";
                        return Err(Error::new(SqlState::WINDOWING_ERROR, message).at(outputs[index].at));
                    }
                    let aggregates = &self.level.aggregates;
                    if bound.any(&mut |it| matches!(it, Expr::Column { id, .. } if aggregates.iter().any(|call| call.0 == *id))) {
                        let message = "aggregate functions are not allowed in GROUP BY";
                        return Err(Error::new(SqlState::GROUPING_ERROR, message).at(outputs[index].at));
                    }
                    bound
                }
                None => self.expr(scope, expr)?,
            };
            let bound = self.known(bound, location(expr))?;
            let output = index.or_else(|| outputs.iter().position(|output| output.expr.same(&bound)));
            groups.push((bound, output));
        }
        (self.level.forbidden, self.level.allows_series) = (None, false);
        self.level.references = references;
        Ok(groups)
    }
}

impl DmlBinder<'_, '_> {
    /// Output columns of RETURNING, as users see them; those that follow WITH are what they are in their table.
    pub(crate) fn returning_items(&mut self, scope: &Rc<Scope>, items: &[SelectItem]) -> Result<Returning> {
        let Returning { exprs, mut fields, types } = self.binder.unshown_items(scope, items)?;
        if self.binder.shared.with.is_part {
            return Ok(Returning { exprs, fields, types });
        }
        self.record_returning(&exprs);
        let exprs = exprs.into_iter().map(|expr| self.binder.shown(expr)).collect::<Result<Vec<_>>>()?;
        fields.iter_mut().zip(&exprs).for_each(|(field, expr)| field.ty = expr.ty());
        Ok(Returning { exprs, fields, types })
    }
}

/// The columns of DISTINCT ON must lead the order. Errors: 42P10.
fn check_order(column: ColumnId, at: u32, sort: &[SortItem<'_>], once: &[ColumnId]) -> Result<()> {
    let leads = sort.iter().all(|key| once.contains(&key.column)) && once.contains(&column);
    let missing = once.iter().any(|id| sort.iter().all(|key| key.column != *id));
    if !missing || leads {
        return Ok(());
    }
    let message = "SELECT DISTINCT ON expressions must match initial ORDER BY expressions";
    Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).at(at))
}

/// A call of a ranking function.
pub(crate) fn ranking(function: WindowFunction) -> WindowCall {
    let frame = Frame {
        mode: FrameMode::Range,
        start: FrameBound::Unbounded,
        end: FrameBound::Current,
        exclude: FrameExclude::Nothing,
    };
    WindowCall { function, args: Vec::new(), filter: None, frame, ty: SqlType::Int8, position: 0 }
}

/// What ORDER BY sorts by.
enum SortBy {
    /// An output column.
    Output(usize),
    /// Something else, and where it stands.
    Expr(Expr, u32),
}

/// The output column that a bare name or a number stands for. Errors: 42702, 42P10.
pub(crate) fn output_by_name(outputs: &[Output], expr: &ast::Expr, clause: &str) -> Result<Option<usize>> {
    match &expr.kind {
        ExprKind::Column { table: None, name } => {
            let mut found: Option<usize> = None;
            for (index, output) in outputs.iter().enumerate() {
                if output.name != name.text {
                    continue;
                }
                match found {
                    Some(before) if !outputs[before].expr.same(&output.expr) => {
                        let message = format!("{clause} \"{}\" is ambiguous", name.text);
                        return Err(Error::new(SqlState::AMBIGUOUS_COLUMN, message).at(name.at));
                    }
                    Some(_) => {}
                    None => found = Some(index),
                }
            }
            Ok(found)
        }
        ExprKind::Number(digits) => match digits.parse::<usize>() {
            Ok(number) if (1..=outputs.len()).contains(&number) => Ok(Some(number - 1)),
            Ok(_) => {
                let message = format!("{clause} position {digits} is not in select list");
                Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).at(expr.at))
            }
            Err(_) => {
                let message = format!("non-integer constant in {clause}");
                Err(Error::new(SqlState::SYNTAX_ERROR, message).at(expr.at))
            }
        },
        ExprKind::String(_) | ExprKind::Bool(_) | ExprKind::Null => {
            let message = format!("non-integer constant in {clause}");
            Err(Error::new(SqlState::SYNTAX_ERROR, message).at(expr.at))
        }
        _ => Ok(None),
    }
}

/// Whether an expression that needs no computation has the precision of its column. A cast such as `u::timestamp` does not.
fn keeps_precision(expr: &ast::Expr) -> bool {
    match &expr.kind {
        ExprKind::Column { .. } | ExprKind::Field { .. } => true,
        ExprKind::Coalesce(args) => args.iter().all(keeps_precision),
        _ => false,
    }
}
