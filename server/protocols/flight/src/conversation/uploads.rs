//! `DoPut`: updates, the parameters of prepared statements, and ingest (FLIGHT2).

use super::ingest::Target;
use super::queries::{COMMAND, Reply};
use super::{Conversation, Event};
use crate::ipc_in::Decoder;
use crate::malformed;
use crate::protobuf::{Fields, Message};
use orrery_arrow::item_of;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Execution, Host, Prepared};
use orrery_types::SqlType;
use orrery_types::columns::{Batch, datum_at};
use orrery_types::datum::Datum;
use std::sync::Arc;

pub(super) struct Upload {
    pub(super) call: u32,
    purpose: Purpose,
    decoder: Decoder,
    /// Rows changed, or bound.
    row_count: u64,
}

enum Purpose {
    /// The parameters of the query with this handle.
    Bind(Vec<u8>),
    /// The statement runs for each row; without parameters, once.
    Update(Arc<Prepared>),
    /// It becomes an update when its schema arrives.
    Ingest(Target),
}

impl<H: Host> Conversation<H> {
    pub(super) async fn begin_upload(&mut self, call: u32, first: Vec<u8>) -> Result<Option<Message>> {
        let purpose = match Fields(&first).message(1)?.unpack(COMMAND)? {
            // Some clients wait for this answer before they end their stream.
            ("CommandStatementUpdate", command) => {
                let prepared = self.parse(command).await?;
                self.replies.insert(call, Reply::default());
                return self.update(&prepared, Vec::new()).await.map(|it| Some(update_result(it)));
            }
            ("CommandPreparedStatementQuery", command) => {
                self.statement(command.bytes(1))?.params.clear();
                Purpose::Bind(command.bytes(1).to_vec())
            }
            ("CommandPreparedStatementUpdate", command) => {
                Purpose::Update(self.statement(command.bytes(1))?.prepared.clone())
            }
            ("CommandStatementIngest", command) => {
                // ADBC's driver names no transaction here, though its user has one open.
                command.all(6).try_for_each(|id| self.check_transaction(id))?;
                Purpose::Ingest(Target::parse(command)?)
            }
            (other, _) => return Err(Error::unsupported(other)),
        };
        self.make_way("").await?;
        self.continue_upload(
            Upload { call, purpose, decoder: Decoder::default(), row_count: 0 },
            Event::Message(first),
        )
        .await
    }

    pub(super) async fn continue_upload(
        &mut self,
        mut upload: Upload,
        event: Event,
    ) -> Result<Option<Message>> {
        let outcome = match event {
            Event::Message(bytes) => match self.receive(&mut upload, &bytes).await {
                Ok(()) => {
                    self.upload = Some(upload);
                    return Ok(None);
                }
                Err(error) => Err(error),
            },
            Event::Pull => self.finish(upload).await,
            Event::Close => Err(malformed("the upload was abandoned")),
        };
        self.settle(outcome).await
    }

    /// Ends work that is all or nothing: it commits or rolls back an implicit block, and fails the client's transaction at an error.
    pub(super) async fn settle<T>(&mut self, outcome: Result<T>) -> Result<T> {
        match (outcome.is_ok(), self.transaction) {
            (true, None) => self.served.commit().await?,
            (false, None) => self.served.roll_back().await?,
            (true, Some(_)) => {}
            (false, Some(_)) => self.served.session.fail_transaction(),
        }
        outcome
    }

    async fn receive(&mut self, upload: &mut Upload, bytes: &[u8]) -> Result<()> {
        upload.decoder.memory_limit_bytes = self.served.session.memory_limit_bytes();
        let lacked_schema = upload.decoder.schema.is_none();
        let batch =
            self.served.session.off_thread(bytes.len(), || upload.decoder.decode(Fields::new(bytes)?))?;
        let (types, now) = (&upload.decoder.types, self.served.host.now());
        match (&upload.purpose, &upload.decoder.schema, batch.filter(|_| !types.is_empty())) {
            (Purpose::Ingest(target), Some(schema), _) => {
                self.served.session.begin_implicit_block(now);
                upload.purpose = Purpose::Update(target.prepare(&mut self.served, schema, types).await?);
            }
            (Purpose::Update(prepared), _, Some(batch)) => {
                if types.len() != prepared.param_count() {
                    return Err(malformed(format!(
                        "the statement has {} parameters, and {} were sent",
                        prepared.param_count(),
                        types.len()
                    )));
                }
                self.served.session.begin_implicit_block(now);
                upload.row_count += self.update_each(prepared, types, batch).await?;
            }
            (Purpose::Bind(handle), _, Some(batch)) => {
                upload.row_count += batch.row_count as u64;
                if upload.row_count > 1 {
                    return Err(Error::unsupported("a query with more than one row of parameters"));
                }
                let kept = self.served.session.keep(bytes.len())?;
                let statement = self.statement(handle)?;
                (statement.params, statement.params_kept) = (row_of(&batch, types, 0)?, kept);
            }
            _ => {}
        }
        if lacked_schema { self.type_lists(upload).await } else { Ok(()) }
    }

