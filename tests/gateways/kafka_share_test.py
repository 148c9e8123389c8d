"""Kafka's share groups on native groups."""

import json
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from confluent_kafka import Producer  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, wait_for
from kafka import admin  # type: ignore[import]
from kafka.protocol.group import JoinGroupRequest  # type: ignore[import]
from kafka_consumer_test import Member, create
from kafka_groups_test import administrator
from kafka_share_client import ACCEPT, REJECT, RELEASE, RENEW, Worker, ask, configure
from kafka_wire_test import Client, batch
from mirror_sites import Site

NOT_LOCKED, NOT_FOUND, NOT_EMPTY = 121, 69, 68


def publish(node: Node, stream: str, count: int) -> None:
    node.adminctl("pub", stream, stdin="".join(f"job {i}\n" for i in range(count)))


def start(node: Node, name: str, count: int, partitions: int = 1, **settings: object) -> Worker:
    """The topic and the group have the same name. Its locks outlast the test."""
    create(node, **{name: partitions})
    settings = {"share_record_lock_duration_ms": 3_600_000, **settings}
    assert configure(Client(node), name, **settings) == 0
    worker = Worker(Client(node), name).join(name)
    assert worker.fetch() == [] and worker.errors == [], worker.errors
    for i in range(partitions if count else 0):
        publish(node, f"{name}._p{i}" if i else name, count)
    return worker


def info(node: Node, name: str) -> Any:
    return json.loads(node.adminctl("group", "info", name, name, "--partition=0", "-o", "json"))


def offsets(node: Node, group: str) -> list[tuple[int, int]]:
    """Return the start and the lag of each partition."""
    _, topics, error, _ = ask(Client(node), "offsets", [(group, None)])[0][0]
    assert error == 0
    return [(each[1], each[3]) for topic in topics for each in topic[2]]


def test_only_released_records_come_again_and_at_most_five_times(node: Node) -> None:
    worker = start(node, "kinds", 4)
    assert worker.fetch() == [(0, i, 1) for i in range(4)]
    assert [each.value for each in worker.records] == [b"job %d" % i for i in range(4)]
    jobs = worker.fetch(acks={0: [(0, 3, [ACCEPT, RELEASE, REJECT, ACCEPT])]})
    for count in 2, 3, 4, 5:
        assert jobs == [(0, 1, count)] and offsets(node, "kinds") == [(1, 1)]
        jobs = worker.fetch(acks={0: [(1, 1, [RELEASE])]})
    assert jobs == [] and offsets(node, "kinds") == [(4, 0)]


def test_a_record_that_crashes_its_workers_takes_no_other_with_it(node: Node) -> None:
    worker = start(node, "poison", 3)
    for count in 1, 2, 3, 4:
        assert worker.take(3) == [(0, i, count) for i in range(3)]
        worker.crash()
        worker = Worker(Client(node), "poison").join("poison")
    assert worker.fetch(wait_ms=PATIENCE * 1000) == [(0, 0, 5)]
    worker.crash()
    worker = Worker(Client(node), "poison").join("poison")
    assert worker.take(2) == [(0, 1, 5), (0, 2, 5)]
    wait_for(lambda: offsets(node, "poison") == [(1, 2)])


def test_a_lock_can_be_renewed_until_it_ends(node: Node) -> None:
    def ages() -> list[int]:
        printed = node.adminctl("group", "pending", "locks", "locks", "-o", "json")
        return [each["age_ms"] for each in json.loads(printed)]

    worker, other = start(node, "locks", 2), Worker(Client(node), "locks").join("locks")
    jobs = worker.take(2)
    assert worker.lock_ms == 3_600_000 and other.fetch() == []
    assert other.acknowledge(ACCEPT, *jobs) == other.acknowledge(RENEW, *jobs) == [NOT_LOCKED]
    wait_for(lambda: ages()[-1] > 0)
    assert worker.acknowledge(RENEW, jobs[0]) == []
    renewed, older = ages()
    assert renewed < older
    node.adminctl("group", "set", "locks", "locks", "--ack-wait", "100ms")
    wait_for(lambda: info(node, "locks")["in_flight"] == 0)
    assert worker.acknowledge(ACCEPT, *jobs) == [NOT_LOCKED]
    assert configure(Client(node), "locks", share_record_lock_duration_ms=600_000) == 0
    assert other.take(2) == [(0, 0, 2), (0, 1, 2)] and other.lock_ms == 600_000


