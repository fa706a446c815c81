//! What the checks need beside the Rust toolchain, and how it is had: installed where we may (root on Debian), else the
//! step that needs it says what is missing.

use std::path::{Path, PathBuf};

use crate::command::{Failure, Outcome, cargo, program, target_folder};

/// Whether `cargo nextest` is installed.
pub fn has_nextest() -> bool {
    cargo(&["nextest", "--version"]).succeeds()
}

/// Adds a target's standard library with rustup, unless the compiler has it. Otherwise says that it is missing.
pub fn need_rust_target(target: &str) -> Result<Outcome, Failure> {
    let libraries = program("rustc").args(["--print", "target-libdir", "--target", target]).output()?;
    let is_installed = || Path::new(libraries.trim()).exists();
    if is_installed() || program("rustup").args(["target", "add", target]).succeeds() && is_installed() {
        return Ok(Outcome::Passed);
    }
    Ok(Outcome::Skipped(format!("needs `rustup target add {target}`")))
}

/// Installs Debian packages if this is root on Debian; otherwise says that they are missing.
pub fn install_debian(packages: &[&str]) -> Result<Outcome, Failure> {
    let wanted = packages.join(" ");
    if !Path::new("/etc/debian_version").exists() || !is_root() {
        return Ok(Outcome::Skipped(format!(
            "needs the Debian packages {wanted}, and only root on Debian can install them"
        )));
    }
    program("apt-get").args(["update", "-qq"]).run()?;
    let install = program("apt-get").args(["install", "-y", "-qq", "--no-install-recommends"]).args(packages);
    install.env("DEBIAN_FRONTEND", "noninteractive").run()
}

/// The same, unless they are installed.
pub fn need_debian(packages: &[&str]) -> Result<Outcome, Failure> {
    match program("dpkg").args(["--status"]).args(packages).succeeds() {
        true => Ok(Outcome::Passed),
        false => install_debian(packages),
    }
}

/// Installs packages of conda-forge below the target folder, unless they are there. Returns the folder of their
/// programs, among which must be `marker`.
pub fn install_conda(marker: &str, packages: &[&str]) -> Result<PathBuf, Failure> {
    // The folder's name has the versions, so that a new version is installed anew.
    let folder = target_folder().join("conda").join(packages.join("_").replace('=', "-"));
    if !folder.join("bin").join(marker).exists() {
        if !program("micromamba").args(["--version"]).succeeds() {
            return Err(Failure::new(format!("needs micromamba, to install {}", packages.join(" "))));
        }
        program("micromamba")
            .args(["create", "--quiet", "--yes", "--override-channels", "--channel", "conda-forge"])
            .args(["--prefix", &folder.to_string_lossy()])
            .args(packages)
            .run()?;
    }
    Ok(folder.join("bin"))
}

/// Whether this process runs as root.
pub fn is_root() -> bool {
    program("id").args(["-u"]).output().is_ok_and(|id| id.trim() == "0")
}
