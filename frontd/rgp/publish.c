/* publish: handles Publish, the hot path of records to a stream. handle_publish has three steps:
 * is the frame valid, may its records be stored, and send them to logd (stream/to_logd.h). The
 * batch goes on as the bytes that were read from the socket; logd checks each record. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/base/key_filter.h"
#include "common/wire/batch.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/hot.h"
#include "common/gateways/kafka_txn.h"
#include "common/wire/packed_summary.h"

#include "frontd/catalog/timer_tables.h"
#include "frontd/rgp/namesakes.h"
#include "frontd/session/auth.h"
#include "frontd/session/named_rules.h"
#include "frontd/stream/moves.h"
#include "frontd/stream/stored.h"
#include "frontd/stream/to_logd.h"

enum { EXPECT_BYTES_MAX = 12 << 10, LAST_ID_BYTES_MAX = 256, FENCE_BYTES_MAX = 128 };

/* --- is the frame valid? --- */

/* Return why the fields of a Publish are refused, and set *ret_error; or return NULL. */
static const char *publish_problem(const struct session *self, const struct publish_view *publish,
                                   int *ret_error)
{
    *ret_error = ERR_BAD_REQUEST;
    if (!publish->has_batch || publish->batch.size == 0) {
        return "batch is empty";
    }
    if (publish->expect.size > LAST_ID_BYTES_MAX &&
        (publish->expect.size > EXPECT_BYTES_MAX ||
         expect_view(publish->expect).what_case == EXPECT__LAST_ID)) {
        return "expect is too long";
    }
    if (publish->fence.size > FENCE_BYTES_MAX) {
        return "fence is too long";
    }
    uint64_t number = publish->number % (UINT64_C(1) << HOT_EPOCH_SHIFT);
    if (publish->has_after &&
        (publish->producer == 0 || number == 0 || number == publish->after ||
         (number | publish->after | publish->oldest) > UINT32_MAX || !publish->atomic)) {
        return "after: needs an atomic publish with a producer and another number, below 2^32";
    }
    if (publish->transaction_id.size > KEY_READ_SIZE_MAX) {
        return "transaction_id is too long";
    }
    if (publish->transactional && !publish->has_after) {
        return "transactional: needs `after`";
    }
    if (publish->batch.size > self->frontd->settings->batch_bytes_max &&
        !self->outlet->checks_limits && !publish->large) {
        *ret_error = ERR_TOO_LARGE;
        return "the batch is larger than limits.batch";
    }
    return NULL;
}

/* Read the frame into *ret_publish, and check its form and sizes. Returns a frame result. */
static int publish_read(struct session *self, const struct frame_view *view,
                        struct publish_view *ret_publish)
{
    if (publish_view_check(view->body, ret_publish) != 0) {
        return ERR_PROTOCOL;
    }
    if (batch_is_packed(ret_publish->batch) && !self->outlet->knows_packed) {
        return ERR_PROTOCOL; /* logd trusts the summary */
    }
    if (self->publish_bytes > self->frontd->settings->publish_window_bytes) {
        conn_fail(self->conn, ERR_CREDIT_VIOLATION, "publish window");
        return FRAME_ANSWERED;
    }
    int error = 0;
    const char *problem = publish_problem(self, ret_publish, &error);
    return problem != NULL ? frame_refuse(self, view, error, problem) : 0;
}

/* --- may the records be stored? --- */

/* Protect the streams that the gateways write themselves. Returns 0 or FRAME_ANSWERED. */
static int check_reserved_name(struct session *self, const struct frame_view *view,
                               struct span name)
{
    if (span_is(name, KAFKA_TXN_TABLE)) {
        return auth_require_verb(self, view, ACCESS_OPERATE);
    }
    if (named_rules_is_relay(named_rules_of(self), name) &&
        !session_is_marked(self, view->corr, SESSION_CORR_OWN)) {
        const struct rules_wish wish = {ACCESS_PUB, RULES_STREAM, name, {0}};
        return auth_refuse(self, view, &wish, RELAY_IS_CLOSED);
    }
    return 0;
}

/* Check a publish with `large`, which exceeds the usual limits. A restore needs that for records
 * from other protocols, so it takes the right `manage`. Returns 0 or FRAME_ANSWERED. */
static int check_large(struct session *self, const struct frame_view *view,
                       const struct publish_view *publish, const struct catalog_stream *stream)
{
    uint64_t most =
        moves_is_relay(self, view->corr) ? 0 : stream_spec_view(stream->spec).record_max_bytes;
    struct span rest = publish->batch;
    for (struct batch_record record; batch_next(&rest, &record) == 1;) {
        if (most != 0 && record.raw.size > most) {
            return frame_refuse(self, view, ERR_TOO_LARGE,
                                "the record is larger than the stream's record_max_bytes");
        }
        if (record.has_size) { /* logd would trust it */
            return frame_refuse(self, view, ERR_BAD_REQUEST, "large: a record has `size`");
        }
    }
    const struct rules_wish wish = {ACCESS_MANAGE, RULES_STREAM, publish->stream, {0}};
    return session_is_marked(self, view->corr, SESSION_CORR_OWN) ? 0
                                                                 : auth_require(self, view, &wish);
}

