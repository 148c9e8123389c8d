/* api: requests to JetStream, and the JSON of their answers. */
#include "common/base/json.h"
#include "common/base/rand.h"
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
    if (is_good &&
        (error.count == 0 || jet_number(&error, "err_code") == jet_err_code(JET_NO_MESSAGE))) {
        return 0;
    }
    buf_append_text(why, is_good ? "NATS: " : "NATS: a malformed answer");
    buf_append(why, jet_text(&error, "description"));
    return jet_number(&error, "err_code") == jet_err_code(JET_NO_STREAM) ? ERR_NOT_FOUND
                                                                         : ERR_AGAIN;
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

natsStatus requests_open(struct requests *self, natsConnection *connection)
{
    *self = (struct requests){.connection = connection, .id = entropy_u64()};
    return natsConnection_SubscribeSync(&self->answers, connection,
                                        STR_FORMAT(64, "_INBOX.%" PRIx64 ".*", self->id));
}

natsStatus requests_send(const struct requests *self, const char *what, const char *name,
                         uint64_t number, const char *body)
{
    LOCAL_BUF(subject);
    buf_printf(&subject, "$JS.API.%s%s", what, name);
    return natsConnection_PublishRequestString(
        self->connection, buf_text(&subject),
        STR_FORMAT(64, "_INBOX.%" PRIx64 ".%" PRIu64, self->id, number), body);
}

uint64_t requests_number(const natsMsg *reply)
{
    const char *dot = strrchr(natsMsg_GetSubject(reply), '.');
    uint64_t number = 0;
    return dot != NULL && str_to_u64(span_of(dot + 1), &number) == 0 ? number : UINT64_MAX;
}

/* libnats 3.4 uses freed memory, and may hang, if a message arrives during Destroy. */
void requests_close(struct requests *self, bool may_get_more)
{
    if (may_get_more && natsSubscription_Unsubscribe(self->answers) == NATS_OK) {
        (void) natsConnection_FlushTimeout(self->connection, SOURCE_TIMEOUT_MS); /* or none comes */
    }
    natsSubscription_Destroy(self->answers);
}

int api_list(natsConnection *connection, const char *what, const char *stream, struct buf *items,
             struct buf *missing, struct buf *why)
{
    int result = 0;
    for (uint64_t offset = 0, total = 1; result == 0 && offset < total;) {
        LOCAL_OBJECT(page);
        LOCAL_TEXTS(names);
        result = api_ask(connection, what, stream,
                         STR_FORMAT(40, "{\"offset\":%" PRIu64 "}", offset), &page, why);
        size_t before = items->size;
        api_items(jet_json(&page, *stream != '\0' ? "consumers" : "streams"), items);
        (void) jet_texts_read(&names, jet_json(&page, "missing"), false); /* or none is */
        jet_texts_sort(&names);
        for (size_t i = 0; i < names.count; i++) {
            buf_append(missing, names.items[i]);
            buf_append_byte(missing, '\0');
        }
        uint64_t limit = max_u64(jet_number(&page, "limit"), 1);
        offset += limit;
        /* In a cluster, nats-server 2.9 counts only those of the page that have answered. */
        total = jet_number(&page, "total");
        if (total + names.count >= limit && total <= limit &&
            (items->size != before || names.count != 0)) {
            total = offset + 1;
        }
    }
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
        json_quoted(out, name);
        buf_append_byte(out, ':');
        if (is_config && span_is(name, "metadata")) {
            api_config(&object, "metadata", out);
        } else {
            buf_append(out, object.members[i].json);
        }
    }
    buf_append_byte(out, '}');
}

bool api_lacks_leader(const struct jet_object *info)
{
    LOCAL_OBJECT(cluster);
    return !jet_object_read(&cluster, jet_json(info, "cluster")) ||
           (cluster.count != 0 && jet_text(&cluster, "leader").size == 0);
}

