//! The follower's side of forwarding, statement by statement. FORWARD1 and FORWARD2 hold as for PostgreSQL's protocol, whose messages
//! are relayed unchanged instead.
//!
//! A transaction moves to the leader at its first statement that needs it, and stays there until it ends. Meanwhile the session here has
//! an empty block in the same state, so a protocol need not know where its transaction is. All rows of a statement arrive before it returns.

use super::ServedSession;
use super::messages::{self, Block, BlockSteps, End, Operation, Outcome, Statement, ToFollower, ToLeader};
use crate::attach::Codec;
use crate::backend::{leader_changed, pinned_state_lost, take_message, unknown_outcome};
use crate::channel::IDLE_BYTES;
use crate::{Router, Upstream, violation};
use orrery_base::codec::Stored;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{
    Execution, Host, Mailbox, Mirrored, Need, Notice, Prepared, ReceivedRows, RunKind, Session,
    StatementDescription,
};
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};

/// How many leaders in a row a statement is offered to.
const ATTEMPT_COUNT_MAX: usize = 8;

/// Makes the operation, only if it is forwarded.
type MakeOperation<'a> = &'a (dyn Fn() -> Result<Operation> + Sync);

pub(super) struct Forwarder {
    router: Box<dyn Router>,
    link: Option<Link>,
    /// The open transaction began while the node followed, so it cannot write here.
    began_on_follower: bool,
    /// The session may have written since the node last caught up for it.
    may_lack_own_writes: bool,
    /// The leader has counted the last statement.
    pub(super) was_observed: bool,
    pub(super) notices: Vec<Notice>,
}

/// The connection to the session's counterpart on the leader.
struct Link {
    upstream: Box<dyn Upstream>,
    mirrored: Mirrored,
    output: Vec<u8>,
    input: Vec<u8>,
    /// The session's open transaction is the counterpart's.
    has_block: bool,
    is_pinned: bool,
    steps: BlockSteps,
}

pub(super) enum Forwarded {
    Executed(Box<Execution>),
    Described(StatementDescription),
}

/// The counterpart is gone.
struct Lost {
    may_have_run: bool,
}

impl Forwarded {
    pub(super) fn into_execution(self) -> Result<Execution> {
        match self {
            Forwarded::Executed(execution) => Ok(*execution),
            Forwarded::Described(_) => Err(violation("the leader has not run the statement")),
        }
    }

    pub(super) fn into_description(self) -> Result<StatementDescription> {
        match self {
            Forwarded::Described(description) => Ok(description),
            Forwarded::Executed(_) => Err(violation("the leader has not described the statement")),
        }
    }
}

impl Forwarder {
    pub(super) fn new(router: Box<dyn Router>) -> Forwarder {
        Forwarder {
            router,
            link: None,
            began_on_follower: false,
            may_lack_own_writes: false,
            was_observed: false,
            notices: Vec::new(),
        }
    }

    /// Whether the leader must run the next statement, whatever it is.
    pub(super) fn is_on_leader(&self) -> bool {
        self.link.as_ref().is_some_and(|link| link.has_block || link.is_pinned)
    }

    /// Between transactions, notes whether the next one begins on a follower.
    pub(super) fn note_role(&mut self, session: &Session) {
        if session.transaction_status().is_none() {
            self.began_on_follower = session.is_on_follower();
        }
    }

    pub(super) fn mark_statement(&mut self) {
        self.link.iter_mut().for_each(|link| link.steps.marks_statement = link.has_block);
    }

    pub(super) fn undo_statement(&mut self) {
        // Nothing has run since a mark that is not sent yet.
        self.link
            .iter_mut()
            .for_each(|link| link.steps.undoes_statement |= link.has_block && !link.steps.marks_statement);
    }

    /// While the client is idle. Errors: 57P01 once the locks or temporary objects that it believes to have are gone.
    pub(super) fn check_pinned_state(&mut self, context: &mut Context<'_>) -> Result<()> {
        match self.link.take_if(|link| link.is_pinned && link.has_ended(context)) {
            Some(_) => Err(pinned_state_lost()),
            None => Ok(()),
        }
    }

