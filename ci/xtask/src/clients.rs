//! `cargo xtask clients`: PostgreSQL's real clients against `orrery serve` (`tests/clients`), and the linters of the scripts around the
//! server. What they need is installed once below the target directory, or from Debian.

use crate::bindings::{javascript, python};
use crate::command::{Failure, Outcome, program, target_folder};
use crate::wasm::package::{copy, copy_files};
use crate::{npm, tools};
use std::path::{Path, PathBuf};

pub const TESTS: &str = "tests/clients";
pub const NODE_TESTS: &str = "tests/clients/node";
const LINT_CONFIG: &str = "tests/clients/pyproject.toml";

/// The annotated parts of the Python module, and the other tests that are linted.
const MODULE_SOURCES: &[&str] = &[
    "py/python/orrerydb/_display.py",
    "py/python/orrerydb/_frames.py",
    "py/python/orrerydb/_json.py",
    "py/python/orrerydb/_row.py",
    "py/python/orrerydb/encryption.py",
    "py/python/orrerydb/sqlalchemy",
    "py/python/orrerydb/testing",
];
const MODULE_TESTS: &[&str] = &[
    "py/tests/test_vectors.py",
    "tests/definitions_on_postgres.py",
    "py/tests/test_cluster.py",
    "py/tests/test_connections.py",
    "py/tests/test_encrypted_files.py",
    "py/tests/test_encryption.py",
    "py/tests/test_functions.py",
    "py/tests/test_frames.py",
    "py/tests/test_known_bugs.py",
    "py/tests/test_testing.py",
    "py/tests/test_sqlalchemy.py",
    "py/tests/sqlalchemy_suite",
];

/// How many generated statements may read far more rows than in PostgreSQL. It is lowered with the count, never raised.
const ROWS_READ_FINDINGS_MAX: &str = "434";

/// The programs that compare Orrery with PostgreSQL. They import each other.
const COMPARISONS: &[&str] = &[
    "bench/server.py",
    "bench/disk.py",
    "bench/graphs.py",
    "bench/shards.py",
    "bench/engines.py",
    "bench/embeddings.py",
    "bench/vectors.py",
    "bench/statements.py",
    "bench/monitor_cost.py",
    "bench/nab.py",
    "bench/online_index.py",
    "bench/audit.py",
    "bench/column_queries.py",
    "bench/columns.py",
    "bench/encryption.py",
    "bench/tenants.py",
    "bench/protocols/http_port.py",
    "bench/routines.py",
    "bench/result_cache.py",
    "bench/migrate.py",
    "bench/protocols/flight.py",
    "bench/protocols/mysql.py",
    "bench/protocols/two_ports.py",
    "bench/loads.py",
    "bench/tpcc.py",
    "bench/tpcc_schema.py",
    "bench/tpcds.py",
    "bench/cost_model.py",
    "bench/plan_samples.py",
    "bench/random_queries.py",
    "bench/protocols/redis.py",
    "bench/replication.py",
    "bench/ycsb.py",
    "tests/plans_on_postgres.py",
    "tests/plan_generator",
];

/// Debian's packages, each with a file that says it is there.
const PACKAGES: &[(&str, &str)] = &[
    ("default-jdk-headless", "/usr/bin/javac"),
    ("golang-github-jackc-pgx-v4-dev", "/usr/share/gocode/src/github.com/jackc/pgx/v4"),
    ("golang-go", "/usr/bin/go"),
    ("libpostgresql-jdbc-java", "/usr/share/java/postgresql.jar"),
    ("openssl", "/usr/bin/openssl"),
];

