"""How a client waits: by blocking its thread, or in an event loop. Also closes the clients that the
program has not closed. Calls of librailgun that block cannot be interrupted, so workers make them
for the main thread and for tasks. Calls that programs make for each record return a receipt, and
need no worker."""
import asyncio
import atexit
import collections
import contextlib
import math
import os
import queue
import sys
import threading
import time
import traceback
import weakref
from collections.abc import Callable, Hashable
from concurrent import futures
from typing import Any, TypeVar

from . import _errors, _failures, _gevent, _native
from ._errors import AGAIN, TIMEOUT, USAGE, UsageError, error_of

T = TypeVar("T")
GRACE_SECONDS = 2  # how long closing may take after Ctrl-C, or in a cancelled task
ROOM_SECONDS = 0.002  # how often to look for room; a full window lasts much longer
TURN_SECONDS = 0.002  # how long a task that never has to wait may keep the event loop
WORKERS_MAX = 32  # for the tasks of one client
ASKS_MAX = 1024  # more tasks wait before their timeouts begin
INTERRUPTS = (KeyboardInterrupt, asyncio.CancelledError)

# --- workers. The garbage collector may submit a job at any time, so there is no lock. ---

# gevent replaces what `queue` and `threading` have, but workers are real threads.
RealQueue, RealLock = sys.modules["_queue"].SimpleQueue, sys.modules["_thread"].RLock
jobs: "queue.SimpleQueue[tuple[futures.Future[Any], Callable[[], Any]]]" = RealQueue()
idle_workers: collections.deque[None] = collections.deque()  # an entry for each


class Job(futures.Future[T]):
    def __init__(self) -> None:
        super().__init__()
        self._condition = threading.Condition(RealLock())


def do(future: futures.Future[T], job: Callable[[], T], then: Callable[[], object]) -> None:
    try:
        result = job()
    except BaseException as error:
        then()
        future.set_exception(error)
    else:
        then()
        future.set_result(result)
    del future  # a traceback refers to this frame


def work() -> None:
    while True:
        do(*jobs.get(), lambda: idle_workers.append(None))


def submit(job: Callable[[], T], future: futures.Future[T] | None = None) -> futures.Future[T]:
    future = future or Job()
    try:
        if sys.is_finalizing():
            raise RuntimeError("other threads have stopped")
        try:
            idle_workers.pop()
        except IndexError:
            _gevent.start_real_thread(work)
        jobs.put((future, job))
    except RuntimeError:  # no thread can be started
        do(future, job, lambda: None)
    return future


def sleep_in_worker(seconds: float) -> None:
    with contextlib.suppress(queue.Empty):  # gevent would replace `time.sleep`
        RealQueue().get(timeout=0 if sys.is_finalizing() else seconds)


def wait_for(awaited: list[futures.Future[Any]], seconds: float | None) -> None:
    """In short steps: a signal does not wake a thread that is just falling asleep."""
    end = math.inf if seconds is None else time.monotonic() + seconds
    for future in awaited:
        while not future.done() and time.monotonic() < end:
            if _gevent.is_in_use():
                _gevent.wait_for(future, min(end - time.monotonic(), 1))
                continue
            with contextlib.suppress(futures.TimeoutError):
                future.exception(0.05)


# --- closing ---

links: dict[_native.Link, futures.Future[None]] = {}  # not closed, or their losses are unreported


def begin_closing(link: _native.Link, has_crashed: bool | None = False) -> futures.Future[None]:
    """`has_crashed`: messages in hand count as after a crash. None: the exit status decides."""
    closed = links.get(link)
    if closed is None:
        return submit(lambda: None)
    if vars(closed).setdefault("closer", mine := object()) is mine:  # atomic
        submit(lambda: link.close(has_crashed), closed)
    return closed


def take_losses(link: _native.Link, *, is_last: bool) -> BaseException | None:
    """An error for all that has failed unseen; at the end, also for what has no result."""
    if is_last and links.pop(link, None) is None:
        return None
    count, code, cause, pending = link.take_losses()
    if is_last and pending:
        count, code, cause = count + pending, code or TIMEOUT, cause or "no answer came"
    if not count:
        return None
    return error_of(code, f"at least {count} of the calls in the background "
                          f"{'got no confirmation' if code == TIMEOUT else 'failed'}: {cause}")


def report_unclosed(link: _native.Link) -> None:
    if error := take_losses(link, is_last=True):
        _native.fail_at_exit()
        # Not by logging: a handler may publish with this very client.
        print(f"railgun: a client was not closed, and data may be lost: {error}", file=sys.stderr)


def close_forgotten(link: _native.Link) -> None:
    if link in links:
        begin_closing(link).add_done_callback(lambda _: report_unclosed(link))


def discard(job: futures.Future[Any]) -> None:
    """Closes what an interrupted call has opened. A traceback may refer to it for a long time."""
    result = None if job.exception() else job.result()
    if isinstance(result, _native.Source):
        submit(result.close)
    elif isinstance(result, _native.Link):
        close_forgotten(result)


