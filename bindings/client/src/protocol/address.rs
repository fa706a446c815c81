//! Connection URLs. What one leaves out comes from its service, then from libpq's variables, then from libpq's default files.
//! No message quotes a URL, which may hold a password.

use super::default_files::{Home, is_exposed, password_in, service_in};
use super::login::Methods;
use super::parameters::{PARAMETERS, is_given};
use orrerydb::{Error, Result, SqlState};
use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const CONNECT_SECONDS: u64 = 10;
const DEFAULT_PORT: u16 = 5432;
/// Where builds of libpq look for a server's socket.
const SOCKET_DIRECTORIES: [&str; 2] = ["/var/run/postgresql", "/tmp"];
/// Variables that libpq sends as settings.
const SETTING_VARIABLES: [[&str; 2]; 2] = [["DateStyle", "PGDATESTYLE"], ["TimeZone", "PGTZ"]];

/// With its port. A name that begins with a slash is the directory of a Unix socket.
pub type Host = (String, u16);

type Values = BTreeMap<String, String>;

pub struct Address {
    /// `server`, `source` or `target`, for messages.
    pub side: &'static str,
    pub hosts: Vec<Host>,
    /// Unless the URL names another.
    pub application: &'static str,
    /// TCP's user timeout, where the system has one.
    pub silence_max: Option<Duration>,
    pub(super) ssl_mode: SslMode,
    pub(super) methods: Methods,
    /// From `hostaddr`: where hosts are, whatever their names resolve to.
    pub(super) pinned: Vec<(Host, IpAddr)>,
    /// Names and values, in turns.
    pub(super) settings: Vec<String>,
    pub(super) home: Home,
    values: Values,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SslMode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

impl Address {
    /// Errors: 22023.
    pub fn parse(
        side: &'static str,
        url: &str,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Address> {
        Address::resolve(side, url, &|name| variable(name).filter(|value| is_given(name, value))).map_err(|why| {
            Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("the {side}'s URL {why}")).with_hint(
                "Write postgresql://USER:PASSWORD@HOST:PORT/DATABASE?sslmode=MODE, and percent-encode special characters. \
                 Variables such as PGSSLMODE count as part of it.",
            )
        })
    }

