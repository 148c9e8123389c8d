"""Kafka's requests for ACLs and SCRAM users."""

import hashlib
import itertools
import struct
import subprocess
from typing import Any

from gateway_node import Node, main, wait_for
from kafka.protocol import admin  # type: ignore[import]
from kafka_scram_test import begin, finish, last_message
from kafka_versions_test import ask
from kafka_wire_test import Client, batch
from passwords_test import bind, plain

ANY, TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID = range(1, 6)
MATCH, LITERAL, PREFIXED = range(2, 5)
ALL, READ, WRITE, CREATE, DELETE, ALTER = range(2, 8)
DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS = 8, 10, 11
DENY, ALLOW = 2, 3
NOT_TOPIC, NOT_GROUP, NOT_CLUSTER, NOT_ID, INVALID, POLICY = 29, 30, 31, 53, 42, 44
BAD_MECHANISM, NOT_FOUND, TWICE, UNACCEPTABLE = 33, 91, 92, 93
SECURITY_DISABLED = 54
Acl = tuple[int, str | None, int, str | None, str | None, int, int]
EVERYTHING: Acl = (ANY, None, ANY, None, None, ANY, ANY)
numbers = itertools.count()


def root_of(node: Node, namespace: str) -> Client:
    name = f"root{next(numbers)}"
    return Client(node).log_in(node.adminctl("-N", namespace, "user", "add", name, "--role=root"))


def acl(user: str, operation: int, name: str, kind: int = TOPIC, permission: int = ALLOW) -> Acl:
    """A name that ends in "-" is a prefix."""
    return kind, name, LITERAL + name.endswith("-"), f"User:{user}", "*", operation, permission


def create(client: Client, *acls: Acl) -> list[int]:
    reply = client.send(admin.CreateAclsRequest[1](acls)).receive()
    return [error for error, _ in reply.creation_responses]


def describe(client: Client, wanted: Acl = EVERYTHING) -> Any:
    reply = client.send(admin.DescribeAclsRequest[1](*wanted)).receive()
    found = [(*resource, *entry) for *resource, entries in reply.resources for entry in entries]
    return reply.error_code or sorted(found)


def delete(client: Client, *filters: Acl) -> list[Any]:
    results = client.send(admin.DeleteAclsRequest[1](filters)).receive().filter_responses
    return [error or sorted(each[2:] for each in found) for error, _, found in results]


def short(text: bytes) -> bytes:
    return bytes([len(text) + 1]) + text


def password(client: Client, user: str, rounds: int = 4096, kind: int = 1, times: int = 1) -> int:
    """Set the password "secret", or delete it if `rounds` is 0."""
    item = name = short(user.encode())
    item += bytes([kind])
    if rounds:
        salt = bytes(64)  # as long as Terraform's
        salted = hashlib.pbkdf2_hmac("sha512" if kind == 2 else "sha256", b"secret", salt, rounds)
        item += struct.pack(">i", rounds) + short(salt) + short(salted)
    items = bytes([times + 1]) + (item + b"\0") * times
    reply = ask(client, 51, 0, b"\1" + items if rounds else items + b"\1")
    assert reply[4:].startswith(b"\2" + name)
    return reply[6 + len(name)]


def log_in(node: Node, user: str) -> Client:
    client, challenge = begin(node, user)
    assert finish(client, last_message(user, "secret", challenge))[0] == 0
    return client


def test_filters_find_acls_as_they_were_given(node: Node) -> None:
    root = root_of(node, "filters")
    given = [acl("CN=a, O=b", READ, "*"), acl("fay", ALL, "a-"), acl("fay", READ, "a-b")]
    given += [acl("fred", READ, "a-b"), acl("fay", READ, "grüne Gruppe", GROUP, DENY)]
    assert create(root, *given, given[1]) == [0] * 6 and create(root, given[0]) == [0]
    assert describe(root) == given
    assert all(describe(root, each) == [each] for each in given)
    for pattern, found in (MATCH, given[:4]), (ANY, given[2:4]), (PREFIXED, []), (9, INVALID):
        assert describe(root, (TOPIC, "a-b", pattern, None, None, ANY, ANY)) == found
    assert describe(root, (ANY, None, ANY, None, "10.0.0.1", ANY, ANY)) == []
    assert "allow All on Topic prefix a-" in node.adminctl("user", "acls", "fay")
    assert delete(root, given[1], EVERYTHING, acl("no", ALL, "x")) == [[given[1]], given, []]
    assert describe(root) == [] and "fay" not in node.adminctl("-N", "filters", "user", "ls")


