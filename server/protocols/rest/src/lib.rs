//! PostgREST's interface, without I/O. A [`Request`] and the catalog give a [`Plan`], and an [`Encoder`] makes the response of its rows.
//! `docs/clients/protocols/rest.md` describes it for users.
//!
//! - REST1: nothing here checks a privilege. The statement runs as the caller's role, under row security.
//! - REST2: a request's values are parameters, and its names and JSON keys are quoted. A cast is one word of ASCII letters, digits and `_`.
//! - REST3: a filter that is not understood is an error. Ignoring it would change more rows than were meant.

mod error;
mod joins;
mod origins;
mod plan;
mod relations;
mod request;
mod response;
mod syntax;

pub use error::{error_json, error_status};
pub use plan::{Plan, Statement};
pub use request::{Request, query_pairs};
pub use response::{Encoder, Head};
