"""Carries the adapter into a pool's process that is spawned instead of forked, as on macOS.

Such a process runs its tasks in an unpickled copy of the application. The adapter's classes cannot
be pickled, so the copy starts with Celery's own, and the adapter is installed in it again.

Unpickling imports none of the application's modules. Celery does that later, once it has set up
the path and Django, and has arranged for their tasks to belong to the copy.
"""

from __future__ import annotations

import dataclasses
import functools
import inspect
import sys
import traceback
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from types import FunctionType, MethodType
from typing import Any
from weakref import WeakValueDictionary

from celery.app import app_or_default
from celery.exceptions import ImproperlyConfigured
from celery.utils.imports import import_from_cwd

from ._arguments import ArgumentRule
from ._parents import Link
from ._settings import ATTRIBUTE, Rule, Settings

Hook = Callable[[Any, Settings], None]

# Processes know an installation by a name, and by its number among those of that name.
_counts: Counter[str] = Counter()
_installations: WeakValueDictionary[tuple[str, int], Settings] = WeakValueDictionary()


def make_picklable(settings: Settings, hook: Hook) -> None:
    """Call it before `hook` replaces the application's classes."""
    app, rule = settings.app, settings.rule
    if rule is not None and type(rule) not in (ArgumentRule, RuleReference):
        rule = RuleReference(settings)

    def reduce(_protocol: int) -> tuple[Any, ...]:
        portable = dataclasses.replace(settings, app=None, rule=rule, reports=None)
        link = settings.reports.link(app) if settings.reports else None
        return _rebuild, (*app.__reduce__(), portable, hook, link)

    keys, classes = app.__reduce_keys__, {"amqp": app.amqp_cls, "control": app.control_cls}
    app.__reduce_keys__ = lambda: {**keys(), **classes}
    app.__reduce_ex__ = reduce


def _rebuild(
    create: Callable[..., Any], args: Any, portable: Settings, hook: Hook, link: Link | None
) -> Any:
    app = create(*args)
    if not hasattr(app, ATTRIBUTE):  # a subclass may install the adapter in its constructor
        hook(app, dataclasses.replace(portable, app=app))
    if link:
        link.attach()
    return app


class RuleReference:
    """Stands in for a rule in another process, because a lambda or a closure cannot be pickled."""

    def __init__(self, settings: Settings) -> None:
        # Reading an attribute, as isinstance does too, would resolve a lazy proxy too early.
        rule = settings.rule
        self._defined_in, self._name = "", str(type(rule))
        if type(rule) in (FunctionType, MethodType):
            self._defined_in = getattr(rule, "__module__", "")
            self._name = getattr(rule, "__qualname__", self._name)

        self._is_global = getattr(sys.modules.get(self._defined_in), self._name, None) is rule
        self._installed_in = _importing_module()

        name = f"{settings.app.main} {self._installed_in} {self._defined_in} {self._name}"
        name = name.replace("__mp_main__", "__main__")  # a spawned process renames the main script
        _counts[name] += 1
        self._key = name, _counts[name]
        _installations[self._key] = settings

    def __call__(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> object:
        return self._rule(task, args, kwargs)

    @functools.cached_property
    def _rule(self) -> Rule:
        current = app_or_default()
        try:
            return self._import()
        finally:
            current.set_current()  # an application that a module creates becomes the current one

    def _import(self) -> Rule:
        if self._is_global:
            function: Rule = getattr(import_from_cwd(self._defined_in), self._name)
            return function

        import_from_cwd(self._installed_in)
        if (original := _installations.get(self._key)) and original.rule is not None:
            return original.rule

        raise ImproperlyConfigured(
            f"this spawned process has no tenant rule, because importing {self._installed_in} does "
            "not call fairlead.celery.install: define the rule with def, at a module's top level"
        )


def _importing_module() -> str:
    """Return the module whose top level has made this call, perhaps through a factory."""
    for frame, _ in traceback.walk_stack(inspect.currentframe()):
        if frame.f_code.co_name == "<module>" and "__name__" in frame.f_globals:
            return str(frame.f_globals["__name__"])
    return "__main__"
