"""Without a token, only root and the node's account and group get in, on every port."""

import json
import os
import pwd
import shutil
import socket
import subprocess
import tempfile
from pathlib import Path

from gateway_node import PATIENCE, Node, Skipped, main, run, wait_for

PORTS = ("--nats-port", "0", "--nats-monitor-port", "0", "--nats-websocket-port", "0")
PORTS_OF_ALL = (*PORTS, "--kafka-port", "0", "--amqp-port", "0")
OTHER = "daemon"  # an account that every system has
REMEDY = "`adminctl user add NAME`, or admit all accounts with listen.local = all:operator"
AMQP_CLIENT = """import pika, sys
print(pika.BlockingConnection(pika.URLParameters(sys.argv[1])).is_open)"""


def as_account(account: str, *command: str | Path, stdin: str = "") -> str:
    """Run a program as this account. Return its output and its errors."""
    entry = pwd.getpwnam(account)
    try:
        done = subprocess.run(
            command,
            input=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            cwd="/",
            env={"PATH": os.environ["PATH"]},
            user=entry.pw_uid,
            group=entry.pw_gid,
            extra_groups=[],
            timeout=PATIENCE,
            check=False,
        )
    except PermissionError:
        raise Skipped("only root can use other accounts") from None
    return done.stdout


def port(node: Node, file: str) -> int:
    return int((node.dir / "run" / file).read_text().rpartition(":")[2])


def get(account: str, url: str, *options: str) -> str:
    """Return the body, and then the status."""
    return as_account(account, "curl", "-sg", "-w", " %{http_code}", *options, url)


def adminctl(node: Node, account: str, server: str, *words: str) -> str:
    with tempfile.TemporaryDirectory() as folder:  # the account may be unable to reach the build
        os.chmod(folder, 0o755)
        program = shutil.copy(node.program, folder)
        os.chmod(program, 0o755)
        return as_account(account, "env", f"RAILGUN_SERVER={server}", program, *words)


def nats_answer(account: str, host: str, number: int) -> str:
    script = f"""exec 3<>/dev/tcp/{host.strip("[]")}/{number}; read -r info <&3
        printf 'CONNECT {{"verbose":false}}\\r\\nPING\\r\\n' >&3; head -n 1 <&3"""
    return as_account(account, "bash", "-c", script).strip()


def hosts() -> list[str]:
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return ["127.0.0.1"]
    return ["127.0.0.1", "[::1]"]


def ways_in(node: Node, account: str, host: str = "127.0.0.1") -> dict[str, bool]:
    """Try each port without a token."""

    def at(file: str) -> str:
        return f"{host}:{port(node, file)}"

    def serves(file: str, path: str, *options: str) -> bool:
        status = get(account, f"http://{at(file)}{path}", *options)[-3:]
        assert status in ("200", "401", "403"), (file, path, status)
        return status == "200"

    kcat = "kcat", "-b", at("frontd-15.kafka.port"), "-C", "-t", "payroll", "-e", "-q"
    amqp = "/usr/bin/python3", "-c", AMQP_CLIENT, f"amqp://guest:guest@{at('frontd-15.amqp.port')}"
    return {
        "native": adminctl(node, account, at("frontd-0.port"), "read", "payroll") == "salary\n",
        "http": serves("frontd-0.port", "/v1/streams/payroll/records"),
        "kafka": as_account(account, *kcat) == "salary\n",
        "kafka names": "payroll" in as_account(account, *kcat[:3], "-L"),
        "nats": nats_answer(account, host, port(node, "frontd-15.nats.port")) == "PONG",
        "nats monitor": serves("frontd-15.nats_monitor.port", "/jsz"),
        "amqp": as_account(account, *amqp) == "True\n",
        "amqp monitor": serves("frontd-15.amqp_monitor.port", "/api/queues", "-u", "guest:guest"),
        "streams": serves("frontd-0.http", "/api/streams"),
        "events": serves("frontd-15.http", "/api/events"),
        "metrics": serves("logd-0.http", "/metrics/detailed"),
    }


def fill(node: Node) -> None:
    node.adminctl("stream", "ensure", "payroll")
    if node.adminctl("read", "payroll") == "":
        node.adminctl("pub", "payroll", "salary")


