/* driver: lets the scenarios use librailgun. README.md describes its lines.
 *
 * Owns one client and what is opened with it. It only translates, and never repeats a call. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/railgun.h"
#include "common/base/hex.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/span.h"

enum { MAX_SOURCES = 32, FLUSH_MS = 120000 };

/* A reader, a consumer or a subscription. */
struct source {
    char *name; /* NULL: unused */
    struct rg_reader *reader;
    struct rg_consumer *consumer;
    struct rg_subscription *subscription;
    struct rg_bytes reply_to; /* of the message that was taken last */
};

static struct rg_client *client;
static struct source sources[MAX_SOURCES];
static json_t *command, *answer;
static struct rg_published published;
static uint64_t key_offset;
/* Memory that is freed after each command. */
static void **scratch;
static size_t scratch_count, scratch_capacity;

/* --- from lines to arguments --- */

static void *temporary(size_t count, size_t size)
{
    MEM_GROW(scratch, scratch_count, scratch_capacity, 64);
    scratch[scratch_count] = mem_new_array(count + 1, size);
    return scratch[scratch_count++];
}

static json_t *field(const char *name)
{
    return json_object_get(command, name);
}

static const char *text(const char *name)
{
    return json_string_value(field(name));
}

static uint64_t number_in(const json_t *object, const char *name)
{
    return (uint64_t) json_integer_value(json_object_get(object, name));
}

static uint64_t number(const char *name)
{
    return number_in(command, name);
}

static bool flag(const char *name)
{
    return json_is_true(field(name));
}

static bool text_is(const char *name, const char *value)
{
    return text(name) != NULL && strcmp(text(name), value) == 0;
}

static struct rg_bytes bytes_of(const json_t *data)
{
    const json_t *hex = json_object_get(data, "hex");
    if (hex == NULL) {
        return (struct rg_bytes){json_string_value(data), json_string_length(data)};
    }
    size_t size = json_string_length(hex) / 2;
    uint8_t *bytes = temporary(size, 1);
    INVARIANT(hex_read(span_of(json_string_value(hex)), bytes, size));
    return (struct rg_bytes){bytes, size};
}

static struct rg_when *when_of(const json_t *given)
{
    struct rg_when *when = temporary(1, sizeof *when);
    *when = (struct rg_when){.name = json_string_value(json_object_get(given, "name")),
                             .after_ms = number_in(given, "after_ms"),
                             .at_us = number_in(given, "at_ms") * 1000,
                             .every_ms = number_in(given, "every_ms"),
                             .cron = json_string_value(json_object_get(given, "cron")),
                             .zone = json_string_value(json_object_get(given, "zone"))};
    return when;
}

static bool is_for_timers(const json_t *output)
{
    return json_object_get(output, "timer") != NULL || json_object_get(output, "cancel") != NULL;
}

static struct rg_message message_of(const json_t *message)
{
    const json_t *pairs = json_object_get(message, "headers");
    size_t count = json_array_size(pairs);
    struct rg_header *headers = temporary(count + 3, sizeof *headers);
    for (size_t i = 0; i < count; i++) {
        headers[i].name = bytes_of(json_array_get(json_array_get(pairs, i), 0));
        headers[i].value = bytes_of(json_array_get(json_array_get(pairs, i), 1));
    }
    if (number_in(message, "priority") != 0) {
        headers[count++] = rg_with_priority((unsigned) number_in(message, "priority"));
    }
    if (is_for_timers(message)) {
        struct rg_when *when = when_of(json_object_get(message, "timer"));
        headers[count++] = rg_with_timer(when);
        if (json_object_get(message, "cancel") != NULL) {
            when->name = json_string_value(json_object_get(message, "cancel"));
            headers[count++] = rg_with_null();
        }
    }
    return (struct rg_message){.payload = bytes_of(json_object_get(message, "payload")),
                               .id = bytes_of(json_object_get(message, "id")),
                               .key = bytes_of(json_object_get(message, "key")),
                               .headers = headers,
                               .header_count = count};
}

