"""A login form that counts only wrong passwords, and reports with a monthly quota.

In this directory:

    pip install ../../../sdk/python flask pytest
    pytest                                # needs limitd on the PATH, or LIMITD_BIN
    limitd dev --policy policies.toml &
    flask --app accounts run
    curl -i localhost:5000/login -d user=ann -d password=wrong
"""

import hmac
import os

from flask import Flask, Request, abort, request, session

import limitd
from limitd.flask import hold_of, rate_limit

PASSWORDS = {"ann": "correct horse"}  # a real application stores hashes


def attempt(request: Request) -> limitd.Call:
    return limitd.Call(policy="login", attributes={"user": request.form.get("user")})


def report_request(_: Request) -> limitd.Call:
    return limitd.Call(policy="reports", attributes={"user": session.get("user") or abort(401)})


def create_app(limits: limitd.Client | None = None) -> Flask:
    limits = limits or limitd.Client(os.environ.get("LIMITD_ADDR", "127.0.0.1:6380"))
    app = Flask(__name__)
    app.secret_key = os.urandom(32)

    @app.post("/login")
    @rate_limit(limits, attempt, settle=lambda _: "fail")  # unless the view reports a success
    def login() -> str:
        user, password = request.form["user"], request.form["password"]
        if user not in PASSWORDS or not hmac.compare_digest(password.encode(), PASSWORDS[user].encode()):
            abort(401)
        hold_of(request).report(ok=True)
        session["user"] = user
        return "welcome\n"

    @app.post("/reports")
    @rate_limit(limits, report_request, settle=lambda status: "ok" if status == 200 else "free")
    def report() -> dict[str, str]:
        return {"title": request.form.get("title") or abort(422)}

    return app