def test_the_oldest_and_the_flexible_versions(node: Node) -> None:
    root = root_of(node, "versions")
    old = (TOPIC, "t", "User:vic", "*", READ, ALLOW)
    assert root.send(admin.CreateAclsRequest[0]([old])).receive().creation_responses == [(0, None)]
    listed = root.send(admin.DescribeAclsRequest[0](*old)).receive().resources
    assert listed == [(TOPIC, "t", [old[2:]])]
    deleted = root.send(admin.DeleteAclsRequest[0]([old])).receive().filter_responses
    assert deleted == [(0, None, [(0, None, *old)])]
    resource, entry, one = b"\2\2t\4", b"\x09User:vic\2*\3\3\0", b"\2\0\0\0"
    whole = resource + entry
    for version in 2, 3:
        assert ask(root, 30, version, b"\2" + whole)[4:] == one + b"\0\0"
        assert ask(root, 29, version, whole[:-1])[7:-2] == b"\2" + resource + b"\2" + entry
        assert ask(root, 31, version, b"\2" + whole)[4:] == one + one + whole + b"\0\0"


def test_what_cannot_be_enforced_is_refused(node: Node) -> None:
    root, good = root_of(node, "refused"), acl("rex", READ, "t")
    bad = [acl(user, READ, "t") for user in ("*", "", "ANONYMOUS", "rex\0x", "x" * 1025)]
    bad += [acl("rex", READ, name, GROUP) for name in ("", "a\nb", "g" * 1025)]
    bad += [acl("rex", ANY, "t"), acl("rex", ALL, "t", CLUSTER), acl("rex", ALL, "t", ANY)]
    bad += [(TOPIC, "t", LITERAL, "User:rex", "10.0.0.1", READ, DENY)]
    bad += [(TOPIC, "t", LITERAL, "Group:rex", "*", READ, DENY), acl("nat", READ, "t")]
    node.adminctl("-N", "refused", "user", "add", "nat", "--rule", "allow pub subject:a")
    assert create(root, *bad, good) == [INVALID] * len(bad) + [0]
    assert describe(root) == [good]


def test_only_root_edits_and_only_in_its_namespace(node: Node) -> None:
    root, other = root_of(node, "default"), root_of(node, "other")
    mine = acl("nina", ALL, "kafka-cluster", CLUSTER)
    ruled = Client(node).log_in(node.adminctl("user", "add", "ui", "--rule=allow sub stream:a"))
    assert (describe(Client(node)), describe(ruled)) == (SECURITY_DISABLED, NOT_CLUSTER)
    assert create(root, mine) == [password(root, "nina")] == [0]
    for client in Client(node), ruled, log_in(node, "nina"):
        assert create(client, mine) == delete(client, mine) == [NOT_CLUSTER]
        assert describe(client) == password(client, "nina") == NOT_CLUSTER
    assert create(other, mine) == [password(other, "nina")] == [NOT_CLUSTER]
    assert describe(other) == [] and delete(other, EVERYTHING, mine) == [[], []]
    assert b"nina" not in ask(other, 50, 0, b"\0") and describe(root) == [mine]


def test_acls_apply_to_an_open_connection(node: Node) -> None:
    root, name = root_of(node, "open"), "a@b.c"
    for topic in "red-a", "red-pay":
        node.adminctl("-N", "open", "stream", "ensure", topic)
    assert password(root, name) == 0
    client = log_in(node, name)
    assert client.produce("red-a", batch(b"x"))[0] == NOT_TOPIC
    assert create(root, acl(name, ALL, "red-"), acl(name, WRITE, "red-pay", TOPIC, DENY)) == [0, 0]
    assert [client.produce(each, batch(b"x"))[0] for each in ("red-a", "red-pay")] == [0, NOT_TOPIC]
    for group in "my group", "g" * 300, "g" * 301:
        assert client.commit(group, "red-a", 1).error() == NOT_GROUP
        assert create(root, acl(name, READ, group, GROUP)) == [0]
        assert client.commit(group, "red-a", 1).error() == 0
    delete(root, EVERYTHING)
    assert client.produce("red-a", batch(b"x"))[0] == NOT_TOPIC


