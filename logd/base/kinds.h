/* kinds: the kinds of entries in a stream's log. The numbers are stored: never change or reuse
 * one. */
#ifndef LOGD_BASE_KINDS_H
#define LOGD_BASE_KINDS_H

enum log_kind {
    LOG_KIND_BATCH = 1,      /* a RecordBatch as published; offset and count are in the frame */
    LOG_KIND_CONFIG = 2,     /* EntryConfig of log.proto */
    LOG_KIND_GROUP = 3,      /* EntryGroup */
    LOG_KIND_ACKS = 4,       /* EntryAcks */
    LOG_KIND_TRIM = 5,       /* EntryTrim */
    LOG_KIND_IDS = 6,        /* EntryIds */
    LOG_KIND_STATE = 7,      /* EntryState */
    LOG_KIND_CLOCK = 8,      /* EntryClock */
    LOG_KIND_PUBLISH = 9,    /* an origin (origin.h), then the same as in LOG_KIND_BATCH */
    LOG_KIND_SHIPPED = 10,   /* EntryShipped */
    LOG_KIND_TXN = 11,       /* EntryTxn */
    LOG_KIND_FORWARDED = 12, /* a sender and its index (origin.h), then a batch; it may be empty */
    LOG_KIND_REMOVE = 13,    /* EntryRemove */
    LOG_KIND_BLANK = 14,     /* no payload: the offsets in the frame are added as removed ones */
    LOG_KIND_OPEN = 15,      /* EntryOpen */
    LOG_KIND_END = 16,       /* EntryEnd */
    LOG_KIND_COPY = 17,      /* CopyInfo of client.proto */
    LOG_KIND_PENDING = 21,   /* an origin, the number of its Kafka transaction, then a batch */
    LOG_KIND_URGENT = 22,    /* like LOG_KIND_PUBLISH, but see LogPublish.urgent */
};

#endif
