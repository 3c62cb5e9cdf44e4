"""The options of a client."""

import logging
import math
import re
import ssl
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TypedDict

from ._errors import Error
from ._fallback import Fallback
from ._lock import process_lock

LOG_INTERVAL = 10


class Options(TypedDict, total=False):
    """The keyword arguments of Client and AsyncClient. Settings has their meanings and defaults."""

    username: str | None
    password: str | None
    tls: ssl.SSLContext | None
    db: int
    pool_size: int
    timeout: float
    attempt_timeout: float
    fallback: Fallback | None
    fallback_timeout: float
    follow_leader: bool


class Log:
    """Logs few errors, because in an outage every request has one."""

    def __init__(self) -> None:
        self._quiet_until = -math.inf

    def failure(self, error: Exception, now: float) -> None:
        with process_lock:
            if now < self._quiet_until:
                return
            self._quiet_until = now + LOG_INTERVAL
        logging.getLogger("limitd").warning("rate limit call failed: %r", str(error))


@dataclass
class Settings:
    addrs: list[tuple[str, int]]
    username: str | None = None
    password: str | None = field(default=None, repr=False)
    tls: ssl.SSLContext | None = None
    db: int = 0
    pool_size: int = 100
    """Connections to each node."""
    timeout: float = 5
    """Bounds a command with its retries. Keep it below the cluster's limits.id_ttl."""
    attempt_timeout: float = 0
    """Bounds one try on one node. 0 means 2 s, or half of timeout if that is less."""
    fallback: Fallback | None = None
    """Decides when the cluster does not. Without one, such calls raise Unavailable."""
    fallback_timeout: float = 0.2
    follow_leader: bool = True
    """If false, the client uses the first address that works, and returns to an earlier one when that works again."""
    log: Log = field(default_factory=Log, init=False)
    untested_until: float | None = field(default=None, init=False)
    """Set by the first call. Until then or the first login, a slow connection may yet be refused."""
    refusal: Error | None = field(default=None, init=False)
    """Prevents fallbacks until a login succeeds, also in an event loop or process that has not seen it."""

    def __post_init__(self) -> None:
        self.attempt_timeout = self.attempt_timeout or min(2, self.timeout / 2)
        for name in "timeout", "attempt_timeout", "fallback_timeout":
            if not 0 < getattr(self, name) <= 86400:
                raise ValueError(f"{name} is {getattr(self, name)}; pass more than 0 and at most 86400 seconds")
        if self.db < 0 or not 1 <= self.pool_size <= 65535:
            raise ValueError("db must not be negative, and pool_size is from 1 to 65535")
        if not isinstance(self.tls, ssl.SSLContext | None):
            raise TypeError("tls needs an ssl.SSLContext, such as ssl.create_default_context()")
        if not isinstance(self.follow_leader, bool):
            raise TypeError("follow_leader needs True or False")
        if not isinstance(self.fallback, Fallback | None):
            raise TypeError("fallback needs limitd.ADMIT_ALL or a limitd.LocalLimit")


def parse_addrs(addrs: str | Sequence[str]) -> list[tuple[str, int]]:
    parsed = []
    for i, addr in enumerate(addrs.split(",") if isinstance(addrs, str) else addrs):
        match = re.fullmatch(r"(?:\[([^]]+)]|([^:/@\s]+)):([0-9]{1,5})", addr.strip())
        if not match or not 0 < int(match[3]) < 65536:
            raise ValueError(f"address {i + 1} is not host:port")  # not quoted, because a URL may hold a password
        parsed.append((match[1] or match[2], int(match[3])))
    if not parsed:
        raise ValueError("a client needs the address of at least one node")
    return parsed
