#!/usr/bin/env python3
"""planted: build programs with one known bug at a time, and let the tests find it.

    planted.py                  check that every bug can still be planted
    planted.py LISTS BUILD_DIR  plant the bugs of these lists (bugs.py); BUG=n,m: only those

A bug is found if a test fails with it, and passes without it. Its rule names that test:

    FOLDER WORD            the tests of tests/unit/FOLDER whose names contain the word
    system WORD            the same for tests/system
    gateways/NAME WORD     the same for NAME_test.py in tests/gateways
    JUDGE VARIABLE=VALUE   make laws, order, beside-kafka, beside-nats or beside-rabbit with these

The lists raft, logd and table_storm each have one test for all their bugs. The logs stay in
BUILD_DIR/planted.
"""

import os
import re
import shutil
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from bugs import LISTS, Bug, CannotPlantError, bugs, plant  # noqa: E402
from programs import SIM, SYSTEM, build_with, copy_build  # noqa: E402
from runner import PROCESSORS, own_network  # noqa: E402

STORM_SEEDS = 1, 1, 2, 3, 4  # a storm meets a bug only by chance
JUDGES = "laws", "order", "beside-kafka", "beside-nats", "beside-rabbit"
PYTHON = "/usr/bin/python3 -B"
FAILED_TEST = r"^FAILED (\w+.*)"


class Trial(NamedTuple):
    """A command that may find a bug, and the sign of that in its output."""

    command: str  # {0} is the build folder
    sign: str
    only: str | None = None  # the one program that needs the bug


def trials_of(bug: Bug) -> list[Trial]:
    """Return the commands to try, in their order."""
    if bug.list_name == "raft":
        sign = r"^(VIOLATION seed .*|FAILED tests/sim/scripts/.*|a crash)"
        ways = "--scripts tests/sim/scripts", "--failures 1 --replay-percent 0 --seeds 10000"
        return [Trial(f"{{0}}/{SIM} {way}", sign, SIM) for way in ways]
    if bug.list_name == "logd":  # the rule is one of the checker's
        storm, sign = f"{{0}}/{SYSTEM} in_a_storm", f"({bug.rule[0]}): "
        return [Trial(f"SEED={seed} {storm}", sign, "bin/logd") for seed in STORM_SEEDS]
    if bug.list_name == "table_storm":
        storm = f"PYTHONPATH={{0}}/sdk/python {PYTHON} tests/gateways/table_storm.py {{0}}"
        sign = r"Error: (not linearizable: .*|a lease of .* has ended)"
        return [Trial(f"SEED={seed} {storm}", sign, "bin/logd") for seed in STORM_SEEDS]
    where, words = bug.rule[0], " ".join(bug.rule[1:])
    if where in JUDGES:
        return [Trial(f"make -s {where} BIN={{0}}/bin {words}", r"^FAILED (.*)")]
    if where.startswith("gateways/"):
        return [Trial(f"{PYTHON} tests/{where}_test.py {{0}} {words}", FAILED_TEST)]
    if where == "system":
        return [Trial(f"{{0}}/{SYSTEM} {words}", FAILED_TEST)]
    program = f"tests/unit/{where}/test"
    return [Trial(f"{{0}}/{program} {words}", FAILED_TEST, program)]


class Search:
    """Looks for bugs in copies of one build. Several threads may use it."""

    def __init__(self, build: Path) -> None:
        self.build = build
        self.network = own_network()
        self.control = build / f"planted/control-{os.getpid()}"
        self.has_passed: dict[str, bool] = {}  # without a bug, by command
        self.locks: dict[str, threading.Lock] = {}
        copy_build(build, self.control)

    def run(self, trial: Trial, folder: Path, log: Path) -> bool:
        """Run a command for at most ten minutes. Has it passed?"""
        command = ["timeout", "600", "env", *trial.command.format(folder).split()]
        # A judge installs what it needs, and then makes its own network.
        network = [] if trial.command.startswith("make ") else self.network
        with log.open("w") as out:
            status = subprocess.call(network + command, stdout=out, stderr=out)
            if status < 0 or status > 128:
                out.write("\na crash\n")
        return status == 0

    def passes_without_bug(self, trial: Trial, log: Path) -> bool:
        """Make the control run, unless the command has passed one."""
        with self.locks.setdefault(trial.command, threading.Lock()):
            if not self.has_passed.get(trial.command):
                self.has_passed[trial.command] = self.run(trial, self.control, log)
            return self.has_passed[trial.command]

    def look_for(self, bug: Bug, folder: Path) -> tuple[bool, str]:
        """Return whether a bug is found, and by what or why not."""
        trials, log = trials_of(bug), folder.with_suffix(".log")
        try:
            build_with(bug, self.build, folder, trials[0].only)
        except CannotPlantError as error:
            return False, f"it cannot be built:\n{error}"
        for trial in trials:
            has_passed = self.run(trial, folder, log)
            sign = re.search(trial.sign, log.read_text(errors="replace"), re.M)
            if sign and not has_passed:
                log = folder.with_suffix(".control.log")
                if self.passes_without_bug(trial, log):
                    return True, sign[1]
                return False, f"its test also fails without it ({log})"
        return False, f"not found ({log})"

    def finds(self, bug: Bug) -> bool:
        """Look for a bug, and print the result."""
        start = time.monotonic()
        folder = self.build / "planted" / bug.list_name / str(bug.number)
        is_found, how = self.look_for(bug, folder)
        if is_found:
            shutil.rmtree(folder)
        name = f"{'found' if is_found else 'FAILED'} {bug.list_name} {bug.number} {bug.name}"
        print(f"{name:56} {time.monotonic() - start:4.0f} s  {how}\n", end="", flush=True)
        return is_found


def main(lists: list[str], build: Path) -> int:
    """Plant the chosen bugs. Return 1 if one is not found, or none was chosen."""
    chosen = [bug for name in lists for bug in bugs(name)]
    if numbers := os.environ.get("BUG"):
        chosen = [bug for bug in chosen if str(bug.number) in numbers.split(",")]
    search = Search(build)
    judged = [bug for bug in chosen if set(bug.rule[:1]) & set(JUDGES)]  # they share their logs
    at_once = int(os.environ.get("TEST_JOBS", 3 * PROCESSORS)) if search.network else 1
    with ThreadPoolExecutor(at_once) as pool:
        others = pool.map(search.finds, [bug for bug in chosen if bug not in judged])
        found = sum(map(search.finds, judged)) + sum(others)
    shutil.rmtree(search.control)
    print(f"{found} passed, {len(chosen) - found} failed")
    return int(not chosen or found < len(chosen))


if __name__ == "__main__":
    if len(sys.argv) > 1:
        sys.exit(main(sys.argv[1].split(), Path(sys.argv[2])))
    try:
        for known in [bug for name in LISTS for bug in bugs(name)]:
            plant(known)
    except CannotPlantError as problem:
        sys.exit(str(problem))
