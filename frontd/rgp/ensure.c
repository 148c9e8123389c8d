/* ensure: Ensure and Delete, and the Ensure for a consumer's new group. raftd makes the change; the
 * client is answered when it is in effect (effect.h). */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/scan.h"

#include "frontd/base/answer.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/rgp/effect.h"
#include "frontd/session/audit.h"
#include "frontd/session/auth.h"
#include "frontd/session/labels.h"
#include "frontd/session/mirrors.h"
#include "frontd/session/pushes.h"
#include "frontd/session/queue_rights.h"
#include "frontd/session/relay_guard.h"
#include "frontd/session/spec_rights.h"

static const struct pass ENSURE = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE,
                                   .answer = RAILGUN__FRAME__BODY_ENSURE_OK};
static const struct pass DELETE = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_DELETE,
                                   .answer = RAILGUN__FRAME__BODY_DELETE_OK};

static void note_end(const struct request *request)
{
    if (request->session != NULL) {
        request->session->ensured_ms = loop_now_ms(request->frontd->loop);
    }
}

static void ensure_done(struct request *request, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    note_end(request);
    if (outcome == BUS_OK && reply->status == 0) {
        audit_ensured(request, reply->meta);
    }
    effect_answer(request, outcome, reply);
}

static void ensure_without_loss_done(struct request *request, enum bus_outcome outcome,
                                     const struct bus_message *reply)
{
    if (outcome != BUS_OK || reply->status != ERR_DIFFERS) {
        ensure_done(request, outcome, reply);
        return;
    }
    note_end(request);
    session_fail_request(request, ERR_DENIED, ENSURE_LOSS_DENIED);
}

/* Answer an Ensure without a version. raftd counts that as 1, which is stale after any change. But
 * such a request asks for its settings, whichever version is stored. */
static void answer_without_version(struct request *request, enum bus_outcome outcome,
                                   const struct bus_message *reply, bool fails)
{
    struct ensure_ok_view ok =
        ensure_ok_view(outcome == BUS_OK && reply->status == 0 ? reply->meta : span_of(""));
    if (ok.result != RAILGUN__ENSURE_OK__RESULT__STALE_VERSION) {
        ensure_done(request, outcome, reply);
        return;
    }
    LOCAL_BUF(body);
    struct bus_message instead = *reply;
    bool differs = false;
    VIEW_EACH (diff, diff, ok.diff) {
        differs = differs || !span_is(diff.effect, "locked");
    }
    if (differs && fails) {
        answer_error_body(&body, ERR_VERSION_CONFLICT,
                          STR_FORMAT(160,
                                     "version %" PRIu64 " is stored with other settings: give a "
                                     "higher version to change them",
                                     ok.version));
        for (struct span diff; view_next_bytes(&ok.diff, &diff);) {
            pb_append_bytes(&body, ERROR__DIFF, diff);
        }
        instead.status = ERR_VERSION_CONFLICT;
        instead.meta = buf_span(&body);
    } else {
        ok.result =
            differs ? RAILGUN__ENSURE_OK__RESULT__DIFFERS : RAILGUN__ENSURE_OK__RESULT__UNCHANGED;
        instead.meta = ensure_ok_view_write(&body, &ok);
    }
    ensure_done(request, outcome, &instead);
}

static void update_without_version_done(struct request *request, enum bus_outcome outcome,
                                        const struct bus_message *reply)
{
    answer_without_version(request, outcome, reply, true);
}

static void comparison_without_version_done(struct request *request, enum bus_outcome outcome,
                                            const struct bus_message *reply)
{
    answer_without_version(request, outcome, reply, false);
}

/* Gateways and copiers give the settings that their own protocols or their sources have. */
static bool is_translator(const struct session *self)
{
    return self->has_marked_corrs || self->mirror != NULL;
}

static request_done_fn *done_of(const struct session *self, const Railgun__Ensure *ensure,
                                const struct ensure_allowed *allowed)
{
    if (ensure->has_version || is_translator(self)) {
        return allowed->hides_loss ? ensure_without_loss_done : ensure_done;
    }
    return ensure->mode == RAILGUN__ENSURE__MODE__MODE_UPDATE ||
                   ensure->mode == RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY
               ? update_without_version_done
               : comparison_without_version_done;
}

/* Check the kind and the names in an Ensure or a Delete. Returns 0 or FRAME_ANSWERED. */
static int check_names(struct session *self, const struct frame_view *view, Railgun__Kind kind,
                       const char *name, const char *group)
{
    bool is_exchange = kind == RAILGUN__KIND__KIND_EXCHANGE;
    if (kind != RAILGUN__KIND__KIND_STREAM && kind != RAILGUN__KIND__KIND_GROUP && !is_exchange) {
        return frame_refuse(self, view, ERR_BAD_REQUEST,
                            "kind: stream, group or exchange is needed");
    }
    int result =
        frame_check_name(self, view, is_exchange ? "exchange" : "stream", span_of_field(name));
    if (result != 0 || kind != RAILGUN__KIND__KIND_GROUP) {
        return result;
    }
    return frame_check_name(self, view, "group", span_of_field(group));
}

