"""Consumers and readers for asyncio, and what they share with subscriptions. The blocking classes
wrap them."""
import asyncio
import contextlib
import functools
import logging
import math
import sys
import time
import weakref
from collections.abc import AsyncIterator, Callable, Coroutine, Generator, Iterable
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

from . import _failures, _native, _run
from ._errors import (CLOSED, CORRUPT, NO_RESULT, TIMEOUT, USAGE, ClosedError, Error, UsageError,
                      error_of, log)
from ._native import Message, Offset, Record
from ._session import Job, Session, patience, sleep_in_worker, submit
from ._timers import Outputs, outputs_of
from ._values import EVENTS, WARNINGS, Event, Seconds, seconds_of

T = TypeVar("T")
S = TypeVar("S", bound="Source[Any]")
OnEvent = Callable[[Event], object]
RETRY_SECONDS = 0.1
CATCH_UP_SECONDS = 0.02  # how often to look whether a reader has reached the end
DRAIN_SECONDS = 0.005  # how often to look whether a drain has ended
OWNER_SECONDS = 1  # a job that lasts longer awaits the task that closes its consumer
VERDICT_SECONDS = 1  # how long an `except` clause has to settle a message itself
EXIT_SECONDS = 5  # how long a program may take to end after `sys.exit` or Ctrl-C
PULL_SECONDS = 1  # closing must wait for an open pull


class Pending:
    __slots__ = ("_session", "_receipt")

    def __init__(self, session: Session, receipt: _native.Receipt) -> None:
        self._session = session
        self._receipt = receipt

    def done(self) -> bool:
        """Whether the result has come."""
        return self._receipt.wait(0)

    @property
    def partition(self) -> int:
        """Of a Kafka topic, to which the record has gone. Ask for the result first."""
        self._receipt.result()
        return self._receipt.partition()


class Receipt(Pending):
    """The result of a publish or a commit in the background. Await it, or its `result`."""
    __slots__ = ()

    async def result(self: Pending, timeout: Seconds | None = None) -> Offset:
        """Waits until it is on stable storage, and returns the offset (0 for a commit).

        If `timeout` passes first, raises TimeoutError; the publish or commit goes on."""
        if not await self._session.wait(self._receipt, seconds_of("timeout", timeout)):
            raise error_of(TIMEOUT, NO_RESULT)
        return self._receipt.result()

    def __await__(self) -> Generator[Any, None, Offset]:
        return self.result().__await__()


class Source(Generic[T]):
    """What consumers, readers and subscriptions have in common."""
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
        self._is_draining = False  # then nobody waits for the source: its flag stays raised
        self._turned_away: set[int] = set()  # IDs of the threads and tasks that then asked for more

    def __repr__(self) -> str:
        return f"<railgun.{type(self).__name__} {self._name}>"

    def _tell(self, event: Event) -> None:
        if self._on_event:
            self._on_event(event)
        else:
            level = logging.WARNING if event.type in WARNINGS else logging.DEBUG
            log.log(level, "railgun: %s: %s", self._name, event)

    def _tell_events(self) -> None:
        while values := self._source.take_event():
            self._tell(Event(EVENTS.get(values[0], "unknown"), *values[1:]))

    def _was_closed(self) -> bool:
        return self._is_closed or self._ends_with_client and self._session.is_closed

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
                self._turned_away.add(id(_failures.current_taker()))
                return None
            left = end - time.monotonic()
            left = left if left > 0 else self._source.expects()
            is_late = left <= 0
            if not is_late:
                await self._session.wait(self._source, left)

    async def _next(self, error: Error | None = None) -> T | None:
        """For loops, after _take has returned nothing or has raised this error."""
        try:
            if error:
                await self._recover(error)
            return await self._receive(self._timeout)
        except Error:
            if self._was_closed():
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
        """Readers do not drain."""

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


def note_newest(newest: dict[bytes, Record], record: Record) -> None:
    """If a topic has got more partitions, a key may have records in two of them."""
    known = newest.get(record.key, record)
    if known.partition == record.partition or known.timestamp <= record.timestamp:
        newest[record.key] = record


