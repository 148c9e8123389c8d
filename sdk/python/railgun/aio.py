"""Railgun for asyncio. A task may be cancelled at any time: it loses no message by that, and what
it has begun to publish may be stored or not.

    async with railgun.aio.connect() as client:
        orders = await client.ensure_stream("orders")
        await orders.publish("pear", key="fruit")
        async for message in orders.consume(group="billing"):
            await bill(message.text)
            message.ack()
"""
import functools
import math
import operator
import os
import sys
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime
from typing import Literal

from . import _failures, _native
from ._errors import USAGE, Error, ResponderFailedError, UsageError
from ._native import Offset, Record
from ._opening import opening, with_first
from ._session import AsyncSession, Session, take_losses
from ._sources import Consumer, OnEvent, Reader, Receipt
from ._timers import Cancelled, NewTimer, Timer, parts_of, timer_of
from ._topics import Delivery, Reply, Subscription
from ._values import (ALL_PARTITIONS, MODES, Append, Data, DeadLetter, GroupInfo, Headers, Mode,
                      NewRecord, Records, Seconds, Start, StreamId, StreamInfo, Texts, appended_of,
                      before_of, bounds_of, check_not_empty, choice_of, flags_of, given, labels_of,
                      limit_of, ms_of, priorities_of, records_of, seconds_of, start_of,
                      stream_id_of, switch_of, timeout_of)

__all__ = ["Client", "Consumer", "Delivery", "Reader", "Receipt", "Stream", "Subscription",
           "connect"]
SCAN_SECONDS = 0.05  # how often to ask a new leader that collects its keys


