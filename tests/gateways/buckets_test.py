"""buckets_test: key-value and object stores. jetstream_test has those of nats.go and libnats."""

import json
import re
import urllib.request
from typing import Any

from gateway_node import PATIENCE, Node, main, wait_for
from jetstream_peer import SECOND, Peer


def test_values_and_objects_are_stored_listed_watched_and_deleted(node: Node) -> None:
    node.javascript("buckets.mjs", "values", "objects")


def test_a_refused_put_neither_fails_nor_reorders_its_neighbours(node: Node) -> None:
    node.javascript("buckets.mjs", "pipelined")


def test_a_key_expires_with_a_marker_and_a_deleted_key_keeps_its_history(node: Node) -> None:
    node.javascript("buckets.mjs", "expiry")


def test_keys_and_objects_can_be_deleted_at_a_quota(node: Node) -> None:
    node.javascript("buckets.mjs", "quota")


def test_deleted_objects_do_not_fill_their_store(node: Node) -> None:
    node.javascript("buckets.mjs", "markers")


def test_only_the_ttl_never_outlasts_max_age(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.aged", {"allow_msg_ttl": True, "max_age": 200_000_000})
    for ttl in "never", "1h":
        assert "error" not in peer.request("aged", "", f"Nats-TTL: {ttl}\r\n").payload
    wait_for(lambda: "error" in peer.api("STREAM.MSG.GET.aged", {"seq": 2}))
    assert "error" not in peer.api("STREAM.MSG.GET.aged", {"seq": 1})


def test_rules_and_namespaces_apply_and_native_clients_share_buckets(node: Node) -> None:
    node.javascript("buckets.mjs", "native", "rights")


def test_a_list_counts_down_exactly_and_has_a_key_that_changes_meanwhile(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.list", {"subjects": ["list.>"], "max_msgs_per_subject": 1})
    keys = range(1100)  # more than one page
    for key in keys:
        peer.send(f"PUB list.in.{key} 0\r\n\r\nPUB list.out.{key} 0\r\n")
    peer.request("list.out.last", "")
    for policy in "last_per_subject", "all":
        inbox, _ = peer.watch("list", "list.in.*", policy)
        for key in keys:
            peer.send(f"PUB list.out.{policy}.{key} 0\r\n")
        peer.request("list.out.last", "")
        assert [each.pending for each in peer.listing(inbox)] == [*reversed(keys)]
    inbox, _ = peer.watch("list", "list.in.*", "last_per_subject")
    peer.request("list.in.1099", "")
    assert [each.subject for each in peer.listing(inbox)] == [f"list.in.{key}" for key in keys]


def test_no_heartbeat_interrupts_a_list_that_stalls_and_loses_its_leader(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.slow", {"subjects": ["slow.*"], "max_msgs_per_subject": 1})
    for key in range(20):
        peer.request(f"slow.{key}", "x" * 500_000)
    inbox, left = peer.watch("slow", "slow.*", "all", idle_heartbeat=SECOND // 10)
    peer.send(f"SUB {inbox} list")
    requests: list[str] = []
    while left != 0:
        message = peer.receive("list")
        assert "Heartbeat" not in message.headers, left
        if message.status == "":
            left -= 1
        elif message.reply not in requests:  # answer flow control only when it has stalled
            requests.append(message.reply)
        else:
            if len(requests) == 1:
                node.kill("logd")
                requests.append("killed")
            peer.send(f"PUB {message.reply} 0\r\n")
    assert "killed" in requests
    wait_for(lambda: "Heartbeat" in peer.receive("list").headers)
    peer.close()


def test_a_heartbeat_ends_a_list_that_is_purged(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.gone", {"subjects": ["gone.*"], "max_msgs_per_subject": 1})
    peer.request("gone.a", "")
    inbox, left = peer.watch("gone", "gone.*", "all", idle_heartbeat=SECOND // 10)
    assert left == peer.api("STREAM.PURGE.gone", {"filter": "gone.a"})["purged"] == 1
    peer.send(f"SUB {inbox} list")
    assert "Heartbeat" in peer.receive("list").headers
    peer.close()


def test_deleted_details_list_the_gaps(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.gaps", {"subjects": ["gaps.*"], "max_msgs_per_subject": 1})
    for key in "abaacad":
        peer.request(f"gaps.{key}", "x" * 600_000)  # several pages
    peer.api("STREAM.MSG.DELETE.gaps", {"seq": 7})
    state = peer.api("STREAM.INFO.gaps", {"deleted_details": True, "subjects_filter": ">"})["state"]
    assert state["deleted"] == [3, 4, 7]
    assert state["subjects"] == {"gaps.a": 1, "gaps.b": 1, "gaps.c": 1}
    assert "deleted" not in peer.api("STREAM.INFO.gaps", {})["state"]


def test_denials_last_and_a_subject_may_take_only_one_message(node: Node) -> None:
    peer = Peer(node.address("nats"))
    config = {"max_msgs_per_subject": 1, "discard": "new", "discard_new_per_subject": True}
    peer.api("STREAM.CREATE.once", config | {"deny_delete": True, "deny_purge": True})
    assert json.loads(peer.request("once", "").payload)["seq"] == 1
    answers = [
        json.loads(peer.request("once", "").payload),
        json.loads(peer.request("once", "", "Nats-Rollup: sub\r\n").payload),
        peer.api("STREAM.MSG.DELETE.once", {"seq": 1}),
        peer.api("STREAM.PURGE.once", {"filter": "once"}),
        peer.api("STREAM.UPDATE.once", config),
    ]
    assert [each["error"]["err_code"] for each in answers] == [10077, 10111, 10057, 10110, 10052]


def test_a_job_that_was_given_up_is_deleted_by_its_sequence(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.jobs", {"retention": "workqueue"})
    peer.api("CONSUMER.CREATE.jobs.c", {"config": {"ack_policy": "explicit", "max_deliver": 1}})
    for job in "ab":
        peer.request("jobs", job)
    peer.answer(peer.pull("jobs.c", 2)[1], "+TERM")
    wait_for(lambda: peer.api("STREAM.INFO.jobs")["state"]["messages"] == 1)
    answers = [peer.api(f"STREAM.MSG.{verb}.jobs", {"seq": 2}) for verb in ("GET", "DELETE") * 2]
    assert ["error" in each for each in answers] == [False, False, True, True]


def test_an_old_queue_removes_finished_jobs_after_its_update(node: Node) -> None:
    peer = Peer(node.address("nats"))
    queue = {"retention": "workqueue"}
    assert "error" not in peer.api("STREAM.CREATE.older", queue)
    node.adminctl("stream", "set", "older", "remove_acked=false")
    peer.api("CONSUMER.CREATE.older.c", {"config": {"ack_policy": "explicit"}})
    for job in "ab":
        peer.request("older", job)
    peer.answer(peer.pull("older.c", 2)[1], "+ACK")
    assert peer.api("STREAM.CREATE.older", queue)["state"]["messages"] == 2
    assert "error" not in peer.api("STREAM.UPDATE.older", queue)
    wait_for(lambda: peer.api("STREAM.INFO.older")["state"]["messages"] == 1)


def test_questions_about_subjects_fetch_few_messages(node: Node) -> None:
    def fetched() -> int:
        address = (node.dir / "run/frontd-15.http").read_text().strip()
        with urllib.request.urlopen(f"http://{address}/metrics", timeout=PATIENCE) as answer:
            page = answer.read().decode()
        return sum(map(int, re.findall(r"\nrailgun_bus_received_bytes\S* (\d+)", page)))

    def ask(subject: str, **body: object) -> Any:
        before = fetched()
        answer = peer.api(subject, body)
        assert 0 < fetched() - before < 500_000, body
        return answer

    def consumer(policy: str, subject: str = "few.a.*") -> Any:
        return ask(f"CONSUMER.CREATE.few.{policy}", stream_name="few", config={
            "durable_name": policy, "ack_policy": "explicit", "deliver_policy": policy,
            "filter_subject": subject})

    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.few", {"subjects": ["few.>"]})
    keys = [f"a.{i}" for i in range(700)] + ["b.0"] + ["b.1"] * 700
    lines = [f"few.{key}:{'x' * 2000}" for key in keys] + [f"few.c.{i}:x" for i in range(5000)]
    node.adminctl("pub", "few", "-K", ":", stdin="\n".join([*lines, "few.c.7:x"]))
    for subject, last in ("a.*", 700), ("b.*", 1401), (">", 6402), ("*.4999", 6401), ("d.*", None):
        answer = ask("STREAM.MSG.GET.few", last_by_subj=f"few.{subject}")
        assert answer.get("message", {}).get("seq") == last, answer
    assert [consumer(policy)["num_pending"] for policy in ("all", "last")] == [700, 1]
    counts = ask("STREAM.INFO.few", subjects_filter="few.b.*")["state"]["subjects"]
    assert counts == {"few.b.0": 1, "few.b.1": 700}
    counts = peer.api("STREAM.INFO.few", {"subjects_filter": "few.c.*"})["state"]["subjects"]
    assert (len(counts), sum(counts.values())) == (5000, 5001)
    assert consumer("last_per_subject", "few.b.*")["num_pending"] == 2
    for subject in "few.b.0", "few.b.0", "few.b.1":
        peer.request(subject, "")
    before = fetched()
    messages = peer.pull("few.last_per_subject", 5, expires=60 * SECOND)
    assert [message.seq for message in messages] == [701, 1401, 6403, 6404, 6405]
    assert fetched() - before < 500_000


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
