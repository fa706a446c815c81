//! A client that is in: what its session needs from the server, whatever the protocol.

use crate::best_effort::best_effort;
use crate::clients::Seat;
use crate::cluster::Ticket;
use crate::cluster::admin::Request;
use crate::cluster::forward::Route;
use crate::database::Database;
use crate::runner::Runner;
use crate::server::Server;
use orrery_base::task::BoxFuture;
use orrery_base::time::Micros;
use orrery_base::{Duty, Error, Result};
use orrery_engine::{DatabaseCommand, Host, Prepared, Session, Settings, Tag, Task, TaskRunner, TraceEvent};
use orrery_wire::CancelKey;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;

/// See the module.
pub(crate) struct Client {
    pub(crate) server: Arc<Server>,
    pub(crate) database: Arc<Database>,
    pub(crate) user: String,
    pub(crate) key: CancelKey,
    pub(crate) runner: Runner,
    /// Its turn to work, while it has one.
    pub(crate) permit: Option<OwnedSemaphorePermit>,
    /// On a node, while it is in a transaction.
    pub(crate) ticket: Option<Ticket>,
    /// On a node, unless the protocol has taken it and catches up by itself.
    pub(crate) route: Option<Box<Route>>,
    pub(crate) is_superuser: bool,
    pub(crate) limits: crate::tenants::Limits,
    /// Its role's VALID UNTIL had passed when it came in.
    pub(crate) has_expired: bool,
    /// As its session's last statement left it.
    pub(crate) max_staleness_ms: u64,
    /// The settings of its role and of its start-up message, which override the server's.
    pub(crate) own_settings: Vec<(String, String)>,
    /// Of which reload its session has the server's settings.
    pub(crate) reload_count: u64,
    pub(crate) tracer: Option<Box<crate::traces::SessionTracer>>,
    /// Dropped last: whoever waits for the seat to be free finds the database let go.
    pub(crate) _seat: Seat,
}

impl Client {
    /// A token stands in for the password, and expires with it. Errors: 28P01.
    pub(crate) fn refuse_if_expired(&self) -> Result<()> {
        if !self.has_expired || self.user == self.server.owner {
            return Ok(());
        }
        let message = format!("role \"{}\" is past its VALID UNTIL", self.user);
        Err(Error::new(orrery_base::SqlState::INVALID_PASSWORD, message))
    }

    /// Errors: 42501; 55000 without a cluster; those of the command.
    async fn alter_cluster(
        &mut self,
        caller: &orrery_types::catalog::Catalog,
        request: Request,
    ) -> Result<Tag> {
        if !caller.access.is_superuser(caller.viewer.current) {
            return Err(Error::denied("must be superuser to alter the cluster"));
        }
        let plain = || {
            Error::new(
                orrery_base::SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "this server is no node of a cluster",
            )
        };
        let node = self.server.cluster.clone().ok_or_else(plain)?;
        // A handover must not wait for the statement that asks for it.
        self.ticket = None;
        node.carry_out(request).await.map(|_| Tag { command: "ALTER CLUSTER", row_count: None, notice: None })
    }

    /// Waits for the cluster and for a turn, until the statement is cancelled or times out.
    async fn wait_in_line(&mut self, session: &Session, text: &[u8]) -> Result<()> {
        let Client { server, database, permit, .. } = self;
        let waiting = async {
            if server.cluster.is_some() {
                // CREATE DATABASE copies its template in an attached session, which a handover must not hold back.
                if !session.settings().is_some_and(|it| it.is_attached) {
                    self.ticket = Some(database.transactions.enter(&*server.platform).await);
                }
                if self.route.is_some() || !session.is_on_follower() {
                    server.databases.catch_up(database, self.max_staleness_ms).await?;
                }
            }
            *permit = server.admission.try_enter();
            // Those who wait for its locks may have all the turns.
            if permit.is_none() && !session.holds_advisory_locks() && !session.has_begun_transaction() {
                let limit = Duration::from_secs(server.loaded().config.admission_timeout_seconds);
                *permit = Some(server.admission.wait(&*server.platform, limit, self.is_superuser).await?);
            }
            Ok(())
        };
        let mut runner = database.runner();
        let interrupted = runner.run(session.queue(text));
        let outcome = tokio::select! {
            biased;
            error = interrupted => Err(error),
            admitted = waiting => admitted,
        };
        outcome.inspect_err(|_| self.release())
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.database.touch();
        // Its session has ended. The temporary files of its cursors would stay until the database's next statement.
        if let Some(task) = self.database.engine.tidy() {
            let mut runner = self.database.runner();
            self.server.platform.spawn(Box::pin(async move { runner.run(task).await }));
        }
        // If that fails, the next session that makes a temporary object drops them.
        if let Some(task) = self.database.engine.drop_orphaned_objects() {
            let mut runner = self.database.runner();
            self.server.platform.spawn(Box::pin(async move {
                best_effort("drop temporary objects", runner.run(task).await)
            }));
        }
    }
}

