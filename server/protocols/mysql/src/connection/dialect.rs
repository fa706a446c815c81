//! Runs what a statement of MySQL's dialect was translated to.

use super::{Connection, Done};
use crate::dialect::{self, Action, Continuation, Given, Plan, Script, Setting, Step};
use crate::sql::lexer::Token;
use crate::sql::{Assignment, Command, Translated};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::TaskRunner;
use orrery_gateway::Gateway;
use orrery_gateway::served::quote_name;
use orrery_types::datum::Datum;

/// How often a REPLACE may find that another session has taken its key.
const REPLACE_ATTEMPT_COUNT: usize = 1000;
/// How many rows a [`Step::Then`] gets at once.
const BATCH_ROW_COUNT: usize = 64;

/// What the steps of a script have done so far.
#[derive(Default)]
struct Tally {
    row_count: u64,
    generated_id: Option<i64>,
    /// The last id that was given, or whose row an upsert has changed.
    known_id: Option<i64>,
    /// Each open cursor has a name of its own.
    cursor_count: usize,
}

impl<G: Gateway> Connection<'_, G> {
    /// The catalog is read after admission, where a follower catches up.
    pub(super) async fn translate(
        &mut self,
        tokens: &[Token<'_>],
        text: &[u8],
        parameters: &[Datum],
    ) -> Result<Plan> {
        self.served.admit(text).await?;
        let catalog = self.served.host.run(self.served.session.catalog()).await?;
        let translate =
            || dialect::translate(tokens, parameters, &self.context(), &self.state.dialect, &catalog);
        let plan = self.served.session.off_thread(text.len(), translate)?;
        for sql in &plan.missing_collations {
            let hint = || {
                let statements = plan.missing_collations.join("; ");
                format!(
                    "MySQL's dialect needs its collations in the database. Have the owner run this through PostgreSQL's port: {statements}"
                )
            };
            self.served.query(sql, Vec::new()).await.map_err(|error| error.with_hint(hint()))?;
        }
        Ok(plan)
    }

    /// `is_binary` for a prepared statement.
    pub(super) async fn run_plan(&mut self, plan: Plan, is_binary: bool) -> Result<Done> {
        let has_just_begun = std::mem::take(&mut self.state.has_just_begun);
        let is_own_transaction = self.wait_for_lockers(&plan.used_tables, has_just_begun).await?;
        let done = match self.run_action(plan.action, is_binary).await {
            Err(error) if is_own_transaction => return self.served.roll_back().await.and(Err(error)),
            outcome => outcome?,
        };
        if is_own_transaction {
            self.served.commit().await?;
        }
        self.state.warnings.extend(plan.warnings.into_iter().map(|warning| ("Warning", warning)));
        if !self.state.dialect.locks.is_empty() {
            self.keep_locks(matches!(done, Done::Changed { row_count: 1.., .. })).await?;
        }
        Ok(done)
    }

    async fn run_action(&mut self, action: Action, is_binary: bool) -> Result<Done> {
        Ok(match action {
            Action::Common(command) => self.run_common(*command, is_binary).await?,
            Action::Script(script) => self.run_script(script).await?,
            Action::Set(settings) => self.apply(settings).await?,
            Action::Lock(locks) => self.lock(locks).await?,
            Action::CreateDatabase { name, may_exist } => {
                let sql = format!("CREATE DATABASE {}", quote_name(&name));
                match self
                    .run_sql(&Translated { sql, commits: true, ..Translated::default() }, None, None)
                    .await
                {
                    Err(error) if may_exist && error.code() == SqlState::DUPLICATE_DATABASE => Done::OK,
                    outcome => outcome?,
                }
            }
        })
    }

    async fn run_common(&mut self, command: Command, is_binary: bool) -> Result<Done> {
        let begins = matches!(&command, Command::Sql(statement) if statement.begins);
        if begins && !self.state.dialect.locks.is_empty() {
            self.lock(Vec::new()).await?;
        }
        let done = self.run(command, is_binary.then(Vec::new)).await?;
        self.state.has_just_begun = begins;
        Ok(done)
    }

    async fn run_script(&mut self, script: Script) -> Result<Done> {
        self.state.warnings.clear();
        if script.commits {
            self.served.commit().await?;
        }
        let is_own = script.commits || !self.served.is_in_transaction() && !self.state.is_manual;
        if !self.served.is_in_transaction() {
            self.begin().await?;
        }
        let mut tally = Tally::default();
        match self.run_steps(&script.steps, &mut tally).await {
            Err(error) if is_own => return self.served.roll_back().await.and(Err(error)),
            outcome => outcome?,
        }
        if is_own {
            self.served.commit().await?;
        }
        // They tell of the translation's statements, which the client has not written.
        self.served.take_notices();
        if let Some(waiting) = script.waiting_keys {
            self.state.dialect.waiting_keys = waiting;
        }
        self.state.last_insert_id = tally.generated_id.unwrap_or(self.state.last_insert_id);
        Ok(Done::Changed {
            row_count: tally.row_count,
            insert_id: tally.generated_id.or(tally.known_id).unwrap_or(0),
        })
    }

    async fn run_steps(&mut self, steps: &[Step], tally: &mut Tally) -> Result<()> {
        for step in steps {
            let counting = match step {
                Step::Run(sql) => {
                    self.rows(sql).await?;
                    continue;
                }
                Step::Replace { deletions, insert } => {
                    self.replace(deletions, insert, tally).await?;
                    continue;
                }
                Step::Then { query, next } => {
                    self.run_for_rows(query, &**next, tally).await?;
                    continue;
                }
                Step::Count(sql) => sql,
                Step::Choose { cases, otherwise } => {
                    let mut chosen = otherwise;
                    for case in cases {
                        if !self.rows(&case.probe).await?.is_empty() {
                            chosen = &case.sql;
                            break;
                        }
                    }
                    chosen
                }
            };
            self.count(counting, tally).await?;
        }
        Ok(())
    }

    /// Runs a [`Step::Then`]. The cursor does not see what the steps change.
    async fn run_for_rows(&mut self, query: &str, next: &Continuation, tally: &mut Tally) -> Result<()> {
        tally.cursor_count += 1;
        let cursor = format!("mysql_rows_{}", tally.cursor_count);
        self.rows(&format!("DECLARE {cursor} NO SCROLL CURSOR FOR {query}")).await?;
        let text = |value: Datum| if let Datum::Text(text) = value { Some(text.to_string()) } else { None };
        loop {
            let batch =
                self.served.query(&format!("FETCH {BATCH_ROW_COUNT} FROM {cursor}"), Vec::new()).await?.rows;
            let rows = Vec::from_iter(batch.into_iter().map(|row| Vec::from_iter(row.into_iter().map(text))));
            if !rows.is_empty() {
                Box::pin(self.run_steps(&next(&rows)?, tally)).await?;
            }
            if rows.len() < BATCH_ROW_COUNT {
                break;
            }
        }
        tally.cursor_count -= 1;
        self.rows(&format!("CLOSE {cursor}")).await.map(drop)
    }

    /// Runs a [`Step::Count`]. Returns its own count.
    async fn count(&mut self, sql: &str, tally: &mut Tally) -> Result<u64> {
        let values = self.rows(sql).await?;
        let integer = |place: usize| {
            if let Some(Datum::Int8(integer)) = values.get(place) { Some(*integer) } else { None }
        };
        let row_count = integer(0).unwrap_or(0).unsigned_abs();
        tally.row_count += row_count;
        tally.generated_id = tally.generated_id.or(integer(1));
        tally.known_id = integer(2).or(tally.known_id);
        Ok(row_count)
    }

    async fn replace(&mut self, deletions: &[String], insert: &str, tally: &mut Tally) -> Result<()> {
        for _ in 0..REPLACE_ATTEMPT_COUNT {
            for deletion in deletions {
                self.count(deletion, tally).await?;
            }
            if self.count(insert, tally).await? > 0 {
                return Ok(());
            }
        }
        Err(Error::new(SqlState::UNIQUE_VIOLATION, "REPLACE could not free the keys of its row"))
    }

    /// The values of all rows of a statement with a small result.
    pub(super) async fn rows(&mut self, sql: &str) -> Result<Vec<Datum>> {
        Ok(self.served.query_as_written(sql, Vec::new()).await?.rows.concat())
    }

    async fn apply(&mut self, settings: Vec<Setting>) -> Result<Done> {
        self.state.warnings.clear();
        for setting in settings {
            let (name, value) = match setting {
                Setting::User { name, query, like } => {
                    let value = self.rows(&query).await?.pop().unwrap_or(Datum::Null);
                    self.state.dialect.set_user_variable(name, &value, &like)?;
                    continue;
                }
                Setting::System { name, value: Given::Constant(value) } => (name, value),
                Setting::System { name, value: Given::Query(query) } => {
                    match self.rows(&query).await?.pop() {
                        Some(Datum::Text(value)) => (name, Some(value.to_string())),
                        _ => (name, None),
                    }
                }
            };
            if self.state.dialect.variable(&name).is_some() {
                self.state.dialect.set_variable(&name, value.as_deref())?;
            } else {
                let assignment = Assignment::new(&name, value, &self.context())?;
                self.set(vec![assignment]).await?;
            }
        }
        if self.state.dialect.checks_foreign_keys() {
            // As long as a key waits, the checks count as off.
            let added = self.add_waiting_keys().await;
            self.state
                .dialect
                .set_variable("foreign_key_checks", Some(if added.is_ok() { "1" } else { "0" }))?;
            added?;
        }
        Ok(Done::OK)
    }

    /// Each key has a transaction of its own, so that one whose table is missing does not take the others with it.
    pub(super) async fn add_waiting_keys(&mut self) -> Result<()> {
        if !self.state.dialect.waiting_keys.is_empty() && self.served.is_in_transaction() {
            return Err(Error::new(
                SqlState::ACTIVE_SQL_TRANSACTION,
                "the foreign keys that wait for foreign_key_checks cannot be created in a transaction",
            ));
        }
        let mut failure: Option<Error> = None;
        for key in std::mem::take(&mut self.state.dialect.waiting_keys) {
            let script =
                Script { steps: vec![Step::Run(key.statement())], commits: true, ..Script::default() };
            if let Err(error) = self.run_script(script).await {
                failure.get_or_insert(
                    error.with_hint(format!("This foreign key still waits: {}", key.statement())),
                );
                self.state.dialect.waiting_keys.push(key);
            }
        }
        failure.map_or(Ok(()), Err)
    }
}
