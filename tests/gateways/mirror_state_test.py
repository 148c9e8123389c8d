"""What a copy gets besides records: the whole state of groups, and message IDs."""

import os

from confluent_kafka import Consumer, Producer, TopicPartition  # type: ignore[import]
from gateway_node import Node, main, wait_for
from jetstream_peer import Peer
from mirror_sites import Site

FEW_IDS = {"RAILGUN_LOGD_MEMORY_IDS": "1M"}
WEST = Node("--listen", "127.0.0.1", "--nats-port", "0", env=FEW_IDS)


def lines(first: int, end: int) -> str:
    return "".join(f"{number}\n" for number in range(first, end))


def found(site: Site, stream: str, name: str) -> tuple[object, object]:
    known = site.ask(f"dedup show {stream} --id {name}")
    return known["offset"], known["ts_us"]


def test_a_lost_site_leaves_acknowledgements_delays_and_dead_letters(node: Node) -> None:
    east, west = Site(node, "lost"), Site(WEST, "lost")
    east.do("stream ensure jobs --retention acked --remove-acked")
    east.do("group ensure jobs g --dlq dead")
    east.do("pub jobs", lines(1, 1000))
    east.do("consume jobs -g g -n 500 --nack-every 2 --nack-delay 1h")
    west.mirror(east)
    west.do("mirror verify m")
    east.do("pub jobs", "a\nb\n")
    east.do("consume jobs -g g -n 2 --reject")
    east.do("pub jobs done")
    east.do("consume jobs -g g -n 1")
    east.do("pub jobs open")
    west.do("mirror verify m")
    with east.link.cut():
        west.do("mirror promote m --accept-loss")
    assert west.do("dlq ls jobs g") == east.do("dlq ls jobs g")
    assert west.do("consume jobs -g g -n 1") == "open\n"
    west.do("dlq replay jobs g --all")
    assert west.do("consume jobs -g g -n 2") == "a\nb\n"
    assert west.ask("group info jobs g")["delayed"] == 499
    west.do("mirror delete m --yes m")


def test_a_job_comes_again_if_its_dead_letter_was_not_copied(node: Node) -> None:
    east, west = Site(node, "owed"), Site(WEST, "owed")
    east.do("stream ensure jobs --retention acked --remove-acked")
    east.do("group ensure jobs g --dlq dead")
    east.do("pub jobs precious")
    west.do("stream ensure dead --set dedup.mode=optional")
    west.do("stream freeze dead")
    assert "taken" in west.error(f"mirror ensure m --from {east.url} --secret-file -", east.secret)
    west.wait("jobs", end=2)
    wait_for(lambda: not west.error("group info jobs g"))
    east.do("consume jobs -g g -n 1 --reject")
    east.do("pub jobs next")
    assert "copy of 'dead'" in west.wait("jobs", end=3, state="stopped")["problem"]
    west.do("mirror promote m jobs --accept-loss")
    assert west.do("consume jobs -g g -n 1") == "precious\n"
    west.do("mirror delete m --yes m")


def test_a_job_stays_if_a_queue_that_kept_nothing_has_passed_its_output_on(node: Node) -> None:
    east, west = Site(node, "chain"), Site(WEST, "chain")
    east.do("stream ensure first --retention acked --remove-acked")
    east.do("group ensure first g")
    east.do("pub first precious")
    west.mirror(east)
    west.do("mirror verify m")
    west.do("stream ensure last --set dedup.mode=optional")  # so `last` gets no copy
    west.do("stream freeze last")
    with east.link.cut():
        east.do("stream ensure middle --retention acked --remove-acked")
        east.do("group ensure middle g")
        east.do("stream ensure last")
        east.do("pipe first -g g --to middle --exec cat -n 1")
        east.do("pipe middle -g g --to last --exec cat -n 1")
        wait_for(lambda: east.ask("stream info middle")["first_offset"] == 2)
    assert "copy of 'last'" in west.wait("middle", end=2, state="stopped")["problem"]
    assert west.wait("middle")["last_complete"] is None
    assert west.do("read first") == "precious\n"
    west.do("stream delete last --now --yes last")
    wait_for(lambda: west.do("read first") == "")
    assert west.do("read last") == "precious\n"
    wait_for(lambda: west.wait("middle", state="copying")["last_complete"] is not None)
    west.do("mirror delete m --yes m")


def fill_quota(east: Site, west: Site, stream: str) -> None:
    """The copies of 30 large records use up west's quota."""
    east.do(f"pub {stream}", "\n".join(os.urandom(48_000).hex() for _ in range(30)) + "\n")
    west.mirror(east)
    west.do("mirror verify m")
    west.do("stream ensure probe")
    west.do(f"quota set {west.namespace} --bytes 1M")
    wait_for(lambda: "QUOTA" in west.error("pub probe x"))


def test_a_full_site_keeps_a_job_whose_dead_letter_it_lacks(node: Node) -> None:
    east, west = Site(node, "full"), Site(WEST, "full")
    east.do("stream ensure ballast")
    east.do("stream ensure jobs --retention acked --remove-acked")
    east.do("group ensure jobs g --dlq dead")
    east.do("pub jobs precious")
    fill_quota(east, west, "ballast")
    with east.link.cut():
        east.do("consume jobs -g g -n 1 --reject")
        east.do("pub jobs next")
        wait_for(lambda: east.ask("stream info jobs")["records"] == 1)
    for stream in "dead", "jobs":
        wait_for(lambda: "QUOTA" in west.wait(stream, state="stopped")["problem"])
    with east.link.cut():
        west.do("mirror promote m --accept-loss")
    assert west.do("read jobs") == "precious\n"
    west.do("mirror delete m --yes m")


