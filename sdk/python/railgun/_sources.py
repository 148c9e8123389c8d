"""Consumers, readers and subscriptions for asyncio. The blocking ones wrap them."""
import asyncio
import contextlib
import functools
import inspect
import logging
import math
import sys
import threading
import time
import weakref
from collections.abc import (AsyncIterator, Awaitable, Callable, Coroutine, Generator, Iterable,
                             Mapping)
from dataclasses import dataclass, field
from typing import Any, Generic, TypeVar

from . import _failures, _native
from ._errors import CLOSED, CORRUPT, NO_RESULT, TIMEOUT, USAGE, Error, UsageError, error_of, log
from ._native import Message, Record
from ._session import Job, RealQueue, Session, patience, submit
from ._values import (EVENTS, WARNINGS, Data, Event, Headers, Records, Seconds, records_of,
                      seconds_of)

T = TypeVar("T")
S = TypeVar("S", bound="Source[Any]")
OnEvent = Callable[[Event], object]
RETRY_SECONDS = 0.1
CATCH_UP_SECONDS = 0.02  # how often to look whether a reader has reached the end
DRAIN_SECONDS = 0.005  # how often to look whether a drain has ended
VERDICT_SECONDS = 1  # how long an `except` clause has to settle a message itself
PULL_SECONDS = 1  # closing must wait for an open pull


class Pending:
    __slots__ = ("_session", "_receipt")

    def __init__(self, session: Session, receipt: _native.Receipt) -> None:
        self._session = session
        self._receipt = receipt

    def done(self) -> bool:
        """Whether the result has come."""
        return self._receipt.wait(0)


class Receipt(Pending):
    """The result of a publish or a commit in the background. Await it, or its `result`."""
    __slots__ = ()

    async def result(self: Pending, timeout: Seconds | None = None) -> int:
        """Waits until it is on stable storage, and returns the offset (0 for a commit).

        If `timeout` passes first, raises TimeoutError; the publish or commit goes on."""
        if not await self._session.wait(self._receipt, seconds_of("timeout", timeout)):
            raise error_of(TIMEOUT, NO_RESULT)
        offset: int = self._receipt.result()
        return offset

    def __await__(self) -> Generator[Any, None, int]:
        return self.result().__await__()


@dataclass(slots=True)
class Reply:
    """The answer to a request."""
    payload: bytes
    headers: list[tuple[str, bytes]]

    @property
    def text(self) -> str:
        return self.payload.decode()


@dataclass(slots=True)
class Delivered(Reply):
    topic: str
    key: bytes
    _reply_to: bytes = field(repr=False)
    _session: Session = field(repr=False)

    @property
    def is_request(self) -> bool:
        return bool(self._reply_to)


class Delivery(Delivered):
    """A message of a topic."""
    __slots__ = ()

    async def reply(self: Delivered, payload: Data, *, headers: Headers | None = None) -> None:
        """Answers a request. A reply that comes too late is dropped."""
        if not self._reply_to:
            raise UsageError(USAGE, "this message is not a request")
        session = self._session
        arguments = session.link, self._reply_to, payload, headers
        if not headers:
            await session.start(None, lambda: _native.reply(*arguments))
            return
        while not await session.call(_native.reply, *arguments):  # with headers, it is slow
            await session.sleep(RETRY_SECONDS)


