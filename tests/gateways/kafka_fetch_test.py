"""What fetches and reads cost with many partitions and many consumers."""

import http.client
import os
import re
import signal
import struct
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from gateway_node import HERE, PATIENCE, Node, Skipped, build_dir, main, wait_for
from kafka.protocol import admin, fetch, produce  # type: ignore[import]
from kafka_wire_test import Client, batch, values

MIB = 1 << 20


def metric(node: Node, daemon: str, name: str, instance: int = 0) -> int:
    address = (node.dir / f"run/{daemon}-{instance}.http").read_text().strip()
    with urllib.request.urlopen(f"http://{address}/metrics", timeout=PATIENCE) as answer:
        return int(re.findall(rf"^railgun_{name} (\d+)", answer.read().decode(), re.M)[0])


def of_process(node: Node, daemon: str, file: str, name: str) -> int:
    text = Path(f"/proc/{node.pid(daemon)}/{file}").read_text()
    return int(re.findall(rf"{name}:\s*(\d+)", text)[0])


def store(client: Client, topic: str, partition: int, records: bytes) -> None:
    client.send(produce.ProduceRequest[7](None, -1, 1000, [(topic, [(partition, records)])]))
    assert client.receive().topics[0][1][0][1] == 0


def create(node: Node, topic: str, partitions: int, *batches: bytes) -> Client:
    """Make a topic with these batches in each partition."""
    client = Client(node)
    client.send(admin.CreateTopicsRequest[0]([(topic, partitions, 1, [], [])], 60_000))
    assert client.receive().topic_errors == [(topic, 0)]
    for records in batches:
        for partition in range(partitions):
            store(client, topic, partition, records)
    return client


def ask(client: Client, topic: str, offsets: list[int], wait_ms: int = 0, most: int = MIB,
        total: int = 50 * MIB, least: int = 1) -> None:
    wanted = [(partition, offset, most) for partition, offset in enumerate(offsets)]
    client.send(fetch.FetchRequest[4](-1, wait_ms, least, total, 0, [(topic, wanted)]))


def advance(client: Client, offsets: list[int]) -> list[int]:
    """Take a reply, and count its records in `offsets`. Return the ends of the partitions."""
    found = client.receive().topics[0][1]
    for partition, error, *_, records in found:
        assert error == 0, error
        if records:
            assert int.from_bytes(records[:8], "big") == offsets[partition]
            offsets[partition] += int.from_bytes(records[57:61], "big")
    return [each[2] for each in found]


def test_idle_partitions_need_no_reads_and_wake_their_consumer(node: Node) -> None:
    producer, client, offsets = create(node, "idle", 300), Client(node), [0] * 300
    for _ in range(4):
        ask(client, "idle", offsets, 150)
        advance(client, offsets)
    assert metric(node, "logd", "reads_total") == 300
    for partition in 7, 299, 7:
        ask(client, "idle", offsets, 60_000)
        store(producer, "idle", partition, batch(b"x"))
        assert advance(client, offsets) == offsets
    assert (offsets[7], offsets[299], metric(node, "logd", "reads_total")) == (2, 1, 303)

    pid = node.pid("logd")
    node.kill("logd")
    wait_for(lambda: node.pid("logd") != pid)
    node.adminctl("pub", "idle", "after a restart")
    ask(client, "idle", offsets)
    assert advance(client, offsets)[0] == offsets[0] == 1

    ask(client, "idle", offsets, 60_000)
    producer.send(admin.DeleteTopicsRequest[0](["idle"], 60_000)).receive()
    assert any(each[1] != 0 for each in client.receive().topics[0][1])


