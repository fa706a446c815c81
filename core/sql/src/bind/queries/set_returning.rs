//! Set-returning functions in the SELECT list: each row comes once for each value.

use crate::bind::binder::Binder;
use crate::bind::expressions::bodies::{Body, Call};
use crate::bind::expressions::expr::{ExprBinder, Located};
use crate::bind::expressions::logical_types::Typed;
use crate::bind::expressions::row_fields::fields_of_shape;
use crate::bind::queries::group::Grouping;
use crate::bind::state::Level;
use orrery_base::{Cause, Error, Result, SqlState};
use orrery_expr::functions::Scalar;
use orrery_expr::functions::sets::{self, SetFunction};
use orrery_expr::functions::text_search::VECTOR;
use orrery_expr::{Expr, WindowFunction};
use orrery_parse::ast;
use orrery_plan::JoinKind;
use orrery_plan::SeriesCall;
use orrery_plan::logical::{ColumnId, Logical};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;

/// A call in the SELECT list, and the column of its values.
pub(crate) struct SetReturningCall {
    pub(crate) column: ColumnId,
    function: Option<&'static SetFunction>,
    args: Vec<Expr>,
    at: u32,
    /// Whether it is one of several columns of a row.
    is_part: bool,
    /// Whether the expression made of it has CASE of its own.
    has_case: bool,
    /// With the last part of a row: the column of the whole row, and its value in terms of the parts.
    row: Option<(ColumnId, Expr)>,
    /// A user's function, whose rows are its body's.
    users: Option<Call>,
}

impl SetReturningCall {
    /// Whether the column's values come from this call.
    pub(crate) fn gives(&self, id: ColumnId) -> bool {
        self.column == id || self.row.as_ref().is_some_and(|row| row.0 == id)
    }
}

/// One column of a call.
pub(crate) struct SetPart {
    pub(crate) function: Option<&'static SetFunction>,
    /// What it is called.
    pub(crate) label: &'static str,
    pub(crate) args: Vec<Expr>,
    pub(crate) ty: SqlType,
}

/// The function that gives the objects of a function that gives rows.
fn record_set(name: &str) -> Option<&'static str> {
    match name {
        "json_populate_recordset" => Some("json_to_recordset rows"),
        "jsonb_populate_recordset" => Some("jsonb_to_recordset rows"),
        _ => None,
    }
}

/// Whether a function gives rows of values, or of one.
pub(crate) fn is_series(name: &str) -> bool {
    sets::is_set_function(name) || record_set(name).is_some()
}

impl Level {
    /// Errors: 0A000 where no set-returning function may stand.
    fn check_series(&mut self, at: u32) -> Result<()> {
        let refuse = |place: &str| {
            let message = format!("set-returning functions are not allowed in {place}");
            Err(Error::unsupported(message).caused_by(Cause::MisplacedSetFunction).at(at))
        };
        if self.in_aggregate {
            let message = "aggregate function calls cannot contain set-returning function calls";
            return Err(Error::unsupported(message).at(at));
        }
        if self.in_window {
            let message = "window function calls cannot contain set-returning function calls";
            return Err(Error::unsupported(message).at(at));
        }
        if let Some(clause) = self.forbidden.or(self.no_windows).filter(|it| *it != "GROUP BY") {
            return refuse(clause);
        }
        if !self.allows_series {
            return refuse("this place");
        }
        self.series_count += 1;
        Ok(())
    }

    /// The column of a call that was made before: side by side both would give the same.
    fn known_series(&self, function: Option<&'static SetFunction>, args: &[Expr]) -> Option<ColumnId> {
        let is_it = |call: &&SetReturningCall| {
            let same_function = match (call.function, function) {
                (None, None) => true,
                (Some(a), Some(b)) => std::ptr::eq(a, b),
                _ => false,
            };
            same_function
                && call.users.is_none()
                && !call.is_part
                && !call.has_case
                && call.args.len() == args.len()
                && call.args.iter().zip(args).all(|(a, b)| a.same(b) && !a.is_volatile())
        };
        self.series.iter().find(is_it).map(|call| call.column)
    }
}

