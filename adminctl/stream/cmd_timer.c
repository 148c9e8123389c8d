/* timer: lists, shows and cancels timers; `pub` sets them. Must never report a timer as cancelled
 * if it has fired. */
#include "common/base/err.h"
#include "common/show/arrange.h"
#include "common/show/timers.h"

#include "adminctl/base/command.h"
#include "adminctl/base/listing.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/base/timers.h"

static uint64_t given_limit = UINT64_MAX;
static const struct option_spec timer_ls_specs[] = {
    {"limit", 'n', OPTION_NUMBER, &given_limit, "N",
     "at most N timers of each partition; up to 1,000, the next ones (default: all)"},
};

struct rows {
    struct output *out;
    uint64_t left;
};

static bool add_row(void *ud, const Railgun__TimerInfo *info)
{
    struct rows *self = ud;
    if (self->left == 0) {
        ctl_note("more timers wait, and some may be due earlier: raise --limit to see them");
        return false;
    }
    self->left--;
    output_object(self->out, NULL);
    show_timer_item(self->out, info);
    output_end(self->out);
    return true;
}

/* Add the timers that are due next. Returns false if the server has not listed as many as are
 * wanted in that order. Then nothing is added, and a walk over all timers reports any error. */
static bool add_next_rows(struct ctl *ctl, struct rows *rows)
{
    LOCAL_MESSAGE(Railgun__TimersOk, page);
    const Railgun__Timers request = {MESSAGE(timers), .stream = borrowed(ctl->arguments[0]),
                                     WITH(op, RAILGUN__TIMERS__OP__LIST), WITH(by_due, true),
                                     WITH(limit, (uint32_t) rows->left)};
    if (rows->left > UINT32_MAX || ASK_QUIETLY(ctl, &request, &page, NULL) != 0 || !page->by_due ||
        page->n_timers != rows->left || page->state == NULL) {
        return false;
    }
    timers_warn_if_held(ctl->arguments[0], page->state);
    for (size_t i = 0; i < page->n_timers; i++) {
        (void) add_row(rows, page->timers[i]); /* there is room for each */
    }
    if (page->state->waiting > page->n_timers) {
        ctl_note("more timers wait, and are due later: raise --limit to see them");
    }
    return true;
}

static int timer_ls(struct ctl *ctl)
{
    LOCAL_BUF(columns);
    struct rows rows = {report_list(ctl), given_limit};
    int result = add_next_rows(ctl, &rows)
                     ? 0
                     : timers_walk(ctl, ctl->arguments[0], ctl->what, add_row, &rows);
    if (result != 0) {
        output_discard(&rows.out);
        return result;
    }
    (void) output_sort(rows.out, "due", "", &columns); /* each row has this column */
    listing_set_form(ctl, "name partition due schedule:? key:?");
    return report_end(&rows.out);
}

static int info_or_cancel(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__TimersOk, answer);
    bool cancels = strcmp(ctl->verb, "cancel") == 0;
    const struct uuid id = uuid_random();
    const Railgun__Timers request = {
        MESSAGE(timers),
        .stream = borrowed(ctl->arguments[0]),
        WITH(op, cancels ? RAILGUN__TIMERS__OP__CANCEL : RAILGUN__TIMERS__OP__GET),
        WITH(name, binary_of(ctl->arguments[1], strlen(ctl->arguments[1]))),
        .has_id = cancels,
        .id = binary_of(id.bytes, sizeof(id.bytes))};
    int result = ASK(ctl, &request, ctl->what, &answer);
    if (result != 0) {
        return result;
    }
    if (answer->n_timers != 1) {
        return ctl_fail(ctl, ERR_PROTOCOL, "the answer is incomplete", "cannot %s", ctl->what);
    }
    if (answer->timers[0]->run_on_its_way) {
        ctl_note("an earlier run of '%s' is on its way, and will be stored", ctl->arguments[1]);
    }
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(ctl->arguments[0]));
    show_timer(out, answer->timers[0]);
    return report_end(&out);
}

static int timer_revoke(struct ctl *ctl)
{
    uint64_t removed = 0;
    if (!ctl->partitions->wants_whole) {
        return ctl_usage("a name means one timer in all partitions: leave out --partition");
    }
    int error = rg_timer_revoke(ctl->client, ctl->arguments[0], ctl->arguments[1], &removed);
    if (error != 0) {
        return ctl_fail(ctl, error, rg_last_error(ctl->client), "cannot %s", ctl->what);
    }
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(ctl->arguments[0]));
    output_text(out, "name", span_of(ctl->arguments[1]));
    output_number(out, "removed", removed);
    return report_end(&out);
}

const struct command timer_commands[] = {
    {.usage = "adminctl timer VERB ...",
     .summary = "list and cancel the timers and schedules that `pub` has set"},
    {.usage = "adminctl timer ls STREAM [--limit N]",
     .summary = "list the timers that wait",
     .help = "List the timers and schedules of a stream, the next one first. To set one, use "
             "`adminctl pub` with --after, --at, --every or --cron.",
     OPTIONS(timer_ls_specs),
     .more_options = listing_all_option,
     PARTITIONS(0),
     .what = "list the timers of stream '$1'",
     .run = timer_ls},
    {.usage = "adminctl timer info STREAM TIMER",
     .summary = "show when a timer is due, and what it will publish",
     .help = "Show a timer with its record; of a schedule, also the next three runs. Only -o json "
             "has all of a long payload.\nExit code 3 if it has fired, or was cancelled.",
     PARTITIONS(.may_lack = true, .is_brief = true),
     .what = "describe timer '$2' of stream '$1'",
     .run = info_or_cancel},
    {.usage = "adminctl timer cancel STREAM TIMER",
     .summary = "cancel a timer or a schedule",
     .help = "Cancel a timer or a schedule. Exit code 0 means that it will not fire.\nExit code 3 "
             "if it has fired, or was never set.",
     PARTITIONS(.question = "Cancel timer '$2' in", .may_lack = true, .is_brief = true),
     .what = "cancel timer '$2' of stream '$1'",
     .run = info_or_cancel},
    {.usage = "adminctl timer revoke STREAM TIMER",
     .summary = "cancel a timer, and remove the jobs that have its name as their key",
     .help = "Cancel a timer if it waits, and remove the records whose key is its name. So a job "
             "with that key is not delivered even if it is due, but one that has begun goes on.\n"
             "In a Kafka topic, this covers all partitions.\n"
             "Exit code 3 if there was neither a timer nor a record.",
     PARTITIONS(.runs_once = true),
     .what = "revoke timer '$2' of stream '$1'",
     .connect = ctl_connect,
     .run = timer_revoke},
    {0},
};
