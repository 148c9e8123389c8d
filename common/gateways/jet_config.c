/* jet_config: see the header. Settings are written again from their values before they are stored,
 * so a specification never holds a client's malformed JSON. */
#include "common/gateways/jet_config.h"

#include <inttypes.h>

#include "common/base/json.h"
#include "common/base/label.h"
#include "common/base/minmax.h"
#include "common/base/text.h"
#include "common/base/topic.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#define AT(name)         RAILGUN__START__AT__AT_##name
#define RETENTION(name)  RAILGUN__STREAM_SPEC__RETENTION__##name
#define STREAM_LIMIT_MAX (UINT64_C(1) << 60)
#define DURATION_MS_MAX  (UINT64_C(100) * 365 * 24 * 3600 * 1000)

enum { IN_FLIGHT_MAX = 1000000, DEDUP_MS = 120000, DEDUP_MS_MIN = 1000 };
enum { DESCRIPTION_SIZE_MAX = 1024, RECORD_BYTES_MAX = 64 << 20, PER_KEY_MAX = INT32_MAX };
enum { KEPT_SUBJECTS_SIZE_MAX = 4096 }; /* a longer list is kept only as matchers */

static bool refuse(struct buf *problem, enum jet_refusal refusal, const char *name,
                   const char *reason)
{
    jet_description_append(problem, refusal, name);
    buf_append_text(problem, reason);
    return false;
}

/* --- stored settings and subjects --- */

void jet_settings_read(struct jet_object *self, enum gateway_kind kind, struct span spec)
{
    (void) jet_object_read(self, gateway_setting(kind, spec, JET_SETTING_CONFIG));
}

bool jet_claims_memory(struct span spec)
{
    LOCAL_OBJECT(config);
    jet_settings_read(&config, GATEWAY_STREAM, spec);
    return span_is(jet_text(&config, "storage"), "memory");
}

bool jet_matchers_overlap(struct span one, struct span other)
{
    while (one.size != 0 || other.size != 0) {
        struct span a = str_take(&one, '.');
        struct span b = str_take(&other, '.');
        if (span_is(a, "#") || span_is(b, "#")) {
            return true;
        }
        if (a.size == 0 || b.size == 0 ||
            !(span_is(a, "*") || span_is(b, "*") || span_equal(a, b))) {
            return false;
        }
    }
    return true;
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
    LOCAL_JSON(shorter);
    LOCAL_OBJECT(object);
    (void) jet_object_read(&object, config);
    if (jet_json(&object, "filter_subjects").size > KEPT_SUBJECTS_SIZE_MAX) {
        jet_object_put_with(&shorter, &object, "filter_subjects", span_of("[]"));
        config = json_written(&shorter);
    }
    label_append(&line, "", span_of(JET_SETTING_CONFIG), config);
    gateway_settings_replace(kind, old, JET_SETTING_CONFIG, buf_span(&line), spec);
    if (kind == GATEWAY_GROUP) { /* a client may work on a message without being a member */
        VIEW_WRITE(spec, group_spec, .kept_while_delayed = true);
    }
}

bool nats_has_room_for_word(size_t words, size_t size)
{
    return words < TOPIC_WORDS_MAX && size + 2 <= TOPIC_SIZE_MAX;
}

/* Remove the matchers of a list up to this one. Returns false if it is not there. */
static bool matcher_take(struct span *list, struct span matcher, char separator)
{
    while (list->size != 0) {
        if (span_equal(str_trim(str_take(list, separator)), matcher)) {
            return true;
        }
    }
    return false;
}

/* A stream's subjects are matchers of topics. Those of keys may be longer. NATS has no wildcard #,
 * but an update may repeat the matchers of `old` that have one, in their order. */
