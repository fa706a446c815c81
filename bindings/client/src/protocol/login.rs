//! Answers a server's request for a password: SCRAM-SHA-256 with or without channel binding, MD5, or clear text.
//!
//! `require_auth` and `channel_binding` are checked before anything secret is sent, and again before the login counts as done.

use super::{Address, Client, Host, Reader, malformed};
use orrerydb::{Error, Result, SqlState};
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{
    ChannelBinding, SCRAM_SHA_256, SCRAM_SHA_256_PLUS, ScramSha256,
};

const OK: u32 = 0;
const CLEAR_TEXT: u32 = 3;
const MD5: u32 = 5;
const SASL: u32 = 10;
const SASL_CONTINUE: u32 = 11;
const SASL_FINAL: u32 = 12;

/// The names of `require_auth`, in the order of the bits of [`Methods`]. This client has those that are a [`Method`].
const METHOD_NAMES: [&str; 7] = ["none", "password", "md5", "scram-sha-256", "gss", "sspi", "oauth"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Method {
    None,
    ClearText,
    Md5,
    Scram,
}

/// The ways of logging in that a server may ask for.
#[derive(Clone, Copy)]
pub(super) struct Methods(u8);

impl Methods {
    pub const ALL: Methods = Methods(u8::MAX);

    /// Reads a list of those that are allowed, or of those that are not, each after `!`.
    pub fn parse(list: &str) -> Result<Methods, String> {
        let is_negated = list.starts_with('!');
        let mut listed = 0;
        for item in list.split(',') {
            let name = if is_negated { item.strip_prefix('!') } else { Some(item) };
            let bit = METHOD_NAMES.iter().position(|known| Some(*known) == name);
            listed |= 1
                << bit.ok_or_else(|| {
                    format!(
                        "has an invalid require_auth: it lists {}, all or none after !",
                        METHOD_NAMES.join(", ")
                    )
                })?;
        }
        Ok(Methods(if is_negated { !listed } else { listed }))
    }

    fn allows(self, method: Method) -> bool {
        let Methods(bits) = self;
        bits & (1 << method as u8) != 0
    }
}

pub fn authenticate(client: &mut Client, address: &Address, host: &Host) -> Result<()> {
    let (code, details) = request(client)?;
    client.was_challenged = true;
    let method = match code {
        OK => Method::None,
        CLEAR_TEXT => Method::ClearText,
        MD5 => Method::Md5,
        SASL => Method::Scram,
        _ => return Err(unknown_method(address)),
    };
    if !address.methods.allows(method) {
        let name = METHOD_NAMES[method as usize];
        return Err(unsafe_login(
            address,
            &format!("uses the method {name}, which require_auth does not allow"),
        ));
    }
    if method != Method::Scram && address.get("channel_binding") == Some("require") {
        return Err(unbound(address));
    }
    match method {
        Method::None => return Ok(()),
        Method::ClearText => client.send(b'p', &[address.password(host)?.as_bytes(), b"\0"]),
        Method::Md5 => {
            let salt = details.try_into().map_err(|_| malformed())?;
            let answer = md5_hash(address.user().as_bytes(), address.password(host)?.as_bytes(), salt);
            client.send(b'p', &[answer.as_bytes(), b"\0"]);
        }
        Method::Scram => scram(client, address, host, &details)?,
    }
    expect(client, OK).map(drop)
}

/// 96 random bits, in hexadecimal.
pub fn random_token() -> Result<String> {
    let random = ring::rand::generate::<[u8; 12]>(&ring::rand::SystemRandom::new());
    let bytes =
        random.map_err(|_| Error::new(SqlState::SYSTEM_ERROR, "the system has no randomness"))?.expose();
    Ok(bytes.map(|byte| format!("{byte:02x}")).concat())
}

fn scram(client: &mut Client, address: &Address, host: &Host, mechanisms: &[u8]) -> Result<()> {
    let offers = |name: &str| mechanisms.split(|byte| *byte == 0).any(|offered| offered == name.as_bytes());
    let end_point = client.socket.end_point().filter(|_| address.get("channel_binding") != Some("disable"));
    let (mechanism, binding) = match end_point {
        Some(hash) if offers(SCRAM_SHA_256_PLUS) => {
            (SCRAM_SHA_256_PLUS, ChannelBinding::tls_server_end_point(hash))
        }
        _ if address.get("channel_binding") == Some("require") => return Err(unbound(address)),
        _ if !offers(SCRAM_SHA_256) => return Err(unknown_method(address)),
        // This tells a server that does offer binding that somebody has removed the offer.
        Some(_) => (SCRAM_SHA_256, ChannelBinding::unrequested()),
        None => (SCRAM_SHA_256, ChannelBinding::unsupported()),
    };
    let mut exchange = ScramSha256::new(address.password(host)?.as_bytes(), binding);
    let first = exchange.message();
    client.send(b'p', &[mechanism.as_bytes(), b"\0", &(first.len() as u32).to_be_bytes(), first]);
    exchange
        .update(&expect(client, SASL_CONTINUE)?)
        .map_err(|error| unsafe_login(address, &format!("has sent a bad challenge: {error}")))?;
    client.send(b'p', &[exchange.message()]);
    exchange
        .finish(&expect(client, SASL_FINAL)?)
        .map_err(|_| unsafe_login(address, "could not prove that it knows the password"))
}

fn request(client: &mut Client) -> Result<(u32, Vec<u8>)> {
    let (b'R', body) = client.receive()? else { return Err(malformed()) };
    let code = Reader(&body).u32()?;
    Ok((code, body[size_of::<u32>()..].to_vec()))
}

fn expect(client: &mut Client, wanted: u32) -> Result<Vec<u8>> {
    let (code, details) = request(client)?;
    if code == wanted { Ok(details) } else { Err(malformed()) }
}

fn unknown_method(address: &Address) -> Error {
    Error::unsupported(format!("the {}'s authentication method", address.side))
}

fn unbound(address: &Address) -> Error {
    unsafe_login(address, "does not bind the login to TLS, which channel_binding requires")
}

fn unsafe_login(address: &Address, what: &str) -> Error {
    Error::new(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, format!("the {} {what}", address.side))
}