impl Binder<'_> {
    /// A user's set-returning function as an expression: its rows take their place when the SELECT's are known.
    pub(crate) fn users_series(&mut self, call: Call) -> Result<Expr> {
        self.level.check_series(call.at)?;
        let (ty, at) = (call.result, call.at);
        let column = self.column(ty);
        self.inherit_collation(column, &call.args);
        self.shared.statement.columns[column].fields = fields_of_shape(call.fields.as_ref());
        self.level.series.push(SetReturningCall {
            column,
            function: None,
            args: call.args.clone(),
            at,
            is_part: false,
            has_case: false,
            row: None,
            users: Some(call),
        });
        Ok(Expr::Column { id: column, ty })
    }

    /// The parts that were just added to the level's calls, as one row. It is NULL where the function has ended before another, which
    /// its first part tells.
    fn row_of_parts(&mut self, names: Vec<String>, values: Vec<Expr>, at: u32) -> Result<Expr> {
        let has_ended = Expr::IsNull(Box::new(values[0].clone()));
        let row = self.make_row(names, values, 0, at)?;
        let (id, ty) = (self.column_of(&row), row.ty());
        let branches = vec![(has_ended, Expr::Literal { value: Datum::Null, ty })];
        if let Some(last) = self.level.series.last_mut() {
            last.row = Some((id, Expr::Case { branches, otherwise: Box::new(row), ty }));
        }
        Ok(Expr::Column { id, ty })
    }

    /// The rows of a user's function in one column.
    fn users_rows(&mut self, call: &Call, args: &[Expr], column: ColumnId) -> Result<Logical> {
        let Body { root, columns, .. } = self.set_body(call, Some(args))?;
        let value = self.value_of(call, &columns)?;
        Ok(Logical::Extend { input: Box::new(root), exprs: vec![(column, value)] })
    }

    /// `json[b]_populate_recordset(base, objects)`: a row for each object.
    fn record_series(&mut self, set: &str, mut args: Vec<Located>, at: u32) -> Result<Expr> {
        if args.len() != 2 {
            return Err(Error::unsupported("json_populate_recordset of anything but a row and json").at(at));
        }
        let base = args.remove(0);
        let (fields, id) = self.populated_fields(&base.0, &[], at)?;
        let Some(SetPart { function, args, ty, .. }) = self.set_function(set, args, at)?.pop() else {
            return Err(Error::internal("a function of records without a column"));
        };
        let column = self.column(ty);
        self.level.series.push(SetReturningCall {
            column,
            function,
            args,
            at,
            is_part: true,
            has_case: true,
            row: None,
            users: None,
        });
        self.populated(base, (Expr::Column { id: column, ty }, at), &fields, id, at)
    }

    /// Set-returning functions that the query groups by: their rows come before the groups.
    pub(crate) fn expand_grouped_series(&mut self, root: Logical, grouping: &Grouping) -> Result<Logical> {
        let calls = std::mem::take(&mut self.level.series);
        let is_group = |call: &SetReturningCall| {
            grouping.groups.iter().any(|(_, group)| !group.columns_all(|id| !call.gives(id)))
        };
        let grouped: Vec<u32> = calls.iter().filter(|call| is_group(call)).map(|call| call.at).collect();
        let (early, late): (Vec<_>, Vec<_>) = calls.into_iter().partition(|call| grouped.contains(&call.at));
        self.level.series = early;
        let root = self.expand_series(root)?;
        self.level.series = late;
        Ok(root)
    }

    /// The arguments in terms of the groups of the query.
    pub(crate) fn group_series(&mut self, grouping: &mut Grouping) -> Result<()> {
        let mut calls = std::mem::take(&mut self.level.series);
        for arg in calls.iter_mut().flat_map(|call| &mut call.args) {
            *arg = grouping.rewrite(self, std::mem::replace(arg, Expr::bool(true)))?;
        }
        self.level.series = calls;
        Ok(())
    }

    /// What `bind` binds may hold no set-returning function, as it is not always evaluated. Errors: 0A000.
    pub(crate) fn without_series<T>(
        &mut self,
        clause: &str,
        at: u32,
        bind: impl FnOnce(&mut Binder<'_>) -> Result<T>,
    ) -> Result<T> {
        let before = self.level.series_count;
        let bound = bind(self)?;
        if self.level.series_count > before {
            let message = format!("set-returning functions are not allowed in {clause}");
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .caused_by(Cause::MisplacedSetFunction)
                .with_hint("You might be able to move the set-returning function into a LATERAL FROM item.")
                .at(at));
        }
        Ok(bound)
    }

    /// Each row of `root` once for each value.
    pub(crate) fn expand_series(&mut self, mut root: Logical) -> Result<Logical> {
        let mut calls = std::mem::take(&mut self.level.series);
        // One that is an argument of another comes first.
        while !calls.is_empty() {
            let rows = calls.iter().filter_map(|call| Some(call.row.as_ref()?.0));
            let waiting: Vec<ColumnId> = calls.iter().map(|call| call.column).chain(rows).collect();
            let is_ready = |call: &SetReturningCall| {
                call.args.iter().all(|arg| arg.columns_all(|id| !waiting.contains(&id)))
            };
            let (now, later): (Vec<_>, Vec<_>) = calls.into_iter().partition(is_ready);
            if now.is_empty() {
                return Err(Error::internal("set-returning functions that wait for each other"));
            }
            root = self.expand_together(root, now)?;
            calls = later;
        }
        Ok(root)
    }

    /// Calls side by side.
    fn expand_together(&mut self, mut root: Logical, calls: Vec<SetReturningCall>) -> Result<Logical> {
        // Where one ends before another its row is NULL, not a row of NULLs.
        if let Some(call) = calls.iter().find(|call| call.has_case && calls.iter().any(|it| it.at != call.at))
        {
            let message = "a function of several columns beside another set-returning function";
            return Err(Error::unsupported(message).at(call.at));
        }
        let mut exprs = Vec::new();
        let mut params: Vec<(usize, Expr)> = Vec::new();
        let mut parts = Vec::with_capacity(calls.len());
        let mut rows = Vec::new();
        for SetReturningCall { column, function, args, at, users, row, .. } in calls {
            rows.extend(row);
            let mut inner = Vec::with_capacity(args.len());
            for arg in args {
                let ty = arg.ty();
                let id = match arg {
                    arg if !arg.has_columns() => {
                        inner.push(arg);
                        continue;
                    }
                    Expr::Column { id, .. } => id,
                    arg => {
                        let id = self.column(ty);
                        exprs.push((id, arg));
                        id
                    }
                };
                let index = self.shared.parameters.parameter_for(id);
                if params.iter().all(|known| known.0 != index) {
                    params.push((index, Expr::Column { id, ty }));
                }
                inner.push(Expr::Param { index, ty });
            }
            parts.push(match users {
                Some(call) => self.users_rows(&call, &inner, column)?,
                None => Logical::series(SeriesCall { function, args: inner, position: at }, column),
            });
        }
        if parts.iter().any(super::from::is_volatile) {
            params.push(self.each_row_anew()?);
        }
        if !exprs.is_empty() {
            root = Logical::Extend { input: Box::new(root), exprs };
        }
        let (left, right) = (Box::new(root), Box::new(self.in_lockstep(parts)?));
        root = if params.is_empty() {
            Logical::Join { left, right, kind: JoinKind::Inner, on: Vec::new() }
        } else {
            Logical::Apply { left, right, kind: JoinKind::Inner, on: Vec::new(), args: params }
        };
        Ok(if rows.is_empty() { root } else { Logical::Extend { input: Box::new(root), exprs: rows } })
    }

    /// The columns of a call of a set-returning function.
    pub(crate) fn set_function(
        &mut self,
        name: &str,
        mut args: Vec<Located>,
        at: u32,
    ) -> Result<Vec<SetPart>> {
        if name == "generate_series" {
            let (args, ty) = self.series_args(args, at)?;
            return Ok(vec![SetPart { function: None, label: "generate_series", args, ty }]);
        }
        if name == "unnest" && args.len() > 1 {
            let mut parts = Vec::with_capacity(args.len());
            for arg in args {
                parts.extend(self.set_function(name, vec![arg], at)?);
            }
            return Ok(parts);
        }
        let mut parts = Vec::new();
        if let ("unnest", [(arg, _)]) = (name, args.as_slice())
            && let SqlType::TextBacked(TextBacked::Multirange(span)) = arg.ty()
        {
            let (function, ty) = (
                Some(&orrery_expr::functions::extras::ranges::UNNEST),
                SqlType::TextBacked(TextBacked::Range(span)),
            );
            return Ok(vec![SetPart { function, label: "unnest", args: vec![arg.clone()], ty }]);
        }
        if name.starts_with("regexp_") {
            self.ignore_case_of_citext(&mut args, 2, at)?;
        }
        let is_of_vector = name == "unnest" && args.iter().any(|it| it.0.ty() == VECTOR);
        let columns = sets::columns(if is_of_vector { "unnest tsvector" } else { name });
        let count = columns.len();
        for (index, column) in columns.into_iter().enumerate() {
            let own = if index + 1 == count { std::mem::take(&mut args) } else { args.clone() };
            let all: Vec<&'static Scalar> = column.iter().map(|it| &it.signature).collect();
            let (signature, own, ty) = self.resolved(name, &all, own, at)?;
            let function = column.into_iter().find(|it| std::ptr::eq(&it.signature, signature));
            let function = function.map(|function| self.collated_set(function, &own, at)).transpose()?;
            let label = function.and_then(|it| it.label).unwrap_or(signature.name);
            parts.push(SetPart { function, label, args: own, ty });
        }
        Ok(parts)
    }

    /// Several series side by side: the n-th values of all in one row, NULL where one has ended.
    pub(crate) fn in_lockstep(&mut self, mut parts: Vec<Logical>) -> Result<Logical> {
        // Neighbouring calls of built-in functions become one scan.
        parts.dedup_by(|next, kept| match (next, kept) {
            (
                Logical::Series { series: more, columns: more_columns },
                Logical::Series { series, columns },
            ) if series.is_extensible() && more.is_extensible() => {
                series.calls.append(&mut more.calls);
                columns.append(more_columns);
                true
            }
            _ => false,
        });
        if parts.len() == 1 {
            return parts.into_iter().next().ok_or_else(|| Error::internal("a list of one is empty"));
        }
        self.joined_by_place(parts).map(|it| it.0)
    }

    /// Also returns the column with each row's place. The joins form a balanced tree, since a chain of hundreds would overflow the stack.
    fn joined_by_place(&mut self, mut parts: Vec<Logical>) -> Result<(Logical, ColumnId)> {
        let second_half = parts.split_off(parts.len().div_ceil(2));
        if second_half.is_empty() {
            let input =
                Box::new(parts.pop().ok_or_else(|| Error::internal("no series to be put side by side"))?);
            let number = self.column(SqlType::Int8);
            let calls = vec![(number, crate::bind::queries::select::ranking(WindowFunction::RowNumber))];
            let (partition, order) = (Vec::new(), Vec::new());
            return Ok((Logical::Window { input, partition, order, calls, row_limit: None }, number));
        }
        let (left, right) = (self.joined_by_place(parts)?, self.joined_by_place(second_half)?);
        let args = vec![self.column_expr(left.1), self.column_expr(right.1)];
        let on = vec![self.operator("=", args.iter().map(|it| (it.clone(), 0)).collect(), 0)?];
        let join =
            Logical::Join { left: Box::new(left.0), right: Box::new(right.0), kind: JoinKind::Full, on };
        let place = self.column(SqlType::Int8);
        let exprs = vec![(place, Expr::Coalesce { args, ty: SqlType::Int8 })];
        Ok((Logical::Extend { input: Box::new(join), exprs }, place))
    }
}

