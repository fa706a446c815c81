//! COPY from and to the client.

use super::{Backend, Ends, Host, Step, first};
use crate::channel::Transport;
use crate::frontend::{self, Message};
use crate::output::Signal;
use crate::violation;
use orrery_base::{Error, SqlState};
use orrery_engine::{Prepared, Task};
use std::pin::pin;
use std::sync::Arc;

/// Clients send one message per row. Those that have already arrived go to the engine together, up to this
/// size.
const GATHERED_BYTES: usize = 64 << 10;
/// How long a row may wait for its batch to fill. Only then is it checked against the table's constraints.
const ROW_WAIT_MICROS: u64 = 100_000;

impl<T: Transport, H: Host> Backend<T, H> {
    pub(super) async fn copy_in(&mut self, prepared: &Arc<Prepared>) -> Step {
        let deadline = self.deadline();
        let mut copy = self.served.host.run(until(deadline, self.served.session.copy_in(prepared))).await?;
        self.channel.output.copy_in_response(copy.layout());
        let (mut body, mut gathered) = (Vec::new(), Vec::new());
        // Runs while the engine may have rows that it has not inserted.
        let mut timer = None;
        self.channel.flush().await.map_err(Ends::Connection)?;
        loop {
            let message = async { Some(self.channel.message(&mut body, frontend::bytes_max).await) };
            let has_waited = async {
                match &mut timer {
                    Some(timer) => timer.await,
                    None => std::future::pending().await,
                }
                None
            };
            let Some(tag) = first(pin!(message), pin!(has_waited)).await else {
                let written =
                    self.served.host.run(until(deadline, copy.write(std::mem::take(&mut gathered)))).await?;
                (copy, timer) = (self.served.host.run(until(deadline, written.flush())).await?, None);
                continue;
            };
            let tag = tag.map_err(Ends::Connection)?;
            match Message::decode(tag, &body).map_err(Ends::Connection)? {
                Message::CopyData(bytes) => {
                    gathered.extend_from_slice(bytes);
                    timer.get_or_insert_with(|| self.served.host.sleep(ROW_WAIT_MICROS));
                    if gathered.len() >= GATHERED_BYTES || self.channel.peek() != Some(tag) {
                        copy = self
                            .served
                            .host
                            .run(until(deadline, copy.write(std::mem::take(&mut gathered))))
                            .await?;
                    }
                }
                Message::CopyDone => break,
                Message::CopyFail(why) => {
                    let message = format!("COPY from stdin failed: {}", self.text(why)?);
                    return Err(Error::new(SqlState::QUERY_CANCELED, message).into());
                }
                // A client of the extended protocol sent them before it knew that this was a COPY.
                Message::Flush | Message::Sync => {}
                _ => {
                    let message = format!("unexpected message type 0x{tag:02X} during COPY from stdin");
                    return Err(Ends::Connection(violation(message)));
                }
            }
        }
        self.check_not_ended()?;
        let tag = self.served.host.run(until(deadline, copy.finish())).await?;
        self.complete(prepared, &tag);
        Ok(())
    }

    pub(super) async fn copy_out(&mut self, prepared: &Arc<Prepared>) -> Step {
        let mut copy = self.served.host.run(self.served.session.copy_out(prepared)).await?;
        self.channel.output.copy_out_response(copy.layout());
        loop {
            let (rest, data) = self.served.host.run(copy.next()).await?;
            copy = rest;
            let Some(data) = data else { break };
            let mut start = 0;
            for end in data.ends {
                self.channel.output.copy_data(&data.bytes[start..end]);
                self.flush_if_full().await?;
                start = end;
            }
        }
        self.channel.output.signal(Signal::CopyDone);
        self.channel.output.command_complete(copy.tag());
        Ok(())
    }
}

pub(super) fn until<T>(deadline: Option<u64>, task: Task<T>) -> Task<T> {
    task.cx().set_deadline(deadline);
    task
}
