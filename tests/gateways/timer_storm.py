"""timer_storm: programs use timers while nodes fail, one clock is wrong, and the sites switch.

    PYTHONPATH=BUILD_DIR/sdk/python timer_storm.py BUILD_DIR SWITCHES FAULTS [WORD]

The source meets FAULTS faults before each planned switch, and after the last one. Their names
contain WORD. In the end, each timer must have fired once, none early, and none after a confirmed
cancel (timer_loads.py). After a failure, the logs of the nodes are in BUILD_DIR/timer-storm.
"""

import logging
import os
import random
import struct
import sys
import time
from contextlib import ExitStack, nullcontext

from gateway_cluster import enter_network
from gateway_node import SEED, Node, build_dir
from mirror_storm import ROUTING, Site, cut_link
from table_loads import DAY
from table_storm import SETTINGS, Clients, connect, tell
from timer_loads import Relay, Reminders, Schedules

CLOCK_ERRORS = (3, 2 * DAY, -3, -5 * 3600)  # seconds
FIRST_FAULTS = ("kill a leader", "cut off a leader")


class SiteWithClocks(Site):
    """The wall clock of one node can be set: see tests/machine/daemon.h."""

    LOGS = "timer-storm"
    wrong: int | None = None

    def make_node(self, number: int, *joining: str) -> Node:
        node = super().make_node(number, *joining)
        (node.dir / "machine").write_bytes(bytes(24))
        node.env["LD_PRELOAD"] = str(build_dir() / "tests/machine.so")
        node.env["ASAN_OPTIONS"] = "verify_asan_link_order=0"
        return node

    def set_wrong_clock(self, seconds: int) -> None:
        """It is always the same node, which leads a table of timers at first."""
        if self.wrong is None:
            self.wrong = self.leader("reminders._timers")
        tell(f"{self.name}: the clock of node {self.wrong + 1} is off by {seconds} s")
        with open(self.nodes[self.wrong].dir / "machine", "r+b") as file:
            file.write(struct.pack("q", seconds))


class Storm(Clients):
    """Programs use the site `sites[0]`. The other one, if there is one, copies it."""

    USUAL = ("READ_ONLY", "STALE_DELIVERY", "NOT_DELIVERED")

    def __init__(self, stack: ExitStack, sites: int, word: str) -> None:
        super().__init__(SEED, 0.1)
        os.environ.update(SETTINGS)
        ROUTING.write_text("1")
        self.sites = [SiteWithClocks(stack, number, 3) for number in range(sites)]
        self.hosts = self.sites[0].hosts
        self.word, self.strikes = word, 0
        with connect(self.hosts[0]) as client:
            self.loads = [Reminders(client), Schedules(client), Relay(client)]
        for standby in self.sites[1:]:
            standby.mirror(self.sites[0])

    def strike(self) -> None:
        site = self.sites[0]
        site.set_wrong_clock(CLOCK_ERRORS[(SEED + self.strikes) % len(CLOCK_ERRORS)])
        self.wait_for_progress(5)
        stream = self.dice.choice(self.loads).name + self.dice.choice(["", "._timers", "._timers"])
        victim = site.leader(stream)
        faults = site.faults(victim) | {"cut the link": cut_link}
        names = [name for name in faults if self.word in name]
        first = [name for name in FIRST_FAULTS[self.strikes :] if name in names]
        name = first[0] if first else self.dice.choice(names)
        self.strikes += 1
        tell(f"{site.name}: {name}; node {victim + 1} leads {stream}")
        with faults[name]():
            time.sleep(self.dice.uniform(2, 7))
        self.wait_for_progress(5)
        if name.startswith("lose a"):  # the next fault must not take a second replica
            site.set_wrong_clock(0)
            site.insist("cluster status --wait")

    def switch(self) -> None:
        """In about half of them, the copies are behind at the freeze."""
        source, standby = self.sites
        with cut_link() if self.dice.random() < 0.5 else nullcontext():
            self.wait_for_progress(5)
            source.insist("stream freeze # --wait 30s")
        standby.insist("mirror promote m --timeout 30s")
        tell(f"switched to {standby.name}")

    def blow(self, switches: int, faults: int) -> None:
        for number in range(switches + 1):
            with self.programs(lambda load: load.writers + load.followers):
                self.wait_for_progress()
                for _ in range(faults):
                    self.strike()
                if number == switches:
                    break
                self.switch()
            self.sites.reverse()
            self.hosts = self.sites[0].hosts
            if number == 0:
                self.sites[1].mirror(self.sites[0])
        tell(f"errors: {dict(self.errors)}")

    def check(self) -> None:
        with self.programs(lambda load: load.followers), connect(self.hosts[0]) as client:
            for load in self.loads:
                load.settle(client.stream(load.name))
                load.check(client.stream(load.name))
                tell(f"{load.name}: {load}")


def main() -> None:
    logging.disable()  # the library reports each interruption
    random.seed(SEED)
    switches, faults = map(int, sys.argv[2:4])
    with ExitStack() as stack:
        storm = Storm(stack, 2 if switches else 1, "".join(sys.argv[4:]))
        storm.blow(switches, faults)
        storm.check()
        for site in storm.sites:
            site.finish()
    print("1 passed, 0 failed")


if __name__ == "__main__" and enter_network():
    main()
