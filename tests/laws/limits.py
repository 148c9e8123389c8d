"""limits: at a limit of the server, nothing is dropped, and work goes on to free space (law 7).

A new limit is a row of LIMITS. Each function reaches its limit, and returns how to lift it.
"""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

from . import maintenance, routes
from .costs import MIB, takes_records
from .gateways import amqp
from .ledger import Ledger, give_chance
from .nodes import DISK_BYTES
from .verdict import Law, NotYet, Refused, eventually, expect, tolerating
from .world import World

Lift = Callable[[], None]
KEYS = "RAILGUN_LOGD_MEMORY_KEYS"
UNUSABLE_BYTES = 16 * MIB  # `journal.disk_free`
LARGE_BYTES = 50_000
MEASURE_S = 11  # until the usage of a quota is known


def add_probe(world: World) -> None:
    """The stream `other` shows whether publishes are refused."""
    world.node.insist("stream", "ensure", "other", "--max-records", 1)


def is_refused(world: World) -> bool:
    try:
        takes_records(world, False)
    except NotYet:
        return False
    return True


def wait_until(world: World, takes: bool) -> None:
    eventually(partial(takes_records, world, takes), lambda: world.machine.skip(MEASURE_S))


def shrink_disks(world: World, free_bytes: int) -> Lift:
    nodes = world.nodes
    world.machine.remark(f"each disk has {free_bytes // MIB} MiB left")
    for node in nodes:
        node.leave_free(free_bytes)

    def lift() -> None:
        world.machine.remark("the disks get room")
        for node in nodes:
            node.mount(f"remount,size={DISK_BYTES}")

    return lift


def set_quota(world: World, option: str, value: object) -> Lift:
    world.node.insist("quota", "set", "default", option, value)
    return lambda: maintenance.succeed(world.node, "quota", "set", "default", option, 0)


def fill_ballast(world: World) -> None:
    def attempt() -> None:
        with amqp(world.node) as channel:
            channel.queue_declare("ballast", durable=True)
            for _ in range(40):
                channel.basic_publish("", "ballast", maintenance.noise(LARGE_BYTES))

    world.machine.remark("the queue ballast gets 2 MB")
    eventually(attempt)


def delete_ballast(world: World) -> None:
    def attempt() -> None:
        with amqp(world.node) as channel:
            channel.queue_delete("ballast")

    world.machine.remark("a client deletes the queue ballast")
    eventually(attempt)


