//! `earthdistance`: distances on a sphere, between points of `cube` in meters, and between values of `point` in statute miles.

use super::{Extension, Member, cube};
use crate::functions::Scalar;
use crate::functions::extras::declare::functions;
use crate::functions::extras::plain;
use libm::{asin, atan2, cos, sin};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;
use orrery_types::text_backed::cube::Cube;
use orrery_types::text_backed::geometry::Point;
use std::f64::consts::{PI, TAU};

const RADIUS_METERS: f64 = 6_378_168.0;
const RADIUS_MILES: f64 = 3_958.747_716;
const DEGREE: f64 = PI / 180.0;

const EARTH: Member = Member::Domain {
    name: "earth",
    base: TextBacked::Cube,
    checks: &[
        ("not_3d", r#"cube_dim(\k"value") <= 3"#),
        ("not_point", r#"cube_is_point(\k"value")"#),
        ("on_surface", r#"abs(cube_distance(\k"value", cube(0)) / earth() - 1) < 0.000001"#),
    ],
};

pub(super) static EXTENSION: Extension = Extension {
    requires: &[&cube::EXTENSION],
    members: &[EARTH],
    scalars: ENTRIES,
    ..Extension::new("earthdistance", "1.1", "great-circle distances on the surface of the Earth")
};

fn arc_of_chord(chord: f64) -> f64 {
    2.0 * RADIUS_METERS * asin((chord / (2.0 * RADIUS_METERS)).clamp(0.0, 1.0))
}

fn chord_of_arc(arc: f64) -> f64 {
    2.0 * RADIUS_METERS * sin((arc / (2.0 * RADIUS_METERS)).clamp(0.0, PI / 2.0))
}

/// The angles are in radians.
fn on_surface(latitude: f64, longitude: f64) -> Cube {
    let from_axis = RADIUS_METERS * cos(latitude);
    Cube::from_iter(
        [from_axis * cos(longitude), from_axis * sin(longitude), RADIUS_METERS * sin(latitude)]
            .map(|x| [x, x]),
    )
}

/// The haversine formula. A point is a longitude and a latitude in degrees.
fn miles_between(a: &Point, b: &Point) -> f64 {
    let [a, b] = [a, b].map(|point| Point { x: point.x / 360.0 * TAU, y: point.y / 360.0 * TAU });
    let apart = (a.x - b.x).abs();
    let east = sin(apart.min(TAU - apart) / 2.0);
    let north = sin((a.y - b.y) / 2.0);
    2.0 * RADIUS_MILES * asin((north * north + cos(a.y) * cos(b.y) * east * east).sqrt().clamp(0.0, 1.0))
}

static ENTRIES: &[&[Scalar]] = functions! {
    governor, &[plain!("earth", [] => SqlType::Float8, |_| Ok(Datum::Float8(RADIUS_METERS)))];
    "sec_to_gc" (chord: f64) -> f64 = arc_of_chord(chord);
    "gc_to_sec" (arc: f64) -> f64 = chord_of_arc(arc);
    "ll_to_earth" (latitude: f64, longitude: f64) -> Cube = on_surface(latitude * DEGREE, longitude * DEGREE);
    "latitude" (a: Cube) -> f64 = asin((a.extent(2)[0] / RADIUS_METERS).clamp(-1.0, 1.0)) / DEGREE;
    "longitude" (a: Cube) -> f64 = atan2(a.extent(1)[0], a.extent(0)[0]) / DEGREE;
    "earth_distance" (a: Cube, b: Cube) -> f64 = arc_of_chord(cube::distance(a, b));
    "earth_box" (a: Cube, arc: f64) -> Cube = cube::enlarge(a, chord_of_arc(arc), 3);
    "<@>" | "geo_distance" (a: Point, b: Point) -> f64 = miles_between(a, b);
};