int publish_admit_records(struct session *self, const struct frame_view *view,
                          const struct catalog_stream *stream, struct span batch, bool may_be_done)
{
    /* A table of timers must not take what the stream of its runs would refuse. */
    struct span name = timer_tables_target(stream);
    const struct catalog_stream *target = name.size != 0 ? session_stream(self, name) : NULL;
    struct span rest =
        target != NULL && !stream_spec_view(target->spec).table ? batch : span_of("");
    for (struct batch_record record; rest.size != 0 && batch_next(&rest, &record) == 1;) {
        if (record.replaces || timer_view(record.timer).has_ttl_ms) {
            return frame_refuse(self, view, ERR_BAD_REQUEST,
                                "replaces and ttl_ms need a stream with the setting `table`");
        }
    }
    return stored_admit(self, view, stream, batch, may_be_done);
}

/* Would logd recognise this publish if the client's earlier attempt was stored? A replicated stream
 * and a publish with `after` go by the publish's number. Otherwise logd must compare message IDs,
 * which a logd of version 0.5.0 does only if the stream's settings ask for it. */
static bool is_safe_to_repeat(const struct frontd *frontd, const struct publish_view *publish,
                              const struct catalog_stream *stream)
{
    if (publish->has_after || stream->is_replicated) {
        return true;
    }
    return publish->needs_dedup && (catalog_has_level(frontd->catalog, CLUSTER_LEVEL_SEVEN) ||
                                    dedup_spec_view(stream_spec_view(stream->spec).dedup).mode !=
                                        RAILGUN__DEDUP_SPEC__MODE__DEDUP_AUTO);
}

/* Find the stream, and check that it may get the records. frame_admit has checked the right `pub`
 * already. Returns a frame result. */
static int publish_admit(struct session *self, const struct frame_view *view,
                         const struct publish_view *publish,
                         const struct catalog_stream **ret_stream)
{
    if (check_reserved_name(self, view, publish->stream) != 0) {
        return FRAME_ANSWERED;
    }
    int result = session_find_stream(self, view, publish->stream, publish->stream_id,
                                     ERR_ENSURE_FIRST, ret_stream);
    if (result != 0) {
        return result;
    }
    if ((publish->large && check_large(self, view, publish, *ret_stream) != 0) ||
        (publish->transactional && transact_admit(self, view) != 0)) {
        return FRAME_ANSWERED;
    }
    result = publish_admit_records(self, view, *ret_stream, publish->batch, publish->again);
    if (result != 0) {
        return result;
    }
    if (publish->again && !is_safe_to_repeat(self->frontd, publish, *ret_stream)) {
        return frame_refuse(self, view, ERR_TIMEOUT, "it was sent before, and may be stored");
    }
    return 0;
}

/* --- sending --- */

/* Give the client logd's answer: PublishOk or an Error. */
static void publish_done(struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    struct session *session = request->session;
    if (request->keep.size != 0 && outcome == BUS_OK && reply->status == 0) {
        request->answer = RAILGUN__FRAME__BODY_PUBLISH_OK;
        if (namesakes_remove(request, reply->meta, reply->meta)) {
            return;
        }
    }
    session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_PUBLISH_OK);
    if (session != NULL && outcome == BUS_OK && reply->status == ERR_PROTOCOL) {
        /* the batch was malformed: close, as for any malformed frame */
        conn_finish(session->conn);
    }
}

/* Open a request, and pass the batch to the stream's logd. Returns a frame result: ERR_AGAIN while
 * there is no room for the request. */
static int publish_send(struct session *self, const struct frame_view *view, struct payload *owner,
                        const struct publish_view *publish, const struct catalog_stream *stream)
{
    struct frontd *frontd = self->frontd;
    struct request *request = NULL;
    int result = to_logd_admit(self, view, stream, SHARE_PUBLISHES,
                               publish->again ? ERR_TIMEOUT : ERR_NO_QUORUM);
    if (result != 0) {
        return result;
    }
    result = session_request(self, view, publish_done, &request);
    if (result != 0) {
        return result;
    }
    request->publish_bytes = view->body.size;
    self->publish_bytes += request->publish_bytes;
    ++*frontd->counters.publishes;
    *frontd->counters.publish_bytes += batch_plain_bytes(publish->batch);
    namesakes_note(request, stream, publish->batch);
    /* Borrowed: the bus or the queue takes its own reference. */
    struct slice batch = {owner, publish->batch};
    to_logd_publish(frontd->logd, request, stream, publish, &batch);
    return 0;
}

int handle_publish(struct session *self, const struct frame_view *view, struct payload *owner)
{
    struct publish_view publish;
    const struct catalog_stream *stream = NULL;
    int result = publish_read(self, view, &publish);
    if (result != 0) {
        return result;
    }
    result = publish_admit(self, view, &publish, &stream);
    if (result != 0) {
        return result;
    }
    return publish_send(self, view, owner, &publish, stream);
}
