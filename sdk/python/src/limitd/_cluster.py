"""Sends commands to the leader, and fails over."""

import itertools
import math
import random
import threading
from collections.abc import Callable, Coroutine
from contextlib import suppress
from copy import copy
from dataclasses import dataclass, field
from typing import Any

from ._call import Command, millis
from ._counters import Counters
from ._errors import Closed, Error, NetworkError, Refused, ReplyError, Unavailable
from ._io import IO, PENDING
from ._node import Info, Leadership, Node, number, temporary
from ._pool import Pool
from ._settings import Settings

REFRESH_INTERVAL = 1  # how often a client that is in use asks a node about the cluster
PROMOTION_INTERVAL = 60  # how often the search for the leader includes a non-voter
MIN_PATIENCE = 0.1  # plus two round trips: how long the leader may take before it counts as late
POLL = 0.05
PROBE_INTERVAL = 0.2  # how often a node with waiting calls is asked whether it is alive and leads
LOGIN_INTERVAL = 1  # between logins after a refusal
FIRST_CONTACT = 1.5  # covers the first connection of a process that is busy starting
LONGEST_FAILOVER = 2.5
QUICK_PROBE = 0.5
SLOWER_BY = 0.2  # how much longer a node may take to answer than the current one, for the client to move to it
MAX_WAIT = 600  # of one request


def backoff(rounds: int) -> float:
    """The pause after all nodes have failed, that many times before."""
    return random.uniform(0, 0.025 * (1 << min(rounds, 4)))


@dataclass(slots=True)
class Request:
    """A command, and what has become of it."""

    command: Command
    first_only: Command = field(default_factory=list)
    """Left out once the command may have run, because the first copy may be waiting in a paused node."""
    new_id_at: int = 0
    """Until the command has been sent once: the index of its option ID, to send as NEWID."""
    wait_until: float = 0
    """Until when the node may delay its answer, with WAIT."""
    in_doubt: bool = False
    """Whether a copy that got no answer may have run."""
    decides: bool = False
    """Whether it asks for an admission, which a closing client refuses."""
    alive_at: float = 0
    """The timeouts count from this time, which advances while the command waits at a working node."""
    once: bool = False
    """Whether the command must not be repeated once it may have run."""
    fails_fast: bool = False
    """Whether the command is not repeated while the cluster is down."""
    node: Node | None = None
    """The one that was asked last."""


@dataclass
class Outage:
    """Lasts from a call that got no decision until a probe is answered."""

    since: float
    failed_at: float


class Moved(Exception):
    """A waiting call is not at the leader."""