def test_no_operation_stands_in_for_another(node: Node) -> None:
    root = root_of(node, "operations")
    password(root, "olga")
    client = log_in(node, "olga")
    for operation in ALL, READ, WRITE, CREATE, DELETE, ALTER, ALTER_CONFIGS:
        name = f"t{operation}"
        create(root, acl("olga", operation, name))
        new = admin.CreateTopicsRequest[0]([(name, 2, 1, [], [])], 60000)
        more = admin.CreatePartitionsRequest[0]([(name, (3, None))], 60000, False)
        less = admin.AlterConfigsRequest[0]([(TOPIC, name, [("retention.ms", "90000")])], False)
        gone = admin.DeleteTopicsRequest[0]([name], 60000)
        errors = {CREATE: client.send(new).receive().topic_errors[0][1]}
        root.send(new).receive()
        errors[WRITE] = client.produce(name, batch(b"x"))[0]
        errors[READ] = client.ask_records(0, **{name: 0}).records()[0][0]
        errors[ALTER] = client.send(more).receive().topic_errors[0][1]
        errors[ALTER_CONFIGS] = client.send(less).receive().resources[0][0]
        errors[DELETE] = client.send(gone).receive().topic_error_codes[0][1]
        assert errors == {each: 0 if operation in (each, ALL) else NOT_TOPIC for each in errors}
    assert ask(client, 45, 0, bytes(4) + b"\1")[5] == NOT_CLUSTER  # AlterPartitionReassignments


def user_with(node: Node, name: str, *acls: tuple[Any, ...]) -> Client:
    """The user has its own namespace, with the topic "t" and the group "g"."""
    root = root_of(node, name)
    node.adminctl("-N", name, "stream", "ensure", "t")
    assert root.commit("g", "t", 0).error() == password(root, name) == 0
    assert set(create(root, *(acl(name, *each) for each in acls))) == {0}
    return log_in(node, name)


def test_a_group_shows_the_operations_that_are_allowed(node: Node) -> None:
    for each in READ, DELETE, DESCRIBE, DESCRIBE_CONFIGS:
        client = user_with(node, f"gus{each}", (DESCRIBE, "g", GROUP), (each, "g", GROUP))
        assert ask(client, 15, 5, b"\2\2g\1")[-6:-2] == struct.pack(">i", 1 << DESCRIBE | 1 << each)


def test_deleting_offsets_needs_no_right_to_describe_the_group(node: Node) -> None:
    client = user_with(node, "dora", (READ, "t"), (ALL, "g", GROUP), (DESCRIBE, "g", GROUP, DENY))
    client.send_bytes(47, 0, struct.pack(">hcihcii", 1, b"g", 1, 1, b"t", 1, 0))
    reply = client.receive_bytes()
    assert reply[1] == reply[-1] == 0


def test_a_producer_id_needs_a_write_that_is_not_denied(node: Node) -> None:
    cases = ("a-b", "a-b"), ("a-b", "a-"), ("a-b-", "a-"), ("a-", "a-b-"), ("*", "a-"), ("a", "b")
    for i, (allowed, denied) in enumerate(cases):
        client = user_with(node, f"pia{i}", (WRITE, allowed), (WRITE, denied, TOPIC, DENY))
        assert ask(client, 22, 2, bytes(5))[5] == (NOT_CLUSTER if i < 3 else 0)


def test_a_new_topic_is_judged_by_its_whole_name(node: Node) -> None:
    root = root_of(node, "whole")
    password(root, "will")
    allowed = log_in(node, "will")
    denied = Client(node).log_in(node.adminctl("-N", "whole", "user", "add", "wes", "--role=admin"))
    for name in ".".join("a" * 16), ".".join("a" * 18), "a.._.b", "a" * 220 + "..b":
        create(root, acl("will", CREATE, name), acl("wes", ALL, name, TOPIC, DENY))
        new = admin.CreateTopicsRequest[0]([(name, 2, 1, [], [])], 60000)
        errors = [each.send(new).receive().topic_errors[0][1] for each in (denied, allowed)]
        assert errors == [NOT_TOPIC, 0], name


def test_a_user_without_an_allow_sees_nothing(node: Node) -> None:
    root = root_of(node, "nothing")
    node.adminctl("-N", "nothing", "stream", "ensure", "pay")
    assert root.commit("bills", "pay", 1).error() == password(root, "ned") == 0
    client = log_in(node, "ned")
    for _ in range(2):
        assert b"bills" not in ask(client, 16, 3, b"")  # ListGroups
        assert ask(client, 15, 5, b"\2\6bills\0")[6] == NOT_GROUP  # DescribeGroups
        assert ask(client, 43, 2, b"\0\1" + bytes(4))[5] == NOT_CLUSTER  # ElectLeaders
        node.adminctl("user", "set", "ned", "--force", "--rule", "deny sub stream:secret")