@atexit.register
def close_all(has_status: bool = True) -> None:
    """`has_status`: the process ends by `exit`, whose status tells whether it has failed."""
    _errors.is_exiting = True
    _failures.carry_out(is_closing=True)
    error = _failures.current_error()
    has_crashed = _failures.is_crash(error) if error else None if has_status else True
    closing = {link: begin_closing(link, has_crashed) for link in list(links)}
    is_interrupted = isinstance(getattr(sys, "last_value", None), KeyboardInterrupt)
    with contextlib.suppress(KeyboardInterrupt):
        wait_for(list(closing.values()), GRACE_SECONDS if is_interrupted else None)
    for link in closing:
        report_unclosed(link)


def close_with_worker(util: Any) -> None:
    util.Finalize(None, close_all, (False,), exitpriority=-1)


sessions: "weakref.WeakSet[Session]" = weakref.WeakSet()  # the blocking ones


def forget_parent() -> None:
    global jobs
    jobs = RealQueue()
    idle_workers.clear()
    links.clear()
    for session in sessions:
        if not session.is_closed and "link" in vars(session):
            session.inherited = vars(session).pop("link")


os.register_at_fork(after_in_child=forget_parent)


class LinkAfterFork:
    """Connects a session that has no link of its own. A `__getattr__` would slow every attribute,
    and the lock of a `cached_property` may be held at the fork."""

    def __get__(self, session: "Session", owner: object) -> _native.Link:
        wait_for([connected := submit(session.connect)], None)
        connected.result()
        return session.link


class Session:
    """A connection that blocks. Its coroutines never suspend. All that uses it refers to it."""
    link = LinkAfterFork()
    inherited: _native.Link  # the parent's, which refuses every call

    def __init__(self, server: str, options: dict[str, object], timeout: float) -> None:
        self.login = server, options
        self.timeout = timeout
        self.is_closed = False
        self.lanes: dict[Hashable, asyncio.Lock] = {}  # those in which tasks wait for room
        self.draining: "weakref.WeakSet[Any]" = weakref.WeakSet()  # consumers and subscriptions

    def connect(self) -> _native.Link:
        try:
            link = _native.connect(*self.login)
        except _errors.ClosedError as error:
            error.remedy = "start a node with `adminctl up`, or check the address (RAILGUN_SERVER)"
            raise
        links[link] = Job()
        weakref.finalize(self, close_forgotten, link).atexit = False
        if vars(self).setdefault("link", link) is not link:  # another thread was faster
            close_forgotten(link)
        if type(self) is Session:
            sessions.add(self)
        # The children of multiprocessing end without atexit.
        if util := sys.modules.get("multiprocessing.util"):
            if sys.modules["multiprocessing"].parent_process():
                close_with_worker(util)
            else:  # this may be a child that is still importing, and then forgets its finalizers
                util.register_after_fork(self, lambda _: close_with_worker(util))
        return link

    def __reduce__(self) -> str:
        raise TypeError("a Railgun client cannot be pickled: connect in the other process")

    async def call(self, function: Callable[..., T], *arguments: object) -> T:
        """Makes a call that blocks."""
        if not _gevent.is_in_use() and threading.current_thread() is not threading.main_thread():
            return function(*arguments)
        future = submit(lambda: function(*arguments))
        try:
            wait_for([future], None)
            return future.result()
        except BaseException:
            future.add_done_callback(discard)
            raise

    async def ask(self, begin: Callable[..., _native.Receipt | None], *arguments: object) -> Any:
        """Begins a call, and returns its result. Returns None if `begin` has declined."""
        receipt = begin(*arguments)
        if receipt is None:
            return None
        await self.wait(receipt, math.inf)
        return receipt.result()

    async def wait(self, awaited: _native.Receipt | _native.Source, seconds: float) -> bool:
        if _gevent.is_in_use():
            return _gevent.wait(self.link, awaited, seconds)
        return awaited.wait(seconds)

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def must_yield(self) -> bool:
        """Is it time to let other tasks run, although this one need not wait?"""
        return False

    async def finish(self, future: futures.Future[None], seconds: float | None) -> None:
        wait_for([future], seconds)

    async def start(self, lane: Hashable, attempt: Callable[[], T | None]) -> T:
        """Repeats the attempt until there is room. The calls of one lane keep their order."""
        # Streams and commits make room by their own deadlines. Topics, the lane None, have none.
        end = time.monotonic() + (self.timeout if lane is None else math.inf)
        while (started := attempt()) is None:
            if time.monotonic() > end:
                raise error_of(AGAIN, "the send buffer is full, or too many requests are open")
            await self.sleep(ROOM_SECONDS)
        return started

    async def result(self, receipt: _native.Receipt) -> _native.Offset:
        receipt.claim()  # a failure is for this caller, not for a flush in another thread
        try:
            await self.wait(receipt, math.inf)
        except BaseException:
            receipt.cancel()
            raise
        return receipt.result()

    async def close(self, reason: BaseException | None) -> None:
        """`reason`: the exception that is on its way, which no other must hide."""
        _failures.carry_out(is_closing=True)
        has_failed = _failures.is_failure(sys.exception())
        for source in list(self.draining) if reason is None and not has_failed else ():
            await source._finish_drain()
        self.is_closed = True
        if "link" not in vars(self):  # not used since a fork
            self.link = self.inherited
        if self.link not in links:
            return
        has_crashed = _failures.is_crash(reason or _failures.current_error())
        await self.finish(begin_closing(self.link, has_crashed), patience(reason))
        error = take_losses(self.link, is_last=True)
        if error and reason is None:
            raise error
        if error:
            print(f"railgun: data may be lost: {error}", file=sys.stderr)
            if isinstance(reason, SystemExit):
                _native.fail_at_exit()


