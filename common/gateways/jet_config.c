/* jet_config: see the header. Settings are written again from their values before they are stored,
 * so a specification never holds a client's malformed JSON. */
#include "common/gateways/jet_config.h"

#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#include "common/base/json.h"
#include "common/base/json_reader.h"
#include "common/base/label.h"
#include "common/base/minmax.h"
#include "common/base/text.h"
#include "common/base/topic.h"
#include "common/show/position.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#define AT(name)        RAILGUN__START__AT__AT_##name
#define RETENTION(name) RAILGUN__STREAM_SPEC__RETENTION__##name

enum { IN_FLIGHT_MAX = 1000000, DEDUP_MS = 120000, DEDUP_MS_MIN = 1000 };
enum { KEPT_SUBJECTS_SIZE_MAX = 4096 }; /* a longer list is kept only as matchers */

/* --- objects --- */

static bool is_absent(struct span json)
{
    return json.size == 0 || text_is_among(json, "null false 0 \"\" [] {}");
}

/* Clients send these values for features that they do not use. */
static bool is_unused(struct span json)
{
    return is_absent(json) ||
           text_is_among(json, "-1 \"none\" \"default\" \"0001-01-01T00:00:00Z\"");
}

static bool refuse(struct buf *problem, struct span name, const char *reason)
{
    buf_printf(problem, "%s%s", STR_ESCAPE(64, name), reason);
    return false;
}

bool jet_object_has_only(const struct jet_object *self, const char *names, struct buf *problem)
{
    for (size_t i = 0; i < self->count; i++) {
        if (!is_unused(self->members[i].json) && !text_is_among(self->members[i].name, names)) {
            return refuse(problem, self->members[i].name, JET_UNSUPPORTED);
        }
    }
    return true;
}

/* --- stored settings, subjects and times --- */

void jet_settings_read(struct jet_object *self, enum gateway_kind kind, struct span spec)
{
    (void) jet_object_read(self, gateway_setting(kind, spec, JET_SETTING_CONFIG));
}

void jet_spec_replace(struct buf *out, struct span spec, uint32_t number, struct span bytes)
{
    pb_append_without(out, spec, number);
    pb_append_bytes(out, number, bytes);
}

/* Append the fields that keep these settings. */
static void config_append(struct buf *spec, enum gateway_kind kind, struct span config,
                          struct span old)
{
    LOCAL_BUF(line);
    LOCAL_BUF(kept);
    LOCAL_OBJECT(object);
    (void) jet_object_read(&object, config);
    struct span list = jet_json(&object, "filter_subjects");
    if (list.size > KEPT_SUBJECTS_SIZE_MAX) {
        size_t start = (size_t) (list.data - object.bytes.data);
        buf_append(&kept, span_make(config.data, start));
        buf_append_text(&kept, "[]");
        config = span_after(config, start + list.size);
    }
    buf_append(&kept, config);
    label_append(&line, "", span_of(JET_SETTING_CONFIG), buf_span(&kept));
    gateway_settings_replace(kind, old, JET_SETTING_CONFIG, buf_span(&line), spec);
    if (kind == GATEWAY_GROUP) { /* a client may work on a message without being a member */
        VIEW_WRITE(spec, group_spec, .kept_while_delayed = true);
    }
}

bool nats_has_room_for_word(size_t words, size_t size)
{
    return words < TOPIC_WORDS_MAX && size + 2 <= TOPIC_SIZE_MAX;
}

/* A stream's subjects are matchers of topics. Those of keys may be longer. */
static bool matcher_append(struct buf *out, struct span subject, bool is_topic)
{
    size_t start = out->size;
    bool is_valid = subject.size != 0 && subject.data[subject.size - 1] != '.';
    for (size_t count = 1, size = subject.size; subject.size != 0; count++) {
        struct span word = str_take(&subject, '.');
        struct span rest = span_of(!is_topic || nats_has_room_for_word(count, size) ? "*.#" : "*");
        is_valid = is_valid && !span_is(word, "#");
        buf_append(out, span_is(word, ">") && subject.size == 0 ? rest : word);
        buf_append_text(out, subject.size != 0 ? "." : "");
    }
    struct span matcher = span_after(buf_span(out), start);
    return is_valid &&
           (is_topic ? topic_check_matcher : topic_check_subject_matcher)(matcher) == NULL;
}

bool jet_matcher_append(struct buf *out, struct span subject)
{
    return matcher_append(out, subject, false);
}