static struct rg_message *messages_of(const json_t *list)
{
    struct rg_message *messages = temporary(json_array_size(list), sizeof *messages);
    for (size_t i = 0; i < json_array_size(list); i++) {
        messages[i] = message_of(json_array_get(list, i));
    }
    return messages;
}

static struct rg_start start(void)
{
    static const struct {
        const char *name;
        enum rg_start_at at;
        uint64_t factor;
    } forms[] = {{"offset", RG_START_OFFSET, 1},
                 {"last", RG_START_LAST_N, 1},
                 {"time_ms", RG_START_TIME, 1000}};
    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        const json_t *value = json_object_get(field("start"), forms[i].name);
        if (value != NULL) {
            return (struct rg_start){forms[i].at,
                                     (uint64_t) json_integer_value(value) * forms[i].factor};
        }
    }
    enum rg_start_at at = text_is("start", "first") ? RG_START_FIRST : RG_START_DEFAULT;
    return (struct rg_start){text_is("start", "latest") ? RG_START_LATEST : at, 0};
}

static enum rg_group_mode mode(void)
{
    return text_is("mode", "shared")      ? RG_MODE_SHARED
           : text_is("mode", "exclusive") ? RG_MODE_EXCLUSIVE
           : text_is("mode", "relaxed")   ? RG_MODE_EXCLUSIVE_RELAXED
           : text_is("mode", "keyed")     ? RG_MODE_KEYED
                                          : RG_MODE_DEFAULT;
}

static struct source *new_source(void)
{
    struct source *source = sources;
    while (source->name != NULL) {
        INVARIANT(++source < sources + MAX_SOURCES);
    }
    source->name = mem_strdup(text("as"));
    return source;
}

static struct source *named_source(void)
{
    struct source *source = sources;
    while (source->name == NULL || !text_is("of", source->name)) {
        INVARIANT(++source < sources + MAX_SOURCES);
    }
    return source;
}

/* --- from results to lines --- */

static json_t *hex_of(struct rg_bytes bytes)
{
    struct buf hex = {0};
    hex_append(&hex, span_make(bytes.data, bytes.size));
    json_t *json = json_string_nocheck(buf_text(&hex));
    buf_release(&hex);
    return json;
}

static void add_header(json_t *headers, const struct rg_header *header)
{
    json_array_append_new(headers, json_pack("[oo]", hex_of(header->name), hex_of(header->value)));
}

static json_t *record_json(const struct rg_record *record)
{
    json_t *headers = json_array();
    struct rg_header header;
    for (size_t cursor = 0; rg_record_header(record, &cursor, &header);) {
        add_header(headers, &header);
    }
    uint64_t ttl_ms = 0;
    (void) rg_record_ttl_ms(record, &ttl_ms);
    return json_pack("{sI so so so so sI sb sI si}", "offset", (json_int_t) record->offset,
                     "payload", hex_of(record->payload), "key", hex_of(record->key), "id",
                     hex_of(record->id), "headers", headers, "attempt",
                     (json_int_t) record->attempt, "is_null", rg_record_is_null(record), "ttl_ms",
                     (json_int_t) ttl_ms, "priority", (int) rg_record_priority(record));
}

static json_t *timer_json(const struct rg_timer *timer)
{
    static const char *const changes[] = {"", "created", "moved", "unchanged"};
    json_t *runs = json_array();
    for (size_t i = 0; i < 3 && timer->due_us[i] != 0; i++) {
        json_array_append_new(runs, json_integer((json_int_t) timer->due_us[i] / 1000));
    }
    return json_pack("{ss so sI ss ss ss so}", "name", timer->name, "runs", runs, "every_ms",
                     (json_int_t) timer->every_ms, "cron", timer->cron, "zone", timer->zone,
                     "change", changes[timer->change], "record",
                     timer->record != NULL ? record_json(timer->record) : json_null());
}

static json_t *delivery_json(const struct rg_es_delivery *delivery)
{
    json_t *headers = json_array();
    struct rg_header header;
    for (size_t cursor = 0; rg_es_header(delivery, &cursor, &header);) {
        add_header(headers, &header);
    }
    return json_pack("{ss% so so}", "topic", delivery->topic.data, delivery->topic.size, "payload",
                     hex_of(delivery->payload), "headers", headers);
}

