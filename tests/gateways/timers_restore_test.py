"""Timers, priorities and rates in backups, exports, the object store and repairs."""

import json
import select
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from gateway_node import PATIENCE, Node, main, wait_for
from mirror_sites import Site
from timers_saved import block, fire, goes_on, names, payloads, prepare, seen, unblock, waiting

PLAIN = "--listen", "127.0.0.1"


@contextmanager
def with_store(max_lag: str = "1h") -> Iterator[Site]:
    with Node(*PLAIN, env={"RAILGUN_RAFTD_STORE_MAX_LAG": max_lag}) as node:
        (node.dir / "store").mkdir()
        node.adminctl("store", "set", f"dir:{node.dir}/store")
        (node.dir / "key").write_text(node.adminctl("store", "key"))
        yield Site(node, "default")


@contextmanager
def restored(lost: Site, *options: str, code: int = 0) -> Iterator[tuple[Site, str]]:
    """A drill, and what `restore` has said. A second run of it changes nothing."""
    words = "restore", "--from", f"dir:{lost.node.dir}/store", "--key", f"{lost.node.dir}/key"
    with Node(*PLAIN) as node:
        site = Site(node, "default")
        said = ""
        for _ in range(2):
            command = node.command(*words, *options)
            done = subprocess.run(
                command, capture_output=True, text=True, timeout=PATIENCE, check=False
            )
            assert done.returncode == code, done
            said += done.stdout
        site.do("cluster resume")
        yield site, " ".join((said + done.stderr).split())


def ship_without_runs(site: Site) -> None:
    """Upload the stream, and then its table once that has stopped keeping the runs."""
    site.do("store ship --wait")
    wait_for(lambda: site.node.metric("kept_messages") == 0)
    site.do("store ship --wait")


def objects(site: Site, stream_id: str) -> set[Path]:
    return set((site.node.dir / "store").glob(f"?/{stream_id.replace('-', '')}/*"))


def test_a_file_has_the_timers(node: Node) -> None:
    site, file = Site(node, "file"), node.dir / "file.tar"
    prepare(site)
    before = seen(site)
    counts = {"records": 3, "timers": 2}.items()
    assert site.ask(f"stream backup jobs {file}").items() >= counts
    assert "name 'jobs'" in site.error(f"stream backup jobs._timers {file}2")
    assert "exists" in site.error(f"stream restore {file}")
    assert site.ask(f"stream restore {file} --as other").items() >= counts
    goes_on(site, before, "other")
    assert seen(site) == before
    assert site.ask(f"stream restore {file} --as bare --no-timers")["timers"] == 0
    fire(site, "new", "bare")
    assert not names(site, "bare")
    site.do("stream ensure taken._timers")
    assert "another stream" in site.error(f"stream restore {file} --as taken")
    site.do("stream delete jobs --yes jobs")
    site.do(f"stream restore {file}")
    goes_on(site, before)
    site.do("stream ensure imported")
    site.do("stream import imported", site.do("stream export jobs"))
    assert json.loads(site.do("read imported -n 1 -o json"))["priority"] == 2


def test_a_script_can_handle_each_listed_stream(node: Node) -> None:
    def listed(options: str = "") -> list[str]:
        return [each["name"] for each in site.ask(f"stream ls {options}")]

    site, own = Site(node, "loop"), ["jobs", "plain._timers"]
    site.do("stream ensure jobs --timers --partitions 2")
    site.do("stream ensure plain._timers")
    site.do("pub jobs._p1 later --after 30d --timer later")
    assert listed() == own and "jobs._timers" in listed("--all")
    for name in own:
        site.do(f"stream backup {name} {node.dir}/loop-{name}.tar")
    for way_back in "stream undelete {}", f"stream restore {node.dir}/loop-{{}}.tar":
        for name in own:
            site.do(f"stream delete {name} --yes {name} --all-partitions")
        assert not listed("--all") and sorted(listed("--deleted")) == own
        assert "jobs._timers" not in listed("--deleted")
        for name in own:
            site.do(way_back.format(name))
        assert names(site, "jobs._p1") == ["later"]


def test_a_file_has_the_runs_that_a_full_stream_refuses(node: Node) -> None:
    site, file = Site(node, "full"), node.dir / "full.tar"
    large = "-".join(map(str, range(100_000)))
    block(site, large)
    site.do(f"stream backup jobs {file}")
    site.do(f"stream restore {file} --as other")
    unblock(site, "other")
    assert payloads(site, "other") == ["full", large, "second"]


def test_a_file_has_the_timers_of_each_partition(node: Node) -> None:
    site, file = Site(node, "topic"), node.dir / "topic.tar"
    site.do("stream ensure jobs --timers --partitions 3")
    site.do("pub jobs._p2 later --after 30d --timer later")
    site.do(f"stream backup jobs {file} --all-partitions")
    site.do(f"stream restore {file} --as other")
    site.do(f"stream restore {file} --as one --partition 2")
    site.do(f"stream restore {file} --as zero --partition 0")
    for stream in "other._p2", "one":
        fire(site, "new", stream)
        assert waiting(site, stream) == waiting(site, "jobs._p2")
    assert site.ask("stream info zero._timers")["spec"].get("partitions", 1) == 1


