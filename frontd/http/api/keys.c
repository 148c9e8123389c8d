/* keys: GET /v1/streams/S/keys/KEY, and the entity tags of keys. The other methods are in
 * key_write.c. Must never ignore a condition. */
#include "frontd/http/api/records.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/show/record_json.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#include "frontd/http/api/publish.h"
#include "frontd/stream/partitions/partitions.h"

bool api_id_parse(struct span text, struct api_tag *ret_tag)
{
    return uuid_parse(str_take(&text, ':'), &ret_tag->stream_id) == 0 &&
           !uuid_is_nil(&ret_tag->stream_id) && str_to_u64(text, &ret_tag->offset) == 0 &&
           ret_tag->offset < INT64_MAX;
}

bool api_tag_parse(struct span text, struct api_tag *ret_tag)
{
    return text.size > 2 && text.data[0] == '"' && text.data[text.size - 1] == '"' &&
           api_id_parse(span_make(text.data + 1, text.size - 2), ret_tag) && ret_tag->offset != 0;
}

void api_add_etag(struct web_call *call, const struct api_tag *tag)
{
    LOCAL_BUF(text);
    const char *id = UUID_TEXT(&tag->stream_id);
    web_add_header(call, "Railgun-Stream-Id", span_of(id));
    buf_printf(&text, "\"%s:%" PRIu64 "\"", id, tag->offset);
    web_add_header(call, "ETag", buf_span(&text));
}

/* A proxy that compresses makes tags weak. They still name the same record. */
static bool list_has(const char *list, const struct api_tag *tag)
{
    for (struct span rest = span_of(list); rest.size != 0 && tag->offset != 0;) {
        struct span item = text_trim(str_take(&rest, ','));
        struct api_tag given;
        if (span_begins_with(item, span_of("W/"))) {
            (void) str_take(&item, '/');
        }
        if (span_is(item, "*") || (api_tag_parse(item, &given) && given.offset == tag->offset &&
                                   uuid_equal(&given.stream_id, &tag->stream_id))) {
            return true;
        }
    }
    return false;
}

bool api_conditions_hold(struct web_call *call, const struct api_tag *tag, bool is_get)
{
    const char *wanted = web_header(call, "If-Match");
    const char *unwanted = web_header(call, "If-None-Match");
    if (wanted != NULL && !list_has(wanted, tag)) {
        web_fail_as(call, 412, ERR_WRONG_OFFSET,
                    tag->offset == 0
                        ? "If-Match: the key has no value"
                        : "If-Match: the key has another ETag. The quotes are part of a tag");
    } else if (unwanted == NULL || !list_has(unwanted, tag)) {
        return true;
    } else if (is_get) {
        web_respond(call, 304, NULL, (struct span){0});
    } else {
        web_fail_as(call, 412, ERR_WRONG_OFFSET, "If-None-Match: the key has this value");
    }
    return false;
}

void api_ask_key(struct web_call *call)
{
    LOCAL_BUF(read);
    VIEW_WRITE(&read, read, WITH(stream, span_of(web_param(call, "stream"))),
               WITH_MESSAGE(start, start, WITH(at, RAILGUN__START__AT__AT_FIRST)),
               WITH(key, span_of(web_param(call, "key"))), .last_per_key = true,
               WITH(max_bytes, 1));
    web_ask(call, 0, BODY(READ), buf_span(&read));
}

void api_key_of_answer(const struct gateway_answer *answer, struct api_tag *ret_tag,
                       struct batch_record *ret_record)
{
    struct read_ok_view page = read_ok_view(answer->body);
    struct span batch = answer->batch;
    bool has_value = batch_next(&batch, ret_record) == 1 && !(page.table && ret_record->is_null);
    *ret_tag =
        (struct api_tag){.offset = has_value ? position_make(page.partition, page.base_offset) : 0};
    (void) uuid_from_bytes(page.stream_id, &ret_tag->stream_id); /* logd sends 16 bytes */
}

static void get_answer(struct web_call *call, const struct gateway_answer *answer)
{
    struct api_tag tag;
    struct batch_record record;
    struct span mark = {0};
    LOCAL_BUF(text);
    if (answer->type != BODY(READ_OK)) {
        return;
    }
    api_key_of_answer(answer, &tag, &record);
    if (tag.offset == 0) {
        web_fail(call, ERR_NOT_FOUND, "the stream has no record with this key");
        return;
    }
    struct read_ok_view page = read_ok_view(answer->body);
    if (!page.has_partition) {
        buf_printf(&text, "%" PRIu64, page.next_offset);
        web_add_header(call, "Railgun-Next-Offset", buf_span(&text));
    }
    api_add_etag(call, &tag);
    if (api_conditions_hold(call, &tag, true)) {
        (void) view_next_bytes(&page.times, &mark); /* a record has a time */
        buf_reset(&text);
        record_json_write(&text, page.base_offset, time_mark_view(mark).ts_us, &record);
        if (page.has_partition) {
            api_add_partition(&text, page.partition);
        }
        web_respond(call, 200, WEB_JSON, buf_span(&text));
    }
}

static void get_key(struct web_call *call)
{
    static const struct web_events events = {.on_answer = get_answer};
    call->events = &events;
    api_ask_key(call);
}

static const struct web_route routes[] = {
    {"GET", "/v1/streams/{stream}/keys/{key}", get_key, NULL, WEB_TAGS},
    {"PUT", "/v1/streams/{stream}/keys/{key}", api_put_key, "if_offset stream_id",
     WEB_BODY_IN_PIECES | WEB_TAGS},
    {"POST", "/v1/streams/{stream}/keys/{key}", api_append_to_key, "if_offset stream_id",
     WEB_BODY_IN_PIECES | WEB_TAGS},
    {"DELETE", "/v1/streams/{stream}/keys/{key}", api_delete_key, "if_offset stream_id", WEB_TAGS},
    {0},
};

const struct web_part api_keys = {.routes = routes}; /* api_read describes it */
