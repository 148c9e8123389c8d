"""The driver of the Python library: see README.md. Usage: python_driver.py blocking|asyncio"""
import asyncio
import inspect
import json
import sys
from datetime import datetime, timezone
from typing import Any

import railgun

Line = dict[str, Any]


def data_of(value: Any) -> Any:
    return bytes.fromhex(value["hex"]) if isinstance(value, dict) else value


def headers_of(line: Line) -> Any:
    return [(data_of(name), data_of(value)) for name, value in line.get("headers", [])]


def record_of(line: Line) -> railgun.NewRecord:
    return railgun.NewRecord(data_of(line["payload"]), data_of(line.get("key")),
                             data_of(line.get("id")), headers_of(line),
                             priority=line.get("priority", 0))


def timer_arguments(message: Line, when: Line) -> Line:
    record = record_of(message)
    given = {name: getattr(record, name)
             for name in ("payload", "key", "id", "headers", "priority")}
    for name, value in when.items():
        given[name.removesuffix("_ms")] = value / 1000 if name.endswith("_ms") else value
    if "at" in given:
        given["at"] = datetime.fromtimestamp(given["at"], timezone.utc)
    return given


def output_of(line: Line) -> object:
    if "timer" in line:
        return railgun.NewTimer(**timer_arguments(line, line["timer"]))
    return railgun.CancelTimer(line["cancel"]) if "cancel" in line else record_of(line)


def start_of(start: Any) -> Any:
    if not isinstance(start, dict):
        return start
    if "time_ms" in start:
        return datetime.fromtimestamp(start["time_ms"] / 1000, timezone.utc)
    return start["offset"] if "offset" in start else -start["last"]


def shown(item: Any) -> Line:
    line = {"payload": item.payload.hex(),
            "headers": [[name.encode(errors="surrogateescape").hex(), value.hex()]
                        for name, value in item.headers]}
    if not isinstance(item, railgun.Record):
        return line | {"topic": item.topic}
    return line | {"offset": item.offset, "key": item.key.hex(), "id": item.id.hex(),
                   "attempt": getattr(item, "attempt", 0), "is_null": item.is_null,
                   "ttl_ms": item.ttl_ms or 0, "priority": item.priority}


def timer_line(timer: railgun.Timer) -> Line:
    return {"name": timer.name, "runs": [round(run.timestamp() * 1000) for run in timer.runs],
            "every_ms": (timer.every or 0) * 1000, "cron": timer.cron, "zone": timer.zone,
            "change": timer.change, "record": timer.record and shown(timer.record)}


def error_line(error: Exception) -> Line:
    known = error if isinstance(error, railgun.Error) else railgun.Error(607, str(error))
    line = {name: getattr(known, name) for name in ("code", "name", "cause", "remedy")}
    if isinstance(error, railgun.WrongOffsetError):
        line["next_offset"] = error.next_offset
        line["key_offset"] = error.key_offset
    return line


async def done(result: Any) -> Any:
    """The result of a call, in either form of the library."""
    return await result if inspect.isawaitable(result) else result


async def attempt(function: Any, *arguments: Any, **keywords: Any) -> Any:
    """The result, or the code of the error, negated."""
    try:
        return await done(function(*arguments, **keywords))
    except (railgun.Error, TypeError, ValueError) as error:
        return -error_line(error)["code"]


async def results_of(receipts: list[Any]) -> Line:
    return {"results": [each if isinstance(each, int) else await attempt(each.result)
                        for each in receipts]}