class Source(Generic[T]):
    """What consumers, readers and subscriptions have in common."""
    _longest_wait = math.inf
    _follows = True  # else a loop that ends early would look complete
    _ends_with_client = False

    def __init__(self, session: Session, source: _native.Source, name: str,
                 timeout: Seconds | None, on_event: OnEvent | None = None) -> None:
        self._session = session
        self._source = source
        self._name = name
        self._timeout = seconds_of("timeout", timeout)
        self._on_event = on_event
        self._take: Callable[[], T | None] = source.take
        self._has_ended = False
        self._is_closed = False
        self._has_failed = False  # of a consumer: closing it counts as a crash
        self._is_draining = False  # then nobody waits for the source: its flag stays raised

    def __repr__(self) -> str:
        return f"<railgun.{type(self).__name__} {self._name}>"

    def _tell_events(self) -> None:
        while values := self._source.take_event():
            event = Event(EVENTS.get(values[0], "unknown"), *values[1:])
            if self._on_event:
                self._on_event(event)
            else:
                level = logging.WARNING if event.type in WARNINGS else logging.DEBUG
                log.log(level, "railgun: %s: %s", self._name, event)

    async def _recover(self, error: Error) -> None:
        """Raises what the program must know."""
        name, _, detail = error.cause.partition(": ")
        if error.code != CLOSED or not name.isupper():
            raise error
        self._tell_events()
        if name != "OK":  # the server has ended it
            raise error_of(_native.code_of(name), detail) from None
        self._has_ended = True

    async def _receive(self, seconds: float) -> T | None:
        end = time.monotonic() + seconds
        is_late = False
        while True:
            try:
                self._tell_events()
                if (item := self._take()) is not None:
                    return item
            except Error as error:
                await self._recover(error)
            if self._has_ended or is_late:
                return None
            if self._is_draining:
                self._session.draining.add(self)
                return None
            left = end - time.monotonic()
            is_late = left <= 0
            if not is_late:
                await self._session.wait(self._source, min(left, self._longest_wait))

    async def _next(self, error: Error | None = None) -> T | None:
        """For loops, after _take has returned nothing or has raised this error."""
        try:
            if error:
                await self._recover(error)
            return await self._receive(self._timeout)
        except Error:
            if self._is_closed or self._ends_with_client and self._session.is_closed:
                return None
            raise

    async def receive(self, timeout: Seconds | None = None) -> T | None:
        """Returns the next one, or None if `timeout` has passed or no more will come."""
        seconds = self._timeout if timeout is None else seconds_of("timeout", timeout)
        if self._session.must_yield():
            await self._session.sleep(0)
        return await self._receive(seconds)

    def __aiter__(self) -> AsyncIterator[T]:
        # Another thread or task may end a loop by closing. To begin one after that is a mistake.
        self._ends_with_client = self._follows and not self._session.is_closed
        return self

    async def _step(self, loop: _native.Loop | None = None) -> T:
        if self._session.must_yield():
            await self._session.sleep(0)
        try:
            item = self._take()
        except Error as error:
            item = await self._next(error)
        else:
            item = await self._next() if item is None else item
        if item is None:
            raise StopAsyncIteration
        return loop.note(item) if loop else item

    def __anext__(self) -> Coroutine[Any, Any, T]:
        return self._step()

    async def _finish_drain(self) -> None:
        """After `drain` has ended a loop, other threads or tasks may still work on messages."""
        if self in self._session.draining and not self._has_failed:
            with contextlib.suppress(Error):  # it has ended in any case
                while await self._receive(0) is None and not self._has_ended:
                    await self._session.sleep(DRAIN_SECONDS)

    async def _close(self, reason: BaseException | None) -> None:
        try:
            if reason is None:
                await self._finish_drain()
        finally:
            self._is_closed = True
            closed = submit(self._source.close)
        await self._session.finish(closed, patience(reason))

    async def close(self) -> None:
        """Ends it, and all loops over it. Other members get what is not acknowledged."""
        await self._close(None)

    async def __aenter__(self: S) -> S:
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._close(error)


class Reader(Source[Record]):
    """The records of a stream, in order. After a CORRUPT error, it goes on behind the damage."""
    _longest_wait = 0.25  # a reader does not wake us while a new leader collects the keys

    def __init__(self, session: Session, source: _native.Source, name: str,
                 timeout: Seconds | None, follow: bool, last_per_key: bool) -> None:
        super().__init__(session, source, name, timeout)
        self._follows = follow
        self._failing: tuple[int, float] = (-1, 0)  # at which offset, and since when
        self._end = _End(source, last_per_key)
        if not follow:
            self._take = self._end.take

    @property
    def offset(self) -> int:
        """Where a new reader would go on."""
        return min(self._source.position()[0], self._end.overrun)

    async def catch_up(self) -> list[Record]:
        """Reads until it has been at the stream's end once. Returns the newest record of each key,
        without deleted keys. A loop then gets the changes."""
        newest: dict[bytes, Record] = {}
        while not self._source.caught_up() and not self._has_ended:
            if (record := await self.receive(CATCH_UP_SECONDS)) is not None:
                newest[record.key] = record
        return [record for record in newest.values() if not record.is_null]

    async def _recover(self, error: Error) -> None:
        if isinstance(error, _Ended):
            self._has_ended = True
            return
        offset = self.offset  # raises if it is closed
        if self._failing[0] != offset:
            self._failing = offset, time.monotonic()
            log.debug("railgun: %s: %s", self._name, error)
        is_over = not self._follows and time.monotonic() > self._failing[1] + self._session.timeout
        if error.code == CORRUPT or not error.retryable or is_over:
            raise error
        await self._session.sleep(RETRY_SECONDS)


class _Ended(Error):
    pass


