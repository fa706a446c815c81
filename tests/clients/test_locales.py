"""The locales of a server's databases."""

from sites import site_in

RULES = "SELECT lower('É') || ('a' < 'B')"


def rules(site, database):
    with site.local(database) as connection:
        return connection.execute(RULES).fetchone()[0]


def test_each_database_keeps_its_locale(tmp_path):
    with site_in(tmp_path, "options = 'locale=C.UTF-8'") as site:
        site.sql(
            "CREATE DATABASE usual",
            "CREATE DATABASE english TEMPLATE template0 LOCALE 'en_US.UTF-8'",
            "CREATE DATABASE plain TEMPLATE template0 LOCALE 'C'",
        )
        for template in ("english", "plain"):
            site.sql("CREATE TABLE t (name text)", database=template)
        site.sql("CREATE DATABASE copied TEMPLATE english")
        # Earlier releases took C.UTF-8 for C, so their scripts name it for such a template.
        site.sql("CREATE DATABASE still_plain TEMPLATE plain LOCALE 'C.UTF-8'")
        site.stop()
        site.configure("")
        site.start()
        expected = {"usual": "éfalse", "english": "étrue", "copied": "étrue", "plain": "Éfalse", "still_plain": "Éfalse"}
        assert {name: rules(site, name) for name in expected} == expected
