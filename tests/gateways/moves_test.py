"""A message that the server moves is in its source or its target, in each kind of copy."""

import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count, islice, permutations, product
from typing import Any

from amqp_saved import OPTIONS, RELAY, channel_at, send, take
from gateway_node import PATIENCE, Node, main, wait_for
from mirror_sites import Site
from rights_native import CREATE, Fields, Link, decode

TIMERS = f"{RELAY}._timers"


@contextmanager
def with_store(max_lag: str = "10h", **more: str) -> Iterator[Site]:
    env = {"RAILGUN_RAFTD_STORE_MAX_LAG": max_lag, "RAILGUN_RAFTD_STORE_LOOK_EVERY": "1s"}
    with Node(*OPTIONS, env=env | more) as node:
        (node.dir / "store").mkdir()
        node.adminctl("store", "set", f"dir:{node.dir}/store")
        (node.dir / "key").write_text(node.adminctl("store", "key"))
        site = Site(node, "default")
        site.do("user delete default --yes default")  # the restored site adds its own
        yield site


def upload_only(site: Site, *streams: str) -> None:
    def is_shipping(name: str, begins: bool = False) -> bool:
        answer = link.ask("describe", {"kind": "STREAM", "name": name, "ship": int(begins)})
        info = decode("StreamInfo", decode("DescribeOk", answer["describe_ok"])["stream"])
        return bool(info.get("shipping"))

    link = Link(site.node, "")
    for name in streams:
        is_shipping(name, begins=True)
        wait_for(lambda: not is_shipping(name))


@contextmanager
def restored(lost: Site, code: int = 0) -> Iterator[tuple[Site, str]]:
    lost.do("down")
    words = "restore", "--from", f"dir:{lost.node.dir}/store", "--key", f"{lost.node.dir}/key"
    with Node(*OPTIONS) as node:
        done = subprocess.run(
            node.command(*words), capture_output=True, text=True, timeout=PATIENCE, check=False
        )
        assert done.returncode == code, done
        node.adminctl("store", "take-over", "--yes")
        yield Site(node, "default"), " ".join((done.stdout + done.stderr).split())


def declare(site: Site) -> None:
    """The queues `work` and `wait` feed each other. No exchange is durable."""
    with channel_at(site) as channel:
        delayed = {"x-delayed-type": "direct"}
        channel.exchange_declare("later", "x-delayed-message", arguments=delayed)
        channel.exchange_declare("front", "direct", arguments={"alternate-exchange": "to.work"})
        for name, other in ("work", "wait"), ("wait", "work"):
            channel.exchange_declare(f"to.{name}", "fanout")
            arguments = {"x-dead-letter-exchange": f"to.{other}"}
            channel.queue_declare(name, durable=True, arguments=arguments)
            channel.queue_bind(name, f"to.{name}")
        channel.exchange_bind("front", "later", "key")


def records(site: Site, stream: str) -> int:
    return int(site.ask(f"stream info {stream}")["records"])


def move(site: Site, channel: Any, source: str, target: str) -> None:
    """Reject a message, and wait until only the target has it."""
    left, arrived = records(site, source) - 1, records(site, target) + 1
    take(channel, source, rejects=True)
    wanted = [left, 0, arrived]
    wait_for(lambda: [records(site, name) for name in (source, RELAY, target)] == wanted)


def kept(site: Site) -> int:
    return site.node.metric("kept_messages")


def test_a_dead_letter_is_in_the_store_whichever_streams_were_uploaded(_: Node) -> None:
    for uploaded, queue in (["work"], "work"), (["work", RELAY], "wait"), ([RELAY], "wait"):
        with with_store() as lost:
            declare(lost)
            with channel_at(lost) as channel:
                for body in b"done", b"moved":
                    send(channel, "", "work", body)
                lost.do("store ship --wait")
                take(channel, "work")
                wait_for(lambda: records(lost, "work") == 1)
                move(lost, channel, "work", "wait")
            upload_only(lost, *uploaded)
            with restored(lost) as (site, said), channel_at(site) as channel:
                assert " lost_moves 0 " in said, said
                assert take(channel, queue)[0] == b"moved"


def test_a_new_leader_keeps_the_moved_messages_too(_: Node) -> None:
    with with_store() as lost:
        declare(lost)
        lost.do("store ship --wait")
        with channel_at(lost) as channel:
            send(channel, "", "work", b"moved")
            move(lost, channel, "work", "wait")
        lost.node.kill("logd", signal.SIGKILL)
        wait_for(lambda: not lost.error("stream info work") and records(lost, "work") == 0)
        upload_only(lost, "work")
        with restored(lost) as (site, _said), channel_at(site) as channel:
            assert take(channel, "work")[0] == b"moved"