def test_partitions_share_a_reply_and_one_record_ends_the_wait(node: Node) -> None:
    worker = start(node, "wide", 0, partitions=4)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(worker.fetch, wait_ms=3_600_000)
        wait_for(lambda: info(node, "wide")["members"][0]["credit_messages"])
        publish(node, "wide._p1", 1)
        assert waiting.result() == [(1, 0, 1)]
    publish(node, "wide", 30)
    assert worker.fetch(30) == [(0, i, 1) for i in range(30)]
    for stream in "wide._p2", "wide._p3":
        publish(node, stream, 4)
    jobs = [job for _ in range(8) for job in worker.take(1)]
    assert sorted(jobs) == [(index, i, 1) for index in (2, 3) for i in range(4)]
    with administrator(node) as client:
        client.create_partitions({"wide": admin.NewPartitions(5)})
    publish(node, "wide._p4", 1)
    assert worker.beat() == 0 and worker.partitions == [0, 1, 2, 3, 4]
    assert worker.fetch(acks={4: []}) == [(4, 0, 1)]


def test_a_large_record_comes_while_another_is_locked(node: Node) -> None:
    worker = start(node, "large", 0, partitions=8)
    node.adminctl("pub", "large", stdin=("x" * 900_000 + "\n") * 2)
    assert worker.take(1) + worker.take(1) == [(0, 0, 1), (0, 1, 1)]


def test_a_group_starts_where_its_settings_say(node: Node) -> None:
    client = Client(node)
    create(node, starts=1)
    client.produce("starts", batch(b"from 1970"))
    publish(node, "starts", 1)
    for reset, count in ("latest", 0), ("earliest", 2), ("by_duration:P1DT2H", 1):
        group = reset + "!" * 300
        assert configure(client, group, share_auto_offset_reset=reset) == 0
        found = ask(client, "settings", [(32, group, ["share.auto.offset.reset"])], 0, 0)
        assert found[0][0][4][0][1:4] == (reset, 0, 8)
        assert group not in [each[0] for each in ask(client, "list", [], [])[1]]
        worker = Worker(client, group).join("starts")
        assert len(worker.fetch()) == count and worker.errors == []
        worker.close()
        assert (group, "share", "Empty", "share") in ask(client, "list", [], [])[1]
    for wrong in "none", "by_duration:P", "by_duration:1h", "by_duration:PT1S1H":
        assert configure(client, "g", share_auto_offset_reset=wrong) == 40
    assert configure(client, "g", share_delivery_count_limit=1) == 40
    assert configure(client, "g", type="share") == 40
    with administrator(node) as tool:
        assert "__group_settings" not in tool.list_topics()


def test_dead_letters_go_to_a_topic_and_can_be_replayed(node: Node) -> None:
    create(node, graves=1)
    reader = Worker(Client(node), "reader").join("graves")
    assert reader.fetch() == []
    worker = start(node, "dying", 2, share_delivery_count_limit=2)
    first, second = worker.take(2)
    assert configure(Client(node), "dying", errors_deadletterqueue_topic_name="graves") == 0
    assert worker.acknowledge(REJECT, first) == worker.acknowledge(RELEASE, second) == []
    assert worker.acknowledge(RELEASE, *worker.take(1)) == []
    wait_for(lambda: info(node, "dying")["dead"] == 2)
    assert len(reader.fetch()) == 2 and reader.records[1].value == b"job 1"
    assert ("__dlq.errors.offset", b"1") in reader.records[1].headers
    node.adminctl("stream", "purge", "dying", "--yes", "dying")
    node.adminctl("dlq", "replay", "dying", "dying", "--all")
    assert worker.take(2) == [(0, 0, 2), (0, 1, 3)]


