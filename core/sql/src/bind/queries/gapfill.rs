//! GROUP BY `time_bucket_gapfill(…)`: a row for every bucket, with `locf` and `interpolate`.
//!
//! It needs no operator of its own. A *series* is the groups that agree in the other grouping keys. A window puts each series in the order of
//! its buckets, and tells every group the next one. Then a dependent join gives each group once for its own bucket, and once for each empty
//! bucket that follows it (or, for the first, precedes it). So a filled row has both of its neighbours at hand.

use crate::bind::binder::Binder;
use crate::bind::null;
use crate::bind::queries::group::Grouping;
use crate::bind::queries::select::ranking;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::compare::Comparison;
use orrery_expr::functions::extensions::time_series::{
    FILL_BOUND, FILLED_BUCKET, FILLED_TIMES, INTERPOLATE, INTERPOLATED, LAST, LOCF,
};
use orrery_expr::functions::{CastContext, Scalar};
use orrery_expr::{Expr, WindowCall, WindowFunction};
use orrery_plan::JoinKind;
use orrery_plan::SeriesCall;
use orrery_plan::logical::{ColumnId, Logical, LogicalKey};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

type Columns = Vec<(ColumnId, Expr)>;

/// The filling of one SELECT. Its output goes on using the ids that it was bound with; the groups below get new ones.
pub(crate) struct Gapfill {
    /// The bucket of a row of the output, and that of the group it was made from.
    time: Expr,
    bucket: Expr,
    /// The other grouping keys.
    series: Vec<ColumnId>,
    /// Width, time zone, start and finish.
    settings: Vec<Expr>,
    /// The ids of the bucket and the aggregates, each with the group's own column.
    renamed: Columns,
    /// What is computed for each group: before the window, and by it.
    values: Columns,
    calls: Vec<(ColumnId, WindowCall)>,
    /// What is computed for each row of the output.
    filled: Columns,
}

fn arguments<'e>(expr: &'e Expr, wanted: &Scalar) -> Option<&'e [Expr]> {
    match expr {
        Expr::Call { function, args, .. } if std::ptr::eq(*function, wanted) => Some(args),
        _ => None,
    }
}

fn is_filler(expr: &Expr) -> bool {
    arguments(expr, &LOCF).or(arguments(expr, &INTERPOLATE)).is_some()
}

fn refused(message: &str, at: u32) -> Error {
    Error::new(SqlState::FEATURE_NOT_SUPPORTED, message.to_owned()).at(at)
}

fn when(condition: Expr, value: Expr, otherwise: Expr) -> Expr {
    Expr::Case { ty: value.ty(), branches: vec![(condition, value)], otherwise: Box::new(otherwise) }
}

fn only_when(condition: Expr, value: Expr) -> Expr {
    let none = null(value.ty());
    when(condition, value, none)
}

fn number(value: i64) -> Expr {
    Expr::Literal { value: Datum::Int8(value), ty: SqlType::Int8 }
}

fn id_of(column: &Expr) -> ColumnId {
    if let Expr::Column { id, .. } = column { *id } else { 0 }
}

