"""At a limit of the server, publishers wait or are told, and work that makes room goes on."""
# mypy: allow-untyped-calls

import json
import os
import re
import shutil
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial
from itertools import cycle

from amqp_health_test import fill, is_refused, main_with_own_mounts, small_node
from amqp_monitor_test import channel_of
from amqp_wire import Wire, message, method
from gateway_node import PATIENCE, Node, run, wait_for
from pika.spec import Basic, Channel, Confirm, Connection, Exchange, Queue, Tx  # type: ignore[import]

BLOCKING = Connection.Blocked, Connection.Unblocked
NOISE_BYTES = 100_000


def declare_delayed(wire: Wire, queue: str) -> None:
    """The exchange `later` leads to the queue."""
    wire.declare(queue)
    kind = {"x-delayed-type": "fanout"}
    wire.call(Exchange.Declare(exchange="later", type="x-delayed-message", arguments=kind))
    wire.call(Queue.Bind(queue=queue, exchange="later"))


def delayed(body: bytes, delay_ms: int) -> bytes:
    return bytes(message("", body, "later", headers={"x-delay": delay_ms}))


def takes(node: Node, stream: str, record: bytes) -> bool:
    command = node.command("pub", stream, "--whole")
    return subprocess.run(command, input=record, capture_output=True, check=False).returncode == 0


def fill_with_jobs(node: Node) -> int:
    """Return how many jobs the queue `jobs` has. Each begins with its number."""
    with Wire(node) as wire:
        wire.declare("jobs")
        wire.declare("results")
    count = 0
    while takes(node, "jobs", b"%8d" % count + os.urandom(4 * NOISE_BYTES)):
        count += 1
    return count


def work_off(node: Node, count: int) -> None:
    """A worker without confirms copies each job to `results`, which a second worker empties."""
    with Wire(node) as worker, Wire(node) as reader:
        worker.call(Basic.Qos(prefetch_count=2))
        worker.consume("jobs")
        reader.consume("results", no_ack=True)
        done: set[int] = set()
        while len(done) < count:
            job = worker.read(Basic.Deliver, skipped=BLOCKING)
            worker.send(message("results", bytes(job.body)), Basic.Ack(job.delivery_tag))
            done.add(int(reader.read(Basic.Deliver).body[:8]))
        assert done == set(range(count))


def test_a_worker_drains_a_full_disk(_: Node) -> None:
    with small_node() as node:
        count = fill_with_jobs(node)
        assert node.metric("journal_full") == 1
        work_off(node, count)
        wait_for(lambda: not is_refused(node, "jobs"))


def test_a_worker_commits_a_large_batch_on_a_full_disk(_: Node) -> None:
    count = 30
    with small_node() as node, Wire(node) as worker:
        worker.declare("jobs", [os.urandom(NOISE_BYTES) for _job in range(count)])
        worker.declare("results")
        node.adminctl("stream", "ensure", "logs")
        fill(node, "logs")
        worker.call(Tx.Select())
        worker.consume("jobs")
        for job in [worker.read(Basic.Deliver) for _job in range(count)]:
            worker.send(message("results", bytes(job.body)), Basic.Ack(job.delivery_tag))
        worker.send(Tx.Commit())
        worker.read(Tx.CommitOk, skipped=BLOCKING)
        assert worker.ready("results") == count


def test_a_worker_drains_three_full_disks(_: Node) -> None:
    with ExitStack() as stack:
        node = stack.enter_context(small_node())
        joining = "--join", node.adminctl("cluster", "token").strip(), "--cluster-port"
        for port in "7580", "7680":
            stack.enter_context(small_node(*joining, port))
        node.adminctl("cluster", "status", "--wait")
        work_off(node, fill_with_jobs(node))
        wait_for(lambda: not is_refused(node, "jobs"))