static void say_number(const char *name, uint64_t value)
{
    json_object_set_new(answer, name, json_integer((json_int_t) value));
}

static void say_error(int result)
{
    json_object_set_new(answer, "error",
                        json_pack("{si ss ss sI sI}", "code", -result, "name",
                                  rg_error_name(result), "cause", rg_last_error(client),
                                  "next_offset", (json_int_t) published.next_offset, "key_offset",
                                  (json_int_t) (key_offset != RG_ABSENT ? key_offset : 0)));
}

/* Wait for calls in the background. Their failures are in `results`. */
static int say_results(const int64_t *results, size_t count)
{
    (void) rg_flush(client, FLUSH_MS);
    json_t *list = json_array();
    for (size_t i = 0; i < count; i++) {
        json_array_append_new(list, json_integer(results[i]));
    }
    json_object_set_new(answer, "results", list);
    return RG_OK;
}

/* --- the commands --- */

static void close_source(struct source *source)
{
    rg_reader_close(&source->reader);
    rg_consumer_close(&source->consumer);
    rg_subscription_close(&source->subscription);
    MEM_FREE(source->name);
}

static int do_connect(void)
{
    struct rg_options options = {.namespace_ = text("namespace"),
                                 .connect_timeout_ms = (uint32_t) number("timeout_ms"),
                                 .request_timeout_ms = (uint32_t) number("timeout_ms")};
    return rg_connect(text("server"), &options, &client);
}

static int do_disconnect(void)
{
    rg_close(&client);
    for (size_t i = 0; i < MAX_SOURCES; i++) {
        close_source(&sources[i]);
    }
    return RG_OK;
}

static int do_ensure_stream(void)
{
    struct rg_stream_spec spec = {.version = number("version"),
                                  .max_records = number("max_records"),
                                  .record_max_bytes = number("record_max_bytes")};
    if (text("dedup") != NULL) {
        spec.dedup = text_is("dedup", "required") ? RG_DEDUP_REQUIRED : RG_DEDUP_OPTIONAL;
    }
    struct rg_stream_keys keys = {.table = flag("table") ? RG_YES : RG_CHOICE_UNSET,
                                  .per_key = number("per_key")};
    if (flag("timers")) {
        return rg_stream_ensure_timers(client, text("stream"), &spec, NULL, &keys, RG_YES, NULL);
    }
    return rg_stream_ensure_keys(client, text("stream"), &spec, NULL, &keys, NULL);
}

static int do_ensure_group(void)
{
    struct rg_group_spec spec = {.group_mode = mode(),
                                 .ack_wait_ms = number("ack_wait_ms"),
                                 .dlq_stream = text("dlq_stream"),
                                 .dlq_max_failed = number("dlq_max_failed")};
    struct rg_group_keys keys = {.filter = text("filter")};
    if (field("priorities") != NULL) {
        size_t count = json_array_size(field("priorities"));
        uint64_t *weights = temporary(count, sizeof *weights);
        for (size_t i = 0; i < count; i++) {
            weights[i] = (uint64_t) json_integer_value(json_array_get(field("priorities"), i));
        }
        struct rg_group_jobs jobs = {RG_YES, weights, count, number("rate"), number("rate_per_ms")};
        return rg_group_ensure_jobs(client, text("stream"), text("group"), &spec, &keys, NULL,
                                    &jobs, NULL);
    }
    return rg_group_ensure_with(client, text("stream"), text("group"), &spec, &keys, NULL);
}

static int do_describe(void)
{
    struct rg_stream_info info = {0};
    int result = rg_stream_describe(client, text("stream"), &info);
    say_number("first_offset", info.first_offset);
    say_number("next_offset", info.next_offset);
    return result;
}

static int do_delete_stream(void)
{
    return rg_stream_delete(client, text("stream"));
}

static int do_purge(void)
{
    return rg_stream_purge(client, text("stream"), &(struct rg_purge){.keep = number("keep")},
                           NULL);
}