def test_another_account_gets_in_nowhere(node: Node) -> None:
    fill(node)
    for host in hosts():
        own, other = ways_in(node, "root", host), ways_in(node, OTHER, host)
        assert all(own.values()) and not any(other.values()), (own, other)


def test_the_refusal_says_how_to_get_in_and_a_token_does(node: Node) -> None:
    fill(node)
    address = f"127.0.0.1:{port(node, 'frontd-0.port')}"
    assert REMEDY in adminctl(node, OTHER, address, "stream", "ls")
    assert REMEDY in get(OTHER, f"http://{address}/v1/streams")
    assert REMEDY in as_account(OTHER, "/usr/bin/python3", "-c", AMQP_CLIENT, node.amqp_url())
    answer = nats_answer(OTHER, "127.0.0.1", port(node, "frontd-15.nats.port"))
    assert answer == "-ERR 'Authorization Violation'"
    wait_for(lambda: f'detail="uid {pwd.getpwnam(OTHER).pw_uid} needs a token' in node.log())
    login = node.adminctl("user", "add", "clerk", "--role", "read").strip()
    assert adminctl(node, OTHER, login, "read", "payroll") == "salary\n"


def test_probes_and_metrics_without_names_are_for_everybody(node: Node) -> None:
    fill(node)
    for file in node.dir.glob("run/*.http"):
        for path in "livez", "readyz", "metrics":
            answer = get(OTHER, f"http://127.0.0.1:{port(node, file.name)}/{path}")
            assert answer.endswith(" 200") and "payroll" not in answer, (file, path, answer)
    assert get(OTHER, f"http://127.0.0.1:{port(node, 'frontd-0.port')}/v1/health").endswith(" 200")


def test_members_of_the_nodes_group_get_in(_: Node) -> None:
    as_account(OTHER, "true")
    node = Node(*PORTS_OF_ALL)
    groups = node.dir / "group"
    groups.write_text("root:x:0:\n")
    script = 'mount --bind "$0" /etc/group && exec "$@"'
    node.prefix = ["unshare", "--mount", "sh", "-c", script, str(groups)]
    with node:
        fill(node)
        assert not any(ways_in(node, OTHER).values())
        groups.write_text(f"root:x:0:bin,{OTHER}\n")
        assert all(ways_in(node, OTHER).values())


def test_a_setting_admits_all_accounts_with_its_role(_: Node) -> None:
    with Node(*PORTS_OF_ALL, env={"RAILGUN_FRONTD_LISTEN_LOCAL": "all:read"}) as node:
        fill(node)
        address = f"127.0.0.1:{port(node, 'frontd-0.port')}"
        assert adminctl(node, OTHER, address, "read", "payroll") == "salary\n"
        who = adminctl(node, OTHER, address, "auth", "whoami", "-o", "json")
        assert json.loads(who)["roles"] == "read", who
        assert "DENIED" in adminctl(node, OTHER, address, "pub", "payroll", "bonus")
        monitor = f"http://127.0.0.1:{port(node, 'frontd-0.http')}"
        assert "payroll" in get(OTHER, f"{monitor}/api/streams")
        assert "needs the role operator" in get(OTHER, f"{monitor}/api/cluster")


def test_prometheus_reads_the_names_with_a_token(_: Node) -> None:
    token = "a-secret-for-prometheus"
    with Node(*PORTS, env={"RAILGUN_LOGD_HTTP_TOKEN": token}) as node:
        fill(node)
        url = f"http://127.0.0.1:{port(node, 'logd-0.http')}/metrics/detailed"
        assert 'stream="payroll"' in get(OTHER, url, "--oauth2-bearer", token)
        for wrong in token[:-1], token + "s", token.upper():
            answer = get(OTHER, url, "--oauth2-bearer", wrong)
            assert answer.endswith(" 403") and "http.token" in answer, answer
        assert get("root", url, "-H", "X-Forwarded-For: 10.0.0.7").endswith(" 403")


def test_a_node_keeps_its_files_to_its_account(node: Node) -> None:
    assert run("find", node.dir, "-mindepth", "1", "-perm", "/o=rwx", "!", "-type", "l") == ""


if __name__ == "__main__":
    main(globals(), *PORTS_OF_ALL)
