"""Makes a Call through the public methods of a client, so that an application's mocks and patches see it."""

from typing import Any

from ._call import Call, Decision, validate
from ._settings import Settings

BLANK = vars(Call())
SUBJECT = "key", "limit", "limits", "policy", "attributes"


def require_client(client: object) -> None:
    if not callable(getattr(client, "take", None)):
        raise TypeError("the first argument must be a limitd.Client or limitd.AsyncClient")


def settings_of(client: object) -> Settings:
    """A mock gets the defaults."""
    settings = getattr(client, "_settings", None)
    return settings if isinstance(settings, Settings) else Settings([])


def arguments(call: Call) -> dict[str, Any]:
    """The fields that are set."""
    return {name: value for name, value in vars(call).items() if value != BLANK[name]}


def charge(client: Any, call: Call) -> Any:
    """Return a decision, or an awaitable of one."""
    options = {name: value for name, value in arguments(call).items() if name not in SUBJECT}
    if bool(call.key or call.limit) + bool(call.policy or call.attributes) + bool(call.limits) > 1:
        validate(call)  # raises, where each method would ignore a part
    if call.policy:
        return client.check(call.policy, call.attributes or {}, **options)
    if call.limits:
        return client.take_all(call.limits, **options)
    return client.take(call.key, call.limit, **options)


def as_decision(result: Any) -> Decision:
    """Of a mock's result, only allowed counts."""
    real = issubclass(type(result), Decision)  # not isinstance, which a mock with a spec passes
    return result if real else Decision(bool(result.allowed), -1, -1)
