"""A change that waits at a hung daemon does not undo what its client does after giving up.

A case is a generator. It prepares through a healthy node, and yields. While a daemon of another
node hangs, it sends its change there, and yields. It then gives up, changes the object through the
healthy node, and yields. After the daemon has woken, it checks that its last word holds.
"""

import json
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial

from amqp_wire import Wire
from gateway_node import PATIENCE, Node, main, wait_for
from kafka.protocol import admin  # type: ignore[import]
from kafka_wire_test import Client
from nats_test import Raw
from pika import spec  # type: ignore[import]

Case = Callable[[Node, Node], Iterator[None]]
PORTS = "--nats-port", "0", "--kafka-port", "0", "--amqp-port", "0"
PATIENT = {"RAILGUN_FRONTD_TIMEOUTS_REQUEST": "60s"}  # so that only the fence stops a change


@contextmanager
def cluster() -> Iterator[tuple[Node, Node]]:
    """Yield the two nodes that do not lead the catalogue."""
    with ExitStack() as stack:
        first = stack.enter_context(Node(*PORTS, "--cluster-port", "23700", env=PATIENT))
        options = *PORTS, "--join", first.adminctl("cluster", "token").split()[0], "--cluster-port"
        others = [stack.enter_context(Node(*options, p, env=PATIENT)) for p in ("23800", "23900")]
        first.adminctl("cluster", "status", "--wait")
        rows = json.loads(first.adminctl("cluster", "status", "-o", "json"))["nodes"]
        nodes = [[first, *others][row["node"] - 1] for row in rows if not row["leads_catalogue"]]
        yield nodes[0], nodes[1]


def succeeds(node: Node, command: str) -> bool:
    done = subprocess.run(node.command(*command.split()), capture_output=True, check=False)
    return done.returncode == 0


def insist(node: Node, *commands: str) -> None:
    for command in commands:
        wait_for(partial(succeeds, node, command))


def late_command(
    before: list[str], late: str, after: list[str], look: str, hung: Node, healthy: Node
) -> Iterator[None]:
    insist(healthy, *before)
    yield
    words = hung.command("--timeout", "2s", *late.split())
    with subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        yield
        process.wait(PATIENCE)
    insist(healthy, *after)
    last_word = healthy.adminctl(*look.split())
    yield
    assert healthy.adminctl(*look.split()) == last_word, late


def fill_anew(node: Node, name: str) -> None:
    succeeds(node, f"stream delete {name} --yes {name}")  # or the late deletion has acted
    insist(node, f"stream ensure {name}", f"pub {name} kept")


def nats_stream(hung: Node, healthy: Node) -> Iterator[None]:
    """A NATS client gives up without a sign: its connection stays open."""
    insist(healthy, "stream ensure by-nats")
    client = Raw(hung)
    assert "error" not in client.request("$JS.API.STREAM.INFO.by-nats")
    yield
    client.send("PUB $JS.API.STREAM.DELETE.by-nats _INBOX.api 0\r\n\r\n")
    yield
    fill_anew(healthy, "by-nats")
    yield
    while not client.line().startswith("MSG _INBOX.api "):
        pass
    assert "kept" in healthy.adminctl("read", "by-nats")


def kafka_topic(hung: Node, healthy: Node) -> Iterator[None]:
    insist(healthy, "stream ensure by-kafka")
    client = Client(hung)
    yield
    client.send(admin.DeleteTopicsRequest[0](["by-kafka"], 60000))
    yield
    fill_anew(healthy, "by-kafka")
    yield
    client.receive()
    assert "kept" in healthy.adminctl("read", "by-kafka")


def amqp_queue(hung: Node, healthy: Node) -> Iterator[None]:
    with Wire(hung) as late, Wire(healthy) as other:
        late.declare("by-amqp")
        yield
        late.send(spec.Queue.Delete(queue="by-amqp"))
        yield
        other.call(spec.Queue.Delete(queue="by-amqp"))
        other.declare("by-amqp", ["kept"])
        wait_for(lambda: other.ready("by-amqp") == 1)
        yield
        late.read()
        assert other.ready("by-amqp") == 1


def amqp_purge(hung: Node, healthy: Node) -> Iterator[None]:
    with Wire(hung) as late, Wire(healthy) as other:
        late.declare("purged")
        yield
        late.send(spec.Queue.Purge(queue="purged"))
        yield
        other.call(spec.Queue.Purge(queue="purged"))
        other.declare("purged", ["kept"])
        wait_for(lambda: other.ready("purged") == 1)
        yield
        late.read()
        assert other.ready("purged") == 1


def give_up(*_: Node) -> Iterator[None]:
    """Only a change that is older than a second counts as late."""
    yield
    yield
    time.sleep(2)
    yield


def run_cases(*cases: Case, daemon: str = "raftd") -> None:
    with cluster() as (hung, healthy):
        runs = [case(hung, healthy) for case in cases]

        def advance() -> None:
            for each in runs:
                next(each, None)

        advance()
        with hung.hang(daemon):
            advance()
            advance()
        insist(hung, "stream ensure awake")  # it follows the late changes
        advance()


def test_late_changes_of_streams_groups_and_exchanges_undo_nothing(_: Node) -> None:
    run_cases(
        # It comes first, so that all late changes are older than its timeout.
        partial(
            late_command,
            ["stream ensure orders"],
            "stream delete orders --yes orders",
            ["stream ensure orders", "pub orders kept"],
            "read orders",
        ),
        partial(
            late_command,
            ["stream ensure jobs", "group ensure jobs workers"],
            "group delete jobs workers --yes workers",
            ["group ensure jobs workers"],
            "group ls jobs",
        ),
        partial(
            late_command, ["es ensure trams"], "es delete trams --yes trams", ["es ensure trams"], "es ls"
        ),
        nats_stream,
        kafka_topic,
        amqp_queue,
    )


def test_late_changes_of_roles_and_quotas_undo_nothing(_: Node) -> None:
    run_cases(
        partial(
            late_command,
            ["user add ann --role read"],
            "user set ann --role admin",
            ["user set ann --role read"],
            "user ls",
        ),
        partial(
            late_command,
            ["quota set games --streams 5"],
            "quota set games --streams 500",
            ["quota set games --streams 7"],
            "quota ls",
        ),
    )


def test_removals_that_wait_at_a_hung_gateway_undo_nothing(_: Node) -> None:
    run_cases(give_up, amqp_queue, amqp_purge, daemon="frontd-15")


def test_removals_that_waited_for_a_majority_spare_the_next_queue(_: Node) -> None:
    with cluster() as (hung, healthy), ExitStack() as gateway:
        runs = [case(hung, healthy) for case in (amqp_queue, amqp_purge)]

        def advance() -> None:
            for each in runs:
                next(each, None)

        advance()
        with hung.hang("raftd"), healthy.hang("raftd"):
            wait_for(lambda: not succeeds(hung, "--timeout 3s stream ensure no-majority"))
            advance()
            time.sleep(1.5)  # the gateway reads the requests, and they become late
            gateway.enter_context(hung.hang("frontd-15"))
        advance()
        gateway.close()
        advance()


if __name__ == "__main__":
    main(globals())
