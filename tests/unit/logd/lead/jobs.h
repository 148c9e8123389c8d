/* jobs: publishes and acknowledges records at the leader of RIG_STREAM, for the tests of removal. A
 * group and its consumer have the same number. */
#ifndef TESTS_UNIT_LOGD_LEAD_JOBS_H
#define TESTS_UNIT_LOGD_LEAD_JOBS_H

#include "common/base/str.h"
#include "common/wire/batch.h"
#include "common/wire/client.pb-c.h"
#include "logd/consumers/body.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/lead/talk.h"

#define QUEUE        .retention = RAILGUN__STREAM_SPEC__RETENTION__ACKED, .remove_acked = true
#define INTEREST     .retention = RAILGUN__STREAM_SPEC__RETENTION__INTEREST, .remove_acked = true
#define STREAM(...)  configure((struct stream_spec_view){__VA_ARGS__})
#define JOIN(n, ...) join(n, (struct group_spec_view){__VA_ARGS__})

static inline unsigned leader(void)
{
    return rig_log(RIG_STREAM)->leader;
}

static inline struct stream *stream(void)
{
    return rig_stream(leader(), RIG_STREAM);
}

static inline void configure(struct stream_spec_view spec)
{
    LOCAL_BUF(bytes);
    stream_spec_view_write(&bytes, &spec);
    rig_configure(RIG_STREAM, stream()->version + 1, buf_span(&bytes));
    rig_settle();
}

static inline void elect(unsigned node)
{
    rig_step_down(RIG_STREAM, 0, true);
    rig_elect(RIG_STREAM, node);
}

/* Publish a record for each word, which is its key. "-" before a key makes a tombstone. */
static inline uint64_t send_sized(struct span keys, size_t size)
{
    static const uint8_t zeros[100000];
    LOCAL_BUF(batch);
    while (keys.size != 0) {
        LOCAL_BUF(extras);
        struct span key = str_take(&keys, ' ');
        bool is_null = span_begins_with(key, span_of("-"));
        batch_extras_append(&extras, &(struct batch_record){.is_null = is_null});
        batch_append(&batch, span_make(zeros, is_null ? 0 : size), span_of(""),
                     span_make(key.data + is_null, key.size - is_null), buf_span(&extras));
    }
    struct payload *payload CLOSED_BY(payload_unref) = payload_copy(buf_span(&batch));
    uint64_t ticket = rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, RIG_STREAM, span_of(""),
                              &(struct slice){payload, payload_span(payload)});
    rig_settle();
    return ticket;
}

static inline void put(const char *keys)
{
    talk_expect(send_sized(span_of(keys), 99), 0); /* 100 bytes with a key of one letter */
}

static inline void join(uint64_t group, struct group_spec_view spec)
{
    LOCAL_BUF(bytes);
    LOCAL_BUF(meta);
    group_spec_view_write(&bytes, &spec);
    VIEW_WRITE(&meta, log_attach, .consumer = group, .group_id = group, .group = span_of("g"),
               WITH(spec, buf_span(&bytes)), .credit_messages = 1 << 20, .credit_bytes = 1 << 30,
               .takes_skips = true);
    uint64_t ticket =
        rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_ATTACH, RIG_STREAM, buf_span(&meta), NULL);
    rig_settle();
    talk_expect(ticket, 0);
}

static inline void ack(uint64_t group, uint64_t first, uint64_t last)
{
    (void) talk_ack(leader(), group, first, last);
    rig_settle();
}

#endif
