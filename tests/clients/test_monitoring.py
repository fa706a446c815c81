"""The dashboards and alert rules of `server/deploy`: in promtool, and on a Prometheus that scrapes a cluster."""

import hashlib
import json
import math
import re
import shutil
import time
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import urlencode

import pytest
from harness import HERE, HOST, run
from nodes import NODES, cluster_in, free_ports, until
from programs import PROMETHEUS_TOOLS, daemon

pytestmark = pytest.mark.own_suite

DEPLOY = HERE.parent.parent / "server/deploy"
RULES = DEPLOY / "prometheus/alerts.yml"
VARIABLES = {"$job": "orrery", "$instance": ".*", "$database": ".*", "$__rate_interval": "5m"}

# A rule, the minute at which it is judged, and its series by the minute. With the first values of each it must fire; with the others not.
CASES = [
    ("Down", 5, {"up": ["0x5", "1x5", "1x3 0 0"]}),
    ("NotWritable", 1, {"orrery_writable": ["1 0", "1 1"]}),
    ("DatabaseAlert", 1, {'orrery_alerts{severity="critical"}': ["_ 1", "1 stale"]}),
    (
        "StatementsFailing",
        20,
        {
            "orrery_failed_statements_total": ["0+60x20", "0+40x20", "0+1x20"],
            'orrery_statement_duration_seconds_count{kind="select"}': ["0+500x20", "0+500x20", "0+1x20"],
            'orrery_statement_duration_seconds_count{kind="insert"}': ["0+500x20", "0+500x20", "0x20"],
        },
    ),
    ("ConnectionsHigh", 6, {"orrery_connections": ["81x6", "80x6"], "orrery_connections_limit": ["100x6"] * 2}),
    ("DescriptorsHigh", 6, {"orrery_open_descriptors": ["81x6", "80x6"], "orrery_descriptors_limit": ["100x6"] * 2}),
    ("LockWaits", 12, {"orrery_lock_waits": ["1x12", "9x5 0 9x5"]}),
    ("LoginsRefused", 20, {"orrery_refused_logins_total": ["0+31x20", "0+29x20"]}),
    ("NoLeader", 2, {"orrery_cluster_has_leader": ["1 0 0", "1 1 0"]}),
    ("NodeUnreachable", 3, {'orrery_cluster_is_heard{node="2"}': ["0x3", "1x3", "0x3"], "orrery_cluster_is_leader": ["1x3", "1x3", "0x3"]}),
    ("ReplicationLag", 6, {'orrery_cluster_lag_entries{node="2"}': ["10001x6", "10000x6"]}),
    ("LeaderFlapping", 15, {"orrery_cluster_leader_changes_total": ["1x10 2 3 4 5 6", "7x10 8 9 1 1 1"]}),
    ("DiskStuck", 2, {"orrery_cluster_is_stuck": ["0 1 1", "0 0 1"]}),
    ("Diverged", 1, {"orrery_cluster_diverged": ["0 1", "0 0"]}),
    ("PagesRepaired", 70, {"orrery_cluster_repaired_pages_total": ["0x60 1x10", "0 1x70"]}),
    ("ClusterWarning", 11, {"orrery_cluster_warnings": ["1x11", "0x5 1x5"]}),
    ("ArchiveLag", 8, {"orrery_archive_lag_seconds": ["0+60x8", "2x6 60 120"]}),
    ("ArchiveNoWriter", 6, {'orrery_archive_is_writer{instance="b"}': ["0x6", "1x6"], "orrery_archive_is_writer": ["0x6"] * 2}),
    ("ArchiveAlert", 6, {'orrery_archive_alerts{kind="verify"}': ["1x6", "0x6"], 'orrery_archive_alerts{kind="lag"}': ["0x6", "1x6"]}),
    ("ArchiveGap", 70, {'orrery_archive_raised_alerts_total{kind="gap"}': ["0x60 1x10", "0 1x70"]}),
    ("ArchiveGap", 5, {'orrery_archive_raised_alerts_total{kind="gap"}': ["1x5", "0x5"]}),
    ("ArchiveUnverified", 2900, {"orrery_archive_verified_timestamp_seconds": ["0x2900", "0x1440 86400x1460", "_x1400 0x1500"]}),
]


