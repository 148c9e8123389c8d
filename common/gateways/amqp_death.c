/* amqp_death: see the header. Owns nothing. x-death has one entry for each queue and reason, the
 * newest first. A repeated death only raises the count. Must never continue a publisher's own
 * x-death, nor trust the form of a stored one. */
#include "common/gateways/amqp_death.h"

#include <inttypes.h>

#include "common/base/str.h"

#define HISTORY "x-death"

enum { SUMMARY_FIELDS = 3 };
static const char *const first_names[SUMMARY_FIELDS] = {
    "x-first-death-exchange", "x-first-death-queue", "x-first-death-reason"};
static const char *const last_names[SUMMARY_FIELDS] = {"x-last-death-exchange",
                                                       "x-last-death-queue", "x-last-death-reason"};

static struct span array_of(const struct amqp_message *message, const char *name)
{
    struct amqp_value value = amqp_table_find(message->properties[AMQP_HEADERS], span_of(name));
    return value.type == 'A' ? value.bytes : span_of("");
}

static bool entry_has(struct amqp_value entry, const char *name, struct span text)
{
    return entry.type == 'F' && span_equal(amqp_table_find(entry.bytes, span_of(name)).bytes, text);
}

static void entry_put_new(struct buf *entry, const struct amqp_death *self,
                          const struct amqp_message *message)
{
    LOCAL_BUF(seconds);
    LOCAL_BUF(keys);
    struct span copies = message->ignores_cc ? span_of("") : array_of(message, "CC");
    uint64_t ms = 0;
    amqp_put_number(&seconds, 8, self->time_s);
    amqp_put_value(&keys, (struct amqp_value){'S', message->key});
    for (struct amqp_value key; amqp_array_next(&copies, &key);) {
        if (key.type == 'S') {
            amqp_put_value(&keys, key);
        }
    }
    if (amqp_message_expiration(message, &ms)) {
        amqp_put_text_field(entry, "original-expiration", span_of(STR_FORMAT(24, "%" PRIu64, ms)));
    }
    amqp_put_integer_field(entry, "count", 1);
    amqp_put_text_field(entry, "reason", span_of(self->reason));
    amqp_put_text_field(entry, "queue", self->queue);
    amqp_put_field(entry, span_of("time"), (struct amqp_value){'T', buf_span(&seconds)});
    amqp_put_text_field(entry, "exchange", message->exchange);
    amqp_put_field(entry, span_of("routing-keys"), (struct amqp_value){'A', buf_span(&keys)});
}

static void entry_put_again(struct buf *entry, struct span old)
{
    struct amqp_value value;
    int64_t count = 0;
    for (struct span name; amqp_table_next(&old, &name, &value);) {
        if (span_is(name, "count") && amqp_value_integer(value, &count) && count < INT64_MAX) {
            amqp_put_integer_field(entry, "count", count + 1);
        } else {
            amqp_put_field(entry, name, value);
        }
    }
}

static void history_put(struct buf *table, const struct amqp_death *self,
                        const struct amqp_message *message)
{
    LOCAL_BUF(newest);
    LOCAL_BUF(older);
    LOCAL_BUF(all);
    struct span rest = message->has_died ? array_of(message, HISTORY) : span_of("");
    for (struct amqp_value entry; amqp_array_next(&rest, &entry);) {
        if (newest.size == 0 && entry_has(entry, "queue", self->queue) &&
            entry_has(entry, "reason", span_of(self->reason))) {
            entry_put_again(&newest, entry.bytes);
        } else {
            amqp_put_value(&older, entry);
        }
    }
    if (newest.size == 0) {
        entry_put_new(&newest, self, message);
    }
    amqp_put_value(&all, (struct amqp_value){'F', buf_span(&newest)});
    buf_append(&all, buf_span(&older));
    amqp_put_field(table, span_of(HISTORY), (struct amqp_value){'A', buf_span(&all)});
}

static void summary_put(struct buf *table, const char *const names[SUMMARY_FIELDS],
                        const struct amqp_death *self, struct span exchange)
{
    amqp_put_text_field(table, names[0], exchange);
    amqp_put_text_field(table, names[1], self->queue);
    amqp_put_text_field(table, names[2], span_of(self->reason));
}

static bool summary_has(const char *const names[SUMMARY_FIELDS], struct span name)
{
    return span_is(name, names[0]) || span_is(name, names[1]) || span_is(name, names[2]);
}

void amqp_death_apply(const struct amqp_death *self, struct amqp_message *message, struct buf *room)
{
    struct span rest = message->properties[AMQP_HEADERS];
    struct amqp_value value;
    bool has_new_key = self->key.data != NULL;
    buf_reset(room);
    for (struct span name; amqp_table_next(&rest, &name, &value);) {
        if (!span_is(name, HISTORY) && !summary_has(last_names, name) &&
            (message->has_died || !summary_has(first_names, name)) &&
            !(has_new_key && span_is(name, "BCC"))) {
            amqp_put_field(room, name, value);
        }
    }
    history_put(room, self, message);
    if (!message->has_died) {
        summary_put(room, first_names, self, message->exchange);
    }
    summary_put(room, last_names, self, message->exchange);
    message->properties[AMQP_HEADERS] = buf_span(room);
    message->properties[AMQP_EXPIRATION] = (struct span){0};
    message->exchange = self->exchange;
    message->key = has_new_key ? self->key : message->key;
    message->ignores_cc |= has_new_key;
    message->has_died = true;
}

bool amqp_death_is_cycle(const struct amqp_message *letter, struct span queue)
{
    struct span rest = array_of(letter, HISTORY);
    struct amqp_value entry;
    while (amqp_array_next(&rest, &entry) && !entry_has(entry, "reason", span_of("rejected"))) {
        if (entry_has(entry, "queue", queue)) {
            return true;
        }
    }
    return false;
}
