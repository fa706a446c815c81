//! What can be said of a server, as its TOML file has it. `docs/operating/server.md` has the same for users.

use crate::assist::mcp;
use crate::http::Token;
use crate::rules::Rule;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Settings;
use orrery_types::catalog::locale::Locale;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::str::FromStr;

/// See the module.
#[derive(Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The directory of the databases.
    pub data: Option<PathBuf>,
    /// `HOST:PORT` for TCP; none: the Unix socket alone.
    pub listen: Vec<String>,
    /// The directory of the Unix socket.
    pub socket: PathBuf,
    /// `HOST:PORT` for HTTP.
    pub http: Option<String>,
    /// `[HOST:]PORT` for MySQL's protocol.
    pub mysql: Option<String>,
    /// Which SQL that port speaks. Without one it is PostgreSQL's, and the server warns at its start.
    pub mysql_dialect: Option<MysqlDialect>,
    /// `[HOST:]PORT` for Arrow Flight SQL.
    pub flight: Option<String>,
    /// `[HOST:]PORT` for the Redis protocol.
    pub redis: Option<String>,
    /// The database that has its keys, if not `database`.
    pub redis_database: Option<String>,
    /// The role of Redis's user `default`, if not the server's system user.
    pub redis_user: Option<String>,
    pub tokens: Vec<Token>,
    /// The issuers whose JSON Web Tokens are accepted.
    pub jwt: Vec<crate::JwtIssuer>,
    /// How long the tokens of `POST /api/v1/login` last.
    pub access_token_seconds: u32,
    pub refresh_token_seconds: u32,
    /// The first delay after repeated failed logins; 0: none.
    pub failed_login_delay_ms: u32,
    /// A database without clients is closed after so long; 0: never.
    pub idle_database_seconds: u64,
    /// Beyond so many databases without clients, those that were used least recently are closed sooner.
    pub max_idle_databases: usize,
    /// Whoever comes over loopback is who they say. No file can say so.
    #[serde(skip)]
    pub trusts_loopback: bool,
    /// Who may come in, and how; the first that fits counts.
    pub rules: Vec<Rule>,
    /// PEM files.
    pub tls_certificate: Option<PathBuf>,
    pub tls_key: Option<PathBuf>,
    /// The authorities of client certificates, and their revocation lists.
    pub tls_client_ca: Option<PathBuf>,
    pub tls_client_crl: Option<PathBuf>,
    pub max_connections: usize,
    /// Sessions that may be in a statement or a transaction at once; others wait their turn.
    pub max_active: usize,
    pub admission_timeout_seconds: u64,
    pub login_timeout_seconds: u64,
    /// How long data that a client does not acknowledge may wait before its connection ends; 0: as the system has it.
    pub tcp_user_timeout_seconds: u64,
    /// How long open transactions may take when the server stops.
    pub drain_seconds: u64,
    /// What all statements of one user may hold.
    pub user_memory_mb: Option<u64>,
    /// Options of each database, as words: `memory=2GB durability=full`.
    pub options: String,
    /// What sessions begin with.
    pub settings: BTreeMap<String, toml::Value>,
    pub log_format: LogFormat,
    /// `error`, `warn`, `info` or `debug`.
    pub log_level: String,
    /// Its number in a cluster (*preview*); the keys up to `database` are for a node only.
    pub node: Option<u16>,
    /// `NUMBER=HOST:PORT` of the nodes, this one too.
    pub peers: Vec<String>,
    /// A file with the secret that all nodes have.
    pub cluster_key: Option<PathBuf>,
    /// Where it listens for the other nodes, if not on its address among the peers.
    pub cluster_listen: Option<String>,
    /// Where clients that discover this node reach it.
    pub advertise: Option<String>,
    /// The node's failure domain.
    pub zone: Option<String>,
    /// The number or the zone of the nodes that should lead.
    pub preferred_leader: Option<String>,
    /// The node has all data and serves clients, but never votes or leads.
    pub non_voting: bool,
    /// How long a follower waits for its leader at least, as `500ms` or `2s`.
    pub election_timeout: Option<String>,
    /// The size at which a shard is split.
    pub shard_size_mb: Option<u64>,
    /// The cluster's first database.
    pub database: String,
    /// For tables of the tier `object`: `s3://BUCKET/PREFIX`.
    pub object_store: Option<String>,
    /// The prefixes of the URLs that statements may read and write as files.
    pub file_urls: Vec<String>,
    /// Continuous backup, for any server: a directory, or `s3://BUCKET/PREFIX`.
    pub archive: Option<PathBuf>,
    /// How far back the archive can be restored, as `7d`.
    pub archive_retention: Option<String>,
    /// The time between two base snapshots.
    pub archive_base_interval: Option<String>,
    /// The time between two trial restores.
    pub archive_verify_interval: Option<String>,
    /// The endpoint for questions in words.
    pub ask: crate::assist::AskConfig,
    pub mcp: mcp::McpConfig,
    /// The web pages that may use WebSocket, `/sql`, REST and the write routes.
    pub http_origins: Vec<String>,
    pub rest: crate::http::RestConfig,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    Text,
    Json,
}