class _End:
    """Stops a reader where the stream ended when it was opened."""

    def __init__(self, source: _native.Source, moves: bool) -> None:
        self.source = source
        # With last_per_key, the end moves: a key that changes meanwhile must not be missed.
        self.end = 0 if moves else source.position()[1]  # 0: ask each time
        self.overrun = 2**64  # a record behind the end that was taken

    def take(self) -> Record | None:
        offset, end = self.source.position()
        if 0 < (self.end or end) <= offset or not self.end and self.source.caught_up():
            raise _Ended(CLOSED)
        record: Record | None = self.source.take()
        if record is not None and 0 < self.end <= record.offset:
            self.overrun = record.offset
            raise _Ended(CLOSED)
        if record is None and 0 < (self.end or end) <= self.source.position()[0]:
            raise _Ended(CLOSED)
        return record


@dataclass(slots=True)
class _AsyncLoop(AsyncIterator[Message]):
    consumer: "Consumer"
    loop: _native.Loop

    def __anext__(self) -> Coroutine[Any, Any, Message]:
        return self.consumer._step(self.loop)


def _close_if_dropped(consumer: Callable[[], object], source: _native.Source) -> None:
    if consumer() is None:  # its drain would end without a failure
        submit(source.close)


def _carry_out_later(verdict: Callable[[], object]) -> None:
    with contextlib.suppress(Exception):  # it is empty; gevent would replace `time.sleep`
        RealQueue().get(timeout=0 if sys.is_finalizing() else VERDICT_SECONDS)
    with contextlib.suppress(ValueError, Error):  # it was done already, or the consumer is closed
        _failures.verdicts.remove(verdict)
        verdict()


class Consumer(Source[Message]):
    """A member of a group. If the program drops it, it leaves the group as with `drain`."""

    def __init__(self, session: Session, source: _native.Source, name: str,
                 timeout: Seconds | None, on_event: OnEvent | None, limits_work: bool) -> None:
        super().__init__(session, source, name, timeout, on_event)
        self._limits_work = limits_work
        self._asks = 0  # grows when the program takes messages other than by a running loop
        self._pulled: list[Message] = []  # by a call that was interrupted
        self._pulling = threading.Lock()  # its worker may still wait
        self._turn: dict[None, tuple[Job[None], float]] = {}  # the pull at work, and when it ends

    def __del__(self) -> None:
        self._source.drain()

    def _fail(self, error: BaseException, message: Message | None = None) -> None:
        """The exception counts against this message, or else against all that are held."""
        vars(error)[_failures.JUDGED] = True
        if message:
            reason = ascii(error)[:200].replace("\0", "")
            verdict: Callable[[], object] = functools.partial(message.nack, reason=reason)
        else:
            self._has_failed = True
            self._source.set_failed(True)
            verdict = functools.partial(_close_if_dropped, weakref.ref(self), self._source)
        _failures.verdicts.append(verdict)
        submit(lambda: _carry_out_later(verdict))

    def _go_on(self) -> None:
        _failures.watch_taker(self)
        _failures.carry_out()
        if self._has_failed and not self._is_closed:  # the program has caught the exception
            self._has_failed = False
            self._source.set_failed(False)

    def _ask(self) -> None:
        self._go_on()
        self._asks += 1

    def _begin_loop(self, wait: Callable[[], Message] | None = None) -> _native.Loop:
        def ended(error: BaseException | None, message: Message | None) -> None:
            if error is not None and _failures.is_failure(error, is_new=False):
                self._fail(error, message if self._asks == asks else None)
            elif isinstance(error, asyncio.CancelledError):
                vars(error)[_failures.JUDGED] = True  # it may become a TimeoutError
            else:
                self._asks += 1  # it may have collected a batch for an outer loop
        super().__aiter__()
        self._go_on()
        asks = self._asks
        return _native.Loop(ended, self._take, wait)

    def __aiter__(self) -> AsyncIterator[Message]:
        return _AsyncLoop(self, self._begin_loop())

    def __anext__(self) -> Coroutine[Any, Any, Message]:
        self._ask()
        return self._step()

    async def receive(self, timeout: Seconds | None = None) -> Message | None:
        """Returns the next message, or None if `timeout` has passed or no more will come."""
        self._ask()
        return await super().receive(timeout)

    async def _close(self, reason: BaseException | None) -> None:
        error = reason or _failures.current_error()
        if error is not None and _failures.is_failure(error):
            self._source.set_failed(True)
            reason = error
        _failures.carry_out()
        await super()._close(reason)

    @property
    def group(self) -> str:
        """The name of the group, also if the server has chosen it."""
        return self._source.group()

    def drain(self) -> None:
        """Takes no more messages, and ends all loops. Those taken can still be acknowledged or
        committed, and `close` waits for that. Does not wait, so a signal handler may call it."""
        self._is_draining = True
        self._source.drain()

    async def run(self, handler: Callable[[Message], object]) -> None:
        """Calls the handler for each message, and acknowledges it. If the handler raises an
        exception, logs it and goes on; the message comes again after the group's back-off."""
        if not callable(handler):  # else it would fail each message
            raise TypeError(f"handler must be a function, not {type(handler)}")
        async for message in self:
            try:
                with message:
                    await finished(handler(message))
            except Exception:
                if not self._is_closed:
                    log.exception("railgun: %s: offset %d has failed", self._name, message.offset)
        await self._finish_drain()

    def _pull(self, count: int, wait_ms: int) -> None:
        with self._pulling:
            _native.pull(self._source, count, wait_ms)

    async def pull(self, count: int, wait: Seconds = 0) -> list[Message]:
        """With `on_demand`: returns `count` messages, or those that have come within `wait`.
        With `max_work`, it waits at most a second for more once one has come."""
        if not 0 < count < 2**32:
            raise UsageError(USAGE, "count is at least 1")
        end = time.monotonic() + seconds_of("wait", wait)
        self._ask()
        mine: tuple[Job[None], float] = Job(), end
        try:
            # The server takes one pull at a time. While that waits, there are no messages.
            while (other := self._turn.setdefault(None, mine)) is not mine:
                left = None if other[1] <= end else max(end - time.monotonic(), 0)
                await self._session.finish(other[0], left)
                if not other[0].done():
                    return []
            return await self._collect(count, end)
        finally:
            if self._turn.get(None) is mine:
                self._turn.clear()
                mine[0].set_result(None)

    async def _collect(self, count: int, end: float) -> list[Message]:
        messages, self._pulled = self._pulled, []
        is_last = False
        try:
            while True:
                while len(messages) < count and (message := await self._receive(0)) is not None:
                    messages.append(message)
                is_last |= self._limits_work and bool(messages)  # their time runs already
                if len(messages) >= count or is_last or self._has_ended or self._is_draining:
                    messages, self._pulled = messages[:count], messages[count:]
                    return messages
                left = max(end - time.monotonic(), 0)
                is_last = left <= PULL_SECONDS
                await self._session.call(self._pull, count - len(messages),
                                         math.ceil(min(left, PULL_SECONDS) * 1000), is_long=True)
        except BaseException:
            self._pulled = messages  # for the next call
            raise

    async def ack_sync(self, message: Message) -> None:
        """Acknowledges the message, and waits until that and all earlier acks are durable."""
        await self._session.call(_native.ack_sync, message)

    async def _commit(self, messages: Message | Iterable[Message],
                      outputs: Mapping[str, Records] | None) -> _native.Receipt:
        if outputs and not hasattr(outputs, "items"):
            raise TypeError('outputs must name their streams: {"bills": [data]}')
        inputs = (messages,) if isinstance(messages, Message) else tuple(messages)
        parts = tuple((name, records_of(records)) for name, records in (outputs or {}).items())
        return await self._session.start(self._source,
                                         lambda: _native.commit(self._source, inputs, parts))

    async def commit(self, messages: Message | Iterable[Message],
                     outputs: Mapping[str, Records] | None = None) -> None:
        """Acknowledges the messages and publishes the outputs, by stream: both exactly once, or
        neither. Needs `transactional=True`. Never repeat it: after an error, go on, and the
        messages come again unless it has happened."""
        await self._session.result(await self._commit(messages, outputs))

    async def commit_async(self, messages: Message | Iterable[Message],
                           outputs: Mapping[str, Records] | None = None) -> Receipt:
        """Like `commit`, in the background. Calls that are sent together may fail together."""
        return Receipt(self._session, await self._commit(messages, outputs))


