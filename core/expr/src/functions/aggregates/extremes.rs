//! `min`, `max`, `bool_and`, `bool_or`.

use super::{GroupedRows, State, take, wrong_argument};
use crate::functions::kernel::Arg;
use orrery_base::Result;
use orrery_base::simd::simd;
use orrery_types::SqlType;
use orrery_types::columns;
use orrery_types::datum::{Datum, float_order};
use std::cmp::Ordering;

// ---- min and max

#[derive(Clone, Default)]
pub(super) struct Extreme(Option<Datum>);

#[derive(Clone, Copy)]
pub(super) struct ExtremeConfig {
    pub ty: SqlType,
    pub greatest: bool,
}

pub(super) fn datum(arg: &Arg<'_>, row: usize, ty: SqlType) -> Result<Datum> {
    Ok(match (arg, ty.base()) {
        (Arg::Bool(values, _), _) => Datum::Bool(values.value(row)),
        (Arg::I16(values, _), _) => Datum::Int2(values[row]),
        (Arg::I32(values, _), SqlType::Date) => Datum::Date(values[row]),
        (Arg::I32(values, _), _) => Datum::Int4(values[row]),
        (Arg::I64(values, _), SqlType::Timestamp) => Datum::Timestamp(values[row]),
        (Arg::I64(values, _), SqlType::Timestamptz) => Datum::Timestamptz(values[row]),
        (Arg::I64(values, _), SqlType::Time) => Datum::Time(values[row]),
        (Arg::I64(values, _), _) => Datum::Int8(values[row]),
        (Arg::F32(values, _), _) => Datum::Float4(values[row]),
        (Arg::F64(values, _), _) => Datum::Float8(values[row]),
        (Arg::Decimal(..), _) | (Arg::Bytes(..), SqlType::Numeric) => Datum::Numeric(arg.numeric(row)?),
        (Arg::Text(array, _), SqlType::Jsonb) => Datum::Jsonb(array.value(row).into()),
        (Arg::Bytes(array, _), SqlType::Array(_)) => {
            Datum::Array(orrery_types::array::ArrayValue::decode(array.value(row))?.into())
        }
        (Arg::Text(array, _), _) => Datum::Text(array.value(row).into()),
        (Arg::Bytes(array, _), _) => Datum::Bytea(array.value(row).into()),
        (Arg::Fixed16(array, _), SqlType::Interval) => {
            Datum::Interval(columns::interval_from(array.value(row)))
        }
        (Arg::Fixed16(array, _), _) => Datum::Uuid(array.value(row).try_into().expect("sixteen bytes")),
        (Arg::Null, _) => Datum::Null,
    })
}

impl Extreme {
    fn offer(&mut self, value: Datum, &ExtremeConfig { ty, greatest }: &ExtremeConfig) {
        let better = match &self.0 {
            None => true,
            Some(best) => {
                let order = match (ty, &value, best) {
                    (SqlType::TextBacked(own), Datum::Text(a), Datum::Text(b)) => own.key(a).cmp(&own.key(b)),
                    _ => value.order(best),
                };
                if greatest { order.is_gt() } else { order.is_lt() }
            }
        };
        if better {
            self.0 = Some(value);
        }
    }
}

fn best_of<T: Copy + Ord>(values: &[T], config: &ExtremeConfig) -> Option<T> {
    let first = *values.first()?;
    Some(simd(
        #[inline(always)]
        || match config.greatest {
            true => values.iter().fold(first, |best, it| best.max(*it)),
            false => values.iter().fold(first, |best, it| best.min(*it)),
        },
    ))
}

