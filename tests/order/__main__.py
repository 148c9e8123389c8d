"""Runs the trials on several clusters at once, each with a network of its own (`make order`)."""

import argparse
import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
import traceback
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TypeVar

from laws.__main__ import APART
from laws.verdict import Broken

from . import ROOT, coverage, operations
from .cluster import Cluster, Layout, Machine
from .explorer import Explorer
from .judge import Finding
from .plan import is_chosen
from .scene import OPERATIONS, Operation

T = TypeVar("T")
TRIALS_IN_SAMPLE = 6  # of each operation
REQUEST_TIMEOUT_S = 9  # frontd's default
MISSED_PERCENT_MAX = 5
MISSES_COUNT_FROM = 200  # trials


def read_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser("order", description=__doc__)
    parser.add_argument("programs", type=Path, help="the folder with adminctl and the daemons")
    parser.add_argument("library", type=Path, help="injector.so")
    parser.add_argument("--only", default="", help="patterns for the names of trials: see plan.py")
    parser.add_argument("--nodes", type=int, default=0, help="only clusters of this size: 1 or 3")
    parser.add_argument("--sample", type=int, default=0, help="a few trials of so many operations")
    parser.add_argument("--seed", type=int, default=1, help="draws the sample")
    parser.add_argument("--jobs", type=int, default=6, help="clusters at a time")
    parser.add_argument("--trace", action="store_true", help="also print the trials that pass")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    return parser.parse_args()


def chosen_operations(options: argparse.Namespace) -> list[tuple[Operation, Layout]]:
    chosen = [
        (operation, layout)
        for operation in OPERATIONS.values()
        for layout in operation.layouts
        if options.nodes in (0, layout.size)
        and is_chosen(f"{operation.name}/{layout.name}", options.only)
    ]
    if options.sample:
        chosen = random.Random(options.seed).sample(chosen, min(options.sample, len(chosen)))
    return sorted(chosen, key=lambda each: (-each[1].size, each[1].name))


class Worker:
    """Has one cluster at a time. `tally` counts its trials: passed, missed and failed."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        subprocess.run(
            ["mount", "-t", "tmpfs", "-o", "mode=0700", "none", options.inside], check=True
        )
        self.machine = Machine(
            options.inside, options.programs.resolve(), options.library.resolve()
        )
        self.explorer: Explorer | None = None
        self.tally = Counter[str]()

    def explorer_for(self, layout: Layout) -> Explorer:
        if self.explorer and len(self.explorer.cluster.nodes) != layout.size:
            self.end_cluster()
        if not self.explorer:
            self.explorer = Explorer(Cluster(self.machine, layout.size))
            self.explorer.cluster.start()
        return self.explorer

    def end_cluster(self) -> None:
        if self.explorer:
            self.explorer.cluster.stop()
            if reports := self.explorer.cluster.crash_reports():
                self.fail("crash", reports)
        self.explorer = None

    def fail(self, name: str, reason: object) -> None:
        """Report a failure, and keep the end of the daemons' logs."""
        self.tally["failed"] += 1
        print(f"FAILED {name}   # {reason}\n", end="", flush=True)
        folder = ROOT / "build/order" / name.replace("/", "_")
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True, exist_ok=True)
        for letter, node in self.explorer.cluster.named.items() if self.explorer else []:
            for log in (node.dir / "log").glob("*.log"):
                (folder / f"{letter}.{log.name}").write_bytes(log.read_bytes()[-30000:])

    def attempt(self, name: str, explorer: Explorer, work: Callable[[Explorer], T]) -> T:
        """A busy machine can cause a timeout. As in other tests, a sample then tries once more."""
        began = time.monotonic()
        try:
            return work(explorer)
        except (Finding, Broken) as failure:
            if not self.options.sample or time.monotonic() - began < REQUEST_TIMEOUT_S:
                raise
            print(f"late: order ONLY={name}   # {failure}", flush=True)
        return work(explorer)

    def checking(self, name: str, layout: Layout, work: Callable[[Explorer], T]) -> T | None:
        """Return None after a failure. If that is no finding, go on with a new cluster."""
        try:
            return self.attempt(name, self.explorer_for(layout), work)
        except Finding as finding:
            self.fail(name, finding)
        except Broken as error:
            self.fail(name, f"before or after the fault: {error}")
            self.end_cluster()
        except Exception:
            self.fail(name, traceback.format_exc())
            self.end_cluster()
        return None

    def explore(self, operation: Operation, layout: Layout) -> None:
        name = f"{operation.name}/{layout.name}"
        planning = partial(Explorer.trials, operation=operation, layout=layout)
        trials = self.checking(f"{name}/none", layout, planning)
        self.tally["passed"] += trials is not None
        if self.options.trace and trials:
            print(f"passed {name}/none   # it has {len(trials)} trials", flush=True)
        trials = [trial for trial in trials or [] if is_chosen(str(trial), self.options.only)]
        if self.options.sample:
            drawing = random.Random(f"{self.options.seed} {name}")
            trials = drawing.sample(trials, min(TRIALS_IN_SAMPLE, len(trials)))
        for trial in trials:
            began = time.monotonic()
            has_hit = self.checking(str(trial), layout, partial(Explorer.run, trial=trial))
            if has_hit is not None:
                result = "passed" if has_hit else "missed"
                self.tally[result] += 1
                if self.options.trace:
                    print(f"{result} {trial}   # {time.monotonic() - began:.2f} s", flush=True)

    def work(self) -> None:
        """Explore each operation that no other worker has claimed."""
        shared = self.options.inside.parent
        for operation, layout in chosen_operations(self.options):
            try:
                (shared / f"{operation.name}.{layout.name}.claim").touch(exist_ok=False)
            except FileExistsError:
                continue
            self.explore(operation, layout)
        self.end_cluster()
        self.options.inside.with_suffix(".tally").write_text(json.dumps(self.tally))


def explore_all(options: argparse.Namespace) -> bool:
    if subprocess.run([*APART, "true"], check=False).returncode:
        print("skipped order: this machine allows no namespaces")
        return True
    began, tally = time.monotonic(), Counter[str]()
    for problem in coverage.problems():
        print(f"FAILED coverage   # {problem}")
        tally["failed"] += 1
    with tempfile.TemporaryDirectory(prefix="rg-") as shared:
        count = min(options.jobs, len(chosen_operations(options)))
        folders = [Path(tempfile.mkdtemp(dir=shared)) for _ in range(count)]
        command = [*APART, sys.executable, "-Bum", "order", *sys.argv[1:]]
        workers = [subprocess.Popen([*command, f"--inside={folder}"]) for folder in folders]
        for worker, folder in zip(workers, folders):
            is_done = worker.wait() == 0
            tally.update(
                json.loads(folder.with_suffix(".tally").read_text()) if is_done else ["failed"]
            )
    if tally.total() >= MISSES_COUNT_FROM and (
        100 * tally["missed"] > MISSED_PERCENT_MAX * tally.total()
    ):
        print(f"FAILED more than {MISSED_PERCENT_MAX} % of the trials have missed their message")
        tally["failed"] += 1
    cost = f"{time.monotonic() - began:.0f} s, {sum(os.times()[:4]):.0f} processor seconds"
    print(f"{tally['missed']} trials have missed their message; {cost}")
    print(f"{tally['passed']} passed, {tally['failed']} failed")
    return tally["passed"] > 0 and not tally["failed"]


if __name__ == "__main__":
    given = read_options()
    operations.load()
    if given.inside:
        Worker(given).work()
    else:
        sys.exit(not explore_all(given))
