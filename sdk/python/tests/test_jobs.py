"""No job is lost or blamed for another one: old deliveries, draining, pulls and exceptions."""
import asyncio
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import WAIT, Node, Start
from test_blocking import take

import railgun
from railgun import Client, Stream, aio


@pytest.mark.parametrize("how", ["seek", "release"])
def test_an_old_delivery_does_not_settle_a_newer_one(node: Node, client: Client, stream: Stream,
                                                     how: str) -> None:
    target = client.ensure_stream(stream.name + "-out")
    stream.publish_batch(list("abcd"))
    with stream.consume("g", transactional=True) as consumer:
        old = [take(consumer) for _ in range(4)]
        node.adminctl("group", how, stream.name, "g", *["-t", "first", "-y", "g"] * (how == "seek"))
        new = [take(consumer), take(consumer)]  # the other two still wait in the library
        old[1].ack()
        old[2].nack(3600)
        for message in (old[0], old[3]):
            with pytest.raises(railgun.Error, match="STALE_DELIVERY"):
                consumer.commit(message, {target.name: "old"})
            with pytest.raises(railgun.Error, match="NOT_DELIVERED"):
                consumer.ack_sync(message)
        consumer.commit([*new, take(consumer), take(consumer)], {target.name: "new"})
    assert [record.text for record in target.read()] == ["new"]


def test_a_commit_with_a_stale_message_gives_the_others_back(stream: Stream) -> None:
    stream.publish_batch(["a", "b"])
    with stream.consume("g", transactional=True) as consumer:
        first, second = take(consumer), take(consumer)
        first.nack(0, count=False)
        again = take(consumer)
        with pytest.raises(railgun.Error, match="STALE_DELIVERY"):
            consumer.commit([first, second])
        consumer.commit([again, take(consumer)])
    assert stream.group_info("g").lag == 0


def test_drain_ends_a_loop_that_holds_a_batch(stream: Stream) -> None:
    stream.ensure_group("g", drain_timeout=5)
    stream.publish_batch(["a", "b"])
    with stream.consume("g", transactional=True) as consumer, ThreadPoolExecutor() as pool:
        batch = [take(consumer), take(consumer)]
        rest = pool.submit(lambda: list(consumer))
        stream.info()
        consumer.drain()
        assert not rest.result()
        consumer.commit(batch)
    assert stream.group_info("g").lag == 0


@pytest.mark.parametrize("closed", ["consumer", "client"])
def test_closing_after_a_drained_loop_waits_for_tasks(stream: Stream, closed: str) -> None:
    async def main() -> None:
        async def handle(message: railgun.Message) -> None:
            await ours.info()
            message.ack()

        async with aio.connect() as client:
            ours = client.stream(stream.name)
            consumer = await ours.consume("g")
            async for message in consumer:
                task = asyncio.create_task(handle(message))
                consumer.drain()
            await (consumer.close() if closed == "consumer" else client.close())
            await task
    stream.publish("x")
    asyncio.run(main())
    assert stream.group_info("g").lag == 0


def test_closing_inside_a_job_does_not_wait_for_that_job(stream: Stream) -> None:
    stream.publish("x")
    consumer = stream.consume("g")
    message = take(consumer)
    consumer.drain()
    assert not list(consumer)
    with pytest.raises(railgun.Error, match="closed"), message:  # too late to acknowledge it
        consumer.close()
    with stream.consume("g") as consumer:
        assert take(consumer).failed == 0


@pytest.mark.parametrize("closed", ["consumer", "client"])
def test_closing_inside_a_job_waits_for_other_jobs(stream: Stream, closed: str) -> None:
    async def main() -> None:
        async def handle(message: railgun.Message) -> None:
            with message:
                for _ in range(20):
                    await ours.info()

        async with aio.connect() as client:
            ours = client.stream(stream.name)
            consumer = await ours.consume("g", prefetch=2)
            task = asyncio.create_task(handle(await anext(consumer)))
            with pytest.raises(railgun.Error, match="closed"), await anext(consumer):
                consumer.drain()
                assert not [message async for message in consumer]
                await (consumer.close() if closed == "consumer" else client.close())
            await task
    stream.publish_batch(["a", "b"])
    asyncio.run(main())
    with stream.consume("g") as again:
        assert take(again).text == "b"


