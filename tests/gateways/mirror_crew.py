"""mirror_crew: runs each kind of mirror_worker.py at both sites, and judges what they have done."""

import subprocess
import sys
import tempfile
from collections import Counter
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TextIO

from gateway_node import HERE, Node, Skipped, newest_kafka_python, wait_for


class Crew:
    """The payloads of the stream are numbers. A shift lasts from one freeze to the next."""

    def __init__(self, stack: ExitStack, stream: str, seconds: float) -> None:
        self.stack, self.stream, self.seconds = stack, stream, seconds
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="rg-")))
        kinds = "eager", "cooperative", "manual", "pull", "push"
        self.pythons = dict.fromkeys(kinds, sys.executable)
        with suppress(Skipped):
            self.pythons["new"] = str(newest_kafka_python())
        self.outputs: dict[tuple[str, str], TextIO] = {}
        self.shifts: dict[str, dict[int, int]] = {kind: {} for kind in self.pythons}
        self.shift = 0
        self.disturbed: set[int] = set()  # shifts in which a fault may have lost acknowledgements

    def start(self, site: str, nodes: list[Node]) -> None:
        for kind, python in self.pythons.items():
            protocol = "nats" if kind in ("pull", "push") else "kafka"
            words = [kind, self.stream, str(self.seconds), *(n.address(protocol) for n in nodes)]
            file = self.folder / f"{site}-{kind}"
            with file.open("w") as output:
                command = [python, "-B", str(HERE / "mirror_worker.py"), *words]
                worker = self.stack.enter_context(subprocess.Popen(command, stdout=output))
            self.stack.callback(worker.kill)
            self.outputs[site, kind] = self.stack.enter_context(file.open())

    def collect(self, open_site: str) -> Counter[str]:
        """Judge and count what is new."""
        counts = Counter[str]()
        for (site, kind), output in self.outputs.items():
            for number in map(int, output.read().split()):
                is_excused = self.shift - 1 in self.disturbed
                assert site == open_site or is_excused, f"{kind} got {number} at the closed {site}"
                last = self.shifts[kind].get(number, self.shift)
                assert last in {self.shift, *self.disturbed}, (
                    f"{kind} got {number} after switch {last}, and again at {site}"
                )
                self.shifts[kind][number] = self.shift
                counts[kind] += 1
        return counts

    def wait_for_work(self, site: str) -> None:
        idle = set(self.pythons)

        def all_work() -> bool:
            idle.difference_update(self.collect(site))
            return not idle

        try:
            wait_for(all_work)
        except TimeoutError:
            raise TimeoutError(f"{idle} get nothing at {site}") from None

    def end_shift(self, site: str) -> None:
        """Call it between the freeze and the promotion."""
        self.collect(site)
        self.shift += 1

    def finish(self, site: str, numbers: set[int]) -> None:
        def missing() -> dict[str, int]:
            self.collect(site)
            return {k: min(left) for k, got in self.shifts.items() if (left := numbers - {*got})}

        with suppress(TimeoutError):
            wait_for(lambda: not missing())
        assert not missing(), f"lost: {missing()}"
