"""table_storm: programs use tables, a compacted stream and a work queue on nodes that fail.

    PYTHONPATH=BUILD_DIR/sdk/python table_storm.py BUILD_DIR [FAULTS]

Without FAULTS, three nodes get a short list of faults. With it, there are four nodes. In the end,
the streams are checked (table_loads.py), restored from the object store, and checked again. After a
failure, the logs of the nodes are in BUILD_DIR/table-storm.
"""

import json
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path

import railgun
from gateway_cluster import Cluster, enter_network
from gateway_node import PATIENCE, SEED, Node, build_dir, run, wait_for
from table_loads import Batches, Load, Program, Queue, Table, now, values_of

SETTINGS = {
    "RAILGUN_LOGD_JOURNAL_FILE_SIZE": "1M",
    "RAILGUN_LOGD_JOURNAL_RESERVE": "4M",
    "RAILGUN_LOGD_JOURNAL_RELEASE_INTERVAL": "200ms",
    "RAILGUN_LOGD_HISTORY_JOURNAL": "1M",
    "RAILGUN_LOGD_LIMITS_BATCH_SIZE": "256K",
    "RAILGUN_LOGD_LIMITS_RECORD_SIZE": "64K",
    "RAILGUN_LOGD_MEMORY_TAIL": "256K",
    "RAILGUN_RAFTD_JOURNAL_FILE_BYTES": "1M",
    "RAILGUN_RAFTD_JOURNAL_RESERVE": "1M",
    "RAILGUN_RAFTD_STORE_LOOK_EVERY": "500ms",
}
PORT = ("--port", "7470")
SHORT_PLAN = [("cut off", "one"), ("lose the database", "three"), ("reboot in quiet", "one")]
LEASE = 4  # seconds; also the length of a quiet period


def tell(text: str) -> None:
    print(f"{time.strftime('%T')} {now():7.2f} {text}", flush=True)


def connect(host: str, timeout: float = PATIENCE) -> railgun.Client:
    return railgun.connect(f"{host}:{PORT[1]}", timeout=timeout, connect_timeout=timeout)


def insist(node: Node, *words: str) -> str:
    """Run adminctl until it succeeds: on a busy machine, leaders may change at any time."""
    until = now() + PATIENCE
    while now() < until:
        with suppress(AssertionError):
            return node.adminctl(*words)
        time.sleep(0.5)
    return node.adminctl(*words)


def verify(node: Node) -> None:
    def is_complete() -> bool:
        command = node.command("stream", "verify", "--all", "-o", "json")
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        for state in "damaged", "different", "missing":
            assert f'"{state}"' not in done.stdout, done.stdout
        return done.returncode == 0

    wait_for(is_complete)


def stop_and_check(node: Node) -> None:
    node.adminctl("down")
    run(node.program, "fsck", node.dir)
    logs = "".join(file.read_text(errors="replace") for file in node.dir.glob("log/*"))
    crashes = re.findall(r'event="daemon ended"(?!.* signal=9).*', logs)
    assert not crashes, crashes


