//! Sequence values that a statement holds between two attempts.
//!
//! A run of the row executor that stops early gives its values back, which is impossible once another session has
//! taken a later one. The statement then holds them, and its next attempt takes them first. So a statement that
//! takes one value of a sequence and succeeds leaves no gap.
//!
//! Invariant SQN2: every request of a session takes or discards what it holds of that sequence, so the session never
//! gets a value after a later one.

use super::Sequences;
use orrery_base::task::lock;
use orrery_exec::row::RowSequences;
use orrery_expr::functions::SequenceRange;
use orrery_types::catalog::{Catalog, Sequence};
use std::sync::{Arc, Mutex};

/// The values that one statement holds, with at most one range for each sequence.
#[derive(Default)]
pub(crate) struct HeldValues(Mutex<Vec<HeldRange>>);

struct HeldRange {
    value_id: u32,
    /// See [`Sequences::epoch`].
    epoch: u64,
    first: i64,
    count: u32,
}

impl HeldValues {
    /// Takes the first `count` values that are held of a sequence. Discards them instead if they are too few, or if
    /// the sequence has been moved since.
    pub(crate) fn take(&self, all: &Sequences, sequence: &Sequence, count: u32) -> Option<SequenceRange> {
        let held = self.remove(all, sequence).filter(|held| held.count >= count)?;
        if held.count > count {
            let first = held.first + i64::from(count) * sequence.increment;
            lock(&self.0).push(HeldRange { first, count: held.count - count, ..held });
        }
        Some((held.first, count))
    }

    /// Leaves the values to a result that is still being read, so that no later statement gets them.
    pub(crate) fn end_statement(self: &mut Arc<Self>) {
        if !lock(&self.0).is_empty() {
            *self = Arc::default();
        }
    }

    /// Holds a value. A run gives its values back from the last to the first, so a range grows at its start.
    fn hold(&self, all: &Sequences, sequence: &Sequence, value: i64) {
        let next = value.checked_add(sequence.increment);
        let following = self.remove(all, sequence).filter(|held| Some(held.first) == next);
        let count = 1 + following.map_or(0, |held| held.count);
        let epoch = all.epoch(sequence.value_id);
        lock(&self.0).push(HeldRange { value_id: sequence.value_id, epoch, first: value, count });
    }

    fn remove(&self, all: &Sequences, sequence: &Sequence) -> Option<HeldRange> {
        let held = lock(&self.0).extract_if(.., |held| held.value_id == sequence.value_id).next()?;
        (held.epoch == all.epoch(sequence.value_id)).then_some(held)
    }
}

/// The values that the row executor can take without waiting.
pub(crate) struct Reserved<'a> {
    pub(crate) all: &'a Sequences,
    pub(crate) catalog: &'a Catalog,
    pub(crate) held: &'a HeldValues,
}

impl Reserved<'_> {
    fn take_of(&self, sequence: &Sequence, previous: Option<i64>) -> Option<i64> {
        // Nobody sees a gap in hidden row ids, so they are never held.
        let held = sequence.name.as_ref().and_then(|_| self.held.take(self.all, sequence, 1));
        let follows = |block: &super::Block| previous.is_none() || block.last == previous;
        held.or_else(|| self.all.take(sequence, 1, follows)).map(|(value, _)| value)
    }

    fn give_back_to(&self, sequence: &Sequence, value: i64) {
        if !self.all.give_back(sequence, value) && sequence.name.is_some() {
            self.held.hold(self.all, sequence, value);
        }
    }
}

impl RowSequences for Reserved<'_> {
    fn take(&self, sequence: u32, previous: Option<i64>) -> Option<i64> {
        self.take_of(self.catalog.sequences.get(&sequence)?, previous)
    }

    fn give_back(&self, sequence: u32, value: i64) {
        if let Some(sequence) = self.catalog.sequences.get(&sequence) {
            self.give_back_to(sequence, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A sequence with the values 1 to 32 reserved, and two sessions.
    struct Fixture {
        all: Sequences,
        catalog: Catalog,
        sequence: Sequence,
        own: Arc<HeldValues>,
        other: HeldValues,
    }

    impl Fixture {
        fn new() -> Fixture {
            let sequence = Sequence { name: Some("s".into()), ..Sequence::new(7, 1, 1, 32) };
            let (all, catalog, own, other) = Default::default();
            let fixture = Fixture { all, catalog, sequence, own, other };
            fixture.reserve(1);
            fixture
        }

        fn reserve(&self, first: i64) {
            let value_id = self.sequence.value_id;
            self.all.begin(value_id, (first, 32), first + 31);
            self.all.reserved(&self.sequence, (first, 32), first + 31, self.all.setval_count(value_id));
        }

        fn session<'a>(&'a self, held: &'a HeldValues) -> Reserved<'a> {
            Reserved { all: &self.all, catalog: &self.catalog, held }
        }

        fn next(&self, held: &HeldValues, previous: Option<i64>) -> Option<i64> {
            self.session(held).take_of(&self.sequence, previous)
        }

        /// A run takes the values 1 to `count`, the other session takes the next, and the run stops.
        fn overtaken(count: i64) -> Fixture {
            let fixture = Fixture::new();
            for value in 1..=count {
                assert_eq!(fixture.next(&fixture.own, None), Some(value));
            }
            assert_eq!(fixture.next(&fixture.other, None), Some(count + 1));
            for value in (1..=count).rev() {
                fixture.session(&fixture.own).give_back_to(&fixture.sequence, value);
            }
            fixture
        }
    }

    #[test]
    fn the_next_run_gets_the_values_that_could_not_be_given_back() {
        let fixture = Fixture::overtaken(2);
        assert_eq!(fixture.next(&fixture.other, None), Some(4));
        assert_eq!(fixture.next(&fixture.own, None), Some(1));
        assert_eq!(fixture.next(&fixture.own, Some(1)), Some(2));
        assert_eq!(fixture.next(&fixture.own, Some(2)), None);
    }

    #[test]
    fn the_batch_executor_gets_them_if_they_are_enough() {
        let Fixture { all, sequence, own, .. } = Fixture::overtaken(2);
        assert_eq!(own.take(&all, &sequence, 2), Some((1, 2)));
        assert_eq!(own.take(&all, &sequence, 1), None);

        let Fixture { all, sequence, own, .. } = Fixture::overtaken(2);
        assert_eq!(own.take(&all, &sequence, 3), None);
        assert_eq!(own.take(&all, &sequence, 1), None);
    }

    #[test]
    fn setval_discards_held_values() {
        let fixture = Fixture::overtaken(1);
        fixture.all.forget(fixture.sequence.value_id);
        fixture.reserve(100);
        assert_eq!(fixture.next(&fixture.own, None), Some(100));
    }

    #[test]
    fn a_later_statement_gets_no_held_value() {
        let mut fixture = Fixture::overtaken(1);
        fixture.own.end_statement();
        assert_eq!(fixture.next(&fixture.own, None), Some(3));
    }
}
