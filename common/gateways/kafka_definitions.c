/* kafka_definitions: see the header. A setting that only permits or tunes something is kept without
 * effect. Must refuse a value whose promise would be broken in silence. */
#include "common/gateways/kafka_definitions.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>

#include "common/base/hash.h"
#include "common/base/str.h"
#include "common/wire/pb.h"

static const char NEVER[] = "9223372036854775807";
static const char NO_SCHEMAS[] = "Railgun does not check schemas";

/* As in Kafka 4.4, but retention.ms and message.timestamp.after.max.ms have no limit by default. */
const struct definition TOPIC_DEFINITIONS[] = {
    {"cleanup.policy", SETTING_LIST, "delete", "log.cleanup.policy", .words = "compact,delete,"},
    {"compression.gzip.level", SETTING_INT, "-1", "compression.gzip.level", .least = -1,
     .words = "-1,1,2,3,4,5,6,7,8,9,"},
    {"compression.lz4.level", SETTING_INT, "9", "compression.lz4.level", .least = 1, .most = 17},
    {"compression.type", SETTING_STRING, "producer", "compression.type",
     .words = "uncompressed,zstd,lz4,snappy,gzip,producer,"},
    {"compression.zstd.level", SETTING_INT, "3", "compression.zstd.level", .least = -131072,
     .most = 22},
    {"delete.retention.ms", SETTING_LONG, "86400000", "log.cleaner.delete.retention.ms",
     .least = 0},
    {"errors.deadletterqueue.group.enable", SETTING_BOOLEAN, .fallback = "false"},
    {"file.delete.delay.ms", SETTING_LONG, "60000", "log.segment.delete.delay.ms", .least = 0},
    {"flush.messages", SETTING_LONG, NEVER, "log.flush.interval.messages", .least = 1},
    {"flush.ms", SETTING_LONG, NEVER, "log.flush.interval.ms", .least = 0},
    {"follower.replication.throttled.replicas", SETTING_LIST, .fallback = ""},
    {"index.interval.bytes", SETTING_INT, "4096", "log.index.interval.bytes", .least = 0},
    {"leader.replication.throttled.replicas", SETTING_LIST, .fallback = ""},
    {"local.retention.bytes", SETTING_LONG, "-2", "log.local.retention.bytes", .least = -2},
    {"local.retention.ms", SETTING_LONG, "-2", "log.local.retention.ms", .least = -2},
    {"max.compaction.lag.ms", SETTING_LONG, NEVER, "log.cleaner.max.compaction.lag.ms", .least = 1},
    {"max.decompressed.message.bytes", SETTING_INT, "2147483639", "max.decompressed.message.bytes",
     .least = 1, .most = 2147483639},
    {"max.message.bytes", SETTING_INT, "1048588", "message.max.bytes", .least = -1},
    {"message.timestamp.after.max.ms", SETTING_LONG, NEVER, "log.message.timestamp.after.max.ms",
     .least = 0},
    {"message.timestamp.before.max.ms", SETTING_LONG, NEVER, "log.message.timestamp.before.max.ms",
     .least = 0},
    {"message.timestamp.type", SETTING_STRING, "CreateTime", "log.message.timestamp.type",
     .words = "CreateTime,LogAppendTime,"},
    {"min.cleanable.dirty.ratio", SETTING_DOUBLE, "0.5", "log.cleaner.min.cleanable.ratio",
     .most = 1},
    {"min.compaction.lag.ms", SETTING_LONG, "0", "log.cleaner.min.compaction.lag.ms", .least = 0},
    {"min.insync.replicas", SETTING_INT, "1", "min.insync.replicas", .least = 1},
    {"preallocate", SETTING_BOOLEAN, "false", .of_broker = "log.preallocate"},
    {"remote.copy.lag.bytes", SETTING_LONG, "-1", "log.remote.copy.lag.bytes", .least = -1},
    {"remote.copy.lag.ms", SETTING_LONG, "0", "log.remote.copy.lag.ms", .least = -1},
    {"remote.log.copy.disable", SETTING_BOOLEAN, .fallback = "false"},
    {"remote.log.delete.on.disable", SETTING_BOOLEAN, .fallback = "false"},
    {"remote.storage.enable", SETTING_BOOLEAN, .fallback = "false"},
    {"retention.bytes", SETTING_LONG, "-1", "log.retention.bytes", .least = INT64_MIN},
    {"retention.ms", SETTING_LONG, "-1", "log.retention.ms", .least = -1},
    {"segment.bytes", SETTING_INT, "1073741824", "log.segment.bytes", .least = 14}, /* Kafka 3 */
    {"segment.index.bytes", SETTING_INT, "10485760", "log.index.size.max.bytes", .least = 4},
    {"segment.jitter.ms", SETTING_LONG, "0", "log.roll.jitter.ms", .least = 0},
    {"segment.ms", SETTING_LONG, "604800000", "log.roll.ms", .least = 1},
    {"unclean.leader.election.enable", SETTING_BOOLEAN, "false",
     .of_broker = "unclean.leader.election.enable"},
    {"internal.segment.bytes", SETTING_INT, .least = INT32_MIN},
    /* of Kafka 3, and of Confluent's brokers */
    {"message.downconversion.enable", .type = SETTING_BOOLEAN},
    {"message.format.version", .type = SETTING_STRING},
    {"message.timestamp.difference.max.ms", SETTING_LONG, .least = 0},
    {"confluent.key.schema.validation", SETTING_BOOLEAN, .words = "false,", .why = NO_SCHEMAS},
    {"confluent.value.schema.validation", SETTING_BOOLEAN, .words = "false,", .why = NO_SCHEMAS},
    {"confluent.placement.constraints", SETTING_STRING, .words = ",",
     .why = "the cluster decides where replicas are"},
    {"confluent.", .type = SETTING_STRING},
    {"remote.", SETTING_BOOLEAN, .words = "false,"},
    {0},
};

