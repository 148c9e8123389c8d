"""The exceptions. The extension module calls log_loss, and the functions that make errors."""
import builtins
import logging
import sys
import threading
from collections.abc import Sequence
from typing import TYPE_CHECKING

from . import _gevent, _native

if TYPE_CHECKING:
    from ._topics import Reply

log = logging.getLogger("railgun")
is_exiting = False

TIMEOUT, CORRUPT, AGAIN, CLOSED, USAGE = 408, 514, 601, 602, 607
# Where the usual remedy is for a user of adminctl.
REMEDIES = {400: "correct the call", 401: "check the token and ca= of the connection string",
            CLOSED: "check that a node runs (`adminctl status`), and try again",
            USAGE: "correct the call"}
COMMIT_ADVICE = ". Never repeat a commit"  # librailgun adds it to the cause
NO_RESULT = "there is no result yet"


class Error(Exception):
    """An error of Railgun. `adminctl explain CODE` says more about it."""
    code: int  # such as 412
    name: str  # such as "WRONG_OFFSET"
    cause: str
    remedy: str
    retryable: bool  # can the same call succeed later?

    def __init__(self, code: int, cause: str = "") -> None:
        super().__init__()
        self.args = (code, cause)
        self.code = code
        self.name, meaning, self.remedy, self.retryable = _native.explain(code)
        self.remedy = REMEDIES.get(code, self.remedy)
        if code == CLOSED and (cause.endswith(" is closed") or "fork()" in cause):
            self.remedy = "open a new one"
        if code == TIMEOUT and COMMIT_ADVICE in cause:
            cause, _, advice = cause.partition(COMMIT_ADVICE)
            self.remedy, self.retryable = "never repeat a commit" + advice, False
        elif code == TIMEOUT and cause == NO_RESULT:
            self.remedy = "ask the receipt again, and do not repeat the call: it goes on"
        self.cause = (cause or meaning).replace("RG_CONSUME_TRANSACTIONAL", "transactional=True")

    def __str__(self) -> str:
        return f"{self.name} ({self.code}): {self.cause}. Remedy: {self.remedy}"


class ClosedError(Error, ConnectionError):
    """No server could be reached, or the object is closed. Nothing was sent."""


class TimeoutError(Error, builtins.TimeoutError):
    """No answer came in time. The call may have had its effect or not."""


class NotFoundError(Error):
    """There is no such stream, group or exchange."""


class DeniedError(Error):
    """The token is not valid, or lacks a permission."""


class NoRespondersError(Error):
    """Nobody subscribes to the topic of the request."""


class ResponderFailedError(Error):
    """The responder has answered with an error, whose text is `cause`."""
    replies: "Sequence[Reply]" = ()  # from `request_many`: those of the other responders


class UsageError(Error, ValueError):
    """An argument is not valid."""


class WrongOffsetError(Error):
    """An expectation does not hold, so nothing was stored."""
    next_offset = 0  # of the stream
    key_offset = 0  # instead, after `append`, `put` and `delete_key`: the right `if_offset`
    _is_of_commit = False


CLASSES: dict[int, type[Error]] = {
    400: UsageError, 401: DeniedError, 402: DeniedError, 403: DeniedError, 404: NotFoundError,
    TIMEOUT: TimeoutError, 412: WrongOffsetError, 428: NotFoundError, 447: NotFoundError,
    503: NoRespondersError, 504: TimeoutError, 505: ResponderFailedError, CLOSED: ClosedError,
    USAGE: UsageError}


def error_of(code: int, cause: str, next_offset: int = 0) -> BaseException:
    if code == CLOSED and is_exiting and threading.current_thread().daemon:
        # The thread or greenlet ends with the program, without a traceback.
        end: type[BaseException] = (sys.modules["gevent"].GreenletExit if _gevent.is_in_use()
                                    else SystemExit)
        return end()
    error = CLASSES.get(code, Error)(code, cause)
    if isinstance(error, WrongOffsetError):
        error.next_offset = next_offset
    return error


def key_conflict_of(code: int, cause: str, key_offset: int) -> WrongOffsetError:
    error = WrongOffsetError(code, cause)
    error.key_offset, error.remedy = key_offset, "get the key, then decide again"
    return error


def commit_conflict_of(code: int, cause: str, _: int) -> WrongOffsetError:
    error = WrongOffsetError(code, cause)
    error._is_of_commit = True
    error.remedy = "take the next message: those of the commit come again. Then get the key anew"
    return error


def is_commit_conflict(error: BaseException | None) -> bool:
    """Has the append of a commit failed? Then librailgun has given the messages back already."""
    return isinstance(error, WrongOffsetError) and error._is_of_commit


def log_loss(code: int, cause: str, _: int) -> None:
    log.error("railgun: a call in the background has failed: %s", Error(code, cause))
