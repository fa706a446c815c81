"""Atomicity, durability, logins, limits and clusters, through redis-py."""

import itertools
import random
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
import redis
from harness import HOST, make_certificate
from nodes import NODES, cluster_in, free_ports, until

from .servers import connect, orrery


def together(count, work):
    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(work, range(count)))


def await_blocked(client, count):
    until(lambda: client.info()["blocked_clients"] == count)


def test_transactions_are_whole_for_readers_and_after_kills(tmp_path):
    acknowledged, names = [], itertools.count()

    def check(client):
        known = set(acknowledged)
        count, log, debt, scored = client.pipeline().get("count").lrange("log", 0, -1).hget("h", "debt").zcount("z", 0, 1).execute()
        assert int(count or 0) == len(log) == len(set(log)) == -int(debt or 0) == scored
        assert known <= set(map(int, log))

    def work(number):
        with suppress(redis.ConnectionError):
            while len(acknowledged) < goal:
                if number < 2:
                    check(client)
                else:
                    name = next(names)
                    client.pipeline().incr("count").rpush("log", name).hincrby("h", "debt", -1).zadd("z", {name: 1}).execute()
                    acknowledged.append(name)
        server.process.kill()

    for goal in (150, 300, 450, 0):
        with orrery(tmp_path, "--trust") as server:
            client = connect(server.port)
            check(client)
            together(10, work)
            assert len(acknowledged) >= goal


def test_no_update_is_lost_among_watchers_and_sql(served):
    client = connect(served.port)

    def add_one(pipe):
        value = int(pipe.hget("h", "n") or 0)
        pipe.multi()
        pipe.hset("h", "n", value + 1).incr("n")

    def work(_):
        with served.sql() as sql:
            for _ in range(15):
                client.transaction(add_one, "h")
                sql.execute("UPDATE redis.keys SET value = convert_to((encode(value, 'escape')::int + 1)::text, 'utf8') WHERE key = 'n'")

    together(5, work)
    assert (client.hget("h", "n"), client.get("n")) == (b"75", b"150")


def test_an_element_reaches_one_blocked_client(served):
    client, taken = connect(served.port), []
    with socket.create_connection((HOST, served.port)) as leaving:
        leaving.sendall(b"BLPOP q 0\r\n")
        await_blocked(client, 1)
    await_blocked(client, 0)

    def work(number):
        for it in range(60 if number < 2 else 0):
            client.rpush("q", 60 * number + it)
        while len(taken) < 120:
            taken.extend((client.blpop("q", 0.005) or [])[1:])

    together(7, work)
    assert sorted(map(int, taken)) == list(range(120))


def test_streams_wake_their_readers(served):
    client = connect(served.port, protocol=2)
    client.xgroup_create("s", "g", mkstream=True)
    with ThreadPoolExecutor() as pool:
        readers = [pool.submit(client.xread, {"s": "$"}, block=0), pool.submit(client.xreadgroup, "g", "ann", {"s": ">"}, block=0)]
        await_blocked(client, 2)
        entry = client.xadd("s", {"f": "v"})
        assert [it.result() for it in readers] == [[[b"s", [(entry, {b"f": b"v"})]]]] * 2
    assert [(it["pending"], it["lag"]) for it in client.xinfo_groups("s")] == [(1, 0)]
    assert client.memory_usage("s") > 0


def test_a_failure_stays_with_its_command(served):
    client = connect(served.port)
    client.set("n", 0)
    with served.sql() as sql:
        sql.execute("ALTER TABLE redis.keys ADD CHECK (key <> 'bad')")

    def work(_):
        for _ in range(5):
            replies = client.pipeline(transaction=False).incr("n").set("bad", 1).incr("n").execute(raise_on_error=False)
            assert [type(it) for it in replies] == [int, redis.ResponseError, int]
            with pytest.raises(redis.ResponseError, match="23514"):
                client.pipeline().incr("n").set("bad", 1).execute()

    together(4, work)
    assert client.get("n") == b"40"


