"""advisories_test: what subscribers and streams get below $JS., and who may see it."""

import json
from datetime import datetime, timedelta, timezone

from gateway_node import Node, main, wait_for
from jetstream_peer import SECOND, Peer
from nats_test import Raw, token_of

ADVISORY = "$JS.EVENT.ADVISORY."


def watcher(node: Node, subject: str, **options: str) -> Raw:
    client = Raw(node, **options)
    assert client.ask(f"SUB {subject} 1\r\n") == ""
    return client


def heard(client: Raw, last: str) -> list[str]:
    """Return the subjects that come before this one, those of advisories without their prefix."""
    subjects: list[str] = []
    while last not in subjects:
        line = client.line()
        assert line, subjects
        if line.startswith(("MSG", "HMSG")):
            subjects.append(line.split()[1].removeprefix(ADVISORY))
    return subjects[:-1]


def test_each_change_is_announced_once_whoever_makes_it(node: Node) -> None:
    client = watcher(node, f"{ADVISORY}*.>")
    peer = Peer(node.address("nats"))
    for _ in range(2):
        peer.api("STREAM.CREATE.s")
        peer.api("CONSUMER.CREATE.s.c", {"config": {"durable_name": "c", "ack_policy": "explicit"}})
    assert heard(client, "CONSUMER.CREATED.s.c") == ["STREAM.CREATED.s"]
    event = json.loads(client.line())
    assert event == event | {"stream": "s", "consumer": "c", "action": "create"}
    assert event["type"] == "io.nats.jetstream.advisory.v1.consumer_action"
    peer.request("s", "job")
    peer.answer(peer.pull("s.c", 1)[0], "-NAK")
    assert heard(client, "CONSUMER.MSG_NAKED.s.c") == []
    for seconds in 3600, 0.3:
        until = datetime.now(timezone.utc) + timedelta(seconds=seconds)
        peer.api("CONSUMER.PAUSE.s.c", {"pause_until": until.isoformat()})
    states: list[bool] = []
    while all(states):
        assert heard(client, "CONSUMER.PAUSE.s.c") == []
        states.append(json.loads(client.line())["paused"])
    assert states[0]
    for name, replicas in ("idle", 0), ("ordered_1", 1):
        config = {"name": name, "num_replicas": replicas, "inactive_threshold": SECOND // 10}
        owner = Peer(node.address("nats"))
        owner.api(f"CONSUMER.CREATE.s.{name}", {"config": config})
        owner.close()
        assert heard(client, f"CONSUMER.DELETED.s.{name}") == [f"CONSUMER.CREATED.s.{name}"]
    node.adminctl("stream", "set", "s", "--subjects", "t")
    peer.api("STREAM.DELETE.s")
    assert heard(client, "STREAM.DELETED.s") == ["STREAM.UPDATED.s", "CONSUMER.DELETED.s.c"]


def test_only_operators_see_requests_and_nobody_hears_of_a_denied_stream(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.kept", {"subjects": ["$JS.>"], "no_ack": True})
    users = {
        "operator": ["--role", "operator"],
        "reader": ["--role", "read"],
        "ruled": ["--role", "read", "--rule", "deny sub stream:secret"],
    }
    tokens = {name: token_of(node, name, *options) for name, options in users.items()}
    operator, reader, ruled = (watcher(node, "$JS.>", auth_token=each) for each in tokens.values())
    member = watcher(node, "$JS.> queue", auth_token=tokens["reader"])
    peer.api("STREAM.CREATE.secret")
    peer.request("secret", "x")
    peer.api("STREAM.MSG.GET.secret", {"seq": 1})
    peer.api("CONSUMER.CREATE.secret.c.secret.*", {"config": {"ack_policy": "unknown"}})
    peer.api("STREAM.CREATE.last")
    created, last = "STREAM.CREATED.secret", "STREAM.CREATED.last"
    seen = heard(operator, last)
    requests = [each.removeprefix("$JS.API.") for each in seen if each.startswith("$JS.API.")]
    assert requests[1:3] == ["STREAM.MSG.GET.secret", "CONSUMER.CREATE.secret.c.secret.*"]
    assert seen[: seen.index("$JS.API.STREAM.CREATE.last")].count("API") == 2
    assert [heard(each, last) for each in (reader, member, ruled)] == [[created], [created], []]
    wait_for(lambda: last in node.adminctl("read", "kept", "-f", "%k "))
    stored = node.adminctl("read", "kept", "-f", "%k ").replace(ADVISORY, "").split()
    assert stored == ["STREAM.CREATED.kept", last]  # "ruled" may read it
    peer.api("STREAM.DELETE.kept")


def test_a_deny_rule_for_another_namespace_keeps_advisories_out_of_its_streams(_: Node) -> None:
    with Node("--nats-port", "0") as node:
        rules = "--rule=allow sub default/stream:#", "--rule=deny sub default/stream:secret"
        node.adminctl("-N", "away", "user", "add", "guest", "--role=read", *rules)
        peer = Peer(node.address("nats"))
        peer.api("STREAM.CREATE.kept", {"subjects": ["$JS.EVENT.>"], "no_ack": True})
        peer.api("STREAM.CREATE.secret")
        peer.api("STREAM.CREATE.last")
        wait_for(lambda: "STREAM.CREATED.last" in node.adminctl("read", "kept", "-f", "%k "))
        assert "secret" not in node.adminctl("read", "kept", "-f", "%k ")


def check_a_cluster_announces_once(nodes: list[Node]) -> None:
    """For nats_cluster_test."""
    client = watcher(nodes[2], f"{ADVISORY}STREAM.*.once")
    requests = watcher(nodes[0], "$JS.API.>")
    peer = Peer(nodes[1].address("nats"))
    peer.api("STREAM.CREATE.once", {"num_replicas": 3})
    assert heard(requests, "$JS.API.STREAM.CREATE.once") == []
    seen = heard(client, "STREAM.LEADER_ELECTED.once")
    event = json.loads(client.line())
    assert event["leader"] in [each["name"] for each in event["replicas"]]
    consumers = watcher(nodes[2], f"{ADVISORY}CONSUMER.*.once.*")
    peer.api("CONSUMER.CREATE.once.c", {"config": {"durable_name": "c"}})
    assert heard(consumers, "CONSUMER.CREATED.once.c")[-1] == "CONSUMER.LEADER_ELECTED.once.c"
    peer.api("STREAM.DELETE.once")
    assert (seen + heard(client, "STREAM.DELETED.once")).count("STREAM.CREATED.once") == 1
    assert "DELETED" not in consumers.ask()
    subject, block = "far." * 20 + "x", "NATS/1.0\r\n" + "a: b\r\n" * 40 + "\r\n"
    client = watcher(nodes[2], "far.>")
    peer.send(f"HPUB {subject} {len(block)} {len(block)}\r\n{block}")
    assert client.line() == f"HMSG {subject} 1 {len(block)} {len(block)}\r\n"


def check_another_gateway_stands_in(nodes: list[Node]) -> None:
    """For nats_cluster_test. The first node's gateway would announce the stream."""
    client = watcher(nodes[2], f"{ADVISORY}STREAM.*.missed")
    with nodes[0].hang_gateway():
        nodes[1].adminctl("stream", "ensure", "missed")
        heard(client, "STREAM.CREATED.missed")


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
