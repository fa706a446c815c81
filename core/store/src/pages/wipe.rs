//! Overwrites unused space with zeros. Units that a snapshot or a spilled transaction still holds wait until they are free.

use super::PageStore;
use super::free_space::{self, Bitmap, Extent};
use super::rewrite::STEP_BYTES;
use orrery_base::disk::FileId;
use orrery_base::task::lock;
use orrery_base::{AlignedBuf, Cx, Result};
use std::ops::Range;

const WRITE_BYTES_MAX: u64 = 1 << 20;

/// Units that may still have old content.
pub(crate) struct Unwiped(Bitmap);

impl Unwiped {
    pub fn is_empty(&self) -> bool {
        self.0.set_count() == 0
    }
}

impl PageStore {
    /// All units that the newest superblock does not reach.
    pub(crate) fn unwiped(&self) -> Unwiped {
        let (free, mut units) = (&lock(&self.state).free, Bitmap::default());
        units.set(Extent { start: 0, count: free.file_unit_count() });
        units.subtract(free.live());
        Unwiped(units)
    }

    /// Wipes some units that are free now, and says whether there were any. The next superblock's sync makes that
    /// durable. No checkpoint may run beside it. Errors: disk errors.
    pub(crate) async fn wipe_some(&self, cx: &Cx, Unwiped(units): &mut Unwiped) -> Result<bool> {
        let unit = self.unit_bytes as u64;
        let (mut taken, mut left) = (Vec::new(), STEP_BYTES as u64 / unit);
        {
            let mut state = lock(&self.state);
            super::checkpoint::release(self, &mut state, cx);
            // What was cut off or written since needs nothing more.
            units.truncate(state.free.file_unit_count());
            units.subtract(state.free.live());
            for Extent { start, count } in free_space::difference(units, state.free.busy()) {
                let extent = Extent { start, count: count.min(left) };
                state.free.take_exactly(extent);
                taken.push(extent);
                left -= extent.count;
                if left == 0 {
                    break;
                }
            }
        }
        // If this task is dropped the units stay taken, because a late write may still arrive (WRITE1).
        let mut outcome = Ok(());
        for extent in &taken {
            if outcome.is_ok() {
                outcome =
                    wipe_range(cx, FileId::Data, extent.start * unit..(extent.start + extent.count) * unit)
                        .await;
            }
            lock(&self.state).free.give_back(*extent);
        }
        outcome?;
        taken.iter().for_each(|extent| _ = units.clear(*extent));
        Ok(!taken.is_empty())
    }
}

/// Writes zeros without looking what is there: after a failed sync, the disk may have other bytes than a read shows.
pub(crate) async fn wipe_range(cx: &Cx, file: FileId, range: Range<u64>) -> Result<()> {
    for offset in range.clone().step_by(WRITE_BYTES_MAX as usize) {
        let len = (range.end - offset).min(WRITE_BYTES_MAX) as usize;
        cx.write(file, offset, AlignedBuf::zeroed(len)).await?;
        cx.charge(len).await?;
    }
    Ok(())
}
