"""Whole programs: Ctrl-C, fork, ending without close, and memory."""
import signal
import textwrap
from pathlib import Path

import pytest
from conftest import WAIT, Node, Start

from railgun import Stream


def test_ctrl_c_ends_every_call_while_the_server_hangs(node: Node, stream: Stream,
                                                       start: Start) -> None:
    calls = ["railgun.connect(connect_timeout=WAIT)", "client.ensure_stream('x')", "stream.info()",
             "stream.publish('x')", "stream.publish('x', expect_offset=9)", "stream.get('k')",
             "stream.read()", "stream.consume()", "client.subscribe()", "next(consumer)",
             "next(reader)", "next(subscription)", "client.request('t', timeout=WAIT)",
             "consumer.ack_sync(one)", "consumer.commit(two)", "stream.publish_async('x').result()",
             "client.flush()", "while True: stream.publish_async(bytes(500_000))",
             "while True: client.send('t', bytes(500_000))", "consumer.close()", "client.close()"]
    stream.publish_batch(["1", "2"])
    program = start(f"""
        consumer, subscription = stream.consume("g", transactional=True), client.subscribe("none")
        one, two, reader = next(consumer), next(consumer), stream.read("latest", follow=True)
        __import__("warnings").simplefilter("ignore")  # Ctrl-C may come before a coroutine starts
        input("ready\\n")
        for call in {calls}:
            try:
                print(call)
                exec(call)
            except KeyboardInterrupt:
                print("interrupted")
        os._exit(0)""")
    assert program.line() == "ready"
    with node.hung():
        program.go_on()
        for call in calls:
            assert program.line() == call
            program.interrupt()
            assert program.line() == "interrupted"
        assert program.end() == (0, "", "")


def test_ctrl_c_ends_a_program_soon_and_names_what_is_unconfirmed(node: Node, start: Start) -> None:
    body = "input('ready\\n'); stream.publish_async('x'); input('queued\\n')"
    programs = [start(body), start(f"with client: {body}")]
    assert [program.line() for program in programs] == ["ready"] * 2
    with node.hung():
        for program in programs:
            program.go_on()
            assert program.line() == "queued"
            program.interrupt()
        for status, _, errors in (program.end() for program in programs):
            assert status == -signal.SIGINT
            assert errors.count("1 of the calls in the background got no confirmation") == 1


def test_an_interrupted_loop_leaves_its_group(stream: Stream, start: Start) -> None:
    program = start("""
        try:
            for message in stream.consume("g", mode="exclusive"):
                message.ack()
                print("active")
        except KeyboardInterrupt as error:
            kept = error  # as a notebook does
        stream.publish("2")
        print(next(stream.consume("g")).text)""")
    stream.publish("1")
    assert program.line() == "active"
    program.interrupt()
    assert program.end()[:2] == (0, "2")


def test_ending_without_close_sends_records_and_acks(stream: Stream, start: Start) -> None:
    stream.publish("first")
    assert start("""
        import threading
        idle = client.subscribe("none")
        threading.Thread(target=list, args=[idle], daemon=True).start()
        consumer = stream.consume("g")
        next(consumer).ack()
        for _ in range(5000):
            stream.publish_async("x")
            """).end() == (0, "", "")
    assert (stream.info().next_offset, stream.group_info("g").floor) == (5002, 1)


def test_ending_without_close_reports_failures(start: Start) -> None:
    for code, status in (("client.stream('missing').publish_async('x')", 1),
                         ("railgun.connect().stream('missing').publish_async('x')", 1),
                         ("client.stream('missing').publish_async('x'); sys.exit(3)", 3)):
        ended = start(code).end()
        assert ended[0] == status and ended[2].count("ENSURE_FIRST") == 1


def test_a_failure_is_reported_although_the_log_goes_to_the_same_client(start: Start) -> None:
    status, _, errors = start("""
        import logging
        class Handler(logging.Handler):
            def emit(self, record):
                client.stream("missing").publish_async(record.msg)
        logging.root.addHandler(Handler())
        logging.error("x")""").end()
    assert status == 1 and "ENSURE_FIRST" in errors and "Traceback" not in errors


