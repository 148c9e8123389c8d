"""`Consumer.run` and `Subscription.run`. A *job* is a call of the handler. It has one of the
*places* until it ends or its time is over. Must never take a message without a free place, nor wait
for a job without one."""
import asyncio
import contextlib
import contextvars
import functools
import inspect
import math
import operator
import queue
import sys
import time
from collections.abc import Callable, Coroutine
from types import TracebackType
from typing import TYPE_CHECKING, Any, NoReturn, Protocol

from . import _failures, _gevent, _sigterm
from ._errors import CLOSED, USAGE, Error, UsageError, is_commit_conflict, log
from ._session import GRACE_SECONDS, AsyncSession, RealQueue, submit, wake
from ._values import Event, Seconds, seconds_of

if TYPE_CHECKING:
    from ._sources import JobSource

Handler = Callable[[Any], object]
LOOK_SECONDS = 0.1  # how often to look at the jobs and events while waiting for something else
TOO_LONG = "the handler took too long"
tasks: set[asyncio.Task[None]] = set()  # an event loop keeps none alive


class JobMessage(Protocol):
    """The message of a job: a consumer's Message, or a subscription's DeliveryJob. An exception
    that leaves `with message:` fails the job, and so does `nack`."""

    @property
    def offset(self) -> int: ...
    @property
    def _is_settled(self) -> bool: ...
    def nack(self, *, reason: str | None = None, count: bool = True) -> None: ...
    def __enter__(self) -> "JobMessage": ...
    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None,
                 traceback: TracebackType | None, /) -> None: ...


async def run(source: "JobSource[Any]", handler: Handler, concurrency: int,
              timeout: Seconds | None) -> None:
    if not callable(handler):  # else it would fail each message
        raise TypeError(f"handler must be a function, not {type(handler)}")
    limit = min(seconds_of("timeout", timeout), source._max_work)
    if operator.index(concurrency) < 1 or limit == 0:
        raise UsageError(USAGE, "concurrency is at least 1, and a timeout is more than 0")
    is_pool = concurrency > 1 or timeout is not None
    is_async = isinstance(source._session, AsyncSession)
    if is_async and is_pool and not inspect.iscoroutinefunction(handler):
        handler = functools.partial(call_in_thread, handler)
    kind = Tasks if is_async else Threads if is_pool else CallingThread
    worker = kind(source, source._job_handler(handler), concurrency, limit)
    source._begin()
    async with _sigterm.Draining(worker, source._session):
        try:
            await (worker.serve() if is_pool else worker.serve_singly())
        except _failures.EXITS as end:
            source._fail(end)
            raise
        finally:
            source._at_work.pop(worker.loop_number, None)
        if worker.refusal:
            raise worker.refusal
        await source._finish_drain()