/* A queue that has not heard of a group, or that it is no queue any more, would go on removing the
 * records that its known groups have finished. */
static bool makes_queue_keep(struct session *self, const Railgun__Ensure *ensure)
{
    const struct catalog_stream *stream = ensure->mode != RAILGUN__ENSURE__MODE__MODE_CHECK
                                              ? session_stream(self, span_of(ensure->name))
                                              : NULL;
    uint32_t retention = stream != NULL ? stream_spec_view(stream->spec).retention : 0;
    return retention != 0 && (ensure->kind == RAILGUN__KIND__KIND_GROUP ||
                              (ensure->stream != NULL && ensure->stream->has_retention &&
                               ensure->stream->retention != retention));
}

/* Check the names of an Ensure, and the rights that its settings need. Returns 0 or
 * FRAME_ANSWERED. */
static int check_change(struct session *self, const struct frame_view *view,
                        const Railgun__Ensure *ensure, struct ensure_allowed *ret_allowed)
{
    if (check_names(self, view, ensure->kind, ensure->name, ensure->group) != 0) {
        return FRAME_ANSWERED;
    }
    struct rules_wish manage = {ACCESS_MANAGE, RULES_STREAM, span_of(ensure->name), {0}};
    if (ensure->kind == RAILGUN__KIND__KIND_GROUP) {
        manage.group = span_of(ensure->group);
    }
    bool may_manage = ensure->kind == RAILGUN__KIND__KIND_EXCHANGE || auth_may(self, &manage) ||
                      session_is_marked(self, view->corr, SESSION_CORR_OWN);
    if (ensure->origins != NULL && !may_manage) { /* they would lock other users out */
        return frame_refuse(self, view, ERR_DENIED,
                            "copying a stream of dead letters, or one under another name, "
                            "needs the right manage");
    }
    if ((ensure->has_origin && auth_require_verb(self, view, ACCESS_ROOT) != 0) ||
        queue_rights_check_ensure(self, view, ensure) != 0 ||
        spec_rights_check_dlq(self, view, ensure->name, ensure->group, ensure->group_spec) != 0 ||
        spec_rights_check_delivery(self, view, ensure->name, ensure->group, ensure->group_spec) !=
            0 ||
        (!may_manage && spec_rights_check_change(self, view, ensure) != 0)) {
        return FRAME_ANSWERED;
    }
    bool sets_fence = ensure->kind == RAILGUN__KIND__KIND_STREAM &&
                      ensure->mode != RAILGUN__ENSURE__MODE__MODE_CHECK && ensure->stream != NULL &&
                      ensure->stream->fence != NULL && ensure->stream->fence[0] != '\0';
    ret_allowed->guarded = sets_fence || makes_queue_keep(self, ensure)
                               ? session_stream(self, span_of(ensure->name))
                               : NULL;
    ret_allowed->hides_loss = !may_manage && ensure->allow_data_loss;
    return 0;
}

/* Refuse a new rate for a group with Kafka members, because they would escape the rate. Later Kafka
 * members cannot join such a group. Returns 0 or FRAME_ANSWERED. */
static int check_rate(struct session *self, const struct frame_view *view,
                      const Railgun__Ensure *ensure)
{
    const Railgun__GroupSpec *spec = ensure->group_spec;
    if (spec == NULL || spec->rate == 0 || spec->copied) {
        return 0;
    }
    struct span name = span_of_field(ensure->group);
    const struct catalog_stream *stream = session_stream(self, span_of_field(ensure->name));
    const struct catalog_group *group = catalog_find_group(self->frontd->catalog, stream, name);
    if (stream == NULL || (group != NULL && group_spec_view(group->spec).rate != 0) ||
        describe_kafka_members(self->frontd, stream->namespace_, stream->name, name, NULL) == 0) {
        return 0;
    }
    return frame_refuse(self, view, ERR_BAD_CONFIG,
                        "rate: not for a Kafka consumer group, whose members fetch by offset. "
                        "Use a share group");
}

