"""The rows of NATS and JetStream, for users with roles and rules and for users with subjects."""

import json
import re
from collections.abc import Callable
from random import Random

from gateway_node import HERE, Node
from nats_link import Link, is_refusal, is_success
from rights_model import GROUPS, NAMES, Need, Rights, Row, Rule, Table, Target, matches
from rights_model import anybody, both, group, sees, stream, topic

INBOX = "_INBOX.drawn-user-of-the-table"


class Links:
    """The first partition of each stream stores the subject `stored.NAME`."""

    def __init__(self, node: Node, token: str) -> None:
        self.node = node
        self.owner, self.user = Link(node.address("nats")), Link(node.address("nats"), token)
        self.user.inbox = INBOX
        for name in NAMES:
            shown = name.replace(".", "~")
            config = {"name": shown, "subjects": [f"stored.{name}"]}
            assert is_success(answer := self.owner.api(f"STREAM.UPDATE.{shown}", config)), answer
            for each in GROUPS:
                for names in f"{shown}.{each}", f"{shown}~_p1.{each}":
                    self.owner.api(f"CONSUMER.DELETE.{names}")
                    assert is_success(self.owner.add_consumer(names, durable_name=each))


def requests(_: Node) -> set[str]:
    source = HERE.parents[1] / "frontd/nats"
    ops = re.findall(
        r"enum nats_op \{(.*?)\}", (source / "wire/nats_wire.h").read_text(), re.S
    )
    api = "".join(file.read_text() for file in source.glob("jetstream/*.c"))
    found = re.findall(r'(?:\{|take_prefix\(&rest, )"((?:API\.)[A-Z.]*[A-Z]|[A-Z]+(?=\."))', api)
    return {*re.findall(r"NATS_(\w+)", ops[0]), *found}


def fill(text: str, target: Target) -> str:
    names = {"<stream>": target.stream, "<first>": target.name, "<group>": target.group}
    for mark, name in names.items():
        text = text.replace(mark, name.replace(".", "~"))
    return text.replace("<name>", target.name)


def has_subjects(rights: Rights) -> bool:
    return any(rule.kind == "subject" for rule in rights.rules)


def permits(rights: Rights, verb: str, subject: str) -> bool:
    rules = [rule for rule in rights.rules if verb in rule.verbs]
    verdicts = [rule.allows for rule in rules if matches(rule.pattern.replace(">", "*.#"), subject)]
    return any(verdicts) and all(verdicts)


def need_of(subject: str, need: Need) -> Need:
    """`need` is for a user without subjects. Kafka's second partition is closed to the others."""

    def decide(rights: Rights, target: Target) -> bool:
        if not has_subjects(rights):
            return all(rights.verdicts("sub", "topic", INBOX)) and need(rights, target)
        is_closed = target.partition != 0 and "<stream>" in subject
        return permits(rights, "pub", fill(subject, target)) and not is_closed

    return decide


Repair = Callable[[Links, Target], object]


def row(subject: str, need: Need, body: object = None, repair: Repair | None = None) -> Row:
    def send(links: Links, target: Target) -> bool:
        text = fill(json.dumps(body), target).replace("<new>", str(links.user.serial))
        answer = links.user.request(fill(subject, target), text if body else "")
        if repair and is_success(answer):
            repair(links, target)
        return not is_refusal(answer)

    return Row(need_of(subject, need), send)


def listing(subject: str) -> Row:
    def send(links: Links, target: Target) -> bool:
        return fill('"<first>"', target) in links.user.request(subject)

    return Row(need_of(subject, sees), send)


def command(verb: str, subject: str, need: Need, *lines: str) -> Row:
    def decide(rights: Rights, target: Target) -> bool:
        name = fill(subject, target)
        return permits(rights, verb, name) if has_subjects(rights) else need(rights, target)

    return Row(decide, plain(*(line.format(subject) for line in lines)).send)


def plain(*lines: str) -> Row:
    def send(links: Links, target: Target) -> bool:
        links.user.ask()
        return not any(map(is_refusal, links.user.ask(*(fill(each, target) for each in lines))))

    return Row(anybody, send)


def acknowledge(links: Links, target: Target) -> bool:
    links.owner.request(fill("stored.<name>", target))
    subject = links.owner.api(fill("CONSUMER.MSG.NEXT.<first>.<group>", target)).split()[3]
    return is_success(links.user.request(subject, "+ACK"))


def undelete(links: Links, target: Target) -> None:
    links.node.adminctl("stream", "undelete", target.name)


def add_again(links: Links, target: Target) -> None:
    assert is_success(links.owner.add_consumer(fill(NAMED, target), durable_name=target.group))


def may_store(rights: Rights, target: Target) -> bool:
    return all(rights.verdicts("pub", "topic", f"stored.{target.name}"))


def may_capture(rights: Rights, target: Target) -> bool:
    return not rights.rules or rights.may("sub", "topic", f"stored.{target.name}")


