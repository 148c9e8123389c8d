/* records: shows records as NATS messages. */
#include "frontd/nats/jetstream/member.h"

#include <inttypes.h>

#include "common/base/topic.h"
#include "common/gateways/nats_header.h"

struct span jet_subject_of(const struct batch_record *record, struct span shown_stream)
{
    return record->key.size != 0 && topic_check_subject(record->key) == NULL ? record->key
                                                                             : shown_stream;
}

/* May a NATS client have published the record? Its key is then a subject, and it has neither the
 * timestamp of a Kafka client nor the header of an AMQP client. No record names its writer. */
static bool may_be_from_nats(const struct batch_record *record)
{
    struct span name;
    struct span value;
    for (struct span rest = record->raw; batch_header_next(&rest, &name, &value) == 1;) {
        if (span_is(name, "amqp")) {
            return false;
        }
    }
    return !record->has_event_ms && jet_subject_of(record, span_of("")).size != 0;
}

static bool run_headers_set(struct buf *out, const struct batch_record *record, bool is_from_nats)
{
    LOCAL_BUF(fields);
    struct nats_header header = {.is_from_nats = is_from_nats};
    if (!jet_run_headers(record, &fields)) {
        return false;
    }
    buf_set(out, span_of("NATS/1.0\r\n"));
    struct span rest = buf_span(&fields);
    while (batch_header_next(&rest, &header.name, &header.value) == 1) {
        nats_header_write(out, header);
    }
    return true;
}

struct span jet_headers_of(struct jet *jet, struct span stream, const struct batch_record *record,
                           const char *more)
{
    struct buf *out = &jet->headers;
    struct span rest = record->raw;
    bool lacks_id = record->id.size != 0 && pb_is_text(record->id);
    bool is_marker = record->is_null && stream_spec_view(jet_spec_of(jet, stream)).table;
    if (record->headers == 0 && !lacks_id && !is_marker && more[0] == '\0') {
        return span_of("");
    }
    bool is_from_nats = may_be_from_nats(record);
    struct nats_header header = {.is_from_nats = is_from_nats};
    buf_set(out, span_of("NATS/1.0\r\n"));
    while (batch_header_next(&rest, &header.name, &header.value) == 1) {
        if (span_is(header.name, JET_SCHEDULE) && run_headers_set(out, record, is_from_nats)) {
            lacks_id = false;
            break;
        }
        lacks_id = lacks_id && !span_is(header.name, "Nats-Msg-Id");
        is_marker = is_marker && !span_is(header.name, "KV-Operation");
        nats_header_write(out, header);
    }
    if (lacks_id) {
        nats_header_write(out,
                          (struct nats_header){span_of("Nats-Msg-Id"), record->id, is_from_nats});
    }
    if (is_marker) { /* some clients look only for the first of these headers */
        buf_append_text(out, "KV-Operation: PURGE\r\nNats-Marker-Reason: MaxAge\r\n");
        uint64_t ms = record->has_ttl_ms ? record->ttl_ms
                                         : stream_spec_view(jet_spec_of(jet, stream)).tombstone_ms;
        if (ms != 0) {
            buf_printf(out, "Nats-TTL: %" PRIu64 "s\r\n", (ms + 999) / 1000);
        }
    }
    buf_append_text(out, more);
    buf_append_text(out, "\r\n");
    return buf_span(out);
}
