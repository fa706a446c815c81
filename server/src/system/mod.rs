//! The server as a process of a Unix system: tokio, sockets, a directory, signals, a log on standard error.

pub mod archive;
mod directory;
mod sockets;

use crate::config::{Config, LogFormat, invalid};
use crate::http::Token;
use crate::platform::{Listener, Platform, Stream};
use crate::server::{Protocol, Server};
use directory::Directory;
use orrery_base::task::BoxFuture;
use orrery_base::time::Micros;
use orrery_base::{Error, Result};
use orrery_drivers::Driver;
use ring::rand::{SecureRandom, SystemRandom};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use sockets::{Tcp, Unix};
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// The port in the socket's name where there is no TCP.
const DEFAULT_PORT: u16 = 5432;
/// As a main thread has it: statements nest as deeply here as in the shell.
const STACK_BYTES: usize = 8 << 20;
/// Threads that may block beside those of active sessions: housekeeping, logins.
const SPARE_THREAD_COUNT: usize = 512;
/// Descriptors that connections leave to the files of databases.
const SPARE_DESCRIPTOR_COUNT: u64 = 768;

/// Serves until SIGINT or SIGTERM; a second one ends the draining. Takes over the process's log, panics and limit on descriptors.
/// Errors: what kept it from starting, or from closing cleanly.
pub fn run(mut config: Config) -> Result<()> {
    config.check()?;
    start_log(&config)?;
    config.max_connections = raise_descriptor_limit(config.max_connections);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_name("orrery-worker")
        .thread_stack_size(STACK_BYTES)
        .max_blocking_threads(config.max_active + SPARE_THREAD_COUNT)
        .build();
    runtime.map_err(failed("start the runtime"))?.block_on(serve(config))
}

async fn serve(mut config: Config) -> Result<()> {
    let listen_for = |kind| signal(kind).map_err(failed("listen for signals"));
    let (mut interrupt, mut terminate) =
        (listen_for(SignalKind::interrupt())?, listen_for(SignalKind::terminate())?);
    let mut next_signal = async || {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    };
    let data =
        config.data.as_ref().ok_or_else(|| invalid("no directory for the databases: give --data DIR"))?;
    let directory = Directory::lock(data)?;
    let tcp = config.listen.iter().map(|address| Tcp::bind(address)).collect::<Result<Vec<_>>>()?;
    let port = tcp.first().map_or(DEFAULT_PORT, |first| first.address.port());
    let folder = std::path::absolute(&config.socket).map_err(failed("find the socket's directory"))?;
    // Under the name that libpq looks for.
    let unix = Unix::bind(&folder, &format!(".s.PGSQL.{port}"))?;
    directory.announce(orrery_drivers::served::SOCKET_LINK, &unix.path)?;
    let mut of_cluster: Vec<(Box<dyn Listener>, Protocol)> = Vec::new();
    if let Some((number, peers)) = config.cluster_peers()? {
        let (nodes, admin) =
            (config.cluster_listen.as_ref().unwrap_or(&peers[&number]), format!(".s.ORRERY.{port}"));
        let (nodes, admin) = (Tcp::bind(nodes)?, Unix::bind(&folder, &admin)?);
        directory.announce(crate::cluster::admin::SOCKET_LINK, &admin.path)?;
        tracing::info!(node = number, address = %nodes.address, "listening for the other nodes");
        of_cluster = vec![(Box::new(nodes), Protocol::Nodes), (Box::new(admin), Protocol::ClusterAdmin)];
    }
    let only = config.node.map_or(String::new(), |_| format!(" {}", shell_word(&config.database)));
    let name = sockets::user_name(rustix::process::geteuid().as_raw());
    let owner = name.as_deref().unwrap_or(orrery_types::names::ROLE_NAME);
    let http = config.http.as_deref().map(Tcp::bind).transpose()?;
    if http.is_some() {
        let sha256 = Token::hash(directory.token(&Tokio)?.as_bytes());
        config.tokens.push(Token { sha256, user: Some(owner.to_owned()), database: None });
    }
    let token_path = directory.token_path();
    let server = Server::start(config, owner, Arc::new(Tokio), Box::new(directory)).await?;
    for listener in tcp {
        tracing::info!(address = %listener.address, "listening");
        server.listen(Box::new(listener), Protocol::Postgres);
    }
    tracing::info!(socket = %unix.path.display(), "listening");
    server.listen(Box::new(unix), Protocol::Postgres);
    of_cluster.into_iter().for_each(|(listener, protocol)| server.listen(listener, protocol));
    let mut greeting = String::new();
    if let Some(http) = http {
        let url = format!("{}://{}/", if server.tls.is_some() { "https" } else { "http" }, http.address);
        tracing::info!(url, "listening");
        greeting = format!("In a browser: {url} (the token is in {})\n", token_path.display());
        server.listen(Box::new(http), Protocol::Http);
    }
    let (folder, user) = (shell_word(&folder.to_string_lossy()), shell_word(owner));
    // A server whose output nobody reads serves all the same.
    drop(writeln!(io::stdout(), "{greeting}Ready. Connect with: psql -h {folder} -p {port} -U {user}{only}"));
    next_signal().await;
    tracing::info!("stopping");
    server.stop(next_signal()).await.inspect(|()| tracing::info!("stopped"))
}

