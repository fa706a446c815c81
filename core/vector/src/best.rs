//! Keeps the least items of a stream.

/// A distance that is ordered as in SQL: NaN after all numbers, then NULL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank(i64);

impl Rank {
    /// Before all distances.
    pub const FIRST: Rank = Rank(i64::MIN);
    pub const NAN: Rank = Rank(i64::MAX - 1);
    pub const NULL: Rank = Rank(i64::MAX);

    #[inline]
    pub fn of(distance: impl Into<f64>) -> Rank {
        // Adding zero makes -0 equal to 0.
        let distance = distance.into() + 0.0;
        if distance.is_nan() { Rank::NAN } else { Rank(flip_negative(distance.to_bits() as i64)) }
    }

    /// NaN for the three constants.
    #[inline]
    pub fn distance(self) -> f64 {
        f64::from_bits(flip_negative(self.0) as u64)
    }
}

#[inline]
fn flip_negative(bits: i64) -> i64 {
    bits ^ (bits >> 63 & i64::MAX)
}

/// The `count` least items, by rank and then by their own order. It holds twice as many at most.
#[derive(Clone)]
pub struct Best<T> {
    count: usize,
    items: Vec<(Rank, T)>,
    limit: Rank,
    /// Items up to this are left out.
    pub(crate) after: Option<(Rank, T)>,
}

impl<T: Ord> Best<T> {
    pub fn new(count: usize) -> Self {
        Best { count: count.max(1), items: Vec::new(), limit: Rank::NULL, after: None }
    }

    /// No item of a higher rank is among the least.
    pub fn limit(&self) -> Rank {
        self.limit
    }

    #[inline]
    pub fn offer(&mut self, rank: Rank, item: impl FnOnce() -> T) {
        if rank <= self.limit {
            self.items.extend(Some((rank, item())).filter(|it| Some(it) > self.after.as_ref()));
            if self.items.len() / 2 >= self.count {
                self.trim();
            }
        }
    }

    /// Makes [`Best::limit`] the rank of the last of the least, if there are enough.
    pub fn trim(&mut self) {
        if self.items.len() >= self.count {
            self.limit = self.items.select_nth_unstable(self.count - 1).1.0;
            self.items.truncate(self.count);
        }
    }

    pub fn into_sorted(mut self) -> Vec<(Rank, T)> {
        self.trim();
        self.items.sort_unstable();
        self.items
    }
}
