//! Logarithms to base 2 in fixed point, with eight bits of fraction: a step is a factor of 1.0027.

/// The logarithm of 2: one doubling.
pub const ONE: i32 = 1 << FRACTION_BITS;

const FRACTION_BITS: u32 = 8;

/// Bits after the point of a mantissa in `1..2`. The product of two fits a `u64`.
const MANTISSA_BITS: u32 = 31;

/// For each bit of a fraction, from the lowest, its factor as a mantissa: 2^(1/256), 2^(2/256), … 2^(1/2).
const ROOTS: [u64; FRACTION_BITS as usize] = {
    let mut roots = [0; FRACTION_BITS as usize];
    let (mut root, mut bit) = (2u64 << MANTISSA_BITS, roots.len());
    while bit > 0 {
        bit -= 1;
        root = (root << MANTISSA_BITS).isqrt();
        roots[bit] = root;
    }
    roots
};

/// The logarithm of `value` in 1/256, to the nearest; 0 for 0.
pub fn log2(value: u64) -> i32 {
    let Some(whole) = value.checked_ilog2() else { return 0 };
    let mut mantissa = (value << value.leading_zeros()) >> (63 - MANTISSA_BITS);
    let mut log = whole;
    // Squaring doubles the logarithm, which moves its next bit before the point. One bit more, to round by.
    for _ in 0..=FRACTION_BITS {
        mantissa = (mantissa * mantissa) >> MANTISSA_BITS;
        let bit = (mantissa >> (MANTISSA_BITS + 1)) as u32;
        mantissa >>= bit;
        log = 2 * log + bit;
    }
    log.div_ceil(2) as i32
}

/// 2 to the power of `log`, which is in 1/256: rounded, and good to eight digits. Saturates at 0 and at `u64::MAX`.
pub fn exp2(log: i32) -> u64 {
    let whole = log >> FRACTION_BITS;
    if !(-1..64).contains(&whole) {
        return if whole < 0 { 0 } else { u64::MAX };
    }
    let factors = ROOTS.iter().enumerate().filter(|(bit, _)| (log >> bit) & 1 == 1);
    let mantissa = factors.fold(1 << MANTISSA_BITS, |product, (_, root)| (product * root) >> MANTISSA_BITS);
    let doubled = (u128::from(mantissa) << (whole + 1)) >> MANTISSA_BITS;
    doubled.div_ceil(2) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_logarithms() {
        let known =
            [(0, 0), (1, 0), (2, 256), (3, 406), (10, 850), (1_000_000_000, 7654), (u64::MAX, 64 * ONE)];
        for (value, log) in known {
            assert_eq!(log2(value), log, "{value}");
        }
    }

    #[test]
    fn known_powers() {
        let known =
            [(-257, 0), (-256, 1), (0, 1), (406, 3), (20 * ONE + 128, 1_482_910), (63 * ONE, 1 << 63)];
        for (log, value) in known {
            assert_eq!(exp2(log), value, "{log}");
        }
    }

    #[test]
    fn powers_rise_and_saturate() {
        assert!((-2 * ONE..65 * ONE).all(|log| exp2(log) <= exp2(log + 1)));
        assert_eq!((exp2(i32::MIN), exp2(64 * ONE), exp2(i32::MAX)), (0, u64::MAX, u64::MAX));
    }

    #[test]
    fn each_undoes_the_other() {
        assert!((9 * ONE..=64 * ONE).all(|log| log2(exp2(log)) == log));
        assert!((1..300).all(|value| exp2(log2(value)) == value));
    }
}
