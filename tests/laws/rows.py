"""rows: draws settings from common/wire/settings.txt, so that every pair of rows meets.

A new number, time, switch or choice joins by itself. A new text needs a line in VALUES. If the
server refuses a draw, the new row has a rule that belongs in NEEDS or APART.
"""

import re
from itertools import combinations
from random import Random
from typing import Any

from . import ROOT

Settings = dict[str, Any]  # by "KIND PATH", or by the path alone if the kind is clear
TABLE = (ROOT / "common/wire/settings.txt").read_text()
CLASSES = dict(re.findall(r"^(\w+ \S+) = .*(?:\n .*)*?\n  class (\w+)", TABLE, re.M))
HOUR_MS = 3_600_000
# Time passes in whole days, so nothing is about to end when the test looks at it.
LIFETIMES_MS = [36 * HOUR_MS, 84 * HOUR_MS]
UNITS = {"": 1, "s": 1000, "m": 60_000, "h": HOUR_MS, "d": 24 * HOUR_MS, "y": 8760 * HOUR_MS}
UNITS |= {"KiB": 2**10, "MiB": 2**20, "GiB": 2**30, "EiB": 2**60}

# NAME stands for the stream's name, and RECEIVER for the address of the test's web server.
VALUES: dict[str, list[Any]] = {
    **{f"{kind} description": ["one", "two words"] for kind in ("stream", "group", "exchange")},
    **{f"{kind} labels": ["team=shop", "a=1\nb=2"] for kind in ("stream", "group")},
    "stream replicas": [1],
    "stream record_max_bytes": [300, 5000],
    "stream max_bytes": [700, 3000],
    "stream per_key": [1, 2],
    "stream fence": ["first", "second"],
    "stream subjects": ["NAME.#"],
    "stream dedup.mode": ["optional", "required"],
    "stream gateway": ["kafka.config.segment.bytes=2000000"],
    "group gateway": ['nats.config={"durable_name":"drawn","ack_policy":"explicit"}'],
    "group filter": ["*.eu.*", "*.us.#,*.*.a"],
    "group rate": [500, 2000],
    "group rate_per_ms": [100, 2000],
    "group start.offset": [1],
    "group dlq.stream": ["NAME-letters"],
    "group dlq.max_failed": [1, 2],
    "group push.url": ["http://RECEIVER/NAME"],
    "group push.headers": ["X-Key: secret"],
}
# No user sets these rows. Every stream goes through the step that does, so they meet all others.
# Queues are streams of their own, whose other settings the gateway chooses.
SET_BY = {
    "restore from a file": r"stream (restoring|restored_end|epochs_above|awaits|moved_to)",
    "planned switch": r"stream (copy_of|frozen|mirror\.(from|streams|exclude|max_lag_ms|secret))"
    "|group copied",
    "a topic of its own, in topics.py": r"stream partitions",
    "turning timers on": r"stream timers_of",
    "an AMQP client, in queues.py": r"stream (queue|bindings|transient)|exchange (gateway|bindings)"
    r"|group (queue|dlq\.note|dlq\.ready_below)",
    "push ensure, push rotate": r"group push\.(maker|maker_created_us|secret|old_secret)",
}
# With all of these rows, that one is needed, too.
NEEDS = [
    (["stream refuse_when_full"], "stream max_records"),
    (["stream remove_acked"], "stream retention"),
    (["stream compact_after_ms"], "stream per_key"),
    (["stream tombstone_ms"], "stream per_key"),
    (["stream table", "stream retention"], "stream retention_force"),
    (["stream per_key", "stream retention"], "stream retention_force"),
    (["group start.offset"], "group start.at"),
    (["group start.ts_us"], "group start.at"),
    (["group start.allow_future"], "group start.at"),
    (["group start.at"], "group start.offset"),
    (["group gateway"], "group kept_while_delayed"),
    (["group kept_while_delayed"], "group gateway"),
    (["group rate_per_ms"], "group rate"),
    (["group weights"], "group priorities"),
    (["group dlq.max_failed"], "group dlq.stream"),
    (["group dlq.max_distance"], "group dlq.stream"),
    (["group dlq.max_age_ms"], "group dlq.stream"),
    (["group priorities", "group mode"], "group order"),
    (["group push.format"], "group push.url"),
    (["group push.headers"], "group push.url"),
]
# These never meet. "ROW=VALUE" excludes only one value.
APART = [
    {"stream table", "stream compact_after_ms"},
    {"group mode=keyed", "group dlq.max_distance"},
    {"stream timers", "stream fence"},
    {"group priorities", "group mode=keyed"},
    {"group priorities", "group dlq.max_distance"},
    {"group weights", "group dlq.max_distance"},
]
# These have dice of their own: see uses.JOB_USES.
JOBS = "stream timers", "group priorities", "group weights", "group rate", "group rate_per_ms"
# A request that gives only the first resets the second.
RESETS = {"priorities": "weights", "rate": "rate_per_ms"}