def test_expired_rows_go_and_look_ups_read_few_rows(served):
    client = connect(served.port)
    client.zadd("z", {it: it for it in range(600)})
    for it in range(20):
        assert client.zrange("z", 0, 0) == [client.zpopmin("z")[0][0]] == [b"%d" % it]
    client.pexpire("z", 100)
    with served.sql() as sql:
        until(lambda: sql.execute("SELECT count(*) FROM redis.sorted_sets").fetchone() == (0,))
        client.connection_pool.disconnect()
        query = "SELECT sum(rows_scanned) FROM orrery.statements WHERE statement ~ '^select (score|member)' HAVING sum(calls) >= 639"
        assert until(lambda: sql.execute(query).fetchone())[0] < 2000


def test_roles_keep_their_own_privileges_under_tls(tmp_path):
    tls = {"ssl": True, "ssl_ca_certs": str(make_certificate(tmp_path))}
    with (
        orrery(tmp_path, config="tls_certificate = 'certificate.pem'\ntls_key = 'key.pem'\nredis_user = 'ann'") as server,
        server.sql() as sql,
    ):
        sql.execute("CREATE USER ann PASSWORD 'a'; CREATE USER bob PASSWORD 'b'; GRANT CREATE ON DATABASE postgres TO ann")
        for password in (None, "b"):
            with pytest.raises(redis.AuthenticationError):
                connect(server.port, password=password, **tls).get("n")
        ann, bob = connect(server.port, password="a", **tls), connect(server.port, username="bob", password="b", protocol=2, **tls)
        ann.set("n", 0)
        for refused in ("GET n", "EVAL return 0", "PUBLISH c m", "SUBSCRIBE c", "CONFIG SET notify-keyspace-events KEA"):
            with pytest.raises(redis.exceptions.NoPermissionError):
                bob.execute_command(*refused.split())
        sql.execute("GRANT USAGE ON SCHEMA redis TO bob; GRANT SELECT ON ALL TABLES IN SCHEMA redis TO bob")

        def work(number):
            for _ in range(20):
                with suppress(redis.exceptions.NoPermissionError):
                    (ann, bob)[number % 2].incrby("n", (1, 1000)[number % 2])

        together(6, work)
        assert bob.get("n") == b"60"
        assert {it["user"] for it in bob.client_list()} == {"bob"}
        subscriber = bob.pubsub()
        subscriber.subscribe("c")
        assert subscriber.get_message(timeout=None)["type"] == "subscribe"
        sql.execute("REVOKE SELECT ON redis.keys FROM bob")
        until(lambda: ann.publish("c", "m") == 0)


def test_a_long_pipeline_is_answered_and_a_stalled_subscriber_is_closed(served):
    client, large = connect(served.port), b"x" * (1 << 20)
    pipe = client.pipeline(transaction=False)
    for _ in range(48):
        pipe.echo(large)
    assert pipe.execute().count(large) == 48
    with socket.create_connection((HOST, served.port)) as stalled:
        stalled.sendall(b"SUBSCRIBE c\r\n")
        until(lambda: client.publish("c", ""))
        assert any(client.publish("c", large) == 0 for _ in range(200))


CHANGES_OF_SHARED_TABLES = [
    "secret = 1",
    "string.rep = nil",
    "rawset(redis, 'call', 1)",
    "table.insert(math, 1)",
    "setmetatable(cjson, {})",
]


