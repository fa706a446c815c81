"""Neon's driver; and all routes of this folder on a cluster's follower, which runs with --trust."""

import httpx
import pytest
from nodes import HOST, NODES, cluster_in, free_ports
from scripts import node
from sites import site_in


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    home, (page_port, *ports) = tmp_path_factory.mktemp("cluster"), free_ports(4)
    (home / "orrery.toml").write_text(
        f"http_origins = ['http://{HOST}:{page_port}']\n[rest]\nanonymous_role = 'ann'\ndatabase = 'postgres'"
    )
    with cluster_in(home, "--config", "orrery.toml") as cluster:
        for number in NODES:
            cluster.start(number, "--http", f"{HOST}:{ports[number - 1]}")
        cluster.found()
        cluster.value("CREATE USER ann SUPERUSER PASSWORD 'secret'")
        cluster.page_port, cluster.http = str(page_port), f"{HOST}:{ports[cluster.follower() - 1]}"
        yield cluster


def test_both_modes_and_drizzle(tmp_path, monkeypatch):
    with site_in(tmp_path) as site:
        site.sql("CREATE USER ann PASSWORD 'p@ss'", "CREATE DATABASE shop OWNER ann")
        monkeypatch.setenv("NODE_EXTRA_CA_CERTS", str(site.certificate))
        node("neon.js", tmp_path, site.api.address, site.sql("CREATE API KEY k FOR ann", database="shop"))


def test_a_page_needs_its_origin_and_a_password(cluster, tmp_path):
    cluster.value("CREATE TABLE visits (n int)")
    node("browser.js", tmp_path, cluster.http, cluster.page_port)
    assert cluster.value("SELECT count(*) FROM visits") == 4


def test_a_follower_forwards_writes_and_reads_them(cluster):
    with httpx.Client(base_url=f"http://{cluster.http}", trust_env=False, timeout=None) as http:
        assert http.post("/write?db=postgres", content="m v=0", auth=("ann", "wrong")).status_code == 401
        for n in range(1, 4):
            assert http.post("/write?db=postgres", content=f"m v{n}=1 {n}", auth=("ann", "secret")).status_code == 204
            assert http.get(f"/rest/v1/m?select=v{n}&limit=1", headers={"Prefer": "count=exact"}).headers["content-range"] == f"0-0/{n}"
        assert http.delete("/rest/v1/m", headers={"Prefer": "max-affected=1"}).json()["code"] == "PGRST124"
        assert len(http.delete("/rest/v1/m", headers={"Prefer": "return=representation"}).json()) == 3
