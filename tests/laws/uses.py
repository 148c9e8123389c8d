"""uses: what programs do with a stream (laws 1 and 5). A new use is a function with `@use`.

A use sends a request, and then writes into the subject's view what the answer has promised. So
after a refusal, the view must be as before. Each use has its own dice, so timing changes no later
choice. A refusal breaks a law, unless the use has named it in `Turn.allowed`.
"""

import base64
import json
from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random
from typing import Any

from kafka_batches import CODECS, ENOUGH_NOISE, PACKING, noise

from . import gateways, refusals, rows
from .compare import changed_settings
from .nodes import Node
from .rows import LIFETIMES_MS, Settings
from .verdict import Broken, Law, Refused, Unsure, eventually, expect, require, tolerating
from .views import Group, Job, Record, Spec, View
from .world import Receiver, Subject, World


class NoGroup(Exception):
    """The stream has no group left that a use could work with."""


@dataclass
class Turn:
    world: World
    subject: Subject
    view: View
    node: Node
    dice: Random
    allowed: set[str] = field(default_factory=set)  # the errors that the next request may get

    def allow_if(self, is_so: object, *errors: str) -> None:
        self.allowed = {*errors} if is_so else set()

    def key(self) -> str:
        return f"{self.view.name}.{self.dice.choice(['eu', 'us'])}.{self.dice.choice('abc')}"

    def groups(self) -> list[str]:
        """Leave out what may expire at any moment: a consumer would create it anew."""
        staying = self.view.groups.keys() - self.world.idle_groups(self.subject)
        return [name for name in ("drawn", "drawn", "plain") if name in staying]

    def group(self) -> tuple[str, Group, str]:
        """Choose a group. Return its name and its URL, too."""
        name = self.dice.choice(self.groups() or [""])
        if not name:
            raise NoGroup
        return name, self.view.groups[name], f"{self.subject.path}/groups/{name}"

    def lasting(self) -> dict[int, Record]:
        """Return the records that no setting is about to remove."""
        return {at: r for at, r in self.view.records.items() if at not in self.subject.passing}


Use = Callable[[Turn], None]
USES: list[tuple[Law, Use]] = []
# Timers, priorities and rates have their own turns and dice. So the other uses tell the same story
# with and without them, and the bugs of tests/planted/laws.txt rely on that.
JOB_USES: list[Use] = []


def use(law: Law, weight: int = 1) -> Callable[[Use], Use]:
    def register(function: Use) -> Use:
        USES.extend([(law, function)] * weight)
        return function

    return register


def job_use(function: Use) -> Use:
    JOB_USES.append(function)
    return function


def take_turn(world: World, subject: Subject, law: Law, function: Use) -> None:
    dice = Random((subject.job_dice if function in JOB_USES else subject.dice).random())
    turn = Turn(world, subject, subject.view, dice.choice(world.nodes), dice)
    step = function.__name__.replace("_", " ")
    with world.checking(law, step, subject.name):
        try:
            function(turn)
        except NoGroup:
            pass
        except Refused as refusal:
            allowed = ", ".join(sorted(turn.allowed)) or "no refusal"
            require(refusals.is_among(refusal, turn.allowed), f"{refusal} (allowed: {allowed})")
            world.machine.note(f"# refused: {refusal.error}")
            law, step = Law.LOOKING, f"{step}, {refusal}"
        except Unsure as reason:  # it could take effect at any later time
            print(f"{subject.name} is no longer watched: {reason}")
            world.unsure += 1
            del world.subjects[subject.name]
    if subject.name in world.subjects:
        with world.checking(law, step, subject.name):
            world.judge(subject)


# --- settings ---


def filled(world: World, name: str, settings: Settings) -> Settings:
    text = json.dumps(settings).replace("NAME", name).replace("RECEIVER", world.receiver)
    return dict(json.loads(text))


