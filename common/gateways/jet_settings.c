/* jet_settings: see the header. Must never pass on a client's bytes unparsed, or drop a setting
 * that asks for something. */
#include "common/gateways/jet_settings.h"

#include <stdlib.h>

#include "common/base/json_reader.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/base/text.h"

#define ZERO_TIME "0001-01-01T00:00:00Z"

/* A negative LIMIT is -1, and a negative NUMBER is the default. */
enum type { NUMBER, LIMIT, FLAG, TEXT, TEXTS, PAIRS, DURATIONS, CONSUMER_LIMITS, PLACEMENT };

struct setting {
    const char *name;
    enum type type;
    const char *usual;   /* the default, as JSON; NULL: the member is left out */
    const char *choices; /* NULL: any value */
};

static const struct setting stream_settings[] = {
    {"max_msgs_per_subject", LIMIT, "-1", NULL},
    {"name", TEXT, NULL, NULL},
    {"description", TEXT, NULL, NULL},
    {"subjects", TEXTS, NULL, NULL},
    {"retention", TEXT, "\"limits\"", "limits interest workqueue"},
    {"max_consumers", LIMIT, "-1", NULL},
    {"max_msgs", LIMIT, "-1", NULL},
    {"max_bytes", LIMIT, "-1", NULL},
    {"max_age", NUMBER, "0", NULL},
    {"max_msg_size", LIMIT, "-1", NULL},
    {"discard", TEXT, "\"old\"", "old new"},
    {"storage", TEXT, "\"file\"", "file memory"},
    {"num_replicas", NUMBER, "1", NULL},
    {"duplicate_window", NUMBER, "0", NULL},
    {"compression", TEXT, "\"none\"", "none s2"},
    {"allow_direct", FLAG, "false", NULL},
    {"no_ack", FLAG, NULL, NULL},
    {"deny_delete", FLAG, "false", NULL},
    {"deny_purge", FLAG, "false", NULL},
    {"metadata", PAIRS, NULL, NULL},
    {"sealed", FLAG, "false", NULL},
    {"mirror_direct", FLAG, "false", NULL}, /* means nothing without a mirror */
    {"allow_rollup_hdrs", FLAG, "false", NULL},
    {"allow_msg_ttl", FLAG, "false", NULL},
    {"allow_msg_schedules", FLAG, NULL, NULL},
    {"subject_delete_marker_ttl", NUMBER, NULL, NULL},
    {"discard_new_per_subject", FLAG, NULL, NULL},
    {"consumer_limits", CONSUMER_LIMITS, "{}", NULL},
    {"placement", PLACEMENT, NULL, NULL},
    {"first_seq", NUMBER, NULL, "1"},
    {"persist_mode", TEXT, NULL, "default async"},
    {0},
};

static const struct setting group_settings[] = {
    {"name", TEXT, NULL, NULL},
    {"durable_name", TEXT, NULL, NULL},
    {"description", TEXT, NULL, NULL},
    {"deliver_policy", TEXT, "\"all\"",
     "all last new by_start_sequence by_start_time last_per_subject"},
    {"opt_start_seq", NUMBER, NULL, NULL},
    {"opt_start_time", TEXT, NULL, NULL},
    {"ack_policy", TEXT, "\"none\"", "none all explicit"},
    {"ack_wait", LIMIT, "30000000000", NULL},
    {"max_deliver", LIMIT, "-1", NULL},
    {"backoff", DURATIONS, NULL, NULL},
    {"filter_subject", TEXT, NULL, NULL},
    {"filter_subjects", TEXTS, NULL, NULL},
    {"replay_policy", TEXT, "\"instant\"", "instant original"},
    {"sample_freq", TEXT, NULL, NULL},
    {"rate_limit_bps", NUMBER, NULL, NULL},
    {"max_waiting", NUMBER, "512", NULL},
    {"max_ack_pending", LIMIT, "1000", NULL},
    {"flow_control", FLAG, NULL, NULL},
    {"idle_heartbeat", NUMBER, NULL, NULL},
    {"headers_only", FLAG, NULL, NULL},
    {"max_batch", NUMBER, NULL, NULL},
    {"max_expires", NUMBER, NULL, NULL},
    {"max_bytes", NUMBER, NULL, NULL},
    {"deliver_subject", TEXT, NULL, NULL},
    {"deliver_group", TEXT, NULL, NULL},
    {"inactive_threshold", NUMBER, NULL, NULL},
    {"num_replicas", NUMBER, "0", NULL},
    {"mem_storage", FLAG, NULL, NULL},
    {"pause_until", TEXT, NULL, NULL},
    {"metadata", PAIRS, NULL, NULL},
    {0},
};

