//! Relations and distances of polygons. They may be concave or cross themselves, and their edges belong to them.

use super::plane::{box_contains, boxes_overlap, distance, equal, less, same_point};
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::text_backed::geometry::{Circle, Point, Polygon};
use std::f64::consts::TAU;

/// The memory of a vertex and of its text.
const VERTEX_BYTES: usize = 64;

type Edge = [Point; 2];

/// The winding number test: it counts how often the edges cross the ray to the right of the point.
pub(super) fn encloses(polygon: &Polygon, point: &Point) -> bool {
    let sign = |value: f64| i32::from(less(0.0, value)) - i32::from(less(value, 0.0));
    let mut half_crossings = 0;
    for edge in edges(polygon) {
        let [from, to] = edge.map(|end| Point { x: end.x - point.x, y: end.y - point.y });
        let rise = sign(to.y) - sign(from.y);
        // The side of the point on which the edge meets the ray's line.
        let side = match (sign(from.y), sign(to.y)) {
            (1, 1) | (-1, -1) => continue,
            (0, 0) => (sign(from.x) + sign(to.x)) / 2,
            (0, _) => sign(from.x),
            (_, 0) => sign(to.x),
            _ if sign(from.x) > 0 && sign(to.x) >= 0 => 1,
            _ if sign(from.x) <= 0 && sign(to.x) < 0 => -1,
            _ => sign(from.x * to.y - from.y * to.x) * rise.signum(),
        };
        match side {
            0 => return point.x.is_finite() && point.y.is_finite(),
            1 => half_crossings += rise,
            _ => {}
        }
    }
    half_crossings != 0
}

pub(super) fn overlap(a: &Polygon, b: &Polygon, governor: &Governor) -> Result<bool> {
    if !boxes_overlap(&a.bounds(), &b.bounds()) {
        return Ok(false);
    }
    for edge in edges(a) {
        if !cuts(edge, b, governor)?.is_empty() {
            return Ok(true);
        }
    }
    Ok(encloses(a, &b.vertices[0]) || encloses(b, &a.vertices[0]))
}

pub(super) fn contains(outer: &Polygon, inner: &Polygon, governor: &Governor) -> Result<bool> {
    if !box_contains(&outer.bounds(), &inner.bounds()) {
        return Ok(false);
    }
    for edge in edges(inner) {
        // Between two cuts, an edge is wholly inside or wholly outside.
        let mut shares = cuts(edge, outer, governor)?;
        shares.extend([0.0, 1.0]);
        shares.sort_by(f64::total_cmp);
        for piece in shares.windows(2) {
            governor.spend(outer.vertices.len() * VERTEX_BYTES)?;
            if !encloses(outer, &along(edge, (piece[0] + piece[1]) / 2.0)) {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// Whether they have the same vertices, from any start and in either direction.
pub(super) fn are_same(a: &Polygon, b: &Polygon, governor: &Governor) -> Result<bool> {
    let count = a.vertices.len();
    if count != b.vertices.len() {
        return Ok(false);
    }
    for start in 0..count {
        let (before, after) = b.vertices.split_at(start);
        let rotated = || after.iter().chain(before);
        let agree = |(a, b): &(&Point, &Point)| same_point(a, b);
        let forwards = a.vertices.iter().zip(rotated()).take_while(agree).count();
        let backwards = a.vertices.iter().zip(rotated().rev()).take_while(agree).count();
        if forwards.max(backwards) == count {
            return Ok(true);
        }
        governor.spend((forwards + backwards) * VERTEX_BYTES)?;
    }
    Ok(false)
}

pub(super) fn distance_to_point(polygon: &Polygon, point: &Point) -> f64 {
    if encloses(polygon, point) {
        return 0.0;
    }
    let to_edge = |edge @ [from, to]: Edge| {
        let [dx, dy] = [to.x - from.x, to.y - from.y];
        let share = ((point.x - from.x) * dx + (point.y - from.y) * dy) / (dx * dx + dy * dy);
        // Each vertex starts an edge, so the other end needs no test.
        distance(point, &if (0.0..1.0).contains(&share) { along(edge, share) } else { from })
    };
    edges(polygon).map(to_edge).fold(f64::NAN, f64::min)
}

pub(super) fn distance_between(a: &Polygon, b: &Polygon, governor: &Governor) -> Result<f64> {
    if overlap(a, b, governor)? {
        return Ok(0.0);
    }
    let mut least = f64::NAN;
    for (polygon, other) in [(a, b), (b, a)] {
        for vertex in &other.vertices {
            governor.spend(polygon.vertices.len() * VERTEX_BYTES)?;
            least = least.min(distance_to_point(polygon, vertex));
        }
    }
    Ok(least)
}

/// Its center is the mean of the vertices, and its radius their mean distance from there.
pub(super) fn mean_circle(polygon: &Polygon) -> Circle {
    let mean = |measure: &dyn Fn(&Point) -> f64| {
        polygon.vertices.iter().map(measure).sum::<f64>() / polygon.vertices.len() as f64
    };
    let center = Point { x: mean(&|vertex| vertex.x), y: mean(&|vertex| vertex.y) };
    Circle { center, radius: mean(&|vertex| distance(vertex, &center)) }
}

/// A regular polygon, clockwise from the left. Errors: 0A000, 22023.
pub(super) fn inscribed(vertex_count: i32, circle: &Circle, governor: &Governor) -> Result<Polygon> {
    let Circle { center, radius } = *circle;
    if equal(radius, 0.0) {
        return Err(Error::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "cannot convert circle with radius zero to polygon",
        ));
    }
    if vertex_count < 2 {
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "must request at least 2 points"));
    }
    governor.check_value((vertex_count as usize).saturating_mul(VERTEX_BYTES))?;
    let vertex = |number: i32| {
        let angle = TAU / f64::from(vertex_count) * f64::from(number);
        governor.spend(VERTEX_BYTES)?;
        Ok(Point { x: center.x - radius * libm::cos(angle), y: center.y + radius * libm::sin(angle) })
    };
    Ok(Polygon { vertices: (0..vertex_count).map(vertex).collect::<Result<_>>()? })
}

fn edges(polygon: &Polygon) -> impl Iterator<Item = Edge> {
    polygon.vertices.iter().zip(polygon.vertices.iter().cycle().skip(1)).map(|(from, to)| [*from, *to])
}

fn along([from, to]: Edge, share: f64) -> Point {
    Point { x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share }
}

/// Where the polygon's edges meet an edge to which they are not parallel, as shares of its length.
fn cuts(edge @ [a, b]: Edge, polygon: &Polygon, governor: &Governor) -> Result<Vec<f64>> {
    governor.spend(polygon.vertices.len() * VERTEX_BYTES)?;
    let cross = |[a, b]: Edge, [c, d]: Edge| (b.x - a.x) * (d.y - c.y) - (b.y - a.y) * (d.x - c.x);
    let cut = |other @ [c, _]: Edge| {
        let determinant = cross([a, b], other);
        let [share, other_share] =
            [other, edge].map(|line| (cross([a, c], line) / determinant).clamp(0.0, 1.0));
        (determinant != 0.0 && same_point(&along(edge, share), &along(other, other_share))).then_some(share)
    };
    Ok(edges(polygon).filter_map(cut).collect())
}
