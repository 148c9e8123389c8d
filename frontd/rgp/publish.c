/* publish: the hot path of publishes to streams. The batch goes on to logd as the bytes that were
 * read from the socket. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/base/key_filter.h"
#include "common/wire/batch.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/hot.h"
#include "common/gateways/kafka_txn.h"
#include "common/wire/packed_summary.h"

#include "frontd/rgp/timers.h"
#include "frontd/session/auth.h"
#include "frontd/session/named_rules.h"
#include "frontd/stream/stored.h"
#include "frontd/stream/to_logd.h"
#include "frontd/catalog/peers.h"

enum { EXPECT_BYTES_MAX = 12 << 10, LAST_ID_BYTES_MAX = 256, FENCE_BYTES_MAX = 128 };

static void publish_done(struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    struct session *session = request->session;
    session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_PUBLISH_OK, true);
    if (session != NULL && outcome == BUS_OK && reply->status == ERR_PROTOCOL) {
        /* the batch was malformed: close, as for any malformed frame */
        conn_finish(session->conn);
    }
}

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
        return "batch";
    }
    return NULL;
}

/* An earlier release would ignore `after`, and lose event_ms and is_null when it copies records. */
static int publish_need_level(struct session *self, const struct frame_view *view,
                              const struct publish_view *publish)
{
    if (catalog_mode(self->frontd->catalog)->level >= CLUSTER_LEVEL_GROUPS) {
        return 0;
    }
    struct span rest = publish->batch;
    struct batch_record record = {0};
    bool is_new = publish->has_after;
    while (!is_new && batch_next(&rest, &record) == 1) {
        is_new = record.has_event_ms || record.is_null;
    }
    return is_new ? session_need_level(self, view, "a publish with event_ms, is_null or after") : 0;
}

/* An earlier release would ignore a condition on a key, and store what only a table may have. */
static int publish_need_tables(struct session *self, const struct frame_view *view,
                               const struct publish_view *publish)
{
    if (catalog_mode(self->frontd->catalog)->level >= CLUSTER_LEVEL_FOUR) {
        return 0;
    }
    struct expect_view expect = expect_view(publish->expect);
    struct span rest = publish->batch;
    struct batch_record record;
    bool is_new = expect.what_case == EXPECT__KEY_OFFSET || expect.key_offsets.count != 0;
    while (!is_new && self->frontd->peers->node_count > 1 && batch_next(&rest, &record) == 1) {
        is_new = record.replaces || record.has_ttl_ms;
    }
    return is_new ? session_need_level_of(self, view, CLUSTER_LEVEL_FOUR,
                                          "a publish with key_offset, replaces or ttl_ms")
                  : 0;
}

/* Version 0.3.0 would ignore these conditions. */
static int publish_need_conditions(struct session *self, const struct frame_view *view,
                                   const struct publish_view *publish)
{
    if (publish->expect.size == 0 ||
        catalog_mode(self->frontd->catalog)->level >= CLUSTER_LEVEL_FIVE) {
        return 0;
    }
    struct expect_view expect = expect_view(publish->expect);
    return expect.has_filter || expect.has_and_next_offset || expect.has_and_last_id ||
                   expect.new_key
               ? session_need_level_of(
                     self, view, CLUSTER_LEVEL_FIVE,
                     "a publish with several conditions, or with wildcards in one")
               : 0;
}

/* Who may restore a stream may also add records that only other protocols could have published.
 * Returns 0 if the publish may go on. */
static int publish_admit_large(struct session *self, const struct frame_view *view,
                               const struct publish_view *publish,
                               const struct catalog_stream *stream)
{
    uint64_t most = stream_spec_view(stream->spec).record_max_bytes;
    struct rules_wish wish = {ACCESS_MANAGE, RULES_STREAM, publish->stream, {0}};
    struct span rest = publish->batch;
    struct batch_record record;
    while (batch_next(&rest, &record) == 1) {
        if (most != 0 && record.raw.size > most) {
            return session_refuse_step(self, view, ERR_TOO_LARGE,
                                       "the record is larger than the stream's record_max_bytes");
        }
        if (record.has_size) { /* logd would trust it */
            return session_refuse_step(self, view, ERR_BAD_REQUEST, "large: a record has `size`");
        }
    }
    return !session_is_marked(self, view->corr, SESSION_CORR_OWN) &&
           !auth_allows_wish(self, view, &wish);
}

