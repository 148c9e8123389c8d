"""The hold after each kind of recovery: what waits, and which command ends it."""

import json
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import permutations
from typing import Any

from amqp_saved import OPTIONS, RELAY, channel_at, send, streams, take
from gateway_node import PATIENCE, Node, main, wait_for
from mirror_sites import Site
from rights_native import Link
from timers_saved import fire, payloads

PROMPT = {"RAILGUN_RAFTD_STORE_MAX_LAG": "5s"}


def holds(node: Node) -> str:
    """Return what the health says about holds, with the remedies."""
    status = node.command("cluster", "status", "-o", "json")
    done = subprocess.run(status, capture_output=True, timeout=PATIENCE, check=False)
    reasons = json.loads(done.stdout).get("reasons", [])
    return " ".join(str(each) for each in reasons if "on_hold" in each.values())


def logs_in(node: Node, secret: str, port: int) -> bool:
    """Is the token of this connection string accepted?"""
    token = secret.removeprefix("railgun://").partition("@")[0]
    done = subprocess.run(
        [node.program, "auth", "whoami", "--timeout", "2s"],
        env={"RAILGUN_SERVER": f"railgun://{token}@127.0.0.1:{port}"},
        capture_output=True,
        text=True,
        timeout=PATIENCE,
        check=False,
    )
    assert done.returncode == 0 or "on hold" in done.stderr, done.stderr
    return done.returncode == 0


def port_of(node: Node) -> int:
    return int((node.dir / "run/frontd-0.address").read_text().rpartition(":")[2])


def declare(channel: Any, name: str, dead_to: str) -> None:
    arguments = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead_to}
    channel.queue_declare(name, durable=True, arguments=arguments)


def count(channel: Any, queue: str) -> int:
    return int(channel.queue_declare(queue, passive=True).method.message_count)


def prepare(site: Site) -> None:
    site.do("stream ensure jobs --timers")
    with channel_at(site) as channel:
        channel.exchange_declare("shop", "fanout", durable=True)
        channel.queue_declare("late", durable=True)
        declare(channel, "short", "late")


@contextmanager
def time_stands_still(site: Site) -> Iterator[None]:
    """A timer and a message come due before the block, which must end the hold."""
    site.do("pub jobs due --after 1ms --timer due")
    with channel_at(site) as channel:
        send(channel, "", "short", b"overdue", expiration="1")
        wait_for(lambda: "on hold" in site.do("stream info jobs -o json"))
        assert (count(channel, "short"), count(channel, "late")) == (1, 0)
    assert payloads(site) == []
    yield
    assert not holds(site.node)
    wait_for(lambda: payloads(site) == ["due"])
    with channel_at(site) as channel:
        assert take(channel, "late")[0] == b"overdue"


def restart(node: Node) -> None:
    node.adminctl("down")
    node.up()


def start_store(site: Site) -> None:
    (site.node.dir / "store").mkdir()
    site.do(f"store set dir:{site.node.dir}/store")
    (site.node.dir / "key").write_text(site.do("store key"))


def test_a_restored_lone_node_is_on_hold_until_its_last_repair(_: Node) -> None:
    def publish() -> None:
        with channel_at(site) as channel:
            send(channel, "shop", "", b"order")

    with Node(*OPTIONS) as node, ThreadPoolExecutor() as pool:
        site = Site(node, "default")
        prepare(site)
        site.do("stream ensure last")
        site.do("down")
        site.do(f"node restored {node.dir}")
        node.up()
        assert not logs_in(node, site.secret, port_of(node))
        for name in "jobs", "short", "late", RELAY:
            site.do(f"stream repair {name} --accept-loss")
        restart(node)
        assert "adminctl cluster resume" in holds(node)
        assert not logs_in(node, site.secret, port_of(node))
        published = pool.submit(publish)
        wait_for(lambda: node.metric("amqp_route_checks_total", "frontd-15") != 0)
        with time_stands_still(site):
            with channel_at(site) as channel:  # a binding that the catalogue had lost
                channel.queue_declare("orders", durable=True)
                channel.queue_bind("orders", "shop")
            assert not published.done()
            site.do("stream repair --all --accept-loss")
        published.result(PATIENCE)
        with channel_at(site) as channel:
            assert take(channel, "orders")[0] == b"order"
        assert logs_in(node, site.secret, port_of(node))


