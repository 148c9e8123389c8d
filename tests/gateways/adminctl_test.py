"""What a person expects of adminctl: contexts, aliases, connections, hints and completion."""

import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from gateway_node import HERE, PATIENCE, Node, build_dir, main, run, wait_for
from jetstream_peer import Peer
from kafka import KafkaAdminClient  # type: ignore[import]
from terminal import in_terminal


def ctl(line: str, code: int | set[int] = 0, stdin: str = "", **env: str) -> str:
    """Run adminctl, which must end with this code. Return all that it prints."""
    done = subprocess.run(
        [str(build_dir() / "bin/adminctl"), *line.split()],
        input=stdin,
        env={**os.environ, **env},
        capture_output=True,
        text=True,
        timeout=PATIENCE,
        check=False,
    )
    codes = code if isinstance(code, set) else {code}
    assert done.returncode in codes, f"{line}: {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout + done.stderr


def data(line: str, **env: str) -> Any:
    return json.loads(ctl(f"{line} -o json", 0, "", **env))


def expect(line: str, code: int | set[int], text: str) -> None:
    printed = ctl(line, code)
    assert text in printed, f"{line}: {printed}"


@contextmanager
def home(node: Node, namespace: str = "default") -> Iterator[Path]:
    """Make a new folder of contexts, in which the context `here` is in use."""
    with tempfile.TemporaryDirectory() as folder:
        os.environ.update(XDG_CONFIG_HOME=folder, RAILGUN_SERVER="", RAILGUN_CONTEXT="")
        ctl(f"context add here --dir {node.dir} -N {namespace} --use")
        yield Path(folder, "railgun")


def who(options: str = "", **env: str) -> tuple[str | None, str]:
    answer = data(f"{options} auth whoami", **env)
    return answer["user"], answer["server"]


def test_the_guesses_of_other_brokers_users_work(node: Node) -> None:
    with home(node, "guesses"):
        ctl("topic create jobs")
        ctl("pub jobs x")
        assert data("topics")[0]["name"] == data("queue info jobs")["name"] == "jobs"
        expect("queue purge jobs", 2, "--yes jobs")
        assert data("queue purge jobs --yes jobs")["purged"] == 1
        ctl("topic delete jobs --yes jobs")
        assert ctl("version") == ctl("--version")
        assert data("server ls")[0].keys() == data("node ls")[0].keys()
        assert data("health").keys() == data("cluster status").keys()
        assert data("acl") == data("acl list") == data("user acls")
        expect("acl create", 2, "user set NAME --rule")
        expect("server check", 2, "cluster status")
    logs = node.adminctl("logs")
    assert "==> gateway.log <==" in logs and "==> logd.log <==" in logs, logs
    first = node.log().splitlines()[0]
    assert node.adminctl("logs", "gateway", "-n", "1M").splitlines()[1] == first
    expect(f"logs -d {node.dir}/none", 3, "--dir")