def test_dead_letters_name_their_topic_and_outlast_its_name(node: Node) -> None:
    create(node, **{"lost..jobs": 1, "tombs": 1})
    (stream,) = (each for each in node.adminctl("stream", "ls").split() if each[:5] == "lost.")
    assert configure(Client(node), "found", errors_deadletterqueue_topic_name="tombs") == 0
    worker = Worker(Client(node), "found").join("lost..jobs")
    reader = Worker(Client(node), "tombs").join("tombs")
    assert worker.fetch() == reader.fetch() == []
    publish(node, stream, 1)
    assert worker.acknowledge(REJECT, *worker.take(1)) == [] and reader.take(1)
    assert ("__dlq.errors.topic", b"lost..jobs") in reader.records[0].headers
    wait_for(lambda: " dead " in node.adminctl("dlq", "ls", stream, "found"))
    worker.close()
    node.adminctl("stream", "delete", stream, "--yes", stream)
    node.adminctl("stream", "undelete", stream, "--as", "found")
    assert "job 0" in node.adminctl("dlq", "show", "found", "found", "1")
    node.adminctl("stream", "purge", "found", "--yes", "found")
    node.adminctl("dlq", "replay", "found", "found", "--all")
    assert Worker(Client(node), "found").join("found").take(1) == [(0, 0, 2)]


def test_a_dead_letter_topic_can_have_one_of_its_own(node: Node) -> None:
    create(node, step1=1, step2=1, step3=1, step4=1)
    workers = {}
    for i in 2, 1, 3:
        name, following = f"step{i}", f"step{i + 1}"
        assert configure(Client(node), name, errors_deadletterqueue_topic_name=following) == 0
        workers[i] = Worker(Client(node), name).join(name)
        assert workers[i].fetch() == [] and workers[i].errors == []
    publish(node, "step1", 1)
    for _, worker in sorted(workers.items()):
        assert worker.acknowledge(REJECT, *worker.take(1)) == []
    wait_for(lambda: "job 0" in node.adminctl("read", "step4"))


def test_workers_go_on_while_dead_letters_cannot_be_stored(node: Node) -> None:
    def send_to(name: str, topic: str) -> int:
        return configure(Client(node), name, errors_deadletterqueue_topic_name=topic)

    def refusals() -> int:
        return (node.dir / "log/logd.log").read_text().count("does not take messages")

    def reject_towards(name: str, topic: str) -> None:
        worker, before = start(node, name, 2), refusals()
        assert send_to(name, topic) == 0
        if topic == "compacted":
            node.adminctl("stream", "ensure", topic, "--per-key", "1")
        assert worker.acknowledge(REJECT, *worker.take(1)) == []
        wait_for(lambda: refusals() > before)
        assert worker.acknowledge(ACCEPT, *worker.take(1)) == []
        assert send_to(name, f"{name}.dead") == 0 and worker.fetch() == []
        wait_for(lambda: info(node, name)["dead"] == 1)
        assert "job 0" in node.adminctl("read", f"{name}.dead")

    reject_towards("circle", "circle")
    reject_towards("stuck", "compacted")
    assert send_to("stuck", "compacted") == 40


def test_quotas_cost_a_group_no_records(_: Node) -> None:
    with Node("--kafka-port", "0") as node:
        create(node, late=1)
        publish(node, "late", 1)
        settings = {
            "errors_deadletterqueue_topic_name": "late.dead",
            "share_record_lock_duration_ms": 3_600_000,
        }
        assert configure(Client(node), "late", **settings) == 0
        node.adminctl("group", "ensure", "late", "other")
        node.adminctl("quota", "set", "default", "--groups", "1", "--streams", "1")
        worker = Worker(Client(node), "late").join("late")
        assert worker.fetch() == [] and worker.errors == [-1]
        worker.close()
        publish(node, "late", 1)
        node.adminctl("quota", "set", "default", "--groups", "9")
        worker = Worker(Client(node), "late").join("late")
        assert worker.take(1) == [(0, 1, 1)] and worker.acknowledge(REJECT, (0, 1, 1)) == []
        assert "late.dead" not in node.adminctl("stream", "ls")
        node.adminctl("quota", "set", "default", "--streams", "9")
        node.adminctl("stream", "ensure", "late.dead")
        wait_for(lambda: info(node, "late")["dead"] == 1)


def test_an_operators_group_keeps_its_settings(node: Node) -> None:
    create(node, made=1)
    node.adminctl("group", "ensure", "made", "made", "--dlq", "made.dead", "--ack-wait", "10m")
    publish(node, "made", 1)
    worker = Worker(Client(node), "made").join("made")
    jobs = worker.take(1)
    assert configure(Client(node), "made", share_delivery_count_limit=3) == 0
    assert worker.acknowledge(REJECT, *jobs) == [] and worker.lock_ms == 600_000
    wait_for(lambda: info(node, "made")["dead"] == 1)


