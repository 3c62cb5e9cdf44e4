"""An API behind Flask-Limiter, for e2e/mirror. An error of the store is a 500."""

import os
import time

from flask import Flask, request
from flask_limiter import Limiter
from limits import parse

WORK_SECONDS = int(os.environ["WORK_MS"]) / 1000
LIMITS = {"minute": "5/minute", "quota": "12/month", "login": "3/day"}

app = Flask(__name__)
limiter = Limiter(lambda: request.path, app=app, storage_uri=os.environ["REDIS_URL"], headers_enabled=True)


@app.get("/<kind>/<user>")
@limiter.shared_limit(lambda: LIMITS[request.path.split("/")[1]], scope="api")
def serve(kind: str, user: str) -> str:
    time.sleep(WORK_SECONDS)
    return ""


@app.get("/unlock/<user>")
def unlock(user: str) -> str:
    limiter.limiter.clear(parse(LIMITS["login"]), f"/login/{user}", "api")
    return ""