NAMED = "<stream>.<group>"
STREAM = {"name": "<first>", "subjects": ["stored.<name>"], "description": "<new>"}
CHANGE = {"config": {"durable_name": "<group>", "ack_policy": "explicit", "description": "<new>"}}
ENSURES = both(stream("ensure"), may_capture)


def api(
    words: str, names: str, need: Need, body: object = None, repair: Repair | None = None
) -> dict[str, Row]:
    return {f"API.{words}": row(f"$JS.API.{words}.{names}".rstrip("."), need, body, repair)}


def create_consumer(links: Links, target: Target) -> bool:
    assert is_success(links.owner.api(fill(f"CONSUMER.DELETE.{NAMED}", target)))
    answer = links.user.add_consumer(fill(NAMED, target), durable_name=target.group)
    add_again(links, target)
    return not is_refusal(answer)


ROWS = {
    "EMPTY": plain(""),
    "CONNECT": plain("CONNECT {}"),
    "PING": plain(),
    "PONG": plain("PONG"),
    "UNSUB": plain("UNSUB none"),
    "PUB": command("pub", "<name>", topic("pub"), "PUB {} 0", ""),
    "PUB, stored": row("stored.<name>", both(stream("pub"), may_store)),
    "SUB": command("sub", "<name>", topic("sub"), "SUB {} s", "UNSUB s"),
    "SUB, queue": command("sub", "<name>", topic("sub"), "SUB {} <group> s", "UNSUB s"),
    "ACK": Row(need_of("$JS.ACK.<first>.<group>.1.1.1.1.1", group("consume")), acknowledge),
    "FC": command("pub", f"$JS.FC.{NAMED}.1", anybody, "PUB {} 0", ""),
    **api("INFO", "", anybody),
    "API.STREAM.NAMES": listing("$JS.API.STREAM.NAMES"),
    "API.STREAM.LIST": listing("$JS.API.STREAM.LIST"),
    **api("STREAM.CREATE", "<first>", ENSURES, STREAM),
    **api("STREAM.UPDATE", "<first>", ENSURES, STREAM),
    **api("STREAM.INFO", "<stream>", sees),
    "API.STREAM.INFO, subjects": row(
        "$JS.API.STREAM.INFO.<stream>", stream("sub"), {"subjects_filter": ">"}
    ),
    **api("STREAM.DELETE", "<first>", stream("manage"), repair=undelete),
    **api("STREAM.PURGE", "<stream>", stream("manage")),
    **api("STREAM.MSG.GET", "<stream>", stream("sub"), {"seq": 1}),
    **api("STREAM.MSG.DELETE", "<stream>", stream("manage"), {"seq": 1}),
    **api("DIRECT.GET", "<stream>.stored.<name>", stream("sub")),
    "API.DIRECT.GET, batch": row(
        "$JS.API.DIRECT.GET.<stream>", stream("sub"), {"seq": 1, "batch": 2}
    ),
    # A single node has no other replica, and says so to all who see the stream.
    **api("STREAM.LEADER.STEPDOWN", "<stream>", sees),
    **api("CONSUMER.LEADER.STEPDOWN", NAMED, sees),
    **api("CONSUMER.NAMES", "<stream>", sees),
    **api("CONSUMER.LIST", "<stream>", sees),
    **api("CONSUMER.INFO", NAMED, sees),
    "API.CONSUMER.CREATE, new": Row(
        need_of(f"$JS.API.CONSUMER.CREATE.{NAMED}", group("consume")), create_consumer
    ),
    **api("CONSUMER.CREATE", NAMED, group("ensure"), CHANGE),
    **api("CONSUMER.DURABLE.CREATE", NAMED, group("ensure"), CHANGE),
    **api("CONSUMER.PAUSE", NAMED, group("ensure")),
    **api("CONSUMER.RESET", NAMED, group("manage")),
    **api("CONSUMER.MSG.NEXT", NAMED, group("consume"), {"no_wait": True}),
    **api("CONSUMER.DELETE", NAMED, group("manage"), repair=add_again),
}
TABLE = Table(requests, Links, ROWS)

SUBJECTS = ">", "*", "red.>", "blue", "stored.*", "$JS.>", "$JS.API.STREAM.>", "$JS.API.*.*.red"
SUBJECTS_OF_CONSUMERS = "$JS.API.CONSUMER.>", "$JS.API.*.*.*.red-app", "$JS.API.*.*.*.blue.*"


def draw_subjects(random: Random) -> Rights:
    rules = [Rule(True, ("sub",), "subject", "_INBOX.>")]
    for subject in random.sample([*SUBJECTS, *SUBJECTS_OF_CONSUMERS, "$JS.ACK.red.>"], 5):
        verbs = random.choice([("pub",), ("pub", "sub")])
        rules.append(Rule(subject == ">" or random.random() < 0.7, verbs, "subject", subject))
    return Rights((), tuple(rules))
