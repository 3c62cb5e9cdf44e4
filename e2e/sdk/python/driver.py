"""Plays the calls of sdk/scenarios.json on the Python SDK. See sdk/README.md.

`driver.py sync` uses Client under Flask, and `driver.py asyncio` uses AsyncClient and the ASGI middleware.
"""

import asyncio
import json
import logging
import math
import os
import ssl
import sys
import threading
import time
import urllib.request
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing, contextmanager
from dataclasses import asdict, is_dataclass
from typing import Any

import httpx

import limitd
from limitd.httpx import AsyncTransport, Transport

JSON = dict[str, Any]
PORT = int(os.environ["PORT"])
ARGUMENTS = "key", "limit", "policy", "attributes", "cost", "rule", "name", "to", "units", "id", "note"
ARGUMENTS += "state", "over", "period", "ended", "ended_from", "ended_before"
HOLDS = "reserve", "acquire"
NO_ROOTS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # loading certificates would block the event loop
clients: dict[str, Any] = {}


class Raised(Exception):
    pass


def client(kind: Callable[..., Any], call: JSON) -> Any:
    given = call["client"]
    fallbacks = {"open": limitd.ADMIT_ALL, "local": limitd.LocalLimit(given.get("local_count", 1), 3600)}
    if given["name"] not in clients:
        options = times(given) | {"username": given.get("user"), "password": given.get("password")}
        options |= {"tls": NO_ROOTS if given.get("tls") else None}
        options |= {"follow_leader": given.get("follow_leader", True)}
        options.pop("close_timeout", None)
        clients.setdefault(
            given["name"], kind(given["addrs"], fallback=fallbacks.get(given.get("fallback")), **options)
        )
    return clients[given["name"]]


def close_timeout(call: JSON) -> list[float]:
    return [seconds for name, seconds in times(call["client"]).items() if name == "close_timeout"]


def times(fields: JSON) -> JSON:
    return {name.removesuffix("_ms"): ms / 1000 for name, ms in fields.items() if name.endswith("_ms")}


def arguments(call: JSON) -> JSON:
    given = {name: call[name] for name in ARGUMENTS if name in call} | times(call) | call.get("values", {})
    if "limits" in call:
        given["limits"] = [
            tuple(part[name] for name in ("key", "limit", "cost") if name in part) for part in call["limits"]
        ]
    if "override" in call:
        given["limits"] = call["override"]
    if "for" in given:
        given["duration"] = given.pop("for")
    return given


def refund_arguments(call: JSON, decision: limitd.Decision) -> JSON:
    return {name: value for name, value in arguments(call).items() if name not in times(call)} | {"id": decision.id}


def options(call: JSON) -> JSON:
    ttl = times(call).get("ttl")
    return {"settle": lambda status: call["settle"][str(status)], "ttl": ttl} if "settle" in call else {}


def on_refusal(call: JSON, html: Callable[[str, int], Any]) -> JSON:
    def respond(*_: Any) -> Any:
        if call["refusal"] == "raise":
            raise Raised
        return html("refused", 200)

    return {"on_refusal": respond} if "refusal" in call else {}


def method(limits: Any, call: JSON) -> Any:
    take = "check" if "policy" in call else "take_all" if "limits" in call else "take"
    return getattr(limits, take if call["op"] == "take" else call["op"])


def describe(call: JSON, ip_key: Callable[[Any, int], str]) -> Callable[[Any], limitd.Call]:
    def charge(request: Any) -> limitd.Call:
        key = {"key": call["key"] + ip_key(request, call["proxies"])} if "proxies" in call else {}
        return limitd.Call(**{name: v for name, v in arguments(call).items() if name != "ttl"} | key)

    return charge


def gate(call: JSON) -> None:
    if "gate" in call:
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(call["gate"]).close()


def report(call: JSON, hold: Any) -> None:
    if "actual" in call or "actuals" in call:
        hold.report(call.get("actual"), costs=call.get("actuals"))


def work(call: JSON, hold: Any) -> None:
    if call.get("report_first"):
        hold.report(costs=call.get("actuals"), ok={"ok": True, "fail": False}.get(call.get("outcome", "")))
    gate(call)
    while call.get("after_loss") and not hold.lost:
        time.sleep(0.01)
    if call.get("work") == "raise":
        raise Raised
    if call.get("work") == "commit":
        report(call, hold)


def handle(call: JSON, hold: Any) -> int:
    """The handler behind the middleware, which returns its status."""
    work(call, hold)
    if "outcome" in call:
        hold.report(call.get("actual"), costs=call.get("actuals"), ok=call["outcome"] == "ok")
    return call.get("status", 200)


