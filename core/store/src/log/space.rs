//! Space management of the WAL: the segment that is being written, the ones that are ready after it, and the
//! ones that wait to be recycled.
//!
//! This is plain data under the sequencer's lock, with no I/O. Space is taken in two steps. *Planning*
//! reserves it before a commit is sequenced (I6): each item is planned as a batch of its own, one after
//! another across the segments. *Placing* happens when the leader forms a batch. It never needs more than was
//! planned, because a batch of several items is no longer than the items apart.

use std::collections::VecDeque;

/// A preallocated file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The number in `FileId::Log`.
    pub file: u64,
    /// Bytes preallocated.
    pub len: u64,
}

/// A segment with batches in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UsedSegment {
    pub segment: Segment,
    /// The number of its first batch.
    pub first_batch: u64,
}

/// Where a batch goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Placement {
    pub file: u64,
    /// Its salt.
    pub salt: u64,
    /// Where in it.
    pub offset: u64,
    /// How many bytes, at most, the batch may have here.
    pub space: u64,
}

/// See the file's head.
#[derive(Debug)]
pub struct LogSpace {
    current: Option<Segment>,
    offset: u64,
    salt: u64,
    ready: VecDeque<Segment>,
    idle: Vec<Segment>,
    used: VecDeque<UsedSegment>,
    plan_segment: usize,
    plan_offset: u64,
    next_file: u64,
    next_len: u64,
    next_bulk_len: u64,
    first_len: u64,
    len_max: u64,
    /// Bytes that were logged between two checkpoints, the newest first.
    recent: [u64; RECENT_COUNT],
    /// How many such intervals have ended, as far as it matters.
    interval_count: usize,
    /// Kept free for those who make space (I6).
    kept: u64,
    /// Bytes that may be planned before somebody makes sure again that a checkpoint could fold them (I6).
    admitted: u64,
    /// Of the last item that was planned.
    last_item_bytes: u64,
    /// Segments with a lower number are not used again, but wiped and removed.
    retired_below: u64,
    /// Those of them that nothing needs any more.
    retired: Vec<Segment>,
}

/// Idle segments beyond this many are kept only if the log of the next checkpoint is likely to need them.
const SPARE_SEGMENT_COUNT: usize = 2;
/// Checkpoints whose log counts for how long segments need to be.
const RECENT_COUNT: usize = 4;
/// An item this long is a part of a large write.
const BULK_BYTES_MIN: u64 = 512 << 10;
/// See [`LogSpace::needs_zeros`].
const UNFILLED_BYTES_MIN: u64 = 64 << 10;
/// Bytes kept free for those who make space on a full disk; less where segments are small.
const KEPT_BYTES_MAX: u64 = 64 << 10;

impl LogSpace {
    /// No segment yet; `salt` is below all to come, `next_file` above all that exist.
    pub fn new(salt: u64, next_file: u64, first_len: u64, len_max: u64) -> Self {
        LogSpace {
            current: None,
            offset: 0,
            salt,
            ready: VecDeque::new(),
            idle: Vec::new(),
            used: VecDeque::new(),
            plan_segment: 0,
            plan_offset: 0,
            next_file,
            next_len: first_len.min(len_max),
            next_bulk_len: first_len.min(len_max),
            first_len,
            len_max,
            // Nothing is known yet: what there is may be needed.
            recent: [len_max; RECENT_COUNT],
            kept: (first_len / 4).min(KEPT_BYTES_MAX),
            admitted: 0,
            last_item_bytes: 0,
            interval_count: 0,
            retired_below: 0,
            retired: Vec::new(),
        }
    }

    /// Panics unless the write position, the reservations and the lists of segments agree.
    pub fn verify(&self) {
        if let Some(current) = self.current {
            assert!(self.offset <= current.len, "the log ends outside its segment");
            assert_eq!(
                self.used.back().map(|it| it.segment),
                Some(current),
                "the current segment could be recycled"
            );
        }
        assert!(
            self.plan_segment <= self.ready.len(),
            "space is reserved in a segment that does not exist (I6)"
        );
        assert!(self.used.iter().is_sorted_by_key(|it| it.first_batch), "segments are out of order");
        let is_used = |segment: &Segment| self.used.iter().any(|it| it.segment.file == segment.file);
        assert!(
            !self.ready.iter().chain(&self.idle).any(is_used),
            "a segment with live batches would be overwritten"
        );
    }
    /// Adds a segment that recovery read, oldest first.
    pub fn add_used(&mut self, used: UsedSegment) {
        assert!(self.current.is_none(), "recovered segments precede the ones that are written");
        self.next_len = self.next_len.max((used.segment.len * 2).min(self.len_max));
        self.used.push_back(used);
    }

