"""What only holds for railgun.aio."""
import asyncio
import contextlib
import inspect
import itertools

import pytest
from conftest import WAIT, Node

import railgun
from railgun import Stream, aio


def test_both_forms_have_the_same_calls() -> None:
    for name in set(aio.__all__) - {"connect"}:
        ours, theirs = ({member: inspect.isfunction(value) and
                         list(inspect.signature(value).parameters)
                         for member, value in inspect.getmembers(getattr(module, name))
                         if member[0] != "_"} for module in (railgun, aio))
        assert ours == theirs
    assert list(inspect.signature(railgun.connect).parameters)[0] == "server"


def test_cancelled_tasks_lose_no_message(stream: Stream) -> None:
    async def main() -> None:
        async with aio.connect() as client, client.stream(stream.name).consume("g") as consumer:
            taken: list[int] = []
            for turns in itertools.cycle(range(5)):
                if turns == 0:
                    await client.stream(stream.name).publish_async("x")
                task = asyncio.create_task(consumer.receive())
                for _ in range(turns):
                    await asyncio.sleep(0)
                task.cancel()
                with contextlib.suppress(asyncio.CancelledError):
                    if message := await task:
                        taken.append(message.offset)
                if len(taken) == 200:
                    break
            assert taken == list(range(1, 201))
    asyncio.run(main())


def test_every_call_can_be_cancelled_while_the_server_hangs(node: Node, stream: Stream) -> None:
    async def main() -> None:
        async with aio.connect(timeout=WAIT) as client:
            ours = client.stream(stream.name)
            with node.hung():
                tasks = [asyncio.ensure_future(call) for call in (
                    aio.connect(connect_timeout=WAIT), ours.publish("x"), ours.info(), ours.read(),
                    client.stream("missing").publish("x"), ours.consume("g"), client.flush(),
                    client.subscribe("t"), client.request("t"), ours.get("k"))]
                assert not (await asyncio.wait(tasks, timeout=0.05))[0]
                for task in tasks:
                    task.cancel()
                assert all(task.cancelled() for task in (await asyncio.wait(tasks))[0])
            await ours.publish("y")
            async for message in ours.consume("g"):  # the cancelled consumer holds nothing
                if message.text == "y":
                    break
    asyncio.run(asyncio.wait_for(main(), WAIT))


def test_a_cancelled_loop_leaves_its_group(stream: Stream) -> None:
    async def main() -> None:
        async def loop() -> None:
            async for message in ours.consume("g", mode="exclusive"):
                message.ack()
                is_active.set()

        async with aio.connect() as client:
            ours, is_active = client.stream(stream.name), asyncio.Event()
            task = asyncio.create_task(loop())
            await ours.publish("1")
            await is_active.wait()
            task.cancel()
            await asyncio.wait([task])
            await ours.publish("2")
            assert await (await ours.consume("g")).receive(WAIT) and task.cancelled()
    asyncio.run(main())


def test_tasks_keep_their_order_behind_a_full_window(node: Node, stream: Stream) -> None:
    async def main() -> None:
        async with aio.connect(timeout=WAIT) as client:
            ours = client.stream(stream.name)
            with node.hung():
                tasks = [asyncio.create_task(ours.publish(bytes(100_000))) for _ in range(200)]
                await asyncio.sleep(0)
            tasks += [asyncio.create_task(ours.publish("x")) for _ in range(50)]
            assert await asyncio.gather(*tasks) == list(range(1, 251))
    asyncio.run(main())


def test_a_busy_loop_lets_other_tasks_run(stream: Stream) -> None:
    async def flood(ours: aio.Stream) -> None:
        for count in itertools.count():
            await ours.publish_async("x")
            assert count < 60_000  # less than the window

    async def main() -> None:
        async with aio.connect(timeout=WAIT) as client:
            task = asyncio.create_task(flood(client.stream(stream.name)))
            await asyncio.sleep(0)
            assert task.cancel()
    asyncio.run(main())


def test_handlers_may_be_coroutines(stream: Stream) -> None:
    async def main() -> None:
        async def double(request: aio.Delivery) -> str:
            return request.text * 2

        async def handle(message: railgun.Message) -> None:
            await consumer.commit(message, {stream.name: (await client.request("d", "ab")).text})
            consumer.drain()

        async with aio.connect() as client, client.subscribe("d") as subscription:
            server = asyncio.create_task(subscription.run(double))
            consumer = await client.stream(stream.name).consume("g", transactional=True)
            await consumer.run(handle)
            await subscription.close()
            await server
        with pytest.raises(TypeError, match="railgun.aio"):
            stream.consume().run(handle)
    stream.publish("x")
    asyncio.run(main())
    assert [record.text for record in stream.read()] == ["x", "abab"]


