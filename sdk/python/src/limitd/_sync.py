"""The client for threads."""

import math
import os
from collections.abc import Callable, Coroutine, Iterable, Sequence
from functools import wraps
from typing import Any, Concatenate, ParamSpec, Self, TypeVar, Unpack

from ._admit import charge
from ._backlog import CLOSE_TIMEOUT
from ._base import BaseClient
from ._call import Attributes, Call, CallOptions, Decision, Limits
from ._cluster import Cluster
from ._errors import InvalidCall
from ._hold import BaseHold, reserve
from ._lock import process_lock
from ._operations import Operations
from ._settings import Options, Settings, parse_addrs
from ._stream import Stream, Tie
from ._threads import ThreadIO, run

P = ParamSpec("P")
T = TypeVar("T")


def blocking(
    operation: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[BaseClient, P], T]:
    @wraps(operation)
    def method(self: BaseClient, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run(operation(self, *args, **kwargs))

    return method


class Hold(BaseHold):
    """A cost that is set aside. A with block commits it, or cancels it on an error before any report.

    An invalid report raises, and commits the estimate. The work counts as cancelled after
    CancelledError, GeneratorExit, KeyboardInterrupt, SystemExit or a framework's disconnect error.
    Without a with block, commit or cancel the hold yourself, unless it has a stream.
    """

    def commit(self) -> None:
        """End the hold now, and charge what was reported or else the estimate.

        An unanswered commit is retried in the background, even if it raises Unavailable.
        """
        run(self._state.end(commit=True))

    def cancel(self) -> None:
        """End the hold now, and charge nothing."""
        run(self._state.end(commit=False))

    def stream(self, source: Iterable[T]) -> Stream[T]:
        """Renew the hold until the returned iterator ends, and settle it then instead of at the end of the block.

        A thread notices a hang-up only between items.

        A stream whose hold is lost, or that nobody reads for ttl, is committed and raises HoldLost.
        """
        if not isinstance(source, Iterable):
            raise InvalidCall(f"a {type(source).__name__} is not iterable; an async source needs an AsyncClient")
        tie = Tie(self._state, source)
        self._state.tie(tie)
        return Stream(tie)

    def __enter__(self) -> Self:
        self._state.enter()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, *_: object) -> None:
        run(self._state.exit(error))


class Permit(Hold):
    """A hold that renews itself. If it is lost, the with block ends with HoldLost."""

    @property
    def lost(self) -> bool:
        """Whether others may be using the permit's units. If so, stop the work."""
        return self._state.lost

    def wait_lost(self, timeout: float = math.inf) -> bool:
        """Wait until the permit is lost or has ended, and return lost."""
        return run(self._state.wait_lost(timeout))


class Client(BaseClient):
    """Calls a cluster. Share one client between threads; it also works after a fork.

    addrs has the host:port of each node's RESP listener, as a list or with commas. It connects on first use.

    The options are username, password, db, tls, timeout, attempt_timeout, follow_leader, pool_size,
    fallback and fallback_timeout.
    Times are in seconds, tls is an ssl.SSLContext, and pool_size is the number of connections to
    each node. The logger "limitd" records fallbacks and lost commits.

    In any call, id="" raises InvalidCall, because a missing value would let a repeat take effect
    twice. To have an ID generated, leave id out.
    """

    def __init__(self, addrs: str | Sequence[str], **options: Unpack[Options]) -> None:
        super().__init__(Settings(parse_addrs(addrs), **options))
        self._view = os.getpid(), Cluster(self._settings, ThreadIO(self._settings), self._backlog().counters)

    def take(self, key: str, limit: str, **options: Unpack[CallOptions]) -> Decision:
        """Charge a key if it is within its limit, such as "100/min". A denial is not an error."""
        return run(charge(self._cluster(), Call(key, limit, **options)))

    def take_all(self, limits: Limits, **options: Unpack[CallOptions]) -> Decision:
        """Charge each (key, limit) or (key, limit, cost) if all have room, and otherwise none."""
        return run(charge(self._cluster(), Call(limits=limits, **options)))

    def check(self, policy: str, attributes: Attributes, **options: Unpack[CallOptions]) -> Decision:
        """Charge a call if a policy allows it."""
        return run(charge(self._cluster(), Call(policy=policy, attributes=attributes, **options)))

    def reserve(
        self,
        key: str = "",
        limit: str = "",
        *,
        policy: str = "",
        attributes: Attributes | None = None,
        limits: Limits = (),
        ttl: float = 60,
        **options: Unpack[CallOptions],
    ) -> Hold:
        """Set the cost aside for ttl seconds, or raise Denied."""
        call = Call(key, limit, policy=policy, attributes=attributes, limits=limits, **options)
        return Hold(run(reserve(self, call, ttl, renew=False)))

    def acquire(
        self,
        key: str = "",
        limit: str = "",
        *,
        policy: str = "",
        attributes: Attributes | None = None,
        limits: Limits = (),
        ttl: float = 30,
        **options: Unpack[CallOptions],
    ) -> Permit:
        """Like reserve, but renew the hold every third of ttl. For limits such as "concurrent:10"."""
        call = Call(key, limit, policy=policy, attributes=attributes, limits=limits, **options)
        return Permit(run(reserve(self, call, ttl, renew=True)))

    peek = blocking(Operations.peek)
    refund = blocking(Operations.refund)
    reset = blocking(Operations.reset)
    drain = blocking(Operations.drain)
    signal = blocking(Operations.signal)
    grant_credits = blocking(Operations.grant_credits)
    list_credits = blocking(Operations.list_credits)
    revoke_credits = blocking(Operations.revoke_credits)
    usage = blocking(Operations.usage)
    set_override = blocking(Operations.set_override)
    delete_override = blocking(Operations.delete_override)
    list_overrides = blocking(Operations.list_overrides)
    ban = blocking(Operations.ban)
    unban = blocking(Operations.unban)
    list_bans = blocking(Operations.list_bans)

    def close(self, timeout: float = CLOSE_TIMEOUT) -> None:
        """End all calls and streams, and wait up to timeout for running blocks and pending commits.

        At a normal exit, the client waits for pending commits without this call. It does not wait
        for with blocks that are still running, and commits their holds as failures. A block that is
        still running when close commits it ends with HoldLost.
        """
        self._begin_close(timeout)
        cluster, backlog = self._cluster(), self._backlog()
        backlog.draining = cluster.closing = True
        try:
            run(backlog.close(cluster.io, timeout))
        finally:
            cluster.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _cluster(self) -> Cluster:
        """A forked child has none of the parent's threads, and must not use its connections."""
        if self._view[0] == os.getpid():
            return self._view[1]
        with process_lock:
            if self._view[0] != os.getpid():
                self._view = os.getpid(), Cluster(self._settings, ThreadIO(self._settings), self._backlog().counters)
                if self._closed:
                    self._view[1].close()
            return self._view[1]
