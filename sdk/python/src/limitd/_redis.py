"""What both clients need to use redis-py's connections."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import redis

from ._errors import NetworkError, ReplyError
from ._settings import Settings

# redis-py removes the code from the errors that have a class. Which ones do depends on its version.
CODE_OF_CLASS = {
    "AuthenticationError": "NOAUTH",
    "BusyLoadingError": "LOADING",
    "ClusterDownError": "CLUSTERDOWN",
    "NoPermissionError": "NOPERM",
    "OutOfMemoryError": "OOM",
    "TryAgainError": "TRYAGAIN",
}
CODES = {*CODE_OF_CLASS.values(), "BUSY", "INDOUBT", "WRONGPASS", "WRONGTYPE"}


def connection_options(settings: Settings, host: str, port: int) -> dict[str, Any]:
    """Unlike redis.Redis, a bare connection never repeats a command. Only the core knows when that is safe."""
    options: dict[str, Any] = {"host": host, "port": port, "db": settings.db, "retry": None}
    options |= {"username": settings.username, "password": settings.password}
    options |= {"socket_connect_timeout": settings.attempt_timeout}
    return options if redis.__version__.startswith("4.") else options | {"protocol": 2}


@contextmanager
def translated() -> Iterator[None]:
    try:
        yield
    except (redis.RedisError, OSError, UnicodeError) as error:
        text = str(error)
        word, _, rest = text.partition(" ")
        if word in CODES:
            raise ReplyError(word, rest) from None
        if code := CODE_OF_CLASS.get(type(error).__name__):
            raise ReplyError(code, text) from None
        if isinstance(error, redis.ResponseError) or text.startswith("max number of clients"):
            raise ReplyError("ERR", text) from None
        if isinstance(error, redis.InvalidResponse):
            raise ReplyError("ERR", f"the address is not a RESP port: {text:.100}") from None
        raise NetworkError(text or type(error).__name__) from error
