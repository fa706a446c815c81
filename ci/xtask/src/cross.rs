//! Other platforms, under emulators. This installs what the scripts in `ci/cross` need.

use crate::command::{Failure, Outcome, cargo, program, target_folder};
use crate::tools;

pub fn windows() -> Result<Outcome, Failure> {
    run(
        "windows",
        &["wine", "wine64", "gcc-mingw-w64-x86-64-win32", "g++-mingw-w64-x86-64-win32", "llvm"],
        &["x86_64-pc-windows-msvc"],
    )
}

pub fn arm() -> Result<Outcome, Failure> {
    run(
        "arm",
        &["qemu-user", "gcc-aarch64-linux-gnu", "libc6-dev-arm64-cross"],
        &["aarch64-unknown-linux-gnu", "aarch64-apple-darwin"],
    )
}

fn run(platform: &str, debian_packages: &[&str], targets: &[&str]) -> Result<Outcome, Failure> {
    if let skipped @ Outcome::Skipped(_) = tools::need_debian(debian_packages)? {
        return Ok(skipped);
    }
    for target in targets {
        if let skipped @ Outcome::Skipped(_) = tools::need_rust_target(target)? {
            return Ok(skipped);
        }
    }
    cargo(&["build", "--locked"]).run()?;
    program("bash")
        .args([format!("ci/cross/{platform}.sh")])
        .args([target_folder().join("debug")])
        .env("CARGO_TARGET_DIR", target_folder().join("cross").join(platform))
        .run()
}
