/* streams: the requests that create, update and delete a stream. */
#include "frontd/nats/jetstream/private.h"

#include "common/base/causes.h"
#include "common/base/name.h"

struct change {
    struct span spec; /* the StreamSpec that the client wants */
    bool did_create;  /* for the answer */
};

static const struct jet_job job = {sizeof(struct change), NULL};

static void change_answer(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct change *self = jet_state(call, &job);
    if (!jet_has_failed(call, answer)) {
        jet_stream_info_of_change(call, self->did_create);
    }
}

static void ensured(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct change *self = jet_state(call, &job);
    uint64_t result = ensure_ok_view(answer->body).result;
    if (jet_has_failed(call, answer)) {
        return;
    }
    struct span stream = buf_span(&call->stream); /* another client may just have created it */
    if (result == RAILGUN__ENSURE_OK__RESULT__DIFFERS &&
        !jet_config_equal(jet_stream_config, stream, self->spec, jet_spec_of(call->jet, stream))) {
        jet_refuse(call, JET_STREAM_EXISTS, "");
    } else if (result == RAILGUN__ENSURE_OK__RESULT__STALE_VERSION) {
        jet_refuse(call, JET_UNAVAILABLE, "the stream has just been changed by somebody else");
    } else if (jet_dead_exists(call->jet, buf_span(&call->stream))) {
        jet_dead_ensure(call, result == RAILGUN__ENSURE_OK__RESULT__UPDATED, change_answer);
    } else {
        jet_stream_info_of_change(call, self->did_create);
    }
}

/* A queue from before level 4 removes each finished job after any update by a user who may. */
static bool renews_queue(const struct jet_call *call, struct span spec,
                         const struct catalog_stream *old)
{
    struct stream_spec_view was = stream_spec_view(old->spec);
    return stream_spec_view(spec).remove_acked && !was.remove_acked &&
           gateway_setting(GATEWAY_STREAM, old->spec, JET_SETTING_CONFIG).size != 0 &&
           jet_may_manage(call);
}

static bool name_is_valid(const struct jet_call *call, struct buf *problem)
{
    const char *reason = name_check(buf_span(&call->stream));
    if (reason != NULL && cause_is(CAUSE_BAD_CHARACTER, span_of(reason))) {
        reason = "it must be UTF-8 without white space and . * > / \\ \", and not just #";
    }
    if (reason != NULL) {
        bool is_long = call->stream.size > NAME_SIZE_MAX;
        jet_description_append(problem, is_long ? JET_LONG_STREAM_NAME : JET_BAD_STREAM_NAME,
                               STR_FORMAT(160, "invalid stream name: %s", reason));
    }
    return reason == NULL;
}

static void ensure(struct jet_call *call, struct span json, bool is_update)
{
    struct change *self = jet_state(call, &job);
    const struct catalog_stream *old = jet_find_stream(call->jet, buf_span(&call->stream));
    LOCAL_BUF(name);
    LOCAL_BUF(spec);
    LOCAL_BUF(problem);
    LOCAL_BUF(body);
    LOCAL_BUF(config);
    struct jet_replicas replicas;
    jet_show_name(&name, buf_span(&call->stream), false);
    /* nats-server without a cluster also says so if the stream has existed */
    self->did_create = !is_update && (old == NULL || !jet_is_clustered(call->jet));
    is_update = is_update && old != NULL;
    buf_append(&config, json);
    if (!jet_stream_allows(call, json, is_update) ||
        !jet_replicas_choose(call, &config, is_update, &replicas)) {
        return;
    }
    json = buf_span(&config);
    if (!name_is_valid(call, &problem) ||
        !jet_stream_spec(&spec, buf_span(&name), json, is_update ? old->spec : span_of(""),
                         &problem)) {
        jet_refuse(call, JET_REFUSED, buf_text(&problem));
        return;
    }
    VIEW_WRITE(&spec, stream_spec, .replicas = replicas.count);
    if (!is_update && jet_traits_of(buf_span(&spec)).is_sealed) {
        jet_refuse(call, JET_NEW_IS_SEALED, "a new stream cannot be sealed");
    } else if (old != NULL && !(is_update && renews_queue(call, buf_span(&spec), old)) &&
               (is_update ? jet_config_same : jet_config_equal)(jet_stream_config, buf_span(&name),
                                                                buf_span(&spec), old->spec)) {
        jet_stream_info_of_change(call, self->did_create);
    } else {
        VIEW_WRITE(&body, ensure, WITH(kind, RAILGUN__KIND__KIND_STREAM),
                   WITH(name, buf_span(&call->stream)),
                   WITH(version, old != NULL ? old->version + is_update : 1),
                   WITH(mode, is_update ? RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY
                                        : RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY),
                   WITH(allow_data_loss, is_update), .one_replica = replicas.is_lowered,
                   .stream = buf_span(&spec));
        self->spec = jet_keep(call, buf_span(&spec));
        jet_ask(call, 0, BODY(ENSURE), buf_span(&body), ensured);
    }
}

void jet_stream_create(struct jet_call *call, struct span json)
{
    ensure(call, json, false);
}

void jet_stream_update(struct jet_call *call, struct span json)
{
    ensure(call, json, true);
}

static void queue_deleted(struct jet_call *call, const struct gateway_answer *answer)
{
    if (answer->error == 0) {
        jet_dead_remove(call, BODY(DELETE), jet_confirm);
    } else {
        jet_confirm(call, answer);
    }
}

void jet_stream_delete(struct jet_call *call, struct span json)
{
    LOCAL_BUF(body);
    (void) json;
    VIEW_WRITE(&body, delete, WITH(kind, RAILGUN__KIND__KIND_STREAM),
               WITH(name, buf_span(&call->stream)));
    bool has_dead = jet_dead_exists(call->jet, buf_span(&call->stream));
    jet_ask(call, 0, BODY(DELETE), buf_span(&body), has_dead ? queue_deleted : jet_confirm);
}