def test_a_fetch_waits_for_its_minimum_from_all_partitions(node: Node) -> None:
    records = batch(b"x" * 1000)
    producer, client, offsets = create(node, "least", 3, records), Client(node), [0] * 3
    for added in [0, 2, 0], [1] * 6:
        ask(client, "least", offsets, 60_000, least=6000)
        for partition in added:
            store(producer, "least", partition, records)
        assert advance(client, offsets) == offsets
    assert offsets == [3, 7, 2]

    offsets = [1, 7, 0]  # when its time is over, it brings what there is
    ask(client, "least", offsets, 200, least=MIB)
    assert advance(client, offsets) == offsets == [3, 7, 2]

    ask(client, "least", [0, 0, 0], 60_000, least=MIB)
    producer.send(admin.DeleteTopicsRequest[0](["least"], 60_000)).receive()
    assert any(each[1] != 0 for each in client.receive().topics[0][1])


def test_logd_reads_what_is_fetched_and_all_partitions_get_a_turn(node: Node) -> None:
    records = batch(*[b"x" * 10_000] * 50)
    client = create(node, "old", 40, records, records)
    for most in 505_000, 64 << 10:  # one batch, and a part of one
        offsets = [0] * 40
        before = metric(node, "logd", "read_cold_total")
        while min(offsets) < 100:
            ask(client, "old", offsets, most=most)
            assert advance(client, offsets) == [100] * 40
            assert max(offsets) - min(offsets) <= 50
        again = 2 * metric(node, "frontd", "kafka_pages_read_in_vain_total", 15)  # after a pause
        assert 70 <= metric(node, "logd", "read_cold_total") - before <= 90 + again  # of 80 batches


def test_a_quiet_partition_gets_its_turn_in_the_order_of_java(node: Node) -> None:
    """Java moves each partition that had records to the end of its list."""
    client, order, large = create(node, "java", 13), list(range(13)), batch(b"x" * 900_000)
    for partition in order[1:]:
        store(client, "java", partition, large)
    for i in range(6):
        if i == 3:
            store(client, "java", 0, batch(b"urgent"))
        wanted = [(partition, 0, MIB) for partition in order]
        client.send(fetch.FetchRequest[4](-1, 500, 1, 50 * MIB, 0, [("java", wanted)]))
        served = [each[0] for each in client.receive().topics[0][1] if each[-1]]
        order = [each for each in order if each not in served] + served
    assert order[0] != 0


def test_the_clients_own_limit_is_filled_in_its_order(node: Node) -> None:
    large = batch(b"x" * 600_000)
    client, offsets = create(node, "order", 2, large), [1, 0]
    for partition, expected in (1, [1, 1]), (0, [2, 1]):
        store(client, "order", partition, large)
        ask(client, "order", offsets, total=MIB)
        advance(client, offsets)
        assert offsets == expected

    client, offsets = create(node, "trickle", 2), [0, 0]
    for _ in range(40):
        store(client, "trickle", 1, batch(*[b"x" * 10_000] * 10))
    for _ in range(6):
        store(client, "trickle", 0, batch(b"x"))
        before = offsets[1]
        ask(client, "trickle", offsets, total=MIB)
        advance(client, offsets)
        assert offsets[1] > before or before == 400


def test_a_full_reply_still_has_errors_and_new_ends(node: Node) -> None:
    def last_partition(offset: int) -> tuple[int, int]:
        ask(client, "full", [0, 0, offset], total=MIB)
        _, error, end, *_ = client.receive().topics[0][1][2]
        return error, end

    client = create(node, "full", 3, batch(b"x" * 900_000))
    assert last_partition(0) == (0, 1)
    store(client, "full", 2, batch(b"x"))
    wait_for(lambda: last_partition(0) == (0, 2))
    assert last_partition(99) == (1, -1)