    fn resolve(
        side: &'static str,
        url: &str,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Address, String> {
        let home = Home::find(variable);
        let mut values = split(url).ok_or("is malformed")?;
        if let Some(service) = values.get("service").cloned().or_else(|| variable("PGSERVICE")) {
            for (name, value) in read_service(&service, &home, variable)? {
                values.entry(name).or_insert(value);
            }
            values.retain(|name, value| is_given(name, value));
        }
        if !values.keys().all(|name| PARAMETERS.iter().any(|parameter| parameter.name == name)) {
            return Err("may have only the parameters of libpq".to_owned());
        }
        for parameter in PARAMETERS {
            if let Some(value) = parameter.variable.and_then(variable) {
                values.entry(parameter.name.to_owned()).or_insert(value);
            }
            if let Some(why) = values.get(parameter.name).and_then(|value| parameter.objection(value)) {
                return Err(why);
            }
        }
        if !values.contains_key("user") {
            let user = ["USER", "LOGNAME", "USERNAME"].into_iter().find_map(variable);
            values.insert("user".to_owned(), user.ok_or("names no user")?);
        }
        let Places { mut hosts, pinned } = places(&values)?;
        if values.get("load_balance_hosts").is_some_and(|how| how == "random") {
            let random = RandomState::new();
            hosts.sort_by_cached_key(|host| random.hash_one(host));
        }
        let settings = SETTING_VARIABLES.iter().filter_map(|[name, from]| {
            Some([(*name).to_owned(), variable(from).filter(|value| !value.eq_ignore_ascii_case("default"))?])
        });
        Ok(Address {
            side,
            hosts,
            application: "orrery migrate",
            silence_max: None,
            ssl_mode: ssl_mode(&values)?,
            methods: values.get("require_auth").map_or(Ok(Methods::ALL), |list| Methods::parse(list))?,
            pinned,
            settings: settings.flatten().collect(),
            home,
            values,
        })
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        debug_assert!(PARAMETERS.iter().any(|parameter| parameter.name == name), "{name}");
        self.values.get(name).map(String::as_str)
    }

    pub(super) fn integer(&self, name: &str) -> Option<i32> {
        self.get(name)?.trim().parse().ok()
    }

    pub fn user(&self) -> &str {
        &self.values["user"]
    }

    pub(super) fn database(&self) -> &str {
        self.get("dbname").unwrap_or(self.user())
    }

    pub fn connect_timeout(&self) -> Duration {
        let seconds = self.integer("connect_timeout").filter(|seconds| *seconds > 0);
        Duration::from_secs(seconds.map_or(CONNECT_SECONDS, |seconds| seconds.unsigned_abs().into()))
    }

    /// The URL's, or that of the password file. Errors: 28P01.
    pub(super) fn password(&self, host: &Host) -> Result<String> {
        if let Some(password) = self.get("password") {
            return Ok(password.to_owned());
        }
        let missing =
            Error::new(SqlState::INVALID_PASSWORD, format!("the {} asks for a password", self.side));
        let path = self.get("passfile").map_or_else(|| self.home.password_file(), PathBuf::from);
        if is_exposed(&path, false) {
            return Err(missing.with_hint(format!(
                "{} is ignored, because others may use it. Give it the mode 0600.",
                path.display()
            )));
        }
        // As in libpq, a file that cannot be read has no passwords.
        let text = String::from_utf8_lossy(&std::fs::read(&path).unwrap_or_default()).into_owned();
        let (name, port) = host;
        let alias = SOCKET_DIRECTORIES.contains(&name.as_str()).then_some("localhost");
        let mut names = [name.as_str()].into_iter().chain(alias);
        let found = names
            .find_map(|name| password_in(&text, [name, &port.to_string(), self.database(), self.user()]));
        found.ok_or_else(|| missing.with_hint("Set PGPASSWORD, or put it into the URL or into ~/.pgpass."))
    }

    /// Points a libpq program here. Its arguments would be visible to other users, so all that can be secret goes by variables.
    pub fn pass_to(&self, command: &mut Command) {
        let variables =
            PARAMETERS.iter().filter_map(|parameter| Some((parameter.variable?, self.get(parameter.name)?)));
        command.envs(variables).env_remove("PGSERVICE");
        // A libpq from before version 16 ignores this variable, but refuses the parameter.
        if let Some(methods) = self.get("require_auth") {
            command.arg(format!("--dbname=require_auth={methods}"));
        }
    }
}

struct Places {
    hosts: Vec<Host>,
    pinned: Vec<(Host, IpAddr)>,
}

fn places(values: &Values) -> Result<Places, String> {
    let list = |name: &str| values.get(name).map_or(Vec::new(), |text| text.split(',').collect());
    let [names, addresses, ports] = ["host", "hostaddr", "port"].map(list);
    if !names.is_empty() && !addresses.is_empty() && names.len() != addresses.len() {
        return Err("has not as many values of hostaddr as of host".to_owned());
    }
    let mut places = Places { hosts: Vec::new(), pinned: Vec::new() };
    for place in 0..names.len().max(addresses.len()).max(1) {
        let port = match ports.iter().cycle().nth(place) {
            None | Some(&"") => DEFAULT_PORT,
            Some(text) => text.parse().map_err(|_| "has an invalid port")?,
        };
        let [name, address] =
            [&names, &addresses].map(|list| list.get(place).copied().filter(|text| !text.is_empty()));
        let host = (name.or(address).unwrap_or_else(|| default_host(port)).to_owned(), port);
        if let Some(address) = address {
            places.pinned.push((host.clone(), address.parse().map_err(|_| "has an invalid hostaddr")?));
        }
        places.hosts.push(host);
    }
    Ok(places)
}

fn default_host(port: u16) -> &'static str {
    if cfg!(windows) {
        return "localhost";
    }
    // Anybody can make a socket in /tmp, so it serves only where the system has no folder for PostgreSQL's.
    let [own, shared] = SOCKET_DIRECTORIES;
    if Path::new(own).exists() || !Path::new(shared).join(format!(".s.PGSQL.{port}")).exists() {
        own
    } else {
        shared
    }
}

fn ssl_mode(values: &Values) -> Result<SslMode, String> {
    let has = |name: &str, value: &str| values.get(name).is_some_and(|own| own == value);
    let mode = match values.get("sslmode").map(String::as_str) {
        Some("disable") => SslMode::Disable,
        Some("allow") => SslMode::Allow,
        Some("prefer") => SslMode::Prefer,
        Some("require") => SslMode::Require,
        Some("verify-ca") => SslMode::VerifyCa,
        Some(_) => SslMode::VerifyFull,
        None if has("sslrootcert", "system") => SslMode::VerifyFull,
        None if has("requiressl", "1") => SslMode::Require,
        None => SslMode::Prefer,
    };
    // Anybody can get some certificate from the system's authorities.
    if has("sslrootcert", "system") && mode != SslMode::VerifyFull {
        return Err("has sslrootcert=system, which needs sslmode=verify-full".to_owned());
    }
    if has("sslnegotiation", "direct") && mode < SslMode::Require {
        return Err("has sslnegotiation=direct, which needs sslmode=require or a stricter one".to_owned());
    }
    Ok(mode)
}

fn read_service(
    service: &str,
    home: &Home,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<Values, String> {
    let own = variable("PGSERVICEFILE").map_or_else(|| home.service_file(), PathBuf::from);
    let of_system =
        Path::new(&variable("PGSYSCONFDIR").unwrap_or_else(|| "/etc/postgresql-common".to_owned()))
            .join("pg_service.conf");
    for path in [own, of_system].iter().filter(|path| path.exists()) {
        let unusable = |why: &dyn std::fmt::Display| {
            format!("names a service, and {} cannot be used: {why}", path.display())
        };
        let text = std::fs::read_to_string(path).map_err(|error| unusable(&error))?;
        if let Some(values) =
            service_in(&text, service).map_err(|line| unusable(&format!("line {line} is malformed")))?
        {
            return Ok(values);
        }
    }
    Err("names a service that is not defined".to_owned())
}

fn split(url: &str) -> Option<Values> {
    fn cut(text: &str, at: char) -> (&str, &str) {
        text.split_once(at).unwrap_or((text, ""))
    }
    let decoded = |text: &str| {
        percent_decode_str(text)
            .decode_utf8()
            .ok()
            .filter(|plain| !plain.contains('\0'))
            .map(|plain| plain.into_owned())
    };
    let rest = url.strip_prefix("postgresql://").or_else(|| url.strip_prefix("postgres://"))?;
    // The login ends before the path, so an @ in the query is ordinary.
    let login_end = rest[..rest.find('/').unwrap_or(rest.len())].rfind('@');
    let (login, rest) = login_end.map_or(("", rest), |end| (&rest[..end], &rest[end + 1..]));
    let (user, password) = cut(login, ':');
    let (rest, query) = cut(rest, '?');
    let (authority, database) = cut(rest, '/');
    // That is a password with a slash, whose start would be shown as a port.
    if login_end.is_none() && authority.contains(':') && database.contains('@') {
        return None;
    }
    let (hosts, ports): (Vec<_>, Vec<_>) = authority
        .split(',')
        .map(|host| host.rsplit_once(':').filter(|_| !host.ends_with(']')).unwrap_or((host, "")))
        .map(|(host, port)| (host.trim_matches(['[', ']']), port))
        .unzip();
    let hosts = hosts.join(",");
    let ports = ports.join(",");
    let mut pairs = vec![
        ("user", user),
        ("password", password),
        ("dbname", database),
        ("host", &hosts),
        ("port", &ports),
    ];
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        pairs.push(match pair.split_once('=')? {
            // JDBC's spelling, and that of old versions of libpq.
            ("ssl", "true") | ("requiressl", "1") => ("sslmode", "require"),
            pair => pair,
        });
    }
    pairs
        .into_iter()
        .filter(|(name, value)| is_given(name, value))
        .map(|(name, value)| decoded(name).zip(decoded(value)))
        .collect()
}
