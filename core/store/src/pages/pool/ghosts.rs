//! S3-FIFO's ghost queue: the numbers of the pages that left the small queue last. Such a page returns into the main queue.

use std::collections::{BTreeSet, VecDeque};

/// A smaller page counts as this, so the queue takes a few percent of the pool's size at most.
const CHARGED_BYTES_MIN: u64 = 1024;

#[derive(Default)]
pub(super) struct Ghosts {
    /// Oldest first. Those that have returned stay here until they expire.
    queue: VecDeque<Ghost>,
    absent: BTreeSet<u64>,
    bytes: u64,
}

struct Ghost {
    page_no: u64,
    bytes: u64,
}

impl Ghosts {
    pub fn add(&mut self, page_no: u64, page_bytes: u64) {
        let bytes = page_bytes.max(CHARGED_BYTES_MIN);
        self.queue.push_back(Ghost { page_no, bytes });
        self.absent.insert(page_no);
        self.bytes += bytes;
    }

    /// Forgets a page that returns. `false` if it was not remembered.
    pub fn remove(&mut self, page_no: u64) -> bool {
        self.absent.remove(&page_no)
    }

    /// Forgets the oldest while there are more than the main queue has, both in number and in bytes. By their number alone,
    /// many small pages could never displace a few large ones.
    pub fn expire(&mut self, main_count: usize, main_bytes: u64) {
        while self.queue.len() > main_count.max(16) && self.bytes > main_bytes {
            let gone = self.queue.pop_front().expect("longer than that");
            self.absent.remove(&gone.page_no);
            self.bytes -= gone.bytes;
        }
    }

    pub fn verify(&self) {
        assert!(self.absent.len() <= self.queue.len(), "a ghost entry never expires");
    }
}
