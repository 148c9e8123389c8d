"""Topics, settings, records, offsets, groups, transactions and users, through Kafka's protocol."""

import hashlib
import io
import itertools
from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import Any

import kafka_share_client as share
from kafka.protocol import admin, commit, fetch, group, metadata, offset  # type: ignore[import]
from kafka_batches import batches_in
from kafka_consumer_test import Member
from kafka_txn_test import Producer
from kafka_wire_test import batch
from laws.verdict import eventually, expect, tolerating

from ..clients import Kafka, Redirected, addresses_of, check_kafka, following_redirects
from ..cluster import FAR, Node
from ..scene import Case, Scene, operation
from .access import User

NO_TOPIC = "Kafka 3"
FIRST, END, TOPIC, NO_OFFSET = -2, -1, 2, -1
# As share.FORMS: the key, the version, and the forms of the request and its reply.
FORMS: dict[str, tuple[int, int, Any, Any]] = {
    "coordinator": (10, 3, "sb", "hsisi"),
    "delete records": (21, 2, ([("s", ["iq"])], "i"), ([("s", ["iqh"])],)),
    "reassign": (45, 0, ("i", [("s", [("i", ["i"])])]), ("h", "s", [("s", ["ihs"])])),
    "passwords": (50, 0, ([("s",)],), ("h", "s", [(*"shs", ["bi"])])),
    "set passwords": (51, 0, (["sb"], [(*"sbi", ["B"], ["B"])]), (["shs"],)),
}
RETENTION = "retention.ms"


def connect(scene: Scene, node: Node | None = None) -> Kafka:
    return scene.cleanup.enter_context(closing(Kafka(node or scene.here, scene.patience)))


def ask(client: Kafka, request: str, *fields: Any) -> Any:
    key, version, form, reply_form = (share.FORMS | FORMS)[request]
    client.send_bytes(key, version, b"\0" + share.encode(form, fields))
    return share.decode(reply_form, io.BytesIO(client.receive_bytes()[5:]))


def at(node: Node, work: Callable[..., Any], *arguments: Any) -> Any:
    """Do the work with a new connection."""
    with closing(Kafka(node)) as client:
        return following_redirects(partial(work, client, *arguments))


def looking(work: Callable[..., Any], *arguments: Any) -> Callable[[Node], Any]:
    return lambda node: at(node, work, *arguments)


def acting(scene: Scene, work: Callable[..., Any], *arguments: Any) -> Callable[[], Any]:
    return partial(following_redirects, partial(work, connect(scene), *arguments))


def only_partition(reply: Any) -> Any:
    """Check the error of the reply's only partition, and return the fields after that error."""
    _, error, *rest = reply.topics[0][1][0]
    check_kafka(error)
    return rest


# --- topics ---


def create(client: Kafka, topic: str, partitions: int = 1) -> None:
    request = admin.CreateTopicsRequest[3]([(topic, partitions, -1, [], [])], client.timeout_ms, 0)
    check_kafka(client.call(request).topic_errors[0][1])


def delete(client: Kafka, topic: str) -> None:
    reply = client.call(admin.DeleteTopicsRequest[3]([topic], client.timeout_ms))
    check_kafka(reply.topic_error_codes[0][1])


def partition_count(client: Kafka, topic: str, creates: bool = False) -> int | None:
    error, _, _, partitions = client.call(metadata.MetadataRequest[4]([topic], creates)).topics[0]
    with tolerating(NO_TOPIC):
        check_kafka(error)
        return len(partitions)
    return None


def new_topic(scene: Scene, records: int = 0, partitions: int = 1) -> str:
    at(scene.there, create, scene.name, partitions)
    if records:
        at(scene.there, produce, scene.name, batch(*[b"x"] * records))
    return scene.name


def remake(node: Node, topic: str, partitions: int | None) -> None:
    with tolerating("Kafka 36"):  # it exists
        at(node, create, topic)
    with tolerating(NO_TOPIC):
        at(node, delete, topic)
    if partitions:
        at(node, create, topic, partitions)


