//! The log on standard error, and what a panic does.

use crate::config::{Config, LogFormat, invalid};
use orrery_base::{Error, Result};
use std::io;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Registry, reload};

/// The process's log, whose level can change.
pub(super) struct Log(reload::Handle<LevelFilter, Registry>);

impl Log {
    /// Errors: F0000.
    pub(super) fn start(config: &Config) -> Result<Log> {
        let (filter, handle) = reload::Layer::new(level_of(config)?);
        let lines = tracing_subscriber::fmt::layer()
            .with_writer(io::stderr)
            .with_target(false)
            .log_internal_errors(false);
        let filtered = Registry::default().with(filter);
        let started = match config.log_format {
            LogFormat::Text => filtered.with(lines).try_init(),
            LogFormat::Json => filtered.with(lines.json().flatten_event(true)).try_init(),
        };
        // A panic in a statement ends its connection. An assertion of the store says that what all share is not what it should be: only
        // recovery can be trusted after that.
        std::panic::set_hook(Box::new(|panic| {
            tracing::error!(panic = panic.to_string(), "a defect");
            if panic
                .location()
                .is_some_and(|place| ["store/src/", "raft/src/"].iter().any(|it| place.file().contains(it)))
            {
                std::process::abort();
            }
        }));
        started
            .map(|()| Log(handle))
            .map_err(|error| Error::internal(format!("could not start the log: {error}")))
    }

    pub(super) fn set_level(&self, level: LevelFilter) {
        // It fails only if there is no log to say so.
        drop(self.0.reload(level));
    }
}

/// Errors: F0000.
pub(super) fn level_of(config: &Config) -> Result<LevelFilter> {
    let level: tracing::Level =
        config.log_level.parse().map_err(|_| invalid("log_level is error, warn, info or debug"))?;
    Ok(level.into())
}
