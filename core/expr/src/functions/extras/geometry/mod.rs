//! The functions, operators and casts of `point`, `box`, `circle` and `polygon`.

mod plane;
mod polygons;

use super::declare::{functions, text_backed};
use crate::functions::Scalar;
use orrery_base::{Error, Governor, Result};
use orrery_types::CastContext;
use orrery_types::array::subscript_error;
use orrery_types::text_backed::TextBacked;
use orrery_types::text_backed::geometry::{BoundingBox, Circle, Point, Polygon, bounding_box};
use plane::{
    ORIGIN, add, at_most, beyond, box_area, box_contains, boxes_overlap, center, circle, circle_area,
    closest_in_box, distance, divide, equal, intersection, is_in_box, less, multiply, product, quotient,
    same, same_point, slope, subtract,
};
use std::f64::consts::SQRT_2;

/// Of the polygon that a circle is cast to.
const DEFAULT_VERTEX_COUNT: i32 = 12;

text_backed!(Point => Point, BoundingBox => Box, Circle => Circle, Polygon => Polygon);

/// When a cast between two different geometric types may be applied unwritten.
pub(crate) fn cast_context(from: TextBacked, to: TextBacked) -> Option<CastContext> {
    use TextBacked::{Box, Circle, Point, Polygon};
    match (from, to) {
        (Point, Box) | (Box, Polygon) => Some(CastContext::Assignment),
        (Box | Circle | Polygon, Point | Box | Circle | Polygon) if from != to => Some(CastContext::Explicit),
        _ => None,
    }
}

pub(crate) fn cast(stored: &str, from: TextBacked, to: TextBacked) -> Result<String> {
    let bounds @ BoundingBox { low, high } = bounding_box(from, stored)?;
    let round = match from {
        TextBacked::Circle => stored.parse()?,
        TextBacked::Polygon => polygons::mean_circle(&stored.parse()?),
        _ => Circle { center: center(&bounds), radius: distance(&center(&bounds), &high) },
    };
    Ok(match (from, to) {
        (_, TextBacked::Point) => round.center.to_string(),
        (_, TextBacked::Circle) => round.to_string(),
        // A circle becomes the square inside it.
        (TextBacked::Circle, TextBacked::Box) => {
            Circle { radius: round.radius / SQRT_2, ..round }.bounds().to_string()
        }
        (_, TextBacked::Box) => bounds.to_string(),
        (TextBacked::Circle, TextBacked::Polygon) => {
            polygons::inscribed(DEFAULT_VERTEX_COUNT, &round, &Governor::default())?.to_string()
        }
        (TextBacked::Box, TextBacked::Polygon) => {
            Polygon { vertices: vec![low, Point { y: high.y, ..low }, high, Point { y: low.y, ..high }] }
                .to_string()
        }
        _ => return Err(Error::internal("a cast that geometric types lack")),
    })
}

/// Errors: 2202E.
fn replaced<T>([first, second]: [T; 2], subscript: i32, part: T) -> Result<[T; 2]> {
    match subscript {
        0 => Ok([part, second]),
        1 => Ok([first, part]),
        _ => Err(subscript_error("array subscript out of range")),
    }
}

/// The binder calls these for `shape[subscript]`, and for an assignment to it.
pub static SUBSCRIPTS: &[&[Scalar]] = functions! {
    governor;
    "shape element" (a: Point, subscript: i32) -> Option<f64> = [a.x, a.y].get(subscript as usize).copied();
    "shape element" (a: BoundingBox, subscript: i32) -> Option<Point> = [a.high, a.low].get(subscript as usize).copied();
    "shape assign" (a: Point, subscript: i32, part: f64) -> Point =
        replaced([a.x, a.y], subscript, part).map(|[x, y]| Point { x, y })?;
    "shape assign" (a: BoundingBox, subscript: i32, part: Point) -> BoundingBox =
        replaced([a.high, a.low], subscript, *part).map(|[high, low]| BoundingBox::new(high, low))?;
};