def test_the_store_has_the_timers_also_of_a_deleted_stream(_: Node) -> None:
    with with_store() as lost:
        prepare(lost)
        before = seen(lost)
        lost.do("stream ensure old --timers")
        lost.do("pub old later --after 30d --timer later")
        old = lost.ask("stream info old")["stream_id"]
        lost.do("store ship --wait")
        lost.do("stream delete old --yes old")
        lost.do("stream ensure old --timers")
        lost.do("store ship --wait")
        lost.do("down")
        with restored(lost, "--id", old) as (site, said):
            assert " timers 3 " in said, said
            goes_on(site, before)
            assert names(site, "old") == ["later"]


def test_timers_fire_again_if_the_store_lacks_their_runs(_: Node) -> None:
    with with_store() as lost:
        block(lost)
        lost.do("pub jobs weekly --every 7d --after 1ms --timer weekly")
        lost.do("pub jobs cancelled --after 30d --timer cancelled")
        jobs = lost.ask("stream info jobs")["stream_id"]
        lost.do("store ship --wait")
        early = objects(lost, jobs)
        unblock(lost)
        wait_for(lambda: "weekly" in payloads(lost))
        lost.do("timer cancel jobs cancelled")
        lost.do("pub jobs later --after 30d --timer later")
        ship_without_runs(lost)
        lost.do("down")
        for path in objects(lost, jobs) - early:
            path.unlink()
        with restored(lost, code=1) as (site, said):
            assert "fire again" in said and " not_uploaded 3 " in said, said
            unblock(site)
            fire(site, "last")
            assert sorted(payloads(site)) == ["first", "full", "last", "second", "weekly"]
            assert names(site) == ["later", "weekly"]


def test_a_restore_warns_of_runs_that_cannot_come_again(_: Node) -> None:
    with with_store() as lost:
        block(lost)
        jobs = lost.ask("stream info jobs")["stream_id"]
        lost.do("store ship --wait")
        early = objects(lost, jobs)
        unblock(lost)
        fire(lost, "brief")
        lost.do("pub jobs again --after 30d --timer second")
        ship_without_runs(lost)
        lost.do("down")
        for path in objects(lost, jobs) - early:
            path.unlink()
        with restored(lost, code=1) as (site, said):
            assert "may be lost" in said and "since then: 2 " in f"{said} ", said
            assert names(site) == ["second"]


def test_a_drill_fires_timers_but_pushes_nothing(_: Node) -> None:
    with with_store() as lost, socket.create_server(("127.0.0.1", 0)) as receiver:
        block(lost)
        lost.do(f"push ensure jobs hook --url http://127.0.0.1:{receiver.getsockname()[1]}/")
        lost.do(f"stream backup jobs {lost.node.dir}/jobs.tar")
        lost.do("store ship --wait")
        lost.do("down")
        while select.select([receiver], [], [], 0)[0]:
            receiver.accept()[0].close()
        with restored(lost) as (site, _said):
            site.do(f"stream restore {lost.node.dir}/jobs.tar --as file")
            for stream in "jobs", "file":
                unblock(site, stream)
            assert [push["state"] for push in site.ask("push ls")] == ["no_secret"] * 2
        assert not select.select([receiver], [], [], 0)[0]


def test_timers_also_come_back_from_recent_changes(_: Node) -> None:
    with with_store("2s") as lost:
        block(lost)
        jobs = lost.ask("stream info jobs")["stream_id"]
        wait_for(lambda: lost.node.metric("store_pending_streams") == 0)
        unblock(lost)
        fire(lost, "brief")
        lost.do("pub jobs later --after 30d --timer later")
        wait_for(lambda: lost.node.metric("kept_messages") == 0)
        wait_for(lambda: lost.node.metric("store_pending_streams") == 0)
        lost.do("down")
        for path in objects(lost, jobs):
            path.unlink()
        with restored(lost, code=1) as (site, said):
            assert "'jobs' is empty" in said and "may be missing" not in said, said
            unblock(site)
            fire(site, "last")
            assert payloads(site)[:2] == ["first", "second"]
            assert names(site) == ["later"]


def test_a_repair_takes_mark_and_waiting_runs_from_the_store(_: Node) -> None:
    with with_store() as site:
        full = Site(site.node, "full")
        prepare(site)
        block(full)
        before = seen(site)
        site.node.adminctl("store", "ship", "--wait")
        site.do("down")
        shutil.rmtree(site.node.dir / "data/logd")
        site.node.up()
        wait_for(lambda: not site.error("stream repair jobs --accept-loss"))
        wait_for(lambda: not full.error("stream repair jobs --accept-loss"))
        goes_on(site, before)
        unblock(full)
        assert payloads(full) == ["full", "first", "second"]


def test_lost_timers_follow_their_stream_to_another_name(_: Node) -> None:
    with Node(*PLAIN) as node:
        site, catalogue = Site(node, "default"), node.dir / "data/raftd"
        site.do("down")
        shutil.copytree(catalogue, node.dir / "old")
        node.up()
        prepare(site)
        site.do("down")
        shutil.rmtree(catalogue)
        (node.dir / "old").rename(catalogue)
        site.do(f"node restored {node.dir}")
        node.up()
        wait_for(lambda: "--accept-loss" in site.error("stream repair --all"))
        site.do("stream ensure jobs --timers")
        renamed = site.ask("stream repair --all --accept-loss")[0]["stream"]
        site.do("cluster resume")
        fire(site, "new", renamed)
        assert names(site, renamed) == ["moved", "weekly"]
        assert not payloads(site) and not names(site)


if __name__ == "__main__":
    main(globals())
