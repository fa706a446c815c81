//! Replays the test data of etcd's Raft library against ours. Each command's output is compared line by line, except
//! for the lines of etcd's logger.
//!
//! The data is not part of the repository. It is read from `ORRERY_RAFT_TRACES`, or else from `../shared/corpora/raft`.
//! A test whose data is missing is reported as ignored.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, clippy::disallowed_macros, reason = "the traces are files")]

mod arithmetic;
mod interaction;
mod script;
mod show;

use libtest_mimic::{Arguments, Failed, Trial};
use script::Command;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Runs the commands of one file. Returns the actual and the expected lines of each.
type Replay = fn(&[Command]) -> Vec<(Vec<String>, Vec<String>)>;

fn main() -> ExitCode {
    let default = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../../shared/corpora/raft");
    let root = std::env::var_os("ORRERY_RAFT_TRACES").map_or(default, PathBuf::from);
    let trial = |name: &str, folder: &str, replay: Replay| {
        let folder = root.join(folder);
        let is_missing = !folder.is_dir();
        Trial::test(name, move || check(&folder, replay)).with_ignored_flag(is_missing)
    };
    let trials = vec![
        trial("interactions", "testdata", interactions),
        trial("quorums", "quorum/testdata", quorums),
        trial("membership_changes", "confchange/testdata", membership_changes),
    ];
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}

fn interactions(commands: &[Command]) -> Vec<(Vec<String>, Vec<String>)> {
    let mut group = interaction::Group::default();
    commands.iter().map(|it| (group.run(it), it.expected.clone())).collect()
}

/// Only the last line is compared, because the lines before it are a picture of the input.
fn quorums(commands: &[Command]) -> Vec<(Vec<String>, Vec<String>)> {
    let result =
        |command: &Command| vec![command.expected.last().unwrap().replace("<empty majority quorum>", "")];
    commands.iter().map(|it| (vec![arithmetic::quorum(it)], result(it))).collect()
}

fn membership_changes(commands: &[Command]) -> Vec<(Vec<String>, Vec<String>)> {
    let mut peers = orrery_raft::Peers::default();
    // The log grows by one entry with each command.
    (0..)
        .zip(commands)
        .map(|(last, it)| (arithmetic::change(&mut peers, last, it), it.expected.clone()))
        .collect()
}

/// Replays every file of a folder, and reports the first difference in each.
fn check(folder: &Path, replay: Replay) -> Result<(), Failed> {
    let files = std::fs::read_dir(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    let (mut count, mut failures) = (0, Vec::new());
    for path in files.map(|it| it.unwrap().path()) {
        let commands = script::parse(&std::fs::read_to_string(&path).unwrap());
        count += commands.len();
        if let Some((command, (got, expected))) =
            commands.iter().zip(replay(&commands)).find(|(_, it)| it.0 != it.1)
        {
            let same = got.iter().zip(&expected).take_while(|(a, b)| a == b).count();
            let from = |lines: &[String]| lines.iter().skip(same).take(4).cloned().collect::<Vec<_>>();
            let at = format!("{}:{}: after {same} lines", path.display(), command.line);
            failures.push(format!("{at}\n  got      {:?}\n  expected {:?}", from(&got), from(&expected)));
        }
    }
    if count == 0 {
        failures.push(format!("{} has no commands", folder.display()));
    }
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n").into()) }
}
