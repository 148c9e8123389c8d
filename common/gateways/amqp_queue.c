/* amqp_queue: see the header. Owns the tables of arguments. Programs decide by RabbitMQ's words, so
 * it checks in RabbitMQ's order. Must never ignore an argument that decides about messages. */
#include "common/gateways/amqp_queue.h"

#include <inttypes.h>

#include "common/base/label.h"
#include "common/base/minmax.h"
#include "common/base/text.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_text.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/settings.h"

#define DEAD_EXCHANGE "x-dead-letter-exchange"
#define DEAD_KEY      "x-dead-letter-routing-key"
#define TIMEOUT       "x-consumer-timeout"

/* The arguments of each type of queue, in the order in which they are compared. */
#define OF_CLASSIC                                                                                 \
    "x-expires x-message-ttl " DEAD_EXCHANGE " " DEAD_KEY " x-max-length x-max-length-bytes "      \
    "x-max-priority x-overflow x-queue-mode x-queue-version x-single-active-consumer "             \
    "x-queue-type x-queue-master-locator x-queue-leader-locator"
#define OF_QUORUM                                                                                  \
    DEAD_EXCHANGE                                                                                  \
    " " DEAD_KEY " x-dead-letter-strategy x-expires x-max-length "                                 \
    "x-max-length-bytes x-max-in-memory-length x-max-in-memory-bytes x-overflow "                  \
    "x-single-active-consumer x-queue-type x-quorum-initial-group-size x-delivery-limit "          \
    "x-message-ttl x-queue-leader-locator"
#define OF_STREAMS "x-max-age x-stream-max-segment-size-bytes x-initial-cluster-size"

#define TEN_YEARS_MS INT64_C(315360000000)
#define NO_LIMIT     UINT64_MAX

enum { DELIVERY_LIMIT = 20 };

/* --- what it means --- */

bool amqp_queue_read(struct span native, struct span spec, struct buf *room,
                     struct amqp_declared *ret_queue)
{
    struct stream_spec_view stream = stream_spec_view(spec);
    *ret_queue = amqp_declared_read(native, stream.queue ? stream.gateway : span_of(""), room);
    ret_queue->is_durable = !stream.transient;
    return stream.queue;
}

bool amqp_queue_is_quorum(const struct amqp_declared *self)
{
    return span_is(amqp_declared_argument(self, "x-queue-type").bytes, "quorum");
}

static bool is_true(struct span table, const char *name)
{
    return amqp_values_equal(amqp_table_find(table, span_of(name)),
                             (struct amqp_value){'t', span_of("\1")});
}

bool amqp_queue_has_single_consumer(const struct amqp_declared *self)
{
    return is_true(self->arguments, "x-single-active-consumer");
}

static const char *names_of(const struct amqp_declared *self)
{
    return amqp_queue_is_quorum(self) ? OF_QUORUM : OF_CLASSIC;
}

static uint64_t number_of(struct amqp_value value)
{
    int64_t number;
    return amqp_value_integer(value, &number) && number >= 0 ? (uint64_t) number : NO_LIMIT;
}

/* Of an argument and a policy, the lower one counts. */
static uint64_t limit_of(const struct amqp_declared *self, const char *name)
{
    return min_u64(number_of(amqp_declared_argument(self, name)),
                   number_of(amqp_declared_default(self, name)));
}

/* In a setting, 0 means no limit, so 1 has to stand for 0. */
static uint64_t setting_of(uint64_t limit, uint64_t max)
{
    return limit == NO_LIMIT ? 0 : min_u64(max_u64(limit, 1), max);
}

uint8_t amqp_queue_priority_max(const struct amqp_declared *self)
{
    uint64_t max = number_of(amqp_declared_argument(self, "x-max-priority"));
    return max <= UINT8_MAX ? (uint8_t) max : 0;
}

uint64_t amqp_queue_consumer_timeout_ms(const struct amqp_declared *self)
{
    return setting_of(limit_of(self, TIMEOUT), TEN_YEARS_MS);
}

struct span amqp_queue_dead_exchange(const struct amqp_declared *self)
{
    return amqp_declared_text(self, DEAD_EXCHANGE);
}

struct span amqp_queue_dead_key(const struct amqp_declared *self)
{
    return amqp_declared_text(self, DEAD_KEY);
}

