//! What PostgreSQL's `pgcrypto` computes, over bytes, with its messages and codes. The primitives are RustCrypto's; here are the
//! modes and formats around them. Nothing here draws a random number: who encrypts brings them (L2).

mod cipher;
mod digest;
pub mod pgp;
pub mod raw;

pub use digest::{Digest, hmac};
use orrery_base::{Error, SqlState};

/// 39000, which pgcrypto has for all that goes wrong with keys and data.
pub fn failure(message: impl Into<String>) -> Error {
    Error::new(SqlState::EXTERNAL_ROUTINE_INVOCATION_EXCEPTION, message.into())
}