    /// The link to a counterpart on the current leader: see [`Router::connect`].
    async fn connect(&mut self) -> Result<Option<Link>> {
        if let Some(mut link) = self.link.take().filter(|link| link.upstream.is_current())
            && !poll_fn(|context| Poll::Ready(link.has_ended(context))).await
        {
            return Ok(Some(link));
        }
        Ok(self.router.connect().await?.map(|upstream| Link {
            upstream,
            mirrored: Mirrored::default(),
            output: Vec::new(),
            input: Vec::new(),
            has_block: false,
            is_pinned: false,
            steps: BlockSteps::default(),
        }))
    }
}

impl Link {
    /// An idle counterpart says nothing but that it ends.
    fn has_ended(&mut self, context: &mut Context<'_>) -> bool {
        !self.input.is_empty()
            || self.upstream.poll_exchange(context, &mut Vec::new(), &mut self.input).is_ready()
    }

    /// Sends what is waiting, and receives a message. It passes on the cancellations that `cancel_count` does not include yet.
    async fn receive(&mut self, mailbox: &Mailbox, cancel_count: &mut u64) -> Result<ToFollower> {
        poll_fn(|context| {
            // Termination cancels too, and the caller then waits a little longer for the outcome.
            _ = mailbox.poll_end(context.waker());
            if std::mem::replace(cancel_count, mailbox.cancel_count()) != *cancel_count {
                messages::write(&mut self.output, &ToLeader::Cancel)?;
            }
            loop {
                let mut rest = &self.input[..];
                if let Some((_, body)) = take_message(&mut rest) {
                    let message = messages::read(body);
                    self.input.drain(..self.input.len() - rest.len());
                    return Poll::Ready(message);
                }
                std::task::ready!(self.upstream.poll_exchange(context, &mut self.output, &mut self.input))?;
            }
        })
        .await
    }
}

impl<H: Host> ServedSession<H> {
    pub(super) fn needs_routing(&self) -> bool {
        self.forwarder.as_ref().is_some_and(|forwarder| {
            forwarder.began_on_follower || forwarder.is_on_leader() || self.session.is_on_follower()
        })
    }

    /// Has the leader perform the operation if it must. Returns `None` if this node can.
    pub(super) async fn forward(
        &mut self,
        prepared: &Arc<Prepared>,
        operation: MakeOperation<'_>,
    ) -> Result<Option<Forwarded>> {
        if !self.needs_routing() {
            return Ok(None);
        }
        Box::pin(self.forward_to_any_leader(prepared, operation))
            .await
            .inspect_err(|_| self.session.fail_transaction())
    }

    fn forwarder(&mut self) -> &mut Forwarder {
        self.forwarder.as_mut().expect("only a session with a router is routed")
    }

    async fn forward_to_any_leader(
        &mut self,
        prepared: &Arc<Prepared>,
        operation: MakeOperation<'_>,
    ) -> Result<Option<Forwarded>> {
        let cancel_count = self.session.mailbox().cancel_count();
        self.forwarder().was_observed = false;
        for _ in 0..ATTEMPT_COUNT_MAX {
            let Some(mut link) = self.link_for(prepared).await? else { return Ok(None) };
            // Without its link, the session could not tell that its transaction is gone.
            let mailbox = self.session.mailbox().clone();
            let operation = operation().inspect_err(|_| mailbox.terminate())?;
            let executes = matches!(operation, Operation::Execute(_) | Operation::ExecuteMany(_));
            let may_commit =
                executes && !prepared.is_rollback() && (!self.is_in_transaction() || prepared.ends_block());
            self.queue(&mut link, prepared, operation).inspect_err(|_| mailbox.terminate())?;
            self.release();
            self.forwarder().may_lack_own_writes = true;
            let lost = match self.exchange(&mut link, cancel_count).await {
                Ok((end, rows)) => {
                    self.forwarder().was_observed = executes;
                    return self.adopt(link, *end, rows).await.map(Some);
                }
                Err(lost) => lost,
            };
            if link.is_pinned {
                self.session.mailbox().terminate();
            }
            if lost.may_have_run && may_commit {
                self.session.take_block();
                return Err(unknown_outcome());
            } else if link.is_pinned {
                return Err(pinned_state_lost());
            } else if link.has_block && prepared.is_rollback() {
                return Ok(None);
            } else if link.has_block {
                // A COMMIT ends its block even if it fails.
                if may_commit {
                    self.session.take_block();
                }
                break;
            }
            // The session here still has all of the transaction, so the next leader can take it (FORWARD1).
            self.admit(prepared.text()).await?;
        }
        Err(leader_changed())
    }