@operation()
def kafka_create_topic(scene: Scene) -> Case:
    topic = scene.name
    look = looking(partition_count, topic)
    undo = partial(remake, topic=topic, partitions=None)
    return Case(acting(scene, create, topic, 2), None, look, 2, undo=undo)


@operation(layouts=(FAR,))
def kafka_create_topic_by_metadata(scene: Scene) -> Case:
    topic = scene.name
    return Case(acting(scene, partition_count, topic, True), 1, looking(partition_count, topic), 1)


@operation()
def kafka_delete_topic(scene: Scene) -> Case:
    topic = new_topic(scene, partitions=2)
    undo = partial(remake, topic=topic, partitions=2)

    def look(node: Node) -> object:
        return at(node, partition_count, topic), bool(node.describe("stream", f"{topic}._p1"))

    act = acting(scene, delete, topic)
    return Case(act, None, look, (None, False), undo=undo, undone=(2, True))


@operation(layouts=(FAR,))
def kafka_add_partition(scene: Scene) -> Case:
    topic = new_topic(scene)

    def grow(client: Kafka) -> None:
        request = admin.CreatePartitionsRequest[1]([(topic, (2, None))], client.timeout_ms, False)
        check_kafka(client.call(request).topic_errors[0][1])

    return Case(acting(scene, grow), None, looking(partition_count, topic), 2)


@operation(layouts=(FAR,))
def kafka_create_topic_elsewhere_and_describe(scene: Scene) -> Case:
    describe = acting(scene, partition_count, scene.name)
    return Case(lambda: [at(scene.there, create, scene.name), describe()], [None, 1])


@operation(layouts=(FAR,))
def kafka_reassign(scene: Scene) -> Case:
    topic, brokers = new_topic(scene), [node.number for node in scene.nodes]

    def reassign(client: Kafka) -> None:
        error, _, topics = ask(client, "reassign", client.timeout_ms, [(topic, [(0, brokers)])])
        check_kafka(error, *(partitions[0][1] for _, partitions in topics))

    return Case(acting(scene, reassign), None, looking(partition_count, topic), 1)


# --- settings ---


def retention(client: Kafka, topic: str) -> int:
    error, *_, found = ask(client, "settings", [(TOPIC, topic, [RETENTION])], 0, 0)[0][0]
    check_kafka(error)
    return int(found[0][1])


def amend(client: Kafka, topic: str, ms: int) -> None:
    check_kafka(ask(client, "set", [(TOPIC, topic, [(RETENTION, 0, str(ms))])], 0)[0][0][0])


def replace(client: Kafka, topic: str, ms: int) -> None:
    request = admin.AlterConfigsRequest[1]([(TOPIC, topic, [(RETENTION, str(ms))])], False)
    check_kafka(client.call(request).resources[0][0])


def configuring(scene: Scene, change: Callable[[Kafka, str, int], None]) -> Case:
    topic, wanted, later = new_topic(scene, partitions=2), 10**7, 10**8
    return Case(
        act=acting(scene, change, topic, wanted),
        answer=None,
        look=looking(retention, topic),
        state=wanted,
        undo=looking(change, topic, later),
        undone=later,
    )


@operation()
def kafka_amend_settings(scene: Scene) -> Case:
    return configuring(scene, amend)


@operation(layouts=(FAR,))
def kafka_replace_settings(scene: Scene) -> Case:
    return configuring(scene, replace)


# --- records ---


def produce(client: Kafka, topic: str, records: bytes) -> int:
    error, first = client.produce(topic, records)
    check_kafka(error)
    return first


def offset_of(client: Kafka, topic: str, which: int) -> int:
    return int(only_partition(client.call(offset.OffsetRequest[1](-1, [(topic, [(0, which)])])))[1])


