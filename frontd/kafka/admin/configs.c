/* configs: DescribeConfigs and ListConfigResources. Must not show a default that does not hold. */
#include "frontd/kafka/admin/private.h"

#include "common/base/label.h"

#include "frontd/kafka/core/brokers.h"
#include "frontd/kafka/core/limits.h"
#include "frontd/kafka/admin/long_list.h"
#include "frontd/kafka/groups/group_settings.h"

/* Where a value comes from, with Kafka's numbers. The lowest one counts. */
enum { FROM_TOPIC = 1, FROM_BROKER, FROM_ALL_BROKERS, FROM_FILE, FROM_DEFAULT, SOURCES };

struct listing {
    struct kafka_out *out;
    struct buf lines[SOURCES];
    struct hash *keys; /* NULL: all */
    int64_t wants_synonyms;
    bool is_short;      /* as in CreateTopics */
    bool is_of_group;   /* FROM_TOPIC has the group's lines */
    char differing[64]; /* the limits in which a topic's partitions differ; they are left out */
    int64_t count;
};

/* --- writing --- */

static int source_shown(const struct listing *self, int source)
{
    enum { FROM_GROUP = 8 };
    return self->is_of_group && source == FROM_TOPIC ? FROM_GROUP : source;
}

static void synonyms_write(const struct listing *self, const struct definition *row,
                           struct span name)
{
    size_t begin = kafka_begin_array(self->out);
    int64_t count = 0;
    bool is_only_of_topics = !self->is_of_group && row->of_broker == NULL && row->fallback != NULL;
    for (int source = FROM_TOPIC; self->wants_synonyms && source < SOURCES; source++) {
        struct span value;
        if (label_find(buf_span(&self->lines[source]), name, &value) &&
            (source == FROM_TOPIC || !is_only_of_topics)) {
            struct span shown =
                source != FROM_TOPIC && row->of_broker != NULL ? span_of(row->of_broker) : name;
            KAFKA_WRITE(self->out, PUT_BYTES(STRING, shown), PUT_BYTES(STRING, value),
                        PUT(I8, source_shown(self, source)), PUT_TAGS());
            count++;
        }
    }
    kafka_end_array(self->out, begin, count);
}

/* Writes nothing if the setting has no value, or was not asked for. */
static void entry_write(struct listing *self, const struct definition *row, struct span name,
                        bool is_read_only)
{
    struct span value = {0};
    int source = FROM_TOPIC;
    while (source < SOURCES && !label_find(buf_span(&self->lines[source]), name, &value)) {
        source++;
    }
    if (source == SOURCES || (self->keys != NULL && hash_get(self->keys, name) == NULL) ||
        definition_list_has(span_of(self->differing), name)) {
        return;
    }
    KAFKA_WRITE(self->out, PUT_BYTES(STRING, name), PUT_BYTES(STRING, value), PUT(I8, is_read_only),
                PUT(I8, source == FROM_DEFAULT, .before = 1),
                PUT(I8, source_shown(self, source), .since = 1), PUT(I8, false));
    if (!self->is_short && self->out->version >= 1) {
        synonyms_write(self, row, name);
        KAFKA_WRITE(self->out, PUT(I8, row->type, .since = 3), PUT(NULLABLE, 0, .since = 3));
    }
    KAFKA_WRITE(self->out, PUT_TAGS());
    self->count++;
}

/* Write the lines of one source that have no default, unless the source before it has them. */
static void extras_write(struct listing *self, const struct definition *table, int source)
{
    for (struct span rest = buf_span(&self->lines[source]), name, value;
         label_next(&rest, &name, &value);) {
        const struct definition *row = definition_find(table, name);
        if (row != NULL && row->fallback == NULL &&
            !label_find(buf_span(&self->lines[source - 1]), name, &value)) {
            entry_write(self, row, name, false);
        }
    }
}

static void listing_end(struct listing *self, size_t begin)
{
    kafka_end_array(self->out, begin, self->count);
    for (int source = 0; source < SOURCES; source++) {
        buf_release(&self->lines[source]);
    }
    hash_destroy(&self->keys);
}