static bool is_transient(const struct amqp_declared *self)
{
    return !self->is_durable || self->owner.size != 0;
}

bool amqp_queue_may_end(const struct amqp_declared *self)
{
    return self->is_auto_delete || self->owner.size != 0 || limit_of(self, "x-expires") != NO_LIMIT;
}

bool amqp_queue_needs_relay(const struct amqp_declared *self)
{
    return amqp_queue_dead_exchange(self).data != NULL ||
           (amqp_queue_may_end(self) && !is_transient(self));
}

static bool overflows_by(const struct amqp_declared *self, const char *way)
{
    struct amqp_value of_policy = amqp_declared_default(self, "x-overflow");
    bool has_precedence = of_policy.type == 'S' && amqp_queue_is_quorum(self);
    return span_is(has_precedence ? of_policy.bytes : amqp_declared_text(self, "x-overflow"), way);
}

/* As in RabbitMQ, a quorum queue treats reject-publish-dlx like drop-head. */
static bool rejects_to_exchange(const struct amqp_declared *self)
{
    return overflows_by(self, "reject-publish-dlx") && !amqp_queue_is_quorum(self);
}

static bool refuses_when_full(const struct amqp_declared *self)
{
    return overflows_by(self, "reject-publish") || rejects_to_exchange(self);
}

uint64_t amqp_queue_ready_bytes_below(const struct amqp_declared *self)
{
    uint64_t bytes = limit_of(self, "x-max-length-bytes");
    bool takes_nothing = refuses_when_full(self) && limit_of(self, "x-max-length") == 0;
    return bytes != NO_LIMIT && !takes_nothing ? bytes + 1 : 0;
}

bool amqp_queue_dead_letters_refused(const struct amqp_declared *self)
{
    return rejects_to_exchange(self) && amqp_queue_dead_exchange(self).data != NULL;
}

bool amqp_queue_keeps_dead_letters(const struct amqp_declared *self)
{
    return amqp_queue_is_quorum(self) && overflows_by(self, "reject-publish") &&
           amqp_queue_dead_exchange(self).data != NULL &&
           span_is(amqp_declared_text(self, "x-dead-letter-strategy"), "at-least-once");
}

/* A negative delivery limit is none. */
static uint32_t failures_max(const struct amqp_declared *self)
{
    const char *name = "x-delivery-limit";
    int64_t number;
    bool is_given = amqp_value_integer(amqp_declared_argument(self, name), &number) ||
                    amqp_value_integer(amqp_declared_default(self, name), &number);
    uint64_t limit = is_given ? limit_of(self, name) : DELIVERY_LIMIT;
    return amqp_queue_is_quorum(self) && limit < SPEC_GROUP_DLQ_MAX_FAILED_LIMIT
               ? (uint32_t) limit + 1
               : 0;
}

/* --- checks --- */

static const struct check {
    const char *name;
    uint8_t type; /* 0: any integer that is not negative */
    bool is_positive;
    int64_t max;         /* 0: none */
    const char *words;   /* the allowed values; NULL: all */
    const char *refusal; /* for a value that is too high or not allowed */
} checks[] = {
    {"x-queue-type", 'S', .words = "classic quorum stream", .refusal = "unsupported queue type"},
    {"x-expires", .is_positive = true, .max = TEN_YEARS_MS, .refusal = "value_too_large"},
    {"x-message-ttl", .max = TEN_YEARS_MS, .refusal = "value_too_large"},
    {DEAD_KEY, .type = 'S'},
    {"x-dead-letter-strategy", 'S', .words = "at-most-once at-least-once",
     .refusal = "invalid_dlx_strategy"},
    {.name = "x-max-length"},
    {.name = "x-max-length-bytes"},
    {.name = "x-max-in-memory-length"},
    {.name = "x-max-in-memory-bytes"},
    {"x-max-priority", .max = UINT8_MAX, .refusal = "max_value_exceeded"},
    {"x-overflow", 'S', .words = "drop-head reject-publish reject-publish-dlx",
     .refusal = "invalid_overflow"},
    {"x-queue-mode", 'S', .words = "default lazy", .refusal = "unsupported queue mode"},
    {"x-queue-version", .words = "1 2", .refusal = "unsupported queue version"},
    {"x-single-active-consumer", .type = 't'},
    {"x-quorum-initial-group-size", .is_positive = true},
    {"x-queue-leader-locator", 'S',
     .words = "client-local balanced random least-leaders min-masters",
     .refusal = "invalid_queue_locator_arg"},
};

