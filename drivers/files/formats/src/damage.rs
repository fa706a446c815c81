//! Turns what a library says of a damaged file into an error with its place. The libraries also panic on some damage.

use orrery_base::{Error, Result, SqlState};
use std::cell::Cell;
use std::fmt::Display;
use std::panic::{self, AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Once;

thread_local! {
    static IS_GUARDED: Cell<bool> = const { Cell::new(false) };
}

/// Runs a library's reader. After an error, the caller does not use that reader again.
pub(crate) fn guarded<T, E: Display>(
    place: &str,
    read: impl FnOnce() -> std::result::Result<T, E>,
) -> Result<T> {
    silence_guarded_panics();
    let was_guarded = IS_GUARDED.replace(true);
    let outcome = catch_unwind(AssertUnwindSafe(read));
    IS_GUARDED.set(was_guarded);
    match outcome {
        Ok(outcome) => outcome.map_err(|error| damaged(place, &error.to_string())),
        Err(panic) => match panic
            .downcast_ref::<String>()
            .map(String::as_str)
            .or_else(|| panic.downcast_ref::<&str>().copied())
        {
            Some(message) => Err(damaged(place, message)),
            None => resume_unwind(panic),
        },
    }
}

/// A panic that becomes an error is not printed, or logged as a defect. All others go to the hook that was there.
fn silence_guarded_panics() {
    static WRAPPED: Once = Once::new();
    WRAPPED.call_once(|| {
        let before = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !IS_GUARDED.get() {
                before(info);
            }
        }));
    });
}

/// 22P04
pub(crate) fn damaged(place: &str, what: &str) -> Error {
    let prefixes = ["Parquet argument error: ", "Parquet error: ", "Arrow: ", "External: "];
    let what = prefixes.iter().fold(what.to_owned(), |text, prefix| text.replace(prefix, ""));
    // A message may quote the damaged bytes.
    let shown: String = what.chars().take(300).map(|it| if it.is_control() { ' ' } else { it }).collect();
    Error::new(SqlState::BAD_COPY_FILE_FORMAT, format!("{place}: {shown}"))
}
