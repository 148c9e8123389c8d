/* settings: checks the settings of topics, and answers DescribeConfigs. Must not show a limit or a
 * promise that does not hold. */
#include "frontd/kafka_admin/private.h"

#include "common/base/label.h"

#include "frontd/catalog/peers.h"
#include "frontd/kafka/brokers.h"
#include "frontd/kafka/limits.h"

enum { SET, DELETE, APPEND, SUBTRACT };
enum { RESOURCE_TOPIC = 2, RESOURCE_BROKER = 4, SOURCE_TOPIC = 1, SOURCE_DEFAULT = 5 };
enum { SETTINGS_SIZE_MAX = 8192 };

static const char TOPIC_DEFAULTS[] = "cleanup.policy=delete\n"
                                     "compression.type=producer\n"
                                     "message.timestamp.type=CreateTime\n"
                                     "retention.bytes=-1\n"
                                     "retention.ms=-1\n";
static const char BROKER_SETTINGS[] = "delete.topic.enable=true\n"
                                      "log.cleanup.policy=delete\n"
                                      "log.retention.bytes=-1\n"
                                      "log.retention.ms=-1\n";
static const char NUMBER[] = "a number";
static const char ANY[] = "any text";
static const char NO_TIERS[] = "the object store is set for the whole cluster: adminctl store";
static const char NO_SCHEMAS[] = "Railgun does not check schemas";
static const char NO_MOVES[] = "the cluster decides where replicas are, and how fast they move";

/* Kafka's other settings of topics. Most tune its files, or promise what always holds here.
 * Ordinary tools set them, and compare what they read back. A value that promises more is
 * refused. */
static const struct kept {
    const char *name;   /* with a dot at the end: all that begin so */
    const char *values; /* with a comma after each; NUMBER; ANY */
    const char *why;    /* another value is refused */
} KEPT[] = {
    {"compression.gzip.level", NUMBER, NULL},
    {"compression.lz4.level", NUMBER, NULL},
    {"compression.type", "producer,uncompressed,gzip,snappy,lz4,zstd,", "there is no such type"},
    {"compression.zstd.level", NUMBER, NULL},
    {"confluent.key.schema.validation", "false,", NO_SCHEMAS},
    {"confluent.placement.constraints", ",", NO_MOVES},
    {"confluent.value.schema.validation", "false,", NO_SCHEMAS},
    {"confluent.", ANY, NULL},
    {"delete.retention.ms", NUMBER, NULL},
    {"file.delete.delay.ms", NUMBER, NULL},
    {"flush.messages", NUMBER, NULL},
    {"flush.ms", NUMBER, NULL},
    {"follower.replication.throttled.replicas", ",", NO_MOVES},
    {"index.interval.bytes", NUMBER, NULL},
    {"leader.replication.throttled.replicas", ",", NO_MOVES},
    {"local.retention.bytes", "-2,", NO_TIERS},
    {"local.retention.ms", "-2,", NO_TIERS},
    {"max.compaction.lag.ms", NUMBER, NULL},
    {"message.downconversion.enable", "true,", "old clients always get their record format"},
    {"message.format.version", ANY, NULL},
    {"message.timestamp.after.max.ms", NUMBER, NULL},
    {"message.timestamp.before.max.ms", NUMBER, NULL},
    {"message.timestamp.difference.max.ms", NUMBER, NULL},
    {"message.timestamp.type", "CreateTime,LogAppendTime,",
     "the value must be CreateTime or LogAppendTime"},
    {"min.cleanable.dirty.ratio", ANY, NULL},
    {"min.compaction.lag.ms", NUMBER, NULL},
    {"min.insync.replicas", "1,2,", "a write waits for a majority of the replicas: give 1 or 2"},
    {"preallocate", "true,false,", "the value must be true or false"},
    {"remote.", "false,", NO_TIERS},
    {"segment.bytes", NUMBER, NULL},
    {"segment.index.bytes", NUMBER, NULL},
    {"segment.jitter.ms", NUMBER, NULL},
    {"segment.ms", NUMBER, NULL},
    {"unclean.leader.election.enable", "false,", "a leader always has all acknowledged records"},
};

/* --- settings and streams --- */

static const struct kept *kept_named(struct span name)
{
    for (size_t i = 0; i < sizeof(KEPT) / sizeof(KEPT[0]); i++) {
        if (str_ends_with(KEPT[i].name, ".") ? span_begins_with(name, span_of(KEPT[i].name))
                                             : span_is(name, KEPT[i].name)) {
            return &KEPT[i];
        }
    }
    return NULL;
}

/* Returns NULL if the value can be kept, else the reason. */
static const char *kept_problem(const struct kept *kept, struct span value)
{
    uint64_t number = 0;
    if (kept->values == NUMBER) {
        size_t sign = span_begins_with(value, span_of("-")) ? 1 : 0;
        bool is_number = str_to_u64(span_make(value.data + sign, value.size - sign), &number) == 0;
        return is_number ? NULL : "the value must be a number";
    }
    for (struct span rest = span_of(kept->values); rest.size != 0;) {
        if (span_equal(str_take(&rest, ','), value)) {
            return NULL;
        }
    }
    return kept->why;
}

