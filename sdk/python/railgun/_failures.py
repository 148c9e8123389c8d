"""What an exception means for the messages in hand. Only the one that a loop works on alone is
nacked. Otherwise the consumer closes as if it had crashed, and the server finds the cause. An
orderly end counts for no message."""
import asyncio
import contextlib
import contextvars
import itertools
import os
import signal
import sys
import threading
import traceback
import weakref
from collections.abc import Callable
from typing import Any

from . import _gevent, _native

EXITS = (SystemExit, KeyboardInterrupt)

# What follows from an exception waits a moment: an `except` clause may still settle the messages,
# or the program may end. For each: is it also due if the program closes?
verdicts: dict[Callable[[], object], bool] = {}
os.register_at_fork(after_in_child=verdicts.clear)


def carry_out_one(verdict: Callable[[], object]) -> None:
    with contextlib.suppress(Exception):  # another thread was faster, or the consumer is closed
        del verdicts[verdict]
        verdict()


def carry_out(*, is_closing: bool = False) -> None:
    for verdict, is_always_due in verdicts.copy().items() if verdicts else ():
        if is_always_due or not is_closing:
            carry_out_one(verdict)


def is_failure(error: BaseException | None) -> bool:
    return (isinstance(error, Exception) and not isinstance(error.__context__, EXITS)
            and not is_end_of_loop(error))


def is_crash(error: BaseException | None) -> bool:
    """Does a program that ends with this exception end because something has failed?"""
    if error is None or is_end_of_loop(error) or is_interrupt(error):
        return False
    if isinstance(error, BaseExceptionGroup):
        return any(map(is_crash, error.exceptions))
    if isinstance(error.__context__, EXITS):  # it has happened while the program was ending
        return is_crash(error.__context__)
    if not isinstance(error, SystemExit):
        return True
    status = 0 if error.code is None else error.code
    is_orderly = isinstance(status, int) and _native.is_orderly_status(status)
    return not is_from_signal(error) and (not is_orderly or is_failure(error.__context__))


def is_interrupt(error: BaseException) -> bool:
    return (isinstance(error, KeyboardInterrupt | asyncio.CancelledError)
            or isinstance(error, getattr(sys.modules.get("greenlet"), "GreenletExit", ())))


def is_from_signal(error: BaseException) -> bool:
    handlers = [getattr(signal.getsignal(number), "__code__", None)
                for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM)]
    return any(frame.f_code in handlers for frame, _ in traceback.walk_tb(error.__traceback__))


def is_end_of_loop(error: BaseException) -> bool:
    return isinstance(error, StopIteration | StopAsyncIteration | GeneratorExit)


def current_error() -> BaseException | None:
    """The exception that is on its way through `finally`, or has ended the program."""
    return sys.exception() or (None if hasattr(sys, "ps1") else getattr(sys, "last_value", None))


# The consumers from which each thread, task or greenlet has taken messages.
takers: "weakref.WeakKeyDictionary[Any, weakref.WeakSet[Any]]" = weakref.WeakKeyDictionary()


def taker_ended(taker: Any, error: BaseException | None) -> None:
    for consumer in list(takers.pop(taker, ())) if error is not None else ():
        consumer._fail(error)


def current_taker() -> Any:
    return asyncio._get_running_loop() and asyncio.current_task() or (
        sys.modules["gevent"].getcurrent() if _gevent.is_in_use() else threading.current_thread())


# The threads and tasks whose jobs or loops this context is part of, the innermost last, and the
# number of its newest loop. A task inherits both from its creator.
owners: contextvars.ContextVar[tuple[Callable[[], Any], ...]] = contextvars.ContextVar(
    "railgun.owners", default=())
newest_loop = contextvars.ContextVar("railgun.newest_loop", default=0)
loop_numbers = itertools.count(1)


def begin_work() -> Any:
    """Returns the current thread or task, and makes it an owner of this context."""
    taker, outer = current_taker(), owners.get()
    if not outer or outer[-1]() is not taker:
        owners.set((*(owner for owner in outer if owner() is not None), weakref.ref(taker)))
    return taker


def begin_loop() -> int:
    """Returns a number for a loop that begins in this context."""
    newest_loop.set(next(loop_numbers))
    return newest_loop.get()


def awaits_current_thread(taker: Any) -> bool:
    """Is it a thread that joins the current one, or waits for the future that the current one works
    on? Unlike a task, a thread inherits no context, so only the stacks can tell."""
    def receivers(thread: int, *methods: str) -> list[Any]:
        top = sys._current_frames().get(thread)
        return [frame.f_locals.get("self") for frame, _ in (traceback.walk_stack(top) if top else ())
                if frame.f_code.co_name in methods]
    if not isinstance(taker, threading.Thread):
        return False
    ours = [threading.current_thread(),
            *(item.future for item in receivers(threading.get_ident(), "run")
              if hasattr(item, "future"))]
    return any(it is own for it in receivers(taker.ident or 0, "join", "result") for own in ours)


def is_gone(taker: Any) -> bool:
    if isinstance(taker, threading.Thread):
        return taker not in threading.enumerate()
    return taker.done() if isinstance(taker, asyncio.Task) else getattr(taker, "dead", False)


def watch_taker(consumer: Any) -> None:
    taker = current_taker()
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
