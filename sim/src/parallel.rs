//! Runs seeds on several threads. Each run stays on one thread, and results come in order, so the output does not depend on their number.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::sync_channel;

/// The stack of a main thread.
const STACK_BYTES: usize = 8 << 20;

/// One thread for each core.
pub fn default_job_count() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Calls `work` for each index below `count` on `job_count` threads, and `take` with the results by ascending index until it breaks.
pub fn in_order<T: Send>(
    count: u64,
    job_count: usize,
    work: impl Fn(u64) -> T + Sync,
    mut take: impl FnMut(T) -> ControlFlow<()>,
) {
    let (next, work) = (&AtomicU64::new(0), &work);
    std::thread::scope(|scope| {
        let (sender, receiver) = sync_channel(job_count);
        for _ in 0..job_count {
            let sender = sender.clone();
            let job = move || {
                let indexes = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
                // Sending fails once `take` has stopped.
                indexes
                    .take_while(|index| *index < count)
                    .try_for_each(|index| sender.send((index, work(index))).ok())
            };
            std::thread::Builder::new()
                .stack_size(STACK_BYTES)
                .spawn_scoped(scope, job)
                .expect("a thread starts");
        }
        drop(sender);
        let (mut early, mut wanted) = (BTreeMap::new(), 0);
        for (index, result) in receiver {
            early.insert(index, result);
            while let Some(result) = early.remove(&wanted) {
                wanted += 1;
                if take(result).is_break() {
                    return;
                }
            }
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_come_in_order_until_the_taker_stops() {
        for (count, expected) in [(0, 0), (20, 20), (u64::MAX, 50)] {
            let mut taken = Vec::new();
            in_order(
                count,
                3,
                |index| index,
                |index| {
                    taken.push(index);
                    if taken.len() < 50 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
                },
            );
            assert_eq!(taken, (0..expected).collect::<Vec<_>>());
        }
    }
}
