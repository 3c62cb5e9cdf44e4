"""One node: its connections, their login, and what is known about it."""

import math
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from ._call import Command
from ._errors import Error, NetworkError, Refused, ReplyError
from ._io import IO, PENDING, Connection
from ._pool import Pool
from ._settings import Settings

MAX_WAITERS = 10_000  # as many as a node accepts
MAX_LOGIN_DELAY = 1  # after which a node refuses a wrong password

Info = dict[str, str]


def number(info: Info, name: str) -> int:
    return int(info[name]) if info.get(name, "").isdecimal() else 0


def temporary(error: Error) -> bool:
    """Follows docs/errors.md."""
    if not isinstance(error, ReplyError):
        return isinstance(error, NetworkError)
    codes = "INDOUBT", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "BUSY"
    return error.code in codes or error.message.startswith("max number of clients")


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


class Node:
    """on_refusal is told when the node refuses the login of a call's connection."""

    def __init__(self, settings: Settings, io: IO, addr: tuple[str, int], on_refusal: Callable[[Error], None]) -> None:
        self._settings, self._io, self._addr = settings, io, addr
        self.name = f"{addr[0]}:{addr[1]}"
        # Separate pools, because slow or waiting calls can fill theirs.
        self.calls = Pool(io, partial(self.connect, on_refusal), settings.pool_size, settings.pool_size)
        self.waits = Pool(io, partial(self.connect, on_refusal), MAX_WAITERS, settings.pool_size)
        self.checks = Pool(io, self.connect, 2, 2)
        self.leads: Leadership | None = None
        self.nonvoter_at = -math.inf  # when it last said that it cannot lead
        self.round_trip = 0.0  # of its last INFO
        self.replaced = 0  # how often the node was found silent and replaced
        self.in_quorum_at = -math.inf  # when it last named a leader
        self.answers = False  # whether the last try got a reply after the login
        self.responds = False  # whether its last failure was an error reply
        self.refusal: Error | None = None  # until a login succeeds
        self.unjudged: set[Connection] = set()  # logins that the node has received and not yet answered

    def close(self) -> None:
        for pool in self.calls, self.waits, self.checks:
            pool.close()

    async def connect(self, on_refusal: Callable[[Error], None] | None = None) -> Connection:
        connection = None
        try:
            connection = await self._io.connect(*self._addr)
            await self._log_in(connection)
        except BaseException as error:
            if connection:
                connection.close()
            if isinstance(error, NetworkError) and error.tls:
                self.refusal = Refused(f"TLS with {self.name} failed: {error}")
            elif isinstance(error, ReplyError) and not temporary(error) and error.code != "OOM":
                self.refusal = error
                if on_refusal:
                    on_refusal(error)
            raise
        finally:
            if connection:
                self.unjudged.discard(connection)
        self.refusal, self.answers, self._settings.untested_until = None, True, -math.inf
        self._settings.refusal = None
        return connection

    async def _log_in(self, connection: Connection) -> None:
        """A node delays its refusal of a password, but answers the PING first. That tells the delay from an outage."""
        user, password, db = self._settings.username, self._settings.password, self._settings.db
        login: list[Command] = [["AUTH", *([user] if user else []), password or ""]] if user or password else []
        steps: list[Command] = [*login, ["SELECT", db]] if db else login
        await connection.send(["PING"], *steps)
        try:
            await self._expect_reply(connection, self._settings.attempt_timeout)
        except ReplyError as error:
            if error.code != "NOAUTH" or not login:
                raise
        if login:
            self.unjudged.add(connection)
        for _ in steps:
            await self._expect_reply(connection, self._settings.attempt_timeout + 2 * MAX_LOGIN_DELAY)

    async def _expect_reply(self, connection: Connection, timeout: float) -> None:
        if await connection.receive(timeout) is PENDING:
            raise NetworkError("the login timed out")