    /// Adds the segment that is to be written next.
    pub fn add_ready(&mut self, segment: Segment) {
        self.ready.push_back(segment);
    }

    /// Adds a segment without anything of worth in it.
    pub fn add_idle(&mut self, segment: Segment) {
        debug_assert!(
            self.used.iter().all(|it| it.segment.file != segment.file),
            "an idle segment has no live batch"
        );
        self.idle.push(segment);
    }

    /// Whether the segments have space for `bytes`, admitted or not; all of it for an emergency.
    pub fn has_space(&self, bytes: u64, is_emergency: bool) -> bool {
        let end = self.end_of_plan(bytes);
        end.is_some_and(|end| is_emergency || self.free_bytes_after(end) >= self.kept)
    }

    /// Plans `bytes` for an item. `false`: there is no space, or it is not admitted, and nothing changed. An emergency
    /// gets what is kept, and needs no admission.
    pub fn plan(&mut self, bytes: u64, is_emergency: bool) -> bool {
        debug_assert!(bytes > 0, "every item takes log space");
        let Some(end) = self.end_of_plan(bytes) else { return false };
        if !is_emergency {
            if self.admitted < bytes || self.free_bytes_after(end) < self.kept {
                return false;
            }
            self.admitted -= bytes;
        }
        (self.plan_segment, self.plan_offset) = end;
        self.last_item_bytes = bytes;
        true
    }

    /// Where the plan would end with `bytes` more.
    fn end_of_plan(&self, bytes: u64) -> Option<(usize, u64)> {
        let (mut segment, mut offset) = (self.plan_segment, self.plan_offset);
        loop {
            let len = match segment {
                0 => self.current.map_or(0, |it| it.len),
                _ => self.ready.get(segment - 1)?.len,
            };
            if offset + bytes <= len {
                return Some((segment, offset + bytes));
            }
            (segment, offset) = (segment + 1, 0);
        }
    }

    fn free_bytes_after(&self, (segment, offset): (usize, u64)) -> u64 {
        let len = match segment {
            0 => self.current.map_or(0, |it| it.len),
            _ => self.ready.get(segment - 1).map_or(0, |it| it.len),
        };
        len.saturating_sub(offset) + self.ready.iter().skip(segment).map(|it| it.len).sum::<u64>()
    }

    /// Bytes that the segments have left after the plan.
    pub fn space(&self) -> u64 {
        self.free_bytes_after((self.plan_segment, self.plan_offset))
    }

    /// A checkpoint can fold what is there and `bytes` more.
    pub fn admit(&mut self, bytes: u64) {
        self.admitted = bytes;
    }

    /// Bytes that may still be planned.
    pub fn admitted(&self) -> u64 {
        self.admitted
    }

    /// The shortest segment that makes space for `bytes`.
    pub fn len_for(&self, bytes: u64) -> u64 {
        bytes + self.kept
    }

    /// Where the next batch goes, whose first item takes `bytes`. Moves on to the next segment when the current one has
    /// no space for that item.
    pub fn place(&mut self, bytes: u64, batch_no: u64) -> Placement {
        debug_assert!(
            self.used.back().is_none_or(|it| it.first_batch <= batch_no),
            "batches are placed in order"
        );
        while self.current.is_none_or(|it| self.offset + bytes > it.len) {
            self.switch_segment(batch_no);
        }
        let current = self.current.expect("set above");
        Placement {
            file: current.file,
            salt: self.salt,
            offset: self.offset,
            space: current.len - self.offset,
        }
    }

    fn switch_segment(&mut self, batch_no: u64) {
        let next = self.ready.pop_front().expect("I6: space was planned before sequencing");
        self.current = Some(next);
        self.offset = 0;
        self.salt += 1;
        if self.plan_segment == 0 {
            self.plan_offset = 0;
        }
        self.plan_segment = self.plan_segment.saturating_sub(1);
        self.used.push_back(UsedSegment { segment: next, first_batch: batch_no });
    }

