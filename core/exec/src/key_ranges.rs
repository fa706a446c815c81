//! The ranges of keys that planned bounds stand for.

use orrery_base::kv::{KeyRange, prefix_end};
use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_expr::eval;
use orrery_expr::functions::EvalContext;
use orrery_plan::KeyBounds;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::encode::push_key;
use orrery_types::key::KeyWriter;
use std::ops::Bound;

/// The key ranges of planned bounds over key columns given as (type, descending), in key order and apart from each other; none when a
/// bound is NULL and so nothing qualifies. Errors: what the bounds' expressions raise.
pub fn key_ranges(
    bounds: &KeyBounds,
    key_columns: &[(SqlType, bool)],
    context: &EvalContext<'_>,
) -> Result<Vec<KeyRange>> {
    if bounds.one_of.is_empty() {
        return Ok(key_range(bounds, key_columns, context)?.into_iter().collect());
    }
    let Some(prefix) = key_prefix(bounds, key_columns, context)? else { return Ok(Vec::new()) };
    let &(ty, descending) = key_columns.get(bounds.equal.len()).ok_or_else(beyond_key)?;
    let mut keys = Vec::with_capacity(bounds.one_of.len());
    for value in &bounds.one_of {
        let mut key = prefix.clone();
        push_key(&mut key, value, ty, descending)?;
        keys.push(key);
    }
    keys.sort();
    keys.dedup();
    Ok(keys.iter().map(|key| KeyRange::prefix(key)).collect())
}

/// As [`key_ranges`], for a scan under a condition. Where a part of that needs no row and is not true, there are none: nobody said that the
/// bounds can be computed then.
pub fn key_ranges_under(
    bounds: &KeyBounds,
    key_columns: &[(SqlType, bool)],
    condition: Option<&Expr>,
    context: &EvalContext<'_>,
) -> Result<Vec<KeyRange>> {
    match key_ranges(bounds, key_columns, context) {
        Err(error) if error.code().is_of_data() && condition.is_some_and(|it| is_never(it, context)) => {
            Ok(Vec::new())
        }
        ranges => ranges,
    }
}

fn is_never(condition: &Expr, context: &EvalContext<'_>) -> bool {
    let parts = if let Expr::And(parts) = condition { parts } else { std::slice::from_ref(condition) };
    let needs_more =
        |part: &Expr| part.any(&mut |it| matches!(it, Expr::Column { .. } | Expr::Subquery { .. }));
    let mut alone = parts.iter().filter(|part| !needs_more(part));
    alone.any(|part| matches!(eval::constant(part, context), Ok(Datum::Null | Datum::Bool(false))))
}

fn beyond_key() -> Error {
    Error::internal("a bound beyond the key's columns")
}

/// The values that the first key columns have; `None` when one is NULL.
fn key_prefix(
    bounds: &KeyBounds,
    key_columns: &[(SqlType, bool)],
    context: &EvalContext<'_>,
) -> Result<Option<Vec<u8>>> {
    let mut prefix = Vec::new();
    for (expr, &(ty, descending)) in bounds.equal.iter().zip(key_columns) {
        let value = eval::constant(expr, context)?;
        if value.is_null() {
            return Ok(None);
        }
        push_key(&mut prefix, &value, ty, descending)?;
    }
    Ok(Some(prefix))
}

fn key_range(
    bounds: &KeyBounds,
    key_columns: &[(SqlType, bool)],
    context: &EvalContext<'_>,
) -> Result<Option<KeyRange>> {
    let Some(prefix) = key_prefix(bounds, key_columns, context)? else { return Ok(None) };
    let mut lower = None;
    let mut upper = None;
    for (side, bound) in [(&mut lower, &bounds.lower), (&mut upper, &bounds.upper)] {
        if let Some((expr, inclusive)) = bound {
            let value = eval::constant(expr, context)?;
            if value.is_null() {
                return Ok(None);
            }
            *side = Some((value, *inclusive));
        }
    }
    if lower.is_none() && upper.is_none() {
        return Ok(Some(if prefix.is_empty() { KeyRange::all() } else { KeyRange::prefix(&prefix) }));
    }
    let &(ty, descending) = key_columns.get(bounds.equal.len()).ok_or_else(beyond_key)?;
    let encode = |value: &Datum| -> Result<Vec<u8>> {
        let mut key = prefix.clone();
        push_key(&mut key, value, ty, descending)?;
        Ok(key)
    };
    // In a descending column the larger values come first.
    let (first, last) = if descending { (upper, lower) } else { (lower, upper) };
    let start = match first {
        Some((value, true)) => Bound::Included(encode(&value)?),
        Some((value, false)) => match prefix_end(&encode(&value)?) {
            Bound::Excluded(end) => Bound::Included(end),
            _ => return Ok(None),
        },
        // NULLs come first when descending: begin after them, at the tag of values.
        None => Bound::Included([prefix.as_slice(), &[value_tag(descending)]].concat()),
    };
    let end = match last {
        Some((value, true)) => prefix_end(&encode(&value)?),
        Some((value, false)) => Bound::Excluded(encode(&value)?),
        None => prefix_end(&[prefix.as_slice(), &[value_tag(descending)]].concat()),
    };
    Ok(Some(KeyRange { start, end }))
}

/// The first byte of every key column that is not NULL.
fn value_tag(descending: bool) -> u8 {
    let mut key = Vec::new();
    KeyWriter::new(&mut key).bool(false, descending);
    key[0]
}
