"""The checker of table_storm.py accepts good histories, and refuses bad ones."""

from math import inf

from table_checker import Call, Checker, Kind


def at(
    start: float,
    kind: Kind,
    value: str | None = None,
    offset: int = 0,
    if_offset: int | None = None,
    *,
    count: int = 0,
) -> Call:
    return Call(kind, start, start + 0.5, value, offset, if_offset, count=count)


A, B, DELETE = at(1, "put", "a", 1), at(2, "put", "b", 2), at(2, "put", None, 2)
SLOW_B, MAYBE_B = Call("put", 2, 9, "b", 2), Call("put", 2, inf, "b")
LEASE = Call("put", 2, 3, "b", 2, ttl=10)
MAYBE_REMOVE = Call("remove", 0)

GOOD = {
    "gets during a put": [A, SLOW_B, at(3, "get", "a", 1), at(4, "get", "b", 2)],
    "an unknown put never happens": [A, MAYBE_B, at(3, "get", "a", 1)],
    "an unknown put is late": [MAYBE_B, at(3, "put", "c", 1), at(4, "get", "b", 2)],
    "an unknown put refuses another": [A, MAYBE_B, at(3, "refused", "c", 2, 1)],
    "an unknown removal": [MAYBE_REMOVE, A, at(3, "get")],
    "a tombstone matches 0": [A, DELETE, at(3, "put", "c", 3, 0)],
    "a tombstone matches its offset": [A, DELETE, at(3, "put", "c", 3, 2)],
    "a tombstone expires": [A, DELETE, at(200, "count")],
    "a lease ends": [LEASE, at(13, "refused", "c", 3, 2), at(14, "put", "c", 4, 0)],
    "a history": [A, B, at(3, "oldest", "a", 1), at(4, "remove", count=2), at(5, "get")],
}
BAD = {
    "an old value": [A, B, at(3, "get", "a", 1)],
    "an old value after the new one": [A, SLOW_B, at(3, "get", "b", 2), at(4, "get", "a", 1)],
    "a key vanishes": [A, at(3, "get")],
    "a deleted key returns": [A, DELETE, at(200, "get", "a", 1)],
    "a removed key returns": [A, at(2, "remove", count=1), at(3, "get", "a", 1)],
    "a removal misses a record": [A, B, at(3, "remove", count=1)],
    "two get one lock": [at(1, "put", "a", 1, 0), at(1, "put", "b", 2, 0)],
    "an increment is lost": [A, at(2, "put", "b", 2, 1), at(2, "put", "c", 3, 1)],
    "a right condition is refused": [A, at(2, "refused", "b", 1, 1)],
    "a free lock is refused": [DELETE, at(3, "refused", "b", 2, 0)],
    "a refusal names an old offset": [A, MAYBE_B, at(3, "get", "b", 2), at(4, "refused", "", 1, 0)],
    "a refused put is stored": [A, at(2, "refused", "b", 1, 0), at(3, "get", "b", 2)],
    "offsets go back": [B, at(3, "put", "c", 1)],
    "an unknown put is early": [at(1, "get", "b", 2), MAYBE_B],
    "an unknown put happens twice": [MAYBE_B, at(3, "get", "b", 2), at(4, "get", "b", 3)],
    "an unknown put ignores its condition": [A, Call("put", 2, if_offset=0), at(3, "get")],
    "an unknown removal is undone": [MAYBE_REMOVE, A, at(3, "get"), at(4, "get", "a", 1)],
    "a lease ends early": [LEASE, at(5, "get")],
    "an expired value returns": [LEASE, at(13, "get"), at(14, "get", "b", 2)],
    "expiry uncovers a value": [A, LEASE, at(13, "get", "a", 1)],
    "a history is too long": [A, B, at(3, "put", "c", 3), at(4, "oldest", "a", 1)],
    "a history is too short": [A, B, at(3, "count", count=1)],
}

if __name__ == "__main__":
    for name, calls in (GOOD | BAD).items():
        fault = Checker(calls, per_key=2, tombstone_age=100).find_fault()
        assert ("IMPOSSIBLE" in fault) == (name in BAD), f"{name}\n{fault}"
    print(f"{len(GOOD | BAD)} passed, 0 failed")
