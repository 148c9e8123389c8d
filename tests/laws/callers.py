"""callers: gives an operation to the server through one interface, and translates nothing else.

An operation is a command of the libraries' drivers (tests/sdk/README.md). A refusal raises
Refused, with the error's native name.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from urllib.parse import urlencode

import sdk_drivers

from . import rows
from .nodes import Node
from .verdict import Refused

Fields = dict[str, Any]
LIBRARIES = "c", "python", "asyncio", "node"
OF_DASHBOARD = "purge", "seek", "delete_group"
SETTINGS = {"dedup": "dedup.mode", "dlq_stream": "dlq.stream", "dlq_max_failed": "dlq.max_failed"}
NOT_SETTINGS = "stream", "group", "version"


def only(fields: Fields, *names: str) -> Fields:
    return {name: fields[name] for name in names if name in fields}


def options_of(fields: Fields, *names: str) -> list[str]:
    return [f"--{name.replace('_', '-')}={value}" for name, value in only(fields, *names).items()]


def settings_of(fields: Fields) -> rows.Settings:
    return {SETTINGS.get(k, k): v for k, v in fields.items() if k not in NOT_SETTINGS}


class Caller:
    """`call` returns the payloads that the operation has got."""

    name = ""

    def offers(self, op: str) -> bool:
        return True

    def call(self, op: str, fields: Fields) -> list[str]:
        raise NotImplementedError


class Adminctl(Caller):
    name = "adminctl"

    def __init__(self, node: Node) -> None:
        self.node = node

    def call(self, op: str, fields: Fields) -> list[str]:
        stream, group, ask = fields["stream"], fields.get("group"), self.node.adminctl
        if op.startswith("ensure_"):
            words = [f"--set={path}={value}" for path, value in settings_of(fields).items()]
            words += options_of(fields, "version")
            ask(op.removeprefix("ensure_"), "ensure", stream, *filter(None, [group]), *words)
        elif op in ("publish", "schedule"):
            message = fields["message"]
            words = options_of(message | fields, "key", "id", "expect_offset")
            words += [f"--after={fields['when']['after_ms']}ms"] if "when" in fields else []
            ask("pub", stream, message["payload"], *words)
        elif op == "get":
            return [ask("get", stream, fields["key"])["payload"]]
        elif op in ("read", "consume"):
            words = options_of(fields, "group", "filter", "mode")
            words += [f"--from={start_of(fields)}"] if "start" in fields else []
            return [each["payload"] for each in ask(op, stream, "-n", fields["count"], *words)]
        else:
            yes = "--yes", group or stream
            ask(*{
                "delete_stream": ("stream", "delete", stream, *yes),
                "purge": ("stream", "purge", stream, *yes),
                "seek": ("group", "seek", stream, group, f"--to={start_of(fields)}", *yes),
                "delete_group": ("group", "delete", stream, group, *yes),
            }[op])
        return []


def start_of(fields: Fields) -> str:
    start = fields.get("start", "first")
    return start if isinstance(start, str) else str(start.get("offset") or -start["last"])


class Http(Caller):
    name = "http"

    def __init__(self, node: Node) -> None:
        self.node = node

    def offers(self, op: str) -> bool:
        return op not in OF_DASHBOARD

    def call(self, op: str, fields: Fields) -> list[str]:
        path = f"streams/{fields['stream']}"
        path += f"/groups/{fields['group']}" if "group" in fields else ""
        if op.startswith("ensure_"):
            self.change("PUT", path, only(fields, "version"), rows.nested(settings_of(fields)))
        elif op in ("publish", "schedule"):
            self.publish(path + ("/timers" if "when" in fields else "/records"), fields)
        elif op == "get":
            return [self.node.get(f"{path}/keys/{fields['key']}")["payload"]]
        elif op == "read":
            query = urlencode(only(fields, "filter"))
            found = self.node.get(f"{path}/records?from={start_of(fields)}&{query}")
            return [record["payload"] for record in found if "payload" in record]
        elif op == "consume":
            return self.consume(path, fields)
        elif op == "purge":
            self.change("POST", f"{path}/purge", only(fields, "keep"))
        elif op == "seek":
            self.change("POST", f"{path}/seek", {"to": start_of(fields)})
        else:
            self.change("DELETE", path, {})
        return []

    def change(self, method: str, path: str, query: Fields, body: object = "") -> None:
        self.node.http(method, f"{path}?{urlencode(query)}", body)

    def publish(self, path: str, fields: Fields) -> None:
        message = fields["message"]
        self.node.http(
            "POST",
            path,
            message["payload"],
            Railgun_Key=message.get("key", ""),
            Idempotency_Key=message.get("id", ""),
            Railgun_Expected_Offset=str(fields.get("expect_offset", "")),
            Railgun_After=f"{fields['when']['after_ms']}ms" if "when" in fields else "",
        )

    def consume(self, path: str, fields: Fields) -> list[str]:
        """A fetch has no settings, so an ensure of the group comes first."""
        settings = only(fields, "mode")
        if "start" in fields:
            settings |= {"start.at": "last_n", "start.offset": fields["start"]["last"]}
        if settings:
            self.node.http("PUT", path, rows.nested(settings))
        payloads: list[str] = []
        while left := fields["count"] - len(payloads):
            messages = self.node.http("POST", f"{path}/fetch?limit={left}&wait=20s")["messages"]
            if not messages:
                break
            payloads += [message["payload"] for message in messages]
            self.node.http("POST", f"{path}/ack", {"receipts": [m["receipt"] for m in messages]})
        return payloads


class Dashboard(Http):
    """The page asks for the plan of a change, and then makes the change."""

    name = "dashboard"

    def offers(self, op: str) -> bool:
        return op in OF_DASHBOARD or op == "delete_stream" or op.startswith("ensure_")

    def change(self, method: str, path: str, query: Fields, body: object = "") -> None:
        super().change(method, path, query | {"dry_run": "true"}, body)
        super().change(method, path, query, body)


class Library(Caller):
    def __init__(self, name: str, driver: sdk_drivers.Driver) -> None:
        self.name, self.driver = name, driver

    def call(self, op: str, fields: Fields) -> list[str]:
        try:
            if op in ("read", "consume"):
                return self.take(op, dict(fields))
            record = self.driver(op, **fields).get("record")
        except sdk_drivers.Refused as refusal:
            raise Refused(refusal.error["name"], refusal.error["cause"]) from None
        return [bytes.fromhex(record["payload"]).decode()] if record else []

    def take(self, op: str, fields: Fields) -> list[str]:
        count, source = fields.pop("count"), fields["stream"]
        self.driver(op, source, **fields)
        records: list[Fields] = []
        for _ in range(count):  # one at a time, because partitions have equal offsets
            records += self.driver.take(source, 1)
            if op == "consume":
                self.driver("ack", of=source, offsets=[records[-1]["offset"]], sync=True)
        self.driver("close", of=source)
        return [record["payload"].decode() for record in records]


@contextmanager
def all_callers(node: Node) -> Iterator[list[Caller]]:
    drivers = {name: sdk_drivers.Process(name, node.machine.build) for name in LIBRARIES}
    try:
        for driver in drivers.values():
            driver("connect", server=f"127.0.0.1:{node.port}", timeout_ms=60_000)
        libraries = map(Library, drivers, drivers.values())
        yield [Adminctl(node), Http(node), Dashboard(node), *libraries]
    finally:
        for driver in drivers.values():
            driver.kill()
