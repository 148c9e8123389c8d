/* pub_timers: see the header. Each setting has a message ID, so that it can be sent again. Must
 * never let a line replace the timer of another one by a fixed name. */
#include "adminctl/messages/pub_timers.h"

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/show/timers.h"
#include "common/show/words.h"
#include "common/wire/client.view.h"

#include "adminctl/base/request.h"

enum { BATCH_TIMERS = 1000 };

static struct {
    const char *after;
    const char *at;
    const char *every;
    const char *cron;
    const char *zone;
    const char *name;
    bool replaces;
} given;

static const struct option_spec timer_specs[] = {
    {"after", 0, OPTION_TEXT, &given.after, "TIME", "set a timer: publish after 90s or 30d"},
    {"at", 0, OPTION_TEXT, &given.at, "DATE",
     "set a timer: publish at 2030-05-17T09:30Z, or at '2030-05-17 09:30' with --zone"},
    {"every", 0, OPTION_TEXT, &given.every, "TIME",
     "set a schedule with this period; --after or --at gives its beginning"},
    {"cron", 0, OPTION_TEXT, &given.cron, "EXPRESSION",
     "set a schedule: '30 2 * * *' is 02:30 each day, in UTC unless --zone is given"},
    {"zone", 0, OPTION_TEXT, &given.zone, "ZONE", "time zone of --at and --cron: Europe/Berlin"},
    {"timer", 0, OPTION_TEXT, &given.name, "TIMER",
     "the timer's name, to move or cancel it; for several lines, a pattern as for --id"},
    {"replaces", 0, OPTION_FLAG, &given.replaces, NULL,
     "in a table: each run of the timer removes its earlier ones, so they do not pile up"},
};

static struct when when;
static uint64_t moved;
static uint64_t unchanged;
static uint64_t duplicates;
static Railgun__TimersOk *newest_answer;

size_t pub_timers_options(struct option_spec *specs)
{
    memcpy(specs, timer_specs, sizeof(timer_specs));
    return OPTIONS_COUNT(timer_specs);
}

static struct span word_of(const char *text)
{
    return text != NULL ? span_of(text) : (struct span){0};
}

int pub_timers_prepare(struct pub *pub)
{
    const struct when_words words = {word_of(given.after), word_of(given.at), word_of(given.every),
                                     word_of(given.cron), word_of(given.zone)};
    LOCAL_BUF(why);
    for (size_t i = 0; i < OPTIONS_COUNT(timer_specs); i++) {
        pub->sets_timers |= options_has(span_of(timer_specs[i].name));
    }
    if (!pub->sets_timers) {
        return 0;
    }
    if (when_parse(&words, &why, &when) != 0) {
        return ctl_usage("pub: %s", buf_text(&why));
    }
    if (given.name == NULL && (given.every != NULL || given.cron != NULL)) {
        return ctl_usage("pub: a schedule needs a name, or each call would add one: --timer NAME");
    }
    return given.name != NULL && given.name[0] == '\0' ? ctl_usage("pub: --timer is empty") : 0;
}

static struct span span_of_bytes(struct rg_bytes bytes)
{
    return span_make(bytes.data, bytes.size);
}

/* Returns false if the pattern gives it an empty name. */
static bool append_timer(struct buf *batch, const struct pub *pub, const struct rg_message *message,
                         uint64_t number, struct span headers)
{
    LOCAL_BUF(line);
    LOCAL_BUF(name);
    const struct uuid chance = uuid_random();
    const char *made = UUID_TEXT(&chance);
    const struct batch_record run = {.payload = span_of_bytes(message->payload),
                                     .key = span_of_bytes(message->key),
                                     .id = message->id.size != 0 ? span_of_bytes(message->id)
                                                                 : uuid_span(&chance)};
    if (pub->key_delimiter.size != 0 && message->key.data != NULL) {
        buf_append(&line, run.key);
        buf_append(&line, pub->key_delimiter);
    }
    buf_append(&line, run.payload);
    if (given.name != NULL) {
        pub_id_append(&name, given.name, number, buf_span(&line));
    }
    bool is_random = name.size == 0 && message->id.size == 0;
    timer_of_run(batch, is_random ? span_of(made) : buf_span(&name), &when, &run, headers);
    return given.name == NULL || name.size != 0;
}

/* Returns 0 or an rg_err. */
static int ask_to_set(struct pub *pub, struct span batch)
{
    LOCAL_BUF(request);
    uint32_t field = 0;
    void *body = NULL;
    size_t size = 0;
    VIEW_WRITE(&request, timers, WITH(stream, span_of(pub_address(pub))),
               WITH(op, RAILGUN__TIMERS__OP__SET), WITH(batch, batch));
    int error = rg_raw_request(pub->ctl->client, FRAME__TIMERS, request.data, request.size, &field,
                               &body, &size);
    if (error == 0) {
        SCAN_FREE(&newest_answer);
        error = SCAN_UNPACK(span_make(body, size), railgun__timers_ok, &newest_answer);
    }
    rg_free(body);
    return error;
}

