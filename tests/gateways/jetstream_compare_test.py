"""The same random operations on Debian's nats-server and on Railgun: clients must see the same.

A seed decides two streams and what happens to them. JETSTREAM_RUNS=N and SEED=FIRST
choose other seeds than the first few (`make jetstream-compare`).

Nothing depends on timing. What a server does in the background is waited for.
A pull request asks Railgun first, and then waits for as many messages from nats-server, which may
answer `no_wait` before it has noticed a publish. Operations that nats-server 2.9 gets wrong are
left out, with a comment.
"""

import itertools
import json
import os
import random
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path
from typing import Any, TypeVar

from gateway_node import HERE, PATIENCE, SEED, Node, wait_for
from jetstream_peer import NATS_SERVER, SECOND, Message, Peer, nats_server

T = TypeVar("T")
RUNS = 10
STEPS = 120
HOUR = 3600 * SECOND
WORDS = ["a.x", "a.y", "b.x", "c"]
FILTERS = {
    "": WORDS,
    "a.*": ["a.x", "a.y"],
    "*.x": ["a.x", "b.x"],
    "a.y": ["a.y"],
    "b.>": ["b.x"],
    "c": ["c"],
}


class Differs(Enum):
    """The differences that stay, with their words in the manual."""

    ORDER = "Redeliveries may follow"
    STAYED = "shortly after its acknowledgement"
    LEFT_OUT = "older records that match the new filter"
    TWO_HOLDERS = "after both consumers acknowledge"
    NEW_FILTER = "Widening the filter does not bring them back"
    GIVEN_UP = "stream removes messages that are given up"
    REMOVED_LATER = "Records beyond a limit are removed asynchronously"
    LOWER_LIMIT = "If you lower `max_ack_pending`"
    ACK_ALL = "held by another open connection"
    READER = "keeps the record for about 4 s"
    SEQUENCES = "A consumer sequence may repeat"
    PENDING = "the pending count"
    FLOOR = "`ack_floor` and `delivered`"
    FAR_PURGE = "Purging beyond the last sequence"
    ADVISORIES = "A purge by subject publishes `MSG_TERMINATED`"
    TOMBSTONE = "treats a deleted key as absent"


def is_wild(subject: str) -> bool:
    return "*" in subject or ">" in subject


@dataclass
class Consumer:
    name: str
    config: dict[str, Any]
    filter: str
    since: int  # the stream's last sequence when it got this filter
    held: dict[int, tuple[Message, Message]] = field(default_factory=dict)  # ours, theirs
    returned: set[int] = field(default_factory=set)  # those of `held` that will come again
    left_out: set[int] = field(default_factory=set)  # by earlier filters
    floor: int = 0  # the consumer sequence up to which nats-server 2.9 ignores answers

    def answerable(self) -> list[int]:
        return sorted(seq for seq, pair in self.held.items() if pair[1].delivery > self.floor)


