"""mirror_storm: programs switch between two sites, while nodes and the link between them fail.

    PYTHONPATH=BUILD_DIR/sdk/python mirror_storm.py BUILD_DIR SWITCHES FAULTS NODES [WORD]

Consumers of Kafka and JetStream run at both sites all the time (mirror_crew.py).
FAULTS of the switches meet a fault, whose name contains WORD. NODES is 3 or 1, for each site. In
the end, the streams are checked (mirror_loads.py), and one site is lost. After a failure, the logs
of the nodes are in BUILD_DIR/mirror-storm.
"""

import json
import logging
import os
import random
import shutil
import signal
import statistics
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

from gateway_cluster import Cluster, enter_network
from gateway_node import PATIENCE, SEED, Node, build_dir, run, wait_for
from mirror_crew import Crew
from mirror_loads import Bills, Events, Pipeline, StrictQueue
from table_loads import Table, now
from table_storm import PORT, SETTINGS, Clients, connect, stop_and_check, tell, verify

ROUTING = Path("/proc/sys/net/ipv4/ip_forward")  # of this program's own network
SURVIVED = ("leader", "logd", "raftd", "database", "disk")  # these faults outlast their switch
# A Kafka client needs one session timeout (45 s) to leave a coordinator that hangs. Its old member
# expires after another one.
SWITCH_SECONDS = 2 * PATIENCE
GATEWAYS = ("--nats-port", "4222", "--kafka-port", "9092")
Fault = Callable[[], AbstractContextManager[None]]


class Site(Cluster):
    """A cluster that reaches the other one through this program's network."""

    LOGS = "mirror-storm"

    def __init__(self, stack: ExitStack, site: int, size: int) -> None:
        super().__init__(stack, *PORT, *GATEWAYS, site=site, size=size)
        self.name = ("east", "west")[site]
        self.hosts = [f"{self.net}.{i + 1}" for i in range(size)]
        self.url = "railgun://" + ",".join(f"{host}:{PORT[1]}" for host in self.hosts)
        self.victim: Node | None = None  # commands avoid it
        stack.push(self.keep_logs)
        for node in self.nodes:
            run(*node.prefix, "ip", "route", "add", "10.9.0.0/16", "via", f"{self.net}.9")
        self.secret = self.nodes[0].adminctl("user", "add", "mirror", "--role", "read")

    def keep_logs(self, failure: object, *_: object) -> None:
        for number, node in enumerate(self.nodes if failure else [], 1):
            copy = build_dir() / f"{self.LOGS}/{self.name}{number}"
            shutil.copytree(node.dir / "log", copy, dirs_exist_ok=True)

    def ask(self, words: str, stdin: str = "") -> Any:
        node = random.choice([n for n in self.nodes if n is not self.victim] or self.nodes)
        return json.loads(node.adminctl(*words.split(), "-o", "json", stdin=stdin))

    def insist(self, words: str, stdin: str = "") -> Any:
        until, told = now() + SWITCH_SECONDS, ""
        while now() < until:
            try:
                return self.ask(words, stdin)
            except AssertionError as error:
                reason = str(error).rpartition('"message": ')[2].partition(', "remedy"')[0]
                if reason != told:
                    tell(f"  {self.name} repeats `{words}`: {(told := reason)}")
            time.sleep(1)
        return self.ask(words, stdin)

    def mirror(self, source: "Site") -> None:
        self.insist(f"mirror ensure m --from {source.url} --secret-file -", source.secret)

    def copies(self) -> dict[str, Any]:
        return {each["stream"]: each for each in self.ask("mirror info m")["copies"]}

    def leader(self, stream: str) -> int:
        replicas = self.insist(f"stream info {stream}").get("replicas", [])
        return next((each["node"] - 1 for each in replicas if each["role"] == "leader"), 0)

    def records(self, stream: str) -> list[tuple[int, str]]:
        with connect(self.hosts[0]) as client:
            return [(each.offset, each.text) for each in client.stream(stream).read()]

    def signal_copiers(self, how: int) -> None:
        for pushd in (node.pid("pushd") for node in self.nodes):
            for pid in Path(f"/proc/{pushd}/task/{pushd}/children").read_text().split():
                with suppress(ProcessLookupError):
                    os.kill(int(pid), how)

    @contextmanager
    def disturb_copiers(self, how: int) -> Iterator[None]:
        self.signal_copiers(how)
        try:
            yield
        finally:
            self.signal_copiers(signal.SIGCONT)

    @contextmanager
    def slow_link(self) -> Iterator[None]:
        run(*f"tc qdisc add dev {self.bridge} root tbf rate 200kbit burst 4k latency 1s".split())
        yield
        run("tc", "qdisc", "del", "dev", self.bridge, "root")

    @contextmanager
    def lose(self, victim: int, part: str) -> Iterator[None]:
        with self.kill(victim):
            yield
            shutil.rmtree(self.nodes[victim].dir / part)

    @staticmethod
    @contextmanager
    def kill_together(nodes: list[Node]) -> Iterator[None]:
        for node in nodes:
            node.signal_all(signal.SIGKILL)
        yield
        with ThreadPoolExecutor() as threads:
            list(threads.map(Node.up, nodes))

    def finish(self) -> None:
        """Compare the replicas, stop the nodes, and check what they leave."""
        verify(self.nodes[0])
        for node in self.nodes:
            stop_and_check(node)

    def faults(self, victim: int) -> dict[str, Fault]:
        self.victim = self.nodes[victim]
        faults: dict[str, Fault] = {
            "kill all nodes": partial(self.kill_together, self.nodes),
            "hang a leader": partial(self.hang, victim),
            "hang logd": partial(self.hang, victim, "logd"),
            "hang raftd": partial(self.hang, victim, "raftd"),
            "lose a database": partial(self.lose, victim, "data/logd/db"),
        }
        if others := [i for i in range(len(self.nodes)) if i != victim]:
            faults |= {
                "kill a leader": partial(self.kill, victim),
                "cut off a leader": partial(self.cut, victim, *others),
                "lose a disk": partial(self.lose, victim, "data/logd"),
                "lose the majority": partial(self.kill_together, [self.nodes[i] for i in others]),
            }
        return faults


