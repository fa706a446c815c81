//! `numeric` against a model in big integers, on both sides of the limit of its 128-bit fast path.

use num_bigint::BigInt;
use num_traits::{Signed, Zero};
use orrery_types::numeric::Numeric;
use proptest::prelude::*;

/// The model: `coefficient / 10^scale`.
#[derive(Clone, Debug)]
pub struct Decimal {
    coefficient: BigInt,
    scale: u32,
}

fn ten_to(exponent: u32) -> BigInt {
    BigInt::from(10).pow(exponent)
}

/// The quotient, rounded half away from zero.
fn rounded(dividend: BigInt, divisor: BigInt) -> BigInt {
    let magnitude: BigInt = (dividend.abs() * 2 + divisor.abs()) / (divisor.abs() * 2);
    magnitude * dividend.signum() * divisor.signum()
}

impl Decimal {
    fn text(&self) -> String {
        let scale = self.scale as usize;
        let digits = format!("{:0>width$}", self.coefficient.abs().to_string(), width = scale + 1);
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        let sign = if self.coefficient.is_negative() { "-" } else { "" };
        format!("{sign}{whole}{}{fraction}", if scale > 0 { "." } else { "" })
    }

    pub fn numeric(&self) -> Numeric {
        self.text().parse().unwrap()
    }

    /// The coefficient at a scale that is not smaller.
    fn at(&self, scale: u32) -> BigInt {
        &self.coefficient * ten_to(scale - self.scale)
    }
}

fn text(coefficient: BigInt, scale: u32) -> String {
    Decimal { coefficient, scale }.text()
}

pub fn decimal() -> impl Strategy<Value = Decimal> {
    let coefficient = prop_oneof![
        (-20..21).prop_map(|it: i32| BigInt::from(it)),
        any::<i64>().prop_map(BigInt::from),
        any::<i128>().prop_map(BigInt::from),
        (any::<bool>(), -2..3).prop_map(|(is_low, step): (bool, i32)| BigInt::from(if is_low {
            i128::MIN
        } else {
            i128::MAX
        }) + step),
        "-?[0-9]{1,60}".prop_map(|digits| digits.parse::<BigInt>().unwrap()),
    ];
    (coefficient, prop_oneof![0..3_u32, 0..45_u32])
        .prop_map(|(coefficient, scale)| Decimal { coefficient, scale })
}

proptest! {
    #![proptest_config(crate::config())]

    #[test]
    fn text_reads_back_with_its_scale(a in decimal()) {
        prop_assert_eq!(a.numeric().to_string(), a.text());
    }

    #[test]
    fn order_ignores_the_scale(a in decimal(), b in decimal(), zeros in 0..40_u32) {
        let scale = a.scale.max(b.scale);
        prop_assert_eq!(a.numeric().cmp(&b.numeric()), a.at(scale).cmp(&b.at(scale)));
        let padded = Decimal { coefficient: a.at(a.scale + zeros), scale: a.scale + zeros };
        prop_assert_eq!(padded.numeric(), a.numeric());
    }

    #[test]
    fn sums_and_products_are_exact(a in decimal(), b in decimal()) {
        let (x, y, scale) = (a.numeric(), b.numeric(), a.scale.max(b.scale));
        prop_assert_eq!(x.add(&y).unwrap().to_string(), text(a.at(scale) + b.at(scale), scale));
        prop_assert_eq!(x.sub(&y).unwrap().to_string(), text(a.at(scale) - b.at(scale), scale));
        prop_assert_eq!(x.mul(&y).unwrap().to_string(), text(a.coefficient * b.coefficient, a.scale + b.scale));
    }

    #[test]
    fn quotients_are_rounded_at_their_scale(a in decimal(), b in decimal()) {
        prop_assume!(!b.coefficient.is_zero());
        let (x, y, scale) = (a.numeric(), b.numeric(), a.scale.max(b.scale));
        prop_assert_eq!(x.div_trunc(&y).unwrap().to_string(), text(a.at(scale) / b.at(scale), 0));
        prop_assert_eq!(x.rem(&y).unwrap().to_string(), text(a.at(scale) % b.at(scale), scale));
        let quotient = x.div(&y).unwrap();
        let digits = u32::from(quotient.scale());
        prop_assert!(digits >= scale);
        prop_assert_eq!(quotient.to_string(), text(rounded(a.at(scale + digits), b.at(scale)), digits));
    }

    #[test]
    fn rounding_goes_half_away_from_zero(a in decimal(), digits in 0..45_u32) {
        let (dividend, divisor) = (a.at(a.scale + digits), ten_to(a.scale));
        prop_assert_eq!(a.numeric().trunc(digits as i32).to_string(), text(&dividend / &divisor, digits));
        prop_assert_eq!(a.numeric().round(digits as i32).to_string(), text(rounded(dividend, divisor), digits));
    }
}
