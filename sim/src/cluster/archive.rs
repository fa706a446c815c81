//! A node's archive in the simulation. Restored to its end it must give the cluster's rows, and restored to the time of any commit,
//! just the acknowledged commits up to that one.

use super::Cluster;
use super::clients::Answer;
use super::judge::{self, Contents};
pub(super) use crate::archive::Archive;
use orrery_base::task::lock;
use orrery_base::{Cx, Timestamp};
use orrery_store::{Block, Store};
use std::sync::{Arc, Mutex};
use std::task::Poll;

const PAUSE_MICROS: u64 = 200_000;

/// As the server does it.
pub(super) async fn keep(cx: Cx, store: Arc<Store>, archive: Arc<Mutex<Archive>>) {
    loop {
        if store.member().is_some_and(|it| it.status().applied_index > 0) {
            // What fails is tried again, and the end of the run checks the result.
            drop(crate::archive::catch_up(&cx, &store, &archive).await);
        }
        let mut has_waited = false;
        std::future::poll_fn(|_| {
            cx.wake_no_later_than(cx.now() + PAUSE_MICROS);
            if std::mem::replace(&mut has_waited, true) { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

impl Cluster {
    pub(super) fn judge_archives(&mut self, contents: &Contents) -> Result<(), String> {
        let Some(archive) = self.machines.iter().find_map(|it| it.archive.clone()) else { return Ok(()) };
        self.advance(5 * PAUSE_MICROS)?;
        let (blocks, ledger) = (lock(&archive).blocks.clone(), lock(&self.ledger));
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

fn restored(blocks: &[Block], until: Timestamp) -> Result<Contents, String> {
    crate::archive::restored(blocks, until, |cx, store| async move { judge::contents(&cx, &store).await })
}
