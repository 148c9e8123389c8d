"""A cache in memory that speaks the protocols of Redis and of Memcached, and can fail.

It prints its port. The line `fail KIND` on a connection says how it fails from then on:
  no      not at all
  hang    it reads, but does not answer
  drip    it sends one byte every 10 ms
  cut     it closes the connection in the middle of an answer
  wrong   it changes a byte of each value
  other   it returns the last value that was put, for whatever key
  large   it announces a value of 1 TB
  array   it announces a list of a thousand million values (Redis)
  map     the same with a hundred million pairs
  noise   it answers with random bytes
  full    it refuses to keep anything
  secret  it refuses to list its keys
  busy    it refuses the next listing, as another is under way (Memcached)
  stuck   it never answers a listing
"""
import random
import socket
import threading
import time
import urllib.parse

values: dict[bytes, bytes] = {}
last = [b""]
failure = ["no"]
PASSWORD = b"secret"


def find(key: bytes) -> bytes | None:
    value = last[0] if failure[0] == "other" else values.get(key)
    if value and failure[0] == "wrong":
        return value[:-1] + bytes([value[-1] ^ 1])
    return value


def keep(key: bytes, value: bytes) -> None:
    values[key] = value
    last[0] = value


def scan(cursor: int, pattern: bytes) -> bytes:
    """Each step looks at a third of the keys."""
    keys = [key for key in list(values) if sum(key) % 3 == cursor and key.startswith(pattern[:-1])]
    head = b"*2\r\n$1\r\n%d\r\n*%d\r\n" % ((cursor + 1) % 3, len(keys))
    return head + b"".join(b"$%d\r\n%s\r\n" % (len(key), key) for key in keys)


def dump() -> bytes:
    if failure[0] == "busy":
        failure[0] = "no"
        return b"BUSY currently processing crawler request\r\n"
    if failure[0] == "secret":
        return b"ERROR metadump not allowed\r\n"
    keys = [urllib.parse.quote(key, safe="").encode() for key in list(values)]
    return b"".join(b"key=%s exp=-1 la=1 cas=2 fetch=no\n" % key for key in keys) + b"END\r\n"


def redis(words: list[bytes], session: dict[str, bytes]) -> bytes:
    name = words[0]
    if name == b"AUTH":
        if words[-1] != PASSWORD:
            return b"-WRONGPASS invalid username-password pair\r\n"
        session["user"] = words[1]
    elif session["user"] == b"":
        return b"-NOAUTH Authentication required.\r\n"
    elif name == b"GET":
        value = find(words[1])
        return b"$-1\r\n" if value is None else b"$%d\r\n%s\r\n" % (len(value), value)
    elif name == b"SCAN":
        return b"-NOPERM\r\n" if failure[0] == "secret" else scan(int(words[1]), words[3])
    elif name == b"UNLINK":
        return b":%d\r\n" % (values.pop(words[1], None) is not None)
    elif name == b"SET":
        if failure[0] == "full":
            return b"-OOM command not allowed when used memory > 'maxmemory'.\r\n"
        keep(words[1], words[2])
    return b"+OK\r\n"


def memcached(words: list[bytes], value: bytes) -> bytes:
    if words[0] == b"set":
        if failure[0] == "full":
            return b"SERVER_ERROR out of memory storing object\r\n"
        keep(words[1], value)
        return b"STORED\r\n"
    if words[0] == b"lru_crawler":
        return dump()
    if words[0] == b"delete":
        return b"NOT_FOUND\r\n" if values.pop(words[1], None) is None else b"DELETED\r\n"
    found = find(words[1])
    if found is None:
        return b"END\r\n"
    return b"VALUE %s 0 %d\r\n%s\r\nEND\r\n" % (words[1], len(found), found)


def spoil(answer: bytes, is_redis: bool) -> bytes:
    kind = failure[0]
    if kind == "cut":
        return answer[: len(answer) // 2]
    if kind == "large":
        return b"$1099511627776\r\nabc" if is_redis else b"VALUE a 0 1099511627776\r\nabc"
    if kind == "array":
        return b"*1000000000\r\n"
    if kind == "map":
        return b"%100000000\r\n"
    if kind == "noise":
        return random.Random(1).randbytes(2000)
    return answer


def serve(connection: socket.socket) -> None:
    session = {"user": b""}
    stream = connection.makefile("rb")
    while line := stream.readline():
        words = line.split()
        if words[0] == b"fail":
            failure[0] = words[1].decode()
            connection.sendall(b"OK\r\n")
            continue
        is_redis = line.startswith(b"*")
        if is_redis:
            words = [stream.read(int(stream.readline()[1:]) + 2)[:-2] for _ in range(int(line[1:]))]
            answer = redis(words, session)
        else:
            size = int(words[4]) + 2 if words[0] == b"set" else 0
            answer = memcached(words, stream.read(size)[:-2])
        lists = words[0] in (b"SCAN", b"lru_crawler")
        if failure[0] == "hang" or (failure[0] == "stuck" and lists):
            continue
        if failure[0] == "drip":
            for at in range(len(answer)):
                connection.sendall(answer[at : at + 1])
                time.sleep(0.01)
            continue
        connection.sendall(spoil(answer, is_redis))
        if failure[0] == "cut":
            break
    connection.shutdown(socket.SHUT_RDWR)


def run(connection: socket.socket) -> None:
    try:
        serve(connection)
    except (OSError, IndexError, ValueError):
        pass  # the client has closed the connection
    connection.close()


def main() -> None:
    listener = socket.create_server(("127.0.0.1", 0))
    print(listener.getsockname()[1], flush=True)
    while True:
        threading.Thread(target=run, args=(listener.accept()[0],), daemon=True).start()


main()