def test_delayed_messages_drain_a_full_disk_and_can_be_cancelled(_: Node) -> None:
    with small_node() as node, Wire(node) as wire, Wire(node) as reader:
        declare_delayed(wire, "due")
        wire.call(Confirm.Select())
        wire.send(delayed(b"never", 3_600_000))
        wire.read(Basic.Ack)
        name = node.adminctl("timer", "ls", "_amqp.relay").splitlines()[1].split()[0]
        count = 0
        while not node.metric("journal_full"):
            bodies = (b"%8d" % (count + i) + os.urandom(NOISE_BYTES) for i in range(10))
            wire.send(*(delayed(body, 15_000) for body in bodies))
            count += 10
            while isinstance(got := wire.read(), Basic.Ack) and got.delivery_tag <= count:
                pass
        node.adminctl("timer", "cancel", "_amqp.relay", name)
        reader.consume("due", no_ack=True)
        arrived: set[int] = set()
        while not arrived >= set(range(count - 10)):
            arrived.add(int(reader.read(Basic.Deliver).body[:8]))
        assert name not in node.adminctl("timer", "ls", "_amqp.relay")


def set_store(node: Node) -> None:
    (node.dir / "store").mkdir()
    node.adminctl("store", "set", f"dir:{node.dir}/store")
    node.adminctl("store", "ship")


def health(node: Node) -> str:
    command = node.command("cluster", "status")
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def test_delayed_messages_drain_a_small_disk_while_the_store_is_down(_: Node) -> None:
    count = 120
    with small_node() as node, Wire(node) as wire, Wire(node) as reader:
        declare_delayed(wire, "due")
        set_store(node)
        with node.hang("tierd"):
            wire.send(*(delayed(b"%8d" % i + os.urandom(NOISE_BYTES), 8000) for i in range(count)))
            reader.consume("due", no_ack=True)
            arrived: set[int] = set()
            while arrived != set(range(count)):
                arrived.add(int(reader.read(Basic.Deliver).body[:8]))
        assert "database failed" not in (node.dir / "log/logd.log").read_text()


def test_health_names_the_space_that_fired_timers_hold_until_their_upload(_: Node) -> None:
    count = 130  # more than the disk takes without uploads
    with small_node() as node, Wire(node) as wire, Wire(node) as reader:
        declare_delayed(wire, "due")
        set_store(node)
        reader.consume("due", no_ack=True)

        def pass_one_by_one() -> None:
            for number in range(count):
                wire.send(delayed(b"%8d" % number + os.urandom(NOISE_BYTES), 1))
                assert int(reader.read(Basic.Deliver).body[:8]) == number

        with ThreadPoolExecutor() as pool:
            with node.hang("tierd"):
                passing = pool.submit(pass_one_by_one)
                wait_for(lambda: re.search(r"[6-9] MiB .* wait for their upload", health(node)))
            passing.result()
        wait_for(lambda: not node.metric("journal_full"))


def test_a_full_disk_uploads_small_streams(_: Node) -> None:
    with small_node() as node:
        set_store(node)
        for name in (f"s{number}" for number in range(40)):
            node.adminctl("stream", "ensure", name)
            wait_for(partial(takes, node, name, os.urandom(8 * NOISE_BYTES)))
            wait_for(partial(takes, node, name, b"the last record stays on the disk"))


