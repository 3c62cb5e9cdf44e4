"""Holds and permits: reserving, renewing and settling."""

import hashlib
import math
from collections.abc import Mapping
from contextlib import suppress
from typing import Protocol

from ._admit import Admission
from ._backlog import CLEAN_UP_TIMEOUT, OpenStream, Settlement, unanswered
from ._base import BaseClient
from ._call import Call, Command, Decision, encode, millis, pairs, validate_attributes, validate_cost
from ._cluster import POLL
from ._errors import Closed, Denied, Error, HoldLost, InvalidCall, Unavailable

# The exceptions of Starlette, Werkzeug, Django and Uvicorn, by name, because none of them is a dependency.
DISCONNECTS = {"ClientDisconnect", "WebSocketDisconnect", "ClientDisconnected", "RequestAborted", "UnreadablePostError"}

# How long work may go on after its hold was lost: half of the default limits.id_ttl, after which a commit is refused.
LOST_WORK_TIME = 30


def describe(call: Call) -> str:
    """What a call charges, for the log. Text may be a secret, so it has the hash that a node shows for one."""
    if not call.policy:
        return f"limits={call.limits!r}" if call.limits else f"key={call.key!r}"
    hashed = {
        name: f"sha256:{hashlib.sha256(encode(value)).hexdigest()}" if isinstance(value, str) else value
        for name, value in (call.attributes or {}).items()
    }
    return f"policy={call.policy!r} attributes={pairs(hashed)}"


def is_cancellation(error: BaseException) -> bool:
    """Whether the work was stopped from outside, as by CancelledError, GeneratorExit or KeyboardInterrupt."""
    if isinstance(error, BaseExceptionGroup):
        return any(map(is_cancellation, error.exceptions))
    return not isinstance(error, Exception) or any(kind.__name__ in DISCONNECTS for kind in type(error).__mro__)


class TiedStream(OpenStream, Protocol):
    idle_since: float
    """math.inf while a consumer waits for the source."""

    async def fail(self, error: BaseException) -> None:
        """End the stream, because its block has raised."""


