"""The guide's recipes in a Django site. This module is also the site's URL configuration."""

from __future__ import annotations

import asyncio
import importlib.util
import re
import sys
import tempfile
import unittest
from pathlib import Path
from typing import Any

from celery import VERSION, Celery

import fairlead.celery

GUIDE = Path(__file__).resolve().parents[3] / "docs/develop/celery.md"

app = fairlead.celery.install(Celery(broker="memory://"))
urlpatterns: list[Any] = []


def guide_middleware(get_response: Any) -> Any:
    (source,) = re.findall(
        r"(?s)from asgiref[^`]*?def tenant_middleware.*?(?=```)", GUIDE.read_text()
    )
    scope: dict[str, Any] = {"fairlead": fairlead}
    exec(source, scope)
    return scope["tenant_middleware"](get_response)


def take_tenant() -> Any:
    """Remove the oldest task from the broker, and return its tenant."""
    with app.connection() as connection:
        message = connection.default_channel.basic_get("celery", no_ack=True)
    return message.headers["fairlead_tenant"]


def sync_view(request: Any) -> Any:
    """Send a task, and respond with its tenant."""
    from django.http import HttpResponse

    app.send_task("export")
    return HttpResponse(take_tenant())


async def async_view(request: Any) -> Any:
    return sync_view(request)


async def querying_view(request: Any) -> Any:
    from django.contrib.auth.models import User

    users = User.objects.values_list("username", flat=True)
    with fairlead.celery.tenant(lambda: users.filter(pk=request.user.pk).first()):
        return sync_view(request)


async def token_view(request: Any) -> Any:
    """Authenticate inside the view, as Django REST framework does."""
    from django.contrib.auth.models import User

    request.user = User(username="hooli")
    return sync_view(request)


def public_view(request: Any) -> Any:
    from django.http import HttpResponse

    return HttpResponse("Welcome")


def set_up_site(database: Path) -> None:
    import django
    from django.apps import AppConfig
    from django.conf import settings
    from django.contrib.auth import get_user_model
    from django.core.management import call_command
    from django.urls import path

    contrib = [f"django.contrib.{name}" for name in ("auth", "contenttypes", "sessions")]
    shop = AppConfig(__name__, sys.modules[__name__])
    shop.label = "shop"

    settings.configure(
        SECRET_KEY="test",
        ALLOWED_HOSTS=["*"],
        ROOT_URLCONF=__name__,
        DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": database}},
        INSTALLED_APPS=[*contrib, shop],
        MIDDLEWARE=[
            "django.contrib.sessions.middleware.SessionMiddleware",
            "django.contrib.auth.middleware.AuthenticationMiddleware",
            f"{__name__}.guide_middleware",
        ],
    )
    django.setup()
    call_command("migrate", verbosity=0)

    get_user_model().organization_id = property(lambda user: user.username)
    for view in sync_view, async_view, querying_view, token_view, public_view:
        urlpatterns.append(path(view.__name__, view))


def setUpModule() -> None:
    if not importlib.util.find_spec("django"):
        print("skipped: Django is not installed")  # for the Go test that runs this file
        raise unittest.SkipTest("Django is not installed")

    directory = tempfile.TemporaryDirectory()
    unittest.addModuleCleanup(directory.cleanup)
    set_up_site(Path(directory.name, "site.db"))


class Middleware(unittest.TestCase):
    def test_every_kind_of_view_sends_for_its_tenant(self) -> None:
        from django.contrib.auth.models import User
        from django.core.exceptions import SynchronousOnlyOperation
        from django.test import AsyncClient, Client

        for user in "acme", "globex", None:
            wsgi, asgi = Client(), AsyncClient()
            if user:
                wsgi.force_login(User.objects.create(username=user))
                asgi.cookies = wsgi.cookies

            for view in "/sync_view", "/async_view", "/token_view":
                expected = "hooli" if view == "/token_view" else user or "system"
                with self.subTest(view, user=user):
                    self.assertEqual(wsgi.get(view).content.decode(), expected)
                    self.assertEqual(asyncio.run(asgi.get(view)).content.decode(), expected)

            with self.subTest("a public page can be cached", user=user):
                self.assertNotIn("Vary", wsgi.get("/public_view"))
                self.assertNotIn("Vary", asyncio.run(asgi.get("/public_view")))

        # On another thread, the query could reach another tenant's schema or database.
        with self.assertLogs("django.request"), self.assertRaises(SynchronousOnlyOperation):
            wsgi.get("/querying_view")


class OnCommit(unittest.TestCase):
    @unittest.skipIf(VERSION < (5, 4), "Celery has delay_on_commit from 5.4")
    def test_the_tenant_is_chosen_at_the_call(self) -> None:
        from django.db import transaction

        task_class = "celery.contrib.django.task:DjangoTask"
        shop = Celery(broker="memory://", task_cls=task_class, set_as_current=False)
        fairlead.celery.install(shop)

        @shop.task(shared=False)
        def export(task: int) -> None:
            pass

        with fairlead.celery.tenant("staff"), transaction.atomic():
            with fairlead.celery.tenant("acme"):
                export.delay_on_commit(task=1)
            with fairlead.celery.tenant("globex"):
                export.apply_async_on_commit([2])
            export.delay_on_commit(3)
        self.assertEqual([take_tenant() for _ in range(3)], ["acme", "globex", "staff"])


def create_records() -> None:
    """Give order 1 to organization 41, and order 2 with invoice 17 to organization 42."""
    from django.db import connection, models

    class Order(models.Model):
        organization_id = models.IntegerField()

    class Invoice(models.Model):
        order = models.ForeignKey(Order, models.CASCADE)

    with connection.schema_editor() as editor:
        editor.create_model(Order)
        editor.create_model(Invoice)

    Order.objects.create(pk=1, organization_id=41)
    Invoice.objects.create(pk=17, order=Order.objects.create(pk=2, organization_id=42))


class OwnerLookup(unittest.TestCase):
    def test_a_task_belongs_to_the_owner_of_its_record(self) -> None:
        from asgiref.sync import sync_to_async

        create_records()
        shop = Celery(broker="memory://", set_as_current=False)
        (source,) = re.findall(r"from django\.apps import[^`]*", GUIDE.read_text())
        exec(source, {"fairlead": fairlead, "app": shop})

        @shop.task(name="shop.tasks.ship_order")
        def ship_order(order_id: int) -> None:
            pass

        @shop.task(name="shop.tasks.send_invoice")
        def send_invoice(invoice_id: int) -> None:
            pass

        @shop.task
        def unlisted(record_id: int) -> None:
            pass

        for name, send, owner in (
            ("a field", lambda: ship_order.delay(1), "41"),
            ("a relation", lambda: send_invoice.delay(17), "42"),
            ("a keyword", lambda: send_invoice.delay(invoice_id=17), "42"),
            ("by name", lambda: shop.send_task(send_invoice.name, [17]), "42"),
            ("async", lambda: asyncio.run(sync_to_async(send_invoice.delay)(17)), "42"),
            ("no arguments", lambda: shop.send_task(send_invoice.name), None),
            ("a deleted record", lambda: send_invoice.delay(18), None),
            ("an unlisted task", lambda: unlisted.delay(17), None),
            ("an unknown task", lambda: shop.send_task("unknown", [17]), None),
        ):
            with self.subTest(name):
                send()
                self.assertEqual(take_tenant(), owner or "system")

                with fairlead.celery.tenant("staff"):
                    send()
                self.assertEqual(take_tenant(), owner or "staff")