impl State for Extreme {
    type Config = ExtremeConfig;
    fn add(&mut self, config: &ExtremeConfig, args: &[Arg<'_>], row: usize) -> Result<()> {
        // Text is compared in place: most rows do not win, and need no copy.
        if let (Some(Datum::Text(best)), Arg::Text(array, _)) = (&self.0, &args[0])
            && !matches!(config.ty, SqlType::TextBacked(_))
        {
            let order = array.value(row).as_bytes().cmp(best.as_bytes());
            if !(if config.greatest { order.is_gt() } else { order.is_lt() }) {
                return Ok(());
            }
        }
        self.offer(datum(&args[0], row, config.ty)?, config);
        Ok(())
    }
    fn add_grouped(
        states: &mut [Self],
        config: &ExtremeConfig,
        args: &[Arg<'_>],
        rows: GroupedRows<'_>,
    ) -> usize {
        if let ([state], None) = (&mut *states, rows.counted) {
            let best = match args[0] {
                Arg::I32(values, mask) => {
                    best_of(values, config).map(|it| datum(&Arg::I32(&[it], mask), 0, config.ty))
                }
                Arg::I64(values, mask) => {
                    best_of(values, config).map(|it| datum(&Arg::I64(&[it], mask), 0, config.ty))
                }
                _ => None,
            };
            if let Some(Ok(best)) = best {
                state.offer(best, config);
                return rows.groups.len();
            }
        }
        let wanted = if config.greatest { Ordering::Greater } else { Ordering::Less };
        // Numbers are compared in place. A group's first value says which kind of datum it has.
        macro_rules! in_place {
            ($values:expr, $order:expr, $first:expr, $best:ident, $kinds:pat) => {
                rows.each(states, $values, |state, value| {
                    match &mut state.0 {
                        Some($kinds) if $order(*value, *$best) == wanted => *$best = *value,
                        Some(_) => {}
                        None => state.0 = $first(std::slice::from_ref(value)),
                    }
                    true
                })
            };
        }
        fn by_value<T: Ord>(one: T, other: T) -> Ordering {
            one.cmp(&other)
        }
        let first = |arg: Arg<'_>| datum(&arg, 0, config.ty).ok();
        match args[0] {
            Arg::I32(values, mask) => {
                in_place!(
                    values,
                    by_value,
                    |it| first(Arg::I32(it, mask)),
                    best,
                    Datum::Int4(best) | Datum::Date(best)
                )
            }
            Arg::I64(values, mask) => in_place!(
                values,
                by_value,
                |it| first(Arg::I64(it, mask)),
                best,
                Datum::Int8(best) | Datum::Timestamp(best) | Datum::Timestamptz(best) | Datum::Time(best)
            ),
            Arg::F64(values, mask) => {
                in_place!(values, float_order, |it| first(Arg::F64(it, mask)), best, Datum::Float8(best))
            }
            _ => 0,
        }
    }
    fn write(&self, into: &mut Vec<u8>) {
        orrery_types::value_bytes::write_datum(into, self.0.as_ref().unwrap_or(&Datum::Null));
    }
    fn merge(&mut self, config: &ExtremeConfig, bytes: &mut &[u8]) -> Option<Result<()>> {
        match orrery_types::value_bytes::read_datum(bytes, config.ty)? {
            Datum::Null => {}
            value => self.offer(value, config),
        }
        Some(Ok(()))
    }
    fn finish(&self, _: &ExtremeConfig) -> Result<Datum> {
        Ok(self.0.clone().unwrap_or(Datum::Null))
    }
    fn extra_bytes(&self) -> usize {
        match &self.0 {
            Some(Datum::Text(text)) => text.len(),
            Some(Datum::Bytea(bytes)) => bytes.len(),
            Some(Datum::Array(array)) => 64 + 32 * array.items.len(),
            _ => 0,
        }
    }
}

// ---- bool_and, bool_or

#[derive(Clone, Default)]
pub(super) struct Truth(Option<bool>);

impl State for Truth {
    /// Whether all must hold (`bool_and`) or one is enough.
    type Config = bool;
    fn add(&mut self, all: &bool, args: &[Arg<'_>], row: usize) -> Result<()> {
        let Arg::Bool(values, _) = &args[0] else { return Err(wrong_argument()) };
        let value = values.value(row);
        let so_far = self.0.unwrap_or(*all);
        self.0 = Some(if *all { so_far && value } else { so_far || value });
        Ok(())
    }
    fn write(&self, into: &mut Vec<u8>) {
        into.push(self.0.map_or(2, u8::from));
    }
    fn merge(&mut self, all: &bool, bytes: &mut &[u8]) -> Option<Result<()>> {
        let value = match take::<1>(bytes)?[0] {
            2 => return Some(Ok(())),
            value => value == 1,
        };
        let so_far = self.0.unwrap_or(*all);
        self.0 = Some(if *all { so_far && value } else { so_far || value });
        Some(Ok(()))
    }
    fn finish(&self, _: &bool) -> Result<Datum> {
        Ok(self.0.map_or(Datum::Null, Datum::Bool))
    }
}