pub(super) static ENTRIES: &[&[Scalar]] = functions! {
    governor;
    "point" (x: f64, y: f64) -> Point = Point { x, y };
    "slope" (a: Point, b: Point) -> f64 = slope(a, b);
    "<->" (a: Point, b: Point) -> f64 = distance(a, b);
    "~=" (a: Point, b: Point) -> bool = same_point(a, b);
    "<>" (a: Point, b: Point) -> bool = !same_point(a, b);
    "?-" | "ishorizontal" (a: Point, b: Point) -> bool = equal(a.y, b.y);
    "?|" | "isvertical" (a: Point, b: Point) -> bool = equal(a.x, b.x);
    "<<" (a: Point, b: Point) -> bool = less(a.x, b.x);
    ">>" (a: Point, b: Point) -> bool = less(b.x, a.x);
    "<<|" | "<^" (a: Point, b: Point) -> bool = less(a.y, b.y);
    "|>>" | ">^" (a: Point, b: Point) -> bool = less(b.y, a.y);
    "+" (a: Point, b: Point) -> Point = add(a, b)?;
    "-" (a: Point, b: Point) -> Point = subtract(a, b)?;
    "*" (a: Point, b: Point) -> Point = multiply(a, b)?;
    "/" (a: Point, b: Point) -> Point = divide(a, b)?;

    "box" (a: Point, b: Point) -> BoundingBox = BoundingBox::new(*a, *b);
    "bound_box" (a: BoundingBox, b: BoundingBox) -> BoundingBox = a.union(b);
    "area" (a: BoundingBox) -> f64 = box_area(a)?;
    "width" (a: BoundingBox) -> f64 = a.high.x - a.low.x;
    "height" (a: BoundingBox) -> f64 = a.high.y - a.low.y;
    "@@" | "center" | "box_center" (a: BoundingBox) -> Point = center(a);
    "#" (a: BoundingBox, b: BoundingBox) -> Option<BoundingBox> = intersection(a, b);
    "##" (a: Point, b: BoundingBox) -> Option<Point> = Some(closest_in_box(a, b)).filter(|closest| !distance(a, closest).is_nan());
    "<->" (a: BoundingBox, b: BoundingBox) -> f64 = distance(&center(a), &center(b));
    "<->" (a: BoundingBox, b: Point) -> f64 = distance(b, &closest_in_box(b, a));
    "<->" (a: Point, b: BoundingBox) -> f64 = distance(a, &closest_in_box(a, b));
    "~=" (a: BoundingBox, b: BoundingBox) -> bool = same_point(&a.low, &b.low) && same_point(&a.high, &b.high);
    "&&" | "?#" (a: BoundingBox, b: BoundingBox) -> bool = boxes_overlap(a, b);
    "@>" (a: BoundingBox, b: BoundingBox) -> bool = box_contains(a, b);
    "<@" (a: BoundingBox, b: BoundingBox) -> bool = box_contains(b, a);
    "@>" (a: BoundingBox, b: Point) -> bool = is_in_box(b, a);
    "<@" (a: Point, b: BoundingBox) -> bool = is_in_box(a, b);
    "<^" (a: BoundingBox, b: BoundingBox) -> bool = at_most(a.high.y, b.low.y);
    ">^" (a: BoundingBox, b: BoundingBox) -> bool = at_most(b.high.y, a.low.y);
    "<<" (a: BoundingBox, b: BoundingBox) -> bool = less(a.high.x, b.low.x);
    "&<" (a: BoundingBox, b: BoundingBox) -> bool = at_most(a.high.x, b.high.x);
    "&>" (a: BoundingBox, b: BoundingBox) -> bool = at_most(b.low.x, a.low.x);
    ">>" (a: BoundingBox, b: BoundingBox) -> bool = less(b.high.x, a.low.x);
    "<<|" (a: BoundingBox, b: BoundingBox) -> bool = less(a.high.y, b.low.y);
    "&<|" (a: BoundingBox, b: BoundingBox) -> bool = at_most(a.high.y, b.high.y);
    "|&>" (a: BoundingBox, b: BoundingBox) -> bool = at_most(b.low.y, a.low.y);
    "|>>" (a: BoundingBox, b: BoundingBox) -> bool = less(b.high.y, a.low.y);
    "=" (a: BoundingBox, b: BoundingBox) -> bool = equal(box_area(a)?, box_area(b)?);
    "<" (a: BoundingBox, b: BoundingBox) -> bool = less(box_area(a)?, box_area(b)?);
    "<=" (a: BoundingBox, b: BoundingBox) -> bool = at_most(box_area(a)?, box_area(b)?);
    ">" (a: BoundingBox, b: BoundingBox) -> bool = less(box_area(b)?, box_area(a)?);
    ">=" (a: BoundingBox, b: BoundingBox) -> bool = at_most(box_area(b)?, box_area(a)?);
    "+" (a: BoundingBox, b: Point) -> BoundingBox = BoundingBox::new(add(&a.high, b)?, add(&a.low, b)?);
    "-" (a: BoundingBox, b: Point) -> BoundingBox = BoundingBox::new(subtract(&a.high, b)?, subtract(&a.low, b)?);
    "*" (a: BoundingBox, b: Point) -> BoundingBox = BoundingBox::new(multiply(&a.high, b)?, multiply(&a.low, b)?);
    "/" (a: BoundingBox, b: Point) -> BoundingBox = BoundingBox::new(divide(&a.high, b)?, divide(&a.low, b)?);

    "circle" (a: Point, radius: f64) -> Circle = circle(*a, radius)?;
    "area" (a: Circle) -> f64 = circle_area(a)?;
    "radius" (a: Circle) -> f64 = a.radius;
    "diameter" (a: Circle) -> f64 = product(a.radius, 2.0)?;
    "@@" | "center" | "circle_center" (a: Circle) -> Point = a.center;
    "<->" (a: Circle, b: Circle) -> f64 = beyond(a.radius + b.radius, distance(&a.center, &b.center));
    "<->" (a: Circle, b: Point) -> f64 = beyond(a.radius, distance(&a.center, b));
    "<->" (a: Point, b: Circle) -> f64 = beyond(b.radius, distance(&b.center, a));
    "~=" (a: Circle, b: Circle) -> bool = same(a.radius, b.radius) && same_point(&a.center, &b.center);
    "&&" (a: Circle, b: Circle) -> bool = at_most(distance(&a.center, &b.center), a.radius + b.radius);
    "@>" (a: Circle, b: Circle) -> bool = at_most(distance(&a.center, &b.center), a.radius - b.radius);
    "<@" (a: Circle, b: Circle) -> bool = at_most(distance(&a.center, &b.center), b.radius - a.radius);
    "@>" (a: Circle, b: Point) -> bool = distance(&a.center, b) <= a.radius;
    "<@" (a: Point, b: Circle) -> bool = distance(&b.center, a) <= b.radius;
    "<<" (a: Circle, b: Circle) -> bool = less(a.bounds().high.x, b.bounds().low.x);
    "&<" (a: Circle, b: Circle) -> bool = at_most(a.bounds().high.x, b.bounds().high.x);
    "&>" (a: Circle, b: Circle) -> bool = at_most(b.bounds().low.x, a.bounds().low.x);
    ">>" (a: Circle, b: Circle) -> bool = less(b.bounds().high.x, a.bounds().low.x);
    "<<|" (a: Circle, b: Circle) -> bool = less(a.bounds().high.y, b.bounds().low.y);
    "&<|" (a: Circle, b: Circle) -> bool = at_most(a.bounds().high.y, b.bounds().high.y);
    "|&>" (a: Circle, b: Circle) -> bool = at_most(b.bounds().low.y, a.bounds().low.y);
    "|>>" (a: Circle, b: Circle) -> bool = less(b.bounds().high.y, a.bounds().low.y);
    "=" (a: Circle, b: Circle) -> bool = equal(circle_area(a)?, circle_area(b)?);
    "<" (a: Circle, b: Circle) -> bool = less(circle_area(a)?, circle_area(b)?);
    "<=" (a: Circle, b: Circle) -> bool = at_most(circle_area(a)?, circle_area(b)?);
    ">" (a: Circle, b: Circle) -> bool = less(circle_area(b)?, circle_area(a)?);
    ">=" (a: Circle, b: Circle) -> bool = at_most(circle_area(b)?, circle_area(a)?);
    "<>" (a: Circle, b: Circle) -> bool = less(0.0, (circle_area(a)? - circle_area(b)?).abs());
    "+" (a: Circle, b: Point) -> Circle = circle(add(&a.center, b)?, a.radius)?;
    "-" (a: Circle, b: Point) -> Circle = circle(subtract(&a.center, b)?, a.radius)?;
    "*" (a: Circle, b: Point) -> Circle = circle(multiply(&a.center, b)?, product(a.radius, distance(b, &ORIGIN))?)?;
    "/" (a: Circle, b: Point) -> Circle = circle(divide(&a.center, b)?, quotient(a.radius, distance(b, &ORIGIN))?)?;

    "polygon" (count: i32, a: Circle) -> Polygon = polygons::inscribed(count, a, governor)?;
    "#" | "npoints" (a: Polygon) -> i32 = a.vertices.len() as i32;
    "@@" (a: Polygon) -> Point = polygons::mean_circle(a).center;
    "<->" (a: Polygon, b: Polygon) -> f64 = polygons::distance_between(a, b, governor)?;
    "<->" (a: Polygon, b: Point) -> f64 = polygons::distance_to_point(a, b);
    "<->" (a: Point, b: Polygon) -> f64 = polygons::distance_to_point(b, a);
    "<->" (a: Polygon, b: Circle) -> f64 = beyond(b.radius, polygons::distance_to_point(a, &b.center));
    "<->" (a: Circle, b: Polygon) -> f64 = beyond(a.radius, polygons::distance_to_point(b, &a.center));
    "~=" (a: Polygon, b: Polygon) -> bool = polygons::are_same(a, b, governor)?;
    "&&" (a: Polygon, b: Polygon) -> bool = polygons::overlap(a, b, governor)?;
    "@>" (a: Polygon, b: Polygon) -> bool = polygons::contains(a, b, governor)?;
    "<@" (a: Polygon, b: Polygon) -> bool = polygons::contains(b, a, governor)?;
    "@>" (a: Polygon, b: Point) -> bool = polygons::encloses(a, b);
    "<@" (a: Point, b: Polygon) -> bool = polygons::encloses(b, a);
    // Unlike boxes and circles, polygons lie beside each other without a tolerance.
    "<<" (a: Polygon, b: Polygon) -> bool = a.bounds().high.x < b.bounds().low.x;
    "&<" (a: Polygon, b: Polygon) -> bool = a.bounds().high.x <= b.bounds().high.x;
    "&>" (a: Polygon, b: Polygon) -> bool = b.bounds().low.x <= a.bounds().low.x;
    ">>" (a: Polygon, b: Polygon) -> bool = b.bounds().high.x < a.bounds().low.x;
    "<<|" (a: Polygon, b: Polygon) -> bool = a.bounds().high.y < b.bounds().low.y;
    "&<|" (a: Polygon, b: Polygon) -> bool = a.bounds().high.y <= b.bounds().high.y;
    "|&>" (a: Polygon, b: Polygon) -> bool = b.bounds().low.y <= a.bounds().low.y;
    "|>>" (a: Polygon, b: Polygon) -> bool = b.bounds().high.y < a.bounds().low.y;
};
