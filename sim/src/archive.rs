//! An archive in memory that follows a store as the server's archiver does, and its restore.

use crate::disk::{Disk, DiskFaults};
use crate::simulator::{Pace, Simulator};
use crate::trace::Trace;
use orrery_base::task::{Task, lock};
use orrery_base::{Cx, Result, SimHooks, Timestamp, probe};
use orrery_store::{Block, Restorer, Store, StoreOptions, Tail, TailPosition};
use std::sync::{Arc, Mutex};

/// The newest generation. It survives the crashes of its store.
#[derive(Default)]
pub(crate) struct Archive {
    pub blocks: Vec<Block>,
    end: Option<TailPosition>,
    /// How often the log did not continue from the archive's end.
    pub gap_count: u64,
}

/// Archives all that the store has acknowledged. Errors: the store's; the archive is unchanged then.
pub(crate) async fn catch_up(cx: &Cx, store: &Arc<Store>, archive: &Mutex<Archive>) -> Result<()> {
    loop {
        let (mut blocks, known) = (Vec::new(), lock(archive).end);
        let start = match known {
            Some(end) => end,
            None => {
                let mut base = store.archive_base()?;
                while let Some(block) = base.next(cx).await? {
                    blocks.push(block);
                }
                base.position
            }
        };
        let end = read_tail(cx, store, start, &mut blocks).await?;
        let mut archive = lock(archive);
        if let Some(end) = end {
            archive.blocks.append(&mut blocks);
            archive.end = Some(end);
            store.retain_log_after(end);
            return Ok(());
        }
        probe!(cx.hooks(), "archive: the log is gone, a generation begins");
        *archive = Archive { gap_count: archive.gap_count + 1, ..Archive::default() };
    }
}

/// Returns the position after the blocks, or `None` if the log does not continue.
async fn read_tail(
    cx: &Cx,
    store: &Store,
    mut end: TailPosition,
    blocks: &mut Vec<Block>,
) -> Result<Option<TailPosition>> {
    let durable = store.durable_through(cx).await?;
    loop {
        match store.tail(cx, end).await? {
            Tail::End => assert!(end.index >= durable, "the tail ends before a durable record"),
            Tail::Gone => return Ok(None),
            Tail::Block(block, after) => {
                blocks.push(block);
                end = after;
            }
        }
        if end.index >= durable {
            return Ok(Some(end));
        }
    }
}

/// Restores the blocks in a run of its own, and returns what `read` finds in the store.
pub(crate) fn restored<T: Send + 'static, F: Future<Output = Result<T>> + Send>(
    blocks: &[Block],
    until: Timestamp,
    read: impl FnOnce(Cx, Arc<Store>) -> F + Send + 'static,
) -> Result<T, String> {
    let mut sim = Simulator::new(0, Disk::new(0, DiskFaults::default()), Pace::default(), Trace::new(false));
    let (blocks, slot) = (blocks.to_vec(), Arc::new(Mutex::new(None)));
    let restore = move |cx: Cx| async move {
        let options = StoreOptions { history_micros: 0, in_memory: true, ..StoreOptions::default() };
        let store = Store::open(&cx, options).await?;
        let mut restorer = Restorer::new(store.clone(), until);
        for block in blocks {
            restorer.add(&cx, block).await?;
        }
        read(cx, store).await
    };
    let into = slot.clone();
    let task = Task::new(SimHooks::shortening(), |cx| async move {
        let found = restore(cx).await;
        *lock(&into) = Some(found);
    });
    sim.spawn("restore", task);
    sim.run_to_idle();
    let found = lock(&slot).take().ok_or("the restore has no end")?;
    found.map_err(|error| format!("the archive cannot be restored: {error:?}"))
}
