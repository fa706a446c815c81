"""A renewed certificate is served without a reload."""

import shutil

import psycopg
import pytest
from harness import make_certificate
from nodes import until
from sites import site_in


def test_a_certificate_and_its_key_arrive_one_after_the_other(tmp_path):
    (renewed := tmp_path / "renewed").mkdir()
    make_certificate(renewed)
    with site_in(tmp_path) as site:
        site.sql("CREATE USER ann PASSWORD 'secret'")
        old = shutil.copy(site.certificate, tmp_path / "old.pem")

        def connect(authority):
            site.remote("postgres", "ann", "secret", sslmode="verify-full", sslrootcert=authority, channel_binding="require").close()

        site.configure("rules = ['host all all all reject']")
        shutil.copy(renewed / "certificate.pem", tmp_path)
        until(lambda: "the old ones hold" in site.log())
        connect(old)
        shutil.copy(renewed / "key.pem", tmp_path)
        until(lambda: "read the changed files of TLS" in site.log())
        connect(site.certificate)
        with pytest.raises(psycopg.OperationalError, match="certificate verify failed"):
            connect(old)
