//! A node's archive in the simulation. Restored to its end it must give the cluster's rows, and restored to the time of any commit,
//! just the acknowledged commits up to that one.

use super::Cluster;
use super::clients::Answer;
use super::judge::{self, Contents};
use crate::disk::{Disk, DiskFaults};
use crate::simulator::{Pace, Simulator};
use crate::trace::Trace;
use orrery_base::task::{Task, lock};
use orrery_base::{Cx, Result, SimHooks, Timestamp, probe};
use orrery_store::{Block, ForArchive, Member, Restorer, Store, StoreOptions};
use std::sync::{Arc, Mutex};
use std::task::Poll;

const PAUSE_MICROS: u64 = 200_000;

/// The blocks of the newest generation.
#[derive(Default)]
pub(super) struct Archive(Vec<Block>);

/// As the server does it.
pub(super) async fn keep(cx: Cx, member: Member, archive: Arc<Mutex<Archive>>) {
    loop {
        while let Ok(true) = add(&cx, &member, &archive).await {}
        let mut has_waited = false;
        std::future::poll_fn(|_| {
            cx.wake_no_later_than(cx.now() + PAUSE_MICROS);
            if std::mem::replace(&mut has_waited, true) { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

/// `false`: there is nothing new.
async fn add(cx: &Cx, member: &Member, archive: &Mutex<Archive>) -> Result<bool> {
    let end = lock(archive).0.last().and_then(Block::end);
    match end {
        _ if member.status().applied_index == 0 => return Ok(false),
        None => {}
        Some((_, index)) => match member.applied_after(cx, index).await? {
            ForArchive::None => return Ok(false),
            ForArchive::Gone => probe!(cx.hooks(), "archive: the log is gone, a generation begins"),
            ForArchive::Block(block, mark) => {
                lock(archive).0.push(block);
                member.record_archived(mark);
                return Ok(true);
            }
        },
    }
    let (mut base, mut blocks) = (member.archive_base()?, Vec::new());
    while let Some(block) = base.next(cx).await? {
        blocks.push(block);
    }
    lock(archive).0 = blocks;
    Ok(true)
}

impl Cluster {
    pub(super) fn judge_archives(&mut self, contents: &Contents) -> Result<(), String> {
        let Some(archive) = self.machines.iter().find_map(|it| it.archive.clone()) else { return Ok(()) };
        self.advance(5 * PAUSE_MICROS)?;
        let (blocks, ledger) = (lock(&archive).0.clone(), lock(&self.ledger));
        if restored(&blocks, Timestamp::MAX)? != *contents {
            return Err("the archive gives other rows than the cluster has".to_owned());
        }
        let base = blocks.iter().find_map(|it| {
            if let Block::Base { timestamp, .. } = it { Some(Timestamp(*timestamp)) } else { None }
        });
        let times = ledger.calls.iter().enumerate().filter_map(|(number, it)| match it.answer {
            Answer::Committed(at) => Some((number, at)),
            _ => None,
        });
        let later: Vec<Timestamp> = times.clone().map(|it| it.1).filter(|it| Some(*it) >= base).collect();
        let Some(&until) = later.get(later.len() / 2) else { return Ok(()) };
        let receipts = restored(&blocks, until)?.receipts;
        match times.into_iter().find(|(number, at)| receipts.contains_key(number) != (*at <= until)) {
            Some((number, at)) => Err(format!(
                "restored to {until}, the archive is wrong about client {number}, which committed at {at}"
            )),
            None => Ok(()),
        }
    }
}

/// In a run of its own.
fn restored(blocks: &[Block], until: Timestamp) -> Result<Contents, String> {
    let mut sim = Simulator::new(0, Disk::new(0, DiskFaults::default()), Pace::default(), Trace::new(false));
    let (blocks, slot) = (blocks.to_vec(), Arc::new(Mutex::new(None)));
    let restore = move |cx: Cx| async move {
        let store =
            Store::open(&cx, StoreOptions { history_micros: 0, ..super::Setup::default().store }).await?;
        let mut restorer = Restorer::new(store.clone(), until);
        for block in blocks {
            restorer.add(&cx, block).await?;
        }
        judge::contents(&cx, &store).await
    };
    let into = slot.clone();
    sim.spawn(
        "restore",
        Task::new(SimHooks::shortening(), |cx| async move {
            let contents = restore(cx).await;
            *lock(&into) = Some(contents);
        }),
    );
    sim.run_to_idle();
    let contents = lock(&slot).take().ok_or("the restore has no end")?;
    contents.map_err(|error| format!("the archive cannot be restored: {error:?}"))
}