def test_a_delayed_message_is_in_the_store_whichever_streams_were_uploaded(_: Node) -> None:
    for uploaded in [TIMERS], [TIMERS, RELAY]:
        with with_store() as lost:
            declare(lost)
            lost.do("store ship --wait")
            with channel_at(lost) as channel:
                send(channel, "later", "key", b"due", headers={"x-delay": 1})
            wait_for(lambda: records(lost, "work") == 1 and records(lost, RELAY) == 0)
            upload_only(lost, *uploaded)
            with restored(lost) as (site, _said), channel_at(site) as channel:
                assert take(channel, "work")[0] == b"due"


def test_a_restore_repeats_no_move_whose_target_was_uploaded(_: Node) -> None:
    with with_store() as lost:
        declare(lost)
        with channel_at(lost) as channel:
            send(channel, "later", "key", b"once", headers={"x-delay": 1})
            wait_for(lambda: records(lost, "work") == 1)
            move(lost, channel, "work", "wait")
        lost.do("store ship --wait")
        with restored(lost) as (site, _said):
            assert [records(site, name) for name in ("work", RELAY, "wait")] == [0, 0, 1]


def test_a_native_dead_letter_comes_again_if_the_store_lacks_its_copy(_: Node) -> None:
    for retention in "limits", "acked":
        with with_store() as lost:
            lost.do(f"stream ensure jobs --retention {retention}")
            lost.do("group ensure jobs workers --dlq failed")
            lost.do("store ship --wait")
            lost.do("pub jobs poison")
            lost.do("consume jobs -g workers -n 1 --reject")
            wait_for(lambda: lost.ask("group info jobs workers")["dead"] == 1)
            wait_for(lambda: records(lost, "jobs") == (retention == "limits"))
            upload_only(lost, "jobs")
            with restored(lost) as (site, _said):
                assert site.do("consume jobs -g workers -n 1").strip() == "poison"


def commit_job(link: Link, offset: int, outputs: list[Fields]) -> None:
    """Take the next message of `jobs`, and send its transaction. Wait for no answer."""
    credit = {"messages": 1, "bytes": 1000}
    consume = {"stream": "jobs", "group": "workers", "transactional": 1, "credit": credit}
    link.send("consume", consume, offset, offset)
    while "deliver" not in link.receive():
        pass
    ranges = {"first": offset, "last": offset}
    link.send("txn", {"ranges": ranges, "outputs": outputs}, offset, 1000 + offset)


def test_a_timer_that_a_transaction_could_not_set_yet_fires_after_a_restore(_: Node) -> None:
    with with_store(RAILGUN_LOGD_MEMORY_KEYS="1M") as lost:
        lost.do("stream ensure jobs --retention acked")
        lost.do("stream ensure later --timers")
        lost.do("stream ensure full --table")
        lost.do("pub jobs one")
        keys = (f"{number}:v\n" for number in count())
        for step in 2000, 100, 5, 1:
            while not lost.error("pub full -K :", "".join(islice(keys, step))):
                pass
        timers = [{"key": f"t{n}", "payload": "due", "timer": {"after_ms": 1}} for n in range(500)]
        output = {"stream": "later._timers", "batch": {"records": timers}}
        commit_job(Link(lost.node, ""), 1, [output])
        wait_for(lambda: "the target is full" in lost.do("stream info jobs"))
        upload_only(lost, "full", "jobs", "later", "later._timers")
        with restored(lost) as (site, said):
            assert "gets 500 outputs of transactions" in said
            wait_for(lambda: records(site, "later") == 500)


def test_a_repair_from_the_store_repeats_the_moves_that_their_targets_may_lack(_: Node) -> None:
    with with_store() as site:
        declare(site)
        site.do("store ship --wait")
        with channel_at(site) as channel:
            send(channel, "", "work", b"moved")
            move(site, channel, "work", "wait")
            send(channel, "later", "key", b"due", headers={"x-delay": 1})
        wait_for(lambda: records(site, "work") == 1 and records(site, RELAY) == 0)
        with channel_at(site) as channel:
            take(channel, "work")
        upload_only(site, "work", TIMERS)
        site.do("down")
        shutil.rmtree(site.node.dir / "data/logd")
        site.node.up()
        wait_for(lambda: not site.error("stream repair --all --accept-loss"))
        with channel_at(site) as channel:
            assert [take(channel, "work")[0] for _ in range(2)] == [b"moved", b"due"]


