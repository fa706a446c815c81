//! The leader's side of [`super::forward`]: a session that runs the statements of a follower's client.

use super::messages::{self, Block, End, Operation, Outcome, Statement, ToFollower, ToLeader};
use super::{ServedSession, unless};
use crate::attach::{Codec, Columns};
use crate::{Channel, Transport, violation};
use orrery_base::codec::Stored;
use orrery_base::{Error, Result};
use orrery_engine::{Execution, Host, Mailbox, Mirrored, Prepared, TraceEvent};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

/// How long the follower may take to hear that the session has ended.
const FAREWELL_MICROS: u64 = 1_000_000;

/// Serves a follower that has authenticated the client. An open transaction is rolled back. Returns why the session ended.
pub async fn serve_follower(transport: impl Transport, served: ServedSession<impl Host>) -> Error {
    let mut counterpart = Counterpart {
        channel: Channel::new(transport),
        mirrored: Mirrored::default(),
        is_pinned: false,
        served,
    };
    loop {
        let (statement, admission) = match counterpart.next_statement().await {
            Ok(next) => next,
            Err(error) => return counterpart.close(error).await,
        };
        if let Err(error) =
            unless(counterpart.served.given_up(), counterpart.answer(*statement, admission)).await
        {
            return error;
        }
    }
}

struct Counterpart<T, H> {
    channel: Channel<T>,
    mirrored: Mirrored,
    is_pinned: bool,
    served: ServedSession<H>,
}

impl<T: Transport, H: Host> Counterpart<T, H> {
    /// Returns it with the outcome of its admission. Errors: why the session ends.
    async fn next_statement(&mut self) -> Result<(Box<Statement>, Result<()>)> {
        let statement = loop {
            let mut body = Vec::new();
            self.served.idle(self.channel.message(&mut body, messages::bytes_max)).await??;
            if let ToLeader::Statement(statement) = messages::read(&body)? {
                break statement;
            }
        };
        let mailbox = self.served.session.mailbox().clone();
        let admission = listening(&mut self.channel, &mailbox, self.served.admit(&statement.text)).await;
        // Admission waits for a handover, after which the statement belongs to the next leader.
        if self.served.session.is_on_follower() || mailbox.end().is_some() {
            return Err(Mailbox::shutdown());
        }
        Ok((statement, admission))
    }

    async fn close(self, reason: Error) -> Error {
        let Counterpart { mut channel, served, .. } = self;
        let timer = served.host.sleep(FAREWELL_MICROS);
        drop(served);
        let farewell = async {
            if messages::write(&mut channel.output.bytes, &ToFollower::Closed).is_ok() {
                // Closing with unread input would reset the connection, and the follower might miss the message.
                while channel.message(&mut Vec::new(), messages::bytes_max).await.is_ok() {}
            }
        };
        crate::backend::first(pin!(farewell), timer).await;
        reason
    }

    /// Errors: those that end the session.
    async fn answer(&mut self, statement: Statement, admission: Result<()>) -> Result<()> {
        let Statement { changes, steps, text, operation } = statement;
        let session = &self.served.session;
        let changes =
            Stored::from_bytes(&changes).ok_or_else(|| violation("a session's state is malformed"))?;
        session.apply_changes(changes, &mut self.mirrored)?;
        if steps.undoes_statement {
            session.undo_statement()?;
        }
        if steps.marks_statement {
            session.mark_statement()?;
        }
        if steps.fails {
            session.fail_transaction();
        }
        let outcome = match admission.and_then(|()| session.prepare(&text)) {
            Ok(prepared) => self.observed(&prepared, operation).await,
            Err(error) => Err(error),
        };
        let outcome = outcome.unwrap_or_else(|error| {
            self.served.host.trace(TraceEvent::Failed(&error));
            Outcome::Failed { cause: error.typed_cause().map(Stored::to_bytes), error: error.pack() }
        });
        let end = self.end(outcome);
        self.served.finish_request();
        self.send(&ToFollower::End(end.into())).await?;
        self.channel.shrink();
        Ok(())
    }

    async fn observed(&mut self, prepared: &Arc<Prepared>, operation: Operation) -> Result<Outcome> {
        let begun = self.served.host.now();
        let outcome = self.perform(prepared, operation).await;
        if !matches!(outcome, Ok(Outcome::Described(_))) {
            self.served.observe(prepared, begun, outcome.as_ref().err());
        }
        outcome
    }

    async fn perform(&mut self, prepared: &Arc<Prepared>, operation: Operation) -> Result<Outcome> {
        let Counterpart { channel, served, .. } = self;
        let mailbox = served.session.mailbox().clone();
        let execution = match operation {
            Operation::Describe => return Ok(Outcome::Described(served.describe(prepared).await?.pack())),
            Operation::Declare => {
                return Ok(Outcome::Described(served.declare(prepared.clone()).await?.pack()));
            }
            Operation::Execute(params) => {
                listening(channel, &mailbox, served.execute(prepared, params.datums()?)).await?
            }
            Operation::ExecuteMany(params) => {
                listening(channel, &mailbox, served.execute_many(prepared, params.types()?, params.batch()?))
                    .await?
            }
        };
        let mut rows = match execution {
            Execution::Done(tag) => return Ok(Outcome::Done(tag.pack())),
            Execution::Rows(rows) => rows,
        };
        let fields = rows.fields().to_vec();
        loop {
            let batch;
            (rows, batch) =
                listening(&mut self.channel, &mailbox, self.served.host.run(rows.next_batch())).await?;
            let Some(batch) = batch else {
                return Ok(Outcome::Rows {
                    fields: fields.pack(),
                    format: rows.format().pack(),
                    tag: rows.tag().pack(),
                });
            };
            let columns = Columns::of(&batch, fields.iter().map(|field| field.ty).collect())?;
            self.send(&ToFollower::Rows(columns)).await?;
        }
    }

    fn end(&mut self, outcome: Outcome) -> End {
        let session = &self.served.session;
        self.is_pinned = session.is_pinned_to_leader(self.is_pinned);
        let mut changes = session.changes(&mut self.mirrored);
        changes.block = session.stand_in_block(&self.mirrored);
        End {
            outcome,
            notices: session.take_notices().pack(),
            changes: changes.to_bytes(),
            block: session
                .transaction_status()
                .map(|has_failed| Block { has_failed, is_implicit: session.is_in_implicit_block() }),
            is_pinned: self.is_pinned,
        }
    }

    async fn send(&mut self, message: &ToFollower) -> Result<()> {
        messages::write(&mut self.channel.output.bytes, message)?;
        self.channel.flush().await
    }
}

/// Awaits `work`. Meanwhile the follower sends nothing but cancellations, and hangs up if its client is gone.
async fn listening<R>(
    channel: &mut Channel<impl Transport>,
    mailbox: &Mailbox,
    work: impl Future<Output = R>,
) -> R {
    let mut listener = pin!(async {
        while channel.message(&mut Vec::new(), messages::bytes_max).await.is_ok() {
            mailbox.cancel();
        }
        mailbox.terminate();
        std::future::pending::<()>().await
    });
    let mut work = pin!(work);
    poll_fn(|context| {
        // The work comes first, because a statement forgets the cancellations from before its start.
        let outcome = work.as_mut().poll(context);
        assert!(listener.as_mut().poll(context).is_pending());
        outcome
    })
    .await
}
