//! A request that a cluster's follower passes to the leader, and the chunks of its answer on their way back.

use super::answer::{Chunk, Failure};
use super::request::Work;
use crate::cluster::calls::{Call, RemoteError};
use crate::cluster::forward::LeaderCall;
use orrery_base::{Error, Result, SqlState};
use tokio::io::AsyncReadExt;
use tokio::sync::mpsc;

/// `None` ends the answer.
type RemoteChunk = Option<Result<String, (Box<RemoteError>, Option<usize>)>>;

/// Sends all chunks but the last, which it returns. Errors: 08007 if the leader is lost.
pub(super) async fn to_leader(leader: LeaderCall, work: &Work, chunks: &mpsc::Sender<Chunk>) -> Chunk {
    let LeaderCall { mut call, lost, .. } = leader;
    let relaying = async {
        call.send(work).await.ok()?;
        let mut last = None;
        while let Some(chunk) = call.receive::<RemoteChunk>().await.ok()? {
            let chunk = chunk.map_err(|(error, statement)| Failure { error: (*error).into(), statement });
            if let Some(earlier) = last.replace(chunk) {
                chunks.send(earlier).await.ok()?;
            }
        }
        last
    };
    tokio::select! {
        biased;
        last = relaying => last,
        () = lost => None,
    }
    .unwrap_or_else(|| Err(unknown_outcome().into()))
}

/// The follower hangs up when its client does, which cancels the statements.
pub(super) async fn to_follower(mut call: Call, mut chunks: mpsc::Receiver<Chunk>) -> Result<()> {
    loop {
        let chunk = tokio::select! {
            biased;
            chunk = chunks.recv() => chunk,
            _ = call.stream.read_u8() => return Ok(()),
        };
        let chunk: RemoteChunk =
            chunk.map(|it| it.map_err(|it| (Box::new((&it.error).into()), it.statement)));
        call.send(&chunk).await?;
        if chunk.is_none() {
            return Ok(());
        }
    }
}

/// 08007
pub(super) fn unknown_outcome() -> Error {
    Error::new(
        SqlState::TRANSACTION_RESOLUTION_UNKNOWN,
        "the outcome of the request is unknown: the cluster's leader did not answer",
    )
}
