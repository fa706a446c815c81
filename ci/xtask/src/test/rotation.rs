//! Which slices the scheduled workflow runs on a day. A new slice joins the rotation by being in the table.

use super::full::SLICES;

/// Each slice runs once in so many days.
const DAY_COUNT: usize = 7;

/// The names of the slices for a day, which may be counted from any start.
pub fn slices_of(day: usize) -> Vec<&'static str> {
    SLICES.iter().skip(day % DAY_COUNT).step_by(DAY_COUNT).map(|slice| slice.name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_week_runs_each_slice_once() {
        let mut scheduled: Vec<&str> = (1..=7).flat_map(slices_of).collect();
        let mut all: Vec<&str> = SLICES.iter().map(|slice| slice.name).collect();
        scheduled.sort_unstable();
        all.sort_unstable();
        assert_eq!(scheduled, all);
    }
}