impl TaskRunner for Client {
    fn now(&self) -> Micros {
        self.server.platform.now()
    }

    fn run<T: Send>(&mut self, task: Task<T>) -> impl Future<Output = T> + Send {
        self.runner.run(task)
    }
}

impl Host for Client {
    fn sleep(&self, micros: u64) -> BoxFuture<'static, ()> {
        self.server.platform.sleep(Duration::from_micros(micros))
    }

    fn timer(&self) -> Box<dyn Fn(u64) -> BoxFuture<'static, ()> + Send + Sync> {
        let platform = self.server.platform.clone();
        Box::new(move |micros| platform.sleep(Duration::from_micros(micros)))
    }

    async fn admit(&mut self, session: &Session, text: &[u8]) -> Result<()> {
        let reload_count = self.server.reload_count.load(Ordering::Acquire);
        if std::mem::replace(&mut self.reload_count, reload_count) != reload_count {
            session.replace_defaults(
                &[self.server.loaded().config.session_settings(), self.own_settings.clone()].concat(),
            );
        }
        if self.server.cluster.is_none() {
            self.permit = self.server.admission.try_enter();
        }
        match self.permit {
            Some(_) => Ok(()),
            None => Box::pin(self.wait_in_line(session, text)).await,
        }
    }

    async fn pace(&mut self, session: &Session, statement: &Prepared) -> Result<()> {
        let now = self.now();
        // A transaction can always end, and so release its locks.
        if self.limits.are_idle(now) || statement.ends_block() && session.transaction_status().is_some() {
            return Ok(());
        }
        Box::pin(self.enforce_limits(now)).await
    }

    fn release(&mut self) {
        (self.permit, self.ticket) = (None, None);
    }

    fn manage<'a>(
        &'a mut self,
        session: &'a Session,
        command: &'a DatabaseCommand,
    ) -> BoxFuture<'a, Result<Tag>> {
        Box::pin(async move {
            let mut caller = self.runner.run(session.catalog()).await?;
            match *command {
                DatabaseCommand::TransferLeadership { to } => {
                    return self.alter_cluster(&caller, Request::Transfer(to)).await;
                }
                DatabaseCommand::RemoveNode { node } => {
                    return self.alter_cluster(&caller, Request::Remove(node)).await;
                }
                DatabaseCommand::Create { .. } if self.server.cluster.is_some() => {
                    let server = self.server.clone();
                    self.server
                        .platform
                        .to_its_end(async move { server.databases.allow_several(&caller).await })
                        .await?;
                    caller = self.runner.run(session.catalog()).await?;
                }
                _ => {}
            }
            let (server, command) = (self.server.clone(), command.clone());
            let work = async move { server.databases.run(&caller, &command, &server.clients).await };
            self.server.platform.to_its_end(work).await
        })
    }

    #[inline]
    fn trace(&mut self, event: TraceEvent<'_>) {
        if let Some(tracer) = &mut self.tracer {
            tracer.event(event);
        }
    }

    fn observe(&mut self, statement: &Prepared, begun: Micros, settings: &Settings, error: Option<&Error>) {
        if let Some(tracer) = &mut self.tracer {
            tracer.statement(Some(statement), begun, error);
            // An attached process sends its statements one by one.
            if settings.is_attached {
                tracer.event(TraceEvent::Answered { is_in_transaction: false });
            }
        }
        self.max_staleness_ms = settings.max_staleness_ms;
        self.runner.watch.iter_mut().for_each(|watch| watch.restart(settings.connection_check_ms));
        let (user, database) = (&self.user, &self.database.name);
        let micros = self.now().saturating_sub(begun);
        self.server.metrics.observe(statement, micros, error.is_some());
        self.limits.count_statement(micros, error.is_some());
        let duration_ms = micros / 1000;
        if settings.slow_statement_ms.is_some_and(|least| duration_ms >= least) {
            tracing::info!(
                user,
                database,
                duration_ms,
                statement = statement.normal_text(),
                "slow statement"
            );
        }
        // The messages of a user's own errors may quote values.
        if let Some(error) = error.filter(|error| !matches!(error.duty(), Duty::User | Duty::Retry)) {
            let (code, reason) = (error.code(), error.message());
            tracing::error!(user, database, %code, reason, statement = statement.normal_text(), "statement failed");
        }
    }
}
