"""SIGTERM drains all calls of `run`, and then ends the program, unless the program handles
that signal itself."""
import os
import sys
from contextvars import ContextVar
from typing import Protocol

from . import _gevent, _native
from ._session import Session, sleep_in_worker

LOOK_SECONDS = 0.02
END_SECONDS = 5  # after the drain, the program has so long to end by itself


class Drainable(Protocol):
    def drain(self) -> None: ...
    def has_drained(self) -> bool: ...


runs: set[Drainable] = set()
os.register_at_fork(after_in_child=runs.clear)
is_in_run = ContextVar("railgun_is_in_run", default=False)


def have_all_drained() -> bool:
    return all(run.has_drained() for run in runs.copy())


def watch() -> None:
    _native.sigterm_wait()
    for run in runs.copy():
        run.drain()
    while not have_all_drained():
        sleep_in_worker(LOOK_SECONDS)
    sleep_in_worker(END_SECONDS)
    _native.sigterm_obey()


class Draining:
    """Surrounds a `run`."""

    def __init__(self, run: Drainable, session: Session) -> None:
        self.run = run
        self.session = session
        self.is_nested = is_in_run.get()
        self.is_too_late = _native.sigterm_has_come()

    async def __aenter__(self) -> None:
        is_in_run.set(True)
        runs.add(self.run)
        if _native.sigterm_catch(runs):
            _gevent.start_real_thread(watch)
        if _native.sigterm_has_come():
            self.run.drain()

    async def __aexit__(self, kind: object, error: object, traceback: object) -> None:
        runs.discard(self.run)
        _native.sigterm_catch(runs)
        is_in_run.set(self.is_nested)
        if error is None and _native.sigterm_has_come():
            # The first one that returns may end the program. A handler must not wait for itself.
            while not self.is_nested and not have_all_drained():
                await self.session.sleep(LOOK_SECONDS)
            if self.is_too_late:
                sys.exit()