class Stream:
    """A stream, by its name. That of a Kafka topic means all its partitions."""

    def __init__(self, session: Session, name: str) -> None:
        self._session = session
        self.name = name

    def __repr__(self) -> str:
        return f"<railgun.Stream {self.name}>"

    def partition(self, number: int) -> "Stream":
        """Returns one partition of a Kafka topic, for calls that need offsets."""
        return Stream(self._session, f"{self.name}._p{operator.index(number)}")

    async def publish(self, payload: Data, *, key: Data | None = None, id: Data | None = None,
                      headers: Headers | None = None, expect_offset: int | None = None,
                      expect_last_id: Data | None = None, fence: Data | None = None,
                      event_ms: int | None = None, is_null: bool = False,
                      ttl_ms: int | None = None, replaces: bool = False,
                      priority: int = 0) -> Offset:
        """Returns the record's offset when it is on stable storage.

        A known `id` is not stored again, and gives the first offset, with `is_duplicate`.
        Raises WrongOffsetError unless the record gets the offset `expect_offset`, or follows the
        one with the ID `expect_last_id`. `fence` must be that of the stream, if it has one.
        `event_ms`, `is_null`, `ttl_ms`, `replaces` and `priority` are as in `NewRecord`."""
        if (is_null or replaces or priority
                or (expect_offset, expect_last_id, fence, event_ms, ttl_ms) != (None,) * 5):
            record = NewRecord(payload, key, id, headers, event_ms, is_null, ttl_ms, replaces,
                               priority=priority)
            return await self.publish_batch(record, fence=fence, expect_offset=expect_offset,
                                            expect_last_id=expect_last_id)
        session = self._session
        return await session.result(await session.start(
            self.name, lambda: _native.publish(session.link, self.name, payload, key, id, headers)))

    async def publish_async(self, payload: Data, *, key: Data | None = None, id: Data | None = None,
                            headers: Headers | None = None, event_ms: int | None = None,
                            is_null: bool = False, ttl_ms: int | None = None,
                            replaces: bool = False, priority: int = 0) -> Receipt:
        """Queues the record, in order with others, and waits only while the window is full.

        The receipt has its offset or its error. `flush` and `close` raise errors not yet seen."""
        session = self._session
        if is_null or replaces or priority or event_ms is not None or ttl_ms is not None:
            batch = (NewRecord(payload, key, id, headers, event_ms, is_null, ttl_ms, replaces,
                               priority=priority),)
            receipt: _native.Receipt | None = await session.start(self.name, functools.partial(
                _native.publish_batch, session.link, self.name, batch))
        else:
            receipt = None if session.lanes else _native.publish(session.link, self.name, payload,
                                                                 key, id, headers)
        if receipt is None:
            receipt = await session.start(self.name, functools.partial(
                _native.publish, session.link, self.name, payload, key, id, headers))
        if session.must_yield():
            await session.sleep(0)
        return Receipt(session, receipt)

    async def publish_batch(self, records: Records, *, expect_offset: int | None = None,
                            expect_last_id: Data | None = None,
                            fence: Data | None = None) -> Offset:
        """Like `publish`, but stores all records, one after the other, or none. Returns the offset
        of the first; `is_duplicate` if the stream had all IDs. At most 65,536 records and 4 MiB."""
        session, batch = self._session, records_of(records)
        if not batch or expect_offset is not None and expect_last_id is not None:
            raise UsageError(USAGE, "give at least one record, and at most one expectation")
        what = 1 if expect_offset is not None else 4 if expect_last_id is not None else 0
        if what or fence is not None:
            expect = {"what": what, "next_offset": expect_offset}
            return await self._write(_native.publish_expecting, batch, expect, expect_last_id,
                                     fence)
        return await session.result(await session.start(
            self.name, lambda: _native.publish_batch(session.link, self.name, batch)))

    async def append(self, key: str | bytes, records: Records, *, if_offset: int,
                     stream_id: StreamId | None = None) -> Offset:
        """Stores the records under one key, all or none, if the key's newest record has the offset
        `if_offset`; with 0, if the key has no record or is deleted. Else raises WrongOffsetError.
        With `stream_id`, raises STREAM_CHANGED if the name belongs to another stream.

        Returns the offset of the last record, which is the `if_offset` of the next append.
        In a commit, use `Append`."""
        return await self._write(_native.append, key,
                                 *appended_of(Append(key, records, if_offset=if_offset)),
                                 stream_id_of(stream_id), is_of_key=True)

    async def _write(self, begin: Callable[..., _native.Receipt], *arguments: object,
                     is_of_key: bool = False) -> Offset:
        """Makes a publish with a condition. A new leader refuses those `is_of_key` with OVERLOADED
        until it knows its keys."""
        session = self._session
        end = time.monotonic() + session.timeout - SCAN_SECONDS
        while True:
            try:
                offset: Offset = await session.ask(begin, session.link, self.name, *arguments)
                return offset
            except Error as error:
                if not is_of_key or error.name != "OVERLOADED" or time.monotonic() >= end:
                    raise
            await session.sleep(SCAN_SECONDS)

    async def history(self, key: str | bytes, last: int | None = None, *,
                      stream_id: StreamId | None = None) -> list[Record]:
        """Returns the records of a key, newest first: all, or at most `last`. Tombstones count."""
        if last is not None and not 0 < operator.index(last) < 2**64:
            raise UsageError(USAGE, "last is at least 1; for all records, use None")
        session = self._session
        query = session.link, self.name, key, int(last or 0), stream_id_of(stream_id)
        records: list[Record] | None = await session.ask(_native.short_history, *query)
        if records is None:
            return await session.call(_native.history, *query)
        return records[::-1][:last]

    async def schedule(self, payload: Data, *, name: str | None = None,
                       after: Seconds | None = None, at: datetime | None = None,
                       every: Seconds | None = None, cron: str | None = None,
                       zone: str | None = None, key: Data | None = None, id: Data | None = None,
                       headers: Headers | None = None, priority: int = 0,
                       ttl: Seconds | None = None, replaces: bool = False) -> Timer:
        """Publishes the record later, to a stream with `timers`. Returns when that is durable.

        `name`: a timer of this name that waits is replaced. Default: a random one.
        `after`, or `at` with a time zone: when it is due, or when a schedule begins.
        `every`, or `cron` such as "30 2 * * *" in `zone` (UTC): a schedule, which needs a name.
        `key`, `headers`, `priority` and, in a table, `ttl` are those of each run.
        `replaces`: in a table, each run removes the earlier ones. Its key defaults to `name`.
        `id`: after TimeoutError, a call with the same one does not set the timer again."""
        return (await self.schedule_all([NewTimer(
            payload, name=name, after=after, at=at, every=every, cron=cron, zone=zone, key=key,
            id=id, headers=headers, priority=priority, ttl=ttl, replaces=replaces)]))[0]

    async def schedule_all(self, timers: Iterable[NewTimer]) -> list[Timer]:
        """Like `schedule`, for any number of timers. After an error, some of them may be set."""
        parts = []
        for timer in timers:
            if not isinstance(timer, NewTimer):
                raise TypeError(f"each timer must be a NewTimer, not {type(timer)}")
            parts.append(parts_of(timer))
        if not parts:
            return []
        session = self._session
        arguments = session.link, self.name, *zip(*parts)
        return list(map(timer_of, await session.ask(_native.schedule_few, *arguments)
                        or await session.call(_native.schedule, *arguments)))

    async def cancel(self, name: str) -> Cancelled:
        """Cancels a timer or a schedule. Raises NotFoundError if it has fired, or was never set."""
        session = self._session
        return Cancelled(await session.ask(_native.cancel_timer, session.link, self.name, name))

    async def revoke(self, name: str) -> int:
        """Cancels the timer if it waits, and removes the records whose key is its name. So a job
        with that key is not delivered even if it is due, but one that has begun goes on.

        Returns the number of records. Raises NotFoundError if there was neither a timer nor a
        record. Needs the right `manage`."""
        return await self._session.call(_native.revoke_timer, self._session.link, self.name, name)

    async def timer(self, name: str) -> Timer:
        """Returns a timer that waits, with its record, or raises NotFoundError."""
        session = self._session
        return timer_of(*await session.ask(_native.get_timer, session.link, self.name, name))

    async def timers(self, limit: int | None = None) -> list[Timer]:
        """Returns the timers and schedules that wait: all, or at most `limit`."""
        session, after = self._session, b""
        found: dict[str, Timer] = {}  # one that is moved meanwhile may come again
        while limit is None or len(found) < limit:
            page, after = await session.call(_native.list_timers, session.link, self.name, after)
            found |= {timer.name: timer for timer in map(timer_of, page)}
            if not after:
                break
        return list(found.values())[:limit]

    async def get(self, key: str | bytes) -> Record | None:
        """Returns the newest record with this key. In a table, a deleted key has none."""
        session = self._session
        record: Record | None = await session.ask(_native.get, session.link, self.name, key)
        return record

    async def put(self, key: str | bytes, value: Data, *, if_offset: int | None = None,
                  ttl: Seconds | None = None, id: Data | None = None,
                  headers: Headers | None = None) -> Offset:
        """Sets the value of a key, and returns its offset when it is on stable storage.

        `if_offset`: raises WrongOffsetError unless the key's newest record has this offset; with
        0, unless the key has no value.
        `ttl`: in a table, the value expires, and displaces the key's history at once. 0: never."""
        return await self._put(NewRecord(value, key, id, headers), if_offset, ttl)

    async def delete_key(self, key: str | bytes, *, if_offset: int | None = None) -> Offset:
        """Like `put`, but publishes a tombstone: a record with `is_null`."""
        return await self._put(NewRecord(b"", key, is_null=True), if_offset, None)

    async def _put(self, record: NewRecord, if_offset: int | None, ttl: Seconds | None) -> Offset:
        options = {"if_offset": limit_of(if_offset), "ttl_ms": limit_of(ms_of("ttl", ttl))}
        if record.key and if_offset is None and ttl is None and not record.is_null:
            try:  # such puts of many tasks share batches
                return await self.publish(record.payload, key=record.key, id=record.id,
                                          headers=record.headers)
            except Error as error:
                if error.name != "OVERLOADED":
                    raise
        return await self._write(_native.put, (record,), options, is_of_key=True)

    async def keys(self, filter: str | None = None) -> list[bytes]:
        """Returns the keys that have a value. `filter` is as in `read`."""
        async with self.read(filter=filter, last_per_key=True) as reader:
            newest: dict[bytes, tuple[int, float, bool]] = {}  # without the values
            async for record in reader:
                partition, timestamp, _ = newest.get(record.key, (record.partition, 0, False))
                if partition == record.partition or timestamp <= record.timestamp:
                    newest[record.key] = record.partition, record.timestamp, record.is_null
        return [key for key, (_, _, is_deleted) in newest.items() if not is_deleted]

    @opening
    async def watch(self, filter: str | None = None, *, key: str | bytes | None = None,
                    timeout: Seconds | None = None) -> Reader:
        """Gets the newest record of each key, and then the changes. A deletion has `is_null`.

        `Reader.catch_up` returns the initial state. The arguments are as in `read`."""
        return await self.read(follow=True, filter=filter, key=key, last_per_key=True,
                               timeout=timeout)

    async def remove(self, *, offsets: int | range | None = None, key: str | bytes | None = None,
                     filter: str | None = None, before: int | None = None, keep: int = 0) -> int:
        """Removes records, and returns their number. To destroy their bytes, use `erase`.

        Give one of `offsets`, `key` and `filter`. With the last two, the records from the offset
        `before` on stay, and the newest `keep` matches."""
        what = {"filter": filter, "before": before_of(before), "keep": keep, **bounds_of(offsets)}
        return await self._session.call(_native.remove, self._session.link, self.name, key, what)

    async def erase(self, *, offsets: int | range | None = None, key: str | bytes | None = None,
                    filter: str | None = None, wait: bool = False) -> int:
        """Removes records with their dead letters and timers, and returns their number. The cluster
        then destroys their bytes. Give one of `offsets`, `key` and `filter`.

        `wait`: returns when the bytes are gone. Raises the error TIMEOUT if that is overdue."""
        session = self._session
        what: dict[str, object] = {"filter": filter, **bounds_of(offsets)}
        removed, number = await session.call(_native.erase, session.link, self.name, key, what,
                                             wait)
        while wait and not await session.call(_native.is_erased, session.link, self.name, number):
            await session.sleep(0.5)
        return removed

    async def purge(self, *, before: int | None = None, keep: int | None = None,
                    forget_ids: bool = False, all_partitions: bool = False) -> int:
        """Removes the oldest records for good, and returns their number: those before the offset
        `before`, or all but the newest `keep`, or else all. Groups skip them.

        `forget_ids`: deduplication forgets the message IDs, too.
        A whole Kafka topic needs `all_partitions`."""
        if before is not None and keep is not None:
            raise UsageError(USAGE, "give before or keep, not both")
        what = {"before": before_of(before), "keep": keep, "forget_ids": forget_ids,
                **flags_of(all_partitions)}
        return await self._session.call(_native.purge, self._session.link, self.name, None, what)

    @opening
    async def read(self, start: Start = "first", *, follow: bool = False, filter: str | None = None,
                   key: str | bytes | None = None, last_per_key: bool = False,
                   timeout: Seconds | None = None, stream_id: StreamId | None = None) -> Reader:
        """Reads up to the present end of the stream; with `follow`, also what comes later.

        `start`: "first", "latest", an offset, a datetime, or -n for the last n matching records.
        `stream_id`: the ID that you have saved with that offset. Raises STREAM_CHANGED if the
        stream was restored or replaced since, so that its offsets mean other records.
        `filter`: matchers for keys, such as "eu.*.paid,us.#".
        `timeout`: a loop ends when nothing has come for so long."""
        check_not_empty("key", key)
        session = self._session
        source = await session.call(_native.open_reader, session.link, session, self.name, filter,
                                    key, last_per_key, start_of(start), stream_id_of(stream_id))
        return Reader(session, source, self.name, timeout, follow, last_per_key)

    @opening
    async def consume(self, group: str | None = None, *, mode: Mode | None = None,
                      start: Start | None = None, filter: str | None = None,
                      transactional: bool = False, timeout: Seconds | None = None,
                      prefetch: int | None = None, prefetch_bytes: int | None = None,
                      priority: int = 0, on_demand: bool = False, name: str | None = None,
                      max_work: Seconds | None = None, on_event: OnEvent | None = None,
                      stream_id: StreamId | None = None) -> Consumer:
        """Joins a group, which is created if need be. Without a name, it lives only in memory.

        `mode`: members of a "shared" group divide the messages; those of a "keyed" one too, but
        each key stays in order. In an "exclusive" group, the member with the highest `priority`
        gets all, and an ack includes earlier messages, unless the mode is "relaxed".
        If `mode` or `filter` is given, an existing group must have the same.
        `start`: where a new group begins, as in `read`.
        `stream_id`: as in `read`. If `start` is an offset, an existing group then moves back to
        that offset, and also forward if it has no other members. Raises OUT_OF_RANGE if the
        stream has lost the records from that offset on.
        `timeout`: a loop ends when nothing has come for so long.
        `prefetch`: messages held ahead, which no other member gets. Default: a second of work;
        with priorities or a rate, only the one that the program asks for.
        `on_demand`: it holds nothing ahead, and gets messages only by `Consumer.pull`.
        `max_work`: a message that the program holds for longer is nacked. See `Consumer.run`, too.
        `on_event`: called by the thread or task that receives. Without it, events are logged."""
        session = self._session
        seconds_of("timeout", timeout)
        check_not_empty("group", group)
        work_ms = timeout_of("max_work", max_work) if max_work else 0
        if start == 0 and stream_id is not None:  # a saved position before the first offset
            start = 1
        _failures.carry_out()
        options = {"mode": choice_of("mode", mode, MODES), **start_of(start), "consumer": name,
                   "priority": priority, "prefetch_messages": 1 if prefetch == 0 else prefetch,
                   "prefetch_bytes": 1 if prefetch_bytes == 0 else prefetch_bytes}
        flags = bool(transactional) + 2 * bool(on_demand)
        try:
            source = await session.call(_native.open_consumer, session.link, session, self.name,
                                        group, filter, flags, work_ms, options,
                                        stream_id_of(stream_id))
        except Error as error:
            if error.name == "DIFFERS":
                error.cause = f"the group {group} of {self.name} has another mode or filter"
                error.remedy = "leave out `mode` and `filter`, or use another group"
            raise
        return Consumer(session, source, f"{self.name}/{source.group()}", timeout, on_event,
                        work_ms / 1000 or math.inf, bool(on_demand))

    async def ensure_group(
            self, group: str, *, version: int | None = None, description: str | None = None,
            mode: Mode | None = None, start: Start | None = None, filter: str | None = None,
            ack_wait: Seconds | None = None, backoff: Sequence[Seconds] | None = None,
            max_in_flight: int | None = None, max_in_flight_member: int | None = None,
            drain_timeout: Seconds | None = None, inactive_ttl: Seconds | None = None,
            dlq_stream: str | None = None, dlq_max_failed: int | None = None,
            on_crash: Literal["isolate", "count", "ignore"] | None = None,
            isolate: Seconds | None = None, labels: Mapping[str, str] | None = None,
            priorities: Literal["strict"] | Sequence[int] | None = None, rate: int | None = None,
            rate_per: Seconds | None = None) -> None:
        """Like `Client.ensure_stream`, for a group.

        `priorities`: "strict" delivers the highest first; [1, 3, 9] are the shares from 0 on.
        `rate`: at most so many deliveries in `rate_per` (a second), to all members together."""
        if backoff is not None and not backoff:
            raise UsageError(USAGE, "backoff needs at least one delay; [0] retries at once")
        spec = given({
            **priorities_of(priorities), "rate": limit_of(rate),
            "rate_per_ms": ms_of("rate_per", rate_per),
            "version": version, "description": description, **start_of(start), "filter": filter,
            "group_mode": choice_of("mode", mode, MODES), "max_in_flight": max_in_flight,
            "max_in_flight_member": max_in_flight_member, "dlq_stream": dlq_stream,
            "dlq_max_failed": limit_of(dlq_max_failed), "labels": labels_of(labels),
            "ack_wait_ms": limit_of(ms_of("ack_wait", ack_wait)),
            "backoff_ms": [ms_of("backoff", delay) for delay in backoff] if backoff else None,
            "on_crash": choice_of("on_crash", on_crash, (None, "isolate", "count", "ignore")),
            "isolate_ms": limit_of(ms_of("isolate", isolate)),
            "drain_timeout_ms": limit_of(ms_of("drain_timeout", drain_timeout)),
            "inactive_ttl_ms": limit_of(ms_of("inactive_ttl", inactive_ttl))})
        await self._session.call(_native.ensure_group, self._session.link, self.name, group, spec)

    async def group_info(self, group: str) -> GroupInfo:
        """Returns the position and the lag of a group."""
        session = self._session
        return GroupInfo(**await session.call(_native.group_info, session.link, self.name, group))

    async def seek_group(self, group: str, to: Start, *, all_partitions: bool = False,
                         allow_data_loss: bool = False, stream_id: StreamId | None = None) -> None:
        """All before `to` counts as acknowledged, and all else is delivered (again).

        A whole Kafka topic needs `all_partitions`. A queue that would drop records that nobody has
        processed needs `allow_data_loss`. `stream_id` is as in `read`."""
        session = self._session
        await session.call(_native.seek_group, session.link, self.name, group,
                           {**start_of(to), **flags_of(all_partitions, allow_data_loss)},
                           stream_id_of(stream_id))

    async def pause_group(self, group: str) -> bool:
        """Stops deliveries, but not acks. Returns False if the group was paused already."""
        return await self._session.call(_native.pause_group, self._session.link, self.name, group)

    async def resume_group(self, group: str) -> bool:
        """Ends a pause, also that of the breaker. Returns False if the group was not paused."""
        return await self._session.call(_native.resume_group, self._session.link, self.name, group)

    async def release_group(self, group: str, offsets: int | range | None = None) -> int:
        """Delivers messages that are in flight or delayed again at once, without a failure: all,
        or those with these offsets. Returns their number."""
        return await self._session.call(_native.release_group, self._session.link, self.name, group,
                                        bounds_of(offsets))

    async def dead_letters(self, group: str, limit: int | None = None) -> list[DeadLetter]:
        """Returns the group's dead letters by offset: all, or at most `limit`."""
        session, has_more = self._session, True
        found: list[DeadLetter] = []
        if limit is not None and limit < 0:
            raise UsageError(USAGE, "limit is 0 or more")
        while has_more and (limit is None or len(found) < limit):
            page, has_more = await session.call(_native.list_dead_letters, session.link, self.name,
                                                group, found[-1].offset if found else 0)
            found += [DeadLetter(**letter) for letter in page]
        return found[:limit]

    async def replay_dead_letters(self, group: str, offsets: int | range | None = None) -> int:
        """Delivers dead letters to the group again: all, or those with these offsets. Returns their
        number. Their failures are counted from 0 again."""
        return await self._session.call(_native.replay_dead_letters, self._session.link, self.name,
                                        group, bounds_of(offsets))

    async def drop_dead_letters(self, group: str, offsets: int | range | None = None) -> int:
        """Forgets dead letters, chosen as in `replay_dead_letters`, and returns their number. Their
        copies stay in the dead-letter stream."""
        return await self._session.call(_native.drop_dead_letters, self._session.link, self.name,
                                        group, bounds_of(offsets))

    async def set_floor(self, group: str, floor: int, *, note: str | None = None) -> None:
        """Keeps a reader's position in a group: all up to `floor` counts as acknowledged. Creates
        the group, and needs only the right to consume. Refused while the group has consumers."""
        session = self._session
        await session.call(_native.set_floor, session.link, self.name, group,
                           {"floor": operator.index(floor)}, note)

    async def texts(self, group: str | None = None) -> Texts:
        """Returns the labels and subjects of the stream, or the labels and the note of a group."""
        found = await self._session.call(_native.get_texts, self._session.link, self.name, group)
        labels = dict(line.partition("=")[::2] for line in found["labels"].split("\n") if line)
        return Texts(labels, found["subjects"].split(), found["note"])

    async def delete_group(self, group: str, *, all_partitions: bool = False,
                           allow_data_loss: bool = False) -> None:
        """Deletes the group and its position. The options are as in `seek_group`."""
        await self._session.call(_native.delete_group, self._session.link, self.name, group,
                                 flags_of(all_partitions, allow_data_loss))

    async def info(self) -> StreamInfo:
        """Returns the offsets and the size of the stream."""
        session = self._session
        return StreamInfo(*await session.call(_native.stream_info, session.link, self.name))

    async def partitions(self) -> list[str]:
        """Returns the names of a Kafka topic's streams, by partition. Others return their own."""
        return await self._session.call(_native.partitions, self._session.link, self.name)

    async def delete(self, *, all_partitions: bool = False) -> None:
        """Deletes the stream. `adminctl stream undelete` restores it during its `delete_grace`.
        A whole Kafka topic needs `all_partitions`."""
        await self._session.call(_native.delete_stream, self._session.link, self.name, None,
                                 flags_of(all_partitions))


