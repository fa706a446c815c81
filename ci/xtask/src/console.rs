//! The slice `console`: the console in Chromium, and the dashboards and alert rules on Prometheus.

use crate::bindings::{javascript, python};
use crate::clients::{NODE_TESTS, TESTS, python_environment, server};
use crate::command::{Failure, Outcome, program, target_folder};
use crate::npm;
use std::path::{Path, PathBuf};

/// Unpacks Debian's package, because installing it would start a service.
const UNPACK_PROMETHEUS: &str = "apt-get download -qq prometheus && dpkg-deb --extract prometheus_*.deb .";

pub fn run() -> Result<Outcome, Failure> {
    if !python::is_installed() || !npm::is_installed() {
        return Ok(Outcome::Skipped("it needs Python 3.10 with venv, and Node 20 with npm".into()));
    }
    let chromium = match javascript::chromium()? {
        Ok(chromium) => chromium,
        Err(why) => return Ok(Outcome::Skipped(why)),
    };
    let Some(prometheus) = prometheus_folder()? else {
        return Ok(Outcome::Skipped("it needs prometheus and promtool on the PATH, or Debian".into()));
    };
    program(&python_environment()?.to_string_lossy())
        .args(["-B", "-m", "pytest", "test_console.py", "test_monitoring.py"])
        .folder(TESTS)
        .env("ORRERY", server()?)
        .env("CHROMIUM", chromium)
        .env("NODE_MODULES", npm::install(NODE_TESTS, "node-clients")?.join("node_modules"))
        .env("PROMETHEUS_TOOLS", prometheus)
        .run()
}

pub fn prometheus_folder() -> Result<Option<PathBuf>, Failure> {
    let unpacked = target_folder().join("prometheus");
    let programs = unpacked.join("usr/bin");
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut folders = std::env::split_paths(&path).chain([programs.clone()]);
    let found = folders.find(|it| it.join("prometheus").exists() && it.join("promtool").exists());
    if found.is_some() || !Path::new("/etc/debian_version").exists() {
        return Ok(found);
    }
    if crate::tools::is_root() {
        program("apt-get").args(["update", "-qq"]).install()?;
    }
    std::fs::create_dir_all(&unpacked).map_err(|e| Failure::new(format!("{}: {e}", unpacked.display())))?;
    program("sh").args(["-c", UNPACK_PROMETHEUS]).folder(&unpacked).install()?;
    Ok(Some(programs))
}
