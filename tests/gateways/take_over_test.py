"""`store take-over` hides nothing, and copies keep what protects their records and producers."""

import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from subprocess import PIPE
from tempfile import TemporaryDirectory
from typing import Any

import confluent_kafka  # type: ignore[import]
import pika  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, wait_for
from mirror_sites import Site


def attempt(node: Node, words: str) -> "subprocess.CompletedProcess[str]":
    command = node.command(*words.split())
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=300)


def do(node: Node, *commands: str) -> str:
    """Return the words that the last command has printed."""
    return [" ".join(node.adminctl(*each.split()).split()) for each in commands][-1]


def new_node() -> Node:
    return Node("--kafka-port", "0", "--amqp-port", "0", env={"RAILGUN_RAFTD_STORE_MAX_LAG": "15s"})


@contextmanager
def with_store() -> Iterator[tuple[Node, Path]]:
    with TemporaryDirectory() as folder, new_node() as node:
        store = Path(folder) / "store"
        store.mkdir()
        do(node, f"store set dir:{store}")
        store.with_name("key").touch(0o600)
        store.with_name("key").write_text(node.adminctl("store", "key"))
        yield node, store


@contextmanager
def restored(store: Path) -> Iterator[Node]:
    with new_node() as node:
        do(node, f"restore --from dir:{store} --key {store.with_name('key')}")
        yield node


def copy_disk(node: Node) -> None:
    node.adminctl("down")
    shutil.copytree(node.dir / "data", node.dir / "old")
    node.up()


def copy_running_disk(node: Node) -> None:
    """A thread may still rename a temporary file after the signal was sent."""
    node.signal_all(signal.SIGSTOP)
    shutil.copytree(node.dir / "data", node.dir / "old", ignore=shutil.ignore_patterns("*.tmp"))
    node.signal_all(signal.SIGCONT)


def put_disk_back(node: Node) -> None:
    node.adminctl("down")
    shutil.rmtree(node.dir / "data")
    (node.dir / "old").rename(node.dir / "data")


def fill(node: Node) -> None:
    do(node, "stream ensure s --timers", "stream ensure quiet", "group ensure quiet g")
    do(node, "stream ensure topic --partitions 2", "pub topic t0 --partition 0")
    do(node, "stream ensure jobs --retention acked", "group ensure jobs g", "pub jobs j1")
    do(node, "pub s 1", "pub quiet a", "pub quiet b", "store ship")


def go_on(node: Node) -> None:
    do(node, "pub s 2", "pub s later --timer wake --after 30d", "consume quiet -g g -n 1")
    do(node, "stream set topic --partitions 3", "pub topic t2 --partition 2")
    do(node, "pub jobs j2", "pub jobs j3", "consume jobs -g g -n 2")
    do(node, "-N other stream ensure new", "-N other pub new n", "store ship")


def check_all_taken(node: Node) -> None:
    assert do(node, "read s") == "1 2"
    assert "wake" in do(node, "timer ls s")
    assert do(node, "read topic --partition 0") == "t0"
    assert do(node, "read topic --partition 2") == "t2"
    assert do(node, "-N other read new") == "n"
    assert do(node, "consume quiet -g g -n 1") == "b"
    assert do(node, "consume jobs -g g -n 1") == "j3"


def test_a_drill_takes_all_that_came_later_and_fences_the_running_owner(_: Node) -> None:
    with with_store() as (real, store):
        do(real, "user add gone --role read", "user add stays --role read")
        fill(real)
        with restored(store) as drill:
            do(real, "user delete gone --yes gone", "user add late --role read")
            go_on(real)
            do(drill, "store take-over --yes")
            do(real, "pub s never")
            assert attempt(real, "store ship").returncode == 5
            users = do(drill, "user ls").split()
            assert [each in users for each in ("gone", "stays", "late")] == [False, True, True]
            do(drill, "store ship")
            check_all_taken(drill)
        with restored(store) as third:
            assert do(third, "read s") == "1 2"


def test_a_snapshot_takes_all_that_came_later_although_it_is_interrupted(_: Node) -> None:
    with with_store() as (node, _store):
        fill(node)
        copy_disk(node)
        go_on(node)
        put_disk_back(node)
        node.up()
        command = node.command("store", "take-over", "--yes")
        for note in "is replaced", "is restored":
            with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as running:
                assert running.stderr and any(note in line for line in running.stderr)
                running.kill()
        do(node, "store take-over --yes", "store ship")
        check_all_taken(node)


