"""Sends requests through Flask-Limiter for three minutes, and prints each that the greedy client gets through."""
import sys
import time

from flask import Flask
from flask_limiter import Limiter
from flask_limiter.util import get_remote_address

app = Flask(__name__)
app.add_url_rule("/", "index", lambda: "")
limiter = Limiter(get_remote_address, app=app, default_limits=["5/hour", "1000/month"], storage_uri=sys.argv[1])


def get(address: str) -> bool:
    return bool(app.test_client().get("/", environ_base={"REMOTE_ADDR": address}).status_code == 200)


for n in range(20):
    get(f"198.51.100.{n}")
for _ in range(1800):
    if get("203.0.113.7"):
        print("admitted", flush=True)
    time.sleep(0.1)
