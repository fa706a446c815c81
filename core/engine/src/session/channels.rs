//! LISTEN and NOTIFY. Both take effect when their transaction has committed, and not at all when it is rolled back.
//!
//! All listeners get notifications in one order, those of one transaction together. They are not logged: a crash loses those under way,
//! with the sessions that listened.

use crate::observe::system_views::SessionFacts;
use crate::session::mailbox::{Mailbox, Notification};
use crate::session::sequences::StatementEnvironment;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState, limits};
use orrery_exec::Signals;
use orrery_expr::functions::Signal;
use orrery_parse::ast::ChannelCommand;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

/// As in PostgreSQL.
const PAYLOAD_BYTES_MAX: usize = 7999;

/// Who listens, by channel and session.
#[derive(Default)]
pub(crate) struct Listeners(Mutex<ByChannel>);

type ByChannel = BTreeMap<(String, u64), Arc<Mailbox>>;

/// A session's part.
#[derive(Default)]
pub(crate) struct Channels {
    listeners: Arc<Listeners>,
    session: Arc<SessionFacts>,
    /// What waits for the end of the transaction.
    pending: Mutex<Vec<ChannelCommand>>,
    listened: Mutex<BTreeSet<String>>,
}

impl Channels {
    pub(crate) fn new(listeners: Arc<Listeners>, session: Arc<SessionFacts>) -> Self {
        Channels { listeners, session, ..Channels::default() }
    }

    /// Notes a command of the transaction. Errors: 22023.
    pub(crate) fn push(&self, command: ChannelCommand) -> Result<()> {
        let invalid = |message| Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        if let ChannelCommand::Notify { channel, payload } = &command {
            if channel.is_empty() {
                return invalid("channel name cannot be empty");
            }
            if channel.len() > limits::IDENTIFIER_BYTES_MAX {
                return invalid("channel name too long");
            }
            if payload.len() > PAYLOAD_BYTES_MAX {
                return invalid("payload string too long");
            }
        }
        lock(&self.pending).push(command);
        Ok(())
    }

    /// What [`Channels::roll_back_to`] goes back to.
    pub(crate) fn mark(&self) -> usize {
        lock(&self.pending).len()
    }

    pub(crate) fn roll_back_to(&self, mark: usize) {
        lock(&self.pending).truncate(mark);
    }

    /// The transaction has committed. Of equal notifications one is sent.
    pub(crate) fn commit(&self) {
        let pending = std::mem::take(&mut *lock(&self.pending));
        if pending.is_empty() {
            return;
        }
        let mut listeners = lock(&self.listeners.0);
        pending.iter().for_each(|command| self.subscribe(&mut listeners, command));
        let mut sent = BTreeSet::new();
        for command in &pending {
            let ChannelCommand::Notify { channel, payload } = command else { continue };
            if sent.insert((channel, payload)) {
                let of_channel = (channel.clone(), 0)..=(channel.clone(), u64::MAX);
                let (sender, channel, payload) = (self.session.id, channel.clone(), payload.clone());
                let notification = Arc::new(Notification { sender, channel, payload });
                listeners.range(of_channel).for_each(|(_, mailbox)| mailbox.deliver(&notification));
            }
        }
    }

    /// The channels that the session listens to.
    pub(crate) fn listened(&self) -> BTreeSet<String> {
        lock(&self.listened).clone()
    }

    /// The session listens no more.
    pub(crate) fn end(&self) {
        self.subscribe(&mut lock(&self.listeners.0), &ChannelCommand::Unlisten(None));
    }

    fn subscribe(&self, listeners: &mut ByChannel, command: &ChannelCommand) {
        let mut listened = lock(&self.listened);
        let left = match command {
            ChannelCommand::Listen(channel) => {
                listeners.insert((channel.clone(), self.session.id), self.session.mailbox.clone());
                listened.insert(channel.clone());
                return;
            }
            ChannelCommand::Unlisten(Some(channel)) => listened.take(channel).into_iter().collect(),
            ChannelCommand::Unlisten(None) => std::mem::take(&mut *listened),
            ChannelCommand::Notify { .. } => return,
        };
        for channel in left {
            listeners.remove(&(channel, self.session.id));
        }
    }
}

impl Signals for StatementEnvironment {
    fn signal(&self, signal: &Signal) -> Result<bool> {
        let (id, send): (i32, fn(&Mailbox)) = match signal.clone() {
            Signal::Notify { channel, payload } => {
                return self.channels.push(ChannelCommand::Notify { channel, payload }).map(|()| true);
            }
            Signal::Cancel(id) => (id, Mailbox::cancel),
            Signal::Terminate(_) if !self.settings.is_served => {
                return Err(Error::unsupported("pg_terminate_backend without a server"));
            }
            Signal::Terminate(id) => (id, Mailbox::terminate),
        };
        let sessions = self.db.sessions.list();
        let Some(session) = sessions.iter().find(|it| id > 0 && it.id == id as u64) else { return Ok(false) };
        let (access, own) = (&self.catalog.access, self.catalog.viewer.current);
        let theirs = lock(&session.doing).login.as_ref().and_then(|login| login.role(access));
        let is_peer = theirs.is_some_and(|role| !access.is_superuser(role) && access.is_member(own, role));
        if !is_peer && !access.is_superuser(own) {
            return Err(Error::denied(
                "must be a superuser, or a member of the role whose session is signalled",
            ));
        }
        send(&session.mailbox);
        Ok(true)
    }
}
