"""Gives a user any rights, for tests of how they are enforced."""

import json

from gateway_node import Node


def replace_rights(node: Node, name: str, *options: str) -> None:
    """Like `adminctl user set`, but no deny rule stays, and no rule is refused for its aim."""
    users = json.loads(node.adminctl("-o", "json", "user", "ls"))
    rules = next(each["rules"] for each in users if each["name"] == name).split("; ")
    lifted = [f"--lift={rule}" for rule in rules if rule.startswith("deny ")]
    node.adminctl("user", "set", name, "--force", *lifted, *options)
