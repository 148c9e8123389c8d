"""The Timers request, and a table of timers beside its stream: names, rights and quotas."""

import subprocess

from gateway_node import PATIENCE, Node, main, wait_for
from nats_test import token_of
from rights_native import ERRORS, Fields, Link, decode

DAY_MS = 86_400_000


def batch(name: str, **timer: int) -> Fields:
    return {"records": {"key": name, "payload": name, "timer": timer or {"after_ms": DAY_MS}}}


def error_of(answer: Fields) -> str:
    """Return "CODE: detail", or "" for a success."""
    error = decode("Error", answer.get("error", b""))
    return f"{ERRORS[error['code']]}: {error.get('detail', b'').decode()}" if error else ""


def ask(link: Link, stream: str, op: str, **fields: object) -> Fields:
    """Repeat the request while a new table is not ready."""
    answers: list[Fields] = []

    def attempt() -> bool:
        answers.append(link.ask("timers", {"stream": stream, "op": op, **fields}))
        return not error_of(answers[-1]).startswith("OVERLOADED")

    wait_for(attempt)
    return answers[-1]


def put(link: Link, stream: str, name: str, **timer: int) -> str:
    return error_of(ask(link, stream, "SET", batch=batch(name, **timer)))


def info(link: Link, stream: str) -> Fields:
    answer = link.ask("describe", {"kind": "STREAM", "name": stream})["describe_ok"]
    return decode("StreamInfo", decode("DescribeOk", answer)["stream"])


def state(link: Link, stream: str) -> Fields:
    return decode("TimersState", info(link, stream)["timers"])


def refusal(node: Node, line: str) -> str:
    command = node.command(*line.split())
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert done.returncode != 0, done.stdout
    return done.stderr


def test_refusals_name_the_commands_that_turn_timers_on_and_off(node: Node) -> None:
    link = Link(node, "")
    node.adminctl("stream", "ensure", "plain")
    command = put(link, "plain", "a").split("`")[1]
    published = link.ask("publish", {"stream": "plain._timers", "batch": batch("a")})
    assert command in error_of(published) and "timers" not in info(link, "plain")
    node.adminctl(*command.split()[1:])
    assert not put(link, "plain", "a")
    wait_for(lambda: state(link, "plain").get("waiting") == 1)
    assert "allow-data-loss" in refusal(node, "stream set plain timers=false")
    deleted = link.ask("delete", {"kind": "STREAM", "name": "plain._timers"})
    node.adminctl(*error_of(deleted).split("adminctl")[1].replace("STREAM", "plain").split())
    node.adminctl(*command.split()[1:])
    assert error_of(ask(link, "plain", "GET", name="a")).startswith("NOT_FOUND")


def test_wrong_requests_are_refused(node: Node) -> None:
    link = Link(node, "")
    node.adminctl("stream", "ensure", "strict", "--timers", "--record-max", "500B")
    for wrong in b"", b"\x0a\x7f", {"records": {"key": "a"}}, batch("a", after_ms=1, ttl_ms=5):
        assert error_of(ask(link, "strict", "SET", batch=wrong)).startswith("BAD_REQUEST")
    assert error_of(ask(link, "strict", "CANCEL")).startswith("BAD_REQUEST")
    large = {"records": batch("a")["records"] | {"payload": "x" * 600}}
    assert error_of(ask(link, "strict", "SET", batch=large)).startswith("TOO_LARGE")
    assert "name its stream, strict" in put(link, "strict._timers", "a")


def test_an_ordinary_stream_keeps_other_bytes_in_the_fields_of_timers(node: Node) -> None:
    link = Link(node, "")
    node.adminctl("stream", "ensure", "other")
    fields = b"\x29" + b"\x7f" * 8, b"\x62\x02\xff\xff", b"\x60\x05", b"\x68\xff\x7f", b"\x6a\x01a"
    records = [b"\x0a\x01x\x1a\x01k" + field for field in fields]
    for record in records:
        assert not error_of(link.ask("publish", {"stream": "other", "batch": {"records": record}}))
    assert node.adminctl("consume", "other", "-g", "g", "-n", "5", "-f", "%p") == "xxxxx"
    page = link.ask("read", {"stream": "other"})["read_ok"]
    assert all(record in page for record in records)