const struct definition BROKER_DEFINITIONS[] = {
    {"background.threads", SETTING_INT, .least = 1},
    {"follower.fetch.last.tiered.offset.enable", .type = SETTING_BOOLEAN},
    {"follower.replication.throttled.rate", SETTING_LONG, .least = 0},
    {"group.consumer.assignment.interval.ms", SETTING_INT, .least = 0},
    {"group.consumer.assignor.offload.enable", .type = SETTING_BOOLEAN},
    {"group.coordinator.cached.buffer.max.bytes", SETTING_INT, .least = 1},
    {"group.share.assignment.interval.ms", SETTING_INT, .least = 0},
    {"group.share.assignor.offload.enable", .type = SETTING_BOOLEAN},
    {"group.streams.assignment.interval.ms", SETTING_INT, .least = 0},
    {"group.streams.assignor.offload.enable", .type = SETTING_BOOLEAN},
    {"leader.replication.throttled.rate", SETTING_LONG, .least = 0},
    {"log.cleaner.backoff.ms", SETTING_LONG, .least = 0},
    {"log.cleaner.dedupe.buffer.size", SETTING_LONG, .least = 0},
    {"log.cleaner.io.buffer.load.factor", SETTING_DOUBLE, .least = 0},
    {"log.cleaner.io.buffer.size", SETTING_INT, .least = 0},
    {"log.cleaner.io.max.bytes.per.second", SETTING_DOUBLE, .least = 0},
    {"log.cleaner.threads", SETTING_INT, .least = 0},
    {"num.io.threads", SETTING_INT, .least = 1},
    {"num.network.threads", SETTING_INT, .least = 1},
    {"num.recovery.threads.per.data.dir", SETTING_INT, .least = 1},
    {"num.replica.fetchers", SETTING_INT, .least = 1},
    {"remote.fetch.max.wait.ms", SETTING_INT, .least = 1},
    {"remote.list.offsets.request.timeout.ms", SETTING_LONG, .least = 1},
    {"remote.log.index.file.cache.total.size.bytes", SETTING_LONG, .least = 1},
    {"remote.log.manager.", SETTING_LONG, .least = 1},
    {"remote.log.reader.threads", SETTING_INT, .least = 1},
    {"replica.alter.log.dirs.io.max.bytes.per.second", SETTING_LONG, .least = 0},
    {"share.coordinator.cached.buffer.max.bytes", SETTING_INT, .least = 1},
    {"transaction.partition.verification.enable", .type = SETTING_BOOLEAN},
    {0},
};

const struct definition *definition_find(const struct definition *table, struct span name)
{
    for (const struct definition *each = table; each->name != NULL; each++) {
        if (str_ends_with(each->name, ".") ? span_begins_with(name, span_of(each->name))
                                           : span_is(name, each->name)) {
            return each;
        }
    }
    return NULL;
}

const struct definition *definition_of_broker(struct span name)
{
    for (const struct definition *each = TOPIC_DEFINITIONS; each->name != NULL; each++) {
        if (each->of_broker != NULL && span_is(name, each->of_broker)) {
            return each;
        }
    }
    return definition_find(BROKER_DEFINITIONS, name);
}

bool definition_list_has(struct span list, struct span item)
{
    while (list.size != 0) {
        if (span_equal(str_trim(str_take(&list, ',')), item)) {
            return true;
        }
    }
    return false;
}

/* --- values: all functions return like definition_apply --- */

static bool refuse(struct buf *out, const char *why)
{
    buf_set(out, span_of(why));
    return false;
}

static bool check_word(const struct definition *self, struct span word, struct buf *out)
{
    if (self->words == NULL || definition_list_has(span_of(self->words), word)) {
        return true;
    }
    return refuse(out, self->why != NULL ? self->why
                                         : STR_FORMAT(256, "the allowed values are %.*s",
                                                      (int) strlen(self->words) - 1, self->words));
}