def test_tools_change_only_an_empty_group(node: Node) -> None:
    client, worker = Client(node), start(node, "tools", 3)
    seek = "seek", "tools", [("tools", [(0, 1)])]
    assert worker.acknowledge(ACCEPT, *worker.take(3)) == []
    group = ask(client, "describe", ["tools"], 0)[0][0]
    assert group[3] == "Stable" and group[7][0][6] == ([(worker.topic, "tools", [0])],)
    assert ask(client, *seek)[0] == ask(client, "forget", "tools", [("tools",)])[0] == NOT_EMPTY
    assert ask(client, "delete", ["tools"]) == ([("tools", NOT_EMPTY)],)
    worker.close()
    assert ask(client, *seek)[2][0][2] == [(0, 0, "")] and offsets(node, "tools") == [(1, 2)]
    assert ask(client, "seek", "unborn", seek[2])[0] == 0 and offsets(node, "unborn") == [(1, 2)]
    assert ask(client, "seek", "unborn", [("tools", [(0, -1)])])[2][0][2] == [(0, 0, "")]
    assert offsets(node, "unborn") == []
    assert ask(client, "forget", "tools", [("tools",)])[2][0][2] == 0
    assert offsets(node, "tools") == []
    for name in "tools", "unborn":
        assert ask(client, "describe", [name], 0)[0][0][3] == "Empty"
        assert ask(client, "delete", [name]) == ([(name, 0)],)
        assert ask(client, "describe", [name], 0)[0][0][0] == NOT_FOUND


def test_a_group_has_only_one_type(node: Node) -> None:
    client = Client(node)
    start(node, "typed", 2).close()
    assert client.commit("typed", "typed", 2).error() == NOT_FOUND
    assert Member(client, "typed", "m").beat(topics=["typed"]) == NOT_FOUND
    join = JoinGroupRequest[0]("typed", 600_000, "", "consumer", [("p", b"")])
    assert client.send(join).receive().error_code == 23
    assert offsets(node, "typed") == [(0, 2)]
    assert client.commit("classic", "typed", 1).error() == 0
    assert Worker(client, "classic").beat("typed") == NOT_FOUND
    node.adminctl("consume", "typed", "-g", "used", "-n", "1")
    assert Worker(client, "used").beat("typed") == NOT_FOUND
    assert client.position("typed", "typed")[0] == -1


def test_requests_out_of_order_change_nothing(node: Node) -> None:
    worker = start(node, "order", 2)
    jobs = worker.take(2)
    assert worker.acknowledge(ACCEPT, *reversed(jobs)) == worker.acknowledge(9, *jobs) == [42]
    worker.session += 1
    assert worker.acknowledge(ACCEPT, *jobs) == [123]
    worker.session = 0
    assert worker.fetch() == [] and worker.acknowledge(ACCEPT, jobs[0]) == []
    worker.client = Client(node)
    assert worker.acknowledge(ACCEPT, jobs[1]) == [122] and offsets(node, "order") == [(1, 1)]


def test_aborted_and_replaced_records_are_left_out(node: Node) -> None:
    worker = start(node, "gaps", 1)
    producer = Producer({"bootstrap.servers": node.address("kafka"), "transactional.id": "gaps"})
    producer.init_transactions(PATIENCE)
    producer.list_topics("gaps", PATIENCE)
    for end in producer.abort_transaction, producer.commit_transaction:
        producer.begin_transaction()
        producer.produce("gaps", b"job")
        producer.flush(PATIENCE)
        end(PATIENCE)
    assert worker.take(2) == [(0, 0, 1), (0, 2, 1)]
    node.adminctl("stream", "ensure", "keys", "--table", "true", "--per-key", "1")
    worker = Worker(Client(node), "keys").join("keys")
    assert worker.fetch() == []
    for key in "abb":
        node.adminctl("pub", "keys", "--key", key, stdin="job\n")
    jobs = worker.take(2)
    node.adminctl("pub", "keys", "--key", "a", stdin="job\n")
    assert jobs == [(0, 0, 1), (0, 2, 1)] and worker.acknowledge(ACCEPT, *jobs) == []


