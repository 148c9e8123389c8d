/* txn: transactions. Checks each target as for a publish, and passes the frame on to the logd that
 * leads the source. That one checks the records. Also handles Transact. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/gateways/jet_seal.h"
#include "common/wire/batch.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"
#include "common/wire/txn.h"

#include "frontd/base/upstream.h"
#include "frontd/session/auth.h"
#include "frontd/stream/channel.h"
#include "frontd/stream/to_logd.h"

/* The functions below return a frame result (session.h). */

/* Append the LogTarget. */
static int check_target(struct session *self, const struct frame_view *view,
                        const struct output_view *output, struct buf *meta)
{
    const struct catalog_stream *stream = NULL;
    struct rules_wish wish = {.verb = ACCESS_PUB, .kind = RULES_STREAM, .name = output->stream};
    if (frame_check_name(self, view, "stream", output->stream) != 0 ||
        auth_require(self, view, &wish) != 0) {
        return FRAME_ANSWERED;
    }
    int result = session_find_stream(self, view, output->stream, output->stream_id,
                                     ERR_ENSURE_FIRST, &stream);
    if (result == 0) {
        result = publish_admit_records(self, view, stream, output->batch, false);
    }
    if (result != 0) {
        return result;
    }
    struct stream_spec_view spec = stream_spec_view(stream->spec);
    if (spec.fence.size != 0) {
        return frame_refuse(self, view, ERR_FENCED, "a stream with a fence takes no outputs");
    }
    if (jet_is_sealed(stream->spec)) {
        return frame_refuse(self, view, ERR_DENIED, JET_STREAM_IS_SEALED);
    }
    if (spec.restoring) {
        return frame_refuse(self, view, ERR_READ_ONLY, "the stream is being restored");
    }
    if (spec.frozen == RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES || spec.copy_of.size != 0) {
        return frame_refuse(self, view, ERR_READ_ONLY, "the stream is frozen, or a mirror's copy");
    }
    if (output->has_key_offset && spec.timers_of.size != 0) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "a timer cannot have a condition");
    }
    if (output->has_key_offset && !catalog_has_level(self->frontd->catalog, CLUSTER_LEVEL_SEVEN)) {
        return frame_refuse(self, view, ERR_UNSUPPORTED, "an append in a commit " NEEDS_UPGRADE);
    }
    struct span rest = output->batch;
    for (struct batch_record record; !spec.table && batch_next(&rest, &record) == 1;) {
        if (record.replaces || record.has_ttl_ms) {
            return frame_refuse(self, view, ERR_BAD_REQUEST,
                                "replaces and ttl_ms need a stream with the setting `table`");
        }
    }
    /* not stream->id, which changes with a repair */
    struct span id = catalog_stream_view(stream->message).stream_id;
    VIEW_WRITE(meta, log_txn,
               WITH_MESSAGE(targets, log_target, WITH(log_group, stream->log_group),
                            WITH(stream_id, id), WITH(record_max_bytes, spec.record_max_bytes),
                            WITH(dedup, dedup_spec_view(spec.dedup).mode),
                            .is_timers = spec.timers_of.size != 0));
    return 0;
}

static int find_channel(struct session *self, const struct frame_view *view,
                        struct channel **ret_channel)
{
    struct channel *channel = session_find_consumer(self, view->channel);
    if (channel == NULL) {
        return frame_refuse(self, view, ERR_CHANNEL, "no open consumer on this channel");
    }
    if (channel->logd == NULL) {
        return frame_refuse(self, view, ERR_STALE_DELIVERY,
                            "the stream's leader was lost: what was delivered before comes again");
    }
    *ret_channel = channel;
    return upstream_has_room(channel->logd) ? 0 : ERR_AGAIN;
}

/* Find the stream of leased messages, and append their group. */
static int find_source(struct session *self, const struct frame_view *view, const struct txn *txn,
                       struct buf *meta, const struct catalog_stream **ret_stream)
{
    struct rules_wish wish = {ACCESS_CONSUME, RULES_STREAM, txn->stream, txn->group};
    const struct catalog_group *group = NULL;
    if (auth_require(self, view, &wish) != 0) {
        return FRAME_ANSWERED;
    }
    int result =
        session_find_stream(self, view, txn->stream, (struct span){0}, ERR_NOT_FOUND, ret_stream);
    result = result == 0 ? session_find_group(self, view, *ret_stream, txn->group, &group) : result;
    if (result == 0) {
        pb_append_varint(meta, LOG_TXN__GROUP_ID, group->group_id);
        result = to_logd_admit(self, view, *ret_stream, SHARE_QUESTIONS, ERR_NO_QUORUM);
    }
    return result;
}

/* A transaction that can be repeated leaves its inputs in the ledger until it ends, so that the
 * consumer still has them at the next leader. */
static bool holds_inputs(const struct frontd *frontd)
{
    return catalog_has_level(frontd->catalog, CLUSTER_LEVEL_SEVEN);
}

