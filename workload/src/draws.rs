//! Random numbers that can be had in any order: the n-th draw for a key is a hash of both. Integers only.

use orrery_base::hash::hash64;

const SYLLABLES: [&str; 16] = [
    "bel", "dor", "fen", "gal", "hul", "jun", "kes", "lom", "mir", "nov", "pel", "ros", "sul", "tav", "vin",
    "zor",
];

/// The draws for one key. Unlike `orrery_base::rng::Rng` it costs next to nothing to begin, which every row does several times.
#[derive(Clone, Debug)]
pub struct Draws {
    key: u64,
    count: u64,
}

impl Draws {
    /// The draws for the thing of this label and number.
    pub fn new(seed: u64, label: &str, number: u64) -> Self {
        Draws { key: hash64(hash64(seed, label.as_bytes()), &number.to_le_bytes()), count: 0 }
    }

    /// Uniform in `0..bound`.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.count += 1;
        let bits = hash64(self.key, &self.count.to_le_bytes());
        ((u128::from(bits) * u128::from(bound)) >> 64) as u64
    }

    /// Uniform in `least..=most`.
    pub fn between(&mut self, least: u64, most: u64) -> u64 {
        least + self.below(most - least + 1)
    }

    /// True so many times in a hundred.
    pub fn percent(&mut self, times: u64) -> bool {
        self.below(100) < times
    }

    /// One of `items`, all alike.
    pub fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len() as u64) as usize]
    }

    /// One of `items`, by Zipf's law: the first most often.
    pub fn pick_skewed<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.zipf(items.len() as u64, 0) as usize]
    }

    /// One of `items`, as often as its weight says.
    pub fn pick_weighted<T: Copy>(&mut self, items: &[(T, u64)]) -> T {
        let mut rest = self.below(items.iter().map(|(_, weight)| weight).sum());
        for (item, weight) in items {
            match rest.checked_sub(*weight) {
                Some(less) => rest = less,
                None => return *item,
            }
        }
        unreachable!("the draw is below the sum of the weights")
    }

    /// A rank in `0..count`, with a probability proportional to 1 / (rank + 1 + offset): the Zipf–Mandelbrot law. The
    /// offset flattens the head.
    pub fn zipf(&mut self, count: u64, offset: u64) -> u64 {
        let (first, last) = (offset + 1, offset + count);
        let octaves = u64::from((last / first).ilog2()) + 1;
        // Rejection sampling: every octave has the same mass under a density that is flat within it.
        loop {
            let floor = first << self.below(octaves);
            let candidate = floor + self.below(floor);
            if candidate <= last && self.below(candidate) < floor {
                return candidate - first;
            }
        }
    }

    /// A word that can be spoken, in small letters.
    pub fn word(&mut self) -> String {
        (0..self.between(2, 3)).map(|_| self.pick(&SYLLABLES)).collect()
    }

    /// A word with a capital.
    pub fn name(&mut self) -> String {
        let mut word = self.word();
        word[..1].make_ascii_uppercase();
        word
    }

    /// From one to `most` words.
    pub fn sentence(&mut self, most: u64) -> String {
        (0..self.below(most)).fold(self.name(), |sentence, _| sentence + " " + &self.word())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranks_follow_zipf() {
        for (count, offset) in [(1, 0), (6, 0), (20, 3)] {
            let mut draws = Draws::new(1, "test", 0);
            let mut seen = vec![0.0; count as usize];
            (0..40_000).for_each(|_| seen[draws.zipf(count, offset) as usize] += 1.0 / 40_000.0);
            let mass = |rank: u64| 1.0 / (rank + 1 + offset) as f64;
            let total: f64 = (0..count).map(mass).sum();
            assert!(
                (0..count).all(|rank| (seen[rank as usize] - mass(rank) / total).abs() < 0.008),
                "{seen:?}"
            );
        }
    }
}
