//! Finds the commit that `orrery --version` prints. A build without a repository can name it in `ORRERY_COMMIT`.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-env-changed=ORRERY_COMMIT");
    let given = std::env::var("ORRERY_COMMIT").ok().filter(|commit| !commit.is_empty());
    let commit = given.or_else(checked_out_commit).unwrap_or_else(|| "unknown commit".to_owned());
    println!("cargo::rustc-env=ORRERY_COMMIT={commit}");
}

fn checked_out_commit() -> Option<String> {
    let commit = rev_parse(&["--short=8", "HEAD"])?;
    // A checkout changes HEAD, and a commit changes a branch in one of git's two formats.
    for name in ["HEAD", "refs/heads", "reftable"] {
        let path = rev_parse(&["--git-path", name])?;
        // Cargo takes a missing path for a changed one, and would build the program every time.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    Some(commit)
}

fn rev_parse(arguments: &[&str]) -> Option<String> {
    // Without the folder, git would answer for any repository that a copy of the source is kept in.
    let output =
        Command::new("git").args(["--git-dir=../.git", "rev-parse"]).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
