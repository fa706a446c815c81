//! The server as a process of a Unix system: tokio, sockets, a directory, signals, a log on standard error.

mod directory;
mod log;
mod object_store;
mod renewal;
mod shard_files;
mod sockets;
mod unshard;
mod usage_files;

use crate::cluster::admin;
use crate::config::{Config, invalid};
use crate::http::Token;
use crate::platform::{Listener, Platform, Stream, Usage};
use crate::protocols::{SERVICES, Service};
use crate::server::{Port, Protocol, Server};
use directory::Directory;
use log::Log;
use orrery_base::task::BoxFuture;
use orrery_base::time::Micros;
use orrery_base::{Error, Result};
use orrery_drivers::Driver;
use orrerydb::{Key, KeySource};
use ring::rand::{SecureRandom, SystemRandom};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use sockets::{Tcp, Unix};
use std::cell::Cell;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// The port in the socket's name where there is no TCP.
const DEFAULT_PORT: u16 = 5432;
/// As a main thread has it: statements nest as deeply here as in the shell.
pub(crate) const STACK_BYTES: usize = 8 << 20;
/// Threads that may block beside those of active sessions: housekeeping, logins.
const SPARE_THREAD_COUNT: usize = 512;
const HANDOVERS_PER_YIELD: u32 = 4;
/// Descriptors that connections leave to the files of databases.
const SPARE_DESCRIPTOR_COUNT: u64 = 768;

/// Serves until SIGINT or SIGTERM; a second one ends the draining. Takes over the process's log, panics and limit on descriptors.
/// Errors: what kept it from starting, or from closing cleanly.
pub fn run(config: Config) -> Result<()> {
    run_from(&|| Ok(config.clone()), None)
}

/// Like [`run`]. `read` gives the configuration at the start, and again after each SIGHUP and `pg_reload_conf()`.
///
/// `key` overrides the configuration's `key_file` or `key_command`.
pub fn run_from(read: &dyn Fn() -> Result<Config>, key: Option<Key>) -> Result<()> {
    let config = read()?;
    config.check()?;
    let source = KeySource::split(&config.options)?.0.filter(|_| key.is_none());
    let key = source.map(|it| it.read()).transpose()?.or(key);
    let log = Log::start(&config)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_name("orrery-worker")
        .thread_stack_size(STACK_BYTES)
        .max_blocking_threads(config.max_active + SPARE_THREAD_COUNT)
        .build();
    runtime.map_err(failed("start the runtime"))?.block_on(serve(config, key, read, &log))
}

async fn serve(config: Config, key: Option<Key>, read: &dyn Fn() -> Result<Config>, log: &Log) -> Result<()> {
    let listen_for = |kind| signal(kind).map_err(failed("listen for signals"));
    let (mut interrupt, mut terminate) =
        (listen_for(SignalKind::interrupt())?, listen_for(SignalKind::terminate())?);
    let mut hangup = listen_for(SignalKind::hangup())?;
    let mut next_signal = async || {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    };
    let data =
        config.data.as_ref().ok_or_else(|| invalid("no directory for the databases: give --data DIR"))?;
    let directory =
        Directory::lock(data, key.as_ref())?.with_archive(&config)?.with_object_storage(&config)?;
    let name = sockets::user_name(rustix::process::geteuid().as_raw());
    let owner = name.as_deref().unwrap_or(orrery_types::names::ROLE_NAME);
    let listeners = Listeners::bind(&config, &directory)?;
    let tls_files = renewal::fingerprint(&config);
    let server = Server::start(
        completed(config, &directory, owner)?,
        owner,
        Arc::new(Tokio),
        Box::new(directory.clone()),
    )
    .await?;
    directory.start_archive(&server)?;
    directory.remove_scratch_copy();
    let traces =
        crate::traces::Exporter::start(server.config.node).map(|it| server.traces.get_or_init(|| it));
    let greeting = listeners.serve(&server, &directory);
    // A server whose output nobody reads serves all the same.
    drop(writeln!(io::stdout(), "{greeting}"));
    sockets::notify_supervisor("READY=1");
    let mut renewals = renewal::Renewals::new(server.clone(), tls_files);
    loop {
        tokio::select! {
            () = next_signal() => break,
            _ = renewals.follow() => {}
            _ = hangup.recv() => {}
            () = server.reload_requested() => {}
        }
        let reloaded = read().and_then(|it| completed(it, &directory, owner)).and_then(|config| {
            let level = log::level_of(&config)?;
            server.reload(config).map(|()| log.set_level(level))
        });
        match reloaded {
            Ok(()) => tracing::info!("reloaded the configuration"),
            Err(error) => tracing::error!(%error, "could not reload the configuration: the old one holds"),
        }
    }
    tracing::info!("stopping");
    sockets::notify_supervisor("STOPPING=1");
    if let Some(archive) = server.archive.get() {
        archive.prepare_to_stop(&server).await;
    }
    let stopped = server.stop(next_signal()).await;
    if let Some(archive) = server.archive.get() {
        archive.stop().await;
    }
    if let Some(traces) = traces {
        traces.stop().await;
    }
    stopped.inspect(|()| tracing::info!("stopped"))
}

