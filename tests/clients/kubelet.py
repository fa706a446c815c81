"""A stand-in for the scheduler, the kubelet and volumes: each pod is a process with a loopback address, and each claim a folder."""

import base64
import os
import random
import re
import shutil
import socket
import ssl
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path
from typing import Any

from nodes import until

MISSING_IMAGE = "orrery:missing"


class Kubelet:
    def __init__(self, home: Path, api: Callable[..., Any]) -> None:
        self.home, self.api = home, api
        network = f"127.{random.randrange(1, 255)}.{random.randrange(256)}"
        # By the pod's name.
        self.addresses: dict[str, str] = defaultdict(lambda: f"{network}.{len(self.addresses) + 1}")
        self.unschedulable: set[str] = set()
        # By the pod's uid.
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.stopping: set[str] = set()
        self.claim_uids: dict[str, str] = {}
        self.environment = {"PATH": f"{home / 'bin'}:{os.defpath}"}
        # Called with the name of a deleted pod, while its process still runs.
        self.before_stop: Callable[[str], None] = lambda _: None
        (home / "bin").mkdir()
        (home / "bin/orrery").symlink_to(os.environ["ORRERY"])

    def pods(self) -> list[Any]:
        return list(until(lambda: self.api("/pods"))["items"])

    def sync(self) -> None:
        for pod in self.pods():
            name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
            if "deletionTimestamp" in pod["metadata"]:
                self.stop(name, uid)
            elif "nodeName" not in pod["spec"]:
                self.schedule(name)
            elif uid in self.processes:
                assert self.processes[uid].poll() is None, (self.home / f"{name}.log").read_text()
                self.report(pod)
            elif pod["spec"]["containers"][0]["image"] != MISSING_IMAGE:
                self.processes[uid] = self.start(pod)

    def schedule(self, name: str) -> None:
        claim = self.api(f"/persistentvolumeclaims/data-{name}")
        if name not in self.unschedulable and claim and "deletionTimestamp" not in claim["metadata"]:
            self.api(f"/pods/{name}/binding", "POST", {"metadata": {"name": name}, "target": {"name": "host"}})

    def stop(self, name: str, uid: str) -> None:
        if process := self.processes.get(uid):
            if uid not in self.stopping:
                self.stopping.add(uid)
                self.before_stop(name)
                process.terminate()
            if process.poll() is None:
                return
            assert self.processes.pop(uid).returncode == 0
        self.api(f"/pods/{name}", "DELETE", {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})

    def report(self, pod: Any) -> None:
        name, is_ready = pod["metadata"]["name"], str(self.probe(pod, "startup") and self.probe(pod, "readiness"))
        if any((it["type"], it["status"]) == ("Ready", is_ready) for it in pod["status"]["conditions"]):
            return
        status = {
            "phase": "Running",
            "podIP": self.addresses[name],
            "conditions": [{"type": "Ready", "status": is_ready, "lastTransitionTime": time.strftime("%FT%TZ", time.gmtime())}],
            "containerStatuses": [{"name": it["name"], "state": {"running": {}}} for it in pod["spec"]["containers"]],
        }
        self.api(f"/pods/{name}/status", "PATCH", {"metadata": {"uid": pod["metadata"]["uid"]}, "status": status})

    def probe(self, pod: Any, kind: str) -> bool:
        [container] = pod["spec"]["containers"]
        get, host = container[f"{kind}Probe"]["httpGet"], self.addresses[pod["metadata"]["name"]]
        port = next(it["containerPort"] for it in container["ports"] if it["name"] == get["port"])
        http = HTTPConnection(host, port, timeout=2)
        if get["scheme"] == "HTTPS":
            # The real one checks no certificate either.
            http = HTTPSConnection(host, port, timeout=2, context=ssl._create_unverified_context())
        with suppress(OSError), closing(http):
            http.request("GET", get["path"])
            return http.getresponse().status == 200
        return False

    def folder(self, pod_name: str, volume: Any) -> str:
        name: str = volume.get("persistentVolumeClaim", {}).get("claimName", f"{pod_name}-{volume['name']}")
        if claim := self.api(f"/persistentvolumeclaims/{name}"):
            # A new claim gets a new volume.
            if self.claim_uids.get(name) not in (None, claim["metadata"]["uid"]):
                shutil.rmtree(self.home / name)
            self.claim_uids[name] = claim["metadata"]["uid"]
        (self.home / name).mkdir(exist_ok=True)
        return name

    def files(self, volume: Any) -> dict[str, str]:
        if "secret" in volume:
            secret = self.api(f"/secrets/{volume['secret']['secretName']}")
            return {name: base64.b64decode(it).decode() for name, it in secret["data"].items()}
        return dict(self.api(f"/configmaps/{volume['configMap']['name']}")["data"]) if "configMap" in volume else {}

    def variable(self, pod: Any, source: Any) -> str:
        if reference := source.get("configMapKeyRef"):
            return self.files({"configMap": reference})[reference["key"]]
        labels = {"topology.kubernetes.io/zone": f"zone-{pod['metadata']['name'][-1]}", **pod["metadata"]["labels"]}
        return str(labels[source["fieldRef"]["fieldPath"].split("'")[1]])

    def start(self, pod: Any) -> subprocess.Popen[bytes]:
        name, spec = pod["metadata"]["name"], pod["spec"]
        [container] = spec["containers"]
        assert self.api(f"/services/{spec['subdomain']}")["spec"]["publishNotReadyAddresses"]
        for port in container["ports"]:
            # Fails if another server listens on all addresses, before any probe could reach that one.
            socket.create_server((self.addresses[name], port["containerPort"])).close()
        folders = {it["name"]: self.folder(name, it) for it in spec["volumes"]}
        mounts = {it["mountPath"]: folders[it["name"]] for it in container["volumeMounts"]}

        def on_loopback(address: re.Match[str]) -> str:
            host, _, domain = address[1].replace("0.0.0.0", f"{name}.{spec['subdomain']}").partition(".")
            assert domain == spec["subdomain"]
            return f"{self.addresses[host]}:{address[2]}"

        def localised(text: str) -> str:
            return re.sub(r"([\w.-]+):(\d+)", on_loopback, re.sub("|".join(mounts), lambda it: mounts[it[0]], text))

        for volume in spec["volumes"]:
            for file, text in self.files(volume).items():
                (self.home / folders[volume["name"]] / file).write_text(localised(text) if "configMap" in volume else text)
        arguments = [localised(it) for it in container["args"]]
        assert not any("=/" in it for it in arguments), "a path is outside the volumes"
        environment = self.environment | {it["name"]: localised(self.variable(pod, it["valueFrom"])) for it in container["env"]}
        with (self.home / f"{name}.log").open("a") as log:
            return subprocess.Popen(container["command"] + arguments, cwd=self.home, env=environment, stdout=log, stderr=log)
