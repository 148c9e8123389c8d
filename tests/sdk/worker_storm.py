#!/usr/bin/env python3
"""worker_storm: workers of all shapes meet bad jobs, deploys and node stops, on three nodes.

    worker_storm.py BUILD_DIR [ROUNDS]

1. Every good job is done, and none becomes a dead letter.
2. No good job runs twice, unless its worker has crashed or has a short time limit.
3. Each bad job becomes a dead letter, once.
4. No place stays idle while a good job waits.
5. A suspect holds up no job of another group, and none while another worker is idle.

Each round has a queue and a team of workers. In the first, all shapes share a group. Then they
share a keyed one. In the next two, each process serves two groups, and then each shape has a round
of its own. With several rounds, workers are also killed and stopped at random.

A worker's environment has RAILGUN_SERVER, STREAM, its PLACES, and its time LIMIT in seconds. A job
connects to PORT, sends "WORKER OFFSET", and waits for the answer. So the storm knows what runs, and
decides how long it takes:

    short   it is done at once
    long    it is done when the storm says so: when all places have one, however slow the machine
    throw   it fails, which ends a plain loop
    crash   its worker is killed
    hang    it gets no answer. A plain loop is killed after a while
    block   the same, but in Node.js it blocks the event loop
"""

import compileall
import os
import random
import selectors
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from itertools import cycle
from functools import partial
from pathlib import Path
from typing import TypeVar

from sdk_nodes import WAIT_SECONDS, Node, running

HERE = Path(__file__).resolve().parent
GATEWAYS = HERE.parent / "gateways"
BUILD = Path(sys.argv[1]).resolve()
sys.path.append(f"{BUILD}/sdk/python")

import railgun  # noqa: E402

T = TypeVar("T")
GOOD = "short", "long"
STEPS, STEP_SECONDS, JOBS_IN_STEP = 12, 0.5, 25
SHORT_LIMIT, LONG_LIMIT = 2, 3600
HANG_SECONDS = 2 * SHORT_LIMIT  # until a supervisor acts
MAX_FAILED = 3  # a fault that hits a good job at work may count for it


@dataclass
class Shape:
    """A way to write a worker."""

    name: str
    command: list[str]
    is_loop: bool = False
    cancels: bool = False  # the time limit ends a job


NATS = Shape("nats.js", ["node", f"{GATEWAYS}/jetstream_worker.mjs"], is_loop=True)


@dataclass(eq=False)
class Worker:
    """One process."""

    shape: Shape
    places: int
    limit: int
    process: "subprocess.Popen[bytes]"
    has_worked: bool = False
    is_hit: bool = False  # the storm has made it crash or stall
    is_retired: bool = False  # it is not started again
    alarm: tuple[float, int] | None = None  # a signal that it gets at this time

    def hit(self, number: int, after: float = 0) -> None:
        """Plan a signal."""
        self.is_hit, self.alarm = True, (time.monotonic() + after, number)


@dataclass
class Run:
    """One attempt at a job."""

    worker: Worker
    offset: int
    kind: str
    line: socket.socket  # closed when the job has ended
    is_done: bool = False

    def answer(self, word: str) -> None:
        """Tell the job what to do."""
        self.is_done = word == "done"
        with suppress(OSError):  # it may have been killed
            self.line.sendall(f"{word}\n".encode())


