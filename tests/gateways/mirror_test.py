"""Mirrors between two Railgun sites: copying, switching, and going back."""

import re
import shutil

from gateway_node import Node, main
from mirror_sites import Site

WEST = Node("--listen", "127.0.0.1")


def sites(node: Node, namespace: str) -> tuple[Site, Site]:
    return Site(node, namespace), Site(WEST, namespace)


def lines(first: int, end: int, form: str = "{0}") -> str:
    return "".join(form.format(number, number % 7) + "\n" for number in range(first, end))


def test_records_settings_groups_and_new_streams_follow(node: Node) -> None:
    east, west = sites(node, "follow")
    east.do("stream ensure log --max-age 7d")
    east.do("pub log -H a=b -i {n}", lines(1, 30001, "{0:0100}"))
    east.do("stream purge log --before 100 --yes log")
    east.do("stream remove log --offsets 5000-9000 --yes log")
    for group in "stays", "goes", "returns":
        east.do(f"consume log -g {group} -n 5")
    west.mirror(east)
    west.wait("log", end=30001)
    assert "READ_ONLY" in west.error("pub log x")
    assert west.do("consume log -g local -n 1 -f %o") == "100"
    with east.link.cut():
        east.do("stream ensure table --table true --per-key 1")
        east.do("pub table -K :", lines(1, 100, "k{1}:{0}"))
        east.do("stream set log --max-age 0")
        east.do("stream remove log --offsets 200 --yes log")
        east.do("group delete log goes --yes goes")
        east.do("group delete log returns --yes returns")
        east.do("group ensure log returns --group-mode keyed")
        east.do("consume log -g stays -n 5")
    west.wait("table", end=100)
    west.do("mirror verify m")
    for stream in "log", "table":
        assert west.records(stream) == east.records(stream)
    assert [each["group"] for each in west.ask("group ls log")] == ["local", "returns", "stays"]
    assert "a mirror copies" in west.error("group delete log stays --yes stays")
    assert west.ask("group info log stays")["floor"] == 109
    west.do("group ensure log returns --group-mode keyed --mode check")
    west.do("stream ensure log --max-age 0 --version 2 --mode check")
    east.do("group ensure log local")
    east.do("stream freeze log")
    assert "also has: local" in west.wait("log", state="stopped")["problem"]
    assert west.ask("group info log local")["floor"] == 100
    west.do("group delete log local --yes local")
    west.do("mirror promote m log")
    west.do("mirror delete m --yes m")


def test_switches_there_and_back_lose_and_repeat_nothing(node: Node) -> None:
    old, new = sites(node, "switch")
    old.do("stream ensure jobs")
    old.do("group ensure jobs g --group-mode keyed --dlq dead")
    done = ""
    for first in 0, 100, 200:
        new.mirror(old)
        old.do("pub jobs -K :", lines(first, first + 100, "k{1}:{0}"))
        done += old.do("consume jobs -g g -n 70")
        old.switch_to(new)
        assert "READ_ONLY" in old.error("pub jobs x")
        assert new.records("jobs") == old.records("jobs")
        old, new = new, old
    done += old.do("consume jobs -g g -n 90")
    assert sorted(map(int, done.split())) == list(range(300))
    for site in old, new:
        site.do("mirror delete m --yes m")


def test_a_switch_leaves_no_dead_letters_behind(node: Node) -> None:
    east, west = sites(node, "letters")
    east.do("stream ensure orders")
    east.do("group ensure orders g --dlq dead")
    east.do("pub dead letter")
    ensure = f"mirror ensure m --from {east.url} --secret-file - --streams"
    west.do(f"{ensure} orders", east.secret)
    east.do("stream freeze #")
    west.wait("orders", state="stopped")
    assert "add 'dead'" in west.error("mirror promote m --timeout 1s")
    west.do(f"{ensure} orders,dead", east.secret)
    west.do("mirror promote m")
    assert west.records("dead") == east.records("dead")
    west.do("mirror delete m --yes m")


