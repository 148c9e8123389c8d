"""A backup, an export or a restore does all its work, or it fails. A drill reaches nobody."""

import select
import shutil
import socket
import subprocess

from gateway_node import PATIENCE, Node, main, wait_for
from mirror_sites import Site
from timers_restore_test import restored, with_store


def dead(site: Site, stream: str = "jobs", group: str = "g") -> list[tuple[int, str]]:
    return [(each["offset"], each["last_error"]) for each in site.ask(f"dlq ls {stream} {group}")]


def bury(site: Site, options: str = "") -> None:
    """Make the stream jobs. The jobs 1 and 2 are dead letters, 3 is done, and 4 waits."""
    site.do(f"stream ensure jobs {options}")
    site.do("group ensure jobs g --dlq failed")
    site.do("pub jobs", "1\n2\n")
    site.do("consume jobs -g g -n 2 --reject --reason broken")
    site.do("pub jobs 3")
    site.do("consume jobs -g g -n 1")
    site.do("pub jobs 4")
    wait_for(lambda: site.ask("group info jobs g")["dead"] == 2)


def replays(site: Site, stream: str = "jobs") -> None:
    assert dead(site, stream) == [(1, "broken"), (2, "broken")]
    assert site.ask(f"dlq replay {stream} g --all")["messages"] == 2
    assert sorted(site.do(f"consume {stream} -g g -n 3").split()) == ["1", "2", "4"]
    assert dead(site, stream) == []
    wait_for(lambda: site.ask(f"group info {stream} g")["lag"] == 0)


def carry(old: Site, new: Site, *streams: str) -> None:
    for name in streams:
        file = f"{old.node.dir}/{new.namespace}-{name}.tar"
        old.do(f"stream backup {name} {file}")
        new.do(f"stream restore {file}")


def test_dead_letters_come_back_from_files_also_without_their_originals(node: Node) -> None:
    old, new = Site(node, "buried"), Site(node, "raised")
    bury(old, "--retention acked")
    wait_for(lambda: old.ask("stream info jobs")["first_offset"] == 4)
    carry(old, new, "failed", "jobs")
    new.do(f"stream restore {node.dir}/raised-jobs.tar --as other")
    replays(new)
    replays(new, "other")


def test_a_replayed_dead_letter_is_still_delivered_after_a_restore(node: Node) -> None:
    old, new = Site(node, "replayed"), Site(node, "delivered")
    bury(old, "--retention acked")
    wait_for(lambda: old.ask("stream info jobs")["first_offset"] == 4)
    old.do("dlq replay jobs g 2")
    carry(old, new, "failed", "jobs")
    assert dead(new) == [(1, "broken")]
    assert sorted(new.do("consume jobs -g g -n 2").split()) == ["2", "4"]


def test_a_dead_letter_above_the_position_stays_one(node: Node) -> None:
    for mode in "shared", "keyed":
        old, new = Site(node, f"holed-{mode}"), Site(node, f"filled-{mode}")
        old.do("stream ensure jobs")
        old.do(f"group ensure jobs g --dlq failed --mode {mode}")
        old.do("pub jobs 1 --key a")
        old.do("consume jobs -g g --idle 1s --nack-every 1 --nack-delay 1h")
        old.do("pub jobs 2 --key b")
        old.do("consume jobs -g g -n 1 --reject --reason broken")
        wait_for(lambda site=old: site.ask("group info jobs g")["dead"] == 1)  # type: ignore[misc]
        old.do("pub jobs 3 --key b")
        carry(old, new, "failed", "jobs")
        assert dead(new) == [(2, "broken")]
        assert sorted(new.do("consume jobs -g g -n 2").split()) == ["1", "3"]
        new.do("dlq replay jobs g --all")
        assert new.do("consume jobs -g g -n 1") == "2\n"