def test_a_full_disk_frees_purged_records_in_files_that_streams_share(_: Node) -> None:
    def resize(size: int) -> None:
        run("mount", "-o", f"remount,size={size}", disk)

    def is_rewritten() -> bool:
        resize(shutil.disk_usage(disk).used + (20 << 20))  # the disk stays full
        return not shared[0].exists()

    # With so many streams, none has enough records for a file of its own.
    names = [f"q{number}" for number in range(32)]
    with small_node() as node, Wire(node) as wire:
        disk = node.dir / "data/logd"
        resize(128 << 20)
        marks: dict[str, bytes] = {}
        for name in names:
            wire.declare(name)
        wire.call(Confirm.Select())
        for name in cycle(names):
            noise = os.urandom(NOISE_BYTES)
            marks.setdefault(name, noise[:16])  # noise is stored uncompressed
            wire.send(message(name, noise))
            wire.read(Basic.Ack)
            if shared := sorted(disk.glob("chunks/*.rgc")):
                break
        content = shared[0].read_bytes()
        inside = [name for name in names if marks[name] in content]
        assert len(inside) >= 4, inside
        for name in inside[: (len(inside) + 3) // 4]:
            node.adminctl("stream", "purge", name, "--yes", name)
        wait_for(is_rewritten)
        assert len(wire.call(Basic.Get(queue=inside[-1])).body) == NOISE_BYTES


def test_a_job_that_is_requeued_for_ever_leaves_the_working_room_to_others(_: Node) -> None:
    with small_node() as node, Wire(node) as wire:
        wire.declare("poison", [bytes(4 * NOISE_BYTES)])
        wire.declare("reports")
        count = fill_with_jobs(node)
        fill(node, "reports")
        wire.call(Confirm.Select())
        wire.consume("poison")
        stored = 0
        while True:
            job = wire.read(Basic.Deliver)
            wire.send(message("reports", os.urandom(NOISE_BYTES)))
            if isinstance(wire.read(), Connection.Blocked):
                break
            stored += 1
            wire.send(Basic.Reject(job.delivery_tag, requeue=True))
        assert stored == 5  # the job's size plus 64 KiB, rounded up
        work_off(node, count)


def test_the_dead_letter_of_the_largest_message_arrives(_: Node) -> None:
    def fill_up(queue: str) -> list[int]:
        """Search for the largest body that the queue takes. Return the sizes that it has got."""
        sizes, low, high = [], 0, 4 << 20
        while high - low > 1:
            size = (low + high) // 2
            wire.send(message(queue, bytes(size)))
            if isinstance(wire.read(), Basic.Ack):
                sizes.append(low := size)
            else:
                high = size
        return sizes

    env = {"RAILGUN_LOGD_JOURNAL_FILE_SIZE": "4M", "RAILGUN_LOGD_LIMITS_BATCH_SIZE": "1M"}
    with Node("--amqp-port", "0", env=env) as node, Wire(node) as wire, Wire(node) as reader:
        wire.call(Confirm.Select())
        for queue in "wide", "narrow":
            route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": f"{queue}.dead"}
            wire.declare(f"{queue}.dead")
            wire.declare(queue, (), **route, **{"x-message-ttl": 1})
            for name in (queue, f"{queue}.dead") if queue == "narrow" else ():
                node.adminctl("stream", "set", name, "--record-max", "1K")
            reader.consume(f"{queue}.dead", no_ack=True)
            sizes = fill_up(queue)
            assert [len(reader.read(Basic.Deliver).body) for _size in sizes] == sizes != []


def test_a_producer_that_holds_a_job_cannot_use_up_the_working_room(_: Node) -> None:
    with small_node() as node, Wire(node) as wire:
        wire.declare("jobs", range(2))
        wire.declare("results")
        node.adminctl("stream", "ensure", "logs")
        fill(node, "logs")
        wire.call(Basic.Get(queue="jobs"))
        wire.call(Confirm.Select())
        stored = 0
        while True:
            wire.send(message("results", os.urandom(NOISE_BYTES)))
            if isinstance(wire.read(), Connection.Blocked):
                break
            stored += 1
        assert stored == 1
        with channel_of(node) as worker:
            assert worker.basic_get("jobs")[2] == b"1"
            worker.basic_publish("", "results", b"done")


def test_a_stop_reports_publishes_that_wait_and_keeps_their_job(_: Node) -> None:
    with Node("--amqp-port", "0") as node:
        with Wire(node) as wire:
            wire.declare("jobs", [7])
            wire.declare("results")
            node.adminctl("stream", "freeze", "results")
            wire.call(Basic.Get(queue="jobs"))
            wire.send(message("results", "done"), Basic.Ack(1))
            wire.send(method(Connection.Close(200, "", 0, 0), 0))
            wait_for(lambda: "the publishes of an AMQP client wait" in node.log())
            down = subprocess.run(node.command("down"), capture_output=True, check=False)
            assert down.returncode != 0 and b"could not store" in down.stderr, down
            assert wire.read(Connection.Close, skipped=BLOCKING).reply_code == 320
            assert 'event="stopped" exit=1' in node.log()
        node.up()
        with Wire(node) as wire:
            wire.consume("jobs")
            assert wire.numbers(1) == [7]
        node.adminctl("down")


def test_a_stop_confirms_nothing_to_publishers_that_wait(_: Node) -> None:
    result = message("results", "done")
    close = method(Connection.Close(200, "", 0, 0), 0)
    with Node("--amqp-port", "0") as node, ExitStack() as stack:
        wires = plain, closing, committing, crossing = [
            stack.enter_context(Wire(node)) for _wire in range(4)
        ]
        plain.declare("results")
        node.adminctl("stream", "freeze", "results")
        committing.call(Tx.Select())
        plain.send(result)
        closing.send(result, Channel.Close(200, "", 0, 0))
        committing.send(result, Tx.Commit())
        crossing.send(result)
        for wire in wires:
            wire.read(Connection.Blocked)
        with subprocess.Popen(node.command("down"), stderr=subprocess.PIPE) as down:
            for wire in wires:
                assert wire.read(Connection.Close).reply_code == 320
            crossing.send(close)
        assert down.returncode != 0
        for wire in wires:
            with suppress(ConnectionResetError):
                while wire.file.peek(1):
                    wire.read(Connection.Close, skipped=BLOCKING)


def test_a_job_whose_result_is_never_stored_reaches_its_delivery_limit(node: Node) -> None:
    limits = {"x-queue-type": "quorum", "x-delivery-limit": 2}
    route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "hopeless.dead"}
    with Wire(node) as wire:
        wire.declare("hopeless.dead")
        wire.declare("hopeless.results")
        wire.declare("hopeless", [7], **limits, **route)
        node.adminctl("stream", "set", "hopeless.results", "--record-max", "1K")
        wire.call(Confirm.Select())
        wire.consume("hopeless")
        wire.consume("hopeless.dead")
        for _attempt in range(3):
            job = wire.read(Basic.Deliver)
            assert job.consumer_tag == "hopeless"
            wire.send(message("hopeless.results", b"x" * 5000), Basic.Ack(job.delivery_tag))
            wire.read(Basic.Nack)
        assert wire.read(Basic.Deliver).consumer_tag == "hopeless.dead"


