/* group_settings: see the header. Workers apply the settings with the server's rights, so this file
 * must refuse what their author could not do, or note who it was (authors.h). */
#include "frontd/kafka/groups/group_settings.h"

#include <ctype.h>

#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/gateways/kafka_group.h"

#include "frontd/kafka/groups/authors.h"
#include "frontd/kafka/groups/groups.h"
#include "frontd/kafka/groups/share_type.h"

#define NUMBER(name, fallback, ...)                                                                \
    {                                                                                              \
        name, SETTING_INT, fallback, "group." name, .least = __VA_ARGS__                           \
    }

/* As in Kafka 4.4. The ranges are the widest that its brokers can be given. */
const struct definition GROUP_DEFINITIONS[] = {
    NUMBER("consumer.assignment.interval.ms", "1000", 0),
    {"consumer.assignor.offload.enable", .type = SETTING_BOOLEAN},
    NUMBER(CONSUMER_HEARTBEAT_MS, "2000", 1),
    NUMBER(CONSUMER_SESSION_MS, "45000", 1),
    {"errors.deadletterqueue.copy.record.enable", SETTING_BOOLEAN, .fallback = "false"},
    {SHARE_DEAD_TOPIC, SETTING_STRING, .fallback = ""},
    NUMBER("share.assignment.interval.ms", "1000", 0),
    {"share.assignor.offload.enable", .type = SETTING_BOOLEAN},
    {SHARE_RESET, SETTING_STRING, .fallback = "latest"},
    NUMBER(SHARE_DELIVERIES, "5", 2, .most = 25),
    NUMBER(SHARE_HEARTBEAT_MS, "5000", 1),
    {"share.isolation.level", SETTING_STRING, "read_uncommitted",
     .words = "read_committed,read_uncommitted,"},
    NUMBER(SHARE_LOCKS, "2000", 100, .most = 10000),
    NUMBER(SHARE_LOCK_MS, "30000", 1000, .most = 3600000),
    {SHARE_RENEWS, SETTING_BOOLEAN, .fallback = "true"},
    NUMBER(SHARE_SESSION_MS, "45000", 1),
    {"streams.acceptable.recovery.lag", .type = SETTING_LONG},
    NUMBER("streams.assignment.interval.ms", "1000", 0),
    {"streams.assignor.name", SETTING_STRING, "sticky", .of_broker = "group.streams.assignors"},
    {"streams.assignor.offload.enable", .type = SETTING_BOOLEAN},
    NUMBER("streams.heartbeat.interval.ms", "5000", 1),
    NUMBER("streams.initial.rebalance.delay.ms", "3000", 0),
    NUMBER("streams.num.standby.replicas", "0", 0),
    NUMBER("streams.num.warmup.replicas", NULL, 0),
    {"streams.rack.aware.assignment.tags", SETTING_STRING, .fallback = ""},
    NUMBER("streams.session.timeout.ms", "45000", 1),
    NUMBER("streams.task.offset.interval.ms", NULL, 1),
    {0},
};

/* --- using them --- */

static const struct catalog_stream *stream_of(const struct kafka_call *call)
{
    return catalog_find_stream(call->frontd->catalog, call->session->namespace_,
                               span_of(KAFKA_GROUP_SETTINGS));
}

static const struct catalog_group *entry_of(const struct kafka_call *call, struct span native)
{
    const struct catalog_stream *stream = stream_of(call);
    return stream != NULL ? catalog_find_group(call->frontd->catalog, stream, native) : NULL;
}

struct span group_settings_of(const struct kafka_call *call, struct span native)
{
    const struct catalog_group *entry = entry_of(call, native);
    return entry != NULL ? group_spec_view(entry->spec).gateway : span_of("");
}

struct span group_setting_given(struct span stored, const char *name)
{
    return label_of(stored, STR_FORMAT(128, KAFKA_GROUP_PREFIX "%s", name));
}

struct span group_setting(struct span stored, const char *name)
{
    struct span value = group_setting_given(stored, name);
    return value.size != 0 ? value
                           : span_of(definition_find(GROUP_DEFINITIONS, span_of(name))->fallback);
}

