"""The blocking interface, beyond the scenarios of all libraries (tests/sdk)."""
import gc
import pickle
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta
from typing import Any

import pytest
from conftest import WAIT, Node

import railgun
from railgun import Client, NewRecord, Stream


def take(source: Any) -> Any:
    item = source.receive(WAIT)
    assert item is not None
    return item


def test_payloads_are_text_or_any_buffer(stream: Stream) -> None:
    stream.publish_batch(["ä", b"\0", bytearray(b"b"), memoryview(b"abcd")[::2], ""])
    stream.publish("x", key=b"\xff", headers={"a": "1", "b": b"\xfe"})
    *plain, last = stream.read()
    assert [record.payload for record in plain] == ["ä".encode(), b"\0", b"b", b"ac", b""]
    assert (last.key, last.headers) == (b"\xff", [("a", b"1"), ("b", b"\xfe")])


def test_wrong_arguments_are_refused_and_store_nothing(client: Client, stream: Stream) -> None:
    loose: Any = stream
    for call in (lambda: loose.publish(5), lambda: loose.publish(None),
                 lambda: loose.publish({"a": 1}), lambda: loose.publish("x", key=1),
                 lambda: loose.publish("x", headers={"a": 1}),
                 lambda: loose.publish("x", headers="ab"), lambda: loose.publish("\ud800"),
                 lambda: loose.publish("x", expect_offset=-1), lambda: loose.publish_batch([]),
                 lambda: loose.publish_batch({"a": "b"}), lambda: loose.publish_batch(["a", 1]),
                 lambda: loose.consume("g", mode="fast"), lambda: loose.consume("g", prefetch=-1),
                 lambda: loose.read("last"), lambda: loose.read(timeout=float("nan")),
                 lambda: stream.read(key=""), lambda: stream.read(key=b""), lambda: stream.get(""),
                 lambda: stream.consume(""), lambda: client.subscribe("t", group=""),
                 lambda: client.stream("a\0b").publish("x"), lambda: client.ensure_stream("a b"),
                 lambda: pickle.dumps(client), railgun.Message):
        with pytest.raises((TypeError, ValueError)):
            call()
    assert stream.info().next_offset == 1


def test_errors_have_classes_and_survive_pickle(client: Client, stream: Stream) -> None:
    with pytest.raises(railgun.NotFoundError, match="ENSURE_FIRST .428.*missing.*Remedy"):
        client.stream("missing").publish("x")
    with pytest.raises(railgun.WrongOffsetError) as wrong:
        stream.publish("x", expect_offset=5)
    copy = pickle.loads(pickle.dumps(wrong.value))
    assert (type(copy), copy.next_offset, str(copy)) == (wrong.type, 1, str(wrong.value))
    with client.subscribe("silent"), pytest.raises(TimeoutError) as late:
        client.request("silent", timeout=0.01)
    assert str(pickle.loads(pickle.dumps(late.value))) == str(late.value)


def test_a_failure_in_the_background_is_raised_once(client: Client) -> None:
    missing = client.stream("missing")
    with pytest.raises(railgun.NotFoundError):
        missing.publish_async("seen").result()
    client.flush()
    kept = missing.publish_async("kept")
    missing.publish_async("dropped")
    with pytest.raises(railgun.NotFoundError, match="2 of the calls"):
        client.flush()
    client.flush()
    assert kept.done()
    missing.publish_async("at the end")
    with pytest.raises(railgun.NotFoundError):
        client.close()


def test_a_reader_ends_where_the_stream_ended(stream: Stream) -> None:
    assert not list(stream.read())
    stream.publish_batch([NewRecord("1", "a"), NewRecord("2", "b"), NewRecord("3", "a")])
    for record in stream.read():
        stream.publish(record.payload)
    assert [record.offset for record in stream.read(-2)] == [5, 6]
    assert [record.text for record in stream.read(filter="b")] == ["2"]
    assert [record.text for record in stream.read(key="a", last_per_key=True)] == ["3"]
    assert len(list(stream.read(datetime.now() - timedelta(hours=1)))) == 6
    assert not list(stream.read("latest")) and not list(stream.read(filter="none"))


