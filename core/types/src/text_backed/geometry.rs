//! `point`, `box`, `circle` and `polygon`: their texts and their bounding boxes.

use super::TextBacked;
use super::coordinates::{Scanner, exact};
use orrery_base::{Error, Result};
use std::fmt;
use std::str::FromStr;

/// Most operators take coordinates for equal that differ by no more than this.
pub const EPSILON: f64 = 1e-6;

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Point {
    pub x: f64,
    pub y: f64,
}

/// A rectangle along the axes, which is also the value of a `box`. NaN counts as the highest coordinate.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct BoundingBox {
    pub low: Point,
    pub high: Point,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Circle {
    pub center: Point,
    pub radius: f64,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Polygon {
    /// There is at least one.
    pub vertices: Vec<Point>,
}

/// The smallest box around a stored value of one of the four types.
pub fn bounding_box(kind: TextBacked, stored: &str) -> Result<BoundingBox> {
    match kind {
        TextBacked::Point => stored.parse().map(|point: Point| point.bounds()),
        TextBacked::Box => stored.parse(),
        TextBacked::Circle => stored.parse().map(|circle: Circle| circle.bounds()),
        TextBacked::Polygon => stored.parse().map(|polygon: Polygon| polygon.bounds()),
        _ => Err(Error::internal("a bounding box of a type that is not geometric")),
    }
}

impl Point {
    pub fn bounds(&self) -> BoundingBox {
        BoundingBox { low: *self, high: *self }
    }
}

impl BoundingBox {
    /// From any two opposite corners.
    pub fn new(a: Point, b: Point) -> BoundingBox {
        let sorted = |a: f64, b: f64| if a > b || a.is_nan() { (b, a) } else { (a, b) };
        let (left, right) = sorted(a.x, b.x);
        let (bottom, top) = sorted(a.y, b.y);
        BoundingBox { low: Point { x: left, y: bottom }, high: Point { x: right, y: top } }
    }

    /// The smallest box around both.
    pub fn union(&self, other: &BoundingBox) -> BoundingBox {
        BoundingBox {
            low: BoundingBox::new(self.low, other.low).low,
            high: BoundingBox::new(self.high, other.high).high,
        }
    }
}

impl Circle {
    pub fn bounds(&self) -> BoundingBox {
        let corner = |offset: f64| Point { x: self.center.x + offset, y: self.center.y + offset };
        BoundingBox { low: corner(-self.radius), high: corner(self.radius) }
    }
}

impl Polygon {
    pub fn bounds(&self) -> BoundingBox {
        self.vertices.iter().fold(self.vertices[0].bounds(), |bounds, vertex| bounds.union(&vertex.bounds()))
    }
}

impl FromStr for Point {
    type Err = Error;

    fn from_str(text: &str) -> Result<Point> {
        Scanner::read_all("point", text, Scanner::point)
    }
}

impl FromStr for BoundingBox {
    type Err = Error;

    fn from_str(text: &str) -> Result<BoundingBox> {
        let mut corners = [Point { x: 0.0, y: 0.0 }; 2];
        Scanner::read_all("box", text, |scanner| scanner.points(&mut corners))?;
        Ok(BoundingBox::new(corners[0], corners[1]))
    }
}

impl FromStr for Circle {
    type Err = Error;

    fn from_str(text: &str) -> Result<Circle> {
        Scanner::read_all("circle", text, |scanner| {
            let is_enclosed = scanner.accept('<') || scanner.opens_twice() && scanner.accept('(');
            let center = scanner.point()?;
            scanner.accept(',');
            let radius = scanner.number()?;
            if is_enclosed && !scanner.accept('>') {
                scanner.expect(')')?;
            }
            if radius < 0.0 { Err(scanner.invalid()) } else { Ok(Circle { center, radius }) }
        })
    }
}

impl FromStr for Polygon {
    type Err = Error;

    fn from_str(text: &str) -> Result<Polygon> {
        Scanner::read_all("polygon", text, |scanner| {
            let number_count = text.split(',').count();
            if !number_count.is_multiple_of(2) {
                return Err(scanner.invalid());
            }
            let mut vertices = vec![Point { x: 0.0, y: 0.0 }; number_count / 2];
            scanner.points(&mut vertices)?;
            Ok(Polygon { vertices })
        })
    }
}

impl fmt::Display for Point {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "({},{})", exact(self.x), exact(self.y))
    }
}

impl fmt::Display for BoundingBox {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{},{}", self.high, self.low)
    }
}

impl fmt::Display for Circle {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "<{},{}>", self.center, exact(self.radius))
    }
}

impl fmt::Display for Polygon {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (place, vertex) in self.vertices.iter().enumerate() {
            write!(out, "{}{vertex}", if place == 0 { '(' } else { ',' })?;
        }
        out.write_str(")")
    }
}

impl Scanner<'_> {
    fn opens_twice(&self) -> bool {
        self.rest.strip_prefix('(').is_some_and(|rest| rest.trim_ascii_start().starts_with('('))
    }

    fn point(&mut self) -> Result<Point> {
        let is_enclosed = self.accept('(');
        let x = self.number()?;
        self.expect(',')?;
        let y = self.number()?;
        if is_enclosed {
            self.expect(')')?;
        }
        Ok(Point { x, y })
    }

    fn points(&mut self, points: &mut [Point]) -> Result<()> {
        // The first parenthesis encloses the list in `((1,2),(3,4))` and `(1,2,3,4)`, but not in `(1,2),(3,4)`.
        let is_enclosed = (self.opens_twice() || self.rest.rfind('(') == Some(0)) && self.accept('(');
        for point in points {
            *point = self.point()?;
            self.accept(',');
        }
        if is_enclosed { self.expect(')') } else { Ok(()) }
    }
}
