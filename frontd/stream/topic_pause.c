/* topic_pause: see the header. Asks one partition at a time, and keeps its progress in the request.
 * Must never attach the consumer while it is unknown whether the group is paused. */
#include "frontd/stream/topic_pause.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/log.view.h"

#include "frontd/catalog/topic.h"
#include "frontd/stream/attach.h"
#include "frontd/stream/to_logd.h"

struct progress {
    uint64_t first_log_group; /* of partition 0 */
    uint32_t next;            /* the partition to ask */
    bool is_paused;           /* in the older partitions so far */
};

static const struct catalog_group *group_in(const struct channel *channel,
                                            const struct catalog_stream *stream)
{
    return catalog_find_group(channel->session->frontd->catalog, stream, channel->consume.group);
}

/* Returns NULL if the channel is gone, or has now been refused because the request has failed. */
static struct channel *channel_after(const struct request *request, enum bus_outcome outcome,
                                     const struct bus_message *reply)
{
    struct channel *channel = channels_find(request->frontd->channels, request->consumer);
    if (channel == NULL || channel->sm.state != CHANNEL_ENSURING) {
        return NULL;
    }
    if (outcome != BUS_OK || reply->status != 0) {
        attach_refuse(channel, outcome != BUS_OK ? ERR_NO_QUORUM : reply->status,
                      "cannot find out whether the group is paused in the topic");
        return NULL;
    }
    return channel;
}

static struct request *request_for(const struct channel *channel, request_done_fn *done,
                                   const struct progress *progress)
{
    struct request *request = frontd_request_new(channel->session->frontd, done);
    request->consumer = channel->consumer;
    buf_append(&request->keep, span_make(progress, sizeof(*progress)));
    return request;
}

static struct progress progress_of(const struct request *request)
{
    struct progress progress;
    memcpy(&progress, request->keep.data, sizeof(progress));
    return progress;
}

static void describe(const struct channel *channel, const struct catalog_stream *stream,
                     request_done_fn *done, const struct progress *progress)
{
    LOCAL_BUF(meta);
    to_logd_ask(channel->session->frontd->logd, request_for(channel, done, progress),
                RAILGUN__BUS_TYPE__BUS_LOG_GROUP_INFO, stream,
                VIEW_WRITE(&meta, log_group_ref, .group_id = group_in(channel, stream)->group_id),
                0);
}

static bool has_position(const struct group_info_view *info)
{
    return info->floor != 0 || info->next_offset != 0;
}

static void on_paused(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    struct channel *channel = channel_after(request, outcome, reply);
    if (channel != NULL) {
        channel_attach(channel);
    }
}

static request_done_fn on_older;

/* Ask the next older partition. After the last one, pause the group if all have it paused. */
static void go_on(struct channel *channel, struct progress progress)
{
    struct frontd *frontd = channel->session->frontd;
    const struct catalog_stream *own = session_stream(channel->session, channel->consume.stream);
    const struct catalog_stream *first =
        catalog_find_log_group(frontd->catalog, progress.first_log_group);
    const struct catalog_group *group = group_in(channel, own);
    struct topic topic = first != NULL && group != NULL ? topic_begun_by(first) : (struct topic){0};
    while (progress.next < topic.count) {
        const struct catalog_stream *older =
            topic_partition(frontd->catalog, &topic, progress.next++);
        if (group_in(channel, older) != NULL && older->created_us < own->created_us) {
            describe(channel, older, on_older, &progress);
            return;
        }
    }
    if (group == NULL || !progress.is_paused) {
        channel_attach(channel);
        return;
    }
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, log_group_control, .group_id = group->group_id, WITH(spec, group->spec),
               WITH_MESSAGE(control, group_control, .group = group->name,
                            WITH(op, RAILGUN__GROUP_CONTROL__OP__PAUSE)));
    to_logd_ask(frontd->logd, request_for(channel, on_paused, &progress),
                RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL, own, buf_span(&meta), 0);
}

static void on_older(struct request *request, enum bus_outcome outcome,
                     const struct bus_message *reply)
{
    struct channel *channel = channel_after(request, outcome, reply);
    if (channel == NULL) {
        return;
    }
    struct progress progress = progress_of(request);
    struct group_info_view info = group_info_view(reply->meta);
    if (has_position(&info) && !info.paused) {
        channel_attach(channel);
        return;
    }
    progress.is_paused |= info.paused;
    go_on(channel, progress);
}

static void on_own(struct request *request, enum bus_outcome outcome,
                   const struct bus_message *reply)
{
    struct channel *channel = channel_after(request, outcome, reply);
    if (channel == NULL) {
        return;
    }
    struct group_info_view info = group_info_view(reply->meta);
    if (has_position(&info)) {
        channel_attach(channel);
    } else {
        go_on(channel, progress_of(request));
    }
}

void topic_pause_then_attach(struct channel *channel, const struct catalog_stream *first)
{
    describe(channel, session_stream(channel->session, channel->consume.stream), on_own,
             &(struct progress){.first_log_group = first->log_group});
}
