//! `cube`: a box or a point in up to 100 dimensions.

use super::coordinates::{Scanner, exact};
use orrery_base::{Error, Result};
use std::fmt;
use std::str::FromStr;

pub const DIMENSION_COUNT_MAX: usize = 100;

#[derive(Clone, Debug, PartialEq)]
pub struct Cube {
    /// For each dimension, the coordinates of two opposite corners, in the order in which they were given.
    pub sides: Vec<[f64; 2]>,
}

impl Cube {
    pub fn is_point(&self) -> bool {
        self.sides.iter().all(|[a, b]| a == b || a.is_nan() && b.is_nan())
    }

    /// The lower and the upper bound in a dimension, counted from 0. Both are 0 in a dimension that it lacks.
    pub fn extent(&self, dimension: usize) -> [f64; 2] {
        let [a, b] = self.sides.get(dimension).copied().unwrap_or_default();
        if a > b { [b, a] } else { [a, b] }
    }

    /// Cubes sort by their lower bounds, then by their upper bounds, and then by the number of their dimensions.
    pub fn key(&self) -> Vec<u8> {
        let mut key = Vec::new();
        for end in 0..2 {
            // Zeros are left out, so that they compare like missing dimensions. The first byte of a bound gives its sign,
            // and an earlier dimension takes it further from the byte that stands for the remaining zeros.
            for dimension in 0..self.sides.len() {
                let bound = self.extent(dimension)[end];
                if bound < 0.0 {
                    key.push(dimension as u8);
                    key.extend((!bound.to_bits()).to_be_bytes());
                } else if bound != 0.0 {
                    key.push(!(dimension as u8));
                    key.extend(if bound.is_nan() { [u8::MAX; 8] } else { bound.to_be_bytes() });
                }
            }
            key.push(DIMENSION_COUNT_MAX as u8);
        }
        key.push(self.sides.len() as u8);
        key
    }
}

impl FromIterator<[f64; 2]> for Cube {
    fn from_iter<I: IntoIterator<Item = [f64; 2]>>(sides: I) -> Cube {
        Cube { sides: Vec::from_iter(sides) }
    }
}

impl FromStr for Cube {
    type Err = Error;

    fn from_str(text: &str) -> Result<Cube> {
        Scanner::read_all("cube", text, |scanner| {
            let has_brackets = scanner.accept('[');
            let first = if has_brackets || scanner.rest.starts_with('(') {
                scanner.corner()?
            } else {
                scanner.numbers()?
            };
            if scanner.rest.is_empty() && !has_brackets {
                return Ok(first.into_iter().map(|x| [x, x]).collect());
            }
            scanner.expect(',')?;
            let second = scanner.corner()?;
            if first.len() != second.len() || has_brackets && !scanner.accept(']') {
                return Err(scanner.invalid());
            }
            Ok(first.into_iter().zip(second).map(|(a, b)| [a, b]).collect())
        })
    }
}

impl fmt::Display for Cube {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let corner = |end: usize| Vec::from_iter(self.sides.iter().map(|side| exact(side[end]))).join(", ");
        write!(out, "({})", corner(0))?;
        if self.is_point() { Ok(()) } else { write!(out, ",({})", corner(1)) }
    }
}

impl Scanner<'_> {
    fn corner(&mut self) -> Result<Vec<f64>> {
        self.expect('(')?;
        let numbers = if self.rest.starts_with(')') { Vec::new() } else { self.numbers()? };
        self.expect(')').map(|()| numbers)
    }

    fn numbers(&mut self) -> Result<Vec<f64>> {
        let mut numbers = Vec::new();
        while numbers.len() < DIMENSION_COUNT_MAX {
            numbers.push(self.number()?);
            if !self.accept(',') {
                return Ok(numbers);
            }
        }
        Err(self.invalid().with_detail(format!("A cube has at most {DIMENSION_COUNT_MAX} dimensions.")))
    }
}
