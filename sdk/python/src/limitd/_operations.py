"""The calls that charge nothing. AsyncClient inherits them, and Client runs them on its blocking IO."""

import math
import os
import re
from collections.abc import Sequence
from dataclasses import replace
from datetime import date, datetime
from typing import Any

from ._admit import Admission
from ._base import BaseClient
from ._call import (
    NO_ID,
    Attributes,
    Call,
    Command,
    Decision,
    Limits,
    command,
    millis,
    pairs,
    parse_decision,
    validate,
    validate_attributes,
    validate_cost,
    validate_id,
    validate_size,
)
from ._cluster import Request
from ._errors import InvalidCall, InvalidKey, ReplyError, Unavailable
from ._results import Ban, Credit, Grant, Override, R, Refund, Usage, parse_row, warning

MAX_LISTINGS = 5  # how often a listing begins, because a cursor belongs to the node that gave it
PAGE_KEYS = 100
# An administrative command would read such a value as a printed key, unless a zero byte precedes it.
LOOKS_PRINTED = re.compile(r'\A["\0]| [^= ]+=|#[0-9a-f]{32}\Z')


def caller(attributes: Attributes | None) -> list[str]:
    """The arguments that name the caller whose check has these attributes."""
    validate_attributes(attributes or {})
    split = [pair.split("=", 1) for pair in pairs(attributes)]
    return [f"{name}=\0{value}" if LOOKS_PRINTED.search(value) else f"{name}={value}" for name, value in split]


def optional(**values: str | int | None) -> Command:
    """The options that are set, each after its name."""
    return [word for name, value in values.items() if value not in (None, "") for word in (name, str(value))]


def day_of(name: str, day: str | date | None) -> str | None:
    """A date of a range. The day of a datetime depends on its zone, and its time would be ignored."""
    if day == "" or isinstance(day, datetime):
        raise InvalidCall(f'{name} is {day!r}; pass a date, or text like "2027-04-01"')
    return None if day is None else str(day)


def lifetime(ttl: float) -> str:
    if not ttl >= 0.001:
        raise InvalidCall(f"the ttl is {ttl}; pass at least 0.001 seconds, or math.inf")
    return "forever" if ttl == math.inf else millis(ttl)