    /// A segment to allocate for [`LogSpace::retire_all_before`].
    pub fn unused_segment(&mut self) -> Segment {
        self.next_file += 1;
        Segment { file: self.next_file - 1, len: self.first_len }
    }

    /// Makes the log go on in `fresh` with batch `batch_no`. Nothing may be planned or in flight.
    pub fn retire_all_before(&mut self, fresh: Segment, batch_no: u64) {
        // A superblock may name a ready segment, so it stays like one that was too short for the next batch.
        while !self.ready.is_empty() {
            self.switch_segment(batch_no);
        }
        (self.current, self.offset, self.retired_below) = (None, 0, fresh.file);
        self.forget_plan();
        self.retired.append(&mut self.idle);
        self.ready.push_back(fresh);
    }

    /// Whether a retired segment is still needed.
    pub fn uses_retired(&self) -> bool {
        self.used.iter().any(|it| it.segment.file < self.retired_below)
    }

    /// The retired segments that can be wiped. The caller takes off those that it has removed.
    pub fn retired(&mut self) -> &mut Vec<Segment> {
        &mut self.retired
    }

    /// The batch placed last takes `bytes`.
    pub fn advance(&mut self, bytes: u64) {
        self.offset += bytes;
        self.recent[0] += bytes;
        debug_assert!(self.current.is_some_and(|it| self.offset <= it.len), "a batch stays in its segment");
    }

    /// What was placed after `offset` of the current segment was not written, and nothing is planned any more.
    pub fn retreat(&mut self, offset: u64) {
        assert!(offset <= self.offset, "only the last batch is taken back");
        // A checkpoint may have begun a new count meanwhile.
        self.recent[0] = self.recent[0].saturating_sub(self.offset - offset);
        self.offset = offset;
        self.forget_plan();
    }

    /// Nothing is planned beyond what was placed: the plan starts again from there.
    pub fn forget_plan(&mut self) {
        (self.plan_segment, self.plan_offset) = (0, self.offset);
    }

    /// Where the first batch of the next segment will go: file and salt.
    pub fn next_segment(&self) -> Option<(u64, u64)> {
        self.ready.front().map(|it| (it.file, self.salt + 1))
    }

    /// Takes an idle segment with space for `bytes` into use; else says which file to allocate. Segments for a large write
    /// (`is_bulk`) double on their own: the small commits that follow it need no large segment filled with zeros.
    pub fn grow(&mut self, bytes: u64, is_bulk: bool) -> Result<(), Segment> {
        if let Some(at) = self.idle.iter().position(|it| it.len >= bytes) {
            let segment = self.idle.swap_remove(at);
            self.ready.push_back(segment);
            return Ok(());
        }
        let next_len = if is_bulk { self.next_bulk_len } else { self.next_len };
        let segment = Segment { file: self.next_file, len: next_len.max(bytes) };
        self.next_file += 1;
        Err(segment)
    }

    /// The file asked for by [`LogSpace::grow`] is there.
    pub fn grown(&mut self, segment: Segment, is_bulk: bool) {
        assert!(segment.file < self.next_file, "the segment was asked for");
        let next_len = if is_bulk { &mut self.next_bulk_len } else { &mut self.next_len };
        *next_len = (segment.len * 2).clamp(*next_len, self.len_max.max(*next_len));
        self.ready.push_back(segment);
    }

    /// Keeps the segments to come in proportion to the log, since several lie unused at any time.
    pub fn limit_segments(&mut self, log_budget: u64) {
        let limit = (log_budget / 4).max(self.used_bytes() / 8).max(self.first_len);
        self.next_len = self.next_len.min(limit);
        self.next_bulk_len = self.next_bulk_len.min(limit);
    }

    /// How large the next segment would be.
    pub fn preallocation(&self) -> u64 {
        self.idle.iter().map(|it| it.len).max().unwrap_or(self.next_len)
    }

    /// Whether the next segment should be made ready ahead of its use. Not during a large write, whose segments are made when they
    /// are needed, without zeros: one made ahead would be written twice.
    pub fn wants_ready(&self) -> bool {
        self.last_item_bytes < BULK_BYTES_MIN
            && self.ready.is_empty()
            && self.current.is_some_and(|it| self.offset * 2 > it.len)
    }