static bool put_integer(const struct definition *self, struct span text, struct buf *out)
{
    int64_t most = self->type == SETTING_INT ? INT32_MAX : INT64_MAX;
    bool is_negative = span_begins_with(text, span_of("-"));
    bool has_sign = is_negative || span_begins_with(text, span_of("+"));
    uint64_t amount = 0;
    bool is_number = str_to_u64(span_after(text, has_sign), &amount) == 0 &&
                     amount <= (uint64_t) INT64_MAX + is_negative;
    int64_t number = (int64_t) (is_negative ? 0 - amount : amount);
    most = self->most != 0 ? self->most : most;
    if (!is_number || number < self->least || number > most) {
        buf_printf(out, "the value must be a whole number from %" PRId64 " to %" PRId64,
                   self->least, most);
        return false;
    }
    buf_printf(out, "%" PRId64, number);
    return true;
}

/* Like Java: the fewest digits that give this number, and at least one after the point. */
static void put_as_java(double number, struct buf *out)
{
    int digits = 1;
    while (digits < 16 &&
           islessgreater(strtod(STR_FORMAT(32, "%.*e", digits, number), NULL), number)) {
        digits++;
    }
    const char *text = STR_FORMAT(32, "%.*e", digits, number);
    int size = (int) strcspn(text, "e");
    int exponent = (int) strtol(text + size + 1, NULL, 10);
    int decimals = digits - exponent - (text[size - 1] == '0');
    if (exponent < -3 || exponent >= 7) {
        buf_printf(out, "%.*sE%d", size, text, exponent);
    } else {
        buf_printf(out, "%.*f", decimals > 1 ? decimals : 1, number);
    }
}

static bool put_fraction(const struct definition *self, struct span text, struct buf *out)
{
    char copy[64];
    char *end = copy;
    double number = str_copy(copy, sizeof(copy), text) == 0 ? strtod(copy, &end) : 0;
    if (end == copy || *end != '\0' || !isfinite(number)) {
        return refuse(out, "the value must be a number");
    }
    if (number < (double) self->least || (self->most != 0 && number > (double) self->most)) {
        return refuse(out, "the value is out of range");
    }
    put_as_java(number, out);
    return true;
}

static bool check_items(const struct definition *self, struct buf *out)
{
    for (struct span rest = buf_span(out); rest.size != 0;) {
        struct span item = str_take(&rest, ',');
        uint64_t number = 0;
        if (!check_word(self, item, out)) {
            return false;
        }
        if (self->words == NULL && !span_is(buf_span(out), "*") &&
            (str_to_u64(str_take(&item, ':'), &number) != 0 || str_to_u64(item, &number) != 0)) {
            return refuse(out, "the value must be *, or a list of PARTITION:BROKER");
        }
    }
    return true;
}

/* Add the items to the set `seen`, and append those that it lacked. */
static void put_new_items(struct span list, struct hash *seen, struct buf *out)
{
    while (list.size != 0) {
        struct span item = str_trim(str_take(&list, ','));
        if (item.size != 0 && hash_put(seen, item, seen) == NULL) {
            buf_append_text(out, out->size != 0 ? "," : "");
            buf_append(out, item);
        }
    }
}

static void put_list(struct span old, int64_t operation, struct span value, struct buf *out)
{
    struct hash *seen = hash_new();
    LOCAL_BUF(removed);
    if (operation == SETTING_SUBTRACT) {
        put_new_items(value, seen, &removed);
    }
    if (operation != SETTING_SET) {
        put_new_items(old, seen, out);
    }
    put_new_items(value, seen, out);
    hash_destroy(&seen);
}

bool definition_apply(const struct definition *self, struct span old, int64_t operation,
                      struct span value, struct buf *out)
{
    if (value.data == NULL || value.size > SETTING_SIZE_MAX || !pb_is_text(value) ||
        memchr(value.data, '\n', value.size) != NULL) {
        return refuse(out, "the value must be one line of text, of less than 32 KiB");
    }
    if (operation != SETTING_SET && self->type != SETTING_LIST) {
        return refuse(out, "this setting can only be set or deleted");
    }
    value = str_trim(value);
    switch (self->type) {
    case SETTING_LIST:
        put_list(old, operation, value, out);
        return out->size <= SETTING_SIZE_MAX ? check_items(self, out)
                                             : refuse(out, "a list must have less than 32 KiB");
    case SETTING_DOUBLE:
        return put_fraction(self, value, out);
    case SETTING_INT:
    case SETTING_LONG:
        return put_integer(self, value, out) && check_word(self, buf_span(out), out);
    case SETTING_BOOLEAN:
        if (!str_is_any_case(value, "true") && !str_is_any_case(value, "false")) {
            return refuse(out, "the value must be true or false");
        }
        value = span_of(str_is_any_case(value, "true") ? "true" : "false");
        break;
    case SETTING_STRING:
        break;
    }
    buf_append(out, value);
    return check_word(self, value, out);
}
