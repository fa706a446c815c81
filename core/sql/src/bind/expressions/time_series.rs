//! Calls of the extension `timescaledb`: which form of a function is meant, and the casts of its arguments.
//!
//! The names are free while the extension does not exist, and a user's function that takes as many arguments comes first even then.

use super::expr::{ExprBinder, Located};
use super::resolve::no_function;
use crate::bind::binder::Binder;
use crate::bind::null;
use crate::bind::system::text;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::extensions::time_series::{self as functions, NAMES};
use orrery_expr::functions::{Aggregate, CastContext, Scalar, arrays};
use orrery_parse::ast::{FunctionCall, Name};
use orrery_types::SqlType::{
    self, Date, Float4, Float8, Int2, Int4, Int8, Interval, Text, Timestamp, Timestamptz, Unknown,
};
use orrery_types::catalog::hypertable::is_integer;
use orrery_types::catalog::{Function, ValueType};
use orrery_types::names;
use std::sync::Arc;

/// Functions of the extension that are not built.
const UNBUILT: &str = "add_job add_reorder_policy alter_job attach_tablespace \
    chunk_compression_stats delete_job enable_chunk_skipping histogram hypertable_compression_stats hypertable_index_size merge_chunks move_chunk \
    reorder_chunk split_chunk";

/// The arguments of a call in the places of its parameters.
type Placed<const N: usize> = [Option<Located>; N];

pub(crate) fn aggregate(name: &str) -> Option<&'static Aggregate> {
    [&functions::FIRST, &functions::LAST].into_iter().find(|it| it.name == name)
}

impl ExprBinder<'_, '_> {
    /// `None`: it is another function. Errors: 42883, 42809, 0A000.
    pub(super) fn time_series_call(&mut self, call: &FunctionCall, at: u32) -> Result<Option<Expr>> {
        let (binder, own) = (&*self.binder, names::last(&call.name.text));
        let is_stored = binder.reading.is_stored || !binder.views.is_empty();
        if !(binder.catalog.has_time_series() || is_stored) {
            return Ok(None);
        }
        binder.refuse_unbuilt_time_series(call, at)?;
        let takes_them = |it: &Arc<Function>| {
            let inputs = it.inputs();
            (inputs.iter().filter(|it| it.default.is_none()).count()..=inputs.len())
                .contains(&call.args.len())
        };
        if !NAMES.contains(&own) || binder.names().functions_of_call(call).iter().any(takes_them) {
            return Ok(None);
        }
        crate::bind::definitions::functions::check_function_schema(binder.catalog, &call.name)?;
        if aggregate(own).is_some() {
            if call.args.len() != 2 || call.names.iter().any(Option::is_some) {
                return Ok(None);
            }
            let call = FunctionCall { name: call.name.own(), ..call.clone() };
            return match &call.over {
                Some(over) => self.known_window_call(&call, None, over, at),
                None => self.aggregate_call(&call, None, at),
            }
            .map(|typed| Some(typed.expr));
        }
        if call.star
            || call.distinct
            || !call.order_by.is_empty()
            || call.filter.is_some()
            || call.over.is_some()
        {
            return Err(Error::new(
                SqlState::WRONG_OBJECT_TYPE,
                format!("{own} is not an aggregate function"),
            )
            .at(at));
        }
        let args = self.located(&call.args)?;
        let types = Vec::from_iter(args.iter().map(|it| it.0.ty().base()));
        let bound = match own {
            "time_bucket" => self.binder.time_bucket(&call.names, args, at)?,
            "time_bucket_gapfill" => self.binder.filled_bucket(&call.names, args, at)?,
            "locf" => self.binder.locf(&call.names, args, at)?,
            _ => self.binder.interpolate(&call.names, args, at)?,
        };
        bound.map(Some).ok_or_else(|| no_function(own, &types, at))
    }
}

/// `order` lists the places that unnamed arguments go to. `None`: the function does not take these arguments.
fn placed<const N: usize>(
    parameters: [&str; N],
    order: &[usize],
    names: &[Option<Name>],
    args: Vec<Located>,
) -> Option<Placed<N>> {
    let mut all = [const { None }; N];
    for (position, arg) in args.into_iter().enumerate() {
        let place = match names.get(position).and_then(Option::as_ref) {
            Some(name) => parameters.iter().position(|it| *it == name.text)?,
            None => *order.get(position)?,
        };
        if all[place].replace(arg).is_some() {
            return None;
        }
    }
    Some(all)
}

fn type_at(args: &[Located], place: usize) -> Option<SqlType> {
    args.get(place).map(|it| it.0.ty().base())
}

