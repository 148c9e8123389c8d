"""verdict: the laws, the ways in which a request or a check can end, and waiting for a state."""

import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from enum import Enum
from typing import TypeVar

T = TypeVar("T")
PATIENCE = float(os.environ.get("PATIENCE") or 120)  # seconds until a state counts as never reached


class Law(Enum):
    LOOKING = "1, looking changes nothing"
    MAINTENANCE = "2, maintenance is invisible"
    GONE = "3, what is gone costs nothing"
    SMALL = "4, a small request does little work"
    SUCCESS = "5, success is true"
    ALIKE = "6, all interfaces agree"
    KEPT = "7, nothing accepted is lost"
    ERASED = "8, erased means gone"


class Broken(Exception):
    """A law does not hold."""


class Late(Broken):
    """A state has not come in time. An overloaded machine can cause that."""


class NotYet(Broken):
    """A state that must come has not come, or a request was refused only for now."""


class Unsure(NotYet):
    """A request may or may not have taken effect."""


class Refused(Broken):
    """The server has said no. That breaks a law only if the caller does not expect it."""

    def __init__(self, error: str, detail: object = "") -> None:
        super().__init__(f"refused with {error}: {detail}")
        self.error = error


@contextmanager
def tolerating(*errors: str) -> Iterator[None]:
    try:
        yield
    except Refused as refusal:
        if refusal.error not in errors:
            raise


def require(holds: object, otherwise: str) -> None:
    if not holds:
        raise Broken(otherwise)


def expect(holds: object, otherwise: str) -> None:
    """Like `require`, for what may take a while: see `eventually`."""
    if not holds:
        raise NotYet(otherwise)


def eventually(
    attempt: Callable[[], T],
    hurry: Callable[[], None] | None = None,
    repeatable: bool = True,
    calm_s: float = 0,
) -> T:
    """Repeat while it raises NotYet. Call `hurry` ever more rarely, for slow machines.

    At least `calm_s` seconds pass before each such call. A jump of the clocks also interrupts work,
    and begins the waits of new leaders again. So a long calm follows the last call."""
    began, hurry_at, hurries_left = time.monotonic(), 1.0 + calm_s, 8 if hurry else 0
    late_at = PATIENCE
    while True:
        try:
            return attempt()
        except NotYet as reason:
            waited = time.monotonic() - began
            if isinstance(reason, Unsure) and not repeatable:
                raise
            if waited > late_at and hurries_left <= 0:
                raise Late(f"{reason} (for {waited:.0f} s)") from None
        if hurry and waited > hurry_at and (waited < PATIENCE or hurries_left > 0):
            hurry()
            hurries_left -= 1
            late_at = max(late_at, time.monotonic() - began + PATIENCE / 2)
            hurry_at = 1.2 * (time.monotonic() - began) + 1.5 + calm_s
        time.sleep(min(0.02 + waited / 4, 0.5))
