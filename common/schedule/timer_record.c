/* timer_record: see the header. Owns nothing. Must not trust a stored record either: restores and
 * mirrors bring records that were never checked here. */
#include "common/schedule/timer_record.h"

#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/key_filter.h"
#include "common/base/minmax.h"
#include "common/schedule/date.h"
#include "common/schedule/zone.h"
#include "common/wire/fields.h"

#define HEADER_NAME "railgun-timer"
#define HEADER_DUE  "railgun-due"

#define DELAY_MS_MAX (UINT64_C(36525) * 86400000) /* 100 years */

enum { PERIOD_MS_MIN = 1000, RUN_HEADERS = 2 };

/* --- reading and checking --- */

static int fail(int error, struct buf *why, const char *reason)
{
    buf_append_text(why, reason);
    return error;
}

static bool has_time(const struct timer_record *self)
{
    return self->record.not_before_us != 0 || self->timer.has_after_ms ||
           timer_is_schedule(&self->timer);
}

/* Why the record is no timer; NULL: it is one. */
static const char *find_fault(const struct timer_record *self)
{
    const struct timer_view *timer = &self->timer;
    if (self->record.is_null || !self->record.has_timer || !has_time(self)) {
        return "a timer needs a time: after, at, every or cron";
    }
    if (timer->every_ms != 0 && timer->cron.size != 0) {
        return "every: a schedule has either a period or a cron expression";
    }
    if (timer->every_ms != 0 &&
        (timer->every_ms < PERIOD_MS_MIN || timer->every_ms > DELAY_MS_MAX)) {
        return "every: the period must be from 1 second to 100 years, such as 15m";
    }
    if (timer->after_ms > DELAY_MS_MAX) {
        return "after: the delay can be at most 100 years";
    }
    return timer->zone.size != 0 && timer->cron.size == 0 ? "zone: it needs a cron expression"
                                                          : NULL;
}

int timer_record_next(struct span *rest, struct buf *why, struct timer_record *ret_timer)
{
    if (batch_next(rest, &ret_timer->record) != 1) {
        *ret_timer = (struct timer_record){0};
        *rest = (struct span){0};
    }
    const struct timer_view *timer = &ret_timer->timer;
    const char *fault = timer_view_check(ret_timer->record.timer, &ret_timer->timer) != 0
                            ? "the timer is malformed"
                            : find_fault(ret_timer);
    if (fault != NULL) {
        return fail(ERR_BAD_FORMAT, why, fault);
    }
    return timer->cron.size != 0 ? cron_parse(timer->cron, timer->zone, why, &ret_timer->cron) : 0;
}

/* Runs get new ones. */
static bool is_own_header(struct span header)
{
    struct span name = header_view(header).name;
    return span_is(name, HEADER_NAME) || span_is(name, HEADER_DUE);
}

/* A target cannot refuse a run, so its limits apply now. */
static int check_size(const struct timer_record *self, const struct batch_limits *limits,
                      struct buf *why)
{
    if (self->record.key.size > KEY_READ_SIZE_MAX || self->timer.key.size > KEY_READ_SIZE_MAX) {
        return fail(ERR_TOO_LARGE, why, "a timer's name and key can each have at most 4,096 bytes");
    }
    if (self->record.raw.size > limits->record_bytes_max) {
        return fail(ERR_TOO_LARGE, why, "the timer is larger than a record may be");
    }
    uint32_t headers = RUN_HEADERS;
    struct span rest = self->record.headers != 0 ? self->record.raw : (struct span){0};
    for (struct pb_field field; pb_next(&rest, &field) == 1;) {
        headers += field.number == RECORD__HEADERS && !is_own_header(field.bytes);
    }
    return headers > max_u64(limits->headers_max, RUN_HEADERS)
               ? fail(ERR_TOO_LARGE, why, "a timer must leave room for two more headers")
               : 0;
}

/* What else is wrong with it as a publisher's record; NULL: nothing. */
static const char *find_fault_in_sent(const struct timer_record *self,
                                      const struct timer_rules *rules)
{
    const struct batch_record *record = &self->record;
    if (record->key.size == 0) {
        return "a timer needs a name";
    }
    if (record->has_ttl_ms) {
        return "a timer has no TTL of its own; that of its runs belongs into Timer.ttl_ms";
    }
    if (record->is_null && has_time(self)) {
        return "a timer needs a payload, which may be empty: a tombstone cancels it";
    }
    if (record->not_before_us != 0 && self->timer.has_after_ms) {
        return "after: a timer has either a delay or a date";
    }
    if (self->timer.cron.size != 0 && self->cron.is_ambiguous) {
        return "cron: with '?', give weekdays by name, such as MON: in Quartz, Sunday is 1, not 0";
    }
    if (self->timer.cron.size != 0 && self->cron.needs_level_seven && !rules->has_level_seven) {
        return "cron: # and ranges that wrap around need the cluster's level 7";
    }
    return record->not_before_us > rules->now_us + DELAY_MS_MAX * 1000
               ? "at: the date can be at most 100 years ahead"
               : NULL;
}

