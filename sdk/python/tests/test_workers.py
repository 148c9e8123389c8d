"""Calls that programs make for each record need no worker thread."""
import asyncio
from collections.abc import Awaitable, Callable

import pytest
from conftest import WAIT, Node

import railgun
from railgun import Stream, _session, aio

TASKS = 100


def without_workers(monkeypatch: pytest.MonkeyPatch,
                    work: Callable[[], Awaitable[None]]) -> Awaitable[None]:
    async def run() -> None:
        with monkeypatch.context() as patch:
            patch.setattr(_session, "submit", lambda *_: pytest.fail("a call has used a worker"))
            await work()
    return run()


def test_keys_need_no_worker(stream: Stream, monkeypatch: pytest.MonkeyPatch) -> None:
    async def use_key(table: aio.Stream, key: str) -> None:
        first = await table.put(key, "a", if_offset=0)
        with pytest.raises(railgun.WrongOffsetError):
            await table.put(key, "b", if_offset=0)
        last = await table.append(key, ["b", "c"], if_offset=first)
        value = await table.get(key)
        assert value and (value.offset, value.text) == (last, "c")
        assert [each.text for each in await table.history(key)] == ["c", "b", "a"]
        assert [each.text for each in await table.history(key, 2)] == ["c", "b"]
        await table.delete_key(key, if_offset=last)
        assert await table.get(key) is None
        await table.put(key, "d", ttl=WAIT)

    async def main() -> None:
        async with aio.connect(timeout=WAIT) as client:
            table = await client.ensure_stream(stream.name + "t", table=True, per_key=10)

            async def work() -> None:
                await asyncio.gather(*(use_key(table, f"k{n}") for n in range(TASKS)))
                assert await client.stream(stream.name).publish("x", expect_offset=1) == 1
            await without_workers(monkeypatch, work)
    asyncio.run(main())


def test_timers_jobs_and_replies_need_no_worker(stream: Stream,
                                                monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> None:
        async with aio.connect(timeout=WAIT) as client:
            jobs = await client.ensure_stream(stream.name + "j", timers=True)
            consumer = await jobs.consume("g", on_demand=True)
            requests = await client.subscribe(stream.name)

            async def work() -> None:
                await jobs.schedule("x", name="later", after=3600)
                assert (await jobs.timer("later")).name == "later"
                await jobs.cancel("later")
                await jobs.publish("job")
                [job] = await consumer.pull(1, WAIT)
                result = await client.stream(stream.name).publish_async("result")
                await consumer.ack_sync(job)
                assert await result.result(0) == 1  # the acknowledgement has waited for it
                asked = asyncio.create_task(client.request(stream.name, timeout=WAIT))
                request = await requests.receive()
                assert request
                await request.reply("yes", headers={"h": "v"})
                assert (await asked).headers == [("h", b"v")]
            await without_workers(monkeypatch, work)
            assert (await jobs.group_info("g")).floor == 1
    asyncio.run(main())


def test_a_history_of_several_pages_is_whole(stream: Stream) -> None:
    for number in range(5):
        stream.publish(str(number) * 100_000, key="k")
    assert [each.text[0] for each in stream.history("k")] == list("43210")


def test_calls_of_cancelled_tasks_end_before_the_client(node: Node, stream: Stream) -> None:
    async def main() -> None:
        async with aio.connect(timeout=WAIT) as client:
            same = client.stream(stream.name)
            consumer = await same.consume("g")
            await same.publish("job")
            job = await consumer.receive()
            assert job
            with node.hung():
                tasks = [asyncio.ensure_future(call) for call in
                         (consumer.ack_sync(job), same.get("k"), same.put("k", "v", if_offset=0))]
                await asyncio.sleep(0)
                for task in tasks:
                    task.cancel()
                await asyncio.wait(tasks)
    asyncio.run(main())
    assert stream.group_info("g").floor == 1 and stream.get("k")


def test_a_request_beyond_the_frame_limit_is_refused_at_once(client: railgun.Client,
                                                             stream: Stream) -> None:
    text = "x" * (40 << 20)
    calls: list[Callable[[], object]] = [
        lambda: client.ensure_stream(stream.name + "d", description=text),
        lambda: stream.set_floor("g", 0, note=text), lambda: stream.cancel(text),
        lambda: stream.consume("g", name=text)]
    for call in calls:
        with pytest.raises(railgun.Error) as refused:
            call()
        assert refused.value.name in ("TOO_LARGE", "BAD_REQUEST")
    assert stream.publish("x") == 1
