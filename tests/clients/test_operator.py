"""The operator, with the rights of its service account, against a real control plane whose pods are real servers."""

import getpass
import json
import os
import re
import subprocess
import time
from contextlib import contextmanager, suppress
from itertools import count

import psycopg
import pytest
from clocks import Clock
from harness import HERE, repeating, run
from kube import kubernetes_in
from kubelet import MISSING_IMAGE
from sites import value

pytestmark = [pytest.mark.own_suite, pytest.mark.timeout(1200)]
ROOT = HERE.parent.parent
SHARDED = "CREATE TABLE t (id int PRIMARY KEY); ALTER TABLE t SHARD BY HASH (id); ALTER TABLE t SPLIT INTO 4"
HOLDERS = "SELECT array_agg(DISTINCT node ORDER BY node) FROM orrery.shards, unnest(replicas) node"
WAIT_SECONDS = 300


class Shop:
    """The operator, and the cluster `shop` as its user sees it."""

    def __init__(self, kubernetes):
        self.kubernetes, self.kubelet, self.kubectl, self.home = kubernetes, kubernetes.kubelet, kubernetes.kubectl, kubernetes.home
        self.kubectl("apply", "--warnings-as-errors", "-f", ROOT / "operator/deploy")
        self.kubectl("wait", "--for=condition=Established", "crd", "--all")
        kubernetes.write_config("operator.kubeconfig", self.kubectl("create", "token", "orrery-operator").strip())
        self.start_operator()

    def start_operator(self):
        command = [os.environ["ORRERY_OPERATOR"], "--kubeconfig=operator.kubeconfig", "--interval=2"]
        environment = {"PATH": self.home / "bin", "TMPDIR": self.home}
        with (self.home / "operator.log").open("a") as log:
            self.operator = subprocess.Popen(command, cwd=self.home, env=environment, stdout=log, stderr=log)

    def kill_operator(self):
        self.operator.kill()
        self.operator.wait()

    def create(self, **spec):
        spec = {"image": "orrery:1", "operatorRole": getpass.getuser(), "minReadySeconds": 3, "config": "election_timeout = '2s'", **spec}
        resource = {"apiVersion": "orrery-db.github.io/v1alpha1", "kind": "OrreryCluster", "metadata": {"name": "shop"}, "spec": spec}
        self.kubectl("create", "-f", "-", given=json.dumps(resource))

    def change(self, **spec):
        self.kubectl("patch", "orrery/shop", "--type=merge", "-p", json.dumps({"spec": spec}))

    def until(self, look):
        end = time.monotonic() + WAIT_SECONDS
        while not (found := look()):
            assert time.monotonic() < end and self.operator.poll() is None, (self.home / "operator.log").read_text()[-3000:]
            self.kubelet.sync()
            time.sleep(0.2)
        return found

    def reaches(self, pattern="Ready=True", **fields):
        """Waits for a status that answers the current spec, and returns it."""

        def look():
            resource = self.kubernetes.api("/orreryclusters/shop", group="apis/orrery-db.github.io/v1alpha1")
            status = resource.get("status", {})
            current = [it for it in status.get("conditions", []) if it["observedGeneration"] == resource["metadata"]["generation"]]
            lines = "\n".join("{type}={status} {reason}: {message}".format(**it) for it in current)
            return re.search(pattern, lines) and fields.items() <= status.items() and status

        return self.until(look)

    def sql(self, text, node=1, database="postgres"):
        host = str(self.home / f"shop-{node}-sockets")
        with psycopg.connect(host=host, port=5432, user=getpass.getuser(), dbname=database, autocommit=True) as connection:
            return value(connection, text)

    def members(self):
        return self.sql("SELECT array_agg(node ORDER BY node) FROM orrery.cluster")

    def names(self, kind):
        return [it["metadata"]["name"] for it in self.kubernetes.api(f"/{kind}")["items"]]

    @contextmanager
    def writing(self, *tolerated, database="postgres"):
        numbers, acknowledged = count(), set()

        def insert():
            number = next(numbers)
            with suppress(*tolerated):
                self.sql(f"INSERT INTO t VALUES ({number})", number % 3 + 1, database)
                acknowledged.add(number)
            time.sleep(0.1)

        with repeating([insert]):
            yield
        assert acknowledged and acknowledged <= set(self.sql("SELECT array_agg(id) FROM t", database=database))


@pytest.fixture
def shop(tmp_path_factory):
    with kubernetes_in(tmp_path_factory.mktemp("kube")) as kubernetes:
        made = Shop(kubernetes)
        yield made
        made.kill_operator()
        assert "forbidden" not in (made.home / "operator.log").read_text()