/* Append the matchers for a JSON array: a stream's with spaces, a filter's with commas. */
static bool matchers_append(struct buf *out, struct span array, char separator)
{
    LOCAL_BUF(copy);
    bool is_valid = true;
    buf_append(&copy, array.size != 0 ? array : span_of("[]"));
    struct parser parser = {copy.data, copy.data + copy.size, NULL};
    (void) parser_expect(&parser, '[');
    while (is_valid && parser.problem == NULL && !parser_take(&parser, ']')) {
        struct text text = parser_text(&parser);
        buf_append(out, span_make(&separator, out->size != 0));
        is_valid = text.size != 0 && memchr(text.data, separator, text.size) == NULL &&
                   matcher_append(out, span_make(text.data, text.size), separator == ' ');
        (void) parser_take(&parser, ',');
    }
    return is_valid && parser.problem == NULL;
}

/* Append matchers as a member with a JSON array of subjects. */
static void subjects_append(struct buf *out, const char *name, struct span matchers, char separator)
{
    buf_printf(out, ",\"%s\":[", name);
    while (matchers.size != 0) {
        struct span matcher = str_trim(str_take(&matchers, separator));
        size_t start = out->size;
        json_string(out, matcher);
        if (str_ends_with(buf_text(out) + start, "*.#\"")) {
            out->size -= strlen("*.#\"");
            buf_append_text(out, ">\"");
        }
        buf_append_text(out, matchers.size != 0 ? "," : "");
    }
    buf_append_byte(out, ']');
}

void jet_time_append(struct buf *out, uint64_t us)
{
    time_t seconds = (time_t) (us / 1000000);
    struct tm parts;
    char text[40];
    if (us == 0 || gmtime_r(&seconds, &parts) == NULL ||
        strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%S", &parts) == 0) {
        buf_append_text(out, "0001-01-01T00:00:00Z");
    } else {
        buf_printf(out, "%s.%06" PRIu64 "Z", text, us % 1000000);
    }
}

uint64_t jet_time_read(struct span time)
{
    char text[64] = "@";
    struct position position = {0};
    struct tm zone = {0};
    if (time.size < 6 || str_copy(text + 1, sizeof(text) - 1, time) != 0) {
        return 0;
    }
    if (strncmp(text + 1, "1970-01-02", 10) < 0 && time.data[0] >= '0') {
        return 1; /* clients' times for "from the beginning" */
    }
    char *end = text + 1 + time.size - 6;
    if ((*end == '+' || *end == '-') && strptime(end, "%z", &zone) != NULL) {
        *end = '\0';
    }
    return position_parse(text, &position) == 0
               ? position.value - (uint64_t) zone.tm_gmtoff * 1000000
               : 0;
}

uint64_t jet_duration_ms(struct span text)
{
    static const struct {
        const char *name;
        double ms;
    } units[] = {{"ns", 1e-6}, {"us", 1e-3}, {"\u00b5s", 1e-3}, {"ms", 1},
                 {"s", 1e3},   {"m", 6e4},   {"h", 36e5}};
    char copy[64] = "";
    double ms = 0;
    if (str_copy(copy, sizeof(copy), text) != 0) {
        return 0;
    }
    for (const char *at = copy; *at != '\0';) {
        size_t digits = strspn(at, "0123456789.");
        struct span unit = span_make(at + digits, strcspn(at + digits, "0123456789."));
        size_t i = 0;
        while (i < sizeof(units) / sizeof(units[0]) && !span_is(unit, units[i].name)) {
            i++;
        }
        if (i == sizeof(units) / sizeof(units[0])) {
            return 0;
        }
        ms += strtod(at, NULL) * units[i].ms;
        at += digits + unit.size;
    }
    return ms < 1e15 ? (uint64_t) (ms + 0.5) : UINT64_MAX;
}

/* --- settings --- */

enum type { UNUSED, NUMBER, FLAG, TEXT, TEXTS, DURATIONS };

struct setting {
    const char *name;
    enum type type;
    const char *usual;   /* the default, as JSON; NULL: the member is left out */
    const char *choices; /* NULL: any text */
};

