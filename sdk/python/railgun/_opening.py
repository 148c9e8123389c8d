"""Lets a coroutine that opens something stand in `async with` and `async for`, too."""
import functools
import inspect
from collections.abc import AsyncIterable, AsyncIterator, Callable, Coroutine, Generator
from typing import Any, Concatenate, ParamSpec, TypeVar, cast

from ._session import clear_frames

P = ParamSpec("P")
T = TypeVar("T")
F = TypeVar("F")
T_co = TypeVar("T_co", covariant=True)


class Opening(Coroutine[Any, Any, T_co]):
    """Await it, or use it in `async with`, which closes the result at the end."""

    def __init__(self, coroutine: Coroutine[Any, Any, T_co]) -> None:
        self._coroutine = coroutine
        self._opened: Any = None

    def send(self, value: Any) -> Any:
        return self._coroutine.send(value)

    def throw(self, *error: Any) -> Any:
        return self._coroutine.throw(*error)

    def close(self) -> None:
        self._coroutine.close()

    def __await__(self) -> Generator[Any, None, T_co]:
        return self._coroutine.__await__()

    async def __aenter__(self) -> T_co:
        self._opened = opened = await self._coroutine
        return opened

    async def __aexit__(self, *error: object) -> None:
        await self._opened.__aexit__(*error)

    def __aiter__(self: "Opening[AsyncIterable[T]]") -> AsyncIterator[T]:
        return self

    async def __anext__(self) -> Any:
        # Not an async generator, which would stay in its group for a while after a `break`.
        if self._opened is None:
            self._opened = aiter(cast(Any, await self._coroutine))
        try:
            return await self._opened.__anext__()
        except BaseException as interrupt:
            clear_frames(interrupt)
            del self
            raise


def opening(function: Callable[P, Coroutine[Any, Any, T]]) -> Callable[P, Opening[T]]:
    @functools.wraps(function)
    def call(*arguments: P.args, **keywords: P.kwargs) -> Opening[T]:
        return Opening(function(*arguments, **keywords))
    return call


def with_first(function: Callable[Concatenate[F, P], T], first: F) -> Callable[P, T]:
    """Like functools.partial, but type checkers and help() know the other parameters."""
    @functools.wraps(function)
    def call(*arguments: P.args, **keywords: P.kwargs) -> T:
        return function(first, *arguments, **keywords)
    call.__name__ = call.__qualname__ = function.__name__.lstrip("_")
    vars(call)["__signature__"] = inspect.signature(functools.partial(function, first))
    return call