/* Append nothing if the value passes. */
static void put_reason(struct buf *out, const struct check *check, struct amqp_value value)
{
    LOCAL_BUF(shown);
    int64_t number = 1;
    amqp_value_show(&shown, value);
    if (check->type == 0 && !amqp_value_integer(value, &number)) {
        buf_printf(out, "\"expected integer, got %s\"", amqp_text_type(value.type));
    } else if (check->type != 0 && value.type != check->type) {
        buf_printf(out, "{unacceptable_type,%s}", amqp_text_type(value.type));
    } else if (number < check->is_positive || (check->max != 0 && number > check->max)) {
        const char *low = number < 0 ? "value_negative" : "value_zero";
        buf_printf(out, "{%s,%" PRId64 "}", number > 0 ? check->refusal : low, number);
    } else if (check->words != NULL && !text_is_among(buf_span(&shown), check->words)) {
        if (strchr(check->refusal, ' ') != NULL) {
            buf_printf(out, "\"%s '%s'\"", check->refusal, buf_text(&shown));
        } else {
            buf_append_text(out, check->refusal);
        }
    }
}

static void put_invalid(struct buf *problem, const struct amqp_declared *self, const char *what,
                        struct span name)
{
    buf_printf(problem, "invalid %s '%.*s' for ", what, (int) name.size, (const char *) name.data);
    amqp_declared_show(problem, self);
}

static bool check_values(const struct amqp_declared *self, struct buf *problem)
{
    LOCAL_BUF(reason);
    for (size_t i = 0; i < sizeof(checks) / sizeof(checks[0]); i++) {
        struct span name = span_of(checks[i].name);
        struct amqp_value value = amqp_table_find(self->arguments, name);
        if (value.type == 0 || !text_is_among(name, names_of(self))) {
            continue;
        }
        put_reason(&reason, &checks[i], value);
        if (reason.size == 0 && span_is(name, DEAD_KEY) &&
            amqp_declared_argument(self, DEAD_EXCHANGE).type == 0) {
            buf_append_text(&reason, "routing_key_but_no_dlx_defined");
        }
        if (reason.size != 0) {
            put_invalid(problem, self, "arg", name);
            buf_printf(problem, ": %s", buf_text(&reason));
            return false;
        }
    }
    return true;
}

/* Has it only the arguments and the flags that its type allows? */
static bool check_type(const struct amqp_declared *self, struct buf *problem)
{
    bool is_quorum = amqp_queue_is_quorum(self);
    const char *names = names_of(self);
    struct amqp_value value;
    if (span_is(amqp_declared_argument(self, "x-queue-type").bytes, "stream")) {
        buf_append_text(problem, "x-queue-type 'stream'" AMQP_UNSUPPORTED);
        return false;
    }
    for (struct span rest = self->arguments, name; amqp_table_next(&rest, &name, &value);) {
        if (text_is_among(name, OF_CLASSIC " " OF_QUORUM " " OF_STREAMS) &&
            !text_is_among(name, names)) {
            put_invalid(problem, self, "arg", name);
            buf_printf(problem, " of queue type rabbit_%s_queue", is_quorum ? "quorum" : "classic");
            return false;
        }
    }
    const char *flag = self->is_auto_delete    ? "auto-delete"
                       : self->owner.size != 0 ? "exclusive-owner"
                       : !self->is_durable     ? "non-durable"
                                               : NULL;
    if (is_quorum && flag != NULL) {
        put_invalid(problem, self, "property", span_of(flag));
        return false;
    }
    return true;
}

static const char *unsupported(const struct amqp_declared *self)
{
    struct amqp_value retry = amqp_declared_argument(self, "x-delayed-retry-type");
    if (amqp_queue_is_quorum(self) && retry.type != 0 && !span_is(retry.bytes, "disabled")) {
        return "x-delayed-retry-type";
    }
    return amqp_queue_dead_key(self).size > AMQP_SHORT_MAX ? DEAD_KEY " with more than 255 bytes"
                                                           : NULL;
}