class Driver:
    """Each `op` is a method."""

    def __init__(self, library: Any) -> None:
        self.library = library
        self.client: Any = None
        self.sources: dict[str, Any] = {}
        self.taken: dict[tuple[str, int], Any] = {}  # by source and offset; 0: of a topic

    def stream(self, line: Line) -> Any:
        return self.client.stream(line["stream"])

    async def connect(self, line: Line) -> None:
        seconds = line.get("timeout_ms", 10_000) / 1000
        self.client = await done(self.library.connect(
            line["server"], namespace=line.get("namespace"), timeout=seconds,
            connect_timeout=seconds))

    async def disconnect(self, _: Line) -> None:
        await done(self.client.close())

    async def ensure_stream(self, line: Line) -> None:
        await done(self.client.ensure_stream(line.pop("stream"), **line))

    async def ensure_group(self, line: Line) -> None:
        stream = self.client.stream(line.pop("stream"))
        for name in line.keys() & {"ack_wait_ms", "rate_per_ms"}:
            line[name.removesuffix("_ms")] = line.pop(name) / 1000
        await done(stream.ensure_group(**line))

    async def describe(self, line: Line) -> Line:
        info = await done(self.stream(line).info())
        return {"first_offset": info.first_offset, "next_offset": info.next_offset}

    async def delete_stream(self, line: Line) -> None:
        await done(self.stream(line).delete())

    async def purge(self, line: Line) -> None:
        await done(self.stream(line).purge(keep=line["keep"]))

    async def seek(self, line: Line) -> None:
        await done(self.stream(line).seek_group(line["group"], start_of(line["start"])))

    async def delete_group(self, line: Line) -> None:
        await done(self.stream(line).delete_group(line["group"]))

    async def publish(self, line: Line) -> Line:
        return {"offset": await done(self.stream(line).publish(
            **record_of(line["message"])._asdict(), expect_offset=line.get("expect_offset")))}

    async def publish_batch(self, line: Line) -> Line:
        return {"offset": await done(self.stream(line).publish_batch(
            map(record_of, line["messages"]), expect_offset=line.get("expect_offset")))}

    async def publish_many(self, line: Line) -> Line:
        publish = self.stream(line).publish_async
        return await results_of([await attempt(publish, **record_of(message)._asdict())
                                 for message in line["messages"]])

    async def schedule(self, line: Line) -> Line:
        arguments = timer_arguments(line["message"], line["when"])
        return timer_line(await done(self.stream(line).schedule(**arguments)))

    async def cancel(self, line: Line) -> Line:
        return dict(vars(await done(self.stream(line).cancel(line["name"]))))

    async def timer(self, line: Line) -> Line:
        return timer_line(await done(self.stream(line).timer(line["name"])))

    async def timers(self, line: Line) -> Line:
        return {"timers": list(map(timer_line, await done(self.stream(line).timers())))}

    async def get(self, line: Line) -> Line:
        record = await done(self.stream(line).get(data_of(line["key"])))
        return {"record": record and shown(record)}

    async def put(self, line: Line) -> Line:
        stream, key, offset = self.stream(line), data_of(line["key"]), line.get("if_offset")
        ttl = line["ttl_ms"] / 1000 if "ttl_ms" in line else None
        return {"offset": await done(
            stream.put(key, data_of(line["payload"]), if_offset=offset, ttl=ttl)
            if "payload" in line else stream.delete_key(key, if_offset=offset))}

    async def erase(self, line: Line) -> Line:
        return {"removed": await done(self.stream(line).erase(key=line.get("key"),
                                                              wait=line.get("wait", False)))}

    async def remove(self, line: Line) -> Line:
        return {"removed": await done(self.stream(line).remove(
            offsets=line.get("offset"), key=data_of(line.get("key")), filter=line.get("filter"),
            keep=line.get("keep", 0)))}

    async def catch_up(self, line: Line) -> Line:
        return {"records": list(map(shown, await done(self.sources[line["of"]].catch_up())))}

    async def read(self, line: Line) -> None:
        self.sources[line["as"]] = await done(self.stream(line).read(
            start_of(line.get("start", "first")), follow=True, filter=line.get("filter"),
            key=data_of(line.get("key")), last_per_key=line.get("last_per_key", False)))

    async def consume(self, line: Line) -> None:
        self.sources[line["as"]] = await done(self.stream(line).consume(
            line["group"], mode=line.get("mode"), start=start_of(line.get("start")),
            filter=line.get("filter"), prefetch=line.get("prefetch", 4096),
            transactional=line.get("transactional", False)))

    async def subscribe(self, line: Line) -> None:
        self.sources[line["as"]] = await done(
            self.client.subscribe(*line["matchers"], group=line.get("group")))

    async def take(self, line: Line) -> Line:
        records: list[Line] = []
        try:
            while len(records) < line["count"]:
                item = await done(self.sources[line["of"]].receive(line["wait_ms"] / 1000))
                if item is None:
                    break
                self.taken[line["of"], getattr(item, "offset", 0)] = item
                records.append(shown(item))
        except railgun.Error as error:
            return {"records": records, "error": error_line(error)}
        return {"records": records}

    async def ack(self, line: Line) -> None:
        for offset in line["offsets"]:
            if line.get("sync"):
                await done(self.sources[line["of"]].ack_sync(self.taken[line["of"], offset]))
            else:
                self.taken[line["of"], offset].ack()

    async def nack(self, line: Line) -> None:
        self.taken[line["of"], line["offset"]].nack(
            line.get("delay_ms", 0) / 1000, reject=line.get("reject", False),
            reason=line.get("reason"))

    async def commit(self, line: Line) -> Line:
        receipts = []
        for commit in line["commits"]:
            outputs: dict[str, list[object]] = {}
            for output in commit["outputs"]:
                outputs.setdefault(output["stream"], []).append(output_of(output))
            messages = [self.taken[line["of"], offset] for offset in commit["offsets"]]
            receipts.append(await attempt(self.sources[line["of"]].commit_async, messages, outputs))
        return await results_of(receipts)

    async def close(self, line: Line) -> None:
        await done(self.sources.pop(line["of"]).close())

    async def send(self, line: Line) -> None:
        await done(self.client.send(line["topic"], data_of(line["payload"]),
                                    headers=headers_of(line)))

    async def request(self, line: Line) -> Line:
        reply = await done(self.client.request(line["topic"], data_of(line["payload"]),
                                               timeout=line["timeout_ms"] / 1000))
        return {"payload": reply.payload.hex()}

    async def reply(self, line: Line) -> None:
        await done(self.taken[line["of"], 0].reply(data_of(line["payload"])))


async def main() -> None:
    driver = Driver({"blocking": railgun, "asyncio": railgun.aio}[sys.argv[1]])
    for text in sys.stdin:
        line = json.loads(text)
        try:
            answer = await getattr(driver, line.pop("op"))(line) or {}
        except (railgun.Error, TypeError, ValueError) as error:
            answer = {"error": error_line(error)}
        print(json.dumps(answer), flush=True)


if __name__ == "__main__":
    asyncio.run(main())
