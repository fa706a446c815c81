//! ARCHITECTURE's map as a table: which of our packages may depend on which, and what the core may not
//! pull in at all. The arrows that are not in the table must not exist.

use crate::metadata::{Metadata, Package};

/// For each package of ours, which others of ours its code may use. Development dependencies are free.
const MAP: &[(&str, &[&str])] = &[
    ("orrery-features", &[]),
    ("orrery-base", &["orrery-features"]),
    ("orrery-raft", &["orrery-base"]),
    ("orrery-cipher", &["orrery-base"]),
    ("orrery-column", &["orrery-base"]),
    ("orrery-store", &["orrery-base", "orrery-cipher", "orrery-column", "orrery-learn", "orrery-raft"]),
    ("orrery-shard", &["orrery-base", "orrery-store"]),
    ("orrery-learn", &["orrery-base"]),
    ("orrery-types", &["orrery-base"]),
    ("orrery-parse", &["orrery-base", "orrery-types"]),
    ("orrery-crypto", &["orrery-base"]),
    ("orrery-vector", &["orrery-base"]),
    ("orrery-collation", &["orrery-features"]),
    ("orrery-text", &["orrery-base", "orrery-collation", "orrery-types"]),
    ("orrery-expr", &["orrery-base", "orrery-crypto", "orrery-text", "orrery-types", "orrery-vector"]),
    ("orrery-pl", &["orrery-base", "orrery-types", "orrery-parse", "orrery-expr"]),
    ("orrery-plan", &["orrery-base", "orrery-learn", "orrery-types", "orrery-expr"]),
    (
        "orrery-exec",
        &[
            "orrery-base",
            "orrery-cipher",
            "orrery-column",
            "orrery-types",
            "orrery-expr",
            "orrery-plan",
            "orrery-vector",
        ],
    ),
    (
        "orrery-sql",
        &[
            "orrery-base",
            "orrery-types",
            "orrery-parse",
            "orrery-expr",
            "orrery-pl",
            "orrery-text",
            "orrery-plan",
            "orrery-exec",
        ],
    ),
    (
        "orrery-engine",
        &[
            "orrery-base",
            "orrery-cipher",
            "orrery-learn",
            "orrery-store",
            "orrery-types",
            "orrery-parse",
            "orrery-expr",
            "orrery-pl",
            "orrery-plan",
            "orrery-exec",
            "orrery-sql",
        ],
    ),
    (
        "orrery-wire",
        &["orrery-base", "orrery-cipher", "orrery-types", "orrery-expr", "orrery-sql", "orrery-engine"],
    ),
    ("orrery-gateway", &["orrery-base", "orrery-types", "orrery-engine", "orrery-wire"]),
    ("orrery-mysql", &["orrery-base", "orrery-types", "orrery-engine", "orrery-gateway"]),
    ("orrery-flight", &["orrery-base", "orrery-types", "orrery-engine", "orrery-gateway", "orrery-arrow"]),
    ("orrery-neon", &["orrery-base", "orrery-types", "orrery-expr", "orrery-sql", "orrery-engine"]),
    ("orrery-rest", &["orrery-base", "orrery-types", "orrery-parse", "orrery-expr", "orrery-engine"]),
    ("orrery-ingest", &["orrery-base", "orrery-types"]),
    ("orrery-redis", &["orrery-base", "orrery-types", "orrery-engine", "orrery-gateway"]),
    (
        "orrery-server",
        &[
            "orrery-cloud",
            "orrery-files",
            "orrery-tls",
            "orrery-neon",
            "orrery-rest",
            "orrery-ingest",
            "orrery-gateway",
            "orrery-mysql",
            "orrery-flight",
            "orrery-redis",
            "orrery-shard",
            "orrery-base",
            "orrery-cipher",
            "orrery-store",
            "orrery-types",
            "orrery-expr",
            "orrery-engine",
            "orrery-wire",
            "orrery-drivers",
            "orrerydb",
        ],
    ),
    ("orrery-tls", &[]),
    ("orrery-cloud", &["orrery-base", "orrery-files", "orrery-tls"]),
    ("orrery-drivers", &["orrery-base"]),
    ("orrery-arrow", &["orrery-base", "orrery-types"]),
    ("orrery-files", &["orrery-base", "orrery-types", "orrery-expr", "orrery-plan"]),
    (
        "orrery-formats",
        &["orrery-base", "orrery-types", "orrery-parse", "orrery-plan", "orrery-arrow", "orrery-files"],
    ),
    ("orrery-gpu", &["orrery-base", "orrery-vector"]),
    (
        "orrery-sim",
        &[
            "orrery-shard",
            "orrery-base",
            "orrery-cipher",
            "orrery-raft",
            "orrery-store",
            "orrery-types",
            "orrery-sql",
            "orrery-engine",
        ],
    ),
    ("orrery-mutation", &["orrery-base", "orrery-sim"]),
    ("orrery-threads", &["orrery-base"]),
    (
        "orrerydb",
        &[
            "orrery-base",
            "orrery-cipher",
            "orrery-store",
            "orrery-types",
            "orrery-engine",
            "orrery-wire",
            "orrery-drivers",
            "orrery-arrow",
            "orrery-files",
            "orrery-formats",
            "orrery-cloud",
            "orrery-gpu",
        ],
    ),
    ("orrery-chaos", &["orrery-base", "orrery-drivers", "orrery-server", "orrery-sim"]),
    (
        "orrery-fuzz",
        &[
            "orrery-neon",
            "orrery-rest",
            "orrery-ingest",
            "orrery-redis",
            "orrery-base",
            "orrery-drivers",
            "orrery-engine",
            "orrery-wire",
            "orrerydb",
            "orrery-gateway",
            "orrery-mysql",
            "orrery-flight",
            "orrery-types",
        ],
    ),
    (
        "orrerydb-testing",
        &[
            "orrery-base",
            "orrery-drivers",
            "orrery-store",
            "orrery-types",
            "orrery-sql",
            "orrery-engine",
            "orrery-wire",
            "orrery-sim",
            "orrerydb",
        ],
    ),
    (
        "orrerydb-client",
        &["orrery-base", "orrery-types", "orrery-sql", "orrery-engine", "orrery-tls", "orrerydb"],
    ),
    ("orrery-py", &["orrery-cli", "orrery-drivers", "orrerydb", "orrerydb-client", "orrerydb-testing"]),
    ("orrery-capi", &["orrerydb"]),
    ("orrery-wasm", &["orrery-text", "orrerydb"]),
    ("orrery-wasm-collation", &["orrery-collation"]),
    ("orrery-wasm-bind", &[]),
    ("orrery-workload", &["orrery-base"]),
    (
        "orrery-cli",
        &[
            "orrerydb",
            "orrerydb-client",
            "orrerydb-testing",
            "orrery-drivers",
            "orrery-files",
            "orrery-learn",
            "orrery-server",
            "orrery-sim",
            "orrery-types",
            "orrery-workload",
        ],
    ),
    ("orrery-tests", &["orrerydb", "orrery-drivers", "orrery-engine", "orrery-sim", "orrery-workload"]),
    (
        "orrery-bench",
        &["orrery-base", "orrery-learn", "orrery-drivers", "orrerydb", "orrery-tests", "orrery-workload"],
    ),
    ("xtask", &[]),
    ("orrery-wasm-probe", &["orrery-base", "orrery-engine"]),
    ("orrery-wasm-sim", &["orrery-sim", "orrerydb", "orrerydb-testing"]),
    ("orrery-cluster-page", &["orrery-base", "orrery-store", "orrery-sim"]),
];

