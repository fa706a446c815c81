//! `cargo xtask`: the checks and tasks of the project, one program instead of scripts (`.ci/run` and the public CI
//! file only call it).
//!
//! It deliberately depends on none of our packages, so that it builds when they do not, and it never edits a source
//! file except where a command says so (`tidy --shrink` lowers `ci/ratchet.txt`).

mod bench_page;
mod bindings;
mod cargo_deny;
mod clients;
mod command;
mod cross;
mod lint;
mod metadata;
mod npm;
mod operator;
mod profile;
mod released;
mod step;
mod test;
mod tidy;
mod tools;
mod wasm;

use command::{Failure, Outcome, cargo, repository_root};
use profile::Profile::Checked;

const USAGE: &str = "usage: cargo xtask COMMAND
  test               the quick tier: format, tidy, one build, tests, some seeds; installs nothing
  test --ci          the CI tier: clippy, WebAssembly, bindings, real clients, corpora; as root on Debian it installs packages
  test --full [SLICE...]
                     the slow slices, each at most 40 minutes
  test STEP...       steps of any tier by name; test --list names them
  test --rotation DAY
                     print the slices that the scheduled workflow runs on a day of the week, as JSON
  tidy [--shrink]    layering, file heads, sizes, banned words, documents; --shrink lowers ci/ratchet.txt
  deny [advisories]  cargo-deny: licences, sources and duplicate versions of the dependencies; or their advisories
  bindings [c|python|node|browser|quick]
                     build the C library, the Python wheel and the npm package, and walk each from a clean environment;
                     quick: Node and browser with the module that `test` builds
  chaos turmoil|turmoil-cluster|roles|madsim|processes|cluster [ARGS...]
                     the server under bad networks, disks and kills
  clients [ARGS...]  run PostgreSQL's clients against the server; the arguments are pytest's
  header             write capi/include/orrery.h anew
  wasm [core|package]
                     build the core for WASM, fail if it imports anything; then the npm package, and hold its size
  npm-package FOLDER build the npm package into a folder
  sim ARGS...        run the simulator (orrery-sim) with these arguments
  fuzz [pages|log|sql|protocol|neon|redis|rest|mysql|flight|ingest]... [--iterations N] [--seed S]
                     mutate data files, logs, statements and a client's messages
  bench ARGS...      run the benchmarks against the peers (the build of packages)
  bench-page ARGS... measure one build beside SQLite, PostgreSQL and DuckDB, and write docs/benchmarks.md
  train              measure generated workloads, and train the cost model that ships (core/learn/model.bin)
  bench-js           run Orrery for JavaScript beside its peers from npm, in Node";

const BENCH: &[&str] = &["run", "--locked", "--profile", "dist", "-p", "orrery-bench", "--"];

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match run(&arguments) {
        Ok(Outcome::Passed) => {}
        Ok(Outcome::Skipped(why)) => {
            eprintln!("xtask: skipped: {why}");
            std::process::exit(1);
        }
        Err(failure) => {
            eprintln!("xtask: {failure}");
            std::process::exit(1);
        }
    }
}

fn run(arguments: &[String]) -> Result<Outcome, Failure> {
    std::env::set_current_dir(repository_root())
        .map_err(|e| Failure::new(format!("repository root: {e}")))?;
    let (name, rest) = match arguments.split_first() {
        Some((name, rest)) => (name.as_str(), rest),
        None => return Err(Failure::new(USAGE)),
    };
    let words: Vec<&str> = rest.iter().map(String::as_str).collect();
    match (name, rest) {
        ("test", _) => test::run(&words),
        ("tidy", []) => tidy::run(),
        ("tidy", [flag]) if flag == "--shrink" => tidy::shrink(),
        ("deny", _) => cargo_deny::run(&words),
        ("bindings" | "doors", []) => bindings::run(),
        ("bindings" | "doors", [binding]) if binding == "c" => bindings::c::run(),
        ("bindings" | "doors", [binding]) if binding == "python" => bindings::python::run_quickly(),
        ("bindings" | "doors", [binding]) if binding == "node" => bindings::javascript::node(),
        ("bindings" | "doors", [binding]) if binding == "browser" => bindings::javascript::browser(),
        ("bindings" | "doors", [binding]) if binding == "quick" => bindings::javascript::run_quickly(),
        ("chaos", _) => test::ci::chaos(&words),
        ("clients", rest) => clients::suites::DRIVERS.pytest(Checked)?.args(rest).run(),
        ("header", []) => bindings::header::update(),
        ("wasm", []) => match wasm::run()? {
            Outcome::Passed => wasm::package::run(),
            skipped => Ok(skipped),
        },
        ("wasm", [part]) if part == "core" => wasm::run(),
        ("wasm", [part]) if part == "package" => wasm::package::run(),
        ("npm-package", [folder]) => wasm::package::install_into(folder),
        ("sim", rest) => Checked.program("orrery-sim")?.args(rest).run(),
        ("fuzz", rest) => Checked.program("orrery-fuzz")?.args(rest).run(),
        ("bench-js", []) => bindings::javascript::bench(),
        ("bench-page", rest) => bench_page::run(rest),
        ("bench", rest) => cargo(BENCH).args(rest).run(),
        ("train", []) => {
            let samples = [command::target_folder().join("plan-samples.jsonl")];
            cargo(&["build", "--locked", "--release", "-p", "orrery-cli"]).run()?;
            let python = command::program(&clients::python_environment()?.to_string_lossy());
            let orrery = [command::target_folder().join("release/orrery")];
            python.args(["-B", "bench/plan_samples.py"]).args(&orrery).args(&samples).run()?;
            let train = cargo(&["run", "--locked", "--manifest-path", "train/Cargo.toml", "--"]);
            train.args(&samples).args(["--steps", "12000", "--out", "core/learn/model.bin"]).run()
        }
        _ => Err(Failure::new(USAGE)),
    }
}
