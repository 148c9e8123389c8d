"""explorer: runs an operation without faults to learn its messages, and then runs its trials."""

import itertools
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial

from laws.verdict import eventually

from .cluster import Cluster, Layout
from .faults import LATE_S, Fault
from .injector import TYPES
from .judge import Finding, check_answer, check_state, judge, outcome_of, take_back
from .plan import Message, Trial, plan
from .scene import Case, Operation, Scene

TRACES = 3  # a message gets faults if all these runs have it
ATTEMPTS = 3  # until a trial has missed its message
# A client that meets a stalled daemon gives up after this time. A catalogue's change is safe from
# requests that are older by a second.
PATIENCE_IN_STALL_S = 1.5


class Explorer:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.numbers = itertools.count(1)

    @contextmanager
    def prepared(
        self, operation: Operation, layout: Layout, is_impatient: bool = False
    ) -> Iterator[tuple[Scene, Case]]:
        cluster, name = self.cluster, f"t{next(self.numbers)}x"
        eventually(partial(cluster.name_nodes, layout))
        with ExitStack() as cleanup:
            scene = Scene(cluster, layout, name, cleanup)
            scene.afterwards(partial(cluster.delete_streams, name))
            if is_impatient:
                scene.patience = PATIENCE_IN_STALL_S
            case = operation.prepare(scene)
            cluster.place_streams(layout)
            if is_impatient:
                scene.client.give_up_after(scene.patience)
            yield scene, case

    def trace(self, operation: Operation, layout: Layout) -> tuple[Counter[Message], bool]:
        """Run an operation without a fault. Return its messages, and whether it has an undo."""
        injector = self.cluster.injector
        with self.prepared(operation, layout) as (scene, case):
            prepared = set(scene.client.requests)
            injector.begin_trace()
            outcome = outcome_of(case.act)
            injector.disarm()
            judge(case, outcome, scene.nodes)
        sent = {request for corr, request in scene.client.requests.items() if corr not in prepared}
        if unsent := set(operation.covers) - sent:
            raise Finding(f"the operation does not send {', '.join(sorted(unsent))}")
        names = {pid: name for name, pid in self.cluster.pids.items()}
        keys = [key for key in injector.trace() if {key.sender, key.receiver} <= names.keys()]
        keys = [key for key in keys if key.type in TYPES]
        messages = (Message(names[k.sender], names[k.receiver], k.kind, k.type) for k in keys)
        return Counter(messages), case.undo is not None

    def trials(self, operation: Operation, layout: Layout) -> list[Trial]:
        messages, has_undo = self.trace(operation, layout)
        for _ in range(TRACES - 1):
            messages &= self.trace(operation, layout)[0]
        return plan(operation, layout, messages, has_undo)

    def attempt(self, trial: Trial) -> bool:
        """Return whether the fault has met its message. Raise a Finding if the fault has shown."""
        is_stall = trial.fault == "stall"
        with self.prepared(trial.operation, trial.layout, is_stall) as (scene, case):
            fault = Fault(self.cluster, trial)
            try:
                with fault.armed():
                    outcome = outcome_of(case.act)
                    if not is_stall:
                        judge(case, outcome, scene.nodes)
                if is_stall:
                    check_answer(case, outcome)
                    scene.client.close()
                    stalled = self.cluster.named[trial.message.receiver[-1]]
                    take_back(case, next(node for node in scene.nodes[1:] if node is not stalled))
            finally:
                fault.recover()
            if is_stall:
                self.let_late_requests_act(trial.layout)
                check_state(case, scene.nodes, case.undone, "acts after the client has undone it")
        return self.cluster.injector.has_hit()

    def let_late_requests_act(self, layout: Layout) -> None:
        """No event shows that a daemon which has woken up has dealt with its old requests."""
        for _ in range(3):
            time.sleep(LATE_S)
            eventually(partial(self.cluster.name_nodes, layout))
            eventually(self.cluster.streams)

    def run(self, trial: Trial) -> bool:
        return any(self.attempt(trial) for _ in range(ATTEMPTS))