class Reader(Source[Record]):
    """The records of a stream, in order. After a CORRUPT error, it goes on behind the damage."""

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
        """Where a new reader would go on. That of a whole Kafka topic cannot."""
        return min(self._source.position()[0], self._end.overrun)

    @property
    def stream_id(self) -> bytes | None:
        """The stream's ID, to save with an offset. None if the first read found damaged data."""
        return self._source.stream_id()

    async def catch_up(self) -> list[Record]:
        """Reads until it has been at the stream's end once. Returns the newest record of each key,
        without deleted keys. A loop then gets the changes."""
        newest: dict[bytes, Record] = {}
        while not self._source.caught_up() and not self._has_ended:
            if (record := await self.receive(CATCH_UP_SECONDS)) is not None:
                note_newest(newest, record)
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


def _carry_out_later(verdict: "weakref.ref[Callable[[], object]]") -> None:
    is_always_due = _failures.verdicts.get(verdict() or object, True)
    sleep_in_worker(VERDICT_SECONDS if is_always_due else EXIT_SECONDS)
    if waiting := verdict():
        _failures.carry_out_one(waiting)


def _pass(verdict: Callable[[], object], *, is_always_due: bool) -> None:
    _failures.verdicts[verdict] = is_always_due
    submit(functools.partial(_carry_out_later, weakref.ref(verdict)))


def keep_for_exit(message: Message) -> None:
    """`sys.exit` or Ctrl-C leaves `with message:`. It goes back only if the program goes on."""
    if not message._is_settled:
        _pass(functools.partial(message.nack, count=False), is_always_due=False)


def _see_off(dropped: "weakref.ref[_native.Source]", keeper: list[_native.Source]) -> None:
    """Waits for the drain of a dropped consumer, which would not end if nobody did."""
    end = time.monotonic() + VERDICT_SECONDS
    while (source := dropped()) and not source.has_ended() and not sys.is_finalizing():
        with contextlib.suppress(Error):  # it has ended
            while source.take_event():
                pass
            source.take()
        del source
        sleep_in_worker(RETRY_SECONDS)
        if time.monotonic() >= end:
            _failures.carry_out_one(keeper.clear)
    _failures.carry_out_one(keeper.clear)


class JobSource(Source[T]):
    """What consumers and subscriptions have in common: `run` makes jobs of their messages."""
    _max_work = math.inf
    _is_on_demand = False

    def __init__(self, session: Session, source: _native.Source, name: str,
                 timeout: Seconds | None, on_event: OnEvent | None) -> None:
        super().__init__(session, source, name, timeout, on_event)
        # The loops (by number) and jobs that have not ended, and the thread or task of each.
        self._at_work: dict[int | _run.JobMessage, object] = {}
        self._drain_ends = math.inf  # then the jobs are cut off

    def drain(self) -> None:
        raise NotImplementedError

    def _take_job(self) -> _run.JobMessage | None:
        """Returns a job that is there already."""
        raise NotImplementedError

    async def _receive_job(self, seconds: float) -> _run.JobMessage | None:
        raise NotImplementedError

    def _describe(self, job: Any) -> str:
        """Names a job in the log."""
        raise NotImplementedError

    def _is_drain_over(self) -> bool:
        """May closing stop waiting for the loops and jobs that are still at work?"""
        return time.monotonic() >= self._drain_ends

    def _begin(self) -> None:
        """A loop or a call of `run` begins."""
        super().__aiter__()

    def _job_handler(self, handler: _run.Handler) -> _run.Handler:
        """Turns the program's handler, which takes a message, into a handler that takes a job."""
        return handler

    def _fail(self, error: BaseException) -> None:
        """This exception has ended a loop or a call of `run`."""

    def _may_await_caller(self, owner: object) -> bool:
        """Is this owner of the context still at the work in which it created the current task?"""
        own = [key for key, taker in self._at_work.copy().items() if taker is owner]
        if any(isinstance(key, int) and key > _failures.newest_loop.get() for key in own):
            return False
        return not _failures.is_gone(owner) and (bool(own) or self._source.has_job_of(owner))

    async def _find_callers(self) -> list[object]:
        """Returns the current thread or task, and those that wait for it. A job may close through
        `gather` or `wait_for`, which make a task. It may also leave that task alone, and end."""
        caller = _failures.current_taker()
        owners = [it for owner in _failures.owners.get() if (it := owner()) not in (None, caller)]
        end = time.monotonic() + OWNER_SECONDS
        while (owners := list(filter(self._may_await_caller, owners))) and time.monotonic() < end:
            await self._session.sleep(DRAIN_SECONDS)
        return [caller, *owners]

    async def _await_others(self, callers: list[object]) -> list[object]:
        """Waits for all loops and jobs but those that wait for this call, and returns the threads
        and tasks of those."""
        own = []
        suspicious_at = time.monotonic() + OWNER_SECONDS
        while True:
            for key, taker in self._at_work.copy().items():
                if taker in callers or (time.monotonic() >= suspicious_at
                                        and _failures.awaits_current_thread(taker)):
                    own.append(taker)
                    self._at_work.pop(key, None)
            if self._is_drain_over() or all(map(_failures.is_gone, self._at_work.copy().values())):
                return own
            await self._session.sleep(DRAIN_SECONDS)


