/* timers: see the header. Checks nothing: the server does. */
#include "common/show/timers.h"

#include "common/base/base64.h"
#include "common/base/clock.h"
#include "common/base/json.h"
#include "common/base/str.h"
#include "common/base/uuid.h"
#include "common/schedule/date.h"
#include "common/show/words.h"
#include "common/wire/client.view.h"
#include "common/wire/message.h"

enum { SECOND_US = 1000000, PAYLOAD_SHOWN = 200 };

void timer_of_run(struct buf *batch, struct span name, const struct when *when,
                  const struct batch_record *run, struct span headers)
{
    LOCAL_BUF(fields);
    LOCAL_BUF(made);
    if (name.size == 0 && run->id.size != 0) {
        buf_append_text(&made, "id-");
        buf_append(&made, run->id);
    } else if (name.size == 0) {
        const struct uuid chance = uuid_random();
        buf_append_text(&made, UUID_TEXT(&chance));
    }
    buf_append(&fields, headers);
    VIEW_WRITE(&fields, record, .not_before_us = when->at_us,
               WITH_MESSAGE(timer, timer, .has_after_ms = when->has_after_ms,
                            .after_ms = when->after_ms, .every_ms = when->every_ms,
                            .cron = when->cron, .zone = when->zone, .key = run->key,
                            .has_ttl_ms = run->has_ttl_ms, .ttl_ms = run->ttl_ms,
                            .change = name.size == 0 ? RAILGUN__TIMER_INFO__CHANGE__CREATED : 0));
    batch_append(batch, run->payload, run->id, name.size != 0 ? name : buf_span(&made),
                 buf_span(&fields));
}

bool timer_is_duplicate(const Railgun__TimerInfo *info)
{
    return info->change == RAILGUN__TIMER_INFO__CHANGE__UNCHANGED && info->n_due_us == 0;
}

const char *show_timer_change(const Railgun__TimerInfo *info)
{
    if (timer_is_duplicate(info)) {
        return "duplicate";
    }
    static const char *const words[] = {"unknown", "created", "moved", "unchanged", "cancelled"};
    return words[(size_t) info->change < sizeof(words) / sizeof(words[0]) ? info->change : 0];
}

void show_timer_due(struct buf *out, uint64_t due_us, const char *zone)
{
    uint64_t now_us = clock_real_us();
    bool is_past = due_us < now_us;
    uint64_t seconds = ((is_past ? now_us - due_us : due_us - now_us) + SECOND_US / 2) / SECOND_US;
    date_append(out, due_us - due_us % SECOND_US, span_or_empty(zone));
    if (seconds == 0) {
        buf_append_text(out, " (now)");
    } else {
        buf_printf(out, is_past ? " (%s ago)" : " (in %s)", AGE_TEXT(seconds * 1000));
    }
}

/* 0 is unknown. */
static void put_due(struct output *out, const char *name, uint64_t due_us, const char *zone)
{
    LOCAL_BUF(words);
    if (due_us == 0) {
        output_unknown(out, name);
        return;
    }
    show_timer_due(&words, due_us, zone);
    output_text_as(out, name, span_of(TIME_TEXT(due_us)), buf_text(&words));
    if (output_is_json(out)) {
        output_number(out, STR_FORMAT(32, "%s_us", name), due_us);
    }
}

/* As in record_json.h. */
static void put_bytes(struct output *out, const char *name, struct span bytes)
{
    LOCAL_BUF(text);
    if (!output_is_json(out) || utf8_is_valid(bytes)) {
        output_text(out, name, bytes);
        return;
    }
    base64_encode(&text, bytes);
    output_text(out, STR_FORMAT(32, "%s_base64", name), buf_span(&text));
}

static const Railgun__Timer *timer_of(const Railgun__TimerInfo *info)
{
    static const Railgun__Timer none = RAILGUN__TIMER__INIT;
    return info->timer != NULL ? info->timer : &none;
}

void show_timer_item(struct output *out, const Railgun__TimerInfo *info)
{
    const Railgun__Timer *timer = timer_of(info);
    const char *zone = span_or_empty(timer->zone).size != 0 ? timer->zone : "UTC";
    LOCAL_BUF(schedule);
    put_bytes(out, "name", bytes_of(info->name));
    put_due(out, "due", info->n_due_us != 0 ? info->due_us[0] : 0, timer->zone);
    if (timer->cron != NULL) {
        buf_printf(&schedule, "%s in %s", timer->cron, zone);
        output_json_text(out, "cron", span_of(timer->cron));
        output_json_text(out, "zone", span_of(zone));
    } else if (timer->every_ms != 0) {
        buf_printf(&schedule, "every %s", PERIOD_TEXT(timer->every_ms));
    }
    if (timer->every_ms != 0 && output_is_json(out)) {
        output_number(out, "every_ms", timer->every_ms);
    }
    output_text(out, "schedule", buf_span(&schedule));
    put_bytes(out, "key", bytes_of(timer->key));
}

static void put_record(struct output *out, const Railgun__Record *record)
{
    LOCAL_BUF(beginning);
    words_begin(&beginning, bytes_of(record->payload), PAYLOAD_SHOWN);
    output_number(out, "priority", record->priority);
    if (record->replaces) {
        output_boolean(out, "replaces", true);
    }
    put_bytes(out, "payload",
              output_is_json(out) ? bytes_of(record->payload) : buf_span(&beginning));
    if (record->n_headers == 0) {
        return;
    }
    output_list(out, "headers");
    for (size_t i = 0; i < record->n_headers; i++) {
        output_object(out, NULL);
        put_bytes(out, "name", span_or_empty(record->headers[i]->name));
        put_bytes(out, "value", bytes_of(record->headers[i]->value));
        output_end(out);
    }
    output_end(out);
}

void show_timer(struct output *out, const Railgun__TimerInfo *info)
{
    const Railgun__Timer *timer = timer_of(info);
    if (info->change == RAILGUN__TIMER_INFO__CHANGE__CANCELLED) {
        put_bytes(out, "name", bytes_of(info->name));
        output_boolean(out, "run_on_its_way", info->run_on_its_way);
    } else {
        show_timer_item(out, info);
    }
    if (info->has_change) {
        output_text(out, "result", span_of(show_timer_change(info)));
    }
    if (timer->has_ttl_ms) {
        output_number_as(out, "ttl_ms", timer->ttl_ms, DURATION_TEXT(timer->ttl_ms));
    }
    if (info->record != NULL) {
        put_record(out, info->record);
    }
    if (timer->cron == NULL && timer->every_ms == 0) {
        return;
    }
    output_list(out, "next_runs");
    for (size_t i = 0; i < info->n_due_us; i++) {
        output_object(out, NULL);
        put_due(out, "due", info->due_us[i], timer->zone);
        output_end(out);
    }
    output_end(out);
}

void show_timers_state(struct output *out, const char *name, const Railgun__TimersState *state)
{
    if (state == NULL) {
        return;
    }
    output_object(out, name);
    if (state->has_waiting || state->held == NULL) {
        output_number(out, "waiting", state->waiting);
        output_number(out, "schedules", state->schedules);
    }
    put_due(out, "next_due", state->next_due_us, NULL);
    output_number(out, "late_ms", state->late_ms);
    output_text(out, "held", span_or_empty(state->held));
    output_end(out);
}