def test_each_rule_fires_and_stays_quiet(tmp_path):
    def in_job(series):
        name, _, labels = series.rstrip("}").partition("{")
        return f'{name}{{job="orrery",{labels}}}'

    assert {name for name, _, _ in CASES} == set(re.findall(r"alert: Orrery(\w+)", RULES.read_text()))
    tests = []
    for name, minute, series in CASES:
        firing = f'count(ALERTS{{alertname="Orrery{name}", alertstate="firing", severity=~"warning|critical"}})'
        for at, values in enumerate(zip(*series.values(), strict=True)):
            inputs = [{"series": in_job(it), "values": own} for it, own in zip(series, values, strict=True)]
            check = {"expr": firing, "eval_time": f"{minute}m", "exp_samples": [{"labels": "{}", "value": 1}] if at == 0 else []}
            tests.append({"name": f"{name} {at}", "interval": "1m", "input_series": inputs, "promql_expr_test": [check]})
    (tmp_path / "tests.json").write_text(json.dumps({"rule_files": [str(RULES)], "tests": tests}))
    run(PROMETHEUS_TOOLS / "promtool", "test", "rules", tmp_path / "tests.json")


class Prometheus:
    def __init__(self, address, cluster):
        self.address, self.cluster = address, cluster

    def samples(self, query):
        """The labels of the samples that are numbers."""
        for name, text in VARIABLES.items():
            query = query.replace(name, text)
        with closing(HTTPConnection(self.address)) as http:
            http.request("GET", f"/api/v1/query?{urlencode({'query': query})}")
            answer = json.load(http.getresponse())
        assert answer["status"] == "success", (query, answer)
        return [it["metric"] for it in answer["data"]["result"] if math.isfinite(float(it["value"][1]))]

    def expect_data(self, queries):
        assert queries
        for _ in range(60):
            if not (queries := [it for it in queries if not self.samples(it)]):
                return
            self.cluster.value("UPDATE notes SET n = n + 1 WHERE n % 100 = 0")
            time.sleep(1)
        pytest.fail(f"no data for {queries}")


@pytest.fixture(scope="module")
def prometheus(tmp_path_factory):
    home = tmp_path_factory.mktemp("monitoring")
    (home / "orrery.token").write_text("watcher\n")
    (home / "orrery.toml").write_text(f"[[tokens]]\nsha256 = '{hashlib.sha256(b'watcher').hexdigest()}'")
    with cluster_in(home, *"--config orrery.toml --archive archive --archive-verify-interval 5s --election-timeout 3s".split()) as cluster:
        address, *targets = [f"{HOST}:{port}" for port in free_ports(1 + len(NODES))]
        for node, target in zip(NODES, targets, strict=True):
            cluster.start(node, "--http", target)
        cluster.found()
        cluster.value("CREATE TABLE notes AS SELECT generate_series(1, 2000) AS n")
        for sql in ["CREATE SEQUENCE tickets MAXVALUE 1000", "SELECT setval('tickets', 990)", "CHECKPOINT", "TABLE orrery.alerts"]:
            cluster.value(sql)
        config, count = re.subn(r"targets: .*", f"targets: {json.dumps(targets)}", (DEPLOY / "prometheus/prometheus.yml").read_text())
        assert count == 1
        (home / "prometheus.yml").write_text(config.replace("15s", "1s"))
        shutil.copy(RULES, home)
        with daemon(
            home, f"prometheus --config.file=prometheus.yml --storage.tsdb.path=tsdb --web.listen-address={address}", PROMETHEUS_TOOLS
        ):
            until(lambda: "Server is ready" in (home / "prometheus.log").read_text())
            yield Prometheus(address, cluster)


@pytest.mark.parametrize("path", sorted(DEPLOY.glob("grafana/*.json")), ids=lambda it: it.stem)
def test_each_panel_has_data(prometheus, path):
    dashboard = json.loads(path.read_text())
    targets = [target for panel in dashboard["panels"] for target in panel["targets"]]
    variables = {it["name"]: it["query"] for it in dashboard["templating"]["list"]}
    assert set(re.findall(r"\$\{?([a-z]+)", path.read_text())) == set(variables)
    prometheus.expect_data([it["expr"] for it in targets])
    legends = [(it["expr"], label) for it in targets for label in re.findall(r"{{(\w+)}}", it.get("legendFormat", ""))]
    for query, label in legends + re.findall(r"label_values\((.*), (\w+)\)", "\n".join(variables.values())):
        assert label in prometheus.samples(query)[0], query


def test_the_rules_read_real_series_and_pass_on_an_alert(prometheus):
    prometheus.expect_data(re.findall(r"\borrery_\w+(?:{.*?})?", RULES.read_text()))
    prometheus.expect_data(['ALERTS{alertname="OrreryDatabaseAlert", alertstate="firing", kind="sequence", database="postgres"}'])
    assert {it["alertname"] for it in prometheus.samples('ALERTS{alertstate="firing"}')} == {"OrreryDatabaseAlert"}