@pytest.mark.parametrize("consumers", [1, 100])
def test_waiting_pulls_delay_nothing_else(stream: Stream, consumers: int,
                                          monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> None:
        async with aio.connect(timeout=WAIT) as client:
            ours = client.stream(stream.name)
            members = [await ours.consume("g", on_demand=True) for _ in range(consumers)]
            pulls = [asyncio.create_task(members[i % consumers].pull(1, WAIT)) for i in range(100)]
            await asyncio.sleep(0)
            await ours.info()
            assert await members[0].pull(1) == [] and not any(pull.done() for pull in pulls)
            await ours.publish_batch(["x"] * 100)
            assert sorted(each.offset for each, in await asyncio.gather(*pulls)) == [*range(1, 101)]
    monkeypatch.setattr("railgun._sources.PULL_SECONDS", WAIT / 3)  # no worker is free by chance
    asyncio.run(asyncio.wait_for(main(), WAIT / 4))


# A worker whose `handle` fails for one message. Each run is a new process.
WORKER = """
import asyncio, itertools, signal, threading
from railgun import aio
def handle(message):
    if message.text == "bad":
        {failure}
def consume(stream=stream, **options):
    return stream.consume("g", timeout=WAIT, **options)
def finish(*batch):
    for message in batch:
        handle(message)
    for message in batch:
        message.ack()
def receive():
    consumer = consume()
    while True:
        finish(consumer.receive())
def loop():
    for message in consume():
        finish(message)
async def later(message):
    finish(message)
async def connected():
    return (await aio.connect(timeout=WAIT)).stream(stream.name)
"""
SHAPES = {
    "plain": "for message in consume(): finish(message)",
    "strict": "for message in consume(mode='exclusive'): finish(message)",
    "with": "with client, consume() as consumer:\n for message in consumer: finish(message)",
    "receive": "receive()",
    "strict receive": "consumer = consume(mode='exclusive')\n"
                      "while True: finish(consumer.receive())",
    "finally": "consumer = consume()\ntry:\n while True: finish(next(consumer))\n"
               "finally: consumer.close()",
    "thread": "threading.Thread(target=loop).start()",
    "receive in a thread": "threading.Thread(target=receive).start()",
    "excepthook": "sys.excepthook = lambda *_: client.close()\nreceive()",
    "except": "for message in consume():\n try: finish(message)\n"
              " except ValueError: client.close(); sys.exit(1)",
    "caught": "try: loop()\nexcept ValueError: pass",
    "batch": "for first in (consumer := consume()):\n"
             " finish(first, *filter(None, [consumer.receive(0), consumer.receive(0)]))",
    "pull": "consumer = consume(on_demand=True)\nwhile True: finish(*consumer.pull(3, 0.05))",
    "async": "async def main():\n"
             " async for message in consume(await connected()): finish(message)\n"
             "asyncio.run(main())",
    "receive in a task": "async def work():\n consumer = await consume(await connected())\n"
                         " while True: finish(await consumer.receive())\n"
                         "async def main(): await asyncio.wait([asyncio.create_task(work())])\n"
                         "asyncio.run(main())",
    "task group": "async def main():\n"
                  " async with consume(await connected()) as consumer, asyncio.TaskGroup() as tg:\n"
                  "  async for message in consumer: tg.create_task(later(message))\n"
                  "asyncio.run(main())",
    "gevent": "import gevent.monkey\ngevent.monkey.patch_all()\ngevent.spawn(receive).join()\n"
              "gevent.sleep(0)",
}


@pytest.mark.parametrize("shape, failure", [
    *((shape, "raise ValueError") for shape in SHAPES), ("async", "os._exit(1)"),
    ("plain", "sys.exit(1)"), ("with", "sys.exit('cannot do this')")])
def test_only_the_message_that_ends_its_worker_is_a_dead_letter(
        client: Client, stream: Stream, start: Start, shape: str, failure: str) -> None:
    if shape == "gevent":
        pytest.importorskip("gevent")
    dead = client.ensure_stream(stream.name + "-dead", dedup="optional")
    stream.ensure_group("g", dlq_stream=dead.name, dlq_max_failed=1,
                        mode="exclusive" if "strict" in shape else "shared")
    stream.publish_batch(["a", "b", "bad", "c", "d"])
    for _ in range(20):
        worker = start(WORKER.format(failure=failure) + SHAPES[shape]).process
        while worker.poll() is None and stream.group_info("g").lag != 0:
            time.sleep(0.01)
        if stream.group_info("g").lag == 0:
            break
    assert stream.group_info("g").lag == 0
    assert take(dead.read(follow=True)).text == "bad" and len(list(dead.read())) == 1


@pytest.mark.parametrize("shape, ending", [
    ("plain", "raise KeyboardInterrupt"), ("with", "sys.exit(143)"),
    ("finally", "raise KeyboardInterrupt"), ("async", "raise asyncio.CancelledError"),
    ("plain", "signal.signal(15, lambda *_: sys.exit(1)); signal.raise_signal(15)"),
    ("with", "signal.signal(15, lambda number, frame: sys.exit(1)); signal.raise_signal(15)"),
    ("with", "try: sys.exit(0)\n        finally: raise OSError")])
def test_a_request_to_stop_is_no_failure(stream: Stream, start: Start, shape: str,
                                         ending: str) -> None:
    stream.publish("bad")
    start(WORKER.format(failure=ending) + SHAPES[shape]).end()
    with stream.consume("g") as consumer:
        assert take(consumer).failed == 0


def restart_until_done(start: Start, code: str, *streams: Stream) -> None:
    for _ in range(20):
        worker = start(WORKER.format(failure="os._exit(1)") + code).process
        end = time.monotonic() + WAIT
        while worker.poll() is None:
            assert time.monotonic() < end
            if all(each.group_info("g").lag == 0 for each in streams):
                return
            time.sleep(0.01)
    pytest.fail("the worker crashes for ever")


def test_a_batch_worker_loses_only_its_bad_message(client: Client, stream: Stream,
                                                   start: Start) -> None:
    stream.ensure_group("g", dlq_stream=stream.name + "-dead", dlq_max_failed=2)
    stream.publish_batch(["a", "b", "c", "d", "bad", "e", "f", "g", "h"])
    restart_until_done(start, """
consumer = consume()
while True:
    finish(*filter(None, [consumer.receive(0.1) for _ in range(3)]))
""", stream)
    dead = client.stream(stream.name + "-dead")
    assert take(dead.read(follow=True)).text == "bad" and len(list(dead.read())) == 1


def test_a_batch_of_suspects_is_filled_without_waiting_for_isolate(stream: Stream,
                                                                   start: Start) -> None:
    stream.ensure_group("g", isolate=3600)
    stream.publish_batch(["bad"] * 6)
    code = "consumer = consume()\nfinish(*[consumer.receive() for _ in range(6)])"
    for _ in range(4):
        assert start(WORKER.format(failure="os._exit(1)") + code).process.wait(WAIT) == 1
    with stream.consume("g") as consumer:
        assert [take(consumer).failed for _ in range(6)] == [0] * 6


@pytest.mark.parametrize("shape", ["""
def serve(name):
    for message in consume(railgun.connect(timeout=WAIT).stream(name), prefetch=1):
        time.sleep(0.2 if message.text == "bad" else 0.6)
        finish(message)
for name in names: threading.Thread(target=serve, args=[name]).start()
""", """
async def serve(name):
    async for message in consume((await aio.connect(timeout=WAIT)).stream(name)):
        await asyncio.sleep(0.2 if message.text == "bad" else 0.6)
        finish(message)
async def main(): await asyncio.gather(*map(serve, names))
asyncio.run(main())
"""], ids=["threads", "tasks"])
def test_the_crash_of_another_queue_is_no_failure(client: Client, stream: Stream, start: Start,
                                                  shape: str) -> None:
    mails = client.ensure_stream(stream.name + "-mails")
    for each, job in (stream, "bad"), (mails, "good"):
        each.ensure_group("g", dlq_stream=each.name + "-dead", dlq_max_failed=1)
        each.publish_batch([job] * 2)
    restart_until_done(start, f"import time\nnames = {[mails.name, stream.name]}{shape}",
                       stream, mails)
    assert not list(client.stream(mails.name + "-dead").read())


@pytest.mark.parametrize("program", ["python", "adminctl"])
def test_a_worker_that_is_killed_in_its_drain_has_not_failed(node: Node, stream: Stream,
                                                             start: Start, program: str) -> None:
    node.adminctl("group", "ensure", stream.name, "g", "--on-crash", "count")
    stream.publish("x")
    worker = start("""
import select, signal
consumer = stream.consume("g")
signal.signal(signal.SIGTERM, lambda *_: consumer.drain())
print(consumer.receive().text)
while not select.select([0], [], [], 0.1)[0]:  # a read could keep the handler from running
    pass
""" if program == "python" else """
os.execlp("adminctl", "adminctl", "consume", stream.name, "-g", "g", "--exec",
          "echo x; while kill -0 $PPID; do sleep 0.1; done")
""")
    assert worker.line() == "x"
    worker.process.terminate()
    end = time.monotonic() + WAIT
    while "draining" not in node.adminctl("group", "info", stream.name, "g", "-o", "json"):
        assert time.monotonic() < end
    worker.process.kill()
    with stream.consume("g") as consumer:
        assert take(consumer).failed == 0


def test_an_exception_counts_only_for_its_own_loop(node: Node, stream: Stream) -> None:
    stream.ensure_group("g", backoff=[0.001])
    stream.publish_batch(["a", "b"])
    with pytest.raises(ValueError), railgun.connect(node.address, timeout=WAIT) as other:
        for kept in other.stream(stream.name).consume("h"):
            break
        take(consumer := other.stream(stream.name).consume("g"))
        for _ in consumer:
            raise ValueError
    for group, failed in ("g", 1), ("h", 0):
        with stream.consume(group) as consumer:
            again = [take(consumer), take(consumer)]
            assert {each.offset: each.failed for each in again} == {1: 0, 2: failed}


def test_an_except_clause_may_settle_the_message(stream: Stream,
                                                 monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("railgun._sources._carry_out_later", lambda verdict: None)
    stream.publish("x")
    with stream.consume("g") as consumer:
        try:
            for message in consumer:
                raise ValueError
        except ValueError:
            consumer.ack_sync(message)
    assert stream.group_info("g").lag == 0


@pytest.mark.parametrize("shape, hang", [
    ("for message in consume(**options)", "sys.stdin.read()"),
    ("async for message in consume(await connected(), **options)", "await asyncio.Event().wait()"),
    ("async for message in consume(await connected(), **options)", "ctypes.PyDLL(None).pause()")])
def test_max_work_takes_all_from_a_hung_handler(stream: Stream, start: Start, shape: str,
                                                hang: str) -> None:
    stream.ensure_group("g", mode="keyed", backoff=[0.001])
    stream.publish_batch([railgun.NewRecord("x", key=key) for key in "abab"])
    worker = start(WORKER.format(failure="pass") + "import ctypes, datetime\n"
                   "options = {'max_work': datetime.timedelta(seconds=0.2)}\n"
                   f"async def main():\n {shape}:\n  print(message.offset)\n  {hang}\n"
                   "asyncio.run(main())")
    assert worker.line() == "1"
    failed = {}
    with stream.consume("g") as consumer:
        for _ in range(4):
            with take(consumer) as message:
                failed[message.offset] = message.failed
    assert failed == {1: 1, 2: 0, 3: 0, 4: 0}


def test_a_pull_does_not_use_up_max_work(stream: Stream, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("railgun._sources.PULL_SECONDS", 0.01)
    stream.publish("x")
    with stream.consume("g", on_demand=True, max_work=WAIT / 4) as consumer:
        assert [message.failed for message in consumer.pull(2, WAIT)] == [0]
