"""bad_days: daemons and nodes of a cluster fail, while programs of all libraries use it at once.

Each library has a publisher, a reader, a consumer of a keyed group, and a stage that copies the
stream with transactions. Record n has the payload n. For them, every fault must be only a pause.
"""

import signal
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial

from scenarios import payloads, read_all, same
from sdk_drivers import WAIT_MS, Driver, Json
from sdk_nodes import Node, send_signal, wait_for

ROUND = 40  # records that the publisher sends at once
KEYS = 20
HANG_SECONDS = 0.3


class Programs:
    """The programs of one library. Each has a thread that steers it, and checks what it gets."""

    def __init__(self, library: str, new_driver: Callable[[], Driver], server: str) -> None:
        self.library, self.source, self.target = library, f"{library}.in", f"{library}.out"
        self.drivers = self.publisher, self.consumer, self.stage = [new_driver() for _ in range(3)]
        for driver in self.drivers:
            driver("connect", server=server, timeout_ms=WAIT_MS)
        for stream in self.source, self.target:
            self.publisher("ensure_stream", stream=stream)
        self.consumer("read", "r", stream=self.source)
        self.consumer("consume", "c", stream=self.source, group="keyed", mode="keyed")
        self.stage(
            "consume", "c", stream=self.source, group="stage", mode="exclusive", transactional=True
        )
        self.stage("read", "r", stream=self.target)
        self.published = self.read = self.copied = 0
        self.goal = 0  # the publisher pauses when it has published so many
        self.seen: set[int] = set()
        self.acknowledged: set[int] = set()
        self.ending = threading.Event()

    def repeat(self, step: Callable[[], None]) -> None:
        """Run one of the programs until the end."""
        while not self.ending.is_set():
            step()

    def publish(self) -> None:
        """Every publish succeeds, at the next offset."""
        if self.published >= self.goal:
            self.ending.wait(0.02)
            return
        numbers = [*range(self.published + 1, self.published + 1 + ROUND)]
        messages = [{"payload": str(n), "key": str(n % KEYS)} for n in numbers]
        answer = self.publisher("publish_many", stream=self.source, messages=messages)
        same(answer["results"], numbers)
        self.published += ROUND

    def follow(self, driver: Driver, last: int) -> int:
        """A reader gets every record once and in order. Return the new last offset."""
        records = driver.poll("r", self.published - last) if self.published > last else []
        numbers = range(last + 1, last + 1 + len(records))
        same([(r["offset"], r["payload"]) for r in records], [(n, b"%d" % n) for n in numbers])
        return last + len(records)

    def consume(self) -> None:
        """No message overtakes one with its key, or comes after its durable acknowledgement."""
        messages = self.consumer.poll("c", KEYS)
        for message in messages:
            number = message["offset"]
            same(message["payload"], b"%d" % number)
            assert number <= KEYS or number - KEYS in self.seen, f"{number} came too early"
            assert number not in self.acknowledged, f"{number} came after its acknowledgement"
            self.seen.add(number)
        if offsets := offsets_of(messages):
            self.consumer.attempt("ack", of="c", offsets=offsets[:-1])
            if "error" not in self.consumer.attempt("ack", of="c", offsets=offsets[-1:], sync=True):
                self.acknowledged.add(offsets[-1])
        self.read = self.follow(self.consumer, self.read)

    def copy(self) -> None:
        """Commits may fail, but the target becomes an exact copy."""
        if offsets := offsets_of(self.stage.poll("c", ROUND)):
            commits = [
                {"offsets": [n], "outputs": [{"stream": self.target, "payload": str(n)}]}
                for n in offsets
            ]
            self.stage("commit", of="c", commits=commits)
        self.copied = self.follow(self.stage, self.copied)

    def progress(self) -> list[int]:
        """Return how many records each program has handled."""
        return [self.published, self.read, len(self.seen), self.copied]

    def check_streams(self) -> None:
        """Both streams have every record once and in order, and nothing else."""
        for stream in self.source, self.target:
            wanted = [b"%d" % n for n in range(1, self.published + 1)]
            same(payloads(read_all(self.publisher, stream)), wanted)


