/* memory_group: see the header. The channel stores what was acknowledged. */
#include "frontd/stream/memory_group.h"

#include "common/base/err.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"

#include "frontd/base/answer.h"
#include "frontd/stream/attach.h"

bool memory_group_is_wanted(const Railgun__Consume *consume)
{
    return consume->ephemeral || consume->group == NULL || consume->group[0] == '\0';
}

void memory_group_attach(struct buf *out, const struct channel *channel,
                         const Railgun__Consume *consume)
{
    if (consume->group != NULL) {
        pb_append_bytes(out, LOG_ATTACH__GROUP, span_of(consume->group));
    }
    VIEW_WRITE(out, log_attach, WITH(spec, consume_view(buf_span(&channel->consume)).spec),
               .ephemeral = true);
}

bool memory_group_opened(struct buf *out, struct channel *channel, struct span meta)
{
    struct span consume = buf_span(&channel->consume);
    struct span wanted = consume_view(consume).spec;
    LOCAL_BUF(diffs);
    LOCAL_BUF(error);
    answer_error_body(&error, ERR_DIFFERS, NULL);
    (void) attach_differs(&error, ERROR__DIFF, wanted, consume_ok_view(meta).spec);
    unsigned count =
        attach_differs(&diffs, CONSUME_OK__DIFFERS, wanted, consume_ok_view(meta).spec);
    bool is_refused = count != 0 && consume_view(consume).strict;
    if (is_refused) {
        buf_append(out, buf_span(&error));
    } else {
        buf_append(out, meta);
        buf_append(out, buf_span(&diffs));
        channel->floor = consume_ok_view(meta).floor;
    }
    return !is_refused;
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
