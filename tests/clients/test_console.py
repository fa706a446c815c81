"""Starts the servers for the console's browser tests, which are in `node/console`."""

import hashlib

import pytest
from harness import HOST, run
from nodes import NODES, cluster_in, free_ports
from sites import site_in

pytestmark = [pytest.mark.own_suite, pytest.mark.timeout(900)]


@pytest.fixture
def browse(node_project, monkeypatch):
    def in_browser(script, **environment):
        for name, text in {"PGDATABASE": "postgres", **environment}.items():
            monkeypatch.setenv(name, str(text))
        run("node", "--test-reporter=spec", f"console/{script}.js", folder=node_project)

    return in_browser


@pytest.mark.parametrize("script", ["query", "operate", "login"])
def test_on_a_server(tmp_path, monkeypatch, browse, script):
    (model_port,) = free_ports(1)
    configs = {
        "query": f"[ask]\nurl = 'http://{HOST}:{model_port}/v1'\nmodel = 'scripted'",
        "login": f"[[tokens]]\nsha256 = '{hashlib.sha256(b'watcher').hexdigest()}'",
    }
    monkeypatch.delenv("ORRERY_ASK_URL", raising=False)
    with site_in(tmp_path, configs.get(script, "")) as site:
        libpq = {"PGHOST": tmp_path, "PGPORT": site.port, "PGUSER": site.owner}
        browse(script, CONSOLE_URL=f"https://{site.api.address}/", CONSOLE_TOKEN=site.token, CONSOLE_MODEL_PORT=model_port, **libpq)


def test_on_a_cluster(tmp_path, browse):
    with cluster_in(tmp_path, "--archive", "archive", "--election-timeout", "3s") as cluster:
        ports = dict(zip(NODES, free_ports(len(NODES)), strict=True))
        for node, port in ports.items():
            cluster.start(node, "--http", f"{HOST}:{port}")
        cluster.found()
        leader = cluster.leader()
        killed = cluster.follower()
        cluster.kill(killed)
        token = (tmp_path / f"data{leader}/http.token").read_text().strip()
        libpq = {"PGPORT": cluster.ports[leader], "PGUSER": cluster.user}
        browse("cluster", CONSOLE_URL=f"http://{HOST}:{ports[leader]}/", CONSOLE_TOKEN=token, **libpq)
        (follower,) = set(NODES) - {leader, killed}
        token = (tmp_path / f"data{follower}/http.token").read_text().strip()
        browse("follower", CONSOLE_URL=f"http://{HOST}:{ports[follower]}/", CONSOLE_TOKEN=token, **libpq)


def test_with_shards(tmp_path, browse):
    with cluster_in(tmp_path, "--election-timeout", "3s") as cluster:
        (port,) = free_ports(1)
        cluster.start(2, "--http", f"{HOST}:{port}")
        cluster.found()
        token = (tmp_path / "data2/http.token").read_text().strip()
        browse("shards", CONSOLE_URL=f"http://{HOST}:{port}/", CONSOLE_TOKEN=token, PGPORT=cluster.ports[1], PGUSER=cluster.user)