class Operations(BaseClient):
    """No fallback applies. After a lost reply, a change that is unsafe to repeat raises Unavailable with in_doubt."""

    async def peek(
        self,
        key: str = "",
        limit: str = "",
        *,
        policy: str = "",
        attributes: Attributes | None = None,
        limits: Limits = (),
        cost: int = 1,
    ) -> Decision:
        """Say whether a call would be admitted, and charge nothing."""
        call = Call(key, limit, policy=policy, attributes=attributes, limits=limits, cost=cost)
        return await Admission(self._cluster(), call).peek()

    async def refund(
        self,
        key: str = "",
        limit: str = "",
        *,
        policy: str = "",
        attributes: Attributes | None = None,
        cost: int = 1,
        id: str = NO_ID,
    ) -> Refund:
        """Return cost units to a key, or undo a policy's check or reserve, given its attributes, cost and ID.

        id is that of the charge's decision. Without one, a lost reply raises Unavailable with in_doubt.
        """
        call = Call(key, limit, policy=policy, attributes=attributes, cost=cost, id=id)
        validate(call)
        if not policy:
            reply = await send(self, ["RL.REFUND", key, limit, cost, *optional(ID=id), "WITHCOUNT"], once=not id)
            decision = parse_decision(call, False, reply)
            return Refund(reply[-1] > 0, reply[-1], decision=decision)
        if not id:
            raise InvalidCall("a refund under a policy needs the id of the check or reserve")
        # The forms of a check, a reserve, and a reserve that waited. The wrong one is refused and changes nothing.
        refusals = []
        for form in [*command(call), "ID", id], command(call, 60), [*command(call, 60), "ID", id]:
            try:
                return parse_row(Refund, await send(self, [*form, "REFUND"]))
            except ReplyError as error:
                if error.code != "ERR":
                    raise
                refusals.append(error)
        raise next((error for error in refusals if "is not that of" not in error.message), refusals[0])

    async def reset(
        self, key: str = "", *, policy: str = "", attributes: Attributes | None = None, rule: str = "", note: str = ""
    ) -> int:
        """Clear a key, or a caller's counters and blocks under a policy, and return the number of keys or rules.

        A lost reply raises Unavailable with in_doubt.
        """
        if bool(key) == bool(policy) or (key and (attributes or rule or note)):
            raise InvalidCall("a reset needs either a key, or a policy with attributes and optionally a rule")
        if key:
            return int(await send(self, ["RL.RESET", key], once=True))
        if "=" in rule:
            raise InvalidCall(f"{rule!r:.64} is not the name of a rule")
        noted = ["NOTE", note] if note or rule.upper() == "NOTE" else []
        words: Command = ["RL.POLICY", "RESET", policy, *([rule] if rule else []), *caller(attributes), *noted]
        return int(await send(self, words, once=True))

    async def drain(self, key: str, limit: str, *, to: int = 0, duration: float = 0) -> Decision:
        """Lower what a key has left to at most to. With a duration, a gcra or token limit admits nothing until then."""
        call = Call(key, limit)
        validate(call)
        validate_cost(to, "to =")
        if not 0 <= duration < math.inf:
            raise InvalidCall(f"the duration is {duration}; pass 0 or more seconds")
        words: Command = ["RL.DRAIN", key, limit, "TO", to, *optional(FOR=millis(duration) if duration else None)]
        return parse_decision(call, False, await send(self, words))

    async def signal(
        self, name: str, *, p99_ms: float | None = None, errors: float | None = None, load: float | None = None
    ) -> None:
        """Report the health of a service to the adaptive and shedding rules that name the signal."""
        figures = {"p99_ms": p99_ms, "errors": errors, "load": load}
        await send(self, ["RL.SIGNAL", name, *(f"{field}={x}" for field, x in figures.items() if x is not None)])

    async def grant_credits(
        self,
        policy: str,
        rule: str,
        attributes: Attributes,
        units: int,
        *,
        ttl: float = math.inf,
        id: str = NO_ID,
        note: str = "",
    ) -> Grant:
        """Give a caller units beyond their allowance. Pass the payment's ID: the same ID never grants twice."""
        validate_id(id)
        options = optional(TTL=lifetime(ttl), ID=id or os.urandom(16).hex(), NOTE=note)
        reply = await send(self, ["RL.CREDIT", "ADD", policy, rule, *caller(attributes), "UNITS", units, *options])
        grant = parse_row(Grant, reply)
        return grant if id else replace(grant, granted=True)  # only this call knows the ID, so any repeat was its own

    async def list_credits(self, policy: str, rule: str, attributes: Attributes) -> list[Credit]:
        """A caller's grants."""
        rows = await send(self, ["RL.CREDIT", "LIST", policy, rule, *caller(attributes)])
        return [parse_row(Credit, row) for row in rows]

    async def revoke_credits(self, policy: str, rule: str, attributes: Attributes, id: str, *, note: str = "") -> int:
        """Take back what is left of a grant, and return that number of units."""
        words: Command = ["RL.CREDIT", "REVOKE", policy, rule, *caller(attributes), "ID", id, *optional(NOTE=note)]
        return int(await send(self, words, once=True))

    async def usage(
        self,
        policy: str,
        attributes: Attributes | None = None,
        *,
        rule: str = "",
        state: str = "",
        over: int | None = None,
        period: str | date = "",
        ended: bool = False,
        ended_from: str | date | None = None,
        ended_before: str | date | None = None,
    ) -> list[Usage]:
        """What one caller or all have used. over is a percentage, and period is "previous" or a date.

        In place of period, ended=True lists every kept total whose period has ended. Invoice from these.
        ended_from and ended_before list only those that ended in that half-open range of days, in UTC.
        """
        if not isinstance(ended, bool):
            raise InvalidCall(f"ended is {ended!r}; pass True or False")
        if any(value in (None, "") for value in (attributes or {}).values()):  # it would list other callers
            raise InvalidKey("an attribute has no value; to list all callers, pass no attributes")
        day = f"{period:%Y-%m-%d}" if isinstance(period, date) else period
        options = optional(RULE=rule, STATE=state, OVER=over, PERIOD=day, ENDED="yes" if ended else "", COUNT=PAGE_KEYS)
        options += optional(
            ENDEDFROM=day_of("ended_from", ended_from), ENDEDBEFORE=day_of("ended_before", ended_before)
        )
        return await listing(self, Usage, ["RL.USAGE", policy, *caller(attributes), *options, "CURSOR"])

    async def set_override(
        self, policy: str, rule: str, attributes: Attributes, limits: str | Sequence[str], *, ttl: float, note: str = ""
    ) -> str:
        """Replace a rule's limits for one caller, and return the server's warning or "". ttl may be math.inf."""
        change = ["LIMITS", *([limits] if isinstance(limits, str) else limits), "TTL", lifetime(ttl), "NOTE", note]
        words: Command = ["RL.POLICY", "OVERRIDE", policy, rule, *caller(attributes), *change]
        return warning(await send(self, words, once=True))

    async def delete_override(self, policy: str, rule: str, attributes: Attributes, *, note: str = "") -> int:
        """Return the number of overrides that were deleted."""
        words: Command = ["RL.POLICY", "OVERRIDE", policy, rule, *caller(attributes), "DELETE", *optional(NOTE=note)]
        return int(await send(self, words, once=True))

    async def list_overrides(self, policy: str = "*") -> list[Override]:
        """The overrides of one policy or of all."""
        return await listing(self, Override, ["RL.POLICY", "OVERRIDES", policy])

    async def ban(self, policy: str, attributes: Attributes, *, ttl: float = math.inf, note: str = "") -> str:
        """Deny all checks that carry one value, and return the server's warning or "". The policy may be "*"."""
        options = optional(TTL=lifetime(ttl), NOTE=note)
        return warning(await send(self, ["RL.BAN", "ADD", policy, *caller(attributes), *options], once=True))

    async def unban(self, policy: str, attributes: Attributes, *, note: str = "") -> int:
        """Return the number of bans that were removed."""
        return int(await send(self, ["RL.BAN", "DEL", policy, *caller(attributes), *optional(NOTE=note)], once=True))

    async def list_bans(self, policy: str = "") -> list[Ban]:
        """The bans of one policy or of all."""
        return await listing(self, Ban, ["RL.BAN", "LIST", *([policy] if policy else []), "CURSOR"])


async def ask(client: BaseClient, request: Request) -> Any:
    for word in request.command:
        if isinstance(word, bool) or not isinstance(word, str | int):
            raise InvalidCall(f"the argument {word!r:.64} is not a string or an integer")
    validate_size(request.command)
    return await client._cluster().ask(request, math.inf)


async def send(client: BaseClient, words: Command, once: bool = False) -> Any:
    return await ask(client, Request(words, once=once))


async def listing(client: BaseClient, kind: type[R], words: Command) -> list[R]:
    """Repeat a command, followed by a cursor, until all its pages have come from one node."""
    for _ in range(MAX_LISTINGS):
        rows: list[R] = []
        request = first = Request([*words, 0])
        cursor, page = await ask(client, first)
        while request.node is first.node:
            rows += [parse_row(kind, row) for row in page]
            if int(cursor) == 0:
                return rows
            request = Request([*words, int(cursor)])
            cursor, page = await ask(client, request)
    raise Unavailable(f"the answering node changed during each of {MAX_LISTINGS} listings")