D = TypeVar("D", bound=Delivered)


def deliveries(session: Session, source: _native.Source, kind: type[D]) -> Callable[[], D | None]:
    def take() -> D | None:
        if (parts := source.take()) is None:
            return None
        topic, payload, key, reply_to, headers = parts
        return kind(payload, headers, topic, key, reply_to, session)
    return take


class Subscription(Source[Delivery]):
    """The messages of topics, at most once. If it is too slow, the server drops some."""

    def __init__(self, session: Session, source: _native.Source, name: str,
                 timeout: Seconds | None, on_event: OnEvent | None) -> None:
        super().__init__(session, source, name, timeout, on_event)
        self._take = deliveries(session, source, Delivery)

    async def run(self,
                  handler: Callable[[Delivery], Data | None | Awaitable[Data | None]]) -> None:
        """Calls the handler for each message. What it returns, unless None, is the reply to a
        request. If it raises an exception, logs it and goes on; the requester gets no reply."""
        async for message in self:
            try:
                answer = await finished(handler(message))
                if answer is not None and message.is_request:
                    await Delivery.reply(message, answer)
            except Exception:
                log.exception("railgun: %s: a message of %s has failed", self._name, message.topic)


async def finished(result: Any) -> Any:
    """The result of a handler, which may be a coroutine function."""
    return await result if result is not None and inspect.isawaitable(result) else result
