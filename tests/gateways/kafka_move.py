"""kafka_move: the manual's move from a real Kafka, and the logins for it (`make kafka-move`)."""

import os
import re
import shlex
import shutil
import subprocess
import time
from typing import cast

import confluent_kafka as rd  # type: ignore[import]
from confluent_kafka import admin
from gateway_node import HERE, PATIENCE, Node, Skipped, main, run, wait_for
from kafka.protocol.admin import CreateAclsRequest  # type: ignore[import]
from kafka_share_client import ACCEPT, REJECT, Worker, ask, configure
from kafka_topics_test import change
from kafka_wire_test import Client
from mirror_kafka_test import attempt, mirror, records
from real_kafka import ODD_PASSWORD, PASSWORD, QUICK_START, RealKafka, quoted

PAGE = (HERE.parents[1] / "docs/use/kafka-migrate.md").read_text()
kafka = RealKafka()


def login_of_the_manual() -> str:
    lines = "\n".join(re.findall(r"(?m)^(?:security|sasl|ssl)\.\S+=.*$", PAGE)[:5])
    lines = lines.replace("/etc/railgun/kafka-ca.pem", f"{kafka.dir}/ca.pem")
    return lines.replace("PASSWORD", PASSWORD)


def consume(address: str, count: int) -> list[int]:
    settings = {"group.id": "billing", "auto.offset.reset": "earliest"}
    consumer = rd.Consumer({"bootstrap.servers": address, **settings})
    consumer.subscribe(["orders"])
    numbers = [int(consumer.poll(PATIENCE).value()) for _ in range(count)]
    consumer.commit(asynchronous=False)
    consumer.close()
    return numbers


def test_the_move_of_the_manual(node: Node) -> None:
    old = kafka.at["OPEN"]
    client = admin.AdminClient({"bootstrap.servers": old})
    client.create_topics([admin.NewTopic("orders", 3, 1)])["orders"].result()
    producer = rd.Producer({"bootstrap.servers": old, "compression.type": "lz4"})
    for number in range(300):
        producer.produce("orders", str(number), f"k{number}", headers={"h": "x"})
    assert producer.flush(PATIENCE) == 0
    before = consume(old, 120)

    (node.dir / "secret").write_text(login_of_the_manual())
    for command in re.findall(r"(?m)^adminctl (mirror .*)$", PAGE):
        words = command.replace("kafka1:9092", kafka.at["LOGIN"])
        said = attempt(node, *shlex.split(words.replace("kafka.properties", f"{node.dir}/secret")))
        assert said.startswith("0 "), (command, said)

    assert records(node.address("kafka"), "orders") == records(old, "orders")
    assert sorted(before + consume(node.address("kafka"), 180)) == list(range(300))
    node.adminctl("pub", "orders", "new")


def create(topic: str, *settings: str) -> None:
    client = admin.AdminClient({"bootstrap.servers": kafka.at["OPEN"]})
    config = dict(each.split("=") for each in settings)
    client.create_topics([admin.NewTopic(topic, 1, 1, config=config)])[topic].result()


def write(topic: str, *pairs: str) -> None:
    """A pair is KEY:VALUE. Without a value, it is a tombstone."""
    run("kcat", "-PZK:", "-b", kafka.at["OPEN"], "-t", topic, stdin="\n".join(pairs))


def reserve(kind: int, name: str) -> None:
    """Give a topic (2), a group (3) or the cluster (4) to another user, and so hide it."""
    request = CreateAclsRequest[1]([(kind, name, 3, "User:other", "*", 2, 3)])
    assert Client(cast(Node, kafka)).send(request).receive().creation_responses[0][0] == 0


def timestamps(address: str) -> list[tuple[str, str]]:
    printed = run("kcat", "-CqeJ", "-b", address, "-tu.times", "-Xfetch.wait.max.ms=10")
    return re.findall(r'"tstype":"(\w+)","ts":(\d+)', printed)


def write_both_types_of_timestamps() -> None:
    def has_both() -> bool:
        write("u.times", "k:v")
        return timestamps(kafka.at["OPEN"])[-1][0] == "logappend"

    create("u.times")
    producer = rd.Producer({"bootstrap.servers": kafka.at["OPEN"]})
    for ahead in -3000, -5000, 1000:
        producer.produce("u.times", "v", timestamp=int(time.time() + ahead) * 1000 + 7)
    assert producer.flush(PATIENCE) == 0
    assert change(cast(Node, kafka), "u.times", "message.timestamp.type=LogAppendTime") == 0
    wait_for(has_both)


