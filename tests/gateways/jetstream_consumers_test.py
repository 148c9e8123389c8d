"""jetstream_consumers_test: the counts of consumers, resets, limits, and how pulls end."""

import json
import signal
from datetime import UTC, datetime, timedelta
from typing import Any

from gateway_node import Node, main, wait_for
from jetstream_peer import SECOND, Message, Peer
from nats_test import Raw, token_of

HOUR = 3600 * SECOND


class Worker(Peer):
    """A client of the consumer `c` of one stream."""

    def __init__(self, node: Node, stream: str) -> None:
        super().__init__(node.address("nats"))
        self.stream = stream
        self.key = f"{stream}.c"

    def create(self, subjects: str, **more: object) -> "Worker":
        """Create the stream with one message for each letter, and the consumer."""
        self.api(f"STREAM.CREATE.{self.stream}", {"subjects": [f"{self.stream}.*"]})
        for letter in subjects[:-1]:
            self.send(f"PUB {self.stream}.{letter} 1\r\nx")
        self.request(f"{self.stream}.{subjects[-1]}", "x")
        config = {"durable_name": "c", "ack_policy": "explicit", "ack_wait": HOUR, **more}
        info = self.api(f"CONSUMER.CREATE.{self.key}", {"config": config})
        assert "error" not in info, info
        return self

    def take(self, count: int) -> list[Message]:
        return self.pull(self.key, count)

    def ask(self, inbox: str, **request: object) -> None:
        """Send a pull request whose answers go to a subscription of their own."""
        body = json.dumps(request)
        self.send(f"SUB {inbox} {inbox}")
        self.send(f"PUB $JS.API.CONSUMER.MSG.NEXT.{self.key} {inbox} {len(body)}\r\n{body}")

    def info(self) -> Any:
        return self.api(f"CONSUMER.INFO.{self.key}")

    def counts(self) -> str:
        """Return delivered, ack_floor, num_ack_pending, num_redelivered and num_pending."""
        info = self.info()
        if "error" in info:
            return str(info)
        pairs = (info["delivered"], info["ack_floor"])
        words = [f"{pair['consumer_seq']}/{pair['stream_seq']}" for pair in pairs]
        words += [str(info[f"num_{name}"]) for name in ("ack_pending", "redelivered", "pending")]
        return " ".join(words)


def test_counts_are_shared_by_connections_and_outlast_a_stop_that_ends_pulls(_: Node) -> None:
    with Node("--nats-port", "0") as node:
        one = Worker(node, "counts").create("babaabab", filter_subject="counts.a")
        other, monitor = Worker(node, "counts"), Worker(node, "counts")
        jobs = one.take(2)
        assert monitor.counts() == "2/4 0/0 2 0 2"
        one.answer(jobs[0], "-NAK")
        jobs += other.take(3)
        seen = [(job.seq, job.delivery, job.pending) for job in jobs]
        assert seen == [(2, 1, 3), (4, 2, 2), (2, 3, 2), (5, 4, 1), (7, 5, 0)], seen
        assert monitor.counts() == "5/7 0/0 4 1 0"
        other.answer(jobs[2], "+ACK")
        other.answer(jobs[4], "+ACK")
        assert monitor.counts() == "5/7 1/3 2 0 0"
        assert all("last_active" in monitor.info()[name] for name in ("delivered", "ack_floor"))
        one.ask("open", batch=7, max_bytes=900)
        wait_for(lambda: monitor.info()["num_waiting"] == 1)
        node.adminctl("down")
        assert one.receive("open").headers.split("\r\n")[:3] == [
            "NATS/1.0 409 Server Shutdown",
            "Nats-Pending-Messages: 7",
            "Nats-Pending-Bytes: 900",
        ]
        node.up()
        one = Worker(node, "counts")
        wait_for(lambda: one.counts() == "5/7 1/3 2 0 0")
        one.answer(jobs[1], "+ACK")
        assert one.counts() == "5/7 3/4 1 0 0"


