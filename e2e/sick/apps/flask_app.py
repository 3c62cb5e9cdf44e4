"""An API behind Flask-Limiter that fails open. The body says whether the limiter decided."""

import os
import time

from flask import Flask, request
from flask_limiter import Limiter

WORK_SECONDS = int(os.environ["WORK_MS"]) / 1000
LIMITS = {"/steady": "1000000/day", "/greedy": "1/day"}

app = Flask(__name__)
limiter = Limiter(
    lambda: request.path,
    app=app,
    default_limits=[lambda: LIMITS[request.path]],
    storage_uri=os.environ["REDIS_URL"],
    key_prefix="flask",
    swallow_errors=True,
)


@app.get("/<user>")
def serve(user: str) -> str:
    time.sleep(WORK_SECONDS)
    return "admitted" if limiter.current_limit else "failed open"
