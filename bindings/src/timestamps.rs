//! The system's times as those of commits, and back.

use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState, Timestamp};
use std::time::{Duration, SystemTime};

/// Errors: 22023 for a time that no commit can have.
pub(crate) fn micros_of(time: SystemTime) -> Result<Micros> {
    let since_epoch = time.duration_since(SystemTime::UNIX_EPOCH).ok();
    // Beyond the upper end the clock of commits cannot represent a time (I2 counts within a microsecond).
    let micros = since_epoch.and_then(|it| u64::try_from(it.as_micros()).ok()).filter(|it| it >> 51 == 0);
    micros.ok_or_else(|| {
        Error::new(SqlState::INVALID_PARAMETER_VALUE, "before 1970 and after 2041 there is nothing to read")
    })
}

/// The last commit that is possible within the time's microsecond.
pub(crate) fn end_of(time: SystemTime) -> Result<Timestamp> {
    Ok(Timestamp(Timestamp::from_micros(micros_of(time)? + 1).0 - 1))
}

/// When it was.
pub(crate) fn time_of(timestamp: Timestamp) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_micros(timestamp.micros())
}
