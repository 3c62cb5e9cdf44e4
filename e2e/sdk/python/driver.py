"""Plays the calls of sdk/scenarios.json on the Python SDK. See sdk/README.md.

`driver.py sync` uses Client under Flask, and `driver.py asyncio` uses AsyncClient and the ASGI middleware.
"""

import asyncio
import json
import logging
import math
import os
import sys
import urllib.request
from collections.abc import Callable
from typing import Any

import limitd

JSON = dict[str, Any]
PORT = int(os.environ["PORT"])
clients: dict[str, Any] = {}


class Raised(Exception):
    pass


def client(kind: Callable[..., Any], call: JSON) -> Any:
    given = call["client"]
    fallbacks = {"open": limitd.ADMIT_ALL, "local": limitd.LocalLimit(given.get("local_count", 1), 3600)}
    new = kind(given["addrs"], fallback=fallbacks.get(given.get("fallback")), **times(given))
    return clients.setdefault(given["name"], new)


def times(fields: JSON) -> JSON:
    return {name.removesuffix("_ms"): ms / 1000 for name, ms in fields.items() if name.endswith("_ms")}


def arguments(call: JSON) -> JSON:
    return {name: call[name] for name in ("key", "limit", "policy", "attributes", "cost") if name in call} | times(call)


def method(limits: Any, call: JSON) -> Any:
    return getattr(limits, "check" if call["op"] == "take" and "policy" in call else call["op"])


def describe(call: JSON, ip_key: Callable[[Any, int], str]) -> Callable[[Any], limitd.Call]:
    def charge(request: Any) -> limitd.Call:
        key = {"key": call["key"] + ip_key(request, call["proxies"])} if "proxies" in call else {}
        return limitd.Call(**arguments(call) | key)

    return charge


def work(call: JSON, hold: Any) -> None:
    if "gate" in call:
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(call["gate"]).close()
    if call.get("work") == "raise":
        raise Raised
    if call.get("work") == "commit":
        hold.report(call.get("actual"), costs=call.get("actuals"))


def answer(d: limitd.Decision) -> JSON:
    wait = -1 if d.retry_after == math.inf else round(d.retry_after * 1000)
    fields = "allowed", "limit", "remaining", "reason", "rule"
    return {name: getattr(d, name) for name in fields} | {"retry_after_ms": wait}


ERRORS = {
    limitd.Denied: "denied",
    Raised: "raised",
    limitd.HoldLost: "lost",
    limitd.Unavailable: "unavailable",
    limitd.InvalidCall: "invalid",
    limitd.ReplyError: "invalid",
}


def failure(error: Exception) -> JSON:
    return {"error": next(name for kind, name in ERRORS.items() if isinstance(error, kind))}


def serve_sync() -> None:
    import flask
    from werkzeug.serving import make_server

    from limitd.flask import ip_key, rate_limit

    app = flask.Flask(__name__)

    @app.post("/call")
    def play() -> JSON:
        call = flask.request.get_json()
        try:
            result = method(client(limitd.Client, call), call)(**arguments(call))
            if call["op"] == "take":
                return answer(result)
            with result as hold:
                work(call, hold)
                if call.get("work") == "await_loss":
                    hold.wait_lost()
            return answer(hold.decision)
        except tuple(ERRORS) as error:
            return failure(error)

    @app.get("/app")
    def limited() -> flask.Response:
        call = json.loads(flask.request.headers["X-Call"])
        return rate_limit(client(limitd.Client, call), describe(call, ip_key))(lambda: "ok")()

    logging.getLogger("werkzeug").setLevel(logging.WARNING)
    make_server("127.0.0.1", PORT, app, threaded=True).serve_forever()


def serve_asyncio() -> None:
    from concurrent.futures import ThreadPoolExecutor

    import uvicorn
    from starlette.requests import Request
    from starlette.responses import JSONResponse, Response

    from limitd.asgi import RateLimitMiddleware, ip_key

    gates = ThreadPoolExecutor(32)

    async def play(call: JSON) -> JSON:
        try:
            result = method(client(limitd.AsyncClient, call), call)(**arguments(call))
            if call["op"] == "take":
                return answer(await result)
            async with result as hold:
                await asyncio.wrap_future(gates.submit(work, call, hold))
                if call.get("work") == "await_loss":
                    await hold.wait_lost()
            return answer(hold.decision)
        except tuple(ERRORS) as error:
            return failure(error)

    async def app(scope: Any, receive: Any, send: Any) -> None:
        request, respond = Request(scope, receive), Response(status_code=404)
        if scope["path"] == "/call":
            respond = JSONResponse(await play(await request.json()))
        elif scope["path"] == "/app":
            call = json.loads(request.headers["X-Call"])
            respond = RateLimitMiddleware(Response("ok"), client(limitd.AsyncClient, call), describe(call, ip_key))
        await respond(scope, receive, send)

    uvicorn.run(app, host="127.0.0.1", port=PORT, lifespan="off", log_level="warning", proxy_headers=False)


if __name__ == "__main__":
    {"sync": serve_sync, "asyncio": serve_asyncio}[sys.argv[1]]()