/// The SQL of the MySQL port.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum MysqlDialect {
    /// MySQL's answer, or an error.
    Mysql,
    /// PostgreSQL's grammar and meaning, with MySQL's quoting.
    Postgres,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            data: None,
            listen: vec!["127.0.0.1:5432".to_owned()],
            socket: "/tmp".into(),
            http: None,
            mysql: None,
            mysql_dialect: None,
            flight: None,
            redis: None,
            redis_database: None,
            redis_user: None,
            tokens: Vec::new(),
            jwt: Vec::new(),
            access_token_seconds: 15 * 60,
            refresh_token_seconds: 7 * 24 * 3600,
            failed_login_delay_ms: 250,
            idle_database_seconds: 300,
            max_idle_databases: 32,
            trusts_loopback: false,
            rules: Rule::defaults(),
            tls_certificate: None,
            tls_key: None,
            tls_client_ca: None,
            tls_client_crl: None,
            max_connections: 10_000,
            max_active: 1_000,
            admission_timeout_seconds: 60,
            login_timeout_seconds: 30,
            tcp_user_timeout_seconds: 0,
            drain_seconds: 10,
            user_memory_mb: None,
            options: String::new(),
            settings: BTreeMap::new(),
            log_format: LogFormat::Text,
            log_level: "info".to_owned(),
            node: None,
            archive: None,
            object_store: None,
            file_urls: Vec::new(),
            archive_retention: None,
            archive_base_interval: None,
            archive_verify_interval: None,
            ask: Default::default(),
            mcp: Default::default(),
            http_origins: Vec::new(),
            rest: Default::default(),
            peers: Vec::new(),
            cluster_key: None,
            cluster_listen: None,
            advertise: None,
            zone: None,
            preferred_leader: None,
            non_voting: false,
            election_timeout: None,
            shard_size_mb: None,
            database: crate::databases::MAINTENANCE.to_owned(),
        }
    }
}

/// Errors: F0000, with the line but without its text, which may hold a secret.
impl FromStr for Config {
    type Err = Error;

    fn from_str(text: &str) -> Result<Config> {
        let text = text.trim_start_matches('\u{feff}');
        toml::from_str(text).map_err(|error| {
            let before = error.span().map_or(0, |span| span.start);
            let line = 1 + text.bytes().take(before).filter(|&byte| byte == b'\n').count();
            invalid(format!("line {line}: {}", error.message()))
        })
    }
}

impl Config {
    pub(crate) fn user_limits(&self) -> orrery_engine::UserLimits {
        orrery_engine::UserLimits {
            settings: self.session_settings(),
            memory_bytes: self.user_memory_mb.map(|megabytes| megabytes.saturating_mul(1 << 20)),
        }
    }

    /// Errors: F0000, and those of options and settings, which would otherwise be each client's.
    pub(crate) fn check(&self) -> Result<()> {
        const COUNT_MAX: usize = 1_000_000;
        if ![self.max_connections, self.max_active].iter().all(|count| (1..=COUNT_MAX).contains(count)) {
            return Err(invalid(format!("max_connections and max_active must be from 1 to {COUNT_MAX}")));
        }
        if self.user_memory_mb == Some(0) || self.login_timeout_seconds == 0 {
            return Err(invalid("user_memory_mb and login_timeout_seconds must be at least 1"));
        }
        if self.tls_certificate.is_some() != self.tls_key.is_some() {
            return Err(invalid("tls_certificate and tls_key go together"));
        }
        if self.tls_client_ca.is_some() && self.tls_key.is_none() {
            return Err(invalid("tls_client_ca needs tls_certificate and tls_key"));
        }
        if self.tls_client_ca.is_none()
            && (self.tls_client_crl.is_some() || self.rules.iter().any(|it| it.needs_certificate))
        {
            return Err(invalid("tls_client_crl, and rules for client certificates, need tls_client_ca"));
        }
        if self.access_token_seconds == 0 || self.refresh_token_seconds == 0 {
            return Err(invalid("access_token_seconds and refresh_token_seconds must be at least 1"));
        }
        if !(1..=mcp::TIMEOUT_SECONDS_MAX).contains(&self.mcp.timeout_seconds) {
            return Err(invalid(format!(
                "mcp.timeout_seconds must be from 1 to {}",
                mcp::TIMEOUT_SECONDS_MAX
            )));
        }
        let is_hash =
            |it: &Token| it.sha256.len() == 64 && it.sha256.bytes().all(|it| it.is_ascii_hexdigit());
        if !self.tokens.iter().all(is_hash) {
            return Err(invalid("a token's sha256 is 64 hexadecimal digits"));
        }
        let options = self.database_options()?;
        if options.read_only || options.now.is_some() || !options.threads || !options.create {
            return Err(invalid("the options read_only, now, threads and create are not for a server"));
        }
        self.cluster_peers()?;
        Settings::check_for_clients(&self.session_settings())
    }