class Team:
    """Supervises the workers of one queue, and answers their jobs."""

    def __init__(self, stack: ExitStack, folder: Path, stream: str, servers: list[str]) -> None:
        self.folder, self.stream, self.servers = folder, stream, servers
        self.listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.lines = stack.enter_context(selectors.DefaultSelector())
        self.lines.register(self.listener, selectors.EVENT_READ, self.listener)
        self.jobs: list[str] = []
        self.workers: list[Worker] = []
        self.runs: list[Run] = []
        self.holds_long_jobs = True
        stack.callback(self.kill)

    def kill(self) -> None:
        """End all workers for good."""
        for worker in self.workers:
            worker.process.kill()
            worker.process.wait()

    def hire(self, shape: Shape, places: int, limit: int) -> None:
        """Start a worker. They prefer the nodes in turn."""
        self.servers.append(self.servers.pop(0))
        environment = os.environ | {
            "RAILGUN_SERVER": ",".join(self.servers),
            "STREAM": self.stream,
            "PLACES": str(places),
            "LIMIT": str(limit),
            "PORT": str(self.listener.getsockname()[1]),
            "WORKER": str(len(self.workers)),
        }
        with (self.folder / f"{self.stream}-{shape.name}.log").open("a") as log:
            process = subprocess.Popen(shape.command, stderr=log, env=environment)
        self.workers.append(Worker(shape, places, limit, process))

    def active(self) -> list[Worker]:
        """Return the workers that should take jobs."""
        return [worker for worker in self.workers if not worker.is_retired]

    def at_work(self) -> list[Run]:
        """Return the jobs that run now."""
        return [run for run in self.runs if run.line.fileno() >= 0 and not run.is_done]

    def begin(self, run: Run) -> None:
        """Do what the kind of a job says."""
        worker = run.worker
        worker.has_worked = True
        self.runs.append(run)
        if run.kind == "short" or (run.kind == "long" and not self.holds_long_jobs):
            run.answer("done")
        elif run.kind == "throw":
            worker.is_hit |= worker.shape.is_loop
            run.answer("throw")
        elif run.kind == "crash":
            worker.hit(signal.SIGKILL)
            worker.process.kill()
        elif run.kind == "block" and worker.shape.command[0] == "node":
            worker.hit(signal.SIGKILL, HANG_SECONDS)
            run.answer("block")
        elif run.kind != "long" and worker.shape.is_loop:
            worker.hit(signal.SIGKILL, HANG_SECONDS)

    def listen(self, line: socket.socket) -> None:
        """Handle a socket that is ready."""
        if line is self.listener:
            line = line.accept()[0]
            self.lines.register(line, selectors.EVENT_READ, line)
            return
        with suppress(ConnectionError):
            if said := line.recv(64):
                number, offset = map(int, said.split())
                self.begin(Run(self.workers[number], offset, self.jobs[offset - 1], line))
                return
        self.lines.unregister(line)
        line.close()

    def supervise(self, worker: Worker) -> None:
        """Send a signal that is due, or start a worker again."""
        if (code := worker.process.poll()) is not None:
            # one that is started during an outage may find no server
            assert worker.is_hit or not worker.has_worked, f"{worker.shape.name} ends with {code}"
            worker.is_retired = True
            self.hire(worker.shape, worker.places, worker.limit)
        elif worker.alarm and time.monotonic() >= worker.alarm[0]:
            number, worker.alarm = worker.alarm[1], None
            worker.process.send_signal(number)
            if number == signal.SIGSTOP:
                worker.hit(signal.SIGCONT, HANG_SECONDS)
            elif number == signal.SIGTERM:  # a job that hangs may keep the process alive
                worker.hit(signal.SIGKILL, HANG_SECONDS)

    def until(self, what: str, is_over: Callable[[], object]) -> None:
        """Keep the workers running until a condition holds."""
        deadline = time.monotonic() + WAIT_SECONDS
        while not is_over():
            if time.monotonic() > deadline:
                raise TimeoutError(f"waited in vain until {what}")
            for key, _ in self.lines.select(0.05):
                self.listen(key.data)
            for worker in self.active():
                self.supervise(worker)

    def pause(self, seconds: float) -> None:
        """Keep the workers running for a while."""
        end = time.monotonic() + seconds
        self.until("a pause ends", lambda: time.monotonic() >= end)

    def call(self, function: Callable[[], T]) -> T:
        """Keep the workers running during a call that blocks."""
        with ThreadPoolExecutor() as pool:
            result = pool.submit(function)
            self.until("the cluster answers", result.done)
        return result.result()


