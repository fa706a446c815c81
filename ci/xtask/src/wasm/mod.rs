//! `cargo xtask wasm`: builds the core for `wasm32-unknown-unknown`, fails if the module imports anything (L1) and
//! prints its size. Then the npm package (`package.rs`).

mod imports;
pub mod package;
pub mod traces;

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use crate::command::{Failure, Outcome, cargo};
use crate::tools;

const TARGET: &str = "wasm32-unknown-unknown";
const CLUSTER_PAGE: &str = "orrery-cluster-page";

/// How the modules are built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Build {
    /// Small, which takes minutes: what is shipped, and its size held.
    Shipped,
    /// In the profile of all other tests: quick, and with assertions.
    Tests,
}

/// Builds the modules as they are shipped, and looks into the probe.
pub fn run() -> Result<Outcome, Failure> {
    look(Build::Shipped)
}

/// The same as the tests have them.
pub fn run_quickly() -> Result<Outcome, Failure> {
    look(Build::Tests)
}

fn look(build: Build) -> Result<Outcome, Failure> {
    if let skipped @ Outcome::Skipped(_) = need_target()? {
        return Ok(skipped);
    }
    check(&compile(build, "orrery-wasm-probe")?.join("orrery_wasm_probe.wasm"))
}

/// Builds the module of the page `wasm/cluster`; or says what is missing here.
pub fn cluster_module(build: Build) -> Result<Result<PathBuf, String>, Failure> {
    if let Outcome::Skipped(missing) = need_target()? {
        return Ok(Err(missing));
    }
    Ok(Ok(compile(build, CLUSTER_PAGE)?.join("orrery_cluster_page.wasm")))
}

/// Lints the code that depends on the target.
pub fn clippy() -> Result<Outcome, Failure> {
    if let skipped @ Outcome::Skipped(_) = need_target()? {
        return Ok(skipped);
    }
    let crates = ["-p", "orrery-wasm", "-p", "orrerydb", "-p", "orrery-drivers", "--target", TARGET];
    let clippy = cargo(&["clippy", "--locked"]).args(crates).args(["--", "-D", "warnings"]);
    clippy.env("CARGO_TARGET_DIR", target_dir()).run()
}

/// Builds the module of a package; the folder it is in.
fn compile(build: Build, package: &str) -> Result<PathBuf, Failure> {
    // The tests want all modules, which share the core.
    let (profile, folder, packages) = match build {
        Build::Shipped => {
            ("wasm", "wasm", vec!["-p", package, "-p", "orrery-base", "--features", "orrery-base/quiet"])
        }
        Build::Tests => {
            let all = [
                "orrery-wasm-probe",
                "orrery-wasm",
                "orrery-wasm-collation",
                "orrery-wasm-sim",
                CLUSTER_PAGE,
            ];
            ("dev", "debug", all.into_iter().flat_map(|it| ["-p", it]).collect())
        }
    };
    let target_dir = target_dir();
    cargo(&["build", "--locked", "--profile", profile, "--target", TARGET])
        .args(packages)
        .env("CARGO_TARGET_DIR", &target_dir)
        .env("CARGO_ENCODED_RUSTFLAGS", remaps().join("\u{1f}"))
        .run()?;
    Ok(target_dir.join(TARGET).join(folder))
}

/// A module names the source files of its panics: not where they lay on this machine, so that the same source gives the
/// same module everywhere.
fn remaps() -> Vec<String> {
    let user = || std::env::home_dir().map(|home| home.join(".cargo"));
    let Some(cargo) = std::env::var_os("CARGO_HOME").map(PathBuf::from).or_else(user) else {
        return Vec::new();
    };
    let entries = fs::read_dir(cargo.join("registry/src")).into_iter().flatten().flatten();
    let folders = entries.map(|entry| format!("--remap-path-prefix={}=crates", entry.path().display()));
    let mut folders: Vec<String> = folders.collect();
    folders.sort();
    folders
}

fn check(path: &Path) -> Result<Outcome, Failure> {
    let module = fs::read(path).map_err(|e| Failure::new(format!("{}: {e}", path.display())))?;
    let sections = imports::read(&module).map_err(|e| Failure::new(format!("{}: {e}", path.display())))?;
    if !sections.exports.iter().any(|name| name == "orrery_probe") {
        return Err(Failure::new(
            "the module does not export orrery_probe: the linker stripped what is checked",
        ));
    }
    println!("the core as WASM: {} bytes, {} gzipped", module.len(), gzip_bytes(&module)?);
    if !sections.imports.is_empty() {
        let list = sections.imports.join(", ");
        return Err(Failure::new(format!("the core imports {list}: it may take nothing from its host (L1)")));
    }
    println!("imports nothing");
    Ok(Outcome::Passed)
}

fn gzip_bytes(module: &[u8]) -> Result<usize, Failure> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
    let packed = encoder.write_all(module).and_then(|()| encoder.finish());
    packed.map(|packed| packed.len()).map_err(|e| Failure::new(format!("gzip: {e}")))
}

/// Apart from the native one, so that neither build waits for the other's lock.
fn target_dir() -> PathBuf {
    crate::command::target_folder().join("wasm")
}

fn need_target() -> Result<Outcome, Failure> {
    tools::need_rust_target(TARGET)
}
