"""interfaces: an operation has the same effect or the same refusal through every interface.

Each interface gets a stream of its own, in the same state. A new rule of the server belongs in
TRIALS, with the outcome that the manual promises.
"""

from dataclasses import dataclass, field
from functools import partial

from .callers import Caller, Fields, all_callers
from .nodes import Node
from .verdict import Law, Refused, eventually, expect, require
from .world import World

Facts = set[str]
PAYLOADS = ["a", "b", "c"]  # each is also its record's key and ID
# The options of each kind of stream. All have the group `work`, in version 2. In a topic, each
# partition has one of the records.
KINDS: dict[str, list[str]] = {
    "stream": [],
    "topic": ["--partitions=3"],
    "queue": ["--retention=acked"],
}


@dataclass
class Trial:
    kind: str
    op: str
    fields: Fields
    refusal: str = ""
    gets: list[str] = field(default_factory=list)
    changes: int = 0  # so many partitions


def group(name: str, **more: object) -> Fields:
    return {"group": name} | more


def record(payload: str, key: str, identifier: str = "") -> Fields:
    message = {"payload": payload, "key": key} | ({"id": identifier} if identifier else {})
    return {"message": message}


LATER = record("d", "d") | {"when": {"after_ms": 1}}
LARGER = {"version": 2, "record_max_bytes": 9000}
TRIALS = {
    # Settings take effect, or are refused.
    "raise": Trial("stream", "ensure_stream", LARGER, changes=1),
    "limit": Trial("stream", "ensure_stream", {"version": 2, "max_records": 1}, "DIFFERS"),
    "idle_limit": Trial("queue", "ensure_stream", {"version": 2, "max_records": 9}, "BAD_CONFIG"),
    "stale": Trial("stream", "ensure_group", group("work", ack_wait_ms=7000), "VERSION_CONFLICT"),
    "no_target": Trial("stream", "ensure_group", group("new", dlq_max_failed=3), "BAD_CONFIG"),
    "nats_filter": Trial("stream", "ensure_group", group("new", filter="eu.>"), "BAD_CONFIG"),
    "nats_read": Trial("stream", "read", {"filter": "eu.>", "count": 1}, "BAD_REQUEST"),
    "no_timers": Trial("stream", "schedule", LATER, "BAD_CONFIG"),
    # Message IDs count by default.
    "repeat": Trial("stream", "publish", record("a", "a", "a")),
    "other_payload": Trial("stream", "publish", record("d", "a", "a"), "DUPLICATE_MISMATCH"),
    "other_key": Trial("stream", "publish", record("a", "d", "a"), "DUPLICATE_MISMATCH"),
    # A queue loses no job unasked.
    "look": Trial("queue", "consume", group("look", start={"last": 1}, count=1), "", ["c"], 1),
    "skip": Trial("queue", "seek", group("work", start="latest"), "DIFFERS"),
    "seek": Trial("stream", "seek", group("work", start="latest"), changes=1),
    "delete_group": Trial("stream", "delete_group", group("work"), changes=1),
    "purge": Trial("stream", "purge", {"keep": 0}, changes=1),
    # A topic's name means the whole topic.
    "all_settings": Trial("topic", "ensure_stream", LARGER, changes=3),
    "all_groups": Trial("topic", "ensure_group", group("new", ack_wait_ms=7000), changes=3),
    "by_key": Trial("topic", "publish", record("d", "customer-1"), changes=1),
    "get": Trial("topic", "get", {"key": "c"}, gets=["c"]),
    "read": Trial("topic", "read", {"count": 3}, gets=PAYLOADS),
    "work": Trial("topic", "consume", group("work", count=3), gets=PAYLOADS, changes=3),
    "from_offset": Trial("topic", "read", {"start": {"offset": 1}, "count": 1}, "BAD_REQUEST"),
    "at_offset": Trial("topic", "publish", record("d", "a") | {"expect_offset": 2}, "BAD_REQUEST"),
    "to_offset": Trial("topic", "seek", group("work", start={"offset": 2}), "BAD_REQUEST"),
    "purge_all": Trial("topic", "purge", {"keep": 0}, "BAD_REQUEST"),
    "delete_groups": Trial("topic", "delete_group", group("work"), "BAD_REQUEST"),
    "delete_all": Trial("topic", "delete_stream", {}, "BAD_REQUEST"),
}
# adminctl refuses some commands before it asks the server.
LOCAL_REFUSALS = {"USAGE": "BAD_REQUEST"}


def prepare(node: Node, kind: str, name: str) -> list[str]:
    """Return the names of the partitions."""
    node.insist("stream", "ensure", name, *KINDS[kind])
    node.ensure(f"streams/{name}/groups/work?version=2")
    partitions = [f"{name}._p{at}" for at in range(3)] if kind == "topic" else [name]
    for at, text in enumerate(PAYLOADS):
        path = f"streams/{partitions[at % len(partitions)]}/records"
        node.http("POST", path, text, Railgun_Key=text, Idempotency_Key=text)
    return partitions


def facts_of(node: Node, partition: str) -> Facts:
    """Return the settings, records and groups of a partition. Only HTTP stores a group's start."""
    path = f"streams/{partition}"
    facts = {f"{name}: {value}" for name, value in node.get(path)["spec"].items()}
    facts |= {f"record {each['offset']}: {each['payload']}" for each in node.get(f"{path}/records")}
    for name in (each["group"] for each in node.get(f"{path}/groups")):
        found = node.get(f"{path}/groups/{name}")
        values = found["spec"] | {"floor": found["floor"]}
        facts |= {f"{name}: {k}: {v}" for k, v in values.items() if not k.startswith("start.")}
    return facts


def attempt(caller: Caller, trial: Trial, stream: str) -> tuple[str, list[str]]:
    """Return the refusal, and the payloads that the caller has got."""
    try:
        return "", sorted(caller.call(trial.op, trial.fields | {"stream": stream}))
    except Refused as refusal:
        if LOCAL_REFUSALS.get(refusal.error, refusal.error) != trial.refusal:
            raise
        return trial.refusal, []


def effects_on(node: Node, before: dict[str, Facts], wanted: int) -> list[Facts]:
    """Return what differs in each partition, once so many partitions have changed."""
    effects = [facts ^ facts_of(node, partition) for partition, facts in before.items()]
    expect(sum(map(bool, effects)) == wanted, f"not {wanted} partitions have changed: {effects}")
    return effects


def compare_trial(world: World, callers: list[Caller], title: str, trial: Trial) -> None:
    node, first = world.node, None
    for caller in [each for each in callers if each.offers(trial.op)]:
        name = f"{title}.{caller.name}"
        with world.checking(Law.ALIKE, trial.op, name):
            before = {each: facts_of(node, each) for each in prepare(node, trial.kind, name)}
            outcome = attempt(caller, trial, name)
            require(outcome == (trial.refusal, trial.gets), f"the outcome is {outcome}")
            effects = eventually(partial(effects_on, node, before, trial.changes))
            first = first or effects
            require(effects == first, f"the effects are {effects}, but first they were {first}")


def compare(world: World) -> None:
    with all_callers(world.node) as callers:
        for title, trial in TRIALS.items():
            compare_trial(world, callers, title, trial)
