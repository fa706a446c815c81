//! A result or a COPY under way. Its line is always locked before its round.

use super::Session;
use super::line::Round;
use crate::values;
use orrery_base::Result;
use orrery_base::task::lock;
use orrery_engine::Tag;
use orrerydb::Batch;
use orrerydb::remote::{Tick, Transfer};
use std::sync::{Arc, Mutex};

const COPY_MESSAGE_BYTES: usize = 1 << 20;

pub(super) struct OpenRound {
    pub(super) session: Session,
    pub(super) round: Arc<Mutex<Round>>,
    pub(super) command: &'static str,
}

impl OpenRound {
    fn next(&self, tick: Tick<'_>) -> Result<Option<Vec<Vec<u8>>>> {
        let (mut line, mut round) = (self.session.line(), lock(&self.round));
        if round.batches.is_empty() {
            line.receive(&mut round, tick);
        }
        round.batches.pop_front().map(Ok).or_else(|| round.error.take().map(Err)).transpose()
    }
}

impl Transfer for OpenRound {
    fn next_batch(&mut self, tick: Tick<'_>) -> Result<Option<Batch>> {
        self.next(tick)?
            .map(|rows| values::batch(lock(&self.round).fields.as_deref().unwrap_or_default(), &rows))
            .transpose()
    }

    fn read(&mut self, tick: Tick<'_>) -> Result<Option<Vec<u8>>> {
        Ok(self.next(tick)?.map(|it| it.concat()))
    }

    fn write(&mut self, bytes: &[u8]) -> Result<()> {
        let (mut line, mut round) = (self.session.line(), lock(&self.round));
        let sent = bytes.chunks(COPY_MESSAGE_BYTES).try_for_each(|part| {
            line.client.send(b'd', &[part]);
            line.client.flush()
        });
        sent.inspect_err(|error| line.lose(&mut round, error.clone()))
    }

    fn finish(&mut self, tick: Tick<'_>) -> Result<()> {
        let (mut line, mut round) = (self.session.line(), lock(&self.round));
        (round.awaits_copy_data, round.commits) = (false, line.status().is_none());
        line.client.send(b'c', &[]);
        line.finish(&mut round, tick);
        round.error.take().map_or(Ok(()), Err)
    }

    fn tag(&self) -> Tag {
        lock(&self.round).tag.clone().unwrap_or(Tag {
            command: self.command,
            row_count: Some(0),
            notice: None,
        })
    }

    fn is_held_up(&self) -> bool {
        self.session.line.try_lock().is_err()
    }
}

impl Drop for OpenRound {
    /// A server that waits to send rows would keep their snapshot and locks. In a block, the next statement ends the round.
    fn drop(&mut self) {
        if !self.session.birth.is_inherited()
            && let Ok(mut line) = self.session.line.try_lock()
        {
            let mut round = lock(&self.round);
            if round.is_open && (line.status().is_none() || round.awaits_copy_data) {
                line.discard(&mut round, true, &|_| {});
            }
        }
    }
}
