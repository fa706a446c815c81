//! The command `orrery`, for `python -m orrerydb` and the script that pip installs.

use orrery_drivers::counting_allocator::CountingAllocator;
use pyo3::prelude::*;
use std::alloc::System;
use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;

/// As a main thread has it on Linux. That of Python has less on Windows.
const STACK_BYTES: usize = 8 << 20;

/// The server's backstop for memory limits reads its counts. It counts nothing in other programs.
#[global_allocator]
static ALLOCATOR: CountingAllocator<System> = CountingAllocator { inner: System };

/// Runs a command line, and returns its exit status. `command` starts another such process.
#[pyfunction]
pub(crate) fn run_command(py: Python<'_>, words: Vec<OsString>, command: Vec<OsString>) -> PyResult<u8> {
    let run = move || orrery_cli::run(&words, orrery_cli::Launcher { command, keep_memory_within: None });
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(run)?;
    let status = py.detach(|| thread.join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    // Only a Rust program does this by itself when it exits, and it also ignores a closed output then.
    let _ = std::io::stdout().flush();
    Ok((0..=u8::MAX).find(|number| ExitCode::from(*number) == status).unwrap_or(1))
}
