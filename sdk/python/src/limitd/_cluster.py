"""Sends commands to the leader, and fails over."""

import itertools
import math
import random
import threading
from collections.abc import Callable, Coroutine
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from ._call import Command
from ._errors import Closed, Error, NetworkError, ReplyError, Unavailable
from ._io import IO, PENDING
from ._pool import Pool
from ._settings import Settings

REFRESH_INTERVAL = 1  # how often a client that is in use asks a node about the cluster
MIN_PATIENCE = 0.1  # plus two round trips: how long the leader may take before it counts as late
POLL = 0.05

Info = dict[str, str]


def number(info: Info, name: str) -> int:
    return int(info[name]) if info.get(name, "").isdecimal() else 0


def temporary(error: Error) -> bool:
    """Follows docs/errors.md."""
    if not isinstance(error, ReplyError):
        return isinstance(error, NetworkError)
    codes = "INDOUBT", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "BUSY"
    return error.code in codes or error.message.startswith("max number of clients")


def backoff(rounds: int) -> float:
    """The pause after all nodes have failed, that many times before."""
    return random.uniform(0, 0.025 * (1 << min(rounds, 4)))


@dataclass(eq=False)
class Leadership:
    """What a leader has reported about itself."""

    info: Info
    patience: float

    def ended_in(self, view: Info) -> bool:
        return (
            view.get("raft_leader_id", "") not in ("", self.info.get("node_id"))
            and view.get("cluster_id") == self.info.get("cluster_id")
            and number(view, "raft_term") > number(self.info, "raft_term")
        )


@dataclass(eq=False)
class Node:
    name: str
    calls: Pool
    checks: Pool  # separate, because waiting calls can fill their pool
    leads: Leadership | None = None
    replaced: int = 0  # how often the node was found silent and replaced


@dataclass
class Doubt:
    """Whether a command may have run."""

    raised: bool = False


