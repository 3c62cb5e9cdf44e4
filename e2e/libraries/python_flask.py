"""Drives Flask-Limiter. README.md has the protocol."""
import sys
from collections.abc import Callable

from flask import Flask, request
from flask_limiter import Limiter


def application(strategy: str) -> Callable[[str], str]:
    app = Flask(strategy)
    app.add_url_rule("/", "index", lambda: "")
    app.config["limiter"] = Limiter(
        lambda: request.headers["key"], app=app, default_limits=["3/day"], strategy=strategy,
        storage_uri=f"redis://127.0.0.1:{sys.argv[1]}", key_prefix="flask", headers_enabled=True,
        swallow_errors=True,  # with this, a failing store admits everything
    )

    def hit(key: str) -> str:
        response = app.test_client().get("/", headers={"key": key})
        verdict = {200: "allow", 429: "deny"}.get(response.status_code, "error")
        return f"{verdict} {response.headers.get('X-RateLimit-Remaining')}"

    return hit


apps = {f"Flask-Limiter,{name}": application(name) for name in ("fixed-window", "moving-window", "sliding-window-counter")}
print(*apps, flush=True)
for line in sys.stdin:
    name, operation, key = line.split()
    print(apps[name](key) if operation == "hit" else "-", flush=True)
