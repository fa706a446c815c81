//! Connection URLs, with libpq's environment variables as defaults. No message quotes a URL, which may hold a password.

use orrerydb::{Error, Result, SqlState};
use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

const CONNECT_SECONDS: u64 = 10;

/// The parameters that a URL may have, and their variables.
const PARAMETERS: [(&str, &str); 12] = [
    ("host", "PGHOST"),
    ("port", "PGPORT"),
    ("user", "PGUSER"),
    ("password", "PGPASSWORD"),
    ("dbname", "PGDATABASE"),
    ("sslmode", "PGSSLMODE"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("application_name", "PGAPPNAME"),
    ("options", "PGOPTIONS"),
];

/// With its port. A name that begins with a slash is the directory of a Unix socket.
pub type Host = (String, u16);

pub struct Address {
    /// `server`, `source` or `target`, for messages.
    pub side: &'static str,
    pub hosts: Vec<Host>,
    /// Unless the URL names another.
    pub application: &'static str,
    /// TCP's user timeout, where the system has one.
    pub silence_max: Option<Duration>,
    values: BTreeMap<String, String>,
}

impl Address {
    pub fn parse(
        side: &'static str,
        url: &str,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Address> {
        let invalid = |why: &str| {
            Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("the {side}'s URL {why}"))
                .with_hint("Write postgresql://USER:PASSWORD@HOST:PORT/DATABASE?sslmode=MODE, and percent-encode special characters.")
        };
        let mut values = split(url).ok_or_else(|| invalid("is malformed"))?;
        if !values.keys().all(|name| PARAMETERS.iter().any(|it| it.0 == name)) {
            return Err(invalid(&format!(
                "may have only these parameters: {}",
                PARAMETERS.map(|it| it.0).join(", ")
            )));
        }
        for (name, fallback) in PARAMETERS.into_iter().chain([("user", "USER")]) {
            if let Some(value) = variable(fallback).filter(|it| !it.is_empty()) {
                values.entry(name.to_owned()).or_insert(value);
            }
        }
        if let Some(missing) = ["host", "user"].iter().find(|it| !values.contains_key(**it)) {
            return Err(invalid(&format!("names no {missing}")));
        }
        let ports = values.get("port").map_or("", String::as_str).split(',').cycle();
        let hosts = values["host"].split(',').zip(ports).map(|(host, port)| {
            Some((host.to_owned(), if port.is_empty() { 5432 } else { port.parse().ok()? }))
        });
        let hosts = hosts.collect::<Option<_>>().ok_or_else(|| invalid("has an invalid port"))?;
        let address = Address { side, hosts, application: "orrery migrate", silence_max: None, values };
        match address.ssl_mode() {
            "disable" | "allow" | "prefer" | "require" | "verify-ca" | "verify-full" => Ok(address),
            _ => Err(invalid("has an invalid sslmode")),
        }
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    pub fn user(&self) -> &str {
        &self.values["user"]
    }

    pub fn connect_timeout(&self) -> Duration {
        Duration::from_secs(
            self.get("connect_timeout")
                .and_then(|it| it.parse().ok())
                .filter(|it| *it > 0)
                .unwrap_or(CONNECT_SECONDS),
        )
    }

    pub fn ssl_mode(&self) -> &str {
        self.get("sslmode").unwrap_or("prefer")
    }

    /// Points a libpq program here. Its arguments would be visible to other users.
    pub fn pass_to(&self, command: &mut Command) {
        command.env_remove("PGSERVICE").env_remove("PGHOSTADDR");
        command.envs(PARAMETERS.iter().filter_map(|(name, variable)| Some((variable, self.get(name)?))));
    }
}

fn split(url: &str) -> Option<BTreeMap<String, String>> {
    fn cut(text: &str, at: char) -> (&str, &str) {
        text.split_once(at).unwrap_or((text, ""))
    }
    let rest = url.strip_prefix("postgresql://").or_else(|| url.strip_prefix("postgres://"))?;
    let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
    if login.contains(['/', '?']) {
        return None;
    }
    let ((user, password), (rest, query)) = (cut(login, ':'), cut(rest, '?'));
    let (authority, database) = cut(rest, '/');
    let (hosts, ports): (Vec<_>, Vec<_>) = authority
        .split(',')
        .map(|it| it.rsplit_once(':').filter(|_| !it.ends_with(']')).unwrap_or((it, "")))
        .map(|(host, port)| (host.trim_matches(['[', ']']), port))
        .unzip();
    let (hosts, ports) = (hosts.join(","), ports.join(","));
    [("user", user), ("password", password), ("dbname", database), ("host", &hosts), ("port", &ports)]
        .into_iter()
        .chain(query.split('&').map(|it| cut(it, '=')))
        .filter(|it| !it.1.is_empty())
        .map(|(name, value)| {
            let value = percent_decode_str(value).decode_utf8().ok().filter(|it| !it.contains('\0'))?;
            Some((name.to_owned(), value.into_owned()))
        })
        .collect()
}
