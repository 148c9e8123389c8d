/* streams: the requests of the JetStream API about one stream. */
#include "frontd/jetstream/private.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/name.h"

#define STREAM_EXISTS "stream name already in use with a different configuration"

enum { DELETED_MAX = 100000 };

static bool has_type(const struct jet_call *call, const char *type)
{
    return call->type != NULL && strcmp(call->type, type) == 0;
}

static void count_append(struct buf *out, const char *name, uint64_t count)
{
    if (count != 0) {
        buf_printf(out, ",\"%s\":%" PRIu64, name, count);
    }
}

static void subjects_counted(struct jet_call *call, const struct gateway_answer *answer)
{
    (void) answer; /* the number may be missing */
    count_append(&call->data, "num_subjects", call->census.total);
    jet_subjects_append(call);
    jet_domain_append(&call->data, call->jet->frontd);
    if (has_type(call, "stream_create")) {
        bool is_new = !call->is_repeated || !jet_is_clustered(call->jet); /* as in nats-server */
        buf_append_text(&call->data, is_new ? ",\"did_create\":true" : "");
    } else if (has_type(call, "stream_info") &&
               (call->scan.subjects == NULL || call->offset >= hash_count(call->scan.subjects))) {
        buf_append_text(&call->data, ",\"total\":0,\"offset\":0,\"limit\":0");
    }
    buf_append_byte(&call->data, '}');
    jet_info_done(call);
}

static void state_end(struct jet_call *call, const struct gateway_answer *answer)
{
    if (!jet_has_failed(call, answer)) {
        buf_append_text(&call->data, answer->type == BODY(READ_OK) ? "]" : ""); /* of "deleted" */
        jet_total_find(call, subjects_counted);
    }
}

static void described(struct jet_call *call, const struct gateway_answer *answer)
{
    struct stream_info_view info = stream_info_view(describe_ok_view(answer->body).stream);
    struct buf *out = &call->data;
    LOCAL_BUF(name);
    if (call->describe_item != NULL &&
        (answer->error == ERR_NOT_FOUND || answer->error == ERR_STREAM_DELETED)) {
        jet_info_done(call);
        return;
    }
    if (jet_has_failed(call, answer)) {
        return;
    }
    uint64_t last = max_u64(info.next_offset, 1) - 1;
    uint64_t first = info.records == 0 ? last + 1 : max_u64(info.first_offset, info.first_kept);
    jet_show_name(&name, buf_span(&call->stream), false);
    buf_append_text(out, "{\"config\":");
    jet_stream_config(out, buf_span(&name), info.spec);
    if (jet_is_clustered(call->jet) || has_type(call, "stream_info")) {
        jet_replicas_append(call, &info);
    }
    buf_append_text(out, ",\"ts\":\"");
    jet_time_append(out, timesource_real_us(timesource_system()));
    buf_append_text(out, "\",\"created\":\"");
    jet_time_append(out, info.created_us);
    buf_printf(out,
               "\",\"state\":{\"messages\":%" PRIu64 ",\"bytes\":%" PRIu64 ",\"first_seq\":%" PRIu64
               ",\"last_seq\":%" PRIu64 ",\"consumer_count\":%" PRIu32 ",\"first_ts\":\"",
               info.records, info.bytes, last != 0 ? first : 0, last, info.groups);
    jet_time_append(out, info.first_ts_us);
    buf_append_text(out, "\",\"last_ts\":\"");
    jet_time_append(out, info.last_ts_us);
    buf_append_byte(out, '"');
    count_append(out, "num_deleted", last + 1 - min_u64(first + info.records, last + 1));
    buf_set(&call->info, info.encoded);
    if (call->wants_deleted && first + info.records <= last) {
        buf_append_text(out, ",\"deleted\":[");
        call->scan.gaps_left = min_u64(last + 1 - first - info.records, DELETED_MAX);
        jet_scan(call, first, span_of(""), false, state_end);
    } else {
        state_end(call, answer);
    }
}

static void describe(struct jet_call *call, const struct gateway_answer *answer)
{
    if (!jet_has_failed(call, answer)) {
        jet_stream_describe(call, described);
    }
}

void jet_stream_info(struct jet_call *call, struct span json)
{
    LOCAL_OBJECT(request);
    if (jet_request_read(call, &request, json, "offset deleted_details subjects_filter")) {
        call->wants_deleted = jet_flag(&request, "deleted_details");
        jet_subjects_count(call, &request, describe);
    }
}