static bool matcher_append(struct buf *out, struct span subject, bool is_topic, struct span *old)
{
    size_t start = out->size;
    bool is_native = false;
    bool is_valid = subject.size != 0 && subject.data[subject.size - 1] != '.';
    for (size_t count = 1, size = subject.size; subject.size != 0; count++) {
        struct span word = str_take(&subject, '.');
        struct span rest = span_of(!is_topic || nats_has_room_for_word(count, size) ? "*.#" : "*");
        is_native = is_native || span_is(word, "#");
        buf_append(out, span_is(word, ">") && subject.size == 0 ? rest : word);
        buf_append_text(out, subject.size != 0 ? "." : "");
    }
    struct span matcher = span_after(buf_span(out), start);
    return is_valid && (!is_native || matcher_take(old, matcher, is_topic ? ' ' : ',')) &&
           (is_topic ? topic_check_matcher : topic_check_subject_matcher)(matcher) == NULL;
}

bool jet_matcher_append(struct buf *out, struct span subject)
{
    return matcher_append(out, subject, false, &(struct span){0});
}

/* Append the matchers for a JSON array: a stream's with spaces, a filter's with commas. */
static bool matchers_append(struct buf *out, struct span array, char separator, struct span old)
{
    LOCAL_TEXTS(subjects);
    bool is_valid = jet_texts_read(&subjects, array, false);
    for (size_t i = 0; is_valid && i < subjects.count; i++) {
        struct span text = subjects.items[i];
        buf_append(out, span_make(&separator, out->size != 0));
        is_valid = text.size != 0 && memchr(text.data, separator, text.size) == NULL &&
                   matcher_append(out, text, separator == ' ', &old);
    }
    return is_valid;
}

/* Write matchers as an array of subjects. */
static void subjects_put(struct json_writer *out, const char *name, struct span matchers,
                         char separator)
{
    LOCAL_BUF(subject);
    JSON_ARRAY (out, name) {
        while (matchers.size != 0) {
            buf_set(&subject, str_trim(str_take(&matchers, separator)));
            if (str_ends_with(buf_text(&subject), "*.#")) {
                subject.size -= strlen("*.#");
                buf_append_byte(&subject, '>');
            }
            json_put_text(out, NULL, buf_span(&subject));
        }
    }
}

/* --- settings --- */

/* Write the members of `json`, then the changes, which replace them. Malformed JSON stays so. */
static void merge(struct json_writer *out, struct span json, const struct json_writer *changes)
{
    LOCAL_OBJECT(object);
    if (!jet_object_read(&object, json)) {
        json_put_value(out, NULL, json);
        return;
    }
    JSON_OBJECT (out, NULL) {
        for (size_t i = 0; i < object.count; i++) {
            jet_field_put(out, &object.members[i]);
        }
        json_put_part(out, changes);
    }
}

void jet_config_set(struct buf *json, const char *name, int64_t number)
{
    LOCAL_JSON(change);
    LOCAL_JSON(all);
    json_put_signed(&change, name, number);
    merge(&all, buf_span(json), &change);
    buf_set(json, json_written(&all));
}

static uint64_t duration_ms(const struct jet_object *config, const char *name)
{
    return min_u64(jet_ms(config, name), DURATION_MS_MAX);
}

/* A native field may have a rounded or capped form of the stored setting. This function and the
 * next ones show the field only if it has another value, which a native client must have set. */
static void duration_put(struct json_writer *out, const struct jet_object *stored, const char *name,
                         uint64_t ms)
{
    if (duration_ms(stored, name) != ms) {
        json_put_number(out, name, ms * JET_NS_PER_MS);
    }
}

static void limit_put(struct json_writer *out, const struct jet_object *stored, const char *name,
                      uint64_t limit, uint64_t most)
{
    if (min_u64(jet_number(stored, name), most) != limit) {
        json_put_number(out, name, limit);
    }
}

static struct span description_of(const struct jet_object *config)
{
    struct span text = jet_text(config, "description");
    return text.size <= DESCRIPTION_SIZE_MAX ? text : span_of("");
}

static void description_put(struct json_writer *out, const struct jet_object *stored,
                            struct span native)
{
    if (!span_equal(description_of(stored), native)) {
        json_put_text(out, "description", native);
    }
}

