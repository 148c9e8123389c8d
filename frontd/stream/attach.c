/* attach: makes a consumer a member of its group at logd: first for Consume, and again after logd
 * restarts or another one leads (comeback.h). A consumer has at most one attempt in progress. */
#include "frontd/stream/attach.h"

#include "common/base/err.h"
#include "common/gateways/gateway_state.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/scan.h"

#include "frontd/base/answer.h"
#include "frontd/session/connection_id.h"
#include "frontd/session/pushes.h"
#include "frontd/stream/memory_group.h"
#include "frontd/stream/spec_diff.h"
#include "frontd/stream/to_logd.h"
#include "frontd/stream/moves.h"

static const char PUSH_REFUSAL[] =
    "this group is a push: only pushd consumes it, while its maker may read the stream";

/* --- differences --- */

unsigned attach_differs(struct buf *out, uint32_t number, struct span wanted, struct span stored)
{
    LOCAL_MESSAGE(Railgun__GroupSpec, one);
    LOCAL_MESSAGE(Railgun__GroupSpec, other);
    LOCAL_BUF(wanted_room);
    LOCAL_BUF(stored_room);
    unsigned count = 0;
    wanted = gateway_spec_in_fields(GATEWAY_GROUP, wanted, &wanted_room);
    stored = gateway_spec_in_fields(GATEWAY_GROUP, stored, &stored_room);
    if (wanted.size != 0 && SCAN_UNPACK(wanted, railgun__group_spec, &one) == 0 &&
        SCAN_UNPACK(stored, railgun__group_spec, &other) == 0) {
        count = spec_diff_group(out, number, one, other);
    }
    return count;
}

/* --- ending a channel that is not open --- */

void attach_refuse(struct channel *channel, int error, const char *detail)
{
    struct session *session = channel->session;
    if (channel->corr != 0) {
        session_send_error(session, channel->number, channel->corr, error, detail);
    } else {
        LOCAL_BUF(body);
        const struct err_info *info = err_find(error);
        bool is_local = info == NULL || info->class_ == ERR_CLASS_LOCAL;
        VIEW_WRITE(&body, cancel,
                   WITH(code, (uint32_t) - (int64_t) (is_local ? ERR_INTERNAL : error)),
                   WITH(detail, span_of(detail != NULL ? detail : err_text(error))));
        session_send(session, channel->number, 0, RAILGUN__FRAME__BODY_CANCEL, buf_span(&body));
    }
    channel_remove(channel);
}

/* --- asking logd --- */

static void consume_ok_send(struct channel *channel, const struct catalog_stream *stream,
                            const struct catalog_group *group, struct span meta)
{
    struct session *session = channel->session;
    LOCAL_BUF(body);
    answer_append_without(&body, meta,
                          UINT64_C(1) << CONSUME_OK__CREATED | UINT64_C(1) << CONSUME_OK__SPEC |
                              UINT64_C(1) << CONSUME_OK__DIFFERS |
                              UINT64_C(1) << CONSUME_OK__STREAM_ID);
    VIEW_WRITE(&body, consume_ok, WITH(created, channel->created), WITH(spec, group->spec));
    (void) attach_differs(&body, CONSUME_OK__DIFFERS, channel->consume.spec,
                          group->spec); /* differences are only reported */
    pb_append_bytes(&body, CONSUME_OK__STREAM_ID, uuid_span(&stream->id));
    session_send(session, channel->number, channel->corr, RAILGUN__FRAME__BODY_CONSUME_OK,
                 buf_span(&body));
}

/* Send ConsumeOk for an in-memory group. Returns false if the group differs and the client insists;
 * the channel is then removed. */
static bool memory_ok_send(struct channel *channel, const struct catalog_stream *stream,
                           struct span meta)
{
    struct session *session = channel->session;
    LOCAL_BUF(body);
    bool is_opened = memory_group_opened(&body, channel, meta);
    if (is_opened) {
        pb_append_bytes(&body, CONSUME_OK__STREAM_ID, uuid_span(&stream->id));
    }
    session_send(session, channel->number, channel->corr,
                 is_opened ? RAILGUN__FRAME__BODY_CONSUME_OK : RAILGUN__FRAME__BODY_ERROR,
                 buf_span(&body));
    if (!is_opened) {
        ++*session->frontd->counters.errors;
        channel_detach(session->frontd, channel->logd, channel->consumer, false);
        channel_remove(channel);
    }
    return is_opened;
}