@contextmanager
def cut_link() -> Iterator[None]:
    ROUTING.write_text("0")
    yield
    ROUTING.write_text("1")


@contextmanager
def flap_link(seconds: float) -> Iterator[None]:
    """With very short cuts, the link loses half of the packets."""

    def flap() -> None:
        while goes_on:
            with cut_link():
                time.sleep(random.uniform(0, seconds))
            time.sleep(random.uniform(0, seconds))

    with ThreadPoolExecutor() as threads:
        goes_on = True
        threads.submit(flap)
        try:
            yield
        finally:
            goes_on = False


def go_back_without_a_leader(east: Site, west: Site) -> None:
    """A stream without a leader cannot become a copy again. A switch must not leave it behind."""
    east.ask("stream ensure lone --replicas 1")
    east.ask("stream ensure other")
    west.mirror(east)
    east.insist("stream freeze #")
    west.insist("mirror promote m")
    with east.faults(east.leader("lone"))["kill a leader"]():
        west.insist("stream freeze #")
        with suppress(AssertionError):
            east.ask(f"mirror ensure m --from {west.url} --secret-file -", west.secret)
        wait_for(lambda: "'lone': NO_QUORUM" in east.insist("mirror info m")["problem"])
        with suppress(AssertionError):
            east.ask("mirror promote m --timeout 3s")
        assert east.copies()["other"]["state"] != "promoted"
    assert len(east.insist("mirror promote m")) == 2
    for kind, name in ("mirror", "m"), ("stream", "lone"), ("stream", "other"):
        for site in east, west:
            site.insist(f"{kind} delete {name} --yes {name}")