uint64_t group_setting_number(struct span stored, const char *name)
{
    uint64_t number = 0;
    bool is_read = str_to_u64(group_setting_given(stored, name), &number) == 0 ||
                   str_to_u64(group_setting(span_of(""), name), &number) == 0;
    INVARIANT(is_read);
    return min_u64(number, INT32_MAX);
}

int64_t group_setting_or(struct kafka_call *call, struct span group, const char *name,
                         int64_t fallback)
{
    struct span stored = group_settings_of(call, groups_native_name(call, group));
    return group_setting_given(stored, name).size != 0
               ? (int64_t) group_setting_number(stored, name)
               : fallback;
}

static bool take_letter(struct span *rest, char letter)
{
    bool has = rest->size != 0 && toupper(rest->data[0]) == letter;
    *rest = span_after(*rest, has);
    return has;
}

static struct span take_digits(struct span *rest)
{
    struct span digits = span_make(rest->data, 0);
    while (digits.size < rest->size && isdigit(rest->data[digits.size])) {
        digits.size++;
    }
    *rest = span_after(*rest, digits.size);
    return digits;
}

/* If a number with this unit comes next, add it to *ms. Only seconds have a fraction. */
static bool take_amount(struct span *text, char unit, uint64_t unit_ms, uint64_t *ms)
{
    struct span rest = *text;
    struct span whole = take_digits(&rest);
    struct span fraction =
        unit == 'S' && take_letter(&rest, '.') ? take_digits(&rest) : span_of("");
    uint64_t number = 0;
    if (str_to_u64(whole, &number) != 0 || !take_letter(&rest, unit)) {
        return false;
    }
    *ms += min_u64(number, UINT32_MAX) * unit_ms;
    for (size_t i = 0; i < fraction.size; i++) {
        unit_ms /= 10;
        *ms += (uint64_t) (fraction.data[i] - '0') * unit_ms;
    }
    *text = rest;
    return true;
}

bool group_setting_age(struct span text, uint64_t *ret_ms)
{
    uint64_t ms = 0;
    if (!span_is(str_take(&text, ':'), "by_duration") || !take_letter(&text, 'P')) {
        return false;
    }
    bool has_amount = take_amount(&text, 'D', 86400000, &ms);
    if (take_letter(&text, 'T')) {
        has_amount = take_amount(&text, 'H', 3600000, &ms);
        has_amount |= take_amount(&text, 'M', 60000, &ms);
        has_amount |= take_amount(&text, 'S', 1000, &ms);
    }
    if (!has_amount || text.size != 0) {
        return false;
    }
    *ret_ms = ms;
    return true;
}

void group_settings_put(struct span name, struct span stored, struct buf *spec)
{
    LOCAL_BUF(lines);
    kafka_group_line(&lines, name);
    for (struct span key, value; label_next(&stored, &key, &value);) {
        label_replace(&lines, key, &value);
    }
    gateway_settings_replace(GATEWAY_GROUP, span_of(""), KAFKA_GROUP_PREFIX, buf_span(&lines),
                             spec);
}

/* --- requests about them --- */

bool group_settings_may_change(struct kafka_call *call, struct span native)
{
    return kafka_may_by_name(call, NEED_CONFIGURE_GROUP, native);
}

/* The owner of a stream can create a group of any name there. That must not show it the dead-letter
 * topic of others. */
static bool may_see(struct kafka_call *call, struct span name, struct span native)
{
    LOCAL_BUF(settings);
    if (group_settings_read(call, name, &settings) == 0 || settings.size == 0) {
        return kafka_may_group(call, NEED_SEE_GROUP_SETTINGS, native);
    }
    struct span topic = label_of(buf_span(&settings), SHARE_DEAD_TOPIC);
    return kafka_may_by_name(call, NEED_SEE_GROUP_SETTINGS, native) ||
           (kafka_may_where_used(call, NEED_SEE_GROUP_SETTINGS, native) &&
            (kafka_topic_problem(topic) != NULL || kafka_may_topic(call, NEED_SEE, topic, 0)));
}