def test_scripts_are_atomic_and_confined(served):
    client = connect(served.port)
    add = client.register_script("return redis.call('set', KEYS[1], (redis.call('get', KEYS[1]) or 0) + ARGV[1] / 2)")
    together(4, lambda _: [add(["n"], [2]) for _ in range(10)])
    with client.lock("lock", timeout=600) as lock:
        assert lock.extend(1) and not client.lock("lock").acquire(blocking=False)
    assert client.eval("local t = {} for i = 1, 9999 do table.insert(t, -i) end table.sort(t) return t", 0) == list(range(-9999, 0))
    shared = "local row = {'x', {ok = 'OK', {}}} local t = {} for i = 1, 3000 do t[i] = row end return t"
    assert client.eval(shared, 0) == [[b"x", b"OK"]] * 3000
    assert client.eval("return math.max(ARGV[1], ARGV[2], '-inf')", 0, 10, 9) == 10
    for script, error in {
        **{
            f"return {name}": f"'{name}' is not defined"
            for name in ("os", "io", "load", "dofile", "debug", "getfenv", "loadstring", "newproxy", "_G", "utf8")
        },
        "local t = {} t[1] = t return cjson.encode(t)": "excessive nesting",
        "return cjson.decode(('['):rep(1e6))": "less nesting",
        "return cmsgpack.unpack(('\\145'):rep(1e6))": "Bad data format",
        "return cjson.encode_max_depth(9)": "attempt to call field 'encode_max_depth'",
        "\x1bLua": "binary chunk",
        "redis.call('incr', 'n') while true do pcall(function() while true do end end) end": "too long",
        "table.sort({1, 2}, function() while true do pcall(function() while true do end end) end end)": "too long",
        "return ('x'):rep(1e9)": "memory",
        "return ('a'):rep(500):find(('a*'):rep(20) .. 'b')": "too long",
        "return ('a'):rep(5000):find(('a?'):rep(5000))": "too complex",
        "return unpack({}, -2^31, 2^31 - 1)": "too many results",
        "local t = {'x'} for i = 1, 60 do t = {t, t} end return t": "too large",
        **{f"{it} return 1": "readonly|protected" for it in CHANGES_OF_SHARED_TABLES},
        "local t = {} t[1] = t return t": "too deep",
        "local t = {} for i = 1, 99 do t = {t} end return t": "too deep",
        "local function f() return ('a'):gsub('a', f) end return f()": "stack overflow",
        "return redis.call('eval', 'return 1', 0)": "not allowed",
    }.items():
        with pytest.raises(redis.ResponseError, match=error):
            client.eval(script, 0)
    assert (client.get("n"), client.exists("lock")) == (b"40", 0)


def test_ranks_of_a_large_set_follow_every_kind_of_change(served):
    client, rng, scores = connect(served.port), random.Random(0), {}

    def add(count):
        new = {f"m{rng.randrange(9000)}".encode(): float(rng.choice([rng.randrange(-3, 3), rng.randrange(1000)])) for _ in range(count)}
        client.zadd("z", new)
        scores.update(new)

    def check():
        order = sorted(scores, key=lambda name: (scores[name], name))
        for rank in rng.sample(range(len(order)), 4):
            assert (client.zrank("z", order[rank]), client.zrevrank("z", order[rank])) == (rank, len(order) - 1 - rank)
            assert client.zrange("z", rank, rank + 2) == order[rank : rank + 3]
            assert client.zrevrange("z", rank, rank + 2) == order[::-1][rank : rank + 3]
            low = scores[order[rank]]
            assert client.zcount("z", f"({low}", low + 500) == sum(low < score <= low + 500 for score in scores.values())

    with served.sql() as sql:
        for _ in range(6):
            add(900)
            check()
            for name, _ in client.zpopmin("z", 150):
                del scores[name]
            check()
        # A script sees its own writes, and they leave no trace in the counts if it is undone.
        undone = "redis.call('zadd', 'z', -9, 'x') assert(redis.call('zrank', 'z', 'x') == 0) local t = {} t[1] = t return t"
        with pytest.raises(redis.ResponseError, match="too deep"):
            client.eval(undone, 0)
        check()
        sql.execute("UPDATE redis.sorted_sets SET score = -score")
        scores.update({name: -score for name, score in scores.items()})
        for _ in range(2):
            check()
            time.sleep(1.1)
        client.rename("z", "old")
        scores.clear()
        add(2000)
        check()
        client.rename("old", "z")
        scores.clear()
        scores.update(client.zrange("z", 0, -1, withscores=True))
        check()


def test_a_stop_ends_blocked_clients(served):
    client = connect(served.port)
    with ThreadPoolExecutor() as pool:
        blocked = pool.submit(client.blpop, "q")
        await_blocked(client, 1)
        served.process.terminate()
        assert isinstance(blocked.exception(), redis.ConnectionError)
    assert served.process.wait() == 0


