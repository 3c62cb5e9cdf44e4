"""Makes the checks of TestSDKRegionalCallsStayLocal: regional.py ADDR GAP_MS USER..."""

import asyncio
import sys

import limitd

addr, gap_ms, *users = sys.argv[1:]


async def check(limits: limitd.AsyncClient, i: int) -> bool:
    await asyncio.sleep(i * int(gap_ms) / 1000)
    return (await limits.check("edge", {"user": users[i]})).allowed


async def main() -> None:
    async with limitd.AsyncClient(addr, timeout=30, attempt_timeout=15) as limits:
        print(sum(await asyncio.gather(*(check(limits, i) for i in range(len(users))))))


asyncio.run(main())
