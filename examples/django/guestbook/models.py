"""A guest, with a counter that all workers write to."""

from django.db import models


class Guest(models.Model):
    name = models.TextField(unique=True)
    visits = models.PositiveIntegerField(default=0)
    details = models.JSONField(default=dict)