impl Binder<'_> {
    /// Finds the call among the groups, whose rows come from `input`. Errors: 0A000, 22023.
    pub(crate) fn gapfill(&mut self, input: &Logical, grouping: &Grouping) -> Result<Option<Gapfill>> {
        let has_call = |expr: &Expr| expr.any(&mut |it| arguments(it, &FILLED_BUCKET).is_some());
        let (calls, series): (Vec<_>, Vec<_>) = grouping.groups.iter().partition(|it| has_call(&it.1));
        let (id, call, at) = match calls[..] {
            [] => return Ok(None),
            [(id, call @ Expr::Call { position, .. })] => (*id, call, *position),
            [_] => return Err(refused("no top level time_bucket_gapfill in group by clause", 0)),
            _ => return Err(refused("multiple time_bucket_gapfill calls not allowed", 0)),
        };
        let Some([Expr::Call { args, .. }, start, finish]) = arguments(call, &FILLED_BUCKET) else {
            return Err(refused("no top level time_bucket_gapfill in group by clause", at));
        };
        if grouping.sets.is_some() {
            return Err(Error::unsupported("time_bucket_gapfill with grouping sets").at(at));
        }
        let zone = args.get(2).cloned().unwrap_or(null(SqlType::Bool));
        let settings = vec![
            args[0].clone(),
            zone,
            self.fill_bound(input, &args[1], (start, true), at)?,
            self.fill_bound(input, &args[1], (finish, false), at)?,
        ];
        if let Some(place) = settings.iter().position(|it| it.has_columns() || it.is_volatile()) {
            let what = ["bucket_width", "timezone", "start", "finish"][place];
            let message = format!("invalid time_bucket_gapfill argument: {what} must be a simple expression");
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message).at(at));
        }
        let (time, bucket) = (self.column_expr(id), self.new_column_like(id));
        let (series, renamed) = (series.iter().map(|it| it.0).collect(), vec![(id, bucket.clone())]);
        Ok(Some(Gapfill {
            time,
            bucket,
            series,
            settings,
            renamed,
            values: Vec::new(),
            calls: Vec::new(),
            filled: Vec::new(),
        }))
    }

    fn new_column_like(&mut self, id: ColumnId) -> Expr {
        let like = self.column_expr(id);
        Expr::Column { id: self.column_of(&like), ty: like.ty() }
    }

    /// The start or the finish: the one that is given, or else the one that the query's conditions on `time` say.
    fn fill_bound(
        &mut self,
        input: &Logical,
        time: &Expr,
        (given, is_start): (&Expr, bool),
        at: u32,
    ) -> Result<Expr> {
        let mut args = vec![Expr::bool(is_start)];
        if !matches!(given, Expr::Literal { value: Datum::Null, .. }) {
            args.extend([given.clone(), number(0)]);
            return Ok(Expr::Call { function: &FILL_BOUND, args, ty: SqlType::Int8, position: at });
        }
        let mut conditions = Vec::new();
        collect_conditions(input, &mut conditions);
        for (comparison, value) in conditions.into_iter().filter_map(|it| comparison_with(it, time)) {
            let step = match (comparison, is_start) {
                (Comparison::GreaterEqual, true) | (Comparison::Less, false) => 0,
                (Comparison::Greater, true) | (Comparison::LessEqual, false) => 1,
                _ => continue,
            };
            args.extend([self.coerce(value.clone(), time.ty(), CastContext::Explicit, at)?, number(step)]);
        }
        if args.len() == 1 {
            let what = if is_start { "start" } else { "finish" };
            let message =
                format!("missing time_bucket_gapfill argument: could not infer {what} from WHERE clause");
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
                .with_hint("Specify start and finish as arguments or in the WHERE clause.")
                .at(at));
        }
        Ok(Expr::Call { function: &FILL_BOUND, args, ty: SqlType::Int8, position: at })
    }
}

/// The conditions that all rows of FROM and WHERE fulfil.
fn collect_conditions<'p>(input: &'p Logical, all: &mut Vec<&'p Expr>) {
    match input {
        Logical::Filter { input, predicates } => {
            all.extend(predicates);
            collect_conditions(input, all);
        }
        Logical::Extend { input, .. } => collect_conditions(input, all),
        Logical::Join { left, right, kind: JoinKind::Inner, on }
        | Logical::Apply { left, right, kind: JoinKind::Inner, on, .. } => {
            all.extend(on);
            collect_conditions(left, all);
            collect_conditions(right, all);
        }
        _ => {}
    }
}

/// Reads a condition as `time comparison value`.
fn comparison_with<'e>(condition: &'e Expr, time: &Expr) -> Option<(Comparison, &'e Expr)> {
    fn uncast(expr: &Expr) -> &Expr {
        if let Expr::Cast { input, explicit: false, .. } = expr { input } else { expr }
    }
    let Expr::Call { function, args, .. } = condition else { return None };
    let (comparison, value) = match &args[..] {
        [left, right] if uncast(left).same(uncast(time)) => (function.comparison()?, right),
        [left, right] if uncast(right).same(uncast(time)) => (function.comparison()?.turned(), left),
        _ => return None,
    };
    (!value.has_columns() && !value.is_volatile()).then_some((comparison, value))
}