    /// Asks the statement whether the stream's lists are arrays or JSON.
    async fn type_lists(&mut self, Upload { purpose, decoder, .. }: &mut Upload) -> Result<()> {
        let has_lists =
            decoder.schema.iter().flat_map(|it| it.fields()).any(|it| item_of(it.data_type()).is_some());
        let prepared = match purpose {
            Purpose::Update(prepared) if has_lists => prepared.clone(),
            Purpose::Bind(handle) if has_lists => self.statement(handle)?.prepared.clone(),
            _ => return Ok(()),
        };
        let described = self.served.declare(prepared).await?;
        decoder.expect(&described.parameters)
    }

    async fn finish(&mut self, upload: Upload) -> Result<Option<Message>> {
        Ok(Some(match upload.purpose {
            // A `DoPutPreparedStatementResult`: the handle stays.
            Purpose::Bind(handle) => Message::new().bytes(1, Message::new().bytes(1, handle)),
            Purpose::Update(prepared) if upload.decoder.types.is_empty() => {
                update_result(self.update(&prepared, Vec::new()).await?)
            }
            Purpose::Update(_) => update_result(upload.row_count),
            Purpose::Ingest(_) => return Err(malformed("the upload has no schema")),
        }))
    }

    async fn update_each(
        &mut self,
        prepared: &Arc<Prepared>,
        types: &[SqlType],
        batch: Batch,
    ) -> Result<u64> {
        let served = &mut self.served;
        let is_change = matches!(prepared.command(), Some("INSERT" | "UPDATE" | "DELETE"));
        if is_change && served.describe(prepared).await?.fields.is_none() {
            let begun = served.host.now();
            let outcome = served.execute_many(prepared, types.to_vec(), batch).await;
            return self.count(prepared, begun, outcome).await;
        }
        let (mut row_count, cancel_count) = (0, served.session.mailbox().cancel_count());
        for row in 0..batch.row_count {
            let mailbox = self.served.session.mailbox();
            // Each statement forgets a cancellation that came before it.
            if mailbox.cancel_count() != cancel_count || mailbox.end().is_some() {
                return Err(Error::new(SqlState::QUERY_CANCELED, "canceling statement due to user request"));
            }
            row_count += self.update(prepared, row_of(&batch, types, row)?).await?;
        }
        Ok(row_count)
    }

    async fn update(&mut self, prepared: &Arc<Prepared>, params: Vec<Datum>) -> Result<u64> {
        let begun = self.served.host.now();
        let outcome = self.served.execute(prepared, params).await;
        self.count(prepared, begun, outcome).await
    }

    /// Runs a statement to its end, and discards its rows.
    async fn count(
        &mut self,
        prepared: &Prepared,
        begun: u64,
        mut outcome: Result<Execution>,
    ) -> Result<u64> {
        let counted = loop {
            outcome = match outcome {
                Ok(Execution::Rows(rows)) => {
                    let next = self.served.host.run(rows.next_batch()).await;
                    next.map(|(rows, batch)| {
                        if batch.is_some() { Execution::Rows(rows) } else { Execution::Done(rows.tag()) }
                    })
                }
                Ok(Execution::Done(tag)) => break Ok(tag.row_count.unwrap_or(0)),
                Err(error) => break Err(error),
            };
        };
        self.served.observe(prepared, begun, counted.as_ref().err());
        counted
    }
}

fn row_of(batch: &Batch, types: &[SqlType], row: usize) -> Result<Vec<Datum>> {
    batch.columns.iter().zip(types).map(|(column, &ty)| datum_at(&**column, ty, row)).collect()
}

/// A `DoPutUpdateResult` in a `PutResult`.
fn update_result(row_count: u64) -> Message {
    Message::new().bytes(1, Message::new().integer(1, row_count as i64))
}