def values_in(client: Kafka, topic: str, wait_ms: int = 0) -> list[bytes]:
    """Return the committed values."""
    request = fetch.FetchRequest[4](-1, wait_ms, 1, 2**20, 1, [(topic, [(0, 0, 2**20)])])
    content = only_partition(client.call(request))[-1]
    return [record.value for each in batches_in(content) for record in each]


@operation()
def kafka_produce(scene: Scene) -> Case:
    topic = new_topic(scene, 3)
    return Case(acting(scene, produce, topic, batch(b"x")), 3, looking(offset_of, topic, END), 4)


@operation(layouts=(FAR,))
def kafka_produce_idempotently(scene: Scene) -> Case:
    topic = new_topic(scene)
    batches = [batch(b"x", producer=7, sequence=number) for number in (0, 1, 1)]
    steps = [acting(scene, produce, topic, each) for each in batches]
    return Case(lambda: [step() for step in steps], [0, 1, 1], looking(offset_of, topic, END), 2)


@operation()
def kafka_fetch(scene: Scene) -> Case:
    return Case(acting(scene, values_in, new_topic(scene, 3), 60_000), [b"x"] * 3)


@operation(layouts=(FAR,))
def kafka_list_offsets(scene: Scene) -> Case:
    return Case(acting(scene, offset_of, new_topic(scene, 3), END), 3)


@operation()
def kafka_delete_records(scene: Scene) -> Case:
    topic = new_topic(scene, 3)

    def delete_two(client: Kafka) -> int:
        (topics,) = ask(client, "delete records", [(topic, [(0, 2)])], client.timeout_ms)
        _, first, error = topics[0][1][0]
        check_kafka(error)
        return int(first)

    return Case(acting(scene, delete_two), 2, looking(offset_of, topic, FIRST), 2)


# --- groups and their offsets ---


class Coordinated:
    """A name of a group or a producer whose coordinator is the client's node at first."""

    def __init__(self, scene: Scene, is_producer: bool = False) -> None:
        self.scene, self.is_producer = scene, is_producer
        self.clients: dict[Node, Kafka] = {}
        for number in itertools.count():
            self.name = f"{scene.name}{number}"
            if following_redirects(partial(self.find, scene.here)) is scene.here:
                break

    def client_at(self, node: Node) -> Kafka:
        if node not in self.clients:
            self.clients[node] = connect(self.scene, node)
        return self.clients[node]

    def find(self, asked: Node) -> Node:
        with closing(Kafka(asked)) as client:
            error, *_, port = ask(client, "coordinator", self.name, self.is_producer)
        check_kafka(error)
        return next(node for node in self.scene.nodes if node.kafka_port == port)

    def do(self, work: Callable[..., Any], *arguments: Any) -> Any:
        """Give the work a connection to the coordinator, and the name."""

        def attempt() -> Any:
            return work(self.client_at(self.find(self.scene.here)), self.name, *arguments)

        return following_redirects(attempt)

    def looking(self, work: Callable[..., Any], *arguments: Any) -> Callable[[Node], Any]:
        def attempt(asked: Node) -> Any:
            with closing(Kafka(self.find(asked))) as client:
                return work(client, self.name, *arguments)

        return lambda node: following_redirects(partial(attempt, node))


def commit_offset(client: Kafka, name: str, topic: str, position: int, *member: Any) -> None:
    """`member` has its generation and its ID."""
    topics = [(topic, [(0, position, "")])]
    request = commit.OffsetCommitRequest[2](name, *(member or (-1, "")), -1, topics)
    only_partition(client.call(request))


def committed(client: Kafka, name: str, topic: str) -> int:
    reply = client.call(commit.OffsetFetchRequest[1](name, [(topic, [0])]))
    _, position, _, error = reply.topics[0][1][0]
    check_kafka(error)
    return int(position)


def delete_group(client: Kafka, name: str) -> None:
    check_kafka(client.call(admin.DeleteGroupsRequest[1]([name])).results[0][1])


