//! All connection parameters of libpq 18, and what this client does with each. A safeguard is honoured or refused, never ignored.

pub(super) struct Parameter {
    pub name: &'static str,
    pub variable: Option<&'static str>,
    pub handling: Handling,
}

pub(super) enum Handling {
    /// Any text is honoured.
    Text,
    Integer,
    /// These values are honoured. Any other is invalid, or asks for what this client lacks.
    OneOf(&'static [&'static str]),
    /// It protects nothing, or only configures a way of logging in that this client refuses when a server asks for it.
    Harmless,
    Refused,
}

use Handling::{Harmless, Integer, OneOf, Refused, Text};

const TLS_VERSIONS: Handling = OneOf(&["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"]);

const fn row(name: &'static str, variable: &'static str, handling: Handling) -> Parameter {
    Parameter { name, variable: if variable.is_empty() { None } else { Some(variable) }, handling }
}

pub(super) const PARAMETERS: &[Parameter] = &[
    row("service", "PGSERVICE", Text),
    row("host", "PGHOST", Text),
    row("hostaddr", "PGHOSTADDR", Text),
    row("port", "PGPORT", Text),
    row("dbname", "PGDATABASE", Text),
    row("user", "PGUSER", Text),
    row("password", "PGPASSWORD", Text),
    row("passfile", "PGPASSFILE", Text),
    row("require_auth", "PGREQUIREAUTH", Text),
    row("channel_binding", "PGCHANNELBINDING", OneOf(&["disable", "prefer", "require"])),
    row("connect_timeout", "PGCONNECT_TIMEOUT", Text),
    row("options", "PGOPTIONS", Text),
    row("application_name", "PGAPPNAME", Text),
    row("fallback_application_name", "", Text),
    row("keepalives", "", Integer),
    row("keepalives_idle", "", Integer),
    row("keepalives_interval", "", Integer),
    row("keepalives_count", "", Integer),
    row("tcp_user_timeout", "", Integer),
    row(
        "target_session_attrs",
        "PGTARGETSESSIONATTRS",
        OneOf(&["any", "read-write", "read-only", "primary", "standby", "prefer-standby"]),
    ),
    row("load_balance_hosts", "PGLOADBALANCEHOSTS", OneOf(&["disable", "random"])),
    row(
        "sslmode",
        "PGSSLMODE",
        OneOf(&["disable", "allow", "prefer", "require", "verify-ca", "verify-full"]),
    ),
    row("requiressl", "PGREQUIRESSL", Integer),
    row("sslnegotiation", "PGSSLNEGOTIATION", OneOf(&["postgres", "direct"])),
    row("sslrootcert", "PGSSLROOTCERT", Text),
    row("sslcrl", "PGSSLCRL", Text),
    row("sslcrldir", "PGSSLCRLDIR", Text),
    row("sslcert", "PGSSLCERT", Text),
    row("sslkey", "PGSSLKEY", Text),
    row("sslcertmode", "PGSSLCERTMODE", OneOf(&["disable", "allow"])),
    row("sslsni", "PGSSLSNI", Integer),
    row("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION", TLS_VERSIONS),
    row("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION", TLS_VERSIONS),
    // It is refused for a Unix socket, and means nothing over TCP.
    row("requirepeer", "PGREQUIREPEER", Text),
    row("gssencmode", "PGGSSENCMODE", OneOf(&["disable", "prefer"])),
    row("min_protocol_version", "PGMINPROTOCOLVERSION", OneOf(&["3.0"])),
    row("replication", "", OneOf(&["0", "false", "no", "off"])),
    row("scram_client_key", "", Refused),
    row("scram_server_key", "", Refused),
    // Texts are always UTF-8.
    row("client_encoding", "", Harmless),
    row("max_protocol_version", "", Harmless),
    row("sslcompression", "", Harmless),
    row("sslkeylogfile", "", Harmless),
    // An encrypted key is refused when it is read.
    row("sslpassword", "", Harmless),
    row("krbsrvname", "", Harmless),
    row("gsslib", "", Harmless),
    row("gssdelegation", "", Harmless),
    row("oauth_issuer", "", Harmless),
    row("oauth_client_id", "", Harmless),
    row("oauth_client_secret", "", Harmless),
    row("oauth_scope", "", Harmless),
];

impl Parameter {
    /// Why a value cannot be taken. The reason does not quote it, since it may be part of a password.
    pub fn objection(&self, value: &str) -> Option<String> {
        let name = self.name;
        match self.handling {
            Integer if value.trim().parse::<i32>().is_err() => {
                Some(format!("has an invalid {name}: it is an integer"))
            }
            OneOf(values) if !values.iter().any(|known| *known == value || is_tls_version(known, value)) => {
                Some(format!("has an invalid {name}: this client takes {}", values.join(", ")))
            }
            Refused => Some(format!("has {name}, which this client does not support")),
            Text | Integer | OneOf(_) | Harmless => None,
        }
    }
}

/// An empty value means none, except where libpq takes only certain words. There it may come from a variable that was not set.
pub(super) fn is_given(name: &str, value: &str) -> bool {
    let is_choice = |parameter: &Parameter| {
        matches!(parameter.handling, OneOf(_))
            && !matches!(
                parameter.name,
                "ssl_min_protocol_version" | "ssl_max_protocol_version" | "replication"
            )
    };
    !value.is_empty()
        || PARAMETERS.iter().any(|parameter| {
            (parameter.name == name || parameter.variable == Some(name)) && is_choice(parameter)
        })
}

/// Only these values may be written in any case.
fn is_tls_version(known: &str, value: &str) -> bool {
    known.starts_with("TLS") && known.eq_ignore_ascii_case(value)
}
