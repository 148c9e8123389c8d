"""worker: the Python workers of worker_storm.py, which explains the jobs and the environment.

    worker.py threads|asyncio|loop|pair
"""

import asyncio
import os
import signal
import socket
import sys
import threading
from contextlib import closing

import railgun
import railgun.aio

SERVER, STREAM = os.environ["RAILGUN_SERVER"], os.environ["STREAM"]
WORKER, PORT, PLACES, LIMIT = (int(os.environ[n]) for n in ("WORKER", "PORT", "PLACES", "LIMIT"))


def work(job: railgun.Message) -> None:
    """Do one job."""
    with socket.create_connection(("127.0.0.1", PORT)) as storm:
        storm.sendall(b"%d %d\n" % (WORKER, job.offset))
        if storm.recv(16) != b"done\n":
            raise ValueError("a bad job")


async def work_in_task(job: railgun.Message) -> None:
    """Do one job."""
    reader, writer = await asyncio.open_connection("127.0.0.1", PORT)
    with closing(writer):
        writer.write(b"%d %d\n" % (WORKER, job.offset))
        if await reader.readline() != b"done\n":
            raise ValueError("a bad job")


async def run_tasks() -> None:
    """Work until SIGTERM."""
    async with await railgun.aio.connect(SERVER) as client:
        consumer = await client.stream(STREAM).consume("workers")
        await consumer.run(work_in_task, concurrency=PLACES, timeout=LIMIT)


def run_threads() -> None:
    """Work until SIGTERM."""
    with railgun.connect(SERVER) as client:
        client.stream(STREAM).consume("workers").run(work, concurrency=PLACES, timeout=LIMIT)


def run_pair() -> None:
    """Serve two groups until the process is killed."""
    stream = railgun.connect(SERVER).stream(STREAM)
    mails, reports = stream.consume("mails"), stream.consume("reports")
    threading.Thread(target=reports.run, args=(work, PLACES)).start()
    mails.run(work, PLACES)


def loop() -> None:
    """Work until SIGTERM, or until a job fails."""
    with railgun.connect(SERVER) as client:
        consumer = client.stream(STREAM).consume("workers", max_work=LIMIT)
        signal.signal(signal.SIGTERM, lambda *_: consumer.drain())
        for job in consumer:
            work(job)
            job.ack()


if sys.argv[1] == "asyncio":
    asyncio.run(run_tasks())
elif sys.argv[1] == "threads":
    run_threads()
elif sys.argv[1] == "pair":
    run_pair()
else:
    loop()
