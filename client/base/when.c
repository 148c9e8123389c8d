/* when: see the header. Checks no expressions, zones and limits: the server does. */
#include "client/base/when.h"

#include "common/base/err.h"
#include "common/base/hex.h"
#include "common/base/rand.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

#include "client/base/client.h"
#include "client/base/to_wire.h"

static bool is_schedule(const struct rg_when *when)
{
    return when->every_ms != 0 || when->cron != NULL;
}

static const char *problem_of(const struct rg_when *when, bool removes)
{
    if (when->name != NULL ? when->name[0] == '\0' : removes) {
        return "the name of the timer is empty";
    }
    if (when->name == NULL && is_schedule(when)) {
        return "a schedule needs a name, or each call would add one";
    }
    if (when->after_ms != 0 && when->at_us != 0) {
        return "give a delay or a date, not both";
    }
    if (when->cron != NULL && when->cron[0] == '\0') {
        return "cron is empty; an example is '30 2 * * *'";
    }
    bool is_text = pb_is_text(span_of_text(when->cron)) && pb_is_text(span_of_text(when->zone));
    return is_text ? NULL : "cron or zone is not UTF-8";
}

int when_append_fields(struct buf *out, const struct rg_when *when, const struct batch_record *run)
{
    const char *problem = problem_of(when, run->is_null);
    if (problem != NULL) {
        return error_note(ERR_USAGE, "%s", problem);
    }
    /* A tombstone has an empty Timer, so that only a table of timers takes it. */
    size_t timer = pb_begin(out, RECORD__TIMER);
    if (!run->is_null) {
        VIEW_WRITE(out, timer, .has_after_ms = when->at_us == 0 && !is_schedule(when),
                   .after_ms = when->after_ms, .every_ms = when->every_ms,
                   .cron = span_of_text(when->cron), .zone = span_of_text(when->zone),
                   .key = run->key, .has_ttl_ms = run->has_ttl_ms, .ttl_ms = run->ttl_ms,
                   .change = when->name == NULL ? RAILGUN__TIMER_INFO__CHANGE__CREATED : 0);
    }
    pb_end(out, timer);
    VIEW_WRITE(out, record, .not_before_us = run->is_null ? 0 : when->at_us);
    return 0;
}

void when_append_name(struct buf *out, const struct rg_when *when, struct span id)
{
    uint8_t chance[16];
    if (when->name != NULL) {
        buf_append_text(out, when->name);
    } else if (id.size != 0) { /* a call that is repeated must return the same name */
        hex_append(out, id);
    } else {
        entropy_fill(chance, sizeof(chance));
        hex_append(out, span_make(chance, sizeof(chance)));
    }
}
