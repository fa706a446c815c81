"""A network of the test's own: a namespace for each node, and one for the bridge between them. It ends with its processes."""

import subprocess
from collections.abc import Collection, Iterator
from contextlib import ExitStack, contextmanager

from harness import run
from nodes import NODES

UNSHARE = ["unshare", "--map-root-user", "--net"]
PORT = 7432
HOSTS = {node: f"10.99.0.{node}" for node in NODES}
PEERS = ",".join(f"{node}={host}:{PORT}" for node, host in HOSTS.items())


def is_available() -> bool:
    check = f"{' '.join(UNSHARE)} sh -c 'ip link add name a0 type veth && ip link add name b0 type bridge && nft add table inet t'"
    return subprocess.run(["sh", "-c", check], capture_output=True, check=False).returncode == 0


class Namespace:
    def __init__(self, stack: ExitStack, unshare: list[str]) -> None:
        # It lasts until its holder's input is closed, and exists once the holder has printed.
        holder = subprocess.Popen([*unshare, "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        stack.enter_context(holder)
        assert holder.stdout and holder.stdout.readline()
        self.pid = holder.pid
        self.launcher = ["nsenter", "--preserve-credentials", "--user", "--net", f"--target={self.pid}"]

    def shell(self, script: str) -> None:
        run(*self.launcher, "sh", "-ec", script)


class Network:
    def __init__(self, stack: ExitStack) -> None:
        hub = Namespace(stack, UNSHARE)
        hub.shell("ip link add name hub type bridge; ip link set hub up")
        self.namespaces = {node: Namespace(stack, [*hub.launcher, "unshare", "--net"]) for node in NODES}
        for node, it in self.namespaces.items():
            hub.shell(f"ip link add name n{node} type veth peer name eth0 netns {it.pid}; ip link set n{node} master hub up")
            it.shell(f"ip address add {HOSTS[node]}/24 dev eth0; ip link set eth0 up; ip link set lo up")

    def cut(self, links: Collection[tuple[int, int]]) -> None:
        """Drops the messages of these (sender, receiver) pairs, and of no others.

        A node sends on connections that it opens itself. Dropping all its packets would take TCP's acknowledgements, and so cut both ways.
        """
        for node, it in self.namespaces.items():
            rules = "".join(f"ip saddr {HOSTS[sender]} tcp dport {PORT} drop;" for sender, receiver in links if receiver == node)
            it.shell(f"nft 'flush ruleset; table inet cuts {{ chain cuts {{ type filter hook input priority 0; {rules} }}; }}'")


@contextmanager
def private_network() -> Iterator[Network]:
    with ExitStack() as stack:
        yield Network(stack)