def test_dead_letters_without_any_record_are_not_replayed_in_silence(node: Node) -> None:
    old, new = Site(node, "alone"), Site(node, "bare")
    bury(old, "--retention acked")
    wait_for(lambda: old.ask("stream info jobs")["first_offset"] == 4)
    carry(old, new, "jobs")
    assert "2 expired dead letters" in new.error("dlq replay jobs g --all")
    new.do("stream delete failed --now --yes failed")  # the group has made it, without records
    carry(old, new, "failed")
    replays(new)


def test_a_file_keeps_what_a_stream_does_with_ids(node: Node) -> None:
    old, new = Site(node, "marked"), Site(node, "remarked")
    for mode in "auto", "off":
        old.do(f"stream ensure {mode} --dedup {mode}")
        carry(old, new, mode)
        assert new.ask(f"stream info {mode}")["spec"]["dedup.mode"] == mode


def test_dead_letters_come_back_from_the_store(_: Node) -> None:
    with with_store() as lost:
        bury(lost, "--retention acked")
        lost.do("store ship")  # until then, the stream keeps the originals
        wait_for(lambda: lost.ask("stream info jobs")["first_offset"] == 4)
        lost.do("store ship")
        with restored(lost) as (site, _said):
            replays(site)


def repairs_dead_letters(has_copy: bool) -> None:
    """The old copy has one dead letter. The store has another, and one that is being replayed."""
    with with_store("5s") as site:
        node = site.node
        site.do("stream ensure jobs --retention acked")
        site.do("group ensure jobs g --dlq failed")
        for job in 1, 2, 3:
            site.do(f"pub jobs {job}")
            site.do("consume jobs -g g -n 1 --reject --reason broken")
            wait_for(lambda: not site.ask("group info jobs g").get("dying"))
            if job == 1:
                site.do("down")
                shutil.copytree(node.dir / "data/logd", node.dir / "old")
                node.up()
        site.do("store ship")
        wait_for(lambda: site.ask("stream info jobs")["first_offset"] == 4)
        site.do("dlq replay jobs g 3")
        site.do("store ship")
        site.do("down")
        shutil.rmtree(node.dir / "data/logd")
        if has_copy:
            (node.dir / "old").rename(node.dir / "data/logd")
            site.do(f"node restored {node.dir}/data/logd")
        node.up()
        wait_for(lambda: "--accept-loss" in site.error("stream repair --all"))
        site.do("stream repair --all --accept-loss")
        assert dead(site) == [(1, "broken"), (2, "broken")]
        site.do("dlq replay jobs g --all")
        assert sorted(site.do("consume jobs -g g -n 3").split()) == ["1", "2", "3"]


def test_a_repair_takes_dead_letters_from_the_store(_: Node) -> None:
    repairs_dead_letters(has_copy=True)
    repairs_dead_letters(has_copy=False)


def test_a_user_with_rules_saves_all_groups_or_nothing(node: Node) -> None:
    site = Site(node, "hiding")
    bury(site)
    rules = "--rule=allow sub stream:jobs", "--rule=deny consume stream:jobs@g"
    server = node.adminctl("-N", "hiding", "user", "add", "saver", *rules)

    def back_up(name: str) -> int:
        return subprocess.call(
            [node.program, "stream", "backup", "jobs", node.dir / name],
            env={"RAILGUN_SERVER": server.strip()},
            stdout=subprocess.DEVNULL,
            timeout=PATIENCE,
        )

    assert back_up("hiding.tar") == 0
    site.do(f"stream restore {node.dir}/hiding.tar --as saved")
    replays(site, "saved")
    with socket.create_server(("127.0.0.1", 0)) as receiver:
        site.do(f"push ensure jobs hook --url http://127.0.0.1:{receiver.getsockname()[1]}/secret")
        assert back_up("cut.tar") == 6 and not list(node.dir.glob("cut.tar*"))
        site.do("push pause jobs hook")