def create(world: World, name: str, settings: Settings) -> None:
    """Make a stream with a drawn and a plain group, perhaps a push, and an exchange."""

    def put(path: str, given: Settings) -> None:
        idle = refusals.without_effect(Spec().put(given))
        given = {setting: value for setting, value in given.items() if setting not in idle}
        try:
            world.node.ensure(path, rows.nested(given))
        except Refused as refusal:
            raise Broken(f"{refusal}. If that is a rule, add it to tests/laws/rows.py") from None
        shown = Spec().put(world.node.get(path)["spec"])
        wrong = [
            *changed_settings(Spec().put(given), shown, {*shown} - {*given} | {"push.headers"})
        ]
        require(not wrong, f"{path}: {wrong}")

    settings = filled(world, name, settings)
    stream, group = rows.of_kind("stream", settings), rows.of_kind("group", settings)
    put(f"streams/{name}", stream)
    put(f"streams/{name}/groups/drawn", {p: v for p, v in group.items() if "push." not in p})
    if group.get("start.at") == "offset":  # a first consumer is refused once that record is gone
        world.node.http("POST", f"streams/{name}/groups/drawn/fetch?limit=1&wait=100ms")
    put(f"streams/{name}/groups/plain", {"dlq.stream": f"{name}-letters"})
    if "push.url" in group:
        group = {p: v for p, v in group.items() if p not in ("priorities", "weights")}
        put(f"streams/{name}/groups/push", group | {"mode": "exclusive", "order": "strict"})
    exchange = rows.of_kind("exchange", settings)
    world.exchanges[name] = [f"--{path.replace('_', '-')}={v}" for path, v in exchange.items()]
    with world.quietly():
        world.node.insist("es", "ensure", name, *world.exchanges[name])
    world.watch(f"{name}-letters")
    world.judge(world.watch(name))


def set_one(turn: Turn, kind: str, spec: Spec, url: str, *names: str, only: str = "") -> str:
    """`only` is a path of `rows.JOB_ROWS`. Without it, one of the other rows is drawn."""
    jobs, usual = rows.of_kind(kind, rows.JOB_ROWS), rows.of_kind(kind, rows.ROWS)
    choices = {p: v for p, v in usual.items() if "push." not in p and p not in jobs}
    if spec.get("mode") == "keyed" or "priorities" in spec:
        del choices["filter"]  # afterwards, no list would show which messages were passed over
    path = only or turn.dice.choice(list(choices))
    value = turn.dice.choice((choices | jobs)[path])
    change = filled(turn.world, names[0], {path: path not in spec if value is True else value})
    if path.startswith("start."):  # one value in several fields
        change = {"start.at": spec.get("start.at", "first")} | change
    if path == "max_in_flight" and spec[path] == spec["max_in_flight_member"]:
        turn.subject.free.add("max_in_flight_member")  # that is its default
    turn.allowed = {*refusals.of_change(kind, spec, change)}
    # To an ensure, one replica means any number, and a table includes its defaults.
    if (turn.dice.random() < 0.5 and len(change) == 1) or path in ("replicas", "table"):
        text = rows.as_text(change[path])
        text = text.replace(",", "ms,") + "ms" if path.endswith("_ms") else text
        text += "B" * path.endswith("_bytes")
        turn.node.adminctl(kind, "set", *names, f"{path}={text}", "--allow-data-loss")
    else:
        version = turn.world.node.get(url)["version"] + 1
        turn.node.http("PUT", f"{url}?version={version}&allow_data_loss=true", rows.nested(change))
    spec.put(change)
    if path in rows.RESETS:
        spec.pop(rows.RESETS[path], None)
    if change.get("start.at") == "first":  # the default is not shown
        turn.subject.free.add("start.at")
    return path


@use(Law.LOOKING, 2)
def set_a_field_of_the_stream(turn: Turn) -> None:
    path = set_one(turn, "stream", turn.view.spec, turn.subject.path, turn.view.name)
    if path.startswith("dedup."):
        turn.subject.ids.clear()


@use(Law.LOOKING, 2)
def set_a_field_of_a_group(turn: Turn) -> None:
    name, group, url = turn.group()
    if set_one(turn, "group", group.spec, url, turn.view.name, name) == "filter":
        turn.subject.free |= {"positions", f"group {name}"}


