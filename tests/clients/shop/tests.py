from django.contrib.auth.models import User
from django.db import IntegrityError, transaction
from django.db.models import F, Sum
from django.test import TestCase, TransactionTestCase

from .models import Order


class Queries(TestCase):
    def test_orders(self) -> None:
        ann = User.objects.create(username="Ann")
        Order.objects.bulk_create(Order(buyer=ann, total=n, facts={"n": n}, tags=[f"t{n % 2}"]) for n in range(6))
        self.assertEqual(Order.objects.filter(facts__n__gt=1, tags__contains=["t1"]).update(total=F("total") * 2), 2)
        with self.assertRaisesMessage(IntegrityError, "not_negative"), transaction.atomic():
            Order.objects.update(total=-1)
        self.assertEqual(User.objects.annotate(spent=Sum("order__total")).get(username__iexact="ann").spent, 23)
        self.assertEqual([order.total for order in Order.objects.order_by("id").iterator(chunk_size=4)], [0, 1, 2, 6, 4, 10])


class Commits(TransactionTestCase):
    reset_sequences = True

    def test_a_foreign_key_is_checked_at_commit(self) -> None:
        with self.assertRaises(IntegrityError), transaction.atomic():
            order = Order.objects.create(buyer_id=99, total=1)
        self.assertEqual((order.id, Order.objects.count()), (1, 0))
