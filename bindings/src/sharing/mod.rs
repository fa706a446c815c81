//! Several processes on one file. The one that holds the file's lock is its *owner*, and serves the others, its *guests*, on a
//! socket in the log's folder. A guest that finds the owner gone tries to take the lock itself.
//!
//! | module | runs in | job |
//! |---|---|---|
//! | `election` | both | takes the lock, or finds who has it |
//! | `owner`, `door`, `gate` | owner | listens, admits, and hands over between transactions |
//! | `guest_session`, `callbacks` | owner | answers one guest's session, and calls back into its program |
//! | `postgres` | owner | answers a client of PostgreSQL's |
//! | `program`, `liveness` | guest | what a session keeps from owner to owner; notices a stopped owner |
//!
//! The guest's sockets and sessions are those of [`crate::attached`].
//!
//! - OWNER1: only the lock decides who owns the file. An owner that does not answer is never replaced.
//! - OWNER2: a call is sent again only if it cannot have committed, and its transaction had only read.
//! - OWNER3: a transaction that has lost state with its owner never commits.
//! - OWNER4: both ends belong to one system user, and a client of an encrypted file has proved that it has a key.

mod callbacks;
mod door;
mod election;
mod gate;
mod guest_session;
mod liveness;
mod location;
mod owner;
mod postgres;
mod program;

pub(crate) use callbacks::working_directory;
pub(crate) use election::{Guest, open};
pub(crate) use liveness::{Liveness, SILENCE_MAX};
pub(crate) use location::Location;
pub(crate) use owner::Owner;
pub use postgres::PostgresAddress;
pub(crate) use program::Program;

use orrery_base::{Error, SqlState};
use orrery_cipher::Keyring;

/// 40001: nothing of the transaction was committed.
pub(crate) fn cut_off() -> Error {
    Error::new(
        SqlState::SERIALIZATION_FAILURE,
        "the process that owned the database has ended, and the transaction was rolled back",
    )
    .with_hint("Run the transaction again.")
}

/// What only the holders of a key can compute (OWNER4). It changes when the data key is rotated.
fn proof_of(keyring: &Keyring) -> String {
    let signature =
        keyring.sign(keyring.epoch(), PROOF_MESSAGE).expect("a keyring has the key of its own epoch");
    base64::Engine::encode(&base64::prelude::BASE64_URL_SAFE_NO_PAD, signature)
}

fn is_proof_of(keyring: &Keyring, proof: &str) -> bool {
    let signature =
        base64::Engine::decode(&base64::prelude::BASE64_URL_SAFE_NO_PAD, proof).unwrap_or_default();
    signature.try_into().is_ok_and(|signature| keyring.has_signed(keyring.epoch(), PROOF_MESSAGE, &signature))
}

const PROOF_MESSAGE: &[u8] = b"a guest of this file";

/// 28000
pub(crate) fn other_user() -> Error {
    Error::new(
        SqlState::INVALID_AUTHORIZATION_SPECIFICATION,
        "a process of another system user has this database open",
    )
    .with_hint("Run as that user, or open the file read-only.")
}
