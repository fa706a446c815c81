from django.contrib.postgres.fields import ArrayField
from django.db import models


class Order(models.Model):
    buyer = models.ForeignKey("auth.User", models.CASCADE)
    total = models.DecimalField(max_digits=8, decimal_places=2)
    placed = models.DateTimeField(auto_now_add=True)
    facts = models.JSONField(default=dict)
    tags = ArrayField(models.CharField(max_length=9), default=list)

    class Meta:
        constraints = [models.CheckConstraint(condition=models.Q(total__gte=0), name="not_negative")]
