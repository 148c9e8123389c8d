"""`verify` and `promote` succeed only if nothing is left behind, and their advice works."""

import re
import subprocess
from collections.abc import Callable

from confluent_kafka import admin  # type: ignore[import]
from gateway_node import Node, main, wait_for
from jetstream_peer import Peer, nats_server
from mirror_list_test import WEST, ensure, run, sites
from mirror_nats_life_test import consumer, must, publish, stream
from mirror_sites import Site


def mirrored(node: Node, namespace: str, *streams: str) -> tuple[Site, Site]:
    east, west = sites(node, namespace, *streams)
    west.mirror(east)
    west.do("mirror verify m")
    return east, west


def test_a_promoted_stream_hides_nothing_that_the_source_gets_later(node: Node) -> None:
    east, west = mirrored(node, "later", "a", "b")
    west.do("mirror promote m a --accept-loss")
    east.do("pub a late")
    east.do("stream freeze #")
    assert "'a': the source has records" in west.error("mirror verify m")
    assert "'a': the source has records" in west.error("mirror promote m --timeout 1s")
    east.do("stream delete a --yes a")
    west.do("mirror verify m")
    east.do("stream ensure a")
    east.do("pub a", "1\n2\n")
    assert "another stream of this name" in west.error("mirror verify m")
    assert "another stream of this name" in west.error("mirror promote m --timeout 1s")
    assert ensure(east, west, "--exclude a").returncode == 0
    west.do("mirror promote m")
    west.do("mirror delete m --yes m")


def test_a_split_ends_if_its_source_is_replaced_between_two_lists(node: Node) -> None:
    east, west = mirrored(node, "unseen", "a", "b")
    west.do("mirror promote m a --accept-loss")
    east.do("pub a late")
    west.wait("a", state="split")
    with east.link.cut():
        east.do("stream delete a --yes a")
        east.do("stream ensure a")
    west.wait("a", state="promoted")
    assert "another stream of this name" in west.error("mirror verify m")
    assert ensure(east, west, "--exclude a").returncode == 0
    east.switch_to(west)
    west.do("mirror delete m --yes m")


def test_a_wrong_source_is_a_problem_and_replaces_no_drained_copy(node: Node) -> None:
    east, west = mirrored(node, "right", "q")
    east.do("stream purge q --yes q")
    wait_for(lambda: not west.records("q"))
    wrong = Site(node, "wrong")
    done = ensure(wrong, west, "")
    assert done.returncode != 0 and "none of the copied streams" in done.stderr
    assert west.ask("mirror ls")[0]["state"] == "stopped"
    for _ in range(2):
        wrong.do("stream ensure q")
        west.wait("q", state="diverged", end=3)
        wrong.do("stream delete q --yes q")
        west.wait("q", state="orphaned", problem="")
    wrong.do("stream ensure q")
    assert "use '#'" in ensure(wrong, west, "--dry-run --streams q,typo.>").stderr
    told = ensure(wrong, west, "--dry-run --streams q,typo.#")
    assert told.returncode != 0 and "diverged" in told.stdout, told
    assert "no stream matches 'typo.#'" in told.stderr
    assert "stay read-only: 1" in run(west, "mirror delete m --yes m").stderr
    west.do("mirror promote m --accept-loss")


def test_a_copy_that_has_diverged_is_never_replaced(node: Node) -> None:
    east, west = mirrored(node, "once", "a", "b")
    records = west.records("a")
    other = Site(node, "other")
    other.do("stream ensure a")
    ensure(other, west, "")
    west.wait("a", state="diverged")
    east.do("stream delete a --yes a")
    ensure(east, west, "")
    west.wait("a", state="orphaned")
    assert "If the source has lost data" in west.do("mirror info m")
    east.do("stream ensure a")
    west.wait("a", state="diverged")
    assert west.records("a") == records
    west.do("mirror delete m --yes m")


def test_a_switch_names_what_it_leaves_and_can_be_repeated(node: Node) -> None:
    east, west = mirrored(node, "names", "a")
    east.do("group ensure a g --dlq dead")
    east.do("consume a -g g -n 1 --reject")
    east.do("stream ensure hooks")
    for push in "ready", "bare":
        east.do(f"push ensure hooks {push} --url http://127.0.0.1:{east.link.port}/")
    west.wait("dead")
    assert ensure(east, west, "--exclude dead,out").returncode == 0
    east.do("stream ensure out")
    east.do("stream freeze #")
    assert "no copy matches 'out'" in west.error("mirror promote m a,hooks,out")
    assert "READ_ONLY" in west.error("pub a x")
    west.do("push rotate hooks ready")
    done = run(west, "mirror promote m")
    assert done.returncode == 0 and west.records("dead") == east.records("dead")
    assert re.findall(r"push rotate hooks (\w+)", done.stderr) == ["bare"]
    with east.link.cut():
        wait_for(lambda: west.ask("mirror info m")["problem"])
        said = west.error("mirror promote m --timeout 1s")
        assert "All known copies are promoted" in said and "--undo" not in said, said
        west.do("mirror promote m a,hooks --timeout 1s")
    west.do("mirror delete m --yes m")
    assert "All known copies are promoted" in west.error("mirror promote m")
    west.do("mirror promote m a,hooks")


def test_a_stream_that_was_deleted_between_two_switches_stays_frozen(node: Node) -> None:
    east, west = mirrored(node, "between", "a", "b")
    east.switch_to(west)
    west.do("mirror delete m --yes m")
    east.mirror(west)
    west.switch_to(east)
    east.do("mirror delete m --yes m")
    east.do("stream delete b --yes b")
    west.mirror(east)
    east.switch_to(west)
    west.do("pub a x")
    assert "READ_ONLY" in west.error("pub b x")
    west.do("mirror delete m --yes m")


