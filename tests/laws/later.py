"""later: timers that become due while days pass between all kinds of maintenance."""

from .verdict import Law, eventually, expect, require
from .views import see_timers
from .world import World

PATH = "streams/later"
HOURS = 12, 36, 60, 84, 150, 300


def begin(world: World) -> dict[str, int]:
    """Set timers and a schedule. Return when each timer must fire, in microseconds."""

    def put(name: str, **when: str) -> int:
        url = f"{PATH}/timers/{name}"
        return eventually(lambda: int(world.node.http("PUT", url, name, **when)["due_us"]))

    due = {}
    with world.checking(Law.SUCCESS, "set timers", "later"):
        world.node.ensure(PATH, {"timers": True})
        world.node.ensure(f"{PATH}/groups/urgent", {"priorities": True})
        put("daily", Railgun_Every="24h")
        for priority, hours in enumerate(HOURS, 1):
            name = f"moved{hours}"
            put(name, Railgun_After="6h")
            due[name] = put(name, Railgun_After=f"{hours}h", Railgun_Priority=str(priority))
            put("cancelled", Railgun_After=f"{hours}h")
            world.node.insist("timer", "cancel", "later", "cancelled")
    return due


def judge(world: World, due: dict[str, int], step: str) -> None:
    """Each timer has fired once if its time has come, and waits otherwise."""

    def check() -> None:
        records, waiting = world.node.get(f"{PATH}/records"), see_timers(world.node, PATH)
        now_us = world.machine.now_ms() * 1000
        runs = [str(record["headers"]) for record in records]  # with the name and the due time
        require(len({*runs}) == len(runs), f"a run has come twice: {runs}")
        fired = {record["payload"] for record in records} - {"daily"}
        past = {name for name in due if due[name] <= now_us}
        require(fired <= past, f"{sorted(fired - past)} must not have fired")
        expect(fired == past, f"{sorted(past - fired)} do not fire")
        expect(waiting.pop("daily", (0, ""))[0] > now_us, "the schedule does not run")
        left = {name: (due[name], "") for name in due.keys() - past}
        expect(waiting == left, f"the timers are {waiting} instead of {left}")

    if due:
        with world.checking(Law.MAINTENANCE, step, "later"):
            eventually(check)


def finish(world: World, due: dict[str, int]) -> None:
    """All have fired. The later a run has come, the more urgent it is."""
    if due:
        with world.checking(Law.MAINTENANCE, "priorities", "later"):
            jobs = world.node.adminctl("consume", "later", "-g", "urgent", "-n", len(due))
            order = [job["payload"] for job in jobs]
            require(order == [*reversed(due)], f"the jobs come in the order {order}")