bool amqp_queue_check(const struct amqp_declared *self, struct buf *problem)
{
    if (!amqp_declared_check_exchange(self, DEAD_EXCHANGE, problem) ||
        !check_values(self, problem) || !check_type(self, problem)) {
        return false;
    }
    const char *what = unsupported(self);
    if (what != NULL) {
        buf_printf(problem, "%s" AMQP_UNSUPPORTED, what);
    }
    return what == NULL;
}

bool amqp_queue_agrees(const struct amqp_declared *wanted, const struct amqp_declared *stored,
                       struct buf *problem)
{
    return amqp_declared_agrees(wanted, stored, names_of(stored), problem);
}

/* --- the note --- */

void amqp_note_put(struct buf *out, const struct amqp_declared *queue)
{
    LOCAL_BUF(table);
    struct span key = amqp_queue_dead_key(queue);
    amqp_put_text_field(&table, "queue", queue->name);
    amqp_put_text_field(&table, "exchange", amqp_queue_dead_exchange(queue));
    if (key.data != NULL) {
        amqp_put_text_field(&table, "key", key);
    }
    amqp_text_put_table(out, buf_span(&table));
}

static struct span short_text(struct span table, const char *name)
{
    struct amqp_value value = amqp_table_find(table, span_of(name));
    return value.type == 'S' && value.bytes.size <= AMQP_SHORT_MAX ? value.bytes : (struct span){0};
}

bool amqp_note_read(struct span text, struct buf *room, struct amqp_note *ret_note)
{
    buf_reset(room);
    bool is_table = amqp_text_read_table(text, room) == NULL;
    struct span table = buf_span(room);
    *ret_note = (struct amqp_note){short_text(table, "queue"), short_text(table, "exchange"),
                                   short_text(table, "key")};
    return is_table && ret_note->queue.size != 0 && ret_note->exchange.data != NULL;
}

/* --- specifications --- */

/* An auto-delete queue ends by what its clients do. An expiry may be due to an outage. */
static bool has_grace_period(const struct amqp_declared *self)
{
    return !is_transient(self) &&
           (!self->is_auto_delete || limit_of(self, "x-expires") != NO_LIMIT);
}

void amqp_queue_put_stream(struct buf *spec, const struct amqp_declared *self)
{
    LOCAL_BUF(gateway);
    bool refuses = refuses_when_full(self);
    uint64_t records = refuses ? limit_of(self, "x-max-length") : NO_LIMIT;
    uint64_t bytes = refuses ? limit_of(self, "x-max-length-bytes") : NO_LIMIT;
    amqp_declared_put(&gateway, self,
                      amqp_queue_is_quorum(self) ? OF_QUORUM " " TIMEOUT : OF_CLASSIC " " TIMEOUT);
    VIEW_WRITE(spec, stream_spec, .queue = true, WITH(transient, is_transient(self)),
               .retention = RAILGUN__STREAM_SPEC__RETENTION__ACKED, .remove_acked = true,
               .gateway = buf_span(&gateway), WITH(refuse_when_full, refuses),
               WITH(max_records, setting_of(records, SPEC_STREAM_MAX_RECORDS_LIMIT)),
               /* one record in one byte stands for the length 0 */
               WITH(max_bytes, records == 0 ? 1 : setting_of(bytes, SPEC_STREAM_MAX_BYTES_LIMIT)),
               .has_delete_grace_ms = !has_grace_period(self));
}

/* Only the members' credit limits what they hold, and losing one is no failure. */
static struct group_spec_view roomy_group(bool is_exclusive)
{
    return (struct group_spec_view){
        WITH(mode, is_exclusive ? RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE
                                : RAILGUN__GROUP_SPEC__MODE__MODE_SHARED),
        .order = is_exclusive ? RAILGUN__GROUP_SPEC__ORDER__ORDER_RELAXED : 0,
        .max_in_flight = SPEC_GROUP_MAX_IN_FLIGHT_LIMIT,
        .max_holes = SPEC_GROUP_MAX_HOLES_LIMIT,
        .on_crash = RAILGUN__GROUP_SPEC__ON_CRASH__IGNORE,
    };
}

