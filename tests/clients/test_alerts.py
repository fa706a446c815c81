"""A server's alerts in the view, the metrics and the log, and the metrics history that only a server has."""

import shutil
from contextlib import ExitStack
from urllib.request import Request, urlopen

import pytest
from nodes import until
from sites import site_in, value


@pytest.fixture
def database():
    """These tests do not use the shared server."""


@pytest.mark.slow
def test_alerts_reach_the_metrics_and_the_log(tmp_path):
    with site_in(tmp_path, "max_connections = 10") as site, ExitStack() as stack:
        db, *_ = [stack.enter_context(site.local("postgres")) for _ in range(9)]
        db.execute("CREATE SEQUENCE tickets MAXVALUE 1000; SELECT setval('tickets', 999)")
        assert value(db, "SELECT severity FROM orrery.alerts WHERE kind = 'connections'") == "warning"
        free = value(db, "SELECT min(value) FROM orrery.metrics_history WHERE metric = 'disk_free_bytes'")
        assert free == pytest.approx(shutil.disk_usage(tmp_path).free, rel=0.2)

        def metrics():
            request = Request(f"https://{site.api.address}/api/v1/metrics", headers={"Authorization": f"Bearer {site.token}"})
            with urlopen(request, context=site.api.tls) as reply:
                return reply.read().decode()

        assert 'orrery_alerts{database="postgres",kind="sequence",severity="critical"} 1' in metrics()
        until(lambda: "99 % of its range up to 1000 is used" in site.log())
        db.execute(value(db, "SELECT statement FROM orrery.alerts WHERE kind = 'sequence'"))
        assert value(db, "SELECT state FROM orrery.alerts WHERE kind = 'sequence'") == "resolved"
        assert 'kind="sequence"' not in metrics()
