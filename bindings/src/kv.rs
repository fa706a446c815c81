//! Ranges and rows of the key-value interface.

use orrery_base::Result;
pub use orrery_base::kv::{Flow, KeyRange, RowRef};
pub use orrery_base::prefetch::Ahead;

/// Receives the pairs of [`Reader::scan`](crate::Reader::scan). Only `rows` is required, now and in later releases.
pub trait RowSink: Send {
    /// Takes up to 256 pairs in key order. The scan goes on after either answer.
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow>;

    /// Takes values without their keys, when [`RowSink::wants_keys`] is false. `ahead` lets a loop over them prefetch the next page.
    fn values(&mut self, values: &[&[u8]], _ahead: Ahead) -> Result<Flow> {
        let rows: Vec<_> =
            values.iter().map(|value| RowRef { key_prefix: &[], key_suffix: &[], value }).collect();
        self.rows(&rows)
    }

    /// Whether the sink reads the keys.
    fn wants_keys(&self) -> bool {
        true
    }

    /// About how many bytes at the start of each value the sink reads. A hint for prefetching: it gets the whole value anyway.
    fn wanted_bytes(&self) -> usize {
        usize::MAX
    }

    /// How many pairs the sink wants in one call, at most.
    fn wanted_rows(&self) -> usize {
        orrery_base::kv::SINK_ROW_COUNT_MAX
    }
}
