/* timer_records: see the header. The record's timestamp is dropped: a run has the time at which it
 * is stored, or stream processors would discard it as late. */
#include "frontd/kafka/core/timer_records.h"

#include <inttypes.h>

#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/schedule/cron.h"
#include "common/schedule/when.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

struct order {
    struct span name;
    struct span own_name; /* the last one that was not copied from a run */
    struct when_words words;
    bool has_words;
};

/* Returns false for a header that belongs to the runs. As usual in Kafka, the last one counts. */
static bool header_take(struct order *self, struct span name, struct span value)
{
    const struct {
        const char *name;
        struct span *value;
    } known[] = {{"railgun-timer", &self->name},      {"railgun-after", &self->words.after},
                 {"railgun-at", &self->words.at},     {"railgun-every", &self->words.every},
                 {"railgun-cron", &self->words.cron}, {"railgun-zone", &self->words.zone}};
    for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
        if (str_is_any_case(name, known[i].name)) {
            *known[i].value = value.size != 0 ? value : span_of("");
            self->has_words |= known[i].value != &self->name;
            return true;
        }
    }
    return false;
}

/* Other headers are copied as they are, so that a null value stays one. */
static struct order order_read(const struct batch_record *record, struct buf *fields)
{
    struct order self = {0};
    struct span earlier_name = {0};
    struct view_list headers = record_view(record->raw).headers;
    for (struct span bytes; view_next_bytes(&headers, &bytes);) {
        struct header_view header = header_view(bytes);
        if (str_is_any_case(header.name, "railgun-timer")) {
            earlier_name = self.own_name;
            self.own_name = header.value;
        } else if (span_is(header.name, "railgun-due")) {
            self.own_name = earlier_name;
        }
        if (!header_take(&self, header.name, header.value)) {
            pb_append_bytes(fields, RECORD__HEADERS, bytes);
        }
    }
    return self;
}

static bool repeats(const struct order *self)
{
    return self->words.every.data != NULL || self->words.cron.data != NULL;
}

bool kafka_timer_is_meant(const struct batch_record *record)
{
    LOCAL_BUF(fields);
    struct order order = order_read(record, &fields);
    return order.words.after.data != NULL || order.words.at.data != NULL || repeats(&order);
}

static const char *problem_of(const struct order *self, bool is_null)
{
    if (is_null && self->has_words) {
        return "a timer needs a value, because a null value cancels it";
    }
    if (!is_null && !self->has_words) {
        return "a timer needs the header railgun-after, railgun-at, railgun-every or railgun-cron";
    }
    if (self->name.size == 0 && (is_null || repeats(self) || self->name.data != NULL)) {
        return "the header railgun-timer must have the timer's name";
    }
    return NULL;
}

/* With `is_drawn`, Timer.change says that no other partition can have the timer's name. */
static bool time_append(struct buf *fields, const struct when_words *words, struct span key,
                        bool is_drawn, struct buf *why)
{
    struct when when;
    struct cron cron;
    if (when_parse(words, why, &when) != 0 ||
        (when.cron.size != 0 && cron_parse(when.cron, when.zone, why, &cron) != 0)) {
        return false;
    }
    VIEW_WRITE(fields, record, .not_before_us = when.at_us,
               WITH_MESSAGE(timer, timer, .has_after_ms = when.has_after_ms,
                            .after_ms = when.after_ms, .every_ms = when.every_ms, .cron = when.cron,
                            .zone = when.zone, .has_key = key.data != NULL, .key = key,
                            .change = is_drawn ? RAILGUN__TIMER_INFO__CHANGE__CREATED : 0));
    return true;
}

bool kafka_timer_append(struct buf *batch, const struct batch_record *record, struct buf *why)
{
    LOCAL_BUF(fields);
    LOCAL_BUF(drawn);
    struct order order = order_read(record, &fields);
    const char *problem = problem_of(&order, record->is_null);
    if (problem != NULL) {
        buf_append_text(why, problem);
        return false;
    }
    /* A retry usually copies all headers of a run. It must not replace the run's schedule. */
    order.name = record->is_null || repeats(&order) ? order.name : order.own_name;
    if (record->is_null) {
        VIEW_WRITE(&fields, record, .is_null = true);
    } else if (!time_append(&fields, &order.words, record->key, order.name.size == 0, why)) {
        return false;
    }
    if (order.name.size == 0) {
        uint64_t bits[2];
        entropy_fill(bits, sizeof(bits));
        buf_printf(&drawn, "%016" PRIx64 "%016" PRIx64, bits[0], bits[1]);
        order.name = buf_span(&drawn);
    }
    batch_append(batch, record->payload, span_of(""), order.name, buf_span(&fields));
    return true;
}