/* Append the normal form of a configuration after some changes. `problem` may be NULL. */
static bool normal_append(struct buf *out, enum gateway_kind kind, struct span json,
                          const struct json_writer *changes, struct buf *problem)
{
    LOCAL_BUF(ignored);
    LOCAL_JSON(all);
    merge(&all, json, changes);
    return jet_settings_append(out, kind, json_written(&all),
                               problem != NULL ? problem : &ignored) == JET_IS_VALID;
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
        .has_timers = native.timers,
        .refuses_full_subjects = jet_flag(&config, "discard_new_per_subject"),
        .has_markers = native.tombstone_ms != 0,
        .per_subject = native.per_key,
        .max_age_ms = native.max_age_ms,
        .message_bytes_max = native.record_max_bytes,
    };
}

static bool is_native_stream(struct span spec)
{
    return spec.size != 0 && gateway_setting(GATEWAY_STREAM, spec, JET_SETTING_CONFIG).size == 0;
}

/* Append the fields that decide when records are removed. A table stays a table. A compacted stream
 * and a native queue keep their settings. */
static void removal_fields(struct buf *spec, const struct jet_object *config, struct span old)
{
    uint64_t per_key = min_u64(jet_number(config, "max_msgs_per_subject"), PER_KEY_MAX);
    bool removes_acked = !span_is(jet_text(config, "retention"), "limits") &&
                         (!is_native_stream(old) || stream_spec_view(old).remove_acked);
    VIEW_WRITE(spec, stream_spec,
               WITH(refuse_when_full, span_is(jet_text(config, "discard"), "new")),
               WITH(remove_acked, removes_acked));
    if (stream_spec_view(old).table || per_key != 0 || jet_flag(config, "allow_rollup_hdrs") ||
        jet_flag(config, "allow_msg_ttl")) {
        VIEW_WRITE(spec, stream_spec, .table = true, WITH(per_key, per_key),
                   WITH(tombstone_ms, duration_ms(config, "subject_delete_marker_ttl")));
    }
}

static uint64_t window_ns(const struct jet_object *config)
{
    uint64_t given = jet_number(config, "duplicate_window");
    uint64_t age = jet_number(config, "max_age");
    uint64_t usual = (uint64_t) DEDUP_MS * JET_NS_PER_MS;
    return given != 0 ? given : age != 0 ? min_u64(age, usual) : usual;
}

static uint64_t window_ms(const struct jet_object *config)
{
    return max_u64((window_ns(config) + JET_NS_PER_MS - 1) / JET_NS_PER_MS, DEDUP_MS_MIN);
}

/* Does the window come from the stored settings? Otherwise a native client has chosen it. */
static bool has_own_window(struct span spec)
{
    struct dedup_spec_view dedup = dedup_spec_view(stream_spec_view(spec).dedup);
    LOCAL_OBJECT(stored);
    jet_settings_read(&stored, GATEWAY_STREAM, spec);
    return stored.count != 0 && dedup.mode != 0 && dedup.window_ms == window_ms(&stored);
}