int group_settings_check(struct kafka_call *call, struct span name, bool changes)
{
    struct span native = groups_native_name(call, name);
    if (name.size == 0 || name.size > INT16_MAX) {
        return KAFKA_INVALID_REQUEST;
    }
    bool may = changes ? group_settings_may_change(call, native) : may_see(call, name, native);
    /* the right in all streams includes both, so this only writes to the audit log */
    may = may || kafka_allows_in(call, changes ? NEED_CONFIGURE_GROUP : NEED_SEE_GROUP_SETTINGS,
                                 span_of("#"), native);
    return may ? 0 : KAFKA_GROUP_AUTHORIZATION_FAILED;
}

uint64_t group_settings_read(struct kafka_call *call, struct span name, struct buf *settings)
{
    struct span native = groups_native_name(call, name);
    const struct catalog_group *entry = entry_of(call, native);
    for (struct span rest = group_settings_of(call, native), key, value;
         label_next(&rest, &key, &value);) {
        key = span_after(key, min_u64(strlen(KAFKA_GROUP_PREFIX), key.size));
        if (definition_find(GROUP_DEFINITIONS, key) != NULL) {
            label_append(settings, "", key, value);
        }
    }
    return entry != NULL ? entry->version : 0;
}

static void stored_append(struct span settings, bool is_share, struct buf *out)
{
    label_append(out, "", span_of(KAFKA_GROUP_TYPE), span_of(is_share ? "share" : "any"));
    for (struct span name, value; label_next(&settings, &name, &value);) {
        label_append(out, KAFKA_GROUP_PREFIX, name, value);
    }
}

static bool may_send(struct kafka_call *call, struct span name, struct span topic)
{
    struct span native = groups_native_name(call, name);
    if (call->session->who.rules == NULL) {
        return true;
    }
    return kafka_allows_topic(call, NEED_WRITE, topic, 0) &&
           kafka_allows_group(call, NEED_CONSUME, native);
}

static const char *dead_topic_problem(struct kafka_call *call, struct span name, struct span topic)
{
    if (kafka_topic_problem(topic) != NULL || span_begins_with(topic, span_of("__"))) {
        return SHARE_DEAD_TOPIC ": no topic for dead letters can have this name";
    }
    bool may = kafka_allows_topic(call, NEED_CREATE, topic, 0) && may_send(call, name, topic);
    if (!may) {
        return SHARE_DEAD_TOPIC ": the user may not send this group's records there";
    }
    const struct catalog_stream *first = kafka_first_stream(call, topic);
    struct stream_spec_view spec = stream_spec_view(first != NULL ? first->spec : span_of(""));
    struct span old = group_settings_of(call, groups_native_name(call, name));
    bool is_new = !span_equal(topic, group_setting(old, SHARE_DEAD_TOPIC));
    return is_new && (spec.table || spec.per_key != 0) ? SHARE_DEAD_TOPIC
               ": that topic is compacted, so it would remove dead letters"
                                                       : NULL;
}

const char *group_settings_problem(struct kafka_call *call, struct span name, struct span settings)
{
    LOCAL_BUF(room);
    stored_append(settings, false, &room);
    struct span stored = buf_span(&room);
    struct span topic = group_setting(stored, SHARE_DEAD_TOPIC);
    struct span reset;
    uint64_t age_ms = 0;
    if (label_find(settings, span_of(SHARE_RESET), &reset) && !span_is(reset, "earliest") &&
        !span_is(reset, "latest") && !group_setting_age(reset, &age_ms)) {
        return SHARE_RESET ": the value must be earliest, latest, or like by_duration:PT1H";
    }
    if (group_setting_number(stored, SHARE_SESSION_MS) <=
            group_setting_number(stored, SHARE_HEARTBEAT_MS) ||
        group_setting_number(stored, CONSUMER_SESSION_MS) <=
            group_setting_number(stored, CONSUMER_HEARTBEAT_MS)) {
        return "a session timeout must be longer than the interval of heartbeats";
    }
    return topic.size != 0 ? dead_topic_problem(call, name, topic) : NULL;
}

struct storing {
    struct span ensure;
    kafka_answer_fn *answer;
    void *ud;
};

static void on_stream(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    const struct storing *self = ud;
    if (answer->error != 0) {
        self->answer(call, self->ud, answer);
    } else {
        kafka_ask_as_server(call, BODY(ENSURE), self->ensure, self->answer, self->ud);
    }
}

