//! LISTEN and NOTIFY. Both take effect when their transaction commits, and not at all if it rolls back.
//!
//! All listeners receive notifications in the same order, and those of one transaction together.
//! Notifications are not written to the WAL: a crash loses the undelivered ones, along with the sessions that
//! listened.

use crate::state::activity::SessionActivity;
use crate::state::mailbox::{Mailbox, Notification};
use orrery_base::governor::out_of_memory;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState, limits};
use orrery_exec::MemoryQuota;
use orrery_parse::ast::ChannelCommand;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

/// As in PostgreSQL.
const PAYLOAD_BYTES_MAX: usize = 7999;

/// What a transaction's notifications may take if its user has no limit.
const PENDING_BYTES_MAX: usize = 1 << 30;

/// The listeners of a database, by channel and session id.
#[derive(Default)]
pub(crate) struct Listeners(Mutex<ByChannel>);

type ByChannel = BTreeMap<(String, u64), Arc<Mailbox>>;

/// One session's subscriptions and pending notifications.
#[derive(Default)]
pub(crate) struct Channels {
    listeners: Arc<Listeners>,
    session: Arc<SessionActivity>,
    /// The commands that take effect at commit.
    pending: Mutex<Vec<Pending>>,
    listened: Mutex<BTreeSet<String>>,
}

struct Pending {
    command: ChannelCommand,
    /// The memory of this command and of all before it.
    total_bytes: usize,
}

impl Channels {
    pub(crate) fn new(listeners: Arc<Listeners>, session: Arc<SessionActivity>) -> Self {
        Channels { listeners, session, ..Channels::default() }
    }

    /// Queues a command until its transaction commits. Errors: 22023, 53200.
    pub(crate) fn push(&self, command: ChannelCommand, quota: Option<&MemoryQuota>) -> Result<()> {
        let mut bytes = size_of::<Pending>() + limits::IDENTIFIER_BYTES_MAX;
        let invalid = |message| Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        if let ChannelCommand::Notify { channel, payload } = &command {
            bytes += payload.len();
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
        let mut pending = lock(&self.pending);
        // A trigger often sends one notification for each row, which is delivered once.
        if pending.last().is_some_and(|last| last.command == command) {
            return Ok(());
        }
        let total_bytes = pending.last().map_or(0, |last| last.total_bytes) + bytes;
        let limit = quota.and_then(MemoryQuota::user_limit_bytes).unwrap_or(PENDING_BYTES_MAX);
        if total_bytes > limit {
            return Err(out_of_memory().with_detail(format!(
                "The notifications of this transaction would take more than {} MiB.",
                limit >> 20
            )));
        }
        pending.push(Pending { command, total_bytes });
        Ok(())
    }

    /// Returns a position for [`Channels::roll_back_to`].
    pub(crate) fn mark(&self) -> usize {
        lock(&self.pending).len()
    }

    pub(crate) fn roll_back_to(&self, mark: usize) {
        lock(&self.pending).truncate(mark);
    }

    /// Applies the queued commands after a commit. Duplicate notifications are sent once.
    pub(crate) fn commit(&self) {
        let pending = std::mem::take(&mut *lock(&self.pending));
        if pending.is_empty() {
            return;
        }
        let mut listeners = lock(&self.listeners.0);
        pending.iter().for_each(|Pending { command, .. }| self.subscribe(&mut listeners, command));
        let mut sent = BTreeSet::new();
        for Pending { command, .. } in &pending {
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

    /// Cancels all of the session's subscriptions.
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