/* Two defaults depend on the node, and on the number of replicas. */
static void default_set(struct listing *self, const struct frontd *frontd,
                        const struct definition *row, const char *name, int64_t factor)
{
    struct buf *line = &self->lines[FROM_DEFAULT];
    buf_reset(line);
    if (strcmp(row->name, "max.message.bytes") == 0) {
        buf_printf(line, "%s=%" PRIu64, name, kafka_message_bytes_default(frontd));
    } else if (strcmp(row->name, "min.insync.replicas") == 0) {
        buf_printf(line, "%s=%" PRId64, name, factor_kept(frontd, factor) / 2 + 1);
    } else {
        label_append(line, "", span_of(name), span_of(row->fallback));
    }
}

/* --- topics --- */

static void topic_write(struct listing *self, const struct frontd *frontd, struct span settings,
                        int64_t factor)
{
    struct span inherited = label_of(settings, KAFKA_NOTE_INHERITED);
    for (struct span name, value; label_next(&settings, &name, &value);) {
        int source = definition_list_has(inherited, name) ? FROM_ALL_BROKERS : FROM_TOPIC;
        const struct definition *row = definition_find(TOPIC_DEFINITIONS, name);
        LOCAL_BUF(room);
        label_append(&self->lines[source], "", name,
                     row != NULL && row->type == SETTING_LIST ? long_list_unpack(value, &room)
                                                              : value);
    }
    for (const struct definition *row = TOPIC_DEFINITIONS; row->name != NULL; row++) {
        if (row->fallback != NULL) {
            default_set(self, frontd, row, row->name, factor);
            entry_write(self, row, span_of(row->name), false);
        }
    }
    extras_write(self, TOPIC_DEFINITIONS, FROM_TOPIC);
}

void configs_write_created(struct kafka_call *call, struct span settings, int64_t factor)
{
    struct listing listing = {.out = &call->out, .is_short = true};
    size_t begin = kafka_begin_array(&call->out);
    topic_write(&listing, call->frontd, settings, factor);
    listing_end(&listing, begin);
}

/* Other protocols can give each partition limits of its own. Then the topic has no such value. */
static void find_differing(struct listing *self, const struct frontd *frontd,
                           const struct catalog_stream *first)
{
    struct span topic;
    struct stream_spec_view a = stream_spec_view(first->spec);
    uint32_t count = gateway_state_of(GATEWAY_STREAM, first->spec).partitions;
    bool age = false;
    bool size = false;
    bool record = false;
    (void) kafka_partition_in(first->name, first->spec, &topic); /* 0 */
    for (uint32_t i = 1; i < count; i++) {
        char room[NAME_SIZE_MAX];
        const struct catalog_stream *other = catalog_find_stream(
            frontd->catalog, first->namespace_, kafka_partition_name(topic, i, room));
        struct stream_spec_view b = other != NULL ? stream_spec_view(other->spec) : a;
        age |= a.max_age_ms != b.max_age_ms;
        size |= a.max_bytes != b.max_bytes;
        record |= a.record_max_bytes != b.record_max_bytes;
    }
    (void) str_format(self->differing, sizeof(self->differing), "%s%s%s",
                      age ? "retention.ms," : "", size ? "retention.bytes," : "",
                      record ? "max.message.bytes," : "");
}

/* --- groups --- */

static void group_write(struct listing *self, struct kafka_call *call, struct span group)
{
    self->is_of_group = true;
    (void) group_settings_read(call, group, &self->lines[FROM_TOPIC]); /* it may have none */
    buf_printf(&self->lines[FROM_DEFAULT], CONSUMER_SESSION_MS "=%" PRIu64 "\n",
               call->frontd->settings->kafka_session_ms);
    for (const struct definition *row = GROUP_DEFINITIONS; row->name != NULL; row++) {
        if (row->fallback != NULL) {
            label_append(&self->lines[FROM_DEFAULT], "", span_of(row->name),
                         span_of(row->fallback));
        }
        entry_write(self, row, span_of(row->name), false);
    }
}

/* --- brokers --- */

static void fixed_write(struct listing *self, const char *name, enum setting_type type,
                        const char *value)
{
    buf_reset(&self->lines[FROM_FILE]);
    label_append(&self->lines[FROM_FILE], "", span_of(name), span_of(value));
    entry_write(self, &(struct definition){.name = name, .type = type}, span_of(name), true);
}

static void number_write(struct listing *self, const char *name, int64_t number)
{
    fixed_write(self, name, SETTING_INT,
                STR_FORMAT(24, "%" PRId64, number < INT32_MAX ? number : INT32_MAX));
}