static void store(struct kafka_call *call, struct span name, struct span stored, uint64_t version,
                  kafka_answer_fn *answer, void *ud)
{
    LOCAL_BUF(spec);
    LOCAL_BUF(body);
    LOCAL_BUF(lines);
    struct span old = group_settings_of(call, groups_native_name(call, name));
    buf_append(&lines, stored);
    if (group_setting_given(old, SHARE_DEAD_TOPIC).size != 0 ||
        group_setting_given(old, SHARE_HAD_DEAD).size != 0) {
        label_append(&lines, KAFKA_GROUP_PREFIX, span_of(SHARE_HAD_DEAD), span_of("true"));
    }
    group_settings_put(name, buf_span(&lines), &spec);
    VIEW_WRITE(&body, ensure, .kind = RAILGUN__KIND__KIND_GROUP,
               .name = span_of(KAFKA_GROUP_SETTINGS), .group = groups_native_name(call, name),
               .version = version + 1, .group_spec = buf_span(&spec));
    if (stream_of(call) != NULL) {
        kafka_ask_as_server(call, BODY(ENSURE), buf_span(&body), answer, ud);
        return;
    }
    struct storing *self = KAFKA_NEW(call, 1, struct storing);
    *self = (struct storing){kafka_keep(call, buf_span(&body)), answer, ud};
    buf_reset(&body);
    VIEW_WRITE(&body, ensure, .kind = RAILGUN__KIND__KIND_STREAM,
               .name = span_of(KAFKA_GROUP_SETTINGS),
               .mode = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY,
               WITH_MESSAGE(stream, stream_spec,
                            .description = span_of("The settings of Kafka's groups")));
    kafka_ask_as_server(call, BODY(ENSURE), buf_span(&body), on_stream, self);
}

void group_settings_store(struct kafka_call *call, struct span name, struct span settings,
                          uint64_t version, kafka_answer_fn *answer, void *ud)
{
    LOCAL_BUF(room);
    struct span native = groups_native_name(call, name);
    stored_append(settings, share_is_native(entry_of(call, native)), &room);
    authors_note(call, native, &room);
    store(call, name, buf_span(&room), version, answer, ud);
}

static void on_marked(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    int *error = ud;
    (void) call;
    if (answer->error != 0) {
        *error = groups_error_of(answer->error);
    } else if (ensure_ok_view(answer->body).result == RAILGUN__ENSURE_OK__RESULT__STALE_VERSION) {
        *error = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    }
}

void group_settings_mark_share(struct kafka_call *call, struct span name, bool is_share, int *error)
{
    LOCAL_BUF(settings);
    LOCAL_BUF(room);
    struct span native = groups_native_name(call, name);
    if (share_is_native(entry_of(call, native)) == is_share) {
        return;
    }
    if (!kafka_may_by_name(call, NEED_DELETE, native)) {
        *error = is_share ? *error : KAFKA_GROUP_AUTHORIZATION_FAILED;
    } else {
        uint64_t version = group_settings_read(call, name, &settings);
        stored_append(buf_span(&settings), is_share, &room);
        authors_keep(call, native, &room);
        store(call, name, buf_span(&room), version, on_marked, error);
    }
}

size_t group_settings_list(struct kafka_call *call)
{
    const struct span stream = span_of(KAFKA_GROUP_SETTINGS);
    const struct catalog_group *entry = NULL;
    size_t count = 0;
    for (struct span after = span_of("");
         (entry = catalog_next_group(call->frontd->catalog, call->session->namespace_, stream,
                                     after, stream, span_of(""))) != NULL;
         after = entry->name) {
        LOCAL_BUF(name);
        LOCAL_BUF(settings);
        kafka_group_name(&name, entry->name, entry->spec);
        if (group_settings_read(call, buf_span(&name), &settings) != 0 && settings.size != 0 &&
            may_see(call, buf_span(&name), entry->name)) {
            KAFKA_WRITE(&call->out, PUT_BYTES(STRING, buf_span(&name)), PUT(I8, RESOURCE_GROUP),
                        PUT_TAGS());
            count++;
        }
    }
    return count;
}
