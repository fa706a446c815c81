//! Merges a write set's two key sequences, the keys that arrived in order and all others, into one order.

use super::TreeWrites;

/// Merges two sequences of entry ids by key, forwards or backwards.
pub(super) struct Both<'a, A: Iterator<Item = u32>, B: Iterator<Item = u32>> {
    writes: &'a TreeWrites,
    a: A,
    b: B,
    next_a: Option<u32>,
    next_b: Option<u32>,
    reverse: bool,
}

impl<'a, A, B> Both<'a, A, B>
where
    A: DoubleEndedIterator<Item = u32>,
    B: DoubleEndedIterator<Item = u32>,
{
    pub(super) fn new(writes: &'a TreeWrites, a: A, b: B, reverse: bool) -> Self {
        let mut both = Both { writes, a, b, next_a: None, next_b: None, reverse };
        both.next_a = both.pull_a();
        both.next_b = both.pull_b();
        both
    }

    fn pull_a(&mut self) -> Option<u32> {
        if self.reverse { self.a.next_back() } else { self.a.next() }
    }

    fn pull_b(&mut self) -> Option<u32> {
        if self.reverse { self.b.next_back() } else { self.b.next() }
    }

    pub(super) fn next(&mut self) -> Option<u32> {
        let a_first = match (self.next_a, self.next_b) {
            (Some(a), Some(b)) => (self.writes.key(a) < self.writes.key(b)) != self.reverse,
            (a, _) => a.is_some(),
        };
        if a_first {
            let next = self.pull_a();
            std::mem::replace(&mut self.next_a, next)
        } else {
            let next = self.pull_b();
            std::mem::replace(&mut self.next_b, next)
        }
    }
}