def test_a_restore_names_the_moves_that_it_lacks(_: Node) -> None:
    with with_store() as lost:
        declare(lost)
        lost.do("store ship --wait")
        with channel_at(lost) as channel:
            send(channel, "", "work", b"moved")
            move(lost, channel, "work", "wait")
        lost.do(f"stream purge {RELAY} --yes {RELAY}")
        upload_only(lost, "work", RELAY)
        with restored(lost, code=1) as (_site, said):
            assert " lost_moves 1 " in said and f"stream '{RELAY}': outputs" in said, said


def test_nothing_stays_kept_once_the_targets_are_uploaded(_: Node) -> None:
    with with_store("2s") as site:
        declare(site)
        with channel_at(site) as channel:
            send(channel, "later", "key", b"round", headers={"x-delay": 1})
            wait_for(lambda: records(site, "work") == 1)
            for source, target in [("work", "wait"), ("wait", "work")] * 2:
                move(site, channel, source, target)
        wait_for(lambda: kept(site) == 0)
        wait_for(lambda: site.ask(f"stream info {RELAY}")["first_offset"] == 6)


def test_a_source_keeps_moved_messages_until_its_mirror_has_them(_: Node) -> None:
    with Node(*OPTIONS) as one, Node(*OPTIONS) as other:
        east, west = Site(one, "default"), Site(other, "default")
        declare(east)
        with channel_at(east) as channel:
            channel.exchange_declare("unbound", "fanout")
            send(channel, "", "work", b"moved")
            move(east, channel, "work", "wait")
            assert kept(east) == 0
            west.mirror(east)
            west.do("mirror verify m")
            with east.link.cut():
                move(east, channel, "wait", "work")
                assert kept(east) >= 1
                read = {"stream": RELAY, "start": {"at": "AT_FIRST"}}
                assert b"moved" not in Link(one, "").ask("read", read)["read_ok"]
                assert b"moved" in Link(one, "").ask("read", read | {"for_copy": 1})["read_ok"]
        wait_for(lambda: kept(east) == 0)
        east.switch_to(west)
        assert [records(west, name) for name in ("work", RELAY, "wait")] == [1, 0, 0]
        with channel_at(west) as channel:
            move(west, channel, "work", "wait")
            send(channel, "later", "key", b"due", headers={"x-delay": 1})
            assert take(channel, "work")[0] == b"due"
        assert west.error("es info unbound")


def test_the_file_of_a_queue_has_the_exchanges_whose_alternate_leads_to_it(node: Node) -> None:
    old, new = Site(node, "alternate"), Site(node, "alternate2")
    declare(old)
    old.do(f"stream backup work {node.dir}/alternate.tar")
    new.do(f"stream restore {node.dir}/alternate.tar")
    for exchange in "later", "front", "to.work", "to.wait":
        new.do(f"es info {exchange}")


def test_files_in_any_order_have_a_message_that_moves_between_them(node: Node) -> None:
    for number, order in enumerate(permutations([RELAY, "wait", "work"])):
        old, new = Site(node, f"files{number}"), Site(node, f"filed{number}")
        declare(old)
        early, late = (name for name in order if name != RELAY)
        with channel_at(old) as channel:
            send(channel, "", late, b"elusive")
            for name in order:
                old.do(f"stream backup {name} {node.dir}/{number}{name}.tar")
                if name == early:
                    move(old, channel, late, early)
        for name in RELAY, "wait", "work":
            new.do(f"stream restore {node.dir}/{number}{name}.tar")
        with channel_at(new) as channel:
            assert take(channel, late)[0] == b"elusive"


def test_a_last_file_of_the_relay_has_what_came_due_after_the_first_file(node: Node) -> None:
    old = Site(node, "due")
    declare(old)
    with channel_at(old) as channel:
        for series, expected in enumerate((1, 0)):
            old.do(f"stream backup work {node.dir}/due{series}.tar")
            if series == 0:
                send(channel, "later", "key", b"due", headers={"x-delay": 1})
                wait_for(lambda: records(old, "work") == 1 and records(old, RELAY) == 0)
            file = old.ask(f"stream backup {RELAY} {node.dir}/due-relay{series}.tar")
            assert file["records"] == expected


