"""table_checker: is the history of one key of a table linearizable?

The checker searches for an order of the calls in which a model of the key gives the same results.
A call takes effect between its start and its end. A call with an unknown outcome takes effect at
any time after its start, or never. A record may expire at any time after its time to live.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from math import inf
from typing import Literal, NamedTuple

CLOCK_ERROR = 0.05  # seconds by which a record may expire early

Kind = Literal["put", "refused", "get", "oldest", "count", "remove"]


@dataclass
class Call:
    """A request with its result. "refused" is a put that got WRONG_OFFSET."""

    kind: Kind
    start: float
    end: float = inf  # inf: the outcome is unknown
    value: str | None = None  # written or read. None: a tombstone, or not found
    offset: int = 0  # in the answer
    if_offset: int | None = None
    ttl: float | None = None
    count: int = 0  # of the records that were removed or counted


class Record(NamedTuple):
    """A kept record of the model."""

    offset: int  # 0: no client has learned it yet
    value: str | None
    expires: float


Kept = tuple[Record, ...]


class Step(NamedTuple):
    """A state of the search."""

    begun: int  # so many calls have started
    waiting: tuple[int, ...]  # those of them that have had no effect yet
    kept: Kept
    highest: int  # of the offsets that puts have returned


class Checker:
    """Judges the calls of one key. Each unknown outcome may double the work."""

    def __init__(self, calls: Sequence[Call], per_key: int, tombstone_age: float = inf) -> None:
        self.calls = sorted(calls, key=lambda call: call.start)
        self.per_key = per_key
        self.tombstone_age = tombstone_age
        self.taken = {0} | {call.offset for call in calls if call.kind == "put"}

    def with_offset(self, kept: Kept, index: int, offset: int) -> Kept | None:
        """Return the records if the one at the index can have this offset."""
        if not kept:
            return kept if offset == 0 else None
        if kept[index].offset != 0:
            return kept if kept[index].offset == offset else None
        records = list(kept)
        records[index] = kept[index]._replace(offset=offset)
        return None if offset in self.taken else tuple(records)

    def apply(self, call: Call, kept: Kept) -> Kept | None:
        """Return the records after the call, or None if it cannot have its result now."""
        value = kept[-1].value if kept else None
        is_free = call.if_offset == 0 and value is None
        match call.kind:
            case "get" if call.value == value:
                return kept if value is None else self.with_offset(kept, -1, call.offset)
            case "oldest" if kept and call.value == kept[0].value:
                return self.with_offset(kept, 0, call.offset)
            case "count" if call.count == len(kept):
                return kept
            case "remove" if call.end == inf or call.count == len(kept):
                return ()
            case "refused" if not is_free and call.offset != call.if_offset:
                return self.with_offset(kept, -1, call.offset)
            case "put":
                older: Kept | None = kept
                if call.if_offset is not None and not is_free:
                    older = self.with_offset(kept, -1, call.if_offset)
                life = call.ttl or (self.tombstone_age if call.value is None else inf)
                new = Record(call.offset, call.value, call.start + life)
                if older is not None:
                    return (new,) if call.ttl else (*older, new)[-self.per_key :]
        return None

    def expire(self, kept: Kept, now: float) -> Iterator[Kept]:
        """Yield what is left after each expiry that is possible by now."""
        for index, record in enumerate(kept):
            if record.expires - CLOCK_ERROR > now:
                continue
            if index == len(kept) - 1 and record.value is not None:
                yield (Record(0, None, record.expires + self.tombstone_age),)
            else:
                yield kept[index + 1 :]

    def find_fault(self) -> str:
        """Return nothing if the history is linearizable, or else the calls around the fault."""
        calls = self.calls
        stack = [Step(0, (), (), 0)]
        seen = set(stack)
        stuck = -inf
        while stack:
            begun, waiting, kept, highest = stack.pop()
            now = min((calls[i].end for i in waiting), default=inf)
            while begun < len(calls) and calls[begun].start <= now:
                now = min(now, calls[begun].end)
                waiting, begun = (*waiting, begun), begun + 1
            if now == inf:
                return ""
            stuck = max(stuck, now)
            steps = [Step(begun, waiting, left, highest) for left in self.expire(kept, now)]
            for i in sorted(waiting, key=lambda i: -calls[i].end):  # the last step is tried first
                offset = calls[i].offset if calls[i].kind == "put" else 0
                after = self.apply(calls[i], kept)
                if after is not None and not 0 < offset <= highest:
                    others = tuple(other for other in waiting if other != i)
                    steps.append(Step(begun, others, after, max(highest, offset)))
            stack += [step for step in steps if step not in seen]
            seen.update(steps)
        return self.describe(stuck)

    def describe(self, end: float) -> str:
        """List the call with this end, and the calls that may have caused its result."""
        before = [call for call in self.calls if call.start <= end]
        near = before[-8:] + [call for call in before if call.kind in ("put", "remove")][-6:]
        return "\n".join(
            f"{'IMPOSSIBLE' if call.end == end else '':10} {call}"
            for call in before
            if call.end >= end or call in near
        )
