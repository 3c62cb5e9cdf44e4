"""An endpoint that each address may call 5 times in 10 minutes.

Start a cluster with `make run`. Then, in the checkout:

    pip install ./sdk/python flask
    flask --app examples/python/app run --port 8000
    curl -i localhost:8000/hello
"""

import os

from flask import Flask

import limitd
from limitd.flask import rate_limit

app = Flask(__name__)
limits = limitd.Client(os.environ.get("LIMITD_ADDR", "127.0.0.1:6381,127.0.0.1:6382,127.0.0.1:6383"))


@app.get("/hello")
@rate_limit(limits, "log:5/10m")
def hello() -> str:
    return "hello\n"
