/* consume: opens a channel for a consumer. Checks the frame, creates the group if it does not
 * exist, then attaches. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/gateways/gateway_state.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/scan.h"

#include "frontd/rgp/frames.h"
#include "frontd/rgp/list_topics.h"
#include "frontd/base/answer.h"
#include "frontd/stream/attach.h"
#include "frontd/stream/channel.h"
#include "frontd/stream/memory_group.h"
#include "frontd/stream/to_logd.h"
#include "frontd/stream/topic_pause.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/session/auth.h"
#include "frontd/session/pushes.h"
#include "frontd/session/readers.h"
#include "frontd/session/spec_rights.h"

enum { CONSUMER_NAME_SIZE_MAX = 255 };

/* Check the fields of a Consume, and that the session may open another consumer. Returns 0 or
 * FRAME_ANSWERED. */
static int check_consume(struct session *self, const struct frame_view *view,
                         const Railgun__Consume *consume)
{
    if (frame_check_new_channel(self, view) != 0) {
        return FRAME_ANSWERED;
    }
    if (span_of_field(consume->consumer).size > CONSUMER_NAME_SIZE_MAX) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "consumer name: too long");
    }
    if (consume->spec != NULL && consume->spec->push != NULL) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "spec.push: only Ensure makes a push");
    }
    if (consume->transactional && memory_group_is_wanted(consume)) {
        return frame_refuse(self, view, ERR_BAD_REQUEST,
                            "transactional: not with an in-memory group");
    }
    if (self->channel_count >= self->frontd->settings->channels_max) {
        return frame_refuse(
            self, view, ERR_CHANNEL,
            "the connection has as many consumers as it may (channels_max): close one first");
    }
    if (conn_state(self->conn) == CONN_DRAINING) {
        return frame_refuse(self, view, ERR_GOING_AWAY, "no new consumers");
    }
    struct span group = span_of_field(consume->group); /* if it is empty, logd chooses a name */
    return group.size != 0 ? frame_check_name(self, view, "group", group) : 0;
}

/* Append an Error if a consumer that joins gives other settings than its group has. A gateway
 * chooses with `strict`. What an operator has locked is no reason, as in an Ensure. */
static bool consume_differs(const struct session *self, const struct consume_view *consume,
                            const struct catalog_group *group, struct buf *error)
{
    LOCAL_BUF(diffs);
    LOCAL_BUF(detail);
    if (group == NULL || consume->has_comeback || (self->has_marked_corrs && !consume->strict) ||
        attach_differs(&diffs, ERROR__DIFF, consume->spec, group->spec) == 0) {
        return false;
    }
    VIEW_EACH (diff, diff, error_view(buf_span(&diffs)).diff) {
        struct view_list locked = catalog_group_view(group->message).locked;
        bool is_locked = false;
        for (struct span path; !consume->strict && view_next_bytes(&locked, &path);) {
            is_locked = is_locked || span_equal(path, diff.path);
        }
        if (!is_locked) {
            buf_printf(&detail, "%s is '%s', not '%s'; ", STR_ESCAPE(64, diff.path),
                       STR_ESCAPE(80, diff.current), STR_ESCAPE(80, diff.wanted));
        }
    }
    if (detail.size == 0) {
        return false;
    }
    answer_error_body(error, ERR_DIFFERS,
                      STR_FORMAT(2048,
                                 "the group's %sa consumer changes no settings: leave them out, or "
                                 "change the group first",
                                 buf_text(&detail)));
    buf_append(error, buf_span(&diffs));
    return true;
}

static const struct catalog_stream *first_partition(const struct session *self,
                                                    const struct catalog_stream *stream)
{
    const struct list_topics topics = {self, self->frontd->catalog, .namespace_ = self->namespace_};
    return list_topics_find(&topics, stream).first;
}

