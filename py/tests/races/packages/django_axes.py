"""django-axes 5.21.0 counted failed logins in Python, so concurrent failures were lost. 5.22.0 increments the count in SQL."""

import logging

from .django_project import AUTH_APPS, DRIVER, apply_migrations, closing_connections, configure_django

SOURCE = "https://github.com/jazzband/django-axes/pull/777"
# Both versions import pkg_resources, which comes with this version of setuptools.
DEPENDENCIES = ["Django==4.2.30", DRIVER, "django-ipware==3.0.7", "setuptools==79.0.1"]
RACY = ["django-axes==5.21.0", *DEPENDENCIES]
FIXED = ["django-axes==5.22.0", *DEPENDENCIES]


def configure(url: str) -> None:
    # Axes logs a warning for each failed login.
    logging.getLogger("axes").setLevel(logging.ERROR)
    configure_django(
        url,
        INSTALLED_APPS=[*AUTH_APPS, "axes"],
        AUTHENTICATION_BACKENDS=["axes.backends.AxesBackend", "django.contrib.auth.backends.ModelBackend"],
        # The default hasher would take most of a run's time.
        PASSWORD_HASHERS=["django.contrib.auth.hashers.MD5PasswordHasher"],
        AXES_FAILURE_LIMIT=10,
    )


def migrate() -> None:
    apply_migrations()


@closing_connections()
def setup() -> None:
    from axes.models import AccessAttempt

    AccessAttempt.objects.all().delete()
    # The first failure creates the row that the clients update.
    fail_to_log_in()


@closing_connections()
def fail_to_log_in():
    from django.contrib.auth import authenticate
    from django.test import RequestFactory

    assert authenticate(RequestFactory().post("/login"), username="ann", password="mistyped") is None


CLIENTS = [fail_to_log_in, fail_to_log_in]


@closing_connections()
def invariant(results) -> None:
    from axes.models import AccessAttempt

    counted = AccessAttempt.objects.get().failures_since_start
    failures = 1 + sum(result.error is None for result in results)
    assert counted == failures, f"{counted} of {failures} failed logins were counted"