/* `keep` has the Txn with only its inputs, if the ledger still holds them. */
static void commit_done(struct request *request, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    session_pass_answer(request, outcome, reply);
    struct channel *channel = channels_find(request->frontd->channels, request->consumer);
    if (channel == NULL || request->keep.size == 0) {
        return;
    }
    ledger_commit(&channel->comeback.ledger, txn_view(buf_span(&request->keep)).ranges);
    if (outcome != BUS_OK && channel->comeback.is_keeping) {
        comeback_give_up(channel); /* its claim names the inputs, which must come again */
    }
}

static void commit_send(struct channel *channel, struct request *request, const struct txn *txn,
                        struct bus_outgoing *out)
{
    if (holds_inputs(request->frontd)) {
        VIEW_WRITE(&request->keep, txn, .ranges = txn->ranges);
    } else {
        ledger_commit(&channel->comeback.ledger, txn->ranges);
    }
    out->type = RAILGUN__BUS_TYPE__BUS_LOG_TXN;
    out->subject = request->consumer = channel->consumer;
    request->done = commit_done;
    channel->txns = channel->txns != NULL ? channel->txns : line_new(channel->logd);
    line_ask(channel->txns, request, out, 0);
}

static int txn_pass(struct session *self, const struct frame_view *view, struct payload *owner,
                    const struct txn *txn, struct buf *meta)
{
    struct frontd *frontd = self->frontd;
    const struct catalog_stream *source = NULL;
    struct channel *channel = NULL;
    struct request *request = NULL;
    int result = view->channel != 0 ? find_channel(self, view, &channel)
                                    : find_source(self, view, txn, meta, &source);
    struct view_list outputs = txn->outputs;
    struct output_view output;
    for (uint32_t i = 0; result == 0 && view_next_message(&outputs, &output_view_type, &output);
         i++) {
        self->output_at_fault = i + 1;
        result = check_target(self, view, &output, meta);
        self->output_at_fault = 0;
    }
    result = result == 0 ? session_query(self, view, session_pass_answer, &request) : result;
    if (result != 0) {
        return result;
    }
    to_logd_flush(self); /* the outputs come after the client's earlier publishes */
    request->answer = RAILGUN__FRAME__BODY_TXN_OK;
    request->publish_bytes = view->body.size;
    self->publish_bytes += request->publish_bytes;
    pb_append_varint(meta, LOG_TXN__REVISION, catalog_revision(frontd->catalog));
    struct bus_outgoing out = {.meta = buf_span(meta), .body = {owner, view->body}};
    loop_expect_pause(frontd->loop);
    if (channel == NULL) {
        out.type = RAILGUN__BUS_TYPE__BUS_LOG_TXN_LEASED;
        to_logd_send(frontd->logd, request, source, &out, 0);
    } else {
        commit_send(channel, request, txn, &out);
    }
    return 0;
}

int handle_txn(struct session *self, const struct frame_view *view, struct payload *owner)
{
    const struct settings *settings = self->frontd->settings;
    const char *problem = NULL;
    LOCAL_BUF(meta);
    struct txn txn;
    struct channel *channel = session_find_consumer(self, view->channel);
    int result = txn_read(view->body, &txn, &problem);
    if (result == ERR_PROTOCOL) {
        return result;
    }
    if (self->publish_bytes > settings->publish_window_bytes) {
        if (channel != NULL && channel->deferred.is_handling) {
            return ERR_AGAIN; /* later frames have overtaken it */
        }
        conn_fail(self->conn, ERR_CREDIT_VIOLATION, "publish window");
        return 0;
    }
    if (result != 0) {
        return frame_refuse(self, view, result, problem);
    }
    if (txn.batch_bytes > settings->batch_bytes_max) {
        return frame_refuse(self, view, ERR_TOO_LARGE, "the outputs are larger than one batch");
    }
    if (deferred_is_needed(channel)) {
        return deferred_add(channel, view, handle_txn);
    }
    return txn_pass(self, view, owner, &txn, &meta);
}

/* Transact. Only Kafka's gateway and operators may open or end a transaction: one that no
 * coordinator knows would hold readers back for ever. */
int transact_admit(struct session *self, const struct frame_view *view)
{
    return self->outlet->is_coordinator ? 0 : auth_require_verb(self, view, ACCESS_OPERATE);
}

int handle_transact(struct session *self, const struct frame_view *view,
                    const Railgun__Frame *frame)
{
    static const struct pass pass = {RAILGUN__BUS_TYPE__BUS_LOG_TRANSACT,
                                     .answer = RAILGUN__FRAME__BODY_TRANSACT_OK};
    int result = transact_admit(self, view);
    if (result == 0 && frame->transact->stream == NULL && (self->who.verbs & ACCESS_OPERATE) != 0) {
        /* The table of transactions has only the IDs of streams. */
        const struct catalog_stream *stream =
            catalog_find_stream_id(self->frontd->catalog, transact_view(view->body).stream_id);
        return stream != NULL ? pass_to_leader(self, view, &pass, stream, view->body)
                              : frame_refuse(self, view, ERR_NOT_FOUND, NULL);
    }
    return result != 0 ? result : pass_to_logd(self, view, &pass, frame, &frame->transact->base);
}