bool api_keeps_created(const struct jet_object *info)
{
    LOCAL_OBJECT(config);
    LOCAL_OBJECT(metadata);
    char version[32];
    return jet_answer_read(&config, jet_json(info, "config")) &&
           jet_answer_read(&metadata, jet_json(&config, "metadata")) &&
           str_copy(version, sizeof(version), jet_text(&metadata, "_nats.ver")) == 0 &&
           strverscmp(version, "2.15.1") >= 0;
}

uint64_t stream_kept(const struct reader *self, uint64_t first, uint64_t end)
{
    first = max_u64(first, self->first);
    end = min_u64(end, self->end);
    return first < end ? end - first - offset_set_count(&self->removed, first, end) : 0;
}

static void remarks_make(struct reader *self, const struct jet_object *info)
{
    LOCAL_OBJECT(config);
    (void) jet_answer_read(&config, jet_json(info, "config")); /* it was translated */
    buf_reset(&self->remarks);
    if (jet_number(&config, "first_seq") > 1) {
        remarks_add(&self->remarks, REMARK(CHANGED),
                    "first_seq is not copied: remove it from programs that declare the stream");
    }
    if (!jet_is_unused(jet_json(&config, "placement"))) {
        remarks_add(&self->remarks, REMARK(CHANGED),
                    "placement is not copied: remove it from programs that declare the stream");
    }
    if (jet_number(&config, "num_replicas") > 1) {
        remarks_add(&self->remarks, REMARK(CHANGED),
                    "num_replicas is %" PRIu64
                    " at the source, but a copy gets this site's default",
                    jet_number(&config, "num_replicas"));
    }
}

static bool config_take(struct reader *self, const struct jet_object *info, struct buf *why)
{
    LOCAL_BUF(config);
    LOCAL_BUF(spec);
    api_config(info, "config", &config);
    if (!jet_stream_spec(&spec, buf_span(&self->name), buf_span(&config), span_of(""), why)) {
        return false;
    }
    struct stream_spec_view native = stream_spec_view(buf_span(&spec));
    if (native.timers) { /* its schedules would become plain records, and never fire */
        buf_append_text(why, "copying a stream with allow_msg_schedules" JET_UNSUPPORTED);
        return false;
    }
    buf_set(&self->spec, buf_span(&spec));
    if (!native.table) { /* a copy that was a table stays one, but must lose these limits */
        VIEW_WRITE(&self->spec, stream_spec, WITH(per_key, 0), WITH(tombstone_ms, 0));
    }
    self->traits = jet_traits_of(buf_span(&spec));
    self->takes_consumer =
        native.retention == 0 && api_number(info, "config", "max_consumers") == 0;
    remarks_make(self, info);
    return true;
}

int stream_ask(struct reader *self, bool lists_removed, struct buf *why)
{
    LOCAL_OBJECT(info);
    LOCAL_OBJECT(state);
    LOCAL_OBJECT(cluster);
    LOCAL_BUF(deleted);
    int result = api_ask(self->connection, "STREAM.INFO.", buf_text(&self->name),
                         lists_removed ? "{\"deleted_details\":true}" : "", &info, why);
    self->is_fresh = false;
    if (result != 0 || !config_take(self, &info, why)) {
        return result != 0 ? result : ERR_BAD_CONFIG;
    }
    if (!jet_answer_read(&state, jet_json(&info, "state")) || state.count == 0 ||
        !jet_object_read(&cluster, jet_json(&info, "cluster")) || api_lacks_leader(&info)) {
        buf_append_text(why, "NATS: the stream has no leader"); /* a follower may be behind */
        return ERR_AGAIN;
    }
    self->is_fresh = true;
    self->keeps_created = api_keeps_created(&info);
    /* In a cluster, a server may count only its own consumers. */
    self->has_no_consumers =
        span_is(jet_json(&state, "consumer_count"), "0") && jet_text(&cluster, "name").size == 0;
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
