/* events: prints events of streams and groups as they happen. */
#include <string.h>

#include "common/base/json.h"

#include "adminctl/base/command.h"
#include "adminctl/base/held_errors.h"
#include "adminctl/base/partitions.h"
#include "adminctl/records/message.h"

enum { LOOK_MS = 200, COUNT_MS = 1000 };
enum { WATCHES_MAX = 16 }; /* of a connection */

static void json_text(struct buf *out, const char *name, const char *text)
{
    if (text[0] != '\0') {
        buf_printf(out, ",\"%s\":", name);
        json_quoted(out, span_of(text));
    }
}

static void json_number(struct buf *out, const char *name, uint64_t value)
{
    if (value != 0) {
        buf_printf(out, ",\"%s\":%llu", name, (unsigned long long) value);
    }
}

static void event_json(struct buf *out, const struct rg_watch_event *event)
{
    buf_printf(out, "{\"event\":\"%s\"", rg_watch_event_name(event->type));
    json_number(out, "ts_us", event->ts_us);
    json_text(out, "stream", event->stream);
    json_text(out, "group", event->group);
    json_number(out, "first", event->first);
    json_number(out, "last", event->last);
    json_number(out, "count", event->count);
    json_number(out, "epoch", event->epoch);
    json_text(out, "consumer", event->consumer);
    json_text(out, "detail", event->detail);
    buf_printf(out, "}\n");
}

static void event_line(struct buf *out, const struct rg_watch_event *event)
{
    buf_printf(out, "%-24s  %-18s", TIME_TEXT(event->ts_us), rg_watch_event_name(event->type));
    if (event->stream[0] != '\0') {
        buf_printf(out, "  %s", event->stream);
    }
    if (event->group[0] != '\0') {
        buf_printf(out, "/%s", event->group);
    }
    if (event->first != 0) {
        buf_printf(out, "  %llu-%llu", (unsigned long long) event->first,
                   (unsigned long long) event->last);
    }
    if (event->count != 0) {
        buf_printf(out, "  count %llu", (unsigned long long) event->count);
    }
    if (event->epoch != 0) {
        buf_printf(out, "  epoch %llu", (unsigned long long) event->epoch);
    }
    if (event->consumer[0] != '\0') {
        buf_printf(out, "  consumer %s", event->consumer);
    }
    if (event->detail[0] != '\0') {
        buf_printf(out, "  (%s)", event->detail);
    }
    buf_append(out, span_of("\n"));
}

struct showing {
    struct ctl *ctl;
    uint64_t count;
    const char *only; /* an event's name; NULL: all */
    uint64_t until_ms;
    const char *group; /* NULL: all */
    struct rg_watch *watches[WATCHES_MAX];
    uint32_t watch_count;
    uint64_t counted_ms; /* when the partitions were last counted */
    bool has_lost;
    bool watches_all; /* streams, because the topic has too many partitions */
};

static bool is_wanted(const struct showing *self, const struct rg_watch_event *event)
{
    uint32_t partition = 0;
    if (event->type == RG_WATCH_LOST) { /* wanted events may be among the lost ones */
        return true;
    }
    if (self->only != NULL && strcmp(self->only, rg_watch_event_name(event->type)) != 0) {
        return false;
    }
    return !self->watches_all ||
           (partitions_number(self->ctl->partitions->topic, event->stream, &partition) &&
            (self->group == NULL || strcmp(self->group, event->group) == 0));
}

/* Watch the first `count` partitions, or the one that is chosen. Returns 0 or an rg_err. */
static int events_open(struct showing *self, uint32_t count)
{
    const struct ctl *ctl = self->ctl;
    if (count > WATCHES_MAX) {
        while (self->watch_count != 0) {
            rg_watch_close(&self->watches[--self->watch_count]);
        }
        self->watches_all = true;
        return rg_watch_open(ctl->client, NULL, NULL, &self->watches[self->watch_count++]);
    }
    int error = 0;
    while (error == 0 && self->watch_count < count) {
        uint32_t i = self->watch_count++;
        error = rg_watch_open(
            ctl->client, i != 0 ? PARTITION_NAME(ctl->partitions->topic, i) : ctl->arguments[0],
            self->group, &self->watches[i]);
    }
    return error;
}

/* Watch the partitions that were added. Returns 0 or an rg_err. */
static int events_follow(struct showing *self)
{
    const struct partitions *chosen = self->ctl->partitions;
    LOCAL_BUF(ignored); /* the next look tries again */
    uint32_t count = 0;
    if (chosen->topic == NULL || !chosen->wants_whole || self->watches_all ||
        ctl_now_ms() < self->counted_ms + COUNT_MS) {
        return 0;
    }
    ctl_hold_errors(&ignored);
    int result = partitions_count(self->ctl, chosen->topic, &count);
    ctl_hold_errors(NULL);
    self->counted_ms = ctl_now_ms();
    return result == 0 ? events_open(self, count) : 0;
}

