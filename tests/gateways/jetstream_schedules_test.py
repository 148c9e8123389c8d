"""JetStream's schedules and priorities. tests/beside_nats compares the rest with nats-server."""

import json
from datetime import datetime, timedelta
from typing import Any

from gateway_node import Node, main, wait_for
from jetstream_config_test import code, consumer
from jetstream_peer import Peer
from nats_test import Raw, token_of

PAST, DISTANT = "@at 2020-01-01T00:00:00Z", "@at 2090-01-01T00:00:00Z"
GUARD = "Nats-Expected-Last-Subject-Sequence"
NO_MESSAGE = 10037


def create(node: Node, name: str, **more: object) -> Peer:
    peer = Peer(node.address("nats"))
    config = {"subjects": [f"{name}.>"], "allow_msg_schedules": True, **more}
    for _ in range(2):
        assert peer.api(f"STREAM.CREATE.{name}", config)["config"]["allow_msg_schedules"]
    return peer


def schedule(peer: Peer, subject: str, when: str = DISTANT, *more: str) -> Any:
    lines = f"Nats-Schedule: {when}", f"Nats-Schedule-Target: {subject.split('.')[0]}.due", *more
    return json.loads(peer.request(subject, "job", "\r\n".join(lines) + "\r\n").payload)


def waiting(node: Node, stream: str) -> list[str]:
    words = node.adminctl("timer", "ls", stream).split()
    return sorted(word for word in words if word.startswith(f"{stream}.later"))


def test_a_schedule_waits_beside_its_stream(node: Node) -> None:
    peer = create(node, "beside", retention="workqueue")
    answer = schedule(peer, "beside.later.1")
    assert answer == {"stream": "beside", "seq": 10**15 + 1}
    assert peer.api("STREAM.INFO.beside")["state"]["messages"] == 0
    assert not any("timers" in name for name in peer.api("STREAM.NAMES")["streams"])
    for query in {"seq": answer["seq"]}, {"last_by_subj": "beside.*.1"}:
        assert peer.api("STREAM.MSG.GET.beside", query)["message"]["seq"] == answer["seq"]
    assert DISTANT in peer.request("$JS.API.DIRECT.GET.beside.beside.later.1", "").headers
    consumer(peer, "beside.all", {})
    schedule(peer, "beside.later.2", PAST, "Colour: red", "Nats-Msg-Id: 2")
    run = peer.pull("beside.all", 1)[0]
    assert (run.seq, run.subject, run.payload) == (1, "beside.due", "job")
    shown = ["Colour: red", "Nats-Scheduler: beside.later.2", "Nats-Schedule-Next: purge"]
    assert run.headers.splitlines()[1:-1] == shown
    assert schedule(peer, "beside.later.2", PAST, "Nats-Msg-Id: 2")["duplicate"]
    node.adminctl("timer", "cancel", "beside", "beside.later.1")
    assert code(peer.api("STREAM.MSG.GET.beside", {"last_by_subj": "beside.later.1"})) == NO_MESSAGE


def test_deleting_and_purging_cancel(node: Node) -> None:
    peer = create(node, "gone")
    peer.request("gone.plain", "stays")
    names = [f"gone.later.{end}" for end in ("a", "b", "c", "d.1", "d.2", "e")]
    sequences = [schedule(peer, name)["seq"] for name in names]
    assert peer.api("STREAM.MSG.DELETE.gone", {"seq": sequences[0]})["success"]
    assert code(peer.api("STREAM.MSG.DELETE.gone", {"seq": sequences[0]})) == 10057
    assert code(peer.api("STREAM.MSG.GET.gone", {"seq": sequences[0]})) == NO_MESSAGE
    purges: list[object] = [{"keep": 1}, {"seq": 1}, {"seq": sequences[2]}, {"filter": names[2]}]
    purges.append({"filter": "gone.*.d.>"})
    assert [peer.api("STREAM.PURGE.gone", each)["purged"] for each in purges] == [0, 0, 1, 1, 2]
    assert waiting(node, "gone") == names[-1:]
    assert peer.api("STREAM.PURGE.gone")["purged"] == 2
    assert waiting(node, "gone") == []


def test_a_schedule_can_be_guarded_and_set_again(node: Node) -> None:
    peer = create(node, "again")
    first = schedule(peer, "again.later", "@every 99h", f"{GUARD}: 0")["seq"]
    for wrong in 0, 1, first + 1:
        error = schedule(peer, "again.later", "@every 99h", f"{GUARD}: {wrong}")["error"]
        assert error["description"] == f"wrong last sequence: {first}"
    assert schedule(peer, "again.later", DISTANT, f"{GUARD}: {first}")["seq"] > first
    last = [schedule(peer, "again.later", "@every 99h") for _ in range(2)][1]
    assert peer.api("STREAM.MSG.DELETE.again", {"seq": last["seq"]})["success"]
    assert waiting(node, "again") == []


