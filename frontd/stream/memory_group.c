/* memory_group: see the header. The channel stores what was acknowledged. */
#include "frontd/stream/memory_group.h"

#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"

#include "frontd/base/answer.h"
#include "frontd/session/readers.h"
#include "frontd/stream/attach.h"

bool memory_group_is_wanted(const Railgun__Consume *consume)
{
    return consume->ephemeral || consume->group == NULL || consume->group[0] == '\0';
}

/* Has a client that may only make readers got a group that is not its own? Only logd knows that. */
static bool has_joined_another(const struct channel *channel, struct span spec)
{
    const struct consume_view *asked = &channel->consume;
    return readers_allow(channel->session, asked->stream, asked->group, asked->spec) &&
           !readers_allow(channel->session, asked->stream, asked->group, spec);
}

bool memory_group_opened(struct buf *out, struct channel *channel, struct span meta)
{
    struct consume_ok_view ok = consume_ok_view(meta);
    struct span wanted = channel->consume.spec;
    if (has_joined_another(channel, ok.spec)) {
        answer_error_body(out, ERR_DENIED, "another user's group has this name");
        return false;
    }
    LOCAL_BUF(diffs);
    if (attach_differs(&diffs, CONSUME_OK__DIFFERS, wanted, ok.spec) != 0 &&
        (channel->consume.strict || !channel->session->has_marked_corrs) &&
        !channel->consume.has_comeback) {
        answer_error_body(out, ERR_DIFFERS, "the group has other settings than the consumer gives");
        (void) attach_differs(out, ERROR__DIFF, wanted, ok.spec);
        return false;
    }
    buf_append(out, meta);
    buf_append(out, buf_span(&diffs));
    channel->floor = ok.floor;
    return true;
}

void memory_group_floor(struct channel *channel, struct span meta)
{
    uint64_t floor = log_floor_view(meta).floor;
    if (channel->is_ephemeral && floor > channel->floor) {
        channel->floor = floor;
    }
}

void memory_group_lost(struct channel *channel)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, cancel, WITH(code, (uint32_t) -ERR_EPHEMERAL_LOST),
               WITH(detail, span_of("the in-memory group was lost when logd ended")),
               WITH(last_offset, channel->floor));
    session_send(channel->session, channel->number, 0, RAILGUN__FRAME__BODY_CANCEL,
                 buf_span(&body));
    channel_remove(channel);
}