@pytest.mark.parametrize("group", [None, "g"])
def test_requests_wait_for_a_busy_responder(node: Node, group: str | None) -> None:
    async def main() -> None:
        async with aio.connect() as client, client.subscribe("echo", group=group) as subscription:
            asked = asyncio.gather(*(client.request("echo", str(number), timeout=WAIT)
                                     for number in range(200)))
            await client.flush()
            server = asyncio.create_task(subscription.run(lambda request: request.payload))
            assert [int(reply.text) for reply in await asked] == list(range(200))
            server.cancel()
    asyncio.run(main())


def test_a_client_outlives_its_event_loop(stream: Stream) -> None:
    client = asyncio.run(aio.connect())
    assert [asyncio.run(client.stream(stream.name).publish("x")) for _ in range(2)] == [1, 2]
    asyncio.run(client.close())


@pytest.mark.parametrize("shape", ["run", "pool", "loop", "loop with a task"])
def test_a_job_may_close_its_consumer_through_another_task(stream: Stream, shape: str) -> None:
    async def main() -> None:
        async with aio.connect() as client:
            consumer = await client.stream(stream.name).consume("g")

            async def job(_: railgun.Message) -> None:
                consumer.drain()
                await asyncio.gather(consumer.close())
                closed.append(True)

            async def task(message: railgun.Message) -> None:
                with pytest.raises(railgun.ClosedError), message:
                    await job(message)
            if shape.startswith("loop"):
                async for message in consumer:
                    await (job(message) if shape == "loop" else asyncio.gather(task(message)))
            else:
                await consumer.run(job, concurrency=2 if shape == "pool" else 1)
            while not closed:
                await asyncio.sleep(0.01)
    closed: list[bool] = []
    stream.publish("last")
    asyncio.run(asyncio.wait_for(main(), WAIT))


def test_several_jobs_may_close_their_consumer_at_once(stream: Stream) -> None:
    async def main() -> None:
        async def job(message: railgun.Message) -> None:
            await all_have_begun.wait()
            consumer.drain()
            await consumer.close()
            await asyncio.sleep(0.3 * message.offset)
            finished.append(message.offset)
        all_have_begun = asyncio.Barrier(3)
        async with aio.connect() as client:
            consumer = await client.stream(stream.name).consume("g")
            await consumer.run(job, concurrency=3)
    finished: list[int] = []
    stream.publish_batch(["a", "b", "c"])
    asyncio.run(asyncio.wait_for(main(), WAIT))
    assert sorted(finished) == [1, 2, 3]


def test_a_task_from_before_a_run_waits_for_its_jobs(stream: Stream,
                                                     monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> None:
        async def stop() -> None:
            await has_begun.wait()
            consumer.drain()
            await consumer.close()

        async def job(_: railgun.Message) -> None:
            has_begun.set()
            await asyncio.sleep(0.3)
        has_begun = asyncio.Event()
        async with aio.connect() as client:
            consumer = await client.stream(stream.name).consume("g")
            with await anext(consumer):
                pass
            stopping = asyncio.create_task(stop())
            await consumer.run(job)
            await stopping
    monkeypatch.setattr("railgun._sources.OWNER_SECONDS", 0)
    stream.publish_batch(["warm-up", "job"])
    asyncio.run(asyncio.wait_for(main(), WAIT))
    assert stream.group_info("g").lag == 0


def test_a_reader_that_follows_is_not_woken_while_nothing_comes(stream: Stream) -> None:
    async def main() -> None:
        async with aio.connect(timeout=WAIT) as client:
            reader = await client.stream(stream.name).read(follow=True)
            takes, take = itertools.count(), reader._take
            reader._take = lambda: (next(takes), take())[1]
            receiving = asyncio.create_task(reader.receive())
            await asyncio.wait([receiving], timeout=3.5)  # the Read is renewed each second
            assert next(takes) <= 2
            stream.publish("x")
            record = await receiving
            assert record and record.text == "x"
    asyncio.run(main())
