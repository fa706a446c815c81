//! Other platforms, under emulators. This installs what the scripts in `ci/cross` need.

use crate::command::{Failure, Outcome, cargo, program, target_folder};
use crate::tools;

pub fn windows() -> Result<Outcome, Failure> {
    let version = program("rustc").args(["--version"]).output()?;
    let version = version.split(' ').nth(1).ok_or_else(|| Failure::new("rustc says no version"))?;
    let library = format!("rust-std-x86_64-pc-windows-msvc={version}=unix_*");
    run(
        "windows",
        &["wine", "wine64", "gcc-mingw-w64-x86-64-win32", "g++-mingw-w64-x86-64-win32", "llvm"],
        &[&library],
    )
}

pub fn arm() -> Result<Outcome, Failure> {
    let toolchain = [
        "rust=1.94.0",
        "rust-std-x86_64-unknown-linux-gnu=1.94.0",
        "rust-std-aarch64-unknown-linux-gnu=1.94.0",
        "rust-std-aarch64-apple-darwin=1.94.0",
    ];
    run("arm", &["qemu-user", "gcc-aarch64-linux-gnu", "libc6-dev-arm64-cross"], &toolchain)
}

fn run(platform: &str, debian_packages: &[&str], rust_packages: &[&str]) -> Result<Outcome, Failure> {
    if let skipped @ Outcome::Skipped(_) = tools::need_debian(debian_packages)? {
        return Ok(skipped);
    }
    let folder = target_folder().join("cross").join(platform);
    let toolchain = folder.join(rust_packages[0].replace(['=', '*'], "-"));
    if !toolchain.join("lib/rustlib").exists() {
        // Their dependencies are another C compiler.
        program("micromamba")
            .args([
                "create",
                "--quiet",
                "--yes",
                "--no-deps",
                "--override-channels",
                "--channel",
                "conda-forge",
            ])
            .args(["--prefix", &toolchain.to_string_lossy()])
            .args(rust_packages)
            .run()?;
    }
    cargo(&["build", "--locked"]).run()?;
    program("bash")
        .args([format!("ci/cross/{platform}.sh")])
        .args([target_folder().join("debug"), toolchain])
        .env("CARGO_TARGET_DIR", folder)
        .run()
}
