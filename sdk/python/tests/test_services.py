"""Subscription.run: places, failures, deadlines and drains."""
import asyncio
import contextlib
import os
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from conftest import WAIT, Start
from test_blocking import take
from test_run import until

import railgun
from railgun import Client, Delivery, aio

KINDS = pytest.mark.parametrize("kind", ["blocking", "asyncio"])


@pytest.fixture
def topic(client: Client) -> str:
    return "t" + os.urandom(6).hex()


@contextlib.contextmanager
def serving(kind: str, topic: str, handler: Callable[[Any], Any], **options: Any) -> Iterator[Any]:
    """Runs a responder in another thread, and drains its subscription at the end."""
    subscriptions: list[Any] = []

    async def serve_async() -> None:
        async with aio.connect(timeout=WAIT) as client:
            subscriptions.append(await client.subscribe(topic, group="g"))
            await subscriptions[0].run(handler, **options)

    def serve() -> None:
        if kind == "asyncio":
            return asyncio.run(serve_async())
        with railgun.connect(timeout=WAIT) as client:
            subscriptions.append(client.subscribe(topic, group="g"))
            subscriptions[0].run(handler, **options)

    with ThreadPoolExecutor() as pool:
        served = pool.submit(serve)
        until(lambda: subscriptions or served.done())
        try:
            yield subscriptions[0]
        finally:
            subscriptions[0].drain()
            served.result(WAIT)


@KINDS
def test_as_many_handlers_run_at_once_as_there_are_places(client: Client, topic: str,
                                                          kind: str) -> None:
    barrier, at_work, counts = threading.Barrier(3), set(), []

    def echo(request: Delivery) -> bytes:
        at_work.add(request.text)
        counts.append(len(at_work))
        barrier.wait(WAIT)
        at_work.remove(request.text)
        return request.payload

    texts = list("abcdefghi")
    with serving(kind, topic, echo, concurrency=3), ThreadPoolExecutor(len(texts)) as pool:
        replies = pool.map(lambda text: client.request(topic, text, timeout=WAIT).text, texts)
        assert list(replies) == texts
    assert max(counts) == 3


@KINDS
@pytest.mark.parametrize("options", [{}, {"concurrency": 2}])
def test_a_failure_reaches_the_requester(client: Client, topic: str, kind: str,
                                         options: dict[str, int]) -> None:
    answers = {"pear": "199", "number": 7, "large": bytes(5 << 20)}
    with serving(kind, topic, lambda request: answers[request.text], **options):
        for text, cause in ("fig", "KeyError.'fig'"), ("number", "TypeError"), ("large", "larger"):
            with pytest.raises(railgun.ResponderFailedError, match=cause):
                client.request(topic, text, timeout=WAIT)
        assert client.request(topic, "pear", timeout=WAIT).text == "199"


@KINDS
def test_a_timeout_fails_the_request_and_frees_its_place(client: Client, topic: str,
                                                         kind: str) -> None:
    release = threading.Event()
    with serving(kind, topic, lambda it: str(it.text == "fast" or release.wait(WAIT)), timeout=1):
        with pytest.raises(railgun.ResponderFailedError, match="took too long"):
            client.request(topic, "slow", timeout=WAIT)
        assert client.request(topic, "fast", timeout=WAIT).text == "True"
    release.set()


@pytest.mark.parametrize("options", [{}, {"concurrency": 2}])
def test_cancelling_run_fails_the_request_at_work(topic: str, options: dict[str, int]) -> None:
    async def main() -> None:
        async def hang(_: aio.Delivery) -> None:
            served.cancel()
            await asyncio.sleep(WAIT)
        async with aio.connect(timeout=WAIT) as client, client.subscribe(topic) as subscription:
            served = asyncio.create_task(subscription.run(hang, **options))
            with pytest.raises(railgun.ResponderFailedError, match="has stopped"):
                await client.request(topic, timeout=WAIT)
    asyncio.run(main())


def test_the_time_left_counts_down_and_only_requests_have_one(client: Client, topic: str) -> None:
    with client.subscribe(topic) as subscription, ThreadPoolExecutor() as pool:
        client.send(topic, "news")
        assert take(subscription).time_left is None
        asked = pool.submit(client.request, topic, timeout=WAIT)
        request = take(subscription)
        first, second = request.time_left, request.time_left
        assert first and second and second < first <= WAIT + 1
        request.reply("done")
        assert asked.result().text == "done"


@pytest.mark.parametrize("group", [None, "g"])
def test_no_handler_begins_after_its_deadline(client: Client, topic: str,
                                              group: str | None) -> None:
    """Without a group, the expired requests also use up the subscription's first credit."""
    seen: list[str] = []

    def note(request: Delivery) -> str:
        seen.append(request.text)
        return "done"

    with ThreadPoolExecutor(20) as pool, client.subscribe(topic, group=group) as subscription:
        for late in [pool.submit(client.request, topic, "late", timeout=0.2) for _ in range(20)]:
            assert isinstance(late.exception(), railgun.TimeoutError)
        time.sleep(0.5)  # the library knows the server's clock only roughly
        pool.submit(subscription.run, note)
        assert client.request(topic, "new", timeout=WAIT).text == "done"
    assert seen == ["new"]


@KINDS
@pytest.mark.parametrize("options", [{}, {"timeout": WAIT}])
def test_a_drain_answers_what_is_at_work_and_passes_on_the_rest(
        client: Client, topic: str, kind: str, options: dict[str, int]) -> None:
    began, release = threading.Event(), threading.Event()

    def slow(_: Delivery) -> str:
        began.set()
        release.wait(WAIT)
        return "old"

    with ThreadPoolExecutor() as pool, serving(kind, topic, slow, **options) as old:
        first = pool.submit(client.request, topic, timeout=WAIT)
        assert began.wait(WAIT)
        with client.subscribe(topic + ".reply") as replies:
            client.send(topic, "waiting", reply_topic=topic + ".reply")
            client.flush()
            with serving("blocking", topic, lambda _: "new"):
                old.drain()
                assert take(replies).text == "new"
        release.set()
        assert first.result().text == "old"


def test_closing_a_client_after_a_drain_waits_for_the_handlers(client: Client, topic: str) -> None:
    def slow(_: Delivery) -> str:
        subscription.drain()
        draining.set()
        time.sleep(0.3)
        return "done"

    draining = threading.Event()
    with ThreadPoolExecutor() as pool:
        with railgun.connect(timeout=WAIT) as responder:
            subscription = responder.subscribe(topic)
            served = pool.submit(subscription.run, slow, concurrency=2)
            asked = pool.submit(client.request, topic, timeout=WAIT)
            assert draining.wait(WAIT)
        assert asked.result().text == "done" and served.result() is None


def test_a_drained_subscription_yields_nothing(client: Client, topic: str) -> None:
    with client.subscribe(topic) as subscription:
        client.send(topic, "x")
        client.flush()
        subscription.drain()
        assert subscription.receive(WAIT) is None and not list(subscription)


def test_sigterm_lets_all_handlers_answer(client: Client, start: Start) -> None:
    program = start("""
        import threading, time
        both = threading.Barrier(2, lambda: os.kill(os.getpid(), 15))
        subscription = client.subscribe("both")
        print("ready")
        subscription.run(lambda _: str((both.wait(), time.sleep(0.3))[0]), concurrency=2)""")
    assert program.line() == "ready"
    with ThreadPoolExecutor() as pool:
        replies = pool.map(lambda _: client.request("both", timeout=WAIT).text, range(2))
        assert sorted(replies) == ["0", "1"]
    assert program.end() == (0, "", "")