def test_mistakes_are_refused_or_reported(shop):
    manual = (ROOT / "docs/operating/kubernetes.md").read_text()
    for example in re.findall(r"^apiVersion:.*?(?=^YAML)", manual, re.M | re.S) or pytest.fail():
        shop.kubectl("create", "--dry-run=server", "-f", "-", given=example)
    shop.kubectl("create", "configmap", "shop", "--from-literal=of=another")
    shop.create(image=MISSING_IMAGE, storage={"className": "fast"})
    shop.reaches("Ready=False Error: ConfigMap shop exists")
    assert shop.kubernetes.api("/configmaps/shop")["data"] == {"of": "another"}
    shop.kubectl("delete", "configmap", "shop")
    for spec, message in [
        ({"size": 2}, "greater than or equal to 3"),
        ({"autoscaling": {"minSize": 5, "maxSize": 4, "activeStatementsPerNode": 1}}, "must not exceed"),
        ({"autoscaling": {"maxSize": 4, "activeStatementsPerNode": 0}}, "greater than 0"),
        ({"backup": {"url": "s3://backups"}}, "give either"),
        ({"backup": {"claim": "backups", "retention": "a week"}}, "should match"),
        ({"storage": {"size": "1Ti"}}, "cannot be changed"),
        ({"tlsSecret": "tls"}, "cannot be added"),
    ]:
        with pytest.raises(AssertionError, match=message):
            shop.change(**spec)
    for request in ("get secrets", "get pods -n kube-system", "delete statefulset shop", "delete orrery shop"):
        with pytest.raises(AssertionError, match="forbidden"):
            shop.kubectl("--kubeconfig=operator.kubeconfig", *request.split())
    shop.change(tolerations=[{"colour": "red"}])
    shop.reaches("Ready=False Error: .*colour")

    passed_on = {"tolerations": [{"operator": "Exists"}], "nodeSelector": {"disk": "ssd"}, "imagePullSecrets": [{"name": "pull"}]}
    passed_on["serviceAccountName"] = "default"
    shop.change(backup={"url": "s3://backups/shop", "credentialsSecret": "aws"}, **passed_on)
    shop.reaches("Available=False")
    pod, *_ = shop.until(lambda: [it["spec"] for it in shop.kubelet.pods() if passed_on.items() <= it["spec"].items()])
    assert "--archive=s3://backups/shop" in pod["containers"][0]["args"]
    assert pod["containers"][0]["envFrom"] == [{"secretRef": {"name": "aws"}}]


def test_it_grows_shrinks_and_grows_again_without_a_failed_write(shop):
    shop.create()
    shop.reaches(readyNodes=3)
    shop.sql("CREATE DATABASE second")
    shop.reaches()
    shop.sql(SHARDED, database="second")
    first_pods, stops = set(shop.kubelet.processes), []

    def holders():
        return shop.sql(HOLDERS, database="second")

    shop.kubelet.before_stop = lambda name: stops.append((name, shop.members(), int(name[-1]) in holders()))
    with shop.writing(database="second"):
        shop.kubectl("scale", "orrery/shop", "--replicas=5")
        shop.reaches(readyNodes=5)
        shop.until(lambda: holders() == [1, 2, 3, 4, 5])
        shop.change(size=3)
        shop.until(lambda: shop.sql("SELECT count(*) FROM orrery.shard_decisions WHERE action = 'drain node 5'", database="second"))
        shop.kill_operator()
        shop.start_operator()
        shop.reaches(size=3)
        assert stops == [("shop-5", [1, 2, 3, 4], False), ("shop-4", [1, 2, 3], False)]
        assert shop.names("persistentvolumeclaims") == ["data-shop-1", "data-shop-2", "data-shop-3"]
        shop.change(size=4)
        shop.reaches(readyNodes=4)
        shop.until(lambda: 4 in holders())
    assert first_pods < set(shop.kubelet.processes)

    # A new resource finds the volumes, and removes the fourth node in order, even as the leader.
    rows, shop.kubelet.before_stop = shop.sql("SELECT count(*) FROM t", database="second"), lambda _: None
    shop.kubectl("delete", "orrery/shop")
    shop.until(lambda: not shop.names("pods") and not shop.names("secrets"))
    shop.create(minReadySeconds=3600)
    shop.reaches("Available=True", readyNodes=4)
    shop.sql("ALTER CLUSTER TRANSFER LEADERSHIP TO NODE 4")
    shop.reaches("minReadySeconds", leader=4)
    shop.change(minReadySeconds=0)
    shop.reaches(size=3)
    assert (shop.members(), holders(), shop.sql("SELECT count(*) FROM t", database="second")) == ([1, 2, 3], [1, 2, 3], rows)


