/* amqp_policy: see the header. A pattern must not hold up its caller for long. */
#include "common/gateways/amqp_policy.h"

#include <inttypes.h>
#include <stdlib.h>

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#include "common/base/invariant.h"
#include "common/base/label.h"
#include "common/base/mem.h"
#include "common/base/text.h"
#include "common/gateways/amqp_queue.h"
#include "common/gateways/amqp_text.h"

#define DEFAULT_TYPE "amqp.queue_type"

#define NUMBER_KEYS                                                                                \
    "expires message-ttl max-length max-length-bytes delivery-limit consumer-timeout"
#define TEXT_KEYS                                                                                  \
    "dead-letter-exchange dead-letter-routing-key dead-letter-strategy alternate-exchange "        \
    "overflow"
#define HINT_KEYS                                                                                  \
    "queue-mode queue-version queue-master-locator queue-leader-locator "                          \
    "max-in-memory-length max-in-memory-bytes target-group-size initial-cluster-size max-age "     \
    "stream-max-segment-size-bytes stream-filter-size-bytes"

#define ONLY_FOR_STREAMS "max-age stream-max-segment-size-bytes initial-cluster-size"
#define NOT_FOR_QUORUM   ONLY_FOR_STREAMS " queue-mode queue-master-locator ha-mode"
#define NOT_FOR_CLASSIC                                                                            \
    ONLY_FOR_STREAMS " delivery-limit dead-letter-strategy max-in-memory-length "                  \
                     "max-in-memory-bytes target-group-size"
#define OPERATORS_KEYS "expires message-ttl max-length max-length-bytes delivery-limit overflow"

enum { STEPS_MAX = 200000 };

static const char *const LABELS[] = {"amqp.policy", "amqp.operator_policy"}; /* by is_operators */

/* --- patterns --- */

static pcre2_code *compile(struct span pattern)
{
    int error;
    size_t error_at;
    return pcre2_compile(pattern.size != 0 ? pattern.data : span_of("").data, pattern.size,
                         PCRE2_AUTO_CALLOUT, &error, &error_at, NULL);
}

/* The library's own limit restarts at each byte of the name. */
static int take_step(pcre2_callout_block *block, void *ud)
{
    unsigned *steps = ud;
    (void) block;
    return ++*steps > STEPS_MAX ? PCRE2_ERROR_CALLOUT : 0;
}

/* --- checking --- */

/* What follows the key in a refusal; NULL: we obey it, or it is a hint. */
static const char *key_problem(struct span key, struct amqp_value value)
{
    int64_t min = span_is(key, "delivery-limit") ? INT64_MIN : span_is(key, "expires");
    int64_t number;
    if (span_is(key, "overflow") &&
        !text_is_among(value.bytes, "drop-head reject-publish reject-publish-dlx")) {
        return " must be drop-head, reject-publish or reject-publish-dlx";
    }
    if (text_is_among(key, NUMBER_KEYS)) {
        return !amqp_value_integer(value, &number) ? " must be a whole number"
               : number < min                      ? " is too low"
                                                   : NULL;
    }
    if (text_is_among(key, TEXT_KEYS)) {
        return value.type != 'S' || value.bytes.size > AMQP_SHORT_MAX
                   ? " must be a text of at most 255 bytes"
                   : NULL;
    }
    bool is_hint = text_is_among(key, HINT_KEYS) || span_begins_with(key, span_of("ha-"));
    return is_hint ? NULL : AMQP_UNSUPPORTED;
}

bool amqp_policy_check(const struct amqp_policy *self, struct buf *problem)
{
    pcre2_code *code = compile(self->pattern);
    struct amqp_value value;
    if (code == NULL) {
        buf_append_text(problem, "the pattern is no regular expression");
        return false;
    }
    pcre2_code_free(code);
    if (!text_is_among(self->apply_to,
                       "all exchanges queues classic_queues quorum_queues streams")) {
        buf_printf(problem, "apply-to '%s'" AMQP_UNSUPPORTED, STR_ESCAPE(64, self->apply_to));
        return false;
    }
    for (struct span rest = self->definition, key; amqp_table_next(&rest, &key, &value);) {
        const char *reason = key_problem(key, value);
        if (self->is_operators && text_is_among(key, NUMBER_KEYS " " TEXT_KEYS) &&
            !text_is_among(key, OPERATORS_KEYS)) {
            reason = " is no key of an operator policy";
        }
        if (reason != NULL) {
            buf_printf(problem, "%s%s", STR_ESCAPE(64, key), reason);
            return false;
        }
    }
    return true;
}

/* --- lines --- */

/* Append what follows the name. */
static void put_rest(struct buf *line, const struct amqp_policy *self)
{
    LOCAL_BUF(kept);
    struct amqp_value value;
    uint8_t room[8];
    for (struct span rest = self->definition, key; amqp_table_next(&rest, &key, &value);) {
        if (text_is_among(key, NUMBER_KEYS " " TEXT_KEYS " " HINT_KEYS " ha-mode")) {
            amqp_put_field(&kept, key, amqp_value_plain(value, room));
        }
    }
    amqp_text_put_word(line, self->pattern);
    buf_append_byte(line, ' ');
    amqp_text_put_word(line, self->apply_to);
    buf_printf(line, " %" PRId64 "%s", self->priority, kept.size != 0 ? " " : "");
    amqp_text_put_table(line, buf_span(&kept));
}