static int events_show(struct showing *self)
{
    uint32_t turn = 0;
    LOCAL_BUF(out);
    int result = 0;
    while (self->count > 0 && !message_is_stopped() && !message_output_is_closed()) {
        struct rg_watch_event event;
        if (self->until_ms != 0 && ctl_now_ms() >= self->until_ms) {
            break;
        }
        result = events_follow(self);
        turn %= self->watch_count;
        if (result == 0) {
            result = rg_watch_next(self->watches[turn], LOOK_MS / self->watch_count, &event);
        }
        if (result == RG_ERR_AGAIN) {
            turn++;
            result = 0;
            continue;
        }
        if (result < 0) {
            result = CTL_FAIL_CALL(self->ctl, result, "the server closed the subscription");
            break;
        }
        if (!is_wanted(self, &event)) {
            continue;
        }
        if (self->ctl->format == OUTPUT_JSON) {
            event_json(&out, &event);
        } else {
            event_line(&out, &event);
        }
        bool is_loss = event.type == RG_WATCH_LOST && strcmp(or_empty(self->only), "LOST") != 0;
        self->has_lost |= is_loss;
        self->count -= !is_loss || self->only == NULL;
        result = message_flush(&out);
        if (result != 0) {
            result = result == RG_ERR_CLOSED ? 0 : CTL_FAILED;
            break;
        }
    }
    return result;
}

static bool is_event_name(const char *name)
{
    for (unsigned type = RG_WATCH_GAP; type <= RG_WATCH_GRACE_ENDED; type++) {
        if (strcmp(rg_watch_event_name((enum rg_watch_event_type) type), name) == 0) {
            return true;
        }
    }
    return false;
}

static struct showing given_showing = {.count = UINT64_MAX};
static uint64_t given_for_ms = UINT64_MAX; /* no time limit */
static const struct option_spec events_specs[] = {
    {"group", 'g', OPTION_TEXT, &given_showing.group, "GROUP", "only events of this group"},
    {"event", 'e', OPTION_TEXT, &given_showing.only, "EVENT",
     "only this kind of event, such as GAP"},
    {"count", 'n', OPTION_NUMBER, &given_showing.count, "N", "stop after N events"},
    {"for", 0, OPTION_DURATION, &given_for_ms, "TIME", "stop after this time, such as 30s"},
};

static int cmd_events(struct ctl *ctl)
{
    given_showing.ctl = ctl;
    const char *stream = ctl->argument_count > 0 ? ctl->arguments[0] : NULL;
    if (given_showing.only != NULL && !is_event_name(given_showing.only)) {
        return ctl_usage("events: --event: unknown event '%s'; events are named like GAP, EPOCH, "
                         "DUPLICATE_MISMATCH",
                         given_showing.only);
    }
    ctl->tells_state = true;
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    given_showing.counted_ms = ctl_now_ms();
    result = events_open(&given_showing, ctl->partitions->is_whole ? ctl->partitions->count : 1);
    if (result < 0) {
        result =
            CTL_FAIL_CALL(ctl, result, "cannot watch %s", stream != NULL ? stream : "the streams");
    } else {
        message_catch_stop();
        given_showing.until_ms = given_for_ms != UINT64_MAX ? ctl_now_ms() + given_for_ms : 0;
        result = events_show(&given_showing);
    }
    if (result == 0 && given_showing.has_lost && !message_is_stopped()) {
        result = ctl_refuse(RG_ERR_IO, "some events are missing: see those named LOST");
    }
    for (uint32_t i = 0; i < given_showing.watch_count; i++) {
        rg_watch_close(&given_showing.watches[i]);
    }
    return result;
}

const struct command events_commands[] = {
    {.usage = "adminctl events [STREAM] [options]",
     .summary = "print events of streams and groups",
     .help =
         "Print events of STREAM, or of all streams of the namespace, from now on: GAP, DEADLINE, "
         "DUPLICATE_MISMATCH, BREAKER, EPOCH, PAUSED, RESUMED, DEAD_LETTER, DEDUP_FULL, TRIMMED "
         "... With -o json: one object a line.\nLOST: events are missing because this command read "
         "too slowly, or because the server or the connection was lost. With --count or --for, the "
         "exit code is then 1.",
     OPTIONS(events_specs),
     .needs = "group:$1",
     PARTITIONS(.runs_once = true),
     .run = cmd_events},
    {0},
};
