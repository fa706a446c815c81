//! Answers the calls of an attached process: each maps to one method of the engine.

use crate::attach::{Call, Columns, Executed, Polled, Received, Source, encoded};
use crate::violation;
use orrery_base::codec::Stored;
use orrery_base::time::Micros;
use orrery_base::{Error, Result};
use orrery_cipher::{KeyChange, Secret};
use orrery_engine::subscription::Subscription;
use orrery_engine::{
    BackupSource, CopyIn, CopyOut, Execution, Host, Mailbox, Prepared, Request, Rows, Session, Task,
};

use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A poll waits no longer, so that the server notices when it should stop or the client has left.
const POLL_MICROS_MAX: Micros = 500_000;

/// What the calls of one session have left open.
#[derive(Default)]
pub struct Calls {
    open: BTreeMap<u64, (Operation, Option<OpenStatement>)>,
    count: u64,
}

impl Calls {
    /// Returns the value for [`super::write_answer`].
    pub async fn answer(
        &mut self,
        session: &Session,
        host: &mut impl Host,
        received: Received,
    ) -> Result<Vec<u8>> {
        let Received { is_cancelled, call } = received;
        let handle = self.count;
        self.count += 1;
        Callee { session, host, open: &mut self.open, handle, is_cancelled, statement: None }
            .answer(call)
            .await
    }

    /// Whether no open operation holds a snapshot or a transaction.
    pub fn holds_nothing(&self) -> bool {
        self.open.values().all(|(operation, _)| matches!(operation, Operation::Subscription(_)))
    }
}

/// An operation that stays open between calls.
enum Operation {
    Rows(Box<Rows>),
    CopyIn(Box<CopyIn>),
    CopyOut(Box<CopyOut>),
    Backup(BackupSource),
    Subscription(Subscription),
}

/// The statement that an open operation belongs to.
struct OpenStatement {
    prepared: Arc<Prepared>,
    begun: Micros,
    offset_chars: u32,
}

/// One call while it is answered.
struct Callee<'a, H> {
    session: &'a Session,
    host: &'a mut H,
    open: &'a mut BTreeMap<u64, (Operation, Option<OpenStatement>)>,
    /// The handle of the operation that the call leaves open.
    handle: u64,
    is_cancelled: bool,
    /// The statement that ends with it.
    statement: Option<OpenStatement>,
}

