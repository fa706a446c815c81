"""Questions in words, in the shell and over HTTP, against a scripted endpoint."""

import json
import os
import pty
import subprocess

import pytest
from mocks import mock_server
from sites import site_in

SCHEMA = """
CREATE TYPE mood AS ENUM ('glad', 'sad');
CREATE TABLE people (id int PRIMARY KEY, name text DEFAULT 'secret default' CHECK (name <> 'secret check'), mood mood);
COMMENT ON COLUMN people.name IS 'given name';
CREATE INDEX ON people (id) WHERE name = 'secret index';
CREATE VIEW few AS SELECT id FROM people WHERE name = 'secret view';
INSERT INTO people VALUES (1, 'secret row', 'glad');
ANALYZE;
"""


@pytest.fixture(scope="module")
def model():
    with mock_server() as mock:
        yield mock


@pytest.fixture(scope="module")
def site(tmp_path_factory, model):
    home = tmp_path_factory.mktemp("ask")
    (home / "ask.key").write_text("the-key\n")
    with site_in(home, f"[ask]\nurl = '{model.url}/v1/'\nmodel = 'm'\nkey_file = 'ask.key'\ntimeout_seconds = 2") as site:
        site.sql(SCHEMA)
        yield site


def ask(site, **more):
    return site.api.call("ask", site.token, **{"question": "Who's there?", "database": "postgres", **more})


def environment(model):
    return {"ORRERY_ASK_URL": model.url, "ORRERY_ASK_MODEL": "m"} if model else {}


def shell(model, script):
    command = [os.environ["ORRERY"], ":memory:", "-qAt", "--keep-going"]
    return subprocess.run(command, input=SCHEMA + script, env=environment(model), capture_output=True, text=True, check=False)


def test_the_schema_is_sent_without_data_and_the_answer_is_repaired(site, model):
    model.will_say("SELECT nam FROM people", "<think>```no```</think>Here:\r\n```SQL\r\nSELECT name::int FROM people;\r\n```")
    # Running it would fail with an error that quotes the row.
    assert ask(site).body == {"sql": "SELECT name::int FROM people", "repaired": True, "model": "m"}
    request = model.requests[1]
    assert (request.path, request.headers["Authorization"]) == ("/v1/chat/completions", "Bearer the-key")
    schema, question, _, complaint = [it["content"] for it in json.loads(request.body)["messages"]]
    assert "people (id integer NOT NULL, name text /* given name */, mood mood /* 'glad', 'sad' */, PRIMARY KEY (id))" in schema
    assert question == "Who's there?" and 'column "nam" does not exist' in complaint
    assert b"secret" not in request.body


@pytest.mark.parametrize(
    "sql", ["DELETE FROM people", "SELECT 1; COMMIT; DROP VIEW few", "ANALYZE SELECT name::int FROM people", "SELECT $1::int", ""]
)
def test_what_is_no_query_is_given_up_after_one_repair(site, model, sql):
    model.will_say(*[sql] * 5)
    assert ask(site).body["error"]["detail"] == sql
    done = shell(model, "\\ask! anything\nSELECT count(*) FROM people LEFT JOIN few USING (id);")
    assert "not a valid query" in done.stderr and done.stdout == "1\n"
    assert len(model.requests) == 4 and not any(b"secret" in it.body for it in model.requests)


def test_an_answer_may_come_in_parts(site, model):
    parts = [{"type": "thinking", "text": "SELECT 2"}, {"type": "text", "text": "SELECT 1"}]
    model.replies = [(200, json.dumps({"choices": [{"message": {"content": parts}}]}).encode())]
    assert ask(site).body["sql"] == "SELECT 1"


def test_failures_of_the_endpoint(site, model):
    cut = b'{"choices": [{"finish_reason": "length", "message": {"content": "SELECT 1"}}]}'
    for reply in [(401, b'{"error": {"message": "wrong the-key"}}'), (200, b"<html>"), (200, cut), (200, b" " * (2 << 20))]:
        model.replies = [reply]
        failed = ask(site)
        assert failed.status == 502 and "detail" not in failed.body["error"]
    assert "wrong [key]" in site.log()
    model.answering.clear()
    silent = ask(site)
    model.answering.set()
    assert "did not answer" in silent.body["error"]["message"]
    assert ask(site, url=model.url).status == ask(site, question=" ").status == 400


def test_a_busy_endpoint_is_asked_again(site, model):
    model.will_say("SELECT 1")
    model.replies.insert(0, (429, b""))
    assert ask(site).status == 200 and len(model.requests) == 2


def test_without_an_endpoint_it_says_how_to_set_one(tmp_path):
    assert "ORRERY_ASK_URL" in shell(None, "\\ask who?").stderr
    with site_in(tmp_path) as site:
        assert "[ask]" in ask(site).body["error"]["hint"]


def test_a_script_runs_it_only_when_told_and_only_in_the_sandbox(model):
    model.will_say("SELECT 1\x1b", "SELECT 2", "SELECT pg_advisory_lock(1)")
    done = shell(model, "\\ask one's\n\\ask! two\n\\ask! lock\nINSERT INTO people VALUES (3) RETURNING id;\nBEGIN;\n\\ask four")
    assert done.stdout == "2\n3\n"
    assert all(it in done.stderr for it in ["SELECT 1;\nNot run", "25006", "inside a transaction"]), done.stderr


def test_a_large_schema_keeps_the_tables_that_the_question_names(model):
    columns = ", ".join(f"{'c' * 55}{n} int" for n in range(100))
    model.will_say("SELECT 1")
    shell(model, "".join(f"CREATE TABLE {it} ({columns});" for it in [*"abcdefghijk", "zebra"]) + "\n\\ask how many zebras?")
    body = model.requests[0].body
    assert b"CREATE TABLE zebra" in body and b"more, not shown" in body and len(body) < 64 << 10


def test_a_person_confirms(model, tmp_path):
    model.will_say("SELECT 111 * 2", "SELECT 111 * 3")
    master, slave = pty.openpty()
    variables = {**environment(model), "HOME": str(tmp_path), "TERM": "dumb"}
    with subprocess.Popen([os.environ["ORRERY"], ":memory:"], stdin=slave, stdout=slave, stderr=slave, env=variables):
        os.close(slave)
        screen = b""
        for prompt, typed in [(b"=> ", "\\ask a"), (b"[y/N] ", ""), (b"=> ", "\\ask b"), (b"[y/N] ", "y"), (b"=> ", "\\q")]:
            start = len(screen)
            while prompt not in screen[start:]:
                screen += os.read(master, 4096)
            os.write(master, f"{typed}\n".encode())
    os.close(master)
    assert b"333" in screen and b"222" not in screen
