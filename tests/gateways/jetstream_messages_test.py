"""jetstream_messages_test: direct gets, guards, headers, long subjects, domains and the account."""

import json
import random
import re
from base64 import b64decode
from typing import Any

from amqp_wire import Wire
from amqp_wire import message as amqp
from gateway_node import SEED, Node, main, wait_for
from jetstream_peer import Message, Peer
from nats_test import INBOX, Raw, token_of
from pika.spec import Confirm, Queue  # type: ignore[import]

OF_SUBJECT = "Nats-Expected-Last-Subject-Sequence"


def with_stream(node: Node, name: str, **config: object) -> Peer:
    peer = Peer(node.address("nats"))
    usual: dict[str, object] = {"subjects": [f"{name}.>"]}
    info = peer.api(f"STREAM.CREATE.{name}", usual | config)
    assert "error" not in info, info
    return peer


def header(message: Message, name: str) -> str:
    return str(re.findall(f"\r\nNats-{name}: (.*?)\r\n", message.headers)[-1])


def get_all(peer: Peer, stream: str, **request: object) -> tuple[list[int], str]:
    """Return the sequences of a batch, and its pending count or its error."""
    got = [peer.request(f"$JS.API.DIRECT.GET.{stream}", json.dumps(request))]
    while not got[-1].status:
        got.append(peer.receive("inbox"))
    end = got.pop()
    sequences = [int(header(each, "Sequence")) for each in got]
    if end.status != "204":
        return sequences, f"status {end.status}"
    assert [int(header(each, "Last-Sequence")) for each in [*got, end]] == [0, *sequences]
    return sequences, header(end, "Num-Pending")


def publish(peer: Peer, subject: str, *lines: str) -> Any:
    """Return the sequence, or the description of the error."""
    answer = json.loads(peer.request(subject, "x", "".join(f"{x}\r\n" for x in lines)).payload)
    return answer["error"]["description"] if "error" in answer else answer["seq"]


def guard(subject: str, sequence: int) -> str:
    return f"{OF_SUBJECT}: {sequence}\r\n{OF_SUBJECT}-Subject: {subject}"


def test_a_direct_get_answers_with_a_message_or_a_status(node: Node) -> None:
    peer = with_stream(node, "odd", allow_direct=True)
    publish(peer, "odd.a")
    for rest, body, status in (
        (".odd", "", "408"),
        (".odd", '{"seq":', "408"),
        (".odd", '{"seq":"1","next_by_subj":">"}', "408"),
        (".odd", '{"seq":1,"new\\r\\nline":1}', "408"),
        (".odd", '{"seq":18446744073709551615,"next_by_subj":">"}', "404"),
        (".odd", '{"last_by_subj":"odd..a"}', "404"),
        (".odd.odd.a", '{"batch":2}', "408"),
        (".absent.a", "", "503"),
        ("", "", "408"),
    ):
        answer = peer.request(f"$JS.API.DIRECT.GET{rest}", body)
        assert (answer.status, answer.payload, answer.headers.count("\n")) == (status, "", 2), body
    too_new = "Nats-Required-Api-Level: 99\r\n"
    assert peer.request("$JS.API.DIRECT.GET.odd.odd.a", "", too_new).status == "412"
    assert "10185" in peer.request("$JS.API.INFO", "", too_new).payload
    names = "seq last_by_subj next_by_subj batch max_bytes start_time multi_last up_to_seq"
    values = [0, 1, -5, 2**64, "", "odd.*", "a,b.*", [], [">"], [1], None, "2001-01-01T00:00:00Z"]
    dice = random.Random(SEED)
    for _ in range(1000):
        chosen = dice.sample([*names.split(), "up_to_time"], dice.randint(1, 3))
        body = json.dumps({name: dice.choice(values) for name in chosen})
        answer = peer.request("$JS.API.DIRECT.GET.odd", body)
        assert answer.payload == ("" if answer.status else "x"), body
        assert {"error", "message"} & set(peer.api("STREAM.MSG.GET.odd", json.loads(body))), body