/* What follows from this node's configuration. */
static void node_write(struct listing *self, struct kafka_call *call)
{
    const struct settings *settings = call->frontd->settings;
    int64_t factor = factor_shown(call->frontd, NULL);
    size_t count = 0;
    const struct kafka_broker *brokers = kafka_brokers(call, &count);
    fixed_write(self, "auto.create.topics.enable", SETTING_BOOLEAN,
                settings->kafka_creates_topics ? "true" : "false");
    fixed_write(self, "delete.topic.enable", SETTING_BOOLEAN, "true");
    fixed_write(self, "log.dirs", SETTING_LIST, ADMIN_LOG_DIR);
    number_write(self, "default.replication.factor", factor);
    number_write(self, "log.retention.hours", -1);
    number_write(self, "num.partitions", (int64_t) settings->kafka_partitions);
    number_write(self, "offsets.retention.minutes",
                 settings->kafka_offsets_ms != 0 ? (int64_t) (settings->kafka_offsets_ms / 60000)
                                                 : INT32_MAX);
    number_write(self, "offsets.topic.replication.factor", factor);
    number_write(self, "transaction.max.timeout.ms", (int64_t) settings->kafka_transaction_ms_max);
    number_write(self, "transaction.state.log.min.isr", factor / 2 + 1);
    number_write(self, "transaction.state.log.replication.factor", factor);
    for (const struct kafka_broker *each = brokers; each < brokers + count; each++) {
        if (each->is_self) {
            number_write(self, "broker.id", each->id);
            number_write(self, "node.id", each->id);
        }
        if (each->is_self && each->rack.size != 0) {
            fixed_write(self, "broker.rack", SETTING_STRING, STR_ESCAPE(256, each->rack));
        }
    }
}

/* The empty name has only what was set for all brokers. */
static void broker_write(struct listing *self, struct kafka_call *call, struct span broker)
{
    settings_of_broker(call, span_of(""), &self->lines[FROM_ALL_BROKERS]);
    if (broker.size != 0) {
        settings_of_broker(call, broker, &self->lines[FROM_BROKER]);
        node_write(self, call);
    }
    for (const struct definition *row = TOPIC_DEFINITIONS; row->name != NULL; row++) {
        if (row->of_broker != NULL && broker.size != 0) {
            default_set(self, call->frontd, row, row->of_broker, factor_shown(call->frontd, NULL));
        }
        if (row->of_broker != NULL) {
            entry_write(self, row, span_of(row->of_broker), false);
        }
    }
    extras_write(self, BROKER_DEFINITIONS, FROM_BROKER);
    extras_write(self, BROKER_DEFINITIONS, FROM_ALL_BROKERS);
}

/* --- DescribeConfigs --- */

/* Read the rest of a resource. Returns the names that it asks for, or NULL for all. */
static struct hash *keys_read(struct kafka_in *in)
{
    int64_t count = 0;
    KAFKA_READ(in, GET(ARRAY, &count));
    struct hash *keys = count > 0 ? hash_new() : NULL;
    for (int64_t i = 0; i < count; i++) {
        struct span key = {0};
        KAFKA_READ(in, GET_BYTES(STRING, &key));
        (void) hash_put(keys, key, keys); /* a set */
    }
    KAFKA_READ(in, SKIP(TAGS));
    return keys;
}