class HoldState:
    """A hold that was admitted, no earlier than at the time since."""

    def __init__(self, client: BaseClient, call: Call, decision: Decision, ttl: float, since: float) -> None:
        self.client, self.decision, self.io = client, decision, client._cluster().io
        self.began = False  # whether its stream has produced an item
        self.named = False  # by the caller
        self.in_middleware = False
        self.unread_since = math.inf  # while the body of its response waits for the server
        self.outer: HoldState | None = None  # of the same web request
        self._call, self._ttl, self._valid_until = call, ttl, since + ttl
        self._stored = decision.reason not in ("degraded", "fallback")
        self._ended = self.io.event()
        self._work_ended = self.io.event()  # a loss sets only _ended
        self._kept = False
        self._overdue = False  # it was lost, and committed before its work had ended
        self._stream: TiedStream | None = None
        self._loss: Error | None = None
        self._reported = False  # even an invalid report shows that the work was done
        self._figures = Command()
        self._outcome = ""
        self._settlement: Settlement | None = None  # the first one counts, and later ones repeat it
        self._sent = self._settled = False

    def report(self, cost: int | None, costs: Mapping[str, int] | None, ok: bool | None) -> None:
        outcome = "" if ok is None else "ok" if ok is True else "fail"
        try:
            figures = self._figures_of(cost, costs, ok)
        except Exception:
            self._note([], "fail" if self.in_middleware else outcome)
            raise
        self._note(figures or self._figures, outcome)
        if self._overdue:
            raise self.loss()
        if self._settlement:
            raise InvalidCall(
                "the hold has ended, so a report would have no effect; to report from a stream, use hold.stream(source)"
            )

    def _note(self, figures: Command, outcome: str) -> None:
        if not self._settlement:
            self._reported, self._figures, self._outcome = True, figures, outcome or self._outcome
        if self.outer and (outcome == "fail" or (outcome and not self._settlement)):  # a late report cannot acquit
            self.outer._note(self.outer._figures, outcome)

    def _figures_of(self, cost: int | None, costs: Mapping[str, int] | None, ok: bool | None) -> Command:
        if ok is not None and not isinstance(ok, bool):
            raise InvalidCall(f"ok is {ok!r:.64}; pass True or False")
        if cost is None and not costs and ok is None:
            raise InvalidCall("a report needs cost, costs or ok")
        if not self.decision.policy and (costs or (ok is not None and not self.in_middleware)):
            raise InvalidCall("costs and ok need the hold of a policy")
        for n in [*(costs or {}).values(), *([] if cost is None else [cost])]:
            validate_cost(n)
        validate_attributes(costs or {})
        return [*([] if cost is None else ["COST", str(cost)]), *pairs(costs)]

    @property
    def lost(self) -> bool:
        if self._expired():
            self._lose(Unavailable("no renewal was confirmed within the ttl"))
        return self._loss is not None

    def _expired(self) -> bool:
        """Whether the renewals have let the ttl pass, which they may not have noticed yet."""
        return self._kept and self._stored and not self._ended.is_set() and self.io.now() >= self._valid_until

    async def wait_lost(self, timeout: float) -> bool:
        await self._ended.wait(timeout)
        return self.lost

    async def confirm(self, strict: bool) -> None:
        """Renew a hold that may be old: after a wait or retries, the time of its admission is not known."""
        if self._stored and self._valid_until - self.io.now() < self._ttl * 2 / 3:
            settings = self.client._settings
            try:
                await self._renew(settings.fallback_timeout if settings.fallback and not strict else math.inf)
            except Error:
                if strict:
                    raise

    def keep(self) -> None:
        """Renew the hold until it ends."""
        if not self._kept and (self._stored or self._stream):
            self.io.spawn(self._keep())
            self._kept = True

    def tie(self, stream: TiedStream) -> None:
        if self.in_middleware:
            raise InvalidCall("with settle, the hold lasts until the response ends; stream the source itself")
        if self._settlement or self._stream:
            raise InvalidCall("the hold has ended or already has a stream; call stream once, inside its block")
        self._stream = stream
        try:
            self.keep()
        except RuntimeError:
            self._stream = None
            raise
        self.client._backlog().track(stream)
        self.client._backlog().leave(self)
        if self._loss:  # its renewals have ended, so nothing else would
            stream.interrupt(self.loss())

    def enter(self) -> None:
        """Begin a with block, which the client settles if it closes first."""
        if self._stored and not self._settlement and not self._stream:
            self.client._backlog().enter(self)

    def give_up(self) -> None:
        """Commit a block that is still running when its client closes, or long after its hold was lost."""
        with suppress(RuntimeError):  # its event loop has ended
            self._lose(Closed("the client is closed"))
        self.conclude(GeneratorExit())
        self.queue()
        self.client._backlog().leave(self)

    def conclude(self, error: BaseException | None) -> None:
        """Choose the settlement for work that has ended, unless there is one. What was reported has been spent."""
        self._fail_if_lost()
        if error and is_cancellation(error):
            self._outcome = self._outcome or ("fail" if self.decision.policy else "")
            self.choose(commit=True)
        else:
            self.choose(commit=error is None or self._reported or self.began)

    def resolve(self, result: str) -> None:
        """Choose the settlement for ok, fail or free, unless there is one. A reported outcome wins."""
        self._fail_if_lost()
        if self.decision.policy and not self._outcome and result != "free":
            self._outcome = result
        self.choose(commit=result != "free" or bool(self._outcome))

    def _fail_if_lost(self) -> None:
        """The loss may have stopped the work, so how that ended says nothing. Unlike lost, any thread may call this."""
        if not self._outcome and (self._loss or self._expired()):
            self._note(self._figures, "fail")

    def choose(self, commit: bool) -> None:
        if self._settlement:
            return
        call, outcome = self._call, ["OUTCOME", self._outcome] if self._outcome and self.decision.policy else []
        if commit:
            plain: Command = ["RL.COMMIT", call.id, *(outcome if self._outcome == "fail" else [])]
            about = f"hold={call.id!r} {describe(call)} estimate={call.cost} report={[*self._figures, *outcome]}"
            self._settlement = Settlement(["RL.COMMIT", call.id, *self._figures, *outcome], plain, about)
        else:
            cancel: Command = ["RL.CANCEL", call.id]
            # Under on_expiry = "charge", a cancel matters after the ttl too. But by then, a caller's own name may be a
            # later attempt's.
            self._settlement = Settlement(cancel, cancel, until=self.io.now() + self._ttl if self.named else math.inf)

    def queue(self) -> None:
        """Leave the settlement to the backlog. Any thread may call this."""
        if self._settlement and self._stored and not self._sent:
            self._sent = True
            self.client._backlog().add(self._settlement)

    def expire(self) -> None:
        """Free the permits in the background. The hold can still be settled for limits.id_ttl."""
        if self._stored:
            renew: Command = ["RL.RENEW", self.decision.id, millis(0.001)]
            self.client._backlog().add(Settlement(renew, renew, until=self._valid_until))

    def mark_ended(self) -> None:
        """Wake wait_lost and the renewals."""
        with suppress(RuntimeError):  # its event loop has ended
            self._ended.set()
            self._work_ended.set()

    async def settle(self, explicit: bool, wait: bool = True) -> None:
        """Send the settlement. If it gets no answer, queue it; that is an error only for an explicit call."""
        try:
            await self._settle(explicit, wait)
        finally:
            self.client._backlog().leave(self)

    async def _settle(self, explicit: bool, wait: bool) -> None:
        lost, backlog, entry = self.lost, self.client._backlog(), self._settlement
        self._ended.set()
        self._work_ended.set()
        if not entry or not self._stored or self._settled or (self._sent and not explicit):
            return
        if lost or not wait or (backlog.draining and not explicit):
            self.queue()
            return
        settings, self._sent = self.client._settings, True
        backlog.in_flight.add(entry)
        try:
            cluster = self.client._cluster()
            await entry.send(cluster, settings.fallback_timeout if settings.fallback else math.inf)
        except BaseException as error:
            if isinstance(error, Error) and not isinstance(error, Closed) and not unanswered(error, cluster):
                backlog.lose(entry, error)
                raise
            backlog.add(entry)
            if not isinstance(error, Error) or (explicit and not (settings.fallback and type(error) is Unavailable)):
                raise
            settings.log.failure(error, self.io.now())
        else:
            self._settled = True
            backlog.remove(entry)
            if entry.refusal:  # the estimate was committed, because the work was done
                raise entry.refusal
        finally:
            backlog.in_flight.discard(entry)

    async def end(self, commit: bool) -> None:
        if not commit and self._settlement and self._settlement.lost:  # a user who may not commit can still cancel
            self._settlement = None
        if commit and self.in_middleware:  # before the response, so settle cannot judge it
            if not self._settlement:
                self._note(self._figures, self._outcome or "fail")
            self.resolve("fail")
        self.choose(commit)
        await self.settle(explicit=True)

    async def exit(self, error: BaseException | None, wait: bool = True) -> None:
        """End a with block."""
        if self._stream:
            if error:
                await self._stream.fail(error)
            return
        if self.in_middleware and not self._settlement:  # a handler's own block, which settle cannot judge
            self._note(self._figures, self._outcome or "fail")
            self.resolve("fail")
        self.conclude(error)
        try:
            await self.settle(explicit=False, wait=wait)
        except Error as failure:
            if not error:
                raise
            self.client._settings.log.failure(failure, self.io.now())  # the block's own exception matters more
        if self._loss and not error:
            raise self.loss()

    def resume(self) -> None:
        """Let the server read on in a response's body, unless it has left that for too long."""
        since, self.unread_since = self.unread_since, math.inf
        if self._loss and self.io.now() - since >= self._ttl:
            raise self.loss()

    def loss(self) -> HoldLost:
        error = HoldLost(f"the permit was lost: {self._loss}")
        error.__cause__ = self._loss
        return error

    def _lose(self, cause: Error) -> None:
        if not self._ended.is_set():
            self._loss = cause
            self._ended.set()

    async def _renew(self, timeout: float) -> None:
        sent = self.io.now()
        if await self.client._cluster().send(["RL.RENEW", self.decision.id, millis(self._ttl)], timeout) != 1:
            raise HoldLost("it has expired or was released")
        self._valid_until = sent + self._ttl

    async def _keep(self) -> None:
        try:
            await self._renew_until_end()
            if self._loss and not self._settlement:
                await self._work_ended.wait(LOST_WORK_TIME)
                self._commit_overdue()
        finally:
            if not self._stream:
                self._lose(Closed("the client is closed, or its event loop has ended"))

    def _commit_overdue(self) -> None:
        if self._settlement:
            return
        if self._stream:  # a thread that waits for its source cannot be interrupted
            self._overdue = True
            self._stream.give_up()
        elif self in self.client._backlog().blocks:
            self._overdue = True
            self.give_up()

    async def _renew_until_end(self) -> None:
        due, closed_by = self._valid_until - self._ttl * 2 / 3, math.inf
        while not await self._ended.wait(due - self.io.now()) and not self.lost and not self._sent:
            now, stream = self.io.now(), self._stream
            if now - self.unread_since >= self._ttl:
                self.resolve("fail")
                self._lose(HoldLost(f"nobody read the response for its ttl of {self._ttl:g} s"))
                await self.settle(explicit=False, wait=False)
                return
            if stream and now >= closed_by:
                stream.give_up()
                return
            if stream and closed_by == math.inf and now - stream.idle_since >= self._ttl:
                closed_by = now + 2 * CLEAN_UP_TIMEOUT  # the source keeps its permit while it closes
                stream.interrupt(HoldLost(f"nobody read the stream for its ttl of {self._ttl:g} s"))
            due = now + self._ttl / 3
            try:
                if self._stored:
                    await self._renew(self._valid_until - now)
            except Error as error:
                if isinstance(error, Closed) or not unanswered(error, self.client._cluster()):
                    self._lose(error)
                due = min(self.io.now() + POLL, self._valid_until)
        if self._stream and self._loss:
            self._stream.interrupt(self.loss())


