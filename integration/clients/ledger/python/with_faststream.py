"""FastStream takes one address, so it waits for its node to come back."""

import asyncio
import itertools
import os
import sys

from faststream.rabbit import Channel, RabbitBroker, RabbitQueue

node = os.environ["NODES"].split(",")[0]
broker = RabbitBroker(f"amqp://guest:guest@{node}/faststream", default_channel=Channel(prefetch_count=10, on_return_raises=True), logger=None)


@broker.subscriber(RabbitQueue("entries", durable=True))
async def receive(entry: str) -> None:
    print("got", entry, flush=True)


async def main() -> None:
    await broker.start()
    for number in itertools.count():
        await asyncio.sleep(0.05)
        entry = f"queue {number}"
        try:
            await broker.publish(entry, "entries", persist=True, timeout=30)
            print("safe", entry, flush=True)
        except Exception as error:
            print(entry, repr(error), file=sys.stderr)


asyncio.run(main())
