//! The Python module: a wheel, installed into an empty virtual environment, walked there.

use super::{STEPS, compare, folder, hold, served, target_folder};
use crate::clients::Tool::Debian;
use crate::clients::suites::POSTGRES;
use crate::command::{Failure, Outcome, Program, program, repository_root, run_side_by_side};
use crate::profile::Profile;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

const MISSING: &str = "the Python binding needs python3, 3.10 or newer, with venv";
const SPARK_TESTS: &str = "py/tests/spark";
const KNOWN_BUGS: &str = "py/tests/test_known_bugs.py";

/// Builds an optimised wheel, and walks it with all tests.
pub fn run() -> Result<Outcome, Failure> {
    if !is_installed() {
        return Ok(Outcome::Skipped(MISSING.into()));
    }
    walk(&install("checked", "python-checked")?, Profile::Checked, &[])
}

/// Walks the wheel of [`installed`], without the tests that are marked `slow`.
pub fn run_quickly() -> Result<Outcome, Failure> {
    match installed()? {
        Ok(python) => walk(&python, Profile::Dev, &["-m", "not slow"]),
        Err(missing) => Ok(Outcome::Skipped(missing)),
    }
}

/// `selection` has arguments of pytest, and `profile` is that of the servers that tests start.
fn walk(python: &Path, profile: Profile, selection: &[&str]) -> Result<Outcome, Failure> {
    pip(python, &["-r", "py/tests/requirements.txt"])?;
    // Exported failures are repeated on it.
    crate::clients::python_with(&[POSTGRES])?;
    let run = |arguments: &[&str]| program(&python.to_string_lossy()).args(arguments);
    compare("Python", &run(&["py/tests/conformance.py", STEPS]).output()?)?;
    let released = run(&["py/tests/release_0_1.py"]).output()?;
    hold("Python, a program of release 0.1", &released, "py/tests/release_0_1.txt")?;
    run(&["py/tests/test_orrerydb.py"]).run()?;
    run(&["-B", "-m", "pytest", "-q", "-p", "no:cacheprovider"])
        // The first of these has just run, and slices run the others.
        .args(
            ["py/tests/test_orrerydb.py", KNOWN_BUGS, "py/tests/sqlalchemy_suite", SPARK_TESTS]
                .map(|path| format!("--ignore={path}")),
        )
        .args(["py/tests"])
        .args(selection)
        .env("ORRERY", crate::clients::orrery(profile)?)
        .env("PYTHONPATH", crate::clients::TESTS)
        .run()?;
    served::with_database(|file| run(&["py/tests/joined.py", file]).run())?;
    let root = repository_root();
    let page = run(&[]).args([root.join("py/tests/follow.py"), root.join("docs/clients/python.md")]);
    page.folder(folder("python-page")?).run()
}

/// Runs the examples in an environment of their own, since LangChain needs an older pgvector than the tests.
pub fn examples() -> Result<Outcome, Failure> {
    if let Err(missing) = installed()? {
        return Ok(Outcome::Skipped(missing));
    }
    let python = environment(&folder("python-examples")?)?;
    let module = wheel(&target_folder().join("bindings/wheels"))?;
    pip_of(&python).args(["--no-compile", "-r", "examples/requirements.txt"]).args([module]).run()?;
    program(&python.to_string_lossy())
        .args(["-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", "examples/tests"])
        .run()
}

/// Runs the data source in a local Spark, in an environment of its own, since PySpark is large.
pub fn spark() -> Result<Outcome, Failure> {
    if let Err(missing) = installed()? {
        return Ok(Outcome::Skipped(missing));
    }
    crate::clients::python_with(&[Debian(&["default-jdk-headless"])])?;
    let python = environment(&folder("python-spark")?)?;
    let module = wheel(&target_folder().join("bindings/wheels"))?;
    pip_of(&python).args(["-r", &format!("{SPARK_TESTS}/requirements.txt")]).args([module]).run()?;
    program(&python.to_string_lossy())
        .args(["-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", SPARK_TESTS])
        .env("ORRERY", crate::clients::orrery(Profile::Dev)?)
        .env("PYTHONPATH", crate::clients::TESTS)
        .run()
}

