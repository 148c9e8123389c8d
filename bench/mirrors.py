"""The rows about mirrors. Both sites are single nodes on this machine."""
import asyncio
import contextlib
import functools
import json
import os
import re
import statistics
import sys
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import plain_clients as plain
import report
from comparison import OTHER_BUILD, OURS, Results
from gateways import Gateway
from our_server import Railgun
from peer_servers import Nats
from processes import RUN_SECONDS_MAX, Server, output_of
from report import Section
from settings import Settings

ROUND_TRIP_SECONDS, PAYLOAD = 0.05, "x" * 100
FROM_JETSTREAM = "from JetStream, records a second"

Figures = dict[str, float]  # by row


async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    later = functools.partial(asyncio.get_running_loop().call_later, ROUND_TRIP_SECONDS / 2)
    with contextlib.suppress(OSError):
        while data := await reader.read(1 << 20):
            later(lambda part: None if writer.is_closing() else writer.write(part), data)
    later(writer.close)


@contextlib.contextmanager
def far_away(port: int) -> Iterator[int]:
    """Yields the port of a proxy that delays all bytes."""
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError, asyncio.CancelledError):
            answers, requests = await asyncio.open_connection("127.0.0.1", port, limit=1 << 20)
            await asyncio.gather(relay(reader, requests), relay(answers, writer))

    with asyncio.Runner() as runner:
        server, loop = runner.run(asyncio.start_server(serve, "127.0.0.1", 0)), runner.get_loop()
        thread = threading.Thread(target=loop.run_forever)
        thread.start()
        try:
            yield server.sockets[0].getsockname()[1]
        finally:
            loop.call_soon_threadsafe(loop.stop)
            thread.join()
            server.close()


def ask(node: Railgun, words: str) -> Any:
    return json.loads(output_of([*node.ctl(), *words.split(), "-o", "json"]))


def wait_until(condition: Callable[[], bool]) -> None:
    end = time.monotonic() + RUN_SECONDS_MAX
    while not condition():
        if time.monotonic() > end:
            sys.exit("the mirror does not catch up")
        time.sleep(0.1)


def far_source(node: Railgun) -> str:
    """Returns what follows --from, for TLS and a long round trip."""
    path = os.path.join(node.folder, "secret")
    secret = output_of([*node.ctl(), "user", "add", "mirror", "--role", "read"])
    with open(path, "w", encoding="ascii") as file:
        os.fchmod(file.fileno(), 0o600)
        file.write(secret)
    port = node.cleanup.enter_context(far_away(int(re.findall(r":(\d+)/\?ca=", secret)[0])))
    return f"railgun://127.0.0.1:{port} --secret-file {path}"


def fill(source: Server, count: int) -> int:
    source.run("publish", "s", {"count": count, "size": len(PAYLOAD)})
    return count


def copy_rate(settings: Settings, programs: str, source: str, count: int) -> float:
    """The time includes the start of the mirror."""
    with Railgun(settings, programs) as home:
        began = time.monotonic()
        ask(home, f"mirror ensure m --from {source}")
        wait_until(lambda: any((copy["end"] or 0) > count
                               for copy in ask(home, "mirror info m")["copies"]))
        return count / (time.monotonic() - began)


def rates(settings: Settings, programs: str) -> Figures:
    rate = functools.partial(copy_rate, settings, programs)
    with Railgun(settings, programs) as node:
        far = rate(far_source(node), fill(node, settings.records(8_000_000)))
    with Gateway(settings, programs, "kafka") as gateway:
        kafka = rate(f"kafka://{gateway.address()}", fill(gateway, settings.records(4_000_000)))
    with Nats(settings) as peer:
        nats = rate(f"nats://127.0.0.1:{peer.ports[0]}", fill(peer, settings.records(1_000_000)))
    return {"from Railgun, records a second": far,
            "from Kafka's protocol, records a second": kafka, FROM_JETSTREAM: nats}


def mirror_of_nats(settings: Settings) -> Figures:
    """The mirror is in the same server as its source."""
    def copied() -> int:
        link.publish("$JS.API.STREAM.INFO.copy", "", link.subject)
        return int(json.loads(link.line(b"{"))["state"]["messages"])

    with Nats(settings) as peer:
        count = fill(peer, settings.records(1_000_000))
        link = peer.cleanup.enter_context(contextlib.closing(plain.Nats(peer.ports[0], "answers")))
        began = time.monotonic()
        link.request("$JS.API.STREAM.CREATE.copy", '{"name": "copy", "mirror": {"name": "s"}}')
        wait_until(lambda: copied() >= count)
        return {FROM_JETSTREAM: count / (time.monotonic() - began)}


def write(node: Railgun, streams: range, records: int) -> None:
    batch = {1: [{1: PAYLOAD}] * records}
    with contextlib.closing(plain.Native(node.port())) as link:
        link.call_all(plain.PUBLISH, [{1: f"s-{number}", 2: batch} for number in streams])


def lag(settings: Settings, programs: str) -> Figures:
    """Each stream gets a record every second. A sample is the lag of the slowest copy."""
    count, steps, samples = settings.scaled(1000), 4, []
    with Railgun(settings, programs) as source, Railgun(settings, programs) as home:
        source.make_streams("s", count)
        write(source, range(count), 1)
        ask(home, f"mirror ensure m --from {far_source(source)}")
        wait_until(lambda: all(copy["end"] == 2 and copy["last_complete"]
                               for copy in ask(home, "mirror info m")["copies"]))
        began = time.monotonic()
        for step in range(int(12 * settings.seconds * steps)):
            write(source, range(step % steps, count, steps), 1)
            time.sleep(max(0, began + (step + 1) / steps - time.monotonic()))
            samples.append(ask(home, "mirror ls")[0]["lag_ms"] / 1000)
    return {f"lag of the slowest of {count:,} busy streams, median, s": statistics.median(samples),
            "… its highest lag, s": max(samples)}


def switches(settings: Settings, programs: str) -> Figures:
    streams, times = range(10), []
    with Railgun(settings, programs) as old, Railgun(settings, programs) as new:
        sources = {site: far_source(site) for site in (old, new)}
        old.make_streams("s", len(streams))
        for number in streams:
            ask(old, f"group ensure s-{number} g")
        for _ in range(2 if settings.quick else 4):
            ask(new, f"mirror ensure m --from {sources[old]}")
            write(old, streams, 1000)
            began = time.monotonic()
            ask(old, "stream freeze #")
            ask(new, "mirror promote m")
            write(new, streams, 1)
            times.append(time.monotonic() - began)
            old, new = new, old
    return {f"a planned switch of {len(streams)} streams, s": statistics.median(times)}


def on_two_nodes(settings: Settings) -> Section:
    def cell(row: str, side: str) -> str:
        return format(results.median(row, side, "figure"), ".2f" if row.endswith(", s") else ",.0f")

    def ours(programs: str) -> Figures:
        return rates(settings, programs) | lag(settings, programs) | switches(settings, programs)

    results = Results([OURS, OTHER_BUILD if settings.against else "nats-server's mirror"])
    for _ in range(settings.rounds):
        columns = (ours(settings.programs),
                   ours(settings.against) if settings.against else mirror_of_nats(settings))
        for side, figures in zip(results.sides, columns, strict=True):
            for row, figure in figures.items():
                results.runs.setdefault(row, {}).setdefault(side, []).append({"figure": figure})
    return Section(report.by_side(results, "100 B", cell), results)