    /// Returns the link if the statement is for the leader, and otherwise prepares this node for it.
    async fn link_for(&mut self, prepared: &Arc<Prepared>) -> Result<Option<Link>> {
        if self.forwarder().is_on_leader() {
            return Ok(self.forwarder().link.take());
        }
        if self.session.transaction_status() == Some(true) {
            return Ok(None);
        }
        let need = self.host.run(self.session.need(vec![prepared.clone()], RunKind::Final)).await?;
        let accepts_old_rows = self.session.settings().is_some_and(|settings| settings.max_staleness_ms > 0);
        // Such a session goes on reading without a leader.
        let is_cut_off = accepts_old_rows && !self.forwarder().router.hears_leader();
        let began_on_leader = self.is_in_transaction() && !self.forwarder().began_on_follower;
        if (need == Need::Leader || need == Need::PrefersLeader && !is_cut_off)
            && !began_on_leader
            && self.can_move()?
        {
            if self.session.has_leader_state() {
                self.session.mailbox().terminate();
                return Err(pinned_state_lost());
            }
            if let Some(link) = self.forwarder().connect().await? {
                return Ok(Some(link));
            }
            if !self.session.is_on_follower() {
                // This node leads now, and the block gets a transaction that can write.
                self.renew_block()?;
                self.forwarder().began_on_follower = false;
                return Ok(None);
            }
        }
        if need == Need::Leader {
            return Err(if began_on_leader { leader_changed() } else { cannot_forward() });
        }
        // Admission has caught up, unless the leader has run a statement since, or the session accepts old rows.
        if need > Need::Session && !is_cut_off && self.forwarder().may_lack_own_writes {
            if accepts_old_rows || !self.is_admitted {
                self.forwarder().router.catch_up(0).await?;
            }
            self.forwarder().may_lack_own_writes = false;
        }
        Ok(None)
    }

    /// The mark of a statement does not tie a block to this node, as a client's savepoint does.
    fn can_move(&self) -> Result<bool> {
        let was_marked = self.session.unmark_statement();
        let can_move = self.session.can_move();
        if was_marked {
            self.session.mark_statement()?;
        }
        Ok(can_move)
    }

    /// Replaces the open block, which has only read, by one with the same modes.
    fn renew_block(&self) -> Result<()> {
        let was_marked = self.session.unmark_statement();
        self.session.take_block().into_iter().for_each(|block| self.session.put_block(block));
        if was_marked { self.session.mark_statement() } else { Ok(()) }
    }

    /// Queues a statement, with whatever the counterpart lacks of the session.
    fn queue(&self, link: &mut Link, prepared: &Prepared, operation: Operation) -> Result<()> {
        let session = &self.session;
        let mut steps = BlockSteps {
            fails: session.transaction_status() == Some(true),
            ..std::mem::take(&mut link.steps)
        };
        let mut block = None;
        if !link.has_block {
            steps.marks_statement = session.unmark_statement();
            block = session.take_block();
        }
        let mut changes = session.changes(&mut link.mirrored);
        if link.has_block {
            // They have come from the leader, and would replace those of its open block.
            changes.leave_settings();
        }
        changes.block.clone_from(&block);
        // The block also stays here, in case this leader does not take it.
        if let Some(block) = block {
            session.put_block(block);
            if steps.marks_statement {
                session.mark_statement()?;
            }
        }
        let statement =
            Statement { changes: changes.to_bytes(), steps, text: prepared.text().to_owned(), operation };
        messages::write(&mut link.output, &ToLeader::Statement(statement.into()))
    }

