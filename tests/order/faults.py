"""faults: what happens at the chosen message, and how the cluster gets back to normal.

The injector cuts a session or crashes a daemon by itself. For the other faults, the injector holds
the message, and a thread here does the rest.
"""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress

from laws.verdict import Broken, eventually

from .cluster import Cluster
from .injector import Action, Key
from .plan import Trial

LATE_S = 0.3  # no daemon gives up in this time
HANDOVER_S = 0.1  # a hand-over lasts so long before the message arrives, and as long after it
RECONNECT_S = 2.0  # some sessions begin again only when a daemon needs them
POLL_S = 0.002


class Fault:
    """One fault of one trial. Use `armed`, and then `recover`."""

    def __init__(self, cluster: Cluster, trial: Trial) -> None:
        self.cluster, self.trial, self.injector = cluster, trial, cluster.injector
        self.message = trial.message
        self.is_over = threading.Event()
        self.repairs = ExitStack()
        self.earlier_sessions = self.injector.session_count()
        self.sessions = self.named_sessions(0)
        self.streams = cluster.streams() if trial.fault == "handover" else []

    def named_sessions(self, first: int) -> set[frozenset[str]]:
        names = {pid: name for name, pid in self.cluster.pids.items()}
        pairs = [pair for pair in self.injector.sessions(first) if set(pair) <= names.keys()]
        return {frozenset(names[pid] for pid in pair) for pair in pairs}

    @contextmanager
    def armed(self) -> Iterator[None]:
        actions = {"cut": Action.CUT, "crash": Action.CRASH}
        holds = {"late": self.delay, "handover": self.hand_over, "stall": self.stall}
        sender, receiver, kind, type_ = self.message
        key = Key(self.cluster.pids[sender], self.cluster.pids[receiver], kind, type_)
        self.injector.arm(actions.get(self.trial.fault, Action.HOLD), key, self.trial.nth)
        thread = threading.Thread(target=self.when_held, args=[holds.get(self.trial.fault)])
        thread.start()
        try:
            yield
        finally:
            self.is_over.set()
            thread.join()
            self.injector.disarm()

    def when_held(self, act: Callable[[], None] | None) -> None:
        while act and not self.is_over.wait(POLL_S):
            if self.injector.has_hit():
                with suppress(Broken):  # a hand-over may be refused
                    act()
                self.injector.disarm()
                return

    def delay(self) -> None:
        self.is_over.wait(LATE_S)

    def stall(self) -> None:
        """The message waits in the socket of its receiver, until `recover`."""
        daemon, letter = self.message.receiver.split(".")
        node = self.cluster.named[letter]
        self.repairs.enter_context(node.unsupervised())
        self.repairs.enter_context(node.paused(daemon))

    def hand_over(self) -> None:
        """The message arrives while its stream or the catalogue gets another leader."""
        named = self.cluster.named
        if "logd.b" in (self.message.sender, self.message.receiver):
            with closing(named["c"].connect()) as link, named["c"].paused("logd"):
                for stream in self.streams:  # the successor is slow, so the hand-over lasts
                    if len(stream["nodes"]) > 1:
                        self.cluster.hand_over(link, stream, named["c"])
                time.sleep(HANDOVER_S)
                self.injector.disarm()
                time.sleep(HANDOVER_S)
            return
        link, leader = self.repairs.enter_context(closing(named["b"].connect())), named["c"].number
        drain = link.send("cluster", op="DRAIN_NODE", node=leader, force=True)

        def undrain() -> None:
            with suppress(Broken):
                link.answer(drain)
            eventually(lambda: named["b"].ask("cluster", op="UNDRAIN_NODE", node=leader))

        self.repairs.callback(undrain)
        time.sleep(HANDOVER_S)

    def recover(self) -> None:
        """Wait until all daemons run, and have their sessions again."""
        self.repairs.close()
        eventually(self.cluster.find_daemons)
        lost = set()
        if self.injector.has_hit() and self.trial.fault == "cut":
            lost = {frozenset((self.message.sender, self.message.receiver))}
        elif self.injector.has_hit() and self.trial.fault == "crash":
            lost = {pair for pair in self.sessions if self.message.sender in pair}
        until = time.monotonic() + RECONNECT_S
        while lost - self.named_sessions(self.earlier_sessions) and time.monotonic() < until:
            time.sleep(10 * POLL_S)
            eventually(self.cluster.find_daemons)