def test_batches_begin_at_a_sequence_or_a_time(node: Node) -> None:
    peer = with_stream(node, "b", allow_direct=True)
    for word in "a", "b", "a", "b", "c,d", "a":
        publish(peer, f"b.{word}")
    peer.api("STREAM.MSG.DELETE.b", {"seq": 2})
    time = peer.api("STREAM.MSG.GET.b", {"seq": 4})["message"]["time"]
    assert get_all(peer, "b", seq=1, batch=2) == ([1, 3], "3")
    assert get_all(peer, "b", seq=1, batch=9, max_bytes=5) == ([1, 3], "3")
    assert get_all(peer, "b", seq=2, batch=9, next_by_subj="b.a") == ([3, 6], "0")
    assert get_all(peer, "b", start_time=time, batch=1) == ([4], "2")
    assert get_all(peer, "b", start_time=f"{time[:-1]}001Z", batch=1) == ([5], "1")
    assert get_all(peer, "b", seq=7, batch=1) == ([], "status 404")
    assert peer.api("STREAM.MSG.GET.b", {"start_time": time})["message"]["seq"] == 4
    assert get_all(peer, "b", multi_last=["b.*", "b.a"]) == ([4, 5, 6], "0")
    assert get_all(peer, "b", multi_last=["b.c,d", "b.b"]) == ([4, 5], "0")
    assert get_all(peer, "b", multi_last=["b.*"], seq=5, batch=1) == ([5], "1")
    assert get_all(peer, "b", multi_last=["b.*"], up_to_seq=4) == ([3, 4], "0")
    assert get_all(peer, "b", multi_last=["b.*"], up_to_time=time) == ([3], "0")
    writer = Raw(node, auth_token=token_of(node, "writer", "--role", "write"))
    writer.send(f"SUB {INBOX} 1\r\nPUB $JS.API.DIRECT.GET.b {INBOX} 20\r\n")
    writer.send('{"seq":99,"batch":1}\r\n')
    assert "403" in writer.line() + writer.line()


def test_batches_are_larger_than_a_page_and_than_the_output_queue(node: Node) -> None:
    peer = with_stream(node, "big", allow_direct=True)
    for number in range(1024):
        peer.send(f"PUB big.{number} 12000\r\n{'x' * 12000}")
    assert publish(peer, "big.one.more") == 1025
    assert get_all(peer, "big", seq=1, batch=1000) == (list(range(1, 1001)), "25")
    assert get_all(peer, "big", multi_last=["big.*"]) == (list(range(1, 1025)), "0")
    assert get_all(peer, "big", multi_last=["big.>"]) == ([], "status 413")


def test_a_guard_with_wildcards_finds_old_messages_and_lets_one_rival_win(node: Node) -> None:
    for name, history in ("log", -1), ("table", 5):
        peer = with_stream(node, name, max_msgs_per_subject=history)
        order = f"{name}.1.*"
        assert [publish(peer, f"{name}.1.{n}", guard(order, n)) for n in (0, 1)] == [1, 2]
        peer.send("\r\n".join(f"PUB {name}.other.{n} 0\r\n" for n in range(30_000)))
        assert publish(peer, f"{name}.1.x", guard(order, 1)) == "wrong last sequence: 2"
        peer.api(f"STREAM.MSG.DELETE.{name}", {"seq": 2})
        assert publish(peer, f"{name}.1.x", guard(order, 2)) == "wrong last sequence: 1"
        block = f"NATS/1.0\r\n{guard(order, 1)}\r\n\r\n"
        rest = f"{peer.inbox}.r {len(block)} {len(block)}\r\n{block}"
        peer.send("\r\n".join(f"HPUB {name}.1.rival{n} {rest}" for n in range(20)))
        stored = [json.loads(peer.receive("inbox").payload)["seq"] for _ in range(20)]
        assert sorted(stored) == [0] * 19 + [30_003]