/// Lints, then runs pytest with these arguments.
pub fn run(arguments: &[String]) -> Result<Outcome, Failure> {
    if !python::is_installed() || !npm::is_installed() {
        return Ok(Outcome::Skipped("the clients need Python 3.10 with venv, and Node 20 with npm".into()));
    }
    let (python, node) = (python_environment()?, npm::install(NODE_TESTS, "node-clients")?);
    let module = |name: &str| program(&python.to_string_lossy()).args(["-B", "-m", name]);
    for path in [TESTS, "bench/cluster.py", "bench/python/scans.py"]
        .into_iter()
        .filter(|path| Path::new(path).exists())
    {
        module("ruff").args(["check", "--no-cache", "--config", LINT_CONFIG, path]).run()?;
        let cache = target_folder().join("bindings/mypy");
        module("mypy").args(["--config-file", LINT_CONFIG, path]).env("MYPY_CACHE_DIR", cache).run()?;
    }
    module("ruff").args(["check", "--no-cache", "--config", LINT_CONFIG]).args(COMPARISONS).run()?;
    module("mypy")
        .args(["--config-file", LINT_CONFIG])
        .args(COMPARISONS)
        .env("MYPY_CACHE_DIR", target_folder().join("bindings/mypy"))
        .run()?;
    module("ruff")
        .args(["check", "--no-cache", "--config", LINT_CONFIG])
        .args(MODULE_SOURCES)
        .args(MODULE_TESTS)
        .run()?;
    let types = module("mypy").args(["--config-file", LINT_CONFIG]).args(MODULE_SOURCES);
    types.env("MYPY_CACHE_DIR", target_folder().join("bindings/mypy-module")).run()?;
    copy_files(NODE_TESTS, &node)?;
    copy(Path::new("tests/clients/protocols/mysql_flight/mysql2.js"), &node.join("mysql2.js"))?;
    copy_files(crate::http_protocols::FOLDER, &node.join("http-protocols"))?;
    copy_files("tests/clients/node/console", &node.join("console"))?;
    for folder in ["page", "page/ui", "page/query", "page/views"] {
        copy_files(&format!("server/{folder}"), &node.join(folder))?;
    }
    program("node").args(["node_modules/typescript/bin/tsc", "-p", "page"]).folder(&node).run()?;
    copy_files("wasm/cluster", &node.join("browser"))?;
    copy_files("wasm/replay", &node.join("browser"))?;
    for name in ["testing.js", "testing-actor.js", "testing-module.js"] {
        copy(&Path::new("wasm/js").join(name), &node.join("browser").join(name))?;
    }
    program("node").args(["node_modules/eslint/bin/eslint.js", "."]).folder(&node).run()?;

    let chromium = match (install_packages()?, javascript::chromium()?) {
        (Outcome::Skipped(why), _) | (_, Err(why)) => return Ok(Outcome::Skipped(why)),
        (Outcome::Passed, Ok(chromium)) => chromium,
    };
    let tests = module("pytest").args(arguments).folder(TESTS).env("ORRERY", server()?);
    tests.env("CHROMIUM", chromium).env("NODE_MODULES", node.join("node_modules")).run()
}

/// Compares the answers and the rows read of generated statements with PostgreSQL's.
pub fn compare_plans(orrery: &Path) -> Result<Outcome, Failure> {
    if let skipped @ Outcome::Skipped(_) = install_packages()? {
        return Ok(skipped);
    }
    program(&python_environment()?.to_string_lossy())
        .args([
            "-B",
            "tests/plans_on_postgres.py",
            "--brief",
            "--seeds",
            "20",
            "--tolerate",
            ROWS_READ_FINDINGS_MAX,
            "--orrery",
            &orrery.to_string_lossy(),
        ])
        .run()
}

/// Continuous backup under faults and against SeaweedFS, and the files of `server/deploy` against Kubernetes and Compose.
pub fn operations() -> Result<Outcome, Failure> {
    const TOOLS: [&str; 5] =
        ["seaweedfs=4.18", "etcd", "kubernetes-server=1.34", "kubernetes-helm=4", "docker-compose"];
    let needs =
        [("micromamba", "--version"), ("curl", "--version"), ("psql", "--version"), ("openssl", "version")];
    if !python::is_installed() || !needs.iter().all(|(name, flag)| program(name).args([*flag]).succeeds()) {
        return Ok(Outcome::Skipped(
            "it needs Python 3.10 with venv, micromamba, curl, psql and openssl".into(),
        ));
    }
    let programs = tools::install_conda("operations", "helm", &TOOLS)?;
    let tests = program(&python_environment()?.to_string_lossy()).args([
        "-B",
        "-m",
        "pytest",
        "test_backup.py",
        "test_deploy.py",
    ]);
    tests.folder(TESTS).env("ORRERY", server()?).env("OPERATIONS_TOOLS", programs).run()
}