def test_a_topic_lists_its_partitions(node: Node, client: Client, stream: Stream) -> None:
    node.adminctl("stream", "ensure", "wide", "--partitions", "3")
    assert client.stream("wide").partitions() == ["wide._p0", "wide._p1", "wide._p2"]
    assert stream.partitions() == [stream.name]
    with pytest.raises(railgun.NotFoundError):
        client.stream("missing").partitions()


def test_settings_info_and_delete(client: Client, stream: Stream) -> None:
    client.ensure_stream(stream.name, version=2, max_age=timedelta(days=1), max_records=0,
                         allow_data_loss=True)
    assert client.ensure_stream(stream.name).info().version == 2
    stream.ensure_group("g", mode="keyed", backoff=[0.5, 2], ack_wait=0, filter="#")
    stream.ensure_group("g")
    stream.publish_batch([NewRecord("x", "k")] * 3)
    stream.seek_group("g", 3)
    with stream.consume("g") as consumer:
        assert take(consumer).offset == 3 and stream.group_info("g").member_count == 1
        with pytest.raises(railgun.Error, match="DIFFERS.* has another mode or filter"):
            stream.consume("g", mode="shared")
        stream.delete_group("g")
        with pytest.raises(railgun.NotFoundError):
            take(consumer)
    client.ensure_exchange("other")
    with client.subscribe(exchange="other") as subscription:
        client.send("a", "x", exchange="other")
        assert take(subscription).topic == "a"
        client.delete_exchange("other")
        with pytest.raises(railgun.NotFoundError):
            take(subscription)


def test_a_handler_that_raises_gets_the_message_again(
        stream: Stream, caplog: pytest.LogCaptureFixture) -> None:
    stream.ensure_group("g", backoff=[0.001])
    stream.publish("x")
    seen = []

    def handle(message: railgun.Message) -> None:
        seen.append((message.attempt, message.failed))
        if len(seen) == 1:
            raise KeyError("bug")
        consumer.drain()

    with stream.consume("g") as consumer:
        consumer.run(handle)
    assert seen == [(1, 0), (2, 1)] and "KeyError: 'bug'" in caplog.text
    assert stream.group_info("g").lag == 0


def test_ctrl_c_in_a_handler_is_no_failure_of_the_message(stream: Stream) -> None:
    stream.publish("x")
    with stream.consume("g") as consumer:
        with pytest.raises(KeyboardInterrupt), take(consumer) as message:
            raise KeyboardInterrupt
        message.ack()  # too late: it has been given back
        assert take(consumer).failed == 0