static bool can_compact(const struct frontd *frontd)
{
    return catalog_mode(frontd->catalog)->level >= CLUSTER_LEVEL_JOBS;
}

static bool promises_compaction(struct span name, struct span value)
{
    return span_is(name, "max.compaction.lag.ms") && !span_is(value, "9223372036854775807");
}

const char *settings_change(const struct frontd *frontd, struct buf *settings, struct span name,
                            int64_t operation, struct span value)
{
    static const char *const policies[] = {"", "compact", "delete", "compact,delete"};
    bool is_policy = span_is(name, "cleanup.policy");
    const struct kept *kept = kept_named(name);
    uint64_t number = 0;
    if (name_check(name) != NULL || !(is_policy || kafka_is_limit(name) || kept != NULL)) {
        return "this is not the name of a setting";
    }
    if (operation == DELETE) {
        label_replace(settings, name, NULL);
        return NULL;
    }
    if (value.data == NULL || !pb_is_text(value) || memchr(value.data, '\n', value.size) != NULL) {
        return "the value must be one line of text";
    }
    if (kafka_is_limit(name) && !span_is(value, "-1") && str_to_u64(value, &number) != 0) {
        return "the value must be a number, or -1";
    }
    if (span_is(name, "max.message.bytes") && number > kafka_message_bytes_most(frontd)) {
        return "the most is 30 MiB, and less than limits.frame of frontd; before `adminctl cluster "
               "upgrade` to level 4, it is limits.record";
    }
    if (promises_compaction(name, value) && !can_compact(frontd)) {
        return "nothing is compacted before `adminctl cluster upgrade` to level 4";
    }
    if (kept != NULL && kept_problem(kept, value) != NULL) {
        return kept_problem(kept, value);
    }
    if (is_policy && kafka_policy_bits(value) > 3) {
        return "the value must be delete, compact, or both";
    }
    if (is_policy && (operation == APPEND || operation == SUBTRACT)) {
        unsigned old = kafka_policy_of(buf_span(settings)) & 3;
        value = span_of(policies[operation == APPEND ? old | kafka_policy_bits(value)
                                                     : old & ~kafka_policy_bits(value)]);
    } else if (operation != SET) {
        return "this setting can only be set or deleted";
    }
    if (settings->size + name.size + value.size > SETTINGS_SIZE_MAX) {
        return "the settings of a topic may have 8 KiB";
    }
    label_replace(settings, name, &value);
    return NULL;
}

void settings_to_compaction(const struct frontd *frontd, struct span settings,
                            const struct catalog_stream *first, const struct catalog_stream *stream,
                            struct buf *spec)
{
    struct stream_spec_view old = stream_spec_view(stream != NULL ? stream->spec : span_of(""));
    /* More partitions do not begin the compaction of an older topic. */
    bool stays_off = stream == NULL && first != NULL && stream_spec_view(first->spec).per_key == 0;
    if (!can_compact(frontd) || old.table || stays_off) {
        return;
    }
    if ((kafka_policy_of(settings) & 1) != 0) {
        kafka_settings_to_compaction(settings, old.per_key, spec);
    } else if (old.per_key != 0 && (stream != first || kafka_is_compacted(first))) {
        VIEW_WRITE(spec, stream_spec, WITH(per_key, 0), WITH(compact_after_ms, 0),
                   WITH(tombstone_ms, 0));
    }
}

/* --- replies --- */

struct listing {
    struct span settings;
    struct span defaults;
    struct hash *keys; /* NULL: all */
    bool is_read_only;
    bool is_short; /* as in CreateTopics */
};

static void listing_write(struct kafka_out *out, const struct listing *self)
{
    enum { TYPE_STRING = 2, TYPE_LONG = 5 };
    const struct span nothing = {0};
    size_t begin = kafka_begin_array(out);
    int64_t count = 0;
    for (int is_default = 0; is_default <= 1; is_default++) {
        struct span rest = is_default ? self->defaults : self->settings;
        for (struct span name, value, other; label_next(&rest, &name, &value);) {
            if ((self->keys != NULL && hash_get(self->keys, name) == NULL) ||
                (is_default && label_find(self->settings, name, &other))) {
                continue;
            }
            KAFKA_WRITE(out, PUT_BYTES(STRING, name), PUT_BYTES(STRING, value),
                        PUT(I8, self->is_read_only), PUT(I8, is_default, .before = 1),
                        PUT(I8, is_default ? SOURCE_DEFAULT : SOURCE_TOPIC, .since = 1),
                        PUT(I8, false));
            if (!self->is_short) {
                KAFKA_WRITE(out, PUT(ARRAY, 0, .since = 1),
                            PUT(I8, kafka_is_limit(name) ? TYPE_LONG : TYPE_STRING, .since = 3),
                            PUT_BYTES(NULLABLE, nothing, .since = 3));
            }
            KAFKA_WRITE(out, PUT_TAGS());
            count++;
        }
    }
    kafka_end_array(out, begin, count);
}

