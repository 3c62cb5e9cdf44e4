"""HTTP statuses, headers and client addresses, for all frameworks."""

import ipaddress
import json
import math
import re
from dataclasses import dataclass
from http import HTTPStatus

from ._call import Decision
from ._errors import Denied, Error, InvalidKey, ReplyError, SetupError

DENIALS = {"quota": (402, "quota_exceeded"), "budget": (503, "budget_exhausted"), "overload": (503, "overloaded")}
UNIT_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400, "w": 7 * 86400}


@dataclass(frozen=True)
class Refusal:
    """The HTTP response to a request that may not proceed. The body is a problem document in JSON."""

    status: int
    headers: dict[str, str]
    body: bytes
    message: str

    @property
    def retry_after(self) -> int:
        """The seconds in the header Retry-After, or 0 if there is none."""
        return int(self.headers.get("Retry-After", 0))


def own_status(refusal: Refusal, status: int) -> int:
    """The status of the application's answer to a refusal, which must not pass for a success."""
    return refusal.status if status == 200 else status


def shared_headers(refusal: Refusal) -> dict[str, str]:
    """The headers of a refusal that also suit the application's own answer."""
    return {name: value for name, value in refusal.headers.items() if name != "Content-Type"}


def refusal(cause: Decision | Error, *, retry_after_only: bool = False) -> Refusal:
    """The response to a denial or an error. retry_after_only hides limits and rule names, as a policy can."""
    if isinstance(cause, Denied):
        cause = cause.decision
    if isinstance(cause, SetupError):
        return problem(500, "setup_error", "the rate limit is set up wrongly; see the server's log")
    if isinstance(cause, Error):
        bad_value = isinstance(cause, ReplyError) and cause.message.startswith(("attribute ", "key is too long"))
        if bad_value or isinstance(cause, InvalidKey):
            return problem(400, "invalid_request", "the request lacks a valid value for its rate limit")
        return problem(503, "unavailable", "the rate limit could not be checked", 1)
    if cause.reason == "banned":
        return problem(403, "banned", "banned")
    status, code = DENIALS.get(cause.reason, (429, "rate_limit_exceeded"))
    if cause.retry_after == math.inf:
        wait, message = 60, "the request is larger than the limit"  # clients should still back off
    else:
        wait = max(1, math.ceil(cause.retry_after))
        message = f"limit exceeded; retry in {wait} s"
    if cause.headers == "none":
        return problem(status, code, "limit exceeded")
    if retry_after_only or cause.headers != "all":
        return problem(status, code, message, wait)
    denial = problem(status, code, message, wait, policy=cause.policy, scope=cause.rule)
    denial.headers.update(limit_headers(cause, wait))
    return denial


def problem(status: int, code: str, message: str, wait: int = 0, **details: str) -> Refusal:
    headers = {"Content-Type": "application/problem+json", "Cache-Control": "no-store"}
    if wait:
        headers["Retry-After"] = str(wait)
    fields = {"code": code, "message": message, "retry_after": wait, **details}
    error = {name: value for name, value in fields.items() if value}
    body = {"title": HTTPStatus(status).phrase, "status": status, "detail": message, "error": error}
    return Refusal(status, headers, json.dumps(body).encode(), message)


def limit_headers(decision: Decision, reset: int) -> dict[str, str]:
    if decision.limit < 0:
        return {}
    name = json.dumps(decision.rule or "default")
    headers = {
        "RateLimit": f"{name};r={decision.remaining};t={reset}",
        "RateLimit-Policy": f"{name};q={decision.limit}",
    }
    for prefix in "RateLimit-", "X-RateLimit-":
        headers[prefix + "Limit"] = str(decision.limit)
        headers[prefix + "Remaining"] = str(decision.remaining)
        headers[prefix + "Reset"] = str(reset)
    return headers


def until_more(decision: Decision, interval: float) -> int:
    """Seconds from an admission until more units are available. interval is a bucket's time for one unit, or 0."""
    reset = decision.reset_after
    if not 0 < reset < math.inf:
        return int(decision.remaining < decision.limit)  # held units can return at any time
    if interval:
        # reset was rounded up to a millisecond, which must not look like the start of another unit.
        following = min(interval, (reset - 0.001) % interval + 0.001)
        reset = max(following, reset - (decision.limit - 1) * interval)
    return math.ceil(round(reset, 6))


def refill_interval(limit: str) -> float:
    """The time in which a bucket refills one unit, or 0 for other limits. The cluster has validated the limit."""
    rate = "".join(limit.lower().split()).partition(",")[0].replace("per", "/", 1)
    match = re.fullmatch(r"(?:(?:gcra|token|leaky):)?([0-9]+)[a-z]*/([0-9.a-z]+)", rate)
    if not match or not int(match[1]):
        return 0
    period = 0.0
    for count, unit in re.findall(r"([0-9.]*)([a-z]+)", match[2]):
        period += float(count or 1) * (0.001 if unit.startswith(("ms", "milli")) else UNIT_SECONDS.get(unit[0], 0))
    return period / int(match[1])


def remote_ip(peer: str | None, forwarded_for: str, proxies: int) -> str:
    """Behind n proxies, the n-th entry from the right, which the caller cannot forge. Otherwise the peer."""
    hops = forwarded_for.split(",")
    forwarded = parse_ip(hops[-proxies].strip()) if 0 < proxies <= len(hops) else ""
    return forwarded or parse_ip(peer or "") or "unknown"


def ip_key(address: str) -> str:
    """Counts IPv6 by /64, because one caller controls all of that."""
    return str(ipaddress.ip_network((address, 64), strict=False)) if ":" in address else address


def parse_ip(text: str) -> str:
    if with_port := re.fullmatch(r"\[(.*)]:[0-9]{1,5}|([^:]*):[0-9]{1,5}", text):
        text = with_port[1] or with_port[2] or ""
    try:
        address = ipaddress.ip_address(text.partition("%")[0])
    except ValueError:
        return ""
    return str(getattr(address, "ipv4_mapped", None) or address)
