"""users: rules, ACLs and outside logins go through all maintenance (law 2)."""

import json
import socket
from functools import partial
from typing import Any

from kafka.protocol import admin  # type: ignore[import]

from .gateways import kafka, kafka_check
from .nodes import Node
from .verdict import PATIENCE, Law, Refused, Unsure, eventually, expect, require
from .world import World

ACCOUNT = "nkey:AAAQEAYEAUDAOCAJBIFQYDIOB4IBCEQTCQKRMFYYDENBWHA5DYPSAXJQ"
LOST_FILE = "nkey:UABAGBAFAYDQQCIKBMGA2DQPCAIREEYUCULBOGAZDINRYHI6D4QCCXVN"
LOGIN = "red@corp.example"
RULES = {
    "red": ["allow pub stream:red-*", "allow pub txn:red-*"]
    + [f"allow sub stream:shared{number}" for number in range(30)],
    "fleet": ["allow pub subject:fleet.>", "deny pub subject:fleet.secret"],
}
# Denies Write on one topic; and allows Read to a name that has nothing else.
ACLS = (2, "red-pay", 3, "User:red", "*", 4, 2), (2, "news", 4, "User:guest", "*", 3, 3)
ALLOWED = {"stream:red-a.b": True, "stream:red-pay._p1": False, "txn:red-1": True, "txn:b": False}


def succeeds(node: Node, refusal: str, *words: str) -> bool:
    try:
        node.insist(*words)
    except Refused as failure:
        if failure.error != refusal:
            raise
        return False
    return True


def logs_in(node: Node, password: str) -> bool:
    options = json.dumps({"user": LOGIN, "pass": password, "verbose": False})
    try:
        with socket.create_connection(("127.0.0.1", node.nats_port), PATIENCE) as link:
            link.sendall(f"CONNECT {options}\r\nPING\r\n".encode())
            with link.makefile("rb") as lines:
                answer = next((line for line in lines if not line.startswith(b"INFO")), b"")
    except OSError as error:
        raise Unsure(f"NATS: {error!r}") from None
    expect(b"PONG" in answer or b"Authorization" in answer, f"NATS answers {answer!r}")
    return b"PONG" in answer


def see(node: Node) -> list[Any]:
    """A restore changes when a user was created. Mirrors add the users `to-PORT`."""
    users = [{**u, "created": 0} for u in node.insist("user", "ls") if u["name"][:3] != "to-"]
    return [users, node.insist("user", "bindings"), node.insist("user", "acls")]


def change_password(world: World) -> None:
    world.password += 1
    (world.machine.folder / "password").write_text(f"secret {world.password}\n")
    world.node.insist("user", "bind", "red", f"password:{LOGIN}", "--secret-file", "password")
    world.users = see(world.node)


def enrol(world: World) -> None:
    node = world.node
    rights = {name: [f"--rule={rule}" for rule in rules] for name, rules in RULES.items()}
    for name, options in {**rights, "boss": ["--role=root"]}.items():
        succeeds(node, "DIFFERS", "user", "add", name, *options)  # it may have been repeated
    token = node.insist("user", "token", "add", "boss")["server"].split("/")[2].split("@")[0]

    def add_acls() -> None:
        answer = kafka(node.kafka_port, admin.CreateAclsRequest[1](ACLS), token)
        for error, _ in answer.creation_responses:
            kafka_check(error)

    eventually(add_acls)
    node.insist("user", "bind", "red", "cert:CN=red,O=Corp")
    node.insist("user", "bind", "fleet", ACCOUNT)
    node.insist("user", "unbind", "fleet", LOST_FILE)
    change_password(world)


def judge_after(world: World, kind: str) -> None:
    with world.checking(Law.MAINTENANCE, kind, "users"):
        if kind == "planned switch":  # each site has its own users
            enrol(world)
        node = world.nodes[-1]
        seen = see(node)
        require(seen == world.users, f"the users were {world.users}, and are {seen}")
        for target, is_allowed in ALLOWED.items():
            may = succeeds(node, "exit code 6", "auth", "can-i", "pub", target, "--user", "red")
            require(may == is_allowed, f"the right to {target} has changed")
        for age, problem in enumerate(["a password is lost", "an old password is back"]):
            works = eventually(partial(logs_in, node, f"secret {world.password - age}"))
            require(works == (age == 0), problem)
        change_password(world)