/// The packages under `core/`.
const CORE: &[&str] = &[
    "orrery-base",
    "orrery-cipher",
    "orrery-column",
    "orrery-raft",
    "orrery-store",
    "orrery-shard",
    "orrery-learn",
    "orrery-types",
    "orrery-parse",
    "orrery-crypto",
    "orrery-vector",
    "orrery-text",
    "orrery-expr",
    "orrery-pl",
    "orrery-plan",
    "orrery-exec",
    "orrery-sql",
    "orrery-engine",
    "orrery-wire",
];

/// What brings a runtime, a thread pool, sockets or OS randomness: nothing in the core may pull it in (L1, L2).
/// `getrandom` is not here: `ahash` below Arrow's select crate names it, keyed at build time by CONST_RANDOM_SEED.
const NEVER_IN_CORE: &[&str] =
    &["async-io", "async-std", "futures-executor", "mio", "rand", "rayon", "smol", "socket2", "tokio"];

/// Checks every package of ours.
pub fn findings(metadata: &Metadata) -> Vec<String> {
    let mut findings: Vec<String> = metadata.ours().flat_map(edges).collect();
    for package in metadata.ours().filter(|package| CORE.contains(&package.name.as_str())) {
        findings.extend(reached(metadata, package));
    }
    findings
}

fn edges(package: &Package) -> Vec<String> {
    let name = &package.name;
    let Some((_, allowed)) = MAP.iter().find(|(known, _)| known == name) else {
        return vec![format!("{name}: not on the map: add it to MAP in ci/xtask/src/tidy/layers.rs")];
    };
    let ours = package.dependencies.iter().filter(|dependency| dependency.is_ours);
    let coded = ours.filter(|dependency| dependency.kind.as_deref() != Some("dev"));
    let wrong = coded.filter(|dependency| !allowed.contains(&dependency.name.as_str()));
    wrong.map(|to| format!("{name}: may not depend on {}: the map has no such arrow", to.name)).collect()
}

fn reached(metadata: &Metadata, package: &Package) -> Vec<String> {
    let closure = metadata.closure(&package.id);
    let banned = closure.iter().filter(|reached| NEVER_IN_CORE.contains(&reached.name.as_str()));
    banned
        .map(|reached| {
            format!("{}: pulls in {}, which the core may not (L1, L2)", package.name, reached.name)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::Dependency;

    fn package(name: &str, dependencies: &[(&str, bool, Option<&str>)]) -> Package {
        let dependency = |(name, is_ours, kind): &(&str, bool, Option<&str>)| Dependency {
            name: name.to_string(),
            kind: kind.map(str::to_string),
            is_ours: *is_ours,
        };
        let dependencies = dependencies.iter().map(dependency).collect();
        Package { id: name.into(), name: name.into(), dependencies, ..Package::default() }
    }

    #[test]
    fn arrows_off_the_map_are_found() {
        assert!(edges(&package("orrery-store", &[("orrery-base", true, None)])).is_empty());
        assert_eq!(edges(&package("orrery-store", &[("orrery-sql", true, None)])).len(), 1);
        assert!(edges(&package("orrery-store", &[("orrery-sql", true, Some("dev"))])).is_empty());
        assert_eq!(edges(&package("orrery-new", &[])).len(), 1);
    }

    #[test]
    fn a_runtime_below_the_core_is_found() {
        let packages = vec![package("orrery-sql", &[]), package("middle", &[]), package("tokio", &[])];
        let edges = vec![
            ("orrery-sql".into(), vec!["middle".into()]),
            ("middle".into(), vec!["tokio".into()]),
            ("tokio".into(), vec![]),
        ];
        let metadata = Metadata { packages, edges };
        assert_eq!(reached(&metadata, &metadata.packages[0]).len(), 1);
    }
}