static int do_seek(void)
{
    return rg_group_seek(client, text("stream"), text("group"), start(), RG_GAP_ERROR, NULL);
}

static int do_delete_group(void)
{
    return rg_group_delete(client, text("stream"), text("group"));
}

static int publish(const struct rg_message *messages, size_t count)
{
    struct rg_expect expect = {.next_offset = number("expect_offset")};
    expect.what = field("expect_offset") != NULL ? RG_EXPECT_NEXT_OFFSET : RG_EXPECT_NOTHING;
    int result = rg_publish_batch(client, text("stream"), messages, count, &expect, &published);
    say_number("offset", published.base_offset);
    return result;
}

static int do_publish(void)
{
    struct rg_message message = message_of(field("message"));
    return publish(&message, 1);
}

static int do_publish_batch(void)
{
    return publish(messages_of(field("messages")), json_array_size(field("messages")));
}

static void on_published(void *ud, int result, uint64_t offset)
{
    *(int64_t *) ud = result == RG_OK || result == RG_DUPLICATE ? (int64_t) offset : result;
}

static int do_publish_many(void)
{
    size_t count = json_array_size(field("messages"));
    const struct rg_message *messages = messages_of(field("messages"));
    int64_t *results = temporary(count, sizeof *results);
    for (size_t i = 0; i < count; i++) {
        int result =
            rg_publish_async(client, text("stream"), &messages[i], on_published, &results[i]);
        if (result != RG_OK) {
            results[i] = result;
        }
    }
    return say_results(results, count);
}

static int say_timer(int result, struct rg_timer *timer)
{
    if (result == RG_OK) {
        json_object_update_new(answer, timer_json(timer));
        rg_timer_free(timer);
    }
    return result;
}

static int do_schedule(void)
{
    struct rg_message message = message_of(field("message"));
    struct rg_timer timer;
    return say_timer(rg_schedule(client, text("stream"), &message, when_of(field("when")), &timer),
                     &timer);
}

static int do_cancel(void)
{
    bool is_on_its_way = false;
    int result = rg_timer_cancel(client, text("stream"), text("name"), &is_on_its_way);
    json_object_set_new(answer, "run_on_its_way", json_boolean(is_on_its_way));
    return result;
}

static int do_timer(void)
{
    struct rg_timer timer;
    return say_timer(rg_timer_get(client, text("stream"), text("name"), &timer), &timer);
}

static int do_timers(void)
{
    json_t *list = json_array();
    struct rg_timers last = {0};
    int result = RG_OK;
    do {
        struct rg_timers page = {0};
        result = rg_timer_list(client, text("stream"), last.next, 0, &page);
        for (size_t i = 0; i < page.count; i++) {
            json_array_append_new(list, timer_json(&page.items[i]));
        }
        rg_timers_free(&last);
        last = page;
    } while (last.next.size != 0);
    rg_timers_free(&last);
    json_object_set_new(answer, "timers", list);
    return result;
}

static int do_get(void)
{
    struct rg_record *record = NULL;
    int result = rg_get(client, text("stream"), bytes_of(field("key")), &record);
    json_object_set_new(answer, "record", record != NULL ? record_json(record) : json_null());
    rg_record_free(&record);
    return result;
}

static int do_put(void)
{
    struct rg_message message = message_of(command);
    struct rg_put_options options = {number("if_offset"), number("ttl_ms")};
    if (field("if_offset") != NULL && options.if_offset == 0) {
        options.if_offset = RG_ABSENT;
    }
    int result = field("payload") != NULL
                     ? rg_put(client, text("stream"), &message, &options, &key_offset)
                     : rg_delete(client, text("stream"), message.key, &options, &key_offset);
    say_number("offset", key_offset);
    return result;
}

static int do_remove(void)
{
    struct rg_remove what = {.first = number("offset"),
                             .key = bytes_of(field("key")),
                             .filter = text("filter"),
                             .keep = number("keep")};
    uint64_t removed = 0;
    int result = rg_stream_remove(client, text("stream"), &what, &removed);
    say_number("removed", removed);
    return result;
}