/* Find the channel's stream and group in the catalogue. An in-memory group is not there. Returns 0
 * or an error. */
static int channel_resolve(const struct channel *channel, const struct catalog_stream **ret_stream,
                           const struct catalog_group **ret_group)
{
    const struct catalog *catalog = channel->session->frontd->catalog;
    struct span namespace_ = channel->session->namespace_;
    struct span name = channel->consume.stream;
    const struct catalog_stream *stream = catalog_find_stream(catalog, namespace_, name);
    if (stream == NULL) {
        bool is_deleted =
            channel->log_group != 0 || catalog_find_deleted(catalog, namespace_, name) != NULL;
        return is_deleted ? ERR_STREAM_DELETED : ERR_NOT_FOUND;
    }
    if (channel->log_group != 0 && channel->log_group != stream->log_group) {
        return ERR_STREAM_CHANGED;
    }
    const struct catalog_group *group =
        channel->is_ephemeral ? NULL : catalog_find_group(catalog, stream, channel->consume.group);
    if (group == NULL && !channel->is_ephemeral) {
        return ERR_NOT_FOUND;
    }
    if (!pushes_allow_member(channel->session, stream, group, channel->consume.consumer)) {
        return ERR_DENIED;
    }
    *ret_stream = stream;
    *ret_group = group;
    return 0;
}

static void attach_opened(struct channel *channel, struct span meta)
{
    const struct catalog_stream *stream = NULL;
    const struct catalog_group *group = NULL;
    int result = channel_resolve(channel, &stream, &group);
    if (result != 0) { /* the stream or group was deleted while logd was asked */
        channel_detach(channel->session->frontd, channel->logd, channel->consumer, false);
        attach_refuse(channel, result, NULL);
        return;
    }
    if (channel->is_ephemeral && !memory_ok_send(channel, stream, meta)) {
        return;
    }
    bool is_first = channel->corr != 0;
    if (is_first) {
        if (group != NULL) {
            consume_ok_send(channel, stream, group, meta);
        }
        session_corr_close(channel->session, channel->corr);
        channel->corr = 0;
    }
    sm_move(&channel->sm, CHANNEL_OPEN);
    if (channel->txns != NULL) { /* even a new member can tell whether they have committed */
        line_aim(channel->txns, channel->logd, 0);
    }
    channel_touch(channel);
    channel_tell_leaving(channel);
    comeback_end(channel, meta, is_first);
}

/* There was no answer: logd may or may not have made the consumer a member. */
static void attach_unanswered(struct channel *channel, struct upstream *logd)
{
    struct frontd *frontd = channel->session->frontd;
    if (channel->sm.state == CHANNEL_REATTACHING) {
        sm_move(&channel->sm, CHANNEL_LOST);
        channels_retry_later(frontd->channels);
        return;
    }
    channel_detach(frontd, logd, channel->consumer, false);
    attach_refuse(channel, ERR_NO_QUORUM, "no answer from logd");
}

static void attach_error(struct channel *channel, const struct bus_message *reply)
{
    struct session *session = channel->session;
    const struct err_info *info = err_find(reply->status);
    if (channel->sm.state == CHANNEL_REATTACHING && info != NULL &&
        info->class_ == ERR_CLASS_RETRY) {
        sm_move(&channel->sm, CHANNEL_LOST);
        channels_retry_later(session->frontd->channels);
        return;
    }
    if (channel->corr != 0 && reply->meta.size != 0) {
        session_send_error_body(session, channel->number, channel->corr, reply->meta);
        channel_remove(channel);
        return;
    }
    attach_refuse(channel, reply->status, NULL);
}

static void attach_done(struct request *request, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    struct frontd *frontd = request->frontd;
    struct channel *channel = channels_find(frontd->channels, request->consumer);
    bool is_awaited =
        channel != NULL && channel->attach_serial == request->number &&
        (channel->sm.state == CHANNEL_ATTACHING || channel->sm.state == CHANNEL_REATTACHING);
    bool is_attached = outcome == BUS_OK && reply->status == 0;
    if (!is_awaited) {
        if (is_attached && channel == NULL) {
            /* The channel was removed while logd was asked. Its Detach may have arrived before the
             * member existed. */
            channel_detach(frontd, request->upstream, request->consumer, false);
        }
        return;
    }
    if (is_attached) {
        channel->logd = request->upstream;
        attach_opened(channel, reply->meta);
    } else if (outcome == BUS_OK) {
        attach_error(channel, reply);
    } else {
        attach_unanswered(channel, request->upstream);
    }
}

