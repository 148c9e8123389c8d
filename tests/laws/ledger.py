"""ledger: runs the programs of the routes, and demands each accepted message (law 7)."""

import threading
import time
from collections.abc import Callable, Iterable
from functools import partial
from random import Random

from . import routes
from .nodes import Node
from .routes import DELAY_S, Route
from .verdict import Broken, Late, NotYet, Refused, eventually, expect
from .world import World

CHANCE_S = 3.0  # for what may happen, but need not: a publish at a limit, or an upload
Promises = dict[Route, set[int]]


def give_chance(has_happened: Callable[[], object], seconds: float = CHANCE_S) -> None:
    """Go on when it has happened, or else a little later. Neither is a fault."""
    until = time.monotonic() + seconds
    eventually(lambda: expect(has_happened() or time.monotonic() > until, "it has not happened"))


class Ledger:
    """Each program has a thread, because the server may let it wait."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.routes: list[Route] = []
        self.declared = 0
        self.programs: dict[tuple[Route, str], threading.Thread] = {}
        self.obstacles: dict[Route, str] = {}  # the last refusal
        self.faults: list[Exception] = []
        eventually(partial(routes.declare_exchanges, world.node))

    def add(self, kinds: Iterable[type[Route]], may_fail: bool = False) -> list[Route]:
        """Declare a route of each kind. At a limit, the server may refuse that."""
        added = []
        for kind in kinds:
            self.declared += 1
            name = f"{kind.__name__.lower()}{self.declared}"
            route = kind(name, Random(f"{self.world.seed} {name}"))
            route.replicas = self.world.setup.nodes
            try:
                with self.world.quietly():
                    eventually(partial(route.declare, self.world.node))
                added.append(route)
            except Refused:
                if not may_fail:
                    raise
        self.world.machine.remark(f"declare {' '.join(route.name for route in added)}")
        self.routes += added
        return added

    def add_some(self, *counts: int, may_fail: bool = False) -> list[Route]:
        dice = self.world.dice
        return self.add(dice.sample(routes.KINDS, dice.choice(counts)), may_fail)

    def start(self, route: Route, role: str, program: Callable[[Node], None]) -> None:
        """Start it on a drawn node, unless it still runs."""

        def run(node: Node) -> None:
            try:
                program(node)
            except (NotYet, Refused) as refusal:
                self.obstacles[route] = f"{role}: {refusal}"
            except Exception as fault:  # the round's own thread raises it
                self.faults.append(fault)

        if (route, role) not in self.running():
            node = route.dice.choice(self.world.nodes)
            self.programs[route, role] = threading.Thread(target=run, args=[node], daemon=True)
            self.programs[route, role].start()

    def running(self) -> list[tuple[Route, str]]:
        if self.faults:
            raise self.faults[0]
        return [key for key, thread in self.programs.items() if thread.is_alive()]

    def let_run(self, seconds: float = CHANCE_S) -> None:
        give_chance(lambda: not self.running(), seconds)

    def wait_for_programs(self) -> None:
        def check() -> None:
            waiting = [f"{role} of {route.name}" for route, role in self.running()]
            expect(not waiting, f"these programs do not end: {waiting}")

        eventually(check)

    def offer(self, count: int = 5, among: Iterable[Route] | None = None) -> None:
        """Publishers try to send. They may wait, or be refused."""
        self.world.machine.remark("publishers send")
        for route in self.routes if among is None else among:
            self.start(route, "send", partial(route.send, count=count))

    def send(self, count: int = 10) -> None:
        """Each route must accept so many further messages."""
        goals = {route: len(route.accepted) + count for route in self.routes}

        def attempt() -> None:
            self.offer(count, [route for route in goals if len(route.accepted) < goals[route]])
            self.wait_for_programs()
            short = [route for route in goals if len(route.accepted) < goals[route]]
            expect(not short, f"not accepted: {[(r.name, self.obstacles.get(r)) for r in short]}")

        eventually(attempt)

    def work(self, among: Iterable[Route] | None = None) -> None:
        self.world.machine.remark("workers run")
        for route in self.routes if among is None else among:
            self.start(route, "move", route.move)

    def skip(self, seconds: int) -> None:
        self.world.machine.remark(f"{seconds} s pass")
        self.world.machine.skip(seconds)

    def promises(self) -> Promises:
        """Call it before a copy is made: the copy must have all of these."""
        return {route: set(route.accepted) for route in self.routes}

    def keep_only(self, promises: Promises) -> None:
        """The other messages may be lost with their disks. No node runs."""
        self.wait_for_programs()
        self.routes = [*promises]
        for route, numbers in promises.items():
            route.accepted = set(numbers)

    def report(self, route: Route) -> str:
        missing = sorted(route.accepted - route.arrived)
        counts = f"{len(missing)} of {len(route.accepted)} messages, from {missing[0]} on"
        return f"{route.name} {route.drawn} lacks {counts}. {self.obstacles.get(route, '')[:300]}"

    def demand_all(self) -> None:
        """Time passes, and workers and consumers run, until each accepted message has arrived."""

        def unfinished() -> list[Route]:
            return [route for route in self.routes if not route.accepted <= route.arrived]

        def check() -> None:
            for route in unfinished():
                self.start(route, "move", route.move)
                self.start(route, "collect", route.collect)
            self.let_run(1)
            waiting = [route.name for route, role in self.running() if role == "send"]
            expect(not unfinished(), "\n        ".join(["", *map(self.report, unfinished())]))
            expect(not waiting, f"the publishers of {waiting} still wait")

        self.world.machine.remark("workers and consumers run, and hours pass")
        self.obstacles.clear()
        hurry = partial(self.world.machine.skip, DELAY_S + 60)
        try:
            hurry()
            eventually(check, hurry, calm_s=len(self.world.nodes) - 1)
        except Late as late:
            raise Broken(late) from None  # a second attempt could hide a loss
