//! `percentile_cont` and `percentile_disc` of values that fit a word. They are selected, not sorted, and compared as integers.

use super::ordered::{OrderedConfig, OrderedKind, between, checked_fraction, discrete_place};
use super::{State, take, wrong_argument};
use crate::functions::kernel::Arg;
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::datum::Datum;

#[derive(Clone, Default)]
pub(super) struct WordQuantile {
    fraction: Option<f64>,
    items: Vec<Item>,
}

#[derive(Clone, Copy)]
struct Item {
    /// The sort key, without the byte that marks NULL.
    key: u64,
    bits: u64,
}

/// Makes a value of the type from its bits; `None` if the type does not fit a word.
pub(super) fn word_reader(ty: SqlType) -> Option<fn(u64) -> Datum> {
    Some(match ty.base() {
        SqlType::Int2 => |bits| Datum::Int2(bits as i16),
        SqlType::Int4 => |bits| Datum::Int4(bits as i32),
        SqlType::Int8 => |bits| Datum::Int8(bits as i64),
        SqlType::Date => |bits| Datum::Date(bits as i32),
        SqlType::Timestamp => |bits| Datum::Timestamp(bits as i64),
        SqlType::Timestamptz => |bits| Datum::Timestamptz(bits as i64),
        SqlType::Float4 => |bits| Datum::Float4(f32::from_bits(bits as u32)),
        SqlType::Float8 => |bits| Datum::Float8(f64::from_bits(bits)),
        _ => return None,
    })
}

impl State for WordQuantile {
    type Config = OrderedConfig;

    #[inline]
    fn add(&mut self, _: &OrderedConfig, args: &[Arg<'_>], row: usize) -> Result<()> {
        let [Arg::F64(fractions, _), values, Arg::Bytes(keys, _)] = args else {
            return Err(wrong_argument());
        };
        self.fraction = Some(checked_fraction(fractions[row])?);
        let bits = match values {
            Arg::F64(values, _) => values[row].to_bits(),
            Arg::F32(values, _) => values[row].to_bits().into(),
            integers => super::integer(integers, row)? as u64,
        };
        let key = keys.value(row).iter().skip(1).fold(0, |key, byte| key << 8 | u64::from(*byte));
        self.items.push(Item { key, bits });
        Ok(())
    }

    fn write(&self, into: &mut Vec<u8>) {
        into.extend(self.fraction.unwrap_or(f64::NAN).to_le_bytes());
        into.extend((self.items.len() as u64).to_le_bytes());
        into.extend(self.items.iter().flat_map(|item| [item.key, item.bits]).flat_map(u64::to_le_bytes));
    }

    fn merge(&mut self, _: &OrderedConfig, bytes: &mut &[u8]) -> Option<Result<()>> {
        let mut word = || take(bytes).map(u64::from_le_bytes);
        self.fraction = Some(f64::from_bits(word()?)).filter(|fraction| !fraction.is_nan()).or(self.fraction);
        for _ in 0..word()? {
            self.items.push(Item { key: word()?, bits: word()? });
        }
        Some(Ok(()))
    }

    fn finish(&self, config: &OrderedConfig) -> Result<Datum> {
        let Some(fraction) = self.fraction else { return Ok(Datum::Null) };
        let value = word_reader(config.ty).ok_or_else(wrong_argument)?;
        let mut items = self.items.clone();
        let exact_place = match config.kind {
            OrderedKind::Continuous => fraction * (items.len() - 1) as f64,
            _ => discrete_place(fraction, items.len()) as f64,
        };
        // Selection leaves the greater items unsorted, so the least of them is the neighbour to interpolate with.
        let (_, low, above) = items.select_nth_unstable_by_key(exact_place as usize, |item| item.key);
        let high = above.iter().min_by_key(|item| item.key).unwrap_or(low);
        between(&value(low.bits), &value(high.bits), exact_place - exact_place.floor())
    }

    fn extra_bytes(&self) -> usize {
        size_of::<Item>() * self.items.capacity()
    }
}