impl Gapfill {
    /// Gives the bucket and the aggregates new ids. `having` goes on reading the groups.
    pub(crate) fn rename(
        &mut self,
        binder: &mut Binder<'_>,
        grouping: &mut Grouping,
        aggregates: &mut [(ColumnId, orrery_expr::AggregateCall)],
        having: &mut [Expr],
    ) {
        for (id, call) in grouping.groups.iter_mut().filter(|it| it.0 == id_of(&self.time)) {
            *id = id_of(&self.bucket);
            *call = arguments(call, &FILLED_BUCKET).map_or(call.clone(), |args| args[0].clone());
        }
        // Keys that depend on a primary key have been added since.
        self.series = grouping.groups.iter().map(|it| it.0).filter(|it| *it != id_of(&self.bucket)).collect();
        for (id, _) in aggregates {
            let own = binder.new_column_like(*id);
            self.renamed.push((std::mem::replace(id, id_of(&own)), own));
        }
        having.iter_mut().for_each(|it| *it = self.of_group(it));
    }

    fn of_group(&self, expr: &Expr) -> Expr {
        expr.clone().replace_columns(&|id| self.renamed.iter().find(|it| it.0 == id).map(|it| it.1.clone()))
    }

    fn is_own_row(&self) -> Expr {
        Expr::IsNotDistinct(Box::new(self.time.clone()), Box::new(self.bucket.clone()))
    }

    fn add_value(&mut self, binder: &mut Binder<'_>, value: Expr) -> Expr {
        let (id, ty) = (binder.column_of(&value), value.ty());
        self.values.push((id, value));
        Expr::Column { id, ty }
    }

    fn add_call(&mut self, binder: &mut Binder<'_>, function: WindowFunction, args: Vec<Expr>) -> Expr {
        let ty = args.first().map_or(SqlType::Int8, Expr::ty);
        let id = binder.column(ty);
        self.calls.push((id, WindowCall { args, ty, ..ranking(function) }));
        Expr::Column { id, ty }
    }

    /// Replaces the calls of `locf` and `interpolate` in an expression of the output. `windows` are the columns of the query's own window
    /// functions. Errors: 0A000.
    pub(crate) fn replace_fillers(
        &mut self,
        binder: &mut Binder<'_>,
        expr: &mut Expr,
        windows: &[ColumnId],
    ) -> Result<()> {
        let (Expr::Call { args, position, .. }, true) = (&*expr, is_filler(expr)) else {
            let mut outcome = Ok(());
            expr.children_mut(|child| {
                if outcome.is_ok() {
                    outcome = self.replace_fillers(binder, child, windows);
                }
            });
            return outcome;
        };
        if args.iter().any(|arg| arg.any(&mut is_filler)) {
            return Err(refused(
                "multiple interpolate/locf function calls per resultset column not supported",
                *position,
            ));
        }
        if !args.iter().all(|arg| arg.columns_all(|id| !windows.contains(&id))) {
            return Err(refused("window functions must not be below locf or interpolate", *position));
        }
        let value = self.of_group(&args[0]);
        // The row that stands in for a series without groups has no value.
        let has_bucket = Expr::Not(Box::new(Expr::IsNull(Box::new(self.bucket.clone()))));
        let value = self.add_value(binder, only_when(has_bucket, value));
        let has_begun = binder.operator(">=", vec![(self.time.clone(), 0), (self.bucket.clone(), 0)], 0)?;
        let filled = match arguments(expr, &LOCF) {
            Some(_) => self.carried(binder, value, has_begun, args),
            None => self.interpolated(binder, value, has_begun, (args, *position)),
        };
        let (id, ty) = (binder.column_of(&filled), filled.ty());
        self.filled.push((id, filled));
        *expr = Expr::Column { id, ty };
        Ok(())
    }