def test_jobs_return_until_the_client_knows_that_a_channel_drops_its_publishes(node: Node) -> None:
    with Wire(node) as wire:
        wire.declare("orphans", [1, 2, 3])
        for _job in range(3):
            wire.call(Basic.Get(queue="orphans"))
        wire.call(Channel.Open(), 2)
        wire.send(message("key", b"result", "missing", channel=2), Basic.Ack(1))
        assert wire.read(Channel.Close).reply_code == 404
        wire.send(Basic.Ack(2), method(Channel.CloseOk(), 2), Basic.Ack(3))
        wire.call(Channel.Close(200, "", 0, 0))
    with Wire(node) as wire:
        assert wire.ready("orphans") == 2
        wire.consume("orphans")
        assert sorted(wire.numbers(2)) == [1, 2]


def test_a_publish_that_fails_closes_its_connection_and_gives_its_job_back(node: Node) -> None:
    with Wire(node) as wire:
        wire.declare("work", [7])
        wire.declare("narrow")
        node.adminctl("stream", "set", "narrow", "--record-max", "1K")
        wire.call(Basic.Get(queue="work"))
        wire.call(Channel.Open(), 2)
        result = message("narrow", b"x" * 5000, channel=2)
        wire.send(result, Basic.Ack(1), method(Connection.Close(200, "", 0, 0), 0))
        close = wire.read(Connection.Close)
        assert (close.reply_code, "TOO_LARGE" in close.reply_text) == (506, True), close
    assert node.metric("amqp_dropped_total", "frontd-15") == 1
    with Wire(node) as wire:
        wire.call(Confirm.Select())
        wire.consume("work")
        assert wire.numbers(1) == [7]
        wire.send(message("narrow", b"x" * 5000), Basic.Ack(1))
        wire.read(Basic.Nack)
        assert wire.numbers(1) == [7]