@use(Law.LOOKING)
def set_a_field_through_nats(turn: Turn) -> None:
    with turn.world.quietly():
        info = gateways.jetstream_ask(turn.node, f"STREAM.INFO.{turn.view.name}")
    change = {"description": "from NATS"}
    gateways.jetstream(turn.node, f"STREAM.UPDATE.{turn.view.name}", info["config"] | change)
    turn.view.spec.put(change)
    turn.subject.free.add("gateway")


@use(Law.LOOKING)
def set_a_field_of_a_group_through_nats(turn: Turn) -> None:
    name, group, _ = turn.group()
    both = f"{turn.view.name}.{name}"
    with turn.world.quietly():
        info = gateways.jetstream_ask(turn.node, f"CONSUMER.INFO.{both}")
    change = {"description": "from NATS"}
    body = {"stream_name": turn.view.name, "action": "update", "config": info["config"] | change}
    is_queue = '"workqueue"' in turn.view.spec.get("gateway", "")
    turn.allow_if(is_queue and len(turn.view.groups) > 1, *refusals.RIVALS_IN_A_QUEUE)
    gateways.jetstream(turn.node, f"CONSUMER.CREATE.{both}", body)
    group.spec.put(change)
    turn.subject.free |= {"gateway", "kept_while_delayed"}


@use(Law.LOOKING)
def set_a_field_through_kafka(turn: Turn) -> None:
    size = turn.dice.choice(rows.ROWS["stream record_max_bytes"])
    gateways.kafka_set(turn.node, turn.view.name, "max.message.bytes", size)
    turn.view.spec.put({"record_max_bytes": size})


# --- records ---


def post(turn: Turn, record: Record) -> int:
    url, fence = f"{turn.subject.path}/records", turn.view.spec.get("fence", "")
    headers = {"Content_Type": "application/jsonl", "Railgun_Fence": fence}
    return int(turn.node.http("POST", url, record, **headers)["first_offset"])


def send(turn: Turn, record: Record) -> int:
    """Publish through any protocol that can carry the record. Return its offset."""
    node, name, spec = turn.node, turn.view.name, turn.view.spec
    key, payload, fence = record["key"], record["payload"], spec.get("fence", "")
    way = turn.dice.choice(["native", "http", "kafka", "nats"])
    if way == "kafka" and "ttl_ms" not in record:
        record.pop("id", None)
        turn.allowed = {*refusals.of_publish(turn.view, [record], has_fence=False)}
        return gateways.kafka_produce(node, name, [(key, payload)], turn.dice.choice([*CODECS]))
    if way == "nats" and "ttl_ms" not in record and "subjects" in spec:
        header = f"Nats-Msg-Id: {record['id']}\r\n" if "id" in record else ""
        whole = record | {"payload": header + payload}
        turn.allowed = {*refusals.of_publish(turn.view, [whole], has_fence=False)}
        return int(gateways.nats_request(node, key, payload, header)["seq"])
    turn.allowed = {*refusals.of_publish(turn.view, [record], has_fence=True)}
    if way == "native" and "ttl_ms" not in record:
        options = ["--fence", fence] * bool(fence) + ["--id", record.get("id", "")] * (
            "id" in record
        )
        return int(node.adminctl("pub", name, payload, "--key", key, *options)["first_offset"])
    return post(turn, record)


def with_room(turn: Turn, request: Callable[[], int]) -> int:
    """A stream may learn late that it has room again."""

    def attempt() -> int:
        try:
            return request()
        except Refused as refusal:
            is_late = refusals.is_among(refusal, {"QUOTA"} - turn.allowed)
            expect(not is_late, f"the stream has room, but {refusal}")
            raise

    return eventually(attempt, repeatable=False)


def stored(turn: Turn, record: Record, offset: int) -> None:
    view = turn.view
    require(offset == view.next_offset, f"a record got offset {offset}, not {view.next_offset}")
    view.add(record)