def test_a_page_that_was_read_ahead_has_nothing_that_is_gone(node: Node) -> None:
    def page(client: Client, offset: int, most: int = 110_000) -> tuple[int, int, list[int]]:
        ask(client, "ahead", [offset], most=most)
        _, error, end, *_, records = client.receive().topics[0][1][0]
        return error, end, [value[0] for value in values(records)]

    def reading_ahead() -> Client:
        """Return a client whose next page begins at offset 6. A slow attempt is repeated."""
        def attempt() -> bool:
            clients.append(Client(node))
            before = metric(node, "frontd", "kafka_pages_read_ahead_total", 15)
            assert [page(clients[-1], at)[2] for at in (0, 2, 4)] == [[0, 1], [2, 3], [4, 5]]
            return metric(node, "frontd", "kafka_pages_read_ahead_total", 15) > before

        clients: list[Client] = []
        wait_for(attempt)
        return clients[-1]

    producer = create(node, "ahead", 1, *[batch(bytes([i]) * 50_000) for i in range(10)])
    assert page(reading_ahead(), 1) == (0, 10, [1, 2])
    assert page(reading_ahead(), 6, most=1) == (0, 10, [6])
    client = reading_ahead()
    store(producer, "ahead", 0, batch(b"x" * 50_000))
    assert page(client, 6) == (0, 11, [6, 7])
    client = reading_ahead()
    node.adminctl("stream", "remove", "ahead", "--offsets", "8", "--yes", "ahead")
    assert page(client, 6)[2] in ([6], [6, 8])
    client = reading_ahead()
    node.adminctl("stream", "purge", "ahead", "--before", "8", "--yes", "ahead")
    assert page(client, 6) == (1, -1, [])


def test_a_session_lists_only_what_has_changed(node: Node) -> None:
    producer, client, session = create(node, "wide", 70), Client(node), 0

    def changes(epoch: int, offsets: dict[int, int], *forgotten: int, wait_ms: int = 0) -> object:
        """Return the error, or the error, the end and the values of each partition."""
        nonlocal session
        topics = [("wide", [(index, at, -1, MIB) for index, at in offsets.items()])]
        request = fetch.FetchRequest[7](-1, wait_ms, 1, 1, 0, session, epoch, topics, [])
        gone = struct.pack(f">ih4si{len(forgotten)}i", 1, 4, b"wide", len(forgotten), *forgotten)
        client.send_bytes(1, 7, request.encode()[:-4] + gone)
        reply = request.RESPONSE_TYPE.decode(client.receive_bytes())
        session = reply.session_id or session
        found = [each for _, partitions in reply.topics for each in partitions]
        return reply.error_code or {each[0]: (*each[1:3], *values(each[-1])) for each in found}

    assert changes(0, dict.fromkeys(range(69), 0)) == dict.fromkeys(range(69), (0, 0))
    assert changes(1, {}) == {}
    store(producer, "wide", 5, batch(b"a"))
    assert changes(2, {}, wait_ms=60_000) == changes(3, {}) == {5: (0, 1, b"a")}
    assert changes(3, {}) == 71
    store(producer, "wide", 69, batch(b"b"))
    assert changes(4, {69: 0}) == {69: (0, 1, b"b")}  # only one fits, so they take turns
    assert changes(5, {}) == {5: (0, 1, b"a")}
    assert changes(6, {69: 9}, 5, 99) == changes(7, {}) == {69: (1, -1)}
    assert changes(8, {69: 1}) == {69: (0, 1)}
    assert changes(9, {}, *range(70)) == {}
    assert changes(-1, {}, wait_ms=600_000) == {}
    assert changes(10, {}) == 70


def test_a_gateway_that_stops_answers_a_waiting_fetch(_: Node) -> None:
    with Node("--kafka-port", "0") as node:
        client = create(node, "t", 1)
        ask(client, "t", [0], 60_000)
        wait_for(lambda: metric(node, "logd", "reads_total"))
        node.kill("frontd-15", signal.SIGTERM)
        assert advance(client, [0]) == [0]


