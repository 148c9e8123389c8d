"""past: moments that streams can go back to, and what happens between a moment and a disaster.

A new event is a row of CHANGES or of `events_of`.
"""

import time
from collections.abc import Callable, Set
from copy import deepcopy
from functools import partial

from kafka_batches import CODECS, noise

from . import costs, gateways, life, maintenance, refusals, rows, uses
from .compare import EXCEPTIONS
from .rows import Settings
from .uses import Turn, Use
from .verdict import Law, eventually, expect, require, tolerating
from .views import Record, see
from .world import Subject, World

Moment = dict[str, Subject]
LIMITS = "max_records", "max_bytes", "max_age_ms", "per_key"
# These only grow. So their sizes are never estimates, and their chunks keep shared files alive.
GROWING = "logs", "single"
BATCH = 12


def write_many(turn: Turn) -> None:
    name, dice = turn.view.name, turn.dice
    size = 15_000 if name == "single" else dice.choice([20, 2000])
    pairs = [(turn.key(), noise(dice, size) + "x" * 300) for _ in range(BATCH)]
    records: list[Record] = [{"key": key, "payload": payload} for key, payload in pairs]
    turn.allowed = {*refusals.of_publish(turn.view, records, has_fence=False)}
    send = partial(gateways.kafka_produce, turn.node, name, pairs, dice.choice([*CODECS]))
    for offset, record in enumerate(records, uses.with_room(turn, send)):
        uses.stored(turn, record, offset)


def remove_most(turn: Turn) -> None:
    """The oldest record stays, so files and objects get holes."""
    name, records = turn.view.name, turn.view.records
    offsets = [*records]
    for first in range(1, len(offsets), 8):
        gone = offsets[first : first + 7]
        turn.node.http("DELETE", f"streams/{name}/records?offsets={gone[0]}-{gone[-1]}")
        for at in gone:
            del records[at]


def raise_limits(turn: Turn) -> None:
    spec = turn.view.spec
    if change := {path: 50 if path == "per_key" else 0 for path in LIMITS if path in spec}:
        words = [f"{path}={value}" for path, value in change.items()]
        turn.node.adminctl("stream", "set", turn.view.name, *words, "--allow-data-loss")
        spec.put(change)


# None of them changes what the catalogue has of a group.
CHANGES: list[Use] = [
    write_many,
    remove_most,
    raise_limits,
    uses.publish,
    uses.delete_a_key,
    uses.remove_records,
    uses.set_a_field_of_the_stream,
    uses.work_over_http,
    uses.seek,
]
# What always happens to these streams first.
FATES: dict[str, list[Use]] = {"thinned": [remove_most], "limited": [raise_limits, write_many]}


def use_each(world: World, choose: Callable[[Subject], list[Use]]) -> None:
    for name, subject in list(world.subjects.items()):
        chosen: list[Use] = [write_many] if name in GROWING else choose(subject)
        for use in chosen:
            if name in world.subjects and not name.endswith("-letters"):
                uses.take_turn(world, subject, Law.SUCCESS, use)
    uses.use_all(world, 0)


def write(world: World) -> None:
    use_each(world, lambda _: [write_many, uses.publish, uses.work_over_http])


def write_last(world: World) -> None:
    """These changes reach the store by themselves, so they are only in its shared objects."""

    def check() -> None:
        count = sum(node.metrics()["store_pending_streams"] for node in world.nodes)
        expect(not count, f"{count} streams have changes that are not uploaded")

    write(world)
    world.machine.remark("the changes are uploaded in the background")
    eventually(check)


def add_stream(world: World, name: str, settings: Settings) -> None:
    world.node.ensure(f"streams/{name}", rows.nested(settings))
    world.node.ensure(f"streams/{name}/groups/plain")
    world.watch(name)


def begin(world: World, draws: dict[str, Settings]) -> None:
    limit = world.dice.choice(LIMITS)
    add_stream(world, "logs", {})
    add_stream(world, "thinned", {"dedup.mode": "optional"})
    add_stream(world, "limited", {limit: max(rows.ROWS[f"stream {limit}"])})
    add_stream(world, "table", {"table": True})
    for name, settings in draws.items():
        with world.checking(Law.SUCCESS, "create", name):
            uses.create(world, name, {r: v for r, v in settings.items() if r != "stream replicas"})
    for _ in range(2):
        write(world)
        if world.setup.has_store:
            maintenance.ship(world)


def undergo(world: World, kind: str) -> None:
    maintenance.perform(world, kind)
    maintenance.judge_after(world, kind)
    maintenance.visit_earlier_release(world)


