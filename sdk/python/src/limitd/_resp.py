"""The part of RESP2 that the client uses."""

import re
import ssl
from typing import Any

from ._call import Command, encode
from ._errors import NetworkError, ReplyError
from ._io import PENDING

MAX_REPLY = 1 << 20
MAX_DEPTH = 4
TAKE_REPLY = re.compile(rb"\*7\r\n" + rb":(-?\d{1,19})\r\n" * 7)  # the most frequent one


def pack(command: Command) -> bytes:
    text = "".join([f"${len(part)}\r\n{part}\r\n" for part in map(str, command)])
    if text.isascii():  # the lengths are those in bytes
        return f"*{len(command)}\r\n{text}".encode()
    parts = [b"$%d\r\n%b\r\n" % (len(data), data) for data in map(encode, command)]
    return b"*%d\r\n%b" % (len(parts), b"".join(parts))


class Incomplete(Exception):
    """The rest of a reply has not arrived."""


class Replies:
    """What a connection has received."""

    def __init__(self) -> None:
        self.data = b""

    def take(self) -> Any:
        """Return the next reply or PENDING, or raise it if it is an error."""
        if not self.data:
            return PENDING
        if match := TAKE_REPLY.fullmatch(self.data):
            self.data = b""
            return list(map(int, match.groups()))
        try:
            reply, end = parse(self.data, 0, MAX_DEPTH)
        except (Incomplete, ValueError) as error:
            if isinstance(error, Incomplete) and len(self.data) <= MAX_REPLY:
                return PENDING
            raise ReplyError("PROTOCOL", f"the address is not a RESP port: it sent {self.data[:40]!r}") from None
        self.data = self.data[end:]
        if isinstance(reply, ReplyError):
            raise reply
        return reply


def parse(data: bytes, start: int, depth: int) -> tuple[Any, int]:
    """Return the value at start, and its end."""
    end = data.find(b"\r\n", start)
    if end < 0:
        raise Incomplete
    kind, line, end = data[start : start + 1], data[start + 1 : end], end + 2
    if kind == b":":
        return int(line), end
    if kind == b"*" and depth:
        items = []
        for _ in range(int(line)):
            item, end = parse(data, end, depth - 1)
            items.append(item)
        return items, end
    if kind == b"$":
        size = int(line)
        if size < 0:
            return None, end
        if len(data) < end + size + 2:
            raise Incomplete
        return data[end : end + size], end + size + 2
    if kind == b"+":
        return line, end
    if kind == b"-":
        code, _, message = line.decode(errors="replace").partition(" ")
        return ReplyError(code, message), end
    raise ValueError(kind)


def network_error(cause: BaseException | None) -> NetworkError:
    """cause is None if the node closed the connection."""
    error = NetworkError((str(cause) or type(cause).__name__) if cause else "the node closed the connection")
    broke = isinstance(cause, ssl.SSLEOFError | ssl.SSLZeroReturnError | ssl.SSLSyscallError) or "EOF" in str(cause)
    error.tls = isinstance(cause, ssl.SSLError) and not broke
    return error
