//! The test data of etcd's Raft library, run against ours: each command's output is compared line by line, but for lines of its logger.
//!
//! The data is not ours and lies beside the repository, in `../shared/corpora/raft`, or where `ORRERY_RAFT_TRACES` says. Without it
//! the tests say so and pass.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, clippy::disallowed_macros, reason = "the traces are files")]

mod arithmetic;
mod interaction;
mod script;
mod show;

use script::Command;
use std::path::PathBuf;

#[test]
fn interactions() {
    check("testdata", |commands| {
        let mut group = interaction::Group::default();
        commands.iter().map(|it| (group.run(it), it.expected.clone())).collect()
    });
}

/// Only the result is compared: the lines before it are a picture of the input.
#[test]
fn quorums() {
    let result =
        |command: &Command| vec![command.expected.last().unwrap().replace("<empty majority quorum>", "")];
    check("quorum/testdata", |commands| {
        commands.iter().map(|it| (vec![arithmetic::quorum(it)], result(it))).collect()
    });
}

#[test]
fn changes_of_members() {
    check("confchange/testdata", |commands| {
        let mut peers = orrery_raft::Peers::default();
        // The log grows by one entry with each command.
        (0..)
            .zip(commands)
            .map(|(last, it)| (arithmetic::change(&mut peers, last, it), it.expected.clone()))
            .collect()
    });
}

/// `run` gives, for each command of a file, the lines that came and those that should.
fn check(folder: &str, run: impl Fn(&[Command]) -> Vec<(Vec<String>, Vec<String>)>) {
    let beside = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../../shared/corpora/raft");
    let folder = std::env::var_os("ORRERY_RAFT_TRACES").map_or(beside, PathBuf::from).join(folder);
    let Ok(files) = std::fs::read_dir(&folder) else {
        return println!("left out: {} is not there", folder.display());
    };
    let (mut count, mut failures) = (0, Vec::new());
    for path in files.map(|it| it.unwrap().path()) {
        let commands = script::parse(&std::fs::read_to_string(&path).unwrap());
        count += commands.len();
        if let Some((command, (got, expected))) =
            commands.iter().zip(run(&commands)).find(|(_, it)| it.0 != it.1)
        {
            let same = got.iter().zip(&expected).take_while(|(a, b)| a == b).count();
            let from = |lines: &[String]| lines.iter().skip(same).take(4).cloned().collect::<Vec<_>>();
            let at = format!("{}:{}: after {same} lines", path.display(), command.line);
            failures.push(format!("{at}\n  got      {:?}\n  expected {:?}", from(&got), from(&expected)));
        }
    }
    assert!(count > 0 && failures.is_empty(), "{}", failures.join("\n"));
    println!("{count} commands");
}
