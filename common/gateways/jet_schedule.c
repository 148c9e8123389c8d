/* jet_schedule: see the header. Checks in the order of nats-server. */
#include "common/gateways/jet_schedule.h"

#include <glib.h>

#include "common/base/str.h"
#include "common/base/text.h"
#include "common/base/topic.h"
#include "common/schedule/cron.h"
#include "common/schedule/date.h"
#include "common/schedule/zone.h"

enum { EVERY_MS_MIN = 1000 };

struct pattern {
    struct timer_view timer;
    uint64_t at_us;   /* 0: it repeats */
    struct cron cron; /* if the timer has one */
    char expression[CRON_TEXT_SIZE_MAX + 1];
};

/* The first header with this name. It has no `data` if there is none. */
static struct span header_of(struct span fields, const char *wanted)
{
    struct span name;
    struct span value;
    while (batch_header_next(&fields, &name, &value) == 1) {
        if (span_is(name, wanted)) {
            return value.size != 0 ? value : span_of("");
        }
    }
    return (struct span){0};
}

static enum jet_refusal refuse(struct buf *hint, enum jet_refusal refusal, const char *text)
{
    buf_append_text(hint, text);
    return refusal;
}

static enum jet_refusal pattern_read(struct pattern *self, struct span fields, struct buf *hint)
{
    struct span text = header_of(fields, JET_SCHEDULE);
    struct span zone = header_of(fields, JET_SCHEDULE "-Time-Zone");
    struct span rest = text;
    struct span word = str_take(&rest, ' ');
    if (zone.data != NULL && (zone.size == 0 || zone_find(zone, hint, &self->cron.zone) != 0)) {
        return JET_BAD_SCHEDULE_ZONE;
    }
    if (!span_is(word, "@at") && !span_is(word, "@every")) {
        /* For NATS, `?` is just `*`: it does not stand for Quartz's numbers of the weekdays. */
        if (str_copy(self->expression, sizeof(self->expression), text) == 0) {
            text = span_of(g_strdelimit(self->expression, "?", '*'));
        }
        self->timer.cron = text;
        self->timer.zone = zone;
        return cron_parse(text, zone, hint, &self->cron) == 0 ? JET_ACCEPTED : JET_BAD_SCHEDULE;
    }
    if (zone.size != 0) {
        return refuse(hint, JET_BAD_SCHEDULE, "only a cron expression takes a time zone");
    }
    if (span_is(word, "@at")) {
        return date_parse(rest, zone, hint, &self->at_us) == 0 ? JET_ACCEPTED : JET_BAD_SCHEDULE;
    }
    self->timer.every_ms = jet_duration_ms(rest);
    return self->timer.every_ms >= EVERY_MS_MIN && self->timer.every_ms <= JET_DELAY_MS_MAX
               ? JET_ACCEPTED
               : refuse(hint, JET_BAD_SCHEDULE, "@every needs at least 1s, such as 90s or 1h30m");
}

/* --- setting --- */

/* What each run gets. */
static enum jet_refusal run_read(struct jet_wishes *self, const struct jet_traits *traits,
                                 struct span subject, struct span fields, struct timer_view *timer)
{
    struct span ttl = header_of(fields, JET_SCHEDULE "-TTL");
    struct span rollup = header_of(fields, JET_SCHEDULE "-Rollup");
    timer->key = self->schedule_target;
    timer->has_ttl_ms = ttl.size != 0;
    self->extras.replaces = rollup.size != 0;
    if (ttl.size != 0 && !jet_ttl_read(traits, ttl, &timer->ttl_ms)) {
        return JET_BAD_SCHEDULE_TTL;
    }
    if ((rollup.size != 0 && !span_is(rollup, "sub")) || self->rolls_up_all) {
        return JET_BAD_SCHEDULE_ROLLUP;
    }
    if (ttl.size != 0 && !traits->allows_ttl) {
        return JET_NO_TTL;
    }
    if (rollup.size != 0 && !traits->allows_rollup) {
        return JET_NO_ROLLUP;
    }
    if (timer->key.size == 0 || topic_check_subject(timer->key) != NULL ||
        span_equal(timer->key, subject)) {
        return JET_BAD_SCHEDULE_TARGET;
    }
    return header_of(fields, JET_SCHEDULE "-Source").size != 0
               ? refuse(&self->hint, JET_BAD_SCHEDULE_SOURCE,
                        JET_SCHEDULE "-Source" JET_UNSUPPORTED)
               : JET_ACCEPTED;
}

