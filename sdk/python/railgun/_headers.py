"""Headers as a mapping of texts, which tracing libraries can read and write."""
from collections.abc import Iterator, Mapping, MutableMapping

from ._values import Data, Headers


def _encode(data: Data) -> bytes:
    return data.encode("utf-8", "surrogateescape") if isinstance(data, str) else bytes(data)


def _decode(data: str | bytes) -> str:
    return data if isinstance(data, str) else data.decode("utf-8", "surrogateescape")


class HeaderMap(MutableMapping[str, str]):
    """A copy of headers, with texts as values. It is a carrier for OpenTelemetry's propagators:

        context = propagate.extract(railgun.HeaderMap(message.headers))

    Names ignore case. Of several headers with one name, the last counts. When the mapping is given
    as `headers`, all headers that were not replaced are sent exactly as they came.
    """

    def __init__(self, headers: Headers = ()) -> None:
        pairs = (headers.multi_items() if isinstance(headers, HeaderMap)
                 else headers.items() if isinstance(headers, Mapping) else headers)
        self._pairs = [(_decode(name), _encode(value)) for name, value in pairs]

    def multi_items(self) -> list[tuple[str, bytes]]:
        """Return all headers in their order, including those whose name repeats."""
        return list(self._pairs)

    def __getitem__(self, name: str) -> str:
        for own, value in reversed(self._pairs):
            if own.lower() == name.lower():
                return _decode(value)
        raise KeyError(name)

    def __setitem__(self, name: str, value: Data) -> None:
        self._pairs = [*self._without(name), (name, _encode(value))]

    def __delitem__(self, name: str) -> None:
        if name not in self:
            raise KeyError(name)
        self._pairs = self._without(name)

    def __iter__(self) -> Iterator[str]:
        return iter({name.lower(): name for name, _ in self._pairs}.values())

    def __len__(self) -> int:
        return len({name.lower() for name, _ in self._pairs})

    def __repr__(self) -> str:
        return f"railgun.HeaderMap({self._pairs!r})"

    def _without(self, name: str) -> list[tuple[str, bytes]]:
        return [pair for pair in self._pairs if pair[0].lower() != name.lower()]
