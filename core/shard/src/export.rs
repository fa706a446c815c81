//! Reads the rows or the changes of all shards, for continuous backup and for index builds beside writers.

use crate::key::BATCH_BYTES;
use crate::message::{Export, row_bytes};
use crate::router::{Backoff, Router};
use orrery_base::task::join_all;
use orrery_base::{BoxFuture, Cx, Result};
use orrery_store::sharded::{ShardExport, ShardRow};
use std::sync::Arc;

/// How many shards are asked at once.
const WINDOW: usize = 8;

pub(crate) struct Exporter {
    pub router: Arc<Router>,
    pub unread: Vec<Export>,
}

impl ShardExport for Exporter {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Vec<ShardRow>>>> {
        Box::pin(async move {
            let mut rows = Vec::new();
            let mut backoff = Backoff::default();
            while !self.unread.is_empty() && rows.iter().map(row_bytes).sum::<usize>() < 3 * BATCH_BYTES {
                match self.fetch(cx, &mut rows).await? {
                    true => backoff = Backoff::default(),
                    false => backoff.pause(&self.router, cx).await?,
                }
            }
            Ok(Some(rows).filter(|rows| !rows.is_empty()))
        })
    }
}

impl Exporter {
    /// Asks some shards for their next page. Returns whether one has answered.
    async fn fetch(&mut self, cx: &Cx, into: &mut Vec<ShardRow>) -> Result<bool> {
        let router = &*self.router;
        if router.map().shards.is_empty() && !router.fetch_map(cx).await? {
            return Ok(false);
        }
        // A key means the same in each shard, so a request goes on in both halves after a split.
        let map = router.map();
        let cut = |request: Export| {
            map.cut(&request.span).into_iter().map(move |span| Export { span, ..request.clone() })
        };
        let first_taken = self.unread.len().saturating_sub(WINDOW);
        let mut asked = Vec::from_iter(self.unread.drain(first_taken..).flat_map(cut));
        self.unread.extend(asked.drain(asked.len().min(WINDOW)..));
        let calls = asked.iter().map(|request| router.try_at(cx, &request.span.start, request.clone()));
        let pages = join_all(Vec::from_iter(calls)).await;
        let mut has_answer = false;
        for (request, page) in asked.into_iter().zip(pages) {
            let Some(page) = page? else {
                self.unread.push(request);
                continue;
            };
            has_answer = true;
            into.extend(page.rows);
            if page.resume.is_some() {
                self.unread.push(Export { resume: page.resume, ..request });
            }
        }
        Ok(has_answer)
    }
}
