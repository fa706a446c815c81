//! The functions and operators of `cube`. Where two cubes differ in their dimensions, the missing coordinates are 0.

use super::{Extension, Member};
use crate::functions::Scalar;
use crate::functions::extras::declare::{Item, Text, functions, text_backed};
use orrery_base::{Error, Result, SqlState};
use orrery_types::array::{subscript_error, too_large};
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;
use orrery_types::text_backed::cube::{Cube, DIMENSION_COUNT_MAX};

pub(super) static EXTENSION: Extension = Extension {
    members: &[Member::Type(TextBacked::Cube)],
    scalars: ENTRIES,
    ..Extension::new("cube", "1.5", "boxes and points in many dimensions")
};

text_backed!(Cube => Cube);

impl Item for f64 {
    const NULL_STATE: SqlState = SqlState::ARRAY_SUBSCRIPT_ERROR;

    fn of(value: &Datum) -> Result<f64> {
        match value {
            Datum::Float8(number) => Ok(*number),
            _ => Err(Error::internal("a coordinate that is no number")),
        }
    }
}

pub(super) fn distance(a: &Cube, b: &Cube) -> f64 {
    gaps(a, b).fold(0.0, |sum, gap| sum + gap * gap).sqrt()
}

/// A positive radius also adds dimensions, up to `dimension_count`. A side that would shrink below nothing becomes its middle.
pub(super) fn enlarge(cube: &Cube, radius: f64, dimension_count: i32) -> Cube {
    let wanted = if radius > 0.0 { dimension_count.clamp(0, DIMENSION_COUNT_MAX as i32) as usize } else { 0 };
    let grown = (0..cube.sides.len().max(wanted))
        .map(|dimension| cube.extent(dimension))
        .map(|[low, high]| [low - radius, high + radius]);
    grown.map(|[low, high]| if low > high { [(low + high) / 2.0; 2] } else { [low, high] }).collect()
}

fn extents(a: &Cube, b: &Cube) -> impl Iterator<Item = [[f64; 2]; 2]> {
    (0..a.sides.len().max(b.sides.len())).map(|dimension| [a.extent(dimension), b.extent(dimension)])
}

fn gaps(a: &Cube, b: &Cube) -> impl Iterator<Item = f64> {
    extents(a, b).map(|[a, b]| (a[0] - b[1]).max(b[0] - a[1]).max(0.0))
}

/// Dimensions that only the outer one has do not count.
fn contains(outer: &Cube, inner: &Cube) -> bool {
    extents(outer, inner)
        .take(inner.sides.len())
        .all(|[outer, inner]| outer[0] <= inner[0] && inner[1] <= outer[1])
}

/// Errors: 54000.
fn checked(sides: impl Iterator<Item = [f64; 2]>) -> Result<Cube> {
    let cube = Cube::from_iter(sides.take(DIMENSION_COUNT_MAX + 1));
    if cube.sides.len() > DIMENSION_COUNT_MAX {
        return Err(too_large(format!("a cube has at most {DIMENSION_COUNT_MAX} dimensions")));
    }
    Ok(cube)
}

fn of_corners(a: &[f64], b: &[f64]) -> Result<Cube> {
    let cube = checked(a.iter().zip(b).map(|(a, b)| [*a, *b]))?;
    if a.len() == b.len() {
        Ok(cube)
    } else {
        Err(subscript_error("UR and LL arrays must be of same length"))
    }
}

/// Counts from 0 what SQL counts from 1. Numbers below 1 land beyond any cube.
fn place(number: i32) -> usize {
    number.wrapping_sub(1) as usize
}

fn out_of_bounds(number: i32) -> Error {
    subscript_error(&format!("cube index {number} is out of bounds"))
}