def test_a_consumer_may_only_consume(node: Node) -> None:
    create(node, rights=1)
    printed = node.adminctl("user", "add", "worker", "--role", "consume")
    client = Client(node).log_in(printed)
    settings = {"errors_deadletterqueue_topic_name": "rights.dead"}
    assert configure(client, "rights", **settings) == 30
    assert configure(Client(node), "rights", **settings) == 0
    worker = Worker(client, "rights").join("rights")
    assert worker.fetch() == [] and worker.errors == []
    worker.close()
    assert ask(client, "seek", "rights", [("rights", [(0, 0)])])[0] == 30
    other = node.adminctl("user", "add", "other", "--rule", "allow consume,manage stream:other")
    create(node, other=1)
    assert ask(Client(node).log_in(other), "delete", ["rights"]) == ([("rights", 30)],)
    node.adminctl("group", "ensure", "rights", "native")
    worker = Worker(client, "native").join("rights")
    assert worker.fetch() == [] and worker.errors == [29]
    worker.client = Client(node).log_in(node.adminctl("user", "add", "sender", "--role", "write"))
    worker.session, worker.group = 0, "rights"
    assert worker.beat("rights") == 30 and worker.fetch() == [] and worker.errors == [30]


def test_a_restored_stream_keeps_its_share_group(node: Node) -> None:
    worker = start(node, "saved", 2)
    assert worker.acknowledge(ACCEPT, *worker.take(1)) == []
    worker.close()
    node.adminctl("stream", "backup", "saved", str(node.dir / "saved.tar"))
    node.adminctl("stream", "delete", "saved", "--yes", "saved")
    node.adminctl("group", "delete", "__group_settings", "saved", "--yes", "saved")
    node.adminctl("stream", "restore", str(node.dir / "saved.tar"))
    worker = Worker(Client(node), "saved").join("saved")
    assert worker.take(1) == [(0, 1, 1)] and worker.lock_ms == 3_600_000


def test_dead_letters_end_only_when_their_setting_is_deleted(node: Node) -> None:
    def dead_after(**settings: object) -> int:
        assert configure(Client(node), "wary", **settings) == 0 and worker.fetch() == []
        publish(node, "wary", 1)  # logd applies the settings before this
        assert worker.acknowledge(REJECT, *worker.take(1)) == []
        wait_for(lambda: not info(node, "wary")["dying"])
        return len(Client(node).ask_records(0, **{"wary..dead": 0}).records()[0][2])

    worker = start(node, "wary", 0, errors_deadletterqueue_topic_name="wary..dead")
    node.adminctl("group", "delete", "__group_settings", "wary", "--yes", "wary")
    assert dead_after(share_record_lock_duration_ms=600_000) == 1
    assert dead_after(errors_deadletterqueue_topic_name="wary..dead") == 2
    assert dead_after(errors_deadletterqueue_topic_name=None) == 2


def test_workers_go_on_at_a_promoted_mirror(node: Node) -> None:
    worker = start(node, "moved", 3)
    first, second, third = worker.take(3)
    assert worker.acknowledge(ACCEPT, first, third) == worker.acknowledge(RELEASE, second) == []
    with Node("--kafka-port", "0") as other:
        source, target = Site(node, "default"), Site(other, "default")
        words = f"mirror ensure m --from {source.url} --secret-file -"
        target.do(f"{words} --streams moved,__group_settings", source.secret)
        source.do("stream freeze moved,__group_settings")
        target.do("mirror promote m")
        source.do("stream freeze moved,__group_settings --undo")
        assert configure(Client(other), "moved", share_delivery_count_limit=9) == 0
        worker = Worker(Client(other), "moved").join("moved")
        assert worker.take(1) == [(0, 1, 2)] and worker.lock_ms == 3_600_000


def test_a_restart_keeps_acknowledgements_and_counts(_: Node) -> None:
    with Node("--kafka-port", "0") as node:
        worker = start(node, "kept", 3, share_delivery_count_limit=3)
        assert len(worker.fetch()) == 3
        assert worker.fetch(0, acks={0: [(0, 2, [ACCEPT, RELEASE, REJECT])]}) == []
        node.kill("logd")
        assert worker.take(1) == [(0, 1, 2)] and worker.acknowledge(RELEASE, (0, 1, 2)) == []
        assert worker.take(1) == [(0, 1, 3)]  # the server's end must not use up this last attempt
        node.adminctl("down")
        node.up()
        worker.client, worker.session, epoch = Client(node), 0, worker.epoch
        assert worker.join("kept").epoch > epoch and worker.take(1) in ([(0, 1, 3)], [(0, 1, 4)])
        worker.close()
        wait_for(lambda: offsets(node, "kept") == [(3, 0)])


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
