//! The command loop of one connection.

mod constants;
mod dialect;
mod execute;
mod insert_id;
mod prepared;
mod session;
mod table_locks;

use crate::dialect::{Dialect, Session};
use crate::errors::syntax;
use crate::login::Handshake;
use crate::packet::{Channel, Reader};
use crate::results::{AUTOCOMMIT, IN_TRANSACTION, MORE_RESULTS, put_column};
use crate::sql::lexer::{Lexer, Token};
use crate::sql::variables::Context;
use crate::sql::{self, Command};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Host, TraceEvent};
use orrery_gateway::served::{ServedSession, quote_name, unless};
use orrery_gateway::{Gateway, Login};
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::future::poll_fn;
pub use table_locks::Lockers;

const COM_QUIT: u8 = 0x01;
const COM_INIT_DB: u8 = 0x02;
const COM_QUERY: u8 = 0x03;
const COM_FIELD_LIST: u8 = 0x04;
const COM_PROCESS_KILL: u8 = 0x0c;
const COM_PING: u8 = 0x0e;
const COM_CHANGE_USER: u8 = 0x11;
const COM_STMT_PREPARE: u8 = 0x16;
const COM_STMT_EXECUTE: u8 = 0x17;
const COM_STMT_SEND_LONG_DATA: u8 = 0x18;
const COM_STMT_CLOSE: u8 = 0x19;
const COM_STMT_RESET: u8 = 0x1a;
const COM_SET_OPTION: u8 = 0x1b;
const COM_RESET_CONNECTION: u8 = 0x1f;

/// How long a client may take to hear why its connection ends.
const FATAL_SEND_MICROS: u64 = 1_000_000;

/// Serves a client until it quits. An open transaction is rolled back. Errors: any other reason why the connection ended; the client was
/// told if possible.
pub async fn serve<G: Gateway>(gateway: G, dialect: Dialect, lockers: &Lockers) -> Result<()> {
    let (mut channel, mut timer) = (Channel::new(gateway), None);
    let conversation = async {
        let (handshake, login) = Handshake::perform(&mut channel).await?;
        let served = channel.transport.log_in(login.clone()).await?;
        timer = Some(served.host.timer());
        Connection {
            channel: &mut channel,
            state: State::new(&handshake),
            handshake,
            login,
            dialect,
            lockers,
            last_statement_id: 0,
            has_more: false,
            served,
        }
        .converse()
        .await
    };
    let Err(error) = conversation.await else { return Ok(()) };
    if !channel.is_torn {
        channel.output.error(&error);
        let too_late = async {
            match timer {
                Some(sleep) => sleep(FATAL_SEND_MICROS).await,
                // The server's timer for logins still runs.
                None => std::future::pending().await,
            }
            error.clone()
        };
        // The connection is ending, so a failed send cannot be reported.
        drop(unless(too_late, channel.flush()).await);
    }
    Err(error)
}

struct Connection<'a, G: Gateway> {
    channel: &'a mut Channel<G>,
    handshake: Handshake,
    /// Kept for USE: a session belongs to one database, and the rules for another may differ.
    login: Login,
    dialect: Dialect,
    lockers: &'a Lockers,
    state: State,
    /// It outlasts a reset, so that an old id never names a new statement.
    last_statement_id: u32,
    /// Another statement of the same query follows this one.
    has_more: bool,
    served: ServedSession<G::Host>,
}

