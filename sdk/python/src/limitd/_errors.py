"""The exceptions of the package."""

import math
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._call import Decision


class Error(Exception):
    """The base of the client's exceptions."""


class Unavailable(Error):
    """No node decided in time. If in_doubt is true, the call may nevertheless have taken effect, once."""

    def __init__(self, message: str, in_doubt: bool = False) -> None:
        super().__init__(message)
        self.in_doubt = in_doubt


class Refused(Unavailable):
    """A certificate was not accepted, TLS met a plaintext port, or a login was left unanswered. No fallback applies."""


class ReplyError(Error):
    """An error reply of a node, with a code such as ERR, NOPERM or OOM."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(code, message)
        self.code, self.message = code, message

    def __str__(self) -> str:
        return f"{self.code} {self.message}"


class InvalidCall(Error, ValueError):
    """The client did not send a call, because an argument is wrong."""


class InvalidKey(InvalidCall):
    """The wrong argument is a key or an attribute, which usually comes from an end user."""


class SetupError(InvalidCall):
    """An adapter's options do not suit its limit."""


class Denied(Error):
    """A hold was not admitted."""

    def __init__(self, decision: "Decision") -> None:
        super().__init__(decision)
        self.decision = decision

    def __str__(self) -> str:
        wait = self.decision.retry_after
        advice = "the call can never pass" if wait == math.inf else f"retry in {wait:g} s"
        return f"denied ({self.decision.reason}): {advice}"


class HoldLost(Error):
    """A permit was not renewed in time, so others may be using its units."""


class Closed(Error):
    """The client was used after close()."""


class NetworkError(Error):
    """One try on one node got no reply. Callers see Unavailable instead."""

    tls = False
    """Whether one side rejected the other's TLS, as opposed to the connection breaking."""