def full_disk(world: World) -> Lift:
    """Another program fills it, or a stream does. With a store, logd would make room for that."""
    by_stream = world.dice.random() < 0.5 and not world.setup.has_store

    def fill() -> None:
        if by_stream:
            with tolerating("STORAGE_FULL"):
                lines = [maintenance.noise(LARGE_BYTES) for _ in range(20)]
                world.node.run("pub", "logs", stdin="\n".join(lines))
        else:
            shrink_disks(world, UNUSABLE_BYTES // 2)  # again, if logd has released files
            give_chance(partial(is_refused, world))
        if not world.setup.has_store:
            takes_records(world, False)

    world.node.ensure("streams/logs")
    lift = shrink_disks(world, UNUSABLE_BYTES + 4 * MIB)
    eventually(fill)
    return lift


def quota_of_bytes(world: World) -> Lift:
    fill_ballast(world)
    lift = set_quota(world, "--bytes", "1M")
    wait_until(world, False)
    return lift


def deleted_queue_at_quota(world: World) -> Lift:
    """A client that deletes a queue has no other way to free its bytes."""
    quota_of_bytes(world)
    return partial(delete_ballast, world)


def quota_of_streams(world: World) -> Lift:
    """A drawn few are left, so a queue may get its stream, but no relay or table of timers."""
    most = len(world.node.get("streams")) + world.dice.randrange(4)
    return set_quota(world, "--streams", most)


def memory_of_keys(world: World) -> Lift:
    """Tables take all of it, on as many nodes as lead one."""
    tables = [f"keys{number}" for number in range(len(world.nodes))]

    def fill(table: str) -> None:
        first = world.node.get(f"streams/{table}")["records"]
        for step in 2000, 100, 5:
            try:
                while first < 100_000:
                    text = "".join(f"{key}:v\n" for key in range(first, first + step))
                    world.node.run("pub", table, "-K", ":", stdin=text)
                    first += step
            except Refused as refusal:
                if refusal.error != "QUOTA":
                    raise
        expect(first < 100_000, "memory.keys has no effect")

    def lift() -> None:
        for table in tables:
            maintenance.delete(world, table)

    world.machine.env[KEYS] = "1M"
    maintenance.restart(world)
    for table in tables:
        world.node.insist("stream", "ensure", table, "--table")
        eventually(partial(fill, table))
    return lift


LIMITS: dict[str, Callable[[World], Lift]] = {
    "disk": full_disk,
    "bytes": quota_of_bytes,
    "deleted": deleted_queue_at_quota,
    "streams": quota_of_streams,
    "keys": memory_of_keys,
}


# --- what may happen while programs wait ---


def stop_in_order(ledger: Ledger) -> None:
    world = ledger.world
    nodes = world.dice.sample(world.nodes, world.dice.choice([1, len(world.nodes)]))
    world.machine.remark(f"the nodes {[node.number for node in nodes]} restart")
    with ThreadPoolExecutor(len(nodes)) as pool:
        stops = [pool.submit(node.run, "down") for node in nodes]
        give_chance(lambda: all(stop.done() for stop in stops), 1)
        if not all(stop.done() for stop in stops):
            ledger.skip(21)  # a gateway waits 20 s for its publishes
        for stop in stops:
            with suppress(Refused, NotYet):  # it reports publishes that were not accepted
                stop.result()
    for node in nodes:
        node.up()


def crash(ledger: Ledger) -> None:
    world = ledger.world
    nodes = world.dice.sample(world.nodes, world.dice.choice([1, len(world.nodes)]))
    world.machine.remark(f"the nodes {[node.number for node in nodes]} crash")
    for node in nodes:
        node.kill()
    for node in nodes:
        node.up()


def wait_long(ledger: Ledger) -> None:
    ledger.skip(routes.DELAY_S + 60)
    ledger.let_run()


EVENTS = [stop_in_order, crash, wait_long]


def meet(limit: str, world: World) -> None:
    """Programs meet the limit. When it is lifted, all that was accepted arrives."""
    with world.checking(Law.KEPT, f"limit: {limit}"):
        ledger = Ledger(world)
        add_probe(world)
        ledger.add_some(*[0, 2] if limit == "streams" else [6, 12, 12])
        if limit != "streams":
            ledger.add([routes.Worked, routes.Worked, routes.Delayed, routes.Delayed])
        ledger.send(30)
        if world.dice.random() < 0.3:
            ledger.work()
            ledger.wait_for_programs()
        lift = LIMITS[limit](world)
        ledger.add_some(*[6, 12] if limit == "streams" else [0, 2], may_fail=True)
        for event in world.dice.sample(EVENTS, world.dice.randint(1, 2)):
            ledger.offer()
            ledger.work()
            ledger.let_run()
            event(ledger)
        lift()
        ledger.demand_all()
        wait_until(world, True)
        ledger.send(2)
        ledger.demand_all()
        world.wait_until_healthy()


def drain(limit: str, world: World) -> None:
    """The messages of some routes reach the limit. Nobody lifts it, but working them off does."""
    with world.checking(Law.KEPT, f"draining: {limit}"):
        ledger = Ledger(world)
        add_probe(world)
        ledger.add_some(2, 6, 12)
        ledger.send()
        kinds = world.dice.sample(routes.MOVING, world.dice.randint(1, 3))
        fillers = [route for route in ledger.add(kinds) if route.frees_space]
        fillers = fillers or ledger.add([routes.Delayed])
        for route in fillers:
            route.body_bytes = LARGE_BYTES
        if limit == "disk":
            shrink_disks(world, UNUSABLE_BYTES + 8 * MIB)
        else:
            set_quota(world, "--bytes", "4M")
        works_early = world.dice.random() < 0.3

        def fill() -> None:
            ledger.offer(20, fillers)
            ledger.work(fillers if works_early else [])
            ledger.let_run(1)
            if limit != "disk" and sum(route.sent for route in fillers) * LARGE_BYTES > 4 * MIB:
                world.machine.skip(MEASURE_S)
                give_chance(partial(is_refused, world), 1)
            takes_records(world, False)
            give_chance(lambda: not is_refused(world), 2)  # sealing makes some room
            takes_records(world, False)

        world.machine.remark(f"{[route.name for route in fillers]} fill it")
        eventually(fill)
        ledger.offer()
        ledger.let_run(1)
        for event in world.dice.sample(EVENTS, world.dice.randint(0, 1)):
            event(ledger)
        ledger.demand_all()
        wait_until(world, True)
        world.wait_until_healthy()
