"""Consumer.run: places, timeouts, and the ways in which it ends."""
import asyncio
import contextlib
import contextvars
import signal
import sqlite3
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from conftest import WAIT, Node, Start
from test_blocking import take

import railgun
from railgun import Client, Message, Stream, aio


def until(condition: Callable[[], object]) -> None:
    end = time.monotonic() + WAIT
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.02)


def run_async(stream: Stream, handler: Any, opening: dict[str, Any], **options: Any) -> None:
    """Like `run_blocking`."""
    async def main() -> None:
        async with aio.connect(timeout=WAIT) as client:
            consumer = await client.stream(stream.name).consume("g", **opening)
            drain_when_done(stream, consumer)
            await consumer.run(handler, **options)
    asyncio.run(main())


def run_blocking(stream: Stream, handler: Any, opening: dict[str, Any], **options: Any) -> None:
    """Runs until all messages are done."""
    with stream.consume("g", **opening) as consumer:
        drain_when_done(stream, consumer)
        consumer.run(handler, **options)


def drain_when_done(stream: Stream, consumer: Any) -> None:
    def watch() -> None:
        try:
            until(lambda: stream.group_info("g").lag == 0)
        finally:
            consumer.drain()
    threading.Thread(target=watch).start()


@pytest.mark.parametrize("run", [run_blocking, run_async])
@pytest.mark.parametrize("opening, places", [
    ({}, 3), ({"on_demand": True}, 3), ({"mode": "exclusive", "transactional": True}, 1)])
def test_all_places_are_used_and_no_more(stream: Stream, run: Any, opening: dict[str, Any],
                                         places: int) -> None:
    def handle(message: Message) -> None:
        at_work.add(message)
        together.wait(WAIT)
        stream.info()
        seen.append((len(at_work), tenant.get()))
        together.wait(WAIT)
        at_work.remove(message)

    at_work: set[Message] = set()
    seen: list[tuple[int, str]] = []
    together, tenant = threading.Barrier(places), contextvars.ContextVar[str]("tenant")
    tenant.set("ann")
    stream.publish_batch(["x"] * 6)
    run(stream, handle, opening, concurrency=3)
    assert seen == [(places, "ann")] * 6


@pytest.mark.parametrize("run", [run_blocking, run_async])
@pytest.mark.parametrize("opening, options", [({}, {"timeout": 0.1}), ({"max_work": 0.1}, {})])
def test_hung_jobs_free_their_place_and_become_dead_letters(
        client: Client, stream: Stream, run: Any, opening: Any, options: Any) -> None:
    def hang(_: Message) -> None:
        until(lambda: stream.group_info("g").lag == 0)

    async def resist(_: Message) -> None:
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        await asyncio.Event().wait()

    events: list[railgun.Event] = []
    stream.ensure_group("g", backoff=[0.001], dlq_stream=stream.name + "-dead", dlq_max_failed=2)
    stream.publish("x")
    run(stream, resist if run is run_async else hang, opening | {"on_event": events.append},
        **options)
    letter = take(client.stream(stream.name + "-dead").read(follow=True))
    assert "the handler took too long" in str(letter.headers)
    assert "deadline" in [event.type for event in events]


def test_a_late_job_does_not_settle_the_next_delivery(stream: Stream) -> None:
    def handle(message: Message) -> None:
        late.append(message)
        consumer.drain()
        release.wait(WAIT)

    late: list[Message] = []
    release = threading.Event()
    stream.ensure_group("g", backoff=[0.001])
    stream.publish("x")
    with stream.consume("g", transactional=True) as consumer:
        consumer.run(handle, timeout=0.1)
        late[0].ack()
        with pytest.raises(railgun.Error, match="STALE_DELIVERY"):
            consumer.commit(late[0])
    release.set()
    with stream.consume("g") as consumer:
        assert take(consumer).failed >= 1


def test_a_handler_that_needs_the_calling_thread_keeps_it(stream: Stream) -> None:
    def handle(message: Message) -> None:
        try:
            database.execute("select 1")
        except sqlite3.ProgrammingError:
            refused.append(message)
            raise
        failed[message.attempt] = message.failed
        until(lambda: refused)

    refused: list[Message] = []
    failed: dict[int, int] = {}
    stream.ensure_group("g", backoff=[0.001])
    stream.publish("x")
    with contextlib.closing(sqlite3.connect(":memory:")) as database:
        run_blocking(stream, handle, {"max_work": 0.5})
    assert len(refused) == 1 and failed[refused[0].attempt + 1] == refused[0].failed


def test_events_come_while_all_places_are_busy(node: Node, stream: Stream) -> None:
    def handle(_: Message) -> None:
        node.adminctl("group", "pause", stream.name, "g")
        until(lambda: "paused" in events)

    events: list[str] = []
    stream.publish("x")
    with stream.consume("g", timeout=0, on_event=lambda event: events.append(event.type)) as idle:
        while "paused" not in events:
            idle.run(handle, timeout=WAIT)
    assert stream.group_info("g").lag == 0