/// The official MCP clients for Python and TypeScript, and a validator of the OpenAPI description.
pub fn sdks() -> Result<Outcome, Failure> {
    if !python::is_installed() || !npm::is_installed() {
        return Ok(Outcome::Skipped("it needs Python 3.10 with venv, and Node 20 with npm".into()));
    }
    let (python, node) = (python_environment()?, npm::install("tests/clients/sdks", "node-sdks")?);
    python::pip(&python, &["-r", "tests/clients/sdks/requirements.txt"])?;
    let tests = program(&python.to_string_lossy()).args(["-B", "-m", "pytest", "test_sdks.py"]);
    tests.folder(TESTS).env("ORRERY", server()?).env("SDKS", node).run()
}

/// Debezium, and logical replication under kills and failovers.
pub fn changes(orrery: &Path) -> Result<Outcome, Failure> {
    if let skipped @ Outcome::Skipped(_) = install_packages()? {
        return Ok(skipped);
    }
    let python = python_environment()?;
    python::pip(&python, &["-r", "tests/clients/changes/requirements.txt"])?;
    let tests = program(&python.to_string_lossy()).args(["-B", "-m", "pytest", "--timeout=900", "changes"]);
    tests.folder(TESTS).env("ORRERY", orrery).run()
}

/// The .slt files on sharded tables, and clusters with shards under load.
pub fn shards(orrery: &Path) -> Result<Outcome, Failure> {
    if !python::is_installed() {
        return Ok(Outcome::Skipped("it needs Python 3.10 with venv".into()));
    }
    // Without them only the test of partitions and clocks is skipped.
    let installed = tools::need_debian(&["iproute2", "libfaketime", "nftables"])?;
    let tests =
        program(&python_environment()?.to_string_lossy()).args(["-B", "-m", "pytest", "-rsf", "shards"]);
    Ok(tests.folder(TESTS).env("ORRERY", orrery).run()?.and(installed))
}

/// Files that DuckDB, pyarrow and openpyxl write and read.
pub fn formats(orrery: &Path) -> Result<Outcome, Failure> {
    if !python::is_installed() {
        return Ok(Outcome::Skipped("it needs Python 3.10 with venv".into()));
    }
    let python = python_environment()?;
    python::pip(&python, &["-r", "tests/formats/requirements.txt"])?;
    let module = |name| program(&python.to_string_lossy()).args(["-B", "-m", name]);
    module("ruff").args(["check", "--no-cache", "--config", LINT_CONFIG, "tests/formats"]).run()?;
    module("pytest").args(["-p", "no:cacheprovider", "tests/formats"]).env("ORRERY", orrery).run()
}

/// The program that `ORRERY` names, or the one of the other tests.
pub fn server() -> Result<PathBuf, Failure> {
    match std::env::var_os("ORRERY") {
        Some(path) => Ok(crate::command::repository_root().join(path)),
        None => javascript::native_shell(),
    }
}

/// The Python that has the clients' packages.
pub fn python_environment() -> Result<PathBuf, Failure> {
    let folder = target_folder().join("bindings/python-clients");
    let python = match folder.join("bin/pytest").exists() {
        true => folder.join("bin/python"),
        false => python::environment(&folder)?,
    };
    python::pip(&python, &["-r", "tests/clients/requirements.txt"])?;
    Ok(python)
}

fn install_packages() -> Result<Outcome, Failure> {
    let mut missing: Vec<&str> =
        PACKAGES.iter().filter(|it| !Path::new(it.1).exists()).map(|it| it.0).collect();
    // Debian has pgbench in the server's package; the clients' has only a wrapper of that name.
    if !program("pgbench").args(["--version"]).succeeds() {
        missing.push("postgresql");
    }
    if missing.is_empty() { Ok(Outcome::Passed) } else { tools::install_debian(&missing) }
}
