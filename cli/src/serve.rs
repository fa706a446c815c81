//! `orrery serve`: the command line over the server's configuration file.

use crate::keys;
use clap::Args;
use orrery_server::Config;
use orrerydb::{Error, Result, SqlState};
use std::path::{Path, PathBuf};

/// Arguments of `serve`.
#[derive(Args, Clone, Debug, PartialEq, Eq)]
pub struct ServeArguments {
    /// The directory of the databases (made if it is not there)
    #[arg(long, value_name = "DIR", required_unless_present = "config")]
    data: Option<PathBuf>,
    /// Where to listen on TCP, or `none`; may be given more than once [default: 127.0.0.1:5432]
    #[arg(long, value_name = "HOST:PORT")]
    listen: Vec<String>,
    /// The directory of the Unix socket [default: /tmp]
    #[arg(long, value_name = "DIR")]
    socket: Option<PathBuf>,
    /// Where to answer HTTP: SQL, metrics, and a page for a browser
    #[arg(long, value_name = "HOST:PORT")]
    http: Option<String>,
    /// Where to answer MySQL's clients; a port alone is on loopback
    #[arg(long, value_name = "[HOST:]PORT")]
    mysql: Option<String>,
    /// Which SQL that port speaks: MySQL's, or PostgreSQL's with MySQL's quoting (the default)
    #[arg(long, value_name = "DIALECT", value_parser = ["mysql", "postgres"])]
    mysql_dialect: Option<String>,
    /// Where to answer Arrow Flight SQL and the advisor's gRPC service; a port alone is on loopback
    #[arg(long, value_name = "[HOST:]PORT")]
    flight: Option<String>,
    /// Where to answer Redis clients; a port alone is on loopback
    #[arg(long, value_name = "[HOST:]PORT")]
    redis: Option<String>,
    /// A TOML file with these and more; the command line overrides it
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Ask nobody on loopback for a password: every user of this machine can be a superuser
    #[arg(long)]
    trust: bool,
    /// An option of each database, as `memory=2GB`; may be given more than once
    #[arg(short = 'o', long = "option", value_name = "NAME=VALUE")]
    options: Vec<String>,
    /// Be this node of a cluster (preview)
    #[arg(long, value_name = "NUMBER")]
    node: Option<u16>,
    /// Where the nodes find each other, this one too
    #[arg(long, value_name = "NUMBER=HOST:PORT,…", value_delimiter = ',')]
    peers: Vec<String>,
    /// A file with a secret that all nodes have
    #[arg(long, value_name = "FILE")]
    cluster_key: Option<PathBuf>,
    /// Where to listen for the other nodes [default: this node's address among the peers]
    #[arg(long, value_name = "HOST:PORT")]
    cluster_listen: Option<String>,
    /// Where clients that discover this node reach it [default: from --listen]
    #[arg(long, value_name = "HOST:PORT")]
    advertise: Option<String>,
    /// This node's failure domain
    #[arg(long, value_name = "NAME")]
    zone: Option<String>,
    /// The node, or the zone, that should lead whenever it can
    #[arg(long, value_name = "NODE_OR_ZONE")]
    preferred_leader: Option<String>,
    /// Keep all data and serve clients, but never vote or lead
    #[arg(long)]
    non_voting: bool,
    /// How long a follower waits for its leader at least [default: 500ms]
    #[arg(long, value_name = "TIME")]
    election_timeout: Option<String>,
    /// The size at which a shard is split [default: 1024]
    #[arg(long, value_name = "MB")]
    shard_size_mb: Option<u64>,
    /// A cluster's first database [default: postgres]
    #[arg(long, value_name = "NAME")]
    database: Option<String>,
    /// Keep the tables of the tier `object` in s3://BUCKET/PREFIX [default: DIR/orrery-objects, if it exists]
    #[arg(long, value_name = "LOCATION")]
    object_store: Option<String>,
    /// Let superusers read and write the URLs below this prefix as files, such as s3://BUCKET/FOLDER/. It can be repeated
    #[arg(long, value_name = "PREFIX")]
    file_url: Vec<String>,
    /// Back up all databases and roles continuously, to a directory or to s3://BUCKET/PREFIX
    #[arg(long, value_name = "LOCATION")]
    archive: Option<PathBuf>,
    /// How far back the archive can be restored, as `7d` [default: off, which keeps everything]
    #[arg(long, value_name = "DURATION")]
    archive_retention: Option<String>,
    /// The time between two base snapshots [default: with retention 1d, else off]
    #[arg(long, value_name = "DURATION")]
    archive_base_interval: Option<String>,
    /// The time between two trial restores [default: 1d]
    #[arg(long, value_name = "DURATION")]
    archive_verify_interval: Option<String>,
}

