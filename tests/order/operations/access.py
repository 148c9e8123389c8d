"""Users, their tokens and logins, and quotas."""

import hashlib
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from laws.verdict import Refused, tolerating

from ..cluster import FAR, LONE, NEAR, Node
from ..frames import Fields
from ..scene import Case, Scene, operation

ACL = {"resource_type": 2, "resource": "x", "pattern_type": 3, "operation": 3, "permission": 3}
SCRAM = {"bits": 256, "iterations": 4096, "salt": b"s" * 16}
SCRAM |= {"stored_key": b"k" * 32, "server_key": b"K" * 32}


class User:
    """The trial's user, who is deleted afterwards."""

    def __init__(self, scene: Scene, exists: bool = True) -> None:
        self.scene, self.name = scene, scene.name
        self.token = {"token_id": self.name.ljust(8, "x")}
        self.token_with_hash: Fields = {
            **self.token,
            "hash": hashlib.sha256(self.name.encode()).digest(),
        }
        scene.afterwards(lambda: self.delete(scene.there))
        if exists:
            self.change(scene.there, "ADD_USER", namespace="default", roles="read")

    def change(self, node: Node, op: str, **fields: Any) -> None:
        node.ask("access", op=op, user=self.name, **fields)

    def delete(self, node: Node) -> None:
        with tolerating("NOT_FOUND"):
            self.change(node, "DELETE_USER")

    def info(self, node: Node) -> Fields:
        with tolerating("NOT_FOUND"):
            return dict(*node.ask("access", op="USERS", user=self.name)["users"])
        return {}

    def roles(self, node: Node) -> list[str]:
        return list(self.info(node).get("roles", []))

    def count(self, field: str) -> Callable[[Node], int]:
        return lambda node: len(self.info(node)[field])

    def case(self, op: str, look: Callable[[Node], object], state: object, **fields: Any) -> Case:
        request = {"op": op, "user": self.name, **fields}
        return Case(
            lambda: "revision" in self.scene.client.ask("access", **request), True, look, state
        )


@operation("access ADD_USER")
def add_user(scene: Scene) -> Case:
    user = User(scene, exists=False)
    return user.case("ADD_USER", user.roles, ["read"], namespace="default", roles="read")


@operation("access SET_ROLES", layouts=(FAR, NEAR, LONE))
def set_roles(scene: Scene) -> Case:
    user = User(scene)
    case = user.case("SET_ROLES", user.roles, ["admin"], roles="admin")
    case.undo, case.undone = lambda node: user.change(node, "SET_ROLES", roles="read"), ["read"]
    return case


@operation("access DELETE_USER")
def delete_user(scene: Scene) -> Case:
    user = User(scene)

    def add_again(node: Node) -> None:
        if user.roles(node) == ["read"]:
            user.delete(node)
        with suppress(Refused):
            user.change(node, "ADD_USER", namespace="default", roles="admin")

    case = user.case("DELETE_USER", user.roles, [])
    case.undo, case.undone = add_again, ["admin"]
    return case


@operation("access ADD_TOKEN")
def add_token(scene: Scene) -> Case:
    user = User(scene)
    return user.case("ADD_TOKEN", user.count("tokens"), 1, token=user.token_with_hash)


@operation("access REVOKE_TOKEN")
def revoke_token(scene: Scene) -> Case:
    user = User(scene)
    user.change(scene.there, "ADD_TOKEN", token=user.token_with_hash)
    return user.case("REVOKE_TOKEN", user.count("tokens"), 0, token=user.token)


def login_of(user: User) -> Fields:
    return {"name": f"password:{user.name}", "scram": SCRAM}


@operation("access BIND")
def bind_login(scene: Scene) -> Case:
    user = User(scene)
    return user.case("BIND", user.count("bindings"), 1, binding=login_of(user))


@operation("access UNBIND")
def unbind_login(scene: Scene) -> Case:
    user = User(scene)
    user.change(scene.there, "BIND", binding=login_of(user))
    return user.case("UNBIND", user.count("bindings"), 0, binding={"name": login_of(user)["name"]})


@operation("access SET_SCRAM")
def set_scram(scene: Scene) -> Case:
    user = User(scene)
    return user.case("SET_SCRAM", user.count("bindings"), 1, binding=login_of(user))


@operation("access ADD_ACLS")
def add_acl(scene: Scene) -> Case:
    user = User(scene)
    return user.case("ADD_ACLS", user.count("acls"), 1, acls=ACL)


@operation("access DELETE_ACLS")
def delete_acl(scene: Scene) -> Case:
    user = User(scene)
    user.change(scene.there, "ADD_ACLS", acls=ACL)
    return user.case("DELETE_ACLS", user.count("acls"), 0, acls=ACL)


@operation("access SET_QUOTA")
def set_quota(scene: Scene) -> Case:
    def request(**limits: int) -> Fields:
        return {"op": "SET_QUOTA", "quota": {"namespace": scene.name, **limits}}

    def limits(node: Node) -> list[int]:
        quotas = node.ask("access", op="QUOTAS", namespace=scene.name)["quotas"]
        return [quota["streams"] for quota in quotas]

    scene.afterwards(lambda: scene.there.ask("access", **request()))
    return Case(
        lambda: "revision" in scene.client.ask("access", **request(streams=5)),
        True,
        limits,
        [5],
        undo=lambda node: node.ask("access", **request(streams=9)),
        undone=[9],
    )
