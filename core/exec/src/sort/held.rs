//! The rows of a sort that are in memory. Many rows are first dealt into ranges of keys by a sample (sample sort). Each range is then
//! sorted by itself, in the processor's cache, and perhaps on another thread.

use super::interleave;
use crate::Batch;
use crate::append::Append;
use crate::keys::Bytes;
use crate::parallel::Gather;
use crate::query::{BoxOperator, Operator, Place, batch_bytes};
use arrow_array::BinaryArray;
use orrery_base::hash::hash64;
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_base::{BoxFuture, Cx, Result};
use std::cmp::Ordering;
use std::sync::Arc;

/// Rows sorted without giving way.
const SEGMENT_ROW_COUNT: usize = 32 << 10;
/// Rows of a range on average, and the samples that are drawn for each.
const RANGE_ROW_COUNT: usize = SEGMENT_ROW_COUNT / 2;
const RANGE_COUNT_MAX: usize = 1024;
const SAMPLES_PER_RANGE: usize = 32;
const PREFIX_BYTES: usize = 16;
/// Keys that agree in more bytes are compared whole.
const REFINED_BYTES_MAX: usize = 8 * PREFIX_BYTES;

#[derive(Default)]
pub(super) struct Held {
    batches: Vec<(Batch, Bytes)>,
    pub row_count: usize,
    pub bytes: usize,
    /// Some key is longer than a prefix.
    has_long_keys: bool,
    /// Top-N: rows with this key or a greater one cannot come among the first any more.
    pub threshold: Option<Vec<u8>>,
}

/// How sorted rows are wanted.
#[derive(Clone, Copy)]
pub(super) struct Shape {
    pub batch_row_count: usize,
    /// With their sort keys as a last column.
    pub has_keys: bool,
    pub limit: usize,
}

/// A row in memory: the first bytes of its key, so that most comparisons are of integers, and where it is.
#[derive(Clone, Copy)]
struct Item {
    prefix: [u64; 2],
    batch: u32,
    row: u32,
}

impl Item {
    #[inline]
    fn prefix(&self) -> u128 {
        u128::from(self.prefix[0]) << 64 | u128::from(self.prefix[1])
    }
}

/// One range of the rows. It sorts them when it is first asked.
struct SortedRange {
    held: Arc<Held>,
    items: Vec<Item>,
    given_count: usize,
    shape: Shape,
}

impl Operator for SortedRange {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            if self.given_count == 0 {
                self.items = self.held.order(cx, std::mem::take(&mut self.items)).await?;
                self.items.truncate(self.shape.limit);
            }
            let Some(items) = self.items[self.given_count..].chunks(self.shape.batch_row_count).next() else {
                return Ok(None);
            };
            self.given_count += items.len();
            let mut batch = self.held.gather(items)?;
            if self.shape.has_keys {
                batch
                    .columns
                    .push(Arc::new(BinaryArray::from_iter_values(items.iter().map(|it| self.held.key(it)))));
            }
            cx.charge(batch_bytes(&batch)).await?;
            Ok(Some(batch))
        })
    }
}

impl Held {
    pub fn push(&mut self, batch: Batch, keys: Bytes) {
        if batch.row_count > 0 {
            self.row_count += batch.row_count;
            self.bytes += batch_bytes(&batch) + keys.memory_bytes() + batch.row_count * size_of::<Item>();
            self.has_long_keys |= (0..batch.row_count).any(|row| keys.row(row).len() > PREFIX_BYTES);
            self.batches.push((batch, keys));
        }
    }

    /// How many rows of the average width make a batch.
    pub fn batch_row_count(&self) -> usize {
        (2 * BATCH_BYTES / (self.bytes / self.row_count.max(1) + 1)).clamp(1, BATCH_ROW_COUNT)
    }

    fn key(&self, item: &Item) -> &[u8] {
        self.batches[item.batch as usize].1.row(item.row as usize)
    }

    #[inline]
    fn compare(&self, a: &Item, b: &Item) -> Ordering {
        if a.prefix != b.prefix {
            return a.prefix().cmp(&b.prefix());
        }
        // No key begins with another, so padding makes no two equal.
        let by_key = if self.has_long_keys { self.key(a).cmp(self.key(b)) } else { Ordering::Equal };
        by_key.then((a.batch, a.row).cmp(&(b.batch, b.row)))
    }

    #[inline]
    fn item(&self, batch: usize, row: usize, at: usize) -> Item {
        let prefix = self.batches[batch].1.word(row, at);
        Item { prefix: [(prefix >> 64) as u64, prefix as u64], batch: batch as u32, row: row as u32 }
    }

    fn items_of(&self, batch: usize) -> impl Iterator<Item = Item> {
        (0..self.batches[batch].0.row_count).map(move |row| self.item(batch, row, 0))
    }

    /// All rows in order; on several threads if there is a `place`.
    pub async fn into_sorted(self, cx: &Cx, mut shape: Shape, place: Option<&Place>) -> Result<BoxOperator> {
        let (ranges, held) = (self.ranges(cx).await?, Arc::new(self));
        let mut sorted = Vec::<BoxOperator>::new();
        let range_bytes = held.bytes / ranges.len();
        for items in ranges {
            let rest = shape.limit.saturating_sub(items.len());
            if rest < shape.limit {
                sorted.push(Box::new(SortedRange { held: held.clone(), items, given_count: 0, shape }));
            }
            shape.limit = rest;
        }
        Ok(match place {
            Some(place) => Box::new(Gather::of(sorted, place).expecting(range_bytes)),
            None => Box::new(Append::new(sorted)),
        })
    }

