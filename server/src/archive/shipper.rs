//! Uploads one generation: its base, its log, and the changes of the database's shards.

use super::manifest::{Generation, Series};
use super::objects::Objects;
use super::replay::DrivenStore;
use super::writer::Writer;
use super::{now, random_id};
use orrery_base::time::Micros;
use orrery_base::{Result, SqlState, Timestamp};
use orrery_store::{Base, Block, Tail};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The blocks of one object, each of about 1 MiB.
const BLOCK_COUNT_MAX: usize = 8;

/// What one round uploads.
#[derive(Clone, Copy)]
pub(super) struct Goal {
    pub time: Micros,
    /// These cover every commit that was acknowledged before that time.
    pub timestamp: Timestamp,
    pub index: u64,
}

impl Goal {
    /// All commits so far. Returns `None` if a node's leader does not confirm them in time.
    pub async fn now(source: &DrivenStore, leader_time: Duration) -> Option<Goal> {
        let time = now();
        let goal = source.run(move |cx, store| async move {
            if store.is_sharded() {
                store.shards()?.catch_up(&cx).await?;
            }
            Result::<_>::Ok(Goal {
                time,
                timestamp: store.published(),
                index: store.durable_through(&cx).await?,
            })
        });
        match source.store.member() {
            Some(_) => timeout(leader_time, goal).await.ok().and_then(Result::ok),
            None => goal.await.ok(),
        }
    }
}

pub(super) struct Shipper {
    pub generation: Generation,
    /// No upload has failed or been dropped since the last object, so its series may go on (ARCHIVE1).
    is_series_open: bool,
    _folder: Option<Arc<str>>,
}

pub(super) enum Shipped {
    All,
    Part,
    Gone,
}

impl Shipper {
    /// `folder` is that of a generation which is not in the manifest yet.
    pub fn new(generation: Generation, folder: Option<Arc<str>>) -> Shipper {
        Shipper { generation, is_series_open: false, _folder: folder }
    }

    /// Uploads at most one object of the log. After the last, it uploads the changes of shards.
    pub async fn ship(
        &mut self,
        writer: &Writer,
        source: &DrivenStore,
        goal: Option<Goal>,
    ) -> Result<Shipped> {
        let (mut blocks, mut end, mut shipped) = (Vec::new(), self.generation.end, Shipped::Part);
        // The database was put back to an earlier state.
        if goal.is_some_and(|it| it.index < end.index) && !self.is_series_open {
            return Ok(Shipped::Gone);
        }
        while matches!(shipped, Shipped::Part) && blocks.len() < BLOCK_COUNT_MAX {
            let read = || source.run(move |cx, store| async move { store.tail(&cx, end).await });
            // A checkpoint may remove a segment under the first attempt.
            match if let Ok(tail) = read().await { tail } else { read().await? } {
                Tail::End => shipped = Shipped::All,
                Tail::Gone => shipped = Shipped::Gone,
                Tail::Block(block, after) => {
                    blocks.push(block);
                    end = after;
                    if goal.is_some_and(|it| end.index >= it.index) {
                        shipped = Shipped::All;
                    }
                }
            }
        }
        self.generation.has_shards |= source.store.is_sharded();
        if !blocks.is_empty() {
            self.upload(writer, blocks).await?;
            self.generation.end = end;
        }
        let (Shipped::All, Some(goal)) = (&shipped, goal.filter(|it| end.index >= it.index)) else {
            return Ok(shipped);
        };
        if self.generation.has_shards {
            match self.ship_shards(writer, source, goal.timestamp).await {
                Err(error) if error.code() == SqlState::SNAPSHOT_TOO_OLD => return Ok(Shipped::Gone),
                shipped => shipped?,
            }
        }
        self.generation.complete_through = self.generation.complete_through.max(goal.timestamp.0);
        self.generation.through = goal.time;
        Ok(shipped)
    }

    async fn ship_shards(&mut self, writer: &Writer, source: &DrivenStore, time: Timestamp) -> Result<()> {
        let (mut export, mut blocks) = (
            source.store.shards()?.export(Some(Timestamp(self.generation.complete_through)), time),
            Vec::new(),
        );
        loop {
            let rows;
            (rows, export) = source.run(|cx, _| async move { (export.next(&cx).await, export) }).await;
            let Some(rows) = rows? else { break };
            if blocks.len() == BLOCK_COUNT_MAX {
                self.upload(writer, std::mem::take(&mut blocks)).await?;
            }
            blocks.push(Block::ShardRows { rows });
        }
        if blocks.is_empty() {
            return Ok(());
        }
        blocks.push(Block::ShardsThrough { time });
        self.upload(writer, blocks).await
    }

    async fn upload(&mut self, writer: &Writer, blocks: Vec<Block>) -> Result<()> {
        let Generation { id, log, .. } = &mut self.generation;
        let open = log.last().filter(|_| std::mem::take(&mut self.is_series_open)).cloned();
        let mut series =
            open.unwrap_or_else(|| Series { id: format!("log-{}", random_id()), ..Series::default() });
        append(&*writer.archive.objects, id, &mut series, blocks).await?;
        log.pop_if(|it| it.id == series.id);
        log.push(series);
        self.is_series_open = true;
        Ok(())
    }
}

pub(super) async fn upload_base(
    objects: &dyn Objects,
    source: &DrivenStore,
    generation: &str,
    mut base: Base,
) -> Result<Series> {
    let (mut series, mut blocks) = (Series { id: "base".to_owned(), ..Series::default() }, Vec::new());
    loop {
        let (block, rest) = source.run(|cx, _| async move { (base.next(&cx).await, base) }).await;
        let Some(block) = block? else { break };
        if blocks.len() == BLOCK_COUNT_MAX {
            append(objects, generation, &mut series, std::mem::take(&mut blocks)).await?;
        }
        blocks.push(block);
        base = rest;
    }
    append(objects, generation, &mut series, blocks).await.map(|()| series)
}

async fn append(
    objects: &dyn Objects,
    generation: &str,
    series: &mut Series,
    blocks: Vec<Block>,
) -> Result<()> {
    series.bytes += objects.put_value(&series.key(generation, series.count), blocks).await?;
    series.count += 1;
    Ok(())
}
