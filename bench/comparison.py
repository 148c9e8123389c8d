"""Gives several servers the same work, in turn, for several rounds."""
import statistics
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from our_server import Railgun
from processes import Options, Run, Server
from settings import Settings

OURS, OTHER_BUILD = "Railgun", "other build"


@dataclass
class Step:
    row: str  # empty: the step only prepares the next ones
    work: str
    stream: str
    options: Options

    @property
    def stores_batches(self) -> bool:
        """Such a row is measured while Railgun seals, as it does under any load that lasts."""
        return (bool(self.row) and self.work.endswith(("publish", "commit", "import"))
                and self.options.get("inflight") != 1)


@dataclass
class Side:
    """One column of a table. In each round, a new server does all steps."""
    name: str
    server: Callable[[], Server]
    steps: list[Step]


@dataclass
class Results:
    sides: list[str] = field(default_factory=list)
    runs: dict[str, dict[str, list[Run]]] = field(default_factory=dict)  # by row and side

    def median(self, row: str, side: str, name: str = "msgs_per_s") -> float:
        return statistics.median(run[name] for run in self.runs[row][side])

    def only(self, rows: Iterable[str]) -> "Results":
        return Results(self.sides, {row: self.runs[row] for row in rows})


def our_sides(settings: Settings, steps: list[Step], **how: Any) -> list[Side]:
    """Railgun, and the other build if there is one. `how`: the arguments of Railgun."""
    sides = [Side(OURS, lambda: Railgun(settings, settings.programs, **how), steps)]
    if settings.against:
        sides.append(Side(OTHER_BUILD, lambda: Railgun(settings, settings.against, **how), steps))
    return sides


def compare(settings: Settings, ours: list[Side], others: Callable[[], list[Side]]) -> Results:
    """`others` is not called if the comparison is with another build."""
    sides = ours if settings.against else ours + others()
    results = Results(list(dict.fromkeys(side.name for side in sides)))
    for _ in range(settings.rounds):
        for side in sides:
            server = side.server()
            server.seals_at_once = any(step.stores_batches for step in side.steps)
            with server:
                for step in side.steps:
                    sealed = server.sealed_bytes()
                    run = server.run(step.work, step.stream, step.options)
                    if step.stores_batches:
                        run |= server.sealed_since(sealed)
                    if step.row:
                        results.runs.setdefault(step.row, {}).setdefault(side.name, []).append(run)
    return results