def test_a_restore_is_on_hold_until_the_take_over_and_so_is_the_site_that_returns(_: Node) -> None:
    with Node(*OPTIONS, env=PROMPT) as lost, Node(*OPTIONS, env=PROMPT) as node:
        old = Site(lost, "default")
        start_store(old)
        prepare(old)
        old.do("store ship --wait")
        old.do("down")
        own = node.adminctl("user", "add", "own", "--role", "root").strip()
        new = Site(node, "other")  # so its user has another name than the restored one
        new.namespace = "default"
        node.adminctl("restore", "--from", f"dir:{lost.dir}/store", "--key", f"{lost.dir}/key")
        assert "adminctl store take-over" in holds(node)
        assert logs_in(node, own, port_of(node))
        assert not logs_in(node, old.secret, port_of(node))
        with time_stands_still(new):
            new.do("store take-over --yes")
        assert logs_in(node, old.secret, port_of(node))
        new.do("store ship --wait")

        lost.up()
        wait_for(lambda: "another cluster uses its store" in holds(lost))
        assert logs_in(lost, old.secret, port_of(lost))
        with time_stands_still(old):
            old.do("cluster resume")


def test_a_restored_queue_is_not_idle_before_a_gateway_runs(_: Node) -> None:
    with Node(*OPTIONS, env=PROMPT) as lost, Node("--listen", "127.0.0.1", env=PROMPT) as node:
        old, new = Site(lost, "default"), Site(node, "default")
        start_store(old)
        with channel_at(old) as channel:
            channel.queue_declare("jobs", durable=True, arguments={"x-expires": 5000})
            channel.basic_consume("jobs", lambda *_: None)
            old.do("store ship --wait")
            new.do(f"restore --from dir:{lost.dir}/store --key {lost.dir}/key")
        new.do("cluster resume")
        new.do("stream ensure clock")
        new.do("group ensure clock g --set inactive_ttl_ms=20000")
        wait_for(lambda: not new.ask("group ls clock"))
        assert "jobs" in streams(new)
        node.options = OPTIONS
        restart(node)
        wait_for(lambda: holds(node))  # a drill does not own its store
        new.do("cluster resume")
        wait_for(lambda: "jobs" not in streams(new))


def test_a_copy_that_nobody_has_marked_finds_out_by_the_store(_: Node) -> None:
    with Node(*OPTIONS, env=PROMPT) as node:
        site = Site(node, "default")
        start_store(site)
        site.do("store ship --wait")
        site.do("down")
        shutil.copytree(node.dir / "data", node.dir / "copy")
        node.up()
        site.do("stream ensure newer")
        site.do("store ship --wait")
        site.do("down")
        shutil.rmtree(node.dir / "data")
        (node.dir / "copy").rename(node.dir / "data")
        node.up()
        wait_for(lambda: "its disks are an old copy" in holds(node))
        assert not logs_in(node, site.secret, port_of(node))


def test_retry_queues_come_back_from_files_in_any_order(node: Node) -> None:
    old = Site(node, "retries")
    with channel_at(old) as channel:
        channel.exchange_declare("again", "fanout", durable=True)
        declare(channel, "work", "wait")
        channel.queue_declare("wait", durable=True, arguments={"x-dead-letter-exchange": "again"})
        channel.queue_bind("work", "again")
    for name in RELAY, "wait", "work":
        old.do(f"stream backup {name} {node.dir}/{name}.tar")
    for number, (first, last) in enumerate([*permutations(("wait", "work"))] * 2):
        new = Site(node, f"retries{number}")
        for name in [RELAY] * (number >= 2) + [first]:
            new.do(f"stream restore {node.dir}/{name}.tar")
        assert f"{new.namespace}/{first}" in holds(node)
        with channel_at(new) as channel:
            send(channel, "", first, b"rejected")
            take(channel, first, rejects=True)
            send(channel, "", first, b"overdue", expiration="1")
            assert count(channel, first) == 1
            new.do(f"stream restore {node.dir}/{last}.tar")
            assert not holds(node)
            assert [take(channel, last)[0] for _ in range(2)] == [b"rejected", b"overdue"]


def test_cluster_resume_ends_the_hold_of_a_queue_whose_target_never_comes(node: Node) -> None:
    old, new = Site(node, "whole"), Site(node, "partial")
    prepare(old)
    old.do(f"stream backup short {node.dir}/short.tar")
    restore = node.command("-N", "partial", "stream", "restore", f"{node.dir}/short.tar")
    said = subprocess.check_output(restore, stderr=subprocess.STDOUT, text=True, timeout=PATIENCE)
    assert "'late'" in said and f"adminctl group resume {RELAY} relay -N partial" in said
    assert "adminctl cluster resume" in holds(node)
    assert "resumed" in node.adminctl("cluster", "resume")
    assert not holds(node)
    with channel_at(new) as channel:
        send(channel, "", "short", b"overdue", expiration="1")
        wait_for(lambda: count(channel, "short") == 0)