def add_jobs(site: Site, retention: str) -> None:
    """Of the three jobs, the first has moved to `results` already."""
    site.do(f"stream ensure jobs --retention {retention}")
    site.do("stream ensure results")
    site.do("group ensure jobs workers --dlq results")
    site.do("pub jobs", "one\ntwo\nthree\n")
    commit(site)


def commit(site: Site) -> None:
    site.do("pipe jobs -g workers --to results --exec cat -n 1")


def reject(site: Site) -> None:
    site.do("consume jobs -g workers -n 1 --reject")
    wait_for(lambda: site.ask("group info jobs workers")["dead"] == 1)


def back_up(site: Site, *streams: str) -> None:
    for name in streams:
        file = site.node.dir / f"{site.namespace}-{name}.tar"
        file.unlink(missing_ok=True)
        site.do(f"stream backup {name} {file}")


def from_files(old: Site, *streams: str) -> Site:
    new = Site(old.node, f"{old.namespace}-{streams[0]}")
    for name in streams:
        new.do(f"stream restore {old.node.dir}/{old.namespace}-{name}.tar")
    return new


def jobs_left(site: Site) -> list[str]:
    lag = site.ask("group info jobs workers")["lag"]
    return sorted(site.do(f"consume jobs -g workers -n {lag}").split())


def test_the_file_of_a_source_repeats_what_the_file_of_its_target_lacks(node: Node) -> None:
    for retention, finish in product(("limits", "acked"), (commit, reject)):
        old = Site(node, f"{retention}-{finish.__name__}")
        add_jobs(old, retention)
        back_up(old, "results")
        finish(old)
        back_up(old, "jobs")
        for new in from_files(old, "results", "jobs"), from_files(old, "jobs"):
            assert new.ask("group info jobs workers")["dead"] == 0
            assert jobs_left(new) == ["three", "two"], new.namespace


def test_the_file_of_a_work_queue_has_the_moved_jobs_that_readers_no_longer_see(node: Node) -> None:
    old = Site(node, "hidden")
    add_jobs(old, "acked")
    back_up(old, "results")
    commit(old)
    wait_for(lambda: records(old, "jobs") == 1)
    back_up(old, "jobs")
    assert jobs_left(from_files(old, "results", "jobs")) == ["three", "two"]
    back_up(old, "results")
    newer = Site(node, "hidden-newer")
    for name in "results", "jobs":
        newer.do(f"stream restore {node.dir}/hidden-{name}.tar")
    assert jobs_left(newer) == ["three"]


def test_files_have_a_dead_letter_that_an_exchange_gives_to_a_native_stream(node: Node) -> None:
    old = Site(node, "bound")
    declare(old)
    old.do("stream ensure audit")
    with channel_at(old) as channel:
        channel.queue_bind("audit", "to.wait")
        send(channel, "", "work", b"seen")
        back_up(old, "audit")
        move(old, channel, "work", "wait")
    back_up(old, RELAY, "wait", "work")
    new = from_files(old, RELAY, "audit", "wait", "work")
    new.do(f"group resume {RELAY} relay")
    wait_for(lambda: new.do("read audit").split() == ["seen"])


def test_files_repeat_no_move_that_their_target_has(node: Node) -> None:
    for retention in "limits", "acked":
        for number, order in enumerate(permutations(["jobs", "results"])):
            old = Site(node, f"exact-{retention}{number}")
            old.do("stream ensure other")
            add_jobs(old, retention)
            back_up(old, "other")
            reject(old)
            back_up(old, *order)
            for new in from_files(old, "results", "jobs"), from_files(old, "jobs"):
                assert new.ask("group info jobs workers")["dead"] == 1
                assert jobs_left(new) == ["three"]


def test_a_second_round_of_files_may_have_another_order(node: Node) -> None:
    old = Site(node, "rounds")
    add_jobs(old, "acked")
    back_up(old, "jobs", "results", "results")
    commit(old)
    back_up(old, "jobs")
    assert jobs_left(from_files(old, "results", "jobs")) == ["three", "two"]


def test_a_restore_fails_if_the_file_of_a_target_is_too_old(node: Node) -> None:
    old = Site(node, "apart")
    add_jobs(old, "acked")
    back_up(old, "results", "jobs")
    commit(old)
    back_up(old, "jobs")
    said = from_files(old, "results").error(f"stream restore {node.dir}/apart-jobs.tar")
    assert "moved them to the offsets 2 to 2 of 'results'" in " ".join(said.split()), said