static int do_erase(void)
{
    struct rg_remove what = {.key = bytes_of(field("key"))};
    uint64_t removed = 0;
    int result = rg_stream_erase(client, text("stream"), &what, flag("wait"), &removed);
    say_number("removed", removed);
    return result;
}

static int do_catch_up(void)
{
    struct rg_reader *reader = named_source()->reader;
    struct rg_record record;
    json_t *records = json_array();
    int result = RG_OK;
    while (result == RG_OK && !rg_reader_caught_up(reader)) {
        result = rg_reader_next(reader, FLUSH_MS, &record);
        if (result == RG_OK && !rg_record_is_null(&record)) {
            json_array_append_new(records, record_json(&record));
        }
    }
    json_object_set_new(answer, "records", records);
    return result == RG_ERR_AGAIN ? RG_OK : result;
}

static int do_read(void)
{
    struct rg_read_options options = {.filter = text("filter"),
                                      .key = bytes_of(field("key")),
                                      .last_per_key = flag("last_per_key")};
    return rg_reader_open_with(client, text("stream"), start(), &options, &new_source()->reader);
}

static int do_consume(void)
{
    struct rg_consume_options options = {
        .start = start(), .mode = mode(), .prefetch_messages = (uint32_t) number("prefetch")};
    return rg_consume_with(client, text("stream"), text("group"), &options, text("filter"),
                           flag("transactional") ? RG_CONSUME_TRANSACTIONAL : 0,
                           &new_source()->consumer);
}

static int do_subscribe(void)
{
    size_t count = json_array_size(field("matchers"));
    const char **matchers = temporary(count, sizeof *matchers);
    for (size_t i = 0; i < count; i++) {
        matchers[i] = json_string_value(json_array_get(field("matchers"), i));
    }
    struct rg_subscribe_options options = {
        .matchers = matchers, .matcher_count = count, .group = text("group")};
    return rg_subscribe(client, &options, &new_source()->subscription);
}

static int take_one(struct source *source, uint32_t wait_ms, json_t *records)
{
    if (source->subscription != NULL) {
        struct rg_es_delivery delivery;
        int result = rg_subscription_next(source->subscription, wait_ms, &delivery);
        if (result == RG_OK) {
            source->reply_to = delivery.reply_to;
            json_array_append_new(records, delivery_json(&delivery));
        }
        return result;
    }
    struct rg_record record;
    int result = source->reader != NULL ? rg_reader_next(source->reader, wait_ms, &record)
                                        : rg_consumer_next(source->consumer, wait_ms, &record);
    if (result == RG_OK) {
        json_array_append_new(records, record_json(&record));
    }
    return result;
}

static int do_take(void)
{
    json_t *records = json_array();
    int result = RG_OK;
    while (result == RG_OK && json_array_size(records) < number("count")) {
        result = take_one(named_source(), (uint32_t) number("wait_ms"), records);
    }
    json_object_set_new(answer, "records", records);
    return result == RG_ERR_AGAIN ? RG_OK : result;
}

static int do_ack(void)
{
    struct rg_consumer *consumer = named_source()->consumer;
    int result = RG_OK;
    for (size_t i = 0; result == RG_OK && i < json_array_size(field("offsets")); i++) {
        uint64_t offset = (uint64_t) json_integer_value(json_array_get(field("offsets"), i));
        result = (flag("sync") ? rg_ack_sync : rg_ack)(consumer, offset, offset);
    }
    return result;
}

static int do_nack(void)
{
    struct rg_nack nack = {
        .delay_ms = number("delay_ms"), .reject = flag("reject"), .reason = text("reason")};
    return rg_nack_with(named_source()->consumer, number("offset"), number("offset"), &nack);
}

