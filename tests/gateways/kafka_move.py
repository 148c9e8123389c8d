"""kafka_move: the manual's move from a real Kafka, and the logins for it (`make kafka-move`)."""

import re
import shlex
import shutil
import subprocess

import confluent_kafka as rd  # type: ignore[import]
from confluent_kafka import admin
from gateway_node import HERE, PATIENCE, Node, Skipped, main, run
from mirror_kafka_test import attempt, mirror, records
from real_kafka import ODD_PASSWORD, PASSWORD, QUICK_START, RealKafka, quoted

PAGE = (HERE.parents[1] / "docs/use/kafka.md").read_text()
kafka = RealKafka()


def login_of_the_manual() -> str:
    lines = "\n".join(re.findall(r"(?m)^ +(?:security|sasl|ssl)\.\S+=.*$", PAGE)[:5])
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
    for command in re.findall(r"(?m)^ +adminctl (mirror .*)$", PAGE):
        words = command.replace("kafka1:9092", kafka.at["LOGIN"])
        said = attempt(node, *shlex.split(words.replace("kafka.properties", f"{node.dir}/secret")))
        assert said.startswith("0 "), (command, said)

    assert records(node.address("kafka"), "orders") == records(old, "orders")
    assert sorted(before + consume(node.address("kafka"), 180)) == list(range(300))
    node.adminctl("pub", "orders", "new")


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


if __name__ == "__main__":
    with kafka:
        main(globals())