/* Features that Railgun lacks, where the setting's name does not say enough. */
static const struct {
    const char *settings;
    const char *name;
} features[] = {
    {"allow_msg_counter", "counters"},
    {"allow_atomic", "atomic batches"},
    {"allow_batched", "fast batches"},
    {"priority_groups priority_policy priority_timeout group min_pending min_ack_pending priority",
     "priority groups"},
};

static const struct setting *table_of(enum gateway_kind kind)
{
    return kind == GATEWAY_STREAM ? stream_settings : group_settings;
}

/* --- values that ask for nothing --- */

/* A stream or subject may well be called "default". */
static bool is_unused_text(struct span text, struct span name)
{
    return text.size == 0 || span_is(text, ZERO_TIME) ||
           (text_is_among(text, "none default") && name.size != 0 &&
            !text_is_among(name, "name src dest cluster"));
}

bool jet_is_unused(struct span json)
{
    LOCAL_BUF(copy);
    if (json.size == 0) {
        return true;
    }
    buf_append(&copy, json);
    struct parser parser = {copy.data, copy.data + copy.size, NULL};
    struct span name = span_of("value"); /* of the next value; empty: it is in an array */
    bool is_unused = true;
    while (is_unused && parser.at < parser.end) {
        const uint8_t *start = parser.at;
        if (*start != '\0' && strchr("{}[], \t\r\n", *start) != NULL) {
            name.size = *parser.at++ > ' ' ? 0 : name.size;
        } else if (*start != '"') {
            parser_skip(&parser);
            is_unused = text_is_among(span_make(start, (size_t) (parser.at - start)),
                                      "null false 0 0.0 -1");
        } else {
            struct text text = parser_text(&parser);
            if (parser_take(&parser, ':')) {
                name = span_make(text.data, text.size);
            } else {
                is_unused = is_unused_text(span_make(text.data, text.size), name);
            }
        }
    }
    return is_unused && parser.problem == NULL;
}

bool jet_object_has_only(const struct jet_object *self, const char *names, struct buf *problem)
{
    for (size_t i = 0; i < self->count; i++) {
        struct span name = self->members[i].name;
        if (text_is_among(name, names) || jet_is_unused(self->members[i].json)) {
            continue;
        }
        buf_printf(problem, "%s" JET_UNSUPPORTED, STR_ESCAPE(64, name));
        for (size_t k = 0; k < sizeof(features) / sizeof(features[0]); k++) {
            if (text_is_among(name, features[k].settings)) {
                buf_printf(problem, ": it has no %s", features[k].name);
            }
        }
        return false;
    }
    return true;
}

/* For known settings. An empty text in a list or in metadata is something. */
static bool is_absent(struct span json)
{
    return json.size == 0 || text_is_among(json, "null false 0 0.0 \"\"") ||
           ((json.data[0] == '[' || json.data[0] == '{') &&
            memchr(json.data, '"', json.size) == NULL &&
            memchr(json.data, '-', json.size) == NULL && jet_is_unused(json));
}

/* --- lists --- */

void jet_texts_release(struct jet_texts *self)
{
    buf_release(&self->bytes);
    mem_free(self->items);
}

/* Equal texts keep their order. */
static int text_compare(const void *a, const void *b)
{
    const struct span *one = a;
    const struct span *other = b;
    int order = span_compare(*one, *other);
    return order != 0 ? order : (one->data > other->data) - (one->data < other->data);
}

void jet_texts_sort(struct jet_texts *self)
{
    if (self->count != 0) {
        size_t width = self->is_object ? 2 : 1;
        qsort(self->items, self->count / width, width * sizeof(struct span), text_compare);
    }
}

bool jet_texts_read(struct jet_texts *self, struct span json, bool is_object)
{
    size_t capacity = 0;
    self->is_object = is_object;
    if (is_absent(json)) {
        return true;
    }
    buf_append(&self->bytes, json);
    struct parser parser = {self->bytes.data, self->bytes.data + json.size, NULL};
    (void) parser_expect(&parser, is_object ? '{' : '[');
    while (parser.problem == NULL && !parser_take(&parser, is_object ? '}' : ']')) {
        if (self->count != 0) {
            (void) parser_expect(&parser, is_object && self->count % 2 == 1 ? ':' : ',');
        }
        struct text text = parser_text(&parser);
        MEM_GROW(self->items, self->count, capacity, 8);
        self->items[self->count++] = span_make(text.data, text.size);
    }
    if (parser.problem != NULL || (is_object && self->count % 2 == 1)) {
        self->count = 0;
        return false;
    }
    return true;
}

