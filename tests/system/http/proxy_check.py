"""Runs the configurations of docs/operate/proxy.md in front of three nodes, each in a network
namespace of its own. Only the paths of files are replaced. Must be started in new namespaces for
the network, mounts and processes, whose end also ends all that it starts."""
import gzip
import json
import os
import re
import socket
import ssl
import subprocess
from pathlib import Path
from urllib.parse import urljoin

from http_wire import EVENTS, LINES, RECORDS, Headers, Response, Wire, lines_of, wait_for

FOLDER = Path(os.environ["NODE"])
PAGE = Path("docs/operate/proxy.md").read_text("utf-8")
PROXY, CLIENT = "10.0.0.9", "10.0.0.77"
NODES = (1, 2, 3)
UPGRADE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
           "Sec-WebSocket-Key": "A" * 22 + "=="}


def run(command: str) -> str:
    return subprocess.run(command.split(), check=True, stdout=subprocess.PIPE, text=True).stdout


def at(node: int, words: str) -> str:
    return run(f"ip netns exec h{node} {os.environ['ADMINCTL']} --dir {FOLDER}/{node} {words}")


def block(language: str) -> str:
    return PAGE.split(f"```{language}\n")[1].split("```")[0].replace(
        "/etc/ssl/private", str(FOLDER)).replace("/etc/ssl", str(FOLDER))


def make_network() -> None:
    run("mount -t tmpfs none /run")
    for words in ("link set lo up", "link add hub type bridge", "link set hub up",
                  f"addr add {PROXY}/24 dev hub", f"addr add {CLIENT}/24 dev hub"):
        run(f"ip {words}")
    for n in NODES:
        for words in (f"netns add h{n}", f"link add v{n} type veth peer name eth0 netns h{n}",
                      f"link set v{n} master hub up", f"-n h{n} addr add 10.0.0.{n}/24 dev eth0",
                      f"-n h{n} link set eth0 up", f"-n h{n} link set lo up"):
            run(f"ip {words}")


def make_cluster() -> None:
    for key, value in re.findall(r'(\w+) = "([^"]+)"', block("conf")):
        os.environ[f"RAILGUN_FRONTD_LISTEN_{key.upper()}"] = value
    os.environ.update(RAILGUN_LOGD_JOURNAL_FILE_SIZE="4M", RAILGUN_LOGD_JOURNAL_RESERVE="1M",
                      RAILGUN_LOGD_LIMITS_BATCH_SIZE="1M", RAILGUN_RAFTD_JOURNAL_FILE_BYTES="1M",
                      RAILGUN_RAFTD_JOURNAL_RESERVE="1M")
    for n in NODES:
        join = "" if n == 1 else "--join " + at(1, "cluster token")
        at(n, f"up --detach --timeout 120s {join}")
    at(1, "cluster status --wait --timeout 120s")
    at(1, "stream ensure orders --timeout 120s")
    (FOLDER / "railgun-ca.pem").write_text(at(1, "cert ca"), "ascii")
    run(f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=site "
        f"-addext subjectAltName=IP:{PROXY} -keyout {FOLDER}/site.pem -out {FOLDER}/site.pem")