/// Runs SQLAlchemy's compliance suite through both dialects.
pub fn sqlalchemy_suite() -> Result<Outcome, Failure> {
    let python = match installed()? {
        Ok(python) => python,
        Err(missing) => return Ok(Outcome::Skipped(missing)),
    };
    pip(&python, &["-r", "py/tests/requirements.txt"])?;
    let suite = |scheme| {
        program(&python.to_string_lossy()).args(["-B", "py/tests/sqlalchemy_suite/run.py", scheme, "-q"])
    };
    run_side_by_side(["orrery", "orrery+asyncio"].map(suite))
}

/// On an optimised module, gives many seeds to the corrected forms of the known bugs and of the public races, tries the published
/// packages, and prints the seeds a second of an embedded test and of one with Django.
pub fn applications() -> Result<Outcome, Failure> {
    if !is_installed() {
        return Ok(Outcome::Skipped(MISSING.into()));
    }
    let python = install("checked", "python-checked")?;
    let needed = ["django", "psycopg[binary]", "pytest", "pytest-django", "time-machine"];
    pip_of(&python).args(["-c", "py/tests/requirements.txt"]).args(needed).run()?;
    let run = || program(&python.to_string_lossy()).args(["-B"]);
    let pytest = |file: &str, which: &str, seed_count: u32| {
        let pytest = run().args(["-m", "pytest", "-q", "-p", "no:cacheprovider", file, "-k", which]);
        pytest.args([format!("--orrery-seeds={seed_count}")])
    };
    pytest(KNOWN_BUGS, "not twenty", 5000).run()?;
    pytest("py/tests/test_races.py", "corrected", 1000).run()?;
    let packages = target_folder().join("bindings/race-packages");
    run().args(["py/tests/races/packages/under_simulation.py"]).args([packages]).run()?;
    pytest(KNOWN_BUGS, "twenty", 5000).run()?;
    pytest("py/tests/test_testing_django.py", "twenty", 500).args(["-s"]).run()
}

/// The interpreter of an environment that has nothing but the module, made once a run of ours; or what is missing here.
pub fn installed() -> Result<Result<PathBuf, String>, Failure> {
    static MADE: OnceLock<PathBuf> = OnceLock::new();
    if let Some(python) = MADE.get() {
        return Ok(Ok(python.clone()));
    }
    if !is_installed() {
        return Ok(Err(MISSING.into()));
    }
    let python = install("dev", "python")?;
    Ok(Ok(MADE.get_or_init(|| python).clone()))
}

/// Builds the wheel in a profile, and installs it into a new environment of this name.
pub fn install(profile: &str, name: &str) -> Result<PathBuf, Failure> {
    // The tool that builds wheels may stay from run to run; the environment that they are installed into is new.
    let tools = target_folder().join("bindings/python-tools");
    let maturin = tools.join("bin/maturin");
    if !maturin.exists() {
        let python = environment(&tools)?;
        pip(&python, &["-r", "py/tests/requirements-build.txt"])?;
    }
    let wheels = folder("wheels")?;
    let build = program(&maturin.to_string_lossy());
    build
        .args(["build", "--locked", "--profile", profile, "-m", "py/Cargo.toml", "-o"])
        .args([&wheels])
        .run()?;
    let python = environment(&folder(name)?)?;
    let module = wheel(&wheels)?;
    pip_of(&python).args(["--no-deps"]).args([&module]).run()?;
    let first = "import orrerydb; print(orrerydb.connect().execute('select 1').fetchall())";
    program(&python.to_string_lossy()).args(["-c", first]).run()?;
    Ok(python)
}

/// Whether a Python that is new enough is here.
pub fn is_installed() -> bool {
    program("python3").args(["-c", "import sys, venv; assert sys.version_info >= (3, 10)"]).succeeds()
}

/// An empty environment's interpreter.
pub fn environment(path: &Path) -> Result<PathBuf, Failure> {
    program("python3").args(["-m", "venv", "--clear"]).args([path]).run()?;
    Ok(path.join("bin/python"))
}

/// Installs into the environment of this interpreter.
pub fn pip(python: &Path, arguments: &[&str]) -> Result<Outcome, Failure> {
    pip_of(python).args(arguments).run()
}

fn pip_of(python: &Path) -> Program {
    let pip = program(&python.to_string_lossy());
    pip.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"])
}

fn wheel(folder: &Path) -> Result<PathBuf, Failure> {
    let entries = fs::read_dir(folder).map_err(|e| Failure::new(format!("{}: {e}", folder.display())))?;
    let mut paths = entries.filter_map(|entry| entry.ok().map(|entry| entry.path()));
    paths.next().ok_or_else(|| Failure::new("maturin made no wheel"))
}
