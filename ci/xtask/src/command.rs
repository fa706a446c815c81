//! Running other programs: what ran is printed, a failing one is an error, and a missing one is told apart from it.

use std::cell::RefCell;
use std::ffi::OsStr;
use std::fmt;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The exit status of a program that could not run its test, as automake and meson have it.
const SKIPPED_STATUS: i32 = 77;

thread_local! {
    /// Where the programs of a background step write.
    static LOG: RefCell<Option<File>> = const { RefCell::new(None) };
}

/// Why a step failed.
#[derive(Debug)]
pub struct Failure {
    reason: String,
}

impl Failure {
    /// A failure with its reason, for people.
    pub fn new(reason: impl Into<String>) -> Self {
        Failure { reason: reason.into() }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

/// How a step ended when it did not fail.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It ran and held.
    Passed,
    /// Something it needs is missing here; says what. Only the steps of `ci/skips.txt` may end so.
    Skipped(String),
}

impl Outcome {
    /// Passed only if both are.
    pub fn and(self, other: Outcome) -> Outcome {
        match (self, other) {
            (Outcome::Skipped(one), Outcome::Skipped(other)) => Outcome::Skipped(format!("{one}; {other}")),
            (Outcome::Passed, outcome) | (outcome, Outcome::Passed) => outcome,
        }
    }
}

/// The root of the checkout, whatever the current directory is.
pub fn repository_root() -> PathBuf {
    let manifest = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    manifest.ancestors().nth(2).expect("ci/xtask is two folders below the root").to_path_buf()
}

/// Where builds go, as an absolute path.
pub fn target_folder() -> PathBuf {
    repository_root().join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or("target".into()))
}

/// Runs `step` with the output of its programs in the file `log`.
pub fn in_background(log: &Path, step: fn() -> Result<Outcome, Failure>) -> Result<Outcome, Failure> {
    LOG.set(Some(File::create(log).map_err(|e| Failure::new(format!("{}: {e}", log.display())))?));
    let result = step();
    LOG.set(None);
    result
}

/// Whether this thread is inside [`in_background`].
pub fn is_in_background() -> bool {
    LOG.with_borrow(Option::is_some)
}

/// Runs programs at the same time, each to its end.
pub fn run_side_by_side<const N: usize>(programs: [Program; N]) -> Result<Outcome, Failure> {
    let results = std::thread::scope(|scope| {
        programs.map(|program| scope.spawn(|| program.run())).map(|it| it.join().expect("it only waits"))
    });
    results.into_iter().try_fold(Outcome::Passed, |all, result| Ok(all.and(result?)))
}

/// A program to run, with no standard input.
pub struct Program {
    command: Command,
    shown: String,
}

/// Starts a cargo command with the cargo that runs us.
pub fn cargo(arguments: &[&str]) -> Program {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    if is_in_background() {
        // The compiler would take every core from the other lane, whose servers hold elections.
        return program("nice").args(["-n", "19"]).args([cargo]).args(arguments);
    }
    Program::new(cargo, "cargo").args(arguments)
}

/// Starts any other command.
pub fn program(name: &str) -> Program {
    Program::new(name, name)
}

impl Program {
    fn new(path: impl AsRef<OsStr>, shown: &str) -> Program {
        let mut command = Command::new(path);
        command.stdin(Stdio::null());
        // `cargo run` has described this package in the environment. The build script of `ring` watches those
        // variables, so `cargo build` and a build from here would each compile the server anew after the other.
        for (name, _) in std::env::vars_os() {
            if ["CARGO_PKG_", "CARGO_MANIFEST_"].iter().any(|start| name.to_string_lossy().starts_with(start))
            {
                command.env_remove(name);
            }
        }
        Program { command, shown: shown.into() }
    }

    /// Adds arguments.
    pub fn args<S: AsRef<OsStr>>(mut self, arguments: impl IntoIterator<Item = S>) -> Self {
        for argument in arguments {
            self.shown.push(' ');
            self.shown.push_str(&argument.as_ref().to_string_lossy());
            self.command.arg(argument);
        }
        self
    }

    /// Sets an environment variable.
    pub fn env(mut self, name: &str, value: impl AsRef<OsStr>) -> Self {
        self.command.env(name, value);
        self
    }

    /// Sets the folder it runs in.
    pub fn folder(mut self, folder: impl AsRef<Path>) -> Self {
        self.command.current_dir(folder);
        self
    }

    /// Runs it with its output shown. Status 77 means that it skipped its work, and any other but zero is a failure.
    pub fn run(mut self) -> Result<Outcome, Failure> {
        let failure = |e| Failure::new(format!("{}: {e}", self.shown));
        match LOG.with_borrow(|log| log.as_ref().map(File::try_clone)).transpose().map_err(failure)? {
            Some(mut log) => {
                writeln!(log, "$ {}", self.shown).map_err(failure)?;
                self.command.stderr(log.try_clone().map_err(failure)?).stdout(log);
            }
            None => println!("$ {}", self.shown),
        }
        let status = self.command.status().map_err(failure)?;
        match status.code() {
            Some(0) => Ok(Outcome::Passed),
            Some(SKIPPED_STATUS) => Ok(Outcome::Skipped(format!("see the output of {}", self.shown))),
            _ => Err(Failure::new(format!("{} ended with {status}", self.shown))),
        }
    }

    /// Runs it and gives its standard output; its standard error is shown.
    pub fn output(mut self) -> Result<String, Failure> {
        self.command.stderr(Stdio::inherit());
        let output = self.command.output().map_err(|e| Failure::new(format!("{}: {e}", self.shown)))?;
        if !output.status.success() {
            return Err(Failure::new(format!("{} ended with {}", self.shown, output.status)));
        }
        String::from_utf8(output.stdout)
            .map_err(|_| Failure::new(format!("{}: output is not UTF-8", self.shown)))
    }

    /// Whether it runs and succeeds, with nothing shown.
    pub fn succeeds(mut self) -> bool {
        let quiet = self.command.stdout(Stdio::null()).stderr(Stdio::null());
        quiet.status().is_ok_and(|status| status.success())
    }
}