static void stream_fields(struct buf *spec, const struct jet_object *config, struct span old)
{
    struct span retention = jet_text(config, "retention");
    bool is_acked = !span_is(retention, "limits");
    uint64_t age_ms = duration_ms(config, "max_age");
    uint64_t replicas = jet_real_replicas(jet_number(config, "num_replicas"));
    VIEW_WRITE(
        spec, stream_spec, WITH(replicas, (uint32_t) min_u64(replicas, UINT32_MAX)),
        WITH(max_age_ms, age_ms),
        WITH(max_bytes, min_u64(jet_number(config, "max_bytes"), STREAM_LIMIT_MAX)),
        WITH(max_records, min_u64(jet_number(config, "max_msgs"), STREAM_LIMIT_MAX)),
        WITH(record_max_bytes, min_u64(jet_number(config, "max_msg_size"), RECORD_BYTES_MAX)),
        WITH(description, description_of(config)),
        .timers = jet_flag(config, "allow_msg_schedules"),
        WITH(retention, span_is(retention, "interest") ? RETENTION(INTEREST) : is_acked));
    if (old.size == 0 || is_acked != (stream_spec_view(old).retention != 0)) {
        pb_append_varint(spec, STREAM_SPEC__RETENTION_FORCE, is_acked);
    }
    if (old.size != 0 && jet_number(config, "duplicate_window") == 0 && !has_own_window(old)) {
        return;
    }
    size_t dedup = pb_begin(spec, STREAM_SPEC__DEDUP);
    uint64_t mode = dedup_spec_view(stream_spec_view(old).dedup).mode;
    bool is_required = mode == RAILGUN__DEDUP_SPEC__MODE__DEDUP_REQUIRED;
    pb_append_varint(spec, DEDUP_SPEC__MODE,
                     is_required ? mode : RAILGUN__DEDUP_SPEC__MODE__DEDUP_OPTIONAL);
    pb_append_varint(spec, DEDUP_SPEC__WINDOW_MS, window_ms(config));
    pb_end(spec, dedup);
}

static const char *retention_name(uint64_t retention)
{
    return retention == RETENTION(LIMITS)     ? "limits"
           : retention == RETENTION(INTEREST) ? "interest"
                                              : "workqueue";
}

/* As in nats-server, a work queue is one for life. A native stream or Kafka topic never becomes an
 * interest stream: it has readers that are no consumers. */
static bool may_have_retention(struct span wanted, struct span old)
{
    uint64_t was = stream_spec_view(old).retention;
    return span_is(wanted, retention_name(was)) ||
           (was == RETENTION(INTEREST) && span_is(wanted, "limits")) ||
           (was == RETENTION(LIMITS) && span_is(wanted, "interest") && !is_native_stream(old) &&
            !jet_traits_of(old).is_sealed);
}

/* Write the settings that others imply, as nats-server does. */
static void implied_put(struct json_writer *out, const struct jet_object *config)
{
    if (jet_number(config, "subject_delete_marker_ttl") != 0) {
        json_put_flag(out, "allow_msg_ttl", true);
        json_put_flag(out, "allow_rollup_hdrs", true);
    }
    if (jet_flag(config, "allow_msg_schedules") && !jet_flag(config, "allow_rollup_hdrs")) {
        json_put_flag(out, "allow_rollup_hdrs", true);
        json_put_flag(out, "deny_purge", false);
    }
    if (jet_flag(config, "sealed")) {
        json_put_number(out, "max_age", 0);
        json_put_string(out, "discard", "new");
        json_put_flag(out, "deny_delete", true);
        json_put_flag(out, "deny_purge", true);
        json_put_flag(out, "allow_rollup_hdrs", false);
    }
}

/* Timers that a native client has turned on are no part of the configuration, and stay on. */
static bool timers_check(const struct jet_object *config, const struct jet_object *stored,
                         bool had_timers, struct buf *problem)
{
    bool is_wanted = jet_flag(config, "allow_msg_schedules");
    if (had_timers && !is_wanted && jet_flag(stored, "allow_msg_schedules")) {
        return refuse(problem, JET_KEEPS_SCHEDULES, "", "");
    }
    if ((had_timers || is_wanted) && jet_flag(config, "sealed")) { /* they would still fire */
        return refuse(problem, JET_REFUSED, "sealing a stream with schedules", JET_UNSUPPORTED);
    }
    return true;
}