static void describe_resource(struct kafka_call *call, int64_t wants_synonyms)
{
    const struct catalog_stream *first = NULL;
    struct listing listing = {.out = &call->out, .wants_synonyms = wants_synonyms};
    struct span name = {0};
    struct span message = {0};
    int64_t type = 0;
    int error = KAFKA_INVALID_REQUEST;
    KAFKA_READ(&call->in, GET(I8, &type), GET_BYTES(STRING, &name));
    listing.keys = keys_read(&call->in);
    if (call->out.bytes.size > KAFKA_REPLY_BYTES) {
        message = span_of("ask for fewer resources");
    } else if (type == RESOURCE_TOPIC) {
        error = kafka_find_topic_for(call, NEED_SEE_SETTINGS, name, &first);
    } else if (type == RESOURCE_GROUP) {
        error = group_settings_check(call, name, false);
    } else if (type != RESOURCE_BROKER) {
        message = span_of("this kind of resource has no settings in Railgun");
    } else if (!settings_is_broker(name)) {
        message = span_of("the name must be a broker's number, or empty");
    } else {
        error = kafka_check_cluster(call, NEED_SEE_SETTINGS);
    }
    KAFKA_WRITE(&call->out, PUT(I16, error), PUT_BYTES(NULLABLE, message), PUT(I8, type),
                PUT_BYTES(STRING, name));
    size_t begin = kafka_begin_array(&call->out);
    if (first != NULL) {
        LOCAL_BUF(settings);
        settings_in_effect(first, &settings);
        find_differing(&listing, call->frontd, first);
        topic_write(&listing, call->frontd, buf_span(&settings), factor_shown(call->frontd, first));
    } else if (error == 0 && type == RESOURCE_GROUP) {
        group_write(&listing, call, name);
    } else if (error == 0) {
        broker_write(&listing, call, name);
    }
    listing_end(&listing, begin);
    KAFKA_WRITE(&call->out, PUT_TAGS());
}

static void describe_resources(struct kafka_call *call)
{
    int64_t count = 0;
    int64_t wants_synonyms = 0;
    KAFKA_READ(&call->in, GET(ARRAY, &count));
    struct kafka_in ahead = call->in;
    for (int64_t i = 0; i < count && !ahead.is_bad; i++) {
        KAFKA_READ(&ahead, SKIP(I8), SKIP(STRING));
        struct hash *keys = keys_read(&ahead);
        hash_destroy(&keys);
    }
    KAFKA_READ(&ahead, GET(I8, &wants_synonyms, .since = 1));
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(ARRAY, count));
    for (int64_t i = 0; i < count && !call->in.is_bad; i++) {
        describe_resource(call, wants_synonyms);
    }
    kafka_reply(call);
}

void admin_describe_configs(struct kafka_call *call)
{
    kafka_refresh_catalog(call, describe_resources);
}

/* --- ListConfigResources --- */

/* Returns how many it has written. */
static int64_t resources_write(struct kafka_call *call, int type)
{
    size_t count = 0;
    if (type == RESOURCE_TOPIC) {
        for (const struct catalog_stream *first = kafka_next_topic(call, span_of(""));
             first != NULL; first = kafka_next_topic(call, first->name), count++) {
            KAFKA_WRITE(&call->out, PUT_BYTES(STRING, kafka_topic_name(first)), PUT(I8, type),
                        PUT_TAGS());
        }
    } else if (type == RESOURCE_GROUP) {
        count = group_settings_list(call);
    } else if (type == RESOURCE_BROKER) {
        const struct kafka_broker *brokers = kafka_brokers(call, &count);
        for (size_t i = 0; i < count; i++) {
            struct span name = span_of(STR_FORMAT(24, "%" PRId64, brokers[i].id));
            KAFKA_WRITE(&call->out, PUT_BYTES(STRING, name), PUT(I8, type), PUT_TAGS());
        }
    }
    return (int64_t) count;
}

static void list_resources(struct kafka_call *call)
{
    enum { TYPE_MAX = 32 }; /* each type is a bit */
    int64_t asked = 0;
    int64_t count = 0;
    int error = kafka_check_cluster(call, NEED_SEE_SETTINGS);
    KAFKA_READ(&call->in, GET(ARRAY, &asked, .since = 1));
    /* Version 0 lists only subscriptions to telemetry, and there are none. */
    int64_t types = asked > 0 || call->in.version == 0 ? 0 : INT8_MAX;
    for (int64_t type = 0; asked > 0; asked--) {
        KAFKA_READ(&call->in, GET(I8, &type));
        bool is_known = type >= RESOURCE_TOPIC && type <= TYPE_MAX && (type & (type - 1)) == 0;
        error = is_known ? error : KAFKA_UNSUPPORTED_VERSION;
        types |= type;
    }
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I16, error));
    size_t begin = kafka_begin_array(&call->out);
    for (int type = RESOURCE_TOPIC; error == 0 && type <= TYPE_MAX; type *= 2) {
        count += (types & type) != 0 ? resources_write(call, type) : 0;
    }
    kafka_end_array(&call->out, begin, count);
    kafka_reply(call);
}

void admin_list_config_resources(struct kafka_call *call)
{
    kafka_refresh_catalog(call, list_resources);
}
