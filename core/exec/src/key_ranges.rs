//! Computes the key ranges of a scan from its bounds, for both executors.

use std::cmp::Ordering;
use std::ops::Bound;

use orrery_base::kv::{KeyRange, prefix_end};
use orrery_base::{Error, Result};
use orrery_expr::functions::EvalContext;
use orrery_expr::functions::cast::cast_datum;
use orrery_expr::{Expr, eval};
use orrery_plan::{KeyBounds, KeyMatch, RangeEnd};
use orrery_types::SqlType;
use orrery_types::civil::Zone;
use orrery_types::datum::Datum;
use orrery_types::encode::push_key;
use orrery_types::key::KeyWriter;

/// No change of the clocks is larger than this.
const TWO_DAYS_MICROS: i64 = 2 * 86_400_000_000;

/// A key column's type, and whether it descends.
pub type KeyColumn = (SqlType, bool);

/// The ranges of a scan, in key order and apart from each other. Errors: what the bounds' expressions raise.
pub fn key_ranges(
    bounds: &KeyBounds,
    key_columns: &[KeyColumn],
    context: &EvalContext<'_>,
) -> Result<Vec<KeyRange>> {
    let mut failure = None;
    let values =
        bounds.try_map(&mut |expr| eval::constant(expr, context).map_err(|error| failure = Some(error)).ok());
    match failure {
        Some(error) => Err(error),
        None => ranges_of(&values.unwrap_or_default(), key_columns, context.zone()),
    }
}

/// As [`key_ranges`], for a scan under a condition. Where a part of that needs no row and is not true, there are none: nobody said that the
/// bounds can be computed then.
pub fn key_ranges_under(
    bounds: &KeyBounds,
    key_columns: &[(SqlType, bool)],
    condition: Option<&Expr>,
    context: &EvalContext<'_>,
) -> Result<Vec<KeyRange>> {
    if condition.is_some_and(|it| is_never(it, context) || rejects_by_null(it, context.params)) {
        return Ok(Vec::new());
    }
    key_ranges(bounds, key_columns, context)
}

fn is_never(condition: &Expr, context: &EvalContext<'_>) -> bool {
    let parts = if let Expr::And(parts) = condition { parts } else { std::slice::from_ref(condition) };
    let needs_more =
        |part: &Expr| part.any(&mut |it| matches!(it, Expr::Column { .. } | Expr::Subquery { .. }));
    let mut alone = parts.iter().filter(|part| !needs_more(part) && !part.is_volatile());
    alone.any(|part| matches!(eval::constant(part, context), Ok(Datum::Null | Datum::Bool(false))))
}

/// Whether parameters that are NULL keep a condition from being true for any row, as in `name = $1`.
fn rejects_by_null(condition: &Expr, params: &[Datum]) -> bool {
    match condition {
        Expr::And(parts) => parts.iter().any(|it| rejects_by_null(it, params)),
        Expr::Or(arms) => arms.iter().all(|it| rejects_by_null(it, params)),
        _ => is_null_by(condition, params),
    }
}

fn is_null_by(expr: &Expr, params: &[Datum]) -> bool {
    match expr {
        Expr::Param { index, .. } => params.get(*index).is_some_and(Datum::is_null),
        Expr::Call { function, args, .. } => function.strict && args.iter().any(|it| is_null_by(it, params)),
        Expr::Cast { input, .. } | Expr::Not(input) => is_null_by(input, params),
        _ => false,
    }
}

/// The parameters of which any one, if it is NULL, keeps a condition from being true for any row.
pub(crate) fn strict_params(condition: &Expr) -> Vec<&Expr> {
    fn add<'a>(expr: &'a Expr, found: &mut Vec<&'a Expr>) {
        match expr {
            Expr::Param { .. } => found.push(expr),
            Expr::Call { function, args, .. } if function.strict => {
                args.iter().for_each(|arg| add(arg, found))
            }
            Expr::Cast { input, .. } | Expr::Not(input) => add(input, found),
            _ => {}
        }
    }
    let parts = if let Expr::And(parts) = condition { parts } else { std::slice::from_ref(condition) };
    let mut found = Vec::new();
    parts.iter().for_each(|part| add(part, &mut found));
    found
}

/// [`key_ranges`] of evaluated bounds.
pub fn ranges_of(bounds: &KeyBounds<Datum>, key_columns: &[KeyColumn], zone: Zone) -> Result<Vec<KeyRange>> {
    if bounds.is_unbounded() {
        return Ok(vec![KeyRange::all()]);
    }
    let prefixes = prefixes_of(bounds, key_columns)?;
    if !bounds.has_range() {
        return Ok(prefixes.iter().map(|prefix| KeyRange::prefix(prefix)).collect());
    }
    let rest = key_columns.get(bounds.equal_width()..).filter(|it| !it.is_empty());
    let rest = rest.ok_or_else(|| Error::internal("a bound beyond the key's columns"))?;
    let (lower, upper) = match &bounds.pattern {
        None => (bounds.lower.clone(), bounds.upper.clone()),
        Some((kind, Datum::Text(pattern))) => {
            let (lower, upper) = kind.range(pattern);
            (Some(RangeEnd::new(lower.into(), true)), upper.map(|it| RangeEnd::new(it.into(), false)))
        }
        Some(_) => return Ok(Vec::new()),
    };
    let ends =
        encode_end(lower, Ordering::Greater, rest, zone)?.zip(encode_end(upper, Ordering::Less, rest, zone)?);
    let Some((lower, upper)) = ends else { return Ok(Vec::new()) };
    // In a descending column the larger values come first.
    let ((first, has_first), (last, has_last)) = if rest[0].1 { (upper, lower) } else { (lower, upper) };
    let range = |prefix: &Vec<u8>| {
        let (first, last) = ([&prefix[..], &first].concat(), [&prefix[..], &last].concat());
        let start = match has_first {
            true => first,
            false if let Bound::Excluded(after) = prefix_end(&first) => after,
            false => return None,
        };
        Some(KeyRange {
            start: Bound::Included(start),
            end: if has_last { prefix_end(&last) } else { Bound::Excluded(last) },
        })
    };
    Ok(prefixes.iter().filter_map(range).collect())
}

