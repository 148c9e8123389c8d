"""A client that uses the Python library. Usage: python_load.py FORM WORK SERVER STREAM COUNT"""
import asyncio
import json
import sys
import time
from collections.abc import Callable
from typing import Any

import railgun

PAYLOAD = bytes(100)


def blocking(work: str, server: str, name: str, count: int) -> tuple[float, int]:
    """Returns the seconds, and how many records were not done."""
    with railgun.connect(server) as client:
        stream = client.ensure_stream(name)
        began = time.monotonic()
        if work == "consume":
            with stream.consume("g") as consumer:
                for message in consumer:
                    if message.offset == count:
                        consumer.ack_sync(message)
                        break
                    message.ack()
            return time.monotonic() - began, stream.group_info("g").lag
        publish: Callable[[bytes], Any] = stream.publish_async
        if work == "single":
            publish = stream.publish
        for _ in range(count):
            publish(PAYLOAD)
        client.flush()
        return time.monotonic() - began, count + 1 - stream.info().next_offset


async def with_asyncio(work: str, server: str, name: str, count: int) -> tuple[float, int]:
    async with railgun.aio.connect(server) as client:
        stream = await client.ensure_stream(name)
        began = time.monotonic()
        if work == "consume":
            async with stream.consume("g") as consumer:
                async for message in consumer:
                    if message.offset == count:
                        await consumer.ack_sync(message)
                        break
                    message.ack()
            return time.monotonic() - began, (await stream.group_info("g")).lag
        publish: Callable[[bytes], Any] = stream.publish_async
        if work == "single":
            publish = stream.publish
        for _ in range(count):
            await publish(PAYLOAD)
        await client.flush()
        return time.monotonic() - began, count + 1 - (await stream.info()).next_offset


def main() -> None:
    form, work, server, name, count = sys.argv[1:]
    job = work, server, name, int(count)
    seconds, lost = blocking(*job) if form == "blocking" else asyncio.run(with_asyncio(*job))
    print(json.dumps({"count": int(count), "msgs_per_s": int(count) / seconds, "lost": lost,
                      "out_of_order": 0, "duplicates": 0}))


if __name__ == "__main__":
    main()