def test_diverged_streams_are_refused_and_only_they_are_given_up(_: Node) -> None:
    with with_store() as (real, store):
        for name in "both", "behind", "ahead":
            do(real, f"stream ensure {name}", f"pub {name} 1")
        do(real, "store ship")
        with restored(store) as drill:
            do(real, "pub both real", "pub behind 2", "store ship")
            do(drill, "pub both drill", "pub ahead 2")
            refused = attempt(drill, "store take-over --yes")
            assert refused.returncode == 4 and "'both'" in refused.stderr, refused.stderr
            assert "'behind'" not in refused.stderr and "'ahead'" not in refused.stderr
            do(real, "pub behind 3", "store ship")  # it still has the store
            do(drill, "store take-over --yes --accept-loss")
            records = [do(drill, f"read {name}") for name in ("both", "behind", "ahead")]
            assert records == ["1 drill", "1 2 3", "1 2"]


def channel_of(node: Node) -> Any:
    channel = pika.BlockingConnection(pika.URLParameters(node.amqp_url())).channel()
    channel.confirm_delivery()
    return channel


def test_queues_get_their_later_messages_and_acknowledgements(_: Node) -> None:
    with with_store() as (real, store):
        channel = channel_of(real)
        channel.exchange_declare("shop", durable=True)
        for queue in "grows", "shrinks", "empty":
            channel.queue_declare(queue, durable=True)
            channel.queue_bind(queue, "shop")
        dead_letters = {"x-dead-letter-exchange": "shop", "x-dead-letter-routing-key": "grows"}
        channel.queue_declare("fails", durable=True, arguments=dead_letters)
        for queue, body in ("grows", "1"), ("shrinks", "1"), ("shrinks", "2"):
            channel.basic_publish("shop", queue, body)
        do(real, "store ship")
        with restored(store) as drill:
            channel.basic_publish("shop", "empty", "2")
            channel.basic_publish("", "fails", "2")
            channel.basic_reject(channel.basic_get("fails")[0].delivery_tag, requeue=False)
            wait_for(lambda: channel.queue_declare("grows", passive=True).method.message_count == 2)
            channel.basic_ack(channel.basic_get("shrinks")[0].delivery_tag)
            channel.connection.close()
            do(real, "store ship", "down")
            do(drill, "store take-over --yes")
            channel = channel_of(drill)
            for queue, wanted in ("grows", b"123"), ("shrinks", b"23"), ("empty", b"23"):
                channel.basic_publish("shop", queue, "3")
                got = [channel.basic_get(queue, auto_ack=True)[2] or b"" for _each in range(4)]
                assert b"".join(dict.fromkeys(got)) == wanted, (queue, got)  # a move may repeat


def is_on_hold(node: Node) -> bool:
    return "on_hold" in attempt(node, "cluster status -o json").stdout


def test_later_bindings_exchanges_and_quotas_are_taken(_: Node) -> None:
    with with_store() as (real, store):
        channel = channel_of(real)
        for name in "front", "back":
            channel.exchange_declare(name, durable=True)
        channel.queue_declare("jobs", durable=True)
        channel.queue_bind("jobs", "back", "old")
        do(real, "quota set default --streams 50", "store ship")
        with restored(store) as drill:
            channel.exchange_declare("later", durable=True)
            channel.exchange_bind("back", "front", "old")
            channel.queue_bind("jobs", "later", "new")
            channel.connection.close()
            do(real, "quota set default --streams 77", "cluster set leaves=8", "store ship", "down")
            do(drill, "store take-over --yes")
            channel = channel_of(drill)
            for exchange, key in ("back", "old"), ("front", "old"), ("later", "new"):
                channel.basic_publish(exchange, key, exchange, mandatory=True)
                assert channel.basic_get("jobs", auto_ack=True)[2] == exchange.encode()
            assert "77" in do(drill, "quota ls")
            assert "leaves 8" in do(drill, "cluster set")


def test_a_snapshot_of_a_running_node_goes_on_hold_but_a_crash_does_not(_: Node) -> None:
    with with_store() as (node, _store):
        do(node, "user add gone --role read")
        fill(node)
        node.signal_all(signal.SIGKILL)
        node.up()
        do(node, "store ship")
        assert not is_on_hold(node)
        copy_running_disk(node)
        do(node, "user delete gone --yes gone")
        go_on(node)
        put_disk_back(node)
        node.up()
        wait_for(lambda: is_on_hold(node))
        assert attempt(node, "store ship").returncode == 5
        assert attempt(node, "stream repair --all --accept-loss").returncode == 0
        assert is_on_hold(node)
        do(node, "store take-over --yes", "store ship")
        assert "gone" not in do(node, "user ls").split()
        check_all_taken(node)


