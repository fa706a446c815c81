//! A session's task, and the way of calls to it. The task ends when the last connection that has used it is gone.

use crate::cluster::forward::forwarding_session;
use crate::host::Client;
use orrery_base::{Error, Result};
use orrery_engine::{Mailbox, Session};
use orrery_flight::grpc::Method;
use orrery_flight::protobuf::Message;
use orrery_flight::{CallOptions, Conversation, Event, Suspended};
use orrery_gateway::served::unless;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{OwnedMutexGuard, mpsc, oneshot};

/// Drivers cancel a call to drop the rest of its result. Cancelling its statement at once would fail their transaction.
const CANCEL_DELAY: Duration = Duration::from_secs(1);

/// Where a task leaves its conversation for the next one. The task holds the lock until it ends.
pub(super) type Heritage = OwnedMutexGuard<Option<Suspended>>;

#[derive(Clone)]
pub(super) struct Handle {
    /// Each call has at most two jobs here.
    jobs: mpsc::UnboundedSender<Job>,
    pub(super) facts: Arc<Facts>,
}

/// It does not keep the task running.
#[derive(Clone)]
pub(super) struct WeakHandle {
    jobs: mpsc::WeakUnboundedSender<Job>,
    facts: Arc<Facts>,
}

pub(super) struct Facts {
    /// That of its conversation.
    pub(super) id: u64,
    pub(super) database: String,
    /// A hash of the credentials with which it has logged in.
    pub(super) credentials: String,
    last_call: AtomicU32,
    why_ended: OnceLock<Error>,
}

struct Job {
    call: u32,
    method: Method,
    options: CallOptions,
    event: Event,
    reply: oneshot::Sender<Result<Option<Message>>>,
}

/// A call's way to its session.
pub(super) struct Call {
    id: u32,
    pub(super) method: Method,
    pub(super) options: CallOptions,
    pub(super) session: Handle,
}

impl Handle {
    /// Starts a task, which goes on with the conversation in `heritage` if there is one. Errors: those of [`Conversation::resume`].
    pub(super) fn start(
        (session, client): (Session, Client),
        credentials: String,
        mut heritage: Option<Heritage>,
    ) -> Result<Handle> {
        let platform = client.server.platform.clone();
        let mailbox = session.mailbox().clone();
        let id = u64::from_le_bytes(platform.random());
        let database = client.database.name.to_string();
        let cluster = client.server.cluster.as_ref().map(Arc::downgrade);
        let served = forwarding_session((session, client));
        let mut conversation = match heritage.as_deref().and_then(Option::as_ref) {
            Some(suspended) => Conversation::resume(served, id, suspended)?,
            None => Conversation::new(served, id),
        };
        conversation.locations = Box::new(move |node| cluster.as_ref()?.upgrade()?.flight_uri_of(node));
        heritage.iter_mut().for_each(|left| **left = None);
        let facts = Arc::new(Facts {
            id,
            database,
            credentials,
            last_call: AtomicU32::new(0),
            why_ended: OnceLock::new(),
        });
        let (jobs, mut queue) = mpsc::unbounded_channel::<Job>();
        let handle = Handle { jobs, facts: facts.clone() };
        let spawner = platform.clone();
        spawner.spawn(Box::pin(async move {
            while !conversation.is_closed() {
                let mut job = match conversation.idle(queue.recv()).await {
                    Ok(Some(job)) if job.reply.is_closed() => continue,
                    Ok(Some(job)) => job,
                    Ok(None) => {
                        if let Some(left) = &mut heritage {
                            **left = Box::pin(conversation.suspend()).await;
                        }
                        return;
                    }
                    Err(error) => return drop(facts.why_ended.set(error)),
                };
                let cancel_if_abandoned = async {
                    job.reply.closed().await;
                    loop {
                        platform.sleep(CANCEL_DELAY).await;
                        mailbox.cancel();
                    }
                };
                conversation.options = job.options;
                let outcome =
                    unless(cancel_if_abandoned, Box::pin(conversation.step(job.call, job.method, job.event)))
                        .await;
                // The send fails only if the client has left.
                drop(job.reply.send(outcome));
            }
        }));
        Ok(handle)
    }

    pub(super) fn has_ended(&self) -> bool {
        self.jobs.is_closed()
    }

    pub(super) fn downgrade(&self) -> WeakHandle {
        WeakHandle { jobs: self.jobs.downgrade(), facts: self.facts.clone() }
    }

    pub(super) fn call(self, method: Method, options: CallOptions) -> Call {
        Call { id: self.facts.last_call.fetch_add(1, Ordering::Relaxed), method, options, session: self }
    }
}

impl WeakHandle {
    /// `None` if the task has ended, or is about to.
    pub(super) fn upgrade(&self) -> Option<Handle> {
        Some(Handle { jobs: self.jobs.upgrade()?, facts: self.facts.clone() })
            .filter(|handle| !handle.has_ended())
    }
}

impl Call {
    pub(super) async fn step(&self, event: Event) -> Result<Option<Message>> {
        let ended = || self.session.facts.why_ended.get().cloned().unwrap_or_else(Mailbox::shutdown);
        self.send(event).await.unwrap_or_else(|_| Err(ended()))
    }

    /// Dropping the receiver abandons the event.
    pub(super) fn send(&self, event: Event) -> oneshot::Receiver<Result<Option<Message>>> {
        let (reply, answer) = oneshot::channel();
        let job = Job { call: self.id, method: self.method, options: self.options, event, reply };
        // If the session has ended, the receiver says so.
        drop(self.session.jobs.send(job));
        answer
    }
}