def advice_in(site: Site, verb: str) -> str:
    (command,) = re.findall(f"`adminctl (-N \\w+ stream {verb} .*?)`", site.do("mirror info m"))
    return str(command)


def test_a_promoted_stream_that_was_deleted_by_mistake_comes_back(node: Node) -> None:
    east, west = mirrored(node, "mistake", "a")
    east.switch_to(west)
    west.do("pub a later")
    west.do("stream delete a --yes a")
    west.wait("a", state="frozen")
    command = advice_in(west, "undelete")
    ensure(east, west, "--exclude a")
    west.do("stream delete a --yes a")
    west.do(command)
    assert "later" in west.do("read a")
    west.do("mirror delete m --yes m")


def test_a_restored_stream_is_still_a_promoted_one(node: Node) -> None:
    east = sites(node, "restored", "a", "b")[0]
    with Node() as lost, Node() as new:
        west, again = Site(lost, "default"), Site(new, "default")
        (lost.dir / "store").mkdir()
        west.do(f"store set dir:{lost.dir}/store")
        (lost.dir / "key").write_text(west.do("store key"))
        west.mirror(east)
        east.switch_to(west)
        west.do("pub a later")
        west.do(f"stream backup b {lost.dir}/b.tar")
        west.do("store ship --wait")
        west.do("down")
        with east.link.cut():
            again.do(f"restore --from dir:{lost.dir}/store --key {lost.dir}/key")
            again.do("stream delete b --yes b")
            for name in "b", "own":
                again.do(f"stream restore {lost.dir}/b.tar --as {name}")
        again.do("down")
        new.up()
        again.do("cluster resume")
        again.mirror(east)
        forks = {row["stream"]: row["fork"] for row in again.ask("mirror promote m")}
        assert forks == {"a": 3, "b": 3} and "later" in again.do("read a")


def test_a_freeze_tells_of_an_interruption(node: Node) -> None:
    peer = Peer(node.address("nats"))
    stream(peer, "held")
    consumer(peer, "held.g")
    publish(peer, "held", "a")
    peer.pull("held.g", 1)
    command = node.command("stream", "freeze", "held")
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as freeze:
        assert freeze.stderr and "stream 'held' waits for" in freeze.stderr.readline()
        freeze.terminate()
        assert "the groups stay closed" in freeze.stderr.read()
    assert freeze.returncode < 0


def test_the_orphan_that_has_the_subjects_of_a_new_stream_is_named(_: Node) -> None:
    west = Site(WEST, "renamed")
    with nats_server() as address:
        old = Peer(address)
        stream(old, "v1")
        west.do(f"mirror ensure m --from nats://{address}")
        must(old.api("STREAM.DELETE.v1"))
        stream(old, "v2", subjects=["v1.*"])
        wait_for(lambda: "those of 'v1'" in west.ask("mirror info m")["problem"])
        west.do(advice_in(west, "delete"))
        west.do("mirror verify m")
    west.do("mirror delete m --yes m")


def move_anew(west: Site, source: str, copies: list[str], replace: Callable[[int], None]) -> None:
    """The source's 't' has three records. `replace` makes a new one with so many."""
    west.do(f"mirror ensure m --from {source} --streams t")
    west.do("mirror verify m")
    old = west.records("t")
    replace(2)
    for copy in copies:
        west.wait(copy, state="diverged")
    advice = re.compile(r"has now, run `adminctl (.*?)`")
    commands = advice.findall(west.error("mirror promote m t --timeout 1s"))
    assert len(commands) == len(copies) and commands == advice.findall(west.do("mirror info m"))
    for command in commands:
        WEST.adminctl(*command.split())
    assert [(row["stream"], row["fork"]) for row in west.ask("mirror promote m")] == [("t", 3)]
    assert west.error(commands[0]) and len(west.records("t").splitlines()) == 2
    replace(1)
    wait_for(lambda: "another stream of this name" in west.do("mirror info m"))
    west.do("mirror delete m --yes m")
    west.do("stream delete t --yes t")
    west.do(f"stream undelete t --id {commands[0].split()[-1]}")
    assert west.records("t") == old


def test_the_advice_for_a_new_topic_with_fewer_partitions_loses_nothing(node: Node) -> None:
    def replace(count: int) -> None:
        client.delete_topics(["t"])["t"].result()
        client.create_topics([admin.NewTopic("t", 1, 1)])["t"].result()
        node.adminctl("pub", "t", stdin="new\n" * count)

    client = admin.AdminClient({"bootstrap.servers": node.address("kafka"), "log_level": 0})
    client.create_topics([admin.NewTopic("t", 2, 1)])["t"].result()
    for name in "t", "t._p1":
        node.adminctl("pub", name, stdin="old\n" * 3)
    move_anew(Site(WEST, "kafka"), f"kafka://{node.address('kafka')}", ["t", "t._p1"], replace)


def test_the_advice_for_a_new_stream_of_nats_loses_nothing(_: Node) -> None:
    def replace(count: int) -> None:
        must(old.api("STREAM.DELETE.t"))
        stream(old, "t", storage="memory")  # the old one was not
        publish(old, "t", "n" * count)

    with nats_server() as address:
        old = Peer(address)
        stream(old, "t")
        publish(old, "t", "ooo")
        move_anew(Site(WEST, "nats"), f"nats://{address}", ["t"], replace)


if __name__ == "__main__":
    with WEST:
        main(globals())