def number(text: str) -> int:
    if found := re.fullmatch(r"(\d+)\^(\d+)", text):
        return int(int(found[1]) ** int(found[2]))
    found = re.fullmatch(r"(\d+)(\w*)", text.replace(",", ""))
    return int(found[1]) * UNITS[found[2]] if found else 2**63


def values_of(row: str, kind: str, *words: str) -> list[Any]:
    """Return values that make a difference in a stream of a dozen records."""
    if row in VALUES:
        return VALUES[row]
    if kind == "bool":
        return [True]
    if kind == "named":
        return list(words[1:])
    if kind not in ("number", "list"):
        raise SystemExit(f"the setting '{row}' needs a line in VALUES or SET_BY of {__file__}")
    wishes = LIFETIMES_MS if row.endswith("_ms") else [3, 8]
    values = [min(max(wish, number(words[0])), number(words[1])) for wish in wishes]
    return [values] if kind == "list" else values


def read_rows() -> dict[str, list[Any]]:
    return {
        row: values_of(row, *words.split())
        for row, words in re.findall(r"^(\w+ \S+) = \d+ (.*)", TABLE, re.M)
        if not any(re.fullmatch(rows, row) for rows in SET_BY.values())
    }


ROWS = read_rows()
JOB_ROWS = {row: ROWS[row] for row in JOBS}
KINDS = {"stream", "group", "exchange"}
assert {row.split()[0] for row in ROWS} == KINDS, "uses.create must learn the new kind of settings"


def with_rows(settings: Settings, dice: Random, *rows: str) -> Settings:
    """Add rows and what they need, unless that is not allowed."""
    more = {row: dice.choice(ROWS[row]) for row in rows} | settings
    for causes, needed in NEEDS:
        if all(cause in more for cause in causes):
            more.setdefault(needed, dice.choice(ROWS[needed]))
    present = {*more, *(f"{row}={value}" for row, value in more.items())}
    return settings if any(pair <= present for pair in APART) else more


def draw(dice: Random, share: float, settings: Settings) -> Settings:
    for row in dice.sample(list(ROWS), int(share * len(ROWS))):
        settings = with_rows(settings, dice, row)
    return settings


def draw_all_pairs(dice: Random, count: int) -> list[Settings]:
    """Return at least so many draws. Most have few settings, because many would mask each other."""
    draws = [draw(dice, dice.choice([0.1, 0.25, 0.4]), {}) for _ in range(count - 4)]
    pairs = [pair for pair in combinations(ROWS, 2) if set(pair) not in APART]
    dice.shuffle(pairs)
    while pairs := [(a, b) for a, b in pairs if not any(a in d and b in d for d in draws)]:
        assert len(draws) < 10 * count, f"these settings cannot meet: {pairs}"
        settings: Settings = {}
        for pair in pairs:
            if len(settings) < 0.7 * len(ROWS):
                settings = with_rows(settings, dice, *pair)
        draws.append(settings)
    draws += [draw(dice, 0.1, {}) for _ in range(count - len(draws))]
    dice.shuffle(draws)
    return draws


def of_kind(kind: str, settings: Settings) -> Settings:
    return {row.split()[1]: value for row, value in settings.items() if row.split()[0] == kind}


def as_text(value: object) -> str:
    """Return a value as adminctl takes and shows it."""
    if isinstance(value, list):
        return ",".join(map(str, value))
    return str(value).lower() if isinstance(value, bool) else str(value)


def nested(settings: Settings) -> Settings:
    """Return the body of an HTTP request."""
    body: Settings = {}
    for path, value in settings.items():
        outer, _, inner = path.rpartition(".")
        (body.setdefault(outer, {}) if outer else body)[inner] = value
    return body
