"""refusals: the errors that a request may get, given what clients see of its stream.

Errors have their native names. A new rule of the server belongs here, with its condition.
"""

from collections.abc import Iterator, Set

from .compare import counted, size_of
from .rows import CLASSES, Settings
from .verdict import Refused
from .views import Record, Spec, View

# How the gateways report the errors of a publish.
ALIASES = {
    "BAD_REQUEST": ("Kafka's error 42", "JetStream's error 10003"),
    "FENCED": ("Kafka's error 42", "JetStream's error 10003"),
    "QUOTA": ("Kafka's error 44", "JetStream's error 10077"),
    "TOO_LARGE": ("Kafka's error 10", "JetStream's error 10054"),
}
NO_MESSAGE, NOT_DELETED = "JetStream's error 10037", "JetStream's error 10057"
RIVALS_IN_A_QUEUE = "JetStream's error 10099", "JetStream's error 10100"
FIELDS_OF_GATEWAYS = "gateway", "partitions", "belongs_to_queue", "kept_while_delayed"
SIZES = {"max_records", "max_bytes"}
FRAMING_BYTES = 150  # at most, of a record in any protocol


def is_among(refusal: Refused, errors: Set[str]) -> bool:
    return any(refusal.error in (error, *ALIASES.get(error, ())) for error in errors)


def is_full(view: View, records: list[Record]) -> bool:
    spec, kept = view.spec, [*counted(view, at_most=True), *records]
    return "refuse_when_full" in spec and (
        0 < spec.number("max_records") < len(kept)
        or 0 < spec.number("max_bytes") < sum(map(size_of, kept))
    )


def of_publish(view: View, records: list[Record], has_fence: bool) -> Iterator[str]:
    spec = view.spec
    if "fence" in spec and not has_fence:
        yield "FENCED"
    if spec["dedup.mode"] == "required" and not all("id" in record for record in records):
        yield "BAD_REQUEST"
    if 0 < spec.number("record_max_bytes") < sum(size_of(r) + FRAMING_BYTES for r in records):
        yield "TOO_LARGE"
    if is_full(view, records):
        yield "QUOTA"


def contradicts_itself(spec: Spec) -> bool:
    has_keys = "table" in spec or "per_key" in spec
    is_queue = spec.get("retention", "limits") != "limits"
    return (
        (has_keys and is_queue and "retention_force" not in spec)
        or ("remove_acked" in spec and not is_queue)
        or ("compact_after_ms" in spec and ("table" in spec or "per_key" not in spec))
        or ("tombstone_ms" in spec and not has_keys)
        or ("dlq.max_distance" in spec and spec["mode"] == "keyed")
        or ("timers" in spec and "fence" in spec)
        or ("weights" in spec and "priorities" not in spec)
        or ("dlq.max_distance" in spec and "priorities" in spec)
    )


def without_effect(spec: Spec) -> set[str]:
    """Return the settings that would do nothing. A request must not introduce them."""
    idle = set()
    if spec.get("retention", "limits") != "limits" and "retention_force" not in spec:
        idle |= {"max_age_ms"} if "refuse_when_full" in spec else {"max_age_ms", *SIZES}
    if not spec.keys() & SIZES:
        idle.add("refuse_when_full")
    if not spec.keys() & {"dlq.stream", "gateway"}:
        idle |= {path for path in spec if path.startswith("dlq.")}
    if spec.get("mode") != "exclusive":
        idle.add("order")
    if spec.get("mode") != "keyed" and not spec.keys() & {"priorities", "push.url"}:
        idle.add("max_waiting")
    if "rate" not in spec:
        idle.add("rate_per_ms")
    return idle & spec.keys()


def of_change(kind: str, old: Spec, change: Settings) -> Iterator[str]:
    """The request allows the loss of data."""
    new = Spec(old).put(change)
    lacks_offset = change.get("start.at") in ("offset", "last_n") and "start.offset" not in change
    idle = without_effect(new)
    if lacks_offset or contradicts_itself(new) or idle - without_effect(old) or idle & {*change}:
        yield "BAD_CONFIG"
    if "start.at" in change:  # a position is given as a whole
        new.put({path: change.get(path, 0) for path in old if path.startswith("start.")})
    for path in {*old, *new}:
        values, rule = {old.get(path, "off"), new.get(path, "off")}, CLASSES.get(f"{kind} {path}")
        if len(values) == 1:
            continue
        if path in FIELDS_OF_GATEWAYS:
            yield from ("IMMUTABLE", "BAD_CONFIG")
        elif rule == "immutable" or (rule == "on_off" and values & {"off", "auto"}):
            yield "IMMUTABLE"  # for dedup.mode, only below level 7