class Run:
    """One seed."""

    def __init__(self, seed: int, node: Node, theirs: str) -> None:
        ours = node.address("nats")
        self.node = node
        self.may_restart = seed % 4 == 0
        self.dice = random.Random(seed)
        self.stream = f"s{seed}"
        self.retention = ["limits", "interest", "workqueue"][seed % 3]
        self.peers = self.ours, self.theirs = Peer(ours), Peer(theirs)
        self.watchers = Peer(ours), Peer(theirs)
        self.consumers: dict[str, Consumer] = {}
        self.words: dict[int, str] = {}  # by sequence
        self.max_msgs = self.dice.choice([-1, -1, 12]) if self.retention == "limits" else -1
        self.has_leftovers = False  # nats-server may keep messages that no consumer needs
        self.has_reader = False  # Differs.READER
        self.untold: set[tuple[str, int]] = set()  # messages whose advisories are not compared
        self.history: list[str] = []

    # --- comparing ---

    def same(self, look: Callable[[Peer], T]) -> T:
        ours, theirs = map(look, self.peers)
        assert ours == theirs, f"\nRailgun:     {ours}\nnats-server: {theirs}"
        return ours

    def soon_same(self, look: Callable[[Peer], object]) -> None:
        try:
            wait_for(lambda: look(self.ours) == look(self.theirs))
        except TimeoutError:
            self.same(look)

    def api(self, subject: str, body: object = None, *names: str) -> bool:
        """Compare the error code and these members of the answers. Return whether it worked."""

        def look(peer: Peer) -> list[object]:
            answer = peer.api(subject, body)
            return [answer.get("error", {}).get("err_code"), *map(answer.get, names)]

        self.history.append(f"{subject} {body or ''}")
        return self.same(look)[0] is None

    def stored(self, peer: Peer, seq: int) -> list[object] | None:
        found = peer.api(f"STREAM.MSG.GET.{self.stream}", {"seq": seq}).get("message")
        return found and [found.get(name) for name in ("seq", "subject", "hdrs", "data")]

    def info(self, peer: Peer, consumer: Consumer) -> Any:
        return peer.api(f"CONSUMER.INFO.{self.stream}.{consumer.name}")

    def check_stream(self) -> None:
        def look(peer: Peer) -> list[int]:
            state = peer.api(f"STREAM.INFO.{self.stream}")["state"]
            return [state[name] for name in names]

        names = ["last_seq", "consumer_count"]
        if self.retention == "limits":  # else Differs.STAYED
            names += ["messages", "first_seq"]
        self.soon_same(look)

    def check_record(self) -> None:
        seq = self.dice.randint(1, len(self.words) + 1)
        self.history.append(f"get {seq}")
        is_needed = not self.has_leftovers or self.retention == "workqueue"
        if self.retention == "limits" or (is_needed and self.stored(self.theirs, seq)):
            self.same(lambda peer: self.stored(peer, seq))

    def check_consumer(self, consumer: Consumer) -> None:
        def look(peer: Peer) -> dict[str, object]:
            info = self.info(peer, consumer)
            seen = {}  # not Differs.FLOOR
            if self.retention != "workqueue" or not consumer.left_out:  # Differs.LEFT_OUT
                seen["num_ack_pending"] = info["num_ack_pending"]
            if self.retention == "limits":  # else Differs.STAYED
                seen["num_pending"] = info["num_pending"]
            return seen

        self.history.append(f"info {consumer.name}")
        self.soon_same(look)

    def check_advisories(self) -> None:
        def look(peer: Peer) -> list[Any]:
            watcher = self.watchers[self.peers.index(peer)]
            watcher.api("INFO")
            told = [(each.subject, json.loads(each.payload)) for each in watcher.others]
            names = "type", "stream", "consumer", "stream_seq", "deliveries"
            return sorted(
                [subject, *map(body.get, names)]
                for subject, body in told
                if (body["consumer"], body["stream_seq"]) not in self.untold
            )

        self.soon_same(look)

    # --- the stream ---

    def publish(self, word: str = "") -> int:
        """Return the sequence. A message with a given word is always stored."""
        headers = ""
        if not word:
            word = self.dice.choice(WORDS)
            expected = len(self.words) + self.dice.randrange(2)
            headers = self.dice.choice(
                [
                    "",
                    "Colour: red\r\n",
                    f"Nats-Msg-Id: {self.dice.randrange(12)}\r\n",
                    f"Nats-Expected-Last-Sequence: {expected}\r\n",
                ]
            )

        def look(peer: Peer) -> list[Any]:
            answer = json.loads(peer.request(f"{self.stream}.{word}", payload, headers).payload)
            error = answer.get("error", {}).get("err_code")
            if answer.get("duplicate") and self.retention == "interest":
                answer["seq"] = 0  # nats-server 2.9 forgets it if nobody had an interest
            return [answer.get("seq", 0), answer.get("duplicate", False), error]

        payload = f"job {len(self.history)}"
        seq: int = self.same(look)[0]
        self.history.append(f"publish {word} {headers.strip()}: {seq}")
        if seq != 0:
            self.words.setdefault(seq, word)
        if 0 < self.max_msgs < seq:
            self.check_stream()  # Differs.REMOVED_LATER
            self.forget_removed()
        return seq

    def purge(self) -> None:
        is_exact = self.retention == "limits"  # else Differs.STAYED
        kind = self.dice.choice(["all", "seq", "keep" if is_exact else "seq"])
        for consumer in self.consumers.values():
            if kind != "all" and consumer.held:  # nats-server 2.9 would miscount them
                self.work_off(consumer)
        seq = self.dice.randint(2, len(self.words) + 1)  # Differs.FAR_PURGE
        while seq in self.words and not self.stored(self.theirs, seq):
            seq += 1  # nats-server 2.9 would bring this one back
        body = {"all": {}, "seq": {"seq": seq}, "keep": {"keep": self.dice.randint(1, 9)}}[kind]
        self.api(f"STREAM.PURGE.{self.stream}", body, *["purged"] * is_exact)
        self.forget_removed()

    def forget_removed(self) -> None:
        for consumer in self.consumers.values():
            for seq in [seq for seq in consumer.held if not self.stored(self.theirs, seq)]:
                self.untold.add((consumer.name, seq))  # Differs.ADVISORIES
                del consumer.held[seq]
                consumer.returned.discard(seq)

    def reconnect(self) -> None:
        self.history.append("reconnect")
        for peer in self.peers:
            peer.close()
            peer.connect()

    def connect_too(self) -> None:
        if any(it.held and it.config["ack_policy"] == "all" for it in self.consumers.values()):
            return  # Differs.ACK_ALL
        self.history.append("another connection")
        for peer in self.peers:
            peer.connect()

    def restart(self) -> None:
        """Restart only Railgun, in good order. That must change nothing."""
        self.check_advisories()
        self.history.append("restart")
        self.node.adminctl("down")
        self.node.up()
        for peer in self.ours, self.watchers[0]:
            peer.sockets.clear()
            peer.address = self.node.address("nats")
            peer.connect()
        self.watch(self.watchers[0])

    def watch(self, watcher: Peer) -> None:
        for kind in "MAX_DELIVERIES", "MSG_TERMINATED":
            watcher.send(f"SUB $JS.EVENT.ADVISORY.CONSUMER.{kind}.{self.stream}.* {kind}")
        watcher.api("INFO")

    # --- consumers ---

    def configure(self, name: str, config: dict[str, Any], filter_: str) -> bool:
        subject = f"CONSUMER.CREATE.{self.stream}.{name}"
        if filter_:
            config = config | {"filter_subject": f"{self.stream}.{filter_}"}
        return self.api(subject, {"stream_name": self.stream, "config": config})

    def has_rival(self, name: str, filter_: str) -> bool:
        others = [each for each in self.consumers.values() if each.name != name]
        taken = {word for each in others for word in FILTERS[each.filter]}
        taken |= {self.words[seq] for each in others for seq in each.held}  # Differs.TWO_HOLDERS
        return self.retention == "workqueue" and not taken.isdisjoint(FILTERS[filter_])

    def create(self) -> None:
        choice = self.dice.choice
        name = choice(["one", "two", "three"])
        if name in self.consumers:
            return
        if self.retention == "interest" and any(
            self.holds_others(each, each.filter) for each in self.consumers.values()
        ):
            return  # nats-server 2.9 would remove those messages, as in change_filter
        config: dict[str, Any] = {"name": name, "ack_policy": "explicit", "deliver_policy": "all"}
        config |= choice([{"durable_name": name}, {"inactive_threshold": HOUR}])
        if self.retention != "workqueue":
            config["ack_policy"] = choice(["explicit", "explicit", "all", "none"])
            config["deliver_policy"] = choice(["all", "all", "new", "last", "by_start_sequence"])
        if self.retention == "interest" and (
            self.has_leftovers
            or config["ack_policy"] == "all"
            or config["deliver_policy"] == "last"
        ):
            config["deliver_policy"] = "new"  # Differs.STAYED and GIVEN_UP
        if config["deliver_policy"] == "by_start_sequence":
            config["opt_start_seq"] = self.dice.randint(1, len(self.words) + 1)
        if self.dice.randrange(3) == 0:
            config["deliver_subject"] = f"to.{self.stream}.{name}"
        elif config["ack_policy"] != "none":
            config["max_ack_pending"] = choice([3, 1000])
        if config["ack_policy"] != "none":
            config |= {"ack_wait": HOUR, "max_deliver": choice([-1, -1, 1, 2, 3])}
        config["headers_only"] = self.dice.randrange(8) == 0
        filter_ = choice(["", *FILTERS])
        if filter_ and self.has_rival(name, filter_):
            filter_ = ""  # of the overlaps, nats-server 2.9 notices only some
        if self.configure(name, config, filter_):
            self.has_reader |= config["ack_policy"] == "none" and "durable_name" not in config
            self.consumers[name] = Consumer(name, config, filter_, len(self.words))

    def holds_others(self, consumer: Consumer, filter_: str) -> bool:
        return any(self.words[seq] not in FILTERS[filter_] for seq in consumer.held)

    def delete(self, consumer: Consumer) -> None:
        self.api(f"CONSUMER.DELETE.{self.stream}.{consumer.name}")
        del self.consumers[consumer.name]

    def change_limit(self, consumer: Consumer) -> None:
        if "max_ack_pending" in consumer.config:
            least = len(consumer.held)  # Differs.LOWER_LIMIT
            consumer.config["max_ack_pending"] = max(self.dice.choice([2, 5, 1000]), least)
            assert self.configure(consumer.name, consumer.config, consumer.filter)

    def change_filter(self, consumer: Consumer) -> None:
        filter_ = self.dice.choice([*FILTERS])
        if self.has_rival(consumer.name, filter_):
            return
        if is_wild(filter_) and not is_wild(consumer.filter):
            return  # nats-server 2.9 would take it literally
        if self.retention == "interest" and consumer.filter and not filter_:
            return  # nats-server 2.9.10 would drop new messages that no other consumer wants
        self.catch_up(consumer)  # else it is unknown how far each server has looked ahead
        is_shared = self.retention == "interest" and len(self.consumers) > 1
        if is_shared and self.holds_others(consumer, filter_):
            return  # nats-server 2.9 would remove them when the others have acknowledged them
        old = FILTERS[consumer.filter]
        consumer.left_out |= {seq for seq, word in self.words.items() if word not in old}
        if self.retention != "interest":  # Differs.NEW_FILTER
            for _ in range(self.dice.randrange(4)):
                self.publish()
        if self.configure(consumer.name, consumer.config, filter_):
            consumer.filter, consumer.since = filter_, len(self.words)
            self.has_leftovers = True

    # --- deliveries ---

    def is_extra(self, consumer: Consumer, message: Message) -> bool:
        """Is it one that only Railgun delivers? Then finish it."""
        if self.retention == "limits" or message.seq > consumer.since:
            return False
        if message.attempt != 1 or message.seq in consumer.held:
            return False
        if self.retention == "workqueue" and message.seq in consumer.left_out:  # Differs.LEFT_OUT
            self.theirs.api(f"STREAM.MSG.DELETE.{self.stream}", {"seq": message.seq})
        elif self.stored(self.theirs, message.seq):  # else Differs.STAYED
            return False
        if consumer.config["ack_policy"] != "none":
            assert self.ours.answer(message, "+ACK") == ""
        return True

    def note(self, consumer: Consumer, ours: list[Message], theirs: list[Message]) -> None:
        """Compare deliveries, but not Differs.SEQUENCES and PENDING."""
        self.history.append(f"{consumer.name} gets {[(each.seq, each.attempt) for each in ours]}")
        count = len(consumer.returned)
        for messages in ours, theirs:
            messages[:count] = sorted(messages[:count])  # Differs.ORDER
        self.same(lambda peer: ours if peer is self.ours else theirs)
        consumer.returned -= {message.seq for message in ours}
        if consumer.config["ack_policy"] != "none":
            consumer.held |= {one.seq: (one, other) for one, other in zip(ours, theirs)}

    def pull(self, consumer: Consumer) -> list[int]:
        name = f"{self.stream}.{consumer.name}"
        batch = len(consumer.returned) + self.dice.randint(1, 5)  # Differs.ORDER
        ours: list[Message] = []
        while len(ours) < batch:
            got = self.ours.pull(name, batch - len(ours), no_wait=True)
            wanted = [message for message in got if not self.is_extra(consumer, message)]
            ours += wanted
            if wanted == got:
                break
        theirs = self.theirs.pull(name, len(ours), expires=PATIENCE // 2 * SECOND) if ours else []
        if len(ours) < batch:  # under load, this may miss a message: then a later pull differs
            theirs += self.theirs.pull(name, 1, expires=SECOND // 500)
        self.note(consumer, ours, theirs)
        return [message.seq for message in ours]

    def listen(self, consumer: Consumer, last: int) -> None:
        """Subscribe to a push consumer until it has sent the stream's last message."""

        def take(peer: Peer) -> list[Message]:
            peer.send(f"SUB {consumer.config['deliver_subject']} push")
            messages = [peer.receive("push")]
            while messages[-1].seq != last:
                messages.append(peer.receive("push"))
            peer.send("UNSUB push")
            wait_for(lambda: not self.info(peer, consumer).get("push_bound"))
            assert not peer.others, peer.others
            return messages

        ours = [message for message in take(self.ours) if not self.is_extra(consumer, message)]
        self.note(consumer, ours, take(self.theirs))

    def catch_up(self, consumer: Consumer, last: int = 0) -> None:
        """Take all messages up to the last one for the consumer. By default, publish that one."""
        last = last or self.publish(self.dice.choice(FILTERS[consumer.filter]))
        if "deliver_subject" in consumer.config:
            self.listen(consumer, last)
            return
        while last not in (got := self.pull(consumer)):
            if not got:  # max_ack_pending
                assert consumer.held, f"{last} does not come"
                self.answer(consumer, consumer.answerable()[0], "+ACK")

    def take(self, consumer: Consumer) -> None:
        if "deliver_subject" in consumer.config:
            self.catch_up(consumer)
        else:
            self.pull(consumer)

    def answer(self, consumer: Consumer, seq: int, word: str) -> None:
        self.history.append(f"{consumer.name} says {word} to {seq}")
        pair = consumer.held[seq]
        self.same(lambda peer: peer.answer(pair[self.peers.index(peer)], word))
        if word in ("+ACK", "+TERM"):
            first = seq
            if consumer.config["ack_policy"] == "all":
                first, consumer.floor = 0, pair[1].delivery
            consumer.held = {n: it for n, it in consumer.held.items() if not first <= n <= seq}
            consumer.returned &= {*consumer.held}
        elif word == "-NAK" and pair[0].attempt == consumer.config["max_deliver"]:
            self.give_up(consumer, seq)
        elif word == "-NAK":
            consumer.returned.add(seq)

    def give_up(self, consumer: Consumer, seq: int) -> None:
        del consumer.held[seq]
        self.catch_up(consumer)  # both notice it only when they would deliver it
        if self.max_msgs > 0 and not self.stored(self.theirs, seq):
            self.untold.add((consumer.name, seq))  # Differs.ADVISORIES
        self.has_leftovers = True
        if self.retention == "workqueue":  # Differs.GIVEN_UP
            self.same(lambda peer: self.stored(peer, seq))
            self.theirs.api(f"STREAM.MSG.DELETE.{self.stream}", {"seq": seq})

    def work(self, consumer: Consumer) -> None:
        for _ in range(self.dice.randint(1, 3)):
            if consumer.answerable():
                seq = self.dice.choice(consumer.answerable())
                words = ["+ACK", "+ACK", "+TERM"]
                if seq not in consumer.returned:
                    words += ["-NAK", "-NAK", "-NAK", "-NAK 1.5h", "+WPI"]
                self.answer(consumer, seq, self.dice.choice(words))

    def neglect(self) -> None:
        """Answer nothing, with a short deadline. Only the order of the attempts is left open."""
        attempts, wait = self.dice.randint(2, 3), SECOND // 100
        config = {"durable_name": "lazy", "ack_policy": self.dice.choice(["explicit", "all"])}
        name, value = self.dice.choice([("ack_wait", wait), ("backoff", [wait] * (attempts - 1))])
        assert self.configure("lazy", {**config, name: value, "max_deliver": attempts}, "")
        count = self.ours.api(f"STREAM.INFO.{self.stream}")["state"]["messages"]

        def look(peer: Peer) -> list[Message]:
            messages = []
            for _ in range(attempts if count else 0):
                messages += peer.pull(f"{self.stream}.lazy", count)
                peer.close()
                peer.connect()
            return sorted(messages)

        self.untold |= {("lazy", message.seq) for message in self.same(look)}
        self.api(f"CONSUMER.DELETE.{self.stream}.lazy")

    # --- the whole ---

    def step(self) -> None:
        general: list[Callable[[], object]] = [self.publish] * 12 + [self.create] * 3
        general += [self.reconnect, self.connect_too, self.check_stream, self.check_record]
        special = [self.take] * 8 + [self.work] * 10 + [self.check_consumer] * 2
        special += [self.change_filter, self.change_filter, self.change_limit]
        if self.dice.randrange(60) == 0 and self.words:
            self.purge()
        elif not self.consumers or self.dice.randrange(2) == 0:
            self.dice.choice(general)()
        else:
            action = self.dice.choice(special) if self.dice.randrange(20) else self.delete
            action(self.dice.choice([*self.consumers.values()]))

    def work_off(self, consumer: Consumer, last: int = 0) -> None:
        self.catch_up(consumer, last)
        while consumer.held:
            self.answer(consumer, max(consumer.held), "+ACK")
        self.check_consumer(consumer)

    def play(self) -> None:
        for watcher in self.watchers:
            self.watch(watcher)
        config = {"name": self.stream, "subjects": [f"{self.stream}.>"], "max_msgs": self.max_msgs}
        config |= {"retention": self.retention, "duplicate_window": HOUR}
        assert self.api(f"STREAM.CREATE.{self.stream}", config)
        for step in range(STEPS):
            self.step()
            if self.may_restart and step == STEPS // 2:
                self.restart()
        if self.retention == "limits":
            self.neglect()
        if self.retention == "workqueue":  # a new consumer must get every unfinished job
            for consumer in [*self.consumers.values()]:
                self.delete(consumer)
            last = {"durable_name": "last", "ack_policy": "explicit", "ack_wait": HOUR}
            assert self.configure("last", last, "")
            self.consumers["last"] = Consumer("last", last, "", len(self.words))
        lasts = {word: self.publish(word) for word in WORDS}
        for consumer in self.consumers.values():
            self.work_off(consumer, max(lasts[word] for word in FILTERS[consumer.filter]))
        self.check_stream()
        self.check_advisories()
        if self.retention != "limits" and self.consumers and not self.has_reader:
            info = f"STREAM.INFO.{self.stream}"
            wait_for(lambda: self.ours.api(info)["state"]["messages"] == 0)
        self.finish()

    def finish(self) -> None:
        assert self.api(f"STREAM.DELETE.{self.stream}")
        for peer in *self.peers, *self.watchers:
            peer.close()


class KeyRun(Run):
    """One seed for what buckets need: limits and conditions for each subject, and removals."""

    def subject(self) -> str:
        return f"{self.stream}.{self.dice.choice([*FILTERS]) or '>'}"

    def put(self) -> None:
        subject = f"{self.stream}.{self.dice.choice(WORDS)}"
        found = self.ours.api(f"STREAM.MSG.GET.{self.stream}", {"last_by_subj": subject})
        last = found.get("message", {"seq": 0})
        wrong = 0 if last.get("data") else last["seq"] + 1  # Differs.TOMBSTONE
        expect, rollup = "Nats-Expected-Last-Subject-Sequence: {}\r\n", "Nats-Rollup: sub\r\n"
        choices = ["", "", "", expect.format(last["seq"]), expect.format(wrong)]
        if self.max_msgs < 0:  # a full nats-server also refuses what makes room
            choices += [rollup, "KV-Operation: DEL\r\n", f"KV-Operation: PURGE\r\n{rollup}"]
        headers = self.dice.choice(choices)
        payload = "" if "KV-" in headers else f"value {len(self.history)}"

        def look(peer: Peer) -> Any:
            answer = json.loads(peer.request(subject, payload, headers).payload)
            return answer.get("error") or answer["seq"]

        self.history.append(f"put {subject} {headers!r}")
        if isinstance(seq := self.same(look), int):
            self.words[seq] = subject

    def any_seq(self) -> int:
        return self.dice.randint(max(len(self.words) - 8, 1), len(self.words) + 1)

    def get(self) -> None:
        seq, subject = self.any_seq(), self.subject()
        bodies = {"seq": seq}, {"last_by_subj": subject}, {"seq": seq, "next_by_subj": subject}
        body = json.dumps(self.dice.choice(bodies))

        def look(peer: Peer) -> list[str]:
            answer = peer.request(f"$JS.API.DIRECT.GET.{self.stream}", body)
            lines = answer.headers.splitlines()
            return [answer.payload, *sorted(line for line in lines if "Time" not in line)]

        self.history.append(f"get {body}")
        self.same(look)

    def remove(self) -> None:
        if self.dice.randrange(2):
            # nats-server 2.9 forgets a subject's older messages if its newest one is deleted
            first = self.ours.api(f"STREAM.MSG.GET.{self.stream}", {"next_by_subj": self.subject()})
            body = {"seq": first.get("message", {"seq": 1})["seq"], "no_erase": True}
            self.history.append(f"delete {body}")  # the codes differ between versions
            self.same(lambda peer: "error" in peer.api(f"STREAM.MSG.DELETE.{self.stream}", body))
        else:
            more: Any = self.dice.choice([{}, {"keep": 1}, {"seq": max(self.any_seq(), 2)}])
            self.api(f"STREAM.PURGE.{self.stream}", {"filter": self.subject(), **more}, "purged")

    def check_state(self) -> None:
        body = {"subjects_filter": self.subject()}

        def look(peer: Peer) -> list[object]:
            info = peer.api(f"STREAM.INFO.{self.stream}", body)
            names = ["messages", "first_seq", "last_seq", "num_deleted", "subjects"]
            names += ["num_subjects"] * info["config"]["allow_rollup_hdrs"]
            return [info["state"].get(name) for name in names]

        self.history.append(f"info {body}")
        self.same(look)

    def check_list(self) -> None:
        subject, policy = self.subject(), self.dice.choice(["all", "last_per_subject"])

        def look(peer: Peer) -> list[object]:
            inbox, count = peer.watch(self.stream, subject, policy)
            return [count, *((it, it.pending) for it in (peer.listing(inbox) if count else []))]

        self.history.append(f"list {policy} {subject}")
        self.same(look)

    def play(self) -> None:
        self.stream += "keys"
        self.max_msgs = self.dice.choice([-1, -1, 3])
        is_table = self.dice.randrange(4) != 0
        config = {"name": self.stream, "subjects": [f"{self.stream}.>"], "max_msgs": self.max_msgs}
        config |= {"discard": "new", "allow_direct": True, "allow_rollup_hdrs": is_table}
        config["max_msgs_per_subject"] = self.dice.choice([-1, 1, 3]) if is_table else -1
        assert self.api(f"STREAM.CREATE.{self.stream}", config)
        steps = [self.put] * 8 + [self.get] * 3 + [self.remove] * 2 + [self.check_state]
        for _ in range(STEPS):
            self.dice.choice(steps + [self.check_list] * is_table)()
        self.finish()


def main() -> None:
    if not Path(NATS_SERVER).exists():
        print("skipped jetstream_compare_test: nats-server is not installed")
        return
    seeds = range(SEED, SEED + int(os.environ.get("JETSTREAM_RUNS", RUNS)))
    manual = " ".join((HERE / "../../docs/use/jetstream.md").read_text().split())
    assert not [each for each in Differs if each.value not in manual]
    env = {"RAILGUN_LOGD_RETENTION_INTERVAL": "10ms"}
    with Node("--nats-port", "0", env=env) as node, nats_server() as theirs:
        for kind, seed in itertools.product((KeyRun, Run), seeds):
            run = kind(seed, node, theirs)
            try:
                run.play()
            except Exception:
                print(*run.history, f"FAILED seed {seed}", sep="\n", flush=True)
                raise
    print(f"{len(seeds)} passed, 0 failed")


if __name__ == "__main__":
    main()