def offsets_of(messages: list[Json]) -> list[int]:
    """Return each offset once: after a fault, a message may be in the list twice."""
    return sorted({message["offset"] for message in messages})


class BadDay:
    """The faults, and the programs that suffer them."""

    def __init__(self, nodes: list[Node], programs: list[Programs]) -> None:
        self.nodes, self.programs = nodes, programs
        self.threads: dict[Future[None], str] = {}

    def wait(self, condition: Callable[[Programs], bool]) -> None:
        """Wait until something is true of all libraries. Fail if one of their checks has."""

        def holds() -> bool:
            for thread, library in self.threads.items():
                if thread.done():
                    raise AssertionError(f"the library {library}") from thread.exception()
            return all(map(condition, self.programs))

        try:
            wait_for("progress", holds)
        except (AssertionError, TimeoutError):
            print({one.library: one.progress() for one in self.programs})
            raise

    def begin_work(self) -> None:
        """Let the publishers run without a pause, and wait until all do."""
        before = {one: one.published for one in self.programs}
        for one in self.programs:
            one.goal = one.published + 25 * ROUND
        self.wait(lambda one: one.published > before[one])

    def finish_work(self) -> None:
        """Wait until all programs have handled records that were published after the fault."""
        for one in self.programs:
            one.goal = one.published + 2 * ROUND
        self.wait(lambda one: min(one.progress()) >= one.goal)

    def busiest(self) -> Node:
        """Return the node with most clients."""
        return max(self.nodes, key=lambda node: int(node.status()["connections"]))

    def kill_frontd(self) -> None:
        """First logd hangs, then frontd. So publishes are stored, but their answers are lost."""
        frontd = self.busiest().pids("frontd")
        logds = [pid for node in self.nodes for pid in node.pids("logd")]
        self.begin_work()
        send_signal(logds, signal.SIGSTOP)
        for one in self.programs:
            one.goal += ROUND
        time.sleep(HANG_SECONDS)
        send_signal(frontd, signal.SIGSTOP)
        send_signal(logds, signal.SIGCONT)
        time.sleep(HANG_SECONDS)
        send_signal(frontd, signal.SIGKILL)
        self.finish_work()

    def kill_logd(self, node: Node) -> None:
        """Kill a logd, and so the leaders of some streams."""
        self.begin_work()
        send_signal(node.pids("logd"), signal.SIGKILL)
        self.finish_work()

    def kill_node(self) -> None:
        """The programs must go on without the node."""
        node = self.busiest()
        self.begin_work()
        node.kill()
        self.finish_work()
        node.start()

    def hang_node(self) -> None:
        """The programs must go on while the node hangs, and when it wakes with their old frames."""
        pids = self.busiest().pids()
        self.begin_work()
        send_signal(pids, signal.SIGSTOP)
        self.finish_work()
        send_signal(pids, signal.SIGCONT)
        self.finish_work()

    def run(self) -> Iterator[str]:
        """Cause the faults. Yield the name of each that the programs have survived."""
        faults: dict[str, Callable[[], None]] = {"a_killed_frontd": self.kill_frontd}
        for number, node in enumerate(self.nodes, 1):
            faults[f"a_killed_logd_on_node_{number}"] = partial(self.kill_logd, node)
        faults |= {"a_killed_node": self.kill_node, "a_hung_node": self.hang_node}
        pool = ThreadPoolExecutor(3 * len(self.programs))
        try:
            for one in self.programs:
                for step in one.publish, one.consume, one.copy:
                    self.threads[pool.submit(one.repeat, step)] = one.library
            for name, fault in faults.items():
                fault()
                self.nodes[0].adminctl("cluster", "status", "--wait")
                yield f"programs_survive_{name}"
        finally:
            for one in self.programs:
                one.ending.set()
            pool.shutdown(wait=False)
        for thread in self.threads:
            thread.result()
        for one in self.programs:
            one.check_streams()
        yield "nothing_is_lost_doubled_or_reordered"
