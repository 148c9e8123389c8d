/* jet_message: how JetStream's names and headers map to native ones. No I/O. */
#ifndef COMMON_GATEWAYS_JET_MESSAGE_H
#define COMMON_GATEWAYS_JET_MESSAGE_H

#include "common/gateways/jet_config.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"

#define JET_EXPECTED   "Nats-Expected-"
#define JET_OF_SUBJECT JET_EXPECTED "Last-Subject-Sequence"

/* Values of err_code that clients know. */
enum jet_code {
    JET_BAD_REQUEST = 10003,
    JET_TOO_FEW_NODES = 10005,
    JET_UNAVAILABLE = 10008,
    JET_NEEDS_CLUSTER = 10010,
    JET_FIXED_SETTING = 10012,
    JET_NAME_IN_USE = 10013,
    JET_NO_CONSUMER = 10014,
    JET_OTHER_DURABLE = 10017,
    JET_NOT_DURABLE = 10018,
    JET_NOT_EPHEMERAL = 10020,
    JET_BAD_JSON = 10025,
    JET_TOO_MANY_CONSUMERS = 10026,
    JET_NO_MESSAGE = 10037,
    JET_REFUSED = 10052,
    JET_TOO_LARGE = 10054,
    JET_OTHER_STREAM = 10056,
    JET_NOT_DELETED = 10057,
    JET_STREAM_EXISTS = 10058,
    JET_NO_STREAM = 10059,
    JET_WRONG_STREAM = 10060,
    JET_OVERLAP = 10065,
    JET_NOT_UPDATED = 10069,
    JET_WRONG_LAST_ID = 10070,
    JET_WRONG_SEQUENCE = 10071,
    JET_NOT_CLUSTERED = 10074,
    JET_NOT_STORED = 10077,
    JET_DELIVERS_TO_WILDCARD = 10079,
    JET_PULL_NEEDS_ACKS = 10084,
    JET_PULL_WITH_RATE = 10086,
    JET_BAD_START = 10094,
    JET_BAD_SAMPLING = 10095,
    JET_HEADERS_TOO_LARGE = 10097,
    JET_QUEUE_NEEDS_ACKS = 10098,
    JET_QUEUE_UNFILTERED = 10099,
    JET_QUEUE_OVERLAP = 10100,
    JET_QUEUE_NEEDS_ALL = 10101,
    JET_LONG_DESCRIPTION = 10107,
    JET_SEALED = 10109,
    JET_NOT_PURGED = 10110,
    JET_NO_ROLLUP = 10111,
    JET_BAD_DELIVER_SUBJECT = 10112,
    JET_STREAM_OFFLINE = 10118,
    JET_CONSUMER_OFFLINE = 10119,
    JET_TOO_MANY_PENDING = 10121,
    JET_OTHER_FILTER = 10131,
    JET_NEGATIVE_REPLICAS = 10133,
    JET_TWO_FILTERS = 10136,
    JET_FILTER_AND_MORE = 10137,
    JET_FILTERS_OVERLAP = 10138,
    JET_EMPTY_FILTER = 10139,
    JET_CONSUMER_EXISTS = 10148,
    JET_NOTHING_TO_UPDATE = 10149,
    JET_TOO_LONG_INACTIVE = 10153,
    JET_PEDANTIC = 10157,
    JET_BAD_TTL = 10165,
    JET_NO_TTL = 10166,
    JET_NO_COUNTERS = 10168,
    JET_NO_ATOMIC_BATCHES = 10174,
    JET_NEGATIVE_BACKOFF = 10184,
    JET_LEVEL_TOO_LOW = 10185,
    JET_NO_SCHEDULES = 10188,
    JET_NO_EXPECTED_SEQUENCE = 10193,
    JET_BAD_RESET = 10204,
    JET_NO_FAST_BATCHES = 10205,
};

/* Append the native name. `~` stands for a dot, and a name with other signs is encoded. */
void jet_stream_name(struct buf *out, struct span shown);
void jet_group_name(struct buf *out, struct span shown);
/* Is this a valid name of a stream, but only in its encoded form? */
bool jet_name_is_foreign(struct span shown);
/* Append the name of a stream or group as it is shown. */
void jet_show_name(struct buf *out, struct span name, bool is_group);

/* What the headers of a publish ask for. */
struct jet_wishes {
    struct span id;
    uint8_t hashes[2][32];     /* of IDs that are too long: its own, and the expected one */
    struct expect_view expect; /* `key` may have wildcards */
    unsigned conditions;
    size_t header_count;
    size_t header_bytes;    /* of names and values */
    bool needs_new_subject; /* the condition comes from discard_new_per_subject */
    bool rolls_up_all;
    struct batch_record extras;
    enum jet_code code; /* not 0: the message is refused */
    struct buf problem; /* the caller releases it */
};
void jet_wish_refuse(struct jet_wishes *self, enum jet_code code, struct span name,
                     const char *text);
/* Read a whole block of headers, also after a refusal, and append them for batch_append. */
void jet_headers_read(struct jet_wishes *self, const struct jet_traits *traits, struct span stream,
                      struct span lines, struct span payload, struct buf *headers);
/* Does a request with this block of headers demand a higher API level than ours? */
bool jet_level_is_too_low(struct span lines);
/* Is this message a probe, which nobody must get? */
bool jet_is_only_traced(struct span lines);
/* Is this the marker that replaces the description of a deleted object? */
bool jet_deletes_object(const struct batch_record *record);

#endif
