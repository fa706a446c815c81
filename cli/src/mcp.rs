//! `orrery mcp`: the Model Context Protocol over standard input and output, a message a line.
//!
//! The database is opened for each call. So every call sees what is committed, and an idle assistant keeps no other
//! program from opening the file. Calls run in turn; a second thread reads, so that it hears a cancellation.

use orrery_server::assist::mcp::{self, Job, McpConfig, Message, Output, Step};
use orrery_server::assist::{IsCancelled, LimitedConnection, ScratchCopy};
use orrerydb::{Connection, Database, Error, Key, Options, Result, SqlState};
use serde_json::Value;
use std::io::{self, BufRead, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Weak};

/// With so many calls waiting, no further message is read.
const WAITING_COUNT_MAX: usize = 64;

/// Arguments of `mcp`.
#[derive(clap::Args, Clone, Debug, PartialEq, Eq)]
pub struct McpArguments {
    /// The database file; another process may have it open
    #[arg(value_name = "DB")]
    database: PathBuf,
    /// Offer the tool `execute`, which changes the database
    #[arg(long)]
    allow_writes: bool,
    /// Read with the privileges and policies of this role, and offer no trials
    #[arg(long, value_name = "NAME", conflicts_with = "allow_writes")]
    role: Option<String>,
    /// How long the statements of one call may take
    #[arg(long, value_name = "SECONDS", default_value_t = mcp::TIMEOUT_SECONDS)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=i64::from(mcp::TIMEOUT_SECONDS_MAX)))]
    timeout: u32,
}

struct Call {
    message: Message,
    job: Job,
    is_cancelled: Arc<AtomicBool>,
}

/// Serves until the input has ended and its calls are answered.
pub fn run(arguments: &McpArguments) -> Result<()> {
    let key = crate::keys::key_for(&arguments.database)?;
    // A wrong path, key or role is the user's to fix, not the model's.
    arguments.connect(&arguments.open(false, key)?)?;
    let config = McpConfig {
        allow_writes: arguments.allow_writes,
        allow_trials: arguments.role.is_none(),
        timeout_seconds: arguments.timeout,
        origins: Vec::new(),
    };
    let (sender, calls) = sync_channel(WAITING_COUNT_MAX);
    let reader = std::thread::spawn(move || read_messages(&config, &sender));
    for Call { message, job, is_cancelled } in calls {
        let is_cancelled: IsCancelled = Arc::new(move || is_cancelled.load(Ordering::Relaxed));
        let output = (!is_cancelled()).then(|| arguments.perform(&job, key, is_cancelled.clone()));
        if let Some(output) = output.filter(|_| !is_cancelled()) {
            send(&message.finish(output)).map_err(io_error)?;
        }
    }
    reader.join().map_err(|_| Error::internal("the reader panicked"))?.map_err(io_error)
}

fn read_messages(config: &McpConfig, calls: &SyncSender<Call>) -> io::Result<()> {
    let (mut input, mut unanswered) = (io::stdin().lock(), Vec::<(Value, Weak<AtomicBool>)>::new());
    loop {
        let mut line = Vec::new();
        if input.by_ref().take(mcp::MESSAGE_BYTES_MAX as u64 + 1).read_until(b'\n', &mut line)? == 0 {
            return Ok(());
        }
        if !line.ends_with(b"\n") {
            input.skip_until(b'\n')?;
        }
        unanswered.retain(|it| it.1.strong_count() > 0);
        match Message::parse(&line).map(|it| (it.step(config), it)) {
            Err(_) if line.trim_ascii().is_empty() => {}
            Ok((Step::Ignore, _)) => {}
            Ok((Step::Reply(reply), _)) | Err(reply) => send(&reply)?,
            Ok((Step::Cancel(id), _)) => {
                let flags = unanswered.iter().filter(|it| it.0 == id).filter_map(|it| it.1.upgrade());
                flags.for_each(|it| it.store(true, Ordering::Relaxed));
            }
            Ok((Step::Run(job), message)) => {
                let is_cancelled = Arc::default();
                unanswered.push((message.id.clone(), Arc::downgrade(&is_cancelled)));
                calls.send(Call { message, job, is_cancelled }).map_err(|_| io::ErrorKind::BrokenPipe)?;
            }
        }
    }
}

fn send(reply: &Value) -> io::Result<()> {
    let mut out = io::stdout().lock();
    writeln!(out, "{reply}").and_then(|()| out.flush())
}

fn io_error(error: io::Error) -> Error {
    Error::new(SqlState::IO_ERROR, error.to_string())
}

impl McpArguments {
    fn open(&self, may_write: bool, key: Option<&Key>) -> Result<Database> {
        let options = Options { create: false, ..Options::default() };
        match may_write {
            true => Database::open_with_key(&self.database, &options, key),
            false => Database::open_beside_writer(&self.database, &options, key),
        }
    }

    fn connect(&self, database: &Database) -> Result<Connection> {
        let mut connection = database.connect();
        self.role.iter().try_for_each(|it| connection.set("session_authorization", it))?;
        Ok(connection)
    }

    fn perform(&self, job: &Job, key: Option<&Key>, is_cancelled: IsCancelled) -> Result<Output> {
        match job {
            Job::Batch(batch) => {
                let database = self.open(batch.may_write, key)?;
                let connection = LimitedConnection::new(
                    self.connect(&database)?,
                    batch.may_write,
                    batch.limits,
                    is_cancelled,
                )?;
                connection.transaction(&batch.statements).map(Output::Batch)
            }
            Job::Trial(trial) => {
                let private = std::fs::Permissions::from_mode(0o700);
                let folder = tempfile::Builder::new()
                    .prefix("orrery-trial-")
                    .permissions(private)
                    .tempdir()
                    .map_err(io_error)?;
                let bytes = self.database.metadata().map_err(io_error)?.len();
                let copy = ScratchCopy::new(folder.path().to_owned(), bytes, |path, options| {
                    self.open(false, key)?.backup(path)?;
                    Database::open_with_key(path, options, key)
                })?;
                trial.run(copy, is_cancelled).map(Output::Trial)
            }
        }
    }
}