    /// `has_begun`: the row is its group's own, or follows it.
    fn carried(&mut self, binder: &mut Binder<'_>, value: Expr, has_begun: Expr, args: &[Expr]) -> Expr {
        let prev = args[1].clone();
        if !args[2].same(&Expr::bool(true)) {
            return when(has_begun, value, prev);
        }
        let key = only_when(Expr::Not(Box::new(Expr::IsNull(Box::new(value.clone())))), self.bucket.clone());
        let latest = self.add_call(binder, WindowFunction::Aggregate(&LAST), vec![value, key]);
        Expr::Coalesce { ty: prev.ty(), args: vec![only_when(has_begun, latest), prev] }
    }

    fn interpolated(
        &mut self,
        binder: &mut Binder<'_>,
        value: Expr,
        has_begun: Expr,
        (args, at): (&[Expr], u32),
    ) -> Expr {
        let next_bucket = self.add_call(binder, WindowFunction::Lead, vec![self.bucket.clone()]);
        let next_value = self.add_call(binder, WindowFunction::Lead, vec![value.clone()]);
        let args = vec![
            self.time.clone(),
            only_when(has_begun.clone(), self.bucket.clone()),
            only_when(has_begun.clone(), value.clone()),
            when(has_begun.clone(), next_bucket, self.bucket.clone()),
            when(has_begun, next_value, value.clone()),
            args[1].clone(),
            args[2].clone(),
        ];
        let between = Expr::Call { function: &INTERPOLATED, args, ty: value.ty(), position: at };
        when(self.is_own_row(), value, between)
    }

    /// The filled rows of `groups`.
    pub(crate) fn plan(mut self, binder: &mut Binder<'_>, groups: Logical) -> Result<Logical> {
        let (mut root, is_real) = self.with_stand_in(binder, groups);
        let place = self.add_call(binder, WindowFunction::RowNumber, Vec::new());
        let next = self.add_call(binder, WindowFunction::Lead, vec![self.bucket.clone()]);
        let is_first = binder.operator("=", vec![(place, 0), (number(1), 0)], 0)?;
        let is_own_row = self.is_own_row();
        root = extended(root, self.values);
        let order = vec![LogicalKey { column: id_of(&self.bucket), descending: false, nulls_first: false }];
        root = Logical::Window {
            input: Box::new(root),
            partition: self.series,
            order,
            calls: self.calls,
            row_limit: None,
        };

        let (mut inputs, mut params, mut args) = (Vec::new(), Vec::new(), Vec::new());
        for arg in self.settings.into_iter().chain([is_first, is_real, self.bucket, next]) {
            if matches!(arg, Expr::Literal { .. }) {
                args.push(arg);
                continue;
            }
            let (id, ty) = (binder.column_of(&arg), arg.ty());
            let index = binder.shared.parameters.parameter_for(id);
            inputs.push((id, arg));
            params.push((index, Expr::Column { id, ty }));
            args.push(Expr::Param { index, ty });
        }
        let times = Logical::series(
            SeriesCall { function: Some(&FILLED_TIMES), args, position: 0 },
            id_of(&self.time),
        );
        let (left, right) = (Box::new(extended(root, inputs)), Box::new(times));
        root = Logical::Apply { left, right, kind: JoinKind::Inner, on: Vec::new(), args: params };
        let aggregates =
            self.renamed.into_iter().skip(1).map(|(id, own)| (id, only_when(is_own_row.clone(), own)));
        Ok(extended(extended(root, aggregates.collect()), self.filled))
    }

    /// Without other grouping keys there is one series even if there is no group, so a row of NULLs stands in for it. Also returns
    /// what is NULL for that row only.
    fn with_stand_in(&mut self, binder: &mut Binder<'_>, groups: Logical) -> (Logical, Expr) {
        if !self.series.is_empty() {
            return (groups, Expr::bool(true));
        }
        let marker = binder.column(SqlType::Bool);
        let right = Box::new(extended(groups, vec![(marker, Expr::bool(true))]));
        (
            Logical::Join { left: Box::new(Logical::one_row()), right, kind: JoinKind::Left, on: Vec::new() },
            binder.column_expr(marker),
        )
    }
}

fn extended(input: Logical, exprs: Columns) -> Logical {
    if exprs.is_empty() { input } else { Logical::Extend { input: Box::new(input), exprs } }
}
