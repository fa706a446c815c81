//! The table of routes under `/api/v1`. The router and the OpenAPI description are both made from it.

use super::arguments::{Argument, Kind};
use super::{actions, health};

pub(super) const PREFIX: &str = "/api/v1";

pub(super) struct Route {
    /// The method and the path.
    line: &'static str,
    /// OpenAPI's `operationId`.
    pub(super) id: &'static str,
    pub(super) summary: &'static str,
    pub(super) arguments: &'static [Argument],
    pub(super) handler: Handler,
}

#[derive(Clone, Copy)]
pub(super) enum Handler {
    /// A statement whose parameters are the route's arguments, in their order.
    Sql(&'static str),
    /// A statement that takes no parameters, made from the arguments.
    Command(fn(&super::arguments::Arguments) -> String),
    Apply,
    Ask,
    Backups,
    Events,
    Explain,
    Health(health::Check),
    Login,
    Mcp,
    Metrics,
    OpenApi,
    Query,
    Status,
    Transaction,
}

impl Route {
    pub(super) fn method_and_path(&self) -> (&'static str, &'static str) {
        self.line.split_once(' ').expect("a route has both")
    }

    /// Its own arguments, and those that all routes of its kind take.
    pub(super) fn all_arguments(&self) -> impl Iterator<Item = &'static Argument> + use<> {
        let shared: &'static [Argument] = match self.handler {
            Handler::Sql(_) | Handler::Command(_) | Handler::Apply | Handler::Explain | Handler::Events => {
                &[DATABASE, ROWS]
            }
            Handler::Ask | Handler::Mcp => &[DATABASE],
            _ => &[],
        };
        self.arguments.iter().chain(shared)
    }

    const fn taking(self, arguments: &'static [Argument]) -> Route {
        Route { arguments, ..self }
    }
}

const fn route(line: &'static str, id: &'static str, summary: &'static str, handler: Handler) -> Route {
    Route { line, id, summary, arguments: &[], handler }
}

const fn optional(name: &'static str, kind: Kind, about: &'static str) -> Argument {
    Argument { name, kind, about, is_required: false }
}

const fn required(name: &'static str, kind: Kind, about: &'static str) -> Argument {
    Argument { name, kind, about, is_required: true }
}

const DATABASE: Argument = optional("database", Kind::Text, "By default the token's, or its user's name.");
const ROWS: Argument = optional("rows", Kind::OneOf(&["objects", "arrays", "texts"]), "The form of a row.");
const LIMIT: Argument = optional("limit", Kind::Count, "At most so many rows.");
const METRIC: Argument = optional("metric", Kind::Text, "Only this metric.");
const SUBJECT: Argument = optional("subject", Kind::Text, "Only this table, or the statement with this id.");
const DECISION: Argument = required("id", Kind::Count, "The decision.");
const SESSION: Argument = required("pid", Kind::Count, "The session.");
const SETTING: Argument = required("name", Kind::Text, "The setting.");

const STATEMENTS: &str = "SELECT * FROM orrery.statements ORDER BY total_ms DESC NULLS LAST LIMIT $1::int8";
const DECISIONS: &str = "SELECT * FROM orrery.decisions ORDER BY id DESC LIMIT $1::int8";
const ALERTS: &str = "SELECT * FROM orrery.alerts WHERE $1::text IS NULL OR state = $1 ORDER BY id DESC";
const HISTORY: &str = "SELECT * FROM orrery.metrics_history \
    WHERE ($1::text IS NULL OR metric = $1) AND ($2::text IS NULL OR subject = $2) \
    AND step_seconds = coalesce($3::int8, 300) AND ($4::timestamptz IS NULL OR at >= $4) ORDER BY metric, subject, at";
const FORECASTS: &str = "SELECT * FROM orrery.forecasts \
    WHERE ($1::text IS NULL OR metric = $1) AND ($2::text IS NULL OR subject = $2) ORDER BY metric, subject, at";
const SESSIONS: &str = "SELECT pid, datname, usename, application_name, client_addr, state, wait_event_type, wait_event, \
    backend_start, xact_start, query_start, query, pg_blocking_pids(pid) AS blocked_by \
    FROM pg_catalog.pg_stat_activity WHERE pid <> pg_backend_pid() ORDER BY pid";
const SETTINGS: &str = "SELECT name, setting, unit, category, short_desc, context, vartype, enumvals, boot_val \
    FROM pg_catalog.pg_settings ORDER BY name";

