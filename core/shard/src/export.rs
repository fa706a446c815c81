//! Reads the rows or the changes of all shards, for continuous backup.

use crate::key::BATCH_BYTES;
use crate::message::{ExportRequest, Reply, Request, row_bytes};
use crate::router::{Backoff, Router};
use crate::wait::join_all;
use orrery_base::{BoxFuture, Cx, Result};
use orrery_store::sharded::{ShardExport, ShardRow};
use std::sync::Arc;

/// Shards that are asked at once.
const WINDOW: usize = 8;

pub(crate) struct Export {
    pub router: Arc<Router>,
    pub unread: Vec<ExportRequest>,
}

impl ShardExport for Export {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Vec<ShardRow>>>> {
        Box::pin(async move {
            let (mut rows, mut backoff) = (Vec::new(), Backoff::default());
            while !self.unread.is_empty() && rows.iter().map(row_bytes).sum::<usize>() < 3 * BATCH_BYTES {
                match self.fetch(cx, &mut rows).await? {
                    true => backoff = Backoff::default(),
                    false => backoff.pause(&self.router, cx).await?,
                }
            }
            Ok(Some(rows).filter(|it| !it.is_empty()))
        })
    }
}

impl Export {
    /// Returns whether a shard has answered.
    async fn fetch(&mut self, cx: &Cx, into: &mut Vec<ShardRow>) -> Result<bool> {
        let router = &*self.router;
        if router.map().shards.is_empty() && !router.fetch_map(cx).await? {
            return Ok(false);
        }
        // A key means the same in each shard, so a request goes on after a split.
        let map = router.map();
        let cut = |it: ExportRequest| {
            map.cut(&it.span).into_iter().map(move |span| ExportRequest { span, ..it.clone() })
        };
        let mut asked =
            Vec::from_iter(self.unread.drain(self.unread.len().saturating_sub(WINDOW)..).flat_map(cut));
        self.unread.extend(asked.drain(asked.len().min(WINDOW)..));
        let calls = Vec::from_iter(
            asked.iter().map(|it| router.try_at(cx, &it.span.start, Request::Export { export: it.clone() })),
        );
        let (replies, mut has_answer) = (join_all(calls).await, false);
        for (request, reply) in asked.into_iter().zip(replies) {
            let Some(Reply::Exported { rows, resume }) = reply? else {
                self.unread.push(request);
                continue;
            };
            has_answer = true;
            into.extend(rows);
            self.unread.extend(resume.is_some().then_some(ExportRequest { resume, ..request }));
        }
        Ok(has_answer)
    }
}
