"""Tells Alembic to migrate Orrery as it does PostgreSQL."""

from alembic.ddl import base, postgresql
from sqlalchemy.ext.compiler import compiles


class OrreryImpl(postgresql.PostgresqlImpl):
    __dialect__ = "orrery"


# Alembic registers these under the name of a dialect, so a subclass does not inherit them.
compiles(base.RenameTable, "orrery")(postgresql.visit_rename_table)
compiles(postgresql.PostgresqlColumnType, "orrery")(postgresql.visit_column_type)
compiles(base.ColumnComment, "orrery")(postgresql.visit_column_comment)
compiles(base.IdentityColumnDefault, "orrery")(postgresql.visit_identity_column)