static bool texts_put(struct json_writer *out, const char *name, struct span json)
{
    LOCAL_TEXTS(texts);
    bool is_valid = jet_texts_read(&texts, json, false);
    JSON_ARRAY (out, name) {
        for (size_t i = 0; i < texts.count; i++) {
            json_put_text(out, NULL, texts.items[i]);
        }
    }
    return is_valid;
}

static bool pairs_put(struct json_writer *out, struct span json)
{
    LOCAL_TEXTS(texts);
    bool is_valid = jet_texts_read(&texts, json, true);
    JSON_OBJECT (out, NULL) {
        for (size_t i = 0; i + 1 < texts.count; i += 2) {
            json_put_name(out, texts.items[i]);
            json_put_text(out, NULL, texts.items[i + 1]);
        }
    }
    return is_valid;
}

/* Take the next number of a JSON array. Returns 0 at its end, and for anything else. */
static uint64_t number_take(struct span *array)
{
    struct span item = str_take(array, ',');
    uint64_t number = 0;
    size_t begin = item.size != 0 && item.data[0] == '[';
    size_t end = item.size - (item.size > begin && item.data[item.size - 1] == ']');
    return item.size != 0 &&
                   str_to_u64(str_trim(span_make(item.data + begin, end - begin)), &number) == 0
               ? min_u64(number, INT64_MAX)
               : 0;
}

uint64_t jet_backoff_ms(struct span array, uint64_t attempt)
{
    uint64_t ns = 0;
    for (; attempt != 0 && array.size != 0; attempt--) {
        ns = number_take(&array);
    }
    return (ns + JET_NS_PER_MS - 1) / JET_NS_PER_MS;
}

uint64_t jet_backoff_first_ns(struct span array)
{
    return array.size != 0 ? number_take(&array) : 0;
}

static bool durations_put(struct json_writer *out, struct span array)
{
    uint64_t ns = array.data[0] == '[';
    JSON_ARRAY (out, NULL) {
        while (ns != 0 && array.size != 0) {
            ns = number_take(&array);
            json_put_number(out, NULL, ns);
        }
    }
    return ns != 0;
}

/* --- the normal form --- */

static bool consumer_limits_put(struct json_writer *out, struct span json)
{
    static const char *const names[] = {"inactive_threshold", "max_ack_pending"};
    LOCAL_OBJECT(limits);
    LOCAL_BUF(ignored);
    bool is_valid = jet_object_read(&limits, json);
    JSON_OBJECT (out, NULL) {
        for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
            uint64_t number = jet_number(&limits, names[i]);
            if (number != 0 || span_is(jet_json(&limits, names[i]), "-1")) {
                json_put_signed(out, names[i], number != 0 ? (int64_t) number : -1);
            }
            is_valid = is_valid && (number != 0 || jet_is_unused(jet_json(&limits, names[i])));
        }
    }
    return is_valid && jet_object_has_only(&limits, "inactive_threshold max_ack_pending", &ignored);
}

static bool placement_put(struct json_writer *out, struct span json)
{
    LOCAL_OBJECT(placement);
    LOCAL_BUF(ignored);
    bool is_valid = jet_object_read(&placement, json);
    struct span cluster = jet_text(&placement, "cluster");
    struct span tags = jet_json(&placement, "tags");
    JSON_OBJECT (out, NULL) {
        if (cluster.size != 0) {
            json_put_text(out, "cluster", cluster);
        }
        if (!jet_is_unused(tags)) {
            is_valid = texts_put(out, "tags", tags) && is_valid;
        }
    }
    return is_valid && jet_object_has_only(&placement, "cluster tags", &ignored);
}

