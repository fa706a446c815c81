"""Traces, as a collector decodes them with OpenTelemetry's own definitions."""

import secrets
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import HOST
from mocks import mock_server
from nodes import NODES, cluster_in, free_ports, until
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest, ExportTraceServiceResponse
from sites import Api, code, site_in

CALLER = "00f067aa0ba902b7"
WRITE = ["parse", "plan", "execute", "commit"]


@pytest.fixture
def collector(monkeypatch):
    with mock_server() as mock:
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", mock.url)
        monkeypatch.setenv("OTEL_BSP_SCHEDULE_DELAY", "20")
        yield mock


class Trace:
    def __init__(self, flags="01"):
        self.id = secrets.token_hex(16)
        self.parent = f"00-{self.id}-{CALLER}-{flags}"
        self.comment = f"/*route='secret',traceparent='{self.parent}'*/"

    def spans(self, collector):
        return [it for it in spans(collector) if it.trace_id.hex() == self.id]

    def tree(self, collector, parent=None):
        """Names in the order of time, with their children."""
        own = [it for it in self.spans(collector) if it.parent_span_id.hex() == (parent.span_id.hex() if parent else CALLER)]
        own.sort(key=lambda it: (it.start_time_unix_nano, it.end_time_unix_nano))
        for it in own if parent else []:
            assert parent.start_time_unix_nano <= it.start_time_unix_nano <= it.end_time_unix_nano <= parent.end_time_unix_nano
        return [{it.name: children} if (children := self.tree(collector, it)) else it.name for it in own]


def decoded(request):
    return ExportTraceServiceRequest.FromString(request.body).resource_spans[0]


def spans(collector):
    return [span for it in collector.requests for span in decoded(it).scope_spans[0].spans]


def attributes(holder):
    return {it.key: it.value.string_value for it in holder.attributes}


def test_phases_continue_the_callers_trace_without_values(tmp_path, collector, monkeypatch):
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_HEADERS", "authorization=Basic%20a=,x-team=db")
    monkeypatch.setenv("OTEL_RESOURCE_ATTRIBUTES", "region=north,service.name=overridden")
    monkeypatch.setenv("OTEL_SERVICE_NAME", "shop")
    simple, extended, http, block, fast, wrong, ignored, unsampled = [*(Trace() for _ in range(7)), Trace("00")]
    with site_in(tmp_path) as site, site.local("postgres") as db:
        db.execute("CREATE TABLE t (a text PRIMARY KEY); CREATE ROLE r PASSWORD 'secret'")
        db.execute(f"INSERT INTO t SELECT 'secret' FROM generate_series(1, 1) {simple.comment} /* job */;")
        db.execute(f"/* app */ {extended.comment} SELECT * FROM t WHERE a = %s", ["secret"], prepare=True)
        body = {"sql": "INSERT INTO t VALUES ($1)", "params": ["secret 2"], "database": "postgres"}
        site.api.send("POST", "/api/v1/query", site.token, body, {"traceparent": http.parent})
        with db.transaction():
            db.execute(f"UPDATE t SET a = a || 'x' {block.comment}")
        for n in range(8):
            db.execute(f"INSERT INTO t VALUES ('{n}') {fast.comment}")
        assert code(db, f"SELECT a::int FROM t WHERE a > 's' {wrong.comment}") == "22P02"
        assert code(db, f"secret {wrong.comment}") == "42601"
        db.execute(f"SELECT $${ignored.comment}$$")
        db.execute(f"SELECT 1 /*traceparent='{ignored.parent}-more'*/")
        db.execute(f"SELECT 1 {unsampled.comment}")
    assert simple.tree(collector) == [{"INSERT": WRITE}]
    assert http.tree(collector) == [{"INSERT": WRITE}]
    assert extended.tree(collector)[0]["SELECT"][-1] == "execute"
    assert block.tree(collector) == [{"UPDATE": WRITE[:3]}, {"COMMIT": ["parse", "execute", "commit"]}]
    assert fast.tree(collector)[7] == {"INSERT": ["parse", "execute", "commit"]}
    assert [attributes(it)["error.type"] for it in wrong.spans(collector) if it.status.code == 2] == ["22P02", "42601"]
    assert not ignored.spans(collector) and not unsampled.spans(collector)
    root = attributes(simple.spans(collector)[0])
    assert (root["db.query.text"], root["db.namespace"]) == ("insert into t select ? from generate_series(?, ...)", "postgres")
    assert not any(b"secret" in it.body.lower() for it in collector.requests)
    request = collector.requests[0]
    assert (request.path, request.headers["authorization"]) == ("/v1/traces", "Basic a=")
    assert attributes(decoded(request).resource).items() >= {"service.name": "shop", "region": "north"}.items()


