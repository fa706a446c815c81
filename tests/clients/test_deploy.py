"""The files of server/deploy, with the programs that read them."""

import getpass
import json
import os
from collections.abc import Iterator
from typing import Any

import psycopg
import pytest
from harness import HERE, run
from kube import Kubernetes, kubernetes_in
from nodes import NODES, until
from programs import TOOLS

DEPLOY = (HERE / "../../server/deploy").resolve()
CHART = str(DEPLOY / "helm/orrery")
pytestmark = [pytest.mark.own_suite, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def kubernetes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Kubernetes]:
    with kubernetes_in(tmp_path_factory.mktemp("kube")) as running:
        yield running


def test_compose_reads_its_files() -> None:
    def services(file: str) -> Any:
        return json.loads(run(TOOLS / "docker-compose", "-f", DEPLOY / file, "config", "--format", "json"))["services"]

    assert list(services("compose.yaml")) == ["orrery"]
    nodes = services("compose.cluster.yaml").values()
    assert [it["command"] for it in nodes] == [[f"--node={node}"] for node in NODES]
    for node in nodes:
        # A flag that does not exist is refused before the help.
        run(os.environ["ORRERY"], *node["entrypoint"][1:], *node["command"], "--help")


def test_the_api_server_takes_every_option(kubernetes: Kubernetes) -> None:
    assert "0 chart(s) failed" in kubernetes.helm("lint", "--strict", CHART)
    for wrong in ("replicas=0", "antiAffinity=maybe", "archive.url=/somewhere", "archive.url=s3://backups"):
        assert "must be" in kubernetes.helm("template", CHART, "--set", wrong)
    by_role = kubernetes.helm("template", CHART, "--set", "archive.url=gs://backups/shop,serviceAccountName=backup,podLabels.team=db")
    assert 'serviceAccountName: "backup"' in by_role and '"team":"db"' in by_role
    values = """archive.url=s3://backups/shop archive.credentialsSecret=aws tlsSecret=tls antiAffinity=required storage.className=fast
        cluster.existingKeySecret=key image.pullSecrets[0].name=pull extraEnv[0].name=A extraEnv[0].value=b extraArgs[0]=--database=shop
        nodeSelector.disk=ssd tolerations[0].operator=Exists podAnnotations.a=b service.annotations.a=b service.type=NodePort"""
    # Pods of this namespace are not run.
    said = kubernetes.helm("install", "all", CHART, "--namespace=other", "--create-namespace", "--set", ",".join(values.split()))
    assert "STATUS: deployed" in said and "Warning" not in said, said


def test_the_chart_forms_a_cluster_that_grows_and_is_backed_up(kubernetes: Kubernetes) -> None:
    home, kubelet, orrery = kubernetes.home, kubernetes.kubelet, os.environ["ORRERY"]

    def deploy(values: str) -> None:
        said = kubernetes.helm("upgrade", "--install", "orrery", CHART, "--wait", "--reuse-values", "--set", values)
        assert "STATUS: deployed" in said, said

    def execute(node: int, sql: str) -> Any:
        host = str(home / f"orrery-{node}-sockets")
        with psycopg.connect(host=host, port=5432, user=getpass.getuser(), dbname="postgres", autocommit=True) as connection:
            cursor = connection.execute(sql)
            return cursor.fetchall()[0][0] if cursor.description else None

    def voters() -> list[int]:
        status = json.loads(run(orrery, "cluster", "status", "--json", "--data", home / "data-orrery-1/data"))
        return sorted(it["node"] for it in status["members"] if it["is_voter"])

    deploy("archive.existingClaim=backups,cluster.electionTimeout=2s,cluster.preferredLeader=zone-2")
    execute(1, "CREATE TABLE t (node int); ALTER ROLE CURRENT_USER PASSWORD 'secret'")
    for node in NODES:
        execute(node, f"INSERT INTO t VALUES ({node})")
    key, first_pods = kubernetes.api("/secrets/orrery-key")["data"], set(kubelet.processes)

    deploy("replicas=5,nonVotingReplicas=1")
    assert kubernetes.api("/secrets/orrery-key")["data"] == key
    assert first_pods.isdisjoint(kubelet.processes)
    until(lambda: voters() == [1, 2, 3, 4, 5])
    execute(6, "INSERT INTO t VALUES (6)")
    run(orrery, "restore", "backups/orrery", "--data", "restored", "--to", execute(6, "SELECT now()::text"), folder=home)
    assert run(orrery, "restored/postgres.db", "-At", "-c", "SELECT sum(node) FROM t", folder=home) == "12\n"

    survivor, *others = kubelet.pods()
    for pod in others:
        process = kubelet.processes[pod["metadata"]["uid"]]
        process.kill()
        process.wait()
        assert not any(kubelet.probe(pod, kind) for kind in ("startup", "liveness", "readiness"))
    until(lambda: not kubelet.probe(survivor, "readiness"))
    assert kubelet.probe(survivor, "liveness")