class Client:
    """One connection, which moves to another node by itself."""

    def __init__(self, session: Session) -> None:
        self._session = session

    @property
    def address(self) -> str:
        """Of the node, such as "127.0.0.1:7470"; empty while there is no connection."""
        return self._session.link.address()

    def stream(self, name: str) -> Stream:
        """Returns a stream that exists already, without asking the server."""
        return Stream(self._session, name)

    async def ensure_stream(
            self, name: str, *, version: int | None = None, description: str | None = None,
            max_age: Seconds | None = None, max_bytes: int | None = None,
            max_records: int | None = None, record_max_bytes: int | None = None,
            retention: Literal["limits", "acked", "interest"] | None = None,
            dedup: Literal["auto", "off", "optional", "required"] | None = None,
            dedup_window: Seconds | None = None, dedup_max_ids: int | None = None,
            dedup_reject: bool | None = None, fence: str | None = None,
            delete_grace: Seconds | None = None, allow_data_loss: bool = False,
            subjects: str | Sequence[str] | None = None,
            labels: Mapping[str, str] | None = None, table: bool | None = None,
            per_key: int | None = None, tombstone_age: Seconds | None = None,
            compact_after: Seconds | None = None, refuse_when_full: bool | None = None,
            remove_acked: bool | None = None, timers: bool | None = None,
            retention_force: bool | None = None, all_partitions: bool = False) -> Stream:
        """Creates the stream unless it exists. To change one, give a higher `version`. A lower one
        is ignored. Otherwise, other values than the stored ones raise VERSION_CONFLICT.

        None keeps the stored value, and a limit of 0 is no limit: see docs/reference/fields.md.
        Lower limits that would remove records need `allow_data_loss`, and in a whole Kafka topic
        also `all_partitions`.
        `table`: a key-value store. Then `per_key` defaults to 1, and `tombstone_age` to a day.
        `timers`: allows `Stream.schedule`.
        `subjects`: matchers; the stream stores what NATS clients publish there."""
        if subjects is not None and not isinstance(subjects, str):
            subjects = " ".join(subjects)
        spec = given({
            "version": version, "description": description, "max_bytes": limit_of(max_bytes),
            "max_age_ms": limit_of(ms_of("max_age", max_age)), "max_records": limit_of(max_records),
            "record_max_bytes": limit_of(record_max_bytes), "dedup_max_ids": dedup_max_ids,
            "retention": choice_of("retention", retention, (None, "limits", "acked", "interest")),
            "retention_force": switch_of(retention_force),
            "dedup": choice_of("dedup", dedup, (None, "off", "optional", "required", "auto")),
            "dedup_window_ms": limit_of(ms_of("dedup_window", dedup_window)),
            "dedup_reject_duplicates": switch_of(dedup_reject), "table": switch_of(table),
            "per_key": limit_of(per_key), "refuse_when_full": switch_of(refuse_when_full),
            "tombstone_ms": limit_of(ms_of("tombstone_age", tombstone_age)),
            "compact_after_ms": limit_of(ms_of("compact_after", compact_after)),
            "remove_acked": switch_of(remove_acked), "timers": switch_of(timers),
            "delete_grace_ms": limit_of(ms_of("delete_grace", delete_grace)), "fence": fence,
            "allow_data_loss": allow_data_loss or None, "subjects": subjects,
            "labels": labels_of(labels), "mode": ALL_PARTITIONS if all_partitions else None})
        await self._session.call(_native.ensure_stream, self._session.link, name, None, spec)
        return self.stream(name)

    async def ensure_exchange(self, name: str) -> None:
        """Creates an exchange, which has topics of its own, unless it exists."""
        await self._session.call(_native.ensure_exchange, self._session.link, name)

    async def delete_exchange(self, name: str) -> None:
        """Deletes an exchange. Its subscriptions end with NotFoundError."""
        await self._session.call(_native.delete_exchange, self._session.link, name)

    async def send(self, topic: str, payload: Data, *, key: Data | None = None,
                   headers: Headers | None = None, exchange: str | None = None,
                   reply_topic: str | None = None) -> None:
        """Queues a message for those who subscribe to the topic now. It is not stored.

        If the server refuses it, `flush` or `close` raises the error.
        With `reply_topic`, they can answer it like a request: their replies are sent there."""
        link = self._session.link
        await self._session.start(
            None, lambda: _native.send(link, exchange, topic, payload, key, headers, reply_topic))
        if self._session.must_yield():
            await self._session.sleep(0)

    @opening
    async def subscribe(
            self, *matchers: str, group: str | None = None, exchange: str | None = None,
            timeout: Seconds | None = None, max_messages: int = 10_000,
            policy: Literal["drop_old", "drop_new", "conflate", "disconnect", "wait"] = "drop_old",
            sticky_by_key: bool = False, no_echo: bool = False, name: str | None = None,
            prefer_near: bool = False, on_event: OnEvent | None = None) -> Subscription:
        """Subscribes to topics. In a matcher, `*` stands for one word and `#` for any number.

        `group`: each message goes to one of its members; with `sticky_by_key`, by its key.
        A member that may fall 16 MiB behind needs a client of its own: it holds up all answers.
        `policy`: what the server does when `max_messages` wait for this subscriber. With "wait",
        it drops nothing; such a subscriber needs a client of its own, too, if it may fall behind.
        `prefer_near`: while this member keeps up, it comes first for what is sent on its node.
        `no_echo`: leave out what this client sends.
        `timeout` and `on_event` are as in `Stream.consume`."""
        session = self._session
        check_not_empty("group", group)
        policies = ("drop_old", "drop_new", "conflate", "disconnect", "wait")
        flags = 0x100 * bool(no_echo) + 0x200 * bool(prefer_near)
        options = {"exchange": exchange, "group": group, "name": name, "max_messages": max_messages,
                   "policy": (choice_of("policy", policy, policies) or 0) + flags,
                   "sticky_by_key": sticky_by_key}
        source = await session.call(_native.open_subscription, session.link, session, matchers,
                                    options)
        return Subscription(session, source, ",".join(matchers) or "#", timeout, on_event)

    async def request(self, topic: str, payload: Data = b"", *, timeout: Seconds = 5,
                      key: Data | None = None, headers: Headers | None = None,
                      exchange: str | None = None) -> Reply:
        """Returns the first reply, or raises NoRespondersError, ResponderFailedError or
        TimeoutError."""
        return (await self.request_many(topic, payload, max_replies=1, timeout=timeout, key=key,
                                        headers=headers, exchange=exchange))[0]

    async def request_many(self, topic: str, payload: Data = b"", *, max_replies: int,
                           timeout: Seconds = 5, key: Data | None = None,
                           headers: Headers | None = None,
                           exchange: str | None = None) -> list[Reply]:
        """Like `request`, but waits for `max_replies`. Returns fewer if the time is over."""
        session = self._session
        options = {"exchange": exchange, "max_replies": max_replies,
                   "timeout_ms": timeout_of("timeout", timeout)}
        receipt = await session.start(
            None, lambda: _native.request(session.link, options, topic, payload, key, headers))

        def replies() -> list[Reply]:
            return [Reply(data, pairs) for _, data, _, _, pairs in reversed(receipt.replies())]
        try:
            await session.result(receipt)
        except ResponderFailedError as error:
            error.replies = replies()
            raise
        return replies()

    async def flush(self) -> None:
        """Waits until all that was published or committed so far is on stable storage, and the
        server has got all that was sent. Raises the first error that the program has not seen."""
        link = self._session.link
        await self._session.call(link.flush)
        if error := take_losses(link, is_last=False):
            raise error

    async def close(self) -> None:
        """Flushes, sends all acknowledgements, and closes all that was opened with the client."""
        await self._session.close(None)

    async def __aenter__(self) -> "Client":
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._session.close(error)


