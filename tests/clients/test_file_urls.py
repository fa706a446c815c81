"""URLs as files: objects of a bucket, and what a web server has."""

import secrets
import threading

import psycopg
import pytest
from bucket import Answer, Archiver, refusal, site_in

WIDE = "SELECT n, n % 7 AS kind, sha512(n::text::bytea) AS noise FROM generate_series(1, 60000) n"


@pytest.fixture
def site(tmp_path):
    with site_in(tmp_path) as made:
        yield made


def shell(site, *statements):
    return site.orrery(":memory:", "-qAt", *[word for sql in statements for word in ("-c", sql)])


def test_parquet_is_read_by_ranges(site):
    shell(site, f"COPY ({WIDE}) TO 's3://backups/t.parquet' (ROW_GROUP_SIZE 10000)")
    size = len(site.bucket.objects["t.parquet"])
    for url in ("s3://backups/t.parquet", f"{site.bucket.url}/backups/t.parquet?signature=a/b=c/d"):
        site.bucket.sent_bytes = site.bucket.request_count = 0
        assert shell(site, f"SELECT sum(kind) FROM read_parquet('{url}')") == "179997"
        assert site.bucket.sent_bytes < size / 10 and site.bucket.request_count < 12
        site.bucket.sent_bytes = 0
        assert shell(site, f"SELECT noise = sha512('25000') FROM read_parquet('{url}') WHERE n = 25000") == "t"
        assert site.bucket.sent_bytes < size / 4


def test_patterns_partitions_and_copy(site):
    years = range(2020, 2025)
    writes = [f"COPY (SELECT {year} AS a, 'é' AS b) TO 's3://backups/t/year={year}/p.csv' (FORMAT csv, HEADER)" for year in years]
    shell(site, *writes)
    site.bucket.objects |= {"t/year=2020/.p.csv": b"a,b\n1,hidden\n", "t/_SUCCESS": b"", "other.csv": b"a\n1\n"}
    assert shell(site, "SELECT count(*), sum(year - a), min(b) FROM 's3://backups/t/**/*.csv'") == "5|0|é"
    load = "COPY t FROM 's3://backups/t/year=2021/p.csv' (FORMAT csv, HEADER)"
    assert shell(site, "CREATE TABLE t (a int, b text)", load, "TABLE t") == "2021|é"
    for sql, code in [
        ("SELECT * FROM 's3://backups/t/*.csv'", "58P01"),
        ("SELECT * FROM 's3://backups/absent.csv'", "58P01"),
        ("SELECT * FROM read_csv('s3://backups/t/')", "42809"),
        ("COPY (SELECT * FROM 's3://backups/other.csv') TO 's3://backups/other.csv'", "55006"),
        (f"COPY (SELECT 1) TO '{site.bucket.url}/backups/a'", "0A000"),
    ]:
        assert code in shell(site, sql), sql


def test_a_name_is_neither_a_pattern_nor_hidden_by_a_query(site):
    site.bucket.objects |= {"r[1].csv": b"a\n1\n", "r1.csv": b"a\n100\n"}
    assert shell(site, "SELECT sum(a) FROM 's3://backups/r[1].csv'") == "1"
    assert shell(site, f"SELECT sum(r1.a) FROM '{site.bucket.url}/backups/r1.csv?signature=a/b.c'") == "100"


@pytest.mark.slow
def test_a_large_object_appears_whole_or_not_at_all(site):
    rows = "SELECT repeat('x', 9999) || 1 / (4001 - n) FROM generate_series(1, {}) n"
    shell(site, f"COPY ({rows.format(4000)}) TO 's3://backups/large'")
    whole = site.bucket.objects["large"]
    assert len(whole) == 4000 * 10001
    assert "22012" in shell(site, f"COPY ({rows.format(4001)}) TO 's3://backups/large'")
    assert site.bucket.objects["large"] is whole and not site.bucket.uploads


@pytest.mark.slow
def test_a_failed_request_is_neither_damage_nor_the_end(site):
    shell(site, f"COPY ({WIDE}) TO 's3://backups/t.parquet'", f"COPY ({WIDE}) TO 's3://backups/t.csv' (FORMAT csv, HEADER)")

    def is_in_the_middle(asked):
        start = int((asked.headers["Range"] or "bytes=0-").removeprefix("bytes=").split("-")[0])
        return 0 < start < len(site.bucket.objects[asked.key]) - (64 << 10)

    site.bucket.fault = lambda asked: refusal(403, "AccessDenied") if is_in_the_middle(asked) else None
    for name in ("t.parquet", "t.csv"):
        said = shell(site, f"SELECT count(noise) FROM 's3://backups/{name}'")
        assert "58030" in said and "AccessDenied" in said

    def replace(asked):
        if is_in_the_middle(asked):
            site.bucket.objects[asked.key] += secrets.token_bytes(1)

    site.bucket.fault = replace
    for url in ("s3://backups/t.csv", f"{site.bucket.url}/backups/t.csv"):
        assert "has changed while it was read" in shell(site, f"SELECT count(noise) FROM '{url}'")


