"""django-oidc-provider 0.8.0 gave tokens to every request that read an authorization code before its deletion. 0.8.1 locks the code."""

from datetime import datetime, timezone

from .django_project import AUTH_APPS, DRIVER, apply_migrations, closing_connections, configure_django

SOURCE = "https://github.com/juanifioren/django-oidc-provider/pull/411"
DEPENDENCIES = ["Django==4.2.30", DRIVER, "pyjwkest==1.4.4"]
RACY = ["django-oidc-provider==0.8.0", *DEPENDENCIES]
FIXED = ["django-oidc-provider==0.8.1", *DEPENDENCIES]

CREDENTIALS = {"client_id": "shop", "client_secret": "only for tests"}
REDIRECT_URI = "https://shop.example/callback"
CODE = "c0de"


def configure(url: str) -> None:
    configure_django(url, INSTALLED_APPS=[*AUTH_APPS, "oidc_provider"])


def migrate() -> None:
    apply_migrations()


@closing_connections()
def setup() -> None:
    from django.contrib.auth.models import User
    from oidc_provider.models import Client, Code

    # Django deletes the codes and tokens with their client.
    Client.objects.all().delete()
    user, _ = User.objects.get_or_create(username="ann")
    client = Client.objects.create(name="Shop", jwt_alg="HS256", redirect_uris=[REDIRECT_URI], **CREDENTIALS)
    Code.objects.create(user=user, client=client, code=CODE, scope=["email"], expires_at=datetime(2100, 1, 1, tzinfo=timezone.utc))


@closing_connections()
def exchange_code():
    from django.test import RequestFactory
    from oidc_provider.views import TokenView

    form = {"grant_type": "authorization_code", "code": CODE, "redirect_uri": REDIRECT_URI, **CREDENTIALS}
    return TokenView.as_view()(RequestFactory().post("/token", form)).status_code


CLIENTS = [exchange_code, exchange_code]


@closing_connections()
def invariant(results) -> None:
    from oidc_provider.models import Token

    statuses = [result.value for result in results]
    tokens = Token.objects.count()
    assert tokens == statuses.count(200) == min(1, len(results)), f"one code gave {tokens} tokens, with the statuses {statuses}"
