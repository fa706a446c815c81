//! The class of points, boxes, circles and polygons. The term is the bounding box. A shape with a coordinate that is not finite has the
//! empty term, and is rechecked by every search.

use super::extent::{Extent, Space, Window};
use super::{TermQuery, TermScan};
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::text_backed::TextBacked;
use orrery_types::text_backed::geometry::{BoundingBox, EPSILON, bounding_box};

/// Far more than what an operator loses by rounding, as a share of the largest coordinate.
const ROUNDING_ERROR: f64 = 1e-12;

/// The kind of shape that a type is, if any.
pub fn shape_of(ty: SqlType) -> Option<TextBacked> {
    match ty {
        SqlType::TextBacked(
            kind @ (TextBacked::Point | TextBacked::Box | TextBacked::Circle | TextBacked::Polygon),
        ) => Some(kind),
        _ => None,
    }
}

pub(super) fn supports(operator: &str, value: SqlType) -> bool {
    shape_of(value).is_some() && region(operator, Extent::ALL).is_some()
}

pub(super) fn term(kind: TextBacked, text: &str) -> Result<Vec<u8>> {
    // Only a circle's box is computed, and so rounded.
    let extent = finite_box(kind, text)?
        .map(|extent| if kind == TextBacked::Circle { widened(extent) } else { extent });
    Ok(extent.map(|extent| extent.term(Space::Plane)).unwrap_or_default())
}

pub(super) fn query(operator: &str, kind: TextBacked, text: &str) -> Result<TermQuery> {
    let Some(region) = region(operator, fuzzy_box(kind, text)?).filter(|region| *region != Extent::ALL)
    else {
        return Ok(TermQuery::Unknown);
    };
    Ok(TermQuery::Scan(Box::new(TermScan::Window(Window {
        space: Space::Plane,
        low_corners: Extent { high: region.high, ..Extent::ALL },
        high_corners: Extent { low: region.low, ..Extent::ALL },
        has_unplaced: true,
    }))))
}

/// A box around all that a fuzzy comparison may take for a part of the shape.
pub fn fuzzy_box(kind: TextBacked, text: &str) -> Result<Extent> {
    Ok(finite_box(kind, text)?.map_or(Extent::ALL, widened))
}

/// What a key must reach into for `key operator value`. `=` and `<` compare areas, so they have no region.
fn region(operator: &str, value: Extent) -> Option<Extent> {
    let mut region = Extent::ALL;
    match operator {
        "&&" | "@>" | "<@" | "~=" => region = value,
        "<<" | "&<" => region.high[0] = value.high[0],
        ">>" | "&>" => region.low[0] = value.low[0],
        "<<|" | "&<|" | "<^" => region.high[1] = value.high[1],
        "|>>" | "|&>" | ">^" => region.low[1] = value.low[1],
        _ => return None,
    }
    Some(region)
}

fn finite_box(kind: TextBacked, text: &str) -> Result<Option<Extent>> {
    let BoundingBox { low, high } = bounding_box(kind, text)?;
    let is_finite = [low.x, low.y, high.x, high.y].into_iter().all(f64::is_finite);
    Ok(is_finite.then_some(Extent { low: [low.x, low.y], high: [high.x, high.y] }))
}

fn widened(Extent { low, high }: Extent) -> Extent {
    let magnitude = low.into_iter().chain(high).map(f64::abs).fold(0.0, f64::max);
    let margin = 2.0 * EPSILON + ROUNDING_ERROR * magnitude;
    Extent { low: low.map(|edge| edge - margin), high: high.map(|edge| edge + margin) }
}
