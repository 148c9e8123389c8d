"""Lets the other greenlets run while one waits, if gevent has patched the program. That may happen
at any time, also after a client has connected. Never imports gevent."""
import _thread
import math
import os
import sys
import time
from collections.abc import Callable
from concurrent import futures
from typing import Any

from . import _native


def is_in_use() -> bool:
    """Only for the greenlets of the main thread: those in gevent's thread pool may block."""
    return ("gevent.monkey" in sys.modules and sys.modules["gevent.monkey"].is_anything_patched()
            and _thread.get_native_id() == os.getpid() and not sys.is_finalizing())


def start_real_thread(function: Callable[[], None]) -> None:
    monkey = sys.modules.get("gevent.monkey")
    start = monkey.get_original("_thread", "start_new_thread") if monkey else None
    (start or _thread.start_new_thread)(function, ())


def wait_for(future: futures.Future[Any], seconds: float) -> None:
    bell, done = sys.modules["gevent"].get_hub().loop.async_(), sys.modules["gevent.event"].Event()
    bell.start(done.set)
    try:
        future.add_done_callback(lambda _: bell.send())  # the one thing that other threads may do
        done.wait(max(seconds, 0))
    finally:
        bell.stop()


# For each link on which greenlets wait: the watcher of its descriptor, and the event of each
# greenlet, by the number from `watch`.
waiting: dict[_native.Link, tuple[Any, dict[int, set[Any]]]] = {}


def wake_raised(link: _native.Link) -> None:
    waiters = waiting[link][1]
    try:
        numbers = list(memoryview(link.take_raised()).cast("N"))
    except ConnectionError:  # after a fork; they get the same error
        numbers = list(waiters)
    for number in numbers:
        for event in waiters.get(number, ()):
            event.set()


def wait(link: _native.Link, awaited: _native.Receipt | _native.Source, seconds: float) -> bool:
    end = time.monotonic() + seconds
    while (number := awaited.watch()) and (left := end - time.monotonic()) > 0:
        if link not in waiting:
            waiting[link] = sys.modules["gevent"].get_hub().loop.io(link.fileno(), 1), {}
            waiting[link][0].start(wake_raised, link)
        watcher, waiters = waiting[link]
        waiters.setdefault(number, set()).add(event := sys.modules["gevent.event"].Event())
        try:
            if event.wait(left if left < math.inf else None) and type(awaited) is _native.Source:
                return True  # another greenlet may have lowered the flag, but all must look
        finally:
            waiters[number].remove(event)
            if not waiters[number]:
                del waiters[number]
            if not waiters:
                del waiting[link]
                watcher.stop()
                watcher.close()
    return not number