void amqp_queue_put_group(struct buf *spec, const struct amqp_declared *self)
{
    LOCAL_BUF(note);
    uint64_t length = refuses_when_full(self) ? NO_LIMIT : limit_of(self, "x-max-length");
    uint64_t idle_ms = self->owner.size != 0 ? AMQP_ORPHAN_MS : limit_of(self, "x-expires");
    if (amqp_queue_dead_exchange(self).data != NULL) {
        amqp_note_put(&note, self);
    }
    struct dlq_spec_view dlq = {
        WITH(stream, span_of(note.size != 0 ? AMQP_RELAY_STREAM : "")),
        WITH(note, buf_span(&note)),
        WITH(max_failed, failures_max(self)),
        WITH(max_age_ms, setting_of(limit_of(self, "x-message-ttl"), TEN_YEARS_MS)),
        WITH(ready_below, length < SPEC_GROUP_DLQ_READY_BELOW_LIMIT ? length + 1 : 0),
        .on_error = RAILGUN__DLQ_SPEC__ON_ERROR__PARK,
    };
    struct group_spec_view group = roomy_group(amqp_queue_has_single_consumer(self));
    group.queue = true;
    group.dlq_view = &dlq;
    group.priorities = amqp_queue_priority_max(self) != 0;
    group.inactive_ttl_ms = setting_of(idle_ms, TEN_YEARS_MS);
    group.has_inactive_ttl_ms = !self->is_auto_delete; /* else its first consumer sets it */
    if (amqp_queue_is_quorum(self)) {
        group.on_crash = RAILGUN__GROUP_SPEC__ON_CRASH__COUNT;
    }
    group_spec_view_write(spec, &group);
}

void amqp_queue_put_new_group(struct buf *spec, const struct amqp_declared *self)
{
    if (amqp_queue_is_quorum(self)) {
        VIEW_WRITE(spec, group_spec, .priorities = true);
        pb_append_varint(spec, GROUP_SPEC__WEIGHTS, 1);
        pb_append_varint(spec, GROUP_SPEC__WEIGHTS, 2);
    }
}

void amqp_queue_put_ensures(struct buf *ensure_all, const struct amqp_declared *self)
{
    LOCAL_BUF(name);
    LOCAL_BUF(stream);
    LOCAL_BUF(group);
    amqp_name_encode(&name, self->name);
    amqp_queue_put_stream(&stream, self);
    amqp_queue_put_group(&group, self);
    amqp_queue_put_new_group(&group, self);
    VIEW_WRITE(ensure_all, ensure_all,
               WITH_MESSAGE(ensures, ensure, .kind = RAILGUN__KIND__KIND_STREAM,
                            .name = buf_span(&name), .stream = buf_span(&stream)));
    VIEW_WRITE(ensure_all, ensure_all,
               WITH_MESSAGE(ensures, ensure, .kind = RAILGUN__KIND__KIND_GROUP,
                            .name = buf_span(&name), .group = span_of(AMQP_GROUP),
                            .group_spec = buf_span(&group)));
}

void amqp_relay_put_ensures(struct buf *ensure_all)
{
    struct group_spec_view group = roomy_group(true);
    struct ensure_view ensure = {
        .kind = RAILGUN__KIND__KIND_STREAM,
        .name = span_of(AMQP_RELAY_STREAM),
        .version = 1,
        .mode = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY,
        WITH_MESSAGE(stream, stream_spec,
                     .description = span_of("AMQP's dead letters, delayed messages and policies"),
                     .retention = RAILGUN__STREAM_SPEC__RETENTION__ACKED, .remove_acked = true,
                     .timers = true, .gateway = span_of(AMQP_RELAY_MARK),
                     WITH_MESSAGE(dedup, dedup_spec,
                                  .mode = RAILGUN__DEDUP_SPEC__MODE__DEDUP_OPTIONAL,
                                  .shrink_when_full = true)),
    };
    VIEW_WRITE(ensure_all, ensure_all, .ensures_view = &ensure);
    group.max_delayed = SPEC_GROUP_MAX_DELAYED_LIMIT;
    ensure.kind = RAILGUN__KIND__KIND_GROUP;
    ensure.group = span_of(AMQP_RELAY_GROUP);
    ensure.stream_view = NULL;
    ensure.group_spec_view = &group;
    VIEW_WRITE(ensure_all, ensure_all, .ensures_view = &ensure);
}

bool amqp_relay_is_marked(struct span gateway)
{
    return span_is(label_of(gateway, "amqp.relay"), "true");
}

bool amqp_is_relay(struct span stream, struct span gateway)
{
    return span_is(stream, AMQP_RELAY_STREAM) && amqp_relay_is_marked(gateway);
}
