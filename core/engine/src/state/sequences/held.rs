//! Sequence values that a statement holds between two attempts.
//!
//! A run of the row executor that stops early gives its values back, which is impossible once another session has
//! taken a later one. An INSERT of one row of values then holds them for its next attempt, and so leaves no gap.
//! [`UnreturnedValue`] says why other statements must not.
//!
//! Invariant SQN2: every request of a session takes or discards what it holds of that sequence, so the session never
//! gets a value after a later one.
//!
//! Invariant SQN3: a table lock that shuts out writers expires all held values. Outside a block each attempt has a
//! transaction of its own, so the lock may be granted between two. Its owner must not find a lower id inserted later.

use super::{Block, Return, Sequences};
use orrery_base::task::lock;
use orrery_exec::row::{RowSequences, UnreturnedValue};
use orrery_types::catalog::{Catalog, Sequence};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// The values that one statement holds, by value id.
#[derive(Default)]
pub(crate) struct HeldValues(Mutex<BTreeMap<u32, HeldValue>>);

struct HeldValue {
    value: i64,
    /// See [`super::Blocks::epoch`].
    epoch: u64,
}

impl HeldValues {
    /// Takes the value that is held of a sequence, unless it has become invalid.
    pub(crate) fn take(&self, all: &Sequences, sequence: &Sequence) -> Option<i64> {
        let held = lock(&self.0).remove(&sequence.value_id)?;
        (held.epoch == lock(&all.0).epoch(sequence.value_id)).then_some(held.value)
    }

    /// Leaves the values to the other owners, so that no later statement of the session gets them.
    pub(crate) fn detach(self: &mut Arc<Self>) {
        if !lock(&self.0).is_empty() {
            *self = Arc::default();
        }
    }
}

/// The values that the row executor can take without waiting.
pub(crate) struct Reserved<'a> {
    pub(crate) all: &'a Sequences,
    pub(crate) catalog: &'a Catalog,
    pub(crate) held: &'a HeldValues,
}

impl RowSequences for Reserved<'_> {
    fn take(&self, sequence: u32, previous: Option<i64>) -> Option<i64> {
        let sequence = self.catalog.sequences.get(&sequence)?;
        let follows = |block: &Block| previous.is_none() || block.last == previous;
        let take_reserved = || self.all.take(sequence, 1, follows).map(|(value, _)| value);
        self.held.take(self.all, sequence).or_else(take_reserved)
    }

    fn give_back(&self, sequence: u32, value: i64, otherwise: UnreturnedValue) {
        if let Some(sequence) = self.catalog.sequences.get(&sequence)
            && let Return::Overtaken { epoch } = self.all.give_back(sequence, value)
            && otherwise == UnreturnedValue::Hold
        {
            // A run gives its values back from the last to the first, so the first one stays.
            lock(&self.held.0).insert(sequence.value_id, HeldValue { value, epoch });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: u32 = 7;

    /// One sequence and two sessions.
    #[derive(Default)]
    struct Fixture {
        all: Sequences,
        catalog: Catalog,
        own: Arc<HeldValues>,
        other: HeldValues,
    }

    impl Fixture {
        /// A run takes the value 1, the other session takes 2, and the run stops.
        fn overtaken(otherwise: UnreturnedValue) -> Fixture {
            let mut fixture = Fixture::default();
            fixture.catalog.insert_sequence(Sequence { value_id: ID, ..Sequence::new(ID, 1, 1, 32) });
            fixture.reserve(1);
            assert_eq!(fixture.next(&fixture.own), Some(1));
            assert_eq!(fixture.next(&fixture.other), Some(2));
            fixture.session(&fixture.own).give_back(ID, 1, otherwise);
            fixture
        }

        fn reserve(&self, first: i64) {
            let sequence = self.catalog.sequences.get(&ID).unwrap();
            self.all.begin(ID, (first, 32), first + 31);
            self.all.reserved(sequence, (first, 32), first + 31, self.all.setval_count(ID));
        }

        fn session<'a>(&'a self, held: &'a HeldValues) -> Reserved<'a> {
            Reserved { all: &self.all, catalog: &self.catalog, held }
        }

        fn next(&self, held: &HeldValues) -> Option<i64> {
            self.session(held).take(ID, None)
        }
    }

    #[test]
    fn only_the_next_attempt_gets_a_held_value() {
        let fixture = Fixture::overtaken(UnreturnedValue::Hold);
        assert_eq!(fixture.next(&fixture.other), Some(3));
        assert_eq!(fixture.next(&fixture.own), Some(1));
        assert_eq!(fixture.next(&fixture.own), Some(4));
    }

    #[test]
    fn a_skipped_value_leaves_a_gap() {
        let fixture = Fixture::overtaken(UnreturnedValue::Skip);
        assert_eq!(fixture.next(&fixture.own), Some(3));
    }

    #[test]
    fn setval_discards_a_held_value() {
        let fixture = Fixture::overtaken(UnreturnedValue::Hold);
        fixture.all.forget(ID);
        fixture.reserve(100);
        assert_eq!(fixture.next(&fixture.own), Some(100));
    }

    #[test]
    fn a_value_from_before_setval_is_not_held() {
        let fixture = Fixture::overtaken(UnreturnedValue::Skip);
        fixture.all.forget(ID);
        fixture.session(&fixture.other).give_back(ID, 2, UnreturnedValue::Hold);
        fixture.reserve(100);
        assert_eq!(fixture.next(&fixture.other), Some(100));
    }

    #[test]
    fn a_later_statement_gets_no_held_value() {
        let mut fixture = Fixture::overtaken(UnreturnedValue::Hold);
        fixture.own.detach();
        assert_eq!(fixture.next(&fixture.own), Some(3));
    }
}
