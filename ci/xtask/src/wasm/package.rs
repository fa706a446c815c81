//! The npm package: the module for JavaScript, made small, with the JavaScript around it. Its size is held by
//! `ci/wasm-size.txt`.

use std::fs;
use std::path::{Path, PathBuf};

use super::{Build, compile, need_target};
use crate::command::{Failure, Outcome, Program, cargo, program};
use crate::npm;

const RECORD: &str = "ci/wasm-size.txt";
const MODULE: &str = "orrerydb_wasm_bg.wasm";
/// What a page loads later.
const REST: &str = "rest.wasm";
const EMPTY_MODULE: &[u8] = b"\0asm\x01\0\0\0";
/// Only `orrerydb/testing` loads it.
const SIMULATOR: &str = "testing.wasm";

/// Builds it, as it is shipped also makes it small and holds its size; the folder, or what is missing.
pub fn build(how: Build) -> Result<Result<PathBuf, String>, Failure> {
    let built = assemble(how)?;
    if let (Build::Shipped, Ok(package)) = (how, &built) {
        check_size(package)?;
    }
    Ok(built)
}

/// Builds the shipped package into `folder`, for `npm install` from a git URL. Its size is not held: the user's compiler may differ.
pub fn install_into(folder: &str) -> Result<Outcome, Failure> {
    let package = assemble(Build::Shipped)?.map_err(Failure::new)?;
    copy_files(&package.to_string_lossy(), Path::new(folder)).map(|()| Outcome::Passed)
}

fn assemble(how: Build) -> Result<Result<PathBuf, String>, Failure> {
    if let Outcome::Skipped(missing) = need_target()? {
        return Ok(Err(missing));
    }
    if !npm::is_installed() {
        return Ok(Err("the JavaScript package needs Node 26 or newer and npm".into()));
    }
    let module = compile(how, "orrery-wasm")?.join("orrerydb_wasm.wasm");
    let name = if how == Build::Shipped { "npm" } else { "npm-tests" };
    let package = crate::bindings::folder(name)?.join("orrerydb");
    fs::create_dir_all(&package).map_err(|e| Failure::new(format!("{}: {e}", package.display())))?;
    rewriter().args([&module, &package]).run()?;
    copy_files("wasm/js", &package)?;
    for (from, to) in [("wasm/package.json", "package.json"), ("docs/clients/javascript.md", "README.md")] {
        copy(Path::new(from), &package.join(to))?;
    }
    let simulator = compile(how, "orrery-wasm-sim")?.join("orrery_wasm_sim.wasm");
    copy(&simulator, &package.join(SIMULATOR))?;
    let collation = compile(how, "orrery-wasm-collation")?.join("orrery_wasm_collation.wasm");
    copy(&collation, &package.join("collation.wasm"))?;

    write(&package.join(REST), EMPTY_MODULE)?;
    if how == Build::Shipped {
        split(&package)?;
        make_small(&package.join(REST))?;
        make_small(&package.join(MODULE))?;
    }
    write_embedded(&package)?;
    Ok(Ok(package))
}

fn rewriter() -> Program {
    cargo(&["run", "--locked", "-q", "-p", "orrery-wasm-bind", "--"])
}

/// Moves the functions that `wasm/profile` does not run into the second part.
fn split(package: &Path) -> Result<(), Failure> {
    let first = package.join(MODULE);
    let whole = package.with_file_name("whole.wasm");
    let profile = package.with_file_name("profile.txt");
    copy(&first, &whole)?;
    rewriter().args(["instrument"]).args([&whole, &first]).run()?;
    let functions = program("node").args([Path::new("wasm/profile/record.mjs"), package]).output()?;
    write(&profile, functions.as_bytes())?;
    rewriter().args(["split"]).args([whole, profile, first, package.join(REST)]).run().map(drop)
}

fn write(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    fs::write(path, bytes).map_err(|error| Failure::new(format!("{}: {error}", path.display())))
}

const EMBED: &str = "const [, esbuild, engine] = process.argv; \
    const worker = require(esbuild).buildSync({ entryPoints: ['worker.js'], bundle: true, format: 'esm', write: false, logLevel: 'error' }); \
    const packed = (file) => zlib.gzipSync(fs.readFileSync(file)).toString('base64'); \
    const texts = { engine: packed(engine), rest: packed('rest.wasm'), \
        collation: fs.readFileSync('collation.wasm', 'base64'), workerSource: worker.outputFiles[0].text }; \
    fs.writeFileSync('embedded-files.js', Object.entries(texts).map(([name, text]) => `export const ${name} = ${JSON.stringify(text)};`).join(''))";

