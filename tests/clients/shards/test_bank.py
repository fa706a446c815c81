"""The bank across shards under kills, freezes, partitions and wrong clocks."""

import signal
import time
from contextlib import contextmanager, suppress
from itertools import permutations

import network
import psycopg
import pytest
from bank import open_bank
from clocks import LIBFAKETIME, Clock
from nodes import NODES, cluster_in, until

FAULT_SECONDS = 3
# Nodes are named by their parts when a round begins.
LEADER, FIRST, SECOND = range(3)
ALL_LINKS = list(permutations(range(3), 2))
# The links that are cut, the clocks' offsets in seconds (negated at the cut), and the nodes that must serve meanwhile.
ROUNDS = {
    "the leader is cut off": ([it for it in ALL_LINKS if LEADER in it], (0.4, -0.4, 0), [FIRST, SECOND]),
    "a follower is cut off": ([it for it in ALL_LINKS if FIRST in it], (0, 3, -3), [LEADER, SECOND]),
    "nobody hears the leader": ([(LEADER, FIRST), (LEADER, SECOND)], (4, 0, 0), [FIRST, SECOND]),
    "the leader hears nobody": ([(FIRST, LEADER), (SECOND, LEADER)], (-60, 0, 0), [FIRST, SECOND]),
    "one follower is a bridge": ([(LEADER, FIRST), (FIRST, LEADER)], (0, 0, 60), [LEADER, SECOND]),
    "a one-way ring": ([(LEADER, FIRST), (FIRST, SECOND), (SECOND, LEADER)], (0, 0, 0), []),
    "the followers' clocks jump apart": ([], (0, 3600, -3600), [LEADER, FIRST, SECOND]),
    "the leader's clock jumps": ([], (3600, 0, 0), [LEADER, FIRST, SECOND]),
    "all clocks jump ahead in a failover": ([it for it in ALL_LINKS if LEADER in it], (-3600,) * 3, [FIRST, SECOND]),
    "all clocks jump back in a failover": ([it for it in ALL_LINKS if LEADER in it], (3600,) * 3, [FIRST, SECOND]),
}


def test_under_kills_and_freezes(tmp_path):
    with cluster_in(tmp_path, "--election-timeout", "1s") as cluster:
        cluster.found()
        with open_bank(cluster) as bank:
            for round_number in range(10):
                node = NODES[round_number % 3]
                if round_number % 2:
                    cluster.processes[node].send_signal(signal.SIGSTOP)
                    time.sleep(FAULT_SECONDS)
                    cluster.processes[node].send_signal(signal.SIGCONT)
                else:
                    cluster.kill(node)
                    cluster.start(node)
                bank.await_progress(*NODES)


def shows_offset(cluster, node, offset):
    """Proves that libfaketime has taken hold."""
    with suppress(psycopg.OperationalError):
        before, shown = time.time(), cluster.value("SELECT extract(epoch FROM clock_timestamp())::float8", node)
        return before <= shown - offset <= time.time()


@contextmanager
def partition(net, links):
    net.cut(links)
    try:
        yield
    finally:
        net.cut([])


@pytest.mark.timeout(900)
def test_under_partitions_and_wrong_clocks(tmp_path_factory):
    if not (LIBFAKETIME and network.is_available()):
        pytest.skip("it needs libfaketime, network namespaces, iproute2 and nftables")
    home = tmp_path_factory.mktemp("bank")
    clocks = {node: Clock(home / f"clock{node}") for node in NODES}
    with network.private_network() as net, cluster_in(home, "--election-timeout", "1s") as cluster:
        # Through its Unix socket, clients also reach a node that is cut off.
        cluster.peers, cluster.host = network.PEERS, str(home)
        for node, clock in clocks.items():
            cluster.launchers[node] = [*net.namespaces[node].launcher, "env", *map("=".join, clock.environment.items())]
        cluster.found()
        with open_bank(cluster) as bank:
            for name, (links, offsets, serving) in ROUNDS.items():
                leader = cluster.leader()
                nodes = [leader, *(it for it in NODES if it != leader)]
                print(f"{time.strftime('%T')} {name}: {nodes}")
                for node, offset in zip(nodes, offsets, strict=True):
                    clocks[node].set(offset)
                for node, offset in zip(nodes, offsets, strict=True):
                    until(lambda node=node, offset=offset: shows_offset(cluster, node, offset))
                with partition(net, [(nodes[sender], nodes[receiver]) for sender, receiver in links]):
                    # Transactions are in doubt now.
                    for node, offset in zip(nodes, offsets, strict=True):
                        clocks[node].set(-offset)
                    time.sleep(FAULT_SECONDS)
                    bank.await_progress(*(nodes[it] for it in serving))
                    if serving and LEADER not in serving:
                        assert cluster.status(nodes[FIRST])["leader"] != leader
                bank.await_progress(*NODES)
        assert bank.failed