static void ensured(struct jet_call *call, const struct gateway_answer *answer)
{
    uint64_t result = ensure_ok_view(answer->body).result;
    if (jet_has_failed(call, answer)) {
        return;
    }
    struct span stream = buf_span(&call->stream); /* another client may just have created it */
    if (result == RAILGUN__ENSURE_OK__RESULT__DIFFERS &&
        !jet_config_equal(jet_stream_config, stream, buf_span(&call->spec),
                          jet_spec_of(call->jet, stream))) {
        jet_refuse(call, JET_STREAM_EXISTS, STREAM_EXISTS);
    } else if (result == RAILGUN__ENSURE_OK__RESULT__STALE_VERSION) {
        jet_refuse(call, JET_UNAVAILABLE, "the stream has just been changed by somebody else");
    } else if (jet_dead_exists(call->jet, buf_span(&call->stream))) {
        jet_dead_ensure(call, result == RAILGUN__ENSURE_OK__RESULT__UPDATED, describe);
    } else {
        jet_stream_info(call, (struct span){0});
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

/* A node that is alone raises its level only for settings that need that. */
static bool fit_to_level(const struct jet *jet, struct buf *spec, struct buf *problem)
{
    return catalog_mode(jet->frontd->catalog)->level >= CLUSTER_LEVEL_FOUR ||
           jet_stream_spec_lower(spec, problem) || jet_has_tables(jet);
}

static bool name_is_valid(const struct jet_call *call, struct buf *problem)
{
    const char *reason = name_check(buf_span(&call->stream));
    if (reason != NULL && strstr(reason, "character") != NULL) {
        reason = "it must be UTF-8 without white space and . * > / \\ \", and not just #";
    }
    if (reason != NULL) {
        buf_printf(problem, "invalid stream name: %s", reason);
    }
    return reason == NULL;
}

static void ensure(struct jet_call *call, struct span json, bool is_update)
{
    const struct catalog_stream *old = jet_find_stream(call->jet, buf_span(&call->stream));
    LOCAL_BUF(name);
    LOCAL_BUF(spec);
    LOCAL_BUF(problem);
    LOCAL_BUF(body);
    LOCAL_BUF(config);
    struct jet_replicas replicas;
    jet_show_name(&name, buf_span(&call->stream), false);
    is_update = is_update && old != NULL;
    call->is_repeated = old != NULL;
    buf_append(&config, json);
    if (!jet_stream_allows(call, json, is_update) ||
        !jet_replicas_choose(call, &config, is_update, &replicas)) {
        return;
    }
    json = buf_span(&config);
    if (!name_is_valid(call, &problem) ||
        !jet_stream_spec(&spec, buf_span(&name), json, is_update ? old->spec : span_of(""),
                         &problem) ||
        !fit_to_level(call->jet, &spec, &problem)) {
        jet_refuse(call, JET_REFUSED, buf_text(&problem));
        return;
    }
    VIEW_WRITE(&spec, stream_spec, .replicas = replicas.count);
    if (!is_update && jet_traits_of(buf_span(&spec)).is_sealed) {
        jet_refuse(call, JET_REFUSED, "a new stream cannot be sealed");
    } else if (old != NULL && !(is_update && renews_queue(call, buf_span(&spec), old)) &&
               (is_update ? jet_config_same : jet_config_equal)(jet_stream_config, buf_span(&name),
                                                                buf_span(&spec), old->spec)) {
        jet_stream_info(call, (struct span){0});
    } else {
        VIEW_WRITE(&body, ensure, WITH(kind, RAILGUN__KIND__KIND_STREAM),
                   WITH(name, buf_span(&call->stream)),
                   WITH(version, old != NULL ? old->version + is_update : 1),
                   WITH(mode, is_update ? RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY
                                        : RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY),
                   WITH(allow_data_loss, is_update), .one_replica = replicas.is_lowered,
                   .stream = buf_span(&spec));
        buf_set(&call->spec, buf_span(&spec));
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

static void deleted(struct jet_call *call, const struct gateway_answer *answer)
{
    if (answer->error == 0 && call->has_dead) {
        jet_dead_remove(call, BODY(DELETE), jet_deleted);
    } else {
        jet_deleted(call, answer);
    }
}

void jet_stream_delete(struct jet_call *call, struct span json)
{
    LOCAL_BUF(body);
    (void) json;
    VIEW_WRITE(&body, delete, WITH(kind, RAILGUN__KIND__KIND_STREAM),
               WITH(name, buf_span(&call->stream)));
    call->has_dead = jet_dead_exists(call->jet, buf_span(&call->stream));
    jet_ask(call, 0, BODY(DELETE), buf_span(&body), deleted);
}
