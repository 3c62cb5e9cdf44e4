"""How a provider asks for a pause."""

import re
import time
from collections.abc import Mapping
from datetime import UTC
from email.utils import parsedate_to_datetime

Headers = Mapping[str, str]
"""Of httpx, so names have no case."""

OVERLOADED = 529  # Anthropic's
UNIX_SECONDS, UNIX_MS = 1e9, 1e12  # a reset from these values on is a Unix time


def _decimal(text: str) -> float | None:
    return float(text) if re.fullmatch(r"[0-9]+(\.[0-9]+)?", text.strip()) else None


def _timestamp(text: str) -> float | None:
    try:
        at = parsedate_to_datetime(text)
        return at.replace(tzinfo=at.tzinfo or UTC).timestamp()
    except (ValueError, OverflowError):
        return None


def _retry_after(headers: Headers, sent_at: float) -> float | None:
    ms = _decimal(headers.get("Retry-After-Ms", ""))
    if ms is not None:
        return ms / 1000
    text = headers.get("Retry-After", "")
    seconds = _decimal(text)
    if seconds is not None:
        return seconds
    at = _timestamp(text)
    return None if at is None else at - sent_at


def _rate_limit(headers: Headers) -> float | None:
    """The longest wait of the limits that are used up. The drafts call the parameters r and t, or a and w."""
    items = re.sub(r'"(\\.|[^"\\])*"', "", headers.get("RateLimit", "")).split(",")
    used_up = [item for item in items if re.search(r";\s*[ra]=0\s*(;|$)", item)]
    waits = [re.search(r";\s*[tw]=([0-9]+)\s*(;|$)", item) for item in used_up]
    return max((float(wait[1]) for wait in waits if wait), default=None)


def _reset(status: int, headers: Headers, prefix: str, sent_at: float) -> float | None:
    reset = _decimal(headers.get(prefix + "Reset", ""))
    left = _decimal(headers.get(prefix + "Remaining", ""))
    used_up = status == 429 if left is None else left < 1
    if reset is None or not used_up:  # GitHub sends the reset with every response
        return None
    if reset >= UNIX_MS:
        return reset / 1000 - sent_at
    return reset - sent_at if reset >= UNIX_SECONDS else reset


def _stated(status: int, headers: Headers) -> float | None:
    """Reads the first header that gives a time. A date is measured by the provider's clock if it sent that."""
    sent_at = _timestamp(headers.get("Date", "")) or time.time()
    times = (
        _retry_after(headers, sent_at),
        _rate_limit(headers),
        _reset(status, headers, "X-RateLimit-", sent_at),
        _reset(status, headers, "RateLimit-", sent_at),
    )
    return next((seconds for seconds in times if seconds is not None), None)


def pause_of(status: int, headers: Headers) -> float | None:
    """The seconds that a response asks for, if any. They are negative for a time that has passed."""
    if status in (429, OVERLOADED):
        return _stated(status, headers) or 0
    if status == 503 and headers.get("Retry-After"):
        return _stated(status, headers) or 0
    return _stated(status, headers) if status in (403, 503) else None


def may_have_acted(status: int) -> bool:
    """Whether the provider may have acted on a request that it refused with this status."""
    return status >= 500 and status != OVERLOADED


def forbids_retry(headers: Headers) -> bool:
    return any(headers.get(name, "").lower() == "false" for name in ("X-Should-Retry", "Stripe-Should-Retry"))


def library_retries(headers: Headers) -> float | None:
    """How often a library with retries of its own has sent this call before.

    OpenAI's and Anthropic's say so in a header, and stop at a response with X-Should-Retry: false.
    """
    return _decimal(headers.get("X-Stainless-Retry-Count", ""))