fn subset(cube: &Cube, numbers: &[i32]) -> Result<Cube> {
    let sides =
        checked(numbers.iter().map(|number| cube.sides.get(place(*number)).copied().unwrap_or_default()))?;
    numbers
        .iter()
        .find(|number| place(**number) >= cube.sides.len())
        .map_or(Ok(sides), |number| Err(out_of_bounds(*number)))
}

/// Counts through the first corner, and then through the second.
fn coordinate(cube: &Cube, number: i32) -> Result<f64> {
    (0..2)
        .flat_map(|end| cube.sides.iter().map(move |side| side[end]))
        .nth(place(number))
        .ok_or_else(|| out_of_bounds(number))
}

/// Counts the lower and the upper bound of each dimension in turn. A negative number negates the bound.
fn bound(cube: &Cube, number: i32) -> Result<f64> {
    let place = number.unsigned_abs().checked_sub(1).ok_or_else(|| out_of_bounds(number))? as usize;
    Ok(cube.extent(place / 2)[place % 2] * f64::from(number.signum()))
}

static ENTRIES: &[&[Scalar]] = functions! {
    governor;
    "cube" (source: Text) -> Cube = source.parse()?;
    "cube" (x: f64) -> Cube = Cube::from_iter([[x, x]]);
    "cube" (x: f64, y: f64) -> Cube = Cube::from_iter([[x, y]]);
    "cube" (a: Vec<f64>) -> Cube = of_corners(a, a)?;
    "cube" (a: Vec<f64>, b: Vec<f64>) -> Cube = of_corners(a, b)?;
    "cube" (a: Cube, x: f64) -> Cube = checked(a.sides.iter().copied().chain([[x, x]]))?;
    "cube" (a: Cube, x: f64, y: f64) -> Cube = checked(a.sides.iter().copied().chain([[x, y]]))?;
    "cube_subset" (a: Cube, numbers: Vec<i32>) -> Cube = subset(a, numbers)?;
    "cube_enlarge" (a: Cube, radius: f64, count: i32) -> Cube = enlarge(a, radius, count);
    "cube_union" (a: Cube, b: Cube) -> Cube = extents(a, b).map(|[a, b]| [a[0].min(b[0]), a[1].max(b[1])]).collect();
    "cube_inter" (a: Cube, b: Cube) -> Cube = extents(a, b).map(|[a, b]| [a[0].max(b[0]), a[1].min(b[1])]).collect();
    "cube_dim" (a: Cube) -> i32 = a.sides.len() as i32;
    "cube_is_point" (a: Cube) -> bool = a.is_point();
    "cube_size" (a: Cube) -> f64 = if a.is_point() { 0.0 } else { a.sides.iter().map(|[x, y]| (x - y).abs()).product() };
    "cube_ll_coord" (a: Cube, number: i32) -> f64 = a.extent(place(number))[0];
    "cube_ur_coord" (a: Cube, number: i32) -> f64 = a.extent(place(number))[1];
    "cube_cmp" (a: Cube, b: Cube) -> i32 = a.key().cmp(&b.key()) as i32;
    "->" | "cube_coord" (a: Cube, number: i32) -> f64 = coordinate(a, number)?;
    "~>" | "cube_coord_llur" (a: Cube, number: i32) -> f64 = bound(a, number)?;
    "&&" | "cube_overlap" (a: Cube, b: Cube) -> bool = gaps(a, b).all(|gap| gap == 0.0);
    "@>" | "cube_contains" (a: Cube, b: Cube) -> bool = contains(a, b);
    "<@" | "cube_contained" (a: Cube, b: Cube) -> bool = contains(b, a);
    "<->" | "cube_distance" (a: Cube, b: Cube) -> f64 = distance(a, b);
    "<#>" | "distance_taxicab" (a: Cube, b: Cube) -> f64 = gaps(a, b).fold(0.0, |sum, gap| sum + gap);
    "<=>" | "distance_chebyshev" (a: Cube, b: Cube) -> f64 = gaps(a, b).fold(0.0, f64::max);
};