void amqp_policy_set(struct buf *gateway, const struct amqp_policy *self)
{
    LOCAL_BUF(line);
    LOCAL_BUF(all);
    bool is_placed = false;
    buf_printf(&line, "%s=", LABELS[self->is_operators]);
    amqp_text_put_word(&line, self->name);
    buf_append_byte(&line, ' ');
    size_t start_size = line.size;
    put_rest(&line, self);
    for (struct span rest = buf_span(gateway); rest.size != 0 || !is_placed;) {
        bool is_place = rest.size == 0 || span_begins_with(rest, span_make(line.data, start_size));
        struct span old = str_take(&rest, '\n');
        buf_append_text(&all, all.size != 0 ? "\n" : "");
        buf_append(&all, is_place ? buf_span(&line) : old);
        is_placed |= is_place;
    }
    buf_set(gateway, buf_span(&all));
}

bool amqp_policy_next(struct span *gateway, struct buf *room, struct amqp_policy *ret_policy)
{
    enum { NAME, PATTERN, APPLY_TO, PRIORITY, WORDS };
    for (struct span label, line; label_next(gateway, &label, &line);) {
        size_t ends[WORDS];
        size_t count = 0;
        bool is_operators = span_is(label, LABELS[true]);
        buf_reset(room);
        while (count < WORDS && span_is(label, LABELS[is_operators]) &&
               amqp_text_take_word(&line, room) == NULL) {
            ends[count++] = room->size;
        }
        if (count < WORDS) {
            continue;
        }
        int64_t priority = strtoll(buf_text(room) + ends[APPLY_TO], NULL, 10);
        (void) amqp_text_read_table(line, room); /* what comes before a fault counts */
        *ret_policy = (struct amqp_policy){
            .name = span_make(room->data, ends[NAME]),
            .pattern = span_after(span_make(room->data, ends[PATTERN]), ends[NAME]),
            .apply_to = span_after(span_make(room->data, ends[APPLY_TO]), ends[PATTERN]),
            .priority = priority,
            .definition = span_after(buf_span(room), ends[PRIORITY]),
            .is_operators = is_operators};
        return true;
    }
    return false;
}

bool amqp_policy_is_same(const struct amqp_policy *self, const struct amqp_policy *other)
{
    return self->is_operators == other->is_operators && span_equal(self->name, other->name);
}

void amqp_policy_remove(struct buf *gateway, const struct amqp_policy *self)
{
    LOCAL_BUF(kept);
    LOCAL_BUF(room);
    for (struct span rest = buf_span(gateway); rest.size != 0;) {
        const struct span line = str_take(&rest, '\n');
        struct span unread = line;
        struct amqp_policy policy;
        if (!amqp_policy_next(&unread, &room, &policy) || !amqp_policy_is_same(&policy, self)) {
            buf_append_text(&kept, kept.size != 0 ? "\n" : "");
            buf_append(&kept, line);
        }
    }
    buf_set(gateway, buf_span(&kept));
}

/* --- matching --- */

enum object_kind { KIND_EXCHANGE, KIND_CLASSIC, KIND_QUORUM, KIND_COUNT };

/* A policy that has been read. */
struct prepared {
    struct amqp_policy policy; /* borrows from `room` */
    struct buf room;
    bool applies[KIND_COUNT];
    pcre2_code *code; /* NULL until it is needed */
};

struct amqp_policies {
    struct buf gateway; /* the text that `all` was read from */
    struct prepared *all;
    size_t count;
    size_t capacity;
    pcre2_match_context *context;
    pcre2_match_data *match;
    unsigned steps; /* of the current match */
};

/* As in RabbitMQ, a queue ignores the whole policy if its type lacks one of the keys. */
static bool applies(const struct amqp_policy *self, enum object_kind kind)
{
    bool is_quorum = kind == KIND_QUORUM;
    struct amqp_value value;
    if (kind == KIND_EXCHANGE) {
        return text_is_among(self->apply_to, "all exchanges");
    }
    for (struct span rest = self->definition, key; amqp_table_next(&rest, &key, &value);) {
        if (text_is_among(key, is_quorum ? NOT_FOR_QUORUM : NOT_FOR_CLASSIC)) {
            return false;
        }
    }
    return text_is_among(self->apply_to,
                         is_quorum ? "all queues quorum_queues" : "all queues classic_queues");
}

static void forget_all(struct amqp_policies *self)
{
    for (; self->count != 0; self->count--) {
        buf_release(&self->all[self->count - 1].room);
        pcre2_code_free(self->all[self->count - 1].code);
    }
}