def test_a_responder_survives_its_handler(client: Client) -> None:
    with ThreadPoolExecutor() as pool, client.subscribe("half", group="g") as subscription:
        served = pool.submit(subscription.run, lambda request: str(int(request.text) // 2))
        with pytest.raises(railgun.ResponderFailedError, match="pear"):
            client.request("half", "pear", timeout=WAIT)
        assert client.request("half", "8", timeout=WAIT).text == "4"
    served.result()


def test_many_replies_with_headers(client: Client) -> None:
    with ThreadPoolExecutor() as pool, client.subscribe("q") as one, client.subscribe("q") as two:
        asked = pool.submit(client.request_many, "q", max_replies=2, timeout=WAIT)
        take(one).reply("1", headers={"a": "b"})
        take(two).reply("2")
        assert asked.result() == [railgun.Reply(b"1", [("a", b"b")]), railgun.Reply(b"2", [])]


def test_a_loop_that_is_left_gives_back_what_it_has_not_taken(stream: Stream) -> None:
    stream.publish_batch(["a", "b", "c"])
    for message in stream.consume("g"):
        break
    with stream.consume("g") as other:
        assert {take(other).text, take(other).text} == {"b", "c"}
    message.ack()


def test_a_slow_subscriber_does_not_stop_its_client(client: Client, stream: Stream) -> None:
    events: list[railgun.Event] = []
    with client.subscribe("flood", on_event=events.append) as subscription:
        client.send("flood", "first")
        take(subscription)
        for _ in range(30_000):
            client.send("flood", "x")
        client.send("flood", "last")
        assert stream.publish("answered") == 1
        taken = 1
        while take(subscription).text != "last":
            taken += 1
        assert taken < 15_000 and "dropped" in [event.type for event in events]


def test_a_busy_member_of_a_group_keeps_bursts(client: Client, stream: Stream) -> None:
    with client.subscribe("burst", group="g") as subscription:
        for offset in (1, 2):
            for _ in range(10_000):
                client.send("burst", "x")
            assert stream.publish("answered") == offset
            assert all(take(subscription) for _ in range(10_000))
            stream.info()  # the server has the new credit


def test_threads_share_a_stream_and_a_consumer(stream: Stream) -> None:
    taken: list[int] = []

    def handle(message: railgun.Message) -> None:
        taken.append(message.offset)
        if len(taken) >= 200:
            consumer.drain()

    with ThreadPoolExecutor(12) as pool, stream.consume("g") as consumer:
        workers = [pool.submit(consumer.run, handle) for _ in range(4)]
        offsets = list(pool.map(stream.publish, map(str, range(200))))
        assert [worker.result() for worker in workers] == [None] * 4
    assert sorted(offsets) == sorted(taken) == list(range(1, 201))


def test_all_refuses_after_close(client: Client, stream: Stream) -> None:
    receipt = stream.publish_async("x")
    consumer, reader = stream.consume("g", transactional=True), stream.read(follow=True)
    subscription, message = client.subscribe("t"), take(consumer)
    client.close()
    for call in (message.ack, message.nack, consumer.receive, reader.receive, subscription.receive,
                 client.flush, stream.info, stream.read, lambda: stream.publish("x"),
                 lambda: consumer.commit(message), lambda: consumer.ack_sync(message),
                 lambda: client.send("t", "x"), lambda: client.request("t")):
        with pytest.raises(railgun.ClosedError):
            call()
    for end in (consumer.drain, consumer.close, reader.close, subscription.close, client.close):
        end()
    assert (message.text, receipt.result(), client.address) == ("x", 1, "")


def test_closing_races_with_other_threads(stream: Stream) -> None:
    def use(mine: Stream, step: int) -> None:
        with pytest.raises(railgun.ClosedError):
            while True:
                [lambda: mine.publish("x"), lambda: mine.consume().receive(),
                 lambda: list(mine.read("latest", follow=True)), mine.info][step]()
                busy.release()

    with ThreadPoolExecutor(4) as pool:
        for _ in range(10):
            busy = threading.Semaphore(0)
            with railgun.connect(timeout=WAIT) as client:
                users = [pool.submit(use, client.stream(stream.name), step) for step in range(4)]
                assert all(busy.acquire(timeout=WAIT) for _ in range(10))
            assert [user.result() for user in users] == [None] * 4


def test_a_message_keeps_its_dropped_client_open(stream: Stream) -> None:
    stream.publish_batch(["a", "b"])
    message = take(railgun.connect().stream(stream.name).consume("g", mode="exclusive"))
    gc.collect()
    message.ack()
    del message
    assert take(stream.consume("g")).text == "b"


def test_a_connection_string_encrypts_and_limits(node: Node, stream: Stream) -> None:
    server = node.adminctl("user", "add", "reader", "--role", "read")
    with railgun.connect(server, timeout=WAIT) as client:
        assert server.startswith("railgun://") and not list(client.stream(stream.name).read())
        with pytest.raises(railgun.DeniedError):
            client.stream(stream.name).publish("x")


def test_in_strict_order_an_old_message_does_not_acknowledge_new_ones(stream: Stream) -> None:
    stream.publish_batch(["a", "b", "c"])
    with stream.consume("g", mode="exclusive") as consumer:
        first, second = take(consumer), take(consumer)
        stream.seek_group("g", "first")
        while (again := take(consumer)).offset != 1:
            pass
        later = take(consumer)
        second.ack()
        again.nack(0)
        later.ack()
        assert take(consumer).offset == 1
        for old in (first, second, again, later):
            with pytest.raises(railgun.Error, match="STALE_DELIVERY"):
                consumer.ack_sync(old)
    assert stream.group_info("g").floor == 0


def test_a_mistyped_connection_string_is_not_quoted() -> None:
    for server in (" railgun://secret@127.0.0.1", '"railgun://secret@127.0.0.1"'):
        with pytest.raises(railgun.Error) as refused:
            railgun.connect(server)
        assert "secret" not in str(refused.value)


def test_closing_the_client_ends_its_loops(client: Client) -> None:
    late, subscription = client.subscribe("t"), client.subscribe("t")
    client.send("t", "x")
    for _ in subscription:
        client.close()
    with pytest.raises(railgun.ClosedError, match="open a new one"):
        list(late)


def test_mistakes_are_named_in_the_words_of_python(stream: Any) -> None:
    stream.publish("x")
    consumer = stream.consume("g")
    message = take(consumer)
    mistakes: dict[str, Any] = {
        "timeout must be a number": lambda: stream.consume(timeout="1s"),
        "an offset.*correct the call": lambda: stream.read("last"),
        "handler must be a function": lambda: consumer.run(None),
        "name their streams": lambda: consumer.commit(message, ["x"]),
        "transactional=True": lambda: consumer.commit(message)}
    for words, call in mistakes.items():
        with pytest.raises((TypeError, railgun.UsageError), match=words):
            call()


def test_a_record_may_have_a_time_of_its_own_and_be_null(stream: Stream) -> None:
    stream.publish("x", event_ms=0, headers={"a": "1"})
    stream.publish_batch([NewRecord(b"", key="k", is_null=True), NewRecord(b"", event_ms=2**42)])
    assert [(each.event_ms, each.is_null, each.headers) for each in stream.read()] == [
        (0, False, [("a", b"1")]), (None, True, []), (2**42, False, [])]
    with pytest.raises(railgun.Error, match="no payload"):
        stream.publish("x", is_null=True)
    receipts = [stream.publish_async("a"), stream.publish_async("b"), stream.publish_async("c"),
                stream.publish_async(b"", event_ms=7, is_null=True), stream.publish_async("d")]
    assert [receipt.result() for receipt in receipts] == [4, 5, 6, 7, 8]
    assert [(each.event_ms, each.is_null) for each in stream.read(7)] == [(7, True), (None, False)]


def test_labels_subjects_and_a_floor_with_its_note_are_kept(client: Client) -> None:
    stream = client.ensure_stream("texts", subjects=["texts.#", "a.*"], labels={"a": "b=c"})
    assert stream.texts() == railgun.Texts({"a": "b=c"}, ["texts.#", "a.*"], "")
    stream.publish_batch(["1", "2"])
    stream.ensure_group("g", labels={"team": "ü"})
    stream.set_floor("g", 1, note="half")
    assert stream.texts("g") == railgun.Texts({"team": "ü"}, [], "half")
    assert stream.group_info("g").floor == 1
    with pytest.raises(railgun.UsageError):
        stream.ensure_group("h", labels={"a": "1\nb=2"})


def test_a_consumer_on_demand_gets_only_what_it_pulls(stream: Stream) -> None:
    stream.publish_batch(list("abcde"))
    with stream.consume("g", on_demand=True, prefetch=2) as consumer:
        assert [each.text for each in consumer.pull(3, WAIT)] == list("abc")
        assert stream.group_info("g").in_flight == 3
        assert [each.text for each in consumer.pull(3, 0.01)] == list("de")
        stream.publish("f")
        assert take(stream.consume("g")).text == "f"


def test_topics_with_any_characters_no_echo_wait_and_a_reply_topic(client: Client) -> None:
    with (client.subscribe("ann@example:80.ä", policy="wait") as asked,
          client.subscribe("answers", "#", no_echo=True) as deaf,
          client.subscribe("answers") as answers):
        for _ in range(20):  # more than the first credit of other policies
            client.send("ann@example:80.ä", "?", headers={"a": "1"}, reply_topic="answers")
        question = [take(asked) for _ in range(20)][-1]
        assert question.headers == [("a", b"1")]
        assert deaf.receive(0) is None
        question.reply("!")
        assert take(answers).text == "!"


def test_nack_takes_a_timedelta(stream: Stream) -> None:
    stream.publish_batch(["a", "b"])
    with stream.consume("g") as consumer:
        take(consumer).nack(timedelta(hours=1))
        consumer.ack_sync(take(consumer))
    assert stream.group_info("g").delayed == 1


def test_a_commit_without_an_answer_must_not_be_repeated(node: Node, stream: Stream) -> None:
    stream.publish("x")
    stream.ensure_group("g")
    with railgun.connect(timeout=2) as client:
        consumer = client.stream(stream.name).consume("g", transactional=True)
        message = take(consumer)
        with node.hung(), pytest.raises(railgun.TimeoutError) as late:
            consumer.commit(message)
    assert late.value.remedy.startswith("never repeat a commit: take the next message")
    assert not late.value.retryable
