//! Sends items to the shards of their keys, in batches and to all shards at once.

use crate::host::METADATA;
use crate::key::{Item, Keyed, take_batch};
use crate::map::Shard;
use crate::message::{Request, ShardRequest};
use crate::router::{Backoff, Router};
use orrery_base::task::join_all;
use orrery_base::{Cx, Result, injected_bug};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The answer of a shard to one batch.
pub(super) struct Answered<A> {
    pub shard: u64,
    pub item_count: usize,
    pub answer: A,
}

/// What came of the items for one shard.
struct Sent<I, A> {
    answers: Vec<Answered<A>>,
    /// These must be routed again.
    unsent: Vec<I>,
}

/// Sends each item until a shard has taken it.
pub(super) async fn all<I: Keyed, R: Request<Encoded = ShardRequest>>(
    router: &Router,
    cx: &Cx,
    mut items: Vec<I>,
    request: impl Fn(Vec<I>) -> R + Sync,
) -> Result<Vec<Answered<R::Answer>>> {
    let mut answers = Vec::new();
    let mut backoff = Backoff::default();
    while !items.is_empty() {
        let map = router.map();
        let count = items.len();
        if map.shards.is_empty() {
            router.fetch_map(cx).await?;
        } else {
            let mut by_shard = BTreeMap::<usize, Vec<I>>::new();
            items
                .drain(..)
                .for_each(|item| by_shard.entry(map.shard_index_of(item.key())).or_default().push(item));
            let mut sends = Vec::new();
            for (index, items) in by_shard {
                sends.push(to_one(router, cx, &map.shards[index], items, &request));
            }
            for sent in join_all(sends).await {
                let sent = sent?;
                answers.extend(sent.answers);
                items.extend(sent.unsent);
            }
        }
        if items.len() < count {
            backoff = Backoff::default();
        }
        if !items.is_empty() {
            backoff.pause(router, cx).await?;
        }
    }
    Ok(answers)
}

/// Stops at the first batch that gets no answer.
async fn to_one<I: Keyed, R: Request<Encoded = ShardRequest>>(
    router: &Router,
    cx: &Cx,
    shard: &Shard,
    items: Vec<I>,
    request: &(impl Fn(Vec<I>) -> R + Sync),
) -> Result<Sent<I, R::Answer>> {
    let mut items = items.into_iter();
    let mut sent = Sent { answers: Vec::new(), unsent: Vec::new() };
    while items.len() > 0 {
        let batch = take_batch(&mut items, I::byte_count);
        let request = request(batch.clone());
        let is_skipped = injected_bug!(cx.hooks(), ShardCommitsHalf)
            && matches!(request.clone().encode(), ShardRequest::Prepare { .. });
        match router.try_shard(cx, shard, request).await? {
            Some(answer) => sent.answers.push(Answered { shard: shard.id, item_count: batch.len(), answer }),
            None if is_skipped => {}
            None => sent.unsent.extend(batch.into_iter().chain(items.by_ref())),
        }
    }
    Ok(sent)
}

/// For the requests that end what a transaction has in a shard.
pub(super) fn in_background<R: Request<Encoded = ShardRequest> + 'static>(
    router: &Arc<Router>,
    items: Vec<Item>,
    request: impl Fn(Vec<Item>) -> R + Send + Sync + 'static,
) {
    if !items.is_empty() {
        let sender = router.clone();
        router.spawn(METADATA, |cx| async move {
            // A shard that misses this ends the transaction itself, once it finds it abandoned.
            drop(all(&sender, &cx, items, request).await)
        });
    }
}