static const struct setting stream_settings[] = {
    {"max_msgs_per_subject", NUMBER, "-1", NULL},
    {"name", TEXT, NULL, NULL},
    {"description", TEXT, NULL, NULL},
    {"subjects", TEXTS, NULL, NULL},
    {"retention", TEXT, "\"limits\"", "limits interest workqueue"},
    {"max_consumers", NUMBER, "-1", NULL},
    {"max_msgs", NUMBER, "-1", NULL},
    {"max_bytes", NUMBER, "-1", NULL},
    {"max_age", NUMBER, "0", NULL},
    {"max_msg_size", NUMBER, "-1", NULL},
    {"discard", TEXT, "\"old\"", "old new"},
    {"storage", TEXT, "\"file\"", "file memory"},
    {"num_replicas", NUMBER, "1", NULL},
    {"duplicate_window", NUMBER, "0", NULL},
    {"compression", TEXT, "\"none\"", "none s2"},
    {"allow_direct", FLAG, "false", NULL},
    {"no_ack", FLAG, NULL, NULL},
    {"deny_delete", FLAG, "false", NULL},
    {"deny_purge", FLAG, "false", NULL},
    {"metadata", TEXTS, NULL, NULL},
    {"sealed", FLAG, "false", NULL},
    {"mirror_direct", UNUSED, "false", NULL},
    {"allow_rollup_hdrs", FLAG, "false", NULL},
    {"allow_msg_ttl", FLAG, NULL, NULL},
    {"subject_delete_marker_ttl", NUMBER, NULL, NULL},
    {"discard_new_per_subject", FLAG, NULL, NULL},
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
    {"ack_wait", NUMBER, "30000000000", NULL},
    {"max_deliver", NUMBER, "-1", NULL},
    {"backoff", DURATIONS, NULL, NULL},
    {"filter_subject", TEXT, NULL, NULL},
    {"filter_subjects", TEXTS, NULL, NULL},
    {"replay_policy", TEXT, "\"instant\"", "instant"},
    {"max_waiting", NUMBER, "512", NULL},
    {"max_ack_pending", NUMBER, "1000", NULL},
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
    {"metadata", TEXTS, NULL, NULL},
    {0},
};