class Round:
    """What happens to one team, and the checks."""

    def __init__(
        self, team: Team, client: railgun.Client, nodes: list[Node], dice: random.Random
    ) -> None:
        self.team, self.nodes, self.dice = team, nodes, dice
        self.stream = client.stream(team.stream)
        self.groups = ["workers"]
        self.dead_letters = client.stream(f"{team.stream}-dead")

    def publish(self, jobs: list[str]) -> None:
        """Jobs that hold a place get a key of their own, so that none waits for another."""
        batch = []
        for job in jobs:
            self.team.jobs.append(job)
            key = -len(self.team.jobs) if job in ("long", "hang") else self.dice.randrange(50)
            batch.append(railgun.NewRecord(job, key=str(key)))
        if batch:
            self.team.call(lambda: self.stream.publish_batch(batch))

    def is_full(self) -> bool:
        """Has each place a long job? If not, let exactly one new job wait for each idle place."""
        team = self.team
        busy = Counter(run.worker for run in team.at_work() if run.kind == "long")
        idle = 0
        for worker in team.active():
            assert busy[worker] <= worker.places, f"{worker.shape.name} runs too many jobs"
            idle += worker.places - (0 if worker.is_hit else busy[worker])
        begun = {run.offset for run in team.runs if run.kind == "long"}
        self.publish(["long"] * (idle - (team.jobs.count("long") - len(begun))))
        return idle == 0

    def fill(self) -> None:
        """Give each place a long job."""
        self.team.holds_long_jobs = True
        self.team.until("no place is idle", self.is_full)

    def deploy(self, limit: int, keeps_loops: bool = True) -> list[Worker]:
        """Replace all workers, and return the old ones."""
        old = self.team.active()
        for worker in old:
            worker.is_retired = True
            worker.process.terminate()
            if keeps_loops or not worker.shape.is_loop:
                self.team.hire(worker.shape, worker.places, limit)
        return old

    def await_end(self, old: list[Worker]) -> None:
        """Wait for workers that drain."""
        self.team.until("a drain ends", lambda: all(w.process.poll() is not None for w in old))

    def check(self) -> None:
        """Let the long jobs end, wait until the group has settled all jobs, and check how."""
        team = self.team
        team.holds_long_jobs = False
        for run in team.at_work():
            if run.kind == "long":
                run.answer("done")

        floor = 0

        def has_progress() -> bool:
            nonlocal floor
            team.pause(0.2)
            before, floor = floor, team.call(lambda: self.stream.group_info("workers")).floor
            return floor > before

        def dead() -> list[int]:
            letters = team.call(lambda: list(self.dead_letters.read()))
            blamed = [letter.headers for letter in letters if letter.text in GOOD]
            assert not blamed, f"{len(blamed)} good jobs are dead letters: {blamed[:3]}"
            return sorted(int(dict(letter.headers)["rg-dlq-offset"]) for letter in letters)

        def must_end(run: Run) -> bool:
            return run.worker.shape.cancels or run.worker.is_retired and run.worker.is_hit

        bad = [offset for offset, job in enumerate(team.jobs, 1) if job not in GOOD]
        while floor < len(team.jobs):
            team.until(f"job {floor + 1} is settled", has_progress)
        team.until("all dead letters are copied", lambda: len(dead()) >= len(bad))
        assert dead() == bad, f"dead letters {dead()}, bad jobs {bad}"
        done = {run.offset for run in team.runs if run.is_done}
        missing = set(range(1, len(team.jobs) + 1)) - done - set(bad)
        assert not missing, f"good jobs are not done: {sorted(missing)}"
        first: dict[int, Run] = {}
        for run in team.runs:
            if run.kind in GOOD and not run.worker.is_hit and run.worker.limit == LONG_LIMIT:
                other = first.setdefault(run.offset, run)
                assert other is run, f"job {run.offset} of {other.worker.shape.name} has run twice"
        team.until("the jobs that hang have ended", lambda: not any(map(must_end, team.at_work())))

    def join_a_backlog(self, shapes: list[Shape]) -> None:
        """Short jobs make the first worker fetch far ahead. The others must get the long ones."""
        team = self.team
        first, *others = hires = [(s, 1 if s.is_loop else self.dice.randint(2, 3)) for s in shapes]
        self.publish(["short"] * 50 + ["long"] * sum(places for _, places in hires))
        team.hire(*first, LONG_LIMIT)
        self.fill()
        for hire in others:
            team.hire(*hire, LONG_LIMIT)
        self.fill()

    def outlast_a_deploy_and_a_node(self) -> None:
        """A node stops while the old workers drain and the new ones work."""
        old = self.deploy(LONG_LIMIT)
        self.fill()
        self.publish(["short"] * 50)
        self.team.call(lambda: restart(self.dice.choice(self.nodes)))
        self.check()
        self.await_end(old)
        failed = {w.shape.name: w.process.returncode for w in old if w.process.returncode != 0}
        assert not failed, f"exit codes after a drain: {failed}"

    def meet_poison(self) -> None:
        """Crashes make suspects of long jobs. They must neither die nor keep places idle."""
        team = self.team
        self.fill()
        self.dice.choice(team.at_work()).answer("done")
        self.publish(["crash"])
        team.until("two crashes", lambda: sum(run.kind == "crash" for run in team.runs) >= 2)
        self.fill()
        self.publish(self.dice.sample(["short"] * 30 + ["throw"], 31))
        self.check()

    def meet_hangs(self, keeps_loops: bool) -> None:
        """The time limit frees a place: each worker begins more such jobs than it has places."""
        team = self.team
        self.await_end(self.deploy(SHORT_LIMIT, keeps_loops))

        def have_all_gone_on() -> bool:
            hangs = Counter(run.worker for run in team.runs if run.kind == "hang")
            if team.jobs.count("hang") == len({r.offset for r in team.runs if r.kind == "hang"}):
                self.publish(["hang", "short"])
            return all(w.shape.is_loop or hangs[w] > w.places for w in team.active())

        team.until("the time limit frees places", have_all_gone_on)
        self.check()

    def meet_everything(self) -> None:
        """Jobs are published while a node restarts, and workers are killed, stopped or drained."""
        jobs = ["short"] * (STEPS * JOBS_IN_STEP)
        for kind in "crash", "throw", self.dice.choice(["hang", "block"]):
            jobs[self.dice.randrange(len(jobs))] = kind
        with ThreadPoolExecutor() as pool:
            node = pool.submit(restart, self.dice.choice(self.nodes), STEPS * STEP_SECONDS / 3)
            for step in range(STEPS):
                self.publish(jobs[step * JOBS_IN_STEP :][:JOBS_IN_STEP])
                number = self.dice.choice([signal.SIGKILL, signal.SIGSTOP, signal.SIGTERM])
                worker = self.dice.choice(self.team.active())
                if worker.has_worked and not worker.alarm:
                    worker.hit(number)
                self.team.pause(STEP_SECONDS)
            self.team.call(node.result)
        self.check()

    def serve_two_groups(self, shape: Shape) -> None:
        """A report never ends beside mails. With `--isolate 1h`, a job that waits for it fails."""
        team, name = self.team, self.team.stream
        self.nodes[0].adminctl("stream", "ensure", name)
        self.groups = ["mails", "reports"]
        for group in self.groups:
            rules = f"--filter {group} --isolate 1h --dlq {name}-dead --dlq-max-failed {MAX_FAILED}"
            self.nodes[0].adminctl("group", "ensure", name, group, *rules.split())

        def publish(group: str, jobs: list[str]) -> None:
            team.jobs += jobs
            batch = [railgun.NewRecord(job, key=group) for job in jobs]
            team.call(lambda: self.stream.publish_batch(batch))

        def finish(what: str) -> None:
            short = {offset for offset, job in enumerate(team.jobs, 1) if job == "short"}
            team.until(what, lambda: short <= {run.offset for run in team.runs if run.is_done})

        def await_report() -> Worker:
            def find() -> list[Run]:
                return [r for r in team.at_work() if r.kind == "long" and not r.worker.is_hit]

            team.until("the report runs", find)
            return find()[0].worker

        def dead() -> list[str]:
            team.pause(0.2)
            return [letter.text for letter in team.call(lambda: list(self.dead_letters.read()))]

        team.hire(shape, 3, LONG_LIMIT)
        publish("reports", ["long"])
        for _ in range(2):
            await_report().hit(signal.SIGKILL)
        await_report()
        info = team.call(partial(self.nodes[0].ask, "group", "info", name, "reports"))
        assert info["suspects"]
        publish("mails", ["short"] * 20)
        finish("mails pass the suspect of another group")
        publish("mails", ["crash"] + ["short"] * 20)
        crashes = 0

        def count_crashes() -> int:
            return sum(run.kind == "crash" for run in team.runs)

        while not dead():
            team.until("the next crash", lambda: dead() or count_crashes() > crashes)  # noqa: B023
            crashes = count_crashes()
            assert crashes <= MAX_FAILED + 20, f"the poison mail has crashed {crashes} workers"
        finish("mails pass the poison mail")
        await_report()
        team.hire(shape, 3, LONG_LIMIT)
        publish("reports", ["short"] * 5)
        finish("an idle worker takes what waits behind the suspect")
        assert dead() == ["crash"]

    def play(self, mode: str, shapes: list[Shape], is_long: bool) -> None:
        """Create the queue, and play all that its workers can take part in."""
        name, node = self.team.stream, self.nodes[0]
        if mode == "two groups":
            self.serve_two_groups(shapes[0])
            return
        if NATS in shapes:
            where = {"RAILGUN_SERVER": node.nats_address, "STREAM": name}
            subprocess.run([*NATS.command, "create"], check=True, env=os.environ | where)
            for shape in shapes:
                self.team.hire(shape, 1, SHORT_LIMIT)
            self.meet_everything()
            return
        # With this ack_wait, no deadline helps out a worker that keeps what it has not begun.
        rules = f"--mode {mode} --ack-wait 1h --backoff 50ms --isolate 500ms"
        rules += f" --dlq {name}-dead --dlq-max-failed {MAX_FAILED}"
        node.adminctl("stream", "ensure", name)
        node.adminctl("group", "ensure", name, "workers", *rules.split())
        self.join_a_backlog(self.dice.sample(shapes, len(shapes)))
        self.outlast_a_deploy_and_a_node()
        self.meet_poison()
        self.meet_hangs(keeps_loops=is_long)  # each hang costs a loop a restart
        if is_long:
            node.adminctl("group", "set", name, "workers", "--ack-wait", "1500ms")
            self.meet_everything()

    def explain(self) -> None:
        """Print what helps to find the cause of a failure."""
        team = self.team
        for log in team.folder.glob(f"{team.stream}-*.log"):
            print(f"--- {log.name}\n{log.read_text()[-800:]}")
        at_work = team.at_work()
        print("--- the last jobs of each worker; * still runs")
        for worker in team.workers:
            runs = [run for run in team.runs if run.worker is worker][-10:]
            jobs = ", ".join(f"{run.kind} {run.offset}{'*' * (run in at_work)}" for run in runs)
            code = worker.process.poll()
            print(f"{worker.shape.name}, {worker.places} places, exit code {code}: {jobs}")
        for verb in "info", "pending":
            for group in self.groups:
                print(self.nodes[0].adminctl("group", verb, team.stream, group))