def test_an_untidy_kafka_leaves_nothing_behind_in_silence(_: Node) -> None:
    def keys(address: str) -> set[str]:
        return set(records(address, "u.carts", "-f", "%k\n"))

    def has_forgotten_the_tombstone() -> bool:
        write("u.carts", "clock:ends a segment")
        return "gone" not in keys(kafka.at["OPEN"])

    old = cast(Node, kafka)
    quick = "delete.retention.ms=100", "segment.ms=100", "min.cleanable.dirty.ratio=0"
    create("u.carts", "cleanup.policy=compact", *quick)
    create("u.jobs", "max.message.bytes=104857600")
    create("u.unwanted")
    create("u.dropped")
    write("u.dropped", "k:v")
    write_both_types_of_timestamps()
    write("u.carts", "gone:1", "kept:2")
    forgotten = rd.Consumer({"bootstrap.servers": kafka.at["OPEN"], "group.id": "forgotten"})
    forgotten.subscribe(["u.jobs"])
    wait_for(lambda: forgotten.poll(0.1) or forgotten.assignment())
    assert configure(Client(old), "packers", share_auto_offset_reset="earliest") == 0
    write("u.jobs", *["job:x"] * 5)
    worker = Worker(Client(old), "packers").join("u.jobs")
    jobs = worker.take(5)
    assert worker.acknowledge(ACCEPT, jobs[0], jobs[3]) == worker.acknowledge(REJECT, jobs[1]) == []
    worker.close()
    Worker(Client(old), "unbegun").join("u.jobs")
    for group in "secret", "withdrawn", "deleted":
        assert Client(old).commit(group, "u.jobs", 1).error() == 0
    assert Client(old).commit("ahead", "u.jobs", 50).error() == 0
    reserve(3, "secret")

    with Node() as new:
        (new.dir / "secret").write_text(login_of_the_manual())
        words = f"mirror ensure u --from kafka://{kafka.at['LOGIN']} --secret-file {new.dir}/secret"
        ensure = *words.split(), "--streams", "u.#", "--exclude", "u.unwanted"
        planned = attempt(new, *ensure, "--dry-run")
        new.adminctl(*ensure)
        verified = attempt(new, "mirror", "verify", "u")
        assert Client(new).position("deleted", "u.jobs")[0] == 1
        new.adminctl("down")
        reserve(2, "__share_group_state")
        reserve(3, "withdrawn")
        assert ask(Client(old), "delete", ["deleted"]) == ([("deleted", 0)],)
        write("u.carts", "gone:")
        wait_for(has_forgotten_the_tombstone)
        new.up()
        client = admin.AdminClient({"bootstrap.servers": kafka.at["OPEN"]})
        client.delete_topics(["u.dropped"])["u.dropped"].result()
        said = attempt(new, "mirror", "promote", "u")
        assert said.startswith("0 ") and "'forgotten'" in said and "needs Read on" in said, said
        assert [Client(new).position(g, "u.jobs")[0] for g in ("withdrawn", "deleted")] == [1, -1]
        for said in planned, verified:
            assert "that group is missing" not in said, said
            for remark in (
                "group 'secret' is not copied",
                "group 'forgotten' still has members in Kafka: 'rdkafka' at 127.0.0.1",
                "share group 'packers' gets all records again",
                "share group 'unbegun' has no position yet",
                "group 'ahead' has committed an offset beyond the end",
                "share.auto.offset.reset=earliest",
                "max.message.bytes is 104857600",
                "min.cleanable.dirty.ratio=0.0 has no effect",
            ):
                assert said.startswith("0 ") and remark in said, (remark, said)
        assert keys(new.address("kafka")) == {"kept", "clock"}
        assert timestamps(new.address("kafka")) == timestamps(kafka.at["OPEN"])
        assert re.search(r"u\.dropped .*orphaned", attempt(new, "mirror", "info", "u"))
        assert "u.unwanted" not in new.adminctl("stream", "ls")
        assert Worker(Client(new), "packers").join("u.jobs").take(3) == jobs[2:]
        reserve(4, "kafka-cluster")
        wait_for(lambda: "that group is missing" in attempt(new, *ensure, "--dry-run"))
    forgotten.close()


def log_in(node: Node, listener: str, properties: str) -> str:
    (node.dir / "client.properties").write_text(properties)
    secret = "--secret-file", f"{node.dir}/client.properties"
    said = mirror(node, "login", kafka.at[listener], *secret)
    attempt(node, "mirror", "delete", "login", "--yes", "login")
    return said