pub(super) static ROUTES: &[Route] = {
    use Handler::{Command, Health, Sql};
    &[
        route("POST /login", "logIn", "Exchange a password or a refresh token for tokens", Handler::Login),
        route("POST /query", "query", "Run one statement", Handler::Query),
        route("POST /transaction", "transaction", "Run statements as one transaction", Handler::Transaction),
        route("POST /explain", "explain", "The plan of a query", Handler::Explain).taking(&[
            required("sql", Kind::Text, "A query."),
            optional("analyze", Kind::Boolean, "Run it, and measure."),
            optional("timing", Kind::Boolean, "With analyze, show the time of each operator."),
            optional("why", Kind::Boolean, "Show the plans that lost."),
            optional("format", Kind::OneOf(&["text", "json"]), "By default text."),
        ]),
        route("GET /changes", "streamChanges", "A table's changes, as server-sent events", Handler::Events)
            .taking(&[
                required("table", Kind::Text, "As SQL writes it."),
                optional(
                    "from",
                    Kind::Text,
                    "Resume after this position. The header Last-Event-ID overrides it.",
                ),
                optional("snapshot", Kind::Boolean, "Send the table's rows first, and after each reset."),
            ]),
        route(
            "GET /live",
            "liveQuery",
            "A query's result and its differences, as server-sent events",
            Handler::Events,
        )
        .taking(&[
            required("sql", Kind::Text, "A query."),
            optional("params", Kind::Text, "Its parameters, as a JSON list."),
        ]),
        route("POST /ask", "ask", "Turn a question into a query, without running it", Handler::Ask)
            .taking(&[required("question", Kind::Text, "In words.")]),
        route("POST /mcp", "mcp", "The Model Context Protocol, over Streamable HTTP", Handler::Mcp),
        route(
            "GET /schema",
            "getSchema",
            "Readable tables and views",
            Sql(include_str!("../assist/schema.sql")),
        ),
        route("GET /statements", "listStatements", "Statements, by total time", Sql(STATEMENTS))
            .taking(&[LIMIT]),
        route("GET /advice", "listAdvice", "Indexes to create or drop", Sql("SELECT * FROM orrery.advice")),
        route(
            "GET /schema-advice",
            "listSchemaAdvice",
            "Advice on types and keys; it scans tables",
            Sql("SELECT * FROM orrery.schema_advice"),
        ),
        route("GET /alerts", "listAlerts", "Alerts, newest first", Sql(ALERTS)).taking(&[optional(
            "state",
            Kind::OneOf(&["firing", "resolved"]),
            "Only these.",
        )]),
        route("POST /apply", "apply", "Run a statement, if it is still advised", Handler::Apply).taking(&[
            required(
                "source",
                Kind::OneOf(&["advice", "schema-advice", "alerts"]),
                "The route that lists it.",
            ),
            required("statement", Kind::Text, "Exactly as it is listed."),
        ]),
        route("GET /decisions", "listDecisions", "Self-tuning's decisions", Sql(DECISIONS)).taking(&[LIMIT]),
        route("POST /decisions/{id}/replay", "replayDecision", "Score it again", Command(actions::replay))
            .taking(&[DECISION]),
        route("POST /decisions/{id}/revert", "revertDecision", "Take it back", Command(actions::revert))
            .taking(&[DECISION]),
        route("GET /metrics/history", "getHistory", "Metrics over time", Sql(HISTORY)).taking(&[
            METRIC,
            SUBJECT,
            optional("step_seconds", Kind::Count, "300, the default, or 3600."),
            optional("since", Kind::Text, "A timestamp."),
        ]),
        route("GET /forecasts", "getForecasts", "The next day's load", Sql(FORECASTS))
            .taking(&[METRIC, SUBJECT]),
        route("GET /sessions", "listSessions", "Sessions, and who blocks them", Sql(SESSIONS)),
        route(
            "POST /sessions/{pid}/cancel",
            "cancelStatement",
            "Cancel a session's statement",
            Sql("SELECT pg_cancel_backend($1::int4) AS signalled"),
        )
        .taking(&[SESSION]),
        route(
            "POST /sessions/{pid}/terminate",
            "terminateSession",
            "End a session",
            Sql("SELECT pg_terminate_backend($1::int4) AS signalled"),
        )
        .taking(&[SESSION]),
        route(
            "GET /nodes",
            "listNodes",
            "A cluster's nodes and their lag",
            Sql("SELECT * FROM orrery.cluster"),
        ),
        route("GET /backups", "getBackups", "The state of continuous backup", Handler::Backups),
        route("GET /settings", "listSettings", "Settings", Sql(SETTINGS)),
        route("PUT /settings/{name}", "setSetting", "ALTER SYSTEM SET", Command(actions::set))
            .taking(&[SETTING, required("value", Kind::Text, "As SET takes it, without quotes.")]),
        route("DELETE /settings/{name}", "resetSetting", "ALTER SYSTEM RESET", Command(actions::reset))
            .taking(&[SETTING]),
        route("GET /status", "getStatus", "Version, uptime, connections and databases", Handler::Status),
        route("GET /metrics", "getMetrics", "Metrics for Prometheus", Handler::Metrics),
        route("GET /openapi.json", "getOpenApi", "This description", Handler::OpenApi),
        route("GET /health", "checkHealth", "Whether it is ready for clients", Health(health::unready)),
        route("GET /health/ready", "checkReady", "Whether it is ready for clients", Health(health::unready)),
        route("GET /health/live", "checkLive", "Whether it answers", Health(|_| None)),
        route("GET /health/leader", "checkLeader", "Whether it takes writes", Health(health::no_leader)),
        route(
            "GET /health/replica",
            "checkReplica",
            "Whether it is a ready follower",
            Health(health::no_replica),
        ),
    ]
};
