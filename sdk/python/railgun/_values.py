"""The types of arguments and results, and how arguments become the numbers of railgun.h."""
import math
import operator
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from datetime import datetime, timedelta
from typing import Any, Literal, NamedTuple, Self, final

from ._errors import USAGE, UsageError

Data = str | bytes | bytearray | memoryview  # a str is sent as UTF-8
Headers = Mapping[str, Data] | Sequence[tuple[str | bytes, Data]]
Seconds = float | timedelta
# An offset, or a time. A negative number -n means the last n records.
Start = Literal["first", "latest"] | int | datetime
StreamId = bytes | str  # 16 bytes, or a UUID as adminctl and pushes write it
Mode = Literal["shared", "exclusive", "relaxed", "keyed"]
MODES = (None, "shared", "exclusive", "relaxed", "keyed")
ALL_PARTITIONS = 0x100
ZERO = 2**64 - 1  # in a specification, 0 would keep the stored value


class RecordItems(NamedTuple):
    """Programs may unpack a NewRecord, so it must keep exactly these items."""
    payload: Data
    key: Data | None = None
    id: Data | None = None
    headers: Headers | None = None
    event_ms: int | None = None  # a time of the publisher's own, in ms since 1970
    is_null: bool = False  # it has no payload, not even an empty one: give b""
    ttl_ms: int | None = None  # in a table: it expires after this time; 0: never
    replaces: bool = False  # in a table: it displaces all older records of its key


class NewRecord(RecordItems):
    """A record for a batch or a commit, if it has more than a payload."""
    _priority = 0

    def __new__(cls, payload: Data, key: Data | None = None, id: Data | None = None,
                headers: Headers | None = None, event_ms: int | None = None, is_null: bool = False,
                ttl_ms: int | None = None, replaces: bool = False, *, priority: int = 0) -> Self:
        self = tuple.__new__(cls, (payload, key, id, headers, event_ms, is_null, ttl_ms, replaces))
        if priority != 0:
            self._priority = priority
        return self

    @property
    def priority(self) -> int:
        """Up to 255; a group with priorities delivers the highest first. No item of the tuple."""
        return self._priority

    def _asdict(self) -> dict[str, Any]:
        return super()._asdict() | ({"priority": self._priority} if self._priority else {})

    def _replace(self, **changes: Any) -> Self:
        priority = changes.pop("priority", self._priority)
        changed = super()._replace(**changes)
        changed._priority = priority
        return changed

    __replace__ = _replace


Records = Data | NewRecord | Iterable[Data | NewRecord]


@final
@dataclass(frozen=True)
class Append:
    """Among the outputs of a commit: records for one key, with the arguments of `Stream.append`.
    A commit may have one Append, and no other records for that stream."""
    key: str | bytes
    records: Records
    _: KW_ONLY
    if_offset: int


@dataclass(frozen=True)
class StreamInfo:
    """Of a whole Kafka topic, it has sums, and the offsets are 0."""
    first_offset: int
    next_offset: int
    size: int  # in bytes
    version: int
    groups: int
    id: bytes  # unique for ever; the name may be used again
    records: int = 0
    removed: int = 0  # records from first_offset on
    keys: int = 0  # of a table, with those that have a tombstone


@dataclass(frozen=True)
class GroupInfo:
    """Of a whole Kafka topic, it has sums, and the offsets are 0."""
    version: int
    floor: int  # all offsets up to this one are acknowledged
    next_offset: int  # the first that was never delivered
    lag: int  # messages that are not acknowledged
    in_flight: int
    delayed: int
    dead: int
    paused: bool
    owner: str  # the active member of an exclusive group
    epoch: int
    member_count: int


@dataclass(frozen=True)
class DeadLetter:
    """A message that a group has given up."""
    offset: int  # in the group's stream
    reason: str  # "MAX_FAILED", "DISTANCE", "MAX_AGE" or "REJECTED"
    failed: int
    attempts: int
    last_error: str  # the reason of the last nack
    dlq_stream: str  # has the copy of the record; empty if that stream was deleted
    dlq_offset: int  # of the copy; 0: not copied yet


@dataclass(frozen=True)
class Texts:
    """What programs keep with a stream or a group."""
    labels: dict[str, str]
    subjects: list[str]  # of a stream: it stores what NATS clients publish there
    note: str  # of a group: given with the last `set_floor`


@dataclass(frozen=True)
class Event:
    """Something that has happened to a consumer or a subscription."""
    type: str  # one of EVENTS; railgun.h explains them
    code: int  # of an error, or 0
    first: int  # the offsets that it is about, or 0. In a topic: partition * 2**40 + offset
    last: int
    count: int
    detail: str


EVENTS = dict(enumerate(("up", "down", "gap", "corrupt", "full", "closed", "active", "standby",
                         "lost", "deadline", "paused", "resumed", "seek")))
EVENTS |= enumerate(("up", "down", "dropped", "closed", "missed"), 100)
WARNINGS = {"down", "gap", "corrupt", "full", "lost", "deadline", "paused", "dropped", "missed"}


def seconds_of(name: str, time: Seconds | None) -> float:
    """None is for ever."""
    if time is None:
        return math.inf
    seconds = time.total_seconds() if isinstance(time, timedelta) else time
    if not hasattr(seconds, "__float__"):
        raise TypeError(f"{name} must be a number of seconds or a timedelta, not {time!r}")
    if not seconds >= 0:
        raise UsageError(USAGE, f"{name} must be 0 or more seconds, not {time!r}")
    return seconds