def test_a_child_connects_again_and_leaves_its_parent_alone(stream: Stream, start: Start) -> None:
    status, output, errors = start("""
        import multiprocessing, warnings
        warnings.simplefilter("ignore", DeprecationWarning)  # about fork in a process with threads
        stream.publish("parent")
        consumer = stream.consume("g")
        message = next(consumer)
        if os.fork() == 0:
            for call in (message.ack, consumer.receive):
                try:
                    call()
                except railgun.ClosedError as error:
                    print("fork" in error.cause)
            stream.publish_async("child")
            sys.exit()
        os.wait()
        def work():
            for _ in range(1000):
                stream.publish_async("worker")
        worker = multiprocessing.get_context("fork").Process(target=work)
        worker.start()
        worker.join()
        consumer.ack_sync(message)
        print(next(consumer).text)""").end()
    assert (status, output.split(), errors) == (0, ["True", "True", "child"], "")
    assert stream.info().next_offset == 1003


def test_a_worker_that_connects_in_an_import_sends_all(stream: Stream, start: Start,
                                                       tmp_path: Path) -> None:
    (tmp_path / "job.py").write_text(
        f"import railgun\nstream = railgun.connect(timeout={WAIT}).stream({stream.name!r})\n"
        "def work():\n    for _ in range(5000):\n        stream.publish_async('x')\n")
    assert start(f"""
        import multiprocessing
        sys.path.append({str(tmp_path)!r})
        import job
        worker = multiprocessing.get_context("forkserver").Process(target=job.work)
        worker.start()
        worker.join()""").end() == (0, "", "")
    assert stream.info().next_offset == 5001


def test_a_fast_publisher_and_a_slow_consumer_hold_bounded_memory(start: Start) -> None:
    status, output, errors = start(f"""
        def peak():
            with open("/proc/self/status") as status:
                return int(status.read().split("VmHWM:")[1].split()[0]) >> 10
        consumer, reader, before = stream.consume("g"), stream.read(follow=True), peak()
        for _ in range(2000):
            stream.publish_async(bytes(50_000))
        client.flush()
        for _ in range(2000):
            consumer.receive({WAIT}).ack()
            reader.receive({WAIT})
        print(peak() - before)""").end()
    assert (status, errors) == (0, "") and int(output) < 60  # MiB, of 100


def test_dropped_clients_leave_nothing_behind(start: Start) -> None:
    assert start("""
        import gc, time
        before = len(os.listdir("/proc/self/fd"))
        for _ in range(20):
            cycle = [railgun.connect()]
            cycle += [cycle, cycle[0].subscribe(), cycle[0].stream(stream.name).consume()]
        del cycle
        while len(os.listdir("/proc/self/fd")) > before:
            gc.collect()
            time.sleep(0.01)""").end() == (0, "", "")


GREENLETS = """
    import gevent
    consumer, subscription = stream.consume("g"), client.subscribe("echo")
    taker = gevent.spawn(lambda: [next(consumer).text for _ in range(50)])
    gevent.spawn(subscription.run, lambda request: request.payload)
    pull = gevent.spawn(stream.consume("h", on_demand=True).pull, 50, WAIT)
    with gevent.Timeout(0.01, False):
        next(client.subscribe("none"))
    print(client.request("echo", "hello", timeout=WAIT).text, stream.get("none"))
    gevent.joinall([gevent.spawn(stream.publish, "x") for _ in range(50)], raise_error=True)
    print(len(taker.get()), len(pull.get()))
    stream.publish_async("last")"""


@pytest.mark.parametrize("order", ["patch, import", "import, patch", "import, fork, patch"])
def test_greenlets_of_gevent_wait_side_by_side(stream: Stream, start: Start, order: str) -> None:
    pytest.importorskip("gevent")
    steps = {"patch": "from gevent import monkey; monkey.patch_all(ssl=False)",
             "import": f"import railgun; client = railgun.connect(timeout={WAIT}); WAIT = {WAIT}\n"
                       f"stream = client.stream({stream.name!r}); stream.info()",
             "fork": "if os.fork(): os._exit(os.wait()[1] != 0)"}
    code = "\n".join(["import os, signal", *map(steps.__getitem__, order.split(", ")),
                      f"signal.alarm({WAIT // 3})"]) + textwrap.dedent(GREENLETS)
    program = start(f"os.execv(sys.executable, [sys.executable, '-BWignore', '-c', {code!r}])")
    assert program.end() == (0, "hello None\n50 50", "")
    assert stream.info().next_offset == 52
