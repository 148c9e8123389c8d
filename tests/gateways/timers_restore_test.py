"""Timers, priorities and rates in backups, exports, the object store and repairs."""

import json
import shutil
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
        for _ in range(2):
            command = node.command(*words, *options)
            done = subprocess.run(
                command, capture_output=True, text=True, timeout=PATIENCE, check=False
            )
            assert done.returncode == code, done
        yield site, done.stderr


def objects(site: Site, stream_id: str) -> set[Path]:
    return set((site.node.dir / "store").glob(f"?/{stream_id.replace('-', '')}/*"))


def test_a_file_has_the_timers(node: Node) -> None:
    site, file = Site(node, "file"), node.dir / "file.tar"
    prepare(site)
    before = seen(site)
    assert site.ask(f"stream backup jobs {file}")["records"] == 3
    assert "name 'jobs'" in site.error(f"stream backup jobs._timers {file}2")
    assert "exists" in site.error(f"stream restore {file}")
    assert site.ask(f"stream restore {file} --as other")["records"] == 3
    goes_on(site, before, "other")
    assert seen(site) == before
    site.do(f"stream restore {file} --as bare --no-timers")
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
        with restored(lost, "--id", old) as (site, _said):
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
        lost.do("timer cancel jobs cancelled")
        lost.do("pub jobs later --after 30d --timer later")
        lost.do("store ship --wait")
        lost.do("down")
        for path in objects(lost, jobs) - early:
            path.unlink()
        with restored(lost) as (site, said):
            assert "fire again" in said
            unblock(site)
            fire(site, "last")
            assert sorted(payloads(site)) == ["first", "full", "last", "second", "weekly"]
            assert names(site) == ["later", "weekly"]


def test_timers_also_come_back_from_recent_changes(_: Node) -> None:
    with with_store("2s") as lost:
        block(lost)
        jobs = lost.ask("stream info jobs")["stream_id"]
        wait_for(lambda: lost.node.metric("store_pending_streams") == 0)
        unblock(lost)
        fire(lost, "brief")
        lost.do("pub jobs later --after 30d --timer later")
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
        fire(site, "new", renamed)
        assert names(site, renamed) == ["moved", "weekly"]
        assert not payloads(site) and not names(site)


if __name__ == "__main__":
    main(globals())