def test_a_full_site_removes_the_finished_jobs_that_nothing_waits_for(node: Node) -> None:
    east, west = Site(node, "room"), Site(WEST, "room")
    east.do("stream ensure jobs --retention acked --remove-acked")
    east.do("group ensure jobs g --dlq dead")
    east.do("pub jobs bad")
    east.do("consume jobs -g g -n 1 --reject")
    fill_quota(east, west, "jobs")
    with east.link.cut():
        east.do("pub jobs next")
        east.do("consume jobs -g g -n 30")
    wait_for(lambda: west.ask("stream info jobs")["next_offset"] == 33)
    assert west.do("read jobs --from 32") == "next\n"
    west.do("mirror delete m --yes m")


def test_a_position_waits_for_the_outputs_of_its_kafka_transaction(_: Node) -> None:
    with Node() as node:
        east, west = Site(node, "default"), Site(WEST, "kafka")
        for stream in "in", "out":
            east.do(f"stream ensure {stream}")
        east.do("pub in x")
        server = {"bootstrap.servers": node.address("kafka")}
        slow, quick = (Producer({**server, "transactional.id": name}) for name in "sq")
        for producer in slow, quick:
            producer.init_transactions()
            producer.begin_transaction()
            producer.produce("out", b"x")
            producer.flush()
        group = Consumer({**server, "group.id": "g"}).consumer_group_metadata()
        quick.send_offsets_to_transaction([TopicPartition("in", 0, 1)], group)
        quick.commit_transaction()
        west.mirror(east)
        west.wait("in", end=2)
        east.do("pub in y")
        west.wait("in", end=3)
        assert "NOT_FOUND" in west.error("group info in g")
        slow.commit_transaction()
        wait_for(lambda: not west.error("group info in g") and west.ask("group info in g")["floor"])
        west.do("mirror delete m --yes m")


def test_ids_of_removed_records_go_there_and_back(node: Node) -> None:
    old, new = Site(node, "ids"), Site(WEST, "ids")
    old.do("stream ensure jobs --dedup required --dedup-window 1d")
    for first, end in (1, 40000), (40000, 80000), (80000, 80100):
        old.do("pub jobs -i {line}", lines(first, end))
        old.do(f"stream purge jobs --before {end - 50} --yes jobs")
        old.do(f"stream remove jobs --offsets {end - 30}-{end - 20} --yes jobs")
        old.do(f"stream remove jobs --offsets {end - 1} --yes jobs")
        new.mirror(old)
        old.switch_to(new)
        new.do("mirror delete m --yes m")
        new.node.kill("logd")
        new.do("pub jobs -i {line}", lines(1, end))
        info = new.ask("stream info jobs")
        assert (info["next_offset"], info["dedup_ids"]) == (end, end - 1)
        assert found(new, "jobs", str(first)) == found(old, "jobs", str(first))
        old, new = new, old


def test_ids_that_are_forgotten_or_refreshed_follow(node: Node) -> None:
    east, west = Site(node, "forget"), Site(WEST, "forget")
    east.do("stream ensure s --dedup required --dedup-window 1d --dedup-refresh true")
    east.do("pub s -i {line}", lines(1, 5000))
    west.mirror(east)
    west.do("mirror verify m")
    east.do("stream purge s --before 2 --forget-ids --yes s")
    east.do("dedup forget s --id 2")
    east.do("dedup forget s --id 3")
    east.do("pub s -i {line}", lines(3, 4999))
    east.switch_to(west)
    for _ in range(2):
        for name in "3", "4", "4998", "4999":
            assert found(west, "s", name) == found(east, "s", name), name
        WEST.kill("logd")
    west.do("pub s -i {line}", lines(1, 5000))
    assert west.do("read s --from 5001") == "1\n2\n"
    west.do("mirror delete m --yes m")


def test_given_up_jobs_and_ids_reach_a_third_site(node: Node) -> None:
    east, middle, west = Site(node, "default"), Site(node, "middle"), Site(WEST, "default")
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.jobs", {"retention": "workqueue", "duplicate_window": 3600 * 10**9})
    peer.api("CONSUMER.CREATE.jobs.c", {"config": {"ack_policy": "explicit", "max_deliver": 1}})
    east.do("pub jobs -k jobs -i invoice x")
    peer.answer(peer.pull("jobs.c", 1)[0], "+TERM")
    for old, new in (east, middle), (middle, west):
        new.mirror(old)
        old.switch_to(new)
        new.do("mirror delete m --yes m")
    assert found(west, "jobs", "invoice")[0] == 1
    peer = Peer(WEST.address("nats"))
    answers = [peer.api(f"STREAM.MSG.{verb}.jobs", {"seq": 1}) for verb in ("GET", "DELETE") * 2]
    assert ["error" in each for each in answers] == [False, False, True, True]


if __name__ == "__main__":
    with WEST:
        main(globals())
