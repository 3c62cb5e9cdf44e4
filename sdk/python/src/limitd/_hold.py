"""Holds and permits: reserving, renewing and settling."""

import math
from collections.abc import Callable, Mapping

from ._admit import admit
from ._call import Call, Command, Decision, millis, pairs, validate_attributes, validate_cost
from ._cluster import POLL, Cluster
from ._errors import Denied, Error, HoldLost, InvalidCall, ReplyError, Unavailable


class HoldState:
    """A hold that was admitted. cluster returns the view of the running process."""

    def __init__(self, cluster: Callable[[], Cluster], decision: Decision, ttl: float) -> None:
        self.decision, self.reported = decision, Command()
        self._cluster, self._io, self._ttl = cluster, cluster().io, ttl
        self._stored = decision.reason not in ("degraded", "fallback")
        self._ended = self._io.event()
        self._valid_until = math.inf  # of a permit
        self._loss: Error | None = None
        self._settlement: Command | None = None  # the first one counts, and later ones repeat it
        self._settled = False
        self._estimate: Command | None = None  # set by any report: what to commit if that report is invalid

    def report(self, cost: int | None, costs: Mapping[str, int] | None, ok: bool | None) -> None:
        if self._settlement:
            raise InvalidCall("the hold has ended, so a report would have no effect")
        succeeded = ok is None or ok is True
        self.reported = self._estimate = [] if succeeded or not self.decision.policy else ["OUTCOME", "fail"]
        if ok is not None and not isinstance(ok, bool):
            raise InvalidCall(f"ok is {ok!r:.64}; pass True or False")
        if cost is None and not costs and ok is None:
            raise InvalidCall("a report needs cost, costs or ok")
        if not self.decision.policy and (costs or ok is not None):
            raise InvalidCall("costs and ok need the hold of a policy")
        for n in [*(costs or {}).values(), *([] if cost is None else [cost])]:
            validate_cost(n)
        validate_attributes(costs or {})
        self.reported = [
            *([] if cost is None else ["COST", str(cost)]),
            *pairs(costs),
            *([] if ok is None else ["OUTCOME", "ok" if ok else "fail"]),
        ]

    @property
    def lost(self) -> bool:
        if not self._ended.is_set() and self._io.now() >= self._valid_until:
            self._lose(Unavailable("no renewal was confirmed within the ttl"))
        return self._loss is not None

    async def wait_lost(self, timeout: float) -> bool:
        await self._ended.wait(timeout)
        return self.lost

    async def start_renewing(self, sent: float) -> None:
        if not self._stored:
            return
        now = self._io.now()
        if now - sent > self._ttl / 3:  # after retries, the answer may be an old one
            await self._renew(math.inf)
            sent = now
        self._valid_until = sent + self._ttl
        self._io.spawn(self._keep())

    async def settle(self, commit: bool) -> None:
        lost, cluster = self.lost, self._cluster()
        self._ended.set()
        if not self._settlement:
            name = self.decision.id
            self._settlement = ["RL.COMMIT", name, *self.reported] if commit else ["RL.CANCEL", name]
        if self._settled or not self._stored:
            return
        # In the background, so that it also completes if the caller is interrupted or cannot wait.
        settlement, done, failures, waiting = self._settlement, cluster.io.event(), list[Error](), True

        async def send() -> None:
            try:
                await self._send_settlement(settlement)
            except Error as error:
                failures.append(error)
                if not waiting:
                    cluster.log(error)
            finally:
                done.set()

        cluster.io.spawn(send())
        fallback = cluster.settings.fallback
        try:
            await done.wait(0 if lost else cluster.settings.fallback_timeout if fallback else math.inf)
        finally:
            waiting = False
        if failures and not isinstance(failures[0], Unavailable):
            if not self._settled:
                self._settlement = None  # it was refused, so the caller may correct it
            raise failures[0]
        if failures and not (fallback or lost):
            raise failures[0]
        if failures:
            cluster.log(failures[0])
        self._settled = not failures

    async def _send_settlement(self, settlement: Command) -> None:
        """A report that the cluster refuses commits the estimate, because the work was done."""
        try:
            await self._cluster().send(settlement)
        except ReplyError as error:
            estimate = [*settlement[:2], *(self._estimate or [])]
            if error.code == "ERR" and settlement[0] == "RL.COMMIT" and settlement != estimate:
                await self._cluster().send(estimate)
                self._settled = True
            raise

    async def exit(self, failed: bool) -> None:
        """End a with block. What was reported has been spent, even if the block then raises."""
        try:
            await self.settle(commit=not failed or self._estimate is not None)
        except Error as error:
            if not failed:
                raise
            self._cluster().log(error)  # the block's own exception matters more
        if self._loss and not failed:
            raise HoldLost(f"the permit was lost: {self._loss}") from self._loss

    def _lose(self, cause: Error) -> None:
        if not self._ended.is_set():
            self._loss = cause
            self._ended.set()

    async def _renew(self, timeout: float) -> None:
        if await self._cluster().send(["RL.RENEW", self.decision.id, millis(self._ttl)], timeout) != 1:
            raise HoldLost("it has expired or was released")

    async def _keep(self) -> None:
        due = self._valid_until - self._ttl * 2 / 3
        while not await self._ended.wait(due - self._io.now()) and not self.lost:
            sent = self._io.now()
            try:
                await self._renew(self._valid_until - sent)
                self._valid_until, due = sent + self._ttl, sent + self._ttl / 3
            except Unavailable:
                due = min(self._io.now() + POLL, self._valid_until)
            except Error as error:
                self._lose(error)


async def reserve(cluster: Callable[[], Cluster], call: Call, ttl: float, renew: bool) -> HoldState:
    if not 0.001 <= ttl < math.inf:
        raise InvalidCall(f"the ttl is {ttl}; pass at least 0.001 seconds")
    decision, sent = await admit(cluster(), call, ttl)
    if not decision.allowed:
        raise Denied(decision)
    state = HoldState(cluster, decision, ttl)
    if renew:
        await state.start_renewing(sent)
    return state


class BaseHold:
    """A cost that is set aside."""

    def __init__(self, state: HoldState) -> None:
        self._state = state
        self.decision = state.decision

    def report(
        self, cost: int | None = None, *, costs: Mapping[str, int] | None = None, ok: bool | None = None
    ) -> None:
        """Say what the commit charges, in place of the estimate and of any earlier report.

        For a policy, costs has the actual values of its cost attributes, and ok is the outcome.
        """
        self._state.report(cost, costs, ok)
