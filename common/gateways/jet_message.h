/* jet_message: how JetStream's names and headers map to native ones. No I/O. */
#ifndef COMMON_GATEWAYS_JET_MESSAGE_H
#define COMMON_GATEWAYS_JET_MESSAGE_H

#include "common/gateways/jet_config.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"

#define JET_SCHEDULE   "Nats-Schedule"
#define JET_EXPECTED   "Nats-Expected-"
#define JET_OF_SUBJECT JET_EXPECTED "Last-Subject-Sequence"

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
    bool needs_new_subject; /* the condition comes from discard_new_per_subject */
    bool rolls_up_all;
    bool is_schedule; /* see jet_schedule.h */
    struct span schedule_target;
    struct batch_record extras;
    enum jet_refusal refusal;
    struct buf hint; /* for the refusal; the caller releases it */
};
void jet_wish_refuse(struct jet_wishes *self, enum jet_refusal refusal, const char *hint);
/* Read a whole block of headers, also after a refusal, and append them for batch_append. */
void jet_headers_read(struct jet_wishes *self, const struct jet_traits *traits, struct span stream,
                      struct span lines, struct span payload, struct buf *headers);
/* Read a TTL for Record.ttl_ms. Returns false if it is not valid. */
bool jet_ttl_read(const struct jet_traits *traits, struct span value, uint64_t *ret_ms);
/* Does a request with this block of headers demand a higher API level than ours? */
bool jet_level_is_too_low(struct span lines);
/* Is this message a probe, which nobody must get? */
bool jet_is_only_traced(struct span lines);
/* Is this the marker that replaces the description of a deleted object? */
bool jet_deletes_object(const struct batch_record *record);

#endif