def test_a_marked_snapshot_gets_no_second_hold_after_a_crash(_: Node) -> None:
    with with_store() as (node, _store):
        do(node, "stream ensure s", "pub s 1", "store ship")
        copy_running_disk(node)
        do(node, "stream ensure new", "pub s 2", "store ship", "store ship")
        put_disk_back(node)
        do(node, f"node restored {node.dir}")
        (node.dir / "data/raftd/store-count.tmp").mkdir()  # no count can be saved
        node.up()
        wait_for(lambda: attempt(node, "stream repair s").returncode == 4)
        do(node, "stream repair --all --accept-loss")
        node.signal_all(signal.SIGKILL)
        (node.dir / "data/raftd/store-count.tmp").rmdir()
        node.up()
        do(node, "pub s 3", "store ship")
        assert not is_on_hold(node)
        assert do(node, "read s") == "1 2 3"


def test_a_take_over_takes_what_a_running_owner_uploads_after_the_fence(_: Node) -> None:
    with with_store() as (real, store):
        do(real, "stream ensure s", "pub s 1", "store ship")
        with restored(store) as drill:
            late = store.with_name("late")
            real.signal_all(signal.SIGSTOP)
            shutil.copytree(store, store.with_name("early"))
            real.signal_all(signal.SIGCONT)
            do(real, "pub s 2", "store ship", "down")
            store.rename(late)
            store.with_name("early").rename(store)
            (late / "owner").unlink()
            command = drill.command("store", "take-over", "--yes")
            with subprocess.Popen(command, stdout=PIPE, stderr=PIPE, text=True) as running:
                assert running.stderr and any("last uploads" in line for line in running.stderr)
                running.send_signal(signal.SIGSTOP)
                shutil.copytree(late, store, dirs_exist_ok=True)
                running.send_signal(signal.SIGCONT)
                said = running.stderr.read()
            assert running.returncode == 0, said
            assert do(drill, "read s") == "1 2"


def test_an_old_copy_takes_a_single_change_of_its_users(_: Node) -> None:
    with with_store() as (node, _store):
        do(node, "stream ensure s", "user add gone --role read", "store ship")
        copy_disk(node)
        do(node, "user delete gone --yes gone", "store ship")
        put_disk_back(node)
        node.up()
        wait_for(lambda: is_on_hold(node))
        do(node, "store take-over --yes")
        assert "gone" not in do(node, "user ls").split()


def test_a_user_that_is_deleted_after_a_repair_stays_deleted(_: Node) -> None:
    with with_store() as (node, _store):
        do(node, "stream ensure s", "pub s 1", "user add ann --role read", "store ship")
        copy_disk(node)
        do(node, *(f"quota set default --streams {most}" for most in range(10, 40)), "store ship")
        put_disk_back(node)
        do(node, f"node restored {node.dir}")
        node.up()
        wait_for(lambda: attempt(node, "stream repair s").returncode == 4)
        repaired = attempt(node, "stream repair --all --accept-loss")
        assert repaired.returncode == 0 and "the hold has ended" in repaired.stderr
        do(node, "user delete ann --yes ann", "cluster resume", "store take-over --yes")
        assert "ann" not in do(node, "user ls").split()


def test_a_replaced_stream_keeps_its_position_after_old_dead_letters(_: Node) -> None:
    with with_store() as (real, store):
        do(real, "stream ensure s", "group ensure s g --dlq dead --dlq-max-failed 1")
        do(real, "pub s bad", "pub s 1", "pub s 2")
        real.adminctl("consume", "s", "-g", "g", "-n", "2", "--exec", "grep -qv bad")
        wait_for(lambda: do(real, "read dead") == "bad")
        do(real, "store ship")
        with restored(store) as drill:
            do(real, "pub s 3", "store ship", "down")
            do(drill, "store take-over --yes")
            assert do(drill, "consume s -g g -n 1") == "3"


