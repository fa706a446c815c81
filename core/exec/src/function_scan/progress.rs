//! The values of one call. `generate_series` streams, over int4, int8, numeric, timestamp and timestamptz; the other functions make
//! their values at once.

use crate::ExecContext;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::eval::sizes::check_datum;
use orrery_expr::functions::sets::SetCall;
use orrery_plan::SeriesCall;
use orrery_types::SqlType;
use orrery_types::civil::{self, Zone};
use orrery_types::columns::ColumnBuilder;
use orrery_types::datum::{Datum, Interval};
use orrery_types::numeric::Numeric;

/// The next value, the last, and the step between them.
pub(super) enum Progress {
    Integer {
        next: i64,
        stop: i64,
        step: i64,
    },
    /// All values at once.
    Items(std::vec::IntoIter<Datum>),
    Numeric {
        next: Numeric,
        stop: Numeric,
        step: Numeric,
    },
    Time {
        next: i64,
        stop: i64,
        step: Interval,
        ascending: bool,
        zone: Zone,
    },
}

impl Progress {
    /// `None` when an argument is NULL.
    pub(super) fn begin(
        call: &SeriesCall,
        args: &[Datum],
        context: &ExecContext,
    ) -> Result<Option<Progress>> {
        let zone = context.format.zone;
        let strict = call.function.is_none_or(|function| function.signature.strict);
        if strict && args.iter().any(Datum::is_null) {
            return Ok(None);
        }
        if let Some(function) = call.function {
            let types: Vec<SqlType> = call.args.iter().map(Expr::ty).collect();
            let governor = &*context.governor;
            args.iter().zip(&types).try_for_each(|(arg, ty)| check_datum(arg, *ty, governor))?;
            return (function.rows)(args, &SetCall { types: &types, governor, settings: context.settings() })
                .map(|items| Some(Progress::Items(items.into_iter())));
        }
        let integer = |value: &Datum| match value {
            Datum::Int4(value) => Some(i64::from(*value)),
            Datum::Int8(value) => Some(*value),
            _ => None,
        };
        let step = args.get(2);
        Ok(Some(match (&args[0], &args[1]) {
            (Datum::Int4(_) | Datum::Int8(_), _) => {
                let parts = (integer(&args[0]), integer(&args[1]), step.map_or(Some(1), integer));
                let (Some(next), Some(stop), Some(step)) = parts else { return Err(wrong_types()) };
                not_zero(step == 0)?;
                Progress::Integer { next, stop, step }
            }
            (Datum::Numeric(start), Datum::Numeric(stop)) => numeric(start, stop, step)?,
            (Datum::Timestamp(start), Datum::Timestamp(stop))
            | (Datum::Timestamptz(start), Datum::Timestamptz(stop)) => {
                let Some(Datum::Interval(step)) = step else { return Err(wrong_types()) };
                if !step.is_finite() {
                    return Err(Error::new(
                        SqlState::INVALID_PARAMETER_VALUE,
                        "step size cannot be infinite",
                    ));
                }
                let span = civil::interval_key(*step);
                not_zero(span == 0)?;
                // A timestamp's days have 24 hours; a timestamptz's those of the session's zone.
                let zone = if matches!(args[0], Datum::Timestamptz(_)) { zone } else { Zone::default() };
                Progress::Time { next: *start, stop: *stop, step: *step, ascending: span > 0, zone }
            }
            _ => return Err(wrong_types()),
        }))
    }

    /// Appends the next value; answers whether there may be another.
    #[inline]
    pub(super) fn push(&mut self, ty: SqlType, into: &mut ColumnBuilder) -> Result<bool> {
        match self {
            Progress::Items(items) => match items.next() {
                None => Ok(false),
                Some(item) => into.push(&item).map(|()| true),
            },
            Progress::Integer { next, stop, step } => {
                if if *step > 0 { *next > *stop } else { *next < *stop } {
                    return Ok(false);
                }
                let value = match ty {
                    SqlType::Int4 => Datum::Int4(i32::try_from(*next).map_err(|_| wrong_types())?),
                    _ => Datum::Int8(*next),
                };
                into.push(&value)?;
                // Past the end of the type there is nothing up to `stop`.
                Ok(next.checked_add(*step).map(|after| *next = after).is_some())
            }
            Progress::Numeric { next, stop, step } => {
                let ascending = step.signum() == Some(1);
                if if ascending { *next > *stop } else { *next < *stop } {
                    return Ok(false);
                }
                into.push(&Datum::Numeric(next.clone()))?;
                *next = next.add(step)?;
                Ok(true)
            }
            Progress::Time { next, stop, step, ascending, zone } => {
                if if *ascending { *next > *stop } else { *next < *stop } {
                    return Ok(false);
                }
                let value = match ty {
                    SqlType::Timestamptz => Datum::Timestamptz(*next),
                    _ => Datum::Timestamp(*next),
                };
                into.push(&value)?;
                *next = civil::add_interval_in(*next, *step, *zone)?;
                Ok(true)
            }
        }
    }
}

fn numeric(start: &Numeric, stop: &Numeric, step: Option<&Datum>) -> Result<Progress> {
    let step = match step {
        None => Numeric::from_i64(1),
        Some(Datum::Numeric(step)) => step.clone(),
        Some(_) => return Err(wrong_types()),
    };
    for (value, name) in [(start, "start"), (stop, "stop"), (&step, "step size")] {
        if !value.is_finite() {
            let what = if value.is_nan() { "NaN" } else { "infinity" };
            let message = format!("{name} value cannot be {what}").replace("size value", "size");
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
    }
    not_zero(step.is_zero())?;
    Ok(Progress::Numeric { next: start.clone(), stop: stop.clone(), step })
}

fn wrong_types() -> Error {
    Error::internal("generate_series was planned with arguments of other types")
}

fn not_zero(is_zero: bool) -> Result<()> {
    if is_zero {
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "step size cannot equal zero"));
    }
    Ok(())
}