static int check_for_table(struct span *rest, const struct timer_rules *rules, struct buf *why)
{
    struct timer_record sent;
    size_t size = why->size;
    if (timer_record_next(rest, why, &sent) != 0 && !sent.record.is_null) {
        return ERR_BAD_REQUEST;
    }
    why->size = size;
    const char *fault = find_fault_in_sent(&sent, rules);
    return fault != NULL ? fail(ERR_BAD_REQUEST, why, fault)
                         : check_size(&sent, rules->limits, why);
}

/* Earlier releases have stored any bytes in this field. Refuse only what is meant as a timer. */
static int check_for_stream(struct span *rest, struct buf *why)
{
    struct timer_record sent = {0};
    (void) batch_next(rest, &sent.record); /* the batch was checked */
    bool is_timer = sent.record.has_timer && sent.record.key.size != 0 &&
                    timer_view_check(sent.record.timer, &sent.timer) == 0 &&
                    (has_time(&sent) || sent.record.is_null);
    return is_timer ? fail(ERR_BAD_REQUEST, why, "this stream is no table of timers") : 0;
}

int timer_batch_check(struct span batch, const struct timer_rules *rules, uint32_t *ret_record,
                      struct buf *why)
{
    for (uint32_t i = 0; batch.size != 0; i++) {
        int error =
            rules->is_table ? check_for_table(&batch, rules, why) : check_for_stream(&batch, why);
        if (error != 0) {
            *ret_record = i;
            return error;
        }
    }
    return 0;
}

/* --- times --- */

/* The first time from `from_us` on that is a whole number of periods away from `known_us`. */
static uint64_t period_first_us(uint64_t known_us, uint64_t every_ms, uint64_t from_us)
{
    uint64_t period_us = every_ms * 1000;
    uint64_t left_us = (known_us % period_us + period_us - from_us % period_us) % period_us;
    return from_us + min_u64(left_us, TIMER_NEVER - from_us);
}

uint64_t timer_record_first_us(const struct timer_record *self, uint64_t from_us)
{
    from_us = max_u64(from_us, 1);
    return self->timer.every_ms != 0
               ? period_first_us(self->record.not_before_us, self->timer.every_ms, from_us)
               : cron_next_us(&self->cron, from_us - 1);
}

uint64_t timer_record_last_us(const struct timer_record *self, uint64_t until_us)
{
    return self->timer.every_ms != 0
               ? timer_record_first_us(self, until_us + 1) - self->timer.every_ms * 1000
               : cron_newest_us(&self->cron, until_us);
}

uint64_t timer_record_begin_us(const struct timer_record *sent, uint64_t now_us)
{
    const struct timer_view *timer = &sent->timer;
    uint64_t at_us = sent->record.not_before_us;
    if (at_us == 0) {
        return now_us + (timer->has_after_ms ? timer->after_ms : timer->every_ms) * 1000;
    }
    if (at_us >= now_us || !timer_is_schedule(timer)) {
        return at_us;
    }
    return timer->every_ms != 0 ? period_first_us(at_us, timer->every_ms, now_us) : now_us;
}

/* --- storing --- */

/* Append the record's fields, except those whose bit is set in `without`. */
static void append_fields(const struct batch_record *record, uint32_t without, struct buf *out)
{
    struct span rest = record->raw;
    const uint8_t *at = rest.data;
    for (struct pb_field field; pb_next(&rest, &field) == 1; at = rest.data) {
        if ((field.number >= 32 || (without >> field.number & 1) == 0) &&
            (field.number != RECORD__HEADERS || !is_own_header(field.bytes))) {
            buf_append(out, span_make(at, (size_t) (rest.data - at)));
        }
    }
}

enum { TIME_FIELDS = 1 << RECORD__NOT_BEFORE_US | 1 << RECORD__TIMER };

void timer_record_stamp(struct timer_record *self, uint64_t now_us, uint64_t begin_us)
{
    struct timer_view *timer = &self->timer;
    bool is_schedule = timer_is_schedule(timer);
    timer->has_after_ms = timer->has_after_ms && is_schedule; /* for timer_record_continues */
    timer->after_ms = is_schedule ? timer->after_ms : 0;
    timer->has_start_us = false;
    timer->start_us = is_schedule ? self->record.not_before_us : 0;
    timer->set_us = now_us;
    self->record.not_before_us = begin_us;
}

void timer_record_append(const struct timer_record *self, struct buf *batch)
{
    size_t record = pb_begin(batch, RECORD_BATCH__RECORDS);
    append_fields(&self->record, TIME_FIELDS, batch);
    pb_append_fixed64(batch, RECORD__NOT_BEFORE_US, self->record.not_before_us);
    size_t timer = pb_begin(batch, RECORD__TIMER);
    timer_view_write(batch, &self->timer);
    pb_end(batch, timer);
    pb_end(batch, record);
}

