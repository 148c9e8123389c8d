/* advisory: tells subscribers and streams that a consumer has given a message up. The server does
 * that, so the worker needs no right for it. */
#include "frontd/jetstream/member.h"

#include <inttypes.h>

#include "common/base/clock.h"
#include "common/base/json.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/wire/es.h"

enum { REASON_SIZE_MAX = 4096 };

static void text_append(struct buf *out, const struct jet_member *member,
                        const struct jet_advisory *advisory)
{
    struct span name = buf_span(&member->key);
    buf_printf(out,
               "{\"type\":\"io.nats.jetstream.advisory.v1.%s\",\"id\":\"%016" PRIx64
               "\",\"timestamp\":\"",
               advisory->is_terminated ? "terminated" : "max_deliver", entropy_u64());
    jet_time_append(out, timesource_real_us(timesource_system()));
    buf_append_text(out, "\",\"stream\":");
    json_string(out, str_take(&name, '.'));
    buf_append_text(out, ",\"consumer\":");
    json_string(out, name);
    if (advisory->is_terminated) {
        buf_printf(out, ",\"consumer_seq\":%" PRIu64, advisory->sequence);
    }
    if (advisory->reason.size != 0 && advisory->reason.size <= REASON_SIZE_MAX) {
        buf_append_text(out, ",\"reason\":");
        json_string(out, advisory->reason);
    }
    buf_printf(out, ",\"stream_seq\":%" PRIu64 ",\"deliveries\":%" PRIu64 "}", advisory->offset,
               advisory->deliveries);
}

void jet_advise(struct jet_member *member, const struct jet_advisory *advisory)
{
    const struct span none = {0};
    struct jet *jet = member->jet;
    LOCAL_BUF(subject);
    LOCAL_BUF(text);
    LOCAL_BUF(body);
    buf_printf(&subject, "$JS.EVENT.ADVISORY.CONSUMER.%s.%s",
               advisory->is_terminated ? "MSG_TERMINATED" : "MAX_DELIVERIES",
               buf_text(&member->key));
    text_append(&text, member, advisory);
    struct span stream = jet_index_stream(jet, buf_span(&subject), false);
    if (stream.size != 0) {
        pb_append_bytes(&body, PUBLISH__STREAM, stream);
        size_t batch = pb_begin(&body, PUBLISH__BATCH);
        batch_append(&body, buf_span(&text), none, buf_span(&subject), none);
        pb_end(&body, batch);
        gateway_send(jet->client, 0, SESSION_CORR_OWN | ++jet->client->corr, BODY(PUBLISH),
                     buf_span(&body));
        buf_reset(&body);
    }
    es_append(&body, buf_span(&subject), buf_span(&text), none, none, none);
    gateway_send(jet->client, 0, SESSION_CORR_OWN | ++jet->client->corr, BODY(ES_PUBLISH),
                 buf_span(&body));
}