def test_a_missing_queue_is_named_as_its_clients_name_it(node: Node) -> None:
    with channel_at(Site(node, "spaces")) as channel:
        channel.queue_declare("bob's retry", durable=True)
        declare(channel, "work", "bob's retry")
    node.adminctl("-N", "spaces", "stream", "backup", "work", f"{node.dir}/alone.tar")
    restore = node.command("-N", "alone", "stream", "restore", f"{node.dir}/alone.tar")
    said = subprocess.check_output(restore, stderr=subprocess.STDOUT, text=True, timeout=PATIENCE)
    assert "1 stream is on hold" in said and "such as 'bob's retry'" in said
    node.adminctl(*said.partition("run: adminctl ")[2].splitlines()[0].split())
    wait_for(lambda: not holds(node))


def test_a_lost_site_that_returns_fires_no_timer_of_a_promoted_stream(node: Node) -> None:
    with Node("--listen", "127.0.0.1") as lost:
        east, west = Site(lost, "default"), Site(node, "west")
        for name in "jobs", "local":
            east.do(f"stream ensure {name} --timers")
        west.do(f"mirror ensure m --from {east.url} --secret-file - --streams jobs", east.secret)
        west.do("mirror verify m")
        west.wait("jobs._timers")
        east.do("pub jobs tick --every 1s --timer tick")
        wait_for(lambda: payloads(west))
        lost.signal_all(signal.SIGKILL)
        lost_us = time.time_ns() // 1000
        west.do("mirror promote m --accept-loss")
        runs = len(payloads(west))
        wait_for(lambda: len(payloads(west)) > runs + 1)
        lost.up()
        east.link.target = port_of(lost)
        wait_for(lambda: "jobs._timers" in holds(lost))
        fire(east, "own", "local")
        last = json.loads(east.records("jobs").splitlines()[-1])
        assert last["ts_us"] < lost_us
        east.do("stream freeze jobs")
        east.do("stream delete jobs --yes jobs")
        assert not holds(lost)
        west.do("mirror delete m --yes m")


def test_a_reader_that_was_no_mirror_before_the_start_cannot_hold_timers(_: Node) -> None:
    def claim(user: str, **fields: object) -> bool:
        """Is the list answered? It is refused while timers go on hold."""
        link = Link(node, tokens[user].removeprefix("railgun://").partition("@")[0])
        return "list_ok" in link.ask("list", {"kind": "STREAM", "known": 0, **fields})

    with Node() as node:
        tokens = {name: node.adminctl("user", "add", name, "--role", "read") for name in "ab"}
        node.adminctl("stream", "ensure", "jobs", "--timers")
        info = json.loads(node.adminctl("stream", "info", "jobs._timers", "-o", "json"))
        assert claim("a", copies_timers=1, promoted=info["stream_id"])
        node.adminctl("stream", "ensure", "later")  # so the catalogue has noted that mirror
        assert claim("a", promoted=info["stream_id"])
        restart(node)
        assert claim("b", copies_timers=1, promoted=info["stream_id"]) and not holds(node)
        assert not claim("a", promoted=info["stream_id"])
        wait_for(lambda: "jobs._timers" in holds(node))


def test_a_lost_site_that_returns_does_not_hold_the_timers_of_the_live_one(_: Node) -> None:
    def restart_at_its_address(site: Site) -> None:
        site.node.up()
        site.link.target = port_of(site.node)

    with Node("--listen", "127.0.0.1") as first, Node("--listen", "127.0.0.1") as second:
        live, lost = Site(first, "default"), Site(second, "default")
        live.do("stream ensure jobs --timers")
        lost.mirror(live)
        lost.do("mirror verify m")
        live.mirror(lost)
        live.switch_to(lost)
        for number in range(2):  # the lost site was promoted as planned, and then by force
            live.wait("jobs._timers", state="copying")
            live.do("mirror verify m")
            said = live.do("mirror info m")
            assert ("undelete jobs --id" in said) == (number == 1) and "undelete jobs._" not in said
            lost.node.signal_all(signal.SIGKILL)
            live.do("mirror promote m --accept-loss")
            fire(live, f"before{number}")
            live.do("down")
            restart_at_its_address(live)
            restart_at_its_address(lost)
            wait_for(lambda: "jobs._timers" in holds(lost.node))
            if number == 0:
                lost.wait("jobs._timers", state="split")
            lost.error("mirror verify m")  # it lists the source again
            assert not holds(live.node)
            fire(live, f"after{number}")
            lost.do("stream freeze jobs")
            lost.do("stream delete jobs --yes jobs")
            live, lost = lost, live


if __name__ == "__main__":
    main(globals(), *OPTIONS)
