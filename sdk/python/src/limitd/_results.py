"""The results of refunds and of the administrative calls. Durations are in seconds, and math.inf is never."""

import math
from dataclasses import dataclass, fields
from datetime import datetime
from typing import Any, TypeVar

from ._call import Decision
from ._errors import Error

R = TypeVar("R", bound="Refund | Credit | Usage | Override | Ban")


@dataclass(frozen=True)
class Refund:
    refunded: bool
    """Under a policy, false if the call had been refunded before. For a key, whether units came back."""
    units: int
    """What came back; under a policy, the most that one rule got."""
    warning: str = ""
    decision: Decision | None = None
    """For a key, its state afterwards."""


@dataclass(frozen=True)
class Credit:
    id: str
    key: str
    units: int
    remaining: int
    expires_in: float
    time: datetime
    user: str
    note: str


@dataclass(frozen=True)
class Grant(Credit):
    granted: bool
    """False if the ID has granted the units before."""
    warning: str


@dataclass(frozen=True)
class Usage:
    """What one key has used of one limit. docs/billing-reference.md explains the fields."""

    policy: str
    rule: str
    key: str
    limit: str
    capacity: int
    used: int
    held: int
    credits: int
    credits_used: int
    period_start: datetime | None
    period_end: datetime | None
    blocked_until: datetime | None
    state: str


@dataclass(frozen=True)
class Override:
    policy: str
    rule: str
    key: str
    limits: tuple[str, ...]
    expires_in: float
    user: str
    note: str


@dataclass(frozen=True)
class Ban:
    policy: str
    key: str
    expires_in: float
    time: datetime
    user: str
    note: str


def text(value: bytes) -> str:
    return value.decode(errors="replace")


def warning(reply: bytes) -> str:
    """What follows the OK of a reply."""
    return text(reply).removeprefix("OK").lstrip(",; ")


def convert(kind: object, value: Any) -> Any:
    if kind is float:
        return math.inf if value < 0 else value / 1000
    if kind in (datetime, datetime | None):
        return None if value is None else datetime.fromisoformat(text(value))
    if isinstance(value, list):
        return tuple(map(text, value))
    return bool(value) if kind is bool else text(value) if kind is str else value


def parse_row(kind: type[R], reply: Any) -> R:
    """Read a map of RESP2. Fields that a later release adds are skipped."""
    try:
        sent = {text(name).removesuffix("_ms"): value for name, value in zip(reply[::2], reply[1::2], strict=True)}
        row: Any = kind(**{f.name: convert(f.type, sent[f.name]) for f in fields(kind) if f.name in sent})
    except (AttributeError, TypeError, ValueError):
        raise Error(f"unexpected reply: {reply!r:.200}") from None
    result: R = row
    return result