/* List what is in effect: earlier releases accepted more, and limits and replicas may have changed.
 * Without a stream, the settings are those of a topic that would be created. */
static void topic_write(struct kafka_call *call, const struct catalog_stream *first,
                        struct listing listing)
{
    LOCAL_BUF(shown);
    LOCAL_BUF(defaults);
    bool lacks_compaction =
        !can_compact(call->frontd) ||
        (first != NULL && kafka_is_compacted(first) && stream_spec_view(first->spec).per_key == 0);
    for (struct span rest = listing.settings, name, value; label_next(&rest, &name, &value);) {
        const struct kept *kept = kept_named(name);
        if (first != NULL && span_is(name, "max.message.bytes")) {
            buf_printf(&shown, "max.message.bytes=%" PRIu64 "\n",
                       kafka_message_bytes(call->frontd, first));
        } else if (first != NULL && span_is(name, "min.insync.replicas") &&
                   stream_spec_view(first->spec).replicas <= 1) {
            label_append(&shown, "", name, span_of("1"));
        } else if (kafka_is_limit(name) || span_is(name, "cleanup.policy") ||
                   (kept != NULL && kept_problem(kept, value) == NULL &&
                    !(lacks_compaction && promises_compaction(name, value)))) {
            label_append(&shown, "", name, value);
        }
    }
    buf_printf(&defaults, "%smax.message.bytes=%" PRIu64 "\n", TOPIC_DEFAULTS,
               kafka_message_bytes(call->frontd, NULL));
    bool is_replicated = first != NULL && stream_spec_view(first->spec).replicas > 1;
    buf_printf(&defaults, "min.insync.replicas=%d\n", is_replicated ? 2 : 1);
    listing.settings = buf_span(&shown);
    listing.defaults = buf_span(&defaults);
    listing_write(&call->out, &listing);
}

void settings_write_created(struct kafka_call *call, const struct catalog_stream *first,
                            struct span settings)
{
    topic_write(call, first, (struct listing){.settings = settings, .is_short = true});
}

static void describe_resource(struct kafka_call *call)
{
    const struct catalog_stream *first = NULL;
    struct listing listing = {0};
    LOCAL_BUF(settings);
    struct span name = {0};
    struct span message = {0};
    int64_t type = 0;
    int64_t count = 0;
    int error = 0;
    KAFKA_READ(&call->in, GET(I8, &type), GET_BYTES(STRING, &name), GET(ARRAY, &count));
    listing.keys = count > 0 ? hash_new() : NULL;
    for (int64_t i = 0; i < count; i++) {
        struct span key = {0};
        KAFKA_READ(&call->in, GET_BYTES(STRING, &key));
        (void) hash_put(listing.keys, key, call);
    }
    KAFKA_READ(&call->in, SKIP(TAGS));
    if (call->out.bytes.size > ADMIN_REPLY_BYTES) {
        error = KAFKA_INVALID_REQUEST;
        message = span_of("ask for fewer resources");
    } else if (type == RESOURCE_TOPIC) {
        error = kafka_find_partition(call, name, 0, &first);
        if (error == 0) {
            kafka_settings_of(first->spec, &settings);
            listing.settings = buf_span(&settings);
        }
    } else if (type == RESOURCE_BROKER) {
        error = admin_has_rights(call) ? 0 : KAFKA_CLUSTER_AUTHORIZATION_FAILED;
        buf_printf(&settings, "auto.create.topics.enable=%s\n%snum.partitions=%" PRIu64 "\n",
                   call->frontd->settings->kafka_creates_topics ? "true" : "false", BROKER_SETTINGS,
                   call->frontd->settings->kafka_partitions);
        buf_printf(&settings, "message.max.bytes=%" PRIu64 "\n",
                   kafka_message_bytes(call->frontd, NULL));
        bool replicates = kafka_is_in_cluster(call->frontd) && call->frontd->peers->node_count >= 3;
        buf_printf(&settings, "default.replication.factor=%d\n", replicates ? 3 : 1);
        listing.defaults = error == 0 ? buf_span(&settings) : span_of("");
        listing.is_read_only = true;
    } else {
        error = KAFKA_INVALID_REQUEST;
        message = span_of("only topics and brokers have settings in Railgun");
    }
    KAFKA_WRITE(&call->out, PUT(I16, error), PUT_BYTES(NULLABLE, message), PUT(I8, type),
                PUT_BYTES(STRING, name));
    if (first != NULL) {
        topic_write(call, first, listing);
    } else {
        listing_write(&call->out, &listing);
    }
    KAFKA_WRITE(&call->out, PUT_TAGS());
    hash_destroy(&listing.keys);
}

void admin_describe_configs(struct kafka_call *call)
{
    int64_t count = 0;
    KAFKA_READ(&call->in, GET(ARRAY, &count));
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(ARRAY, count));
    for (int64_t i = 0; i < count && !call->in.is_bad; i++) {
        describe_resource(call);
    }
    kafka_reply(call);
}
