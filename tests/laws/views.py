"""views: what clients see of a stream. To cover a new feature, add it here and to `compare`."""

import re
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from .nodes import Node
from .rows import as_text
from .verdict import NotYet, Refused, expect

Record = dict[str, Any]  # as in JSON Lines


class Spec(dict[str, str]):
    """Settings as text. What is 0, false or empty is left out."""

    def put(self, settings: dict[str, Any]) -> "Spec":
        for path, value in settings.items():
            lines = as_text(value).splitlines()
            if path == "labels":  # JSON repeats the gateways' fields there
                lines = [line for line in lines if not line.startswith(("kafka.", "nats."))]
            self[path] = "\n".join(sorted(lines))
            if self[path] in ("", "0", "false"):
                del self[path]
        return self

    def number(self, path: str) -> int:
        return int(self.get(path, 0))


@dataclass
class Job:
    """A message that its group has not finished. None: a step does not know the new value."""

    failed: int | None = 0
    due_ms: float | None = 0


@dataclass
class Group:
    spec: Spec
    is_paused: bool
    floor: int
    jobs: dict[int, Job]
    dead: set[int]

    def wants(self, record: Record) -> bool:
        matchers = self.spec.get("filter", "#").replace(".", r"\.").replace("*", "[^.]*")
        return bool(
            re.fullmatch(matchers.replace("#", ".*").replace(",", "|"), record.get("key", ""))
        )

    @property
    def is_push(self) -> bool:
        return "push.url" in self.spec

    @property
    def is_strict(self) -> bool:
        return self.spec["mode"] == "exclusive" and self.spec["order"] == "strict"

    @property
    def passes_over(self) -> bool:
        """May messages wait that no list shows?"""
        return self.spec["mode"] == "keyed" or "priorities" in self.spec

    @property
    def buries(self) -> bool:
        """Can messages become dead letters without a consumer's word?"""
        return "dlq.stream" in self.spec and bool(
            {"dlq.max_age_ms", "dlq.max_distance"} & {*self.spec}
        )


@dataclass
class View:
    name: str
    stream_id: str
    spec: Spec
    next_offset: int
    size: int
    records: dict[int, Record]
    groups: dict[str, Group] = field(default_factory=dict)
    last_ms: float = 0  # when the newest record was stored
    timers: dict[str, tuple[int, str]] = field(default_factory=dict)  # each one's due_us and key

    def add(self, record: Record) -> None:
        self.records[self.next_offset] = record | {"offset": self.next_offset}
        for group in self.groups.values():
            if group.wants(record):
                group.jobs[self.next_offset] = Job()
        self.next_offset += 1

    def values(self) -> dict[str, int]:
        """Return the offset of each key's value."""
        last = {record["key"]: offset for offset, record in self.records.items()}
        return {key: at for key, at in last.items() if not self.records[at].get("is_null")}


def see_group(node: Node, view: View, name: str) -> Group:
    path = f"streams/{view.name}/groups/{name}"
    info = node.get(path)
    group = Group(Spec().put(info["spec"]), info["is_paused"], info["floor"], {}, set())
    if group.is_push:
        return group
    expect(not info["in_flight"] and not info["dying"], f"{path} does not come to rest: {info}")
    jobs = {offset: Job() for offset in view.records if offset >= info["next_offset"]}
    for each in node.get(f"{path}/pending")["ranges"]:
        for offset in range(each["first"], each["last"] + 1):
            jobs[offset] = Job(each.get("failed", 0), each.get("due_us", 0) / 1000)
    group.jobs = {
        at: jobs[at] for at, each in view.records.items() if at in jobs and group.wants(each)
    }
    if info["dead"]:
        group.dead = {item["offset"] for item in node.get(f"{path}/dead-letters")["items"]}
    again, counts = node.get(path), ("floor", "next_offset", "in_flight", "dead", "dying")
    expect(all(again[each] == info[each] for each in counts), f"{path} does not come to rest")
    return group


def see_timers(node: Node, path: str) -> dict[str, tuple[int, str]]:
    page = node.get(f"{path}/timers")
    items = page["items"]
    while "next" in page:
        page = node.get(f"{path}/timers?after={page['next']}")
        items += page["items"]
    expect(page["state"]["waiting"] == len(items), f"{path} counts {page['state']}: {items}")
    return {item["name"]: (item["due_us"], item["key"]) for item in items}


def see(node: Node, name: str) -> View:
    """Raises NotYet if the stream has changed meanwhile."""
    path = f"streams/{name}"
    info = node.get(path)
    spec = Spec().put(info["spec"])
    try:
        expect(info.get("next_offset"), f"{path} has no leader")
        records = {record["offset"]: record for record in node.get(f"{path}/records")}
        view = View(name, info["stream_id"], spec, info["next_offset"], info["bytes"], records)
        if records:
            view.last_ms = datetime.fromisoformat(info["last_record"]).timestamp() * 1000
        for each in node.get(f"{path}/groups"):
            view.groups[each["group"]] = see_group(node, view, each["group"])
        if "timers" in spec:
            view.timers = see_timers(node, path)
        again = node.get(f"{path}/records")
    except Refused as refusal:  # a group or a record has just expired
        raise NotYet(refusal) from None
    expect(again == [*records.values()], f"{path} does not come to rest")
    expect(max(records, default=0) < view.next_offset, f"{path} has records beyond its end")
    expect(info["records"] == len(records), f"{info['records']} records are counted: {[*records]}")
    return view
