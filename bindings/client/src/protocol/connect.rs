//! Opens a session: which host, with or without TLS, and whether its server is of the kind that `target_session_attrs` asks for.

use super::address::SslMode;
use super::{Address, CHUNK_BYTES, Client, Host, login, malformed, socket};
use orrerydb::{Birth, Error, Result, SqlState};
use std::collections::HashMap;

const PROTOCOL_VERSION: u32 = 3 << 16;

impl Client {
    /// Connects to the first host that lets it in.
    pub fn connect(address: &Address, parameters: &[&str]) -> Result<Client> {
        let mut client = Err(malformed());
        if address.get("target_session_attrs") == Some("prefer-standby") {
            for host in &address.hosts {
                client = client.or_else(|_| Client::log_in(address, host, parameters)?.of_kind("standby"));
            }
        }
        for host in &address.hosts {
            client = client.or_else(|_| Client::connect_to(address, host, parameters));
        }
        client
    }

    pub fn connect_to(address: &Address, host: &Host, parameters: &[&str]) -> Result<Client> {
        Client::log_in(address, host, parameters)?
            .of_kind(address.get("target_session_attrs").unwrap_or("any"))
    }

    fn log_in(address: &Address, host: &Host, parameters: &[&str]) -> Result<Client> {
        let attempt = |asks_for_tls| -> Result<(Client, Result<()>)> {
            let mut client =
                Client::starting(address, socket::open(address, host, asks_for_tls)?, parameters);
            client.set_timeout(Some(address.connect_timeout()))?;
            let outcome = login::authenticate(&mut client, address, host);
            Ok((client, outcome))
        };
        let (mut client, outcome) = attempt(address.ssl_mode != SslMode::Disable)?;
        if let Err(refusal) = outcome {
            // A server that has TLS may let this client in only without it. Who names authorities does not want that.
            let may_go_without = address.ssl_mode < SslMode::Require && address.get("sslrootcert").is_none();
            let lacks_rule =
                refusal.code() == SqlState::INVALID_AUTHORIZATION_SPECIFICATION && !client.was_challenged;
            if !(may_go_without && lacks_rule && client.socket.is_encrypted()) {
                return Err(refusal);
            }
            let Ok((plain, Ok(()))) = attempt(false) else { return Err(refusal) };
            client = plain;
        }
        client.wait_for(b'Z')?;
        client.set_timeout(None)?;
        Ok(client)
    }

    /// With the startup message queued.
    fn starting(address: &Address, socket: Box<dyn socket::Socket>, parameters: &[&str]) -> Client {
        let application = address.get("application_name").or(address.get("fallback_application_name"));
        let mut words =
            vec!["user", address.user(), "database", address.database(), "client_encoding", "UTF8"];
        words.extend(["application_name", application.unwrap_or(address.application)]);
        words.extend(address.get("options").into_iter().flat_map(|options| ["options", options]));
        // A server takes the last value of a setting, so the caller's have the last word.
        words.extend(address.settings.iter().map(String::as_str));
        words.extend(parameters);
        words.push("\0");
        let body = words.join("\0");
        Client {
            side: address.side,
            socket,
            input: Vec::new(),
            consumed: 0,
            chunk: vec![0; CHUNK_BYTES].into(),
            output: [
                &(body.len() as u32 + 8).to_be_bytes(),
                &PROTOCOL_VERSION.to_be_bytes(),
                body.as_bytes(),
            ]
            .concat(),
            prepared: HashMap::new(),
            settings: HashMap::new(),
            cancel_key: Vec::new(),
            was_challenged: false,
            birth: Birth::here(),
        }
    }

    /// Errors: 08006 if the session is not as a value of `target_session_attrs` asks.
    fn of_kind(mut self, kind: &str) -> Result<Client> {
        let fits = match kind {
            "read-write" | "read-only" => {
                self.answers("SHOW transaction_read_only", "on")? == (kind == "read-only")
            }
            "primary" | "standby" => {
                self.answers("SELECT pg_catalog.pg_is_in_recovery()", "t")? == (kind == "standby")
            }
            _ => true,
        };
        match fits {
            true => Ok(self),
            false => Err(Error::new(
                SqlState::CONNECTION_FAILURE,
                format!("the {} is not {kind}, as target_session_attrs asks", self.side),
            )),
        }
    }

    /// Whether a query gives one row with this one value.
    fn answers(&mut self, sql: &str, value: &str) -> Result<bool> {
        self.send(b'Q', &[sql.as_bytes(), b"\0"]);
        let rows = self.collect(b'D')?;
        // A row begins with its number of values, and the length of the first.
        let first = rows.first().and_then(|row| row.get(6..)).ok_or_else(malformed)?;
        Ok(first == value.as_bytes())
    }
}
