"""The line with the engine is all that is Orrery's."""

from pathlib import Path

BASE_DIR = Path(__file__).parents[1]

DATABASES = {"default": {"ENGINE": "orrerydb.django", "NAME": BASE_DIR / "guestbook.orrery"}}

ALLOWED_HOSTS = ["127.0.0.1", "localhost"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "guestbook"]
ROOT_URLCONF = "guestbook.urls"
SECRET_KEY = "only for this example"
