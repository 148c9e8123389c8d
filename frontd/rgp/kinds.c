/* kinds: see the header. A frame without a row is refused as unknown. */
#include "frontd/rgp/kinds.h"

#include "common/base/err.h"
#include "common/wire/filter_hint.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/copier_id.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/scan.h"
#include "common/wire/series.h"

#include "frontd/rgp/admin.h"
#include "frontd/rgp/timers.h"

#define BUS(name) RAILGUN__BUS_TYPE__BUS_##name

/* --- checks of frames that are only passed on to logd --- */

static int check_purge(struct session *self, const struct frame_view *view,
                       const Railgun__Frame *frame)
{
    const Railgun__Purge *purge = frame->purge;
    if (purge->has_before && purge->has_keep) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "before, or keep, not both");
    }
    if (purge->has_before && purge->before == 0) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "before: offsets begin with 1");
    }
    return 0;
}

static int check_remove(struct session *self, const struct frame_view *view,
                        const Railgun__Frame *frame)
{
    LOCAL_BUF(problem);
    if (filter_hint("filter", span_of_field(frame->remove->filter), &problem)) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, buf_text(&problem));
    }
    return 0;
}

/* Refuse a copier without `takes_jobs`: its copy would silently lack timers, priorities and rates.
 * Only copiers send `known`, and their requests for message IDs never have `takes_jobs`. */
static int check_read_state(struct session *self, const struct frame_view *view,
                            const Railgun__Frame *frame)
{
    const Railgun__ReadState *ask = frame->read_state;
    bool is_copier = ask->known != NULL || strcmp(self->client, "railgun-copier") == 0;
    if (is_copier && !ask->takes_jobs && ask->ids == NULL) {
        return frame_refuse(
            self, view, ERR_UNSUPPORTED,
            "the mirror's site is too old for this source: upgrade it to 0.5.0 or later");
    }
    return 0;
}

/* Bind a copier's ID to the session's user. */
static int wrap_read_state(struct session *self, const struct frame_view *view,
                           const Railgun__Frame *frame, const struct catalog_stream *stream,
                           struct buf *meta)
{
    (void) view;
    Railgun__ReadState ask = *frame->read_state;
    Railgun__Copier copier;
    if (ask.copier != NULL && ask.copier->end != SERIES_QUESTION) {
        uint64_t id = copier_id_for(span_or_empty(self->who.user), ask.copier->id);
        copier = (Railgun__Copier){MESSAGE(copier), WITH(id, id), WITH(end, ask.copier->end),
                                   WITH(erased, ask.copier->erased)};
        ask.copier = &copier;
    }
    scan_pack(meta, &ask.base);
    pb_append_bytes(meta, READ_STATE__STREAM_ID, uuid_span(&stream->id));
    return 0;
}

/* --- the audit log leaves out requests that only ask --- */

static bool dead_letters_is_logged(struct span body)
{
    return dead_letters_view(body).op != RAILGUN__DEAD_LETTERS__OP__LIST;
}

static bool dedup_is_logged(struct span body)
{
    return dedup_view(body).forget;
}

static bool ensure_is_logged(struct span body)
{
    return ensure_view(body).mode != RAILGUN__ENSURE__MODE__MODE_CHECK;
}

static bool group_control_is_logged(struct span body)
{
    struct group_control_view control = group_control_view(body);
    return control.op != RAILGUN__GROUP_CONTROL__OP__REPORT ||
           push_report_view(control.report).pause;
}

static bool lock_is_logged(struct span body)
{
    return lock_view(body).paths.count != 0;
}

static bool erasures_is_logged(struct span body)
{
    (void) body;
    return false;
}

static bool restore_is_logged(struct span body)
{
    (void) body;
    return false; /* its records lie between two Ensures, which are logged */
}

static bool copy_is_logged(struct span body)
{
    return copy_view(body).has_skip;
}

/* --- the table --- */

