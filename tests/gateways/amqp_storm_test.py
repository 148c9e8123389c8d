"""AMQP's programs publish, consume, reject, bind and redeclare, while three nodes fail in turn.

No message may be lost that was confirmed, or whose connection has lived on. Each connection's
messages keep their order, and a repeated one has `redelivered`. The relay need do neither.
SEED chooses the victims. With AMQP_FAULTS=N it also chooses N faults, instead of the short list
(`make amqp-storms`); AMQP_PLAN names them, with commas. After a failure, the logs of the nodes are
in BUILD_DIR/amqp-storm.
"""

import os
import random
import shutil
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager

from amqp_loads import Binder, Consumer, Message, Program, Publisher, connect
from gateway_cluster import Cluster, enter_network
from gateway_node import SEED, Node, build_dir, wait_for

SHORT_PLAN = "kill-logd,cut-off,kill-gateway,kill-raftd,kill-node"


@contextmanager
def kill_daemon(node: Node, daemon: str) -> Iterator[None]:
    before = node.pid(daemon)
    node.kill(daemon)
    yield
    wait_for(lambda: node.pid(daemon) != before)


@contextmanager
def together(*faults: AbstractContextManager[None]) -> Iterator[None]:
    with ExitStack() as stack:
        for fault in faults:
            stack.enter_context(fault)
        yield


def faults_of(cluster: Cluster, one: int) -> dict[str, AbstractContextManager[None]]:
    node, others = cluster.nodes[one], [(one + 1) % 3, (one + 2) % 3]
    return {
        "kill-node": cluster.kill(one),
        "kill-logd": kill_daemon(node, "logd"),
        "kill-raftd": kill_daemon(node, "raftd"),
        "kill-gateway": kill_daemon(node, "frontd-15"),
        "kill-all-logds": together(*(kill_daemon(each, "logd") for each in cluster.nodes)),
        "kill-all-raftds": together(*(kill_daemon(each, "raftd") for each in cluster.nodes)),
        "lose-majority": together(*map(cluster.kill, others)),
        "hang-gateway": node.hang_gateway(),
        "hang-node": cluster.hang(one),
        "hang-logd": cluster.hang(one, "logd"),
        "hang-raftd": cluster.hang(one, "raftd"),
        "cut-off": cluster.cut(one, *others),
        "cut-link": cluster.cut(one, others[0]),
        "restart-node": cluster.restart(one),
        "restart-gateway": cluster.restart_gateway(one),
    }


def declare_all(node: Node) -> None:
    to_dead = {"x-dead-letter-exchange": "amq.topic", "x-dead-letter-routing-key": "dead"}
    expiring = to_dead | {"x-message-ttl": 200}
    queues = {"work": {}, "dead": {}, "passing": {}, "rejecting": to_dead, "expiring": expiring}
    node.adminctl("stream", "ensure", "history")
    with connect(0) as connection:
        channel = connection.channel()
        for name, arguments in queues.items():
            channel.queue_declare(name, durable=True, arguments=arguments)
        kind = {"x-delayed-type": "direct"}
        channel.exchange_declare("later", "x-delayed-message", durable=True, arguments=kind)
        for name in "work", "history":
            channel.queue_bind(name, "amq.fanout")
        for name in "amq.topic", "later":
            channel.queue_bind("dead", name, "dead")


def check_order(place: str, got: list[tuple[Message, bool]]) -> None:
    seen: set[Message] = set()
    newest: dict[tuple[str, int], int] = {}
    for message, is_redelivered in got:
        if not is_redelivered:
            assert message not in seen, f"{place} has repeated {message}"
            assert message.number > newest.get(message[:2], -1), f"{place}: {message} is late"
            newest[message[:2]] = message.number
        seen.add(message)