def test_waiting_pulls_are_counted_and_outlast_a_restart_of_logd(node: Node) -> None:
    one, other = Worker(node, "waits").create("a"), Worker(node, "waits")
    monitor = Worker(node, "waits")
    one.answer(one.take(1)[0], "+ACK")
    for worker, inbox in (one, "w1"), (one, "w2"), (other, "w3"):
        worker.ask(inbox)
    wait_for(lambda: monitor.info()["num_waiting"] == 3)
    node.kill("logd", signal.SIGKILL)
    other.send("UNSUB w3")
    wait_for(lambda: monitor.info().get("num_waiting") == 2)
    monitor.request("waits.a", "x")
    assert one.receive("w1").delivery == 2
    wait_for(lambda: monitor.info()["num_waiting"] == 1)
    monitor.api("CONSUMER.DELETE.waits.c")
    assert one.receive("w2").headers == "NATS/1.0 409 Consumer Deleted\r\n\r\n"


def test_delivered_stays_before_a_large_message_that_a_deleted_one_follows(node: Node) -> None:
    worker = Worker(node, "holes").create("aa")
    for size in 1000, 1, 1000:
        worker.request("holes.a", "x" * size)
    worker.api("STREAM.MSG.DELETE.holes", {"seq": 4})
    worker.take(2)
    worker.ask("small", batch=3, max_bytes=500)
    assert worker.receive("small").status == "409"
    wait_for(lambda: worker.counts() == "2/2 0/0 2 0 2")


def test_a_termination_is_an_activity(node: Node) -> None:
    worker = Worker(node, "ended").create("a", max_deliver=5)
    worker.answer(worker.take(1)[0], "+TERM")
    assert "last_active" in worker.info()["ack_floor"]


def test_a_message_that_does_not_fit_a_pull_is_not_counted(node: Node) -> None:
    worker = Worker(node, "fits").create("aaaa")
    worker.ask("small", batch=9, max_bytes=90)
    assert [worker.receive("small").status for _ in range(2)] == ["", "409"]
    wait_for(lambda: worker.counts() == "1/1 0/0 1 0 3")
    (job,) = Worker(node, "fits").take(1)
    assert (job.seq, job.attempt, job.delivery, job.pending) == (2, 1, 2, 2)
    assert worker.counts() == "2/2 0/0 2 0 2"


def test_a_redelivery_goes_before_a_message_that_did_not_fit(node: Node) -> None:
    worker = Worker(node, "turn").create("aaaa")
    worker.ask("small", batch=9, max_bytes=90)
    job = worker.receive("small")
    assert worker.receive("small").status == "409"
    wait_for(lambda: worker.counts() == "1/1 0/0 1 0 3")
    worker.request("turn.a", "x")
    worker.answer(job, "-NAK")
    assert [(job.seq, job.attempt) for job in worker.take(3)] == [(1, 2), (2, 1), (3, 1)]


def test_a_worker_that_holds_a_job_is_told_that_the_next_one_is_too_large(node: Node) -> None:
    worker = Worker(node, "large").create("a")
    worker.take(1)
    worker.request("large.a", "x" * 1000)
    worker.ask("small", batch=3, max_bytes=500)
    assert "409 Message Size Exceeds MaxBytes" in worker.receive("small").headers


def test_replaced_messages_are_not_pending(node: Node) -> None:
    worker = Worker(node, "lasts")
    worker.create("aabbccdd", deliver_policy="last_per_subject", filter_subject="lasts.*")
    assert [(job.seq, job.pending) for job in worker.take(2)] == [(2, 3), (4, 2)]
    worker.request("lasts.a", "x")
    assert [(job.seq, job.pending) for job in worker.take(3)] == [(6, 2), (8, 1), (9, 0)]


def test_a_refused_pull_is_told_the_limit(node: Node) -> None:
    worker = Worker(node, "refuses").create("a", max_batch=5, max_expires=90 * SECOND, max_bytes=99)
    for name, text in ("batch", "Batch of 5"), ("expires", "1m30s"), ("max_bytes", "Bytes of 99"):
        worker.ask(name, **{name: HOUR})
        assert worker.receive(name).headers.strip().endswith(text)