static const struct frame_kind kinds[] = {
    [BODY(HELLO)] = {ACCESS_FREE, ABOUT_NOTHING, .in_place = handle_hello},
    [BODY(AUTH)] = {ACCESS_FREE, ABOUT_NOTHING, .handle = handle_auth},
    [BODY(PING)] = {ACCESS_FREE, ABOUT_NOTHING, .in_place = handle_ping},
    [BODY(PONG)] = {ACCESS_FREE, ABOUT_NOTHING, .in_place = handle_pong},
    [BODY(PUBLISH)] = {ACCESS_PUB, ABOUT_STREAM, .in_place = handle_publish},
    [BODY(TIMERS)] = {ACCESS_PUB, ABOUT_STREAM, .in_place = handle_timers},
    [BODY(ES_PUBLISH)] = {ACCESS_PUB, ABOUT_TOPICS, .in_place = handle_es_publish},
    [BODY(REQUEST)] = {ACCESS_PUB, ABOUT_TOPICS, .in_place = handle_request},
    [BODY(READ)] = {ACCESS_SUB, ABOUT_STREAM, .in_place = handle_read},
    [BODY(READ_STATE)] = {ACCESS_SUB, ABOUT_STREAM,
                          .logd = {BUS(LOG_READ_STATE), BODY(READ_STATE_OK),
                                   .check = check_read_state, .wrap = wrap_read_state}},
    [BODY(WATCH)] = {ACCESS_SUB, ABOUT_STREAM_GROUP, .handle = handle_watch},
    [BODY(ES_SUBSCRIBE)] = {ACCESS_SUB, ABOUT_TOPICS, .in_place = handle_es_subscribe},
    [BODY(CONSUME)] = {ACCESS_CONSUME, ABOUT_STREAM_GROUP, .handle = handle_consume,
                       .writes = true},
    [BODY(SETTLE)] = {ACCESS_CONSUME, ABOUT_STREAM_GROUP, .in_place = handle_settle},
    [BODY(PENDING)] = {ACCESS_CONSUME, ABOUT_STREAM_GROUP,
                       .logd = {BUS(LOG_PENDING), BODY(PENDING_OK), .wrap = wrap_pending}},
    [BODY(ENSURE)] = {ACCESS_ENSURE, ABOUT_KIND, .handle = handle_ensure,
                      .is_logged = ensure_is_logged, .has_scope = true},
    [BODY(DELETE)] = {ACCESS_MANAGE, ABOUT_KIND, .handle = handle_delete, .has_scope = true},
    [BODY(UNDELETE)] = {ACCESS_MANAGE, ABOUT_STREAM, .handle = handle_undelete, .has_scope = true},
    [BODY(LOCK)] = {ACCESS_MANAGE, ABOUT_KIND,
                    .raftd = {BUS(CATALOG_LOCK), .answer = BODY(LOCK_OK)},
                    .is_logged = lock_is_logged, .has_scope = true},
    [BODY(GROUP_CONTROL)] = {ACCESS_MANAGE, ABOUT_STREAM_GROUP,
                             .logd = {BUS(LOG_GROUP_CONTROL), BODY(GROUP_CONTROL_OK),
                                      .wrap = wrap_group_control},
                             .is_logged = group_control_is_logged, .has_scope = true},
    [BODY(DEAD_LETTERS)] = {ACCESS_MANAGE, ABOUT_STREAM_GROUP,
                            .logd = {BUS(LOG_DEAD_LETTERS), BODY(DEAD_LETTERS_OK),
                                     .wrap = wrap_dead_letters},
                            .is_logged = dead_letters_is_logged},
    [BODY(PURGE)] = {ACCESS_MANAGE, ABOUT_STREAM,
                     .logd = {BUS(LOG_PURGE), BODY(PURGE_OK), .check = check_purge},
                     .has_scope = true},
    [BODY(REMOVE)] = {ACCESS_MANAGE, ABOUT_STREAM,
                      .logd = {BUS(LOG_REMOVE), BODY(REMOVE_OK), .check = check_remove}},
    [BODY(ERASE)] = {ACCESS_MANAGE, ABOUT_STREAM, .handle = handle_erase},
    [BODY(ERASURES)] = {ACCESS_MANAGE, ABOUT_STREAM, .handle = handle_erasures,
                        .is_logged = erasures_is_logged},
    [BODY(TRANSACT)] = {ACCESS_MANAGE, ABOUT_STREAM, .handle = handle_transact},
    [BODY(RESTORE)] = {ACCESS_MANAGE, ABOUT_STREAM, .in_place = handle_restore,
                       .is_logged = restore_is_logged},
    [BODY(COPY)] = {ACCESS_OPERATE, ABOUT_STREAM, .in_place = handle_copy,
                    .is_logged = copy_is_logged},
    [BODY(DEDUP)] = {ACCESS_MANAGE, ABOUT_STREAM,
                     .logd = {BUS(LOG_DEDUP), .answer = BODY(DEDUP_OK)},
                     .is_logged = dedup_is_logged},
    [BODY(VERIFY)] = {ACCESS_OPERATE, ABOUT_NOTHING, .handle = handle_verify},
    [BODY(CLUSTER)] = {ACCESS_OPERATE, ABOUT_NOTHING, .handle = handle_cluster},
    /* no check: these are about channels and requests that the client was allowed to open */
    [BODY(CREDIT)] = {ACCESS_FREE, ABOUT_NOTHING, .in_place = handle_credit},
    [BODY(PULL)] = {ACCESS_FREE, ABOUT_NOTHING, .in_place = handle_pull},
    [BODY(ACK)] = {ACCESS_FREE, ABOUT_NOTHING, .in_place = handle_ack},
    [BODY(EXTEND)] = {ACCESS_FREE, ABOUT_NOTHING, .in_place = handle_extend},
    [BODY(CANCEL)] = {ACCESS_FREE, ABOUT_NOTHING, .handle = handle_cancel},
    [BODY(ES_RETURN)] = {ACCESS_FREE, ABOUT_NOTHING, .in_place = handle_es_return},
    [BODY(REQUEST_CANCEL)] = {ACCESS_FREE, ABOUT_NOTHING, .in_place = handle_request_cancel},
    /* the handler decides whether these need a verb */
    [BODY(REPLY)] = {ACCESS_FREE, ABOUT_NOTHING, .in_place = handle_reply, .has_quota = true},
    [BODY(TXN)] = {ACCESS_FREE, ABOUT_NOTHING, .in_place = handle_txn, .has_quota = true,
                   .writes = true},
    [BODY(ENSURE_ALL)] = {ACCESS_FREE, ABOUT_NOTHING, .in_place = handle_ensure_all},
    [BODY(DESCRIBE)] = {ACCESS_FREE, ABOUT_NOTHING, .handle = handle_describe, .has_scope = true},
    [BODY(PREVIEW)] = {ACCESS_FREE, ABOUT_NOTHING, .handle = handle_preview},
    [BODY(TRACE)] = {ACCESS_FREE, ABOUT_NOTHING, .handle = handle_trace},
    [BODY(LIST)] = {ACCESS_FREE, ABOUT_NOTHING, .handle = handle_list},
    [BODY(ACCESS)] = {ACCESS_FREE, ABOUT_NOTHING, .handle = handle_access},
};