def let_files_rest(world: World) -> None:
    """Give work in the background a chance. Nothing is asserted about it."""
    folders = [node.disk / "logd/chunks" for node in world.nodes]
    folders += [world.store / "s"] * world.setup.has_store
    before = None
    for _ in range(30):
        if before == (before := [sorted(costs.below(folder)) for folder in folders]):
            return
        time.sleep(1)


def age(world: World) -> None:
    """Within these days, the store replaces or deletes the objects of removed records."""
    for _ in range(4):
        life.pass_days(world, 1)
        if world.setup.has_store:
            maintenance.ship(world)
            let_files_rest(world)


def create_a_stream(world: World) -> None:
    add_stream(world, name := f"new{world.dice.getrandbits(16)}", {})
    uses.take_turn(world, world.subjects[name], Law.SUCCESS, write_many)


def delete_a_stream(world: World) -> None:
    name, is_for_good = world.dice.choice(["table", "logs"]), world.dice.random() < 0.5
    if world.subjects.pop(name, None):
        world.deleted.add(name)
        with tolerating("NOT_FOUND"):
            world.node.insist("stream", "delete", name, "--yes", name, *["--now"] * is_for_good)


def use_in_any_way(world: World) -> None:
    use_each(world, lambda subject: [use for _, use in subject.dice.sample(uses.USES, 3)])


def events_of(world: World) -> dict[str, tuple[float, Callable[[World], None]]]:
    """Return each event with its probability."""
    return {
        "sealing": (0.8, partial(undergo, kind="sealing")),
        "restart": (0.2, partial(undergo, kind="restart")),
        "eviction": (0.2 * world.setup.has_store, partial(undergo, kind="eviction")),
        "days": (0.7 if world.setup.has_store else 0.3, age),
        "creation": (0.4, create_a_stream),
        "deletion": (0.3, delete_a_stream),
        "any use": (0.5, use_in_any_way),
    }


def go_by(world: World, but: Set[str] = frozenset()) -> None:
    """All streams change, and drawn events follow."""
    use_each(world, lambda s: FATES.get(s.name, []) + s.dice.sample(CHANGES, s.dice.randrange(4)))
    events = events_of(world)
    for name in world.dice.sample([*events], len(events)):
        chance, happen = events[name]
        if world.dice.random() < chance and name not in but:
            happen(world)


def note_moment(world: World) -> Moment:
    """Return the present, which all replicas have by then."""
    if len(world.nodes) > 1:
        maintenance.verify(world)
    return deepcopy(world.subjects)


def with_present_settings(world: World, moment: Moment) -> Moment:
    for name in moment.keys() & world.subjects.keys():
        then, now = moment[name], world.subjects[name]
        if then.view.spec != now.view.spec:
            then.view.spec, then.ids = deepcopy(now.view.spec), {}
    return moment


def go_back(world: World, moment: Moment) -> None:
    """The streams are as they were then, and have forgotten the IDs of later records."""
    given_up, known = world.subjects, world.subjects.keys() | world.deleted
    world.subjects = {name: deepcopy(moment[name]) for name in moment if name in known}
    world.deleted.clear()
    for then in world.subjects.values():
        then.dice.seed(world.dice.random())  # or the same offsets would get the same records
    maintenance.judge_after(world, "repair")
    for name in given_up.keys() & world.subjects.keys():
        with world.checking(Law.SUCCESS, "repair", name):
            for tag, record in given_up[name].ids.items():
                if record["offset"] >= moment[name].view.next_offset:
                    found = maintenance.offset_of_id(world, name, tag)
                    require(not found, f"the ID of the discarded record {found} is still known")


def stay_or_go_back(world: World, moment: Moment) -> None:
    """The store has the present. A stream may go back only as a whole, and if it has not grown."""
    kind, back = "repair from the store", world.deleted & {*maintenance.names(world)}
    require(not back, f"the deleted streams {sorted(back)} are back")
    for name in moment.keys() & world.subjects.keys():
        then, now = deepcopy(moment[name]), world.subjects[name]
        with world.checking(Law.MAINTENANCE, kind, name):
            seen = eventually(partial(see, world.node, name))
            is_now, is_then = (not world.changes(s, seen, EXCEPTIONS[kind]) for s in (now, then))
            if is_then and not is_now and then.view.next_offset == now.view.next_offset:
                world.subjects[name], then.dice = then, now.dice
    maintenance.judge_after(world, kind)