def test_a_lock_wait(tmp_path, collector):
    trace = Trace()
    with site_in(tmp_path) as site, ThreadPoolExecutor() as pool, site.local("postgres") as holder:
        holder.execute("CREATE TABLE t AS SELECT 1 AS a")
        holder.execute("BEGIN; UPDATE t SET a = 2")
        pool.submit(site.sql, f"UPDATE t SET a = 3 {trace.comment}")
        until(lambda: site.sql("SELECT count(*) FROM pg_locks WHERE NOT granted"))
        holder.execute("SELECT pg_sleep(0.1); COMMIT")
    assert trace.tree(collector) == [{"UPDATE": ["parse", "plan", {"execute": ["lock wait"]}, "commit"]}]
    [wait] = [it for it in trace.spans(collector) if it.name == "lock wait"]
    assert wait.end_time_unix_nano - wait.start_time_unix_nano >= 9e7


def test_replication_of_writes_that_a_follower_forwards(tmp_path, collector):
    wire, http, ports = Trace(), Trace(), dict(zip(NODES, free_ports(3), strict=True))
    with cluster_in(tmp_path) as cluster:
        for node in NODES:
            cluster.start(node, "--http", f"{HOST}:{ports[node]}")
        cluster.found()
        node = cluster.follower()
        cluster.value(f"CREATE TABLE t (a int) {wire.comment}", node)
        token, body = (tmp_path / f"data{node}/http.token").read_text().strip(), {"sql": "INSERT INTO t VALUES (1)", "database": "postgres"}
        Api(f"{HOST}:{ports[node]}").send("POST", "/api/v1/query", token, body, {"traceparent": http.parent})
        phases = [*WRITE[:3], {"commit": ["replication"]}]
        assert until(lambda: wire.tree(collector)) == [{"CREATE": phases}]
        assert until(lambda: http.tree(collector)) == [{"INSERT": phases}]


@pytest.mark.parametrize(
    ("variables", "counts"),
    [
        ({"TRACES_SAMPLER": "traceidratio", "TRACES_SAMPLER_ARG": "0.25"}, range(15, 90)),
        ({"TRACES_SAMPLER": "parentbased_always_off", "BSP_SCHEDULE_DELAY": "600000"}, [1]),
        ({"SDK_DISABLED": "true"}, [0]),
        ({"EXPORTER_OTLP_PROTOCOL": "grpc"}, [0]),
    ],
)
def test_sampling(tmp_path, collector, monkeypatch, variables, counts):
    for name, value in variables.items():
        monkeypatch.setenv(f"OTEL_{name}", value)
    with site_in(tmp_path) as site:
        site.sql(f"SELECT 1 {Trace().comment}", *["SELECT 1"] * 200)
    assert sum(it.name == "SELECT" for it in spans(collector)) in counts


def test_a_stalled_collector_costs_spans_and_gets_its_batch_again(tmp_path, collector, monkeypatch):
    monkeypatch.setenv("OTEL_BSP_MAX_QUEUE_SIZE", "20")
    collector.replies = [(503, b"")]
    collector.answering.clear()
    with site_in(tmp_path) as site:
        # The first batch must be under way, or it could take all spans that fit, and leave none for a third request.
        site.sql("SELECT 1")
        until(lambda: site.api.call("status", site.token).body["traces"]["queued"] == 0)
        site.sql(*["SELECT 1"] * 100)
        counts = site.api.call("status", site.token).body["traces"]
        assert counts["queued"] <= 20 and counts["dropped"] > 100 and counts["exported"] == 0
        collector.answering.set()
        until(lambda: len(collector.requests) > 2)
    assert collector.requests[0].body == collector.requests[1].body


def test_spans_that_a_collector_rejects_count_as_dropped(tmp_path, collector):
    reply = ExportTraceServiceResponse(partial_success={"rejected_spans": 1, "error_message": "old"})
    collector.replies = [(200, reply.SerializeToString())]
    with site_in(tmp_path) as site:
        site.sql("SELECT 1")
        until(lambda: site.api.call("status", site.token).body["traces"]["dropped"] == 1)