    /// Frees the segments that are wholly before batch `batch_no`. Gives the files to remove.
    ///
    /// The segment in which replay begins stays until the first batch of the next one is durable: a superblock may name
    /// the end of the one, and a crash may leave nothing in the other.
    pub fn free_before(&mut self, batch_no: u64, synced_through: u64) -> Vec<u64> {
        while self.used.len() > 1 && self.used[1].first_batch <= batch_no.min(synced_through) {
            let freed = self.used.pop_front().expect("there are two").segment;
            assert_ne!(Some(freed), self.current, "the segment that is being written is never recycled");
            if freed.file < self.retired_below { self.retired.push(freed) } else { self.idle.push(freed) }
        }
        let expected_bytes = self.expected_bytes();
        let needed = self.needed_len();
        let (removed, kept): (Vec<Segment>, Vec<Segment>) =
            std::mem::take(&mut self.idle).into_iter().partition(|it| it.len > needed);
        self.idle = kept;
        removed.into_iter().map(|segment| segment.file).chain(self.trim_idle(expected_bytes)).collect()
    }

    /// How much log the next checkpoint is likely to fold. A single burst says nothing of that, so the second largest interval counts.
    fn expected_bytes(&mut self) -> u64 {
        self.interval_count = (self.interval_count + 1).min(RECENT_COUNT + 1);
        let mut intervals = self.recent;
        // The count of the first interval does not begin at zero.
        intervals[self.interval_count - 1..].fill(0);
        intervals.sort_unstable();
        intervals[RECENT_COUNT - 2]
    }

    /// Whether a new segment is worth filling with zeros. That spares each sync a write of the file system's own, which matters only beside
    /// small commits.
    pub fn needs_zeros(&self) -> bool {
        self.last_item_bytes < UNFILLED_BYTES_MIN
    }

    /// Keeps the spare segments, and idle ones for so much log. Gives the files to remove.
    pub fn trim_idle(&mut self, expected_bytes: u64) -> Vec<u64> {
        // The smallest go first: large segments cost most to make.
        self.idle.sort_by_key(|it| (it.len, it.file));
        let mut kept_bytes = 0;
        let is_needed = |segment: &&Segment| {
            kept_bytes += segment.len;
            kept_bytes <= expected_bytes
        };
        let kept_count = self.idle.iter().rev().take_while(is_needed).count() + SPARE_SEGMENT_COUNT;
        let excess = self.idle.len().saturating_sub(kept_count);
        self.idle.drain(..excess).map(|segment| segment.file).collect()
    }

    /// A checkpoint is over: how long a segment may be to be kept for the next ones, which are no longer than that either.
    fn needed_len(&mut self) -> u64 {
        let most = self.recent.iter().copied().max().unwrap_or(0);
        self.recent.rotate_right(1);
        self.recent[0] = 0;
        let needed = (4 * most).next_power_of_two().max(self.first_len);
        self.next_len = self.next_len.min(needed);
        self.next_bulk_len = self.next_bulk_len.min(needed);
        needed
    }

    /// All files, to be removed after a clean close.
    pub fn take_all(&mut self) -> Vec<u64> {
        let current = self.current.take();
        let mut files: Vec<u64> = self.used.drain(..).map(|it| it.segment.file).collect();
        files.extend(current.map(|it| it.file));
        files.extend(self.ready.drain(..).map(|it| it.file));
        files.extend(self.idle.drain(..).chain(self.retired.drain(..)).map(|it| it.file));
        files.sort();
        files.dedup();
        (self.offset, self.plan_segment, self.plan_offset) = (0, 0, 0);
        files
    }

    /// Bytes of segments that are wholly before a batch, and are not free yet.
    pub fn bytes_before(&self, batch_no: u64) -> u64 {
        let pairs = self.used.iter().zip(self.used.iter().skip(1));
        pairs.take_while(|it| it.1.first_batch <= batch_no).map(|it| it.0.segment.len).sum()
    }