/* Would the stream know the IDs of an earlier publish? A logd of version 0.5.0 compares them only
 * if the settings ask for it. */
static bool has_compared_ids(const struct frontd *frontd, const struct catalog_stream *stream)
{
    return catalog_mode(frontd->catalog)->level >= CLUSTER_LEVEL_SEVEN ||
           dedup_spec_view(stream_spec_view(stream->spec).dedup).mode !=
               RAILGUN__DEDUP_SPEC__MODE__DEDUP_AUTO;
}

int handle_publish(struct session *self, const struct frame_view *view, struct payload *owner)
{
    struct frontd *frontd = self->frontd;
    struct publish_view publish;
    const struct catalog_stream *stream = NULL;
    struct request *request = NULL;
    int error = 0;

    if (publish_view_check(view->body, &publish) != 0) {
        return ERR_PROTOCOL;
    }
    if (batch_is_packed(publish.batch) && !self->outlet->knows_packed) {
        return ERR_PROTOCOL; /* logd trusts the summary */
    }
    if (self->publish_bytes > frontd->settings->publish_window_bytes) {
        conn_fail(self->conn, ERR_CREDIT_VIOLATION, "publish window");
        return 0;
    }
    const char *problem = publish_problem(self, &publish, &error);
    if (problem != NULL) {
        return session_refuse(self, view, error, problem);
    }
    if (span_is(publish.stream, KAFKA_TXN_TABLE) && !auth_allows(self, view, ACCESS_OPERATE)) {
        return 0;
    }
    if (named_rules_is_relay(named_rules_of(self), publish.stream) &&
        !session_is_marked(self, view->corr, SESSION_CORR_OWN)) {
        return !auth_deny(self, view,
                          &(struct rules_wish){ACCESS_PUB, RULES_STREAM, publish.stream, {0}},
                          RELAY_IS_CLOSED);
    }
    int result = session_find_stream(self, view, publish.stream, publish.stream_id,
                                     ERR_ENSURE_FIRST, &stream);
    result = result == 0 ? publish_need_conditions(self, view, &publish) : result;
    result = result == 0 ? publish_need_tables(self, view, &publish) : result;
    result = result == 0 ? publish_need_level(self, view, &publish) : result;
    result =
        result == 0 && publish.large ? publish_admit_large(self, view, &publish, stream) : result;
    result = result == 0 && publish.transactional ? transact_admit(self, view) : result;
    result = result == 0 ? timers_admit(self, view, stream, publish.batch) : result;
    if (result == 0) {
        result = stored_admit(self, view, stream, publish.batch, publish.again);
    }
    if (result == 0 && publish.again && !publish.has_after && !stream->is_replicated &&
        !(publish.needs_dedup && has_compared_ids(frontd, stream))) {
        return session_refuse(self, view, ERR_TIMEOUT, "it was sent before, and may be stored");
    }
    if (result == 0) {
        result = to_logd_admit(self, view, stream, SHARE_PUBLISHES,
                               publish.again ? ERR_TIMEOUT : ERR_NO_QUORUM);
    }
    if (result == 0) {
        result = session_request(self, view, publish_done, &request);
    }
    if (result != 0) {
        return result;
    }
    request->publish_bytes = view->body.size;
    self->publish_bytes += request->publish_bytes;
    ++*frontd->counters.publishes;
    *frontd->counters.publish_bytes += batch_plain_bytes(publish.batch);
    /* Borrowed: the bus or the queue takes its own reference. */
    struct slice batch = {owner, publish.batch};
    to_logd_publish(frontd->logd, request, stream, &publish, &batch);
    return 0;
}