def ms_of(name: str, time: Seconds | None) -> int | None:
    return None if time is None else math.ceil(min(seconds_of(name, time), 1e15) * 1000)


def timeout_of(name: str, time: Seconds | None) -> int:
    """For a timeout of librailgun, where 0 would mean its default."""
    if time is None:
        raise TypeError(f"{name} must be a number of seconds or a timedelta, not None")
    return min(ms_of(name, time) or 1, 2**31)


def limit_of(number: int | None) -> int | None:
    return ZERO if number == 0 else number


def switch_of(value: bool | None) -> int | None:
    if isinstance(value, str):  # "false" would count as true
        raise TypeError(f"expected True, False or None, not {value!r}")
    return None if value is None else 1 + bool(value)


def choice_of(name: str, word: str | None, words: Sequence[str | None]) -> int | None:
    if word is not None and word not in words:
        raise UsageError(USAGE, f"{name} is {' or '.join(repr(w) for w in words if w)}, "
                                f"not {word!r}")
    return None if word is None else words.index(word)


def start_of(start: Start | None) -> dict[str, int | None]:
    if isinstance(start, datetime):
        return {"start.at": 5, "start.value": max(round(start.timestamp() * 1e6), 1)}
    if isinstance(start, int):
        return {"start.at": 3 if start < 0 else 4 if start else 1, "start.value": abs(start)}
    if start not in (None, "first", "latest"):
        raise UsageError(USAGE, "start is 'first', 'latest', an offset, a datetime, or -n for the "
                                f"last n records, not {start!r}")
    return {"start.at": choice_of("start", start, (None, "first", "latest"))}


def stream_id_of(stream_id: StreamId | None) -> bytes | None:
    if stream_id is None:
        return None
    if isinstance(stream_id, str):
        if re.fullmatch("[0-9a-fA-F]{32}", digits := stream_id.replace("-", "")):
            return bytes.fromhex(digits)
    elif len(found := bytes_of(stream_id)) == 16:
        return found
    raise UsageError(USAGE, f"stream_id is 16 bytes or a UUID, not {stream_id!r}")


def bounds_of(offsets: int | range | None) -> dict[str, int]:
    """The first and the last offset. For None it gives neither, which librailgun takes for all."""
    if offsets is None:
        return {}
    if isinstance(offsets, str):
        raise TypeError(f"offsets are a number, a range, or None for all, not {offsets!r}")
    run = offsets if isinstance(offsets, range) else range(offsets, offsets + 1)
    if not run or run.step != 1 or run[-1] < 1:
        raise UsageError(USAGE, "offsets begin at 1, and must not be empty, nor have a step")
    return {"first": run[0], "last": run[-1]}


def before_of(before: int | None) -> int | None:
    if before == 0:  # librailgun would remove all records
        raise UsageError(USAGE, "before is an offset, from 1")
    return before


def flags_of(all_partitions: bool, allow_data_loss: bool = False) -> dict[str, int]:
    return {"flags": ALL_PARTITIONS * bool(all_partitions) + 0x200 * bool(allow_data_loss)}


def priorities_of(priorities: str | Sequence[int] | None) -> dict[str, object]:
    if priorities is None:
        return {}
    if priorities == "strict":
        return {"priorities": switch_of(True)}
    weights: list[object] = list(priorities) if isinstance(priorities, Sequence) else []
    if not weights or not all(isinstance(each, int) and each >= 0 for each in weights):
        raise UsageError(USAGE, "priorities is 'strict', or weights such as [1, 3, 9], "
                                f"not {priorities!r}")
    return {"weights": weights}


def labels_of(labels: Mapping[str, str] | None) -> str | None:
    if labels is None:
        return None
    if any("=" in name or "\n" in name + value for name, value in labels.items()):
        raise UsageError(USAGE, "a label is one line, and its name has no '='")
    return "\n".join(f"{name}={value}" for name, value in labels.items())


def check_not_empty(name: str, value: object) -> None:
    """For arguments of which librailgun takes an empty value for None."""
    if isinstance(value, (str, bytes)) and not value:
        raise UsageError(USAGE, f"the {name} is empty; to give no {name}, use None")


def given(fields: Mapping[str, object]) -> dict[str, object]:
    return {name: value for name, value in fields.items() if value is not None}


def records_of(records: Records) -> tuple[Data | NewRecord, ...]:
    if isinstance(records, (str, bytes, bytearray, memoryview, NewRecord)):
        return (records,)
    if isinstance(records, Mapping):  # its keys would be taken for payloads
        raise TypeError("records must be str, bytes, NewRecord or a list of these, not a mapping")
    return tuple(records)


def appended_of(append: Append) -> tuple[list[NewRecord], int]:
    """The records of an append, each with the key, and the offset that the key must have."""
    key = append.key
    if not isinstance(key, str | bytes):
        raise TypeError(f"key must be str or bytes, not {type(key)}")
    records = [each if isinstance(each, NewRecord) else NewRecord(each)
               for each in records_of(append.records)]
    if not key or not records or not 0 <= operator.index(append.if_offset) < ZERO:
        raise UsageError(USAGE, "an append needs a key, a record, and an if_offset of 0 or more")
    if any(each.key and bytes_of(each.key) != bytes_of(key) for each in records):
        raise UsageError(USAGE, "each record of an append must have the append's key, or none")
    return [each._replace(key=key) for each in records], operator.index(append.if_offset)


def bytes_of(data: Data) -> bytes:
    return data.encode() if isinstance(data, str) else bytes(memoryview(data))
