"""jetstream_test: JetStream with nats.js (jetstream.mjs) and nats.go (jetstream.go)."""

import json
import subprocess

from gateway_node import HERE, Node, Skipped, main, run
from jetstream_peer import SECOND, Peer
from nats_test import Raw


def test_streams_are_created_listed_updated_purged_and_deleted(node: Node) -> None:
    node.javascript("jetstream.mjs", "streams")


def test_a_purge_beyond_the_last_sequence_removes_everything(node: Node) -> None:
    client = Raw(node)
    client.request("$JS.API.STREAM.CREATE.far")
    assert [client.request("far")["seq"] for _ in range(3)] == [1, 2, 3]
    assert client.request("$JS.API.STREAM.PURGE.far", {"seq": 100}).get("purged") == 3


def test_a_stream_has_many_subjects_and_long_ones(node: Node) -> None:
    client = Raw(node)
    deep = "deep." * 15
    many = [f"many.customer-{number}.orders.created.>" for number in range(999)]
    for name, subjects, sent in ("many", many, many[-1][:-1]), ("deep", [deep + ">"], deep):
        for _ in range(2):
            info = client.request(f"$JS.API.STREAM.CREATE.{name}", {"subjects": subjects})
            assert info.get("config", {}).get("subjects") == subjects, info
        assert client.request(sent + "x") == {"stream": name, "seq": 1}
        rival = client.request("$JS.API.STREAM.CREATE.rival", {"subjects": ["r", sent + "*"]})
        assert rival["error"]["err_code"] == 10065
        config = {"ack_policy": "explicit", "filter_subject": sent + ">"}
        info = client.request(f"$JS.API.CONSUMER.CREATE.{name}.c", {"config": config})
        assert (info["config"]["filter_subject"], info["num_pending"]) == (sent + ">", 1)


def test_publishes_are_stored_once_and_only_as_expected(node: Node) -> None:
    node.javascript("jetstream.mjs", "publish")


def test_what_is_not_supported_is_refused_with_a_reason(node: Node) -> None:
    node.javascript("jetstream.mjs", "refusals")


def test_every_kind_of_acknowledgement_reaches_the_group(node: Node) -> None:
    node.javascript("jetstream.mjs", "acknowledgements")


def test_a_late_acknowledgement_counts_but_only_for_its_own_message(node: Node) -> None:
    node.javascript("jetstream.mjs", "late")