class Consumer(JobSource[Message]):
    """A member of a group. If the program drops it, it leaves the group as with `drain`."""

    def __init__(self, session: Session, source: _native.Source, name: str, timeout: Seconds | None,
                 on_event: OnEvent | None, max_work: float, is_on_demand: bool) -> None:
        super().__init__(session, source, name, timeout, on_event)
        self._max_work = max_work
        self._is_on_demand = is_on_demand
        self._has_failed = False  # nobody will settle what is in hand
        self._asks = 0  # grows when the program takes messages other than by a running loop
        self._pulled: list[Message] = []  # by a call that was interrupted
        self._last_pull: _native.Receipt | None = None  # after a cancel, it may still be open
        self._turn: dict[None, tuple[Job[None], float]] = {}  # the pull at work, and when it ends

    def __del__(self) -> None:
        self._source.drain(False)
        if self._source.has_in_hand():
            keeper = [self._source]  # for a moment: if the program is failing, this is a crash
            _failures.verdicts[keeper.clear] = False
            submit(functools.partial(_see_off, weakref.ref(self._source), keeper))

    def _fail(self, error: BaseException, message: Message | None = None) -> None:
        """The exception counts against this message, or else against all that are in hand."""
        if not _failures.is_failure(error):
            if _failures.is_crash(error):
                self._source.set_failed(True)
        elif message:
            reason = ascii(error)[:200].replace("\0", "")
            _pass(functools.partial(message.nack, reason=reason), is_always_due=True)
            _failures.takers.get(_failures.current_taker(), weakref.WeakSet()).discard(self)
        else:
            self._has_failed = True
            self._source.set_failed(True)
            _pass(functools.partial(_close_if_dropped, weakref.ref(self), self._source),
                  is_always_due=True)

    def _go_on(self) -> None:
        _failures.watch_taker(self)
        _failures.carry_out()
        if not self._is_closed:  # the program has caught any exception
            self._has_failed = False
            self._source.set_failed(False)

    def _begin(self) -> None:
        super()._begin()
        self._go_on()

    def _ask(self) -> None:
        self._go_on()
        self._asks += 1

    def _begin_loop(self, wait: Callable[[], Message] | None = None) -> _native.Loop:
        def ended(error: BaseException | None, message: Message | None, has_taken: bool) -> None:
            self._at_work.pop(key, None)
            if not has_taken:
                return
            if error is not None and (_failures.is_failure(error)
                                      or isinstance(error, _failures.EXITS)):
                self._fail(error, message if self._asks == asks else None)
            elif not isinstance(error, asyncio.CancelledError):
                self._asks += 1  # it may have collected a batch for an outer loop
        self._begin()
        key = _failures.begin_loop()
        self._at_work[key] = _failures.begin_work()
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

    def _is_drain_over(self) -> bool:
        return self._source.has_ended() and (not self._source.has_jobs()
                                             or super()._is_drain_over())

    async def _finish_drain(self) -> None:
        """Other threads or tasks may still work on messages. librailgun gives up on them if it is
        asked for long, so that begins only when all loops have ended."""
        if not self._is_draining:
            return
        callers = await self._find_callers()
        own = await self._await_others(callers)
        awaits_caller = any(id(taker) not in self._turned_away for taker in own)
        if self._turned_away and not self._has_failed and not awaits_caller:
            # Inside a job, the drain cannot end by itself.
            is_in_job = sum(map(self._source.end_jobs, callers + own)) != 0
            try:
                while await self._receive(0) is None and not self._has_ended:
                    await self._session.sleep(DRAIN_SECONDS)
                    if is_in_job and not self._source.has_jobs():
                        break
            except Error as error:  # it has ended in any case
                if error.code == TIMEOUT:
                    log.warning("railgun: %s: finished jobs may run again: %s", self._name, error)

    async def _close(self, reason: BaseException | None) -> None:
        error = reason or _failures.current_error()
        self._source.set_failed(self._has_failed or _failures.is_crash(error))
        _failures.carry_out(is_closing=True)
        await super()._close(error if _failures.is_failure(sys.exception()) else reason)

    @property
    def group(self) -> str:
        """The name of the group, also if the server has chosen it."""
        return self._source.group()

    @property
    def stream_id(self) -> bytes | None:
        """The stream's ID, to save with an offset. None for a whole Kafka topic."""
        return self._source.stream_id()

    def drain(self) -> None:
        """Takes no more messages, and ends all loops. Those taken can still be acknowledged or
        committed, and `close` waits for that. Does not wait, so a signal handler may call it."""
        self._source.drain(not self._has_failed and not _failures.is_failure(sys.exception()))
        if not self._is_draining:
            self._drain_ends = time.monotonic() + self._source.drain_left()
        self._is_draining = True  # only now is it sure that no message comes
        self._session.draining.add(self)

    async def run(self, handler: Callable[[Message], object], concurrency: int = 1,
                  timeout: Seconds | None = None) -> None:
        """Calls the handler for each message, and acknowledges it. If the handler raises an
        exception, logs it and goes on; the message comes again after the group's back-off.

        `concurrency`: so many jobs run at once, each in a task; in strict order only one.
        `timeout`: a job that takes longer has failed, and is cancelled.
        With either, a handler that is not `async` is called in a thread.
        Unless the program handles SIGTERM, that signal drains: this returns when the jobs are
        done, and the program has 5 s more to end."""
        await _run.run(self, handler, concurrency, timeout)

    def _take_job(self) -> Message | None:
        return self._take()

    async def _receive_job(self, seconds: float) -> Message | None:
        if self._is_on_demand:
            return next(iter(await self.pull(1, seconds)), None)
        return await self._receive(seconds)

    def _describe(self, job: Message) -> str:
        return f"offset {job.offset}" + (f" of partition {job.partition}" if job.partition else "")

    async def _pull(self, count: int, wait_ms: int) -> None:
        if self._last_pull:
            await self._session.wait(self._last_pull, math.inf)
        self._last_pull = receipt = _native.pull(self._source, count, wait_ms)
        with contextlib.suppress(ClosedError):  # `take` reports the end
            await self._session.result(receipt)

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
                is_last |= self._max_work < math.inf and bool(messages)  # their time runs already
                if len(messages) >= count or is_last or self._has_ended or self._is_draining:
                    messages, self._pulled = messages[:count], messages[count:]
                    return messages
                left = max(end - time.monotonic(), 0)
                is_last = left <= PULL_SECONDS
                await self._pull(count - len(messages), math.ceil(min(left, PULL_SECONDS) * 1000))
        except BaseException:
            self._pulled = messages  # for the next call
            raise

    async def ack_sync(self, message: Message) -> None:
        """Acknowledges the message, and waits until that and all earlier acks are durable."""
        await self._session.ask(_native.ack_sync, message)

    async def _commit(self, messages: Message | Iterable[Message],
                      outputs: Outputs | None) -> _native.Receipt:
        if outputs and not hasattr(outputs, "items"):
            raise TypeError('outputs must name their streams: {"bills": [data]}')
        inputs = (messages,) if isinstance(messages, Message) else tuple(messages)
        parts = outputs_of(outputs or {})
        return await self._session.start(self._source,
                                         lambda: _native.commit(self._source, inputs, parts))

    async def commit(self, messages: Message | Iterable[Message],
                     outputs: Outputs | None = None) -> None:
        """Acknowledges the messages and publishes the outputs, by stream: both exactly once, or
        neither. Needs `transactional=True`. Never repeat it: after an error, go on, and the
        messages come again unless it has happened. An output may be a `NewTimer`, a
        `CancelTimer` or an `Append`. If the key of an `Append` has changed, this raises
        WrongOffsetError and the messages come again at once, which `run` counts as no failure."""
        await self._session.result(await self._commit(messages, outputs))

    async def commit_async(self, messages: Message | Iterable[Message],
                           outputs: Outputs | None = None) -> Receipt:
        """Like `commit`, in the background. Calls that are sent together may fail together."""
        return Receipt(self._session, await self._commit(messages, outputs))
