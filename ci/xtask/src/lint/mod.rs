//! The step `lint`: the linters and type checkers of Python, JavaScript, shell and GitHub's workflows. It needs
//! no build. `selection` says which files each check gets, and `ci/lint/README.md` where each is configured.

mod selection;

use std::fs;
use std::path::{Path, PathBuf};

use crate::bindings::python;
use crate::command::{Failure, Outcome, Program, program, target_folder};
use crate::tidy::Tree;
use crate::{clients, npm, tools};
use selection::Check;

/// The folder of the pinned versions and the lists of exceptions.
const FOLDER: &str = "ci/lint";
const CONSOLE_LIBRARIES: &str = "server/page/vendor";
const CONDA_PACKAGES: [&str; 2] = ["actionlint=1.7.12", "shellcheck=0.11.0"];

/// Runs every check, also after one has failed, so that one run shows all findings.
pub fn run() -> Result<Outcome, Failure> {
    let tree = Tree::load()?;
    combine([check_python(&tree), check_javascript(&tree), check_shell_and_workflows(&tree)])
}

fn check_python(tree: &Tree) -> Result<Outcome, Failure> {
    let linted = Check::Ruff.files(tree)?;
    let typed = Check::Mypy.files(tree)?;
    // mypy reads the types of the libraries that the scripts import, and the clients' environment has those.
    let interpreter = clients::python_environment()?;
    python::pip(&interpreter, &["-r", &format!("{FOLDER}/requirements.txt")])?;
    let module = |name| program(&interpreter.to_string_lossy()).args(["-B", "-m", name]);

    let mut results = vec![run_on("ruff", module("ruff").args(["check", "--no-cache"]), &linted)];
    // A stub has the name of the module beside it, so mypy cannot take both in one run.
    let (stubs, modules): (Vec<&str>, Vec<&str>) = typed.iter().partition(|path| path.ends_with(".pyi"));
    for (root, files) in [stubs, modules].iter().flat_map(|files| selection::by_import_root(tree, files)) {
        let mypy = module("mypy").env("MYPY_CACHE_DIR", target_folder().join("lint/mypy"));
        results.push(run_on(&format!("mypy in ./{}", root.display()), mypy, &files));
    }
    combine(results)
}

fn check_javascript(tree: &Tree) -> Result<Outcome, Failure> {
    let linted = Check::Eslint.files(tree)?;
    let typed = Check::Tsc.files(tree)?;
    if !npm::is_installed() {
        return Err(Failure::new("ESLint and tsc need Node 26 with npm"));
    }
    let eslint =
        program("node").args([install_node_modules(FOLDER, "node-lint")?.join("eslint/bin/eslint.js")]);
    // ESLint only warns of a file that no part of its configuration matches.
    let eslint = eslint.args(["--max-warnings", "0", "--config", &format!("{FOLDER}/eslint.config.js")]);
    let tsc = program("node").args([format!("{FOLDER}/tsc.js")]);
    // tsc reads the types of the console's libraries from their packages.
    install_node_modules(CONSOLE_LIBRARIES, "node-console")?;
    let bundles = program("node").args([&format!("{CONSOLE_LIBRARIES}/build.js"), "--check"]);
    combine([run_on("ESLint", eslint, &linted), run_on("tsc", tsc, &typed), bundles.run()])
}

fn check_shell_and_workflows(tree: &Tree) -> Result<Outcome, Failure> {
    let scripts = Check::Shellcheck.files(tree)?;
    let workflows = Check::Actionlint.files(tree)?;
    let programs = tools::install_conda("actionlint", &CONDA_PACKAGES)?;
    let shellcheck = programs.join("shellcheck").to_string_lossy().into_owned();
    let actionlint = program(&programs.join("actionlint").to_string_lossy());
    combine([
        run_on("ShellCheck", program(&shellcheck), &scripts),
        run_on("actionlint", actionlint.args(["-shellcheck", &shellcheck]), &workflows),
    ])
}

/// Installs the npm packages below the target folder, and links them to where the configuration and editors
/// look for them. Returns the link.
fn install_node_modules(folder: &str, name: &str) -> Result<PathBuf, Failure> {
    let installed = npm::install(folder, name)?.join("node_modules");
    let link = Path::new(folder).join("node_modules");
    let failure = |error| Failure::new(format!("{}: {error}", link.display()));
    // An earlier link is removed without being followed, as is a folder that `npm install` has left.
    if link.symlink_metadata().is_ok() {
        fs::remove_dir_all(&link).map_err(failure)?;
    }
    std::os::unix::fs::symlink(installed, &link).map_err(failure)?;
    Ok(link)
}

/// Runs a tool on files. A failure has the tool's name in place of its command, which has hundreds of paths.
fn run_on(name: &str, tool: Program, files: &[&str]) -> Result<Outcome, Failure> {
    // Without arguments, most of the tools would choose files themselves.
    if files.is_empty() {
        return Ok(Outcome::Passed);
    }
    tool.args(files).run().map_err(|failure| {
        let reason = failure.to_string();
        let ending = reason.rsplit(&files.join(" ")).next().unwrap_or(&reason);
        Failure::new(format!("{name}{ending}"))
    })
}

/// One result for several. It names every failure.
fn combine(results: impl IntoIterator<Item = Result<Outcome, Failure>>) -> Result<Outcome, Failure> {
    let mut outcome = Outcome::Passed;
    let mut failures = Vec::new();
    for result in results {
        match result {
            Ok(next) => outcome = outcome.and(next),
            Err(failure) => failures.push(failure.to_string()),
        }
    }
    if failures.is_empty() {
        return Ok(outcome);
    }
    Err(Failure::new(failures.join("; ")))
}