def source(call: JSON, hold: Any) -> Iterator[int]:
    for item in range(3):
        if item == {"fail_first": 0, "fail": 1}.get(call.get("stream")):
            raise Raised
        if item == 1 and call.get("stream") == "block":
            gate(call)
        if item == 2:
            report(call, hold)
        yield item


async def async_source(call: JSON, hold: Any) -> AsyncIterator[int]:
    for item in source(call | {"stream": "end"} if call.get("stream") == "block" else call, hold):
        if item == 1 and call.get("stream") == "block":
            await asyncio.to_thread(gate, call)
        yield item


class Crew:
    """Counts the jobs of a call with workers."""

    def __init__(self, call: JSON) -> None:
        self.jobs, self.done, self.lock = call["jobs"], [0] * call["workers"], threading.Lock()
        self.running = self.overlap = 0

    def busy(self) -> bool:
        return sum(self.done) < self.jobs

    @contextmanager
    def job(self, worker: int) -> Iterator[None]:
        with self.lock:
            self.done[worker] += self.busy()
            self.running += 1
            self.overlap = max(self.overlap, self.running)
        yield
        with self.lock:
            self.running -= 1

    def answer(self) -> JSON:
        return {"fewest": min(self.done), "overlap": self.overlap}


def answer(d: limitd.Decision) -> JSON:
    wait = -1 if d.retry_after == math.inf else round(d.retry_after * 1000)
    fields = "allowed", "limit", "remaining", "reason", "rule"
    return {name: getattr(d, name) for name in fields} | {"retry_after_ms": wait}


def result(value: Any) -> JSON:
    """The answer to a call that takes no hold."""
    if isinstance(value, limitd.Decision):
        return answer(value)
    if isinstance(value, list):
        return {"rows": [result(row) for row in value]}
    if is_dataclass(value):
        return {name: v for name, v in vars(value).items() if isinstance(v, str | int | tuple)}
    return {"warning" if isinstance(value, str) else "count": value}


ERRORS = {
    limitd.Denied: "denied",
    Raised: "raised",
    asyncio.CancelledError: "aborted",
    limitd.HoldLost: "lost",
    limitd.Refused: "invalid",
    limitd.Unavailable: "unavailable",
    limitd.InvalidCall: "invalid",
    limitd.ReplyError: "invalid",
    limitd.Closed: "invalid",
    TypeError: "invalid",  # an unknown keyword
}


def failure(error: BaseException) -> JSON:
    return {"error": next(name for kind, name in ERRORS.items() if isinstance(error, kind))}


def serve_sync() -> None:
    import flask
    from werkzeug.serving import make_server

    from limitd.flask import hold_of, ip_key, rate_limit

    app = flask.Flask(__name__)

    def start(call: JSON) -> Any:
        return method(client(limitd.Client, call), call)(**arguments(call))

    def finish(call: JSON, value: Any) -> JSON:
        if call.get("refund"):
            client(limitd.Client, call).refund(**refund_arguments(call, value))
        return result(value)

    def repeat(call: JSON, crew: Crew, worker: int) -> None:
        while crew.busy():
            with start(call), crew.job(worker):
                time.sleep(0.005)

    def play(call: JSON) -> JSON:
        if call["op"] == "fetch":
            plain = httpx.HTTPTransport(verify=NO_ROOTS)
            transport = Transport(client(limitd.Client, call), limitd.Call(**arguments(call)), transport=plain)
            with httpx.Client(transport=transport, trust_env=False) as web:
                return {"status": web.get(call["url"]).status_code}
        if call["op"] not in HOLDS:
            return finish(call, start(call))
        if "workers" in call:
            crew = Crew(call)
            with ThreadPoolExecutor(call["workers"]) as threads:
                list(threads.map(lambda worker: repeat(call, crew, worker), range(call["workers"])))
            return crew.answer()
        with start(call) as hold:
            if call.get("work") == "stream":
                stream = hold.stream(source(call, hold))
            else:
                work(call, hold)
            if call.get("work") == "await_loss":
                hold.wait_lost()
        if call.get("work") == "late_report":
            report(call, hold)
        if call.get("work") == "stream":
            next(stream)
            if call.get("stream") != "block":
                gate(call)
            stream.close() if call.get("stream") == "drop" else list(stream)
        return finish(call, hold.decision)

    @app.post("/<any(call, stats, close):action>")
    def post(action: str) -> JSON:
        call = flask.request.get_json(force=True)
        try:
            if action == "call":
                return play(call)
        except tuple(ERRORS) as error:
            return failure(error)
        if action == "close":
            client(limitd.Client, call).close(*close_timeout(call))
        return asdict(client(limitd.Client, call).stats())

    @app.get("/app")
    def limited() -> flask.Response:
        call = json.loads(flask.request.headers["X-Call"])
        given = options(call) | on_refusal(call, flask.Response)
        limit = rate_limit(client(limitd.Client, call), describe(call, ip_key), **given)
        return limit(lambda: ("ok", handle(call, hold_of(flask.request))))()

    app.register_error_handler(Raised, lambda _: ("raised", 500))

    logging.getLogger("werkzeug").setLevel(logging.WARNING)
    make_server("127.0.0.1", PORT, app, threaded=True).serve_forever()