    /// Returns the end of the leader's answer, and its rows or why they could not be kept.
    async fn exchange(
        &mut self,
        link: &mut Link,
        mut cancel_count: u64,
    ) -> Result<(Box<End>, Result<ReceivedRows>), Lost> {
        // Nothing has been sent yet, so a leader that is gone already has not run the statement.
        if link.has_block && poll_fn(|context| Poll::Ready(link.has_ended(context))).await {
            return Err(Lost { may_have_run: false });
        }
        let mailbox = self.session.mailbox().clone();
        let mut rows = ReceivedRows::new(&self.session);
        loop {
            let columns = match link.receive(&mailbox, &mut cancel_count).await {
                Ok(ToFollower::Rows(columns)) => columns,
                Ok(ToFollower::End(end)) => return Ok((end, rows)),
                Ok(ToFollower::Closed) => return Err(Lost { may_have_run: false }),
                Err(_) => return Err(Lost { may_have_run: true }),
            };
            rows = match rows.and_then(|rows| Ok(rows.push(columns.batch()?))) {
                Ok(pushing) => self.host.run(pushing).await.inspect_err(|_| mailbox.cancel()),
                Err(error) => Err(error),
            };
        }
    }

    /// Brings the session into the state in which the statement has left its counterpart, and returns the statement's outcome.
    async fn adopt(&mut self, mut link: Link, end: End, rows: Result<ReceivedRows>) -> Result<Forwarded> {
        let End { outcome, notices, changes, block, is_pinned } = end;
        let session = &self.session;
        session.take_block();
        let changes = Stored::from_bytes(&changes).ok_or_else(|| violation("a session's state is malformed"));
        // A session that differs from its counterpart must not go on.
        changes
            .and_then(|changes| session.apply_changes(changes, &mut link.mirrored))
            .inspect_err(|_| session.mailbox().terminate())?;
        if let Some(Block { is_implicit, has_failed }) = block {
            if !is_implicit {
                session.mark_statement()?;
            }
            if has_failed {
                session.fail_transaction();
            }
        }
        link.input.shrink_to(IDLE_BYTES);
        link.output.shrink_to(IDLE_BYTES);
        let forwarder = self.forwarder();
        forwarder.link = Some(Link { has_block: block.is_some(), is_pinned, ..link });
        forwarder.began_on_follower = true;
        forwarder.notices.extend(Vec::<Notice>::unpack(notices)?);
        // The leader may have committed, so a failure here must not look like one of the statement.
        let rows = rows.map_err(|error| match (&outcome, block) {
            (Outcome::Rows { .. }, None) => unknown_outcome().with_detail(format!(
                "The statement has run, but its rows could not be kept: {}.",
                error.message()
            )),
            _ => error,
        })?;
        let execution = match outcome {
            Outcome::Described(description) => return Codec::unpack(description).map(Forwarded::Described),
            Outcome::Failed { error, cause } => {
                let cause = cause.and_then(|cause| Stored::from_bytes(&cause));
                return Err(cause.into_iter().fold(Error::unpack(error)?, Error::caused_by));
            }
            Outcome::Done(tag) => Execution::Done(Codec::unpack(tag)?),
            Outcome::Rows { fields, format, tag } => {
                let finishing =
                    rows.finish(Codec::unpack(fields)?, Codec::unpack(format)?, Codec::unpack(tag)?);
                Execution::Rows(self.host.run(finishing).await?)
            }
        };
        Ok(Forwarded::Executed(execution.into()))
    }
}

/// 25006
fn cannot_forward() -> Error {
    Error::new(
        SqlState::READ_ONLY_SQL_TRANSACTION,
        "this node is a follower, and the statement needs the cluster's leader",
    )
    .with_detail("The transaction is read-only, or the leader runs another release.")
}
