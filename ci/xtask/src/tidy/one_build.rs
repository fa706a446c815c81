//! Whichever packages are built, the crates below the engine get the same features: else cargo compiles the engine anew
//! for each choice of packages. `ci/features` fixes what differs.

use std::collections::BTreeSet;

use crate::command::{Failure, cargo};
use crate::metadata::PLATFORMS;

/// What is built alone, by people and by CI.
const BUILT_ALONE: &[&str] = &[
    "orrery-capi",
    "orrery-cli",
    "orrery-cli --features full",
    "orrery-engine",
    "orrery-fuzz",
    "orrery-py",
    "orrery-py --features full",
    "orrery-sim",
    "orrery-store",
    "orrery-tests",
    "orrerydb",
    "orrerydb --features full",
    "orrerydb --no-default-features",
];

/// The edges that `cargo build` follows.
const BUILD: &str = "normal,build";

/// Compares the features that each package gives to what is below the engine with those of the default build.
pub fn findings() -> Result<Vec<String>, Failure> {
    let of_engine = resolved(BUILD, &["-p", "orrery-engine"])?;
    let below: BTreeSet<&String> = of_engine.iter().map(|(name, _)| name).collect();
    let shared = resolved(BUILD, &[])?;
    let mut findings = Vec::new();
    let with_tests = resolved("normal,build,dev", &[])?;
    findings.extend(shared.difference(&with_tests).map(|(name, features)| {
        format!("Cargo.toml: a dev-dependency adds features to {name} (`{features}`), so tests compile it and its users again")
    }));
    // Clippy checks the whole workspace, and then one package.
    findings.extend(of_engine.difference(&resolved(BUILD, &["--workspace"])?).map(|(name, _)| {
        format!("ci/features/Cargo.toml: the whole workspace builds {name} with other features")
    }));
    for package in BUILT_ALONE {
        let chosen: Vec<&str> = ["-p"].into_iter().chain(package.split(' ')).collect();
        let alone = resolved(BUILD, &chosen)?;
        findings.extend(alone.difference(&shared).filter(|it| below.contains(&it.0)).map(
            |(name, features)| {
                format!(
                    "ci/features/Cargo.toml: {package} builds {name} anew, with the features `{features}`"
                )
            },
        ));
    }
    Ok(findings)
}

/// Every package that a build takes in, with its features. One may stand there twice: for the platform, and for what runs
/// while compiling.
fn resolved(edges: &str, chosen: &[&str]) -> Result<BTreeSet<(String, String)>, Failure> {
    let form = ["tree", "--locked", "--edges", edges, "--prefix", "none", "--format", "{p}|{f}"];
    let tree = cargo(&form).args(["--target", PLATFORMS[0]]).args(chosen).output()?;
    let pair = |line: &str| {
        let (package, features) = line.trim_end_matches(" (*)").split_once('|')?;
        let mut words = package.split(' ');
        Some((format!("{} {}", words.next()?, words.next()?), features.to_string()))
    };
    Ok(tree.lines().filter_map(pair).collect())
}
