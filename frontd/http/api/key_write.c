/* key_write: PUT, DELETE and POST of /v1/streams/S/keys/KEY, which put, delete and append. Each is
 * one atomic publish. Must never ignore a condition. */
#include "frontd/http/api/publish.h"

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"

#include "frontd/stream/partitions/partitions.h"

static void key_body(struct web_call *call, struct span body)
{
    struct publish *self = call->ud;
    if (!self->is_append) {
        publish_add_body(self, body);
    } else if (!publish_add_lines(self, body)) {
        return;
    }
    if (self->reads_first) {
        self->record = self->message;
        self->message = (struct buf){0};
        api_ask_key(call);
    } else {
        publish_send(self);
    }
}

static void key_answer(struct web_call *call, const struct gateway_answer *answer)
{
    struct publish *self = call->ud;
    struct api_tag tag;
    struct batch_record record;
    if (answer->type == BODY(PUBLISH_OK)) {
        struct publish_ok_view ok = publish_newest(answer->body);
        publish_pin_stream(self);
        api_add_etag(
            call, &(struct api_tag){self->stream_id, position_make(ok.partition, ok.base_offset)});
        publish_respond(self, ok);
    } else if (answer->type == BODY(READ_OK)) {
        api_key_of_answer(answer, &tag, &record);
        if (!api_conditions_hold(call, &tag, false)) {
            return;
        }
        self->stream_id = tag.stream_id;
        self->key_offset = tag.offset;
        buf_append(&self->message, buf_span(&self->record));
        publish_send(self);
    }
}

static void key_error(struct web_call *call, const struct gateway_answer *answer)
{
    const struct publish *self = call->ud;
    if (answer->error == ERR_WRONG_OFFSET && self->reads_first) {
        api_ask_key(call); /* it has changed since the look */
    } else if (answer->error == ERR_STREAM_CHANGED && web_header(call, "If-Match") != NULL) {
        web_fail_as(call, 412, answer->error, "If-Match: the tag belongs to another stream");
    } else {
        web_fail_with(call, answer->body);
    }
}

/* Read the condition: the parameter if_offset, or entity tags. Returns NULL after web_fail. */
static struct publish *key_begin(struct web_call *call)
{
    static const struct web_events events = {
        .on_body = key_body, .on_answer = key_answer, .on_error = key_error, .on_end = publish_end};
    const char *wanted = web_header(call, "If-Match");
    const char *unwanted = web_header(call, "If-None-Match");
    bool has_tags = wanted != NULL || unwanted != NULL;
    bool has_offset = web_param(call, "if_offset") != NULL;
    struct publish *self = publish_new(call, &events);
    struct api_tag tag;
    if (self == NULL || !web_param_number(call, "if_offset", INT64_MAX, &self->key_offset)) {
        return NULL;
    }
    if (has_tags && (has_offset || !uuid_is_nil(&self->stream_id))) {
        web_fail(call, ERR_BAD_REQUEST,
                 "if_offset and stream_id cannot be combined with If-Match or If-None-Match");
        return NULL;
    }
    self->has_condition = has_tags || has_offset;
    if (wanted != NULL && unwanted == NULL && api_tag_parse(span_of(wanted), &tag)) {
        self->stream_id = tag.stream_id;
        self->key_offset = tag.offset;
    } else {
        self->reads_first = wanted != NULL || (unwanted != NULL && strcmp(unwanted, "*") != 0);
        publish_pin_stream(self);
    }
    return self;
}

void api_put_key(struct web_call *call)
{
    if (key_begin(call) != NULL) {
        web_collect_body(call, call->frontd->settings->record_bytes_max, "limits.record");
    }
}

void api_delete_key(struct web_call *call)
{
    struct publish *self = key_begin(call);
    if (self != NULL) {
        batch_extras_append(&self->headers, &(struct batch_record){.is_null = true});
        key_body(call, span_of(""));
    }
}

void api_append_to_key(struct web_call *call)
{
    const struct settings *settings = call->frontd->settings;
    struct publish *self = key_begin(call);
    if (self == NULL) {
        return;
    }
    self->is_append = self->lines.is_strict = api_is_json_lines(call);
    if (!self->has_condition) {
        web_fail(call, ERR_BAD_REQUEST,
                 "an append needs if_offset: the offset of the key's newest record, or 0 for a "
                 "new key");
    } else if (self->is_append) {
        web_collect_body(call, settings->batch_bytes_max, "limits.batch");
    } else {
        web_collect_body(call, settings->record_bytes_max, "limits.record");
    }
}
