"""Tryton, a framework for business software, which looks in the catalog for what the database can do."""

from pathlib import Path

from harness import Connection
from home import Home, url

SEARCH = """
import os
from trytond import config
config.update_etc("trytond.conf")
from trytond.pool import Pool
from trytond.transaction import Transaction

pool = Pool(os.environ["PGDATABASE"])
pool.init()
with Transaction().start(pool.database_name, 0):
    User = pool.get("res.user")
    User.create([{"name": "Émile", "login": "first"}, {"name": "Emma", "login": "second"}])
    print(*[user.name for user in User.search([("name", "ilike", "emil%")])])
"""


def test_tryton(tmp_path: Path, database: str, connection: Connection) -> None:
    connection.execute("CREATE EXTENSION unaccent; CREATE EXTENSION pg_trgm")
    home = Home(tmp_path)
    home.write("trytond.conf", f"[database]\nuri = {url('postgresql').removesuffix(database)}\n")
    home.write("password", "only for this test")
    # The empty line answers its question for an email address.
    home.run("TRYTONPASSFILE=password", "trytond-admin", "--config=trytond.conf", f"--database={database}", "--all", given="\n")
    assert home.run("python", given=SEARCH) == "Émile\n"