static enum jet_validity value_put(struct json_writer *out, const struct setting *setting,
                                   const struct jet_object *object)
{
    struct span json = jet_json(object, setting->name);
    struct span text = jet_text(object, setting->name);
    uint64_t number = jet_number(object, setting->name);
    bool is_valid = true;
    bool is_supported =
        setting->choices == NULL || text_is_among(text.size != 0 ? text : json, setting->choices);
    switch (setting->type) {
    case NUMBER:
    case LIMIT:
        json_put_signed(out, NULL, number != 0 ? (int64_t) number : -1);
        is_valid = number != 0 || json.data[0] == '-';
        break;
    case FLAG:
        json_put_flag(out, NULL, true);
        is_valid = span_is(json, "true");
        break;
    case TEXT:
        json_put_text(out, NULL, text);
        is_valid = text.size != 0 && (is_supported || span_is(text, "flow_control"));
        break;
    case TEXTS:
        is_valid = texts_put(out, NULL, json);
        break;
    case PAIRS:
        is_valid = pairs_put(out, json);
        break;
    case DURATIONS:
        is_valid = durations_put(out, json);
        break;
    case CONSUMER_LIMITS:
        is_supported = consumer_limits_put(out, json);
        break;
    case PLACEMENT:
    default:
        is_supported = placement_put(out, json);
    }
    return !is_valid ? JET_IS_MALFORMED : !is_supported ? JET_IS_UNSUPPORTED : JET_IS_VALID;
}

static bool is_given(const struct setting *setting, struct span json)
{
    if (is_absent(json) || (setting->type == NUMBER && json.data[0] == '-')) {
        return false;
    }
    return !text_is_among(span_of(setting->name), "placement persist_mode pause_until") ||
           !jet_is_unused(json);
}

bool jet_setting_applies(const struct jet_object *config, struct span name)
{
    if (text_is_among(name, "ack_wait max_ack_pending")) {
        struct span policy = jet_text(config, "ack_policy");
        return policy.size != 0 && !span_is(policy, "none");
    }
    return !span_is(name, "max_waiting") || jet_text(config, "deliver_subject").size == 0;
}

/* Write the given value if it is valid, and else the default. */
static enum jet_validity setting_put(struct json_writer *out, const struct setting *setting,
                                     const struct jet_object *object)
{
    LOCAL_JSON(value);
    bool has_value = is_given(setting, jet_json(object, setting->name));
    enum jet_validity validity = has_value ? value_put(&value, setting, object) : JET_IS_VALID;
    if (has_value && validity == JET_IS_VALID) {
        json_put_value(out, setting->name, json_written(&value));
    } else if (setting->usual != NULL && jet_setting_applies(object, span_of(setting->name))) {
        json_put_value(out, setting->name, span_of(setting->usual));
    }
    return validity;
}

enum jet_validity jet_settings_append(struct buf *out, enum gateway_kind kind, struct span json,
                                      struct buf *problem)
{
    LOCAL_OBJECT(object);
    LOCAL_BUF(names);
    LOCAL_JSON(normal);
    enum jet_validity result = jet_object_read(&object, json) ? JET_IS_VALID : JET_IS_MALFORMED;
    buf_append_text(problem, result != JET_IS_VALID ? "it is malformed or too long" : "");
    buf_append_text(&names, "pedantic"); /* belongs to the request */
    JSON_OBJECT (&normal, NULL) {
        for (const struct setting *setting = table_of(kind); setting->name != NULL; setting++) {
            buf_printf(&names, " %s", setting->name);
            enum jet_validity validity = setting_put(&normal, setting, &object);
            if (validity != JET_IS_VALID && result == JET_IS_VALID) {
                buf_printf(problem, "this value of %s%s", setting->name,
                           validity == JET_IS_MALFORMED ? " is invalid" : JET_UNSUPPORTED);
                result = validity;
            }
        }
    }
    buf_append(out, json_written(&normal));
    return result != JET_IS_VALID || jet_object_has_only(&object, buf_text(&names), problem)
               ? result
               : JET_IS_UNSUPPORTED;
}

bool jet_setting_is_limit(enum gateway_kind kind, const char *name)
{
    const struct setting *setting = table_of(kind);
    while (setting->name != NULL && strcmp(setting->name, name) != 0) {
        setting++;
    }
    return setting->type == LIMIT;
}

const char *jet_settings_corrected(enum gateway_kind kind, const struct jet_object *given)
{
    for (const struct setting *setting = table_of(kind); setting->name != NULL; setting++) {
        struct span json = jet_json(given, setting->name);
        if (span_begins_with(json, span_of("-")) &&
            (setting->type != LIMIT || !span_is(json, "-1"))) {
            return setting->name;
        }
    }
    return NULL;
}