def restart(node: Node, after: float = 0) -> None:
    """Restart a node as an operator does."""
    time.sleep(after)
    node.adminctl("down")
    node.start()


def is_installed(name: str, path: Path) -> bool:
    """Does a package exist? If not, say so."""
    if not path.exists():
        print(f"skipped workers_in_{name}: npm could not install what they need")
    return path.exists()


def teams(dice: random.Random, is_long: bool) -> list[tuple[str, list[Shape]]]:
    """Return the mode of the group and the workers for each round."""
    c, python = f"{BUILD}/tests/sdk/worker", [sys.executable, "-B", f"{HERE}/worker.py"]
    shapes = [
        Shape("exec", ["bash", f"{HERE}/worker.sh"], cancels=True),
        Shape("c-example", [c, "example"], cancels=True),
        Shape("c-loop", [c, "loop"], is_loop=True),
        Shape("python-threads", [*python, "threads"]),
        Shape("python-asyncio", [*python, "asyncio"], cancels=True),
        Shape("python-loop", [*python, "loop"], is_loop=True),
    ]
    pairs = [Shape("python-pair", [*python, "pair"])]
    package = BUILD / "sdk/node_modules/railgun/dist/node.js"
    if is_installed("javascript", package):
        node = ["node", f"{HERE}/worker.mjs", str(package)]
        shapes += [Shape("js-run", [*node, "run"]), Shape("js-loop", [*node, "loop"], is_loop=True)]
        pairs.append(Shape("js-pair", [*node, "pair"]))
    alone = shapes + [NATS] * (is_long and is_installed("nats_js", GATEWAYS / "node_modules"))
    dice.shuffle(alone)
    return (
        [("shared", shapes), ("keyed", shapes)]
        + [("two groups", [shape] * 2) for shape in pairs]
        + [("shared", [shape] * 2) for shape in alone]
    )