/// The type in which buckets are computed: the widest of these. `None`: they are no times, or not of one kind.
fn time_type(width: &Located, times: &[&Option<Located>], has_zone: bool) -> Option<SqlType> {
    let mut types =
        Vec::from_iter(times.iter().filter_map(|it| it.as_ref()).chain([width]).map(|it| it.0.ty().base()));
    let kinds = if types.iter().any(|it| is_integer(*it)) {
        [Int8, Int4, Int2]
    } else {
        [Timestamptz, Timestamp, Date]
    };
    if kinds[0] == Timestamptz && !matches!(types.pop(), Some(Interval | Unknown)) {
        return None;
    }
    types.extend(has_zone.then_some(Timestamptz));
    types.retain(|it| *it != Unknown);
    types
        .iter()
        .all(|it| kinds.contains(it))
        .then(|| kinds.into_iter().find(|it| types.contains(it)).unwrap_or(kinds[0]))
}

impl Binder<'_> {
    /// Errors: 0A000 for what the extension has in TimescaleDB only.
    pub(crate) fn refuse_unbuilt_time_series(&self, call: &FunctionCall, at: u32) -> Result<()> {
        let own = names::last(&call.name.text);
        if self.catalog.has_time_series()
            && UNBUILT.split(' ').any(|it| it == own)
            && self.names().functions_of_call(call).is_empty()
        {
            return Err(Error::function_not_built(format!("function {own}")).at(at));
        }
        Ok(())
    }

    /// An argument that is missing is NULL.
    fn argument_as(&mut self, arg: Option<Located>, ty: SqlType) -> Result<Expr> {
        arg.map_or(Ok(null(ty)), |(arg, at)| self.coerce(arg, ty, CastContext::Implicit, at))
    }

    fn bucket_call(
        &mut self,
        function: &'static Scalar,
        args: Vec<(Option<Located>, SqlType)>,
        at: u32,
    ) -> Result<Expr> {
        let ty = args[1].1;
        let args = args.into_iter().map(|(arg, ty)| self.argument_as(arg, ty)).collect::<Result<_>>()?;
        self.fold(Expr::Call { function, args, ty, position: at })
    }

    fn time_bucket(&mut self, names: &[Option<Name>], args: Vec<Located>, at: u32) -> Result<Option<Expr>> {
        let order: &[usize] = match (type_at(&args, 1), type_at(&args, 2)) {
            (_, Some(Text)) | (Some(Timestamptz | Unknown), Some(Unknown)) => &[0, 1, 2, 3, 4],
            (_, Some(Unknown)) if args.len() > 3 => &[0, 1, 2, 3, 4],
            (_, Some(Interval | Int2 | Int4 | Int8)) | (Some(Int2 | Int4 | Int8), _) => &[0, 1, 4],
            _ => &[0, 1, 3],
        };
        let parameters = ["bucket_width", "ts", "timezone", "origin", "offset"];
        let Some([Some(width), time @ Some(_), zone, origin, offset]) =
            placed(parameters, order, names, args)
        else {
            return Ok(None);
        };
        let is_number = offset.as_ref().is_some_and(|it| is_integer(it.0.ty()));
        let Some(ty) = time_type(&width, &[&time, if is_number { &offset } else { &origin }], zone.is_some())
        else {
            return Ok(None);
        };
        let length = if is_integer(ty) { ty } else { Interval };
        let mut args = vec![(Some(width), length), (time, ty)];
        let (function, more) = match (zone.is_some(), origin.is_some(), offset.is_some()) {
            (_, true, _) if is_integer(ty) => return Ok(None),
            (true, _, false) => (&functions::BUCKET_IN_ZONE, vec![(zone, Text), (origin, ty)]),
            (true, _, true) => {
                (&functions::SHIFTED_BUCKET_IN_ZONE, vec![(zone, Text), (origin, ty), (offset, length)])
            }
            (false, true, true) => return Ok(None),
            (false, true, false) => (&functions::BUCKET, vec![(origin, ty)]),
            (false, false, true) if is_integer(ty) => (&functions::BUCKET, vec![(offset, ty)]),
            (false, false, true) => (&functions::SHIFTED_BUCKET, vec![(offset, length)]),
            (false, false, false) => (&functions::BUCKET, Vec::new()),
        };
        args.extend(more);
        self.bucket_call(function, args, at).map(Some)
    }

    fn filled_bucket(&mut self, names: &[Option<Name>], args: Vec<Located>, at: u32) -> Result<Option<Expr>> {
        let unnamed_count = args.len() - names.iter().flatten().count();
        let has_zone = match (type_at(&args, 1), type_at(&args, 2)) {
            (_, Some(Text)) => true,
            (Some(Timestamptz | Unknown), Some(Unknown)) => {
                unnamed_count != 4 || !is_time_literal(&args[2].0)
            }
            _ => unnamed_count == 5,
        };
        let order: &[usize] = if has_zone { &[0, 1, 2, 3, 4] } else { &[0, 1, 3, 4] };
        let parameters = ["bucket_width", "ts", "timezone", "start", "finish"];
        let Some([Some(width), time @ Some(_), zone, start, finish]) = placed(parameters, order, names, args)
        else {
            return Ok(None);
        };
        let Some(ty) = time_type(&width, &[&time, &start, &finish], zone.is_some()) else { return Ok(None) };
        let mut args = vec![(Some(width), if is_integer(ty) { ty } else { Interval }), (time, ty)];
        let function = if zone.is_some() { &functions::BUCKET_IN_ZONE } else { &functions::BUCKET };
        args.extend(zone.map(|it| (Some(it), Text)));
        // Not folded: the filling needs its arguments.
        let args = args.into_iter().map(|(arg, ty)| self.argument_as(arg, ty)).collect::<Result<_>>()?;
        let bucket = Expr::Call { function, args, ty, position: at };
        let args = vec![bucket, self.argument_as(start, ty)?, self.argument_as(finish, ty)?];
        Ok(Some(Expr::Call { function: &functions::FILLED_BUCKET, args, ty, position: at }))
    }

    fn locf(&mut self, names: &[Option<Name>], args: Vec<Located>, at: u32) -> Result<Option<Expr>> {
        let Some([Some((value, at_value)), prev, skips_nulls]) =
            placed(["value", "prev", "treat_null_as_missing"], &[0, 1, 2], names, args)
        else {
            return Ok(None);
        };
        let value = self.known(value, at_value)?;
        let (ty, skips_nulls) = (value.ty(), self.argument_as(skips_nulls, SqlType::Bool)?);
        if !matches!(skips_nulls, Expr::Literal { .. }) {
            return Err(Error::unsupported("treat_null_as_missing that is no constant").at(at));
        }
        let args = vec![value, self.argument_as(prev, ty)?, skips_nulls];
        Ok(Some(Expr::Call { function: &functions::LOCF, args, ty, position: at }))
    }

    fn interpolate(&mut self, names: &[Option<Name>], args: Vec<Located>, at: u32) -> Result<Option<Expr>> {
        let Some([Some(value), prev, next]) = placed(["value", "prev", "next"], &[0, 1, 2], names, args)
        else {
            return Ok(None);
        };
        let ty = match value.0.ty().base() {
            ty @ (Int2 | Int4 | Int8 | Float4 | Float8) => ty,
            SqlType::Numeric | Unknown => Float8,
            _ => return Ok(None),
        };
        let mut args = vec![self.argument_as(Some(value), ty)?];
        for given in [prev, next] {
            args.push(match given {
                Some((row, _)) if matches!(row.ty(), SqlType::Record(_)) => row,
                None | Some((Expr::Literal { value: orrery_types::datum::Datum::Null, .. }, _)) => null(Text),
                Some(_) => return Ok(None),
            });
        }
        Ok(Some(Expr::Call { function: &functions::INTERPOLATE, args, ty, position: at }))
    }

    /// The arguments of `first` and `last`. Errors: 42883 for a key without an order.
    pub(super) fn bookend_arguments(&mut self, args: Vec<Located>) -> Result<Vec<Expr>> {
        let mut known = Vec::with_capacity(2);
        for (arg, at) in args {
            known.push(self.known(arg, at)?);
            if let [_, key] = &mut known[..] {
                self.operator("<", vec![(key.clone(), at), (key.clone(), at)], at)?;
                *key = self.ranked(key.clone())?;
            }
        }
        Ok(known)
    }

    /// TimescaleDB's functions take values of any type for ages and lengths. Those in `time_series.sql` declare such a parameter as
    /// `text[]`, and get the name of the value's type and its text.
    pub(super) fn tag_with_types(
        &mut self,
        call: &FunctionCall,
        all: &[Arc<Function>],
        args: &mut [Located],
    ) -> Result<()> {
        let Some(ty) = Text.array().filter(|_| self.catalog.has_time_series()) else { return Ok(()) };
        let own = crate::system::written_functions(
            orrery_types::catalog::hypertable::EXTENSION,
            names::last(&call.name.text),
        );
        for (position, (arg, at)) in args.iter_mut().enumerate().filter(|it| it.1.0.ty() != ty) {
            let name = call.names.get(position).and_then(Option::as_ref);
            let takes_any = |function: &Arc<Function>| {
                let inputs = function.inputs();
                let place = name.map_or(Some(position), |name| {
                    inputs.iter().position(|it| it.name.as_ref() == Some(&name.text))
                });
                own.iter().any(|it| it.id == function.id)
                    && place.and_then(|it| inputs.get(it)).is_some_and(|it| it.ty == ValueType::Plain(ty))
            };
            if all.iter().any(takes_any) {
                let kind = if arg.ty() == Unknown { "unknown" } else { arg.ty().base_name() };
                let args = vec![text(kind), self.coerce(arg.clone(), Text, CastContext::Explicit, *at)?];
                *arg = Expr::Call { function: &arrays::CONSTRUCTOR, args, ty, position: *at };
            }
        }
        Ok(())
    }
}

/// Of four arguments, the third is a start or a time zone. A value that is not known yet is a start.
fn is_time_literal(arg: &Expr) -> bool {
    match arg {
        Expr::Literal { value: orrery_types::datum::Datum::Text(text), .. } => {
            !text.contains('/') && text.contains(|it: char| it.is_ascii_digit())
        }
        _ => true,
    }
}