/* `ud` has the encoded headers of each record. */
static int send_timers(struct pub *pub, void *ud, const struct pub_lines *some)
{
    LOCAL_BUF(batch);
    if (given.name != NULL && pub_id_is_fixed(given.name) && pub->lines > 1) {
        pub_note_failure(pub, some->line, some->count, ERR_USAGE,
                         "each line needs a timer of its own: put {n} or {hash} into --timer, or "
                         "make one record with --whole");
        return 0;
    }
    bool has_names = true;
    for (size_t i = 0; i < some->count; i++) {
        has_names &= append_timer(&batch, pub, &some->messages[i], some->line + i, buf_span(ud));
    }
    int error = has_names ? ask_to_set(pub, buf_span(&batch)) : ERR_BAD_REQUEST;
    if (some->count > 1 && (error == ERR_TOO_LARGE || error == ERR_BAD_REQUEST)) {
        return error; /* one line may be to blame */
    }
    if (error != 0) {
        pub_note_failure(pub, some->line, some->count, error,
                         has_names ? cause_skip(CAUSE_OF_RECORD, rg_last_error(pub->ctl->client))
                                   : "an empty line cannot name a timer");
        return 0;
    }
    for (size_t i = 0; i < newest_answer->n_timers; i++) {
        const Railgun__TimerInfo *info = newest_answer->timers[i];
        moved += info->change == RAILGUN__TIMER_INFO__CHANGE__MOVED;
        unchanged +=
            info->change == RAILGUN__TIMER_INFO__CHANGE__UNCHANGED && !timer_is_duplicate(info);
        duplicates += timer_is_duplicate(info);
    }
    pub->published += some->count;
    progress_step(&pub->progress, some->count);
    return 0;
}

void pub_timers_set(struct pub *pub, struct lines *lines)
{
    LOCAL_BUF(headers);
    for (size_t i = 0; i < pub->template.header_count; i++) {
        const struct rg_header *header = &pub->template.headers[i];
        batch_header_append(&headers, span_of_bytes(header->name), span_of_bytes(header->value));
    }
    batch_extras_append(
        &headers, &(struct batch_record){.priority = pub->priority, .replaces = given.replaces});
    pub_batches(pub, lines, pub_lines_at_once(pub, BATCH_TIMERS), send_timers, &headers);
}

static int show_briefly(const struct pub *pub, const Railgun__TimerInfo *info)
{
    LOCAL_BUF(text);
    bool is_schedule = given.every != NULL || given.cron != NULL;
    buf_append_text(&text, is_schedule ? "schedule '" : "timer '");
    words_escape(&text, bytes_of(info->name), "");
    buf_printf(&text, "' of stream '%s': %s%s", pub->stream, show_timer_change(info),
               is_schedule && info->n_due_us != 0 ? "; its next runs:" : "");
    for (size_t i = 0; i < info->n_due_us; i++) {
        buf_append_text(&text, is_schedule ? "\n  " : ", due ");
        show_timer_due(&text, info->due_us[i], given.zone);
    }
    buf_append_byte(&text, '\n');
    return output_write(buf_span(&text)) == ERR_IO ? CTL_FAILED : CTL_OK;
}

int pub_timers_show(const struct pub *pub, bool has_rest)
{
    LOCAL_MESSAGE(Railgun__TimersOk, answer);
    answer = newest_answer;
    newest_answer = NULL;
    bool is_single = pub->published == 1 && answer != NULL && answer->n_timers == 1;
    if (pub->error != 0 && pub->published == 0 && (pub->is_one || pub->is_brief)) {
        return 0; /* the error says all */
    }
    if (duplicates != 0 && pub->id != NULL) {
        ctl_note("a duplicate sets no timer: the one with its ID has fired, or was moved or "
                 "cancelled. To set it again, give another --id");
    }
    if (is_single && pub->is_brief) {
        return show_briefly(pub, answer->timers[0]);
    }
    struct output *out = report_object(pub->ctl);
    output_text(out, "stream", span_of(pub->stream));
    if (!pub->is_one) {
        output_number(out, "created", pub->published - moved - unchanged - duplicates);
        output_number(out, "moved", moved);
        output_number(out, "unchanged", unchanged);
        output_number(out, "duplicates", duplicates);
        output_number(out, "unknown", pub->unknown);
        output_number(out, "failed", pub->failed);
        report_number_if(out, "not_tried", has_rest, pub->untried);
    }
    if (pub->topic != NULL) {
        report_number_if(out, "partition", pub->has_turned && !pub->is_spread, pub->partition);
    }
    if (is_single) {
        show_timer(out, answer->timers[0]);
    }
    return report_end(&out);
}
