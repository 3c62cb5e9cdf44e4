"""The Python client of limitd.

    limits = limitd.Client("127.0.0.1:6381,127.0.0.1:6382,127.0.0.1:6383")
    if limits.take("user:42", "100/min").allowed: ...

The web adapters are in limitd.flask, limitd.django, limitd.fastapi and limitd.asgi. limitd.httpx paces outgoing
requests, limitd.litellm is a callback for LiteLLM's proxy, and limitd.testing starts a node for an application's tests.
"""

from ._async import AsyncClient, AsyncHold, AsyncPermit
from ._async_stream import AsyncStream
from ._backlog import Stats
from ._call import Call, Decision
from ._errors import Closed, Denied, Error, HoldLost, InvalidCall, Refused, ReplyError, Unavailable
from ._fallback import ADMIT_ALL, LocalLimit
from ._http import Refusal, refusal
from ._results import Ban, Credit, Grant, Override, Refund, Usage
from ._stream import Stream
from ._sync import Client, Hold, Permit

__all__ = [
    "ADMIT_ALL",
    "AsyncClient",
    "AsyncHold",
    "AsyncPermit",
    "AsyncStream",
    "Ban",
    "Call",
    "Client",
    "Closed",
    "Credit",
    "Decision",
    "Denied",
    "Error",
    "Grant",
    "Hold",
    "HoldLost",
    "InvalidCall",
    "LocalLimit",
    "Override",
    "Permit",
    "Refund",
    "Refusal",
    "Refused",
    "ReplyError",
    "Stats",
    "Stream",
    "Unavailable",
    "Usage",
    "refusal",
]
