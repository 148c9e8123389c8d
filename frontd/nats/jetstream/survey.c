/* survey: see the header. Owns nothing. Must never count as a request of the API. */
#include "frontd/nats/jetstream/survey.h"

#include "frontd/nats/jetstream/member.h"

bool jet_survey_hides(const struct jet *self, const struct catalog_stream *stream)
{
    return !jet_stream_is_shown(self, stream);
}

void jet_survey_ask(struct jet *self, struct span stream, struct span group, struct span reply,
                    uint64_t until_ms)
{
    struct jet_call *call = jet_call_new(self, reply);
    buf_append(&call->stream, stream);
    buf_append(&call->group, group);
    call->counts_until_ms = until_ms;
    call->type = group.size != 0 ? "consumer_info" : "stream_info";
    if (group.size != 0) {
        jet_consumer_info(call, (struct span){0});
    } else {
        jet_stream_info(call, (struct span){0});
    }
    jet_call_leave(call);
}
