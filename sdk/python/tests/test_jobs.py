"""No job is lost or blamed for another one: old deliveries, draining, pulls and exceptions."""
import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import WAIT, Node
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