def switch_while_raftd_hangs(east: Site, west: Site) -> None:
    """The copier has asked the first node, whose catalogue becomes outdated."""
    east.insist("stream ensure early")
    west.mirror(east)
    wait_for(lambda: "early" in west.copies())
    with east.faults(0)["hang raftd"]():
        east.insist("stream ensure late")
        east.insist("pub late", "x\n" * 50000)
        east.insist("stream freeze #")
        assert len(west.insist("mirror promote m --timeout 30s")) == 2
    east.insist("cluster status --wait")
    assert west.records("late") == east.records("late")
    west.insist("mirror delete m --yes m")
    for site in east, west:
        for name in "early", "late":
            site.insist(f"stream delete {name} --yes {name}")


class Storm(Clients):
    """Programs use the site `source`, and `standby` copies it."""

    USUAL = ("READ_ONLY", "STALE_DELIVERY", "NOT_DELIVERED")

    def __init__(self, stack: ExitStack, seed: int, size: int) -> None:
        super().__init__(seed, 0.05)
        os.environ.update(SETTINGS)
        self.source, self.standby = Site(stack, 0, size), Site(stack, 1, size)
        self.hosts = self.source.hosts
        ROUTING.write_text("1")
        if size > 1:
            switch_while_raftd_hangs(self.source, self.standby)
            go_back_without_a_leader(self.source, self.standby)
        with connect(self.hosts[0]) as client:
            self.pipeline = Pipeline(client)
            self.loads = [self.pipeline, Bills(), Table(client, "table", 1)]
            self.loads.append(StrictQueue(client, "jobs"))
            self.loads.append(Events(client))
        self.crew = Crew(stack, Events.name, 0.005)
        self.crew.start(self.source.name, self.source.nodes)
        self.has_switched = threading.Event()
        self.standby.mirror(self.source)

    def all_programs(self) -> AbstractContextManager[None]:
        return self.programs(lambda load: load.writers + load.followers)

    def faults(self) -> dict[str, Fault]:
        faults: dict[str, Fault] = {
            "cut the link": cut_link,
            "slow link": self.standby.slow_link,
            "lossy link": partial(flap_link, 0.02),
            "flapping link": partial(flap_link, 3),
            "hang the copiers": partial(self.standby.disturb_copiers, signal.SIGSTOP),
            "kill the copiers": partial(self.standby.disturb_copiers, signal.SIGKILL),
        }
        stream = self.dice.choice(["orders", self.dice.choice(self.loads).name])
        for role, site in ("source", self.source), ("standby", self.standby):
            faults |= {f"{role}: {k}": v for k, v in site.faults(site.leader(stream)).items()}
        return faults

    def check_lag(self, stalled: float | None) -> None:
        """A copy has all that is older than its lag. Nothing was copied since `stalled`."""
        asked, copies = now(), {}
        with suppress(AssertionError):
            copies = self.standby.copies()
        for name, copy in copies.items():
            if copy["lag_ms"] is not None and copy["last_complete"]:
                complete = asked - copy["lag_ms"] / 1000 - 0.1
                assert stalled is None or complete < stalled, f"the lag does not grow: {copy}"
                end = self.pipeline.end_at(complete) if name == "orders" else 0
                assert copy["end"] >= end, f"the lag hides the orders below {end}: {copy}"

    def strike(self, name: str, fault: Fault, after: float) -> None:
        time.sleep(after)
        with ThreadPoolExecutor() as threads, fault():
            stalled = now() if name in ("cut the link", "hang the copiers") else None
            checks = []
            for _ in range(self.dice.randint(3, 12)):
                time.sleep(1)
                checks.append(threads.submit(self.check_lag, stalled))
            if stalled:
                wait(checks)
            if len(self.hosts) > 1 and name.endswith(SURVIVED):
                assert self.has_switched.wait(SWITCH_SECONDS), f"the switch waits for: {name}"
        tell("  the fault is over")
        for check in checks:
            check.result()

    def switch(self, fault: str) -> float:
        """Return the seconds for both commands. The fault begins before them or during them."""
        with self.all_programs(), ThreadPoolExecutor() as threads:
            self.wait_for_progress()
            self.crew.wait_for_work(self.source.name)
            self.has_switched.clear()
            if fault.startswith(("source", "standby", "slow")):  # these also hit the clients
                self.crew.disturbed |= {self.crew.shift, self.crew.shift + 1}
            if fault:
                after = self.dice.choice([self.dice.uniform(-6, 0), self.dice.random()])
                tell(f"{fault}, at {after:+.1f} s")
                struck = threads.submit(self.strike, fault, self.faults()[fault], max(after, 0))
                time.sleep(max(-after, 0))
            began = now()
            ends = self.source.insist("stream freeze # --wait 30s")
            self.crew.end_shift(self.source.name)
            if fault:
                tell("  frozen")
            forks = self.standby.insist("mirror promote m --timeout 30s")
            took = now() - began
            self.has_switched.set()
            assert [each["next_offset"] for each in ends] == [each["fork"] for each in forks], forks
        if fault:
            struck.result()
            for site in self.source, self.standby:
                site.insist("cluster status --wait")
        self.source, self.standby = self.standby, self.source
        self.hosts = self.source.hosts
        return took

    def blow(self, switches: int, count: int, word: str) -> None:
        names = [name for name in self.faults() if word in name]
        plan = self.dice.sample(names * -(-count // len(names)), count) + [""] * (switches - count)
        calm = []
        for number, fault in enumerate(self.dice.sample(plan, switches), 1):
            took = self.switch(fault)
            tell(f"switch {number} to {self.source.name}: {took:.2f} s, {fault or 'no fault'}")
            calm += [] if fault else [took]
            if number == 1:
                self.crew.start(self.source.name, self.source.nodes)
                self.standby.mirror(self.source)
        if calm:
            tell(f"without a fault: median {statistics.median(calm):.2f} s, most {max(calm):.2f} s")
        tell(f"errors: {dict(self.errors)}")

    def check(self) -> None:
        with self.programs(lambda load: load.followers), connect(self.hosts[0]) as client:
            self.pipeline.client = client
            for load in self.loads:
                load.settle(client.stream(load.name))
                load.check(client.stream(load.name))
                tell(f"{load.name}: {load}")
        events = {int(text) for _, text in self.source.records(Events.name)}
        self.crew.finish(self.source.name, events)
        self.standby.insist("mirror verify m")

    def lose_the_source(self) -> None:
        with ExitStack() as outage:
            with self.all_programs():
                self.wait_for_progress()
                outage.enter_context(cut_link())
                self.wait_for_progress()
            self.check_lag(None)
            named = self.standby.insist("mirror promote m --accept-loss")
        lost = {each["stream"]: each["lost_from"] for each in named}
        tell(f"forced promotion: lost from {lost}")
        assert lost["orders"] < self.pipeline.end_at(now())
        for name in Pipeline.STREAMS:
            assert self.standby.records(name) == self.source.records(name)[: lost[name] - 1], name
        wait_for(lambda: self.standby.copies()["orders"]["state"] == "split")
        assert {name: copy["end"] for name, copy in self.standby.copies().items()} == lost


def main() -> None:
    logging.disable()  # the library reports each interruption
    random.seed(SEED)
    switches, faults, size = map(int, sys.argv[2:5])
    with ExitStack() as stack:
        storm = Storm(stack, SEED, size)
        storm.blow(switches, faults, "".join(sys.argv[5:]))
        storm.check()
        storm.lose_the_source()
        for site in storm.source, storm.standby:
            site.finish()
    print("1 passed, 0 failed")


if __name__ == "__main__" and enter_network():
    main()
