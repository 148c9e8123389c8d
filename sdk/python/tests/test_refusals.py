"""What the server or a responder refuses is an error for the program."""
import threading

import pytest
from conftest import WAIT, Node

import railgun
from railgun import Client, Stream


@pytest.mark.parametrize("how", ["flush", "close"])
def test_a_refused_send_is_raised_once(node: Node, how: str) -> None:
    login = node.adminctl("user", "add", how, "--rule", "allow pub topic:orders.#")
    with railgun.connect(login, timeout=WAIT) as client:
        client.send("orders.new", "allowed")
        client.flush()
        client.send("live.ann", "paid")
        with pytest.raises(railgun.DeniedError, match=r"live\.ann"):
            getattr(client, how)()


def test_a_program_that_never_flushes_logs_a_refusal(client: Client,
                                                     caplog: pytest.LogCaptureFixture) -> None:
    while "NOT_FOUND" not in caplog.text:
        client.send("live.ann", "paid", exchange="missing")
        client.ensure_exchange("other")  # waits for the server
    with pytest.raises(railgun.NotFoundError):
        client.flush()


def test_the_exception_of_a_handler_fails_its_request(client: Client) -> None:
    prices = {"pear": "199"}
    with client.subscribe("price") as partial, client.subscribe("price") as complete:
        threads = [threading.Thread(target=partial.run, args=[lambda it: prices[it.text]]),
                   threading.Thread(target=complete.run, args=[lambda _: "1"])]
        for thread in threads:
            thread.start()
        assert len(client.request_many("price", "pear", max_replies=2, timeout=WAIT)) == 2
        with pytest.raises(railgun.ResponderFailedError) as failure:
            client.request_many("price", "fig", max_replies=2, timeout=WAIT)
    for thread in threads:
        thread.join()
    assert failure.value.cause == "KeyError('fig')"
    assert [reply.text for reply in failure.value.replies] == ["1"]


def test_other_values_fail_without_a_version_but_not_with_a_lower_one(stream: Stream) -> None:
    stream.ensure_group("g", version=3, rate=5)
    stream.ensure_group("g", version=2, rate=10)
    stream.ensure_group("g", rate=5)
    with pytest.raises(railgun.Error, match=r"VERSION_CONFLICT.*rate"):
        stream.ensure_group("g", rate=10)


@pytest.mark.parametrize("sync", [False, True])
def test_an_ack_does_not_pass_a_publish(node: Node, client: Client, stream: Stream,
                                        sync: bool) -> None:
    results = client.ensure_stream(stream.name + "-results")
    stream.publish("job")
    node.adminctl("stream", "freeze", results.name)
    with stream.consume("g") as consumer:
        job = next(consumer)
        with node.hung():
            receipt = results.publish_async("result")
            job.ack()
        if sync:
            with pytest.raises(railgun.Error, match="NOT_DELIVERED"):
                consumer.ack_sync(job)
        with pytest.raises(railgun.Error, match="READ_ONLY"):
            receipt.result()
        again = next(consumer)
        assert (again.offset, again.attempt, again.failed) == (1, 2, 0)
        node.adminctl("stream", "freeze", results.name, "--undo")
        results.publish_async("result")
        (consumer.ack_sync if sync else railgun.Message.ack)(again)
    assert results.info().next_offset == 2
    stream.publish("next")
    with stream.consume("g") as consumer:
        assert next(consumer).offset == 2


def test_an_ack_counts_after_a_failure_that_the_program_has_seen(node: Node, client: Client,
                                                                 stream: Stream) -> None:
    results = client.ensure_stream(stream.name + "-results")
    stream.publish("job")
    node.adminctl("stream", "freeze", results.name)
    with stream.consume("g") as consumer:
        job = next(consumer)
        with pytest.raises(railgun.Error, match="READ_ONLY"):
            results.publish_async("result").result()
        stream.publish_async("next")
        consumer.ack_sync(job)


def test_a_failed_publish_gives_back_all_that_the_ack_covers(node: Node, client: Client,
                                                             stream: Stream) -> None:
    results = client.ensure_stream(stream.name + "-results")
    for job in "abc":
        stream.publish(job)
    node.adminctl("stream", "freeze", results.name)
    with stream.consume("g", mode="exclusive") as consumer:
        jobs = [next(consumer) for _ in range(3)]
        jobs[0].ack()
        with node.hung():
            receipt = results.publish_async("result of b and c")
            jobs[2].ack()
        with pytest.raises(railgun.Error, match="READ_ONLY"):
            receipt.result()
        assert next(consumer).offset == 2
        assert next(consumer).offset == 3


def test_a_failed_publish_counts_no_failure_for_the_next_job(node: Node, client: Client,
                                                             stream: Stream) -> None:
    results = client.ensure_stream(stream.name + "-results")
    node.adminctl("stream", "set", results.name, "record_max_bytes=100")
    for job in "poison", "good":
        stream.publish(job)
    with stream.consume("g") as consumer:
        poison, good = next(consumer), next(consumer)
        with node.hung():
            receipt = results.publish_async("x" * 1000)
            poison.ack()
            good.ack()
        with pytest.raises(railgun.Error, match="TOO_LARGE"):
            receipt.result()
        again = [next(consumer), next(consumer)]
        assert [(job.offset, job.failed) for job in again] == [(1, 0), (2, 0)]
