//! Line coverage of each core crate under the Rust tests and a few seeds of the simulator. Lines of tests do not count.
//!
//! A process that is killed writes no profile. The tests kill most of their servers, so the figure for `core/wire` is too low.

use super::suite::TARGETS;
use crate::command::{Failure, Outcome, Program, cargo, program, repository_root, target_folder};
use crate::tidy::Tree;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Each core crate should be above it.
const AIM_PERCENT: f64 = 80.0;

/// Builds with instrumentation, runs, and prints a table. The lines are in `target/coverage/lcov.info`.
pub fn run() -> Result<Outcome, Failure> {
    let tools = match llvm_tools()? {
        Ok(folder) => folder,
        Err(missing) => return Ok(Outcome::Skipped(missing)),
    };
    let folder = target_folder().join("coverage");
    let programs = measure(&folder)?;
    let tool = |name: &str| program(&tools.join(name).to_string_lossy());
    let merged = folder.join("merged.profdata");
    // A process that a test killed may have left half a profile.
    tool("llvm-profdata")
        .args(["merge", "-sparse", "--failure-mode=all", "-o"])
        .args([&merged, &folder.join("profiles")])
        .run()?;
    let export = tool("llvm-cov")
        .args(["export", "-format=lcov", "-skip-functions", "-instr-profile"])
        .args([&merged]);
    let objects = programs.iter().flat_map(|path| ["-object", path]);
    let lcov = export.args(objects).args(["-sources"]).args([repository_root().join("core")]).output()?;
    let file = folder.join("lcov.info");
    std::fs::write(&file, &lcov).map_err(|e| Failure::new(format!("{}: {e}", file.display())))?;
    report(&count(&lcov, &repository_root(), &Tree::load()?))
}

/// Runs the instrumented tests and seeds, and returns the programs that were built.
fn measure(folder: &Path) -> Result<Vec<String>, Failure> {
    let instrumented = |command: Program, profiles: &str| {
        command
            .env("CARGO_TARGET_DIR", folder)
            .env("RUSTFLAGS", "-Cinstrument-coverage")
            .env("LLVM_PROFILE_FILE", folder.join(profiles).join("%4m.profraw"))
    };
    // Counts of an earlier run would be added to this one's.
    drop(std::fs::remove_dir_all(folder.join("profiles")));
    let build = cargo(&["build", "--message-format", "json-render-diagnostics"]).args(TARGETS);
    let messages = instrumented(build, "build-profiles").output()?;
    let executable =
        |line| Some(serde_json::from_str::<serde_json::Value>(line).ok()?["executable"].as_str()?.to_owned());
    instrumented(cargo(&["test", "--locked", "--quiet", "--tests", "--no-fail-fast"]), "profiles").run()?;
    let built = |name| instrumented(program(&folder.join("debug").join(name).to_string_lossy()), "profiles");
    for (workload, count) in
        [("kv", "50"), ("sql", "50"), ("raft", "100"), ("cluster", "20"), ("tuning", "2")]
    {
        // Threads that share counters slow each other down.
        built("orrery-sim").args(["--jobs", "1", "--workload", workload, "--seeds", count]).run()?;
    }
    built("orrery-fuzz").args(["--iterations", "100"]).run()?;
    Ok(messages.lines().filter_map(executable).collect())
}

/// The folder of `llvm-cov` and `llvm-profdata` in the compiler's version of LLVM; or what is missing.
fn llvm_tools() -> Result<Result<PathBuf, String>, Failure> {
    let libraries = program("rustc").args(["--print", "target-libdir"]).output()?;
    let own = Path::new(libraries.trim()).with_file_name("bin");
    let is_installed = || own.join("llvm-cov").exists();
    if is_installed()
        || program("rustup").args(["component", "add", "llvm-tools"]).succeeds() && is_installed()
    {
        return Ok(Ok(own));
    }
    Ok(Err("needs `rustup component add llvm-tools`".into()))
}

#[derive(Debug, Default, PartialEq)]
struct Lines {
    covered: u64,
    all: u64,
}

/// Sums the `DA:LINE,COUNT` records of an lcov text by core crate.
fn count(lcov: &str, root: &Path, tree: &Tree) -> BTreeMap<String, Lines> {
    let mut crates = BTreeMap::<String, Lines>::new();
    let mut source = None;
    for record in lcov.lines() {
        if let Some(path) = record.strip_prefix("SF:") {
            source = tree.files.iter().find(|file| root.join(&file.path) == Path::new(path));
        } else if let (Some(file), Some((line, hits))) =
            (source, record.strip_prefix("DA:").and_then(|it| it.split_once(',')))
            && let Some((name, _)) = file.path.strip_prefix("core/").and_then(|it| it.split_once('/'))
            && line.parse::<usize>().is_ok_and(|line| !file.is_test_line(line - 1))
        {
            let lines = crates.entry(name.to_owned()).or_default();
            lines.all += 1;
            lines.covered += u64::from(hits != "0");
        }
    }
    crates
}

fn report(crates: &BTreeMap<String, Lines>) -> Result<Outcome, Failure> {
    if crates.is_empty() {
        return Err(Failure::new("the profiles name no line of the core"));
    }
    for (name, Lines { covered, all }) in crates {
        let percent = 100.0 * *covered as f64 / *all as f64;
        let remark =
            if percent > AIM_PERCENT { String::new() } else { format!("  below the aim of {AIM_PERCENT} %") };
        println!("core/{name:<8} {covered:>6} of {all:>6} lines  {percent:>5.1} %{remark}");
    }
    Ok(Outcome::Passed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::File;

    #[test]
    fn lines_of_tests_and_of_other_packages_do_not_count() {
        let text = "fn f() {}\nfn g() {}\n#[cfg(test)]\nmod tests {\n    fn h() {}\n}\n";
        let files = ["core/a/src/lib.rs", "cli/src/main.rs"].map(|path| File::new(path, text.into()));
        let tree = Tree { files: files.into(), paths: Vec::new() };
        let lcov = "SF:/r/core/a/src/lib.rs\nDA:1,7\nDA:2,0\nDA:5,1\nSF:/r/cli/src/main.rs\nDA:1,1\n";
        let expected = BTreeMap::from([("a".to_owned(), Lines { covered: 1, all: 2 })]);
        assert_eq!(count(lcov, Path::new("/r"), &tree), expected);
    }
}