    /// The keys that differ in `other`, and that only a start reads.
    pub(crate) fn keys_that_need_a_restart(&self, other: &Config) -> Vec<&'static str> {
        macro_rules! differing {
            ($($key:ident),+) => { [$((self.$key != other.$key).then_some(stringify!($key))),+] };
        }
        let keys = differing!(
            data,
            listen,
            socket,
            http,
            mysql,
            mysql_dialect,
            flight,
            redis,
            redis_database,
            redis_user,
            max_connections,
            max_active,
            tcp_user_timeout_seconds,
            options,
            log_format,
            object_store,
            file_urls,
            archive_retention,
            archive_base_interval,
            archive_verify_interval,
            node,
            peers,
            cluster_key,
            cluster_listen,
            advertise,
            zone,
            preferred_leader,
            non_voting,
            election_timeout,
            shard_size_mb,
            database,
            archive
        );
        keys.into_iter().flatten().collect()
    }

    /// The option `memory`, or its default. Errors: those of the options.
    pub fn memory_bytes(&self) -> Result<u64> {
        Ok(self.database_options()?.memory_bytes)
    }

    /// Errors: 22023.
    pub(crate) fn database_options(&self) -> Result<orrerydb::Options> {
        Ok(self.parsed_options()?.0)
    }

    /// The GPU, if the options ask for it. Errors: 0A000, 55000.
    pub(crate) fn gpu(&self) -> Result<Option<std::sync::Arc<dyn orrery_engine::Accelerator>>> {
        self.parsed_options()?.1.then(orrerydb::shared_gpu).transpose()
    }

    /// The locale of new databases, if the options name one. Errors: 22023.
    pub(crate) fn locale(&self) -> Result<Option<Locale>> {
        let (_, options) = orrerydb::KeySource::split(&self.options)?;
        Locale::split_option(&options).map(|(locale, _)| locale)
    }

    fn parsed_options(&self) -> Result<(orrerydb::Options, bool)> {
        // Released configurations of a cluster have this word, which changes nothing.
        let (_, options) = orrerydb::KeySource::split(&self.options)?;
        let (_, options) = Locale::split_option(&options)?;
        let words = options.split_whitespace().filter(|it| *it != "format=preview");
        orrerydb::Options::parse_with_gpu(&words.collect::<Vec<_>>().join(" "))
    }

    pub(crate) fn session_settings(&self) -> Vec<(String, String)> {
        let text = |value: &toml::Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        self.settings.iter().map(|(name, value)| (name.clone(), text(value))).collect()
    }
}

/// F0000
pub(crate) fn invalid(message: impl Into<String>) -> Error {
    Error::new(SqlState::CONFIG_FILE_ERROR, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_are_named() {
        for (text, named) in [
            ("\nmax_conections = 5", "line 2: unknown field `max_conections`"),
            ("trusts_loopback = true", "unknown field"),
            ("rules = ['host all all all trust']", "--trust"),
            ("rules = ['host all all all token']", "hostssl"),
            ("rules = ['host all all all scram-sha-256 clientcert=verify-full']", "hostssl"),
            ("rules = ['hostssl all all all cert']", "need tls_client_ca"),
            ("max_active = 0", "from 1 to"),
            ("tls_key = 'k'", "go together"),
            ("options = 'memory=much'", "memory=much"),
            ("[settings]\nwork_mem = 'much'", "work_mem"),
        ] {
            let error = text.parse::<Config>().and_then(|config| config.check()).unwrap_err();
            assert!(error.message().contains(named), "{text}: {error}");
        }
    }

    #[test]
    fn a_file_as_windows_saves_it() {
        let config: Config = "\u{feff}[settings]\r\nlock_timeout = 500\r\n".parse().unwrap();
        assert_eq!(config.session_settings(), [("lock_timeout".to_owned(), "500".to_owned())]);
    }
}
