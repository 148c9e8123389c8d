"""compare: the difference between two views that neither a setting nor the manual explains.

Daemons remove in the background. So each rule has two sides: what may be gone, which is checked at
once, and what must be gone, for which the test waits. It never predicts the moment.
"""

import re
from collections.abc import Iterator, Set

from . import ROOT
from .rows import HOUR_MS
from .views import Group, Job, Record, View

SLACK_MS = 2 * HOUR_MS  # elections lose time, and limits are checked late


def read_exceptions() -> dict[str, set[str]]:
    """Return what each kind of maintenance may change, from the table in the manual."""
    page = (ROOT / "docs/reference/guarantees-details.md").read_text()
    section = page.split("\n## Maintenance\n")[1].split("\n## ")[0]
    exceptions: dict[str, set[str]] = {}
    for what, kinds in re.findall(r"^\| (.*?) \| (.*?) \|", section, re.M)[2:]:
        for kind in kinds.split(", "):
            exceptions.setdefault(kind, set()).update(what.split(", "))
    return exceptions


EXCEPTIONS = read_exceptions()


def size_of(record: Record) -> int:
    headers = sum(len(each["name"] + each["value"]) for each in record.get("headers", []))
    return len(record["key"] + record["payload"]) + headers


def has_limits(view: View) -> bool:
    return view.spec["retention"] == "limits" or "retention_force" in view.spec


def is_history(view: View, tombstone: Record) -> bool:
    """Return whether a tombstone never expires, and leaves its key's earlier values."""
    spec = view.spec
    age_ms = tombstone.get("ttl_ms", spec.number("tombstone_ms") or spec.number("max_age_ms"))
    return not age_ms and spec.number("per_key") != 1 and not tombstone.get("replaces")


def counted(view: View, at_most: bool = False) -> list[Record]:
    """Return the records that use up the limits. A tombstone that is history counts if a value was
    before it, and with `at_most` also if that value may have gone since."""
    if "table" not in view.spec:
        return [*view.records.values()]
    deleted: dict[str, int] = {}
    newest: dict[str, int] = {}
    for at, record in sorted(view.records.items()):
        key = record["key"]
        follows_value = at_most or newest.get(key) != deleted.get(key)
        if record.get("is_null") and not (follows_value and is_history(view, record)):
            deleted[key] = at
        newest[key] = at
    return [r for at, r in view.records.items() if at > deleted.get(r["key"], 0)]


def is_older(record: Record, age_ms: int, now_ms: float) -> bool:
    return age_ms != 0 and "ts_us" in record and record["ts_us"] / 1000 + age_ms < now_ms


def has_expired(view: View, record: Record, now_ms: float) -> bool:
    age_ms = view.spec.number("max_age_ms") * has_limits(view)
    if "table" not in view.spec:  # a former table keeps its records like any other stream
        return is_older(record, age_ms, now_ms)
    if record.get("is_null"):
        age_ms = view.spec.number("tombstone_ms") or age_ms
    return is_older(record, record.get("ttl_ms", age_ms), now_ms)


def later_of_key(view: View, record: Record) -> list[Record]:
    return [
        r for at, r in view.records.items() if at > record["offset"] and r["key"] == record["key"]
    ]


def is_displaced(view: View, record: Record) -> bool:
    later = later_of_key(view, record)
    return 0 < view.spec.number("per_key") <= len(later) or any(r.get("replaces") for r in later)


def may_go(view: View, record: Record, now_ms: float) -> bool:
    spec, offset = view.spec, record["offset"]
    for each in record, *later_of_key(view, record):
        ages = spec.number("tombstone_ms"), spec.number("max_age_ms")
        if each.get("is_null") and any(is_older(each, age, now_ms) for age in ages):
            return True
    delay_ms = spec.number("compact_after_ms")
    if is_displaced(view, record) and (not delay_ms or is_older(record, delay_ms, now_ms)):
        return True
    rivals = counted(view, at_most=True)
    rest = (
        [r for r in rivals if r["offset"] >= offset] if record in rivals else view.records.values()
    )
    is_beyond = 0 < spec.number("max_records") < len(rest)
    is_beyond |= 0 < spec.number("max_bytes") < sum(map(size_of, rest))
    is_held = any(offset in g.jobs and not g.is_push and not g.buries for g in view.groups.values())
    return (
        has_expired(view, record, now_ms)
        or (is_beyond and has_limits(view))
        or (spec["retention"] != "limits" and not is_held)
    )


