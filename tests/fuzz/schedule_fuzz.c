/* schedule_fuzz: lines of NAME:VALUE. The first three values are a date, a cron expression and a
 * zone. All lines are also the headers of a timer, for both gateways. */
#include "common/base/invariant.h"
#include "common/gateways/jet_schedule.h"
#include "common/schedule/cron.h"
#include "common/schedule/date.h"

#include "frontd/kafka/core/timer_records.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Searching forwards and backwards must find the same runs. */
static void check_runs(struct span date, struct span text, struct span zone)
{
    LOCAL_BUF(why);
    LOCAL_BUF(shown);
    struct cron cron;
    uint64_t us = 0;
    if (date_parse(date, zone, &why, &us) != 0 || cron_parse(text, zone, &why, &cron) != 0) {
        INVARIANT(why.size != 0 && pb_is_text(buf_span(&why)));
        return;
    }
    uint64_t newest_us = cron_newest_us(&cron, us);
    uint64_t next_us = cron_next_us(&cron, us);
    INVARIANT(newest_us <= us && us < next_us);
    INVARIANT(cron_next_us(&cron, newest_us) == next_us);
    INVARIANT(cron_newest_us(&cron, next_us - 1) == newest_us);
    if (next_us != CRON_NEVER) {
        date_append(&shown, next_us, zone);
        INVARIANT(date_parse(buf_span(&shown), span_of(""), &why, &us) == 0 && us == next_us);
    }
}

static void check_kafka(struct span fields)
{
    LOCAL_BUF(batch);
    LOCAL_BUF(why);
    struct batch_record record = {.raw = fields};
    if (kafka_timer_append(&batch, &record, &why)) {
        struct span rest = buf_span(&batch);
        INVARIANT(batch_next(&rest, &record) == 1 && record.has_timer && record.key.size != 0);
    }
    INVARIANT((why.size != 0) != (batch.size != 0));
}

static void check_nats(struct span lines)
{
    struct jet_traits traits = {.allows_rollup = true, .allows_ttl = true, .has_timers = true};
    struct jet_wishes wishes = {0};
    LOCAL_BUF(fields);
    LOCAL_BUF(shown);
    jet_headers_read(&wishes, &traits, span_of("s"), lines, span_of(""), &fields);
    (void) jet_run_headers(&(struct batch_record){.raw = buf_span(&fields)}, &shown);
    jet_schedule_read(&wishes, &traits, span_of("s.later"), &fields);
    if (wishes.is_schedule && wishes.refusal == JET_ACCEPTED) {
        INVARIANT(timer_view(record_view(buf_span(&fields)).timer).key.size != 0);
    }
    buf_release(&wishes.hint);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct span values[] = {span_of(""), span_of(""), span_of("")};
    struct span rest = span_make(data, size);
    LOCAL_BUF(fields);
    for (size_t i = 0; rest.size != 0; i++) {
        struct span line = str_take(&rest, '\n');
        struct span name = str_take(&line, ':');
        if (pb_is_text(name)) { /* the gateway has refused other names before */
            batch_header_append(&fields, name, line);
        }
        if (i < sizeof(values) / sizeof(values[0])) {
            values[i] = line;
        }
    }
    check_runs(values[0], values[1], values[2]);
    check_kafka(buf_span(&fields));
    check_nats(span_make(data, size));
    return 0;
}