impl ExprBinder<'_, '_> {
    /// A set-returning function as an expression.
    pub(crate) fn series_call(&mut self, name: &str, args: &[ast::Expr], at: u32) -> Result<Typed> {
        self.binder.level.check_series(at)?;
        let bound = self.arguments(args)?;
        let domain = bound.set_domain(self.binder.catalog, name, 0);
        Ok(Typed { expr: self.series_of(name, args, bound.values, at)?, domain })
    }

    fn series_of(&mut self, name: &str, args: &[ast::Expr], bound: Vec<Located>, at: u32) -> Result<Expr> {
        if let Some(set) = record_set(name) {
            let row = self.binder.record_series(set, bound, at)?;
            return args.first().map_or(Ok(row.clone()), |base| self.binder.of_domain(row, base, at));
        }
        let parts = self.binder.set_function(name, bound, at)?;
        let is_part = parts.len() > 1;
        if is_part
            && (name == "unnest" && args.len() > 1
                || parts.iter().flat_map(|it| &it.args).any(Expr::is_volatile))
        {
            return Err(Error::function_not_built(format!("function {name} in the SELECT list")).at(at));
        }
        let (mut names, mut values) = (Vec::new(), Vec::new());
        for SetPart { function, label, args, ty } in parts {
            if !is_part && let Some(id) = self.binder.level.known_series(function, &args) {
                return Ok(Expr::Column { id, ty });
            }
            let column = self.binder.column(ty);
            self.binder.inherit_type(column, &args);
            self.binder.level.series.push(SetReturningCall {
                column,
                function,
                args,
                at,
                is_part,
                has_case: false,
                row: None,
                users: None,
            });
            names.push(label.to_owned());
            values.push(Expr::Column { id: column, ty });
        }
        match values.pop() {
            Some(value) if values.is_empty() => Ok(value),
            Some(value) => {
                values.push(value);
                self.binder.row_of_parts(names, values, at)
            }
            None => Err(Error::internal("a set-returning function without columns")),
        }
    }
}