def tool(words: str) -> None:
    quick = [f"-J{option}" for option in QUICK_START if words.startswith("keytool")]
    subprocess.run(words.split() + quick, cwd=kafka.dir, check=True, capture_output=True)


def store(kind: str, file: str, password: str = "") -> str:
    return f"ssl.{kind}.location = {kafka.dir / file}\nssl.{kind}.password: {password}\n"


def test_the_truststores_of_java(node: Node) -> None:
    login = f"""! a comment does not continue \\
        security.protocol SASL_SSL
        client.id=operations
        ssl.enabled.protocols=TLSv1.2,TLSv1.3
        ssl.endpoint.identification.algorithm=
        sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \\
            password = {quoted(ODD_PASSWORD)} \\
            username=odd;
        """
    shutil.copy("/etc/ssl/certs/java/cacerts", kafka.dir / "large")
    add = "keytool -importcert -noprompt -file ca.pem -storepass changeit -keystore"
    for words in "new", "old -J-Dkeystore.pkcs12.legacy", "jks -storetype JKS", "large":
        tool(f"{add} {words}")
    for trust in (
        *(store("truststore", file, "changeit") for file in ("new", "old", "jks", "large")),
        store("truststore", "jks"),
        store("truststore", "ca.pem"),
        "ssl.truststore.certificates=" + (kafka.dir / "ca.pem").read_text().replace("\n", " \\\n"),
    ):
        said = log_in(node, "LOGIN", login + trust)
        assert said.startswith("0 "), (trust, said)
    kafka.certificate("stranger")
    for file, cause in {
        "new": "client.properties, line 9: cannot read the truststore",
        "jks": "its password is wrong",
        "absent": "No such file",
        "server.properties": "it has no certificate",
        "stranger.pem": "certificate verify failed",
    }.items():
        said = log_in(node, "LOGIN", login + store("truststore", file, "hidden"))
        assert not said.startswith("0 ") and cause in said and "hidden" not in said, said


def test_the_keystores_of_java(node: Node) -> None:
    kafka.certificate("middle", "ca")
    kafka.certificate("client", "middle")
    with (kafka.dir / "client.both").open("a") as both:
        both.write((kafka.dir / "middle.pem").read_text())
    tool("openssl pkcs12 -export -in client.both -name c -out keys.p12 -passout pass:changeit")
    tool(
        "keytool -importkeystore -srckeystore keys.p12 -srcstorepass changeit -srcalias c"
        " -destkeystore keys.jks -deststoretype JKS -deststorepass changeit -destkeypass another"
    )
    login = "security.protocol=SSL\n" + store("truststore", "ca.pem")
    for keys in (
        store("keystore", "client.both"),
        store("keystore", "keys.p12", "changeit"),
        store("keystore", "keys.jks", "changeit") + "ssl.key.password=another",
    ):
        said = log_in(node, "CERT", login + keys)
        assert said.startswith("0 "), (keys, said)
    said = log_in(node, "CERT", login + store("keystore", "keys.jks", "changeit"))
    assert "the password of its key is wrong" in said, said


def test_an_old_librdkafka_is_named(_: Node) -> None:
    if rd.libversion()[1] >= 0x02060100:
        raise Skipped("the system's librdkafka can log in with SCRAM")
    folder = run("pkg-config", "--variable=libdir", "rdkafka").strip()
    with Node(env={"LD_LIBRARY_PATH": folder}) as node:
        said = log_in(node, "LOGIN", login_of_the_manual())
    assert "install 2.6.1 or later" in said and "invalid credentials" not in said, said


def test_the_java_example_goes_on_where_it_has_committed(node: Node) -> None:
    example, jars = HERE.parents[1] / "examples/java", os.environ["KAFKA_JARS"]
    pinned = r"<artifactId>(.*)</artifactId>\s*<version>(.*)</version>\s*</dependency>"
    packages = re.findall(pinned, (example / "pom.xml").read_text())
    path = ":".join(f"{jars}/{name}-{version}.jar" for name, version in packages)
    path += f":{jars}/slf4j-api-{dict(packages)['slf4j-simple']}.jar:{node.dir}"
    run("javac", "-Xlint:all", "-Werror", "-cp", path, "-d", node.dir, example / "Payments.java")
    for offset in 0, 1:
        said = run("java", "-cp", path, "Payments", node.address("kafka"))
        assert said == f"stored at offset {offset}\nreceived ann: paid 5\n", said


if __name__ == "__main__":
    with kafka:
        main(globals())
