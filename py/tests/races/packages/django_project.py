"""The minimal Django project in which the packages run."""

from contextlib import contextmanager

from psycopg.conninfo import conninfo_to_dict

DRIVER = "psycopg[binary]==3.3.11"
AUTH_APPS = ["django.contrib.contenttypes", "django.contrib.auth"]


def configure_django(url, **extra_settings):
    import django
    from django.conf import settings

    # Django passes its OPTIONS on to psycopg, so they can hold everything but the name of the database.
    options = conninfo_to_dict(url)
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": options.pop("dbname"), "OPTIONS": options}
    settings.configure(
        DATABASES={"default": database},
        DEFAULT_AUTO_FIELD="django.db.models.AutoField",
        SECRET_KEY="only for tests",
        USE_TZ=True,
        TIME_ZONE="UTC",
        **extra_settings,
    )
    django.setup()


@contextmanager
def closing_connections():
    """Closes the thread's connection at the end, as Django does after a request. It also works as a decorator."""
    from django.db import connections

    try:
        yield
    finally:
        connections.close_all()


@closing_connections()
def apply_migrations():
    from django.core.management import call_command

    call_command("migrate", verbosity=0)
