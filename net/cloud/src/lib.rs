//! Clients of other people's services: [`http`], the object storage of S3, Google Cloud and Azure ([`Bucket`]), and both as
//! files for SQL ([`UrlFiles`]). Credentials, proxies and authorities come from the environment, as for the services' own tools.

mod bucket;
mod files;
pub mod http;

pub use bucket::{Bucket, Service, Version};
pub use files::{Allowed, UrlFiles};

use orrery_base::{Error, SqlState};

/// F0000
fn misconfigured(why: impl Into<String>) -> Error {
    Error::new(SqlState::CONFIG_FILE_ERROR, why.into())
}

/// What an error's innermost cause says. The outer ones repeat it, with URLs that may hold secrets.
fn root_cause(mut error: &dyn std::error::Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}