def test_a_cluster_is_on_hold_while_its_streams_are_replaced(_: Node) -> None:
    with with_store() as (real, store):
        do(real, "stream ensure s", "pub s 1")
        do(real, "quota set default --streams 1 --bytes 1k", "store ship")
        with restored(store) as drill:
            do(drill, "cluster resume")
            do(real, "pub s 2", "store ship", "down")
            command = drill.command("store", "take-over", "--yes")
            with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as running:
                assert running.stderr and any("is replaced" in line for line in running.stderr)
                running.kill()
            assert is_on_hold(drill)
            do(drill, "store take-over --yes")
            assert do(drill, "read s") == "1 2" and not is_on_hold(drill)


def test_ship_fills_an_emptied_store_again(_: Node) -> None:
    with with_store() as (node, store):
        do(node, "stream ensure s", "pub s 1", "user add ann --role read", "store ship")
        for folder in filter(Path.is_dir, list(store.iterdir())):
            shutil.rmtree(folder)
        (store / "owner").unlink()
        do(node, "store ship", "down")
        with restored(store) as again:
            assert do(again, "read s") == "1" and "ann" in do(again, "user ls")


def test_an_idempotent_producer_goes_on_after_a_repair_has_lost_its_batches(_: Node) -> None:
    with new_node() as node:
        do(node, "stream ensure s")
        address = node.address("kafka")
        node.options = ("--kafka-port", address.rpartition(":")[2])  # also after a restart
        producer = confluent_kafka.Producer(
            {"bootstrap.servers": address, "enable.idempotence": True, "log_level": 0}
        )
        errors: list[object] = []

        def send(value: str) -> None:
            producer.produce("s", value, on_delivery=lambda error, _: errors.append(error))
            assert producer.flush(PATIENCE) == 0

        send("kept")
        copy_disk(node)
        send("lost")
        put_disk_back(node)
        do(node, f"node restored {node.dir}")
        node.up()
        wait_for(lambda: attempt(node, "stream repair s").returncode == 4)
        do(node, "stream repair --all --accept-loss")
        attempt(node, "cluster resume")
        send("next")
        send("last")
        assert errors == [None] * 4
        assert do(node, "read s") == "kept next last"


def is_denied(node: Node, stream: str, namespace: str = "default") -> bool:
    code = attempt(node, f"-N {namespace} auth can-i sub stream:{stream} --user cy").returncode
    assert code in (0, 6)
    return code == 6


def add_denied_user(node: Node, namespace: str = "default") -> None:
    rule = "--rule=deny sub stream:secret.*"
    node.adminctl("-N", namespace, "user", "add", "cy", "--role=read", rule, "--force")


def test_backups_and_restores_keep_dead_letters_and_renamed_streams_denied(_: Node) -> None:
    with with_store() as (node, store), new_node() as other:
        add_denied_user(node)
        add_denied_user(other)
        for name in "abc":
            do(node, f"stream ensure secret.{name}")
            do(node, f"group ensure secret.{name} g --dlq dead-{name}")
        do(node, "group delete secret.a g --yes g", "stream delete secret.b --yes secret.b")
        do(node, "stream delete secret.a --yes secret.a", "stream undelete secret.a --as renamed")
        do(node, "stream ensure open", "store ship")
        names = "dead-a", "dead-b", "dead-c", "renamed"
        for name in *names, "secret.c", "open":
            do(node, f"stream backup {name} {node.dir}/{name}.tar")
        for name in *names, "open":
            do(other, f"stream restore {node.dir}/{name}.tar")
        with restored(store) as again:
            for copy in other, again:
                assert [is_denied(copy, name) for name in (*names, "open")] == [True] * 4 + [False]
        do(other, f"stream restore {node.dir}/secret.c.tar --as plain")
        assert is_denied(other, "plain")


def test_a_mirror_keeps_dead_letters_denied(_: Node) -> None:
    with Node("--listen", "127.0.0.1") as source, Node("--listen", "127.0.0.1") as target:
        east, west = Site(source, "shop"), Site(target, "shop")
        add_denied_user(target, "shop")
        for name in "secret.a", "open", "later":
            east.do(f"stream ensure {name}")
        east.do("group ensure secret.a g --dlq dead")
        matchers = "--streams dead,open,later"
        west.do(f"mirror ensure m --from {east.url} {matchers} --secret-file -", east.secret)
        west.do("mirror verify m")
        assert [is_denied(target, name, "shop") for name in ("dead", "open")] == [True, False]
        east.do("group ensure secret.a h --dlq later")
        east.do("pub later 1")
        wait_for(lambda: is_denied(target, "later", "shop"))


if __name__ == "__main__":
    main(globals())
