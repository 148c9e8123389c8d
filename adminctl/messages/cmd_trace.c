/* trace: finds a message in all streams, and says what each group has done with it. The server
 * searches, and words the states. This file joins the pages of its answer, and sorts them by time. */
#include <inttypes.h>
#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/show/position.h"
#include "common/show/words.h"
#include "common/wire/client.view.h"
#include "common/wire/message_json.h"

#include "adminctl/base/command.h"
#include "adminctl/base/progress.h"
#include "adminctl/base/request.h"

static const char *given_header;
static const char *given_stream;
static const char *given_from = TRACE_FROM_DEFAULT;
static const char *given_to;
static bool given_payload;
static uint64_t given_count = 1000;
static const struct option_spec trace_specs[] = {
    {"header", 0, OPTION_TEXT, &given_header, "NAME", "look only at the headers of this name"},
    {"payload", 0, OPTION_FLAG, &given_payload, NULL, "also find payloads that contain VALUE"},
    {"stream", 0, OPTION_TEXT, &given_stream, "STREAM", "search only this stream, topic or queue"},
    {"from", 0, OPTION_TEXT, &given_from, "WHEN",
     "first, or @TIME, as in @2026-11-20 or @-7d; default " TRACE_FROM_DEFAULT},
    {"to", 0, OPTION_TEXT, &given_to, "@TIME", "only records that were stored before this time"},
    {"count", 'n', OPTION_NUMBER, &given_count, "N",
     "stop the search after N records (default 1000)"},
};

/* Append the pages to `pages`, where they form one TraceOk, until there are more records than
 * --count. Returns an exit code. */
static int search(struct ctl *ctl, Railgun__Trace request, struct buf *pages)
{
    struct trace_ok_view sums = {.has_searched = true, .has_streams = true, .has_denied = true};
    struct progress progress;
    LOCAL_BUF(cursor);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    uint64_t found = 0;
    int error = 0;
    progress_start(&progress, "searched", 0, 0);
    do {
        LOCAL_BUF(answer);
        request.cursor = cursor.size != 0 ? borrowed(buf_text(&cursor)) : NULL;
        error = ask_for_bytes(ctl, &request.base, &answer, &refusal);
        if (error != 0) {
            break;
        }
        struct trace_ok_view page = trace_ok_view(buf_span(&answer));
        pb_append_without(pages, buf_span(&answer), TRACE_OK__CURSOR);
        buf_set(&cursor, page.cursor);
        found += page.records.count;
        sums.searched += page.searched;
        sums.streams += page.streams;
        sums.denied += page.denied;
        progress_step(&progress, page.searched);
    } while (cursor.size != 0 && found <= given_count);
    (void) progress_stop(&progress);          /* its time is not shown */
    (void) trace_ok_view_write(pages, &sums); /* the last value of a field counts */
    return ask_explain(ctl, error, refusal, "trace");
}

static int compare_records(const void *left, const void *right)
{
    const Railgun__TracedRecord *a = *(Railgun__TracedRecord *const *) left;
    const Railgun__TracedRecord *b = *(Railgun__TracedRecord *const *) right;
    if (a->ts_us != b->ts_us) {
        return a->ts_us < b->ts_us ? -1 : 1;
    }
    int order = strcmp(a->stream, b->stream);
    return order != 0 ? order : (a->offset > b->offset) - (a->offset < b->offset);
}

static void put_line(struct buf *out, const char *label, const char *text)
{
    if (text != NULL) {
        buf_append_text(out, "    ");
        words_escape(out, span_of(label), "");
        buf_printf(out, "%s%s\n", label[0] != '\0' ? ": " : "", text);
    }
}

static void put_record(struct buf *out, const Railgun__TracedRecord *record)
{
    const char *stream = record->shown_stream != NULL ? record->shown_stream : record->stream;
    buf_printf(out, "%s  ", TIME_TEXT(record->ts_us));
    words_escape(out, span_of(record->timer_of != NULL ? record->timer_of : stream), "");
    if (record->timer_of != NULL) {
        buf_append_text(out, ", timer ");
        words_escape(out, bytes_of(record->key), "");
    } else if (record->has_partition) {
        buf_printf(out, ", partition %" PRIu32 ", offset %" PRIu64 " (Kafka's %" PRIu64 ")",
                   record->partition, record->offset, record->offset - 1);
    } else {
        buf_printf(out, ", offset %" PRIu64, record->offset);
    }
    buf_printf(out, ", found by %s\n", record->matched);
    put_line(out, "", record->note);
    put_line(out, "payload", record->payload);
    put_line(out, "trace ID", record->trace_id);
    for (size_t i = 0; i < record->n_groups; i++) {
        const Railgun__TracedGroup *group = record->groups[i];
        const char *name = group->shown_name != NULL ? group->shown_name : group->name;
        put_line(out, STR_FORMAT(512, "group %s", name), group->detail);
    }
    if (record->more_groups != 0) {
        buf_printf(out, "    and %" PRIu32 " more groups\n", record->more_groups);
    }
}

