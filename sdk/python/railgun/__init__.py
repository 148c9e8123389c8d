"""Streams, groups, topics and requests of Railgun. railgun.aio has the same for asyncio.

    with railgun.connect() as client:
        orders = client.ensure_stream("orders")
        orders.publish("pear", key="fruit")
        for message in orders.consume(group="billing"):
            bill(message.text)
            message.ack()
"""
from . import aio
from ._blocking import Client, Consumer, Delivery, Reader, Receipt, Stream, Subscription, connect
from ._errors import (ClosedError, DeniedError, Error, NoRespondersError, NotFoundError,
                      ResponderFailedError, TimeoutError, UsageError, WrongOffsetError)
from ._native import VERSION, Message, Record
from ._sources import Reply
from ._timers import Cancelled, CancelTimer, NewTimer, Timer
from ._values import Data, Event, GroupInfo, Headers, Mode, NewRecord, Start, StreamInfo, Texts

__version__ = VERSION
__all__ = ["CancelTimer", "Cancelled", "Client", "ClosedError", "Consumer", "Data", "Delivery",
           "DeniedError", "Error", "Event", "GroupInfo", "Headers", "Message", "Mode", "NewRecord",
           "NewTimer", "NoRespondersError", "NotFoundError", "Reader", "Receipt", "Record", "Reply",
           "ResponderFailedError", "Start", "Stream", "StreamInfo", "Subscription", "Texts",
           "TimeoutError", "Timer", "UsageError", "WrongOffsetError", "aio", "connect"]

for _class in (Error, *Error.__subclasses__()):  # tracebacks show the public name
    _class.__module__ = __name__