void timer_batch_stamp(struct span batch, uint64_t now_us, struct buf *out)
{
    LOCAL_BUF(why);
    while (batch.size != 0) {
        struct timer_record sent;
        (void) timer_record_next(&batch, &why, &sent); /* it was checked; its zone is not needed */
        if (sent.record.is_null) {
            timer_record_append_tombstone(&sent, 0, out);
        } else {
            timer_record_stamp(&sent, now_us, timer_record_begin_us(&sent, now_us));
            timer_record_append(&sent, out);
        }
    }
}

void timer_record_append_tombstone(const struct timer_record *sent, uint64_t cancelled_us,
                                   struct buf *batch)
{
    size_t record = pb_begin(batch, RECORD_BATCH__RECORDS);
    append_fields(&sent->record, TIME_FIELDS, batch);
    if (cancelled_us != 0) {
        VIEW_WRITE(batch, record, WITH_MESSAGE(timer, timer, .set_us = cancelled_us));
    }
    pb_end(batch, record);
}

bool timer_record_continues(const struct timer_record *sent, const struct timer_record *stored)
{
    const struct timer_view *own = &sent->timer;
    const struct timer_view *old = &stored->timer;
    return timer_is_schedule(own) && own->every_ms == old->every_ms &&
           span_equal(own->cron, old->cron) && zone_is_same(own->zone, old->zone) &&
           own->has_after_ms == old->has_after_ms && own->after_ms == old->after_ms &&
           sent->record.not_before_us == old->start_us;
}

/* --- runs --- */

/* The fields that all runs of the timer have. The publisher's own time fits only a single run. */
static void append_content(const struct timer_record *self, struct buf *out)
{
    const struct timer_view *timer = &self->timer;
    uint32_t without = TIME_FIELDS | 1 << RECORD__ID | 1 << RECORD__KEY | 1 << RECORD__TTL_MS |
                       1 << RECORD__SIZE | 1 << RECORD__SHOWS_STORED_TIME;
    append_fields(&self->record, without | (timer_is_schedule(timer) ? 1U << RECORD__EVENT_MS : 0),
                  out);
    bool is_named = self->record.replaces && timer->key.size == 0; /* replacing needs a key */
    VIEW_WRITE(out, record, .has_key = timer->has_key,
               .key = is_named ? self->record.key : timer->key, .has_ttl_ms = timer->has_ttl_ms,
               .ttl_ms = timer->ttl_ms);
}

bool timer_record_has_same_runs(const struct timer_record *a, const struct timer_record *b)
{
    LOCAL_BUF(first);
    LOCAL_BUF(second);
    append_content(a, &first);
    append_content(b, &second);
    return span_equal(buf_span(&first), buf_span(&second));
}

/* Append a hyphen, and at least so many digits. buf_printf would take longer than all the rest. */
static void append_hex(struct buf *out, uint64_t number, size_t digits)
{
    char text[1 + 2 * sizeof(number)];
    size_t at = sizeof(text);
    for (; number != 0 || sizeof(text) - at < digits; number >>= 4) {
        text[--at] = "0123456789abcdef"[number & 15];
    }
    text[--at] = '-';
    buf_append(out, span_make(text + at, sizeof(text) - at));
}

void timer_record_append_run(const struct timer_record *self, uint64_t offset, uint64_t due_us,
                             struct buf *batch)
{
    LOCAL_BUF(text);
    size_t record = pb_begin(batch, RECORD_BATCH__RECORDS);
    append_content(self, batch);
    batch_header_append(batch, span_of(HEADER_NAME), self->record.key);
    date_append(&text, due_us, (struct span){0});
    batch_header_append(batch, span_of(HEADER_DUE), buf_span(&text));
    if (self->record.id.size != 0 && !timer_is_schedule(&self->timer)) {
        pb_append_bytes(batch, RECORD__ID, self->record.id);
        pb_end(batch, record);
        return;
    }
    /* A copy or a restored table makes the same ID. After a restore, offsets are used again. */
    size_t id = pb_begin(batch, RECORD__ID);
    buf_append_text(batch, "timer");
    append_hex(batch, crc32c_extend(0, self->record.key), 8);
    append_hex(batch, offset, 1);
    append_hex(batch, self->timer.set_us, 1);
    append_hex(batch, due_us, 1);
    pb_end(batch, id);
    pb_end(batch, record);
}

bool timer_runs_may_have(struct span batch, struct span name)
{
    LOCAL_BUF(header);
    batch_header_append(&header, span_of(HEADER_NAME), name);
    return memmem(batch.data, batch.size, header.data, header.size) != NULL;
}
