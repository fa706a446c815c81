"""Libraries and tools that are built on Redis."""

import math
from datetime import timedelta

import celery
import pytest
import rq
from celery.contrib.testing.worker import start_worker
from django.core.cache.backends.redis import RedisCache
from harness import HOST, run
from nodes import until

from .servers import connect, valkey_program


def test_cli(served):
    cli = [valkey_program("valkey-cli"), "-h", HOST, "-p", str(served.port)]
    assert "errors: 0, replies: 300" in run(*cli, "--pipe", given="".join(f"SET k{it} 'a b'\r\n" for it in range(300)))
    assert sorted(run(*cli, "--scan", "--pattern", "k1?").split()) == [f"k1{it}" for it in range(10)]
    assert run(*cli, "-3", "--json", given="HSET h f v\nHGETALL h\nGET k7\n").splitlines() == ["1", '{"f":"v"}', '"a b"']
    assert "unknown command 'PFADD'" in run(*cli, "PFADD", "k")


def test_django_cache(served):
    cache = RedisCache(f"{served.url}/1", {})
    cache.set_many({"a": {"b": [1]}, "n": 1}, 600)
    assert (cache.add("a", 0), cache.incr("n", 4), cache.touch("a", None)) == (False, 5, True)
    assert cache.get_many(["a", "n", "none"]) == {"a": {"b": [1]}, "n": 5}
    cache.touch("n", 1)
    until(lambda: not cache.has_key("n"))
    cache.clear()
    assert cache.get("a") is None


def test_rq(served):
    queue = rq.Queue(connection=connect(served.port))
    first, failing = queue.enqueue(math.sqrt, 9), queue.enqueue(math.sqrt, -1, retry=rq.Retry(1))
    second, later = queue.enqueue(math.factorial, 5, depends_on=first), queue.enqueue_in(timedelta(seconds=-5), math.sqrt, 4)
    rq.Worker([queue], connection=queue.connection).work(burst=True, with_scheduler=True)
    assert [it.return_value() for it in (first, second, later)] == [3, 120, 2]
    assert queue.failed_job_registry.get_job_ids() == [failing.id]


def test_celery(served, monkeypatch, caplog):
    # These override the application's settings.
    for name in ("BROKER_URL", "BROKER_READ_URL", "BROKER_WRITE_URL", "RESULT_BACKEND"):
        monkeypatch.setenv(f"CELERY_{name}", served.url)
    app = celery.Celery(broker=served.url, backend=served.url)

    @app.task(acks_late=True)
    def total(numbers):
        return sum(numbers)

    with start_worker(app, perform_ping_check=False, shutdown_timeout=60):
        assert celery.chord(total.s([it, 1]) for it in range(5))(total.s()).get(60) == 15
        with pytest.raises(TypeError):
            total.delay(["a"]).get(60)
        assert app.control.ping(timeout=60, limit=1)
    assert "unknown command" not in caplog.text
