#!/usr/bin/env python3
"""worker_storm: workers crash, hang and restart on three nodes. Every good job must be done, and
the dead letters must be exactly the bad jobs.

    worker_storm.py BUILD_DIR [ROUNDS]

The libraries share a group. With several rounds, they also share a keyed one, and each has one of
its own. nats.js has a work queue with the same jobs. In each round, jobs are published while
workers are killed, stopped or asked to leave. In the first round and every fourth, a node restarts.
The payload says what a job does to a worker:

    good    it takes 2 ms. The worker prints its offset, and acknowledges it
    crash   the process dies at once
    throw   an exception ends the program
    hang    the worker prints "hangs", and waits for ever. It is killed after a while
    block   the same, but in Node.js it blocks the event loop
"""

import os
import random
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from sdk_nodes import WAIT_SECONDS, Node, running

HERE = Path(__file__).resolve().parent
GATEWAYS = HERE.parent / "gateways"
BUILD = Path(sys.argv[1]).resolve()
sys.path.append(f"{BUILD}/sdk/python")

import railgun  # noqa: E402

BAD = ["crash", "throw", "hang", "block"]
STEPS, STEP_SECONDS, JOBS_IN_STEP = 12, 0.5, 25
ACK_WAIT_SECONDS = 1.5
HANG_SECONDS = 2.0  # longer than ack_wait, and than the workers' limit for one job
MAX_FAILED = 3  # a fault that hits a good job at work may count for it


class Worker:
    """A process that is started again whenever it has ended."""

    def __init__(self, group: str, command: list[str], log: Path) -> None:
        self.group, self.command, self.log = group, [*command, group], log
        self.done: set[int] = set()
        self.starts = 0
        self.alarm: tuple[float, int] | None = None  # a signal that it gets at this time
        self.start()

    def start(self) -> None:
        """Start the process."""
        with self.log.open("a") as errors:
            self.process = subprocess.Popen(
                self.command,
                stdout=subprocess.PIPE,
                stderr=errors,
                env=os.environ | {"PYTHONPATH": f"{BUILD}/sdk/python"},
            )
        assert self.process.stdout
        self.output = self.process.stdout
        os.set_blocking(self.output.fileno(), False)
        self.starts += 1
        self.alarm = None

    def supervise(self) -> None:
        """Read what it has done, and do what a supervisor with a health check does."""
        has_ended = self.process.poll() is not None
        for word in (self.output.read() or b"").split():
            if word == b"hangs":
                self.process.send_signal(signal.SIGCONT)
                self.alarm = time.monotonic() + HANG_SECONDS, signal.SIGKILL
            else:
                self.done.add(int(word))
        if has_ended:
            self.output.close()
            self.start()
        elif self.alarm and time.monotonic() >= self.alarm[0]:
            self.process.send_signal(self.alarm[1])
            self.alarm = None

    def disturb(self, number: int) -> None:
        """Send a signal, unless it hangs already."""
        if not self.alarm:
            self.process.send_signal(number)
            if number == signal.SIGSTOP:
                self.alarm = time.monotonic() + HANG_SECONDS, signal.SIGCONT

    def kill(self) -> None:
        """End it for good."""
        self.process.kill()
        self.process.wait()


