"""AMQP's queues and routes in plans, backups, exports, the object store and repairs."""

import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

import amqp_saved as saved
from amqp_saved import DAY_MS, LARGE, OPTIONS, QUEUES, RELAY, channel_at, send, streams, take
from gateway_node import PATIENCE, Node, main, wait_for
from mirror_sites import Site


def filled(node: Node, name: str, body: bytes = b"usual") -> Site:
    site = Site(node, name)
    saved.declare(site)
    saved.fill(site, body)
    with channel_at(site) as channel:
        channel.queue_declare("passing")
        send(channel, "", "passing", b"passing")
    return site


@contextmanager
def uploaded(body: bytes) -> Iterator[Site]:
    with Node(*OPTIONS) as node:
        (node.dir / "store").mkdir()
        node.adminctl("store", "set", f"dir:{node.dir}/store")
        site = filled(node, "default", body)
        site.do("store ship --wait")
        yield site


def test_a_plan_has_the_topology(node: Node) -> None:
    old, new, file = filled(node, "planned"), Site(node, "applied"), node.dir / "plan"
    file.write_text(plan := old.do("stream plan"))
    assert {each["action"] for each in old.ask(f"stream ensure -f {file}")} == {"unchanged"}
    new.do(f"stream ensure -f {file}")
    assert streams(new) == {*QUEUES, RELAY}
    silent, count = re.subn(r"^ +bindings = .*\n", "", plan, flags=re.M)
    assert count == 4
    file.write_text(
        re.sub(
            r"version = \d+;",
            'version = 9; description = "new";',
            re.sub(r" description = .*", "", silent),
        )
    )
    new.do(f"stream ensure -f {file}")
    saved.fill(new)
    saved.has_the_messages(new)
    saved.routes(new)
    assert f'name = "{RELAY}"' in old.do("stream plan jobs")


def test_files_bring_back_queues_with_their_exchanges(node: Node) -> None:
    old, new = filled(node, "saved", LARGE), Site(node, "restored")
    for name in QUEUES:
        old.do(f"stream backup {name} {node.dir}/{name}.tar")
        new.do(f"stream restore {node.dir}/{name}.tar")
    saved.has_the_messages(new, LARGE)
    new.do(f"stream restore {node.dir}/jobs.tar --as second")
    saved.routes(new)
    with channel_at(new) as channel:
        assert channel.queue_declare("second", passive=True).method.message_count == 2
        take(channel, "second", rejects=True)
        assert take(channel, "failed")[1]["x-first-death-queue"] == "second"


def test_a_file_keeps_dead_letters_that_have_not_left_their_queue(node: Node) -> None:
    old, new = filled(node, "dying"), Site(node, "revived")
    old.do(f"stream freeze {RELAY}")
    with channel_at(old) as channel:
        rejected = take(channel, "jobs", rejects=True)[0]
        take(channel, "jobs")
    old.do(f"stream backup jobs {node.dir}/dying.tar")
    new.do(f"stream restore {node.dir}/dying.tar")
    with channel_at(new) as channel:
        assert channel.queue_declare("jobs", passive=True).method.message_count == 1
        assert take(channel, "jobs")[0] == rejected
    new.do(f"group resume {RELAY} relay")


def test_a_user_who_sees_no_exchanges_gets_no_file_of_a_bound_queue(node: Node) -> None:
    filled(node, "ruled")
    server = node.adminctl("-N", "ruled", "user", "add", "narrow", "--rule=allow sub stream:jobs")
    words = "stream", "backup", "jobs", f"{node.dir}/narrow.tar"
    done = subprocess.run(
        [node.program, *words],
        env={"RAILGUN_SERVER": server.strip()},
        capture_output=True,
        text=True,
        timeout=PATIENCE,
        check=False,
    )
    assert done.returncode == 6 and "exchanges are hidden" in done.stderr
    assert not list(node.dir.glob("narrow.tar*"))


def test_a_restored_relay_waits_for_the_queues(node: Node) -> None:
    old, new = filled(node, "waiting"), Site(node, "resumed")
    with channel_at(old) as channel:
        send(channel, "later", "", b"tomorrow", headers={"x-delay": DAY_MS})
    notes = ""
    for name in RELAY, *QUEUES:
        file = f"{node.dir}/waiting-{name}.tar"
        old.do(f"stream backup {name} {file}")
        words = node.command("-N", "resumed", "stream", "restore", file)
        notes += subprocess.check_output(words, stderr=subprocess.STDOUT, timeout=PATIENCE).decode()
    assert new.ask(f"stream info {RELAY}")["spec"]["awaits"] == "*"
    assert len(new.ask(f"timer ls {RELAY}")) == 1
    node.adminctl(*re.findall(r"run: adminctl (group resume .*)", notes)[0].split())
    assert not new.ask(f"stream info {RELAY}")["spec"].get("awaits")
    saved.has_the_messages(new)
    saved.routes(new)


def test_an_export_keeps_properties_priorities_and_expiry(node: Node) -> None:
    old, new = filled(node, "exported", LARGE), Site(node, "imported")
    saved.declare(new)
    new.do("stream import jobs", old.do("stream export jobs"))
    assert new.ask("read jobs -n 1")["ttl_ms"] == DAY_MS
    saved.has_the_messages(new, LARGE)


def test_a_deleted_queue_comes_back(node: Node) -> None:
    site = filled(node, "undeleted")
    with channel_at(site) as channel:
        channel.queue_delete("jobs")
    site.do("stream delete failed --yes failed")
    for name in "jobs", "failed":
        site.do(f"stream undelete {name}")
    saved.has_the_messages(site)
    saved.routes(site)


def test_the_store_has_all_but_transient_queues(_: Node) -> None:
    with uploaded(LARGE) as old, Node(*OPTIONS) as node:
        store = old.node.dir / "store"
        for name, is_kept in ("jobs", True), ("passing", False):
            folder = old.ask(f"stream info {name}")["stream_id"].replace("-", "")
            assert any(store.glob(f"?/{folder}/*")) == is_kept
        for command in "store check", "stream verify --all", "cluster status":
            old.do(command)
        old.do("store ship --wait")
        wait_for(lambda: old.node.metric("store_pending_streams") == 0)
        (node.dir / "key").write_text(old.do("store key"))
        new = Site(node, "default")
        new.do(f"restore --from dir:{store} --key {node.dir}/key")
        new.do("cluster resume")
        assert streams(new) == {*QUEUES, RELAY}
        saved.has_the_messages(new, LARGE)
        saved.routes(new)


def test_a_repair_from_the_store_gives_working_queues(_: Node) -> None:
    with uploaded(b"usual") as site:
        site.do("down")
        shutil.rmtree(site.node.dir / "data/logd")
        site.node.up()
        wait_for(lambda: not site.error("stream repair --all --accept-loss"))
        saved.has_the_messages(site)
        saved.routes(site)
        with channel_at(site) as channel:
            send(channel, "", "passing", b"new")
            assert take(channel, "passing")[0] == b"new"


if __name__ == "__main__":
    main(globals(), *OPTIONS)
