//! A server for a binding to attach to.

use super::{build_native, target_folder};
use crate::command::Failure;
use std::io::{self, BufRead, BufReader};
use std::process::{Command, Stdio};

/// Hands `walk` the file of a new database, while `orrery serve` has it open.
pub fn with_database<T>(walk: impl FnOnce(&str) -> Result<T, Failure>) -> Result<T, Failure> {
    build_native()?;
    let failed = |error: io::Error| Failure::new(format!("orrery serve: {error}"));
    // A path below the target directory may be too long for a socket.
    let home = std::env::temp_dir().join(format!("orrery-bindings-{}", std::process::id()));
    std::fs::create_dir(&home).map_err(failed)?;
    let mut command = Command::new(target_folder().join("debug/orrery"));
    command.args(["serve", "--data", ".", "--socket", ".", "--listen", "none"]).current_dir(&home);
    let mut server = command.stdout(Stdio::piped()).spawn().map_err(failed)?;
    let lines = server.stdout.take().into_iter().flat_map(|out| BufReader::new(out).lines());
    let outcome = match lines.map_while(Result::ok).any(|line| line.starts_with("Ready.")) {
        true => walk(&home.join("postgres.db").to_string_lossy()),
        false => Err(Failure::new("orrery serve did not start")),
    };
    server
        .kill()
        .and_then(|()| server.wait())
        .and_then(|_| std::fs::remove_dir_all(&home))
        .map_err(failed)?;
    outcome
}