def new_group(scene: Scene, topic: str, position: int | None = None) -> Coordinated:
    found = Coordinated(scene)
    if position is not None:
        found.do(commit_offset, topic, position)
    return found


@operation()
def kafka_commit_first_offset(scene: Scene) -> Case:
    topic = new_topic(scene, 3)
    it = new_group(scene, topic)
    return Case(partial(it.do, commit_offset, topic, 2), None, it.looking(committed, topic), 2)


@operation(layouts=(FAR,))
def kafka_commit_lower_offset(scene: Scene) -> Case:
    topic = new_topic(scene, 3)
    it = new_group(scene, topic, 3)
    return Case(partial(it.do, commit_offset, topic, 1), None, it.looking(committed, topic), 1)


@operation(layouts=(FAR,))
def kafka_fetch_offset(scene: Scene) -> Case:
    topic = new_topic(scene, 3)
    return Case(partial(new_group(scene, topic, 2).do, committed, topic), 2)


@operation(layouts=(FAR,))
def kafka_delete_offset(scene: Scene) -> Case:
    topic = new_topic(scene, 3)
    it = new_group(scene, topic, 2)

    def delete_offset(client: Kafka, name: str) -> None:
        request = commit.OffsetFetchRequest[1](name, [(topic, [0])])  # it has the same form
        client.send_bytes(47, 0, request.encode())
        reply = client.receive_bytes()
        check_kafka(int.from_bytes(reply[:2], "big"), int.from_bytes(reply[-2:], "big"))

    return Case(partial(it.do, delete_offset), None, it.looking(committed, topic), NO_OFFSET)


@operation()
def kafka_delete_group(scene: Scene) -> Case:
    topic = new_topic(scene, 3)
    it = new_group(scene, topic, 2)
    return Case(partial(it.do, delete_group), None, it.looking(committed, topic), NO_OFFSET)


@operation(layouts=(FAR,))
def kafka_list_and_describe_groups(scene: Scene) -> Case:
    it = new_group(scene, new_topic(scene, 3), 2)

    def describe(client: Kafka, name: str) -> object:
        listed = client.call(admin.ListGroupsRequest[1]())
        error, _, state, *_ = client.call(admin.DescribeGroupsRequest[1]([name])).groups[0]
        check_kafka(listed.error_code, error)
        return name in dict(listed.groups), state

    return Case(partial(it.do, describe), (True, "Empty"))


@operation()
def kafka_member_commits_and_leaves(scene: Scene) -> Case:
    topic = new_topic(scene, 3)
    it = new_group(scene, topic, 1)

    def checked(client: Kafka, _: str, request: Any) -> Any:
        reply = client.call(request)
        check_kafka(reply.error_code)
        return reply

    def act() -> object:
        join = group.JoinGroupRequest[1](it.name, 60_000, 60_000, "", "c", [("p", b"")])
        joined = it.do(checked, join)
        member = joined.generation_id, joined.member_id
        it.do(checked, group.SyncGroupRequest[0](it.name, *member, [(joined.member_id, b"")]))
        position = it.do(committed, topic)
        it.do(commit_offset, topic, 2, *member)
        it.do(checked, group.HeartbeatRequest[0](it.name, *member))
        it.do(checked, group.LeaveGroupRequest[0](it.name, joined.member_id))
        return position

    return Case(act, 1, it.looking(committed, topic), 2)


@operation(layouts=(FAR,))
def kafka_consumer_commits_and_leaves(scene: Scene) -> Case:
    """With the protocol of KIP-848."""
    topic = new_topic(scene, 3)
    it = new_group(scene, topic, 1)
    member = Member(it.client_at(scene.here), it.name, "member")

    def checked(client: Kafka, _: str, request: Callable[[], int]) -> None:
        member.client = client
        check_kafka(request())

    def join() -> None:
        it.do(checked, partial(member.beat, topics=[topic]))
        expect(member.told, "the member has no partition")

    def act() -> None:
        eventually(join, repeatable=False)
        it.do(checked, partial(member.commit, topic, 0))
        it.do(checked, partial(member.beat, epoch=-1))

    return Case(act, None, it.looking(committed, topic), 0)