class Cluster:
    """The client's view of the nodes, in one process and event loop."""

    def __init__(self, settings: Settings, io: IO) -> None:
        self.settings, self.io = settings, io
        self.down = False
        self._nodes = [
            Node(f"{addr[0]}:{addr[1]}", Pool(io, addr, settings.pool_size), Pool(io, addr, 2))
            for addr in settings.addrs
        ]
        self._current = self._nodes[0]
        self._closed = io.event()
        self._lock = threading.Lock()
        self._next_run: dict[object, float] = {}
        self._short_ids = 0.0, -math.inf  # their lifetime, and until when to use it

    def close(self) -> None:
        self._closed.set()
        for node in self._nodes:
            node.calls.close()
            node.checks.close()

    def ensure_open(self) -> None:
        if self._closed.is_set():
            raise Closed("the client is closed")

    async def sleep(self, seconds: float) -> None:
        if seconds > 0:
            await self._closed.wait(seconds)
        self.ensure_open()

    def log(self, error: Exception) -> None:
        self.settings.log.failure(error, self.io.now())

    async def send(self, command: Command, timeout: float = math.inf, repeat: Command | None = None) -> Any:
        """Send an idempotent command until a node answers. repeat replaces it once it may have run."""
        deadline, doubt = self.io.now() + min(timeout, self.settings.timeout), Doubt()
        for tries in itertools.count(1):
            node = self._current
            try:
                reply = await self._try(
                    node, node.calls, repeat if repeat and doubt.raised else command, deadline, doubt
                )
            except Error as error:
                if not temporary(error):
                    raise
                self._move(node, self._nodes[(self._nodes.index(node) + 1) % len(self._nodes)])
                rounds, rest = divmod(tries, len(self._nodes))
                await self.sleep(0 if rest else min(backoff(rounds - 1), deadline - self.io.now()))
                if self.io.now() >= deadline:
                    message = f"no answer from the cluster; last error, from {node.name}: {error}"
                    raise Unavailable(message, doubt.raised) from error
            else:
                self._background("refresh", REFRESH_INTERVAL, self._refresh, node)
                return reply

    def watch(self, peek: Command) -> None:
        """Repeat a peek in the background until it is answered. Once that has timed out too, the cluster is down."""
        self._background("watch", 0, self._watch, peek)

    def id_ttl(self) -> float:
        """The lifetime of a new automatic ID, or 0 for limits.id_ttl."""
        ttl, until = self._short_ids
        return ttl if self.io.now() < until else 0

    async def _try(self, node: Node, pool: Pool, command: Command, deadline: float, doubt: Doubt) -> Any:
        began, replaced = self.io.now(), node.replaced
        deadline = min(deadline, began + self.settings.attempt_timeout)

        def patience() -> float:
            self.ensure_open()
            now, leads = self.io.now(), node.leads
            if now >= deadline:
                raise NetworkError("timed out")
            if pool is node.calls and node.replaced != replaced:
                raise NetworkError("the leader is silent and has been replaced")
            if pool is node.calls and leads and now - began >= leads.patience:
                self._background(("check", node), MIN_PATIENCE, self._check_leader, node, leads)
            return min(POLL, deadline - now)

        self.ensure_open()
        connection = await pool.get(patience)
        doubted, doubt.raised = doubt.raised, True
        try:
            await connection.send(command)
            reply = await connection.receive(max(0, min(POLL, deadline - self.io.now())))
            while reply is PENDING:
                reply = await connection.receive(patience())
        except ReplyError as error:
            doubt.raised = doubted or error.code == "INDOUBT"
            if error.code in ("ERR", "NOPERM", "OOM") and not temporary(error):
                pool.put(connection)
            else:
                pool.discard(connection)
            raise
        except BaseException as error:
            pool.discard(connection)  # its reply must not reach another call
            if isinstance(error, NetworkError):
                pool.discard_idle()  # after a restart of the node, each of them would cost a try
            raise
        pool.put(connection)
        return reply

    def _move(self, old: Node, new: Node) -> None:
        with self._lock:
            if self._current is old:
                self._current = new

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

    async def _watch(self, peek: Command) -> None:
        try:
            while True:
                try:
                    await self.send(peek)
                    return
                except Unavailable:
                    self.down = True
                except Error:
                    return
                await self.sleep(0.1)
        finally:
            self.down = False

    async def _info(self, node: Node) -> Info:
        """The fields of INFO raft and INFO ids, or none if the node does not answer."""
        began = self.io.now()
        try:
            text = await self._try(node, node.checks, ["INFO", "raft", "ids"], math.inf, Doubt())
        except (NetworkError, ReplyError):
            return {}
        lines = text.decode(errors="replace").splitlines() if isinstance(text, bytes) else []
        info = {name: value for name, _, value in (line.partition(":") for line in lines)}
        leads = info.get("raft_role") == "leader" and len(self._nodes) > 1
        node.leads = Leadership(info, MIN_PATIENCE + 2 * (self.io.now() - began)) if leads else None
        return info

    async def _refresh(self, node: Node) -> None:
        """Any node answers correctly, so no call waits for this or fails because of it."""
        view = await self._info(node)
        self._note_ids(view)
        if view.get("raft_leader_id", "") not in ("", view.get("node_id")):
            for other in self._nodes:
                if other is not node:
                    self._background(("follow", other), 0, self._follow, node, other, view)

    async def _follow(self, node: Node, other: Node, view: Info) -> None:
        """Compares IDs, because the addresses that nodes advertise need not be those that the client uses."""
        info = await self._info(other)
        same_cluster = info.get("cluster_id") == view.get("cluster_id")
        if same_cluster and info.get("node_id") == view["raft_leader_id"] and info.get("raft_role") == "leader":
            self._move(node, other)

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
                await self._try(node, node.checks, ["PING"], math.inf, Doubt())
        finally:
            over.set()
