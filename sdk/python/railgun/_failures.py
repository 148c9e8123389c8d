"""Decides whether an exception counts against messages. Only the message that a loop works on alone
is nacked. Otherwise the consumer closes as if it had crashed, and the server finds the cause."""
import asyncio
import collections
import contextlib
import itertools
import os
import sys
import threading
import traceback
import weakref
from collections.abc import Callable
from typing import Any

from . import _gevent

JUDGED = "_railgun_judged"  # marks an exception that a consumer has dealt with

# What follows from failures. It waits a moment: an `except` clause may still settle the messages.
verdicts: collections.deque[Callable[[], object]] = collections.deque()
os.register_at_fork(after_in_child=verdicts.clear)


def carry_out() -> None:
    while verdicts:
        with contextlib.suppress(Exception):  # another thread was faster, or the consumer is closed
            verdicts.popleft()()


def is_from_signal(error: BaseException) -> bool:
    """A signal handler is known by its argument: the frame that it has interrupted."""
    frames = (frame for frame, _ in traceback.walk_tb(error.__traceback__))
    return any(value is caller or type(value) is tuple and value[-1:] == (caller,)
               for caller, frame in itertools.pairwise(frames) for value in frame.f_locals.values())


def asks_to_stop(error: BaseException) -> bool:
    if isinstance(error, SystemExit):  # codes above 128 name a signal
        return (not error.code or isinstance(error.code, int) and error.code > 128
                or is_from_signal(error))
    return isinstance(error, KeyboardInterrupt)


def is_failure(error: BaseException | None, *, is_new: bool = True) -> bool:
    """False for a request to stop, and for what follows from it. With `is_new`, also for what
    another consumer has dealt with."""
    if (not isinstance(error, Exception | SystemExit)
            or isinstance(error, StopIteration | StopAsyncIteration)):
        return False
    if isinstance(error, ExceptionGroup) and JUDGED not in vars(error):
        return any(is_failure(each, is_new=is_new) for each in error.exceptions)
    chain: list[BaseException] = [error]
    while (earlier := chain[-1].__context__) is not None and earlier not in chain:
        chain.append(earlier)
    return not any(asks_to_stop(each) or is_new and JUDGED in vars(each) for each in chain)


def has_program_ended() -> bool:
    """Also in `sys.excepthook`, where the program's own frames are gone."""
    main = threading.main_thread()
    return not main.is_alive() or (
        threading.current_thread() is main and not hasattr(sys, "ps1")
        and all(frame.name != "<module>" for frame in traceback.extract_stack()))


def current_error() -> BaseException | None:
    """The exception that is on its way through `finally`, or has ended the program."""
    last: BaseException | None = getattr(sys, "last_value", None)
    return sys.exception() or (last if last is not None and has_program_ended() else None)


# The consumers from which each thread, task or greenlet has taken messages.
takers: "weakref.WeakKeyDictionary[Any, weakref.WeakSet[Any]]" = weakref.WeakKeyDictionary()


def taker_ended(taker: Any, error: BaseException | None) -> None:
    for consumer in list(takers.pop(taker, ())) if is_failure(error) else ():
        consumer._fail(error)


def watch_taker(consumer: Any) -> None:
    taker: Any = asyncio._get_running_loop() and asyncio.current_task() or (
        sys.modules["gevent"].getcurrent() if _gevent.is_in_use() else threading.current_thread())
    if taker not in takers:
        takers[taker] = weakref.WeakSet()
        if isinstance(taker, asyncio.Task):  # `exception()` would keep asyncio from logging it
            taker.add_done_callback(lambda task: taker_ended(task, task._exception))
        elif hasattr(taker, "link_exception"):
            taker.link_exception(lambda greenlet: taker_ended(greenlet, greenlet.exception))
    takers[taker].add(consumer)


def thread_failed(failure: Any, report: Callable[[Any], object] = threading.excepthook) -> None:
    taker_ended(failure.thread or threading.current_thread(), failure.exc_value)
    report(failure)


threading.excepthook = thread_failed
