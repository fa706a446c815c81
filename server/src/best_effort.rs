//! Logs the failure of a step without which its caller can go on.

use orrery_base::Result;

/// `action` completes "could not …".
pub(crate) fn best_effort<T>(action: &str, outcome: Result<T>) {
    if let Err(error) = outcome {
        tracing::warn!(code = %error.code(), reason = error.message(), "could not {action}");
    }
}

/// Removes a folder with a scratch copy of a database, if it exists. One that stays is out of the reach of ERASE.
pub(crate) fn remove_scratch_folder(path: &std::path::Path) {
    if let Err(error) = std::fs::remove_dir_all(path)
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::warn!(%error, "cannot remove the scratch copy {}", path.display());
    }
}
