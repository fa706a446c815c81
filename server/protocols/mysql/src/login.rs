//! The connection phase: the greeting, TLS, and the password.
//!
//! The server keeps SCRAM verifiers, against which none of MySQL's scrambles can be checked. So it asks for the password itself, and only
//! where nobody else can read it: by the full exchange of `caching_sha2_password` under TLS, and by `mysql_clear_password` on loopback.

use crate::packet::{Channel, Reader};
use crate::results::AUTOCOMMIT;
use orrery_base::{Error, Result};
use orrery_gateway::{Gateway, Login};

const LONG_PASSWORD: u32 = 1;
const FOUND_ROWS: u32 = 1 << 1;
const LONG_FLAG: u32 = 1 << 2;
const CONNECT_WITH_DB: u32 = 1 << 3;
const PROTOCOL_41: u32 = 1 << 9;
const SSL: u32 = 1 << 11;
const TRANSACTIONS: u32 = 1 << 13;
const SECURE_CONNECTION: u32 = 1 << 15;
const MULTI_STATEMENTS: u32 = 1 << 16;
const MULTI_RESULTS: u32 = 1 << 17;
const PLUGIN_AUTH: u32 = 1 << 19;
const LENGTH_ENCODED_AUTH: u32 = 1 << 21;
const OFFERED: u32 = LONG_PASSWORD
    | FOUND_ROWS
    | LONG_FLAG
    | CONNECT_WITH_DB
    | PROTOCOL_41
    | TRANSACTIONS
    | SECURE_CONNECTION
    | MULTI_STATEMENTS
    | MULTI_RESULTS
    | PLUGIN_AUTH
    | LENGTH_ENCODED_AUTH;

const SHA2_PLUGIN: &str = "caching_sha2_password";
const CLEAR_PLUGIN: &str = "mysql_clear_password";
const NATIVE_PLUGIN: &str = "mysql_native_password";
const PERFORM_FULL_AUTHENTICATION: [u8; 2] = [1, 4];
const LOGIN_BYTES_MAX: usize = 64 << 10;
/// For a client that names no database.
const DEFAULT_DATABASE: &str = "postgres";
/// A session's `application_name` is this and its connection id, by which KILL finds it.
pub(crate) const APPLICATION: &str = "mysql-";
/// `utf8mb4_general_ci`, which every client knows. Some would take `utf8mb4_bin` for bytes.
pub(crate) const UTF8: u8 = 45;

/// What the connection phase has settled.
pub(crate) struct Handshake {
    /// Drawn at random, because the greeting tells it before there is a session.
    pub(crate) connection_id: u32,
    pub(crate) allows_multiple_statements: bool,
    /// The client counts the rows that an UPDATE finds, and not those that it changes.
    pub(crate) counts_found_rows: bool,
    is_encrypted: bool,
    nonce: [u8; 20],
}

/// A client's first answer, or its `COM_CHANGE_USER`.
struct Claim<'a> {
    user: &'a str,
    database: &'a str,
    plugin: &'a str,
    has_password: bool,
}

impl Handshake {
    pub(crate) async fn perform(channel: &mut Channel<impl Gateway>) -> Result<(Handshake, Login)> {
        let mut handshake = Handshake::greet(channel);
        let mut answer = ask(channel).await?;
        if Reader(&answer).integer(4)? as u32 & SSL != 0 {
            // After a failed handshake there is no stream for an error packet.
            channel.is_torn = true;
            channel.transport.start_tls(std::mem::take(&mut channel.input)).await?;
            (channel.is_torn, handshake.is_encrypted) = (false, true);
            answer = ask(channel).await?;
        }
        let mut reader = Reader(&answer);
        let flags = reader.integer(4)? as u32;
        if flags & PROTOCOL_41 == 0 || flags & PLUGIN_AUTH == 0 {
            return Err(Error::unsupported("a client without protocol 4.1 and authentication plugins"));
        }
        handshake.allows_multiple_statements = flags & MULTI_STATEMENTS != 0;
        handshake.counts_found_rows = flags & FOUND_ROWS != 0;
        // The largest packet, the collation, and padding.
        check_collation(reader.bytes(28)?[4].into())?;
        let (user, has_password) = (reader.terminated()?, reader.string()?.len() > 1);
        let database = if flags & CONNECT_WITH_DB != 0 { reader.terminated()? } else { "" };
        let claim = Claim { user, database, plugin: reader.terminated()?, has_password };
        let login = handshake.credentials(channel, claim).await?;
        Ok((handshake, login))
    }