def test_a_target_that_is_restored_last_fails_if_its_file_is_too_old(node: Node) -> None:
    old = Site(node, "last")
    old.do("stream ensure jobs --retention acked")
    old.do("stream ensure results")
    old.do("group ensure jobs workers")
    old.do("pub jobs", "one\ntwo\n")
    commit(old)
    back_up(old, "results", "jobs")
    commit(old)
    back_up(old, "jobs")
    said = from_files(old, "jobs").error(f"stream restore {node.dir}/last-results.tar")
    assert "'jobs' has moved them to the offsets 2 to 2 of" in " ".join(said.split()), said
    back_up(old, "results")
    newer = Site(node, "last-newer")
    for name in "jobs", "results":
        newer.do(f"stream restore {node.dir}/last-{name}.tar")
    assert newer.do("read results").split() == ["one", "two"]


def test_a_target_fails_also_if_its_source_is_hidden_from_the_user(node: Node) -> None:
    old = Site(node, "unseen")
    old.do("stream ensure jobs --retention acked")
    old.do("stream ensure results")
    old.do("group ensure jobs workers")
    old.do("pub jobs one")
    back_up(old, "results", "jobs")
    commit(old)
    back_up(old, "jobs")
    new = from_files(old, "jobs")
    rules = "--rule=allow manage stream:results", "--rule=allow sub stream:results"
    server = node.adminctl("-N", new.namespace, "user", "add", "clerk", *rules).strip()
    (node.dir / "clerk").touch(0o600)
    (node.dir / "clerk").write_text(server)
    said = new.error(f"--server file:{node.dir}/clerk stream restore {node.dir}/unseen-results.tar")
    assert "offsets 1 to 1 of 'results'" in " ".join(said.split()) and "jobs" not in said, said


def test_a_restore_beside_the_original_target_repeats_no_move(node: Node) -> None:
    site = Site(node, "beside")
    add_jobs(site, "acked")
    back_up(site, "results")
    commit(site)
    back_up(site, "jobs")
    site.do("stream delete jobs --now --yes jobs")
    site.do(f"stream restore {node.dir}/beside-jobs.tar")
    assert jobs_left(site) == ["three"]


def test_a_restore_fails_if_the_file_cannot_name_all_targets(node: Node) -> None:
    old = Site(node, "wide")
    link = Link(node, "", namespace="wide")
    old.do("stream ensure jobs")
    old.do("pub jobs", "job\n" * 17)
    for offset in range(1, 18):
        names = [f"out{offset}-{number}" for number in range(16)]
        for name in names:
            assert "ensure_ok" in link.ask("ensure", {"kind": "STREAM", "name": name, **CREATE})
        batch = {"records": {"payload": "result"}}
        commit_job(link, offset, [{"stream": name, "batch": batch} for name in names])
        while "txn_ok" not in (answer := link.receive()):
            assert "error" not in answer, answer
    back_up(old, "jobs")
    said = Site(node, "wide-new").error(f"stream restore {node.dir}/wide-jobs.tar")
    assert "more streams than its file can name" in " ".join(said.split()), said


def test_the_repeats_in_the_file_of_a_target_hide_no_missing_move(node: Node) -> None:
    old = Site(node, "chain")
    old.do("stream ensure results --retention acked")
    old.do("stream ensure archive")
    old.do("group ensure results clerks")
    add_jobs(old, "acked")
    back_up(old, "archive")
    old.do("pipe results -g clerks --to archive --exec cat -n 1")
    back_up(old, "results", "jobs")
    commit(old)
    back_up(old, "jobs")
    said = from_files(old, "archive", "results").error(f"stream restore {node.dir}/chain-jobs.tar")
    assert "offsets 2 to 2 of 'results'" in " ".join(said.split()), said


def test_a_queue_fails_if_its_file_is_from_an_earlier_series_than_the_relay(node: Node) -> None:
    old = Site(node, "series")
    declare(old)
    back_up(old, "work", RELAY)
    with channel_at(old) as channel:
        send(channel, "later", "key", b"due", headers={"x-delay": 1})
        wait_for(lambda: records(old, "work") == 1 and records(old, RELAY) == 0)
    back_up(old, RELAY, "wait")
    said = from_files(old, RELAY, "wait").error(f"stream restore {node.dir}/series-work.tar")
    assert "'work' is from an earlier series" in " ".join(said.split()), said


if __name__ == "__main__":
    main(globals(), *OPTIONS)