def test_a_job_may_drain_and_close_its_consumer(stream: Stream) -> None:
    def handle(_: Message) -> None:
        consumer.drain()
        consumer.close()

    stream.publish("x")
    consumer = stream.consume("g")
    consumer.run(handle, concurrency=2)
    with pytest.raises(SystemExit), stream.consume("g") as other:
        other.run(lambda _: sys.exit(), concurrency=2)


def test_cancelling_run_cancels_its_jobs_without_a_failure(stream: Stream) -> None:
    async def main() -> None:
        async def handle(_: Message) -> None:
            with contextlib.suppress(asyncio.CancelledError):
                running.cancel()
                await asyncio.Event().wait()

        async with aio.connect() as client, client.stream(stream.name).consume("g") as consumer:
            running = asyncio.create_task(consumer.run(handle, concurrency=2))
            await asyncio.wait([running])
            again = await consumer.receive(WAIT)
            assert running.cancelled() and again and again.failed == 0
    stream.publish("x")
    asyncio.run(main())


def test_closing_after_a_drain_waits_for_the_loop_of_another_thread(stream: Stream) -> None:
    stream.publish("x")
    with ThreadPoolExecutor() as pool:
        for message in (consumer := stream.consume("g")):
            consumer.drain()
            with pytest.raises(TimeoutError):
                pool.submit(consumer.close).result(0.1)
            message.ack()
    assert stream.group_info("g").lag == 0


@pytest.mark.parametrize("concurrency", [1, 2])
def test_a_job_may_wait_for_a_thread_that_closes(stream: Stream, concurrency: int) -> None:
    def job(_: railgun.Message) -> None:
        consumer.drain()
        with ThreadPoolExecutor() as pool:
            closed.append(pool.submit(consumer.close).result(WAIT / 2))
    closed: list[None] = []
    stream.publish("x")
    consumer = stream.consume("g")
    consumer.run(job, concurrency=concurrency)
    assert closed


def test_closing_in_a_loop_does_not_wait_for_its_own_message(stream: Stream, start: Start) -> None:
    stream.publish("x")
    assert start("""
        from concurrent.futures import ThreadPoolExecutor
        for message in (consumer := stream.consume("g")):
            with message:
                consumer.drain()
                ThreadPoolExecutor().submit(list, consumer).result()
                consumer.close()
                sys.exit()""").end() == (0, "", "")


def test_a_timeout_kills_a_greenlet(stream: Stream, start: Start) -> None:
    pytest.importorskip("gevent")
    stream.ensure_group("g", backoff=[WAIT])
    stream.publish("x")
    assert start("""
        import gevent.monkey
        gevent.monkey.patch_all(ssl=False)
        def handle(message):
            try:
                gevent.sleep(WAIT)
            finally:
                consumer.drain()
        (consumer := stream.consume("g")).run(handle, concurrency=2, timeout=0.1)""").end()[0] == 0


HELD = """
import asyncio, select, signal, threading
def handle(message):
    print("begun")
    # If a signal comes just before a system call, Python runs its handler only after that call.
    while not select.select([0], [], [], 0.1)[0]:
        pass
    os.read(0, 1)
def run(**options):
    stream.consume("g").run(handle, **options)
async def run_async():
    ours = (await railgun.aio.connect(timeout=WAIT)).stream(stream.name)
    other = asyncio.create_task((await ours.consume("g")).run(handle, timeout=WAIT))
    await (await ours.consume("idle", start="latest")).run(handle)
"""
SOON = "railgun._sigterm.END_SECONDS = 0\n"


def terminated(node: Node, stream: Stream, start: Start, code: str) -> Any:
    stream.publish_batch(["a", "b"])
    program = start(HELD + code)
    assert program.line() == "begun"
    program.process.terminate()
    until(lambda: "draining" in node.adminctl("group", "info", stream.name, "g", "-o", "json"))
    return program


@pytest.mark.parametrize("code, status", [
    ("while True: run()", 0), ("asyncio.run(run_async())", 0),
    (SOON + "threading.Thread(target=run, kwargs={'timeout': WAIT}).start()\n"
     "threading.Event().wait()", -15),
    ("consumer = stream.consume('g')\nsignal.signal(15, lambda *_: consumer.drain())\n"
     "consumer.run(handle)\nconsumer.run(handle)\nsys.exit(7)", 7)])
def test_sigterm_drains_and_ends_the_program(node: Node, stream: Stream, start: Start, code: str,
                                             status: int) -> None:
    assert terminated(node, stream, start, code).end() == (status, "", "")
    assert stream.group_info("g").floor == 1


@pytest.mark.parametrize("worker", ["python", "python pool", "adminctl"])
def test_a_drain_lets_a_job_finish_whose_record_is_removed(stream: Stream, start: Start,
                                                           worker: str) -> None:
    stream.publish("x", key="k")
    command = "echo begun; sleep 2; echo done"
    program = start(SOON + f"""
if {worker!r} == "adminctl":
    os.execlp("adminctl", "adminctl", "consume", stream.name, "-g", "g", "--exec", {command!r})
stream.consume("g").run(lambda _: os.system({command!r}), concurrency={1 + ("pool" in worker)})
os._exit(0)""")
    assert program.line() == "begun"
    program.process.terminate()
    assert stream.remove(key="k") == 1
    assert program.line() == "done"