def test_messages_of_an_ended_connection_come_again_after_ack_wait(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.ended")
    peer.request("ended", "job")
    for name, wait in ("long", 3600 * SECOND), ("short", SECOND // 2):
        config = {"durable_name": name, "ack_policy": "explicit", "ack_wait": wait}
        peer.api(f"CONSUMER.CREATE.ended.{name}", {"config": config})
        assert [each.attempt for each in peer.pull(f"ended.{name}", 1)] == [1]
    peer.close()
    peer.connect()
    assert [each.attempt for each in peer.pull("ended.short", 1)] == [2]
    assert peer.pull("ended.long", 1, no_wait=True) == []


def test_an_acknowledgement_counts_after_a_restart_of_the_node(_: Node) -> None:
    with Node("--nats-port", "0") as node:
        subject = node.javascript("jetstream.mjs", "held").strip()
        node.adminctl("down")
        node.up()
        node.javascript("jetstream.mjs", "finish", subject)


def test_a_freeze_waits_for_an_acknowledgement_after_a_restart(_: Node) -> None:
    with Node("--nats-port", "0") as node:
        peer = Peer(node.address("nats"))
        peer.api("STREAM.CREATE.held")
        config = {"durable_name": "c", "ack_policy": "explicit", "ack_wait": 3600 * SECOND}
        peer.api("CONSUMER.CREATE.held.c", {"config": config})
        peer.request("held", "job")
        (job,) = peer.pull("held.c", 1)
        peer.close()
        node.adminctl("down")
        node.up()
        peer = Peer(node.address("nats"))
        command = node.command("stream", "freeze", "held", "--wait", "500ms")
        refusal = subprocess.run(command, capture_output=True, text=True, check=False).stderr
        assert "consumers of group 'c'" in refusal
        assert peer.answer(job, "+ACK") == ""
        node.adminctl("stream", "freeze", "held")
        assert peer.api("CONSUMER.INFO.held.c")["ack_floor"]["stream_seq"] == 1


def test_consumers_back_off_and_pause(node: Node) -> None:
    node.javascript("jetstream.mjs", "settings")


def test_pulls_end_with_a_status_and_then_take_nothing(node: Node) -> None:
    node.javascript("jetstream.mjs", "pulls")


def test_consumers_filter_and_start_where_they_are_told(node: Node) -> None:
    node.javascript("jetstream.mjs", "consumers")


def test_a_work_queue_is_worked_off(node: Node) -> None:
    node.javascript("jetstream.mjs", "queue")


def test_what_would_lose_or_repeat_records_is_refused(node: Node) -> None:
    node.javascript("jetstream.mjs", "retention")


def test_a_wider_filter_gets_the_jobs_that_have_waited(node: Node) -> None:
    node.javascript("jetstream.mjs", "refilter")


def test_a_job_that_is_given_up_is_announced_and_kept_like_its_queue(node: Node) -> None:
    node.javascript("jetstream.mjs", "givenUp")


def test_delays_have_fractions_and_term_covers_what_an_ack_would(node: Node) -> None:
    node.javascript("jetstream.mjs", "wording")


def test_an_ephemeral_consumer_outlasts_a_reconnect(node: Node) -> None:
    node.javascript("jetstream.mjs", "ephemeral")


def test_an_interest_stream_waits_for_an_ordered_consumer_after_a_restart(_: Node) -> None:
    with Node("--nats-port", "0") as node:
        node.javascript("jetstream.mjs", "reading")
        node.adminctl("down")
        node.up()
        node.javascript("jetstream.mjs", "readOn")


def test_all_subscribers_of_a_push_consumer_get_each_message(node: Node) -> None:
    node.javascript("jetstream.mjs", "everybody")


def test_an_old_acknowledgement_is_refused_a_thousand_consumers_later(node: Node) -> None:
    node.javascript("jetstream.mjs", "recreated")


def test_waiting_pulls_have_limits_and_large_messages_are_counted(node: Node) -> None:
    node.javascript("jetstream.mjs", "limits")


def test_native_streams_and_groups_are_usable(node: Node) -> None:
    node.javascript("jetstream.mjs", "native")


def test_a_terminated_message_becomes_a_dead_letter(node: Node) -> None:
    node.javascript("jetstream.mjs", "dead")


def test_rules_and_namespaces_apply(node: Node) -> None:
    node.javascript("jetstream.mjs", "rights")


def test_ordered_consumers_get_each_message_once(node: Node) -> None:
    node.javascript("jetstream.mjs", "ordered")


def test_a_subscription_attaches_to_a_push_consumer(node: Node) -> None:
    node.javascript("jetstream.mjs", "push")


def check_nats_go(node: Node, *options: str) -> None:
    node.go("jetstream.go", "nats", *options)
    assert node.adminctl("read", "GO", "--key", "go.job", "-f", "%p,") == "0,1,2,,"
    assert json.loads(node.adminctl("group", "info", "GO", "pull", "-o", "json"))["floor"] == 3


def test_nats_go_continues_after_a_lost_connection(node: Node) -> None:
    check_nats_go(node)


def test_debians_old_nats_go_does_the_same(_: Node) -> None:
    with Node("--nats-port", "0") as node:
        check_nats_go(node, "--debian")


def test_libnats_publishes_pulls_and_subscribes(node: Node) -> None:
    program = node.dir / "libnats"
    run("cc", "-o", program, HERE / "jetstream.c", "-lnats")
    run(program, node.address("nats"))
    assert json.loads(node.adminctl("group", "info", "C", "pull", "-o", "json"))["floor"] == 100


def test_consumers_continue_after_a_crash_of_logd(node: Node) -> None:
    node.javascript("jetstream.mjs", "restart")


def test_an_ordered_consumer_continues_at_once_after_a_reconnect(node: Node) -> None:
    node.javascript("jetstream.mjs", "resumed")


def test_the_go_example_goes_on_after_what_it_has_acknowledged(node: Node) -> None:
    listing = "go", "list", "-deps", "../../examples/go"
    if subprocess.run(listing, cwd=HERE, capture_output=True, check=False).returncode != 0:
        raise Skipped("it needs the Go version and the modules of go.mod")
    for sequence in 1, 2:
        said = node.go("../../examples/go/parcels.go", "nats")
        assert said == f"stored at sequence {sequence}\nreceived parcels.sent: a pear\n", said
        group = json.loads(node.adminctl("group", "info", "parcels", "tracking", "-o", "json"))
        assert group["floor"] == sequence, group


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
