"""The blocking classes. Each wraps the class of railgun.aio, whose coroutines never suspend with a
blocking session. Only the calls for each record are written again, for speed."""
import functools
import inspect
from collections.abc import Callable, Coroutine, Iterator
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar

from . import _native, _sources, _topics, aio
from ._errors import Error
from ._native import Message, Offset, Record
from ._opening import with_first
from ._session import Session, clear_frames
from ._values import Data, Headers, Seconds

P = ParamSpec("P")
T = TypeVar("T")
R = TypeVar("R")
S = TypeVar("S", bound="Source[Any]")


def run(coroutine: Coroutine[Any, Any, T]) -> T:
    try:
        coroutine.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    except Error as error:
        raise error.with_traceback(None)  # our own frames would only be in the way
    raise AssertionError("a blocking call has suspended")


def blocking(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]
             ) -> Callable[Concatenate[Any, P], T]:
    return wrapping(method, lambda result: result)


def wrapping(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]],
             wrap: Callable[[T], R]) -> Callable[Concatenate[Any, P], R]:
    @functools.wraps(method)
    def call(self: Any, /, *arguments: P.args, **keywords: P.kwargs) -> R:
        return wrap(run(method(self._inner, *arguments, **keywords)))
    return call


def plain(handler: Callable[[Any], T]) -> Callable[[Any], T]:
    if inspect.iscoroutinefunction(handler):
        raise TypeError("an async handler needs railgun.aio")
    return handler


class Receipt(_sources.Pending):
    """The result of a publish or a commit in the background."""
    __slots__ = ()

    def result(self, timeout: Seconds | None = None) -> Offset:
        """Waits until it is on stable storage, and returns the offset (0 for a commit).

        If `timeout` passes first, raises TimeoutError; the publish or commit goes on."""
        return run(aio.Receipt.result(self, timeout))


def receipt_of(started: aio.Receipt) -> Receipt:
    return Receipt(started._session, started._receipt)


class Delivery(_topics.Delivered):
    """A message of a topic."""
    __slots__ = ()

    def reply(self, payload: Data, *, headers: Headers | None = None) -> None:
        """Answers a request. A reply that comes too late is dropped."""
        run(aio.Delivery.reply(self, payload, headers=headers))

    def fail(self, text: str) -> None:
        """Answers a request with an error: ResponderFailedError, with this text."""
        run(aio.Delivery.fail(self, text))


class Source(Generic[T]):
    def __init__(self, inner: _sources.Source[Any]) -> None:
        self._inner = inner
        self._take: Callable[[], T | None] = inner._take

    def __repr__(self) -> str:
        return repr(self._inner)

    def receive(self, timeout: Seconds | None = None) -> T | None:
        """Returns the next one, or None if `timeout` has passed or no more will come."""
        return run(self._inner.receive(timeout))

    def __iter__(self) -> Iterator[T]:
        aiter(self._inner)
        return self

    def __next__(self) -> T:
        try:
            try:
                item = self._take()
            except Error as error:
                item = run(self._inner._next(error))
            else:
                item = run(self._inner._next()) if item is None else item
        except BaseException as interrupt:
            clear_frames(interrupt)
            del self
            raise
        if item is None:
            raise StopIteration
        return item

    close = blocking(aio.Reader.close)

    def __enter__(self: S) -> S:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        run(self._inner._close(error))


class Reader(Source[Record]):
    """The records of a stream, in order. After a CORRUPT error, it goes on behind the damage."""
    _inner: aio.Reader

    @property
    def offset(self) -> int:
        """Where a new reader would go on. That of a whole Kafka topic cannot."""
        return self._inner.offset

    @property
    def stream_id(self) -> bytes | None:
        """The stream's ID, to save with an offset. None if the first read found damaged data."""
        return self._inner.stream_id

    catch_up = blocking(aio.Reader.catch_up)


class Consumer(Source[Message]):
    """A member of a group. If the program drops it, it leaves the group as with `drain`."""
    _inner: aio.Consumer

    def __iter__(self) -> Iterator[Message]:
        return self._inner._begin_loop(super().__next__)

    def __next__(self) -> Message:
        self._inner._ask()
        return super().__next__()

    @property
    def group(self) -> str:
        """The name of the group, also if the server has chosen it."""
        return self._inner.group

    @property
    def stream_id(self) -> bytes | None:
        """The stream's ID, to save with an offset. None for a whole Kafka topic."""
        return self._inner.stream_id

    def drain(self) -> None:
        """Takes no more messages, and ends all loops. Those taken can still be acknowledged or
        committed, and `close` waits for that. Does not wait, so a signal handler may call it."""
        self._inner.drain()

    def run(self, handler: Callable[[Message], object], concurrency: int = 1,
            timeout: Seconds | None = None) -> None:
        """Calls the handler for each message, and acknowledges it. If the handler raises an
        exception, logs it and goes on; the message comes again after the group's back-off.

        `concurrency`: so many jobs run at once; in strict order only one.
        `timeout`: a job that takes longer has failed, and the next one begins. Its thread goes on.
        With either, jobs run in other threads; under gevent in greenlets, which a timeout kills.
        Unless the program handles SIGTERM, that signal drains: this returns when the jobs are
        done, and the program has 5 s more to end."""
        try:
            run(self._inner.run(plain(handler), concurrency, timeout))
        except BaseException as interrupt:
            clear_frames(interrupt)
            del self
            raise

    pull = blocking(aio.Consumer.pull)
    ack_sync = blocking(aio.Consumer.ack_sync)
    commit = blocking(aio.Consumer.commit)
    commit_async = wrapping(aio.Consumer.commit_async, receipt_of)


