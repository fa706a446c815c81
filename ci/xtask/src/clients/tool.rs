//! The outside programs and libraries of a suite. All but Debian's packages are installed below the target folder.

use crate::bindings::{javascript, python};
use crate::command::{Failure, Outcome, Program, program, target_folder};
use crate::{npm, tools};
use std::path::{Path, PathBuf};

/// Something that tests need. They find it by the environment variable that is named here.
pub enum Tool {
    /// Packages of Debian.
    Debian(&'static [&'static str]),
    /// A file of requirements for pip.
    Pip(&'static str),
    /// A folder with a lock file of npm, installed under `name`: `NODE_MODULES`.
    Npm { folder: &'static str, name: &'static str },
    /// Packages of conda-forge, among whose programs is `program`. `variable` names their folder.
    Conda { program: &'static str, packages: &'static [&'static str], variable: &'static str },
    /// `CHROMIUM`.
    Chromium,
    /// `PROMETHEUS_TOOLS`, the folder of `prometheus` and `promtool`.
    Prometheus,
}

impl Tool {
    /// Installs the tool unless it is there, and tells `tests` where it is.
    pub fn provide(&self, python: &Path, tests: Program) -> Result<Program, Failure> {
        match self {
            Tool::Debian(packages) => match tools::need_debian(packages)? {
                Outcome::Passed => Ok(tests),
                Outcome::Skipped(why) => Err(Failure::new(why)),
            },
            Tool::Pip(requirements) => python::pip(python, &["-r", requirements]).map(|_| tests),
            Tool::Npm { .. } if !npm::is_installed() => Err(Failure::new("needs Node 26 or newer, with npm")),
            Tool::Npm { folder, name } => {
                Ok(tests.env("NODE_MODULES", npm::install(folder, name)?.join("node_modules")))
            }
            Tool::Conda { program, packages, variable } => {
                Ok(tests.env(variable, tools::install_conda(program, packages)?))
            }
            Tool::Chromium => Ok(tests.env("CHROMIUM", javascript::chromium()?.map_err(Failure::new)?)),
            Tool::Prometheus => Ok(tests.env("PROMETHEUS_TOOLS", prometheus_folder()?)),
        }
    }
}

fn prometheus_folder() -> Result<PathBuf, Failure> {
    let unpacked = target_folder().join("prometheus");
    let programs = unpacked.join("usr/bin");
    let path = std::env::var_os("PATH").unwrap_or_default();
    let has_both = |folder: &PathBuf| folder.join("prometheus").exists() && folder.join("promtool").exists();
    if let Some(found) = std::env::split_paths(&path).chain([programs.clone()]).find(has_both) {
        return Ok(found);
    }
    if !Path::new("/etc/debian_version").exists() {
        return Err(Failure::new("needs prometheus and promtool on the PATH, or Debian"));
    }
    if tools::is_root() {
        program("apt-get").args(["update", "-qq"]).run()?;
    }
    std::fs::create_dir_all(&unpacked).map_err(|e| Failure::new(format!("{}: {e}", unpacked.display())))?;
    // Debian's package is only unpacked, because installing it would start a service.
    let unpack = "apt-get download -qq prometheus && dpkg-deb --extract prometheus_*.deb .";
    program("sh").args(["-c", unpack]).folder(&unpacked).run()?;
    Ok(programs)
}
