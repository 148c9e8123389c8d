"""archive: a stream is larger than the disks (laws 2 and 3). A new step is a row of STEPS.

Whatever makes a node download it, the disks keep room for other streams, and no record is lost.
"""

from collections.abc import Callable
from functools import partial

from . import costs, maintenance, past
from .costs import MIB
from .verdict import Law, NotYet, Refused, eventually, expect, require
from .world import World

DISK_BYTES, RECORD_BYTES = 56 * MIB, 16_000
PORTION, PORTIONS = 250, 20  # records; and portions of the archive
SLACK_BYTES = 8 * MIB  # above `history.local`


def publish(world: World, name: str, prefix: object) -> set[int]:
    """Return the hashes of the records. The disk may be full until uploads have caught up."""
    lines = [f"{prefix}.{at}:{maintenance.noise(RECORD_BYTES)}" for at in range(PORTION)]

    def attempt() -> None:
        try:
            world.node.run("pub", name, "-K", ":", stdin="\n".join(lines))
        except Refused as refusal:
            raise NotYet(refusal) if refusal.error == "STORAGE_FULL" else refusal from None

    eventually(attempt)
    with world.quietly():
        maintenance.ship(world)
    return {*map(hash, lines)}


def keep_keys(world: World) -> None:
    setting = world.dice.choice(["per_key=1", "table=true"])
    world.node.insist("stream", "set", "archive", setting, "--allow-data-loss")


def lose_a_disk(world: World) -> None:
    maintenance.lose_disks(world, [world.dice.choice(world.nodes)])
    maintenance.repair_all(world)
    world.wait_until_healthy()


def consume(world: World) -> None:
    eventually(lambda: world.node.run(*"consume archive -g workers --idle 1s -f .".split()))


STEPS: dict[str, Callable[[World], None]] = {
    "a disk is lost": lose_a_disk,
    "a group reads": consume,
    "verify": maintenance.verify,
    "a day passes": costs.pass_a_day,
    **{
        kind: partial(maintenance.perform, kind=kind)
        for kind in ("crash", "lost database", "restore from the store")
    },
}


def outgrow_the_disks(world: World) -> None:
    local_bytes, hashes = world.dice.choice([4, 12]) * MIB, set[int]()

    def used() -> int:
        return max(sum(costs.below(node.disk / "logd/chunks")) for node in world.nodes)

    with world.checking(Law.GONE, "a stream outgrows the disks"):
        world.machine.disk_bytes = DISK_BYTES
        world.machine.env[maintenance.HISTORY_LOCAL] = str(local_bytes)
        world.machine.env["RAILGUN_LOGD_JOURNAL_DISK_FREE"] = "4M"
        for node in world.nodes:
            node.mount(f"remount,size={DISK_BYTES}")
        maintenance.restart(world)
        for name in "archive", "other":
            world.node.ensure(f"streams/{name}")
        for portion in range(PORTIONS):
            hashes |= publish(world, "archive", portion)
    steps = world.dice.sample([*STEPS.items()], 3)
    steps.insert(world.dice.randrange(3), ("keys count", keep_keys))
    for at, (name, step) in enumerate(steps, PORTIONS):
        with world.checking(Law.GONE, f"{name}, with small disks"):
            world.machine.remark(name)
            limit = max(used(), local_bytes) + SLACK_BYTES  # tables go only when the disk is full
            step(world)
            past.let_files_rest(world)
            eventually(lambda: expect(used() < limit, f"chunks take {used():,} bytes"))
            hashes |= publish(world, "archive", at)
            publish(world, "other", at)
    with world.checking(Law.MAINTENANCE, "small disks"):
        text = eventually(lambda: world.node.run("read", "archive", "-f", "%k:%p\n"))
        wrong = hashes ^ {*map(hash, text.splitlines())}
        require(not wrong, f"{len(wrong)} records are lost or wrong")
        world.node.get("streams/archive/keys/0.0")