class Clients:
    """Runs the programs of some loads."""

    USUAL: tuple[str, ...] = ()  # more errors that are no failure

    def __init__(self, seed: int, pause: float) -> None:
        self.dice = random.Random(seed)
        self.pause = pause
        self.hosts: list[str] = []
        self.loads: list[Load] = []
        self.steps: Counter[str] = Counter()
        self.errors: Counter[str] = Counter()
        self.running: list[Future[None]] = []
        self.awake = threading.Event()
        self.awake.set()

    @contextmanager
    def quiet(self) -> Iterator[None]:
        """Let the programs that write rest after their present step."""
        self.awake.clear()
        try:
            yield
        finally:
            self.awake.set()

    def repeat(self, name: str, program: Program, seed: float, stop: threading.Event) -> None:
        """Run a program. After an error that faults can cause, it starts again on some node."""
        dice = random.Random(seed)
        while not stop.wait(0.1):
            try:
                with connect(dice.choice(self.hosts), dice.choice([1, 3, 10])) as client:
                    for is_progress in program(client.stream(name), dice):
                        self.steps[name] += is_progress
                        if is_progress:
                            self.awake.wait()
                        if stop.wait(self.pause - now() % self.pause):  # all at once, so they race
                            break
            except railgun.Error as error:
                self.errors[error.name] += 1
                if not (error.retryable or isinstance(error, OSError) or error.name in self.USUAL):
                    raise

    @contextmanager
    def programs(self, choose: Callable[[Load], list[Program]]) -> Iterator[None]:
        stop = threading.Event()
        with ThreadPoolExecutor(100) as threads:
            self.running += [
                threads.submit(self.repeat, load.name, program, self.dice.random(), stop)
                for load in self.loads
                for program in choose(load)
            ]
            try:
                yield
            finally:
                stop.set()
        self.raise_failures()

    def raise_failures(self) -> None:
        for program in filter(Future.done, self.running):
            program.result()

    def wait_for_progress(self, steps: int = 15) -> None:
        before, until = self.steps.copy(), now() + PATIENCE
        for load in self.loads:
            while self.steps[load.name] < before[load.name] + steps:
                self.raise_failures()
                assert now() < until, f"{load.name} does not go on: {self.errors}"
                time.sleep(0.1)