/// What `COM_RESET_CONNECTION` forgets.
#[derive(Default)]
struct State {
    /// `autocommit` is off.
    is_manual: bool,
    last_insert_id: i64,
    warnings: Vec<(&'static str, Error)>,
    next_isolation: Option<&'static str>,
    next_access: Option<&'static str>,
    /// The statements that have set variables, by setting. In MySQL those outlast ROLLBACK and USE, so they are repeated then.
    settings: BTreeMap<String, String>,
    has_set_in_transaction: bool,
    statements: prepared::Statements,
    id_columns: insert_id::IdColumns,
    dialect: Session,
    /// Set while it has tables locked for writing.
    locker: Option<Lockers>,
    /// The last statement of MySQL's dialect was BEGIN.
    has_just_begun: bool,
}

impl State {
    fn new(handshake: &Handshake) -> State {
        State { dialect: Session::new(handshake.counts_found_rows), ..State::default() }
    }
}

/// The last packet of a successful statement's answer.
enum Done {
    Changed {
        row_count: u64,
        insert_id: i64,
    },
    Rows,
    /// The answer is complete.
    Answered,
}

impl Done {
    const OK: Done = Done::Changed { row_count: 0, insert_id: 0 };
}

impl<G: Gateway> Connection<'_, G> {
    async fn converse(mut self) -> Result<()> {
        self.conclude(Ok(Done::OK)).await?;
        loop {
            self.flush().await?;
            self.channel.output.sequence = 0;
            let packet = self.served.idle(self.channel.receive(crate::PACKET_BYTES_MAX)).await??;
            let mut reader = Reader(&packet);
            match reader.integer(1)? as u8 {
                COM_QUIT => return Box::pin(self.leave()).await,
                command => unless(self.served.given_up(), self.answer(command, reader)).await?,
            }
            self.has_more = false;
            self.served.finish_request();
        }
    }

    /// Errors: those that end the connection.
    async fn answer(&mut self, command: u8, mut reader: Reader<'_>) -> Result<()> {
        let outcome = match command {
            COM_QUERY => return self.query(reader.0).await,
            COM_STMT_EXECUTE => self.execute_prepared(reader).await,
            COM_STMT_PREPARE => Box::pin(self.prepare(reader.0)).await,
            COM_STMT_SEND_LONG_DATA => return self.state.statements.add_long_data(reader),
            COM_STMT_CLOSE => return self.state.statements.close(reader),
            COM_STMT_RESET => self.state.statements.reset(reader).map(|()| Done::OK),
            COM_PING => Ok(Done::OK),
            COM_INIT_DB => Box::pin(self.use_database(reader.terminated()?.to_owned())).await,
            COM_FIELD_LIST => Box::pin(self.list_fields(reader)).await,
            COM_PROCESS_KILL => Box::pin(self.kill(reader.integer(4)?, false)).await,
            COM_RESET_CONNECTION => Ok(Box::pin(self.reset()).await?),
            COM_CHANGE_USER => Ok(Box::pin(self.change_user(reader)).await?),
            COM_SET_OPTION => {
                self.handshake.allows_multiple_statements = reader.integer(2)? == 0;
                Ok(Done::Rows)
            }
            _ => Err(Error::unsupported(format!("command {command:#04x} of MySQL's protocol"))),
        };
        self.conclude(outcome).await
    }

    async fn query(&mut self, text: &[u8]) -> Result<()> {
        let mut lexer = Lexer::new(text);
        loop {
            let tokens = self.tokens(&mut lexer, text.len(), self.handshake.allows_multiple_statements);
            self.has_more = !lexer.is_at_end();
            let outcome = match tokens {
                Ok(tokens) => self.run_tokens(tokens, text, None).await,
                Err(error) => Err(error),
            };
            let is_last = outcome.is_err() || !self.has_more;
            self.conclude(outcome).await?;
            if is_last {
                return Ok(());
            }
            self.served.finish_request();
            self.flush().await?;
        }
    }

