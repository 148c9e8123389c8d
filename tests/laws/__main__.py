"""Plays rounds side by side, each with a network, disks and processes of its own (`make laws`)."""

import argparse
import itertools
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import crashes

from . import ROOT
from .nodes import Machine
from .rounds import rounds_of
from .verdict import Late, Law, Unsure
from .world import Stop, World

# The shell is the first process there: it collects ended daemons, and its end kills the others.
APART = "unshare --map-root-user --net --mount-proc --pid --kill-child".split()
APART += ["sh", "-c", 'PATH=$PATH:/usr/sbin; ip link set lo up && "$@"; exit $?', "sh"]
TIMED_OUT = 3  # the exit code of a round that has no other failure


def read_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser("laws", description=__doc__)
    parser.add_argument("programs", type=Path, help="the folder with adminctl and the daemons")
    parser.add_argument("library", type=Path, help="machine.so, from tests/machine")
    parser.add_argument("--earlier", type=Path, help="the programs of a release to go back to")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--minutes", type=float, default=0, help="go on with the next seeds")
    parser.add_argument("--round", default="", help="only rounds whose names begin like this")
    parser.add_argument("--stream", default="", help="only this one of the drawn streams")
    parser.add_argument("--jobs", type=int, default=4, help="rounds at a time")
    parser.add_argument("--keep-going", action="store_true", help="also after a broken law")
    parser.add_argument("--trace", action="store_true", help="print all commands")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    return parser.parse_args()


def play_inside(options: argparse.Namespace) -> int:
    (chosen,) = (r for r in rounds_of(options.seed, options.stream) if r.name == options.round)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=0700", "none", options.inside], check=True)
    machine = Machine(options.inside, options.programs.resolve(), options.library.resolve())
    machine.earlier = options.earlier and options.earlier.resolve()
    machine.traces = options.trace
    world = World(machine, chosen.setup, f"{options.seed} {chosen.name}", options.keep_going)
    with suppress(Stop):
        with world.checking(Law.SUCCESS, "start"):
            machine.note(f"# {chosen.setup}")
            world.found_cluster()
            world.equip()
        chosen.play(world)
    reports = "".join(crashes.reports_in(node.dir / "log", "*.log") for node in machine.nodes)
    if reports or world.failures:
        logs = ROOT / f"build/laws/{options.seed}-{chosen.name}"
        for node in machine.nodes:
            if (node.dir / "log").exists():  # it may never have started
                shutil.copytree(node.dir / "log", logs / node.dir.name, dirs_exist_ok=True)
        print(f"{reports}the daemons' logs are in {logs}")
    if reports or not all(isinstance(each, (Late, Unsure)) for each in world.failures):
        return 1
    return TIMED_OUT if world.failures else 0


def play(seed: int, name: str, may_repeat: bool) -> bool:
    """As in the runner of the other tests, only a timeout may pass at a second attempt."""
    began = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="rg-") as folder:
        own = [f"--seed={seed}", f"--round={name}", f"--inside={folder}"]
        command = [*APART, sys.executable, "-Bum", "laws", *sys.argv[1:], *own]
        done = subprocess.run(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False
        )
    if done.returncode == TIMED_OUT and may_repeat:
        print(f"{done.stdout.decode()}late: laws SEED={seed} ROUND={name}", flush=True)
        return play(seed, name, False)
    verdict = "FAILED make laws" if done.returncode else "ok"
    last = f"{verdict} SEED={seed} ROUND={name}   # {time.monotonic() - began:.0f} s\n"
    print(done.stdout.decode() + last, end="", flush=True)
    return done.returncode == 0


def play_all(options: argparse.Namespace) -> bool:
    if subprocess.run([*APART, "true"], check=False).returncode:
        print("skipped laws: this machine allows no namespaces")
        return True
    results: list[bool] = []
    until = time.monotonic() + 60 * options.minutes

    def wanted() -> Iterator[tuple[int, str]]:
        for seed in itertools.count(options.seed) if options.minutes else [options.seed]:
            for each in rounds_of(seed):
                is_over = options.minutes and time.monotonic() > until
                if is_over or not (all(results) or options.keep_going):
                    return
                if options.earlier and each.name.startswith(("kept", "erase")):
                    continue  # they need level 7, which the earlier release lacks
                if each.name.startswith(tuple(options.round.split(","))):
                    yield seed, each.name

    queue, lock = wanted(), threading.Lock()

    def take() -> tuple[int, str] | None:
        with lock:
            return next(queue, None)

    def work(_: int) -> None:
        while chosen := take():
            results.append(play(*chosen, not (options.minutes or options.keep_going)))

    with ThreadPoolExecutor(options.jobs) as pool:
        list(pool.map(work, range(options.jobs)))
    print(f"{sum(results)} passed, {results.count(False)} failed")
    return bool(results) and all(results)


if __name__ == "__main__":
    given = read_options()
    sys.exit(play_inside(given) if given.inside else not play_all(given))
