//! The first packets of a connection, which have no type byte: a request for encryption, a cancellation, or
//! who the client is.

use crate::backend::CancelKey;
use crate::channel::{Channel, Transport};
use crate::frontend::SMALL_BYTES_MAX;
use crate::{attach, violation};
use orrery_base::{Error, Result, SqlState, limits};
use orrery_sql::binary::Reader;
use orrery_types::{names, text};

const VERSION_3_0: u32 = 3 << 16;
pub(crate) const VERSION_3_2: u32 = VERSION_3_0 + 2;
pub const CANCEL_REQUEST: u32 = 1234 << 16 | 5678;
pub const TLS_REQUEST: u32 = 1234 << 16 | 5679;
pub const GSS_REQUEST: u32 = 1234 << 16 | 5680;

/// What a client's first packet asks for.
pub enum Opening {
    /// The client was told to start the TLS handshake. Another opening follows it.
    Tls,
    Cancel(CancelKey),
    Login(Login),
    /// With the value of [`attach::OPTION`].
    Join(Login, String),
}

/// Who a client says it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Login {
    pub user: String,
    pub database: String,
    /// A later entry overrides an earlier one of the same name.
    pub settings: Vec<(String, String)>,
    /// How long a secret its version of the protocol takes for a [`CancelKey`].
    pub secret_bytes: usize,
    /// `replication=database`
    pub is_replication: bool,
}

/// The longest token, as in PostgreSQL.
pub const TOKEN_BYTES_MAX: usize = 65_535;

/// Asks for a password in clear, which is how any driver can send a token. Errors: 08P01, 08006.
pub async fn token(channel: &mut Channel<impl Transport>) -> Result<String> {
    channel.output.authentication(crate::output::Authentication::CleartextPassword, &[]);
    let mut body = Vec::new();
    channel.message(&mut body, |tag| (tag == b'p').then_some(TOKEN_BYTES_MAX + 1)).await?;
    Ok(String::from_utf8_lossy(Reader(&body).string()?).into_owned())
}

/// Reads up to the packet that says what the client wants. Errors: 08P01, 08006; 0A000 for another protocol;
/// 28000 without a user.
pub async fn opening(channel: &mut Channel<impl Transport>, offers_tls: bool) -> Result<Opening> {
    let (mut body, mut refused) = (Vec::new(), Vec::new());
    loop {
        // Whoever sends no such packet does not speak this protocol, or is hanging up (Terminate), and gets no answer.
        let framed = channel.frame(0, &mut body, SMALL_BYTES_MAX).await;
        framed.map_err(|error| Error::new(SqlState::CONNECTION_FAILURE, error.message()))?;
        let mut reader = Reader(&body);
        match reader.u32()? {
            CANCEL_REQUEST => {
                return Ok(Opening::Cancel(CancelKey {
                    process: reader.u32()?,
                    secret: reader.rest().to_vec(),
                }));
            }
            // A man in the middle could have injected these bytes, and they would pass as encrypted.
            TLS_REQUEST if channel.peek().is_some() => {
                return Err(violation("received unencrypted data after SSL request"));
            }
            TLS_REQUEST if offers_tls => {
                channel.output.bytes.push(b'S');
                return channel.flush().await.map(|()| Opening::Tls);
            }
            request @ (TLS_REQUEST | GSS_REQUEST) if !refused.contains(&request) => {
                refused.push(request);
                channel.output.bytes.push(b'N');
            }
            version if version >> 16 == VERSION_3_0 >> 16 => {
                let (opening, unknown) = login(version, reader)?;
                if version > VERSION_3_2 || !unknown.is_empty() {
                    channel.output.negotiate_version(version.min(VERSION_3_2), &unknown);
                }
                return Ok(opening);
            }
            version => {
                let (major, minor) = (version >> 16, version & 0xffff);
                let message =
                    format!("unsupported frontend protocol {major}.{minor}: server supports 3.0 to 3.2");
                return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
        }
    }
}

/// The start-up packet, and the extensions of the protocol that it asks for.
fn login(version: u32, mut reader: Reader<'_>) -> Result<(Opening, Vec<String>)> {
    let mut login = Login { secret_bytes: if version >= VERSION_3_2 { 32 } else { 4 }, ..Login::default() };
    let (mut unknown, mut attach_option) = (Vec::new(), None);
    while reader.0 != [0] {
        let (name, value) = (text::from_utf8(reader.string()?)?, reader.string()?);
        // Programs take it from the name of their file, in whatever encoding that has.
        let lossy =
            (name == "application_name").then(|| String::from_utf8_lossy(value).replace('\u{fffd}', "?"));
        let value = lossy.as_deref().map_or_else(|| text::from_utf8(value), Ok)?;
        match name {
            "user" => login.user = names::cut(value, limits::IDENTIFIER_BYTES_MAX).to_owned(),
            "database" => login.database = names::cut(value, limits::IDENTIFIER_BYTES_MAX).to_owned(),
            "options" => drop(login.settings.splice(..0, options(value)?)),
            "replication" if matches!(value, "0" | "false" | "off" | "no") => {}
            "replication" if value == "database" => login.is_replication = true,
            "replication" => return Err(crate::physical_replication()),
            attach::OPTION => attach_option = Some(value.to_owned()),
            _ if name.starts_with("_pq_.") => unknown.push(name.to_owned()),
            _ => login.settings.push((name.to_owned(), value.to_owned())),
        }
    }
    if login.user.is_empty() {
        let message = "no user name specified in startup packet";
        return Err(Error::new(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, message));
    }
    if login.database.is_empty() {
        login.database.clone_from(&login.user);
    }
    match attach_option {
        Some(option) => Ok((Opening::Join(login, option), unknown)),
        None => Ok((Opening::Login(login), unknown)),
    }
}

/// `-c name=value` and `--name=value`, with a backslash before a blank that divides nothing. Errors: 42601.
fn options(text: &str) -> Result<Vec<(String, String)>> {
    let (mut words, mut word, mut chars) = (Vec::new(), String::new(), text.chars());
    while let Some(next) = chars.next() {
        match next {
            '\\' => word.extend(chars.next()),
            _ if next.is_ascii_whitespace() => words.push(std::mem::take(&mut word)),
            _ => word.push(next),
        }
    }
    let mut words = words.iter().chain([&word]).map(String::as_str).filter(|it| !it.is_empty());
    let mut settings = Vec::new();
    while let Some(word) = words.next() {
        let setting = match word {
            "-c" => words.next(),
            _ => word.strip_prefix("--").or_else(|| word.strip_prefix("-c")),
        };
        let (name, value) = setting.and_then(|it| it.split_once('=')).ok_or_else(|| {
            Error::new(
                SqlState::SYNTAX_ERROR,
                format!("invalid command-line argument for server process: {word}"),
            )
        })?;
        settings.push((name.replace('-', "_"), value.to_owned()));
    }
    Ok(settings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_in_all_their_forms() {
        let read = options(r"-c a=1  -cb=x\ y --work-mem=2=3").unwrap();
        let read: Vec<_> = read.iter().map(|it| (it.0.as_str(), it.1.as_str())).collect();
        assert_eq!(read, [("a", "1"), ("b", "x y"), ("work_mem", "2=3")]);
        for bad in ["-c", "a=1", "-c a"] {
            assert_eq!(options(bad).unwrap_err().code(), SqlState::SYNTAX_ERROR);
        }
    }
}
