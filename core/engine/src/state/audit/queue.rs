//! The entries that are not yet stored (AUDIT2, AUDIT4).

use super::event::{Batch, Event, Subject};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Waker;

/// From here on statements wait or are refused. At twice as much, events are only counted.
const FULL_BYTES: usize = 16 << 20;
const BATCH_BYTES: usize = 512 << 10;
/// How far back a statement in a routine looks for its earlier runs.
const LOOKBACK_COUNT: usize = 8;

/// Counts further runs of a queued read without a lock or a clock. From the top: a bit that closes it, 23 bits of calls, 40 of rows.
#[derive(Default)]
pub(crate) struct Repeats(AtomicU64);

impl Repeats {
    const CLOSED: u64 = 1 << 63;
    const CALL: u64 = 1 << 40;

    /// `false`: the run needs an entry of its own.
    #[inline]
    pub(crate) fn add(&self, rows: u64) -> bool {
        let add =
            |it: u64| (rows < 1 << 17 && it < Self::CLOSED - Self::CALL).then(|| it + Self::CALL + rows);
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, add).is_ok()
    }

    fn close_into(&self, event: &mut Event) {
        let counts = self.0.swap(Self::CLOSED, Ordering::Relaxed);
        event.calls += counts / Self::CALL;
        event.rows = event.rows.map(|it| it + counts % Self::CALL);
    }
}

#[derive(Default)]
pub(crate) struct Queue {
    pub(super) node: u64,
    run: u64,
    /// The batch that is being stored. It comes before `events`.
    sealed: Option<Arc<Batch>>,
    /// How many events have gone into batches.
    sealed_count: u64,
    events: VecDeque<(Event, Option<Arc<Repeats>>)>,
    byte_count: usize,
    lost_count: u64,
    /// The background task, while it is idle.
    pub(super) waker: Option<Waker>,
}

impl Queue {
    pub(super) fn new(node: u64, run: u64) -> Self {
        Queue { node, run, ..Queue::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.sealed.is_none() && self.events.is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.byte_count >= FULL_BYTES
    }

    /// How many events it has taken so far.
    pub(crate) fn end(&self) -> u64 {
        self.sealed_count + self.events.len() as u64
    }

    pub(crate) fn push(&mut self, mut event: Event, repeats: Option<Arc<Repeats>>) {
        if self.byte_count >= 2 * FULL_BYTES {
            repeats.inspect(|it| it.close_into(&mut event));
            self.lost_count += event.calls;
            return;
        }
        self.byte_count += event.byte_count();
        self.events.push_back((event, repeats));
    }

    /// Counts the event as a further call of a recent one that is like it, if there is one.
    pub(crate) fn push_or_count(&mut self, event: Event) {
        let mut recent = self.events.iter_mut().rev().take(LOOKBACK_COUNT);
        match recent.find(|it| it.0.txn == event.txn && it.0.subject == event.subject) {
            Some(known) => known.0.calls += 1,
            None => self.push(event, None),
        }
    }

    /// The oldest batch, if it has one of the first `end` events. It is the same until it is acknowledged.
    pub(crate) fn batch_before(&mut self, end: u64) -> Option<Arc<Batch>> {
        if self.sealed.is_none() && self.sealed_count < end.min(self.end()) {
            self.sealed = Some(Arc::new(self.seal()));
        }
        self.sealed.clone().filter(|it| it.start < end)
    }

    pub(crate) fn acknowledge(&mut self, start: u64) {
        self.sealed.take_if(|it| it.start == start);
    }

    fn seal(&mut self) -> Batch {
        let mut batch =
            Batch { node: self.node, run: self.run, start: self.sealed_count, events: Vec::new() };
        let rest = self.byte_count.saturating_sub(BATCH_BYTES);
        while self.byte_count > rest
            && let Some((mut event, repeats)) = self.events.pop_front()
        {
            self.byte_count -= event.byte_count();
            repeats.inspect(|it| it.close_into(&mut event));
            batch.events.push(event);
        }
        if self.lost_count > 0 {
            let (calls, time) =
                (std::mem::take(&mut self.lost_count), self.events.back().map_or(0, |it| it.0.time));
            self.push(Event { calls, ..Event::new(Subject::of_system("lost".into()).into(), time) }, None);
        }
        self.sealed_count = batch.end();
        batch
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(bytes: usize) -> Event {
        Event { rows: Some(1), ..Event::new(Subject::of_system("x".repeat(bytes)).into(), 0) }
    }

    #[test]
    fn a_batch_stays_as_it_is_until_it_is_acknowledged() {
        let (mut queue, repeats) = (Queue::default(), Arc::<Repeats>::default());
        queue.push(event(0), Some(repeats.clone()));
        assert!(repeats.add(3));
        let batch = queue.batch_before(u64::MAX).unwrap();
        assert!(!repeats.add(1));
        assert_eq!((batch.events[0].calls, batch.events[0].rows), (2, Some(4)));
        queue.push(event(0), None);
        assert_eq!(queue.batch_before(u64::MAX), Some(batch));
        for _ in 0..2 {
            queue.acknowledge(0);
            assert_eq!(queue.batch_before(u64::MAX).unwrap().start, 1);
        }
    }

    #[test]
    fn what_does_not_fit_is_counted() {
        let (mut queue, large, mut stored) = (Queue::default(), event(100_000), Vec::new());
        (0..1000).for_each(|_| queue.push(large.clone(), None));
        assert!(queue.is_full() && queue.events.len() < 400);
        while let Some(batch) = queue.batch_before(u64::MAX) {
            stored.extend(batch.events.clone());
            queue.acknowledge(batch.start);
        }
        assert_eq!(stored.iter().map(|it| it.calls).sum::<u64>(), 1000);
        assert_eq!(stored.last().unwrap().subject.detail, "lost");
    }
}
