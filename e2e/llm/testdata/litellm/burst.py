"""burst.py URL TENANT COUNT: ask for completions at once, and print each response and each result."""

import asyncio
import sys
from typing import Any

import openai

url, tenant, count = sys.argv[1:]


async def show(response: Any) -> None:
    print(f"response {response.status_code} wait={response.headers.get('retry-after', '')}", flush=True)


async def complete(client: openai.AsyncOpenAI) -> None:
    try:
        await client.chat.completions.create(model="m", max_tokens=100, messages=[{"role": "user", "content": "hi"}])
        print("completed")
    except openai.RateLimitError:
        print("gave up")


async def main() -> None:
    http = openai.DefaultAsyncHttpxClient(event_hooks={"response": [show]}, trust_env=False)
    async with openai.AsyncOpenAI(
        base_url=url, api_key=tenant, default_headers={"x-tenant": tenant}, max_retries=10, http_client=http
    ) as client:
        await asyncio.gather(*(complete(client) for _ in range(int(count))))


asyncio.run(main())
