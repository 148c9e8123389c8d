/* streams: the requests of the JetStream API about one stream. */
#include "frontd/jetstream/private.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/name.h"

#define STREAM_EXISTS "stream name already in use with a different configuration"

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
    jet_show_name(&name, buf_span(&call->stream), false);
    buf_append_text(out, "{\"config\":");
    jet_stream_config(out, buf_span(&name), info.spec);
    buf_append_text(out, ",\"created\":\"");
    jet_time_append(out, info.created_us);
    buf_printf(out,
               "\",\"state\":{\"messages\":%" PRIu64 ",\"bytes\":%" PRIu64 ",\"first_seq\":%" PRIu64
               ",\"last_seq\":%" PRIu64 ",\"consumer_count\":%" PRIu32 ",\"first_ts\":\"",
               info.records, info.bytes, last != 0 ? info.first_offset : 0, last, info.groups);
    jet_time_append(out, info.first_ts_us);
    buf_append_text(out, "\",\"last_ts\":\"");
    jet_time_append(out, info.last_ts_us);
    buf_append_text(out, "\"}}");
    jet_info_done(call);
}

void jet_stream_info(struct jet_call *call, struct span json)
{
    LOCAL_OBJECT(request);
    LOCAL_BUF(body);
    if (jet_request_read(call, &request, json, "offset deleted_details")) {
        VIEW_WRITE(&body, describe, WITH(kind, RAILGUN__KIND__KIND_STREAM),
                   WITH(name, buf_span(&call->stream)));
        jet_ask(call, 0, BODY(DESCRIBE), buf_span(&body), described);
    }
}

static void dead_ensured(struct jet_call *call, const struct gateway_answer *answer)
{
    if (!jet_has_failed(call, answer)) {
        jet_stream_info(call, (struct span){0});
    }
}

static void ensured(struct jet_call *call, const struct gateway_answer *answer)
{
    uint64_t result = ensure_ok_view(answer->body).result;
    if (jet_has_failed(call, answer)) {
        return;
    }
    if (result == RAILGUN__ENSURE_OK__RESULT__DIFFERS) {
        jet_refuse(call, JET_STREAM_EXISTS, STREAM_EXISTS);
    } else if (result == RAILGUN__ENSURE_OK__RESULT__STALE_VERSION) {
        jet_refuse(call, JET_UNAVAILABLE, "the stream has just been changed by somebody else");
    } else if (jet_dead_exists(call->jet, buf_span(&call->stream))) {
        jet_dead_ensure(call, result == RAILGUN__ENSURE_OK__RESULT__UPDATED, dead_ensured);
    } else {
        jet_stream_info(call, (struct span){0});
    }
}

static void ensure(struct jet_call *call, struct span json, bool is_update)
{
    const struct catalog_stream *old = jet_find_stream(call->jet, buf_span(&call->stream));
    const char *reason = name_check(buf_span(&call->stream));
    LOCAL_BUF(name);
    LOCAL_BUF(spec);
    LOCAL_BUF(problem);
    LOCAL_BUF(body);
    jet_show_name(&name, buf_span(&call->stream), false);
    is_update = is_update && old != NULL;
    if (reason != NULL) {
        buf_printf(&problem, "invalid stream name: %s", reason);
    }
    if (reason != NULL || !jet_stream_spec(&spec, buf_span(&name), json,
                                           is_update ? old->spec : span_of(""), &problem)) {
        if (strstr(buf_text(&problem), JET_UNSUPPORTED) != NULL &&
            (span_begins_with(buf_span(&name), span_of("KV_")) ||
             span_begins_with(buf_span(&name), span_of("OBJ_")))) {
            buf_append_text(&problem, ", nor are key-value and object stores");
        }
        jet_refuse(call, JET_REFUSED, buf_text(&problem));
    } else if (old != NULL &&
               jet_config_equal(jet_stream_config, buf_span(&name), buf_span(&spec), old->spec)) {
        jet_stream_info(call, (struct span){0});
    } else {
        VIEW_WRITE(&body, ensure, WITH(kind, RAILGUN__KIND__KIND_STREAM),
                   WITH(name, buf_span(&call->stream)),
                   WITH(version, old != NULL ? old->version + is_update : 1),
                   WITH(mode, is_update ? RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY
                                        : RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY),
                   WITH(allow_data_loss, is_update), .stream = buf_span(&spec));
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

static void purged(struct jet_call *call, const struct gateway_answer *answer)
{
    uint64_t end = error_view(answer->body).next_offset;
    if (answer->error == ERR_OUT_OF_RANGE && call->count++ == 0) { /* `seq` is beyond the end */
        LOCAL_BUF(body);
        VIEW_WRITE(&body, purge, WITH(stream, buf_span(&call->stream)), WITH(before, end));
        jet_ask(call, 0, BODY(PURGE), buf_span(&body), purged);
    } else if (answer->error == 0 && call->has_dead) {
        call->has_dead = false;
        call->scan.count = purge_ok_view(answer->body).purged;
        jet_dead_remove(call, BODY(PURGE), purged);
    } else if (!jet_has_failed(call, answer)) {
        buf_printf(&call->data, "{\"success\":true,\"purged\":%" PRIu64 "}",
                   call->scan.count + purge_ok_view(answer->body).purged);
        jet_info_done(call);
    }
}

void jet_stream_purge(struct jet_call *call, struct span json)
{
    LOCAL_OBJECT(request);
    LOCAL_OBJECT(config);
    LOCAL_BUF(body);
    jet_stream_settings(call, &config);
    if (jet_request_read(call, &request, json, "seq keep")) {
        uint64_t before = jet_number(&request, "seq");
        uint64_t keep = jet_number(&request, "keep");
        if (jet_flag(&config, "deny_purge")) {
            jet_refuse(call, JET_BAD_REQUEST, "stream purge not permitted");
        } else if (before != 0 && keep != 0) {
            jet_refuse(call, JET_BAD_REQUEST, "seq and keep exclude each other");
        } else {
            pb_append_bytes(&body, PURGE__STREAM, buf_span(&call->stream));
            call->has_dead =
                before + keep == 0 && jet_dead_exists(call->jet, buf_span(&call->stream));
            pb_append_varint(&body, before != 0 ? PURGE__BEFORE : PURGE__KEEP, before + keep);
            jet_ask(call, 0, BODY(PURGE), buf_span(&body), purged);
        }
    }
}