def test_delayed_messages_wait_for_memory(_: Node) -> None:
    count = 15_000
    with Node("--amqp-port", "0", env={"RAILGUN_LOGD_MEMORY_KEYS": "1M"}) as node:
        with Wire(node) as wire, Wire(node) as reader:
            declare_delayed(wire, "due")
            wire.send(*(delayed(b"%d" % number, 8000) for number in range(count)))
            reader.consume("due", no_ack=True)
            assert sorted(reader.numbers(count)) == list(range(count))


def test_a_worker_drains_a_namespace_at_its_quota(_: Node) -> None:
    with Node("--amqp-port", "0") as node:
        with Wire(node) as wire:
            wire.declare("jobs", [b"%8d" % number + bytes(NOISE_BYTES) for number in range(40)])
            wire.declare("results")
        node.adminctl("stream", "ensure", "probe")
        node.adminctl("quota", "set", "default", "--bytes", "1M")
        probe = node.command("pub", "probe", "pear")
        wait_for(lambda: b"QUOTA" in subprocess.run(probe, capture_output=True, check=False).stderr)
        work_off(node, 40)


def test_a_transaction_moves_jobs_on_a_full_disk(_: Node) -> None:
    with small_node() as node:
        node.adminctl("stream", "ensure", "in", "--retention", "acked")
        node.adminctl("group", "ensure", "in", "stage")
        node.adminctl("stream", "ensure", "out")
        node.adminctl("stream", "ensure", "logs")
        node.adminctl("pub", "in", "pear")
        fill(node, "logs")
        node.adminctl("pipe", "in", "-g", "stage", "--count", "1", "--exec", "cat", "--to", "out")
        assert node.adminctl("read", "out").split() == ["pear"]


def test_a_jetstream_ack_does_not_pass_a_publish_without_a_reply(node: Node) -> None:
    def send(subject: str, reply: str, payload: str) -> bytes:
        return f"PUB {subject} {reply} {len(payload)}\r\n{payload}\r\n".encode()

    def receive() -> tuple[str, bytes]:
        """Return the reply subject and the payload of the next message."""
        while not (line := file.readline().decode()).startswith("MSG"):
            assert line
            errors.extend([line] if line.startswith("-ERR") else [])
        return line.split()[-2], file.read(int(line.split()[-1]) + 2)[:-2]

    def ask(subject: str, request: object) -> dict[str, int]:
        link.sendall(send(f"$JS.API.{subject}", "inbox", json.dumps(request)))
        return dict(json.loads(receive()[1]))

    def unacknowledged() -> int:
        return ask("CONSUMER.INFO.tasks.workers", {})["num_ack_pending"]

    errors: list[str] = []
    host, _, port = node.address("nats").rpartition(":")
    with socket.create_connection((host, int(port)), PATIENCE) as link, link.makefile("rb") as file:
        link.sendall(b'CONNECT {"verbose":false}\r\nSUB inbox 1\r\n')
        for name in "tasks", "done":
            ask(f"STREAM.CREATE.{name}", {"name": name, "subjects": [name]})
        config = {"durable_name": "workers", "ack_policy": "explicit", "ack_wait": 600 * 10**9}
        ask("CONSUMER.CREATE.tasks.workers", {"stream_name": "tasks", "config": config})
        link.sendall(send("tasks", "", "job") + send("$JS.API.CONSUMER.MSG.NEXT.tasks.workers", "inbox", "1"))
        work = send("done", "", "result") + send(receive()[0], "", "+ACK")
        node.adminctl("stream", "freeze", "done")
        link.sendall(work)
        wait_for(lambda: unacknowledged() == 1 and errors)
        assert unacknowledged() == 1
        node.adminctl("stream", "freeze", "done", "--undo")
        link.sendall(work)
        wait_for(lambda: unacknowledged() == 0)
        assert node.adminctl("read", "done").split()[-1:] == ["result"]


if __name__ == "__main__":
    main_with_own_mounts(globals(), "--amqp-port", "0", "--nats-port", "0")
