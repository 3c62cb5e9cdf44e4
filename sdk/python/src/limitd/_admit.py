"""Decides a call: IDs, waiting and the fallback."""

import math
import os
import random
from typing import Any

from ._call import NO_ID, Call, Decision, command, millis, parse_decision, validate, with_id
from ._cluster import Cluster, Request
from ._errors import Error, Refused, ReplyError, Unavailable

OLD_NODE_INTERVAL = 60  # after which a node of 0.3.0 may have been upgraded


def undecided(error: Error) -> bool:
    """Whether a valid call got no decision: no node answered, or there was no room."""
    if isinstance(error, ReplyError):
        return error.code == "OOM"
    return isinstance(error, Unavailable) and not isinstance(error, Refused)


def jitter(tries: int, slack: float) -> float:
    """Waiters that keep colliding spread out further, within half of the time that they can spare."""
    return random.uniform(0, min(0.005 * (1 << min(tries, 8)), slack / 2))


class Admission:
    """One call. With a ttl, it reserves a hold."""

    def __init__(self, cluster: Cluster, call: Call, ttl: float = 0) -> None:
        validate(call)
        # A hold's name makes it safe to repeat, but a policy stores a denial only under an ID.
        self._sends_id = not ttl or bool(call.policy and call.max_wait and not call.id)
        self._automatic = self._sends_id and not call.id
        self._new_id = self._automatic and not ttl  # only the leader decides a hold
        self._cluster, self._ttl = cluster, ttl
        self.call = call if call.id else with_id(call, os.urandom(16).hex())
        self._command = command(self.call, ttl) + (["ID", self.call.id] if self._sends_id else [])
        fails_fast = not call.max_wait and not cluster.settings.fallback
        self.request = Request(self._command, decides=True, fails_fast=fails_fast)

    async def decide(self) -> Decision:
        """Ask until the call is admitted or max_wait is used up."""
        if not self.call.max_wait:
            return await self.ask()
        now = self._cluster.io.now
        give_up, denied_at, tries = now() + self.call.max_wait, 0, 0
        if self._ttl:  # without WAIT, it would overtake those that wait already
            self.request.wait_until = give_up
        while True:
            decision = await self.ask()
            # A rule with charge = "always" stores its denial under the ID. A repeat then has the same time.
            if decision.allowed or (self._sends_id and 0 != decision._denied_at == denied_at):
                return decision
            left, wait = give_up - now(), decision.retry_after
            if wait == math.inf or left <= 0 or (wait > left and not self._ttl):  # a holder may finish at any time
                return decision
            if decision.reason == "fallback":
                await self._cluster.sleep(min(wait, left, 1) + jitter(tries, max(0, left - wait)))
            elif self.request.wait_until:  # the node has ended the wait early
                await self._cluster.sleep(jitter(tries, left))
            self.request.wait_until, denied_at, tries = give_up, decision._denied_at, tries + 1

    async def peek(self) -> Decision:
        """Ask without charging, and without the fallback."""
        self._command, self._new_id = [*command(self.call), "PEEK"], False
        return parse_decision(with_id(self.call, NO_ID), False, await self._send(math.inf))

    async def ask(self) -> Decision:
        cluster, call, fallback = self._cluster, self.call, self._cluster.settings.fallback
        if fallback:
            self.request.fails_fast = cluster.down and not cluster.may_be_refused() and not cluster.settings.refusal
        # Under a policy, a responding node is still asked, because it knows the bans and on_error.
        if fallback and self.request.fails_fast and not call.policy:
            cluster.ensure_open(decides=True)
            cluster.log(Unavailable("the cluster is still down"))
            return fallback.decide(call, cluster.io.now())
        id_ttl = cluster.id_ttl() if self._automatic else 0
        self.request.first_only = ["IDTTL", millis(id_ttl)] if id_ttl else []
        try:
            reply = await self._send(cluster.settings.fallback_timeout if fallback else math.inf)
        except Error as error:
            if not fallback and isinstance(error, Unavailable) and undecided(error):
                cluster.watch([*command(call), "PEEK"], self.request.alive_at)
            if not fallback or not undecided(error):
                raise
            if isinstance(error, Unavailable):  # a full cluster still decides other calls
                if refusal := cluster.settings.refusal:
                    raise cluster.refusal_of(self.request, refusal) from error
                cluster.watch([*command(call), "PEEK"], cluster.io.now())
            cluster.log(error)
            return fallback.decide(call, cluster.io.now())
        return parse_decision(call, bool(self._ttl), reply)

    async def _send(self, timeout: float) -> Any:
        cluster, new_id, self._new_id = self._cluster, self._new_id, False
        if (new_id or self.call.policy) and cluster.io.now() >= cluster.old_until:
            self.request.command = [*self._command, "WITHHEADERS"] if self.call.policy else self._command
            self.request.new_id_at = len(self._command) - 2 if new_id else 0
            try:
                return await cluster.ask(self.request, timeout)
            except ReplyError as error:
                if not error.message.startswith("unknown option"):
                    raise
                cluster.old_until = cluster.io.now() + OLD_NODE_INTERVAL
        self.request.command, self.request.new_id_at = self._command, 0
        return await cluster.ask(self.request, timeout)


async def charge(cluster: Cluster, call: Call) -> Decision:
    """Decide a call that takes no hold, and count it."""
    try:
        admission = Admission(cluster, call)
        decision = await (admission.decide() if call.max_wait else admission.ask())
    except Error:
        cluster.counters.add(None)
        raise
    cluster.counters.add(decision)
    return decision