def test_the_last_attempt_ends_without_a_pull(node: Node) -> None:
    worker = Worker(node, "spent").create("a", max_deliver=2, ack_wait=SECOND // 5)
    worker.send("SUB $JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.spent.c told")
    assert [job.attempt for job in worker.take(2)] == [1, 2]
    assert json.loads(worker.receive("told").payload)["deliveries"] == 2
    assert worker.counts() == "2/1 2/1 0 0 0"
    worker.request("spent.a", "x")
    assert [job.delivery for job in worker.take(2)] == [3, 4]
    worker.close()
    worker.connect()
    wait_for(lambda: worker.counts() == "4/2 4/2 0 0 0")


def test_a_message_is_given_up_once_although_that_takes_longer_than_ack_wait(node: Node) -> None:
    for attempts in 1, 2, 3:  # from the second on, backoff also causes late nacks
        name = f"once{attempts}"
        monitor = Worker(node, name)
        monitor.send(f"SUB $JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.{name}.c told")
        monitor.api("INFO")
        worker = Worker(node, name).create("a" * 1000, max_deliver=attempts, backoff=[10**6])
        for sequences in range(1, 1001), range(1001, 1002):
            worker.take(attempts * len(sequences))
            told = [json.loads(monitor.receive("told").payload)["stream_seq"] for _ in sequences]
            assert sorted(told) == list(sequences)
            worker.request(f"{name}.a", "x")


def test_the_last_attempt_ends_without_a_worker(node: Node) -> None:
    for name in "limits", "workqueue":
        monitor, worker = Worker(node, name), Worker(node, name)
        monitor.send(f"SUB $JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.{name}.c told")
        monitor.api(f"STREAM.CREATE.{name}", {"subjects": [f"{name}.*"], "retention": name})
        jobs = worker.create("aaa", max_deliver=1).take(2)
        worker.answer(jobs[1], "-NAK 500ms")
        worker.close()
        told = json.loads(monitor.receive("told").payload)
        assert (told["stream_seq"], told["deliveries"]) == (2, 1)
        assert monitor.counts() == "2/2 0/0 1 0 1"
    wait_for(lambda: monitor.api("STREAM.INFO.workqueue")["state"]["messages"] == 2)
    assert monitor.api("STREAM.MSG.GET.workqueue", {"seq": 2})["message"]["seq"] == 2


def test_the_removal_of_an_unacknowledged_message_is_announced(node: Node) -> None:
    def told_after(request: str, **body: int) -> list[int]:
        assert "error" not in admin.api(f"STREAM.{request}.cut", body)
        told = json.loads(monitor.receive("told").payload)
        assert told["reason"] == "Unacknowledged message was deleted"
        return [told[name] for name in ("stream_seq", "consumer_seq", "deliveries")]

    monitor, admin = Worker(node, "cut"), Worker(node, "cut")
    monitor.send("SUB $JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED.cut.c told")
    monitor.api("INFO")
    worker = Worker(node, "cut").create("abaaaaaa", filter_subject="cut.a")
    jobs = worker.take(5)
    worker.answer(jobs[1], "+ACK")
    worker.answer(jobs[4], "-NAK")
    worker.take(1)
    assert admin.api("STREAM.PURGE.cut", {"seq": 2})["purged"] == 1
    assert admin.api("STREAM.MSG.DELETE.cut", {"seq": 7})["success"]
    assert told_after("MSG.DELETE", seq=6) == [6, 5, 2]
    worker.close()
    assert told_after("MSG.DELETE", seq=5) == [5, 4, 1]
    assert told_after("UPDATE", max_msgs=1) == [4, 3, 1]


def test_pending_counts_follow_the_filter(node: Node) -> None:
    one = Worker(node, "few").create("abb" * 2000, filter_subject="few.a")
    other = Worker(node, "few")
    jobs = one.take(2) + other.take(300) + one.take(1)
    assert [job.pending for job in jobs] == list(range(1999, 1696, -1))
    one.request("few.a", "x")
    assert other.take(1)[0].pending == 1697
    one.api("STREAM.MSG.DELETE.few", {"seq": 3001})
    assert other.take(1)[0].pending == 1695
    one.api("CONSUMER.RESET.few.c", {"seq": 1})
    assert one.take(1)[0].pending == 1999
    one.api("CONSUMER.CREATE.few.c", {"config": one.info()["config"] | {"filter_subject": "few.b"}})
    assert one.take(1)[0].pending == one.info()["num_pending"] > 3990


def test_postponed_jobs_stop_no_others(node: Node) -> None:
    worker = Worker(node, "later").create("a" * 20_101, max_ack_pending=-1)
    for job in worker.take(20_100):
        word = "-NAK 1h" if job.seq % 2 else "+ACK"
        worker.send(f"PUB {job.reply} {len(word)}\r\n{word}")
    assert [job.seq for job in worker.take(1)] == [20_101]


def test_delays_and_ack_wait_may_be_longer_than_a_week(node: Node) -> None:
    worker = Worker(node, "long").create("aa", ack_wait=900 * HOUR)
    assert worker.info()["config"]["ack_wait"] == 900 * HOUR
    assert worker.answer(worker.take(2)[0], "-NAK 800h") == ""
    delayed, held = json.loads(node.adminctl("group", "pending", "long", "c", "-o", "json"))
    assert datetime.fromisoformat(delayed["due"]) > datetime.now(UTC) + timedelta(days=30)
    assert held["deadline_in"].startswith("37 d")


def test_a_reset_moves_a_consumer_and_its_open_pulls(node: Node) -> None:
    worker = Worker(node, "reset")
    worker.create("aaaaaa", deliver_policy="by_start_sequence", opt_start_seq=2)
    admin = Worker(node, "reset")
    worker.answer(worker.take(5)[0], "+ACK")
    worker.ask("open")
    assert admin.api("CONSUMER.RESET.reset.c")["reset_seq"] == 3
    job = worker.receive("open")
    assert (job.seq, job.attempt, job.delivery) == (3, 1, 1)
    assert admin.api("CONSUMER.RESET.reset.c", {"seq": 1})["error"]["err_code"] == 10204
    assert "error" in admin.api("CONSUMER.RESET.reset.c", {"seq": -1})
    for seq, counts in (9, "0/8 0/8 0 0 0"), (2, "0/1 0/1 0 0 5"):
        assert admin.api("CONSUMER.RESET.reset.c", {"seq": seq})["reset_seq"] == seq
        assert admin.counts() == counts


def test_a_deleted_push_consumer_sends_nothing(node: Node) -> None:
    worker = Worker(node, "gone").create("a", deliver_subject="to-gone")
    worker.send("SUB to-gone to-gone")
    assert worker.receive("to-gone").status == ""
    admin = Worker(node, "gone")
    assert admin.api("CONSUMER.DELETE.gone.c")["success"]
    admin.create("b", deliver_subject="to-gone")
    assert worker.receive("to-gone").status == ""


def test_a_reset_needs_the_right_to_manage(node: Node) -> None:
    worker = Worker(node, "right").create("aa")
    worker.answer(worker.take(2)[0], "+ACK")
    rules = [f"--rule=allow {verb} stream:right" for verb in ("sub", "consume", "ensure", "manage")]
    rules.insert(0, "--rule=allow sub topic:_INBOX.#")
    user = Raw(node, auth_token=token_of(node, "user", *rules[:-1]))
    for body in {}, {"seq": 1}, {"seq": 3}:
        error = user.request("$JS.API.CONSUMER.RESET.right.c", body)["error"]
        assert "no permission" in error["description"], error
    assert worker.counts() == "2/2 1/1 1 0 0"
    owner = Raw(node, auth_token=token_of(node, "owner", *rules))
    assert owner.request("$JS.API.CONSUMER.RESET.right.c", {"seq": 1})["num_pending"] == 2


def test_a_reset_between_two_subscriptions_repeats_what_needed_no_ack(node: Node) -> None:
    worker = Worker(node, "again")
    worker.create("aa", ack_policy="none", ack_wait=0, deliver_subject="pushed")
    for _ in range(2):
        assert [job.seq for job in worker.listing("pushed")] == [1, 2]
        wait_for(lambda: not worker.info().get("push_bound"))
        assert worker.api("CONSUMER.RESET.again.c", {"seq": 1})["num_pending"] == 2


def test_a_reset_loses_no_job_of_a_work_queue(node: Node) -> None:
    for name, subject in ("whole", ""), ("part", "part.a"):
        worker = Worker(node, name)
        worker.api(f"STREAM.CREATE.{name}", {"subjects": [f"{name}.*"], "retention": "workqueue"})
        worker.create("aabaa", filter_subject=subject)
        reset = f"CONSUMER.RESET.{worker.key}"
        (job,) = worker.take(1)
        assert worker.api(reset, {"seq": 2})["error"]["err_code"] == 10204
        worker.answer(job, "+ACK")
        for seq in [2] if subject else [2, 3]:
            assert worker.api(f"STREAM.MSG.DELETE.{name}", {"seq": seq})["success"]
        assert worker.api(reset, {"seq": 5})["error"]["err_code"] == 10204
        assert worker.api(reset, {"seq": 4})["num_pending"] == 2
        for job in worker.take(2):
            worker.answer(job, "+ACK")
        assert worker.api(reset, {"seq": 7})["error"]["err_code"] == 10204
    wait_for(lambda: worker.api("STREAM.INFO.part")["state"]["messages"] == 1)
    assert worker.api("STREAM.MSG.GET.part", {"seq": 3})["message"]["subject"] == "part.b"


def test_a_reset_does_not_go_before_the_start_time(node: Node) -> None:
    worker = Worker(node, "timed")
    worker.create("aa", deliver_policy="by_start_time", opt_start_time="2200-01-01T00:00:00Z")
    assert worker.api("CONSUMER.RESET.timed.c", {"seq": 2})["error"]["err_code"] == 10204
    assert worker.api("CONSUMER.RESET.timed.c", {"seq": 3})["reset_seq"] == 3


def test_a_rate_limit_holds_messages_back_until_it_is_lifted(node: Node) -> None:
    worker = Worker(node, "rate").create("a", deliver_subject="slow", rate_limit_bps=8)
    for _ in range(2):
        worker.request("rate.a", "x" * 700_000)
    worker.send("SUB slow slow")
    assert [worker.receive("slow").seq for _ in range(2)] == [1, 2]
    wait_for(lambda: worker.counts() == "2/2 0/0 2 0 1")
    config = worker.info()["config"] | {"rate_limit_bps": 0}
    Worker(node, "rate").api("CONSUMER.CREATE.rate.c", {"config": config})
    job = worker.receive("slow")
    assert (job.seq, job.attempt, job.delivery) == (3, 1, 3)


def test_an_acknowledgement_does_not_overtake_a_subscription_to_it(node: Node) -> None:
    worker = Worker(node, "watched").create("a")
    (job,) = worker.take(1)
    worker.send(f"SUB {job.reply} seen\r\nPUB {job.reply} 4\r\n+ACK")
    assert worker.receive("seen").payload == "+ACK"


def test_acknowledgements_are_sampled(node: Node) -> None:
    worker = Worker(node, "sampled").create("aa", sample_freq="100%")
    worker.send("SUB $JS.EVENT.METRIC.CONSUMER.ACK.sampled.c told")
    worker.send(f"PUB {worker.take(2)[1].reply} 0\r\n")
    sample = json.loads(worker.receive("told").payload)
    assert sample["type"] == "io.nats.jetstream.metric.v1.consumer_ack"
    assert (sample["stream_seq"], sample["consumer_seq"], sample["deliveries"]) == (2, 2, 1)


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