def test_clearing_the_acls_of_a_reader_lifts_no_deny(node: Node) -> None:
    root, denial = root_of(node, "cleared"), acl("rita", READ, "pay", TOPIC, DENY)
    node.adminctl("-N", "cleared", "user", "add", "rita", "--role=read")
    assert create(root, denial) == [0]
    assert delete(root, EVERYTHING) == [POLICY] and describe(root) == [denial]
    assert delete(root, denial) == [[denial]]


def test_a_transactional_id_needs_an_acl_which_reserves_it(node: Node) -> None:
    def begin_with(client: Client, name: bytes) -> int:
        return ask(client, 22, 2, short(name) + struct.pack(">i", 60000))[5]

    root = root_of(node, "ids")
    other = Client(node).log_in(node.adminctl("-N", "ids", "user", "add", "ivo", "--role=write"))
    password(root, "ida")
    create(root, acl("ida", WRITE, "*"), acl("ida", WRITE, "red-", TRANSACTIONAL_ID))
    owner = log_in(node, "ida")
    assert begin_with(owner, b"blue") == begin_with(other, b"red-1") == NOT_ID
    wait_for(lambda: begin_with(owner, b"red-1") == begin_with(other, b"blue") == 0)


def test_a_principal_reaches_the_user_to_which_it_is_bound(node: Node) -> None:
    root, subject = root_of(node, "bound"), "CN=shop,O=Corp"
    node.adminctl("-N", "bound", "stream", "ensure", "pay")
    shop = Client(node).log_in(node.adminctl("-N", "bound", "user", "add", "shop", "--role=write"))
    node.adminctl("user", "bind", "shop", f"cert:{subject}")
    assert create(root, acl(subject, WRITE, "pay", TOPIC, DENY)) == [0]
    node.adminctl("user", "set", "shop", "--role", "write,read")
    assert shop.produce("pay", batch(b"x"))[0] == NOT_TOPIC
    assert create(root, acl("CN=x,1.2.840.113549.1.9.1=#1603614062", READ, "pay")) == [0]
    late = node.command("user", "bind", "shop", "cert:CN=x, emailAddress=a@b")
    assert b"has the Kafka ACLs" in subprocess.run(late, capture_output=True, check=False).stderr


def test_each_mechanism_has_its_own_password(node: Node) -> None:
    root = root_of(node, "scram")
    assert {password(root, "sue", 4095), password(root, "sue", 16385)} == {UNACCEPTABLE}
    assert [password(root, ""), password(root, "sue", kind=3)] == [UNACCEPTABLE, BAD_MECHANISM]
    assert [password(root, "sue", times=2), password(root, "sue", 0)] == [TWICE, NOT_FOUND]
    assert password(root, "sue") == password(root, "sue", 8192, 2) == 0
    assert b"\4sue\0\0\0\3" + struct.pack(">bixbi", 1, 4096, 2, 8192) in ask(root, 50, 0, b"\0")
    assert [password(root, "sue", 0, 2) for _ in range(2)] == [0, NOT_FOUND]
    client = log_in(node, "sue")
    assert password(root, "sue", 0) == 0 and client.input.read(1) == b""
    assert ask(root, 50, 0, b"\2\4sue\0")[13] == NOT_FOUND


def test_thousands_of_acls_are_logged_and_survive_a_restart(_: Node) -> None:
    with Node("--kafka-port", "0") as node:
        root = root_of(node, "default")
        given = [acl("many", READ, f"topic{i}") for i in range(4000)]
        given += [acl(f"CN={i}", READ, "t") for i in range(100)]
        assert not any(create(root, *given)) and create(root, acl("many", READ, "t")) == [POLICY]
        wait_for(lambda: "allow Read on Topic topic3999 for User:many" in node.log())
        node.adminctl("down")
        node.up()
        assert delete(root_of(node, "default"), *given) == [[each] for each in given]


def test_changing_one_mechanism_ends_a_password_of_adminctl(node: Node) -> None:
    root = root_of(node, "pair")
    node.adminctl("-N", "pair", "user", "add", "pia", "--role=read")
    for iterations, kind in (4096, 1), (4096, 2), (0, 1), (0, 2):
        bind(node, "pia", "pia", "leaked")
        assert plain(node, "\0pia\0leaked")[0] == password(root, "pia", iterations, kind) == 0
        assert plain(node, "\0pia\0leaked")[0] == 58


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
