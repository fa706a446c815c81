//! Arithmetic, distances and relations of points, boxes and circles.

use orrery_base::{Error, Result, SqlState};
use orrery_types::text_backed::geometry::{BoundingBox, Circle, EPSILON, Point};
use std::f64::consts::PI;

pub(super) const ORIGIN: Point = Point { x: 0.0, y: 0.0 };

// These three compare with the tolerance of `EPSILON`.

pub(super) fn equal(a: f64, b: f64) -> bool {
    a == b || (a - b).abs() <= EPSILON
}

pub(super) fn less(a: f64, b: f64) -> bool {
    a + EPSILON < b
}

pub(super) fn at_most(a: f64, b: f64) -> bool {
    a <= b + EPSILON
}

/// Unlike [`equal`], it takes NaN for equal to itself.
pub(super) fn same(a: f64, b: f64) -> bool {
    equal(a, b) || a.is_nan() && b.is_nan()
}

pub(super) fn same_point(a: &Point, b: &Point) -> bool {
    same(a.x, b.x) && same(a.y, b.y)
}

pub(super) fn distance(a: &Point, b: &Point) -> f64 {
    let [dx, dy] = [(a.x - b.x).abs(), (a.y - b.y).abs()];
    if dx.is_infinite() || dy.is_infinite() {
        return f64::INFINITY;
    }
    // Scaling avoids an overflow of the squares, and gives the last digit that PostgreSQL gives.
    let (long, short) = if dx < dy { (dy, dx) } else { (dx, dy) };
    let ratio = short / long;
    if short == 0.0 { long } else { long * (1.0 + ratio * ratio).sqrt() }
}

/// The distance to the rim of a circle from that to its center. It is 0 inside, and NaN stays.
pub(super) fn beyond(radius: f64, distance: f64) -> f64 {
    if distance < radius { 0.0 } else { distance - radius }
}

pub(super) fn slope(a: &Point, b: &Point) -> f64 {
    match (equal(a.x, b.x), equal(a.y, b.y)) {
        (true, _) => f64::INFINITY,
        (_, true) => 0.0,
        _ => (a.y - b.y) / (a.x - b.x),
    }
}

// Points add, multiply and divide as complex numbers do.

pub(super) fn add(a: &Point, b: &Point) -> Result<Point> {
    Ok(Point { x: sum(a.x, b.x)?, y: sum(a.y, b.y)? })
}

pub(super) fn subtract(a: &Point, b: &Point) -> Result<Point> {
    add(a, &Point { x: -b.x, y: -b.y })
}

pub(super) fn multiply(a: &Point, b: &Point) -> Result<Point> {
    Ok(Point {
        x: sum(product(a.x, b.x)?, -product(a.y, b.y)?)?,
        y: sum(product(a.x, b.y)?, product(a.y, b.x)?)?,
    })
}

pub(super) fn divide(a: &Point, b: &Point) -> Result<Point> {
    let norm = sum(product(b.x, b.x)?, product(b.y, b.y)?)?;
    let scaled = multiply(a, &Point { x: b.x, y: -b.y })?;
    Ok(Point { x: quotient(scaled.x, norm)?, y: quotient(scaled.y, norm)? })
}

fn sum(a: f64, b: f64) -> Result<f64> {
    in_range(a + b, [a, b], true)
}

pub(super) fn product(a: f64, b: f64) -> Result<f64> {
    in_range(a * b, [a, b], a == 0.0 || b == 0.0)
}

pub(super) fn quotient(a: f64, b: f64) -> Result<f64> {
    if b == 0.0 && !a.is_nan() {
        return Err(Error::new(SqlState::DIVISION_BY_ZERO, "division by zero"));
    }
    in_range(a / b, [a, b], a == 0.0)
}

fn in_range(result: f64, operands: [f64; 2], may_be_zero: bool) -> Result<f64> {
    if (result.is_infinite() || result == 0.0 && !may_be_zero) && operands.into_iter().all(f64::is_finite) {
        let what = if result == 0.0 { "underflow" } else { "overflow" };
        return Err(Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("value out of range: {what}")));
    }
    Ok(result)
}

pub(super) fn center(bounds: &BoundingBox) -> Point {
    Point { x: (bounds.high.x + bounds.low.x) / 2.0, y: (bounds.high.y + bounds.low.y) / 2.0 }
}

pub(super) fn box_area(bounds: &BoundingBox) -> Result<f64> {
    product(bounds.high.x - bounds.low.x, bounds.high.y - bounds.low.y)
}

pub(super) fn circle_area(circle: &Circle) -> Result<f64> {
    product(product(circle.radius, circle.radius)?, PI)
}

pub(super) fn boxes_overlap(a: &BoundingBox, b: &BoundingBox) -> bool {
    is_lower_left(&a.low, &b.high) && is_lower_left(&b.low, &a.high)
}

pub(super) fn box_contains(outer: &BoundingBox, inner: &BoundingBox) -> bool {
    is_lower_left(&outer.low, &inner.low) && is_lower_left(&inner.high, &outer.high)
}

fn is_lower_left(a: &Point, b: &Point) -> bool {
    at_most(a.x, b.x) && at_most(a.y, b.y)
}

/// This test has no tolerance.
pub(super) fn is_in_box(point: &Point, bounds: &BoundingBox) -> bool {
    (bounds.low.x..=bounds.high.x).contains(&point.x) && (bounds.low.y..=bounds.high.y).contains(&point.y)
}

pub(super) fn closest_in_box(point: &Point, bounds: &BoundingBox) -> Point {
    Point { x: point.x.max(bounds.low.x).min(bounds.high.x), y: point.y.max(bounds.low.y).min(bounds.high.y) }
}

pub(super) fn intersection(a: &BoundingBox, b: &BoundingBox) -> Option<BoundingBox> {
    boxes_overlap(a, b)
        .then(|| BoundingBox::new(BoundingBox::new(a.low, b.low).high, BoundingBox::new(a.high, b.high).low))
}

/// Errors: 22023, since no text stands for a circle with a negative radius.
pub(super) fn circle(center: Point, radius: f64) -> Result<Circle> {
    if radius < 0.0 {
        return Err(Error::new(
            SqlState::INVALID_PARAMETER_VALUE,
            "the radius of a circle must not be negative",
        ));
    }
    Ok(Circle { center, radius })
}