class Storm(Clients):
    """The nodes, the programs and the faults."""

    def __init__(self, stack: ExitStack, seed: int, *, is_long: bool) -> None:
        super().__init__(seed, 0.03 if is_long else 0.1)
        lag = self.dice.choice(["2s", "10s"])
        os.environ.update(SETTINGS, RAILGUN_RAFTD_STORE_MAX_LAG=lag)
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="rg-")))
        self.cluster = Cluster(stack, *PORT)
        self.nodes = self.cluster.nodes
        first = self.nodes[0]
        if is_long:
            token = first.adminctl("cluster", "token").strip()
            self.nodes.append(stack.enter_context(self.cluster.make_node(4, "--join", token)))
        stack.push(self.keep_logs)
        (folder / "store").mkdir()
        self.store, self.key = f"dir:{folder}/store", folder / "key"
        insist(first, "store", "set", self.store)
        self.key.write_text(first.adminctl("store", "key"))
        with connect("10.9.0.1") as client:
            self.tables = [Table(client, "one", 1), Table(client, "three", 3)]
            self.tables += [Table(client, "forgetful", 3, 0.3)] if is_long else []
            self.batches = [Batches(client, "compacted", table=False)]
            self.batches += [Batches(client, "bulk", table=True)] if is_long else []
            self.loads = [*self.tables, *self.batches, Queue(client, "jobs")]
            client.ensure_stream("leases", table=True)
        insist(first, "store", "ship", "--wait")
        self.hosts = [f"10.9.0.{i + 1}" for i in range(len(self.nodes))]

    def keep_logs(self, failure: object, *_: object) -> None:
        for number, node in enumerate(self.nodes if failure else [], 1):
            copy = build_dir() / f"table-storm/{number}"
            shutil.copytree(node.dir / "log", copy, dirs_exist_ok=True)

    # --- faults ---

    def others(self, victim: int) -> list[int]:
        return [i for i in range(len(self.nodes)) if i != victim]

    @contextmanager
    def lose(self, victim: int, part: str) -> Iterator[None]:
        with self.cluster.kill(victim):
            yield
            shutil.rmtree(self.nodes[victim].dir / part)

    @contextmanager
    def lose_chunks(self, victim: int) -> Iterator[None]:
        """A replica misses uploaded records only when it reads them. Then it must repair them."""
        with self.lose(victim, "data/logd/chunks"):
            yield
        insist(self.nodes[victim], "stream", "verify", "--all")

    @contextmanager
    def kill_daemon(self, victim: int, daemon: str) -> Iterator[None]:
        self.nodes[victim].kill(daemon)
        yield

    @contextmanager
    def kill_all_logds(self, _: int) -> Iterator[None]:
        for node in self.nodes:
            node.kill("logd")
        yield

    @contextmanager
    def move(self, victim: int) -> Iterator[None]:
        for load in self.loads:
            to = ",".join(str(i + 1) for i in self.dice.sample(self.others(victim), 3))
            insist(self.nodes[victim], "stream", "move", load.name, "--to", to)
        yield

    @contextmanager
    def interrupt_move(self, victim: int) -> Iterator[None]:
        with self.move(victim):
            self.dice.choice(self.nodes).kill("logd")
            yield

    @contextmanager
    def lose_all_databases(self, _: int) -> Iterator[None]:
        for node in self.nodes:
            node.signal_all(signal.SIGKILL)
        for node in self.nodes:
            run("flock", node.dir / "data/logd/lock", "rm", "-r", node.dir / "data/logd/db")
        with ThreadPoolExecutor() as threads:
            list(threads.map(Node.up, self.nodes))
        yield

    @contextmanager
    def reboot(self, victim: int) -> Iterator[None]:
        self.nodes[victim].signal_all(signal.SIGKILL)
        yield
        self.cluster.boot(victim)

    def power_cut(self, victims: list[int]) -> None:
        for victim in victims:
            self.nodes[victim].signal_all(signal.SIGKILL)
        time.sleep(LEASE)
        with ThreadPoolExecutor() as threads:
            list(threads.map(self.cluster.boot, victims))
        insist(self.nodes[0], "cluster", "status", "--wait")

    def place_leases(self, nodes: list[int]) -> None:
        """Let the first of these nodes lead. Without a drain, that would take half a minute."""

        def is_led() -> bool:
            leader = self.leader_of("leases")
            for verb in ("drain", "undrain") if leader not in (0, nodes[0] + 1) else ():
                insist(self.nodes[0], "node", verb, str(leader))
            return leader == nodes[0] + 1

        to = ",".join(str(i + 1) for i in nodes)
        insist(self.nodes[0], "stream", "move", "leases", "--to", to)
        wait_for(is_led)

    @contextmanager
    def lease(self, seconds: int) -> Iterator[None]:
        """Take a lease in a table that nobody else uses. It must end, but not early."""
        began, node = now(), self.nodes[0]
        insist(node, "put", "leases", "lock", "held", "--ttl", f"{seconds}s")
        yield
        wait_for(lambda: "held" not in insist(node, "read", "leases"))
        assert now() - began >= seconds, f"a lease of {seconds} s has ended after {now() - began}"

    @contextmanager
    def reboot_in_quiet(self, victim: int) -> Iterator[None]:
        """No entry tells the returning node the time. It gives a lease, which another one ends."""
        nodes = [victim, *self.others(victim)[:2]]
        if len(self.nodes) > len(nodes):
            self.place_leases(nodes)
        with self.quiet():
            self.power_cut([victim])
            self.place_leases(nodes)
            with self.lease(LEASE):
                self.place_leases(nodes[::-1])
        yield

    @contextmanager
    def reboot_all(self, _: int) -> Iterator[None]:
        with self.lease(3 * LEASE):
            self.power_cut([*range(len(self.nodes))])
        yield

    @contextmanager
    def move_in_quiet(self, victim: int) -> Iterator[None]:
        with self.quiet():
            time.sleep(LEASE)
            with self.move(victim):
                self.place_leases(self.others(victim))
            with self.lease(LEASE):
                self.place_leases(self.others(victim)[::-1])
        yield

    @contextmanager
    def stutter(self, _: int) -> Iterator[None]:
        """Many elections in a row, and old leaders that wake up with requests."""
        for _ in range(6):
            with self.cluster.hang(self.dice.randrange(len(self.nodes)), "logd"):
                time.sleep(self.dice.uniform(0.5, 2.5))
        yield

    @contextmanager
    def restored(self) -> Iterator[railgun.Client]:
        with Node(*PORT) as node:
            node.adminctl("restore", "--from", self.store, "--key", str(self.key))
            node.adminctl("cluster", "resume")
            with connect("127.0.0.1") as client:
                yield client
            verify(node)

    @contextmanager
    def rehearse(self, _: int) -> Iterator[None]:
        """A restore during uploads may have old values, but must have every key."""
        with self.restored() as client:
            for load in self.batches:
                missing = load.STEADY - values_of(client.stream(load.name)).keys()
                assert not missing, f"the restored {load.name} lacks {missing}"
        yield

    def faults(self) -> dict[str, Callable[[int], AbstractContextManager[None]]]:
        cluster, daemons = self.cluster, ("logd", "raftd", "frontd", "tierd")
        return {
            "kill": cluster.kill,
            "hang": cluster.hang,
            "restart": cluster.restart,
            "cut off": lambda i: cluster.cut(i, *self.others(i)),
            "cut a link": lambda i: cluster.cut(i, self.dice.choice(self.others(i))),
            "lose the database": partial(self.lose, part="data/logd/db"),
            "lose the chunks": self.lose_chunks,
            "lose the disk": partial(self.lose, part="data/logd"),
            "kill all logds": self.kill_all_logds,
            "lose all databases": self.lose_all_databases,
            "reboot": self.reboot,
            "reboot in quiet": self.reboot_in_quiet,
            "reboot all": self.reboot_all,
            "move in quiet": self.move_in_quiet,
            "stutter": self.stutter,
            "move": self.move,
            "interrupt a move": self.interrupt_move,
            "rehearse a restore": self.rehearse,
            **{f"hang {name}": partial(cluster.hang, daemon=name) for name in daemons},
            **{f"kill {name}": partial(self.kill_daemon, daemon=name) for name in daemons[:3]},
        }

    def plan(self, count: int) -> list[tuple[str, str]]:
        """Choose faults, each for the leader of some stream."""
        names = [*self.faults()]
        chosen = self.dice.sample(names * -(-count // len(names)), count)
        return [(name, self.dice.choice(self.loads).name) for name in chosen]

    def leader_of(self, stream: str) -> int:
        info = json.loads(insist(self.nodes[0], "stream", "info", stream, "-o", "json"))
        return next((each["node"] for each in info["replicas"] if each["role"] == "leader"), 0)

    def strike(self, fault: str, stream: str) -> None:
        leader = self.leader_of(stream) or 1
        tell(f"{fault}: node {leader}, which leads {stream}")
        with self.faults()[fault](leader - 1):
            self.wait_for_progress()
        insist(self.nodes[0], "cluster", "status", "--wait")
        self.wait_for_progress()

    # --- the whole run ---

    def blow(self, plan: list[tuple[str, str]]) -> None:
        with self.programs(lambda load: load.followers):
            with self.programs(lambda load: load.writers):
                self.wait_for_progress()
                for fault, stream in plan:
                    self.strike(fault, stream)
            tell(f"errors: {dict(self.errors)}")
            for table in self.tables:
                table.check_history()
            with connect("10.9.0.1") as client:
                for load in self.loads:
                    load.settle(client.stream(load.name))
                    load.check(client.stream(load.name))
                    tell(f"{load.name}: {load}")

    def check_disks_and_store(self) -> None:
        verify(self.nodes[0])
        insist(self.nodes[0], "store", "ship", "--wait")
        for node in self.nodes:
            stop_and_check(node)
        tell("restore")
        with self.restored() as client:
            for load in self.loads:
                load.check(client.stream(load.name))


def main(faults: int = 0) -> None:
    with ExitStack() as stack:
        storm = Storm(stack, SEED, is_long=faults != 0)
        storm.blow(storm.plan(faults) or SHORT_PLAN)
        storm.check_disks_and_store()
    print("1 passed, 0 failed")


if __name__ == "__main__" and enter_network():
    main(*map(int, sys.argv[2:]))