def test_a_cut_response_is_asked_for_again(site):
    site.bucket.objects["t.csv"] = b"a\n" + b"1\n" * 1000
    cuts = [Answer(206, site.bucket.objects["t.csv"], {"Content-Range": "bytes 0-2001/2002"}, cut_at=100)]
    site.bucket.fault = lambda asked: cuts.pop() if cuts and asked.headers["Range"] == "bytes=0-2001" else None
    assert (shell(site, f"SELECT sum(a) FROM '{site.bucket.url}/backups/t.csv'"), cuts) == ("1000", [])


def test_a_first_request_that_fails_is_repeated(site):
    whole = b"a\n" + b"1\n" * 1000
    failures = [Answer(200, whole, cut_at=100), Answer(500)]
    site.bucket.fault = lambda _: failures.pop() if failures else Answer(200, whole)
    assert shell(site, f"SELECT sum(a) FROM '{site.bucket.url}/t.csv'") == "1000"


def test_a_timeout_does_not_wait_for_a_request(site):
    site.bucket.objects["t.csv"] = b"a\n1\n"
    released = threading.Event()
    site.bucket.fault = lambda asked: None if asked.method == "HEAD" or asked.headers["Range"] == "bytes=0-0" else released.wait() and None
    try:
        for sql in ["TABLE 's3://backups/t.csv'", f"TABLE '{site.bucket.url}/backups/t.csv'", "COPY (SELECT 1) TO 's3://backups/u'"]:
            assert "57014" in shell(site, "SET statement_timeout = 300", sql.replace("TABLE", "SELECT * FROM"))
    finally:
        released.set()


@pytest.mark.slow
def test_a_timeout_does_not_wait_for_the_removal_of_its_parts(site):
    methods = []

    def stall(asked):
        if "uploadId" in asked.query:
            methods.append(asked.method)
            return Answer(503, delay_seconds=8)

    site.bucket.fault = stall
    large = "COPY (SELECT repeat('x', 9999) FROM generate_series(1, 2000)) TO 's3://backups/u'"
    assert "57014" in shell(site, "SET statement_timeout = 5000", large)
    assert methods == ["PUT", "DELETE"], "the removal is asked for, but not repeated until its time is over"


def test_a_signature_is_not_shown(site):
    site.bucket.objects["t.csv"] = b"a\n1\n"
    url = f"{site.bucket.url}/backups/t.csv"
    assert shell(site, f"SELECT filename FROM read_csv('{url}?signature=secret', filename => true)") == url
    assert shell(site, f"SELECT filename FROM read_csv('{url.replace('//', '//ann:secret@')}', filename => true)") == url
    said = shell(site, f"SELECT * FROM\nread_parquet('{url}?signature=' ||\n'secret')").splitlines()[0]
    assert url in said and "secret" not in said


def test_a_pattern_lists_no_deeper_than_it_can_match(site):
    site.bucket.objects |= {"d/a.csv": b"a\n1\n", "d/deep//b.csv": b"a\n2\n"}
    assert shell(site, "SELECT sum(a) FROM 's3://backups/d/*.csv'") == "1"


def test_a_web_server_without_ranges(site):
    site.bucket.fault = lambda _: Answer(200, b"a,b\n1,x\n2,y\n")
    assert shell(site, f"SELECT sum(a) FROM '{site.bucket.url}/t.csv'") == "3"


def test_a_server_opens_only_what_its_operator_has_listed(site):
    site.bucket.objects = {"open/a.csv": b"a\n1\n", "opened.csv": b"a\n2\n"}
    web = f"{site.bucket.url}/backups"
    site.bucket.fault = lambda asked: Answer(302, headers={"Location": f"{web}/opened.csv"}) if asked.key == "open/moved.csv" else None
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="file_urls"):
        Archiver(site, data="closed").sql("SELECT a FROM 's3://backups/open/a.csv'")
    site.archive = "archive"
    server = Archiver(site, "--file-url", "s3://backups/open", "--file-url", f"{web}/open/")
    assert server.sql("SELECT a FROM 's3://backups/open/*.csv'") == server.sql(f"SELECT a FROM '{web}/open/a.csv'") == 1
    server.sql("CREATE ROLE ann", "CREATE TABLE t (a text)", "GRANT ALL ON t TO ann", "COPY t TO 's3://backups/open/t'")
    for sql in [
        "SELECT a FROM 's3://backups/opened.csv'",
        "SELECT a FROM 's3://backups/open*.csv'",
        f"SELECT a FROM '{web}/open/../opened.csv'",
        "COPY t TO 's3://backups/site/manifest'",
        "COPY t FROM 's3://backups/opened.csv'",
        "SET ROLE ann; SELECT a FROM 's3://backups/open/a.csv'",
        "SET ROLE ann; COPY t TO 's3://backups/open/t'",
        "SET orrery.sandbox = no_files; COPY t FROM 's3://backups/open/t'",
    ]:
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            server.sql(sql)
    with pytest.raises(psycopg.errors.IoError, match="file_urls"):
        server.sql(f"SELECT a FROM '{web}/open/moved.csv'")