/// Writes the modules and the worker as the texts that `embedded.js` imports.
fn write_embedded(package: &Path) -> Result<(), Failure> {
    let esbuild = npm::tools()?.join("node_modules/esbuild");
    program("node").args(["-e", EMBED, &esbuild.to_string_lossy(), MODULE]).folder(package).run().map(drop)
}

/// How wasm-opt makes the module small. What is left out makes it smaller, but not when it is compressed.
const PASSES: &[&str] = &[
    "-Oz",
    // Below address 1,024 is only the end of the stack, so the sum of an address and a small constant may become a load's offset: at
    // worst a stack traps a KiB early.
    "--low-memory-unused",
    "--skip-pass=memory-packing",
    "--skip-pass=local-cse",
    // V8 compiles a function whole at its first call: what is inlined and never runs is paid for at every start.
    "--one-caller-inline-max-function-size=100",
    // The instances of a generic function then lie side by side, where they compress best.
    "--reorder-functions-by-name",
    "--strip-debug",
];

/// Optimises the module in place.
fn make_small(module: &Path) -> Result<(), Failure> {
    let optimizer = npm::tools()?.join("node_modules/.bin/wasm-opt");
    program(&optimizer.to_string_lossy())
        .args(PASSES)
        .args([module])
        .args(["-o"])
        .args([module])
        .run()
        .map(drop)
}

/// As [`build`], for the command.
pub fn run() -> Result<Outcome, Failure> {
    Ok(build(Build::Shipped)?.map_or_else(Outcome::Skipped, |_| Outcome::Passed))
}

/// Copies the files of a folder, not of those in it.
pub fn copy_files(from: &str, to: &Path) -> Result<(), Failure> {
    let entries = fs::read_dir(from).map_err(|e| Failure::new(format!("{from}: {e}")))?;
    fs::create_dir_all(to).map_err(|e| Failure::new(format!("{}: {e}", to.display())))?;
    for path in entries.flatten().map(|entry| entry.path()).filter(|path| path.is_file()) {
        copy(&path, &to.join(path.file_name().expect("an entry of a folder has a name")))?;
    }
    Ok(())
}

/// Copies a file.
pub fn copy(from: &Path, to: &Path) -> Result<(), Failure> {
    fs::copy(from, to).map(drop).map_err(|e| Failure::new(format!("{}: {e}", from.display())))
}

/// What a page loads, compressed as servers do it for browsers: Node has brotli.
const MEASURE: &str = "const { readdirSync, readFileSync } = require('fs'), zlib = require('zlib'); \
    const files = readdirSync('.').filter((name) => /\\.(js|wasm)$/.test(name) && !/^(node-|testing|embedded|collation.wasm|rest.wasm)/.test(name)); \
    console.log(files.reduce((sum, name) => sum + zlib.brotliCompressSync(readFileSync(name)).length, 0))";

fn check_size(package: &Path) -> Result<(), Failure> {
    let measured = program("node").args(["-e", MEASURE]).folder(package).output()?;
    let found: usize = measured.trim().parse().map_err(|_| Failure::new(format!("node said {measured}")))?;
    println!("a page loads {found} bytes of the package first, compressed by brotli");
    let text = fs::read_to_string(RECORD).map_err(|e| Failure::new(format!("{RECORD}: {e}")))?;
    let recorded = text.lines().find_map(|line| line.trim().parse().ok());
    let recorded = recorded.ok_or_else(|| Failure::new(format!("{RECORD} has no line of a number")))?;
    objection(found, recorded).map_or(Ok(()), |why| Err(Failure::new(format!("{found} bytes are {why}"))))
}

fn objection(found: usize, recorded: usize) -> Option<String> {
    (found > recorded + recorded / 50)
        .then(|| format!("over 2 % more than {RECORD} has: write them there, and say why in the commit"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_needs_a_reason() {
        assert_eq!(objection(1020, 1000), None);
        assert!(objection(1021, 1000).is_some());
    }
}