def test_a_dropped_key_ends_its_subscriber_and_its_blocked_command(tmp_path):
    certificate = make_certificate(tmp_path)
    config = "tls_certificate = 'certificate.pem'\ntls_key = 'key.pem'\nrules = ['hostssl all web all token']"
    with orrery(tmp_path, config=config) as served, served.sql() as sql:
        sql.execute("CREATE USER web SUPERUSER")
        keys = (sql.execute(f"CREATE API KEY {name} FOR web").fetchone()[0] for name in ("lost", "kept"))
        lost, kept = (connect(served.port, username="web", password=key, ssl=True, ssl_ca_certs=certificate) for key in keys)
        kept.set("k", "v")
        with lost.pubsub() as subscriber, ThreadPoolExecutor() as pool:
            subscriber.subscribe("news")
            assert subscriber.get_message(timeout=60)["type"] == "subscribe"
            blocked = pool.submit(lost.blpop, "jobs")
            await_blocked(kept, 1)
            sql.execute("DROP API KEY lost")
            assert isinstance(blocked.exception(), redis.ConnectionError)
            until(lambda: kept.publish("news", "later") == 0)


def test_erasing_a_key_erases_its_members(served):
    client = connect(served.port)
    for owner in ("erased", "deleted", "kept"):
        client.hset(f"{owner}:hash", "mail", f"{owner}@example.org")
        client.rpush(f"{owner}:list", f"{owner}@example.org")
        client.xadd(f"{owner}:stream", {"mail": f"{owner}@example.org"})
    client.delete(*client.keys("deleted:*"))
    with served.sql() as sql:
        sql.execute("CREATE FUNCTION unnest(bigint[], bytea[]) RETURNS TABLE (db bigint, key bytea) LANGUAGE sql AS 'SELECT 0, $2[0]'")
        sql.execute("ERASE FROM redis.keys WHERE key < 'kept'")
        until(lambda: sql.execute("SELECT bool_and(state = 'done') FROM orrery.erasures").fetchone()[0])
    stored = b"".join(path.read_bytes() for path in (served.home / "data").rglob("*") if path.is_file())
    assert [owner for owner in (b"erased", b"deleted", b"kept") if owner + b"@example.org" in stored] == [b"kept"]
    assert client.hget("kept:hash", "mail") == b"kept@example.org"


def check_forwarding(leader, port):
    """Each client is new, so that its connection moves to the leader in another state."""
    named = connect(port, db=3, protocol=3, client_name="mover")
    assert named.pipeline(transaction=False).get("k").set("k", "v" * 1_000_000).strlen("k").execute() == [None, True, 1_000_000]
    assert [client["db"] for client in leader.client_list() if client["name"] == "mover"] == ["3"]
    assert connect(port).pipeline().get("n").incr("n").get("n").execute() == [None, 1, b"1"]
    assert connect(port).register_script("return redis.call('incr', 'n')")() == 2
    reader = connect(port)
    assert reader.eval_ro("return 7", 0) == reader.evalsha(reader.register_script("return 7").sha, 0) == 7
    with connect(port).pipeline() as watcher:
        watcher.watch("n")
        leader.incr("n")
        watcher.multi()
        with pytest.raises(redis.WatchError):
            watcher.incr("n").execute()
    listener = connect(port)
    with listener.pubsub() as subscriber:
        subscriber.subscribe("news")
        assert subscriber.get_message(timeout=60)["type"] == "subscribe"
        assert connect(port).publish("news", "first") == 1
        assert subscriber.get_message(timeout=60)["data"] == b"first"
    with pytest.raises(redis.ResponseError, match="another login"):
        named.auth("any", "other")


def test_followers_read_what_is_current_and_forward_the_rest(tmp_path):
    with cluster_in(tmp_path) as cluster:
        ports = dict(zip(NODES, free_ports(len(NODES)), strict=True))
        for node, port in ports.items():
            cluster.start(node, "--redis", str(port))
        first = cluster.leader()
        leader, follower = connect(ports[first]), connect(ports[cluster.follower()])
        for _ in range(20):
            assert leader.hincrby("h", "n") == int(follower.hget("h", "n"))
        assert follower.info()["role"] == "slave"
        check_forwarding(leader, ports[cluster.follower()])
        with ThreadPoolExecutor() as pool:
            blocked = [pool.submit(client.blpop, "q") for client in (leader, follower)]
            await_blocked(leader, 2)
            cluster.command(first, "transfer", str(cluster.follower()))
            assert all(isinstance(pop.exception(), redis.ConnectionError) for pop in blocked)
        cluster.kill(first)
        assert connect(ports[cluster.leader()]).hincrby("h", "n") == 21