# --- share groups ---


def share_start(client: Kafka, name: str) -> int | None:
    _, topics, error, _ = ask(client, "offsets", [(name, None)])[0][0]
    check_kafka(error, *(each[4] for topic in topics for each in topic[2]))
    return int(topics[0][2][0][1]) if topics else None


def move_share_start(client: Kafka, name: str, topic: str, start: int) -> None:
    error, _, topics = ask(client, "seek", name, [(topic, [(0, start)])])
    check_kafka(error, *(each[1] for topic in topics for each in topic[2]))


def new_share_group(scene: Scene, topic: str) -> Coordinated:
    it = Coordinated(scene)
    it.do(move_share_start, topic, 0)
    return it


@operation(layouts=(FAR,))
def kafka_set_share_offset(scene: Scene) -> Case:
    topic = new_topic(scene, 3)
    it = new_share_group(scene, topic)
    return Case(partial(it.do, move_share_start, topic, 2), None, it.looking(share_start), 2)


@operation(layouts=(FAR,))
def kafka_delete_share_offset(scene: Scene) -> Case:
    topic = new_topic(scene, 3)
    it = new_share_group(scene, topic)

    def forget(client: Kafka, name: str) -> None:
        error, _, topics = ask(client, "forget", name, [(topic,)])
        check_kafka(error, *(each[2] for each in topics))

    return Case(partial(it.do, forget), None, it.looking(share_start))


@operation(layouts=(FAR,))
def kafka_set_group_settings(scene: Scene) -> Case:
    it, setting = new_share_group(scene, new_topic(scene)), "share.record.lock.duration.ms"

    def change(client: Kafka, name: str) -> None:
        check_kafka(share.configure(client, name, **{setting: 45_000}))

    def value(client: Kafka) -> object:
        return ask(client, "settings", [(32, it.name, [setting])], 0, 0)[0][0][-1][0][1]

    return Case(partial(it.do, change), None, looking(value), "45000")


@operation()
def kafka_share_fetch_and_accept(scene: Scene) -> Case:
    topic = new_topic(scene, 1)
    it = new_share_group(scene, topic)
    worker = share.Worker(it.client_at(scene.here), it.name).join(topic)

    def take() -> list[share.Job]:
        jobs = worker.fetch(wait_ms=500)
        check_kafka(*worker.errors)
        if not jobs:
            raise Redirected("no record has come yet")
        return jobs

    def act() -> object:
        jobs = following_redirects(take)
        return [offset for _, offset, _ in jobs], worker.acknowledge(share.ACCEPT, *jobs)

    return Case(act, ([0], []), it.looking(share_start), 1)


# --- transactions ---


class Transactions:
    """A transactional producer of one topic."""

    def __init__(self, scene: Scene) -> None:
        self.topic = new_topic(scene)
        self.id = Coordinated(scene, is_producer=True)
        client = self.id.client_at(scene.here)
        self.producer = Producer(addresses_of(scene.here), self.id.name, client)

    def do(self, request: Callable[..., int], *arguments: Any) -> None:
        def checked(client: Kafka, _: str) -> None:
            self.producer.client = client
            check_kafka(request(*arguments))

        self.id.do(checked)

    def write(self, value: bytes) -> None:
        self.do(self.producer.add, self.topic)
        self.do(self.producer.produce, self.topic, value)


@operation()
def kafka_commit_transaction(scene: Scene) -> Case:
    it = Transactions(scene)
    it.do(it.producer.init)

    def act() -> None:
        it.write(b"x")
        it.do(it.producer.end, True)

    return Case(act, None, looking(values_in, it.topic), [b"x"])


