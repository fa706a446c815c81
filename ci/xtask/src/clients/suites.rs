//! The suites of `tests/clients`, each with the tools that it needs. The tiers say how much of each they run.

use super::Suite;
use super::Tool::{self, Chromium, Conda, Debian, Npm, Pip, Prometheus};

/// The server's package also has pgbench.
pub const POSTGRES: Tool = Debian(&["openssl", "postgresql"]);
pub const POSTGRES_18_PACKAGES: &[&str] = &["postgresql=18"];
const POSTGRES_18: Tool =
    Conda { program: "postgres", packages: POSTGRES_18_PACKAGES, variable: "POSTGRES_18_BIN" };
const JAVA: Tool = Debian(&["default-jdk-headless", "libpostgresql-jdbc-java"]);
const GO: Tool = Debian(&["golang-github-jackc-pgx-v4-dev", "golang-go"]);
const NODE_CLIENTS: Tool = Npm { folder: "tests/clients/node", name: "node-clients" };

/// PostgreSQL's drivers and tools, and all other tests that no suite below has.
pub const DRIVERS: Suite = Suite {
    tools: &[POSTGRES, POSTGRES_18, JAVA, GO, NODE_CLIENTS, Chromium],
    selection: &["-m", "not own_suite and not slow"],
};

/// The tests of the same files that take more than a few seconds.
pub const SLOW_DRIVERS: Suite = Suite { tools: DRIVERS.tools, selection: &["-m", "not own_suite and slow"] };

/// Files that DuckDB, pyarrow and openpyxl write and read.
pub const FILES: Suite =
    Suite { tools: &[Pip("tests/formats/requirements.txt")], selection: &["../formats"] };

/// The clients of Redis, and its replies beside Valkey's.
pub const REDIS: Suite = Suite {
    tools: &[
        Pip("tests/clients/protocols/redis_port/requirements.txt"),
        Conda { program: "valkey-server", packages: &["valkey-server=9.1"], variable: "VALKEY_TOOLS" },
    ],
    selection: &["protocols/redis_port"],
};

/// The clients of MySQL's protocol and of Flight SQL.
pub const MYSQL_FLIGHT: Suite = Suite {
    tools: &[
        Debian(&["mariadb-client", "mariadb-server-core", "sysbench"]),
        Pip("tests/clients/protocols/mysql_flight/requirements.txt"),
        Npm { folder: "tests/clients/protocols/mysql_flight", name: "node-mysql" },
        Conda { program: "grpcurl", packages: &["grpcurl"], variable: "GRPC_TOOLS" },
    ],
    selection: &["protocols/mysql_flight"],
};

/// The clients of Neon, PostgREST, InfluxDB and Prometheus, and PostGraphile.
pub const HTTP_PROTOCOLS: Suite = Suite {
    tools: &[
        Pip("tests/clients/protocols/http_port/requirements.txt"),
        Npm { folder: "tests/clients/protocols/http_port", name: "node-http-protocols" },
        Chromium,
        Prometheus,
    ],
    selection: &["protocols/http_port"],
};

/// The official MCP clients for Python and TypeScript, and a validator of the OpenAPI description.
pub const SDKS: Suite = Suite {
    tools: &[
        Pip("tests/clients/sdks/requirements.txt"),
        Npm { folder: "tests/clients/sdks", name: "node-sdks" },
    ],
    selection: &["sdks"],
};

/// The console in Chromium, and the dashboards and alert rules on Prometheus.
pub const CONSOLE: Suite = Suite {
    tools: &[POSTGRES, NODE_CLIENTS, Chromium, Prometheus],
    selection: &["test_console.py", "test_monitoring.py"],
};

/// The manual's examples, its links, and the book.
pub const MANUAL: Suite = Suite {
    tools: &[
        POSTGRES,
        Debian(&["curl", "iproute2"]),
        Conda { program: "mdbook", packages: &["mdbook=0.5.2"], variable: "MDBOOK_TOOLS" },
    ],
    selection: &["manual"],
};

/// Debezium, and logical replication under kills and failovers.
pub const CHANGES: Suite = Suite {
    tools: &[POSTGRES, JAVA, Pip("tests/clients/changes/requirements.txt")],
    selection: &["--timeout=900", "changes"],
};

/// Whole programs that were written for PostgreSQL: schema tools, job queues, data tools and Tryton.
pub const PROGRAMS: Suite = Suite {
    tools: &[
        POSTGRES,
        POSTGRES_18,
        JAVA,
        Debian(&["libdbd-pg-perl", "pgloader", "sqitch"]),
        Pip("tests/clients/applications/requirements.txt"),
        Npm { folder: "tests/clients/applications", name: "node-applications" },
    ],
    selection: &["--timeout=900", "applications"],
};

/// The .slt files on sharded tables, and clusters with shards under load.
pub const SHARDS: Suite =
    Suite { tools: &[POSTGRES, Debian(&["iproute2", "libfaketime", "nftables"])], selection: &["shards"] };

/// Half an hour of traffic on a table that is far larger than the server's memory.
pub const SOAK: Suite = Suite { tools: &[POSTGRES], selection: &["--timeout=3600", "--capture=no", "soak"] };

/// Continuous backup under faults and against SeaweedFS, and `server/deploy` against Kubernetes and Compose.
pub const OPERATIONS: Suite = Suite {
    tools: &[
        POSTGRES,
        Debian(&["curl"]),
        Conda {
            program: "helm",
            packages: &[
                "seaweedfs=4.18",
                "etcd",
                "kubernetes-server=1.34",
                "kubernetes-helm=4",
                "docker-compose",
            ],
            variable: "OPERATIONS_TOOLS",
        },
    ],
    selection: &["test_backup.py", "test_deploy.py", "test_tokens.py"],
};

/// An archive and files in Microsoft's emulator of Azure Blob Storage.
pub const AZURE: Suite = Suite {
    tools: &[Npm { folder: "tests/clients/azurite", name: "node-azurite" }],
    selection: &["test_buckets.py::test_azurite"],
};

/// The operator that `ORRERY_OPERATOR` names, against a real control plane of Kubernetes.
pub const OPERATOR: Suite = Suite {
    tools: &[
        POSTGRES,
        Debian(&["libfaketime"]),
        Conda {
            program: "kubectl",
            packages: &["etcd", "kubernetes-server=1.34", "kubernetes-client=1.34"],
            variable: "OPERATIONS_TOOLS",
        },
    ],
    selection: &["test_operator.py"],
};

/// Rolling upgrades from the programs of [`crate::released`].
pub const UPGRADE: Suite = Suite { tools: &[POSTGRES], selection: &["upgrade"] };
