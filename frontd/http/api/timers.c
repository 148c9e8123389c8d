/* timers: see the header. The answers are the JSON of `adminctl -o json` (common/show). */
#include "frontd/http/api/timers.h"

#include <strings.h>

#include "common/base/err.h"
#include "common/base/hex.h"
#include "common/show/timers.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/scan.h"

#include "frontd/http/api/change.h"
#include "frontd/http/api/records.h"

WEB_FILE(timers_json, "frontd/http/api/timers.json");

enum { PAGE_TIMERS = 100, PAGE_TIMERS_MAX = 1000, CURSOR_SIZE_MAX = 512 };

static struct span header_of(const struct web_call *call, const char *name)
{
    const char *value = web_header(call, name);
    return value != NULL ? span_of(value) : (struct span){0};
}

bool api_timer_is_meant(const struct web_call *call)
{
    const char *name = NULL;
    const char *value = NULL;
    for (size_t at = 0; web_next_header(call, &at, &name, &value);) {
        if ((name[0] | ' ') == 'r' &&
            (strcasecmp(name, "Railgun-After") == 0 || strcasecmp(name, "Railgun-At") == 0 ||
             strcasecmp(name, "Railgun-Every") == 0 || strcasecmp(name, "Railgun-Cron") == 0)) {
            return true;
        }
    }
    return false;
}

bool api_timer_read(struct web_call *call, struct span *ret_name, struct when *ret_when)
{
    const struct when_words words = {
        header_of(call, "Railgun-After"), header_of(call, "Railgun-At"),
        header_of(call, "Railgun-Every"), header_of(call, "Railgun-Cron"),
        header_of(call, "Railgun-Zone")};
    const char *in_path = web_param(call, "timer");
    LOCAL_BUF(why);
    *ret_name = in_path != NULL ? span_of(in_path) : header_of(call, "Railgun-Timer");
    buf_append_text(&why, "the headers Railgun-After, -At, -Every, -Cron and -Zone: ");
    if (when_parse(&words, &why, ret_when) != 0) {
        web_fail(call, ERR_BAD_REQUEST, buf_text(&why));
    } else if (ret_name->size == 0 && (words.every.data != NULL || words.cron.data != NULL)) {
        web_fail(call, ERR_BAD_REQUEST,
                 "a schedule needs a name: PUT /v1/streams/STREAM/timers/NAME");
    } else if (in_path == NULL && api_is_json_lines(call)) {
        web_fail(call, ERR_BAD_REQUEST, "a timer has one record, not JSON Lines");
    } else if (web_header(call, "Railgun-Fence") != NULL) {
        web_fail(call, ERR_BAD_REQUEST, "Railgun-Fence does not work with timers");
    } else {
        return true;
    }
    return false;
}

static void put_page(struct output *out, const Railgun__TimersOk *page)
{
    LOCAL_BUF(next);
    show_timers_state(out, "state", page->state);
    hex_append(&next, span_make(page->next.data, page->next.len));
    if (next.size != 0) {
        output_text(out, "next", buf_span(&next));
    }
    if (page->by_due) {
        output_boolean(out, "by_due", true);
    }
    output_list(out, "items");
    for (size_t i = 0; i < page->n_timers; i++) {
        output_object(out, NULL);
        show_timer_item(out, page->timers[i]);
        output_end(out);
    }
}

/* Send the timer in `out`, with the properties of its record if that is an AMQP message. */
static void respond_with_amqp(struct web_call *call, struct output *out,
                              const Railgun__Record *timed)
{
    LOCAL_BUF(batch);
    LOCAL_BUF(json);
    struct batch_record record;
    scan_pack_field(&batch, RECORD_BATCH__RECORDS, &timed->base);
    struct span rest = buf_span(&batch);
    output_render(&out, &json);
    if (batch_next(&rest, &record) == 1) {
        api_add_amqp(&json, &record);
    }
    web_respond(call, 200, WEB_JSON, buf_span(&json));
}

static void respond(struct web_call *call, const struct gateway_answer *answer, bool is_page)
{
    LOCAL_MESSAGE(Railgun__TimersOk, ok);
    if (answer->type != BODY(TIMERS_OK)) {
        return;
    }
    if (SCAN_UNPACK(answer->body, railgun__timers_ok, &ok) != 0 ||
        (!is_page && ok->n_timers != 1)) {
        web_fail(call, ERR_INTERNAL, "a daemon has sent a malformed answer");
        return;
    }
    bool shows_amqp = false;
    if (!web_param_flag(call, "amqp", &shows_amqp)) {
        return;
    }
    struct output *out = output_new(OUTPUT_JSON);
    output_object(out, NULL);
    output_text(out, "stream", span_of(web_param(call, "stream")));
    if (is_page) {
        put_page(out, ok);
    } else {
        show_timer(out, ok->timers[0]);
    }
    if (shows_amqp && ok->timers[0]->record != NULL) { /* only GET of one timer has the parameter */
        respond_with_amqp(call, out, ok->timers[0]->record);
    } else {
        api_respond(call, 200, out);
    }
}

void api_timer_respond(struct web_call *call, const struct gateway_answer *answer)
{
    respond(call, answer, false);
}

static void respond_page(struct web_call *call, const struct gateway_answer *answer)
{
    respond(call, answer, true);
}

static void ask(struct web_call *call, struct timers_view request)
{
    static const struct web_events of_one = {.on_answer = api_timer_respond};
    static const struct web_events of_page = {.on_answer = respond_page};
    LOCAL_BUF(body);
    call->events = request.op == RAILGUN__TIMERS__OP__LIST ? &of_page : &of_one;
    request.has_op = true;
    request.stream = span_of(web_param(call, "stream"));
    request.name = span_or_empty(web_param(call, "timer"));
    web_ask(call, 0, BODY(TIMERS), timers_view_write(&body, &request));
}

static void list_timers(struct web_call *call)
{
    uint8_t cursor[CURSOR_SIZE_MAX];
    struct span after = span_or_empty(web_param(call, "after"));
    uint64_t limit = PAGE_TIMERS;
    bool is_by_due = false;
    if (!web_param_number(call, "limit", PAGE_TIMERS_MAX, &limit) ||
        !web_param_flag(call, "by_due", &is_by_due)) {
        return;
    }
    if (limit == 0) {
        web_fail(call, ERR_BAD_REQUEST, "limit: must be 1 or more");
    } else if (after.size > 2 * sizeof(cursor) || !hex_read(after, cursor, after.size / 2)) {
        web_fail(call, ERR_BAD_REQUEST, "after: must be the member `next` of the previous page");
    } else {
        ask(call, (struct timers_view){.op = RAILGUN__TIMERS__OP__LIST,
                                       .limit = (uint32_t) limit,
                                       .by_due = is_by_due,
                                       .after = span_make(cursor, after.size / 2)});
    }
}

static void get_timer(struct web_call *call)
{
    ask(call, (struct timers_view){.op = RAILGUN__TIMERS__OP__GET});
}

static void cancel_timer(struct web_call *call)
{
    ask(call, (struct timers_view){.op = RAILGUN__TIMERS__OP__CANCEL});
}

static const struct web_route routes[] = {
    {"GET", "/v1/streams/{stream}/timers", list_timers, "after limit by_due", 0},
    {"GET", "/v1/streams/{stream}/timers/{timer}", get_timer, "amqp", 0},
    {"DELETE", "/v1/streams/{stream}/timers/{timer}", cancel_timer, NULL, 0},
    {0},
};

const struct web_part api_timers = {.routes = routes, .openapi = timers_json};
