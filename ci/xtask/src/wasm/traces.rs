//! The same seeds in the simulator's native build and in its WASM module: their traces must be the same (L2).

use super::{Build, compile, need_target};
use crate::command::{Failure, Outcome, cargo, program, repository_root};

/// Seeds that are compared: both workloads, and a crash or two in each.
const SEED_COUNT: &str = "12";

/// Runs them in Node and natively.
pub fn run() -> Result<Outcome, Failure> {
    if !program("node").args(["--version"]).succeeds() {
        return Ok(Outcome::Skipped("needs Node".into()));
    }
    if let Outcome::Skipped(missing) = need_target()? {
        return Ok(Outcome::Skipped(missing));
    }
    let module = compile(Build::Tests, "orrery-wasm-sim")?.join("orrery_wasm_sim.wasm");
    let script = repository_root().join("sim/wasm/traces.mjs");
    let in_node = program("node").args([script]).args([module]).args([SEED_COUNT]).output()?;
    let native = ["run", "-q", "--locked", "--bin", "orrery-sim", "--", "--hashes", "--seeds", SEED_COUNT];
    compare(&cargo(&native).output()?, &in_node)?;
    println!("{SEED_COUNT} seeds have the same traces natively and as WASM");
    Ok(Outcome::Passed)
}

fn compare(native: &str, in_node: &str) -> Result<(), Failure> {
    let different = native.lines().zip(in_node.lines()).find(|(native, in_node)| native != in_node);
    match different {
        Some((native, in_node)) => {
            Err(Failure::new(format!("a seed is not one run: {native} natively, {in_node} in Node")))
        }
        None if native.is_empty() || native.lines().count() != in_node.lines().count() => {
            Err(Failure::new("not all seeds have a trace"))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traces_that_differ_are_found() {
        assert!(compare("0 a\n1 b\n", "0 a\n1 b\n").is_ok());
        assert!(compare("0 a\n1 b\n", "0 a\n1 c\n").unwrap_err().to_string().contains("1 b natively"));
        assert!(compare("0 a\n1 b\n", "0 a\n").is_err());
        assert!(compare("", "").is_err());
    }
}
