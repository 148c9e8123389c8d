"""What Railgun does where `make beside-nats` avoids a difference from nats-server."""

import json
import os
import signal

from gateway_node import Node, main, wait_for
from jetstream_consumers_test import HOUR, Worker
from jetstream_messages_test import OF_SUBJECT, get_all, publish, with_stream


def change(worker: Worker, **settings: object) -> None:
    config = worker.info()["config"] | settings
    assert "error" not in worker.api(f"CONSUMER.CREATE.{worker.key}", {"config": config})


def test_a_filtered_purge_announces_unacknowledged_messages(node: Node) -> None:
    """It comes first, because a gateway must announce from its first moment on."""
    monitor, worker = Worker(node, "sifted"), Worker(node, "sifted").create("abbab")
    monitor.send("SUB $JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED.sifted.c told")
    monitor.api("INFO")
    worker.answer(worker.take(5)[1], "+ACK")
    assert worker.api("STREAM.PURGE.sifted", {"filter": "sifted.b"})["purged"] == 3
    assert {json.loads(monitor.receive("told").payload)["stream_seq"] for _ in range(2)} == {3, 5}


def test_an_update_without_subjects_keeps_them(node: Node) -> None:
    peer = with_stream(node, "kept")
    config = peer.api("STREAM.UPDATE.kept", {"max_msgs": 5})["config"]
    assert (config["subjects"], config["max_msgs"]) == (["kept.>"], 5)
    assert publish(peer, "kept.a") == 1


def test_a_deleted_key_is_absent_for_a_guard(node: Node) -> None:
    peer = with_stream(node, "gone", max_msgs_per_subject=5, allow_rollup_hdrs=True)
    publish(peer, "gone.a")
    assert publish(peer, "gone.a", f"{OF_SUBJECT}: 0") == "wrong last sequence: 1"
    peer.request("gone.a", "", "KV-Operation: DEL\r\n")
    assert publish(peer, "gone.a", f"{OF_SUBJECT}: 0") == 3


def test_an_emptied_stream_begins_after_its_last_sequence(node: Node) -> None:
    peer = Worker(node, "emptied").create("aaa")
    assert peer.api("STREAM.MSG.DELETE.emptied", {"seq": 3})["success"]
    assert peer.api("STREAM.PURGE.emptied", {"seq": 3})["purged"] == 2
    state = peer.api("STREAM.INFO.emptied")["state"]
    assert (state["messages"], state["first_seq"], state["last_seq"]) == (0, 4, 3)


def test_a_replacing_message_needs_no_room(node: Node) -> None:
    for discard in "old", "new":
        for history, header in (1, "Colour: red"), (5, "Nats-Rollup: sub"):
            name = f"full-{discard}-{history}"
            limits = {"max_msgs": 2, "max_msgs_per_subject": history}
            peer = with_stream(node, name, discard=discard, allow_rollup_hdrs=True, **limits)
            assert [publish(peer, f"{name}.{key}", header) for key in "abb"] == [1, 2, 3]
            assert get_all(peer, name, seq=1, batch=5) == ([1, 3], "0")


def test_the_last_message_is_the_newest_that_is_left(node: Node) -> None:
    peer = Worker(node, "newest").create("aaa")
    assert peer.api("STREAM.MSG.DELETE.newest", {"seq": 3})["success"]
    config = {"durable_name": "last", "deliver_policy": "last"}
    assert peer.api("CONSUMER.CREATE.newest.last", {"config": config})["num_pending"] == 1
    assert peer.pull("newest.last", 1)[0].seq == 2


def test_acknowledging_all_counts_after_a_redelivery(node: Node) -> None:
    worker = Worker(node, "all").create("aaa", ack_policy="all")
    jobs = worker.take(3)
    worker.answer(jobs[0], "-NAK")
    worker.answer(worker.take(1)[0], "+ACK")
    assert worker.counts() == "4/3 1/1 2 0 0"
    worker.answer(jobs[2], "+ACK")
    assert worker.counts() == "4/3 4/3 0 0 0"


def test_acknowledging_all_spares_what_another_connection_holds(node: Node) -> None:
    one, other = Worker(node, "spared").create("aaa", ack_policy="all"), Worker(node, "spared")
    one.take(1)
    other.answer(other.take(2)[1], "+ACK")
    assert one.counts() == "3/3 0/0 1 0 0"


def test_redeliveries_wait_for_a_lowered_limit(node: Node) -> None:
    worker = Worker(node, "lowered").create("aaaa")
    jobs = worker.take(4)
    change(worker, max_ack_pending=2)
    for job in jobs[1], jobs[0]:
        worker.answer(job, "-NAK")
    assert worker.pull(worker.key, 1, expires=10**8) == []
    for job in jobs[2:]:
        worker.answer(job, "+ACK")
    assert sorted((job.seq, job.attempt) for job in worker.take(2)) == [(1, 2), (2, 2)]


def check_a_held_message_stays(worker: Worker) -> None:
    def count() -> int:
        return int(worker.api(f"STREAM.INFO.{name}")["state"]["messages"])

    name = worker.stream
    worker.api(f"STREAM.CREATE.{name}", {"subjects": [f"{name}.*"], "retention": name})
    config = {"durable_name": "c", "ack_policy": "explicit", "ack_wait": HOUR}
    worker.api(f"CONSUMER.CREATE.{worker.key}", {"config": config})
    publish(worker, f"{name}.a")
    publish(worker, f"{name}.b")
    held, other = worker.take(2)
    change(worker, filter_subject=f"{name}.b")
    worker.answer(other, "+ACK")
    wait_for(lambda: count() == 1)
    worker.answer(held, "-NAK")
    again = worker.take(1)[0]
    assert (again.seq, again.attempt) == (1, 2)
    worker.answer(again, "+ACK")
    wait_for(lambda: count() == 0)