static int print(const struct ctl *ctl, Railgun__TraceOk all)
{
    LOCAL_BUF(out);
    if (all.n_records > 1) {
        qsort(all.records, all.n_records, sizeof(*all.records), compare_records);
    }
    all.n_records = min_u64(all.n_records, given_count);
    if (ctl->format == OUTPUT_JSON) {
        message_json(&out, &all.base);
        buf_append_byte(&out, '\n');
    }
    for (size_t i = 0; i < all.n_records && ctl->format != OUTPUT_JSON; i++) {
        put_record(&out, all.records[i]);
    }
    return output_write(buf_span(&out)) != 0 ? CTL_FAILED : CTL_OK;
}

/* Say what was searched and what was not. Returns the exit code. */
static int conclude(const Railgun__TraceOk *all, uint64_t from_us)
{
    int result = CTL_OK;
    const char *extent = STR_FORMAT(
        200, "%s record%s in %s stream%s that you may read%s%s", COUNT_TEXT(all->searched),
        all->searched == 1 ? "" : "s", COUNT_TEXT(all->streams), all->streams == 1 ? "" : "s",
        from_us != 0 ? ", since " : "", from_us != 0 ? TIME_TEXT(from_us) : "");
    if (all->denied != 0) {
        ctl_note("streams that were not searched, because you may not read them: %s",
                 COUNT_TEXT(all->denied));
    }
    for (size_t i = 0; i < all->n_gaps; i++) {
        const Railgun__TraceGap *gap = all->gaps[i];
        const struct err_info *error = err_find_name(gap->error);
        result = ctl_refuse(error != NULL ? -error->number : ERR_INTERNAL,
                            "cannot search all of stream '%s': %s: %s", gap->stream, gap->error,
                            gap->detail);
    }
    if (all->n_records > given_count) {
        const char *text = STR_FORMAT(100, "more than %s records match, so the search has stopped",
                                      COUNT_TEXT(given_count));
        if (!options_has(span_of("count"))) {
            return ctl_refuse(ERR_TOO_LARGE, "%s: narrow the search, or raise --count", text);
        }
        ctl_note("%s", text);
    }
    if (result != CTL_OK || all->n_records != 0) {
        ctl_note("searched %s", extent);
        return result;
    }
    return ctl_refuse(all->denied != 0 ? ERR_DENIED : ERR_NOT_FOUND, "nothing matches among %s%s",
                      extent,
                      from_us != 0 ? ". To search older records too, add --from first" : "");
}

static int cmd_trace(struct ctl *ctl)
{
    uint64_t from_us = 0;
    uint64_t to_us = 0;
    if (position_parse_time(given_from, &from_us) != 0) {
        return ctl_usage("trace: --from is first or @TIME, as in @-7d, not '%s'", given_from);
    }
    if (given_to != NULL && (position_parse_time(given_to, &to_us) != 0 || to_us <= from_us)) {
        return ctl_usage("trace: --to is @TIME, and must be later than --from, which is %s",
                         given_from);
    }
    if (given_count == 0) {
        return ctl_usage("trace: --count must be at least 1");
    }
    struct span value = span_of(ctl->arguments[0]);
    struct span header = span_or_empty(given_header);
    Railgun__Sought sought = {MESSAGE(sought), WITH(value, binary_of(value.data, value.size)),
                              WITH(header, binary_of(header.data, header.size)),
                              WITH(in_payload, given_payload), WITH(before_us, to_us)};
    const Railgun__Trace request = {MESSAGE(trace), .sought = &sought, WITH(from_us, from_us),
                                    .stream = borrowed(given_stream)};
    LOCAL_BUF(pages);
    LOCAL_MESSAGE(Railgun__TraceOk, all);
    int failure = search(ctl, request, &pages);
    if (SCAN_UNPACK(buf_span(&pages), railgun__trace_ok, &all) != 0) {
        return ctl_refuse(ERR_PROTOCOL, "cannot trace: the server's answer is malformed");
    }
    if (failure != CTL_OK && all->n_records == 0) {
        return failure;
    }
    if (print(ctl, *all) != CTL_OK) {
        return CTL_FAILED;
    }
    return failure != CTL_OK ? failure : conclude(all, from_us);
}

const struct command trace_commands[] = {
    {.usage = "adminctl trace VALUE [options]",
     .summary = "find a message in all streams, and show what became of it",
     .help = "Find the records and waiting timers that have VALUE as their message ID, key, "
             "correlation ID, trace ID, or the value of a header. For each record, show its state "
             "in each group: waiting, held, delayed, done, or a dead letter and why.\nThe search "
             "covers the last 24 hours of all streams that you may read. Exit code 3 if nothing "
             "matches; not 0 if a stream could not be searched.",
     OPTIONS(trace_specs),
     .excludes = "header:payload",
     .connect = ctl_connect,
     .run = cmd_trace},
    {0},
};