class Storm:
    def __init__(self) -> None:
        self.work, self.dead = Consumer("work"), Consumer("dead")
        self.rejecting = Consumer("rejecting", rejects=True)
        self.fanned: list[Program] = [
            Publisher("fanout", "amq.fanout", ""),
            Publisher("unconfirmed-fanout", "amq.fanout", "", confirms=False),
        ]
        self.direct: list[Program] = [
            *self.fanned,
            Publisher("default", "", "work"),
            Publisher("unconfirmed", "", "work", confirms=False),
            Binder("binder-a"),
            Binder("binder-b"),
        ]
        self.relayed: list[Program] = [
            Publisher("rejected", "", "rejecting"),
            Publisher("passed", "", "passing"),
            Publisher("expired", "", "expiring"),
            Publisher("delayed", "later", "dead"),
        ]
        self.programs = [*self.direct, *self.relayed, self.work, self.dead, self.rejecting]
        self.programs.append(Consumer("passing", passes_to="dead"))

    def wait_for_none(self, what: str, find: Callable[[], list[object]]) -> None:
        try:
            wait_for(lambda: any(each.failure for each in self.programs) or not find())
        except TimeoutError:
            raise AssertionError(f"{what}: {find()[:20]}") from None
        failures = "".join(each.failure for each in self.programs)
        assert not failures, failures

    def wait_for_progress(self) -> None:
        goals = {each: each.progress + 2 for each in self.programs}
        self.wait_for_none("stuck", lambda: [p.name for p in goals if p.progress < goals[p]])

    def stop(self, programs: list[Program]) -> None:
        for each in programs:
            each.goes_on = False
        self.wait_for_none("hanging", lambda: [each.name for each in programs if each.is_alive()])

    def check(self, node: Node) -> None:
        def lost(senders: list[Program], got: list[tuple[Message, bool]]) -> list[object]:
            owed = {message for each in senders for message in each.owed}
            return [*sorted(owed - {message for message, _ in got})]

        self.stop(self.direct + self.relayed)
        self.wait_for_none("lost", lambda: lost(self.direct, self.work.got))
        self.wait_for_none("lost on the way", lambda: lost(self.relayed, self.dead.got))
        self.stop(self.programs)
        history = [(Message.of(line), False) for line in node.adminctl("read", "history").split()]
        assert not lost(self.fanned, history), lost(self.fanned, history)[:20]
        check_order("history", history)
        for each in self.work, self.rejecting:
            check_order(each.name, each.got)
        for each in self.work, self.rejecting, self.dead:
            print(f"{each.name}: {len(dict(each.got))} messages in {len(each.got)} deliveries")

    def blow(self, cluster: Cluster) -> None:
        dice = random.Random(SEED)
        drawn = dice.choices(list(faults_of(cluster, 0)), k=int(os.environ.get("AMQP_FAULTS", 0)))
        declare_all(cluster.nodes[0])
        for each in self.programs:
            each.start()
        self.wait_for_progress()
        for name in drawn or os.environ.get("AMQP_PLAN", SHORT_PLAN).split(","):
            victim = dice.randrange(3)
            print(time.strftime("%T"), name, victim + 1, flush=True)
            with faults_of(cluster, victim)[name]:
                if name.startswith(("kill", "restart")):
                    time.sleep(0.5)
                    self.wait_for_progress()
                else:  # clients may wait for their node
                    time.sleep(dice.choice([2, 4, 7, 20]))
            self.wait_for_progress()
            cluster.wait_until_healthy()
        self.check(cluster.nodes[0])


def main() -> None:
    with ExitStack() as stack:
        cluster, storm = Cluster(stack, "--amqp"), Storm()
        try:
            storm.blow(cluster)
        except Exception:
            for number, node in enumerate(cluster.nodes, 1):
                kept = build_dir() / f"amqp-storm/{number}"
                shutil.copytree(node.dir / "log", kept, dirs_exist_ok=True)
            raise
        finally:
            print("errors:", dict(sum((each.errors for each in storm.programs), Counter[str]())))
    print("1 passed, 0 failed")


if __name__ == "__main__" and enter_network():
    main()