    /// The tokens of the next statement.
    fn tokens<'t>(
        &self,
        lexer: &mut Lexer<'t>,
        byte_count: usize,
        allows_more: bool,
    ) -> Result<Vec<Token<'t>>> {
        let tokens = self.served.session.off_thread(byte_count, || lexer.statement())?;
        if !allows_more && !lexer.is_at_end() {
            return Err(syntax("only one statement is allowed here"));
        }
        Ok(tokens)
    }

    /// `tokens` are a statement of `text`, and `params` those of a prepared statement.
    async fn run_tokens(
        &mut self,
        tokens: Vec<Token<'_>>,
        text: &[u8],
        params: Option<Vec<Datum>>,
    ) -> Result<Done> {
        // The tokens may take more memory than anything after them, so they are dropped before the statement runs.
        if self.dialect == Dialect::Mysql {
            let plan = Box::pin(self.translate(&tokens, text, params.as_deref().unwrap_or_default())).await?;
            drop(tokens);
            return Box::pin(self.run_plan(plan, params.is_some())).await;
        }
        let command = self.parse(&tokens, text.len())?;
        drop(tokens);
        self.run(command, params).await
    }

    fn parse(&self, tokens: &[Token<'_>], byte_count: usize) -> Result<Command> {
        self.served.session.off_thread(byte_count, || sql::parse(tokens, &self.context()))
    }

    /// Ends a statement's answer. An error undoes the statement (MYSQL2). Errors: those that end the connection.
    async fn conclude(&mut self, outcome: Result<Done>) -> Result<()> {
        let done = match outcome {
            Ok(done) => done,
            Err(error) => Box::pin(self.fail(error)).await?,
        };
        self.served.mark_statement()?;
        let (status, warning_count) = (self.status(), self.state.warnings.len() as u16);
        match done {
            Done::Changed { row_count, insert_id } => {
                self.channel.output.ok(row_count, insert_id as u64, status, warning_count)
            }
            Done::Rows => self.channel.output.eof(status, warning_count),
            Done::Answered => {}
        }
        Ok(())
    }

    async fn fail(&mut self, error: Error) -> Result<Done> {
        self.served.host.trace(TraceEvent::Failed(&error));
        if self.channel.is_torn
            || matches!(error.code(), SqlState::PROTOCOL_VIOLATION | SqlState::TRANSACTION_RESOLUTION_UNKNOWN)
        {
            return Err(error);
        }
        self.served.session.mailbox().end().map_or(Ok(()), Err)?;
        if self.served.session.is_in_implicit_block()
            || matches!(error.code(), SqlState::SERIALIZATION_FAILURE | SqlState::DEADLOCK_DETECTED)
        {
            self.served.roll_back().await?;
        } else if self.served.is_in_transaction() {
            self.served.undo_statement()?;
        }
        self.restore_settings().await?;
        self.served.take_notices();
        self.channel.output.error(&error);
        self.state.warnings = vec![("Error", error)];
        Ok(Done::Answered)
    }

    /// For the completion of names in the interactive client.
    async fn list_fields(&mut self, mut reader: Reader<'_>) -> Result<Done> {
        let sql = format!("SELECT * FROM {} LIMIT 0", quote_name(reader.terminated()?));
        if !reader.terminated()?.is_empty() {
            return Err(Error::unsupported("COM_FIELD_LIST with a pattern"));
        }
        self.served.admit(&sql).await?;
        for field in self.served.query(&sql, Vec::new()).await?.fields {
            self.channel.output.packet(|out| {
                put_column(out, &field);
                // No default value.
                out.push(0xfb);
            });
        }
        Ok(Done::Rows)
    }

    /// A session that is told to end does not wait for its client.
    async fn flush(&mut self) -> Result<()> {
        let mailbox = self.served.session.mailbox();
        unless(poll_fn(|context| mailbox.poll_end(context.waker())), self.channel.flush()).await
    }

    fn status(&self) -> u16 {
        let flags = [
            (self.served.is_in_transaction(), IN_TRANSACTION),
            (!self.state.is_manual, AUTOCOMMIT),
            (self.has_more, MORE_RESULTS),
        ];
        flags.iter().filter(|it| it.0).map(|it| it.1).sum()
    }

    fn context(&self) -> Context<'_> {
        Context {
            settings: self.served.session.settings().unwrap_or_default(),
            database: &self.login.database,
            connection_id: self.handshake.connection_id,
            autocommit: !self.state.is_manual,
            last_insert_id: self.state.last_insert_id,
            dialect: (self.dialect == Dialect::Mysql).then_some(&self.state.dialect),
            warnings: &self.state.warnings,
        }
    }
}