class Subscription(Source[Delivery]):
    """The messages of topics, at most once. If it is too slow, the server drops some."""
    _inner: aio.Subscription

    def __init__(self, inner: Any) -> None:
        inner._take = _topics.deliveries(inner._session, inner._source, Delivery)
        super().__init__(inner)

    def drain(self) -> None:
        """Unsubscribes, and ends all loops. Requests that were not taken go to other members of the
        group. Those taken can still be answered, and `run` and `close` wait for running handlers.
        Does not wait, so a signal handler may call it."""
        self._inner.drain()

    def run(self, handler: Callable[[Delivery], Data | None], concurrency: int = 1,
            timeout: Seconds | None = None) -> None:
        """Calls the handler for each message. What it returns, unless None, is the reply to a
        request. If it raises an exception, logs it, fails the request with it, and goes on.

        `concurrency`, `timeout` and SIGTERM act as in `Consumer.run`. A timeout fails the request.
        No handler begins after the deadline of its request."""
        try:
            run(self._inner.run(plain(handler), concurrency, timeout))
        except BaseException as interrupt:
            clear_frames(interrupt)
            del self
            raise


class Stream:
    """A stream, by its name. That of a Kafka topic means all its partitions."""

    def __init__(self, inner: aio.Stream) -> None:
        self._inner = inner
        self._session = inner._session
        self.name = inner.name

    def __repr__(self) -> str:
        return repr(self._inner)

    def partition(self, number: int) -> "Stream":
        """Returns one partition of a Kafka topic, for calls that need offsets."""
        return Stream(self._inner.partition(number))

    publish = blocking(aio.Stream.publish)

    def publish_async(self, payload: Data, *, key: Data | None = None, id: Data | None = None,
                      headers: Headers | None = None, event_ms: int | None = None,
                      is_null: bool = False, ttl_ms: int | None = None,
                      replaces: bool = False, priority: int = 0) -> Receipt:
        """Queues the record, in order with others, and waits only while the window is full.

        The receipt has its offset or its error. `flush` and `close` raise errors not yet seen."""
        session = self._session
        has_more = is_null or replaces or priority or event_ms is not None or ttl_ms is not None
        receipt = None if has_more else _native.publish(
            session.link, self.name, payload, key, id, headers)
        if receipt is None:
            receipt = run(self._inner.publish_async(payload, key=key, id=id, headers=headers,
                                                    event_ms=event_ms, is_null=is_null,
                                                    ttl_ms=ttl_ms, replaces=replaces,
                                                    priority=priority))._receipt
        return Receipt(session, receipt)

    publish_batch = blocking(aio.Stream.publish_batch)
    append = blocking(aio.Stream.append)
    history = blocking(aio.Stream.history)
    schedule = blocking(aio.Stream.schedule)
    schedule_all = blocking(aio.Stream.schedule_all)
    cancel = blocking(aio.Stream.cancel)
    revoke = blocking(aio.Stream.revoke)
    timer = blocking(aio.Stream.timer)
    timers = blocking(aio.Stream.timers)
    get = blocking(aio.Stream.get)
    put = blocking(aio.Stream.put)
    delete_key = blocking(aio.Stream.delete_key)
    keys = blocking(aio.Stream.keys)
    watch = wrapping(aio.Stream.watch, Reader)
    remove = blocking(aio.Stream.remove)
    erase = blocking(aio.Stream.erase)
    purge = blocking(aio.Stream.purge)
    read = wrapping(aio.Stream.read, Reader)
    consume = wrapping(aio.Stream.consume, Consumer)
    ensure_group = blocking(aio.Stream.ensure_group)
    group_info = blocking(aio.Stream.group_info)
    seek_group = blocking(aio.Stream.seek_group)
    pause_group = blocking(aio.Stream.pause_group)
    resume_group = blocking(aio.Stream.resume_group)
    release_group = blocking(aio.Stream.release_group)
    dead_letters = blocking(aio.Stream.dead_letters)
    replay_dead_letters = blocking(aio.Stream.replay_dead_letters)
    drop_dead_letters = blocking(aio.Stream.drop_dead_letters)
    set_floor = blocking(aio.Stream.set_floor)
    texts = blocking(aio.Stream.texts)
    delete_group = blocking(aio.Stream.delete_group)
    info = blocking(aio.Stream.info)
    partitions = blocking(aio.Stream.partitions)
    delete = blocking(aio.Stream.delete)


class Client:
    """One connection, which moves to another node by itself. Threads may share it."""

    def __init__(self, inner: aio.Client) -> None:
        self._inner = inner

    @property
    def address(self) -> str:
        """Of the node, such as "127.0.0.1:7470"; empty while there is no connection."""
        return self._inner.address

    def stream(self, name: str) -> Stream:
        """Returns a stream that exists already, without asking the server."""
        return Stream(self._inner.stream(name))

    ensure_stream = wrapping(aio.Client.ensure_stream, Stream)
    ensure_exchange = blocking(aio.Client.ensure_exchange)
    delete_exchange = blocking(aio.Client.delete_exchange)
    send = blocking(aio.Client.send)
    subscribe = wrapping(aio.Client.subscribe, Subscription)
    request = blocking(aio.Client.request)
    request_many = blocking(aio.Client.request_many)
    flush = blocking(aio.Client.flush)
    close = blocking(aio.Client.close)

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        run(self._inner._session.close(error))


def connecting(function: Callable[P, Coroutine[Any, Any, aio.Client]]) -> Callable[P, Client]:
    @functools.wraps(function)
    def call(*arguments: P.args, **keywords: P.kwargs) -> Client:
        return Client(run(function(*arguments, **keywords)))
    return call


connect = connecting(with_first(aio._connect, Session))