def test_a_held_message_outlasts_its_filter(node: Node) -> None:
    for retention in "interest", "workqueue":
        check_a_held_message_stays(Worker(node, retention))


def test_a_wider_filter_keeps_no_message_that_its_consumer_has_passed(node: Node) -> None:
    worker, other = Worker(node, "passed"), Worker(node, "passed")
    worker.api("STREAM.CREATE.passed", {"subjects": ["passed.*"], "retention": "interest"})
    other.key = "passed.other"
    for key, policy, subject in (worker.key, "all", "a"), (other.key, "explicit", "b"):
        config = {"durable_name": key.split(".")[1], "ack_policy": policy, "ack_wait": HOUR}
        config["filter_subject"] = f"passed.{subject}"
        worker.api(f"CONSUMER.CREATE.{key}", {"config": config})
    for subject in "aba":
        publish(worker, f"passed.{subject}")
    assert [each.seq for each in worker.take(2)] == [1, 3]
    change(worker, filter_subject="passed.>")
    other.answer(other.take(1)[0], "+ACK")
    wait_for(lambda: "error" in worker.api("STREAM.MSG.GET.passed", {"seq": 2}))
    assert worker.api("STREAM.INFO.passed")["state"]["messages"] == 2
    assert worker.info()["num_pending"] == 0


def test_the_older_jobs_of_a_new_filter_wait_for_a_delayed_one(node: Node) -> None:
    worker = Worker(node, "older")
    worker.api("STREAM.CREATE.older", {"subjects": ["older.*"], "retention": "workqueue"})
    config = {"durable_name": "c", "ack_policy": "explicit", "filter_subject": "older.b"}
    worker.api(f"CONSUMER.CREATE.{worker.key}", {"config": config})
    for subject in "aaaab":
        publish(worker, f"older.{subject}")
    worker.answer(worker.take(1)[0], "+ACK")
    change(worker, filter_subject="older.a", max_ack_pending=2, ack_wait=HOUR)
    worker.answer(worker.take(1)[0], "-NAK 1h")
    second = worker.take(1)[0]
    assert not worker.pull(worker.key, 1, expires=HOUR // 10_000)
    worker.answer(second, "+ACK")
    assert worker.take(1)[0].seq == 3


def test_a_consumer_whose_filter_is_removed_gets_all_subjects(node: Node) -> None:
    worker = Worker(node, "widened").create("ba", filter_subject="widened.a")
    worker.take(1)
    change(worker, filter_subject="")
    publish(worker, "widened.b")
    assert worker.info()["num_pending"] == 1
    assert worker.take(1)[0].seq == 3


def test_pending_counts_are_never_too_low_and_exact_near_the_end(node: Node) -> None:
    worker = Worker(node, "far").create(("a" + "b" * 99) * 400, filter_subject="far.a")
    counts = [job.pending for batch in (1, 397, 1, 1) for job in worker.take(batch)]
    assert all(count >= left for left, count in enumerate(reversed(counts)))
    assert counts[-2:] == [1, 0]


def test_a_first_acknowledgement_fails_while_the_leader_is_silent(node: Node) -> None:
    worker, other = Worker(node, "silent").create("a"), Worker(node, "silent")
    job = worker.take(1)[0]
    other.api("INFO")
    stopped = int((node.dir / "lock").read_text()), node.pid("logd")  # the supervisor would kill it
    for pid in stopped:
        os.kill(pid, signal.SIGSTOP)
    try:
        assert other.answer(job, "+ACK") == "503"
    finally:
        for pid in reversed(stopped):
            os.kill(pid, signal.SIGCONT)
    wait_for(lambda: worker.answer(job, "-NAK") == "")
    assert worker.take(1)[0].seq == 1


def test_a_message_that_never_reached_a_client_uses_no_delivery(node: Node) -> None:
    worker, other = Worker(node, "late").create("a", max_deliver=1), Worker(node, "late")
    other.take(1)
    worker.ask("small", batch=2, max_bytes=200)
    wait_for(lambda: other.info()["num_waiting"] == 1)
    group = "-o", "json", "group", "info", "late", "c"
    supervisor = int((node.dir / "lock").read_text())
    os.kill(supervisor, signal.SIGSTOP)
    try:
        node.kill("frontd-15", signal.SIGSTOP)
        node.adminctl("pub", "late", "x" * 180, "--key", "late.a")
        wait_for(lambda: json.loads(node.adminctl(*group))["in_flight"] == 2)
        node.kill("logd", signal.SIGSTOP)
        node.kill("frontd-15", signal.SIGCONT)
        assert worker.receive("small").status == "409"
        worker.close()
    finally:
        for pid in node.pid("frontd-15"), node.pid("logd"), supervisor:
            os.kill(pid, signal.SIGCONT)
    assert other.take(1)[0].seq == 2


def test_pulls_and_ordered_consumers_belong_to_their_connection(node: Node) -> None:
    one, other = Worker(node, "own").create("a", max_waiting=1), Worker(node, "own")
    one.take(1)
    for name, worker in ("one", one), ("other", other):
        worker.ask(f"{name}-waits", batch=1)
        worker.ask(f"{name}-exceeds", batch=1)
        assert worker.receive(f"{name}-exceeds").status == "409"
    wait_for(lambda: one.info()["num_waiting"] == 2)
    config = {"name": "o_1", "ack_policy": "none", "num_replicas": 1, "inactive_threshold": HOUR}
    one.api("CONSUMER.CREATE.own.o_1", {"config": config})
    assert one.api("CONSUMER.INFO.own.o_1")["num_pending"] == 1
    assert other.api("CONSUMER.INFO.own.o_1")["error"]["err_code"] == 10014


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
