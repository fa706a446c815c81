//! The files that a server's statements can name.

use crate::config::Config;
use orrery_base::Result;
use orrery_cloud::{Allowed, UrlFiles};
use orrery_files::Files;
use std::sync::LazyLock;

/// Those of this machine, and the URLs that the configuration allows. Errors: F0000.
pub(crate) fn of(config: &Config) -> Result<&'static Files> {
    static WITHOUT_URLS: LazyLock<&'static Files> = LazyLock::new(|| with(Allowed::Below(Vec::new())));
    Ok(if config.file_urls.is_empty() { *WITHOUT_URLS } else { with(Allowed::below(&config.file_urls)?) })
}

/// Engines keep their host's files for the life of the process.
fn with(allowed: Allowed) -> &'static Files {
    Box::leak(Box::new(Files {
        urls: Box::leak(Box::new(UrlFiles { allowed })),
        ..*orrerydb::shared_files()
    }))
}
