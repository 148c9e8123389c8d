"""A mirror's commands begin from the source's list, which costs little to keep up to date."""

import json
import subprocess
import time

from gateway_node import PATIENCE, Node, main, wait_for
from mirror_sites import Site
from terminal import in_terminal

WEST = Node("--listen", "127.0.0.1")


def sites(node: Node, namespace: str, *streams: str) -> tuple[Site, Site]:
    east = Site(node, namespace)
    for stream in streams:
        east.do(f"stream ensure {stream}")
        east.do(f"group ensure {stream} of-{stream}")
        east.do(f"pub {stream}", "1\n2\n")
    return east, Site(WEST, namespace)


def run(site: Site, words: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    command = site.node.command("-N", site.namespace, *words.split())
    return subprocess.run(
        command, input=stdin, capture_output=True, text=True, timeout=PATIENCE, check=False
    )


def ensure(east: Site, west: Site, options: str) -> subprocess.CompletedProcess[str]:
    return run(west, f"mirror ensure m --from {east.url} --secret-file - {options}", east.secret)


def test_a_person_sees_only_a_few_of_the_copies_that_are_well(node: Node) -> None:
    def seen(words: str) -> str:
        return in_terminal(WEST.command("-N", "few", *words.split())).text

    east, west = sites(node, "few", *"abcdefghijkl")
    assert ensure(east, west, "--streams #").returncode == 0
    wait_for(lambda: "2 more copies" in seen("mirror info m"))
    assert seen("mirror info m --all").count("copying") == 13
    assert seen("stream ls").count("copy of m") == 12
    mirrors = json.loads(WEST.adminctl("mirror", "ls", "-A", "-o", "json"))
    assert [each["state"] for each in mirrors if each["namespace"] == "few"] == ["copying"]
    west.do("mirror delete m --yes m")


def test_what_is_missing_is_named_also_after_a_restart_without_the_source(node: Node) -> None:
    east, west = sites(node, "missing", "a", "b", "c", "d")
    assert ensure(east, west, "--streams a,b").returncode == 0
    west.do("mirror verify m")
    west.do("quota set missing --streams 3 --groups 2")
    assert "'d' has no copy" in ensure(east, west, "--streams #").stderr
    assert "'c' has no copy" in west.error("mirror verify m")
    east.do("stream freeze b,c")
    assert "--exclude" in west.error("mirror promote m b,c --timeout 2s")
    west.do("mirror promote m b.#")
    east.do("group ensure a late")
    assert "group 'late' has no copy" in west.error("mirror verify m")
    with east.link.cut():
        west.do("down")
        WEST.up()
        wait_for(lambda: "at the source" in west.ask("mirror info m")["problem"])
        info = west.do("mirror info m")
        forced = run(west, "mirror promote m --accept-loss -o json")
    lost = {row["stream"]: row["lost_from"] for row in json.loads(forced.stdout)}
    assert lost == {"a": 3, "b": 3, "c": 1, "d": 1} and forced.returncode == 0
    for text in info, forced.stderr:
        assert "'late' has no copy" in text and "'of-d' has no copy" in text
        assert "'of-a' may get messages again: at most 2" in text
    west.do("mirror delete m --yes m")


def test_deleted_and_recreated_streams_block_no_switch(node: Node) -> None:
    east, west = sites(node, "deleted", "gone", "back", "anew")
    west.mirror(east)
    west.do("mirror verify m")
    for stream in "gone", "back", "anew":
        east.do(f"stream delete {stream} --yes {stream}")
        west.wait(stream, state="orphaned", problem="")
    assert "no copy matches" in west.error("mirror promote m")
    with east.link.cut():
        east.do("stream undelete back")
        east.do("stream ensure anew")
        east.do("pub anew new")
        east.do("stream freeze #")
    told = run(west, "mirror promote m").stderr
    assert "'gone': the source no longer" in told and "'anew': it is copied anew" in told, told
    for stream in "back", "anew":
        assert west.records(stream) == east.records(stream)
        west.do(f"pub {stream} x")
    assert "READ_ONLY" in west.error("pub gone x")
    west.do("mirror promote m gone")
    west.do("pub gone x")
    west.do("mirror delete m --yes m")


def test_a_dry_run_changes_nothing_and_streams_can_be_left_out(node: Node) -> None:
    east, west = sites(node, "dry", "a", "b", "taken")
    west.do("stream ensure taken")
    done = ensure(east, west, "--dry-run --exclude b -o json")
    plan = json.loads(done.stdout)
    assert done.returncode != 0 and plan["copies"] == [{"stream": "a"}]
    assert [(each["stream"], each["kind"]) for each in plan["remarks"]] == [("taken", "missing")]
    assert ensure(east, west, "--dry-run --exclude taken").returncode == 0
    with east.link.cut():
        assert "at the source" in ensure(east, west, "--dry-run").stderr
    assert west.ask("mirror ls") == [] and len(west.ask("stream ls")) == 1
    assert "mirror.exclude" in ensure(east, west, "--exclude a,,b").stderr
    assert ensure(east, west, "--exclude taken --exclude b").returncode == 0
    assert [copy["stream"] for copy in west.ask("mirror info m")["copies"]] == ["a"]
    assert "'a': it is still copied" in ensure(east, west, "--streams b --exclude=").stderr
    east.do("pub a 3")
    west.wait("a", end=4)
    west.do("stream delete a --yes a")
    west.do("mirror verify m")
    assert [copy["stream"] for copy in west.ask("mirror info m")["copies"]] == ["b"]
    west.do("mirror delete m --yes m")


def test_a_returning_site_is_told_that_its_own_stream_is_outdated(node: Node) -> None:
    east, west = sites(node, "returns", "s")
    west.mirror(east)
    east.switch_to(west)
    east.mirror(west)
    east.do("mirror verify m")
    with west.link.cut():
        west.do("pub s lost")
        east.do("mirror promote m --accept-loss")
        east.do("pub s live")
    assert "this site, save the records from offset 3" in west.wait("s", state="split")["problem"]
    assert "this site" not in east.wait("s", state="split")["problem"]
    for site in east, west:
        site.do("mirror delete m --yes m")


def test_idle_streams_cost_no_bytes_but_their_changes_arrive(node: Node) -> None:
    east, west = sites(node, "idle", "a", "b")
    many = ",".join(f'{{ name = "s{number}"; }}' for number in range(100))
    east.do("stream ensure -f -", f"streams = ({many});")
    west.mirror(east)
    west.do("mirror verify m")
    west.do("mirror verify m")
    before, began = east.link.bytes, time.monotonic()
    east.do("consume a -g of-a -n 1")
    east.do("group ensure b unused")
    wait_for(lambda: west.ask("group info a of-a")["floor"] == 1)
    wait_for(lambda: not west.error("group info b unused"))
    polling = 1000 * (time.monotonic() - began)  # a slow machine gets more
    assert east.link.bytes - before < 8000 + polling  # one whole list has about as much
    west.do("mirror delete m --yes m")


if __name__ == "__main__":
    with WEST:
        main(globals())
