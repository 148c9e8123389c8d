"""life: a round in which drawn streams are used, go through all maintenance, and grow old."""

import os
from functools import partial

from . import costs, later, maintenance, queues, topics, users, uses
from .compare import EXCEPTIONS
from .rows import LIFETIMES_MS, Settings
from .uses import use_all
from .verdict import Law, eventually, expect, require
from .world import DAY_S, RETURN_S, World

# The settings of one stream that meets every use, whatever the seed.
FIXED = {"stream subjects": "NAME.#", "stream max_bytes": 900_000, "group max_in_flight_member": 5}
DAYS = 4  # that pass between the kinds of maintenance
TURNS = int(os.environ.get("TURNS") or 4)  # of each stream, before each of these events
ONLY = os.environ.get("MAINTENANCE", "").replace("-", " ")  # kinds, with commas between them
assert {*ONLY.split(",")} <= {*maintenance.KINDS, "", "none"}, f"no such maintenance: {ONLY}"


def pass_days(world: World, days: int) -> None:
    with world.checking(Law.GONE, "time passes"):
        world.machine.note(f"# {days * 25} hours pass")
        world.skip(days * (DAY_S + 3600))
    world.judge_all(Law.GONE, "time passes")


def have_expired(world: World, stream: str, groups: set[str]) -> None:
    left = groups & {each["group"] for each in world.node.get(f"streams/{stream}/groups")}
    expect(not left, f"the groups {sorted(left)} do not expire")


def idle_through_maintenance(world: World) -> None:
    """A group expires, although there is maintenance every day."""
    kinds = [k for k in kinds_of(world) if "idle time of groups" not in EXCEPTIONS.get(k, ())]
    kind = world.dice.choice(kinds)

    def pass_a_day() -> None:
        maintenance.perform(world, kind)
        costs.pass_a_day(world)

    with world.checking(Law.MAINTENANCE, kind, "idle"):
        world.node.ensure("streams/idle")
        for name in "used", "unused":
            world.node.ensure(f"streams/idle/groups/{name}", {"inactive_ttl_ms": LIFETIMES_MS[0]})
        world.node.insist("consume", "idle", "-g", "used", "--idle", "100ms")
        eventually(lambda: have_expired(world, "idle", {"used", "unused"}), pass_a_day)


def kinds_of(world: World) -> list[str]:
    return [kind for kind, (_, fits) in maintenance.KINDS.items() if fits(world.setup)]


def begin_jobs(world: World) -> dict[str, int]:
    """Return what `later.begin` does."""
    world.has_jobs = True
    for use in uses.JOB_USES:
        use_all(world, 1, use)
    return later.begin(world)


def raise_the_level(world: World) -> None:
    world.machine.earlier = None
    with world.checking(Law.MAINTENANCE, "cluster upgrade"):
        maintenance.succeed(world.node, "cluster", "upgrade")
    use_all(world, TURNS)
    maintenance.maintain(world, "crash")


def live(world: World, draws: dict[str, Settings]) -> None:
    with world.checking(Law.SUCCESS, "create", "users"):
        users.enrol(world)
    before = costs.measure(world)
    with world.checking(Law.SUCCESS, "create", "packed"):  # most draws rule packed batches out
        uses.create(world, "packed", FIXED | {"stream timers": True})
    use_all(world, 1, uses.produce_with_each_codec)
    for _, use in dict.fromkeys(uses.USES):
        use_all(world, 1, use)
    for name, settings in draws.items():
        with world.checking(Law.SUCCESS, "create", name):
            uses.create(world, name, settings)
    use_all(world, 5, uses.publish)
    use_all(world, 1, uses.wait_for_the_push)
    due = begin_jobs(world)
    sent = queues.begin(world)
    spread = topics.begin(world)
    events = [k for k in kinds_of(world) if not ONLY or k in ONLY.split(",")] + ["day"] * DAYS
    world.dice.shuffle(events)
    for event in events:
        use_all(world, TURNS)
        if event == "lost database" and world.setup.nodes > 1:
            queues.end_idling(world, sent)
        if event == "day":
            pass_days(world, 1)
        else:
            maintenance.maintain(world, event)
            users.judge_after(world, event)
            maintenance.visit_earlier_release(world, partial(users.judge_after, kind="restart"))
        later.judge(world, due, event)
        queues.judge(world, sent, event)
        topics.judge(world, spread, event)
    if world.machine.earlier:
        raise_the_level(world)
        later.judge(world, due, "cluster upgrade")
        queues.judge(world, sent, "cluster upgrade")
    use_all(world, 1, uses.erase_a_key)
    with world.checking(Law.ERASED, "the erasures end"):
        world.skip(900)  # no client has asked the nodes to hurry
        maintenance.succeed(world.node, "erasure", "status", "--wait")
    pass_days(world, 4)
    use_all(world, 1, uses.finish_all_jobs)
    pass_days(world, 10)
    later.judge(world, due, "time passes")
    later.finish(world, due)
    queues.judge(world, sent, "time passes")
    for name, subject in list(world.subjects.items()):
        with world.checking(Law.GONE, "groups are unused", name):
            idle = {*world.idle_groups(subject)} - {"push"}
            is_queue = subject.view.spec["retention"] != "limits"
            if is_queue or "expiry of Kafka's offsets" in subject.excuses:
                idle.discard(f"kafka-{name}")
            eventually(
                lambda: have_expired(world, name, idle),
                lambda: world.skip(4 * DAY_S),
                calm_s=RETURN_S * (world.setup.nodes > 1),
            )
    queues.finish(world, sent)
    with world.checking(Law.GONE, "all streams are deleted", "all"):
        require(world.unsure < max(len(draws), 2), "all streams had requests without an answer")
        for name in sorted(maintenance.own_names(world), key=lambda each: each == queues.RELAY):
            maintenance.delete(world, name)
        costs.wait_for_return(world, before, costs.COUNTS)
