"""A Kubernetes control plane on loopback."""

import json
import secrets
import ssl
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from harness import make_certificate, run
from kubelet import Kubelet
from nodes import HOST, free_ports, until
from programs import TOOLS, daemon


class Kubernetes:
    def __init__(self, home: Path, port: int) -> None:
        self.home, self.url, self.token = home, f"https://{HOST}:{port}", secrets.token_hex()
        # The operator's TLS library takes no authority's certificate as a server's.
        trust = ssl.create_default_context(cafile=make_certificate(home, "-addext basicConstraints=CA:FALSE"))
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trust))
        (home / "tokens").write_text(f"{self.token},admin,1,system:masters\n")
        self.write_config("kubeconfig", self.token)
        self.kubelet = Kubelet(home, self.api)

    def write_config(self, name: str, token: str) -> None:
        config = {
            "clusters": [{"name": "test", "cluster": {"server": self.url, "certificate-authority": "certificate.pem"}}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        (self.home / name).write_text(json.dumps(config))

    def api(self, path: str, method: str = "GET", body: Any = None, group: str = "api/v1") -> Any:
        """None if it fails."""
        kind = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        url, data = f"{self.url}/{group}/namespaces/default{path}", body and json.dumps(body).encode()
        with suppress(OSError), self.opener.open(urllib.request.Request(url, data, headers, method=method)) as response:
            return json.load(response)

    def helm(self, *arguments: str) -> str:
        """Runs the pods meanwhile. Returns what it prints, or its error."""
        command = [str(TOOLS / "helm"), "--kubeconfig=kubeconfig", *arguments]
        with (self.home / "helm.log").open("w") as log:
            process = subprocess.Popen(command, cwd=self.home, env={"HOME": str(self.home)}, stdout=log, stderr=log)
        try:
            while process.returncode is None:
                self.kubelet.sync()
                with suppress(subprocess.TimeoutExpired):
                    process.wait(0.3)
        finally:
            process.kill()
        return (self.home / "helm.log").read_text()

    def kubectl(self, *arguments: str | Path, given: str = "") -> str:
        return run(
            "env", "-i", f"HOME={self.home}", TOOLS / "kubectl", "--kubeconfig=kubeconfig", *arguments, folder=self.home, given=given
        )


@contextmanager
def kubernetes_in(home: Path) -> Iterator[Kubernetes]:
    port, *of_etcd = free_ports(3)
    kubernetes, (clients, peers) = Kubernetes(home, port), (f"http://{HOST}:{it}" for it in of_etcd)
    etcd = f"""etcd --listen-client-urls={clients} --advertise-client-urls={clients} --listen-peer-urls={peers}
        --initial-advertise-peer-urls={peers} --initial-cluster=default={peers}"""
    server = f"""kube-apiserver --etcd-servers={clients} --bind-address={HOST} --advertise-address={HOST} --secure-port={port}
        --endpoint-reconciler-type=none --tls-cert-file=certificate.pem --tls-private-key-file=key.pem --token-auth-file=tokens
        --authorization-mode=RBAC --service-account-issuer={kubernetes.url} --service-account-key-file=certificate.pem
        --service-account-signing-key-file=key.pem --service-cluster-ip-range=10.0.0.0/24"""
    controllers = """kube-controller-manager --kubeconfig=kubeconfig --secure-port=0 --leader-elect=false
        --controllers=statefulset,serviceaccount,disruption,garbagecollector,pvc-protection"""
    restricted = {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}
    with daemon(home, etcd), daemon(home, server):
        until(lambda: kubernetes.api("", "PATCH", restricted))
        with daemon(home, controllers):
            try:
                yield kubernetes
            finally:
                for process in kubernetes.kubelet.processes.values():
                    process.kill()
                    process.wait()