const struct frame_kind *frame_kind(uint32_t field)
{
    const struct frame_kind *kind = &kinds[field < sizeof(kinds) / sizeof(kinds[0]) ? field : 0];
    bool has_row = kind->in_place != NULL || kind->handle != NULL || kind->logd.type != 0 ||
                   kind->raftd.type != 0;
    return has_row ? kind : NULL;
}

const struct frame_kind *frame_kind_of(const struct frame_view *view)
{
    static const struct frame_kind set_floor = {ACCESS_CONSUME, ABOUT_STREAM_GROUP,
                                                .handle = handle_set_floor, .writes = true,
                                                .has_scope = true};
    static const struct frame_kind open = {ACCESS_PUB, ABOUT_STREAM, .handle = handle_transact};
    static const struct frame_kind list = {
        ACCESS_SUB, ABOUT_STREAM, .logd = {BUS(LOG_TRANSACT), .answer = BODY(TRANSACT_OK)}};
    static const struct frame_kind show_timers = {ACCESS_SUB, ABOUT_STREAM,
                                                  .in_place = handle_timers};
    static const struct frame_kind all_erasures = {ACCESS_OPERATE, ABOUT_NOTHING,
                                                   .handle = handle_erasures};
    if (view->field == BODY(ERASURES) && erasures_view(view->body).stream.size == 0) {
        return &all_erasures;
    }
    if (view->field == BODY(TIMERS) && timers_only_asks(timers_view(view->body).op)) {
        return &show_timers;
    }
    uint32_t op = view->field == BODY(TRANSACT) ? transact_view(view->body).op : 0;
    if (op == RAILGUN__TRANSACT__OP__OPEN || op == RAILGUN__TRANSACT__OP__LIST) {
        return op == RAILGUN__TRANSACT__OP__OPEN ? &open : &list;
    }
    bool sets_floor = view->field == BODY(GROUP_CONTROL) &&
                      group_control_view(view->body).op == RAILGUN__GROUP_CONTROL__OP__SET_FLOOR;
    return sets_floor ? &set_floor : frame_kind(view->field);
}