impl<H: Host> Callee<'_, H> {
    async fn answer(mut self, call: Call) -> Result<Vec<u8>> {
        let answer = self.dispatch(call).await;
        let offset_chars = self.statement.as_ref().map_or(0, |it| it.offset_chars);
        self.observe(answer.as_ref().err());
        answer.map_err(|error| error.shifted(offset_chars))
    }

    async fn dispatch(&mut self, call: Call) -> Result<Vec<u8>> {
        let session = self.session;
        match call {
            Call::Execute { statement, params } => {
                self.execute(&statement, params.datums()?).await.map(encoded)
            }
            Call::ExecuteMany { statement, params } => {
                let (prepared, batch) = (self.begin(&statement)?, params.batch()?);
                match self.run(session.execute_many(&prepared, params.types()?, batch)).await? {
                    Execution::Done(tag) => Ok(encoded(tag)),
                    Execution::Rows(_) => {
                        Err(Error::internal("a statement over many rows of parameters gave rows"))
                    }
                }
            }
            Call::DescribeStatement { statement } => {
                self.run(session.describe_statement(&prepare(session, &statement)?)).await.map(encoded)
            }
            Call::DescribeTables => self.run(session.describe()).await.map(encoded),
            Call::SchemaScript => self.run(session.schema_script()).await.map(encoded),
            Call::CopyIn { statement } => {
                let prepared = self.begin(&statement)?;
                let copy = self.run(session.copy_in(&prepared)).await?;
                Ok(encoded(self.keep(Operation::CopyIn(copy.into()))))
            }
            Call::CopyOut { statement } => {
                let prepared = self.begin(&statement)?;
                let copy = self.run(session.copy_out(&prepared)).await?;
                let tag = copy.tag();
                Ok(encoded((self.keep(Operation::CopyOut(copy.into())), tag)))
            }
            Call::AddKey { name, secret, is_passphrase, salt } => {
                let change = KeyChange::Add { name, secret: Secret::new(secret, is_passphrase), salt };
                self.run(session.database().change_keys(change)).await.map(encoded)
            }
            Call::RemoveKey { name } => {
                self.run(session.database().change_keys(KeyChange::Remove { name })).await.map(encoded)
            }
            Call::RotateKey => self.run(session.database().change_keys(KeyChange::Rotate)).await.map(encoded),
            Call::Backup => {
                let source = self.run(session.database().backup_source()).await?;
                Ok(encoded(self.keep(Operation::Backup(source))))
            }
            Call::Next { handle } => self.next(handle).await,
            Call::Write { handle, bytes } => {
                let Operation::CopyIn(copy) = self.resume(handle)? else {
                    return Err(violation("no COPY FROM has this handle"));
                };
                let copy = self.run(copy.write(bytes)).await?;
                self.keep(Operation::CopyIn(copy.into()));
                Ok(Vec::new())
            }
            Call::Close { handles } => {
                self.close(handles).await;
                Ok(Vec::new())
            }
            Call::SaveSettings => session.save_settings().map(encoded),
            Call::RestoreSettings { saved } => session.restore_settings(&saved).map(encoded),
            Call::Subscribe { options } => {
                let options =
                    Stored::from_bytes(&options).ok_or_else(|| violation("invalid options of a stream"))?;
                self.run(session.subscribe(options)).await.map(|it| self.keep_subscription(it))
            }
            Call::LiveQuery { statement, params } => Ok(self.keep_subscription(
                session.subscribe_to_query(&prepare(session, &statement)?, params.datums()?),
            )),
            Call::Poll { handle, wait_micros } => self.poll(handle, wait_micros).await.map(encoded),
            Call::TakeNotices => Ok(encoded(session.take_notices())),
            Call::FailTransaction => {
                session.fail_transaction();
                Ok(Vec::new())
            }
        }
    }

    async fn execute(&mut self, statement: &Source, params: Vec<Datum>) -> Result<Executed> {
        let prepared = self.begin(statement)?;
        let request = Request { is_cancelled: self.is_cancelled, ..Request::new(&prepared, params) };
        let rows = match self.session.run(self.host, request).await?.into_execution() {
            Execution::Done(tag) => return Ok(Executed::Done { tag }),
            Execution::Rows(rows) => rows,
        };
        let (fields, format, tag) = (rows.fields().to_vec(), rows.format(), rows.tag());
        if !rows.is_one_row_at_hand() {
            return Ok(Executed::Rows {
                fields,
                format,
                tag,
                handle: self.keep(Operation::Rows(rows.into())),
            });
        }
        let (_, batch) = self.run(rows.next_batch()).await?;
        let values = batch.map(|batch| {
            batch
                .columns
                .iter()
                .zip(&fields)
                .map(|(column, field)| datum_at(&**column, field.ty, 0))
                .collect::<Result<_>>()
        });
        Ok(Executed::Row { values: values.transpose()?, fields, format })
    }

    async fn next(&mut self, handle: u64) -> Result<Vec<u8>> {
        let (answer, rest) = match self.resume(handle)? {
            Operation::Rows(rows) => {
                let (rows, batch) = self.run(rows.next_batch()).await?;
                let types = rows.fields().iter().map(|field| field.ty).collect();
                let columns = batch.as_ref().map(|batch| Columns::of(batch, types)).transpose()?;
                (encoded((columns, rows.tag())), batch.map(|_| Operation::Rows(rows.into())))
            }
            Operation::CopyIn(copy) => (encoded(self.run(copy.finish()).await?), None),
            Operation::CopyOut(copy) => {
                let (copy, data) = self.run(copy.next()).await?;
                let (tag, rest) = (copy.tag(), data.is_some().then(|| Operation::CopyOut(copy.into())));
                (encoded((data.map(|data| data.bytes), tag)), rest)
            }
            Operation::Subscription(_) => return Err(violation("a subscription must be polled")),
            Operation::Backup(source) => {
                let (chunk, rest) = self.run(source.next()).await?.unzip();
                (encoded(chunk), rest.map(Operation::Backup))
            }
        };
        if let Some(rest) = rest {
            self.keep(rest);
        }
        Ok(answer)
    }

    fn keep_subscription(&mut self, subscription: Subscription) -> Vec<u8> {
        encoded((subscription.start.clone(), self.keep(Operation::Subscription(subscription))))
    }

    async fn poll(&mut self, handle: u64, wait_micros: Micros) -> Result<Polled> {
        let Some((Operation::Subscription(subscription), _)) = self.open.get(&handle) else {
            return Err(violation("no subscription has this handle"));
        };
        if self.session.mailbox().is_draining() {
            return Err(Mailbox::shutdown());
        }
        // The client repeats an interrupt that is still meant.
        self.session.cancel_handle().reset();
        let next = subscription.next(Some(self.host.now() + wait_micros.min(POLL_MICROS_MAX)));
        Polled::new(self.run(next).await?, self.session.format())
    }

    async fn close(&mut self, handles: Vec<u64>) {
        for handle in handles {
            drop(self.resume(handle));
            self.observe(None);
        }
        // A sort or join that was not read to its end leaves temporary files.
        if let Some(task) = self.session.database().tidy() {
            self.host.run(task).await;
        }
    }

    fn begin(&mut self, statement: &Source) -> Result<Arc<Prepared>> {
        let prepared = prepare(self.session, statement)?;
        let (begun, offset_chars) = (self.host.now(), statement.offset_chars);
        self.statement = Some(OpenStatement { prepared: prepared.clone(), begun, offset_chars });
        Ok(prepared)
    }

    fn keep(&mut self, operation: Operation) -> u64 {
        self.open.insert(self.handle, (operation, self.statement.take()));
        self.handle
    }

    fn resume(&mut self, handle: u64) -> Result<Operation> {
        let (operation, statement) =
            self.open.remove(&handle).ok_or_else(|| violation("nothing has this handle"))?;
        (self.handle, self.statement) = (handle, statement);
        Ok(operation)
    }

    fn observe(&mut self, error: Option<&Error>) {
        if let Some(OpenStatement { prepared, begun, .. }) = self.statement.take() {
            self.host.observe(&prepared, begun, &self.session.settings().unwrap_or_default(), error);
        }
    }

    async fn run<T: Send>(&mut self, task: Task<T>) -> T {
        if self.is_cancelled {
            self.session.mailbox().cancel();
        }
        self.host.run(task).await
    }
}

fn prepare(session: &Session, source: &Source) -> Result<Arc<Prepared>> {
    let prepared = session.prepare(&source.text)?;
    match source.as_of_micros {
        Some(micros) => prepared.as_of(micros).map(Arc::new),
        None => Ok(prepared),
    }
}