/* The group of this name in partition 0 of the stream's Kafka topic, or NULL. */
static const struct catalog_group *find_model(const struct session *self,
                                              const struct catalog_stream *stream, struct span name)
{
    const struct catalog_group *model =
        catalog_find_group(self->frontd->catalog, first_partition(self, stream), name);
    return model != NULL && auth_may(self, &(struct rules_wish){ACCESS_CONSUME, RULES_STREAM,
                                                                model->stream, name})
               ? model
               : NULL;
}

/* A group that began before the partition was added is behind all records of the partition. */
static bool would_skip_new_partition(const struct consume_view *consume,
                                     const struct catalog_stream *stream,
                                     const struct catalog_group *model)
{
    uint32_t at =
        start_view(consume->has_start ? consume->start : group_spec_view(consume->spec).start).at;
    return model != NULL && model->created_us < stream->created_us &&
           (at == RAILGUN__START__AT__AT_LATEST || at == RAILGUN__START__AT__AT_LAST_N);
}

/* `spec` is what the consumer asks for. If a native `model` agrees, take its settings, except the
 * start. */
static void take_settings(struct buf *spec, const struct catalog_group *model)
{
    LOCAL_BUF(differences);
    LOCAL_BUF(settings);
    if (model == NULL || group_spec_view(model->spec).push.size != 0 ||
        gateway_state_of(GATEWAY_GROUP, model->spec).settings.size != 0 ||
        attach_differs(&differences, ERROR__DIFF, buf_span(spec), model->spec) != 0) {
        return;
    }
    pb_append_without(&settings, model->spec, GROUP_SPEC__START);
    struct span start = group_spec_view(buf_span(spec)).start;
    if (start.size != 0) {
        pb_append_bytes(&settings, GROUP_SPEC__START, start);
    }
    buf_reset(spec);
    pb_append_without(spec, buf_span(&settings), GROUP_SPEC__COPIED);
}

static void consume_resume(struct request *request)
{
    struct channel *channel = channels_find(request->frontd->channels, request->consumer);
    if (channel == NULL || channel->sm.state != CHANNEL_ENSURING) {
        return;
    }
    if (catalog_revision(request->frontd->catalog) < request->number) {
        attach_refuse(channel, ERR_NO_QUORUM, "the new group has not reached this node yet");
        return;
    }
    /* Another consumer may have created the group at the same time. */
    struct session *session = channel->session;
    const struct catalog_stream *stream = session_stream(session, channel->consume.stream);
    const struct catalog_group *group =
        channel->created
            ? NULL
            : catalog_find_group(request->frontd->catalog, stream, channel->consume.group);
    LOCAL_BUF(refusal);
    if (consume_differs(session, &channel->consume, group, &refusal)) {
        session_send_error_body(session, channel->number, channel->corr, buf_span(&refusal));
        channel_remove(channel);
    } else {
        channel_attach(channel);
    }
}

/* raftd has created the group, or it existed. */
static void consume_ensured(struct request *request, enum bus_outcome outcome,
                            const struct bus_message *reply)
{
    struct frontd *frontd = request->frontd;
    struct channel *channel = channels_find(frontd->channels, request->consumer);
    (void) ensure_group_done(request, outcome, reply); /* errors are told apart below */
    if (channel == NULL) {
        return;
    }
    if (outcome != BUS_OK) {
        attach_refuse(channel, ERR_NO_QUORUM, "raftd has not created the group");
        return;
    }
    if (reply->status != 0 && reply->meta.size != 0) {
        session_send(channel->session, channel->number, channel->corr, RAILGUN__FRAME__BODY_ERROR,
                     reply->meta);
        channel_remove(channel);
        return;
    }
    if (reply->status != 0) {
        attach_refuse(channel, reply->status, NULL);
        return;
    }
    struct ensure_ok_view ok = ensure_ok_view(reply->meta);
    channel->created = ok.result == RAILGUN__ENSURE_OK__RESULT__CREATED;
    request->resume = consume_resume;
    to_raftd_when(frontd->raftd, request, ok.revision);
}