@use(Law.SUCCESS, 12)
def publish(turn: Turn) -> None:
    spec, tag = turn.view.spec, f"{turn.dice.getrandbits(32):x}"
    record: Record = {"key": turn.key(), "payload": tag + "x" * turn.dice.choice([0, 0, 90, 400])}
    if spec["dedup.mode"] != "auto" or not turn.world.machine.earlier:  # that ignores its IDs
        record["id"] = tag
    if turn.dice.random() < 0.3 and "table" in spec:
        record |= {"ttl_ms": turn.dice.choice(LIFETIMES_MS), "replaces": True}
    began_ms = turn.world.machine.now_ms()
    offset = with_room(turn, lambda: send(turn, record))
    stored(turn, record, offset)
    if "id" in record:
        turn.subject.ids[tag] = {"offset": offset, "ts_us": began_ms * 1000}


def produce_large(turn: Turn, codec: str) -> None:
    """The batch stays packed, if the stream's settings allow that."""
    pairs = [(turn.key(), noise(turn.dice, ENOUGH_NOISE // 3) + "x" * 300) for _ in range(3)]
    records = [{"key": key, "payload": payload} for key, payload in pairs]
    turn.allowed = {*refusals.of_publish(turn.view, records, has_fence=False)}
    first = with_room(turn, lambda: gateways.kafka_produce(turn.node, turn.view.name, pairs, codec))
    for offset, record in enumerate(records, first):
        stored(turn, record, offset)


@use(Law.SUCCESS, 4)
def produce_a_large_batch(turn: Turn) -> None:
    produce_large(turn, turn.dice.choice(PACKING))


def produce_with_each_codec(turn: Turn) -> None:
    def count() -> int:
        return max(node.metrics()["packed_batches_total"] for node in turn.world.nodes)

    for codec in PACKING:
        before = count()
        produce_large(turn, codec)
        eventually(lambda: expect(count() > before, f"a batch with {codec} is not packed"))


@use(Law.GONE, 3)
def delete_a_key(turn: Turn) -> None:
    name, key, fence = turn.view.name, turn.key(), turn.view.spec.get("fence", "")
    frees = "table" in turn.view.spec and turn.view.values().get(key) in turn.lasting()
    turn.allow_if("refuse_when_full" in turn.view.spec and not frees, "QUOTA")
    if turn.dice.random() < 0.5 or fence:
        answer = turn.node.http("DELETE", f"streams/{name}/keys/{key}", Railgun_Fence=fence)
    else:
        answer = turn.node.adminctl("del", name, key)
    stored(turn, {"key": key, "payload": "", "is_null": True}, answer["offset"])


def erase(turn: Turn, key: str) -> None:
    """The key's timers and dead letters go with its records."""
    view, letters = turn.view, f"{turn.view.name}-letters"
    turn.node.insist("stream", "erase", view.name, "--key", key, "--yes", view.name)
    view.timers = {name: timer for name, timer in view.timers.items() if timer[1] != key}
    is_linked = any(group.spec.get("dlq.stream") == letters for group in view.groups.values())
    if is_linked and (target := turn.world.subjects.get(letters)):
        for at in [at for at, letter in target.view.records.items() if letter.get("key") == key]:
            headers = {h["name"]: h["value"] for h in target.view.records.pop(at)["headers"]}
            if group := view.groups.get(headers["rg-dlq-group"]):
                group.dead.discard(int(headers["rg-dlq-offset"]))


def erase_a_key(turn: Turn) -> None:
    """Choose a key that the stream has."""
    view = turn.view
    keys = [record["key"] for record in view.records.values()]
    key = turn.dice.choice(keys + [key for _, key in view.timers.values()] or [turn.key()])
    erase(turn, key)
    view.records = {at: record for at, record in view.records.items() if record["key"] != key}


@use(Law.SUCCESS)
def remove_records(turn: Turn) -> None:
    name, key, records = turn.view.name, turn.key(), turn.view.records
    way, offset = turn.dice.randrange(4), turn.dice.choice([*records][:4] or [1])
    if way == 0:
        turn.node.adminctl("stream", "purge", name, "--before", offset, "--yes", name)
        gone = [at for at in records if at < offset]
    elif way == 1:
        turn.allow_if(offset not in turn.lasting(), refusals.NOT_DELETED)
        gateways.jetstream(
            turn.node, f"STREAM.MSG.DELETE.{name}", {"seq": offset, "no_erase": True}
        )
        gone = [offset]
    else:
        # An erasure needs level 7, and destroys objects to which a disaster's old disk could point.
        if way == 3 and turn.world.has_jobs and not turn.world.machine.earlier:
            erase(turn, key)
        else:
            turn.node.http("DELETE", f"streams/{name}/records?key={key}")
        gone = [at for at in records if records[at]["key"] == key]
    for at in gone:
        records.pop(at, None)


@use(Law.SUCCESS)
def delete_and_undelete(turn: Turn) -> None:
    turn.node.http("DELETE", turn.subject.path)
    turn.node.adminctl("stream", "undelete", turn.view.name)


# --- timers, priorities and rates ---


def urgent_record(turn: Turn) -> Record:
    payload = f"{turn.dice.getrandbits(32):x}"
    return {"key": turn.key(), "payload": payload, "priority": turn.dice.choice([1, 2, 255])}


@job_use
def publish_with_a_priority(turn: Turn) -> None:
    record = urgent_record(turn)
    record["id"] = record["payload"]
    turn.allowed = {*refusals.of_publish(turn.view, [record], has_fence=True)}
    stored(turn, record, with_room(turn, lambda: post(turn, record)))


def set_timer(turn: Turn, after: str) -> tuple[str, Record]:
    """Set or move one. Return its name, and the record that it will publish."""
    view, name = turn.view, turn.dice.choice("abc")
    record = urgent_record(turn)
    turn.allow_if("timers" not in view.spec, "BAD_CONFIG")
    url, headers = f"{turn.subject.path}/timers/{name}", {"Railgun_Key": record["key"]}
    headers["Railgun_Priority"] = str(record["priority"])
    answer = turn.node.http("PUT", url, record["payload"], Railgun_After=after, **headers)
    result = "moved" if name in view.timers else "created"
    require(answer["result"] == result, f"the timer {name} is not {result}: {answer}")
    view.timers[name] = answer["due_us"], record["key"]
    return name, record


@job_use
def set_timers(turn: Turn) -> None:
    for _ in range(2):
        set_timer(turn, "3000d")


@job_use
def cancel_a_timer(turn: Turn) -> None:
    name = turn.dice.choice([*turn.view.timers] or ["none"])
    turn.allow_if(name == "none", "NOT_FOUND" if "timers" in turn.view.spec else "BAD_CONFIG")
    turn.node.http("DELETE", f"{turn.subject.path}/timers/{name}")
    require(turn.view.timers.pop(name, None), "a timer that was never set is cancelled")


@job_use
def let_a_timer_fire(turn: Turn) -> None:
    view, path = turn.view, turn.subject.path
    if "refuse_when_full" in view.spec:  # then it might wait
        return
    name, record = set_timer(turn, "1ms")
    eventually(
        lambda: expect(turn.node.get(path)["next_offset"] > view.next_offset, "no timer fires")
    )
    del view.timers[name]
    view.add(record)


def switch_timers(turn: Turn) -> None:
    set_one(turn, "stream", turn.view.spec, turn.subject.path, turn.view.name, only="timers")


@job_use
def set_a_field_for_jobs(turn: Turn) -> None:
    kind, path = turn.dice.choice(rows.JOBS).split()
    if kind == "stream":
        switch_timers(turn)
    else:
        name, group, url = turn.group()
        set_one(turn, kind, group.spec, url, turn.view.name, name, only=path)


# --- groups ---


def delivered(turn: Turn, group: Group, offset: int, payload: str) -> None:
    if offset in turn.view.records:  # a replayed dead letter may have no record
        require(offset in group.jobs, f"the finished message {offset} is delivered")
        require(payload == turn.view.records[offset]["payload"], f"message {offset} is {payload}")
        early_ms = (group.jobs[offset].due_ms or 0) - turn.world.machine.now_ms()
        require(early_ms < 60_000, f"message {offset} comes {early_ms:.0f} ms early")


def fetch(turn: Turn, name: str, url: str) -> Any:
    """Return one message, or None."""
    began_ms = turn.world.machine.now_ms()
    for message in turn.node.http("POST", f"{url}/fetch?limit=1&wait=100ms&lease=1h")["messages"]:
        turn.subject.joined_ms[name] = began_ms
        delivered(turn, turn.view.groups[name], message["offset"], message["payload"])
        return message
    return None


def letters(turn: Turn) -> list[str]:
    return [record["payload"] for record in turn.node.get(f"{turn.subject.path}-letters/records")]


@use(Law.SUCCESS, 8)
def work_over_http(turn: Turn) -> None:
    name, group, url = turn.group()
    how, delay_ms = (
        turn.dice.choice(["ack", "commit", "delay", "reject"]),
        turn.dice.choice(LIFETIMES_MS),
    )
    if not (message := fetch(turn, name, url)):
        return
    offset, body = message["offset"], {"receipts": [message["receipt"]]}
    failed = (group.jobs.get(offset, Job()).failed or 0) + 1
    has_letters = "dlq.stream" in group.spec
    turn.allow_if(group.buries or offset not in turn.lasting(), "STALE_DELIVERY")
    if how == "delay":
        turn.node.http("POST", f"{url}/nack?delay={delay_ms}ms", body)
        if group.is_strict:  # the later ones wait, too
            group.jobs = {at: Job(job.failed, None) for at, job in group.jobs.items()}
        group.jobs[offset] = Job(failed, turn.world.machine.now_ms() + delay_ms)
        if not (has_letters and 0 < group.spec.number("dlq.max_failed") <= failed):
            return
        group.dead.add(offset)
    elif how == "reject" and has_letters:
        turn.node.http("POST", f"{url}/nack?reject=true", body)
        group.dead.add(offset)
    elif how == "commit" and f"{turn.view.name}-letters" in turn.world.subjects:
        target, output = f"{turn.view.name}-letters", {"key": "out", "payload": message["receipt"]}
        body["outputs"] = [{"stream": target, "records": [output]}]
        turn.node.http("POST", f"{url}/commit", body)
        last = turn.node.get(f"streams/{target}/keys/out")
        require(last["payload"] == output["payload"], "the output of a transaction is missing")
    else:
        turn.node.http("POST", f"{url}/ack", body)
    if offset not in turn.lasting():
        turn.subject.free.add("list of dead letters")
    elif offset in group.dead:
        eventually(lambda: expect(message["payload"] in letters(turn), "a dead letter is missing"))
    group.jobs.pop(offset, None)


@use(Law.SUCCESS)
def work_natively(turn: Turn) -> None:
    name, group, _ = turn.group()
    options = "-n 1 --prefetch 1 --idle 200ms".split()
    for message in turn.node.adminctl("consume", turn.view.name, "-g", name, *options):
        delivered(turn, group, message["offset"], message["payload"])
        group.jobs.pop(message["offset"], None)


@use(Law.SUCCESS, 2)
def work_through_nats(turn: Turn) -> None:
    name, group, _ = turn.group()
    subject = f"$JS.API.CONSUMER.MSG.NEXT.{turn.view.name}.{name}"
    turn.world.machine.note(f"NATS: {subject}, +ACK")
    with gateways.nats(turn.node) as peer:
        message = peer.request(subject, json.dumps({"batch": 1, "expires": 200_000_000}))
        if message.status not in ("", "404", "408"):  # the last two: there is no message
            raise Refused(f"status {message.status}", message)
        if not message.status:
            delivered(turn, group, message.seq, message.payload)
            if status := peer.answer(message, "+ACK"):
                raise Unsure(f"+ACK: {status}")
            group.jobs.pop(message.seq, None)


@use(Law.SUCCESS)
def commit_through_kafka(turn: Turn) -> None:
    topic, name = turn.view.name, f"kafka-{turn.view.name}"
    floor = turn.dice.choice([*turn.lasting(), turn.view.next_offset]) - 1
    eventually(lambda: gateways.kafka_commit(turn.node, topic, name, floor))
    shown = eventually(lambda: gateways.kafka_committed(turn.node, topic, name))
    require(shown == floor, f"the committed offset is {shown} instead of {floor}")
    turn.view.groups.pop(name, None)
    turn.subject.excuses.discard("expiry of Kafka's offsets")
    turn.subject.free.add(f"group {name}")
    turn.subject.joined_ms[name] = turn.world.machine.now_ms()


@use(Law.SUCCESS)
def pause_or_resume(turn: Turn) -> None:
    _, group, url = turn.group()
    pauses = turn.dice.random() < 0.4
    turn.node.http("POST", f"{url}/{'pause' if pauses else 'resume'}")
    group.is_paused = pauses


@use(Law.SUCCESS)
def seek(turn: Turn) -> None:
    _, group, url = turn.group()
    to = turn.dice.choice([*turn.lasting(), turn.view.next_offset])
    turn.node.http("POST", f"{url}/seek?to={to}&allow_data_loss=true")
    group.jobs = {
        at: Job(None) for at, r in turn.view.records.items() if at >= to and group.wants(r)
    }
    group.dead = {at for at in group.dead if at < to}


@use(Law.SUCCESS)
def replay_dead_letters(turn: Turn) -> None:
    name, group, _ = turn.group()
    is_narrow = group.spec.number("max_waiting") < turn.view.next_offset  # earlier replays count
    turn.allow_if(group.passes_over and is_narrow, "TOO_LARGE")
    count = turn.node.adminctl("dlq", "replay", turn.view.name, name, "--all")["messages"]
    require(count == len(group.dead) or group.buries, f"{count} of {group.dead} are replayed")
    group.jobs |= {
        at: Job(0, None) for at in group.dead if group.wants(turn.view.records.get(at, {}))
    }
    group.dead.clear()


def finish_all_jobs(turn: Turn) -> None:
    """What the groups list as unfinished is really delivered. All delays must be over."""
    lasting = turn.lasting()
    for name, group in turn.view.groups.items():
        url = f"{turn.subject.path}/groups/{name}"

        def work() -> None:
            turn.node.http("POST", f"{url}/resume")
            group.is_paused = False
            while message := fetch(turn, name, url):
                with tolerating(*["STALE_DELIVERY"] * group.buries):
                    turn.node.http("POST", f"{url}/ack", {"receipts": [message["receipt"]]})
                    group.jobs.pop(message["offset"], None)
            left = group.jobs.keys() & lasting.keys()
            expect(not left or group.buries, f"group {name} does not deliver {sorted(left)}")

        if name in turn.groups():
            eventually(work, repeatable=False)


def wait_for_the_push(turn: Turn) -> None:
    push = turn.view.groups.get("push")
    if push and not push.buries:
        wanted = {(turn.view.name, r["payload"]) for r in turn.lasting().values() if push.wants(r)}
        eventually(
            lambda: expect(wanted <= Receiver.payloads, f"not pushed: {wanted - Receiver.payloads}")
        )


# --- looking ---


def agree(turn: Turn, who: str, payloads: dict[int, str]) -> None:
    known = {at: record["payload"] for at, record in turn.view.records.items()}
    wrong = [at for at in payloads if at < turn.view.next_offset and known.get(at) != payloads[at]]
    require(not wrong, f"{who} sees other records at {wrong}")
    require(turn.lasting().keys() <= payloads.keys(), f"{who} sees {[*payloads]} of {[*known]}")


@use(Law.LOOKING)
def read_natively(turn: Turn) -> None:
    records = turn.node.insist("read", turn.view.name)
    agree(turn, "adminctl", {record["offset"]: record["payload"] for record in records})


@use(Law.LOOKING)
def read_through_kafka(turn: Turn) -> None:
    name, wanted, payloads = turn.view.name, turn.lasting(), dict[int, str]()

    def read() -> None:
        gateways.kafka_describe(turn.node, name)
        while missing := wanted.keys() - payloads.keys():
            payloads.update(gateways.kafka_fetch(turn.node, name, min(missing)))
            expect(min(missing) in payloads, f"Kafka does not fetch record {min(missing)}")

    turn.world.machine.note(f"Kafka: Metadata, DescribeConfigs, Fetch {name}")
    eventually(read)
    agree(turn, "Kafka", payloads)


@use(Law.LOOKING)
def read_through_nats(turn: Turn) -> None:
    name, payloads = turn.view.name, {}
    gateways.jetstream_ask(turn.node, f"CONSUMER.LIST.{name}")
    for at in range(1, turn.view.next_offset):
        with tolerating(refusals.NO_MESSAGE), turn.world.quietly():
            found = gateways.jetstream_ask(turn.node, f"STREAM.MSG.GET.{name}", {"seq": at})
            payloads[at] = base64.b64decode(found["message"].get("data", "")).decode()
    agree(turn, "NATS", payloads)


@use(Law.LOOKING)
def look_up_keys(turn: Turn) -> None:
    lasting, values = turn.lasting(), turn.view.values()
    last = turn.node.get(f"{turn.subject.path}/records?last_per_key")
    listed = {record["key"]: record["offset"] for record in last if not record.get("is_null")}
    passing = {record["key"] for at, record in turn.view.records.items() if at not in lasting}
    for key in sorted({turn.key(), *values, *listed} - passing):
        found = None
        with tolerating("NOT_FOUND"):
            record = turn.node.get(f"{turn.subject.path}/keys/{key}")
            found = None if record.get("is_null") else record["offset"]
        seen = found, listed.get(key), values.get(key)
        require(len({*seen}) == 1, f"get, the list of keys and a read find {key} at {seen}")


@use(Law.LOOKING)
def ask_for_the_impossible(turn: Turn) -> None:
    name = turn.view.name
    is_idle = "max_records" in refusals.without_effect(Spec(turn.view.spec).put({"max_records": 1}))
    shrinking = "BAD_CONFIG" if is_idle else "DIFFERS"
    commands = {
        f"pub {name} x --key {turn.key()} --expect-offset 99999": "WRONG_OFFSET",
        f"pub {name} x --fence wrong": "FENCED",
        f"put {name} {turn.key()} x --if-offset 99999": "WRONG_OFFSET",
        f"stream ensure {name} --description other --max-records 1": "VERSION_CONFLICT",
        f"stream set {name} description=other max_records=1": shrinking,
        f"group set {name} plain description=other mode=keyed": "IMMUTABLE",
        f"group set {name} plain start.offset=2": "BAD_CONFIG",
        f"group seek {name} plain --to 99999 --yes plain": "OUT_OF_RANGE",
    }
    for command, error in commands.items():
        turn.allow_if(command.startswith("group") and "plain" not in turn.groups(), "NOT_FOUND")
        if error == "WRONG_OFFSET":  # conditions are checked before the limits
            record = {"key": "", "payload": "x"}
            turn.allowed = {*refusals.of_publish(turn.view, [record], has_fence=False)} - {"QUOTA"}
        turn.allowed.add(error)
        with tolerating(*turn.allowed):
            turn.node.insist(*command.split())
            raise Broken(f"{command} was accepted")


def use_all(world: World, turns: int, only: Use | None = None) -> None:
    for name, subject in list(world.subjects.items()):
        for _ in range(turns):
            if name in world.subjects and not name.endswith("-letters"):
                law, use = (Law.SUCCESS, only) if only else subject.dice.choice(USES)
                take_turn(world, subject, law, use)
        if world.has_jobs and not only and name in world.subjects and not name.endswith("-letters"):
            take_turn(world, subject, Law.SUCCESS, subject.job_dice.choice(JOB_USES))
    for name, subject in list(world.subjects.items()):
        if name.endswith("-letters"):
            with world.checking(Law.LOOKING, "the use of its source", name):
                world.judge(subject, {"new records"})
