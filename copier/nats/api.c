/* api: requests to JetStream, and the JSON of their answers. */
#include "common/base/json.h"
#include "copier/nats/private.h"

int api_fail(natsConnection *connection, natsStatus status, struct buf *why)
{
    const char *last = ""; /* only this tells of a missing permission */
    (void) natsConnection_GetLastError(connection, &last);
    buf_printf(why, "NATS: %s%s%.200s",
               status == NATS_NO_RESPONDERS ? "JetStream is not enabled"
                                            : natsStatus_GetText(status),
               *last != '\0' ? "; the last error was: " : "", last);
    return ERR_CLOSED;
}

struct span api_payload(const natsMsg *message)
{
    return span_make(natsMsg_GetData(message), (size_t) natsMsg_GetDataLength(message));
}

int api_read(const natsMsg *message, struct jet_object *ret_answer, struct buf *why)
{
    LOCAL_OBJECT(error);
    bool is_good = jet_answer_read(ret_answer, api_payload(message)) && ret_answer->count != 0;
    is_good = jet_object_read(&error, jet_json(ret_answer, "error")) && is_good;
    if (is_good && (error.count == 0 || jet_number(&error, "err_code") == JET_NO_MESSAGE)) {
        return 0;
    }
    buf_append_text(why, is_good ? "NATS: " : "NATS: a malformed answer");
    buf_append(why, jet_text(&error, "description"));
    return jet_number(&error, "err_code") == JET_NO_STREAM ? ERR_NOT_FOUND : ERR_AGAIN;
}

int api_ask(natsConnection *connection, const char *what, const char *name, const char *body,
            struct jet_object *ret_answer, struct buf *why)
{
    LOCAL_BUF(subject);
    natsMsg *message = NULL;
    natsStatus status = NATS_CONNECTION_DISCONNECTED;
    ret_answer->count = 0;
    buf_printf(&subject, "$JS.API.%s%s", what, name);
    if (natsConnection_Status(connection) == NATS_CONN_STATUS_CONNECTED) {
        status = natsConnection_RequestString(&message, connection, buf_text(&subject), body,
                                              SOURCE_TIMEOUT_MS);
    }
    int result =
        status == NATS_OK ? api_read(message, ret_answer, why) : api_fail(connection, status, why);
    natsMsg_Destroy(message);
    return result;
}

void api_items(struct span array, struct buf *items)
{
    LOCAL_BUF(copy);
    buf_append(&copy, array.size != 0 ? array : span_of("[]"));
    struct parser parser = {copy.data, copy.data + copy.size, NULL};
    for (char before = '['; parser_take(&parser, before) && !parser_take(&parser, ']');
         before = ',') {
        const uint8_t *start = parser.at;
        parser_skip(&parser);
        buf_append(items,
                   span_make(array.data + (start - copy.data), (size_t) (parser.at - start)));
        buf_append_byte(items, '\0');
    }
}

uint64_t api_number(const struct jet_object *object, const char *part, const char *name)
{
    LOCAL_OBJECT(inner);
    return jet_object_read(&inner, jet_json(object, part)) ? jet_number(&inner, name) : 0;
}

void api_config(const struct jet_object *outer, const char *part, struct buf *out)
{
    LOCAL_OBJECT(object);
    bool is_config = strcmp(part, "config") == 0;
    if (!jet_object_read(&object, jet_json(outer, part))) {
        buf_append(out, jet_json(outer, part));
        return;
    }
    buf_append_byte(out, '{');
    for (size_t i = 0, kept = 0; i < object.count; i++) {
        struct span name = object.members[i].name;
        if (is_config ? span_is(name, "placement") || span_is(name, "first_seq")
                      : span_begins_with(name, span_of("_nats."))) {
            continue;
        }
        buf_append_text(out, kept++ != 0 ? "," : "");
        json_string(out, name);
        buf_append_byte(out, ':');
        if (is_config && span_is(name, "metadata")) {
            api_config(&object, "metadata", out);
        } else {
            buf_append(out, object.members[i].json);
        }
    }
    buf_append_byte(out, '}');
}

int stream_ask(struct reader *self, bool lists_removed, struct buf *why)
{
    LOCAL_OBJECT(info);
    LOCAL_OBJECT(state);
    LOCAL_OBJECT(cluster);
    LOCAL_BUF(config);
    LOCAL_BUF(deleted);
    int result = api_ask(self->connection, "STREAM.INFO.", buf_text(&self->name),
                         lists_removed ? "{\"deleted_details\":true}" : "", &info, why);
    api_config(&info, "config", &config);
    buf_reset(&self->spec);
    if (result != 0 ||
        !jet_stream_spec(&self->spec, buf_span(&self->name), buf_span(&config), span_of(""), why)) {
        return result != 0 ? result : ERR_BAD_CONFIG;
    }
    if (!jet_answer_read(&state, jet_json(&info, "state")) || state.count == 0 ||
        !jet_object_read(&cluster, jet_json(&info, "cluster")) ||
        (cluster.count != 0 && jet_text(&cluster, "leader").size == 0)) {
        buf_append_text(why, "NATS: the stream has no leader"); /* a follower may be behind */
        return ERR_AGAIN;
    }
    self->traits = jet_traits_of(buf_span(&self->spec));
    self->takes_consumer = stream_spec_view(buf_span(&self->spec)).retention == 0 &&
                           api_number(&info, "config", "max_consumers") == 0;
    self->created_us = jet_time_read(jet_text(&info, "created"));
    self->end = min_u64(jet_number(&state, "last_seq") + 1, INT64_MAX);
    self->first = min_u64(max_u64(jet_number(&state, "first_seq"), 1), self->end);
    self->messages = min_u64(jet_number(&state, "messages"), self->end - self->first);
    self->subjects = jet_number(&state, "num_subjects");
    self->bytes = jet_number(&state, "bytes");
    api_items(jet_json(&state, "deleted"), &deleted);
    uint64_t offset = 0;
    for (struct span rest = buf_span(&deleted); str_to_u64(str_take(&rest, '\0'), &offset) == 0;) {
        if (offset >= self->first && offset < self->end) {
            (void) offset_set_add(&self->removed, offset, offset);
        }
    }
    offset_set_drop_below(&self->removed, self->first);
    return 0;
}
