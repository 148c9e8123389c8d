"""injector: tells injector.c what to do, and reads what it has seen. Daemons are process IDs."""

import mmap
import re
import struct
from enum import IntEnum
from pathlib import Path
from typing import NamedTuple

from . import ROOT

KINDS = {5: "request", 6: "reply", 7: "event"}
BUS_TYPES = re.findall(r"BUS_(\w+) = (\d+);", (ROOT / "common/wire/bus.proto").read_text())
TYPES = {int(number): name for name, number in BUS_TYPES}

# The layout of `struct shared`.
TRACE_MAX, SESSIONS_MAX = 1 << 13, 1 << 18
KEY, SESSION = struct.Struct("4I"), struct.Struct("Q2I")
ACTION, COUNTDOWN, TRACE_COUNT, SESSION_COUNT = 0, 1, 3, 4  # positions among its first numbers
AT_CHOSEN = 24
AT_TRACE = AT_CHOSEN + KEY.size
AT_SESSIONS = AT_TRACE + TRACE_MAX * KEY.size


class Action(IntEnum):
    NONE = 0
    TRACE = 1
    CUT = 2
    HOLD = 3
    CRASH = 4


class Key(NamedTuple):
    sender: int
    receiver: int
    kind: int
    type: int


class Injector:
    def __init__(self, path: Path) -> None:
        with path.open("w+b") as file:
            file.truncate(AT_SESSIONS + SESSIONS_MAX * SESSION.size)
            self.shared = mmap.mmap(file.fileno(), 0)
        self.numbers = memoryview(self.shared)[:AT_CHOSEN].cast("i")

    def begin_trace(self) -> None:
        self.numbers[TRACE_COUNT] = 0
        self.numbers[ACTION] = Action.TRACE

    def trace(self) -> list[Key]:
        end = AT_TRACE + min(self.numbers[TRACE_COUNT], TRACE_MAX) * KEY.size
        return [Key(*fields) for fields in KEY.iter_unpack(self.shared[AT_TRACE:end])]

    def arm(self, action: Action, key: Key, nth: int) -> None:
        """Apply the action to the nth message with this key, counted from now."""
        KEY.pack_into(self.shared, AT_CHOSEN, *key)
        self.numbers[COUNTDOWN] = nth
        self.numbers[ACTION] = action

    def disarm(self) -> None:
        """A message that is held goes on."""
        self.numbers[ACTION] = Action.NONE

    def has_hit(self) -> bool:
        return self.numbers[COUNTDOWN] <= 0

    def session_count(self) -> int:
        return self.numbers[SESSION_COUNT]

    def sessions(self, first: int = 0) -> list[tuple[int, int]]:
        """Return the opener and the acceptor of each session that has begun, also if it is over."""
        start, end = (AT_SESSIONS + n * SESSION.size for n in (first, self.session_count()))
        entries = SESSION.iter_unpack(self.shared[start:end])
        return [(opener, acceptor) for _, opener, acceptor in entries if acceptor]