def test_combined_guards_must_all_hold(node: Node) -> None:
    limits = {"max_msgs_per_subject": 1, "discard": "new", "discard_new_per_subject": True}
    peer = with_stream(node, "all", **limits)
    assert [publish(peer, f"all.{word}", f"Nats-Msg-Id: {word}") for word in "ab"] == [1, 2]
    for subject, of_a, last, last_id, outcome in (
        ("all.c", 9, 9, "z", "wrong last sequence: 1"),
        ("all.c", 1, 9, "z", "wrong last sequence: 2"),
        ("all.c", 1, 2, "z", "wrong last msg ID: b"),
        ("all.b", 1, 2, "b", "maximum messages per subject exceeded"),
        ("all.c", 1, 2, "b", 3),
    ):
        lines = f"Nats-Expected-Last-Sequence: {last}", f"Nats-Expected-Last-Msg-Id: {last_id}"
        assert publish(peer, subject, guard("all.a", of_a), *lines) == outcome


def test_a_full_subject_refuses_messages(node: Node) -> None:
    limits = {"max_msgs_per_subject": 3, "discard": "new", "discard_new_per_subject": True}
    peer = with_stream(node, "few", **limits, max_msgs=4)
    peer.send("\r\n".join([f"PUB few.a {peer.inbox}.r 0\r\n"] * 5))
    assert [json.loads(peer.receive("inbox").payload)["seq"] for _ in range(5)] == [1, 2, 3, 0, 0]
    assert publish(peer, "few.a") == "maximum messages per subject exceeded"
    assert [publish(peer, "few.b") for _ in range(2)] == [4, "maximum messages exceeded"]
    peer.api("STREAM.MSG.DELETE.few", {"seq": 2})
    assert publish(peer, "few.a") == 5


def test_a_rollup_replaces_all_messages(node: Node) -> None:
    peer, rollup = with_stream(node, "roll", allow_rollup_hdrs=True), "Nats-Rollup: all"
    block = f"NATS/1.0\r\n{rollup}\r\n\r\n"
    plain = f"HPUB roll.plain {len(block)} {len(block)}\r\n{block}"

    def kept() -> list[int]:
        return get_all(peer, "roll", seq=1, batch=9)[0]

    assert [publish(peer, f"roll.{word}", f"Nats-Msg-Id: {word}") for word in "ab"] == [1, 2]
    assert publish(peer, "roll.c", rollup, "Nats-Msg-Id: b") == 2
    assert publish(peer, "roll.c", rollup, guard("roll.a", 7)) == "wrong last sequence: 1"
    writer = Raw(node, auth_token=token_of(node, "roller", "--role", "write"))
    assert "needs manage" in writer.ask(f"{plain}\r\n") and kept() == [1, 2]
    assert publish(peer, "roll.c", rollup) == 3 and kept() == [3]
    hasty = Peer(peer.address)
    hasty.send(f"{plain}\r\nPUB roll.later 0\r\n")
    hasty.close()
    wait_for(lambda: kept() == [4, 5])
    assert Raw(node).ask(f"{plain}\r\n") == "" and kept() == [6]


def test_what_is_missing_is_named(node: Node) -> None:
    peer = with_stream(node, "no")
    for name, word in ("Incr", "counter"), ("Batch-Id", "atomic"), ("Schedule", "schedule"):
        assert word in publish(peer, "no.a", f"Nats-{name}: 1")
        assert isinstance(publish(peer, "no.a", f"Nats-{name}:"), int)
    assert "priority groups" in peer.api("CONSUMER.UNPIN.no.c")["error"]["description"]
    answer = Raw(node).ask("SUB r 1\r\nPUB $SYS.REQ.SERVER.PING r 0\r\n\r\n")
    assert answer.count("the system account") == 2 and "NATS/1.0 503" in answer
    probe = "NATS/1.0\r\nNats-Trace-Dest: r\r\nNats-Trace-Only: true\r\n\r\n"
    answer = Raw(node).ask(f"SUB no.a 1\r\nHPUB no.a {len(probe)} {len(probe)}\r\n{probe}\r\n")
    assert "tracing" in answer and "MSG" not in answer and publish(peer, "no.a") == 4