/* The table of timers knows nothing of the stream's messages, and nothing expires in it. */
static enum jet_refusal fit_to_table(struct jet_wishes *self, struct span subject, bool repeats)
{
    struct expect_view *expect = &self->expect;
    if (expect->has_next_offset || expect->has_last_id ||
        (expect->key.size != 0 && !span_equal(expect->key, subject))) {
        return refuse(&self->hint, JET_REFUSED,
                      "for a schedule, a guard that is not about its own subject" JET_UNSUPPORTED);
    }
    if (repeats && self->extras.ttl_ms != 0) {
        return refuse(&self->hint, JET_REFUSED,
                      "Nats-TTL for a repeating schedule" JET_UNSUPPORTED);
    }
    if (expect->key_offset != 0) {
        uint64_t offset = jet_schedule_offset(expect->key_offset);
        expect->key_offset = offset != 0 ? offset : INT64_MAX;
    }
    self->extras = (struct batch_record){.replaces = self->extras.replaces};
    return JET_ACCEPTED;
}

void jet_schedule_read(struct jet_wishes *self, const struct jet_traits *traits,
                       struct span subject, struct buf *fields)
{
    struct pattern pattern = {0};
    if (!self->is_schedule || self->refusal != JET_ACCEPTED) {
        return;
    }
    self->refusal = pattern_read(&pattern, buf_span(fields), &self->hint);
    if (self->refusal == JET_ACCEPTED) {
        self->refusal = run_read(self, traits, subject, buf_span(fields), &pattern.timer);
    }
    if (self->refusal == JET_ACCEPTED) {
        self->refusal = fit_to_table(self, subject, pattern.at_us == 0);
    }
    LOCAL_BUF(timer); /* the pattern points into `fields` */
    timer_view_write(&timer, &pattern.timer);
    VIEW_WRITE(fields, record, .not_before_us = pattern.at_us, WITH(timer, buf_span(&timer)));
}

/* --- showing --- */

static void header_put(struct buf *out, const char *name, struct span value)
{
    if (value.size != 0) {
        batch_header_append(out, span_of(name), value);
    }
}

/* Appends nothing if this node cannot tell. */
static void next_append(struct buf *out, struct span fields)
{
    struct pattern pattern = {0};
    uint64_t due_us = 0;
    LOCAL_BUF(why);
    if (pattern_read(&pattern, fields, &why) != JET_ACCEPTED) {
        return;
    }
    if (pattern.at_us != 0) {
        buf_append_text(out, "purge");
    } else if (date_parse(header_of(fields, "railgun-due"), span_of(""), &why, &due_us) == 0) {
        date_append(out,
                    pattern.timer.every_ms != 0 ? due_us + pattern.timer.every_ms * 1000
                                                : cron_next_us(&pattern.cron, due_us),
                    pattern.timer.zone);
    }
}

bool jet_run_headers(const struct batch_record *record, struct buf *out)
{
    struct span scheduler = header_of(record->raw, "railgun-timer");
    struct span name;
    struct span value;
    LOCAL_BUF(next);
    if (record->has_timer || scheduler.size == 0) {
        return false;
    }
    for (struct span rest = record->raw; batch_header_next(&rest, &name, &value) == 1;) {
        if (!span_begins_with(name, span_of(JET_SCHEDULE)) &&
            !span_begins_with(name, span_of(JET_EXPECTED)) &&
            !text_is_among(name, "Nats-Msg-Id Nats-TTL Nats-Rollup railgun-timer railgun-due")) {
            batch_header_append(out, name, value);
        }
    }
    next_append(&next, record->raw);
    header_put(out, "Nats-Scheduler", scheduler);
    header_put(out, JET_SCHEDULE "-Next", buf_span(&next));
    header_put(out, "Nats-TTL", header_of(record->raw, JET_SCHEDULE "-TTL"));
    header_put(out, "Nats-Rollup", header_of(record->raw, JET_SCHEDULE "-Rollup"));
    return true;
}