def test_timers_follow_their_stream_to_a_new_name(node: Node) -> None:
    link = Link(node, "")
    node.adminctl("stream", "ensure", "old", "--timers")
    assert not put(link, "old", "a")
    node.adminctl("stream", "delete", "old", "--yes", "old")
    node.adminctl("stream", "ensure", "old", "--timers")
    node.adminctl("stream", "undelete", "old", "--as", "new")
    assert not error_of(ask(link, "new", "GET", name="a"))
    assert not put(link, "new", "a", after_ms=0)
    wait_for(lambda: info(link, "new")["records"] == 1)
    assert info(link, "old")["records"] == 0


def test_a_cancel_says_whether_a_run_is_still_on_its_way(node: Node) -> None:
    def cancel(name: str) -> Fields:
        answer = ask(link, "full", "CANCEL", name=name)["timers_ok"]
        return decode("TimerInfo", decode("TimersOk", answer)["timers"])

    link = Link(node, "")
    node.adminctl("stream", "ensure", "full", "--timers", "--max-records=1", "--refuse-when-full")
    node.adminctl("pub", "full", "first")
    assert not put(link, "full", "a", after_ms=0)
    wait_for(lambda: error_of(ask(link, "full", "GET", name="a")))
    assert not put(link, "full", "a") and not put(link, "full", "b")
    assert cancel("a").get("run_on_its_way") and not cancel("b").get("run_on_its_way")


def test_only_the_rules_for_a_stream_allow_its_timers(node: Node) -> None:
    def rights(user: str, *rules: str) -> list[bool]:
        link = Link(node, token_of(node, user, *(f"--rule={each}" for each in rules)))
        return [
            link.may("timers", {"stream": "jobs", "op": "SET", "batch": batch("a")}),
            link.may("publish", {"stream": "jobs._timers._p1", "batch": batch("a")}),
            link.may("read", {"stream": "jobs._timers"}),
            link.may("read", {"stream": "own._timers"}),
        ]

    node.adminctl("stream", "ensure", "jobs", "--timers", "--partitions", "2")
    for name in "own", "own._timers":
        node.adminctl("stream", "ensure", name)
    everything = "allow pub,sub stream:#"
    assert rights("a", "allow pub stream:jobs") == [True, True, False, False]
    assert rights("b", "allow sub stream:*") == [False, False, True, False]
    assert rights("c", "allow pub,sub stream:*._timers") == [False, False, False, True]
    assert rights("d", everything, "deny pub,sub stream:jobs") == [False, False, False, True]
    assert rights("e", everything, "deny pub stream:jobs._timers") == [False, False, True, True]
    wait_for(lambda: 'denied" audit=1 user=e ' in (node.dir / "log/frontd.log").read_text())


def test_at_the_quota_schedules_wait_and_timers_can_be_cancelled(node: Node) -> None:
    link = Link(node, "", namespace="small")
    ensure = {"kind": "STREAM", "name": "q", "stream": {"timers": 1}}
    node.adminctl("quota", "set", "small", "--streams", "1")
    assert error_of(link.ask("ensure", ensure)).startswith("QUOTA")
    node.adminctl("quota", "set", "small", "--streams", "2")
    assert not error_of(link.ask("ensure", ensure))
    assert not put(link, "q", "once") and not put(link, "q", "often", every_ms=1000)
    node.adminctl("quota", "set", "small", "--bytes", "1B")
    wait_for(lambda: b"quota" in state(link, "q").get("held", b""))
    wait_for(lambda: put(link, "q", "more").startswith("QUOTA"))
    assert not put(link, "q", "often", every_ms=1000)
    assert put(link, "q", "often", every_ms=2000).startswith("QUOTA")
    assert not error_of(ask(link, "q", "CANCEL", name="once"))
    before = info(link, "q")["records"]
    node.adminctl("quota", "set", "small", "--bytes", "1M")
    wait_for(lambda: info(link, "q")["records"] > before)


if __name__ == "__main__":
    main(globals())