    pub(crate) async fn change_user(
        &self,
        channel: &mut Channel<impl Gateway>,
        mut reader: Reader<'_>,
    ) -> Result<Login> {
        let (user, has_password) = (reader.terminated()?, reader.string()?.len() > 1);
        let database = reader.terminated()?;
        reader.integer(2).map_or(Ok(()), check_collation)?;
        // Clients expect a switch of the plugin here, whichever they have named.
        self.credentials(channel, Claim { user, database, plugin: "", has_password }).await
    }

    fn greet(channel: &mut Channel<impl Gateway>) -> Handshake {
        let (mut id, mut nonce) = ([0; 4], [0; 20]);
        channel.transport.fill_random(&mut id);
        channel.transport.fill_random(&mut nonce);
        // Some clients read the nonce as a string.
        let (connection_id, nonce) = (u32::from_le_bytes(id) >> 1, nonce.map(|it| b'0' + it % 64));
        let flags = (OFFERED | if channel.transport.offers_tls() { SSL } else { 0 }).to_le_bytes();
        channel.output.packet(|out| {
            out.extend([&[10], crate::VERSION.as_bytes(), &[0], &connection_id.to_le_bytes()].concat());
            out.extend(
                [&nonce[..8], &[0], &flags[..2], &[UTF8], &AUTOCOMMIT.to_le_bytes(), &flags[2..]].concat(),
            );
            out.extend([&[21][..], &[0; 10], &nonce[8..], &[0], SHA2_PLUGIN.as_bytes(), &[0]].concat());
        });
        Handshake {
            connection_id,
            allows_multiple_statements: false,
            counts_found_rows: false,
            is_encrypted: false,
            nonce,
        }
    }

    async fn credentials(&self, channel: &mut Channel<impl Gateway>, claim: Claim<'_>) -> Result<Login> {
        let database = if claim.database.is_empty() { DEFAULT_DATABASE } else { claim.database };
        // Where the password would be exposed it is not asked for, and the server refuses the login.
        let secret =
            match channel.transport.is_private() && channel.transport.needs_secret(claim.user, database) {
                true => self.password(channel, &claim).await?,
                false
                    if !channel.transport.is_private()
                        || ["", SHA2_PLUGIN, NATIVE_PLUGIN].contains(&claim.plugin) =>
                {
                    Vec::new()
                }
                // A client that could not load our plugin takes the next packet for a switch.
                false => self.switch(channel, NATIVE_PLUGIN).await.map(|_| Vec::new())?,
            };
        Ok(Login {
            user: claim.user.to_owned(),
            database: database.to_owned(),
            secret: String::from_utf8_lossy(secret.strip_suffix(&[0]).unwrap_or(&secret)).into_owned(),
            settings: vec![("application_name".to_owned(), format!("{APPLICATION}{}", self.connection_id))],
        })
    }

    async fn switch(&self, channel: &mut Channel<impl Gateway>, plugin: &str) -> Result<Vec<u8>> {
        channel
            .output
            .packet(|out| out.extend([&[0xfe], plugin.as_bytes(), &[0], &self.nonce, &[0]].concat()));
        ask(channel).await
    }

    async fn password(&self, channel: &mut Channel<impl Gateway>, claim: &Claim<'_>) -> Result<Vec<u8>> {
        if !self.is_encrypted {
            return self.switch(channel, CLEAR_PLUGIN).await;
        }
        let mut has_password = claim.has_password;
        if claim.plugin != SHA2_PLUGIN {
            has_password = self.switch(channel, SHA2_PLUGIN).await?.len() > 1;
        }
        if !has_password {
            return Ok(Vec::new());
        }
        channel.output.packet(|out| out.extend(PERFORM_FULL_AUTHENTICATION));
        ask(channel).await
    }
}

async fn ask(channel: &mut Channel<impl Gateway>) -> Result<Vec<u8>> {
    channel.flush().await?;
    channel.receive(LOGIN_BYTES_MAX).await
}

/// In Big5, GBK and Shift JIS a backslash can be half of a character, so the client would escape by other rules than the lexer's (MYSQL1).
/// Latin-1 passes, because C clients announce it when they were told nothing.
fn check_collation(id: u64) -> Result<()> {
    match id {
        0 | 8 | 11 | 33 | 45 | 46 | 63 | 65 | 76 | 83 | 192..=215 | 223..=247 | 255..=323 => Ok(()),
        _ => {
            Err(Error::unsupported(format!("the character set of collation {id}")).with_hint("Use utf8mb4."))
        }
    }
}
