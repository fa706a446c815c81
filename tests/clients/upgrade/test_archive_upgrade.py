"""This program restores and continues the archive that release 0.1.0 has written into a bucket."""

import os

import pytest
from bucket import Archiver, site_in

SUM = "SELECT sum(n) FROM t"


@pytest.mark.parametrize("ending", [Archiver.stop, Archiver.kill])
def test_an_archive_of_the_release_is_restored_and_continued(tmp_path, monkeypatch, ending):
    with site_in(tmp_path) as site:
        with monkeypatch.context() as released:
            released.setenv("ORRERY", os.environ["ORRERY_RELEASED"])
            old = Archiver(site)
        old.sql("CREATE TABLE t (n int)", "INSERT INTO t VALUES (1)")
        old.wait()
        between = old.now()
        old.sql("INSERT INTO t VALUES (10)")
        old.wait()
        ending(old)
        assert site.restored(SUM) == "11"
        new = Archiver(site)
        new.sql("INSERT INTO t VALUES (100)")
        new.wait()
        new.stop()
        assert (site.restored(SUM), site.restored(SUM, "--to", between)) == ("111", "1")