static void read_all(struct amqp_policies *self, struct span gateway)
{
    struct prepared next = {0};
    forget_all(self);
    buf_set(&self->gateway, gateway);
    for (; amqp_policy_next(&gateway, &next.room, &next.policy); next = (struct prepared){0}) {
        for (enum object_kind kind = 0; kind < KIND_COUNT; kind++) {
            next.applies[kind] = applies(&next.policy, kind);
        }
        MEM_GROW(self->all, self->count, self->capacity, 4);
        self->all[self->count++] = next;
    }
    buf_release(&next.room);
}

struct amqp_policies *amqp_policies_new(void)
{
    struct amqp_policies *self = MEM_NEW(struct amqp_policies);
    self->context = pcre2_match_context_create(NULL);
    self->match = pcre2_match_data_create(1, NULL);
    INVARIANT(self->context != NULL && self->match != NULL);
    (void) pcre2_set_callout(self->context, take_step, &self->steps); /* returns 0 */
    return self;
}

void amqp_policies_destroy(struct amqp_policies **self)
{
    struct amqp_policies *policies = *self;
    if (policies == NULL) {
        return;
    }
    forget_all(policies);
    pcre2_match_data_free(policies->match);
    pcre2_match_context_free(policies->context);
    buf_release(&policies->gateway);
    mem_free(policies->all);
    MEM_FREE(*self);
}

static bool matches(struct amqp_policies *self, struct prepared *one, struct span name)
{
    if (one->code == NULL) {
        one->code = compile(one->policy.pattern);
    }
    self->steps = 0;
    return one->code != NULL &&
           pcre2_match(one->code, name.data, name.size, 0, 0, self->match, self->context) >= 0;
}

/* Find the matching policy of this kind with the highest priority; zeroed if there is none. */
static struct amqp_policy best_of(struct amqp_policies *self, const struct amqp_declared *object,
                                  bool is_operators)
{
    enum object_kind kind = object->is_exchange            ? KIND_EXCHANGE
                            : amqp_queue_is_quorum(object) ? KIND_QUORUM
                                                           : KIND_CLASSIC;
    const struct amqp_policy *best = NULL;
    for (size_t i = 0; i < self->count; i++) {
        struct prepared *one = &self->all[i];
        if (one->policy.is_operators == is_operators && one->applies[kind] &&
            one->policy.priority > (best != NULL ? best->priority : INT64_MIN) &&
            matches(self, one, object->name)) {
            best = &one->policy;
        }
    }
    return best != NULL ? *best : (struct amqp_policy){0};
}

/* The lower number wins, and a negative delivery limit is none. Of texts, the operator's wins. */
static struct amqp_value stricter(struct amqp_value operators, struct amqp_value usual)
{
    int64_t limit;
    int64_t other;
    bool is_lower = amqp_value_integer(operators, &limit) && amqp_value_integer(usual, &other) &&
                    (uint64_t) other < (uint64_t) limit;
    return is_lower ? usual : operators;
}

static struct span merge(struct span usual, struct span limits, struct buf *room)
{
    struct amqp_value value;
    buf_reset(room);
    for (struct span rest = usual, key; amqp_table_next(&rest, &key, &value);) {
        if (amqp_table_find(limits, key).type == 0) {
            amqp_put_field(room, key, value);
        }
    }
    for (struct span rest = limits, key; amqp_table_next(&rest, &key, &value);) {
        amqp_put_field(room, key, stricter(value, amqp_table_find(usual, key)));
    }
    return buf_span(room);
}

struct amqp_policy_match amqp_policies_match(struct amqp_policies *self, struct span gateway,
                                             const struct amqp_declared *object, struct buf *room)
{
    if (!span_equal(gateway, buf_span(&self->gateway))) {
        read_all(self, gateway);
    }
    struct amqp_policy usual = best_of(self, object, false);
    struct amqp_policy operators = best_of(self, object, true);
    return (struct amqp_policy_match){usual.name, operators.name,
                                      merge(usual.definition, operators.definition, room)};
}

/* --- the default type --- */

bool amqp_default_type_is_quorum(struct span gateway)
{
    return span_is(label_of(gateway, DEFAULT_TYPE), "quorum");
}

void amqp_default_type_set(struct buf *gateway, bool is_quorum)
{
    const struct span quorum = span_of("quorum");
    if (is_quorum != amqp_default_type_is_quorum(buf_span(gateway))) {
        label_replace(gateway, span_of(DEFAULT_TYPE), is_quorum ? &quorum : NULL);
        gateway->size -= gateway->size != 0; /* the last line has no newline */
    }
}

void amqp_default_type_apply(struct span gateway, struct amqp_declared *queue, struct buf *room)
{
    if (!amqp_default_type_is_quorum(gateway) || !queue->is_durable || queue->is_auto_delete ||
        queue->owner.size != 0 || amqp_declared_argument(queue, "x-queue-type").type != 0) {
        return;
    }
    buf_set(room, queue->arguments);
    amqp_put_text_field(room, "x-queue-type", span_of("quorum"));
    queue->arguments = buf_span(room);
}