def overdue(view: View, now_ms: float, expires_in_blocks: bool) -> Iterator[str]:
    """Yield the settings that have not taken effect."""
    spec, records = view.spec, counted(view)
    if has_limits(view) and "refuse_when_full" not in spec:
        if 0 < spec.number("max_records") < len(records):
            yield f"max_records is {spec['max_records']}, but {len(records)} records stay"
        size = min(view.size, sum(map(size_of, records)))  # compressed, or only an estimate
        if 0 < 1.03 * spec.number("max_bytes") < size and len(view.records) == len(records) > 1:
            yield f"max_bytes is {spec['max_bytes']}, but {view.size} bytes stay"
    groups = view.groups.values()
    for offset, record in view.records.items():
        # The newest record of a block decides, even if it was removed.
        last = (
            {"ts_us": view.last_ms * 1000} if expires_in_blocks and "table" not in spec else record
        )
        if has_expired(view, last, now_ms - SLACK_MS):
            yield f"a record has expired, but stays: {record}"
        if "table" in spec and is_displaced(view, record):
            yield f"a record is displaced, but stays: {record}"
        is_done = all(g.floor >= offset for g in groups) and any(g.wants(record) for g in groups)
        if is_done and spec["retention"] != "limits" and offset == min(view.records):
            yield f"all groups have finished a record, but it stays: {record}"


def changed_settings(old: dict[str, str], new: dict[str, str], free: Set[str]) -> Iterator[str]:
    for path in sorted({*old, *new} - free):
        if old.get(path) != new.get(path):
            yield f"{path} is {new.get(path)!r} instead of {old.get(path)!r}"


def changed_job(old: Job, new: Job, now_ms: float, free: Set[str]) -> Iterator[str]:
    if old.failed not in (None, new.failed) and "failure counts" not in free:
        yield f"has failed {new.failed} times instead of {old.failed}"
    if old.due_ms is not None and "delays" not in free:
        was, left = (max((job.due_ms or 0) - now_ms, 0) for job in (old, new))
        if was - left > SLACK_MS or (left - was > SLACK_MS and "end of delays" not in free):
            yield f"is due in {left / HOUR_MS:.0f} h instead of {was / HOUR_MS:.0f} h"


def changed_group(
    old: Group, new: Group, kept: Set[int], now_ms: float, free: Set[str]
) -> Iterator[str]:
    yield from changed_settings(old.spec, new.spec, free)
    if old.is_push or "positions" in free:
        return
    if old.is_paused != new.is_paused and (
        old.is_paused or "dlq.breaker_ratio_percent" not in old.spec
    ):
        yield "is paused" if new.is_paused else "is no longer paused"
    buried = new.dead - old.dead if old.buries else set()
    if old.dead | buried != new.dead and "list of dead letters" not in free:
        yield f"has the dead letters {sorted(new.dead)} instead of {sorted(old.dead)}"
    for offset in sorted(kept - buried):
        was, job = old.jobs.get(offset), new.jobs.get(offset)
        if was and job:
            yield from (f"message {offset} {how}" for how in changed_job(was, job, now_ms, free))
        elif was and old.passes_over and offset > new.floor:
            new.jobs[offset] = was  # see finish_all_jobs
        elif was:
            yield f"has lost message {offset}"
        elif job and (offset <= old.floor or "acknowledgements above the floor" not in free):
            yield f"has the finished message {offset} again"


def changes(old: View, new: View, now_ms: float, free: Set[str]) -> Iterator[str]:
    """`free` names what may change: settings, or words of the manual's table."""
    if old.stream_id != new.stream_id and "stream ID" not in free:
        yield "the stream has another ID"
    yield from changed_settings(old.spec, new.spec, free)
    if old.timers != new.timers and "timers" in old.spec:
        yield f"the timers are {new.timers} instead of {old.timers}"
    expired = {r["key"] for r in old.records.values() if has_expired(old, r, now_ms)}
    expired = expired if "table" in old.spec else set()  # these get tombstones
    may_grow = expired or "new records" in free
    if new.next_offset < old.next_offset or (new.next_offset > old.next_offset and not may_grow):
        yield f"the next offset is {new.next_offset} instead of {old.next_offset}"
    for offset, record in new.records.items():
        if was := old.records.get(offset):
            if record != (was if "ts_us" in was else record | was):  # a step knows only a part
                yield f"a record is {record} instead of {was}"
        elif offset < old.next_offset:
            yield f"a removed record is back: {record}"
        elif "new records" not in free and not (record.get("is_null") and record["key"] in expired):
            yield f"nobody has published {record}"
    kept = old.records.keys() & new.records.keys()
    for name in sorted({*old.groups, *new.groups}):
        if name in old.groups and name in new.groups:
            found = changed_group(old.groups[name], new.groups[name], kept, now_ms, free)
            yield from (f"group {name}: {how}" for how in found)
        elif f"group {name}" not in free:
            yield f"group {name} has {'appeared' if name in new.groups else 'vanished'}"
    staying = {name: group for name, group in old.groups.items() if f"group {name}" not in free}
    both = View(old.name, "", old.spec, 0, 0, old.records | new.records, staying)
    for offset, record in old.records.items():
        if (
            offset not in kept
            and f"record {offset}" not in free
            and not may_go(both, record, now_ms)
        ):
            yield f"a record is lost: {record}"