def test_each_context_has_its_own_cluster_and_token(node: Node) -> None:
    with home(node) as folder, Node("--routerd", "1") as other:
        here, there = who()[1], who(f"-d {other.dir}")[1]
        string = other.adminctl("user", "add", "pat", "--role", "admin")
        ctl("login", stdin=node.adminctl("user", "add", "lou", "--role", "admin"))
        ctl("context add prod", stdin=string)
        ctl(f"context add bare -s {there}")
        assert who() == ("lou", here)
        assert who("--context prod") == who(RAILGUN_CONTEXT="prod") == ("pat", there)
        assert who("--context bare", RAILGUN_SERVER=here) == (None, there)
        ctl("context use prod")
        assert who() == ("pat", there) and who("--context default") == ("lou", here)
        assert who(f"-s {here}") == who(RAILGUN_SERVER=here) == (None, here)
        assert [each["name"] for each in data("context ls") if each["is_current"]] == ["prod"]

        ctl("es create gone")
        shown = in_terminal([node.program, "es", "rm", "gone", "--yes", "gone"]).text
        assert f"{there} (context prod)" in shown
        ctl("es create gone")
        assert there not in ctl("es rm gone --yes gone") and there in ctl("auth whoami")
        expect("--context prd stream ls", 3, "no context 'prd'; did you mean 'prod'?")
        ctl(f"--context prod -s {here} stream ls", 2)
        ctl(f"context set prod -N default -s {here}", 2)
        ctl(f"context add prod -s {here}", 4)
        ctl(f"context add ../up -s {here}", 2)
        expect("--context prod doctor", 2, "only on this machine")
        ctl("context set prod -N default")
        assert who() == ("pat", there)
        printed = ctl("context ls") + ctl("context info")
        for line in "context add", "context add x", "context add x -s", "stream ls --context":
            printed += ctl(f"{line} {string}", 2)
        assert string.removeprefix("railgun://").partition("@")[0] not in printed
        assert all(each.stat().st_mode & 0o077 == 0 for each in folder.iterdir())

        (folder / "prod.context").write_text("")
        expect("stream ls", 1, "cannot read context 'prod'")
        expect("context rm prod", 0, "now go to the context 'default'")
        assert who() == ("lou", here)