def test_a_stream_that_was_thawed_does_not_go_back(node: Node) -> None:
    east, west = sites(node, "thawed")
    east.do("stream ensure s")
    east.do("pub s", lines(1, 4))
    west.mirror(east)
    east.switch_to(west)
    east.do("stream freeze s --undo")
    east.do("stream remove s --offsets 2 --yes s")
    east.do("stream freeze s")
    back = f"mirror ensure m --from {west.url} --secret-file -"
    assert "diverged" in east.error(back, west.secret)
    for site in east, west:
        site.do("mirror delete m --yes m")


def test_a_forced_promotion_shows_the_split_and_needs_a_new_copy(node: Node) -> None:
    east, west = sites(node, "forced")
    east.do("stream ensure s")
    east.do("pub s one")
    west.mirror(east)
    west.wait("s", end=2)
    with east.link.cut():
        east.do("pub s lost")
        assert west.ask("mirror promote m --accept-loss")[0]["lost_from"] == 2
        west.do("pub s two")
    west.wait("s", state="split")
    back = f"mirror ensure m --from {west.url} --secret-file -"
    assert "diverged" in east.error(back, west.secret)
    east.do("stream delete s --yes s")
    east.wait("s", end=3)
    west.wait("s", state="promoted")
    assert east.records("s") == west.records("s")
    for site in east, west:
        site.do("mirror delete m --yes m")


def test_a_wrong_source_gets_a_clear_error(node: Node) -> None:
    east, west = sites(node, "wrong")
    ensure = f"mirror ensure m --from {east.url} --secret-file -"
    with east.link.cut():
        assert "at the source" in west.error(ensure, east.secret)
    assert "certificate" in west.error(ensure, west.secret)
    other_token = west.secret.partition("@")[0] + "@" + east.secret.partition("@")[2]
    assert "AUTH_FAILED" in west.error(ensure, other_token)
    for site in east, west:
        site.do("stream ensure s")
    assert "'s': the name is taken" in west.error(ensure, east.secret)
    west.do("mirror delete m --yes m")


def test_a_source_with_another_past_or_with_damage_stops_only_its_copy(node: Node) -> None:
    with Node("--listen", "127.0.0.1") as source:
        east, west = Site(source, "past"), Site(node, "past")
        streams = "replaced", "set-back", "damaged", "healthy"
        for stream in streams:
            east.do(f"stream ensure {stream}")
            east.do(f"pub {stream} one")

        def start() -> None:
            source.up()
            secret = east.do("user token add past")
            east.link.target = int(re.findall(r":(\d+)/\?ca=", secret)[0])

        source.adminctl("down")
        shutil.copytree(source.dir / "data", source.dir / "saved")
        start()
        east.do("pub set-back two")
        west.mirror(east)
        for stream in streams:
            west.wait(stream, end=3 if stream == "set-back" else 2)
        with east.link.cut():
            source.adminctl("down")
            shutil.copytree(source.dir / "saved", source.dir / "data", dirs_exist_ok=True)
            start()
            east.do("stream delete replaced --now --yes replaced")
            east.do("stream ensure replaced")
            east.do("pub replaced one")
            east.do("pub damaged precious")
            for stream in streams:
                east.do(f"pub {stream}", "three\nfour\n")
            source.adminctl("down")
            for file in (source.dir / "data/logd").rglob("*"):
                if file.is_file() and (at := file.read_bytes().find(b"precious")) >= 0:
                    with file.open("r+b") as damaged:
                        damaged.seek(at)
                        damaged.write(b"x")
            start()
        west.wait("healthy", end=4, state="copying")
        west.wait("replaced", end=2, state="diverged")
        west.wait("set-back", end=3, state="diverged")
        stopped = west.wait("damaged", source_end=5)
        assert stopped["end"] == 2 and "CORRUPT" in stopped["problem"]
        west.do("mirror skip m damaged --accept-loss")
        west.wait("damaged", end=5, state="copying")
        west.do("mirror delete m --yes m")


if __name__ == "__main__":
    with WEST:
        main(globals())