def main(rounds: int = 1) -> None:
    """Run one storm."""
    seed = int(os.environ.get("SEED") or 1)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the nodes are ended
    os.environ["PATH"] = f"{BUILD}/bin:{os.environ['PATH']}"
    plan = cycle(teams(random.Random(seed), rounds > 1))
    with (
        tempfile.TemporaryDirectory(prefix="railgun-sdk.") as folder,
        running(Path(folder), 3, has_nats=True) as nodes,
        railgun.connect(",".join(node.address for node in nodes), timeout=WAIT_SECONDS) as client,
    ):
        os.environ["PYTHONPATH"] = shutil.copytree(f"{BUILD}/sdk/python", f"{folder}/python")
        compileall.compile_dir(f"{folder}/python", quiet=1)  # or each start of a worker does it
        for number in range(rounds):
            mode, shapes = next(plan)
            servers = [node.nats_address if NATS in shapes else node.address for node in nodes]
            with ExitStack() as stack:
                team = Team(stack, Path(folder), f"jobs{number}", servers)
                current = Round(team, client, nodes, random.Random(f"{seed} {number}"))
                try:
                    current.play(mode, shapes, rounds > 1)
                except (AssertionError, TimeoutError):
                    current.explain()
                    raise
            who = shapes[0].name if shapes[0] is shapes[1] else f"all shapes, {mode}"
            print(f"seed {seed}, {who}: {len(team.jobs)} jobs, {len(team.workers)} workers started")
    print("1 passed, 0 failed")


if __name__ == "__main__":
    main(*map(int, sys.argv[2:]))