def clear_frames(error: BaseException) -> None:
    """Without this, the traceback of an interrupted loop would keep its consumer in the group, with
    the messages that it holds. The caller deletes its own `self`."""
    if isinstance(error, INTERRUPTS):
        traceback.clear_frames(error.__traceback__)


def patience(reason: BaseException | None) -> float | None:
    return GRACE_SECONDS if isinstance(reason, INTERRUPTS) else None


def wake(waiter: asyncio.Future[bool], value: bool) -> None:
    if not waiter.done():
        waiter.set_result(value)


class AsyncSession(Session):
    """A connection for the tasks of one event loop at a time."""

    def __init__(self, server: str, options: dict[str, object], timeout: float) -> None:
        super().__init__(server, options, timeout)
        self.loop: asyncio.AbstractEventLoop | None = None
        self.waiters: dict[int, set[asyncio.Future[bool]]] = {}  # by the number from `watch`
        self.queued: collections.Counter[Hashable] = collections.Counter()
        self.workers = asyncio.Semaphore(WORKERS_MAX)
        self.asks = asyncio.Semaphore(ASKS_MAX)
        self.yield_at = 0.0

    def enter_loop(self) -> asyncio.AbstractEventLoop:
        loop = asyncio.get_running_loop()
        if loop is not self.loop:
            if self.loop and (self.loop.is_running() or self.waiters and not self.loop.is_closed()):
                raise UsageError(USAGE, "another event loop uses this client: connect in each one")
            self.loop, self.waiters, self.workers = loop, {}, asyncio.Semaphore(WORKERS_MAX)
            self.asks = asyncio.Semaphore(ASKS_MAX)
        return loop

    async def call(self, function: Callable[..., T], *arguments: object) -> T:
        self.enter_loop()
        workers = self.workers
        await workers.acquire()
        job = submit(lambda: function(*arguments))
        future = asyncio.wrap_future(job)
        future.add_done_callback(lambda _: workers.release())
        future.add_done_callback(asyncio.Future.exception)  # after a cancel, it is not logged
        try:
            return await asyncio.shield(future)
        except BaseException:
            job.add_done_callback(discard)
            raise

    async def ask(self, begin: Callable[..., _native.Receipt | None], *arguments: object) -> Any:
        self.enter_loop()
        async with self.asks:
            return await super().ask(begin, *arguments)

    def wake_raised(self) -> None:
        for number in memoryview(self.link.take_raised()).cast("N"):
            for waiter in self.waiters.get(number, ()):
                wake(waiter, True)

    async def wait(self, awaited: _native.Receipt | _native.Source, seconds: float) -> bool:
        loop = self.enter_loop()
        number = awaited.watch()
        if not number:
            return True
        waiters = self.waiters
        if not waiters:
            loop.add_reader(self.link.fileno(), self.wake_raised)
        waiter: asyncio.Future[bool] = loop.create_future()
        waiters.setdefault(number, set()).add(waiter)
        timer = loop.call_later(seconds, wake, waiter, False) if seconds < math.inf else None
        try:
            # The number may be an old one of something else that had the same address.
            while await waiter and awaited.watch():
                waiters[number].remove(waiter)
                waiter = loop.create_future()
                waiters[number].add(waiter)
                if timer:
                    timer.cancel()
                    timer = loop.call_at(timer.when(), wake, waiter, False)
            return waiter.result()
        finally:
            if timer:
                timer.cancel()
            waiters[number].remove(waiter)
            if not waiters[number]:
                del waiters[number]
            if not waiters:
                loop.remove_reader(self.link.fileno())

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def must_yield(self) -> bool:
        now = time.monotonic()
        if now < self.yield_at:
            return False
        self.yield_at = now + TURN_SECONDS
        return True

    async def finish(self, future: futures.Future[None], seconds: float | None) -> None:
        await asyncio.wait([asyncio.wrap_future(future)], timeout=seconds)

    async def start(self, lane: Hashable, attempt: Callable[[], T | None]) -> T:
        if lane not in self.lanes and (started := attempt()) is not None:
            return started
        self.queued[lane] += 1
        try:
            async with self.lanes.setdefault(lane, asyncio.Lock()):
                return await super().start(lane, attempt)
        finally:
            self.queued[lane] -= 1
            if not self.queued[lane]:
                del self.queued[lane], self.lanes[lane]