class Worker:
    """Subclasses say where jobs run."""

    def __init__(self, source: "JobSource[Any]", handler: Handler, places: int,
                 limit: float) -> None:
        self.source = source
        self.handler = handler
        self.places = places
        self.limit = limit
        self.idle_limit = source._timeout
        self.jobs: dict[JobMessage, float] = {}  # those that have a place, and their deadlines
        self.cancels: dict[JobMessage, Callable[[], object]] = {}  # where that is possible
        self.due = math.inf  # no deadline is earlier
        self.is_taking = True
        self.errors: list[BaseException] = []  # from other threads or tasks; they end the run
        self.refusal: Error | None = None  # of the server; it ends the run after the jobs
        self.runner = _failures.current_taker()
        self.loop_number: int = _failures.begin_loop()

    def start(self, message: JobMessage) -> None:
        raise NotImplementedError

    async def wait(self, seconds: float) -> None:
        """Returns early after `ring`."""
        raise NotImplementedError

    def ring(self) -> None:
        raise NotImplementedError

    def drain(self) -> None:
        self.source.drain()

    def has_drained(self) -> bool:
        """Only a drain's limit cuts a job off, and only before the job's ack."""
        source, jobs = self.source, self.jobs.copy()
        return (source._is_draining and source._source.has_ended()
                and (not jobs or time.monotonic() >= source._drain_ends)
                and not any(message._is_settled for message in jobs))

    def report(self, message: JobMessage) -> None:
        source = self.source
        is_retry = is_commit_conflict(sys.exception())
        if message in self.jobs and not source._is_closed and not is_retry:
            log.exception("railgun: %s: %s has failed", source._name, source._describe(message))

    def pass_on(self, error: asyncio.CancelledError) -> NoReturn:
        """A cancelled job has failed, unless all of `run` is cancelled."""
        if isinstance(self.runner, asyncio.Task) and self.runner.cancelling():
            raise error
        raise RuntimeError("the handler, or something that it awaited, was cancelled") from error

    async def take(self, seconds: float) -> JobMessage | None:
        source = self.source
        try:
            message = await source._receive_job(seconds)
        except Error as error:
            if not source._was_closed():
                if error.retryable and error.code != CLOSED and source._is_on_demand:
                    await source._session.sleep(LOOK_SECONDS)
                    return None
                self.refusal = error
            message = None
        if message is None and (source._has_ended or source._turned_away or self.refusal
                                or source._was_closed()):
            self.is_taking = False
        return message

    async def serve_singly(self) -> None:
        """Runs the jobs in the caller's thread or task."""
        session, take = self.source._session, self.source._take_job
        handler, jobs, limit = self.handler, self.jobs, self.limit
        self.source._at_work[self.loop_number] = _failures.begin_work()
        while True:
            if session.must_yield():
                await session.sleep(0)
            try:
                message = take()
            except Error:  # it comes again below
                message = None
            if message is None and (message := await self.take(self.idle_limit)) is None:
                if self.is_taking and self.idle_limit == math.inf:
                    continue
                return
            jobs[message] = time.monotonic() + limit
            try:
                with message:
                    try:
                        if (result := handler(message)) is not None and inspect.isawaitable(result):
                            await result
                    except asyncio.CancelledError as error:
                        self.pass_on(error)
            except Exception:
                self.report(message)
            finally:
                is_late = jobs.pop(message, None) is None
            if is_late:
                self.come_back()

    def come_back(self) -> None:
        """The caller's job has ended, after it had lost its place."""

    async def serve(self) -> None:
        """Starts the jobs in other threads or tasks."""
        source = self.source
        idle_end = time.monotonic() + self.idle_limit
        while (self.is_taking or self.jobs and not self.has_drained()) and not self.errors:
            if source._session.must_yield():
                await source._session.sleep(0)
            self.expire()
            count = len(self.jobs)
            if not self.is_taking or count >= (1 if source._source.is_strict() else self.places):
                source._tell_events()
                await self.wait(self.pause())
                if source._is_draining:
                    await self.take(0)  # only learns that no more will come
            elif message := await self.take(self.pause()):
                self.jobs[message.__enter__()] = deadline = time.monotonic() + self.limit
                self.due = min(self.due, deadline)
                source._at_work[message] = None  # until it has begun
                self.start(message)
            elif count == 0:
                if time.monotonic() >= idle_end:
                    break
                continue
            idle_end = time.monotonic() + self.idle_limit
        if self.errors:
            raise self.errors.pop()

    def pause(self) -> float:
        return max(min(self.due - time.monotonic(), LOOK_SECONDS), 0)

    async def call(self, message: JobMessage) -> None:
        await finished(self.handler(message))

    async def work(self, message: JobMessage) -> None:
        try:
            if message in self.jobs:
                self.source._at_work[message] = _failures.begin_work()
                with message:
                    await self.call(message)
        except Exception:
            self.report(message)
        except asyncio.CancelledError:
            pass
        except BaseException as error:
            if message in self.jobs:
                self.errors.append(error)
        finally:
            self.source._at_work.pop(message, None)
            self.cancels.pop(message, None)
            self.jobs.pop(message, None)
            self.ring()

    def give_up(self, message: JobMessage, reason: str | None) -> None:
        """Nothing that the handler does with the message counts after this."""
        self.source._at_work.pop(message, None)
        with contextlib.suppress(Error), message:  # the source may be closed
            message.nack(reason=reason, count=reason is not None)
        if cancel := self.cancels.pop(message, None):
            cancel()

    def expire(self) -> bool:
        """Frees the places of the jobs whose time is over. Were there any?"""
        now = time.monotonic()
        if now < self.due:
            return False
        late = [message for message, deadline in self.jobs.copy().items()
                if deadline <= now and self.jobs.pop(message, 0)]
        self.due = min(self.jobs.copy().values(), default=now + self.limit)
        for message in late:
            self.give_up(message, TOO_LONG)
        for message in late:
            self.source._tell(Event("deadline", 0, message.offset, message.offset, 1, TOO_LONG))
        return bool(late)


class Threads(Worker):
    """Under gevent, greenlets. Neither keep the process from ending."""

    def __init__(self, source: "JobSource[Any]", handler: Handler, places: int,
                 limit: float) -> None:
        super().__init__(source, handler, places, limit)
        self.gevent: Any = __import__("gevent.queue") if _gevent.is_in_use() else None
        self.bell = self.gevent.queue.Queue() if self.gevent else RealQueue()

    def spawn(self, work: Callable[[], Coroutine[Any, Any, None]]) -> Any:
        def complete() -> None:
            with contextlib.suppress(StopIteration):
                work().send(None)
        job = functools.partial(contextvars.copy_context().run, complete)
        return self.gevent.spawn(job) if self.gevent else submit(job)

    def start(self, message: JobMessage) -> None:
        job = self.spawn(lambda: self.work(message))
        if self.gevent:
            self.cancels[message] = lambda: job.kill(block=False)

    async def call(self, message: JobMessage) -> None:
        try:
            await super().call(message)
        except (Exception, *_failures.EXITS):
            raise
        except BaseException as error:  # such as gevent.Timeout
            raise RuntimeError(repr(error)) from error

    async def wait(self, seconds: float) -> None:
        with contextlib.suppress(queue.Empty):
            self.bell.get(timeout=seconds)

    def ring(self) -> None:
        if self.bell.empty():
            self.bell.put(None)