async def reserve(client: BaseClient, call: Call, ttl: float, renew: bool) -> HoldState:
    counters = client._backlog().counters
    try:
        state = await _reserve(client, call, ttl, renew)
    except Error as error:
        counters.add(error.decision if isinstance(error, Denied) else None)
        raise
    counters.add(state.decision)
    return state


async def _reserve(client: BaseClient, call: Call, ttl: float, renew: bool) -> HoldState:
    if not 0.001 <= ttl < math.inf:
        raise InvalidCall(f"the ttl is {ttl}; pass at least 0.001 seconds")
    cluster, backlog = client._cluster(), client._backlog()
    admission, since, state, held = Admission(cluster, call, ttl), cluster.io.now(), None, False
    backlog.in_flight.add(admission)
    try:
        decision = await admission.decide()
        if not decision.allowed:
            raise Denied(decision)
        state = HoldState(client, admission.call, decision, ttl, since)
        state.named = bool(call.id)
        if renew or call.max_wait:
            await state.confirm(strict=renew)
        if renew:
            state.keep()
        held = state._stored
        return state
    finally:
        granted = state is not None and state._stored
        # A name of the caller's is theirs to repeat.
        if not held and not call.id and (granted or admission.request.in_doubt):
            cancel: Command = ["RL.CANCEL", admission.call.id]
            backlog.add(Settlement([*cancel, "ABANDON"], cancel))
        backlog.in_flight.discard(admission)


class BaseHold:
    """A cost that is set aside."""

    def __init__(self, state: HoldState) -> None:
        self._state = state
        self.decision = state.decision

    def report(
        self, cost: int | None = None, *, costs: Mapping[str, int] | None = None, ok: bool | None = None
    ) -> None:
        """Say what the commit charges, in place of the estimate. Earlier costs or an earlier ok stay if left out.

        For a policy, costs has the actual values of its cost attributes, and ok is the outcome.
        """
        self._state.report(cost, costs, ok)