/// Makes the file of a node that does not run a plain database, with all that its log has. Errors: 55006 while it is open, the disk's.
pub fn leave_cluster(file: &std::path::Path) -> Result<()> {
    let options = orrery_drivers::FileOptions { create: false, ..Default::default() };
    let disk = orrery_drivers::FileDriver::open(file, &options)?;
    let store =
        orrerydb::Options::default().for_store(|| u64::from_le_bytes((&Tokio as &dyn Platform).random()));
    let store = orrery_store::StoreOptions { cluster: orrery_store::Cluster::Leave, create: false, ..store };
    let opening =
        orrery_engine::Database::open(disk.hooks(), orrery_engine::DatabaseOptions { store, name: None });
    orrery_drivers::run(&disk, orrery_drivers::run(&disk, opening)?.close())
}

struct Tokio;

impl Platform for Tokio {
    fn now(&self) -> Micros {
        orrery_drivers::wall_clock()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn spawn(&self, future: BoxFuture<'static, ()>) {
        tokio::spawn(future);
    }

    fn block(&self, work: &mut dyn FnMut()) {
        tokio::task::block_in_place(work);
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        SystemRandom::new().fill(bytes).expect("the operating system has randomness");
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(sockets::connect(address))
    }
}

fn start_log(config: &Config) -> Result<()> {
    let level: tracing::Level =
        config.log_level.parse().map_err(|_| invalid("log_level is error, warn, info or debug"))?;
    let log = tracing_subscriber::fmt()
        .with_writer(io::stderr)
        .with_max_level(level)
        .with_target(false)
        .log_internal_errors(false);
    let started = match config.log_format {
        LogFormat::Text => log.try_init(),
        LogFormat::Json => log.json().flatten_event(true).try_init(),
    };
    // A panic in a statement ends its connection. An assertion of the store says that what all share is not what it should be: only
    // recovery can be trusted after that.
    std::panic::set_hook(Box::new(|panic| {
        tracing::error!(panic = panic.to_string(), "a defect");
        if panic
            .location()
            .is_some_and(|place| ["store/src/", "raft/src/"].iter().any(|it| place.file().contains(it)))
        {
            std::process::abort();
        }
    }));
    started.map_err(|error| Error::internal(format!("could not start the log: {error}")))
}

/// Takes all the descriptors that the system allows; answers how many of the connections they are enough for.
fn raise_descriptor_limit(connection_count: usize) -> usize {
    let limit = getrlimit(Resource::Nofile);
    let raised = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit });
    let allowed = raised.map_or(limit.current, |()| limit.maximum).unwrap_or(u64::MAX);
    let count_max = allowed.saturating_sub(SPARE_DESCRIPTOR_COUNT).clamp(1, connection_count as u64) as usize;
    if count_max < connection_count {
        tracing::warn!(
            max_connections = count_max,
            "the limit on open files allows fewer connections than asked for"
        );
    }
    count_max
}

fn shell_word(text: &str) -> String {
    match text.chars().all(|it| it.is_alphanumeric() || "/._-".contains(it)) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

/// The system's refusal, with what it was asked.
fn failed(to_do: impl std::fmt::Display) -> impl Fn(io::Error) -> Error {
    move |error| {
        Error::from(orrery_drivers::files::disk_error(&error))
            .reworded(|why| format!("could not {to_do}: {why}"))
    }
}
