//! The C interface: header, shared and static library, pkg-config file, examples in C and C++, misuse, under valgrind and gcc's
//! address sanitizer.

use super::{STEPS, blocks, compare, folder, header, hold, read, served, target_folder};
use crate::command::{Failure, Outcome, program};
use crate::tools;
use std::path::Path;

const WARNINGS: &[&str] = &["-Wall", "-Wextra", "-pedantic", "-Werror", "-g"];
/// Of the C library's own allocations none may be lost; what Rust's run time keeps for the life of the process is no leak.
const VALGRIND: &[&str] = &[
    "-q",
    "--error-exitcode=9",
    "--suppressions=capi/tests/valgrind.supp",
    "--leak-check=full",
    "--show-leak-kinds=definite",
    "--errors-for-leak-kinds=definite",
];

/// Builds and walks it, under valgrind too.
pub fn run() -> Result<Outcome, Failure> {
    match run_quickly()? {
        Outcome::Passed => under_valgrind(),
        skipped @ Outcome::Skipped(_) => Ok(skipped),
    }
}

/// Builds and walks it. Only the address sanitizer watches its memory.
pub fn run_quickly() -> Result<Outcome, Failure> {
    let wanted = [
        ("gcc", "gcc"),
        ("g++", "g++"),
        ("cmake", "cmake"),
        ("make", "make"),
        ("valgrind", "valgrind"),
        ("pkg-config", "pkgconf"),
    ];
    let missing = wanted.into_iter().filter(|(tool, _)| !program(tool).args(["--version"]).succeeds());
    let missing: Vec<&str> = missing.map(|(_, package)| package).collect();
    if !missing.is_empty()
        && let Outcome::Skipped(why) = tools::install_debian(&missing)?
    {
        return Ok(Outcome::Skipped(format!("the C binding: {why}")));
    }
    header::check()?;
    super::build_native()?;
    let prefix = folder("prefix")?;
    install(&prefix)?;
    walk(&prefix)
}

/// Lays the library out as a package would.
fn install(prefix: &Path) -> Result<(), Failure> {
    let (build, library) = (folder("cmake-install")?, target_folder().join("debug"));
    let settings = [
        format!("-DCMAKE_INSTALL_PREFIX={}", prefix.display()),
        format!("-DORRERY_BUILD={}", library.display()),
    ];
    program("cmake").args(["-S", "capi", "-B"]).args([&build]).args(settings).output()?;
    program("cmake").args(["--install"]).args([&build]).output().map(drop)
}

/// The C++ header, found by CMake.
fn cpp(prefix: &Path) -> Result<(), Failure> {
    let (build, path) = (folder("cmake-tests")?, format!("-DCMAKE_PREFIX_PATH={}", prefix.display()));
    program("cmake").args([&path, "-S", "capi/tests", "-B"]).args([&build]).output()?;
    program("cmake").args(["--build"]).args([&build]).args(["-j", "2"]).run()?;
    let run = |name| program(&build.join(name).to_string_lossy()).output();
    run("wrapper")?;
    run("frozen_ec3c169")?;
    page("cpp", &[run("shop")?])
}

fn flags(prefix: &Path, is_static: bool) -> Result<Vec<String>, Failure> {
    let mut ask = program("pkg-config").args(["--cflags", "--libs"]);
    if is_static {
        ask = ask.args(["--static"]);
    }
    let found = ask.args(["orrery"]).env("PKG_CONFIG_PATH", prefix.join("lib/pkgconfig")).output()?;
    Ok(found.split_whitespace().map(str::to_owned).collect())
}

fn walk(prefix: &Path) -> Result<Outcome, Failure> {
    let (out, library) = (folder("c")?, prefix.join("lib"));
    let shared = flags(prefix, false)?;
    let built = |name: &str| out.join(name).to_string_lossy().into_owned();
    let gcc = |source: &str, name: &str, more: &[&str], link: &[String]| {
        let build = program("gcc").args(["-std=c11"]).args(WARNINGS).args(more);
        build.args([source, "-o", &built(name)]).args(link).args(["-lpthread"]).run()
    };
    let run =
        |command: &[&str]| program(command[0]).args(&command[1..]).env("LD_LIBRARY_PATH", &library).output();
    gcc("capi/tests/conformance.c", "conformance", &[], &shared)?;
    gcc("capi/tests/joined.c", "joined", &[], &shared)?;
    gcc("capi/tests/sharing.c", "sharing", &[], &shared)?;
    gcc("capi/tests/misuse.c", "misuse", &[], &shared)?;
    gcc("capi/tests/release_0_1.c", "release", &[], &shared)?;
    gcc("capi/tests/frozen_ec3c169.c", "frozen_ec3c169", &[], &shared)?;
    gcc("capi/examples/shop.c", "shop", &[], &shared)?;
    gcc("capi/tests/conformance.c", "conformance-asan", &["-fsanitize=address"], &shared)?;
    gcc("capi/tests/misuse.c", "misuse-asan", &["-fsanitize=address"], &shared)?;
    gcc("capi/tests/subscriptions.c", "subscriptions-asan", &["-fsanitize=address"], &shared)?;
    let archive = library.join("liborrery.a").to_string_lossy().into_owned();
    let private = flags(prefix, true)?.into_iter().filter(|flag| flag != "-lorrery");
    let link: Vec<String> = std::iter::once(archive).chain(private).collect();
    gcc("capi/examples/shop.c", "shop-static", &[], &link)?;

    for name in ["conformance", "conformance-asan"] {
        compare(
            &format!("C, {name}"),
            &run(&[&built(name), STEPS, &folder("c-scratch")?.to_string_lossy()])?,
        )?;
    }
    hold("C, a program of release 0.1", &run(&[&built("release")])?, "capi/tests/release_0_1.txt")?;
    run(&[&built("frozen_ec3c169"), &folder("c-scratch")?.to_string_lossy()])?;
    served::with_database(|file| run(&[&built("joined"), file]))?;
    run(&[&built("sharing"), &folder("c-scratch")?.to_string_lossy()])?;
    run(&[&built("misuse-asan")])?;
    run(&[&built("subscriptions-asan")])?;
    page("c", &[run(&[&built("shop")])?, run(&[&built("shop-static")])?])?;
    cpp(prefix).map(|()| Outcome::Passed)
}

/// Runs programs that [`walk`] has built.
fn under_valgrind() -> Result<Outcome, Failure> {
    let bindings = target_folder().join("bindings");
    let watched = |name: &str| {
        let valgrind = program("valgrind").args(VALGRIND).args([bindings.join("c").join(name)]);
        valgrind.env("LD_LIBRARY_PATH", bindings.join("prefix/lib"))
    };
    let transcript = watched("conformance").args([STEPS]).args([folder("c-scratch")?]).output()?;
    compare("C, conformance under valgrind", &transcript)?;
    watched("misuse").run()
}

/// The page's program is the example, and what it prints is what the page says.
fn page(language: &str, outputs: &[String]) -> Result<(), Failure> {
    let (path, example) = (format!("docs/clients/{language}.md"), format!("capi/examples/shop.{language}"));
    let page = read(&path)?;
    if blocks(&page, language).first() != Some(&read(&example)?) {
        return Err(Failure::new(format!("{path}: its first program is not {example}")));
    }
    for printed in outputs {
        if blocks(&page, "text").first() != Some(printed) {
            return Err(Failure::new(format!(
                "{path} says otherwise than its program, which prints\n{printed}"
            )));
        }
    }
    Ok(())
}