class CallingThread(Threads):
    """While the caller's job is over `max_work`, a stand-in serves its place with other threads."""
    has_returned = False
    is_back = False  # the caller waits for the stand-in to finish
    is_bound = False  # the handler works only in the caller's thread

    async def serve_singly(self) -> None:
        if self.limit < math.inf:
            self.spawn(self.stand_in)
        try:
            await super().serve_singly()
        finally:
            self.has_returned, self.is_taking = True, False

    async def stand_in(self) -> None:
        self.due = 0
        try:
            while not self.has_returned and not self.is_bound:
                if self.expire():
                    while not self.is_back and not self.has_returned:
                        await self.serve()
                        await self.wait(LOOK_SECONDS)
                    self.is_taking, self.is_back = True, False
                await self.wait(self.pause())
        except BaseException as error:
            self.errors.append(error)

    def come_back(self) -> None:
        self.is_taking, self.is_back = False, True
        while self.is_back:
            for error in self.errors:
                raise error
            time.sleep(LOOK_SECONDS / 10)

    async def call(self, message: JobMessage) -> None:
        try:
            await super().call(message)
        except Exception as error:
            # Only their words show that sqlite3, Django and the like refuse another thread.
            if "thread" in str(error).lower():
                self.is_bound, self.is_taking = True, False
                message.nack(count=False)
            raise


class Tasks(Worker):
    bell: asyncio.Future[bool] | None = None
    is_cancelled = False
    looked_at = math.inf

    def __init__(self, source: "JobSource[Any]", handler: Handler, places: int,
                 limit: float) -> None:
        super().__init__(source, handler, places, limit)
        self.spared: set[JobMessage] = set()

    def expire(self) -> bool:
        """If one job has blocked the event loop, the others get that time back, but only once."""
        now = time.monotonic()
        blocked, self.looked_at = now - self.looked_at, now
        if blocked > 2 * LOOK_SECONDS:
            for message in self.jobs.keys() - self.spared:
                if self.jobs[message] <= now + blocked:
                    self.jobs[message] = min(self.jobs[message] + blocked, now + self.limit)
                    self.spared.add(message)
            self.spared &= self.jobs.keys()
        return super().expire()

    async def serve_singly(self) -> None:
        await (self.serve() if self.limit < math.inf else super().serve_singly())

    async def serve(self) -> None:
        try:
            await super().serve()
        except GeneratorExit:  # the event loop is gone
            self.jobs.clear()
            raise
        finally:
            if self.jobs:
                await self.cancel_all()

    async def cancel_all(self) -> None:
        """The jobs keep their messages while they clean up."""
        self.is_cancelled = True
        end = time.monotonic() + GRACE_SECONDS
        try:
            await asyncio.sleep(0)  # a task that has not begun would not free its place
            while self.cancels:
                self.cancels.popitem()[1]()
            while self.jobs and time.monotonic() < end:
                await self.wait(LOOK_SECONDS)
        finally:
            while self.jobs:
                self.give_up(self.jobs.popitem()[0], None)

    def start(self, message: JobMessage) -> None:
        task = asyncio.create_task(self.work(message))
        if not task.done():  # it may be eager
            tasks.add(task)
            task.add_done_callback(tasks.discard)
            self.cancels[message] = task.cancel

    async def call(self, message: JobMessage) -> None:
        try:
            await super().call(message)
        except asyncio.CancelledError as error:
            if self.is_cancelled:
                raise
            self.pass_on(error)
        finally:
            if self.is_cancelled and message not in self.cancels:  # it may have swallowed that
                message.nack(count=False)

    async def wait(self, seconds: float) -> None:
        loop = asyncio.get_running_loop()
        self.bell = loop.create_future()
        timer = loop.call_later(seconds, self.ring)
        try:
            await self.bell
        finally:
            timer.cancel()

    def ring(self) -> None:
        if self.bell and not self.bell.get_loop().is_closed():
            wake(self.bell, True)


async def call_in_thread(handler: Handler, message: object) -> object:
    """Unlike with `asyncio.to_thread`, a hung call takes no thread from others, and does not keep
    the process from ending."""
    context = contextvars.copy_context()
    job = submit(lambda: context.run(handler, message))
    done, loop = asyncio.Event(), asyncio.get_running_loop()
    job.add_done_callback(lambda _: loop.is_closed() or loop.call_soon_threadsafe(done.set))
    await done.wait()
    return await finished(job.result())


async def finished(result: Any) -> Any:
    """The result of a handler, which may be a coroutine function."""
    return await result if result is not None and inspect.isawaitable(result) else result
