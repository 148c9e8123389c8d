"""What roles and rules allow, written from the manual and not from the product's code.

A file rights_PROTOCOL.py has a Table with a Row for each request. rights_test.py tries them all.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from random import Random
from typing import Any

from gateway_node import Node

VERBS = "pub", "sub", "consume", "ensure", "manage"
ROLES = {"write": {"pub"}, "read": {"sub"}, "consume": {"sub", "consume"}}
ROLES |= {"admin": {"ensure", "manage"}, "operator": {*VERBS, "operate"}}
ROLES |= {"root": {*VERBS, "operate", "root"}}

# These are the names of streams, topics, exchanges and transactional IDs. Each stream is also a
# Kafka topic with two partitions, and has all the groups.
NAMES = "red", "red-eu", "red.audit", "blue"
GROUPS = "red-app", "blue-app"
PATTERNS = *NAMES, "#", "*", "red.#", "*.audit", "red-*", "red*"
RESERVED = "red-*"  # another user has a rule for these transactional IDs


def matches(pattern: str, name: str) -> bool:
    """Only the pattern "#" covers the name "#", which stands for all names."""
    if name == "#":
        return pattern == "#"
    if re.search(r"[^.]\*$", pattern):
        return name.startswith(pattern[:-1])
    wild = {"*": r"\.[^.]+", "#": r"(\.[^.]+)*"}
    words = (wild.get(word, re.escape(f".{word}")) for word in pattern.split("."))
    return re.fullmatch("".join(words), f".{name}") is not None


@dataclass(frozen=True)
class Rule:
    allows: bool
    verbs: tuple[str, ...]
    kind: str
    pattern: str
    group: str = ""

    def __str__(self) -> str:
        target = f"{self.kind}:{self.pattern}@{self.group}".rstrip("@")
        return f"{'allow' if self.allows else 'deny'} {','.join(self.verbs)} {target}"

    def applies(self, verb: str, kind: str, name: str, group: str) -> bool:
        stops_reading = not self.allows and "sub" in self.verbs and verb == "consume"
        return (
            kind == self.kind
            and (verb in self.verbs or stops_reading)
            and (matches(self.pattern, name) or (name == "#" and not self.allows))
            and (not self.group or (group != "" and matches(self.group, group)))
        )


@dataclass(frozen=True)
class Rights:
    roles: tuple[str, ...] = ()
    rules: tuple[Rule, ...] = ()

    def options(self) -> list[str]:
        """For `adminctl user set`."""
        roles = ["--role", ",".join(self.roles)] if self.roles else []
        return roles + [f"--rule={each}" for each in self.rules]

    def has(self, verb: str) -> bool:
        """Does a role have it? The verb may also be "operate" or "root"."""
        return any(verb in ROLES[role] for role in self.roles)

    def verdicts(self, verb: str, kind: str, name: str, group: str = "") -> list[bool]:
        return [rule.allows for rule in self.rules if rule.applies(verb, kind, name, group)]

    def may(self, verb: str, kind: str, name: str, group: str = "") -> bool:
        verdicts = self.verdicts(verb, kind, name, group)
        return all(verdicts) and (any(verdicts) or self.has(verb))

    def sees(self, stream: str, verbs: tuple[str, ...] = VERBS) -> bool:
        """A deny for some groups hides no stream."""
        rules = [each for each in self.rules if each.allows or not each.group]
        whole = Rights(self.roles, tuple(Rule(r.allows, r.verbs, r.kind, r.pattern) for r in rules))
        return any(whole.may(verb, "stream", stream) for verb in verbs)


@dataclass(frozen=True)
class Target:
    """What a request is about."""

    name: str
    partition: int
    group: str
    txn: str  # also an exchange, and a second stream for requests that name two

    @property
    def stream(self) -> str:
        return f"{self.name}._p{self.partition}" if self.partition else self.name


Need = Callable[[Rights, Target], bool]


@dataclass(frozen=True)
class Row:
    """`send` gets a connection, and returns False if the request was refused or its target hidden.

    It may fail for another reason, and must leave the streams and groups usable.
    """

    need: Need
    send: Callable[[Any, Target], bool]


@dataclass(frozen=True)
class Table:
    """The key of a row is the name of a request. After a comma, it may name a variant."""

    requests: Callable[[Node], set[str]]  # as the product lists them
    connect: Callable[[Node, str], Any]  # with a token; it stays open while the rights change
    rows: Mapping[str, Row]


def anybody(_rights: Rights, _target: Target) -> bool:
    return True


def nobody(_rights: Rights, _target: Target) -> bool:
    return False


def sees(rights: Rights, target: Target) -> bool:
    return rights.sees(target.name)


def role(verb: str) -> Need:
    return lambda rights, _: rights.has(verb)


def stream(verb: str) -> Need:
    return lambda rights, target: rights.may(verb, "stream", target.name)


def group(verb: str) -> Need:
    return lambda rights, target: rights.may(verb, "stream", target.name, target.group)


def topic(verb: str) -> Need:
    return lambda rights, target: rights.may(verb, "topic", target.name)


def exchange(verb: str) -> Need:
    return lambda rights, target: rights.may(verb, "exchange", target.txn)


def both(*needs: Need) -> Need:
    return lambda rights, target: all(need(rights, target) for need in needs)


def either(*needs: Need) -> Need:
    return lambda rights, target: any(need(rights, target) for need in needs)


def draw_target(random: Random) -> Target:
    pick = random.choice
    return Target(pick(NAMES), random.randrange(2), pick(GROUPS), pick(NAMES))


def draw_rule(random: Random) -> Rule:
    allows, pattern = random.random() < 0.7, random.choice(PATTERNS)
    kind = random.choice(["stream"] * 4 + ["topic", "txn"])
    if kind == "txn":
        pattern = random.choice([*NAMES, "#", "red-*", "red*"])
    verbs = tuple(random.sample(VERBS if kind == "stream" else VERBS[:2], random.randint(1, 2)))
    groups = ["", "", "", *GROUPS, "red-*"] if kind == "stream" else [""]
    return Rule(allows, verbs, kind, pattern, random.choice(groups))


def draw_exchange_rule(random: Random) -> Rule:
    verbs = tuple(random.sample(["pub", *VERBS[2:]], random.randint(1, 3)))
    return Rule(random.random() < 0.7, verbs, "exchange", random.choice(PATTERNS))


def draw_rights(random: Random) -> Rights:
    roles = random.sample(list(ROLES), random.choice([0, 0, 0, 1, 1, 2]))
    rules = dict.fromkeys(draw_rule(random) for _ in range(random.randint(1, 8)))
    rules |= dict.fromkeys(draw_exchange_rule(random) for _ in range(random.randint(0, 3)))
    return Rights(tuple(roles), tuple(rules))
