"""Prints the public API of the limitd package on the path, one fact per line. A later release must keep every line."""

import importlib
import inspect
import pkgutil
import sys
from collections.abc import Callable
from types import ModuleType
from unittest import mock

import limitd


def describe_call(name: str, function: Callable[..., object]) -> None:
    try:
        parameters = list(inspect.signature(function).parameters.values())
    except (TypeError, ValueError):
        return
    print(name, "async" if inspect.iscoroutinefunction(function) else "sync")
    required = [p.name for p in parameters if p.default is p.empty and p.kind not in (p.VAR_POSITIONAL, p.VAR_KEYWORD)]
    print(name, "requires", *required)
    for position, p in enumerate(parameters):
        if p.kind in (p.POSITIONAL_ONLY, p.POSITIONAL_OR_KEYWORD):
            print(name, "takes", p.name, "at", position)
        if p.kind != p.POSITIONAL_ONLY:
            print(name, "takes", p.name)


def describe(name: str, value: object) -> None:
    print(name)
    if inspect.isfunction(value) or inspect.isclass(value):
        describe_call(name, value)
    if inspect.isclass(value):
        for base in value.__mro__[1:]:
            if not base.__name__.startswith("_"):
                print(name, "is a", base.__name__)
        for member in {*dir(value), *getattr(value, "__annotations__", ())}:
            if not member.startswith("_"):
                print(f"{name}.{member}")
                found = getattr(value, member, None)
                if inspect.isfunction(found) or inspect.ismethod(found):
                    describe_call(f"{name}.{member}", found)


def describe_budgets(module: ModuleType) -> None:
    """LiteLLM's configuration names limitd.litellm.budgets, which is made from the environment on first use."""
    with mock.patch.object(module.Budgets, "from_env"):
        if hasattr(module, "budgets"):
            print("limitd.litellm.budgets")


# limitd.litellm imports these. LiteLLM is too large to install for the sake of four names.
sys.modules["litellm.integrations.custom_guardrail"] = mock.Mock()
sys.modules["litellm.integrations.custom_logger"] = mock.Mock(CustomLogger=type("CustomLogger", (), {}))
sys.modules["litellm.proxy._types"] = mock.Mock(ProxyException=Exception, UserAPIKeyAuth=object)

for name in limitd.__all__:
    describe(f"limitd.{name}", getattr(limitd, name))
for found in pkgutil.iter_modules(limitd.__path__):
    if not found.name.startswith("_"):
        module = importlib.import_module(f"limitd.{found.name}")
        for name, value in vars(module).items():
            if not name.startswith("_") and getattr(value, "__module__", None) == module.__name__:
                describe(f"{module.__name__}.{name}", value)
        if found.name == "litellm":
            describe_budgets(module)
