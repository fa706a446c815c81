"""A Kubernetes control plane on loopback, and a stand-in for the kubelet that runs pods as processes."""

import base64
import json
import os
import re
import secrets
import ssl
import subprocess
import urllib.request
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from bucket import DIRECT
from harness import make_certificate
from nodes import HOST, free_ports, until
from programs import TOOLS, daemon


class Kubernetes:
    def __init__(self, home: Path, port: int) -> None:
        self.home, self.url, self.token = home, f"https://{HOST}:{port}", secrets.token_hex()
        trust = ssl.create_default_context(cafile=make_certificate(home))
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trust))
        (home / "tokens").write_text(f"{self.token},admin,1,system:masters\n")
        config = {
            "clusters": [{"name": "test", "cluster": {"server": self.url, "certificate-authority": "certificate.pem"}}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        (home / "kubeconfig").write_text(json.dumps(config))
        # For a pod's name and a port of its container, the port on loopback.
        self.ports: dict[tuple[str, int], int] = defaultdict(free_ports(32).pop)
        # By the pod's uid.
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def api(self, path: str, method: str = "GET", body: Any = None) -> Any:
        """None if it fails."""
        kind = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        url, data = f"{self.url}/api/v1/namespaces/default{path}", body and json.dumps(body).encode()
        with suppress(OSError), self.opener.open(urllib.request.Request(url, data, headers, method=method)) as response:
            return json.load(response)

    def helm(self, *arguments: str) -> str:
        """Runs the pods meanwhile. Returns what it prints, or its error."""
        command = [str(TOOLS / "helm"), "--kubeconfig=kubeconfig", *arguments]
        with (self.home / "helm.log").open("w") as log:
            process = subprocess.Popen(command, cwd=self.home, env={"HOME": str(self.home)}, stdout=log, stderr=log)
        try:
            while process.returncode is None:
                self.run_pods()
                with suppress(subprocess.TimeoutExpired):
                    process.wait(0.3)
        finally:
            process.kill()
        return (self.home / "helm.log").read_text()

    def pods(self) -> list[Any]:
        return list(until(lambda: self.api("/pods"))["items"])

    def run_pods(self) -> None:
        pods = {it["metadata"]["uid"]: it for it in self.pods()}
        for uid in self.processes.keys() - pods.keys():
            self.processes[uid].terminate()
            assert self.processes[uid].wait() == 0
            del self.processes[uid]
        for uid, pod in pods.items():
            name = pod["metadata"]["name"]
            if uid not in self.processes:
                self.processes[uid] = self.start(pod)
            assert self.processes[uid].poll() is None, (self.home / f"{name}.log").read_text()
            ready = {"type": "Ready", "status": str(self.probe(pod, "startup") and self.probe(pod, "readiness"))}
            self.api(f"/pods/{name}/status", "PATCH", {"metadata": {"uid": uid}, "status": {"phase": "Running", "conditions": [ready]}})

    def probe(self, pod: Any, kind: str) -> bool:
        [container] = pod["spec"]["containers"]
        get = container[f"{kind}Probe"]["httpGet"]
        port = self.ports[pod["metadata"]["name"], next(it["containerPort"] for it in container["ports"] if it["name"] == get["port"])]
        with suppress(OSError), DIRECT.open(f"http://{HOST}:{port}{get['path']}", timeout=2):
            return True
        return False

    def volume(self, pod_name: str, volume: Any) -> str:
        folder = self.home / volume.get("persistentVolumeClaim", {}).get("claimName", f"{pod_name}-{volume['name']}")
        folder.mkdir(exist_ok=True)
        if "secret" in volume:
            for name, encoded in self.api(f"/secrets/{volume['secret']['secretName']}")["data"].items():
                (folder / name).write_bytes(base64.b64decode(encoded))
        if "configMap" in volume:
            for name, text in self.api(f"/configmaps/{volume['configMap']['name']}")["data"].items():
                (folder / name).write_text(text)
        return str(folder.name)

    def start(self, pod: Any) -> subprocess.Popen[bytes]:
        name, spec = pod["metadata"]["name"], pod["spec"]
        [container] = spec["containers"]
        assert self.api(f"/services/{spec['subdomain']}")["spec"]["publishNotReadyAddresses"]
        volumes = {it["name"]: self.volume(name, it) for it in spec["volumes"]}
        mounts = {it["mountPath"]: volumes[it["name"]] for it in container["volumeMounts"]}

        def on_loopback(address: re.Match[str]) -> str:
            host, _, domain = address[1].replace("0.0.0.0", f"{name}.{spec['subdomain']}").partition(".")
            assert domain == spec["subdomain"]
            return f"{HOST}:{self.ports[host, int(address[2])]}"

        arguments = [re.sub("|".join(mounts), lambda it: mounts[it[0]], it) for it in container["args"]]
        arguments = [re.sub(r"([\w.-]+):(\d+)", on_loopback, it) for it in arguments]
        assert not any("=/" in it for it in arguments), "a path is outside the volumes"
        labels = {"topology.kubernetes.io/zone": f"zone-{name[-1]}", **pod["metadata"]["labels"]}
        environment = {it["name"]: labels[it["valueFrom"]["fieldRef"]["fieldPath"].split("'")[1]] for it in container["env"]}
        environment["PATH"] = f"{Path(os.environ['ORRERY']).parent}:{os.defpath}"
        with (self.home / f"{name}.log").open("a") as log:
            return subprocess.Popen(container["command"] + arguments, cwd=self.home, env=environment, stdout=log, stderr=log)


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
        --controllers=statefulset,serviceaccount,disruption"""
    restricted = {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}
    with daemon(home, etcd), daemon(home, server):
        until(lambda: kubernetes.api("", "PATCH", restricted))
        with daemon(home, controllers):
            try:
                yield kubernetes
            finally:
                for process in kubernetes.processes.values():
                    process.kill()
                    process.wait()
