"""What `adminctl user add --for` prints is pasted into real clients."""

import json
import ssl
import subprocess
from pathlib import Path

import pika  # type: ignore[import]
from gateway_cluster import enter_network
from gateway_node import PATIENCE, Node, main, node_command, run, wait_for
from kafka_test import kcat_fails, login, token_of
from rights_native import client_address

PORTS = "--nats-port", "0", "--kafka-port", "0", "--amqp-port", "0"
FAR = "10.9.0.1"  # in the test's own network; its clients count as those of another machine


def attempt(node: Node, folder: Path, *words: str) -> subprocess.CompletedProcess[str]:
    folder.mkdir(exist_ok=True)
    command = node.command(*words)
    return subprocess.run(
        command, cwd=folder, capture_output=True, text=True, timeout=PATIENCE, check=False
    )


def settings_of(node: Node, name: str, client: str) -> str:
    """Add a user in the namespace of that name, which has the stream `own`."""
    node.adminctl("-N", name, "stream", "ensure", "own")
    words = "-N", name, "user", "add", name, "--role", "write,read,admin", "--for", client
    done = attempt(node, node.dir / "ann's files", *words)
    assert done.returncode == 0, done.stderr
    return done.stdout


def pasted_into_a_shell(lines: str) -> dict[str, str]:
    pairs = (line.split("=", 1) for line in run("sh", "-ec", f"{lines}env -0").split("\0") if line)
    return {name: value for name, value in pairs if name.startswith(("NATS_", "AMQP_"))}


def test_kcat_takes_the_settings_for_kafka(node: Node) -> None:
    file = node.dir / "kafka.properties"
    file.write_text(settings_of(node, "till", "kafka"))
    run("kcat", "-F", file, "-P", "-t", "own", stdin="paid\n")
    assert node.adminctl("-N", "till", "read", "own") == "paid\n"


def test_nats_js_takes_the_settings_for_nats(node: Node) -> None:
    env = pasted_into_a_shell(settings_of(node, "fleet", "nats"))
    assert json.loads(run(*node_command("nats_settings.mjs"), env=env))["streams"] == ["own"]


def test_pika_takes_the_settings_for_amqp(node: Node) -> None:
    env = pasted_into_a_shell(settings_of(node, "mailer", "amqp"))
    parameters = pika.URLParameters(env["AMQP_URL"])
    context = ssl.create_default_context(cafile=env["AMQP_CA_FILE"])
    parameters.ssl_options = pika.SSLOptions(context, parameters.host)
    with pika.BlockingConnection(parameters) as connection:
        connection.channel().queue_declare("mails", durable=True)
    assert "mails" in node.adminctl("-N", "mailer", "queue", "ls")


def test_other_machines_get_each_gateway_and_need_tls(_: Node) -> None:
    env = {"RAILGUN_FRONTD_LISTEN_ADVERTISE": FAR}
    options = *PORTS, "--listen", FAR, "--cluster-port"
    with Node(*options, "7480", env=env) as node:
        joining = "--join", node.adminctl("cluster", "token").strip()
        with Node(*options, "7580", *joining, env=env) as second:
            both, web = (node, second), "https://%s:%d/v1/cluster" % client_address(node)
            token = token_of(node, "user", "add", "watcher", "--role", "operator")
            status = "curl", "-sk", "--noproxy", "*", "--oauth2-bearer", token, web
            wait_for(lambda: second.address("nats") in run(*status))
            nats = pasted_into_a_shell(settings_of(node, "ships", "nats"))
            assert nats["NATS_URL"] == ",".join(f"tls://{each.address('nats')}" for each in both)
            assert "own" in run(*node_command("nats_settings.mjs"), env=nats)
            test_kcat_takes_the_settings_for_kafka(node)
            test_pika_takes_the_settings_for_amqp(node)
            said = kcat_fails(node, "-L", "-m1", *login(nats["NATS_PASSWORD"]))
            assert "needs TLS: set security.protocol=SASL_SSL" in said


def test_a_new_token_comes_with_settings_as_json(node: Node) -> None:
    node.adminctl("user", "add", "scanner", "--role", "read")
    words = "-o", "json", "user", "token", "add", "scanner", "--for", "kafka"
    settings = json.loads(node.adminctl(*words, "--ca-file", f"{node.dir}/own.pem"))
    assert Path(settings["ssl.ca.location"]).samefile(node.dir / "own.pem")
    assert "brokers" in run("kcat", "-L", *(f"-X{name}={v}" for name, v in settings.items()))


def test_no_user_is_added_if_its_settings_cannot_be_made(node: Node) -> None:
    folder = node.dir / "taken"
    add = "user", "add", "never", "--role", "read"
    assert attempt(node, folder, *add, "--for", "mqtt").returncode == 2
    assert attempt(node, folder, *add, "--ca-file", "a.pem").returncode == 2
    (folder / "railgun-ca.pem").write_text("junk")
    assert "--ca-file" in attempt(node, folder, *add, "--for", "amqp").stderr
    named = attempt(node, folder, *add, "--for", "kafka", "--ca-file", "railgun-ca.pem")
    assert named.returncode != 0 and "has no certificate" in named.stderr
    assert (folder / "railgun-ca.pem").read_text() == "junk"
    assert "never" not in node.adminctl("user", "ls")
    with Node("--nats-port", "0") as other:
        assert "up --kafka" in attempt(other, folder, *add, "--for", "kafka").stderr
        assert "never" not in other.adminctl("user", "ls")
        (folder / "railgun-ca.pem").write_text(other.adminctl("cert", "ca"))
    assert "other authorities" in attempt(node, folder, *add, "--for", "kafka").stderr
    named = attempt(node, folder, *add, "--for", "kafka", "--ca-file", "railgun-ca.pem")
    assert named.returncode == 0 and "stays as it is" in named.stderr


def test_a_refused_kafka_login_does_not_tell_whether_the_name_exists(node: Node) -> None:
    node.adminctl("user", "add", "known", "--role", "read")
    node.adminctl("user", "bind", "known", "password:known", "--secret-file", "-", stdin="right")
    for mechanism in "PLAIN", "SCRAM-SHA-256":
        for name in "known", "unknown":
            options = *login("wrong", mechanism=mechanism), f"-Xsasl.username={name}"
            said = kcat_fails(node, "-L", "-m1", *options)
            assert "wrong user name or password: the gateway's log has the cause (after" in said


if __name__ == "__main__" and enter_network():
    run("sh", "-ec", f"ip link set lo up; ip address add {FAR}/32 dev lo")
    main(globals(), *PORTS)
