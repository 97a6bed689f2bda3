"""Prints the value of each event of a counter, as web3.py gets it: listen.py URL ADDRESS"""

import asyncio
import sys
import time

from web3 import AsyncWeb3, Web3, WebSocketProvider  # type: ignore[import-not-found]


def poll(url: str, address: str) -> None:
    events = Web3(Web3.HTTPProvider(url)).eth.filter({"address": address})
    while True:
        for event in events.get_new_entries():
            print(int.from_bytes(event["data"]), flush=True)
        time.sleep(0.1)


async def subscribe(url: str, address: str) -> None:
    async with AsyncWeb3(WebSocketProvider(url)) as w3:
        await w3.eth.subscribe("logs", {"address": address})
        async for message in w3.socket.process_subscriptions():
            print(int.from_bytes(message["result"]["data"]), flush=True)


if sys.argv[1].startswith("ws"):
    asyncio.run(subscribe(*sys.argv[1:]))
else:
    poll(*sys.argv[1:])