def test_runs_repeat_roll_up_and_expire(node: Node) -> None:
    peer = create(node, "often", allow_msg_ttl=True)
    more = "Nats-Schedule-Time-Zone: Asia/Tokyo", "Nats-Schedule-Rollup: sub"
    schedule(peer, "often.later", "* * * * * *", *more)
    wait_for(lambda: peer.api("STREAM.INFO.often")["state"]["first_seq"] > 1)
    words = peer.request("$JS.API.DIRECT.GET.often.often.due", "").headers.split()
    next_run = datetime.fromisoformat(words[words.index("Nats-Schedule-Next:") + 1])
    assert next_run.utcoffset() == timedelta(hours=9)
    schedule(peer, "often.later", PAST, "Nats-Schedule-TTL: 1s", more[1])
    wait_for(lambda: peer.api("STREAM.INFO.often")["state"]["messages"] == 0)


def test_what_timers_cannot_do_is_refused(node: Node) -> None:
    peer = create(node, "lacks")
    for header in ("Nats-Schedule-Source: lacks.a", "Nats-Schedule-Next: purge",
                   "Nats-Expected-Last-Sequence: 0"):
        error = schedule(peer, "lacks.later", DISTANT, header)["error"]
        assert "not supported" in error["description"]
    assert "the hour" in schedule(peer, "lacks.later", "0 0 24 * * *")["error"]["description"]
    assert code(schedule(peer, "lacks.later", "@at 9000-01-01T00:00:00Z")) != 0
    config = {"allow_msg_schedules": True, "allow_msg_ttl": True}
    assert code(peer.api("STREAM.UPDATE.lacks", config)) == 0
    assert code(schedule(peer, "lacks.later", "@hourly", "Nats-TTL: 5h")) == 10052
    assert code(peer.api("STREAM.UPDATE.lacks", config | {"sealed": True})) == 10052
    assert waiting(node, "lacks") == []


def test_timers_of_an_operator_leave_the_configuration_alone(node: Node) -> None:
    peer = Peer(node.address("nats"))
    config = {"subjects": ["own.>"]}
    peer.api("STREAM.CREATE.own", config)
    assert code(schedule(peer, "own.later")) == 10188
    node.adminctl("stream", "set", "own", "--timers")
    assert code(peer.api("STREAM.CREATE.own", config)) == 0
    assert code(schedule(peer, "own.later")) == 0
    assert code(peer.api("STREAM.UPDATE.own", {"max_msgs": 5})) == 0
    assert waiting(node, "own") == ["own.later"]


def test_the_author_needs_the_right_for_the_target(node: Node) -> None:
    create(node, "ruled")
    users = {
        "subjects": ["allow pub subject:>", "deny pub subject:ruled.no", "allow sub subject:>"],
        "streams": ["allow pub,sub,manage stream:ruled", "deny pub topic:ruled.no",
                    "allow sub topic:_INBOX.#"],
    }
    for name, rules in users.items():
        client = Raw(node, auth_token=token_of(node, name, *(f"--rule={rule}" for rule in rules)))
        assert client.ask("SUB _INBOX.set s\r\n") == ""
        for target, word in ("ruled.no", "no permission"), ("ruled.yes", '"seq":1000'):
            block = f"NATS/1.0\r\nNats-Schedule: {DISTANT}\r\n"
            block += f"Nats-Schedule-Target: {target}\r\n\r\n"
            client.send(f"HPUB ruled.later _INBOX.set {len(block)} {len(block)}\r\n{block}\r\n")
            answer = client.line() + client.line()
            assert word in answer, answer
        assert not code(client.request("$JS.API.STREAM.MSG.GET.ruled", {"last_by_subj": "ruled.*"}))
        assert code(client.request("$JS.API.STREAM.PURGE.ruled~_timers"))
        assert not code(client.request("$JS.API.STREAM.PURGE.ruled", {"filter": "ruled.later"}))
        assert waiting(node, "ruled") == []


def test_a_header_gives_the_priority(node: Node) -> None:
    peer = create(node, "urgent")
    peer.request("urgent.low", "", "railgun-priority: low\r\n")
    peer.request("urgent.high", "", "railgun-priority: 2\r\n")
    schedule(peer, "urgent.later", PAST, "Railgun-Priority: 1")
    wait_for(lambda: peer.api("STREAM.INFO.urgent")["state"]["messages"] == 3)
    node.adminctl("group", "ensure", "urgent", "workers", "--priorities", "strict")
    got = [peer.pull("urgent.workers", 1)[0] for _ in range(3)]
    assert [each.seq for each in got] == [2, 3, 1]
    assert "railgun-priority: 2" in got[0].headers and "railgun-priority: low" in got[2].headers


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
