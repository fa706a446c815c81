"""Where the DDL of SQLAlchemy's dialect for PostgreSQL does not fit."""

from typing import Any

from sqlalchemy.dialects.postgresql.base import PGDDLCompiler


class OrreryDDLCompiler(PGDDLCompiler):
    def visit_create_index(self, create: Any, *arguments: Any, **options: Any) -> Any:
        _inherit_options(create.element)
        return super().visit_create_index(create, *arguments, **options)

    def visit_create_table(self, create: Any, **options: Any) -> Any:
        for item in (create.element, *create.element.constraints):
            _inherit_options(item)
        return super().visit_create_table(create, **options)

    def visit_add_constraint(self, create: Any, **options: Any) -> Any:
        _inherit_options(create.element)
        return super().visit_add_constraint(create, **options)

    def visit_computed_column(self, generated: Any, **options: Any) -> Any:
        if generated.persisted is not None:
            return super().visit_computed_column(generated, **options)
        # Without the warning that PostgreSQL 18 has another default.
        return f"GENERATED ALWAYS AS ({self.sql_compiler.process(generated.sqltext, include_table=False, literal_binds=True)}) STORED"


def _inherit_options(item: Any) -> None:
    """The base class reads only `postgresql_where` and the like; `orrery_where` means the same."""
    given = dict(item.dialect_kwargs.items())
    for name, value in given.items():
        inherited = name.replace("orrery_", "postgresql_", 1)
        if inherited not in given:
            item.dialect_kwargs[inherited] = value
