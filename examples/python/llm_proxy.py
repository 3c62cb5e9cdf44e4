"""Streams chat completions, and charges each tenant the tokens that it used.

Start a cluster with `make run`. Then, in the checkout:

    bin/limitd policy apply --merge examples/policies/10-llm.toml
    pip install ./sdk/python fastapi uvicorn openai
    export OPENAI_BASE_URL=http://127.0.0.1:8080/v1 OPENAI_API_KEY=... CUSTOMERS='{"secret-1": "acme"}'
    python examples/python/llm_proxy.py
    curl -N localhost:8000/chat -H 'Authorization: Bearer secret-1' --json '{"prompt": "Hello", "max_tokens": 100}'
"""

import json
import math
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Annotated

import uvicorn
from fastapi import FastAPI, Header, HTTPException, Request
from fastapi.responses import PlainTextResponse, StreamingResponse
from openai import AsyncOpenAI
from pydantic import BaseModel, Field
from starlette.types import Message, Receive, Scope, Send

import limitd
from limitd.fastapi import handle_errors

CUSTOMERS = json.loads(os.environ["CUSTOMERS"])  # the tenant of each API key
MODEL = os.environ.get("MODEL", "gpt-4o-mini")

limits = limitd.AsyncClient(os.environ.get("LIMITD_ADDR", "127.0.0.1:6381,127.0.0.1:6382,127.0.0.1:6383"))
provider = AsyncOpenAI(base_url=os.environ["OPENAI_BASE_URL"], max_retries=0)  # a retry would be a second bill


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    yield
    await limits.close()  # on SIGTERM: waits for pending commits


app = FastAPI(lifespan=lifespan)


class Chat(BaseModel, extra="forbid"):
    prompt: str = Field(max_length=400_000)
    max_tokens: int = Field(1000, gt=0, le=100_000)


handle_errors(app)  # answers limitd.Denied with 429 or 402, and limitd.Unavailable with 503


def costs(tokens: int) -> dict[str, int]:
    return {"tokens": tokens, "cents": math.ceil(tokens / 1000)}


async def complete(chat: Chat, hold: limitd.AsyncHold) -> AsyncIterator[str]:
    async with await provider.chat.completions.create(
        model=MODEL,
        messages=[{"role": "user", "content": chat.prompt}],
        max_tokens=chat.max_tokens,
        stream=True,
        stream_options={"include_usage": True},
    ) as chunks:
        answered = False
        async for chunk in chunks:
            text = "".join(choice.delta.content or "" for choice in chunk.choices)
            if chunk.usage:
                hold.report(costs=costs(chunk.usage.total_tokens))
            if text or chunk.usage:
                answered = True
                yield text
    if not answered:
        raise RuntimeError("the model sent no answer")


class Completion(StreamingResponse):
    """Sends its headers with the first chunk, so that a failure before that is a 502."""

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        unsent: list[Message] = []

        async def send_late(message: Message) -> None:
            unsent.append(message)
            while unsent and message["type"] != "http.response.start":
                await send(unsent.pop(0))

        try:
            await super().__call__(scope, receive, send_late)
        except Exception:
            if not unsent:
                raise
            await PlainTextResponse("The model failed.", 502)(scope, receive, send)


# docs: begin
@app.post("/chat")
async def answer(chat: Chat, request: Request, authorization: Annotated[str, Header()] = "") -> StreamingResponse:
    tenant = CUSTOMERS.get(authorization.removeprefix("Bearer "))
    if not tenant:
        raise HTTPException(401, "unknown API key")
    estimate = costs(math.ceil(len(chat.prompt) / 4) + chat.max_tokens)
    async with limits.reserve(policy="llm", attributes={"tenant": tenant, **estimate}) as hold:
        if await request.is_disconnected():
            raise HTTPException(499, "hung up")  # nothing has begun, so this cancels the hold
        return Completion(hold.stream(complete(chat, hold)), media_type="text/plain")


# docs: end

if __name__ == "__main__":
    uvicorn.run(app, host="127.0.0.1", port=int(os.environ.get("PORT", "8000")), log_level="warning")