def test_only_their_size_limits_headers(node: Node) -> None:
    peer = with_stream(node, "h")
    lines = "".join(f"X-{number}: v\r\n" for number in range(5000))
    peer.send("SUB h.* plain")
    assert publish(peer, "h.a", lines.strip()) == 1
    assert lines in peer.request("$JS.API.DIRECT.GET.h.h.a", "").headers
    assert lines in (peer.others or [peer.receive("plain")])[0].headers
    assert "X-4999" in node.adminctl("read", "h", "-o", "json")
    assert "64k" in publish(peer, "h.a", lines + lines.strip())
    block = "NATS/1.0\r\n" + "a: b\r\n" * 174_000 + "\r\n"
    rest = f"{len(block)} {len(block)}\r\n{block}\r\n"
    assert Raw(node).ask(f"SUB full 1\r\nHPUB full {rest}") == f"HMSG full 1 {rest}"


def test_binary_header_values_are_escaped_unless_nats_has_written_them(node: Node) -> None:
    peer = with_stream(node, "bin")
    assert publish(peer, "bin.nats", "Own: \x01%") == 1
    with Wire(node) as wire:
        wire.call(Queue.Bind(queue="bin", exchange="amq.topic", routing_key="#"))
        wire.call(Confirm.Select())
        wire.send(amqp("bin.amqp", "", "amq.topic", message_id="7 %", headers={"City": "Köln"}))
        assert wire.confirms(1) == [True]
    assert "Own: \x01%\r\n" in peer.request("$JS.API.DIRECT.GET.bin.bin.nats", "").headers
    headers = peer.request("$JS.API.DIRECT.GET.bin.bin.amqp", "").headers
    assert "City: Köln\r\n" in headers, headers
    assert re.search(r"\namqp: %01[!-~]*%80[!-~]*7%20%25[!-~]*\r", headers), headers


def test_a_record_that_may_come_from_nats_keeps_its_binary_values(node: Node) -> None:
    peer = with_stream(node, "plain")
    for key in "plain.a", "no subject":  # a NATS client's record looks like the first one
        node.adminctl("pub", "plain", "x", "-k", key, "-H", "Bin=\x01%")
    for number, value in (1, "\x01%"), (2, "%01%25"):
        stored = peer.request("$JS.API.DIRECT.GET.plain", json.dumps({"seq": number}))
        assert f"Bin: {value}\r\n" in stored.headers


def test_each_client_gets_only_bytes_that_it_can_read_in_headers(node: Node) -> None:
    with_stream(node, "ascii")
    text, binary = "Köln".encode(), b"\x01\xff"
    node.adminctl("pub", "ascii", "x", "-k", "ascii.a", "-HCity=Köln", "-HBin=\x01\udcff")
    sent = b"NATS/1.0\r\nCity: %b\r\nBin: %b\r\n\r\n"
    for language, version, values in [
        ("java", "2.25.2", (b"K%C3%B6ln", b"\x01%FF")),
        ("python3", "2.9.1", (b"K%C3%B6ln", b"\x01%FF")),
        ("python3", "2.14.0", (b"K%C3%B6ln", b"\x01%FF")),
        ("python3", "2.15.0", (text, binary)),
        ("python3", "3.0.0", (text, binary)),
        ("rust", "0.42.0", (text, b"\x01%FF")),
        ("go", "1.9.0", (text, binary)),
    ]:
        client, block = Raw(node, lang=language, version=version), sent % values
        stored = client.request("$JS.API.STREAM.MSG.GET.ascii", {"seq": 1})["message"]["hdrs"]
        assert b64decode(stored) == block, (language, version)
        own = sent % (text, binary)
        client.ask("SUB live 1\r\n")
        client.socket.sendall(b"HPUB live %d %d\r\n%b\r\n" % (len(own), len(own), own))
        assert client.file.readline() == b"HMSG live 1 %d %d\r\n" % (len(block), len(block))
        assert client.file.read(len(block)) == block, (language, version)