def serve_asyncio() -> None:
    import anyio
    import uvicorn
    from starlette.requests import Request
    from starlette.responses import HTMLResponse, JSONResponse, Response

    from limitd.asgi import RateLimitMiddleware, hold_of, ip_key

    gates = ThreadPoolExecutor(64)
    running: dict[asyncio.Task[JSON], str] = {}  # with the name of the client

    def start(call: JSON) -> Any:
        return method(client(limitd.AsyncClient, call), call)(**arguments(call))

    async def finish(call: JSON, value: Any) -> JSON:
        if call.get("refund"):
            await client(limitd.AsyncClient, call).refund(**refund_arguments(call, value))
        return result(value)

    async def repeat(call: JSON, crew: Crew, worker: int) -> None:
        while crew.busy():
            async with start(call):
                with crew.job(worker):
                    await asyncio.sleep(0.005)

    async def play(call: JSON) -> JSON:
        if call["op"] == "fetch":
            plain = httpx.AsyncHTTPTransport(verify=NO_ROOTS)
            transport = AsyncTransport(
                client(limitd.AsyncClient, call), limitd.Call(**arguments(call)), transport=plain
            )
            async with httpx.AsyncClient(transport=transport, trust_env=False) as web:
                return {"status": (await web.get(call["url"])).status_code}
        if call["op"] not in HOLDS:
            return await finish(call, await start(call))
        if "workers" in call:
            crew = Crew(call)
            await asyncio.gather(*(repeat(call, crew, worker) for worker in range(call["workers"])))
            return crew.answer()
        async with start(call) as hold:
            if call.get("work") == "stream":
                stream = hold.stream(async_source(call, hold))
            else:
                await asyncio.wrap_future(gates.submit(work, call, hold))
            if call.get("work") == "await_loss":
                await hold.wait_lost()
            if call.get("work") == "await_abort":
                await asyncio.Future()
        if call.get("work") == "late_report":
            report(call, hold)
        if call.get("work") == "stream":
            async with aclosing(stream):
                await anext(stream)
                if call.get("stream") != "block":
                    await asyncio.wrap_future(gates.submit(gate, call))
                if call.get("stream") != "drop":
                    [item async for item in stream]
        return await finish(call, hold.decision)

    async def post(path: str, call: JSON) -> JSON:
        name, limits = call["client"]["name"], client(limitd.AsyncClient, call)
        if path == "/call":
            task = asyncio.create_task(play(call))
            running[task] = name
            task.add_done_callback(running.pop)
            try:
                return await task
            except tuple(ERRORS) as error:
                return failure(error)
        if path == "/abort":
            for task in [task for task in running if running[task] == name]:
                task.cancel()
        if path == "/close":
            await limits.close(*close_timeout(call))
        return asdict(limits.stats())

    async def app(scope: Any, receive: Any, send: Any) -> None:
        request, respond = Request(scope, receive), Response(status_code=404)
        if scope["path"] in ("/call", "/abort", "/stats", "/close"):
            respond = JSONResponse(await post(scope["path"], await request.json()))
        elif scope["path"] == "/app":
            call = json.loads(request.headers["X-Call"])

            async def handler(scope: Any, receive: Any, send: Any) -> None:
                status = await asyncio.wrap_future(gates.submit(handle, call, hold_of(scope)))
                await Response("ok", status)(scope, receive, send)

            async def describe_later(scope: Any) -> limitd.Call:
                return describe(call, ip_key)(scope)

            limit = describe_later if call.get("async") else describe(call, ip_key)
            given = options(call) | on_refusal(call, HTMLResponse)
            respond = RateLimitMiddleware(handler, client(limitd.AsyncClient, call), limit, **given)
        try:
            await respond(scope, receive, send)
        except Raised:
            await Response("raised", 500)(scope, receive, send)

    # httpx and AnyIO import much on first use, which would block the event loop during a scenario.
    httpx.AsyncHTTPTransport(verify=NO_ROOTS)
    anyio.run(anyio.sleep, 0)
    uvicorn.run(app, host="127.0.0.1", port=PORT, lifespan="off", log_level="warning", proxy_headers=False)


if __name__ == "__main__":
    {"sync": serve_sync, "asyncio": serve_asyncio}[sys.argv[1]]()