/* Do the settings fit each other, and those of `old`? It checks in the order of nats-server. */
static bool stream_check(const struct jet_object *config, struct span old, struct buf *problem)
{
    static const struct jet_fixed lasting[] = {{"sealed", JET_STAYS_SEALED},
                                               {"deny_delete", JET_KEEPS_DENY_DELETE},
                                               {"deny_purge", JET_KEEPS_DENY_PURGE},
                                               {"allow_msg_ttl", JET_KEEPS_TTL}};
    static const char *const limits[] = {"max_msgs", "max_bytes", "max_msgs_per_subject"};
    LOCAL_OBJECT(stored);
    jet_settings_read(&stored, GATEWAY_STREAM, old);
    struct span retention = jet_text(config, "retention");
    bool discards_new = span_is(jet_text(config, "discard"), "new");
    if (jet_flag(config, "deny_purge") && jet_flag(config, "allow_rollup_hdrs")) {
        return refuse(problem, JET_ROLLUP_NEEDS_PURGE, "deny_purge",
                      " excludes rollups and delete markers");
    }
    if (jet_flag(config, "discard_new_per_subject") &&
        (jet_number(config, "max_msgs_per_subject") == 0 || !discards_new)) {
        return refuse(problem, discards_new ? JET_NEEDS_SUBJECT_LIMIT : JET_NEEDS_DISCARD_NEW,
                      "discard_new_per_subject", " needs discard new and max_msgs_per_subject");
    }
    if (old.size != 0 && !may_have_retention(retention, old)) {
        bool is_queue = span_is(retention, "workqueue") ||
                        strcmp(retention_name(stream_spec_view(old).retention), "workqueue") == 0;
        return refuse(problem, is_queue ? JET_FIXED_RETENTION : JET_REFUSED,
                      "this change of retention", JET_UNSUPPORTED);
    }
    for (size_t i = 0; i < sizeof(lasting) / sizeof(lasting[0]); i++) {
        if (jet_flag(&stored, lasting[i].name) && !jet_flag(config, lasting[i].name)) {
            return refuse(problem, lasting[i].refusal, lasting[i].name, " cannot be turned off");
        }
    }
    for (size_t i = 0; i < sizeof(limits) / sizeof(limits[0]); i++) {
        if (jet_flag(&stored, "sealed") &&
            jet_number(&stored, limits[i]) != jet_number(config, limits[i])) {
            return refuse(problem, JET_REFUSED, limits[i], " of a sealed stream cannot be updated");
        }
    }
    return timers_check(config, &stored, stream_spec_view(old).timers, problem);
}

