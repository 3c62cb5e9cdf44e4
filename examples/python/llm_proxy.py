"""A proxy for a chat completions API that gives each customer 10,000 tokens an hour.

Start a cluster with `make run`. Then, in the checkout:

    pip install ./sdk/python fastapi uvicorn httpx
    export MODEL_URL=http://127.0.0.1:8080/v1/chat/completions MODEL_KEY=... CUSTOMERS='{"secret-1": "acme"}'
    uvicorn --app-dir examples/python llm_proxy:app
    curl localhost:8000/v1/chat/completions -H 'Authorization: Bearer secret-1' \
        --json '{"model": "small", "messages": [{"role": "user", "content": "Hello"}]}'
"""

import json
import os
from typing import Annotated, Any

import httpx
from fastapi import FastAPI, Header, HTTPException
from pydantic import BaseModel, Field

import limitd
from limitd.fastapi import handle_errors

CUSTOMERS = json.loads(os.environ["CUSTOMERS"])  # by API key

app = FastAPI()
handle_errors(app)  # answers 429 to limitd.Denied, and 503 to limitd.Unavailable
limits = limitd.AsyncClient(os.environ.get("LIMITD_ADDR", "127.0.0.1:6381,127.0.0.1:6382,127.0.0.1:6383"))
model = httpx.AsyncClient(headers={"Authorization": "Bearer " + os.environ["MODEL_KEY"]}, timeout=120)


class Chat(BaseModel, extra="forbid"):  # fields such as n and stream would escape the budget
    model: str
    messages: list[dict[str, str]]
    max_tokens: int = Field(1000, gt=0, le=100_000)


@app.post("/v1/chat/completions")
async def complete(chat: Chat, authorization: Annotated[str, Header()] = "") -> Any:
    customer = CUSTOMERS.get(authorization.removeprefix("Bearer "))
    if not customer:
        raise HTTPException(401, "unknown API key")
    estimate = len(json.dumps(chat.messages)) // 4 + chat.max_tokens
    async with limits.reserve(f"tokens:{customer}", "log:10000/1h", cost=estimate, ttl=300) as hold:
        response = await model.post(os.environ["MODEL_URL"], json=chat.model_dump())
        if response.is_error:
            raise HTTPException(502, "the model failed")  # cancels the hold
        answer = response.json()
        hold.report(answer["usage"]["total_tokens"])
    return answer