    /// Bytes of segments that hold batches.
    pub fn used_bytes(&self) -> u64 {
        let full: u64 = self.used.iter().map(|it| it.segment.len).sum();
        let unused_of_current = self.current.map_or(0, |it| it.len - self.offset);
        full.saturating_sub(unused_of_current)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_segments(lens: &[u64]) -> LogSpace {
        let mut space = LogSpace::new(0, 10, 1024, 4096);
        for (file, &len) in (0..).zip(lens) {
            space.grown(Segment { file, len }, false);
        }
        space
    }

    #[test]
    fn planning_moves_over_segments() {
        let mut space = with_segments(&[1024, 1024]);
        assert!(space.plan(1024, true) && space.plan(512, true));
        assert!(!space.plan(1024, true));
        assert!(space.plan(512, true));
        assert!(!space.plan(512, true));
    }

    /// The last quarter of a small segment is for emergencies, and the rest for what is admitted.
    #[test]
    fn a_part_is_kept() {
        let mut space = with_segments(&[1024]);
        assert!(space.has_space(768, false) && !space.has_space(769, false) && space.has_space(1024, true));
        assert!(!space.plan(512, false), "nothing is admitted yet");
        space.admit(space.space());
        assert!(space.plan(512, false) && !space.plan(512, false) && space.plan(256, false));
        assert!(!space.plan(1, false) && space.plan(256, true));
        space.grown(Segment { file: 9, len: 1024 }, false);
        assert!(space.plan(100, false), "another segment keeps it");
        space.admit(50);
        assert!(!space.plan(51, false) && space.plan(50, false) && !space.plan(1, false));
    }

    /// After a burst, segments that only it needed go some checkpoints later, and new ones are short again.
    #[test]
    fn long_segments_go_when_little_is_logged() {
        let mut space = with_segments(&[4096, 4096, 1024]);
        for batch_no in 1..=3 {
            space.place(if batch_no < 3 { 4096 } else { 512 }, batch_no);
            space.advance(if batch_no < 3 { 4096 } else { 512 });
        }
        let mut removed = Vec::new();
        for checkpoint in 0..2 * RECENT_COUNT {
            assert!(removed.is_empty() || checkpoint > RECENT_COUNT, "it was needed of late");
            removed.extend(space.free_before(3, 3));
        }
        assert_eq!(removed, [0, 1]);
        assert_eq!(space.preallocation(), 1024);
    }

    /// Whatever the grouping, what was planned can be placed.
    #[test]
    fn placing_never_needs_more_than_was_planned() {
        let mut rng = orrery_base::rng::Rng::new(1);
        for _ in 0..500 {
            let lens: Vec<u64> = (0..6).map(|_| 512 * rng.range(4..20)).collect();
            let mut space = with_segments(&lens);
            let mut queue = VecDeque::new();
            let mut batch_no = 1;
            loop {
                let item = 512 * rng.range(1..4);
                if !space.plan(item, true) {
                    break;
                }
                queue.push_back(item);
                if rng.chance(1, 3) {
                    while let Some(&first) = queue.front() {
                        let place = space.place(first, batch_no);
                        let mut used = 0;
                        while let Some(&next) = queue.front().filter(|&&next| used + next <= place.space) {
                            used += next;
                            queue.pop_front();
                        }
                        // Grouping saves up to a sector per item but the first.
                        space.advance(used.saturating_sub(512).max(512));
                        batch_no += 1;
                    }
                    space.forget_plan();
                }
            }
            while let Some(first) = queue.pop_front() {
                space.place(first, batch_no);
                space.advance(first);
            }
        }
    }

    #[test]
    fn steady_writes_need_no_new_segments() {
        let mut space = LogSpace::new(0, 0, 1024, 1024);
        for batch in 1..=80 {
            if let Err(segment) = space.grow(1024, false) {
                assert!(batch <= 40, "batch {batch} needs a new segment");
                space.grown(segment, false);
            }
            space.place(1024, batch);
            space.advance(1024);
            if batch % 8 == 0 {
                space.free_before(batch - 7, batch);
            }
        }
    }

    #[test]
    fn segments_are_used_again_with_a_fresh_salt() {
        let mut space = with_segments(&[1024, 1024]);
        let first = space.place(1024, 1);
        space.advance(1024);
        let second = space.place(1024, 2);
        assert!(second.salt > first.salt && second.file != first.file);
        space.advance(1024);
        assert!(space.free_before(2, 1).is_empty());
        assert!(space.grow(512, false).is_err(), "a crash may leave nothing of batch 2");
        assert!(space.free_before(2, 2).is_empty());
        assert_eq!(space.grow(512, false), Ok(()));
        let third = space.place(512, 3);
        assert_eq!(third.file, first.file);
        assert!(third.salt > second.salt);
    }
}
