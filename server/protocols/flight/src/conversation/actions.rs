//! `DoAction`: prepared statements, transactions, and the end of the session.

use super::{Conversation, handle_of};
use crate::ipc_out::{schema_bytes, schema_of};
use crate::malformed;
use crate::protobuf::{Fields, Message};
use crate::result_types::Survey;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Field, Host, Kept, Prepared};
use orrery_types::datum::Datum;
use std::sync::Arc;

const STATEMENT_COUNT_MAX: usize = 4096;
/// About what a statement takes with its plan, and what each byte of its text adds.
const STATEMENT_BYTES: usize = 4 << 10;
const TREE_BYTES_PER_BYTE: usize = 32;
/// Of the enums `EndTransaction` and `CloseSessionResult.Status`.
const COMMIT: u64 = 1;
const ROLLBACK: u64 = 2;
const CLOSED: i64 = 1;

pub(super) struct Statement {
    pub(super) prepared: Arc<Prepared>,
    /// Those that were bound last, and their memory.
    pub(super) params: Vec<Datum>,
    pub(super) params_kept: Option<Kept>,
    _kept: Option<Kept>,
}

pub(super) fn list() -> Vec<Message> {
    [
        "CreatePreparedStatement",
        "ClosePreparedStatement",
        "BeginTransaction",
        "EndTransaction",
        "CloseSession",
    ]
    .map(|it| Message::new().bytes(1, it))
    .into()
}

impl<H: Host> Conversation<H> {
    pub(super) async fn act(&mut self, action: Fields<'_>) -> Result<Option<Message>> {
        let body = || action.unpack(2).map(|it| it.1);
        let result = match action.text(1)? {
            "CreatePreparedStatement" => {
                self.prepare(body()?).await?.packed_as("ActionCreatePreparedStatementResult")
            }
            "ClosePreparedStatement" => {
                self.statements.remove(&handle_of(body()?.bytes(1)));
                return Ok(None);
            }
            "BeginTransaction" => self.begin().await?.packed_as("ActionBeginTransactionResult"),
            "EndTransaction" => return self.end(body()?).await.map(|()| None),
            "CloseSession" => {
                self.is_closed = true;
                Message::new().integer(1, CLOSED)
            }
            other => return Err(Error::unsupported(format!("the action {other}"))),
        };
        Ok(Some(Message::new().bytes(1, result)))
    }

    /// Errors: 26000.
    pub(super) fn statement(&mut self, handle: &[u8]) -> Result<&mut Statement> {
        let unknown =
            || Error::new(SqlState::INVALID_SQL_STATEMENT_NAME, "the session has no such prepared statement");
        self.statements.get_mut(&handle_of(handle)).ok_or_else(unknown)
    }

    /// The schemas of a statement's rows and of its parameters.
    pub(super) async fn describe(&mut self, prepared: Arc<Prepared>) -> Result<(Vec<u8>, Vec<u8>)> {
        let description = self.served.declare(prepared).await?;
        let parameters: Vec<_> = description
            .parameters
            .iter()
            .zip(1..)
            .map(|(&ty, number)| Field { name: format!("${number}"), ty })
            .collect();
        Ok((
            schema_bytes(
                &Survey::new(&description.fields.unwrap_or_default(), self.options.result_types).schema(),
            )?,
            schema_bytes(&schema_of(&parameters))?,
        ))
    }

    async fn prepare(&mut self, request: Fields<'_>) -> Result<Message> {
        if self.statements.len() == STATEMENT_COUNT_MAX {
            return Err(Error::new(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                format!("a session may have {STATEMENT_COUNT_MAX} prepared statements"),
            ));
        }
        let prepared = self.parse(request).await?;
        let (rows, parameters) = self.describe(prepared.clone()).await?;
        let handle = self.new_handle();
        self.keep_statement(handle, prepared)?;
        Ok(Message::new().bytes(1, handle.to_be_bytes()).bytes(2, rows).bytes(3, parameters))
    }

    /// Errors: 53200.
    pub(super) fn keep_statement(&mut self, handle: u64, prepared: Arc<Prepared>) -> Result<()> {
        let kept = self.served.session.keep(STATEMENT_BYTES + TREE_BYTES_PER_BYTE * prepared.text().len())?;
        self.statements
            .insert(handle, Statement { prepared, params: Vec::new(), params_kept: None, _kept: kept });
        Ok(())
    }

    /// The engine's transaction begins with the first statement. Drivers begin the next one right after each commit, and would otherwise
    /// never be idle.
    async fn begin(&mut self) -> Result<Message> {
        // What a failed commit has left.
        if self.transaction.is_some() && self.upload.is_none() && self.served.session.is_in_implicit_block() {
            self.served.roll_back().await?;
            self.transaction = None;
        }
        self.check_transaction(&[])?;
        self.make_way("BEGIN").await?;
        let id = self.new_handle();
        self.transaction = Some(id);
        Ok(Message::new().bytes(1, id.to_be_bytes()))
    }

    /// After a failed commit the id names a failed transaction: a rollback succeeds, and another commit does not.
    async fn end(&mut self, request: Fields<'_>) -> Result<()> {
        self.check_transaction(request.bytes(1))?;
        self.make_way("").await?;
        match request.integer(2) {
            COMMIT => {
                if let Err(error) = self.served.commit().await {
                    self.fail_transaction();
                    return Err(error);
                }
            }
            ROLLBACK => self.served.roll_back().await?,
            _ => return Err(malformed("EndTransaction says neither commit nor rollback")),
        }
        self.transaction = None;
        Ok(())
    }

    /// Stands a failed block in for a transaction that the engine has ended.
    pub(super) fn fail_transaction(&mut self) {
        self.served.session.begin_implicit_block(self.served.host.now());
        self.served.session.fail_transaction();
    }

    /// See [`Conversation::begin`].
    pub(super) async fn begin_block(&mut self) -> Result<()> {
        if self.transaction.is_some() && !self.served.is_in_transaction() {
            self.served.query("BEGIN", Vec::new()).await?;
        }
        Ok(())
    }
}
