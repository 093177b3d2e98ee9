from django.db import models


class Invoice(models.Model):
    tenant = models.TextField()
    number = models.BigIntegerField()
    export = models.TextField(default="")

    class Meta:
        unique_together = [("tenant", "number")]