/// The configuration with the owner's token, and with no more connections than there are descriptors for.
fn completed(mut config: Config, directory: &Directory, owner: &str) -> Result<Config> {
    config.check()?;
    config.ask = config.ask.or_environment();
    config.max_connections = raise_descriptor_limit(config.max_connections);
    config.tls_key.iter().chain(&config.cluster_key).for_each(|it| directory::warn_unless_private(it));
    if config.http.is_some() {
        let sha256 = Token::hash(directory.token(&Tokio)?.as_bytes());
        config.tokens.push(Token { sha256, user: Some(owner.to_owned()), database: None });
    }
    Ok(config)
}

/// The sockets, which are bound before the databases are recovered so that a taken port is noticed at once.
struct Listeners {
    tcp: Vec<Tcp>,
    unix: Unix,
    http: Vec<Tcp>,
    others: Vec<(Tcp, &'static Service)>,
    of_cluster: Vec<(Box<dyn Listener>, Protocol)>,
    folder: PathBuf,
    port: u16,
}

impl Listeners {
    fn bind(config: &Config, directory: &Directory) -> Result<Listeners> {
        let user_timeout = Duration::from_secs(config.tcp_user_timeout_seconds);
        let tcp = Tcp::bind_all(&config.listen, user_timeout)?;
        let port = tcp.first().map_or(DEFAULT_PORT, |first| first.address.port());
        let folder = std::path::absolute(&config.socket).map_err(failed("find the socket's directory"))?;
        // Under the name that libpq looks for.
        let unix = Unix::bind(&folder, &format!(".s.PGSQL.{port}"))?;
        directory.announce(orrery_drivers::served::SOCKET_LINK, &unix.path)?;
        let mut of_cluster: Vec<(Box<dyn Listener>, Protocol)> = Vec::new();
        if let Some((number, peers)) = config.cluster_peers()? {
            let address = config.cluster_listen.as_ref().unwrap_or(&peers[&number]);
            for nodes in Tcp::bind_all(std::slice::from_ref(address), Duration::ZERO)? {
                tracing::info!(node = number, address = %nodes.address, "listening for the other nodes");
                of_cluster.push((Box::new(nodes), Protocol::Nodes));
            }
            let admin = Unix::bind(&folder, &format!(".s.ORRERY.{port}"))?;
            directory.announce(crate::cluster::admin::SOCKET_LINK, &admin.path)?;
            of_cluster.push((Box::new(admin), Protocol::ClusterAdmin));
        }
        let http = Tcp::bind_all(config.http.as_slice(), user_timeout)?;
        if config.mysql.is_some() && config.mysql_dialect.is_none() {
            tracing::warn!(
                "the MySQL port gives statements PostgreSQL's meaning, so 90/100 is 0: start with --mysql-dialect mysql for MySQL's, \
                 or with --mysql-dialect postgres to keep this"
            );
        }
        let mut others = Vec::new();
        for service in SERVICES {
            let bound = Tcp::bind_all(service.listen_address(config).as_slice(), user_timeout)?;
            others.extend(bound.into_iter().map(|it| (it, service)));
        }
        Ok(Listeners { tcp, unix, http, others, of_cluster, folder, port })
    }