static struct rg_txn txn_of(const json_t *commit)
{
    const json_t *inputs = json_object_get(commit, "offsets");
    uint64_t *offsets = temporary(json_array_size(inputs), sizeof *offsets);
    for (size_t i = 0; i < json_array_size(inputs); i++) {
        offsets[i] = (uint64_t) json_integer_value(json_array_get(inputs, i));
    }
    const json_t *list = json_object_get(commit, "outputs");
    const struct rg_message *messages = messages_of(list);
    struct rg_output *outputs = temporary(json_array_size(list), sizeof *outputs);
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *stream = json_object_get(json_array_get(list, i), "stream");
        size_t size = json_string_length(stream) + sizeof "._timers";
        char *name = temporary(size, 1);
        (void) snprintf(name, size, "%s%s", json_string_value(stream),
                        is_for_timers(json_array_get(list, i)) ? "._timers" : "");
        outputs[i] = (struct rg_output){name, &messages[i], 1};
    }
    return (struct rg_txn){offsets, json_array_size(inputs), outputs, json_array_size(list)};
}

static void on_committed(void *ud, int result)
{
    *(int64_t *) ud = result;
}

static int do_commit(void)
{
    size_t count = json_array_size(field("commits"));
    int64_t *results = temporary(count, sizeof *results);
    for (size_t i = 0; i < count; i++) {
        struct rg_txn txn = txn_of(json_array_get(field("commits"), i));
        int result = rg_commit_async(named_source()->consumer, &txn, on_committed, &results[i]);
        if (result != RG_OK) {
            results[i] = result;
        }
    }
    return say_results(results, count);
}

static int do_close(void)
{
    close_source(named_source());
    return RG_OK;
}

static int do_send(void)
{
    struct rg_message given = message_of(command);
    struct rg_es_message message = {.topic = text("topic"),
                                    .payload = given.payload,
                                    .headers = given.headers,
                                    .header_count = given.header_count};
    return rg_es_publish_batch(client, NULL, &message, 1);
}

static int do_request(void)
{
    struct rg_bytes payload = bytes_of(field("payload"));
    void *reply = NULL;
    size_t size = 0;
    int result = rg_request(client, text("topic"), payload.data, payload.size,
                            (uint32_t) number("timeout_ms"), &reply, &size);
    json_object_set_new(answer, "payload", hex_of((struct rg_bytes){reply, size}));
    rg_free(reply);
    return result;
}

static int do_reply(void)
{
    struct rg_bytes payload = bytes_of(field("payload"));
    return rg_reply(client, named_source()->reply_to, payload.data, payload.size);
}

static int run_command(void)
{
    static const struct {
        const char *op;
        int (*run)(void);
    } commands[] = {
        {"connect", do_connect},
        {"disconnect", do_disconnect},
        {"ensure_stream", do_ensure_stream},
        {"ensure_group", do_ensure_group},
        {"describe", do_describe},
        {"delete_stream", do_delete_stream},
        {"purge", do_purge},
        {"seek", do_seek},
        {"delete_group", do_delete_group},
        {"publish", do_publish},
        {"publish_batch", do_publish_batch},
        {"publish_many", do_publish_many},
        {"schedule", do_schedule},
        {"cancel", do_cancel},
        {"timer", do_timer},
        {"timers", do_timers},
        {"get", do_get},
        {"put", do_put},
        {"remove", do_remove},
        {"erase", do_erase},
        {"catch_up", do_catch_up},
        {"read", do_read},
        {"consume", do_consume},
        {"subscribe", do_subscribe},
        {"take", do_take},
        {"ack", do_ack},
        {"nack", do_nack},
        {"commit", do_commit},
        {"close", do_close},
        {"send", do_send},
        {"request", do_request},
        {"reply", do_reply},
    };
    size_t i = 0;
    while (!text_is("op", commands[i].op)) {
        INVARIANT(++i < sizeof commands / sizeof *commands);
    }
    return commands[i].run();
}

int main(void)
{
    while ((command = json_loadf(stdin, JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL, NULL)) != NULL) {
        answer = json_object();
        int result = run_command();
        if (result != RG_OK) {
            say_error(result);
        }
        INVARIANT(json_dumpf(answer, stdout, JSON_COMPACT) == 0);
        INVARIANT(puts("") >= 0 && fflush(stdout) == 0);
        json_decref(command);
        json_decref(answer);
        while (scratch_count > 0) {
            mem_free(scratch[--scratch_count]);
        }
    }
    mem_free(scratch);
    return do_disconnect();
}
