"""The guide's middleware in a Django site. This module is also the site's URL configuration."""

from __future__ import annotations

import asyncio
import importlib.util
import re
import tempfile
import unittest
from pathlib import Path
from typing import Any

from celery import Celery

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


def sync_view(request: Any) -> Any:
    """Send a task, and respond with its tenant."""
    from django.http import HttpResponse

    app.send_task("export")
    with app.connection() as connection:
        message = connection.default_channel.basic_get("celery", no_ack=True)
    return HttpResponse(message.headers["fairlead_tenant"])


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
    from django.conf import settings
    from django.contrib.auth import get_user_model
    from django.core.management import call_command
    from django.urls import path

    settings.configure(
        SECRET_KEY="test",
        ALLOWED_HOSTS=["*"],
        ROOT_URLCONF=__name__,
        DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": database}},
        INSTALLED_APPS=[f"django.contrib.{name}" for name in ("auth", "contenttypes", "sessions")],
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


class Middleware(unittest.TestCase):
    def setUp(self) -> None:
        if not importlib.util.find_spec("django"):
            print("skipped: Django is not installed")  # for the Go test that runs this file
            self.skipTest("Django is not installed")

        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        set_up_site(Path(directory.name, "site.db"))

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