def test_a_running_command_takes_a_new_token_however_the_host_is_spelled(node: Node) -> None:
    def connections(user: str) -> Any:
        return [each["id"] for each in data(f"connection ls {user}")]

    def log_in(user: str, host: str) -> None:
        with_pin = node.adminctl("user", "add", user, "--role", "read")
        (folder / "file").write_text(with_pin.partition("?")[0].replace("127.0.0.1", host))

    with home(node) as folder:
        ctl("stream ensure followed")
        ctl("pub followed x")
        log_in("former", "127.0.0.1")
        command = [str(node.program), "-s", f"file:{folder}/file", "read", "followed", "--follow"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as reader:
            try:
                assert reader.stdout and reader.stdout.readline() == b"x\n"
                log_in("latter", "localhost")
                ctl(f"connection close {connections('former')[0]}")
                wait_for(lambda: connections("latter"))
            finally:
                reader.kill()


def test_a_command_never_takes_the_socket_of_another_cluster(node: Node) -> None:
    with home(node), Node("--routerd", "1") as other:
        ctl("user add stays --role read")
        there = who(f"-d {other.dir}")[1]
        # as through a tunnel: on this machine, the path of its socket leads to another node
        (other.dir / "run/clients-0.sock").unlink()
        (other.dir / "run/clients-0.sock").symlink_to(node.dir / "run/clients-0.sock")
        expect(f"-s {there} user rm stays --yes stays", 6, "belongs to another cluster")


def test_a_context_has_a_namespace(node: Node) -> None:
    with home(node, "games"):
        expect("login --forget", 0, "context 'here' stays in use")
        ctl("stream ensure scores")
        ctl("user add player --role read")
        ctl("stream repair scores")
        assert "scores" in node.adminctl("stream", "ls", "-N", "games")
        assert "scores" not in ctl("stream ls -N default")
        assert {each["name"]: each["namespace"] for each in data("user ls")}["player"] == "games"


def test_the_verbs_of_other_tools_work(node: Node) -> None:
    with home(node, "aliases"):
        ctl("stream create jobs --max-bytes 1.5Gi")
        ctl("consumer add jobs workers")
        assert data("stream describe jobs")["spec"]["max_bytes"] == 1536 << 20
        assert data("streams")[0]["name"] == data("stream list")[0]["name"] == "jobs"
        assert ctl("user token list") == ctl("user token ls")
        expect("stream rm jobs", 2, "--yes jobs")
        assert data("group rm jobs workers --yes workers")["context"] == "here"
        ctl("stream rm jobs --yes jobs")
        assert data("stream ls") == []
        for plural, noun in ("streams", "stream"), ("consumers", "group"), ("exchanges", "es"):
            assert len(data(f"{plural} -A")) == len(data(f"{noun} ls -A"))
        for line, hint in {
            "stream add s --max-msgs=5": "--max-records?",
            "consumer add s g --max-deliver 3": "--dlq-max-failed?",
            "consumer reset s g": "group seek",
            "streams --json": "--output json?",
            "apply -f plan": "stream ensure -f",
            "stream add s --subjects eu.>": "write '*.#'",
            "es sub eu.>": "write '*.#'",
        }.items():
            expect(line, 2, hint)
        ctl("stream add conf --table")
        expect("keys conf eu.>", 2, "write 'eu.*.#'")


def test_a_repeated_option_with_one_value_is_refused(node: Node) -> None:
    with home(node, "repeats"):
        expect("user add both --role admin --role read", 2, "write a,b")
        assert "both" not in ctl("user ls")
        expect("stream ensure s --subjects a --subjects b", 2, "write 'a b'")
        expect("stream ensure s --max-age 1h --set max_age=2h", 2, "given more than once")
        ctl("stream ensure s --max-age 1h --max-age 1h")
        ctl("pub s -K :", stdin="a:1\nb:2\nc:3\n")
        expect("read s -k a --key c", 2, "--key is given more than once")
        expect("stream remove s --key a --key c --yes s", 2, "--key is given more than once")
        assert ctl("-o json read s -o table") == "1\n2\n3\n"


def test_a_time_without_a_unit_is_refused(node: Node) -> None:
    with home(node, "units"):
        ctl("stream ensure s --table")
        for line in (
            "put s k v --ttl 3600",
            "consume s -g g --idle 5",
            "consume s -g g --exec true --nack-delay 5",
            "group ensure s g --ack-wait 30",
            "group ensure s g --backoff 1s,5",
            "group ensure s g --set drain_timeout=30",
        ):
            expect(line, 2, "unit")
        ctl("read s --from @-30", 2)
        assert data("group ls") == [] and ctl("read s") == ""
        ctl("put s k v --ttl 0")
        ctl("group ensure s g --set ack_wait_ms=30000")
        assert data("group info s g")["spec"]["ack_wait_ms"] == 30000


def test_an_option_without_effect_is_refused(node: Node) -> None:
    with home(node, "combinations"):
        ctl("stream ensure s")
        ctl("group ensure s shared")
        for line, reason in {
            "read s --format %k -o json": "use --format or -o json, not both",
            "consume s -g g --exec cat --format %k": "use --format or --exec, not both",
            "consume s -g g --reason why": "--reason needs --exec or --nack-every or --reject",
            "consume s -g shared --reject": "has no dead-letter stream",
            "consume s -g shared --priority 2": "--priority needs an exclusive group",
            "es pub topic --count 3": "es pub: --count needs PAYLOAD",
            "es sub --sticky": "es sub: --sticky needs --group",
            "reply --to a --text b --idle 1s": "use --to or --idle, not both",
            "stream remove s --filter eu.> --yes s": "write 'eu.*.#'",
        }.items():
            expect(line, 2, reason)
        expect("consume s -g shared --mode keyed --idle 1s", 4, "DIFFERS")


def test_a_setting_without_a_value_is_no_server(node: Node) -> None:
    with home(node, "settings"):
        ctl("stream ensure s -s max_age", 2)
        ctl(f"stream ensure s -s {who()[1]} -s description=a:b -N settings")
        assert data("stream info s")["spec"]["description"] == "a:b"


def test_a_plan_escapes_controls(node: Node) -> None:
    with home(node, "controls"):
        ctl("stream ensure s --description \x9b2J£")
        plan = ctl("stream plan s")
        assert r'"\xc2\x9b2J£"' in plan and "unchanged" in ctl("stream ensure -f -", stdin=plan)
        expect("stream ensure s --version 2 --description x --dry-run", 0, r"\xc2\x9b2J£ -> x")
        expect("stream info \x1b[2J£", 2, r"'\x1b[2J£'")


def test_a_plan_names_what_it_lacks(node: Node) -> None:
    with home(node, "lacks"):
        expect("stream plan", 0, "the plan is empty")
        for line in (
            "stream ensure s",
            "stream lock s max_bytes",
            "group ensure s late --from 40",
            "group lock s late ack_wait",
            "stream ensure cold",
            "stream freeze cold",
        ):
            ctl(line)
        plan = node.adminctl("stream", "plan", "-N", "lacks")
        for remark in (
            "adminctl stream lock s max_bytes\n",
            "adminctl group lock s late ack_wait_ms\n",
            "# group 'late' of stream 's' starts at offset 40",
            "# stream 'cold' is frozen",
        ):
            assert remark in plan, plan
        assert ctl("stream ensure -f -", stdin=plan).count("unchanged") == 3


def test_an_error_names_what_is_missing_and_the_nearest_name(node: Node) -> None:
    with home(node, "shop"):
        long = "invoices.of.the.european.customers.2026"
        for line in (
            "stream ensure orders",
            f"stream ensure {long}",
            "group ensure orders billing",
            "es ensure prices",
            "user add alice --role read",
            "push ensure orders hook --url http://127.0.0.1:9/?token=x",
        ):
            ctl(line)
        expect("stream plan", 0, "has a query")
        ctl("mirror ensure east --from railgun://127.0.0.1:9", 1)  # it is created anyway
        expect("stream plan", 0, "adminctl mirror info east")
        meant = "in namespace shop (context here); did you mean"
        for line in (
            "stream info order",
            "stream verify orders order",
            "stream delete order --yes order",
            "group ensure order new",
            "pub order x",
            "get order key",
            "consume order -g new",
            "pipe orders -g new --to order",
        ):
            expect(line, 3, f"no stream 'order' {meant} 'orders'?")
        for line, text in {
            "read ORDERS": "did you mean 'orders'?",
            f"read {long[1:]}": f"did you mean '{long}'?",
            "group info orders biling": f"no group 'biling' of stream 'orders' {meant} 'billing'?",
            "push pause orders hok": f"no push 'hok' of stream 'orders' {meant} 'hook'?",
            "es pub a b -x price": f"no exchange 'price' {meant} 'prices'?",
            "mirror info eats": f"no mirror 'eats' {meant} 'east'?",
            "user token ls alic": "no user 'alic'; did you mean 'alice'?",
            "node undrain 7": "there is no node 7; the nodes are: 1",
            "read orders -N shp": "did you mean namespace 'shop'?",
            "read orders -N default": "namespace shop has one (-N shop)",
        }.items():
            expect(line, 3, text)
        expect("stream ls -N shp", 0, "did you mean namespace 'shop'?")

        outsider = node.adminctl("user", "add", "outsider", "--role", "read", "-N", "shp")
        assert "shop" not in ctl("read orders", 3, RAILGUN_SERVER=outsider.strip())


def test_the_port_of_another_protocol_is_named(node: Node) -> None:
    with home(node):
        pin = data("cert ls")[0]["pin"]
        http = (node.dir / "run/frontd-0.http").read_text().strip()
        for name, codes, address in (
            ("a NATS", ({1}, {1}), node.address("nats")),
            ("a Kafka", ({5}, {5}), node.address("kafka")),
            # By the random bytes of a TLS greeting, libmicrohttpd answers or hangs up.
            ("an HTTP", ({5}, {1, 5}), http),
        ):
            servers = address, f"railgun://{address}/?ca={pin}"
            for server, code in zip(servers, codes, strict=True):
                expect(f"-s {server} --timeout 1s stream ls", code, f"this is {name} port")


def test_connections_of_all_protocols_are_listed_and_closed(node: Node) -> None:
    with home(node):
        kafka = KafkaAdminClient(bootstrap_servers=node.address("kafka"))
        peer = Peer(node.address("nats"))
        wait_for(lambda: len({each["protocol"] for each in data("connection ls")}) == 3)
        kafka.close()
        peer.close()
        host, _, port = node.address("nats").rpartition(":")
        with socket.create_connection((host, int(port)), PATIENCE) as client:
            client.sendall(b'CONNECT {"name":"stubborn"}\r\n')
            wait_for(lambda: data("connection ls stubborn"))
            (found,) = data("connection ls stubborn")
            reader = node.adminctl("user", "add", "guest", "--role", "read").strip()
            ctl(f"connection close {found['id']}", 6, RAILGUN_SERVER=reader)
            ctl(f"connection close {found['id']}")
            while client.recv(4096):
                pass
        wait_for(lambda: not data("connection ls stubborn"))
        ctl(f"connection close {found['id']}", 3)


def test_bash_completes_real_names(node: Node) -> None:
    with home(node, "tabs") as folder:
        for line in "ensure conf --table", "ensure old", "delete old --yes old":
            ctl(f"stream {line}")
        ctl("user add zelda --role read")
        for key in "user:7", "a b;$(c)", "me@example.org":
            run(node.program, "put", "conf", key, "1")
        lines = {
            "node drain ": "1",
            "stream ls --sort /et": "/et",
            "pub conf --file /et": "/etc/",
            "stream undelete ": "old",
            "stream ensure s --dedup req": "required",
            "consume conf --mode k": "keyed",
            "read conf --from la": "latest",
            "streams describe ": "conf",
            "stream ls -N ta": "tabs",
            "stream ls --namespace=ta": "--namespace=tabs",
            "user set z": "zelda",
            "user token add z": "zelda",
            "user add x --role read,w": "read,write",
            "context use h": "here",
            "--context h": "here",
            "get conf user:": "user:7",
            "get conf me@e": "me@example.org",
            "get conf a\\ ": "a b;$(c)",
        }
        (folder / "bashrc").write_text(f"""
            source <({node.program} completion bash)
            adminctl() {{
                if [[ $1 == completion ]]; then {node.program} "$@"
                else echo "${{@: -1}}" >> {folder}/typed; fi
            }}""")
        typed = "".join(f"adminctl {line}\t\n" for line in lines) + "exit\n"
        in_terminal(["bash", "--rcfile", folder / "bashrc"], typed, {"HOME": str(folder)})
        completed = (folder / "typed").read_text().splitlines()
        assert completed == list(lines.values()), completed


def test_zsh_needs_no_setup(node: Node) -> None:
    if shutil.which("zsh"):
        line = f"source <({node.program} completion zsh) && echo $_comps[adminctl]"
        assert in_terminal(["zsh", "-fc", line]) == (0, "_adminctl\n")


def test_the_manual_lists_all_commands(node: Node) -> None:
    page = (HERE / "../../docs/reference/commands.md").read_text()
    assert page == node.adminctl("help", "--markdown"), "run `make fields`"
    assert "\nTables:\n  get " in node.adminctl("--help")


def test_the_manual_lists_all_errors_reasons_metrics_and_settings(node: Node) -> None:
    run(sys.executable, "-B", HERE / "../../docs/make_lists.py", node.program, "--check")
    reasons = re.findall(r'\{"(\w+)",', (HERE / "../../common/wire/reason_kinds.c").read_text())
    page = (HERE / "../../docs/reference/health-reasons.md").read_text()
    assert reasons and [name for name in reasons if f"`{name}`" not in page] == []
    page = (HERE / "../../docs/reference/all-metrics.md").read_text()
    addresses = [file.read_text().strip() for file in (node.dir / "run").glob("*.http")]
    assert len(addresses) >= 6
    for address in addresses:
        text = run("curl", "-sf", "--noproxy", "*", f"http://{address}/metrics")
        assert [name for name in re.findall(r"^# HELP (\w+)", text, re.M) if name not in page] == []


if __name__ == "__main__":
    main(globals())
