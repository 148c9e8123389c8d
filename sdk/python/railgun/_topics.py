"""Subscriptions, their messages and the replies to requests, for asyncio. The blocking classes wrap
them."""
import contextlib
import functools
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any, Self, TypeVar

from . import _native, _run
from ._errors import USAGE, Error, UsageError
from ._session import Session, submit
from ._sources import JobSource, OnEvent
from ._values import Data, Headers, Seconds

ANSWER_SECONDS = 600  # how long a drain waits for handlers: the longest timeout of a request


@dataclass(slots=True)
class Reply:
    """The answer to a request."""
    payload: bytes
    headers: list[tuple[str, bytes]]

    @property
    def text(self) -> str:
        return self.payload.decode()


@dataclass(slots=True)
class Delivered(Reply):
    topic: str
    key: bytes
    _reply_to: bytes = field(repr=False)
    _session: Session = field(repr=False)
    _deadline: float | None = field(default=None, repr=False)  # by time.monotonic
    _is_answered: bool = field(default=False, repr=False)
    _is_given_up: bool = field(default=False, repr=False)  # by `run`: later answers are dropped

    @property
    def is_request(self) -> bool:
        return bool(self._reply_to)

    @property
    def time_left(self) -> float | None:
        """How many seconds the requester still waits for the reply. None without a deadline."""
        return None if self._deadline is None else max(self._deadline - time.monotonic(), 0)

    def _may_answer(self) -> bool:
        if not self._reply_to:
            raise UsageError(USAGE, "this message is not a request")
        return not self._is_given_up

    def _queue_failure(self, text: str) -> bool | None:
        """Returns None if the send buffer is full."""
        text = text.encode(errors="replace").decode().replace("\0", " ")
        return _native.reply_failure(self._session.link, self._reply_to, text)


class Delivery(Delivered):
    """A message of a topic."""
    __slots__ = ()

    async def reply(self: Delivered, payload: Data, *, headers: Headers | None = None) -> None:
        """Answers a request. A reply that comes too late is dropped."""
        if not self._may_answer():
            return
        session = self._session
        arguments = session.link, self._reply_to, payload, headers
        if session.lanes or not _native.reply(*arguments):
            await session.start(None, lambda: _native.reply(*arguments))
        self._is_answered = True

    async def fail(self: Delivered, text: str) -> None:
        """Answers a request with an error: ResponderFailedError, with this text."""
        if not self._may_answer():
            return
        await self._session.start(None, lambda: self._queue_failure(text))
        self._is_answered = True


D = TypeVar("D", bound=Delivered)


def deliveries(session: Session, source: _native.Source, kind: type[D]) -> Callable[[], D | None]:
    def take() -> D | None:
        if (taken := source.take()) is None:
            return None
        (topic, payload, key, reply_to, headers), time_left = taken
        deadline = None if time_left is None else time.monotonic() + time_left
        return kind(payload, headers, topic, key, reply_to, session, deadline)
    return take


@dataclass(slots=True, eq=False)
class DeliveryJob:
    """A delivery as a job of `run`. A nack of this job fails the delivery's request."""
    delivery: Delivery
    offset = 0
    _is_settled = False

    def nack(self, *, reason: str | None = None, count: bool = True) -> None:
        """Fails the request without waiting. If the send buffer is full, the request times out."""
        delivery = self.delivery
        if delivery.is_request and not delivery._is_answered and not delivery._is_given_up:
            with contextlib.suppress(Error):  # the client may be closed
                delivery._queue_failure(reason or "the responder has stopped")
        delivery._is_given_up = True

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object, /) -> None:
        if error is not None:
            self.nack(reason=repr(error) if isinstance(error, Exception) else None)


async def answer(handler: _run.Handler, job: DeliveryJob) -> None:
    """Calls the handler, and sends its result or its exception to the requester."""
    delivery = job.delivery
    if delivery._deadline and time.monotonic() >= delivery._deadline:
        return  # other tasks have delayed this job
    try:
        result: Any = handler(delivery)
        if not isinstance(result, (bytes, str)):  # saves time for the usual results
            result = await _run.finished(result)
        if result is not None and delivery._reply_to:
            await Delivery.reply(delivery, result)
    except Exception as error:
        if delivery.is_request and not delivery._is_answered:
            with contextlib.suppress(Error):  # the client may be closed
                await Delivery.fail(delivery, repr(error))  # waits for room, unlike `nack`
        raise


class Subscription(JobSource[Delivery]):
    """The messages of topics, at most once. If it is too slow, the server drops some."""

    def __init__(self, session: Session, source: _native.Source, name: str,
                 timeout: Seconds | None, on_event: OnEvent | None) -> None:
        super().__init__(session, source, name, timeout, on_event)
        self._take = deliveries(session, source, Delivery)
        self._unsubscribed: Future[None] | None = None  # set by `drain`

    def _take_job(self) -> DeliveryJob | None:
        return None if (delivery := self._take()) is None else DeliveryJob(delivery)

    async def _receive_job(self, seconds: float) -> DeliveryJob | None:
        return None if (delivery := await self._receive(seconds)) is None else DeliveryJob(delivery)

    def _describe(self, job: DeliveryJob) -> str:
        return f"a message of {job.delivery.topic}"

    def _job_handler(self, handler: _run.Handler) -> _run.Handler:
        return functools.partial(answer, handler)

    async def _recover(self, error: Error) -> None:
        if self._is_draining:  # the drain has closed the subscription
            self._has_ended = True
        else:
            await super()._recover(error)

    async def _finish_drain(self) -> None:
        if self._unsubscribed:
            await self._await_others(await self._find_callers())
            await self._session.finish(self._unsubscribed, None)

    def drain(self) -> None:
        """Unsubscribes, and ends all loops. Requests that were not taken go to other members of the
        group. Those taken can still be answered, and `run` and `close` wait for running handlers.
        Does not wait, so a signal handler may call it."""
        if self._is_draining:
            return
        self._source.drain(True)
        self._drain_ends = time.monotonic() + ANSWER_SECONDS
        self._is_draining = True
        self._unsubscribed = submit(self._source.close)
        self._session.draining.add(self)

    async def run(self, handler: Callable[[Delivery], Data | None | Awaitable[Data | None]],
                  concurrency: int = 1, timeout: Seconds | None = None) -> None:
        """Calls the handler for each message. What it returns, unless None, is the reply to a
        request. If it raises an exception, logs it, fails the request with it, and goes on.

        `concurrency`, `timeout` and SIGTERM act as in `Consumer.run`. A timeout fails the request.
        No handler begins after the deadline of its request."""
        await _run.run(self, handler, concurrency, timeout)