class Storm:
    """The queues, their workers, and the checker."""

    def __init__(self, stack: ExitStack, folder: Path, seed: int, is_long: bool) -> None:
        self.dice = random.Random(seed)
        self.nodes = stack.enter_context(running(folder, 3, has_nats=True))
        servers = [node.address for node in self.nodes]
        self.client = stack.enter_context(railgun.connect(",".join(servers), timeout=WAIT_SECONDS))
        self.jobs: list[str] = []
        self.queues: dict[str, tuple[str, str]] = {}  # for each group: stream, dead letters
        self.workers: list[Worker] = []

        def hire(group: str, command: list[str], addresses: list[str]) -> None:
            server = ",".join(self.dice.sample(addresses, len(addresses)))
            self.workers.append(Worker(group, [*command, server], folder / f"{group}.log"))
            stack.callback(self.workers[-1].kill)

        programs = {
            "c": [f"{BUILD}/tests/sdk/worker"],
            "python": [sys.executable, "-B", f"{HERE}/worker.py"],
        }
        package = BUILD / "sdk/node_modules/railgun/dist/node.js"
        if is_installed("javascript", package):
            programs["javascript"] = ["node", f"{HERE}/worker.mjs", str(package)]
        stream = self.client.ensure_stream("jobs")
        teams = {"shared": [*programs]}
        if is_long:
            teams |= {"keyed": [*programs]} | {language: [language] * 2 for language in programs}
        for group, languages in teams.items():
            self.queues[group] = "jobs", f"{group}.dead"
            stream.ensure_group(
                group,
                mode="keyed" if group == "keyed" else "shared",
                ack_wait=ACK_WAIT_SECONDS,
                backoff=[0.05],
                dlq_stream=f"{group}.dead",
                dlq_max_failed=MAX_FAILED,
            )
            for language in languages:
                hire(group, programs[language], servers)
        if is_installed("nats_js", GATEWAYS / "node_modules"):
            command = ["node", f"{GATEWAYS}/jetstream_worker.mjs"]
            addresses = [node.nats_address for node in self.nodes]
            subprocess.run([*command, addresses[0], "nats", "create"], check=True)
            self.queues["nats"] = "tasks", "tasks-dead"
            for _ in range(2):
                hire("nats", command, addresses)

    def supervise(self, is_over: Callable[[], bool]) -> None:
        """Keep the workers running until a condition holds."""
        while True:
            time.sleep(0.02)
            for worker in self.workers:
                worker.supervise()
            if is_over():
                return

    def pause(self, seconds: float) -> None:
        """Keep the workers running for a while."""
        end = time.monotonic() + seconds
        self.supervise(lambda: time.monotonic() >= end)

    def publish(self, jobs: list[str]) -> None:
        """Publish to each queue."""
        batch = [railgun.NewRecord(job, key=f"k{self.dice.randrange(50)}") for job in jobs]
        for stream in {stream for stream, _ in self.queues.values()}:
            self.client.stream(stream).publish_batch(batch)
        self.jobs += jobs

    def play_round(self, restarts_node: bool) -> None:
        """Publish jobs, and disturb the workers."""
        jobs = ["good"] * (STEPS * JOBS_IN_STEP)
        for kind in "crash", "throw", self.dice.choice(["hang", "block"]):
            jobs[self.dice.randrange(len(jobs))] = kind
        with ThreadPoolExecutor() as pool:
            restart = pool.submit(restart_node, self.dice.choice(self.nodes), restarts_node)
            for step in range(STEPS):
                self.publish(jobs[step * JOBS_IN_STEP :][:JOBS_IN_STEP])
                number = self.dice.choice([signal.SIGKILL, signal.SIGSTOP, signal.SIGTERM])
                self.dice.choice(self.workers).disturb(number)
                self.pause(STEP_SECONDS)
            self.supervise(restart.done)
            restart.result()

    def check(self, group: str) -> None:
        """Wait until the group has settled all jobs, and check how."""
        stream, dead_letters = map(self.client.stream, self.queues[group])
        floor, deadline = 0, time.monotonic() + WAIT_SECONDS
        while (info := stream.group_info(group)).floor < len(self.jobs):
            if info.floor > floor:
                floor, deadline = info.floor, time.monotonic() + WAIT_SECONDS
            if time.monotonic() > deadline:
                raise TimeoutError(f"{group} stays at {self.jobs[floor]}: {info}")
            self.pause(0.2)
        self.pause(0)
        bad = {offset for offset, job in enumerate(self.jobs, 1) if job in BAD}
        good = set(range(1, len(self.jobs) + 1)) - bad
        done = {offset for each in self.workers if each.group == group for offset in each.done}
        deadline = time.monotonic() + WAIT_SECONDS
        while len(dead := list(dead_letters.read())) < len(bad) and time.monotonic() < deadline:
            self.pause(0.2)  # the copies follow the floor
        blamed = [letter.headers for letter in dead if letter.text not in BAD]
        assert not blamed, f"{group}: {len(blamed)} good jobs are dead letters: {blamed[:3]}"
        assert done == good, f"{group}: good jobs are not done: {sorted(good ^ done)}"
        offsets = sorted(int(dict(letter.headers)["rg-dlq-offset"]) for letter in dead)
        assert offsets == sorted(bad), f"{group}: dead letters {offsets}, bad jobs {sorted(bad)}"


def is_installed(name: str, path: Path) -> bool:
    """Does a package exist? If not, say so."""
    if not path.exists():
        print(f"skipped workers_in_{name}: npm could not install what they need")
    return path.exists()


def restart_node(node: Node, is_wanted: bool) -> None:
    """Restart a node as an operator does."""
    if is_wanted:
        time.sleep(STEPS * STEP_SECONDS / 3)
        node.adminctl("down")
        node.start()


def main(rounds: int = 1) -> None:
    """Run one storm."""
    seed = int(os.environ.get("SEED") or 1)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the nodes are ended
    os.environ["PATH"] = f"{BUILD}/bin:{os.environ['PATH']}"
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="railgun-sdk.")))
        storm = Storm(stack, folder, seed, is_long=rounds > 1)
        try:
            for number in range(rounds):
                storm.play_round(restarts_node=number % 4 == 0)
                for group in storm.queues:
                    storm.check(group)
        except (AssertionError, TimeoutError):
            for log in folder.glob("*.log"):
                print(f"--- {log.name}\n{log.read_text()[-1500:]}")
            raise
        starts = sum(worker.starts for worker in storm.workers)
        print(f"seed {seed}: {len(storm.jobs)} jobs for each group, {starts} starts of workers")
    print("1 passed, 0 failed")


if __name__ == "__main__":
    main(*map(int, sys.argv[2:]))