/// The distinct key prefixes of [`KeyBounds::equal`], in key order.
pub fn prefixes_of(bounds: &KeyBounds<Datum>, mut key_columns: &[KeyColumn]) -> Result<Vec<Vec<u8>>> {
    let mut prefixes = vec![Vec::new()];
    for part in &bounds.equal {
        let mut longer = Vec::new();
        let mut add = |row: &[Datum]| -> Result<()> {
            for prefix in &prefixes {
                let mut key = Vec::with_capacity(prefix.len() + 16);
                key.extend_from_slice(prefix);
                if let KeyMatch::Null = part {
                    KeyWriter::new(&mut key).null(key_columns[0].1);
                }
                if push_exact(&mut key, row, key_columns)? {
                    longer.push(key);
                }
            }
            Ok(())
        };
        match part {
            KeyMatch::Null => add(&[])?,
            KeyMatch::Value(value) => add(std::slice::from_ref(value))?,
            KeyMatch::Constants(values) => values.chunks(1).try_for_each(add)?,
            KeyMatch::Array(Datum::Array(array)) => array.items.chunks(1).try_for_each(add)?,
            KeyMatch::Array(_) => {}
            KeyMatch::Rows(rows) => rows.iter().try_for_each(|row| add(row))?,
        }
        longer.sort_unstable();
        longer.dedup();
        (prefixes, key_columns) = (longer, &key_columns[part.width()..]);
    }
    Ok(prefixes)
}

/// Appends values up to the first that no key equals. Returns whether it appended all.
fn push_exact(key: &mut Vec<u8>, values: &[Datum], key_columns: &[KeyColumn]) -> Result<bool> {
    for (value, &(ty, descending)) in values.iter().zip(key_columns) {
        if value.is_null() || needs_zone(value, ty) {
            return Ok(false);
        }
        let (Some(value), Ordering::Equal) = nearest(value, ty)? else { return Ok(false) };
        push_key(key, &value, ty, descending)?;
    }
    Ok(true)
}

/// The bytes of a range's end, and whether keys that begin with them are in the range; `None` if the range is empty. `inward` is how the
/// values in the range compare with the end.
fn encode_end(
    end: Option<RangeEnd<Datum>>,
    inward: Ordering,
    key_columns: &[KeyColumn],
    zone: Zone,
) -> Result<Option<(Vec<u8>, bool)>> {
    let (ty, descending) = key_columns[0];
    let open = || (vec![value_tag(descending)], true);
    let Some(mut end) = end else { return Ok(Some(open())) };
    match end.value {
        Datum::Null => return Ok(None),
        Datum::Timestamptz(at) if needs_zone(&end.value, ty) => match outermost_local(at, inward, zone) {
            Some(local) => end = RangeEnd::new(Datum::Timestamp(local), true),
            None => return Ok(Some(open())),
        },
        _ => {}
    }
    let (value, order) = nearest(&end.value, ty)?;
    let Some(value) = value else { return Ok((order == inward).then(open)) };
    let mut key = Vec::new();
    push_key(&mut key, &value, ty, descending)?;
    if order.is_eq() {
        push_exact(&mut key, &end.tail, &key_columns[1..])?;
    }
    Ok(Some((key, if order.is_eq() { end.inclusive } else { order == inward })))
}

fn needs_zone(value: &Datum, ty: SqlType) -> bool {
    matches!((value, ty), (Datum::Timestamptz(_), SqlType::Date | SqlType::Timestamp))
}

/// A moment as local time, under the offset in force around it that makes the range widest. The scan's filter decides exactly.
fn outermost_local(at: i64, inward: Ordering, zone: Zone) -> Option<i64> {
    let local = |shift: i64| zone.to_local(at.checked_add(shift)?).ok()?.checked_sub(shift);
    let all = [local(-TWO_DAYS_MICROS)?, local(0)?, local(TWO_DAYS_MICROS)?].into_iter();
    if inward.is_gt() { all.min() } else { all.max() }
}

/// The value of the key's type that is next to `value`, and how it compares with that. Beyond the type's range there is none, and the order
/// is that of all its values.
fn nearest(value: &Datum, ty: SqlType) -> Result<(Option<Datum>, Ordering)> {
    let from = value.natural_type();
    if from == ty
        || !matches!(
            ty,
            SqlType::Int2 | SqlType::Int4 | SqlType::Int8 | SqlType::Decimal { .. } | SqlType::Date
        )
    {
        return Ok((Some(value.clone()), Ordering::Equal));
    }
    let cast = |value: &Datum, to| cast_datum(value, to, false, Default::default());
    Ok(match cast(value, ty) {
        Ok(near) => {
            let order = cast(&near, from)?.order(value);
            (Some(near), order)
        }
        Err(_) => (None, cast(&Datum::Int2(0), from)?.order(value)),
    })
}

/// The first byte of every key column that is not NULL.
fn value_tag(descending: bool) -> u8 {
    let mut key = Vec::new();
    KeyWriter::new(&mut key).bool(false, descending);
    key[0]
}