@contextmanager
def limit_of_unit(node: Node) -> Iterator[None]:
    """Check logd's peak memory against its unit. Enforce that with a cgroup, if one can be made."""
    if build_dir().name in ("asan", "tsan"):
        raise Skipped("sanitizers need much memory")
    unit = (HERE / "../../systemd/railgun-logd@.service").read_text()
    limit = int(re.findall(r"MemoryMax=(\d+)M", unit)[0]) * MIB
    pid, root = node.pid("logd"), Path("/sys/fs/cgroup/memory")
    paths = re.findall(r":memory:/(.*)", Path("/proc/self/cgroup").read_text())
    group = root / "".join(paths) / f"railgun-{pid}"
    if os.access(group.parent, os.W_OK):
        group.mkdir()
        (group / "memory.limit_in_bytes").write_text(str(limit))
        (group / "cgroup.procs").write_text(str(pid))
    try:
        yield
        assert node.pid("logd") == pid
        assert of_process(node, "logd", "status", "VmHWM") << 10 < limit // 4
    finally:
        if group.exists():
            for each in (group / "cgroup.procs").read_text().split():
                (group.parent / "cgroup.procs").write_text(each)
            group.rmdir()


def test_many_consumers_take_turns(node: Node) -> None:
    def first_fetch(client: Client) -> int:
        offsets = [0] * 20
        ask(client, "images", offsets)
        advance(client, offsets)
        return sum(offsets)

    with limit_of_unit(node), ThreadPoolExecutor(150) as pool:
        create(node, "images", 20, batch(b"x" * 900_000))
        assert all(pool.map(first_fetch, [Client(node) for _ in range(150)]))
        assert of_process(node, "frontd-15", "status", "VmHWM") << 10 < 400 * MIB


def test_a_large_record_reaches_many_consumers_that_expect_a_small_one(node: Node) -> None:
    def receive(client: Client) -> list[int]:
        offsets = [1]
        advance(client, offsets)
        return offsets

    with limit_of_unit(node):
        producer = create(node, "burst", 1, batch(b"x"))
        clients = [Client(node) for _ in range(900)]
        for client in clients:
            ask(client, "burst", [0])
            advance(client, [0])
            ask(client, "burst", [1], 60_000)
        store(producer, "burst", 0, batch(b"x" * 900_000))
        with ThreadPoolExecutor(8) as pool:
            assert all(offsets == [2] for offsets in pool.map(receive, clients))
        peak = of_process(node, "frontd-15", "status", "VmHWM") << 10
        assert peak < 400 * MIB, peak


def test_pages_for_a_hung_frontd_are_limited_and_stop_nobody_else(node: Node) -> None:
    with limit_of_unit(node):
        client = create(node, "pages", 1, *[batch(b"x" * 900_000)] * 20)
        port = int((node.dir / "run/frontd-0.port").read_text())
        readers = [http.client.HTTPConnection("127.0.0.1", port, PATIENCE) for _ in range(200)]
        sent = metric(node, "frontd", "bus_requests_total")
        reads = metric(node, "logd", "reads_total")
        node.kill("logd", signal.SIGSTOP)
        for i, reader in enumerate(readers):
            reader.request("GET", f"/v1/streams/pages/records?from={i % 20 + 1}&limit=1")
        wait_for(lambda: metric(node, "frontd", "bus_requests_total") >= sent + len(readers))
        node.adminctl("user", "ls")  # frontd's I/O thread sends this after the queued reads
        node.kill("frontd", signal.SIGSTOP)
        node.kill("logd", signal.SIGCONT)
        try:
            wait_for(lambda: metric(node, "logd", "reads_total") >= reads + len(readers) // 2)
            assert len(client.ask_records(0, pages=0).records()[0][2]) == 1
        finally:
            node.kill("frontd", signal.SIGCONT)
        assert all(len(reader.getresponse().read()) > 900_000 for reader in readers)


if __name__ == "__main__":
    os.environ.update(RAILGUN_LOGD_MEMORY_TAIL="1M", RAILGUN_LOGD_LIMITS_READERS="250")
    main(globals())