def test_only_the_owner_can_read_the_files(_: Node) -> None:
    with with_store() as site:
        site.do("stream ensure s")
        site.do("pub s 1")
        here = site.node.dir
        script = (
            '"$@" stream export s a; "$@" stream export s > b; "$@" stream backup s c; '
            '"$@" stream backup s - > d; "$@" store key > e; tar -xf c stream.json'
        )
        subprocess.run(
            ["sh", "-ec", f"cd {here}; umask 022; {script}", "sh", *site.node.command()],
            stdout=subprocess.DEVNULL,
            check=True,
        )
        assert {(here / name).stat().st_mode & 0o777 for name in (*"abcde", "stream.json")} == {
            0o600
        }


def test_a_raw_export_refuses_a_payload_that_an_import_would_split(node: Node) -> None:
    site, file = Site(node, "raw"), node.dir / "raw"
    site.do("stream ensure s")
    site.do("pub s --whole", "one\nrecord")
    assert "has a newline" in site.error(f"stream export s {file} --format raw")
    assert not file.exists()


def test_each_partition_is_saved_with_only_its_own_records(node: Node) -> None:
    old, new = Site(node, "spread"), Site(node, "gathered")
    old.do("stream ensure t --partitions 3")
    records = ["a1\na2\n", "b1\nb2\nb3\n", "c1\n"]
    for partition, lines in enumerate(records):
        old.do(f"pub t --partition {partition}", lines)
    old.do("stream remove t --partition 0 --offsets 2 --yes t")
    records[0] = "a1\n"
    assert old.do("stream export t --format raw") == "".join(records)
    assert old.do("stream export t --format raw --partition 0 --from 1") == records[0]
    carry(old, new, "t")
    assert [new.do(f"read t --partition {partition}") for partition in range(3)] == records


def test_a_file_with_a_part_of_a_topic_is_no_restored_topic(node: Node) -> None:
    site, file = Site(node, "parted"), node.dir / "part.tar"
    site.do("stream ensure t --partitions 3")
    site.do(f"stream backup t {file} --partition 0")
    assert "2 of its 3 partitions are missing" in Site(node, "part").error(f"stream restore {file}")
    Site(node, "named").do(f"stream restore {file} --partition 0")


def test_a_cluster_from_a_copy_of_the_disks_posts_nothing_until_it_is_told(_: Node) -> None:
    with Node() as node, socket.create_server(("127.0.0.1", 0)) as receiver:
        site = Site(node, "default")
        site.do("stream ensure s")
        site.do(f"push ensure s hook --url http://127.0.0.1:{receiver.getsockname()[1]}/")
        site.do("pub s 1")
        assert select.select([receiver], [], [], PATIENCE)[0]
        site.do("down")
        while select.select([receiver], [], [], 0)[0]:
            receiver.accept()[0].close()
        site.do(f"node restored {site.node.dir}")
        site.node.up()
        wait_for(lambda: "pauses the push 'hook'" in site.error("stream repair --all"))
        site.do("stream repair --all --accept-loss")
        site.do("cluster resume")
        assert site.ask("group info s hook")["is_paused"]
        assert not select.select([receiver], [], [], 0)[0]
        site.do("push resume s hook")
        assert select.select([receiver], [], [], PATIENCE)[0]


def test_a_restored_mirror_leaves_its_source_alone_until_it_is_ensured(node: Node) -> None:
    source = Site(node, "origin")
    source.do("stream ensure s")
    with with_store() as lost:
        lost.mirror(source)
        lost.wait("s", state="copying")
        lost.do("store ship")
        lost.do("down")
        with restored(lost) as (site, _said):
            traffic = source.link.bytes
            wait_for(lambda: "the mirror was restored" in str(site.ask("mirror info m")))
            assert source.link.bytes == traffic
            said = site.error(f"mirror ensure m --from {source.url} --timeout 3s")
            assert said and "was restored" not in said  # now it lacks only its login
            site.mirror(source)
            source.do("pub s 1")
            wait_for(lambda: site.do("read s") == "1\n")


if __name__ == "__main__":
    main(globals())
