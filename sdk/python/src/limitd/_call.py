"""Calls, their commands and their replies."""

import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from typing import Any, TypedDict

from ._errors import Error, InvalidCall, InvalidKey

# Beyond its own bounds for a request, a node closes the connection, which would look like an outage.
MAX_BYTES = 60 << 10
MAX_ATTRIBUTES = 64
MAX_LIMITS = 32

Attributes = Mapping[str, str | int | None]
Command = list[str | int]
Limits = Sequence[tuple[str, str] | tuple[str, str, int]]
"""Each is a key, its limit and optionally its own cost."""


class _NoID(str):
    """The default of an ID. It equals "", but a caller's own "" is usually a missing value, and is refused."""


NO_ID: str = _NoID()


def validate_id(id: str) -> None:
    if id == "" and not isinstance(id, _NoID):
        raise InvalidCall('the id is "", so a repeat would take effect twice; pass an ID, or leave it out')


class CallOptions(TypedDict, total=False):
    """The optional fields of a Call."""

    cost: int
    max_wait: float
    id: str
    fallback_key: str


@dataclass(frozen=True)
class Call:
    """What to charge: a key and its limit, several limits, or a policy and its attributes."""

    key: str = ""
    limit: str = ""
    _: KW_ONLY
    policy: str = ""
    attributes: Attributes | None = None
    cost: int = 1
    max_wait: float = 0
    """Seconds to wait for admission."""
    id: str = NO_ID
    """The idempotency key, or the name of a hold; random by default. A call that repeats an ID is free."""
    fallback_key: str = ""
    """What a LocalLimit counts by. The default is the key, or the policy with all attributes."""
    limits: Limits = ()
    """Up to 32 limits that are charged together or not at all."""

    def __post_init__(self) -> None:
        validate_id(self.id)


@dataclass(frozen=True)
class Decision:
    """The answer to a call. It is true if the call is allowed. Times are in seconds."""

    allowed: bool
    limit: int
    """-1 if no limit applies."""
    remaining: int
    retry_after: float = 0
    """math.inf if no wait will admit the call."""
    reset_after: float = 0
    """The time until the whole limit is available."""
    delay: float = 0
    """Under a leaky limit, how long to wait before acting."""
    reason: str = "ok"
    """ok, exempt, degraded, fallback, rate, blocked, banned, quota, budget or overload."""
    policy: str = ""
    rule: str = ""
    flags: tuple[str, ...] = ()
    id: str = ""
    _denied_at: int = field(default=0, repr=False, compare=False)  # cluster time of a policy's denial
    headers: str = "all"
    """The policy's headers key: all, retry-after or none."""
    limits: tuple["Decision", ...] = ()
    """One for each of a call's several limits. The fields above are those of the denying or the emptiest one."""
    denied_by: int = -1
    """The index in limits of the denial with the longest wait."""

    def __bool__(self) -> bool:
        return self.allowed


def encode(value: str | int) -> bytes:
    """JSON from an end user can hold lone surrogates, which strict UTF-8 refuses."""
    return str(value).encode(errors="surrogatepass")


def millis(seconds: float) -> str:
    return f"{math.ceil(round(seconds * 1000, 3))}ms"


def validate_cost(cost: int, name: str = "the cost") -> None:
    if isinstance(cost, bool) or not isinstance(cost, int) or not 0 <= cost < 1 << 63:
        raise InvalidCall(f"{name} {cost!r} is not an integer from 0 to 2**63 - 1")


def validate_attributes(attributes: Attributes) -> None:
    for name, value in attributes.items():
        if not isinstance(name, str) or "=" in name:
            raise InvalidCall(f"the attribute name {name!r:.64} is not a string without =")
        if not isinstance(value, str | int | None):
            raise InvalidKey(f"the attribute {name!r:.64} is a {type(value).__name__}; pass a string or an integer")
    if len(attributes) > MAX_ATTRIBUTES and len(pairs(attributes)) > MAX_ATTRIBUTES:
        raise InvalidKey(f"a call has at most {MAX_ATTRIBUTES} attributes")


def algorithm(limit: str) -> str:
    named = re.match(r"\s*([a-z]+)\s*:", str(limit).lower())
    return named[1] if named else "gcra"


def parts(call: Call) -> list[Call]:
    """A call for each limit of a call without a policy."""
    if not call.limits:
        return [call] if call.limit else []
    if not isinstance(call.limits, Sequence) or len(call.limits) > MAX_LIMITS:
        raise InvalidCall(f"limits needs a list of at most {MAX_LIMITS} entries")
    if not all(isinstance(part, tuple | list) and len(part) in (2, 3) for part in call.limits):
        raise InvalidCall("each entry of limits is (key, limit) or (key, limit, cost)")
    return [
        Call(part[0], part[1], cost=part[2] if len(part) == 3 else call.cost, max_wait=call.max_wait, id=call.id)
        for part in call.limits
    ]


