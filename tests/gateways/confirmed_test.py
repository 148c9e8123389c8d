"""What a command has changed holds for all later requests, also at daemons that stood still.

A case is a generator. It prepares, and yields a command. That runs during the stall, and the case
gets its output. It then sends requests, and yields. After the stall, it checks the answers.
"""

import os
import re
import select
import signal
import subprocess
from collections.abc import Callable, Generator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPConnection

from gateway_node import PATIENCE, Node, main, wait_for
from kafka.protocol import admin, metadata  # type: ignore[import]
from kafka_scram_test import finish, last_message
from kafka_wire_test import Client
from nats_test import Raw, token_of
from passwords_test import WELCOME, Nats
from rights_native import BATCH, ERRORS, Fields, Link, client_address, decode

Steps = Generator[str, str, None]
Case = Callable[[Node, str], Steps]
PORTS = "--nats-port", "0", "--kafka-port", "0"
PATIENT = {"RAILGUN_FRONTD_TIMEOUTS_HELLO": "60s", "RAILGUN_FRONTD_TIMEOUTS_REQUEST": "60s"}
CORR = 1000


@contextmanager
def stall(node: Node, *daemons: str) -> Iterator[None]:
    """The supervisor stops, too: it would kill the gateway."""
    with ExitStack() as stack:
        for pid in int((node.dir / "lock").read_text()), *map(node.pid, daemons):
            os.kill(pid, signal.SIGSTOP)
            stack.callback(os.kill, pid, signal.SIGCONT)
        yield


@contextmanager
def cluster(request_timeout: str = "60s") -> Iterator[list[Node]]:
    env = {**PATIENT, "RAILGUN_FRONTD_TIMEOUTS_REQUEST": request_timeout}
    with ExitStack() as stack:
        first = stack.enter_context(Node(*PORTS, "--cluster-port", "23400", env=env))
        options = *PORTS, "--join", first.adminctl("cluster", "token").split()[0], "--cluster-port"
        others = [stack.enter_context(Node(*options, p, env=env)) for p in ("23500", "23600")]
        first.adminctl("cluster", "status", "--wait")
        yield [first, *others]


def outcome(link: Link) -> str:
    while (answer := link.receive()).get("corr") != CORR and "error" not in answer:
        pass
    return ERRORS[decode("Error", answer["error"])["code"]] if "error" in answer else "OK"


def has_input(link: Link) -> bool:
    return bool(select.select([link.socket], [], [], 0)[0])


def native(link: Link, command: str, frame: str, fields: Fields, expected: str = "OK") -> Steps:
    yield command
    link.send(frame, fields, 0, CORR)
    yield ""
    assert (got := outcome(link)) == expected, (command, got)


def sasl(node: Node, mechanism: str) -> Client:
    client = Client(node).send(admin.SaslHandShakeRequest[1](mechanism))
    assert client.receive().error_code == 0
    return client


def kafka_token(node: Node, name: str) -> Steps:
    client = sasl(node, "PLAIN")
    token = re.findall(r"rgt1[\w.-]+", (yield f"user add {name} --role read"))[0]
    client.send(admin.SaslAuthenticateRequest[0](f"\0\0{token}".encode()))
    yield ""
    assert (reply := client.receive()).error_code == 0, reply


def kafka_revoked(node: Node, name: str) -> Steps:
    token, client = token_of(node, name, "--role", "read"), sasl(node, "PLAIN")
    yield f"user delete {name} --yes {name}"
    client.send(admin.SaslAuthenticateRequest[0](f"\0\0{token}".encode()))
    yield ""
    assert client.receive().error_code == 58


def kafka_topic(node: Node, name: str) -> Steps:
    client = Client(node)
    client.send(metadata.MetadataRequest[1]([])).receive()
    yield f"stream ensure {name}"
    client.send(metadata.MetadataRequest[1](None))
    yield ""
    assert name in [topic[1] for topic in client.receive().topics]


def password(node: Node, name: str) -> Steps:
    token_of(node, name, "--role", "read")
    (node.dir / "secret").write_text("word\n")
    client = sasl(node, "SCRAM-SHA-256")
    yield f"user bind {name} password:{name} --secret-file {node.dir}/secret"
    client.send(admin.SaslAuthenticateRequest[0](f"n,,n={name},r=mine".encode()))
    nats = Nats(node, name, "word")
    yield ""
    assert finish(client, last_message(name, "word", client.receive().sasl_auth_bytes))[0] == 0
    assert (said := nats.answer()) == WELCOME, said


def nats_withdrawn(node: Node, name: str) -> Steps:
    token = token_of(node, name, "--role", "write")
    client = Raw(node, auth_token=token)
    client.ask()
    yield f"user set {name} --role read"
    client.send("PUB news 0\r\n\r\n")
    yield ""
    with suppress(ConnectionError):  # a node that hears of the change first sends its users away
        if "Permissions Violation" not in (said := client.ask()):
            client.send("PING\r\n")
            assert client.line() == "", said
    assert "Permissions Violation" in Raw(node, auth_token=token).ask("PUB news 0\r\n\r\n")


def nats_subject(node: Node, name: str) -> Steps:
    node.adminctl("stream", "ensure", name)
    client = Raw(node)
    client.ask("SUB _INBOX.a 1\r\n")
    yield f"stream set {name} --subjects new.{name}"
    client.send(f"PUB new.{name} _INBOX.a 0\r\n\r\n")
    yield ""
    assert (line := client.line()).startswith("MSG _INBOX.a "), line
    assert '"seq":1' in (line := client.line()), line


def http_token(node: Node, name: str) -> Steps:
    client = HTTPConnection(*client_address(node), timeout=PATIENCE)
    token = re.findall(r"rgt1[\w.-]+", (yield f"user add {name} --role read"))[0]
    client.request("GET", "/v1/streams", headers={"Authorization": f"Bearer {token}"})
    yield ""
    assert client.getresponse().status == 200