def nginx_command() -> list[str]:
    paths = "".join(f"{kind}_temp_path {FOLDER}/{kind};\n"
                    for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (FOLDER / "nginx.conf").write_text(
        f"daemon off; master_process off; user root; pid {FOLDER}/nginx.pid; events {{}}\n"
        f"http {{ access_log off; {paths} {block('nginx')} }}", "utf-8")
    return ["/usr/sbin/nginx", "-e", "stderr", "-c", f"{FOLDER}/nginx.conf"]


def haproxy_command() -> list[str]:
    (FOLDER / "haproxy.cfg").write_text("global\n maxconn 200\n" + block("haproxy"), "utf-8")
    return ["/usr/sbin/haproxy", "-db", "-f", f"{FOLDER}/haproxy.cfg"]


def connect() -> Wire:
    tls = ssl.create_default_context(cafile=FOLDER / "site.pem")
    return Wire(host=PROXY, port=443, tls=tls, source=CLIENT)


def ask(method: str, path: str, headers: Headers, body: bytes | None = None) -> Response:
    return connect().ask(method, "/railgun" + path, headers, body)


def is_listening() -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((PROXY, 443)) == 0


def health_of(node: int) -> int:
    return Wire(host=f"10.0.0.{node}", port=7470).ask("GET", "/v1/health").status


def check_requests(name: str, user: Headers) -> None:
    ask("GET", RECORDS, {}).problem(401, "AUTH_FAILED")
    page = {"Host": "site:443", "Origin": "https://site:443"}
    own = {"Railgun-Header-user_id": "7", "Railgun-Header-app.name": "shop"}
    ask("POST", RECORDS + "?key=a//b%23", user | page | own, name.encode()).json()
    record = ask("GET", "/v1/streams/orders/keys/a%2F%2Fb%23", user).json()
    assert record["payload"] == name and len(record.get("headers", [])) == len(own), record
    large = lines_of(2000, size=1000)  # more than nginx takes by default
    assert ask("POST", RECORDS, user | LINES, large).json()["stored"] == 2000
    packed = user | LINES | {"Content-Encoding": "gzip"}
    assert ask("POST", RECORDS, packed, gzip.compress(lines_of(5))).json()["stored"] == 5
    ask("DELETE", f"/v1/streams/{name}", user | {"X-Forwarded-For": "192.0.2.1"}).json(403)
    wait_for(lambda: any(f"user={name} address={CLIENT} " in log.read_text("utf-8")
                         for log in FOLDER.glob("*/**/*.log")))


def check_viewers(user: Headers) -> None:
    """The nodes take turns, so a ticket is used at another node than the one that gave it."""
    def ticket() -> str:
        return "ticket=" + str(ask("POST", "/v1/tickets", user).json()["ticket"])
    viewers = []
    for _ in NODES:
        url = f"{RECORDS}?from=latest&{ticket()}"
        viewers.append(connect().follow("/railgun" + url))
        viewers[-1].until("id:")
        for _ in NODES:
            ask("GET", url, EVENTS).problem(401, "AUTH_FAILED")
    ask("POST", RECORDS, user, b"news").json()
    assert all(viewer.until("news") for viewer in viewers)
    wire = connect()
    assert wire.begin("GET", f"/railgun/v1/socket?{ticket()}", UPGRADE).head().status == 101
    assert wire.send(b"\x89\x81\0\0\0\0x").input.read(3) == b"\x8a\x01x"  # Ping and Pong


def check_dashboard() -> None:
    assert connect().ask("GET", "/railgun").headers["Location"].endswith("/railgun/")
    links = re.findall(r'(?:src|href)="([^"#]+)"', ask("GET", "/", {}).body.decode())
    assert links
    for link in links:
        assert connect().ask("GET", urljoin("/railgun/", link)).status == 200, link


def check_cut_off_node(user: Headers) -> None:
    def is_served(method: str, path: str, body: bytes | None = None) -> bool:
        try:
            return all(ask(method, path, user, body).status == 200 for _ in range(6))
        except (AssertionError, OSError):  # HAProxy closes the connections to a node that is down
            return False

    for n in (1, 2):
        run(f"ip -n h3 route add blackhole 10.0.0.{n}")
        run(f"ip -n h{n} route add blackhole 10.0.0.3")
    wait_for(lambda: [health_of(n) for n in NODES] == [200, 200, 503])
    wait_for(lambda: is_served("GET", "/v1/health"))
    wait_for(lambda: is_served("POST", RECORDS, b"x"))
    for n in (1, 2):
        run(f"ip -n h3 route del blackhole 10.0.0.{n}")
        run(f"ip -n h{n} route del blackhole 10.0.0.3")
    wait_for(lambda: health_of(3) == 200)


def main() -> None:
    make_network()
    make_cluster()
    for name, command in (("nginx", nginx_command()), ("haproxy", haproxy_command())):
        added = json.dumps(at(1, f"user add {name} --role write,read --timeout 120s"))
        user = {"Authorization": "Bearer " + re.findall(r"rgt1\.[\w-]+", added)[0]}
        wait_for(lambda: all(health_of(n) == 200 for n in NODES))
        proxy = subprocess.Popen(command)
        wait_for(is_listening)
        check_requests(name, user)
        check_viewers(user)
        check_dashboard()
        if name == "haproxy":
            check_cut_off_node(user)
        proxy.kill()
        proxy.wait()


if __name__ == "__main__":
    main()