class Cluster:
    """The client's view of the nodes, in one process and event loop."""

    def __init__(self, settings: Settings, io: IO, counters: Counters | None = None) -> None:
        self.settings, self.io, self.counters = settings, io, counters or Counters()
        self._outage: Outage | None = None
        self.closing = False  # it still renews and settles holds
        self.old_until = -math.inf  # a node does not know WITHHEADERS and NEWID
        self.refusal: Error | None = None  # until a login succeeds
        self._nodes = [Node(settings, io, addr, self._remember) for addr in settings.addrs]
        self._current = self._nodes[0]
        self._closed = io.event()
        self._lock = threading.RLock()  # the garbage collector can end a hold at any point
        self._next_run: dict[object, float] = {}
        self._short_ids = 0.0, -math.inf  # their lifetime, and until when to use it

    def close(self) -> None:
        self._closed.set()
        for node in self._nodes:
            node.close()

    def ensure_open(self, decides: bool = False) -> None:
        if self._closed.is_set() or (decides and self.closing):
            raise Closed("the client is closed")

    async def sleep(self, seconds: float) -> None:
        if seconds > 0:
            await self._closed.wait(seconds)
        self.ensure_open()

    def log(self, error: Exception) -> None:
        self.settings.log.failure(error, self.io.now())

    async def send(self, command: Command, timeout: float = math.inf) -> Any:
        return await self.ask(Request(command), timeout)

    async def ask(self, request: Request, timeout: float) -> Any:
        """Send a request until a node answers."""
        timeout, request.alive_at, tries = min(timeout, self.settings.timeout), self.io.now(), 0
        if self.settings.untested_until is None and (self.settings.password or self.settings.tls):
            self.settings.untested_until = request.alive_at + min(FIRST_CONTACT, self.settings.timeout)
        while True:
            if self.refusal:
                self.ensure_open()
                raise self.refusal_of(request, self.refusal)
            down = request.fails_fast and self.down
            node = request.node = self._responding_node(request) if down else self._current
            pool = node.waits if request.wait_until and request.wait_until > self.io.now() else node.calls
            try:
                reply = await self._try(node, pool, request, timeout)
            except Moved:
                continue
            except Error as error:
                if not temporary(error):
                    raise
                node.responds = isinstance(error, ReplyError)
                if down:
                    raise Unavailable(f"the cluster is still down; {node.name}: {error}", request.in_doubt) from error
                tries += 1
                if pool is node.waits and isinstance(error, ReplyError) and "already waiting" in error.message:
                    await self.sleep(min(backoff(tries), request.wait_until - self.io.now()))
                    request.alive_at = self.io.now()
                else:
                    await self._fail_over(node, request, timeout, tries, error)
            else:
                if request.alive_at >= self._next_run.get("refresh", -math.inf):  # spares most calls the lock
                    self._background("refresh", REFRESH_INTERVAL, self._refresh, node)
                return reply

    @property
    def down(self) -> bool:
        """Whether the outage is too long for a call to wait for its end."""
        if not (outage := self._outage):
            return False
        shorter, longer = sorted((self.settings.timeout, LONGEST_FAILOVER))
        return outage.failed_at >= outage.since + (shorter if self.settings.fallback else longer)

    def _responding_node(self, request: Request) -> Node:
        """Even without a quorum, a node may decide a call: under on_error, or under a regional policy."""
        self.ensure_open(request.decides)
        for node in self._nodes:
            if node.responds:
                return node
        raise Unavailable("the cluster is still down", request.in_doubt)

    def may_be_refused(self) -> bool:
        """Whether it is too early to take silence for an outage."""
        if self.refusal or any(node.unjudged for node in self._nodes):
            return True
        untested = self.io.now() < (self.settings.untested_until or -math.inf)
        return untested and any(node.calls.connecting or node.waits.connecting for node in self._nodes)

    async def _fail_over(self, node: Node, request: Request, timeout: float, tries: int, error: Error) -> None:
        """Prepare the next try, or raise if there is none."""
        self._move(node, self._nodes[(self._nodes.index(node) + 1) % len(self._nodes)])
        if request.once and request.in_doubt:
            raise Unavailable(f"no answer from {node.name}, and the call is not safe to repeat: {error}", True)
        deadline = request.alive_at + timeout
        rounds, rest = divmod(tries, len(self._nodes))
        if not rest and not self._note_refusal():
            await self.sleep(min(backoff(rounds - 1), deadline - self.io.now()))
        if self.io.now() < deadline:
            return
        while not self.refusal and self.may_be_refused():
            if self.io.now() >= request.alive_at + self.settings.timeout:
                raise Refused("the node delays its answer to the login; check the password", request.in_doubt)
            await self.sleep(0.01)
        if not self._note_refusal():
            message = f"no answer from the cluster; last error, from {node.name}: {error}"
            raise Unavailable(message, request.in_doubt) from error

    def _note_refusal(self) -> bool:
        """One node with a bad certificate is a failed node. It is a refusal if no other node answers."""
        refusal = next((node.refusal for node in self._nodes if node.refusal), None)
        if refusal and not any(node.answers for node in self._nodes):
            self._remember(refusal)
        return self.refusal is not None

    def refusal_of(self, request: Request, refusal: Error) -> Error:
        return Refused(str(refusal), request.in_doubt) if isinstance(refusal, Refused) else copy(refusal)

    def _remember(self, refusal: Error) -> None:
        with self._lock:
            if self.refusal:
                return
            self.refusal = self.settings.refusal = refusal
        try:
            self.io.spawn(self._await_login())
        except RuntimeError as error:  # no thread is to be had, so nothing would end the refusal
            self.refusal = None
            raise refusal from error

    async def _await_login(self) -> None:
        try:
            for node in itertools.cycle(self._nodes):
                if await self._closed.wait(LOGIN_INTERVAL):
                    return
                with suppress(NetworkError, ReplyError):
                    (await node.connect()).close()
                    for other in self._nodes:
                        other.refusal = None
                    self._current = node
                    return
        finally:
            self.refusal = None

    def watch(self, peek: Command, since: float) -> None:
        """Begin an outage, and repeat a peek in the background until it is answered.

        One probe is quick to leave a silent node, and the other waits for a slow one.
        """
        with self._lock:
            if self._outage:
                return
            outage = self._outage = Outage(since, self.io.now())
        try:
            for timeout in QUICK_PROBE, math.inf:
                self.io.spawn(self._probe(outage, peek, timeout))
        except RuntimeError as error:  # no thread is to be had
            self._outage = None
            self.log(error)

    def id_ttl(self) -> float:
        """The lifetime of a new automatic ID, or 0 for limits.id_ttl."""
        ttl, until = self._short_ids
        return ttl if self.io.now() < until else 0

    async def _try(self, node: Node, pool: Pool, request: Request, timeout: float) -> Any:
        began, replaced = self.io.now(), node.replaced
        wait_end = polled = began  # the end of this try's WAIT, and the last call of patience

        def patience() -> float:
            nonlocal polled
            self.ensure_open(request.decides)
            now, leads = self.io.now(), node.leads
            if wait_end > began:
                self._background(("probe", node), PROBE_INTERVAL, self._refresh, node)
                if node is not self._current and self._current.leads and not leads:
                    raise Moved
                if now - polled > 2 * POLL:  # this process has stalled, and sent no probe meanwhile
                    request.alive_at += now - polled - POLL
                next_probe = node.in_quorum_at + PROBE_INTERVAL + 2 * POLL
                request.alive_at = max(request.alive_at, min(next_probe, wait_end, now))
            since, polled = max(began, request.alive_at), now
            deadline = min(request.alive_at + timeout, since + self.settings.attempt_timeout)
            if now >= deadline:
                raise NetworkError("timed out")
            if pool is not node.checks and node.replaced != replaced:
                raise NetworkError("the leader is silent and has been replaced")
            if pool is not node.checks and leads and now - since >= leads.patience:
                self._background(("check", node), MIN_PATIENCE, self._check_leader, node, leads)
            return min(POLL, deadline - now)

        self.ensure_open(request.decides)
        try:
            connection = await pool.get(patience)
        except NetworkError:
            node.answers = False
            raise
        command = request.command if request.in_doubt else request.command + request.first_only
        if request.new_id_at:
            command = command.copy()
            command[request.new_id_at], request.new_id_at = "NEWID", 0
        if pool is node.waits and (wait := min(request.wait_until - self.io.now(), MAX_WAIT)) > 0:
            command, wait_end = [*command, "WAIT", millis(wait)], self.io.now() + wait
        doubted, request.in_doubt = request.in_doubt, True
        try:
            await connection.send(command)
            reply = await connection.receive(max(0, min(POLL, request.alive_at + timeout - self.io.now())))
            while reply is PENDING:
                reply = await connection.receive(patience())
        except ReplyError as error:
            request.in_doubt, node.answers = doubted or error.code == "INDOUBT", True
            expected = error.code == "CLUSTERDOWN" and request.fails_fast and self.down  # the probes reconnect
            if expected or error.code in ("ERR", "NOPERM", "OOM", "BUSY"):
                pool.put(connection)
            else:
                pool.discard(connection)
            raise
        except BaseException as error:
            pool.discard(connection)  # its reply must not reach another call
            if isinstance(error, NetworkError):
                node.answers = False
                pool.discard_idle()  # after a restart of the node, each of them would cost a try
            raise
        pool.put(connection)
        request.in_doubt, node.answers = doubted, True
        return reply

    async def _check(self, node: Node, *command: str) -> Any:
        return await self._try(node, node.checks, Request([*command], alive_at=self.io.now()), math.inf)

    def _move(self, old: Node, new: Node) -> None:
        with self._lock:
            if self._current is old:
                self._current = new

    def _move_unless_slower(self, old: Node, new: Node) -> None:
        if new.round_trip < old.round_trip + SLOWER_BY:
            self._move(old, new)

    def _background(
        self, name: object, pause: float, job: Callable[..., Coroutine[Any, Any, None]], *args: Any
    ) -> None:
        """Start a job, unless one of that name is running or has ended less than pause ago."""

        async def run() -> None:
            try:
                with suppress(Closed):
                    await job(*args)
            finally:
                self._next_run[name] = self.io.now() + pause

        with self._lock:
            if self.io.now() < self._next_run.get(name, -math.inf):
                return
            self._next_run[name] = math.inf
        try:
            self.io.spawn(run())
        except RuntimeError as error:  # no thread is to be had; the call does not depend on the job
            self._next_run[name] = self.io.now() + pause
            self.log(error)

    async def _probe(self, outage: Outage, peek: Command, timeout: float) -> None:
        try:
            while self._outage is outage:
                try:
                    await self.send(peek, timeout)
                    return
                except Refused:
                    return
                except Unavailable:
                    outage.failed_at = self.io.now()
                except Error:
                    return
                await self._closed.wait(PROBE_INTERVAL)
        finally:
            with self._lock:
                if self._outage is outage:
                    self._outage = None

    async def _info(self, node: Node) -> Info:
        """The fields of INFO raft and INFO ids, or none if the node does not answer."""
        began = self.io.now()
        try:
            text = await self._check(node, "INFO", "raft", "ids")
        except (NetworkError, ReplyError):
            return {}
        lines = text.decode(errors="replace").splitlines() if isinstance(text, bytes) else []
        info = {name: value for name, _, value in (line.partition(":") for line in lines)}
        if info.get("raft_leader_id"):
            node.in_quorum_at = self.io.now()
        node.nonvoter_at = self.io.now() if info.get("raft_role") == "nonvoter" else -math.inf
        leads = info.get("raft_role") == "leader" and len(self._nodes) > 1 and self.settings.follow_leader
        node.round_trip = self.io.now() - began
        node.leads = Leadership(info, MIN_PATIENCE + 2 * node.round_trip) if leads else None
        return info

    async def _refresh(self, node: Node) -> None:
        """Any node answers correctly, so no call waits for this or fails because of it."""
        if self.settings.refusal and not self.refusal:  # the event loop that was refused may have ended
            self._background("login", LOGIN_INTERVAL, self._log_in, node)
        view = await self._info(node)
        self._note_ids(view)
        if not self.settings.follow_leader:
            for earlier in self._nodes[: self._nodes.index(node)]:
                self._background(("return", earlier), REFRESH_INTERVAL / 2, self._return, node, earlier)
        elif view.get("raft_leader_id", "") not in ("", view.get("node_id")):
            for other in self._nodes:
                if other is not node and self.io.now() >= other.nonvoter_at + PROMOTION_INTERVAL:
                    self._background(("follow", other), 0, self._follow, node, other, view)

    async def _log_in(self, node: Node) -> None:
        with suppress(NetworkError, ReplyError):
            (await node.connect()).close()

    async def _return(self, node: Node, earlier: Node) -> None:
        if (await self._info(earlier)).get("raft_leader_id"):
            self._move_unless_slower(node, earlier)

    async def _follow(self, node: Node, other: Node, view: Info) -> None:
        """Compares IDs, because the addresses that nodes advertise need not be those that the client uses."""
        info = await self._info(other)
        same_cluster = info.get("cluster_id") == view.get("cluster_id")
        if same_cluster and info.get("node_id") == view["raft_leader_id"] and info.get("raft_role") == "leader":
            self._move_unless_slower(node, other)

    def _note_ids(self, info: Info) -> None:
        """While the user has half of limits.max_ids, a new ID lasts only as long as retries need it."""
        ttl_ms = self.settings.timeout * 1000 + 2 * number(info, "request_timeout_ms")
        crowded = 2 * number(info, "user_ids") >= number(info, "max_ids")
        accepted = number(info, "feature_level") >= 3 and ttl_ms <= number(info, "max_hold_ms")
        shorten = crowded and accepted and ttl_ms < number(info, "id_ttl_ms")
        self._short_ids = ttl_ms / 1000 if shorten else 0, self.io.now() + 3 * REFRESH_INTERVAL

    async def _check_leader(self, node: Node, leads: Leadership) -> None:
        """Leave a leader once it ignores a PING and another node names its successor.

        Neither is enough alone: a slow leader still decides its calls, and so does one that has handed over.
        """
        over = self.io.event()

        async def ask(witness: Node) -> None:
            pause = leads.patience
            while not await over.wait(pause):
                if leads.ended_in(await self._info(witness)) and not over.is_set():
                    over.set()
                    self._move(node, witness)
                    node.leads = None
                    node.replaced += 1
                pause = POLL

        try:
            for other in self._nodes:
                if other is not node:
                    self._background(("witness", node, other), 0, ask, other)
            with suppress(NetworkError, ReplyError):
                await self._check(node, "PING")
        finally:
            over.set()