/* Write an array or an object of texts again. */
static bool texts_append(struct buf *out, struct span json, bool is_object)
{
    LOCAL_BUF(copy);
    const char *brackets = is_object ? "{}" : "[]";
    buf_append(&copy, json);
    struct parser parser = {copy.data, copy.data + copy.size, NULL};
    (void) parser_expect(&parser, brackets[0]);
    buf_append_byte(out, (uint8_t) brackets[0]);
    size_t count = 0;
    for (; parser.problem == NULL && !parser_take(&parser, brackets[1]); count++) {
        char separator = is_object && count % 2 == 1 ? ':' : ',';
        if (count != 0 && parser_expect(&parser, separator)) {
            buf_append_byte(out, (uint8_t) separator);
        }
        struct text text = parser_text(&parser);
        json_string(out, span_make(text.data, text.size));
    }
    buf_append_byte(out, (uint8_t) brackets[1]);
    return parser.problem == NULL && (!is_object || count % 2 == 0);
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

static bool durations_append(struct buf *out, struct span array)
{
    uint64_t ns = array.data[0] == '[';
    for (char separator = '['; ns != 0 && array.size != 0; separator = ',') {
        ns = number_take(&array);
        buf_printf(out, "%c%" PRIu64, separator, ns);
    }
    buf_append_byte(out, ']');
    return ns != 0;
}

static bool value_append(struct buf *out, const struct setting *setting,
                         const struct jet_object *object)
{
    struct span json = jet_json(object, setting->name);
    struct span text = jet_text(object, setting->name);
    uint64_t number = jet_number(object, setting->name);
    switch (setting->type) {
    case NUMBER:
        buf_printf(out, "%" PRId64, number != 0 ? (int64_t) number : -1);
        return number != 0 || json.data[0] == '-';
    case FLAG:
        buf_append_text(out, "true");
        return span_is(json, "true");
    case TEXT:
        json_string(out, text);
        return text.size != 0 &&
               (setting->choices == NULL || text_is_among(text, setting->choices));
    case TEXTS:
        return texts_append(out, json, strcmp(setting->name, "metadata") == 0);
    case DURATIONS:
        return durations_append(out, json);
    case UNUSED:
    default:
        buf_append_text(out, setting->usual);
        return is_unused(json);
    }
}

/* Append the settings with their defaults, in the order of the table. */
static bool settings_append(struct buf *out, const struct setting *table, struct span json,
                            struct buf *problem)
{
    LOCAL_OBJECT(object);
    LOCAL_BUF(names);
    bool is_valid = jet_object_read(&object, json) || refuse(problem, span_of("invalid JSON"), "");
    char separator = '{';
    for (const struct setting *setting = table; setting->name != NULL; setting++) {
        bool is_given = !is_absent(jet_json(&object, setting->name));
        size_t size = out->size;
        buf_printf(&names, "%s ", setting->name);
        buf_printf(out, "%c\"%s\":", separator, setting->name);
        if (is_given && value_append(out, setting, &object)) {
            separator = ',';
            continue;
        }
        out->size = size;
        if (is_given && is_valid) {
            buf_append_text(problem, setting->type != UNUSED ? "this value of " : "");
            is_valid = refuse(problem, span_of(setting->name), JET_UNSUPPORTED);
        }
        if (setting->usual != NULL) {
            buf_printf(out, "%c\"%s\":%s", separator, setting->name, setting->usual);
            separator = ',';
        }
    }
    buf_append_byte(out, '}');
    return is_valid && jet_object_has_only(&object, buf_text(&names), problem);
}

/* Begin an object with the members of `json` and a name. Members that follow replace them. */
static void object_begin(struct buf *out, struct span json, struct span name)
{
    json = str_trim(json);
    bool is_empty = is_absent(json);
    buf_append(out, is_empty ? span_of("{") : span_make(json.data, json.size - 1));
    buf_printf(out, "%s\"name\":", is_empty ? "" : ",");
    json_string(out, name);
}

static void number_append(struct buf *out, const char *name, uint64_t number)
{
    buf_printf(out, ",\"%s\":%" PRIu64, name, number);
}

/* End the object, append its settings to `out`, and release it. */
static bool object_end(struct buf *out, const struct setting *table, struct buf *object,
                       struct buf *problem)
{
    LOCAL_BUF(ignored);
    buf_append_byte(object, '}');
    bool is_valid =
        settings_append(out, table, buf_span(object), problem != NULL ? problem : &ignored);
    buf_release(object);
    return is_valid;
}

/* --- streams --- */

static bool has_limit(const struct stream_spec_view *native)
{
    return native->max_records != 0 || native->max_bytes != 0;
}

struct jet_traits jet_traits_of(struct span spec)
{
    struct stream_spec_view native = stream_spec_view(spec);
    LOCAL_OBJECT(config);
    jet_settings_read(&config, GATEWAY_STREAM, spec);
    bool is_native = config.count == 0;
    return (struct jet_traits){
        .is_silent = jet_flag(&config, "no_ack"),
        .is_sealed = jet_flag(&config, "sealed"),
        .is_table = native.table,
        .may_be_full = native.refuse_when_full && has_limit(&native),
        .allows_rollup = native.table && (is_native || jet_flag(&config, "allow_rollup_hdrs")),
        .allows_ttl = native.table && (is_native || jet_flag(&config, "allow_msg_ttl")),
        .refuses_known_subjects = jet_flag(&config, "discard_new_per_subject"),
        .has_markers = native.tombstone_ms != 0,
        .max_age_ms = native.max_age_ms,
        .message_bytes_max = native.record_max_bytes,
    };
}

static bool is_native_stream(struct span spec)
{
    return spec.size != 0 && gateway_setting(GATEWAY_STREAM, spec, JET_SETTING_CONFIG).size == 0;
}

/* The fields of level 4. A table stays one. A compacted stream and a native queue keep their
 * settings. */
static void removal_fields(struct buf *spec, const struct jet_object *config, struct span old)
{
    uint64_t per_key = jet_number(config, "max_msgs_per_subject");
    bool removes_acked = !span_is(jet_text(config, "retention"), "limits") &&
                         (!is_native_stream(old) || stream_spec_view(old).remove_acked);
    VIEW_WRITE(spec, stream_spec,
               WITH(refuse_when_full, span_is(jet_text(config, "discard"), "new")),
               WITH(remove_acked, removes_acked));
    if (stream_spec_view(old).table || per_key != 0 || jet_flag(config, "allow_rollup_hdrs") ||
        jet_flag(config, "allow_msg_ttl")) {
        VIEW_WRITE(spec, stream_spec, .table = true, WITH(per_key, per_key),
                   WITH(tombstone_ms, jet_ms(config, "subject_delete_marker_ttl")));
    }
}

bool jet_stream_spec_lower(struct buf *spec, struct buf *problem)
{
    struct stream_spec_view native = stream_spec_view(buf_span(spec));
    LOCAL_BUF(rest);
    if (native.table) {
        return refuse(problem, span_of("a bucket, max_msgs_per_subject, a rollup or a TTL"),
                      JET_NEEDS_LEVEL);
    }
    if (jet_traits_of(buf_span(spec)).is_sealed) {
        return refuse(problem, span_of("sealed"), JET_NEEDS_LEVEL);
    }
    if (native.refuse_when_full && has_limit(&native)) {
        return refuse(problem, span_of("discard new with a limit"), JET_NEEDS_LEVEL);
    }
    pb_append_without(&rest, buf_span(spec), STREAM_SPEC__REFUSE_WHEN_FULL);
    buf_reset(spec);
    pb_append_without(spec, buf_span(&rest), STREAM_SPEC__REMOVE_ACKED);
    return true;
}

static void stream_fields(struct buf *spec, const struct jet_object *config, struct span old)
{
    struct span retention = jet_text(config, "retention");
    bool is_acked = !span_is(retention, "limits");
    uint64_t age_ms = jet_ms(config, "max_age");
    uint64_t window_ms = jet_ms(config, "duplicate_window");
    VIEW_WRITE(spec, stream_spec,
               WITH(replicas, (uint32_t) min_u64(jet_number(config, "num_replicas"), UINT32_MAX)),
               WITH(max_age_ms, age_ms), WITH(max_bytes, jet_number(config, "max_bytes")),
               WITH(max_records, jet_number(config, "max_msgs")),
               WITH(record_max_bytes, jet_number(config, "max_msg_size")),
               WITH(description, jet_text(config, "description")),
               WITH(retention, span_is(retention, "interest") ? RETENTION(INTEREST) : is_acked));
    if (old.size == 0 || is_acked != (stream_spec_view(old).retention != 0)) {
        pb_append_varint(spec, STREAM_SPEC__RETENTION_FORCE, is_acked);
    }
    if (old.size != 0 && window_ms == 0) {
        return;
    }
    size_t dedup = pb_begin(spec, STREAM_SPEC__DEDUP);
    uint64_t mode = dedup_spec_view(stream_spec_view(old).dedup).mode;
    pb_append_varint(spec, DEDUP_SPEC__MODE,
                     max_u64(mode, RAILGUN__DEDUP_SPEC__MODE__DEDUP_OPTIONAL));
    if (window_ms == 0) {
        window_ms = age_ms != 0 ? min_u64(age_ms, DEDUP_MS) : DEDUP_MS;
    }
    pb_append_varint(spec, DEDUP_SPEC__WINDOW_MS, max_u64(window_ms, DEDUP_MS_MIN));
    pb_end(spec, dedup);
}

static const char *retention_name(uint64_t retention)
{
    return retention == RETENTION(LIMITS)     ? "limits"
           : retention == RETENTION(INTEREST) ? "interest"
                                              : "workqueue";
}

/* Only `interest` may become `limits`. Other changes would remove records, or let in consumers that
 * a work queue refuses. */
static bool may_have_retention(struct span wanted, struct span old)
{
    uint64_t was = stream_spec_view(old).retention;
    return span_is(wanted, retention_name(was)) ||
           (was == RETENTION(INTEREST) && span_is(wanted, "limits"));
}

/* Append the settings that others imply, as nats-server does. */
static void implied_append(struct buf *out, const struct jet_object *config)
{
    if (jet_number(config, "subject_delete_marker_ttl") != 0) {
        buf_append_text(out, ",\"allow_msg_ttl\":true,\"allow_rollup_hdrs\":true");
    }
    if (jet_flag(config, "sealed")) {
        buf_append_text(out, ",\"max_age\":0,\"discard\":\"new\",\"deny_delete\":true,"
                             "\"deny_purge\":true,\"allow_rollup_hdrs\":false");
    }
}

/* Do the settings fit each other, and those of the specification `old`? */
static bool stream_check(const struct jet_object *config, struct span old, struct buf *problem)
{
    static const char *const lasting[] = {"sealed", "deny_delete", "deny_purge", "allow_msg_ttl"};
    static const char *const limits[] = {"max_msgs", "max_bytes", "max_msgs_per_subject"};
    LOCAL_OBJECT(stored);
    jet_settings_read(&stored, GATEWAY_STREAM, old);
    for (size_t i = 0; i < sizeof(lasting) / sizeof(lasting[0]); i++) {
        if (jet_flag(&stored, lasting[i]) && !jet_flag(config, lasting[i])) {
            return refuse(problem, span_of(lasting[i]), " cannot be turned off");
        }
    }
    for (size_t i = 0; i < sizeof(limits) / sizeof(limits[0]); i++) {
        if (jet_flag(&stored, "sealed") &&
            jet_number(&stored, limits[i]) != jet_number(config, limits[i])) {
            return refuse(problem, span_of(limits[i]), " of a sealed stream cannot be updated");
        }
    }
    if (jet_flag(config, "deny_purge") && jet_flag(config, "allow_rollup_hdrs")) {
        return refuse(problem, span_of("deny_purge"), " excludes rollups and delete markers");
    }
    if (jet_flag(config, "discard_new_per_subject") &&
        (jet_number(config, "max_msgs_per_subject") != 1 ||
         !span_is(jet_text(config, "discard"), "new"))) {
        return refuse(problem, span_of("discard_new_per_subject"),
                      " without discard new and max_msgs_per_subject 1" JET_UNSUPPORTED);
    }
    return old.size == 0 || may_have_retention(jet_text(config, "retention"), old) ||
           refuse(problem, span_of("this change of retention"), JET_UNSUPPORTED);
}

bool jet_stream_spec(struct buf *spec, struct span name, struct span json, struct span old,
                     struct buf *problem)
{
    struct jet_object config;
    struct buf given = {0};
    LOCAL_BUF(kept);
    LOCAL_BUF(subjects);
    (void) jet_object_read(&config, json);
    struct span list = jet_json(&config, "subjects");
    bool has_subjects = is_absent(list) || matchers_append(&subjects, list, ' ');
    object_begin(&given, json, name);
    buf_append_text(&given, list.size > KEPT_SUBJECTS_SIZE_MAX ? ",\"subjects\":null" : "");
    implied_append(&given, &config);
    buf_release(&config.bytes);
    bool is_valid = object_end(&kept, stream_settings, &given, problem);
    (void) jet_object_read(&config, buf_span(&kept));
    if (is_valid && (!has_subjects || (subjects.size == 0 && old.size == 0 &&
                                       !jet_matcher_append(&subjects, name)))) {
        is_valid = refuse(problem, span_of("subjects"), " has an invalid subject");
    }
    is_valid = is_valid && stream_check(&config, old, problem);
    removal_fields(spec, &config, old);
    stream_fields(spec, &config, old);
    if (subjects.size != 0) {
        pb_append_bytes(spec, STREAM_SPEC__SUBJECTS, buf_span(&subjects));
    }
    size_t fields_size = spec->size;
    config_append(spec, GATEWAY_STREAM, buf_span(&kept), old);
    if (is_native_stream(old) && jet_config_equal(jet_stream_config, name, buf_span(spec),
                                                  span_make(spec->data, fields_size))) {
        spec->size = fields_size; /* the fields say everything, so the stream stays native */
    }
    buf_release(&config.bytes);
    return is_valid;
}

void jet_stream_config(struct buf *out, struct span name, struct span spec)
{
    struct stream_spec_view native = stream_spec_view(spec);
    struct span kept = gateway_setting(GATEWAY_STREAM, spec, JET_SETTING_CONFIG);
    struct dedup_spec_view dedup = dedup_spec_view(native.dedup);
    struct span subjects = native.subjects;
    LOCAL_OBJECT(stored);
    struct buf all = {0};
    LOCAL_BUF(stored_subjects);
    object_begin(&all, jet_object_read(&stored, kept) ? kept : span_of(""), name);
    buf_append_text(&all, ",\"description\":");
    json_string(&all, native.description);
    if (!matchers_append(&stored_subjects, jet_json(&stored, "subjects"), ' ') ||
        !span_equal(buf_span(&stored_subjects), subjects)) {
        subjects_append(&all, "subjects", subjects, ' ');
    }
    buf_printf(&all, ",\"retention\":\"%s\"", retention_name(native.retention));
    number_append(&all, "num_replicas", native.replicas);
    number_append(&all, "max_msgs", native.max_records);
    number_append(&all, "max_bytes", native.max_bytes);
    number_append(&all, "max_msg_size", native.record_max_bytes);
    number_append(&all, "max_age", native.max_age_ms * JET_NS_PER_MS);
    number_append(&all, "duplicate_window", dedup.mode != 0 ? dedup.window_ms * JET_NS_PER_MS : 0);
    number_append(&all, "max_msgs_per_subject", native.table ? native.per_key : 0);
    number_append(&all, "subject_delete_marker_ttl",
                  native.table ? native.tombstone_ms * JET_NS_PER_MS : 0);
    if (native.refuse_when_full || has_limit(&native)) {
        buf_printf(&all, ",\"discard\":\"%s\"", native.refuse_when_full ? "new" : "old");
    }
    if (native.table && stored.count == 0) {
        buf_append_text(&all, ",\"allow_msg_ttl\":true,\"allow_rollup_hdrs\":true");
    }
    (void) object_end(out, stream_settings, &all, NULL);
}

/* --- consumers --- */

static bool filter_append(struct buf *filter, const struct jet_object *config)
{
    struct span one = jet_text(config, "filter_subject");
    struct span several = jet_json(config, "filter_subjects");
    if (one.size == 0) {
        return matchers_append(filter, several, ',');
    }
    return several.size == 0 && memchr(one.data, ',', one.size) == NULL &&
           (span_is(one, ">") || jet_matcher_append(filter, one));
}

static bool start_append(struct buf *spec, const struct jet_object *config)
{
    struct span policy = jet_text(config, "deliver_policy");
    uint64_t offset = jet_number(config, "opt_start_seq");
    uint64_t us = jet_time_read(jet_text(config, "opt_start_time"));
    size_t start = pb_begin(spec, GROUP_SPEC__START);
    if (offset != 0) {
        VIEW_WRITE(spec, start, WITH(at, AT(OFFSET)), WITH(offset, offset), .allow_future = true);
    } else if (us != 0) {
        VIEW_WRITE(spec, start, WITH(at, AT(TIMESTAMP)), WITH(ts_us, us));
    } else if (span_is(policy, "last")) {
        VIEW_WRITE(spec, start, WITH(at, AT(LAST_N)), .offset = 1);
    } else {
        pb_append_varint(spec, START__AT, span_is(policy, "new") ? AT(LATEST) : AT(FIRST));
    }
    pb_end(spec, start);
    return (offset != 0) == span_is(policy, "by_start_sequence") &&
           (us != 0) == span_is(policy, "by_start_time");
}

/* The name of a setting that differs from the stored one, but cannot change; or NULL. */
static const char *fixed_setting(const struct jet_object *config, struct span name, struct span old)
{
    static const char *const fixed[] = {"deliver_policy", "opt_start_seq", "opt_start_time",
                                        "ack_policy", "deliver_subject"};
    LOCAL_OBJECT(stored);
    LOCAL_BUF(json);
    const char *changed = NULL;
    jet_group_config(&json, name, old);
    (void) jet_object_read(&stored, buf_span(&json));
    for (size_t i = 0; i < sizeof(fixed) / sizeof(fixed[0]); i++) {
        struct span was = jet_json(&stored, fixed[i]);
        struct span is = jet_json(config, fixed[i]);
        bool may_move = strcmp(fixed[i], "deliver_subject") == 0 && was.size != 0 && is.size != 0;
        changed = span_equal(was, is) || may_move ? changed : fixed[i];
    }
    return changed;
}

/* An update keeps what JetStream cannot show: a limit for each member, and no deadline. */
static void limits_append(struct buf *spec, const struct jet_object *config, struct span name,
                          struct span old)
{
    struct group_spec_view was = group_spec_view(old);
    LOCAL_OBJECT(shown);
    LOCAL_BUF(json);
    bool has_acks = !span_is(jet_text(config, "ack_policy"), "none");
    uint64_t wait_ms = has_acks ? jet_ms(config, "ack_wait") : 0;
    uint64_t in_flight = has_acks ? jet_number(config, "max_ack_pending") : 0;
    in_flight = in_flight != 0 ? min_u64(in_flight, IN_FLIGHT_MAX) : IN_FLIGHT_MAX;
    uint64_t each = in_flight;
    if (old.size != 0) {
        jet_group_config(&json, name, old);
        (void) jet_object_read(&shown, buf_span(&json));
        wait_ms = wait_ms == jet_ms(&shown, "ack_wait") ? was.ack_wait_ms : wait_ms;
        each = in_flight == was.max_in_flight ? was.max_in_flight_member : each;
    }
    VIEW_WRITE(spec, group_spec, WITH(max_in_flight, (uint32_t) in_flight),
               WITH(max_in_flight_member, (uint32_t) each), WITH(ack_wait_ms, wait_ms),
               WITH(inactive_ttl_ms, jet_ms(config, "inactive_threshold")));
}

bool jet_group_spec(struct buf *spec, struct span name, struct span json, struct span old,
                    struct buf *problem)
{
    struct jet_object config;
    struct buf given = {0};
    LOCAL_BUF(kept);
    LOCAL_BUF(filter);
    (void) jet_object_read(&config, json);
    object_begin(&given, json, name);
    if (jet_text(&config, "durable_name").size == 0 && jet_ms(&config, "inactive_threshold") == 0) {
        number_append(&given, "inactive_threshold", UINT64_C(5000) * JET_NS_PER_MS);
    }
    uint64_t first_ms = jet_backoff_ms(jet_json(&config, "backoff"), 1);
    if (first_ms != 0) {
        number_append(&given, "ack_wait", first_ms * JET_NS_PER_MS);
    }
    buf_release(&config.bytes);
    if (old.size != 0) { /* only a pause request changes this */
        jet_settings_read(&config, GATEWAY_GROUP, old);
        buf_append_text(&given, ",\"pause_until\":");
        json_string(&given, jet_text(&config, "pause_until"));
        buf_release(&config.bytes);
    }
    bool is_valid = object_end(&kept, group_settings, &given, problem);
    (void) jet_object_read(&config, buf_span(&kept));
    struct span to = jet_text(&config, "deliver_subject");
    const char *fixed = old.size != 0 ? fixed_setting(&config, name, old) : NULL;
    if (is_valid && !filter_append(&filter, &config)) {
        is_valid = refuse(problem, span_of("the filter"), " has an invalid subject");
    } else if (is_valid && topic_check(to) != NULL) {
        is_valid = refuse(problem, span_of("deliver_subject"), " is invalid");
    } else if (is_valid && fixed != NULL) {
        is_valid = refuse(problem, span_of(fixed), " cannot be updated");
    } else if (is_valid && old.size == 0 && !start_append(spec, &config)) {
        is_valid = refuse(problem, span_of("deliver_policy"),
                          " does not fit opt_start_seq and opt_start_time");
    }
    limits_append(spec, &config, name, old);
    VIEW_WRITE(spec, group_spec, WITH(description, jet_text(&config, "description")),
               WITH(filter, buf_span(&filter)));
    config_append(spec, GATEWAY_GROUP, buf_span(&kept), old);
    buf_release(&config.bytes);
    return is_valid;
}

void jet_group_config(struct buf *out, struct span name, struct span spec)
{
    struct group_spec_view native = group_spec_view(spec);
    struct span kept = gateway_setting(GATEWAY_GROUP, spec, JET_SETTING_CONFIG);
    struct span filter = native.filter;
    uint64_t in_flight = native.max_in_flight;
    uint64_t wait_ms = native.ack_wait_ms;
    LOCAL_OBJECT(stored);
    struct buf all = {0};
    LOCAL_BUF(stored_filter);
    bool is_native = !jet_object_read(&stored, kept) || kept.size == 0;
    object_begin(&all, is_native ? span_of("{\"ack_policy\":\"explicit\"}") : kept, name);
    if (is_native) {
        buf_append_text(&all, ",\"durable_name\":");
        json_string(&all, name);
    }
    buf_append_text(&all, ",\"description\":");
    json_string(&all, native.description);
    if (wait_ms != 0) {
        number_append(&all, "ack_wait", wait_ms * JET_NS_PER_MS);
    }
    if (in_flight < IN_FLIGHT_MAX) {
        number_append(&all, "max_ack_pending", in_flight);
    }
    number_append(&all, "inactive_threshold", native.inactive_ttl_ms * JET_NS_PER_MS);
    if (!filter_append(&stored_filter, &stored) || !span_equal(buf_span(&stored_filter), filter)) {
        buf_append_text(&all, ",\"filter_subject\":null");
        subjects_append(&all, "filter_subjects", filter, ',');
    }
    (void) object_end(out, group_settings, &all, NULL);
}

bool jet_may_give_up(const struct jet_object *config)
{
    struct span policy = jet_text(config, "ack_policy"); /* ordered consumers may set both */
    return jet_number(config, "max_deliver") != 0 && policy.size != 0 && !span_is(policy, "none");
}

void jet_dead_append(struct buf *spec, struct span queue)
{
    LOCAL_BUF(name);
    buf_append(&name, queue);
    buf_append_text(&name, DEAD_SUFFIX);
    VIEW_WRITE(spec, group_spec, /* the member counts the attempts */
               WITH_MESSAGE(dlq, dlq_spec, .stream = buf_span(&name), WITH(max_failed, 0)));
}

void jet_group_pause(struct buf *spec, struct span name, struct span old, struct span until)
{
    struct buf json = {0};
    LOCAL_BUF(kept);
    jet_group_config(&json, name, old);
    json.size--; /* the closing brace */
    buf_append_text(&json, ",\"pause_until\":");
    json_string(&json, until);
    (void) object_end(&kept, group_settings, &json, NULL);
    pb_append_without(spec, old, GROUP_SPEC__GATEWAY);
    config_append(spec, GATEWAY_GROUP, buf_span(&kept), old);
}

void jet_group_until(struct buf *spec, struct span old, uint64_t until)
{
    LOCAL_BUF(line);
    buf_printf(&line, JET_SETTING_UNTIL "=%" PRIu64, until);
    pb_append_without(spec, old, GROUP_SPEC__GATEWAY);
    gateway_settings_replace(GATEWAY_GROUP, old, JET_SETTING_UNTIL, buf_span(&line), spec);
}

bool jet_config_equal(jet_config_fn *show, struct span name, struct span spec, struct span other)
{
    LOCAL_BUF(one);
    LOCAL_BUF(two);
    show(&one, name, spec);
    show(&two, name, other);
    return span_equal(buf_span(&one), buf_span(&two));
}
