//! The interface between the server and the crates of `protocols`, which have no socket, clock or runtime. The server decides who comes
//! in; the protocol then runs statements in a [`ServedSession`].

use orrery_base::Result;
use orrery_engine::Host;
pub use orrery_wire::{Transport, served};
use served::ServedSession;

/// One client's connection. The server closes it if no login succeeds within `login_timeout_seconds`.
pub trait Gateway: Transport {
    type Host: Host + 'static;

    /// Whether the server has a certificate, and the connection is not encrypted yet.
    fn offers_tls(&self) -> bool;

    /// Accepts a TLS handshake, before any login. `received` is the part of it that was read already. Errors: 08006, 08P01.
    fn start_tls(&mut self, received: Vec<u8>) -> impl Future<Output = Result<()>> + Send;

    /// Whether a password may be asked for in the clear: under TLS, or from this machine.
    fn is_private(&self) -> bool;

    /// Whether the rules ask this client for a password or a token. It reveals nothing about roles or databases.
    fn needs_secret(&self, user: &str, database: &str) -> bool;

    /// Checks the credentials, records the attempt, and starts a session. Errors: 28000, 28P01, 3D000,
    /// 42501, 53300, 53400, 57P03.
    fn log_in(&mut self, login: Login) -> impl Future<Output = Result<ServedSession<Self::Host>>> + Send;

    /// For a protocol with state that only the cluster's leader has: lets the leader go on with the connection from `state`, and relays
    /// its bytes until it ends. Errors: 57P03 and those of logging in, after which the connection is still here.
    fn move_to_leader(
        &mut self,
        served: &mut ServedSession<Self::Host>,
        state: Vec<u8>,
    ) -> impl Future<Output = Result<Moved>> + Send;

    /// Bytes that nobody can guess.
    fn fill_random(&self, bytes: &mut [u8]);
}

/// Who a client says it is.
#[derive(Clone, Default)]
pub struct Login {
    pub user: String,
    pub database: String,
    /// A password, or a token where the rule asks for one.
    pub secret: String,
    /// The session's first settings.
    pub settings: Vec<(String, String)>,
}

/// The outcome of [`Gateway::move_to_leader`].
pub enum Moved {
    /// The leader has served the connection to its end.
    AndEnded,
    /// This node leads now, or the leader runs another release.
    No,
}
