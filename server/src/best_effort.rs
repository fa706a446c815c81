//! Logs the failure of a step without which its caller can go on.

use orrery_base::Result;

/// `action` completes "could not …".
pub(crate) fn best_effort<T>(action: &str, outcome: Result<T>) {
    if let Err(error) = outcome {
        tracing::warn!(code = %error.code(), reason = error.message(), "could not {action}");
    }
}