def granted(node: Node, name: str) -> Steps:
    token, fields = token_of(node, name, "--role", "read"), {"messages": {"topic": "a"}}
    link = Link(node, token)
    yield f"user set {name} --role write"
    link.send("es_publish", fields, 0, CORR)
    yield ""
    if (got := outcome(link)) == "GOING_AWAY":  # as in nats_withdrawn
        link = Link(node, token)
        link.send("es_publish", fields, 0, CORR)
        got = outcome(link)
    assert got == "OK", got


def exchange(node: Node, name: str) -> Steps:
    fields = {"exchange": name, "messages": {"topic": "a"}}
    return native(Link(node, ""), f"exchange ensure {name}", "es_publish", fields)


def stream(node: Node, name: str) -> Steps:
    fields = {"stream": name, "batch": BATCH}
    return native(Link(node, ""), f"stream ensure {name}", "publish", fields)


def group(node: Node, name: str) -> Steps:
    node.adminctl("stream", "ensure", name)
    fields = {"kind": "GROUP", "name": name, "group": "new"}
    return native(Link(node, ""), f"group ensure {name} new", "describe", fields)


def fence(node: Node, name: str) -> Steps:
    node.adminctl("stream", "ensure", name)
    fields = {"stream": name, "batch": BATCH}
    command = f"stream ensure {name} --version 2 --fence new"
    return native(Link(node, ""), command, "publish", fields, "FENCED")


GATEWAY: list[Case] = [kafka_token, kafka_revoked, kafka_topic, password, nats_withdrawn]
NATIVE: list[Case] = [http_token, granted, exchange]
STORED: list[Case] = [stream, group, fence]


def play(cases: list[Case], operator: Node, victim: Node, *daemons: str) -> None:
    def change(words: list[str]) -> str:
        """Only logd can confirm a revocation. Without it, the change is stored all the same."""
        done = subprocess.run(operator.command(*words), capture_output=True, text=True, check=False)
        is_doubted = "logd" in daemons and "the old rights may still hold" in done.stderr
        assert done.returncode == 0 or is_doubted, done
        return done.stdout

    running = [case(victim, f"{case.__name__}-{daemons[0]}") for case in cases]
    commands = [next(each).split() for each in running]
    with stall(victim, *daemons), ThreadPoolExecutor(len(cases)) as pool:
        outputs = list(pool.map(change, commands))
        for each, output in zip(running, outputs):
            each.send(output)
    for each in running:
        with suppress(StopIteration):
            next(each)


def test_a_lone_gateway_knows_what_changed_during_its_stall(_: Node) -> None:
    with Node(env=PATIENT) as node:
        play([*GATEWAY, nats_subject], node, node, "frontd-15")


def test_a_lone_logd_knows_what_changed_during_its_stall(node: Node) -> None:
    play(STORED, node, node, "logd")


def test_a_logd_that_wakes_before_its_raftd_uses_no_old_limit(_: Node) -> None:
    with cluster() as (first, _second, last):
        ensure = "stream", "ensure", "full", "--replicas", "1", "--refuse-when-full"
        first.adminctl(*ensure, "--max-records", "1")
        assert re.search(r"^ *1 +leader", first.adminctl("stream", "info", "full"), re.M)
        last.adminctl("pub", "full", "x")
        link, parked = Link(last, ""), first.metric("parked_total")
        with stall(first, "raftd"):
            with stall(first, "logd"):
                last.adminctl(*ensure, "--max-records", "9", "--version", "2")
                link.send("publish", {"stream": "full", "batch": BATCH}, 0, CORR)
            wait_for(lambda: first.metric("parked_total") > parked or has_input(link))
        assert (got := outcome(link)) == "OK", got


def test_a_node_of_a_cluster_knows_what_changed_during_its_stall(_: Node) -> None:
    with cluster() as (first, _second, last):
        play([*GATEWAY, nats_subject, *NATIVE, *STORED], first, last, "frontd", "frontd-15")
        play(GATEWAY + NATIVE, first, last, "raftd", "logd", "frontd", "frontd-15")
        first.adminctl("cluster", "status", "--wait")
        play(GATEWAY + NATIVE + STORED, first, last, "logd")


def test_a_node_whose_raftd_hangs_uses_that_of_another(_: Node) -> None:
    with cluster() as (first, _second, last):
        link = Link(last, "")
        for name in "old", "back":
            first.adminctl("stream", "ensure", name)
        first.adminctl("stream", "delete", "back", "--yes", "back")
        with stall(last, "raftd"):
            with stall(last, "frontd"):
                first.adminctl("exchange", "ensure", "new")
            first.adminctl("stream", "undelete", "back")
            link.send("es_publish", {"exchange": "new", "messages": {"topic": "a"}}, 0, CORR)
            assert outcome(link) == "OK"
            link.send("publish", {"stream": "back", "batch": BATCH}, 0, CORR)
            assert outcome(link) == "OK"
            last.adminctl("group", "ensure", "old", "new")
            last.adminctl("pub", "old", "x")


def test_a_gateway_that_starts_waits_for_the_leader_but_not_for_ever(_: Node) -> None:
    with cluster() as (first, second, last):
        token = token_of(first, "ann", "--role", "read")
        with stall(first, "raftd"), stall(second, "raftd"):
            before = len(last.log())
            last.kill("frontd-15")
            wait_for(lambda: 'event="ready"' in last.log()[before:])
            assert Nats(last, "ann", token).answer() == WELCOME
            assert "has not confirmed the catalogue" in last.log()[before:]


if __name__ == "__main__":
    main(globals())