    /// The rows in ascending ranges of about equal size. No two rows compare equal, so equal keys are divided too.
    async fn ranges(&self, cx: &Cx) -> Result<Vec<Vec<Item>>> {
        let splitters = self.splitters();
        let capacity = self.row_count / (splitters.len() + 1);
        let mut ranges = Vec::from_iter((0..=splitters.len()).map(|_| Vec::with_capacity(capacity)));
        for batch in 0..self.batches.len() {
            for item in self.items_of(batch) {
                let range = &mut ranges[splitters.partition_point(|it| self.compare(it, &item).is_lt())];
                if range.len() == range.capacity() {
                    range.reserve_exact(range.len() / 4);
                }
                range.push(item);
            }
            cx.charge(32 * self.batches[batch].0.row_count).await?;
        }
        Ok(ranges)
    }

    fn splitters(&self) -> Vec<Item> {
        let range_count = (self.row_count / RANGE_ROW_COUNT).min(RANGE_COUNT_MAX);
        if range_count < 2 {
            return Vec::new();
        }
        let stride = self.row_count / (range_count * SAMPLES_PER_RANGE);
        let (mut samples, mut row) = (Vec::new(), 0);
        for (number, (batch, _)) in self.batches.iter().enumerate() {
            while row < batch.row_count {
                samples.push(self.item(number, row, 0));
                // Even steps could meet a period of the keys.
                row += 1 + (hash64(samples.len() as u64, &[]) % (2 * stride) as u64) as usize;
            }
            row -= batch.row_count;
        }
        samples.sort_unstable_by(|a, b| self.compare(a, b));
        samples.into_iter().step_by(SAMPLES_PER_RANGE).skip(1).collect()
    }

    /// Sorts segments, then merges them pairwise, giving way in between.
    async fn order(&self, cx: &Cx, mut items: Vec<Item>) -> Result<Vec<Item>> {
        for segment in items.chunks_mut(SEGMENT_ROW_COUNT) {
            self.sort(segment, 0);
            cx.charge(64 * segment.len()).await?;
        }
        let mut width = SEGMENT_ROW_COUNT;
        let mut spare = Vec::new();
        while width < items.len() {
            spare.clear();
            spare.reserve(items.len());
            for pair in items.chunks(2 * width) {
                let (left, right) = pair.split_at(width.min(pair.len()));
                self.merge(cx, left, right, &mut spare).await?;
            }
            std::mem::swap(&mut items, &mut spare);
            width *= 2;
        }
        Ok(items)
    }

    /// Sorts rows whose keys agree before byte `at`, and whose prefixes are the bytes from there. Rows that tie get the next bytes as
    /// their prefix: that reads each key once, and a comparison would read two.
    fn sort(&self, items: &mut [Item], at: usize) {
        if at >= REFINED_BYTES_MAX {
            return items.sort_unstable_by(|a, b| self.compare(a, b));
        }
        items.sort_unstable_by_key(|it| (it.prefix(), it.batch, it.row));
        let next = at + PREFIX_BYTES;
        for ties in
            items.chunk_by_mut(|a, b| a.prefix == b.prefix).filter(|it| self.has_long_keys && it.len() > 1)
        {
            if self.key(&ties[0]).len() > next {
                let prefix = ties[0].prefix;
                ties.iter_mut().for_each(|it| *it = self.item(it.batch as usize, it.row as usize, next));
                self.sort(ties, next);
                ties.iter_mut().for_each(|it| it.prefix = prefix);
            }
        }
    }

    async fn merge(
        &self,
        cx: &Cx,
        mut left: &[Item],
        mut right: &[Item],
        into: &mut Vec<Item>,
    ) -> Result<()> {
        while let (Some(a), Some(b)) = (left.first(), right.first()) {
            if self.compare(a, b) == Ordering::Less {
                into.push(*a);
                left = &left[1..];
            } else {
                into.push(*b);
                right = &right[1..];
            }
            if into.len().is_multiple_of(SEGMENT_ROW_COUNT) {
                cx.charge(32 * SEGMENT_ROW_COUNT).await?;
            }
        }
        into.extend_from_slice(left);
        into.extend_from_slice(right);
        Ok(())
    }

    /// These rows, at least one, as a batch.
    fn gather(&self, items: &[Item]) -> Result<Batch> {
        let picks: Vec<_> = items.iter().map(|item| (item.batch as usize, item.row as usize)).collect();
        let batches: Vec<&Batch> = self.batches.iter().map(|(batch, _)| batch).collect();
        interleave(&batches, &picks, &[])
    }

    /// Forgets all rows but the first `limit`.
    pub async fn keep_first(&mut self, cx: &Cx, limit: usize) -> Result<()> {
        let items = Vec::from_iter((0..self.batches.len()).flat_map(|it| self.items_of(it)));
        let mut order = self.order(cx, items).await?;
        order.truncate(limit);
        let threshold = order.last().filter(|_| order.len() == limit).map(|item| self.key(item).to_vec());
        let mut kept = Held::default();
        for items in order.chunks(self.batch_row_count()) {
            let mut keys = Bytes::default();
            items.iter().try_for_each(|item| keys.push(self.key(item)))?;
            kept.push(self.gather(items)?, keys);
        }
        kept.threshold = threshold.or(self.threshold.take());
        *self = kept;
        Ok(())
    }
}