async def _connect(kind: type[Session], server: str | None = None, *, name: str | None = None,
                   namespace: str | None = None, timeout: Seconds = 10,
                   connect_timeout: Seconds = 5, repeat_with_ids: bool = False) -> Client:
    """Connects to `server`; without one to $RAILGUN_SERVER, else to this machine.

    `server`: "host:port,host:port", a connection string ("railgun://...") for TLS and a token, or
    "file:PATH" of a file that has one. The hosts are tried in a random order, unless `server` ends
    with the option "?order=listed". `name`: of the program, for people.
    `timeout`: how long a call may take, also while a node is replaced.
    `repeat_with_ids`: repeat publishes with IDs after a lost answer, in streams with `dedup`."""
    program = os.path.basename(sys.argv[0] if sys.argv else "").encode(errors="replace")[:200]
    options = {"name": name or f"python {program.decode(errors='ignore')}", "namespace_": namespace,
               "request_timeout_ms": timeout_of("timeout", timeout),
               "connect_timeout_ms": timeout_of("connect_timeout", connect_timeout),
               "repeat_with_ids": repeat_with_ids}
    session = kind(server or os.environ.get("RAILGUN_SERVER") or "127.0.0.1:7470", given(options),
                   seconds_of("timeout", timeout))
    await session.call(session.connect)
    return Client(session)


connect = opening(with_first(_connect, AsyncSession))
