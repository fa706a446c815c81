//! The archive's keys of the configuration, checked and with their defaults.

use super::objects::is_bucket;
use crate::config::{Config, invalid};
use orrery_base::Result;
use orrery_base::time::Micros;
use std::path::PathBuf;
use std::time::Duration;

const DAY: Micros = 86_400_000_000;
const UNITS: [(&str, Micros); 5] =
    [("ms", 1000), ("s", 1_000_000), ("min", DAY / 1440), ("h", DAY / 24), ("d", DAY)];
const IDLE_PAUSE: Duration = Duration::from_secs(60);

/// `None` is `off`.
pub(super) struct Settings {
    pub location: PathBuf,
    /// Between two uploads of a database's log.
    pub interval: Duration,
    /// Between two manifests while nothing changes, where each request has a price.
    pub idle_pause: Option<Duration>,
    pub base_interval: Option<Micros>,
    pub retention: Option<Micros>,
    pub verify_interval: Option<Micros>,
}

impl Settings {
    /// Returns `None` without an archive. Errors: F0000.
    pub fn of(config: &Config) -> Result<Option<Settings>> {
        let read = |key: &str, text: &Option<String>, default: Option<Micros>| match text.as_deref() {
            None => Ok(default),
            Some(_) if config.archive.is_none() => {
                Err(invalid(format!("{key} needs an archive: give --archive")))
            }
            Some("off") => Ok(None),
            Some(text) => micros_of(text).map(Some).ok_or_else(|| {
                invalid(format!(
                    "{key} is \"off\" or a duration such as 30s, 15min, 12h or 7d, not \"{text}\""
                ))
            }),
        };
        let retention = read("archive_retention", &config.archive_retention, None)?;
        // Without retention, scheduled bases would only fill the storage.
        let base_interval =
            read("archive_base_interval", &config.archive_base_interval, retention.map(|it| it.min(DAY)))?;
        let verify_interval = read("archive_verify_interval", &config.archive_verify_interval, Some(DAY))?;
        Ok(config.archive.clone().map(|location| {
            let interval = Duration::from_millis(if is_bucket(&location) { 1000 } else { 500 });
            let idle_pause = is_bucket(&location).then_some(IDLE_PAUSE);
            Settings { location, interval, idle_pause, base_interval, retention, verify_interval }
        }))
    }
}

fn micros_of(text: &str) -> Option<Micros> {
    let (number, unit) = text.split_at(text.find(|it: char| !it.is_ascii_digit())?);
    let (_, micros) = UNITS.into_iter().find(|it| it.0 == unit.trim())?;
    number.parse::<u64>().ok()?.checked_mul(micros).filter(|it| *it > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_has_a_unit_and_is_positive() {
        assert_eq!(["250ms", "90 min", "7d"].map(micros_of), [250_000, DAY / 16, 7 * DAY].map(Some));
        for text in ["", "7", "d", "0s", "-1h", "1.5h", "1m", "99999999999999d"] {
            assert_eq!(micros_of(text), None, "{text}");
        }
    }
}