/* Check the GroupSpec with which a consumer may create its group. Returns 0 or FRAME_ANSWERED. */
static int check_spec(struct session *self, const struct frame_view *view,
                      const Railgun__Consume *consume)
{
    const Railgun__GroupSpec *spec = consume->spec;
    if (spec == NULL) {
        return 0;
    }
    if (spec_rights_check_dlq(self, view, consume->stream, consume->group, spec) != 0 ||
        spec_rights_check_delivery(self, view, consume->stream, consume->group, spec) != 0) {
        return FRAME_ANSWERED;
    }
    if (spec->queue || (spec->dlq != NULL && (span_of_field(spec->dlq->note).size != 0 ||
                                              spec->dlq->ready_below != 0))) {
        return frame_refuse(self, view, ERR_BAD_REQUEST,
                            "spec: only Ensure makes the group of a queue");
    }
    return 0;
}

int handle_consume(struct session *self, const struct frame_view *view, const Railgun__Frame *frame)
{
    Railgun__Consume *consume = frame->consume;
    struct frontd *frontd = self->frontd;
    const struct catalog_stream *stream = NULL;
    if (check_consume(self, view, consume) != 0 || check_spec(self, view, consume) != 0) {
        return FRAME_ANSWERED;
    }
    if (consume->rewinds && !catalog_has_level(frontd->catalog, CLUSTER_LEVEL_SEVEN)) {
        return frame_refuse(self, view, ERR_UNSUPPORTED, "a saved position " NEEDS_UPGRADE);
    }
    int result = session_find_stream(self, view, span_of_field(consume->stream),
                                     span_make(consume->stream_id.data, consume->stream_id.len),
                                     ERR_NOT_FOUND, &stream);
    if (result == 0) {
        result = to_logd_admit(self, view, stream, SHARE_QUESTIONS, ERR_NO_QUORUM);
    }
    if (result == 0 && !to_raftd_has_room(frontd->raftd)) {
        result = ERR_AGAIN;
    }
    if (result != 0) {
        return result;
    }
    const struct catalog_group *group =
        catalog_find_group(frontd->catalog, stream, span_of_field(consume->group));
    if (group == NULL &&
        !pushes_allow_member(self, stream, NULL, span_of_field(consume->consumer))) {
        return frame_refuse(self, view, ERR_NOT_FOUND, "no such push");
    }
    if (group != NULL && readers_exclude(self, group->spec)) {
        return frame_refuse(self, view, ERR_DENIED,
                            "a NATS client reads through this group: choose another name");
    }
    LOCAL_BUF(refusal);
    const struct consume_view asked = consume_view(view->body);
    if (consume_differs(self, &asked, group, &refusal)) {
        session_send_error_body(self, view->channel, view->corr, buf_span(&refusal));
        return FRAME_ANSWERED;
    }
    const struct catalog_group *model = find_model(self, stream, span_of_field(consume->group));
    LOCAL_BUF(body);
    buf_append(&body, view->body);
    if (would_skip_new_partition(&asked, stream, model)) { /* the last start counts */
        VIEW_WRITE(&body, consume, WITH_MESSAGE(start, start, .at = RAILGUN__START__AT__AT_FIRST));
    }
    struct channel *channel = channel_open(self, view->channel, view->corr, buf_span(&body));
    if (consume->credit != NULL) {
        const Railgun__Credit *credit = consume->credit;
        credit_grant(&channel->credit, credit->messages,
                     credit_bytes_granted(credit->messages, credit->has_bytes, credit->bytes));
    }
    channel->is_ephemeral = group == NULL && memory_group_is_wanted(consume);
    if (group != NULL && model != NULL && model->created_us < stream->created_us) {
        topic_pause_then_attach(channel, first_partition(self, stream));
    } else if (group != NULL || channel->is_ephemeral) {
        channel_attach(channel);
    } else {
        LOCAL_BUF(spec);
        if (consume->spec != NULL) {
            scan_pack(&spec, &consume->spec->base);
        }
        take_settings(&spec, model);
        struct request *request = frontd_request_new(frontd, consume_ensured);
        request->consumer = channel->consumer;
        ensure_group(self, request, stream->name, span_of_field(consume->group), buf_span(&spec));
    }
    return 0;
}