int ensure_check(struct session *self, const struct frame_view *view, Railgun__Ensure *ensure,
                 struct buf *body, struct ensure_allowed *ret_allowed)
{
    if (mirrors_check_ensure(self, view, ensure) != 0 ||
        spec_rights_check_subjects(self, view, ensure->stream) != 0) {
        return FRAME_ANSWERED;
    }
    bool is_push = ensure->group_spec != NULL && ensure->group_spec->push != NULL;
    if ((is_push && pushes_check_ensure(self, view, ensure) != 0) ||
        check_change(self, view, ensure, ret_allowed) != 0 || check_rate(self, view, ensure) != 0) {
        return FRAME_ANSWERED;
    }
    ensure->allow_data_loss = ensure->allow_data_loss && !ret_allowed->hides_loss;
    ensure->has_as_stored = ensure->as_stored = ensure->as_stored || is_translator(self);
    if (is_push) { /* with the client's user as its maker */
        pushes_pack_ensure(self, ensure, body);
    } else {
        scan_pack(body, &ensure->base);
    }
    return labels_fit_ensure(self, view, body);
}

int handle_ensure(struct session *self, const struct frame_view *view, const Railgun__Frame *frame)
{
    LOCAL_SECRET(body);
    struct ensure_allowed allowed = {0};
    if (ensure_check(self, view, frame->ensure, &body, &allowed) != 0) {
        return FRAME_ANSWERED;
    }
    struct frame_view passed = *view;
    passed.body = buf_span(&body);
    int result = pass_to_raftd(self, &passed, &ENSURE, done_of(self, frame->ensure, &allowed),
                               allowed.guarded);
    if (result == 0) {
        self->ensured_ms = UINT64_MAX;
    }
    return result;
}

int handle_delete(struct session *self, const struct frame_view *view, const Railgun__Frame *frame)
{
    const Railgun__Delete *delete = frame->delete_;
    if (check_names(self, view, delete->kind, delete->name, delete->group) != 0 ||
        relay_guard_check(self, view, delete) != 0) {
        return FRAME_ANSWERED;
    }
    const struct catalog_stream *stream = delete->kind != RAILGUN__KIND__KIND_EXCHANGE
                                              ? session_stream(self, span_of(delete->name))
                                              : NULL;
    if (stream != NULL && patience_meets_newer_stream(self, view, stream->created_us)) {
        return frame_refuse(self, view, ERR_NO_QUORUM, err_text(ERR_SUPERSEDED));
    }
    bool is_guarded = delete->kind == RAILGUN__KIND__KIND_STREAM && !delete->reads_unconfirmed;
    return pass_to_raftd(self, view, &DELETE, effect_answer, is_guarded ? stream : NULL);
}

/* Other rules apply to a new name, so only a user who may read the records can give one. */
int handle_undelete(struct session *self, const struct frame_view *view,
                    const Railgun__Frame *frame)
{
    static const struct pass pass = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_UNDELETE,
                                     .answer = RAILGUN__FRAME__BODY_UNDELETE_OK};
    if (frame->undelete->new_name != NULL) {
        struct undelete_view names = undelete_view(view->body);
        const struct rules_wish reads = {ACCESS_SUB, RULES_STREAM, names.name, {0}};
        const struct rules_wish creates = {ACCESS_ENSURE, RULES_STREAM, names.new_name, {0}};
        if (auth_require(self, view, &reads) != 0 || auth_require(self, view, &creates) != 0) {
            return FRAME_ANSWERED;
        }
    }
    return pass_to_raftd(self, view, &pass, effect_answer, NULL);
}

/* In a later partition of a topic, a consumer's group gets the settings of the first partition. */
static bool has_model(const struct session *self, struct span stream, struct span group)
{
    struct span topic;
    const struct catalog_stream *first =
        kafka_partition_of(stream, &topic) != 0 ? session_stream(self, topic) : NULL;
    return catalog_find_group(self->frontd->catalog, first, group) != NULL;
}

void ensure_group(struct session *self, struct request *request, struct span stream,
                  struct span group, struct span spec)
{
    struct rules_wish about = {ACCESS_CONSUME, RULES_STREAM, stream, group};
    LOCAL_BUF(room);
    struct ensure_view ensure = {
        .kind = RAILGUN__KIND__KIND_GROUP,
        .name = stream,
        .group = group,
        .version = 1,
        .mode = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY,
        WITH(group_spec, labels_fit_new_group(spec, &room)),
        .as_stored = is_translator(self) || has_model(self, stream, group),
    };
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, catalog_ensure, .namespace_ = self->namespace_, .ensure_view = &ensure);
    audit_change(self, request, "change", &about, "a consumer's new group");
    to_raftd_ask(self->frontd->raftd, request, ENSURE.type, buf_span(&meta));
}

int ensure_group_done(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    request->error = outcome == BUS_OK        ? reply->status
                     : outcome == BUS_UNKNOWN ? ERR_TIMEOUT
                                              : ERR_NO_QUORUM;
    if (request->error == 0) {
        audit_ensured(request, reply->meta);
    }
    return request->error;
}