def test_a_dead_node_is_removed_and_a_lost_volume_is_replaced(shop):
    shop.create(size=4)
    shop.reaches(readyNodes=4)
    shop.sql(SHARDED)
    shop.sql("INSERT INTO t SELECT generate_series(1, 100)")
    shop.until(lambda: 4 in shop.sql(HOLDERS))
    shop.change(image=MISSING_IMAGE)
    shop.reaches("Waiting: node 4 is not ready")
    shop.kubelet.unschedulable.add("shop-4")
    shop.change(image="orrery:1", size=3)
    shop.reaches(size=3)
    assert shop.members() == shop.sql(HOLDERS) == [1, 2, 3]

    volume = shop.kubelet.claim_uids["data-shop-1"]
    shop.kubectl("delete", "pvc/data-shop-1", "pod/shop-1", "--wait=false")
    shop.until(lambda: shop.kubelet.claim_uids["data-shop-1"] != volume)
    shop.change(image="orrery:2")
    shop.reaches()
    assert shop.sql("SELECT count(*) FROM t") == 100


def test_an_upgrade_takes_followers_first_and_stops_at_a_bad_image(shop):
    shop.create()
    shop.reaches()
    shop.sql(SHARDED)
    # A StatefulSet on its own would begin with this node.
    shop.sql("ALTER CLUSTER TRANSFER LEADERSHIP TO NODE 3")
    shop.reaches(leader=3)
    stops = []

    def before_stop(name):
        others = [it for it in shop.kubelet.pods() if "deletionTimestamp" not in it["metadata"]]
        assert [shop.kubelet.probe(it, "readiness") for it in others] == [True, True]
        stops.append(name)

    shop.kubelet.before_stop = before_stop
    with shop.writing(psycopg.OperationalError):
        shop.change(image=MISSING_IMAGE, paused=True)
        shop.reaches("Ready=False Paused")
        assert not stops
        shop.change(paused=False)
        shop.reaches("Waiting: node 2 is not ready")
        shop.reaches("Available=True", readyNodes=2)
        assert stops == ["shop-2"]
        shop.change(image="orrery:2")
        shop.reaches()
    assert stops == ["shop-2", "shop-1", "shop-3"]
    assert [it["spec"]["containers"][0]["image"] for it in shop.kubelet.pods()] == ["orrery:2"] * 3


def test_a_cluster_with_tls_is_backed_up_and_restored(shop):
    certificate = """openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout tls.key -out tls.crt -subj /CN=shop
        -addext subjectAltName=DNS:shop.default.svc -addext basicConstraints=CA:FALSE"""
    run(*certificate.split(), folder=shop.home)
    shop.kubectl("create", "secret", "tls", "tls", "--cert=tls.crt", "--key=tls.key")
    shop.create(tlsSecret="tls")
    shop.reaches()
    shop.reaches("BackedUp=False Off")
    shop.sql(SHARDED)
    shop.sql("CREATE USER watcher IN ROLE pg_read_all_stats")
    shop.change(backup={"claim": "backups", "baseInterval": "1h"}, operatorRole="watcher")
    shop.reaches()
    shop.reaches("BackedUp=True")
    shop.sql("INSERT INTO t SELECT generate_series(1, 100)")
    run(os.environ["ORRERY"], "restore", "backups/shop", "--data", "restored", "--to", shop.sql("SELECT now()::text"), folder=shop.home)

    shop.kubectl("delete", "orrery/shop", "pvc/data-shop-1", "pvc/data-shop-2", "pvc/data-shop-3", "--wait=false")
    shop.until(lambda: not shop.names("persistentvolumeclaims") and shop.names("secrets") == ["tls"])
    del shop.kubelet.claim_uids["data-shop-1"]
    (shop.home / "data-shop-1/data").rename(shop.home / "lost")
    (shop.home / "restored").rename(shop.home / "data-shop-1/data")
    shop.create(backup={"claim": "backups"})
    shop.reaches()
    shop.reaches("BackedUp=True")
    assert shop.sql("SELECT count(*) FROM t", 3) == 100


def test_the_size_follows_a_real_forecast(shop):
    clock, hours = Clock(shop.home / "clock"), count(1)
    shop.kubelet.environment |= clock.environment

    def pass_a_day(nodes):
        """Statements that sleep while the clock jumps count as active for that hour."""
        forecast = "SELECT max(value) > 0 FROM orrery.forecasts WHERE metric = 'active_statements'"
        with repeating([lambda node=node: shop.sql("SELECT pg_sleep(0.3)", node) for node in nodes]):
            while not all(shop.sql(forecast, node) for node in nodes):
                clock.set(3600 * next(hours))
                time.sleep(1.1)

    shop.create(autoscaling={"maxSize": 4, "activeStatementsPerNode": 0.01, "scaleDownDelaySeconds": 0})
    shop.reaches(size=3)
    shop.reaches("Autoscaling=False NoForecast")
    shop.sql(SHARDED)
    pass_a_day([1, 2, 3])
    shop.reaches("Autoscaling=True LimitedByMaxSize")
    shop.reaches(readyNodes=4)
    shop.change(autoscaling={"activeStatementsPerNode": 1000})
    assert shop.reaches("Autoscaling=True Forecast")["targetSize"] == 4, "the new node's load is not known yet"
    pass_a_day([4])
    shop.reaches(size=3)
    assert shop.members() == shop.sql(HOLDERS) == [1, 2, 3]