bool jet_stream_spec(struct buf *spec, struct span name, struct span json, struct span old,
                     struct buf *problem)
{
    struct jet_object config;
    LOCAL_JSON(changes);
    LOCAL_BUF(kept);
    LOCAL_BUF(subjects);
    (void) jet_object_read(&config, json);
    struct span list = jet_json(&config, "subjects");
    bool has_subjects = matchers_append(&subjects, list, ' ', stream_spec_view(old).subjects);
    json_put_text(&changes, "name", name);
    if (list.size > KEPT_SUBJECTS_SIZE_MAX) {
        json_put_null(&changes, "subjects");
    }
    implied_put(&changes, &config);
    buf_release(&config.bytes);
    bool is_valid = normal_append(&kept, GATEWAY_STREAM, json, &changes, problem);
    (void) jet_object_read(&config, buf_span(&kept));
    if (is_valid && (!has_subjects || (subjects.size == 0 && old.size == 0 &&
                                       !jet_matcher_append(&subjects, name)))) {
        is_valid = refuse(problem, JET_BAD_SUBJECT, "subjects", " has an invalid subject");
    }
    is_valid = is_valid && stream_check(&config, old, problem);
    removal_fields(spec, &config, old);
    stream_fields(spec, &config, old);
    if (subjects.size != 0) {
        pb_append_bytes(spec, STREAM_SPEC__SUBJECTS, buf_span(&subjects));
    }
    size_t fields_size = spec->size;
    config_append(spec, GATEWAY_STREAM, buf_span(&kept), old);
    if (is_native_stream(old) && jet_config_same(jet_stream_config, name, buf_span(spec),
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
    LOCAL_JSON(changes);
    LOCAL_BUF(stored_subjects);
    kept = jet_object_read(&stored, kept) ? kept : span_of("");
    json_put_text(&changes, "name", name);
    description_put(&changes, &stored, native.description);
    if (!matchers_append(&stored_subjects, jet_json(&stored, "subjects"), ' ', subjects) ||
        !span_equal(buf_span(&stored_subjects), subjects)) {
        subjects_put(&changes, "subjects", subjects, ' ');
    }
    json_put_string(&changes, "retention", retention_name(native.retention));
    if (jet_real_replicas(jet_number(&stored, "num_replicas")) != native.replicas) {
        json_put_number(&changes, "num_replicas", native.replicas);
    }
    limit_put(&changes, &stored, "max_msgs", native.max_records, STREAM_LIMIT_MAX);
    limit_put(&changes, &stored, "max_bytes", native.max_bytes, STREAM_LIMIT_MAX);
    limit_put(&changes, &stored, "max_msg_size", native.record_max_bytes, RECORD_BYTES_MAX);
    limit_put(&changes, &stored, "max_msgs_per_subject", native.table ? native.per_key : 0,
              PER_KEY_MAX);
    duration_put(&changes, &stored, "max_age", native.max_age_ms);
    duration_put(&changes, &stored, "subject_delete_marker_ttl",
                 native.table ? native.tombstone_ms : 0);
    json_put_number(&changes, "duplicate_window",
                    has_own_window(spec) ? window_ns(&stored)
                    : dedup.mode != 0 && dedup.mode != RAILGUN__DEDUP_SPEC__MODE__DEDUP_OFF
                        ? dedup.window_ms * JET_NS_PER_MS
                        : 0);
    if (native.refuse_when_full || has_limit(&native)) {
        json_put_string(&changes, "discard", native.refuse_when_full ? "new" : "old");
    }
    if (!native.timers && jet_flag(&stored, "allow_msg_schedules")) {
        json_put_flag(&changes, "allow_msg_schedules", false);
    }
    if (native.table && stored.count == 0) {
        json_put_flag(&changes, "allow_msg_ttl", true);
        json_put_flag(&changes, "allow_rollup_hdrs", true);
    }
    (void) normal_append(out, GATEWAY_STREAM, kept, &changes, NULL);
}

/* --- consumers --- */

static bool filter_append(struct buf *filter, const struct jet_object *config, struct span old)
{
    struct span one = jet_text(config, "filter_subject");
    struct span several = jet_json(config, "filter_subjects");
    if (one.size == 0) {
        return matchers_append(filter, several, ',', old);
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

/* Two times are the same in any time zone. */
static bool is_same_value(const struct jet_object *one, const struct jet_object *other,
                          const char *name)
{
    if (strcmp(name, "opt_start_time") == 0) { /* 1 is Go's zero time */
        return max_u64(jet_time_read(jet_text(one, name)), 1) ==
               max_u64(jet_time_read(jet_text(other, name)), 1);
    }
    return span_equal(jet_json(one, name), jet_json(other, name));
}

struct jet_fixed jet_fixed_setting(const struct jet_object *config, struct span name,
                                   struct span old)
{
    static const struct jet_fixed fixed[] = {{"deliver_policy", JET_FIXED_DELIVER_POLICY},
                                             {"opt_start_seq", JET_FIXED_START_SEQUENCE},
                                             {"opt_start_time", JET_FIXED_START_TIME},
                                             {"ack_policy", JET_FIXED_ACK_POLICY},
                                             {"replay_policy", JET_FIXED_REPLAY_POLICY}};
    LOCAL_OBJECT(stored);
    LOCAL_BUF(json);
    jet_group_config(&json, name, old);
    (void) jet_object_read(&stored, buf_span(&json));
    for (size_t i = 0; i < sizeof(fixed) / sizeof(fixed[0]); i++) {
        if (!is_same_value(&stored, config, fixed[i].name)) {
            return fixed[i];
        }
    }
    bool was_push = jet_json(&stored, "deliver_subject").size != 0;
    if (was_push != (jet_json(config, "deliver_subject").size != 0)) {
        return (struct jet_fixed){"deliver_subject", was_push ? JET_STAYS_PUSH : JET_STAYS_PULL};
    }
    return (struct jet_fixed){0};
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
               WITH(max_in_flight_member, (uint32_t) each),
               WITH(ack_wait_ms, min_u64(wait_ms, JET_SPEC_WAIT_MS_MAX)),
               WITH(inactive_ttl_ms, duration_ms(config, "inactive_threshold")));
}

bool jet_group_spec(struct buf *spec, struct span name, struct span json, struct span old,
                    struct buf *problem)
{
    struct jet_object config;
    LOCAL_JSON(changes);
    LOCAL_BUF(kept);
    LOCAL_BUF(filter);
    (void) jet_object_read(&config, json);
    json_put_text(&changes, "name", name);
    if (jet_text(&config, "durable_name").size == 0 && jet_ms(&config, "inactive_threshold") == 0) {
        json_put_number(&changes, "inactive_threshold", UINT64_C(5000) * JET_NS_PER_MS);
    }
    uint64_t first_ns = jet_backoff_first_ns(jet_json(&config, "backoff"));
    if (first_ns != 0) {
        json_put_number(&changes, "ack_wait", first_ns);
    }
    if (!span_is(jet_text(&config, "deliver_policy"), "by_start_time") &&
        jet_is_unused(jet_json(&config, "opt_start_time"))) {
        json_put_null(&changes, "opt_start_time");
    }
    buf_release(&config.bytes);
    if (old.size != 0) { /* only a pause request changes this */
        jet_settings_read(&config, GATEWAY_GROUP, old);
        json_put_text(&changes, "pause_until", jet_text(&config, "pause_until"));
        buf_release(&config.bytes);
    }
    bool is_valid = normal_append(&kept, GATEWAY_GROUP, json, &changes, problem);
    (void) jet_object_read(&config, buf_span(&kept));
    struct span to = jet_text(&config, "deliver_subject");
    const char *fixed = old.size != 0 ? jet_fixed_setting(&config, name, old).name : NULL;
    if (is_valid && !filter_append(&filter, &config, group_spec_view(old).filter)) {
        is_valid = refuse(problem, JET_BAD_SUBJECT, "the filter", " has an invalid subject");
    } else if (is_valid && topic_check(to) != NULL) {
        is_valid = refuse(problem, JET_REFUSED, "deliver_subject", " is invalid");
    } else if (is_valid && fixed != NULL) {
        is_valid = refuse(problem, JET_REFUSED, fixed, " cannot be updated");
    } else if (is_valid && old.size == 0 && !start_append(spec, &config)) {
        is_valid = refuse(problem, JET_REFUSED, "deliver_policy",
                          " does not fit opt_start_seq and opt_start_time");
    }
    limits_append(spec, &config, name, old);
    VIEW_WRITE(spec, group_spec, WITH(description, description_of(&config)),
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
    LOCAL_JSON(changes);
    LOCAL_BUF(stored_filter);
    bool is_native = !jet_object_read(&stored, kept) || kept.size == 0;
    json_put_text(&changes, "name", name);
    if (is_native) {
        kept = span_of("");
        json_put_string(&changes, "ack_policy", "explicit");
        json_put_text(&changes, "durable_name", name);
    }
    description_put(&changes, &stored, native.description);
    if (wait_ms != 0 &&
        (wait_ms != JET_SPEC_WAIT_MS_MAX || jet_ms(&stored, "ack_wait") < wait_ms)) {
        duration_put(&changes, &stored, "ack_wait", wait_ms);
    }
    if (in_flight < IN_FLIGHT_MAX) {
        json_put_number(&changes, "max_ack_pending", in_flight);
    }
    duration_put(&changes, &stored, "inactive_threshold", native.inactive_ttl_ms);
    if (!filter_append(&stored_filter, &stored, filter) ||
        !span_equal(buf_span(&stored_filter), filter)) {
        json_put_null(&changes, "filter_subject");
        subjects_put(&changes, "filter_subjects", filter, ',');
    }
    (void) normal_append(out, GATEWAY_GROUP, kept, &changes, NULL);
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
    LOCAL_BUF(json);
    LOCAL_JSON(change);
    LOCAL_BUF(kept);
    jet_group_config(&json, name, old);
    json_put_text(&change, "pause_until", until);
    (void) normal_append(&kept, GATEWAY_GROUP, buf_span(&json), &change, NULL);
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

/* --- comparing --- */

/* nats-server adds such names by itself, so an exported configuration has them. */
static void metadata_meaning(struct buf *out, struct span json)
{
    LOCAL_TEXTS(pairs);
    (void) jet_texts_read(&pairs, json, true); /* it is in normal form */
    jet_texts_sort(&pairs);
    for (size_t i = 0; i + 1 < pairs.count; i += 2) {
        if (!text_is_among(pairs.items[i], "_nats.ver _nats.level _nats.req.level")) {
            json_quoted(out, pairs.items[i]);
            json_quoted(out, pairs.items[i + 1]);
        }
    }
}

static void subjects_meaning(struct buf *out, const struct jet_field *member)
{
    LOCAL_TEXTS(subjects);
    if (!jet_texts_read(&subjects, member->json, false) && !span_is(member->text, ">")) {
        json_quoted(out, member->text);
    }
    jet_texts_sort(&subjects);
    for (size_t i = 0; i < subjects.count; i++) {
        json_quoted(out, subjects.items[i]);
    }
}

/* Append a text that is the same for configurations with the same meaning. A pause is a state. */
static void meaning_append(struct buf *out, struct span json, bool is_literal)
{
    LOCAL_OBJECT(config);
    (void) jet_answer_read(&config, json); /* it is in normal form */
    for (size_t i = 0; i < config.count; i++) {
        const struct jet_field *member = &config.members[i];
        /* earlier releases have stored the defaults of settings without an effect */
        bool counts = jet_setting_applies(&config, member->name) ||
                      !text_is_among(member->json, "30000000000 1000 512");
        if (span_is(member->name, "metadata")) {
            metadata_meaning(out, member->json);
        } else if (span_is(member->name, "opt_start_time")) {
            buf_printf(out, "@%" PRIu64, jet_time_read(member->text));
        } else if (!is_literal &&
                   text_is_among(member->name, "subjects filter_subject filter_subjects")) {
            subjects_meaning(out, member);
        } else if (!is_literal && span_is(member->name, "sample_freq")) {
            struct span percent = member->text;
            percent = str_take(&percent, '%');
            buf_append(out, span_is(percent, "0") ? span_of("") : percent);
        } else if (!is_literal && text_is_among(member->name, "first_seq placement")) {
            continue; /* the accepted values have no effect */
        } else if (counts && span_is(member->name, "ack_wait") &&
                   (!is_literal || jet_json(&config, "backoff").size != 0)) {
            /* old consumers have stored it rounded, from backoff or with a pause */
            buf_printf(out, "ack_wait%" PRIu64, jet_ms(&config, "ack_wait"));
        } else if (counts && !span_is(member->name, "pause_until")) {
            buf_append(out, member->name);
            buf_append(out, member->json);
        }
    }
}

static bool configs_match(jet_config_fn *show, struct span name, struct span spec,
                          struct span other, bool is_literal)
{
    LOCAL_BUF(json);
    LOCAL_BUF(one);
    LOCAL_BUF(two);
    show(&json, name, spec);
    meaning_append(&one, buf_span(&json), is_literal);
    buf_reset(&json);
    show(&json, name, other);
    meaning_append(&two, buf_span(&json), is_literal);
    return span_equal(buf_span(&one), buf_span(&two));
}

bool jet_config_equal(jet_config_fn *show, struct span name, struct span spec, struct span other)
{
    return configs_match(show, name, spec, other, false);
}

bool jet_config_same(jet_config_fn *show, struct span name, struct span spec, struct span other)
{
    return configs_match(show, name, spec, other, true);
}