    /// Hands them to the server. Returns what tells a person how to connect.
    fn serve(self, server: &Arc<Server>, directory: &Directory) -> String {
        for listener in self.tcp {
            tracing::info!(address = %listener.address, "listening");
            server.listen(Box::new(listener), Protocol::Postgres);
        }
        tracing::info!(socket = %self.unix.path.display(), "listening");
        server.listen(Box::new(self.unix), Protocol::Postgres);
        self.of_cluster.into_iter().for_each(|(listener, protocol)| server.listen(listener, protocol));
        for (listener, service) in self.others {
            tracing::info!(protocol = service.protocol.name(), on = %listener.address, "listening");
            server.listen_on(Box::new(listener), Port::Other(service));
        }
        let mut browser = None;
        for http in self.http {
            let url = format!(
                "{}://{}/",
                if server.loaded().tls.is_some() { "https" } else { "http" },
                http.address
            );
            tracing::info!(url, "listening");
            browser.get_or_insert(format!(
                "In a browser: {url} (the token is in {})\n",
                directory.token_path().display()
            ));
            server.listen(Box::new(http), Protocol::Http);
        }
        let only =
            server.config.node.map_or(String::new(), |_| format!(" {}", shell_word(&server.config.database)));
        let (folder, user) = (shell_word(&self.folder.to_string_lossy()), shell_word(&server.owner));
        format!(
            "{}Ready. Connect with: psql -h {folder} -p {} -U {user}{only}",
            browser.unwrap_or_default(),
            self.port
        )
    }
}

/// Makes the file of a node that does not run a plain database, with all that its log has. Errors: 55006 while it is open, the disk's.
pub fn leave_cluster(file: &std::path::Path, key: Option<&Key>) -> Result<()> {
    let options = orrery_drivers::FileOptions { create: false, ..Default::default() };
    let disk = orrery_drivers::FileDriver::open(file, &options)?;
    let store =
        orrerydb::Options::default().for_store(|| u64::from_le_bytes((&Tokio as &dyn Platform).random()));
    let store = orrery_store::StoreOptions {
        cluster: orrery_store::Cluster::Leave,
        object_store: orrerydb::object_directory_beside(disk.path()),
        create: false,
        encryption: key.map(Key::encryption),
        ..store
    };
    unshard::gather_shards(&disk, &store)?;
    let opening =
        orrery_engine::Database::open(disk.hooks(), orrery_engine::DatabaseOptions { store, name: None });
    let database = orrery_drivers::run(&disk, opening)?;
    // The cluster may have commits that this file lacks.
    orrery_drivers::run(&disk, database.begin_timeline(disk.entropy()))?;
    orrery_drivers::run(&disk, database.close())
}

/// Sends a command to the node at a cluster address, with the cluster's key. Errors: the node's; 08006, F0000.
pub fn command_node(address: &str, key: &std::path::Path, request: admin::Request) -> Result<admin::Status> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(failed("start the runtime"))?.block_on(admin::ask_at(&Tokio, address, key, request))
}

pub(crate) struct Tokio;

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
        thread_local! {
            static HANDOVER_COUNT: Cell<u32> = const { Cell::new(0) };
        }
        HANDOVER_COUNT.set((HANDOVER_COUNT.get() + 1) % HANDOVERS_PER_YIELD);
        tokio::task::block_in_place(|| {
            // Each call wakes a thread to take the worker over, or starts one if those that it woke before have not run yet. On busy cores
            // short calls would start hundreds.
            if HANDOVER_COUNT.get() == 0 {
                std::thread::yield_now();
            }
            work();
        });
    }

    fn offload(&self, work: Box<dyn FnOnce() + Send>) {
        tokio::task::spawn_blocking(work);
    }

    fn gather(&self) -> BoxFuture<'static, ()> {
        Box::pin(tokio::task::yield_now())
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        SystemRandom::new().fill(bytes).expect("the operating system has randomness");
    }

    fn usage(&self) -> Option<Usage> {
        let status = std::fs::read_to_string("/proc/self/status").ok()?;
        let kilobytes: u64 = status
            .lines()
            .find_map(|it| it.strip_prefix("VmRSS:"))?
            .split_whitespace()
            .next()?
            .parse()
            .ok()?;
        let descriptor_count =
            tokio::task::block_in_place(|| std::fs::read_dir("/proc/self/fd").map(Iterator::count)).ok()?;
        Some(Usage { resident_bytes: kilobytes << 10, descriptor_count: descriptor_count as u64 })
    }

    fn descriptor_limit(&self) -> Option<usize> {
        getrlimit(Resource::Nofile).current?.try_into().ok()
    }

    fn resolve<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(
            async move { Ok(tokio::net::lookup_host(address).await?.map(|it| it.to_string()).collect()) },
        )
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(sockets::connect(address, false))
    }

    fn connect_for_bulk<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(sockets::connect(address, true))
    }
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
pub(crate) fn failed(to_do: impl std::fmt::Display) -> impl Fn(io::Error) -> Error {
    move |error| {
        Error::from(orrery_drivers::files::disk_error(&error))
            .reworded(|why| format!("could not {to_do}: {why}"))
    }
}
