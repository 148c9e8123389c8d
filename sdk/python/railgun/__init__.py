"""Streams, groups, topics and requests of Railgun. railgun.aio has the same for asyncio.

    with railgun.connect() as client:
        orders = client.ensure_stream("orders")
        orders.publish("pear", key="fruit")
        for message in orders.consume(group="billing"):
            bill(message.text)
            message.ack()
"""
from . import aio, push
from ._blocking import Client, Consumer, Delivery, Reader, Receipt, Stream, Subscription, connect
from ._errors import (ClosedError, DeniedError, Error, NoRespondersError, NotFoundError,
                      ResponderFailedError, TimeoutError, UsageError, WrongOffsetError)
from ._headers import HeaderMap
from ._native import VERSION, Message, Offset, Record
from ._timers import Cancelled, CancelTimer, NewTimer, Timer
from ._topics import Reply
from ._values import (Append, Data, DeadLetter, Event, GroupInfo, Headers, Mode, NewRecord, Start,
                      StreamId, StreamInfo, Texts)

__version__ = VERSION
__all__ = ["Append", "CancelTimer", "Cancelled", "Client", "ClosedError", "Consumer", "Data",
           "DeadLetter", "Delivery", "DeniedError", "Error", "Event", "GroupInfo", "HeaderMap",
           "Headers", "Message", "Mode", "NewRecord", "NewTimer", "NoRespondersError",
           "NotFoundError", "Offset", "Reader", "Receipt", "Record", "Reply",
           "ResponderFailedError", "Start", "Stream", "StreamId", "StreamInfo", "Subscription",
           "Texts", "TimeoutError", "Timer", "UsageError", "WrongOffsetError", "aio", "connect",
           "push"]

for _class in (Error, *Error.__subclasses__()):  # tracebacks show the public name
    _class.__module__ = __name__