def test_sigterm_lets_a_responder_answer(client: Client, start: Start) -> None:
    program = start("""
        subscription = client.subscribe("last")
        print("ready")
        subscription.run(lambda _: os.kill(os.getpid(), 15) or "answer")""")
    assert program.line() == "ready"
    assert client.request("last", timeout=WAIT).text == "answer"
    assert program.end() == (0, "", "")


def test_a_second_sigterm_ends_the_program_at_once(node: Node, stream: Stream,
                                                   start: Start) -> None:
    process = terminated(node, stream, start, "run()").process
    until(lambda: process.terminate() or process.poll())
    assert process.wait(WAIT) == -signal.SIGTERM


@pytest.mark.parametrize("code, status", [(SOON + "run()", -15), ("run(concurrency=2)", 0)])
def test_the_limit_of_a_drain_holds_for_a_hung_job(stream: Stream, start: Start, code: str,
                                                   status: int) -> None:
    stream.ensure_group("g", drain_timeout=0.1)
    stream.publish("x")
    program = start(HELD + code)
    assert program.line() == "begun"
    program.process.terminate()
    assert program.process.wait(WAIT) == status


@pytest.mark.parametrize("code, crashes", [
    *((code.replace("STATUS", status), crashes) for status, crashes in (("", 0), ("1", 1))
      for code in ("stream.consume('g').run(lambda _: sys.exit(STATUS))",
                   "stream.consume('g').run(lambda _: sys.exit(STATUS), concurrency=2)",
                   "railgun._sources.VERDICT_SECONDS = WAIT\nnext(stream.consume('g'))\n"
                   "sys.exit(STATUS)",
                   "with client: next(consumer := stream.consume('g')); sys.exit(STATUS)")),
    ("for message in stream.consume('g'): raise KeyboardInterrupt", 0),
    ("with client:\n for message in (consumer := stream.consume('g')): break", 0),
    ("with client: next(consumer := stream.consume('g')); raise ValueError", 1),
    ("next(consumer := stream.consume('g')); raise ValueError", 1),
    ("with stream.consume('g') as consumer: next(consumer)", 0),
    ("with stream.consume('g') as consumer: next(consumer); raise KeyboardInterrupt", 0),
    ("with client:\n try: next(consumer := stream.consume('g')); raise ValueError\n"
     " except ValueError: sys.exit(0)", 1),
    ("import signal\nsignal.signal(15, lambda *_: sys.exit(1))\n"
     "with client: next(consumer := stream.consume('g')); signal.raise_signal(15)", 0),
    ("import asyncio\nasync def main():\n async with railgun.aio.connect() as other:\n"
     "  async for message in await other.stream(stream.name).consume('g'):\n"
     "   asyncio.current_task().cancel(); await asyncio.sleep(WAIT)\nasyncio.run(main())", 0),
    ("next(consumer := stream.consume('g')); consumer.drain(); sys.exit(1)", 0)])
def test_only_an_end_with_an_error_is_a_crash(stream: Stream, start: Start, code: str,
                                              crashes: int) -> None:
    stream.ensure_group("g", on_crash="count", backoff=[0.001])
    stream.publish("x")
    start(code).end()
    with stream.consume("g") as consumer:
        assert take(consumer).failed == crashes


@pytest.mark.parametrize("concurrency", [1, 2])
def test_a_job_that_is_cancelled_by_itself_has_failed(stream: Stream, concurrency: int) -> None:
    async def handle(message: Message) -> None:
        failures.append(message.failed)
        if message.attempt == 1:
            own = asyncio.current_task() if concurrency > 1 else None
            sleeper = asyncio.create_task(asyncio.sleep(WAIT))
            (own or sleeper).cancel()
            await sleeper
    failures: list[int] = []
    stream.ensure_group("g", backoff=[0.01])
    stream.publish("job")
    run_async(stream, handle, {}, concurrency=concurrency)
    assert failures == [0, 1]


def test_a_begun_job_is_finished_when_its_group_is_deleted(stream: Stream) -> None:
    def handle(message: Message) -> None:
        stream.delete_group("g")
        until(lambda: "closed" in events)
        time.sleep(0.2)
        events.append("finished")
    events: list[str] = []
    stream.publish("job")
    with pytest.raises(railgun.Error):
        stream.consume("g", on_event=lambda it: events.append(it.type)).run(handle, concurrency=2)
    assert events[-1] == "finished"


def test_a_job_that_blocks_the_event_loop_fails_no_other(stream: Stream) -> None:
    async def handle(message: Message) -> None:
        failures.append(message.failed)
        if message.text == "blocks":
            time.sleep(5.5)
        while len(failures) < 2:
            await asyncio.sleep(0.01)
        await asyncio.sleep(0.2)
    failures: list[int] = []
    stream.publish_batch(["good", "blocks"])
    run_async(stream, handle, {"prefetch": 2}, concurrency=2, timeout=5)
    assert failures == [0, 0]