static void attach_encode(struct buf *out, struct channel *channel,
                          const struct catalog_group *group)
{
    const struct frontd *frontd = channel->session->frontd;
    const struct settings *settings = frontd->settings;
    uint64_t messages = 0;
    uint64_t bytes = 0;
    credit_forget_told(&channel->credit);
    if (!comeback_waits(channel) && !pull_is_ending(channel) && !channel->is_leaving) {
        (void) credit_tell(
            &channel->credit,
            credit_share(settings->outbound_bytes_max, channel->session->channel_count,
                         settings->outbound_total_bytes_max, channels_count(frontd->channels)),
            &messages, &bytes); /* if there is no credit, logd delivers nothing yet */
    }
    comeback_append(channel, group != NULL ? group->spec : (struct span){0}, out);
    const struct consume_view *consume = &channel->consume;
    struct log_attach_view attach = {
        .consumer = channel->consumer,
        .group_id = group != NULL ? group->group_id : 0,
        .has_group = consume->has_group,
        .group = consume->group,
        WITH(spec, group != NULL ? group->spec : consume->spec),
        .has_start = consume->has_start,
        .start = consume->start,
        .has_on_gap = consume->has_on_gap,
        .on_gap = consume->on_gap,
        .has_name = consume->has_consumer,
        .name = consume->consumer,
        WITH(address, span_of(channel->session->address_text)),
        .connection = span_of(CONNECTION_ID(channel->session)),
        WITH(credit_messages, messages),
        WITH(credit_bytes, bytes),
        WITH(revision, catalog_revision(frontd->catalog)),
        .has_priority = consume->has_priority,
        .priority = consume->priority,
        .ephemeral = group == NULL,
        .transactional = consume->transactional,
        .identity = consume->identity,
        .takes_skips = consume->takes_skips,
        .counts_remaining = consume->counts_remaining,
        .has_strict_deadlines = consume->has_strict_deadlines,
        .strict_deadlines = consume->strict_deadlines,
        .tells_busy = consume->tells_busy,
        .passive = consume->passive || channel->is_leaving,
        .sole = consume->sole,
        .takes_lease = consume->takes_lease,
        .rewinds = consume->rewinds && channel->corr != 0 && !consume->has_comeback,
    };
    log_attach_view_write(out, &attach);
}

void channel_attach(struct channel *self)
{
    struct frontd *frontd = self->session->frontd;
    const struct catalog_stream *stream = NULL;
    const struct catalog_group *group = NULL;
    int result = channel_resolve(self, &stream, &group);
    if (result != 0) {
        attach_refuse(self, result, result == ERR_DENIED ? PUSH_REFUSAL : NULL);
        return;
    }
    if (self->sm.state == CHANNEL_ENSURING) {
        sm_move(&self->sm, CHANNEL_ATTACHING);
    } else if (self->sm.state == CHANNEL_LOST) {
        sm_move(&self->sm, CHANNEL_REATTACHING);
    }
    self->log_group = stream->log_group;
    self->is_replicated = stream->is_replicated;
    self->has_jobs = moves_has_jobs(stream);
    self->is_queue = group != NULL && group_spec_view(group->spec).queue;
    LOCAL_BUF(meta);
    attach_encode(&meta, self, group);
    struct request *request = frontd_request_new(frontd, attach_done);
    request->consumer = self->consumer;
    request->number = ++self->attach_serial;
    if (self->corr != 0) { /* Consume follows the client's earlier changes, such as a seek */
        request->client = self->session->publisher;
        request->outlives_client = true;
    }
    to_logd_ask(frontd->logd, request, RAILGUN__BUS_TYPE__BUS_LOG_ATTACH, stream, buf_span(&meta),
                0);
}

void attach_check_pushes(struct frontd *frontd)
{
    WALK_EACH (struct channel, channel, channels_next, frontd->channels) {
        const struct catalog_stream *stream = NULL;
        const struct catalog_group *group = NULL;
        /* the others are checked when they are attached */
        if (channel->session->is_owner && channel->sm.state == CHANNEL_OPEN &&
            channel_resolve(channel, &stream, &group) == ERR_DENIED) {
            channel_detach(frontd, channel->logd, channel->consumer, false);
            attach_refuse(channel, ERR_DENIED, PUSH_REFUSAL);
        }
    }
}
