"""Timers as programs give and get them, and the outputs of commits, which may be timers."""
import re
from collections.abc import Iterable, Mapping
from dataclasses import KW_ONLY, dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Literal, final

from . import _native
from ._errors import USAGE, UsageError
from ._values import Append, Data, Headers, NewRecord, Seconds, appended_of, ms_of, records_of

EPOCH = datetime.fromtimestamp(0, UTC)
MICROSECOND = timedelta(microseconds=1)
Change = Literal["created", "moved", "unchanged"]
CHANGES: dict[int, Change] = {1: "created", 2: "moved", 3: "unchanged"}


@dataclass(frozen=True)
class Timer:
    """A timer or a schedule. Dates are in UTC."""
    name: str
    runs: tuple[datetime, ...]  # the next one; from `schedule` and `timer`, up to three
    every: float | None
    cron: str | None
    zone: str | None
    change: Change | None  # only from `schedule`
    record: _native.Record | None  # only from `timer`: what a run will have

    @property
    def due(self) -> datetime | None:
        """Of the next run. None if there is none, as when a repeated request finds it fired."""
        return self.runs[0] if self.runs else None


@dataclass(frozen=True)
class Cancelled:
    """The timer will not fire."""
    run_on_its_way: bool  # but an earlier run is still to be stored


@final
@dataclass(frozen=True)
class NewTimer:
    """A timer for `Stream.schedule_all` or a commit, with the arguments of `Stream.schedule`."""
    payload: Data
    _: KW_ONLY
    name: str | None = None
    after: Seconds | None = None
    at: datetime | None = None
    every: Seconds | None = None
    cron: str | None = None
    zone: str | None = None
    key: Data | None = None
    id: Data | None = None
    headers: Headers | None = None
    priority: int = 0
    ttl: Seconds | None = None
    replaces: bool = False


@final
@dataclass(frozen=True)
class CancelTimer:
    """Among the outputs of a commit: removes the timer if it still waits."""
    name: str


Output = Data | NewRecord | NewTimer | CancelTimer | Append
Outputs = Mapping[str, Output | Iterable[Output]]
FOR_TABLE = frozenset((NewTimer, CancelTimer))
SPECIAL = FOR_TABLE | {Append}


def us_of(at: datetime) -> int:
    if not isinstance(at, datetime):
        raise TypeError(f"at must be a datetime with a time zone, not {at!r}")
    if at.utcoffset() is None:
        raise UsageError(USAGE, f"at has no time zone: {at}. Give it a tzinfo, such as "
                                "ZoneInfo('Europe/Berlin'); astimezone() adds this machine's")
    return max((at - EPOCH) // MICROSECOND, 1)


def delay_ms_of(after: Seconds) -> int:
    """A negative delay is due at once, like a date in the past."""
    seconds = after.total_seconds() if isinstance(after, timedelta) else after
    is_past = hasattr(seconds, "__float__") and seconds < 0
    # To librailgun, 0 is no delay, and a schedule would begin only after its first period.
    return ms_of("after", 0 if is_past else after) or 1


def parts_of(timer: NewTimer | CancelTimer) -> tuple[NewRecord, Mapping[str, object]]:
    """The record, and the members of rg_when."""
    if isinstance(timer, CancelTimer):
        return NewRecord(b"", is_null=True), {"name": timer.name}
    if (timer.after, timer.at, timer.every, timer.cron) == (None,) * 4:
        raise UsageError(USAGE, "give after, at, every or cron")
    if (every_ms := ms_of("every", timer.every)) == 0:
        raise UsageError(USAGE, "every is at least a second")
    after_ms = None if timer.after is None else delay_ms_of(timer.after)
    record = NewRecord(timer.payload, timer.key, timer.id, timer.headers,
                       ttl_ms=ms_of("ttl", timer.ttl), replaces=timer.replaces,
                       priority=timer.priority)
    return record, {"name": timer.name, "after_ms": after_ms, "every_ms": every_ms,
                    "at_us": None if timer.at is None else us_of(timer.at), "cron": timer.cron,
                    "zone": timer.zone}


def timer_of(values: "_native._Timer") -> Timer:
    name, due_us, every_ms, cron, zone, change, record = values
    return Timer(name, tuple(EPOCH + us * MICROSECOND for us in due_us if us),
                 every_ms / 1000 or None, cron or None, zone or None, CHANGES.get(change), record)


def table_of(stream: str) -> str:
    """The name of the table with a stream's timers: see common/gateways/timer_table.h."""
    return re.sub(r"(\._p\d{1,4})?$", r"._timers\g<0>", stream, count=1)


def outputs_of(outputs: Mapping[str, Any]) -> tuple["_native._Output", ...]:
    """The batches of a commit, by stream. Timers go to the tables of their streams."""
    batches: list[_native._Output] = []
    for stream, given in outputs.items():
        items: Iterable[Any] = (given,) if type(given) in SPECIAL else records_of(given)
        if SPECIAL.isdisjoint(map(type, items)):
            batches.append((stream, items, None))
            continue
        if timers := [parts_of(item) for item in items if type(item) in FOR_TABLE]:
            batches.append((table_of(stream),
                            [(*record, record.priority, when) for record, when in timers], None))
        batches += [(stream, *appended_of(item)) for item in items if type(item) is Append]
        if records := [item for item in items if type(item) not in SPECIAL]:
            batches.append((stream, records, None))
    return tuple(batches)
