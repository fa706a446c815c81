"""The dialect for SQLAlchemy 2: `create_engine("orrery:///shop.orrery")`, or `create_async_engine` with the same URL."""

import importlib
import importlib.util

from .dialect import OrreryAsyncDialect, OrreryDialect

# Alembic has no entry points: it finds the migrations of a dialect only among the classes that exist.
if importlib.util.find_spec("alembic") is not None:
    importlib.import_module(".migrations", __name__)

__all__ = ["OrreryAsyncDialect", "OrreryDialect"]