@operation(layouts=(FAR,))
def kafka_abort_transaction(scene: Scene) -> Case:
    it = Transactions(scene)
    it.do(it.producer.init)
    it.write(b"aborted")
    at(scene.there, produce, it.topic, batch(b"x"))
    return Case(partial(it.do, it.producer.end, False), None, looking(values_in, it.topic), [b"x"])


@operation(layouts=(FAR,))
def kafka_fence_producer(scene: Scene) -> Case:
    it = Transactions(scene)
    it.do(it.producer.init)
    it.write(b"aborted")
    at(scene.there, produce, it.topic, batch(b"x"))
    it.producer.id = it.producer.epoch = -1
    return Case(partial(it.do, it.producer.init), None, looking(values_in, it.topic), [b"x"])


@operation(layouts=(FAR,))
def kafka_commit_offset_in_transaction(scene: Scene) -> Case:
    it = Transactions(scene)
    at(scene.there, produce, it.topic, batch(b"x", b"x"))
    it.producer.group = it.topic  # its requests take the group's name for the topic's
    consumers = Coordinated(scene)
    consumers.name = it.topic
    it.do(it.producer.init)

    def commit_two(client: Kafka, _: str) -> None:
        it.producer.client = client
        check_kafka(it.producer.offset(2))

    def act() -> None:
        it.do(it.producer.add_offsets)
        consumers.do(commit_two)
        it.do(it.producer.end, True)

    return Case(act, None, consumers.looking(committed, it.topic), 2)


# --- ACLs and users ---


class Root:
    """Connections of a user with the role root. The trial's other user has the scene's name."""

    def __init__(self, scene: Scene) -> None:
        self.token = scene.there.run("user", "add", f"{scene.name}root", "--role=root")
        deletion = {"op": "DELETE_USER", "user": f"{scene.name}root"}
        scene.cleanup.callback(scene.there.ask, "access", **deletion)
        User(scene)
        self.client = connect(scene)
        following_redirects(partial(self.client.log_in, self.token))

    def looking(self, work: Callable[[Kafka], object]) -> Callable[[Node], object]:
        return looking(lambda client: work(client.log_in(self.token)))


def changing_acl(scene: Scene, creates: bool) -> Case:
    root = Root(scene)
    acl = TOPIC, scene.name, 3, f"User:{scene.name}", "*", 4, 3  # allows writing a literal name

    def add(client: Kafka) -> int:
        results = client.call(admin.CreateAclsRequest[1]([acl])).creation_responses
        check_kafka(results[0][0])
        return len(results)

    def remove(client: Kafka) -> int:
        error, _, removed = client.call(admin.DeleteAclsRequest[1]([acl])).filter_responses[0]
        check_kafka(error)
        return len(removed)

    def count(client: Kafka) -> int:
        reply = client.call(admin.DescribeAclsRequest[1](*acl))
        check_kafka(reply.error_code)
        return len(reply.resources)

    change, opposite = (add, remove) if creates else (remove, add)
    if not creates:
        add(root.client)
    return Case(
        act=partial(change, root.client),
        answer=1,
        look=root.looking(count),
        state=int(creates),
        undo=root.looking(lambda client: (change(client), opposite(client))),
        undone=int(not creates),
    )


@operation(layouts=(FAR,))
def kafka_create_acl(scene: Scene) -> Case:
    return changing_acl(scene, True)


@operation()
def kafka_delete_acl(scene: Scene) -> Case:
    return changing_acl(scene, False)


@operation(layouts=(FAR,))
def kafka_set_password(scene: Scene) -> Case:
    root, rounds, salt = Root(scene), 4096, bytes(16)
    salted = hashlib.pbkdf2_hmac("sha256", b"secret", salt, rounds)

    def act() -> None:
        password = scene.name, 1, rounds, salt, salted
        check_kafka(ask(root.client, "set passwords", [], [password])[0][0][1])

    def look(client: Kafka) -> object:
        return ask(client, "passwords", [(scene.name,)])[2][0][3]

    return Case(act, None, root.looking(look), [(1, rounds)])
