"""Workers that call a provider until it answers 410: workers.py ADDRS URL KEY LIMIT WORKERS.

Half of them are threads, and half are asyncio tasks.
"""

import asyncio
import sys
from concurrent.futures import ThreadPoolExecutor

import httpx

import limitd
from limitd.httpx import AsyncTransport, Transport

addrs, url, key, limit, count = sys.argv[1:]
call = limitd.Call(limits=[(key, limit), (key + ":count", "log:1000000/1d")])


def thread(web: httpx.Client, n: int) -> None:
    while web.get(url, headers={"X-Worker": f"python-{n}"}).status_code != 410:
        pass


async def task(web: httpx.AsyncClient, n: int) -> None:
    while (await web.get(url, headers={"X-Worker": f"python-{n}"})).status_code != 410:
        pass


async def main(workers: range) -> None:
    loop = asyncio.get_running_loop()
    with limitd.Client(addrs) as limits, httpx.Client(transport=Transport(limits, call), trust_env=False) as web:
        async with (
            limitd.AsyncClient(addrs) as async_limits,
            httpx.AsyncClient(transport=AsyncTransport(async_limits, call), trust_env=False) as async_web,
        ):
            threads = ThreadPoolExecutor(len(workers))
            await asyncio.gather(
                *(loop.run_in_executor(threads, thread, web, n) for n in workers[::2]),
                *(task(async_web, n) for n in workers[1::2]),
            )


asyncio.run(main(range(int(count))))