def validate_size(command: Command) -> None:
    if sum(len(encode(word)) for word in command) > MAX_BYTES:
        raise InvalidKey(f"a call has at most {MAX_BYTES} bytes")


def validate(call: Call) -> None:
    if call.limits and not (call.key or call.limit or call.policy or call.attributes):
        validate_cost(call.cost)
        for part in parts(call):
            validate(part)
        validate_size([*command(call), call.id])
        return
    if bool(call.limit) == bool(call.policy) or (call.key if call.policy else call.attributes) or call.limits:
        raise InvalidCall("a call needs either a key and a limit, or limits, or a policy and its attributes")
    # An empty key is usually a missing header, and would put all such callers on one counter.
    if call.limit and not (call.key and isinstance(call.key, str)):
        raise InvalidKey(f"the key {call.key!r:.64} is empty or not a string")
    if not call.max_wait >= 0:
        raise InvalidCall(f"max_wait is {call.max_wait}; pass 0 or more seconds")
    validate_cost(call.cost)
    if call.attributes:
        validate_attributes(call.attributes)
    text = f"{call.key}{call.limit}{call.policy}{call.id}{''.join(pairs(call.attributes))}"
    if len(text) > MAX_BYTES // 4 and len(encode(text)) > MAX_BYTES:
        raise InvalidKey(f"a call has at most {MAX_BYTES} bytes")


def with_id(call: Call, id: str) -> Call:
    """dataclasses.replace, in a fifth of the time."""
    named = object.__new__(Call)
    vars(named).update(vars(call), id=id)
    return named


def pairs(attributes: Attributes | None) -> list[str]:
    """An attribute that is None is left out."""
    if not attributes:
        return []
    items = sorted(attributes.items())
    return [f"{name}={str(v).lower() if isinstance(v, bool) else v}" for name, v in items if v is not None]


def command(call: Call, ttl: float = 0) -> Command:
    """The command without an idempotency key. With a ttl, it reserves a hold named call.id."""
    if call.policy:
        hold = ["HOLD", call.id, millis(ttl)] if ttl else []
        return ["RL.CHECK", call.policy, *pairs(call.attributes), "COST", call.cost, *hold]
    if call.limits:
        each = parts(call)
        head: Command = ["RL.RESERVE", call.id, millis(ttl)] if ttl else ["RL.TAKEALL"]
        named = [word for part in each for word in (part.key, part.limit)]
        return [*head, len(each), *named, "COSTS", *(part.cost for part in each)]
    if ttl:
        return ["RL.RESERVE", call.id, millis(ttl), 1, call.key, call.limit, "COST", call.cost]
    return ["RL.TAKE", call.key, call.limit, "COST", call.cost]


def parse_several(call: Call, reply: Any) -> Decision:
    admitted, denied_by, _, _, *rows = reply
    each = tuple(
        parse_decision(part, False, [int(admitted == 1 or (row[2] == 0 and i != denied_by)), *row])
        for i, (part, row) in enumerate(zip(parts(call), rows, strict=True))
    )
    shown = min(each, key=lambda part: part.remaining) if admitted == 1 else each[denied_by]
    return replace(shown, delay=max(part.delay for part in each), limits=each, denied_by=denied_by)


def parse_decision(call: Call, held: bool, reply: Any) -> Decision:
    try:
        if call.limits:
            return parse_several(call, reply)
        if held and not call.policy:
            admitted, _, retry, _, (limit, remaining, _, reset, delay, *_) = reply
        else:
            admitted, limit, remaining, retry, reset, delay = reply[:6]
        allowed = admitted == 1
        at, rule, reason, flags = reply[6:10] if call.policy else (0, b"", b"ok" if allowed else b"rate", [])
        decision = object.__new__(Decision)  # the __init__ of a frozen class takes several times as long
        vars(decision).update(
            allowed=allowed,
            limit=int(limit),
            remaining=int(remaining),
            retry_after=math.inf if retry < 0 else retry / 1000,
            reset_after=math.inf if reset < 0 else reset / 1000,
            delay=math.inf if delay < 0 else delay / 1000,
            reason=reason.decode(),
            policy=call.policy,
            rule=rule.decode(),
            flags=tuple(map(bytes.decode, flags)),
            id=call.id,
            headers=reply[10].decode() if call.policy and len(reply) > 10 else "all",
            _denied_at=0 if allowed or reason == b"degraded" else at,  # without a quorum, time may stand still
        )
        return decision
    except (AttributeError, IndexError, TypeError, ValueError):
        raise Error(f"unexpected reply: {reply!r:.200}") from None
