//! The commands that change or replace the session: SET, USE, a reset, another user; and KILL.

use super::{Connection, Done, State};
use crate::errors::UNKNOWN_THREAD;
use crate::login::APPLICATION;
use crate::packet::Reader;
use crate::sql::{Assignment, literal};
use orrery_base::{Error, Result, SqlState};
use orrery_gateway::served::quote_name;
use orrery_gateway::{Gateway, Login};
use orrery_types::datum::Datum;

impl<G: Gateway> Connection<'_, G> {
    pub(super) async fn set(&mut self, assignments: Vec<Assignment>) -> Result<Done> {
        self.state.warnings.clear();
        self.served.admit("SET").await?;
        for assignment in assignments {
            match self.evaluate(assignment).await? {
                Assignment::Autocommit(is_on) => {
                    if is_on && self.state.is_manual {
                        self.served.commit().await?;
                    }
                    self.state.is_manual = !is_on;
                }
                Assignment::NextIsolation(_) | Assignment::NextAccess(_)
                    if self.served.is_in_transaction() =>
                {
                    return Err(in_transaction("SET TRANSACTION"));
                }
                Assignment::NextIsolation(level) => self.state.next_isolation = Some(level),
                Assignment::NextAccess(access) => self.state.next_access = Some(access),
                Assignment::Setting(name, value) => {
                    let sql = format!(
                        "SET {} TO {}",
                        quote_name(&name),
                        value.map_or("DEFAULT".to_owned(), |it| literal(&it))
                    );
                    self.served.query(&sql, Vec::new()).await?;
                    self.state.settings.insert(name, sql);
                    self.state.has_set_in_transaction |= self.served.is_in_transaction();
                }
                Assignment::Computed(..) | Assignment::Nothing => {}
            }
        }
        Ok(Done::OK)
    }

    /// Call it after what may have rolled a SET back.
    pub(super) async fn restore_settings(&mut self) -> Result<()> {
        if self.state.has_set_in_transaction {
            self.state.has_set_in_transaction = self.served.is_in_transaction();
            for sql in self.state.settings.values() {
                self.served.query(sql, Vec::new()).await?;
            }
        }
        Ok(())
    }

    /// Logs in to another database. After an error the session is the one that it was.
    pub(super) async fn use_database(&mut self, database: String) -> Result<Done> {
        self.state.warnings.clear();
        if database == self.login.database {
            return Ok(Done::OK);
        }
        if self.served.is_in_transaction() {
            return Err(in_transaction("USE"));
        }
        if self.dialect == crate::Dialect::Mysql {
            self.check_no_named_locks().await?;
        }
        self.leave().await?;
        let login = Login { database, ..self.login.clone() };
        let mut served = self.channel.transport.log_in(login.clone()).await?;
        // A client that has given up privileges must not get them back unasked.
        let role = self.served.session.current_role();
        let set_role =
            (role != served.session.current_role()).then(|| format!("SET ROLE {}", quote_name(&role)));
        for sql in self.state.settings.values().chain(&set_role) {
            served.query(sql, Vec::new()).await?;
        }
        self.state.statements = Default::default();
        (self.served, self.login) = (served, login);
        Ok(Done::OK)
    }

    /// Call it before the session is given up. A client may do so without turning `foreign_key_checks` on again.
    pub(super) async fn leave(&mut self) -> Result<()> {
        if self.state.dialect.waiting_keys.is_empty() {
            return Ok(());
        }
        self.served.admit("ALTER TABLE").await?;
        self.served.roll_back().await?;
        self.add_waiting_keys().await
    }

    pub(super) async fn reset(&mut self) -> Result<Done> {
        self.leave().await?;
        self.served.admit("DISCARD ALL").await?;
        self.served.roll_back().await?;
        self.served.query("DISCARD ALL", Vec::new()).await?;
        self.state = State::new(&self.handshake);
        Ok(Done::OK)
    }

    pub(super) async fn change_user(&mut self, reader: Reader<'_>) -> Result<Done> {
        self.leave().await?;
        self.login = self.served.idle(self.handshake.change_user(self.channel, reader)).await??;
        self.state = State::new(&self.handshake);
        self.served = self.channel.transport.log_in(self.login.clone()).await?;
        Ok(Done::OK)
    }

    pub(super) async fn kill(&mut self, connection_id: u64, only_query: bool) -> Result<Done> {
        let function = if only_query { "pg_cancel_backend" } else { "pg_terminate_backend" };
        let sql = format!(
            "SELECT {function}(pid) FROM pg_catalog.pg_stat_activity WHERE application_name = '{APPLICATION}{connection_id}'"
        );
        self.state.warnings.clear();
        self.served.admit(&sql).await?;
        match self.served.query(&sql, Vec::new()).await?.rows.is_empty() {
            true => Err(Error::new(UNKNOWN_THREAD, format!("unknown connection id {connection_id}"))),
            false => Ok(Done::OK),
        }
    }

    async fn evaluate(&mut self, assignment: Assignment) -> Result<Assignment> {
        let Assignment::Computed(name, sql) = assignment else { return Ok(assignment) };
        let value = match self
            .served
            .query_as_written(&format!("{sql} LIMIT 1"), Vec::new())
            .await?
            .rows
            .concat()
            .first()
        {
            Some(Datum::Text(value)) => Some(value.to_string()),
            _ => None,
        };
        Assignment::new(&name, value, &self.context())
    }
}

fn in_transaction(what: &str) -> Error {
    Error::new(SqlState::ACTIVE_SQL_TRANSACTION, format!("{what} cannot run inside a transaction"))
}