/// Serves until it is told to stop.
pub fn run(arguments: ServeArguments) -> Result<()> {
    let config = configured(arguments.clone())?;
    let is_configured = orrerydb::KeySource::split(&config.options)?.0.is_some() && !keys::is_given();
    let memory_bytes = config.memory_bytes()?;
    crate::launcher()
        .keep_memory_within
        .map_or(Ok(()), |keep_within| keep_within(memory_bytes))
        .map_err(|error| Error::new(SqlState::SYSTEM_ERROR, format!("could not start a thread: {error}")))?;
    let key = config.data.filter(|_| !is_configured).map(keys::key_for).transpose()?.flatten();
    orrery_server::system::run_from(&|| configured(arguments.clone()), key.cloned())
}

/// The file as it is now, under the flags.
fn configured(arguments: ServeArguments) -> Result<Config> {
    let ServeArguments { data, listen, socket, http, config, trust, options, .. } = arguments;
    let mut config = config.as_deref().map_or_else(|| Ok(Config::default()), read)?;
    config.data = data.or(config.data);
    config.http = http.or(config.http);
    config.mysql = arguments.mysql.or(config.mysql);
    let dialect = |name: String| {
        if name == "mysql" {
            orrery_server::MysqlDialect::Mysql
        } else {
            orrery_server::MysqlDialect::Postgres
        }
    };
    config.mysql_dialect = arguments.mysql_dialect.map(dialect).or(config.mysql_dialect);
    config.flight = arguments.flight.or(config.flight);
    config.redis = arguments.redis.or(config.redis);
    config.socket = socket.unwrap_or(config.socket);
    if !listen.is_empty() {
        config.listen = listen.into_iter().filter(|address| address != "none").collect();
    }
    config.node = arguments.node.or(config.node);
    config.peers = if arguments.peers.is_empty() { config.peers } else { arguments.peers };
    config.cluster_key = arguments.cluster_key.or(config.cluster_key);
    config.cluster_listen = arguments.cluster_listen.or(config.cluster_listen);
    config.advertise = arguments.advertise.or(config.advertise);
    config.zone = arguments.zone.or(config.zone);
    config.preferred_leader = arguments.preferred_leader.or(config.preferred_leader);
    config.shard_size_mb = arguments.shard_size_mb.or(config.shard_size_mb);
    config.election_timeout = arguments.election_timeout.or(config.election_timeout);
    config.non_voting |= arguments.non_voting;
    config.database = arguments.database.unwrap_or(config.database);
    config.archive = arguments.archive.or(config.archive);
    config.object_store = arguments.object_store.or(config.object_store);
    config.file_urls.extend(arguments.file_url);
    config.archive_retention = arguments.archive_retention.or(config.archive_retention);
    config.archive_base_interval = arguments.archive_base_interval.or(config.archive_base_interval);
    config.archive_verify_interval = arguments.archive_verify_interval.or(config.archive_verify_interval);
    config.trusts_loopback = trust;
    config.options = format!("{} {}", config.options, keys::other_options(&options));
    Ok(config)
}

fn read(path: &Path) -> Result<Config> {
    let text = std::fs::read_to_string(path)
        .map_err(|error| Error::new(SqlState::CONFIG_FILE_ERROR, error.to_string()));
    text.and_then(|text| text.parse())
        .map_err(|error| error.reworded(|why| format!("{}: {why}", path.display())))
}
