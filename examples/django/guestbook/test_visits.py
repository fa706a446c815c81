"""`python manage.py test` runs these on a file of their own."""

from django.db import IntegrityError
from django.test import TestCase, TransactionTestCase

from .models import Guest


class Visits(TestCase):
    def test_visits_add_up(self) -> None:
        self.client.post("/ada", {"city": "London"})
        assert self.client.post("/ada").json() == {"visits": 2}
        assert Guest.objects.get(details__city="London").name == "ada"


class Names(TransactionTestCase):
    def test_a_name_is_unique(self) -> None:
        Guest.objects.create(name="ada")
        with self.assertRaises(IntegrityError):
            Guest.objects.create(name="ada")