def test_long_subjects_reach_exactly_their_subscribers_within_the_rules(node: Node) -> None:
    deep, wide = "l." * 20, "w" * 300
    subjects = [f"{deep}a", f"{deep}b", f"l.{wide}.a-secret-of-many-bytes", "l." * 15 + "l"]
    client = Raw(node)
    everything = "".join(f"PUB {subject} 0\r\n\r\n" for subject in subjects)
    for pattern, wanted in (
        ("l.>", [0, 1, 2, 3]),
        (f"{deep}a", [0]),
        (f"{deep}*", [0, 1]),
        ("l." * 15 + "*", [3]),
        ("l." * 15 + ">", [0, 1, 3]),
        ("*.*.a-secret-of-many-bytes", [2]),
        (f"l.{wide}.>", [2]),
    ):
        got = client.ask(f"SUB {pattern} 1\r\n{everything}UNSUB 1\r\n")
        assert got == "".join(f"MSG {subjects[i]} 1 0\r\n\r\n" for i in wanted), pattern
    rules = "allow pub,sub topic:l.#", "deny pub,sub topic:l.*.a-secret-of-many-bytes"
    ruled = Raw(node, auth_token=token_of(node, "ruled", "--rule", rules[0], "--rule", rules[1]))
    got = ruled.ask(f"SUB {deep}* 1\r\n{everything}")
    assert (got.count("MSG"), got.count("-ERR")) == (2, 1)
    for pattern in subjects[2], "l.*.#~" + "a" * 13:
        assert "Permissions Violation" in ruled.ask(f"SUB {pattern} 2\r\n")
    assert ruled.ask(f"SUB l.{wide}.> 3\r\n") == ""
    client.ask(f"PUB {subjects[2]} 0\r\n\r\nPUB l.{wide}.open 0\r\n\r\n")
    assert ruled.line() == f"MSG l.{wide}.open 3 0\r\n"


def test_a_domain_and_a_prefix_lead_to_the_same_account(_: Node) -> None:
    env = {"RAILGUN_FRONTD_NATS_DOMAIN": "hub", "RAILGUN_FRONTD_NATS_API_PREFIX": "far.js"}
    with Node("--nats-port", "0", env=env) as node:
        peer = with_stream(node, "KV_b", subjects=["$KV.b.>"], max_bytes=9000, storage="memory")
        for number, prefix in enumerate(["$JS.hub.API", "far.js", "$JS.API"], 1):
            stored = json.loads(peer.request(f"{prefix}.$KV.b.k", prefix).payload)
            assert stored == {"stream": "KV_b", "domain": "hub", "seq": number}
            assert peer.request(f"{prefix}.DIRECT.GET.KV_b.$KV.b.k", "").payload == prefix
        assert peer.request("$JS.leaf.API.INFO", "").status == "503"
        assert "error" in peer.api("STREAM.INFO.absent")
        size = peer.api("STREAM.INFO.KV_b")["state"]["bytes"]
        info = json.loads(peer.request("$JS.hub.API.INFO", "").payload)
        wanted = {"domain": "hub", "streams": 1, "memory": size, "reserved_memory": 9000}
        assert info == info | wanted | {"storage": 0, "api": {"level": 4, "total": 3, "errors": 1}}


if __name__ == "__main__":
    main(globals(), "--nats-port", "0", "--amqp-port", "0")
